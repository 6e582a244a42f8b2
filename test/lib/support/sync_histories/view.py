"""All that the people of one life can see in a Meerkat. Looking uses up the waiting messages."""

import contextlib
import difflib
import itertools
import json
from collections.abc import Iterator
from typing import Any
from xml.etree.ElementTree import Element

from mk import AuthFailed, Client, name
from mk.muc import MUC, submit
from mk.pubsub import OWNER, PUBSUB
from mk.xml import element
from .life import (BOOKMARKS, DOMAIN, INBOX, LIGHT, LISTS, MAM, NODES, NOTES, PRIVACY, PRIVATE, Life, ask,
                   enter, leave, tell)

# By the kind of data, whose it is, and who looks.
View = dict[tuple[str, str, str], list[str]]
DISCO = "http://jabber.org/protocol/disco#"
ALL_MESSAGES = element("query", MAM, "<set xmlns='http://jabber.org/protocol/rsm'><max>250</max></set>")
# What each server generates for itself, and the wording of forms.
IGNORED = {"ver", "version", "queryid", "occupant-id", "label", "option", "desc", "title", "instructions"}


def render(e: Element) -> str:
    if name(e) in IGNORED:
        return ""
    if name(e) == "retracted":
        e.attrib.pop("stamp", None)    # a sync may give the time of the message
    if "}shows_" in e.get("var", ""):
        for value in e:                # a set of addresses, with spaces between them
            value.text = " ".join(sorted((value.text or "").split()))
    attributes = "".join(" %s=%r" % a for a in sorted(e.items()) if a[0] not in IGNORED)
    return "<%s%s>%s%s</>" % (name(e), attributes, e.text or "", "".join(sorted(map(render, e))))


def answer(c: Client, xml: str, to: str | None = None, type_: str = "get") -> list[str]:
    """The results in their order, then the parts of the answer. Nothing if it is refused, because what was
    closed and what never came may be refused in different words."""
    *before, last = ask(c, type_, xml, to)
    if last.get("type") == "error":
        return []
    parts = [part for query in last for e in query
             for part in (list(e) if name(e) in ("items", "x") else []) or [e]]
    return [render(r) for e in before for r in e.findall("{*}result")] + sorted(
        render(e) for e in parts if name(e) not in IGNORED) + [
        "default=" + e.attrib["default"] for e in last if "default" in e.attrib]


def of_account(life: Life, c: Client) -> Iterator[tuple[str, list[str]]]:
    yield "contacts", answer(c, element("query", "jabber:iq:roster"))
    yield "blocks", answer(c, element("blocklist", "urn:xmpp:blocking"))
    yield "privacy lists", answer(c, element("query", PRIVACY)) + [
        line for list_ in LISTS for line in answer(c, element("query", PRIVACY, element("list", name=list_)))]
    yield "private storage", [line for xmlns in NOTES
                              for line in answer(c, element("query", PRIVATE, element("x", xmlns)))]
    yield "bookmarks", (answer(c, element("query", PRIVATE, element("storage", "storage:bookmarks")))
                        + answer(c, element("pubsub", PUBSUB, element("items", node=BOOKMARKS))))
    yield "settings of nodes", [line for node in NODES for line in answer(
        c, element("pubsub", OWNER, element("configure", node=node)))]
    yield "archive", answer(c, ALL_MESSAGES, type_="set")
    yield "archiving", answer(c, element("prefs", MAM))
    yield "inbox", answer(c, element("inbox", INBOX, submit(INBOX, {"box": "all"})), type_="set")
    if life.light_rooms:
        yield "markers", [line for peer in life.users + life.light_rooms
                          for line in answer(c, element("query", "esl:xmpp:smart-markers:0", peer=peer))]
        yield "list of light rooms", answer(c, element("query", DISCO + "items"), "muclight." + DOMAIN)
        yield "blocks of light rooms", answer(c, element("query", LIGHT + "blocking"), "muclight." + DOMAIN)


def of_others(life: Life, c: Client) -> Iterator[tuple[str, str, list[str]]]:
    for user in life.users:
        yield "vCard", user, answer(c, element("vCard", "vcard-temp"), user)
        yield "nodes", user, [line for node in NODES for line in answer(
            c, element("pubsub", PUBSUB, element("items", node=node)), user)]
    for room in life.light_rooms:
        yield "light room", room, answer(c, element("query", LIGHT + "info"), room)
        yield "archive", room, answer(c, ALL_MESSAGES, room, "set")
    for room in life.rooms:
        yield "settings of room", room, answer(c, element("query", MUC.OWNER), room)
        yield "affiliations", room, [line for a in ("owner", "admin", "member", "outcast") for line in answer(
            c, element("query", MUC.ADMIN, element("item", affiliation=a)), room)]
        yield "archive", room, answer(c, ALL_MESSAGES, room, "set")
        if room in life.owners:
            yield "entry", room, [render(e) for stanza in enter(c, room, "sesame")
                                  for path in ("{*}subject", "{*}body", "*/{*}item")
                                  for e in stanza.findall(path)]
            leave(c, room)


def waiting(c: Client) -> Iterator[tuple[str, list[str]]]:
    got = tell(c, "<presence/>", c.bare) + c.barrier()
    # Prosody stores whole seconds, and a sync can't place a new message among the older ones of its second.
    seconds = itertools.groupby((e for e in got if name(e) == "message" and e.get("type") == "chat"),
                                lambda e: [delay.get("stamp") for delay in e.findall("{*}delay")])
    yield "waiting messages", [line for _, messages in seconds for line in sorted(map(render, messages))]
    yield "requests", sorted(e.attrib["from"] for e in got if e.get("type") == "subscribe")


def look(life: Life, site: Any, server: Any) -> View:
    """site: where clients connect. server: its mk.Server."""
    view: View = {}
    for user, passwords in life.passwords.items():
        accepted = []
        for password in passwords[-2:]:
            with contextlib.suppress(AuthFailed), life.source.login(site, user, password) as c:
                accepted.append(password)
                if password == passwords[-1]:
                    view |= {(kind, user, user): lines for kind, lines in of_account(life, c)}
                    view |= {(kind, whose, user): lines for kind, whose, lines in of_others(life, c)}
                    view |= {(kind, user, user): lines for kind, lines in waiting(c)}
                    view["push devices", user, user] = sorted(
                        map(json.dumps, server.command("push list", user=user).get("rows", [])))
                c.close()
        view["passwords", user, user] = accepted
    return view


def differences(life: Life, synced: View, fresh: View) -> Iterator[str]:
    """Tells each once, however many people see it. Who can log in to one server only shows in "passwords"."""
    told = set()
    for key in sorted(synced.keys() & fresh.keys()):
        kind, whose, _ = key
        lines = [x for x in difflib.unified_diff(fresh[key], synced[key], lineterm="") if x[0] in "+-"][2:]
        is_unclear = whose in life.ended and not life.source.tells_holders_apart(whose)
        if is_unclear and kind in ("archive", "entry"):
            # Without evidence of a new holder, the former holder's archived messages stay.
            lines = [x for x in lines if not x.startswith(("+<result", "+<body", "+<set", "-<set"))]
        if lines and (kind, whose, *lines) not in told:
            told.add((kind, whose, *lines))
            yield "seed %d: %s of %s, seen by %s (- fresh, + synced)" % (life.seed, *key)
            yield from ("    " + line for line in lines[:6])

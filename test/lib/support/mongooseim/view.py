"""What clients, scripts and web services get from one server, as lines that can be compared.

Times, generated ids and wording are masked. Contacts and presence are compared as a client would show them.
The functions `without_known*` remove differences that docs/develop/mongooseim.md lists.
"""

import json
import re
import urllib.parse
from typing import Any
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from mk import Account, Client, StreamClosed, name
from .servers import DOMAIN, Site

TIME = re.compile(r"2\d{3}-\d\d-\d\dT[\d:.]+Z")
OWN_ID = re.compile(r"i\d+")
DEFAULTS = [("mode", "prod"), ("time_to_live", 28 * 86400)]     # of MongoosePush
UNORDERED = {"roster.listContacts", "muc_light.listUserRooms", "muc_light.listRoomUsers",
             "session.listUserSessions"}


def drop(stanza: Element, parents: str, children: str) -> None:
    for parent in stanza.findall(parents):
        for e in parent.findall(children):
            parent.remove(e)


def without_known(stanza: Element) -> None:
    if stanza.get("type") == "error":
        stanza[:] = stanza.findall("{*}error")
    if stanza.findall("{urn:xmpp:delay}delay"):
        stanza.attrib.pop("to", None)
    if name(stanza) == "presence":
        drop(stanza, ".", "{*}delay")
        stanza.attrib.pop("id", None)
        drop(stanza, ".[@type]", "{*}status")
    if stanza.findall("{erlang-solutions.com:xmpp:inbox:0#conversation}x"):
        stanza.attrib.pop("from", None)
    for e in stanza.findall("*/{urn:xmpp:forward:0}forwarded//{urn:xmpp:forward:0}*"):
        e.tag = "{jabber:client}" + name(e)
    for message in stanza.findall("{urn:xmpp:mam:2}result/*/{*}message"):
        stanza.attrib.pop("id", None)
        without_known_in_archive(message)


def without_known_in_archive(message: Element) -> None:
    drop(message, ".", "{*}stanza-id")
    drop(message, ".", "{http://jabber.org/protocol/muc#user}x")
    drop(message, "{urn:xmpp:muclight:0#affiliations}x", "{*}version")


def without_known_in_answer(request: str, to: str | None, answer: Element) -> None:
    if answer.get("type") == "error" and ("#conversation" in request or to and "urn:xmpp:mam" in request):
        answer[:] = []
    if request.startswith("<query xmlns='jabber:iq:private'") and request.endswith("</x></query>"):
        drop(answer, ".", "{*}query")


class View:
    def __init__(self, site: Site, users: list[str]) -> None:
        self.site = site
        self.users = re.compile(rb"(%s)\b" % b"|".join(u.split("@")[0].encode() for u in users))
        self.clients: dict[str, Client] = {}
        self.lines: list[tuple[str, str]] = []                 # who has got it, and what
        self.names: dict[str, str] = {}                        # of archive ids: the id of the message
        self.cursors: dict[tuple[str, str], str] = {}          # by archive and the id of the message
        self.shown: dict[str, dict[str, str]] = {}             # each client's contacts and their presence
        self.is_connecting = False                             # the step is setMutualSubscription
        self.first_post = len(site.web.requests)

    def mask(self, key: str, value: str) -> str:
        if key in ("id", "first", "last", "stanza_id") and not OWN_ID.fullmatch(value):
            return self.names.get(value, "ID")
        return "*" if key in ("version", "prev-version", "ver", "seconds") else TIME.sub("TIME", value)

    def render(self, e: Element) -> str:
        attributes = "".join(" %s=%s" % (k, self.mask(k, v)) for k, v in sorted(e.items()))
        words = "" if name(e) == "delay" else self.mask(name(e), e.text or "")
        inside = sorted(self.render(c) for c in e if name(c) != "text")
        return "<%s%s>%s%s</>" % (e.tag.removeprefix("{jabber:client}"), attributes, words, "".join(inside))

    def learn(self, archive: str, id_: str, message: Element) -> None:
        if OWN_ID.fullmatch(own := message.get("id", "")):
            self.names.setdefault(id_, "of-" + own)
            self.cursors[archive, own] = id_

    def note(self, who: str, stanza: Element) -> None:
        for message in stanza.iter():
            for e in message.findall("{urn:xmpp:sid:0}stanza-id"):
                self.learn(e.get("by", ""), e.get("id", ""), message)
        for e in stanza.findall("{urn:xmpp:mam:2}result"):
            self.learn(stanza.get("from") or who.split("/")[0], e.get("id", ""), e.findall("*/{*}message")[0])
        # RFC 6120 8.1: a missing address is the user's own.
        if stanza.get("to") in (who, who.split("/")[0]):
            del stanza.attrib["to"]
        if stanza.get("from") == who.split("/")[0]:
            del stanza.attrib["from"]
        if stanza.findall("{*}composing") and stanza.findall("*/{*}service-unavailable"):
            return
        without_known(stanza)
        shown = self.shown.setdefault(who, {})
        for item in (items := stanza.findall("{jabber:iq:roster}query/{*}item")):
            shown[item.get("jid", "")] = "" if item.get("subscription") == "remove" else self.render(item)
        if name(stanza) == "presence" and stanza.get("type") in (None, "unavailable"):
            shown["presence of %s" % stanza.get("from")] = "" if stanza.get("type") else self.render(stanza)
        elif not items and not (name(stanza) == "presence" and self.is_connecting):
            self.lines.append((who, self.render(stanza)))

    def plain(self, key: str, value: Any) -> Any:
        if isinstance(value, dict):
            if value.get("service") == "fcm":
                value.pop("topic", None)
            return {k: self.plain(k, v) for k, v in sorted(value.items()) if (k, v) not in DEFAULTS}
        if isinstance(value, list):
            items = [self.plain(key, v) for v in value]
            return sorted(items, key=str) if key in UNORDERED | {"participants", "groups"} else items
        if not isinstance(value, str):
            return value
        if value.startswith("<"):
            e, = ElementTree.fromstring("<x xmlns='jabber:client'>%s</x>" % value)
            without_known_in_archive(e)
            e.attrib.pop("from", None)         # the field `sender` has it
            return self.render(e)
        return "WORDS" if "." in key and value[0] != "!" and key not in UNORDERED else self.mask(key, value)

    # ---- what a story does ----

    def begin_step(self) -> None:
        self.lines.clear()
        self.is_connecting = False

    def login(self, who: str) -> None:
        user, resource = re.split("@.*/", who)
        self.clients[who] = Client(self.site, Account(user, DOMAIN, "secret")).login(resource, None, "PLAIN")

    def logout(self, who: str) -> None:
        for stanza in self.clients.pop(who).close():
            self.note(who, stanza)
        self.shown.pop(who, None)

    def send(self, who: str, xml: str, to: str | None = None) -> None:
        self.clients[who].send(xml)
        for stanza in self.clients[who].settle((to or who).split("/")[0]):
            self.note(who, stanza)

    def request(self, who: str, type_: str, xml: str, to: str | None, id_: str) -> None:
        """In xml, {i7} stands for the archive's id of that message."""
        xml = re.sub(r"\{(i\d+)\}", lambda m: self.cursors.get((to or who.split("/")[0], m[1]), "none"), xml)
        answer = self.clients[who].iq(type_, xml, to, id_)
        self.drain(who)
        without_known_in_answer(xml, to, answer)
        self.note(who, answer)

    def script(self, path: str, fields: str, args: dict[str, Any]) -> None:
        self.is_connecting = path == "roster.setMutualSubscription"
        self.lines.append(("script", str(self.plain(path, self.site.ask(path, fields, **args)))))

    def drain(self, who: str) -> None:
        try:
            # Neither server asks its database before it refuses this address.
            self.clients[who].send("<iq type='get' id='end' to='@'><ping xmlns='urn:xmpp:ping'/></iq>")
            while (stanza := self.clients[who].recv()).get("id") != "end":
                self.note(who, stanza)
        except StreamClosed as e:
            self.clients.pop(who).kill()
            self.lines.append((who, "closed: %s" % getattr(e, "condition", None)))

    def collect(self) -> list[str]:
        """All since the last step. Only the messages to one client have an order."""
        for who in list(self.clients):
            self.drain(who)
        ordered = sorted(self.lines, key=lambda x: (
            x[0], "" if x[1].startswith("<message") and "#conversation" not in x[1] else x[1]))
        ordered += sorted((who, x) for who, shown in self.shown.items() for x in shown.values() if x)
        return ["%s: %s" % line for line in ordered]

    def posted(self) -> list[str]:
        """All events and push notifications of the story."""
        return sorted("%s %s %s" % (r.method, r.path, self.plain("", json.loads(r.body) if r.body[:1] == b"{"
                                    else dict(urllib.parse.parse_qsl(r.body.decode(), True))))
                      for r in self.site.web.requests[self.first_post:] if self.users.search(r.body))

    def close(self) -> None:
        for client in self.clients.values():
            client.kill()

"""The requests of everyday.py, and the data that they need. Any server can answer them."""

import hashlib
import itertools
import os
import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from everyday_client import ROSTER, Client, Site, numbers
from mk.scram import b64
from mk.server import DOMAIN

MUC, PUBSUB, DISCO = (f"http://jabber.org/protocol/{name}" for name in ("muc", "pubsub", "disco"))
MAM, BOOKMARKS, BUNDLES = "urn:xmpp:mam:2", "urn:xmpp:bookmarks:1", "urn:xmpp:omemo:2:bundles"
NICK = "http://jabber.org/protocol/nick"
ROOMS, NODES, HALL = f"conference.{DOMAIN}", f"pubsub.{DOMAIN}", f"hall@conference.{DOMAIN}"
CAPS = b64(hashlib.sha1(f"client/pc//<{NICK}+notify<".encode()).digest())
WITH_CAPS = (f"<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='urn:example' "
             f"ver='{CAPS}'/></presence>")


class Request(NamedTuple):
    name: str
    send: Callable[[], object]
    # How many cheap requests it replaces in a batch.
    weight: int = 1
    # Runs before a batch, and is not measured. It is enough for one request.
    prepare: Callable[[], object] | None = None
    # Makes Meerkat write the rows that would otherwise wait for a minute.
    flush: Callable[[], object] | None = None


def form(kind: str, fields: dict[str, str]) -> str:
    hidden = f"<field var='FORM_TYPE' type='hidden'><value>{kind}</value></field>"
    return f"<x xmlns='jabber:x:data' type='submit'>{hidden}" + "".join(
        f"<field var='{name}'><value>{value}</value></field>" for name, value in fields.items()) + "</x>"


def message(to: str, content: str = "<body>Are you coming tonight?</body>", kind: str = "chat") -> str:
    return f"<message to='{to}' type='{kind}' id='m{next(numbers)}'>{content}</message>"


def history(where: str = "<before/>", partner: str = "", most: int = 50) -> str:
    return (f"<query xmlns='{MAM}'>{partner and form(MAM, {'with': partner})}"
            f"<set xmlns='http://jabber.org/protocol/rsm'><max>{most}</max>{where}</set></query>")


def pubsub(content: str) -> str:
    return f"<pubsub xmlns='{PUBSUB}'>{content}</pubsub>"


def options(kind: str, values: dict[str, str]) -> str:
    return form(f"{PUBSUB}#{kind}", {"pubsub#" + name: value for name, value in values.items()})


def create(node: str, **values: str) -> str:
    return pubsub(f"<create node='{node}'/><configure>{options('node_config', values)}</configure>")


def publish(node: str, item: object, payload: str, **values: str) -> str:
    wish = f"<publish-options>{options('publish-options', values)}</publish-options>" if values else ""
    return pubsub(f"<publish node='{node}'><item id='{item}'>{payload}</item></publish>{wish}")


def join(room: str, nick: str) -> str:
    return f"<presence to='{room}/{nick}'><x xmlns='{MUC}'><history maxstanzas='0'/></x></presence>"


def leave(room: str, nick: str) -> str:
    return f"<presence to='{room}/{nick}' type='unavailable'/>"


def expect(count: int, text: str, answer: str) -> str:
    assert answer.count(text) >= count, f"fewer than {count} times {text}: {answer[-500:]}"
    return answer


def chats(site: Site, anna: Client, size: int) -> Iterator[Request]:
    ben = Client(site, "ben", registers=True).go_online()
    Client(site, "away", registers=True).close()
    for _ in range(size):
        anna.ping("".join(message(ben.jid) for _ in range(10)))
    yield Request("ping", anna.ping)
    yield Request("chat message and ping", lambda: anna.ping(message(ben.jid)), 4,
                  flush=lambda: [c.iq("set", history(most=1)) for c in (anna, ben)])
    yield Request("chat state and ping", lambda: anna.ping(
        message(ben.jid, "<composing xmlns='http://jabber.org/protocol/chatstates'/>")))
    yield Request("archive: last 50", lambda: expect(50, "<result", ben.iq("set", history())), 10)
    yield Request("archive: last 50 of a chat",
                  lambda: expect(50, "<result", ben.iq("set", history(partner=anna.jid))), 10)
    last = re.findall("<result[^>]* id='([^']*)", ben.iq("set", history(most=1)))[-1]
    yield Request("archive: nothing new", lambda: ben.iq("set", history(f"<after>{last}</after>")), 10)

    def fetch() -> None:
        client = Client(site, "away")
        client.ask("<presence/>", "Good night")
        client.close()
    away = f"away@{DOMAIN}"
    yield Request("login with offline messages", fetch, prepare=lambda: anna.ping(
        "".join(message(away) for _ in range(size - 1)) + message(away, "<body>Good night</body>")))
    yield Request("login and logout", lambda: Client(site, "away").go_online().close(), 4)
    ben.close()


def own_data(site: Site, anna: Client) -> Iterator[Request]:
    yield Request("disco of the domain", lambda: anna.iq("get", f"<query xmlns='{DISCO}#info'/>", DOMAIN))
    yield Request("block list get", lambda: anna.iq("get", "<blocklist xmlns='urn:xmpp:blocking'/>"))
    yield Request("block and unblock", lambda: [
        anna.iq("set", f"<{verb} xmlns='urn:xmpp:blocking'><item jid='pest@{DOMAIN}'/></{verb}>")
        for verb in ("block", "unblock")])
    private = "<query xmlns='jabber:iq:private'><note xmlns='urn:example'>%s</note></query>"
    yield Request("private XML set", lambda: anna.iq("set", private % next(numbers)))
    yield Request("private XML get", lambda: anna.iq("get", private % ""))
    yield Request("vCard set", lambda: anna.iq(
        "set", "<vCard xmlns='vcard-temp'><FN>Anna</FN><PHOTO><TYPE>image/jpeg</TYPE>"
               f"<BINVAL>{b64(os.urandom(20000))}</BINVAL></PHOTO></vCard>"), 4)
    yield Request("vCard get", lambda: expect(1, "BINVAL", anna.iq("get", "<vCard xmlns='vcard-temp'/>")), 2)

    def bundle() -> str:
        keys = "".join(f"<pk id='{k}'>{b64(os.urandom(32))}</pk>" for k in range(100))
        return f"<bundle xmlns='urn:xmpp:omemo:2'><prekeys>{keys}</prekeys></bundle>"
    other = Client(site, "carl", registers=True)
    yield Request("OMEMO bundle set",
                  lambda: anna.iq("set", publish(BUNDLES, 1, bundle(), access_model="open")), 4)
    yield Request("OMEMO bundle get", lambda: expect(100, "<pk", other.iq(
        "get", pubsub(f"<items node='{BUNDLES}'><item id='1'/></items>"), anna.jid)), 2)
    other.close()

    def bookmark(number: int) -> str:
        return publish(BOOKMARKS, f"room{number}@{ROOMS}", f"<conference xmlns='{BOOKMARKS}' autojoin='true' "
                       f"name='Room {next(numbers)}'><nick>anna</nick></conference>")
    # Some servers have this node already.
    anna.iq("set", create(BOOKMARKS, max_items="100", persist_items="true", access_model="whitelist"),
            may_fail=True)
    for number in range(20):
        anna.iq("set", bookmark(number))
    yield Request("bookmarks get", lambda: expect(20, "<conference", anna.iq(
        "get", pubsub(f"<items node='{BOOKMARKS}'/>"))), 2)
    yield Request("bookmark changed", lambda: anna.iq("set", bookmark(1)), 2)
    yield Request("upload slot", lambda: anna.iq(
        "get", "<request xmlns='urn:xmpp:http:upload:0' filename='cat.jpg' size='1000'/>",
        f"upload.{DOMAIN}"), 2)


def befriend(star: Client, fan: Client) -> None:
    """Each waits for the other's request before approving it."""
    for asker, asked in (fan, star), (star, fan):
        asker.send(f"<presence type='subscribe' to='{asked.jid}'/>")
        asked.ask("", "type='subscribe'")
        asked.send(f"<presence type='subscribed' to='{asker.jid}'/>")
        asker.ask("", "subscription='(to|both)'")


def tell_caps(client: Client) -> None:
    question = re.findall(f"<iq[^>]*>(?=<query[^>]*{DISCO}#info)", client.ask(WITH_CAPS, DISCO + "#info"))[0]
    asked = {"from": DOMAIN, **dict(re.findall(r"(\w+)='([^']*)'", question))}
    client.ping(f"<iq type='result' id='{asked['id']}' to='{asked['from']}'><query xmlns='{DISCO}#info' "
                f"node='urn:example#{CAPS}'><identity category='client' type='pc'/>"
                f"<feature var='{NICK}+notify'/></query></iq>")


def rooms(star: Client, anna: Client, size: int) -> Iterator[Request]:
    def make(room: str) -> str:
        star.ask(join(room, "star"), "code='110'")
        star.iq("set", f"<query xmlns='{MUC}#owner'>" + form(MUC + "#roomconfig", {
            "muc#roomconfig_persistentroom": "1", "muc#roomconfig_publicroom": "1"}) + "</query>", room)
        return room
    yield Request("room made and destroyed", lambda: star.iq(
        "set", f"<query xmlns='{MUC}#owner'><destroy/></query>", make(f"new{next(numbers)}@{ROOMS}")), 10)
    for number in range(size - 1):
        star.ping(leave(make(f"room{number}@{ROOMS}"), "star"))
    make(HALL)
    yield Request("list of rooms",
                  lambda: expect(size, "<item", anna.iq("get", f"<query xmlns='{DISCO}#items'/>", ROOMS)), 2)


def crowd(site: Site, star: Client, anna: Client, size: int) -> Iterator[Request]:
    star.iq("set", create("news", max_items="20"), NODES)
    fans = [Client(site, f"fan{number}", registers=True).go_online() for number in range(size)]
    tell_caps(fans[0])
    for number, fan in enumerate(fans):
        befriend(star, fan)
        fan.iq("set", pubsub(f"<subscribe node='news' jid='{fan.jid}'/>"), NODES, WITH_CAPS)
        fan.ask(join(HALL, f"fan{number}"), "<subject")
    yield Request("roster get", lambda: expect(size, "both", star.iq("get", ROSTER)))
    rename = f"<query xmlns='jabber:iq:roster'><item jid='{fans[0].jid}' name='%d'/></query>"
    yield Request("roster set", lambda: star.iq("set", rename % next(numbers)), 4)
    yield Request("presence", lambda: star.ping(f"<presence><status>{next(numbers)}</status></presence>"), 10)
    yield Request("room joined and left", lambda: (anna.ask(join(HALL, "anna"), "<subject"),
                                                   anna.ask(leave(HALL, "anna"), "unavailable")), 10)
    yield Request("room message", lambda: star.ask(message(HALL, kind="groupchat"), "</message>"), 10,
                  flush=lambda: star.iq("set", history(most=1), HALL))
    ranks = itertools.cycle(("member", "none"))
    yield Request("room affiliation", lambda: star.iq(
        "set", f"<query xmlns='{MUC}#admin'><item jid='ben@{DOMAIN}' affiliation='{next(ranks)}'/></query>",
        HALL), 2)

    def tell_nick() -> None:
        nick = f"Star {next(numbers)}"
        item = publish(NICK, "current", f"<nick xmlns='{NICK}'>{nick}</nick>")
        star.send(f"<iq type='set' id='nick'>{item}</iq>")
        fans[-1].ask("", nick)

    def post() -> str:
        return star.iq("set", publish("news", next(numbers), "<note xmlns='urn:example'>Hi</note>"), NODES)
    yield Request("PEP event", tell_nick, 10)
    for _ in range(10):
        post()
    yield Request("PubSub event", post, 10)
    yield Request("PubSub: last 10 items", lambda: expect(10, "<item ", anna.iq(
        "get", pubsub("<items node='news' max_items='10'/>"), NODES)), 2)


def requests(site: Site, size: int) -> Iterator[Request]:
    """size: the number of contacts, occupants, rooms and offline messages. An archive has ten times as many
    messages. Each request must be sent once before the next is taken."""
    anna, star = (Client(site, user, registers=True).go_online() for user in ("anna", "star"))
    yield from chats(site, anna, size)
    yield from own_data(site, anna)
    yield from rooms(star, anna, size)
    yield from crowd(site, star, anna, size)

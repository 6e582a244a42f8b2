"""A site that people have used through their clients, and the facts that a client can see there.

Any server can be the site. Its operator has locked out `leaver`, and put carl and dora into the shared
group "Staff". A fact's name begins with its area. Those that end with "!" say that something is closed.
"""

import base64
from collections.abc import Callable, Iterable, Iterator
from typing import Any
from urllib.parse import urlsplit
from xml.etree.ElementTree import Element

from mk import Account, AuthFailed, Client, Server, child, name, text, to_str
from mk.client import StreamClosed
from mk.http import Http
from mk.muc import MUC, Room, admin_item, config_var, is_subject, status, submit
from mk.pubsub import OWNER, Node, items, ok

DOMAIN = "second.test"
USERS = ("anna", "bert", "carl", "dora", "eve", "leaver")
ANNA, BERT, CARL, DORA, EVE, LEAVER = (user + "@" + DOMAIN for user in USERS)
FAMILY, VAULT, PLAZA = (Room(room + "@conference." + DOMAIN) for room in ("family", "vault", "plaza"))
NEWS, BOARD = (Node("pubsub." + DOMAIN, node) for node in ("news", "board"))
KEYS, PLACE, DIARY = (Node(ANNA, "urn:example:" + node) for node in ("keys", "place", "diary"))
ODD = "ä <&> 'a' \"b\" \\u0041 \U0001f9a6"
PHOTO = base64.b64encode(b"\x89PNG\r\n\x1a\n" + bytes(range(40))).decode()
FILE = bytes(range(251)) * 1000
PRIVATE = "<query xmlns='jabber:iq:private'>%s</query>"
ESCAPED = ODD.replace("&", "&amp;").replace("<", "&lt;").replace("'", "&apos;")
Facts = Iterator[tuple[str, bool]]


def works(answer: Element) -> bool:
    return answer.get("type") == "result"


def found(element: Element, local: str) -> list[Element]:
    return [e for e in element.iter() if name(e) == local]


def received(c: Client, behind: str) -> list[Element]:
    """All that c has got when that address has answered a request."""
    c.send("<iq type='get' id='behind' to='%s'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>"
           % behind)
    return read_to(c, lambda e: e.get("id") == "behind")


def read_to(c: Client, is_last: Callable[[Element], bool]) -> list[Element]:
    got = [c.recv()]
    while not is_last(got[-1]):
        got.append(c.recv())
    return got


def archive(c: Client, at: str) -> list[Element]:
    """The results that have a body."""
    c.send("<iq type='set' id='mam' to='%s'><query xmlns='urn:xmpp:mam:2'/></iq>" % at)
    got = read_to(c, lambda e: e.get("id") == "mam")
    return [r for e in got for r in found(e, "result") if found(r, "body")]


def bodies(stanzas: Iterable[Element]) -> list[str | None]:
    return [body.text for e in stanzas for body in found(e, "body")]


def enter(c: Client, room: Room, password: str | None = None) -> list[Element]:
    """What the room sends up to the client's own presence; nothing if it refuses."""
    room.send_join(c, c.account.user, password=password)
    got = read_to(c, lambda e: name(e) == "presence" and e.get("from") == room.at(c.nick))
    return [e for e in got if room.is_mine(e)] if got[-1].get("type") is None else []


def contact(c: Client, jid: str) -> Element:
    return c.roster().get(jid, Element("none"))


class Site:
    def __init__(self, connect: Callable[..., Client], lacks: Iterable[str] = ()) -> None:
        """lacks: the areas and facts that the first server can't have."""
        self.connect, self.lacks = connect, set(lacks)
        self.server: Any = None
        self.ids: dict[str, list[str | None]] = {}
        self.link = ""

    def login(self, user: str, password: str = "secret", **how: Any) -> Client:
        return self.connect(Account(user, DOMAIN, password), server=self.server, **how)

    def logs_in(self, user: str, password: str = "secret", **how: Any) -> bool:
        try:
            self.login(user, password, **how).close()
        except (AuthFailed, StreamClosed):
            return False
        return True

    # ---- what people do ----

    def fill(self, server: Any) -> None:
        self.server = server
        anna, bert, carl, eve = people = [self.login(user) for user in ("anna", "bert", "carl", "eve")]
        for c in people:
            c.roster()
            c.available()
        self.meet(anna, bert, carl)
        self.keep_things(anna, bert)
        self.open_rooms(anna, bert)
        self.publish(anna, bert, eve)
        if "files" not in self.lacks:
            self.upload(anna)
        anna.message(DORA, "waits " + ODD)
        received(anna, DORA)
        self.ids = {at: [r.get("id") for r in archive(anna, at)] for at in (ANNA, FAMILY.jid)}
        for c in people:
            c.close()

    def meet(self, anna: Client, bert: Client, carl: Client) -> None:
        ok(anna.iq("set", "<query xmlns='jabber:iq:roster'><item jid='%s' name='%s'><group>Family</group>"
                   "<group>Chess</group></item></query>" % (BERT, ESCAPED)))
        for a, b in (anna, bert), (bert, anna), (anna, carl):
            a.send("<presence type='subscribe' to='%s'/>" % b.bare)
            b.until(lambda e: e.get("type") == "subscribe")
            b.send("<presence type='subscribed' to='%s'/>" % a.bare)
            a.until(lambda e: name(e) == "presence" and e.get("from") == b.jid)
        anna.send("<presence type='subscribe' to='%s'/>" % DORA)
        for a, b, body in (anna, bert, ODD), (bert, anna, "answer"):
            a.message(b.bare, body)
            b.until(lambda e: text(e, "body") == body)

    def keep_things(self, anna: Client, bert: Client) -> None:
        ok(anna.iq("set", "<vCard xmlns='vcard-temp'><FN>%s</FN><PHOTO><TYPE>image/png</TYPE><BINVAL>%s"
                   "</BINVAL></PHOTO></vCard>" % (ESCAPED, PHOTO)))
        ok(anna.iq("set", PRIVATE % "<note xmlns='urn:example:note'>milk</note>"))
        ok(anna.iq("set", PRIVATE % ("<storage xmlns='storage:bookmarks'><conference jid='%s' "
                                     "autojoin='true'/></storage>" % FAMILY.jid)))
        ok(bert.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % EVE))
        if "archive" not in self.lacks:
            ok(bert.iq("set", "<prefs xmlns='urn:xmpp:mam:2' default='roster'><always/><never><jid>%s</jid>"
                       "</never></prefs>" % CARL))

    def open_rooms(self, anna: Client, bert: Client) -> None:
        rooms: dict[Room, dict[str, object]] = {
            FAMILY: dict(roomname=ODD, roomdesc="Only us", membersonly=1, publicroom=0, whois="anyone"),
            VAULT: dict(passwordprotectedroom=1, roomsecret="sesame"),
            PLAZA: dict(publicroom=1, moderatedroom=1, changesubject=0, whois="moderators")}
        for room, config in rooms.items():
            assert enter(anna, room)
            values = {config_var(k): v for k, v in dict(config, persistentroom=1).items()}
            if "members_by_default" in room.config(anna):
                values["members_by_default"] = 0
            ok(room.owner_iq(anna, "set", submit(MUC.CONFIG, values)))
        for room, jid, affiliation in ((FAMILY, BERT, "member"), (FAMILY, CARL, "admin"),
                                       (PLAZA, EVE, "outcast"), (PLAZA, BERT, "member")):
            ok(room.affiliation(anna, jid, affiliation))
        assert enter(bert, FAMILY)
        FAMILY.send_subject(anna, "Sunday")
        for c, room, body in ((anna, FAMILY, ODD), (bert, FAMILY, "second"), (anna, VAULT, "gold"),
                              (anna, PLAZA, "welcome")):
            room.say(c, body)
            anna.until(lambda e: text(e, "body") == body)
        FAMILY.send_subject(anna, "Monday")
        anna.until(lambda e: text(e, "subject") == "Monday")

    def publish(self, anna: Client, bert: Client, eve: Client) -> None:
        for node, model in (KEYS, "open"), (PLACE, "presence"), (DIARY, "whitelist"):
            ok(node.publish(anna, "one", access_model=model, persist_items=1))
        for node, model in (NEWS, "open"), (BOARD, "whitelist"):
            ok(node.create(anna, access_model=model, title="Daily", max_items=10, persist_items=1))
            for item in "one", "two":
                ok(node.publish(anna, item))
        ok(BOARD.affiliate(anna, bert=(bert, "publisher")))
        ok(NEWS.affiliate(anna, eve=(eve, "outcast")))
        ok(NEWS.subscribe(bert))

    def upload(self, anna: Client) -> None:
        slot = ok(anna.iq("get", "<request xmlns='urn:xmpp:http:upload:0' filename='a b.png' size='%d' "
                          "content-type='image/png'/>" % len(FILE), to="upload." + DOMAIN))
        url = urlsplit(found(slot, "put")[0].attrib["url"])
        headers = "".join("%s: %s\r\n" % (h.get("name"), h.text) for h in found(slot, "header"))
        with Http(self.server.http) as h:
            h.send(("PUT %s HTTP/1.1\r\nHost: %s\r\nContent-Type: image/png\r\nContent-Length: %d\r\n%s\r\n"
                    % (url._replace(scheme="", netloc="").geturl(), url.netloc, len(FILE), headers)
                    ).encode() + FILE)
            assert bytes(h.take(12)) == b"HTTP/1.1 201"
        self.link = found(slot, "get")[0].attrib["url"]

    # ---- what they see ----

    def check(self, server: Any, stays_behind: Iterable[str] = ()) -> None:
        """Each fact holds, except in the areas that stay behind. Even there, nothing has become open.
        This uses the site up."""
        self.server = server
        anna, bert, carl, dora, eve = (self.login(user) for user in USERS[:5])
        facts = dict([*self.of_logins(), *self.of_archives(anna, bert, eve), *self.of_files(),
                      *self.of_contacts(anna, bert, carl, dora), *self.of_things(anna, bert, eve),
                      *self.of_rooms(anna, bert, dora, eve), *self.of_nodes(anna, bert, carl, eve)])
        facts = {k: holds for k, holds in facts.items() if not {k, k.partition(":")[0]} & self.lacks}
        print("%s: %d of %d facts hold" % (type(server).__name__, sum(facts.values()), len(facts)))
        lost = {k for k in facts if {k, k.partition(":")[0]} & set(stays_behind) and k[-1] != "!"}
        unexpected = {k: holds for k, holds in facts.items() if holds == (k in lost)}
        assert not unexpected, "\n".join(map(str, unexpected.items()))
        for c in anna, bert, carl, dora, eve:
            c.close()

    def of_logins(self) -> Facts:
        yield "logins: by SCRAM", self.logs_in("anna")
        yield "logins: by PLAIN", self.logs_in("anna", mechanism="PLAIN")
        yield "logins: the name is no password!", not self.logs_in("bert", "bert")
        yield "locks: by SCRAM!", not self.logs_in("leaver")
        yield "locks: by PLAIN!", not self.logs_in("leaver", mechanism="PLAIN")

    def of_archives(self, anna: Client, bert: Client, eve: Client) -> Facts:
        own, room = archive(anna, ANNA), archive(bert, FAMILY.jid)
        senders = [m.get("from", "").partition("/")[0] for r in own for m in found(r, "message")]
        yield "archive: texts in order", bodies(own) == [ODD, "answer", "waits " + ODD]
        yield "archive: senders", senders == [ANNA, BERT, ANNA]
        yield "archive: ids", [r.get("id") for r in own] == self.ids[ANNA]
        yield "archive: the other side", bodies(archive(bert, BERT))[:2] == [ODD, "answer"]
        yield "archive: not for a stranger!", ODD not in bodies(archive(eve, ANNA))
        prefs = bert.iq("get", "<prefs xmlns='urn:xmpp:mam:2'/>")
        yield "archive: only of contacts!", [p.get("default") for p in found(prefs, "prefs")] == ["roster"]
        yield "archive: never of one user!", [text(e, "jid") for e in found(prefs, "never")] == [CARL]
        yield "room archive: texts", bodies(room) == [ODD, "second"]
        yield "room archive: ids", [r.get("id") for r in room] == self.ids[FAMILY.jid]
        yield "room archive: nicknames", [m.get("from") for r in room for m in found(r, "message")] == [
            FAMILY.at("anna"), FAMILY.at("bert")]
        yield "room archive: not for a stranger!", not archive(eve, FAMILY.jid)
        yield "room archive: not for the banned!", not archive(eve, PLAZA.jid)
        yield "room archive: not without the password!", not archive(eve, VAULT.jid)
        yield "room archive: hides addresses!", ANNA not in "".join(map(to_str, archive(bert, PLAZA.jid)))

    def of_files(self) -> Facts:
        url, answers = urlsplit(self.link), []
        folder, slot, file = url.path.rsplit("/", 2) if self.link else ("", "", "")
        for key in (slot, slot[::-1]) if self.link and isinstance(self.server, Server) else ():
            with Http(self.server.http) as h:
                answers.append(h.get("/".join((folder, key, file)), host=url.netloc))
        yield "files: the old link", [a.body == FILE for a in answers[:1]] == [True]
        yield "files: the type", [a.get("content-type") for a in answers[:1]] == ["image/png"]
        yield "files: no other link!", all(a.status != 200 for a in answers[1:])

    def of_contacts(self, anna: Client, bert: Client, carl: Client, dora: Client) -> Facts:
        yield "contacts: mutual", contact(anna, BERT).get("subscription") == "both"
        yield "contacts: name", contact(anna, BERT).get("name") == ODD
        yield "contacts: groups", {g.text for g in contact(anna, BERT)} == {"Chess", "Family"}
        yield "contacts: she sees him", contact(anna, CARL).get("subscription") == "to"
        yield "contacts: he does not see her!", contact(carl, ANNA).get("subscription") == "from"
        yield "contacts: a sent request", contact(anna, DORA).get("ask") == "subscribe"
        yield "contacts: a request grants nothing!", contact(anna, DORA).get("subscription") == "none"
        yield "groups: members see each other", contact(carl, DORA).get("subscription") == "both"
        yield "groups: title", text(contact(dora, CARL), "group") == "Staff"
        yield "groups: others see nobody!", set(bert.roster()) == {ANNA}
        dora.send("<presence/>")
        got = received(dora, DORA) + received(dora, DORA)
        yield "contacts: a received request", [e.get("from", "").partition("/")[0] for e in got
                                               if e.get("type") == "subscribe"][:1] == [ANNA]
        yield "waiting: text", bodies(got) == ["waits " + ODD]
        yield "waiting: time", any(found(e, "delay") for e in got if found(e, "body"))

    def of_things(self, anna: Client, bert: Client, eve: Client) -> Facts:
        card = bert.iq("get", "<vCard xmlns='vcard-temp'/>", to=ANNA)
        yield "vCard: name", [e.text for e in found(card, "FN")] == [ODD]
        yield "vCard: photo", PHOTO in "".join(to_str(card).split())
        note = PRIVATE % "<note xmlns='urn:example:note'/>"
        yield "private: a note", "milk" in to_str(anna.iq("get", note))
        yield "private: not for a contact!", "milk" not in to_str(bert.iq("get", note, to=ANNA))
        yield "private: bookmarks", FAMILY.jid in to_str(
            anna.iq("get", PRIVATE % "<storage xmlns='storage:bookmarks'/>"))
        yield "blocks: the list!", EVE in to_str(bert.iq("get", "<blocklist xmlns='urn:xmpp:blocking'/>"))
        bert.available()
        eve.message(bert.jid, "blocked")
        received(eve, DOMAIN)
        anna.message(bert.jid, "wanted")
        yield "blocks: no message!", "blocked" not in bodies(
            read_to(bert, lambda e: text(e, "body") == "wanted"))

    def of_rooms(self, anna: Client, bert: Client, dora: Client, eve: Client) -> Facts:
        yield "rooms: a stranger stays out!", not enter(eve, FAMILY)
        yield "rooms: the banned stay out!", not enter(eve, PLAZA)
        yield "rooms: no entry without the password!", not enter(dora, VAULT)
        yield "rooms: entry with the password", bool(enter(dora, VAULT, "sesame"))
        listed = to_str(eve.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>",
                               to=FAMILY.service))
        yield "rooms: a public one is listed", PLAZA.jid in listed
        yield "rooms: a hidden one is not!", FAMILY.jid not in listed
        assert enter(anna, FAMILY) and enter(anna, PLAZA)
        got = enter(bert, FAMILY)
        yield "rooms: a member enters", bool(got)
        yield "rooms: members see addresses", any(ANNA in to_str(e) for e in got)
        yield "rooms: subject", [text(e, "subject") for e in received(bert, FAMILY.jid)
                                 if is_subject(e)][-1:] == ["Monday"]
        config = FAMILY.config(anna)
        yield "rooms: name", config[config_var("roomname")] == [ODD]
        yield "rooms: description", config[config_var("roomdesc")] == ["Only us"]
        yield "rooms: persistent", config[config_var("persistentroom")] in (["1"], ["true"])
        for room, affiliation, jid in ((FAMILY, "owner", ANNA), (FAMILY, "admin", CARL),
                                       (FAMILY, "member", BERT), (PLAZA, "outcast", EVE)):
            answer = room.admin(anna, admin_item(affiliation=affiliation), type_="get")
            yield "rooms: the " + affiliation, [i.get("jid") for i in found(answer, "item")] == [jid]
        yield "rooms: a member configures nothing!", not works(FAMILY.owner_iq(bert, "get"))
        got = enter(dora, PLAZA)
        yield "rooms: a visitor has no voice!", "visitor" in status(got[-1])
        yield "rooms: a visitor sees no address!", not any(ANNA in to_str(e) for e in got)
        assert enter(bert, PLAZA)
        PLAZA.send_subject(bert, "Mine", id_="mine")
        yield "rooms: a member sets no subject!", child(bert.until(
            lambda e: e.get("id") == "mine" or text(e, "subject") == "Mine"), "error") is not None

    def of_nodes(self, anna: Client, bert: Client, carl: Client, eve: Client) -> Facts:
        def read(c: Client, node: Node) -> list[str]:
            return sorted(item for item, _ in items(node.items(c)))
        yield "personal nodes: an open one", read(eve, KEYS) == ["one"]
        yield "personal nodes: one for contacts", read(bert, PLACE) == ["one"]
        yield "personal nodes: not for others!", not read(carl, PLACE)
        yield "personal nodes: a private one", read(anna, DIARY) == ["one"]
        yield "personal nodes: not for a contact!", not read(bert, DIARY)
        yield "nodes: items", read(carl, NEWS) == ["one", "two"]
        yield "nodes: title", "Daily" in to_str(NEWS.do(anna, "configure", type_="get", xmlns=OWNER))
        yield "nodes: subscribers", BERT in to_str(NEWS.do(anna, "subscriptions", type_="get", xmlns=OWNER))
        yield "nodes: a publisher reads", read(bert, BOARD) == ["one", "two"]
        yield "nodes: a stranger does not!", not read(eve, BOARD)
        yield "nodes: the banned do not subscribe!", not works(NEWS.subscribe(eve))
        yield "nodes: the owner", ANNA in [e.get("jid") for e in found(
            BOARD.do(anna, "affiliations", type_="get", xmlns=OWNER), "affiliation")]

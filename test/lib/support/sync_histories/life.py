"""The random life of four people on any server. The seed alone decides what they try.

A server may refuse a step, which then changes nothing. Clients stay connected but unavailable, so that
messages and subscription requests wait until somebody fetches them.
"""

import contextlib
import itertools
import random
from collections.abc import Sequence
from typing import Protocol
from xml.etree.ElementTree import Element

from mk import Client, name
from mk.client import TIMEOUT, Timeout
from mk.muc import MUC, codes, config_var, submit
from mk.pubsub import OWNER, PUBSUB, form
from mk.xml import element

DOMAIN = "second.test"
INBOX, LIGHT = "erlang-solutions.com:xmpp:inbox:0", "urn:xmpp:muclight:0#"
MAM, PRIVACY, PRIVATE = "urn:xmpp:mam:2", "jabber:iq:privacy", "jabber:iq:private"
GROUPS, LISTS = ("Work", "Chess"), ("work", "quiet")
NOTES = ("urn:example:notes", "urn:example:settings")
NODES = ("urn:example:keys", "urn:example:place")
BOOKMARKS = "urn:xmpp:bookmarks:1"
STRANGERS = ("spam@" + DOMAIN, "pest@" + DOMAIN)
DISCO_INFO = element("query", "http://jabber.org/protocol/disco#info")
_requests = itertools.count()


class Source(Protocol):
    has_light_rooms: bool
    removes_accounts: bool

    def register(self, user: str, password: str) -> None: ...
    def remove(self, c: Client) -> None: ...
    def set_password(self, c: Client, password: str) -> None: ...
    def login(self, server: object, user: str, password: str) -> Client: ...
    def tells_holders_apart(self, address: str) -> bool: ...


def ask(c: Client, type_: str, xml: str, to: str | None = None, timeout: float = TIMEOUT) -> list[Element]:
    """All that the client gets up to the answer, which is last."""
    id_ = "ask%d" % next(_requests)
    c.send(element("iq", None, xml, type_=type_, id=id_, to=to))
    got = [c.recv(timeout)]
    while name(got[-1]) != "iq" or got[-1].get("id") != id_:
        got.append(c.recv(timeout))
    return got


def tell(c: Client, xml: str, to: str) -> list[Element]:
    """Sends a stanza, and waits until its recipient has handled it."""
    c.send(xml)
    return ask(c, "get", DISCO_INFO, to)


def enter(c: Client, room: str, password: str = "") -> list[Element]:
    x = element("x", MUC.JOIN, password and element("password", None, password))
    return tell(c, element("presence", None, x, to="%s/%s" % (room, c.account.user)), room)


def leave(c: Client, room: str) -> None:
    tell(c, element("presence", to="%s/%s" % (room, c.account.user), type_="unavailable"), room)


def wait_until_gone(c: Client, room: str) -> None:
    """The process of a destroyed room loses the requests that reach it while it ends."""
    for _ in range(int(TIMEOUT)):
        with contextlib.suppress(Timeout):
            if ask(c, "get", DISCO_INFO, room, timeout=1)[-1].get("type") == "error":
                return
    raise Timeout(room + " is still there")


class Life:
    def __init__(self, seed: int, source: Source) -> None:
        self.seed, self.source, self.random = seed, source, random.Random(seed)
        self.pick = self.random.choice
        self.users = ["%s%d@%s" % (n, seed, DOMAIN) for n in ("ann", "bob", "cat", "dan")]
        self.rooms = ["%s%d@conference.%s" % (n, seed, DOMAIN) for n in ("hall", "den")]
        self.light_rooms = ["%s%d@muclight.%s" % (n, seed, DOMAIN)
                            for n in ("team", "club") if source.has_light_rooms]
        self.clients: dict[str, Client] = {}
        self.passwords: dict[str, list[str]] = {}      # all that a name has had; the last is the newest
        self.owners: dict[str, str] = {}               # of the rooms that exist
        self.ended: set[str] = set()                   # accounts and rooms that were removed at some time
        self.said: list[tuple[str, str, str]] = []     # sender, recipient and id
        self.steps: list[str] = []

    @property
    def id(self) -> str:
        return "i%d" % len(self.steps)

    def other(self, user: str) -> str:
        return self.pick([u for u in self.users if u != user])

    def weighted(self, **weights: int) -> str:
        return self.random.choices(list(weights), list(weights.values()))[0]

    def some(self, choices: Sequence[str]) -> list[str]:
        return self.random.sample(choices, self.random.randint(0, len(choices)))

    def set(self, user: str, xml: str, to: str | None = None) -> bool:
        answer = ask(self.clients[user], "set", xml, to)[-1]
        self.steps.append("%s to %s: %s: %s" % (user, to or "itself", xml, answer.get("type")))
        return answer.get("type") == "result"

    def send(self, user: str, kind: str, type_: str, to: str, content: str = "") -> None:
        xml = element(kind, None, content, to=to, type_=type_, id=self.id)
        self.steps.append("%s: %s" % (user, xml))
        # MongooseIM does not answer requests to somebody who has blocked the sender.
        tell(self.clients[user], xml, DOMAIN if to in self.users else to)

    # ---- accounts ----

    def register(self, user: str) -> None:
        password = "secret-" + self.id
        self.steps.append("%s registers" % user)
        self.passwords.setdefault(user, []).append(password)
        self.source.register(user, password)
        self.clients[user] = self.source.login(self.source, user, password)

    def change_password(self, user: str) -> None:
        self.passwords[user].append("secret-" + self.id)
        self.steps.append("%s changes her password" % user)
        self.source.set_password(self.clients[user], self.passwords[user][-1])

    def unregister(self, user: str) -> None:
        if self.source.removes_accounts and user in self.users[2:]:
            self.steps.append("%s is removed" % user)
            self.source.remove(self.clients.pop(user))
            self.ended.add(user)

    # ---- contacts and messages ----

    def edit_contact(self, user: str) -> None:
        jid, groups = self.other(user), "".join(element("group", None, g) for g in self.some(GROUPS))
        item = self.pick([element("item", None, groups, jid=jid, name=self.pick([None, self.id])),
                          element("item", jid=jid, subscription="remove")])
        self.set(user, element("query", "jabber:iq:roster", item))

    def subscribe(self, user: str) -> None:
        to, type_ = self.other(user), self.weighted(subscribe=3, unsubscribe=1, unsubscribed=1)
        self.send(user, "presence", type_, to)
        if type_ == "subscribe" and self.pick([True, True, False]) and to in self.clients:
            self.send(to, "presence", "subscribed", user)

    def write(self, user: str, to: str = "") -> None:
        type_, to = ("groupchat", to) if to else ("chat", self.other(user))
        self.said.append((user, to, self.id))
        self.send(user, "message", type_, to, "<body>text %s \u00e4&amp;</body>" % self.id
                  + "<markable xmlns='urn:xmpp:chat-markers:0'/>"
                  + element("origin-id", "urn:xmpp:sid:0", id=self.id))

    def retract(self, user: str) -> None:
        own = [(to, id_) for sender, to, id_ in self.said if sender == user and to not in self.rooms]
        if own:
            to, id_ = self.pick(own)
            self.send(user, "message", "chat" if to in self.users else "groupchat", to, self.pick([
                element("apply-to", "urn:xmpp:fasten:0", "<retract xmlns='urn:xmpp:message-retract:0'/>",
                        id=id_),
                element("retract", MUC.RETRACT, id=id_) + "<body>retracted</body>"])
                + "<store xmlns='urn:xmpp:hints'/>")

    def mark(self, user: str) -> None:
        got = [(sender if to == user else to, id_) for sender, to, id_ in self.said
               if to == user or to in self.light_rooms]
        if got:
            to, id_ = self.pick(got[-3:])
            self.send(user, "message", "chat" if to in self.users else "groupchat", to,
                      element("displayed", "urn:xmpp:chat-markers:0", id=id_))

    def fetch(self, user: str) -> None:
        self.steps.append("%s fetches what waits" % user)
        for xml in "<presence/>", "<presence type='unavailable'><status>%s</status></presence>" % self.id:
            tell(self.clients[user], xml, user)

    def sort_inbox(self, user: str) -> None:
        change = self.pick(["<read>true</read>", "<read>false</read>", "<box>archive</box>", "<box>bin</box>",
                            "<box>bin</box>", "<box>inbox</box>", "<mute>86400</mute>", "<mute>0</mute>"])
        peer = self.pick([self.other(user)] * 2 + self.light_rooms[:1])
        self.set(user, element("query", INBOX + "#conversation", change, jid=peer))
        if "bin" in change and self.pick([True, True, False]):
            self.set(user, element("empty-bin", INBOX))

    # ---- what people keep ----

    def block(self, user: str) -> None:
        item = element("item", jid=self.pick([*STRANGERS, *STRANGERS, self.other(user)]))
        self.set(user, self.pick([element("block", "urn:xmpp:blocking", item)] * 3 + [
            element("unblock", "urn:xmpp:blocking", item), element("unblock", "urn:xmpp:blocking")]))

    def edit_privacy(self, user: str) -> None:
        list_ = self.pick(LISTS)
        items = "".join(element("item", None, self.pick(["", "<message/>", "<presence-in/>"]), type_="jid",
                                value=jid, action=self.pick(["deny", "deny", "allow"]), order=order)
                        for order, jid in enumerate(self.random.sample(STRANGERS, self.pick([1, 2])), 1))
        self.set(user, element("query", PRIVACY, self.pick([element("list", None, items, name=list_)] * 3 + [
            element("list", name=list_), element("list", name=list_), element("default", name=list_),
            element("default")])))

    def set_vcard(self, user: str) -> None:
        photo = "<PHOTO><TYPE>image/png</TYPE><BINVAL>%s</BINVAL></PHOTO>" % self.pick(["AAAA", "BBBB"])
        full_name = element("FN", None, self.id)
        self.set(user, element("vCard", "vcard-temp", self.pick(["", full_name, full_name + photo])))

    def keep_note(self, user: str) -> None:
        self.set(user, element("query", PRIVATE, element("x", self.pick(NOTES), self.pick(["", self.id]))))

    def set_bookmarks(self, user: str) -> None:
        rooms = [element("conference", jid=r, name=self.id, autojoin="true") for r in self.some(self.rooms)]
        self.set(user, element("query", PRIVATE, element("storage", "storage:bookmarks", "".join(rooms))))

    def publish(self, user: str) -> None:
        node, item = self.pick(NODES), self.pick(["one", "two"])
        access = {"access_model": self.pick(["open", "presence"]), "max_items": 5}
        publish = element("publish", None, element("item", None, element("x", node, self.id), id=item),
                          node=node)
        xmlns, xml = self.pick([(PUBSUB, publish)] * 4 + [
            (PUBSUB, element("retract", None, element("item", id=item), node=node)),
            (OWNER, element("configure", None, form("node_config", access), node=node)),
            (OWNER, element("delete", node=node))])
        self.set(user, element("pubsub", xmlns, xml))

    def set_archiving(self, user: str) -> None:
        never = self.pick(["", element("jid", None, self.pick(STRANGERS))])
        self.set(user, element("prefs", MAM, "<always/><never>%s</never>" % never,
                               default=self.pick(["always", "always", "roster"])))

    def set_push(self, user: str) -> None:
        where = {"jid": "push." + DOMAIN, "node": self.pick(["phone", "tablet"])}
        options = submit(PUBSUB + "#publish-options", {"service": "fcm", "device_id": user + self.id})
        self.set(user, self.pick([element("enable", "urn:xmpp:push:0", options, **where),
                                  element("disable", "urn:xmpp:push:0", **where)]))

    # ---- rooms ----

    def visit_room(self, user: str) -> None:
        room = self.pick(self.rooms)
        if self.owners.get(room) in self.clients and self.pick([True, True, False]):
            user = self.owners[room]
        self.steps.append("%s enters %s" % (user, room))
        if any(201 in codes(e) for e in enter(self.clients[user], room, "sesame") if name(e) == "presence"):
            self.owners[room] = user
            self.configure(user, room, persistentroom=1)
        what = self.weighted(write=4, affiliate=4, configure=3, subject=2, destroy=1)
        if what == "write":
            self.write(user, room)
        elif what == "affiliate":
            self.set(user, element("query", MUC.ADMIN, element("item", jid=self.other(user), affiliation=(
                self.pick(["member", "admin", "outcast", "none", "none"])))), room)
        elif what == "configure":
            flag = self.pick([0, 1])
            self.configure(user, room, **self.pick([
                dict(roomname=self.id * flag), dict(roomdesc=self.id * flag), dict(membersonly=flag),
                dict(moderatedroom=flag), dict(publicroom=flag), dict(whois=["moderators", "anyone"][flag]),
                dict(passwordprotectedroom=flag, roomsecret="sesame" * flag)]))
        elif what == "subject":
            self.send(user, "message", "groupchat", room, element("subject", None, self.pick(["", self.id])))
        elif self.set(user, element("query", MUC.OWNER, "<destroy/>"), room):
            self.ended.add(room)
            del self.owners[room]
            return wait_until_gone(self.clients[user], room)
        leave(self.clients[user], room)

    def configure(self, user: str, room: str, **values: object) -> None:
        self.set(user, element("query", MUC.OWNER, submit(MUC.CONFIG, {
            config_var(k): v for k, v in values.items()})), room)

    def use_light_room(self, user: str) -> None:
        room = self.pick(self.light_rooms)
        if self.owners.get(room) in self.clients and self.pick([True, True, False]):
            user = self.owners[room]
        member = element("user", None, self.other(user), affiliation="member")
        what = self.weighted(write=6, affiliations=4, configuration=2, blocking=1, destroy=1)
        if room not in self.owners:
            if self.set(user, element("query", LIGHT + "create", element("occupants", None, member)), room):
                self.owners[room] = user
        elif what == "write":
            self.write(user, room)
        elif what == "affiliations":
            self.set(user, element("query", LIGHT + what, element(
                "user", None, self.other(user), affiliation=self.weighted(member=2, none=1, owner=1))), room)
        elif what == "configuration":
            self.set(user, element("query", LIGHT + what, element(
                self.pick(["roomname", "subject"]), None, self.pick(["", self.id]))), room)
        elif what == "blocking":
            self.set(user, element("query", LIGHT + what, element(
                "user", None, STRANGERS[0], action=self.pick(["deny", "allow"]))), "muclight." + DOMAIN)
        elif self.set(user, element("query", LIGHT + what), room):
            self.ended.add(room)
            del self.owners[room]

    # ---- a whole life ----

    def begin(self) -> None:
        for user in self.users:
            self.register(user)
        self.go_on(80)

    def go_on(self, steps: int) -> None:
        weights = {self.write: 8, self.visit_room: 8, self.subscribe: 5, self.publish: 5, self.retract: 3,
                   self.edit_privacy: 5, self.edit_contact: 3, self.block: 3, self.set_push: 3, self.fetch: 3,
                   self.set_vcard: 2, self.keep_note: 2, self.set_bookmarks: 2, self.set_archiving: 1,
                   self.change_password: 1, self.unregister: 1}
        if self.light_rooms:
            weights |= {self.use_light_room: 8, self.sort_inbox: 4, self.mark: 2}
        for _ in range(steps):
            user = self.pick(self.users)
            if user in self.clients:
                self.random.choices(list(weights), list(weights.values()))[0](user)
            elif self.random.random() < 0.15:
                self.register(user)

    def end(self) -> None:
        for c in self.clients.values():
            c.close()

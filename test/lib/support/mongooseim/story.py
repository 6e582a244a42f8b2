"""The random traffic of a chat app and its scripts. Each step goes to all servers, which must agree."""

import difflib
import random
import time
from collections.abc import Callable
from typing import Any

from mk.muc import submit
from mk.xml import element
from .servers import DOMAIN, Site
from .view import View

INBOX, LIGHT = "erlang-solutions.com:xmpp:inbox:0", "urn:xmpp:muclight:0#"
RSM = "<set xmlns='http://jabber.org/protocol/rsm'>%s</set>"
STORE = "<store xmlns='urn:xmpp:hints'/>"
TEXT = "<body>text {id} \u00e4&amp;</body><origin-id xmlns='urn:xmpp:sid:0' id='{id}'/>"
REACTION = "<reactions xmlns='urn:xmpp:reactions:0' id='{old}'><reaction>+</reaction></reactions>"
MARKER = "<displayed xmlns='urn:xmpp:chat-markers:0' id='{old}'/>"
RECEIPT = "<received xmlns='urn:xmpp:receipts' id='{old}'/>"
PAYLOADS = [TEXT] * 6 + [
    TEXT + "<markable xmlns='urn:xmpp:chat-markers:0'/><request xmlns='urn:xmpp:receipts'/>",
    TEXT + "<replace xmlns='urn:xmpp:message-correct:0' id='{old}'/>", TEXT + "<thread>t</thread>",
    REACTION, REACTION + STORE, MARKER, MARKER, MARKER + STORE, RECEIPT, RECEIPT + STORE,
    "<received xmlns='urn:xmpp:chat-markers:0' id='{old}'/>",
    "<composing xmlns='http://jabber.org/protocol/chatstates'/>",
    "<place xmlns='example:app'/>", "<place xmlns='example:app'/>" + STORE,
    "<apply-to xmlns='urn:xmpp:fasten:0' id='{old}'><retract xmlns='urn:xmpp:message-retract:0'/></apply-to>"]
STANZAS = "limit stanzas { sender timestamp stanza }"
ROOM = "jid name subject participants { jid affiliation }"
PATIENCE = 10                  # seconds for which a difference may be a late answer


class Story:
    def __init__(self, seed: int, *sites: Site) -> None:
        self.seed, self.random = seed, random.Random(seed)
        self.pick = self.random.choice
        self.users = ["%s%d@%s" % (n, seed, DOMAIN) for n in ("ann", "bob", "cat")]
        self.views = [View(site, self.users) for site in sites]
        self.devices = [u + "/phone" for u in self.users] + [self.users[0] + "/desk"]
        self.rooms = ["%s%d@muclight.%s" % (n, seed, DOMAIN) for n in ("team", "club")]
        self.said: dict[frozenset[str], list[str]] = {}
        self.steps: list[str] = []
        self.heard: list[str] = []

    @property
    def id(self) -> str:
        return "i%d" % len(self.steps)

    def agree(self, look: Callable[[View], list[str]]) -> None:
        deadline, pause = time.monotonic() + PATIENCE, 0.005
        while (got := [look(v) for v in self.views])[0] != got[-1] and time.monotonic() < deadline:
            time.sleep(pause := min(2 * pause, 0.3))
        self.heard += got[0]
        if got[0] != got[-1]:
            self.fail(got[0], got[-1])

    def fail(self, theirs: list[str], ours: list[str]) -> None:
        lines = difflib.unified_diff(theirs, ours, "MongooseIM", "Meerkat", lineterm="")
        raise AssertionError("\n".join(["seed %d:" % self.seed, *self.steps, *lines]))

    def step(self, action: Callable[..., None], *args: Any) -> None:
        self.steps.append("%s %s" % (action.__name__, args))
        for view in self.views:
            view.begin_step()
            action(view, *args)
        self.agree(View.collect)

    def request(self, who: str, type_: str, xml: str, to: str | None = None) -> None:
        self.step(View.request, who, type_, xml, to, self.id)

    def script(self, path: str, fields: str = "", /, **args: Any) -> None:
        self.step(View.script, path, fields, args)

    def other(self, who: str) -> str:
        return self.pick([u for u in self.users if not who.startswith(u)])

    def peer(self, who: str) -> str:
        return self.pick([self.other(who)] * 3 + [self.rooms[0], *self.rooms])

    # ---- the app ----

    def login(self, who: str) -> None:
        self.step(View.login, who)
        self.request(who, "get", "<query xmlns='jabber:iq:roster'/>")
        self.request(who, "set", "<enable xmlns='urn:xmpp:carbons:2'/>")
        self.step(View.send, who, "<presence/>")

    def logout(self, who: str) -> None:
        self.step(View.logout, who)

    def write(self, who: str) -> None:
        to = self.peer(who)
        said = self.said.setdefault(frozenset([to] if to in self.rooms else [to, who.split("/")[0]]), ["i0"])
        payload = self.pick(PAYLOADS).format(id=self.id, old=self.pick(said[-2:]))
        said += [self.id] * ("<body>" in payload)
        type_ = "groupchat" if to in self.rooms else "chat"
        to += self.pick(["", "", "/phone"]) if type_ == "chat" else ""
        self.step(View.send, who, element("message", None, payload, to=to, type_=type_, id=self.id), to)

    def read_archive(self, who: str) -> None:
        peer = self.pick([None, self.peer(who)])
        room = peer if peer in self.rooms else None
        known = [id_ for archive, id_ in self.views[0].cursors if archive == (room or who.split("/")[0])]
        place = self.pick(["", "<before/>"] + [
            "<%s>{%s}</%s>" % (way, self.pick(known), way) for way in ("before", "after")
            if known and peer == room])
        form = submit("urn:xmpp:mam:2", {"with": peer}) if peer != room else ""
        self.request(who, "set", "<query xmlns='urn:xmpp:mam:2' queryid='q'>%s%s</query>" % (
            form, RSM % ("<max>%d</max>%s" % (self.pick([1, 3, 30]), place))), room)

    def read_inbox(self, who: str) -> None:
        form = self.pick([{}, {}, {"hidden_read": "true"}, {"order": "asc"}, {"box": "archive"},
                          {"box": "all"}])
        self.request(who, "set", "<inbox xmlns='%s' queryid='q'>%s%s</inbox>" % (
            INBOX, submit(INBOX, form), self.pick(["", "", RSM % "<max>1</max>"])))

    def sort_inbox(self, who: str) -> None:
        change = self.pick(["<read>true</read>", "<read>false</read>", "<box>archive</box>", "<box>bin</box>",
                            "<box>inbox</box>", "<mute>3600</mute>", "<mute>0</mute>", ""])
        self.request(who, "set", element("query" if change else "reset", INBOX + "#conversation", change,
                                         jid=self.peer(who)))

    def read_markers(self, who: str, peer: str | None = None) -> None:
        """MongooseIM also shows a room's markers to strangers."""
        peer = peer or self.peer(who)
        if peer in self.users or peer in self.views[0].site.ask("muc_light.listUserRooms", user=who):
            self.request(who, "get", "<query xmlns='esl:xmpp:smart-markers:0' peer='%s'/>" % peer)

    def create_room(self, who: str, room: str, *members: str) -> None:
        self.request(who, "set", element("query", LIGHT + "create", (
            "<configuration><roomname>Room</roomname></configuration><occupants>%s</occupants>" % "".join(
                "<user affiliation='member'>%s</user>" % m for m in members))), room)

    def manage_room(self, who: str) -> None:
        change = "<user affiliation='%s'>%s</user>" % (
            self.pick(["member", "member", "none", "owner"]), self.pick(self.users))
        type_, what, content = self.pick([("set", "affiliations", change)] * 5 + [
            ("set", "configuration", "<subject>%s</subject>" % self.id), ("get", "configuration", ""),
            ("set", "configuration", "<roomname>%s</roomname>" % self.id), ("get", "info", ""),
            ("get", "affiliations", ""), ("set", "destroy", ""), ("set", "create", "")])
        if what == "create":
            self.create_room(who, self.pick(self.rooms), self.other(who))
        else:
            self.request(who, type_, element("query", LIGHT + what, content), self.pick(self.rooms))

    def presence(self, who: str) -> None:
        """MongooseIM departs from RFC 6121 if a contact is edited while a request waits, so none waits."""
        user, to = who.split("/")[0], self.other(who)

        def send(by: str, to: str, type_: str) -> None:
            self.step(View.send, by, element("presence", None, "", to=to, type_=type_), to)
        type_ = self.pick(["subscribe"] * 4 + ["subscribed", "unsubscribe", "unsubscribed", "", ""])
        if not type_ or (type_ == "subscribed" and self.views[0].shown[who].get(to)):
            self.step(View.send, who, "<presence><show>away</show><status>%s</status></presence>" % self.id)
            return
        send(who, to, type_)
        if type_ == "subscribe":
            is_new = "ask=subscribe" in self.views[0].shown[who][to]
            if to + "/phone" in self.views[0].clients:
                is_contact = self.views[0].shown[to + "/phone"].get(user)
                declines = self.pick([False, not is_contact])
                send(to + "/phone", user, "unsubscribed" if declines else "subscribed")
            elif is_new:
                self.script("roster.subscription", user=to, contact=user, action="ACCEPT")

    def enable_push(self, who: str) -> None:
        options = {"service": self.pick(["fcm", "apns"]), "device_id": who.split("@")[0],
                   **self.pick([{}, {"silent": "true"}, {"mode": "dev", "topic": "app", "priority": "high"}])}
        self.request(who, "set", element("enable", "urn:xmpp:push:0", submit(
            "http://jabber.org/protocol/pubsub#publish-options", options), jid="push." + DOMAIN, node=who))

    def settings(self, who: str) -> None:
        other = self.other(who)
        item = "<query xmlns='jabber:iq:roster'><item jid='%s' %%s</item></query>" % other
        self.request(who, *self.pick([
            ("set", item % "name='Friend'><group>Work</group>", None),
            ("set", item % "subscription='remove'>", None),
            ("set", "<vCard xmlns='vcard-temp'><FN>%s</FN></vCard>" % self.id, None),
            ("get", "<vCard xmlns='vcard-temp'/>", other),
            ("set", "<query xmlns='jabber:iq:private'><x xmlns='example:app'>%s</x></query>" % self.id, None),
            ("set", "<block xmlns='urn:xmpp:blocking'><item jid='spam@%s'/></block>" % DOMAIN, None),
            ("set", "<unblock xmlns='urn:xmpp:blocking'/>", None),
            ("set", "<disable xmlns='urn:xmpp:push:0' jid='push.%s' node='%s'/>" % (DOMAIN, who), None),
            ("set", "<empty-bin xmlns='%s'/>" % INBOX, None)]))

    def administer(self, who: str) -> None:
        user, other, room = who.split("/")[0], self.other(who), self.pick(self.rooms)
        domain = "tenant%d.test" % self.seed
        calls: list[tuple[str, str, dict[str, Any]]] = [
            ("account.checkUser", "exist", dict(user=self.pick([user, "no" + user]))),
            ("account.checkPassword", "correct", dict(user=user, password=self.pick(["secret", "wrong"]))),
            ("account.registerUser", "jid", dict(domain=DOMAIN, username=user.split("@")[0], password="x")),
            ("roster.addContact", "", dict(user=user, contact=other, name="Name", groups=["Team"])),
            ("roster.deleteContact", "", dict(user=user, contact=other)),
            ("roster.setMutualSubscription", "", dict(userA=user, userB=other, action="CONNECT")),
            ("roster.listContacts", "jid name groups subscription ask", dict(user=user)),
            ("stanza.sendMessage", "id", dict(from_=user, to=other, body=self.id)),
            ("stanza.sendMessageHeadLine", "id", dict(from_=other, to=user, subject="News", body=self.id)),
            ("stanza.getLastMessages", STANZAS, dict(caller=user, with_=self.pick([None, other]), limit=3)),
            ("muc_light.createRoom", ROOM, dict(mucDomain="muclight." + DOMAIN, id=room.split("@")[0],
                                                owner=user, name="Name", subject="Subject")),
            ("muc_light.inviteUser", "", dict(room=room, sender=user, recipient=other)),
            ("muc_light.kickUser", "", dict(room=room, user=other)),
            ("muc_light.sendMessageToRoom", "", dict(room=room, from_=user, body=self.id)),
            ("muc_light.getRoomMessages", STANZAS, dict(room=room, pageSize=3)),
            ("muc_light.getRoomConfig", ROOM, dict(room=room)),
            ("muc_light.listUserRooms", "", dict(user=user)),
            ("session.listUserSessions", "user priority", dict(user=other)),
            ("vcard.getVcard", "formattedName", dict(user=user)),
            ("inbox.flushUserBin", "", dict(user=user)),
            ("domain.addDomain", "domain hostType status", dict(domain=domain, hostType="tenants")),
            ("domain.disableDomain", "domain status", dict(domain=domain)),
            ("domain.domainDetails", "domain hostType status", dict(domain=domain)),
            ("cets.systemInfo", "unavailableNodes discoveryWorks", {})]
        path, fields, args = self.pick(calls)
        if path in ("muc_light.inviteUser", "muc_light.kickUser"):
            # MongooseIM reports success without waiting for the room's answer.
            inside = self.views[0].site.ask("muc_light.listRoomUsers", "jid affiliation", room=room)
            roles = {m["jid"]: m["affiliation"] for m in inside if isinstance(m, dict)}
            if roles.get(user) == "MEMBER" or (other in roles) != path.endswith("kickUser"):
                return
        # MongooseIM would clear the contacts' names and groups.
        if "Mutual" not in path or not any(c["name"] for u in (user, other) for c in self.views[0].site.ask(
                "roster.listContacts", "name", user=u)):
            self.script(path, fields, **args)

    # ---- a whole story ----

    def run(self, steps: int) -> None:
        weights = {self.write: 14, self.administer: 5, self.manage_room: 3, self.presence: 3, self.logout: 2,
                   self.read_archive: 2, self.read_inbox: 2, self.sort_inbox: 2, self.settings: 2,
                   self.read_markers: 1}
        for user, who in zip(self.users, self.devices):
            self.script("account.registerUser", "jid", domain=DOMAIN, username=user.split("@")[0],
                        password="secret")
            self.login(who)
            self.enable_push(who)
        self.create_room(self.devices[0], self.rooms[0], *self.users[1:])
        self.create_room(self.devices[1], self.rooms[1], self.users[2])
        for _ in range(steps):
            who = self.pick(self.devices)
            if who in self.views[0].clients:
                self.random.choices(list(weights), list(weights.values()))[0](who)
            elif self.random.random() < 0.3:
                self.login(who)
        self.finish()

    def finish(self) -> None:
        for who in list(self.views[0].clients):
            self.logout(who)
        self.agree(View.posted)

    def read_all(self) -> None:
        """Each user logs in, and reads all that the server has for her."""
        for who in self.devices[:3]:
            self.login(who)
            self.request(who, "set", element("inbox", INBOX, submit(INBOX, {"box": "all"}), queryid="q"))
            for xml in ("<vCard xmlns='vcard-temp'/>", "<blocklist xmlns='urn:xmpp:blocking'/>",
                        "<query xmlns='jabber:iq:private'><x xmlns='example:app'/></query>"):
                self.request(who, "get", xml)
            self.request(who, "get", "<query xmlns='http://jabber.org/protocol/disco#items'/>",
                         "muclight." + DOMAIN)
            for archive in None, *self.rooms:
                self.request(who, "set", "<query xmlns='urn:xmpp:mam:2' queryid='q'/>", archive)
            for peer in self.users + self.rooms:
                if not who.startswith(peer):
                    self.read_markers(who, peer)
            self.request(who, "get", element("query", LIGHT + "info", ""), self.rooms[0])
            self.logout(who)

    def close(self) -> None:
        for view in self.views:
            view.close()

"""Guards, routing and the plugins that only observe messages (plugins/HOOKS.md).

The archive, the inbox, push and events see a message exactly if it was accepted, and none of them
changes who gets it.
"""

import collections
import itertools
import json
import os

import pytest

import mk
import mk.contacts
import mk.pubsub
from mk import child, database, inbox, name, push, text
from mk.blocking import block, condition
from mk.hook import Hook
from mk.light import Light
from mk.muc import Stage
from mk.server import ROOT

MDS = "urn:xmpp:mds:displayed:0"
INACTIVE = "<inactive xmlns='urn:xmpp:csi:0'/>"
_marks = itertools.count(1)


def start(hook, settings=(), **changes):
    plugins = {p: {} for p in ("mam", "csi", "caps", "pubsub", "mds", "markers", "muc-light")}
    plugins.update({
        "antispam": {"rate": 0}, "push": {"body": True, "retries": 0},
        "inbox": {"groupchat": ["muc", "muclight"]},
        "component": {"secret": "shared"}, "events": {"url": hook.url, "tell": ["sent", "received"]}})
    plugins.update(changes)
    s = mk.Server({"host_types": {"people": {"plugins": plugins}}, **dict(settings)})
    mk.component.listen(s)
    return s.start()


class World:
    """A server, its app server and its event receiver."""

    def __init__(self, server, hook, connect):
        self.server, self.hook, self.connect = server, hook, connect
        self.app = push.start_app(server)
        self.muc = Stage(server, server.account, connect)
        self.light = Light(server, server.account, connect)

    def person(self, account=None, resource=None):
        return self.connect(account or self.server.account(), resource, server=self.server, presence="")

    def phone(self, account=None):
        """A client that is online, and is notified of each message."""
        c = self.person(account)
        push.enable(c)
        c.send(INACTIVE)
        c.ping()
        return c

    def light_room(self, owner, phone):
        """A MUC Light room. The phone's notification of being added has come."""
        room = self.light.room(owner, phone)
        while self.app.published().get("from") != phone.bare:
            pass
        return room

    def observed(self, user, pushes=0):
        """What each observer has of the messages to user: the texts, sorted. It waits for that many
        notifications, and for the notification and the event of one more message."""
        mark = "mark%d" % next(_marks)
        other = self.person()
        other.message(user.bare, mark)
        user.until(lambda e: text(e, "body") == mark)
        pushed = []
        while mark not in pushed or len(pushed) <= pushes:
            iq = self.app.published()
            if iq.get("from") == user.bare:
                pushed.append(push.summary(iq)["last-message-body"])
        events = self.hook.wait(lambda got: mark in told(got, "received", user.bare))
        found = {"push": pushed, "events": told(events, "received", user.bare),
                 "inbox": inbox.words(user), "archive": archive(user)}
        return {k: sorted(w for w in v if w and not w.startswith("mark")) for k, v in found.items()}


def told(got, event, bare):
    side = "to_user_id" if event == "received" else "from_user_id"
    return [e["message"] for e in (json.loads(body) for _, body in got)
            if e["event"] == event and e[side].split("/")[0] == bare]


def archive(c):
    return [text(m, "body") for m in mk.muc.Room(c.bare).archive(c).values()]


def everywhere(*words):
    return dict.fromkeys(("push", "events", "inbox", "archive"), list(words))


@pytest.fixture(scope="module")
def hook():
    h = Hook()
    yield h
    h.shutdown()
    h.server_close()


@pytest.fixture(scope="module")
def module_server(hook):
    s = start(hook)
    yield s
    s.close()


@pytest.fixture
def w(module_server, hook, connect):
    world = World(module_server, hook, connect)
    yield world
    world.app.close()
    mk.component.wait_until_gone(module_server)


@pytest.fixture
def own(hook, connect):
    """own(plugin=settings ...): a World with a server of its own."""
    servers = []

    def make(**changes):
        servers.append(start(hook, **changes))
        return World(servers[-1], hook, connect)
    yield make
    for s in servers:
        s.close()


def room_of(w, *members):
    room = w.muc.room(persistentroom="1")
    for c in members:
        room.affiliation(w.muc.owner, c.bare, "member")
    return room


# ---- the order of the chains -----------------------------------------------------------------

# These may share a priority: each looks at other elements, and at most one of them ends the chain.
INDEPENDENT = {("stanza_in", "presence"): {"caps", "vcard", "offline", "announce", "last", "unified-push"},
               ("stanza_in", "message"): {"amp", "stanza-id"},
               ("stanza_in", "iq"): {"certificates", "isolation"},
               ("stanza_deliver", "iq"): {"antispam", "last"},
               ("stanza_recovered", "message"): {"antispam", "mam"}}
OBSERVERS = {"inbox", "events", "client-api", "graphql", "otel"}


@pytest.fixture(scope="module")
def handlers(hook):
    """Those of all shipped plugins that handle stanzas."""
    more = ("amp", "announce", "isolation", "last", "vcard", "invite", "register", "adhoc", "client-api",
            "http")
    s = start(hook, filter={"url": hook.url}, **{p: {} for p in more})
    try:
        return s.ctl_json("hooks", "people")
    finally:
        s.close()


def test_no_result_depends_on_the_names_of_plugins(handlers):
    """Handlers of one priority run in the order of their plugins' names."""
    sharing = collections.defaultdict(set)
    for h in handlers:
        if h["stanzas"] and h["hook"] != "message_accepted":
            sharing[h["hook"], h["stanzas"], h["priority"]].add(h["plugin"])
    assert len(sharing) > 40
    assert {k: v for k, v in sharing.items() if len(v) > 1 and not v <= INDEPENDENT.get(k[:2], set())} == {}


def test_observers_have_no_say_in_delivery(handlers):
    assert [h for h in handlers if h["plugin"] in OBSERVERS
            and h["hook"] in ("stanza_deliver", "stanza_failed", "stanza_out")] == []
    assert {"inbox", "events", "push"} <= {h["plugin"] for h in handlers if h["hook"] == "message_accepted"}


def test_the_order_is_documented(handlers):
    with open(os.path.join(ROOT, "plugins", "HOOKS.md")) as f:
        sections = {part.split("`")[1]: part for part in f.read().split("\n## ") if part.startswith("`")}
    assert [h for h in handlers if h["stanzas"] == "message" and h["hook"] in sections
            and "| %s | `%s` |" % (h["priority"], h["plugin"]) not in sections[h["hook"]]] == []
    assert {"stanza_in", "stanza_deliver", "stanza_failed", "stanza_out", "message_accepted"} <= set(sections)


# ---- observers take nothing, and see only what was accepted ------------------------------------

def test_a_chat_message_is_observed_once(w):
    alice, bob = w.person(), w.phone()
    alice.message(bob.bare, "hello")
    bob.until(lambda e: text(e, "body") == "hello")
    assert w.observed(bob, 1) == everywhere("hello")


def test_muc_light_messages_reach_a_member_with_a_device(w):
    alice, bob = w.person(), w.phone()
    room = w.light_room(alice, bob)
    for who, words in (bob, "own"), (alice, "new"):
        room.say(who, words)
        bob.until(lambda e: text(e, "body") == words)
    assert w.observed(bob, 1) == {"push": ["new"], "events": ["new", "own"], "inbox": ["new"], "archive": []}


@pytest.mark.parametrize("type_,resource", [("groupchat", ""), ("groupchat", "/gone"), ("normal", "/gone")])
def test_what_routing_refuses_is_not_observed(w, type_, resource):
    """RFC 6121 8.5.2.1.1, 8.5.3.2.1"""
    eve, bob = w.person(), w.phone()
    eve.message(bob.bare + resource, "buy", type_)
    assert condition(eve.expect("message")) == "service-unavailable"
    assert w.observed(bob) == everywhere()


def test_what_offline_storage_refuses_is_not_observed(own):
    w = own(mam=mk.off("offline storage is to have the limit"), offline={"max_messages": 1})
    alice, bob = w.person(), w.phone()
    bob.close()
    for words in "fits", "too much":
        alice.message(bob.bare, words)
    assert alice.expect("message").get("type") == "error"
    assert push.summary(w.app.published())["last-message-body"] == "fits"
    w.app.has_nothing(alice)
    bob = w.person(bob.account)
    inbox.until(lambda: inbox.entries(bob))
    entry = inbox.one(bob)
    assert (entry.words, entry.unread) == ("fits", 1)


@pytest.mark.parametrize("limit", ["max_messages", "max_waiting"])
def test_a_full_queue_keeps_no_room_message_from_push_and_inbox(own, limit):
    w = own(offline={limit: 2})
    alice, bob = w.person(), w.phone()
    room = w.light_room(alice, bob)
    bob.close()
    for words in "a", "b":
        alice.message(bob.bare, words)
        w.app.published()
    for words in "1234":
        room.say(alice, words)
        assert push.summary(w.app.published())["last-message-body"] == words
    bob = w.connect(bob.account, server=w.server)
    inbox.until(lambda: sorted(inbox.words(bob)) == ["4", "b"])


def test_an_archive_without_offline_storage_still_wakes_the_phone(own):
    w = own(offline=mk.off("the subject of this test"))
    alice, bob = w.person(), w.phone()
    bob.close()
    alice.message(bob.bare, "hello")
    assert condition(alice.expect("message")) == "service-unavailable"
    assert push.summary(w.app.published())["last-message-body"] == "hello"


def test_a_forged_notice_is_an_ordinary_message(w):
    """An occupant can't make a message count as the reader's own."""
    bob = w.phone()
    room = room_of(w, bob)
    room.say(w.muc.owner, "hi",
             more="<notice xmlns='urn:meerkat:room-notice:0' role='1' author='%s'/>" % bob.bare)
    room.settled(w.muc.owner)
    inbox.until(lambda: inbox.entries(bob))
    entry = inbox.one(bob)
    assert (entry.unread, entry.message.get("to"), child(entry.message, "notice")) == (1, bob.bare, None)


def test_a_remote_room_wakes_only_those_who_know_it(network, connect):
    home = network.server("home.example", plugins={
        "push": {}, "inbox": {}, "component": {"secret": "shared"}})
    there = network.server("there.example", plugins={})
    mk.component.listen(home)
    network.start()
    app = push.start_app(home, "app.home.example")
    room, bob = connect(there.account(), server=there, presence=""), connect(home.account(), server=home)
    push.enable(bob, service=app.domain)
    room.message(bob.bare, "buy", "groupchat")
    assert condition(room.expect("message")) == "service-unavailable"
    app.has_nothing(bob)
    push.enable(bob, service=app.domain, inner="<groupchat xmlns='tigase:push:filter:groupchat:0'>"
                "<room jid='%s' allow='always'/></groupchat>" % room.bare)
    room.message(bob.bare, "news", "groupchat")
    app.published()
    assert "news" not in inbox.words(bob)
    app.close()


# ---- blocked senders -----------------------------------------------------------------------------

@pytest.mark.parametrize("blocked", ["", "/owner"])
def test_a_blocked_room_or_occupant_does_not_reach_an_absent_member(w, blocked):
    carl, dora = w.phone(), w.person()
    room = room_of(w, carl, dora)
    block(carl, room.jid + blocked)
    room.said(w.muc.owner, "rude")
    inbox.until(lambda: inbox.words(dora) == ["rude"])
    assert w.observed(carl) == everywhere()


def test_a_blocked_light_room_reaches_nothing(w):
    alice, bob = w.person(), w.phone()
    room = w.light_room(alice, bob)
    block(bob, room.jid)
    room.say(alice, "rude")
    alice.until(lambda e: text(e, "body") == "rude")
    assert w.observed(bob) == everywhere()


def test_a_blocked_occupant_reaches_nothing_and_removes_nobody(w):
    """A room takes an error for the end of its occupant."""
    room, anna = w.muc.room(), w.phone()
    room.join(anna, "anna")
    block(anna, room.at("owner"))
    room.say(w.muc.owner, "to all")
    w.muc.owner.message(room.at("anna"), "in private")
    assert mk.muc.bodies(room.settled(w.muc.owner, anna)[1]) == []
    assert w.observed(anna) == everywhere()
    room.said(anna, "still here")


@pytest.mark.parametrize("is_online", [True, False])
def test_a_blocked_contact_gets_no_last_items(w, is_online):
    """XEP-0163 4.3.3. The lists of a user who is offline are not in memory."""
    node, stage = "urn:example:place", mk.pubsub.Stage(w.server, w.connect)
    anna, bert, carl = [w.person() for _ in range(3)]
    for contact in bert, carl:
        stage.friends(anna, contact)
        contact.close()
    block(anna, bert.bare)
    mk.pubsub.ok(anna.iq("set", "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='%s'>"
                                "<item><place xmlns='%s'/></item></publish></pubsub>" % (node, node)))
    if not is_online:
        anna.close()

    def is_event(e):
        return child(e, "event") is not None
    bert, carl = [w.connect(c.account, server=w.server) for c in (bert, carl)]
    for c in bert, carl:
        c.roster()
        stage.appear(c, node)
        if c is bert:
            got = bert.barrier() + bert.barrier()
    carl.until(is_event)
    assert not any(is_event(e) for e in got + bert.barrier())


def test_a_block_holds_while_the_database_is_away(own):
    """After a restart, memory has no lists of who is offline. Their messages come back; others' pass."""
    db = database.of(database.KIND)
    try:
        w = own(settings={"log": {"level": "debug"}, "storage": {
            "default": database.KIND, "backends": {database.KIND: db.settings_for("observers")}}})
        eve, bob, carl = [w.person() for _ in range(3)]
        block(bob, eve.bare, "spam.test")
        w.server.restart()
        eve = w.person(eve.account)
        w.server.wait_log("accounts with lists are known")
        db.stop()
        refused = eve.message(bob.bare, "rude")
        eve.message(carl.bare, "hello")
        errors = [e for e in eve.settle(bob.bare) + eve.settle(carl.bare) if name(e) == "message"]
        assert [(e.get("id"), condition(e)) for e in errors] == [(refused, "internal-server-error")]
        db.start()
        # The database fails before the server has read who has lists.
        w.server.restart()
        db.stop()
        gateway = mk.component.Component(w.server, w.server.component_port, "spam.test").login("shared")
        gateway.say("eve@spam.test", bob.bare, "rude")
        assert child(gateway.until(lambda e: name(e) == "message", timeout=20), "error").get("type") == "wait"
        gateway.kill()
        db.start()
        w.server.stop()
    finally:
        db.close()


def privacy_list(c, item, use):
    for payload in "<list name='l'>%s</list>" % item, "<%s name='l'/>" % use:
        assert c.iq("set", "<query xmlns='jabber:iq:privacy'>%s</query>" % payload).get("type") == "result"


def test_an_active_list_stops_carbon_copies(w):
    eve, desk = w.person(), w.person()
    tablet = w.person(desk.account)
    tablet.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    privacy_list(tablet, "<item type='jid' value='%s' action='deny' order='1'/>" % eve.bare, "active")
    eve.message(desk.jid, "hello")
    desk.until(lambda e: text(e, "body") == "hello")
    assert [e for e in tablet.barrier() if name(e) == "message"] == []


def test_a_privacy_list_does_not_stop_answers_to_the_server(w):
    """The app server is no contact. Its answer is to a request that the server sent in the user's name."""
    anna, bob = [w.connect(w.server.account(), server=w.server) for _ in range(2)]
    mk.contacts.befriend(anna, bob)
    push.enable(bob)
    bob.send(INACTIVE)
    privacy_list(bob, "<item type='subscription' value='none' action='deny' order='1'/>", "default")
    anna.message(bob.bare, "hello")
    w.app.refuses("cancel", "item-not-found")
    w.server.wait_log("a device gets no more notifications.*%s" % bob.bare)


# ---- messages that are taken back ------------------------------------------------------------------

def test_the_inbox_drops_a_moderated_message(w):
    dora = w.person()
    room = room_of(w, dora)
    first, last = [room.said(w.muc.owner, words) for words in ("first", "last")]
    room.moderate(w.muc.owner, first)
    room.settled(dora)             # the room's answer follows its notices to her
    assert [(e.words, e.unread) for e in inbox.entries(dora)] == [("last", 1)]
    room.moderate(w.muc.owner, last)
    room.settled(dora)
    entry = inbox.one(dora)
    assert (entry.words, entry.unread, child(entry.message, "stanza-id").get("id")) == (None, 0, last)


@pytest.mark.parametrize("retraction", [
    "<retract xmlns='urn:xmpp:message-retract:1' id='m1'/><body>taken back</body>",
    "<apply-to xmlns='urn:xmpp:fasten:0' id='m1'><retract xmlns='urn:xmpp:message-retract:0'/></apply-to>"])
def test_the_inbox_drops_a_retracted_message(w, retraction):
    alice, bob = w.person(), w.phone()
    inbox.say(alice, bob, "secret", more="<origin-id xmlns='urn:xmpp:sid:0' id='m1'/>")
    alice.send("<message to='%s' type='chat' id='r'>%s</message>" % (bob.bare, retraction))
    alice.settle(bob.bare)
    assert "secret" not in inbox.words(alice) + inbox.words(bob)
    assert w.observed(bob, 1)["push"] == ["secret"]


# ---- what is worth a notification -------------------------------------------------------------------

def test_a_private_message_in_a_room_is_observed_once(w):
    room, phone = w.muc.room(), w.phone()
    desk = w.person(phone.account)
    for c in desk, phone:
        room.join(c, "bob")
    w.muc.owner.message(room.at("bob"), "psst")
    for c in desk, phone:
        c.until(lambda e: text(e, "body") == "psst")
    assert inbox.one(phone).unread == 1
    assert w.observed(phone, 1) == everywhere("psst")


def test_history_and_own_messages_wake_no_phone(w):
    room, phone = w.muc.room(), w.phone()
    desk = w.person(phone.account)
    room.said(w.muc.owner, "old")
    for c in desk, phone:
        room.join(c, "bob")
    room.said(desk, "own", phone)
    room.said(w.muc.owner, "new", phone)
    assert w.observed(phone, 1)["push"] == ["new"]


@pytest.mark.parametrize("kind", ["chat", "muc", "light"])
def test_a_muted_conversation_wakes_no_phone(w, kind):
    alice, bob = w.muc.owner, w.phone()
    to = bob.bare if kind == "chat" else (room_of(w, bob) if kind == "muc" else w.light_room(alice, bob)).jid

    def pushed(words, expected):
        alice.message(to, words, "chat" if kind == "chat" else "groupchat")
        alice.settle(to)
        return w.observed(bob, expected)["push"]
    assert pushed("first", 1) == ["first"]
    for seconds, expected in (3600, []), (0, ["more"]):
        answer, _ = inbox.change(bob, alice.bare if kind == "chat" else to, "<mute>%d</mute>" % seconds)
        assert answer.get("type") == "result"
        assert pushed("more", len(expected)) == expected


@pytest.mark.parametrize("way", ["message", "publish"])
def test_a_displayed_chat_is_read(w, way):
    """XEP-0490"""
    alice, bob = w.person(), w.person()
    ids = [child(inbox.say(alice, bob, words, words), "stanza-id").get("id") for words in ("one", "two")]
    for id_, unread in zip(ids, (1, 0)):
        shown = "<displayed xmlns='%s'><stanza-id xmlns='urn:xmpp:sid:0' by='%s' id='%s'/></displayed>" % (
            MDS, bob.bare, id_)
        if way == "message":
            bob.send("<message to='%s' type='chat'>%s</message>" % (alice.bare, shown))
        else:
            bob.iq("set", "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='%s'>"
                          "<item id='%s'>%s</item></publish></pubsub>" % (MDS, alice.bare, shown))
        assert inbox.one(bob).unread == unread


# ---- kill -9 ------------------------------------------------------------------------------------------

def acknowledging(w, sm, account):
    c = sm(account, server=w.server)
    c.login()
    c.available()
    return c


def crash_after(w, c, stanzas):
    """The server is killed as soon as it has acknowledged them."""
    c.enable()
    c.send("".join(stanzas))
    c.h(at_least=len(stanzas))
    w.server.restart(hard=True)


@pytest.mark.parametrize("kind", ["chat", "muc", "light"])
def test_acknowledged_messages_are_observed_after_a_crash(own, sm, kind):
    w = own()
    bob, anna = w.person(), acknowledging(w, sm, w.server.account())
    if kind == "muc":
        room = room_of(w, bob)
        room.join(anna, "anna")
    elif kind == "light":
        room = w.light.room(anna, bob)
    before = sum(e.unread for e in inbox.entries(bob))
    words = ["%s %d" % (kind, k) for k in range(25)]
    crash_after(w, anna, ["<message to='%s' type='%s' id='m'><body>%s</body></message>" % (
        *((bob.bare, "chat") if kind == "chat" else (room.jid, "groupchat")), x) for x in words])
    w.hook.wait(lambda got: set(told(got, "sent", anna.bare)) == set(words))
    bob = w.person(bob.account)
    inbox.until(lambda: sum(e.unread for e in inbox.entries(bob)) >= before + len(words))
    assert [(e.words, e.unread) for e in inbox.entries(bob)] == [(words[-1], before + len(words))]


def test_an_acknowledged_marker_outlives_a_crash(own, sm):
    w = own()
    alice, bob = w.person(), acknowledging(w, sm, w.server.account())
    inbox.say(alice, bob)
    assert inbox.one(bob).unread == 1
    crash_after(w, bob, ["<message to='%s' type='chat'><displayed xmlns='%s' id='m1'/></message>" % (
        alice.bare, inbox.MARKERS)])
    bob = w.person(bob.account)
    inbox.until(lambda: inbox.one(bob).unread == 0)


def test_a_block_and_a_crash_take_back_nothing_that_was_accepted(own, sm):
    w = own()
    eve, bob = acknowledging(w, sm, w.server.account()), w.person()
    eve.enable()
    inbox.say(eve, bob, "before")
    block(bob, eve.bare)
    eve.message(bob.bare, "after")
    eve.h(at_least=2)
    w.server.restart(hard=True)
    bob = w.person(bob.account)
    assert (archive(bob), inbox.words(bob)) == (["before"], ["before"])

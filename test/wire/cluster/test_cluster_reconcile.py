"""Clients get what they missed, and only that: if they resume their sessions after their node was taken over,
and if a node was not told of a change (meerkat/reconcile.h). One pause serves all tests that use the fixture
`healed`."""

import base64
import collections
import glob
import hashlib
import os
import subprocess
import time
import types

import pytest

from mk import NS, child, name, server as mk_server, text, to_str
from mk.blocking import block, pushes, unblock
from mk.light import Light
from mk.nodes import Nodes, where
from mk.pubsub import EVENT, Node, Stage, ok
from mk.sm import SmClient
from support.cluster_plugins import CHANGES, tell, with_plugin

CARBONS = "urn:xmpp:carbons:2"
BOOKMARKS = "urn:xmpp:bookmarks:1"
MOOD = "urn:test:mood"
PICTURE = b"a picture"

# ---- every plugin with state does its part ------------------------------------------------------

STATE = {"mk_entity_slot", "mk_session_slot", "mk_worker_slot", "mk_entity_skip", "mk_cache_add",
         "mk_cluster_cache", "mk_cluster_watch", "mk_replica_register", "mk_table_cache_add"}
REGISTER = "mk_reconcile_register"
OWN_SESSION = "its state comes from one session's own stanzas, which no other node handles"
CACHE = "it has only caches, which the core empties when nodes meet again"
# Plugins that keep state and need not reconcile it, and why.
EXEMPT = {
    **dict.fromkeys(("adhoc", "carbons", "csi", "extdisco", "last", "ping", "sm", "unified-push"),
                    OWN_SESSION),
    **dict.fromkeys(("antispam", "api-token", "mam", "posh", "push", "vcard"), CACHE),
    **dict.fromkeys(("branding", "static", "webchat"), "it caches only files of its own node"),
    **dict.fromkeys(("client-api", "graphql"), "nodes tell each other their event streams when they meet"),
    **dict.fromkeys(("acme", "admin", "groups", "login-bans"), "the core has its table cache read again"),
    "announce": "its cache callbacks read the message of the day and running broadcasts again",
    "caps": "capabilities are known by their hash, so they can't go out of date",
    "certificates": "its cache callback reads the revocations again",
    "chat": "its state is that of event streams, which end when their home no longer knows them",
    "component": "nodes tell each other their components when they meet, and grants are read again",
    "http": "it only watches whether the node is ready",
    "inbox": "it keeps rows until they are written; every query reads storage",
    "otel": "it keeps spans until they are exported",
    "proxy65": "its state is that of connections, which end when the other party's node is lost",
    "region": "its queues read their tables again when they change their node, and its lists have versions",
    "s2s": "its state is that of connections, which end when another node keeps the domain",
    "sessions-redis": "a node whose lease was ended writes all of its sessions again",
    "upload": "it only watches nodes come and go, and asks their disks for the copies of files",
}


def test_every_plugin_with_state_reconciles_or_says_why_not():
    """By the functions that its binary imports."""
    imports = collections.defaultdict(set)
    shipped = glob.glob(os.path.join(mk_server.BUILD, "modules", "*.so"))
    for line in subprocess.check_output(["nm", "-A", "-D", "-u", *shipped], text=True).splitlines():
        imports[os.path.basename(line.rsplit(".so:", 1)[0])].add(line.split()[-1])
    assert len(imports) > 50
    others = {plugin for plugin, used in imports.items() if used & STATE and REGISTER not in used}
    assert others == EXEMPT.keys() & imports.keys()


# ---- a pause ------------------------------------------------------------------------------------

class View:
    """All that a client has got since the pause began."""

    def __init__(self, client):
        self.client, self.got = client, []

    def all(self, wanted):
        return [e for e in self.got if wanted(e)]

    def wait(self, wanted):
        while not self.all(wanted):
            self.got.append(self.client.recv(60))
        return self.all(wanted)[0]


def presence(jid, type_=None):
    return lambda e: name(e) == "presence" and e.get("from") == jid and e.get("type") == type_


def roster_push(jid, **attrs):
    def wanted(e):
        query = child(e, "query", NS.ROSTER) if e.get("type") == "set" else None
        return query is not None and all(query[0].get(k) == v for k, v in {"jid": jid, **attrs}.items())
    return wanted


def event(node, what, id_=None):
    return lambda e: e.get("from") == node.at and any(
        (name(x), x.get("id")) == (what, id_) for top in e.findall("{%s}event/*" % EVENT)
        if top.get("node") == node.node for x in top.iter())


def body(words):
    return lambda e: any(b.text == words for b in e.iter("{%s}body" % NS.CLIENT))


def set_item(c, jid, attributes):
    ok(c.iq("set", "<query xmlns='%s'><item jid='%s' %s/></query>" % (NS.ROSTER, jid, attributes)))


def before_the_pause(w, nodes, login):
    """Ben is on node c with two devices, and all others are on node a."""
    ben = nodes[0].account()
    w.others = ("left", "busy", "quiet", "removed", "blocked", "unblocked", "stranger", "asker")
    accounts = {who: nodes[0].account() for who in (*w.others, "late")}
    for who in "left", "busy", "quiet", "removed", "blocked", "unblocked", "late":
        nodes[0].ctl("roster", "subscription", ben.jid, accounts[who].jid, "both")
    for who in w.others:
        setattr(w, who, login(accounts[who], 0, presence=""))
    w.late_account = accounts["late"]
    w.desk, w.tablet = login(ben, 2, "desk"), login(ben, 2, "tablet", presence="")
    w.tablet.until(presence(w.quiet.jid))
    for c in w.desk, w.tablet:
        c.enable()
    w.desk.roster()
    ok(w.desk.iq("set", "<enable xmlns='%s'/>" % CARBONS))
    block(w.desk, w.unblocked.bare)
    Stage.announce(w.desk, MOOD, BOOKMARKS)
    view = View(w.desk)
    for c in w.left, w.busy, w.quiet, w.removed, w.blocked:
        view.wait(presence(c.jid))
        c.until(presence(w.desk.jid))
    w.stranger.send("<presence to='%s'/>" % ben.jid)
    view.wait(presence(w.stranger.jid))

    w.mood, w.same_mood = Node(w.busy.bare, MOOD), Node(w.quiet.bare, MOOD)
    w.marks, w.private = Node(ben.jid, BOOKMARKS), Node(w.left.bare, MOOD)
    w.news = Node("pubsub." + nodes[0].domain, "news")
    ok(w.private.create(w.left, access_model="whitelist"))
    ok(w.news.create(w.busy))
    ok(w.news.subscribe(w.desk))
    for node, who in (w.mood, w.busy), (w.same_mood, w.quiet), (w.news, w.busy):
        ok(node.publish(who, "old"))
        view.wait(event(node, "item", "old"))
    ok(w.marks.publish(w.desk, "old@rooms.test", "<conference xmlns='%s'/>" % BOOKMARKS))
    view.wait(event(w.marks, "item", "old@rooms.test"))
    w.room = Light(nodes[0], nodes[0].account, None).room(w.quiet, ben)
    w.room.say(w.quiet, "before")
    for c in w.desk, w.tablet:
        c.until(body("before"))
    w.quiet.message(w.desk.bare, "before")
    view.wait(body("before"))
    w.tablet.until(body("before"))
    for c in w.desk, w.tablet:
        c.ack()
        c.h()


def during_the_pause(w, login):
    ok(w.private.publish(w.left, "secret"))
    w.left.close()
    w.stranger.close()
    w.busy.available("<show>dnd</show>")
    ok(w.mood.publish(w.busy, "new"))
    ok(w.news.retract(w.busy, "old", "notify='1'"))
    ok(w.news.publish(w.busy, "new"))
    w.late = login(w.late_account, 0)
    w.late.available(wait=False)

    phone = login(w.desk.account, 1, "phone", presence="")
    phone.roster()
    set_item(phone, w.removed.bare, "subscription='remove'")
    set_item(phone, w.busy.bare, "name='Busy'")
    block(phone, w.blocked.bare)
    unblock(phone, w.unblocked.bare)
    w.asker.send("<presence type='subscribe' to='%s'/>" % phone.bare)
    phone.until(presence(w.asker.bare, "subscribe"))
    ok(w.marks.retract(phone, "old@rooms.test", "notify='1'"))
    ok(w.marks.publish(phone, "new@rooms.test", "<conference xmlns='%s'/>" % BOOKMARKS))
    ok(phone.iq("set", "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>%s</BINVAL></PHOTO>"
                "</vCard>" % base64.b64encode(PICTURE).decode()))
    w.room.say(w.quiet, "in the room")
    phone.until(body("in the room"))
    phone.message(w.asker.jid, "from the phone")
    w.asker.until(body("from the phone"))
    w.busy.message(phone.jid, "to the phone")
    w.busy.message(phone.bare, "to all devices")
    phone.until(body("to all devices"))
    phone.close()
    w.busy.message(phone.bare, "stored")
    w.busy.settle(phone.bare)


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3, {**CHANGES, "cluster": {"session_copies": True}})
    for s in n.servers:
        with_plugin(s)
    try:
        n.start().agree()
        yield n
    finally:
        n.close()


@pytest.fixture(scope="module")
def healed(nodes):
    clients, w = [], types.SimpleNamespace()

    def login(account, k, resource=None, presence=None):
        clients.append(SmClient(nodes[k], account))
        return clients[-1].login(resource, presence=presence)

    try:
        before_the_pause(w, nodes, login)
        with nodes.lost(nodes[2]):
            during_the_pause(w, login)
        for who in "desk", "tablet":
            old = getattr(w, who)
            old.expect_closed()
            clients.append(SmClient(nodes[2], old.account).authenticate())
            assert name(clients[-1].resume_of(old)) == "resumed"
            clients[-1].caps = getattr(old, "caps", "")
            setattr(w, who, clients[-1])
        w.sees = {who: View(getattr(w, who)) for who in (*w.others, "late", "desk", "tablet")}
        yield w
    finally:
        for c in clients:
            c.kill()


def test_presence_of_others(healed):
    w, desk = healed, healed.sees["desk"]
    for c in w.left, w.stranger, w.removed:
        desk.wait(presence(c.jid, "unavailable"))
    desk.wait(lambda e: presence(w.busy.jid)(e) and text(e, "show") == "dnd")
    for c in w.late, w.unblocked:
        desk.wait(presence(c.jid))


def test_others_get_the_presence_that_they_may_see(healed):
    w = healed
    for who in "late", "unblocked":
        w.sees[who].wait(presence(w.desk.jid))
    for who in "removed", "blocked":
        w.sees[who].wait(presence(w.desk.jid, "unavailable"))
    w.sees["desk"].wait(roster_push(w.removed.bare, subscription="remove"))
    w.desk.send("<presence>%s<status>for friends</status></presence>" % w.desk.caps)
    w.sees["late"].wait(lambda e: text(e, "status") == "for friends")
    for c in w.removed, w.blocked:
        assert "for friends" not in [text(e, "status") for e in c.settle(w.desk.bare) + c.barrier()]


def test_roster_pushes_and_requests(healed):
    w, desk = healed, healed.sees["desk"]
    desk.wait(roster_push(w.removed.bare, subscription="remove"))
    desk.wait(roster_push(w.busy.bare, name="Busy"))
    desk.wait(presence(w.asker.bare, "subscribe"))


def test_block_list_pushes(healed):
    w, desk = healed, healed.sees["desk"]
    desk.wait(lambda e: pushes([e], "block") == [[w.blocked.bare]])
    desk.wait(lambda e: pushes([e], "unblock") == [[w.unblocked.bare]])


def test_items_and_retractions(healed):
    w, desk = healed, healed.sees["desk"]
    for wanted in (event(w.mood, "item", "new"), event(w.news, "retract", "old"),
                   event(w.news, "item", "new"), event(w.marks, "retract", "old@rooms.test"),
                   event(w.marks, "item", "new@rooms.test")):
        desk.wait(wanted)


def test_the_new_picture_is_in_presence(healed):
    w = healed
    digest = hashlib.sha1(PICTURE).hexdigest()
    w.sees["quiet"].wait(lambda e: presence(w.tablet.jid)(e) and digest in to_str(e))


def test_messages_of_the_other_side(healed):
    desk, tablet = healed.sees["desk"], healed.sees["tablet"]
    assert child(desk.wait(body("from the phone")), "sent", CARBONS) is not None
    assert child(desk.wait(body("to the phone")), "received", CARBONS) is not None
    for view in desk, tablet:
        for words in "to all devices", "stored":
            message = view.wait(body(words))
            assert text(message, "body") == words
            assert child(message, "stanza-id", "urn:xmpp:sid:0") is not None


def test_messages_of_a_light_room(healed):
    for who in "desk", "tablet":
        message = healed.sees[who].wait(body("in the room"))
        assert message.get("type") == "groupchat"
        assert child(message, "stanza-id", "urn:xmpp:sid:0").get("by") == healed.room.jid
        assert [to_str(e) for e in healed.sees[who].all(body("before"))] == []


def test_clients_get_nothing_twice_and_nothing_private(healed):
    w, desk, tablet = healed, healed.sees["desk"], healed.sees["tablet"]
    for view in desk, tablet:
        for words in "to all devices", "stored":
            view.wait(body(words))
        view.got += view.client.settle(w.quiet.bare)
        assert [len(view.all(body(words))) for words in ("before", "to all devices", "stored")] == [0, 1, 1]
    assert not tablet.all(body("from the phone")) and not tablet.all(body("to the phone"))
    for wanted in event(w.mood, "item", "new"), event(w.marks, "item", "new@rooms.test"):
        desk.wait(wanted)
        assert len(desk.all(wanted)) == 1
    for unwanted in (presence(w.quiet.jid), roster_push(w.quiet.bare), event(w.same_mood, "item", "old"),
                     event(w.private, "item", "secret")):
        assert [to_str(e) for e in desk.all(unwanted)] == []


def test_contacts_who_got_the_same_last_item_do_not_get_it_again(nodes, connect):
    """Their node parses the item only for the first of them."""
    nodes.meet()
    nodes.agree()
    author = connect(nodes[0].account(), server=nodes[0], presence="")
    mood, readers = Node(author.bare, MOOD), []
    ok(mood.publish(author, "old"))
    for _ in range(4):
        c = SmClient(nodes[2], nodes[0].account())
        nodes[0].ctl("roster", "subscription", author.bare, c.account.jid, "both")
        readers.append(c.login())
        c.enable()
        Stage.announce(c, MOOD)
        c.until(event(mood, "item", "old"))
        c.ack()
        c.h()
    time.sleep(0.5)
    with nodes.lost(nodes[2]):
        time.sleep(3)
    ok(mood.publish(author, "new"))
    for old in readers:
        with SmClient(nodes[2], old.account).authenticate() as c:
            assert name(c.resume_of(old)) == "resumed"
            c.caps, view = old.caps, View(c)
            view.wait(event(mood, "item", "new"))
            assert view.all(event(mood, "item", "old")) == []
        old.kill()


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("cause", ["login", "capabilities", "subscription"])
def test_a_client_that_asked_a_lost_node_gets_an_absent_contacts_last_item(nodes, connect, cause):
    nodes.meet()
    nodes.agree()
    a, _, c = nodes
    reader, author = a.account(), next(x for x in iter(a.account, None) if where(a, x.jid) == c.name)
    mood = Node(author.jid, MOOD)
    with connect(author, server=c) as client:
        ok(mood.publish(client, "last"))
    phone = connect(reader, server=a) if cause != "login" else None
    steps = [lambda: a.ctl("roster", "subscription", author.jid, reader.jid, "both"),
             lambda: Stage.announce(phone, MOOD)]
    earlier, asking = reversed(steps) if cause == "subscription" else steps
    earlier()
    time.sleep(40)                     # until no node remembers that the author was open
    phone = phone or connect(reader, server=a)
    with nodes.detector():
        try:
            with nodes.db.locked(nodes.schema, "pubsub_node"):
                asking()
                time.sleep(1)          # c has confirmed the question, so a does not repeat it
                c.kill()
            View(phone).wait(event(mood, "item", "last"))
        finally:
            c.restart(hard=True)
    nodes.meet()
    assert [to_str(e) for e in phone.settle(phone.bare) if event(mood, "item", "last")(e)] == []


# ---- caches that only some nodes hear about -----------------------------------------------------

def test_a_former_home_gives_no_old_item(nodes, connect):
    """Each node caches the last item while it is the home, and is not told of all later ones."""
    nodes.meet()                       # the pause may have ended just now
    nodes.agree()
    account = nodes[0].account()
    mood = Node(account.jid, MOOD)
    for turn, k in enumerate((0, 1, 2, 0, 2, 1)):
        c = connect(account, server=nodes[k])
        Stage.announce(c, MOOD)
        if turn > 0:
            assert mood.next(c)[0].get("id") == str(turn - 1)
        ok(mood.publish(c, str(turn)))
        second = connect(account, server=nodes[k])
        Stage.announce(second, MOOD)
        second.until(event(mood, "item", str(turn)))
        for client in c, second:
            client.close()
        deadline = time.monotonic() + 60
        while any(s.ctl("cluster", "where", account.jid, "--open", check=False).returncode == 0
                  for s in nodes):
            assert time.monotonic() < deadline
            time.sleep(0.05)


# ---- messages between plugins were dropped ------------------------------------------------------

def test_changes_of_which_no_node_was_told_are_read_from_storage(nodes, connect):
    nodes.agree()
    c, member = (connect(nodes[0].account(), server=nodes[0], presence="") for _ in range(2))
    c.roster()
    set_item(c, "gone@example.org", "")
    ok(c.iq("get", "<blocklist xmlns='urn:xmpp:blocking'/>"))
    block(c, "spam@example.org")
    room = Light(nodes[0], nodes[0].account, None).room(c, member)
    assert room.ask(member, "get", "info").get("type") == "result"
    c.barrier()
    for table, user in ("roster", c.account.user), ("privacy_lists", c.account.user), (
            "muc_light_occupant", member.bare):
        nodes.db.sql("DELETE FROM %s WHERE \"user\" = '%s'" % (table, user), schema=nodes.schema)
    tell(member, "dropped", to="ALL")
    view = View(c)
    view.wait(roster_push("gone@example.org", subscription="remove"))
    view.wait(lambda e: pushes([e], "unblock") == [["spam@example.org"]])
    deadline = time.monotonic() + 60
    while room.ask(member, "get", "info").get("type") != "error":
        assert time.monotonic() < deadline
        time.sleep(0.05)

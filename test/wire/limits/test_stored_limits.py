"""Limits on what a user can make the server keep (plugins/LIMITS.md), and space that comes back."""

import os
import sqlite3
import time

import pytest

import mk
from mk import child, name, sim, text
from mk.inbox import MARKERS, change, entries, say, until, words
from mk.light import Light

PUBSUB = "http://jabber.org/protocol/pubsub"


def with_plugins(plugins):
    return {"host_types": {"people": {"plugins": plugins}}}


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"server": {"jobs": 8}, **with_plugins({
        "pubsub": {"service_quota": "10KB"}, "blocking": {"max_reports": 2},
        "inbox": {"max_conversations": 2}, "markers": {"max_markers": 20}, "mam": {"markers": False}})})
    server.start()
    yield server
    server.close()


@pytest.fixture
def new(s, connect):
    return lambda: connect(s.account(), server=s, presence="")


def used(s, c, plugin, quota):
    return next(r for r in s.command("account usage", jid=c.bare)["rows"]
                if (r["plugin"], r["quota"]) == (plugin, quota))


def refusal(answer):
    e = child(answer, "error")
    return None if e is None else (name(e[0]), text(e, "text"))


def test_bytes_at_the_pubsub_service(s, new):
    alice, bob = new(), new()

    def ask(c, request, ns=PUBSUB):
        return refusal(c.iq("set", "<pubsub xmlns='%s'>%s</pubsub>" % (ns, request), to="pubsub." + s.domain))

    def publish(c, node, id_):
        return ask(c, "<publish node='%s'><item id='%s'><x xmlns='urn:x'>%s</x></item></publish>" % (
            node, id_, "x" * 4000))

    full = ("resource-constraint", "Quota exceeded: the limit for items in one creator's nodes is 10 KB")
    assert [publish(alice, node, "1") for node in "abc"] == [None, None, full]
    assert publish(alice, "a", "1") is None and publish(bob, "d", "1") is None
    assert 8000 < used(s, alice, "pubsub", "service_items")["bytes"] < 8100
    for request, ns in (("<retract node='a'><item id='1'/></retract>", PUBSUB),
                        ("<purge node='a'/>", PUBSUB + "#owner"), ("<delete node='a'/>", PUBSUB + "#owner")):
        assert ask(alice, request, ns) is None
        assert [publish(alice, "a", id_) for id_ in "12"] == [None, full]


def test_publications_to_nodes_of_one_creator_at_the_same_time(s, new):
    c = new()
    for k in range(100):
        c.send("<iq type='set' id='p%d' to='pubsub.%s'><pubsub xmlns='%s'><publish node='n%d'><item>"
               "<x xmlns='urn:x'/></item></publish></pubsub></iq>" % (k, s.domain, PUBSUB, k))
    assert [refusal(c.until(lambda e: name(e) == "iq")) for _ in range(100)] == [None] * 100


def test_reports_of_abuse(s, new):
    c = new()
    c.send("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>%s</block></iq>" % "".join(
        "<item jid='spam%d.test'><report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>"
        "</item>" % k for k in range(3)))
    assert "the limit for reports of abuse is 2" in text(c.until(lambda e: name(e) == "message"), "body")
    assert used(s, c, "blocking", "reports")["count"] == 2
    assert used(s, c, "blocking", "items")["count"] == 3


def test_conversations_of_an_inbox(new):
    alice, others = new(), [new() for _ in range(4)]
    for k in range(3):
        say(others[k], alice, "m%d" % k)
    assert words(alice) == ["m2", "m1"]
    change(alice, others[2].bare, "<box>bin</box>")
    say(others[3], alice, "m3")
    assert words(alice, box="all") == ["m3", "m1"]


def test_markers(s, new):
    alice, bob = new(), new()
    sent = 0

    def mark():
        nonlocal sent
        sent += 1
        alice.send("<message to='%s' type='chat'><displayed xmlns='%s' id='m'/><thread>t%d</thread></message>"
                   % (bob.jid, MARKERS, sent))
        bob.until(lambda e: name(e) == "message")
        return used(s, alice, "markers", "markers")["count"]

    def is_kept(thread):
        return len(child(alice.iq("get", "<query xmlns='esl:xmpp:smart-markers:0' peer='%s' thread='t%d'/>"
                                  % (bob.bare, thread)), "query")) == 1

    until(lambda: mark() < sent)
    assert is_kept(sent - 5) and not is_kept(1)


def test_markers_stay_out_of_a_light_rooms_archive(s, connect):
    light = Light(s, s.account, connect)
    alice, bob = light.people(2)
    room = light.room(alice, bob)
    bob.send("<message to='%s' type='groupchat'><displayed xmlns='%s' id='m'/></message>" % (
        room.jid, MARKERS))
    alice.until(lambda e: child(e, "displayed") is not None)
    room.say(bob, "Hello")
    alice.until(lambda e: text(e, "body") == "Hello")
    archived = "".join(r["message"] for r in s.command("mam messages", address=room.jid)["rows"])
    assert "Hello" in archived and MARKERS not in archived


@pytest.mark.simulated(only=True)
def test_the_inbox_follows_the_retention_of_the_archive(make_server, connect):
    s = make_server(start=False)
    if s.config["storage"]["default"] == "memory":
        pytest.skip("memory is not durable")
    s.start()
    alice, bob, carol = (connect(s.account(), server=s, presence="") for _ in range(3))
    say(bob, alice, "a secret")
    say(carol, alice, "a muted secret")
    change(alice, carol.bare, "<mute>999999</mute>")
    s.config["host_types"]["people"]["plugins"]["mam"] = {"retention": "2d"}
    s.write_config()
    sim.skip(3 * 86400)
    time.sleep(1)
    s.restart()
    s.ctl("retention", "apply")
    alice, dave = (connect(a, server=s, presence="") for a in (alice.account, s.account()))
    say(dave, alice, "news")
    assert words(alice) == ["news", None]
    assert entries(alice)[1].mute != "0"
    # Bob never reads his inbox.
    until(lambda: not [r for r in s.command("storage export", jid=bob.bare)["rows"]
                       if r["table"].startswith("inbox") and "secret" in str(r)])


@pytest.mark.parametrize("was_rewritten", [False, True], ids=["the first time", "later"])
def test_the_sqlite_file_gives_space_back(make_server, connect, was_rewritten):
    s = make_server({"storage": {"default": "sqlite"}}, start=False)
    path = s.path("data", "meerkat.db")
    if was_rewritten:
        os.makedirs(os.path.dirname(path), exist_ok=True)
        db = sqlite3.connect(path)
        db.execute("PRAGMA auto_vacuum = INCREMENTAL")
        db.execute("PRAGMA journal_mode = WAL")
        db.close()

    def size():
        return os.path.getsize(path) + os.path.getsize(path + "-wal")

    s.start()
    stays, goes = (connect(s.account(), server=s) for _ in range(2))
    for c, n in ((stays, 1), (goes, 40)):
        for k in range(n):
            c.iq("set", "<query xmlns='jabber:iq:private'><e%d xmlns='urn:x'>%s</e%d></query>" % (
                k, "x" * 200000, k))
    assert size() > 8000000
    s.ctl("account", "unregister", goes.bare)
    until(lambda: size() < 3000000)
    assert ("the file was rewritten" in s.log()) != was_rewritten
    kept = stays.iq("get", "<query xmlns='jabber:iq:private'><e0 xmlns='urn:x'/></query>")
    assert len(child(kept, "query")[0].text) == 200000


@pytest.mark.simulated(only=True)
def test_a_few_free_megabytes_interrupt_no_writer(make_server, connect):
    s = make_server({"storage": {"default": "sqlite"}})
    c = connect(s.account(), server=s)
    for value in "x" * 200000, "x", "y", "z":
        for k in range(10):
            c.iq("set", f"<query xmlns='jabber:iq:private'><e{k} xmlns='urn:x'>{value}</e{k}></query>")
            time.sleep(0.2)
    assert "the file was rewritten" not in s.log()
    until(lambda: "the file was rewritten" in s.log())

"""The plugin `filter`: a web service decides on messages, as MongooseIM's mod_external_filter asks it."""

import threading

import pytest

from mk import NS, child, messages, name, settled, text, to_str
from mk.backends import until
from mk.muc import Room
import support.filter

# Fixtures that other files use too.
judge = support.filter.judge


@pytest.fixture
def two(judge, make_server, connect):
    """two(settings): two people on a server whose messages are judged."""
    def make(**settings):
        s = make_server({"host_types": {"people": {"plugins": {"filter": {"url": judge.url, **settings}}}}})
        return [connect(s.account(), server=s, presence="") for _ in range(2)]
    return make


def bodies(got):
    return [text(m, "body", NS.CLIENT) for m in messages(got)]


def test_the_service_decides(two, judge):
    a, b = two()
    a.message(b.bare, "Hi <you>", id_="m1", more="<x xmlns='a:b'/>")
    a.message(b.bare, "buy spam")
    a.send("<message to='%s' type='chat'><active xmlns='%s'/></message>" % (
        b.bare, "http://jabber.org/protocol/chatstates"))
    a.message(b.bare, "Bye")
    got = settled(a, b)
    assert [x for x in bodies(got[1]) if x] == ["Hi <you>", "Bye"]
    assert messages(got[0]) == []
    assert len(judge.asked) == 3
    headers, question = judge.asked[0]
    assert headers["Content-Type"] == "application/graphql-response+json"
    v = question["variables"]
    assert "verifyMessage" in question["query"]
    assert (v["body"], v["sender"], v["recipient"]) == ("Hi <you>", a.jid, b.bare)
    assert v["externalId"].isdigit() and "id='m1'" in v["rawData"].replace('"', "'") and "a:b" in v["rawData"]


@pytest.mark.workaround("filter.skip-commands")
def test_with_mongooseim_an_administrator_is_not_checked(judge, make_server, connect):
    s = make_server({"host_types": {"people": {"compatibility": "mongooseim",
                                               "plugins": {"filter": {"url": judge.url}}}}})
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    a.message(b.bare, "buy spam")
    s.command("message write", to=b.bare, text="beware of spam", **{"from": a.jid})
    assert bodies(settled(a, b)[1]) == ["beware of spam"] and len(judge.asked) == 1


def test_the_id_is_that_of_the_archive(two, judge):
    """XEP-0359"""
    a, b = two()
    a.message(b.bare, "Hi")
    m = b.until(lambda e: name(e) == "message")
    assert child(m, "stanza-id", "urn:xmpp:sid:0").get("id") == judge.asked[0][1]["variables"]["externalId"]


def test_the_sender_may_be_told(two):
    a, b = two(blocked="error")
    a.message(b.bare, "spam", id_="m1")
    e = a.until(lambda e: name(e) == "message")
    assert (e.get("type"), e.get("id")) == ("error", "m1")
    assert child(child(e, "error"), "policy-violation", NS.STANZAS) is not None, to_str(e)
    assert messages(settled(a, b)[1]) == []


def test_order_stays_and_nobody_else_waits(two, judge):
    a, b = two()
    a.message(b.bare, "1 wait")
    a.message(b.bare, "2")
    a.message(b.bare, "3 spam")
    a.message(b.bare, "4")
    assert judge.waits.wait(30)
    b.message(b.bare, "to myself")
    assert text(b.until(lambda e: name(e) == "message"), "body", NS.CLIENT) == "to myself"
    judge.go_on.set()
    assert [text(b.until(lambda e: name(e) == "message"), "body", NS.CLIENT) for _ in range(3)] == \
        ["1 wait", "2", "4"]


@pytest.mark.simulated(only=True)
def test_senders_take_turns_at_one_connection(two, judge):
    a, b = two(connections=1)
    words = ["wait"] + [str(n) for n in range(200)]
    for w in words:
        a.message(a.bare, w)
    assert judge.waits.wait(30)
    b.message(b.bare, "quiet")
    judge.go_on.set()
    b.expect("message")
    assert [text(a.expect("message"), "body", NS.CLIENT) for _ in words] == words
    assert [q["variables"]["body"] for _, q in judge.asked].index("quiet") < 5


def refusals(got):
    errors = [child(m, "error") for m in messages(got)]
    assert all(e.get("type") == "wait" and child(e, "resource-constraint") is not None for e in errors)
    return len(errors)


OUTAGES = [(500, "{}"), (503, "{}"), (429, "{}")]
UNUSABLE = [(200, "no JSON"), (200, '{"errors": []}'), (413, "{}"), (401, "{}"),
            (200, '{"data": {"verifyMessage": {"action": "PERHAPS"}}}'),
            (200, '{"data": {"verifyMessage": {"action": "ALLOW"}}}' + " " * 100000)]


@pytest.mark.parametrize("settings", [{}, {"away": "deliver"}])
def test_no_decision(two, judge, settings):
    a, b = two(**settings)
    for judge.status, judge.answer in UNUSABLE + OUTAGES:
        passes = bool(settings) and (judge.status, judge.answer) in OUTAGES
        a.message(b.bare, "spam")
        got = settled(a, b)
        assert (refusals(got[0]), bodies(got[1])) == ((0, ["spam"]) if passes else (1, [])), judge.status
    assert "meerkat_filter_undecided_total" in a.server.ctl("metrics").stdout


@pytest.mark.parametrize("away", ["refuse", "deliver"])
def test_messages_that_time_out_affect_no_others(two, judge, away):
    a, b = two(away=away, timeout="500ms", connections=1)
    for _ in range(6):
        a.message(a.bare, "wait")
    assert len(messages(a.settle(a.bare))) == 6
    for c, to in (b, a), (a, b):
        c.message(to.bare, "spam")
        c.message(to.bare, "Hi")
        got = settled(c, to)
        assert (refusals(got[0]), bodies(got[1])) == (0, ["Hi"])


def test_messages_do_not_queue_for_a_service_that_hangs(two, judge, connect):
    a, b = two(timeout="500ms", connections=2)
    people = [connect(a.server.account(), server=a.server) for _ in range(20)]
    for c in people:
        c.message(b.bare, "wait")
    assert [refusals(c.barrier()) for c in people] == [1] * 20
    assert len(judge.asked) < 12
    a.message(b.bare, "Hi")                    # the first one that comes finds the service back
    assert bodies(settled(a, b)[1]) == ["Hi"]


def test_an_upgrade_waits_for_the_decisions(two, judge):
    a, b = two(timeout="1m", away="refuse")
    for body in "1 wait", "2 spam", "3":
        a.message(b.bare, body)
    assert judge.waits.wait(30)
    threading.Timer(5, judge.go_on.set).start()
    a.server.ctl("upgrade")
    got = settled(a, b)
    assert (refusals(got[0]), bodies(got[1])) == (0, ["1 wait", "3"])


@pytest.mark.parametrize("how", ["server", "plugin"])
def test_a_stop_waits_for_the_decisions(judge, make_server, connect, how):
    s = make_server({"storage": {"default": "sqlite"}, "server": {"shutdown": "20s"}, "host_types": {
        "people": {"plugins": {"filter": {"url": judge.url, "timeout": "1m", "away": "refuse"}}}}})
    bob = s.account()
    a, c = (connect(s.account(), server=s) for _ in range(2))
    a.message(bob.jid, "wait")
    c.message(bob.jid, "wait with spam")
    until(lambda: len(judge.asked) == 2)
    threading.Timer(3, judge.go_on.set).start()
    s.restart() if how == "server" else s.ctl("plugin", "stop", "filter")
    b = connect(bob, server=s, presence="")
    assert text(b.expect("message"), "body") == "wait"
    assert messages(b.settle(b.bare)) == []


@pytest.mark.parametrize("url", ["moderation.example.org/", "ftp://x/", "https://me:secret@example.org/"])
def test_addresses_that_cannot_be(make_server, url):
    s = make_server({"host_types": {"people": {"plugins": {"filter": {"url": url}}}}}, start=False)
    with pytest.raises(AssertionError, match="url"):
        s.start()


@pytest.mark.parametrize("remote, in_room, in_chat", [
    ("none", "spam", "spam"), ("rooms", "fine", "spam"), ("all", "fine", "fine")])
def test_messages_from_another_server(judge, network, connect, remote, in_room, in_chat):
    network.server("a.test", plugins={"filter": {"url": judge.url, "remote": remote}})
    network.server("b.test")
    juliet, romeo = (connect(s.account(), server=s, presence="") for s in network.start())
    room = Room("hall@conference.a.test")
    room.create(juliet, "juliet")
    room.join(romeo, "romeo")
    for to, type_, first in (room.jid, "groupchat", in_room), (juliet.jid, "chat", in_chat):
        romeo.message(to, "spam", type_)
        romeo.message(to, "fine", type_)
        assert text(juliet.until(lambda e: e.get("type") == type_ and text(e, "body")), "body") == first

"""The plugin `filter`: a web service decides on messages, as MongooseIM's mod_external_filter asks it."""

import pytest

from mk import NS, child, messages, name, settled, text, to_str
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


@pytest.mark.parametrize("status,answer", [(500, "{}"), (200, "no JSON"), (200, '{"errors": []}'),
                                           (200, '{"data": {"verifyMessage": {"action": "PERHAPS"}}}')])
def test_no_decision(two, judge, status, answer):
    judge.status, judge.answer = status, answer
    a, b = two()
    a.message(b.bare, "spam")
    assert bodies(settled(a, b)[1]) == ["spam"]
    assert "meerkat_filter_undecided_total" in a.server.ctl("metrics").stdout


def test_the_service_is_away(two, judge):
    a, b = two(away="refuse", timeout="200ms")
    a.message(b.bare, "wait")
    for _ in range(3):
        a.message(b.bare, "Hi")
    got = settled(a, b)
    assert messages(got[1]) == []
    errors = [child(m, "error") for m in messages(got[0])]
    assert [(e.get("type"), child(e, "resource-constraint", NS.STANZAS) is not None) for e in errors] == \
        [("wait", True)] * 4
    assert judge.waits.wait(30)                # its thread may read the request after the time limit
    assert len(judge.asked) == 1               # then it is left alone for a while


@pytest.mark.parametrize("url", ["http://moderation.example.org/", "ftp://x/", "http://localhost.example.org",
                                 "https://me:secret@example.org/"])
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

"""XEP-0359 3: a stanza id that a sender forges in the name of one of our addresses survives nowhere."""

import contextlib
import sqlite3

import pytest

import mk
from mk import NS, name, settled, text, to_str
from mk.light import Light
from support.mam import query

PLUGINS = {"mam": {}, "inbox": {}, "muc-light": {}}


def forged(*addresses):
    return "".join("<stanza-id xmlns='%s' by='%s' id='fake'/>" % (NS.SID, a) for a in addresses)


def assert_clean(body, elements):
    """The elements contain the message, and no forged id."""
    xml = "".join(to_str(e) for e in elements)
    assert body in xml and "fake" not in xml, xml


def archived(c, **kw):
    return [r.el for r in query(c, **kw).results]


def inbox(c):
    c.send("<iq type='set' id='inbox'><inbox xmlns='erlang-solutions.com:xmpp:inbox:0'/></iq>")
    got = [c.recv()]
    while name(got[-1]) != "iq":
        got.append(c.recv())
    return got


@pytest.fixture(scope="module")
def server():
    s = mk.Server({"host_types": {"people": {"plugins": PLUGINS}}}).start()
    yield s
    s.close()


@pytest.mark.parametrize("is_online", [True, False])
def test_chat(server, connect, is_online):
    romeo, juliet = server.account(), server.account()
    a, tablet = connect(romeo, presence=""), connect(romeo, presence="")
    tablet.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    b = connect(juliet, presence="") if is_online else None
    a.message(juliet.jid, "hello", more=forged(juliet.jid, juliet.jid.upper(), romeo.jid, server.domain))
    a.settle(juliet.jid)
    b = b or connect(juliet, presence="")
    assert_clean("hello", [b.until(lambda e: name(e) == "message")])
    assert_clean("hello", [tablet.until(lambda e: name(e) == "message")])
    for c in (a, b):
        c.barrier()
        assert_clean("hello", archived(c))
        assert_clean("hello", inbox(c))


def test_room(muc):
    room, a, b = muc.populated("a", "b", persistentroom="1")
    room.say(a, "hello", more=forged(b.bare, a.bare, room.jid))
    assert_clean("hello", [b.until(lambda e: text(e, "body") == "hello")])
    room.settled(a, b)
    assert_clean("hello", archived(b, to=room.jid))


def test_light_room(server, connect):
    light = Light(server, server.account, connect)
    a, b = light.people(2)
    room = light.room(a, b)
    room.say(a, "hello", more=forged(b.bare, a.bare, room.jid))
    assert_clean("hello", [b.until(lambda e: text(e, "body") == "hello")])
    assert_clean("hello", archived(b, to=room.jid))
    assert_clean("hello", inbox(b))


def test_held_message(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {**PLUGINS, "antispam": {"messages": "hold"}}}}})
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    a.message(b.bare, "hello", more=forged(b.bare))
    settled(a, b)
    b.message(a.bare, "come in")
    assert_clean("hello", [b.until(lambda e: text(e, "body") == "hello")])
    assert_clean("hello", archived(b))


def test_after_a_crash(make_server, connect, sm):
    """The rows have not been written yet, so they are made from the journal."""
    s = make_server({"storage": {"default": "sqlite", "append_wait": "1s"},
                     "host_types": {"people": {"plugins": PLUGINS}}})
    romeo, juliet = s.account(), s.account()
    a = sm(romeo, s)
    a.login()
    a.enable()
    a.message(juliet.jid, "hello", more=forged(juliet.jid, romeo.jid))
    a.h(1)
    s.restart(hard=True)
    b = connect(juliet, server=s, presence="")
    assert_clean("hello", [b.until(lambda e: name(e) == "message")])
    for c in (b, connect(romeo, server=s)):
        assert_clean("hello", archived(c))


def test_rows_of_an_earlier_version(make_server, connect):
    """They were stored with the forged id, so it is removed when they are read."""
    s = make_server({"storage": {"default": "sqlite"}, "host_types": {"people": {"plugins": PLUGINS}}})
    a, juliet = connect(s.account(), server=s), s.account()
    a.message(juliet.jid, "hello", more="<here xmlns='mk:test'/>")
    a.settle(juliet.jid)
    s.stop()
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db, db:
        assert db.execute("UPDATE archive_box SET stanza = replace(stanza, '<here ', ?) "
                          "WHERE stanza LIKE '%<here %'", (forged(juliet.jid) + "<here ",)).rowcount
    s.start()
    b = connect(juliet, server=s, presence="")
    assert_clean("hello", [b.until(lambda e: name(e) == "message")])
    assert_clean("hello", archived(b))

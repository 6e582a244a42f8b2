"""A client that reads the archive on from its last id (XEP-0313 4.3, <after/>) misses nothing and gets
nothing under two ids: not when a message was held or overtaken, and not after a crash or a restart."""

import contextlib
import re

import pytest

from mk import NS, StreamClosed, children, messages, name, settled, text
from mk.blocking import block, condition, unblock
from mk.light import Light
from support.filter import judge  # noqa: F401
from support.mam import query, rsm, set_quota, until


@pytest.fixture
def serve(make_server):
    """Rows wait a second before they are written, so that a kill finds their messages in the journal."""
    def make(**plugins):
        return make_server({"storage": {"default": "sqlite", "append_wait": "1s"}, "host_types": {
            "people": {"plugins": {"mam": {}, "inbox": {}, "muc-light": {}, **plugins}}}})
    return make


@pytest.fixture
def acked(sm):
    """acked(server, account): an available client with stream management."""
    def make(server, account):
        c = sm(account, server)
        c.login(presence="")
        c.enable()
        return c
    return make


def got(c, body):
    return c.until(lambda e: name(e) == "message" and text(e, "body") == body)


def id_of(message, by):
    (id_,) = [s.get("id") for s in children(message, "stanza-id", NS.SID) if s.get("by") == by]
    return id_


def read_on(c, last, **kw):
    return query(c, rsm(after=last), **kw)


def bodies(elements):
    return [text(m, "body") for m in messages(elements) if text(m, "body")]


# ---- overtaken ---------------------------------------------------------------------------

@pytest.mark.parametrize("then", ["nothing", "kill"])
def test_message_that_was_overtaken(serve, connect, acked, judge, then):  # noqa: F811
    """The filter keeps the first message, which has its id already, until a second one has arrived."""
    s = serve(filter={"url": judge.url, "timeout": "30s"})
    slow, fast, juliet = s.account(), s.account(), s.account()
    a, b, c = acked(s, slow), connect(fast, server=s), acked(s, juliet)
    a.message(juliet.jid, "wait")
    assert judge.waits.wait(30)
    b.message(juliet.jid, "second")
    last = id_of(got(c, "second"), juliet.jid)
    judge.go_on.set()
    live = id_of(got(c, "wait"), juliet.jid)
    if then == "kill":
        s.restart(hard=True)
    page = read_on(connect(juliet, server=s), last)
    assert (page.bodies, page.ids) == (["wait"], [live])
    assert query(connect(juliet, server=s)).bodies == ["second", "wait"]
    assert query(connect(slow, server=s)).bodies == ["wait"]


def test_message_that_was_overtaken_on_its_way_to_a_light_room(serve, connect, judge):  # noqa: F811
    s = serve(filter={"url": judge.url, "timeout": "30s"})
    light = Light(s, s.account, connect)
    a, b = light.people(2)
    room = light.room(a, b)
    room.say(a, "wait")
    assert judge.waits.wait(30)
    room.say(b, "second")
    last = id_of(got(b, "second"), room.jid)
    judge.go_on.set()
    live = id_of(got(b, "wait"), room.jid)
    page = read_on(b, last, to=room.jid)
    assert (page.bodies, page.ids) == (["wait"], [live])


def test_ids_ascend_while_many_write(serve, connect):
    s = serve(antispam={"rate": 0})
    juliet = connect(s.account(), server=s, presence="")
    senders = [connect(s.account(), server=s) for _ in range(6)]
    for _ in range(5):
        for k, c in enumerate(senders):
            c.send("<message type='chat' to='%s'><body>%d</body></message>" % (juliet.bare, k) * 8)
    ids = [id_of(juliet.until(lambda e: name(e) == "message"), juliet.bare) for _ in range(240)]
    assert ids == sorted(set(ids), key=int)
    assert query(juliet, rsm(250)).ids == ids


def drain(c):
    """All that had reached the client when the server was killed."""
    elements = []
    with contextlib.suppress(StreamClosed, OSError):
        while True:
            elements.append(c.recv())
    return elements


def test_kill_while_many_write(serve, connect, acked):
    """Each round ends at another point of the conversation. The recipient then reads on from her last id."""
    s = serve(antispam={"rate": 0})
    juliet, senders = s.account(), [s.account() for _ in range(4)]
    for round_, seen in enumerate((1, 20, 60, 110)):
        c, clients = acked(s, juliet), [acked(s, a) for a in senders]
        for batch in range(6):
            for k, a in enumerate(clients):
                a.send("".join("<message type='chat' to='%s'><body>%d %d %d</body></message>" % (
                    juliet.jid, round_, k, 5 * batch + n) for n in range(5)) + "<r xmlns='%s'/>" % NS.SM)
        live = []
        while len(live) < seen:
            live.append(c.until(lambda e: (text(e, "body") or "").startswith("%d " % round_)))
        s.kill()
        wanted = {"%d %d %d" % (round_, k, n) for k, a in enumerate(clients) for n in range(max(
            [int(e.get("h")) for e in drain(a) if name(e) == "a"], default=0))}
        s.start()
        known = [(text(m, "body"), id_of(m, juliet.jid)) for m in live]
        with connect(juliet, server=s) as reader:
            page = query(reader, rsm(250, after=known[-1][1]))
        known += zip(page.bodies, page.ids)
        assert wanted <= set(dict(known)) and len(dict(known)) == len(known)


# ---- held by antispam --------------------------------------------------------------------

@pytest.mark.parametrize("kill", ["never", "after the answer", "after the delivery"])
def test_released_messages(serve, connect, acked, kill):
    s = serve(antispam={"messages": "hold"})
    romeo, juliet = s.account(), s.account()
    a, b = acked(s, romeo), acked(s, juliet)
    a.message(juliet.jid, "one")
    a.message(juliet.jid, "two")
    settled(a, b)
    last = query(b).last
    b.message(romeo.jid, "yes")
    live = None
    if kill == "after the answer":
        got(a, "yes")
    else:
        live = [id_of(got(b, body), juliet.jid) for body in ("one", "two")]
    if kill != "never":
        s.restart(hard=True)
    c = connect(juliet, server=s, presence="")
    if live is None:
        got(c, "two")
    page = read_on(c, last)
    assert page.bodies == ["yes", "one", "two"]
    assert live in (None, page.ids[1:])
    assert [x for x in query(connect(romeo, server=s)).bodies if x != "yes"] == ["one", "two"]


def test_messages_released_by_an_answer(serve, connect):
    s = serve(antispam={"messages": "challenge"})
    a, juliet = connect(s.account(), server=s, presence=""), s.account()
    a.message(juliet.jid, "one")
    x, y = re.search(r"(\d+) \+ (\d+)", text(a.until(lambda e: name(e) == "message"), "body")).groups()
    b = connect(juliet, server=s, presence="")
    b.message(b.bare, "a note")
    last = id_of(got(b, "a note"), b.bare)
    a.message(juliet.jid, str(int(x) + int(y)))
    got(b, "one")
    assert read_on(b, last).bodies == ["one"]


# ---- guards and the journal --------------------------------------------------------------

def test_block_after_reading_does_not_remove_the_message(serve, connect, acked):
    s = serve()
    romeo, juliet = s.account(), s.account()
    a, b = acked(s, romeo), acked(s, juliet)
    a.message(juliet.jid, "read")
    live = id_of(got(b, "read"), juliet.jid)
    block(b, romeo.jid)
    s.restart(hard=True)
    page = query(connect(juliet, server=s))
    assert (page.bodies, page.ids) == (["read"], [live])


def test_blocked_message_does_not_pass_by_a_replay(serve, connect, acked):
    s = serve()
    romeo, juliet = s.account(), s.account()
    a, b = acked(s, romeo), acked(s, juliet)
    block(b, romeo.jid)
    a.message(juliet.jid, "refused")
    assert condition(a.until(lambda e: name(e) == "message")) == "service-unavailable"
    unblock(b, romeo.jid)
    s.restart(hard=True)
    c = connect(juliet, server=s, presence="")
    assert bodies(settled(c)[0]) == [] and query(c).bodies == []
    assert query(connect(romeo, server=s)).bodies == ["refused"]


def test_replayed_messages_do_not_count_for_the_rate(serve, connect, acked):
    """They are in the journal because their recipient has not acknowledged them."""
    s = serve(antispam={"rate": 0})
    romeo, juliet = s.account(), s.account()
    a, b = acked(s, romeo), acked(s, juliet)
    b.answers = False
    for k in range(5):
        a.message(juliet.jid, str(k))
    got(b, "4")
    s.kill()
    s.config["host_types"]["people"]["plugins"]["antispam"] = {"rate": 1, "messages": "refuse"}
    s.write_config()
    s.start()
    c = connect(juliet, server=s, presence="")
    assert [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(5)] == list("01234")


def test_delivered_messages_do_not_come_again_after_a_restart(serve, connect, acked):
    """The inbox has a row to write for each of them, which keeps them in the journal for a while."""
    s = serve()
    romeo, juliet = s.account(), s.account()
    for k in range(3):
        a = acked(s, romeo)
        a.message(juliet.jid, "stored %d" % k)
        a.settle(juliet.jid)
        b = connect(juliet, server=s, presence="")
        assert bodies(settled(b)[0]) == ["stored %d" % k]
        a.message(juliet.jid, "live")
        got(b, "live")
        s.restart()
    assert bodies(settled(connect(juliet, server=s, presence=""))[0]) == []


# ---- the limit ---------------------------------------------------------------------------

def test_the_oldest_waiting_message_makes_room(serve, connect):
    s = serve(offline={"max_waiting": 3})
    a, juliet = connect(s.account(), server=s), s.account()
    a.send("<message type='chat' to='%s'><body>unarchived</body>"
           "<no-permanent-store xmlns='urn:xmpp:hints'/></message>" % juliet.jid)
    for words in "01234":
        a.message(juliet.jid, words)
    assert messages(a.settle(juliet.jid)) == []
    assert re.search(r"waiting\D+3\D+3", s.ctl("account", "usage", juliet.jid).stdout)
    s.restart()
    a = connect(a.account, server=s)
    a.message(juliet.jid, "5")
    assert messages(a.settle(juliet.jid)) == []
    b = connect(juliet, server=s, presence="")
    assert bodies(settled(b)[0]) == ["unarchived", "3", "4", "5"]
    assert query(b).bodies == list("012345")
    b.close()
    a.message(juliet.jid, "room again")
    assert messages(a.settle(juliet.jid)) == []


def test_a_quota_spares_waiting_messages_that_nobody_has_seen(serve, connect):
    s = serve()
    a, b = connect(s.account(), server=s), connect(s.account(), server=s, presence="")
    juliet = b.account
    a.message(juliet.jid, "delivered")
    got(b, "delivered")
    b.close()
    a.message(juliet.jid, "answered")
    a.settle(juliet.jid)
    s.ctl("message", "write", juliet.jid, a.bare, "answer")
    for words in "01234":
        a.message(juliet.jid, words)
    a.settle(juliet.jid)
    set_quota(s, 2)
    b = connect(juliet, server=s)
    until(lambda: len(query(b).bodies) < 8)
    assert query(b).bodies == list("01234")
    assert bodies(settled(connect(juliet, server=s, presence=""))[0]) == list("01234")
    set_quota(s, 1)
    until(lambda: query(b).bodies == ["4"])

"""Sessions, their queues and rooms go on in the new program, and no client notices an upgrade.

Each test runs on a server of its own, of which `meerkatctl upgrade` starts the next process."""

import ssl

import pytest

from mk import NS, child, name, text, to_str
from mk.backends import until
from mk.bosh import BoshClient, keys, post, read, wrapper
from mk.muc import Stage, delay, error, nick
from mk.sm import failed
from mk.ws import WsClient, frame


@pytest.fixture
def s(make_server):
    return make_server()


def upgrade(s):
    before = s.pid
    s.ctl("upgrade")
    assert s.pid != before


def body(el):
    return text(el, "body")


def bodies(c, n):
    return [body(c.until(lambda e: name(e) == "message")) for _ in range(n)]


def online(s):
    return {x["jid"] for x in s.ctl_json("session", "list")}


def test_operators_see_the_same_sessions(s, connect):
    """And can end them."""
    alice, bob, carol = (connect(s.account(u), server=s, presence="") for u in ("alice", "bob", "carol"))
    upgrade(s)
    assert online(s) == {alice.jid, bob.jid, carol.jid}
    bob.close()
    s.ctl("session", "kick", carol.jid)
    carol.expect_closed()
    assert online(s) == {alice.jid}


def test_a_session_keeps_its_tls_for_a_password_change(s, connect):
    account = s.account()
    c = connect(account, server=s)
    upgrade(s)
    c.send("<iq type='set' id='p'><query xmlns='jabber:iq:register'><username>%s</username>"
           "<password>the next secret</password></query></iq>" % account.user)
    assert c.until(lambda e: e.get("id") == "p").get("type") == "result"


def test_a_page_in_a_browser_stays_connected(make_server, connect):
    """RFC 7395, in clear and with TLS."""
    s = make_server(start=False)
    s.ws_port = s.add_http(unsafe_plain_without_tls=True)
    s.wss_port = s.add_http(tls="direct")
    s.config["host_types"]["people"]["plugins"]["websocket"] = {}
    s.start()
    bob = connect(s.account("bob"), server=s, presence="")
    for user, tls in (("alice", False), ("carol", True)):
        with WsClient(s, s.account(user)) as c:
            c.login(tls=tls, presence="")
            upgrade(s)
            c.message(bob.jid, "from the page")
            bob.message(c.jid, "x" * 70000)
            assert bodies(bob, 1) == ["from the page"] and bodies(c, 1) == ["x" * 70000]


def test_a_websocket_stays_in_the_middle_of_a_frame(make_server, connect):
    """First a part of the header has arrived, then a part of the payload."""
    s = make_server(start=False)
    s.add_websocket(plain=True)
    s.start()
    bob = connect(s.account("bob"), server=s, presence="")
    stanza = "<message xmlns='jabber:client' to='%s' type='chat'><body>%%s</body></message>" % bob.jid
    with WsClient(s, s.account("alice")) as c:
        c.login()
        for cut in 3, 40:
            split = frame(stanza % "split")
            c.frames(frame(stanza % "whole"), split[:cut])
            assert bodies(bob, 1) == ["whole"]
            upgrade(s)
            c.frames(split[cut:])
            assert bodies(bob, 1) == ["split"]


@pytest.fixture
def over_bosh(make_server):
    """A client that has logged in over TLS, and has no request open."""
    s = make_server(start=False)
    s.bosh_port, s.plain_port = s.add_http(tls="direct"), s.add_http()
    s.config["host_types"]["people"]["plugins"]["bosh"] = {}
    s.start()
    with BoshClient(s, s.account("alice")) as c:
        c.secure = True
        c.login().away()
        yield c


def test_a_session_over_bosh_goes_on(over_bosh, connect):
    """XEP-0124 14.3: its requests come again. One was handled before, and is not handled twice."""
    c, s = over_bosh, over_bosh.server
    bob = connect(s.account("bob"), server=s)
    for k in range(2):
        c.message(bob.jid, "before %d" % k)
        assert bodies(bob, 1) == ["before %d" % k]
        upgrade(s)
        bob.message(c.jid, "meanwhile %d" % k)
        c.repeat()
        assert bodies(c, 1) == ["meanwhile %d" % k]
        c.away()
    c.message(bob.jid, "after")
    assert bodies(bob, 1) == ["after"]
    assert online(s) == {c.jid, bob.jid}
    c.close()
    assert online(s) == {bob.jid}


def test_bosh_keeps_answers_and_what_waits(over_bosh, connect):
    """The client has missed an answer (14.3), and a message waits for its next request."""
    c, s = over_bosh, over_bosh.server
    bob = connect(s.account("bob"), server=s)
    c.post()
    bob.message(c.jid, "answered")
    assert c.waiting[0][1].answer().status == 200
    bob.message(c.jid, "waits")
    bob.settle(c.bare)
    upgrade(s)
    c.repeat()
    assert bodies(c, 2) == ["answered", "waits"]
    # 19.1: what began with TLS goes on with it.
    in_clear = read(post(s.plain_port, wrapper(rid=c.rid + 1, sid=c.sid)))
    assert in_clear.get("condition") == "item-not-found"
    c.ping()


@pytest.mark.parametrize("event", ["upgrade", "restart"])
def test_what_a_bosh_client_never_fetches_is_stored(make_server, connect, event):
    s = make_server({"host_types": {"people": {"plugins": {"bosh": {"inactivity": "3s"}}}}}, start=False)
    s.bosh_port = s.add_http(unsafe_plain_without_tls=True)
    bob = connect(s.start().account("bob"), server=s)
    with BoshClient(s, s.account("alice")) as c:
        c.login().ping()
        assert not c.waiting
        bob.send("<presence to='%s'/><message to='%s' type='chat'><x xmlns='urn:example' a='/>'><y/></x>"
                 "<body>one &lt;</body></message>" % (c.jid, c.jid))
        bob.message(c.jid, "two")
        bob.settle(c.bare)
        upgrade(s) if event == "upgrade" else s.restart()
        until(lambda: c.jid not in online(s))
        assert bodies(connect(c.account, server=s, presence=""), 2) == ["one <", "two"]


class WithKeys(BoshClient):
    """Asks for acknowledgements (XEP-0124 9.1), and gives each request the next key (15)."""

    secure = True

    def open(self, *args, **kw):
        if self.sid is None:
            self.keys = keys("seed", 100)
            kw.update(ack=1, newkey=self.keys.pop())
        return super().open(*args, **kw)

    def post(self, *args, **attrs):
        return super().post(*args, key=self.keys.pop() if self.sid else None, **attrs)


def test_bosh_keeps_its_key_and_acknowledges(over_bosh):
    s = over_bosh.server
    with WithKeys(s, s.account()) as c:
        c.login().away()
        upgrade(s)
        c.repeat()
        c.post()
        last = c.post()
        assert c.take().get("ack") == str(last)
        c.keys.append("0" * 40)
        c.post()
        assert "item-not-found" in [c.take().get("condition") for _ in list(c.waiting)]


def test_who_is_online_stays_so(s, connect):
    """RFC 6121 4: presence, to contacts and to others, and the end of it."""
    alice, bob = s.account("alice"), s.account("bob")
    a = connect(alice, "one", server=s, presence="<priority>5</priority><status>busy</status>")
    b = connect(bob, server=s, presence="")
    s.ctl("roster", "add", a.bare, b.bare)
    for x, y in ((a, b), (b, a)):
        s.ctl("roster", "subscription", x.bare, y.bare, "both")
    a.barrier()
    b.barrier()
    upgrade(s)
    assert a.barrier() == [] and b.barrier() == []
    late = connect(bob, "late", server=s)
    late.send("<presence/>")
    p = late.until(lambda e: name(e) == "presence" and e.get("from") == a.jid)
    assert text(p, "priority") == "5" and text(p, "status") == "busy"
    a.kill()
    p = b.until(lambda e: name(e) == "presence" and e.get("from") == a.jid)
    assert p.get("type") == "unavailable"


def test_copies_go_on(s, connect):
    """XEP-0280: who asked for them need not ask again."""
    alice = s.account("alice")
    a, other = (connect(alice, server=s, presence="") for _ in range(2))
    b = connect(s.account("bob"), server=s, presence="")
    assert other.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>").get("type") == "result"
    upgrade(s)
    a.message(b.jid, "to bob")
    copy = other.until(lambda e: name(e) == "message")
    assert child(copy, "sent", "urn:xmpp:carbons:2") is not None, to_str(copy)


# ---- XEP-0198 ------------------------------------------------------------------------------

def test_counts_go_on(s, sm, connect):
    """4: what was sent before, and is acknowledged after."""
    c = sm(s.account("alice"), server=s).login(presence="")
    b = connect(s.account("bob"), server=s, presence="")
    c.enable()
    c.answers = False
    for k in range(3):
        b.message(c.jid, str(k))
    assert bodies(c, 3) == ["0", "1", "2"]
    c.message(b.jid, "x")
    assert c.h(1) == 1 and bodies(b, 1) == ["x"]
    upgrade(s)
    c.message(b.jid, "y")
    assert c.h(2) == 2
    c.ack(3)
    b.message(c.jid, "3")
    assert bodies(c, 1) == ["3"]
    c.ack(4)
    c.barrier()
    # Nothing is left that would go to the next one, by the queue or by the journal.
    c.close()
    upgrade(s)
    connect(s.accounts[0], server=s, presence="").expect_nothing()


def test_who_is_away_gets_each_message_once(s, sm, connect):
    """5: its client comes back after the upgrade."""
    alice = s.account("alice")
    c = sm(alice, server=s).login(presence="")
    b = connect(s.account("bob"), server=s, presence="")
    c.enable()
    c.kill()
    b.message(c.jid, "one")
    b.settle(c.bare)
    upgrade(s)
    b.message(c.jid, "two")
    b.settle(c.bare)
    upgrade(s)
    d = sm(alice, server=s).authenticate()
    el = d.resume_of(c)
    assert name(el) == "resumed", to_str(el)
    assert bodies(d, 2) == ["one", "two"]
    d.ack()
    assert [e for e in d.barrier() if name(e) == "message"] == []


def test_a_connection_that_can_not_go_along_is_resumed(s, sm, connect):
    """TLS 1.2 has no keys that could be handed over: such a client comes back by itself."""
    alice = s.account("alice")
    b = connect(s.account("bob"), server=s, presence="")
    c = sm(alice, server=s)
    c.connect()
    c.open()
    c.send("<starttls xmlns='%s'/>" % NS.TLS)
    c.expect("proceed", NS.TLS)
    c.tls(maximum=ssl.TLSVersion.TLSv1_2)
    c.open()
    c.scram()
    c.bind()
    c.available()
    c.enable()
    upgrade(s)
    c.expect_stream_error("system-shutdown")
    b.message(c.jid, "meanwhile")
    b.settle(c.bare)
    d = sm(alice, server=s).authenticate()
    el = d.resume_of(c)
    assert name(el) == "resumed", to_str(el)
    assert bodies(d, 1) == ["meanwhile"]
    d.close()
    late = sm(alice, server=s).authenticate()
    failed(late.resume_of(c), "item-not-found")


# ---- rooms ---------------------------------------------------------------------------------

def test_a_room_goes_on(s, connect):
    """XEP-0045: a room that has no rows, with everybody who is in it, under the same nicknames,
    roles and affiliations."""
    stage = Stage(s, s.account, connect)
    room, second = stage.populated("second")
    room.say(second, "before")
    for c in (stage.owner, second):
        c.until(lambda e: body(e) == "before")
    room.settled(stage.owner, second)
    # Who waits for another client's answer hears at once that there will be none.
    stage.owner.send("<iq type='get' id='late' to='%s/second'><query xmlns='jabber:iq:version'/></iq>"
                     % room.jid)
    second.until(lambda e: name(e) == "iq")
    upgrade(s)
    assert error(stage.owner.answer("late")) == ("wait", "remote-server-timeout")
    assert room.settled(stage.owner, second) == [[], []]
    room.say(second, "after")
    for c in (stage.owner, second):
        m = c.until(lambda e: body(e) == "after")
        assert nick(m) == "second" and delay(m) is None
    third = stage.person("third")
    j = room.join(third)
    assert sorted(j.nicks) == ["owner", "second"]
    assert [body(m) for m in j.history] == ["before", "after"]
    assert room.role(stage.owner, "second", "visitor").get("type") == "result"
    second.kill()
    p = third.until(lambda e: nick(e) == "second" and e.get("type") == "unavailable")
    assert name(p) == "presence"

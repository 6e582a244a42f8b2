"""XEP-0361: streams without a handshake, between servers whose operators have agreed on it."""

import time

import pytest

from mk import NS, child, name, text
from mk.client import TIMEOUT
from mk.federation import DIALBACK, SERVER, Stream
from mk.xml import StreamReader

GROUND, AIR = "ground.example", "air.example"
IN_CLEAR = {"require": "none", "addresses": ["127.0.0.1"]}


def imply_header(c):
    """Section 4.1: as if this had come."""
    c.reader = StreamReader()
    c.reader.feed(("<stream:stream xmlns:stream='%s' xmlns='%s'>" % (NS.STREAM, SERVER)).encode())
    c.read_header()
    return c


def zero_server(network, domain, other, direct, **settings):
    """Not started yet; other, and all below it, need no handshake."""
    s = network.server(domain, "chat." + domain, direct=direct)
    s.config["listeners"][-1]["zero_handshake"] = True
    s.config["server"]["workers"] = 3
    s.s2s["domains"] = {d: dict(settings, zero_handshake=True) for d in (other, "*." + other)}
    return s


def come(s, certificate=None):
    c = Stream(AIR).connect(s.s2s_port, host=s.s2s_host)
    if s.is_direct:
        c.starttls(certificate, to=GROUND)
    return imply_header(c)


def message(from_, to, body="hello"):
    return "<message from='%s' to='%s'><body>%s</body></message>" % (from_, to, body)


def hear(c, n):
    return [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(n)]


@pytest.mark.parametrize("direct,settings", [(True, {"require": "certificate"}), (False, IN_CLEAR)])
def test_two_servers(network, connect, direct, settings):
    """Sections 4.3 and 4.6: one connection for both directions."""
    ground = zero_server(network, GROUND, AIR, direct, **settings)
    air = zero_server(network, AIR, GROUND, direct, **settings)
    network.start()
    tower, pilot = connect(ground.account(), server=ground), connect(air.account(), server=air)
    for a, b in (pilot, tower), (tower, pilot):
        for k in range(50):
            a.message(b.jid, str(k))
        assert hear(b, 50) == [str(k) for k in range(50)]
    assert air.ctl_json("s2s", "list") == [{"domain": GROUND, "to": "open", "from": 0, "waiting": 0}]
    assert ("by its certificate" if direct else "by its address") in ground.ctl("s2s", "why", AIR).stdout
    assert pilot.iq("get", "<ping xmlns='%s'/>" % NS.PING, to="chat." + GROUND).get("type") == "result"


def test_an_upgrade_keeps_the_stream(network, connect):
    """It has no headers in the new process either."""
    s = zero_server(network, GROUND, AIR, False, **IN_CLEAR).start()
    tower = connect(s.account(), server=s)
    with come(s) as c:
        c.send(message("pilot@" + AIR, tower.jid, "before"))
        assert hear(tower, 1) == ["before"]
        s.ctl("upgrade")
        c.send(message("room@chat." + AIR, tower.jid, "after"))
        assert hear(tower, 1) == ["after"]
        tower.message("pilot@" + AIR, "roger")
        assert hear(c, 1) == ["roger"]


def test_this_server_connects(network, connect):
    """Sections 4.1 and 4.4: stanzas come first, of all domains by one stream, and a close comes last."""
    s, air = zero_server(network, GROUND, AIR, False, **IN_CLEAR), network.play(AIR)
    s.config["server"]["workers"] = 1
    for d in AIR, "*." + AIR:
        network.know(s, d, air.place)
    s.start()
    tower, desk = (connect(s.account(domain=d), server=s) for d in (GROUND, "chat." + GROUND))
    tower.message("pilot@" + AIR, "one")
    with imply_header(Stream(AIR, air.listener.accept()[0])) as c:
        c.expect("message", SERVER, from_=tower.jid)
        desk.message("room@chat." + AIR, "two")
        c.expect("message", SERVER, from_=desk.jid)
        c.send(message("pilot@" + AIR, desk.jid) + message("x@other." + AIR, desk.jid, "again"))
        assert hear(desk, 2) == ["hello", "again"]
        s.ctl("s2s", "reset", AIR)
        assert c.event()[0] == "close"


@pytest.mark.parametrize("from_,to", [("x@elsewhere.example", GROUND), ("x@" + GROUND, GROUND),
                                      ("x@" + AIR, "elsewhere.example")])
def test_what_the_other_server_may_not_answer(network, connect, from_, to):
    """Section 4.5."""
    s, air = zero_server(network, GROUND, AIR, False, **IN_CLEAR), network.play(AIR)
    network.know(s, AIR, air.place)
    connect(s.start().account(), server=s).message("pilot@" + AIR, "one")
    with imply_header(Stream(AIR, air.listener.accept()[0])) as c:
        c.expect("message", SERVER)
        c.send(message(from_, to))
        c.expect_stream_error("invalid-from")


def test_the_other_server_has_a_wrong_certificate(network, connect):
    """It gets no stanza."""
    s = zero_server(network, GROUND, AIR, True, require="certificate")
    air = network.play(AIR, known=False)
    network.know(s, AIR, air.place, direct_tls=True)
    tower = connect(s.start().account(), server=s)
    tower.message("pilot@" + AIR, "secret")
    with Stream(AIR, air.listener.accept()[0]) as c:
        c.starttls(air.certificate, server_side=True)
        assert imply_header(c).event()[0] == "close"
    assert child(child(tower.expect("message", type="error"), "error"), "remote-server-timeout") is not None


def test_only_the_other_server_connects(network, connect):
    """Section 4.3. What is written before waits for it."""
    s = zero_server(network, GROUND, AIR, True).start()
    tower = connect(s.account(), server=s)
    tower.message("pilot@" + AIR, "early")
    deadline = time.monotonic() + TIMEOUT
    while "its server has to connect" not in s.ctl("s2s", "why", AIR, check=False).stdout:
        assert time.monotonic() < deadline
        time.sleep(0.05)
    with come(s, network.certificate(AIR)) as c:
        c.send(message("pilot@" + AIR, tower.jid))
        assert hear(tower, 1) == ["hello"]
        tower.message("pilot@" + AIR, "late")
        assert hear(c, 2) == ["early", "late"]
        c.send("<stream:error><system-shutdown xmlns='%s'/></stream:error></stream:stream>" % NS.STREAMS)
        assert c.event()[0] == "close"


def test_who_is_not_believed(network, connect):
    """Sections 4.2 and 4.5."""
    s = zero_server(network, GROUND, AIR, True)
    s.s2s["domains"]["far.example"] = {"zero_handshake": True, "require": "none", "addresses": ["192.0.2.1"]}
    s.s2s["domains"]["*." + GROUND] = dict(IN_CLEAR, zero_handshake=True)
    tower = connect(s.start().account(), server=s)
    right = network.certificate(AIR, "stranger.example")
    for certificate, said, condition in (
            (None, message(AIR, tower.jid), "invalid-from"),
            (network.certificate(AIR, known=False), message(AIR, tower.jid), "invalid-from"),
            (right, message("chat." + AIR, tower.jid), "invalid-from"),
            (right, message("stranger.example", tower.jid), "invalid-from"),
            (right, message("far.example", tower.jid), "invalid-from"),
            (right, message("chat." + GROUND, tower.jid), "invalid-from"),
            (right, "<iq type='result' id='1' from='%s' to='%s'/>" % (AIR, GROUND) +
             message("stranger.example", tower.jid), "invalid-from"),
            (right, message(AIR, "elsewhere.example"), "host-unknown"),
            (right, "<message to='%s'/>" % tower.jid, "improper-addressing"),
            (right, "<result xmlns='%s' from='%s' to='%s'/>" % (DIALBACK, AIR, GROUND),
             "unsupported-stanza-type")):
        with come(s, certificate) as c:
            c.send(said)
            c.expect_stream_error(condition)
    tower.expect_nothing()


def test_other_listeners_want_a_handshake(network):
    """Nor is its server asked about a dialback key."""
    s, air = zero_server(network, GROUND, AIR, False, **IN_CLEAR), network.play(AIR)
    s.config["listeners"][-1]["zero_handshake"] = False
    with Stream(AIR).connect(s.start().s2s_port, host=s.s2s_host) as c:
        c.send(message(AIR, GROUND))
        c.read_header()
        c.expect_stream_error("invalid-namespace")
    with air.connect(s) as c:
        c.send("<db:result from='%s' to='%s'>key</db:result>" % (AIR, GROUND))
        assert child(child(c.expect("result", type="error"), "error"), "not-authorized") is not None


@pytest.mark.parametrize("settings,words", [
    ({"connect": ["127.0.0.1:1"]}, "needs direct_tls"), ({"addresses": ["127.0.0.1"]}, "require: none"),
    ({"require": "none", "addresses": ["air.example"]}, "addresses takes")])
def test_settings_that_are_refused(network, settings, words):
    s = zero_server(network, GROUND, AIR, False, **settings)
    with pytest.raises(AssertionError, match=words):
        s.start()

"""XEP-0198 between servers: what one has sent and the other has not taken is never lost."""

import select
import socket
import struct

import pytest

from mk import NS, child, name, text
from mk.federation import DIALBACK, SERVER
from mk.process import freeze
from mk.relay import Relay

HERE, THERE = "capulet.example", "montague.example"
JULIET, ROMEO = "juliet@" + HERE, "romeo@" + THERE
FEATURES = "<dialback xmlns='urn:xmpp:features:dialback'><errors/></dialback>"
SM = "<sm xmlns='%s'/>" % NS.SM


@pytest.fixture
def stage(request, network, connect):
    return network.stage(connect, HERE, THERE, **getattr(request, "param", {}))


# ---- what this server sends --------------------------------------------------------------

def accept(there, features=FEATURES + SM):
    """The stream of the Meerkat, which may write by it now."""
    c = there.accept(features=features)
    c.expect("result", DIALBACK)
    c.send("<db:result from='%s' to='%s' type='valid'/>" % (THERE, HERE))
    return c


def enabled(there, attrs=" id='some-long-sm-id' resume='true'"):
    c = accept(there)
    c.expect("enable", NS.SM, resume="true")
    c.send("<enabled xmlns='%s'%s/>" % (NS.SM, attrs))
    return c


def bodies(c, n):
    got = []
    while len(got) < n:
        e = c.recv()
        if name(e) == "message":
            got.append(text(e, "body"))
    return got


def test_messages_are_acknowledged(stage):
    """4: stanzas follow <enable/> at once, and each <a/> tells how many are taken."""
    s, juliet, there = stage
    juliet.message(ROMEO, "0")
    c = accept(there)
    c.expect("enable", NS.SM)
    c.expect("message", SERVER, from_=juliet.jid)
    c.send("<enabled xmlns='%s'/>" % NS.SM)
    for h in range(1, 4):
        c.until(lambda e: name(e) == "r")
        c.send("<a xmlns='%s' h='%d'/>" % (NS.SM, h))
        juliet.message(ROMEO, str(h))
        assert bodies(c, 1) == [str(h)]
    c.send("<r xmlns='%s'/>" % NS.SM)
    c.until(lambda e: name(e) == "a" and e.get("h") == "0")


@pytest.mark.parametrize("answer, lost", [
    ("<resumed xmlns='%s' h='2' previd='some-long-sm-id'/>", 2),
    ("<failed xmlns='%s' h='2'><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></failed>", 2),
    ("<failed xmlns='%s'><feature-not-implemented xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></failed>",
     1)], ids=["resumed", "timed-out", "forgotten"])
def test_the_stream_is_resumed(stage, answer, lost):
    """5: what was not taken comes again, in order, and before what is new."""
    _, juliet, there = stage
    for k in range(4):
        juliet.message(ROMEO, str(k))
    c = enabled(there)
    assert bodies(c, 4) == ["0", "1", "2", "3"]
    c.send("<a xmlns='%s' h='1'/><r xmlns='%s'/>" % (NS.SM, NS.SM))
    c.until(lambda e: name(e) == "a")      # it has read that
    c.reset()
    juliet.message(ROMEO, "4")
    c = accept(there)
    c.expect("resume", NS.SM, previd="some-long-sm-id", h="0")
    c.send(answer % NS.SM)
    if "failed" in answer:
        c.expect("enable", NS.SM, resume="true")
    assert bodies(c, 5 - lost) == [str(k) for k in range(lost, 5)]


@pytest.mark.parametrize("attrs", ["", " id='some-long-sm-id'", " resume='true'"])
def test_a_stream_that_can_not_be_resumed(stage, attrs):
    """Example 10: the next one begins anew, and has what is left."""
    _, juliet, there = stage
    juliet.message(ROMEO, "0")
    c = enabled(there, attrs)
    assert bodies(c, 1) == ["0"]
    c.send("<a xmlns='%s' h='0'/>" % NS.SM)
    c.reset()
    assert bodies(enabled(there), 1) == ["0"]


def test_more_is_acknowledged_than_was_sent(stage):
    """6: handled-count-too-high."""
    _, juliet, there = stage
    for k in range(8):
        juliet.message(ROMEO, str(k))
    c = enabled(there)
    bodies(c, 8)
    c.send("<a xmlns='%s' h='10'/>" % NS.SM)
    e = c.expect_stream_error("undefined-condition")
    too_high = child(e.element, "handled-count-too-high", NS.SM)
    assert (too_high.get("h"), too_high.get("send-count")) == ("10", "8")


@pytest.mark.parametrize("stage", [{"connect_timeout": "4s"}], indirect=True)
def test_a_server_that_does_not_say_whether_it_resumes(stage):
    """It is asked again, by another connection."""
    _, juliet, there = stage
    juliet.message(ROMEO, "0")
    c = enabled(there)
    assert bodies(c, 1) == ["0"]
    c.reset()
    silent = accept(there)
    silent.expect("resume", NS.SM)
    c = accept(there)
    c.expect("resume", NS.SM)
    c.send("<resumed xmlns='%s' h='0' previd='some-long-sm-id'/>" % NS.SM)
    assert bodies(c, 1) == ["0"]


@pytest.mark.parametrize("counts", [False, True])
def test_a_server_that_takes_nothing(stage, counts):
    """Each time it gets the message, it breaks the connection, or says that it has got many: the sender
    hears of it, and nobody tries again."""
    _, juliet, there = stage
    sent = juliet.message(ROMEO, "0")
    for _ in range(4):
        c = enabled(there, "")
        bodies(c, 1)
        if counts:
            c.send("<a xmlns='%s' h='10'/>" % NS.SM)
            c.expect_stream_error("undefined-condition")
        else:
            c.reset()
    e = juliet.until(lambda e: e.get("id") == sent)
    assert child(child(e, "error"), "remote-server-timeout") is not None
    assert select.select([there.listener], [], [], 0)[0] == []


def test_without_stream_management(stage):
    """What TCP has not brought to the other machine goes by the next connection."""
    _, juliet, there = stage
    there.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    big = "x" * 40000      # more than a TLS record and that buffer hold
    juliet.message(ROMEO, "0" + big)
    c = accept(there, FEATURES)
    for k in range(1, 200):
        juliet.message(ROMEO, str(k) + big)
    assert bodies(c, 100) == [str(k) + big for k in range(100)]
    juliet.barrier()
    c.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    c.sock.close()
    c = accept(there, FEATURES)
    first = int(bodies(c, 1)[0].rstrip("x"))
    assert 50 <= first <= 100      # some may come twice
    assert bodies(c, 199 - first) == [str(k) + big for k in range(first + 1, 200)]


# ---- what this server gets ---------------------------------------------------------------

def logged_in(network, there, s):
    c = there.connect(s, certificate=network.certificate(there.domain))
    assert child(c.features, "sm", NS.SM) is not None
    c.send("<db:result from='%s' to='%s'>key</db:result>" % (there.domain, HERE))
    c.expect("result", DIALBACK, type="valid")
    return c


def failed(c, condition):
    assert child(c.expect("failed", NS.SM), condition, NS.STANZAS) is not None


def enable(c):
    c.send("<enable xmlns='%s' resume='true'/>" % NS.SM)
    return c.expect("enabled", NS.SM, resume="true").get("id")


def write(c, juliet, body):
    c.send("<message from='%s' to='%s'><body>%s</body></message>" % (ROMEO, juliet.jid, body))


def test_what_comes_is_acknowledged(network, stage):
    """3, 4: after a proof, once."""
    s, juliet, there = stage
    c = there.connect(s)
    c.send("<enable xmlns='%s'/>" % NS.SM)
    failed(c, "unexpected-request")
    c = logged_in(network, there, s)
    write(c, juliet, "not counted")
    c.send("<enable xmlns='%s'/>" % NS.SM)
    assert c.expect("enabled", NS.SM).attrib == {}
    for h in range(3):
        c.send("<r xmlns='%s'/>" % NS.SM)
        c.expect("a", NS.SM, h=str(h))
        write(c, juliet, str(h))
    assert bodies(juliet, 4) == ["not counted", "0", "1", "2"]
    c.send("<enable xmlns='%s'/>" % NS.SM)
    failed(c, "unexpected-request")


def test_the_last_acknowledgement(network, stage):
    """4: who closes the stream hears, without asking, what need not be sent again."""
    s, juliet, there = stage
    c = logged_in(network, there, s)
    enable(c)
    for k in range(3):
        write(c, juliet, str(k))
    c.send("</stream:stream>")
    c.expect("a", NS.SM, h="3")
    c.expect_end()


def test_a_domain_that_is_not_proved_yet(network, stage):
    """The stream is that of the domain which is: this one can resume it."""
    s, _, there = stage
    c = logged_in(network, there, s)
    c.send("<db:result from='tybalt.example' to='%s'>key</db:result>"
           "<enable xmlns='%s' resume='true'/>" % (HERE, NS.SM))
    id_ = c.until(lambda e: name(e) == "enabled").get("id")
    c.reset()
    c = logged_in(network, there, s)
    c.send("<resume xmlns='%s' h='0' previd='%s'/>" % (NS.SM, id_))
    c.expect("resumed", NS.SM, h="0")


@pytest.mark.parametrize("is_open", [False, True])
def test_another_server_resumes(network, stage, is_open):
    """5: the count goes on; a stream that is still open gets <conflict/>."""
    s, juliet, there = stage
    old = logged_in(network, there, s)
    id_ = enable(old)
    for k in range(3):
        write(old, juliet, str(k))
    assert bodies(juliet, 3) == ["0", "1", "2"]
    if not is_open:
        old.reset()
    for _ in range(2):
        c = logged_in(network, there, s)
        c.send("<resume xmlns='%s' h='0' previd='%s'/>" % (NS.SM, id_))
        c.expect("resumed", NS.SM, h="3", previd=id_)
        if is_open:
            old.expect_stream_error("conflict")
        old = c
    write(c, juliet, "3")
    assert bodies(juliet, 1) == ["3"]
    c.send("<r xmlns='%s'/>" % NS.SM)
    c.expect("a", NS.SM, h="4")


def test_only_its_own_stream_can_be_resumed(network, stage):
    s, _, there = stage
    id_ = enable(logged_in(network, there, s))
    other = network.play("tybalt.example")
    for p, previd in ((other, id_), (there, "unknown"), (there, "x" * 4000)):
        c = logged_in(network, p, s)
        c.send("<resume xmlns='%s' h='0' previd='%s'/>" % (NS.SM, previd))
        failed(c, "item-not-found")
        enable(c)


# ---- two Meerkats ------------------------------------------------------------------------

@pytest.fixture
def pair(network, connect):
    """Users of two servers with something between them that can break connections."""
    a, b = (network.server(d, queue_time="2m") for d in ("a.test", "b.test"))
    network.start()
    relay = Relay(socket.create_server(("127.0.0.1", 0)), (b.s2s_host, b.s2s_port))
    network.know(a, "b.test", "127.0.0.1:%d" % relay.listener.getsockname()[1])
    a.restart()
    yield (connect(a.account("romeo"), server=a, presence=""),
           connect(b.account("juliet"), server=b, presence=""), relay)
    relay.close()


def test_connections_break_again_and_again(pair):
    """Every message comes, once and in order."""
    romeo, juliet, relay = pair
    romeo.message(juliet.jid, "first")
    assert bodies(juliet, 1) == ["first"]
    for k in range(500):
        romeo.message(juliet.jid, str(k))
        if k % 100 == 50:
            romeo.barrier()
            relay.cut()
    assert bodies(juliet, 500) == [str(k) for k in range(500)]


def test_the_other_server_is_killed(pair):
    """What it had not acknowledged comes when it is back, to who is there then."""
    romeo, juliet, _ = pair
    romeo.message(juliet.bare, "first")
    assert bodies(juliet, 1) == ["first"]
    freeze(juliet.server.pid)
    for k in range(20):
        romeo.message(juliet.bare, str(k))
    romeo.barrier()
    juliet.server.kill()
    juliet.server.start()
    juliet.login(None, presence="")
    got = []
    while "19" not in got:
        got += bodies(juliet, 1)
    assert [b for b in got if b != "first"] == [str(k) for k in range(20)]

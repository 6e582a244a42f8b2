"""An upgrade, a plugin's reload and a stop end streams with other servers in order (RFC 6120 4.4): nothing
is lost, and nothing comes twice. The same holds for a server that reads slowly."""

import concurrent.futures
import select
import ssl
import time

import pytest

from mk import NS, child, name, text
from mk.client import Client
from mk.federation import DIALBACK, NOBODY

HERE, THERE = "capulet.example", "montague.example"
ROMEO = "romeo@" + THERE
MUC = "http://jabber.org/protocol/muc"
BIDIRECTIONAL = "<dialback xmlns='urn:xmpp:features:dialback'/><bidi xmlns='urn:xmpp:features:bidi'/>"
ENDINGS = pytest.mark.parametrize("command", [("upgrade",), ("plugin", "reload", "s2s")], ids=" ".join)
# A stop waits 2/5 of server.shutdown for acknowledgements, and 1/3 for its last stanzas to leave.
PATIENT = "30s"


@pytest.fixture
def stage(network, connect):
    """With XEP-0198, so that Juliet's messages are in the journal. An upgrade can't hand over TLS 1.2."""
    s, juliet, there = network.stage(connect, HERE, THERE)
    there.max_tls = ssl.TLSVersion.TLSv1_2
    juliet.send("<enable xmlns='%s'/>" % NS.SM)
    juliet.expect("enabled", NS.SM)
    return s, juliet, there


@pytest.fixture
def later():
    """later(fn, ...) runs it on another thread."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        yield pool.submit


def bodies(c, n):
    return [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(n)]


def write(c, to, body):
    c.send("<message type='chat' from='%s' to='%s'><body>%s</body></message>" % (ROMEO, to, body))


def acknowledge(c, h):
    c.send("<a xmlns='%s' h='%d'/>" % (NS.SM, h))


def read_end(c):
    """Up to the end of the Meerkat's half of the stream; returns the elements."""
    got = []
    while (event := c.event())[0] != "close":
        assert event[0] != "end"
        got.append(event[1])
    return got


def close(c):
    c.send("</stream:stream>")
    c.kill()


@ENDINGS
def test_what_is_in_flight_to_a_server_that_resumes_nothing(stage, later, command):
    """The stream ends when all is acknowledged, so the next one has only what is new."""
    s, juliet, there = stage
    for k in range(3):
        juliet.message(ROMEO, str(k))
    juliet.settle(juliet.bare)
    c = there.accept_dialback(counts=True)
    assert bodies(c, 3) == ["0", "1", "2"]
    c.expect("r", NS.SM)
    done = later(s.ctl, *command)
    s.wait_log("msg=\"?streams to other servers are being closed")
    acknowledge(c, 3)
    assert [name(e) for e in read_end(c)] == ["error"]
    close(c)
    done.result()
    juliet.message(ROMEO, "3")
    assert bodies(there.accept_dialback(), 1) == ["3"]


@ENDINGS
@pytest.mark.parametrize("counts", [False, True])
def test_what_comes_behind_our_end_of_the_stream(stage, later, command, counts):
    """The other server has sent it before it saw the end."""
    s, juliet, there = stage
    c = there.log_in(s, counts=counts)
    write(c, juliet.jid, "before")
    assert bodies(juliet, 1) == ["before"]
    done = later(s.ctl, *command)
    last = [(name(e), e.get("h")) for e in read_end(c)][-2:]
    assert last == [("a", "1")] * counts + [("error", None)]
    write(c, juliet.jid, "late")
    assert bodies(juliet, 1) == ["late"]
    close(c)
    done.result()


def test_an_upgrade_waits_for_a_bidirectional_stream_that_logs_in(stage, later):
    """XEP-0288: the peer may write as soon as it has accepted the login, before we know of that."""
    s, juliet, there = stage
    juliet.message(ROMEO, "0")
    c = there.accept(features=BIDIRECTIONAL)
    c.expect("bidi", "urn:xmpp:bidi")
    c.expect("result", DIALBACK)
    done = later(s.ctl, "upgrade")
    s.wait_log("msg=\"?streams to other servers are being closed")
    time.sleep(0.5)
    c.send("<db:result from='%s' to='%s' type='valid'/>" % (THERE, HERE))
    write(c, juliet.jid, "late")
    assert bodies(juliet, 1) == ["late"]
    done.result()
    assert bodies(c, 1) == ["0"]


def test_a_stream_that_opens_during_an_upgrade_is_not_bidirectional(stage, later):
    """The old process would not read what the peer writes."""
    s, juliet, there = stage
    old = there.log_in(s)
    juliet.message(ROMEO, "0")
    assert select.select([there.listener], [], [], 30)[0]
    done = later(s.ctl, "upgrade")
    read_end(old)
    c = there.accept(features=BIDIRECTIONAL)
    assert name(c.recv()) == "result"
    close(old)
    done.result()


def test_a_server_that_connects_during_an_upgrade(stage, later):
    """The new process accepts it."""
    s, juliet, there = stage
    old = there.log_in(s)
    done = later(s.ctl, "upgrade")
    read_end(old)
    new = later(there.log_in, s)
    close(old)
    done.result()
    write(new.result(), juliet.jid, "hello")
    assert bodies(juliet, 1) == ["hello"]


def test_an_upgrade_that_fails(stage, later):
    """What was held back is sent, and the listener accepts again."""
    s, juliet, there = stage
    juliet.message(ROMEO, "0")
    c = there.accept_dialback()
    assert bodies(c, 1) == ["0"]
    with Client(s, None) as unfinished:    # --strict refuses to lose it
        unfinished.connect(s.port_plain).open()
        done = later(s.ctl, "upgrade", "--strict", check=False)
        read_end(c)
        juliet.message(ROMEO, "1")
        close(c)
        assert done.result().returncode != 0
    assert bodies(there.accept_dialback(), 1) == ["1"]
    write(there.log_in(s), juliet.jid, "hello")
    assert bodies(juliet, 1) == ["hello"]


def test_a_stop_waits_for_acknowledgements(stage, later, connect):
    """The journal does not send again what the other server has."""
    s, juliet, there = stage
    s.config["server"]["shutdown"] = PATIENT
    s.write_config()
    s.ctl("reload")
    juliet.message(ROMEO, "0")
    c = there.accept_dialback(counts=True)
    assert bodies(c, 1) == ["0"]
    done = later(s.stop)
    s.wait_log("msg=\"?streams to other servers are being closed")
    acknowledge(c, 1)
    read_end(c)
    close(c)
    done.result()
    connect(juliet.account, server=s.start()).message(ROMEO, "1")
    assert bodies(there.accept_dialback(), 1) == ["1"]


def test_a_stop_keeps_what_could_not_be_sent(network, connect, later):
    """It is sent after the next start. The client and the peer hang up: a connection that is
    still closing at the time limit of a stop is left to the kernel, which LeakSanitizer reports.
    The stop first waits in vain for 2/5 of that limit; the peer has the rest."""
    s, there = network.server(HERE, connect_timeout="1m"), network.play(THERE)
    network.know(s, THERE, there.place)
    s.config["server"]["shutdown"] = "10s"
    juliet = connect(s.start().account("juliet"), server=s, presence="")
    juliet.message(ROMEO, "0")
    silent = there.accept()
    juliet.kill()
    done = later(s.stop)
    read_end(silent)
    silent.kill()
    done.result()
    s.start()
    assert bodies(there.accept_dialback(), 1) == ["0"]


def test_a_stop_does_not_wait_for_a_server_that_is_down(network, connect):
    s = network.server(HERE)
    network.know(s, THERE, NOBODY)
    juliet = connect(s.start().account("juliet"), server=s, presence="")
    juliet.send("<presence to='%s'/>" % ROMEO)
    juliet.until(lambda e: e.get("type") == "error")
    s.stop()
    assert "did not answer in time" not in s.log()


@pytest.mark.parametrize("is_connected", [True, False])
def test_a_stop_tells_contacts_and_occupants(network, connect, is_connected):
    """RFC 6121 4.5.2, XEP-0045 11.2. A new stream needs dialback, so the listener has to stay."""
    a, b = (network.server(d, known=False) for d in ("a.test", "b.test"))
    a.config["server"]["shutdown"] = PATIENT
    network.start()
    romeo, juliet = (connect(s.account(), server=s, presence="") for s in (a, b))
    juliet.send("<presence type='subscribe' to='%s'/>" % romeo.bare)
    romeo.until(lambda e: e.get("type") == "subscribe")
    romeo.send("<presence type='subscribed' to='%s'/>" % juliet.bare)
    juliet.until(lambda e: e.get("from") == romeo.jid)
    seat = "hall@conference.a.test/juliet"
    juliet.send("<presence to='%s'><x xmlns='%s'/></presence>" % (seat, MUC))
    juliet.until(lambda e: child(e, "subject") is not None)
    if not is_connected:
        for s in a, b:
            time.sleep(1)              # if a reload cuts a new stream, its server counts the peer as down
            s.ctl("plugin", "reload", "s2s")
    a.stop()
    gone = {}
    while len(gone) < 2:
        e = juliet.until(lambda e: e.get("type") == "unavailable")
        gone[e.get("from")] = {status.get("code") for status in e.iter("{%s#user}status" % MUC)}
    assert gone == {romeo.jid: set(), seat: {"110", "332"}}


def test_a_slow_server(stage):
    """It gets little at a time, and a request after each piece: so its answers show that it reads, however
    much waits for it."""
    _, juliet, there = stage
    big = "x" * 25000
    for k in range(20):
        juliet.message(ROMEO, str(k) + big)
    juliet.settle(juliet.bare)
    c = there.accept_dialback(counts=True)
    got = bodies(c, 3)
    juliet.settle(juliet.bare)
    c.send("<r xmlns='%s'/>" % NS.SM)
    while name(e := c.recv()) != "a":
        assert name(e) == "r"
    acknowledge(c, 3)
    unacknowledged = 0
    while len(got) < 20:
        e = c.recv()
        if name(e) == "r":
            acknowledge(c, len(got))
            unacknowledged = 0
        else:
            got.append(text(e, "body"))
            unacknowledged += 1
            assert unacknowledged <= 2
    assert got == [str(k) + big for k in range(20)]
    assert select.select([there.listener], [], [], 0)[0] == []

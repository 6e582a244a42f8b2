"""XEP-0352: Client State Indication: what waits while nobody looks at a client."""

import pytest

import mk
from mk import child, name, text
from mk.xml import children

CSI = "urn:xmpp:csi:0"
STATES = "http://jabber.org/protocol/chatstates"


@pytest.fixture(scope="module")
def module_server():
    s = mk.Server({"host_types": {"people": {"plugins": {"csi": {"max": 5}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def s(module_server):
    yield module_server
    assert module_server.alive()


@pytest.fixture
def people(s, connect):
    """people(n): clients of new accounts, with initial presence."""
    return lambda n: [connect(s.account(), server=s, presence="") for _ in range(n)]


def inactive(c):
    c.send("<inactive xmlns='%s'/>" % CSI)


def active(c):
    c.send("<active xmlns='%s'/>" % CSI)


def state(a, b, which):
    a.send("<message to='%s' type='chat'><%s xmlns='%s'/></message>" % (b.jid, which, STATES))


def presence(a, b, status, type_=""):
    """Directed, so that nobody needs a subscription."""
    a.send("<presence to='%s'%s><status>%s</status></presence>" % (b.jid, type_, status))


def done(a, b):
    """What a sent to b is handled."""
    a.settle(b.bare)


def got(c):
    """What c got before the answer to a request of its own: what it is about."""
    def about(e):
        if name(e) == "presence":
            return text(e, "status")
        return text(e, "body") or name(e[0])
    return [about(e) for e in c.barrier()]


def test_example_1_stream_feature(s, connect):
    """4.1: after authentication."""
    c = connect(server=s)
    c.account = s.account()
    c.start()
    assert child(c.features, "csi", CSI) is None
    c.scram()
    assert child(c.features, "csi", CSI) is not None


def test_examples_2_and_3(people):
    """While a client is inactive, chat states wait, and of presence the last of each sender."""
    a, b, c = people(3)
    inactive(b)
    b.ping()
    for k in range(3):
        presence(a, b, "a%d" % k)
        presence(c, b, "c%d" % k)
        state(a, b, "composing")
    state(a, b, "paused")
    done(a, b), done(c, b)
    active(b)
    assert sorted(got(b)) == ["a2", "c2", "paused"]
    presence(a, b, "now")
    done(a, b)
    assert got(b) == ["now"]


def test_what_matters_comes_at_once_and_in_order(people):
    a, b = people(2)
    inactive(b)
    b.ping()
    presence(a, b, "here")
    state(a, b, "composing")
    a.message(b.jid, "hello")
    done(a, b)
    assert text(b.recv(), "status") == "here"
    assert name(b.recv()[0]) == "composing"
    assert text(b.recv(), "body") == "hello"
    state(a, b, "gone")                           # still inactive
    done(a, b)
    active(b)
    assert got(b) == ["gone"]


def test_example_4_in_order_processing(people):
    """5.1: what waits is sent before the answer to a request that follows <active/>."""
    a, b = people(2)
    inactive(b)
    b.ping()
    presence(a, b, "here")
    done(a, b)
    b.send("<active xmlns='%s'/><iq type='get' id='ping1'><ping xmlns='urn:xmpp:ping'/></iq>" % CSI)
    assert text(b.recv(), "status") == "here"
    b.expect("iq", id="ping1", type="result")


def test_no_more_than_max_wait(people):
    a, b = people(2)
    others = people(5)
    inactive(b)
    b.ping()
    for k, c in enumerate([a] + others):
        presence(c, b, "p%d" % k)
        done(c, b)
    assert [text(b.recv(), "status") for _ in range(6)] == ["p%d" % k for k in range(6)]


def test_counts_and_resumption(s, sm, people):
    """5.2 and XEP-0198: what waits is not counted until it is sent, and a resumed stream is active."""
    a, = people(1)
    b = sm(s.account(), server=s)
    b.login()
    b.enable()
    b.available()
    inactive(b)
    b.ping()
    presence(a, b, "here")
    done(a, b)
    b.ack()
    b.reset()
    c = sm(b.account, server=s)
    c.authenticate()
    c.resume_of(b)
    assert text(c.until(lambda e: name(e) == "presence" and text(e, "status")), "status") == "here"
    c.ack()
    c.ping()
    presence(a, c, "again")
    assert text(c.until(lambda e: name(e) == "presence"), "status") == "again"


def test_bind_2(s, people, connect):
    """XEP-0386 3.2, example 3: a client can be inactive from the start."""
    a, = people(1)
    c = connect(server=s)
    c.account = s.account()
    c.start()
    bind = child(child(child(c.features, "authentication"), "inline"), "bind")
    assert CSI in [f.get("var") for f in children(child(bind, "inline"), "feature")]
    success = c.sasl2(inline="<bind xmlns='urn:xmpp:bind:0'><inactive xmlns='%s'/></bind>" % CSI)
    c.jid = text(success, "authorization-identifier")
    presence(a, c, "here")
    done(a, c)
    c.recv()                                      # features
    c.ping()                                      # an answer matters
    assert text(c.recv(), "status") == "here"


def test_an_upgrade_keeps_what_waits(s, people):
    a, b = people(2)
    inactive(b)
    b.ping()
    presence(a, b, "here")
    done(a, b)
    s.ctl("upgrade")
    presence(a, b, "still here")
    done(a, b)
    active(b)
    assert got(b) == ["still here"]

"""S-05, S-15: a server that wants to be another one, and servers that are trusted too much.

Every case is a stream that tries to bring a message in the name of a domain that it has not proved."""

import collections
import select
import socket
import threading

import pytest

from mk import NS, child, name, text
from mk.federation import DIALBACK, NOBODY, Played

HERE, THERE, VICTIM = "here.test", "there.test", "victim.test"


@pytest.fixture
def stage(network, connect):
    """A server with a user, and there.test, which is honest as far as its own name goes."""
    s = network.server(HERE)
    p = Played(THERE, network.certificate(THERE))
    network.know(s, THERE, p.place)
    # Nobody is there.
    network.know(s, VICTIM, NOBODY)
    s.start()
    yield s, connect(s.account("user"), server=s, presence=""), p
    p.close()


def log_in(p, s, network, certificate=None, **kw):
    """By SASL EXTERNAL."""
    c = p.connect(s, certificate=certificate or network.certificate(p.domain), **kw)
    c.send("<auth xmlns='%s' mechanism='EXTERNAL'>=</auth>" % NS.SASL)
    c.expect("success", NS.SASL)
    c.reader = type(c.reader)()
    c.write_header(HERE)
    c.read_header()
    c.expect("features")
    return c


def message(user, from_):
    return "<message from='%s' to='%s'><body>from %s</body></message>" % (from_, user.jid, from_)


def only_honest(user, p, s, network):
    """What came until now is from nobody but there.test."""
    log_in(p, s, network).send(message(user, "end@" + THERE))
    while True:
        m = user.until(lambda e: name(e) == "message")
        assert m.get("from").endswith("@" + THERE)
        if text(m, "body") == "from end@" + THERE:
            return


@pytest.mark.parametrize("from_", [
    "a@" + VICTIM, VICTIM, "a@sub." + THERE, "a@" + HERE, HERE, "user@" + HERE + "/x", "a@test",
    "a@evil" + THERE, "a@" + THERE + ".evil"])
def test_a_stream_writes_for_the_domain_that_it_has_proved(stage, network, from_):
    s, user, p = stage
    c = log_in(p, s, network)
    c.send(message(user, "a@" + THERE))
    c.send(message(user, from_))
    c.expect_stream_error("invalid-from")
    only_honest(user, p, s, network)


def test_nothing_is_relayed(stage, network):
    """Not to other servers either, nor to domains of nobody."""
    s, user, p = stage
    for to in ("a@" + VICTIM, "a@" + THERE):
        c = log_in(p, s, network)
        c.send("<message from='a@%s' to='%s'><body>x</body></message>" % (THERE, to))
        c.expect_stream_error("host-unknown")
    assert VICTIM not in s.ctl("s2s", "list").stdout


@pytest.mark.parametrize("answer", [
    "<db:result from='%s' to='%s' type='valid'/>" % (VICTIM, HERE),
    "<db:result from='%s' to='%s' type='valid'/>" % (HERE, VICTIM),
    "<db:verify from='%s' to='%s' id='%%s' type='valid'/>" % (VICTIM, HERE),
    "<db:verify from='%s' to='%s' id='%%s' type='valid'/>" % (HERE, VICTIM)])
def test_answers_that_nobody_asked_for(stage, network, answer):
    """XEP-0220 3.1: on a stream that the other side opened, they mean nothing."""
    s, user, p = stage
    c = p.connect(s)
    c.send("<db:result from='%s' to='%s'>key</db:result>" % (VICTIM, HERE))
    c.send(answer % c.header["id"] if "%s" in answer else answer)
    c.send(message(user, "a@" + VICTIM))
    c.expect_stream_error("not-authorized")
    only_honest(user, p, s, network)


def test_a_key_of_another_domain_is_confirmed_by_ones_own_server(stage, network):
    """The server of there.test says that keys of victim.test are right; it is not asked."""
    s, user, p = stage
    c = log_in(p, s, network)
    user.message("a@" + THERE, "hello")
    out = p.accept()
    out.expect("result", DIALBACK)
    c.send("<db:result from='%s' to='%s'>key</db:result>" % (VICTIM, HERE))
    out.send("<db:verify from='%s' to='%s' id='%s' type='valid'/>" % (VICTIM, HERE, c.header["id"]))
    c.expect("result", DIALBACK, from_=HERE, to=VICTIM, type="error")
    c.send(message(user, "a@" + VICTIM))
    c.expect_stream_error("invalid-from")
    only_honest(user, p, s, network)


@pytest.mark.parametrize("names, kw", [
    ((THERE,), {}), (("*.test",), {}), ((VICTIM,), {"known": False}), ((VICTIM + ".evil.test",), {})])
def test_certificates_that_do_not_name_the_domain(stage, network, names, kw):
    """EXTERNAL is not offered, and trying it is of no use."""
    s, user, p = stage
    victim = Played(VICTIM, None)
    c = victim.connect(s, certificate=network.certificate(*names, **kw))
    assert "EXTERNAL" not in "".join(c.features.itertext())
    c.send("<auth xmlns='%s' mechanism='EXTERNAL'>=</auth>" % NS.SASL)
    c.expect("failure", NS.SASL)
    c.send(message(user, "a@" + VICTIM))
    c.expect_stream_error("not-authorized")
    victim.close()
    only_honest(user, p, s, network)


def test_who_has_logged_in_stays_who_it_is(stage, network):
    """S-04: the header after the login names another domain."""
    s, user, p = stage
    c = p.connect(s, certificate=network.certificate(THERE))
    c.send("<auth xmlns='%s' mechanism='EXTERNAL'>=</auth>" % NS.SASL)
    c.expect("success", NS.SASL)
    c.reader = type(c.reader)()
    c.domain = VICTIM
    c.write_header(HERE)
    c.expect_stream_error("invalid-from")


def test_a_server_says_that_it_is_this_one(stage):
    s, _, _ = stage
    p = Played(HERE, None)
    c = p.connect(s, tls=False, expects_features=False)
    c.expect_stream_error("invalid-from")
    p.close()


def close_all(listener, count):
    while True:
        try:
            connection = listener.accept()[0]
        except OSError:
            return
        count.append(1)                # before the server can tell the test of the end
        connection.close()


def test_a_stream_names_many_domains(network):
    """Each key makes this server connect to the domain: to ten at a time, and no more when an address has
    shown too many that are wrong (XEP-0220 2.5: resource-constraint)."""
    s = network.server(HERE)
    p = Played(THERE, None)
    with socket.create_server(("127.0.0.1", 0)) as far:
        network.know(s, "*.far.test", "127.0.0.1:%d" % far.getsockname()[1])
        c = p.connect(s.start())
        for k in range(300):
            c.send("<db:result from='d%d.far.test' to='%s'>key</db:result>" % (k, HERE))
        asked = [far.accept()[0] for _ in range(10)]
        c.send("<db:verify from='%s' to='%s' id='x'>x</db:verify>" % (THERE, HERE))
        c.expect("verify", DIALBACK)       # it has read all
        assert select.select([far], [], [], 0)[0] == []
        threading.Thread(target=close_all, args=(far, asked), daemon=True).start()
        for x in asked[:10]:
            x.close()
        said = collections.Counter(
            name(child(child(c.expect("result", DIALBACK, type="error"), "error"), None, NS.STANZAS))
            for _ in range(300))
        assert len(asked) == said["remote-server-timeout"] == 300 - said["resource-constraint"] < 300
        line = 'meerkat_s2s_unasked_total{type="*"} %d' % said["resource-constraint"]
        assert line in s.ctl("metrics").stdout
        far.shutdown(socket.SHUT_RDWR)
    p.close()

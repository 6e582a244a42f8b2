"""meerkatctl upgrade: streams with other servers and components go on, or end in order."""

import ssl
import threading

import pytest

import mk
from mk import NS, name, text
from mk.component import Component, listen
from mk.federation import DIALBACK

HERE, THERE = "capulet.example", "montague.example"
ROMEO = "romeo@" + THERE
FEATURES = ("<dialback xmlns='urn:xmpp:features:dialback'><errors/></dialback><sm xmlns='%s'/>" % NS.SM)


def hear(c, n):
    return [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(n)]


def test_two_servers(network, connect):
    """Each message arrives once, and in order, whichever of them is upgraded, and if both are at once."""
    a, b = (network.server(d, queue_time="2m") for d in ("a.test", "b.test"))
    network.start()
    romeo, mercutio, juliet, nurse = (connect(s.account(), server=s, presence="") for s in (a, a, b, b))
    asker = connect(a.account(), server=a)
    # For each message of a stranger, antispam would ask the database, and the recipient's queue could fill.
    for x, y in (juliet, romeo), (mercutio, nurse):
        x.message(y.jid, "hello")
        assert hear(y, 1) == ["hello"]
    sent, is_over = [0, 0], threading.Event()

    def write(k, x, y):
        while not is_over.is_set() or sent[k] < 20:
            x.message(y.jid, str(sent[k]))
            sent[k] += 1
            x.ping()
    writers = [threading.Thread(target=write, args=w) for w in ((0, romeo, juliet), (1, nurse, mercutio))]
    for w in writers:
        w.start()
    try:
        for servers in (a,), (b,), (a, b):
            upgrades = [threading.Thread(target=s.ctl, args=("upgrade",)) for s in servers]
            for u in upgrades:
                u.start()
            for u in upgrades:
                u.join()
            # Each way goes on before the next one begins.
            assert asker.iq("get", "<ping xmlns='urn:xmpp:ping'/>", to="b.test").get("type") == "result"
    finally:
        is_over.set()
        for w in writers:
            w.join()
    for writer, x, n in ((romeo, juliet, sent[0]), (nurse, mercutio, sent[1])):
        writer.message(x.jid, "end")
        assert hear(x, n + 1) == [str(k) for k in range(n)] + ["end"]


@pytest.fixture
def stage(network, connect):
    return network.stage(connect, HERE, THERE)


def accept(there):
    c = there.accept(features=FEATURES)
    c.expect("result", DIALBACK)
    c.send("<db:result from='%s' to='%s' type='valid'/>" % (THERE, HERE))
    return c


def test_the_new_program_resumes_a_stream(stage):
    """XEP-0198 5: nothing is lost, and nothing comes twice; what had no connection yet comes, too."""
    s, juliet, there = stage
    for k in range(3):
        juliet.message(ROMEO, str(k))
    c = accept(there)
    c.expect("enable", NS.SM, resume="true")
    c.send("<enabled xmlns='%s' id='some-long-sm-id' resume='true'/>" % NS.SM)
    assert hear(c, 3) == ["0", "1", "2"]
    c.send("<a xmlns='%s' h='1'/><r xmlns='%s'/>" % (NS.SM, NS.SM))
    c.until(lambda e: name(e) == "a")      # it has read that
    s.ctl("upgrade")
    juliet.message(ROMEO, "3")
    c = accept(there)
    c.expect("resume", NS.SM, previd="some-long-sm-id", h="0")
    c.send("<resumed xmlns='%s' h='2' previd='some-long-sm-id'/>" % NS.SM)
    assert hear(c, 2) == ["2", "3"]


def test_what_waits_for_a_connection(stage):
    s, juliet, there = stage
    juliet.message(ROMEO, "0")
    first = there.accept()
    first.expect("result", DIALBACK)
    s.ctl("upgrade")
    first.expect_stream_error("system-shutdown")
    c = accept(there)
    assert hear(c, 1) == ["0"]


def test_a_stream_that_the_other_server_has_opened(stage, network):
    """With TLS 1.2, which can't be handed over, it hears what came, and that this is the end."""
    s, juliet, there = stage
    there.max_tls = ssl.TLSVersion.TLSv1_2
    c = there.connect(s, certificate=there.certificate)
    c.send("<db:result from='%s' to='%s'>key</db:result>" % (THERE, HERE))
    c.expect("result", DIALBACK, type="valid")
    c.send("<enable xmlns='%s'/>" % NS.SM)
    c.expect("enabled", NS.SM)
    for k in range(3):
        c.send("<message from='%s' to='%s'><body>%d</body></message>" % (ROMEO, juliet.jid, k))
    assert hear(juliet, 3) == ["0", "1", "2"]
    s.ctl("upgrade")
    c.expect("a", NS.SM, h="3")
    c.expect_stream_error("system-shutdown")


def test_a_component():
    s = mk.Server({"host_types": {"people": {"plugins": {"component": {"secret": "x", "components": {
        "irc." + mk.server.DOMAIN: {}}}}}}})
    listen(s)
    s.start()
    try:
        c = Component(s, s.component_port, "irc." + mk.server.DOMAIN)
        c.login("x")
        s.ctl("upgrade")
        c.expect_stream_error("system-shutdown")
        c = Component(s, s.component_port, "irc." + mk.server.DOMAIN)
        c.login("x")
        c.kill()
    finally:
        s.close()

"""meerkatctl upgrade hands incoming streams that can't be resumed to the new process. The other server, which
is played by the tests, notices nothing."""

import concurrent.futures
import socket
import time

import pytest

from mk import NS, StreamError, name, text
from mk.federation import DIALBACK, Played

HERE, THERE = "capulet.example", "montague.example"
ROMEO = "romeo@" + THERE
REQUEST = "<r xmlns='%s'/>" % NS.SM


@pytest.fixture
def stage(network, connect):
    s, juliet, there = network.stage(connect, HERE, THERE)
    juliet.send("<enable xmlns='%s'/>" % NS.SM)    # her messages go to the journal
    juliet.expect("enabled", NS.SM)
    return s, juliet, there


def message(to, body, from_=ROMEO):
    return "<message type='chat' from='%s' to='%s'><body>%s</body></message>" % (from_, to, body)


def bodies(c, n):
    return [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(n)]


def count(c, behind=""):
    """What the Meerkat acknowledges. behind: sent in the same write."""
    c.send(REQUEST + behind)
    return int(c.until(lambda e: name(e) == "a").get("h"))


def upgrade(s, workers=None):
    if workers is not None:
        s.config["server"]["workers"] = workers
        s.write_config()
    before = s.pid
    s.ctl("upgrade")
    assert s.pid != before


def log_in_both_ways(there, s, counts=True):
    """By SASL EXTERNAL, with XEP-0288."""
    c = there.connect(s, certificate=there.certificate)
    c.send("<bidi xmlns='urn:xmpp:bidi'/><auth xmlns='%s' mechanism='EXTERNAL'>=</auth>" % NS.SASL)
    c.expect("success", NS.SASL)
    c.reader = type(c.reader)()
    c.write_header(HERE)
    c.read_header()
    c.expect("features")
    if counts:
        c.send("<enable xmlns='%s'/>" % NS.SM)
        c.expect("enabled", NS.SM)
    return c


def test_counts_and_half_an_element(stage):
    """With as many workers, with more, and with fewer."""
    s, juliet, there = stage
    streams = [there.log_in(s, counts=True) for _ in range(4)]
    for k, workers in enumerate((2, 3, 1)):
        whole = message(juliet.jid, "caf\u00e9 %d" % k)
        cut = whole.index("dy>")
        for c in streams:
            assert count(c, whole[:cut]) == k
        upgrade(s, workers)
        for c in streams:
            c.send(whole[cut:])
            assert bodies(juliet, 1) == ["caf\u00e9 %d" % k]
    assert [count(c) for c in streams] == [3] * 4
    assert s.ctl_json("s2s", "list")[0]["from"] == 4
    streams[0].send("</stream:stream>")
    streams[0].expect("a", NS.SM, h="3")
    assert streams[0].event()[0] == "close"


def test_it_speaks_only_for_what_it_has_proved(network, connect):
    """Its certificate still proves further domains, and the prefixes of its header still hold."""
    s = network.server(HERE, require="certificate", start=True)
    juliet = connect(s.account(), server=s, presence="")
    there = Played(THERE, network.certificate(THERE, "chat." + THERE))
    network.played.append(there)
    c = there.log_in(s)
    upgrade(s)
    for domain, answer in ("chat." + THERE, "valid"), ("verona.example", "error"):
        c.send("<db:result from='%s' to='%s'>key</db:result>" % (domain, HERE))
        c.expect("result", DIALBACK, type=answer)
    upgrade(s)
    for sender in ROMEO, "hall@chat." + THERE:
        c.send(message(juliet.jid, sender, sender))
        assert bodies(juliet, 1) == [sender]
    c.send(message(juliet.jid, "forged", "prince@verona.example"))
    c.expect_stream_error("invalid-from")


def test_without_tls(network, connect):
    s, juliet, there = network.stage(connect, HERE, THERE, require="none")
    c = there.connect(s, tls=False)
    c.send("<db:result from='%s' to='%s'>key</db:result>" % (THERE, HERE))
    back = there.accept(tls=False)
    asked = back.expect("verify", DIALBACK)
    back.send("<db:verify from='%s' to='%s' id='%s' type='valid'/>" % (THERE, HERE, asked.get("id")))
    c.expect("result", DIALBACK, type="valid")
    back.kill()
    upgrade(s)
    c.send(message(juliet.jid, "after"))
    assert bodies(juliet, 1) == ["after"]


def test_between_login_and_the_new_header(stage):
    s, juliet, there = stage
    c = there.connect(s, certificate=there.certificate)
    c.send("<auth xmlns='%s' mechanism='EXTERNAL'>=</auth>" % NS.SASL)
    c.expect("success", NS.SASL)
    upgrade(s)
    c.reader = type(c.reader)()
    c.write_header(HERE)
    c.read_header()
    c.expect("features")
    c.send(message(juliet.jid, "after"))
    assert bodies(juliet, 1) == ["after"]


@pytest.mark.parametrize("workers", [2, 3])
def test_our_stanzas_stay_in_flight(stage, workers):
    """XEP-0288: they don't come twice, and those that are never acknowledged go by the next stream."""
    s, juliet, there = stage
    c = log_in_both_ways(there, s)
    for k in range(3):
        juliet.message(ROMEO, str(k))
    assert bodies(c, 3) == ["0", "1", "2"]
    c.send("<a xmlns='%s' h='1'/>" % NS.SM)
    assert count(c) == 0
    upgrade(s, workers)
    juliet.message(ROMEO, "3")
    assert bodies(c, 1) == ["3"]
    c.send("<a xmlns='%s' h='2'/>" % NS.SM + message(juliet.jid, "answer"))
    assert bodies(juliet, 1) == ["answer"]
    c.kill()
    assert bodies(there.accept_dialback(), 2) == ["2", "3"]


@pytest.mark.parametrize("counts", [True, False])
def test_what_waits_goes_by_the_same_stream(stage, counts):
    """The other server reads nothing until the upgrade is over."""
    s, juliet, there = stage
    c = log_in_both_ways(there, s, counts)
    sent = ["%d %s" % (k, "x" * 25000) for k in range(20)]
    for body in sent:
        juliet.message(ROMEO, body)
    juliet.settle(juliet.bare)
    upgrade(s)
    juliet.message(ROMEO, "last")
    got = []
    while "last" not in got:
        e = c.recv()
        if name(e) == "r":
            c.send("<a xmlns='%s' h='%d'/>" % (NS.SM, len(got)))
        else:
            got.append(text(e, "body"))
    assert got == sent + ["last"]


def test_an_upgrade_that_fails(stage):
    """The new process fails when it has the connection already."""
    s, juliet, there = stage
    c = log_in_both_ways(there, s)

    def talk(word):
        c.send(message(juliet.jid, word))
        juliet.message(ROMEO, word)
        assert bodies(juliet, 1) == bodies(c, 1) == [word]
    talk("before")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        s.config["listeners"].append({"kind": "c2s", "address": "127.0.0.1", "tls": "starttls",
                                      "port": taken.getsockname()[1]})
        s.write_config()
        assert "in use" in s.ctl("upgrade", check=False).stderr
    talk("between")
    s.config["listeners"].pop()
    upgrade(s, 2)
    talk("after")
    assert count(c) == 3


def test_a_new_process_without_the_plugin(stage):
    """It closes the connection."""
    s, _, there = stage
    c = there.log_in(s)
    del s.config["host_types"]["people"]["plugins"]["s2s"]
    s.config["listeners"].pop()
    upgrade(s, 2)
    assert c.event()[0] == "end"


@pytest.mark.parametrize("counts", [True, False])
def test_a_bidirectional_stream_that_this_server_has_opened(stage, counts):
    """If it ended, Prosody would log in anew, and write new stanzas ahead of those that it has queued."""
    s, juliet, there = stage
    juliet.message(ROMEO, "first")
    c = there.accept(features="<dialback xmlns='urn:xmpp:features:dialback'/>"
                     "<bidi xmlns='urn:xmpp:features:bidi'/>" + "<sm xmlns='%s'/>" % NS.SM * counts)
    c.expect("bidi", "urn:xmpp:bidi")
    c.expect("result", DIALBACK)
    c.send("<db:result from='%s' to='%s' type='valid'/>" % (THERE, HERE))
    if counts:
        c.expect("enable", NS.SM)
        c.send("<enabled xmlns='%s'/>" % NS.SM)
    assert bodies(c, 1) == ["first"]
    sent = 0
    with concurrent.futures.ThreadPoolExecutor() as pool:
        upgrades = pool.submit(lambda: [upgrade(s, workers) for workers in (2, 3)])
        while not upgrades.done():
            c.send(message(juliet.jid, sent) + REQUEST * counts)
            juliet.message(ROMEO, str(sent))
            sent += 1
            time.sleep(0.01)
        upgrades.result()
    assert bodies(juliet, sent) == bodies(c, sent) == [str(k) for k in range(sent)]
    if counts:
        c.send("<a xmlns='%s' h='%d'/>" % (NS.SM, sent + 1) + REQUEST)
        c.until(lambda e: name(e) == "a" and e.get("h") == str(sent))
    c.send(message(juliet.jid, "forged", "prince@verona.example"))
    with pytest.raises(StreamError, match="invalid-from"):
        bodies(c, 1)


def test_a_server_that_is_too_slow_to_acknowledge_gets_nothing_twice(stage):
    s, juliet, there = stage
    juliet.message(ROMEO, "before")
    c = there.accept_dialback(counts=True)
    assert bodies(c, 1) == ["before"]
    upgrade(s)
    c.send("<a xmlns='%s' h='1'/>" % NS.SM)
    juliet.message(ROMEO, "after")
    assert bodies(c, 1) == ["after"]

"""A server or a component that floods: its stanzas come at a rate, and in turns with those of others."""

import time

import pytest

from mk import NS, name
from mk.component import Component, listen
from mk.federation import DIALBACK
from mk.late import at_once
from mk.process import freeze, thaw

HERE, THERE = "capulet.lit", "montague.lit"


def as_component(network, s, juliet):
    return Component(s, s.component_port, "irc." + HERE).login("secret")


def by_its_stream(network, s, juliet):
    montague = network.played[0]
    c = montague.connect(s, certificate=montague.certificate)
    c.send("<db:result from='%s' to='%s'>key</db:result>" % (THERE, HERE))
    c.expect("result", DIALBACK, type="valid")
    return c


def by_our_stream(network, s, juliet):
    juliet.message("romeo@" + THERE, "hello")
    c = network.played[0].accept(features="<dialback xmlns='urn:xmpp:features:dialback'/>"
                                          "<bidi xmlns='urn:xmpp:features:bidi'/>")
    c.until(lambda e: name(e) == "result")
    c.send("<db:result from='%s' to='%s' type='valid'/>" % (THERE, HERE))
    c.expect("message")
    return c


each_kind = pytest.mark.parametrize("kind", [as_component, by_its_stream, by_our_stream])


@pytest.fixture
def stage(network, connect):
    """Makes the server, Juliet there, and the peer's stream."""
    made = []

    def make(kind, limits=None, shaper=None):
        s = network.server(HERE, plugins={"component": {"secret": "secret"}})
        network.know(s, THERE, network.play(THERE).place)
        listen(s)
        s.config["server"]["workers"] = 1
        s.config["limits"].update(limits or {})
        if shaper:
            s.config["shapers"] = {"peers": shaper}
            for listener in s.config["listeners"][-2:]:
                listener["shaper"] = "peers"
        juliet = connect(s.start().account("juliet"), server=s, presence="")
        juliet.barrier()
        made.append(kind(network, s, juliet))
        return s, juliet, made[-1]
    yield make
    for c in made:
        c.kill()


def flood(peer, juliet, n):
    peer.send("".join("<message from='romeo@%s' to='%s' id='%d'/>" % (peer.domain, juliet.jid, k)
                      for k in range(n)))


def hear(juliet, n):
    for k in range(n):
        juliet.expect("message", id=str(k))


@each_kind
def test_the_rate_holds_up_nobody_else(stage, kind):
    """All of them take the peer five minutes. The shaper takes the place of limits."""
    s, juliet, peer = stage(kind, {"peer_stanza_rate": 100000},
                            {"peer_stanza_rate": 1, "peer_stanza_burst": 100})
    flood(peer, juliet, 400)
    hear(juliet, 100)
    juliet.send(50 * "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>")
    came = [juliet.recv() for _ in range(50)] + juliet.barrier()
    assert "399" not in [e.get("id") for e in came]


def test_all_come_in_order(stage):
    s, juliet, peer = stage(by_its_stream, {"peer_stanza_rate": 500, "peer_stanza_burst": 10})
    begun = time.monotonic()
    flood(peer, juliet, 210)
    hear(juliet, 210)
    assert time.monotonic() - begun > 0.3, "200 stanzas at 500 a second"


def test_the_rate_of_sessions_is_not_theirs(stage):
    """By that one, they would take an hour."""
    s, juliet, peer = stage(as_component, shaper={"stanza_rate": 1})
    flood(peer, juliet, 3600)
    hear(juliet, 3600)


def test_what_was_read_outlives_the_connection(stage):
    """The peer's machine was told that these have arrived. TLS ends right behind them."""
    s, juliet, peer = stage(by_its_stream, {"peer_stanza_rate": 1})
    peer.sock = at_once(peer.sock)
    freeze(s.pid)
    flood(peer, juliet, 100)
    peer.sock.setblocking(False)
    with pytest.raises(OSError):
        peer.sock.unwrap()
    thaw(s.pid)
    hear(juliet, 100)


def test_the_plugin_stops_while_a_stream_waits(stage):
    s, juliet, peer = stage(by_its_stream, {"peer_stanza_rate": 1})
    flood(peer, juliet, 100)
    hear(juliet, 2)
    s.ctl("plugin", "reload", "s2s")
    peer.expect_closed()
    juliet.ping()


def test_others_have_their_turn(stage, connect):
    """All of it is there before the server looks."""
    s, juliet, peer = stage(as_component)
    nurse = connect(s.account(), server=s)
    nurse.message(juliet.jid, "now plugins know the account")
    juliet.expect("message")
    flood(peer, juliet, 1)
    hear(juliet, 1)
    peer.sock, nurse.sock = at_once(peer.sock), at_once(nurse.sock)
    freeze(s.pid)
    flood(peer, juliet, 500)
    nurse.message(juliet.jid, "hello", id_="other")
    thaw(s.pid)
    ids = [juliet.expect("message", NS.CLIENT).get("id") for _ in range(501)]
    assert ids.index("other") < 150
    ids.remove("other")
    assert ids == [str(k) for k in range(500)]

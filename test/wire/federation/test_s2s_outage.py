"""Two servers lose each other while their users stay online, and agree again afterwards."""

import select
import socket

import pytest

from mk import child, name, sim, text
from mk.backends import until
from mk.relay import Relay

pytestmark = pytest.mark.simulated(only=True)

ROOM = "hall@conference.a.test"
PUBSUB = "http://jabber.org/protocol/pubsub"


class Link:
    """Romeo at a.test, Juliet at b.test, and the network between their servers."""

    def __init__(self, network, connect):
        self.a, self.b = (network.server(d, queue_time="2s") for d in ("a.test", "b.test"))
        self.relays = []
        for s, other in ((self.a, self.b), (self.b, self.a)):
            listener = socket.create_server(("127.0.0.1", 0))
            self.relays.append(Relay(listener, (other.s2s_host, other.s2s_port)))
            for domain in (other.domain, "*." + other.domain):
                network.know(s, domain, "127.0.0.1:%d" % listener.getsockname()[1])
            s.start()
        self.romeo = connect(self.a.account("romeo"), server=self.a, presence="")
        self.juliet = connect(self.b.account("juliet"), server=self.b, presence="")

    def cut(self):
        for relay in self.relays:
            relay.refuse = True
            relay.cut()

    def repair(self):
        for relay in self.relays:
            relay.refuse = False

    def subscribe(self):
        self.juliet.send("<presence type='subscribe' to='%s'/>" % self.romeo.bare)
        presence(self.romeo, self.juliet.bare, "subscribe")
        self.romeo.send("<presence type='subscribed' to='%s'/>" % self.juliet.bare)
        presence(self.juliet, self.romeo.jid)

    def bounce(self, *stanzas):
        """Romeo sends these, and all that they have caused has bounced."""
        self.romeo.send("".join(stanzas))
        self.romeo.message(self.juliet.jid, "lost", id_="lost")
        self.romeo.until(lambda e: e.get("id") == "lost" and e.get("type") == "error")

    def received(self):
        """What Juliet gets before a new message from Romeo."""
        self.a.ctl("s2s", "reset", "b.test")
        self.romeo.message(self.juliet.jid, "end")
        got = []
        while text(e := self.juliet.recv(), "body") != "end":
            got.append(e)
        return got


@pytest.fixture
def link(network, connect):
    made = Link(network, connect)
    yield made
    for relay in made.relays:
        relay.close()


def presence(c, sender, type_=None):
    return c.until(lambda e: (name(e), e.get("from"), e.get("type")) == ("presence", sender, type_), 120)


def status(words):
    return "<presence><status>%s</status></presence>" % words


def texts(stanzas, tag):
    return [x.text for e in stanzas for x in e.iter() if name(x) == tag]


def test_broadcasts_go_on(link):
    link.subscribe()
    link.cut()
    link.bounce(status("away"))
    link.repair()
    link.received()
    link.romeo.close()
    assert presence(link.juliet, link.romeo.jid, "unavailable") is not None


@pytest.mark.parametrize("upgrades", [False, True])
def test_the_latest_state_arrives_but_no_bounced_message(link, upgrades):
    def publish(devices):
        link.romeo.iq("set", "<pubsub xmlns='%s'><publish node='devices'><item id='current'>"
                      "<list xmlns='urn:test'>%s</list></item></publish></pubsub>" % (PUBSUB, devices))

    link.subscribe()
    publish("1")
    link.juliet.iq("set", "<pubsub xmlns='%s'><subscribe node='devices' jid='%s'/></pubsub>"
                   % (PUBSUB, link.juliet.jid), to=link.romeo.bare)
    link.received()
    link.cut()
    for k in "23":
        publish(k)
        link.bounce(status(k))
    link.repair()
    if upgrades:
        link.a.ctl("upgrade")
    got = link.received()
    assert [texts(got, tag) for tag in ("status", "list", "body")] == [["3"], ["3"], []]


def test_an_occupant_learns_that_she_was_removed(link):
    for c, nick in ((link.romeo, "romeo"), (link.juliet, "juliet")):
        c.send("<presence to='%s/%s'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % (ROOM, nick))
        c.until(lambda e: child(e, "subject") is not None)
        link.romeo.iq("set", "<query xmlns='http://jabber.org/protocol/muc#owner'>"
                      "<x xmlns='jabber:x:data' type='submit'/></query>", to=ROOM)
    link.cut()
    link.romeo.message(ROOM, "anybody?", "groupchat")
    presence(link.romeo, ROOM + "/juliet", "unavailable")
    for _ in range(3):
        sim.skip(20)
        link.bounce()
    link.repair()
    notice = presence(link.juliet, ROOM + "/juliet", "unavailable")
    assert {"110", "333"} <= {e.get("code") for e in notice.iter()}


def test_nothing_is_kept_for_a_server_that_was_never_reached(link):
    link.cut()
    link.bounce("<presence to='%s'/>" % link.juliet.bare)
    link.repair()
    assert link.received() == []


def test_a_login_repeats_a_subscription_request(link, connect):
    """RFC 6121 3.1.2"""
    link.cut()
    link.bounce("<presence type='subscribe' to='%s'/>" % link.juliet.bare)
    link.repair()
    link.received()
    for shown in (["subscribe"], []):
        connect(link.romeo.account, server=link.a, presence="")
        assert [e.get("type") for e in link.received()] == shown


def test_the_pause_after_a_failure_doubles(network, connect):
    _, juliet, there = network.stage(connect, "a.test", "b.test")

    def attempts_for(messages):
        attempts = 0
        for _ in range(messages):
            juliet.message("romeo@b.test", "hello")
            if select.select([there.listener], [], [], 0.7)[0]:
                there.listener.accept()[0].close()
                attempts += 1
            juliet.until(lambda e: e.get("type") == "error")
        return attempts
    assert 4 <= attempts_for(30) <= 6
    sim.skip(200)
    assert attempts_for(6) >= 2


def test_the_oldest_changes_give_way(link):
    link.subscribe()
    link.cut()
    link.bounce()
    link.bounce(*("<message type='headline' to='%s'><event xmlns='%s#event'><items node='n'><item id='%d'>%d"
                  "</item></items></event></message>" % (link.juliet.jid, PUBSUB, k, k) for k in range(1010)))
    link.repair()
    assert texts(link.received(), "item") == [str(k) for k in range(10, 1010)]
    assert link.a.log().count("the oldest are dropped") == 1


@pytest.mark.parametrize("hours, arrives", [(23, ["away"]), (25, [])])
def test_changes_are_kept_for_a_day(link, hours, arrives):
    link.subscribe()
    link.cut()
    link.bounce()              # so that the presence is not in flight
    link.bounce(status("away"))
    failures = link.a.log().count("another server failed")
    sim.skip(hours * 3600)
    until(lambda: link.a.log().count("another server failed") > failures)
    link.repair()
    assert texts(link.received(), "status") == arrives

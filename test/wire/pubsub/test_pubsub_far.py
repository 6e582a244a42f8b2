"""XEP-0163 between servers: each side tells the other's clients what they want to hear."""

import pytest

from mk import NS, child, name
from mk.pubsub import Node, Stage, hears, items, ok, refused

TUNE = "http://jabber.org/protocol/tune"


@pytest.fixture
def two(network, connect):
    """Two servers, and an account on each; they see each other's presence."""
    plugins = {"pubsub": {}, "caps": {}}
    stages = [Stage(network.server(d, plugins=plugins), connect) for d in ("a.test", "b.test")]
    network.start()
    romeo, juliet = (s.server.account(u) for s, u in zip(stages, ("romeo", "juliet")))
    clients = [connect(a, server=s.server, presence="") for s, a in zip(stages, (romeo, juliet))]
    for c, other in (clients, clients[::-1]):
        c.roster()
        c.send("<presence type='subscribe' to='%s'/>" % other.bare)
        other.until(lambda e: e.get("type") == "subscribe")
        other.send("<presence type='subscribed' to='%s'/>" % c.bare)
        c.until(lambda e: e.get("type") == "subscribed")
    return stages, (romeo, juliet), clients


def test_events_for_contacts_elsewhere(two):
    """4.3: to the client's own address. The last item comes once, the next ones at once."""
    (a, b), (romeo, juliet), (_, balcony) = two
    node = Node(juliet.jid, TUNE)
    ok(node.publish(balcony, "1"))
    orchard = a.client(romeo, TUNE, resource="orchard")
    m = hears(orchard)
    assert (m.get("from"), m.get("to"), items(m)) == (juliet.jid, orchard.jid, [("1", "1")])
    assert child(m, "delay", NS.DELAY) is not None
    orchard.send("<presence><show>away</show></presence>")
    ok(node.publish(balcony, "2"))
    m = hears(orchard)
    assert items(m) == [("2", "2")] and child(m, "delay") is None


def test_events_for_contacts_elsewhere_after_an_upgrade(two):
    """The new process has the contact's presence, but has to look up its capabilities."""
    (a, b), (romeo, juliet), (_, balcony) = two
    node = Node(juliet.jid, TUNE)
    ok(node.publish(balcony, "1"))
    orchard = a.client(romeo, TUNE, resource="orchard")
    assert items(hears(orchard)) == [("1", "1")]
    b.server.ctl("upgrade")
    ok(node.publish(balcony, "2"))
    assert items(hears(orchard)) == [("2", "2")]


@pytest.mark.parametrize("is_online", [True, False], ids=["publisher online", "publisher offline"])
def test_last_items_after_a_crash_of_the_contacts_server(two, connect, is_online):
    """No unavailable presence has told that the first session with this resource is over."""
    (a, b), (romeo, juliet), (_, balcony) = two
    ok(Node(juliet.jid, TUNE).publish(balcony, "1"))
    orchard = a.client(romeo, TUNE, resource="orchard")
    assert items(hears(orchard)) == [("1", "1")]
    if not is_online:
        balcony.close()
    a.server.kill()
    a.server.start()
    again = connect(romeo, server=a.server, resource="orchard")
    again.send("<presence>%s</presence>" % orchard.caps)
    assert items(hears(again)) == [("1", "1")]


def test_requests_from_elsewhere(two):
    """5: a contact reads, a stranger does not."""
    (a, b), (romeo, juliet), (orchard, balcony) = two
    node = Node(juliet.jid, TUNE)
    ok(node.publish(balcony, "1"))
    assert items(ok(node.items(orchard))) == [("1", "1")]
    refused(node.items(a.person()), "not-authorized", "presence-subscription-required")
    assert name(ok(orchard.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=juliet.jid))[0]) == "query"

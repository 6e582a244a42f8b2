"""Nodes of accounts (XEP-0163) and of the service (XEP-0060) in a cluster of three."""

import pytest

from mk import NS, child, name
from mk.backends import metric
from mk.nodes import Nodes, until_sees
from mk.pubsub import EVENT, Node, Stage, items, ok

TUNE = "http://jabber.org/protocol/tune"


@pytest.fixture
def stages(connect):
    """The same service, seen from each node."""
    n = Nodes(3, {"host_types": {"people": {"plugins": {"pubsub": {}, "caps": {}}}}})
    try:
        n.start()
        n.agree()
        yield [Stage(s, connect) for s in n.servers]
    finally:
        n.close()


def events(c):
    """The items that a client has got by now."""
    return [items(e) for e in c.settle(c.bare) if child(e, "event", EVENT) is not None]


def test_contacts_on_all_nodes(stages):
    """XEP-0163 4.3: each client gets an event once, and who comes gets the last item, wherever they are."""
    s = stages[0].server
    juliet, romeo, nurse = s.account(), s.account(), s.account()
    for contact in romeo, nurse:
        s.ctl("roster", "subscription", juliet.jid, contact.jid, "both")
    balcony = stages[0].client(juliet, TUNE)
    there = [stages[1].client(romeo, TUNE), stages[2].client(romeo, TUNE), stages[2].client(nurse, TUNE)]
    node = Node(juliet.jid, TUNE)
    for id_ in "1", "2":
        ok(node.publish(balcony, id_))
        for c in [balcony, *there]:
            assert items(node.next(c)) == [(id_, id_)]
    assert [events(c) for c in [balcony, *there]] == [[]] * 4
    for stage in stages:
        late = stage.client(nurse, TUNE)
        assert items(node.next(late)) == [("2", "2")]
        late.close()


def publish_large_items(stage, nodes):
    """Returns the account. Each item has 1 KB of text, and over 10 KB as a tree."""
    account = stage.server.account()
    publisher = stage.client(account)
    for node in nodes:
        ok(publisher.iq("set", "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='%s'>"
                        "<item id='1'><x xmlns='urn:x'>%s</x></item></publish></pubsub>" %
                        (node, "<a/>" * 250)))
    return account


def test_last_items_wait_for_their_acknowledgement_without_a_tree(stages, connect):
    s, nodes = stages[1].server, ["urn:example:%d" % k for k in range(4)]
    juliet, romeo = publish_large_items(stages[0], nodes), s.account()
    s.ctl("roster", "subscription", juliet.jid, romeo.jid, "both")
    c = connect(romeo, server=s)
    c.send("<enable xmlns='%s'/>" % NS.SM)
    c.until(lambda e: name(e) == "enabled")
    Stage.appear(c, *nodes)
    for _ in nodes:
        c.until(lambda e: child(e, "event", EVENT) is not None)
    assert 4000 < metric(s, 'memory_charged_bytes{use="queues"}') < 25000


def test_a_lost_node_takes_nothing_along(stages):
    """The nodes of the service that were at home there, and their subscribers, are as before."""
    owner, reader = stages[0].person(), stages[1].person()
    nodes = [stages[0].node(owner) for _ in range(12)]       # some of them at home on each
    for n in nodes:
        ok(n.subscribe(reader))
        ok(n.publish(owner, "1"))
        assert items(n.next(reader)) == [("1", "1")]
    stages[2].server.kill()
    for stage in stages[:2]:
        until_sees(stage.server, c="unreachable")
    for n in nodes:
        ok(n.publish(owner, "2"))
        assert items(n.next(reader)) == [("2", "2")]
        assert items(ok(n.items(reader))) == [("1", "1"), ("2", "2")]
    assert events(reader) == []

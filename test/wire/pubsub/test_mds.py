"""XEP-0490 4: what a client has shown is published by the server."""

import pytest

import mk
from mk import child, name, to_str
from mk.pubsub import EVENT, Node, Stage, event, items, ok, refused

NODE, MARKERS = "urn:xmpp:mds:displayed:0", "urn:xmpp:chat-markers:0"
SHOWN = ("<displayed xmlns='%s'><stanza-id xmlns='urn:xmpp:sid:0' by='%s' id='%s'/></displayed>")


@pytest.fixture(scope="module")
def s():
    plugins = {"caps": {}, "pubsub": {}, "mds": {}, "mam": {}}
    s = mk.Server({"host_types": {"people": {"plugins": plugins}}}).start()
    yield s
    s.close()


@pytest.fixture
def people(s, connect):
    """Two clients of Juliet's that want to hear of it, and one of Romeo's."""
    stage, juliet = Stage(s, connect), s.account()
    return [stage.client(juliet, NODE, resource=r) for r in ("balcony", "chamber")] + [stage.person()]


def test_feature(s, people):
    """4.1"""
    assert "urn:xmpp:mds:server-assist:0" in people[0].disco(people[0].bare)


def test_published_and_stripped(s, people):
    """4.2, 5.2: the recipient, the archive and the other client do not see the element."""
    balcony, chamber, romeo = people
    balcony.send("<message to='%s' type='chat'><displayed xmlns='%s' id='the-msg-1'/>%s</message>" % (
        romeo.bare, MARKERS, SHOWN % (NODE, balcony.bare, "0423e3a9")))
    m = romeo.until(lambda e: name(e) == "message")
    assert child(m, "displayed", MARKERS) is not None and child(m, "displayed", NODE) is None, to_str(m)
    for c in balcony, chamber:
        m = c.until(lambda e: child(e, "event", EVENT) is not None)
        assert event(m).get("node") == NODE
        item = event(m)[0]
        assert item.get("id") == romeo.bare and item[0][0].get("id") == "0423e3a9", to_str(m)


def test_the_node_is_private(s, people):
    """5.2: also if the server has made it; and it has an item for each chat."""
    balcony, _, romeo = people
    node = Node(balcony.bare, NODE)
    for to, id_ in ((romeo.bare, "1"), ("room@rooms.example.org", "2"), (romeo.bare, "3")):
        balcony.send("<message to='%s'><displayed xmlns='%s' id='x'/>%s</message>" % (
            to, MARKERS, SHOWN % (NODE, balcony.bare, id_)))
    balcony.ping()
    assert [i for i, _ in items(ok(node.items(balcony)))] == ["room@rooms.example.org", romeo.bare]
    refused(node.items(romeo), "not-allowed", "closed-node")

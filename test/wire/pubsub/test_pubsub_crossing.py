"""XEP-0163 4.3.4: an item that is published just as a client comes online reaches it exactly once."""

import time

import pytest

from mk import child
from mk.pubsub import ENTRY, EVENT, PUBSUB, Node, hears, items, ok

TUNE = "http://jabber.org/protocol/tune"
MOOD = "http://jabber.org/protocol/mood"

pytestmark = pytest.mark.simulated(only=True)


def publication(id_):
    return "<iq type='set' id='%s'><pubsub xmlns='%s'><publish node='%s'><item id='%s'>%s</item></publish>" \
        "</pubsub></iq>" % (id_, PUBSUB, TUNE, id_, ENTRY % id_)


def heard(c):
    time.sleep(0.5)
    return [id_ for e in c.settle(c.bare) if child(e, "event", EVENT) is not None for id_, _ in items(e)]


def couple(pubsub, **config):
    """Juliet has a node. Romeo's client is not available, and the server knows that it wants that node."""
    juliet, romeo = pubsub.server.account(), pubsub.server.account()
    pubsub.server.ctl("roster", "subscription", juliet.jid, romeo.jid, "both")
    balcony, orchard = pubsub.client(juliet), pubsub.client(romeo, TUNE)
    ok(Node(juliet.jid, TUNE).create(balcony, **config))
    orchard.unavailable()
    return balcony, orchard


@pytest.mark.parametrize("count", [1, 3])
@pytest.mark.parametrize("config", [{}, {"max_items": 2, "notify_retract": "1"}], ids=["one", "several"])
def test_an_item_comes_once_and_the_newest_comes_last(pubsub, config, count):
    for pair in range(4):
        balcony, orchard = couple(pubsub, **config)
        for k in range(4):
            ids = ["%d-%d" % (k, n) for n in range(count)]
            steps = [(balcony, "".join(map(publication, ids))),
                     (orchard, "<presence>%s</presence>" % orchard.caps)]
            for c, text in steps[::-1] if k % 2 else steps:
                c.send(text)
            got = heard(orchard)
            assert got[-1:] == ids[-1:] and got == sorted(set(got)), (pair, k)
            orchard.unavailable()


def test_the_same_item_published_again_is_a_new_event(pubsub):
    balcony, orchard = couple(pubsub)
    node = Node(balcony.bare, TUNE)
    ok(node.publish(balcony, "1"))
    orchard.available(orchard.caps)
    assert heard(orchard) == ["1"]
    for _ in range(2):
        ok(node.publish(balcony, "1"))
        assert heard(orchard) == ["1"]


@pytest.mark.parametrize("how", ["presence", "capabilities", "subscription", "contact"])
def test_a_client_that_asks_again_gets_an_item_that_it_has_had_as_an_event(pubsub, how):
    balcony, orchard = couple(pubsub, send_last_published_item="on_sub_and_presence")
    node = Node(balcony.bare, TUNE)
    orchard.available(orchard.caps)
    ok(node.publish(balcony, "1"))
    assert heard(orchard) == ["1"]
    if how == "presence":
        orchard.unavailable()
        orchard.available(orchard.caps)
    elif how == "capabilities":
        pubsub.announce(orchard, TUNE, MOOD)
    elif how == "subscription":
        ok(node.subscribe(orchard, orchard.jid))
    else:
        for state in "none", "both":
            pubsub.server.ctl("roster", "subscription", balcony.bare, orchard.bare, state)
    assert items(hears(orchard)) == [("1", "1")]

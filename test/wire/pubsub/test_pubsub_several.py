"""XEP-0060 6.1.6: an address has several subscriptions to a node."""

import pytest

from mk import child, children
from mk.play import is_as
from mk.pubsub import OWNER, PUBSUB, Node, fields, hears, items, ok, options, refused

LATER = "2999-01-%02dT00:00:00Z"


@pytest.fixture
def hamlet(pubsub):
    return pubsub.person()


@pytest.fixture
def francisco(pubsub):
    return pubsub.person()


def subscribe(node, who, **values):
    return ok(node.subscribe(who, after=options(**values) if values else ""))[0][0].get("subid")


@pytest.fixture
def twice(pubsub, hamlet, francisco):
    """A node, and the ids of Francisco's two subscriptions."""
    node = pubsub.node(hamlet, notify_retract=1)
    return node, [subscribe(node, francisco), subscribe(node, francisco, expire=LATER % 1)]


def subids(message):
    headers = child(message, "headers")
    return sorted(h.text for h in headers if h.get("name") == "SubID") if headers is not None else []


def listed(node, who, xmlns=PUBSUB, after=""):
    a = ok(node.do(who, "subscriptions", type_="get", xmlns=xmlns, after=after))
    return sorted(s.get("subid") for s in children(a[0][0], "subscription"))


def test_other_options_make_another_one(pubsub, twice, hamlet, francisco):
    """5.6, 8.8.1. Who asks again for what he has gets no third one."""
    node, ids = twice
    assert PUBSUB + "#multi-subscribe" in francisco.disco(pubsub.service)
    assert [subscribe(node, francisco), subscribe(node, francisco, expire=LATER % 1)] == ids
    assert listed(node, francisco) == listed(node, hamlet, OWNER) == sorted(set(ids)) and len(set(ids)) == 2
    for day in range(2, 16):
        subscribe(node, francisco, expire=LATER % day)
    refused(node.subscribe(francisco, after=options(deliver=0)), "policy-violation", "too-many-subscriptions")


def test_one_event_names_them(twice, hamlet, francisco):
    """7.1.2.4, 7.2.2.2"""
    node, ids = twice
    subscribe(node, francisco, deliver=0)
    ok(node.publish(hamlet, "1"))
    ok(node.retract(hamlet, "1"))
    for what in "item", "retract":
        m = hears(francisco)
        is_as(m, """
<message from='%s' to='%s'>
  <event xmlns='http://jabber.org/protocol/pubsub#event'><items node='%s'><%s id='1'/></items></event>
  <headers xmlns='http://jabber.org/protocol/shim'/>
</message>""" % (node.at, francisco.bare, node.node, what))
        assert subids(m) == sorted(ids)


def test_requests_name_one(twice, hamlet, francisco):
    """6.2.3.1, 6.3.4.4, 6.5.9.1"""
    node, ids = twice
    me = "jid='%s'" % francisco.bare
    for a in (node.unsubscribe(francisco), node.do(francisco, "options", me, type_="get"),
              node.items(francisco)):
        refused(a, "bad-request", "subid-required")
    refused(node.unsubscribe(francisco, more="subid='no'"), "not-acceptable", "invalid-subid")
    ok(node.items(francisco, "subid='%s'" % ids[1]))
    assert fields(ok(node.do(francisco, "options", me + " subid='%s'" % ids[1], type_="get")))["expire"]
    ok(node.unsubscribe(francisco, more="subid='%s'" % ids[0]))
    ok(node.publish(hamlet, "1"))
    m = hears(francisco)
    assert (items(m), subids(m)) == ([("1", "1")], [])
    third = subscribe(node, francisco, deliver=0)
    assert listed(node, francisco) == sorted([ids[1], third])


def test_an_owner_ends_one_or_all(twice, hamlet, francisco):
    """8.8.2"""
    node, ids = twice
    third = subscribe(node, francisco, deliver=0)
    for which, left in ("subid='%s'" % ids[1], [ids[0], third]), ("", []):
        ok(node.do(hamlet, "subscriptions", xmlns=OWNER,
                   inside="<subscription jid='%s' subscription='none' %s/>" % (francisco.bare, which)))
        assert listed(node, francisco) == sorted(left)


def test_a_page_has_all_of_an_address(twice, hamlet, francisco):
    node, ids = twice
    client = ok(node.subscribe(francisco, francisco.jid))[0][0].get("subid")
    page = "<set xmlns='http://jabber.org/protocol/rsm'><max>1</max>%s</set>"
    assert listed(node, hamlet, OWNER, page % "") == sorted(ids)
    assert listed(node, hamlet, OWNER, page % ("<after>%s</after>" % francisco.bare)) == [client]


def test_an_account_has_one_for_an_address(hamlet, francisco):
    node = Node(hamlet.bare, "urn:mk:letters")
    ok(node.create(hamlet, access_model="open"))
    assert subscribe(node, francisco) == subscribe(node, francisco, deliver=0)

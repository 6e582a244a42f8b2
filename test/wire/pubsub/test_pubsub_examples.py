"""XEP-0060: examples of a server's behaviour that the other files have no story for, with the forms as they
stand there."""

import re

import pytest

from mk import child
from mk.pubsub import ENTRY, OWNER, PUBSUB, Node, Stage, fields, form, items, ok, refused
from mk.server import DOMAIN

COMMAND = "<command xmlns='http://jabber.org/protocol/commands' node='%s#get-pending'" % PUBSUB

# 8.1.3, 8.2.4
CONFIG = {
    "title": "Princely Musings (Atom)", "deliver_notifications": 1, "deliver_payloads": 1, "persist_items": 1,
    "max_items": 10, "item_expire": 604800, "access_model": "open", "publish_model": "publishers",
    "purge_offline": 0, "send_last_published_item": "never", "presence_based_delivery": "false",
    "notification_type": "headline", "notify_config": 0, "notify_delete": 0, "notify_retract": 0,
    "notify_sub": 0, "max_payload_size": 1028, "type": "urn:example:e2ee:bundle",
    "body_xslt": "http://jabxslt.jabberstudio.org/atom_body.xslt"}
# 6.3.5, 6.3.7
OPTIONS = {"deliver": 1, "digest": 0, "include_body": "false", "show-values": ["chat", "online", "away"]}


@pytest.fixture
def hamlet(pubsub):
    return pubsub.person()


@pytest.fixture
def francisco(pubsub):
    return pubsub.person()


def test_features(pubsub, francisco):
    """5.1, 6.3.1, 7.1.4, 7.1.5, 8.1.3"""
    assert {PUBSUB} | {PUBSUB + "#" + f for f in (
        "subscription-options", "auto-create", "publish-options", "create-and-configure", "rsm",
        "publish")} <= francisco.disco(pubsub.service)


def test_whole_configuration(pubsub, hamlet):
    node = pubsub.node(hamlet, **CONFIG)
    got = node.config(hamlet)
    assert got["item_expire"] == ["604800"] and got["max_payload_size"] == ["1028"]
    ok(node.configure(hamlet, **dict(CONFIG, access_model="roster",
                                     roster_groups_allowed=["friends", "servants", "courtiers"])))
    assert node.config(hamlet)["roster_groups_allowed"] == ["friends", "servants", "courtiers"]


def test_subscribe_and_configure(pubsub, hamlet, francisco):
    """6.3.7: the answer has the resulting options."""
    node, options = pubsub.node(hamlet), "<options>%s</options>" % form("subscribe_options", OPTIONS)
    a = ok(node.subscribe(francisco, after=options))
    assert child(a[0], "subscription").get("subscription") == "subscribed"
    assert fields(child(a[0], "options"))["deliver"] == ["1"]
    refused(node.subscribe(francisco, after=options.replace("<options", "<options node='x'")),
            "bad-request")
    ok(node.do(francisco, "options", "jid='%s'" % francisco.bare, form("subscribe_options", OPTIONS)))


def test_nothing_there(pubsub, hamlet, francisco):
    """6.5.7, 6.5.9.12: an empty list."""
    node = pubsub.node(hamlet)
    for a in node.items(francisco, "max_items='2'"), node.items(francisco, inside="<item id='no'/>"):
        assert child(ok(a)[0], "items").get("node") == node.node and items(a) == []
    refused(pubsub.node().do(francisco, "options", "jid='%s'" % francisco.bare, type_="get"),
            "item-not-found")
    refused(pubsub.node().unsubscribe(francisco), "item-not-found")


def test_singleton(pubsub, hamlet):
    """12.20"""
    node = pubsub.node(hamlet)
    for text in "one", "two":
        ok(node.publish(hamlet, "current", "<x xmlns='urn:x'>%s</x>" % text))
    assert items(ok(node.items(hamlet))) == [("current", "two")]


def test_who_may_ask_who_waits(pubsub, hamlet, francisco):
    """8.7.3"""
    node = pubsub.node(hamlet, access_model="authorize")

    def ask(who, name):
        session = ok(who.iq("set", COMMAND + " action='execute'/>", to=pubsub.service))[0].get("sessionid")
        return who.iq("set", COMMAND + " sessionid='%s'><x xmlns='jabber:x:data' type='submit'>"
                      "<field var='pubsub#node'><value>%s</value></field></x></command>" % (session, name),
                      to=pubsub.service)
    refused(ask(francisco, node.node), "forbidden")
    refused(ask(hamlet, "no"), "item-not-found")
    assert ok(ask(hamlet, node.node))[0].get("status") == "completed"


def test_approval_at_an_account(pubsub, hamlet, francisco):
    """6.1.4, 8.6, 6.1.7: the owner is asked, and the subscriber gets answer and last item, also if the
    client has announced no interest."""
    node = Node(hamlet.bare, "urn:mk:letters")
    ok(node.create(hamlet, access_model="authorize"))
    ok(node.publish(hamlet, "1"))
    assert ok(node.subscribe(francisco))[0][0].get("subscription") == "pending"
    m = hamlet.until(lambda e: e.get("from") == hamlet.bare and child(e, "x") is not None)
    answer = {k: v for k, v in fields(m).items() if k not in ("FORM_TYPE", "allow")}
    hamlet.send("<message to='%s' id='%s'>%s</message>" % (
        hamlet.bare, m.get("id"), form("subscribe_authorization", dict(answer, allow="true"))))
    assert node.next(francisco).get("subscription") == "subscribed"
    assert items(node.next(francisco)) == [("1", "1")]


def test_limits(make_server, connect):
    """6.1.3.9, 8.1.1: what a server does not allow."""
    s = make_server({"host_types": {"people": {"plugins": {"pubsub": {
        "max_subscriptions": 1, "max_nodes": 2, "create": "admins", "admins": ["hamlet@" + DOMAIN]}}}}})
    stage = Stage(s, connect)
    hamlet, francisco = connect(s.account("hamlet"), server=s), stage.person()
    refused(stage.node().create(francisco), "forbidden")
    one, two = stage.node(hamlet), stage.node(hamlet)
    ok(one.subscribe(francisco))
    refused(two.subscribe(francisco), "policy-violation", "too-many-subscriptions")
    for k in range(2):
        ok(Node(francisco.bare, "urn:x:%d" % k).publish(francisco, "1"))
    refused(Node(francisco.bare, "urn:x:2").publish(francisco, "1"), "not-allowed", "max-nodes-exceeded")
    assert re.search(r'pubsub_refused_total\{[^}]*\} [1-9]', s.ctl("metrics").stdout)


def test_quota(make_server, connect):
    """An account stores so many bytes; what goes makes room."""
    s = make_server({"host_types": {"people": {"plugins": {"pubsub": {"quota": 3000}}}}})
    c, large = Stage(s, connect).person(), ENTRY % ("x" * 1000)
    node = Node(c.bare, "urn:x:1")
    for id_ in "1", "2":
        ok(node.publish(c, id_, large, max_items=10))
    refused(Node(c.bare, "urn:x:2").publish(c, "1", large), "resource-constraint")
    ok(node.publish(c, "2", large))
    ok(node.retract(c, "1"))
    ok(Node(c.bare, "urn:x:2").publish(c, "1", large))
    refused(node.publish(c, "3", large), "resource-constraint")
    ok(Node(c.bare, "urn:x:2").do(c, "purge", xmlns=OWNER))
    ok(node.publish(c, "3", large))

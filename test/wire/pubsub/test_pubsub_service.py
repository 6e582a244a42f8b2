"""XEP-0060 6 to 8.5: what subscribers, publishers and owners do with a node of the service."""

import pytest

import mk
from mk import NS, child, to_str
from mk.pubsub import ENTRY, OWNER, PUBSUB, Node, fields, items, ok, refused


@pytest.fixture
def hamlet(pubsub):
    return pubsub.person()


@pytest.fixture
def francisco(pubsub):
    return pubsub.person()


# ---- 8.1: creating ---------------------------------------------------------------------------

def test_create(pubsub, hamlet, francisco):
    """8.1.1, 8.1.2: the creator is the owner, and a name is given once."""
    node = pubsub.node()
    ok(node.create(hamlet))
    refused(node.create(francisco), "conflict")
    assert node.config(hamlet)["access_model"] == ["open"]
    refused(node.do(francisco, "configure", type_="get", xmlns=OWNER), "forbidden")


def test_instant_node(pubsub, hamlet):
    """8.1.1: the answer names it."""
    a = ok(hamlet.iq("set", "<pubsub xmlns='%s'><create/></pubsub>" % PUBSUB, to=pubsub.service))
    name = a[0][0].get("node")
    ok(Node(pubsub.service, name).publish(hamlet, "1"))


def test_create_and_configure(pubsub, hamlet):
    """8.1.3"""
    node = pubsub.node(hamlet, title="Princely Musings (Atom)", access_model="whitelist",
                       max_items="max", item_expire=604800, notify_retract="true")
    config = node.config(hamlet)
    assert config["title"] == ["Princely Musings (Atom)"]
    assert config["access_model"] == ["whitelist"] and config["max_items"] == ["max"]
    assert config["item_expire"] == ["604800"] and config["notify_retract"] == ["1"]
    refused(pubsub.node().create(hamlet, access_model="closed"), "not-acceptable", "unsupported-access-model")
    a = pubsub.node().do(hamlet, "create", after="<configure node='other'/>")
    refused(a, "bad-request")


def test_how_many_subscribers(pubsub, hamlet, francisco):
    """5.4: a node tells it, unless some may wait for approval."""
    for model, expected in ("open", ["2"]), ("authorize", None):
        node = pubsub.node(hamlet, access_model=model)
        for c in (hamlet, francisco):
            ok(node.subscribe(c))
        a = ok(hamlet.iq("get", "<query xmlns='%s' node='%s'/>" % (NS.DISCO_INFO, node.node), to=node.at))
        assert fields(a).get("num_subscribers") == expected


# ---- 8.2, 8.3: configuring ---------------------------------------------------------------------

def test_configure(pubsub, hamlet, francisco):
    """8.2: an incomplete form changes what it has; cancel changes nothing."""
    node = pubsub.node(hamlet, title="Old", notify_config="1")
    ok(node.subscribe(francisco))
    ok(node.configure(hamlet, title="New"))
    e = node.next(francisco)
    assert e.tag.endswith("configuration") and fields(e)["title"] == ["New"]
    assert node.config(hamlet)["notify_config"] == ["1"]
    ok(node.do(hamlet, "configure", inside="<x xmlns='jabber:x:data' type='cancel'/>", xmlns=OWNER))
    assert node.config(hamlet)["title"] == ["New"]
    refused(node.configure(francisco, title="Mine"), "forbidden")
    refused(node.configure(hamlet, max_items="many"), "not-acceptable")
    refused(node.do(hamlet, "configure", inside=mk.pubsub.form("other", {}), xmlns=OWNER), "bad-request")
    refused(Node(pubsub.service, "").do(hamlet, "configure", type_="get", xmlns=OWNER),
            "bad-request", "nodeid-required")
    refused(pubsub.node().do(hamlet, "configure", type_="get", xmlns=OWNER), "item-not-found")


def test_default_configuration(pubsub, hamlet):
    """8.3"""
    a = hamlet.iq("get", "<pubsub xmlns='%s'><default/></pubsub>" % OWNER, to=pubsub.service)
    assert fields(ok(a))["node_type"] == ["leaf"]


# ---- 7.1: publishing -----------------------------------------------------------------------------

def test_publish(pubsub, hamlet, francisco):
    """7.1.1, 7.1.2: with an id and without one; subscribers get the payload."""
    node = pubsub.node(hamlet)
    ok(node.subscribe(francisco))
    a = ok(node.publish(hamlet, "bnd81g37d61f49fgn581", ENTRY % "Soliloquy"))
    assert child(a[0], "publish").get("node") == node.node
    assert items(node.next(francisco)) == [("bnd81g37d61f49fgn581", "Soliloquy")]
    a = ok(node.publish(hamlet, None, ENTRY % "Alone"))
    made = a[0][0][0].get("id")
    assert made and items(node.next(francisco)) == [(made, "Alone")]
    assert items(ok(node.items(francisco))) == [("bnd81g37d61f49fgn581", "Soliloquy"), (made, "Alone")]


def test_notification_without_payload(pubsub, hamlet, francisco):
    """7.1.2.2"""
    node = pubsub.node(hamlet, deliver_payloads="0")
    ok(node.subscribe(francisco))
    ok(node.publish(hamlet, "1"))
    assert items(node.next(francisco)) == [("1", None)]
    assert items(ok(node.items(francisco))) == [("1", "1")]


def test_item_publisher(pubsub, hamlet, francisco):
    """7.1.2.3: it can't be forged."""
    node = pubsub.node(hamlet, itemreply="publisher")
    ok(node.subscribe(francisco))
    ok(node.do(hamlet, "publish", inside="<item id='1' publisher='%s'>%s</item>"
               % (francisco.bare, ENTRY % "x")))
    assert node.next(francisco)[0].get("publisher") == hamlet.jid
    assert ok(node.items(francisco))[0][0][0].get("publisher") == hamlet.jid


def test_published_again(pubsub, hamlet, francisco):
    """7.1.2, 12.1: it replaces the old one, and is the newest then."""
    node = pubsub.node(hamlet)
    for id_ in "1", "2":
        ok(node.publish(hamlet, id_))
    ok(node.publish(hamlet, "1", ENTRY % "again"))
    assert items(ok(node.items(francisco))) == [("2", "2"), ("1", "again")]


def test_full_node(pubsub, hamlet, francisco):
    """7.1.2.5, 7.1.3.4: the new one is told before the old one is retracted."""
    node = pubsub.node(hamlet, max_items=2, notify_retract=1)
    for id_ in "1", "2":
        ok(node.publish(hamlet, id_))
    ok(node.subscribe(francisco))
    ok(node.publish(hamlet, "3"))
    assert items(node.next(francisco)) == [("3", "3")]
    e = node.next(francisco)
    assert [(r.tag.split("}")[1], r.get("id")) for r in e] == [("retract", "1")]
    ok(node.configure(hamlet, publish_node_full="reject"))
    refused(node.publish(hamlet, "4"), "conflict", "node-full")
    ok(node.publish(hamlet, "3"))
    ok(node.configure(hamlet, publish_node_full="discard-oldest"))
    ok(node.publish(hamlet, "4"))
    assert items(node.next(francisco)) == [("3", "3")] and items(node.next(francisco)) == [("4", "4")]
    node.silent(francisco)
    ok(node.configure(hamlet, max_items=1))
    assert items(ok(node.items(hamlet))) == [("4", "4")]


def test_what_a_node_does_not_take(pubsub, hamlet, francisco):
    """7.1.3"""
    node = pubsub.node(hamlet, max_payload_size=100)
    refused(node.publish(francisco, "1"), "forbidden")
    refused(node.publish(hamlet, "1", ENTRY % ("x" * 100)), "not-acceptable", "payload-too-big")
    refused(node.publish(hamlet, "1", ENTRY % "x" * 2), "bad-request", "invalid-payload")
    refused(node.publish(hamlet, "1", ""), "bad-request", "payload-required")
    refused(node.do(hamlet, "publish"), "bad-request", "item-required")
    refused(Node(pubsub.service, "").publish(hamlet, "1"), "bad-request", "nodeid-required")


def test_the_type_of_a_node_is_not_the_namespace_of_its_payloads(pubsub, hamlet):
    ok(pubsub.node(hamlet, type="urn:xmpp:pubsub-social-feed:1").publish(hamlet, "1"))


def test_transient_notifications(pubsub, hamlet, francisco):
    """4.3, 7.1.3.7: an event without an item."""
    node = pubsub.node(hamlet, persist_items=0, deliver_payloads=0)
    ok(node.subscribe(francisco))
    refused(node.publish(hamlet, "1"), "bad-request", "item-forbidden")
    ok(node.do(hamlet, "publish"))
    e = node.next(francisco)
    assert e.tag.endswith("items") and len(e) == 0
    refused(node.items(francisco), "feature-not-implemented", "unsupported", "persistent-items")
    refused(node.retract(hamlet, "1"), "feature-not-implemented", "unsupported", "persistent-items")


def test_publish_options(pubsub, hamlet):
    """7.1.5: preconditions; a node that isn't there gets them."""
    node = pubsub.node()
    ok(node.publish(hamlet, "1", access_model="presence", max_items="max"))
    assert node.config(hamlet)["access_model"] == ["presence"]
    ok(node.publish(hamlet, "2", access_model="presence"))
    refused(node.publish(hamlet, "3", access_model="open"), "conflict", "precondition-not-met")
    refused(node.publish(hamlet, "3", colour="red"), "conflict", "precondition-not-met")
    assert [i for i, _ in items(ok(node.items(hamlet)))] == ["1", "2"]


# ---- 7.2, 8.4, 8.5: retracting, deleting, purging ------------------------------------------------

def test_retract(pubsub, hamlet, francisco):
    """7.2"""
    node = pubsub.node(hamlet)
    ok(node.subscribe(francisco))
    for id_ in "1", "2":
        ok(node.publish(hamlet, id_))
        node.next(francisco)
    refused(node.retract(francisco, "1"), "forbidden")
    ok(node.retract(hamlet, "1"))
    node.silent(francisco)
    ok(node.retract(hamlet, "2", "notify='true'"))
    assert node.next(francisco)[0].get("id") == "2"
    assert items(ok(node.items(hamlet))) == []
    refused(node.retract(hamlet, "2"), "item-not-found")
    refused(node.do(hamlet, "retract"), "bad-request", "item-required")
    refused(Node(pubsub.service, "").retract(hamlet, "2"), "bad-request", "nodeid-required")
    refused(pubsub.node().retract(hamlet, "2"), "item-not-found")


def test_delete_with_redirection(pubsub, hamlet, francisco):
    """8.4: also who waits for approval is told; a new node of that name is empty."""
    node = pubsub.node(hamlet, access_model="authorize")
    ok(node.publish(hamlet, "1"))
    ok(node.subscribe(francisco))
    refused(node.do(francisco, "delete", xmlns=OWNER), "forbidden")
    ok(node.do(hamlet, "delete", inside="<redirect uri='xmpp:hamlet@denmark.lit?;node=blog'/>",
               xmlns=OWNER))
    e = node.next(francisco)
    assert e.get("node") == node.node and e[0].get("uri") == "xmpp:hamlet@denmark.lit?;node=blog"
    refused(node.items(hamlet), "item-not-found")
    refused(node.do(hamlet, "delete", xmlns=OWNER), "item-not-found")
    ok(node.create(hamlet))
    assert items(ok(node.items(hamlet))) == []


def test_purge(pubsub, hamlet, francisco):
    """8.5: one notification for all items."""
    node = pubsub.node(hamlet, notify_retract=1)
    for id_ in "1", "2":
        ok(node.publish(hamlet, id_))
    ok(node.subscribe(francisco))
    refused(node.do(francisco, "purge", xmlns=OWNER), "forbidden")
    ok(node.do(hamlet, "purge", xmlns=OWNER))
    assert node.next(francisco).tag.endswith("purge")
    node.silent(francisco)
    assert items(ok(node.items(hamlet))) == []
    ok(node.configure(hamlet, persist_items=0))
    refused(node.do(hamlet, "purge", xmlns=OWNER), "feature-not-implemented", "unsupported",
            "persistent-items")


# ---- 6.5: retrieving items -----------------------------------------------------------------------

def test_retrieve_items(pubsub, hamlet, francisco):
    """6.5: all, the newest, by id in the order asked for, in pages."""
    node = pubsub.node(hamlet, max_items=20)
    for id_ in "abcde":
        ok(node.publish(hamlet, id_))

    def ids(*a, **kw):
        return "".join(i for i, _ in items(ok(node.items(francisco, *a, **kw))))
    assert ids() == "abcde"
    assert ids("max_items='2'") == "de"
    assert ids(inside="<item id='d'/><item id='no'/><item id='b'/>") == "db"
    rsm = "<set xmlns='http://jabber.org/protocol/rsm'><max>2</max>%s</set>"
    a = ok(node.items(francisco, after=rsm % ""))
    page = child(a[0], "set")
    assert [i for i, _ in items(a)] == ["a", "b"]
    assert (child(page, "first").get("index"), child(page, "first").text, child(page, "last").text,
            child(page, "count").text) == ("0", "a", "b", "5")
    assert ids(after=rsm % "<after>b</after>") == "cd"
    assert ids(after=rsm % "<before/>") == "de"
    assert ids(after=rsm % "<before>d</before>") == "bc"
    refused(node.items(francisco, after=rsm % "<after>no</after>"), "item-not-found")
    refused(node.items(francisco, "max_items='-1'"), "bad-request")
    assert items(ok(node.items(francisco, "max_items='1'", "<item id='a'/>"))) == [("a", "a")]
    refused(pubsub.node().items(francisco), "item-not-found")


@pytest.mark.parametrize("model,condition,special", [
    ("presence", "not-authorized", "presence-subscription-required"),
    ("roster", "not-authorized", "not-in-roster-group"),
    ("authorize", "not-authorized", "not-subscribed"),
    ("whitelist", "not-allowed", "closed-node")])
def test_access_models(pubsub, hamlet, francisco, model, condition, special):
    """4.5, 6.1.3, 6.5.9"""
    node = pubsub.node(hamlet, access_model=model)
    ok(node.publish(hamlet, "1"))
    refused(node.items(francisco), condition, special)
    if model != "authorize":
        refused(node.subscribe(francisco), condition, special)
    ok(node.affiliate(hamlet, f=(francisco, "member")))
    assert items(ok(node.items(francisco))) == [("1", "1")]
    ok(node.subscribe(francisco))


# ---- errors in general ---------------------------------------------------------------------------

def test_what_nobody_knows(pubsub, hamlet):
    for xmlns in PUBSUB, OWNER:
        refused(hamlet.iq("set", "<pubsub xmlns='%s'><fly/></pubsub>" % xmlns, to=pubsub.service),
                "feature-not-implemented")
        refused(hamlet.iq("get", "<pubsub xmlns='%s'/>" % xmlns, to=pubsub.service), "bad-request")


def test_event_types_of_messages(pubsub, hamlet, francisco):
    """12.7: headlines are stored for nobody; 7.1.2: each message has an id."""
    node = pubsub.node(hamlet)
    ok(node.subscribe(francisco))
    ok(node.publish(hamlet, "1"))
    m = francisco.until(lambda e: child(e, "event") is not None)
    assert m.get("type") == "headline" and m.get("id"), to_str(m)
    ok(node.configure(hamlet, notification_type="normal"))
    ok(node.publish(hamlet, "2"))
    m = francisco.until(lambda e: child(e, "event") is not None)
    assert m.get("type") in (None, "normal") and items(m) == [("2", "2")]

"""XEP-0060: what depends on the presence of subscribers and publishers."""

import time

import pytest

from mk import child, name
from mk.pubsub import EVENT, OWNER, Node, Stage, event, fields, form, hears, items, ok, options, refused


@pytest.fixture
def hamlet(pubsub):
    return pubsub.person()


@pytest.fixture
def francisco(pubsub):
    return pubsub.person()


@pytest.fixture(params=["service", "account"])
def make(request, pubsub, hamlet):
    """Makes an open node of Hamlet's."""
    def node(**config):
        n = pubsub.node() if request.param == "service" else Node(hamlet.bare, "urn:mk:letters")
        ok(n.create(hamlet, access_model="open", max_items=10, **config))
        return n
    return node


def another(stage, c):
    return stage.connect(c.account, server=stage.server, presence="")


def ended(owner):
    """Whose subscription the owner hears the end of next."""
    return event(owner.until(lambda e: child(e, "event", EVENT) is not None
                             and event(e).get("subscription") == "none")).get("jid")


def subscribers(node, owner):
    return {s.get("jid") for s in ok(node.do(owner, "subscriptions", type_="get", xmlns=OWNER))[0][0]}


def retracted(c):
    m = c.until(lambda e: any(name(x) == "retract" for x in e.iter()))
    return event(m)[0].get("id")


def shows(*values):
    return options(**{"show-values": list(values)})


def test_a_temporary_subscription(pubsub, make, hamlet, francisco):
    """12.4: that of a client ends with it, that of an account with its last client."""
    node, second = make(notify_sub=1), another(pubsub, francisco)
    ok(node.subscribe(hamlet))
    ok(node.subscribe(francisco))
    me = "jid='%s'" % francisco.bare
    ok(node.do(francisco, "options", me, form("subscribe_options", {"expire": "presence"})))
    assert fields(ok(node.do(francisco, "options", me, type_="get")))["expire"] == ["presence"]
    ok(node.subscribe(francisco, francisco.jid, options(expire="presence")))
    francisco.kill()
    assert ended(hamlet) == francisco.jid
    assert subscribers(node, hamlet) == {hamlet.bare, francisco.bare}
    second.unavailable()
    assert ended(hamlet) == francisco.bare
    assert subscribers(node, hamlet) == {hamlet.bare}


def test_all_subscriptions_are_temporary(pubsub, make, hamlet, francisco):
    """12.4: also those from before."""
    node, away, late = make(notify_sub=1), pubsub.person(), pubsub.person()
    for c in francisco, away:
        ok(node.subscribe(c))
    away.close()
    ok(node.configure(hamlet, tempsub="true"))
    assert ended(hamlet) == away.bare
    ok(node.subscribe(late))
    assert subscribers(node, hamlet) == {francisco.bare, late.bare}
    for c in late, francisco:
        c.close()
        assert ended(hamlet) == c.bare


def test_items_go_with_their_publisher(pubsub, make, hamlet, francisco):
    """purge_offline: those of the client that goes, and no others."""
    node, second = make(purge_offline=1), another(pubsub, hamlet)
    ok(node.subscribe(francisco))
    for c, id_ in (second, "1"), (hamlet, "2"), (second, "3"), (second, "4"), (hamlet, "4"):
        ok(node.publish(c, id_))
    second.kill()
    assert [retracted(francisco), retracted(francisco)] == ["1", "3"]
    assert items(ok(node.items(francisco))) == [("2", "2"), ("4", "4")]
    hamlet.unavailable()
    assert [retracted(francisco), retracted(francisco)] == ["2", "4"]


def test_show_values(pubsub, make, hamlet, francisco):
    """6.3: each client gets what is published while it shows one of them."""
    node, second = make(), another(pubsub, francisco)
    refused(node.subscribe(francisco, after=shows("busy")), "bad-request", "invalid-options")
    a = ok(node.subscribe(francisco, after=shows("chat", "online", "away")))
    assert fields(a)["show-values"] == ["online", "chat", "away"]
    francisco.available("<show>dnd</show>")
    ok(node.publish(hamlet, "1"))
    m = hears(second)
    assert items(m) == [("1", "1")] and "meerkat" not in "".join(e.tag for e in m)
    node.silent(francisco)
    francisco.available("<show>away</show>")
    ok(node.publish(hamlet, "2"))
    assert items(hears(francisco)) == items(hears(second)) == [("2", "2")]


def test_the_last_item_for_who_comes_online(pubsub, hamlet, francisco):
    """6.1.7: with the first presence that the service gets."""
    node = pubsub.node(hamlet, send_last_published_item="on_sub_and_presence", notify_sub=1)
    fence = pubsub.node(hamlet, tempsub=1, notify_sub=1)
    ok(node.subscribe(francisco))
    ok(fence.subscribe(francisco))
    ok(node.publish(hamlet, "1"))
    assert child(hears(francisco), "delay") is None
    for _ in range(2):
        francisco.send("<presence to='%s'/>" % node.at)
        m = hears(francisco)
        assert items(m) == [("1", "1")] and child(m, "delay") is not None
        francisco.send("<presence to='%s' type='unavailable'/>" % node.at)
    assert ended(hamlet) == francisco.bare


def test_nobody_tells_it_for_another(pubsub, make, hamlet, francisco):
    """What the plugin tells its nodes counts only if it is from the plugin."""
    node = make(tempsub=1)
    ok(node.subscribe(francisco))
    hamlet.send("<message to='%s' type='headline'><presence xmlns='urn:meerkat:pubsub' node='%s' jid='%s' "
                "show='0'/></message>" % (node.at, node.node, francisco.bare))
    ok(node.publish(hamlet, "1"))
    assert subscribers(node, hamlet) == {francisco.bare}


def test_a_crash_leaves_nothing(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"pubsub": {"presence_check": "100ms"}}}}})
    stage = Stage(s, connect)
    hamlet, francisco = stage.person(), stage.person()
    nodes = [stage.node(hamlet, purge_offline=1, tempsub=1), Node(hamlet.bare, "urn:mk:letters")]
    ok(nodes[1].create(hamlet, purge_offline=1, tempsub=1, access_model="open"))
    for n in nodes:
        ok(n.publish(hamlet, "1"))
        ok(n.subscribe(francisco))
    s.restart(hard=True)
    hamlet = another(stage, hamlet)
    deadline = time.monotonic() + 30
    while any(items(ok(n.items(hamlet))) or subscribers(n, hamlet) for n in nodes):
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_subscribers_of_another_server(network, connect):
    """Nodes know of them what they send to the service, or to the account."""
    here, there = (Stage(network.server(d, plugins={"pubsub": {}, "caps": {}}), connect)
                   for d in ("a.test", "b.test"))
    network.start()
    hamlet, francisco = here.person(), there.person()
    own = Node(hamlet.bare, "urn:mk:letters")
    ok(own.create(hamlet, access_model="open", tempsub=1, notify_sub=1))
    node = here.node(hamlet, send_last_published_item="on_sub_and_presence", notify_sub=1)
    ok(node.subscribe(francisco, after=shows("online")))
    ok(own.subscribe(francisco))
    ok(node.publish(hamlet, "1"))
    assert items(hears(francisco)) == [("1", "1")]         # nothing is known yet
    francisco.send("<presence to='%s'><show>dnd</show></presence>" % node.at)
    assert child(hears(francisco), "delay") is not None
    ok(node.publish(hamlet, "2"))
    francisco.send("<presence to='{0}' type='unavailable'/><presence to='{0}'/>".format(node.at))
    assert child(hears(francisco), "delay") is not None    # the last item again, and no event before it
    ok(node.publish(hamlet, "3"))
    assert items(hears(francisco)) == [("3", "3")]
    ok(node.configure(hamlet, tempsub=1))
    francisco.send("<presence to='%s'/>" % hamlet.bare)
    francisco.close()
    assert ended(hamlet) == ended(hamlet) == francisco.bare
    assert subscribers(node, hamlet) == subscribers(own, hamlet) == set()

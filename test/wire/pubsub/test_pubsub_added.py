"""Subscribers whom an owner adds (XEP-0060 8.8.2), and rows of releases that did not record that."""

import contextlib
import sqlite3

import pytest

from mk.pubsub import OWNER, Node, Stage, hears, items, ok, refused

CLOSED = ["presence", "roster", "whitelist"]


def add(node, owner, c):
    return node.do(owner, "subscriptions", xmlns=OWNER,
                   inside="<subscription jid='%s' subscription='subscribed'/>" % c.bare)


def subscribers(node, owner):
    return [e.get("jid") for e in ok(node.do(owner, "subscriptions", type_="get", xmlns=OWNER))[0][0]]


def next_item(c):
    return items(c.until(items))[0][0]


@pytest.fixture
def site(make_server, connect):
    return Stage(make_server({"storage": {"default": "sqlite", "backends": None}}), connect)


def restart_with(site, statement, *clients):
    """Returns new clients of the same accounts."""
    site.server.stop(hang_up=True)
    with contextlib.closing(sqlite3.connect(site.server.path("data", "meerkat.db"))) as db, db:
        assert db.execute(statement).rowcount
    site.server.start()
    return [site.client(c.account) for c in clients]


@pytest.mark.parametrize("model", CLOSED)
def test_an_added_subscriber_gets_events_until_he_is_banned(pubsub, model):
    anna, bob = pubsub.person(), pubsub.person()
    node = pubsub.node(anna, access_model=model)
    ok(add(node, anna, bob))
    ok(node.publish(anna, "1"))
    assert next_item(bob) == "1" and node.items(bob).get("type") == "error"
    ok(node.affiliate(anna, bob=(bob, "outcast")))
    refused(add(node, anna, bob), "not-acceptable")
    assert subscribers(node, anna) == []


def test_a_personal_node_takes_only_readers(pubsub):
    anna, bob = pubsub.person(), pubsub.person()
    node = Node(anna.bare, "notes")
    ok(node.create(anna))
    refused(add(node, anna, bob), "not-acceptable")
    ok(node.affiliate(anna, bob=(bob, "member")))
    ok(add(node, anna, bob))


def test_subscribers_are_found_among_many_affiliations(pubsub):
    anna, bob, eve = (pubsub.person() for _ in range(3))
    collection = pubsub.node(anna, node_type="collection")
    node = pubsub.node(anna, collection=collection.node)
    ok(node.do(anna, "affiliations", xmlns=OWNER, inside="".join(
        "<affiliation jid='%d@%s' affiliation='member'/>" % (k, anna.domain) for k in range(40))))
    for c in bob, eve:
        ok(collection.subscribe(c))
    for affiliation in "outcast", "none":
        ok(node.affiliate(anna, eve=(eve, affiliation)))
        ok(node.publish(anna, affiliation))
    assert (next_item(bob), next_item(eve)) == ("outcast", "none")


def test_older_subscriptions_are_kept_and_named(site):
    def findings():
        return " ".join(site.server.ctl("check", "--local", check=False).stdout.split())

    anna, bob = site.person(), site.person()
    nodes = {model: site.node(anna, access_model=model) for model in CLOSED}
    for node in nodes.values():
        ok(add(node, anna, bob))
    anna, bob = restart_with(site, "UPDATE pubsub_subscription SET origin = NULL", anna, bob)
    named = findings()
    for model, node in nodes.items():
        ok(node.publish(anna, model))
        assert subscribers(node, anna) == [bob.bare]
        assert "%s is subscribed to the node '%s' without the right to read it, and %s" % (
            bob.bare, node.node, "still gets" if model == "whitelist" else "gets no") in named
    assert next_item(bob) == "whitelist"
    refused(nodes["presence"].subscribe(bob), "not-authorized", "presence-subscription-required")
    for node in nodes.values():
        ok(add(node, anna, bob))
        ok(node.publish(anna, "again"))
        assert next_item(bob) == "again"
    assert bob.bare not in findings()


def test_older_personal_nodes_are_searched_for_bans(site):
    anna, eve = site.person(), site.person()
    site.friends(anna, eve)
    for name in "place", "tune":
        ok(Node(anna.bare, name).publish(anna, name))
    ok(Node(anna.bare, "place").affiliate(anna, eve=(eve, "outcast")))
    restart_with(site, "UPDATE pubsub_node SET unrestricted = NULL")
    eve = site.client(eve.account, "place", "tune")
    assert items(hears(eve))[0][0] == "tune"
    Node(anna.bare, "place").silent(eve)


def test_a_ban_by_an_older_release_holds_for_new_items(site):
    """It does not clear the node's mark."""
    anna, eve = site.person(), site.person()
    site.friends(anna, eve)
    node = Node(anna.bare, "place")
    ok(node.publish(anna, "1", send_last_published_item="never"))
    ok(node.affiliate(anna, eve=(eve, "outcast")))
    (anna,) = restart_with(site, "UPDATE pubsub_node SET unrestricted = last", anna)
    eve = site.client(eve.account, "place", "tune")
    for name in "place", "tune":
        ok(Node(anna.bare, name).publish(anna, name))
    assert next_item(eve) == "tune"

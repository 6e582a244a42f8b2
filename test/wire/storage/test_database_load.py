"""What a node costs its database, by counts (storage/sql/README.md)."""

import threading
import time

import pytest

from mk import NS, child, children, database, name, text
from mk.blocking import block, condition
from mk.nodes import Nodes
from support.mam import MAM, query

CONNECTIONS = 5


@pytest.fixture(scope="module")
def nodes():
    """One node, which reaches the database through nodes.proxy."""
    n = Nodes(1)
    n.proxy = database.Proxy(n.db)
    n[0].config["storage"]["backends"][database.KIND].update(n.db.settings_for(
        n.schema, host=n.proxy.host, threads=8, connections=CONNECTIONS, idle_timeout="100ms"))
    n.start()
    yield n
    n.close()
    n.proxy.close()


@pytest.fixture
def node(nodes):
    yield nodes[0]
    nodes.proxy.when_sent = lambda data: None


def until(is_true):
    deadline = time.monotonic() + 60
    while not is_true():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def round_trips_about(proxy, user):
    """A list that gets each request with that name. Events are written in batches for all users."""
    trips = []

    def note(data):
        if user.encode() in data and b'event' not in data:
            trips.append(data)
    proxy.when_sent = note
    return trips


def add_contact(c, jid):
    answer = c.iq("set", "<query xmlns='%s'><item jid='%s'/></query>" % (NS.ROSTER, jid))
    assert answer.get("type") == "result"


def contacts(c):
    answer = c.iq("get", "<query xmlns='%s'/>" % NS.ROSTER)
    return [item.get("jid") for item in children(child(answer, "query", NS.ROSTER), "item", NS.ROSTER)]


def test_a_login_with_roster_and_presence_takes_three_round_trips(nodes, node, connect):
    """A login that takes longer than two seconds needs more, so the best of several counts."""
    def trips_of_a_login():
        account = node.account()
        node.ctl("roster", "add", account.jid, "friend@elsewhere.test")
        trips = round_trips_about(nodes.proxy, account.user)
        c = connect(account, server=node)
        assert contacts(c) == ["friend@elsewhere.test"]
        c.available()
        until(lambda: len(trips) >= 3)
        c.settle(c.bare)
        return len(trips)
    assert 3 in (trips_of_a_login() for _ in range(10))


def test_a_login_sees_what_changes_after_its_rows_were_fetched(node, connect):
    account, other = node.account(), connect(node.account(), server=node)
    other.message(account.jid, "waiting")
    other.settle(account.jid)
    c = connect(account, server=node)
    assert contacts(c) == []
    add_contact(c, "friend@elsewhere.test")
    assert contacts(c) == ["friend@elsewhere.test"]
    c.available(wait=False)
    assert text(c.until(lambda e: name(e) == "message"), "body") == "waiting"
    block(c, other.bare)
    c.close()
    c = connect(account, server=node, presence="")
    assert contacts(c) == ["friend@elsewhere.test"]
    other.message(c.jid, "blocked")
    assert condition(other.expect("message", type_="error")) == "service-unavailable"
    assert not [e for e in c.settle(c.bare) if name(e) == "message"]


def test_messages_in_order_make_no_other_rows(nodes, node, connect):
    alice, bob = (connect(node.account(), server=node, presence="") for _ in range(2))
    for k in range(20):
        (alice, bob)[k % 2].message((bob, alice)[k % 2].jid, "%d" % k)
        (bob, alice)[k % 2].expect("message")
    assert query(bob).bodies == ["%d" % k for k in range(20)]
    assert nodes.db.sql("SELECT count(*) FROM archive_moved", schema=nodes.schema) == "0"


def test_connections_grow_to_the_limit_and_shrink_to_two(nodes, node, connect):
    """One connection within the limit is left for write-behind, and one for the lease."""
    clients = [connect(node.account("slow%d" % k), server=node) for k in range(8)]
    sender, recipient = (connect(node.account(), server=node, presence="") for _ in range(2))
    for a, b in (sender, recipient), (recipient, sender):
        a.message(b.jid, "hello")
        b.expect("message")
    query(sender)
    held, go_on = [], threading.Event()

    def hold(data):
        if b"slow" in data and b"event" not in data and not go_on.is_set():
            held.append(data)
            go_on.wait(60)
    nodes.proxy.when_sent = hold
    try:
        for c in clients:
            c.send("<iq type='get' id='ends'><metadata xmlns='%s'/></iq>" % MAM)
        until(lambda: len(held) >= CONNECTIONS - 2)
        sender.message(recipient.jid, "written meanwhile")
        until(lambda: nodes.db.sql("SELECT count(*) FROM archive_box WHERE stanza LIKE '%meanwhile%'",
                                   schema=nodes.schema) != "0")
        assert len(held) == CONNECTIONS - 2
    finally:
        go_on.set()
    for c in clients:
        assert c.answer("ends").get("type") == "result"
    until(lambda: len(nodes.proxy.pairs) == 2)

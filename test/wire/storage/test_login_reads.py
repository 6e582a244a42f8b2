"""What a login reads about its account and contacts, on three nodes (storage/sql/README.md)."""

import re
import time

import pytest

from mk import child, database
from mk.backends import metric
from mk.blocking import block
from mk.nodes import Nodes, where
from mk.pubsub import EVENT, Node, Stage, hears, items, ok
from support.mam import query

TUNE = "http://jabber.org/protocol/tune"
EXECUTE = b"E\0\0\0\x09\0\0\0\0\0"      # PostgreSQL's message that runs a statement

# In real time, the counts depend on the machine's load.
pytestmark = pytest.mark.simulated(only=True)


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3)
    n.proxy = database.Proxy(n.db)
    for s in n.servers:
        s.config["storage"]["backends"][database.KIND].update(n.db.settings_for(n.schema, host=n.proxy.host))
    n.start()
    n.agree()
    yield n
    n.close()
    n.proxy.close()


@pytest.fixture
def stages(nodes, connect):
    return [Stage(s, connect) for s in nodes.servers]


def round_trips(nodes, *accounts):
    """A list that gets the number of statements of each request about one of the accounts."""
    trips = []
    names = re.compile(b"|".join(re.escape(bytes([len(a.user)]) + a.user.encode()) for a in accounts))
    time.sleep(3)
    nodes.proxy.when_sent = lambda data: trips.append(data.count(EXECUTE)) if names.search(data) else None
    return trips


def publisher(stage, contact):
    """An offline account with an item. The stage's node is its default owner."""
    server = stage.server
    account = next(a for a in iter(server.account, None) if where(server, a.jid) == server.name)
    server.ctl("roster", "subscription", account.jid, contact.jid, "both")
    with stage.connect(account, server=server) as c:
        ok(Node(account.jid, TUNE).publish(c, account.user))
    return account


def authenticate(stage, account):
    """The stage's node becomes the home of the account, which has no session yet."""
    time.sleep(10)
    c = stage.connect(server=stage.server)
    c.account = account
    c.start()
    c.scram()
    assert where(stage.server, account.jid) == stage.server.name
    return c


def item_ids(c):
    return [items(e)[0][0] for e in c.settle(c.bare) if child(e, "event", EVENT) is not None]


def last_items(stage, account):
    with stage.client(account, TUNE) as c:
        time.sleep(0.2)
        return item_ids(c)


def test_a_session_with_an_empty_archive_takes_three_statements(nodes, stages):
    """The account's state, a page of the archive, and waiting messages."""
    romeo = nodes[0].account()
    juliet = publisher(stages[0], romeo)
    c = authenticate(stages[0], juliet)
    orchard = stages[0].client(romeo, TUNE)
    trips = round_trips(nodes, juliet)
    c.bind()
    c.roster()
    # His question for her last items must not discard what her login has read.
    stages[0].announce(orchard, TUNE, "urn:example:other")
    time.sleep(0.2)
    assert query(c).bodies == []
    c.available()
    time.sleep(0.2)
    assert trips == [1, 1, 1]


def test_offline_contacts_are_read_together(nodes, stages):
    romeo = nodes[0].account()
    contacts = [publisher(stages[0], romeo) for _ in range(20)]
    trips = round_trips(nodes, *contacts)
    c = stages[0].connect(romeo, server=nodes[0])
    stages[0].announce(c, TUNE)
    events = [hears(c) for _ in contacts]
    assert {e.get("from"): items(e)[0][0] for e in events} == {a.jid: a.user for a in contacts}
    assert 0 < len(trips) <= 8


def test_probes_to_several_nodes_share_one_read(nodes, stages):
    """RFC 6121 4.3.2. A contact who blocks the client stays silent."""
    romeo = nodes[0].account()
    *contacts, tybalt = [publisher(stages[k % 2], romeo) for k in range(6)]
    with stages[1].connect(tybalt, server=nodes[1]) as c:
        block(c, romeo.jid)
    time.sleep(10)
    trips = round_trips(nodes, *contacts)
    c = stages[0].connect(romeo, server=nodes[0], presence="")
    time.sleep(0.2)
    answers = {e.get("from"): e.get("type") for e in c.settle(c.bare)}
    assert answers == {a.jid: "unavailable" for a in contacts}
    assert trips == [1]


def test_a_subscription_that_the_contact_lacks_still_ends(nodes, stages):
    """RFC 6121 4.3.2. A client cannot claim that its probe was checked."""
    romeo = nodes[0].account()
    juliet, rosaline = (publisher(stage, romeo) for stage in stages[:2])
    time.sleep(10)
    nodes.db.sql("DELETE FROM roster WHERE roster.user = '%s'" % rosaline.user, schema=nodes.schema)
    c = stages[0].connect(romeo, server=nodes[0], presence="")
    time.sleep(0.5)
    c.settle(c.bare)
    states = {jid: e.get("subscription") for jid, e in c.roster().items()}
    assert states == {juliet.jid: "both", rosaline.jid: "from"}
    c.send("<presence type='probe' id='subscribed' to='%s'/>" % rosaline.jid)
    time.sleep(0.2)
    c.expect_nothing()


def test_an_account_that_is_logging_in_is_read_once(nodes, stages):
    romeo = nodes[0].account()
    juliet = publisher(stages[0], romeo)
    c = authenticate(stages[1], juliet)

    def reads():
        return [metric(nodes[1], name) for name in ("pubsub_looked_up_total", "blocking_loads_total")]
    assert last_items(stages[0], romeo) == [juliet.user]
    before = reads()
    assert last_items(stages[0], romeo) == [juliet.user]
    assert reads() == before
    c.bind()
    assert last_items(stages[0], romeo) == [juliet.user]
    assert reads()[0] == before[0]


@pytest.mark.parametrize("blocks", [False, True])
def test_a_node_forgets_what_it_read_during_an_earlier_login(nodes, stages, blocks):
    """Of the two other nodes, only the account's successor is told of the changes in between."""
    romeo = nodes[0].account()
    juliet = publisher(stages[0], romeo)
    for stage in stages[1:]:
        with authenticate(stage, juliet):
            assert last_items(stages[0], romeo) == [juliet.user]
    with authenticate(stages[0], juliet) as c:
        c.bind()
        ok(Node(juliet.jid, TUNE).publish(c, "new"))
        if blocks:
            block(c, romeo.jid)
    for stage in stages[1:]:
        with authenticate(stage, juliet):
            assert last_items(stages[0], romeo) == ([] if blocks else ["new"])


@pytest.mark.parametrize("blocks", [False, True])
def test_a_block_list_that_is_not_in_memory_is_all_that_is_read(nodes, stages, blocks):
    """New capabilities ask for last items without a probe, which would have loaded the list."""
    romeo = nodes[0].account()
    juliet = publisher(stages[0], romeo)
    with stages[0].connect(juliet, server=nodes[0]) as c:
        block(c, romeo.jid if blocks else "tybalt@elsewhere.test")
    time.sleep(10)
    orchard = stages[0].client(romeo, TUNE)
    time.sleep(61)
    orchard.settle(orchard.bare)
    trips = round_trips(nodes, juliet)
    stages[0].announce(orchard, TUNE, "urn:example:other")
    time.sleep(0.2)
    assert trips == [1]
    assert item_ids(orchard) == ([] if blocks else [juliet.user])

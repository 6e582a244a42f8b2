"""RFC 6121 4.5.2: contacts get unavailable presence of a client that ends without a word, also if its
node does."""

import contextlib
import time

import pytest

from mk import database, name
from mk.contacts import befriend
from mk.nodes import Nodes, where


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3, {"host_types": {"people": {"plugins": {"presence": {"grace": "1s"}}}}}).start()
    n.agree()
    yield n
    n.close()


@pytest.fixture
def person(nodes, connect):
    """person(k): somebody who is available on that node."""
    if not nodes[2].alive():
        nodes[2].start()
    nodes.meet()
    nodes.agree()
    return lambda k: connect(nodes[0].account(), server=nodes[k], presence="")


def until_gone(watcher, *clients):
    """Those of whom it has got unavailable presence, when all of these are among them."""
    gone = set()
    while not gone >= {str(c.jid) for c in clients}:
        p = watcher.until(lambda e: name(e) == "presence" and e.get("type") == "unavailable")
        gone.add(p.get("from"))
    return gone


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_contacts_hear_of_clients_whose_node_is_killed(nodes, person, connect, is_upgraded):
    """One user stays away, and one comes back with another client. Clients of other nodes stay."""
    alice, away, back, safe = person(0), person(2), person(2), person(1)
    for contact in (away, back, safe):
        befriend(alice, contact)
    if is_upgraded:
        nodes[0].ctl("upgrade")
        nodes.meet()
        nodes.agree()
    nodes[2].kill()
    again = connect(back.account, server=nodes[1], presence="")
    assert not until_gone(alice, away, back) & {str(safe.jid), str(again.jid)}


def test_contacts_see_a_client_of_a_stalled_node_go_and_return(nodes, person, connect):
    alice, bob = person(0), person(2)
    befriend(alice, bob)
    with nodes.lost(nodes[2]):
        until_gone(alice, bob)
    bob.expect_closed()
    bob = connect(bob.account, bob.resource, server=nodes[2], presence="")
    for watcher, c in (alice, bob), (bob, alice):
        watcher.until(lambda e: name(e) == "presence" and e.get("from") == c.jid and e.get("type") is None)


def test_a_client_that_returns_just_after_a_probe_is_shown_again(nodes, person, connect):
    """The probe's answer has said that the whole account is offline, so the same presence is no repeat."""
    alice, bob = person(0), person(2)
    befriend(alice, bob)
    nodes[2].kill()
    bob = connect(bob.account, bob.resource, server=nodes[1])
    alice.until(lambda e: name(e) == "presence" and e.get("from") == bob.bare)
    bob.send("<presence/>")
    assert alice.until(lambda e: name(e) == "presence" and e.get("from") == bob.jid).get("type") is None


@pytest.mark.simulated(only=True)
def test_an_answer_that_waits_behind_a_slow_request_counts(nodes, person, connect):
    alice, bob = person(0), person(2)
    befriend(alice, bob)
    nodes[2].kill()
    connect(bob.account, server=nodes[1], presence="")         # so that his roster is in memory
    bob = connect(bob.account, bob.resource, server=nodes[1])
    with nodes.db.locked(nodes.schema, "roster"):
        alice.send("<iq type='set' id='slow'><query xmlns='jabber:iq:roster'><item jid='a@b'/></query></iq>")
        time.sleep(0.1)
        bob.send("<presence/>")
        time.sleep(8)
    time.sleep(5)
    assert {e.get("type") for e in alice.barrier() if e.get("from") == bob.jid} == {None}


@pytest.mark.simulated(only=True)
def test_a_late_answer_to_a_probe_hides_no_contact_who_has_logged_in_elsewhere(connect):
    """Node b looks up whether Alice may see Bob, and its database answers after he has logged in at a."""
    n = Nodes(2)
    with contextlib.closing(database.Proxy(n.db)) as proxy, contextlib.closing(n):
        backend = n[1].config["storage"]["backends"][database.KIND]
        backend.update(n.db.settings_for(n.schema, host=proxy.host))
        n.start().agree()
        local = next(x for x in map("bob{}".format, range(99)) if where(n[0], x + "@" + n[0].domain) == "b")
        alice, bob = (connect(account, server=n[0]) for account in (n[0].account(), n[0].account(local)))
        befriend(alice, bob)
        alice.close()
        bob.close()
        time.sleep(15)
        assert where(n[0], bob.bare) == "b"
        alice = connect(alice.account, server=n[0])
        proxy.when_sent = lambda data: time.sleep(8) if local.encode() in data else None
        alice.send("<presence/>")
        time.sleep(0.5)
        bob = connect(bob.account, server=n[0], presence="")
        time.sleep(15)
        types = [e.get("type") for e in alice.barrier() if e.get("from") in (bob.bare, bob.jid)]
        assert types[-1] is None, types

"""A login reads about its contacts as often with many workers as with one."""

import time

import pytest

from mk import child, name
from mk.backends import metric
from mk.blocking import block
from mk.pubsub import EVENT, Node, Stage, items, ok

TUNE = "http://jabber.org/protocol/tune"

# In real time, the counts depend on the machine's load.
pytestmark = pytest.mark.simulated(only=True)


def circle(server, count):
    """An account, and its contacts."""
    romeo, contacts = server.account(), [server.account() for _ in range(count)]
    for a in contacts:
        server.ctl("roster", "subscription", a.jid, romeo.jid, "both")
    return romeo, contacts


def counted(c, step):
    """The storage calls that a step of the client causes, and what the client gets."""
    time.sleep(3)
    before = metric(c.server, "storage_operations_total")
    step()
    time.sleep(0.2)
    return metric(c.server, "storage_operations_total") - before, c.settle(c.bare)


def test_offline_contacts_share_one_read_and_online_ones_need_none(make_server, connect):
    """RFC 6121 4.3.2. A contact who blocks the client stays silent."""
    server = make_server({"server": {"workers": 16}})
    romeo, (tybalt, *contacts) = circle(server, 25)
    blocker = connect(tybalt, server=server, presence="")
    block(blocker, romeo.jid)
    c = connect(romeo, server=server, presence="")

    def appear():
        c.unavailable()
        calls, got = counted(c, lambda: c.available(wait=False))
        return calls, {e.get("from").split("/")[0]: e.get("type") for e in got
                       if name(e) == "presence" and e.get("from") != c.jid}
    online = [connect(a, server=server, presence="") for a in contacts]

    def cheapest():
        """A periodic task may add calls to one attempt."""
        attempts = [appear() for _ in range(5)]
        return min(calls for calls, _ in attempts), attempts[0][1]
    least, answers = cheapest()
    assert answers == {a.jid: None for a in contacts}
    for other in online[1:]:
        other.close()
    calls, answers = cheapest()
    assert answers == {a.jid: None if a is contacts[0] else "unavailable" for a in contacts}
    assert calls == least + 1


def test_last_items_of_all_workers_are_read_together(make_server, connect):
    server = make_server({"server": {"workers": 16}})
    romeo, contacts = circle(server, 24)
    for a in contacts:
        with connect(a, server=server) as c:
            ok(Node(a.jid, TUNE).publish(c, a.user))
    c = connect(romeo, server=server, presence="")
    calls, got = counted(c, lambda: Stage.announce(c, TUNE))
    events = [(e.get("from"), items(e)[0][0]) for e in got if child(e, "event", EVENT) is not None]
    assert sorted(events) == sorted((a.jid, a.user) for a in contacts)
    assert calls <= 16

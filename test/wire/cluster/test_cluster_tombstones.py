"""A node that has stalled writes and delivers nothing that was erased meanwhile, whatever its clock says."""

import contextlib
import time

import pytest

from mk import sim, without
from mk.nodes import Nodes, count_starts, until_home, until_rejoined, until_sees, where
from mk.process import freeze, thaw
from support.mam import form, query, until
from support.tombstones import (
    SETTINGS, UNARCHIVED, archive, delivered_at_login, forgetful, has_secret, quarantined, retracts, send)

pytestmark = without("events", why="an event's row is written at once, and with it the rows that wait")
# Without replicas, nobody else has the messages of b.
UNREPLICATED = {**SETTINGS, "storage": {"append_wait": "1s"}, "cluster": {"copies": False}}


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("is_ahead", [True, False])
def test_a_stalled_node_obeys_what_happened_meanwhile(connect, sm, is_ahead):
    with contextlib.closing(Nodes(3, UNREPLICATED)) as nodes:
        one, stalled, _ = nodes
        sim.set_clock(1, 0)
        for node in nodes:
            with sim.machine(int((node is stalled) == is_ahead)):
                node.start()
        nodes.meet()
        nodes.agree()
        retracted, purged, untouched = (connect(one.account(), server=stalled, presence="") for _ in range(3))
        a, erased, removed = (forgetful(sm, stalled, one.account()) for _ in range(3))
        peers = retracted, purged, erased, removed, untouched
        for c in a, *peers:
            until_home(one, c.bare, "b")
        sim.set_clock(1, 600)
        time.sleep(2)            # virtual: nodes report their clocks
        for c in peers:
            send(a, c.bare, "secret")
        send(erased, untouched.bare, "shared")
        with nodes.lost(stalled):
            assert archive(connect(untouched.account, server=one)) == []
            send(connect(a.account, server=one), retracted.bare, "undo", retracts("secret"))
            one.command("mam purge", address=purged.bare, days=0)
            one.command("storage erase", jid=erased.bare)
            one.command("account unregister", jid=removed.bare)
            one.command("account register", jid=removed.bare, password=removed.account.password)
        nodes.meet()
        time.sleep(10)           # virtual: its sessions end
        send(connect(one.account(), server=stalled), removed.bare, "welcome")
        assert [has_secret(one, c.bare) for c in (retracted, erased, removed)] == [False] * 3
        clients = [connect(c.account, server=one) for c in peers]
        assert [sorted(archive(c)) for c in clients] == [["undo"], [], [], ["welcome"], ["secret", "shared"]]
        assert not query(clients[0], form(words="secret")).results


@pytest.fixture
def pair():
    """Two nodes, each with its own clock."""
    with contextlib.closing(Nodes(2, UNREPLICATED)) as nodes:
        for k, node in enumerate(nodes, 1):
            sim.set_clock(k, 0)
            with sim.machine(k):
                node.start()
        nodes.meet()
        nodes.agree()
        yield nodes


@pytest.mark.simulated(only=True)
def test_a_stalled_node_obeys_a_purge_of_offline_storage(pair, connect, sm):
    one, stalled = pair
    a, holder = (forgetful(sm, stalled, one.account()) for _ in range(2))
    at_b = (x for x in iter(one.account, None) if where(one, x.jid) == "b")
    purged, untouched = next(at_b), next(at_b)
    for account in purged, untouched:
        send(a, account.jid, "first", UNARCHIVED)          # later ones need no lookup
    time.sleep(2)                # virtual: the next row begins a batch
    for account in untouched, holder.account, purged:
        send(a, account.jid, "archived")
        send(a, account.jid, "stored", UNARCHIVED)
    with pair.lost(stalled):
        time.sleep(5)            # virtual: the accounts get their new home
        assert one.ctl_json("offline", "purge", purged.jid)[0]["removed"] == 1
        one.ctl("offline", "purge", holder.bare)
    pair.meet()
    time.sleep(10)               # virtual: it writes its rows
    assert [delivered_at_login(connect, one, x) for x in (purged, holder.account, untouched)] == [
        [], [], ["archived", "first", "stored"]]
    assert archive(connect(purged, server=one)) == ["archived"]


@pytest.mark.simulated(only=True)
def test_a_stalled_node_takes_nothing_from_its_former_sessions(pair, connect):
    one, stalled = pair
    sim.set_clock(2, 600)
    time.sleep(2)                # virtual: nodes report their clocks
    senders = {x: connect(one.account(), server=stalled) for x in ("removed", "closes", "reset", "other")}
    reader = connect(one.account(), server=stalled, presence="")
    time.sleep(1)
    with pair.lost(stalled):
        for c in senders["removed"], senders["closes"]:
            one.command("account unregister", jid=c.bare)
            one.command("account register", jid=c.bare, password=c.account.password)
        one.command("account password", jid=senders["reset"].bare, password="another secret")
        for body, c in senders.items():
            c.message(reader.bare, body)
        senders["closes"].send("</stream:stream>")
    pair.meet()
    time.sleep(10)               # virtual: it writes its rows
    assert archive(connect(reader.account, server=one)) == []
    assert archive(connect(senders["removed"].account, server=one)) == []


@pytest.mark.simulated(only=True)
def test_a_restarted_node_knows_the_clock_of_one_that_is_down(pair, connect, sm):
    one, ahead = pair
    a, erased, untouched = (forgetful(sm, ahead, one.account()) for _ in range(3))
    one.stop()
    sim.set_clock(2, 600)
    time.sleep(12)               # virtual: two heartbeats
    for c in erased, untouched:
        send(a, c.bare, "secret")
    ahead.kill()
    with sim.machine(1):
        one.start()
    until(lambda: one.request("cluster takeover") and one.request("account count")["ok"], 20)
    one.wait_log("server is ready")      # commands work before the listeners are open
    one.command("storage erase", jid=erased.bare)
    send(connect(a.account, server=one), erased.bare, "later")
    with sim.machine(2):
        ahead.start()
    pair.meet()
    time.sleep(10)               # virtual: the replay
    assert [archive(connect(c.account, server=one)) for c in (erased, untouched)] == [["later"], ["secret"]]


@pytest.mark.simulated(only=True)
def test_the_message_of_a_row_that_is_older_than_the_tombstones_is_kept(pair, connect, sm):
    one, stalled = pair
    a, b = forgetful(sm, stalled, one.account()), connect(one.account(), server=stalled, presence="")
    send(a, b.bare, "old")
    pair.set_failover_delay("0")
    starts = count_starts(stalled)
    freeze(stalled.pid)
    try:
        until_sees(one, b="unreachable")
        one.command("mam purge", address=one.account().jid, days=0)
        one.stop()
        for k in 1, 2:
            sim.set_clock(k, 31 * 86400)
        with sim.machine(1):
            one.start()
        sim.skip(86400)                # until retention believes the clock
        time.sleep(5)
        one.command("mam purge", address=one.account().jid, days=0)
        one.stop()                     # the certificates of the nodes have expired
    finally:
        thaw(stalled.pid)
    until_rejoined(stalled, starts)
    stalled.wait_log("older than the tombstones")
    with sim.machine(2):
        stalled.restart()
    until(lambda: quarantined(stalled), 20)
    stalled.ctl("quarantine", "retry", "all")
    until(lambda: "old" in stalled.ctl("mam", "messages", b.bare).stdout, 20)

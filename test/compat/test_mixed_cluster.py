"""Nodes of this version beside nodes of earlier releases (docs/cluster/cluster-upgrade.md)."""

import concurrent.futures
import contextlib
import os
import time

import pytest

from mk import StreamClosed, name, text
from mk.backends import metric
from mk.light import Light
from mk.muc import Room
from mk.nodes import Nodes, count_starts, until_rejoined, until_sees, where
from mk.server import BUILD
from support.busy_cluster import NO_RATE, gather, keep_busy, time_to_ack, until_journals_are_empty
from support.releases import (BEFORE_0_2, BEFORE_0_3, BEFORE_0_4, LAST, RELEASES, WITHOUT_LEASES, Cluster,
                              install, send_acknowledged)

LEASES_BIND = "all nodes support leases"

pytestmark = [pytest.mark.heavy, pytest.mark.simulated(only=True),
              pytest.mark.skipif(not RELEASES, reason="no build of an older release")]


@pytest.fixture
def cluster(sm):
    with contextlib.ExitStack() as stack:
        yield lambda old, release=WITHOUT_LEASES: Cluster(stack, sm, old, release)


def read_bodies(c):
    """What has come so far, even if the stream has ended since."""
    got = []
    with contextlib.suppress(OSError):
        c.send("<iq type='get' id='end'><ping xmlns='urn:xmpp:ping'/></iq>")
    with contextlib.suppress(StreamClosed, OSError):
        while (el := c.recv()).get("id") != "end":
            if name(el) == "message" and el.get("type") != "error" and text(el, "body"):
                got.append(text(el, "body"))
    return got


@pytest.mark.parametrize("release", [WITHOUT_LEASES, BEFORE_0_2, BEFORE_0_3, BEFORE_0_4, LAST])
def test_a_rolling_upgrade_disconnects_nobody_and_ends_with_leases(cluster, release):
    w = cluster("abc", release)
    clients = [w.login(k, w.nodes[0].account()) for k in range(3)]
    room = Room("cave@conference." + w.nodes[0].domain)
    for c in clients:
        c.nick = c.account.user
        c.barrier()
    room.create(clients[0])
    room.enter(*clients[1:])
    room.settled(*clients)

    def talk(when):
        for c in clients:
            room.say(c, "%s in the room %s" % (c.nick, when))
            for other in clients:
                c.message(other.jid, "%s %s" % (c.nick, when))
        return [form % (c.nick, when) for c in clients for form in ("%s in the room %s", "%s %s")]

    for s in w.nodes:
        assert not any(LEASES_BIND in node.log() for node in w.nodes)
        install(s, BUILD)
        said = talk("before")
        s.ctl("upgrade")
        said += talk("after")
        time.sleep(5)
        assert [sorted(read_bodies(c)) for c in clients] == 3 * [sorted(said)]
    if release == WITHOUT_LEASES:
        for s in w.nodes:
            s.wait_log(LEASES_BIND)
    w.machines.link(0, False)
    until_sees(w.nodes[1], a="unreachable")
    w.nodes[0].wait_log("has no lease")
    clients[1].ping()


@pytest.mark.parametrize("kind", ["chat", "room"])
def test_busy_nodes_with_many_workers_commit_beside_an_older_one_and_upgrade(sm, kind):
    """Only between upgraded nodes do the workers share acknowledgements."""
    older = os.path.join(RELEASES, BEFORE_0_4, "build")
    with contextlib.closing(Nodes(3, NO_RATE)) as nodes:
        for s, workers, build in zip(nodes, (7, 3, 5), (BUILD, older, BUILD)):
            s.config["server"]["workers"] = workers
            install(s, build)
        nodes.start().agree()
        everybody = gather(sm, nodes, kind)
        watched, others = everybody[:3], everybody[3:]
        for node, build in (nodes[1], BUILD), (nodes[0], older), (None, None):
            for sender in watched:
                keep_busy(others, 16)
                assert time_to_ack(*sender) < 0.22
            if node:
                install(node, build)
                keep_busy(others, 4)
                node.ctl("upgrade")
                time.sleep(3)
        until_journals_are_empty(nodes, everybody)


def test_a_node_that_goes_back_in_place_gets_the_stanzas_that_shared_a_frame(cluster):
    """The older process does not know such frames, and would skip all but their first stanza."""
    w = cluster("", BEFORE_0_3)
    a, _, c = w.nodes
    alice, bob = w.login(0, a.account()), w.login(2, a.account())
    bob.send("<presence to='%s' type='subscribe'/>" % alice.bare)
    alice.until(lambda e: e.get("type") == "subscribe")
    alice.send("<presence to='%s' type='subscribed'/>" % bob.bare)
    bob.until(lambda e: name(e) == "presence" and e.get("from") == alice.jid)
    install(c, os.path.join(RELEASES, BEFORE_0_3, "build"))
    said = []
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        upgrade = pool.submit(c.ctl, "upgrade")
        while not upgrade.done():
            said.append("%d" % len(said))
            alice.send("<presence><status>%s</status></presence><presence to='%s'><show>away</show>"
                       "<status>%s for Bob</status></presence>" % (said[-1], bob.jid, said[-1]))
            time.sleep(0.005)
        upgrade.result()
    alice.message(bob.jid, "the end")
    got = []
    bob.until(lambda e: got.append(text(e, "status")) or text(e, "body") == "the end")
    assert [x for x in said if x + " for Bob" not in got] == []


@pytest.mark.parametrize("old, seconds", [("a", 10), ("bc", 10), ("b", 0), ("b", 10)])
def test_a_split_before_leases_bind_loses_no_acknowledged_message(cluster, old, seconds):
    """a is cut off. Each node writes to a client of each, and to an absent account of each."""
    w = cluster(old)
    a, b, c = w.nodes
    readers = [w.login(k, a.account()) for k in range(3)]
    writers = [w.login(k, a.account()) for k in range(3)]
    absent = [next(x for x in iter(a.account, None) if where(a, x.jid) == s.name) for s in w.nodes]
    accounts = [r.account for r in readers] + absent
    said, starts = set(), count_starts(a)

    def write(when):
        for k, writer in enumerate(writers):
            try:
                send_acknowledged(writer, [x.jid for x in accounts], "%d %s" % (k, when))
                said.add("%d %s" % (k, when))
            except StreamClosed:
                assert old == "b" and "have taken over from it" in w.nodes[k].log()

    write("before")
    w.machines.link(0, False)
    write("unnoticed")
    until_sees(a, b="unreachable", c="unreachable")
    for s in b, c:
        until_sees(s, a="unreachable")
    write("during")
    time.sleep(seconds)
    w.machines.link(0, True)
    if "a" not in old:
        until_rejoined(a, starts)
    w.nodes.meet()
    time.sleep(15)
    got = {x.jid: set() for x in accounts}
    for reader in readers:
        got[reader.bare].update(read_bodies(reader))
        with contextlib.suppress(OSError):
            reader.close()
    # If a and c are the only members of the view, either may exclude the other.
    for writer in writers[1:2] if old == "b" else writers[1:]:
        writer.ping()
    again = [w.login(1, x) for x in accounts]
    time.sleep(5)
    for client in again:
        got[client.bare].update(read_bodies(client))
    assert {jid: said - bodies for jid, bodies in got.items() if said - bodies} == {}


@pytest.mark.parametrize("old", ["a", "c"])
def test_the_copies_of_a_light_message_have_replicas_across_versions(cluster, old):
    """Node a backs up the journal of c. An older node would skip a batch of replicas."""
    w = cluster(old)
    owner, *members = (w.login(k, w.nodes[0].account()) for k in (1, 2, 2, 2))
    room = Light(w.nodes[0], w.nodes[0].account, None).room(owner, *members)
    for c in members:
        c.ack()
        c.answers = False
    room.say(owner, "to all")
    for c in members:
        c.until(lambda e: text(e, "body") == "to all")
    time.sleep(5)
    assert metric(w.nodes[0], "cluster_copies") >= len(members)
    w.nodes[2].kill()
    until_sees(w.nodes[0], c="unreachable")
    time.sleep(10)
    for c in members:
        w.login(1, c.account).until(lambda e: text(e, "body") == "to all")


@pytest.mark.parametrize("release", [WITHOUT_LEASES, BEFORE_0_2, BEFORE_0_3, BEFORE_0_4, LAST])
def test_a_node_that_restarts_at_once_into_this_version_stays_up(cluster, release):
    """The others notice the end of the former process only when they meet the new one."""
    w = cluster("abc", release)
    c = w.nodes[2]
    for end in c.kill, c.stop, c.kill:
        end()
        install(c, BUILD)
        with w.machines.inside(2):
            c.start()
        time.sleep(5)
        assert "restarts to rejoin" not in c.log()
    w.login(2, c.account()).ping()


def test_a_node_that_stalls_beside_nodes_without_leases_restarts_once(cluster):
    w = cluster("ab")
    time.sleep(2)
    with w.nodes.lost(w.nodes[2]):
        time.sleep(1)
    time.sleep(10)
    assert w.nodes[2].log().count("restarts to rejoin") == 1


def test_an_older_node_waits_as_long_as_an_upgraded_one(cluster):
    """Its own default of takeover_wait is 30 s, but an upgraded majority goes on for 3 minutes."""
    def is_paused(server):
        return "no lease" in str(server.request("status"))

    a, b, c = cluster("abc", BEFORE_0_2).nodes
    install(a, BUILD)
    a.ctl("upgrade")
    time.sleep(3)
    a.kill()
    b.kill()
    time.sleep(180)
    assert is_paused(c)
    time.sleep(10)
    assert not is_paused(c)

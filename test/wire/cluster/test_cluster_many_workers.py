"""A node with many workers commits as one: few syncs and packets, and nothing is acknowledged early."""

import contextlib
import shutil
import time

import pytest

from mk import name
from mk.backends import metric
from mk.database import KIND
from mk.member import Channel
from mk.nodes import Nodes, until_sees
from mk.process import freeze, thaw
from mk.split import Machines
from support.busy_cluster import (NO_RATE, gather, keep_busy, send_and_ask, time_to_ack,
                                  until_journals_are_empty)
from support.cluster_traffic import packets_sent
from support.tombstones import delivered_at_login, forgetful

pytestmark = pytest.mark.simulated(only=True)


@contextlib.contextmanager
def cluster(*workers):
    with contextlib.closing(Nodes(3, NO_RATE)) as nodes:
        for s, count in zip(nodes, workers):
            s.config["server"]["workers"] = count
        nodes.start().agree()
        yield nodes


@pytest.fixture(scope="module")
def nodes():
    with cluster(16, 16, 7) as n:
        yield n


@pytest.mark.skipif(not shutil.which("ss"), reason="no iproute2")
@pytest.mark.parametrize("kind, most", [("chat", 2), ("room", 5)])
def test_a_message_takes_few_syncs_and_few_packets_besides_its_delivery(nodes, sm, kind, most):
    senders = gather(sm, nodes, kind, 48)
    keep_busy(senders, 10)
    syncs, before = metric(nodes[0], "journal_syncs_total"), packets_sent(nodes)
    keep_busy(senders, 6)
    assert 1 <= (packets_sent(nodes) - before) / (6 * len(senders)) < most
    assert 0 < metric(nodes[0], "journal_syncs_total") - syncs < 6 * len(senders) / 16
    until_journals_are_empty(nodes, senders)


@pytest.mark.parametrize("kind", ["chat", "room"])
def test_an_acknowledgement_waits_for_one_group_commit_or_none(nodes, sm, kind):
    senders = gather(sm, nodes, kind, 48)
    watched = senders.pop(1)                 # her room is on another node
    keep_busy(senders, 10)
    for k in range(8):
        keep_busy(senders[:30 + 2 * k], 2)
        assert time_to_ack(*watched) < 0.22
    assert max([time_to_ack(*watched) for _ in range(30)][6:]) < 0.02


def test_a_login_after_a_stanza_for_its_account_leaves_idle_workers_asleep(nodes, sm):
    sender = forgetful(sm, nodes[0])

    def turns_of_a_login(after_stanza):
        account = nodes[0].account()
        if after_stanza:
            sender.send(f"<message type='headline' to='{account.jid}'/>")
        time.sleep(0.5)
        before = sum(metric(s, "turn_usec_count") for s in nodes)
        sm(account, nodes[2]).login()
        return sum(metric(s, "turn_usec_count") for s in nodes) - before

    plain, settled = (sum(turns_of_a_login(after) for _ in range(6)) / 6 for after in (False, True))
    assert plain > 0 and settled - plain < 10


def test_no_worker_acknowledges_before_the_backup_node_has_confirmed(nodes, sm):
    """The recipients are on the same node, so nothing else needs the backup node."""
    watched = [forgetful(sm, nodes[0]) for _ in range(8)]
    counts = [c.h() for c in watched]
    keep_busy(gather(sm, nodes, "chat", 48), 10)
    freeze(nodes[1].pid)
    try:
        for c in watched:
            send_and_ask(c, watched[0].bare)
        time.sleep(1)
        assert [c.h() for c in watched] == counts
    finally:
        thaw(nodes[1].pid)
    for c, before in zip(watched, counts):
        c.h(at_least=before + 1)


@pytest.mark.skipif(KIND != "pgsql", reason="reads the cluster's id with psql")
def test_acknowledgements_are_repeated_if_their_shared_link_ends(sm):
    """Further links in the name of worker 0 keep replacing the real one."""
    with cluster(7, 7, 7) as nodes:
        senders = gather(sm, nodes, "chat", 24)
        links = [Channel(nodes, of=nodes[1], to=nodes[0]).greet(99)]
        keep_busy(senders, 20)
        for _ in range(40):
            links.append(Channel(nodes, of=nodes[1], to=nodes[0]).greet(0))
            time.sleep(0.02)
        for link in links:
            link.sock.close()
        until_journals_are_empty(nodes, senders)


@pytest.mark.parametrize("lost", [0, 2], ids=["senders'", "recipient's"])
def test_a_node_is_lost_right_after_a_group_commit(sm, connect, lost):
    with cluster(7, 1, 16) as nodes:
        crowd = gather(sm, nodes, "chat", 24)
        senders, bob = [forgetful(sm, nodes[0]) for _ in range(8)], forgetful(sm, nodes[2])
        bob.answers, counts = False, [c.h() for c in senders]
        keep_busy(crowd, 20)
        for k, c in enumerate(senders):
            c.message(bob.bare, str(k))
            c.request()
        for c, before in zip(senders, counts):
            c.h(at_least=before + 1)
        for _ in senders:
            bob.until(lambda e: name(e) == "message")
        nodes[lost].kill()
        until_sees(nodes[1], **{nodes[lost].name: "unreachable"})
        if lost == 0:
            bob.send("</stream:stream>")
        time.sleep(5)
        assert sorted(delivered_at_login(connect, nodes[1], bob.account)) == list("01234567")


@pytest.mark.parametrize("ways", [[(0, 1)], [(1, 0)], [(0, 1), (1, 0)]], ids=["there", "back", "both"])
def test_a_cut_between_two_nodes_delays_messages_once_and_not_for_each_worker(sm, ways):
    def chat(sender, recipient):
        began = time.monotonic()
        sender.message(recipient.jid, "x")
        recipient.until(lambda e: name(e) == "message")
        return time.monotonic() - began

    def login(k):
        with machines.inside(k):
            return forgetful(sm, nodes[k])

    with (contextlib.closing(Machines(3)) as machines,
          contextlib.closing(Nodes(3, {**NO_RATE, "server": {"workers": 32}}, detector=True)) as nodes):
        machines.start(nodes)
        nodes.agree()
        pairs = [(login(k % 2), login(1 - k % 2)) for k in range(12)]
        for way in ways:
            machines.way(*way, up=False)
        time.sleep(7)
        assert max(chat(*pair) for pair in pairs) < 1

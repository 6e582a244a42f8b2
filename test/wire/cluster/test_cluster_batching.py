"""A busy node batches acknowledgements and replicas, and syncs only its records. No message may suffer."""

import contextlib
import time

import pytest

from mk import name, without
from mk.backends import metric
from mk.disk import Kind, Recorder
from mk.nodes import Nodes, until_sees
from support.busy_cluster import NO_RATE, gather, keep_busy, time_to_ack
from support.mam import query, rsm
from support.tombstones import delivered_at_login, forgetful

TEXTS = ["%03d" % k for k in range(150)]


@pytest.fixture
def nodes():
    with contextlib.closing(Nodes(3)) as n:
        n.start().agree()
        yield n


def chat(sender, recipient, texts=TEXTS):
    """Each message travels alone, and nobody acknowledges it."""
    recipient.answers = False
    for words in texts:
        time.sleep(0.003)
        sender.message(recipient.bare, words)
        recipient.until(lambda e: name(e) == "message")


def archive(c):
    pages = [query(c)]
    while not pages[-1].complete:
        pages.append(query(c, rsm(after=pages[-1].last)))
    return sorted(body for page in pages for body in page.bodies if body)


@pytest.mark.simulated(only=True)
def test_the_recipients_node_does_not_sync_for_each_message(nodes, sm):
    alice, bob = forgetful(sm, nodes[0]), forgetful(sm, nodes[2])
    chat(alice, bob)
    before = metric(nodes[2], "journal_syncs_total")
    chat(alice, bob)
    assert 0 < metric(nodes[2], "journal_syncs_total") - before < len(TEXTS) / 3


@pytest.mark.simulated(only=True)
def test_the_counts_of_a_rate_limit_cause_no_syncs(sm):
    """antispam counts each message from a stranger, and a node sends its first 100 counts at once.
    With one worker, they share a channel with the messages in the other direction."""
    def chat_both_ways(texts):
        for words in texts:
            chat(alice, bob, [words])
            chat(carol, dave, [words])

    with contextlib.closing(Nodes(3, {"server": {"workers": 1}})) as nodes:
        nodes.start().agree()
        alice, bob, carol, dave = (forgetful(sm, nodes[k]) for k in (0, 2, 2, 0))
        chat_both_ways(TEXTS[:45])
        before = metric(nodes[2], "journal_syncs_total")
        chat_both_ways(TEXTS[45:90])
        assert 0 < metric(nodes[2], "journal_syncs_total") - before < 45 / 3


@pytest.mark.simulated(only=True)
@without("antispam", "events", why="they send frames of their own")
def test_a_node_without_replicas_batches_at_the_same_load(sm):
    """Of 100 messages a second, every fourth goes to another node. Those alone make no node busy."""
    with contextlib.closing(Nodes(3)) as nodes:
        for s in nodes:
            s.config["cluster"]["copies"] = False
        nodes.start().agree()
        alice, neighbour, bob = (forgetful(sm, nodes[k]) for k in (0, 0, 2))

        def syncs_for(rounds):
            before = metric(nodes[2], "journal_syncs_total")
            for to in [neighbour, neighbour, neighbour, bob] * rounds:
                alice.message(to.bare, "x")
                time.sleep(0.01)
            return metric(nodes[2], "journal_syncs_total") - before

        syncs_for(30)
        assert 0 < syncs_for(60) < 60 * 0.6


@pytest.mark.parametrize("lost", [0, 2], ids=["sender's", "recipient's"])
def test_a_busy_node_is_lost_right_after_the_acknowledgement(nodes, sm, connect, lost):
    alice, bob = forgetful(sm, nodes[0]), forgetful(sm, nodes[2])
    before = alice.h()
    chat(alice, bob, TEXTS[:-5])
    for k, words in enumerate(TEXTS[-5:], len(TEXTS) - 4):      # so the last one is acknowledged at once
        chat(alice, bob, [words])
        alice.h(at_least=before + k)
    nodes[lost].kill()
    until_sees(nodes[1], **{nodes[lost].name: "unreachable"})
    if lost == 0:
        bob.send("</stream:stream>")
    time.sleep(5)
    assert delivered_at_login(connect, nodes[1], bob.account) == TEXTS
    for c in alice, bob:
        assert archive(connect(c.account, server=nodes[1])) == TEXTS


def test_a_busy_node_that_stops_acknowledges_what_it_has_delivered(nodes, sm, connect):
    alice, bob = forgetful(sm, nodes[0]), forgetful(sm, nodes[2])
    chat(alice, bob)
    bob.ack()
    bob.h()
    bob.send("</stream:stream>")
    nodes[2].stop()
    time.sleep(2)
    assert delivered_at_login(connect, nodes[1], bob.account) == []


def test_records_that_were_synced_without_their_marks_survive_a_power_cut(sm, connect):
    with contextlib.closing(Nodes(1, {"storage": {"append_wait": "1s"}})) as nodes:
        node = nodes[0]
        if node.sanitized:
            pytest.skip("a sanitizer wants to be loaded first")
        recorder = Recorder(node)
        nodes.start()
        alice, bob = forgetful(sm, node), forgetful(sm, node)
        before = alice.h()
        for k, words in enumerate(TEXTS, 1):
            alice.message(bob.bare, words)
            alice.h(at_least=before + k)
        recorder.power_cut()
        assert any(e.synced_offsets().start for e in recorder.events() if e.kind == Kind.SYNC_END)
        node.start()
        assert delivered_at_login(connect, node, bob.account) == TEXTS
        for c in alice, bob:
            assert archive(connect(c.account, server=node)) == TEXTS


@pytest.fixture(params=["chat", "room"])
def crowd(request, sm):
    """24 people on three nodes, each with the address to which she writes."""
    with contextlib.closing(Nodes(3, NO_RATE)) as n:
        n.start().agree()
        yield n, gather(sm, n, request.param)


@pytest.mark.simulated(only=True)
def test_busy_nodes_share_syncs_and_acknowledge_within_one_group_commit(crowd):
    nodes, (watched, *others) = crowd
    keep_busy(others)
    before, began = metric(nodes[0], "journal_syncs_total"), time.monotonic()
    keep_busy(others)
    assert metric(nodes[0], "journal_syncs_total") - before < 12 * (time.monotonic() - began)
    for _ in range(5):
        keep_busy(others, 1)
        assert time_to_ack(*watched) < 0.22


@pytest.mark.simulated(only=True)
def test_one_fast_sender_does_not_lengthen_the_group_commits(nodes, sm):
    alice, carol, bob = forgetful(sm, nodes[0]), forgetful(sm, nodes[0]), forgetful(sm, nodes[2])
    for k in range(8):
        keep_busy([(alice, bob.bare)], 60 + 5 * k)
        assert time_to_ack(carol, bob.bare) < 0.07


@pytest.mark.simulated(only=True)
def test_a_client_that_waits_for_each_acknowledgement_does_not_wait_for_group_commits(crowd):
    _, senders = crowd
    watched = senders.pop(1)                 # her room is on another node
    keep_busy(senders)
    assert max([time_to_ack(*watched) for _ in range(30)][6:]) < 0.02


@pytest.mark.simulated(only=True)
def test_a_group_commit_waits_for_the_backup_node(nodes, sm, connect):
    alice, bob = forgetful(sm, nodes[0]), forgetful(sm, nodes[0])
    before = alice.h()
    chat(alice, bob)
    alice.h(at_least=before + len(TEXTS))
    nodes[0].kill()
    until_sees(nodes[1], a="unreachable")
    time.sleep(5)
    assert delivered_at_login(connect, nodes[1], bob.account) == TEXTS

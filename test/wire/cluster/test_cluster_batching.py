"""A busy node batches acknowledgements and replicas, and syncs only its records. No message may suffer."""

import contextlib
import time

import pytest

from mk import name
from mk.backends import metric
from mk.disk import Kind, Recorder
from mk.nodes import Nodes, until_sees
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

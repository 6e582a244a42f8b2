"""The journal of a node that has replayed the messages of a lost one."""

import contextlib
import os
import signal
import time

import pytest

from mk import database
from mk.client import StreamError
from mk.nodes import Nodes, until_sees
from support.tombstones import archive, delivered_at_login, forgetful


def test_a_backup_node_keeps_the_records_of_both_sender_and_recipient(sm, connect):
    """One of the recipients is at the sender's backup node. No row can be written before all nodes end."""
    with contextlib.closing(Nodes(3, detector=True)) as nodes, \
            contextlib.closing(database.Proxy(nodes.db)) as proxy:
        for s in nodes:
            s.config["storage"]["backends"][nodes.db.kind].update(
                nodes.db.settings_for(nodes.schema, host=proxy.host))
        nodes.start().agree()
        ben, cleo = forgetful(sm, nodes[0]), forgetful(sm, nodes[2])
        senders, sent = [forgetful(sm, nodes[1]) for _ in range(4)], set()

        def send_to_both(when):
            for sender in senders:
                before, words = sender.h(), "%s %s" % (sender.bare, when)
                for c in ben, cleo:
                    sender.message(c.bare, words)
                sender.h(at_least=before + 2)
                sent.add(words)
            time.sleep(2)

        send_to_both("before")
        proxy.refuse = True
        proxy.cut()
        send_to_both("during")
        nodes[1].kill()
        until_sees(nodes[0], b="unreachable")
        time.sleep(2)
        for s in nodes:
            s.kill()
        proxy.refuse = False
        for s in nodes:
            s.start(wait=False)
        for s in nodes:
            s.wait_ready()
        nodes.agree()
        time.sleep(5)
        for c in ben, cleo:
            assert set(delivered_at_login(connect, nodes[0], c.account)) == sent
            assert sorted(archive(connect(c.account, server=nodes[0]))) == sorted(sent)
        assert [len(archive(connect(c.account, server=nodes[0]))) for c in senders] == [4] * 4


@pytest.mark.simulated(seed=5, only=True)
def test_a_message_that_meets_a_stopping_node_is_delivered_without_an_error(sm, connect):
    """The plugins end within a moment, which few schedules hit. Hence the seed, and several stops."""
    with contextlib.closing(Nodes(2)) as nodes:
        nodes.start().agree()
        alice = forgetful(sm, nodes[0])
        for attempt in range(4):
            bob, sent = forgetful(sm, nodes[1]), ["%d-%02d" % (attempt, k) for k in range(20)]
            os.kill(nodes[1].pid, signal.SIGTERM)
            with pytest.raises(StreamError, match="system-shutdown"):
                bob.until(lambda e: False)
            bob.reset()
            for words in sent:
                alice.message(bob.bare, words)
                time.sleep(0.0001)
            nodes[1].stop()
            nodes[1].start()
            nodes.agree()
            time.sleep(2)
            assert [e for e in alice.settle(alice.bare) if e.get("type") == "error"] == []
            assert delivered_at_login(connect, nodes[0], bob.account) == sent

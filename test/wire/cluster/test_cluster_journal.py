"""The journal of a node that has replayed the messages of a lost one."""

import contextlib
import time

from mk import database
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

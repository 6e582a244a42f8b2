"""The rows of one message, or of one conversation, are queued at different moments."""

import time

import pytest

from mk import name, text

pytestmark = pytest.mark.simulated(seed=2)


@pytest.mark.parametrize("command", ["mam purge", "storage erase"])
def test_an_erasure_of_the_sender_leaves_the_text_to_the_recipient(make_server, connect, command):
    server = make_server()
    for k in range(12):
        ann, bob = connect(server.account(), server=server), server.account()
        ann.message(bob.jid, "text %d" % k)
        ann.ping()
        server.command(command, **dict(address=ann.bare, days=0) if "mam" in command else dict(jid=ann.bare))
        reader = connect(bob, server=server)
        reader.send("<presence/>")
        assert text(reader.until(lambda e: name(e) == "message"), "body") == "text %d" % k


def test_a_replay_does_not_count_messages_again_that_were_noted_out_of_order(make_server, connect):
    """Each message to an offline account waits for a lookup of its own."""
    server = make_server()
    ann, others = connect(server.account(), server=server), [server.account() for _ in range(20)]
    for bob in others:
        ann.send("".join("<message to='%s' type='chat' id='m%d'><body>x</body></message>" % (bob.jid, k)
                         for k in range(3)))
        ann.settle(bob.jid)
    time.sleep(1)
    server.restart(hard=True)
    time.sleep(1)
    for bob in others:
        fin = connect(bob, server=server).iq("set", "<inbox xmlns='erlang-solutions.com:xmpp:inbox:0'/>")[0]
        assert text(fin, "unread-messages") == "3"

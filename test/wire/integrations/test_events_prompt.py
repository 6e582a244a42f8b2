"""A quiet server sends an event as soon as it is stored; a busy one gathers them. In simulated time."""

import time

import pytest

from mk.hook import Hook
from mk.nodes import Nodes

pytestmark = pytest.mark.simulated(only=True)


@pytest.fixture
def hook():
    h = Hook()
    yield h
    h.shutdown()
    h.server_close()


def settings(hook):
    return {"storage": {"append_wait": "1s"},
            "host_types": {"people": {"plugins": {"events": {"url": hook.url, "tell": ["sent"]}}}}}


def delay(hook, client, to, count=1):
    before, began = len(hook.got), time.monotonic()
    for _ in range(count):
        client.message(to, "a word")
    hook.wait(lambda got: len(got) == before + count)
    return time.monotonic() - began


def test_only_a_busy_server_lets_events_wait(make_server, hook, connect):
    s = make_server(settings(hook))
    alice, bob = connect(s.account(), server=s), s.account()
    assert max(delay(hook, alice, bob.jid) for _ in range(5)) < 0.1
    for _ in range(100):
        alice.message(bob.jid, "a word")
    time.sleep(0.2)
    alice.message(bob.jid, "behind many")
    time.sleep(0.2)
    assert not any(b"behind many" in body for _, body in hook.got)
    hook.wait(lambda got: len(got) == 106)
    time.sleep(2)
    assert delay(hook, alice, bob.jid) < 0.1


def test_the_node_that_delivers_hears_of_each_nodes_events(hook, connect):
    nodes = Nodes(3, changes=settings(hook))
    try:
        nodes.start()
        nodes.agree()
        bob = nodes[0].account()
        for s in nodes.servers * 3:
            assert delay(hook, connect(s.account(), server=s), bob.jid) < 0.1
    finally:
        nodes.close()

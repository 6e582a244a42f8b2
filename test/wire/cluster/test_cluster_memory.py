"""A node does not keep the memory that a burst of logins has needed."""

import time

import pytest

from mk import NS, name
from mk.nodes import Nodes
from mk.server import BUILD, is_sanitized


@pytest.fixture
def node():
    n = Nodes(2, {"server": {"workers": 1}}).start()
    n.agree()
    yield n[0]
    n.close()


@pytest.mark.real_time("measures memory")
@pytest.mark.skipif(is_sanitized(BUILD), reason="a sanitizer changes the size of the process")
def test_memory_is_given_back_after_a_burst_of_logins(node, connect):
    """Unacknowledged messages with large trees make the peak. A slow machine may need several bursts."""
    account = node.account()
    c = connect(account, server=node)
    c.send("<enable xmlns='%s'/>" % NS.SM)
    for _ in range(20):
        c.send("<message type='headline' to='%s'><x xmlns='urn:x'>%s</x></message>" % (c.jid, "<a/>" * 1000))
        c.until(lambda e: name(e) == "message")
    peak = node.rss()
    c.send("<a xmlns='%s' h='20'/>" % NS.SM)
    for _ in range(5):
        for _ in range(16):
            connect(account, server=node).close()
        time.sleep(1.5)
        given_back = peak - node.rss()
        if given_back > 1_200_000:
            break
    assert given_back > 1_200_000

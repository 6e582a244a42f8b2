"""Clients that are connected to another node than their account's home node."""

import contextlib
import time

import pytest

from mk.nodes import Nodes
from mk.ws import WsClient
from mk.xml import child, name


@pytest.fixture
def nodes():
    with contextlib.closing(Nodes(2)) as two:
        two.start().agree()
        yield two


def body(c):
    return child(c.until(lambda e: name(e) == "message"), "body").text


def test_a_client_on_another_node_sends_and_reads_many_windows(nodes, connect):
    first = connect(nodes[0].account(), server=nodes[0])
    second = connect(first.account, server=nodes[1])
    texts = ["%d %s" % (k, "x" * 50000) for k in range(8)]
    for sender, recipient in [(second, first), (first, second)] * 6:
        for text in texts:
            sender.message(recipient.jid, text)
        assert [body(recipient) for _ in texts] == texts


def test_a_websocket_client_on_another_node_is_not_idle_after_it_sends(connect):
    with contextlib.closing(Nodes(2)) as two:
        two[1].add_websocket(plain=True)
        two.start().agree()
        first = connect(two[0].account(), server=two[0])
        with WsClient(two[1], first.account) as page:
            page.login("page", tls=False)
            time.sleep(5)
            page.roster()
            idle = {row["jid"]: row["idle_s"] for row in two[0].ctl_json("session", "info", first.bare)}
            assert idle[page.jid] + 4 <= idle[first.jid]

"""XEP-0198 at an orderly stop: a client need not send again what the server has handled."""

import contextlib
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from mk import NS, name, text
from mk.client import StreamError
from mk.nodes import Nodes

pytestmark = pytest.mark.parametrize("after", ["<r xmlns='%s'/>" % NS.SM, ""], ids=["asks", "does not ask"])


def online(sm, server):
    c = sm(server.account(), server)
    c.login(presence="")
    c.enable()
    return c


def assert_acknowledges_all(c, after, end):
    """c chats with itself while `end` disconnects it. It would repeat an unacknowledged message in its next
    session, where that gets a second id."""
    delivered = acknowledged = 0
    with ThreadPoolExecutor(1) as pool, pytest.raises(StreamError, match="system-shutdown"):
        while True:
            c.send("<message type='chat' to='%s'><body>x</body></message>%s" % (c.jid, after))
            while text(e := c.recv(), "body") != "x":
                if name(e) == "a":
                    acknowledged = int(e.get("h"))
            delivered += 1
            if delivered == 3:
                ended = pool.submit(end)
    ended.result()
    c.reset()
    assert acknowledged >= delivered


@pytest.mark.real_time("the client never pauses, so a simulated clock would stand still")
def test_a_stop_acknowledges_what_it_has_delivered(make_server, sm, after):
    s = make_server({"host_types": {"people": {"plugins": {"mam": {}}}}})
    assert_acknowledges_all(online(sm, s), after, lambda: s.process.send_signal(signal.SIGTERM))


@pytest.mark.real_time("the client never pauses, so a simulated clock would stand still")
def test_nodes_that_stop_or_drain_acknowledge_what_they_have_delivered(sm, after):
    with contextlib.closing(Nodes(2)) as nodes:
        nodes.start().agree()
        assert_acknowledges_all(online(sm, nodes[1]), after,
                                lambda: nodes[1].process.send_signal(signal.SIGTERM))
        nodes[1].stop()
        assert_acknowledges_all(online(sm, nodes[0]), after,
                                lambda: nodes[0].command("cluster drain", force=True))

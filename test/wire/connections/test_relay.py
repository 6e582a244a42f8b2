"""mk.relay, through which tests reach their databases."""

import socket
import threading

from mk.client import TIMEOUT
from mk.relay import Relay


def test_a_cut_keeps_the_descriptors_that_a_thread_still_uses():
    """A closed descriptor is reused by the next connection, whose bytes that thread would then take."""
    is_busy, may_go_on = threading.Event(), threading.Event()

    def hold(data):
        is_busy.set()
        may_go_on.wait(TIMEOUT)

    with socket.create_server(("127.0.0.1", 0)) as target:
        relay = Relay(socket.create_server(("127.0.0.1", 0)), target.getsockname())
        relay.when_sent = hold
        before = set(threading.enumerate())
        with socket.create_connection(relay.listener.getsockname(), TIMEOUT) as client:
            client.sendall(b"x")
            assert is_busy.wait(TIMEOUT)
            pair, = relay.pairs
            threads = [t for t in set(threading.enumerate()) - before if t.name == "relay"]
            relay.close()
            assert client.recv(1) == b""
            assert [s.fileno() >= 0 for s in pair] == [True, True]
            may_go_on.set()
            for thread in threads:
                thread.join(TIMEOUT)
            assert [s.fileno() for s in pair] == [-1, -1]

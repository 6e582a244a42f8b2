"""Quiet connections with default settings (core/stream/README.md)."""

import os

import pytest

import mk
import mk.component
from mk.inbox import until
from mk.push import start_app
from mk.ws import WsClient


@pytest.fixture
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {"component": {"secret": "shared"},
                                                         "websocket": {}}}}})
    s.ws_port = s.add_http(unsafe_plain_without_tls=True)
    mk.component.listen(s)
    yield s.start()
    s.close()


def seconds_until_probe(c):
    """At the server's end of the connection; 0 if the keepalive timer does not run."""
    ports = ["%04X" % address[1] for address in (c.sock.getpeername(), c.sock.getsockname())]
    with open("/proc/net/tcp") as f:
        for row in map(str.split, f):
            if [row[1][-4:], row[2][-4:]] == ports and row[5].startswith("02:"):
                return int(row[5][3:], 16) / os.sysconf("SC_CLK_TCK")
    return 0


@pytest.mark.real_time("reads the kernel's timers")
def test_the_kernel_probes_clients_seldom_and_components_often(s, connect):
    client, component = connect(s.account(), server=s), start_app(s)
    until(lambda: 300 < seconds_until_probe(client) <= 600)
    until(lambda: 0 < seconds_until_probe(component) <= 20)


@pytest.mark.simulated(only=True)
def test_a_websocket_gets_a_ping_before_a_proxy_cuts_it(s):
    c = WsClient(s, s.account()).login()
    c.sock.settimeout(49)
    assert c.sock.recv(2) == b"\x89\x00"

"""Three nodes behind a real HAProxy, with etc/haproxy/haproxy.cfg. Only addresses and privileges differ."""

import csv
import os
import re
import shutil
import socket
import subprocess
import time
import types

import pytest

import mk
from mk import child, text
from mk.bosh import BoshClient
from mk.client import TIMEOUT
from mk.nodes import Nodes
from mk.server import ROOT
from mk.ws import WsClient

HAPROXY = shutil.which("haproxy", path=os.environ["PATH"] + ":/usr/sbin")
SIC, VISITOR = "urn:xmpp:sic:1", "127.0.7.7"
PROXIED = {5222: ("c2s", "starttls"), 5223: ("c2s", "direct"), 5269: ("s2s", "starttls"),
           5281: ("http", "direct")}

pytestmark = pytest.mark.skipif(not HAPROXY, reason="no haproxy")


def configuration(nodes, ports):
    with open(os.path.join(ROOT, "etc", "haproxy", "haproxy.cfg")) as f:
        cfg = f.read()
    cfg = re.sub(r"10\.0\.0\.(\d):(\d+)",
                 lambda m: "127.0.0.1:%d" % nodes[int(m[1]) - 1].ports[int(m[2])], cfg)
    cfg = re.sub(r":::(\d+) v4v6", lambda m: "127.0.0.1:%d" % ports[int(m[1])], cfg)
    cfg = re.sub(r"(?m)^\t(user|group|log /dev/log) .*\n", "", cfg)
    # On a loaded machine, a health check may take long.
    cfg = re.sub(r"(timeout (check|connect)) 3s", r"\1 60s", cfg)
    more = "\tmaxconn 100\n\tstats socket %s\n" % nodes[0].path("haproxy.sock")
    return cfg.replace("\nglobal\n", "\nglobal\n" + more)


def statistics(front):
    with socket.socket(socket.AF_UNIX) as s:
        s.connect(front.cluster[0].path("haproxy.sock"))
        s.sendall(b"show stat\n")
        with s.makefile() as f:
            return {(r["# pxname"], r["svname"]): r for r in csv.DictReader(f)}


def until_status(front, **wanted):
    deadline = time.monotonic() + 60
    while True:
        try:
            rows = statistics(front)
            if all(rows["clients-starttls", node]["status"] == status for node, status in wanted.items()):
                return
        except (FileNotFoundError, ConnectionError):
            pass
        assert front.haproxy.poll() is None and time.monotonic() < deadline
        time.sleep(0.05)


@pytest.fixture(scope="module")
def front():
    """Looks like a server to the clients of the harness."""
    nodes, haproxy = Nodes(3, {"host_types": {"people": {"plugins": {"bosh": {}, "websocket": {}}}}}), None
    try:
        for s in nodes:
            if s is not nodes[0]:
                shutil.rmtree(s.certs)
            s.ports = {port: s.new_port() for port in PROXIED}
            s.config["listeners"] = [
                {"kind": kind, "address": "127.0.0.1", "port": s.ports[port], "tls": tls,
                 "proxy_protocol": True} for port, (kind, tls) in PROXIED.items()]
            s.ports[5280] = s.add_http(routes=["health", "ready", "metrics"])
        nodes.start().agree()
        # One certificate names all domains, so the first that arrives serves them all.
        for s in nodes.servers[1:]:
            s.wait_log('"new certificate"', timeout=60)
        ports = {port: nodes[0].new_port() for port in PROXIED}
        with open(nodes[0].path("haproxy.cfg"), "w") as f:
            f.write(configuration(nodes, ports))
        haproxy = subprocess.Popen([HAPROXY, "-q", "-db", "-f", nodes[0].path("haproxy.cfg")])
        front = types.SimpleNamespace(
            cluster=nodes, haproxy=haproxy, domain=nodes[0].domain, cafile=nodes[0].cafile, port=ports[5222],
            port_tls=ports[5223], s2s_port=ports[5269], ws_port=ports[5281], bosh_port=ports[5281])
        until_status(front, one="UP", two="UP", three="UP")
        yield front
    finally:
        if haproxy:
            haproxy.terminate()
            haproxy.wait(TIMEOUT)
        nodes.close()


@pytest.fixture(autouse=True)
def visitor(monkeypatch):
    """Clients come from another address than the proxy."""
    connect = socket.socket.connect

    def from_visitor(s, address):
        if s.family == socket.AF_INET and s.getsockname()[1] == 0:
            s.bind((VISITOR, 0))
        connect(s, address)
    monkeypatch.setattr(socket.socket, "connect", from_visitor)


class SecureWs(WsClient):
    def connect(self, port=None, host="127.0.0.1", rcvbuf=None):
        self.handshake(port, tls=True)
        return self


class SecureBosh(BoshClient):
    secure = True


@pytest.mark.parametrize("kind, tls", [(mk.Client, "starttls"), (mk.Client, "direct"), (SecureWs, None),
                                       (SecureBosh, None)])
def test_clients_chat_and_keep_their_addresses(front, connect, kind, tls):
    bob = connect(front.cluster[0].account(), server=front, presence="")
    with kind(front, front.cluster[1].account()) as c:
        c.login(tls=tls)
        assert text(child(c.iq("get", "<address xmlns='%s'/>" % SIC), "address", SIC), "ip") == VISITOR
        bob.message(c.jid, "x" * 70000)
        assert text(c.expect("message"), "body") == "x" * 70000


def test_another_server_reaches_a_node(front):
    with mk.Client(front) as c:
        c.connect(front.s2s_port)
        c.open(xmlns="jabber:server", **{"from": "other.example"})
        assert child(c.features, "starttls", mk.NS.TLS) is not None


def test_clients_are_spread_and_avoid_a_node_that_drains(front, connect):
    def connections():
        rows = statistics(front)
        return [int(rows["clients-starttls", node]["stot"]) for node in ("one", "two", "three")]

    account = front.cluster[0].account()
    for _ in range(9):
        connect(server=front).connect().open()
    assert all(connections())
    front.cluster[2].ctl("cluster", "drain")
    # HAProxy may not have noticed yet. Then it tries another node.
    for _ in range(3):
        connect(account, server=front)
    until_status(front, three="DOWN")
    before = connections()
    for _ in range(3):
        connect(account, server=front)
    assert connections()[2] == before[2]
    front.cluster[2].restart()
    until_status(front, three="UP")

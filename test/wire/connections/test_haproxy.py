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
    more = "\tmaxconn 300\n\tstats socket %s\n" % nodes[0].path("haproxy.sock")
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
    """Clients come from another address than the proxy. A test can change `address`."""
    connect, visitor = socket.socket.connect, types.SimpleNamespace(address=VISITOR)

    def from_visitor(s, address):
        if s.family == socket.AF_INET and s.getsockname()[1] == 0:
            s.bind((visitor.address, 0))
        connect(s, address)
    monkeypatch.setattr(socket.socket, "connect", from_visitor)
    return visitor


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


def connections(front, column="stot"):
    """Of each node: all so far, or with "scur" the open ones."""
    rows = statistics(front)
    return [int(rows["clients-starttls", node][column]) for node in ("one", "two", "three")]


def node_of(front, step):
    """The index of the node that gets the step's connection, and the step's result."""
    before, result = connections(front), step()
    return [a - b for a, b in zip(connections(front), before)].index(1), result


def test_clients_behind_one_address_are_spread(front, connect):
    for _ in range(30):
        connect(server=front).connect().open()
    now = connections(front, "scur")
    assert min(now) > 0 and max(now) < sum(now) / 2


def test_phones_resume_at_their_nodes(front, connect, sm, visitor):
    """Their old connections are still open, as after a loss of the signal."""
    for k in range(1, 151):
        visitor.address = "127.0.8.%d" % k
        connect(server=front).connect().open()
    used = set()
    for k in range(1, 13):
        visitor.address, account = "127.0.9.%d" % k, front.cluster[0].account()
        home, old = node_of(front, sm(account, front).login)
        old.enable()
        entry, new = node_of(front, sm(account, front).authenticate)
        assert mk.name(new.resume_of(old)) == "resumed"
        assert entry == home
        used.add(home)
    assert len(used) == 3


def test_clients_are_spread_and_avoid_a_node_that_drains(front, connect, sm, visitor):
    account, phones = front.cluster[0].account(), {}
    for k in range(1, 13):
        visitor.address = "127.0.9.%d" % k
        node, phone = node_of(front, sm(front.cluster[0].account(), front).login)
        phone.enable()
        phones.setdefault(node, (visitor.address, phone))
    assert len(phones) == 3
    visitor.address, phone = phones[2]
    front.cluster[2].ctl("cluster", "drain")
    # HAProxy may not have noticed yet. Then it tries another node.
    for _ in range(3):
        connect(account, server=front)
    until_status(front, three="DOWN")
    before = connections(front)
    for _ in range(3):
        connect(account, server=front)
    assert mk.name(sm(phone.account, front).authenticate().resume_of(phone)) == "resumed"
    assert connections(front)[2] == before[2]
    front.cluster[2].restart()
    until_status(front, three="UP")

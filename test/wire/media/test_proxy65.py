"""XEP-0065: the SOCKS5 proxy. test_slixmpp.py has a transfer between real clients."""

import contextlib
import hashlib
import os
import select
import socket
import subprocess

import pytest

import mk
from mk import child, component
from mk.client import TIMEOUT
from mk.muc import error
from mk.nodes import Nodes

NS = "http://jabber.org/protocol/bytestreams"
PROXY = "proxy.meerkat.test"
GREETING = b"\5\1\0"


def with_proxy(server):
    server.socks = server.new_port()
    server.config["listeners"].append({"kind": "proxy65", "address": "127.0.0.1", "port": server.socks})
    return server


def configure(server, **settings):
    server.config["host_types"]["people"]["plugins"]["proxy65"] = settings
    server.write_config()
    server.command("reload")


@pytest.fixture(scope="module")
def shared():
    with contextlib.closing(with_proxy(mk.Server({"server": {"workers": 4}})).start()) as server:
        yield server


@pytest.fixture
def s(shared):
    yield shared
    if shared.config["host_types"]["people"]["plugins"]["proxy65"]:
        configure(shared)


@pytest.fixture
def alice(s, connect):
    return connect(s.account(), server=s)


@pytest.fixture
def dial():
    with contextlib.ExitStack() as stack:
        yield lambda node: stack.enter_context(socket.create_connection(("127.0.0.1", node.socks), TIMEOUT))


def read(sock, n=1 << 30):
    """n bytes, or all until the end."""
    got = bytearray()
    while len(got) < n and (piece := sock.recv(min(n - len(got), 1 << 16))):
        got += piece
    return got


class Transfer:
    def __init__(self, requester, *socks, target="bob@meerkat.test/pc"):
        self.requester, self.target, self.sid, self.socks = requester, target, os.urandom(8).hex(), socks
        digest = hashlib.sha1((self.sid + requester.jid + target).encode()).hexdigest()
        self.address = b"\0\3\x28" + digest.encode() + b"\0\0"
        for sock in socks:
            assert self.join(sock) == b"\5\0" + self.address

    def join(self, sock):
        sock.sendall(GREETING)
        assert read(sock, 2) == b"\5\0"
        sock.sendall(b"\5\1" + self.address)
        return read(sock, 47)

    def activate(self, by=None):
        """The condition of the error, or None."""
        answer = (by or self.requester).iq("set", "<query xmlns='%s' sid='%s'><activate>%s</activate></query>"
                                           % (NS, self.sid, self.target), to=PROXY)
        return None if answer.get("type") == "result" else error(answer)[1]

    def start(self):
        assert self.activate() is None
        return self

    def assert_relays(self):
        for sender, receiver in (self.socks, self.socks[::-1]):
            sender.sendall(self.sid.encode())
            assert read(receiver, 16) == self.sid.encode()

    def assert_ended(self):
        assert [read(sock) for sock in self.socks] == [b"", b""]


def services(c):
    answer = c.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>", to=c.account.domain)
    return [item.get("jid") for item in answer[0]]


def ask_address(c):
    return c.iq("get", "<query xmlns='%s'/>" % NS, to=PROXY)


def test_discovery(s, alice):
    """Section 4."""
    assert PROXY in services(alice)
    info = alice.iq("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>", to=PROXY)[0]
    assert child(info, "identity").get("type") == "bytestreams" and NS in [e.get("var") for e in info]
    assert ask_address(alice)[0][0].attrib == {"jid": PROXY, "host": s.domain, "port": str(s.socks)}
    configure(s, address="::1", port=7625)
    assert ask_address(alice)[0][0].attrib == {"jid": PROXY, "host": "::1", "port": "7625"}


def test_it_is_not_offered_without_a_listener(account, connect):
    c = connect(account())
    assert PROXY not in services(c) and error(ask_address(c))[1] == "not-allowed"


def test_transfers_do_not_mix(s, alice, dial):
    """With four workers, the connections of most pairs arrive at different ones."""
    for t in [Transfer(alice, dial(s), dial(s)).start() for _ in range(20)]:
        t.assert_relays()
        t.socks[0].close()
        assert read(t.socks[1]) == b""


def test_a_receiver_that_does_not_read_stops_the_sender_and_loses_nothing(s, alice, dial):
    sender, receiver = Transfer(alice, dial(s), dial(s)).start().socks
    block, sent = os.urandom(1 << 20), bytearray()
    sender.settimeout(0.3)
    with pytest.raises(TimeoutError):
        while len(sent) < 200 << 20:
            sent += block[:sender.send(block)]
    sender.shutdown(socket.SHUT_WR)
    assert hashlib.sha1(read(receiver)).digest() == hashlib.sha1(sent).digest()


def test_errors_of_an_activation(s, alice, connect, dial):
    """6.3.5."""
    assert Transfer(alice).activate() == "item-not-found"
    assert Transfer(alice, dial(s)).activate() == "not-allowed"
    assert Transfer(alice, target="@").activate() == "bad-request"
    t = Transfer(alice, dial(s), dial(s))
    assert t.activate(connect(s.account(), server=s)) == "item-not-found"
    assert t.join(dial(s))[:2] == b"\5\2"
    assert t.start().activate() == "conflict"
    t.assert_relays()


def test_bad_handshakes_are_refused(s, dial):
    for request, reply in [
            (b"GET / HTTP/1.0\r\n", b"\5\xff"), (b"\5\1\2", b"\5\xff"), (b"\5\0", b"\5\xff"),
            (GREETING + b"\5\3\0\3\x28", b"\5\0\5\7"),
            (GREETING + b"\5\1\0\1\x7f\0\0\1" + s.port.to_bytes(2, "big"), b"\5\0\5\x08"),
            (GREETING + b"\5\1\0\3\x03abc\0\0", b"\5\0\5\2"),
            (GREETING + b"\5\1\0\3\x28" + b"g" * 40 + b"\0\0", b"\5\0\5\2")]:
        sock = dial(s)
        sock.sendall(request)
        assert read(sock)[:4] == reply


def test_limits(s, alice, connect, dial):
    configure(s, max_transfers=1, max_size=32)
    first, second = Transfer(alice, dial(s), dial(s)).start(), Transfer(alice, dial(s), dial(s))
    assert second.activate() == "resource-constraint"
    first.assert_relays()
    first.socks[0].sendall(b"x")
    first.assert_ended()
    s.wait_log("transfer aborted.*max_size")
    second.start()
    configure(s, max_total=1)
    assert Transfer(connect(s.account(), server=s), dial(s), dial(s)).activate() == "resource-constraint"
    second.assert_relays()


def test_timeouts(s, alice, dial):
    configure(s, idle_timeout="100ms")
    Transfer(alice, dial(s), dial(s)).start().assert_ended()
    waiting = dial(s)
    waiting.sendall(GREETING)
    assert read(waiting, 2) == b"\5\0"
    configure(s, activation_timeout="100ms")
    waiting.sendall(b"\5\1" + Transfer(alice).address)
    assert (read(dial(s)), len(read(waiting))) == (b"", 47)


def test_allow_names_the_only_users(s, alice, connect, dial):
    kept = [Transfer(connect(s.account(domain=domain), server=s), dial(s), dial(s)).start()
            for domain in (s.domain, s.other)]
    lost = Transfer(alice, dial(s), dial(s)).start()
    configure(s, allow=[kept[0].requester.bare, s.other])
    lost.assert_ended()
    assert error(ask_address(alice))[1] == Transfer(alice, dial(s), dial(s)).activate() == "forbidden"
    for t in kept:
        t.assert_relays()


@pytest.mark.parametrize("command", ["account suspend", "account unregister"])
def test_transfers_end_with_either_account(s, alice, connect, dial, command):
    bob = connect(s.account(), server=s)
    sent, other = Transfer(alice, dial(s), dial(s)).start(), Transfer(bob, dial(s), dial(s)).start()
    received = Transfer(bob, dial(s), dial(s), target=alice.jid).start()
    s.command(command, jid=alice.bare)
    sent.assert_ended()
    received.assert_ended()
    other.assert_relays()


def test_others_than_local_users_need_to_be_allowed(make_server):
    s = with_proxy(make_server({"host_types": {"people": {"plugins": {"component": {
        "components": {"far.test": {"secret": "shared"}}}}}}}, start=False))
    component.listen(s)
    far = component.Component(s.start(), s.component_port, "far.test").login("shared")
    request = "<iq type='get' id='q' from='x@far.test/r' to='%s'><query xmlns='%s'/></iq>" % (PROXY, NS)
    far.send(request)
    assert "forbidden" in mk.to_str(far.answer("q"))
    configure(s, allow=["far.test"])
    far.send(request)
    assert far.answer("q").get("type") == "result"
    far.kill()


def test_an_upgrade_reports_the_transfers_that_it_ends(make_server, connect, dial):
    s = with_proxy(make_server(start=False)).start()
    alice = connect(s.account(), server=s)
    t = Transfer(alice, dial(s), dial(s)).start()
    reason = "2 clients in a transfer through plugin proxy65"
    assert s.ctl_json("upgrade", "--dry-run")[0]["reasons"] == reason
    assert reason in s.ctl("upgrade", "--strict", check=False).stderr
    t.assert_relays()
    assert reason in s.ctl("upgrade").stdout
    t.assert_ended()
    t = Transfer(alice, dial(s), dial(s)).start()
    t.assert_relays()
    alice.close()
    s.stop()
    t.assert_ended()


def test_a_reload_of_the_plugin_ends_its_connections(s, alice, dial):
    waiting, running = Transfer(alice, dial(s), dial(s)), Transfer(alice, dial(s), dial(s)).start()
    s.ctl("plugin", "reload", "proxy65")
    waiting.assert_ended()
    running.assert_ended()
    Transfer(alice, dial(s), dial(s)).start().assert_relays()


def test_any_node_of_a_cluster_relays(connect, dial):
    with contextlib.closing(Nodes(2)) as nodes:
        a, b = map(with_proxy, nodes.servers)
        nodes.start()
        alice = connect(a.account(), server=a)
        transfers = [Transfer(alice, dial(x), dial(y)).start() for x, y in ((a, a), (b, b), (a, b))]
        for t in transfers:
            t.assert_relays()
        assert transfers[2].activate() == "conflict"
        assert transfers[2].join(dial(b))[:2] != b"\5\0"
        a.command("account suspend", jid=alice.bare)
        for t in transfers:
            t.assert_ended()


def send_until_blocked(sock, data):
    """How many bytes were taken."""
    sent = 0
    while sent < len(data) and select.select([], [sock], [], 0.5)[1]:
        sent += sock.send(data[sent:sent + (1 << 16)])
    return sent


def test_a_transfer_between_two_nodes(connect, dial):
    with contextlib.closing(Nodes(3)) as nodes:
        a, b, c = map(with_proxy, nodes.servers)
        nodes.start()
        alice, file = connect(a.account(), server=a), os.urandom(1 << 20) * 64
        for ends in (a, b), (c, b):
            sender, receiver = Transfer(alice, *map(dial, ends)).start().socks
            sent = send_until_blocked(sender, file)
            assert 0 < sent < len(file)
            sender.close()
            assert read(receiver) == file[:sent]

        # The second node refuses, so the first one gives up, too.
        configure(b, max_total=1)
        running = Transfer(alice, dial(a), dial(b)).start()
        refused = Transfer(alice, dial(a), dial(b))
        assert refused.activate() == "resource-constraint"
        running.assert_relays()

        configure(b, max_size="1KB")
        large = Transfer(alice, dial(a), dial(b)).start()
        large.socks[0].sendall(file[:2000])
        large.assert_ended()

        b.kill()
        running.assert_ended()


def test_its_listener_needs_no_certificate(make_server):
    s = make_server(start=False)
    s.config["listeners"] = [dict(s.config["listeners"][0], tls="none")]
    s.config["domains"] = {s.domain: {"type": "people"}}
    with_proxy(s).write_config()
    subprocess.run([s.build + "/meerkatd", "--check", "-c", s.path("meerkat.yml")], check=True, timeout=60)
    s.start().command("reload")
    assert [r["finding"] for r in s.command("check", local=True)["rows"] if r["check"] == "certificate"] == [
        "no listener has TLS"]

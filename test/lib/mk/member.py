"""A test plays a cluster member: it opens a channel to a node with another node's certificate and the
secret, and sends arbitrary frames (cluster/wire/types.h, cluster/channel/channel.c)."""

import base64
import hashlib
import hmac
import socket
import ssl
import struct
import tempfile
from typing import Any, Optional, Tuple

from .client import TIMEOUT

HELLO, HELLO_ACK, STANZA, ACK, BEGIN, PROXY, INVALIDATE, MESSAGE = 1, 2, 32, 33, 34, 48, 49, 50
REPLICA, REPLICA_BATCH, FANOUT = 55, 56, 60
CRITICAL = 1
CONTROL_LINK, CHANNEL_LINK = 0, 2


def number(n: int) -> bytes:
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + number(n >> 7)


def u64(n: int) -> bytes:
    return struct.pack("<Q", n)


def string(text: str) -> bytes:
    return number(len(text.encode())) + text.encode()


def frame(kind: int, body: bytes, seq: int = 0, flags: int = 0, length: Optional[int] = None) -> bytes:
    return struct.pack("<IBBHQ", len(body) if length is None else length, kind, flags, 0, seq) + body


def node_hash(cluster_id: bytes, text: str) -> int:
    """As mk_node_hash: the upper 56 bits of SipHash-1-3, with the cluster's id as the key."""
    mask, data = 2 ** 64 - 1, text.encode()
    key = struct.unpack("<2Q", cluster_id)
    v = [key[k % 2] ^ c for k, c in enumerate(struct.unpack(">4Q", b"somepseudorandomlygeneratedbytes"))]

    def rotate(x: int, n: int) -> int:
        return (x << n | x >> 64 - n) & mask

    def mix() -> None:
        for a, b, n, m in (0, 1, 13, 32), (2, 3, 16, 0), (0, 3, 21, 0), (2, 1, 17, 32):
            total = (v[a] + v[b]) & mask
            v[a], v[b] = rotate(total, m), rotate(v[b], n) ^ total

    for word, in struct.iter_unpack("<Q", data + bytes(7 - len(data) % 8) + bytes([len(data) % 256])):
        v[3] ^= word
        mix()
        v[0] ^= word
    v[2] ^= 255
    for _ in range(3):
        mix()
    return (v[0] ^ v[1] ^ v[2] ^ v[3]) >> 8


def exported(secret: bytes, label: bytes, digest: str) -> bytes:
    """32 bytes by RFC 8446 7.5, which Python's ssl does not offer."""
    nothing = hashlib.new(digest).digest()

    def expand(key: bytes, name: bytes, n: int) -> bytes:
        info = struct.pack(">HB", n, 6 + len(name)) + b"tls13 " + name + bytes([len(nothing)]) + nothing
        return hmac.digest(key, info + b"\1", digest)[:n]
    return expand(expand(secret, label, len(nothing)), b"exporter", 32)


class Channel:
    """To the node `to`, with the certificate of the node `of`. Both are of `nodes`."""

    def __init__(self, nodes: Any, of: Any, to: Any, link: int = CHANNEL_LINK) -> None:
        self.nodes, self.of, self.link = nodes, of, link
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(nodes.ca.file)
        context.load_cert_chain(of.config["cluster"]["certificate"])
        host, port = to.config["cluster"]["address"].split(":")
        with tempfile.NamedTemporaryFile("r") as keys:
            context.keylog_filename = keys.name
            self.sock = context.wrap_socket(socket.create_connection((host, int(port)), TIMEOUT),
                                            server_hostname=to.name)
            secret, = (bytes.fromhex(line.split()[2]) for line in keys if line.startswith("EXPORTER_SECRET"))
        binding = exported(secret, b"EXPORTER-meerkat-cluster", "sha%d" % (len(secret) * 8))
        kind = bytes([link == CHANNEL_LINK])
        self.sock.sendall(kind + 2 * hmac.digest(nodes.secret.encode(), binding + kind + b"\1", "sha256"))
        self.read(65)

    def hello(self, worker: int, who: Any = None, major: int = 1, minor: int = 7) -> bytes:
        """The body of a HELLO in the name of that node."""
        who = who or self.of
        if not hasattr(self.nodes, "id"):
            self.nodes.id = base64.b64decode(self.nodes.db.psql(
                "SELECT name FROM cluster_node WHERE scope = '*' AND number = -1", schema=self.nodes.schema))
        with open(who.path("data", "cluster", "nodes")) as f:
            epoch, = (int(line.split()[1]) for line in f if line.startswith("epoch "))
        sender = string(who.name) + string(who.config["cluster"]["address"]) + u64(epoch)
        return (b"MKC1" + number(major) + 2 * number(minor) + bytes(self.nodes.id) +
                number(len(sender)) + sender + number(self.link) + number(0) + number(worker))

    def greet(self, worker: int) -> "Channel":
        self.send(frame(HELLO, self.hello(worker)))
        assert self.take()[0] == HELLO_ACK
        return self

    def send(self, data: bytes) -> None:
        self.sock.sendall(data)

    def read(self, n: int) -> bytes:
        got = b""
        while len(got) < n:
            more = self.sock.recv(n - len(got))
            if not more:
                raise ConnectionResetError("the link has ended")
            got += more
        return got

    def take(self) -> Tuple[int, bytes]:
        length, kind = struct.unpack("<IB11x", self.read(16))
        return kind, self.read(length)

    def until_acked(self, seq: int) -> None:
        while True:
            kind, body = self.take()
            if kind == ACK and body.startswith(number(seq)):
                return

    def until_ended(self) -> None:
        try:
            while True:
                self.take()
        except (ConnectionError, ssl.SSLError):
            self.sock.close()

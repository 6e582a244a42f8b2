"""Logins by JSON Web Tokens, per second of the server's CPU.

    MEERKAT_BUILD=build python3 test/bench/tokens.py [HS256] [RS256] [ES256] [EdDSA]

A login connects, authenticates by PLAIN, binds and closes, without TLS. Each one of the first round has a
token that the server has not seen; the second round brings the same tokens again. The server has one worker
on one core, the client has the other. Needs PyJWT. The exit status is 1 if a first round misses the level.
"""

import base64
import os
import socket
import sys
import time
from contextlib import ExitStack, closing

import jwt
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import mk  # noqa: E402
from mk.server import DOMAIN  # noqa: E402

mk.plugins.basic_only()

LEVEL, LOGINS, AT_ONCE = 5000, 5000, 50
CORES = sorted(os.sched_getaffinity(0))[:2]
KEYS = {"HS256": lambda: os.urandom(16).hex(), "RS256": lambda: rsa.generate_private_key(65537, 2048),
        "ES256": lambda: ec.generate_private_key(ec.SECP256R1()), "EdDSA": ed25519.Ed25519PrivateKey.generate}
HEADER = ("<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='%s' "
          "version='1.0'>" % DOMAIN)
BIND = "<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>"


def auth(user: str, token: str) -> str:
    return "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>%s</auth>" % (
        base64.b64encode(("\0%s\0%s" % (user, token)).encode()).decode())


def step(sockets: list[socket.socket], texts: list[str], answer: bytes) -> None:
    """One round trip of each."""
    for s, text in zip(sockets, texts):
        s.sendall(text.encode())
    for s in sockets:
        seen = b""
        while answer not in seen:
            more = s.recv(4096)
            if not more or b"<failure" in more:
                sys.exit("tokens: no login: %r" % (seen + more))
            seen += more


def rate(server: mk.Server, auths: list[str]) -> float:
    before = server.cpu_seconds()
    for at in range(0, len(auths), AT_ONCE):
        with ExitStack() as stack:
            sockets = [stack.enter_context(socket.create_connection(("127.0.0.1", server.port_plain), 30))
                       for _ in range(AT_ONCE)]
            step(sockets, [HEADER] * AT_ONCE, b"features>")
            step(sockets, auths[at:at + AT_ONCE], b"<success")
            step(sockets, [HEADER] * AT_ONCE, b"xmpp-bind")
            step(sockets, [BIND] * AT_ONCE, b"</jid>")
            step(sockets, ["</stream:stream>"] * AT_ONCE, b"</stream:stream>")
    return len(auths) / (server.cpu_seconds() - before)


def measure(algorithm: str) -> bool:
    key, end = KEYS[algorithm](), int(time.time()) + 3600
    auths = [auth("user%d" % n, jwt.encode({"sub": "user%d" % n, "exp": end}, key, algorithm))
             for n in range(LOGINS)]
    settings = {"algorithm": algorithm}
    with closing(mk.Server({"server": {"workers": 1, "watchdog": 0}, "log": {"level": "notice"},
                            "limits": {"preauth_per_address": 0}})) as server:
        if isinstance(key, str):
            settings["secret"] = key
        else:
            settings["key_file"] = server.path("key.pem")
            with open(settings["key_file"], "wb") as f:
                f.write(key.public_key().public_bytes(serialization.Encoding.PEM,
                                                      serialization.PublicFormat.SubjectPublicKeyInfo))
        server.config["host_types"]["people"]["auth"] = ["jwt"]
        server.config["host_types"]["people"]["plugins"]["jwt"] = settings
        os.sched_setaffinity(0, CORES[:1])
        server.start()
        os.sched_setaffinity(0, CORES[-1:])
        new, known = rate(server, auths), rate(server, auths)
    print("| {} | ≥ {:,} | {:,.0f} | {:,.0f} |".format(algorithm, LEVEL, new, known), flush=True)
    return new >= LEVEL


if __name__ == "__main__":
    if not set(sys.argv[1:]) <= set(KEYS):
        sys.exit(__doc__)
    print("| algorithm | level | new tokens | known tokens |\n|---|---|---|---|")
    sys.exit(not all([measure(algorithm) for algorithm in sys.argv[1:] or KEYS]))

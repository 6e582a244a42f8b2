"""A component that connects to the server under test (XEP-0114)."""

import hashlib
import time

from .client import TIMEOUT, Client
from .xml import NS, child, name, text

ACCEPT = "jabber:component:accept"
DELEGATION, FORWARD = "urn:xmpp:delegation:2", "urn:xmpp:forward:0"


class Component(Client):
    """Component(server, port, "irc.meerkat.test").login("secret")"""

    def __init__(self, server, port, host):
        super().__init__(server, domain=host)
        self.port = port

    def begin(self, to=None, rcvbuf=None, **attrs):
        """Up to the server's header."""
        self.connect(self.port, rcvbuf=rcvbuf)
        self.open(features=False, to=to or self.domain, version=None, xmlns=ACCEPT, **attrs)
        kind, self.header = self.event()
        assert kind == "open"
        return self

    def handshake(self, secret):
        digest = hashlib.sha1((self.header["id"] + secret).encode()).hexdigest()
        self.send("<handshake>%s</handshake>" % digest)

    def login(self, secret, **kw):
        self.begin(**kw).handshake(secret)
        assert text(self.expect("handshake", ACCEPT)) == ""
        return self

    def say(self, from_, to, body):
        self.send("<message from='%s' to='%s' type='chat'><body>%s</body></message>" % (
            from_, to, body))


def listen(server):
    """Components can connect to a server that has not started yet, at its component_port."""
    server.component_port = server.new_port()
    server.config["listeners"].append({"kind": "component", "address": "127.0.0.1",
                                       "port": server.component_port, "tls": "none"})


def wait_until_gone(server):
    """All components that have connected: the next test may want the same addresses."""
    deadline = time.monotonic() + TIMEOUT
    while server.log().count('"component connected"') != server.log().count('"component disconnected"'):
        assert time.monotonic() < deadline
        time.sleep(0.02)


# ---- requests that a component answers for the server (XEP-0355) --------------------

def forwarded(c):
    """The next request that the server hands over: its own, and the one in it."""
    q = c.until(lambda e: child(e, "delegation", DELEGATION) is not None and name(e) == "iq")
    c.is_(q, "iq", type="set", from_=c.server.domain, to=c.domain)
    return q, child(child(child(q, "delegation", DELEGATION), "forwarded", FORWARD), "iq", NS.CLIENT)


def answer(c, q, payload="", **attrs):
    c.send("<iq type='result' id='%s' from='%s' to='%s'><delegation xmlns='%s'><forwarded xmlns='%s'>"
           "<iq xmlns='jabber:client'%s>%s</iq></forwarded></delegation></iq>" % (
               q.get("id"), c.domain, q.get("from"), DELEGATION, FORWARD,
               "".join(" %s='%s'" % a for a in attrs.items()), payload))

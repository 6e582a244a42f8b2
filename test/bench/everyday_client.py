"""The clients of everyday.py. They search the bytes that they receive, since parsing would take longer than
the server does."""

import base64
import itertools
import re
import selectors
import socket
import ssl
import time

from mk.scram import Scram, b64
from mk.server import DOMAIN
from phone_servers import Meerkat, Peer

PASSWORD = "a password for all"
SASL = "xmlns='urn:ietf:params:xml:ns:xmpp-sasl'"
STREAM = (f"<stream:stream to='{DOMAIN}' version='1.0' xmlns='jabber:client' "
          "xmlns:stream='http://etherx.jabber.org/streams'>")
ROSTER = "<query xmlns='jabber:iq:roster'/>"
PATIENCE = 120
numbers = itertools.count(1)


class Site:
    """A running server. What it sends to a client that is not waiting for it is discarded."""

    def __init__(self, server: Meerkat | Peer) -> None:
        self.server = server
        self.tls = ssl.create_default_context(cafile=server.cafile)
        self.sockets = selectors.DefaultSelector()

    def cpu_ms(self) -> float:
        # The clock of all threads of a process, as clock_getcpuclockid(3) makes it.
        return time.clock_gettime(~self.server.pid << 3 | 2) * 1000

    def receive(self, seconds: float, wanted: ssl.SSLSocket | None = None) -> bytes:
        kept = b""
        for key, _ in self.sockets.select(seconds):
            try:
                data = key.data.recv(1 << 16)
            except ssl.SSLWantReadError:
                continue
            assert data, "the server has closed a connection"
            kept += data if key.data is wanted else b""
        return kept

    def settle(self, seconds: float = 0) -> None:
        """Returns after that time, once the server has been nearly idle for 50 ms."""
        began = time.monotonic()
        while True:
            before, pause = self.cpu_ms(), time.monotonic() + 0.05
            while time.monotonic() < pause:
                self.receive(0.01)
            if self.cpu_ms() - before < 1 and time.monotonic() - began > seconds:
                return
            assert time.monotonic() - began < PATIENCE, "the server stays busy"


class Client:
    def __init__(self, site: Site, user: str, registers: bool = False) -> None:
        self.site, self.jid = site, f"{user}@{DOMAIN}"
        tcp = socket.create_connection(("127.0.0.1", site.server.port_tls), PATIENCE)
        tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = site.tls.wrap_socket(tcp, server_hostname=DOMAIN)
        site.sockets.register(self.socket, selectors.EVENT_READ, self.socket)
        self.ask(STREAM, "</stream:features>")
        if registers:
            self.iq("set", f"<query xmlns='jabber:iq:register'><username>{user}</username>"
                           f"<password>{PASSWORD}</password></query>")
        scram = Scram("SCRAM-SHA-1", user, PASSWORD)
        challenge = self.ask(f"<auth {SASL} mechanism='SCRAM-SHA-1'>{b64(scram.first())}</auth>",
                             "</challenge>")
        proof = scram.final(base64.b64decode(re.findall(">([^<>]+)</challenge>", challenge)[0]))
        self.ask(f"<response {SASL}>{b64(proof)}</response>", "</success>")
        self.ask(STREAM, "</stream:features>")
        self.iq("set", "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>phone</resource></bind>")

    def send(self, xml: str) -> None:
        self.socket.settimeout(PATIENCE)
        self.socket.sendall(xml.encode())
        self.socket.setblocking(False)

    def ask(self, xml: str, pattern: str) -> str:
        """Sends xml, and returns all that has come when it matches the pattern."""
        self.send(xml)
        got, deadline = "", time.monotonic() + PATIENCE
        while True:
            more = self.site.receive(1, self.socket).decode("latin-1")
            got += more
            if more and re.search(pattern, got, re.DOTALL):
                return got
            assert time.monotonic() < deadline, f"no {pattern} in {got[-500:]}"

    def iq(self, kind: str, payload: str, to: str = "", after: str = "", may_fail: bool = False) -> str:
        """after: stanzas that are sent first."""
        name = f"id='q{next(numbers)}'"
        start = f"<iq[^>]* {name}[^>]*?"
        got = self.ask(f"{after}<iq type='{kind}' {name}{to and f' to={to!r}'}>{payload}</iq>",
                       start + "(/>|>.*</iq>)")
        assert may_fail or "result" in re.findall(start + ">", got)[0], got[-1000:]
        return got

    def ping(self, after: str = "") -> str:
        return self.iq("get", "<ping xmlns='urn:xmpp:ping'/>", DOMAIN, after)

    def go_online(self, presence: str = "<presence/>") -> "Client":
        self.iq("get", ROSTER)
        self.ping(presence)
        return self

    def close(self) -> None:
        self.send("</stream:stream>")
        self.site.sockets.unregister(self.socket)
        self.socket.close()

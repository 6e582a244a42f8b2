"""Numbered messages between two accounts, with a ledger, while servers are cut off, killed and restarted.

Both clients use stream management, and log in again whenever they lose their connection. The sender never
repeats a message, so whatever arrives twice is the server's doing."""

import contextlib
import dataclasses
import re
import socket
import threading
import time

from .client import AuthFailed, Client, StreamClosed
from .xml import NS

# Enough of a parser for these streams, and fast enough for a backlog.
TOKEN = re.compile(rb"<(message|presence|iq)\b([^>]*?)(?:/>|>(.*?)</\1>)|<([ra]) ([^>]*)/>", re.S)
NUMBER = re.compile(rb"""\bid=['"]n(\d+)['"]""")
STANZA_ID = re.compile(rb"""<stanza-id [^>]*?\bid=['"]([^'"]+)""")
REQUEST = b"<r xmlns='%s'/>" % NS.SM.encode()


@dataclasses.dataclass
class Verdict:
    lost: int = 0                   # acknowledged, and neither delivered nor refused
    twice: int = 0                  # arrived again as a new message
    out_of_order: int = 0
    refused: int = 0


class Traffic:
    """sender and recipient: (servers, account). rate: messages a second, from start() to stop_sending()."""

    def __init__(self, sender, recipient, rate, text="hello"):
        self.sender, self.recipient, self.rate, self.text = sender, recipient, rate, text
        self.sent = {}              # number: time
        self.acknowledged, self.refused, self.delayed = set(), set(), set()
        self.arrived = {}           # number: time and stanza-id of its first arrival, in their order
        self.twice = 0
        self.last_error = None
        self.last_failure = None    # why a client last had to connect again
        self.repeated = 0           # with the same stanza-id, as a crash of the recipient's server may do
        self.is_sending, self.is_over = True, False
        self.is_receiving = threading.Event()
        self.threads = [threading.Thread(target=self.keep_connected, args=pair, daemon=True)
                        for pair in ((recipient, self.receive), (sender, self.send))]

    def start(self):
        self.threads[0].start()
        assert self.is_receiving.wait(60), "the recipient could not log in: %r" % self.last_failure
        self.threads[1].start()
        return self

    def keep_connected(self, who, talk):
        servers, account = who
        while not self.is_over:
            for server in servers:
                try:
                    client = Client(server, account).connect(server.port_plain)
                    with contextlib.closing(client.sock):
                        talk(self.log_in(client))
                except (OSError, StreamClosed, AuthFailed, AssertionError) as e:
                    self.last_failure = e
                if not self.is_sending and talk == self.send:
                    return
            time.sleep(0.1)

    @staticmethod
    def log_in(client):
        client.open()
        client.plain()
        client.bind("traffic")
        client.send("<enable xmlns='%s'/>" % NS.SM)
        client.expect("enabled")
        return client.sock

    @staticmethod
    def read(sock, rest, timeout):
        """The complete tokens that have come, and what is left."""
        sock.settimeout(timeout)
        try:
            data = sock.recv(1 << 18)
        except socket.timeout:
            return [], rest
        finally:
            sock.settimeout(60)
        if not data:
            raise StreamClosed("connection ended")
        rest += data
        tokens = list(TOKEN.finditer(rest))
        return tokens, rest[tokens[-1].end():] if tokens else rest

    def send(self, sock):
        first, count, answered, handled, rest = len(self.sent), 0, 0, 0, b""
        began = time.monotonic()
        while not self.is_over and (self.is_sending or answered < count):
            due = min(int((time.monotonic() - began) * self.rate) + 1 - count, 100) if self.is_sending else 0
            if due > 0:
                numbers = range(first + count, first + count + due)
                self.sent.update(dict.fromkeys(numbers, time.monotonic()))
                count += due
                sock.sendall("".join("<message type='chat' to='%s' id='n%d'><body>%s</body></message>" % (
                    self.recipient[1].jid, n, self.text) for n in numbers).encode() + REQUEST)
            elif not self.is_sending:
                sock.sendall(REQUEST)
                time.sleep(0.05)
            pause = began + count / self.rate - time.monotonic()
            tokens, rest = self.read(sock, rest, max(0.001, min(0.2, pause)))
            for t in tokens:
                handled += t[1] is not None
                if t[4] == b"a":
                    h = int(re.search(rb"h=.(\d+)", t[5])[1])
                    self.acknowledged.update(range(first + answered, first + h))
                    answered = h
                elif t[4] == b"r":
                    sock.sendall(b"<a xmlns='%s' h='%d'/>" % (NS.SM.encode(), handled))
                elif t[1] == b"message" and (number := NUMBER.search(t[2])):
                    self.refused.add(int(number[1]))
                    self.last_error = t[3]

    def receive(self, sock):
        handled, rest = 0, b""
        sock.sendall(b"<presence/>")
        while not self.is_over:
            tokens, rest = self.read(sock, rest, 0.2)
            now = time.monotonic()
            for t in tokens:
                handled += t[1] is not None
                if t[1] == b"presence":
                    self.is_receiving.set()
                elif t[1] == b"message" and (number := NUMBER.search(t[2])):
                    self.note(int(number[1]), t[3], now)
            if tokens:
                sock.sendall(b"<a xmlns='%s' h='%d'/>" % (NS.SM.encode(), handled))

    def note(self, number, content, now):
        id_ = STANZA_ID.search(content)[1]
        if number not in self.arrived:
            self.arrived[number] = (now, id_)
            if b"<delay " in content:
                self.delayed.add(number)
        elif self.arrived[number][1] == id_:
            self.repeated += 1
        else:
            self.twice += 1

    def until_sent(self, more):
        """Until so many further messages are acknowledged."""
        wanted, deadline = len(self.acknowledged) + more, time.monotonic() + 90
        while len(self.acknowledged) < wanted:
            assert time.monotonic() < deadline, "only %d messages were acknowledged" % len(self.acknowledged)
            time.sleep(0.02)

    def stop_sending(self):
        self.is_sending = False
        self.threads[1].join(90)

    def missing(self):
        return self.acknowledged.copy() - set(self.arrived.copy()) - self.refused.copy()

    def finish(self, timeout=60):
        """Waits for what is missing, and ends."""
        self.stop_sending()
        deadline = time.monotonic() + timeout
        while self.missing() and time.monotonic() < deadline:
            time.sleep(0.05)
        self.close()
        order = list(self.arrived)
        return Verdict(len(self.missing()), self.twice, sum(a > b for a, b in zip(order, order[1:])),
                       len(self.refused))

    def __repr__(self):
        return "<%d sent, %d acknowledged, %d arrived; missing %s; last error %s>" % (
            len(self.sent), len(self.acknowledged), len(self.arrived), sorted(self.missing())[:10],
            self.last_error)

    def close(self):
        self.is_sending, self.is_over = False, True
        for thread in self.threads:
            if thread.is_alive():
                thread.join(90)

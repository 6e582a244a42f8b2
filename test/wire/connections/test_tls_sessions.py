"""TLS under a stream, long after its handshake: RFC 8446 (TLS 1.3), RFC 5246 (TLS 1.2)."""

import base64
import os
import selectors
import ssl
import subprocess
import time

import pytest

from mk import NS, name, text

VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]


def log_in(c, account, version):
    c.account = account
    c.connect()
    c.open()
    c.starttls(minimum=version, maximum=version)
    c.scram()
    c.bind()
    return c


def chat_with_oneself(c, count):
    """Messages of all sizes, 50 on their way at a time, come back whole and in order."""
    sizes = [1, 20, 300, 1000, 5000, 16300, 16384, 40000]
    bodies = ["%d %s" % (i, "x" * sizes[i * 7 % (8 if i % 50 == 0 else 4)]) for i in range(count)]
    for i in range(0, count, 50):
        c.send("".join("<message to='%s' type='chat'><body>%s</body></message>" % (c.jid, b)
                       for b in bodies[i:i + 50]))
        for body in bodies[i:i + 50]:
            assert text(c.until(lambda e: name(e) == "message"), "body") == body


@pytest.mark.parametrize("version", VERSIONS)
def test_thousands_of_stanzas_and_an_orderly_end(account, connect, version):
    c = log_in(connect(), account(), version)
    chat_with_oneself(c, 3000)
    c.send("</stream:stream>")
    c.expect_closed()
    # RFC 8446 6.1: close_notify from both sides; without it this is an error
    c.sock.unwrap()


@pytest.mark.parametrize("version", VERSIONS)
def test_gnutls_may_keep_its_sessions(make_server, connect, version):
    s = make_server({"tls": {"compact": False}})
    chat_with_oneself(log_in(connect(server=s), s.account(), version), 200)


def test_the_setting_holds_for_new_connections(make_server, connect):
    """A reload ends nobody's session."""
    s = make_server()
    clients = [connect(s.account(), server=s)]
    for compact in (False, True):
        s.config["tls"] = {"compact": compact}
        s.write_config()
        s.ctl("reload")
        clients.append(connect(s.account(), server=s))
    for c in clients:
        chat_with_oneself(c, 50)


@pytest.mark.parametrize("version", VERSIONS)
def test_a_ticket_resumes_the_session(server, account, connect, version):
    """RFC 8446 2.2, RFC 5077: the second handshake needs no certificate."""
    first = log_in(connect(), account(), version)
    c = connect()
    c.server, c.account = first.server, first.account  # each node has tickets of its own
    c.connect()
    c.open()
    c.send("<starttls xmlns='%s'/>" % NS.TLS)
    c.expect("proceed", NS.TLS)
    c.sock = first.sock.context.wrap_socket(c.sock, server_hostname=c.domain,
                                            session=first.sock.session)
    assert c.sock.session_reused
    c.open()
    c.scram()
    c.bind()
    chat_with_oneself(c, 50)
    chat_with_oneself(first, 50)


class Typist:
    """Sits at `openssl s_client`, where K asks for new keys of both sides, k makes one."""

    def __init__(self, server, domain):
        self.process = subprocess.Popen(
            ["openssl", "s_client", "-connect", "127.0.0.1:%d" % server.port_tls, "-tls1_3",
             "-servername", domain],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.selector = selectors.DefaultSelector()
        self.selector.register(self.process.stdout, selectors.EVENT_READ)
        self.seen = b""

    def type(self, line):
        self.process.stdin.write(line.encode())
        self.process.stdin.flush()

    def see(self, what):
        deadline = time.monotonic() + 60
        while what.encode() not in self.seen:
            assert self.selector.select(deadline - time.monotonic()), "%s; saw %r" % (what, self.seen)
            more = os.read(self.process.stdout.fileno(), 65536)
            assert more, "%s; saw %r" % (what, self.seen)
            self.seen += more
        self.seen = self.seen.split(what.encode(), 1)[1]

    def end(self):
        self.process.kill()
        self.process.communicate()
        self.selector.close()


def test_new_keys(server, account):
    """RFC 8446 4.6.3: each side may change its key at any time."""
    a = account()
    header = "<stream:stream to='%s' version='1.0' xmlns='%s' xmlns:stream='%s'>" % (
        a.domain, NS.CLIENT, NS.STREAM)
    secret = base64.b64encode(("\0%s\0%s" % (a.user, a.password)).encode()).decode()
    t = Typist(server, a.domain)
    try:
        t.type(header)
        t.see("</stream:features>")
        for key in "KkK":
            t.type(key)
            t.see("KEYUPDATE")
        t.type("<auth xmlns='%s' mechanism='PLAIN'>%s</auth>" % (NS.SASL, secret))
        t.see("<success")
        t.type("K")
        t.see("KEYUPDATE")
        t.type(header)
        t.see("</stream:features>")
    finally:
        t.end()

"""XML streams with other servers (RFC 6120 4): by a plugin made for tests, which connects to one,
and is the other side on listeners of its own kind."""

import os
import socket

import pytest

import mk
from mk import NS, certs, name, text
from mk.client import TIMEOUT
from mk.xml import StreamReader

SERVER = "jabber:server"


@pytest.fixture
def make(make_server):
    """A server with the plugin, and an account. to: the port that it connects to, or "itself";
    tls: that of its listener; trusted: a file, or the server's "own"."""
    def make(to=None, tls="none", **settings):
        s = make_server({"server": {"workers": 1}})
        s.config["server"]["plugin_dirs"].append(os.path.join(s.build, "modules-test"))
        alice = s.account()
        s.stop()
        s.server_port = s.new_port()
        s.config["listeners"].append({"kind": "xmlstreams", "address": "127.0.0.1",
                                      "port": s.server_port, "tls": tls})
        if settings.get("trusted") == "own":
            settings["trusted"] = s.cafile
        s.config["host_types"]["people"]["plugins"]["xmlstreams"] = dict({
            "port": s.server_port if to == "itself" else to or 0, "name": s.domain,
            "hello": alice.jid}, **settings)
        return s.start(), alice
    return make


@pytest.fixture
def listening():
    with socket.create_server(("127.0.0.1", 0)) as sock:
        sock.settimeout(TIMEOUT)
        yield sock


class Other(mk.Client):
    """The server that the plugin connects to."""

    def __init__(self, listening):
        super().__init__(None, domain="there.test")
        self.sock = listening.accept()[0]
        self.reader = StreamReader()

    def answer(self, features="", more=""):
        """Our header and features, after the plugin's header."""
        kind, self.header = self.event()
        assert kind == "open"
        self.send("<?xml version='1.0'?><stream:stream xmlns='%s' xmlns:stream='%s' version='1.0' "
                  "id='o1' from='there.test'%s><stream:features>%s</stream:features>" % (
                      SERVER, NS.STREAM, more, features))
        return self


def said_hello(connect, s, alice):
    c = connect(alice, server=s, presence="")
    m = c.until(lambda e: text(e, "body") == "hello")
    c.is_(m, "message", NS.CLIENT, from_="bob@there.test", to=alice.jid)


def test_starttls_between_two_servers(make, connect):
    """5.4: a header, features, STARTTLS, then all of it anew under TLS."""
    s, alice = make("itself", "starttls", trusted="own")
    said_hello(connect, s, alice)
    for tls in (0, 1):
        s.wait_log('msg="stream opened" .*from=here.test id=i1 tls=%d$' % tls)


def test_direct_tls_between_two_servers(make, connect):
    """XEP-0368, with "xmpp-server" by ALPN."""
    s, alice = make("itself", "direct", trusted="own", is_direct=True)
    said_hello(connect, s, alice)
    assert "tls=0" not in s.log()


def test_a_certificate_for_another_name(make):
    s, _ = make("itself", "direct", trusted="own", is_direct=True, name="elsewhere.test")
    s.wait_log('connected=1 why=2 error="the certificate is for another name"$')


def test_a_certificate_that_nobody_trusted_has_signed(make, tmp_path):
    certs.make(str(tmp_path), mk.server.DOMAIN)
    s, _ = make("itself", "starttls", trusted=str(tmp_path / "fullchain.pem"))
    s.wait_log('connected=1 why=2 error="no trusted authority has signed the certificate"$')
    assert "tls=1" not in s.log()


def test_nobody_listens(make, listening):
    port = listening.getsockname()[1]
    listening.close()
    s, _ = make(port)
    s.wait_log('connected=1 why=2 error="Connection refused"$')


def test_content_is_in_the_namespace_of_the_stream(make, connect, listening):
    """4.8.2: on the wire jabber:server, for users jabber:client, however it was declared."""
    s, alice = make(listening.getsockname()[1])
    o = Other(listening).answer(more=" xmlns:db='jabber:server:dialback'")
    assert o.header["to"] == s.domain and "id" not in o.header
    o.is_(o.recv(), "message", SERVER, from_="bob@there.test", to=alice.jid)
    c = connect(alice, server=s, presence="")
    server = " xmlns='jabber:server'"
    for top, body in ("", ""), (server, ""), ("", server), (server, server), (" xmlns:a='urn:a' a:b='c'", ""):
        o.send("<message%s from='carol@there.test' to='%s'><body%s>hi</body><x xmlns='urn:x'><y/></x>"
               "</message>" % (top, alice.jid, body))
        m = c.expect("message", NS.CLIENT, from_="carol@there.test")
        assert text(m, "body", NS.CLIENT) == "hi"
        assert [e.tag for e in m.iter("{urn:x}y")] == ["{urn:x}y"]


def test_the_end_of_the_stream_is_answered(make, listening):
    """4.4"""
    s, _ = make(listening.getsockname()[1])
    o = Other(listening).answer()
    o.until(lambda e: name(e) == "message")
    o.send("</stream:stream>")
    o.expect_end()
    assert o.closed
    s.wait_log('msg="stream closed" .*connected=1 why=1 error=""$')


def test_the_error_of_the_other_side_is_told(make, listening):
    s, _ = make(listening.getsockname()[1])
    o = Other(listening).answer()
    o.send("<stream:error><host-unknown xmlns='%s'/></stream:error></stream:stream>" % NS.STREAMS)
    o.expect_closed()
    s.wait_log('connected=1 why=2 error=host-unknown$')


def test_the_server_stops(make, listening):
    s, _ = make(listening.getsockname()[1])
    o = Other(listening).answer()
    o.until(lambda e: name(e) == "message")
    s.process.terminate()
    o.expect_stream_error("system-shutdown")


def test_nothing_in_clear_may_follow_proceed(make, listening):
    """5.4.3.3: somebody on the way could have put it there."""
    s, _ = make(listening.getsockname()[1], trusted="own")
    o = Other(listening).answer("<starttls xmlns='%s'/>" % NS.TLS)
    o.expect("starttls", NS.TLS)
    o.send("<proceed xmlns='%s'/><message/>" % NS.TLS)
    s.wait_log('connected=1 why=2 error=""$')


# ---- the side that is connected to --------------------------------------------------------------

@pytest.fixture
def c(make, connect):
    s, alice = make()
    c = connect(server=s)
    c.alice = alice
    return c.connect(s.server_port)


def test_a_stanza_byte_by_byte(c, connect):
    c.open(xmlns=SERVER)
    alice = connect(c.alice, server=c.server, presence="")
    for byte in "<message from='a@b.test' to='%s'><body>ü</body></message>\n" % alice.bare:
        c.send(byte)
    assert text(alice.expect("message", from_="a@b.test"), "body") == "ü"


@pytest.mark.parametrize("header, condition", [
    ({"xmlns": NS.CLIENT}, "invalid-namespace"), ({"stream_ns": "urn:x"}, "invalid-namespace"),
    ({"xmlns": SERVER, "prolog": "<!DOCTYPE x>"}, "restricted-xml")])
def test_headers_that_are_refused(c, header, condition):
    c.open(features=False, **header)
    c.expect_stream_error(condition)


@pytest.mark.parametrize("data, condition", [
    ("<message></iq>", "not-well-formed"), ("<!-- x -->", "restricted-xml"),
    ("<message from='@' to='a@b.test'/>", "improper-addressing"),
    ("<unknown/>", "unsupported-stanza-type"),
    ("<message>" + "x" * 1000000, "policy-violation"),
    ("<stream:stream to='x' version='1.0'>", "policy-violation")])
def test_content_that_is_refused(c, data, condition):
    c.open(xmlns=SERVER)
    try:
        c.send(data)
    except ConnectionError:
        pass
    c.expect_stream_error(condition)

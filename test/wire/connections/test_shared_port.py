"""XEP-0368, RFC 7301: one port serves HTTPS, clients and other servers."""

import socket
import ssl

import pytest

import mk
from mk import text
from mk.http import Http
from support.shared_port import context, dial, handshake, header, share


@pytest.fixture(scope="module")
def shared():
    s = share(mk.Server())
    yield s.start()
    s.close()


@pytest.mark.parametrize("protocols", [(), ("h2", "http/1.1"), ("acme-tls/1",)])
def test_without_an_xmpp_protocol_it_is_http(shared, protocols):
    with handshake(shared, *protocols) as s:
        assert s.selected_alpn_protocol() in (None, "http/1.1")
        s.sendall(b"GET /health HTTP/1.1\r\nHost: meerkat.test\r\n\r\n")
        assert s.recv(100).startswith(b"HTTP/1.1 200")


def test_a_client_without_alpn_logs_in_and_stays_through_an_upgrade(make_server, connect, monkeypatch):
    monkeypatch.setattr(ssl.SSLContext, "set_alpn_protocols", lambda *args: None)
    s = share(make_server(start=False)).start()
    juliet = connect(s.account(), server=s, tls="direct")
    for command in "reload", "upgrade":
        s.ctl(command)
        connect(s.account(), server=s, tls="direct").message(juliet.jid, command)
        assert text(juliet.expect("message"), "body") == command


def test_no_early_byte_of_a_client_without_alpn_is_lost(shared):
    for _ in range(10):
        with handshake(shared) as gone:
            gone.sendall(b"<")
        with handshake(shared) as s:
            for byte in header(shared) + b"</stream:stream>":
                s.sendall(bytes([byte]))
            assert b"<mechanisms" in s.makefile("rb").read()


@pytest.mark.parametrize("protocols, before", [
    (["http/1.1"], b""), ([], b"GET /health HTTP/1.1\r\nHost: meerkat.test\r\n\r\n")])
def test_http_does_not_turn_into_xmpp(shared, protocols, before):
    with handshake(shared, *protocols) as s:
        if before:
            s.sendall(before)
            s.recv(1)
        s.sendall(header(shared) + b"\r\n\r\n")
        assert b"HTTP/1.1 400" in s.makefile("rb").read()


def test_a_server_without_alpn_is_refused_with_advice(shared):
    with handshake(shared) as s:
        s.sendall(header(shared, "server"))
        assert b"<invalid-namespace" in s.makefile("rb").read()
    shared.wait_log("without ALPN.*advice=.*kind s2s")


def test_a_client_hello_may_come_in_many_records(shared):
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = context(shared, ["h2", "xmpp-client"]).wrap_bio(incoming, outgoing, server_hostname=shared.domain)
    with pytest.raises(ssl.SSLWantReadError):
        tls.do_handshake()
    record = outgoing.read()
    parts = [record[k:k + 50] for k in range(5, len(record), 50)]
    records = b"".join(record[:3] + len(part).to_bytes(2, "big") + part for part in parts)
    with dial(shared) as s:
        for piece in records[:3], records[3:70], records[70:]:
            s.sendall(piece)
            handshake(shared).close()          # the server has had time to look at the piece
        while tls.selected_alpn_protocol() is None:
            assert incoming.write(s.recv(65536))
            try:
                tls.do_handshake()
                break
            except ssl.SSLWantReadError:
                s.sendall(outgoing.read())
    assert tls.selected_alpn_protocol() == "xmpp-client"


@pytest.mark.parametrize("sent", [b"", b"\x16\x03\x01\x02\x00\x01", b"GET / HTTP/1.1\r\n\r\n"])
def test_a_connection_that_ends_without_a_client_hello_is_closed(shared, sent):
    with dial(shared) as s:
        s.sendall(sent)
        s.shutdown(socket.SHUT_WR)
        assert s.makefile("rb").read()[:1] in (b"", b"\x15")


def test_clients_and_servers_stay_through_reload_and_upgrade(network, connect):
    here = share(network.server("here.test", require="certificate"))
    there = network.server("there.test", require="certificate")
    here.config["listeners"] = here.config["listeners"][-1:]
    here.s2s_host, here.s2s_port, here.is_direct = "127.0.0.1", here.port_tls, True
    network.start()
    juliet = connect(here.account(), server=here, tls="direct")
    romeo = connect(there.account(), server=there)
    here.config["listeners"][0]["backlog"] = 100
    here.write_config()
    for command in "status", "reload", "upgrade":
        here.ctl(command)
        for client in juliet, connect(here.account(), server=here, tls="direct"):
            romeo.message(client.jid, command)
            assert text(client.expect("message"), "body") == command
        with Http(here.port_tls, here.cafile, here.domain) as http:
            assert http.get("/health").status == 200
        with handshake(here, "xmpp-server") as s:
            assert s.selected_alpn_protocol() == "xmpp-server"


def test_a_reload_changes_what_the_port_serves(make_server):
    s = share(make_server({"host_types": {"people": {"plugins": {"s2s": mk.off("a reload starts it")}}}},
                          start=False)).start()
    with pytest.raises(ssl.SSLError, match="(?i)application.protocol|1120"):
        handshake(s, "xmpp-server")
    s.config["host_types"]["people"]["plugins"]["s2s"] = {}
    for is_shared, selected in (True, "xmpp-server"), (False, None):
        s.config["listeners"][-1]["xmpp"] = is_shared
        s.write_config()
        s.ctl("reload")
        with handshake(s, "xmpp-server") as c:
            assert c.selected_alpn_protocol() == selected
    s.config["listeners"][-1].update(xmpp=True, tls="none")
    s.write_config()
    assert "needs 'tls: direct'" in s.ctl("reload", check=False).stderr


def test_a_silent_connection_times_out(make_server):
    s = share(make_server({"limits": {"auth_timeout": "1s"}}, start=False)).start()
    with dial(s) as silent:
        assert silent.recv(1) == b""

"""RFC 8446 2.3: a FAST login (XEP-0484) as early data, sent by OpenSSL."""

import base64
import hmac
import socket
import subprocess

import pytest

from mk import NS, AuthFailed
from mk.fast import FAST, Device


def header(device):
    return "<stream:stream xmlns='jabber:client' xmlns:stream='%s' version='1.0' to='%s' from='%s'>" % (
        NS.STREAM, device.account.domain, device.account.jid)


def s_client(port, *options):
    return ["openssl", "s_client", "-connect", "127.0.0.1:%d" % port, "-tls1_3", "-ign_eof",
            "-groups", "X25519", *options]


def talk(server, data, *options, until=b"</stream:features>"):
    """Ends the stream after the answer: a closed session gets none."""
    out = b""
    with subprocess.Popen(["timeout", "60", *s_client(server.port_tls, *options)], bufsize=0,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as p:
        p.stdin.write(data.encode())
        while until not in out and (more := p.stdout.read(65536)):
            out += more
        return (out + p.communicate(b"</stream:stream>")[0]).decode()


def resumption(server, device, tmp_path):
    """OpenSSL's options for resuming a session, with a login that ends the token as early data."""
    device.password()
    talk(server, header(device), "-sess_out", tmp_path / "ticket")
    proof = device.account.user.encode() + b"\0" + hmac.digest(device.token.encode(), b"Initiator", "sha256")
    (tmp_path / "early").write_text(
        "%s<authenticate xmlns='%s' mechanism='%s'><initial-response>%s</initial-response>%s"
        "<fast xmlns='%s' invalidate='true'/><bind xmlns='%s'/></authenticate>" % (
            header(device), NS.SASL2, device.mechanism, base64.b64encode(proof).decode(), device.agent,
            FAST, NS.BIND2))
    return "-sess_in", tmp_path / "ticket", "-early_data", tmp_path / "early"


def first_flight(options):
    """The ClientHello and the early data."""
    with socket.create_server(("127.0.0.1", 0)) as recorder:
        recorder.settimeout(60)
        with subprocess.Popen(s_client(recorder.getsockname()[1], *options), stdin=subprocess.DEVNULL):
            with recorder.accept()[0] as c, c.makefile("rb") as f:
                c.shutdown(socket.SHUT_WR)
                records = []
                while not records or records[-1][0] != 23:
                    head = f.read(5)
                    records.append(head + f.read(int.from_bytes(head[3:], "big")))
                return b"".join(records)


@pytest.mark.parametrize("compact", [True, False])
def test_early_data_counts_only_after_the_handshake(make_server, connect, tmp_path, compact):
    s = make_server({"tls": {"early_data": True, "compact": compact}})
    device = Device(connect, s.account(), server=s)
    options = resumption(s, device, tmp_path)

    with socket.create_connection(("127.0.0.1", s.port_tls), timeout=60) as replay:
        replay.sendall(first_flight(options))
        assert replay.recv(1) == b"\x16"
        device.login()

    out = talk(s, "<iq type='get' id='later'><ping xmlns='urn:xmpp:ping'/></iq>", *options, until=b"'later'")
    assert "Early data was accepted" in out
    assert out.index("<success") < out.index("id='later'")
    with pytest.raises(AuthFailed):
        device.login()


@pytest.mark.parametrize("cause", ["setting", "HelloRetryRequest"])
def test_rejected_early_data_is_skipped(make_server, connect, tmp_path, cause):
    s = make_server({"tls": {"early_data": True}})
    device = Device(connect, s.account(), server=s)
    options = resumption(s, device, tmp_path)
    if cause == "setting":
        del s.config["tls"]["early_data"]
        s.write_config()
        s.ctl("reload")
    else:
        options += "-groups", "P-384:X25519"

    out = talk(s, header(device), *options)
    assert "Early data was rejected" in out and "<stream:features" in out
    device.login()

"""Why can't Alice log in? The log tells it at its default level, and a metric counts it.

The client is told no more than the specifications have (RFC 6120 6.5.10).
"""

import re
import socket
import ssl

import pytest

from mk import certs
from mk.client import AuthFailed
from mk.tlsbind import context


def failures(s, stage, reason):
    found = re.search(r'^meerkat_login_failures_total\{stage="%s",reason="%s"\} (\d+)$' %
                      (stage, reason), s.ctl("metrics").stdout, re.M)
    return int(found.group(1))


@pytest.fixture
def strangers_ca(tmp_path):
    certs.make(str(tmp_path), "elsewhere.test")
    return str(tmp_path / "fullchain.pem")


@pytest.mark.parametrize("kind", ["c2s", "http"])
def test_a_client_refuses_the_certificate(make_server, strangers_ca, kind):
    s = make_server(start=False)
    port = s.port_tls
    if kind == "http":
        port = s.new_port()
        s.config["listeners"].append({"kind": "http", "address": "127.0.0.1", "port": port,
                                      "tls": "direct"})
        s.config["host_types"]["people"]["plugins"]["websocket"] = None
    s.start()
    with socket.create_connection(("127.0.0.1", port), 20) as sock:
        with pytest.raises(ssl.SSLCertVerificationError):
            context(strangers_ca).wrap_socket(sock, server_hostname=s.domain)
    s.wait_log('level=info msg="TLS handshake failed" listener=%s\\S* remote=127.0.0.1 name=%s '
               'reason="the client refuses: CA is unknown"$' % (kind, s.domain))
    assert failures(s, "tls", "certificate-refused") == 1


@pytest.mark.filterwarnings("ignore:ssl.TLSVersion.TLSv1_1")
def test_no_tls_version_in_common(server):
    before = failures(server, "tls", "nothing-in-common")
    c = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    c.set_ciphers("ALL:@SECLEVEL=0")
    c.minimum_version = c.maximum_version = ssl.TLSVersion.TLSv1_1
    with socket.create_connection(("127.0.0.1", server.port_tls), 20) as sock:
        with pytest.raises((ssl.SSLError, ConnectionError)):
            c.wrap_socket(sock, server_hostname="old.test")
    server.wait_log('msg="TLS handshake failed" listener=\\S+ remote=127.0.0.1 name=\\S* '
                    'reason=".*version.*"$')
    assert failures(server, "tls", "nothing-in-common") == before + 1


def test_a_port_for_tls_gets_plain_xml(server, connect):
    before = failures(server, "tls", "not-tls")
    c = connect()
    c.connect(server.port_tls)
    c.send("<stream:stream>")
    assert c.event() == ("end", None)
    server.wait_log('msg="TLS handshake failed" .* reason="the client does not speak TLS"$')
    assert failures(server, "tls", "not-tls") == before + 1


def test_who_only_looks_whether_the_port_is_open_is_not_logged(make_server):
    s = make_server()
    socket.create_connection(("127.0.0.1", s.port_tls), 20).close()
    socket.create_connection(("127.0.0.1", s.port), 20).close()
    s.stop()
    assert "127.0.0.1" not in s.log()


def test_a_domain_that_is_not_served(make_server, connect):
    """On a server of its own: the log has room for 100 such lines in 10 s."""
    server = make_server()
    before = failures(server, "stream", "host-unknown")
    c = connect(server=server, domain="exmaple.org")
    c.connect()
    c.open(features=False)
    c.expect_stream_error("host-unknown")
    server.wait_log('msg="stream error" condition=host-unknown '
                    'text="exmaple.org is not a domain of this server" remote=127.0.0.1 ')
    assert failures(server, "stream", "host-unknown") == before + 1


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256"])
def test_a_wrong_password_and_an_unknown_user_differ_in_the_log_alone(server, account, connect,
                                                                      mechanism):
    before = failures(server, "sasl", "not-authorized")
    known, answers = account(), []
    for user, reason in ((known.user, "wrong password"), ("nobody-" + known.user, "no such account")):
        for _ in range(2):     # the second time from memory
            c = connect()
            c.server = server  # of several nodes the one whose log is read
            c.start()
            with pytest.raises(AuthFailed) as e:
                if mechanism == "PLAIN":
                    c.plain(user, "wrong")
                else:
                    c.scram(mechanism, user, "wrong")
            answers.append(str(e.value))
            c.kill()
        found = re.findall('msg="authentication failed" condition=not-authorized remote=127.0.0.1 '
                           'domain=%s user=%s@%s reason="%s"$' %
                           (server.domain, user, server.domain, reason), server.log(), re.M)
        assert len(found) == 2, server.log()[-2000:]
    assert len(set(answers)) == 1
    assert failures(server, "sasl", "not-authorized") == before + 4


def test_a_crowd_does_not_fill_the_log(make_server, connect):
    """Each thread writes 100 lines of a kind in ten seconds; at level debug all."""
    s = make_server({"server": {"workers": 1}})

    def knock(n):
        for _ in range(n):
            c = connect(server=s, domain="nowhere.test")
            c.connect()
            c.open(features=False)
            c.expect_stream_error("host-unknown")
    knock(150)
    assert s.log().count("nowhere.test is not") == 100
    assert s.log().count('msg="too many lines of this kind') == 1
    assert failures(s, "stream", "host-unknown") == 150
    s.ctl("log", "level", "debug")
    knock(20)
    assert s.log().count("nowhere.test is not") == 120

"""Without tls.priorities, the server follows the system's TLS policy, but never below RFC 9325."""

import socket
import ssl

import pytest

from mk.client import TIMEOUT

POLICY = "NORMAL:-AES-128-GCM:-AES-128-CCM:-CHACHA20-POLY1305"


def cipher(server, offered):
    """What the server picks of these TLS 1.2 ciphers, or None."""
    context = ssl.create_default_context(cafile=server.cafile)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_ciphers(offered)
    with socket.create_connection(("127.0.0.1", server.port_tls), TIMEOUT) as s:
        try:
            return context.wrap_socket(s, server_hostname=server.domain).cipher()[0]
        except (ssl.SSLError, ConnectionError):
            return None


@pytest.mark.parametrize("policy, best", [
    ("", "AES128-GCM"),
    ("[priorities]\nSYSTEM = " + POLICY, "AES256-GCM"),
    ("[overrides]\ndefault-priority-string = " + POLICY, "AES256-GCM"),
], ids=["none", "crypto-policies", "default"])
def test_the_policy_decides(make_server, tmp_path, policy, best):
    (tmp_path / "config").write_text(policy + "\n")
    server = make_server(env={"GNUTLS_SYSTEM_PRIORITY_FILE": str(tmp_path / "config")})
    assert best in cipher(server, "AES256:AES128")
    assert (cipher(server, "AES128") is None) == bool(policy)
    assert cipher(server, "ALL:!AESGCM:!CHACHA20:!AESCCM") is None

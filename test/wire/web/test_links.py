"""Streams over connections that a plugin serves (meerkat/transport.h)."""

import base64
import os
import socket

from mk import NS
from mk.client import TIMEOUT


def test_a_stream_that_ends_while_it_is_about_to_move(make_server, connect):
    """Its plugin gives it up in the turn of its login. Nothing stays behind that the plugin's
    end would wait for."""
    s = make_server()
    s.config["server"]["plugin_dirs"].append(os.path.join(s.build, "modules-test"))
    port = s.new_port()
    s.config["listeners"].append({"kind": "hasty", "address": "127.0.0.1", "port": port,
                                  "tls": "none", "unsafe_plain_without_tls": True})
    s.config["host_types"]["people"]["plugins"]["hasty"] = {}
    s.write_config()
    s.restart()
    # Some of them live on the other worker. They have logged in before, so no job is needed now.
    for user in [s.account() for _ in range(8)]:
        first = connect(server=s)
        first.account = user
        first.connect(s.port_plain)
        first.open()
        first.plain()
        login = base64.b64encode(("\0%s\0%s" % (user.user, user.password)).encode()).decode()
        with socket.create_connection(("127.0.0.1", port), TIMEOUT) as c:
            c.sendall(("<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='%s' version='1.0'/>\n"
                       "<auth xmlns='%s' mechanism='PLAIN'>%s</auth>\n" % (
                           s.domain, NS.SASL, login)).encode())
            said = b""
            while piece := c.recv(4096):
                said += piece
        assert b"PLAIN" in said and b"failure" not in said
    s.stop()
    assert "still works while it stops" not in s.log()

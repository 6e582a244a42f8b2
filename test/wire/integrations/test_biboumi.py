"""A gateway as people install it, biboumi, as a component (XEP-0114). It speaks to an IRC server that
the test itself is, on a loopback address of its own."""

import shutil
import socket
import subprocess
import threading

import pytest

import mk
from mk import child, text
from mk.client import TIMEOUT
from mk.component import listen

pytestmark = [pytest.mark.heavy, pytest.mark.skipif(shutil.which("biboumi") is None, reason="no biboumi")]
IRC, ADDRESS = "irc." + mk.server.DOMAIN, "127.0.0.77"
INFO, MUC = "http://jabber.org/protocol/disco#info", "http://jabber.org/protocol/muc"


class Irc:
    """As much of RFC 2812 as one person in one channel needs, who hears an echo from "bot"."""

    def __init__(self):
        # biboumi tries these ports, in this order, the first two with TLS. They are ours, too, but
        # nobody listens there.
        self.socks = [socket.socket() for _ in range(3)]
        for sock, port in zip(self.socks, (6697, 6670, 6667)):
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind((ADDRESS, port))
        self.socks[2].listen()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        try:
            conn, _ = self.socks[2].accept()
        except OSError:
            return
        conn.settimeout(TIMEOUT)
        nick = None

        def say(line):
            conn.sendall((line + "\r\n").encode())
        with conn, conn.makefile("r", encoding="utf-8", newline="\n") as lines:
            for line in lines:
                word, _, rest = line.strip().partition(" ")
                if word == "NICK":
                    nick = rest
                elif word == "USER":
                    say(":%s 001 %s :Welcome" % (ADDRESS, nick))
                    say(":%s 376 %s :End of MOTD" % (ADDRESS, nick))
                elif word == "PING":
                    say("PONG " + rest)
                elif word == "JOIN":
                    say(":%s!u@h JOIN %s" % (nick, rest))
                    say(":%s 353 %s = %s :%s bot" % (ADDRESS, nick, rest, nick))
                    say(":%s 366 %s %s :End of NAMES" % (ADDRESS, nick, rest))
                elif word == "PRIVMSG":
                    say(":bot!u@h PRIVMSG " + rest)

    def close(self):
        for sock in self.socks:
            sock.close()


@pytest.fixture
def gateway(make_server, tmp_path):
    s = make_server({"host_types": {"people": {"plugins": {"component": {
        "components": {IRC: {"secret": "biboumi's"}}}}}}}, start=False)
    listen(s)
    s.start()
    config = tmp_path / "biboumi.cfg"
    config.write_text("hostname=%s\npassword=biboumi's\nxmpp_server_ip=127.0.0.1\nport=%d\n"
                      "db_name=%s\nidentd_port=0\nlog_level=0\n" % (IRC, s.component_port, tmp_path / "db"))
    with open(tmp_path / "log", "wb") as log:
        p = subprocess.Popen(["biboumi", str(config)], stdout=log, stderr=log)
    s.wait_log('msg="component connected".* host=%s ' % IRC)
    yield s
    p.kill()                   # it would wait for the IRC server
    p.wait()


def test_a_channel_through_biboumi(gateway, connect):
    alice = connect(gateway.account(), server=gateway)
    a = alice.iq("get", "<query xmlns='%s'/>" % INFO, to=IRC)
    identity = child(child(a, "query", INFO), "identity")
    assert (identity.get("category"), identity.get("type")) == ("conference", "irc")
    irc = Irc()
    room = "#cats%%%s@%s" % (ADDRESS, IRC)
    alice.send("<presence to='%s/alice'><x xmlns='%s'/></presence>" % (room, MUC))
    alice.until(lambda e: e.get("from") == room + "/alice" and
                child(e, "x", MUC + "#user") is not None)
    alice.send("<message to='%s' type='groupchat'><body>meow</body></message>" % room)
    alice.until(lambda e: e.get("from") == room + "/bot" and text(e, "body") == "meow")
    alice.send("<presence to='%s/alice' type='unavailable'/>" % room)
    irc.close()

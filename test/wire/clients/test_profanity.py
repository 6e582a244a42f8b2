"""profanity, a client for terminals, as a person uses it."""

import shutil
import time

import pytest

from mk import NS, name, text
from mk.terminal import Terminal

pytestmark = [pytest.mark.outside("starts profanity"),
              pytest.mark.skipif(not shutil.which("profanity"), reason="profanity is not installed")]

MUC = "http://jabber.org/protocol/muc"


def profanity(tmp_path):
    home = {"HOME": str(tmp_path), "XDG_CONFIG_HOME": str(tmp_path / "config"),
            "XDG_DATA_HOME": str(tmp_path / "data")}
    return Terminal("profanity", env=home)


@pytest.mark.heavy
def test_direct_tls_on_a_port_that_also_serves_https(make_server, tmp_path, monkeypatch):
    """It sends no ALPN."""
    s = make_server(start=False)
    port = s.add_http(tls="direct", xmpp=True)
    a = s.start().account()
    monkeypatch.setenv("SSL_CERT_FILE", s.cafile)
    with profanity(tmp_path) as p:
        p.until("Profanity")
        p.type("/connect %s server 127.0.0.1 port %d tls legacy" % (a.jid, port))
        p.until("password")
        p.type(a.password)
        p.until("logged in successfully")


def test_a_day_in_profanity(server, account, connect, tmp_path):
    """Log in, add a contact, chat, and join a room."""
    a, b = account(), connect(account(), presence="")
    b.roster()
    with profanity(tmp_path) as p:
        p.until("Profanity")
        p.type("/connect %s server 127.0.0.1 port %d tls trust" % (a.jid, server.port))
        p.until("password")
        p.type(a.password)
        p.until("logged in successfully")

        p.type("/roster add %s" % b.bare)
        p.type("/sub request %s" % b.bare)
        b.until(lambda e: name(e) == "presence" and e.get("type") == "subscribe" and e.get("from") == a.jid)
        b.send("<presence type='subscribed' to='%s'/><presence type='subscribe' to='%s'/>" % (a.jid, a.jid))
        p.type("/sub allow %s" % b.bare)
        here = b.until(lambda e: name(e) == "presence" and e.get("type") is None and
                       e.get("from", "").startswith(a.jid + "/"))

        p.type("/msg %s Good morning" % b.bare)
        m = b.until(lambda e: name(e) == "message" and text(e, "body", NS.CLIENT))
        assert text(m, "body", NS.CLIENT) == "Good morning"
        b.message(here.get("from"), "Tea-is-ready")
        p.until("Tea-is-ready")

        room = "%s@conference.%s" % (a.user, server.domain)
        p.type("/join %s" % room)
        p.until("requires configuration")          # now its window is the one that types
        p.type("/room accept")
        # The room is there, and open, when others find it.
        for _ in range(600):
            if b.iq("get", "<query xmlns='%s'/>" % NS.DISCO_INFO, to=room).get("type") == "result":
                break
            time.sleep(0.05)
        b.send("<presence to='%s/guest'><x xmlns='%s'/></presence>" % (room, MUC))
        b.until(lambda e: name(e) == "presence" and e.get("from") == room + "/guest")
        b.message(room, "Hello-everybody", "groupchat")
        p.until("Hello-everybody")
        p.type("Welcome")
        b.until(lambda e: name(e) == "message" and text(e, "body", NS.CLIENT) == "Welcome")
        p.type("/quit")
        b.until(lambda e: name(e) == "presence" and e.get("type") == "unavailable" and
                e.get("from") == here.get("from"))

"""XMPP Compliance Suites (XEP-0479, those of 2023) at the level "advanced server": for each row what a
client, a component or a server sees of it. How well each works is proved in the files of its name.

    pytest -v test/wire/clients/test_compliance.py      prints the matrix

Core and Web need listeners of their own. IM, Mobile and A/V Calling are tried with the plugins that the
default configuration enables, and `extdisco`, which needs the address of a TURN server."""

import json
import ssl

import pytest

import mk
from mk import NS, child, name, text
from mk.bosh import BoshClient
from mk.component import Component
from mk.federation import Played
from mk.http import Http
from mk.pubsub import CAPS, Node, Stage, items, ok
from mk.ws import WsClient
from support.compliance import default_plugins

GATEWAY = "gateway." + mk.server.DOMAIN


@pytest.fixture(scope="module")
def s():
    s = mk.Server()
    s.ws_port = s.bosh_port = s.add_http(tls="direct")
    s.component_port, s.s2s_port, s.s2s_direct = s.new_port(), s.new_port(), s.new_port()
    s.s2s_host = "127.0.0.1"
    s.config["listeners"] += [
        {"kind": "component", "address": "127.0.0.1", "port": s.component_port, "tls": "none"},
        {"kind": "s2s", "address": s.s2s_host, "port": s.s2s_port, "tls": "starttls"},
        {"kind": "s2s", "address": s.s2s_host, "port": s.s2s_direct, "tls": "direct"}]
    s.config["host_types"]["people"]["plugins"].update({
        "caps": {}, "pubsub": {}, "websocket": {}, "bosh": {}, "s2s": {"trusted": s.cafile},
        "component": {"components": {GATEWAY: {"secret": "x"}}}})
    yield s.start()
    s.close()


# ---- Core ----------------------------------------------------------------------------------------

def test_core(s, connect):
    """RFC 6120: STARTTLS, SASL, binding, stanza errors, other servers."""
    c = connect(s.account(), server=s)
    assert c.jid.startswith(c.account.jid + "/")
    e = c.iq("get", "<x xmlns='mk:nobody'/>", to=s.domain)
    assert child(child(e, "error"), "service-unavailable", NS.STANZAS) is not None
    p = Played("there.test", None)
    assert child(p.connect(s).features, "dialback", "urn:xmpp:features:dialback") is not None
    p.close()


def test_tls(s, connect):
    """RFC 7590: it must be used; nothing old, and no compression."""
    c = connect(server=s).connect()
    c.open()
    assert child(child(c.features, "starttls", NS.TLS), "required", NS.TLS) is not None
    c.starttls()
    assert c.sock.version() in ("TLSv1.2", "TLSv1.3") and c.sock.compression() is None
    assert child(c.features, "compression", "http://jabber.org/features/compress") is None
    for port in s.port_tls, s.s2s_direct:
        old = connect(server=s)
        with pytest.raises((ssl.SSLError, ConnectionError)):
            old.connect_tls(port=port, alpn=None, minimum=ssl.TLSVersion.TLSv1_1,
                            maximum=ssl.TLSVersion.TLSv1_1)


def test_direct_tls(s, connect):
    """XEP-0368, for clients and servers."""
    for port, protocol in ((s.port_tls, "xmpp-client"), (s.s2s_direct, "xmpp-server")):
        c = connect(server=s).connect_tls(port=port, alpn=[protocol])
        assert c.sock.selected_alpn_protocol() == protocol


def test_service_discovery(s, connect):
    """XEP-0030: the server, an account, a service."""
    c = connect(s.account(), server=s)
    for to, identity in ((s.domain, "server"), (c.account.jid, "account"),
                         ("conference." + s.domain, "conference")):
        info = child(c.iq("get", "<query xmlns='%s'/>" % NS.DISCO_INFO, to=to), "query", NS.DISCO_INFO)
        assert identity in [i.get("category") for i in info if name(i) == "identity"]
        assert NS.DISCO_INFO in [f.get("var") for f in info if name(f) == "feature"]
        items = c.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=to)
        assert child(items, "query", NS.DISCO_ITEMS) is not None


def test_feature_broadcasts(s, connect):
    """XEP-0115: the server tells its own."""
    c = connect(s.account(), server=s)
    assert child(c.features, "c", CAPS).get("ver")


def test_event_publishing(s, connect):
    """XEP-0163: a contact's client hears what it wants to."""
    a, b, tune = s.account(), s.account(), "http://jabber.org/protocol/tune"
    s.ctl("roster", "subscription", a.jid, b.jid, "both")
    stage, node = Stage(s, connect), Node(a.jid, tune)
    one, two = stage.client(a), stage.client(b, tune)
    ok(node.publish(one, "1"))
    assert items(node.next(two)) == [("1", "1")]


def test_components(s, connect):
    """XEP-0114"""
    gateway, c = Component(s, s.component_port, GATEWAY).login("x"), connect(s.account(), server=s)
    c.message("bot@" + GATEWAY, "hello")
    gateway.expect("message", from_=c.jid)
    gateway.say("bot@" + GATEWAY, c.jid, "hello")
    assert text(c.expect("message", from_="bot@" + GATEWAY), "body") == "hello"
    gateway.kill()


# ---- Web -----------------------------------------------------------------------------------------

def test_web_transports(s):
    """RFC 7395 and XEP-0206, encrypted; they reach each other."""
    with BoshClient(s, s.account()) as a, WsClient(s, s.account()) as b:
        a.secure = True
        a.login()
        b.handshake(tls=True)
        b.open()
        b.plain(b.account.user, b.account.password)
        b.bind()
        a.message(b.jid, "by BOSH")
        assert text(b.expect("message"), "body") == "by BOSH"
        b.message(a.jid, "by WebSocket")
        assert text(a.expect("message"), "body") == "by WebSocket"


def test_connection_discovery(s):
    """XEP-0156: for pages of any site."""
    with Http(s.ws_port, s.cafile, s.domain) as h:
        a = h.get("/.well-known/host-meta.json", host=s.domain)
        assert a["access-control-allow-origin"] == "*"
        assert {x["rel"].rpartition(":")[2] for x in json.loads(a.body)["links"]} == {"websocket", "xbosh"}
        a = h.get("/.well-known/host-meta", host=s.domain)
        assert a["access-control-allow-origin"] == "*" and a.body.count(b"<Link ") == 2


# ---- IM, Mobile, A/V Calling -----------------------------------------------------------------------


@pytest.fixture(scope="module")
def default():
    s = mk.Server({"host_types": {"people": {"plugins": dict(default_plugins(), extdisco={
        "services": {"turn": {"type": "turn", "host": "turn.meerkat.test", "port": 3478, "secret": "x"}}})}}})
    s.add_http(tls="direct")
    yield s.start()
    s.close()


def answers(payload):
    return lambda s, c: c.iq("get", payload).get("type") == "result"


def at_server(*features):
    return lambda s, c: set(features) <= c.disco()


def at_account(*features):
    return lambda s, c: set(features) <= c.disco(c.bare)


def at_service(feature):
    def check(s, c):
        a = c.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=s.domain)
        return any(feature in c.disco(i.get("jid")) for i in child(a, "query", NS.DISCO_ITEMS))
    return check


def in_features(element, xmlns):
    return lambda s, c: child(c.features, element, xmlns) is not None


def in_a_room(*features):
    """One that stays, as only those have an archive."""
    def check(s, c):
        room = "r%s@conference.%s" % (c.account.user, s.domain)
        s.ctl("muc", "create", room, c.account.jid)
        return set(features) <= c.disco(room)
    return check


PUBSUB, MUC = "http://jabber.org/protocol/pubsub", "http://jabber.org/protocol/muc"
ROWS = {
    "IM: user avatar compatibility (XEP-0398, 0153)": at_account("urn:xmpp:pep-vcard-conversion:0"),
    "IM: vcard-temp (XEP-0054)": answers("<vCard xmlns='vcard-temp'/>"),
    "IM: outbound message synchronization (XEP-0280)": at_server("urn:xmpp:carbons:2"),
    "IM: user blocking (XEP-0191)": answers("<blocklist xmlns='urn:xmpp:blocking'/>"),
    "IM: group chat (XEP-0045)": at_service(MUC),
    "IM: advanced group chat (XEP-0313, 0410)": in_a_room("urn:xmpp:mam:2", MUC + "#self-ping-optimization"),
    "IM: bookmarks (XEP-0402, 0048)": at_account("urn:xmpp:bookmarks:1#compat"),
    "IM: persistent storage of private data via PubSub (XEP-0223)": at_account(
        PUBSUB + "#publish-options", PUBSUB + "#persistent-items"),
    "IM: private XML storage (XEP-0049)": answers(
        "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>"),
    "IM, Mobile: stream management (XEP-0198)": in_features("sm", NS.SM),
    "IM: history storage and retrieval (XEP-0313)": at_account("urn:xmpp:mam:2"),
    "IM: file upload (XEP-0363)": at_service("urn:xmpp:http:upload:0"),
    "Mobile: client state indication (XEP-0352)": in_features("csi", "urn:xmpp:csi:0"),
    "Mobile: third-party push notifications (XEP-0357)": at_account("urn:xmpp:push:0"),
    "A/V Calling: external service discovery (XEP-0215)": at_server("urn:xmpp:extdisco:2"),
}


@pytest.mark.parametrize("row", ROWS)
def test_row(default, connect, row):
    assert ROWS[row](default, connect(default.account(), server=default, presence=""))

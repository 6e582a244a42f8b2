"""People chat in a page: chromium without a screen, strophe.js and xmpp.js, WebSocket and BOSH."""

import json
import socket

import pytest

import mk
from mk import name, text
from mk.browser import STROPHE, XMPP, Browser, Pages, library, missing
from mk.relay import Relay

pytestmark = pytest.mark.outside("starts a browser")

PAGE = """<!DOCTYPE html><meta charset="utf-8"><title>chat</title>
<script src="/strophe.js"></script>
<script>
window.seen = [];
window.people = {};
function join(who, jid, password, url) {
	const c = new Strophe.Connection(url);
	people[who] = { c: c, status: [], got: [], closed: false };
	c.addHandler(function (m) {
		const body = m.getElementsByTagName("body")[0];
		people[who].got.push([m.getAttribute("from"), body ? body.textContent : null]);
		return true;
	}, null, "message");
	c.connect(jid, password, function (status, reason) {
		people[who].status.push(status);
		seen.push(who + " " + status + " " + (reason || ""));
		if (status === Strophe.Status.CONNECTED) {
			c.send($pres());
			people[who].ready = true;
		}
		if (status === Strophe.Status.DISCONNECTED)
			people[who].closed = true;
	});
}
function say(who, to, body) {
	people[who].c.send($msg({ to: to, type: "chat" }).c("body").t(body));
}
</script>"""

# It connects anew by itself, and resumes (XEP-0198).
ROOM = """<!DOCTYPE html><meta charset="utf-8"><title>room</title>
<script src="/xmpp.js"></script>
<script>
const xml = XMPP.xml, muc = "http://jabber.org/protocol/muc";
window.seen = [];
window.said = [];
function enter(url, domain, username, password, room) {
	window.me = XMPP.client({ service: url, domain, username, password });
	me.on("error", e => seen.push("error " + e));
	me.on("status", s => seen.push(s));
	me.streamManagement.on("resumed", () => window.resumed = (window.resumed || 0) + 1);
	me.streamManagement.on("fail", s => seen.push("lost " + s));
	me.on("stanza", s => {
		if (s.is("presence") && s.getChild("x", muc + "#user"))
			window.present = (window.present || []).concat([[s.attrs.from, s.attrs.type || ""]]);
		if (s.is("message") && s.getChild("body"))
			said.push([s.attrs.from, s.getChildText("body"), !!s.getChild("delay")]);
	});
	me.on("online", a => {
		window.address = a.toString();
		me.send(xml("presence", { to: room + "/page" }, xml("x", { xmlns: muc },
			xml("history", { maxstanzas: "2" }))));
	});
	me.start().catch(e => seen.push("start " + e));
}
function say(to, type, body) {
	me.send(xml("message", { to, type }, xml("body", {}, body)));
}
</script>"""


@pytest.fixture(scope="module")
def page():
    absent = missing()
    if absent:
        pytest.skip("not installed: " + absent)
    scripts = [library(mk.server.BUILD, p) for p in (STROPHE, XMPP)]
    if None in scripts:
        pytest.skip("strophe.js and xmpp.js can't be had from the npm registry")
    with Pages({"/": ("text/html", PAGE.encode()), "/room": ("text/html", ROOM.encode()),
                "/strophe.js": ("text/javascript", scripts[0]),
                "/xmpp.js": ("text/javascript", scripts[1])}) as pages:
        yield pages


@pytest.fixture(scope="module")
def browser(page):
    with Browser() as b:
        yield b


@pytest.fixture(scope="module")
def server(page):
    s = mk.Server()
    s.ws_port, s.wss_port = s.new_port(), s.new_port()
    s.config["listeners"] += [
        {"kind": "http", "address": "127.0.0.1", "port": s.ws_port, "tls": "none"},
        {"kind": "http", "address": "127.0.0.1", "port": s.wss_port, "tls": "direct",
         "cors_origins": [page.origin]}]
    s.config["host_types"]["people"]["plugins"].update({
        "websocket": {"origins": [page.origin]}, "bosh": {"origins": [page.origin]}})
    s.start()
    yield s
    s.close()


def join(browser, who, account, url):
    browser.run("join(arguments[0], arguments[1], arguments[2], arguments[3])",
                who, account.jid, account.password, url)
    browser.until("people[%s].ready" % json.dumps(who))


@pytest.mark.parametrize("scheme,path", [
    ("ws", "xmpp-websocket"), ("wss", "xmpp-websocket"), ("http", "http-bind"), ("https", "http-bind")])
def test_two_users_chat_in_a_page(browser, page, server, scheme, path):
    url = "%s://127.0.0.1:%d/%s" % (
        scheme, server.wss_port if scheme in ("wss", "https") else server.ws_port, path)
    alice, bob = server.account(), server.account()
    browser.open(page.origin + "/")
    join(browser, "alice", alice, url)
    join(browser, "bob", bob, url)
    browser.run("say('alice', arguments[0], arguments[1])", bob.jid, "Grüße <&> 🦦")
    got = browser.until("people.bob.got[0]")
    assert got[0].startswith(alice.jid + "/") and got[1] == "Grüße <&> 🦦"
    browser.run("say('bob', arguments[0], 'x'.repeat(100000))", got[0])
    assert browser.until("people.alice.got[0] && people.alice.got[0][1].length") == 100000
    # and with somebody on TCP
    with mk.Client(server, server.account()) as c:
        c.login(presence="")
        browser.run("say('alice', arguments[0], 'to tcp')", c.jid)
        m = c.until(lambda e: name(e) == "message")
        assert text(m, "body") == "to tcp"
        c.message(m.get("from"), "from tcp")
        assert browser.until("people.alice.got[1]") == [c.jid, "from tcp"]
    browser.run("people.alice.c.disconnect('bye'); people.bob.c.disconnect('bye')")
    browser.until("people.alice.closed && people.bob.closed")


@pytest.fixture
def relay(server):
    listener = socket.create_server(("127.0.0.1", 0))
    r = Relay(listener, ("127.0.0.1", server.wss_port))
    r.url = "wss://127.0.0.1:%d/xmpp-websocket" % listener.getsockname()[1]
    yield r
    r.close()


def test_a_room_with_history_over_a_connection_that_is_lost(browser, page, server, relay, muc):
    """Who is away for a moment has not left the room, and misses nothing."""
    room, guest = muc.room(), server.account()
    owner = muc.owner
    for i in range(3):
        room.say(owner, "before %d" % i)
    room.settled(owner)
    browser.open(page.origin + "/room")
    browser.run("enter(...arguments)", relay.url, guest.domain, guest.user, guest.password,
                room.jid)
    assert browser.until("said.length > 1 && said") == [
        [room.at("owner"), "before 1", True], [room.at("owner"), "before 2", True]]
    browser.run("say(arguments[0], 'groupchat', 'Grüße')", room.jid)
    m = owner.until(lambda e: name(e) == "message")
    assert (m.get("from"), text(m, "body")) == (room.at("page"), "Grüße")
    assert browser.until("said[2]") == [room.at("page"), "Grüße", False]

    address = browser.run("return address")
    relay.refuse = True
    relay.cut()
    browser.until("seen.includes('disconnect')")
    room.say(owner, "while away")
    owner.message(address, "for you")
    assert [name(e) for e in room.got(owner)] == ["message"]          # no presence
    assert not browser.run("return window.resumed")
    relay.refuse = False
    assert browser.until("window.resumed") == 1
    assert sorted(b for _, b, _ in browser.until("said.length > 4 && said")[3:]) == [
        "for you", "while away"]
    browser.run("say(arguments[0], 'groupchat', 'back')", room.jid)
    m = owner.until(lambda e: name(e) == "message")
    assert (m.get("from"), text(m, "body")) == (room.at("page"), "back")
    assert browser.until("said[5]")[1] == "back" and browser.run("return address") == address
    assert not [x for x in browser.run("return seen") if x.startswith(("lost", "start"))]
    browser.run("me.stop()")
    left = owner.until(lambda e: name(e) == "presence")
    assert (left.get("from"), left.get("type")) == (room.at("page"), "unavailable")


def test_a_wrong_password(browser, page, server):
    account = server.account()
    browser.open(page.origin + "/")
    browser.run("join('eve', arguments[0], 'wrong', arguments[1])", account.jid,
                "ws://127.0.0.1:%d/xmpp-websocket" % server.ws_port)
    assert browser.until("people.eve.status.includes(Strophe.Status.AUTHFAIL)")


def test_host_meta_is_for_scripts_of_any_site(browser, page, server):
    browser.open(page.origin + "/")
    browser.run("""
        fetch(arguments[0] + "/.well-known/host-meta.json").then(r => window.status1 = r.status);
        fetch(arguments[0] + "/health").then(r => r.text()).then(t => window.health = t);
        """, "https://127.0.0.1:%d" % server.wss_port)
    # 127.0.0.1 is no domain of ours, but the answer can be read
    assert browser.until("window.status1") == 404
    assert browser.until("window.health") == "alive\n"


def test_a_page_of_another_site_is_refused(browser, page, server):
    with Pages({"/": ("text/html", b"<title>evil</title>")}) as evil:
        browser.open(evil.origin + "/")
        browser.run("""
            const w = new WebSocket(arguments[0], "xmpp");
            w.onopen = () => window.outcome = "open";
            w.onclose = () => window.outcome = "closed";
            """, "ws://127.0.0.1:%d/xmpp-websocket" % server.ws_port)
        assert browser.until("window.outcome") == "closed"


def test_the_close_is_clean(browser, page, server):
    """RFC 6455 7.1.4: the browser sees the close frame, answered, and its code."""
    browser.open(page.origin + "/")
    browser.run("""
        const w = new WebSocket(arguments[0], "xmpp");
        w.onopen = () => w.send("<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' " +
            "to='meerkat.test' version='1.0'/>");
        w.onmessage = m => {
            window.seen.push(m.data);
            if (m.data.startsWith("<stream:features"))
                w.send("<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>");
        };
        w.onclose = e => window.outcome = [w.protocol, e.wasClean, e.code, e.reason];
        """, "ws://127.0.0.1:%d/xmpp-websocket" % server.ws_port)
    assert browser.until("window.outcome") == ["xmpp", True, 1000, ""]
    assert browser.run("return window.seen[2]").startswith("<close xmlns=")

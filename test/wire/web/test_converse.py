"""Converse, a web client, in chromium without a screen: avatars, bookmarks, an upload, OMEMO, BOSH."""

import base64
import contextlib
import os
import ssl
import time
import urllib.request

import pytest

import mk
from mk import NS, child, name, npm, slapd, text
from mk.browser import Browser, Pages, missing

pytestmark = pytest.mark.outside("starts a browser")

VERSION = "14.0.0"
# Converse looks for the place of OMEMO's library in the `src` of scripts.
PAGE = """<!DOCTYPE html><html lang="en"><meta charset="utf-8"><title>Converse</title>
<link rel="stylesheet" href="/dist/converse.min.css">
<script type="module" src="/dist/converse.min.js"></script>
<script type="module">import converse from "/dist/converse.min.js"; window.converse = converse;</script>
<body class="converse-fullscreen"><script>
window.seen = [];
window.texts = [];
function start(jid, password, url) {
    converse.plugins.add("watch", { initialize() {
        window.api = this._converse.api;
        api.listen.on("message", d => d.attrs && d.attrs.body &&
            texts.push(d.attrs.plaintext || d.attrs.body));
        api.listen.on("rosterContactsFetched", () => window.ready = true);
    }});
    converse.initialize({ authentication: "login", auto_login: true, jid, password, i18n: "en",
        [url.startsWith("wss:") ? "websocket_url" : "bosh_service_url"]: url,
        discover_connection_methods: false, view_mode: "fullscreen",
        assets_path: "/dist/", whitelisted_plugins: ["watch"], persistent_store: "sessionStorage",
        muc_respect_autojoin: true }).catch(e => seen.push("" + e));
}
function done(promise) {
    window.result = null;
    promise.then(x => window.result = [x === undefined ? null : "" + x], e => seen.push("failed " + e));
}
</script></body></html>"""
# A red point.
PNG = ("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8DwHwAFBQIAX8jx0gAAAABJRU5ErkJggg==")
LEGACY = "eu.siacs.conversations.axolotl"
KINDS = {"css": "text/css", "js": "text/javascript", "json": "application/json", "wasm": "application/wasm",
         "svg": "image/svg+xml", "png": "image/png", "woff2": "font/woff2"}


@pytest.fixture(scope="module")
def page():
    absent = missing()
    if absent:
        pytest.skip("not installed: " + absent)
    modules = npm.install(mk.server.BUILD, "converse.js", VERSION)
    if modules is None:
        pytest.skip("converse.js can't be had from the npm registry")
    dist = os.path.join(modules, "converse.js", "dist")
    pages = {"/": ("text/html", PAGE.encode())}
    for folder, _, files in os.walk(dist):
        for f in files:
            kind = KINDS.get(f.rsplit(".", 1)[-1])
            if kind and f not in ("converse.js", "converse.css"):
                path = os.path.join(folder, f)
                with open(path, "rb") as data:
                    pages["/dist/" + os.path.relpath(path, dist)] = (kind, data.read())
    with Pages(pages) as p:
        yield p


@pytest.fixture(scope="module")
def server(page):
    s = mk.Server()
    s.https = s.new_port()
    s.config["listeners"].append({"kind": "http", "address": "127.0.0.1", "port": s.https, "tls": "direct",
                                  "cors_origins": [page.origin]})
    s.config["host_types"]["people"]["plugins"].update({
        "websocket": {"origins": [page.origin]}, "bosh": {"origins": [page.origin]},
        "upload": {"url": "https://@HOST@:%d" % s.https},
        "pubsub": {}, "caps": {}, "vcard": {}, "avatar": {}, "private": {}, "bookmarks": {}})
    s.start()
    yield s
    s.close()


def items(client, jid, node):
    a = client.iq("get", "<pubsub xmlns='%s'><items node='%s'/></pubsub>" % (
        "http://jabber.org/protocol/pubsub", node), to=jid)
    return [] if a.get("type") == "error" else list(child(child(a, "pubsub"), "items"))


def until_items(client, jid, node):
    """Converse publishes when it has found out what the server can do."""
    for _ in range(600):
        found = items(client, jid, node)
        if found:
            return found
        time.sleep(0.05)
    raise AssertionError("nothing in " + node)


def log_in(b, page, server, account, url="wss://127.0.0.1:%d/xmpp-websocket"):
    b.open(page.origin + "/")
    b.until("!!window.converse")
    b.run("start(...arguments)", account.jid, account.password, url % server.https)
    b.until("window.ready")


@pytest.mark.heavy
def test_a_day_in_converse(page, server, connect):
    account, other = server.account(), connect(server.account(), server=server, presence="")
    own = connect(account, server=server, presence="")    # another client of the same user
    room = "tea@conference." + server.domain
    with Browser() as b:
        log_in(b, page, server, account)

        # An avatar, as a vCard; others find it in PEP, too (XEP-0398).
        b.run("done(api.vcard.set(arguments[0], { fullname: 'Alice', image: arguments[1], "
              "image_type: 'image/png' }))", account.jid, PNG)
        b.until("result")
        card = other.iq("get", "<vCard xmlns='vcard-temp'/>", to=account.jid)
        photo = child(child(card, "vCard", "vcard-temp"), "PHOTO", "vcard-temp")
        assert base64.b64decode(text(photo, "BINVAL", "vcard-temp")) == base64.b64decode(PNG)

        # A bookmark, which another client of the user gets.
        b.run("done(api.bookmarks.set({ jid: arguments[0], name: 'Tea', nick: 'alice', autojoin: true }))",
              room)
        b.until("result")
        item = until_items(own, account.jid, "urn:xmpp:bookmarks:1")[0]
        assert item.get("id") == room and child(item, "conference").get("autojoin") == "true"

        # A file, over HTTP from a page of another origin.
        b.run("done(api.chats.open(arguments[0]).then(c => c.sendFiles([new File(['The minutes'], "
              "'minutes.txt', { type: 'text/plain' })])))", other.bare)
        m = other.until(lambda e: name(e) == "message" and text(e, "body", NS.CLIENT))
        url = text(m, "body", NS.CLIENT)
        assert url.startswith("https://%s:%d/upload/" % (server.domain, server.https))
        request = urllib.request.Request(url.replace(server.domain, "127.0.0.1", 1),
                                         headers={"Host": server.domain})
        with urllib.request.urlopen(request, context=ssl._create_unverified_context(), timeout=30) as f:
            assert f.read() == b"The minutes"
        other.message(m.get("from"), "Thank you")
        b.until("texts.includes('Thank you')")

        # The keys of OMEMO, which people read who never met Alice.
        for node, devices in ((LEGACY + ".devicelist", "list"), ("urn:xmpp:omemo:2:devices", "devices")):
            listed = child(until_items(other, account.jid, node)[0], devices)
            device = listed[0].get("id")
            bundles = "%s.bundles:%s" % (LEGACY, device) if devices == "list" else "urn:xmpp:omemo:2:bundles"
            assert name(until_items(other, account.jid, bundles)[0][0]) == "bundle"

        # Somebody else in a window of his own, and a message that only the two can read.
        romeo = server.account()
        b.window()
        log_in(b, page, server, romeo)
        b.run("""done(api.chats.open(arguments[0]).then(async c => {
              await api.waitUntil("OMEMOInitialized");
              c.save("omemo_active", true);
              await c.sendMessage({ body: "A secret" }); }))""", account.jid)
        b.until("result")
        sent = own.until(lambda e: name(e) == "message" and e.get("from").startswith(romeo.jid) and
                         child(e, "body") is not None)
        assert any(name(e) == "encrypted" for e in sent) and "secret" not in mk.to_str(sent), mk.to_str(sent)
        assert b.run("return seen") == []
        b.window(0)
        b.until("texts.includes('A secret')")

        assert b.run("return seen") == []


def test_a_chat_over_bosh(page, server, connect):
    account, other = server.account(), connect(server.account(), server=server, presence="")
    with Browser() as b:
        log_in(b, page, server, account, "https://127.0.0.1:%d/http-bind")
        b.run("done(api.chats.open(arguments[0]).then(c => c.sendMessage({ body: 'Hello' })))", other.bare)
        m = other.until(lambda e: name(e) == "message" and text(e, "body", NS.CLIENT) == "Hello")
        other.message(m.get("from"), "Thank you")
        b.until("texts.includes('Thank you')")
        assert b.run("return api.connection.isType('bosh')") and b.run("return seen") == []


@pytest.mark.parametrize("url", ["https://127.0.0.1:%d/http-bind", "wss://127.0.0.1:%d/xmpp-websocket"])
def test_a_user_of_a_directory_logs_in_beside_internal_accounts(page, make_server, url):
    anna = mk.Account("anna", mk.server.DOMAIN, "company-secret")
    with contextlib.closing(slapd.Slapd(slapd.person(anna.user, anna.password)).start()) as d, Browser() as b:
        ldap = {"auth": ["ldap", "internal"], "plugins": {"ldap": d.settings(capture_keys=False)}}
        s = make_server({"host_types": {"people": ldap}}, start=False)
        s.https = s.add_http(tls="direct")
        log_in(b, page, s.start(), anna, url)
        assert b.run("return api.connection.authenticated()")

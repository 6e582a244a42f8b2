"""Web Push (RFC 8030, 8291, 8292): the server's own app server for browsers, as XEP-0357 has them.
The push service is one of the test's, on loopback."""

import base64
import hashlib
import hmac
import http.server
import json
import os
import queue
import ssl
import threading
import time

import pytest

import mk
from mk import certs, child, name, text
from mk.xml import children, esc, to_str

crypto = pytest.importorskip("cryptography.hazmat.primitives.asymmetric.ec")
from cryptography.hazmat.primitives import hashes, serialization  # noqa: E402
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature  # noqa: E402
from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # noqa: E402

NS = "urn:xmpp:push:0"
OPTIONS = "http://jabber.org/protocol/pubsub#publish-options"

pytestmark = pytest.mark.skipif(not os.path.exists(os.path.join(mk.server.BUILD, "modules", "webpush.so")),
                                reason="built without libcurl")


def unb64(s):
    return base64.urlsafe_b64decode(s + "=" * (-len(s) % 4))


def b64(b):
    return base64.urlsafe_b64encode(b).rstrip(b"=").decode()


class PushService:
    """Takes messages for browsers, and answers what the test says. Its answers are late, and it closes a
    connection after five of them."""

    def __init__(self, folder):
        self.got, self.status, self.peers = queue.Queue(), 201, set()
        self.go_on = threading.Event()         # for requests to /slow
        service = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version, answered = "HTTP/1.1", 0

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                status = service.status
                service.peers.add(self.client_address)
                service.got.put((self.path, self.headers, body))
                if self.path == "/slow":
                    service.go_on.wait(120)
                time.sleep(0.02)
                self.answered += 1
                self.send_response(status)
                if self.answered == 5:
                    self.send_header("Connection", "close")
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *args):
                pass

        self.cafile = os.path.join(certs.make(folder, "127.0.0.1"), "fullchain.pem")
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.server.socket.listen(64)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.cafile, os.path.join(folder, "privkey.pem"))
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True,
                                                 do_handshake_on_connect=False)
        self.origin = "https://127.0.0.1:%d" % self.server.server_port
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def take(self):
        return self.got.get(timeout=mk.client.TIMEOUT)

    def close(self):
        self.server.shutdown()
        self.server.server_close()


class Browser:
    """A subscription, and the keys to read what comes for it."""

    def __init__(self, service, path="/push/abc"):
        self.endpoint = service.origin + path
        self.key = crypto.generate_private_key(crypto.SECP256R1())
        self.public = self.key.public_key().public_bytes(
            serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
        self.secret = os.urandom(16)

    def form(self, **changed):
        fields = dict({"FORM_TYPE": OPTIONS, "endpoint": self.endpoint, "p256dh": b64(self.public),
                       "auth": b64(self.secret)}, **changed)
        return "<x xmlns='jabber:x:data' type='submit'>%s</x>" % "".join(
            "<field var='%s'><value>%s</value></field>" % (k, esc(v)) for k, v in fields.items())

    def read(self, body):
        """RFC 8291 3.4, RFC 8188 2"""
        salt, sender = body[:16], body[21:21 + body[20]]
        shared = self.key.exchange(crypto.ECDH(), crypto.EllipticCurvePublicKey.from_encoded_point(
            crypto.SECP256R1(), sender))

        def derive(salt, key, info, n):
            return hmac.new(hmac.new(salt, key, hashlib.sha256).digest(), info + b"\1",
                            hashlib.sha256).digest()[:n]
        key = derive(self.secret, shared, b"WebPush: info\0" + self.public + sender, 32)
        plain = AESGCM(derive(salt, key, b"Content-Encoding: aes128gcm\0", 16)).decrypt(
            derive(salt, key, b"Content-Encoding: nonce\0", 12), body[21 + len(sender):], None)
        assert plain.rstrip(b"\0")[-1:] == b"\2"
        return json.loads(plain.rstrip(b"\0")[:-1])


def with_webpush(service, **settings):
    return mk.Server({"host_types": {"people": {"plugins": {
        "push": {"retries": 0}, "webpush": dict({"ca_file": service.cafile}, **settings)}}}}).start()


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    p = PushService(str(tmp_path_factory.mktemp("push") / "certs"))
    yield p
    p.close()


@pytest.fixture(scope="module")
def s(service):
    s = with_webpush(service, unsafe_private_addresses=True, contact="mailto:admin@meerkat.test")
    yield s
    s.close()


@pytest.fixture
def romeo(s, connect):
    return connect(s.account(), server=s, presence="")


@pytest.fixture
def juliet(s, connect):
    """juliet(form): enables notifications, and goes."""
    def make(form):
        c = connect(s.account(), server=s, presence="")
        a = c.iq("set", "<enable xmlns='%s' jid='push.meerkat.test' node='browser'>%s</enable>" % (NS, form))
        assert a.get("type") == "result", to_str(a)
        c.close()
        return c.account
    return make


def vapid_key(c):
    a = c.iq("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>", to="push.meerkat.test")
    info = child(a, "query")
    assert {"category": "pubsub", "type": "push", "name": "Web Push"} in [
        dict(i.attrib) for i in children(info, "identity")]
    form = {f.get("var"): text(f, "value") for f in child(info, "x", "jabber:x:data")}
    assert form["FORM_TYPE"] == "urn:xmpp:webpush:0"
    return form["vapid-key"]


def test_a_browser_is_notified(service, romeo, juliet):
    browser = Browser(service)
    account = juliet(browser.form())
    romeo.message(account.jid, "Wherefore art thou?")
    path, headers, body = service.take()
    assert (path, headers["Content-Encoding"], headers["TTL"]) == ("/push/abc", "aes128gcm", "86400")
    assert browser.read(body) == {"account": account.jid, "message-count": 1,
                                  "last-message-body": "New message"}
    # RFC 8292: signed with the key that clients are told
    scheme, rest = headers["Authorization"].split(" ", 1)
    parts = dict(p.strip().split("=", 1) for p in rest.split(","))
    assert scheme == "vapid" and parts["k"] == vapid_key(romeo)
    signed, signature = parts["t"].rsplit(".", 1)
    claims = json.loads(unb64(signed.split(".")[1]))
    assert claims["aud"] == service.origin and claims["sub"] == "mailto:admin@meerkat.test"
    assert time.time() < claims["exp"] <= time.time() + 24 * 3600
    raw = unb64(signature)
    crypto.EllipticCurvePublicKey.from_encoded_point(crypto.SECP256R1(), unb64(parts["k"])).verify(
        encode_dss_signature(int.from_bytes(raw[:32], "big"), int.from_bytes(raw[32:], "big")),
        signed.encode(), crypto.ECDSA(hashes.SHA256()))


def test_the_token_is_reused(service, romeo, juliet):
    """Apple asks for at most one new JWT in an hour. A period may end during the test, but only one."""
    accounts = [juliet(Browser(service).form()) for _ in range(3)]
    for account in accounts:
        romeo.message(account.jid, "a")
    assert len({service.take()[1]["Authorization"] for _ in accounts}) < 3


@pytest.mark.parametrize("status", [403, 429, 503])
def test_failures_of_the_push_service_do_not_disable_a_browser(s, service, romeo, juliet, status):
    account = juliet(Browser(service).form())
    service.status = status
    try:
        for _ in range(12):
            romeo.message(account.jid, "a")
            service.take()
        s.wait_log("(?s)(did not take a notification[^\n]*%s.*?){12}" % account.jid)
    finally:
        service.status = 201
    romeo.message(account.jid, "b")
    service.take()
    assert [d["errors"] for d in s.ctl_json("push", "list", account.jid)] == [0]


def test_slow_endpoints_of_one_account_delay_no_other(tmp_path, connect):
    service = PushService(str(tmp_path / "certs"))
    s = with_webpush(service, unsafe_private_addresses=True, threads=4, timeout="1m")
    try:
        romeo, slow, other = (connect(s.account(), server=s, presence="") for _ in range(3))
        for c, path, devices in (slow, "/slow", 6), (other, "/other", 1):
            for k in range(devices):
                a = c.iq("set", "<enable xmlns='%s' jid='push.meerkat.test' node='n%d'>%s</enable>" % (
                    NS, k, Browser(service, path).form()))
                assert a.get("type") == "result", to_str(a)
            c.close()
        romeo.message(slow.bare, "a")
        assert [service.take()[0] for _ in range(2)] == ["/slow"] * 2
        romeo.message(other.bare, "b")
        assert service.take()[0] == "/other"
    finally:
        service.go_on.set()
        s.close()
        service.close()


def test_a_burst_opens_at_most_16_connections(tmp_path, connect):
    service = PushService(str(tmp_path / "certs"))
    s = with_webpush(service, unsafe_private_addresses=True, timeout="1m")
    try:
        romeo, *users = (connect(s.account(), server=s, presence="") for _ in range(5))
        for c in users:
            for k in range(5):
                c.iq("set", "<enable xmlns='%s' jid='push.meerkat.test' node='n%d'>%s</enable>" % (
                    NS, k, Browser(service, "/slow").form()))
            c.close()
        for c in users:
            romeo.message(c.bare, "a")
        for k in range(20):
            service.take()
            if k == 15:
                service.go_on.set()
        assert len(service.peers) == 16
    finally:
        service.go_on.set()
        s.close()
        service.close()


def test_a_browser_that_is_gone(s, service, romeo, juliet):
    """RFC 8030 7.3: the push service says 410, and nothing more is sent."""
    account = juliet(Browser(service).form())
    service.status = 410
    try:
        romeo.message(account.jid, "a")
        service.take()
        s.wait_log("a device gets no more notifications.*%s" % account.jid)
    finally:
        service.status = 201
    romeo.message(account.jid, "b")
    other = juliet(Browser(service, "/other").form())
    romeo.message(other.jid, "c")
    assert service.take()[0] == "/other"


@pytest.mark.parametrize("changed", [
    {"p256dh": "abc"}, {"auth": ""}, {"endpoint": "no address"}, {"endpoint": None},
    {"p256dh": b64(b"\4" + bytes(64))}])
def test_options_that_are_of_no_use(s, service, romeo, juliet, changed):
    if changed.get("endpoint", "") is None:                   # without TLS
        changed = {"endpoint": service.origin.replace("https", "http") + "/push"}
    account = juliet(Browser(service).form(**changed))
    romeo.message(account.jid, "a")
    s.wait_log("a device gets no more notifications.*%s" % account.jid)
    assert service.got.empty()


def test_only_the_server_publishes(service, romeo):
    """A client can't have the server send requests."""
    a = romeo.iq("set", "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='n'><item>"
                 "<notification xmlns='%s'/></item></publish><publish-options>%s</publish-options>"
                 "</pubsub>" % (
                     NS, Browser(service).form()), to="push.meerkat.test")
    assert name(child(a, "error")[0]) == "forbidden"


def test_private_addresses(service, connect):
    """Without the setting nobody leads the server to a host of its own network."""
    s = with_webpush(service)
    try:
        romeo = connect(s.account(), server=s, presence="")
        c = connect(s.account(), server=s, presence="")
        c.iq("set", "<enable xmlns='%s' jid='push.meerkat.test' node='n'>%s</enable>" % (
            NS, Browser(service).form()))
        c.close()
        romeo.message(c.bare, "a")
        s.wait_log("a push service did not take a notification.*its address is not public")
        assert service.got.empty()
    finally:
        s.close()

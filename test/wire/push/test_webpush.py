"""Web Push (RFC 8030, 8291, 8292): the server's own app server for browsers, as XEP-0357 has them.
The push service is one of the test's, on loopback."""

import contextlib
import json
import os
import time

import pytest

import mk
from mk import child, name, text
from mk.backends import until
from mk.muc import Room
from mk.xml import children, to_str

crypto = pytest.importorskip("cryptography.hazmat.primitives.asymmetric.ec")
from cryptography.hazmat.primitives import hashes  # noqa: E402
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature  # noqa: E402
from support import push_calls  # noqa: E402
from support.webpush import Browser, PushService, b64, unb64  # noqa: E402

NS = "urn:xmpp:push:0"
OPTIONS = "http://jabber.org/protocol/pubsub#publish-options"

pytestmark = pytest.mark.skipif(not os.path.exists(os.path.join(mk.server.BUILD, "modules", "webpush.so")),
                                reason="built without libcurl")


def with_webpush(service, retries=0, **settings):
    return mk.Server({"host_types": {"people": {"plugins": {
        "push": {"retries": retries}, "webpush": dict({"ca_file": service.cafile}, **settings)}}}}).start()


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


@pytest.mark.parametrize("more, shown", [
    ("", "Hello"),
    ("<encrypted xmlns='eu.siacs.conversations.axolotl'><payload>AA</payload></encrypted>", "New message")])
def test_a_browser_can_ask_for_the_sender_and_the_text(service, romeo, juliet, more, shown):
    browser = Browser(service)
    account = juliet(browser.form() + "<details xmlns='urn:xmpp:webpush:0'/>")
    romeo.send("<message type='chat' to='%s'><body>Hello</body>%s</message>" % (account.jid, more))
    got = browser.read(service.take()[2])
    assert (got["last-message-sender"], got["last-message-body"]) == (romeo.bare, shown)


def test_a_browser_gets_the_names_of_the_sender_and_the_room(s, service, romeo, juliet):
    browser, room = Browser(service), Room("a1b2@conference." + s.domain)
    romeo.iq("set", "<vCard xmlns='vcard-temp'><FN>Romeo Montague</FN></vCard>")
    room.create(romeo, "Romeo", persistentroom=1, membersonly=1, roomname="Verona")
    account = juliet(browser.form() + "<details xmlns='urn:xmpp:webpush:0'/>")
    romeo.message(account.jid, "a")
    assert browser.read(service.take()[2])["sender-name"] == "Romeo Montague"
    room.affiliation(romeo, account.jid, "member")
    service.take()                         # the room's invitation
    room.say(romeo, "b")
    got = browser.read(service.take()[2])
    assert (got["last-message-body"], got["sender-name"], got["group-name"]) == ("b", "Romeo", "Verona")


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


@pytest.fixture
def retrying(tmp_path, connect):
    """(server, service, sender, recipient), with a single retry."""
    with contextlib.closing(PushService(str(tmp_path / "certs"))) as service, \
            contextlib.closing(with_webpush(service, retries=1, unsafe_private_addresses=True)) as s:
        romeo, c = (connect(s.account(), server=s, presence="") for _ in range(2))
        c.iq("set", "<enable xmlns='%s' jid='push.meerkat.test' node='n'>%s</enable>" % (
            NS, Browser(service).form()))
        c.close()
        yield s, service, romeo, c.bare


@pytest.mark.parametrize("status", [429, 503])
def test_a_retry_waits_as_long_as_the_service_asks(retrying, status):
    s, service, romeo, juliet = retrying
    service.status, service.headers = status, {"Retry-After": "4"}
    began = time.monotonic()
    romeo.message(juliet, "a")
    service.take()
    service.status, service.headers = 201, {}
    service.take()
    assert time.monotonic() - began >= 4


def test_a_refused_request_is_not_repeated_and_the_browser_stays(retrying):
    s, service, romeo, juliet = retrying
    for service.status in 400, 403, 413:
        romeo.message(juliet, "a")
        service.take()
        last = f"rejected: service-unavailable, status {service.status}"
        until(lambda: last in s.ctl("push", "why", juliet).stdout, 30)
        assert [d["errors"] for d in s.ctl_json("push", "list", juliet)] == [0]


@pytest.mark.parametrize("is_taken,shown", [(False, "Missed call"), (True, "Call taken on another device")])
def test_the_end_of_a_call_says_what_has_happened(s, service, romeo, juliet, connect, is_taken, shown):
    browser = Browser(service)
    phone = connect(juliet(browser.form() + "<details xmlns='urn:xmpp:webpush:0'/>"), server=s, presence="")
    push_calls.propose(romeo, phone.bare)
    assert browser.read(service.take()[2])["last-message-body"] == "Incoming call"
    push_calls.say(*(phone, romeo.jid, "proceed") if is_taken else (romeo, phone.bare, "retract"))
    assert browser.read(service.take()[2]).get("last-message-body") == shown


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


@pytest.mark.simulated(only=True)
def test_a_burst_for_one_account_delays_no_other(tmp_path, connect):
    service = PushService(str(tmp_path / "certs"))
    s = with_webpush(service, unsafe_private_addresses=True, timeout="1m")
    try:
        romeo, slow, other = (connect(s.account(), server=s, presence="") for _ in range(3))
        for c, path, devices in (slow, "/slow", 10), (other, "/other", 1):
            for k in range(devices):
                c.iq("set", "<enable xmlns='%s' jid='push.meerkat.test' node='n%d'>%s</enable>" % (
                    NS, k, Browser(service, path).form()))
            c.close()
        for n in range(60):
            romeo.message(slow.bare, str(n))
        romeo.iq("get", "<ping xmlns='urn:xmpp:ping'/>")
        assert [service.take()[0] for _ in range(8)] == ["/slow"] * 8
        began = time.monotonic()
        romeo.message(other.bare, "b")
        assert service.take()[0] == "/other" and time.monotonic() - began < 2
    finally:
        s.close()
        service.go_on.set()
        service.close()


@pytest.mark.simulated(only=True)
def test_a_browser_gets_one_notification_at_a_time(tmp_path, connect):
    """Otherwise an earlier count could arrive last."""
    service = PushService(str(tmp_path / "certs"))
    s = with_webpush(service, unsafe_private_addresses=True, timeout="1m")
    try:
        romeo, c = (connect(s.account(), server=s, presence="") for _ in range(2))
        c.iq("set", "<enable xmlns='%s' jid='push.meerkat.test' node='n'>%s</enable>" % (
            NS, Browser(service, "/slow").form()))
        c.close()
        for n in range(5):
            romeo.message(c.bare, str(n))
        service.take()
        time.sleep(5)
        assert service.got.empty()
        service.go_on.set()
        assert [service.take()[0] for _ in range(4)] == ["/slow"] * 4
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

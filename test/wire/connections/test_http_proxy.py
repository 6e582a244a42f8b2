"""Behind a reverse proxy: X-Forwarded-For and Forwarded (RFC 7239). The tests play the proxy themselves;
test_nginx.py has a real one."""

import contextlib

import pytest

import mk
from mk.api import basic
from mk.bosh import post, read, wrapper
from mk.http import Http

WRONG_PASSWORDS, PREAUTH, CONNECTIONS = 3, 4, 6


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {"bosh": {}, "client-api": {}, "websocket": {}}}},
                   "limits": {"wrong_passwords": WRONG_PASSWORDS, "preauth_per_address": PREAUTH,
                              "connections_per_address": CONNECTIONS}})
    s.default = s.add_http(public_url="https://chat.example")
    s.named = s.add_http(trusted_proxies=["127.0.0.1", "10.1.0.0/16"], trusted=["127.0.0.0/8", "10.2.0.0/16"],
                         proxy_headers=["Forwarded", "X-Real-IP"])
    s.without = s.add_http(trusted_proxies=[])
    s.start()
    yield s
    s.close()


def guess(h, **headers):
    return h.get("/api/messages", Authorization=basic("nobody@meerkat.test", "wrong"), **headers).status


@pytest.mark.parametrize("listener, source, headers, address", [
    ("default", None, {"X-Forwarded-For": "192.0.2.1"}, "192.0.2.1"),
    ("default", None, {"X-Forwarded-For": "10.0.0.1, 192.0.2.2, 127.0.0.1"}, "192.0.2.2"),
    ("default", None, {"X-Forwarded-For": "10.0.0.1", "x-forwarded-for": "192.0.2.3"}, "192.0.2.3"),
    ("default", None, {"Forwarded": 'for="[2001:db8::4]:4711";proto=https'}, "2001:db8::4"),
    ("default", None, {"Forwarded": "for=10.0.0.1", "X-Forwarded-For": "192.0.2.5"}, "192.0.2.5"),
    ("default", "127.0.0.6", {"X-Forwarded-For": "10.0.0.1, unknown"}, "127.0.0.6"),
    ("named", None, {"Forwarded": "for=192.0.2.7, for=10.1.0.1", "X-Forwarded-For": "10.0.0.1"}, "192.0.2.7"),
    ("named", None, {"X-Real-IP": "192.0.2.8"}, "192.0.2.8"),
    ("named", "127.0.0.9", {"Forwarded": "for=10.0.0.1"}, "127.0.0.9"),
    ("without", "127.0.0.10", {"X-Forwarded-For": "10.0.0.1"}, "127.0.0.10")])
def test_the_log_names_the_client(s, listener, source, headers, address):
    with Http(getattr(s, listener), source=source) as h:
        assert guess(h, **headers) == 401
    s.wait_log(r"a wrong password or token came.* remote=%s\b" % address)


def test_visitors_share_a_connection_but_not_their_wrong_passwords(s):
    with Http(s.default, source="127.0.1.1") as h:
        assert [guess(h, X_Forwarded_For="198.51.100.1") for _ in range(WRONG_PASSWORDS + 1)] == \
            [401] * WRONG_PASSWORDS + [429]
        assert guess(h, X_Forwarded_For="198.51.100.2") == 401
        assert guess(h, X_Forwarded_For="198.51.100.1") == 429
        assert guess(h) == 401


def test_a_proxy_may_have_many_connections(s):
    """They count for a visitor only while they serve that visitor."""
    with contextlib.ExitStack() as stack:
        many = [stack.enter_context(Http(s.default, source="127.0.2.1")) for _ in range(2 * CONNECTIONS)]
        assert {h.get("/health", X_Forwarded_For="198.51.100.3").status for h in many} == {200}


def test_each_visitor_has_a_limit_of_connections(s):
    def begin(visitor):
        return read(post(s.default, wrapper(rid=1, to="meerkat.test", ver="1.6"), X_Forwarded_For=visitor))

    # The request counts as a connection, too.
    assert all(begin("198.51.100.4").get("sid") for _ in range(PREAUTH - 1))
    assert begin("198.51.100.4").get("condition") == "policy-violation"
    assert begin("198.51.100.5").get("sid")
    with Http(s.default) as open_request, Http(s.default) as h:
        open_request.send("POST /http-bind HTTP/1.1\r\nHost: meerkat.test\r\nContent-Length: 9\r\n"
                          "X-Forwarded-For: 198.51.100.4\r\nExpect: 100-continue\r\n\r\n")
        assert open_request.answer().status == 100
        assert h.get("/health", X_Forwarded_For="198.51.100.4").status == 429


@pytest.mark.parametrize("listener", ["default", "named", "without"])
def test_metrics_are_not_for_a_proxys_visitors(s, listener):
    with Http(getattr(s, listener), source="127.0.3.1" if listener == "without" else None) as h:
        for headers in ({"X-Forwarded-For": "192.0.2.1"}, {"X-Forwarded-For": "127.0.0.1"},
                        {"X-Forwarded-For": ""}, {"Forwarded": "for=unknown"}, {"Forwarded": 'for="[::1]"'},
                        {"X-Real-IP": "192.0.2.1"}, {"X-Forwarded-Proto": "https"}, {"Via": "1.1 proxy"}):
            assert h.get("/metrics", **headers).status == 403, headers
        assert h.get("/metrics").status == 200


def test_metrics_at_the_public_name(s):
    with Http(s.default) as h:
        assert h.get("/metrics", host="chat.example").status == 403
        assert h.get("/metrics", host="chat.example:%d" % s.default).status == 200


def test_a_trusted_collector_behind_a_trusted_proxy(s):
    for source, status in ("127.0.0.1", 200), ("127.0.4.1", 403):
        with Http(s.named, source=source) as h:
            assert h.get("/metrics", Forwarded="for=10.2.0.1").status == status


def test_a_slash_behind_a_path(s):
    with Http(s.default) as h:
        assert h.get("/xmpp-websocket/").status == 426
        assert h.get("/http-bind/", method="OPTIONS").status == h.get("/http-bind", method="OPTIONS").status
        for path in "/http-bind//", "/http-bind/x", "/http-binder", "/metrics/x", "/ready//":
            assert h.get(path).status == 404, path
        assert h.get("/ready/").status == h.get("/health/").status == 200
        moved = h.get("/metrics/")
        assert (moved.status, moved.get("location")) == (308, "../metrics")
    assert read(post(s.default, wrapper(rid=1, to="meerkat.test", ver="1.6"), path="/http-bind/",
                     X_Forwarded_For="198.51.100.6")).get("sid")

"""The HTTP client service, through the test plugin `http-caller`, against web servers on loopback."""

import collections
import contextlib
import email.utils
import http.server
import os
import re
import shutil
import socket
import ssl
import subprocess
import threading
import time
from xml.sax.saxutils import quoteattr

import pytest

import mk
from mk import NS, certs, child, name, text
from mk.installed import ADDRESS, add_address, own_network
from mk.tinyproxy import Tinyproxy

pytestmark = mk.without("events", why="the client's metrics would count its requests too")

PRIVATE, NO_VERIFY, DISCARD_BODY, SHARED_BREAKER, NO_BREAKER, NO_REUSE = 1, 2, 4, 8, 16, 64
EINVAL, ELIMIT, EPERM, EAGAIN, EIO, ECLOSED, ETIMEOUT = 1, 5, 9, 10, 11, 12, 14
HOUR = 3600000
PUBLIC = "192.88.99.1"                 # passes the guard; only for own_network, which has no way out
Seen = collections.namedtuple("Seen", "method path time headers certificate")


class Web(http.server.ThreadingHTTPServer):
    """/hang answers when `go_on` is set, /drop closes the connection, /bytes/N has N bytes, and other paths
    echo the body. `script` has (status, headers) for the next responses."""

    daemon_threads, request_queue_size = True, 128

    def __init__(self, tls=None, address="127.0.0.1"):
        super().__init__((address, 0), Handler)
        self.tls, self.seen, self.script, self.connections = tls, [], [], 0
        self.url = "%s://%s:%d" % ("https" if tls else "http", address, self.server_port)
        self.go_on, self.hanging = threading.Event(), threading.Semaphore(0)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def finish_request(self, sock, address):
        self.connections += 1
        try:
            with self.tls.wrap_socket(sock, server_side=True) if self.tls else sock as s:
                super().finish_request(s, address)
        except OSError:                        # a refused handshake, or a client that gave up
            pass

    def wait_hanging(self, n=1):
        for _ in range(n):
            assert self.hanging.acquire(timeout=30)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        web = self.server
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        web.seen.append(Seen(self.command, self.path, time.monotonic(), self.headers,
                             self.connection.getpeercert() if web.tls else None))
        if self.path == "/drop":
            self.close_connection = True
            return
        if self.path == "/hang":
            web.hanging.release()
            web.go_on.wait(120)
        if self.path.startswith("/bytes/"):
            body = b"x" * int(self.path[7:])
        status, headers = web.script.pop(0) if web.script else (200, {})
        self.send_response(status)
        for k, v in {**headers, "Content-Length": len(body)}.items():
            self.send_header(k, v)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_POST = do_HEAD = do_DELETE = do_GET

    def log_message(self, *args):
        pass


@pytest.fixture
def make_web():
    made = []

    def make(tls=None, address="127.0.0.1"):
        made.append(Web(tls, address))
        return made[-1]
    yield make
    for w in made:
        w.go_on.set()
        w.shutdown()
        w.server_close()


@pytest.fixture
def web(make_web):
    return make_web()


@pytest.fixture(scope="module")
def pem(tmp_path_factory):
    """pem(who): the certificate and the key of "web" or "client"."""
    folder = tmp_path_factory.mktemp("certificates")
    certs.make(str(folder / "web"), "127.0.0.1", "127.0.0.2", PUBLIC)
    certs.make(str(folder / "client"), "client.test")
    return lambda who: (str(folder / who / "fullchain.pem"), str(folder / who / "privkey.pem"))


def tls_of(pem, wants_certificate=False):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*pem("web"))
    if wants_certificate:
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(pem("client")[0])
    return context


def new_server(**plugins):
    s = mk.Server({"host_types": {"people": {"plugins": plugins}}})
    s.config["server"]["plugin_dirs"] = [os.path.join(s.build, "modules"),
                                         os.path.join(s.build, "modules-test")]
    return s


@pytest.fixture(scope="module")
def shared():
    s = new_server(**{"http-caller": {}})
    s.start()
    yield s
    s.close()


@pytest.fixture
def own():
    """A server with the plugin that has not started yet."""
    s = new_server(**{"http-caller": {}})
    yield s
    s.close()


@pytest.fixture
def alice(shared, connect):
    return connect(shared.account(), server=shared)


@pytest.fixture
def bob(shared, connect):
    return connect(shared.account(), server=shared)


def begin(c, url, flags=PRIVATE, **fields):
    id_ = os.urandom(8).hex()
    attrs = " ".join("%s=%s" % (k, quoteattr(str(v))) for k, v in dict(fields, url=url, flags=flags).items())
    c.send("<iq type='get' id='%s' to='%s'><request xmlns='test:http' %s/></iq>" % (
        id_, c.bare.split("@")[1], attrs))
    return id_


class Response:
    def __init__(self, stanza):
        e = child(stanza, "response", "test:http")
        assert e is not None, mk.to_str(stanza)
        self.reason, self.body = e.get("reason"), e.get("body")
        self.location, self.header = e.get("location"), e.get("header")
        self.code, self.status, self.attempts, self.http_version, self.retry_after_ms = (
            int(e.get(k)) for k in ("code", "status", "attempts", "http_version", "retry_after_ms"))


def fetch(c, url, **fields):
    return Response(c.answer(begin(c, url, **fields)))


def responses(c, n):
    return [Response(c.until(lambda e: child(e, "response", "test:http") is not None)) for _ in range(n)]


def metric(s, key):
    return float(re.search(r"^meerkat_http_client_%s\S* (\S+)" % key, s.ctl("metrics").stdout, re.M)[1])


# ---- requests and responses ----

@pytest.mark.parametrize("via", ["iq", "twice", "job", "send"])
def test_each_way_of_calling(alice, web, via):
    web.script = [(201, {"X-Test": "yes"})] * 2
    begin(alice, web.url + "/echo", via=via, body="hello", header="X-Mine: 1")
    r, = responses(alice, 1)
    assert (r.code, r.status, r.body, r.header, r.attempts, r.http_version) == (0, 201, "hello", "yes", 1, 11)
    assert [(x.method, x.headers["X-Mine"]) for x in web.seen] == [("POST", "1")] * (1 + (via == "twice"))


def test_methods_share_one_connection(alice, web):
    for method in "HEAD", "DELETE", "POST":
        assert fetch(alice, web.url + "/bytes/3", method=method).body == ("" if method == "HEAD" else "xxx")
    assert ([x.method for x in web.seen], web.connections) == (["HEAD", "DELETE", "POST"], 1)


def test_a_redirect_is_reported_and_not_followed(alice, web):
    web.script = [(302, {"Location": "/there"})]
    r = fetch(alice, web.url + "/here")
    assert (r.status, r.location, len(web.seen)) == (302, web.url + "/there", 1)


def test_a_response_has_limits(alice, web):
    assert fetch(alice, web.url + "/bytes/40000", max_response_bytes=40000).body == "x" * 40000
    r = fetch(alice, web.url + "/bytes/101", max_response_bytes=100)
    assert (r.code, r.status) == (ELIMIT, 200)
    web.script = [(200, {"X-%d" % k: "x" * 1000 for k in range(70)})]
    assert fetch(alice, web.url).code == ELIMIT
    r = fetch(alice, web.url + "/bytes/3000000", flags=PRIVATE | DISCARD_BODY)
    assert (r.code, r.status, r.body) == (0, 200, "")


@pytest.mark.parametrize("fields", [{"header": "A: b\r\nC: d"}, {"header": "no colon"}, {"method": "GET /x"},
                                    {"timeout_ms": -2}, {"max_active": 1025}, {"scheme": "ftp"}])
def test_a_malformed_request_is_not_sent(alice, web, fields):
    r = fetch(alice, web.url.replace("http", fields.get("scheme", "http")), **fields)
    assert (r.code, r.attempts, web.connections) == (EINVAL, 0, 0) and r.reason


def test_given_addresses_apply_to_one_request(alice, web):
    url = "http://localhost:%d/" % web.server_port
    assert fetch(alice, "http://web.test:%d/" % web.server_port, addresses="127.0.0.1").status == 200
    with socket.socket() as closed:            # bound, so that the port is ours, but not listening
        closed.bind(("127.0.0.2", web.server_port))
        assert fetch(alice, url, addresses="127.0.0.2", flags=PRIVATE | NO_BREAKER).code == EIO
    assert fetch(alice, url).status == 200


# ---- TLS and HTTP/2 ----

def test_http_2_carries_parallel_requests_on_one_connection(shared, alice, pem, tmp_path):
    port, log = shared.new_port(), tmp_path / "log"
    certificate, key = pem("web")
    with open(log, "w") as out:
        p = subprocess.Popen(["/usr/sbin/nghttpd", "-v", "-a", "127.0.0.1", "--echo-upload",
                              "-d", str(tmp_path), str(port), key, certificate], stdout=out)
    try:
        while "listen" not in log.read_text():
            assert p.poll() is None
            time.sleep(0.02)
        for k in range(20):
            begin(alice, "https://127.0.0.1:%d/" % port, ca_file=certificate, body=k)
        got = responses(alice, 20)
    finally:
        p.terminate()
        p.wait()
    assert sorted((r.status, r.http_version, int(r.body)) for r in got) == [(200, 20, k) for k in range(20)]
    assert set(re.findall(r"^\[id=(\d+)\]", log.read_text(), re.M)) == {"1"}


def test_the_server_certificate_is_verified(alice, make_web, pem):
    web = make_web(tls_of(pem))
    assert fetch(alice, web.url, flags=PRIVATE | NO_VERIFY).status == 200
    assert fetch(alice, web.url, ca_file=pem("web")[0]).status == 200
    r = fetch(alice, web.url, retries=3)
    assert (r.code, r.attempts, len(web.seen)) == (EIO, 1, 2)


def test_a_client_certificate(alice, make_web, pem):
    web = make_web(tls_of(pem, wants_certificate=True))
    certificate, key = pem("client")
    r = fetch(alice, web.url, ca_file=pem("web")[0], certificate_file=certificate, key_file=key)
    assert r.status == 200
    assert web.seen[0].certificate["subject"] == ((("commonName", "client.test"),),)
    # Nor may it use the open connection that has the certificate.
    assert (fetch(alice, web.url, ca_file=pem("web")[0]).code, len(web.seen)) == (EIO, 1)


# ---- private addresses ----

@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "2130706433", "[::ffff:127.0.0.1]"])
def test_private_addresses_are_refused_even_with_an_open_connection(alice, web, host):
    url = "http://%s:%d/" % (host, web.server_port)
    assert fetch(alice, url.replace("[::ffff:127.0.0.1]", "127.0.0.1")).status == 200
    r = fetch(alice, url, flags=0, retries=3)
    assert (r.code, r.attempts, len(web.seen), web.connections) == (EPERM, 1, 1, 1)


# ---- time limits, retries, the circuit breaker ----

def test_the_time_limit_includes_dns(own, connect, web):
    own.env = {"LD_PRELOAD": os.path.join(own.build, "modules-test", "silent-dns.so"),
               "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
    own.start()
    c = connect(own.account(), server=own)
    assert fetch(c, "http://silent.test/", timeout_ms=100).code == ETIMEOUT
    assert fetch(c, web.url).status == 200
    own.stop()


def test_the_time_limit_includes_the_queue(alice, web):
    begin(alice, web.url + "/hang", max_active=1)
    web.wait_hanging()
    r = fetch(alice, web.url, max_active=1, timeout_ms=100)
    assert (r.code, r.attempts) == (ETIMEOUT, 0)
    web.go_on.set()
    assert responses(alice, 1)[0].status == 200


def test_retries_back_off(shared, alice, web):
    before = metric(shared, "retries_total")
    web.script = [(503, {}), (429, {}), (502, {})]
    r = fetch(alice, web.url, body="again", retries=5, retry_delay_ms=100)
    assert (r.status, r.attempts, r.body) == (200, 4, "again")
    for k in range(3):                         # jitter takes off half at most
        assert web.seen[k + 1].time - web.seen[k].time >= 0.05 * 2 ** k
    assert metric(shared, "retries_total") == before + 3


def test_what_is_retried(alice, web):
    how = {"retries": 2, "retry_delay_ms": 1, "flags": PRIVATE | NO_BREAKER}
    web.script = [(500, {}), (404, {})] + [(504, {})] * 3
    assert [(r.status, r.attempts) for r in (fetch(alice, web.url, **how) for _ in range(3))] == \
        [(500, 1), (404, 1), (504, 3)]
    r = fetch(alice, web.url + "/drop", **how)
    assert (r.code, r.attempts) == (EIO, 3)
    r = fetch(alice, web.url + "/hang", attempt_timeout_ms=50, **how)
    assert (r.code, r.attempts) == (ETIMEOUT, 3)


def test_a_retry_waits_for_retry_after(alice, web):
    web.script = [(503, {"Retry-After": 1})]
    assert fetch(alice, web.url, retries=1, retry_delay_ms=1).status == 200
    assert web.seen[1].time - web.seen[0].time >= 1


@pytest.mark.parametrize("status, flags, holds_others", [(429, 0, False), (429, SHARED_BREAKER, False),
                                                         (503, 0, False), (503, SHARED_BREAKER, True)])
def test_retry_after_holds_back_later_requests(alice, bob, web, status, flags, holds_others):
    when = 300 if status == 429 else email.utils.formatdate(time.time() + 300, usegmt=True)
    web.script = [(status, {"Retry-After": when})]
    r = fetch(alice, web.url, flags=PRIVATE | flags, retries=3)
    assert (r.status, r.attempts) == (status, 1) and 200000 < r.retry_after_ms <= 300000
    r = fetch(alice, web.url, flags=PRIVATE | flags)
    assert (r.code, len(web.seen)) == (EAGAIN, 1) and r.retry_after_ms > 200000
    assert fetch(bob, web.url, flags=PRIVATE | flags).code == (EAGAIN if holds_others else 0)


def test_the_circuit_breaker_opens_and_closes(shared, alice, web):
    # With max_active=1 the second request starts right after the first has failed.
    how = {"flags": PRIVATE | SHARED_BREAKER, "max_active": 1}
    begin(alice, web.url + "/hang", **how)
    begin(alice, web.url + "/drop", **how)
    begin(alice, web.url + "/?secret", **how)
    alice.ping()
    web.go_on.set()
    got = responses(alice, 3)
    assert [r.code for r in got] == [0, EIO, EAGAIN]
    shared.wait_log("the web server does not answer.*url=%s " % web.url)
    time.sleep(got[2].retry_after_ms / 1000)
    assert fetch(alice, web.url + "/?secret", **how).status == 200
    shared.wait_log("the web server is back.*url=%s$" % web.url)
    assert "secret" not in "".join(x for x in shared.log().splitlines() if "web server" in x)


def test_the_circuit_breaker_counts_unavailable_responses_for_each_user(alice, bob, web):
    web.script = [(503, {})] * 5
    for path in ["/hang"] + ["/"] * 5:
        begin(alice, web.url + path, max_active=1)
    alice.ping()
    web.go_on.set()
    assert [(r.code, r.status) for r in responses(alice, 6)] == [(0, 503)] * 5 + [(EAGAIN, 0)]
    assert fetch(bob, web.url).status == 200


# ---- policies ----

def test_a_policy_names_the_temporary_statuses_and_their_delays(alice, bob, web):
    how = {"group": "strict", "retries": 1, "retry_delay_ms": 1, "flags": PRIVATE | SHARED_BREAKER}
    web.script = [(404, {}), (200, {}), (502, {}), (503, {}), (429, {"Retry-After": 1})]
    got = [fetch(alice, web.url, **how) for _ in range(4)]
    assert [(r.status, r.attempts, r.retry_after_ms) for r in got] == [
        (200, 2, 0), (502, 1, 0), (503, 1, 60000), (429, 1, 60000)]
    assert web.seen[1].time - web.seen[0].time >= 0.2
    assert (fetch(alice, web.url, **how).code, fetch(bob, web.url, **how).status) == (EAGAIN, 200)


def test_a_policy_caps_the_connections(alice, bob, web):
    for _ in range(6):
        begin(alice, web.url + "/hang", group="strict", timeout_ms=HOUR)
    web.wait_hanging(2)
    r = fetch(bob, web.url, group="strict", timeout_ms=100)
    assert r.code == ETIMEOUT and "waited for its turn" in r.reason
    web.go_on.set()
    assert ({r.status for r in responses(alice, 6)}, web.connections) == ({200}, 2)


# ---- an outgoing proxy ----

def use_proxy(s, **settings):
    s.config["host_types"]["people"]["plugins"]["http-client"] = settings
    s.write_config()
    return s.ctl("reload", check=False).stderr


def test_a_proxy_carries_the_requests_that_the_settings_choose(own, connect, make_web, web, pem):
    plain, secure = make_web(address="127.0.0.2"), make_web(tls_of(pem), "127.0.0.2")
    c = connect(own.start().account(), server=own)
    with contextlib.closing(Tinyproxy()) as proxy:
        def is_proxied(to, **fields):
            before = len(proxy.requests())
            assert fetch(c, to.url, ca_file=pem("web")[0], flags=PRIVATE | NO_REUSE, **fields).status == 200
            return len(proxy.requests()) > before
        assert not use_proxy(own, **proxy.settings())
        assert [is_proxied(to) for to in (plain, secure, web)] == [True, True, False]
        assert not is_proxied(plain, addresses="127.0.0.2")
        assert not any("Proxy-Authorization" in x.headers for x in secure.seen + plain.seen + web.seen)
        for settings, expected in (
                (dict(proxy.settings(), no_proxy=["127.0.0.2"]), False),
                (dict(proxy.settings(), no_proxy=["27.0.0.2", "*.test"]), True),
                (dict(proxy.settings(), plugins={"http-caller": {"proxy": "none"}}), False),
                ({"plugins": {"http-caller": proxy.settings()}}, True),
                ({"plugins": {"webpush": proxy.settings()}}, False)):
            use_proxy(own, **settings)
            assert is_proxied(secure) == expected, settings
        use_proxy(own, proxy=proxy.url)
        r = fetch(c, secure.url, ca_file=pem("web")[0])
        assert (r.code, r.status) == (EIO, 0) and "407" in r.reason
        for settings, told in (({"proxy": "127.0.0.1:1"}, "http://HOST:PORT"),
                               ({"proxy": "http://127.0.0.1"}, "http://HOST:PORT"),
                               ({"proxy": "http://a:b@127.0.0.1:1"}, "into proxy_credentials"),
                               ({"no_proxy": ["127.0.0.0/8"]}, "neither a host")):
            assert told in use_proxy(own, **settings)


@pytest.mark.real_time("uses network namespaces")
def test_a_proxy_gets_only_checked_addresses_of_a_guarded_request(connect, make_web, pem):
    with own_network(), contextlib.closing(Tinyproxy()) as proxy:
        add_address(PUBLIC)
        public, private = make_web(tls_of(pem), PUBLIC), make_web(address=ADDRESS)
        with contextlib.closing(new_server(**{"http-caller": {}, "http-client": proxy.settings()})) as s:
            c = connect(s.start().account(), server=s)
            for _ in range(2):
                assert fetch(c, public.url, flags=0, ca_file=pem("web")[0], body="hi").body == "hi"
            for url in private.url, private.url.replace(ADDRESS, "web.localhost"):
                assert fetch(c, url, flags=0).code == EPERM
            assert proxy.requests() == ["CONNECT %s:%d" % public.server_address]
            assert (public.connections, private.connections) == (1, 0)


# ---- fair shares ----

@pytest.mark.parametrize("is_tls", [False, True])
def test_the_slow_endpoint_of_one_user_delays_nobody_else(shared, alice, bob, make_web, pem, is_tls):
    web = make_web(tls_of(pem) if is_tls else None)
    how = {"ca_file": pem("web")[0], "timeout_ms": HOUR}
    for _ in range(150):
        begin(alice, web.url + "/hang", **how)
    alice.ping()
    web.wait_hanging(8)
    assert fetch(bob, web.url, **how).status == 200
    assert (len(web.seen), metric(shared, "pending")) == (9, 150)
    web.go_on.set()
    assert {r.status for r in responses(alice, 150)} == {200}
    assert metric(shared, "pending") == 0


# ---- upgrade, stop, and starting on demand ----

def hang_in_every_way(s, connect, web):
    c = connect(s.account(), server=s)
    for via in "iq", "twice", "job", "send":
        begin(c, web.url + "/hang", via=via, timeout_ms=HOUR)
    web.wait_hanging(4)
    return c


def test_requests_do_not_hold_up_an_upgrade(own, connect, web):
    own.start()
    c = hang_in_every_way(own, connect, web)
    own.ctl("upgrade")
    assert [r.code for r in responses(c, 4)] == [ECLOSED] * 4
    assert fetch(c, web.url).status == 200


@pytest.mark.parametrize("words", [("reload", "http-caller"), ("reload", "http-client")])
def test_requests_end_when_a_plugin_is_reloaded(own, connect, web, words):
    own.start()
    c = hang_in_every_way(own, connect, web)
    own.ctl("plugin", *words)
    web.go_on.set()                            # for a second request that the new client has taken
    assert sorted(r.code for r in responses(c, 4))[1:] == [ECLOSED] * 3
    assert fetch(c, web.url).status == 200
    assert "still works while it stops" not in own.log()


def test_requests_do_not_hold_up_a_stop(own, connect, web):
    own.start()
    hang_in_every_way(own, connect, web)
    own.stop()
    assert "server has stopped" in own.log() and "still works while it stops" not in own.log()


def test_messages_that_wait_for_a_filter_survive_an_upgrade_in_order(make_server, connect, web):
    plugins = {"filter": {"url": web.url + "/hang", "timeout": "1m", "away": "deliver"}}
    s = make_server({"host_types": {"people": {"plugins": plugins}}})
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    for k in range(3):
        a.message(b.bare, str(k))
    web.wait_hanging()
    s.ctl("upgrade")
    web.go_on.set()
    for k in range(3):
        assert text(b.until(lambda e: name(e) == "message"), "body", NS.CLIENT) == str(k)


def test_the_client_starts_for_a_plugin_that_is_started_by_hand(own, connect, web):
    del own.config["host_types"]["people"]["plugins"]["http-caller"]
    own.start()
    own.ctl("plugin", "start", "http-caller", "people")
    own.ctl("reload")
    assert "has to be stopped first" in own.ctl("plugin", "stop", "http-client", check=False).stderr
    assert fetch(connect(own.account(), server=own), web.url).status == 200


def test_a_missing_client_is_reported_by_the_check(own, tmp_path):
    folder = tmp_path / "modules"
    folder.mkdir(mode=0o755)
    for f in os.scandir(os.path.join(own.build, "modules")):
        if f.name.endswith(".so") and f.name != "http-client.so":
            shutil.copy(f.path, folder)
    own.config["server"]["plugin_dirs"][0] = str(folder)
    with pytest.raises(AssertionError, match="(?s)http-client.*plugin 'http-caller' needs it"):
        own.start()


def test_only_the_client_links_libcurl(shared):
    """And the backend opensearch, which starts before plugins can offer a service."""
    def links_curl(*path):
        return b"libcurl" in subprocess.check_output(["readelf", "-d", os.path.join(shared.build, *path)])
    modules = [f for f in os.listdir(os.path.join(shared.build, "modules")) if f.endswith(".so")]
    assert {f for f in modules if links_curl("modules", f)} == {"http-client.so", "opensearch.so"}
    assert not links_curl("meerkatd")

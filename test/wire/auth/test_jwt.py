"""The source `jwt`: tokens made by PyJWT in the place of passwords (RFC 7519, 8725)."""

import http.server
import json
import re
import subprocess
import threading
import time

import pytest

from mk import Account, AuthFailed, name, text

jwt = pytest.importorskip("jwt")
algorithms = pytest.importorskip("jwt.algorithms")
pytest.importorskip("cryptography")
from cryptography.hazmat.primitives import serialization  # noqa: E402
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa  # noqa: E402

DOMAIN = "meerkat.test"
SECRET = "a secret of thirty-two bytes, or more"
USUAL = {"audience": "none", "bare_name_domains": [DOMAIN]}


def pem(key):
    return key.public_key().public_bytes(serialization.Encoding.PEM,
                                         serialization.PublicFormat.SubjectPublicKeyInfo).decode()


@pytest.fixture(scope="module")
def keys():
    return {"RS": rsa.generate_private_key(65537, 2048), "PS": rsa.generate_private_key(65537, 2048),
            "ES256": ec.generate_private_key(ec.SECP256R1()),
            "ES512": ec.generate_private_key(ec.SECP521R1()),
            "EdDSA": ed25519.Ed25519PrivateKey.generate()}


@pytest.fixture
def serve(make_server):
    def make(auth=("jwt",), **settings):
        return make_server({"host_types": {"people": {"auth": list(auth), "plugins": {
            "jwt": {**USUAL, **settings}}}}})
    return make


@pytest.fixture
def attempt(connect):
    """attempt(server, user, token): None, or the condition of its failure."""
    def login(server, user, token):
        c = connect(server=server, domain=DOMAIN)
        c.account = Account(user, DOMAIN, token)
        c.start()
        try:
            c.plain()
        except AuthFailed as e:
            return e.condition
        finally:
            c.kill()
        return None
    return login


def token(key, algorithm, user="alice", claim="sub", headers=None, **claims):
    return jwt.encode({claim: user, **claims}, key, algorithm=algorithm, headers=headers)


class KeyServer:
    """Gives away the keys of whoever issues tokens."""

    def __init__(self):
        self.keys, self.asked, self.status, self.delay = [], 0, 200, 0
        server = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                server.asked += 1
                time.sleep(server.delay)
                body = json.dumps({"keys": server.keys}).encode()
                self.send_response(server.status)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *args):
                pass

        self.http = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = "http://127.0.0.1:%d/jwks.json" % self.http.server_port
        threading.Thread(target=self.http.serve_forever, args=(0.05,), daemon=True).start()

    def add(self, kid, key):
        numbers = key.public_key().public_numbers()
        if isinstance(key, rsa.RSAPrivateKey):
            jwk = json.loads(algorithms.RSAAlgorithm.to_jwk(key.public_key()))
            jwk.pop("key_ops", None)
        else:
            def part(n):
                return jwt.utils.base64url_encode(n.to_bytes(32, "big")).decode()
            jwk = {"kty": "EC", "crv": "P-256", "x": part(numbers.x), "y": part(numbers.y)}
        self.keys.append({**jwk, "kid": kid, "use": "sig"})

    def close(self):
        self.http.shutdown()
        self.http.server_close()


@pytest.fixture
def key_server():
    s = KeyServer()
    yield s
    s.close()


def test_a_secret_as_with_mongooseim(serve, connect, attempt):
    server = serve(secret=SECRET, algorithm="HS256", username_key="user")
    now = int(time.time())
    alice = Account("alice", DOMAIN, token(SECRET, "HS256", claim="user", exp=now + 600, iat=now, nbf=now))
    a = connect(alice, server=server, mechanism="PLAIN", presence="")
    assert a.bare == alice.jid
    assert attempt(server, "bob", alice.password) == "not-authorized"
    server.wait_log("a token is refused.*user=bob.*another user")
    assert attempt(server, "alice", SECRET) == "not-authorized"
    assert attempt(server, "alice", token("another", "HS256", claim="user")) == "not-authorized"
    assert attempt(server, "alice", token(SECRET, "HS512", claim="user")) == "not-authorized"
    assert attempt(server, "alice", token(SECRET, "HS256")) == "not-authorized"
    # Everybody exists.
    a.message("bob@" + DOMAIN, "for later")
    a.settle("bob@" + DOMAIN)
    bob = Account("bob", DOMAIN, token(SECRET, "HS256", "bob", "user"))
    b = connect(bob, server=server, mechanism="PLAIN", presence="")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "for later"


@pytest.mark.parametrize("algorithm", ["RS256", "RS512", "PS256", "ES256", "ES512", "EdDSA"])
def test_public_keys(serve, attempt, keys, tmp_path, algorithm):
    key = keys.get(algorithm) or keys[algorithm[:2]]
    (tmp_path / "key.pem").write_text(pem(key))
    server = serve(key_file=str(tmp_path / "key.pem"), algorithm=[algorithm])
    good = token(key, algorithm)
    assert attempt(server, "alice", good) is None
    head, claims, signature = good.split(".")
    for broken in (good[:-6] + "AAAAAA", head + "." + claims + ".",
                   ".".join((head, claims[:-2] + "AA", signature))):
        assert attempt(server, "alice", broken) == "not-authorized"
    # RFC 8725 2.1: the public key as a secret, and none at all.
    for lie in (token("", "none"), jwt.encode({"sub": "alice"}, "x" * 40, algorithm="HS256")):
        assert attempt(server, "alice", lie) == "not-authorized"


def test_times_and_names(serve, attempt):
    server = serve(secret=SECRET, algorithm="HS256", issuer="https://login.test", audience="chat", leeway="0",
                   username_key="email")
    now = int(time.time())

    def made(**claims):
        return token(SECRET, "HS256", **{"claim": "email", "user": "Alice@" + DOMAIN,
                                         "iss": "https://login.test", "aud": ["mail", "chat"], **claims})
    assert attempt(server, "alice", made()) is None
    for claims in ({"exp": now - 1}, {"nbf": now + 600}, {"iat": now + 600}, {"iss": "https://other.test"},
                   {"aud": "mail"}, {"user": "alice@strange.test"}, {"user": ""}, {"user": "bob"},
                   {"typ": "Refresh"}, {"token_type": "refresh"}):
        assert attempt(server, "alice", made(**claims)) == "not-authorized", claims


def test_a_token_is_not_remembered_beyond_its_end(serve, attempt):
    server = serve(secret=SECRET, algorithm="HS256", leeway="0")
    end = int(time.time()) + 3
    short = token(SECRET, "HS256", exp=end)
    assert attempt(server, "alice", short) is None
    while time.time() < end:
        time.sleep(0.05)
    assert attempt(server, "alice", short) == "not-authorized"


def test_long_tokens(serve, attempt):
    """Passwords have 1024 bytes at most."""
    server = serve(secret=SECRET, algorithm="HS256")
    for size in 500, 1000, 4000:
        long = token(SECRET, "HS256", groups="x" * size)
        for _ in range(2):
            assert attempt(server, "alice", long) is None
            assert attempt(server, "alice", long[:-4] + "AAAA") == "not-authorized"
            assert attempt(server, "bob", long) == "not-authorized"


def test_keys_of_a_web_server(serve, attempt, keys, key_server, tmp_path):
    """Beside a key file, whose key has no id and is therefore tried for every token."""
    (tmp_path / "key.pem").write_text(pem(keys["EdDSA"]))
    key_server.add("one", keys["RS"])
    server = serve(jwks_url=key_server.url, key_file=str(tmp_path / "key.pem"),
                   algorithm=["RS256", "ES256", "EdDSA"])
    assert attempt(server, "alice", token(keys["EdDSA"], "EdDSA")) is None
    one = token(keys["RS"], "RS256", headers={"kid": "one"})
    assert attempt(server, "alice", one) is None
    assert attempt(server, "bob", token(keys["RS"], "RS256", "bob", headers={"kid": "one"})) is None
    assert key_server.asked == 1
    # It may be the same key in another set, but it is not signed by it.
    assert attempt(server, "alice", token(keys["PS"], "RS256", headers={"kid": "one"})) == "not-authorized"
    # A new key is found by itself, a moment later at most.
    key_server.add("two", keys["ES256"])
    two = token(keys["ES256"], "ES256", headers={"kid": "two"})
    deadline = time.monotonic() + 60
    while attempt(server, "alice", two) is not None:
        assert time.monotonic() < deadline
        time.sleep(0.2)
    assert key_server.asked == 2
    # What is known stays, whatever the web server says.
    key_server.status = 500
    assert attempt(server, "carol", token(keys["ES256"], "ES256", "carol", headers={"kid": "two"})) is None
    # But nobody can tell now that another key is not among them.
    three = token(keys["PS"], "RS256", headers={"kid": "three"})
    while key_server.asked == 2:
        attempt(server, "alice", three)
        assert time.monotonic() < deadline + 60
        time.sleep(0.2)
    assert attempt(server, "alice", three) == "temporary-auth-failure"


def test_a_short_secret_only_if_asked_for(serve, attempt):
    server = serve(secret="short", algorithm="HS256", unsafe_short_secret=True)
    assert attempt(server, "alice", token("short", "HS256")) is None


@pytest.mark.parametrize("audience, accepted", [("none", [{}, {"aud": []}]),
                                                ("chat", [{"aud": "chat"}, {"aud": ["wiki", "chat"]}])])
def test_a_token_for_another_service_is_refused(serve, attempt, audience, accepted):
    server = serve(secret=SECRET, algorithm="HS256", audience=audience)
    for claims in [{}] + [{"aud": aud} for aud in ([], "none", "wiki", ["wiki"], "chat", ["wiki", "chat"])]:
        made = token(SECRET, "HS256", **claims)
        assert attempt(server, "alice", made) == (None if claims in accepted else "not-authorized"), claims


@pytest.mark.parametrize("plugin, settings", [
    ("jwt", {"secret": SECRET, "algorithm": "HS256"}),
    ("jwt", {"secret": SECRET, "algorithm": "HS256", "audience": ""}),
    ("oauthbearer", {"introspection_url": "https://127.0.0.1:1"})])
def test_an_audience_is_required(make_server, plugin, settings):
    server = make_server({"host_types": {"people": {"auth": [plugin], "plugins": {
        plugin: {"bare_name_domains": "none", **settings}}}}}, start=False)
    server.write_config()
    checked = subprocess.run([server.build + "/meerkatd", "--check", "-c", server.path("meerkat.yml")],
                             capture_output=True, text=True)
    assert checked.returncode != 0 and re.search(r"meerkat.yml:\d+.*'audience: none'", checked.stderr)


def test_logins_wait_for_the_keys(serve, connect, keys, key_server):
    key_server.delay = 1
    server = serve(jwks_url=key_server.url, algorithm="ES256")
    for kid in "first", "new":
        key_server.add(kid, keys["ES256"])
        clients = [connect(server=server, domain=DOMAIN).start() for _ in range(3)]
        for c in clients:
            c.auth("PLAIN", b"\0alice\0" + token(keys["ES256"], "ES256", headers={"kid": kid}).encode())
        assert [name(c.recv()) for c in clients] == ["success"] * 3
        time.sleep(10)
    assert key_server.asked == 2


def test_an_unverified_address_names_nobody(serve, attempt):
    server = serve(secret=SECRET, algorithm="HS256", username_key="email")
    for flag, expected in (True, None), (False, "not-authorized"), ("false", "not-authorized"):
        made = token(SECRET, "HS256", "alice@" + DOMAIN, "email", email_verified=flag)
        assert attempt(server, "alice", made) == expected


def test_no_keys_yet(serve, attempt, keys, key_server):
    key_server.status = 503
    server = serve(jwks_url=key_server.url, algorithm="RS256")
    assert attempt(server, "alice", token(keys["RS"], "RS256")) == "temporary-auth-failure"
    server.wait_log("the keys of tokens can't be read.*setting=jwks_url.*status 503")


def test_users_of_another_source(serve, attempt):
    """One account, and two ways to log in to it."""
    server = serve(auth=("jwt", "internal"), secret=SECRET, algorithm="HS256", users="existing")
    own = server.account()
    assert attempt(server, own.user, own.password) is None
    assert attempt(server, own.user, "wrong") == "not-authorized"
    assert attempt(server, own.user, token(SECRET, "HS256", own.user)) is None
    assert attempt(server, "stranger", token(SECRET, "HS256", "stranger")) == "not-authorized"


def test_a_reload_takes_keys_away(serve, attempt):
    server = serve(secret=SECRET, algorithm="HS256")
    assert attempt(server, "alice", token(SECRET, "HS256")) is None
    server.config["host_types"]["people"]["plugins"]["jwt"]["secret"] = SECRET[::-1]
    server.write_config()
    server.ctl("reload")
    assert attempt(server, "bob", token(SECRET, "HS256", "bob")) == "not-authorized"
    assert attempt(server, "bob", token(SECRET[::-1], "HS256", "bob")) is None


def test_settings_that_can_not_work(make_server, tmp_path):
    server = make_server({})
    (tmp_path / "key.pem").write_text("-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n")
    (tmp_path / "key.json").write_text('{"kty": "oct", "k": "c2hvcnQ"}')
    (tmp_path / "wide.pem").write_text((tmp_path / "key.pem").read_text(), encoding="utf-16")
    for settings, why in (({"algorithm": "none", "secret": "x"}, "algorithm"),
                          ({"algorithm": "HS256"}, "is needed"),
                          ({"algorithm": "HS256", "secret": "x" * 31}, "too short"),
                          ({"algorithm": ["HS256", "HS512"], "secret": "x" * 63}, "too short"),
                          ({"algorithm": "HS256", "key_file": str(tmp_path / "key.json")}, "too short"),
                          ({"algorithm": "RS256", "secret": "x"}, "is one of public keys"),
                          ({"algorithm": "RS256", "key_file": str(tmp_path / "key.pem")}, "can't be read"),
                          ({"algorithm": "RS256", "key_file": str(tmp_path / "wide.pem")}, "UTF-8"),
                          ({"algorithm": "RS256", "secret": {"file": str(tmp_path / "key.pem")}}, "key_file"),
                          ({"algorithm": "RS256", "jwks_url": "keys"}, "is no address")):
        server.config["host_types"]["people"]["plugins"]["jwt"] = {**USUAL, **settings}
        server.write_config()
        r = server.ctl("reload", "--dry-run", check=False)
        assert r.returncode != 0 and why in r.stdout + r.stderr, (settings, r)


@pytest.mark.workaround("jwt.removal")
def test_removal_erases_the_data(make_server):
    s = make_server({"host_types": {"people": {
        "auth": ["jwt"], "compatibility": "mongooseim",
        "plugins": {"last": {}, "jwt": {"algorithm": "HS256", "secret": SECRET, **USUAL}}}}})
    alice = "alice@" + DOMAIN
    s.ctl("last", "set", alice, "2025-01-02T03:04:05Z")
    assert "2025" in s.ctl("last", "login", alice).stdout
    s.ctl("account", "unregister", alice)
    assert "never" in s.ctl("last", "login", alice).stdout

"""SASL OAUTHBEARER (RFC 7628, XEP-0493) with a provider that introspects tokens (RFC 7662)."""

import base64
import http.server
import json
import threading
import time
import urllib.parse

import pytest

from mk import Account, AuthFailed, name, text
from mk.api import Api, basic
from mk.hook import BadDayHandler
from mk.server import OTHER
from support.device_passwords import is_forbidden

DOMAIN = "meerkat.test"
DISCOVERY = "https://login.test/.well-known/openid-configuration"


class Provider:
    """tokens: what it says of each; any other is not active."""

    def __init__(self):
        self.tokens, self.status, self.asked, self.client = {}, 200, 0, ["meerkat", "secret"]
        provider = self

        class Handler(BadDayHandler):
            def do_POST(self):
                provider.asked += 1
                assert self.headers["Content-Type"] == "application/x-www-form-urlencoded"
                body = urllib.parse.parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
                basic = base64.b64decode(self.headers.get("Authorization", "")[len("Basic "):]).decode()
                client = [urllib.parse.unquote_plus(part) for part in basic.split(":")]
                status = provider.status if client == provider.client else 401
                answer = json.dumps(provider.tokens.get(body["token"][0], {"active": False})).encode()
                self.send_response(status)
                self.send_header("Content-Length", str(len(answer)))
                self.end_headers()
                self.wfile.write(answer)

            def log_message(self, *args):
                pass

        self.http = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = "http://127.0.0.1:%d/introspect" % self.http.server_port
        threading.Thread(target=self.http.serve_forever, args=(0.05,), daemon=True).start()


@pytest.fixture
def provider():
    p = Provider()
    yield p
    p.http.shutdown()
    p.http.server_close()


@pytest.fixture
def serve(make_server):
    def make(auth=("oauthbearer",), jwt=None, **settings):
        usual = {"audience": "none", "bare_name_domains": [DOMAIN]}
        plugins = {"jwt": usual | jwt, "oauthbearer": settings} if jwt else {"oauthbearer": usual | settings}
        return make_server({"host_types": {"people": {"auth": list(auth), "plugins": plugins}}})
    return make


@pytest.fixture
def bearer(connect):
    """bearer(server, token, authzid=): a bound client, or AuthFailed, whose `told` is the JSON before it."""
    def login(server, token, authzid=""):
        c = connect(server=server, domain=DOMAIN)
        c.start()
        assert "OAUTHBEARER" in c.mechanisms
        c.auth("OAUTHBEARER", ("n,%s,\1auth=%s\1\1" % (
            "a=" + authzid if authzid else "", token and "Bearer " + token)).encode())
        el, told = c.recv(), None
        if name(el) == "challenge":
            told = json.loads(base64.b64decode(text(el)))
            c.send("<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>AQ==</response>")
            el = c.recv()
        c.reader.events.insert(0, ("element", el))
        try:
            c.sasl_result()
        except AuthFailed as e:
            e.told = told
            raise
        c.bind()
        return c
    return login


def refused(login, *args, **kw):
    with pytest.raises(AuthFailed) as e:
        login(*args, **kw)
    return e.value.condition, e.value.told


def test_introspection(serve, bearer, provider):
    server = serve(introspection_url=provider.url, credentials="meerkat:secret", discovery=DISCOVERY,
                   scope="xmpp:client:normal")
    good = {"active": True, "username": "alice", "scope": "mail xmpp:client:normal", "exp": time.time() + 60}
    provider.tokens = {"good+/=": good, "late": {**good, "exp": time.time() - 60},
                       "other": {**good, "scope": "mail"},
                       "far": {**good, "username": "alice@elsewhere.test"},
                       "nobody": {"active": True}}
    assert bearer(server, "good+/=").bare == "alice@" + DOMAIN
    assert bearer(server, "good+/=", "alice@" + DOMAIN).bare == "alice@" + DOMAIN
    assert refused(bearer, server, "good+/=", "bob@" + DOMAIN) == ("invalid-authzid", None)
    assert bearer(server, "good+/=", "Alice").bare == "alice@" + DOMAIN        # as Conversations does
    assert refused(bearer, server, "good+/=", "bob") == ("invalid-authzid", None)
    told = {"status": "invalid_token", "scope": "xmpp:client:normal", "openid-configuration": DISCOVERY}
    for token in "late", "other", "far", "nobody", "unknown":
        assert refused(bearer, server, token) == ("not-authorized", told), token
    # Taken back.
    del provider.tokens["good+/="]
    assert refused(bearer, server, "good+/=") == ("not-authorized", told)


def test_answers_as_providers_give_them(serve, bearer, provider):
    """RFC 6749 2.3.1 (the secret is form-encoded) and 3.3 (scopes have no order)."""
    provider.client = ["chat server", "a+b/c=%41:d"]
    server = serve(introspection_url=provider.url, credentials=":".join(provider.client), scope="openid xmpp",
                   leeway="5m")
    good = {"active": True, "username": "alice", "scope": "xmpp mail openid"}
    now = time.time()
    accepted = {"order": good, "array": {**good, "scope": ["xmpp", "openid"]},
                "ahead": {**good, "iat": now + 200, "nbf": now + 200},
                "bearer": {**good, "token_type": "Bearer"}}
    rejected = {"part": {**good, "scope": "openid xmpp2"}, "far-ahead": {**good, "nbf": now + 3000},
                "type": {**good, "token_type": "refresh_token"}, "typ": {**good, "typ": "Offline"},
                "use": {**good, "token_type": "Bearer", "token_use": "refresh_token"}}
    provider.tokens = {**accepted, **rejected}
    for token in accepted:
        assert bearer(server, token).bare == "alice@" + DOMAIN
    for token in rejected:
        assert refused(bearer, server, token)[0] == "not-authorized", token


def test_a_token_for_another_service_or_domain_is_refused(serve, bearer, provider):
    server = serve(introspection_url=provider.url, credentials="meerkat:secret", bare_name_domains=[OTHER])
    good = {"active": True, "username": "alice@" + DOMAIN}
    provider.tokens = {"good": good, "wiki": {**good, "aud": "wiki"}, "bare": {**good, "username": "alice"}}
    assert bearer(server, "good").bare == "alice@" + DOMAIN
    for token in "wiki", "bare":
        assert refused(bearer, server, token)[0] == "not-authorized", token


@pytest.mark.parametrize("settings", [{}, {"lasting_credentials": True}])
def test_a_token_yields_no_lasting_credential(make_server, connect, bearer, provider, settings):
    server = make_server({"host_types": {"people": {"auth": ["oauthbearer", "internal"], "plugins": {
        "http-api": {"accounts": True}, "oauthbearer": {
            "introspection_url": provider.url, "credentials": "meerkat:secret", "audience": "none",
            "bare_name_domains": [DOMAIN], "users": "existing", "plain": True, **settings}}}}}, start=False)
    port = server.add_http()
    own = server.start().account()
    provider.tokens = {"good": {"active": True, "username": own.user}}
    by_token = Account(own.user, DOMAIN, "good")

    def gets_tokens(c):
        return not is_forbidden(c.iq("get", "<query xmlns='erlang-solutions.com:xmpp:token-auth:0'/>"))
    assert gets_tokens(bearer(server, "good")) == bool(settings)
    for account, expected in (by_token, bool(settings)), (own, True):
        assert gets_tokens(connect(account, server=server, mechanism="PLAIN")) == expected
        with Api(port, basic(account.jid, account.password)) as api:
            assert (api("POST", "/api/v1/accounts/%s/auth-tokens" % own.jid, {})[0] < 300) == expected


def test_discovery(serve, bearer, provider):
    """XEP-0493: an empty token, and the client learns where to begin; nobody is asked."""
    server = serve(introspection_url=provider.url, credentials="meerkat:secret", discovery=DISCOVERY)
    told = {"status": "invalid_token", "openid-configuration": DISCOVERY}
    assert refused(bearer, server, "") == ("not-authorized", told)
    assert provider.asked == 0


def test_a_provider_that_fails(serve, bearer, provider):
    provider.tokens = {"good": {"active": True, "username": "alice"}}
    server = serve(introspection_url=provider.url, credentials="meerkat:wrong")
    assert refused(bearer, server, "good")[0] == "temporary-auth-failure"
    server.wait_log("does not tell whose a token is.*credentials")


def test_an_error_of_the_provider_is_no_refusal(serve, bearer, provider):
    provider.tokens = {"good": {"error": "temporarily_unavailable"}}
    server = serve(introspection_url=provider.url, credentials="meerkat:secret")
    assert refused(bearer, server, "good")[0] == "temporary-auth-failure"
    server.wait_log("status=200.*no JSON with")


def test_signed_tokens(serve, bearer):
    jwt = pytest.importorskip("jwt")
    server = serve(auth=("jwt",), jwt={"secret": "x" * 32, "algorithm": "HS256"})
    assert bearer(server, jwt.encode({"sub": "alice"}, "x" * 32, algorithm="HS256")).bare == "alice@" + DOMAIN
    other = jwt.encode({"sub": "alice"}, "y" * 32, algorithm="HS256")
    assert refused(bearer, server, other)[0] == "not-authorized"


def test_a_token_as_a_password(serve, connect, provider):
    provider.tokens = {"good": {"active": True, "username": "alice"}}
    for plain in True, False:
        server = serve(introspection_url=provider.url, credentials="meerkat:secret", plain=plain)
        before = provider.asked
        if plain:
            assert connect(Account("alice", DOMAIN, "good"), server=server, mechanism="PLAIN")
        for user, token in ("alice", "bad"), ("bob", "good"):
            with pytest.raises(AuthFailed):
                connect(Account(user, DOMAIN, token), server=server, mechanism="PLAIN")
        assert (provider.asked > before) == plain


def test_messages_that_break_the_rules(serve, connect):
    server = serve()
    for data in b"", b"n,,\1\1", b"p=tls-exporter,,\1auth=Bearer x\1\1":
        c = connect(server=server, domain=DOMAIN)
        c.start()
        c.auth("OAUTHBEARER", data or "=")
        with pytest.raises(AuthFailed) as e:
            c.sasl_result()
        assert e.value.condition == "malformed-request"

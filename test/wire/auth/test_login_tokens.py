"""Tokens of `jwt` that yield no lasting credential, and such tokens as Bearer (RFC 6750)."""

import contextlib
from typing import Any, Iterator

import jwt
import pytest

import mk
from mk import Account, name, push
from mk.api import Api, basic
from mk.fast import Device
from mk.graphql import GraphQL
from support.device_passwords import REMOVE, is_forbidden, rows

SECRET = "s" * 32
TOKENS = "<query xmlns='erlang-solutions.com:xmpp:token-auth:0'/>"
ADD_USER = ("<command xmlns='http://jabber.org/protocol/commands' "
            "node='http://jabber.org/protocol/admin#add-user'/>")


def config(**settings: Any) -> dict[str, Any]:
    return {"host_types": {"people": {"auth": ["jwt", "internal"], "plugins": {
        "jwt": {"algorithm": "HS256", "secret": SECRET, "users": "existing", "audience": "none",
                "bare_name_domains": [mk.server.DOMAIN], **settings},
        "oauthbearer": {}, "client-api": {}, "device-passwords": {}, "http-api": {"accounts": True},
        "admin": {"administrators": ["boss@meerkat.test"]}}}}}


@pytest.fixture(scope="module")
def s() -> Iterator[Any]:
    server: Any = mk.Server(config())
    server.http = server.add_http()
    with contextlib.closing(server.start()):
        yield server


def with_token(a: Account, key: str = SECRET, **claims: Any) -> Account:
    return Account(a.user, a.domain, jwt.encode({"sub": a.user, **claims}, key, "HS256"))


def log_in(c: Any, way: str = "plain") -> Any:
    c.start()
    if way == "plain":
        c.plain()
    else:
        c.auth("OAUTHBEARER", b"n,,\1auth=Bearer %s\1\1" % c.account.password.encode())
        c.sasl_result()
    return c


def sets_password(c: Any) -> bool:
    return not is_forbidden(c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username>"
                                 "<password>one of my own</password></query>" % c.account.user))


@pytest.mark.parametrize("way", ["plain", "oauthbearer"])
def test_a_session_gets_no_lasting_credential(s: Any, way: str) -> None:
    ann = with_token(s.account())
    for _ in "checked", "cached":
        with s.client(ann) as c:
            log_in(c, way).bind()
            assert not sets_password(c)
            assert is_forbidden(c.iq("set", REMOVE)) and is_forbidden(c.iq("get", TOKENS))
            assert is_forbidden(c.iq("set", "<append xmlns='urn:xmpp:saslcert:1'/>"))


def test_a_password_keeps_its_rights(s: Any, connect: Any) -> None:
    boss = s.account("boss")
    with s.client(with_token(boss)) as c:
        log_in(c).bind()
        assert is_forbidden(c.iq("set", ADD_USER, to=s.domain))
    for a, status in (with_token(boss), 403), (boss, 200):
        with Api(s.http, basic(a.jid, a.password)) as api:
            assert api("GET", "/api/v1/domains")[0] == status
    own = connect(boss, server=s)
    assert not is_forbidden(own.iq("set", ADD_USER, to=s.domain)) and sets_password(own)


def test_only_a_password_gets_a_fast_token(s: Any, connect: Any) -> None:
    ann = s.account()
    for account, gets_one in (with_token(ann), False), (with_token(ann), False), (ann, True):
        d = Device(connect, account, server=s)
        assert d.keep(d.open().sasl2("PLAIN", user_agent=d.agent, inline=d.request())) == gets_one


def test_a_token_resumes_only_the_session_of_a_token(s: Any, sm: Any) -> None:
    ann = s.account()
    own, c = sm(ann, server=s), sm(with_token(ann), server=s)
    own.login()
    log_in(c).bind()
    for client in own, c:
        client.enable()
        client.kill()
    assert name(log_in(sm(with_token(ann), server=s)).resume_of(own)) == "failed"
    back = log_in(sm(with_token(ann, jti="another"), server=s))
    assert name(back.resume_of(c)) == "resumed" and not sets_password(back)


def test_its_session_and_push_registration_outlast_a_reload_and_an_upgrade(make_server: Any) -> None:
    s = make_server(config())
    ann = s.account()
    with s.client(with_token(ann)) as c:
        log_in(c).bind()
        push.enable(c, "phone")
        s.ctl("reload")
        s.ctl("upgrade")
        assert not sets_password(c)
        assert "phone" in [row["node"] for row in rows(s, "push list", ann) if not row.get("credential")]


@pytest.mark.parametrize("scheme", ["Basic", "Bearer"])
def test_a_request_gets_no_lasting_credential(s: Any, scheme: str) -> None:
    ann = with_token(s.account())
    own = "/api/v1/accounts/" + ann.jid
    with GraphQL(s.http) as api:
        api.who = basic(ann.jid, ann.password) if scheme == "Basic" else "Bearer " + ann.password
        assert api("GET", own + "/offline")[0] == api("GET", "/api/contacts")[0] == 200
        assert api("GET", "/api/v1/accounts/%s/offline" % s.account().jid)[0] == 403
        for method, path, body in [
                ("PUT", own + "/password", {"password": "one of my own"}), ("DELETE", own, None),
                ("POST", own + "/device-passwords", {"name": "x"}), ("POST", own + "/auth-tokens", {}),
                ("POST", "/api/v1/tokens", {"name": "x", "user": ann.jid}), ("POST", "/api/v1/login", {})]:
            assert api(method, path, body)[0] == 403, path
        assert api.error("mutation { token { requestToken { refresh } } }")[1] == "not_allowed"
        iq = "<iq type='get' id='1' from='%s' to='%s'>%s</iq>" % (ann.jid, ann.jid, TOKENS)
        assert api.error('mutation { stanza { sendStanza(stanza: "%s") { id } } }' % iq)[1] == "not_allowed"


def test_bearer_takes_only_valid_tokens(s: Any) -> None:
    ann = s.account()

    def status(secret: str) -> int:
        with Api(s.http, "Bearer " + secret) as api:
            return int(api("GET", "/api/v1/accounts/%s/offline" % ann.jid)[0])
    assert status(with_token(ann, sub=ann.jid).password) == 200
    wrong = [with_token(ann, "x" * 32), with_token(ann, sub="nobody"), with_token(ann, sub=7), ann,
             with_token(ann, sub=ann.user + "@elsewhere.test"), with_token(ann, sub="a b")]
    assert {status(a.password) for a in wrong} | {status("ey.ey.x")} == {401}
    s.command("account suspend", jid=ann.jid)
    assert status(with_token(ann).password) == 401


def test_expired_tokens_slow_down_nobody(make_server: Any) -> None:
    s = make_server({**config(), "limits": {"wrong_passwords": 3}}, start=False)
    port = s.add_http()
    ann = s.start().account()
    for k in range(15):
        late = with_token(ann, exp=k + 1)
        with Api(port, "Bearer " + late.password) as api, s.client(late) as c:
            assert api("GET", "/api/contacts")[0] == 401
            c.start().auth("OAUTHBEARER", b"n,,\1auth=Bearer %s\1\1" % late.password.encode())
            c.expect("challenge", mk.NS.SASL)
            c.send("<response xmlns='%s'>AQ==</response>" % mk.NS.SASL)
            c.expect("failure", mk.NS.SASL)
    with Api(port, "Bearer " + with_token(ann).password) as api:
        assert api("GET", "/api/contacts")[0] == 200
    assert not s.ctl_json("login-bans", "list")


def test_a_site_can_allow_lasting_credentials(make_server: Any) -> None:
    s = make_server(config(lasting_credentials="yes"))
    with s.client(with_token(s.account())) as c:
        log_in(c).bind()
        assert sets_password(c)

"""The plugin oidc refuses the known kinds of bad input (RFC 9700 4, OpenID Connect Core 3.1.3.7)."""

import contextlib
import time

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec

import mk
from support.oidc import CLIENT, SECRET, Provider, Refused, Visitor, config


@pytest.fixture(scope="module")
def site():
    with contextlib.closing(Provider()) as provider:
        server = mk.Server(config(provider.settings(), admin={"administrators": ["boss@" + mk.server.DOMAIN]},
                                  webchat={}))
        server.http = server.add_http()
        with contextlib.closing(server.start()):
            yield server, provider


@pytest.fixture
def p(site):
    site[1].repair()
    return site[1]


@pytest.fixture
def v(site):
    return Visitor(*site)


@pytest.fixture
def other(site):
    return Visitor(*site)


def refused(why):
    return pytest.raises(Refused, match=why + "$")


def test_the_unchanged_login_works_and_has_new_secrets_each_time(p, v):
    first, second = v.begin(), v.begin()
    assert len({q[key] for q in (first, second) for key in ("state", "nonce", "code_challenge")}) == 6
    assert v.cookie.startswith("__Host-")
    assert {"HttpOnly", "Secure", "SameSite=Lax"} < set(v.answer["set-cookie"].split("; "))
    assert v.log_in(p.person()).has_access()
    assert v.cookie.endswith("=")


@pytest.mark.parametrize("change, why", [
    ({"state": None}, "400"), ({"state": ""}, "400"), ({"state": "a" * 52}, "400"),
    ({"iss": "https://other.example"}, "invalid"), ({"iss": None}, "invalid"),
    ({"code": None}, "denied"), ({"error": "<b>\r\nX: y"}, "denied")])
def test_a_bad_response_is_not_redeemed(p, v, change, why):
    response = p.authorize(p.person(), v.begin())
    with refused(why):
        v.come_back({**response, **change})
    assert p.requests == [] and v.answer["cross-origin-opener-policy"] == "same-origin"


@pytest.mark.parametrize("has_begun", [False, True])
def test_nobody_is_logged_in_by_the_link_of_another(p, v, other, has_begun):
    response = p.authorize(p.person(), other.begin())
    if has_begun:
        v.begin()
    with refused("400"):
        v.come_back(response)
    with refused("expired"):
        v.finish(other.come_back(response))


def test_a_changed_cookie(p, v):
    response = p.authorize(p.person(), v.begin())
    name, value = v.cookie.split("=")
    for bad in "", "%", value[:20], value[:-4], value[:30] + value[30:60].swapcase() + value[60:]:
        v.cookie = name + "=" + bad
        with refused("400"):
            v.come_back(response)


@pytest.mark.simulated(only=True)
def test_an_old_cookie(p, v):
    code = v.come_back(p.authorize(p.person(), v.begin()))
    mk.sim.skip(1801)
    with refused("expired"):
        v.finish(code)


@pytest.mark.parametrize("copied", ["nonce", "code_challenge"])
def test_pkce_and_the_nonce_each_stop_the_code_of_another_login(p, v, other, copied):
    own = v.begin()
    response = p.authorize(p.person(), {**other.begin(), copied: own[copied], "state": own["state"]})
    with refused("invalid"):
        v.finish(v.come_back(response))


def test_replays(p, v):
    anna, sign, signed = p.person(), p.sign, []
    p.sign = lambda claims: signed.append(sign(claims)) or signed[0]
    code, cookie = v.come_back(p.authorize(anna, v.begin())), v.cookie
    v.finish(code)
    with refused("expired"):
        v.finish(code)
    v.cookie = cookie
    with refused("invalid"):
        v.finish(code)
    with refused("invalid"):
        v.log_in(anna)                 # a new code, with the first ID token


@pytest.mark.parametrize("claims", [
    {"nonce": None}, {"nonce": "other"}, {"iss": None}, {"iss": "https://other.example"}, {"aud": None},
    {"aud": "other"}, {"aud": [CLIENT, "other"]}, {"azp": "other"}, {"exp": None}, {"exp": 1000},
    {"iat": None}, {"iat": 2 ** 35}, {"nbf": 2 ** 35}, {"sub": None}, {"sub": ""}, {"sub": 7},
    {"sub": "x" * 256}, {"typ": "Refresh"}, {"preferred_username": "anna@other.example"},
    {"preferred_username": "a/b"}, {"preferred_username": ""}], ids=lambda claims: str(claims)[:40])
def test_a_bad_claim(p, v, claims):
    p.claims = claims
    with refused("invalid"):
        v.log_in(p.person())


def test_a_bad_signature(p, v):
    foreign = ec.generate_private_key(ec.SECP256R1())
    public = p.key.public_key().public_numbers().x.to_bytes(32, "big")
    for key, algorithm in (None, "none"), (SECRET, "HS256"), (public, "HS256"), (foreign, "ES256"):
        p.sign = lambda claims, k=key, a=algorithm: jwt.encode(claims, k, a, {"kid": p.kid})
        with refused("invalid"):
            v.log_in(p.person())
    p.tokens = {"id_token": None}
    with refused("invalid"):
        v.log_in(p.person())


def test_userinfo_about_somebody_else(p, v):
    p.claims = {"preferred_username": None}
    assert v.log_in(p.person("ute")).name.startswith("ute@")
    p.userinfo = {"sub": "another"}
    with refused("invalid"):
        v.log_in(p.person())


@pytest.mark.parametrize("page", [
    None, "", "https://other.example/", "//other.example/", "/\\other.example", "/account/../upload/",
    "/account/\r\nX: y", "/account/?", "/upload/"])
def test_it_returns_only_to_our_pages(v, page):
    with refused("400"):
        v.begin(page=page)


def test_the_redirect_url_does_not_come_from_the_request(v):
    with mk.http.Http(v.server.http) as http:
        answer = http.get("/oidc/login?page=/account/&redirect_uri=planted", "planted." + mk.server.DOMAIN)
    assert "redirect_uri=https" in answer["location"] and "planted" not in answer["location"]


def test_a_name_takes_over_no_account(p, v):
    anna = p.person("anna")
    address = v.log_in(anna).name
    p.people[anna]["preferred_username"] = "boss"
    for name in "anna", "ANNA", address, "boss", v.server.account().user:
        with refused("taken"):
            v.log_in(p.person(name))
    assert v.log_in(anna).name == address


# ---- what a script in the chat could try, while the provider still knows the user ----

def test_a_full_session_needs_a_new_authentication(p, v):
    anna = p.person()
    assert v.log_in(anna).api("DELETE", "/accounts/ME")[0] == 403
    with refused("invalid"):           # right after the login to the chat
        v.log_in(anna, "full", max_age=None)
    time.sleep(1)
    p.authenticated[anna] = int(time.time())
    time.sleep(7)
    with refused("invalid"):           # after a login to another application
        v.log_in(anna, "full", max_age=None)
    p.claims = {"auth_time": None}
    with refused("invalid"):
        v.log_in(anna, "full")
    p.repair()
    assert v.log_in(anna, "full").api("DELETE", "/accounts/ME")[0] in (200, 204)


def test_a_waiting_login_cannot_use_the_authentication_of_a_later_one(p, v, other):
    anna, waiting = p.person(), other.begin("full")
    v.log_in(anna, "full")
    with refused("invalid"):
        other.finish(other.come_back(p.authorize(anna, {**waiting, "max_age": None})))


def test_a_full_session_is_not_led_to_the_chat(p, v, other):
    with refused("400"):
        v.begin("full", "/chat/")
    mixed = {**other.begin("full"), "state": v.begin("limited", "/chat/")["state"]}
    with refused("expired"):
        other.finish(v.come_back(p.authorize(p.person(), mixed)))


@pytest.mark.parametrize("destination", ["empty", "iframe"])
def test_scripts_and_frames_take_no_step(p, v, destination):
    response = p.authorize(p.person(), v.begin("full", Sec_Fetch_Dest="document"))
    with refused("400"):
        v.begin("full", Sec_Fetch_Dest=destination)
    with refused("400"):
        v.come_back(response, Sec_Fetch_Dest=destination)

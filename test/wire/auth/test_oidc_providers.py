"""The plugin oidc: the habits of providers, accounts from outside, and what a trial login shows."""

import contextlib
import json
import time

import pytest

from mk.api import Api, basic, code_of
from mk.server import OTHER
from support.oidc import GOOGLE, Provider, Refused, Visitor
from support.oidc_site import BOSS, Employee, serve

pytestmark = pytest.mark.simulated(only=True)
AUTO = {"scope": "auto", "username_key": "auto"}


@pytest.fixture
def p():
    with contextlib.closing(Provider()) as provider:
        yield provider


def warnings(s):
    return " ".join(r["finding"] for r in s.command("check")["rows"]
                    if r["check"] == "oidc" and r["status"] != "ok")


def test_only_the_companys_domains_give_names_and_each_only_once(make_server, p):
    s = serve(make_server, p, domains=["Firma.test", "branch.test", OTHER], link_existing=True, **AUTO)
    assert Employee(s, "Anna@firma.test", tid="t1", idp="https://sts.test/t1/").jid == "anna@" + s.domain
    assert Employee(s, "ben@branch.test").jid == "ben@" + s.domain
    for name in "anna@branch.test", "anna", s.account().user + "@branch.test":
        with pytest.raises(Refused, match="taken"):
            Employee(s, name)
    for name, claims in (("eve@other.test", {}), ("eve@sub.firma.test", {}), ("eve@x@firma.test", {}),
                         ("eve_other.test#EXT#@firma.test", {}), ("eve@firma.test/x", {}),
                         ("eve@" + OTHER, {}), ("eve@firma.test", {"tid": "t1", "idp": "live.com"})):
        with pytest.raises(Refused, match="invalid"):
            Employee(s, name, **claims)


@pytest.mark.parametrize("settings", [{}, {"google_workspace": True, **AUTO}])
def test_google(make_server, p, settings):
    p.metadata, p.claims = GOOGLE, {"auth_time": None}
    s = serve(make_server, p, domains=["firma.test"], **settings)
    asked = Visitor(s, p).begin("full")
    assert [asked[key] for key in ("scope", "access_type", "prompt")] == [
        "openid profile email", "offline", "consent"]
    claims = {"email": "anna@firma.test", "email_verified": True, "hd": "firma.test"}
    for change in {"hd": None}, {"hd": "other.test"}, {"email_verified": None}, {"email": "anna@gmail.test"}:
        with pytest.raises(Refused, match="invalid"):
            Employee(s, **{**claims, **change})
    anna = Employee(s, **claims)
    page = anna.log_in("full")
    assert page.api("POST", "/accounts/ME/device-passwords", {"name": "Tablet"})[0] < 300

    s.ctl("admin", "grant", anna.jid)
    assert page.api("GET", "/status")[0] == 401
    with pytest.raises(Refused, match="second-factor"):
        anna.log_in("full")
    s.ctl("admin", "code", anna.jid)
    assert anna.log_in("full").api("GET", "/status")[0] == 401
    del anna.claims["hd"]
    with pytest.raises(Refused, match="invalid"):
        anna.log_in()


def test_a_providers_session_ends_with_the_second_factor(make_server, p):
    p.metadata, p.claims = GOOGLE, {"auth_time": None}
    s = serve(make_server, p, google_workspace=True, **AUTO)
    anna = Employee(s, email="anna@" + s.domain, email_verified=True, hd=s.domain)
    s.ctl("admin", "grant", anna.jid)
    secret = s.ctl_json("admin", "code", anna.jid)[0]["secret"]
    chat, console, without_code = anna.log_in(), anna.log_in("full"), anna.log_in("full")

    def status(code):
        with Api(s.http, basic(anna.jid, console.session).replace("Basic", "Session", 1)) as api:
            return api.ask("GET", "/api/v1/status", Meerkat_Code=code)
    grant = status(code_of(secret, time.time()))["meerkat-grant"]
    assert status(grant).status == 200
    s.ctl("admin", "code-remove", anna.jid)
    assert status(grant).status == without_code.api("GET", "/status")[0] == 401
    assert chat.has_access()


@pytest.mark.parametrize("is_same_secret", [False, True])
def test_a_new_second_factor_brings_no_session_back(make_server, p, is_same_secret):
    p.metadata, p.claims = GOOGLE, {"auth_time": None}
    s = serve(make_server, p, google_workspace=True, **AUTO)
    anna = Employee(s, email="anna@" + s.domain, email_verified=True, hd=s.domain)
    s.ctl("admin", "grant", anna.jid)
    secret = s.ctl_json("admin", "code", anna.jid)[0]["secret"]
    chat, ended = anna.log_in(), anna.log_in("full")

    def status(page, code):
        with Api(s.http, basic(anna.jid, page.session).replace("Basic", "Session", 1)) as api:
            return api.ask("GET", "/api/v1/status", Meerkat_Code=code).status

    def add_factor(secret=None):
        secret = secret or s.ctl_json("admin", "code-prepare", anna.jid)[0]["secret"]
        made = s.command("admin code", jid=anna.jid, secret=secret, code=code_of(secret, time.time()))
        return made["rows"][0]["grant"]
    s.ctl("admin", "code-remove", anna.jid)
    grant = add_factor(secret if is_same_secret else None)
    console = anna.log_in("full")
    assert (status(ended, grant), status(console, grant)) == (401, 200)

    grant = add_factor()        # a replacement ends nothing
    assert (status(ended, grant), status(console, grant)) == (401, 200)
    assert chat.has_access()
    s.restart()
    assert (status(ended, grant), status(console, grant)) == (401, 200)


def test_with_google_workspace_off_nothing_is_waived(make_server, p):
    p.metadata, p.claims = GOOGLE, {"auth_time": None}
    s = serve(make_server, p, username_key="email", google_workspace=False)
    with pytest.raises(Refused, match="invalid"):
        Employee(s, email="eve@" + s.domain, email_verified=True)
    anna = Employee(s, email="anna@" + s.domain, hd=s.domain)
    with pytest.raises(Refused, match="invalid"):
        anna.log_in("full")
    assert "nobody can add a device" in warnings(s)


@pytest.mark.parametrize("settings, expected", [({}, "chosen"), (AUTO, "mail")])
def test_a_name_that_the_provider_sends_without_listing_it(make_server, p, settings, expected):
    p.metadata = {"claims_supported": ["sub", "email"]}
    s = serve(make_server, p, **settings)
    assert Employee(s, "chosen", email="mail@" + s.domain, email_verified=True).jid == (
        expected + "@" + s.domain)


def test_only_a_new_authentication_gives_the_account_page_a_proof(make_server, p):
    s, boss = serve(make_server, p), p.person()
    s.command("oidc link", user=BOSS, subject=boss)

    def has_proof(page, **changes):
        v = Visitor(s, p)
        v.finish(v.come_back(p.authorize(boss, {**v.begin(page=page), **changes})))
        return "proof" in json.loads(v.answer.body)
    assert not has_proof("/account/login")
    assert not has_proof("/account/")
    assert has_proof("/account/", max_age="0")


def test_check_tells_what_a_trial_login_has_lacked(make_server, p):
    s = serve(make_server, p, **AUTO)
    with pytest.raises(Refused):
        Employee(s, "anna@firma.test")
    assert "oidc.domains" in warnings(s) and "ends in @firma.test" in warnings(s)
    p.tokens = {"refresh_token": None}
    anna = Employee(s)
    assert "(720 hours) if they leave" in warnings(s)
    p.tokens, p.userinfo_status, p.claims = {}, 500, {"auth_time": None}
    anna.log_in("trial")
    assert "user information" in warnings(s) and "add a device" in warnings(s)
    p.repair()
    anna.log_in("trial")
    assert warnings(s) == ""

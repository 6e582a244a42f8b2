"""What employees type on their first day: the company password into an app, and the names of Windows."""

import contextlib

import pytest

import mk
from mk.api import Api, basic
from mk.slapd import person
from support.device_passwords import add
from support.leavers import DOMAIN, PASSWORD, Staff, needs_slapd, serving
from support.oidc import Provider, Visitor

BANS = {"login-bans": {"failures": 3, "names": 3, "allow": ["198.51.100.7"]}}
NAMES = ["p%d" % k for k in range(4)]


def answer(s, user, password, mechanism):
    with s.client(mk.Account(user, DOMAIN, password)) as c:
        try:
            getattr(c.start(), mechanism)()
        except mk.AuthFailed as e:
            return mk.to_str(e.element)
    return "ok"


def web_login(s, name, password=PASSWORD):
    with Api(s.http, basic(name, password)) as api:
        status, said = api("POST", "/account/session")
    return said["name"] if status == 200 else status


def check_office(s, mechanism):
    for name in NAMES + ["newcomer"] + 3 * NAMES[:1]:
        assert "device password" in answer(s, name, PASSWORD, mechanism)
    assert not s.ctl_json("login-bans", "list")
    phone = add(s, mk.Account(NAMES[0], DOMAIN, ""))
    assert answer(s, phone.user, phone.password, mechanism) == "ok"
    assert "Reset it there" in s.request("invite reset", jid=phone.jid)["error"]
    with Api(s.http) as api:
        assert b"device password" in api.ask("GET", "/").body
    local = s.account()
    assert ["blocked" in answer(s, local.user, "guess", mechanism) for _ in range(4)] == 3 * [False] + [True]


@pytest.mark.parametrize("mechanism", ["scram", "plain"])
def test_the_password_of_a_provider_bans_nobody(mechanism):
    with contextlib.closing(Provider()) as p, serving(["oidc", "internal"], oidc=p.settings(), **BANS) as s:
        for name in NAMES:
            Visitor(s, p).log_in(p.person(name))
        check_office(s, mechanism)


@needs_slapd
def test_only_guesses_that_reach_the_directory_count():
    with contextlib.closing(Staff(NAMES)) as d, \
            serving(["internal", "ldap"], ldap=d.start().settings(), **BANS) as s:
        check_office(s, "scram")
        assert ["blocked" in answer(s, NAMES[1], "guess", "plain") for _ in range(4)][-1]


@needs_slapd
def test_the_web_login_takes_the_names_of_windows():
    def entry(uid, principal):
        return person(uid, PASSWORD, "sAMAccountName: " + uid, "userPrincipalName: " + principal).replace(
            "objectClass:", "objectClass: extensibleObject\nobjectClass:", 1)
    anna, bans = "anna@" + DOMAIN, {"login-bans": {**BANS["login-bans"], "names": 20}}
    people = entry("anna", "a.adler@firma.test"), entry("ben", "b.berg@" + DOMAIN), entry("carl", anna)
    names = "FIRMA\\Anna", "FIRMA\\" + anna, "A.Adler@firma.test"
    with contextlib.closing(Staff([], *people)) as d, \
            serving(["ldap"], ldap=d.start().settings(), **bans) as s:
        assert {web_login(s, name) for name in (anna, *names)} == {anna}
        assert web_login(s, "b.berg@" + DOMAIN) == "ben@" + DOMAIN
        assert {web_login(s, name) for name in ("FIRMA\\", "FIRMA\\an*", "anna@firma.test", "*@f*")} == {401}
        assert {web_login(s, name, "guess") for name in names} == {401}
        assert {web_login(s, name) for name in (anna, *names)} == {429}
        d.stop()
        assert web_login(s, "somebody@firma.test") == 503

"""Logins and shared rosters from Active Directory, against Samba."""

import base64

import pytest

from mk import Account, AuthFailed, samba
from mk.api import basic
from mk.samba import dn, group, person
from support.roster import as_tuple, get
from support.web_login import call

pytestmark = [pytest.mark.heavy, pytest.mark.skipif(bool(samba.MISSING), reason=samba.MISSING),
              pytest.mark.real_time("Samba")]
DOMAIN = "meerkat.test"
BY_PRINCIPAL = "(userPrincipalName=%u@company.test)"


@pytest.fixture(scope="module")
def dc():
    d = samba.Samba(
        person("anna", "secret", "userPrincipalName: Anna.Adler@company.test", "department: Sales"),
        person("ben", "secret", "userPrincipalName: ben.berg@company.test", "department: sales"),
        person("carl", "secret", "userPrincipalName: carl@elsewhere.test", "department: Legal"),
        group("temps", "ben", "carl"), group("staff", "Domain Users"),
        group("three", "anna", "ben", "service"))
    try:
        sid = d.start().ldap("ldapsearch", "-LLL", "-b", dn("temps"), "objectSid").split()[-1]
        d.set("carl", "primaryGroupID", int.from_bytes(base64.b64decode(sid)[-4:], "little"))
        d.set("Domain Users", "member")  # his former primary group
        yield d
    finally:
        d.close()


@pytest.fixture
def serve(dc, make_server):
    def make(roster=None, **changes):
        plugins = {"ldap": {k: v for k, v in dc.settings(**changes).items() if v is not None}}
        if roster is not None:
            plugins["shared-roster"] = {k: v for k, v in dc.settings(**roster).items() if k != "filter"}
        return make_server({"host_types": {"people": {"auth": ["ldap"], "plugins": plugins}}})
    return make


@pytest.fixture
def login(connect):
    def attempt(server, name, password="secret"):
        try:
            return connect(Account(name, DOMAIN, password), server=server, mechanism="PLAIN")
        except AuthFailed as e:
            assert e.condition == "not-authorized"
            return None
    return attempt


@pytest.mark.parametrize("name", ["service@company.test", "COMPANY\\service"])
def test_the_service_binds_by_its_logon_name(serve, login, name):
    assert login(serve(bind_dn=name), "anna")


@pytest.mark.parametrize("service", [{}, {"bind_dn": None, "bind_password": None}])
@pytest.mark.parametrize("template, name", [("%u@company.test", "anna.adler"), ("COMPANY\\%u", "anna")])
def test_users_bind_by_their_logon_names(serve, login, service, template, name):
    s = serve(method="bind", user_dn=template, filter=None, user_attribute=None, **service)
    assert login(s, name)
    assert not login(s, name, "wrong") and not login(s, "carl\\40elsewhere.test")


@pytest.mark.parametrize("attribute", ["userPrincipalName", "", None])
def test_names_from_the_principal_name(serve, login, attribute):
    s = serve(filter=BY_PRINCIPAL, user_attribute=attribute)
    assert login(s, "anna.adler") and not login(s, "anna") and not login(s, "carl")
    assert [w for w in s.ctl("account", "list", DOMAIN).stdout.split() if "@" in w] == [
        "anna.adler@" + DOMAIN, "ben.berg@" + DOMAIN]


@pytest.mark.parametrize("by", ["search", "memberof"])
@pytest.mark.parametrize("required, member, other", [
    ("Domain Users", "anna", "carl"), ("staff", "anna", "carl"), ("temps", "carl", "anna")])
def test_primary_groups_admit(serve, login, by, required, member, other):
    s = serve(groups=[dn(required)], group_by=by)
    assert login(s, member) and not login(s, other)


def contacts(client):
    return {t[0].partition("@")[0]: t[4] for t in map(as_tuple, get(client))}


def test_primary_groups_in_rosters(serve, login):
    people = {"user_filter": "(department=*)"}
    assert contacts(login(serve(people), "ben")) == {"anna": ["three"], "carl": ["temps"]}
    chosen = serve({**people, "group_filter": "(cn=Domain Users)"})
    assert contacts(login(chosen, "ben")) == {"anna": ["Domain Users"]}


def test_members_that_come_in_ranges(serve, login):
    """Unlike Windows, Samba sends a range only if it is asked for one."""
    s = serve({"group_filter": "(cn=three)", "members": ["member;range=0-0"]})
    assert contacts(login(s, "ben")) == {"anna": ["three"], "service": ["three"]}


def test_rosters_from_an_attribute(serve, login):
    s = serve({"group_filter": "", "group_attribute": "department", "user_filter": BY_PRINCIPAL,
               "user_attribute": "userPrincipalName"}, filter=BY_PRINCIPAL, user_attribute=None)
    assert contacts(login(s, "ben.berg")) == {"anna.adler": ["Sales"]}


def test_a_lock_is_seen_under_the_principal_name(dc, serve, connect):
    dc.add(person("dora", "secret", "userPrincipalName: d.dorn@other.test"))
    s = serve(filter="(userPrincipalName=%u@other.test)", user_attribute="userPrincipalName",
              groups=[dn("Domain Users")], capture_keys=True)
    dora = Account("d.dorn", DOMAIN, "secret")
    for mechanism in "PLAIN", "SCRAM-SHA-1":
        connect(dora, server=s, mechanism=mechanism).close()
    dc.set("dora", "userAccountControl", samba.DISABLED)
    s.restart()
    with pytest.raises(AuthFailed):
        connect(dora, server=s)


def test_the_web_login_takes_the_names_of_windows(dc, make_server):
    plugins = {"ldap": dc.settings()}
    s = make_server({"host_types": {"people": {"auth": ["ldap"], "plugins": plugins}}}, start=False)
    s.http = s.add_http()
    s.start()
    for name in "COMPANY\\Anna", "anna.adler@company.test":
        assert call(s, basic(name, "secret"), "POST", "/account/session")[1]["name"] == "anna@" + DOMAIN

"""Sessions of web pages: they stand for a password, and end with it or with the user's rights."""

import pytest

import mk
from mk.api import Api, basic

DOMAIN = mk.server.DOMAIN
ADMINS = [name + "@" + DOMAIN for name in ("ada", "bea", "cleo")]
LOGIN, ANYBODY, STATUS = "/api/v1/login", "/api/v1/commands", "/api/v1/status"


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "admin": {"administrators": list(ADMINS)}}}}})
    server.other = server.add_http(admin_user="root", admin_password="another")
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.start()
    for jid in ADMINS:
        server.command("account register", jid=jid, password="pw")
    yield server
    server.close()


def ask(s, who, path, method="GET", body=None, port=None):
    with Api(port or s.http, who) as api:
        return api(method, path, body)


def open_session(s, name, password, claim=None):
    status, answer = ask(s, basic(name, password), LOGIN, "POST", {})
    assert status == 200 and answer["session"]
    return basic(claim or name, answer["session"]).replace("Basic", "Session", 1)


def test_a_session_has_the_rights_of_its_user_and_no_more(s):
    a = s.account()
    session = open_session(s, a.jid, a.password)
    assert ask(s, session, "/api/v1/accounts/%s/usage" % a.jid)[0] == 200
    assert ask(s, session, STATUS)[0] == 403
    account = "/api/v1/accounts/" + a.jid
    assert ask(s, session, account, "DELETE")[0] == 403
    assert ask(s, session, account + "/password", "PUT", {"password": "long enough"})[0] == 403
    assert ask(s, session, LOGIN, "POST", {})[0] == 403                        # it can't prolong itself
    assert ask(s, session, "/api/sse")[0] == 401
    for claim in "root", ADMINS[0]:
        assert ask(s, open_session(s, a.jid, a.password, claim), ANYBODY)[0] == 401
    assert ask(s, session, LOGIN, "DELETE")[0] == 204
    assert ask(s, session, ANYBODY)[0] == 401


def test_a_token_opens_none(s):
    token = s.request("api-token create", name="x")["rows"][0]["token"]
    assert ask(s, "Bearer " + token, LOGIN, "POST", {})[0] == 403


@pytest.mark.parametrize("commands", [["password"], ["suspend"], ["unregister", "register"]])
def test_it_ends_with_the_account_or_its_password(s, commands):
    a = s.account()
    session = open_session(s, a.jid, a.password)
    for word in commands:
        s.ctl("account", word, a.jid, *[a.password] * (word in ("password", "register")))
    assert {ask(s, session, ANYBODY)[0] for _ in range(30)} == {401}           # and is not taken for guessing


def test_it_outlasts_an_upgrade_but_not_the_rights(s):
    session = open_session(s, ADMINS[0], "pw")
    s.ctl("upgrade")
    assert ask(s, session, STATUS)[0] == 200
    s.config["host_types"]["people"]["plugins"]["admin"]["administrators"].remove(ADMINS[0])
    s.write_config()
    s.ctl("reload")
    assert ask(s, session, ANYBODY)[0] == 401


def test_it_is_no_second_factor(s):
    session = open_session(s, ADMINS[1], "pw")
    s.command("admin code", jid=ADMINS[1])
    assert ask(s, session, STATUS)[0] == 401


def test_that_of_a_listener_ends_with_its_password(s):
    session = open_session(s, "root", "geheim")
    assert (ask(s, session, STATUS)[0], ask(s, session, STATUS, port=s.other)[0]) == (200, 401)
    s.config["listeners"][-1]["admin_password"] = "changed"
    s.write_config()
    s.ctl("reload")
    assert ask(s, session, STATUS)[0] == 401


def test_that_of_a_domain_rests_on_its_password_and_on_the_setter(s):
    path = "/api/v1/domains/" + DOMAIN
    assert ask(s, basic(ADMINS[2], "pw"), path + "/admin-password", "PUT", {"password": "one"})[0] == 204
    session = open_session(s, "admin@" + DOMAIN, "one")
    assert (ask(s, session, path)[0], ask(s, session, STATUS)[0]) == (200, 403)
    s.command("account suspend", jid=ADMINS[2])
    assert ask(s, session, path)[0] == 401
    s.command("admin password", domain=DOMAIN, password="two")
    assert ask(s, session, path)[0] == 401


def test_a_user_has_fifty(s):
    a = s.account()
    sessions = [open_session(s, a.jid, a.password) for _ in range(52)]
    valid = [ask(s, session, STATUS)[0] == 403 for session in sessions]
    assert sum(valid) == 50 and valid[-1]

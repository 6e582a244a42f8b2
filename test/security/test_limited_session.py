"""Scripts in the web chat can read the shared login, so it must be worth no more than a chat client's."""

import contextlib

import pytest

import mk
from mk.api import basic
from support.web_login import by_session, call, log_in


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"http-api": {"accounts": True}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    with contextlib.closing(server.start()):
        yield server


def is_open(s, session):
    return {200: True, 401: False}[call(s, session, "GET", "/account/session")[0]]


@pytest.mark.parametrize("is_admin", [False, True])
def test_it_runs_only_the_commands_that_are_open_to_it(s, is_admin):
    alice, bob = s.account(), s.account()
    if is_admin:
        s.command("admin grant", jid=alice.jid)
        s.command("admin code", jid=alice.jid)
    session, own = log_in(s, alice), "/accounts/" + alice.jid
    assert call(s, session, "GET", "/api/v1" + own + "/usage")[0] == 200
    for code, method, path, body in (
            ("password-needed", "PUT", own + "/password", {"password": "another long one"}),
            ("password-needed", "POST", "/tokens", {"name": "t", "user": alice.jid}),
            ("password-needed", "DELETE", own, None), ("password-needed", "GET", own + "/data", None),
            ("password-needed", "DELETE", own + "/offline", None),
            ("not-allowed", "GET", "/accounts/%s/usage" % bob.jid, None),
            ("not-allowed", "GET", "/status", None), ("not-allowed", "GET", "/domains/" + s.domain, None),
            ("not-allowed", "PUT", "/administrators/" + alice.jid, {})):
        status, problem = call(s, session, method, "/api/v1" + path, body)
        assert (status, problem["code"]) == (403, code), path


def test_it_opens_no_other_session_and_no_other_route(s):
    session = log_in(s, s.account())
    assert call(s, session, "POST", "/account/session")[0] == 403
    for path in "/api/v1/login", "/api/account/usage", "/api/graphql":
        assert call(s, session, "POST", path, {})[0] == 401


def test_its_secret_fits_no_other_kind_or_name(s):
    alice = s.account()
    secret = call(s, basic(alice.user, alice.password), "POST", "/account/session")[1]["session"]
    token, path = secret.split(".")[1], "/api/v1/accounts/%s/usage" % alice.jid
    assert call(s, by_session(alice.jid, secret), "GET", path)[0] == 200
    for name, other in ((alice.jid, token), (alice.jid, "full." + token), (s.account().jid, secret),
                        ("root", secret)):
        assert call(s, by_session(name, other), "GET", path)[0] == 401


def test_only_the_password_of_an_account_opens_it(s):
    alice = s.account()
    token = s.request("api-token create", name="t", user=alice.jid)["rows"][0]["token"]
    for who in basic("root", "geheim"), "Bearer " + token, basic(alice.jid, "wrong"), None:
        assert call(s, who, "POST", "/account/session")[0] == 401


def test_the_oldest_of_too_many_ends(s):
    alice = s.account()
    sessions = [log_in(s, alice) for _ in range(21)]
    assert [is_open(s, session) for session in sessions] == [False] + [True] * 20

"""Scripts in the web chat can read the shared login, so it must be worth no more than a chat client's."""

import contextlib
import time

import pytest

import mk
from mk.api import Api, basic
from support.web_login import by_session, call, chat_account, log_in


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "register": {"without_tls": True}, "webchat": {},
        "device-passwords": mk.off("the chat does not need it")}}}})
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
    sessions = [log_in(s, alice)]
    time.sleep(0.002)                  # logins of one millisecond are equally old
    sessions += [log_in(s, alice) for _ in range(20)]
    assert [is_open(s, session) for session in sessions] == [False] + [True] * 20


def is_refused(s, connect, account, **how):
    try:
        connect(account, server=s, **how)
    except mk.AuthFailed:
        return True
    return False


def test_a_logout_ends_the_chat_and_nothing_else(s, connect):
    alice = s.account()
    session, other = log_in(s, alice, "/chat"), log_in(s, alice)
    chat = chat_account(s, session)
    assert chat_account(s, session).password == chat.password != alice.password
    tab, *others = (connect(a, server=s) for a in (chat, chat_account(s, other), alice))
    renewed = chat_account(s, session, "?renew=1")
    second_tab = connect(renewed, server=s)
    assert is_refused(s, connect, chat)
    assert call(s, session, "DELETE", "/account/session")[0] == 200
    for c in tab, second_tab:
        c.expect_stream_error("not-authorized")
    assert is_refused(s, connect, renewed) and not is_open(s, session) and is_open(s, other)
    mk.fence(*others)


def test_another_device_ends_it(s, connect):
    alice, bob = s.account(), s.account()
    own, path = basic(alice.jid, alice.password), "/api/v1/accounts/%s/web-logins" % alice.jid
    lost = log_in(s, alice)
    chat = chat_account(s, lost)
    tab = connect(chat, server=s)
    login, = call(s, lost, "GET", path)[1]["items"]
    other, one = log_in(s, alice), path + "/" + login["id"]
    for who in other, basic(bob.jid, bob.password):
        assert call(s, who, "DELETE", one)[0] == 403
    assert call(s, log_in(s, bob), "GET", path)[0] == 403
    assert [call(s, own, "DELETE", one)[0] for _ in range(2)] == [204, 404]
    tab.expect_stream_error("not-authorized")
    assert is_refused(s, connect, chat) and call(s, lost, "POST", "/chat/password?renew=1")[0] == 401
    assert is_open(s, other)


def test_the_password_of_the_chat_gives_no_more_than_its_session(s, connect):
    boss = s.account()
    s.command("admin grant", jid=boss.jid)
    chat = chat_account(s, log_in(s, boss))
    for path in "/api/v1/login", "/chat/session":
        assert call(s, basic(boss.jid, chat.password), "POST", path, {})[0] == 401
    c = connect(chat, server=s)
    add_user = ("<command xmlns='http://jabber.org/protocol/commands' "
                "node='http://jabber.org/protocol/admin#add-user'/>")
    assert connect(boss, server=s).iq("set", add_user, to=s.domain).get("type") == "result"
    for request in (add_user, "<query xmlns='jabber:iq:register'><remove/></query>",
                    "<query xmlns='jabber:iq:register'><username>%s</username>"
                    "<password>another long one</password></query>" % boss.user):
        assert "forbidden" in mk.to_str(c.iq("set", request, to=s.domain))


@pytest.mark.parametrize("change", ["password", "suspend", "unregister"])
def test_it_ends_with_the_rights_of_the_account(s, connect, change):
    alice = s.account()
    session = log_in(s, alice)
    chat = chat_account(s, session)
    if change == "password":
        tab = connect(chat, server=s)
        call(s, basic(alice.jid, alice.password), "PUT", "/api/v1/accounts/%s/password" % alice.jid,
             {"password": "another long one"})
        tab.expect_stream_error("not-authorized")
    elif change == "suspend":
        s.command("account suspend", jid=alice.jid)
        s.command("account resume", jid=alice.jid)
    else:
        s.command("account unregister", jid=alice.jid)
        s.account(alice.user)
    assert not is_open(s, session) and is_refused(s, connect, chat)


@pytest.mark.parametrize("site", ["same-origin", "cross-site"])
def test_only_our_own_form_of_an_invitation_logs_a_browser_in(s, site):
    token = s.command("invite create", domain=s.domain)["rows"][0]["token"]
    with Api(s.http) as api:
        page = api.ask("POST", "/invite/" + token, Sec_Fetch_Site=site,
                       body=b"username=%s&password=a+long+one&repeat=a+long+one" % site.encode())
    assert page.status == 200 and (b"data-session" in page.body) == (site == "same-origin")


@pytest.mark.simulated(only=True)
def test_the_chat_alone_has_a_login_for_30_days(make_server, connect):
    off = {name: mk.off("a site with only the chat") for name in ("http-api", "account-page", "console")}
    s = make_server({"host_types": {"people": {"plugins": {**off, "webchat": {}}}}}, start=False)
    s.config["listeners"][0]["tls"] = "none"           # the certificate would expire
    s.http, untrusted = s.add_http(routes=["webchat", "websocket"]), s.add_http(trusted=["192.0.2.1"])
    session = log_in(s, s.start().account(), "/chat")
    chat = chat_account(s, session)
    with Api(untrusted) as api:
        assert api("GET", "/chat/session")[0] == 403
    mk.sim.skip(29 * 86400)
    assert call(s, session, "GET", "/chat/session") == (200, {"chat": "/chat/"})
    assert not is_refused(s, connect, chat, tls=None)
    mk.sim.skip(2 * 86400)
    assert call(s, session, "GET", "/chat/session")[0] == 401 and is_refused(s, connect, chat, tls=None)

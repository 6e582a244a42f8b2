"""A password for each device: logins, what ends with it, and what it may not do."""

import base64
import contextlib
import pathlib
import re

import pytest

import mk
from mk import NS, Account, child, name, push, slapd, text
from mk.api import Api, basic
from mk.backends import until
from mk.bosh import BoshClient
from mk.fast import Device
from mk.ws import WsClient
from support import auth_token
from support.device_passwords import REMOVE, add, attempt, config, is_forbidden, outcome, revoke, rows

COMMANDS = "http://jabber.org/protocol/commands"
TOKENS = "<query xmlns='erlang-solutions.com:xmpp:token-auth:0'/>"
ENDPOINT = "<register xmlns='http://gultsch.de/xmpp/drafts/unified-push' application='a' instance='i'/>"
REFUSED = "not-authorized"


@pytest.fixture(scope="module")
def s():
    server = mk.Server(config(max_devices=3, more={
        "http-api": {"accounts": True}, "component": {"secret": "shared"},
        "admin": {"administrators": ["boss@meerkat.test"]}}))
    server.http = server.add_http()
    mk.component.listen(server)
    with contextlib.closing(server.start()):
        yield server


def configure(s, plugin, **settings):
    s.config["host_types"]["people"]["plugins"][plugin] = settings
    s.write_config()
    s.command("reload")


def change_password(c, password="another long secret"):
    answer = c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username><password>%s</password>"
                  "</query>" % (c.account.user, password))
    if answer.get("type") == "result":
        c.account.password = password
    return answer


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-1", "SCRAM-SHA-256-PLUS", "SCRAM-SHA-512"])
def test_each_password_works_until_it_is_revoked(s, mechanism):
    ann, bob = s.account(), s.account()
    phone, tablet = add(s, ann), add(s, ann)
    assert re.fullmatch("mk(-[a-z2-9]{4}){5}", phone.password)
    assert attempt(s, phone, mechanism) == "ok"
    assert [bool(row["used"]) for row in rows(s, "device-password list", ann)] == [True, False]
    assert attempt(s, Account(bob.user, bob.domain, phone.password), mechanism) == REFUSED
    revoke(s, phone)
    assert [attempt(s, a, mechanism) for a in (ann, phone, tablet)] == ["ok", REFUSED, "ok"]
    assert phone.password not in s.log()


def test_a_revocation_ends_all_that_the_device_has(s, connect):
    ann = s.account()
    phone, tablet = add(s, ann), add(s, ann)
    c, other = connect(phone, server=s), connect(tablet, server=s)
    saved = Device(connect, phone, server=s)
    unbound, _ = saved.password()
    by_token, _ = saved.login(inline=saved.request() + "<bind xmlns='%s'/>" % NS.BIND2)
    for stream in (unbound, by_token):
        stream.expect("features", NS.STREAM)
    refresh = text(by_token.iq("get", TOKENS)[0], "refresh_token")
    by_refresh, access = auth_token.login(connect, s, refresh)
    by_access, _ = auth_token.login(connect, s, access)
    push.enable(by_access, "phone")
    push.enable(other, "tablet")
    path = c.iq("set", ENDPOINT, to=s.domain)[0].get("endpoint").split(":5281")[1]
    assert [row["credential"] for row in rows(s, "fast list", ann)] == [phone.id]
    revoke(s, phone)
    for stream in (c, unbound, by_token, by_refresh, by_access):
        stream.expect_stream_error(REFUSED)
    assert outcome(saved.login) == REFUSED
    assert {outcome(lambda: auth_token.login(connect, s, t)) for t in (refresh, access)} == {REFUSED}
    assert [row["node"] for row in rows(s, "push list", ann)] == ["tablet"]
    with Api(s.http, None) as api:
        assert api("POST", path, b"x")[0] == 404
    other.ping()


def test_a_token_does_not_gain_the_rights_of_a_later_login(s, connect):
    ann = s.account()
    saved = Device(connect, add(s, ann), server=s)
    saved.password()
    saved.login()
    limited, saved.account = saved.token, ann
    saved.password()
    assert outcome(lambda: saved.login(limited)) == REFUSED
    refresh = text(connect(add(s, ann), server=s).iq("get", TOKENS)[0], "refresh_token")
    *fields, _, mac = base64.b64decode(refresh).split(b"\0")
    without_id = base64.b64encode(b"\0".join([*fields, mac])).decode()
    assert outcome(lambda: auth_token.login(connect, s, without_id)) == REFUSED


def test_a_device_cannot_manage_the_account_or_the_server(s, connect):
    boss = s.account("boss")
    phone = add(s, boss)
    c, own = connect(phone, server=s), connect(boss, server=s)
    run = "<command xmlns='%s' node='http://jabber.org/protocol/admin#add-user'/>" % COMMANDS
    menu = "<query xmlns='%s' node='%s'/>" % (NS.DISCO_ITEMS, COMMANDS)
    assert is_forbidden(change_password(c))
    assert is_forbidden(c.iq("set", REMOVE)) and is_forbidden(c.iq("set", REMOVE, to=s.domain))
    assert is_forbidden(c.iq("set", "<append xmlns='urn:xmpp:saslcert:1'/>"))
    assert [is_forbidden(x.iq("set", run, to=s.domain)) for x in (c, own)] == [True, False]
    assert ["add-user" in mk.to_str(x.iq("get", menu, to=s.domain)) for x in (c, own)] == [False, True]
    assert attempt(s, phone, "PLAIN") == "ok"
    with Api(s.http, basic(phone.jid, phone.password)) as api:
        assert api("POST", "/api/v1/login", {})[0] == 401
    # The second request waits for the first one's job, and so outlives its session.
    c.send("<iq type='get' id='1'>%s</iq><iq type='set' id='2'>%s</iq></stream:stream>" % (TOKENS, REMOVE))
    c.hang_up()
    own.settle(boss.jid)
    assert attempt(s, boss) == "ok"


def test_commands_refuse_bad_input_and_strangers(s):
    ann, bob = s.account(), s.account()
    path = "/api/v1/accounts/%s/device-passwords" % ann.jid
    phone = add(s, ann)
    token = s.request("api-token create", name="t", user=ann.jid)["rows"][0]["token"]
    with Api(s.http, "Bearer " + token) as api:
        assert api("POST", path, {"name": "x"})[0] == 403
    with Api(s.http, basic(bob.jid, bob.password)) as api:
        assert {api("POST", path, {"name": "x"})[0], api("GET", path)[0],
                api("DELETE", path + "/" + phone.id)[0]} == {403}
    with Api(s.http, basic(ann.jid, ann.password)) as api:
        assert {api("POST", path, {"name": bad})[0] for bad in ("", " ", "a\nb", "x" * 101)} == {400}
        assert api("DELETE", path + "/1")[0] == 404
        assert [api("POST", path, {"name": "Büro"})[0] < 300 for _ in range(3)] == [True, True, False]
    assert not s.request("account password", jid=ann.jid, password=phone.password)["ok"]


def test_only_the_same_credential_resumes_a_session(s, sm):
    ann = s.account()
    phone = add(s, ann)
    own, c = (sm(a, server=s) for a in (ann, phone))
    for client in (own, c):
        client.login()
        client.enable()
        client.kill()
    assert name(sm(phone, server=s).authenticate().resume_of(own)) == "failed"
    back = sm(phone, server=s).authenticate()
    assert name(back.resume_of(c)) == "resumed"
    assert is_forbidden(back.iq("set", REMOVE))


def test_a_session_keeps_its_credential_in_an_upgrade(make_server, connect):
    s = make_server(config())
    phone = add(s, s.account())
    c = connect(phone, server=s)
    s.ctl("upgrade")
    assert is_forbidden(c.iq("set", REMOVE))
    revoke(s, phone)
    c.expect_stream_error(REFUSED)


def test_changes_of_the_account(s):
    ann = s.account()
    phone = add(s, ann)
    s.command("account suspend", jid=ann.jid)
    assert attempt(s, phone) == "account-disabled"
    s.command("account resume", jid=ann.jid)
    s.command("storage erase", jid=ann.jid)
    assert attempt(s, phone) == "ok"
    s.command("account unregister", jid=ann.jid)
    s.account(ann.user)
    assert attempt(s, phone, "PLAIN") == REFUSED


def test_new_passwords_and_iterations(make_server, connect):
    s = make_server(config())
    ann = s.account()
    phone = add(s, ann)
    c = connect(phone, server=s)
    configure(s, "internal", iterations=5000)
    ann.password = "a second long secret"
    s.command("account password", jid=ann.jid, password=ann.password, **{"keep-logins": True})
    assert attempt(s, phone) == attempt(s, ann) == "ok"
    change_password(connect(ann, server=s))
    c.expect_stream_error(REFUSED)
    assert attempt(s, phone, "PLAIN") == REFUSED and rows(s, "device-password list", ann) == []
    with s.client(ann) as stream:
        stream.start()
        stream.auth("SCRAM-SHA-1", b"n,,n=%s,r=x" % ann.user.encode())
        assert b",i=5000" in base64.b64decode(stream.recv().text)

    configure(s, "device-passwords", outlive_password=True)
    phone = add(s, ann)
    assert change_password(connect(ann, server=s), "a fourth long secret").get("type") == "result"
    configure(s, "device-passwords")
    assert attempt(s, phone) == attempt(s, ann) == "ok"
    configure(s, "device-passwords", outlive_password=True)
    s.command("account password", jid=ann.jid, password="after a reset")
    assert attempt(s, phone, "PLAIN") == REFUSED


def test_keys_of_a_further_hash(make_server):
    """An upgrade task (XEP-0480) would make the device's password that of the account."""
    s = make_server(config(more={"internal": {"hashes": ["SHA-1"]}}))
    ann = s.account()
    phone = add(s, ann)
    with s.client(phone) as c:
        c.start()
        assert "SCRAM-SHA-256" not in c.mechanisms
    configure(s, "internal", hashes=["SHA-1", "SHA-256"], iterations=4096)
    with s.client(phone) as c:
        c.start()
        task = "<upgrade xmlns='urn:xmpp:sasl:upgrade:0'>UPGR-SCRAM-SHA-256</upgrade>"
        assert name(c.sasl2("SCRAM-SHA-1", task)) == "success"
    assert attempt(s, phone) == attempt(s, ann, "PLAIN") == "ok"
    assert attempt(s, phone) == attempt(s, ann) == "ok"


@pytest.mark.simulated(only=True)
def test_nothing_is_lost_while_the_plugin_is_off(s, connect):
    ann, bob = s.account(), connect(s.account(), server=s)
    phone = add(s, ann)
    saved = Device(connect, phone, server=s)
    saved.password()
    c = connect(phone, server=s)
    push.enable(c)
    desktop = connect(ann, server=s, presence="")
    desktop.message(bob.jid, "hello")
    with contextlib.closing(push.start_app(s)) as app:
        s.ctl("plugin", "stop", "device-passwords")
        c.expect_stream_error(REFUSED)
        assert attempt(s, phone) == outcome(saved.login) == REFUSED and rows(s, "push list", ann) == []
        bob.message(ann.jid, "first")
        bob.settle(ann.jid)
        s.ctl("plugin", "start", "device-passwords")
        mk.sim.skip(61)
        app.has_nothing(bob)
        bob.message(ann.jid, "second")
        assert push.node(app.published()) == "n"
    assert attempt(s, phone) == outcome(saved.login) == "ok"


def test_a_reload_of_the_plugin_ends_no_session(s, connect):
    ann = s.account()
    c, other = (connect(add(s, ann), server=s) for _ in range(2))
    s.ctl("plugin", "reload", "device-passwords")
    revoke(s, other.account)
    other.expect_stream_error(REFUSED)
    assert is_forbidden(c.iq("set", REMOVE))


def test_grants_end_although_their_plugins_were_off(s, connect):
    phone = add(s, s.account())
    saved = Device(connect, phone, server=s)
    saved.password()
    push.enable(connect(phone, server=s))
    for plugin in ("fast", "push"):
        s.ctl("plugin", "stop", plugin)
    revoke(s, phone)
    for plugin in ("fast", "push"):
        s.ctl("plugin", "start", plugin)
    assert outcome(saved.login) == REFUSED and rows(s, "push list", phone) == []


def test_an_outage_ends_nothing(connect):
    s = mk.Server(config())
    s.config["storage"] = {"default": "weak", "backends": {"weak": {}}}
    s.allow_weak()
    with contextlib.closing(s.start()):
        ann = s.account()
        phone = add(s, ann)
        saved = Device(connect, phone, server=s)
        saved.password()
        c = connect(phone, server=s)
        flag = pathlib.Path(s.path("data", "weak.unreadable.device_password"))
        flag.touch()
        s.command("domain refresh")
        until(lambda: flag.stat().st_size, 60)
        answers = {attempt(s, phone), attempt(s, phone, "PLAIN"), outcome(saved.login)}
        assert answers == {"temporary-auth-failure"}
        flag.unlink()
        until(lambda: attempt(s, phone) == "ok", 60)
        assert child(c.iq("get", TOKENS), "items") is not None and outcome(saved.login) == "ok"


# ---- accounts of a directory ---------------------------------------------------------------------------

ANNA = Account("anna", "meerkat.test", "company-secret")


@pytest.fixture
def directory():
    if not slapd.PROGRAM:
        pytest.skip("no slapd, or no ldap-utils")
    with contextlib.closing(slapd.Slapd(slapd.person(ANNA.user, ANNA.password)).start()) as d:
        yield d


def test_a_directorys_account_gets_channel_binding(directory, make_server):
    s = make_server(config(["ldap"], {"ldap": directory.settings(capture_keys=False)}))
    phone = add(s, ANNA)
    assert attempt(s, phone, "SCRAM-SHA-512-PLUS") == attempt(s, ANNA, "PLAIN") == "ok"
    assert "Conversations" not in s.ctl("check", "--local", check=False).stdout
    configure(s, "ldap", **directory.settings(capture_keys=True, iterations=4096))
    assert attempt(s, phone) == attempt(s, ANNA, "PLAIN") == "ok"
    assert attempt(s, phone) == attempt(s, ANNA) == "ok"
    # The directory is not asked, or the answer would be a temporary one.
    directory.stop()
    revoke(s, phone)
    assert attempt(s, phone, "PLAIN") == REFUSED


def test_browsers_see_no_scram_if_a_source_has_no_keys(directory):
    """Converse does not try PLAIN after SCRAM has failed."""
    s = mk.Server({"host_types": {"people": {"auth": ["ldap", "internal"],
                                             "plugins": {"ldap": directory.settings(capture_keys=False)}}}})
    s.add_websocket(plain=True)
    with contextlib.closing(s.start()), WsClient(s, ANNA) as browser, s.client() as app:
        browser.start()
        app.start()
        assert not [m for m in browser.mechanisms + browser.mechanisms2 if "SCRAM" in m]
        assert "SCRAM-SHA-256-PLUS" in app.mechanisms and outcome(browser.plain) == "ok"


def test_internal_accounts_keep_scram_over_http_beside_a_directory(directory, make_server):
    ldap = {"auth": ["ldap", "internal"], "plugins": {"ldap": directory.settings(capture_keys=False)}}
    s = make_server({"host_types": {"people": ldap}}, start=False)
    s.add_websocket(plain=True)
    s.bosh_port = s.ws_port
    internal = s.start().account()
    for kind, origin, is_listed in ((BoshClient, None, True), (BoshClient, "https://meerkat.test", False),
                                    (BoshClient, "null", False), (WsClient, "https://meerkat.test", False)):
        for account in internal, ANNA:
            with kind(s, account) as c:
                c.origin = origin
                c.start()
                assert ("SCRAM-SHA-1" in c.mechanisms) == ("SCRAM-SHA-1" in c.mechanisms2) == is_listed
                assert outcome(c.scram if account is internal else c.plain) == "ok"

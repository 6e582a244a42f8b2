"""XEP-0133: administrators work in their clients' menus; the specification's examples, and who may what."""

import time

import pytest

import mk
from mk import StreamClosed, child, children, name, text
from mk.api import code_of
from support.admin import ADMIN, COMMANDS, Run, done, form


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {"adhoc": {}, "last": {}, "announce": {}, "admin": {
        "administrators": ["boss@meerkat.test"], "domain_administrators": "second@second.test"}}}}}).start()
    s.boss = s.account("boss")
    s.second = s.account("second", domain=mk.server.OTHER)
    yield s
    s.close()


@pytest.fixture
def boss(s, connect):
    return connect(s.boss, server=s, presence="")


def items(c):
    a = c.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items' node='%s'/>" % COMMANDS,
             to=c.account.domain)
    return {i.get("node") for i in children(a[0], "item")}


def test_a_second_factor_is_asked_for_in_each_session(s, connect, boss):
    secret = s.ctl_json("admin", "code", s.boss.jid)[0]["secret"]
    assert Run(boss, "get-registered-users-num").answer.get("type") == "error"
    assert Run(boss, "urn:meerkat:admin:any").answer.get("type") == "error"
    enter = Run(boss, "urn:meerkat:admin:code")
    assert enter.fills(code="000000").answer.get("type") == "error"
    assert enter.fills(code=code_of(secret, time.time())).status == "completed"
    assert Run(boss, "get-registered-users-num").status == "completed"
    other = connect(s.boss, server=s, presence="")
    assert Run(other, "get-registered-users-num").answer.get("type") == "error"
    s.ctl("admin", "code-remove", s.boss.jid)
    assert Run(other, "get-registered-users-num").status == "completed"


def test_a_command_that_lacks_the_second_factor_has_no_effect(s, boss, request):
    s.command("announce motd-set", domain=s.domain, text="stays")
    request.addfinalizer(lambda: s.request("announce motd-remove", domain=s.domain))
    s.ctl("admin", "code", s.boss.jid)
    request.addfinalizer(lambda: s.ctl("admin", "code-remove", s.boss.jid))
    assert Run(boss, "delete-motd").error == "forbidden"
    assert s.request("announce motd", domain=s.domain)["ok"]


def test_only_administrators_see_the_commands(s, connect, boss):
    assert {ADMIN + "#add-user", ADMIN + "#announce", "urn:meerkat:admin:any"} <= items(boss)
    other = connect(s.account(), server=s)
    assert items(other) == {"urn:xmpp:invite#invite"}
    assert Run(other, "add-user").error == "forbidden"


def test_4_1_to_4_5_accounts(s, connect, boss):
    run = Run(boss, "add-user")
    assert run.status == "executing" and run.values("FORM_TYPE") == [ADMIN]
    new = mk.server.Account("juliet", "meerkat.test", "R0m30")
    assert run.fills(accountjid=new.jid, password="R0m30", password_verify="other").error == "bad-request"
    done(run.fills(accountjid=new.jid, password="R0m30", password_verify="R0m30"))
    c = connect(new, server=s, presence="")
    assert Run(boss, "add-user").fills(accountjid=new.jid, password="x").error == "conflict"

    done(Run(boss, "end-user-session").fills(accountjids=[c.jid]))
    with pytest.raises(StreamClosed):
        c.until(lambda e: False)
    done(Run(boss, "disable-user").fills(accountjids=new.jid))
    assert done(Run(boss, "get-disabled-users-list")).values("disableduserjids") == [new.jid]
    with pytest.raises(mk.AuthFailed, match="account-disabled"):
        connect(new, server=s)
    done(Run(boss, "reenable-user").fills(accountjids=new.jid))
    done(Run(boss, "change-user-password").fills(accountjid=new.jid, password="M3rcut10"))
    new.password = "M3rcut10"
    connect(new, server=s)

    second = s.account()
    done(Run(boss, "delete-user").fills(accountjids=[new.jid, second.jid]))
    assert s.ctl("account", "check", new.jid, check=False).returncode != 0
    assert s.ctl("account", "check", second.jid, check=False).returncode != 0
    assert Run(boss, "delete-user").fills(accountjids=new.jid).error == "item-not-found"
    assert Run(boss, "delete-user").fills(accountjids="").error == "bad-request"


def test_4_8_contacts(s, connect, boss):
    c = connect(s.account(), server=s, presence="")
    c.iq("set", "<query xmlns='jabber:iq:roster'><item jid='romeo@example.net' name='Romeo'>"
         "<group>Friends</group><group>Lovers</group></item></query>")
    run = done(Run(boss, "get-user-roster").fills(accountjids=c.account.jid))
    assert run.values("accountjids") == [c.account.jid]
    item, = child(run.x, "query", "jabber:iq:roster")
    assert dict(item.items()) == {"jid": "romeo@example.net", "name": "Romeo", "subscription": "none"}
    assert [text(g) for g in item] == ["Friends", "Lovers"]


def test_4_9_last_login(s, connect, boss):
    c = connect(s.account(), server=s, presence="")
    c.close()
    run = Run(boss, "get-user-lastlogin").fills(accountjids=c.account.jid)
    while run.answer.get("type") == "error":
        run = Run(boss, "get-user-lastlogin").fills(accountjids=c.account.jid)
    stamp, = done(run).values("lastlogin")
    assert stamp.startswith("20") and stamp.endswith("Z")


def test_4_13_to_4_20_numbers_and_lists(s, connect, boss):
    n = int(s.ctl_json("account", "count", "meerkat.test")[0]["count"])
    assert done(Run(boss, "get-registered-users-num")).values("registeredusersnum") == [str(n)]
    assert len(done(Run(boss, "get-registered-users-list")).values("registereduserjids")) == n
    connect(boss.account, server=s)
    for node, var in ("get-online-users-list", "onlineuserjids"), ("get-active-users", "activeuserjids"):
        assert done(Run(boss, node)).values(var).count(boss.bare) == 1
    accounts = int(done(Run(boss, "get-online-users-num")).values("onlineusersnum")[0])
    assert 1 <= accounts < s.command("session count")["rows"][0]["count"]


def test_4_23_to_4_26_announcements(s, connect, boss):
    c = connect(s.account(), server=s, presence="")
    done(Run(boss, "announce").fills(announcement=["The server restarts.", "At eight."]))
    m = c.until(lambda e: name(e) == "message")
    assert text(m, "body") == "The server restarts.\nAt eight." and m.get("from") == "meerkat.test"
    done(Run(boss, "set-motd").fills(motd="Tonight: the reopening."))
    assert text(c.until(lambda e: name(e) == "message"), "body") == "Tonight: the reopening."
    done(Run(boss, "delete-motd"))
    done(Run(boss, "delete-motd"))
    assert s.request("announce motd", domain=s.domain)["code"] == "not-found"


def test_any_command(s, boss):
    run = Run(boss, "urn:meerkat:admin:any")
    field, = children(run.x, "field")
    offered = {text(child(o, "value")) for o in children(field, "option")}
    assert {"account check", "stats", "muc create", "log reopen"} <= offered and "backup" not in offered
    run.fills(command="account check")
    assert run.status == "executing"
    assert [f.get("var") for f in children(run.x, "field")] == ["jid", "password", "kept-since"]
    done(run.fills(jid="boss@meerkat.test"))
    assert run.values("exists") == ["true"]
    table = done(Run(boss, "urn:meerkat:admin:any").fills(command="plugin list"))
    assert "plugin" in [f.get("var") for f in child(table.x, "reported")]
    assert Run(boss, "urn:meerkat:admin:any").fills(command="backup").error == "bad-request"


def test_a_domains_administrator_has_only_that_domain(s, connect):
    c = connect(s.second, server=s, presence="")
    mine, foreign = s.account(domain=mk.server.OTHER), s.account()
    done(Run(c, "change-user-password").fills(accountjid=mine.jid, password="another"))
    run = Run(c, "change-user-password").fills(accountjid=foreign.jid, password="another")
    assert run.error == "forbidden"
    assert Run(c, "delete-user").fills(accountjids=[foreign.jid]).error == "forbidden"
    assert foreign.jid not in done(Run(c, "get-registered-users-list")).values("registereduserjids")
    run = Run(c, "urn:meerkat:admin:any")
    offered = {text(child(o, "value")) for o in children(children(run.x, "field")[0], "option")}
    assert "account check" in offered
    assert not {"stop", "reload", "domain remove", "stats", "commands"} & offered
    assert run.fills(command="stop").error == "bad-request"
    run = Run(c, "urn:meerkat:admin:any").fills(command="session count")
    assert run.fills(domain="").error == "forbidden"


def test_a_list_that_names_no_account_is_refused(s):
    conf = s.config["host_types"]["people"]["plugins"]["admin"]
    good = conf["administrators"]
    try:
        conf["administrators"] = ["meerkat.test"]
        s.write_config()
        told = s.ctl("reload", check=False)
        assert told.returncode != 0 and "expected user@domain" in told.stderr
    finally:
        conf["administrators"] = good
        s.write_config()
        s.ctl("reload")


# ---- statistics, messages, restart --------------------------------------------------------------

def test_statistics_of_a_user(s, connect, boss):
    user = s.account()
    assert done(Run(boss, "user-stats").fills(accountjid=user.jid)).values("onlineresources") == []
    connect(user, "phone", server=s).iq(
        "set", "<query xmlns='jabber:iq:roster'><item jid='a@meerkat.test'/></query>")
    run = done(Run(boss, "user-stats").fills(accountjid=user.jid))
    assert [run.values(var) for var in ("onlineresources", "ipaddresses", "rostersize")] == [
        ["phone"], ["127.0.0.1"], ["1"]]
    assert Run(boss, "user-stats").fills(accountjid="nobody@meerkat.test").error == "item-not-found"
    assert Run(connect(s.second, server=s), "user-stats").fills(accountjid=user.jid).error == "forbidden"


def test_disabled_accounts_are_counted(s, boss):
    user = s.account()
    before, = done(Run(boss, "get-disabled-users-num")).values("disabledusersnum")
    s.command("account suspend", jid=user.jid)
    assert done(Run(boss, "get-disabled-users-num")).values("disabledusersnum") == [str(int(before) + 1)]
    s.command("account resume", jid=user.jid)


def test_a_session_without_a_connection_is_idle(s, connect, boss):
    phone = connect(s.account(), server=s)
    phone.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>")
    phone.until(lambda e: name(e) == "enabled")
    assert phone.bare in done(Run(boss, "get-active-users")).values("activeuserjids")
    phone.kill()
    deadline = time.monotonic() + 30
    while done(Run(boss, "get-idle-users")).values("activeuserjids") != [phone.bare]:
        assert time.monotonic() < deadline
    assert done(Run(boss, "get-idle-users-num")).values("idleusersnum") == ["1"]
    assert phone.bare not in done(Run(boss, "get-active-users")).values("activeuserjids")
    assert int(done(Run(boss, "get-active-users-num")).values("activeusersnum")[0]) >= 1
    assert s.request("session count", idle=0)["code"] == "invalid"
    s.command("session kick", jid=phone.jid)


def test_the_message_of_the_day_is_edited(s, boss):
    s.command("announce motd-set", domain=s.domain, text="one\ntwo", subject="News")
    run = Run(boss, "edit-motd")
    assert run.values("motd") == ["one", "two"]
    done(run.fills(motd=["one", "three"]))
    assert s.command("announce motd", domain=s.domain)["rows"] == [{"subject": "News", "text": "one\nthree"}]
    done(Run(boss, "delete-motd"))


def test_the_welcome_message_replaces_the_configured_one(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {
        "admin": {"administrators": ["boss@meerkat.test"]},
        "register": {"registration": True, "welcome": "configured"}}}}})
    boss = connect(s.account("boss"), server=s)

    def greeting(user):
        c = connect(server=s)
        c.start()
        assert c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username><password>long enough"
                    "</password></query>" % user).get("type") == "result"
        c = connect(mk.server.Account(user, s.domain, "long enough"), server=s)
        c.send("<presence/>")
        return text(c.until(lambda e: name(e) == "message"), "body")

    done(Run(boss, "set-welcome").fills(welcome=["Hello", "there"]))
    assert Run(boss, "set-welcome").values("welcome") == ["Hello", "there"]
    assert greeting("first") == "Hello\nthere"
    done(Run(boss, "delete-welcome"))
    assert greeting("second") == "configured"
    done(Run(boss, "delete-welcome"))
    done(Run(boss, "add-user").fills(accountjid="third@" + s.domain, password="long enough"))
    c = connect(mk.server.Account("third", s.domain, "long enough"), server=s, presence="")
    assert text(c.until(lambda e: name(e) == "message"), "body") == "configured"


def test_the_list_of_administrators_is_edited(s, connect, boss):
    a, b = s.account(), s.account()
    done(Run(boss, "edit-admin").fills(adminjids=[a.jid]))
    run = Run(boss, "edit-admin")
    assert run.values("adminjids") == [a.jid]
    assert run.fills(adminjids=["@"]).error == "bad-request"
    assert run.fills(adminjids=["nobody@meerkat.test"]).error == "item-not-found"
    assert ADMIN + "#edit-admin" in items(connect(a, server=s))
    done(Run(boss, "edit-admin").fills(adminjids=[b.jid.upper(), b.jid]))
    assert Run(boss, "edit-admin").values("adminjids") == [b.jid]
    assert ADMIN + "#edit-admin" not in items(connect(a, server=s))
    done(Run(boss, "edit-admin").fills(adminjids=[]))
    assert Run(boss, "edit-admin").values("adminjids") == []


@pytest.mark.parametrize("node", ["restart", "shutdown", "edit-admin"])
def test_some_commands_are_not_for_administrators_of_a_domain(s, connect, node):
    assert Run(connect(s.second, server=s), node).error == "forbidden"


@pytest.mark.heavy
@pytest.mark.parametrize("node", ["restart", "shutdown"])
def test_restart_and_shutdown(make_server, connect, node):
    s = make_server({"host_types": {"people": {"plugins": {
        "admin": {"administrators": ["boss@meerkat.test"]}}}}})
    boss, user = connect(s.account("boss"), server=s), connect(s.account(), server=s, presence="")
    assert Run(boss, node).fills(delay="soon").error == "bad-request"
    done(Run(boss, node).fills(delay="3600", announcement="In an hour"))
    assert text(user.expect("message"), "body") == "In an hour"
    boss.send("<iq type='set' id='now' to='%s'><command xmlns='%s' node='%s#%s' sessionid='%s'>%s</command>"
              "</iq>" % (s.domain, COMMANDS, ADMIN, node, Run(boss, node).id, form(delay="1")))
    user.expect_stream_error("system-shutdown")
    user.kill()
    boss.kill()
    if node == "restart":
        s.wait_ready()
        connect(user.account, server=s).ping()
    else:
        assert s.process.wait(60) == 0

"""The account page in a browser, and the commands that it needs."""

import contextlib
import json
import pathlib
import re
import time

import pytest

import mk
from mk import browser, push
from mk.api import Api, basic
from mk.fast import Device

MARKUP = "<img src=x onerror=alert(1)>"
TEXTS = pathlib.Path(mk.server.ROOT, "plugins/account-page/page/texts")
NEW_PASSWORD = "a new pässword"


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"http-api": {"accounts": True}}}}})
    server.http = server.add_http()
    with contextlib.closing(server.start()):
        yield server


def configure(s, plugin, **settings):
    s.config["host_types"]["people"]["plugins"][plugin] = settings
    s.write_config()
    s.command("reload")


def rows(s, command, account):
    return s.command(command, user=account.jid).get("rows", [])


class Page(browser.Browser):
    def enter(self, s, account):
        self.open("http://%s:%d/account/lib/icon.svg" % (s.domain, s.http))
        self.run("localStorage.clear()")
        self.open("http://%s:%d/account" % (s.domain, s.http))
        self.submit(name=account.user, password=account.password)
        self.until("!!document.querySelector('#sessions')")

    def click(self, selector):
        self.until("(b => b && !b.disabled && (b.click(), true))(document.querySelector(%r))" % selector)

    def submit(self, **values):
        self.until("!!document.querySelector('form')")
        self.run("for (const [k, v] of arguments[0]) document.forms[0].elements[k].value = v",
                 list(values.items()))
        self.click("form button")

    def confirm(self, password):
        """Answers the dialog that asks for the password again."""
        self.says("Confirm that it is you")
        self.run("const f = [...document.forms].pop(); f.current.value = arguments[0]; f.requestSubmit()",
                 password)

    def says(self, text):
        self.until("document.body.innerText.includes(%r)" % text)

    def go(self, view, title):
        self.click("nav a[href='#/%s']" % view)
        self.until("document.querySelector('h1').textContent == %r" % title)

    def devtools(self, command, **params):
        return self.call("POST", self.session + "/goog/cdp/execute", {"cmd": command, "params": params})


@pytest.fixture(scope="module")
def page():
    if browser.missing():
        pytest.skip("no " + browser.missing())
    with Page() as p:
        p.devtools("Emulation.setDeviceMetricsOverride", width=360, height=740, deviceScaleFactor=1,
                   mobile=False)
        yield p


@pytest.mark.parametrize("page", ["account-page/page", "webchat/page", "lib/web-page/lib"])
def test_all_languages_have_the_same_texts(page):
    en, *others = (re.findall(r'(?m)^\t(?:\w+|".+?"):|\{\w+\}',
                              (TEXTS.parents[2] / page / "texts" / f).read_text("utf-8"))
                   for f in ("en.js", "de.js", "es.js", "fr.js"))
    assert len(en) > 30 and others == 3 * [en]


def test_a_configuration_without_logins_of_accounts_gets_a_warning(s, server):
    warning = "users can't log in to the account page"
    assert warning in server.ctl("check-config", server.path("meerkat.yml")).stderr
    assert warning not in s.ctl("check-config", s.path("meerkat.yml")).stderr


@pytest.mark.outside("starts a browser")
def test_devices_and_tokens_are_revoked(s, connect, page):
    alice = s.account()
    Device(connect, alice, server=s).password()
    phone = connect(alice, "&lt;b>phone" + "x" * 80, server=s)
    push.enable(phone)
    assert s.request("api-token create", name=MARKUP, user=alice.jid)["ok"]
    page.enter(s, alice)
    for shown in (phone.resource, "Kiva's Phone", push.SERVICE, MARKUP):
        page.says(shown)
    assert page.run("return document.querySelectorAll('main img, main b').length") == 0
    assert page.run("return document.documentElement.scrollWidth") <= 360
    for section in ("logins", "push", "tokens", "sessions"):
        page.click("#%s button" % section)
        page.submit()
        if section == "logins":
            page.confirm(alice.password)
        page.until("!document.querySelector('dialog, #%s button')" % section)
    phone.expect_stream_error("policy-violation")
    assert [rows(s, command, alice) for command in ("fast list", "push list", "api-token list")] == [[]] * 3
    page.click("main > .row button")
    page.submit()
    s.wait_log("auth-token revoke.*" + re.escape(alice.jid))
    assert not [line for line in page.console() if line["source"] in ("security", "javascript")]


@pytest.mark.outside("starts a browser")
def test_usage_and_export(s, connect, page, tmp_path):
    alice = s.account()
    connect(alice, server=s).iq("set", "<query xmlns='jabber:iq:roster'><item jid='b@meerkat.test'/></query>")
    page.enter(s, alice)
    page.go("usage", "Your data")
    page.says("Contacts")
    page.says("1 of ")
    page.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
    page.click("main button.main")
    page.confirm(alice.password)
    file, deadline = tmp_path / (alice.jid + ".json"), time.monotonic() + browser.TIMEOUT
    while not (file.exists() and file.stat().st_size):
        assert time.monotonic() < deadline
        time.sleep(0.02)
    assert any("b@meerkat.test" in row.values() for row in json.loads(file.read_bytes())["items"])


@pytest.mark.outside("starts a browser")
def test_a_new_password_needs_the_old_one_and_locks_devices_out(s, connect, page):
    alice = s.account()
    phone = connect(alice, server=s)
    push.enable(phone)
    page.enter(s, alice)
    page.go("account", "Account")
    page.click("main button.main")
    page.submit(current="wrong", password=NEW_PASSWORD, again="mistyped")
    page.says("passwords differ")
    page.submit(again=NEW_PASSWORD)
    page.says("The current password is wrong.")
    page.submit(current=alice.password)
    page.says("Your password has been changed.")
    phone.expect_stream_error("not-authorized")
    assert rows(s, "push list", alice) == []
    page.submit(name=alice.jid, password=NEW_PASSWORD)
    page.says("Remove account")


@pytest.mark.outside("starts a browser")
def test_removal_needs_the_password(s, page):
    alice = s.account()
    page.enter(s, alice)
    page.go("account", "Account")
    page.click("main button.danger")
    page.submit()
    page.confirm("wrong")
    page.says("The password is wrong.")
    assert s.request("account check", jid=alice.jid)["ok"]
    page.confirm(alice.password)
    page.says("Your account has been removed.")
    assert s.request("account check", jid=alice.jid)["code"] == "not-found"


@pytest.mark.outside("starts a browser")
@pytest.mark.parametrize("plugin", ["account-page", "register"])
def test_the_operator_switches_both_off_also_for_the_api(s, page, request, plugin):
    alice = s.account()
    request.addfinalizer(lambda: configure(s, plugin))
    configure(s, plugin, removal=False, password_change=False)
    page.enter(s, alice)
    page.go("account", "Account")
    assert page.run("return document.querySelectorAll('main button').length") == 0
    with Api(s.http, basic(alice.jid, alice.password)) as api:
        path = "/api/v1/accounts/" + alice.jid
        assert api.ask("DELETE", path).status == 403
        assert api.ask("PUT", path + "/password", {"password": NEW_PASSWORD}).status == 403
    assert s.request("account unregister", jid=alice.jid)["ok"]


def test_the_rules_for_passwords_apply(s):
    alice = s.account()
    with Api(s.http, basic(alice.jid, alice.password)) as api:
        status, problem = api("PUT", "/api/v1/accounts/%s/password" % alice.jid, {"password": "x"})
    assert (status, problem["detail"]) == (403, "the password is too short")


def test_a_user_removes_only_the_push_device_that_she_names(s, connect):
    alice, bob = connect(s.account(), server=s), connect(s.account(), server=s)
    for c, node in ((alice, "old"), (alice, "new"), (bob, "old")):
        push.enable(c, node)
    with Api(s.http, basic(alice.bare, alice.account.password)) as api:
        assert [api.ask("DELETE", "/api/v1/accounts/%s/push?service=%s&node=old" % (
            c.bare, push.SERVICE)).status for c in (alice, alice, bob)] == [204, 404, 403]
    assert [row["node"] for row in rows(s, "push list", alice.account)] == ["new"]

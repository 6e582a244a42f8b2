"""Single sign-on with the real Keycloak: a new employee in a browser, and the manual's example of `jwt`."""

import contextlib
import html
import http.client
import pathlib
import re
import time
from urllib.parse import parse_qsl, urlencode, urlsplit

import pytest
import yaml

import mk
from mk import axe, browser, keyboard, npm
from mk.backends import until
from mk.console import Console
from mk.federation import NOBODY
from mk.keycloak import PASSWORD, Keycloak
from support.device_passwords import add, attempt
from support.oidc import Visitor, config
from support.oidc_site import serve
from support.passing_time import PassingTime

pytestmark = [pytest.mark.heavy, pytest.mark.outside("starts Keycloak and a browser")]
CONVERSE = "14.0.0"
BUTTON = "Log in with <Example>"


@pytest.fixture(scope="module")
def keycloak():
    with contextlib.closing(Keycloak()) as started:
        yield started


def at_provider(b, user):
    """Presses our button, and expects Keycloak to ask for the password."""
    b.says(BUTTON)
    time.sleep(1)                      # auth_time counts seconds, and has to follow the previous login
    keyboard.press(b, BUTTON)
    b.until("!!document.querySelector('#kc-form-login [name=password]')", 120)
    b.run("const f = document.querySelector('#kc-form-login');"
          "[(f.username ?? {}).value, f.password.value] = arguments; f.submit()", user, PASSWORD)
    b.until("location.protocol == 'https:'", 120)


def chat(b, colleague, address):
    b.until("!!document.querySelector('converse-roster')", 120)
    colleague.message(address, "Welcome")
    b.until("[...document.querySelectorAll('.open-chat')].some(a => a.outerHTML.includes(%r) && !a.click())"
            % colleague.bare)
    b.until("!!document.querySelector('.chat-textarea')")
    b.run("const t = document.querySelector('.chat-textarea'); t.value = 'Hello'; t.form.requestSubmit()")
    colleague.until(lambda e: mk.text(e, "body") == "Hello")


def add_phone(b):
    b.press("Add a device")
    b.submit("dialog", device="Phone")


def findings(s):
    return [r["finding"] for r in s.command("check")["rows"]
            if r["check"] == "oidc" and r["status"] != "ok" and "/finish" not in r["subject"]]


def test_an_employee_comes_and_leaves(keycloak, make_server, connect, tmp_path):
    if browser.missing():
        pytest.skip("not installed: " + browser.missing())
    s = make_server(config(keycloak.settings(label="<Example>", groups=["chat"], timeout="60s"),
                           webchat={"folder": str(tmp_path)}, **{"device-passwords": {}}), start=False)
    port = s.add_http(tls="direct")
    site, address = f"https://chat.{s.domain}:{port}", "anna@" + s.domain
    settings = s.config["host_types"]["people"]["plugins"]["oidc"]
    settings["redirect_url"] = f"https://chat.@HOST@:{port}/oidc/callback"
    s.config["check"] = {"resolver": NOBODY, "interval": 0, "timeout": "30s"}
    clock = PassingTime(s)
    s.start()
    s.ctl("webchat", "install", npm.pack(mk.server.BUILD, "converse.js", CONVERSE), "--folder", str(tmp_path))
    bob = connect(s.account(), server=s, presence="")
    anna, namesake = keycloak.add_user("anna", "Ärmel"), keycloak.add_user(bob.account.user)

    with Console() as b:
        b.emulate(360, 640)
        b.open(site + "/console/")
        at_provider(b, bob.account.user)
        b.says(namesake)
        b.says(BUTTON)
        keyboard.press(b, "Forgot your password?")
        b.says("Your company password")
        axe.check(b)
        assert b.off_screen() == []
        keycloak.admin("DELETE", "/staff/users/" + namesake)

        b.emulate(1200, 800)
        b.open(site + "/chat/")
        at_provider(b, "anna")
        chat(b, bob, address)
        search = "<query xmlns='jabber:iq:search'><last>Ärmel</last></query>"
        assert address in mk.to_str(bob.iq("set", search, to="vjud." + s.domain))

        b.open(site + "/account/#/devices")
        add_phone(b)
        at_provider(b, "anna")
        phone = mk.Account("anna", s.domain, b.until("document.querySelector('dialog code')?.innerText"))
        assert attempt(s, phone, "SCRAM-SHA-256-PLUS") == "ok"

        s.ctl("admin", "grant", address)
        b.open(site + "/console/")
        at_provider(b, "anna")
        b.visit("people")
        assert "full." not in b.run("return JSON.stringify([localStorage, sessionStorage, document.cookie])")
        assert findings(s) == []

        def person():
            return s.command("oidc show", user=address)["rows"][0]
        before = person()
        clock.advance(45 * 60)
        until(lambda: person()["confirmed"] != before["confirmed"])
        assert attempt(s, phone) == "ok"
        keycloak.set_enabled(anna, False)
        clock.advance(45 * 60)
        s.wait_log("state=revoked")
        until(lambda: attempt(s, phone) != "ok")
        b.reload()
        b.says(BUTTON)
        for page in "/account/", "/chat/":
            b.open(site + page)
            b.says(BUTTON)
    settings["client_secret"] = "wrong"
    s.write_config()
    s.ctl("reload")
    assert "unauthorized_client" in str(findings(s))


class Form:
    """Keycloak's login form, as the provider of a Visitor. It keeps its cookies, like one browser."""

    def __init__(self, keycloak, password=PASSWORD):
        self.keycloak, self.password, self.cookies = keycloak, password, {}

    def ask(self, method, url, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.keycloak.port)) as c:
            c.request(method, url.removeprefix(self.keycloak.url), body, {
                "Cookie": "; ".join(map("=".join, self.cookies.items())),
                "Content-Type": "application/x-www-form-urlencoded"})
            answer = c.getresponse()
            for cookie in answer.headers.get_all("Set-Cookie", []):
                self.cookies.update([cookie.split(";")[0].split("=", 1)])
            return answer.getheader("Location"), answer.read().decode()

    def authorize(self, user, query):
        time.sleep(1.1)                # Keycloak compares times in seconds
        back, page = self.ask("GET", "/realms/staff/protocol/openid-connect/auth?" + urlencode(query))
        if not back:
            back, _ = self.ask("POST", html.unescape(re.search(r'action="(.*?)"', page)[1]),
                               urlencode({"username": user, "password": self.password}))
        return dict(parse_qsl(urlsplit(back).query))


@pytest.mark.parametrize("user, counts_once", [("dora", False), ("emma", True)])
def test_a_stolen_login_ends_at_the_owners_next_one(keycloak, make_server, user, counts_once):
    keycloak.admin("PUT", "/staff", {"revokeRefreshToken": counts_once})
    s = serve(make_server, keycloak, timeout="60s", scope="auto", username_key="auto", parallel_tokens=True)
    subject, form = keycloak.add_user(user), Form(keycloak)
    thief = Visitor(s, form).log_in(user)
    phone = add(s, mk.Account(user, s.domain, ""))
    for at, kind in (form, "full"), (form, "limited"), (Form(keycloak), "limited"), (form, "full"):
        Visitor(s, at).log_in(user, kind)
        assert thief.has_access() and attempt(s, phone) == "ok"
    assert findings(s) == []

    time.sleep(1.1)
    keycloak.admin("PUT", f"/staff/users/{subject}/reset-password", {"type": "password", "value": "new"})
    keycloak.sign_out(subject)
    assert Visitor(s, Form(keycloak, "new")).log_in(user).has_access()
    assert not thief.has_access() and attempt(s, phone) == "not-authorized"


def test_the_manuals_example_of_jwt(keycloak, make_server):
    manual = pathlib.Path(mk.server.ROOT, "docs/people/authentication.md").read_text()
    example = re.search(r"## Tokens.*?```yaml(.*?)```", manual, re.S)[1]
    settings = yaml.safe_load(example.replace("https://id.example.org", keycloak.url))
    settings["host_types"]["people"]["plugins"]["jwt"]["bare_name_domains"] = [mk.server.DOMAIN]
    s = make_server(settings)
    s.command("account register", jid="carl@" + s.domain, password="a long secret")
    keycloak.add_user("carl")
    assert attempt(s, mk.Account("carl", s.domain, keycloak.access_token("carl")), "PLAIN") == "ok"

"""The console: an administrator finds out in a browser why somebody can't log in, and mends it."""

import time

import pytest

import mk
from mk import browser
from mk.api import Api, basic, code_of
from mk.console import Console
from mk.regions import Regions

pytestmark = pytest.mark.outside("starts a browser")

DOMAIN, OTHER = mk.server.DOMAIN, mk.server.OTHER
MARKUP = "<img src=x onerror=alert(1)>"
BOB = "bob@" + DOMAIN
SECRET = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
PAGE_SECRET = "MFRGGZDFMZTWQ2LKNNWG23TPOBYXE43U"      # no code counts twice, so each test has its own


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "console": {}, "adhoc": {}, "disco": {},
        "admin": {"domain_administrators": ["anna@" + OTHER]}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.http_code = server.add_http(admin_user="root", admin_password="geheim", admin_code=SECRET)
    server.page_code = server.add_http(admin_user="root", admin_password="geheim", admin_code=PAGE_SECRET)
    server.start()
    server.ctl("account", "register", BOB, "pw")
    server.ctl("account", "register", "anna@" + OTHER, "pw")
    yield server
    server.close()


def test_only_the_page_is_there(s):
    """Nothing of it can run a script from elsewhere, and it is not sent twice."""
    with Api(s.http) as api:
        page = api.ask("GET", "/console/")
        assert page.status == 200 and "script-src 'self'" in page.get("content-security-policy")
        assert api.ask("GET", "/console/", If_None_Match=page.get("etag")).status == 304
        assert api.ask("GET", "/console").get("location") == "/console/"
        assert api.ask("GET", "/console/page.h").status == 404
        assert api.ask("GET", "/console/../console/console.c").status in (400, 404)


def test_the_page_is_there_under_any_host_name(s):
    with Api(s.http) as api:
        for host in ("chat.example.org", "127.0.0.1:%d" % s.http):
            assert api.http.get("/console/", host=host).status == 200


def test_codes_are_a_second_factor(s):
    with Api(s.http_code, basic("root", "geheim")) as api:
        refused = api.ask("GET", "/api/v1/status")
        assert refused.status == 401 and refused.get("Meerkat-Code") == "needed"
        assert api.ask("GET", "/api/v1/status", Meerkat_Code="000000").get("Meerkat-Code") is None
        code = code_of(SECRET, time.time())
        first, again = (api.ask("GET", "/api/v1/status", Meerkat_Code=code) for _ in range(2))
        assert (first.status, again.status) == (200, 401)
        grant = first.get("Meerkat-Grant")
        assert api.ask("GET", "/api/v1/status", Meerkat_Code=grant).status == 200
        assert api.ask("GET", "/api/v1/status", Meerkat_Code="9" + grant).status == 401


def test_accounts_that_administer_can_have_it_too(s):
    anna = "anna@" + OTHER
    secret = s.ctl_json("admin", "code", anna)[0]["secret"]
    path = "/api/v1/domains/" + OTHER
    with Api(s.http, basic(anna, "pw")) as api:
        assert api.ask("GET", path).get("Meerkat-Code") == "needed"
        assert api.ask("GET", path, Meerkat_Code="000000").status == 401
        right = api.ask("GET", path, Meerkat_Code=code_of(secret, time.time()))
        assert right.status == 200
        assert api.ask("GET", path, Meerkat_Code=right.get("Meerkat-Grant")).status == 200
    with Api(s.http, basic(BOB, "pw")) as api:
        assert api.ask("GET", "/api/v1/accounts/%s/suspension" % BOB).get("Meerkat-Code") is None
    s.ctl("admin", "code-remove", anna)
    with Api(s.http, basic(anna, "pw")) as api:
        assert api.ask("GET", path).status == 200


@pytest.fixture(scope="module")
def console():
    if browser.missing():
        pytest.skip("no " + browser.missing())
    with Console() as b:
        yield b


def test_a_short_name_logs_in_and_survives_a_reload(s, console):
    console.open("http://chat.%s:%d/console/" % (OTHER, s.http))
    console.submit("main", name="Anna ", password="pw")
    console.says("anna@" + OTHER)
    console.reload()
    console.says("anna@" + OTHER)


def test_why_somebody_can_not_log_in(s, console, connect):
    with Api(s.http, basic("root", "geheim")) as api:
        api("PUT", "/api/v1/accounts/%s/suspension" % BOB, {"reason": MARKUP})
    console.enter(s, "root", "falsch")
    console.says("Name or password are wrong.")
    console.enter(s, "root", "geheim")
    console.says("All findings")
    console.go("people/" + BOB)
    console.says("This account is suspended. Reason: " + MARKUP)
    assert console.run("return document.images.length") == 1                   # what people type is text
    console.press("Let it log in again")
    console.says("This account can log in.")
    c = connect(mk.server.Account("bob", DOMAIN, "pw"), server=s)
    console.says("client connected")                                            # the log goes on by itself
    console.go("people")
    console.says(c.jid.split("/")[1])
    c.kill()


def test_a_wrong_password_is_seen_at_once_and_mended(s, console, connect):
    console.enter(s, "root", "geheim")
    console.go("people/carl@" + DOMAIN)
    console.says("There is no such account.")
    for title, word in ("Add an account", "the first one"), ("Set a password", "the second one"):
        console.press(title)
        console.submit("dialog", password=word)
        if title == "Set a password":
            console.confirm("geheim")
        console.says("This account can log in.")
        if word == "the first one":
            with pytest.raises(mk.AuthFailed):
                connect(mk.server.Account("carl", DOMAIN, "the second one"), server=s)
            console.says("wrong password")
    connect(mk.server.Account("carl", DOMAIN, "the second one"), server=s)


def test_the_page_asks_for_a_code(s, console):
    console.enter(s, "root", "geheim", s.page_code)
    console.says("Code of your authenticator app")
    console.run("document.querySelector('[name=code]').value = arguments[0]",
                code_of(PAGE_SECRET, time.time()))
    console.press("Log in")
    console.says("All findings")
    console.go("rooms")                # needs no other code
    console.says("Create a room")
    console.reload()
    console.says("Create a room")


def test_a_reload_tells_first_what_it_changes(s, console):
    console.enter(s, "root", "geheim")
    s.config["limits"]["stanza_rate"] = 4321
    s.write_config()
    console.go("settings")
    console.says("4321")
    console.press("Reload the configuration")
    console.says("Nothing: the server runs with what is in the file.")


@pytest.mark.heavy
def test_the_links_to_other_regions(console):
    def add_console(server):
        server.http = server.add_http(admin_user="root", admin_password="geheim")

    with Regions(2, prepare=add_console) as regions:
        console.enter(regions["eu"], "root", "geheim")
        console.go("nodes")
        console.says("Links to other regions")
        console.says("up for")
        console.says("0 (0 B)")
        regions.cut("eu", "us")
        console.says("down for")
        regions["eu"].command("check", local=True)
        console.go("health")
        console.says("region · us")


def test_an_administrator_of_a_domain(s, console):
    console.enter(s, "anna@" + OTHER, "pw")
    console.says("Accounts")
    assert {"people", "rooms", "invitations"} <= set(console.views()) and "log" not in console.views()
    for view in console.views():
        console.visit(view)
    console.go("people/" + BOB)
    console.says("This server does not serve the domain")
    console.go("log")
    console.says("Accounts")
    bad = [line for line in console.console() if "Content Security Policy" in line["message"]]
    assert not bad

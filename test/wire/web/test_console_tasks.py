"""An administrator's tasks in the console, by keyboard alone, with axe-core at each step."""

import contextlib
import time

import pytest

import mk
from mk import axe, keyboard
from mk.api import code_of
from mk.console import Console
from mk.keyboard import ENTER, ESCAPE, fill, press
from mk.server import DOMAIN

pytestmark = pytest.mark.outside("starts a browser")

MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "admin": {"administrators": ["root@" + DOMAIN]},
        "webhook": mk.off("its page is set apart then")}}}})
    server.http = server.add_http()
    with contextlib.closing(server.start()):
        yield server


@pytest.fixture(scope="module")
def window():
    with Console() as b:
        yield b


@pytest.fixture(params=["desktop", pytest.param("phone", marks=pytest.mark.heavy)])
def b(request, s, window):
    window.me, window.screen = s.account(password="secret"), request.param
    s.command("admin grant", jid=window.me.jid)
    window.emulate(*axe.SCREENS[request.param])
    window.enter(s, window.me.jid, "secret")
    window.says("All findings")
    yield window
    s.command("admin revoke", jid=window.me.jid)


def choose(b, page):
    if b.screen == "phone":
        press(b, "Menu")
    press(b, page)
    b.until("document.querySelector('main:not([aria-busy]) h1')?.textContent == %r" % page)


def looks_right(b):
    assert b.off_screen() == [] and b.texts("img[src=x]") == []
    assert b.run("return [...document.querySelectorAll('.scroll')].every((e) => "
                 "e.scrollWidth <= e.clientWidth)"), b.texts("h1")
    axe.check(b)


def administrators(s):
    return [row["jid"] for row in s.ctl_json("admin", "grants")]


def test_an_administrator_is_made_and_unmade(s, b):
    other = s.account()
    s.command("admin code", jid=other.jid)
    choose(b, "Administrators")
    b.says("in the configuration file")
    press(b, "Add an administrator")
    fill(b, "Account", other.user + ENTER)
    fill(b, "Password", "secre" + ENTER)
    b.says("The password is wrong.")
    assert other.jid not in administrators(s)
    keyboard.write(b, "t" + ENTER)
    b.says("Remove the rights")
    assert other.jid in administrators(s)
    looks_right(b)
    for action in "Remove the second factor", "Remove the rights":
        press(b, action, row=other.jid)
        press(b, action)
        b.until("!document.body.innerText.includes(%r)" % action)
    assert administrators(s) == [b.me.jid]
    assert s.ctl_json("admin", "code-status", other.jid) == [{"enabled": False}]


def test_the_second_factor(s, b):
    choose(b, "Administrators")
    press(b, "Set up a second factor")
    fill(b, "Password", "secret" + ENTER)
    fill(b, "Code of", "12345" + ENTER)
    b.says("The code is wrong")
    b.until("document.querySelector('.qr').naturalWidth")
    looks_right(b)
    keyboard.write(b, ESCAPE)
    assert s.ctl_json("admin", "code-status", b.me.jid) == [{"enabled": False}]
    press(b, "Set up a second factor")
    keyboard.reach(b, "Code of")
    secret = b.texts(".url")[0].replace(" ", "")
    keyboard.write(b, code_of(secret, time.time()) + ENTER)
    b.says("You need a code to log in")
    b.reload()
    b.says("You need a code to log in")
    b.enter(s, b.me.jid, "secret")
    fill(b, "Code of", code_of(secret, time.time() + 30) + ENTER)
    b.says("All findings")


def upload(b, path, data):
    """WebDriver stands in for the system's file dialog."""
    path.write_bytes(data)
    keyboard.reach(b, "CSV file")
    element, = b.run("return document.activeElement").values()
    b.call("POST", "%s/element/%s/value" % (b.session, element), {"text": str(path)})


def test_accounts_from_a_csv_file(s, b, tmp_path):
    jid, path = "%s@%s" % (b.screen, DOMAIN), tmp_path / (MARKUP + ".csv")
    table = "User;Password\r\n%s;grüne Wiese\r\n%s;other\r\n%s;x\r\n" % (b.screen, b.me.jid, MARKUP)
    choose(b, "Import from CSV")
    upload(b, path, table.encode("latin-1"))
    b.says("with the encoding UTF-8")
    upload(b, path, table.encode("utf-8-sig"))
    b.says("New accounts: 1. Existing or repeated: 1. Wrong lines: 1.")
    assert b.texts("td")[0] == "line 4" and not s.request("account check", jid=jid)["ok"]
    looks_right(b)
    press(b, "Create the new accounts")
    b.says("The file holds passwords")
    s.command("account check", jid=jid, password="grüne Wiese")
    s.command("account check", jid=b.me.jid, password="secret")


def test_a_server_is_blocked_from_its_report(s, b, connect):
    c, pest = connect(s.account(), server=s), "pest@%s.test" % b.screen
    c.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s/a@b'><report xmlns='urn:xmpp:reporting:1' "
         "reason='%s'/></item></block>" % (pest, mk.xml.esc(MARKUP)))
    choose(b, "Abuse reports")
    looks_right(b)
    press(b, "Block its server", row=pest)
    keyboard.write(b, ENTER)
    b.says("server blocked")
    c.message("another-" + pest, "hello?")
    assert "not-allowed" in mk.to_str(c.until(lambda e: mk.name(e) == "message"))
    choose(b, "Other servers")
    b.says(MARKUP)
    looks_right(b)
    press(b, "Lift")
    b.says("None")
    assert not s.command("s2s blocked").get("rows")


def test_the_buttons_of_invitations_the_menu_and_the_names_of_stored_data(s, b):
    b.visit("invitations")
    b.dialog("Invite somebody", username="alexandra.featherstonehaugh-" + b.screen)
    b.press("Close")
    b.says("Revoke")
    for width in 1280, 1030, 800:
        b.emulate(width, 800)
        assert b.run("const e = document.querySelector('.scroll'); return e.scrollWidth - e.clientWidth") == 0
    assert b.run("return document.querySelector('nav').lastChild.textContent") == "Not enabledWebhooks"
    s.command("roster add", user=b.me.jid, contact="friend@example.org")
    b.visit("people/" + b.me.jid)
    assert "Contacts" in b.texts("td")
    axe.check(b)


@pytest.mark.heavy
@pytest.mark.parametrize("b", ["desktop"], indirect=True)
def test_every_view_is_accessible(s, b):
    s.command("muc create", room="tea@conference." + DOMAIN, owner=b.me.jid)
    found = []
    for view in b.views() + ["people/" + b.me.jid, "rooms/tea@conference." + DOMAIN, "settings/upload"]:
        b.visit(view)
        found += [view + ": " + line for line in axe.findings(b)]
    assert not found, "\n".join(found)

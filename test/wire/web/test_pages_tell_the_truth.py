"""The console, the account page and invitations show what the server has, and say what to do."""

import base64
import contextlib
import os

import pytest

import mk
from mk import axe
from mk.api import Api, basic
from mk.http import Http
from mk.server import DOMAIN, OTHER
from support import web_login
from support.pages import PASSWORD, Pages, import_accounts, report

pytestmark = pytest.mark.outside("starts a browser")

ROOMS = "@conference." + DOMAIN
MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "groups": {"max_members": 5}, "webchat": mk.off("it would open"),
        "invite": {"page": "https://@HOST@/invite/"}, "register": {"without_tls": True, "per_address": 0}}}}})
    server.http = server.add_http()
    with contextlib.closing(server.start()):
        server.ada = server.account("ada", password=PASSWORD)
        server.command("admin grant", jid=server.ada.jid)
        yield server


@pytest.fixture(scope="module")
def window():
    with Pages() as b:
        yield b


@pytest.fixture
def b(s, window):
    window.log_in(s, "console", s.ada)
    return window


def looks_right(b, name):
    """MEERKAT_SCREENSHOTS names a folder for pictures."""
    axe.check(b)
    for screen, size in reversed(axe.SCREENS.items()):
        b.emulate(*size)
        assert b.off_screen() == [] and b.texts("img[src=x]") == []
        if folder := os.environ.get("MEERKAT_SCREENSHOTS"):
            with open("%s/%s-%s.png" % (folder, name, screen), "wb") as f:
                f.write(base64.b64decode(b.call("GET", b.session + "/screenshot")))


def new_room(s, name, owner=None):
    s.command("muc create", room=name + ROOMS, owner=(owner or s.ada).jid)
    return name + ROOMS


def affiliations(s, room):
    return {r["jid"]: r["affiliation"] for r in s.command("muc affiliation", room=room)["rows"]}


def first_cells(b):
    b.settle()
    return b.run("return [...document.querySelector('table').querySelectorAll('td:first-child')]"
                 ".map((e) => e.innerText)")


@contextlib.contextmanager
def in_domain(b, domain):
    def choose(name):
        b.show("groups")
        b.run("const e = document.querySelector('main select'); e.value = arguments[0];"
              "e.dispatchEvent(new Event('change'))", name)
        b.settle()

    choose(domain)
    try:
        yield
    finally:
        b.run("link.mend()")
        choose(DOMAIN)


# ---- invitations ------------------------------------------------------------------------------

def new_link(s, kind):
    """The path of a link, the name of its account, and the title of its success."""
    if kind == "reset":
        user = s.account()
        made, name, title = s.command("invite reset", jid=user.jid), user.user, "has been changed"
    else:
        made, title = s.command("invite create", domain=DOMAIN), "Your account is ready"
        name = "guest" + made["rows"][0]["token"][:8]
    return "/invite/" + made["rows"][0]["token"], name, title


FILL = """const f = document.forms[0]; f.username.value = arguments[0];
    f.password.value = f.repeat.value = arguments[1];
    const post = (more) => fetch('', { method: 'POST', body: new URLSearchParams({
        ...Object.fromEntries(new FormData(f)), ...more }) }).then((a) => a.status);"""


@pytest.mark.parametrize("kind", ["account", "reset"])
def test_only_the_browser_that_has_used_a_link_sees_the_success_again(s, window, kind):
    b, (path, name, title) = window, new_link(s, kind)
    url = "http://%s:%d%s" % (DOMAIN, s.http, path)
    b.devtools("Page.setBypassCSP", enabled=True)  # for the requests whose answers a double tap drops
    b.open(url)
    assert b.run(FILL + "return post({ repeat: 'another' })", name, PASSWORD) == 400
    assert b.run(FILL + "return Promise.all([post(), post(), post()])", name, PASSWORD) == [200] * 3
    assert b.run(FILL + "return post()", name, "another password") == 404
    b.devtools("Page.setBypassCSP", enabled=False)
    b.run(FILL + "f.requestSubmit()", name, PASSWORD)
    b.says(title)
    b.until("localStorage['meerkat login']?.includes(%r)" % name)
    looks_right(b, "link-" + kind)
    b.reload()
    b.says(title)
    b.open(url)
    b.says(title)
    assert not b.texts("#login")                   # without the password it gives no session
    s.command("account check", jid=name + "@" + DOMAIN, password=PASSWORD)

    b.devtools("Network.clearBrowserCookies")
    b.open(url)
    b.says("This link is not valid")
    with Http(s.http) as h:
        assert h.get(path, Cookie="meerkat-invite=" + "a" * 26).status == 404


def test_one_browser_makes_two_accounts_with_a_link_for_two(s, window):
    token = s.command("invite create", domain=DOMAIN, uses=2)["rows"][0]["token"]
    for name in "castor", "pollux":
        window.open("http://%s:%d/invite/%s" % (DOMAIN, s.http, token))
        window.run(FILL + "f.requestSubmit()", name, PASSWORD)
        window.says("Your account is ready")
        window.reload()
        window.says(name + "@" + DOMAIN)


def test_a_revoked_link_does_not_pass_for_a_used_one(s, window):
    token = s.command("invite create", domain=DOMAIN)["rows"][0]["token"]
    s.ctl("invite", "revoke", DOMAIN, token)
    window.open("http://%s:%d/invite/%s" % (DOMAIN, s.http, token))
    window.says("It has been used or revoked, or it has expired.")


def test_an_invitation_does_not_show_a_deleted_group(s, b):
    group = {"domain": DOMAIN, "group": "choir"}
    s.command("group create", **group)
    s.command("invite create", **group)
    b.show("invitations")
    assert "choir" in b.texts("td")
    for command in "group delete", "group create":
        s.command(command, **group)
        b.show("invitations")
        assert "choir" not in b.texts("td")


# ---- rooms and groups -------------------------------------------------------------------------

def test_a_room_that_is_made_temporary_leaves_no_error(s, b):
    b.show("rooms/" + new_room(s, "hall"))
    b.submit("main", persistentroom=False)
    b.submit("dialog")
    b.says("Create a room")
    b.settle()
    assert b.errors() == "" and "hall" + ROOMS not in b.texts("td")


def test_a_membership_shows_the_group_that_it_comes_from(s, b):
    room, member, guest = new_room(s, "kitchen"), s.account(), s.account()
    s.command("group create", domain=DOMAIN, group="family", title=MARKUP)
    for jid in member.jid, room:
        s.command("group add", domain=DOMAIN, group="family", jid=jid)
    s.command("muc affiliation", room=room, jid=guest.jid, affiliation="member")
    b.show("rooms/" + room)
    shown = {row.split()[0]: row for row in b.texts("tbody tr") if "@" in row}
    assert MARKUP in shown[member.jid] and "Remove" not in shown[member.jid]
    assert MARKUP not in shown[guest.jid] and "Remove" in shown[guest.jid]
    looks_right(b, "room")
    removed = s.ctl("muc", "affiliation", room, member.jid, "none")
    assert "a member again at the next login" in removed.stderr


def test_a_room_lists_a_groups_member_before_her_first_login(s, b):
    group, room = {"domain": "home.test", "group": "all"}, "family@conference.home.test"
    s.command("domain add", domain="home.test", type="people")
    s.command("muc create", room=room, owner=room, fields="membersonly=1")
    s.command("group create", **group, title="Everybody", everybody=True)
    s.command("group add", **group, jid=room)
    new = s.account("newcomer", "home.test")
    b.show("rooms/" + room)
    assert b.texts("tbody td")[:3] == [new.jid, "Member from the next login on", "Everybody"]
    looks_right(b, "family")
    b.dialog("Edit", new.jid, affiliation="outcast")
    assert first_cells(b) == [new.jid] and "Banned" in b.texts("td")
    s.command("domain disable", domain="home.test")


def test_a_room_takes_no_mistyped_address(s, b):
    room, john = new_room(s, "study"), s.account("john.smith")
    b.show("rooms")
    b.press("Create a room")
    b.submit("dialog", room="lost", owner="adda")
    b.says("there is no account adda@")
    assert not s.request("muc info", room="lost" + ROOMS)["ok"]
    b.press("Cancel")
    b.show("rooms/" + room)
    b.press("Add a member")
    for typed, address in ("jon", "jon@" + DOMAIN), ("jon.smith@" + DOMAIN,) * 2:
        b.submit("dialog", jid=typed)
        b.says("there is no account " + address)
    looks_right(b, "member")
    b.submit("dialog", jid="partner.test", isDomain=True)
    b.until("!document.querySelector('dialog')")
    b.dialog("Add a member", jid="john.smith")
    assert affiliations(s, room) == {s.ada.jid: "owner", "partner.test": "member", john.jid: "member"}


def test_the_commands_refuse_a_mistyped_address(s, connect):
    room, _ = new_room(s, "attic"), s.account("jane.doe")

    def code(jid, affiliation, **more):
        return s.request("muc affiliation", room=room, jid=jid, affiliation=affiliation, **more).get("code")

    assert [code("typo@" + DOMAIN, a) for a in ("owner", "admin", "member", "outcast", "none")] == [
        *["not-found"] * 3, None, None]
    assert [code(name, "member") for name in ("bob", "jane.doe", "far.test", "bob@far.test")] == [
        "invalid", "invalid", None, None]
    assert code("jane.do", "owner") == s.request("muc create", room="x" + ROOMS, owner="bob")["code"]
    assert code("future@" + DOMAIN, "member", force=True) is None
    connect(s.ada, server=s).iq("set", "<query xmlns='http://jabber.org/protocol/muc#admin'><item "
                                "affiliation='member' jid='later@%s'/></query>" % DOMAIN, to=room)
    assert set(affiliations(s, room)) == {
        s.ada.jid, "far.test", "bob@far.test", "future@" + DOMAIN, "later@" + DOMAIN}


def test_errors_say_what_to_do(s, b):
    b.show("rooms/" + new_room(s, "porch"))
    b.press("Remove", s.ada.jid)
    b.says("Make somebody else an owner first.")
    b.show("people")
    b.press("Add an account")
    b.submit("dialog", name="mary ann", password=PASSWORD)
    b.says("write it like alice@example.org, without spaces")
    assert "argument" not in b.errors()


def test_unsaved_settings_outlast_other_changes_and_a_dead_link(s, b):
    room, member = new_room(s, "cellar"), s.account()
    typed = "const f = document.querySelector('main form'); return [f.roomname.value, f.roomdesc.value]"
    b.show("rooms/" + room)
    b.run("document.querySelector('[name=roomname]').value = 'Wine'")
    s.command("muc config", room=room, fields="roomdesc=Cool")
    b.dialog("Add a member", jid=member.jid)
    b.says(member.jid)
    assert b.run(typed) == ["Wine", "Cool"]
    b.run("link.fault = 'dead'; link.probeFails = true")
    b.submit("main")
    b.says("may or may not have been done")
    s.command("muc affiliation", room=room, jid=member.jid, affiliation="admin")
    b.run("link.mend(); link.probeFails = false")
    b.until("document.querySelector('tbody').innerText.includes('Administrator')")
    assert b.run(typed) == ["Wine", "Cool"] and "may or may not" in b.errors()


@pytest.mark.parametrize("name", [".", ".."])
def test_a_name_of_dots(s, b, name):
    b.show("groups")
    b.dialog("Create a group", group=name, title="Dots")
    b.until("[...document.links].some((a) => a.textContent == 'Dots' && !a.click())")
    b.dialog("Add a member", jid="ada")
    b.says(s.ada.jid + "\n")
    assert s.command("group show", domain=DOMAIN, group=name)["rows"][0]["jid"] == s.ada.jid
    b.dialog("Remove the group")
    assert s.request("group show", domain=DOMAIN, group=name)["code"] == "not-found"
    s.ctl("webhook", "create", new_room(s, "dots%d" % len(name)), name)
    b.show("webhooks")
    b.dialog("Revoke")
    b.says("There are no webhooks.")


def test_everybody_shows_who_is_left_out(s, b, tmp_path):
    s.command("group create", domain=OTHER, group="all", title="Everybody", everybody=True)
    table = tmp_path / "people.csv"
    table.write_text("user,password\n" + "".join("p%d,%s\n" % (k, PASSWORD) for k in range(7)))
    b.show("health")
    with in_domain(b, OTHER):
        b.show("import")
        b.choose_file(table)
        b.press("Create the new accounts")
        b.says("Accounts that are left out: 2.")
        b.show("health")
        assert "left out: 2" in b.run("return document.querySelector('.notices').textContent")
        import_accounts(s, ["q%02d" % k for k in range(60)], OTHER)
        b.show("groups")
        assert b.texts("td")[:2] == ["Everybody", "5"] and "left out: 62" in b.texts(".notices")[0]
        b.show("groups/%s/all" % OTHER)
        looks_right(b, "everybody")
        b.press("More")
        assert [jid.split("@")[0] for jid in first_cells(b)] == [
            "p5", "p6", *("q%02d" % k for k in range(60))]


def test_a_long_import_shows_its_progress(s, b, tmp_path):
    table = tmp_path / "people.csv"
    table.write_text("user,password\n" + "".join("slow%d,%s\n" % (k, PASSWORD) for k in range(3)))
    b.show("import")
    b.choose_file(table)
    b.run("link.fault = 'slow'")
    b.press("Create the new accounts")
    b.says("Accounts created: 3 of 3")
    looks_right(b, "import")
    b.run("link.mend()")
    b.says("The file holds passwords")
    assert not b.texts("progress")


# ---- people -----------------------------------------------------------------------------------

def test_an_administrator_cannot_lock_herself_out(s, b):
    b.show("people/" + s.ada.jid)
    assert not {"Suspend", "Remove the account"} & set(b.texts("button"))
    b.says("Only another administrator")
    b.show("people/" + s.account().jid)
    assert {"Suspend", "Remove the account"} < set(b.texts("button"))
    b.log_in(s, "account", s.ada)
    b.show("account")
    assert "Remove account" not in b.texts("button")
    b.says("Another administrator has to")
    looks_right(b, "own-account")


def test_an_administrator_cannot_disable_her_own_domain(s, window):
    s.command("domain add", domain="club.test", type="people")
    chair = s.account("chair", "club.test")
    s.command("admin grant", jid=chair.jid)
    window.log_in(s, "console", chair)
    window.show("domains")
    assert "Disable" not in window.texts("button") and "has your account" in window.texts("td")
    s.command("admin revoke", jid=chair.jid)


def test_a_suspended_person_reads_the_reason(s, b):
    bob = s.account()
    b.show("people/" + bob.jid)
    b.press("Suspend")
    b.says("which this person reads")
    b.submit("dialog", reason=MARKUP)
    b.says("This account is suspended")
    for page in "console", "account":
        b.start(s, page)
        b.submit("main", name=bob.jid, password="wrong")
        b.says("Name or password are wrong.")
        b.submit("main", password=bob.password)
        b.says("Your account is suspended. Reason: " + MARKUP)
    looks_right(b, "suspended")
    s.command("account suspend", jid=(silent := s.account()).jid)
    b.submit("main", name=silent.jid, password=silent.password)
    b.until("document.querySelector('[role=alert]').textContent == 'Your account is suspended.'")
    with Api(s.http, basic(bob.jid, "wrong")) as api:
        assert b"suspended" not in api.ask("POST", "/account/session").body


def test_people_are_found_by_their_real_names_and_by_their_state(s, b):
    zoe, max_ = s.account("zm17"), s.account("mm18")
    s.ctl("vcard", "update", zoe.jid, "--name", "Zoë Müller")
    s.ctl("vcard", "update", max_.jid, "--name", "Max Müller")
    s.command("account suspend", jid=max_.jid)
    b.show("people")
    b.submit("main", search="muller zoe")
    assert first_cells(b) == [zoe.jid] and "Zoë Müller" in b.texts("td")
    b.says("Accounts in all: %d" % s.command("account count", domain=DOMAIN)["rows"][0]["count"])
    b.submit("main", search="MÜLL")
    assert first_cells(b) == [max_.jid, zoe.jid]
    looks_right(b, "people")
    b.run("document.querySelector('[name=suspended]').click()")
    assert first_cells(b) == [max_.jid]


def test_a_user_name_is_found_without_its_accents(s, b):
    found = s.account("jürgen")
    b.show("people")
    for text in "jurgen", "JÜRG":
        b.submit("main", search=text)
        assert first_cells(b) == [found.jid]


def test_the_consoles_address_leads_back_to_the_tabs_login(s, window):
    b, url = window, "http://localhost:%d" % s.http  # where the browser obeys Cross-Origin-Opener-Policy
    b.open(url + "/console/")
    b.submit("main", name=s.ada.jid, password=PASSWORD)
    b.says(s.ada.jid)
    for paths in ["/console/"], ["/console/#/people"] * 2, ["/console/"], ["/account/", "/console/"]:
        for path in paths:
            b.open(url + path)
        b.says(s.ada.jid)
        b.reload()
        b.says(s.ada.jid)
    b.press("Log out")
    b.until("!!document.querySelector('[name=password]')")
    b.open(url + "/console/")
    b.until("!!document.querySelector('[name=password]')")
    b.open("about:blank")


def test_back_keeps_the_search(s, b):
    found = s.account("needle")
    b.show("people")
    b.submit("main", search="needle")
    assert first_cells(b) == [found.jid]
    b.run("document.querySelector('td a').click()")
    b.says("Set a password")
    b.run("history.back()")
    b.says("Add an account")
    assert first_cells(b) == [found.jid]
    assert b.run("return document.querySelector('[name=search]').value") == "needle"


def test_reports_are_found_by_a_part(s, b, connect):
    c = connect(s.account("watchful"), server=s)
    report(c, "pest@spam.test", "Cheap PILLS")
    report(c, "troll@rude.test")
    b.show("reports")
    for text, found in (("spam.test", ["pest@spam.test"]), ("pills", ["pest@spam.test"]),
                        ("watchf", ["troll@rude.test", "pest@spam.test"])):
        b.submit("main", search=text)
        b.settle()
        assert b.texts("td:first-child") == found
    page = s.command("blocking reports", domain=DOMAIN, text="watchf", limit=1)
    rest = s.command("blocking reports", domain=DOMAIN, text="watchf", after=page["next"])
    assert [row["about"] for row in page["rows"] + rest["rows"]] == found


def test_devices_marks_this_browser(s, window):
    ann = s.account()
    web_login.log_in(s, ann)
    window.log_in(s, "account", ann)
    web_login.log_in(s, ann)
    window.show("devices")
    assert window.texts("#browsers td:first-child") == [
        "Unknown browser", "Chrome, Linux (this browser)", "Unknown browser"]
    looks_right(window, "devices")

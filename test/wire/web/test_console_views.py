"""The console's views, used over HTTPS by the account that an administrator's invitation has made."""

import base64
import contextlib
import glob
import os
import re
import subprocess
import urllib.parse

import pytest

import mk
from mk import browser, database
from mk.api import Api
from mk.backends import until
from mk.console import Console
from mk.nodes import Nodes
from mk.pebble import Pebble
from mk.server import ROOT

pytestmark = pytest.mark.outside("starts a browser")

DOMAIN = mk.server.DOMAIN
ADA, PASSWORD = "ada@" + DOMAIN, "a long passphrase"
MARKUP = "<img src=x onerror=alert(1)>"
PROBLEMS = "warning", "error"
PLUGINS = os.path.join(ROOT, "plugins")


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "console": {"sample_interval": "1s"}, "upload": {"max_size": "3MB"},
        "invite": {"page": "https://@HOST@/invite/"}}}}})
    server.http, server.https = server.add_http(), server.add_http(tls="direct", xmpp=True)
    server.start()
    server.rooms = server.command("muc service", domain=DOMAIN)["rows"][0]["address"]
    yield server
    server.close()


@pytest.fixture(scope="module")
def window(s):
    if browser.missing():
        pytest.skip("no " + browser.missing())
    token = s.command("invite create", domain=DOMAIN, admin=True)["rows"][0]["token"]
    with Console() as b:
        b.open("https://%s:%d/invite/%s" % (DOMAIN, s.https, token))
        b.run("""document.querySelector('[name=username]').value = 'ada';
                 document.querySelectorAll('[type=password]').forEach((e) => e.value = arguments[0]);
                 document.querySelector('form').requestSubmit()""", PASSWORD)
        s.wait_log(ADA)
        b.says(ADA)
        yield b


@pytest.fixture
def console(s, window):
    window.emulate(1280, 900)
    window.run("document.querySelector('dialog')?.close()")
    if window.texts("header:not([hidden]) #who") != [ADA]:
        window.enter(s, ADA, PASSWORD, s.https, "https")
    return window


def test_all_languages_have_the_same_texts():
    for folder in "console/page", "lib/web-page/lib":
        found = []
        for path in glob.glob(os.path.join(PLUGINS, folder, "texts", "*.js")):
            with open(path) as f:
                found.append({key: set(re.findall(r"{\w+}", text)) for key, text in
                              re.findall(r'(?m)^\t(\w+|".+?"):(.*(?:\n\t\t.*)*)', f.read())})
        assert len(found) > 1 and all(texts == found[0] for texts in found)


def test_a_reload_keeps_the_login_until_the_rights_end(s, window):
    a, console = s.account(), window
    console.enter(s, a.jid, a.password)
    console.says("This account is not an administrator.")
    s.command("admin grant", jid=a.jid)
    console.submit("main")
    console.says("All findings")
    console.reload()
    console.says("All findings")
    assert a.password not in console.run("return JSON.stringify([sessionStorage, localStorage])")
    s.command("admin revoke", jid=a.jid)
    console.go("domains")
    console.says("Your login has ended.")
    assert console.run("return sessionStorage.length") == 0


def test_health_shows_the_findings_of_check_and_plots(s, console):
    problems = [f for f in s.ctl_json("check", "status") if f["status"] in PROBLEMS]
    console.visit("health")
    shown = console.run("return document.querySelector('.notices').textContent")
    for finding in problems:
        assert finding["advice"] in shown
    assert problems and "All is well." not in shown                        # the certificates are self-signed
    assert len(console.texts(".plot")) == 5
    assert re.fullmatch(r"[\d.,]+ ms", console.texts(".figures dd")[1])


def test_accounts(s, console, connect):
    connect(s.account("johanna"), server=s, presence="")
    console.visit("people")
    console.press("Add an account")
    console.submit("dialog", name="johanna", password="x")
    console.says("A password needs at least 8 characters.")
    console.submit("dialog", password=PASSWORD)
    console.says("johanna@%s is registered already" % DOMAIN)
    console.submit("dialog", name="hannes")                                    # the password is still there
    console.says("This account can log in.")
    s.command("account check", jid="hannes@" + DOMAIN, password=PASSWORD)
    console.dialog("Suspend")
    console.visit("people")
    console.submit("main", search="HANN")
    console.until("document.querySelector('tbody').rows.length == 2")
    hannes, johanna = (row.split() for row in console.texts("tbody tr")[:2])
    assert hannes[1:] == ["suspended", "unknown"] and johanna[1] == "online"
    console.visit("people/johanna@" + DOMAIN)
    console.says("127.0.0.1, port")
    console.press("Make a password reset link")
    console.confirm(PASSWORD)
    console.says("/invite/")


def test_an_invitation_into_a_group(s, console, tmp_path):
    console.visit("groups")
    console.dialog("Create a group", group="family", title=MARKUP)
    console.visit("groups/%s/family" % DOMAIN)
    console.says(MARKUP)
    console.dialog("Add a member", jid="ada")
    assert [r["jid"] for r in s.ctl_json("group", "show", DOMAIN, "family")] == [ADA]
    console.dialog("Invite somebody", uses="3")
    made, = (v for v in s.ctl_json("invite", "list", DOMAIN) if v["group"] == "family")
    console.until("document.querySelector('.qr')?.naturalWidth")
    picture = tmp_path / "qr.png"
    picture.write_bytes(base64.b64decode(console.call("GET", console.session + "/screenshot")))
    read = subprocess.run(["zbarimg", "-q", "--raw", "--nodbus", "-Sdisable", "-Sqrcode.enable", picture],
                          capture_output=True, text=True)
    assert (read.stdout.strip(), made["uses"]) == (made["page"], 3)
    console.press("Close")
    console.visit("invitations")
    console.dialog("Revoke", "family")
    assert made not in s.ctl_json("invite", "list", DOMAIN)


def test_a_room_and_its_members(s, console):
    room = "tea@" + s.rooms
    console.visit("rooms")
    console.dialog("Create a room", room="tea", roomname="Tea")
    console.dialog("Add a member", jid=s.account("bob").jid)
    console.dialog("Edit", "bob@", affiliation="admin")
    console.dialog("Edit", "Password", value="sugar")
    console.run("document.getElementById('news').replaceChildren()")
    console.submit("main", roomdesc=MARKUP, moderatedroom=True)
    console.says("Done.")
    info, = s.ctl_json("muc", "info", room)
    assert (info["name"], info["description"]) == ("Tea", MARKUP)
    assert info["members_only"] and info["moderated"] and info["password"] and not info["public"]
    assert [r["value"] for r in s.ctl_json("muc", "config", room) if "whois" in r["field"]] == ["anyone"]
    assert {r["jid"]: r["affiliation"] for r in s.ctl_json("muc", "affiliation", room)} == {
        ADA: "owner", "bob@" + DOMAIN: "admin"}


def test_a_room_is_made_temporary_only_after_a_question(s, console):
    room = "hall@" + s.rooms
    s.ctl("muc", "create", room, ADA)
    console.visit("rooms/" + room)
    console.submit("main", persistentroom=False)
    console.says("with its history")
    assert s.ctl_json("muc", "info", room)[0]["persistent"]
    console.submit("dialog")
    console.says("Create a room")
    assert s.ctl("muc", "info", room, check=False).returncode != 0


def test_announcements_and_reports(s, console, connect):
    c = connect(s.account(), server=s, presence="")
    c.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='pest@%s'><report xmlns='urn:xmpp:reporting:1' "
         "reason='urn:xmpp:reporting:spam'><text>&lt;b>pills</text></report></item></block>" % DOMAIN)
    console.visit("announcements")
    console.dialog("Send an announcement", text="Back at noon")
    c.until(lambda e: mk.text(e, "body") == "Back at noon")
    console.dialog("Edit", text="Welcome")
    console.says("Welcome")
    console.press("Remove")
    console.says("There is none.")
    console.visit("reports")
    console.says("<b>pills")


def test_uploads_and_backups(s, console):
    for name in "old.txt", "new.txt":
        slot, = s.command("upload slot", address=ADA, filename=name, size=5)["rows"]
        url = urllib.parse.urlsplit(slot["put"])
        with Api(s.http) as api:
            assert api.ask("PUT", url.path + "?" + url.query, b"hello").status == 201
    page = s.command("upload list", domain=DOMAIN, user=ADA, limit=1)
    assert page["rows"][0]["url"] == slot["get"]
    assert s.command("upload list", domain=DOMAIN, after=page["next"])["rows"][0]["name"] == "old.txt"
    console.visit("uploads")
    console.dialog("Remove", "old.txt")
    assert [f["name"] for f in s.ctl_json("upload", "list", DOMAIN)] == ["new.txt"]
    console.visit("backups")
    console.says("no backup is recorded")
    color = "return getComputedStyle(document.querySelector('.notices li')).borderLeftColor"
    without_backup = console.run(color)
    console.dialog("Make a backup")
    console.says("the last backup is from")
    assert console.run(color) != without_backup
    console.says(s.ctl_json("backups", "list")[0]["name"])


def test_domains_bans_and_webhooks(s, console):
    console.visit("domains")
    console.dialog("Add a domain", domain="shop.test")
    assert s.ctl_json("domain", "info", "shop.test")[0]["type"] == "people"
    console.dialog("Remove", "shop.test", confirmation="shop.test")
    assert s.request("domain info", domain="shop.test")["code"] == "not-found"
    console.visit("bans")
    console.dialog("Ban an address", address="192.0.2.0/24", minutes="5")
    console.press("Lift", "192.0.2.0/24")
    console.says("No address is banned.")
    s.command("muc create", room="builds@" + s.rooms, owner=ADA)
    console.visit("webhooks")
    console.dialog("Create a webhook", room="builds", name="CI")
    with Api(s.http) as api:
        path = urllib.parse.urlsplit(console.texts(".url")[0]).path
        assert api.ask("POST", path, {"text": "green"}).status < 300
    console.press("Close")
    console.dialog("Revoke", "CI")
    console.says("There are no webhooks.")


def test_settings_and_a_plugin_that_is_off(s, console):
    console.visit("settings/upload")
    console.says("3MB")
    s.ctl("plugin", "stop", "announce")
    try:
        console.reload()
        console.visit("announcements")
        console.says("This page needs the plugin announce.")
        console.says("host_types:\n  people:\n")
    finally:
        s.ctl("plugin", "start", "announce")
    console.visit("announcements")
    console.says("Message of the day")


def test_every_view_fits_a_phone(s, console, connect):
    a = s.account("w" * 60)
    c = connect(a, server=s, presence="")
    c.message("somebody@elsewhere.test", "hello")
    s.command("muc create", room="lounge@" + s.rooms, owner=a.jid)
    console.emulate(340, 700)
    for view in console.views() + ["people/" + a.jid, "rooms/lounge@" + s.rooms, "settings/upload",
                                   "servers/elsewhere.test", "domains/" + DOMAIN]:
        console.visit(view)
        console.run("document.querySelectorAll('details').forEach((d) => d.open = true)")
        assert console.off_screen() == [], view
    assert not [line for line in console.console() if line["source"] in ("javascript", "security")
                and line["level"] == "SEVERE"]


@pytest.mark.heavy
def test_a_cluster(window, connect):
    nodes = Nodes(2)
    for node in nodes.servers:
        node.http = node.add_http(admin_user="root", admin_password="geheim")
        node.config["limits"]["memory"] = "900MB"
    try:
        nodes.start()
        connect(nodes[1].account("far"), server=nodes[1])
        nodes[1].command("backups create")
        window.emulate(1280, 900)
        window.enter(nodes[0], "root", "geheim")
        window.visit("health")
        assert len(window.texts(".plot")) == 10
        window.visit("people")
        assert window.texts("tbody tr")[0].split()[:2] == ["far@" + DOMAIN, "online"]
        window.visit("nodes")
        window.says("alive")
        window.says("Queued stanzas")
        window.says("900 MB")
        window.visit("backups")
        window.dialog("Remove")
        window.says("No backup was made from here.")
    finally:
        nodes.close()


@pytest.mark.heavy
def test_the_administrator_of_the_listener_gets_in_while_storage_is_down(window):
    with contextlib.closing(database.of("pgsql")) as db:
        server = mk.Server({"storage": {"default": "pgsql", "backends": {"pgsql": db.settings_for("down")}}})
        server.http = server.add_http(admin_user="root", admin_password="geheim")
        with contextlib.closing(server):
            server.start()
            db.stop()
            window.enter(server, "root", "geheim")
            window.says("storage · pgsql")
            assert window.run("return sessionStorage.length") == 0
            db.start()


@pytest.mark.heavy
def test_all_is_well_with_a_certificate_by_acme(window, make_server):
    with contextlib.closing(Pebble()) as ca:
        ca.start().point(DOMAIN)
        server = make_server(start=False)
        server.config["domains"] = {DOMAIN: {"type": "people"}}
        server.config["host_types"] = {"people": {"plugins": {"console": {}, "http-api": {}, **ca.plugins()}}}
        server.add_http(port=ca.tls_port, tls="direct")
        server.http = server.add_http(admin_user="root", admin_password="geheim")
        server.start()
        until(lambda: [r["state"] for r in server.command("acme status").get("rows", [])] == ["valid"], 90)
        problems = [f for f in server.command("check", local=True)["rows"] if f["status"] in PROBLEMS]
        assert {f["check"] for f in problems} <= {"disk", "clock"}, problems   # these depend on the machine
        window.enter(server, "root", "geheim")
        window.says(problems[0]["advice"] if problems else "All is well.")
        for view in window.views():
            window.visit(view)
        first = server.ctl_json("certificate", "list")[0]["serial"]
        window.visit("certificates")
        window.dialog("Renew now")
        until(lambda: server.ctl_json("certificate", "list")[0]["serial"] != first, 90)

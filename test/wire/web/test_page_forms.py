"""Each form of the console and the account page: on a dead link, refused, sent twice, and with a lost answer.

Afterwards the page must show what a fresh one shows. A new form can't be left out: the table needs a row for
each changing request in the pages' source, and for each button of the views that it visits.
test_pages_tell_the_truth.py does the same for the one form of invitations.
"""

import base64
import collections
import contextlib
import dataclasses
import itertools
import pathlib
import re
import time

import pytest

import mk
from mk import push
from mk.api import code_of
from mk.backends import until
from mk.fast import Device
from mk.muc import Room
from mk.pebble import Pebble
from mk.server import DOMAIN
from support import device_passwords, web_login
from support.pages import PASSWORD, Pages, import_accounts, report, upload

pytestmark = pytest.mark.outside("starts a browser")

PLUGINS = pathlib.Path(mk.server.ROOT, "plugins")
PICTURE = base64.b64decode("R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7")
ENDED = "Your login has ended"
numbers = itertools.count(1)


@dataclasses.dataclass
class Form:
    """Texts may have the {fields} of a Case."""
    source: str                 # "FILE METHOD"; with " again" if an earlier row has the same line of source
    view: str
    press: str                  # a button, or a selector with "=VALUE"
    needs: str = ""             # methods of Case, which run first
    row: str = ""
    values: dict | None = None  # for the form that the button opens, or belongs to
    lost: str = ""              # what the page says after a lost answer, if it can't just be drawn again
    done: str = ""              # likewise after a success
    refusal: str = "nonsense"   # in its error; by default the name of the argument that was refused


ACCOUNT, ROOM, GROUP = "people/{user}", "rooms/{room}", "groups/%s/{n}" % DOMAIN
CONSOLE = [
    Form("people POST", "people", "Add an account", values={"name": "{n}", "password": PASSWORD}),
    Form("account POST", ACCOUNT, "Add an account", values={"password": PASSWORD}),
    Form("account POST", "people/x@{n}.test", "Enable", "domain disabled"),
    Form("account POST", ACCOUNT, "End all logins", "account session"),
    Form("account POST", ACCOUNT, "Trace its stanzas", "account"),
    Form("account POST again", ACCOUNT, "Trace no longer", "account"),
    Form("account PUT", ACCOUNT, "Suspend", "account", values={"reason": "late"}),
    Form("account PUT", ACCOUNT, "Set a password", "account", values={"password": PASSWORD}),
    Form("account DELETE", ACCOUNT, "Let it log in again", "account suspended"),
    Form("account DELETE", ACCOUNT, "End", "account session"),
    Form("account DELETE", ACCOUNT, "Remove the account", "account", values={"confirmation": "{user}"}),
    Form("import POST", "import", "Create the new accounts", "table", lost="may or may not",
         done="New accounts: 1."),
    Form("import POST", "import", "Create the new accounts", "full_group table", lost="may or may not",
         done="left out"),
    Form("invitations POST", "invitations", "Invite somebody", values={"username": "{n}"}),
    Form("invitations POST", "invitations", "Make a password reset link", "account", values={"name": "{n}"}),
    Form("invitations DELETE", "invitations", "Revoke", "invitation", "{n}"),
    Form("groups POST", "groups", "Create a group", values={"group": "{n}"}),
    Form("groups PUT", GROUP, "Add a member", "account group", values={"jid": "{n}"}),
    Form("groups PUT again", GROUP, "Add a room", "group room", values={"jid": "{n}"}),
    Form("groups DELETE", GROUP, "Remove", "account group in_group", "{user}"),
    Form("groups DELETE", GROUP, "Remove the group", "group"),
    Form("administrators PUT", "administrators", "Add an administrator", "account", values={"name": "{n}"}),
    Form("administrators DELETE", "administrators", "Remove the rights", "account administrator", "{user}"),
    Form("second-factor DELETE", "administrators", "Remove the second factor", "account administrator code",
         "{user}"),
    Form("second-factor POST", "administrators", "Set up a second factor"),
    Form("second-factor PUT", "administrators", "Enable", "account administrator new_code",
         values={"code": "{code}"}, lost="This needs your second factor", done="You need a code",
         refusal="The code is wrong"),
    Form("rooms POST", "rooms", "Create a room", values={"room": "{n}"}),
    Form("room PUT", ROOM, "Add a member", "account room", values={"jid": "{user}"}),
    Form("room PUT again", ROOM, "Edit", "account room member", "{user}", {"affiliation": "admin"}),
    Form("room PUT again", ROOM, "Remove", "account room member", "{user}"),
    Form("room PATCH", ROOM, "Save", "room", values={"roomname": "Tea", "moderatedroom": True}),
    Form("room PATCH again", ROOM, "Edit", "room", "Password", {"value": "sugar"}),
    Form("room PATCH", ROOM, "Make the room temporary", "room unticked"),
    Form("room DELETE", ROOM, "Remove", "account room session occupant", "nick"),
    Form("room DELETE", ROOM, "Destroy the room", "room"),
    Form("announcements POST", "announcements", "Send an announcement", values={"text": "{n}"}),
    Form("announcements PUT", "announcements", "Edit", values={"text": "{n}"}),
    Form("announcements DELETE", "announcements", "Remove", "motd"),
    Form("announcements POST", "announcements", "End", "broadcast", "{n}"),
    Form("announcements DELETE", "announcements", "Remove", "broadcast broadcast_ended", "{n}"),
    Form("uploads DELETE", "uploads", "Remove", "account file", "{n}.txt"),
    Form("uploads DELETE", "uploads", "Remove a file by its URL", "account file", values={"url": "{url}"}),
    Form("webhooks POST", "webhooks", "Create a webhook", "room", values={"room": "{n}", "name": "{n}"}),
    Form("webhooks DELETE", "webhooks", "Revoke", "room webhook", "{room}"),
    Form("bans POST", "bans", "Ban an address", values={"address": "{ip}"}),
    Form("bans DELETE", "bans", "Lift", "ban", "{ip}"),
    Form("blocked PUT", "servers", "Block a server", values={"domain": "{n}.test"}),
    Form("blocked PUT again", "reports", "Block its server", "account session report", "{n}.test"),
    Form("blocked DELETE", "servers", "Lift", "blocked", "{n}.test"),
    Form("servers POST", "servers/{n}.test", "Reset the connection"),
    Form("domains POST", "domains", "Add a domain", values={"domain": "{n}.test"}),
    Form("domains POST", "domains", "Disable", "domain", "{n}.test"),
    Form("domains POST", "domains", "Enable", "domain disabled", "{n}.test"),
    Form("domains DELETE", "domains", "Remove", "domain", "{n}.test", {"confirmation": "{n}.test"}),
    Form("certificates POST", "certificates", "Read the files again"),
    Form("certificates POST", "certificates", "Renew now", "acme", DOMAIN, lost="Renew now", done="Done."),
    Form("backups POST", "backups", "Make a backup", "no_backup", values={"all": False}),
    Form("backups DELETE", "backups", "Remove", "no_backup backup"),
    Form("settings POST", "settings", "Reload the configuration", "new_setting"),
    Form("health POST", "health", "Check now, with DNS and the network"),
    Form("log PUT", "log", "main select=debug", "log_level"),
]
ACCOUNT_PAGE = [
    Form("device-passwords POST", "devices", "Add a device", values={"device": "Phone"}),
    Form("devices DELETE", "devices", "Remove", "device", "Phone"),
    Form("devices DELETE again", "devices", "End login", "other_browser", "Unknown"),
    Form("devices DELETE again", "devices", "Disconnect", "session"),
    Form("devices DELETE again", "devices", "Revoke", "saved_login"),
    Form("devices DELETE again", "devices", "Revoke", "token", "{n}"),
    Form("devices DELETE again", "devices", "Remove", "session push"),
    Form("devices DELETE again", "devices", "Revoke all refresh tokens"),
    Form("devices POST", "devices", "End all logins", lost=ENDED, done="All of your logins have ended"),
    Form("profile PUT", "profile", "Save", values={"fn": "Ann"}),
    Form("profile PUT again", "profile", "[type=file]={picture}"),
    Form("profile PUT again", "profile", "Remove picture", "picture"),
    Form("history PUT", "history", "Change retention", values={"days": "7"}),
    Form("history DELETE", "history", "Delete the whole history", "message"),
    Form("history DELETE again", "history", "Delete", "message", "ada@"),
    Form("files DELETE", "files", "Delete", "file"),
    Form("invitations POST", "invitations", "Invite somebody"),
    Form("invitations DELETE", "invitations", "Revoke", "own_invitation"),
    Form("account PUT", "account", "Change password", lost=ENDED, done="has been changed",
         values={"current": PASSWORD, "password": "another one", "again": "another one"}),
    Form("account DELETE", "account", "Remove account", lost=ENDED, done="has been removed"),
]
TABLE = {"console": CONSOLE, "account": ACCOUNT_PAGE}
# Requests that are no form of their own: a preview, and the check after a backup.
NO_FORM = {"console": ["settings POST", "backups POST"], "account": []}
# The last one sends the same as "Set up a second factor".
OTHER_BUTTONS = {"Search", "More", "Look", "Pause", "Refresh", "Show", "Copy", "Why is a server not reached?",
                 "Change to another app"}


@pytest.mark.parametrize("page, folder", [("console", "console"), ("account", "account-page")])
def test_the_table_has_each_changing_request(page, folder):
    in_source = [path.stem + " " + method for path in (PLUGINS / folder / "page").rglob("*.js")
                 for method in re.findall(r'"(POST|PUT|PATCH|DELETE)"', path.read_text())]
    in_table = [f.source for f in TABLE[page] if not f.source.endswith(" again")] + NO_FORM[page]
    assert collections.Counter(in_source) == collections.Counter(in_table)
    assert (PLUGINS / "invite/html.c").read_text().count("<form") == 1


@pytest.fixture(scope="module")
def s():
    server = mk.Server(device_passwords.config(more={
        "http-api": {"accounts": True}, "mam": {"user_deletion": True}, "groups": {"max_members": 2},
        "invite": {"page": "https://@HOST@/invite/", "accounts": True}}))
    server.http = server.add_http()
    with contextlib.closing(server.start()), contextlib.ExitStack() as server.others:
        server.ada = server.account("ada", password=PASSWORD)
        server.command("admin grant", jid=server.ada.jid)
        yield server


@pytest.fixture(scope="module")
def b():
    with Pages() as window:
        yield window


class Case:
    """Fresh names for one use of a form, and what it may need."""

    def __init__(self, s, b, connect, folder):
        k = next(numbers)
        n = "n%04d" % k
        self.s, self.b, self.connect, self.folder, self.n = s, b, connect, folder, n
        self.user, self.jid, self.who, self.then = n + "@" + DOMAIN, n + "@conference." + DOMAIN, s.ada, None
        self.fields = {"n": n, "user": self.user, "room": self.jid, "ip": "2001:db8:%x::/48" % k,
                       "picture": folder / "picture.gif"}
        self.fields["picture"].write_bytes(PICTURE)

    def account(self):
        self.person = self.s.account(self.n, password=PASSWORD)

    def session(self):
        self.client = self.connect(self.person, server=self.s)

    def saved_login(self):
        Device(self.connect, self.person, server=self.s).password()

    def push(self):
        push.enable(self.client)

    def device(self):
        device_passwords.add(self.s, self.person)

    def other_browser(self):
        web_login.log_in(self.s, self.person)

    def occupant(self):
        Room(self.jid).join(self.client, "nick")

    def report(self):
        report(self.client, "pest@%s.test" % self.n)

    def file(self):
        self.fields["url"] = upload(self.s, self.user, self.n + ".txt")

    def broadcast(self):
        import_accounts(self.s, ["crowd%d" % k for k in range(40)])
        made = self.s.request("announce broadcast", domain=DOMAIN, name=self.n, text="Hello", rate=1)
        self.fields["id"] = made["rows"][0]["id"]

    def full_group(self):
        if not hasattr(self.s, "is_full"):
            self.s.command("domain add", domain="full.test", type="people")
            self.s.command("group create", domain="full.test", group="all", everybody=True)
            import_accounts(self.s, "abc", "full.test")
            self.s.is_full = True
        self.who = self.s.account(self.n, "full.test", PASSWORD)
        self.s.command("admin grant", jid=self.who.jid)

    def table(self):
        (self.folder / "people.csv").write_text("user,password\nnew%s,%s\n" % (self.n, PASSWORD))
        self.then = lambda: self.b.choose_file(self.folder / "people.csv")

    def unticked(self):
        self.then = lambda: self.b.submit("main", persistentroom=False)

    def new_code(self):
        def prepare():
            self.b.press("Set up a second factor")
            self.b.confirm(PASSWORD)
            secret = self.b.until("document.querySelector('.url')?.textContent")
            self.fields["code"] = code_of(secret.replace(" ", ""), time.time())

        self.who, self.then = self.person, prepare

    def no_backup(self):
        for row in self.s.command("backups list").get("rows", []):
            self.s.ctl("backups", "remove", row["name"])

    def new_setting(self):
        self.s.config["limits"]["stanza_rate"] = 100000 + next(numbers)
        self.s.write_config()

    def acme(self):
        """A server of its own."""
        ca = self.s.others.enter_context(contextlib.closing(Pebble()))
        ca.start().point(DOMAIN)
        s = self.s = self.s.others.enter_context(contextlib.closing(mk.Server({})))
        s.config["domains"] = {DOMAIN: {"type": "people"}}
        s.config["host_types"] = {"people": {"plugins": {
            "console": {}, "http-api": {"accounts": True}, "admin": {}, "adhoc": {}, **ca.plugins()}}}
        s.add_http(port=ca.tls_port, tls="direct")
        s.http = s.add_http()
        s.start().command("admin grant", jid=s.account("ada", password=PASSWORD).jid)
        until(lambda: [r["state"] for r in s.command("acme status").get("rows", [])] == ["valid"], 90)

    COMMANDS = {
        "suspended": "account suspend {user}", "administrator": "admin grant {user}",
        "code": "admin code {user}", "invitation": "invite create DOMAIN --username {n}",
        "own_invitation": "invite own-create {user}", "group": "group create DOMAIN {n}",
        "in_group": "group add DOMAIN {n} {user}", "room": "muc create {room} ada@DOMAIN",
        "member": "muc affiliation {room} {user} member", "motd": "announce motd-set DOMAIN {n}",
        "broadcast_ended": "announce broadcast-end DOMAIN {id}", "webhook": "webhook create {room} {n}",
        "ban": "login-bans add {ip}", "blocked": "s2s block {n}.test", "domain": "domain add {n}.test people",
        "disabled": "domain disable {n}.test", "backup": "backups create", "log_level": "log level info",
        "token": "api-token create {n} --user {user}",
        "message": "message write ada@DOMAIN {user} --text hello",
        "picture": "vcard set {user} <vCard\txmlns='vcard-temp'><PHOTO><TYPE>image/gif</TYPE><BINVAL>"
                   + base64.b64encode(PICTURE).decode() + "</BINVAL></PHOTO></vCard>"}

    def fill(self, text):
        return text.format_map(self.fields) if isinstance(text, str) else text

    def open(self, page, form):
        if page == "account":
            self.account()
            self.who = self.person
        for need in form.needs.split():
            if need in self.COMMANDS:
                self.s.ctl(*self.fill(self.COMMANDS[need]).replace("DOMAIN", DOMAIN).split(" "))
            else:
                getattr(self, need)()
        self.b.log_in(self.s, page, self.who)
        self.b.show(self.fill(form.view))
        buttons = self.b.run("return [...document.querySelectorAll('main button')].map((b) => b.textContent)")
        assert set(buttons) <= {f.press for f in TABLE[page]} | OTHER_BUTTONS
        if self.then:
            self.then()

    def send(self, form, fault=None):
        """Clicks twice, and presses Enter. Gives the changes that the server has accepted."""
        b, values = self.b, {name: self.fill(value) for name, value in (form.values or {}).items()}
        b.settle()
        b.run("link.fault = arguments[0]; link.changes = []; window.news.replaceChildren()", fault)
        selector, _, value = self.fill(form.press).rpartition("=")
        if selector == "[type=file]":
            b.choose_file(value)
        elif selector:
            b.run("const e = document.querySelector(arguments[0]); e.value = arguments[1];"
                  "e.dispatchEvent(new Event('change'))", selector, value)
        else:
            problem = b.run(SEND, form.press, self.fill(form.row), values)
            assert not problem, (problem, b.texts("main"))
        while b.until(ENDS) == "password":
            b.confirm(PASSWORD)
        return b.run("return link.changes")


SEND = """const [text, row, values] = arguments, dialog = () => document.querySelector('dialog form');
    const button = [...document.querySelectorAll('main button')].find((b) => b.textContent == text &&
        (b.closest('tr') ?? b).textContent.includes(row));
    if (!dialog() && !button)
        return 'no such button';
    if (!dialog() && !button.form)
        button.click(), button.click();
    const form = dialog() ?? button.form;
    if (form && !(form.current && !values.current)) {
        for (const [name, value] of Object.entries(values))
            form.elements[name][typeof value == 'boolean' ? 'checked' : 'value'] = value;
        form.querySelector('button').click();
        form.querySelector('button').click();
        form.requestSubmit();
    }"""
ENDS = """new Promise((resolve) => { const before = link.started; setTimeout(() => resolve(
    link.open == link.waiting.length && link.started == before && (document.querySelector(
        'dialog[aria-label^=Confirm] form:has([name=current]) button:first-of-type:enabled') ? 'password'
        : !document.querySelector('form button:disabled'))), 40) })"""
# Without what changes by itself.
SHOWN = """const copy = document.querySelector('main').cloneNode(true), withInput = arguments[0];
    copy.querySelectorAll('.log, .plots, .figures, form [role=alert]').forEach((e) => e.remove());
    return [copy.textContent.replace(/\\d+ seconds?|\\d+ of \\d+/g, ''), ...[...document.querySelectorAll(
        withInput ? 'main :is(input, select)' : 'main select:not([name])')].map((e) =>
            e.type == 'checkbox' ? e.checked : e.value)]"""


def agrees(b):
    b.run("link.mend()")
    b.settle()
    shown = b.run(SHOWN, True)
    b.show(b.run("return location.hash.slice(2)"))
    assert shown == b.run(SHOWN, True)


@pytest.mark.parametrize("page, form", [pytest.param(page, form, id="%s-%s-%s" % (
    page, form.source.split()[0], "_".join(form.press.split() + form.needs.split()[-1:])))
    for page, forms in TABLE.items() for form in forms])
def test_a_form(s, b, connect, tmp_path, page, form):
    method = form.source.split()[1]
    case = Case(s, b, connect, tmp_path)
    case.open(page, form)
    b.settle()
    before = b.run(SHOWN, False)
    for fault, words in ("dead", "does not answer"), ("refused", form.refusal):
        assert case.send(form, fault) == []
        assert words in b.errors() and "Done" not in b.errors()
        b.run("link.mend()")
        b.settle()
        assert words in b.errors()
        if "table" not in form.needs:
            assert b.run(SHOWN, False) == before

    changes = case.send(form)
    assert changes[0].startswith(method) and len(changes) == len(set(changes)), (changes, b.errors())
    assert not b.texts("[role=alert].bad:not(:empty)")
    if form.done:
        b.says(form.done)
    else:
        agrees(b)

    case = Case(s, b, connect, tmp_path)
    case.open(page, form)
    assert len(case.send(form, "lost")) == 1 and "may or may not" in b.errors()
    if form.lost:
        b.run("link.mend()")
        b.says(form.lost)
    else:
        agrees(b)


@pytest.mark.parametrize("page", TABLE)
def test_a_login_form(s, b, page):
    b.start(s, page)
    for fault, password, words in ("dead", PASSWORD, "does not answer"), (None, "wrong", "are wrong"):
        b.run("link.mend(); link.fault = arguments[0]", fault)
        b.submit("main", name=s.ada.jid, password=password)
        b.says(words)
    b.run(SEND, "Log in", "", {"password": PASSWORD})
    b.says(s.ada.jid)
    assert len(b.run("return link.changes")) == 1


def test_an_error_is_shown_although_its_dialog_was_closed(s, b):
    b.log_in(s, "console", s.ada)
    b.show("people")
    b.press("Add an account")
    b.run("link.fault = 'slow'")
    b.submit("dialog", name="ada", password=PASSWORD)
    b.press("Cancel")
    b.until("link.waiting.length && !document.querySelector('dialog')")
    b.run("link.mend()")
    b.says("is registered already")

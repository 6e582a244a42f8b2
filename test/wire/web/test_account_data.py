"""History, files, profile and invitations on the account page: in a browser, by keyboard alone."""

import base64
import contextlib

import pytest

import mk
from mk import axe, browser, keyboard
from mk.console import Console
from mk.keyboard import ENTER, fill, press
from mk.light import Light
from support import upload
from support.history import SETTINGS, items
from support.tombstones import archive, say, send

pytestmark = pytest.mark.real_time("starts chromedriver")
MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture(scope="module")
def s():
    server = mk.Server(SETTINGS)
    server.http = server.add_http()
    with contextlib.closing(server.start()):
        yield server


class Page(Console):
    def visit(self, s, account, view):
        self.open("http://%s:%d/account/lib/icon.svg" % (s.domain, s.http))
        self.run("localStorage.clear()")
        self.open("http://%s:%d/account/#/%s" % (s.domain, s.http, view))
        fill(self, "User name", account.user + keyboard.TAB + account.password + ENTER)

    def shows(self, text):
        self.until("(window.seen = document.body.innerText).includes(%r) && "
                   "!document.querySelector('dialog, [aria-busy]')" % text)

    def confirm(self, account):
        fill(self, "Password", account.password + ENTER)

    def audit(self):
        axe.check(self)
        assert self.off_screen() == [] and not self.run("return !!document.querySelector('[onerror]')")


@pytest.fixture(scope="module")
def page():
    if browser.missing():
        pytest.skip("no " + browser.missing())
    with Page() as p:
        p.emulate(360, 740)
        yield p


def test_history(s, connect, page):
    a, b, c = (connect(s.account(), server=s, presence="") for _ in range(3))
    room = Light(s, s.account, connect).room(a, b)
    say(a, room.jid, "ours")
    send(a, b.bare, "one")
    send(a, c.bare, "two")
    page.visit(s, a.account, "history")
    page.shows("the server's backups")
    page.audit()
    press(page, "Delete", row=b.bare)
    assert page.texts(":focus") == ["Cancel"]
    press(page, "Delete")
    keyboard.reach(page, "Password")
    assert archive(a) == ["one", "two"]
    page.confirm(a.account)
    page.shows("have been deleted")
    assert archive(a) == ["two"] and archive(b) == ["one"]
    assert page.run("return document.activeElement.id") == "main"
    assert page.run("return document.querySelector('#news').offsetWidth > innerWidth / 2")
    assert page.texts("header a[href='/']") == ["Meerkat"]

    press(page, "Change retention", row=c.bare)
    fill(page, "Retention", "7")
    page.audit()
    press(page, "Save")
    page.shows("7 days")
    press(page, "Delete the whole history")
    press(page, "Delete")
    page.shows("have been deleted")
    assert archive(a) == []
    page.shows(c.bare)

    press(page, room.jid)
    page.shows("for all members")
    assert page.texts("#news p") == []
    press(page, "Change retention")
    fill(page, "Retention", "30")
    press(page, "Save")
    page.shows("30 days")
    press(page, "Delete the whole history")
    press(page, "Delete")
    page.until("!document.querySelector('dialog, #deleting')")
    assert archive(b, room.jid) == []


@pytest.mark.heavy
def test_files_and_invitations(s, connect, page):
    a = connect(s.account(), server=s)
    paths = [upload.upload(s, a, b"12345", name) for name in ("a.png", MARKUP)]
    page.visit(s, a.account, "files")
    page.shows("onerror")
    page.audit()
    press(page, "Delete", row=".png")
    press(page, "Delete")
    page.confirm(a.account)
    page.shows("Done.")
    assert [upload.get(s, path).status for path in paths] == [404, 200]

    press(page, "Menu")
    press(page, "Invitations")
    press(page, "Invite somebody")
    page.shows("Revoke")
    page.shows(*items(s, a, "/accounts/%s/invitations" % a.bare, "link"))
    page.audit()
    press(page, "Revoke")
    page.shows("None")


@pytest.mark.heavy
def test_name_and_picture(s, connect, page, tmp_path):
    def published(node):
        return mk.to_str(a.iq("get", "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='%s'/>"
                              "</pubsub>" % node))

    def choose(name, content):
        (tmp_path / name).write_bytes(content)
        keyboard.reach(page, "Choose a new picture")
        element, = page.run("return document.activeElement").values()
        page.call("POST", "%s/element/%s/value" % (page.session, element), {"text": str(tmp_path / name)})

    a = connect(s.account(), server=s)
    s.command("vcard set", user=a.bare, vcard="<vCard xmlns='vcard-temp'><TITLE>Cook</TITLE></vCard>")
    page.visit(s, a.account, "profile")
    fill(page, "Your name", MARKUP + ENTER)
    page.shows("Done.")
    assert "onerror" in published("http://jabber.org/protocol/nick")
    choose("text.png", b"no picture")
    page.shows("can't read that file")
    choose("screen.png", base64.b64decode(page.call("GET", page.session + "/screenshot")))
    page.until("document.querySelector('#picture img')?.naturalWidth == 192")
    page.audit()
    assert "image/jpeg" in published("urn:xmpp:avatar:metadata")
    press(page, "Remove picture")
    page.until("!document.querySelector('#picture img')")
    vcard = mk.child(a.iq("get", "<vCard xmlns='vcard-temp'/>"), "vCard")
    assert {mk.name(e): e.text for e in vcard} == {"TITLE": "Cook", "FN": MARKUP, "NICKNAME": MARKUP}

"""Device passwords on the account page, at phone size and by keyboard."""

import contextlib

import pytest

import mk
from mk import axe, browser, keyboard, push
from mk.fast import Device
from support.device_passwords import attempt, config, rows
from support.web_login import call, chat_account, log_in

MARKUP = "<img src=x onerror=alert(1)>"
ROWS = "section:not(#browsers) tbody tr"


@pytest.mark.outside("starts a browser")
def test_a_device_has_one_row_and_one_button(connect):
    if browser.missing():
        pytest.skip("no " + browser.missing())
    s = mk.Server(config(more={"http-api": {"accounts": True}, "webchat": {}}))
    s.http = s.add_http()
    url = "http://%s:%d/account/" % (s.domain, s.http)
    with contextlib.closing(s.start()), browser.Browser() as b:
        ann = s.account()
        b.emulate(360, 740)
        b.open(url)
        keyboard.fill(b, "User name", ann.user)
        keyboard.fill(b, "Password", ann.password + keyboard.ENTER)
        keyboard.press(b, "Add a device")
        keyboard.fill(b, "Name of the device", MARKUP + keyboard.ENTER)
        phone = mk.Account(ann.user, ann.domain, b.until("document.querySelector('dialog code')?.innerText"))
        axe.check(b)
        keyboard.press(b, "Close")

        Device(connect, phone, server=s).password()
        c = connect(phone, server=s)
        push.enable(c)
        b.run("dispatchEvent(new Event('hashchange'))")
        b.until("document.body.innerText.includes('Logged in now')")
        shown, = b.run("return [...document.querySelectorAll('%s')].map(r => r.innerText)" % ROWS)
        assert MARKUP in shown and b.run("return document.documentElement.scrollWidth") <= 360
        keyboard.press(b, "Remove")
        b.until("!!document.querySelector('dialog')")
        keyboard.press(b, "Remove")
        b.until("document.activeElement.name == 'current'")
        keyboard.write(b, ann.password + keyboard.ENTER)
        c.expect_stream_error("not-authorized")
        b.until("!document.querySelector('dialog, %s')" % ROWS)
        assert attempt(s, phone) == "not-authorized" and rows(s, "push list", ann) == []

        lost = log_in(s, ann)
        tab = connect(chat_account(s, lost), server=s)
        b.run("dispatchEvent(new Event('hashchange'))")
        b.until("document.querySelectorAll('#browsers tbody tr').length == 2")
        assert not b.run("return document.querySelectorAll('%s').length" % ROWS)
        b.run("document.querySelector('#browsers tbody button').click()")
        b.until("!!document.querySelector('dialog')")
        keyboard.press(b, "End login")
        tab.expect_stream_error("not-authorized")
        b.until("document.querySelectorAll('dialog, #browsers tbody tr').length == 1")
        assert "Chrome, Linux" in b.run("return document.querySelector('#browsers').innerText")
        assert call(s, lost, "POST", "/chat/password")[0] == 401

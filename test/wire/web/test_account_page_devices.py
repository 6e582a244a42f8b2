"""Device passwords on the account page, at phone size and by keyboard."""

import contextlib

import pytest

import mk
from mk import axe, browser, keyboard, push
from mk.fast import Device
from support.device_passwords import attempt, config, rows

MARKUP = "<img src=x onerror=alert(1)>"


@pytest.mark.outside("starts a browser")
def test_a_device_has_one_row_and_one_button(connect):
    if browser.missing():
        pytest.skip("no " + browser.missing())
    s = mk.Server(config(more={"http-api": {"accounts": True}}))
    url = "http://%s:%d/account/" % (s.domain, s.add_http())
    with contextlib.closing(s.start()), browser.Browser() as b:
        ann = s.account()
        b.emulate(360, 740)
        b.open(url)
        keyboard.fill(b, "User name", ann.user)
        keyboard.fill(b, "Password", ann.password + keyboard.ENTER)
        keyboard.press(b, "Add a device")
        keyboard.fill(b, "Name of the device", MARKUP + keyboard.ENTER)
        b.until("document.activeElement.name == 'current'")
        keyboard.write(b, ann.password + keyboard.ENTER)
        phone = mk.Account(ann.user, ann.domain, b.until("document.querySelector('dialog code')?.innerText"))
        axe.check(b)
        keyboard.press(b, "Close")

        Device(connect, phone, server=s).password()
        c = connect(phone, server=s)
        push.enable(c)
        b.run("dispatchEvent(new Event('hashchange'))")
        b.until("document.body.innerText.includes('Logged in now')")
        shown, = b.run("return [...document.querySelectorAll('tbody tr')].map(r => r.innerText)")
        assert MARKUP in shown and b.run("return document.documentElement.scrollWidth") <= 360
        keyboard.press(b, "Remove")
        b.until("!!document.querySelector('dialog')")
        keyboard.press(b, "Remove")
        c.expect_stream_error("not-authorized")
        b.until("!document.querySelector('dialog, tbody tr')")
        assert attempt(s, phone) == "not-authorized" and rows(s, "push list", ann) == []

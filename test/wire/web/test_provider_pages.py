"""The pages in a browser, for a user of a mock OpenID provider."""

import contextlib
from urllib.parse import parse_qsl, urlencode

import pytest

from mk import browser
from mk.console import Console
from support.oidc import Provider, config

pytestmark = pytest.mark.outside("starts a browser")
BUTTON = "Log in with Example"


def at_provider(b, provider, subject):
    b.press(BUTTON)
    query = dict(parse_qsl(b.until("location.pathname == '/authorization' && location.search.slice(1)")))
    b.run("location.assign(arguments[0])",
          query["redirect_uri"] + "?" + urlencode(provider.authorize(subject, query)))


def add_phone(b, name="Phone"):
    b.press("Add a device")
    b.submit("dialog", device=name)


def test_only_a_user_with_a_password_is_asked_for_it_again(make_server):
    if browser.missing():
        pytest.skip("no " + browser.missing())
    with contextlib.closing(Provider()) as p, Console() as b:
        s = make_server(config(p.settings(label="Example"), **{"device-passwords": {}}), start=False)
        site = "https://%s:%d" % (s.domain, s.add_http(tls="direct"))
        s.config["host_types"]["people"]["plugins"]["oidc"]["redirect_url"] = site + "/oidc/callback"
        anna, bob = p.person("anna"), s.start().account()
        b.open(site + "/account/#/devices")
        b.says(BUTTON)
        assert not b.run("return document.querySelector('[name=password]').checkVisibility()")
        at_provider(b, p, anna)
        add_phone(b, "Tablet")         # she has only just typed her password
        b.says("Password for Tablet")
        b.reload()
        add_phone(b)
        b.says(BUTTON)
        assert b.texts("dialog [type=password]") == []
        at_provider(b, p, anna)
        b.says("Password for Phone")

        for button, row, done, left in (("Remove", "Phone", "Done.", ["Tablet"]),
                                        ("End all logins", "", "logins have ended", [])):
            b.reload()
            b.press(button, row)
            b.submit("dialog")
            at_provider(b, p, anna)
            b.says(done)
            devices = s.command("device-password list", user="anna@" + s.domain).get("rows", [])
            assert [device["name"] for device in devices] == left

        b.says(BUTTON)
        b.submit("main", name=bob.jid, password=bob.password)
        b.visit("devices")
        add_phone(b, "Tablet")
        b.says("Password for Tablet")
        b.reload()
        add_phone(b)
        b.confirm(bob.password)
        b.until("document.querySelector('dialog code')?.innerText")

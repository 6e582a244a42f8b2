"""The plugin branding: a domain's name, logo, contact and legal links on all pages."""

import contextlib
import json
import re

import pytest

import mk
from mk import axe, keyboard, npm
from mk.console import Console
from mk.http import Http
from mk.server import DOMAIN, OTHER

NAME = "Tea & <i>Biscuits</i> Society of the Upper Valley"
LOGO = (b"<svg xmlns='http://www.w3.org/2000/svg' width='60' height='30'>"
        b"<rect width='60' height='30' fill='teal'/></svg>")
LINKS = ["mailto:help@meerkat.test", "https://meerkat.test/terms?a=\"b\"", "/privacy.html"]


@pytest.fixture(scope="module")
def s(tmp_path_factory):
    root = tmp_path_factory.mktemp("branding")
    (root / "logo.svg").write_bytes(LOGO)
    server = mk.Server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "webchat": {"folder": str(root / "converse")},
        "branding": {"name": NAME, "logo": str(root / "logo.svg"), "contact": "help@meerkat.test",
                     "terms": LINKS[1], "privacy": LINKS[2],
                     "domains": {OTHER.upper(): {"name": "Chess", "contact": "Ann <at> the desk"}}}}}}})
    server.root, server.http = root, server.add_http()
    with contextlib.closing(server.start()):
        yield server


def get(s, path, host=DOMAIN):
    with Http(s.http) as h:
        return h.get(path, host=host)


def invitation(s, domain):
    return "/invite/%s/%s" % (domain, s.command("invite create", domain=domain)["rows"][0]["token"])


def test_each_domain_has_its_own(s):
    for path in "/", invitation(s, DOMAIN), "/invite/unknown":
        page = get(s, path).body.decode()
        assert "Tea &#38; &#60;i" in page and LINKS[0] in page and "?a=&#34;b" in page and "<i>" not in page
    for page in get(s, "/", "chat." + OTHER).body, get(s, invitation(s, OTHER)).body:
        assert b"Chess" in page and b"Ann &#60;at" in page and b"privacy.html" not in page
    assert re.search(rb"Chess</\w+> invites you", get(s, invitation(s, OTHER)).body)
    for a in get(s, "/account/branding.json", OTHER), get(s, "/console/branding.json?domain=" + OTHER):
        assert json.loads(a.body) == {"name": "Chess", "contact": "Ann <at> the desk"}
    logo = get(s, json.loads(get(s, "/chat/branding.json").body)["logo"])
    assert logo.body == LOGO and "sandbox" in logo.get("content-security-policy")
    assert get(s, "/branding/logo?domain=" + OTHER).status == 404


def test_a_reload_applies_settings_and_refuses_wrong_ones(make_server):
    s = make_server({"host_types": {"people": {"plugins": {"branding": {}}}}}, start=False)
    s.http = s.add_http()
    assert b"<footer>" not in get(s.start(), "/").body

    def reload(**settings):
        s.config["host_types"]["people"]["plugins"]["branding"] = settings
        s.write_config()
        return s.request("reload")

    assert "expected https://" in reload(terms="javascript:alert(1)")["error"]
    assert "logo: expected an image" in reload(domains={OTHER: {"logo": "privkey.pem"}})["error"]
    assert reload(name="Chess", logo="missing.png")["ok"] and b"Chess" in get(s, "/").body
    assert "cannot read the logo" in str(s.command("check", local=True))


def shows_it(b, exclude=""):
    b.until("document.querySelector('.brand img')?.naturalWidth == 60")
    assert b.texts(".brand") == [NAME]
    assert b.run("return [...document.querySelectorAll('footer a')].map((a) => "
                 "a.getAttribute('href'))") == LINKS
    keyboard.reach(b, "Privacy notice")
    assert b.run("return document.documentElement.scrollWidth <= innerWidth")
    axe.check(b, exclude)


@pytest.mark.heavy
@pytest.mark.outside("starts a browser")
def test_all_pages_show_it(s):
    s.ctl("webchat", "install", npm.pack(s.build, "converse.js", "14.0.0"), "--folder", s.root / "converse")
    origin, alice = "http://%s:%d" % (DOMAIN, s.http), s.account()
    with Console() as b:
        b.emulate(*axe.SCREENS["phone"])
        for path in "/", invitation(s, DOMAIN):
            b.open(origin + path)
            shows_it(b)
        for path in "/console/", "/account/", "/chat/login":
            b.open(origin + path)
            keyboard.press(b, "Forgot your password?")
            b.says("Ask for a new one: help@meerkat.test")
            shows_it(b)
        b.submit("main", name=alice.jid, password=alice.password)
        keyboard.press(b, "About")
        shows_it(b, exclude="converse-root")
        b.open(origin + "/account/")
        b.says(alice.jid)
        shows_it(b)
        b.open(origin + "/chat/?direct")
        b.says("Forgot your password?")
        shows_it(b, exclude="converse-login-form, converse-brand-logo")

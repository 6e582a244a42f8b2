"""Invitations on the web, invitations of administrators, password reset links and QR codes."""

import re
import subprocess
import time
import urllib.parse
import xml.etree.ElementTree as ET

import pytest

import mk
from mk import browser
from mk.api import Api, basic
from mk.blocking import condition
from mk.http import Http
from mk.pubsub import Node, items
from mk.server import DOMAIN

GOOD = "correct horse+&=ü"


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "invite": {"page": "https://@HOST@/invite/"}, "http-api": {"accounts": True},
        "register": {"without_tls": True, "password_strength": 40, "deny_from": ["127.0.0.9"]},
        "admin": {"domain_administrators": ["anna@" + DOMAIN]}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.start()
    server.anna = server.account("anna")
    yield server
    server.close()


def invite(s, **args):
    return s.command("invite create", domain=s.domain, **args)["rows"][0]["token"]


def reset(s, account):
    return s.command("invite reset", jid=account.jid)["rows"][0]["token"]


def get(s, token, **headers):
    with Http(s.http) as h:
        return h.get("/invite/" + token, **headers)


def post(s, token, username="", password=GOOD, repeat=None, source=None, **more):
    body = urllib.parse.urlencode(
        {"username": username, "password": password, "repeat": repeat or password, **more})
    with Http(s.http, source=source) as h:
        h.send("POST /invite/%s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s" % (
            token, s.domain, len(body), body))
        return h.answer()


def api(s, who, method, path, body=None):
    with Api(s.http, who if isinstance(who, str) else basic(who.jid, who.password)) as call:
        return call(method, "/api/v1" + path, body)


def token_in(answer):
    assert answer[0] < 300, answer
    return answer[1]["items"][0]["token"]


def bearer(s, **limits):
    return "Bearer " + s.request("api-token create", name="t", **limits)["rows"][0]["token"]


def administrator(s):
    account = s.account()
    s.command("admin grant", jid=account.jid)
    return account


# ---- registration -----------------------------------------------------------------------------

def test_the_form_gives_a_new_account_its_name(s, connect):
    token, rosa = invite(s), mk.Account("rosa", DOMAIN, GOOD)
    refusal = post(s, token, "rosa", name='"' + "x" * 180)
    assert refusal.status == 400 and b"shorter name" in refusal.body and b'value="&#34;x' in refusal.body
    assert post(s, token, "rosa", name=" Rosa <Müller> ").status == 200
    assert post(s, reset(s, rosa), name="Another").status == 200
    c = connect(rosa, server=s)
    assert mk.text(c.iq("get", "<vCard xmlns='vcard-temp'/>")[0], "FN") == "Rosa <Müller>"
    assert items(Node(c.bare, "http://jabber.org/protocol/nick").items(c)) == [("current", "Rosa <Müller>")]


def test_a_translated_page_says_so(s):
    assert b"Traduction automatique" in get(s, invite(s), **{"Accept-Language": "fr"}).body


def test_an_account_from_the_page(s, connect):
    romeo = s.account()
    token = invite(s, inviter=romeo.jid)
    for status, words, form in (
            (400, "too short", {"password": "x"}), (400, "too easy", {"password": "12345678"}),
            (400, "too long", {"password": "x" * 2000}), (400, "differ", {"repeat": "another"}),
            (400, "not allowed", {"password": GOOD + "\a"}), (400, "Choose a username", {"username": ""}),
            (400, 'value="&#34;&#62;&#60;i&#62;"', {"username": '"><i>'}),
            (409, "taken", {"username": romeo.user}), (409, "reserved", {"username": "root"}),
            (403, "does not allow", {"source": "127.0.0.9"})):
        a = post(s, token, **{"username": "juliet", **form})
        assert (a.status, words in a.body.decode(), b"horse" in a.body) == (status, True, False), form
    a = post(s, token, "Juliet@%s " % s.domain)
    assert a.status == 200 and "juliet@" + s.domain in a.body.decode()
    assert romeo.jid in connect(mk.Account("juliet", s.domain, GOOD), server=s).roster()
    assert get(s, token).status == post(s, token, "nurse").status == 404


def test_the_page_gives_no_more_than_its_invitation(s, connect):
    assert b"paris@" in post(s, invite(s, username="paris"), "other").body
    a = connect(s.account(), server=s).iq(
        "set", "<command xmlns='http://jabber.org/protocol/commands' node='urn:xmpp:invite#invite'/>",
        to=s.domain)
    to_contacts = re.search(r"preauth=(\w+)", mk.to_str(a))[1]
    assert b"<form" not in get(s, to_contacts).body and post(s, to_contacts, "other").status == 403
    assert b"#form" not in get(s, to_contacts).body


def test_users_of_desktop_apps_are_sent_to_the_form(s):
    page = get(s, invite(s)).body.decode()
    assert re.search(r'(?s)<a href="#form">With Gajim or Dino.*class="go".*id="form".*<form', page)


def test_languages(s):
    token = invite(s)
    for field, language, words in (("de-AT,en;q=0.8", "de", "Konto anlegen"), ("ja, FR;q=0.1", "fr", "Créer"),
                                   ("de;q=0.25, es;q=0.3", "es", "Crear"), ("de;q=0,,;=", "en", "Create")):
        a = get(s, token, Accept_Language=field)
        assert a["content-language"] == language and words in a.body.decode()


@pytest.mark.outside("starts a browser")
@pytest.mark.heavy
def test_a_browser_submits_the_form(s, connect):
    with browser.Browser() as b:
        b.open("http://%s:%d/invite/%s" % (s.domain, s.http, invite(s)))
        b.run("const f = document.forms[0]; f.username.value = 'peter';"
              "f.password.value = f.repeat.value = arguments[0]; f.querySelector('button').click()", GOOD)
        b.until("document.title == 'Your account is ready'")
    connect(mk.Account("peter", s.domain, GOOD), server=s)


# ---- QR codes ---------------------------------------------------------------------------------

def scan(rows, path):
    """What zbarimg reads in rows of modules; true is dark."""
    lines = [b"".join(b"\0" * 4 if dark else b"\xff" * 4 for dark in row) * 4 for row in rows]
    path.write_bytes(b"P5 %d %d 255\n" % (4 * len(rows[0]), 4 * len(rows)) + b"".join(lines))
    return subprocess.check_output(["zbarimg", "-q", "--raw", "--nodbus", path], text=True).strip()


def of_blocks(text, ink_is_dark):
    return [[(c in half) == ink_is_dark for c in line] for line in text.splitlines() for half in ("▀█", "▄█")]


def of_svg(text):
    svg = ET.fromstring(re.search("<svg.*</svg>", text)[0])
    side = range(int(svg.get("viewBox").split()[2]))
    dark = {(int(x) + k, int(y)) for x, y, n in re.findall(r"M(\d+) (\d+)h(\d+)", svg[1].get("d"))
            for k in range(int(n))}
    return [[(x, y) in dark for x in side] for y in side]


def test_qr_codes(s, tmp_path):
    made = s.command("invite create", domain=s.domain, qr=True)
    token = made["rows"][0]["token"]
    dark, light, svg = (s.ctl("invite", "qr", s.domain, token, "--format", f).stdout
                        for f in ("dark", "light", "svg"))
    assert dark == made["text"]
    for rows in of_blocks(dark, False), of_blocks(light, True), of_svg(svg):
        assert scan(rows, tmp_path / "code.pgm") == made["rows"][0]["page"]
    assert svg in get(s, token).body.decode()


# ---- administrators ---------------------------------------------------------------------------

def test_an_invited_administrator(s):
    boss = mk.Account("boss", s.domain, "correct horse")
    assert not s.request("invite create", domain=s.domain, admin=True, uses=2)["ok"]
    assert post(s, invite(s, admin=True), boss.user, boss.password).status == 200
    s.restart()
    assert boss.jid in [row["jid"] for row in api(s, boss, "GET", "/administrators")[1]["items"]]
    s.command("admin revoke", jid=boss.jid)
    assert api(s, boss, "GET", "/administrators")[0] == 403
    s.command("admin grant", jid=boss.jid)
    s.command("account unregister", jid=boss.jid)
    assert api(s, s.account("boss"), "GET", "/administrators")[0] == 403


def test_links_give_no_more_rights_than_their_maker_has(s):
    boss, user, path = administrator(s), s.account(), "/domains/%s/invitations" % s.domain
    secrets = token_in(api(s, boss, "POST", path, {"admin": True})), reset(s, boss)
    for who in s.anna, bearer(s), bearer(s, domain=s.domain):
        assert api(s, who, "POST", path, {"admin": True})[0] == 403
        assert api(s, who, "PUT", "/administrators/" + user.jid, {})[0] == 403
        assert api(s, who, "POST", "/accounts/%s/password-reset" % boss.jid, {})[0] == 403
        link = token_in(api(s, who, "POST", "/accounts/%s/password-reset" % user.jid, {}))
        listed = {row["token"] for row in api(s, who, "GET", path)[1]["items"]}
        assert link in listed and listed.isdisjoint(secrets)
    only_invites = bearer(s, commands="invite")
    assert api(s, only_invites, "POST", "/accounts/%s/password-reset" % user.jid, {})[0] == 403
    assert link not in str(api(s, only_invites, "GET", path)[1])


@pytest.mark.parametrize("command, args", [("admin revoke", {}), ("account unregister", {}),
                                           ("account suspend", {}), ("account password", {"password": GOOD})])
def test_links_end_with_the_rights_of_their_maker(s, command, args):
    boss = administrator(s)
    links = (token_in(api(s, boss, "POST", "/domains/%s/invitations" % s.domain, {"admin": True})),
             token_in(api(s, boss, "POST", "/accounts/%s/password-reset" % s.account().jid, {})))
    assert [get(s, link).status for link in links] == [200, 200]
    s.command(command, jid=boss.jid, **args)
    assert [post(s, link, "late").status for link in links] == [404, 404]


@pytest.mark.parametrize("scope", [{}, {"domain": DOMAIN}])
def test_a_reset_link_ends_with_the_api_token_that_made_it(s, scope):
    boss = administrator(s)
    tokens = [api(s, who, "POST", "/tokens", {"name": "desk@" + DOMAIN, **scope})[1]
              for who in (boss, boss, basic("root", "geheim"))]
    links = [token_in(api(s, "Bearer " + t["token"], "POST", "/accounts/%s/password-reset" % s.account().jid,
                          {})) for t in tokens]
    s.command("api-token revoke", id=tokens[0]["id"])
    assert [get(s, link).status for link in links] == [404, 200, 200]
    s.command("admin revoke", jid=boss.jid)
    listed = s.ctl("invite", "list", DOMAIN).stdout
    assert [link in listed for link in links] == [False, False, True]
    assert [post(s, link).status for link in links] == [404, 404, 200]


def test_one_command_ends_all_reset_links_that_the_asker_sees(s):
    links = reset(s, s.account()), reset(s, administrator(s)), invite(s)
    path = "/domains/%s/password-resets" % DOMAIN
    assert api(s, bearer(s, commands="invite"), "DELETE", path)[0] == 403
    assert api(s, s.anna, "DELETE", path)[0] < 300
    assert [get(s, link).status for link in links] == [404, 200, 200]
    s.ctl("invite", "revoke-resets", DOMAIN)
    assert [get(s, link).status for link in links] == [404, 404, 200]


# ---- reset links ------------------------------------------------------------------------------

def shown(connect, s, token):
    c = connect(server=s).start()
    assert c.iq("set", "<preauth xmlns='urn:xmpp:pars:0' token='%s'/>" % token).get("type") == "result"
    return c


def register(c, user):
    a = c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username>"
             "<password>correct horse</password></query>" % user)
    return "result" if a.get("type") == "result" else condition(a)


def test_a_reset_ends_sessions_and_tokens(s, connect):
    user, other = s.account(), s.account()
    c, old_token, link = connect(user, server=s), bearer(s, user=user.jid), reset(s, user)
    assert user.jid in get(s, link).body.decode() and post(s, link, password="x").status == 400
    assert post(s, link, password=GOOD + "\a").status == 400
    assert api(s, old_token, "GET", "/accounts/%s/contacts" % user.jid)[0] == 200
    assert post(s, link, other.user).status == 200
    c.expect_stream_error("not-authorized")
    assert api(s, old_token, "GET", "/accounts/%s/contacts" % user.jid)[0] == 401
    connect(mk.Account(user.user, s.domain, GOOD), server=s)
    connect(other, server=s)
    assert post(s, link).status == 404


def test_a_reset_in_band(s, connect):
    """Of an administrator, whose name is reserved."""
    user = administrator(s)
    c = shown(connect, s, reset(s, user))
    assert [register(c, name) for name in ("anna", "somebody-new", user.user, user.user)] == [
        "not-allowed", "not-allowed", "result", "not-allowed"]
    connect(mk.Account(user.user, s.domain, "correct horse"), server=s)


@pytest.mark.parametrize("command, args", [
    ("account unregister", {}), ("account suspend", {}), ("account password", {"password": GOOD}),
    ("account password", {"password": GOOD, "keep-logins": True}),
    ("invite reset", {}), ("admin grant", {})])
def test_what_voids_a_reset_link(s, connect, command, args):
    user = s.account()
    link = reset(s, user)
    c = shown(connect, s, link)
    s.command(command, jid=user.jid, **args)
    if command == "account unregister":
        s.account(user.user)
    assert post(s, link).status == 404 and register(c, user.user) == "not-allowed"


def test_the_page_does_not_give_out_a_removed_name(s):
    gone, link = s.account(), invite(s)
    s.command("account unregister", jid=gone.jid)
    assert b"taken or reserved" in post(s, link, gone.user).body
    assert not s.request("account check", jid=gone.jid)["ok"]
    assert post(s, link, gone.user + "-2").status == 200


def test_reset_links_expire_and_the_form_needs_tls(make_server):
    s = make_server({"host_types": {"people": {"plugins": {"invite": {"keep_reset": "1s"}}}}}, start=False)
    s.http = s.add_http()
    link, token = reset(s, s.start().account()), invite(s)
    assert b"<form" not in get(s, token).body and post(s, token, "juliet").status == 403
    deadline = time.monotonic() + 30
    while get(s, link).status != 404:
        assert time.monotonic() < deadline
        time.sleep(0.1)


def test_the_steps_of_an_app_and_the_limit_of_a_link(make_server, connect):
    """Older versions of Conversations look for urn:xmpp:invite, and need a form without a link."""
    def show(token):
        c = connect(server=s).start()
        assert c.features.find("{urn:xmpp:invite}register") is not None
        assert c.iq("set", "<preauth xmlns='urn:xmpp:pars:0' token='%s'/>" % token).get("type") == "result"
        assert c.iq("get", "<query xmlns='jabber:iq:register'/>").find(".//{*}username") is not None
        return c

    def register(c, user):
        a = c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username>"
                 "<password>correct horse</password></query>" % user)
        return condition(a) if a.get("type") == "error" else "result"
    s = make_server({"host_types": {"people": {"plugins": {
        "register": {"total": 2, "redirect_url": "https://example.org/join"}}}}})
    taken, guest = s.account(), show(invite(s))
    assert [register(guest, taken.user) for _ in range(3)] == ["conflict", "conflict", "resource-constraint"]
    assert register(show(invite(s)), "other") == register(show(reset(s, taken)), taken.user) == "result"

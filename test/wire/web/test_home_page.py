"""The way in for a browser: the home page, short user names, and the redirect to HTTPS."""

import contextlib
import json
import re

import pytest

import mk
from mk.api import basic
from mk.http import Http
from mk.server import DOMAIN, OTHER
from mk.split import Machines

PAGES = ["/talk/", "/account/", "/console/"]


@pytest.fixture(scope="module")
def s(tmp_path_factory):
    site = tmp_path_factory.mktemp("site")
    (site / "index.html").write_text("our own")
    server = mk.Server({"host_types": {"people": {"plugins": {
        "console": {}, "account-page": {}, "http-api": {"accounts": True}, "websocket": {}, "admin": {},
        "webchat": {"path": "/talk", "folder": str(site)}, "register": {"without_tls": True},
        "invite": {"page": "https://@HOST@/invite/"},
        "static": {"sites": {"own": {"folder": str(site), "hosts": ["own.test"]}}}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.few = server.add_http(routes=["home", "account"])
    server.closed = server.add_http(routes=["health"])
    server.redirecting = server.add_http(routes=["redirect", "health"])
    server.add_http(tls="direct", routes=["metrics"])
    server.mapped = server.add_http(routes=["redirect"], public_url="https://chat.test")
    server.https = server.add_http(tls="direct")
    server.start()
    yield server
    server.close()


def get(port, path="/", **more):
    with Http(port) as h:
        return h.get(path, **more)


def post(s, path, body, host=DOMAIN, fields=""):
    with Http(s.http) as h:
        h.send("POST %s HTTP/1.1\r\nHost: %s\r\n%sContent-Length: %d\r\n\r\n%s" % (
            path, host, fields, len(body), body))
        return h.answer()


def links(answer):
    return re.findall(r'href="(/[^"]+)"', answer.body.decode())


def test_it_has_the_name_the_pages_and_apps(s):
    page = get(s.http, host="www." + OTHER)
    assert "<h1>%s</h1>" % OTHER in page.body.decode() and b"Conversations" in page.body
    assert links(page) == PAGES
    assert b"Ihr Konto" in get(s.http, Accept_Language="de").body
    assert b"<h1>192.0.2.1</h1>" in get(s.http, host="192.0.2.1").body
    assert get(s.http, "/other").status == 404


def test_it_follows_the_listener_and_the_plugins(s):
    assert links(get(s.few)) == ["/account/"] and get(s.closed).status == 404
    s.ctl("plugin", "stop", "webchat")
    without = links(get(s.http))
    s.ctl("plugin", "start", "webchat")
    assert (without, links(get(s.http))) == (PAGES[1:], PAGES)


def test_the_operators_page_wins(s):
    assert get(s.http, host="own.test").body == b"our own" and get(s.http).status == 200


def test_all_pages_have_one_style_sheet(s):
    style = get(s.http, "/console/lib/style.css").body
    assert b"--accent" in style
    assert [path for path in ("/", "/talk/", "/invite/x") if style not in get(s.http, path).body] == []


@pytest.mark.parametrize("user, terms, pages", [("ada", {"admin": True}, PAGES), ("ben", {}, PAGES[:2])])
def test_a_new_account_is_led_to_its_pages(s, user, terms, pages):
    token = s.command("invite create", domain=DOMAIN, **terms)["rows"][0]["token"]
    assert links(post(s, "/invite/" + token, "username=%s&password=geheim12&repeat=geheim12" % user)) == pages


def test_a_short_name_is_of_the_domain_in_the_address(s):
    def log_in(name, password, host=DOMAIN):
        a = post(s, "/api/v1/login", "{}", host,
                 "Content-Type: application/json\r\nAuthorization: %s\r\n" % basic(name, password))
        return json.loads(a.body) if a.status == 200 else a.status

    a = s.account("carl")
    login = log_in("Carl", a.password, "chat." + DOMAIN)
    assert login["name"] == a.jid
    session = basic(a.jid, login["session"]).replace("Basic", "Session", 1)
    assert get(s.http, "/api/v1/commands", Authorization=session).status == 200
    assert log_in("root", "geheim")["name"] == "root"
    assert log_in("carl", "wrong") == log_in("carl", a.password, OTHER) == log_in("", a.password) == 401


def test_the_route_redirect_keeps_host_path_and_query(s):
    a = get(s.redirecting, "/invite/a%20b?c=%0d", host="[::1]:80")
    assert (a.status, a.get("location")) == (302, "https://[::1]:%d/invite/a%%20b?c=%%0d" % s.https)
    assert get(s.mapped, "/chat/").get("location") == "https://chat.test/chat/"
    assert get(s.redirecting, "/health").status == 200
    assert get(s.redirecting, method="DELETE").status == 404


def test_port_80_redirects_while_there_is_https(monkeypatch):
    monkeypatch.delenv("MEERKAT_TEST_STORAGE", raising=False)      # the namespace has no database server
    try:
        machines = Machines(1)
    except OSError as e:
        pytest.skip(str(e))
    with contextlib.closing(machines), machines.inside(0), contextlib.closing(mk.Server(
            {"host_types": {"people": {"plugins": {"console": {}, "http-api": {}}}}})) as s:
        s.add_http(port=80)
        s.start()
        assert get(80).status == 200
        s.add_http(tls="direct")
        s.add_http(port=443, tls="direct")
        s.write_config()
        s.ctl("reload")
        for path in "/", "/console/", "/other":
            assert get(80, path).get("location") == "https://" + DOMAIN + path
        assert get(80, "/health").status == get(80, X_Forwarded_Proto="https").status == 200

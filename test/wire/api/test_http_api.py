"""http-api: commands of meerkatctl over HTTP, for the administrator alone."""

import base64
import json

import pytest

import mk
from mk.http import Http

pytestmark = mk.without("console", "account-page", why="they need http-api, which one test stops")


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"http-api": {}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.start()
    yield server
    server.close()


def post(s, path, body="", password="geheim", type_="application/json"):
    with Http(s.http) as h:
        h.send("POST /api/%s HTTP/1.1\r\nHost: a\r\nContent-Type: %s\r\nContent-Length: %d\r\n"
               "Authorization: Basic %s\r\n\r\n%s" % (
                   path, type_, len(body), base64.b64encode(
                       b"root:" + password.encode()).decode(), body))
        a = h.answer()
        return a.status, json.loads(a.body) if a.body[:1] == b"{" else a.body


def test_a_command(s):
    jid = "api@" + s.domain
    account = json.dumps({"jid": jid, "password": "x"})
    assert post(s, "account/register", account) == (200, {"ok": True})
    assert post(s, "account/register", account) == (409, {
        "ok": False, "error": jid + " is registered already", "code": "exists"})
    assert post(s, "account/check", json.dumps({"jid": jid})) == (200, {
        "ok": True, "rows": [{"jid": jid, "exists": True}], "record": True})
    assert post(s, "roster/list", json.dumps({"user": jid}))[0] == 200      # a plugin's
    assert post(s, "status")[1]["rows"][0]["pid"] == s.pid
    s.wait_log('msg=command .*command="?account register')


def test_refusals(s):
    assert post(s, "status", password="wrong")[0] == 401
    assert post(s, "status", type_="text/plain")[0] == 415
    assert post(s, "status", "[]")[0] == 400
    assert post(s, "status", "{")[0] == 400
    assert post(s, "status", '{"what": 1}') == (400, {
        "ok": False, "error": "'status' has no argument 'what'", "code": "invalid"})
    assert post(s, "fly")[0] == 404
    with Http(s.http) as h:
        assert h.get("/api/status").status == 405


def test_a_command_that_stops_the_plugin_which_asks_for_it(s):
    """It is answered, and nothing waits for itself."""
    status, _ = post(s, "plugin/stop", '{"name": "http-api"}')
    assert status in (200, 503)
    assert post(s, "status")[0] == 404
    s.ctl("plugin", "start", "http-api")
    assert post(s, "status")[0] == 200

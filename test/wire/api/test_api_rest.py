"""The API over HTTP below /api/v1, made from the table of commands: resources, pages, problems
(RFC 9457), tokens; and domains as MongooseIM's API had them."""

import contextlib
import json
import os
import re
import shutil
import sqlite3
import subprocess

import mk
import pytest
from mk.api import Api, basic

ROOT = basic("root", "geheim")
VALIDATOR = os.environ.get("MEERKAT_OPENAPI_VALIDATOR") or shutil.which("openapi-spec-validator")


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "api-token": {}, "last": {}, "adhoc": {}, "admin": {
            "administrators": ["chief@" + mk.server.DOMAIN],
            "domain_administrators": ["anna@" + mk.server.OTHER]}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.start()
    yield server
    server.close()


@pytest.fixture
def root(s):
    with Api(s.http, ROOT) as api:
        yield api


def test_resources(s, root):
    jid = "rest@" + s.domain
    at = "/api/v1/accounts/" + jid
    assert root("POST", "/api/v1/accounts", {"jid": jid, "password": "x"}) == (204, "")
    assert root("GET", at) == (200, {"jid": jid, "exists": True})
    assert root("PUT", at + "/password", {"password": "y"}) == (204, "")
    assert root("PUT", at + "/password", {"password": "y"}) == (204, "")    # idempotent
    assert root("PUT", at + "/suspension", {"reason": "spam"}) == (204, "")
    assert root("GET", "/api/v1/suspensions")[1]["items"][0]["reason"] == "spam"
    assert root("DELETE", at + "/suspension") == (204, "")
    assert root("GET", at.replace("@", "%40"))[0] == 200
    assert root("DELETE", at) == (204, "")
    assert root("DELETE", at)[0] == 404
    s.wait_log('msg=command .*command="?account register"? by=root from=127.0.0.1 result=done '
               'args="?jid=' + jid)
    assert "password=" not in s.log()


def test_pages(s, root):
    for k in range(5):
        root("POST", "/api/v1/accounts", {"jid": "p%d@%s" % (k, s.domain), "password": "x"})
    at, seen, after = "/api/v1/domains/%s/accounts?limit=2" % s.domain, [], ""
    while after is not None:
        status, page = root("GET", at + after)
        assert status == 200 and len(page["items"]) <= 2
        seen += [row["jid"] for row in page["items"]]
        after = "&after=" + page["next"] if "next" in page else None
    assert [j for j in seen if re.match(r"p\d@", j)] == ["p%d@%s" % (k, s.domain) for k in range(5)]
    assert len(seen) == len(set(seen))


def test_problems(s, root):
    a = root.ask("GET", "/api/v1/accounts/nobody@" + s.domain)
    assert a["content-type"] == "application/problem+json" and a.status == 404
    assert json.loads(a.body) == {
        "title": "Not Found", "status": 404, "code": "not-found",
        "detail": "nobody@%s: no such account" % s.domain}
    assert root("GET", "/api/v1/nothing")[0] == 404
    a = root.ask("DELETE", "/api/v1/status")
    assert a.status == 405 and a["allow"] == "GET, HEAD, OPTIONS"
    assert root("POST", "/api/v1/accounts", b"{")[0] == 400
    assert root("POST", "/api/v1/accounts", {"jid": "x@" + s.domain})[1]["code"] == "invalid"
    assert root("GET", "/api/v1/sessions?limit=many")[0] == 400
    assert root("GET", "/api/v1/accounts/a@%s?password=x" % s.domain)[1]["detail"] == \
        "a secret must be in the body"
    assert root("GET", "/api/v1/log/level?level=debug")[0] == 400       # would change it
    assert root("GET", "/api/v1/log/level") == (200, {"level": "info"})


def test_who_is_not_let_in(s):
    with Api(s.http) as api:
        a = api.ask("GET", "/api/v1/status")
        assert a.status == 401 and a["www-authenticate"].startswith("Basic ")
        assert a["content-type"] == "application/problem+json"
    for who in (basic("root", "wrong"), "Bearer nonsense", "Bearer " + 52 * "a", "Digest x"):
        with Api(s.http, who) as api:
            assert api("GET", "/api/v1/status")[0] == 401


def test_other_sites_can_not_use_a_browser_that_has_logged_in(s, root):
    """S-13: what a form can send is refused, also without a body."""
    assert root("POST", "/api/v1/log/reopen", Origin="https://evil.test")[0] == 415
    assert root("POST", "/api/v1/log/reopen", b"{}", Content_Type="text/plain")[0] == 415
    assert root("POST", "/api/v1/log/reopen")[0] == 204


def test_tokens(s, root):
    def token(**args):
        status, t = root("POST", "/api/v1/tokens", dict({"name": "test"}, **args))
        assert status == 200
        return t["id"], Api(s.http, "Bearer " + t["token"])

    id_, full = token()
    with full as api:
        assert api("GET", "/api/v1/status")[0] == 200
        assert api("POST", "/api/status", {})[1]["ok"] is True
        assert api("POST", "/api/v1/tokens", {"name": "more"})[0] == 403    # it can't make another
        assert root("DELETE", "/api/v1/tokens/" + id_) == (204, "")
        assert api("GET", "/api/v1/status")[0] == 401                       # at once
    _, reads = token(**{"read-only": True})
    with reads as api:
        assert api("GET", "/api/v1/sessions")[0] == 200
        assert api("GET", "/api/v1/log/level")[0] == 200
        assert api("PUT", "/api/v1/log/level", {"level": "info"})[0] == 403
        assert api("POST", "/api/log/reopen", {})[0] == 403
    _, few = token(commands="account list, session", days=1)
    with few as api:
        assert api("GET", "/api/v1/sessions/count")[0] == 200
        assert api("GET", "/api/v1/domains/%s/accounts" % s.domain)[0] == 200
        assert api("GET", "/api/v1/domains/%s/accounts/count" % s.domain)[0] == 403
    _, domain = token(domain=mk.server.OTHER)
    with domain as api:
        assert api("GET", "/api/v1/domains/%s/accounts" % mk.server.OTHER)[0] == 200
        assert api("GET", "/api/v1/domains/%s/accounts" % s.domain)[0] == 403
        assert api("GET", "/api/v1/tokens")[0] == 403
        assert [t["domain"] for t in api("GET", "/api/v1/tokens?domain=" + mk.server.OTHER)[1][
            "items"]] == [mk.server.OTHER]
    rows = root("GET", "/api/v1/tokens")[1]["items"]
    assert len(rows) == 3 and rows[0]["used"] and "hash" not in rows[0]
    assert "token" not in rows[0]


@pytest.mark.skipif("MEERKAT_TEST_STORAGE" in os.environ, reason="SQLite's file is changed")
def test_a_token_that_has_expired_is_gone(s):
    for name in "old", "new":
        s.ctl("api-token", "create", name, "--days", "1")
    s.stop()
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db, db:
        db.execute("UPDATE api_token SET expires = 1 WHERE name = 'old'")
    s.start()
    assert {"new"} == {t["name"] for t in s.ctl_json("api-token", "list")} & {"old", "new"}


def test_an_account_and_its_token(s):
    a = s.account()
    with Api(s.http, basic(a.jid, a.password)) as api:
        assert api("GET", "/api/v1/accounts/%s/last" % a.jid)[0] in (200, 404)
        status, t = api("POST", "/api/v1/tokens", {"name": "phone", "user": a.jid})
        assert status == 200
        with Api(s.http, "Bearer " + t["token"]) as phone:
            assert phone("GET", "/api/v1/accounts/%s/contacts" % a.jid) == (200, {"items": []})
            # Its thief does not get the account.
            assert phone("PUT", "/api/v1/accounts/%s/password" % a.jid, {"password": "z"})[0] == 403
            assert phone("GET", "/api/v1/status")[0] == 403
            s.ctl("account", "unregister", a.jid)
            assert phone("GET", "/api/v1/accounts/%s/contacts" % a.jid)[0] == 401
        assert api("GET", "/api/v1/accounts/%s/last" % a.jid)[0] == 401


def test_a_long_body_is_not_parsed_for_somebody_without_the_right(s, root):
    """It is no JSON, so whoever gets it parsed is answered with 400."""
    a, body = s.account(), b"[" * 1000000
    limits = {"read-only": True}, {"commands": "session"}, {"domain": s.domain}
    tokens = [root("POST", "/api/v1/tokens", dict(args, name="long"))[1] for args in limits]
    for who in [basic(a.jid, a.password)] + ["Bearer " + t["token"] for t in tokens]:
        with Api(s.http, who) as api:
            refusal = api("PUT", "/api/v1/log/level", {"level": "info"})
            assert refusal[0] == 403 and api("PUT", "/api/v1/log/level", body) == refusal
    assert root("PUT", "/api/v1/log/level", body)[0] == 400
    with Api(s.http, basic(a.jid, a.password)) as api:
        assert api("POST", "/api/v1/tokens", body)[0] == 400
    for t in tokens:
        assert root("DELETE", "/api/v1/tokens/" + t["id"])[0] == 204


def test_administrators_log_in_with_their_accounts(s):
    """The lists of the plugin admin hold here, too."""
    s.ctl("account", "register", "chief@" + s.domain, "pw")
    s.ctl("account", "register", "anna@" + mk.server.OTHER, "pw")
    with Api(s.http, basic("chief@" + s.domain, "pw")) as api:
        assert api("GET", "/api/v1/status")[0] == 200
    with Api(s.http, basic("anna@" + mk.server.OTHER, "pw")) as api:
        assert api("GET", "/api/v1/status")[0] == 403
        assert api("GET", "/api/v1/domains/%s/accounts/count" % mk.server.OTHER) == (200, {"count": 1})


def test_the_old_door_stays(s, root):
    assert root("POST", "/api/account/count", {"domain": s.domain})[1]["record"] is True


def test_domains_of_mongooseim(s, root):
    """The statuses are those that its clients expect."""
    at = "/api/domains/shop.test"
    assert root("PUT", at, {"host_type": "people"}) == (204, "")
    assert root("PUT", at, {"host_type": "people"}) == (204, "")
    assert root("GET", at) == (200, {"host_type": "people", "enabled": True, "status": "enabled"})
    assert root("PATCH", at, {"enabled": False}) == (204, "")
    assert root("GET", at)[1]["status"] == "disabled"
    assert root("PATCH", at, {"enabled": True}) == (204, "")
    assert root("PUT", at, {"host_type": "strangers"}) == (409, "The domain exists with another host type")
    assert root("PUT", "/api/domains/x.test", {"host_type": "nowhere"}) == (403, "There is no such host type")
    assert root("DELETE", at, {"host_type": "strangers"}) == (403, "The domain has another host type")
    assert root("DELETE", at, {"host_type": "nowhere"}) == (403, "There is no such host type")
    assert root("DELETE", at, {"host_type": "people"}) == (204, "")
    missing = (404, "This server has no such domain")
    assert root("DELETE", at, {"host_type": "people"}) == missing
    assert root("PATCH", at, {"enabled": True}) == missing
    assert root("GET", at) == missing
    static = (403, "Only a change of the configuration file can alter this domain")
    at = "/api/domains/" + s.domain
    assert root("GET", at) == static
    assert root("PUT", at, {"host_type": "people"}) == static
    assert root("PATCH", at, {"enabled": True}) == static
    assert root("DELETE", at, {"host_type": "people"}) == static
    for method, field in (("PUT", "host_type"), ("DELETE", "host_type"), ("PATCH", "enabled")):
        assert root(method, at, {}) == (400, "The body needs '%s'" % field)
        assert root(method, at, b"") == (400, "The body must be a JSON object")
        assert root(method, at, b"{host") == (400, "The body must be a JSON object")
    assert root("PUT", "/api/domains/a%20b", {"host_type": "people"}) == (400, "That is not a domain name")


def test_a_client_driven_by_the_openapi_file(s, root):
    """All that it says is true: a client needs nothing else."""
    status, doc = root("GET", "/api/v1/openapi.json")
    assert status == 200 and doc["openapi"] == "3.1.0"
    ops = {op["operationId"]: (method.upper(), path, op)
           for path, item in doc["paths"].items() for method, op in item.items()}

    def call(id_, **args):
        method, path, op = ops[id_]
        query = []
        for p in op["parameters"]:
            if p["name"] not in args:
                assert not p["required"], p
            elif p["in"] == "path":
                path = path.replace("{%s}" % p["name"], str(args.pop(p["name"])))
            else:
                query.append("%s=%s" % (p["name"], args.pop(p["name"])))
        schema = op.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema")
        assert not args or set(args) <= set(schema["properties"])
        return root(method, doc["servers"][0]["url"] + path + ("?" + "&".join(query) if query else ""),
                    args if schema else None)

    jid = "generated@" + s.domain
    assert call("account_register", jid=jid, password="x")[0] == 204
    assert call("account_check", jid=jid) == (200, {"jid": jid, "exists": True})
    assert call("domain_import", type="people", domains=["a.db", "b.db"])[1]["added"] == 2
    assert call("session_list", limit=5)[0] == 200
    assert call("show_log_level") == (200, {"level": "info"})
    assert call("account_unregister", jid=jid)[0] == 204
    # Paths are unique, and each parameter of a path is declared.
    for method, path, op in ops.values():
        assert set(re.findall(r"\{(.*?)\}", path)) == \
            {p["name"] for p in op["parameters"] if p["in"] == "path"}


@pytest.mark.heavy
def test_answers_have_the_fields_that_the_openapi_file_names(s, root):
    doc = root("GET", "/api/v1/openapi.json")[1]
    types = {"string": str, "integer": int, "boolean": bool, "array": list, "object": dict,
             "null": type(None)}

    def check(schema, value):
        if "$ref" in schema:
            schema = doc["components"]["schemas"][schema["$ref"].rsplit("/", 1)[1]]
        allowed = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
        assert type(value) in [types[t] for t in allowed], (schema, value)
        if isinstance(value, dict) and "properties" in schema and not schema.get("additionalProperties"):
            for key in value:
                check(schema["properties"][key], value[key])
        elif isinstance(value, list) and schema["items"]:
            for item in value:
                check(schema["items"], item)

    a, room = s.account(), "typed@conference." + s.domain
    assert root("POST", "/api/v1/rooms", {"room": room, "owner": a.jid})[0] == 204
    known = {"domain": s.domain, "jid": a.jid, "user": a.jid, "address": a.jid, "room": room}
    typed = set()
    for path, item in doc["paths"].items():
        if "get" not in item or not set(re.findall(r"\{(.*?)\}", path)) <= set(known):
            continue
        status, answer = root("GET", "/api/v1" + path.format(**known))
        schema = item["get"]["responses"]["200"]["content"]["application/json"]["schema"]
        if status == 200 and schema["$ref"].endswith("/Answer"):
            assert set(answer) <= {"text", "warning"} or answer == {"items": []}, path + " declares no fields"
        elif status == 200:
            check(schema, answer)
            typed.add(item["get"]["operationId"])
    assert {"account_list", "account_check", "muc_info", "show_muc_config", "stats"} <= typed
    assert doc["components"]["schemas"]["account_list_item"]["properties"] == {
        "jid": {"type": ["string", "null"]}}


def test_the_settings_of_a_room_as_an_object(s, root):
    room = "object@conference." + s.domain
    at = "/api/v1/rooms/%s/config" % room

    def settings():
        return {r["field"].removeprefix("muc#roomconfig_"): r["value"] for r in root("GET", at)[1]["items"]}

    assert root("POST", "/api/v1/rooms", {"room": room, "owner": s.account().jid, "fields": {
        "roomname": "a=b", "moderatedroom": True, "maxusers": 20,
        "presencebroadcast": ["moderator", "participant"]}})[0] == 204
    before = settings()
    assert [before[k] for k in ("roomname", "moderatedroom", "maxusers", "presencebroadcast")] == [
        "a=b", "1", "20", "moderator participant"]
    for wrong in {"roomname": "x\nmoderatedroom=0"}, {"roomname=": "x"}, {"roomname": {}}, {"roomname": None}:
        assert root("PATCH", at, {"fields": wrong})[0] == 400
    assert settings() == before
    assert root("PATCH", at, {"fields": ["roomname=Tea"]})[0] == 204
    assert root("PATCH", at, {"fields": {"moderatedroom": False}})[0] == 204
    assert settings() == {**before, "roomname": "Tea", "moderatedroom": "0"}


@pytest.mark.outside("starts openapi-spec-validator")
@pytest.mark.skipif(not VALIDATOR, reason="no openapi-spec-validator")
def test_the_openapi_file_is_valid(root, tmp_path):
    (tmp_path / "openapi.json").write_text(json.dumps(root("GET", "/api/v1/openapi.json")[1]))
    p = subprocess.run([VALIDATOR, tmp_path / "openapi.json"], capture_output=True, text=True)
    assert p.returncode == 0, p.stdout + p.stderr


def test_meerkatctl_from_another_machine(s, root, tmp_path):
    """The same commands, by --host and a token."""
    token = tmp_path / "token"
    token.write_text(root("POST", "/api/v1/tokens", {"name": "laptop"})[1]["token"] + "\n")
    url = "http://127.0.0.1:%d" % s.http

    def ctl(*words, file=token, **kw):
        return subprocess.run([os.path.join(mk.server.BUILD, "meerkatctl"), "--host", url, "--token",
                               str(file), *words], capture_output=True, text=True, timeout=60, **kw)
    jid = "remote@" + s.domain
    assert ctl("account", "register", jid, "-", input="pw\n").returncode == 0
    r = ctl("--json", "account", "check", jid)
    assert (r.returncode, json.loads(r.stdout)) == (0, [{"jid": jid, "exists": True}])
    r = ctl("account", "check", "nobody@" + s.domain)
    assert r.returncode == 1 and "no such account" in r.stderr
    assert "account register" in ctl("help", "account").stdout
    r = ctl("backup", str(tmp_path / "x"))
    assert r.returncode == 1 and "own machine" in r.stderr
    r = ctl("domain", "import", "people", "-", input="".join("r%d.db\n" % k for k in range(5000)))
    assert r.returncode == 0 and "5000" in r.stdout
    token.write_text(token.read_text(), encoding="utf-8-sig")
    assert ctl("account", "check", jid).returncode == 0
    token.write_text(token.read_text(encoding="utf-8-sig"), encoding="utf-16")
    assert "save it as UTF-8" in ctl("account", "check", jid).stderr
    token.write_text("wrong\n")
    r = ctl("status")
    assert r.returncode == 3 and "does not take this token" in r.stderr
    url = url.replace("http:", "ftp:")
    assert ctl("status").returncode == 2

"""No secret reaches the log or a read-only token, and no token gets an administrator's access.

Each test plants a marker in secrets of one kind, and searches all output for it."""

import base64
import contextlib
import json

import pytest

import mk
from mk import push
from mk.api import Api, basic
from mk.graphql import GraphQL
from mk.muc import Room
from mk.server import DOMAIN
from support.rights_end import ROOT, TRAFFIC, Stream, of, run, token

MARKER = "planted-c41d"
ROOM = "board@conference." + DOMAIN


def plugins(s):
    return s.config["host_types"]["people"]["plugins"]


@pytest.fixture(scope="module")
def s():
    with contextlib.closing(mk.Server({"log": {"level": "debug"}, "host_types": {"people": {"plugins": {
            "http-api": {"accounts": True}, "graphql": {"traffic": True}, "region": {},
            "admin": {"administrators": ["ops@" + DOMAIN, "absent@" + DOMAIN]},
            "component": {"secret": MARKER}, "upload": {"url": "https://" + DOMAIN},
            "extdisco": {"services": {"t": {"type": "turn", "host": "turn.test", "username": "u",
                                            "password": MARKER}}}}}}})) as s:
        s.http = s.add_http(admin_user="root", admin_password="geheim")
        s.start()
        s.ops, s.user = s.account("ops"), s.account(password=MARKER)
        s.reader = token(s, read_only=True)[0]
        s.command("muc create", room=ROOM, owner=s.user.jid)
        s.command("trace", jid=s.user.jid)
        yield s


def output(s):
    """Yields (source, text): the log, and the answers of all commands that the read-only token may run."""
    values = {"room": ROOM, "jid": s.user.jid, "domain": DOMAIN, "integer": "1", "name": "storage",
              "namespace": "storage:bookmarks"}
    calls = [(c["name"], {a["name"]: values.get(a["name"], values.get(a["type"], "x"))
                          for a in c["args"] if not a["optional"]})
             for c in s.command("commands")["rows"] if (c["rest"] or "").startswith("GET")]
    calls += [("plugin values", {"name": name}) for name in plugins(s)]
    with Api(s.http, s.reader) as api:
        for name, args in calls:
            status, answer = api("POST", "/api/" + name.replace(" ", "/"), args)
            assert status != 401
            yield name, str(answer)
    for line in s.log().splitlines():
        yield line, line


def leaks(s, *secrets):
    encoded = [base64.b64encode(MARKER[k:k + 9].encode()).decode() for k in range(3)]
    return [source for source, text in output(s) if any(x in text for x in (MARKER, *encoded, *secrets))]


def test_arguments(s):
    for fields in ("passwordprotectedroom=1\nroomsecret=a %s\nroomname=Board" % MARKER,
                   json.dumps({"muc#roomconfig_roomsecret": MARKER})):
        s.command("muc config", room=ROOM, fields=fields)
    assert not s.request("muc config", room=ROOM, fields="roomsecret\n" + MARKER)["ok"]
    assert not s.request("invite revoke", domain=DOMAIN, token=MARKER)["ok"]
    assert not s.request("upload remove", url="/upload/" + MARKER)["ok"]
    s.command("announce online", domain=DOMAIN, text="Use https://%s/invite/%s" % (DOMAIN, MARKER))
    assert leaks(s) == []
    assert "roomname=Board" in s.log()


def test_paths_queries_and_headers(s):
    link = s.command("invite reset", jid=s.user.jid)["rows"][0]["token"]
    hook = s.request("webhook create", room=ROOM, name="CI")["rows"][0]["url"].split(DOMAIN, 1)[1]
    for method, path, who, status in (
            ("GET", "/invite/" + link, None, 200), ("POST", hook, None, 200), ("GET", hook, None, 405),
            ("GET", "/" + link, None, 404), ("GET", "/proxy/invite/" + link, None, 404),
            ("DELETE", "/api/v1/domains/%s/invitations/%s" % (DOMAIN, link), s.reader, 403),
            ("GET", "/health?key=" + MARKER, None, 200), ("GET", "/api/v1/status", "Bearer " + MARKER, 401),
            ("GET", "/api/v1/status", basic("root", MARKER), 401)):
        with Api(s.http, who) as api:
            assert api(method, path, {"text": "x"} if method == "POST" else None, Cookie=MARKER)[0] == status
    assert leaks(s, link, hook.split("/")[-1], s.reader.split()[1]) == []
    assert "path=/webhook/... status=200" in s.log()


def test_stanzas(s, connect):
    user, friend = connect(s.user, server=s), connect(s.account(), server=s)
    with Stream(s, s.reader, TRAFFIC) as traffic, Stream(s, s.reader, of(s.user)) as messages, \
            Stream(s, ROOT, TRAFFIC) as whole:
        for request in ("<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'><conference "
                        "jid='{room}'><password>{marker}</password></conference></storage></query>",
                        "<query xmlns='jabber:iq:register'><username>{user}</username>"
                        "<password>{marker}</password></query>"):
            answer = user.iq("set", request.format(room=ROOM, marker=MARKER, user=s.user.user))
            assert answer.get("type") == "result"
        Room("new@conference." + DOMAIN).create(friend, "f", roomsecret=MARKER)
        Room("new@conference." + DOMAIN).join(user, "u", password=MARKER)
        friend.send("<message to='%s' type='chat'><body>the end</body><x xmlns='jabber:x:conference' "
                    "jid='%s' password='%s'/></message>" % (s.user.jid, ROOM, MARKER))
        for stream in traffic, messages, whole:
            seen = b""
            while b"the end" not in seen:
                seen += stream.take(int(stream.line(), 16) + 2)
            assert MARKER.encode() not in seen
    friend.settle(s.user.jid)
    push.enable(user, MARKER, service=DOMAIN)
    assert leaks(s) == []
    assert ROOM in str(run(s, s.reader, "storage export", jid=s.user.jid))
    for who, is_shown in (ROOT, True), (s.reader, False):
        with GraphQL(s.http) as g:
            g.who = who
            stored = str(g.data('{ private { getPrivate(user: "%s", element: "storage", '
                                'nameSpace: "storage:bookmarks") } }' % s.user.jid))
        archived = str(run(s, who, "mam messages", address=s.user.jid))
        assert [(ROOM in text, MARKER in text) for text in (stored, archived)] == [(True, is_shown)] * 2


def test_urls_in_settings(s, connect):
    closed = "127.0.0.1:%d" % s.new_port()
    for url, is_valid in ("http://u:{1}@{0}/", False), ("ftp://{0}/?{1}", False), ("http://{0}/{1}", True):
        plugins(s)["filter"] = {"url": url.format(closed, MARKER)}
        s.write_config()
        answer = s.request("reload")
        assert answer["ok"] == is_valid and MARKER not in str(answer)
    connect(s.account(), server=s).message(s.ops.jid, "hello")
    s.wait_log("does not answer.*url=.*" + closed)
    found = leaks(s)
    del plugins(s)["filter"]
    s.write_config()
    s.command("reload")
    assert found == []


# ---- tokens that may change things ------------------------------------------------------------

def test_no_level_silences_the_audit_log(s):
    who, id_ = token(s)
    assert run(s, who, "log level", level="none")[0] == 200
    assert run(s, who, "account register", jid="unseen@" + DOMAIN, password=MARKER)[0] == 200
    s.command("log level", level="debug")
    lines = [line for line in s.log().splitlines() if "token " + id_ in line]
    assert len(lines) == 2 and "level=none" in lines[0] and "unseen@" in lines[1]


@pytest.mark.parametrize("command, args", [
    ("cluster ca", {"node": "b", "address": "127.0.0.1"}), ("cluster join", {"token": "x"}),
    ("region ca", {"region": "b", "addresses": "127.0.0.1", "dry-run": True}),
    ("region join", {"token": "x"}), ("region secret", {}), ("region remove", {"region": "b"}),
    ("account register", {"jid": "absent@" + DOMAIN, "password": "mine"}),
    ("account put", {"jid": "absent@" + DOMAIN}),
    ("account check", {"jid": "ops@" + DOMAIN, "password": "secret-ops"})])
def test_what_needs_a_password(s, command, args):
    status, answer = run(s, token(s)[0], command, **args)
    assert status == 403 and "instead of a token" in answer["error"]


def test_a_token_removes_no_administrator_as_unused(s):
    who, user, boss = token(s)[0], s.account(), s.account()
    s.command("admin grant", jid=boss.jid)
    for a in user, boss:
        assert run(s, who, "last set", user=a.jid, time="2001-01-01T00:00:00Z")[0] == 200
    removed = run(s, who, "last remove-old", domain=DOMAIN, time="2002-01-01T00:00:00Z")[1]["rows"]
    assert [row["user"] for row in removed] == [user.jid]

"""MongooseIM's REST APIs with `compatibility: mongooseim`, and the settings of its GraphQL endpoint."""

import json
import os
import time
import urllib.parse

import mk
import pytest
from mk import text
from mk.api import Api, Events, basic
from mk.client import StreamError
from mk.graphql import PATH, GraphQL, subscribe

ROOT = ("root", "geheim")
PAGE_FILES = ("react/umd/react.production.min.js", "react-dom/umd/react-dom.production.min.js",
              "graphiql/graphiql.min.js", "graphiql/graphiql.min.css")


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"compatibility": "mongooseim", "plugins": {
        "client-api": {}, "http-api": {}, "api-token": {}, "graphql": {
            "graphiql": "node_modules", "allowed_categories":
            ["account", "inbox", "muc", "muc_light", "roster", "session", "stanza"]}}}}})
    server.http = server.add_http(admin_user=ROOT[0], admin_password=ROOT[1])
    server.admin = server.add_http(admin_user=ROOT[0], admin_password=ROOT[1], routes=["admin-rest", "api"])
    server.narrow = server.add_http(admin_user=ROOT[0], admin_password=ROOT[1], server_header="Burrow",
                                    allowed_categories=["muc_light", "session", "server"])
    server.start()
    yield server
    server.close()


@pytest.fixture
def admin(s):
    with Api(s.admin, basic(*ROOT)) as api:
        yield api


@pytest.fixture
def app(s):
    """Makes an account with a connection to the client API."""
    made = []

    def make():
        a = s.account()
        a.api = Api(s.http, basic(a.jid, a.password))
        made.append(a)
        return a
    yield make
    for a in made:
        a.api.http.close()


def refusals(api, cases):
    """The body of each error is a JSON string."""
    for status, method, path, *body in cases:
        answer = api.ask(method, "/api/" + path, *body)
        assert answer.status == status, (method, path, body, answer.body)
        assert isinstance(json.loads(answer.body), str)


def test_admin_users_and_sessions(s, admin, connect):
    users, jid = "users/" + s.domain, "zoë@" + s.domain
    zoe = users + "/zo%C3%AB"
    made = admin.ask("POST", "/api/" + users, {"username": "zoë", "password": "one"})
    assert (made.status, made.get("location")) == (201, "http://meerkat.test/api/" + zoe)
    assert jid in admin("GET", "/api/" + users)[1]
    assert admin("GET", "/api/" + zoe) == admin("GET", "/api/" + users)
    assert admin("PUT", "/api/" + zoe, {"newpass": "two"}) == (204, "")
    s.command("account check", jid=jid, password="two")
    refusals(admin, [
        (403, "POST", users, {"username": "zoë", "password": "x"}),
        (403, "POST", users, {"username": "new", "password": ""}),
        (400, "POST", users, {"username": "a@b", "password": "x"}), (400, "POST", users, {"password": "x"}),
        (400, "POST", users, b"text"), (400, "PUT", users, {"newpass": "x", "username": "zoë"}),
        (400, "PUT", zoe, {"newpass": ""}), (403, "PUT", users + "/nobody", {"newpass": "x"}),
        (400, "DELETE", users + "/@x"), (400, "DELETE", "sessions/%s/somebody" % s.domain)])
    assert admin("DELETE", "/api/" + zoe) == (204, "")
    assert jid not in admin("GET", "/api/" + users)[1]
    a = s.account()
    client = connect(a, server=s)
    assert client.jid in admin("GET", "/api/sessions/" + s.domain)[1]
    session = "/api/sessions/%s/%s/" % (s.domain, a.user)
    assert admin("DELETE", session + "other")[0] == 404
    assert admin("DELETE", session + urllib.parse.quote(client.jid.split("/", 1)[1])) == (204, "")
    with pytest.raises(StreamError):
        client.expect("message")


def test_admin_rights(s, admin):
    a = s.account()
    tokens = [admin("POST", "/api/v1/tokens", dict(whose, name="t"))[1]["token"]
              for whose in ({"domain": s.other}, {"user": a.jid})]
    for who, status in (None, 401), (basic(a.jid, a.password), 401), ("Bearer " + tokens[0], 403), (
            "Bearer " + tokens[1], 403):
        with Api(s.admin, who) as api:
            assert api("DELETE", "/api/users/%s/%s" % (s.domain, a.user))[0] == status
    with Api(s.admin, "Bearer " + tokens[0]) as api:
        assert api("GET", "/api/users/" + s.other)[0] == 200
    token = admin("POST", "/api/v1/tokens", {"name": "whole"})[1]["token"]
    with Api(s.admin, "Bearer " + token) as api:
        assert api("POST", "/api/graphql/run", {"words": "[]"})[0] == 403
    assert admin("POST", "/api/stanzas", {}, Content_Type="text/plain")[0] == 415


def test_admin_messages_and_contacts(s, admin, connect):
    a, b = s.account(), s.account()
    phone = connect(b, server=s, presence="")
    assert admin("POST", "/api/messages", {"caller": a.jid, "to": b.jid, "body": "one"}) == (204, "")
    phone.until(lambda m: text(m, "body") == "one")
    time.sleep(0.002)  # a page has all messages of a millisecond
    stanza = "<message from='%s' to='%s' type='chat' id='m2'><body>two</body></message>" % (a.jid, b.jid)
    assert admin("POST", "/api/stanzas", {"stanza": stanza}) == (204, "")
    phone.until(lambda m: text(m, "body") == "two")
    archive = "/api/messages/%s/%s" % (b.jid, a.jid)
    first, last = admin("GET", archive)[1]
    assert (first["body"], last["sender"], last["message_id"]) == ("one", a.jid, "m2")
    assert admin("GET", archive + "?limit=1&before=%d" % (last["timestamp"] + 2)) == (200, [last])
    assert admin("GET", archive + "?before=%d" % (first["timestamp"] - 2)) == (200, [])
    assert admin("GET", archive + "?limit=0") == (200, [])
    own, contact = "contacts/" + a.jid, "contacts/%s/%s" % (a.jid, b.jid)
    assert admin("POST", "/api/" + own, {"jid": b.jid}) == (204, "")
    assert admin("PUT", "/api/" + contact, {"action": "subscribe"}) == (204, "")
    phone.until(lambda p: p.get("type") == "subscribe")
    assert admin("GET", "/api/" + own) == (200, [{"jid": b.jid, "subscription": "none", "ask": "out"}])
    assert admin("PUT", "/api/%s/manage" % contact, {"action": "connect"}) == (204, "")
    assert admin("GET", "/api/" + own)[1][0]["subscription"] == "both"
    assert admin("DELETE", "/api/" + contact) == (204, "")
    assert admin("DELETE", "/api/inbox/%s/%s/0/bin" % (s.domain, a.user)) == (200, 0)
    assert admin("DELETE", "/api/inbox/people/3/bin") == (200, 0)
    nobody = "nobody@" + s.domain
    refusals(admin, [
        (400, "POST", "messages", {"caller": "a@nowhere.test", "to": b.jid, "body": "x"}),
        (400, "POST", "messages", {"caller": nobody, "to": b.jid, "body": "x"}),
        (400, "POST", "messages", {"caller": a.jid, "to": "@x", "body": "x"}), (404, "GET", "messages"),
        (400, "GET", "messages/" + nobody), (400, "GET", "messages/%s?limit=x" % a.jid),
        (400, "GET", "messages/%s?size" % a.jid), (400, "POST", "stanzas", {"stanza": "<message"}),
        (400, "POST", "stanzas", {"stanza": "<message to='%s'/>" % b.jid}),
        (404, "POST", own, {"jid": nobody}), (400, "PUT", contact, {"action": "connect"}),
        (404, "DELETE", contact), (400, "DELETE", own), (404, "GET", "contacts/a@nowhere.test"),
        (404, "DELETE", "inbox/nothing/0/bin"), (400, "DELETE", "inbox/people/x/bin")])


def test_admin_rooms(s, admin, connect):
    a, b = s.account(), s.account()
    laptop, phone = connect(a, server=s, presence=""), connect(b, server=s, presence="")
    mucs, room = "mucs/" + s.domain, "hall@conference." + s.domain
    assert admin("POST", "/api/" + mucs, {"name": "hall", "owner": a.jid, "nick": "A"}) == (201, "hall")
    hall = "/api/%s/hall/" % mucs
    invitation = {"sender": a.jid, "recipient": b.jid, "reason": "r"}
    assert admin("POST", hall + "participants", invitation) == (204, "")
    phone.until(lambda m: m.find("{jabber:x:conference}x") is not None)
    for client, nick in (laptop, "A"), (phone, "B"):
        client.send("<presence to='%s/%s'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % (
            room, nick))
        client.until(lambda m: m.find("{jabber:client}subject") is not None)
    for sender in a.jid, laptop.jid:
        assert admin("POST", hall + "messages", {"from": sender, "body": sender}) == (204, "")
        assert phone.until(lambda m: text(m, "body") == sender).get("from") == room + "/A"
    assert admin("DELETE", hall + "B") == (204, "")
    phone.until(lambda p: p.get("type") == "unavailable")
    lights = "muc-lights/muclight." + s.domain
    new = {"owner": a.jid, "name": "N", "subject": "S", "id": "tea"}
    assert admin("PUT", "/api/" + lights, new) == (201, "tea@muclight." + s.domain)
    tea = lights + "/tea/"
    refusals(admin, [
        (403, "PUT", lights, new), (400, "POST", lights, dict(new, owner="nobody@" + s.domain)),
        (404, "POST", "muc-lights/" + s.domain, new), (404, "DELETE", lights + "/tea"),
        (403, "POST", tea + "messages", {"from": b.jid, "body": "x"}),
        (403, "POST", tea + "participants", {"sender": b.jid, "recipient": a.jid}),
        (404, "DELETE", lights + "/none/management"), (404, "DELETE", mucs + "/none/nick"),
        (404, "DELETE", "mucs/nowhere.test/hall/B"),
        (400, "POST", mucs, {"name": "@x", "owner": a.jid, "nick": "A"})])
    assert admin("POST", "/api/" + tea + "participants", {"sender": a.jid, "recipient": b.jid}) == (204, "")
    assert admin("POST", "/api/" + tea + "messages", {"from": a.jid, "body": "green"}) == (204, "")
    phone.until(lambda m: text(m, "body") == "green")
    assert admin("DELETE", "/api/" + tea + "management") == (204, "")


@pytest.mark.workaround("http-api.domains")
def test_domains(admin):
    at = "domains/added.test"
    assert admin("PUT", "/api/" + at, {"host_type": "people"}) == (204, "")
    assert admin("GET", "/api/" + at) == (200, {"host_type": "people", "status": "enabled"})
    assert admin("DELETE", "/api/" + at, {"host_type": "people", "request": True}) == (202, "")
    refusals(admin, [(404, "GET", at), (400, "PUT", at, {}), (404, "DELETE", at, {"host_type": "people"}),
                     (403, "DELETE", at, {"host_type": "none"})])


@pytest.mark.workaround("client-api.answers", "client-api.existence", "muc-light.silent-creation")
def test_client_statuses(s, app):
    alice, bob = app(), app()
    new = {"name": "N", "subject": "S"}
    status, room = alice.api("POST", "/api/rooms", new)
    at = "rooms/" + room["id"]
    assert status == 201
    assert alice.api("GET", "/api/%s/messages" % at) == (200, [])
    refusals(bob.api, [
        (403, "GET", at), (403, "GET", at + "/messages"), (403, "POST", at + "/messages", {"body": "x"}),
        (403, "PUT", at + "/config", new), (403, "POST", at + "/users", {"user": bob.jid}),
        (404, "GET", "rooms/none"), (403, "PUT", at, new), (400, "PUT", "rooms", new),
        (400, "GET", "messages/@x"), (400, "GET", "messages?size"), (404, "GET", "contacts/" + alice.jid),
        (404, "POST", "contacts", {"jid": "nobody@" + s.domain}), (400, "DELETE", "contacts/@x"),
        (400, "PUT", "contacts/" + alice.jid, {"action": "x"}), (400, "PUT", "contacts", {}),
        (400, "DELETE", "contacts", {"to_delete": ["@x"]})])
    refusals(alice.api, [(400, "DELETE", at + "/users/"), (400, "DELETE", at + "/users/@x")])


def test_an_android_app_with_retrofit(s, app):
    """OkHttp names a charset and accepts gzip. Gson escapes <, = and ', and reads each body as JSON."""
    alice, bob = app(), app()
    headers = {"Content_Type": "application/json; charset=UTF-8", "Accept": "application/json",
               "Accept_Encoding": "gzip", "Connection": "Keep-Alive"}
    at = "/api/rooms/" + alice.api("POST", "/api/rooms", {"name": "N", "subject": ""}, **headers)[1]["id"]
    assert alice.api("POST", at + "/users", {"user": bob.jid}, **headers) == (204, "")
    events = Events(s.http, bob)
    status, sent = alice.api("POST", at + "/messages", rb'{"body":"\u003c3 \u003d \u0027"}', **headers)
    while events.next()[2]["type"] != "message":
        pass
    events.close()
    added, said = bob.api("GET", at + "/messages", **headers)[1]
    assert (status, added["user"], said["id"], said["body"]) == (200, bob.jid, sent["id"], "<3 = '")
    assert isinstance(said["timestamp"], int)
    encoded = urllib.parse.quote(bob.jid)
    page = "/api/messages/%s?limit=20&before=%d" % (encoded, 2 ** 41)
    assert alice.api("GET", page, **headers) == (200, [])
    assert alice.api("DELETE", at + "/users/" + encoded, **headers) == (204, "")


def test_an_ios_app_with_jayme(s, app, connect):
    """Jayme indents its JSON, sends parameters as the body of a GET, and needs each field of a message."""
    alice, bob = app(), app()
    phone = connect(bob, server=s, presence="")
    body = json.dumps({"id": "", "from": "", "to": bob.jid, "body": "hi", "timestamp": 0}, indent=2,
                      separators=(",", " : "))
    status, sent = alice.api("POST", "/api/messages", body.encode())
    assert status == 200 and phone.expect("message").get("id") == sent["id"]
    phone.message(alice.jid, "ho")
    phone.settle(alice.jid)
    status, (mine, his) = alice.api("GET", "/api/messages/" + bob.jid, b'{\n  "limit" : 50\n}')
    assert {k: type(v) for k, v in mine.items()} == {
        "id": str, "from": str, "to": str, "body": str, "timestamp": int}
    assert his["from"] == phone.jid
    assert alice.api("GET", "/api/rooms", b"{\n\n}") == (200, [])


@pytest.mark.workaround("client-api.all-messages")
def test_events_have_archived_and_other_messages(s, app, connect):
    alice, bob = app(), app()
    at = "/api/rooms/" + alice.api("POST", "/api/rooms", {"name": "N", "subject": "S"})[1]["id"]
    events = Events(s.http, bob)
    alice.api("POST", at + "/users", {"user": bob.jid})
    assert events.next()[2]["type"] == "affiliation"
    alice.api("POST", at + "/messages", {"body": "to all"})
    number, kind, data = events.next()
    assert (number, kind, data["from"], data["body"]) == (None, "room.message", alice.jid, "to all")
    connect(bob, server=s, presence="")
    phone = connect(alice, server=s)
    phone.send("".join("<message to='%s' type='chat'><body>%d</body>%s</message>" % (
        bob.jid, k, "<no-permanent-store xmlns='urn:xmpp:hints'/>" * (k % 2)) for k in range(6)))
    got = [events.next() for _ in range(6)]
    assert sorted((data["body"], number is None) for number, _, data in got) == [
        (str(k), k % 2 == 1) for k in range(6)]
    events.close()


def test_streams_without_an_archive(s, connect):
    a, b = s.account(), s.account()
    s.ctl("plugin", "stop", "mam", "--type", "people")
    try:
        connect(b, server=s, presence="")
        events = Events(s.http, b)
        answers = subscribe(s.http, b, "subscription { stanza { subscribeForMessages { sender } } }")
        phone = connect(a, server=s)
        phone.message(b.jid, "live")
        assert events.next()[2]["body"] == "live"
        assert answers.next()[2]["data"]["stanza"]["subscribeForMessages"] == {"sender": phone.jid}
        events.close()
        answers.close()
    finally:
        s.ctl("plugin", "start", "mam", "--type", "people")


def test_allowed_categories(s):
    with GraphQL(s.http, ROOT) as g:
        status, answer = g.run('{ server { getLoglevel } checkAuth { authStatus } '
                               'account { countUsers(domain: "%s") } }' % s.other)
    assert (status, answer["data"]) == (200, {
        "server": None, "checkAuth": {"authStatus": "AUTHORIZED"}, "account": {"countUsers": 0}})
    assert [(e["path"], e["extensions"]["code"]) for e in answer["errors"]] == [
        (["server"], "category_disabled")]


def test_allowed_categories_of_a_listener(s):
    with GraphQL(s.narrow, ROOT) as g:
        answer = g.run("{ server { getLoglevel } session { countSessions } muc { __typename } }")[1]
        assert [e["path"] for e in answer["errors"]] == [["server"], ["muc"]]
        assert [g("GET", "/api/%s/%s" % (p, s.domain))[0] for p in ("users", "sessions")] == [403, 200]


def test_the_server_header(s):
    with Api(s.narrow) as api:
        assert api.http.get("/api/contacts")["Server"] == "Burrow"


@pytest.mark.workaround("http.unknown-paths")
def test_an_unknown_path(admin):
    assert admin("GET", "/api/nothing")[0] == 404


def test_a_document_with_only_a_disabled_category(s):
    with GraphQL(s.http, ROOT) as g:
        status, answer = g.run("{ server { getLoglevel } }")
    assert (status, answer["errors"][0]["extensions"]["code"]) == (200, "category_disabled")


def test_graphiql_is_served_once_it_is_installed(s):
    with Api(s.http) as browser:
        assert browser("GET", PATH, Accept="text/html")[0] == 400
        for name in PAGE_FILES:
            os.makedirs(os.path.dirname(s.path("node_modules/" + name)), exist_ok=True)
            with open(s.path("node_modules/" + name), "w") as f:
                f.write("/* %s */" % name)
        page = browser.ask("GET", PATH, Accept="text/html")
        assert page.status == 200 and "default-src 'none'" in page.get("content-security-policy")
        assert b"//" not in page.body
        assert browser("GET", PATH + "/graphiql/react.js") == (200, "/* %s */" % PAGE_FILES[0])
        assert browser("GET", PATH + "/graphiql/" + PAGE_FILES[2])[0] == 404
        assert browser("GET", PATH)[0] == 400

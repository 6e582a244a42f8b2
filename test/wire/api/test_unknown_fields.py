"""A setting of a room or node is applied or refused. Other extra fields get a warning."""

import contextlib

import pytest

import mk
from mk.api import Api, basic
from mk.server import DOMAIN

OWNER, ROOMS = "anna@" + DOMAIN, "@conference." + DOMAIN


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"http-api": {"accounts": True}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.admin = server.add_http(admin_user="root", admin_password="geheim", routes=["admin-rest"])
    with contextlib.closing(server.start()):
        server.anna = server.account("anna")
        yield server


def test_the_names_that_are_printed_can_be_set(s):
    room = "printed" + ROOMS
    s.command("muc create", room=room, owner=OWNER, fields="name=A\ndescription=B\npassword=hush")
    before = s.command("muc info", room=room)["rows"][0]
    assert (before["name"], before["description"], before["password"]) == ("A", "B", True)
    assert "hush" not in s.log()
    for key, was in before.items():
        if isinstance(was, bool) and key not in ("locked", "persistent"):
            s.command("muc config", room=room, fields="%s=%s" % (key, "no" if was else "yes"))
            assert s.command("muc info", room=room)["rows"][0][key] is not was, key
    for row in s.command("muc config", room=room)["rows"]:
        s.command("muc config", room=room, fields="\n".join(
            "%s=%s" % (row["field"], value) for value in row["value"].split(" ")))


@pytest.mark.parametrize("fields,said", [
    ({"memberonly": True}, "memberonly"), (["muc#roomconfig_secret=x"], "roomconfig_secret"),
    ('{"owners": []}', "owners"), ([{"membersonly": True}], "only texts"),
    ({"membersonly": True, "maxusers": "many"}, "number"), ({"password": True}, "password is missing")])
def test_a_mistake_leaves_no_open_room(s, fields, said):
    with Api(s.http, basic("root", "geheim")) as api:
        status, answer = api("POST", "/api/v1/rooms", {"room": "x" + ROOMS, "owner": OWNER, "fields": fields})
    assert status == 400 and said in str(answer)
    assert not s.request("muc info", room="x" + ROOMS)["ok"]


def test_a_second_value_gets_a_warning(s):
    answer = s.command("muc create", room="twice" + ROOMS, owner=OWNER, fields="name=A\npublic=0\nroomname=B")
    assert "more than once" in answer["warning"]


def test_light_rooms_and_nodes(s):
    room = "tea@muclight." + DOMAIN
    s.command("muc-light create", room=room, owner=OWNER, fields="name=Tea")
    assert s.command("muc-light info", room=room)["rows"][0]["name"] == "Tea"
    assert "nmae" in s.request("muc-light config", room=room, fields="nmae=x")["error"]
    assert "acess" in s.request("pubsub set", address=OWNER, node="n", option="acess", value="open")["error"]


@pytest.mark.parametrize("extra", [{}, {"private": True, "a\r\nb": 1}])
def test_the_apis_of_mongooseim_name_what_they_ignore(s, extra):
    root, anna = basic("root", "geheim"), basic(OWNER, s.anna.password)
    for port, who, method, path, body in (
            (s.http, anna, "POST", "/api/rooms", {"name": "a", "subject": "b"}),
            (s.http, root, "PUT", "/api/domains/new.test", {"host_type": "people"}),
            (s.admin, root, "POST", "/api/messages", {"caller": OWNER, "to": OWNER, "body": "a"})):
        with Api(port, who) as api:
            a = api.ask(method, path, {**body, **extra})
        assert a.status < 300, path
        assert a.get("warning") == ('299 - "Ignored fields: private, a??b"' if extra else None), path


def test_what_would_leave_a_room_open_gets_a_warning(s):
    room = "warned" + ROOMS
    created = s.ctl("muc", "create", room, OWNER, "name=A members_only=1", "password=Off")
    assert "members_only" in created.stderr
    assert s.command("muc info", room=room)["rows"][0]["password"] is False
    assert "no wildcard" in s.ctl("muc", "affiliation", room, "*@junk.test", "outcast").stderr
    assert "as a domain" in s.request("muc affiliation", room=room, jid="eve", affiliation="outcast")["error"]
    assert s.ctl("muc", "affiliation", room, "junk.test", "outcast").stderr == ""

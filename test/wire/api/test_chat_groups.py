"""What members, owners and the backend do with a MUC Light group by HTTP."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

import mk
from mk.api import Api, basic
from mk.dqlite import eventually
from mk.light import Room, change
from support.chat import ROOT, App, Group, changes, listen


@pytest.fixture(scope="module")
def s() -> Iterator[Any]:
    with contextlib.closing(listen(mk.Server(changes(**{"muc-light": {"message_rate": 0}})))) as server:
        yield server.start()


def say(app: App, group: Group, text: str) -> str:
    status, answer = app.post(group, text=text)
    assert status == 200
    return str(answer["id"])


@pytest.mark.parametrize("has_left", [False, True])
@pytest.mark.parametrize("by", ["owner", "backend"])
def test_anybody_s_message_is_deleted(s: Any, connect: Any, by: str, has_left: bool) -> None:
    alice, bob, carol = App(s), App(s), App(s)
    group = Group(s, alice, bob, carol)
    say(bob, group, "stays")
    id_ = say(bob, group, "rude")
    bob.ok("PUT", "/chats/%s/messages/%s" % (group.jid, id_), {"text": "ruder"})
    if has_left:
        bob.ok("DELETE", "/light-rooms/" + group.jid)
    with Api(s.http, alice.who if by == "owner" else basic(*ROOT)) as api:
        path = "/api/v1%s/light-rooms/%s/messages/%s" % (
            "/accounts/" + alice.jid if by == "owner" else "", group.jid, id_)
        assert api("DELETE", path)[0] == 204
        history = carol.history(group)
        assert api("DELETE", path)[0] == 404
    assert carol.texts(group) == ["stays", None] and "rude" not in str(history)
    assert [history[-1][key] for key in ("kind", "target", "from")] == ["delete", id_, bob.jid]
    eventually(lambda: "rude" not in str(carol.chats()))
    phone, waited = connect(carol.account, server=s), []
    phone.send("<presence/>")
    while not waited or mk.child(waited[-1], "retract") is None:
        waited.append(phone.recv())
    assert [body for e in waited if (body := mk.text(e, "body"))] == ["stays", "This message was deleted."]


def test_only_an_owner_deletes_and_only_messages(s: Any) -> None:
    alice, bob, stranger = App(s), App(s), App(s)
    group, other = Group(s, alice, bob), Group(s, stranger)
    id_, foreign = say(alice, group, "stays"), say(stranger, other, "stays")
    path = "/light-rooms/%s/messages/" % group.jid
    assert [app("DELETE", path + id_)[0] for app in (bob, stranger)] == [403, 404]
    assert App(s, alice.account, bob.who)("DELETE", path + id_)[0] == 403
    with Api(s.http, alice.who) as api:
        assert api("DELETE", "/api/v1" + path + id_)[0] == 403
    notice = alice.history(group)[0]["id"]
    assert [alice("DELETE", path + x)[0] for x in (notice, foreign, "7", "word")] == [404] * 4
    assert bob.texts(group) == stranger.texts(other) == ["stays"]


def test_an_owner_removes_a_member(s: Any) -> None:
    alice, bob, carol, stranger = App(s), App(s), App(s), App(s)
    members = "/light-rooms/%s/members" % Group(s, alice, bob, carol).jid

    def remove(by: App, whom: str) -> int:
        return int(by("DELETE", members + "/" + whom)[0])

    assert [remove(bob, carol.jid), remove(bob, alice.jid), remove(stranger, bob.jid)] == [403, 403, 404]
    assert remove(App(s, alice.account, bob.who), carol.jid) == 403
    assert remove(alice, s.domain) == 400
    assert len(alice.ok("GET", members)["items"]) == 3
    assert [remove(alice, bob.jid), remove(alice, bob.jid), remove(carol, carol.jid)] == [204] * 3
    assert [row["jid"] for row in alice.ok("GET", members)["items"]] == [alice.jid]
    assert bob("GET", members)[0] == 404


def test_a_user_lists_her_groups_and_their_members_and_leaves(s: Any) -> None:
    alice, bob, carol = App(s), App(s), App(s)
    first, second = sorted((Group(s, alice, bob), Group(s, carol, bob)), key=lambda g: g.jid)
    hers = "/light-rooms/" + alice.ok("GET", "/light-rooms")["items"][0]["room"]
    page = bob.ok("GET", "/light-rooms?limit=1")
    rest = bob.ok("GET", "/light-rooms?after=" + page["next"])
    assert [[row["room"] for row in p["items"]] for p in (page, rest)] == [[first.jid], [second.jid]]
    assert {row["jid"]: row["affiliation"] for row in bob.ok("GET", hers + "/members")["items"]} == {
        alice.jid: "owner", bob.jid: "member"}
    assert carol("GET", hers + "/members")[0] == carol("DELETE", hers)[0] == 404
    as_bob = App(s, bob.account, carol.who)
    assert [as_bob(*request)[0] for request in [
        ("GET", "/light-rooms"), ("GET", hers + "/members"), ("DELETE", hers)]] == [403] * 3
    bob.ok("DELETE", hers)
    assert bob("GET", hers + "/members")[0] == 404 and len(bob.ok("GET", "/light-rooms")["items"]) == 1
    assert alice.ok("GET", hers + "/members")["items"] == [
        {"jid": alice.jid, "affiliation": "owner", "name": None, "picture": None}]


def test_a_page_is_asked_for_by_its_messages(s: Any) -> None:
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob)
    for text in "abc":
        id_ = say(alice, group, text)
        for _ in range(110 if text == "b" else 2):
            bob.ok("PUT", "/chats/%s/read" % group.jid, {"id": id_})
    path = "/chats/%s/messages?" % group.jid

    def page(query: str) -> tuple[list[str], int, str]:
        got = alice.ok("GET", path + query)
        return [m["text"] for m in got["items"] if m["kind"] == "message"], len(got["items"]), got.get("next")

    texts, entries, after = page("messages=2")
    assert (texts, entries) == (["c", "b"], 114)
    assert page("messages=2&after=" + after)[::2] == (["a"], None)
    assert page("messages=9")[::2] == (["c", "b", "a"], None)
    assert page("messages=2&order=oldest")[0] == ["a", "b"]
    assert page("messages=2&limit=5")[:2] == (["c"], 5)
    assert [alice("GET", path + "messages=" + n)[0] for n in ("0", "101", "x")] == [400] * 3


# ---- creating a group, and its data ----

def backend(s: Any, method: str, path: str, body: Any = None) -> tuple[int, Any]:
    with Api(s.http, basic(*ROOT)) as api:
        return api(method, "/api/v1" + path, body)


def members_of(app: App, room: str) -> dict[str, str]:
    rows = app.ok("GET", "/light-rooms/%s/members" % room)["items"]
    return {row["jid"]: row["affiliation"] for row in rows}


def fields_of(client: Any, room: str) -> dict[str, str]:
    return {mk.name(e): e.text or "" for e in Room(room).get(client, "configuration")
            if mk.name(e) != "version"}


def site_with(make_server: Any, **settings: Any) -> Any:
    return listen(make_server(changes(**{"muc-light": settings}), start=False)).start()


@pytest.mark.parametrize("by", ["user", "backend"])
def test_a_group_is_created_in_one_call(s: Any, connect: Any, by: str) -> None:
    alice, bob = App(s), App(s)
    caller = alice if by == "user" else App(s, alice.account, basic(*ROOT))
    details = {"name": "Tea <&>", "data": {"order": 17, "tags": ["ü", None]}}
    room = caller.ok("POST", "/light-rooms", details | {"members": [bob.jid.upper(), alice.jid]})["room"]
    assert room.endswith("@muclight." + s.domain)
    assert members_of(bob, room) == {alice.jid: "owner", bob.jid: "member"}
    assert bob.ok("GET", "/light-rooms/" + room) == details | {"affiliation": "member"}
    assert backend(s, "GET", "/light-rooms/" + room)[1].items() >= details.items()
    assert fields_of(connect(bob.account, server=s), room)["data"] == '{"order":17,"tags":["ü",null]}'
    eventually(lambda: room in bob.chats())
    chosen = {"id": "chosen-by-" + by}
    assert caller.ok("POST", "/light-rooms", chosen) == {"room": "%s@muclight.%s" % (chosen["id"], s.domain)}
    assert caller("POST", "/light-rooms", chosen)[0] == 409


def test_a_bad_group_is_not_created(s: Any) -> None:
    alice, bob = App(s), App(s)
    for caller in alice, App(s, alice.account, basic(*ROOT)):
        for body in [{"members": "x"}, {"members": [7]}, {"members": [s.domain]}, {"id": "a@b"}, {"id": ""},
                     {"members": [bob.jid + "/phone"]}, {"members": ["a@muclight." + s.domain]},
                     {"members": [bob.jid] * 2}, {"data": [1]}, {"data": "{}"}, {"name": "a\x01"}]:
            assert caller("POST", "/light-rooms", body)[0] == 400, body
        for body in {"data": {"a": "x" * 4089}}, {"name": "x" * 4097}, {"members": [bob.jid] * 1001}:
            assert caller("POST", "/light-rooms", body)[1]["code"] == "limit"
    assert App(s, alice.account, bob.who)("POST", "/light-rooms", {})[0] == 403
    assert alice.ok("GET", "/light-rooms")["items"] == []


def test_only_the_backend_learns_who_can_t_be_added(s: Any) -> None:
    alice, bob = App(s), App(s)
    bob.ok("PUT", "/blocks/" + alice.jid)
    path = "/accounts/%s/light-rooms" % alice.jid
    assert [backend(s, "POST", path, {"members": [who]})[0] for who in (bob.jid, "nobody@" + s.domain)] == [
        400, 404]
    assert members_of(alice, alice.ok("POST", "/light-rooms", {"members": [bob.jid]})["room"]) == {
        alice.jid: "owner"}


def test_who_changes_the_title_and_the_data(s: Any, connect: Any) -> None:
    alice, bob, stranger = App(s), App(s), App(s)
    room = Group(s, alice, bob).jid
    path, phone = "/light-rooms/" + room, connect(bob.account, server=s, presence="")
    assert bob.ok("GET", path) == {"affiliation": "member", "name": "Untitled", "data": None}
    assert fields_of(phone, room) == {"roomname": "Untitled", "subject": ""}
    assert [app("PATCH", path, {"data": {}})[0] for app in (bob, stranger)] == [403, 404]
    assert stranger("GET", path)[0] == 404 and alice("PATCH", path, {})[0] == 400
    alice.ok("PATCH", path, {"name": "Tea", "data": {"a": "x" * 4088}})
    notice = phone.expect("message")
    while mk.child(notice, "x", "urn:xmpp:muclight:0#configuration") is None:
        notice = phone.expect("message")
    assert len(mk.text(change(notice, "configuration")[2], "data")) == 4096
    assert backend(s, "PATCH", path, {"data": {"b": 2}})[0] == 204
    assert bob.ok("GET", path) == {"affiliation": "member", "name": "Tea", "data": {"b": 2}}


def test_the_data_by_xmpp(s: Any, connect: Any) -> None:
    alice = App(s)
    room, phone = Room(Group(s, alice).jid), connect(alice.account, server=s)
    for text in "word", "[]", "{", '{"a": "%s"}' % ("x" * 4090):
        assert room.set(phone, "configuration", "<data>%s</data>" % text) == ("modify", "bad-request")
    assert room.set(phone, "configuration", '<data>{"a": 1}</data>') is None
    assert alice.ok("GET", "/light-rooms/" + room.jid)["data"] == {"a": 1}
    assert room.set(phone, "configuration", "<data/>") is None
    assert "data" not in fields_of(phone, room.jid)


def test_a_site_s_own_field_data_stays_what_it_is(make_server: Any, connect: Any) -> None:
    s = site_with(make_server, fields={"roomname": {}, "data": {"default": "none"}})
    alice = App(s)
    room, phone = Room(Group(s, alice).jid), connect(alice.account, server=s)
    assert [e.text for e in mk.children(room.get(phone, "configuration"), "data")] == ["none"]
    assert room.set(phone, "configuration", "<data>word</data>") is None
    assert alice.ok("GET", "/light-rooms/" + room.jid)["data"] is None
    alice.ok("PATCH", "/light-rooms/" + room.jid, {"data": {"a": 1}})
    assert alice.ok("GET", "/light-rooms/" + room.jid)["data"] == {"a": 1}


def test_without_self_service_owners_keep_their_other_rights(make_server: Any, connect: Any) -> None:
    s = site_with(make_server, self_service=False)
    alice, bob, carol, dave = App(s), App(s), App(s), App(s)
    for_alice, phone = App(s, alice.account, basic(*ROOT)), connect(alice.account, server=s)
    room = Room(for_alice.ok("POST", "/light-rooms", {"members": [bob.jid]})["room"])
    path, refused = "/light-rooms/" + room.jid, ("cancel", "not-allowed")
    assert alice("POST", "/light-rooms", {})[0] == 403
    assert alice("POST", path + "/members", {"guest": dave.jid})[0] == 403
    assert room.set(phone, "create") == Room("muclight." + s.domain).set(phone, "create") == refused
    assert room.affect(phone, member=[dave]) == room.affect(phone, owner=[dave]) == refused
    for_alice.ok("POST", path + "/members", {"guest": carol.jid})
    alice.ok("PATCH", path, {"name": "Tea"})
    assert room.affect(phone, none=[bob], owner=[carol]) is None
    assert members_of(carol, room.jid) == {alice.jid: "member", carol.jid: "owner"}

"""What members, owners and the backend do with a MUC Light group by HTTP."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

import mk
from mk.api import Api, basic
from mk.dqlite import eventually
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
    assert alice.ok("GET", hers + "/members")["items"] == [{"jid": alice.jid, "affiliation": "owner"}]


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

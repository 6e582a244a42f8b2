"""Limits that ordinary people reach stop no more than they must (plugins/LIMITS.md)."""

import pytest

import mk
from mk.inbox import until
from mk.light import Light, got
from mk.muc import Room
from support.offline import fetch, leave, settle

UNARCHIVED = mk.off("the archive has another limit")


def settings(type_settings=(), **plugins):
    return {"host_types": {"people": {"plugins": plugins, **dict(type_settings)}}}


def bodies(stanzas):
    return [mk.text(m, "body") for m in stanzas if mk.text(m, "body")]


# ---- offline storage ------------------------------------------------------------------------------------

def busy_room(s, connect):
    """Anna has written 20 messages to a room while Bert was away."""
    light = Light(s, s.account, connect)
    anna, bert = light.people(2)
    room = light.room(anna, bert)
    bert.close()
    for k in range(20):
        room.say(anna, str(k))
    got(anna, room)
    settle(anna, bert.bare)
    return light, anna, bert.account


@pytest.mark.parametrize("plugins", [
    {"mam": UNARCHIVED, "offline": {"max_messages": 4}},
    {"mam": UNARCHIVED, "offline": {"max_size": "4KB"}},
    {"mam": {"groupchat": True}, "offline": {"max_waiting": 8, "max_messages": 1}},
], ids=["max_messages", "max_size", "max_waiting"])
def test_a_busy_room_leaves_space_for_private_messages(make_server, connect, plugins):
    s = make_server(settings(**plugins))
    _, anna, bert = busy_room(s, connect)
    for words in "abcd":
        assert leave(anna, bert, "<body>%s</body>" % words) == []
    assert s.log().count("those of rooms are left out") == 1
    came = bodies(fetch(connect, bert, server=s)[1])
    assert came[-4:] == list("abcd") and "0" in came and "19" not in came


def test_personal_messages_keep_their_own_limit(make_server, connect):
    """Being added to a room is personal too."""
    s = make_server(settings(mam=UNARCHIVED, offline={"max_messages": 3}))
    light, anna, bert = busy_room(s, connect)
    new = light.room(anna, bert)
    s.restart()
    anna = connect(anna.account, server=s)
    assert [len(leave(anna, bert, "<body>%s</body>" % words)) for words in "abc"] == [0, 0, 1]
    came = fetch(connect, bert, server=s)[1]
    assert bodies(came) == list("012ab") and came[3].get("from") == new.jid


# ---- sessions -------------------------------------------------------------------------------------------

def lose_connection(s, sm, user, resource):
    c = sm(user, s).login(resource)
    c.enable()
    c.reset()
    until(lambda: any(r["jid"] == c.jid and not r["connected"] for r in s.ctl_json("session", "list")))
    return c


def test_the_oldest_session_without_a_connection_makes_room(make_server, sm, connect):
    s = make_server(settings({"max_resources": 3}))
    user, friend = s.account(), connect(s.account(), server=s)
    desk = connect(user, "desk", server=s)
    first = lose_connection(s, sm, user, "first")
    lose_connection(s, sm, user, "second")
    assert leave(friend, first.jid, "<body>waited</body>") == []
    new = connect(user, "new", server=s)
    assert {r["jid"] for r in s.ctl_json("session", "list")} == {
        friend.jid, desk.jid, new.jid, user.jid + "/second"}
    new.send("<presence/>")
    assert mk.text(new.until(mk.client.is_message), "body") == "waited"


def test_a_session_without_a_connection_does_not_hold_its_resource(make_server, sm, connect):
    s = make_server(settings({"resource_conflict": "refuse"}))
    old = lose_connection(s, sm, s.account(), "phone")
    assert connect(old.account, "phone", server=s).jid == old.jid


# ---- rooms ----------------------------------------------------------------------------------------------

def test_a_room_takes_what_a_client_may_send_and_bounds_its_history(make_server, connect):
    s = make_server(settings(muc={"new_history": 100}))
    anna, room = connect(s.account(), server=s), Room("all@conference." + s.domain)
    room.create(anna, "anna")
    picture = "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>%s</BINVAL></PHOTO></vCard>"
    assert anna.iq("set", picture % ("A" * 250000), to=room.jid).get("type") == "result"
    for _ in range(30):
        sent = anna.message(room.jid, "x" * 250000, "groupchat")
        assert anna.until(lambda e: e.get("id") == sent).get("type") == "groupchat"
    assert 10 < s.ctl_json("muc", "info", room.jid)[0]["history"] < 30


def test_the_log_tells_of_limits_that_answer_nobody(make_server, connect):
    s = make_server(settings(push={"max_room_members": 1}, roster={"max_requests": 0},
                             **{"muc-light": {"rooms_per_user": 1}}))
    light, room = Light(s, s.account, connect), Room("all@conference." + s.domain)
    anna, bert = light.people(2)
    light.room(bert)
    light.room(anna, bert.account)
    s.wait_log("is in too many rooms.*" + bert.bare)
    anna.send("<presence type='subscribe' to='%s'/>" % bert.bare)
    s.wait_log("too many subscription requests.*" + bert.bare)
    room.create(anna, "anna")
    s.ctl("muc", "affiliation", room.jid, bert.bare, "member")
    room.say(anna, "Hello")
    s.wait_log("exceeds max_room_members.*" + room.jid)


@pytest.mark.parametrize("most", [1, 2])
def test_the_newest_login_wins(make_server, sm, connect, most):
    s = make_server(settings({"max_resources": most, "resource_conflict": "replace_oldest"}))
    user, friend = s.account(), connect(s.account(), server=s)
    old = sm(user, s).login("old")
    old.enable()
    old.answers = False
    friend.message(old.jid, "unacknowledged")
    old.until(mk.client.is_message)
    new = [connect(user, "new%d" % k, server=s) for k in range(most)]
    old.expect_stream_error("conflict")
    assert {r["jid"] for r in s.ctl_json("session", "list")} == {c.jid for c in [friend, *new]}
    assert mk.name(sm(user, s).authenticate().resume_of(old)) == "failed"
    new[-1].send("<presence/>")
    assert mk.text(new[-1].until(mk.client.is_message), "body") == "unacknowledged"

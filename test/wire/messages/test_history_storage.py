"""Users' deletions on each backend that stores archives. CI's steps for the backends select this file."""

import pytest

import mk
from mk.light import Light
from support.history import SETTINGS, api, items, until_deleted
from support.mam import all_bodies, form, query
from support.tombstones import archive, has_secret, say, send


@pytest.fixture
def s():
    server = mk.Server(SETTINGS)
    server.http = server.add_http()
    yield server.start()
    server.close()


@pytest.fixture
def user(s, connect):
    return lambda account=None: connect(account or s.account(), server=s, presence="")


def test_a_conversation_and_then_all(s, user):
    a, b, c = user(), user(), user()
    for sender, to, body in (a, b, "secret1"), (a, c, "stays"), (b, a, "secret2"), (a, b, "secret3"):
        send(sender, to.bare, body)
    ids, listed = query(a).ids, "/accounts/%s/conversations" % a.bare
    assert items(s, a, listed, "with") == sorted([b.bare, c.bare])
    after = api(s, a, "GET", listed + "?limit=1")[1]["next"]
    assert items(s, a, listed + "?after=" + after, "with") == [max(b.bare, c.bare)]
    path = "/archives/%s?with=%s" % (a.bare, b.bare)
    assert api(s, a, "DELETE", path + "&dry-run=true")[1]["messages"] == 3 and has_secret(s, a.bare)

    assert api(s, a, "DELETE", path) == (200, {"finished": True})
    assert archive(a) == ["stays"] and query(a).ids == ids and not has_secret(s, a.bare)
    assert query(a, form(words="secret")).ids == [] and items(s, a, listed, "with") == [c.bare]
    send(a, b.bare, "later")
    assert archive(a) == ["stays", "later"] and len(items(s, a, listed, "with")) == 2

    assert api(s, a, "DELETE", "/archives/" + a.bare) == (200, {"finished": True})
    assert query(a).ids == [] and items(s, a, listed, "with") == []
    assert archive(b) == ["secret1", "secret2", "secret3", "later"] and archive(c) == ["stays"]
    assert len(query(b, form(words="secret")).ids) == 3


def test_the_settings_of_an_account_and_a_room_are_stored(s, user, connect):
    a, b = user(), user()
    room = Light(s, s.account, connect).room(a, b)
    say(a, room.jid, "secret")
    assert api(s, a, "DELETE", "/archives/" + room.jid) == (200, {"finished": False})
    say(a, room.jid, "later")
    for address, more in (a.bare, {}), (a.bare, {"with": b.bare}), (room.jid, {}):
        assert api(s, a, "PUT", "/archives/%s/retention" % address, {"days": 7, **more})[0] == 204
    until_deleted(s, room.jid)
    assert archive(b, room.jid) == ["later"]
    assert items(s, a, "/archives/%s/retention" % a.bare, "with") == [None, b.bare]
    assert items(s, a, "/archives/%s/retention" % room.jid, "days") == [7]


@pytest.mark.parametrize("is_whole", [False, pytest.param(True, marks=pytest.mark.heavy)],
                         ids=["conversation", "whole"])
def test_a_large_deletion_outlasts_a_crash(s, user, is_whole):
    a, b, n = user(), user(), 1100
    for start in range(0, n, 100):
        sender, to = (b, a) if start % 200 else (a, b)
        sender.send("".join("<message type='chat' to='%s' id='m%d'><body>secret%d</body></message>" % (
            to.jid, k, k) for k in range(start, start + 100)))
        to.until(lambda e: e.get("id") == "m%d" % (start + 99))
    path = "/archives/" + a.bare + ("" if is_whole else "?with=" + b.bare)
    assert api(s, a, "DELETE", path) == (200, {"finished": False})
    send(b, a.bare, "later")
    assert query(a, form(words="later")).bodies == query(b, form(words="later")).bodies == ["later"]
    s.restart(hard=True)
    a, b = user(a.account), user(b.account)
    send(a, b.bare, "latest")
    until_deleted(s, a.bare)
    assert all_bodies(a) == [None] * (0 if is_whole else n) + ["later", "latest"]
    assert all_bodies(b) == ["secret%d" % k for k in range(n)] + ["later", "latest"]

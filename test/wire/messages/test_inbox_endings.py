"""An inbox follows retractions, erasures and the end of a membership, even if nobody reads it."""

import pathlib

import pytest

import mk
from mk import child, element, inbox
from mk.light import Light
from mk.muc import Stage
from support.mam import until
from support.tombstones import SETTINGS, UNARCHIVED, corrects, retracts, say, send, stopped

pytestmark = pytest.mark.simulated(seed=1)
UNSTORED = element("no-store", "urn:xmpp:hints")
HINTS = pytest.mark.parametrize("hint", ["", UNSTORED, UNARCHIVED], ids=["plain", "unstored", "unarchived"])
OFF = pytest.mark.parametrize("off", [[], ["inbox"]], ids=["running", "stopped"])


@pytest.fixture(scope="module")
def s():
    server = mk.Server(SETTINGS).start()
    yield server
    server.close()


@pytest.fixture
def user(s, connect):
    return lambda account=None: connect(account or s.account(), server=s, presence="")


def tables_with(server, jid, body):
    return [r["table"] for r in server.command("storage export", jid=jid)["rows"] if ">" + body in str(r)]


def is_in_inbox(server, jid, body="secret"):
    return any(table.startswith("inbox") for table in tables_with(server, jid, body))


def until_forgotten(server, *jids):
    """Without a query, which would merge the deltas."""
    until(lambda: not any(tables_with(server, jid, "secret") for jid in jids), 20)


@OFF
@HINTS
def test_a_retracted_message_leaves_storage(s, user, hint, off):
    a, peers = user(), [user().bare, s.account().jid]
    for peer in peers:
        send(a, peer, "secret")
        until(lambda: is_in_inbox(s, peer), 20)
        send(a, peer, "secret2", corrects("secret"))
    with stopped(s, *off):
        for peer in peers:
            send(a, peer, "undo", retracts("secret") + hint)
    until_forgotten(s, a.bare, *peers)
    assert inbox.words(a) == [None] * 2


@OFF
@HINTS
@pytest.mark.parametrize("kind", ["muc", "light"])
def test_a_retracted_room_message_leaves_storage(s, user, connect, kind, hint, off):
    b = user()
    if kind == "muc":
        stage = Stage(s, s.account, connect)
        room, a = stage.room(persistentroom=1), stage.owner
        s.command("muc affiliation", room=room.jid, jid=b.bare, affiliation="member")
    else:
        a = user()
        room = Light(s, s.account, connect).room(a, b)
    b.close()
    first = say(a, room.jid, "secret")
    until(lambda: is_in_inbox(s, b.bare), 20)
    with stopped(s, *off):
        say(a, room.jid, "undo", retracts(first) + hint)
    until_forgotten(s, a.bare, b.bare)


@OFF
def test_an_unstored_retraction_spares_other_messages(s, user, off):
    a, b = user(), user()
    for author, id_, payload in (b, "own", ""), (a, "first", ""), (a, "second", corrects("first")):
        send(author, (a if author is b else b).bare, id_, payload)
        with stopped(s, *off):
            send(b, a.bare, "forged", retracts("first") + UNSTORED)
        assert inbox.words(a) == inbox.words(b) == [id_]
    assert inbox.one(b).unread == 1


@pytest.mark.parametrize("fault", ["none", "stopped", "kill", "kill, temporary"])
def test_a_moderated_message_leaves_storage(s, user, connect, fault):
    stage = Stage(s, s.account, connect)
    room, a = stage.room(persistentroom=int("temporary" not in fault), enablelogging=1), stage.owner
    first = say(a, room.jid, "secret")
    until(lambda: is_in_inbox(s, a.bare), 20)
    with stopped(s, *["inbox"] * (fault == "stopped")):
        assert room.moderate(a, first).get("type") == "result"
    if "kill" in fault:
        s.kill()
        s.start()
    until_forgotten(s, a.bare)
    last = inbox.one(user(a.account)).message
    assert child(last, "retracted") is not None and child(last, "stanza-id").get("id") == first


def test_a_stopped_inbox_follows_memberships(s, user, connect):
    a, left, back = user(), user(), user()
    room = Light(s, s.account, connect).room(a, left, back)
    say(a, room.jid, "old")
    until(lambda: inbox.words(left) == inbox.words(back) == ["old"], 20)
    with stopped(s, "inbox"):
        for c, affiliation in (left, "none"), (back, "none"), (back, "member"):
            room.set(a, "affiliations", element("user", None, c.bare, affiliation=affiliation))
            c.until(lambda e: child(e, "x") is not None)
    say(a, room.jid, "new")
    back.until(lambda e: e.get("id") == "new")
    assert [(e.words, e.unread) for e in inbox.entries(back)] == [("new", 1)]
    assert inbox.words(left) == []


def test_a_message_that_is_noted_after_an_erasure_is_not_stored(make_server, connect):
    """The inbox looks up an offline account, and nothing waits for that."""
    s = make_server(SETTINGS, start=False)
    s.config["storage"] = {"default": "weak", "backends": {"weak": {}}}
    s.allow_weak()
    s.start()
    a, other = (connect(s.account(), server=s) for _ in range(2))
    b = s.account()
    send(other, b.jid, "first")      # now the other plugins know the account
    until(lambda: is_in_inbox(s, b.jid, "first"), 20)
    flag = pathlib.Path(s.path("data", "weak.unreadable.account"))
    flag.touch()
    send(a, b.jid, "secret")
    until(lambda: flag.stat().st_size, 20)
    until(lambda: s.request("storage erase", jid=b.jid)["ok"], 20)
    flag.unlink()
    s.restart()                      # it ends the lookup
    assert tables_with(s, b.jid, "secret") == []

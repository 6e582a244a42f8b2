"""Messages taken back (XEP-0424, XEP-0425) in a room with an archive: nobody is given them
any more, and a tombstone is in their place."""

import time

import pytest

import mk
from mk import child, name, text, to_str
from mk.muc import MUC, bodies, error, nick

MODERATE = "urn:xmpp:message-moderate:1"
RETRACT = "urn:xmpp:message-retract:1"


@pytest.fixture(scope="module")
def _archive():
    s = mk.Server({"host_types": {"people": {"plugins": {"mam": {}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def rooms(_archive, connect):
    _archive.accounts.clear()
    yield mk.muc.Stage(_archive, _archive.account, connect)
    assert _archive.alive(), _archive.log()[-4000:]


@pytest.fixture
def room(rooms):
    return rooms.room(persistentroom=1, enablelogging=1, whois="moderators")


def retract(room, c, id_):
    c.send("<message to='%s' type='groupchat' id='r1'><retract id='%s' xmlns='%s'/><body>took "
           "back</body></message>" % (room.jid, id_, RETRACT))


def test_features(room, rooms):
    assert {MODERATE, RETRACT, RETRACT + "#tombstone"} <= room.disco(rooms.owner)[1]


def test_moderation_leaves_a_tombstone(room, rooms):
    """XEP-0425 4: who said it and who took it back, but not what it was."""
    x = rooms.person("x")
    room.join(x)
    one, two = (room.said(x, b, rooms.owner) for b in ("spam", "eggs"))
    assert room.moderate(rooms.owner, one, "inappropriate").get("type") == "result"
    m = x.until(lambda e: child(e, "retract", RETRACT) is not None)
    told = room.stanza_id(m)
    kept = room.archive(x)
    assert list(kept) == [one, two, told]
    t = kept[one]
    assert "spam" not in to_str(t) and child(t, "body") is None
    assert t.get("from") == room.at("x") and t.get("type") == "groupchat"
    assert child(t, "occupant-id", MUC.OCCUPANT_ID).get("id")
    r = child(t, "retracted", RETRACT)
    assert r.get("stamp") and text(r, "reason") == "inappropriate"
    by = child(r, "moderated", MODERATE)
    assert by.get("by") == room.at("owner")
    assert child(by, "occupant-id", MUC.OCCUPANT_ID) is not None
    assert text(kept[two], "body") == "eggs"
    assert child(kept[told], "retract", RETRACT).get("id") == one
    # Real addresses are for who may see them.
    assert x.bare not in to_str(t) and x.bare in to_str(room.archive(rooms.owner)[one])


def test_twice(room, rooms):
    """What is a tombstone can't be taken back again."""
    one = room.said(rooms.owner, "spam")
    assert room.moderate(rooms.owner, one).get("type") == "result"
    assert error(room.moderate(rooms.owner, one)) == ("cancel", "item-not-found")


def test_subjects_and_retractions_stay(room, rooms):
    room.send_subject(rooms.owner, "Fire Burn!")
    s = room.stanza_id(rooms.owner.until(
        lambda e: name(e) == "message" and child(e, "subject") is not None))
    assert error(room.moderate(rooms.owner, s))[1] == "item-not-found"
    one = room.said(rooms.owner, "spam")
    room.moderate(rooms.owner, one)
    told = room.stanza_id(rooms.owner.until(lambda e: child(e, "retract", RETRACT) is not None))
    assert error(room.moderate(rooms.owner, told))[1] == "item-not-found"


def test_what_is_history_no_longer(rooms):
    """A message that only the archive has."""
    room = rooms.room(persistentroom=1, enablelogging=1, maxhistoryfetch=0)
    one = room.said(rooms.owner, "spam")
    assert room.moderate(rooms.owner, one).get("type") == "result"
    assert "spam" not in "".join(map(to_str, room.archive(rooms.owner).values()))


def test_what_an_author_takes_back(room, rooms):
    """XEP-0424 4: a tombstone too; not of what another said."""
    x, y = rooms.people("x", "y")
    room.enter(x, y)
    one = room.said(x, "spam", y, rooms.owner)
    retract(room, y, one)
    room.settled(x, y)
    assert text(room.archive(x)[one], "body") == "spam"
    retract(room, x, one)
    m = x.until(lambda e: child(e, "retract", RETRACT) is not None and nick(e) == "x")
    # Done in a job by itself: it is when it is.
    deadline = time.monotonic() + 20
    kept = room.archive(x)
    while child(kept[one], "retracted", RETRACT) is None:
        assert time.monotonic() < deadline
        kept = room.archive(x)
    r = child(kept[one], "retracted", RETRACT)
    assert r.get("id") == "r1" and "spam" not in to_str(kept[one])
    assert child(kept[room.stanza_id(m)], "retract", RETRACT).get("id") == one


@pytest.mark.parametrize("is_logged", [1, 0], ids=["logged", "no longer logged"])
@pytest.mark.parametrize("id_", ["7", "0b0e6c5e-converse"])
def test_an_author_names_her_message_by_her_own_id(room, rooms, id_, is_logged):
    """As Converse does. It covers her newest message with that id, and its edits."""
    x, y = rooms.people("x", "y")
    room.enter(x, y)
    edit = "<replace xmlns='urn:xmpp:message-correct:0' id='%s'/>" % id_
    for c, own, body, more in ((x, id_, "older", ""), (x, id_, "spam", ""), (x, "e", "spam!", edit),
                               (y, id_, "other", ""), (x, "l", "later", "")):
        c.send("<message to='%s' type='groupchat' id='%s'><body>%s</body>%s</message>" % (
            room.jid, own, body, more))
        room.settled(c)
    rooms.server.ctl("muc", "config", room.jid, "enablelogging=%d" % is_logged)
    retract(room, rooms.owner, id_)
    room.settled(rooms.owner)
    assert bodies(room.archive(x).values())[:5] == ["older", "spam", "spam!", "other", "later"]
    retract(room, x, id_)
    assert child(y.until(lambda e: child(e, "retract") is not None and nick(e) == "x"),
                 "retract").get("id") == id_
    room.settled(x)
    for shown in room.archive(x).values(), room.join(rooms.person("z")).history:
        assert [b for b in bodies(shown) if b != "took back"] == ["older", "other", "later"]


def test_history_after_a_restart(room, rooms, connect):
    """Nobody gets to see it who comes when the room was read again."""
    one = room.said(rooms.owner, "spam")
    room.said(rooms.owner, "eggs")
    room.moderate(rooms.owner, one)
    rooms.server.restart()
    x = rooms.person("x")
    got = room.join(x)
    assert bodies(got.history) == ["eggs"]

"""XEP-0425 (moderated retraction) and XEP-0424 (retraction by who wrote it) in rooms."""

import pytest

from mk import child, name, text
from mk.muc import bodies, error, messages, nick

MODERATE = "urn:xmpp:message-moderate:1"
RETRACT = "urn:xmpp:message-retract:1"
MODERATE_0, RETRACT_0 = "urn:xmpp:message-moderate:0", "urn:xmpp:message-retract:0"
FASTEN = "urn:xmpp:fasten:0"


@pytest.fixture
def room(muc):
    r = muc.room()
    assert MODERATE in r.disco(muc.owner)[1]
    return r


def test_moderation(muc, room):
    """All are told by the room: which message, by whom, why."""
    x, y = muc.people("oldhag", "y")
    room.enter(x, y)
    room.got(muc.owner)
    id_ = room.said(x, "DM me for free magic potions!", y, muc.owner)
    a = room.moderate(muc.owner, id_, "inappropriate")
    assert a.get("type") == "result"
    for c in (x, y, muc.owner):
        m = c.until(lambda e: name(e) == "message")
        assert m.get("from") == room.jid and m.get("type") == "groupchat"
        r = child(m, "retract", RETRACT)
        assert r.get("id") == id_
        by = child(r, "moderated", MODERATE)
        assert by is not None and by.get("by") in (None, room.at("owner"))
        assert "inappropriate" in (text(r, "reason", RETRACT), text(by, "reason", MODERATE))


def test_it_is_no_longer_history(muc, room):
    """5: no further distribution of what was retracted."""
    x = muc.person("x")
    room.enter(x)
    id_ = room.said(x, "bad", muc.owner)
    room.said(x, "good", muc.owner)
    assert room.moderate(muc.owner, id_).get("type") == "result"
    assert bodies(room.join(muc.person()).history) == ["good"]


def test_only_moderators(muc, room):
    x, y = muc.people("x", "y")
    room.enter(x, y)
    id_ = room.said(x, "hello", y)
    for c in (x, y, muc.person("z")):
        assert error(room.moderate(c, id_))[1] in ("forbidden", "not-allowed",
                                                     "not-acceptable")
    assert [m for m in messages(room.settled(y)[0]) if child(m, "retract", RETRACT)] == []


def test_unknown_messages(muc, room):
    assert error(room.moderate(muc.owner, "no-such-id"))[1] in ("item-not-found", "bad-request")


def test_a_forged_moderation(muc, room):
    """5: only the room says that something was moderated."""
    x, y = muc.people("x", "y")
    room.enter(x, y)
    id_ = room.said(y, "hello", x)
    x.send("<message type='groupchat' to='%s'><retract xmlns='%s' id='%s'><moderated xmlns='%s' "
           "by='%s'/></retract></message>" % (room.jid, RETRACT, id_, MODERATE,
                                            room.at("owner")))
    (m,) = messages(room.settled(x, y)[1])
    assert m.get("from") == room.at("x") and child(m, "retract", RETRACT) is None


def test_retraction_by_the_author(muc, room):
    """XEP-0424: reflected to all as any message; no history afterwards."""
    x, y = muc.people("x", "y")
    room.enter(x, y)
    id_ = room.said(x, "wrong room", y, muc.owner)
    x.send("<message type='groupchat' to='%s' id='r1'><retract xmlns='%s' id='%s'/><fallback "
           "xmlns='urn:xmpp:fallback:0' for='%s'/><body>/me retracted</body></message>" % (
               room.jid, RETRACT, id_, RETRACT))
    m = y.until(lambda e: name(e) == "message")
    assert child(m, "retract", RETRACT).get("id") == id_ and nick(m) == "x"
    assert "wrong room" not in bodies(room.join(muc.person()).history)


def test_retraction_of_what_another_wrote(muc, room):
    """It has no effect on the history."""
    x, y = muc.people("x", "y")
    room.enter(x, y)
    id_ = room.said(x, "mine", y, muc.owner)
    y.send("<message type='groupchat' to='%s' id='r1'><retract xmlns='%s' id='%s'/></message>"
           % (room.jid, RETRACT, id_))
    room.settled(y)
    assert "mine" in bodies(room.join(muc.person()).history)


# ---- XEP-0425 0.2.1 -----------------------------------------------------------------------------

def fastened(element, id_, inner="<retract xmlns='%s'/><reason>spam</reason>" % RETRACT_0):
    return "<apply-to xmlns='%s' id='%s'><%s xmlns='%s'>%s</%s></apply-to>" % (
        FASTEN, id_, element, MODERATE_0, inner, element)


@pytest.mark.parametrize("version", [0, 1])
def test_both_versions_see_a_moderation_live_and_in_the_archive(muc, version):
    room, x = muc.populated("x", persistentroom="1")
    assert MODERATE_0 in room.disco(x)[1]
    id_ = room.said(x, "potions", muc.owner)
    answer = (room.moderate(muc.owner, id_, "spam") if version
              else muc.owner.iq("set", fastened("moderate", id_), to=room.jid))
    assert answer.get("type") == "result"
    live = x.until(lambda e: name(e) == "message")
    archive = room.archive(x)
    for m in (live, archive[room.stanza_id(live)]):
        assert child(m, "retract", RETRACT).get("id") == child(m, "apply-to", FASTEN).get("id") == id_
        old = child(child(m, "apply-to", FASTEN), "moderated", MODERATE_0)
        assert (old.get("by"), text(old, "reason", MODERATE_0)) == (room.at("owner"), "spam")
        assert child(old, "retract", RETRACT_0) is not None
    stone = archive[id_]
    assert child(stone, "body") is None
    assert (child(child(stone, "moderated", MODERATE_0), "retracted", RETRACT_0).attrib["stamp"]
            == child(stone, "retracted", RETRACT).get("stamp"))


def test_the_older_version_is_for_moderators_only_and_is_not_forged(muc):
    room, x, y = muc.populated("x", "y")
    id_ = room.said(y, "hello", x, muc.owner)
    assert error(x.iq("set", fastened("moderate", id_), to=room.jid))[1] == "forbidden"
    assert error(muc.owner.iq("set", fastened("moderate", id_, ""), to=room.jid))[1] == "bad-request"
    room.say(x, "forged", more=fastened("moderated", id_) + "<moderated xmlns='%s'/>" % MODERATE_0)
    m = y.until(lambda e: name(e) == "message")
    assert text(m, "body") == "forged" and not [e for e in m.iter() if MODERATE_0 in e.tag]

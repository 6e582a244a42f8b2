"""The address of a destroyed persistent room is reserved, so that bookmarks do not create it again."""

from mk import NS, child, text
from mk.muc import Stage, error


def destroyed(stage, **kw):
    room = stage.room(persistentroom=1)
    assert room.destroy(stage.owner, **kw).get("type") == "result"
    room.settled(stage.owner)
    return room


def test_who_enters_gets_the_successor_and_the_reason(muc):
    """RFC 6120 8.3.3.5."""
    room = destroyed(muc, jid="new#1@" + muc.service, inner="<reason>We have moved.</reason>")
    a = room.refused(muc.person("member"))
    assert error(a) == ("cancel", "gone")
    assert text(child(a, "error"), "gone", NS.STANZAS) == "xmpp:new%%231@%s?join" % muc.service
    assert text(child(a, "error"), "text", NS.STANZAS) == "We have moved."


def test_the_owner_and_operators_can_create_it_again(muc):
    member = muc.person("member")
    room = destroyed(muc)
    room.create(muc.owner, "owner", persistentroom=1)
    room.join(member)
    room = destroyed(muc)
    refused = muc.server.ctl("muc", "open", member.bare, room.jid, check=False)
    assert refused.returncode != 0 and "gone" in refused.stderr
    muc.server.ctl("muc", "create", room.jid, member.bare)
    assert 201 not in room.join(member).codes


def test_a_temporary_room_reserves_nothing(muc):
    room = muc.room()
    room.destroy(muc.owner)
    room.create(muc.person("stranger"))


def test_it_outlives_a_restart_and_the_owner_and_has_a_limit(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"muc": {"max_rooms": 1}}}}})
    stage = Stage(s, s.account, connect)
    first, second = destroyed(stage), destroyed(stage)
    s.ctl("account", "unregister", stage.owner.bare)
    s.restart()
    stranger = stage.person("stranger")
    assert error(first.refused(stranger)) == ("cancel", "gone")
    second.create(stranger)
    assert "address is not reserved" in s.log()


def test_it_expires(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"muc": {"keep_destroyed": "1ms"}}}}})
    stage = Stage(s, s.account, connect)
    destroyed(stage).create(stage.person("stranger"))

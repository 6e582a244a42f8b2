"""MUC Light beyond the examples of its specification: what MongooseIM's clients depend on."""

from mk import NS, child, children, fence, text
from mk.light import Room, change, error, got, users
from mk.sm import SmClient

DENY = "<%s action='deny'>%s</%s>"


def bodies(stanzas):
    return [text(m, "body") for m in stanzas if text(m, "body")]


def block(c, light, kind, jid, action="deny"):
    a = c.iq("set", "<query xmlns='urn:xmpp:muclight:0#blocking'><%s action='%s'>%s</%s></query>" % (
        kind, action, jid, kind), to=light.service)
    assert a.get("type") == "result"


# ---- messages --------------------------------------------------------------------------

def test_who_is_offline_gets_it_later(light, connect):
    """Notices and messages, in order, with their ids; then nothing twice."""
    alice, bob = light.person(), light.account()
    room = light.room(alice, bob)
    room.say(alice, "one")
    room.say(alice, "two")
    sent = [child(m, "stanza-id", NS.SID).get("id") for m in got(alice, room)]
    c = connect(bob, server=light.server, presence="")
    notice, one, two = [c.expect("message", type_="groupchat") for _ in range(3)]
    assert users(change(notice)[2]) == {bob.jid: "member"}
    assert bodies([one, two]) == ["one", "two"]
    assert one.get("from") == "%s/%s" % (room.jid, alice.bare)
    assert [child(m, "stanza-id", NS.SID).get("id") for m in (one, two)] == sent
    assert all(child(m, "delay", NS.DELAY) is not None for m in (notice, one, two))
    c.expect_nothing()
    c.kill()
    connect(bob, server=light.server, presence="").expect_nothing()


def test_signs_of_typing_are_not_stored(light, connect):
    alice, bob, carol = light.person(), light.account(), light.person()
    room = light.room(alice, bob, carol)
    alice.send("<message to='%s' type='groupchat' id='t'><composing "
               "xmlns='http://jabber.org/protocol/chatstates'/></message>" % room.jid)
    assert child(carol.expect("message", id="t"), "composing") is not None
    got(alice, room)
    c = connect(bob, server=light.server, presence="")
    assert change(c.recv())[1]
    c.expect_nothing()


def test_all_clients_of_a_member_get_it(light, connect):
    a = light.account()
    one, two = (connect(a, server=light.server, presence="") for _ in range(2))
    fence(one, two)
    room = light.room(one)
    assert change(two.expect("message", from_=room.jid))[1]
    room.say(one, "hello")
    for c in (one, two):
        assert text(c.expect("message"), "body") == "hello"


def test_what_a_client_did_not_acknowledge_comes_again(light, connect):
    """XEP-0198 4: as any other message."""
    a, alice = light.account(), light.person()
    bob = SmClient(light.server, a).login("x")
    bob.enable(resume=False)
    bob.available()
    room = light.room(alice, a)
    room.say(alice, "hello")
    got(alice, room)
    bob.until(lambda e: text(e, "body") == "hello")
    bob.kill()
    alice.settle(a.jid)
    c = connect(a, server=light.server, presence="")
    assert text(c.until(lambda e: text(e, "body")), "body") == "hello"


def test_only_the_room_speaks_for_itself(light):
    """S-06: notices, ids and stamps of the room come from nobody else."""
    alice, bob = light.people(2)
    room = light.room(alice, bob)
    room.say(bob, "hello", more=(
        "<x xmlns='urn:xmpp:muclight:0#affiliations'><user affiliation='owner'>%s</user></x>"
        "<stanza-id xmlns='urn:xmpp:sid:0' id='1' by='%s'/><thread>t</thread>"
        "<delay xmlns='urn:xmpp:delay' from='%s' stamp='2010-07-10T23:08:25Z'/>" % (
            bob.bare, room.jid, room.jid)))
    el = alice.expect("message")
    assert [c.tag.split("}")[1] for c in el] == ["body", "thread", "stanza-id"]
    assert child(el, "stanza-id").get("id") != "1"


def test_a_message_without_id_gets_one(light):
    alice = light.person()
    room = light.room(alice)
    alice.send("<message to='%s' type='groupchat'><body>x</body></message>" % room.jid)
    assert alice.expect("message").get("id")


def test_addresses_with_a_resource(light):
    alice = light.person()
    room = light.room(alice)
    a = alice.iq("get", "<query xmlns='urn:xmpp:muclight:0#info'/>", to=room.jid + "/x")
    assert error(a) == ("modify", "bad-request")
    alice.message(room.jid + "/x", "hello", "groupchat")
    assert error(alice.expect("message")) == ("modify", "bad-request")


def test_nobody_else_writes_to_accounts(light):
    """RFC 6121 8.5.2.1.1: groupchat to a bare address, from anybody but such a room."""
    alice, bob = light.people(2)
    alice.message(bob.bare, "hello", "groupchat")
    assert error(alice.expect("message")) == ("cancel", "service-unavailable")
    bob.expect_nothing()


# ---- who is what -----------------------------------------------------------------------

def test_the_last_owner_leaves(light):
    """Who is there longest becomes the owner, and all are told."""
    alice, bob, carol = light.people(3)
    room = light.room(alice, bob)
    room.affect(alice, member=[carol])
    got(bob, room), got(carol, room)
    assert room.affect(alice, none=[alice]) is None
    assert users(change(bob.expect("message"))[2]) == {alice.bare: "none", bob.bare: "owner"}
    assert users(room.get(carol, "affiliations")) == {bob.bare: "owner", carol.bare: "member"}


def test_handing_over_and_leaving_at_once(light):
    alice, bob, carol = light.people(3)
    room = light.room(alice, bob, carol)
    assert room.affect(alice, none=[alice], owner=[carol]) is None
    assert users(room.get(bob, "affiliations")) == {bob.bare: "member", carol.bare: "owner"}


def test_the_last_one_leaves(light):
    """With him, the room is gone."""
    alice = light.person()
    room = light.room(alice)
    assert room.affect(alice, none=[alice]) is None
    assert users(change(alice.expect("message"))[2]) == {alice.bare: "none"}
    assert room.affect(alice, member=[alice]) == ("cancel", "item-not-found")
    assert room.set(alice, "create") is None


def test_changes_that_make_no_sense(light):
    alice, bob = light.people(2)
    room = light.room(alice, bob)
    bad = ("modify", "bad-request")
    assert room.affect(alice, member=[bob]) == bad
    assert room.affect(alice, none=[light.account()]) == bad
    assert room.affect(alice, owner=[bob], none=[bob]) == bad
    assert room.affect(alice) == bad
    for jid in ("", "@", light.service, room.jid, "x@%s" % light.service):
        assert room.set(alice, "affiliations", "<user affiliation='member'>%s</user>" % jid) == bad
    assert room.set(alice, "affiliations", "<user>%s</user>" % bob.bare) == bad
    new = light.address()
    for who, as_ in ((alice, "member"), (bob, "none")):
        assert new.set(alice, "create", "<occupants><user affiliation='%s'>%s</user></occupants>" % (
            as_, who.bare)) == bad
    assert new.set(alice, "create", "<configuration><nothing/></configuration>") == bad
    assert new.set(alice, "destroy") == ("cancel", "item-not-found")


def test_another_owner_from_the_beginning(light):
    """Then the creator is a member."""
    alice, bob = light.people(2)
    room = light.address()
    assert room.set(alice, "create", "<occupants><user affiliation='owner'>%s</user></occupants>" % (
        bob.bare)) is None
    assert users(room.get(alice, "affiliations")) == {alice.bare: "member", bob.bare: "owner"}


def test_who_is_blocked_adds_nobody(light):
    """Also in a new room, and nobody hears of it."""
    alice, bob = light.people(2)
    block(bob, light, "user", alice.bare)
    room = light.room(alice)
    assert room.affect(alice, member=[bob]) is None
    new = light.address()
    assert new.set(alice, "create", "<occupants><user affiliation='member'>%s</user></occupants>" % (
        bob.bare)) is None
    assert list(users(new.get(alice, "affiliations"))) == [alice.bare]
    bob.expect_nothing()
    block(bob, light, "user", alice.bare, "allow")
    assert room.affect(alice, member=[bob]) is None
    assert change(bob.expect("message"))[1]


# ---- configuration ---------------------------------------------------------------------

def test_fields_that_there_are_not(light):
    alice = light.person()
    room = light.room(alice)
    for content in ("<foo>S</foo>", "<version>1</version>", "<prev-version>1</prev-version>", ""):
        assert room.set(alice, "configuration", content) == ("modify", "bad-request")
    a = room.ask(alice, "set", "configuration", "<foo>S</foo>")
    assert text(child(a, "error"), "text", NS.STANZAS).startswith("foo:")


def test_only_what_was_asked_for_is_announced(light):
    """Once, also if it was named twice, or is as it was."""
    alice = light.person()
    room = light.room(alice, config="<roomname>Tea</roomname><subject>Green</subject>")
    for _ in range(2):
        old = room.version(alice)
        assert room.set(alice, "configuration", "<subject>x</subject><subject>Oolong</subject>") is None
        before, now, x = change(alice.expect("message"), "configuration")
        assert (before, now) == (old, room.version(alice)) and old != now
        assert [text(f) for f in children(x, "subject")] == ["Oolong"] and len(x) == 3
    query = room.get(alice, "configuration")
    assert (text(query, "roomname"), text(query, "subject")) == ("Tea", "Oolong")


# ---- lists of rooms --------------------------------------------------------------------

def rooms(c, light, page=""):
    a = c.iq("get", "<query xmlns='%s'>%s</query>" % (NS.DISCO_ITEMS, page), to=light.service)
    if a.get("type") == "error":
        return error(a), None
    query = child(a, "query")
    return children(query, "item"), child(query, "set")


def test_ones_own_rooms(light):
    """disco#items, with versions, page by page (XEP-0059)."""
    alice, bob = light.people(2)
    assert rooms(alice, light) == ([], None)
    mine = sorted((light.room(alice, config="<roomname>%d</roomname>" % k) for k in range(12)),
                  key=lambda r: r.jid)
    light.room(bob)
    items, page = rooms(alice, light)
    assert [i.get("jid") for i in items] == [r.jid for r in mine[:10]]
    assert items[0].get("version") == mine[0].version(alice) and items[0].get("name").isdigit()
    assert (text(page, "first"), text(page, "last"), text(page, "count")) == (
        mine[0].jid, mine[9].jid, "12")
    set_ = "<set xmlns='http://jabber.org/protocol/rsm'>%s</set>"
    items, page = rooms(alice, light, set_ % ("<max>50</max><after>%s</after>" % mine[9].jid))
    assert [i.get("jid") for i in items] == [r.jid for r in mine[10:]]
    assert child(page, "first").get("index") == "10"
    assert rooms(alice, light, set_ % "<after>nowhere</after>")[0] == ("cancel", "item-not-found")


def test_a_room_tells_its_name_to_members(light):
    alice, bob = light.people(2)
    room = light.room(alice, config="<roomname>Tea</roomname>")
    a = alice.iq("get", "<query xmlns='%s'/>" % NS.DISCO_INFO, to=room.jid)
    assert child(child(a, "query"), "identity").get("name") == "Tea"
    assert alice.disco(room.jid) >= {"urn:xmpp:muclight:0"}
    a = bob.iq("get", "<query xmlns='%s'/>" % NS.DISCO_INFO, to=room.jid)
    assert error(a) == ("cancel", "item-not-found")


# ---- settings --------------------------------------------------------------------------

def with_(make_server, connect, **settings):
    from mk.light import Light
    s = make_server({"host_types": {"people": {"plugins": {"muc-light": settings}}}})
    return Light(s, s.account, connect)


def test_limits(make_server, connect):
    light = with_(make_server, connect, rooms_per_user=2, max_occupants=3, message_rate=3,
                  all_can_invite=True, hibernate="1s")
    alice, bob, carol, dave = light.people(4)
    bad = ("modify", "bad-request")
    room = light.room(alice, bob, carol)
    assert room.affect(alice, member=[dave]) == bad
    assert room.affect(alice, member=[dave], none=[carol]) is None
    second = light.room(alice, bob)
    assert light.address().set(alice, "create") == bad
    # Who is in too many rooms is left out.
    light.room(dave), light.room(carol)
    got(alice, room), got(bob, room)
    third = light.room(carol)
    assert third.affect(carol, member=[bob]) is None
    assert list(users(third.get(carol, "affiliations"))) == [carol.bare]
    # A member adds others, but does no more.
    assert second.affect(bob, owner=[dave]) == ("cancel", "not-allowed")
    assert second.affect(bob, none=[alice]) == ("cancel", "not-allowed")
    for _ in range(20):
        second.say(alice, "x")
    answers = got(alice, second)
    assert ("modify", "policy-violation") in [error(m) for m in answers]


def test_a_command_that_can_not_add_a_member_fails(make_server, connect):
    light = with_(make_server, connect, rooms_per_user=1)
    alice, bob, carol = light.people(3)
    room = light.room(alice)
    light.room(bob)

    def add(jid):
        return light.server.request("muc-light affiliation", room=room.jid, jid=jid, affiliation="member")

    assert "too many rooms" in add(bob.bare)["error"]
    mistyped = "mistyped@" + light.server.domain
    new = {"room": "new" + room.jid, "owner": mistyped}
    assert light.server.request("muc-light create", **new).get("code") == "not-found"
    light.server.command("muc-light create", **new, force=True)
    assert "there is no account" in add(mistyped)["error"]
    assert "error" not in add(carol.bare) and "error" not in add("guest@elsewhere.example")
    members = light.server.command("muc-light affiliation", room=room.jid)["rows"]
    assert {m["jid"] for m in members} == {alice.bare, carol.bare, "guest@elsewhere.example"}


def test_equal_occupants_and_several_owners(make_server, connect):
    light = with_(make_server, connect, equal_occupants=True, blocking=False)
    alice, bob = light.people(2)
    room = light.room(alice, bob)
    assert set(users(room.get(alice, "affiliations")).values()) == {"member"}
    assert room.affect(alice, owner=[alice]) == ("cancel", "not-allowed")
    assert room.affect(alice, none=[alice]) is None
    a = alice.iq("get", "<query xmlns='urn:xmpp:muclight:0#blocking'/>", to=light.service)
    assert error(a) == ("modify", "bad-request")
    light = with_(make_server, connect, allow_multiple_owners=True, promote_on_last_owner_leave=False)
    alice, bob = light.people(2)
    room = light.room(alice, bob)
    assert room.affect(alice, none=[alice]) == ("modify", "bad-request")
    assert room.affect(alice, owner=[bob]) is None
    assert set(users(room.get(alice, "affiliations")).values()) == {"owner"}
    assert room.affect(alice, none=[alice]) is None


def test_fields_of_the_operator(make_server, connect):
    """Of several types; some decide who may do what in their room."""
    light = with_(make_server, connect, fields={
        "roomname": {"default": "Tea"}, "size": {"type": "integer", "default": "3"},
        "open": {"type": "boolean", "default": "false", "means": "all_can_invite"},
        "shared": {"type": "boolean", "default": "false", "means": "all_can_configure"},
        "price": {"type": "number", "default": "0.5"}})
    alice, bob, carol = light.people(3)
    room = light.room(alice, bob)
    assert [(f.tag.split("}")[1], f.text) for f in room.get(bob, "configuration")[1:]] == [
        ("roomname", "Tea"), ("size", "3"), ("open", "false"), ("shared", "false"), ("price", "0.5")]
    for wrong in ("<size>x</size>", "<size/>", "<open>yes</open>", "<price>1,5</price>",
                  "<subject>x</subject>"):
        assert room.set(alice, "configuration", wrong) == ("modify", "bad-request")
    assert room.affect(bob, member=[carol]) == ("cancel", "not-allowed")
    assert room.set(bob, "configuration", "<size>4</size>") == ("cancel", "not-allowed")
    assert room.set(alice, "configuration", "<open>true</open><shared>true</shared>") is None
    assert room.affect(bob, member=[carol]) is None
    assert room.set(carol, "configuration", "<size>4</size><price>-1e3</price>") is None


def test_rooms_are_there_after_a_restart(make_server, connect):
    light = with_(make_server, connect)
    a = light.account()
    alice = connect(a, server=light.server, presence="")
    room = light.room(alice, config="<roomname>Tea</roomname>")
    version = room.version(alice)
    alice.kill()
    light.server.restart()
    alice = connect(a, server=light.server, presence="")
    assert room.get(alice, "info", version) is None
    assert text(room.get(alice, "configuration"), "roomname") == "Tea"
    assert Room(room.jid).affect(alice, none=[alice]) is None

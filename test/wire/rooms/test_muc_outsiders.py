"""Whom a room admits with the built-in settings: its own domain, and whoever it was opened to."""

import contextlib
import sqlite3
import time

import pytest

from mk import NS, child, element, name, text
from mk.component import Component, listen
from mk.muc import BUILT_IN, MUC, Room, Stage, admin_item, bodies, codes, error, status, submit
from mk.plugins import OPEN_ROOMS

SECRET = "the key is under the mat"
# The bits of muc_room.get_members that 0.4.0 does not write.
REACH = 17


class World(Stage):
    """Rooms at here.test. Its server also has next.test, and federates with far.test."""

    def __init__(self, network, connect, storage=None, **settings):
        here, self.far = network.server("here.test", "next.test"), network.server("far.test")
        here.config["host_types"]["people"]["plugins"]["muc"] = settings
        here.config["storage"] = storage or here.config["storage"]
        network.start()
        super().__init__(here, here.account, connect)

    def user(self, domain):
        server = self.far if domain == "far.test" else self.server
        account = server.account(domain=domain)
        c = self._connect(account, server=server, presence="")
        c.nick = account.user
        return c

    def secret_room(self, **config):
        room = self.room(**config)
        room.said(self.owner, SECRET)
        room.send_subject(self.owner, SECRET)
        room.settled(self.owner)
        return room


@pytest.fixture
def world(network, connect):
    return World(network, connect)


def enters(room, c, **how):
    room.send_join(c, **how)
    answer = c.until(lambda e: name(e) == "presence" and e.get("from") == room.at(c.nick))
    if answer.get("type") == "error":
        assert error(answer) == ("auth", "registration-required")
        return False
    room.leave(c)
    return True


def gets(room, c):
    """Whether she reads the archive and the subject from outside, and enters. All three must agree."""
    answers = {SECRET in bodies(room.query(c)[1].values()),
               room.disco(c)[2]["muc#roominfo_subject"] == [SECRET], enters(room, c)}
    assert len(answers) == 1
    return answers.pop()


def mediated(room, by, guest):
    by.send(element("message", None, element("x", MUC.USER, element("invite", to=guest.bare)), to=room.jid))
    guest.until(lambda e: name(e) == "message" and room.is_mine(e))


def direct(room, by, guest):
    by.send(element("message", None, element("x", MUC.CONFERENCE, jid=room.jid), to=guest.bare))
    guest.until(lambda e: child(e, "x", MUC.CONFERENCE) is not None)


def by_command(room, by, guest):
    by.server.ctl("muc", "invite", by.bare, room.jid, guest.bare)
    guest.until(lambda e: child(e, "x", MUC.CONFERENCE) is not None)


def test_a_new_room_is_unlisted_lasts_and_admits_its_own_domain(world):
    room = world.secret_room()
    assert {"muc_hidden", "muc_persistent", "muc_open"} <= room.disco(world.owner)[1]
    room.leave(world.owner)
    assert [gets(room, world.user(d)) for d in ("here.test", "next.test", "far.test")] == [True, False, False]
    zoe = world.user("far.test")
    assert error(room.admin(zoe, admin_item(affiliation="owner"), type_="get"))[1] == "forbidden"
    zoe.iq("set", element("query", MUC.IQ_REGISTER, submit(MUC.REGISTER, {"muc#register_roomnick": "z"})),
           to=room.jid)
    assert not gets(room, zoe)
    assert error(world.address().refused(zoe))[1] == "not-allowed"


def test_what_opens_and_closes_a_room(world):
    room, zoe = world.secret_room(), world.user("far.test")
    form = {var: values for var, values in room.config(world.owner).items() if var != "FORM_TYPE"}
    assert world.owner.iq("set", element("query", MUC.OWNER, submit(MUC.CONFIG, form)),
                          to=room.jid).get("type") == "result"
    assert not gets(room, zoe)
    for field in "publicroom", "allow_other_servers":
        world.server.ctl("muc", "config", room.jid, field + "=1")
        assert gets(room, zoe)
        room.join(zoe)
        world.server.ctl("muc", "config", room.jid, field + "=0")
        assert 322 in codes(zoe.until(lambda e: e.get("type") == "unavailable"))
        assert not gets(room, zoe)
    for jid in zoe.bare, "far.test":
        room.set(world.owner, jid=jid, affiliation="member")
        assert gets(room, zoe)
        room.set(world.owner, jid=jid, affiliation="none")
        assert not gets(room, zoe)
    room.configure(world.owner, roomsecret="word")
    assert error(room.refused(zoe))[1] == "not-authorized" and not room.query(zoe)[1]
    room.join(zoe, password="word")
    assert SECRET in bodies(room.archive(zoe).values())


@pytest.mark.parametrize("invite", [mediated, direct, by_command])
def test_an_occupants_invitation_admits_and_gives_no_other_right(world, invite):
    room, visitor = world.secret_room(moderatedroom=1), world.user("here.test")
    room.join(visitor)
    for domain in "far.test", "next.test":
        guest = world.user(domain)
        invite(room, visitor, guest)
        assert gets(room, guest) and not gets(room, world.user(domain))
        assert status(room.join(guest).self) == ("none", "visitor")
        room.set(world.owner, jid=guest.bare, affiliation="none")
        guest.until(lambda e: e.get("type") == "unavailable")
        assert not gets(room, guest)


def test_whose_direct_invitation_counts(world):
    room = world.secret_room()
    zoe, yan, neighbour = world.user("far.test"), world.user("far.test"), world.user("next.test")
    direct(room, world.user("here.test"), zoe)
    direct(room, zoe, neighbour)
    zoe.send(element("message", None, element("direct", "urn:meerkat:muc:operator", by=world.owner.jid,
                                              guest=zoe.bare), to=room.jid))
    assert not gets(room, zoe) and not gets(room, neighbour)
    room.set(world.owner, jid=yan.bare, affiliation="outcast")
    for guest in yan, zoe:
        direct(room, world.owner, guest)
    assert error(room.refused(yan))[1] == "forbidden"
    room.join(zoe)
    direct(room, zoe, neighbour)
    assert gets(room, neighbour)


@pytest.mark.parametrize("invite", [mediated, direct])
def test_an_invitation_unlocks_a_new_room_and_outlasts_a_restart(world, connect, invite):
    room, guest = world.address(), world.user("next.test")
    room.join(world.owner)
    invite(room, world.owner, guest)
    assert enters(room, guest)
    world.server.restart()
    back = connect(guest.account, server=world.server, presence="")
    back.nick = guest.nick
    assert enters(room, back) and not enters(room, world.user("next.test"))


def test_invitations_leave_space_for_bans(network, connect):
    world = World(network, connect, max_affiliations=4)
    room, guests = world.secret_room(), [world.user("next.test") for _ in range(3)]
    for guest in guests:
        direct(room, world.owner, guest)
    world.owner.until(lambda e: "does not admit " + guests[2].bare in (text(e, "body") or ""))
    assert [gets(room, guest) for guest in guests] == [True, True, False]
    room.set(world.owner, jid="troll@far.test", affiliation="outcast")


def test_a_component_creates_and_enters_rooms(make_server, connect):
    s = make_server(BUILT_IN, start=False)
    s.config["host_types"]["people"]["plugins"]["component"] = {
        "secret": "shared", "components": {"bridge.test": {}}}
    listen(s)
    stage = Stage(s.start(), s.account, connect)
    with contextlib.closing(Component(s, s.component_port, "bridge.test").login("shared")) as c:
        for room in stage.room(), stage.address():
            c.send("<presence from='bot@bridge.test/r' to='%s'><x xmlns='%s'/></presence>" % (
                room.at("bot"), MUC.JOIN))
            assert c.until(lambda e: e.get("from") == room.at("bot")).get("type") is None


def test_a_guests_room_is_temporary(make_server, connect):
    s = make_server({"host_types": {"anonymous": {"plugins": {"muc": dict.fromkeys(OPEN_ROOMS)}}}})
    guest = connect(server=s, domain=s.anon)
    guest.connect(s.port_plain)
    guest.open()
    guest.auth("ANONYMOUS")
    guest.expect("success", NS.SASL)
    guest.open()
    guest.bind()
    room = Room("lobby@conference." + s.anon)
    room.create(guest, "guest")
    assert {"muc_hidden", "muc_temporary"} <= room.disco(guest)[1]


@pytest.mark.workaround("muc.open-rooms")
def test_mongooseims_rooms_are_listed_temporary_and_open(make_server, connect):
    s = make_server({"host_types": {"people": {
        "compatibility": "mongooseim", **BUILT_IN["host_types"]["people"]}}})
    stage = Stage(s, s.account, connect)
    room = stage.room()
    assert {"muc_public", "muc_temporary"} <= room.disco(stage.owner)[1]
    room.configure(stage.owner, publicroom=0)
    assert enters(room, stage.person(account=s.account(domain=s.other)))


def test_an_import_keeps_whom_a_room_admits(make_server, connect, tmp_path):
    old, new, file = make_server(BUILT_IN), make_server(BUILT_IN), tmp_path / "all.xml"
    stage = Stage(old, old.account, connect)
    closed, guest = stage.room(), stage.person(account=old.account(domain=old.other))
    direct(closed, stage.owner, guest)
    assert enters(closed, guest)
    old.ctl("account", "export", file)
    foreign = Room("foreign@" + stage.service)
    exported = file.read_text()
    new.ctl("account", "import", file)
    # As another server writes it.
    other = tmp_path / "other.xml"
    other.write_text(exported.replace(closed.jid, foreign.jid).replace('"%s"' % closed.local, '"foreign"')
                     .replace("'%s'" % closed.local, "'foreign'")
                     .replace("allow_other_servers", "muc#roomconfig_publicroom"))
    third = make_server(BUILT_IN)
    third.ctl("account", "import", other)
    here, there = Stage(new, new.account, connect), Stage(third, third.account, connect)
    assert enters(closed, here.person(account=guest.account))
    assert not enters(closed, here.person(account=new.account(domain=new.other)))
    assert "muc_hidden" in foreign.disco(there.owner)[1]
    assert enters(foreign, there.person(account=third.account(domain=third.other)))


def test_a_stored_room_of_an_earlier_release_stays_open_to_those_who_use_it(network, connect):
    world = World(network, connect, {"default": "sqlite"}, message_rate=0)
    s, zoe, neighbour = world.server, world.user("far.test"), world.user("next.test")
    rooms = {use: world.secret_room(publicroom=1) for use in (
        "listed", "private", "ban", "member", "sender", "neighbour")}
    rooms["ban"].set(world.owner, jid="troll@far.test", affiliation="outcast")
    rooms["member"].set(world.owner, jid=zoe.bare, affiliation="member")
    for use, c in ("sender", zoe), ("neighbour", neighbour):
        rooms[use].join(c)
        rooms[use].said(c, "hello")
        rooms[use].leave(c)
    for k in range(250):               # more than one page of the archive
        rooms["sender"].said(world.owner, str(k))
    for use in rooms.keys() - {"listed"}:
        rooms[use].configure(world.owner, publicroom=0)

    def in_file(statement):
        s.stop()
        with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db, db:
            rows = db.execute(statement).fetchall()
        s.start()
        return rows

    in_file("UPDATE muc_room SET get_members = get_members & ~%d" % REACH)
    strangers = world.user("far.test"), world.user("next.test")
    assert {use: [gets(room, c) for c in strangers] for use, room in rooms.items()} == {
        "listed": [True, True], "member": [True, True], "sender": [True, True],
        "neighbour": [False, True], "private": [False, False], "ban": [False, False]}
    assert in_file("SELECT count(*) FROM muc_room WHERE is_public = 0 AND get_members & %d = 0"
                   % REACH) == [(0,)]


def answer_to(room, c, password):
    room.send_join(c, password=password)
    answer = c.until(lambda e: name(e) == "presence" and e.get("from") == room.at(c.nick))
    if answer.get("type") == "error":
        return error(answer)[1]
    room.leave(c)
    return None


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("domain", ["here.test", "far.test"])
def test_guesses_of_the_password_are_limited(world, domain):
    room = world.secret_room(passwordprotectedroom="1", roomsecret="right")
    guesser, neighbour, member = (world.user(domain) for _ in range(3))
    world.server.ctl("muc", "affiliation", room.jid, member.bare, "member")
    assert {answer_to(room, guesser, None) for _ in range(12)} == {"not-authorized"}
    assert {answer_to(room, guesser, "wrong") for _ in range(10)} == {"not-authorized"}
    assert answer_to(room, guesser, "right") == "resource-constraint"
    # Another server can invent users, but not members.
    assert answer_to(room, neighbour, "right") == (None if domain == "here.test" else "resource-constraint")
    assert answer_to(room, member, "right") is None
    time.sleep(601)
    assert answer_to(room, guesser, "right") is None

"""Occupants of a room miss nothing if their sessions fail over, or if the room's replica comes late."""

import pytest

from mk import text
from mk.muc import bodies, codes, nick, presences
from mk.nodes import Nodes, until_sees, where
from support.cluster_order import sender, stall  # noqa: F401
from support.cluster_plugins import with_plugin
from support.cluster_rooms import collect, heard, is_removal, room_at


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3, {"cluster": {"session_copies": True}, "server": {"workers": 1}, "host_types": {
        "people": {"plugins": {"nodes": {}, "muc": {"message_rate": 0}}}}})
    for s in n.servers:
        with_plugin(s)
    n.start().agree()
    yield n
    n.close()


@pytest.fixture
def person(nodes, sm):
    """person(nick, k): a client of that node. On the third one, its session can be resumed."""
    nodes.meet()
    nodes.agree()

    def make(nick_, k):
        c = sm(nodes[0].account(), server=nodes[k]).login(presence="")
        c.nick = nick_
        if k == 2:
            c.enable()
        return c
    return make


@pytest.fixture
def resume(nodes, sm):
    """resume(old): the client that goes on with that session, whose connection has ended."""
    def make(old):
        old.expect_closed()
        c = sm(old.account, server=nodes[2]).authenticate()
        c.is_(c.resume_of(old), "resumed")
        return c
    return make


@pytest.mark.parametrize("stalls", ["the occupant's node", "the room's home"])
def test_a_client_catches_up_on_more_than_the_history(nodes, person, resume, connect, stalls):
    """Also if another client of the user enters meanwhile. A ban counts, too."""
    room = room_at(nodes[2 if stalls == "the room's home" else 0])
    witch, desk, banned = person("witch", 0), person("desk", 2), person("banned", 2)
    room.create(witch, persistentroom=1)
    room.enter(desk, banned)
    room.settled(witch, desk, banned)
    texts = ["m%d" % k for k in range(60)]
    with nodes.lost(nodes[2]):
        for body in texts:
            room.say(witch, body)
        heard(room, witch, texts[-1])
        room.set(witch, jid=banned.account.jid, affiliation="outcast")
        room.join(connect(desk.account, server=nodes[1], presence=""), "desk")
    desk, banned = resume(desk), resume(banned)
    assert [b for b in bodies(collect(room, desk, texts)) if b in texts] == texts
    banned.until(lambda e: is_removal(room, e), 60)
    room.say(witch, "afterwards")
    collect(room, desk, ["afterwards"])


@pytest.mark.parametrize("move", ["upgrade", pytest.param("drain", marks=pytest.mark.heavy)])
def test_a_room_that_moves_remembers_what_a_client_has_missed(nodes, person, resume, move):
    home = nodes[1]
    room = room_at(home)
    witch, desk = person("witch", 0), person("desk", 2)
    room.create(witch)
    room.enter(desk)
    room.settled(witch, desk)
    texts = ["m%d" % k for k in range(30)]
    with nodes.lost(nodes[2]):
        for body in texts:
            room.said(witch, body)
        home.ctl(*(("cluster", "drain") if move == "drain" else ("upgrade",)))
        room.said(witch, "moved")
    got = collect(room, resume(desk), texts + ["moved"])
    assert list(dict.fromkeys(bodies(got))) == texts + ["moved"]
    if move == "drain":
        home.restart()


@pytest.mark.heavy
def test_a_client_is_told_of_messages_that_the_room_could_not_keep(nodes, person, resume):
    room = room_at(nodes[0])
    witch, desk = person("witch", 0), person("desk", 2)
    room.create(witch)
    room.enter(desk)
    room.settled(witch, desk)
    with nodes.lost(nodes[2]):
        for k in range(150):
            room.said(witch, "%d %s" % (k, "x" * 60000))
        room.said(witch, "the last")
    got = [e for e in heard(room, resume(desk), "the last") if bodies([e])]
    assert got[0].get("from") == room.jid and "could not be delivered" in text(got[0], "body")
    numbers = [int(b.split()[0]) for b in bodies(got[1:-1])]
    assert numbers == list(range(numbers[0], 150)) and numbers[0] > 0


def outrun_replica(nodes, rooms):
    """Restarts the rooms' home while the second node is stalled. Returns a room whose replica is there."""
    nodes[2].kill()
    until_sees(nodes[0], c="unreachable")
    room = next(r for r in rooms if where(nodes[0], r.jid) == "b")
    nodes[2].start()
    while where(nodes[0], room.jid) != "c":
        nodes.meet()
    return room


@pytest.mark.parametrize("how", ["leaves", pytest.param("is lost with the room", marks=pytest.mark.heavy)])
def test_a_late_replica_seats_no_client_that_is_gone(nodes, person, connect, stall, how):  # noqa: F811
    """The account is online in both cases, and the lost node is back."""
    witch = person("witch", 0)
    account = next(a for a in iter(nodes[0].account, None) if where(nodes[0], a.jid) == "a")
    leaver = connect(account, server=nodes[0 if how == "leaves" else 2], presence="")
    leaver.nick = "leaver"
    rooms = [room_at(nodes[2]) for _ in range(12)]
    for room in rooms:
        room.create(witch)
        room.enter(leaver)
        room.said(witch, "replicated", leaver)
    go_on = stall(nodes[1])
    room = outrun_replica(nodes, rooms)
    if how == "leaves":
        room.presence(leaver, type_="unavailable")
        leaver.settle(room.jid)
    else:
        connect(account, server=nodes[0])
    go_on()
    assert nick(witch.until(lambda e: room.is_mine(e) and e.get("type") == "unavailable")) == "leaver"
    assert room.join(person("late", 0)).nicks == ["witch"]


def test_a_room_that_is_open_again_takes_in_the_occupants_of_its_replica(nodes, person, stall):  # noqa: F811
    """The backup node's worker is busy until the room's home has restarted, and others have entered."""
    witch, loser = person("witch", 0), person("taken", 0)
    rooms = [room_at(nodes[2]) for _ in range(12)]
    for room in rooms:
        room.create(witch, persistentroom=1)
        room.enter(loser)
        room.said(witch, "replicated", loser)
    early, rival = person("early", 0), person("taken", 0)
    go_on = stall(nodes[1])
    room = outrun_replica(nodes, rooms)
    assert room.join(early).nicks == []
    room.join(rival)
    room.said(early, "Is anybody there?", rival)
    go_on()
    assert codes(loser.until(lambda e: is_removal(room, e))) == {110, 333}
    got = heard(room, witch, "Is anybody there?")
    assert {(nick(p), p.get("type")) for p in presences(got)} == {("early", None), ("taken", None)}
    room.say(witch, "I am.")
    assert [nick(p) for p in presences(heard(room, early, "I am."))][-1] == "witch"


def test_an_upgrade_finishes_the_failover_first(nodes, person):
    """The new program gets no replicas, and does not know that a node was lost."""
    witch = person("witch", 0)
    rooms = [room_at(nodes[2]) for _ in range(12)]
    for room in rooms:
        room.create(witch)
        room.said(witch, "replicated")
    with nodes.detector():
        nodes[2].kill()
        until_sees(nodes[0], c="unreachable")
        nodes[0].ctl("upgrade")
        for room in rooms:
            room.said(witch, "still here")
    assert "reconciliation after a fault early" not in nodes[0].log()
    nodes[2].start()

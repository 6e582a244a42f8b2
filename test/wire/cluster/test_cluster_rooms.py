"""Rooms outlive their node: those who are connected to other nodes notice nothing (XEP-0045 7.1
to 7.4 hold all the time)."""

import contextlib
import itertools
import os
import threading
import time

import pytest

from mk import NS, StreamClosed, Timeout, child, element, light, name, ns, text, to_str
from mk.backends import metric
from mk.database import KIND
from mk.muc import Room, bodies, codes, is_subject, nick, presences
from mk.nodes import Nodes, count_starts, until_rejoined, until_sees, where
from mk.process import freeze, thaw
from support.cluster_rooms import collect, heard, is_removal, room_at

GRACE = "15s"                          # for clients of a lost node


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3, {"host_types": {"people": {"plugins": {
        "mam": {}, "muc": {"grace": GRACE, "message_rate": 0}}}}}).start()
    n.agree()
    yield n
    n.close()


@pytest.fixture
def third(nodes):
    """The node that a test may kill or stop: the home of its room."""
    yield nodes[2]
    if not nodes[2].alive():
        nodes[2].start()
    for k in (0, 1):
        until_sees(nodes[k], c="alive")
    nodes.agree()


@pytest.fixture
def person(nodes, connect):
    """person(nick, k): somebody who is connected to that node, and at home there."""
    def make(nick_, k):
        c = connect(nodes[0].account(), server=nodes[k], presence="")
        c.nick = nick_
        return c
    return make


def test_say_reports_the_refusal_of_a_room_on_another_node(nodes, person):
    room, witch, visitor = room_at(nodes[2]), person("witch", 0), person("visitor", 1)
    room.create(witch, moderatedroom=1)
    room.join(visitor)
    for node in nodes.servers:
        for words, why in ((visitor.bare, room.jid, "no"), "forbidden: You have no voice"), (
                (witch.bare, room.jid, "no", "--to", "nobody"), "item-not-found"):
            refused = node.ctl("muc", "say", *words, check=False)
            assert refused.returncode != 0 and why in refused.stderr
        node.ctl("muc", "say", witch.bare, room.jid, node.name)
    assert bodies(room.got(visitor)) == [node.name for node in nodes.servers]


def test_a_newcomers_node_makes_no_tree_of_the_occupants_presence(nodes, person):
    """It waits for the client's acknowledgement, and would take 2 KB each with a tree."""
    room, queued = room_at(nodes[2]), 'memory_charged_bytes{use="queues"}'
    occupants = [person("witch %d" % k, 2) for k in range(8)]
    room.create(occupants[0])
    room.enter(*occupants[1:])
    newcomer = person("Macbeth", 0)
    newcomer.send("<enable xmlns='%s'/>" % NS.SM)
    newcomer.until(lambda e: name(e) == "enabled")
    before = metric(nodes[0], queued)
    room.send_join(newcomer)
    assert {nick(newcomer.until(room.is_mine)) for _ in occupants} == {c.nick for c in occupants}
    newcomer.until(is_subject)
    own_presence_and_subject = 4096
    assert 8 * 200 < metric(nodes[0], queued) - before < 8 * 600 + own_presence_and_subject


@pytest.mark.parametrize("is_persistent", [0, 1])
def test_a_room_goes_on_when_its_node_is_killed(nodes, third, person, is_persistent):
    room = room_at(third)
    witch, other = person("first witch", 0), person("second witch", 1)
    room.create(witch, persistentroom=is_persistent, roomname="A Dark Cave", moderatedroom=1)
    member = nodes[0].account()
    room.set(witch, jid=member.jid, affiliation="member")
    room.join(other)
    assert room.role(witch, "second witch", "participant").get("type") == "result"
    room.send_subject(witch, "Fire Burn and Cauldron Bubble!")
    room.settled(witch, other)
    ids = [room.said(witch, "Thrice the brinded cat hath mew'd.", other)]

    third.kill()
    began = time.monotonic()
    room.say(other, "Thrice and once the hedge-pig whined.")
    got = [heard(room, c, "Thrice and once the hedge-pig whined.", ids) for c in (witch, other)]
    print("the room was silent for %.3f s" % (time.monotonic() - began))
    for g in got:
        assert len(g) == 1, [to_str(e) for e in g]     # no leave, no join
    ids.append(room.stanza_id(got[0][0]))
    assert ids[1] == room.stanza_id(got[1][0])

    # All is as it was, also for who comes now, and for operators of each node.
    for k in (0, 1):
        row, = nodes[k].ctl_json("muc", "info", room.jid)
        assert row["occupants"] == 2
    assert room.config(witch)["muc#roomconfig_roomname"] == ["A Dark Cave"]
    assert room.jids(witch, "member") == [str(member.jid)]
    late = person("third witch", 1)
    j = room.join(late)
    assert sorted(j.nicks) == ["first witch", "second witch"]
    assert [room.stanza_id(m) for m in j.history] == ids
    assert text(j.subject, "subject") == "Fire Burn and Cauldron Bubble!"
    if is_persistent:
        rows = room.archive(witch)
        # Rows that the failover writes stand behind those that are there already.
        subject, *said = sorted(rows, key=int)
        assert said == ids and is_subject(rows[subject])


def test_operators_can_ask_about_a_room_while_its_node_is_lost(nodes, third, person):
    room = room_at(third)
    witch = person("witch", 0)
    room.create(witch, persistentroom=1)
    third.kill()
    for k in (0, 1):
        row, = nodes[k].ctl_json("muc", "info", room.jid)
        assert row["persistent"]


def test_a_node_that_is_stopped_leaves_its_rooms_to_others(nodes, third, person):
    """Nobody hears of it, and no message comes back."""
    room = room_at(third)
    witch, other = person("witch", 0), person("other", 1)
    room.create(witch)
    room.join(other)
    room.settled(witch, other)
    stopping = threading.Thread(target=third.stop)
    stopping.start()
    for k in itertools.count():
        is_over = not stopping.is_alive()
        room.say(witch, str(k))
        for c in (witch, other):
            assert len(heard(room, c, str(k))) == 1
        if is_over:
            break
    stopping.join()


@pytest.fixture
def wait_for_clients(nodes):
    """wait_for_clients("5s"): how long rooms do that when a node is lost."""
    def wait(grace):
        for s in nodes.servers[:2]:
            s.config["host_types"]["people"]["plugins"]["muc"]["grace"] = grace
            s.write_config()
            s.ctl("reload")
    yield wait
    wait(GRACE)


@pytest.mark.parametrize("grace", ["2s"])
def test_who_comes_back_was_never_away(nodes, third, person, connect, wait_for_clients, grace):
    """Of two whose node is killed, one enters again: the others see only the other one leave."""
    wait_for_clients(grace)
    room = room_at(third)
    witch, back, gone = person("witch", 0), person("back", 2), person("gone", 2)
    room.create(witch)
    room.enter(back, gone)
    room.settled(witch)
    third.kill()
    room.say(witch, "Where are they?")
    again = connect(back.account, server=nodes[1], presence="")
    again.nick = "back"
    j = room.join(again)
    if "gone" not in j.nicks and grace != GRACE:       # a busy machine: it came too late
        third.start()
        nodes.agree()
        test_who_comes_back_was_never_away(nodes, third, person, connect, wait_for_clients, GRACE)
        return
    assert sorted(j.nicks) == ["gone", "witch"]
    got = []
    while not got or got[-1].get("type") != "unavailable":
        el = witch.recv(60)
        if room.is_mine(el):
            got.append(el)
    assert nick(got[-1]) == "gone" and codes(got[-1]) == {333}
    assert [p.get("type") for p in presences(got, "back")] == [None]
    assert bodies(got) == ["Where are they?"]


@pytest.mark.skipif(KIND != "pgsql", reason="locks a table of PostgreSQL")
def test_who_is_back_before_the_room_was_never_away(nodes, third, person, connect):
    """The user has logged in again when the room opens. The room still knows that its earlier client
    went with the node: it sends that one nothing, and so has no error to remove it for."""
    room = room_at(third)
    witch, back = person("witch", 0), person("back", 2)
    room.create(witch)
    room.enter(back)
    room.said(witch, "Are you there?", back)
    with nodes.db.locked(nodes.schema, "muc_room"):
        third.kill()
        again = connect(back.account, server=nodes[1], presence="")
        again.nick = "back"
        witch.settle(back.account.jid)
    room.say(witch, "Where are you?")
    got = heard(room, witch, "Where are you?")
    again.settle(back.account.jid)
    assert room.join(again).nicks == ["witch"]
    room.say(again, "Here.")
    got += heard(room, witch, "Here.")
    assert [p.get("type") for p in presences(got, "back")] == [None]


def test_a_room_stays_with_the_node_that_took_it_over(nodes, third, person, connect):
    """Its home stands still for so long that another node goes on with it. That home says nothing more in
    the room, and its client enters again and has everything."""
    room = room_at(third)
    witch, other, stopped = person("witch", 0), person("other", 1), person("stopped", 2)
    room.create(witch)
    room.enter(other, stopped)
    room.settled(witch, other, stopped)
    with nodes.lost(third):
        room.said(witch, "Is anybody there?", other)
        late = person("late", 1)
        assert sorted(room.join(late).nicks) == ["other", "stopped", "witch"]
        room.say(stopped, "I am awake.")
    stopped.expect_closed()
    stopped = connect(stopped.account, server=third, presence="")
    stopped.nick = "stopped"
    j = room.join(stopped)
    assert sorted(j.nicks) == ["late", "other", "witch"] and bodies(j.history) == ["Is anybody there?"]
    room.say(stopped, "All again.")
    for c in witch, other, stopped, late:
        assert bodies(heard(room, c, "All again.")) == ["All again."]


@pytest.mark.heavy
def test_an_absent_occupant_is_removed_after_an_upgrade(nodes, third, person, wait_for_clients):
    wait_for_clients("5s")
    room = room_at(nodes[0])
    witch, gone = person("witch", 0), person("gone", 2)
    room.create(witch)
    room.enter(gone)
    room.settled(witch, gone)
    third.kill()
    until_sees(nodes[0], c="unreachable")
    nodes[0].ctl("upgrade")
    left = witch.until(lambda e: room.is_mine(e) and e.get("type") == "unavailable", 60)
    assert nick(left) == "gone" and codes(left) == {333}


def until_listed(room, owner, affiliation, jids):
    deadline = time.monotonic() + 60
    while (got := sorted(room.jids(owner, affiliation))) != sorted(jids):
        assert time.monotonic() < deadline, got
        time.sleep(0.1)


def test_a_temporary_room_forgets_an_account_that_was_removed_while_its_home_stalled(nodes, third, person):
    room = room_at(third)
    witch, stays, removed = person("witch", 0), nodes[0].account(), nodes[0].account()
    room.create(witch)
    for account in stays, removed:
        room.set(witch, jid=account.jid, affiliation="member")
    room.said(witch, "replicated")
    with nodes.detector():
        starts = count_starts(third)
        freeze(third.pid)
        try:
            nodes[0].ctl("account", "unregister", str(removed.jid))
            until_sees(nodes[0], c="unreachable")
        finally:
            thaw(third.pid)
        until_rejoined(third, starts)
    until_listed(room, witch, "member", [str(stays.jid)])


@pytest.mark.skipif(KIND != "pgsql", reason="locks a table of PostgreSQL")
def test_a_stored_room_fails_over_without_its_rows(nodes, third, person):
    room = room_at(third)
    witch, other = person("witch", 0), person("other", 1)
    room.create(witch, persistentroom=1)
    room.enter(other)
    room.said(witch, "before", other)
    with nodes.db.locked(nodes.schema, "muc_room"):
        third.kill()
        room.say(witch, "meanwhile")
        collect(room, other, ["meanwhile"])


@pytest.mark.heavy
def test_occupants_are_told_if_a_room_is_lost_with_its_replica(nodes, third, person):
    """The room's backup node is found by trying: only a room with its replica on b is lost."""
    witch = person("witch", 0)
    for _ in range(30):
        rooms = [room_at(third) for _ in range(4)]
        for room in rooms:
            room.create(witch)
            room.said(witch, "replicated")
        freeze(third.pid)
        nodes[1].kill()
        third.kill()
        until_sees(nodes[0], b="unreachable", c="unreachable")
        for s in nodes.servers[1:]:
            s.start()
        nodes.meet()
        nodes.agree()
        for room in rooms:
            room.say(witch, "afterwards")
        told, open_ = set(), set(rooms)
        while open_:
            el = witch.recv(60)
            for room in list(open_):
                if is_removal(room, el):
                    assert 333 in codes(el)
                    told.add(room)
                    open_.remove(room)
                elif room.is_mine(el) and el.get("type") != "error" and text(el, "body") == "afterwards":
                    open_.remove(room)
        if told:
            break
    assert 201 in told.pop().join(witch).codes


def test_a_light_room_learns_what_changed_while_its_home_stalled(nodes, third, connect):
    stage = light.Light(nodes[0], nodes[0].account, connect)
    owner, before, after = stage.people(3)
    room = next(r for r in iter(lambda: stage.room(owner, before), None) if where(third, r.jid) == "c")
    room.say(owner, "cached")
    before.until(lambda e: text(e, "body") == "cached")
    with nodes.lost(third):
        assert room.affect(owner, none=[before], member=[after]) is None
    nodes.agree()
    deadline = time.monotonic() + 60
    while room.ask(after, "get", "info").get("type") != "result":
        assert time.monotonic() < deadline
        time.sleep(0.1)
    assert room.ask(before, "get", "info").get("type") == "error"


# ---- what was said is neither lost nor doubled -------------------------------------------

EACH = 300                             # messages of each who speaks


class Witness:
    """What one occupant got: {id of a message: the room's id of it}, in the order of their first
    coming."""

    def __init__(self, room, client):
        self.room, self.client = room, client
        self.got, self.again, self.acked = {}, 0, 0

    def read(self, count):
        """Until it got so many messages, and, if it speaks, all of its own are acknowledged."""
        while len(self.got) < count:
            el = self.client.recv(60)
            if ns(el) == NS.SM:
                self.acked = int(el.get("h"))
                continue
            assert el.get("type") != "error", to_str(el)
            if name(el) != "message" or not self.room.is_mine(el) or not bodies([el]):
                continue
            id_, sid = el.get("id"), self.room.stanza_id(el)
            self.again += id_ in self.got
            assert self.got.setdefault(id_, sid) == sid, "%s came with two ids" % id_


@pytest.mark.parametrize("number", range(int(os.environ.get("MEERKAT_KILL_ROUNDS", "2"))))
def test_a_ledger_of_a_room_whose_node_is_killed(nodes, third, sm, number):
    """XEP-0198 4: two people talk without a pause. Everybody gets all of it, in the order of each
    who speaks, under the ids that the archive has."""
    room = room_at(third)
    people = []
    for k, nick_ in enumerate(("first", "second", "third", "fourth")):
        c = sm(nodes[0].account(), server=nodes[k % 2]).login(presence="")
        c.nick = nick_
        c.enable()
        people.append(c)
    room.create(people[0], persistentroom=1)
    room.enter(*people[1:])
    room.settled(*people)
    speakers = people[:2]
    before = [c.h() for c in speakers]
    killing = threading.Timer(0.02 * (number % 5), third.kill)
    killing.start()
    for k in range(EACH):
        for c in speakers:
            room.say(c, "%d" % k, id_="%s-%d" % (c.nick, k))
        time.sleep(0.0003)
    killing.join()
    seen = [Witness(room, c) for c in people]
    try:
        for w in seen:
            w.read(2 * EACH)
    finally:
        print([(len(w.got), w.again) for w in seen])
    for c, h in zip(speakers, before):
        c.h(at_least=h + EACH)
    rows = room.archive(people[0])
    archived = {m.get("id"): sid for sid, m in rows.items()}
    assert len(archived) == len(rows) == 2 * EACH
    for w in seen:
        assert w.got == archived
        for c in speakers:
            assert [i for i in w.got if i.startswith(c.nick)] == [
                "%s-%d" % (c.nick, k) for k in range(EACH)]


class Talker:
    """Writes to somebody, and keeps a ledger: what was acknowledged, and what came, by all
    connections."""

    def __init__(self, nick_, account, sm):
        self.nick, self.account, self.sm = nick_, account, sm
        self.number, self.acked, self.got = 0, [], {}

    def connect(self, server):
        self.client = self.sm(self.account, server=server).login()
        self.client.enable()
        self.client.send("<presence/>")
        self.sent = [None]             # since then; the first is that presence

    def say(self, to):
        self.sent.append("%s-%d" % (self.nick, self.number))
        self.number += 1
        with contextlib.suppress(OSError):
            self.client.send(element("message", None, "<body>?</body>", type_="chat", to=to.account.jid,
                                     id=self.sent[-1]) + "<r xmlns='%s'/>" % NS.SM)

    def take(self, timeout):
        """One more element."""
        el = self.client.recv(timeout)
        if ns(el) == NS.SM:
            h = int(el.get("h"))
            self.acked += [i for i in self.sent[:h] if i]
            self.sent[:h] = [None] * h
        elif name(el) == "message" and el.get("type") != "error":
            sid = child(el, "stanza-id", NS.SID).get("id")
            assert self.got.setdefault(el.get("id"), sid) == sid, "%s came with two ids" % el.get("id")

    def is_lost(self):
        """Reads all that had come before the end of the connection."""
        self.client.answers = False
        with contextlib.suppress(StreamClosed):
            while True:
                self.take(30)

    def archive(self):
        """{id of a message: id in the archive}"""
        with self.sm(self.account, server=self.client.server).login() as c:
            rows = Room(str(self.account.jid)).archive(c)
        got = {m.get("id"): sid for sid, m in rows.items()}
        assert len(got) == len(rows)
        return got


@pytest.mark.parametrize("who", ["one", "both"])
def test_a_ledger_of_two_whose_node_is_killed(nodes, third, sm, who):
    """XEP-0198 4: they write to each other without a pause, and go on elsewhere. What was
    acknowledged has arrived when the node is there again, once, and is in both archives."""
    one, two = (Talker(n, nodes[0].account(), sm) for n in ("one", "two"))
    one.connect(third)
    two.connect(third if who == "both" else nodes[0])
    killing = threading.Timer(0.05, third.kill)
    killing.start()
    for _ in range(EACH):
        one.say(two)
        two.say(one)
        time.sleep(0.0003)
    killing.join()
    for x in (one, two)[:1 if who == "one" else 2]:
        x.is_lost()
        x.connect(nodes[1])
    for _ in range(10):
        one.say(two)
        two.say(one)
    third.start()
    deadline = time.monotonic() + 30
    while True:
        missing = [sorted(set(y.acked) - set(x.got), key=lambda i: int(i[4:]))
                   for x, y in ((one, two), (two, one))]
        if not any(one.sent + two.sent) and not any(missing):
            break
        assert time.monotonic() < deadline, (len(one.acked), len(two.acked), missing)
        for x in (one, two):
            with contextlib.suppress(Timeout):
                while True:
                    x.take(0.1)
    print([(len(x.acked), len(x.got)) for x in (one, two)])
    for x, other in ((one, two), (two, one)):
        rows = x.archive()
        assert not set(x.acked + other.acked) - set(rows)
        assert {i: rows[i] for i in x.got} == x.got
        for y in (one, two):
            numbers = [int(i[4:]) for i in sorted(rows, key=lambda i: int(rows[i])) if i.startswith(y.nick)]
            assert numbers == sorted(numbers)

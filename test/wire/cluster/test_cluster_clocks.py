"""Clocks of nodes that differ, or jump, lose no session and no message."""

import itertools
import os

import pytest

from mk import name, text
from mk.light import Light
from mk.muc import Room, bodies
from mk.nodes import Nodes, states, until_home, where
from support.clock import FAKETIME
from support.cluster_replicas import is_chat, resume, take
from support.mam import query, rsm

pytestmark = [pytest.mark.real_time("uses libfaketime"),
              pytest.mark.skipif(FAKETIME is None, reason="needs libfaketime")]


def set_clock(server, offset):
    """Also while it runs. Certificates of the tests are good from today on, for 30 days."""
    with open(server.path("clock.new"), "w") as f:
        f.write(offset + "\n")
    os.replace(server.path("clock.new"), server.path("clock"))


@pytest.fixture
def nodes():
    """nodes(offsets, cluster): three nodes whose clocks are so far ahead."""
    made = []

    def start(offsets, **cluster):
        plugins = {"mam": {}, "muc": {"message_rate": 0}, "muc-light": {}}
        n = Nodes(3, {"cluster": cluster, "host_types": {"people": {"plugins": plugins}}})
        made.append(n)
        if n[0].sanitized:
            pytest.skip("a sanitizer wants to be loaded before libfaketime")
        for s, offset in zip(n, offsets):
            set_clock(s, offset)
            s.env = {"LD_PRELOAD": FAKETIME.replace(".so", "MT.so"),
                     "FAKETIME_TIMESTAMP_FILE": s.path("clock"),
                     "FAKETIME_NO_CACHE": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1"}
        n.start().agree()
        return n
    yield start
    for n in made:
        n.close()


def day(client):
    """XEP-0202"""
    answer = client.iq("get", "<time xmlns='urn:xmpp:time'/>", to=client.domain)
    return answer.findtext(".//{urn:xmpp:time}utc")[:10]


def test_people_talk_while_clocks_jump(nodes, sm):
    """All arrives, and is archived once, in the order of each sender. Then each resumes on another node."""
    n = nodes(["+0d", "+10d", "+20d"])
    people = [sm(n[0].account(), server=s).login(presence="") for s in n]
    room, said, days = Room("clocks@conference." + n[0].domain), [], []
    for k, c in enumerate(people):
        c.enable()
        c.nick = "nick%d" % k
        (room.enter if k else room.create)(c)
    room.settled(*people)
    for offsets in ["+0d", "+10d", "+20d"], ["+25d", "+10d", "+0d"], ["+2d", "+0d", "+5d"]:
        for s, offset in zip(n, offsets):
            set_clock(s, offset)
        days.append(tuple(day(c) for c in people))
        for one, other in zip(people, people[1:] + people[:1]):
            said.append("word %d" % len(said))
            one.message(other.jid, said[-1])
            assert text(other.until(is_chat), "body") == said[-1]
            room.say(other, said[-1])
            for c in people:
                assert bodies([c.until(is_chat)]) == said[-1:]
    assert len(set(days)) == 3 and all(len(set(d)) == 3 for d in days)
    for k, c in enumerate(people):
        archive = [text(r.message, "body") for r in query(c).results]
        for words in said[k::3], said[(k - 1) % 3::3]:
            assert [word for word in archive if word in words] == words
        c.kill()
        assert name(sm(c.account, server=n[k - 1]).authenticate().resume_of(c)) == "resumed"
    for s in n:
        assert "a node can't be reached" not in s.log() and "unreachable" not in states(s).values()


def each_ahead(n):
    """One node after the other gets a clock that is ahead of all others by seconds. Then all ids
    have its time, and whatever the others make falls into a millisecond that it has used."""
    for k, s in enumerate(n):
        set_clock(s, "+%d" % (3 * k + 3))
        yield s


def test_an_answer_is_archived_behind_its_question(nodes, connect):
    """cluster/adapter/README.md: ids"""
    n = nodes(["+0"] * 3)
    people = [connect(n[0].account(), server=s, presence="") for s in n]
    said = []
    for _ in each_ahead(n):
        for one, other in itertools.permutations(people, 2):
            for a, b in (one, other), (other, one):
                said.append(("word %d" % len(said), a, b))
                a.message(b.jid, said[-1][0])
                b.until(is_chat)
    for one, other in itertools.permutations(people, 2):
        theirs = [word for word, *between in said if {one, other} == set(between)]
        assert [word for word in query(one).bodies if word in theirs] == theirs


def test_an_answer_in_a_room_is_archived_behind_its_question(nodes, connect):
    n = nodes(["+0"] * 3)
    people = [connect(n[0].account(), server=s, presence="") for s in n]
    room, said = Room("answers@conference." + n[0].domain), []
    for k, c in enumerate(people):
        c.nick = "nick%d" % k
    room.create(people[0], persistentroom=1)
    for c in people[1:]:
        room.enter(c)
    room.settled(*people)
    for _ in each_ahead(n):
        for speaker in people + people[::-1]:
            said.append("word %d" % len(said))
            room.say(speaker, said[-1])
            for c in people:
                c.until(is_chat)
    assert query(people[0], to=room.jid).bodies == said


def test_a_member_hears_of_a_room_before_what_is_said_there(nodes, connect):
    """MUC Light: both wait for him, and have ids of two nodes."""
    n = nodes(["+0"] * 3)
    light = Light(n[0], n[0].account, connect)
    owners = [connect(n[0].account(), server=s, presence="") for s in n]
    members, rooms = [n[0].account() for _ in range(3)], []
    for _ in each_ahead(n):
        for owner in 3 * owners:
            rooms.append(light.room(owner, *members))
            rooms[-1].say(owner, "welcome")
            owner.until(lambda e: text(e, "body") == "welcome")
    for member in members:
        c = connect(member, server=n[0], presence="")
        got = [c.expect("message", type_="groupchat") for _ in 2 * rooms]
        for room in rooms:
            assert [bool(text(m, "body")) for m in got if m.get("from").startswith(room.jid)] == [False, True]


@pytest.mark.parametrize("session_copies", [False, True])
def test_copies_count_after_the_clock_was_set_back(nodes, sm, connect, session_copies):
    """A new process of the node has an earlier time than the one before it. Then it crashes."""
    n = nodes(["+0d", "+0d", "+20d"], session_copies=session_copies)
    c, friend = (sm(n[0].account(), server=n[2]).login(presence="") for _ in range(2))
    c.enable()
    friend.enable()
    friend.message(c.jid, "before")
    take(c, "before")
    c.ack()
    c.h()
    set_clock(n[2], "+1d")
    n[2].ctl("upgrade")
    n.meet()
    n.agree()
    c.answers = False
    friend.message(c.jid, "after")
    take(c, "after")
    c.handled -= 1
    h = c.h()
    # The copies have left before this, on the same channels.
    for s in n[:2]:
        connect(n[0].account(), server=s).settle(c.account.jid)
    n[2].kill()
    back = resume(sm, c, n[0], h) if session_copies else connect(c.account, server=n[0], presence="")
    take(back, "after")


def test_a_message_from_a_slow_clock_follows_what_a_client_has_read(nodes, connect):
    """The recipient is away, so each message is stored by a node that has not seen the one before it."""
    n = nodes(["+0"] * 3)
    senders = [connect(n[0].account(), server=s) for s in n]
    names = ("away%d" % k for k in range(100))
    account = n[0].account(next(x for x in names if where(n[0], "%s@%s" % (x, n[0].domain)) == "c"))
    set_clock(n[0], "+1d")
    bob = connect(account, server=n[0], presence="")
    senders[0].message(bob.jid, "fast")
    bob.until(is_chat)
    last = query(bob).last
    bob.close()
    until_home(n[1], account.jid, "c")
    senders[1].message(account.jid, "slow")
    senders[1].settle(account.jid)
    bob = connect(account, server=n[1])
    page = query(bob, rsm(after=last))
    assert page.bodies == ["slow"]
    assert query(bob, rsm(after=page.last)).ids == [] and query(bob).bodies == ["fast", "slow"]

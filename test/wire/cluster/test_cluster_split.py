"""The network between nodes is cut: the majority goes on, and all are one server again afterwards."""

import re
import time

import pytest

from mk import NS, child, name, ns, text
from mk.muc import Room, bodies
from mk.nodes import Nodes, count_starts, until_rejoined, until_sees, where
from mk.split import Machines


@pytest.fixture
def world():
    """Machines, and a node on each."""
    try:
        machines = Machines(3)
    except OSError as e:
        pytest.skip(str(e))
    nodes = Nodes(3, {"host_types": {"people": {"plugins": {"muc": {"message_rate": 0}}}}}, detector=True)
    try:
        machines.start(nodes)
        nodes.agree()
        yield machines, nodes
    finally:
        nodes.close()
        machines.close()


def take(c, count):
    """So many messages: their texts."""
    got = set()
    while len(got) < count:
        el = c.recv(60)
        if name(el) == "message" and ns(el) == NS.CLIENT and el.get("type") == "chat":
            got.add(child(el, "body").text)
    return got


def test_a_third_node_carries_what_two_can_not_tell_each_other(world, connect):
    """Stanzas both ways, in order, and who logs in meanwhile is found."""
    machines, nodes = world

    def login(k):
        with machines.inside(k):
            return connect(nodes[0].account(), server=nodes[k], presence="")

    a, b = login(0), login(1)
    a.message(b.jid, "before")
    assert take(b, 1) == {"before"}
    machines.way(0, 1, up=False)
    machines.way(1, 0, up=False)
    texts = ["%d %s" % (k, "x" * 20000) for k in range(40)]
    for body in texts:
        a.message(b.jid, body)
        b.message(a.jid, body)
    for c in (a, b):
        assert [take(c, 1).pop() for _ in texts] == texts
    late = login(1)
    deadline = time.monotonic() + 60
    while nodes[0].ctl("cluster", "where", late.account.jid, "--open", check=False).returncode != 0:
        assert time.monotonic() < deadline
        time.sleep(0.05)
    a.message(late.jid, "found")
    assert take(late, 1) == {"found"}
    assert re.search(r"^meerkat_cluster_relayed [1-9]", nodes[2].ctl("metrics").stdout, re.M)


def test_the_majority_goes_on_and_the_other_node_rejoins(world, sm):
    """One is alone, two are together. What was acknowledged comes, each account and each room has one
    home again, and those in the room hear each other."""
    machines, nodes = world

    def login(account, k, resource=None):
        with machines.inside(k):
            c = sm(account, server=nodes[k]).login(resource, presence="")
        c.enable()
        return c

    def say(c, to, body):
        before = c.h()
        c.message(to, body)
        c.h(at_least=before + 1)

    alice, bob, carol = (nodes[0].account() for _ in range(3))
    a, b = login(alice, 0), login(bob, 1)
    # Its home is on one side, and who would be the next on the other.
    room = next(r for r in (Room("cave%d@conference.%s" % (k, nodes[0].domain)) for k in range(100))
                if where(nodes[0], r.jid) == "a")
    a.nick, b.nick = "alice", "bob"
    room.create(a)
    room.enter(b)
    room.settled(a, b)
    say(a, bob.jid, "before")
    assert take(b, 1) == {"before"}

    starts = count_starts(nodes[0])
    say(a, carol.jid, "from the minority")
    machines.link(0, False)
    until_sees(nodes[1], a="unreachable", c="alive")
    with machines.inside(1):
        friend = sm(carol, server=nodes[1]).login()
    friend.available(wait=False)
    say(b, carol.jid, "in the majority")
    say(b, alice.jid, "to the minority")
    room.say(b, "in the room")
    b.until(lambda e: room.is_mine(e) and bodies([e]) == ["in the room"])

    machines.link(0, True)
    until_rejoined(nodes[0], starts)
    a.expect_closed()
    nodes.meet()
    # Everybody has one home.
    deadline = time.monotonic() + 60
    while True:
        homes = [[where(s, j) for j in (alice.jid, bob.jid, carol.jid, room.jid)] for s in nodes.servers]
        if all(h == homes[0] for h in homes):
            break
        assert time.monotonic() < deadline, homes
        time.sleep(0.1)
    # What was acknowledged comes, to carol without a new login.
    assert take(friend, 2) == {"from the minority", "in the majority"}
    with machines.inside(0):
        a = sm(alice, server=nodes[0]).login()
    a.available(wait=False)
    a.until(lambda e: name(e) == "message" and text(e, "body") == "to the minority", 60)
    a.nick = "alice"
    assert bodies(room.join(a).history) == ["in the room"]
    room.say(a, "after")
    for c in (a, b):
        c.until(lambda e: room.is_mine(e) and bodies([e]) == ["after"], 60)

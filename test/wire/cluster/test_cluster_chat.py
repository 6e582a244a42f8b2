"""Three nodes are one server to their users, wherever they are connected."""

import shutil
import time

import pytest

from mk.light import Light
from mk.nodes import Nodes, until_home, until_sees, where
from mk.xml import name
from support.cluster_chat import body
from support.cluster_traffic import bytes_sent


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3).start()
    n.agree()
    yield n
    n.close()


def until_given_back(nodes, user):
    """Until no node has the account any more."""
    deadline = time.monotonic() + 60
    while any(s.ctl("cluster", "where", user.jid, "--open", check=False).returncode == 0 for s in nodes):
        assert time.monotonic() < deadline
        time.sleep(0.05)


def until_copies(nodes, wanted):
    """Until so many messages that wait on other nodes have a copy on these."""
    deadline = time.monotonic() + 60
    while sum(int(line.split()[1]) for s in nodes for line in s.ctl("metrics").stdout.splitlines()
              if line.startswith("meerkat_cluster_copies ")) != wanted:
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_who_logs_in_is_at_home_there(nodes, connect):
    for k in range(3):
        user = nodes[0].account()
        connect(user, server=nodes[k])
        until_home(nodes[(k + 1) % 3], user.jid, nodes[k].name)


def test_messages_between_nodes_come_in_order(nodes, connect):
    romeo, juliet = (connect(nodes[0].account(), server=nodes[k], presence="") for k in (0, 1))
    for k in range(200):
        romeo.message(juliet.jid, str(k))
        juliet.message(romeo.jid, str(k))
    assert [body(juliet) for _ in range(200)] == [str(k) for k in range(200)]
    assert [body(romeo) for _ in range(200)] == [str(k) for k in range(200)]


def test_sessions_on_all_nodes_are_one_user(nodes, connect):
    """RFC 6121 8.5.2.1.1: a message to the account reaches each of its clients."""
    user, friend = nodes[0].account(), nodes[0].account()
    clients = [connect(user, "r%d" % k, server=nodes[k], presence="") for k in range(3)]
    other = connect(friend, server=nodes[2], presence="")
    other.message(user.jid, "to all")
    assert [body(c) for c in clients] == ["to all"] * 3
    clients[1].message(friend.jid, "from one")
    assert body(other) == "from one"


def test_a_resource_is_there_once(nodes, connect):
    """RFC 6120 7.7.2.2: who comes later has it."""
    user = nodes[0].account()
    first = connect(user, "home", server=nodes[0])
    second = connect(user, "home", server=nodes[1])
    first.expect_stream_error("conflict")
    second.ping()


def test_offline_messages_come_to_any_node(nodes, connect):
    """Also before the last node has given the account back."""
    user, friend = nodes[0].account(), nodes[0].account()
    other = connect(friend, server=nodes[0], presence="")
    for k in range(3):
        other.message(user.jid, "away %d" % k)
        other.ping()
        c = connect(user, server=nodes[k], presence="")
        assert body(c) == "away %d" % k
        c.close()
        if k == 1:
            until_given_back(nodes, user)


def test_a_session_is_resumed_on_another_node(nodes, sm):
    """XEP-0198 5."""
    user, friend = nodes[0].account(), nodes[0].account()
    c, other = sm(user, server=nodes[0]), sm(friend, server=nodes[2])
    c.login("phone", presence="")
    other.login(presence="")
    c.enable(resume=True)
    c.kill()
    other.message(user.jid, "while you were away")
    back = sm(user, server=nodes[1]).authenticate()
    assert name(back.resume_of(c)) == "resumed"
    assert body(back) == "while you were away"


def test_a_node_is_killed_and_messages_are_not_lost(connect):
    n = Nodes(3).start()
    try:
        n.agree()
        user, friend = n[0].account(), n[0].account()
        c = connect(user, server=n[1], presence="")
        other = connect(friend, server=n[0], presence="")
        other.message(user.jid, "1")
        assert body(c) == "1"
        n[1].kill()
        other.message(user.jid, "2")
        other.ping()
        c = connect(user, server=n[2], presence="")
        # Nobody knows whether the node had delivered the first one.
        got = [body(c)]
        while got[-1] != "2":
            got.append(body(c))
        assert got in (["2"], ["1", "2"])
    finally:
        n.close()


def test_an_account_stays_with_the_node_that_took_it_over(connect):
    """The node that stood still disconnects its client, which logs in there again and is served by the
    new home. dqlite needs a third node to keep its majority."""
    n = Nodes(3).start()
    try:
        n.agree()
        friend = n[0].account()
        user = next(u for u in (n[0].account() for _ in range(50)) if where(n[0], u.jid) == "b")
        stalled = connect(user, "stalled", server=n[1], presence="")
        with n.lost(n[1]):
            first = connect(user, "first", server=n[0], presence="")
            home = where(n[0], user.jid)
            assert home != "b"
        stalled.expect_closed()
        back = connect(user, "back", server=n[1], presence="")
        for s in n:
            until_home(s, user.jid, home)
        connect(friend, server=n[1], presence="").message(user.jid, "to all")
        assert [body(c) for c in (first, back)] == ["to all"] * 2
        # When all are gone, it belongs to its default owner.
        first.close()
        back.close()
        until_given_back(n, user)
        for s in n:
            until_home(s, user.jid, "b")
    finally:
        n.close()


@pytest.mark.parametrize("is_archived", [False, True])
def test_what_a_full_journal_can_not_take_is_not_lost_with_its_node(sm, connect, is_archived):
    """The node where a message came in keeps it until the other one has it on disk."""
    n = Nodes(1)
    n.add(changes={"storage": {"journal": {"segment": "64KB", "max": "256KB"}}})
    try:
        n.start()
        n.agree()
        friend = n[0].account()
        user = next(u for u in (n[0].account() for _ in range(50)) if where(n[0], u.jid) == "b")
        c = sm(user, server=n[1])
        c.login("phone", presence="")
        c.enable(resume=True)
        c.kill()
        other = sm(friend, server=n[0])
        other.login(presence="")
        other.enable()
        for k in range(300):
            other.message(user.jid, "%d %s" % (k, "x" * 2000))
        other.h(at_least=300)
        if is_archived:                # an export writes the rows, which do not wait for a login
            time.sleep(0.2)
            n[1].command("storage export", jid=user.jid)
        n[1].kill()
        n[1].start()
        until_sees(n[0], b="alive")
        back = connect(user, server=n[0], presence="")
        got = set()
        while len(got) < 300:
            got.add(body(back).split()[0])
    finally:
        n.close()


def test_what_a_killed_node_had_not_delivered_comes_at_once(sm, connect):
    """XEP-0198 4: messages that it had acknowledged, and their recipient had not. They don't come again when
    the node is back."""
    n = Nodes(3).start()
    try:
        n.agree()
        c, here, there = (sm(n[0].account(), server=n[k]).login(presence="") for k in (2, 2, 0))
        for x in (c, here, there):
            x.enable()
        c.answers = False
        for x in (here, there):
            before = x.h()
            x.message(c.jid, "from " + x.server.name)
            x.h(at_least=before + 1)
        assert {body(c), body(c)} == {"from a", "from c"}
        until_copies(n[:2], 2)
        n[2].kill()
        back = connect(c.account, server=n[1], presence="")
        assert {body(back), body(back)} == {"from a", "from c"}
        back.expect_nothing()
        n[2].start()
        until_sees(n[0], c="alive")
        n.agree()
        back.expect_nothing()
    finally:
        n.close()


@pytest.mark.skipif(not shutil.which("ss"), reason="no iproute2")
@pytest.mark.simulated(only=True)
def test_the_text_of_a_light_message_is_not_replicated_for_each_member(nodes, connect):
    owner = connect(nodes[0].account(), server=nodes[0], presence="")
    members = [nodes[0].account() for _ in range(40)]
    room = Light(nodes[0], nodes[0].account, connect).room(owner, *members)
    words, copies = "x" * 20000, []
    # Only replicas of one loop iteration share a frame, so no member may still wait for a job.
    for _ in range(5):
        time.sleep(1)
        before = bytes_sent(nodes)
        room.say(owner, words)
        assert body(owner) == words
        for member in members:
            owner.settle(member.jid)
        copies.append((bytes_sent(nodes) - before) / len(words))
    assert all(2 < n < len(members) / 2 for n in copies), copies


@pytest.mark.parametrize("count, length", [(2, 1), (3, 1), (3, 5000)])
def test_each_member_gets_what_a_killed_node_had_not_delivered(sm, connect, count, length):
    """MUC Light: the messages to all members have one id. One more member has acknowledged his. The
    replicas of a long message share its text."""
    words = " ".join(map(str, range(length)))
    n = Nodes(3, {"host_types": {"people": {"plugins": {"muc-light": {}}}}}).start()
    try:
        n.agree()
        owner = sm(n[0].account(), server=n[0]).login(presence="")
        members = [sm(n[0].account(), server=n[2]).login(presence="") for _ in range(count + 1)]
        quick, *slow = members
        room = Light(n[0], n[0].account, connect).room(owner, *members)
        for c in members:
            c.enable()
            c.answers = False
        owner.enable()
        room.say(owner, words)
        assert body(owner) == words
        owner.h(at_least=1)
        owner.ack()
        assert {body(c) for c in members} == {words}
        quick.ack()
        quick.h()
        until_copies(n[:2], count)
        n[2].kill()
        back = [connect(c.account, server=n[1], presence="") for c in slow]
        assert {body(c) for c in back} == {words}
        n[2].start()
        until_sees(n[0], c="alive")
        n.agree()
        for c in back:
            c.expect_nothing()
    finally:
        n.close()

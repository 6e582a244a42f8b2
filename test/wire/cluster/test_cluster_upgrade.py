"""meerkatctl upgrade on a node of a cluster: neither its clients nor other nodes notice it."""

import ssl
import threading
import time

import pytest

from mk import child, name
from mk.bosh import BoshClient
from mk.muc import Room, bodies
from mk.nodes import Nodes, until_home, where
from mk.process import freeze
from mk.ws import WsClient


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3, {"host_types": {"people": {"plugins": {"mam": {}, "muc": {"message_rate": 0}}}}})
    for s in n.servers:
        s.add_websocket(plain=True)
        s.bosh_port = s.ws_port
        s.config["host_types"]["people"]["plugins"]["bosh"] = {}
    n.start().agree()
    yield n
    n.close()


@pytest.fixture
def two():
    """Nodes that a test may leave in any state."""
    n = Nodes(2).start()
    n.agree()
    yield n
    n.close()


def upgrade(s):
    before = s.pid
    s.ctl("upgrade")
    assert s.pid != before


def body(c):
    return child(c.until(lambda e: name(e) == "message"), "body").text


def devices(connect, home, other):
    """Two clients of one account: the second one is connected to another node than its account's home."""
    account = home.account()
    first = connect(account, "first", server=home, presence="")
    second = connect(account, "second", server=other, presence="")
    until_home(other, first.bare, home.name)
    return first, second


def sees_it_go(c, jid):
    c.until(lambda e: name(e) == "presence" and (e.get("from"), e.get("type")) == (jid, "unavailable"), 60)


def test_clients_stay_connected(nodes, connect):
    """Messages come once and in order, both ways, while the node is upgraded twice."""
    here, there = (connect(nodes[0].account(), server=nodes[k], presence="") for k in (2, 0))
    logs = [len(s.log()) for s in nodes.servers[:2]]

    def upgrade_twice():
        upgrade(nodes[2])
        upgrade(nodes[2])
    upgrading = threading.Thread(target=upgrade_twice)
    upgrading.start()
    count, longest = 0, 0.0
    while upgrading.is_alive() or count < 100:
        began = time.monotonic()
        here.message(there.jid, "to there %d" % count)
        there.message(here.jid, "to here %d" % count)
        assert body(there) == "to there %d" % count
        assert body(here) == "to here %d" % count
        count += 1
        longest = max(longest, time.monotonic() - began)
    upgrading.join()
    print("%d messages each way; the longest wait was %.3f s" % (count, longest))
    for s, n in zip(nodes.servers, logs):
        assert "can't be reached" not in s.log()[n:] and "has left" not in s.log()[n:]
        until_home(s, here.jid.split("/")[0], "c")
    # Who has gone is given back.
    here.close()
    connect(here.account, server=nodes[1]).ping()


def test_rooms_stay(nodes, connect):
    """Nobody leaves or enters, and the room is still at home there."""
    room = next(r for r in (Room("cave%d@conference.%s" % (k, nodes[2].domain)) for k in range(100))
                if where(nodes[0], r.jid) == "c")
    people = []
    for k in range(3):
        c = connect(nodes[0].account(), server=nodes[k], presence="")
        c.nick = "witch %d" % k
        people.append(c)
    room.create(people[0])
    room.enter(*people[1:])
    room.settled(*people)
    upgrade(nodes[2])
    for c in people:
        room.say(c, c.nick)
        for other in people:
            el = other.until(room.is_mine)
            assert bodies([el]) == [c.nick]
    until_home(nodes[0], room.jid, "c")
    late = connect(nodes[0].account(), server=nodes[1], presence="")
    late.nick = "late"
    assert sorted(room.join(late).nicks) == ["witch 0", "witch 1", "witch 2"]


# ---- clients whose account is at home on another node ----------------------------------------

@pytest.mark.parametrize("upgraded", [(1, 1), (2, 2), (1, 2)], ids=["home", "connection", "both"])
def test_a_second_device_stays_connected(nodes, connect, upgraded):
    """Eight accounts, so that each worker has some, and a page in a browser. Several messages are under way
    at any time, and each comes once and in order."""
    pairs = [devices(connect, nodes[1], nodes[2]) for _ in range(8)]
    failures = []

    def upgrade_in_turn():
        try:
            for k in upgraded:
                upgrade(nodes[k])
        except AssertionError as e:
            failures.append(e)
    with WsClient(nodes[2], pairs[0][0].account) as page:
        pairs.append((connect(nodes[0].account(), server=nodes[0]), page.login("page", tls=False)))
        ways = pairs + [(b, a) for a, b in pairs]
        upgrading = threading.Thread(target=upgrade_in_turn)
        upgrading.start()
        count, is_last = 0, False
        while not is_last:
            is_last = not upgrading.is_alive()
            texts = ["%d %s" % (k, "x" * 3000) for k in range(count, count + 3)]
            count += len(texts)
            for sender, recipient in ways:
                for t in texts:
                    sender.message(recipient.jid, t)
            for _, recipient in ways:
                assert [body(recipient) for _ in texts] == texts
    assert not failures
    for first, second in pairs[:8]:
        second.kill()
        sees_it_go(first, second.jid)


def test_half_a_stanza_and_counts_go_along(nodes, connect, sm):
    """XEP-0198 4"""
    first = connect(nodes[1].account(), server=nodes[1])
    second = sm(first.account, server=nodes[2]).login()
    second.enable()
    second.message(first.jid, "one")
    assert second.h(1) == 1
    second.send("<message to='%s' type='chat'><body>t" % first.jid)
    upgrade(nodes[1])
    second.send("w")
    upgrade(nodes[2])
    second.send("o</body></message>")
    assert [body(first), body(first)] == ["one", "two"]
    assert second.h(2) == 2


def test_a_second_device_over_bosh_keeps_its_session(nodes, connect):
    first = connect(nodes[1].account(), server=nodes[1])
    with BoshClient(nodes[2], first.account) as second:
        second.login()
        for k in (1, 2):
            second.away()
            second.message(first.jid, "before %d" % k)
            assert body(first) == "before %d" % k
            upgrade(nodes[k])
            if k == 2:
                second.repeat()
            first.message(second.jid, "after %d" % k)
            assert body(second) == "after %d" % k
        second.message(first.jid, "last")
        assert body(first) == "last"


def test_the_home_hears_of_a_connection_that_can_not_go_along(nodes, connect):
    first = connect(nodes[1].account(), server=nodes[1], presence="")
    second = connect(server=nodes[2])
    second.account = first.account
    second.connect()
    second.open()
    second.starttls(maximum=ssl.TLSVersion.TLSv1_2)
    second.scram()
    second.bind()
    second.available()
    upgrade(nodes[2])
    second.expect_stream_error("system-shutdown")
    sees_it_go(first, second.jid)


def test_who_has_not_bound_yet_is_disconnected(nodes, connect, sm):
    first = connect(nodes[1].account(), server=nodes[1])
    second = sm(first.account, server=nodes[2]).authenticate()
    upgrade(nodes[1])
    second.expect_closed()


def test_other_workers_end_both_halves(two, connect):
    """The other node would look for them at the wrong worker."""
    at_home, far_away = devices(connect, two[0], two[1])
    elsewhere, connected = devices(connect, two[1], two[0])
    assert two[0].ctl_json("upgrade", "--dry-run")[0]["disconnected"] == 0
    two[0].config["server"]["workers"] = 3
    two[0].write_config()
    assert "2 clients shared with another node" in two[0].ctl("upgrade", "--dry-run").stdout
    upgrade(two[0])
    two[0].wait_log("disconnected=2 .*shared with another node")
    for first, second in ((at_home, far_away), (elsewhere, connected)):
        second.expect_closed()
        sees_it_go(first, second.jid)


def test_an_upgrade_that_fails_leaves_them_as_they_were(two, connect):
    """The new program has got them when it finds that a port is in use."""
    first, second = devices(connect, two[1], two[0])
    listeners = two[0].config["listeners"]
    listeners.append(dict(listeners[0], port=two[1].config["listeners"][0]["port"]))
    two[0].write_config()
    assert "in use" in two[0].ctl("upgrade", check=False).stderr
    second.message(first.jid, "still here")
    assert body(first) == "still here"
    two[0].stop()
    second.expect_stream_error("system-shutdown")


def test_a_node_is_lost_during_the_upgrade(two, connect):
    """The old program has not noticed that yet, and the new one never hears of that node."""
    at_home, far_away = devices(connect, two[0], two[1])
    _, connected = devices(connect, two[1], two[0])
    two.set_failover_delay("0")
    freeze(two[1].pid)
    upgrade(two[0])
    two[1].kill()
    sees_it_go(at_home, far_away.jid)
    connected.expect_stream_error("system-shutdown", 60)

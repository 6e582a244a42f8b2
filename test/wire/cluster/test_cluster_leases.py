"""One owner at a time: each row of the table in docs/cluster/cluster-faults.md."""

import contextlib
import functools
import select
import shutil
import time

import pytest

from mk import NS, Timeout, child, database, inbox, name, ns, text
from mk.api import Api
from mk.client import AuthFailed
from mk.muc import bodies
from mk.nodes import Nodes, count_starts, states, until_rejoined, until_sees, where
from mk.process import freeze, thaw
from mk.pubsub import EVENT, OWNER, Node, Stage, items, ok
from mk.split import Machines
from support.cluster_rooms import room_at
from support.shared_port import context, dial, handshake, header, share

pytestmark = pytest.mark.simulated(only=True)

WAIT = 5                               # takeover_wait, in seconds
DEFAULT = None
RESTARTS = "this node restarts to rejoin the cluster"


class World:
    """Nodes on machines of their own, each with its own way to the database."""

    def __init__(self, stack, sm, count, plugins=None, **cluster):
        self.sm, self.machines = sm, Machines(count)
        stack.callback(self.machines.close)
        cluster = {"takeover_wait": "%ds" % WAIT, **cluster}
        self.nodes = Nodes(count, {"cluster": {k: v for k, v in cluster.items() if v is not DEFAULT},
                                   "host_types": {"people": {"plugins": plugins or {}}}},
                           db=database.shared("pgsql"), detector=True)
        self.proxies = [stack.enter_context(contextlib.closing(database.Proxy(self.nodes.db)))
                        for _ in range(count)]
        stack.callback(self.close)
        for s, proxy in zip(self.nodes, self.proxies):
            s.config["storage"].update(default="pgsql", backends={"pgsql": {
                "threads": 2, **self.nodes.db.settings_for(self.nodes.schema, host=proxy.host)}})
            s.http = s.add_http()
        share(self.nodes[0])
        self.machines.start(self.nodes)
        self.nodes.agree()

    def close(self):
        for s in self.nodes:
            s.kill()
        self.nodes.close()

    def start(self, k, wait=True):
        with self.machines.inside(k):
            self.nodes[k].start(wait=wait)

    def login(self, k, account=None, with_acks=True):
        with self.machines.inside(k):
            c = self.sm(account or self.nodes[k].account(), server=self.nodes[k]).login(presence="")
        if with_acks:
            c.enable()
        return c

    def set_database(self, is_there, *machines):
        for proxy in (self.proxies[k] for k in machines):
            proxy.refuse = not is_there
            if not is_there:
                proxy.cut()

    def serving(self):
        return "".join(s.name for s in self.nodes if serves(s))

    def until_serving(self, *wanted, within):
        """Returns the seconds that it took."""
        began = time.monotonic()
        while self.serving() not in wanted:
            assert time.monotonic() - began < within, self.serving()
            time.sleep(0.05)
        return time.monotonic() - began

    def stays(self, wanted, seconds):
        for _ in range(int(seconds * 2)):
            assert self.serving() == wanted
            time.sleep(0.5)


def serves(server):
    try:
        rows = server.request("status").get("rows", []) if server.alive() else []
        return any("not_serving" not in row for row in rows)
    except (OSError, ValueError):      # it is restarting
        return False


@pytest.fixture
def world(sm):
    with contextlib.ExitStack() as stack:
        yield functools.partial(World, stack, sm)


def send_acknowledged(c, to, body):
    before = c.h()
    c.message(to, body)
    c.h(at_least=before + 1)


def expect_chat(c, body):
    c.until(lambda e: name(e) == "message" and text(e, "body") == body, 60)


def seconds_until_lost(by, node):
    began = time.monotonic()
    until_sees(by, **{node.name: "unreachable"})
    return time.monotonic() - began


def test_a_node_that_is_cut_off_pauses_before_the_others_take_over(world):
    w = world(3)
    a, b, _ = w.nodes
    alice, bob = w.login(0), w.login(1)
    starts = count_starts(a)
    w.set_database(False, 0)
    w.machines.link(0, False)
    send_acknowledged(bob, alice.bare, "during the split")
    assert seconds_until_lost(b, a) < 3
    assert w.serving() == "bc"
    with Api(a.http) as api:
        assert api("GET", "/ready")[0] == 503
    assert "meerkat_cluster_paused 1" in a.ctl("metrics").stdout
    assert "it can't reach b, c" in a.ctl("cluster", "status").stdout
    assert a.request("account count")["code"] == "try-again"
    alice.message(bob.bare, "not acknowledged")
    alice.request()
    with pytest.raises(AssertionError, match="within"):
        alice.until(lambda e: ns(e) == NS.SM and name(e) == "a", 2)
    expect_chat(w.login(1, alice.account), "during the split")

    w.set_database(True, 0)
    a.wait_log(RESTARTS)
    alice.expect_closed()
    w.stays("bc", 2 * WAIT)
    w.machines.link(0, True)
    until_rejoined(a, starts)
    send_acknowledged(w.login(0), bob.bare, "after")
    expect_chat(bob, "after")


@pytest.mark.heavy
def test_a_stalled_node_delivers_what_it_has_acknowledged_after_its_restart(world):
    w = world(3, copies=False)
    a, b, _ = w.nodes
    alice, bob = w.login(0), w.login(1)
    starts = count_starts(a)
    send_acknowledged(bob, alice.jid, "only in the journal")
    freeze(a.pid)
    assert seconds_until_lost(b, a) < 3
    again = w.login(1, alice.account)
    thaw(a.pid)
    until_rejoined(a, starts)
    expect_chat(again, "only in the journal")


@pytest.mark.parametrize("backup_node", ["upgraded", pytest.param("killed", marks=pytest.mark.heavy)])
def test_a_node_that_returns_leaves_out_what_its_backup_node_has_replayed(world, backup_node):
    w = world(3)
    a, b, c = w.nodes
    alice, bob = w.login(2), w.login(1)
    send_acknowledged(bob, alice.bare, "once")
    time.sleep(0.5)
    c.kill()
    until_sees(b, c="unreachable")
    again = w.login(1, alice.account, with_acks=False)
    expect_chat(again, "once")
    time.sleep(3)
    again.close()
    if backup_node == "upgraded":
        a.ctl("upgrade")
    else:
        a.kill()
        until_sees(b, a="unreachable")
    later = w.login(1, alice.account)
    w.start(2)
    time.sleep(5)
    assert [text(e, "body") for e in later.barrier() if name(e) == "message"] == []
    assert not w.nodes.db.sql("SELECT name FROM cluster_node WHERE scope = '*replayed-c'",
                              schema=w.nodes.schema)


def test_inboxes_get_the_last_message_of_a_room_although_their_node_is_lost(world):
    """The members' addresses need more than one journal record."""
    w = world(3, {"inbox": {"groupchat": ["muc"]}})
    _, b, c = w.nodes
    owner, author = w.login(1), w.login(2)
    members = [w.login(2, c.account("%d%s" % (k, "m" * 200))) for k in range(5)]
    owner.nick, author.nick = "owner", "author"
    room = room_at(b)
    room.create(owner)
    for member in author, *members:
        room.affiliation(owner, member.bare, "member")
    room.enter(author)
    room.settled(owner, author)
    time.sleep(1)
    before = author.h()
    room.say(author, "last")
    author.h(at_least=before + 1)
    c.kill()
    until_sees(b, c="unreachable")
    time.sleep(2)
    for member in author, *members:
        entry = inbox.one(w.login(1, member.account))
        assert (entry.words, entry.unread) == ("last", int(member is not author))
        assert entry.message.attrib.keys() <= {"from", "to", "id", "type", "{%s}lang" % NS.XML}


def test_a_write_that_arrives_after_the_takeover_is_refused(world):
    """Within the backend's own timeout, so only the end of the lease can refuse it."""
    def store(c, note):
        c.send("<iq type='set' id='w'><query xmlns='jabber:iq:private'><n xmlns='urn:test'>%s</n></query>"
               "</iq>" % note)

    w = world(3)
    a, b, _ = w.nodes
    alice = w.login(0)
    store(alice, "first")
    alice.answer("w")
    w.proxies[0].when_sent = lambda data: time.sleep(4) if b"stale note" in data else None
    store(alice, "stale note")
    time.sleep(0.2)
    freeze(a.pid)
    until_sees(b, a="unreachable")
    again = w.login(1, alice.account)
    store(again, "newer note")
    again.answer("w")
    time.sleep(5)
    answer = again.iq("get", "<query xmlns='jabber:iq:private'><n xmlns='urn:test'/></query>")
    assert answer[0][0].text == "newer note"


@pytest.mark.heavy
def test_a_refused_connection_is_no_proof_but_a_restart_is(world):
    w = world(3, failover_delay="20s")
    a, b, c = w.nodes
    c.kill()
    time.sleep(10)
    assert states(a)["c"] == "silent"
    began = time.monotonic()
    w.start(2)
    until_sees(a, c="alive")
    b.stop()
    until_sees(a, b="left")
    assert time.monotonic() - began < 5


@pytest.mark.parametrize("count", [2, pytest.param(4, marks=pytest.mark.heavy)])
def test_the_half_that_has_the_database_goes_on(world, count):
    w = world(count)
    first, second = range(count // 2), range(count // 2, count)
    client = w.login(count - 1)
    w.set_database(False, *first, *second)
    w.machines.part(first, True)
    w.until_serving("", within=3)
    w.set_database(True, *second)
    w.until_serving("abcd"[count // 2:count], within=9)       # it reconnects, and waits 4.5 s for the links
    client.ping()


def test_without_the_database_a_majority_pauses_before_a_minority_takes_over(world):
    w = world(3)
    alice, carol = w.login(0), w.login(2)
    w.set_database(False, 0, 1, 2)
    w.stays("abc", 2 * WAIT)
    w.machines.link(2, False)
    until_sees(w.nodes[0], c="unreachable")
    w.set_database(True, 2)
    alice.ping()
    w.until_serving("", within=WAIT)
    w.until_serving("c", within=WAIT + 6)
    carol.ping()
    w.set_database(True, 0, 1)
    w.machines.link(2, True)
    alice.expect_closed()
    w.until_serving("abc", within=20)


@pytest.mark.heavy
def test_with_a_wait_of_zero_only_the_majority_ever_serves(world):
    w = world(3, takeover_wait="0")
    w.set_database(False, 0, 1)
    w.machines.link(2, False)
    w.until_serving("ab", within=3)
    w.stays("ab", 45)


@pytest.mark.heavy
def test_of_three_parts_one_takes_over_after_the_wait(world):
    w = world(3)
    clients = {s.name: w.login(k) for k, s in enumerate(w.nodes)}
    w.machines.link(0, False)
    w.machines.link(1, False)
    w.until_serving("", within=3)
    assert w.until_serving("a", "b", "c", within=WAIT + 2) > WAIT - 1
    winner = w.serving()
    w.stays(winner, 2 * WAIT)
    clients[winner].ping()


def test_nobody_is_taken_over_if_the_database_returns_just_before_the_links(world):
    """With dqlite, one repair of the network brings back both."""
    w = world(3)
    clients = [w.login(k) for k in range(3)]
    w.set_database(False, 0, 1, 2)
    for k in 0, 1:
        w.machines.link(k, False)
    time.sleep(WAIT + 4)
    w.set_database(True, 0, 1, 2)
    w.nodes[0].wait_log("a storage backend answers again")
    time.sleep(1)
    for k in 0, 1:
        w.machines.link(k, True)
    w.until_serving("abc", within=20)
    w.stays("abc", 3)
    assert [count_starts(s) for s in w.nodes] == [1, 1, 1]
    for c in clients:
        c.ping()


def test_a_pause_holds_connections_and_requests(world):
    w = world(3, takeover_wait="30s")
    alice, bob = w.login(0), w.login(1)
    w.machines.link(0, False)
    w.machines.link(1, False)
    w.until_serving("", within=3)
    alice.message(bob.jid, "held")
    a = w.nodes[0]
    for protocols in (), ("http/1.1",):
        with handshake(a, *protocols) as s:
            s.sendall(b"GET /ready HTTP/1.1\r\nHost: meerkat.test\r\n\r\n")
            assert s.recv(4096).startswith(b"HTTP/1.1 503")
    with handshake(a) as s:
        s.sendall(header(a))
        assert s.recv(4096) == b""
    with Api(a.http) as api, context(a, ["xmpp-client"]).wrap_socket(
            dial(a), server_hostname=a.domain, do_handshake_on_connect=False) as client:
        client.settimeout(1)
        with pytest.raises(TimeoutError):
            client.do_handshake()
        api.http.send("GET /.well-known/host-meta HTTP/1.1\r\nHost: meerkat.test\r\n\r\n")
        assert select.select([api.http.sock, client], [], [], 4)[0] == []
        w.machines.link(0, True)
        w.machines.link(1, True)
        assert api.http.answer().status == 200
        client.settimeout(30)
        client.do_handshake()
        client.sendall(header(a))
        assert b"<stream:stream" in client.recv(4096)
    expect_chat(bob, "held")
    assert not any(RESTARTS in s.log() for s in w.nodes)


@pytest.mark.heavy
def test_a_session_that_fails_over_after_a_long_pause_gets_everything_once(world):
    """Its node confirms a room's message and an event, and is killed before its replica has them."""
    w = world(3, takeover_wait="30s", session_copies=True)
    a, b, c = w.nodes
    replicated_on_a = next(account for account in iter(a.account, None) if where(a, account.jid) == "a")
    witch, desk = w.login(1, with_acks=False), w.login(2, replicated_on_a)
    witch.nick, desk.nick = "witch", "desk"
    a.ctl("roster", "subscription", witch.bare, desk.bare, "both")
    room, mood = room_at(b), Node(witch.bare, "urn:test:mood")
    room.create(witch)
    room.enter(desk)
    room.settled(witch, desk)
    ok(mood.create(witch, max_items=10))
    ok(mood.publish(witch, "before"))
    Stage.announce(desk, mood.node)
    mood.next(desk)
    ok(mood.publish(witch, "old"))
    mood.next(desk)
    room.said(witch, "old", desk)
    desk.send("<inactive xmlns='urn:xmpp:csi:0'/>")
    desk.ping()
    ok(mood.publish(witch, "held"))
    time.sleep(0.5)
    w.machines.link(0, False)
    ok(mood.publish(witch, "new"))
    room.say(witch, "new")
    time.sleep(0.5)
    c.kill()
    w.until_serving("", within=3)
    w.stays("", 15)
    w.machines.link(0, True)
    until_sees(a, c="unreachable")
    time.sleep(5)
    with w.machines.inside(0):
        again = w.sm(desk.account, server=a).authenticate()
    again.is_(again.resume_of(desk), "resumed")
    time.sleep(10)
    got = again.barrier()
    events = [items(e)[0][0] for e in got if child(e, "event", EVENT) is not None]
    assert (bodies([e for e in got if room.is_mine(e)]), events) == (["new"], ["held", "new"])


def test_catching_up_repeats_neither_a_purge_nor_events_that_were_in_a_backlog(world):
    def read_events(client):
        got = []
        with contextlib.suppress(Timeout):
            while True:
                event = child(client.until(lambda e: child(e, "event", EVENT) is not None, 0.3), "event")
                got.append("purge" if name(event[0]) == "purge" else event[0][0].get("id"))
        return got

    w = world(3, session_copies=True)
    a, _, c = w.nodes
    c.config["host_types"]["people"]["plugins"]["sm"]["max_unacked"] = 10
    c.write_config()
    c.ctl("reload")
    witch, quick, slow = w.login(1, with_acks=False), w.login(2), w.login(2)
    news, log = Node(witch.bare, "urn:test:news"), Node(witch.bare, "urn:test:log")
    for client, node in (quick, news), (slow, log):
        a.ctl("roster", "subscription", witch.bare, client.bare, "both")
        ok(node.create(witch, max_items=100))
        Stage.announce(client, node.node)
        client.ping()
    ok(news.publish(witch, "same"))
    ok(news.do(witch, "purge", xmlns=OWNER))
    ok(news.publish(witch, "same"))
    slow.answers, entries = False, list(map(str, range(30)))
    for entry in entries:
        ok(log.publish(witch, entry))
    got = {client: read_events(client) for client in (quick, slow)}
    first = len(got[slow])
    slow.ack()
    got[slow] += read_events(slow)
    assert first < len(got[slow]) < len(entries)
    c.kill()
    until_sees(a, c="unreachable")
    with w.machines.inside(0):
        resumed = {old: w.sm(old.account, server=a).authenticate() for old in got}
    for old, client in resumed.items():
        client.is_(client.resume_of(old), "resumed")
    for old, client in 20 * list(resumed.items()):
        got[old] += read_events(client)
    assert (got[quick], got[slow]) == (["same", "purge", "same"], entries)


@pytest.mark.heavy
def test_nobody_is_disconnected_if_all_stall_together(world):
    w = world(3)
    alice, bob = w.login(0), w.login(1)
    for s in w.nodes:
        freeze(s.pid)
    time.sleep(3 * WAIT)
    for s in w.nodes:
        thaw(s.pid)
    send_acknowledged(alice, bob.jid, "after the stall")
    expect_chat(bob, "after the stall")
    w.stays("abc", 3)


@pytest.mark.parametrize("command", ["suspend", "resume", "password"])
def test_a_command_returns_when_a_node_behind_a_broken_link_has_its_change(world, command):
    w = world(3)
    a, b = w.nodes[0], w.nodes[1]
    ann = a.account()

    def may_log_in():
        with w.machines.inside(1), b.client(ann) as c, contextlib.suppress(AuthFailed):
            return bool(c.start().scram())
        return False

    assert may_log_in()
    if command == "resume":
        a.command("account suspend", jid=ann.jid)
    w.machines.way(0, 1, up=False)
    more = {"password": "another secret"} if command == "password" else {}
    assert "warning" not in a.command("account " + command, jid=ann.jid, **more)
    assert may_log_in() == (command == "resume")


def test_the_operator_ends_the_wait(world):
    w = world(3, takeover_wait="0")
    a, b, c = w.nodes
    assert "reaches all members" in a.request("cluster takeover")["error"]
    alice = w.login(0)
    b.kill()
    c.kill()
    w.until_serving("", within=3)
    assert a.ctl("cluster", "takeover").stdout == "taking over from b, c\n"
    w.until_serving("a", within=1)
    alice.ping()


@pytest.mark.heavy
def test_a_cold_start_waits_only_for_members_that_may_run(world):
    w = world(3)
    a, b, c = w.nodes
    for s in w.nodes:
        s.kill()
    began = time.monotonic()
    w.start(0)
    w.until_serving("a", within=2 * WAIT)
    assert time.monotonic() - began > WAIT
    w.start(1)
    # Only a and b are members now. c can't tell their crash from a split.
    a.kill()
    b.kill()
    shutil.rmtree(c.path("data"))
    c.config["cluster"]["takeover_wait"] = "0"
    w.start(2)
    c.wait_log("waits to become a member of the cluster.*unreachable=.?a, b")
    w.stays("", 2 * WAIT)
    c.ctl("cluster", "takeover")
    w.until_serving("c", within=2)
    c.stop()
    began = time.monotonic()
    w.start(0)
    assert w.serving() == "a" and time.monotonic() - began < 2


def expect_service(w, sender, recipient):
    """On the first node, which has the sender's credentials in its cache."""
    with Api(w.nodes[0].http) as api:
        assert api("GET", "/ready")[0] == 200
    w.login(0, sender.account).close()
    send_acknowledged(sender, recipient.jid, "still here")
    expect_chat(recipient, "still here")


def acquainted(w):
    time.sleep(1)
    alice, bob = w.login(0), w.login(1)
    expect_service(w, alice, bob)
    return alice, bob


def test_by_default_the_majority_outlasts_a_failover_of_the_database(world):
    w = world(3, {"sm": {"ack_timeout": "1h"}}, takeover_wait=DEFAULT)
    alice, bob = acquainted(w)
    w.set_database(False, 0, 1, 2)
    w.nodes[2].kill()
    time.sleep(175)
    expect_service(w, alice, bob)
    w.until_serving("", within=6)
    w.nodes[0].ctl("cluster", "takeover")
    w.until_serving("ab", within=1)


@pytest.mark.parametrize("downtime", [0, 2 * WAIT])
def test_a_node_that_returns_without_the_database_lets_the_majority_go_on(world, downtime):
    w = world(3, max_isolation="%ds" % WAIT)
    alice, bob = acquainted(w)
    w.set_database(False, 0, 1, 2)
    w.nodes[2].kill()
    time.sleep(downtime)
    w.start(2, wait=False)
    time.sleep(4 * WAIT)
    expect_service(w, alice, bob)
    w.machines.link(2, False)
    time.sleep(WAIT)
    assert not serves(w.nodes[0])
    w.machines.link(2, True)
    w.set_database(True, 0, 1, 2)
    w.until_serving("abc", within=20)
    alice.ping()


def test_a_node_that_was_lost_long_ago_does_not_limit_logins(world):
    w = world(3, max_isolation="4s")
    w.nodes[2].kill()
    time.sleep(10)
    alice, bob = acquainted(w)
    w.set_database(False, 0, 1)
    time.sleep(10)
    expect_service(w, alice, bob)


def test_the_last_node_releases_its_clients_and_goes_on_waiting(world):
    w = world(3, takeover_wait=DEFAULT)
    alice = w.login(0)
    w.nodes[1].kill()
    w.nodes[2].kill()
    time.sleep(63)
    assert RESTARTS in w.nodes[0].log()
    alice.expect_closed()
    time.sleep(117)
    assert w.serving() == ""
    w.until_serving("a", within=10)


def test_members_that_a_newcomer_has_replaced_write_nothing_and_lose_nothing(world):
    w = world(3)
    a, b, c = w.nodes
    c.stop()
    alice, bob = acquainted(w)
    w.set_database(False, 0, 1)
    w.machines.link(2, False)
    w.start(2)
    w.until_serving("abc", within=3 * WAIT)
    bob.answers = False
    send_acknowledged(alice, bob.bare, "on the old side")
    sent = []

    def delay_the_view(data):
        sent.append(data)
        time.sleep(3 if b"*view" in data else 0)

    w.proxies[0].when_sent = delay_the_view
    w.set_database(True, 0)
    for _ in range(100):
        with contextlib.suppress(OSError):
            alice.send("<iq type='set' id='w'><query xmlns='jabber:iq:private'>"
                       "<n xmlns='urn:test'>stale note</n></query></iq>")
        time.sleep(0.1)
    a.wait_log(RESTARTS)
    assert sent and not any(b"stale note" in data for data in sent)
    w.proxies[0].when_sent = lambda data: None
    w.set_database(True, 1)
    w.machines.link(2, True)
    b.wait_log(RESTARTS)
    w.until_serving("abc", within=30)
    time.sleep(5)
    expect_chat(w.login(2, bob.account), "on the old side")


def test_a_takeover_does_not_wait_for_busy_connections(world):
    """Slow calls of users, and a slow batch of archive rows, hold all connections that they can get."""
    w = world(2)
    a, b = w.nodes
    a.stop()
    a.config["storage"]["backends"]["pgsql"].update(threads=4, connections=4)
    w.start(0)
    w.nodes.agree()
    clients = [w.login(0) for _ in range(6)]
    w.proxies[0].when_sent = lambda data: time.sleep(60 if b"slow" in data else 0)
    b.kill()
    time.sleep(0.8)
    clients[0].message(clients[0].jid, "slow")
    for c in clients[1:]:
        c.send("<iq type='get' id='r'><query xmlns='jabber:iq:private'><n xmlns='urn:slow'/></query></iq>")
    assert seconds_until_lost(a, b) < 2.5


def test_an_upgrade_hands_the_lease_on_during_a_split(world):
    w = world(3)
    a, b, c = w.nodes
    alice, bob = w.login(0), w.login(1)
    starts = count_starts(c)
    w.machines.link(2, False)
    until_sees(a, c="unreachable")
    a.ctl("upgrade")
    w.stays("ab", 4)
    w.machines.link(2, True)
    until_rejoined(c, starts)
    send_acknowledged(alice, bob.jid, "after the upgrade")
    expect_chat(bob, "after the upgrade")
    assert "no lease" not in a.log() + b.log()
    # The new program rejoins as well.
    with w.nodes.lost(a):
        pass
    alice.expect_closed()


@pytest.mark.heavy
def test_a_paused_node_stops_at_once(world):
    w = world(3)
    w.set_database(False, 0)
    w.machines.link(0, False)
    w.until_serving("bc", within=3)
    w.nodes[0].stop(timeout=1)
    assert "stopped without a lease" in w.nodes[0].log()

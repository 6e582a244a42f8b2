"""Storage in dqlite: one server, and clusters with no other database (docs/cluster/cluster-setup.md)."""

import contextlib
import glob
import os
import re
import select
import shutil
import signal
import socket
import struct
import subprocess
import threading
import time

import pytest

import mk
from mk import AuthFailed, database, name
from mk.dqlite import Cluster, ctl, eventually, roles, storage
from mk.nodes import Nodes, count_starts, until_rejoined, until_sees
from mk.process import freeze, kill_and_wait, named, pidfd_open, thaw
from mk.server import DOMAIN
from mk.sm import SmClient
from mk.split import Machines

pytestmark = pytest.mark.outside("starts dqlite")

ROSTER = "jabber:iq:roster"
ROOMY = {"host_types": {"people": {"plugins": {"roster": {"max_items": 100000, "max_name": 20000},
                                               "offline": {"max_messages": 100000}}}}}
AWAY_SECONDS = float(os.environ.get("MEERKAT_FAULT_SECONDS", "60"))


def add_contact(c, n, label=""):
    item = "<query xmlns='%s'><item jid='c%d@%s' name='%s'/></query>" % (ROSTER, n, DOMAIN, label)
    return c.iq("set", item, timeout=90).get("type") == "result"


def log_in(server, account):
    """As soon as storage answers."""
    deadline = time.monotonic() + 60
    while True:
        c = SmClient(server, account)
        try:
            c.login()
            return c
        except AuthFailed as e:
            c.kill()
            assert "temporary-auth-failure" in str(e) and time.monotonic() < deadline
            time.sleep(0.1)


def contacts(server, account):
    c = log_in(server, account)
    found = mk.to_str(c.iq("get", "<query xmlns='%s'/>" % ROSTER))
    c.close()
    return {int(n) for n in re.findall(r"jid=.c(\d+)@", found)}


def metric(s, key):
    return float(re.search(r"^meerkat_%s(\{.*\})? (\S+)$" % key, s.ctl("metrics").stdout, re.M).group(2))


def helper(s):
    """The process in which the library runs."""
    pid, = (pid for pid, has_ended in named("meerkat-dqlite", s.pid) if not has_ended)
    return pid


class Ledger:
    """A client that adds contacts and writes to an absent user, and notes what was acknowledged."""

    def __init__(self, server):
        self.account, self.absent = server.account(), server.account()
        self.client = log_in(server, self.account)
        self.client.enable()
        self.stored, self.refused, self.sent = set(), 0, 0
        self.longest_wait, self.failure, self.is_going = 0.0, None, True
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        last = time.monotonic()
        try:
            while self.is_going:
                n = self.sent
                self.client.message(self.absent.jid, "text %d" % n, id_="m%d" % n)
                self.sent += 1
                if add_contact(self.client, n):
                    self.stored.add(n)
                    self.longest_wait = max(self.longest_wait, time.monotonic() - last)
                    last = time.monotonic()
                else:
                    self.refused += 1
                    time.sleep(0.1)
                time.sleep(0.02)
        except Exception as e:
            self.failure = e

    def goes_on(self, n=5):
        wanted = len(self.stored) + n
        eventually(lambda: self.failure or len(self.stored) >= wanted)
        assert not self.failure, self.failure

    def stop(self):
        self.is_going = False
        self.thread.join(120)
        self.client.kill()

    def check(self, server):
        """The answer to an IQ also acknowledges the message before it, unless that has come back."""
        assert self.stored <= contacts(server, self.account)
        bounced = {el.get("id") for kind, el in self.client.reader.events
                   if kind == "element" and name(el) == "message" and el.get("type") == "error"}
        missing = {"m%d" % n for n in range(max(self.stored) + 1)} - bounced
        c = log_in(server, self.absent)
        c.send("<presence/>")
        while missing:
            missing.discard(c.until(mk.client.is_message).get("id"))
        c.close()


@pytest.fixture
def cluster():
    c = Cluster(ROOMY)
    yield c
    c.close()


def others(cluster, node):
    return [s for s in cluster.running() if s is not node]


# ---- one server ----------------------------------------------------------------------------

def test_archives_need_a_size_limit(make_server):
    s = make_server({"storage": storage(max_size=0)}, start=False)
    s.write_config()
    p = subprocess.run([os.path.join(s.build, "meerkatd"), "--check", "-c", s.path("meerkat.yml")],
                       capture_output=True, text=True)
    assert p.returncode == 1 and "in memory" in p.stderr and "max_size" in p.stderr


@pytest.mark.heavy
def test_data_moves_from_sqlite_through_upgrade_and_restore_and_back(make_server):
    both = storage()
    both["backends"]["sqlite"] = {}
    s = make_server({"storage": {**both, "default": "sqlite"}})
    account = s.account()

    def add(n):
        with log_in(s, account) as c:
            assert add_contact(c, n)

    def move(source, target):
        s.ctl("storage", "copy", source, target)
        s.config["storage"]["default"] = target
        s.restart()
    add(1)
    move("sqlite", "dqlite")
    assert "is created" not in s.ctl("storage", "plan").stdout
    s.ctl("upgrade")
    add(2)
    s.ctl("backup", s.path("backup"))
    add(3)
    s.ctl("restore", s.path("backup"), "--force")
    assert contacts(s, account) == {1, 2}
    add(4)
    move("dqlite", "sqlite")
    assert contacts(s, account) == {1, 2, 4}


def test_a_full_database_warns_first_and_takes_deletions(make_server):
    s = make_server({**ROOMY, "storage": storage(max_size="1MB")})
    accounts = [s.account() for _ in range(2)]
    c, n = log_in(s, accounts[0]), 0
    while add_contact(c, n, "x" * 16000):
        n += 1
    assert 0 < s.log().index("backend is nearly full") < s.log().index("backend is full")
    assert 1 << 20 <= metric(s, "storage_used_bytes") < 2 << 20
    c.close()
    assert contacts(s, accounts[0]) == set(range(n))
    s.ctl("account", "unregister", accounts[0].jid)
    with log_in(s, accounts[1]) as c:
        assert add_contact(c, 0, "x" * 16000)
    s.account(accounts[0].user)


def test_other_processes_cannot_use_the_socket_of_the_library(make_server):
    s = make_server({"storage": storage()})
    assert os.stat(s.path("data", "dqlite")).st_mode & 0o077 == 0
    held, pid = set(), helper(s)
    for fd in os.listdir("/proc/%d/fd" % pid):
        with contextlib.suppress(FileNotFoundError):
            held.add(os.readlink("/proc/%d/fd/%s" % (pid, fd)))
    with open("/proc/%d/net/unix" % pid) as f:
        names = {row[7] for row in map(str.split, f)
                 if len(row) == 8 and "socket:[%s]" % row[6] in held and row[7].startswith("@")}
    assert len(names) == 1
    with socket.socket(socket.AF_UNIX) as own:
        own.settimeout(30)
        own.connect("\0" + names.pop()[1:])
        assert own.recv(1) == b""


def test_the_library_crashes_without_the_server(make_server):
    s = make_server({**ROOMY, "storage": storage()})
    ledger = Ledger(s)
    for restarts in (1, 2):
        ledger.goes_on()
        kill_and_wait(helper(s))
        ledger.goes_on()
        assert metric(s, "dqlite_restarts_total") == restarts
    ledger.stop()
    assert ledger.refused == 0 and "meerkat-dqlite has ended with signal 9" in s.log()
    ledger.check(s)


@pytest.mark.heavy
def test_a_library_that_hangs_is_restarted(make_server):
    s = make_server({"storage": storage(timeout="2s")})
    account = s.account()
    freeze(helper(s))
    s.wait_log("process is started again.*does not answer", 60)
    with log_in(s, account) as c:
        eventually(lambda: add_contact(c, 1))


def test_the_helper_process_ends_with_its_server_and_not_before(make_server):
    s = make_server({"storage": storage()})
    first = helper(s)
    os.kill(first, signal.SIGTERM)             # as systemd does to all processes of a unit
    account = s.account()
    assert helper(s) == first
    with os.fdopen(pidfd_open(first), "rb", 0) as process:
        kill_and_wait(s.pid)
        ended = select.poll()
        ended.register(process, select.POLLIN)
        assert ended.poll(60000)
    assert contacts(s.restart(hard=True), account) == set()


@pytest.mark.heavy
def test_snapshots_follow_the_size_of_the_log(make_server):
    s = make_server({"storage": storage()})
    pattern = s.path("data", "dqlite", "data", "snapshot-*.meta")
    with log_in(s, s.account()) as c:
        for n in range(270):
            assert add_contact(c, 0, str(n))
        assert not glob.glob(pattern)
        for _ in range(90):
            card = "<vCard xmlns='vcard-temp'><DESC>%s</DESC></vCard>" % os.urandom(50000).hex()
            assert c.iq("set", card).get("type") == "result"
    eventually(lambda: glob.glob(pattern))


def test_join_does_not_hide_the_users_of_a_server(cluster):
    one, two = cluster.machine("one"), cluster.machine("two").start()
    account = two.account()
    token = ctl(one, "cluster", "ca", two.name, two.address)
    assert "has a database of its own" in ctl(two, "cluster", "join", "-", stdin=token, check=False)
    assert not os.path.exists(two.path("conf.d")) and contacts(two, account) == set()


# ---- three nodes ---------------------------------------------------------------------------

def test_three_nodes_survive_the_loss_of_their_leader(cluster):
    one = cluster.machine("one").start()
    early = one.account()
    cluster.join(one).restart()
    leader = cluster.grow(3).leader()
    ledger = Ledger(others(cluster, leader)[0])
    ledger.goes_on()
    leader.kill()
    ledger.goes_on()
    ledger.stop()
    for s in cluster.running():
        assert contacts(s, early) == set()
    ledger.check(cluster.running()[-1])


@pytest.mark.heavy
@pytest.mark.parametrize("how", ["killed", "frozen"])
def test_stress_writes_go_on_within_ten_seconds_of_each_leader(cluster, how):
    cluster.grow(3)
    for _ in range(3):
        leader = cluster.leader()
        ledgers = [Ledger(s) for s in others(cluster, leader)]
        for ledger in ledgers:
            ledger.goes_on(20)
        if how == "killed":
            leader.kill()
        else:
            for s in cluster.servers:
                with open(s.path("conf.d", "tuning.yml"), "w") as f:
                    f.write("cluster: { share_certificates: no }")
                s.ctl("reload")
            freeze(leader.pid)
        try:
            for ledger in ledgers:
                ledger.goes_on(20)
                ledger.stop()
        finally:
            leader.start() if how == "killed" else thaw(leader.pid)
        cluster.settle()
        for ledger in ledgers:
            print("%s: writes waited for %.1f s" % (how, ledger.longest_wait))
            assert ledger.longest_wait < 10 and ledger.refused == 0
            ledger.check(leader)


@pytest.mark.heavy
def test_a_leader_loses_the_lead_during_a_long_answer(cluster):
    leader = cluster.grow(3).leader()
    ledger = Ledger(leader)
    ledger.goes_on()

    def request(kind, body):
        body += bytes(8 - len(body) % 8)
        return struct.pack("<II", len(body) // 8, kind) + body
    # As the new process of an upgrade does (storage/dqlite/wire.h), but the rows are not read.
    sql = b"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000000) SELECT i FROM n"
    with socket.socket(socket.AF_UNIX) as reader:
        reader.connect(leader.path("data", "dqlite", "socket"))
        reader.sendall(struct.pack("<BQ", 3, 1) + request(3, b"meerkat" + bytes(9)) +
                       request(9, bytes(8) + sql))
        assert len(reader.recv(8192, socket.MSG_WAITALL)) == 8192
        silent = [helper(s) for s in others(cluster, leader)]
        for pid in silent:
            freeze(pid)
        try:
            leader.wait_log("can't lose the lead during a long answer", 60)
        finally:
            for pid in silent:
                thaw(pid)
    ledger.goes_on()
    ledger.stop()
    ledger.check(leader)


@pytest.mark.heavy
def test_all_nodes_are_killed_under_load(cluster):
    ledgers = [Ledger(s) for s in cluster.grow(3).servers]
    for ledger in ledgers:
        ledger.goes_on(100)
    for s in cluster.servers:
        s.kill()
    for ledger in ledgers:
        ledger.stop()
    cluster.start(cluster.servers)
    cluster.settle()
    for ledger in ledgers:
        ledger.check(cluster[0])


@pytest.mark.heavy
def test_each_node_is_upgraded_under_load(cluster):
    ledgers = [Ledger(s) for s in cluster.grow(3).servers]
    for s in [cluster.leader(), *cluster.servers]:
        s.ctl("upgrade")
        for ledger in ledgers:
            ledger.goes_on()
        cluster.settle()
    print("upgrades: writes waited for %.1f s" % max(ledger.longest_wait for ledger in ledgers))
    assert not any(ledger.refused for ledger in ledgers)
    # The new processes hold the copies.
    eventually(lambda: sum(metric(s, "dqlite_is_leader") for s in cluster.servers) == 1)
    cluster.leader().kill()
    for ledger in ledgers:
        ledger.stop()
    cluster.start([s for s in cluster.servers if not s.alive()])
    for ledger in ledgers:
        ledger.check(cluster[0])


@pytest.mark.heavy
@pytest.mark.parametrize("survivor", ["leader", "follower"])
def test_without_a_majority_nothing_is_lost_and_nobody_is_disconnected(cluster, survivor):
    leader = cluster.grow(3).leader()
    alone = leader if survivor == "leader" else others(cluster, leader)[0]
    gone = others(cluster, alone)
    ledger = Ledger(alone)
    ledger.goes_on(20)
    for s in gone:
        s.kill()
    alone.wait_log("the majority of its nodes is gone: 1 of 3 voters answer", 60)
    assert "the majority of its nodes is gone" in alone.ctl("cluster", "status").stdout
    assert metric(alone, "dqlite_has_leader") == 0
    time.sleep(AWAY_SECONDS)
    assert ledger.refused > 0
    cluster.start(gone)
    ledger.goes_on(20)
    ledger.stop()
    ledger.check(gone[0])
    assert "I/O error" not in alone.log()


@pytest.fixture
def machines():
    try:
        made = Machines(3)
    except OSError as e:
        pytest.skip(str(e))
    yield made
    made.close()


@pytest.mark.heavy
def test_the_side_with_most_voters_goes_on_and_a_paused_node_votes(machines, cluster):
    def on(s):
        return machines.inside(cluster.servers.index(s))

    for k, node in enumerate(("one", "two", "three")):
        s = cluster.machine(node)
        s.address = "%s:5290" % machines.address(k)
        cluster.join(s).after_kill = lambda: None
        with open(s.path("conf.d", "tuning.yml"), "w") as f:
            f.write("cluster: { patience: 3, share_certificates: no }")
        with on(s):
            s.start()
    for cuts_leader in True, False:
        cluster.settle()
        lost = cluster.leader() if cuts_leader else others(cluster, cluster.leader())[0]
        winner, starts, ledgers = others(cluster, lost)[0], count_starts(lost), []
        for s in lost, winner:
            with on(s):
                ledgers.append(Ledger(s))
            ledgers[-1].goes_on()
        machines.link(cluster.servers.index(lost), False)
        until_sees(winner, **{lost.name: "unreachable"})
        assert metric(lost, "cluster_paused") == 1
        ledgers[1].goes_on()
        machines.link(cluster.servers.index(lost), True)
        until_rejoined(lost, starts)
        for ledger in ledgers:
            ledger.stop()
            with on(lost):
                ledger.check(lost)

    cluster.settle()
    paused, second, third = cluster
    with on(paused):
        c = log_in(paused, paused.account())
    second.kill()
    third.kill()
    eventually(lambda: metric(paused, "cluster_paused") == 1)
    with on(second):
        second.start()
    eventually(lambda: add_contact(c, 1))
    c.close()


@pytest.mark.heavy
def test_nodes_stand_by_step_in_leave_and_are_replaced():
    cluster = Cluster(ROOMY, snapshot_every=16, election_timeout="1s")
    try:
        one, two, three = cluster.grow(3).servers
        ledger = Ledger(three)
        ledger.goes_on(50)                     # so that the next node needs a snapshot
        four = cluster.grow(4)[3]
        assert roles(three)["standbys"] == {"four"}
        two.kill()
        eventually(lambda: roles(three)["standbys"] == {"two"})
        three.ctl("cluster", "forget", "two")
        cluster.settle()

        four.kill()
        assert "would lose its majority" in one.ctl("cluster", "leave", check=False).stderr
        cluster.join(cluster.machine("four"), three).start()
        cluster.settle()

        one.ctl("cluster", "leave")
        one.process.wait(60)
        one.stop()
        assert not os.path.exists(one.path("data", "dqlite", "data"))
        cluster.settle()
        assert "needs three voters" in three.ctl("cluster", "status").stdout
        ledger.goes_on()
        ledger.stop()
        ledger.check(cluster[-1])
    finally:
        cluster.close()


@pytest.mark.heavy
def test_one_node_recovers_and_keeps_old_copies_out(cluster):
    one, two, three = cluster.grow(3).servers
    account = one.account()
    assert "stop it first" in ctl(two, "cluster", "recover", check=False)
    two.stop()
    assert "is running with a copy" in ctl(two, "cluster", "recover", check=False)
    one.kill()
    three.kill()
    assert "Database voters: two\n" in ctl(two, "cluster", "recover")
    assert contacts(two.start(), account) == set()

    three.start(wait=False).wait_log("has another database", 60)
    three.stop()
    for s in (one, three):
        shutil.rmtree(s.path("data", "dqlite"))
        s.start()
    cluster.settle()
    two.kill()
    assert contacts(one, account) == set()


@pytest.mark.heavy
def test_a_cluster_is_rebuilt_from_a_backup(cluster):
    two = cluster.grow(3)[1]
    account = two.account()
    with log_in(two, account) as c:
        assert add_contact(c, 1)
    two.ctl("backup", "--all", two.path("backup"))
    for s in cluster.servers:
        s.kill()
    shutil.rmtree(two.path("data"))
    ctl(two, "restore", two.path("backup"))
    ctl(two, "cluster", "recover")
    two.start()
    three = cluster.join(cluster.machine("three"), two).start()
    cluster.settle()
    assert contacts(three, account) == {1}


def test_a_cluster_that_only_lists_dqlite_starts_and_can_copy_to_it(tmp_path):
    listed = {"storage": {"backends": storage()["backends"]}}
    with contextlib.closing(Nodes(2, listed, db=database.shared(database.KIND))) as nodes:
        a, b = nodes.start()
        a.ctl("account", "unregister", b.account().jid)
        a.ctl("backup", tmp_path / "backup")
        a.ctl("storage", "plan")
        assert "cluster recover" in ctl(a, "storage", "copy", database.KIND, "dqlite", check=False)
        a.stop()
        ctl(a, "cluster", "recover")
        a.start()
        eventually(lambda: roles(b)["leader"])
        b.ctl("storage", "copy", database.KIND, "dqlite", "--only", "roster")

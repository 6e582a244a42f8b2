"""Messages that a node keeps on its disk outside the journal."""

import contextlib
import glob
import shutil
import time

import pytest

from mk import database, sim, text
from mk.backends import until
from mk.nodes import Nodes, count_starts, until_rejoined, until_sees
from mk.process import freeze, thaw
from mk.split import Machines
from support.cluster_replicas import is_chat

pytestmark = pytest.mark.simulated(only=True)

TEXTS = ["one", "two", "three"]


def spool(server):
    return glob.glob(server.path("data", "spool", "*"))


def send(client, to, texts):
    """Returns when the server has acknowledged them."""
    before = client.h()
    for body in texts:
        client.message(to, body)
    client.h(at_least=before + len(texts))


@pytest.fixture
def login(sm):
    def make(server, account=None):
        c = sm(account or server.account(), server=server).login(presence="")
        c.enable()
        return c
    return make


@pytest.fixture
def fetch(connect):
    """fetch(server, account): the texts that a new session gets."""
    def run(server, account):
        time.sleep(3)
        c = connect(account, server=server)
        c.send("<presence/>")
        time.sleep(1)
        got = [text(e, "body") for e in c.barrier() if is_chat(e)]
        c.close()
        return got
    return run


# ---- the replica of a peer's journal ----

@pytest.fixture
def nodes(login):
    """Only the journal of c, and its replica on a, have the messages for `ben`."""
    with contextlib.closing(Nodes(3, db=database.shared("pgsql"), detector=True)) as made:
        made.start().agree()
        made.phone = login(made[2])
        made.phone.answers, made.ben = False, made.phone.account
        send(login(made[2]), made.ben.jid, TEXTS)
        time.sleep(1)
        yield made


@pytest.mark.heavy
def test_the_last_node_has_the_replica_after_its_wait(nodes, fetch):
    a, b, c = nodes
    b.kill(), c.kill()
    time.sleep(150)
    until_rejoined(a, 1)
    assert fetch(a, nodes.ben) == TEXTS
    assert not spool(a)
    assert fetch(c.start(), nodes.ben) == []


@pytest.mark.parametrize("end, after", [("stop", 0), ("stop", 1), ("kill", 1.2)])
def test_a_restart_right_after_the_loss_of_the_owner(nodes, fetch, end, after):
    a, b, c = nodes
    c.kill()
    time.sleep(after)
    getattr(a, end)()
    a.start()
    assert fetch(b, nodes.ben) == TEXTS
    assert not spool(a)


def test_logins_do_not_wait_for_a_backup_node_that_has_restarted(nodes, login):
    a, b, c = nodes
    c.kill()
    time.sleep(1)
    a.stop()
    a.start()
    since = time.monotonic()
    login(b, nodes.ben)
    assert time.monotonic() - since < 1.5


@pytest.mark.heavy
def test_a_replica_is_on_disk_only_while_it_is_needed(nodes, fetch):
    a, b, c = nodes
    a.stop()
    assert not spool(a)
    a.start()
    time.sleep(2)
    freeze(c.pid)
    until(lambda: spool(a), 1.5)
    thaw(c.pid)
    until(lambda: not spool(a), 2)
    c.kill()
    until_sees(a, c="unreachable")
    assert fetch(b, nodes.ben) == TEXTS
    assert not spool(a)


def lose_owner_and_stop(nodes):
    a, b, c = nodes
    c.kill()
    a.stop()
    assert spool(a)
    until_sees(b, c="unreachable")
    return nodes


@pytest.mark.parametrize("has_journal", [True, False])
def test_the_owner_returns_first(nodes, fetch, has_journal):
    a, _, c = lose_owner_and_stop(nodes)
    if not has_journal:
        shutil.rmtree(c.path("data", "journal"))
    assert fetch(c.start(), nodes.ben) == (TEXTS if has_journal else [])
    assert fetch(a.start(), nodes.ben) == ([] if has_journal else TEXTS)
    assert not spool(a)


@pytest.mark.heavy
def test_a_replica_is_obsolete_once_the_owner_has_another_backup_node(nodes, fetch):
    a, b, c = nodes
    freeze(c.pid)
    a.stop()
    thaw(c.pid)
    time.sleep(4)
    c.kill()
    until_sees(b, c="unreachable")
    assert spool(a) and fetch(b, nodes.ben) == TEXTS
    assert fetch(a.start(), nodes.ben) == [] and not spool(a)


@pytest.mark.heavy
def test_the_next_owner_of_a_name_gets_nothing_from_a_replica(nodes, fetch):
    a, b, _ = lose_owner_and_stop(nodes)
    b.command("account unregister", jid=nodes.ben.jid)
    b.command("account register", jid=nodes.ben.jid, password=nodes.ben.password)
    assert fetch(a.start(), nodes.ben) == [] and not spool(a)


def test_a_replica_is_not_replayed_into_a_restored_backup(nodes, fetch, tmp_path):
    nodes[1].ctl("backup", tmp_path / "backup")
    a, b, _ = lose_owner_and_stop(nodes)
    b.ctl("restore", "--force", tmp_path / "backup")
    assert fetch(a.start(), nodes.ben) == [] and not spool(a)


@pytest.mark.heavy
def test_a_damaged_replica_gives_what_can_be_read(nodes, fetch):
    a, _, _ = lose_owner_and_stop(nodes)
    with open(spool(a)[0], "r+b") as f:
        f.seek(-20, 2)
        f.write(b"?")
    assert len(fetch(a.start(), nodes.ben)) == 2 and "is damaged" in a.log()


def test_a_full_disk_blocks_no_stop(nodes):
    a, _, c = nodes
    c.kill()
    sim.break_disk(a.path("data"), sim.Disk.FULL)
    began = time.monotonic()
    a.stop()
    sim.repair_disk(a.path("data"))
    assert time.monotonic() - began < 4 and "journal can't be saved" in a.log()


# ---- records that are kept while the database may be a former primary ----

def set_open(is_open, *proxies):
    for proxy in proxies:
        proxy.refuse = not is_open
        if not is_open:
            proxy.cut()


class Zones:
    """Node a is in the zone of the primary `old`, and b in that of the standby `new`."""

    def __init__(self, stack, databases, changes=None):
        def closing(thing):
            return stack.enter_context(contextlib.closing(thing))

        self.old, self.new = databases
        self.machines = closing(Machines(2))
        proxies = [[closing(database.Proxy(db)) for db in databases] for _ in range(2)]
        self.nodes = closing(Nodes(2, changes, db=self.old, detector=True))
        self.a, self.b = self.nodes
        for s, (s.to_old, s.to_new) in zip(self.nodes, proxies):
            s.config["storage"].update(default="pgsql", backends={"pgsql": self.old.settings_for(
                self.nodes.schema, host="%s, %s" % (s.to_old.host, s.to_new.host))})
            set_open(False, s.to_new)
        self.machines.start(self.nodes)
        self.anna, self.ben, self.cleo = (self.a.account() for _ in range(3))
        self.new.become_copy_of(self.old)
        time.sleep(3)

    def cut(self):
        """Afterwards each node serves from its own database."""
        self.machines.link(0, False)
        set_open(False, self.b.to_old)
        set_open(True, self.b.to_new)
        until_sees(self.a, b="unreachable")
        until_sees(self.b, a="unreachable")

    def mend(self):
        began = time.monotonic()
        self.machines.link(0, True)
        set_open(True, self.a.to_new, self.b.to_old)
        until_sees(self.b, a="alive")
        assert time.monotonic() - began < 30

    def start_a(self):
        with self.machines.inside(0):
            return self.a.start()


@pytest.fixture(scope="module")
def databases():
    with contextlib.closing(database.of("pgsql")) as old, contextlib.closing(database.of("pgsql")) as new:
        yield old, new


@pytest.fixture
def zones(databases, login):
    """zones(): after the cut, the former primary has stored messages for Ben."""
    def make(changes=None, texts=TEXTS):
        z = Zones(stack, databases, changes)
        z.cut()
        z.sender = login(z.a, z.anna)
        for body in texts:
            send(z.sender, z.ben.jid, [body])
        time.sleep(2)
        return z

    with contextlib.ExitStack() as stack:
        yield make


def test_the_side_of_a_former_primary_joins_and_replays_what_is_not_erased(zones, fetch):
    z = zones({"host_types": {"people": {"plugins": {"mam": {}}}}})
    send(z.sender, z.cleo.jid, ["erased"])
    time.sleep(1)
    z.a.command("account unregister", jid=z.cleo.jid)
    assert "keeps copies of messages" in z.a.ctl("check", "--local", check=False).stdout
    send(z.sender, z.ben.jid, ["last"])
    z.mend()
    assert fetch(z.b, z.ben) == TEXTS + ["last"] and fetch(z.b, z.cleo) == []
    assert (count_starts(z.a), count_starts(z.b)) == (2, 1)
    assert not spool(z.a) and not spool(z.b)


@pytest.mark.heavy
def test_kept_records_outlast_a_crash_and_an_upgrade(zones, login, fetch):
    z = zones({"cluster": {"copies": False}})
    z.a.kill()
    send(login(z.start_a(), z.anna), z.ben.jid, ["later"])
    z.a.ctl("upgrade")
    time.sleep(2)
    z.mend()
    assert fetch(z.b, z.ben) == TEXTS + ["later"]


@pytest.mark.heavy
def test_a_node_whose_former_primary_is_stopped_replays_too(zones, fetch):
    z = zones()
    set_open(False, z.a.to_old)
    z.mend()
    assert fetch(z.b, z.ben) == TEXTS


def test_at_the_limit_the_oldest_go_and_the_right_side_repeats_nothing(zones, login, fetch):
    texts = ["%d %s" % (k, "x" * 8000) for k in range(48)]
    z = zones({"storage": {"journal": {"max": "2MB", "segment": "256KB"}}}, texts)
    assert "the limit is reached" in z.a.log()
    send(login(z.b, z.anna), z.cleo.jid, ["once"])
    assert fetch(z.b, z.cleo) == ["once"] and spool(z.b)
    z.mend()
    until(lambda: not spool(z.a) and not spool(z.b), 30)
    got = fetch(z.b, z.ben)
    assert 24 <= len(got) <= 32 and got == texts[-len(got):]
    assert fetch(z.b, z.cleo) == []


@pytest.mark.heavy
@pytest.mark.parametrize("tool", ["meerkatctl", "the database's"])
def test_kept_records_are_not_replayed_into_a_restored_backup(zones, fetch, tmp_path, tool):
    z = zones()
    z.a.stop()
    assert spool(z.a)
    if tool == "meerkatctl":
        z.b.ctl("backup", tmp_path / "backup")
        z.b.ctl("restore", "--force", tmp_path / "backup")
        z.b.stop()
        set_open(True, z.a.to_new)
    else:
        z.b.stop()
        z.old.become_copy_of(z.new)
    assert fetch(z.start_a(), z.ben) == []

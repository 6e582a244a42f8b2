"""Messages that a node keeps on its disk outside the journal."""

import contextlib
import glob
import shutil
import time

import pytest

from mk import database, sim, text
from mk.backends import until
from mk.nodes import Nodes, until_rejoined, until_sees
from mk.process import freeze, thaw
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

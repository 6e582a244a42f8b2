"""The disk of the data folder is full (docs/trouble/durability.md)."""

import contextlib
import os
import shutil
import subprocess
import time

import pytest

import mk
from mk.dqlite import eventually
from mk.nodes import Nodes
import support.upload
from support.backup import small_disk  # noqa: F401
from support.mam import all_bodies, set_quota, talk

pytestmark = [pytest.mark.real_time("mounts a file system"),
              mk.without("inbox", "events", why="their copies of large messages only take time")]

LARGE = "x" * 60000
MESSAGES = 170               # more than the WAL and the reserve hold


def take_all_space(folder):
    free = os.statvfs(folder)
    with open(os.path.join(folder, "filler"), "ab") as file:
        if free.f_bavail:
            os.posix_fallocate(file.fileno(), file.tell(), free.f_bavail * free.f_bsize)


def chat(server, connect, n, text):
    """Every message goes through the journal, and is archived."""
    with connect(server.cleo, server=server, presence="") as a, \
            connect(server.dora, server=server, presence="") as b:
        a.send("<enable xmlns='urn:xmpp:sm:3'/>")
        a.until(lambda e: mk.name(e) == "enabled")
        for _ in range(n):
            talk(a, b, 1, text)


def archived(server, connect, account):
    with connect(account, server=server) as client:
        return all_bodies(client)


def with_archive(server, connect, messages):
    server.anna, server.bert, server.cleo, server.dora = (server.account() for _ in range(4))
    with connect(server.anna, server=server, presence="") as a, \
            connect(server.bert, server=server, presence="") as b:
        for _ in range(messages):
            talk(a, b, 1, LARGE)
    return server


@pytest.fixture
def on_small_disk(small_disk, make_server, tmp_path):  # noqa: F811
    server = make_server({
        "server": {"data_dir": small_disk.folder + "/data", "workers": 1},
        "host_types": {"people": {"plugins": {"upload": {"url": "https://@HOST@:5281"},
                                              "mam": {"search": False}}}}}, start=False)
    server.config["storage"] = {
        "default": "sqlite", "journal": {"segment": "4MB"}, "append_wait": "0", "archive_wait": "0",
        "backends": {"sqlite": {}, "other": {"plugin": "sqlite", "file": str(tmp_path / "other.db")}}}
    server.http, server.disk = server.add_http(), small_disk.folder
    return server.start()


@pytest.mark.parametrize("end, command", [("stop", "mam purge %s 0"), ("kill", "account unregister %s"),
                                          (None, "storage erase %s")])
def test_the_server_starts_frees_space_and_recovers(on_small_disk, connect, end, command):
    s = with_archive(on_small_disk, connect, MESSAGES)
    s.ctl("backup", s.path("before"))
    if end:
        getattr(s, end)()
    take_all_space(s.disk)
    if end:
        s.start()
        take_all_space(s.disk)
    # The sender first, whose rows hold the texts for both.
    for account in (s.anna, s.bert):
        s.ctl(*(command % account.jid).split())
    chat(s, connect, 60, LARGE)
    assert len(archived(s, connect, s.dora)) == 60


@pytest.mark.parametrize("max_rewrite", ["256MB", "0"], ids=["no room for a rewrite", "too large for one"])
def test_a_purge_gives_the_space_back_to_the_disk(on_small_disk, connect, max_rewrite):
    s = with_archive(on_small_disk, connect, 2 * MESSAGES)
    chat(s, connect, 100, LARGE)
    s.config["storage"]["backends"]["sqlite"]["max_rewrite"] = max_rewrite
    s.restart()
    take_all_space(s.disk)
    for account in (s.anna, s.bert):
        s.ctl("mam", "purge", account.jid, "0")
    eventually(lambda: shutil.disk_usage(s.disk).free > 8 << 20)
    # New rows go into the holes, for as long as the disk has room.
    s.restart()
    chat(s, connect, 60, LARGE)
    assert len(archived(s, connect, s.dora)) == 160
    take_all_space(s.disk)
    chat(s, connect, 40, LARGE)
    s.kill()
    os.unlink(s.disk + "/filler")
    s.start()
    assert len(archived(s, connect, s.dora)) == 200
    s.ctl("backup", s.path("after"))
    assert "damaged" not in s.log()


def test_a_lower_quota_is_applied(on_small_disk, connect):
    s = with_archive(on_small_disk, connect, MESSAGES)
    s.restart()
    take_all_space(s.disk)
    set_quota(s, 5)
    eventually(lambda: s.ctl_json("mam", "info", s.anna.jid)[0]["messages"] == 5)


def test_data_leaves_a_full_disk_and_messages_wait(on_small_disk, make_server, connect):
    s = with_archive(on_small_disk, connect, 1)
    to, url = support.upload.slot(connect(s.anna, server=s))
    assert support.upload.put(s, to, b"hello").status == 201
    s.stop()
    take_all_space(s.disk)
    s.start()
    chat(s, connect, 60, LARGE[:40000])
    s.wait_log("a storage backend is full")
    assert "the database is full" in s.ctl("backup", s.path("backup"), check=False).stderr
    s.ctl("upload", "clean")
    s.ctl("upload", "remove", "https://%s:5281%s" % (s.anna.domain, url))
    s.ctl("storage", "copy", "sqlite", "other")
    assert "rows are erased, but" in s.ctl("storage", "erase", s.bert.jid, check=False).stderr
    assert "the account is removed" in s.ctl("account", "unregister", s.anna.jid, check=False).stderr
    s.restart(hard=True)
    os.unlink(s.disk + "/filler")
    eventually(lambda: not any(row["queued"] for row in s.ctl_json("storage", "status")))
    other = make_server()
    other.ctl("restore", s.path("backup.incomplete"))
    assert len(archived(s, connect, s.dora)) == len(archived(other, connect, s.dora)) == 60


def test_the_journal_uses_what_is_left_of_its_reserve(on_small_disk, connect):
    s = with_archive(on_small_disk, connect, 1)
    s.stop()
    reserve = s.disk + "/data/journal.reserve"
    os.truncate(reserve, 0)
    subprocess.run(["fallocate", "--keep-size", "--length", "900K", reserve], check=True)
    take_all_space(s.disk)
    s.start()
    assert any(os.path.getsize(f) > 500 << 10 for f in os.scandir(s.disk + "/data/journal"))
    chat(s, connect, 5, LARGE)


def test_the_server_starts_without_room_for_a_journal(on_small_disk, connect):
    s = with_archive(on_small_disk, connect, 1)
    s.stop()
    os.unlink(s.disk + "/data/journal.reserve")
    take_all_space(s.disk)
    s.start()
    s.wait_log("a journal file can't be made")
    s.restart()
    assert s.ctl_json("mam", "purge", s.bert.jid, 0)[0]["removed"] == 1
    os.unlink(s.disk + "/filler")
    eventually(lambda: any(os.path.getsize(f) for f in os.scandir(s.disk + "/data/journal")))
    chat(s, connect, 1, "again")
    assert archived(s, connect, s.dora) == ["again0"]


@pytest.mark.simulated(only=True)
def test_a_purge_needs_no_new_block(make_server, connect):
    """This disk stays full whatever is freed, as when another program takes it at once."""
    s = with_archive(make_server({"storage": {"default": "sqlite", "archive_wait": "0"}}), connect, 90)
    s.restart()
    mk.sim.break_disk(s.path("data"), mk.sim.Disk.FULL)
    chat(s, connect, 3, LARGE)
    s.wait_log("a storage backend is full")
    for account in (s.bert, s.anna):
        assert s.ctl_json("mam", "purge", account.jid, 0)[0]["removed"] == 90
    time.sleep(5)
    assert os.path.getsize(s.path("data", "meerkat.db")) < 4 << 20
    s.ctl("mam", "purge", s.anna.jid, 0)
    assert mk.sim.repair_disk(s.path("data")) > 0
    time.sleep(5)
    assert len(archived(s, connect, s.dora)) == 3


def test_a_node_of_a_cluster_starts(small_disk):  # noqa: F811
    with contextlib.closing(Nodes(1, {"server": {"data_dir": small_disk.folder + "/data"}})) as nodes:
        nodes.start()
        nodes[0].stop()
        take_all_space(small_disk.folder)
        nodes[0].start()
        nodes[0].ctl("account", "unregister", nodes[0].account().jid)

"""A cluster keeps each uploaded file on two nodes (docs/chat/files.md, "Files in a cluster")."""

import contextlib
import glob
import os
import random
import shutil
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import pytest

from mk.backends import until
from mk.nodes import Nodes, until_sees
from mk.process import freeze, thaw
from support.backup import small_disk  # noqa: F401
from support.upload import files_of, get, share

waits = pytest.mark.simulated(only=True)


def configure(s: Any, **settings: Any) -> Any:
    s.http = s.add_http()
    s.config["host_types"]["people"]["plugins"]["upload"] = {"url": "https://@HOST@:5281", **settings}
    return s


@contextlib.contextmanager
def cluster(count: int = 3, **settings: Any) -> Iterator[Any]:
    with contextlib.closing(Nodes(count)) as nodes:
        for s in nodes:
            configure(s, **settings)
        yield nodes.start()


@pytest.fixture
def nodes() -> Iterator[Any]:
    with cluster() as made:
        yield made


def findings(s: Any) -> str:
    return " ".join(r["finding"] for r in s.command("check")["rows"] if r["check"] == "upload")


def until_safe(s: Any, seconds: float = 30) -> None:
    until(lambda: "files with one copy: 0 of" in findings(s) or time.sleep(2), seconds)


def holders(servers: Any, content: bytes) -> list[Any]:
    def has(path: str) -> bool:
        with open(path, "rb") as f:
            return f.read() == content

    return [s for s in servers if any(map(has, glob.glob(s.path("data", "upload", "*", "*", "?" * 16))))]


def wipe(s: Any) -> None:
    s.kill()
    shutil.rmtree(s.path("data"))


def test_an_upload_is_on_two_nodes_when_it_is_confirmed(nodes: Any) -> None:
    a, b, c = nodes
    files = {}
    for size in 1, 131072, 131073, 1000000:
        content = os.urandom(size)
        files[share(a, content)] = content
        assert len(holders(nodes, content)) == 2
    assert "files with one copy: 0 of 4" in findings(b)
    wipe(a)
    assert all(get(s, link).body == content for s in (b, c) for link, content in files.items())
    assert "files with one copy: 4 of 4" in findings(b)


@waits
def test_an_upload_does_not_wait_long_for_a_second_node() -> None:
    with cluster(2) as (a, b):
        freeze(b.pid)
        began = time.monotonic()
        try:
            link = share(a, b"alone")
        finally:
            thaw(b.pid)
        assert time.monotonic() - began < 6 and get(a, link).body == b"alone"
        until_safe(a)


def test_a_node_with_an_empty_disk_is_no_copy() -> None:
    with cluster(2) as nodes:
        a, b = nodes
        share(a, b"12345")
        b.config["host_types"]["people"]["plugins"]["upload"]["keep_free"] = "1000000GB"
        wipe(b)
        b.start()
        nodes.meet()
        assert "files with one copy: 1 of 1" in findings(a)
        until(lambda: any("no second node has taken 1 of" in r["finding"] for s in nodes
                          for r in s.command("check", local=True)["rows"]) or time.sleep(2), 60)
        assert "only copy" in a.ctl("cluster", "drain").stderr


@waits
def test_a_restart_makes_no_copies_but_a_long_absence_does(nodes: Any) -> None:
    a, b, c = nodes
    for k in range(6):
        share(c, b"%d" % k)
    c.ctl("cluster", "drain")
    c.stop()
    time.sleep(240)
    assert len(files_of(a) + files_of(b)) == 6
    time.sleep(70)
    assert len(files_of(a) + files_of(b)) == 12
    c.start()
    time.sleep(10)
    assert len(files_of(a) + files_of(b) + files_of(c)) == 18


@waits
def test_the_files_of_a_single_server_are_copied_at_a_bounded_rate() -> None:
    with contextlib.closing(Nodes(2)) as nodes:
        a, b = map(configure, nodes)
        settings = a.config.pop("cluster")
        a.start()
        links = [share(a, b"%d" % k) for k in range(120)]
        a.config["cluster"] = settings
        a.restart()
        b.start()
        nodes.meet()
        assert get(b, links[-1]).body == b"119"
        until(lambda: files_of(b))
        time.sleep(1)
        assert len(files_of(b)) <= 100
        until_safe(a)
        assert len(files_of(b)) == 120


@pytest.mark.real_time("starts mount")
def test_late_copies_stop_at_80_percent(small_disk: Any) -> None:  # noqa: F811
    with contextlib.closing(Nodes(2)) as nodes:
        a, b = configure(nodes[0]), configure(nodes[1], dir=small_disk.folder + "/files")
        a.start()
        for _ in range(6):
            share(a, bytes(10 << 20))
        b.start()
        until(lambda: "no second node takes" in a.log() + b.log(), 60)
        assert len(glob.glob(small_disk.folder + "/files/*/*/*")) == 5
        assert "files with one copy: 1 of 6" in findings(a)


def test_a_shared_folder_gets_no_copies(tmp_path: Any) -> None:
    with cluster(2, dir=str(tmp_path / "files")) as (a, b):
        link = share(a, b"12345")
        (file,) = tmp_path.glob("files/*/*/*")
        before = file.stat().st_ino
        assert "files with one copy: 0 of 1" in findings(b)
        assert [f.stat().st_ino for f in tmp_path.glob("files/*/*/*")] == [before]
        b.ctl("upload", "remove", link)
        assert not file.exists()


def test_a_deletion_reaches_all_copies(nodes: Any) -> None:
    def removals() -> str:
        return str(nodes.db.psql("SELECT count(*) FROM upload_removal", schema=nodes.schema))

    a = nodes[0]
    for s in nodes:
        s.ctl("upload", "remove", share(a, b"at once"))
        assert holders(nodes, b"at once") == []
    assert removals() == "0"
    removed, expired = share(a, b"removed"), share(a, b"expired")
    away = [s for s in nodes if s is not a]
    for s in away:
        s.stop()
    a.ctl("upload", "remove", removed)
    nodes.db.psql("UPDATE upload_file SET expires = 1", schema=nodes.schema)
    a.ctl("upload", "clean")
    assert files_of(a) == []
    for s in away:
        s.start()
    nodes.meet()
    assert [get(s, link).status for s in away for link in (removed, expired)] == [404] * 4
    a.ctl("upload", "clean")
    assert [files_of(s) for s in nodes] == [[]] * 3
    assert removals() == "0" and a.ctl_json("upload", "list", a.domain) == []


class Ledger:
    """Each file that was confirmed, and each that was deleted."""

    def __init__(self, nodes: Any, seed: int) -> None:
        self.nodes, self.rng = nodes, random.Random(seed)
        self.kept: dict[str, bytes] = {}
        self.deleted: dict[str, bytes] = {}

    def up(self) -> list[Any]:
        return [s for s in self.nodes if s.alive()]

    def work(self) -> None:
        for _ in range(6):
            content = self.rng.randbytes(self.rng.choice([20, 5000, 300000]))
            self.kept[share(self.rng.choice(self.up()), content)] = content
        link = self.rng.choice(list(self.kept))
        self.rng.choice(self.up()).ctl("upload", "remove", link)
        self.deleted[link] = self.kept.pop(link)

    def check_links(self) -> None:
        for s in self.up():
            assert [link for link, content in self.kept.items() if get(s, link).body != content] == []
            assert {get(s, link).status for link in self.deleted} == {404}

    def check_disks(self) -> None:
        until_safe(self.rng.choice(self.up()))
        self.up()[0].ctl("upload", "clean")
        assert all(len(holders(self.up(), content)) >= 2 for content in self.kept.values())
        assert not any(holders(self.up(), content) for content in self.deleted.values())
        self.check_links()

    def lose_disk(self) -> None:
        s = self.rng.choice(self.up())
        wipe(s)
        self.check_links()
        self.work()
        s.start()
        self.nodes.meet()

    def scale_down(self) -> None:
        s = self.rng.choice(self.up()[1:])
        s.ctl("cluster", "drain")
        self.work()
        s.stop()
        until_sees(self.up()[0], **{s.name: "left"})
        self.up()[0].ctl("cluster", "forget", s.name)
        self.nodes.servers.remove(s)
        s.close()

    def restore(self) -> None:
        """All disks are lost, and what came after the backup with them."""
        first = self.up()[0]
        first.ctl("backup", "--all", first.path("backup"))
        kept, deleted = dict(self.kept), dict(self.deleted)
        self.work()
        self.kept, self.deleted = kept, deleted
        for s in self.nodes.servers[1:]:
            s.stop()
        for s in self.nodes:
            shutil.rmtree(s.path("data", "upload"), ignore_errors=True)
        first.ctl("restore", "--force", first.path("backup"))
        self.check_links()
        for s in self.nodes.servers[1:]:
            s.start()
        self.nodes.meet()


@pytest.mark.parametrize("seed", [1, 2, pytest.param(3, marks=pytest.mark.heavy)])
def test_the_ledger_of_files(seed: int) -> None:
    with cluster(4 if seed == 3 else 3) as nodes:
        ledger = Ledger(nodes, seed)
        for fault in ledger.rng.sample([ledger.lose_disk, ledger.scale_down, ledger.restore], 3):
            ledger.work()
            fault()
            ledger.check_links()
            ledger.check_disks()


def test_a_new_cluster_takes_over_the_files_of_a_single_server(make_server: Any, tmp_path: Any) -> None:
    old = configure(make_server(start=False)).start()
    links = {share(old, content, old.account().jid): content for content in (b"1", os.urandom(1500000))}
    old.ctl("backup", "--all", tmp_path / "backup")
    with contextlib.closing(Nodes(2)) as nodes:
        a, b = configure(nodes[0], dir=str(tmp_path / "files")), configure(nodes[1])
        a.start().ctl("restore", "--force", "--rows-only", tmp_path / "backup")
        assert {link: get(a, link).body for link in links} == links and files_of(a) == []
        b.start()
        nodes.meet()
        until_safe(a)
        assert len(files_of(b)) == 2


def test_the_backup_of_another_node_brings_files_back(nodes: Any, tmp_path: Any) -> None:
    a, b, c = nodes
    carol = a.account().jid
    links = {share(s, s.name.encode(), carol): s.name.encode() for s in nodes}
    a.ctl("backup", "--all", tmp_path / "backup")
    a.ctl("account", "unregister", carol)
    until(lambda: not any(map(files_of, nodes)))
    for s in a, c:
        s.stop()
    b.ctl("restore", "--force", "--rows-only", tmp_path / "backup")
    for s in a, c:
        s.start()
    nodes.meet()
    assert all({link: get(s, link).body for link in links} == links for s in nodes)
    c.ctl("backup", "--all", tmp_path / "next")
    until_safe(a)


@pytest.mark.real_time("runs a shell script")
def test_the_files_of_a_restored_account_stay_on_two_nodes(nodes: Any, tmp_path: Any) -> None:
    a, b, c = nodes
    carol = a.account().jid
    kept = {share(s, s.name.encode(), carol): s.name.encode() for s in nodes}
    a.ctl("backup", "--all", tmp_path / "backup")
    share(c, b"later", carol)
    c.stop()
    a.ctl("account", "unregister", carol)
    script = os.path.join(os.path.dirname(__file__), "../../../etc/meerkat-restore-account")
    subprocess.run([script, "-c", b.path("meerkat.yml"), tmp_path / "backup", carol], check=True, timeout=100,
                   env={**os.environ, "PATH": b.build + ":" + os.environ["PATH"]}, stdin=subprocess.DEVNULL)
    c.start()
    nodes.meet()
    until_safe(a)
    for s in nodes:
        s.ctl("upload", "clean")
    assert all(len(holders(nodes, content)) >= 2 for content in kept.values())
    assert holders(nodes, b"later") == []
    for s in nodes:
        shutil.rmtree(s.path("data", "upload"), ignore_errors=True)
    assert len(a.ctl_json("upload", "remove-missing")) == 3
    assert {get(a, link).status for link in kept} == {404} and "remove-missing" not in str(a.command("check"))

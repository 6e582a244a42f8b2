"""Limits for all uploads together, and the files of a node that leaves."""

import contextlib
import os
import shutil
import subprocess
import tempfile

import pytest

from mk.http import Http
from mk.nodes import Nodes, until_sees
from support.backup import small_disk  # noqa: F401
from support.upload import ask, condition, files_of, get, put, share, slot, upload
from support.upload_deployed import ready

MB = 1 << 20


def configure(s, **settings):
    s.http = s.add_http()
    s.config["host_types"]["people"]["plugins"]["upload"] = {"url": "https://@HOST@:5281", **settings}
    return s


def findings(s, **how):
    return " ".join(r["finding"] for r in s.command("check", **how)["rows"] if r["check"] == "upload")


def free_bytes(folder):
    fs = os.statvfs(folder)
    return fs.f_bavail * fs.f_frsize


@pytest.mark.real_time("mounts a file system")
@pytest.mark.parametrize("settings, reserve_mb", [({}, 3), ({"keep_free": "10MB"}, 10)])
def test_uploads_leave_a_reserve(small_disk, make_server, connect, settings, reserve_mb):  # noqa: F811
    folder = small_disk(reserve_mb + 3)
    s = configure(make_server(start=False), dir=folder, **settings).start()
    c = connect(s.account(), server=s)
    body = bytes(2 * MB)
    slow, quick, late = (slot(c, size=len(body))[0] for _ in range(3))
    with Http(s.http) as h:
        h.send("PUT %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\nExpect: 100-continue\r\n\r\n"
               % (slow, s.domain, len(body)))
        h.send(body[:200000])
        assert put(s, quick, body).status == 201
        with contextlib.suppress(OSError):
            h.send(body[200000:])
        answer = h.answer()
        assert (h.answer() if answer.status == 100 else answer).status == 507
    assert put(s, late, b"", length=len(body)).status == 507
    assert condition(ask(c, size=len(body))) == "resource-constraint"
    assert free_bytes(folder) >= reserve_mb * MB and ready(s) == (200, "ready")
    assert "no space" in findings(s, local=True)
    upload(s, c, b"a small file still fits")


@pytest.mark.real_time("mounts a file system")
def test_a_full_disk_leaves_the_server_ready(small_disk, make_server, connect):  # noqa: F811
    s = configure(make_server(start=False), dir=small_disk.folder, keep_free=1).start()
    c = connect(s.account(), server=s)
    to = slot(c)[0]
    with open(small_disk.folder + "/other", "wb") as other:
        os.posix_fallocate(other.fileno(), 0, free_bytes(small_disk.folder))
    assert put(s, to, b"12345").status == 507
    assert ready(s) == (200, "ready")
    os.unlink(other.name)
    assert put(s, to, b"12345").status == 201


@pytest.mark.real_time("mounts a file system")
def test_the_reserve_of_inodes_fits_the_disk(small_disk, make_server, connect):  # noqa: F811
    def leave_inodes(count):
        while os.statvfs(small_disk.folder).f_favail > count:
            os.close(tempfile.mkstemp(dir=small_disk.folder)[0])

    subprocess.run(["mount", "-o", "remount,nr_inodes=100", small_disk.folder], check=True)
    s = configure(make_server(start=False), dir=small_disk.folder).start()
    c = connect(s.account(), server=s)
    upload(s, c, b"12345")
    leave_inodes(4)
    assert condition(ask(c)) == "resource-constraint"
    # CephFS through FUSE or NFS always reports that none is free, so only an attempt can tell.
    leave_inodes(0)
    assert put(s, slot(c)[0], b"12345").status == 507


def test_the_total_is_limited(make_server, connect):
    s = configure(make_server({"storage": {"default": "sqlite"}}, start=False), total_quota=1000).start()
    anna, bert = s.account(), s.account()
    with connect(anna, server=s) as c:
        link = upload(s, c, bytes(600))
    s.restart()
    c = connect(bert, server=s)
    assert condition(ask(c, size=401)) == "resource-constraint"
    assert "no space" in s.ctl("upload", "slot", s.domain, "a.png", "401", check=False).stderr
    first, second = slot(c, size=400)[0], slot(c, size=400)[0]
    assert put(s, first, bytes(400)).status == 201
    assert put(s, second, bytes(400)).status == 507
    assert "total_quota" in findings(s, local=True) and ready(s) == (200, "ready")
    s.ctl("upload", "remove", "https://%s:5281%s" % (s.domain, link))
    s.ctl("upload", "clean")
    assert put(s, second, bytes(400)).status == 201


@pytest.fixture
def nodes():
    with contextlib.closing(Nodes(3)) as made:
        for s in made.servers:
            configure(s, **{} if s.name == "c" else {"keep_free": "1000000GB"})
        made.start().agree()
        yield made


def share_once(s, content):
    """No other node takes a copy."""
    link = share(s, content)
    assert len(files_of(s)) == 1
    return link


def test_the_files_of_a_node_that_leaves_can_be_moved_by_hand(nodes):
    a, b, c = nodes
    link = share_once(c, b"12345")
    assert "only copy" in c.ctl("cluster", "drain").stderr
    shutil.copytree(c.path("data", "upload"), a.path("data", "upload"), dirs_exist_ok=True)
    assert files_of(a) and a.ctl_json("upload", "adopt") == [{"adopted": 1, "lost": 0}]
    assert "only copy" not in c.ctl("cluster", "drain").stderr
    c.stop()
    until_sees(b, c="left")
    assert get(a, link).body == get(b, link).body == b"12345"
    assert "is away" not in findings(b)


def advice(s):
    return " ".join(r["advice"] or "" for r in s.command("check")["rows"] if r["check"] == "upload")


def test_a_node_with_the_only_copy_leaves_only_by_force(nodes):
    a, b, c = nodes
    link = share_once(c, b"12345")
    assert "remove no node yet" in advice(a) and "upgrade" not in advice(a)
    refusal = c.ctl("cluster", "leave", check=False)
    assert refusal.returncode == 1 and "only copy" in refusal.stderr and "--force" in refusal.stderr
    assert get(a, link).body == b"12345"
    b.ctl("cluster", "leave")
    assert "only copy" in c.ctl("cluster", "leave", "--force").stderr
    until_sees(a, b="left", c="left")
    assert "upload adopt" in advice(a) and "cluster forget" in advice(a)
    for name in "bc":
        a.ctl("cluster", "forget", name)
    assert "upload adopt" in advice(a) and "start it" not in advice(a) and "cluster forget" not in advice(a)


def test_the_last_node_needs_no_second_copy():
    with contextlib.closing(Nodes(1)) as made:
        s = configure(made.servers[0])
        made.start()
        share_once(s, b"12345")
        assert "has one node" in findings(s) and "remove no node" not in advice(s)
        assert "only copy" not in s.ctl("cluster", "leave").stderr


def test_the_advice_for_a_full_disk_frees_space(make_server):
    s = configure(make_server({"check": {"free_space": "100000TB"}}, start=False)).start()
    share(s, b"12345")
    s.config["host_types"]["people"]["plugins"]["upload"]["keep"] = "10s"
    s.write_config()
    s.ctl("reload")
    assert "older data keeps its expiry" in s.ctl("retention", "apply").stdout
    told = " ".join(r["advice"] or "" for r in s.command("check", local=True)["rows"] if r["check"] == "disk")
    assert "upload list" in told and "upload remove" in told and "keep" not in told
    file, = s.ctl_json("upload", "list", s.domain)
    s.ctl("upload", "remove", file["url"])
    assert files_of(s) == []


def test_check_names_a_node_that_has_left_with_files(nodes):
    a, b, c = nodes
    link = share_once(c, b"12345")
    assert "is up" in a.ctl("upload", "adopt", "--lost", "c", check=False).stderr
    c.stop()
    until_sees(a, c="left")
    assert "may have the missing files" in a.ctl("upload", "remove-missing", check=False).stderr
    a.ctl("cluster", "forget", "c")
    assert get(a, link).status == 503
    assert "node c is away, and has the only copy of 1 of the files" in findings(a)
    assert a.ctl_json("upload", "adopt") == [{"adopted": 0, "lost": 0}]
    assert a.ctl_json("upload", "adopt", "--lost", "c") == [{"adopted": 0, "lost": 1}]
    assert get(b, link).status == 404 and "is away" not in findings(a)
    assert "1 uploaded file missing" in b.ctl("backup", "--all", b.path("backup"), check=False).stderr
    assert len(b.ctl_json("upload", "remove-missing")) == 1
    b.ctl("backup", "--all", b.path("backup"))

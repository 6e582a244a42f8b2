"""The files that belong to a backup: `backup` names them, `backup --all` contains them."""

import contextlib
import os
import pathlib
import shutil
import sqlite3
import stat
import urllib.parse

import pytest

from mk import certs, dqlite
from mk.http import Http

# Relative to the server's folder.
NEEDED = ["added", "certs", "conf.d/more.yml", "data/notes", "data/upload", "meerkat.yml",
          "turn/turnserver.conf", "turn-secret"]
PHOTO = bytes(range(256)) * 5000         # more than one piece of the backup


def write(s, name, text):
    os.makedirs(os.path.dirname(s.path(name)), exist_ok=True)
    with open(s.path(name), "w") as f:
        f.write(text)


def read(s, name):
    with open(s.path(name)) as f:
        return f.read()


def path_of(url):
    return urllib.parse.urlsplit(url)._replace(scheme="", netloc="").geturl()


def put(s, slot, body, host):
    with Http(s.web) as http:
        http.send("PUT %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n" % (
            path_of(slot["put"]), host, len(body)))
        http.send(body)
        return http.answer().status


def photo_at(s, slot):
    with Http(s.web) as http:
        answer = http.get(path_of(slot["get"]))
    return answer.status, answer.body


@pytest.fixture
def old(make_server):
    """A server with an upload, a secret in a relative path, an added domain and a plugin's own file."""
    s = make_server(start=False)
    s.web = s.add_http()
    write(s, "turn-secret", "0123456789abcdef\n")
    os.chmod(s.path("turn-secret"), 0o600)
    write(s, "conf.d/more.yml", "host_types: { people: { plugins: { extdisco: { services: { t: "
          "{ type: turn, host: localhost, secret: { file: ../turn-secret } } } } } } }\n")
    write(s, "data/notes/today", "of a plugin")
    write(s, "turn/turnserver.conf", "external-ip=203.0.113.7")
    s.start()
    s.ctl("domain", "add", "later.test", "people", "--certificate", certs.make(s.path("added"), "later.test"))
    s.anna = s.account("anna")
    s.slot = s.ctl_json("upload", "slot", s.anna.jid, "photo.bin", len(PHOTO))[0]
    assert put(s, s.slot, PHOTO, s.domain) == 201
    return s


@pytest.fixture
def lost(old, tmp_path):
    """The backup of a server of which nothing is left."""
    old.ctl("backup", "--all", tmp_path / "all")
    old.settings = read(old, "meerkat.yml")
    old.stop()
    for name in os.listdir(old.folder):
        (shutil.rmtree if os.path.isdir(old.path(name)) else os.unlink)(old.path(name))
    return tmp_path / "all"


@pytest.mark.parametrize("is_disabled", [False, True])
def test_a_backup_that_lacks_uploads_is_incomplete(old, tmp_path, is_disabled):
    file, folder, domain = tmp_path / "all", old.path("data", "upload"), old.domain
    if is_disabled:
        domain = "later.test"
        slot, = old.ctl_json("upload", "slot", domain, "a.txt", 5)
        assert put(old, slot, b"12345", domain) == 201
        old.ctl("domain", "disable", domain)
    old.ctl("backup", "--all", file)
    complete = file.read_bytes()
    shutil.move(os.path.join(folder, domain), tmp_path / "away")
    made = old.ctl("backup", "--all", file, check=False)
    assert made.returncode == 1 and "1 uploaded file" in made.stdout and "remove-missing" in made.stderr
    assert file.read_bytes() == complete
    assert "1 uploaded file" in old.ctl("backup", "check", f"{file}.incomplete", check=False).stderr
    old.ctl("backup", tmp_path / "rows")
    shutil.move(tmp_path / "away", os.path.join(folder, domain))
    old.ctl("backup", "--all", file)


@pytest.mark.parametrize("domain", [None, "later.test"])
def test_a_stopped_server_notices_missing_uploads_too(old, tmp_path, domain):
    if old.config["storage"]["default"] == "memory":
        pytest.skip("memory is not durable")
    if domain is not None:
        assert put(old, old.ctl_json("upload", "slot", domain, "a.txt", 5)[0], b"12345", domain) == 201
    old.stop()
    assert "not noticed" not in dqlite.ctl(old, "backups", "create", "--all")
    shutil.move(old.path("data", "upload", domain or old.domain), tmp_path / "away")
    assert "1 uploaded file missing" in dqlite.ctl(old, "backups", "create", "--all", check=False)
    dqlite.ctl(old, "backups", "create")
    made = sorted(os.listdir(old.path("data", "saved-backups")))
    assert ["incomplete" in name for name in made] == [False, True, False]


def test_backups_are_complete_again_when_lost_uploads_are_given_up(old, tmp_path):
    shutil.rmtree(old.path("data", "upload"))
    kept, = old.ctl_json("upload", "slot", old.anna.jid, "kept.txt", 5)
    assert put(old, kept, b"12345", old.domain) == 201
    assert [f["name"] for f in old.ctl_json("upload", "remove-missing", "--dry-run")] == ["photo.bin"]
    assert old.ctl("backup", "--all", tmp_path / "all", check=False).returncode == 1
    assert [f["name"] for f in old.ctl_json("upload", "remove-missing")] == ["photo.bin"]
    old.ctl("backup", "--all", tmp_path / "all")
    assert photo_at(old, kept) == (200, b"12345")


@pytest.mark.parametrize("change", ["expires = 1", "whole = 0", "node = 'direct/name'"])
def test_a_backup_needs_only_the_uploads_that_the_server_serves(make_server, tmp_path, change):
    s = make_server({"storage": {"default": "sqlite"}}, start=False)
    s.web = s.add_http()
    s.config["host_types"]["people"]["plugins"]["upload"] = {"dir": str(tmp_path / "files")}
    s.start()
    assert put(s, s.ctl_json("upload", "slot", s.account().jid, "a.txt", 5)[0], b"12345", s.domain) == 201
    s.ctl("backup", "--all", tmp_path / "all")
    assert str(tmp_path / "files") in s.ctl("backup", "check", tmp_path / "all").stdout
    shutil.rmtree(tmp_path / "files")
    assert s.ctl("backup", "--all", tmp_path / "all", check=False).returncode == 1
    s.stop()
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db, db:
        db.execute("UPDATE upload_file SET " + change)
    s.start()
    s.ctl("backup", "--all", tmp_path / "all")


def check_restored(s, connect):
    assert read(s, "meerkat.yml") == s.settings
    assert stat.S_IMODE(os.stat(s.path("turn-secret")).st_mode) == 0o600
    assert read(s, "data/notes/today") == "of a plugin"
    assert read(s, "turn/turnserver.conf") == "external-ip=203.0.113.7"
    assert photo_at(s, s.slot) == (200, PHOTO)
    assert "later.test" in [row["domain"] for row in s.ctl_json("certificate", "list")]
    assert connect(s.anna, server=s).bare == s.anna.jid


def test_a_backup_names_all_that_it_lacks(old, tmp_path):
    for output in old.ctl("backup", tmp_path / "b").stdout, old.ctl("backup", "check", tmp_path / "b").stdout:
        named = [line.strip() for line in output.splitlines() if line.strip().startswith("/")]
        assert named == [old.path(name) for name in NEEDED]


def test_a_new_installation_needs_only_the_backup(old, lost, connect):
    """It runs with other settings: another certificate, no listener for HTTP, and a file in conf.d."""
    certs.make(old.certs, old.domain)
    del old.config["listeners"][-1]
    write(old, "conf.d/new.yml", "log: { level: notice }\n")
    old.start()
    installed = read(old, "meerkat.yml")
    old.ctl("restore", lost)
    check_restored(old, connect)
    assert read(old, "meerkat.yml.before-restore") == installed
    assert sorted(os.listdir(old.path("conf.d"))) == ["more.yml", "new.yml.before-restore"]


def test_a_missing_configuration_must_be_that_of_the_backup(old, lost, connect):
    r = old.ctl("-c", old.path("typo.yml"), "restore", lost, check=False)
    assert r.returncode == 1 and "typo.yml" in r.stderr and os.listdir(old.folder) == []
    old.ctl("-c", old.path("meerkat.yml"), "restore", lost)
    check_restored(old.start(), connect)


@pytest.mark.parametrize("flags", [[], ["--force"]])
def test_without_a_server_the_next_start_finishes_the_restore(old, lost, connect, flags):
    assert "Start the server" in old.ctl("restore", *flags, lost).stdout
    check_restored(old.start(), connect)
    assert not [name for name in os.listdir(old.path("data")) if "restor" in name]


def test_a_database_that_has_outlived_the_machine_keeps_its_rows(old, tmp_path, connect):
    old.ctl("backup", "--all", tmp_path / "all")
    later = old.account()
    old.stop()
    secret = os.path.getsize(old.path("data/secret.key"))
    os.unlink(old.path("data/secret.key"))
    old.ctl("restore", tmp_path / "all")
    assert os.path.getsize(old.path("data/secret.key")) == secret
    old.start().wait_log("storage is not empty")
    assert connect(later, server=old).bare == later.jid


def test_force_on_a_stopped_server_replaces_its_rows(old, tmp_path):
    old.ctl("backup", "--all", tmp_path / "all")
    later = old.account()
    old.stop()
    old.ctl("restore", "--force", tmp_path / "all")
    old.start()
    assert [old.request("account check", jid=a.jid)["ok"] for a in (old.anna, later)] == [True, False]


def test_a_restore_names_the_files_that_are_missing(old, tmp_path):
    old.ctl("backup", tmp_path / "b")
    shutil.rmtree(old.path("data/notes"))
    warning = old.ctl("restore", "--force", tmp_path / "b").stderr
    assert warning.endswith("here: %s\n" % old.path("data/notes"))


def test_a_server_in_another_place_keeps_its_configuration(old, lost, make_server):
    new = make_server(start=False)
    new.web = new.add_http()
    settings = read(new.start(), "meerkat.yml")
    assert "gets only the files of the data folder" in new.ctl("restore", lost).stderr
    assert photo_at(new, old.slot) == (200, PHOTO)
    assert read(new, "meerkat.yml") == settings and os.listdir(old.folder) == []
    write(old, "log", "")


@pytest.mark.parametrize("is_running", [True, False])
def test_rows_only_adds_the_missing_uploads_and_changes_no_file(old, tmp_path, is_running):
    photo, = pathlib.Path(old.path("data/upload")).glob("*/*/*")
    kept, = old.ctl_json("upload", "slot", old.anna.jid, "kept.txt", 5)
    assert put(old, kept, b"12345", old.domain) == 201
    old.ctl("backup", "--all", tmp_path / "all")
    photo.unlink()
    other, = photo.parent.iterdir()
    other.write_text("54321")
    shutil.rmtree(old.path("data/notes"))
    if not is_running:
        old.stop()
    old.ctl("restore", "--force", "--rows-only", "--dry-run", tmp_path / "all")
    assert not photo.exists()
    old.ctl("restore", "--force", "--rows-only", tmp_path / "all")
    if not is_running:
        old.start()
    assert photo_at(old, old.slot) == (200, PHOTO) and photo_at(old, kept) == (200, b"54321")
    assert set(photo.parent.iterdir()) == {photo, other} and not os.path.exists(old.path("data/notes"))


@pytest.mark.parametrize("is_running", [True, False])
def test_rows_only_names_the_settings_that_it_leaves_out(old, tmp_path, is_running):
    for name in "00-setup", "gone", "same":
        write(old, "conf.d/%s.yml" % name, "check: { probe_interval: 1h }\n")
    old.ctl("reload")
    old.ctl("backup", "--all", tmp_path / "all")
    write(old, "conf.d/00-setup.yml", "check: { probe_interval: 2h }\n")
    os.unlink(old.path("conf.d/gone.yml"))
    old.ctl("reload")
    if not is_running:
        old.stop()
    told = old.ctl("restore", "--force", "--rows-only", tmp_path / "all").stderr
    assert "conf.d/00-setup.yml (differs)" in told and "conf.d/gone.yml (missing here)" in told
    assert "same.yml" not in told and "meerkat.yml" not in told


@pytest.mark.parametrize("why", ["not empty", "damaged"])
def test_a_refused_restore_touches_no_file(old, tmp_path, why):
    old.ctl("backup", "--all", tmp_path / "all")
    write(old, "turn-secret", "changed later\n")
    if why == "damaged":
        with open(tmp_path / "all", "r+b") as f:
            f.seek(-30, os.SEEK_END)
            f.write(b"\xff")
    r = old.ctl("restore", tmp_path / "all", *["--force"] * (why == "damaged"), check=False)
    assert r.returncode == 1 and why in r.stderr
    assert read(old, "turn-secret") == "changed later\n"


def test_a_backup_does_not_contain_itself(old):
    first = old.ctl_json("backup", "--all", old.path("data/upload/b"))[0]
    assert first["bytes"] < 2 * len(PHOTO)


def test_a_loop_of_links_fails_the_backup(old, tmp_path):
    os.symlink(".", old.path("data/notes/loop"))
    r = old.ctl("backup", "--all", tmp_path / "all", check=False)
    assert r.returncode == 1 and "data/notes/loop" in r.stderr and not os.listdir(tmp_path)


def test_restart_applies_settings_and_keeps_data(make_server, connect):
    s = make_server()
    anna = s.account()
    s.config["server"]["workers"] = "none"
    s.write_config()
    assert "server.workers" in s.ctl("restart", check=False).stderr and s.alive()
    s.config["server"]["workers"] = 1
    s.write_config()
    s.ctl("restart")
    s.wait_log("server is ready.*workers=1")
    assert connect(anna, server=s).bare == anna.jid

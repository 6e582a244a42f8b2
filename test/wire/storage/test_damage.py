"""A damaged SQLite database, its checksums and its backups (docs/trouble/durability.md).

storage/sqlite/pages_test.c damages every page in turn."""

import contextlib
import json
import os
import pathlib
import sqlite3
import subprocess
import time

import pytest

import mk
import mk.dqlite
from support.power_cut import archive, damage, write_to_oneself

SQLITE = {"storage": {"default": "sqlite"}}
BODIES = ["text %02d %s" % (n, "x" * 900) for n in range(40)]


def run_sql(server, sql):
    with contextlib.closing(sqlite3.connect(server.path("data", "meerkat.db"), timeout=60)) as db, db:
        return db.execute(sql).fetchall()


def finding(server):
    return next(row["status"] for row in server.request("check", local=True)["rows"]
                if row["check"] == "sqlite")


def replace(server, old, new):
    def change(database):
        assert old in database
        database[:] = database.replace(old, new)
    damage(server, change)


def with_archive(make_server, connect, checksums=True):
    server = make_server(SQLITE, start=False)
    server.write_config()
    if not checksums:
        run_sql(server, "CREATE TABLE older (x)")
    server.start()
    server.alice = server.account()
    assert write_to_oneself(connect, server, server.alice, BODIES) == BODIES
    return server


@pytest.mark.parametrize("checksums", [False, True])
def test_a_backup_reports_what_is_lost_and_restores_the_rest(make_server, connect, checksums):
    server = with_archive(make_server, connect, checksums)
    replace(server, b"<body>text 20", b"<body>\xff\xffxt 20")
    file, loss = server.path("backup"), "1 damaged %s of table archive_box" % ("page" if checksums else "row")
    made = server.ctl("backup", file, check=False)
    assert made.returncode == 1 and loss in made.stderr and loss in made.stdout and not os.path.exists(file)
    file += ".incomplete"
    assert file in made.stderr
    assert "meerkat_backup_last_success_seconds" not in server.ctl("metrics", "--plain").stdout
    checked = server.ctl("--json", "backup", "check", file, check=False)
    assert checked.returncode == 1 and json.loads(checked.stdout)["rows"][0]["lost"] == [loss]
    if checksums:
        assert finding(server) == "error"
    other = make_server(SQLITE)
    assert loss in other.ctl("restore", file).stderr
    saved = archive(connect(server.alice, server=other))
    assert set(saved) < set(BODIES) and len(saved) >= len(BODIES) - (8 if checksums else 1)
    assert finding(other) == "ok"


def test_an_export_names_the_damage_and_works_after_the_rescue(make_server, connect):
    server = with_archive(make_server, connect)
    replace(server, b"<body>text 20", b"<body>\xff\xffxt 20")
    file, backup = server.path("accounts.xml"), server.path("backup")
    for words in ("account", "export", file, server.domain), ("storage", "export", server.alice.jid):
        failed = server.ctl(*words, check=False)
        assert failed.returncode == 1 and "the database is damaged" in failed.stderr
        assert "durability.md" in failed.stderr
        assert "try again" not in failed.stderr and "does not answer" not in failed.stderr
    assert "damaged" not in server.ctl("account", "export", file, "absent.test", check=False).stderr
    assert not os.path.exists(file)
    server.ctl("backup", backup, check=False)
    other = make_server(SQLITE)
    other.ctl("restore", backup + ".incomplete")
    other.ctl("account", "export", file, server.domain)
    assert BODIES[-1] in pathlib.Path(file).read_text()


def test_a_server_that_damage_keeps_from_starting_can_be_backed_up(make_server, connect):
    server = with_archive(make_server, connect)
    server.config["storage"]["start_wait"] = "0"
    server.ctl("domain", "add", "doomed.test", "people")
    with pytest.raises(AssertionError, match="the database is damaged"):
        replace(server, b"doomed.test", bytes(11))
    made = mk.dqlite.ctl(server, "backups", "create", check=False)
    other = make_server(SQLITE)
    file, = pathlib.Path(server.path("data", "saved-backups")).iterdir()
    assert file.name.endswith("-incomplete.backup") and str(file) in made
    assert "1 damaged page of table domain" in other.ctl("restore", file).stderr
    assert archive(connect(server.alice, server=other)) == BODIES


def test_a_command_adds_checksums_to_an_old_file_and_after_another_program(make_server, connect):
    server = with_archive(make_server, connect, checksums=False)
    assert finding(server) == "skipped"
    assert [server.ctl_json("storage", "add-checksums")[0]["rewritten"] for _ in range(2)] == [True, False]
    assert run_sql(server, "PRAGMA integrity_check") == [("ok",)] and finding(server) == "ok"
    run_sql(server, "UPDATE archive_box SET stanza = replace(stanza, '%s', 'edited')" % BODIES[0])
    assert finding(server) == "warning"
    server.ctl("storage", "add-checksums")
    assert write_to_oneself(connect, server, server.alice, ["new"]) == ["edited", *BODIES[1:], "new"]
    replace(server, b"<body>text 20", b"<body>text 30")
    assert archive(connect(server.alice, server=server)) == ["edited", *BODIES[1:], "new"]
    server.wait_log("a flipped bit is repaired")


def test_a_conversion_that_is_killed_leaves_the_old_file_or_the_new_one(make_server, connect):
    """A reader keeps the conversion in the WAL, which is then cut off as a crash would leave it."""
    server = with_archive(make_server, connect, checksums=False)
    wal, copy = pathlib.Path(server.path("data", "meerkat.db-wal")), server.path("copy")
    with contextlib.closing(sqlite3.connect(server.path("data", "meerkat.db"))) as reader:
        reader.executescript("BEGIN; SELECT * FROM older")
        before = wal.stat().st_size
        server.ctl("storage", "add-checksums")
        server.kill()
        log, database = wal.read_bytes(), wal.with_name("meerkat.db").read_bytes()
    for size, status in (((before + len(log)) // 2, "skipped"), (len(log), "ok")):
        wal.write_bytes(log[:size])
        wal.with_name("meerkat.db").write_bytes(database)
        server.start()
        assert write_to_oneself(connect, server, server.alice, []) == BODIES
        assert server.ctl_json("backup", copy + status)[0]["lost"] == [] and finding(server) == status
        server.stop()


def test_a_damaged_secret_does_not_spoil_a_backup(make_server):
    server = make_server(SQLITE)
    account = server.account()
    os.truncate(server.path("data", "secret.key"), 5)
    assert "secret.key" in server.ctl("backup", server.path("backup"), check=False).stderr
    other = make_server(SQLITE)
    other.ctl("restore", server.path("backup.incomplete"))
    assert account.jid in other.ctl("account", "list", account.domain).stdout


def test_an_incomplete_backup_fails_in_each_form_and_replaces_nothing(make_server):
    server = make_server(SQLITE)
    file, piped = pathlib.Path(server.path("backup")), server.path("piped")
    server.ctl("backup", file)
    complete = file.read_bytes()
    os.truncate(server.path("data", "secret.key"), 5)
    for words in ("backup", file), ("--json", "backup", "--all", file), ("backup", os.devnull):
        assert server.ctl(*words, check=False).returncode == 1 and file.read_bytes() == complete
    with open(piped, "wb") as out:
        assert subprocess.run([os.path.join(server.build, "meerkatctl"), "-s", server.path("ctl"), "backup",
                               "-"], stdout=out, stderr=subprocess.DEVNULL, timeout=60).returncode == 1
    assert "can be restored" in server.ctl("restore", piped, "--force", "--dry-run").stderr
    assert not server.request("backups create")["ok"]
    saved, = server.ctl_json("backups", "list")
    assert "incomplete" in saved["name"]
    assert server.ctl_json("backups", "remove", saved["name"]) == [{"removed": 1}]


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("one_in", [1, 2])
def test_read_errors_are_no_damage(make_server, connect, one_in):
    server = make_server({"storage": {"default": "sqlite", "archive_wait": "0"}})
    alice = server.account()
    server.restart()
    client = connect(alice, server=server, presence="")
    client.barrier()
    mk.sim.break_disk(server.path("data"), mk.sim.Disk.READ_ERRORS, one_in)
    client.message(client.jid, "meanwhile")
    time.sleep(5)
    assert mk.sim.repair_disk(server.path("data")) > 0
    time.sleep(11)
    assert "damaged" not in server.log()
    assert archive(client) == ["meanwhile"]


def test_rows_that_are_set_aside_return_without_a_restart(make_server, connect):
    server = with_archive(make_server, connect)
    replace(server, b"<body>text 39", b"<body>damaged")
    assert write_to_oneself(connect, server, server.alice, ["new"]) is None
    server.wait_log("are set aside")
    with open(server.path("data", "meerkat.db"), "r+b") as file:
        os.pwrite(file.fileno(), file.read().replace(b"<body>damaged", b"<body>text 39"), 0)
    server.wait_log("are back in their table")
    assert archive(connect(server.alice, server=server)) == [*BODIES, "new"]

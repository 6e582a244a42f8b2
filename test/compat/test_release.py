"""The data of earlier releases, with rows in every table (releases/RELEASE), opens whole and is served."""

import contextlib
import json
import os
import shutil
import sqlite3
import sys
import tarfile
import time

import pytest

from mk import sim
from mk.dqlite import eventually
from mk.hook import Hook
from support import upload
from support.bucket import Bucket

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)
import all_plugins  # noqa: E402
import attached  # noqa: E402
import company  # noqa: E402
import imported  # noqa: E402
import newer_plugins  # noqa: E402
import postponed  # noqa: E402
import two_regions  # noqa: E402

# How many tables the core and all shipped plugins of a release declare, without those of regions, and for
# 0.1.0-2 without those of a cluster.
TABLES = {"0.1.0-2": 64, "0.1.0-3": 97, "0.1.0-4": 107, "0.2.0": 119, "0.3.0": 121, "0.4.0": 129,
          "0.5.0": 133}
# The module that has written a release's data, and checks it.
CONTENT = {"0.1.0-2": all_plugins, "0.1.0-3": newer_plugins, "0.1.0-4": newer_plugins,
           "0.2.0": newer_plugins, "0.3.0": newer_plugins, "0.4.0": newer_plugins, "0.5.0": newer_plugins}
# The journal holds a few unacknowledged messages. When it is replayed, antispam notes their senders again.
# acme asks the CA every few hours when to renew.
REWRITTEN = {"antispam_known": ("since", "_version"), "acme_certificate": ("ask_at", "_version"),
             "retention_clock": ("time_ms", "leap_ms", "waited_ms", "_version")}
# A server finishes the work in these rows, or lets them expire. The checks of the content cover them.
TRANSIENT = {"archive_retracting", "http_session", "sm_spool", "unified_push_message", "acme_order",
             "tombstone"}
# A release declares these only to open older data.
UNUSED = {release: {"archive_writers"} for release in ("0.1.0-4", "0.2.0", "0.3.0", "0.4.0")}
UNUSED["0.5.0"] = {"archive_writers", "upload_reset"}
# A single server of that release left a cluster's tables out of its backup.
NOT_IN_BACKUP = {"0.1.0-4": {"cluster_node", "session_ended"}}
# These have their rows in the other archives of a release.
ELSEWHERE = postponed.TABLES | company.TABLES | imported.TABLES | attached.TABLES | {"upload_moved"}
# The rows that the unfinished retraction changes or merges.
RETRACTED = {("archive_box", "rita"), ("archive_text", "rita"), ("archive_text", "ralf"),
             ("archive_waiting", "ralf"),
             *((table, user) for table in ("inbox_entry", "inbox_news", "inbox_owner")
               for user in ("rita", "ralf"))}
SQLITE = {"storage": {"default": "sqlite", "backends": None}}

RELEASES = sorted(os.listdir(os.path.join(HERE, "releases")))
WITH_POSTPONED = [r for r in RELEASES if r not in ("0.1.0-2", "0.1.0-3")]
WITH_COMPANY = [r for r in WITH_POSTPONED if r != "0.1.0-4"]
WITH_IMPORTED = [r for r in WITH_COMPANY if r not in ("0.2.0", "0.3.0")]
WITH_ATTACHED = [r for r in WITH_IMPORTED if r != "0.4.0"]
with_regions = pytest.mark.parametrize("release", [r for r in RELEASES if r != "0.1.0-2"])


@pytest.fixture(params=RELEASES)
def release(request):
    return request.param


def extract(release, name, folder):
    with tarfile.open(os.path.join(HERE, "releases", release, name + ".tar.xz")) as tar:
        tar.extractall(folder)


def unpack(release, name, folder):
    """Returns the notes that check() needs."""
    extract(release, name, folder)
    with open(os.path.join(folder, "notes.json")) as f:
        return json.load(f)


def read_tables(folder):
    """{table: [{column: value}]} of a data folder that no server uses."""
    with contextlib.closing(sqlite3.connect(os.path.join(folder, "data", "meerkat.db"))) as db:
        db.row_factory = sqlite3.Row
        names = [row["name"] for row in db.execute("SELECT name FROM meerkat_tables")]
        return {n: [dict(row) for row in db.execute('SELECT * FROM "%s"' % n)] for n in names}


@pytest.fixture
def unstarted(release, make_server):
    return lambda changes=None, **kw: CONTENT[release].configure(make_server(changes, start=False), **kw)


def test_no_table_is_empty(release, tmp_path):
    unpack(release, "stopped", tmp_path)
    tables = read_tables(tmp_path)
    assert len(tables) == TABLES[release]
    assert {name for name in tables.keys() - ELSEWHERE if not tables[name]} == UNUSED.get(release, set())


@with_regions
def test_every_table_in_the_sources_has_rows(release, tmp_path):
    extract(release, "stopped", tmp_path)
    extract(release, "regions", tmp_path)
    folders = [tmp_path, tmp_path / "eu", tmp_path / "us"]
    for name, releases in (("postponed", WITH_POSTPONED), ("company", WITH_COMPANY),
                           ("imported", WITH_IMPORTED), ("attached", WITH_ATTACHED)):
        if release in releases:
            folders.append(tmp_path / name)
            extract(release, name, folders[-1])
    filled = {name for folder in folders for name, rows in read_tables(folder).items() if rows}
    with open(os.path.join(HERE, "releases", release, "tables.txt")) as f:
        assert filled == set(f.read().split()) - UNUSED.get(release, set())


@with_regions
def test_regions_link_again_and_finish_their_work(release, make_server, tmp_path):
    extract(release, "regions", tmp_path)
    eu, us = (two_regions.configure(make_server(SQLITE, start=False), name) for name in two_regions.PORTS)
    for server in eu, us:
        shutil.copytree(tmp_path / server.region, server.folder, dirs_exist_ok=True)
        server.start()
    two_regions.check(eu, us)
    if release in WITH_POSTPONED:
        assert us.ctl_json("upload", "usage", "mover@" + us.domain)[0]["bytes"] == 5


@pytest.mark.simulated(only=True, seed=1)          # a simulation of its own, because it sets the clock
@pytest.mark.parametrize("release", WITH_POSTPONED)
def test_postponed_work_is_finished_on_the_next_day(release, make_server, tmp_path):
    sim.set_clock(0, 0)
    sim.set_clock(0, unpack(release, "postponed", tmp_path)["written"] + 86400 - time.time())
    server = postponed.configure(make_server(SQLITE, start=False))
    shutil.copytree(tmp_path / "data", server.path("data"))
    assert "regretted" in str(read_tables(server.folder)) and read_tables(server.folder)["private"]
    postponed.check(server.start())


@pytest.mark.simulated(only=True, seed=2)          # it sets the clock too
@pytest.mark.parametrize("release", WITH_COMPANY)
def test_logins_and_deletions_of_a_company_are_kept(release, make_server, tmp_path):
    notes = unpack(release, "company", tmp_path)
    sim.set_clock(0, 0)
    sim.set_clock(0, notes["written"] + 60 - time.time())
    with Bucket() as bucket:
        bucket.objects.update({name: body.encode() for name, body in notes["bucket"].items()})
        server = company.configure(make_server(SQLITE, start=False), bucket)
        shutil.copytree(tmp_path / "data", server.path("data"))
        company.check(server.start(), bucket, notes)
        server.stop()
    before, after = read_tables(tmp_path), read_tables(server.folder)
    for table in "account_person", "anonymous_guest", "person_doubt", "upload_deleted":
        assert [{c: row[c] for c in before[table][0]} for row in after[table]] == before[table], table


@pytest.mark.simulated(only=True, seed=3)          # it sets the clock too
@pytest.mark.parametrize("release", WITH_IMPORTED)
def test_a_sync_goes_on_and_a_lower_keep_takes_effect(release, make_server, tmp_path):
    notes = unpack(release, "imported", tmp_path)
    sim.set_clock(0, 0)
    sim.set_clock(0, notes["written"] + 60 - time.time())
    server = imported.configure(make_server(SQLITE, start=False))
    shutil.copytree(tmp_path / "data", server.path("data"))
    imported.check(server.start(), notes)
    server.ctl("retention", "apply")
    sim.skip(2 * 86400)
    eventually(lambda: upload.get(server, notes["file"]).status == 404, 900)


@pytest.mark.simulated(only=True, seed=4)          # it sets the clock too
@pytest.mark.parametrize("release", WITH_ATTACHED)
def test_uses_of_files_tokens_and_invitations_are_remembered(release, make_server, tmp_path):
    notes = unpack(release, "attached", tmp_path)
    sim.set_clock(0, 0)
    sim.set_clock(0, notes["written"] + 60 - time.time())
    server = attached.configure(make_server(SQLITE, start=False))
    shutil.copytree(tmp_path / "data", server.path("data"))
    attached.check(server.start(), notes)


@pytest.mark.simulated                 # after five seconds, the inbox would merge its rows
def test_opening_keeps_every_row(release, unstarted):
    server = unstarted(SQLITE)
    unpack(release, "stopped", server.folder)
    before = read_tables(server.folder)
    server.start().stop()
    after = read_tables(server.folder)
    for table in sorted(before.keys() - TRANSIENT - ELSEWHERE - UNUSED.get(release, set())):
        rows = [row for row in before[table] if (table, row.get("user")) not in RETRACTED]
        columns = [c for c in rows[0] if c not in REWRITTEN.get(table, ())]
        kept = [[row[c] for c in columns] for row in after[table]]
        assert [row for row in rows if [row[c] for c in columns] not in kept] == [], table


def test_a_restored_backup_has_rows_in_every_table(release, unstarted, tmp_path):
    unpack(release, "stopped", tmp_path)
    server = unstarted(SQLITE)
    unpack(release, "backup", server.folder)
    server.start().ctl("restore", server.path("backup"))
    server.stop()
    restored = read_tables(server.folder)
    missing = {table for table, rows in read_tables(tmp_path).items() if rows and not restored.get(table)}
    assert missing - TRANSIENT == NOT_IN_BACKUP.get(release, set())


def test_a_new_backup_has_the_tables_of_a_cluster_and_of_plugins_that_are_off(release, make_server):
    old, new = make_server(SQLITE, start=False), make_server(SQLITE)
    unpack(release, "stopped", old.folder)
    assert old.start().ctl_json("backup", old.path("backup"))[0]["left_out"] == []
    old.stop()
    new.ctl("restore", old.path("backup"))
    new.stop()
    restored = read_tables(new.folder)
    assert {t for t, rows in read_tables(old.folder).items() if rows and not restored.get(t)} <= TRANSIENT


@pytest.mark.parametrize("left", ["stopped", "killed"])
def test_a_data_folder_is_served(release, unstarted, left):
    server = unstarted(SQLITE)
    notes = unpack(release, left, server.folder)
    CONTENT[release].check(server.start(), notes)


def test_a_backup_is_served(release, unstarted, tmp_path):
    """On the backend of this test run."""
    server = unstarted()
    notes = unpack(release, "backup", server.folder)
    server.start().ctl("restore", server.path("backup"))
    # Uploaded files are not in a backup.
    unpack(release, "stopped", tmp_path)
    shutil.copytree(tmp_path / "data" / "upload", server.path("data", "upload"), dirs_exist_ok=True)
    CONTENT[release].check(server, notes)


def test_waiting_events_are_sent(release, unstarted):
    with Hook() as hook:
        server = unstarted(SQLITE, events=hook.url)
        unpack(release, "stopped", server.folder)
        server.start()
        hook.wait(lambda got: any(b"first letter" in body for _, body in got))
        hook.shutdown()

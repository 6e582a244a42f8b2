"""The data of earlier releases, with rows in every table (releases/COMMIT), opens whole and is served."""

import contextlib
import json
import os
import shutil
import sqlite3
import sys
import tarfile

import pytest

from mk.hook import Hook

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)
import all_plugins  # noqa: E402

# How many tables the core and all shipped plugins of a release declare, without those of a cluster.
TABLES = {"d453a44": 64}
# The journal holds a few unacknowledged messages. When it is replayed, antispam notes their senders again.
REWRITTEN = {"antispam_known": ("since", "_version")}
SQLITE = {"storage": {"default": "sqlite", "backends": None}}

pytestmark = pytest.mark.parametrize("release", sorted(os.listdir(os.path.join(HERE, "releases"))))


def unpack(release, name, folder):
    """Returns the notes that all_plugins.check() needs."""
    with tarfile.open(os.path.join(HERE, "releases", release, name + ".tar.xz")) as tar:
        tar.extractall(folder)
    with open(os.path.join(folder, "notes.json")) as f:
        return json.load(f)


def read_tables(folder):
    """{table: [{column: value}]} of a data folder that no server uses."""
    with contextlib.closing(sqlite3.connect(os.path.join(folder, "data", "meerkat.db"))) as db:
        db.row_factory = sqlite3.Row
        names = [row["name"] for row in db.execute("SELECT name FROM meerkat_tables")]
        return {n: [dict(row) for row in db.execute('SELECT * FROM "%s"' % n)] for n in names}


@pytest.fixture
def unstarted(make_server):
    return lambda changes=None, **kw: all_plugins.configure(make_server(changes, start=False), **kw)


def test_no_table_is_empty(release, tmp_path):
    unpack(release, "stopped", tmp_path)
    tables = read_tables(tmp_path)
    assert len(tables) == TABLES[release]
    assert [name for name, rows in tables.items() if not rows] == []


def test_opening_keeps_every_row(release, unstarted):
    server = unstarted(SQLITE)
    unpack(release, "stopped", server.folder)
    before = read_tables(server.folder)
    server.start().stop()
    after = read_tables(server.folder)
    for table, rows in before.items():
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
    assert [table for table in read_tables(tmp_path) if not restored[table]] == []


@pytest.mark.parametrize("left", ["stopped", "killed"])
def test_a_data_folder_is_served(release, unstarted, left):
    server = unstarted(SQLITE)
    notes = unpack(release, left, server.folder)
    all_plugins.check(server.start(), notes)


def test_a_backup_is_served(release, unstarted, tmp_path):
    """On the backend of this test run."""
    server = unstarted()
    notes = unpack(release, "backup", server.folder)
    server.start().ctl("restore", server.path("backup"))
    # Uploaded files are not in a backup.
    unpack(release, "stopped", tmp_path)
    shutil.copytree(tmp_path / "data" / "upload", server.path("data", "upload"), dirs_exist_ok=True)
    all_plugins.check(server, notes)


def test_waiting_events_are_sent(release, unstarted):
    with Hook() as hook:
        server = unstarted(SQLITE, events=hook.url)
        unpack(release, "stopped", server.folder)
        server.start()
        hook.wait(lambda got: any(b"first letter" in body for _, body in got))
        hook.shutdown()

"""A server of the version before starts while newer ones use the same tables: only columns that may
be NULL were added. A newer version is played by hand."""

import glob
import sqlite3

import pytest

from mk import database

NEWER = ("ALTER TABLE roster ADD COLUMN mood TEXT",
         "UPDATE meerkat_tables SET version = version + 1, columns = columns || ', mood TEXT NULL' "
         "WHERE name = 'roster'")


def in_sqlite(s, statements):
    for path in glob.glob(s.path("data", "*.sqlite*")) + glob.glob(s.path("data", "*.db")):
        with sqlite3.connect(path) as db:
            if db.execute("SELECT 1 FROM sqlite_master WHERE name = 'roster'").fetchone():
                for x in statements:
                    db.execute(x)
                return
    raise AssertionError("no database has a roster")


@pytest.mark.outside("starts MariaDB")
@pytest.mark.parametrize("kind", ["sqlite", "pgsql", "mysql"])
def test_an_older_server_goes_on_with_newer_tables(make_server, connect, kind):
    db = database.shared(kind) if kind != "sqlite" else None
    s = make_server({"storage": {"default": kind, "backends": {
        kind: db.settings_for("newer tables") if db else {}}}})
    users = [s.account() for _ in range(2)]
    s.ctl("roster", "add", users[0].jid, users[1].jid, "Before")
    s.stop()
    if db:
        for x in NEWER:
            db.sql(x, schema="newer tables")
    else:
        in_sqlite(s, NEWER)
    s.start()
    s.ctl("roster", "add", users[0].jid, users[1].jid, "Now")
    assert [r["name"] for r in s.ctl_json("roster", "list", users[0].jid)] == ["Now"]
    connect(users[0], server=s).roster()

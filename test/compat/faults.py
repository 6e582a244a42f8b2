"""Makes single writes to a server's SQLite database fail. Some tables have rows only while work is
unfinished, and this is how write_release.py gets the server to leave them."""

import contextlib
import sqlite3

import mk


def database(server: mk.Server) -> contextlib.closing[sqlite3.Connection]:
    return contextlib.closing(sqlite3.connect(server.path("data", "meerkat.db"), timeout=60))


def has_rows(server: mk.Server, table: str) -> bool:
    with database(server) as db:
        return bool(db.execute('SELECT 1 FROM "%s"' % table).fetchall())


def refuse(server: mk.Server, verb: str, table: str, when: str = "1") -> None:
    with database(server) as db:
        db.execute("CREATE TRIGGER fault_%s_%s BEFORE %s ON %s WHEN %s BEGIN SELECT RAISE(ABORT, 'fault'); "
                   "END" % (verb, table, verb, table, when))


def remove(server: mk.Server) -> None:
    with database(server) as db:
        for (name,) in db.execute("SELECT name FROM sqlite_master WHERE name LIKE 'fault%'").fetchall():
            db.execute("DROP TRIGGER " + name)

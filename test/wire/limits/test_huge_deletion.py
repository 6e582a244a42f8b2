"""A user's deletion of 200,000 messages finishes by itself, though the server ends in the middle of it."""

import contextlib
import sqlite3
import time

import pytest

from mk import database
from support.admin import Run, done
from support.history import DELETE, SETTINGS, until_deleted
from support.mam import query, rsm, until
from support.tombstones import archive, send

pytestmark = [pytest.mark.heavy, pytest.mark.real_time("the restart must come while the deletion runs")]
DIGITS = "(%s)" % " UNION ALL ".join("SELECT %d AS n" % n for n in range(10))
COLUMNS = 'domain, "user", peer, flags, size, stanza, _version'
COPY_100000_TIMES = "INSERT INTO archive_box (%s, id) SELECT %s, id - 1 - %s FROM archive_box, %s" % (
    COLUMNS, COLUMNS, " - ".join("%d * d%d.n" % (10 ** k, k) for k in range(5)),
    ", ".join("%s d%d" % (DIGITS, k) for k in range(5)))


@pytest.mark.parametrize("kind, scope, is_crash", [
    ("sqlite", "conversation", True), ("sqlite", "all", False), ("pgsql", "conversation", False),
    ("mysql", "all", True)])
def test_it_goes_on_after_a_restart(make_server, connect, kind, scope, is_crash):
    def sql(statement):
        if kind != "sqlite":
            return database.shared(kind).sql(statement, schema="huge")
        with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"), timeout=30)) as db, db:
            return (db.execute(statement).fetchone() or [None])[0]

    def texts(c):
        return int(sql("SELECT count(*) FROM archive_box WHERE \"user\" = '%s' AND stanza LIKE '%%>secret%%'"
                       % c.account.user))

    backends = {"backends": {kind: database.shared(kind).settings_for("huge")}} if kind != "sqlite" else {}
    s = make_server({**SETTINGS, "storage": {"default": kind, **backends}})
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    send(a, b.bare, "secret1")
    time.sleep(0.01)             # the copies need the ids between the two
    send(b, a.bare, "secret2")
    assert archive(a) == archive(b) == ["secret1", "secret2"]
    sql(COPY_100000_TIMES)
    first = query(a, rsm(1))
    done(Run(a, DELETE).fills(scope=scope, address=b.bare * (scope != "all")).fills(confirm="1"))
    send(b, a.bare, "later")
    assert query(a, rsm(1, before="")).bodies == ["later"]
    until(lambda: (p := query(a, rsm(1))).ids != first.ids or p.bodies != first.bodies)
    s.kill() if is_crash else s.stop()
    assert not is_crash or int(sql("SELECT count(*) FROM history_deletion")) == 1
    s.start()
    until_deleted(s, a.bare, 900)
    assert (texts(a), texts(b)) == (0, 200002)
    last = query(connect(a.account, server=s), rsm(2, before="")).bodies
    assert last == [None] * (scope != "all") + ["later"]

"""A removal finds the account in other users' rows without reading all of them (meerkat/row_filter.h)."""

import contextlib
import sqlite3
import subprocess
import time

import pytest

from mk import database, without
from mk.backends import metric
from mk.muc import Room
from mk.pgbouncer import PgBouncer
from mk.pubsub import ok
from support.mam import until
from support.muc_hats import HOST, command, done

# table: the column that names a row's owner, and the one that names the account
TABLES = {"antispam_known": ("user", "other"), "antispam_held": ("user", "sender"),
          "privacy_lists": ("user", "lists"), "muc_room": ("room", "hats")}
PLUGINS = {"host_types": {"people": {"plugins": {"antispam": {"messages": "hold"}}}}}

pytestmark = without("inbox", why="its timer scans tables, too")


class Crowd:
    """A server whose tables have many rows before those of the users zoe and zara."""

    def __init__(self, server, connect, sql, columns_query):
        self.s, self.sql, self.columns_query = server.start(), sql, columns_query
        self.login = lambda user: connect(server.account(user), server=server, presence="")
        self.zoe, self.zara = self.login("zoe"), server.account("zara")
        self.room = Room("zoo@conference." + server.domain)
        self.room.create(self.zoe, "zoe", persistentroom="1")
        done(command(self.room, self.zoe, "create", {"uri": HOST, "title": "Host"}))

    def rows_with(self, word):
        counts = ("SELECT count(*) FROM %s WHERE %s LIKE '%%%s%%'" % (table, column, word)
                  for table, (_, column) in TABLES.items())
        return list(map(int, self.sql(" UNION ALL ".join(counts))))

    def mentioned_account(self, user):
        c = self.login(user)
        self.zoe.message(c.bare, "Now I know you.")
        self.zoe.settle(c.bare)
        c.message(self.zara.jid, "This is held.")
        c.settle(self.zara.jid)
        ok(self.zoe.iq("set", "<query xmlns='jabber:iq:privacy'><list name='%s'><item type='jid' value='%s' "
                              "action='allow' order='1'/></list></query>" % (user, c.bare)))
        done(command(self.room, self.zoe, "assign", {"uri": HOST, "jid": c.bare}))
        assert self.rows_with(c.bare) == [1, 1, 1, 1]
        return c.bare

    def add_rows(self, prefix, n, value="filler", tables=TABLES):
        for table in tables:
            owner, column = TABLES[table]
            changes = {owner: "'%s' || k" % prefix, column: "'%s'" % value}
            picked = ", ".join(changes.get(c, '"%s"' % c) for c in self.sql(self.columns_query % table))
            self.sql("WITH RECURSIVE n(k) AS (SELECT 1 UNION ALL SELECT k + 1 FROM n WHERE k < %d) INSERT "
                     "INTO %s SELECT %s FROM (SELECT * FROM %s LIMIT 1) AS t, n" % (n, table, picked, table))

    def pages_to_remove(self, jid):
        scans = r'storage_operations_total\{\S*"scan"\S*'
        before = metric(self.s, scans)
        self.s.command("account unregister", jid=jid)
        pages = metric(self.s, scans) - before
        assert self.rows_with(jid) == [0, 0, 0, 0]
        return pages

    def check_growth(self):
        first, *later, last = map(self.mentioned_account, ("first", "second", "third", "last"))
        self.add_rows("a", 1600)
        pages = self.pages_to_remove(first)
        self.add_rows("b", 5000)
        # Any one of the tables would take 10 pages more. Timers read a page now and then.
        assert min(map(self.pages_to_remove, later)) < pages + 8
        self.add_rows("c", 501, last, ["antispam_known"])         # more than a page
        self.pages_to_remove(last)
        assert self.rows_with("filler") == 4 * [6600]


@pytest.fixture
def on_sqlite(make_server, connect):
    s = make_server(PLUGINS, start=False)
    s.config["storage"] = {"default": "sqlite", "backends": {"sqlite": {"synchronous": "normal"}}}

    def sql(statement):
        with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"), timeout=60)) as db, db:
            return [row[0] for row in db.execute(statement)]
    return Crowd(s, connect, sql, "SELECT name FROM pragma_table_info('%s')")


def test_on_sqlite(on_sqlite):
    def indexes():
        return len(on_sqlite.sql("SELECT 1 FROM sqlite_master WHERE type = 'index' AND name LIKE '%.%.%'"))
    jid = on_sqlite.mentioned_account("later")
    on_sqlite.check_growth()
    on_sqlite.s.ctl("upgrade")
    assert indexes() == 0, "nobody can write while SQLite builds an index"
    on_sqlite.s.restart(hard=True)
    assert indexes() == 4
    on_sqlite.pages_to_remove(jid)
    on_sqlite.s.ctl("backup", on_sqlite.s.path("backup"))          # it reads each index, too


def test_an_index_that_cannot_be_created(on_sqlite):
    jid = on_sqlite.mentioned_account("first")
    on_sqlite.add_rows("a", 1600)
    # SQLite ignores the case of names, so this one is in the way.
    on_sqlite.sql('CREATE TABLE "PRIVACY_LISTS.LISTS.ALLOW" (x)')
    on_sqlite.pages_to_remove(jid)
    on_sqlite.s.restart().wait_log("an index could not be created")


def on_postgresql(make_server, connect, front=None):
    s, db, schema = make_server(PLUGINS, start=False), database.shared("pgsql"), "removal_%d" % time.time_ns()
    s.config["storage"] = {"default": "pgsql", "backends": {"pgsql": (front or db).settings_for(schema)}}
    return Crowd(s, connect, lambda statement: db.sql(statement, schema=schema).split(),
                 "SELECT attname FROM pg_attribute WHERE attrelid = '%s'::regclass AND attnum > 0 "
                 "ORDER BY attnum")


def validity(crowd):
    return crowd.sql("SELECT indisvalid FROM pg_index JOIN pg_class ON oid = indexrelid "
                     "WHERE relname LIKE '%.%.%' AND pg_table_is_visible(oid)")


def test_on_postgresql(make_server, connect):
    on_postgresql(make_server, connect).check_growth()


@pytest.mark.outside("starts PgBouncer")
def test_behind_a_pooler(make_server, connect):
    with contextlib.closing(PgBouncer(database.shared("pgsql"))) as pooler:
        crowd = on_postgresql(make_server, connect, pooler)
        jid = crowd.mentioned_account("first")
        crowd.add_rows("a", 1600)
        crowd.pages_to_remove(jid)
        until(lambda: validity(crowd).count("t") >= 4)
        crowd.s.stop(hang_up=True)


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_writes_go_on_while_postgresql_builds_indexes(make_server, connect, is_interrupted):
    """An old snapshot, such as that of a dump, keeps the builds from ending."""
    builders = "FROM pg_stat_activity WHERE query LIKE 'CREATE INDEX%'"
    crowd = on_postgresql(make_server, connect)
    first, last = map(crowd.mentioned_account, ("first", "last"))
    crowd.add_rows("a", 1600)
    with subprocess.Popen(database.shared("pgsql").psql_words(), stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True, cwd="/") as dump:
        print("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1;", file=dump.stdin, flush=True)
        assert dump.stdout.readline() == "1\n"
        crowd.pages_to_remove(first)
        crowd.pages_to_remove(crowd.mentioned_account("second"))
        assert validity(crowd) == 4 * ["f"] and len(crowd.sql("SELECT pid " + builders)) == 4
        if is_interrupted:
            crowd.sql("SELECT pg_terminate_backend(pid) " + builders)
    until(lambda: not crowd.sql("SELECT pid " + builders))
    assert validity(crowd) == 4 * ["f" if is_interrupted else "t"]
    crowd.pages_to_remove(last)
    until(lambda: validity(crowd) == 5 * ["t"])        # held messages have two partitions

"""Several hosts of one database: failovers, former primaries, standbys, and migrations beside a dump.

MEERKAT_TEST_STORAGE=mysql tries MariaDB.
"""

import contextlib
import os
import socket
import struct
import subprocess
import time

import pytest

from mk import database
from mk.backends import check, findings, until
from mk.database import KIND

OUTDATED = "has outdated data"


def storage(settings):
    return {"storage": {"default": settings["plugin"], "backends": {settings["plugin"]: settings}}}


def exists(server, account):
    return server.request("account check", jid=account.jid)["ok"]


def register(server):
    """A new account, as soon as the database takes writes."""
    jid = "first%d@%s" % (time.monotonic_ns(), server.domain)
    until(lambda: server.request("account register", jid=jid, password="a long secret")["ok"], 30)
    return server.account()


@pytest.fixture(scope="module")
def pair():
    with contextlib.closing(database.of(KIND)) as first, contextlib.closing(database.of(KIND)) as second:
        yield first, second


class Site:
    """A server that has failed over from `old` to `new`. Only `new` has the account `late`."""

    def __init__(self, pair, make_server, schema):
        self.old, self.new = pair
        self.hosts = [db.socket_in(db.folder)[1] for db in pair]
        self.settings = self.old.settings_for(schema, host=" %s , %s" % tuple(self.hosts))
        self.server = make_server(storage(self.settings))
        self.early = self.server.account()
        self.server.stop()
        self.new.become_copy_of(self.old)
        self.server.start()
        self.old.stop()
        self.late = register(self.server)
        self.old.start()

    def ctl(self, *words):
        """With the configuration, so that it works without a running server."""
        p = subprocess.run([os.path.join(self.server.build, "meerkatctl"), "-c",
                            self.server.path("meerkat.yml"), *words], capture_output=True, text=True)
        assert p.returncode == 0, p.stderr
        return p.stdout


@pytest.fixture
def site(pair, make_server, request):
    for db in pair:
        if db.process is None:
            db.start()
    return Site(pair, make_server, request.node.name[-40:].strip("_]").replace("[", "_").lower())


def test_no_start_goes_back_to_the_former_primary(site, make_server):
    assert exists(site.server.restart(), site.late)
    assert "its host %s takes writes, but %s" % (site.hosts[0], OUTDATED) in findings(site.server, KIND)
    site.server.stop()
    assert exists(make_server(storage(site.settings)), site.late), "with a new data folder"


def test_the_former_primary_is_used_once_it_has_caught_up(site):
    site.old.become_copy_of(site.new)
    site.new.stop()
    register(site.server)
    assert exists(site.server, site.late) and "older data" not in site.server.log()
    assert "its host %s fails" % site.hosts[1] in findings(site.server, KIND)


@pytest.mark.parametrize("restarts", [False, True, "long ago"])
def test_a_command_accepts_the_former_primary(site, restarts):
    s = site.server
    assert site.hosts[0] not in site.ctl("storage", "accept-host")
    site.new.stop()
    if restarts:
        s.stop()
        s.start(wait=False).wait_log(OUTDATED)
        if restarts == "long ago":     # it has opened its control socket
            until(lambda: OUTDATED in s.ctl("status", check=False).stderr, 30)
    else:
        until(lambda: not s.request("account list", domain=s.domain)["ok"] and OUTDATED in s.log(), 30)
    assert site.hosts[0] in site.ctl("storage", "accept-host")
    if restarts:
        s.wait_ready()
    latest = register(s)
    site.new.start()
    s.restart()
    assert [exists(s, x) for x in (site.early, site.late, latest)] == [True, False, True]


def test_a_restore_accepts_the_former_primary(site, tmp_path):
    site.server.ctl("backup", tmp_path / "backup")
    site.server.stop()
    site.new.stop()
    site.ctl("restore", tmp_path / "backup", "--force")
    assert exists(site.server.start(), site.late)


@pytest.mark.parametrize("event", ["only host", "lost commits"])
def test_older_data_without_a_better_host_is_a_warning(site, event):
    site.server.stop()
    if event == "only host":
        site.server.config["storage"]["backends"][KIND]["host"] = site.hosts[0]
    else:
        site.new.become_copy_of(site.old)
    assert exists(site.server.start(), site.early)
    assert site.server.log().count("the database has older data") == 1


@pytest.mark.parametrize("host", ["one.test two.test", " , "])
def test_a_malformed_list_of_hosts_is_refused(make_server, host):
    p = check(make_server(storage({"plugin": KIND, "host": host}), start=False))
    assert p.returncode != 0 and "hosts" in p.stderr, p.stderr


def test_a_migration_behind_a_dump_holds_up_nobody(make_server):
    db, schema = database.shared(KIND), "dumped%d" % os.getpid()
    s = make_server(storage(db.settings_for(schema)))
    s.stop()
    record = "SELECT name, columns FROM meerkat_tables WHERE columns LIKE '%INT NULL' ORDER BY name LIMIT 1"
    table, columns = db.sql(record, schema=schema).split("|")
    older, last = columns.rsplit(", ", 1)
    db.sql("ALTER TABLE %s DROP COLUMN \"%s\"; UPDATE meerkat_tables SET version = version - 1, "
           "columns = '%s' WHERE name = '%s'" % (table, last.split()[0], older, table), schema=schema)
    words = db.psql_words() if KIND == "pgsql" else [
        "mariadb", "--no-defaults", "-NBn", "-u", "root", "-S", db.path("socket")]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd="/") as dump:
        print("BEGIN; SELECT count(*) FROM %s.%s;" % (schema, table), file=dump.stdin, flush=True)
        assert dump.stdout.readline() == "0\n"
        s.start(wait=False)
        limit = "SET lock_timeout = '10s'" if KIND == "pgsql" else "SET lock_wait_timeout = 10"
        until(lambda: db.sql(limit + "; SELECT count(*) FROM " + table, schema=schema) == "0" and
              "such as a dump" in s.log(), 60)
    s.wait_ready()
    assert db.sql(record, schema=schema) == table + "|" + columns


def await_standby(db, awaits):
    """There is none, so commits then wait."""
    if db.kind == "mysql":
        db.sql("SET GLOBAL rpl_semi_sync_master_enabled = %d" % awaits)
        return
    name = "away" if awaits else ""
    db.sql("ALTER SYSTEM SET synchronous_standby_names = '%s'" % name)
    db.stop()
    db.start()


@pytest.mark.parametrize("kind, settings", [("pgsql", []), pytest.param(
    "mysql", ["log-bin=log", "rpl-semi-sync-master-timeout=3600000"],
    marks=pytest.mark.outside("starts MariaDB"))])
def test_writes_leave_no_connections_behind_while_the_standby_is_away(make_server, connect, kind, settings):
    with contextlib.closing(database.of(kind, settings=settings)) as db:
        s = make_server(storage(db.settings_for("waits", statement_timeout="1s")))
        ann = s.account()
        await_standby(db, True)
        for k in range(20):
            jid = "user%d@%s" % (k, s.domain)
            assert not s.request("account register", jid=jid, password="a long secret")["ok"]
        assert db.connections() <= 12
        connect(ann, server=s)
        assert "error: waits for a synchronous standby" in findings(s, kind)
        await_standby(db, False)
        register(s)
        s.stop(hang_up=True)


def test_cockroachdb_is_refused_by_name(make_server):
    """A stand-in completes the login, and reports the parameter that only CockroachDB has."""
    def message(kind, body):
        return kind + struct.pack("!I", len(body) + 4) + body
    with socket.create_server(("127.0.0.1", 0)) as listener:
        s = make_server(storage({"plugin": "pgsql", "host": "127.0.0.1", "sslmode": "disable",
                                 "port": listener.getsockname()[1]}), start=False).start(wait=False)
        listener.settimeout(60)
        with listener.accept()[0] as conn:
            conn.recv(4096)
            conn.sendall(message(b"R", bytes(4)) + message(b"S", b"server_version\x0013.0.0\0") +
                         message(b"S", b"crdb_version\0CockroachDB CCL v24.1.0\0") + message(b"Z", b"I"))
            with pytest.raises(AssertionError, match="CockroachDB, which is not supported"):
                s.wait_ready()

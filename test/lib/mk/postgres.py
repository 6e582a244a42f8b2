"""A PostgreSQL server that tests start, stop, freeze and stand in front of.

shared() is one per process, for MEERKAT_TEST_STORAGE=pgsql; a test that does
something to its server makes one of its own: Postgres(sync=True). Without the
programs of PostgreSQL such tests are skipped.
"""

import contextlib
import os
import shutil
import signal
import subprocess

from . import database
from .database import Database, Proxy  # noqa: F401


def programs():
    """The folder of initdb, postgres and psql, or None."""
    return database.find(os.environ.get("MEERKAT_POSTGRES_BIN"),
                         ("/usr/lib/postgresql/*/bin", "/usr/pgsql-*/bin", "/usr/bin",
                          "/usr/local/bin", "/usr/local/pgsql/bin"), ("initdb", "postgres", "psql"))


def other_user():
    """PostgreSQL refuses to run as root: who runs it then."""
    return Postgres.other_user()


class Postgres(Database):
    """
    sync: with fsync, for tests that count on what a crash leaves.
    tls: (certificate, key) to listen with TLS on 127.0.0.1, port `port`.
    wal_segment: MB of the files of the write-ahead log; in a simulation always 1.
    """

    kind, user, ends, crashes = "pgsql", "postgres", signal.SIGINT, signal.SIGQUIT

    def __init__(self, sync=False, tls=None, settings=(), wal_segment=16):
        self.bin = programs()
        if self.bin is None or (os.getuid() == 0 and other_user() is None):
            import pytest              # not needed by what is no test
            pytest.skip("no PostgreSQL server: install the package postgresql, or set "
                        "MEERKAT_POSTGRES_BIN")
        super().__init__("mk-pg-")
        self.port = 5432
        self.settings = ["fsync=%s" % ("on" if sync else "off"), "max_connections=100",
                         "shared_buffers=64MB", "log_min_messages=warning",
                         "password_encryption=scram-sha-256", *settings]
        if tls:
            from .server import Ports
            self.port, self.lock = Ports.take()
            for name, file in zip(("server.crt", "server.key"), tls):
                shutil.copy(file, self.path(name))
                os.chmod(self.path(name), 0o600)
            self.settings += ["listen_addresses=127.0.0.1", "ssl=on",
                              "ssl_cert_file=" + self.path("server.crt"),
                              "ssl_key_file=" + self.path("server.key")]
        else:
            self.settings += ["listen_addresses="]
        template = os.environ.get("MEERKAT_POSTGRES_TEMPLATE")
        if template:
            subprocess.run(["cp", "-r", template, self.path("data")], check=True)
        self.own(self.folder)
        if not template:
            self.command(os.path.join(self.bin, "initdb"), "-D", self.path("data"), "-U", "test",
                         "-A", "trust", "-E", "UTF8", "--locale=C", "-N", "--wal-segsize=%d" % wal_segment)
        self.start()

    def run(self):
        words = []
        for setting in self.settings:
            words += ["-c", setting]
        return self.spawn(os.path.join(self.bin, "postgres"), "-D", self.path("data"), "-k",
                          self.folder, "-p", str(self.port), *words)

    def socket_in(self, folder):
        """Its path there, and what settings call it."""
        return os.path.join(folder, ".s.PGSQL.%d" % self.port), folder

    # ---- looking at it ------------------------------------------------------

    def ask_for_password(self, role):
        """From now on the role, which others are let in without, needs its own."""
        hba = self.path("data", "pg_hba.conf")
        with open(hba) as f:
            trust = f.read()
        with open(hba, "w") as f:
            f.write("local all %s scram-sha-256\n" % role + trust)
        self.psql("SELECT pg_reload_conf()")

    def psql_words(self, *more):
        return [os.path.join(self.bin, "psql"), "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", self.folder,
                "-p", str(self.port), "-U", "test", *more, "postgres"]

    def psql(self, sql, check=True, schema=None):
        """What psql prints, rows as lines, columns with |."""
        if schema:
            sql = 'SET search_path = "%s"; %s' % (schema, sql)
        p = subprocess.run(
            self.psql_words("-c", sql),
            capture_output=True, text=True, timeout=60, stdin=subprocess.DEVNULL, cwd="/",
            env=dict(os.environ, PGAPPNAME="admin"))
        if check:
            assert p.returncode == 0, p.stderr
        return p.stdout.strip()

    sql = psql

    def settings_for(self, schema, **more):
        """The section storage.backends.NAME of a configuration."""
        return {"plugin": "pgsql", "host": self.folder, "port": self.port, "database": "postgres",
                "user": "test", "schema": schema, **more}

    def copy_account(self, schema, count):
        """user1, user2, and so on: copies of user0, which are quickly made."""
        columns = self.psql("SELECT column_name FROM information_schema.columns WHERE table_name = 'account' "
                            "AND table_schema = '%s' ORDER BY ordinal_position" % schema).split()
        picked = ", ".join("'user' || n" if c == "user" else '"%s"' % c for c in columns)
        for first in range(1, count + 1, 100000):
            self.psql("INSERT INTO account SELECT %s FROM account, generate_series(%d, %d) AS n WHERE "
                      "\"user\" = 'user0'" % (picked, first, min(count, first + 99999)), schema=schema)
        self.psql("ANALYZE account", schema=schema)

    def connections(self):
        return int(self.psql("SELECT count(*) FROM pg_stat_activity "
                             "WHERE application_name = 'meerkat'"))

    def is_encrypted(self):
        """Whether all of Meerkat's connections are."""
        return self.psql("SELECT DISTINCT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) "
                         "WHERE application_name = 'meerkat'") == "t"

    def partitions(self, schema, table):
        return int(self.psql("SELECT count(*) FROM pg_inherits WHERE inhparent = '%s'::regclass" %
                             table, schema=schema))

    # ---- what is done to those who use it -------------------------------------

    def make_user(self, name, password=None):
        """An owner like others: a superuser can't be refused anything."""
        self.psql("CREATE ROLE %s LOGIN %s" % (name, "PASSWORD '%s'" % password if password else ""))
        self.psql("GRANT CREATE ON DATABASE postgres TO " + name)
        if password:
            self.ask_for_password(name)

    def revoke(self, schema, name):
        """What the log says then; a function ends it."""
        tables = 'ALL TABLES IN SCHEMA "%s"' % schema
        self.psql("REVOKE ALL ON %s FROM %s" % (tables, name))
        return "permission denied for table", lambda: self.psql(
            "GRANT ALL ON %s TO %s" % (tables, name))

    @contextlib.contextmanager
    def locked(self, schema, table):
        """Meanwhile, who reads or writes that table waits."""
        with subprocess.Popen(self.psql_words(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                              cwd="/", env=dict(os.environ, PGAPPNAME="admin")) as p:
            print('BEGIN; LOCK TABLE "%s".%s; SELECT 1;' % (schema, table), file=p.stdin, flush=True)
            assert p.stdout.readline() == "1\n"
            yield

    def make_read_only(self, name):
        """For new connections of that user."""
        self.psql("ALTER ROLE %s SET default_transaction_read_only = on" % name)
        return lambda: self.psql("ALTER ROLE %s RESET default_transaction_read_only" % name)


def make_template() -> None:
    """Leaves a data folder in TMPDIR, which simulations copy instead of running initdb."""
    server = Postgres(wal_segment=1)
    server.stop()
    os.rename(server.path("data"), os.path.join(os.environ["TMPDIR"], "template"))


def shared():
    return database.shared("pgsql")

"""PgBouncer in front of a test's PostgreSQL, on a socket of its own. Without it such tests are skipped."""

import os
import shutil
import signal
import subprocess

from .database import Database


class PgBouncer(Database):
    """Its database `postgres` is pooled in transaction mode, `statements` in statement mode. Each
    transaction gets the connection that has been idle longest, so a client seldom keeps its session."""

    kind, user, ends, crashes = "pgsql", "postgres", signal.SIGKILL, signal.SIGKILL
    port = 6432

    def __init__(self, postgres, pool_size=3):
        self.program = shutil.which("pgbouncer", path=os.environ.get("PATH", "") + ":/usr/sbin")
        if not self.program:
            import pytest              # not needed by what is no test
            pytest.skip("no pgbouncer")
        super().__init__("mk-pgbouncer-")
        self.postgres = postgres
        target = "host=%s port=%d dbname=postgres" % (postgres.folder, postgres.port)
        with open(self.path("users"), "w") as f:
            f.write('"test" ""\n')
        with open(self.path("ini"), "w") as f:
            f.write("\n".join([
                "[databases]", "postgres = " + target, "statements = %s pool_mode=statement" % target,
                "[pgbouncer]", "unix_socket_dir = " + self.folder, "listen_port = %d" % self.port,
                "auth_type = trust", "auth_file = " + self.path("users"), "pool_mode = transaction",
                "default_pool_size = %d" % pool_size, "server_round_robin = 1", ""]))
        self.own(self.folder)
        self.start()

    def run(self):
        return self.spawn(self.program, self.path("ini"))

    def sql(self, sql, check=True):
        """As another client of the pool."""
        words = self.postgres.psql_words("-h", self.folder, "-p", str(self.port), "-c", sql)
        p = subprocess.run(words, capture_output=True, text=True, timeout=60, stdin=subprocess.DEVNULL,
                           cwd="/")
        assert not check or p.returncode == 0, p.stderr
        return p.stdout.strip()

    def settings_for(self, schema, **more):
        return self.postgres.settings_for(schema, host=self.folder, port=self.port, **more)

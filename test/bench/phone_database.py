"""A PostgreSQL for the phones' benchmarks, which tells what it has cost and can return to a saved state."""

import os
import shutil
import subprocess
import time
from typing import Any

from mk.postgres import Postgres
from mk.process import cpu_of_tree
from mk.server import Ports


def cpu_ms(pid: int) -> float:
    """By the process's CPU clock (clock_getcpuclockid), which is finer than the ticks in /proc."""
    return 1000 * time.clock_gettime(~pid << 3 | 2)


def written_bytes(pid: int) -> int:
    with open(f"/proc/{pid}/io") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("write_bytes:"))


class Database(Postgres):
    """It listens on loopback, and syncs its commits once its state is saved."""

    def __init__(self) -> None:
        super().__init__(settings=["shared_preload_libraries=pg_stat_statements", "max_connections=300",
                                   "shared_buffers=128MB"])
        self.psql("CREATE EXTENSION pg_stat_statements")
        self.stop()
        self.port, self.lock = Ports.take()
        self.settings.append("listen_addresses=127.0.0.1")
        self.start()

    def meerkat_settings(self) -> dict[str, Any]:
        backend = self.settings_for("meerkat", host="127.0.0.1", sslmode="disable")
        return {"storage": {"default": "pgsql", "backends": {"pgsql": backend}}}

    def save(self) -> None:
        """Stops it, after the vacuum that would otherwise run during a measurement."""
        filled = self.psql("SELECT relid::regclass FROM pg_stat_user_tables WHERE n_live_tup > 50")
        self.psql("VACUUM ANALYZE " + ", ".join(filled.splitlines()))
        self.stop()
        os.rename(self.path("data"), self.path("saved"))
        self.settings.append("fsync=on")

    def export_saved(self, folder: str) -> None:
        """Copies the saved data into a new folder, which appears only when it is complete."""
        shutil.rmtree(folder + ".part", ignore_errors=True)
        shutil.copytree(self.path("saved"), folder + ".part")
        os.rename(folder + ".part", folder)

    def import_saved(self, folder: str) -> None:
        """Like save(), but with the data that export_saved() has left in the folder."""
        self.stop()
        shutil.copytree(folder, self.path("saved"))
        self.own(self.path("saved"))
        self.settings.append("fsync=on")

    def restore(self) -> None:
        """Starts it on a copy of the saved data."""
        self.stop()
        shutil.rmtree(self.path("data"), ignore_errors=True)
        subprocess.run(["cp", "-a", self.path("saved"), self.path("data")], check=True)
        self.start()

    def cpu_ms(self) -> float:
        return float(1000 * cpu_of_tree(self.process.pid))

    def statements(self) -> tuple[int, int]:
        """Those for the people, and those for the nodes' leases and heartbeats."""
        patterns = "", "cluster_node", "^(INSERT|UPDATE).*cluster_node", "^SELECT .CASE.*given up this write"
        sums = ", ".join(f"coalesce(sum(calls) FILTER (WHERE query ~ '{p}'), 0)" for p in patterns)
        row = self.psql(f"SELECT {sums} FROM pg_stat_statements WHERE query !~ 'pg_stat_statements'")
        total, own, own_writes, deadlines = map(int, row.split("|"))
        own += min(own_writes, deadlines)              # a write comes with a check of its deadline
        return total - own, own

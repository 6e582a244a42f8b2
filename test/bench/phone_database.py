"""A PostgreSQL for the phones' benchmarks, which tells what it has cost and can return to a saved state."""

import contextlib
import os
import pathlib
import shutil
import subprocess
from typing import Any

from mk.postgres import Postgres
from mk.server import Ports


def cpu_ms(pid: int) -> float:
    """The CPU time of a process's threads, and of the children that it has waited for."""
    process = pathlib.Path(f"/proc/{pid}")
    ticks = sum(map(int, (process / "stat").read_text().rpartition(")")[2].split()[13:15]))
    nanoseconds = sum(int(thread.read_text().split()[0]) for thread in process.glob("task/*/schedstat"))
    return nanoseconds / 1e6 + 1000 * ticks / os.sysconf("SC_CLK_TCK")


def written_bytes(pid: int) -> int:
    """With those of the children that the process has waited for."""
    with open(f"/proc/{pid}/io") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("write_bytes:"))


class Database(Postgres):
    """It listens on loopback, and syncs its commits."""

    def __init__(self) -> None:
        super().__init__(sync=True, settings=["shared_preload_libraries=pg_stat_statements",
                                              "max_connections=300", "shared_buffers=128MB"])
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

    def restore(self) -> None:
        """Starts it on a copy of the saved data."""
        self.stop()
        shutil.rmtree(self.path("data"), ignore_errors=True)
        subprocess.run(["cp", "-a", self.path("saved"), self.path("data")], check=True)
        self.start()

    def cpu_ms(self) -> float:
        while True:
            # A process that ends meanwhile passes its time on to its parent.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                return sum(map(cpu_ms, self.processes()))

    def statements(self) -> int:
        return int(self.psql("SELECT coalesce(sum(calls), 0) FROM pg_stat_statements "
                             "WHERE query NOT LIKE '%pg_stat_statements%'"))

"""`peers.py --phones`: runs the phone scenario on the servers in turns, and collects what it costs."""

import contextlib
import itertools
import math
import os
import shutil
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from phone_database import Database, written_bytes
from phone_figures import Rounds
from phone_load import Generator
from phone_servers import SCENARIO, Ejabberd, Meerkat, Peer, Prosody

TITLES = {"meerkat": "Meerkat", "prosody": "Prosody", "ejabberd": "ejabberd"}
PEERS: dict[str, type[Peer]] = {"prosody": Prosody, "ejabberd": Ejabberd}
# For each figure of CPU time: its phase, which is named after what it counts.
PHASES = {"login": "login", "resume": "resume", "message": "messages"}


def new_server(name: str, build: str, root: str, database: Database | None) -> Meerkat | Peer:
    if name in PEERS:
        return PEERS[name](root, database)
    return Meerkat(database.meerkat_settings() if database else None, build=build)


def bytes_written_by_stop(server: Meerkat | Peer) -> int:
    """Stops the server. It is not reaped yet, so that its counters can still be read."""
    pid = server.pid
    before = written_bytes(pid)
    server.process.terminate()
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    return written_bytes(pid) - before


class PreparedServer:
    """A server with its people. Each round starts from a copy of the data that the set-up has left."""

    def __init__(self, server: Meerkat | Peer, database: Database | None, build: str,
                 variables: Mapping[str, str]) -> None:
        self.server, self.database, self.build = server, database, build
        self.options = [f"--set={name}={value}" for name, value in variables.items()]

    def prepare(self) -> None:
        server = self.server
        server.start()
        # ejabberd fails to create PEP nodes for several users at once.
        one_at_a_time = ["--concurrency", "1"] if isinstance(server, Ejabberd) else []
        with self.generator("--setup-only", *one_at_a_time) as setup:
            setup.summary()
        server.stop()
        os.rename(server.path("data"), server.path("prepared"))
        if self.database:
            self.database.save()

    def generator(self, *options: str) -> Generator:
        return Generator(self.server, SCENARIO, *self.options, *options, build=self.build)

    def run_round(self, report: list[str]) -> tuple[dict[str, Any], dict[str, float]]:
        """The scenario's summary, and its figures."""
        server, database = self.server, self.database
        shutil.copytree(server.path("prepared"), server.path("data"))
        if database:
            database.restore()
        # The kernel does not count a write to a page that is still dirty from the copy.
        os.sync()
        server.start()
        database_ms: dict[str, float] = {}
        with self.generator("--skip-setup", *report) as phones:
            for phase in "warm_up", *PHASES.values():
                phones.wait_for(phase=phase, name="generator_cpu_share")     # it comes at a phase's end
                database_ms[phase] = database.cpu_ms() - sum(database_ms.values()) if database else 0
            summary = phones.summary()
        if server.process.poll() is not None:
            phones.fail()
        late_bytes = bytes_written_by_stop(server)
        server.stop()
        shutil.rmtree(server.path("data"))
        if database:
            database.stop()
        return summary, figures(summary, late_bytes, database_ms)


def figures(summary: dict[str, Any], late_bytes: int, database_ms: Mapping[str, float]) -> dict[str, float]:
    """A phase in which nothing has succeeded has no costs; they show as nan."""
    costs = {name: value for phase in summary["phases"].values() for name, value in phase["results"].items()}

    def cpu_ms(name: str) -> float:
        phase = summary["phases"][name]
        count = phase["counters"].get(name) or phase["latencies"].get(name, {}).get("count") or math.nan
        return float(costs.get("cpu_per_" + name, math.nan) / 1000 + database_ms[name] / count)
    disk = costs.get("disk_per_messages", math.nan) + late_bytes / max(1, summary["counters"]["messages"])
    return {"memory": costs.get("memory_per_login", math.nan), "disk": disk / 1000,
            "latency": summary["latencies"]["delivery"]["p99_ms"],
            **{figure: cpu_ms(phase) for figure, phase in PHASES.items()}}


def compare(names: list[str], build: str, root: str, variables: dict[str, str], reports: str | None,
            count: int) -> tuple[Rounds, bool]:
    """Runs `count` rounds. Returns their figures, and whether all servers kept the scenario's limits."""
    for name, peer in PEERS.items():
        if name in names and not peer.find(root):
            sys.exit(f"peers: {name} is not installed under {root}; see test/bench/install-peers")
    if reports:
        os.makedirs(reports, exist_ok=True)
    have_passed = True
    rounds: dict[str, list[dict[str, float]]] = {TITLES[name]: [{} for _ in range(count)] for name in names}
    with contextlib.ExitStack() as stack:
        measured = {}
        for suffix, name in itertools.product(("", "-pgsql"), names):
            database = stack.enter_context(contextlib.closing(Database())) if suffix else None
            server = stack.enter_context(contextlib.closing(new_server(name, build, root, database)))
            measured[name, suffix] = PreparedServer(server, database, build, variables)
        with ThreadPoolExecutor(len(measured)) as pool:
            list(pool.map(PreparedServer.prepare, measured.values()))
        for k, (name, suffix) in itertools.product(range(count), measured):
            print(f"round {k + 1}: {name}{suffix}", file=sys.stderr)
            report = ["--html", os.path.join(reports, f"{name}{suffix}.html")] if reports else []
            summary, costs = measured[name, suffix].run_round(report)
            rounds[TITLES[name]][k].update({figure + suffix: value for figure, value in costs.items()})
            have_passed &= summary["passed"]
            for limit in summary["limits"]:
                if not limit["held"]:
                    print(f"peers: {name} broke the limit {limit['limit']}: {limit['seen']}", file=sys.stderr)
    return rounds, have_passed

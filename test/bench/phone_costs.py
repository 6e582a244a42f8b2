"""`peers.py`: runs the phone scenario on the servers in turns, and collects what it costs."""

import contextlib
import itertools
import math
import os
import shutil
import sys
import tempfile
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import phone_cluster
import yaml
from phone_database import Database, written_bytes
from phone_figures import HEADLINES, Rounds, number
from phone_load import CIRCLE, Generator, Json
from phone_servers import SCENARIO, Ejabberd, Meerkat, MongooseIM, Peer, Prosody

TITLES = {"meerkat": "Meerkat", "prosody": "Prosody", "ejabberd": "ejabberd", "mongooseim": "MongooseIM"}
CLUSTER_SIZES = {1: "one node", 3: "three nodes"}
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


def watch_database(phones: Generator, database: Database | None, phases: Iterable[str]) -> dict[str, float]:
    """Waits for the end of each phase, and returns the database's milliseconds of CPU in each."""
    database_ms: dict[str, float] = {}
    for phase in phases:
        phones.wait_for(phase=phase, name="generator_cpu_share")     # it comes at a phase's end
        database_ms[phase] = database.cpu_ms() - sum(database_ms.values()) if database else 0
    return database_ms


def check_limits(name: str, summary: Json) -> bool:
    for limit in summary["limits"]:
        if not limit["held"]:
            print(f"peers: {name} broke the limit {limit['limit']}: {limit['seen']}", file=sys.stderr)
    return bool(summary["passed"])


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
        with self.generator("--skip-setup", *report) as phones:
            database_ms = watch_database(phones, database, ["warm_up", *PHASES.values()])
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
            **{figure: cpu_ms(phase) for figure, phase in PHASES.items() if phase in database_ms}}


def compare(names: list[str], build: str, root: str, variables: dict[str, str], reports: str | None,
            count: int) -> tuple[Rounds, bool]:
    """Runs `count` rounds. Returns their figures, and whether all servers kept the scenario's limits."""
    for name, peer in PEERS.items():
        if name in names and not peer.find(root):
            sys.exit(f"peers: {name} is not installed under {root}; see test/bench/install-peers")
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
            have_passed &= check_limits(name, summary)
    return rounds, have_passed


# ---- clusters of Meerkat and MongooseIM ----

def cluster_scenario(with_block_lists: bool) -> Json:
    """The phone scenario without resumptions, at which MongooseIM 6.13 takes a phone out of its rooms."""
    with open(SCENARIO) as f:
        plan: Json = yaml.safe_load(f)
    plan["phases"] = [phase for phase in plan["phases"] if phase["name"] != "resume"]
    del plan["variables"]["resuming"]
    if not with_block_lists:
        plan["groups"][0]["on_login"].remove("blocklist")
    return plan


def measure_cluster(nodes: Sequence[Meerkat | Peer], database: Database, build: str,
                    options: list[str]) -> tuple[Json, dict[str, float]]:
    """The scenario's summary, and its figures summed over the nodes. Phones go to the nodes in turn."""
    plan = cluster_scenario(with_block_lists=isinstance(nodes[0], Meerkat))
    others = [word for node in nodes[1:]
              for word in ("--connect", f"127.0.0.1:{node.port_tls}", "--server-pid", str(node.pid))]
    os.sync()                                          # else the copy of the database delays the commits
    with Generator(nodes[0], plan, "--skip-setup", *others, *options, build=build) as phones:
        database_ms = watch_database(phones, database, [phase["name"] for phase in plan["phases"]])
        summary = phones.summary()
    for node in nodes:
        if node.process.poll() is not None:
            sys.exit(f"peers: a node has stopped:\n{node.log()[-2000:]}")
    return summary, figures(summary, 0, database_ms)


def prepare_once(name: str, build: str, release: str, people: int, data: str) -> str:
    """The folder in `data` that has the server's database with these people."""
    folder = os.path.join(data, f"{name}-{people}")
    if not os.path.isdir(folder):
        print(f"preparing {folder}", file=sys.stderr)
        with (phone_cluster.prepared_database(build, people) if name == "meerkat" else
              phone_cluster.prepared_mongooseim_database(release, build, people)) as database:
            database.export_saved(folder)
    return folder


def compare_clusters(build: str, release: str, data: str | None, variables: dict[str, str],
                     reports: str | None, count: int) -> tuple[Rounds, bool]:
    """Like compare(), for Meerkat and a release of MongooseIM on PostgreSQL, at each of CLUSTER_SIZES."""
    if not MongooseIM.find(release):
        sys.exit(f"peers: {release} is not a release of MongooseIM: it has no {MongooseIM.NEEDS}")
    users = str(variables.get("users", cluster_scenario(with_block_lists=True)["variables"]["users"]))
    if not users.isdecimal() or int(users) == 0 or int(users) % (2 * CIRCLE) or "circle" in variables:
        sys.exit(f"peers: with --mongooseim, users must be a multiple of {2 * CIRCLE}, and circle is fixed")
    options = [f"--set={name}={value}" for name, value in variables.items()]
    have_passed = True
    rounds: dict[str, list[dict[str, float]]] = {}
    with contextlib.ExitStack() as stack:
        data = data or stack.enter_context(tempfile.TemporaryDirectory(prefix="mk-people-"))
        databases = {}
        for name in "meerkat", "mongooseim":
            folder = prepare_once(name, build, release, int(users), data)
            databases[name] = stack.enter_context(contextlib.closing(Database()))
            databases[name].import_saved(folder)
        for k, size, (name, database) in itertools.product(range(count), CLUSTER_SIZES, databases.items()):
            title = f"{TITLES[name]}, {CLUSTER_SIZES[size]}"
            report = ["--html", os.path.join(reports, f"{name}-{size}.html")] if reports else []
            running: contextlib.AbstractContextManager[Sequence[Meerkat | Peer]] = (
                phone_cluster.running(build, database, size, lambda server: None) if name == "meerkat" else
                phone_cluster.running_mongooseim(release, database, size))
            with running as nodes:
                summary, costs = measure_cluster(nodes, database, build, options + report)
            shown = (f"{key} {number(costs[key])} {unit}" for key, (_, unit) in HEADLINES.items())
            print(f"round {k + 1}: {title}: {', '.join(shown)}", file=sys.stderr)
            rounds.setdefault(title, []).append(costs)
            have_passed &= check_limits(title, summary)
    return rounds, have_passed

"""`peers.py --phones`: runs the phone scenario on the servers in turns, and collects what it costs."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
from typing import Any

from mk import others
from phone_figures import Rounds
from phone_servers import Ejabberd, Meerkat, Peer, Prosody, scenario_command

TITLES = {"meerkat": "Meerkat", "prosody": "Prosody", "ejabberd": "ejabberd"}


def new_server(name: str, build: str) -> Meerkat | Peer:
    return Meerkat(build=build) if name == "meerkat" else Prosody() if name == "prosody" else Ejabberd()


def written_bytes(pid: int) -> int:
    with open(f"/proc/{pid}/io") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("write_bytes:"))


def bytes_written_by_stop(server: Meerkat | Peer) -> int:
    """Stops the server. It is not reaped yet, so that its counters can still be read."""
    pid = server.pid
    before = written_bytes(pid)
    server.process.terminate()
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    return written_bytes(pid) - before


class PreparedServer:
    """A server with its people. Each round starts from a copy of the data that the set-up has left."""

    def __init__(self, server: Meerkat | Peer, command: list[str]) -> None:
        self.server, self.command = server, command
        server.start()
        # ejabberd 23.01 fails to create PEP nodes for several users at once.
        setup = ["--setup-only", *(["--concurrency", "1"] if isinstance(server, Ejabberd) else [])]
        if subprocess.run([*command, *setup], stdout=subprocess.DEVNULL).returncode != 0:
            sys.exit("peers: the set-up has failed; the server's log ends with:\n" + server.log()[-2000:])
        server.stop()
        os.rename(server.path("data"), server.path("prepared"))

    def run_round(self, report: list[str]) -> tuple[dict[str, Any], int]:
        """The scenario's summary, and the bytes that the server wrote after it."""
        server = self.server
        shutil.copytree(server.path("prepared"), server.path("data"))
        # The kernel does not count a write to a page that is still dirty from the copy.
        os.sync()
        server.start()
        run = subprocess.run([*self.command, "--skip-setup", "--server-pid", str(server.pid), "--json",
                              *report], stdout=subprocess.PIPE)
        if run.returncode not in (0, 1) or server.process.poll() is not None:
            sys.exit("peers: the scenario has failed; the server's log ends with:\n" + server.log()[-2000:])
        late_bytes = bytes_written_by_stop(server)
        server.stop()
        shutil.rmtree(server.path("data"))
        return json.loads(run.stdout), late_bytes


def figures(summary: dict[str, Any], late_bytes: int) -> dict[str, float]:
    """A phase in which nothing has succeeded has no costs; they show as nan."""
    costs = {name: value for phase in summary["phases"].values() for name, value in phase["results"].items()}
    disk, memory, message, login, resume = (costs.get(name, float("nan")) for name in (
        "disk_per_messages", "memory_per_login", "cpu_per_messages", "cpu_per_login", "cpu_per_resume"))
    disk += late_bytes / max(1, summary["counters"]["messages"])
    return {"memory": memory, "message": message / 1000, "login": login / 1000, "resume": resume / 1000,
            "disk": disk / 1000, "latency": summary["latencies"]["delivery"]["p99_ms"]}


def compare(names: list[str], build: str, variables: dict[str, str], reports: str | None,
            count: int) -> tuple[Rounds, bool]:
    """Runs `count` rounds. Returns their figures, and whether all servers kept the scenario's limits."""
    for name, program in ("prosody", others.PROSODY), ("ejabberd", others.EJABBERD):
        if name in names and not program:
            sys.exit(f"peers: {name} is not installed (Prosody needs lua-unbound), or `unshare -rm` is "
                     "forbidden; name the servers to measure")
    if reports:
        os.makedirs(reports, exist_ok=True)
    have_passed = True
    rounds: dict[str, list[dict[str, float]]] = {TITLES[name]: [] for name in names}
    with contextlib.ExitStack() as stack:
        measured = {}
        for name in names:
            server = stack.enter_context(contextlib.closing(new_server(name, build)))
            measured[name] = PreparedServer(server, scenario_command(build, server.port_tls, variables))
        for name in names * count:
            report = ["--html", os.path.join(reports, name + ".html")] if reports else []
            summary, late_bytes = measured[name].run_round(report)
            rounds[TITLES[name]].append(figures(summary, late_bytes))
            have_passed &= summary["passed"]
            for limit in summary["limits"]:
                if not limit["held"]:
                    print(f"peers: {name} broke the limit {limit['limit']}: {limit['seen']}", file=sys.stderr)
    return rounds, have_passed

"""`peers.py --phones`: runs the phone scenario on each server in turn, and prints what it costs."""

import contextlib
import json
import os
import subprocess
import sys
from typing import Any

from mk import others
from phone_servers import Ejabberd, Meerkat, Peer, Prosody, scenario_command

HEADINGS = ("server", "KB to disk per message", "KiB per person", "µs per message", "µs per login",
            "µs per resumption", "p99 of a delivery, ms", "limits")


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


def measure(server: Meerkat | Peer, command: list[str], report: list[str]) -> tuple[dict[str, Any], int]:
    """The scenario's summary, and the bytes that the server wrote after it."""
    server.start()
    # ejabberd 23.01 fails to create PEP nodes for several users at once.
    setup = ["--setup-only", *(["--concurrency", "1"] if isinstance(server, Ejabberd) else [])]
    if subprocess.run([*command, *setup], stdout=subprocess.DEVNULL).returncode != 0:
        sys.exit("peers: the set-up has failed; the server's log ends with:\n" + server.log()[-2000:])
    server.restart()
    run = subprocess.run([*command, "--skip-setup", "--server-pid", str(server.pid), "--json", *report],
                         stdout=subprocess.PIPE)
    if run.returncode not in (0, 1) or server.process.poll() is not None:
        sys.exit("peers: the scenario has failed; the server's log ends with:\n" + server.log()[-2000:])
    return json.loads(run.stdout), bytes_written_by_stop(server)


def cells(summary: dict[str, Any], late_bytes: int) -> list[str]:
    """A phase in which nothing has succeeded has no costs; they show as nan."""
    costs = {name: value for phase in summary["phases"].values() for name, value in phase["results"].items()}
    disk, memory, message, login, resume = (costs.get(name, float("nan")) for name in (
        "disk_per_messages", "memory_per_login", "cpu_per_messages", "cpu_per_login", "cpu_per_resume"))
    disk += late_bytes / max(1, summary["counters"]["messages"])
    broken = [f"{limit['limit']}: {limit['seen']}" for limit in summary["limits"] if not limit["held"]]
    return [f"{disk / 1000:.1f}", f"{memory:.1f}", f"{message:.0f}", f"{login:.0f}", f"{resume:.0f}",
            f"{summary['latencies']['delivery']['p99_ms']:.1f}",
            "broken: " + "; ".join(broken) if broken else "held"]


def compare(names: list[str], build: str, variables: dict[str, str], reports: str | None) -> bool:
    """Whether all servers kept the scenario's limits."""
    for name, program in ("prosody", others.PROSODY), ("ejabberd", others.EJABBERD):
        if name in names and not program:
            sys.exit(f"peers: {name} is not installed (Prosody needs lua-unbound), or `unshare -rm` is "
                     "forbidden; name the servers to measure")
    if reports:
        os.makedirs(reports, exist_ok=True)
    have_passed = True
    print("| " + " | ".join(HEADINGS) + " |\n" + "|---" * len(HEADINGS) + "|", flush=True)
    for name in names:
        report = ["--html", os.path.join(reports, name + ".html")] if reports else []
        with contextlib.closing(new_server(name, build)) as server:
            summary, late_bytes = measure(server, scenario_command(build, server.port_tls, variables), report)
        print("| " + " | ".join([name, *cells(summary, late_bytes)]) + " |", flush=True)
        have_passed &= summary["passed"]
    return have_passed

"""Counts what logins and messages cost on nodes with PostgreSQL, without what the nodes cost when idle.

Each node has 40 people, who send the same number of messages at each size. In a cluster, nearly all chat
messages are between people on different nodes. One more circle logs in, one person at a time. At last the
first people may resume their sessions through other nodes, and send their messages again.
"""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

import callgrind
import phone_cluster
import phone_load as load
from mk.backends import metric
from phone_database import Database
from phone_servers import Meerkat

Costs = dict[str, float]

SECONDS, IDLE_SECONDS, PATIENCE = 10, 3, 10
# For so long after a join, each batch of rows first waits for the other nodes (cluster/FAILOVER.md).
HANDOVER_SECONDS = 3 * PATIENCE
# Each frame between nodes gets its header from one of these functions.
FRAME_WRITERS = "mk_frame_head", "mk_frame_begin"
# The step, and how often each node's people do it in a second.
MESSAGES = {"chat": ({"chat": {**load.CHAT_WITH_RECEIPTS["chat"], "partners": 2}}, 3),
            "room": (load.ROOM_MESSAGE, 1)}


def people_of(nodes: int) -> int:
    return (nodes + 1) * load.CIRCLE


def warm_up_phases(nodes: int, kinds: Sequence[str]) -> list[load.Json]:
    """Two fill the caches. In the other two, each node runs its code while valgrind instruments it."""
    few = 3 * nodes
    most = nodes * load.CIRCLE - few
    steps = [MESSAGES[kind][0] for kind in kinds]
    first_messages = {"chat": {"users": most - 2, "arrival_rate": 100, "steps": [MESSAGES["chat"][0]]},
                      "room": {"users": most, "rate": 6 * nodes, "duration": 2, "steps": [load.ROOM_MESSAGE]}}
    return [load.phase("most_logins", {"users": most, "concurrency": 8, "steps": ["login"]}),
            load.phase("most_messages", *(first_messages[kind] for kind in kinds)),
            load.phase("few_logins", {"skip": most, "users": few, "concurrency": 1, "steps": ["login"]}),
            load.phase("few_messages", {"skip": most, "users": few, "steps": steps}, settle="3s")]


def message_phase(name: str, kind: str, nodes: int) -> load.Json:
    step, rate = MESSAGES[kind]
    return load.phase(name, {"users": nodes * load.CIRCLE, "rate": rate * nodes, "duration": SECONDS,
                             "steps": [step]}, settle="2s")


def resume_phase(nodes: int) -> load.Json:
    """Connections go to the nodes in turn. If the last circle's logins have filled whole turns, one of its
    people resumes first, so that nobody else comes back to her node."""
    one_more = [{"skip": nodes * load.CIRCLE, "users": 1, "steps": ["resume"]}] * (load.CIRCLE % nodes == 0)
    return load.phase("resume", *one_more,
                      {"users": nodes * load.CIRCLE, "start": "1s", "concurrency": 1, "steps": ["resume"]},
                      settle="3s")


def counted(servers: Sequence[Meerkat], database: Database, work: Callable[[], object]) -> Costs:
    """The metric is read outside of what callgrind counts."""
    def syncs() -> float:
        return float(sum(pool.map(lambda server: metric(server, "journal_syncs_total"), servers)))
    with ThreadPoolExecutor(len(servers)) as pool:
        syncs_before, statements_before, began = syncs(), database.statements()[0], time.monotonic()
        list(pool.map(callgrind.reset, servers))
        work()
        costs = {"SQL statements": database.statements()[0] - statements_before,
                 "seconds": time.monotonic() - began}
        profiles = list(pool.map(callgrind.profile, servers))
        return {**costs, "journal syncs": syncs() - syncs_before,
                "instructions": sum(callgrind.totals(profile)[0] for profile in profiles),
                "frames": sum(callgrind.calls(profile, *FRAME_WRITERS) for profile in profiles)}


def configure(server: Meerkat, workers: int) -> None:
    server.config["server"].update(watchdog="1m", io_uring=False, workers=workers)
    if "cluster" in server.config:
        server.config["cluster"]["patience"] = PATIENCE
    callgrind.enable(server, from_start=False)


def measure(build: str, database: Database, nodes: int, kinds: Sequence[str],
            workers: int = 1, resumes: bool = False) -> dict[str, Costs]:
    """The costs of each of these kinds of message, and of a "login". With resumes, also those of a "resume",
    and of each kind afterwards, as "resumed_chat"."""
    phases, times = warm_up_phases(nodes, kinds), {}
    for kind in kinds:
        times[kind] = MESSAGES[kind][1] * nodes * SECONDS
        phases.append(message_phase(kind, kind, nodes))
    times["login"] = load.CIRCLE
    phases.append(load.phase("login", {"skip": nodes * load.CIRCLE, "concurrency": 1, "steps": ["login"]},
                             settle="3s"))
    if resumes:
        times["resume"] = nodes * load.CIRCLE + (load.CIRCLE % nodes == 0)
        times.update({"resumed_" + kind: times[kind] for kind in kinds})
        phases += [resume_phase(nodes), *(message_phase("resumed_" + kind, kind, nodes) for kind in kinds)]
    with phone_cluster.running(build, database, nodes, lambda s: configure(s, workers)) as servers, \
            phone_cluster.phones(servers, people_of(nodes), *phases) as phones:
        joined = time.monotonic()
        phones.run_phase()
        phones.run_phase()
        if nodes > 1:
            time.sleep(max(0, joined + HANDOVER_SECONDS - time.monotonic()))
        for server in servers:
            callgrind.begin(server)
        phones.run_phase()
        phones.run_phase()
        rests = [counted(servers, database, lambda: time.sleep(IDLE_SECONDS))]
        totals = {name: counted(servers, database, phones.run_phase) for name in times}
        rests.append(counted(servers, database, lambda: time.sleep(IDLE_SECONDS)))
        phones.finish()
    assert nodes == 1 or totals["login"]["frames"], f"this build has inlined {FRAME_WRITERS}"
    # A periodic job may have run in one of them.
    idle = {unit: min(r[unit] / r["seconds"] for r in rests) for unit in rests[0] if unit != "seconds"}
    return {name: {unit: max(0, total[unit] - idle[unit] * total["seconds"]) / times[name] for unit in idle}
            for name, total in totals.items()}

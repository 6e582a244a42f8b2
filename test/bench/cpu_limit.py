"""Holds a running server to a share of one core: by a cgroup, or else by SIGSTOP and SIGCONT."""

import contextlib
import os
import signal
import threading
import time
from collections.abc import Iterator

from mk import Server

CGROUPS = "/sys/fs/cgroup"
PERIOD_USEC = 100_000


def write(folder: str, name: str, value: object) -> None:
    """Fails if the file does not exist, as when the folder is no cgroup or lacks the controller."""
    with open(os.path.join(folder, name), "r+") as f:
        f.write(str(value))


def cgroup_of(pid: int) -> tuple[str, bool]:
    """The folder of the process's cgroup for CPU time, and whether that is of version 1."""
    with open(f"/proc/{pid}/cgroup") as f:
        paths = {controller: path for _, controllers, path in (line.strip().split(":", 2) for line in f)
                 for controller in controllers.split(",")}
    return (f"{CGROUPS}/cpu{paths['cpu']}", True) if "cpu" in paths else (CGROUPS + paths.get("", "/"), False)


@contextlib.contextmanager
def by_cgroup(pid: int, share: float) -> Iterator[None]:
    home, is_v1 = cgroup_of(pid)
    # In version 2, a cgroup that has processes can't give a controller to its children.
    parent = home if is_v1 or home == CGROUPS + "/" else os.path.dirname(home)
    folder, quota = os.path.join(parent, f"meerkat-bench-{pid}"), round(share * PERIOD_USEC)
    os.mkdir(folder)
    try:
        if is_v1:
            write(folder, "cpu.cfs_period_us", PERIOD_USEC)
            write(folder, "cpu.cfs_quota_us", quota)
        else:
            write(folder, "cpu.max", f"{quota} {PERIOD_USEC}")
        write(folder, "cgroup.procs", pid)
        try:
            yield
        finally:
            with contextlib.suppress(ProcessLookupError):
                write(home, "cgroup.procs", pid)
    finally:
        os.rmdir(folder)


@contextlib.contextmanager
def by_signals(server: Server, share: float) -> Iterator[None]:
    pid, is_over = server.pid, threading.Event()

    def take_turns() -> None:
        """Each stop lasts until the CPU time of the turn before it is the share of the time."""
        used, until = server.cpu_seconds(), time.monotonic()
        while not is_over.wait(share * PERIOD_USEC / 1e6):
            os.kill(pid, signal.SIGSTOP)
            before, used = used, server.cpu_seconds()
            until = max(until, time.monotonic() - PERIOD_USEC / 1e6) + (used - before) / share
            is_over.wait(until - time.monotonic())
            os.kill(pid, signal.SIGCONT)

    thread = threading.Thread(target=take_turns)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


@contextlib.contextmanager
def limited(server: Server, share: float, may_use_cgroup: bool = True) -> Iterator[str]:
    """Yields the name of the method."""
    with contextlib.ExitStack() as stack:
        method = None
        if may_use_cgroup:
            with contextlib.suppress(OSError):
                stack.enter_context(by_cgroup(server.pid, share))
                method = "a cgroup"
        if method is None:
            stack.enter_context(by_signals(server, share))
        yield method or "SIGSTOP and SIGCONT"

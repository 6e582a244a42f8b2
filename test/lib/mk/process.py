"""Processes of servers, ours and others: finding, pausing and killing them."""

import contextlib
import ctypes
import glob
import os
import select
import signal
import time

from . import sim

GONE = (FileNotFoundError, ProcessLookupError)
SYS_PIDFD_OPEN = 434


def descendants(pid):
    found = []
    for path in glob.glob("/proc/%d/task/*/children" % pid):
        with contextlib.suppress(*GONE), open(path) as f:
            for child in map(int, f.read().split()):
                found += [child, *descendants(child)]
    return found


def _ticks(pid):
    """Its CPU time, and that of the children that it has waited for."""
    with open("/proc/%d/stat" % pid) as f:
        return sum(map(int, f.read().rpartition(")")[2].split()[11:15]))


def cpu_of_tree(root):
    """The CPU seconds of root and its descendants, including those that have ended."""
    sim.refuse("measures CPU time")
    # An ended process adds its time to its parent's. Parents are read first, so none counts twice.
    while True:
        pids = descendants(root)
        ticks = _ticks(root)
        with contextlib.suppress(*GONE):
            return (ticks + sum(map(_ticks, pids))) / os.sysconf("SC_CLK_TCK")


def named(program, root):
    """Root and its descendants that run the program, oldest first, as (pid, whether it has ended)."""
    # A process whose parent ends during a pass can be missed, so two passes must agree.
    before, pids = None, descendants(root)
    while pids != before:
        before, pids = pids, descendants(root)
    found = []
    for pid in root, *pids:
        with contextlib.suppress(*GONE), open("/proc/%d/stat" % pid) as f:
            name, _, rest = f.read().partition("(")[2].rpartition(")")
            fields = rest.split()
            if name == program:
                found.append((int(fields[19]), pid, fields[0] in "ZX"))      # 19: the start time
    return [(pid, has_ended) for _, pid, has_ended in sorted(found)]


def pidfd_open(pid: int) -> int:
    """A Python that was built with old kernel headers, as conda-forge's, lacks os.pidfd_open."""
    fd = int(ctypes.CDLL(None, use_errno=True).syscall(SYS_PIDFD_OPEN, pid, 0))
    if fd < 0:
        raise OSError(ctypes.get_errno(), "pidfd_open")
    return fd


def kill_and_wait(pid):
    """kill -9 for a process that need not be our child. Returns when its files are closed."""
    with contextlib.suppress(ProcessLookupError), os.fdopen(pidfd_open(pid), "rb", 0) as process:
        os.kill(pid, signal.SIGKILL)
        poll = select.poll()
        poll.register(process, select.POLLIN)
        assert poll.poll(60000), "process %d did not end" % pid


def is_frozen(pid):
    for thread in os.listdir("/proc/%d/task" % pid):
        with open("/proc/%d/task/%s/stat" % (pid, thread)) as f:
            if f.read().rpartition(")")[2].split()[0] != "T":
                return False
    return True


def freeze(pid):
    """Returns when all its threads stand still: one that is told may be late."""
    os.kill(pid, signal.SIGSTOP)
    deadline = time.monotonic() + 60
    while not is_frozen(pid):
        assert time.monotonic() < deadline
        time.sleep(0.001)


def thaw(pid):
    os.kill(pid, signal.SIGCONT)

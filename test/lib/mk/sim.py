"""The faults that a test can cause inside a simulation (test/sim/README.md)."""

from __future__ import annotations

import contextlib
import ctypes
import enum
import functools
import os
import subprocess
import time
from collections.abc import Iterator

FOLDER = "/dev/shm/sim"
# The monotonic clock at the start, and the calls of test/sim/control.c.
_BOOT = 1000
_BEGIN, _SET_MACHINE, _SET_CUT, _SET_CLOCK, _SET_DELAY, _BREAK_DISK, _REPAIR_DISK = range(0x5100, 0x5107)
_SKIP = 0x5107
_libc = ctypes.CDLL(None, use_errno=True)


class Disk(enum.IntEnum):
    ERRORS = 1          # writes and syncs fail with EIO
    READ_ERRORS = 2     # reads fail with EIO
    FULL = 3            # new files and new blocks fail with ENOSPC
    SHORT_WRITES = 4    # a write takes only a part of its bytes
    HANGS = 5           # syncs return only after the repair


def is_active() -> bool:
    """Whether this process is simulated."""
    return os.environ.get("LD_PRELOAD", "").startswith(FOLDER + "/")


def has_stalls() -> bool:
    """Whether threads may stall and wake up late, as they do with every seed but 0."""
    return "MEERKAT_SIM_STALLS" in os.environ


def refuse(reason: str) -> None:
    """For what cannot be done or measured in a simulation."""
    assert not is_active(), 'this test needs @pytest.mark.real_time("%s")' % reason


def _call(*args: int | bytes) -> int:
    if not is_active():
        raise RuntimeError("this works only inside a simulation: mark the test as simulated")
    result: int = _libc.syscall(*(a if isinstance(a, bytes) else ctypes.c_long(a) for a in args))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def begin() -> None:
    """Restarts the schedule and the trace, so that they do not depend on how Python loaded its modules."""
    _call(_BEGIN)


def now() -> float:
    """Virtual seconds since the start of the simulation, as --gdb takes them."""
    return time.monotonic() - _BOOT


@contextlib.contextmanager
def machine(k: int) -> Iterator[None]:
    """The processes and connections that this thread starts belong to machine k (1 to 15)."""
    _router()
    before = _call(_SET_MACHINE, k)
    try:
        yield
    finally:
        _call(_SET_MACHINE, before)


def address(k: int) -> str:
    return "127.77.0.%d" % k


def set_clock(k: int, offset_seconds: float) -> None:
    """Puts the wall clock of a machine ahead, or with a negative offset behind."""
    _call(_SET_CLOCK, k, round(offset_seconds * 1e9))


def skip(seconds: float) -> None:
    """That time passes at once on all clocks. Each timer that was due meanwhile runs once."""
    _call(_SKIP, round(seconds * 1e9))


def set_cut(source: int, target: int, is_cut: bool) -> None:
    """While the link is cut, packets from one machine to the other are lost."""
    _call(_SET_CUT, source, target, is_cut)


def set_delay(port: int, seconds: float) -> None:
    """Delays each TCP segment to and from an IPv4 port by up to that time.

    Connections from before the first call for that port are not affected."""
    _router()
    _call(_SET_DELAY, port, round(seconds * 1e9))


def break_disk(folder: str | os.PathLike[str], fault: Disk, one_in: int = 1) -> None:
    """The fault hits one in so many of the calls that it applies to, for all files below the folder."""
    _call(_BREAK_DISK, os.fsencode(os.path.realpath(folder)), fault, one_in)


def repair_disk(folder: str | os.PathLike[str]) -> int:
    """Ends the faults at and below the folder. Returns how many calls they have hit."""
    return _call(_REPAIR_DISK, os.fsencode(os.path.realpath(folder)))


@functools.cache
def _router() -> subprocess.Popen[bytes]:
    """Starts the router once. It ends with the simulation."""
    process = subprocess.Popen([FOLDER + "/router"], stdout=subprocess.PIPE)
    assert process.stdout
    with process.stdout:
        assert process.stdout.read() == b"ready\n", "the router has not started"
    return process

"""Lets days pass for a server that runs in real time, and measures its memory."""

import mmap
import os
import pathlib
import re

from mk import Server
from mk.backends import until

HOUR, DAY = 3600, 86400


class PassingTime:
    """Make it before the server starts. Clocks and timers move together (test/plugins/passing-time.c)."""

    def __init__(self, server: Server) -> None:
        with open(server.path("time"), "w+b") as f:
            f.truncate(16)
            self.shared = memoryview(mmap.mmap(f.fileno(), 16)).cast("q")
        server.env.update(MEERKAT_TIME_FILE=server.path("time"),
                          LD_PRELOAD=os.path.join(server.build, "modules-test", "passing-time.so"))

    def advance(self, seconds: int) -> None:
        self.shared[0] += seconds

    def heap_megabytes(self) -> float:
        """What is allocated, without the gaps between the blocks."""
        self.shared[1] = 0
        until(lambda: self.shared[1])
        return self.shared[1] / 2 ** 20


def megabytes(pid: int) -> dict[str, float]:
    """The sizes in /proc/PID/status."""
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return {key: int(kb) / 1024 for key, kb in re.findall(r"(\w+):\s+(\d+) kB", status)}


def take_peak(pid: int) -> float:
    """The most megabytes since the last call. As for limits.memory, mapped files do not count."""
    now = megabytes(pid)
    pathlib.Path(f"/proc/{pid}/clear_refs").write_text("5")
    return now["VmHWM"] - now["RssFile"]

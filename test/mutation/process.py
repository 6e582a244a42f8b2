"""Runs a test program whose code may loop, hang or allocate without end."""

import contextlib
import os
import resource
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from mk.process import GONE, descendants

MAX_BYTES = 2 << 30     # of a file, and of a process's memory


def memory(pid: int) -> int:
    try:
        return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * resource.getpagesize()
    except GONE:
        return 0


def run(command: Sequence[str], cwd: Path, env: Mapping[str, str], log: Path,
        timeout: Callable[[], float]) -> bool:
    """Whether it ends with status 0. It is killed when it has run for timeout() seconds."""
    start = time.monotonic()
    with open(log, "a") as out:
        child = subprocess.Popen(["prlimit", "--core=0:", f"--fsize={MAX_BYTES}:", *command], cwd=cwd,
                                 env=env, stdin=subprocess.DEVNULL, stdout=out, stderr=out,
                                 start_new_session=True)
        try:
            while True:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    return child.wait(0.5) == 0
                is_late = time.monotonic() - start > timeout()
                if is_late or max(map(memory, [child.pid, *descendants(child.pid)])) > MAX_BYTES:
                    print("\nkilled: it took too much", "time" if is_late else "memory", file=out)
                    return False
        finally:
            for pid in *descendants(child.pid), -child.pid:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            child.wait()

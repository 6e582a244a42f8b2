"""Counts the instructions of servers with valgrind's callgrind. The machine's load hardly changes them."""

import os
import pathlib
import re
import subprocess

from mk import Server


def enable(server: Server, from_start: bool = True) -> None:
    """From its next start on, the server runs under callgrind. It is faster while it waits for begin()."""
    folder = pathlib.Path(server.path("counted"))
    folder.mkdir()
    for program in "meerkatctl", "meerkat-bench":
        (folder / program).symlink_to(os.path.join(server.build, program))
    (folder / "meerkatd").touch(0o755)
    (folder / "meerkatd").write_text(
        '#!/bin/sh\nexec valgrind -q --tool=callgrind --collect-systime=yes --compress-strings=no '
        '--instr-atstart=%s --callgrind-out-file=%s/out %s/meerkatd "$@"\n' % (
            "yes" if from_start else "no", folder, server.build))
    server.build = str(folder)


def _command(server: Server, *words: str) -> None:
    subprocess.run(["vgdb", "--pid=%d" % server.pid, *words], check=True, capture_output=True)


def begin(server: Server) -> None:
    _command(server, "instrumentation", "on")


def reset(server: Server) -> None:
    _command(server, "zero")


def _clock_calls(profile: str) -> int:
    """Reading the clock is a system call only under valgrind, which hides the vDSO."""
    functions = re.findall(r"(?ms)^fn=_*(?:clock_gettime|gettimeofday|time)(?:_syscall)?\b.*?\n\n", profile)
    own_costs = re.sub(r"(?m)^calls=.*\n.*", "", "".join(functions))
    return sum(map(int, re.findall(r"(?m)^[-+*\d]+ \d+ (\d+)", own_costs)))


def profile(server: Server) -> str:
    """What callgrind has recorded since the last profile, dump or reset."""
    _command(server, "dump")
    return max(pathlib.Path(server.build).glob("out.*"), key=lambda file: int(file.suffix[1:])).read_text()


def totals(profile: str) -> tuple[int, int]:
    """The instructions and the system calls."""
    instructions, calls = re.findall(r"^summary: (\d+) ?(\d*)", profile, re.M)[0]
    return int(instructions), int(calls or 0) - _clock_calls(profile)


def calls(profile: str, *functions: str) -> int:
    """How often other functions have called these."""
    names = "(?:%s)\\b" % "|".join(functions)
    callers = "".join(part for part in profile.split("\nfn=") if not re.match(names, part))
    return sum(map(int, re.findall(r"\ncfn=%s.*\ncalls=(\d+)" % names, callers)))


def dump(server: Server) -> tuple[int, int]:
    return totals(profile(server))

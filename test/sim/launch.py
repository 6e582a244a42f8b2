"""Starts a program in a simulation, and tells how to start it again."""

from __future__ import annotations

import argparse
import compileall
import dataclasses
import fcntl
import functools
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence

from mk import postgres
from mk.server import BUILD, ROOT

SUPERVISOR = os.path.join(BUILD, "test", "sim", "sim")
CACHE = os.path.join(BUILD, "test", "sim", "cache")
PYTHON = [sys.executable, "-s", "-u"]
# The settings that a simulation takes from its caller. They are part of each replay command.
SETTINGS = ("CI_FULL", "MEERKAT_TEST_STORAGE", "MEERKAT_TEST_NODES", "MEERKAT_TEST_LOG", "MEERKAT_TEST_KEEP",
            "MEERKAT_TEST_LATE", "MEERKAT_TEST_TIMEOUT", "MEERKAT_POSTGRES_BIN", "MEERKAT_RELEASES",
            "MEERKAT_TEST_COMPATIBILITY", "MEERKAT_TEST_WORKAROUNDS_OFF", "MEERKAT_TEST_INTERNATIONAL",
            "MEERKAT_TEST_SEEDS")
BACKENDS = ("sqlite", "memory", "pgsql", "weak", "weak-serial")
ENVIRONMENT = {
    "PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8", "TZ": "UTC",
    "HOME": "/dev/shm/tmp", "TMPDIR": "/dev/shm/tmp", "MEERKAT_BUILD": BUILD,
    "PYTHONPATH": "%s/test:%s/test/lib" % (ROOT, ROOT), "PYTHONDONTWRITEBYTECODE": "1",
    "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    # Keeps OpenSSL from the instructions RDRAND, RDSEED and RDTSC.
    "OPENSSL_ia32cap": "~0x4000000000000010:~0x40000",
    "ASAN_OPTIONS": "verify_asan_link_order=0:detect_stack_use_after_return=1:strict_string_checks=1",
    "UBSAN_OPTIONS": "print_stacktrace=1",
}


@dataclasses.dataclass
class Run:
    status: int
    output: str
    trace: str          # the hash of all system calls; empty if the simulation did not start


def settings() -> dict[str, str]:
    return {name: os.environ[name] for name in SETTINGS if os.environ.get(name, "0") not in ("", "0")}


def command_line(script: str, *words: object) -> str:
    """A shell command for the root of the source tree that runs the script with today's settings."""
    given = settings() | ({} if BUILD == os.path.join(ROOT, "build") else {"MEERKAT_BUILD": BUILD})
    # Another Python would give another trace.
    python = [sys.executable] if sys.prefix != sys.base_prefix else []
    return " ".join(["%s=%s" % (name, shlex.quote(value)) for name, value in given.items()] +
                    [shlex.join([*python, script, *map(str, words)])])


def _supervise(seed: int, command: Sequence[str], environment: dict[str, str], tools: Sequence[str] = (),
               on_line: Callable[[str], None] | None = None) -> Run:
    words = [SUPERVISOR, *tools, str(seed), *map("=".join, environment.items()), *command]
    lines = []
    with subprocess.Popen(words, cwd=ROOT, stdout=subprocess.PIPE, text=True, errors="replace",
                          stderr=None if "--gdb" in tools else subprocess.STDOUT) as process:
        assert process.stdout
        for line in process.stdout:
            lines.append(line)
            if on_line:
                on_line(line)
    found = re.search(r"sim: trace (\w+),", "".join(lines[-1:]))
    return Run(process.returncode, "".join(lines), found[1] if found else "")


@functools.cache
def why_not_possible() -> str | None:
    if os.environ.get("MEERKAT_SIM") == "off":
        return "it is turned off (MEERKAT_SIM or --real-time)"
    if not os.path.exists(SUPERVISOR):
        return "%s is not built; it needs x86-64 and glibc" % SUPERVISOR
    if os.environ.get("MEERKAT_TEST_STORAGE", "sqlite") not in BACKENDS:
        return "the backend %s is not simulated" % os.environ["MEERKAT_TEST_STORAGE"]
    with open(os.path.join(BUILD, "meerkatd"), "rb") as f:
        if b"__tsan_init" in f.read():
            return "ThreadSanitizer needs real threads"
    probe = _supervise(0, ["date", "+%Y"], ENVIRONMENT)
    if probe.status == 0 and probe.output.startswith("2030\n"):
        return None
    return probe.output.partition("\n")[0].removeprefix("sim: ") or "status %d" % probe.status


def real_time_notice() -> str:
    return "no simulation, so the tests run in real time: %s" % why_not_possible()


def _postgres_template(programs: str) -> str:
    """A data folder for simulations to copy. It is made in a simulation, so it is always the same."""
    folder = os.path.join(CACHE, "postgres-%d" % os.path.getmtime(os.path.join(programs, "postgres")))
    if not os.path.exists(folder):
        with tempfile.TemporaryDirectory(dir=CACHE) as kept:
            made = _supervise(0, [*PYTHON, "-c", "import mk.postgres; mk.postgres.make_template()"],
                              ENVIRONMENT | settings(), ["--keep", kept])
            if made.status != 0:
                raise RuntimeError("initdb failed in the simulation:\n" + made.output)
            os.rename(os.path.join(kept, "template"), folder)
    return folder


@functools.cache
def _prepare() -> dict[str, str]:
    """Fills the caches, so that a first run and its replay read the same files. Returns the environment."""
    os.makedirs(CACHE, exist_ok=True)
    with open(os.path.join(CACHE, "lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for package in "lib/mk", "model", "sim":
            compileall.compile_dir(os.path.join(ROOT, "test", package), quiet=2)
        programs = postgres.programs()
        return ENVIRONMENT | ({"MEERKAT_POSTGRES_TEMPLATE": _postgres_template(programs)} if programs else {})


def simulate(seed: int, command: Sequence[str], tools: Sequence[str] = (),
             on_line: Callable[[str], None] | None = None) -> Run:
    """Runs the command in the root of the source tree. tools: the result of tools_of()."""
    stalls = {"MEERKAT_SIM_STALLS": "1"} if seed else {}
    return _supervise(seed, command, _prepare() | settings() | stalls, tools, on_line)


def seeds(text: str) -> range:
    """For argparse: 7, or 1-200."""
    first, _, last = text.partition("-")
    if not (found := range(int(first), int(last or first) + 1)):
        raise ValueError(text)
    return found


def add_tools(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("looking into one simulation, without changing it")
    path: Callable[[str], str] = os.path.abspath
    group.add_argument("--keep", type=path, metavar="DIR", help="copy the servers' logs and settings there")
    group.add_argument("--syscalls", type=path, metavar="FILE", help="write a line for each system call")
    group.add_argument("--gdb", type=float, nargs="?", const=0, metavar="SECONDS",
                       help="attach gdb to the newest server at that virtual time, or when one starts")
    group.add_argument("--gdb-pid", type=int, metavar="PID", help="attach gdb to this process instead")
    group.add_argument("--gdb-script", type=path, metavar="FILE",
                       help="let gdb run these commands and continue, without a prompt")


def tools_of(parser: argparse.ArgumentParser, args: argparse.Namespace, runs: int) -> list[str]:
    """Checks the options of add_tools(), and returns them for simulate(). Leaves Ctrl-C to gdb."""
    if args.gdb is None and (args.gdb_pid or args.gdb_script):
        args.gdb = 0
    words = []
    for name in "keep", "syscalls", "gdb", "gdb_pid", "gdb_script":
        if getattr(args, name) is not None:
            words += ["--" + name.replace("_", "-"), str(getattr(args, name))]
    if words and runs != 1:
        parser.error("%s needs exactly one seed" % words[0])
    if words and why_not_possible():
        parser.error("%s needs a simulation: %s" % (words[0], why_not_possible()))
    if args.gdb_script and not os.path.isfile(args.gdb_script):
        parser.error("--gdb-script: %s is not a file" % args.gdb_script)
    if args.keep:
        os.makedirs(args.keep, exist_ok=True)
    if args.gdb is not None and not args.gdb_script:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
    elif not why_not_possible():
        for number in signal.SIGINT, signal.SIGPIPE:       # a simulation leaves nothing to clean up
            signal.signal(number, signal.SIG_DFL)
    return words

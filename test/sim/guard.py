"""Fails a simulated test that needs real time. Otherwise it would hang, or measure nothing and pass."""

from __future__ import annotations

import os
import re
import sys
from typing import Any

import mk.sim

# Runtimes that spin or handle signals themselves, debuggers, and programs that use the outside network.
PROGRAMS = re.compile(r"chrom.*|java|opensearch|mariadb.*|mysqld|erl|escript|ejabberdctl|rabbitmq.*|npm|node|"
                      r"pebble.*|nats-server|weed|promtool|gdb|valgrind|unshare|mount|ip|meerkat-bench")
MEMORY = re.compile(r"/proc/\d+/(status|smaps|smaps_rollup)")


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "subprocess.Popen" and PROGRAMS.fullmatch(name := os.path.basename(arguments[0])):
        mk.sim.refuse("starts " + name)
    if event == "subprocess.Popen" and "faketime" in (arguments[3] or {}).get("LD_PRELOAD", ""):
        mk.sim.refuse("uses libfaketime")
    if event == "os.forkpty":
        mk.sim.refuse("uses a terminal")
    if event == "open" and MEMORY.fullmatch(str(arguments[0])):
        mk.sim.refuse("measures memory")


def install() -> None:
    sys.addaudithook(_audit)

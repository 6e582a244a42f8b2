"""The pytest plugin that simulates tests: those of wire/ and security/ without the markers `real_time` or
`outside`, and any with the marker `simulated`.

The tests of one file run in one simulation, under a second pytest. In the first pytest, a SimulatedTest
stands for each of them and reports its result."""

from __future__ import annotations

import functools
import json
import os
import re
import zlib
from collections.abc import Generator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

import mk.sim

from . import guard, launch

# The second pytest writes each result between two ASCII record separators.
RESULT = re.compile("\x1e(.*?)\x1e")
FOLDERS = ("wire/", "security/")       # simulated by default
REAL_TIME = ("real_time", "outside")
_is_notice_due = False


def command_for(arguments: Sequence[str]) -> list[str]:
    return [*launch.PYTHON, "-m", "pytest", "-c", "test/pytest.ini", "--rootdir", "test", "-q",
            "-p", "no:cacheprovider", "-o", "faulthandler_timeout=0", *arguments]


class Simulation:
    """Runs when the first of its tests needs a result."""

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.tests: list[str] = []

    @functools.cached_property
    def run(self) -> launch.Run:
        return launch.simulate(self.seed, command_for(self.tests))

    @functools.cached_property
    def results(self) -> list[dict[str, Any]]:
        return list(map(json.loads, RESULT.findall(self.run.output)))

    def how_to_replay(self, started_at: float) -> str:
        tests = "\n".join(self.tests)
        if len(self.tests) > 1:
            listing = Path(launch.CACHE, "tests-%08x" % zlib.crc32(tests.encode()))
            listing.write_text(tests + "\n")
            tests = "@%s" % listing
        return "E   replay: %s\nE   under gdb, add: --gdb %.3f (trace %s)" % (
            launch.command_line("test/sim/run", "--seed", self.seed, tests), started_at, self.run.trace)


class SimulatedTest(pytest.Item):
    def __init__(self, *, simulation: Simulation, **arguments: Any) -> None:
        super().__init__(**arguments)
        self.simulation = simulation
        simulation.tests.append("test/" + self.nodeid)

    def reportinfo(self) -> tuple[Path, int, str]:
        return self.path, 0, self.name

    def runtest(self) -> None:
        results = [r for r in self.simulation.results if r["test"] == self.nodeid]
        problems = [r["text"] for r in results if r["outcome"] == "failed"]
        if not any(r["when"] == "teardown" for r in results):
            problems.append("E   the simulation ended before this test did:\n" +
                            RESULT.sub("", self.simulation.run.output)[-4000:])
        if problems:
            replay = self.simulation.how_to_replay(results[0]["time"] if results else 0)
            pytest.fail("\n".join([*problems, replay]), pytrace=False)
        for result in results:
            if result["outcome"] == "skipped":
                pytest.skip(result["text"])


def options_of(item: pytest.Item) -> Mapping[str, Any] | None:
    """The arguments of `simulated`, or None for real time. A test's marker overrides that of its file."""
    for mark in item.iter_markers():
        if mark.name == "simulated":
            return dict(mark.kwargs)
        if mark.name in REAL_TIME:
            return None
    return {} if item.nodeid.startswith(FOLDERS) else None


@pytest.hookimpl(hookwrapper=True)
def pytest_collection_modifyitems(config: pytest.Config,
                                  items: list[pytest.Item]) -> Generator[None, None, None]:
    yield                              # other plugins select tests first
    if mk.sim.is_active():
        # `test/sim/run FILE` leaves out the tests that need real time.
        marked = [item for item in items
                  if any(map(item.get_closest_marker, REAL_TIME)) and options_of(item) is None]
        config.hook.pytest_deselected(items=marked)
        items[:] = [item for item in items if item not in marked]
        guard.install()
        mk.sim.begin()
        return
    simulations: dict[tuple[Path, int, str], Simulation] = {}
    for k, item in enumerate(items):
        if (options := options_of(item)) is None:
            continue
        if not launch.why_not_possible():
            seed = options.get("seed", 0)
            simulation = simulations.setdefault((item.path, seed, options.get("part", "")), Simulation(seed))
            items[k] = SimulatedTest.from_parent(item.parent, name=item.name, simulation=simulation)
        elif options.get("only"):
            item.add_marker(pytest.mark.skip(reason="no simulation: %s" % launch.why_not_possible()))


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    global _is_notice_due
    _is_notice_due |= "simulated" in report.keywords or report.nodeid.startswith(("model/", *FOLDERS))
    if not mk.sim.is_active():
        return
    if isinstance(report.longrepr, tuple):
        text = report.longrepr[2].removeprefix("Skipped: ")
    else:
        text = "\n".join([report.longreprtext, report.capstdout, report.capstderr]) if report.failed else ""
    result = {"test": report.nodeid, "when": report.when, "outcome": report.outcome, "text": text.rstrip(),
              "time": mk.sim.now()}
    os.write(1, b"\x1e%s\x1e" % json.dumps(result).encode())


def pytest_terminal_summary(terminalreporter: Any) -> None:
    if _is_notice_due and not mk.sim.is_active() and launch.why_not_possible():
        terminalreporter.write_line(launch.real_time_notice())

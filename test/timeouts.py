"""The pytest plugin for --repeat-timeouts.

A test in real time can time out only because the machine is busy. If nothing else has failed, such tests
are printed and run once more, one at a time, and that run decides the exit status. A crash, a wrong value, a
sanitizer's report and a simulated test are never repeated.
"""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Generator
from typing import Any

import pytest

import mk

# More time-outs than this point to a fault, and repeating them would take long.
MOST = 10
# How the loops of tests end that poll for a condition.
DEADLINE = re.compile(r"\s*assert time\.monotonic\(\) < (deadline|end)\b")
# For each failed test, whether all its failures are time-outs.
_failed: dict[str, bool] = {}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--repeat-timeouts", action="store_true",
                     help="if all failures are time-outs in real time, run those tests once more")


def is_timeout(error: pytest.ExceptionInfo[BaseException]) -> bool:
    if isinstance(error.value, (mk.Timeout, TimeoutError, subprocess.TimeoutExpired)):
        return True
    return error.type is AssertionError and bool(DEADLINE.match(str(error.traceback[-1].statement)))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
    report = (yield).get_result()
    report.is_timeout = call.excinfo is not None and is_timeout(call.excinfo)


def pytest_runtest_logreport(report: pytest.TestReport | pytest.CollectReport) -> None:
    if report.failed:
        _failed[report.nodeid] = _failed.get(report.nodeid, True) and getattr(report, "is_timeout", False)


pytest_collectreport = pytest_runtest_logreport


@pytest.hookimpl(hookwrapper=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, Any, None]:
    outcome = yield
    if hasattr(config, "workerinput"):         # a worker of pytest-xdist
        return
    # With -x, the tests after the failed one have not run.
    if (not config.option.repeat_timeouts or config.option.maxfail or outcome.excinfo or
            outcome.get_result() != pytest.ExitCode.TESTS_FAILED or
            not 0 < len(_failed) <= MOST or not all(_failed.values())):
        return
    for test in _failed:
        print("timed out, and runs once more:", test, flush=True)
    outcome.force_result(subprocess.call(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-c", str(config.inipath),
         "--rootdir", str(config.rootpath), *("%s/%s" % (config.rootpath, test) for test in _failed)]))

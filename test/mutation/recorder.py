"""The pytest plugin that selects the tests of `selection.json`, and appends to `results.json`.

Both files are in the folder of MUTATION_VALUES.
"""

import collections
import dataclasses
import json
import os
import re
from pathlib import Path

import pytest

from .results import Result, take_values

VALUES = Path(os.environ["MUTATION_VALUES"])
# Fixtures start servers that later tests share, so their values count for the rest of the file.
setup_values: dict[str, set[int]] = collections.defaultdict(set)
seconds: dict[str, float] = collections.defaultdict(float)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    selected = []
    for wanted in json.loads(VALUES.with_name("selection.json").read_text()):
        file, _, pattern = wanted.partition("::")
        found = [i for i in items if i.path == Path(file).absolute()
                 and re.search(pattern, i.nodeid.partition("::")[2])]
        if not found:
            raise pytest.UsageError("no test matches " + wanted)
        selected += found
    items[:] = dict.fromkeys(selected)


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    seconds[report.nodeid] += report.duration
    if report.when == "setup":
        setup_values[report.fspath].update(take_values(VALUES))
    if report.failed or report.when == "teardown":
        result = Result("test/" + report.nodeid, not report.failed, seconds[report.nodeid],
                        sorted(setup_values[report.fspath].union(take_values(VALUES))))
        with open(VALUES.with_name("results.json"), "a") as f:
            print(json.dumps(dataclasses.asdict(result)), file=f)

"""The pytest plugin that chooses the tests of a run.

--suite=quick leaves out the tests of extended.txt, and --suite=rest runs only those. With
MEERKAT_TEST_PART=1/2 every other test runs, the same ones each time. Tests marked `heavy` need CI_FULL=1.
"""

from __future__ import annotations

import fnmatch
import functools
import os
import re
import zlib
from pathlib import Path

import pytest

TEST = Path(__file__).absolute().parent
EXTENDED = [line for line in (TEST / "extended.txt").read_text().splitlines() if line and line[0] != "#"]
EXTENDED_FILES = {line.partition("::")[0] for line in EXTENDED}
_matches = functools.cache(re.compile("|".join(map(fnmatch.translate, EXTENDED))).match)


def is_extended(nodeid: str) -> bool:
    """Whether extended.txt names the test's file or its function."""
    return bool(_matches(nodeid.partition("::")[0]) or _matches(nodeid.partition("[")[0]))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--suite", choices=("quick", "rest", "all"), default="all",
                     help="without the tests of test/extended.txt, only those, or all tests")
    parser.addoption("--mentioning", metavar="REGEX",
                     help="import only files with a match in their name or text, which speeds up -k")


def may_have_chosen_tests(file: Path, config: pytest.Config) -> bool:
    name = os.path.relpath(file, TEST)
    if config.option.suite == "quick" and is_extended(name):
        return False
    if config.option.suite == "rest" and not any(fnmatch.fnmatchcase(name, p) for p in EXTENDED_FILES):
        return False
    pattern = config.option.mentioning
    # `import *` brings the tests of another file.
    return not pattern or bool(re.search(pattern + r"|import \*", name + file.read_text()))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Every worker imports each file, which takes time. A quick run may also lack the others' packages."""
    return collection_path.match("test_*.py") and not may_have_chosen_tests(collection_path, config) or None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    k, n = map(int, os.environ.get("MEERKAT_TEST_PART", "1/1").split("/"))

    def is_chosen(item: pytest.Item) -> bool:
        return (zlib.crc32(item.nodeid.encode()) % n == k - 1 and
                (os.environ.get("CI_FULL") == "1" or not item.get_closest_marker("heavy")) and
                config.option.suite in ("all", "rest" if is_extended(item.nodeid) else "quick"))

    config.hook.pytest_deselected(items=[item for item in items if not is_chosen(item)])
    items[:] = filter(is_chosen, items)

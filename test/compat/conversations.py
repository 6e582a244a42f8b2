#!/usr/bin/python3
"""Runs the conversations of a release, as git has them, against the build in MEERKAT_BUILD.

They are programs that were written against that release, so each failure is a broken promise, unless
expected-failures.txt explains it. Tests with the mark `heavy` need CI_FULL=1.

They run on Debian's Python and libraries, for which they were written.
"""

from __future__ import annotations

import argparse
import ast
import collections
import os
import shutil
import subprocess
import sys
import zlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xml.etree import ElementTree

ROOT = Path(__file__).absolute().parents[2]
EXPECTED = ROOT / "test/compat/expected-failures.txt"
PLUGIN = ROOT / "test/compat/released_commands.py"
FOLDERS = "wire", "security"
# The exit statuses of pytest after a complete run: all passed, some failed, none was selected.
COMPLETE = 0, 1, 5


def commit_of(release: str) -> str:
    """A name that releases.txt lacks is taken as a commit."""
    lines = Path(__file__).with_name("releases.txt").read_text().splitlines()
    return dict(line.split() for line in lines if not line.startswith("#")).get(release, release)


def expected_failures(text: str, release: str) -> set[str]:
    """The release's tests in the list. Each must stand below a reason."""
    tests = set()
    for paragraph in text.split("\n\n"):
        lines = [line for line in paragraph.splitlines() if line and not line.startswith("#")]
        if lines and lines[0].startswith(" "):
            raise ValueError("no reason is given for " + lines[0].strip())
        rows = [line.split(None, 1) for line in lines if line.startswith(" ")]
        tests |= {test for name, test in rows if release.startswith(commit_of(name))}
    return tests


def files_of(tree: Path) -> list[str]:
    return sorted(str(path.relative_to(tree / "test"))
                  for folder in FOLDERS for path in (tree / "test" / folder).rglob("test_*.py"))


def changed_tests(old: Path, new: Path) -> list[str]:
    """The test functions of the old file that the new one lacks, or has with other code."""
    def functions(path: Path) -> dict[str, str]:
        return {node.name: ast.dump(node) for node in ast.parse(path.read_text()).body
                if isinstance(node, ast.FunctionDef) and node.name.startswith("test_")}

    if new.exists() and new.read_bytes() == old.read_bytes():
        return []
    today = functions(new) if new.exists() else {}
    return [name for name, code in functions(old).items() if today.get(name) != code]


def share_of(tree: Path, part: str) -> Iterator[str]:
    """A break hides best where its author has adapted the test, so such tests are in every share.

    So are the tests of rights, which any new command can affect.
    """
    k, n = map(int, part.split("/"))
    for file in files_of(tree):
        if zlib.crc32(file.encode()) % n == k - 1 or file.endswith("/test_rights.py"):
            yield file
        else:
            for name in changed_tests(tree / "test" / file, ROOT / "test" / file):
                yield file + "::" + name


def run_file(tree: Path, file: str, arguments: list[str]) -> dict[str, tuple[str, str]]:
    """The outcome and the error text of each test. A file that has a report does not run again."""
    report = (tree / "results" / file).with_suffix(".xml")
    if not report.exists():
        partial = report.with_suffix(".partial")
        build = os.path.abspath(os.environ.get("MEERKAT_BUILD", ROOT / "build"))
        environment = dict(os.environ, MEERKAT_BUILD=build, PYTHONDONTWRITEBYTECODE="")
        done = subprocess.run([sys.executable, "-m", "pytest", "-c", "test/pytest.ini", "--rootdir", "test",
                               "-q", "-p", "no:cacheprovider", "--junitxml", str(partial), *arguments],
                              cwd=tree, env=environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
        if done.returncode not in COMPLETE or not partial.exists():
            return {file: ("failed", done.stdout)}
        partial.rename(report)
    results = {}
    for case in ElementTree.parse(report).iter("testcase"):
        errors = [e.text or "" for e in case if e.tag in ("failure", "error")]
        outcome = "failed" if errors else "passed" if case.find("skipped") is None else "skipped"
        results["%s::%s" % (file, case.get("name"))] = outcome, "\n".join(errors)
    return results


def judge(results: dict[str, tuple[str, str]], expected: set[str]) -> int:
    """Prints the failures that are not expected, and the counts. Returns the exit status."""
    counts: collections.Counter[str] = collections.Counter()
    for test, (outcome, text) in results.items():
        if outcome == "failed" and expected & {test, test.partition("[")[0]}:
            outcome = "expected"
        elif outcome == "failed":
            print("____ %s ____\n%s" % (test, text[-3000:]))
        counts[outcome] += 1
    if counts["failed"]:
        print("Restore the behaviour. If it was a wrong result, say so in %s." % EXPECTED.relative_to(ROOT))
    print("expected failures: %(expected)d\nskipped: %(skipped)d\n"
          "%(passed)d passed, %(failed)d failed" % counts)
    return 1 if counts["failed"] or not results else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", help="its version in releases.txt, or a commit")
    parser.add_argument("tests", nargs="*", metavar="FILE[::TEST]", help="relative to test/ (default: all)")
    parser.add_argument("--part", metavar="K/N", default="1/1",
                        help="one of N shares of the files, and the tests that have changed since")
    parser.add_argument("-m", dest="marks", default="", help="only tests with these marks, as in pytest")
    parser.add_argument("--jobs", type=int, default=2 * len(os.sched_getaffinity(0)), help="files at a time")
    parser.add_argument("--folder", type=Path, default=ROOT / "build-conversations",
                        help="gets a subfolder with the release's sources and the results")
    parser.add_argument("--resume", action="store_true", help="keep the results of files that have run")
    args = parser.parse_intermixed_args()

    git = ["git", "-C", str(ROOT)]
    release = subprocess.run([*git, "rev-parse", "--verify", "-q", commit_of(args.release) + "^{commit}"],
                             stdout=subprocess.PIPE, text=True).stdout.strip()
    if not release:
        parser.error("git has no commit " + args.release)
    expected = expected_failures(EXPECTED.read_text(), release)
    tree = args.folder.absolute() / release[:8]
    if not (args.resume and (tree / "results").exists()):
        shutil.rmtree(tree, ignore_errors=True)
        tree.mkdir(parents=True)
        subprocess.run(["tar", "-x", "--no-same-permissions"], cwd=tree, check=True,
                       input=subprocess.check_output([*git, "archive", release]))
        shutil.copy(PLUGIN, tree / "test/lib")
        with open(tree / "test/conftest.py", "a") as conftest:
            conftest.write("from %s import pytest_runtest_call\n" % PLUGIN.stem)

    chosen = collections.defaultdict(list)
    # A failure often takes a long time-out, so a share leaves out the changed tests that are explained.
    for test in args.tests or (test for test in share_of(tree, args.part) if test not in expected):
        chosen[test.partition("::")[0]].append("test/" + test)
    results = {}
    with ThreadPoolExecutor(args.jobs) as pool:
        for found in pool.map(lambda file: run_file(tree, file, ["-m", args.marks, *chosen[file]]), chosen):
            results.update(found)
    return judge(results, expected)


if __name__ == "__main__":
    sys.exit(main())

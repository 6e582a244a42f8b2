"""Runs tests in the mutation build, and decides whether they notice a mutant."""

import collections
import itertools
import json
import os
import re
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from mk.server import Ports

from . import process
from .results import Result, take_values
from .source import Condition, Mutant

TEST = Path(__file__).parent.parent


def is_unit(test: str) -> bool:
    return not test.partition("::")[0].endswith(".py")


def exactly(result: Result) -> str:
    case = result.test.partition("::")[2]
    return f"{result.file}::^{re.escape(case)}$" if case else result.file


def cheapest_first(results: Sequence[Result]) -> list[Result]:
    """Unit tests come first. The tests of a file keep their order, because they can share a server."""
    seconds: dict[str, float] = collections.defaultdict(float)
    for r in results:
        seconds[r.file] += r.seconds
    count = collections.Counter(r.file for r in results)
    return sorted(results, key=lambda r: (not is_unit(r.file), seconds[r.file] / count[r.file], r.file))


class Runner:
    def __init__(self, root: Path, build: Path, numbers: Mapping[Condition, int]) -> None:
        self.root, self.build, self.numbers = root, build, numbers
        self.is_stopping = False
        self.passing: set[tuple[str, ...]] = set()
        (build / "logs").mkdir()

    def log(self, name: str) -> Path:
        return self.build / "logs" / name.replace("/", "_")

    def run(self, tests: Sequence[str], log: Path, timeout: float,
            mutant: Mutant | None = None) -> list[Result]:
        """The results up to the first failure. `timeout` is for each test."""
        with tempfile.TemporaryDirectory(prefix="mut-") as folder:
            os.chmod(folder, 0o1777)       # database servers run as other users
            os.makedirs(Ports.folder, exist_ok=True)
            Path(folder, Path(Ports.folder).name).symlink_to(Ports.folder)
            values = Path(folder, "values")
            values.write_bytes(bytes(2 * len(self.numbers)))
            env = {"MEERKAT_TEST_TIMEOUT": "10", "MEERKAT_START_TIMEOUT": "20", **os.environ,
                   "MEERKAT_BUILD": str(self.build), "MUTATION_VALUES": str(values), "TMPDIR": folder,
                   "CMOCKA_TEST_ABORT": "1", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(TEST),
                   "PYTHONDONTWRITEBYTECODE": "1",
                   "MEERKAT_SIM": "off"}       # a simulation would not pass these variables on
            env.pop("CI_FULL", None)       # heavy tests mount file systems, and must not be killed
            if mutant:
                env["MUTATION_" + mutant.kind.upper()] = str(self.numbers[mutant.condition])
            results = []
            for program in filter(is_unit, tests):
                start = time.monotonic()
                passed = process.run(["./" + program], self.build, env, log,
                                     lambda: 0 if self.is_stopping else timeout)
                results.append(Result(program, passed, time.monotonic() - start, take_values(values)))
                if not passed:
                    return results
            cases = list(itertools.filterfalse(is_unit, tests))
            return results + (self.run_pytest(cases, Path(folder), env, log, timeout) if cases else [])

    def run_pytest(self, tests: Sequence[str], folder: Path, env: Mapping[str, str], log: Path,
                   timeout: float) -> list[Result]:
        (folder / "selection.json").write_text(json.dumps(tests))
        written = folder / "results.json"
        written.touch()
        start = written.stat().st_mtime

        def allowed() -> float:
            # After a failure, a broken server need not stop in order.
            more = 5 if '"passed": false' in written.read_text() else timeout
            return 0 if self.is_stopping else written.stat().st_mtime - start + more

        passed = process.run([sys.executable, "-m", "pytest", "-c", "test/pytest.ini", "--rootdir", "test",
                              "-p", "no:cacheprovider", "-p", "mutation.recorder", "-x", "-v",
                              *dict.fromkeys(t.partition("::")[0] for t in tests)],
                             self.root, env, log, allowed)
        results = []
        for line in written.read_text().splitlines():
            results.append(Result(**json.loads(line)))
            if not results[-1].passed:
                return results
        return results if passed else results + [Result("pytest", False, 0, [])]

    def judge(self, mutant: Mutant, baseline: Sequence[Result]) -> tuple[str, str]:
        """The verdict, "killed", "survived" or "unclear", and its reason."""
        number, log = self.numbers[mutant.condition], self.log(mutant.name)
        affected = cheapest_first([r for r in baseline if r.is_affected(number, mutant.kind)])
        if not affected:
            return "survived", "it changes no branch that the tests take"
        timeout = 20 + 3 * max(r.seconds for r in affected)
        results = self.run([exactly(r) for r in affected], log, timeout, mutant)
        if results[-1].passed:
            return "survived", f"affected tests that pass: {len(results)}"
        # A test can also fail because the selection has left out one that it depends on.
        ran = affected[:len(results)]
        control = tuple(exactly(r) for r in ran if r.file == ran[-1].file)
        if not is_unit(ran[-1].test) and control not in self.passing:
            if not self.run(control, log, timeout)[-1].passed:
                return "unclear", f"{ran[-1].file} also fails without the mutant; see {log}"
            self.passing.add(control)
        return "killed", ran[-1].test

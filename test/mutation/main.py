"""Changes conditions in the server's code, one at a time, and tells which changes no test notices."""

import argparse
import collections
import concurrent.futures
import fcntl
import functools
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from . import build, source
from .parts import Part
from .runner import Runner, is_unit


def parse(argv: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="a part or a mutant (all parts)")
    parser.add_argument("--seed", type=int, default=1, help="picks the mutants (%(default)s)")
    parser.add_argument("--count", type=int, default=20, help="mutants of each part (%(default)s)")
    parser.add_argument("--jobs", type=int, default=2, help="mutants at a time (%(default)s)")
    parser.add_argument("--test", action="append", metavar="FILE[::REGEX]",
                        help="run this instead of the part's tests; may be repeated")
    parser.add_argument("--list", action="store_true", help="only print the mutants")
    args = parser.parse_args(argv)
    if min(args.count, args.jobs) < 1:
        parser.error("--count and --jobs must be at least 1")
    return args


def read_equivalent(root: Path) -> dict[str, str]:
    lines = (root / "test/mutation/equivalent.txt").read_text().splitlines()
    return dict(line.split(None, 1) for line in lines if line and not line.startswith("#"))


def describe(mutant: source.Mutant) -> str:
    return f"{mutant.name}\n    line {mutant.condition.line}: if ({mutant.condition.text})"


def try_part(runner: Runner, name: str, tests: Sequence[str], mutants: Sequence[source.Mutant],
             equivalent: Mapping[str, str], jobs: int) -> bool:
    """Whether the tests pass, and kill each mutant that changes behaviour."""
    baseline = runner.run(tests, runner.log(name), timeout=600)
    if not baseline or not baseline[-1].passed:
        print(f"{name}: the tests fail without a mutant; see {runner.log(name)}", flush=True)
        return False
    print(f"{name}: {len(baseline)} tests pass without a mutant", flush=True)
    counts: collections.Counter[str] = collections.Counter()
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        try:
            verdicts = pool.map(functools.partial(runner.judge, baseline=baseline), mutants)
            for mutant, (verdict, reason) in zip(mutants, verdicts):
                if verdict == "survived" and mutant.name in equivalent:
                    verdict, reason = "equivalent", equivalent[mutant.name]
                counts[verdict] += 1
                print(f"{verdict} {describe(mutant)}\n    {reason}", flush=True)
        except BaseException:
            runner.is_stopping = True
            pool.shutdown(cancel_futures=True)
            raise
    print(f"{name}:", ", ".join(f"{n} {verdict}" for verdict, n in sorted(counts.items())), flush=True)
    return counts.keys() <= {"killed", "equivalent"}


def main(argv: Sequence[str], root: Path, parts: Mapping[str, Part]) -> int:
    args, equivalent = parse(argv), read_equivalent(root)
    possible = {name: source.mutants(part.conditions(root)) for name, part in parts.items()}
    known = {m.name: m for mutants in possible.values() for m in mutants}
    if unknown := set(args.names) - known.keys() - parts.keys():
        sys.exit(f"neither a mutant nor a part ({', '.join(parts)}): {' '.join(sorted(unknown))}")
    for name in sorted(equivalent.keys() - known.keys()):
        print("equivalent.txt names a mutant that no longer exists:", name, file=sys.stderr)
    chosen = {}
    for name, mutants in possible.items():
        picked = source.pick(mutants, args.seed, args.count) if name in (args.names or parts) else []
        if own := [m for m in mutants if m in picked or m.name in args.names]:
            chosen[name] = own
    if args.list:
        print("\n".join(describe(m) for mutants in chosen.values() for m in mutants))
        return 0

    normal = Path(os.environ.get("MEERKAT_BUILD", root / "build")).resolve()
    if not (normal / "meerkatd").exists():
        sys.exit(f"no meerkatd in {normal}: run ./quickstart build")
    copy = normal.with_name(normal.name + "-mutation")
    tests = {name: args.test or parts[name].tests for name in chosen}
    # All conditions are instrumented, so that ccache serves any seed.
    numbers = {c: n for n, c in enumerate(dict.fromkeys(m.condition for m in known.values()))}
    with open(normal / "Makefile") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"another run uses {copy}")
        print("building in", copy, flush=True)
        build.make(root, normal, copy, numbers, {t for some in tests.values() for t in some if is_unit(t)})
        runner = Runner(root, copy, numbers)
        passed = [try_part(runner, name, tests[name], chosen[name], equivalent, args.jobs) for name in chosen]
    return 0 if all(passed) else 1

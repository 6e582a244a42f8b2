#!/usr/bin/env python3
"""line_coverage.py BUILD [FOLDER]: line coverage of a build with gcc's --coverage, after its tests have run.

Prints each folder of the product, the worst first. With FOLDER it prints the lines that never ran in the
files of that folder. A source that several programs compile counts once. Tests, fuzz targets and
benchmarks do not count. A process that is killed writes no counters.
"""

import collections
import concurrent.futures
import itertools
import json
import os
import re
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
PRODUCT = re.compile(r"(core|cluster|plugins|auth|storage)/.*\.c$")
NOT_PRODUCT = re.compile(r"_(test|fuzz|bench)\.c$|/test_\w+\.c$|^storage/suite/|^cluster/sim/")

Lines = dict[str, dict[int, bool]]


def gcov(notes: list[str]) -> str:
    return subprocess.run(["gcov", "--json-format", "--stdout", *notes], check=True, text=True,
                          capture_output=True).stdout


def read(build: str) -> Lines:
    """For each source, whether each of its lines has run."""
    notes = [os.path.join(folder, name) for folder, _, names in os.walk(build)
             for name in names if name.endswith(".gcno")]
    if not notes:
        sys.exit("%s was not built with --coverage: use ./quickstart coverage" % build)
    lines: Lines = collections.defaultdict(dict)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        for output in pool.map(gcov, [notes[k:k + 50] for k in range(0, len(notes), 50)]):
            for unit in map(json.loads, output.splitlines()):
                for file in unit["files"]:
                    path = os.path.join(unit["current_working_directory"], file["file"])
                    path = os.path.relpath(path, ROOT)
                    if PRODUCT.match(path) and not NOT_PRODUCT.search(path):
                        for line in file["lines"]:
                            number = line["line_number"]
                            lines[path][number] = lines[path].get(number, False) or line["count"] != 0
    return lines


def print_folders(lines: Lines) -> None:
    folders = collections.defaultdict(list)
    for path, ran in lines.items():
        folders[os.path.dirname(path)].extend(ran.values())
    rows = sorted(folders.items(), key=lambda row: sum(row[1]) / len(row[1]))
    rows.append(("total", [line for ran in folders.values() for line in ran]))
    print("%-32s %7s %7s %8s" % ("folder", "lines", "run", "covered"))
    for folder, flags in rows:
        print("%-32s %7d %7d %6.1f %%" % (folder, len(flags), sum(flags), 100 * sum(flags) / len(flags)))


def print_missed(lines: Lines, folder: str) -> None:
    paths = sorted(path for path in lines if os.path.dirname(path) == folder)
    if not paths:
        sys.exit("%s has no source that the build has compiled" % folder)
    for path in paths:
        runs = [[number for number, _ in group]
                for ran, group in itertools.groupby(sorted(lines[path].items()), lambda line: line[1])
                if not ran]
        print(path + ":", *("%d-%d" % (r[0], r[-1]) if len(r) > 1 else r[0] for r in runs))


if __name__ == "__main__":
    if len(sys.argv) == 2:
        print_folders(read(sys.argv[1]))
    elif len(sys.argv) == 3:
        print_missed(read(sys.argv[1]), os.path.normpath(sys.argv[2]))
    else:
        sys.exit(__doc__)

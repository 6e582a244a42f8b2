"""Finds files that `make dist` would leave out, for test/lint.sh. Runs in the root of the tree.

    tarball.py <PATHS

Prints each path that neither the makefiles distribute nor a pattern of checkout-only.txt matches. It reads
the makefiles as Automake does, but needs no build. The step `dist` of test/packages/run.sh checks a real
tarball.
"""

import collections
import pathlib
import re
import sys
from collections.abc import Iterator

DISTRIBUTED = re.compile(r"EXTRA_DIST|(nobase_)?dist_\w+|(?!nodist_)\w+_(SOURCES|HEADERS)")
# Automake adds these, and the makefiles, by itself.
IMPLIED = {"configure.ac", "etc/meerkat.pc.in", "etc/meerkat-uninstalled.pc.in"}
values: dict[str, list[str]] = collections.defaultdict(list)


def read(makefile: str) -> Iterator[str]:
    """Collects the words of all variables, in all branches. Yields the makefiles."""
    yield makefile
    depth = 0
    for line in pathlib.Path(makefile).read_text().replace("\\\n", " ").splitlines():
        depth += line.startswith("if ") - line.startswith("endif")
        if line.startswith("include "):
            yield from read(line.split()[1])
        elif assignment := re.match(r"(\w+) *[+:]?=([^#]*)", line):
            # Unlike other files, a manual page is distributed only if its condition holds.
            if depth == 0 or not assignment[1].endswith("_MANS"):
                values[assignment[1]] += assignment[2].split()


def expand(variable: str) -> Iterator[str]:
    for word in values.get(variable, ()):
        if reference := re.fullmatch(r"\$\((\w+)(?::%=(\S+))?\)(/\S+)?", word):
            pattern = (reference[2] or "%") + (reference[3] or "")
            yield from (pattern.replace("%", inner) for inner in expand(reference[1]))
        else:
            yield word


def main() -> None:
    named = IMPLIED | set(read("Makefile.am"))
    named.update(word for variable in values if DISTRIBUTED.fullmatch(variable) for word in expand(variable))
    exempt = pathlib.Path(__file__).with_name("checkout-only.txt").read_text().split()
    for path in map(pathlib.Path, sys.stdin.read().splitlines()):
        if (path.is_file() and named.isdisjoint(map(str, (path, *path.parents)))
                and not any(re.search(pattern, str(path)) for pattern in exempt)):
            print("  %s" % path)


if __name__ == "__main__":
    main()

"""Checks the calls between the files of a folder that has parts, for test/lint.sh.

    calls.py FILE...

A folder has parts if its README has a table with the columns of HEAD. Each C file is in one row, and uses
only functions and variables of that row and of the rows above it. Prints a line "KIND FILE: text" for each
fault.
"""

import glob
import os
import re
import sys
from collections.abc import Iterator

HEAD = "| part | header | job | files |\n"
LARGEST_CIRCLE = 8
NOT_CODE = re.compile(r"""/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|'\\?.'""", re.S)
# These begin in the first column: a function up to its body, or a variable.
FUNCTION = re.compile(r"^(static\b)?[\w *]*?\b(\w+)\([^;{]*\)\s*\{", re.M)
VARIABLE = re.compile(r"^(?!extern|typedef|(?:struct|union) \w+;)"
                      r"(static\b)?[\w *]*[ *](\w+)(?:\[\w*\])* *[=;]", re.M)
# Code in a header belongs to each file that uses it.
MACRO = re.compile(r"^#define (\w+)((?:.*\\\n)*.*)", re.M)
INLINE = re.compile(r"^static inline [\w *]*?(\w+)\((.*?)^}", re.M | re.S)
NAME = re.compile(r"(?<![.\w])(?<!->)(?<!struct )\w+")

# For each file, the files that it uses, each with one of the names that it uses there.
Graph = dict[str, dict[str, str]]


def read(path: str) -> str:
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read()


def parts_of(folder: str) -> list[tuple[str, list[str]]]:
    """The name and the files of each row."""
    readme = folder + "/README.md"
    table = read(readme).partition(HEAD)[2].split("\n\n")[0] if os.path.isfile(readme) else ""
    rows = [line.split("|") for line in table.splitlines()[1:]]
    return [(row[1].strip(), [folder + "/" + name for name in re.findall(r"\w+\.c\b", row[4])])
            for row in rows]


def graph_of(paths: list[str]) -> Graph:
    code = {path: NOT_CODE.sub(" ", read(path)) for path in paths}
    defined = {path: {name: bool(static) for static, name in FUNCTION.findall(text) + VARIABLE.findall(text)}
               for path, text in code.items()}
    headers = NOT_CODE.sub(" ", "".join(map(read, glob.glob(os.path.dirname(paths[0]) + "/*.h"))))
    shared = dict(MACRO.findall(headers) + INLINE.findall(headers))
    for path in paths:
        code[path] += " ".join(shared.get(name, "") for name in set(NAME.findall(code[path])))
    home = {name: path for path in paths for name, is_static in defined[path].items() if not is_static}
    return {path: {home[name]: name for name in NAME.findall(text)
                   if name in home and name not in defined[path]}
            for path, text in code.items()}


def circles(graph: Graph) -> set[frozenset[str]]:
    """The largest sets of files in which each one leads to each other one."""
    reach = {path: set(used) for path, used in graph.items()}
    for between in graph:
        for path in graph:
            if between in reach[path]:
                reach[path] |= reach[between]
    return {frozenset(other for other in reach[path] if path in reach[other]) for path in graph}


def faults(parts: list[tuple[str, list[str]]], paths: list[str]) -> Iterator[str]:
    listed = [path for _, files in parts for path in files]
    place = {path: k for k, (_, files) in enumerate(parts) for path in files}
    graph = graph_of(paths)
    for path in sorted({*paths, *listed}):
        if path not in graph or listed.count(path) != 1:
            yield "part %s: must exist, and be in one row of the README's table" % path
            continue
        for used, name in sorted(graph[path].items()):
            if place.get(used, 0) > place[path]:
                yield "part %s: uses %s of the later part %s" % (path, name, parts[place[used]][0])
    for circle in circles(graph):
        if len(circle) > LARGEST_CIRCLE:
            yield from ("circle %s: one of %d" % (path, len(circle)) for path in sorted(circle))


def main(paths: list[str]) -> None:
    sources = [path for path in paths if path.endswith(".c") and not path.endswith("_test.c")]
    for folder in sorted({os.path.dirname(path) for path in sources}):
        if parts := parts_of(folder):
            for fault in faults(parts, [path for path in sources if os.path.dirname(path) == folder]):
                print(fault)


if __name__ == "__main__":
    main(sys.argv[1:])

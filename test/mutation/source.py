"""Finds the `if` statements of a C file, names their mutants, and makes them switchable."""

import collections
import dataclasses
import hashlib
import re
from collections.abc import Iterable, Mapping

NOT_CODE = re.compile(r"""/\*.*?\*/ | //[^\n]* | "(?:\\.|[^"\\])*" | '(?:\\.|[^'\\])*'
                          | ^[ \t]*\#(?:/\*.*?\*/|\\\n|[^\n])*""", re.S | re.M | re.X)
JUMP = r"\s*(?:return|goto|break|continue)\b"


@dataclasses.dataclass(frozen=True)
class Condition:
    name: str           # FILE:FUNCTION:HASH, which changes elsewhere in the file leave as it is
    file: str
    function: str
    line: int
    start: int          # the offsets of the text between the parentheses
    end: int
    text: str
    is_guard: bool      # its branch ends with a jump


@dataclasses.dataclass(frozen=True)
class Mutant:
    condition: Condition
    kind: str           # "invert", or "remove": the condition is evaluated, and taken as false

    @property
    def name(self) -> str:
        return f"{self.condition.name}:{self.kind}"


def closing(code: str, opening: int) -> int:
    """The offset of the bracket that closes the one at `opening`."""
    depth = 0
    for bracket in re.compile(r"[(){}]").finditer(code, opening):
        depth += 1 if bracket[0] in "({" else -1
        if depth == 0:
            return bracket.start()
    raise ValueError("a bracket is not closed: " + code[opening:opening + 60])


def ends_with_jump(code: str, statement: int) -> bool:
    if block := re.compile(r"\s*\{").match(code, statement):
        opening = block.end() - 1
        return bool(re.search(r"[;{}]" + JUMP + r"[^;]*;\s*$", code[opening:closing(code, opening)]))
    return bool(re.compile(JUMP).match(code, statement))


def conditions(file: str, text: str) -> list[Condition]:
    """Those of the file's functions. Macro definitions are left out."""
    code = NOT_CODE.sub(lambda m: " " * len(m[0]), text)
    found = []
    seen: collections.Counter[str] = collections.Counter()
    function, function_end = "", 0
    for call in re.finditer(r"\b(\w+)\s*\(", code):
        start, end = call.end(), closing(code, call.end() - 1)
        if start > function_end:
            if body := re.compile(r"\s*\{").match(code, end + 1):
                function, function_end = call[1], closing(code, body.end() - 1)
        elif call[1] == "if":
            words = text[start:end].split()
            name = f"{file}:{function}:{hashlib.sha256(''.join(words).encode()).hexdigest()[:6]}"
            seen[name] += 1
            found.append(Condition(name if seen[name] == 1 else f"{name}-{seen[name]}", file, function,
                                   text.count("\n", 0, start) + 1, start, end, " ".join(words),
                                   ends_with_jump(code, end + 1)))
    return found


def mutants(of: Iterable[Condition]) -> list[Mutant]:
    return [Mutant(c, kind) for c in of for kind in ("invert", "remove") if kind == "invert" or c.is_guard]


def pick(among: Iterable[Mutant], seed: int, count: int) -> list[Mutant]:
    """Each mutant has its own rank, so a seed picks mostly the same ones after the code has changed."""
    return sorted(among, key=lambda m: hashlib.sha256(f"{seed} {m.name}".encode()).digest())[:count]


def instrument(text: str, numbers: Mapping[Condition, int]) -> str:
    """Passes these conditions through switch.c. Line numbers stay."""
    insertions = [(c.start, f"mutation_if({n}, (") for c, n in numbers.items()]
    for at, inserted in sorted(insertions + [(c.end, "))") for c in numbers], reverse=True):
        text = text[:at] + inserted + text[at:]
    return "_Bool mutation_if(unsigned number, _Bool value);\n#line 1\n" + text

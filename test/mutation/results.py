"""The result of one test, and the file in which switch.c records the values of conditions."""

import dataclasses
from pathlib import Path


@dataclasses.dataclass
class Result:
    test: str           # FILE::CASE, or the program of a unit test
    passed: bool
    seconds: float
    values: list[int]   # 2 * n if condition n was false, 2 * n + 1 if it was true

    @property
    def file(self) -> str:
        return self.test.partition("::")[0]

    def is_affected(self, number: int, kind: str) -> bool:
        """Whether that mutant would take another branch in this test."""
        return 2 * number + 1 in self.values or (kind == "invert" and 2 * number in self.values)


def take_values(path: Path) -> list[int]:
    """The values since the last call. Servers go on writing, so only the bytes that were read are reset."""
    with open(path, "r+b", buffering=0) as f:
        values = [at for at, byte in enumerate(f.read()) if byte]
        for at in values:
            f.seek(at)
            f.write(b"\0")
    return values

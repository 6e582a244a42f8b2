"""Prints the files that clang-tidy has not passed as they are now, for test/lint-new.sh.

    unchecked.py CACHE-FOLDER CHECKS FILE...

The function `tidy` there writes the cache. One process reads it, so that each header is hashed once.
"""

import functools
import hashlib
import sys
from pathlib import Path


@functools.cache
def holds(line: str) -> bool:
    """For a line of sha256sum."""
    checksum, _, path = line.partition("  ")
    return hashlib.sha256(Path(path).read_bytes()).hexdigest() == checksum


def has_passed(folder: str, checks: str, file: str) -> bool:
    try:
        key = hashlib.sha256(f"{checks} {file}\n".encode() + Path(file).read_bytes())
        entry = Path(folder, key.hexdigest()[:40])
        lines = entry.read_text().splitlines()
        entry.touch()                  # unused entries are deleted
        return bool(lines) and all(map(holds, lines))
    except OSError:
        return False


if __name__ == "__main__":
    for source in sys.argv[3:]:
        if not has_passed(sys.argv[1], sys.argv[2], source):
            print(source)

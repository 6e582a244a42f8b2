"""The default that a setting shows is a value that one could write."""

import glob
import os
import re
import subprocess

from mk.server import BUILD

UNITS = {"": 1, "ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000, "w": 604_800_000,
         "B": 1, "KB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40}


def number(text):
    digits, unit = re.fullmatch(r"(-?\d+)([a-zA-Z]*)", text).groups()
    return int(digits) * UNITS[unit]


def is_within(value, span):
    low, is_span, high = span.partition("..")
    if not is_span:
        return value == number(low)
    return (not low or value >= number(low)) and (not high or value <= number(high))


def is_allowed(kind, default, allowed):
    if kind in ("int", "duration", "size"):
        return any(is_within(number(default), span) for span in allowed.split("|"))
    return "|" not in allowed or set(re.split(r",\s*", default)) <= {"", *allowed.split("|")}


def described(*module):
    """(setting, type, default, range) for the core, or for a plugin's file."""
    lines = subprocess.run([os.path.join(BUILD, "meerkatd"), "--settings", *module], capture_output=True,
                           text=True, check=True).stdout.splitlines()
    found = (re.match(r'(\S+) (\S+) ("[^"]*"|\S+) (\S+) - ', line) for line in lines)
    return [(m[1], m[2], m[3].strip('"'), m[4]) for m in found if m]


def test_each_default_is_within_its_range():
    rows = [("core", *row) for row in described()]
    for file in glob.glob(os.path.join(BUILD, "modules", "*.so")):
        rows += [(os.path.basename(file), *row) for row in described(file)]
    limited = [row for row in rows if row[3] not in ("-", "(required)") and row[4] != "-"]
    assert len(limited) > 300
    assert [row for row in limited if not is_allowed(*row[2:])] == []

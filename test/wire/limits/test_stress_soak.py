"""The short form of test/bench/soak, and its rule for flat memory and descriptors."""

import os
import runpy
import subprocess
import sys

import pytest

from mk.server import BUILD, ROOT

pytestmark = pytest.mark.real_time("runs a benchmark")

BENCH = os.path.join(ROOT, "test", "bench")
NO_LOSS = {"sent": 9, "received": 9, "lost": 0, "refused": 0, "duplicates": 0}


@pytest.mark.heavy
def test_phones_lose_nothing_and_nothing_leaks_through_three_rounds_of_faults():
    run = subprocess.run([sys.executable, os.path.join(BENCH, "soak"), "--short", "--build", BUILD],
                         capture_output=True, text=True)
    assert run.returncode == 0, run.stdout + run.stderr


@pytest.mark.parametrize("floors, counters, holds", [
    ([(4000, 100), (9000, 105), (20000, 110), (24000, 112)], {}, True),     # two rounds warm the server up
    ([(90000, 110)] * 3 + [(98000, 110)], {}, True),
    ([(20000, 110)] * 3 + [(22500, 110), (25000, 110)], {}, False),
    ([(8000, 110 + n) for n in range(6)], {}, False),
    ([(8000, 110)] * 4, {"lost": 1}, False),
    ([(8000, 110)] * 4, {"sent": 0, "received": 0}, False)])
def test_the_verdict_fails_on_growth_and_on_loss(monkeypatch, floors, counters, holds):
    monkeypatch.syspath_prepend(BENCH)
    soak = runpy.run_path(os.path.join(BENCH, "soak"))
    assert soak["judge"]([soak["Sample"](*floor) for floor in floors], NO_LOSS | counters, False) == holds

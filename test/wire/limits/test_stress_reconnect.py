"""The short form of test/bench/reconnect."""

import os
import subprocess
import sys

import pytest

from mk.server import BUILD, ROOT

pytestmark = pytest.mark.real_time("runs a benchmark")

COMMAND = os.path.join(ROOT, "test", "bench", "reconnect")


@pytest.mark.heavy
def test_all_phones_get_back_in_and_those_who_stayed_lose_nothing():
    run = subprocess.run([sys.executable, COMMAND, "--short", "--build", BUILD],
                         capture_output=True, text=True)
    assert run.returncode == 0, run.stdout + run.stderr

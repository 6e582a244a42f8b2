"""The short form of test/bench/overload."""

import os
import subprocess
import sys

import pytest

from mk.server import BUILD, ROOT

pytestmark = pytest.mark.real_time("runs a benchmark")

COMMAND = os.path.join(ROOT, "test", "bench", "overload")


@pytest.mark.heavy
def test_an_overloaded_server_loses_no_message_and_disconnects_nobody():
    run = subprocess.run([sys.executable, COMMAND, "--short", "--build", BUILD],
                         capture_output=True, text=True)
    assert run.returncode == 0, run.stdout + run.stderr

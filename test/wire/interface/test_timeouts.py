"""Which failures timeouts.py repeats."""

import os
import subprocess
import sys

import pytest

from mk.server import ROOT

pytestmark = pytest.mark.real_time("starts pytest")

SOURCE = """import pathlib, time, mk
def test_it(request):
    with open("runs", "a") as runs:
        is_first, deadline = runs.tell() == 0, 0
        runs.write("x")
    %s
"""


@pytest.mark.parametrize("body, runs, status, options", [
    ("if is_first: raise mk.Timeout()", 2, 0, []),
    ("if is_first: raise mk.Timeout()", 2, 0, ["-n1"]),
    ("if is_first: raise mk.Timeout()", 1, 1, ["-x"]),
    ("if is_first:\n        assert time.monotonic() < deadline", 2, 0, []),
    ("raise mk.Timeout()", 2, 1, []),
    ("assert not is_first", 1, 1, []),
    ("request.addfinalizer(lambda: 1 / 0); raise mk.Timeout()", 1, 1, []),
    ("raise mk.Timeout()\ndef test_other(): assert 1 > 2", 1, 1, [])])
def test_only_a_timeout_is_repeated_and_only_once(tmp_path, body, runs, status, options):
    (tmp_path / "pytest.ini").write_text("[pytest]\n")
    (tmp_path / "conftest.py").write_text("pytest_plugins = ['timeouts']\n")
    (tmp_path / "test_one.py").write_text(SOURCE % body)
    done = subprocess.run([sys.executable, "-m", "pytest", "--repeat-timeouts", *options], cwd=tmp_path,
                          env=dict(os.environ, PYTHONPATH="%s/test:%s/test/lib" % (ROOT, ROOT)),
                          capture_output=True, text=True, timeout=120)
    assert (len((tmp_path / "runs").read_text()), done.returncode) == (runs, status), done.stdout
    assert ("runs once more: test_one.py::test_it" in done.stdout) == (runs == 2)

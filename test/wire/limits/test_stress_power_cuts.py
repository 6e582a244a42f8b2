"""The short form of test/bench/power-cuts."""

import os
import subprocess

import pytest

from mk.server import BUILD, ROOT, is_sanitized

pytestmark = [pytest.mark.real_time("runs a benchmark"),
              pytest.mark.heavy]


def power_cuts(folder, *arguments):
    if is_sanitized(BUILD):
        pytest.skip("a sanitizer wants to be loaded first")
    command = os.path.join(ROOT, "test", "bench", "power-cuts")
    return subprocess.run([command, "--build", BUILD, "--folder", folder, *arguments],
                          capture_output=True, text=True, timeout=900)


def test_nothing_acknowledged_is_lost(tmp_path):
    p = power_cuts(tmp_path, "--short", "--patience", "30")
    assert p.returncode == 0 and "40 cuts without a loss" in p.stdout, p.stdout + p.stderr


def test_nothing_acknowledged_is_lost_with_many_workers(tmp_path):
    p = power_cuts(tmp_path, "--short", "--patience", "30", "--workers", "16")
    assert p.returncode == 0 and "40 cuts without a loss" in p.stdout, p.stdout + p.stderr


def test_a_disk_that_ignores_syncs_fails(tmp_path):
    p = power_cuts(tmp_path, "--cuts", "40", "--steps", "20", "--ignore-syncs", "--fail-fast", "--patience=0")
    assert p.returncode == 1 and "1 cuts that FAILED" in p.stdout, p.stdout + p.stderr

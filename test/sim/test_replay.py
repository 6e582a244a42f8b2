"""A failure prints a command that replays it, and looking into a run does not change it."""

import os
import re
import shlex
import subprocess

import pytest

from mk.server import BUILD, ROOT
from sim import launch, plugin

SAMPLE = "test/sim/sample.py"


@pytest.fixture
def simulation():
    if launch.why_not_possible():
        pytest.skip("no simulation: " + launch.why_not_possible())


def output_of(command, status, **settings):
    environment = {"PATH": os.defpath, "PYTHONDONTWRITEBYTECODE": "1", "MEERKAT_BUILD": BUILD, **settings}
    done = subprocess.run(command, shell=True, cwd=ROOT, env=environment, text=True, timeout=600,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == status, done.stdout
    return done.stdout


def pytest_for(selection):
    return shlex.join(plugin.command_for([SAMPLE, "-k", selection]))


def word_after(label, output):
    return re.search(label + r" (\w{16})\b", output)[1]


def test_a_failed_test_is_replayed_also_under_gdb(simulation, tmp_path):
    first = output_of(pytest_for("passes or fails"), 1)
    assert "1 failed, 1 passed" in first and "simulated: True" in first
    (tmp_path / "script").write_text("info sources /roster.c\n")
    command, gdb = re.search(r"replay: (.*)\n.*add: (--gdb \S+)", first).groups()
    again = output_of("%s %s --gdb-script %s/script --keep %s/kept" % (command, gdb, tmp_path, tmp_path), 1)
    assert word_after("token", again) == word_after("token", first)
    assert word_after("trace", again) == word_after("trace", first)
    assert "plugins/roster/roster.c" in again
    log, = tmp_path.glob("kept/mk-*/log")
    assert "2030-01-01" in log.read_text()


def test_a_test_fails_if_its_simulation_ends_early(simulation):
    assert "the simulation ended before this test did" in output_of(pytest_for("exits"), 1)


def test_without_a_simulation_tests_run_in_real_time():
    output = output_of(pytest_for("fails"), 1, MEERKAT_SIM="off")
    assert "simulated: False" in output
    assert output.count("no simulation, so the tests run in real time: it is turned off") == 1


def test_a_failed_seed_is_replayed(simulation, tmp_path):
    """Without patience, a story fails as soon as a check has to wait. Not each one gets there."""
    first = output_of("for k in $(seq 4 20); do test/model/run $k --schedule 9 --patience 0.000001 "
                      "--shrink 0 >%s/out 2>&1 || break; done; cat %s/out" % (tmp_path, tmp_path), 0)
    again = output_of(re.search("replay: (.*)", first)[1], 1)
    assert word_after("trace", again) == word_after("trace", first)
    assert "step at %s s: " % re.search(r"under gdb: .* --gdb (\S+)", first)[1] in again


def test_the_trace_covers_the_seed_and_the_output(simulation):
    def trace(seed, *command):
        return launch.simulate(seed, command).trace

    assert trace(1, "echo", "a") == trace(1, "echo", "a") != trace(1, "echo", "b")
    assert trace(1, "od", "-N8", "/dev/urandom") != trace(2, "od", "-N8", "/dev/urandom")


def test_a_deadlock_ends_the_simulation(simulation):
    run = launch.simulate(1, ["sleep", "infinity"])
    assert run.status == 125 and "all threads wait for ever" in run.output


def test_a_leak_is_reported(simulation, tmp_path):
    source = "#include <stdlib.h>\nint main(int n, char **v) { while (--n > 0) *v = malloc(9); return 0; }"
    program = str(tmp_path / "leaky")
    subprocess.run(["cc", "-fsanitize=address", "-xc", "-", "-o", program], input=source.encode(), check=True)
    assert launch.simulate(1, [program]).status == 0
    assert "detected memory leaks" in launch.simulate(1, [program, *"abcd"]).output

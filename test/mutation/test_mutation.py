"""The mutation script, tried on a project of one C file."""

import os
import shutil

import pytest

from mutation import main, process, source
from mutation.parts import PARTS, Part
from mutation.runner import TEST, is_unit

PROGRAM = """\
#include <stdlib.h>

int main(int argc, char **argv)
{
    int n = argc > 1 ? atoi(argv[1]) : 0;

    if (n == 1)
        return 1;
    if (n == 2)
        return 2;
    if (n == 3)
        return 3;
    return 0;
}
"""
MAKEFILE = "srcdir = ..\nVPATH = ..\nmeerkatd unit_test: main.c ; $(CC) $(CPPFLAGS) -o $@ $< $(LIBS)\n"
TESTS = """\
import os, subprocess
done = []
def status(n): return subprocess.call([os.environ["MEERKAT_BUILD"] + "/meerkatd", str(n)])
def test_strong(): assert status(1) == 1
def test_weak(): assert status(2) >= 0
def test_broken(): assert status(0) == 1
def test_first(): done.append(1)
def test_dependent(): assert status(3) >= 0 and done
"""
NAMES = {(m.condition.text, m.kind): m.name for m in source.mutants(source.conditions("main.c", PROGRAM))}


def found(body):
    return source.conditions("a.c", "static int f(int (*g)(void))\n{\n%s\n}\n" % body)


@pytest.mark.parametrize("body, expected", [
    ("if (a(')')) return 1;", [("a(')')", True)]),
    ("if (a) { b(); goto fail; } else if (c) d();", [("a", True), ("c", False)]),
    ("if (a) { if (b) break; }", [("a", False), ("b", True)]),
    ("if (a) returned = 1;", [("a", False)]),
    ('/* if (a) */ b("\\" if (c)"); // if (d)\n#define E \\\n if (e) return', []),
])
def test_conditions_and_guards_are_found(body, expected):
    assert [(c.text, c.is_guard) for c in found(body)] == expected


def test_names_are_unique_and_outlast_other_changes():
    before = [c.name for c in found("if (a < b) x(); if (a < b) y();")]
    assert len(set(before)) == 2 and before[0].startswith("a.c:f:")
    assert [c.name for c in found("if (c) z();\nif (a <\nb) x(); if (a < b) y();")][1:] == before


def test_the_seed_decides_which_mutants_are_picked():
    mutants = source.mutants(found("if (a) return 1;" * 50))
    assert source.pick(mutants, 1, 5) == source.pick(mutants[::-1], 1, 5) != source.pick(mutants, 2, 5)


@pytest.mark.parametrize("name", PARTS)
def test_the_files_of_a_part_exist(name):
    assert len(PARTS[name].conditions(TEST.parent)) >= 20
    for test in PARTS[name].tests:
        assert (TEST.parent / (test + ".c" if is_unit(test) else test.partition("::")[0])).exists()


def test_a_program_that_hangs_is_killed_with_its_children(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    log = tmp_path / "log"
    with open(os.open(tmp_path / "pipe", os.O_RDONLY | os.O_NONBLOCK)) as pipe:
        assert not process.run(["sh", "-c", "(echo started; sleep 60; echo alive >&3) 3>pipe & wait"],
                               tmp_path, os.environ, log, lambda: 0 if log.read_text() else 60)
        os.set_blocking(pipe.fileno(), True)
        assert pipe.read() == ""


@pytest.fixture
def run(tmp_path, monkeypatch, capsys):
    """run(tests, *arguments): the status and the output. The project's files must stay as they are."""
    files = {"main.c": PROGRAM, "build/Makefile": MAKEFILE, "build/meerkatd": "", "test/test_a.py": TESTS,
             "test/pytest.ini": "", "test/mutation/equivalent.txt": NAMES["n == 3", "remove"] + " why"}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setenv("MEERKAT_BUILD", str(tmp_path / "build"))

    def run(tests, *arguments):
        parts = {"a": Part(["main.c"], ["unit_test", "test/test_a.py::" + tests])}
        return main.main(arguments, tmp_path, parts), capsys.readouterr().out
    yield run
    shutil.rmtree(tmp_path / "build-mutation")
    assert {str(p.relative_to(tmp_path)): p.read_text() for p in tmp_path.rglob("*") if p.is_file()} == files


def test_each_mutant_gets_its_verdict(run):
    status, out = run("strong|weak")
    assert status == 1 and "a: 1 equivalent, 4 killed, 1 survived" in out
    assert "survived " + NAMES["n == 2", "remove"] in out
    assert out.count("    unit_test\n") == 3 and "    test/test_a.py::test_strong\n" in out


def test_a_mutant_is_run_by_its_name(run):
    status, out = run("broken", NAMES["n == 1", "invert"], "--test", "unit_test")
    assert status == 0 and out.endswith("a: 1 killed\n")


@pytest.mark.parametrize("tests", ["broken", "misspelled"])
def test_the_tests_must_pass_without_a_mutant(run, tests):
    status, out = run(tests)
    assert status == 1 and "fail without a mutant" in out and "killed" not in out


def test_a_failure_that_the_mutant_did_not_cause_is_no_kill(run):
    status, out = run("first|dependent", NAMES["n == 3", "remove"])
    assert status == 1 and out.endswith("a: 1 unclear\n")

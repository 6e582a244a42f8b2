"""Every rule of test/lint.sh refuses its samples."""

import pathlib
import re
import subprocess

import pytest

from lint.samples import ACCEPTED, ALONE, REFUSED

ROOT = pathlib.Path(__file__).resolve().parents[2]
COPIED = ("test/lint.sh", "test/lint/includes.py", "test/lint/assertions.py", "test/lint/features.py",
          "test/lint/calls.py", "test/lint/tarball.py", "test/lint/checkout-only.txt",
          "core/README.md", "cluster/README.md")


def lint(folder, samples, *options):
    """Runs a copy of lint.sh on ACCEPTED and the samples."""
    files = {path: (ROOT / path).read_text() for path in COPIED}
    # The real script with one mutant, instead of those that need the real cluster/.
    mutants = (ROOT / "cluster/sim/mutants.sh").read_text().split("\nmutant ")[0]
    files["cluster/sim/mutants.sh"] = mutants + "\nmutant ../cluster/home/home.c why 'f();' ';'\n"
    files["cluster/home/home.c"] = files["cluster/home/README.md"] = "f();\n"
    for path, content in (files | ACCEPTED | samples).items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(content)
    return subprocess.run(["bash", folder / "test/lint.sh", *options], capture_output=True, text=True,
                          timeout=120)


def test_a_clean_tree_passes_and_every_rule_has_samples(tmp_path):
    p = lint(tmp_path, {}, "-v")
    assert p.returncode == 0, p.stdout
    rules = re.findall(r"^holds: (.*)", p.stdout, re.M)
    assert [rule for rule in rules if not rule.startswith(tuple(REFUSED))] == []
    written = re.findall(r"""\brule ['"]""", (ROOT / "test/lint.sh").read_text())
    assert len(rules) == len(written) == len(REFUSED)


@pytest.fixture(scope="module")
def together(tmp_path_factory):
    return lint(tmp_path_factory.mktemp("lint"), {
        path: content for rule in REFUSED if rule not in ALONE for path, content in REFUSED[rule].items()})


@pytest.mark.parametrize("rule", REFUSED)
def test_a_rule_refuses_each_of_its_samples(together, tmp_path, rule):
    p = lint(tmp_path, REFUSED[rule]) if rule in ALONE else together
    report = re.search(r"^%s.*:\n((?:  .*\n)+)" % re.escape(rule), p.stdout, re.M)
    assert p.returncode == 1 and report, p.stdout
    missed = {path: content for path, content in REFUSED[rule].items()
              if path != "Makefile.am" and path not in report[1]
              and "  %s/\n" % pathlib.PurePath(path).parent not in report[1]}
    assert missed == {}

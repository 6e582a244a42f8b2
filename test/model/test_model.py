"""The seeds that every test run plays. `test/model/run` plays any others."""

import textwrap

import pytest

from model import runner, steps
from model.cluster import why_not_possible
from sim import launch
from support.model import SEEDS


def seeds(always, heavy):
    """The heavy ones run only with CI_FULL=1."""
    return [*always, *(pytest.param(seed, marks=pytest.mark.heavy) for seed in heavy)]


def play(seed, federated=False, cluster=False, regions=False, schedule=None):
    plot = steps.generate(seed, federated=federated, cluster=cluster, regions=regions)
    outcome = runner.outcome_of(plot, schedule or seed)
    if outcome.failure:
        where = ["--federated"] * federated + ["--cluster"] * cluster + ["--regions"] * regions
        where += ["--schedule", schedule] if schedule else []
        text = "%s\n%s" % (outcome.failure, outcome.how_to_replay(seed, *where))
        pytest.fail(textwrap.indent(text, "E   "), pytrace=False)


@pytest.mark.parametrize("seed", seeds(SEEDS, sorted(set(range(1, 41)) - set(SEEDS))))
def test_seed(seed):
    play(seed)


@pytest.mark.parametrize("seed", seeds([], [1, 14, 18, 21, 28, 31, 32, 43, 49]))
def test_seed_without_the_weakening_workarounds(seed, monkeypatch):
    assert steps.generate(seed).mongooseim
    monkeypatch.setenv("MEERKAT_TEST_WORKAROUNDS_OFF", "weakening")
    play(seed)


@pytest.mark.parametrize("seed", seeds(range(1, 5), range(5, 13)))
def test_federated_seed(seed):
    play(seed, federated=True)


@pytest.mark.parametrize("seed", seeds([14, 15], range(3, 14)))
def test_cluster_seed(seed, schedule=None):
    if not runner.starts_simulations() and why_not_possible():
        pytest.skip(why_not_possible())
    play(seed, cluster=True, schedule=schedule)


@pytest.mark.heavy
def test_contacts_stay_online_while_a_restored_account_reads_its_roster():
    test_cluster_seed(4, schedule=5)


@pytest.mark.parametrize("seed", seeds([1, 2], range(3, 13)))
def test_regions_seed(seed):
    play(seed, regions=True)


@pytest.mark.parametrize("seed,cluster", [(45, False), (14, True)])
def test_a_seed_has_the_same_trace_twice(seed, cluster, tmp_path):
    """On a difference, `cmp` of the two files names the first call that differs."""
    if launch.why_not_possible():
        pytest.skip("no simulation: " + launch.why_not_possible())
    plot = steps.generate(seed, cluster=cluster)
    first, second = (runner.outcome_of(plot, seed, ["--syscalls", str(tmp_path / name)]) for name in "ab")
    assert first.trace == second.trace != "", "compare the files in %s" % tmp_path
    assert (tmp_path / "a").read_bytes().count(b"\n") > 10000

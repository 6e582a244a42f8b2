"""The seeds that every test run plays. `test/model/run` plays any others."""

import pytest

from model import known_faults, runner, steps
from model.cluster import why_not_possible

SHRINKING_SECONDS = 60


def seeds(always, heavy):
    """The heavy ones run only with CI_FULL=1."""
    return [*always, *(pytest.param(seed, marks=pytest.mark.heavy) for seed in heavy)]


def play(seed, federated=False, cluster=False, regions=False):
    plot = steps.generate(seed, federated=federated, cluster=cluster, regions=regions)
    failure = runner.failure_of(plot)
    if failure:
        pytest.fail(runner.report("seed_%d" % seed, plot, failure, known_faults.of(federated, cluster),
                                  SHRINKING_SECONDS), pytrace=False)


@pytest.mark.parametrize("seed", seeds(range(1, 16), range(16, 41)))
def test_seed(seed):
    play(seed)


@pytest.mark.parametrize("seed", seeds(range(1, 5), range(5, 13)))
def test_federated_seed(seed):
    play(seed, federated=True)


@pytest.mark.parametrize("seed", seeds([8, 13], [3, 4, 5, 6, 7, 9, 10, 11, 12]))
def test_cluster_seed(seed):
    if why_not_possible():
        pytest.skip(why_not_possible())
    play(seed, cluster=True)


@pytest.mark.parametrize("seed", seeds([1, 2], range(3, 13)))
def test_regions_seed(seed):
    play(seed, regions=True)

"""The seeds that every test run plays. `test/model/run` plays any others."""

import pytest

from model import known_faults, runner, steps

SEEDS = range(1, 41)
FEDERATED_SEEDS = range(1, 13)
SHRINKING_SECONDS = 60


def play(seed, federated):
    plot = steps.generate(seed, federated=federated)
    failure = runner.failure_of(plot)
    if failure:
        pytest.fail(runner.report("seed_%d" % seed, plot, failure, known_faults.of(federated),
                                  SHRINKING_SECONDS), pytrace=False)


@pytest.mark.parametrize("seed", SEEDS)
def test_seed(seed):
    play(seed, False)


@pytest.mark.parametrize("seed", FEDERATED_SEEDS)
def test_federated_seed(seed):
    play(seed, True)

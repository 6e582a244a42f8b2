"""The seeds that every test run plays. `test/model/run` plays any others."""

import pytest

from model import known_faults, runner, steps

SEEDS = range(1, 41)
SHRINKING_SECONDS = 60


@pytest.mark.parametrize("seed", SEEDS)
def test_seed(seed):
    plot = steps.generate(seed)
    failure = runner.failure_of(plot)
    if failure:
        pytest.fail(runner.report("seed_%d" % seed, plot, failure, known_faults.of("server"),
                                  SHRINKING_SECONDS), pytrace=False)

"""The seeds that the tests of the model play."""

# Together they take every kind of step (test_harness.py).
SEEDS = [*range(1, 14), 16, 17, 19, 81]

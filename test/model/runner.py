"""Runs a seed, and reports a failure as a short story."""

import time

from mk import AuthFailed, StreamClosed

from .failure import Failure
from .shrink import shrink
from .steps import as_test, play

# Seconds that checks wait while a plot is shrunk.
SHRINKING_PATIENCE = 2
# A cluster repairs what clients see only after `grace`, and after probes that have timeouts.
CLUSTER_SHRINKING_PATIENCE = 12


def failure_of(plot, **options):
    """Plays the plot; returns its Failure, or None."""
    try:
        play(plot, **options)
    except Failure as e:
        return e
    except (AssertionError, AuthFailed, StreamClosed, OSError) as e:
        return Failure(type(e).__name__, e)
    return None


def report(name, plot, failure, avoided, seconds, plugins=None):
    """Shrinks for that long at most. Returns the failure as a comment, and the story as a test."""
    deadline = time.monotonic() + seconds
    patience = CLUSTER_SHRINKING_PATIENCE if plot.cluster else SHRINKING_PATIENCE

    def fails(candidate):
        if time.monotonic() > deadline:
            return False
        found = failure_of(candidate, plugins=plugins, patience=patience)
        if found is not None and found.kind == failure.kind:
            failures[tuple(candidate.steps)] = found
            return True
        return False

    failures = {}
    short = shrink(plot, fails, avoided)
    comment = ["# " + line for line in str(failures.get(tuple(short.steps), failure)).splitlines()]
    if short is not plot:
        comment.append("# Before shrinking, %d steps: %s" % (len(plot.steps), str(failure).splitlines()[0]))
    return "\n".join(comment) + "\n" + as_test(short, name, plugins=plugins)

"""Plays a plot in this process. runner.py starts this module inside a simulation."""

from __future__ import annotations

import ast
import json
import sys
from typing import Any

import mk.sim
from mk import AuthFailed, StreamClosed

from .failure import Failure
from .steps import Plot, play

STEP, FAILURE = "step at ", "failure: "


def failure_of(plot: Plot, **options: Any) -> Failure | None:
    try:
        play(plot, **options)
    except Failure as e:
        return e
    except (AssertionError, AuthFailed, StreamClosed, OSError) as e:
        return Failure(type(e).__name__, e)
    return None


def print_step(step: tuple[Any, ...]) -> None:
    sys.stdout.write("%s%.3f s: %s\n" % (STEP, mk.sim.now(), " ".join(map(str, step))))


def main() -> None:
    """Always prints the steps, because an option for that would change the schedule."""
    fields, options = ast.literal_eval(sys.argv[1])
    mk.sim.begin()
    if failure := failure_of(Plot(**fields), trace=print_step, **options):
        print(FAILURE + json.dumps([failure.kind, str(failure).removeprefix(failure.kind + ": ")]))
        sys.exit(1)


if __name__ == "__main__":
    main()

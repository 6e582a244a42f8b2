"""Plays a plot, in a simulation where that is possible, and reports a failure as a short story."""

from __future__ import annotations

import dataclasses
import datetime
import functools
import json
import re
import time
from collections.abc import Iterator, Sequence
from typing import Any

import mk.sim
from sim import launch

from . import player
from .failure import Failure
from .shrink import shrink
from .steps import Plot, as_test, model_for, take

# Seconds that checks wait while a plot is shrunk.
SHRINKING_PATIENCE = 2
# A cluster repairs what clients see only after `grace`, and simulated faults slow a server down.
LONG_SHRINKING_PATIENCE = 12
# A shorter plot has another schedule, so a race gets this many chances to occur again.
SCHEDULES_FOR_A_RACE = 3


@dataclasses.dataclass
class Outcome:
    failure: Failure | None
    trace: str = ""                    # the hash of the simulation; empty in real time
    last_step_at: str = "0"            # virtual seconds

    def how_to_replay(self, *arguments: object) -> str:
        command = launch.command_line("test/model/run", *arguments, "--shrink", 0, "--trace")
        if not self.trace:
            return "  play it again, with other timing: " + command
        return "  replay: %s\n  under gdb: %s --gdb %s" % (command, command, self.last_step_at)


def starts_simulations() -> bool:
    return not mk.sim.is_active() and not launch.why_not_possible()


def _print_step(step: tuple[Any, ...]) -> None:
    print(datetime.datetime.now().strftime("%H:%M:%S.%f")[:-3], *step, flush=True)


def _messages_of_steps(plot: Plot) -> Iterator[str]:
    """Failures name messages by these texts."""
    model = model_for(plot)
    for step in plot.steps:
        before = len(model.messages)
        take(model, step, ())
        yield "".join(" (%s)" % m.text for m in model.messages[before:])


def _print_line(messages: Iterator[str], line: str) -> None:
    if line.startswith(player.STEP):
        print(line.rstrip() + next(messages), flush=True)
    elif not line.startswith(player.FAILURE):
        print(line, end="", flush=True)


def outcome_of(plot: Plot, schedule: int = 0, tools: Sequence[str] = (), show_steps: bool = False,
               **options: Any) -> Outcome:
    """schedule: the seed of the simulation. The options go to the Story."""
    if not starts_simulations():
        return Outcome(player.failure_of(plot, trace=_print_step if show_steps else None, **options))
    show = functools.partial(_print_line, _messages_of_steps(plot))
    run = launch.simulate(schedule, [*launch.PYTHON, "-m", "model.player", repr((plot._asdict(), options))],
                          tools, show if show_steps else None)
    failure = None
    if found := re.search("^%s(.*)" % player.FAILURE, run.output, re.M):
        failure = Failure(*json.loads(found[1]))
    elif run.status != 0:
        rest = re.sub("(?m)^%s.*\n" % player.STEP, "", run.output)
        failure = Failure("simulation", "status %d\n%s" % (run.status, rest[-4000:]))
    return Outcome(failure, run.trace, *re.findall(r"^%s(\S+)" % player.STEP, run.output, re.M)[-1:])


def failure_of(plot: Plot, schedule: int = 0, **options: Any) -> Failure | None:
    return outcome_of(plot, schedule, **options).failure


def report(name: str, plot: Plot, failure: Failure, avoided: Sequence[Any], seconds: float,
           plugins: dict[str, Any] | None = None, schedule: int = 0) -> str:
    """Shrinks for that long at most. Returns the failure as a comment, and the story as a test."""
    deadline = time.monotonic() + seconds
    patience = LONG_SHRINKING_PATIENCE if plot.cluster or schedule else SHRINKING_PATIENCE
    schedules, last = [0], failure

    def fails(candidate: Plot) -> bool:
        nonlocal last
        for seed in schedules:
            if time.monotonic() > deadline:
                break
            found = failure_of(candidate, seed, plugins=plugins, patience=patience)
            if found is not None and found.kind == failure.kind:
                last = found
                return True
        return False

    is_race = schedule != 0 and starts_simulations() and not fails(plot)
    if is_race:
        schedules = [schedule + k for k in range(SCHEDULES_FOR_A_RACE)]
    short = shrink(plot, fails, avoided)
    comment = str(last).splitlines()[:10]
    if short is not plot:
        comment.append("Before shrinking, %d steps: %s" % (len(plot.steps), str(failure).splitlines()[0]))
    if is_race:
        comment.append("It depends on the schedule: run this test with test/sim/run --seed 1-20.")
    if time.monotonic() > deadline:
        comment.append("The time for shrinking ran out, so a shorter story may exist.")
    return "".join("# %s\n" % line for line in comment) + as_test(short, name, plugins=plugins)

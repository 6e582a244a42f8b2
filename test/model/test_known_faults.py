"""Each entry of known_faults.py still describes a fault, and the generator avoids it."""

import pathlib
import re

import pytest

from model import known_faults, runner, steps
from sim import launch

ANN, CHAT = ("login", "ann/phone"), ("chat", "ann/phone", "bob", "ack")
# A fault of a server without offline storage. It lets these tests fail while there is no known one.
SAMPLE = known_faults.Fault("sample", lambda model, step, args: step == "chat" and not model.available("bob"),
                            "bounced: msg-1", [ANN, CHAT], {})
FAULTS = [SAMPLE, *known_faults.FAULTS]
each_fault = pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.name)


def plot_of(fault):
    return steps.Plot("sqlite", fault.story)._replace(**fault.properties)


@each_fault
def test_the_story_of_each_known_fault_fails(fault):
    if fault is not SAMPLE and launch.why_not_possible():      # some stories need their timing
        pytest.skip("no simulation: " + launch.why_not_possible())
    failure = runner.failure_of(plot_of(fault), plugins={"offline": None} if fault is SAMPLE else None,
                                patience=2)
    assert failure, "it is fixed: delete it, and move its story to test/wire/messages/test_stories.py"
    assert re.match(fault.failure, str(failure))


@each_fault
def test_only_its_own_entry_avoids_a_story(fault):
    plot = plot_of(fault)
    assert steps.possible(plot, [fault]) != plot
    assert steps.possible(plot, [other for other in known_faults.FAULTS if other is not fault]) == plot


def test_the_generator_leaves_out_what_meets_a_fault():
    def has_chat(avoided):
        return any(step[0] == "chat" for step in steps.generate(1, avoided=avoided).steps)

    example = known_faults.Fault("example", lambda model, step, args: step == "chat", "", [], {})
    assert has_chat([]) and not has_chat([example])


def test_the_readme_names_all_that_a_cluster_avoids():
    section = pathlib.Path(__file__).with_name("README.md").read_text().partition("## A cluster")[2]
    taken = {row[0] for row in steps.rows_for(steps.Plot("pgsql", [], cluster=True), None)}
    avoided = {row[0] for row in steps.STEPS + steps.OPERATIONS + steps.AGING} - taken
    assert {name for name in avoided if "`%s`" % name not in section} == set()

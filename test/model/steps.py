"""Makes a plot from a seed, and writes a plot as a test.

A step is a tuple: the name of a method of Story (and of Model), and its arguments.
"""

import collections
import random

from mk.server import DOMAIN, OTHER

from . import known_faults
from .cast import ACCOUNTS, DEVICES, LIGHT_ROOMS, MUC_ROOMS, PERSISTENT, devices_of
from .model import Model, NotNow
from .story import Story

Plot = collections.namedtuple("Plot", "database steps federated", defaults=[False])

LENGTH = 70
PEOPLE = list(ACCOUNTS)
ROOMS = MUC_ROOMS + LIGHT_ROOMS
BLOCKABLE = 2 * PEOPLE + [PERSISTENT, LIGHT_ROOMS[0]]
WAIT = [None, None, "ack", "ack", "settle"]

# (name, weight, the choices for each argument)
STEPS = [
    ("login", 14, DEVICES, ["legacy", "bind2"], [True, True, True, False]),
    ("logout", 3, DEVICES),
    ("lose_connection", 7, DEVICES, [False, True]),
    ("resume", 5, DEVICES),
    ("csi", 3, DEVICES, ["inactive", "inactive", "active"]),
    ("presence", 3, DEVICES, ["busy", "reading", "away", None]),
    ("enable_push", 3, DEVICES),
    ("chat", 20, DEVICES, 2 * PEOPLE + DEVICES, WAIT),
    ("say", 16, DEVICES, ROOMS, WAIT),
    ("whisper", 3, DEVICES, MUC_ROOMS, PEOPLE, WAIT),
    ("read", 3, DEVICES, PEOPLE + [PERSISTENT] + LIGHT_ROOMS, ["marker", "reset"]),
    ("publish", 3, DEVICES),
    ("join", 8, DEVICES, MUC_ROOMS + [PERSISTENT]),
    ("leave", 2, DEVICES, ROOMS),
    ("add_members", 2, DEVICES, LIGHT_ROOMS, PEOPLE),
    ("add_members", 2, DEVICES, LIGHT_ROOMS, PEOPLE[:2], PEOPLE[2:]),
    ("block", 4, DEVICES, BLOCKABLE),
    ("unblock", 2, DEVICES, BLOCKABLE),
    ("befriend", 4, DEVICES, DEVICES),
    ("subscribe", 2, DEVICES, PEOPLE),
    ("approve", 2, DEVICES, PEOPLE),
    ("cancel", 2, DEVICES, PEOPLE, ["unsubscribe", "unsubscribed", "remove"]),
    ("suspend", 1, PEOPLE),
    ("unsuspend", 3, PEOPLE),
    ("remove", 1, PEOPLE),
    ("register", 4, PEOPLE),
    ("reload", 1),
    ("upgrade", 2),
    ("restart", 0.5),
    ("kill", 1.5),
    ("database_away", 3),
    ("database_back", 8),
    ("check", 2),
]
# With two servers, these steps also say which one acts.
ON_ONE_SERVER = {"reload", "upgrade", "restart"}
SERVERS = [DOMAIN, OTHER, None]
# Most traffic is to cross the link, so the user of the second server is picked more often.
REMOTE = {tuple(DEVICES): DEVICES + 2 * devices_of("dan"), tuple(PEOPLE): PEOPLE + 2 * ["dan"]}
MESSAGES = {"chat", "say", "whisper"}
# A message that is left in flight is often followed by one of these.
FAULTS = {"lose_connection", "login", "resume", "suspend", "remove", "upgrade", "kill", "database_away"}


def take(model, step, avoided):
    """Applies the step to the model, unless it is impossible now or meets a known fault."""
    name, *args = step
    if any(fault.is_met_by(model, name, args) for fault in avoided):
        return False
    try:
        getattr(model, name)(*args)
    except NotNow:
        return False
    if getattr(getattr(Story, name), "settles", False):
        model.settled()
    return True


def possible(plot, avoided):
    """The plot without the steps that have become impossible because others were left out."""
    model = Model(plot.database, plot.federated)
    return plot._replace(steps=[step for step in plot.steps if take(model, step, avoided)])


def across_servers(row):
    name, weight, *choices = row
    if name in ON_ONE_SERVER:
        return name, 2 * weight, SERVERS
    return (name, weight, *(REMOTE.get(tuple(c), c) for c in choices))


def generate(seed, length=LENGTH, avoided=None, federated=False):
    """The same seed gives the same plot. On one server, one seed in five runs on PostgreSQL."""
    avoided = known_faults.of(federated) if avoided is None else avoided
    rng = random.Random(seed)
    plot = Plot("pgsql" if seed % 5 == 0 and not federated else "sqlite", [], federated)
    model = Model(plot.database, federated)
    # Each seed stresses some kinds of steps and neglects others, which finds more than an even mix.
    table = [(row, row[1] * (1 if row[0] == "login" else rng.choice([0.3, 1, 1, 2])))
             for row in (map(across_servers, STEPS) if federated else STEPS)]
    while len(plot.steps) < length:
        last = plot.steps[-1] if plot.steps else ("",)
        rows = table
        if len(plot.steps) < 4:
            rows = table[:1]
        elif last[0] in MESSAGES and last[-1] != "settle" and rng.random() < 0.6:
            rows = [entry for entry in table if entry[0][0] in FAULTS | MESSAGES]
        (name, _, *choices), = rng.choices(*zip(*rows))
        for _ in range(30):
            step = (name, *(rng.choice(c) for c in choices))
            if take(model, step, avoided):
                plot.steps.append(step)
                break
    return plot


def play(plot, **options):
    with Story(plot.database, federated=plot.federated, **options) as story:
        for name, *args in plot.steps:
            getattr(story, name)(*args)


def as_test(plot, name, **options):
    """The source of a test for test/wire."""
    def source(value):
        return repr(value).replace("'", '"')

    arguments = [source(plot.database)] * (plot.database != "sqlite")
    options["federated"] = plot.federated
    arguments += ["%s=%s" % (key, source(value)) for key, value in options.items() if value]
    lines = ["from model import Story", "", "", "def test_%s():" % name,
             "    with Story(%s) as s:" % ", ".join(arguments)]
    lines += ["        s.%s(%s)" % (step[0], ", ".join(map(source, step[1:]))) for step in plot.steps]
    return "\n".join(lines + ["        pass"] * (not plot.steps)) + "\n"

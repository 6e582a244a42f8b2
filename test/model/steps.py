"""Makes a plot from a seed, and writes a plot as a test.

A step is a tuple: the name of a method of Story (and of Model), and its arguments.
"""

import collections
import itertools
import random

from mk.server import DOMAIN, OTHER

from . import known_faults
from .cast import ACCOUNTS, DEVICES, LIGHT_ROOMS, MUC_ROOMS, NODES, PERSISTENT, devices_of
from .cluster_model import ClusterModel
from .cluster_story import ClusterStory
from .model import Model, NotNow
from .story import Story

Plot = collections.namedtuple("Plot", "database steps federated cluster session_copies regions",
                              defaults=[False, False, False, None])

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

# In a cluster, these rows replace those of the same name. `restart` and `kill` are left out.
IN_A_CLUSTER = [
    ("login", 14, DEVICES, ["legacy", "bind2"], [True, True, True, False], NODES),
    ("resume", 5, DEVICES, NODES),
    ("reload", 1, NODES),
    ("upgrade", 1.5, NODES + [None]),
    ("drain", 1.5, NODES),
    ("kill_node", 2, NODES),
    ("lose_disk", 1.5, NODES),
    ("start_node", 4, NODES),
    ("pause", 2, NODES),
    ("split", 2.5, NODES),
    ("cut", 1, NODES, NODES),
    ("database_away", 1.5, NODES + [None]),
    ("database_back", 6),
    ("heal", 6),
    ("check", 1.5),
]
NODE_FAULTS = {"drain", "kill_node", "lose_disk", "pause", "split", "cut", "database_away"}
FAULTS |= NODE_FAULTS
# A cluster story begins with steps that make contacts and rooms, which a fault could then get wrong.
FIRST_STEPS, SETTING_UP = 16, {"login", "befriend", "join", "add_members", "publish", "enable_push"}
MOST_FAULTS_AT_ONCE = 2


def model_for(plot):
    return ClusterModel() if plot.cluster else Model(plot.database, plot.federated, plot.regions)


def take(model, step, avoided):
    """Applies the step to the model, unless it is impossible now or meets a known fault."""
    name, *args = step
    if any(fault.is_met_by(model, name, args) for fault in avoided):
        return False
    try:
        getattr(model, name)(*args)
    except NotNow:
        return False
    if getattr(getattr(Story, name, None), "settles", False):
        model.settled()
    return True


def possible(plot, avoided):
    """The plot without the steps that have become impossible because others were left out."""
    model = model_for(plot)
    return plot._replace(steps=[step for step in plot.steps if take(model, step, avoided)])


def across_servers(row):
    name, weight, *choices = row
    if name in ON_ONE_SERVER:
        return name, 2 * weight, SERVERS
    return (name, weight, *(REMOTE.get(tuple(c), c) for c in choices))


def rows_for(plot):
    if plot.cluster:
        replaced = {row[0] for row in IN_A_CLUSTER} | {"restart", "kill"}
        return IN_A_CLUSTER + [row for row in STEPS if row[0] not in replaced]
    return map(across_servers, STEPS) if plot.federated else STEPS


def has_room_for_a_fault(plot):
    since_heal = itertools.takewhile(lambda step: step[0] != "heal", reversed(plot.steps))
    return sum(step[0] in NODE_FAULTS for step in since_heal) < MOST_FAULTS_AT_ONCE


def generate(seed, length=LENGTH, avoided=None, federated=False, cluster=False, regions=False):
    """The same seed gives the same plot. On one server, one seed in five runs on PostgreSQL. In a cluster,
    even seeds have `session_copies`. With regions, even seeds have carried clients."""
    avoided = known_faults.of(federated, cluster) if avoided is None else avoided
    rng = random.Random(seed)
    plot = Plot("pgsql" if seed % 5 == 0 and not federated else "sqlite", [], federated)
    if cluster:
        plot = Plot("pgsql", [], cluster=True, session_copies=seed % 2 == 0)
    if regions:
        plot = Plot("sqlite", [], regions="home" if seed % 2 else "carried")
    model = model_for(plot)
    # Each seed stresses some kinds of steps and neglects others, which finds more than an even mix.
    table = [(row, row[1] * (1 if row[0] == "login" else rng.choice([0.3, 1, 1, 2])))
             for row in rows_for(plot)]
    while len(plot.steps) < length:
        last = plot.steps[-1] if plot.steps else ("",)
        rows = table
        if len(plot.steps) < 4:
            rows = table[:1]
        elif cluster and len(plot.steps) < FIRST_STEPS:
            rows = [(row, 3 if row[0] in ("befriend", "join") else 1)
                    for row, _ in table if row[0] in SETTING_UP]
        elif last[0] in MESSAGES and last[-1] != "settle" and rng.random() < 0.6:
            rows = [entry for entry in table if entry[0][0] in FAULTS | MESSAGES]
        if cluster and not has_room_for_a_fault(plot):
            rows = [entry for entry in rows if entry[0][0] not in NODE_FAULTS]
        (name, _, *choices), = rng.choices(*zip(*rows))
        for _ in range(30):
            step = (name, *(rng.choice(c) for c in choices))
            if take(model, step, avoided):
                plot.steps.append(step)
                break
    return plot


def play(plot, trace=None, **options):
    """trace: a function that is called with each step before it is taken."""
    if plot.cluster:
        story = ClusterStory(plot.session_copies, **options)
    else:
        story = Story(plot.database, federated=plot.federated, regions=plot.regions, **options)
    with story:
        for name, *args in plot.steps:
            if trace:
                trace((name, *args))
            getattr(story, name)(*args)


def as_test(plot, name, **options):
    """The source of a test for test/wire."""
    def source(value):
        return repr(value).replace("'", '"')

    arguments = [source(plot.database)] * (plot.database != "sqlite" and not plot.cluster)
    options.update(federated=plot.federated, session_copies=plot.session_copies, regions=plot.regions)
    arguments += ["%s=%s" % (key, source(value)) for key, value in options.items() if value]
    story = "ClusterStory" if plot.cluster else "Story"
    lines = ["from model import " + story, "", "", "def test_%s():" % name,
             "    with %s(%s) as s:" % (story, ", ".join(arguments))]
    lines += ["        s.%s(%s)" % (step[0], ", ".join(map(source, step[1:]))) for step in plot.steps]
    return "\n".join(lines + ["        pass"] * (not plot.steps)) + "\n"

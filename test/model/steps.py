"""Makes a plot from a seed, and writes a plot as a test.

A step is a tuple: the name of a method of Story (and of Model), and its arguments.
"""

import collections
import itertools
import random

from mk import sim
from mk.server import DOMAIN, OTHER

from . import known_faults
from .cast import ACCOUNTS, DEVICES, GROUPS, LIGHT_ROOMS, MUC_ROOMS, NODES, PERSISTENT, devices_of, owner
from .cluster_model import ClusterModel
from .cluster_operations import OPERATION_NAMES, FullClusterModel, FullClusterStory
from .cluster_story import ClusterStory
from .credential_kinds import REVOCABLE, TOKENS
from .credentials import ENDED_BY
from .full_story import FullModel, Story
from .kinds import kind_of
from .model import NotNow
from .plugins import RELOADABLE, RESTARTABLE, STOPPABLE, WITH_SESSIONS

Plot = collections.namedtuple(
    "Plot", "database steps federated cluster session_copies regions mongooseim short_writes delay "
    "default_wait tight bucket default_grace two_nodes standby power_cuts never_page kind workers",
    defaults=[False, False, False, None, False, False, 0, *[False] * 7, (), None, ()])

LENGTH = 70
WORKERS = 1, 2, 7, 24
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
OPERATIONS = [
    ("reload_plugin", 2, RELOADABLE),
    ("reload_plugin", 4, WITH_SESSIONS),
    ("restart_plugin", 1, RESTARTABLE),
    ("stop_plugin", 1.5, STOPPABLE, ["command", "command", "reload", "restart"]),
    ("start_plugin", 8, STOPPABLE, ["command", "reload"]),
    ("issue", 1.8, DEVICES, *([kind] for kind in TOKENS)),
    ("issue", 0.8, DEVICES, *([kind] for kind in TOKENS if kind != "link")),
    ("issue", 1, DEVICES, TOKENS + 6 * ["certificate"]),
    ("revoke", 3, DEVICES, REVOCABLE),
    ("reset_password", 2, PEOPLE, ["command", "command", *ENDED_BY]),
    ("reset_password", 1.5, PEOPLE, ["link"]),
    ("change_password", 0.7, DEVICES),
    ("correct", 2, DEVICES, PEOPLE + ROOMS, WAIT),
    ("retract", 4, DEVICES, PEOPLE + ROOMS),
    ("moderate", 4, PEOPLE),
    ("purge", 1.5, PEOPLE + [PERSISTENT] + LIGHT_ROOMS),
    ("purge", 0.7, PEOPLE, PEOPLE),
    ("delete_history", 1.5, DEVICES, PEOPLE + [None, None]),
    ("delete_room_history", 1, [PERSISTENT] + LIGHT_ROOMS, [False, True]),
    ("purge_offline", 0.7, PEOPLE),
    ("erase", 1.2, PEOPLE),
    ("set_profile", 1.5, DEVICES),
    ("add_to_group", 3.5, PEOPLE, GROUPS + GROUPS[:1]),
    ("change_in_group", 4, DEVICES, PEOPLE,
     ["subscribe", "subscribed", "unsubscribe", "unsubscribed", "remove"]),
    ("remove_from_group", 1, PEOPLE, GROUPS),
    ("delete_group", 0.4, GROUPS),
    ("invite", 1.5, PEOPLE, PEOPLE + [None], [None, GROUPS[1]]),
    ("accept_invitation", 12, PEOPLE),
    ("revoke_invitation", 1.2, PEOPLE),
    ("backup", 1.5, DEVICES, PEOPLE),
    ("restore", 5),
    ("chat_on_broken_disk", 1.2, DEVICES, PEOPLE, ["ERRORS", "ERRORS", "FULL", "READ_ERRORS"], [1, 1, 3],
     ["repair", "repair", "kill"]),
    ("set_clock", 1, PEOPLE, [0, 0, 2, 90, 600]),
    # More weight for steps whose preconditions the rows above make rare.
    ("whisper", 10, DEVICES, MUC_ROOMS, PEOPLE, WAIT),
    ("unblock", 3, DEVICES, BLOCKABLE),
]
# Only for one server.
AGING = [
    ("pass_weeks", 3, [1, 3, 7, 7, 14], ["running", "running", "off"]),
    ("wrong_clock", 1.5, [365, 365, 40, -3, -50 * 365], ["running", "boot"]),
    ("share", 5, DEVICES),
    ("delete_file", 2, DEVICES),
    ("set_retention", 2.5, DEVICES, [0, 4, 4, 25], PEOPLE + [None, None]),
    ("set_room_retention", 0.8, [0, 4, 25]),
    ("burst", 8, DEVICES, PEOPLE + ROOMS),
    ("export_and_import", 1),
    ("start_copy", 1.2, ["backup", "folder"], [False, True]),
]
NEED_SIMULATION = {"pass_weeks", "wrong_clock", "start_copy", "crash_on_bad_disk"}
# These mostly pick one account of each seed, so that they meet each other's results.
ON_ONE_ACCOUNT = {"issue", "reset_password", "change_password", "set_profile", "erase", "invite", "suspend",
                  "remove"}
# With two servers, these steps also say which one acts.
ON_ONE_SERVER = {"reload", "upgrade", "restart"}
SERVERS = [DOMAIN, OTHER, None]
# Most traffic is to cross the link, so the user of the second server is picked more often.
REMOTE = {tuple(DEVICES): DEVICES + 2 * devices_of("dan"), tuple(PEOPLE): PEOPLE + 2 * ["dan"]}
MESSAGES = {"chat", "say", "whisper"}
# A message that is left in flight is often followed by one of these.
FAULTS = {"lose_connection", "login", "resume", "suspend", "remove", "upgrade", "kill", "database_away",
          "reload_plugin", "reset_password", "retract"}

# In a cluster, these rows replace those of the same name. `restart` and `kill` are left out.
IN_A_CLUSTER = [
    ("login", 14, DEVICES, ["legacy", "bind2"], [True, True, True, False], NODES),
    ("resume", 5, DEVICES, NODES),
    ("reload", 1, NODES),
    ("upgrade", 2, NODES + [None]),
    ("drain", 1.5, NODES),
    ("kill_node", 2, NODES),
    ("lose_disk", 1.5, NODES),
    ("start_node", 4, NODES),
    ("pause", 2, NODES),
    ("split", 2.5, NODES),
    ("split_all", 1),
    ("cut", 1, NODES, NODES),
    ("stop_node", 2, NODES),
    ("power_cut", 5, NODES),
    ("lose_majority", 0.7, NODES),
    ("crash_on_bad_disk", 1, NODES, DEVICES, PEOPLE, [0, 0.5, 2]),
    ("promote_standby", 4),
    ("cut_zone", 2, NODES),
    ("database_away", 2, NODES + [None]),
    ("database_away", 1.5, NODES, ["hangs", "holds messages"]),
    ("database_back", 6),
    ("heal", 6),
    ("check", 1.5),
]
NODE_FAULTS = {"drain", "kill_node", "lose_disk", "pause", "split", "split_all", "cut", "database_away",
               "stop_node", "power_cut", "lose_majority", "crash_on_bad_disk", "promote_standby"}
FAULTS |= NODE_FAULTS
# A cluster story begins with steps that make contacts and rooms, which a fault could then get wrong.
FIRST_STEPS, SETTING_UP = 16, {"login", "befriend", "join", "add_members", "publish", "enable_push"}
MOST_FAULTS_AT_ONCE = 2
# Each story has one long outage, in the place of a `heal`. What restarts during it:
RESTARTS = [None, None, "lost", "lost", "lost", "all", "all", *NODES]
NEVER_PAGE = ("cat", "dan")


def model_for(plot):
    if plot.cluster:
        return FullClusterModel(plot.two_nodes, plot.standby, plot.power_cuts, plot.never_page)
    return FullModel(plot.database, plot.federated, plot.regions, plot.mongooseim, tight=plot.tight)


def take(model, step, avoided):
    """Applies the step to the model, unless it is impossible now or meets a known fault."""
    name, *args = step
    if any(fault.is_met_by(model, name, args) for fault in avoided):
        return False
    try:
        getattr(model, name)(*args)
    except NotNow:
        return False
    if isinstance(model, ClusterModel):
        model.guess_takeover()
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


def preferring(account, row):
    name, weight, *choices = row
    if name in ON_ONE_ACCOUNT:
        choices[0] = choices[0] + 5 * [c for c in choices[0] if owner(c) == account]
    return (name, weight, *choices)


def rows_for(plot, rng):
    if plot.cluster:
        replaced = {row[0] for row in IN_A_CLUSTER} | {"restart", "kill"}
        operations = [(name, weight / 2, *choices) for name, weight, *choices in OPERATIONS
                      if name in OPERATION_NAMES]
        return IN_A_CLUSTER + [row for row in STEPS if row[0] not in replaced] + operations
    account, rows = rng.choice(PEOPLE), STEPS + OPERATIONS + AGING * (not plot.federated and not plot.regions)
    return [preferring(account, across_servers(row) if plot.federated else row) for row in rows]


def has_room_for_a_fault(plot):
    since_heal = itertools.takewhile(lambda step: step[0] not in ("heal", "outage"), reversed(plot.steps))
    return sum(step[0] in NODE_FAULTS for step in since_heal) < MOST_FAULTS_AT_ONCE


def with_outage(plot, rng, avoided):
    """In every third story, or if no `heal` fits, the outage is one of a node and the database. It then
    comes at the end."""
    nodes = model_for(plot).network.nodes
    restarts = [r for r in RESTARTS if r in nodes or r not in NODES] + 6 * ["power"] * plot.power_cuts
    ends = [k for k, step in enumerate(plot.steps + [("heal",)]) if step == ("heal",)]
    for end in rng.sample(ends, len(ends)) if rng.random() < 2 / 3 else ():
        outage = ("outage", rng.choice(restarts))
        changed = possible(plot._replace(steps=plot.steps[:end] + [outage] + plot.steps[end + 1:]), avoided)
        if outage in changed.steps:
            return changed
    messages = [step for step in plot.steps if step[0] in MESSAGES]
    loss = rng.choice(["kill_node", "kill_node", "pause", "split"]), rng.choice(nodes)
    if plot.two_nodes:
        restarts = [r for r in restarts if r != "lost"]
    steps = [("heal",), ("database_away", None), *messages[-8:-4], loss, *messages[-4:],
             ("outage", rng.choice(restarts) if loss[0] != "split" else None)]
    return possible(plot._replace(steps=plot.steps + steps), avoided)


def generate(seed, length=LENGTH, avoided=None, federated=False, cluster=False, regions=False):
    """The same seed gives the same plot. On one server, one seed in five runs on PostgreSQL. In a cluster,
    odd seeds have the default settings. With regions, even seeds have carried clients."""
    avoided = known_faults.of(federated, cluster) if avoided is None else avoided
    rng = random.Random(seed)
    plot = Plot("pgsql" if seed % 5 == 0 and not federated else "sqlite", [], federated)
    if cluster:
        plot = Plot("pgsql", [], cluster=True, session_copies=seed % 2 == 0, default_wait=seed % 2 == 1,
                    default_grace=seed % 2 == 1, two_nodes=seed % 5 == 2, standby=seed % 3 == 0,
                    power_cuts=seed % 3 == 1, never_page=NEVER_PAGE)
    if regions:
        plot = Plot("sqlite", [], regions="home" if seed % 2 else "carried")
    if not cluster:
        plot = plot._replace(mongooseim=rng.random() < 0.2, short_writes=rng.random() < 0.15,
                             delay=rng.choice([0.002, 0.03]) if rng.random() < 0.15 else 0)
    if not (cluster or regions or federated):
        plot = plot._replace(tight=seed % 4 == 3, bucket=seed % 3 == 0, kind=kind_of(seed))
    servers = 3 - plot.two_nodes if cluster or regions else 1 + federated
    # With a generator of its own, so that the steps of a seed do not depend on it.
    plot = plot._replace(workers=tuple(random.Random("workers %d" % seed).choices(WORKERS, k=servers)))
    model = model_for(plot)
    # Each seed stresses some kinds of steps and neglects others, which finds more than an even mix.
    table = [(row, row[1] * (1 if row[0] == "login" else rng.choice([0.3, 1, 1, 2])))
             for row in rows_for(plot, rng)]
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
    return with_outage(plot, rng, avoided) if cluster else plot


def properties(plot):
    """The keyword arguments of its story."""
    return {key: value for key, value in plot._asdict().items()
            if value and key not in ("database", "steps", "cluster")}


def play(plot, trace=None, **options):
    """trace: a function that is called with each step before it is taken."""
    simulated = NEED_SIMULATION | (set(OPERATION_NAMES) if plot.cluster else set())
    if not sim.is_active() and any(step[0] in simulated for step in plot.steps):
        plot = possible(plot._replace(steps=[s for s in plot.steps if s[0] not in simulated]), ())
    if plot.kind and not sim.is_active():
        plot = possible(plot._replace(kind=None), ())
    if plot.cluster:
        story = (FullClusterStory if sim.is_active() else ClusterStory)(**properties(plot), **options)
    else:
        story = Story(plot.database, **properties(plot), **options)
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
    options.update(properties(plot))
    arguments += ["%s=%s" % (key, source(value)) for key, value in options.items() if value]
    story = "FullClusterStory" if plot.cluster else "Story"
    lines = ["from model import " + story, "", "", "def test_%s():" % name,
             "    with %s(%s) as s:" % (story, ", ".join(arguments))]
    lines += ["        s.%s(%s)" % (step[0], ", ".join(map(source, step[1:]))) for step in plot.steps]
    return "\n".join(lines + ["        pass"] * (not plot.steps)) + "\n"

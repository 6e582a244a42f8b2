"""Faults of the server that are known and not fixed yet. The generator leaves out the steps that meet them.

Each entry is a function of the model before the step, the step's name and its arguments. It returns whether
the step would meet the fault. Its scope is "server" (a single server has the fault) or "cluster".
Whoever fixes a fault deletes its entry. `--meet NAME` runs seeds without an entry.
"""

import collections

Fault = collections.namedtuple("Fault", "name scope is_met_by")
FAULTS = []


def fault(scope):
    def add(function):
        FAULTS.append(Fault(function.__name__, scope, function))
    return add


def of(scope):
    """A cluster has the faults of a single server, too."""
    return [f for f in FAULTS if f.scope in ("server", scope)]


@fault("server")
def login_while_the_database_is_away(model, step, args):
    """A client that logs in from the cache while the database is away can miss MUC Light messages that are
    sent soon after it is back. Its initial presence has failed, and plugins/presence/retry.c repeats that
    once a second, so the session stays unavailable for up to a second longer than the outage. A room's
    messages of that time are not delivered to it and are not stored offline. They are in the room's archive,
    but the client has paged through that already."""
    return step == "login" and not model.database_up

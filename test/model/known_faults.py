"""Faults of the server that are known and not fixed yet. The generator leaves out the steps that meet them.

Each entry is a function of the model before the step, the step's name and its arguments. It returns whether
the step would meet the fault. Its scope is "server" (a single server has the fault) or "cluster".
Whoever fixes a fault deletes its entry. `--meet NAME` runs seeds without an entry.
"""

import collections

from .cast import owner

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
def used_pre_approval_stays(model, step, args):
    """A roster item keeps `approved` after the pre-approval has been used."""
    return step == "subscribe" and model.accounts[args[1]].roster[owner(args[0])].approved


@fault("server")
def replay_restores_a_removed_sender(model, step, args):
    """A message that its recipient has not acknowledged (XEP-0198) stays in the journal. If its sender is
    removed and the server then starts again, the replay writes it into the sender's archive once more, where
    the next owner of the name finds it."""
    return step in ("kill", "restart") and any(
        owner(m.sender) in m.gone and any(model.sessions[d].sm for d in m.live) for m in model.messages)


@fault("server")
def login_while_the_database_is_away(model, step, args):
    """A client that logs in from the cache while the database is away can miss messages that are sent soon
    after it is back."""
    return step == "login" and not model.database_up

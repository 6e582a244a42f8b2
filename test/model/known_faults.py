"""Faults of the server that are known and not fixed yet. The generator leaves out the steps that meet them.

Each entry is a function of the model before the step, the step's name and its arguments. It returns whether
the step would meet the fault. Its scope is "server" (a single server has the fault) or "federation".
Whoever fixes a fault deletes its entry. `--meet NAME` runs seeds without an entry.
"""

import collections

Fault = collections.namedtuple("Fault", "name scope is_met_by")
FAULTS = []


def fault(scope):
    def add(function):
        FAULTS.append(Fault(function.__name__, scope, function))
    return add


def of(federated):
    """Federated servers have the faults of a single server, too."""
    return [f for f in FAULTS if federated or f.scope == "server"]

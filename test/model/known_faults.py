"""Faults of the server that are known and not fixed yet. The generator leaves out the steps that meet them.

Each entry is a function of the model before the step, the step's name and its arguments. It returns whether
the step would meet the fault. Its scope is "server" (a single server has the fault), "federation"
or "cluster".
Whoever fixes a fault deletes its entry. `--meet NAME` runs seeds without an entry.
"""

import collections

Fault = collections.namedtuple("Fault", "name scope is_met_by")
FAULTS = []


def fault(scope):
    def add(function):
        FAULTS.append(Fault(function.__name__, scope, function))
    return add


def of(federated, cluster=False):
    """Federated servers and clusters have the faults of a single server, too."""
    wanted = {"server": True, "federation": federated, "cluster": cluster}
    return [f for f in FAULTS if wanted[f.scope]]

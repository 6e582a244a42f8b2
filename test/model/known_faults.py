"""Faults of the server that are known and not fixed yet. The generator leaves out the steps that meet them.

Each entry is a function of the model before the step, the step's name and its arguments. It returns whether
the step would meet the fault. test_known_faults.py plays the entry's story, and expects it to fail.
So whoever fixes a fault deletes its entry, and moves the story to test/wire/messages/test_stories.py.
`--meet NAME` runs seeds without an entry.
"""

import collections

from .cluster_model import ClusterModel

# failure: a pattern for the story's Failure.
# properties: of its Plot.
Fault = collections.namedtuple("Fault", "name is_met_by failure story properties")
FAULTS = []


def fault(failure, *story, **properties):
    def add(function):
        FAULTS.append(Fault(function.__name__, function, failure, list(story), properties))
    return add


def of(federated, cluster=False):
    if cluster:
        return [f for f in FAULTS if all(hasattr(ClusterModel, step[0]) for step in f.story)]
    return [f for f in FAULTS if federated or not f.properties.get("federated")]

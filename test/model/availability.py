"""Measures for how long users of a cluster cannot chat, against the table in docs/cluster/cluster-faults.md.

Each node has a user of its own, whom the model does not know. Chat works when each of them on the nodes that
should serve gets a message from the next one.
"""

from __future__ import annotations

import functools
import itertools
import pathlib
import re
import time
from collections.abc import Iterable, Sequence
from typing import Any

from mk import AuthFailed, StreamClosed, Timeout, sim, text, to_str

from .failure import Failure

MANUAL = pathlib.Path(__file__).parents[2] / "docs/cluster/cluster-faults.md"
TEXT = "availability-"       # begins each message of these users
DEFAULT_WAIT = 180           # takeover_wait, for which the table's minutes stand
# For the measurement itself, and for the stalls that a simulation adds.
TOLERANCE = 2.5

# The beginnings of the tables' rows.
STOP, MINORITY, HALF = "You stop a node", "Fewer than half", "Exactly half"
NO_HALF, NEWCOMERS, LINK = "More than half", "All nodes crash, and you start", "Two nodes can't reach"
DATABASE, NODE_AND_DATABASE = "The database is down", "A node is lost while"
DATABASE_BACK, ALL_CRASH, DATABASE_HANGS = "The database returns", "All nodes crash.", "The database hangs"


@functools.lru_cache(None)
def promised(fault: str, wait: int) -> float:
    """The seconds in the column "for how long", with this takeover_wait."""
    row, = (line for line in MANUAL.read_text().splitlines() if line.startswith("| " + fault))
    return sum(int(n) * (1 if unit == "s" else 60 * wait / DEFAULT_WAIT)
               for n, unit in re.findall(r"(\d+) (s|min)\b", row.split("|")[3]))


class Availability:
    """deployment: a Cluster."""

    def __init__(self, deployment: Any) -> None:
        self.deployment = deployment
        self.users: dict[str, Any] = {}
        self.lost: set[str] = set()      # the addresses of former users
        self.numbers = itertools.count(1)

    def forget(self, nodes: Iterable[str]) -> None:
        """Their processes have ended, or will."""
        for node in sorted(self.users.keys() & set(nodes)):
            self.lost.add(self.users[node].jid)
            self.users.pop(node).kill()

    def _is_refusal(self, stanza: Any) -> bool:
        """An earlier message comes back if its recipient's node was lost before it confirmed the delivery."""
        return stanza.get("type") == "error" and stanza.get("from") not in self.lost

    def _log_in(self, node: str) -> None:
        server = self.deployment.members[node]
        with server.inside():
            self.users[node] = server.client(server.account()).login(mechanism="PLAIN")

    def _chat(self, nodes: Sequence[str]) -> None:
        for node in nodes:
            if node not in self.users and not set(nodes) & self.deployment.network.without_database:
                self._log_in(node)
        users, body = [self.users[n] for n in nodes if n in self.users], TEXT + str(next(self.numbers))
        for sender, recipient in zip(users, users[1:] + users[:1]):
            sender.message(recipient.jid, body, more="<no-store xmlns='urn:xmpp:hints'/>")
        for user in users:
            got = user.until(lambda e: text(e, "body") == body or self._is_refusal(e))
            if got.get("type") == "error":
                raise Failure("unavailable", "%s got %s" % (user.jid, to_str(got)))

    def expect_chat(self, nodes: Sequence[str], since: float | None = None, *faults: str) -> None:
        """Chat must work again when the times of these rows have passed; without any, at once."""
        since = time.monotonic() if since is None else since
        try:
            self._chat(nodes)
        except (AuthFailed, StreamClosed, Timeout, OSError) as e:
            raise Failure("unavailable", "no chat on %s: %r" % (", ".join(nodes), e)) from None
        took = time.monotonic() - since
        faults += (DATABASE_HANGS,) * self.deployment.network.has_hanging_database
        limit = sum(promised(fault, self.deployment.takeover_wait) for fault in faults)
        # In real time, the machine's load would decide.
        if sim.is_active() and took > (limit + TOLERANCE) * self.deployment.timeout_factor:
            raise Failure("unavailable", "no chat on %s for %.1f s, but the manual has %g s for %s" % (
                ", ".join(nodes), took, limit, list(faults)))

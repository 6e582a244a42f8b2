"""The step `outage` of a cluster: the present faults outlast every timeout, and are then repaired.

Devices take no steps meanwhile, but keep their connections, and what was in flight stays so.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Any

from . import availability
from .cluster import PAUSE_LIMIT
from .failure import Failure

CHAT_INTERVAL = 10           # seconds
RESTART_AFTER = 8


class Outage:
    """story: a ClusterStory whose nodes have noticed all faults."""

    def __init__(self, story: Any) -> None:
        self.story, self.deployment, self.network = story, story.deployment, story.model.network
        self.serving: Sequence[str] = self.network.serving()
        self.end = time.monotonic() + self.deployment.takeover_wait + PAUSE_LIMIT + CHAT_INTERVAL
        # Nodes that the majority has taken over without the database. They limit its time.
        self.unrecorded = self.deployment.members_in_database() - self.network.members - self.network.left
        if not self.network.members <= self.network.without_database:
            self.unrecorded = set()
        self.limit = story.unconfirmed_since + self.deployment.takeover_wait - availability.TOLERANCE
        # Nodes that have lost the database just after a change of members. max_isolation limits their logins.
        has_changed = len(self.network.members) < len(self.network.nodes) or "start" in story.model.faults
        self.isolated = self.network.without_database if has_changed and not self.unrecorded else set()

    def _chat_until(self, end: float) -> None:
        while (left := end - time.monotonic()) > 0:
            time.sleep(min(left, CHAT_INTERVAL))
            self.story.availability.expect_chat(self.serving)
            for node in self.serving:
                may_refuse = node in self.isolated and time.monotonic() > self.limit
                if not may_refuse and not self.deployment.is_ready(node):
                    raise Failure("unavailable", "%s is not ready" % node)

    def _bring_back_lost_nodes(self) -> None:
        """A node that has its data folder and reaches the majority lifts the limit."""
        network = self.network
        self.deployment.start_nodes(sorted(network.down), wait=False)
        for node in sorted(network.paused):
            self.deployment.go_on(node)
        self.unrecorded -= (network.down | network.paused) - network.without_disk

    def _crash_all(self, returning: Sequence[str], loses_power: bool) -> None:
        deployment = self.deployment
        for node in self.network.nodes:
            deployment.kill_node(node)
        for node in self.network.nodes if loses_power else ():
            deployment.power_cut(node)
        self.story.lose_all_sessions()
        self.network.down, self.network.paused = set(self.network.nodes), set()
        deployment.count_restarts()
        self.serving, self.unrecorded = (), set()
        since, members = time.monotonic(), deployment.members_in_database()
        deployment.start_nodes(returning, wait=False)
        if set(returning) & self.network.without_database:
            return
        if len(returning) > 1 and not self.network.cuts and not self.network.without_disk:
            fault = availability.ALL_CRASH
        else:
            fault = availability.NO_HALF if members & set(returning) else availability.NEWCOMERS
        self.serving = [deployment.first_ready(returning)]
        self.story.availability.expect_chat(self.serving, since, fault)
        self.end = time.monotonic() + CHAT_INTERVAL

    def last(self, restart: str | None) -> None:
        """restart: "lost" brings back the lost nodes. With "all" or the name of a node, all nodes crash, and
        these start again. "power" is like "all", with a power cut."""
        self._chat_until(time.monotonic() + RESTART_AFTER)
        if restart == "lost":
            self._bring_back_lost_nodes()
        elif restart:
            self._crash_all([restart] if restart in self.network.nodes else self.network.nodes,
                            restart == "power")
        if self.serving and self.unrecorded:
            self._chat_until(self.limit)
            self.serving = ()
        self._chat_until(self.end)
        if not self.serving:
            self.story.lose_all_sessions()
            self.story.expect_restart_of_members()

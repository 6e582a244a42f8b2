"""The PostgreSQL of a cluster, with or without a streaming standby, and each node's relays to it."""

from __future__ import annotations

import functools
import pathlib
import shutil
import subprocess
import threading
import time
from collections.abc import Iterable, Sequence
from typing import Any

from mk import database
from mk.client import TIMEOUT

from .failure import Failure

# What a statement must contain to be held.
HELD = {"hangs": b"", "holds messages": b"msg-"}
# Once writes have hung for so many seconds, a node refuses archive queries until it has repeated them.
LONG_HANG = 10
LONGEST_RETRY_DELAY = 2


def standby_of(primary: Any) -> Any:
    standby = database.of("pgsql")
    standby.stop()
    primary.stop()
    shutil.rmtree(standby.path("data"))
    subprocess.run(["cp", "-a", primary.path("data"), standby.path("data")], check=True)
    pathlib.Path(standby.path("data", "standby.signal")).touch()
    standby.own(standby.folder)
    standby.settings.append("primary_conninfo=host=%s user=test" % primary.folder)
    primary.start()
    return standby.start()


class ClusterDatabase:
    def __init__(self, nodes: Sequence[str], has_standby: bool) -> None:
        self.primary = database.of("pgsql") if has_standby else database.shared("pgsql")
        self.own = [self.primary, standby_of(self.primary)] if has_standby else []
        self.relays = {node: [database.Proxy(db) for db in self.own or [self.primary]] for node in nodes}
        self.is_back = {node: threading.Event() for node in nodes}
        self.hangs_since: dict[str, float] = {}
        self.writes_repeated_at = 0.0

    def settings_for(self, node: str, schema: str) -> Any:
        return self.primary.settings_for(schema, host=",".join(relay.host for relay in self.relays[node]))

    def _hold(self, node: str, marker: bytes, data: bytes) -> None:
        if marker in data:
            self.is_back[node].wait()

    def take_away(self, nodes: Iterable[str], how: str) -> None:
        """how: "refuses" ends all connections. With a key of HELD, statements arrive after give_back."""
        for node in nodes:
            if how in HELD:
                self.is_back[node].clear()
                self.hangs_since.setdefault(node, time.monotonic())
            for relay in self.relays[node]:
                if how in HELD:
                    relay.when_sent = functools.partial(self._hold, node, HELD[how])
                else:
                    relay.refuse = True
                    relay.cut()

    def give_back(self, nodes: Iterable[str]) -> None:
        for node in nodes:
            self.is_back[node].set()
            now = time.monotonic()
            if now - self.hangs_since.pop(node, now) >= LONG_HANG:
                self.writes_repeated_at = now + LONGEST_RETRY_DELAY + 0.5
            for relay in self.relays[node]:
                relay.refuse = False

    def promote_standby(self, stops_primary: bool = True) -> None:
        """No node may reach the primary. The standby gets all commits first, as a synchronous one has."""
        old, self.primary = self.own
        end, deadline = old.sql("SELECT pg_current_wal_flush_lsn()"), time.monotonic() + TIMEOUT
        while self.primary.sql("SELECT pg_last_wal_receive_lsn() >= '%s'" % end) != "t":
            if time.monotonic() > deadline:
                raise Failure("database", "the standby does not catch up")
            time.sleep(0.1)
        if stops_primary:
            old.stop(old.crashes)
        self.primary.sql("SELECT pg_promote()")

    def divide(self, node: str) -> None:
        """That node reaches only the former primary, and the others only the new one."""
        for name, (old, new) in self.relays.items():
            old.refuse, new.refuse = name != node, name == node

    def close(self) -> None:
        self.give_back(self.relays)
        for thing in [relay for relays in self.relays.values() for relay in relays] + self.own:
            thing.close()

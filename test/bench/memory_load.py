"""What `reconnect` runs beside a storm: slow readers of each kind, and a record of the server's memory."""

import socket
import threading
import time
from collections import Counter

from memory_limit import MemoryGroup
from mk import Server
from support import slow_readers

BODY, MESSAGES = "x" * 50_000, 80


def prepare(server: Server) -> None:
    slow_readers.prepare(server)
    server.config["listeners"].append({"kind": "c2s", "address": "127.0.0.1", "port": server.port_plain,
                                       "tls": "none", "unsafe_plain_without_tls": True})


class SlowReaders:
    """So many of each kind. Each is sent 4 MB, while visitors and accounts leave GraphQL's answers unread."""

    def __init__(self, server: Server, count: int) -> None:
        self.server = server
        self.readers = [slow_readers.SlowReader(server, kind) for kind in slow_readers.KINDS * count]
        self.senders = [slow_readers.log_in(server, server.account()) for _ in self.readers]
        self.sent: list[list[str]] = [[] for _ in self.readers]
        self.answers: list[tuple[int, socket.socket]] = []

    def flood(self) -> None:
        for k in range(MESSAGES):
            for reader, sender, ids in zip(self.readers, self.senders, self.sent):
                ids.append(sender.message(reader.account.jid, BODY))
            account = self.readers[k % len(self.readers)].account
            self.answers += [slow_readers.ask_graphql(self.server, "{ %s }" % slow_readers.TYPES),
                             slow_readers.ask_graphql(self.server, slow_readers.ARCHIVE, account)]

    def checks(self) -> dict[str, bool]:
        complete = [reader.catch_up(len(ids)) == ids for reader, ids in zip(self.readers, self.sent)
                    if reader.kind != "events"]
        statuses = dict(Counter(status for status, _ in self.answers))
        return {f"slow readers: {sum(complete)} of {len(complete)} XMPP clients then got all their messages "
                f"in order; GraphQL's statuses were {statuses}":
                all(complete) and statuses.keys() <= {200, 429, 503}}


class MemoryRecord:
    """The peak of the cgroup, and the server's own report at that time. Use it in `with`."""

    def __init__(self, server: Server, group: MemoryGroup) -> None:
        self.server, self.group, self.before, self.peak = server, group, 0, 0
        self.uses: dict[str, int] = {}
        self.lock, self.asks_server = threading.Lock(), True
        self.is_over, self.thread = threading.Event(), threading.Thread(target=self.sample)

    def __enter__(self) -> "MemoryRecord":
        self.thread.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.is_over.set()
        self.thread.join()

    def sample(self) -> None:
        while not self.is_over.wait(0.05 if self.asks_server else 0.005):
            with self.lock:
                if (now := self.group.unreclaimable()) > self.peak:
                    self.peak = now
                    self.uses = slow_readers.memory_uses(self.server) if self.asks_server else {}

    def check(self, when: str) -> dict[str, bool]:
        uses = "".join(f", {use} {size >> 20}" for use, size in self.uses.items())
        return {f"memory {when}: at most {self.peak >> 20} MiB without page cache{uses}":
                self.peak < self.group.limit}

    def reset(self) -> None:
        """Starts a new peak. From now on, the server may be unable to answer."""
        with self.lock:
            self.asks_server, self.uses = False, {}
            self.before = self.peak = self.group.unreclaimable()

    def check_upgrade(self) -> dict[str, bool]:
        self.reset()
        run = self.server.ctl("upgrade", "--strict", check=False)
        return self.check(f"in an upgrade, from {self.before >> 20} MiB") | {
            f"upgrade: {run.stderr.strip() or 'done'}": run.returncode == 0 or "limits.memory" in run.stderr}

    def check_stop(self) -> dict[str, bool]:
        """Call reset() first. It raises if the server was killed."""
        began = time.monotonic()
        self.server.stop()
        return self.check(f"in a stop of {time.monotonic() - began:.1f} s, from {self.before >> 20} MiB")

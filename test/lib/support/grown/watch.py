"""Measures the memory of each step, while two people of another domain chat."""

import contextlib
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from mk import Client
from mk.inbox import say
from support.grown.site import Site
from support.passing_time import megabytes, take_peak

LIMIT_MB = 128


def can_write(c: Client) -> bool:
    answer = c.iq("set", f"<query xmlns='jabber:iq:private'><n xmlns='urn:example'>{time.time()}</n></query>")
    return bool(answer.get("type") == "result")


class Watch:
    def __init__(self, site: Site) -> None:
        self.site, self.current, self.delivered = site, "", 0
        self.peak = self.slowest = self.slowest_write = 0.0
        self.faults: list[str] = []
        for name in "carol", "dan":
            site.register(name, site.s.domain).close()

    def bystanders(self) -> list[Client]:
        return [self.site.login(name, domain=self.site.s.domain) for name in ("carol", "dan")]

    def exchange(self, a: Client, b: Client) -> None:
        began, words = time.monotonic(), f"Number {self.delivered}"
        assert say(a, b, words, f"m{self.delivered}").findtext("{*}body") == words
        self.slowest = max(self.slowest, time.monotonic() - began)
        self.delivered += 1

    def _chat(self, a: Client, b: Client, ends: threading.Event) -> None:
        while not ends.wait(0.1):
            self.exchange(a, b)
            began = time.monotonic()
            if not can_write(a):
                self.faults.append(f"{self.current}: a bystander could not write")
            self.slowest_write = max(self.slowest_write, time.monotonic() - began)
            a, b = b, a

    @contextlib.contextmanager
    def chatting(self) -> Iterator[None]:
        """Each message must arrive, and each is followed by a write to the database, which must succeed."""
        a, b = self.bystanders()
        ends = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            chat = pool.submit(self._chat, a, b, ends)
            try:
                yield
            finally:
                ends.set()
            chat.result()
        a.close()
        b.close()

    def measure(self) -> None:
        """Long commands call this often, since they may replace the server's process."""
        with contextlib.suppress(OSError, KeyError):
            self.peak = max(self.peak, take_peak(self.site.s.pid))

    @contextlib.contextmanager
    def step(self, what: str) -> Iterator[None]:
        """Faults are collected, because a run at full size takes too long to end at the first one."""
        s, began, self.current = self.site.s, time.monotonic(), what
        self.peak = self.slowest = self.slowest_write = 0.0
        try:
            yield
        except AssertionError as e:
            self.faults.append(f"{what}: {str(e)[:400]}")
            print("FAULT", self.faults[-1])
        assert s.alive(), f"{what}: {s.log()[-3000:]}"
        peak = self.peak = max(self.peak, take_peak(s.pid))
        print(f"{peak:4.0f} MB {time.monotonic() - began:6.1f} s; others' message {self.slowest:4.1f} s, "
              f"write {self.slowest_write:4.1f} s: {what}", flush=True)
        if peak >= LIMIT_MB:
            self.faults.append(f"{what}: {peak:.0f} MB")


class Cost(NamedTuple):
    calls: int                         # to storage
    megabytes: float
    cpu_seconds: float


class CountingWatch(Watch):
    """Records what each step costs. Nobody chats, since that would add calls for as long as a step takes."""

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.costs: dict[str, Cost] = {}

    @contextlib.contextmanager
    def chatting(self) -> Iterator[None]:
        yield

    def _calls(self) -> int:
        lines = self.site.s.request("metrics")["text"].split("\nmeerkat_storage_operations_total")[1:]
        assert lines
        return sum(int(line.split(None, 2)[1]) for line in lines)

    @contextlib.contextmanager
    def step(self, what: str) -> Iterator[None]:
        s = self.site.s
        is_start = what.split()[0] in ("upgrade", "restart", "restore") and "--dry-run" not in what
        calls, seconds = (0, 0) if is_start else (self._calls(), s.cpu_seconds())
        with super().step(what):
            yield
        seconds = s.cpu_seconds() - seconds
        # After a start, the peak may or may not be that of the process before.
        memory = megabytes(s.pid)["RssAnon"] if is_start else self.peak
        self.costs[what] = Cost(self._calls() - calls, memory, seconds)

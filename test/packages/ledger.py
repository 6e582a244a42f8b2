"""Clients for compose.py and kubelet.py: alice writes to bob all the time, and to carol, who is offline."""

import dataclasses
import time

import mk
import mk.sm
from mk.installed import DOMAIN
from mk.traffic import Traffic
from support.container import PASSWORD
from support.releases import send_acknowledged

USERS = "alice", "bob", "carol"
# All nodes and their database share one emulated processor.
PATIENCE = 1800                 # seconds
SLOW_MACHINE = {
    "server": {"watchdog": 0}, "check": {"interval": 0}, "limits": {"auth_timeout": "5m"},
    "cluster": {"patience": 20, "storage_heartbeat": "20s"},
    "storage": {"backends": {"pgsql": {"connect_timeout": "1m", "statement_timeout": "5m", "threads": 2,
                                       "idle_timeout": "1h"}}}}


@dataclasses.dataclass
class Door:
    """A port of this machine for direct TLS. It stands for a server where mk.Client wants one."""

    port_tls: int
    cafile: str
    domain: str = DOMAIN

    @property
    def port_plain(self) -> int:
        """The port to which Traffic connects."""
        return self.port_tls


class TrafficOverTls(Traffic):
    @staticmethod
    def log_in(client):
        client.tls()
        return Traffic.log_in(client)


def account(user: str) -> mk.Account:
    return mk.Account(user, DOMAIN, PASSWORD)


def wait_until(condition) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(10)


class Ledger:
    def __init__(self, doors: list[Door]) -> None:
        self.doors, self.began = doors, time.monotonic()
        self.for_carol: list[str] = []
        self.traffic = TrafficOverTls((doors, account("alice")), (doors[::-1], account("bob")), 0.2).start()

    def log_in(self, user: str) -> mk.sm.SmClient:
        return mk.sm.SmClient(self.doors[0], account(user)).login(tls="direct")

    def before(self, event: str) -> None:
        """Both kinds of message are acknowledged just before the event."""
        wanted = len(self.traffic.acknowledged) + 2
        wait_until(lambda: len(self.traffic.acknowledged) >= wanted)
        with self.log_in("alice") as alice:
            alice.enable(resume=False)
            send_acknowledged(alice, [account("carol").jid], event)
        self.for_carol.append(event)
        print("== after %d s: %s; %r" % (time.monotonic() - self.began, event, self.traffic), flush=True)

    def assert_bob_has_all(self) -> None:
        verdict = self.traffic.finish(PATIENCE)
        print("==", verdict, self.traffic, flush=True)
        assert (verdict.lost, verdict.twice, verdict.refused) == (0, 0, 0)

    def assert_carol_gets_all(self) -> None:
        with self.log_in("carol") as carol:
            carol.send("<presence/>")
            received = [mk.text(carol.until(mk.client.is_message), "body") for _ in self.for_carol]
        assert received == self.for_carol

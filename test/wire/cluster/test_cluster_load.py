"""A cluster whose database is slow, or takes no rows from one node (cluster/FAILOVER.md)."""

import contextlib
import os
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from mk import database, name, text
from mk.backends import metric
from mk.component import Component, listen
from mk.dqlite import eventually
from mk.nodes import Nodes, until_home, where
from support.mam import all_bodies
from support.slow_database import held_rows, queued, slow_rows, writing

pytestmark = pytest.mark.simulated(only=True)
MEMORY = 3 << 20


@pytest.fixture
def cluster() -> Iterator[Callable[..., Nodes]]:
    with contextlib.ExitStack() as stack:

        def start(**storage: Any) -> Nodes:
            plugins = {"mam": {}, "component": {"secret": "secret"}}
            changes = {"server": {"workers": 2}, "host_types": {"people": {"plugins": plugins}}}
            db = database.shared("pgsql")
            n = Nodes(2, changes, db=db)
            n.proxy = database.Proxy(db)
            stack.callback(n.proxy.close)
            stack.callback(n.close)
            for s in n:
                backend = db.settings_for(n.schema, host=n.proxy.host)
                s.config["storage"] = {"default": "pgsql", "backends": {"pgsql": backend}, **storage}
                listen(s)
            n.start().agree()
            return n

        yield start


def account_at(nodes: Nodes, node: str) -> Any:
    """An account whose default owner is that node."""
    names = ("load" + os.urandom(4).hex() for _ in range(1000))
    return nodes[0].account(next(x for x in names if where(nodes[0], x + "@" + nodes[0].domain) == node))


class Talker(threading.Thread):
    """Sends numbered messages until it is told to stop."""

    def __init__(self, client: Any, to: str) -> None:
        super().__init__(daemon=True)
        self.client, self.to, self.is_over = client, to, False
        self.said: list[str] = []
        self.hurries_until = 0

    def run(self) -> None:
        while not self.is_over:
            self.said.append(str(len(self.said)))
            self.client.message(self.to, self.said[-1])
            time.sleep(0.001 if len(self.said) < self.hurries_until else 0.1)

    def say_more(self, count: int = 20) -> None:
        wanted = len(self.said) + count
        eventually(lambda: len(self.said) >= wanted)

    def fill_the_queue(self) -> None:
        self.hurries_until = len(self.said) + 100
        self.say_more(100)

    def finish(self) -> list[str]:
        self.is_over = True
        self.join()
        self.client.settle(self.to)
        return self.said


@pytest.mark.parametrize("recipient", ["resumable", "offline"])
@pytest.mark.parametrize("step", ["drain", "restart"])
def test_a_planned_step_keeps_order(cluster: Any, sm: Any, connect: Any, step: str, recipient: str) -> None:
    nodes = cluster()
    a, b = nodes
    account, alice = account_at(nodes, "b"), connect(a.account(), server=a)
    if recipient == "resumable":
        sm(account, server=b).login(presence="").enable()
        until_home(a, account.jid, "b")
    slow_rows(nodes.db, nodes.schema, 0.03, account.user)
    talker = Talker(alice, account.jid)
    talker.start()
    talker.fill_the_queue()
    if step == "drain":
        b.ctl("cluster", "drain")
        talker.say_more()
    b.stop()
    talker.say_more(80)
    talker.fill_the_queue()
    b.start()
    nodes.agree()
    talker.say_more()
    said = talker.finish()
    eventually(lambda: queued(a) + queued(b) == 0)
    assert all_bodies(connect(account, server=a)) == said


def test_a_drain_does_not_wait_for_rows_that_hang(cluster: Any, sm: Any, connect: Any) -> None:
    nodes = cluster()
    a, b = nodes
    alice, bob = (connect(a.account(), server=a, presence="") for _ in range(2))
    carol = sm(account_at(nodes, "b"), server=b).login(presence="")
    carol.enable()
    with held_rows(nodes.db, nodes.schema, carol.account.user):
        alice.message(carol.jid, "hangs")
        carol.until(lambda e: name(e) == "message")
        time.sleep(6)
        b.ctl("cluster", "drain")
        began = time.monotonic()
        alice.message(bob.jid, "passes")
        assert all_bodies(alice) == ["hangs", "passes"]
        assert time.monotonic() - began < 1


@contextlib.contextmanager
def flood(c: Any, to: str, count: int, body: str, sender: str, at_once: int = 1) -> Iterator[None]:
    """With pauses, because a simulated node would read any amount before it can hear from another."""
    stanza = "<message type='chat' to='%s'%s><body>%%d%s</body></message>" % (to, sender, body)
    pieces = ["".join(stanza % (k + n) for n in range(at_once)) for k in range(0, count, at_once)]
    with writing(c, pieces):
        yield


@contextlib.contextmanager
def gateway_at(server: Any) -> Iterator[tuple[Any, str]]:
    """Its messages make no rows on its own node."""
    with Component(server, server.component_port, "irc." + server.domain).login("secret") as gateway:
        yield gateway, " from='bot@irc.%s'" % server.domain


def test_a_sender_is_slowed_for_a_node_with_a_long_queue(cluster: Any, connect: Any) -> None:
    nodes = cluster()
    a, b = nodes
    ann, bob = (connect(a.account(), server=s, presence="") for s in nodes)
    target = connect(a.account(), server=b)
    until_home(a, target.bare, "b")
    slow_rows(nodes.db, nodes.schema, 0.004, "%")
    with gateway_at(a) as (gateway, sender), flood(gateway, target.bare, 4000, "", sender, 100):
        for k in range(5):
            time.sleep(1)
            began = time.monotonic()
            ann.message(bob.bare, str(k))
            assert text(bob.until(lambda e: name(e) == "message"), "body") == str(k)
            assert time.monotonic() - began < 0.5
            assert all_bodies(bob) == [str(n) for n in range(k + 1)]
            assert time.monotonic() - began < 6
        assert metric(a, "storage_append_held_back_total") > 0


def test_a_sender_waits_for_a_full_node_and_loses_nothing(cluster: Any, connect: Any) -> None:
    nodes = cluster(append_memory=MEMORY)
    a, b = nodes
    ann, amy = (connect(a.account(), server=a, presence="") for _ in range(2))
    bob = connect(a.account(), server=b, presence="")
    until_home(a, bob.bare, "b")
    with gateway_at(a) as (gateway, sender), contextlib.ExitStack() as stack:
        with held_rows(nodes.db, nodes.schema, bob.account.user):
            stack.enter_context(flood(gateway, bob.bare, 150, " " + "x" * 20000, sender))
            eventually(lambda: queued(b, "bytes") >= MEMORY)
            time.sleep(3)
            assert queued(b, "bytes") < 1.5 * MEMORY
            for k in range(5):
                ann.message(amy.jid, str(k))
                amy.until(lambda e: text(e, "body") == str(k), timeout=1)
        got = [text(bob.until(lambda e: name(e) == "message"), "body") for _ in range(150)]
        assert [int(str(body).split()[0]) for body in got] == list(range(150))


def test_a_message_for_an_overfull_node_is_refused(cluster: Any, connect: Any) -> None:
    nodes = cluster(append_queue=1000)
    a, b = nodes
    ann, bob = connect(a.account(), server=a), connect(a.account(), server=b)
    until_home(a, bob.bare, "b")
    with gateway_at(a) as (gateway, sender), contextlib.ExitStack() as stack:
        with held_rows(nodes.db, nodes.schema, bob.account.user):
            stack.enter_context(flood(gateway, bob.bare, 2100, "", sender, 100))
            eventually(lambda: queued(b) >= 2000, 600)
            time.sleep(0.2)
            ann.message(bob.jid, "refused")
            assert ann.expect("message", type_="error").find("{*}error/{*}resource-constraint") is not None
            assert ann.iq("get", "<query xmlns='mk:settle'/>", bob.bare).get("from") == bob.bare
        eventually(lambda: queued(b) == 0)
        time.sleep(0.2)  # for its next report
        ann.message(bob.jid, "passes")
        bob.until(lambda e: text(e, "body") == "passes")


def test_rows_that_wait_long_cost_no_reads(cluster: Any, connect: Any) -> None:
    """Half of the recipients are offline. The last round's batch takes four seconds. A read names a user."""
    nodes = cluster()
    a = nodes[0]
    alice, accounts = connect(a.account(), server=a), [a.account() for _ in range(20)]
    for k, account in enumerate(accounts[:10]):
        connect(account, server=nodes[k % 2], presence="")
    mentions = []
    for wait in 0, 0, 4:
        time.sleep(5)
        sent: list[bytes] = []
        nodes.proxy.when_sent = sent.append
        with held_rows(nodes.db, nodes.schema, "%"):
            for account in accounts:
                alice.message(account.jid, "words")
            time.sleep(wait)
        time.sleep(5)
        mentions.append(sum(b"".join(sent).count(account.user.encode()) for account in accounts))
    # The rows of two rounds can differ by one or two. A read for each archive would add one for each account.
    assert 0 < mentions[2] < mentions[1] + len(accounts) // 4, mentions

"""Keeps a cluster busy enough for group commits (cluster/channel/batching.h)."""

import time
from collections.abc import Iterable
from typing import Any

from mk import name
from mk.backends import metric
from mk.nodes import Nodes, where
from mk.server import DOMAIN, Server

from .tombstones import forgetful

Senders = list[tuple[Any, str]]        # each client, with the address to which it writes
NO_RATE = {"host_types": {"people": {"plugins": {"muc": {"message_rate": 0}}}}}


def is_ack(e: Any) -> bool:
    return bool(name(e) == "a")


def room_on(node: Server, *clients: Any) -> str:
    names = ("%s-%d@conference.%s" % (clients[0].bare.split("@")[0], k, DOMAIN) for k in range(99))
    room = next(r for r in names if where(node, r) == node.name)
    node.command("muc create", room=room, owner=clients[0].bare)
    for k, c in enumerate(clients):
        c.send("<presence to='%s/n%d'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % (room, k))
        c.until(lambda e: name(e) == "message")
    return room


def gather(sm: Any, nodes: Nodes, kind: str, count: int = 24) -> Senders:
    """People on three nodes. Each writes to a neighbour on another node ("chat"), or to a room of four."""
    people = [forgetful(sm, nodes[k % 3]) for k in range(count)]
    if kind == "chat":
        return [(c, people[k - 1].bare) for k, c in enumerate(people)]
    rooms = [room_on(nodes[k % 3], *people[k:k + 4]) for k in range(0, count, 4)]
    return [(c, rooms[k // 4]) for k, c in enumerate(people)]


def send_and_ask(sender: Any, to: str) -> None:
    sender.send("<message to='%s' type='%s'><body>x</body></message><r xmlns='urn:xmpp:sm:3'/>" % (
        to, "groupchat" if "@conference." in to else "chat"))


def time_to_ack(sender: Any, to: str) -> float:
    began = time.monotonic()
    send_and_ask(sender, to)
    sender.until(is_ack)
    return time.monotonic() - began


def keep_busy(senders: Senders, rounds: int = 8) -> None:
    """200 messages a second."""
    for sender, to in senders * rounds:
        send_and_ask(sender, to)
        time.sleep(0.005)


def until_journals_are_empty(servers: Iterable[Server], senders: Senders) -> None:
    """The clients acknowledge what they have got. A record then lasts only until its next node has it."""
    deadline = time.monotonic() + 10
    while any(live := [metric(s, "journal_live") for s in servers]):
        assert time.monotonic() < deadline, live
        for c, _ in senders:
            c.barrier()
            c.ack()
        time.sleep(0.5)

"""XEP-0198 4: when the server asks for an acknowledgement, by the kind of stanza and the client's state."""

import random
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from mk import NS, Client, Server, name
from mk.backends import metric
from mk.sm import SmClient

Pair = tuple[SmClient, Client]
BROADCASTS = ["<presence to='%s'/>", "<message type='headline' to='%s'><body>x</body></message>",
              "<message type='groupchat' to='%s'><body>x</body></message>"]


@pytest.fixture
def pair(make_server: Callable[..., Server], sm: Any) -> Iterator[Callable[..., Pair]]:
    """A client that sees each <r/>, and a sender. No test waits for the minute of a broadcast."""
    senders = []

    def make(**settings: object) -> Pair:
        settings = {"request_delay": 0, "broadcast_request_delay": "1m", **settings}
        server = make_server({"host_types": {"people": {"plugins": {"sm": settings}}}})
        client = sm(server.account(), server).login()
        client.enable()
        client.shows = True
        senders.append(server.client(server.account()).login())
        return client, senders[-1]

    yield make
    for sender in senders:
        sender.kill()


def test_broadcasts_wait_for_the_request_of_a_chat_message(pair: Callable[..., Pair]) -> None:
    client, sender = pair()
    # The request for this second client shows that request_delay has passed for the first one.
    clock = SmClient(client.server, client.account).login()
    clock.enable()
    clock.shows = True
    for stanza in BROADCASTS:
        sender.send(stanza % client.jid)
    sender.message(clock.jid, "x")
    clock.until(lambda e: name(e) == "r")
    sender.message(client.jid, "x")
    assert [name(client.recv()) for _ in range(5)] == ["presence", "message", "message", "message", "r"]
    clock.kill()


@pytest.mark.parametrize("settings", [{"broadcast_request_delay": "100ms"}, {"ack_timeout": "1s"},
                                      {"max_unacked": 2}], ids=lambda settings: next(iter(settings)))
def test_a_broadcast_alone_is_asked_for(pair: Callable[..., Pair], settings: dict[str, object]) -> None:
    """With max_unacked the queue is half full, and offline storage would wait for the answer."""
    client, sender = pair(**settings)
    sender.send(BROADCASTS[0] % client.jid)
    client.expect("presence")
    client.expect("r", NS.SM)


def test_an_inactive_client_is_asked_while_its_radio_is_on(pair: Callable[..., Pair]) -> None:
    client, sender = pair()
    client.send("<inactive xmlns='urn:xmpp:csi:0'/>")
    client.h()
    sender.send(BROADCASTS[2] % client.jid)
    client.expect("message")
    client.expect("r", NS.SM)


def test_a_burst_right_after_a_request_waits_for_request_delay(pair: Callable[..., Pair]) -> None:
    client, sender = pair(request_every=3, request_delay="2s")
    sender.message(client.jid, "x")
    client.until(lambda e: name(e) == "r")
    client.ack()
    client.h()
    sender.send(BROADCASTS[0] % client.jid * 12)
    assert [name(client.recv()) for _ in range(13)] == ["presence"] * 12 + ["r"]


def test_a_burst_of_broadcasts_has_one_request_at_a_time(pair: Callable[..., Pair]) -> None:
    client, sender = pair(request_every=3)
    sender.send(BROADCASTS[0] % client.jid * 12)
    assert [name(client.recv()) for _ in range(13)] == ["presence"] * 3 + ["r"] + ["presence"] * 9
    client.ack(3)
    client.expect("r", NS.SM)


def test_each_of_many_requests_is_answered(pair: Callable[..., Pair]) -> None:
    """More of them than wait together for the disk."""
    client, sender = pair()
    client.send("<message to='%s'><body>x</body></message>" % sender.jid + "<r xmlns='%s'/>" % NS.SM * 600)
    for _ in range(600):
        client.expect("a", NS.SM)


@pytest.mark.simulated(only=True)
def test_only_many_senders_wait_for_the_whole_ack_delay(make_server: Callable[..., Server], sm: Any) -> None:
    """And only until it is clear that they send nothing before they have an answer."""
    server = make_server({"storage": {"journal": {"ack_delay": "200ms"}}})
    clients = [sm(server.account(), server).login() for _ in range(6)]
    for client in clients:
        client.enable()

    def seconds_for(senders: list[SmClient], count: int = 1) -> float:
        began = time.monotonic()
        for sender in senders:
            sender.message(sender.jid, "x")
            sender.request()
        for sender in senders:
            assert sender.until(lambda e: name(e) == "a").get("h") == str(count)
        return time.monotonic() - began

    assert seconds_for(clients[:4]) < 0.2
    assert seconds_for(clients[4:5]) >= 0.2
    assert seconds_for(clients[5:]) < 0.2
    assert [seconds_for(clients[:4], n) >= 0.2 for n in range(2, 7)] == [False, True, True, True, False]


@pytest.mark.simulated(only=True)
def test_a_longer_ack_delay_saves_syncs(make_server: Callable[..., Server], sm: Any) -> None:
    """The clients send at random times, whether or not they have their acknowledgements."""
    def syncs(ack_delay: str) -> float:
        server = make_server({"storage": {"journal": {"ack_delay": ack_delay}}})
        clients, chance = [sm(server.account(), server).login() for _ in range(12)], random.Random(1)
        for client in clients:
            client.enable()
        before = metric(server, "journal_syncs_total")
        for client in chance.choices(clients, k=600):
            client.message(client.jid, "x")
            client.request()
            time.sleep(chance.expovariate(40))
        return metric(server, "journal_syncs_total") - before

    assert 0 < syncs("1s") < syncs("200ms") / 2

"""During a burst, presence waits briefly to share a write or a wake-up (core/loop/gather.h)."""

import time

import pytest

from mk import name, sim
from mk.backends import metric
from mk.contacts import subscribe

pytestmark = pytest.mark.simulated(only=True)
PRESENCE = "<presence to='%s'/>"
WAIT = 0.02
# With stalls, the times only show that no wake-up is lost.
SLACK = 0.5 if sim.has_stalls() else 0
SHORT, LONG = WAIT / 2 + SLACK, 2 * WAIT + SLACK


@pytest.fixture
def pair(make_server, connect):
    server = make_server({"server": {"workers": 1}})
    return [connect(server.account(), server=server) for _ in range(2)]


def seconds_for(pair, *stanzas):
    sender, reader = pair
    began = time.monotonic()
    sender.send("".join(stanza % reader.jid for stanza in stanzas))
    for stanza in stanzas:
        assert stanza.startswith("<" + name(reader.recv()))
    return time.monotonic() - began


def test_presence_waits_only_during_a_burst(pair):
    seconds_for(pair, *[PRESENCE] * 300)
    assert WAIT / 2 < seconds_for(pair, PRESENCE) < LONG
    time.sleep(1)
    assert seconds_for(pair, PRESENCE) < SHORT


@pytest.mark.parametrize("kind", ["chat", "headline"])
def test_a_message_ends_the_wait(pair, kind):
    seconds_for(pair, *[PRESENCE] * 300)
    message = f"<message type='{kind}' to='%s'><body>x</body></message>"
    assert seconds_for(pair, PRESENCE, message) < SHORT


# ---- between workers ------------------------------------------------------------------------------------

@pytest.fixture
def circle(make_server, connect):
    """No worker has enough readers for a burst of its own."""
    server = make_server({"server": {"workers": 16}})
    sender, *readers = [connect(server.account(), server=server, presence="") for _ in range(25)]
    for reader in readers:
        subscribe(reader, sender)
    time.sleep(1)
    return server, sender, readers


def await_status(reader, status):
    reader.until(lambda e: name(e) == "presence" and e.findtext("{*}status") == status)


def broadcast(sender, readers, *statuses, apart=0.0):
    """Returns the seconds from the last status until all have it."""
    for status in statuses:
        time.sleep(apart)
        sender.send(f"<presence><status>{status}</status></presence>")
    began = time.monotonic()
    for reader in readers:
        for status in statuses:
            await_status(reader, status)
    return time.monotonic() - began


def test_a_burst_of_broadcasts_shares_the_wake_ups_of_workers(circle):
    server, sender, readers = circle
    broadcast(sender, readers, *"abcdefghijklmno")
    turns = metric(server, "turn_usec_count")
    assert broadcast(sender, readers, *"0123456789", apart=WAIT / 10) < LONG
    assert 10 < metric(server, "turn_usec_count") - turns < 80
    time.sleep(1)
    assert broadcast(sender, readers, "alone") < SHORT


def test_a_message_does_not_wait_for_a_broadcast_and_stays_behind_it(circle):
    _, sender, readers = circle
    broadcast(sender, readers, *"abcdefghijklmno")
    for reader in readers[:4]:
        began = time.monotonic()
        sender.send(f"<presence><status>{reader.jid}</status></presence>"
                    f"<message type='headline' to='{reader.jid}'><body>x</body></message>")
        await_status(reader, reader.jid)
        assert name(reader.recv()) == "message" and time.monotonic() - began < SHORT

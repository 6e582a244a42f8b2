"""During a burst, presence waits briefly to share a write (core/loop/gather.h)."""

import time

import pytest

from mk import name

pytestmark = pytest.mark.simulated(only=True)
PRESENCE = "<presence to='%s'/>"
WAIT = 0.02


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
    assert WAIT / 2 < seconds_for(pair, PRESENCE) < 2 * WAIT
    time.sleep(1)
    assert seconds_for(pair, PRESENCE) < WAIT / 2


@pytest.mark.parametrize("kind", ["chat", "headline"])
def test_a_message_ends_the_wait(pair, kind):
    seconds_for(pair, *[PRESENCE] * 300)
    message = f"<message type='{kind}' to='%s'><body>x</body></message>"
    assert seconds_for(pair, PRESENCE, message) < WAIT / 2

"""What a script has sent before it left is handled, also if the server's rates hold it back at a restart."""

import contextlib
import os
import signal
from typing import Any

import pytest

from mk import NS, name, text
from mk.client import Client
from mk.nodes import Nodes

TEXTS = ["%d %s" % (k, "x" * 200) for k in range(100)]
STANZA_RATE = {"stanza_rate": 1, "stanza_burst": 5}
BYTE_RATE = {"byte_rate": "1KB", "byte_burst": "8KB"}


def send_and_leave(server: Any, reader: Any, asks: bool) -> None:
    """Only by the answers to requests does the server notice at once that the script has gone."""
    with Client(server, server.account()) as script:
        script.login("script")
        ping = "<iq type='get' id='p'><ping xmlns='%s'/></iq>" % NS.PING
        stanza = "<message type='chat' to='%s'><body>%%s</body></message>" % reader.bare
        stanzas = [stanza % words + (ping if asks and k < 5 else "") for k, words in enumerate(TEXTS)]
        script.send("".join(stanzas))
        script.kill()
    assert bodies(reader, 6) == TEXTS[:6]


def bodies(c: Any, count: int) -> list[str]:
    return [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(count)]


@pytest.mark.parametrize(
    ("limits", "asks"),
    [(STANZA_RATE, True), (STANZA_RATE, False), (BYTE_RATE, False)],
    ids=["noticed", "unnoticed", "byte_rate"],
)
@pytest.mark.parametrize("event", ["stop", "upgrade"])
def test_all_messages_arrive(make_server: Any, connect: Any, limits: Any, asks: bool, event: str) -> None:
    server = make_server({"limits": limits})
    reader = connect(server.account(), server=server, presence="")
    send_and_leave(server, reader, asks)
    if event == "stop":
        server.stop()
    else:
        server.ctl("upgrade")
    assert bodies(reader, len(TEXTS) - 6) == TEXTS[6:]


@pytest.mark.real_time("the server must be slower than the script")
def test_a_stop_reads_on_if_the_end_waits_behind_full_buffers(make_server: Any) -> None:
    server = make_server()
    reader, count = server.account(), 0
    stanza = ("<message type='chat' to='%s'><body>%s</body></message>" % (reader.jid, "x" * 1000)).encode()
    with Client(server, server.account()) as script:
        script.login("script")
        os.kill(server.pid, signal.SIGSTOP)
        script.sock.settimeout(0.2)
        with contextlib.suppress(TimeoutError):
            while True:
                script.send(stanza)
                count += 1
        script.kill()
    os.kill(server.pid, signal.SIGTERM)
    os.kill(server.pid, signal.SIGCONT)
    server.process.wait(60)
    server.restart()
    assert server.command("offline count", user=reader.jid)["rows"][0]["messages"] == count


def test_a_drain_waits_for_them(connect: Any) -> None:
    with contextlib.closing(Nodes(2, {"limits": STANZA_RATE})) as nodes:
        nodes.start().agree()
        reader = connect(nodes[0].account(), server=nodes[0], presence="")
        send_and_leave(nodes[1], reader, asks=True)
        nodes[1].ctl("cluster", "drain")
        assert bodies(reader, len(TEXTS) - 6) == TEXTS[6:]

"""Measures idle streams of GET /api/v1/accounts/{user}/events, each of another user with a login token.

    MEERKAT_BUILD=build python3 test/bench/chat_events.py [--short]

The exit status is 1 if a stream takes 20 KB or more, or if they make the server call storage. The server's
clock is moved on, so that the idle minutes take little time.
"""

import argparse
import resource
import socket
import sys
import time
from contextlib import ExitStack, closing

import web  # it finds the harness

import mk
from mk.backends import metric
from support import javascript
from support.event_stream import IDLE
from support.passing_time import PassingTime

STREAMS, TARGET_KB = 10_000, 20
BEATS, BEAT_S = 10, 30
AT_ONCE = 100


def read_until(connection: socket.socket, text: str) -> None:
    data = b""
    while text.encode() not in data:
        more = connection.recv(4096)
        assert more and b"problem+json" not in more, data + more
        data += more


def open_streams(server: mk.Server, port: int, users: list[str], stack: ExitStack) -> list[socket.socket]:
    streams: list[socket.socket] = []
    for first in range(0, len(users), AT_ONCE):
        for user in users[first:first + AT_ONCE]:
            streams.append(stack.enter_context(socket.create_connection(("127.0.0.1", port), 60)))
            streams[-1].sendall((f"GET /api/v1/accounts/{user}@{server.domain}/events HTTP/1.1\r\n"
                                 f"Host: {server.domain}\r\n"
                                 f"Authorization: Bearer {javascript.token(user, 86400)}\r\n\r\n").encode())
        for stream in streams[first:]:
            read_until(stream, "event: ready")
    return streams


def storage_calls(server: mk.Server, clock: PassingTime, streams: list[socket.socket]) -> int:
    """In BEATS idle periods, after as many in which the logins' own writes end."""
    before = 0.0
    for beat in range(2 * BEATS):
        if beat == BEATS:
            before = metric(server, "storage_operations_total")
        clock.advance(BEAT_S)
        time.sleep(1.1)
        for stream in streams:
            read_until(stream, IDLE)
    return int(metric(server, "storage_operations_total") - before)


def main() -> bool:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--short", action="store_true", help="a small run, whose figures are not judged")
    is_short = p.parse_args().short
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    count = 200 if is_short else STREAMS
    people = javascript.SETTINGS["host_types"]["people"]
    plugins = {name: {} for name in ("chat", "mam", "inbox", "markers", "muc-light", "push", "last")}
    settings = {
        "server": {"watchdog": 0}, "log": {"level": "notice"}, "limits": {"preauth_per_address": 0},
        "host_types": {"people": {**people, "plugins": {
            **plugins, **people["plugins"], "http-api": {"accounts": True}}}}}
    with closing(mk.Server(settings)) as server, ExitStack() as stack:
        port, clock = server.add_http(), PassingTime(server)
        server.start()
        users = [f"user{k}" for k in range(AT_ONCE + count)]
        with open(server.path("accounts.xml"), "w") as f:
            f.write(f"<server-data xmlns='urn:xmpp:pie:0'><host jid='{server.domain}'>"
                    + "".join(f"<user name='{user}'/>" for user in users) + "</host></server-data>")
        server.ctl("account", "import", server.path("accounts.xml"))
        without = storage_calls(server, clock, [])
        streams = open_streams(server, port, users[:AT_ONCE], stack)
        before = web.own_bytes(server)
        streams += open_streams(server, port, users[AT_ONCE:], stack)
        calls = storage_calls(server, clock, streams)
        kb = (web.own_bytes(server) - before) / count / 1024
    print(f"{count:,} idle streams: {kb:.2f} KB each")
    print(f"storage calls in {BEATS * BEAT_S} s: {calls} with the streams, {without} without")
    # The server's own periodic work differs a little between two periods.
    return is_short or (kb < TARGET_KB and calls < without + count / 100)


if __name__ == "__main__":
    sys.exit(not main())

"""Measures the memory of an open event stream (GET /api/sse). The exit status is 1 if it is above 3 KB.

    MEERKAT_BUILD=build python3 test/bench/web.py [--short]

chat_commands.py shares the server, which has one worker on one core, and the client on the other core.
"""

import argparse
import json
import os
import re
import resource
import select
import socket
import sys
import time
from contextlib import closing

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import mk  # noqa: E402
from mk.api import basic  # noqa: E402

mk.plugins.basic_only()

CORES = sorted(os.sched_getaffinity(0))[:2]
ROOT = ("root", "geheim")
STREAMS, TARGET_KB = 10_000, 3


def server(**plugins):
    s = mk.Server({
        "server": {"workers": 1, "watchdog": 0}, "log": {"level": "notice"},
        "limits": {"preauth_per_address": 0, "preauth_total": 2 * STREAMS, "password_hashes": 100000},
        "host_types": {"people": {"plugins": {"http-api": {"accounts": True}, "mam": {}, **plugins}}}})
    s.http = s.add_http(admin_user=ROOT[0], admin_password=ROOT[1], idle_timeout="1h")
    s.start()
    for thread in os.listdir("/proc/%d/task" % s.pid):
        os.sched_setaffinity(int(thread), CORES[:1])
    os.sched_setaffinity(0, CORES[-1:])
    return s


# ---- many requests ------------------------------------------------------------------------------

def request(method, path, who, body=None):
    text = json.dumps(body).encode() if body is not None else b""
    head = ("%s %s HTTP/1.1\r\nHost: %s\r\nAuthorization: %s\r\nContent-Type: application/json\r\n"
            "Content-Length: %d\r\n\r\n" % (method, path, mk.server.DOMAIN, basic(*who), len(text)))
    return head.encode() + text


LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)", re.I)


def whole(data):
    """The length of the answer, if all of it is there."""
    end = data.find(b"\r\n\r\n")
    if end < 0:
        return 0
    n = LENGTH.search(data, 0, end + 2)
    size = end + 4 + (int(n.group(1)) if n else 0)
    return size if len(data) >= size else 0


def load(port, requests, connections, seconds=None):
    """Sends what `requests` gives, on each connection when the answer has come. How many were answered."""
    poll, open_, got, n = select.epoll(), {}, {}, 0
    for _ in range(connections):
        s = socket.create_connection(("127.0.0.1", port), 60)
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        open_[s.fileno()], got[s.fileno()] = s, b""
        poll.register(s, select.EPOLLIN)
    waits, until = 0, time.monotonic() + (seconds or 3600)
    for s in open_.values():
        one = next(requests, None)
        if one:
            s.sendall(one)
            waits += 1
    while waits:
        more = time.monotonic() < until
        for fd, _ in poll.poll(60):
            data = got[fd] + open_[fd].recv(1 << 18)
            if not whole(data):
                assert data, "the connection ended"
                got[fd] = data
                continue
            assert data[9:10] == b"2", data[:500]
            got[fd], n = b"", n + 1
            one = next(requests, None) if more else None
            if one:
                open_[fd].sendall(one)
            else:
                waits -= 1
    for s in open_.values():
        s.close()
    return n


# ---- event streams ------------------------------------------------------------------------------

def kb_of_a_stream(streams: int) -> float:
    """The streams belong to 100 accounts."""
    with closing(server(**{"client-api": {"max_streams": 100000}})) as s:
        people = [s.account() for _ in range(100)]
        asks = [request("GET", "/api/sse", (a.jid, a.password)) for a in people]

        def begin(count):
            new = []
            for n in range(count):
                c = socket.create_connection(("127.0.0.1", s.http), 60)
                c.sendall(asks[n % len(asks)])
                new.append(c)
            for c in new:
                data = b""
                while b":\n\n" not in data:
                    data += c.recv(4096)
                    assert data
            return new
        held = begin(200)
        before = own_bytes(s)
        held += begin(streams)
        f = (own_bytes(s) - before) / streams / 1024
        for c in held:
            c.close()
    return f


def own_bytes(s):
    with open("/proc/%d/smaps_rollup" % s.pid) as f:
        return 1024 * int(re.search(r"^Pss_Anon: +(\d+)", f.read(), re.M).group(1))


def main() -> bool:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--short", action="store_true", help="a small run, whose figure is not judged")
    is_short = p.parse_args().short
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    streams = 200 if is_short else STREAMS
    kb = kb_of_a_stream(streams)
    print(f"{streams:,} open event streams: {kb:.2f} KB each")
    return is_short or kb <= TARGET_KB


if __name__ == "__main__":
    sys.exit(not main())

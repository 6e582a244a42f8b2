"""What requests over HTTP cost, and open event streams; the console's first page.

    MEERKAT_BUILD=build python3 test/bench/web.py [sessions] [messages] [domains] [streams] [console]

Starts a server with one worker on one core, the client has the other one. Right after each figure a bare
relay (relay.c) tells how fast the machine is, as test/bench/levels does it: a level counts as reached at that
part of it. Prints a Markdown table; a figure that misses its level is bold, and the exit status is 1 then.
"""

import argparse
import importlib.machinery
import importlib.util
import json
import os
import re
import resource
import select
import socket
import sys
import tempfile
import threading
import time
from contextlib import closing

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import mk  # noqa: E402
from mk import browser  # noqa: E402
from mk.api import basic  # noqa: E402

mk.plugins.basic_only()

CORES = sorted(os.sched_getaffinity(0))[:2]
ROOT = ("root", "geheim")
SECONDS, PEOPLE, DOMAINS, STREAMS = 5, 50, 100_000, 10_000


def levels():
    """The script beside this one, for its relay."""
    loader = importlib.machinery.SourceFileLoader("levels", os.path.join(HERE, "levels"))
    module = importlib.util.module_from_spec(importlib.util.spec_from_loader("levels", loader))
    loader.exec_module(module)
    module.options = argparse.Namespace(build=os.path.abspath(mk.server.BUILD), cores=CORES,
                                        dir=tempfile.mkdtemp(prefix="mk-web-"))
    return module


def server(**plugins):
    s = mk.Server({
        "server": {"workers": 1, "watchdog": 0}, "log": {"level": "notice"},
        "limits": {"preauth_per_address": 0, "preauth_total": 2 * STREAMS, "password_hashes": 100000},
        "host_types": {"people": {"plugins": {"http-api": {"accounts": True}, "mam": {}, **plugins}}}})
    s.http = s.add_http(admin_user=ROOT[0], admin_password=ROOT[1], idle_timeout="1h")
    s.start()
    use(s, CORES[:1])
    os.sched_setaffinity(0, CORES[-1:])
    return s


def use(s, cores):
    for thread in os.listdir("/proc/%d/task" % s.pid):
        os.sched_setaffinity(int(thread), cores)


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


def per_cpu_second(s, requests, connections=32):
    load(s.http, requests, connections, 1)
    cpu = s.cpu_seconds()
    n = load(s.http, requests, connections, SECONDS)
    return n / (s.cpu_seconds() - cpu)


def repeat(one):
    while True:
        yield one


def sessions():
    """GET /api/v1/sessions, of 50."""
    with closing(server()) as s:
        people = [mk.Client(s, s.account()).login(presence="") for _ in range(PEOPLE)]
        rate = per_cpu_second(s, repeat(request("GET", "/api/v1/sessions?limit=50", ROOT)))
        for c in people:
            c.kill()
    return "REST: session list of 50, requests", 20_000, rate, "{:,.0f}".format


def messages():
    """POST /api/messages, to somebody who is away; answered when it is durable."""
    with closing(server(**{"client-api": {}})) as s:
        people = [s.account() for _ in range(32)]
        each = [request("POST", "/api/messages", (a.jid, a.password), {"to": b.jid, "body": "x" * 100})
                for a, b in zip(people, people[1:] + people[:1])]
        rate = per_cpu_second(s, (each[n % 32] for n in iter(int, 1) for n in range(32)), 64)
    return "messages sent by REST, durable", 20_000, rate, "{:,.0f}".format


# ---- domains ------------------------------------------------------------------------------------

class Logins:
    """Somebody logs in again and again; `with`."""

    def __init__(self, s, a):
        self.took, self.ends = [], threading.Event()
        self.thread = threading.Thread(target=self.run, args=(s, a))

    def run(self, s, a):
        while not self.ends.wait(0.05):
            begun = time.monotonic()
            mk.Client(s, a).login().kill()
            self.took.append(1000 * (time.monotonic() - begun))

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *exc):
        self.ends.set()
        self.thread.join()

    def __str__(self):
        all_ = sorted(self.took)
        return "half of %d logins within %.0f ms, 99 %% within %.0f ms" % (
            len(all_), all_[len(all_) // 2], all_[len(all_) * 99 // 100])


def domains():
    """PUT /api/domains/{domain} for each, on 64 connections. The server has both cores."""
    with closing(server()) as s:
        use(s, CORES)
        a = s.account()
        with Logins(s, a) as before:
            time.sleep(SECONDS)
        with Logins(s, a) as meanwhile:
            begun = time.monotonic()
            load(s.http, (request("PUT", "/api/domains/d%06d.example.org" % n, ROOT, {"host_type": "people"})
                          for n in range(DOMAINS)), 64)
            took = time.monotonic() - begun
    print("before: %s\nmeanwhile: %s" % (before, meanwhile), file=sys.stderr)
    return "100,000 domains made by the API", -60, took, "{:.1f} s".format


# ---- event streams ------------------------------------------------------------------------------

def streams():
    """GET /api/sse, by 100 accounts."""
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
        held += begin(STREAMS)
        f = (own_bytes(s) - before) / STREAMS / 1024
        for c in held:
            c.close()
    return "10,000 open event streams, each", -3, f, "{:.2f} KB".format


def own_bytes(s):
    with open("/proc/%d/smaps_rollup" % s.pid) as f:
        return 1024 * int(re.search(r"^Pss_Anon: +(\d+)", f.read(), re.M).group(1))


# ---- the console --------------------------------------------------------------------------------

def console():
    """Until the page asks for a name: bytes, and seconds in a Chromium that has not seen it."""
    with closing(server(console={})) as s, browser.Browser() as b:
        b.open("http://%s:%d/console/" % (mk.server.DOMAIN, s.http))
        b.until("document.querySelector('[name=password]')")
        kb, took = b.run("""const all = [...performance.getEntriesByType('navigation'),
                ...performance.getEntriesByType('resource')];
            return [all.reduce((n, e) => n + e.transferSize, 0) / 1024,
                Math.max(...all.map((e) => e.responseEnd)) / 1000]""")
    print("console: %.0f KB" % kb, file=sys.stderr)
    assert kb <= 100
    return "console: first page, of %.0f KB" % kb, -0.5, took, "{:.2f} s".format


def main():
    wanted = sys.argv[1:] or ["sessions", "messages", "domains", "streams", "console"]
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    all_, missed = levels(), False
    print("| measure | level | seen | machine |\n|---|---|---|---|")
    for name in wanted:
        what, level, f, text = globals()[name]()
        speed = all_.speed() if name != "streams" else 1
        is_there = f * speed <= -level if level < 0 else f >= level * speed
        missed |= not is_there
        print("| %s | %s %s | %s | %.0f %% |" % (
            what, "≤" if level < 0 else "≥", text(abs(level)), text(f) if is_there else "**%s**" % text(f),
            100 * speed), flush=True)
    sys.exit(missed)


if __name__ == "__main__":
    main()

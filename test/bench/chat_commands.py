"""What a send by the chat commands costs beside POST /api/messages, and whether senders delay meerkatctl.

    MEERKAT_BUILD=build python3 test/bench/chat_commands.py [--short]

Prints a Markdown table; a figure that misses its level is bold, and the exit status is 1 then.
"""

import argparse
import itertools
import statistics
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import web

SENDS = 2000
TEXT = "x" * 100
ids = itertools.count()


def sends(people: list[Any], way: str) -> Iterator[bytes]:
    """Each writes to the next one, who is away."""
    for a, b in itertools.cycle(zip(people, people[1:] + people[:1])):
        path, body = "/api/v1/accounts/%s/chats/%s/messages" % (a.jid, b.jid), {"text": TEXT}
        if way == "client-api":
            path, body = "/api/messages", {"to": b.jid, "body": TEXT}
        elif way == "client_id":
            body["client_id"] = "c%d" % next(ids)
        yield web.request("POST", path, (a.jid, a.password), body)


def cpu_of_a_send(s: Any, people: list[Any], way: str) -> float:
    """In microseconds, until the archive has the messages."""
    before = s.cpu_seconds()
    web.load(s.http, itertools.islice(sends(people, way), SENDS), 64)
    s.command("mam info", address=people[0].jid)
    return float(1e6 * (s.cpu_seconds() - before) / SENDS)


def longest_command(s: Any, people: list[Any], seconds: int) -> float:
    longest = 0.0
    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(web.load, s.http, sends(people, "client_id"), len(people), seconds)
        while not sending.done():
            begun = time.monotonic()
            s.ctl("domain", "list")
            longest = max(longest, time.monotonic() - begun)
        sending.result()
    return longest


def main() -> None:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--short", action="store_true", help="a small run, whose figures are not judged")
    is_short = p.parse_args().short
    senders, times, seconds = (20, 1, 1) if is_short else (200, 3, 5)
    # For one window after a start, each client_id is also looked up in the archive.
    plugins = {"client-api": {}, "inbox": {}, "chat": {"rate": 0, "repeat_window": "1s"}}
    with closing(web.server(**plugins)) as s:
        people, ways = [s.account() for _ in range(senders)], ("client-api", "chat", "client_id")
        cpu_of_a_send(s, people, "chat")
        rounds = [{way: cpu_of_a_send(s, people, way) for way in ways} for _ in range(times)]
        cpu = {way: statistics.median(r[way] for r in rounds) for way in ways}
        s.config["host_types"]["people"]["plugins"]["chat"]["repeat_window"] = "10m"
        s.write_config()
        s.ctl("reload")
        searched = cpu_of_a_send(s, people, "client_id")
        rows = [("CPU of a send, as a multiple of POST /api/messages", 1.5, cpu["chat"] / cpu["client-api"]),
                ("the same with a client_id", 1.5, cpu["client_id"] / cpu["client-api"]),
                ("longest command beside %d senders, in seconds" % senders, 1,
                 longest_command(s, people, seconds))]
    print("microseconds of CPU: %s; with a search in the archive %.0f" % (
        ", ".join("%s %.0f" % pair for pair in cpu.items()), searched), file=sys.stderr)
    print("| measure | level | seen |\n|---|---|---|")
    for what, level, seen in rows:
        print("| %s | ≤ %g | %s |" % (what, level, ("%.2f" if seen <= level else "**%.2f**") % seen))
    sys.exit(not is_short and any(seen > level for _, level, seen in rows))


if __name__ == "__main__":
    main()

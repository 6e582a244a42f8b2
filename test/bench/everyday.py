#!/usr/bin/env python3
"""Measures the CPU time of 31 everyday requests on Meerkat, Prosody and ejabberd, and prints a table.

    test/bench/everyday.py [--root DIR] [--match PATTERN] [--short] [--write] [SERVER...]

Each server uses its built-in storage and TLS, and gets its data by XMPP. A client sends a batch of one
request, each after the answer to the one before. The cost is the CPU time of the server's process until it is
idle again. The servers take turns with their batches, and the table has the median of three.
"""

import argparse
import contextlib
import os
import pathlib
import re
import statistics
import sys
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(ROOT, "test", "lib"))
import phone_figures  # noqa: E402
import phone_servers  # noqa: E402
from everyday_client import Site  # noqa: E402
from everyday_requests import Request, requests  # noqa: E402
from mk.server import BUILD, DOMAIN  # noqa: E402

BEGIN = "<!-- written by test/bench/everyday.py -->"
UPLOAD_URL = "https://127.0.0.1/upload"


class Meerkat(phone_servers.Meerkat):
    def default_config(self) -> dict[str, Any]:
        config = super().default_config()
        config["host_types"]["people"]["plugins"]["upload"] = {"url": UPLOAD_URL, "files_per_day": 100000}
        config["listeners"].append({"kind": "http", "address": "127.0.0.1", "port": self.port,
                                    "tls": "direct"})
        return config


class Prosody(phone_servers.Prosody):
    GLOBAL_SETTINGS = f"""admins = {{ "star@{DOMAIN}" }}
http_ports = {{}}
https_ports = {{}}
http_external_url = "{UPLOAD_URL}/"
"""
    COMPONENTS = f'Component "pubsub.{DOMAIN}" "pubsub"\nComponent "upload.{DOMAIN}" "http_file_share"'


class Ejabberd(phone_servers.Ejabberd):
    def start(self) -> None:
        self.MODULES = {**self.MODULES,
                        "http_upload": {"access": "all", "put_url": UPLOAD_URL, "docroot": self.path("data")}}
        super().start()


def run_batch(site: Site, request: Request, count: int) -> float:
    """The milliseconds of CPU time for one request."""
    if request.prepare:
        request.prepare()
    count = 1 if request.prepare else max(1, count // request.weight)
    site.settle()
    before = site.cpu_ms()
    for _ in range(count):
        request.send()
    if request.flush and isinstance(site.server, Meerkat):
        request.flush()
    site.settle(0.1)
    return (site.cpu_ms() - before) / count


def measure(sites: list[Site], pattern: str, is_short: bool) -> dict[str, list[float]]:
    """For each request, its cost on each site."""
    size, count, rounds = (5, 2, 1) if is_short else (100, 100, 3)
    costs = {}
    for same in zip(*(requests(site, size) for site in sites)):
        for request in same:
            if request.prepare:
                request.prepare()
            request.send()
        if re.search(pattern, same[0].name):
            batches = [[run_batch(site, request, count) for site, request in zip(sites, same)]
                       for _ in range(rounds)]
            costs[same[0].name] = [statistics.median(column) for column in zip(*batches)]
    return costs


def table(titles: list[str], costs: dict[str, list[float]]) -> str:
    """With other servers after the first, the last column compares it with the best of them."""
    has_ratio = len(titles) > 1
    rows = [["CPU time, ms", *titles] + [f"best other ÷ {titles[0]}"] * has_ratio]
    for name, row in costs.items():
        figures = row + [min(row[1:]) / row[0]] if has_ratio else row
        rows.append([name, *(f"{x:.3f}" if x < 0.1 else phone_figures.number(x) for x in figures)])
    lines = ["| " + " | ".join(row) + " |" for row in rows]
    return "\n".join([lines[0], "|---" * len(rows[0]) + "|", *lines[1:]])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("servers", nargs="*", help="meerkat, prosody, ejabberd; all three, unless told")
    parser.add_argument("--build", type=os.path.realpath, default=BUILD, help="where meerkatd is")
    parser.add_argument("--root", type=os.path.realpath, default="/", metavar="DIR",
                        help="the system in which Prosody and ejabberd are installed")
    parser.add_argument("--match", default="", metavar="PATTERN", help="measure only such requests")
    parser.add_argument("--short", action="store_true", help="small sizes, to try the script")
    parser.add_argument("--write", action="store_true", help="put the table into the manual")
    options = parser.parse_args()
    kinds = {kind.__name__.lower(): kind for kind in (Meerkat, Prosody, Ejabberd)}
    names = options.servers or list(kinds)
    if set(names) - set(kinds):
        parser.error("servers are " + ", ".join(kinds))
    if options.write and (options.servers or options.match or options.short):
        parser.error("--write needs all servers and requests, at full size")
    with contextlib.ExitStack() as stack:
        sites = []
        for name in names:
            server = Meerkat(build=options.build) if name == "meerkat" else kinds[name](options.root)
            stack.callback(server.close)
            server.start()
            sites.append(Site(server))
        costs = measure(sites, options.match, options.short)
    text = table([name if name == "ejabberd" else name.title() for name in names], costs)
    print(text)
    if options.write:
        page = ROOT / phone_figures.PAGE
        page.write_text(phone_figures.with_table(page, BEGIN, text))


if __name__ == "__main__":
    main()

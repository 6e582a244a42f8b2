#!/usr/bin/env python3
"""Measures Meerkat and other servers in one run, and prints a Markdown table.

    test/bench/peers.py [--root DIR] [--set users=2000] [--rounds 3] [--write] [SERVER...]
    test/bench/peers.py --mongooseim DIR [--data DIR] [--set users=320] [--rounds 3] [--write]

The load is the phone scenario of meerkat-bench. The server is restarted after the set-up, so that the memory
of the set-up hides none of the people's. A message's bytes count until the server has stopped. The servers
take turns in each round, so that a change of the machine's speed affects them all. The table has the median
and the range of the rounds. If a server breaks a limit of the scenario, the exit status is 1, and --write
writes nothing. Each server runs with its built-in storage, and again with this machine's PostgreSQL, whose
CPU time counts too. install-peers puts the other servers into a folder for --root.

With --mongooseim, the servers are Meerkat and that release of MongooseIM (tried with 6.13), on PostgreSQL
with one and with three nodes. They have their own table in the manual. Empty the folder of --data when
PostgreSQL or MongooseIM has a new version.
"""

import argparse
import os
import pathlib
import resource
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(ROOT, "test", "lib"))
import phone_costs  # noqa: E402
import phone_figures  # noqa: E402
from mk.server import BUILD  # noqa: E402

SERVERS = ["meerkat", *phone_costs.PEERS]


def compare_phones() -> bool:
    """Whether all servers kept the scenario's limits."""
    variables = {"rate": "100", **dict(setting.split("=", 1) for setting in options.set)}
    if options.reports:
        os.makedirs(options.reports, exist_ok=True)
    if options.mongooseim:
        figures, write = phone_figures.HEADLINES, phone_figures.write_clusters
        rounds, have_passed = phone_costs.compare_clusters(options.build, options.mongooseim, options.data,
                                                           variables, options.reports, options.rounds)
    else:
        figures, write = phone_figures.FIGURES, phone_figures.write_manual
        rounds, have_passed = phone_costs.compare(options.servers or SERVERS, options.build, options.root,
                                                  variables, options.reports, options.rounds)
    print(phone_figures.table(rounds, with_ranges=True, figures=figures))
    if options.write and have_passed:
        write(pathlib.Path(ROOT), rounds)
    return have_passed


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("servers", nargs="*", help="meerkat, prosody, ejabberd; all three, unless told")
    parser.add_argument("--build", default=BUILD, help="where meerkatd is")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE",
                        help="a variable of scenarios/phones.yml; here rate is 100 unless set")
    parser.add_argument("--root", type=os.path.realpath, default="/", metavar="DIR",
                        help="the system in which Prosody and ejabberd are installed")
    parser.add_argument("--mongooseim", type=os.path.realpath, metavar="DIR",
                        help="the folder of a MongooseIM release, which has bin/ and erts-*/")
    parser.add_argument("--data", metavar="DIR", help="with --mongooseim: keep the prepared databases there")
    parser.add_argument("--reports", metavar="FOLDER", help="write SERVER.html there")
    parser.add_argument("--rounds", type=int, default=1, help="how often each server is measured")
    parser.add_argument("--write", action="store_true", help="put table and plot into the manual")
    options = parser.parse_args()
    options.build = os.path.realpath(options.build)
    if set(options.servers) - set(SERVERS):
        parser.error("servers are " + ", ".join(SERVERS))
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if options.mongooseim and (options.servers or options.root != "/"):
        parser.error("--mongooseim takes neither servers nor --root")
    if options.data and not options.mongooseim:
        parser.error("--data needs --mongooseim")
    if not all("=" in setting for setting in options.set):
        parser.error("--set takes NAME=VALUE")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    sys.exit(not compare_phones())

#!/usr/bin/env python3
"""Measures Meerkat and other servers in one run, and prints a Markdown table.

    test/bench/peers.py --phones [--root DIR] [--set users=2000] [--rounds 3] [--write] [SERVER...]
    test/bench/peers.py --phones --mongooseim DIR [--data DIR] [--set users=320] [--rounds 3] [--write]
    test/bench/peers.py [--tls] [SERVER...]

With --phones, the load is the phone scenario of meerkat-bench. The server is restarted after the set-up, so
that the memory of the set-up hides none of the people's. A message's bytes count until the server has
stopped. The servers take turns in each round, so that a change of the machine's speed affects them all. The
table has the median and the range of the rounds. If a server breaks a limit of the scenario, the exit status
is 1, and --write writes nothing. Each server runs with its built-in storage, and again with this machine's
PostgreSQL, whose CPU time counts too. install-peers puts the other servers into a folder for --root.

With --mongooseim, the servers are Meerkat and that release of MongooseIM (tried with 6.8), on PostgreSQL with
one and with three nodes. They have their own table in the manual. Empty the folder of --data when PostgreSQL
or MongooseIM has a new version.

Without --phones, the load comes from a generator that is not ours: Tsung. Each server has the first core and
no archive; Tsung has the second core. Clients log in by PLAIN. The last column is the same chat by
meerkat-bench, which is faster than Tsung and so can keep a server busy. It needs Debian's tsung, nsd,
prosody, lua-unbound and ejabberd.

Tsung's Erlang listens on all addresses, with a password that everybody knows. So that form runs in a
network of its own that has only loopback.
"""

import argparse
import contextlib
import glob
import importlib.machinery
import importlib.util
import json
import os
import pathlib
import re
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from types import ModuleType
from typing import NamedTuple

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(ROOT, "test", "lib"))
import phone_costs  # noqa: E402
import phone_figures  # noqa: E402
from mk import certs, dns  # noqa: E402

DOMAIN, PASSWORD = "localhost", "secret"
PAIRS = 100

SCENARIO = """<?xml version="1.0"?>
<!DOCTYPE tsung SYSTEM "/usr/share/tsung/tsung-1.0.dtd">
<tsung loglevel="warning" version="1.0">
<clients><client host="localhost" use_controller_vm="true" maxusers="19000"/></clients>
<servers><server host="127.0.0.1" port="{port}" type="tcp"/></servers>
<load duration="10" unit="minute"><arrivalphase phase="1" duration="10" unit="minute">
  <users maxnumber="{users}" arrivalrate="{rate}" unit="second"/></arrivalphase></load>
<options>
  <option type="ts_jabber" name="domain" value="{domain}"/>
  <option type="ts_jabber" name="userid_max" value="0"/>
  <option type="ts_jabber" name="global_number" value="{users}"/>
  <option name="file_server" id="users" value="{folder}/users.csv"/>
</options>
<sessions><session probability="100" name="all" type="ts_jabber" bidi="{bidi}">
  <setdynvars sourcetype="file" fileid="users" delimiter="," order="iter">
    <var name="user"/><var name="mate"/><var name="role"/></setdynvars>
  <request subst="true"><jabber type="connect" ack="local">
    <xmpp_authenticate username="%%_user%%" passwd="{password}"/></jabber></request>
  {rest}{starttls}
  <request><jabber type="auth_sasl" ack="local"/></request>
  <request><jabber type="connect" ack="local"/></request>{rest}
  <request><match do="abort" when="nomatch">&lt;jid&gt;</match>
    <jabber type="auth_sasl_bind" ack="local"/></request>
  {then}
  <transaction name="done"><request><jabber type="close" ack="no_ack"/></request></transaction>
</session></sessions>
</tsung>
"""
# Tsung takes any bytes for the answer, so the features that follow a header need a moment.
REST = '<thinktime value="0.3" random="false"/>'
STARTTLS = """<request><jabber type="starttls" ack="bidi_ack"/></request>
  <request><jabber type="connect" ack="local"/></request>""" + REST
ALL_ARE_THERE = '<request><jabber type="presence:initial" ack="global"/></request>'
# One of a pair begins, and each answers what comes: one message of each pair is under way.
CHAT = ALL_ARE_THERE + """<thinktime value="1" random="false"/>
  <if var="role" eq="begins"><thinktime value="1" random="false"/></if>
  <if var="role" eq="answers"><request><jabber type="raw" ack="local" data=" "/></request></if>
  <for from="1" to="{times}" var="n">{message}</for>
  <if var="role" eq="answers">{last}</if>"""
MESSAGE = """<request subst="true"><match do="abort" when="match">&lt;error</match>
  <jabber type="raw" ack="{ack}" data="&lt;message type='chat' id='%%_n%%'
  to='%%_mate%%@{domain}/tsung'&gt;&lt;body&gt;{body}&lt;/body&gt;&lt;/message&gt;"/></request>"""


def script(name: str) -> ModuleType:
    loader = importlib.machinery.SourceFileLoader(name, os.path.join(ROOT, "test", "bench", name))
    spec = importlib.util.spec_from_loader(name, loader)
    assert spec
    module = importlib.util.module_from_spec(spec)
    loader.exec_module(module)
    return module


class Measured(NamedTuple):
    pid: int
    port: int

    def cpu_seconds(self) -> float:
        total = 0
        for file in glob.glob("/proc/%d/task/*/schedstat" % self.pid):
            with open(file) as f:
                total += int(f.read().split()[0])
        return total / 1e9

    def kib(self) -> int:
        with open("/proc/%d/smaps_rollup" % self.pid) as f:
            return next(int(line.split()[1]) for line in f if line.startswith("Pss_Anon:"))


@contextlib.contextmanager
def meerkat(folder: str) -> Iterator[Measured]:
    levels = script("levels")
    levels.options.__dict__.update(build=options.build, dir=folder, cores=[0, 1])
    levels.make_database(folder, "peers", options.users)
    daemon = levels.Daemon(folder, "peers")
    config = daemon.config()
    config["listeners"][0]["tls"] = "starttls" if options.tls else "none"
    daemon.config = lambda: config
    with daemon:
        yield Measured(daemon.process.pid, daemon.port)


@contextlib.contextmanager
def other(kind: str, folder: str) -> Iterator[Measured]:
    certs.make(os.path.join(folder, "certs"), DOMAIN)
    server = getattr(script("far"), kind)(
        DOMAIN, "127.0.0.1", os.path.join(folder, "certs"), os.path.join(folder, "certs", "fullchain.pem"))
    with contextlib.closing(server), contextlib.closing(dns.Dns({"example": ""}).start()) as names:
        for n in range(1, options.users + 1):
            server.account("user%d" % n)
        os.sched_setaffinity(0, {0})
        server.start(names)
        os.sched_setaffinity(0, {1})
        yield Measured(server.process.pid, server.port)


SERVERS: dict[str, Callable[[str], contextlib.AbstractContextManager[Measured]]] = {
    "meerkat": meerkat,
    "prosody": lambda folder: other("Prosody", folder),
    "ejabberd": lambda folder: other("Ejabberd", folder),
}


def tsung(server: Measured, users: int, then: str = "") -> tuple[float, int]:
    """The server's seconds of CPU for that, and the most KiB that it had meanwhile."""
    with tempfile.TemporaryDirectory(prefix="mk-tsung-") as folder:
        with open(folder + "/users.csv", "w") as f:
            for n in range(1, users + 1):
                f.write("user%d,user%d,%s\n" % ((n, n + 1, "begins") if n % 2 else (n, n - 1, "answers")))
        with open(folder + "/tsung.xml", "w") as f:
            f.write(SCENARIO.format(
                port=server.port, users=users, rate=options.rate, domain=DOMAIN, password=PASSWORD,
                folder=folder, rest=REST, starttls=STARTTLS if options.tls else "", then=then,
                bidi="true" if options.tls else "false"))
        before, most = server.cpu_seconds(), 0
        p = subprocess.Popen(["tsung", "-n", "-I", "127.0.0.1", "-f", f.name, "-l", folder, "start"],
                             stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                             env=dict(os.environ, HOME=folder, ERL_CRASH_DUMP="/dev/null"))
        while p.poll() is None:
            most = max(most, server.kib())
            time.sleep(0.5)
        used = server.cpu_seconds() - before
        with open(glob.glob(folder + "/*/tsung.log")[0]) as f:
            log = f.read()
    # A line for each ten seconds tells how many ended in them.
    done = sum(map(int, re.findall(r"(?m)^stats: tr_done (\d+)", log)))
    if done != users:
        sys.exit("peers: %d of %d sessions came to their end: %s" % (
            done, users, " ".join(sorted(set(re.findall(r"error_\w+", log))))))
    return used, most


def chat(times: int) -> str:
    """Each user sends so many messages."""
    def message(ack: str) -> str:
        return MESSAGE.format(ack=ack, domain=DOMAIN, body="x" * 100)
    return CHAT.format(times=times - 1, message=message("local"), last=message("no_ack")) + (
        '<if var="role" eq="begins">%s</if>' % message("local"))


def by_our_generator(server: Measured) -> float:
    p = subprocess.run(
        [os.path.join(options.build, "meerkat-bench"), "chat", "--pairs", str(PAIRS), "--warmup", "2",
         "--seconds", "5", "--connect", "127.0.0.1:%d" % server.port, "--password-format", PASSWORD,
         "--server-pid", str(server.pid), "--json", *(["--starttls"] if options.tls else [])],
        stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, check=True)
    return float(json.loads(p.stdout)["messages_per_cpu_s"])


def measure(server: Measured) -> tuple[float, float, float, float]:
    """The figures of a row."""
    tsung(server, 2 * PAIRS, chat(50))                 # warms it up
    before = server.kib()
    _, most = tsung(server, options.users, ALL_ARE_THERE + '<thinktime value="5" random="false"/>')
    logins, _ = tsung(server, options.users)
    talk, _ = tsung(server, 2 * PAIRS, chat(options.messages // (2 * PAIRS)))
    talk -= logins * 2 * PAIRS / options.users
    return ((most - before) / options.users, options.users / logins, options.messages / talk,
            by_our_generator(server))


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
        rounds, have_passed = phone_costs.compare(options.servers or list(SERVERS), options.build,
                                                  options.root, variables, options.reports, options.rounds)
    print(phone_figures.table(rounds, with_ranges=True, figures=figures))
    if options.write and have_passed:
        write(pathlib.Path(ROOT), rounds)
    return have_passed


def main() -> None:
    os.sched_setaffinity(0, {1})
    print("| server | KiB of an idle session | logins | messages | messages by meerkat-bench |")
    print("|---|---|---|---|---|")
    for name in options.servers or SERVERS:
        with tempfile.TemporaryDirectory(prefix="mk-peers-") as folder, SERVERS[name](folder) as server:
            print("| {} | {:.1f} | {:,.0f} | {:,.0f} | {:,.0f} |".format(name, *measure(server)), flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("servers", nargs="*", help="meerkat, prosody, ejabberd; all three, unless told")
    parser.add_argument("--build", default="build", help="where meerkatd is")
    parser.add_argument("--phones", action="store_true", help="run the phone scenario")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE",
                        help="phones: a variable of scenarios/phones.yml; here rate is 100 unless set")
    parser.add_argument("--root", type=os.path.realpath, default="/", metavar="DIR",
                        help="phones: the system in which Prosody and ejabberd are installed")
    parser.add_argument("--mongooseim", type=os.path.realpath, metavar="DIR",
                        help="phones: the folder of a MongooseIM release, which has bin/ and erts-*/")
    parser.add_argument("--data", metavar="DIR", help="with --mongooseim: keep the prepared databases there")
    parser.add_argument("--reports", metavar="FOLDER", help="phones: write SERVER.html there")
    parser.add_argument("--rounds", type=int, default=1, help="phones: how often each server is measured")
    parser.add_argument("--write", action="store_true", help="phones: put table and plot into the manual")
    parser.add_argument("--tls", action="store_true", help="Tsung: clients use STARTTLS")
    parser.add_argument("--users", type=int, default=4000, help="Tsung: who log in, and who stay")
    parser.add_argument("--rate", type=int, default=250, help="Tsung: logins per second")
    parser.add_argument("--messages", type=int, default=100000, help="Tsung: of the chat")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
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
    misplaced = "tls users rate messages" if options.phones else "root mongooseim set reports rounds write"
    for option in misplaced.split():
        if getattr(options, option) != parser.get_default(option):
            parser.error(f"--{option} " + ("is for Tsung" if options.phones else "needs --phones"))
    if not all("=" in setting for setting in options.set):
        parser.error("--set takes NAME=VALUE")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    if options.phones:
        sys.exit(not compare_phones())
    elif options.inside:
        main()
    else:
        # As the first process of its own, too: Erlang's epmd would stay else.
        os.execvp("unshare", ["unshare", "-rnpf", "--kill-child", "--mount-proc", "sh", "-ec",
                              'ip link set lo up; exec "$@"', "sh", sys.executable, *sys.argv, "--inside"])

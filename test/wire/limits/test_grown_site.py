"""On a grown site, each request, periodic job and command stays within limits.memory while others chat.

MEERKAT_GROWN_SEED chooses another site. With -s, pytest shows the memory and time of each step.
"""

import os
import resource
import time

import pytest

from mk import certs, database
from support.grown import commands, queries
from support.grown.site import PLUGINS, Site
from support.grown.watch import LIMIT_MB, CountingWatch, Watch, can_write
from support.mam import query, rsm, until
from support.passing_time import DAY, PassingTime
from support.portable import HEAD, scram

pytestmark = [pytest.mark.real_time("measures memory"), pytest.mark.parametrize("kind", ["sqlite", "pgsql"])]


def run_periodic_jobs(site, watch, clock):
    """After ten days every timer has been due, and retention has five days of messages to delete."""
    def has_expired_rows():
        day = site.first_ms // 1000 // DAY + 3
        return site.sql("SELECT 1 FROM archive_days WHERE day < %d LIMIT 1" % day)

    def let_jobs_take_steps():
        for _ in range(20 + site.accounts // 25):
            clock.advance(300)
            time.sleep(0.02)
            watch.exchange(a, b)
            watch.exchange(b, a)

    assert has_expired_rows()
    a, b = watch.bystanders()
    with watch.step("periodic jobs"), a, b:
        clock.advance(10 * DAY)
        for _ in range(50):
            let_jobs_take_steps()
            if not has_expired_rows():
                break
        assert not has_expired_rows()
        let_jobs_take_steps()          # quotas follow retention
        until(lambda: can_write(a))    # a leap of the clock may have made a storage call time out


def check_site(make_server, kind, divisor, domains=0):
    s = make_server({"limits": {"memory": "%dMB" % LIMIT_MB}, "server": {"jobs": None},
                     "host_types": {"people": {"plugins": PLUGINS}}}, start=False)
    if s.sanitized:
        pytest.skip("a sanitizer changes the size of the process")
    clock = PassingTime(s)
    certs.recycle(s.path("added"), "added.test")
    site = Site(s, database.shared(kind) if kind == "pgsql" else None,
                int(os.environ.get("MEERKAT_GROWN_SEED", "1")), divisor)
    site.generate(domains)
    watch = (CountingWatch if domains else Watch)(site)
    run_periodic_jobs(site, watch, clock)
    table = commands.Commands(site, watch)
    with watch.chatting():
        ann, bob = queries.run(site, watch), site.login("bob")
        table.run(commands.FIRST)
        table.run(table.others())
        ann.kill()
        bob.kill()
    with watch.chatting(), site.login("ann"):
        table.run(commands.LAST)
    table.run(commands.ALONE)
    with site.login("ann") as ann:
        assert query(ann, rsm(0)).count > 0.8 * site.archived
    s.ctl("stop")
    assert s.process.wait(60) == 0
    s.start()
    with watch.chatting():
        table.run(commands.COPY)
    s.kill()
    assert not watch.faults, "\n".join(watch.faults)
    return watch


def test_a_small_site(make_server, kind):
    check_site(make_server, kind, 200)


@pytest.mark.heavy
def test_grown_to_full_size(make_server, kind):
    check_site(make_server, kind, 1)


# The calls to storage that a step may make for each further domain. Others may only read tables in pages.
CALLS_PER_DOMAIN = {
    # These work on the data of all domains.
    "periodic jobs": 20, "account export": 60, "account count": 2, "storage copy": 3,
    # These read some pages for each account that they remove: one, three, or 25.
    "account unregister": 1.5, "storage erase": 1.5, "last remove-old": 3, "domain remove": 20,
}


@pytest.mark.heavy
def test_grown_to_many_domains(make_server, kind):
    few, many = (check_site(make_server, kind, 200, domains).costs for domains in (10, 1000))
    faults = []
    for step, cost in many.items():
        line = "%6d and %6d calls, %3d and %3d MB, %5.2f and %5.2f s of CPU: %s" % (
            *(n for pair in zip(few[step], cost) for n in pair), step)
        print(line)
        allowed = 990 * CALLS_PER_DOMAIN.get(" ".join(step.split()[:2]), 0.9)
        if cost.calls - few[step].calls > allowed or cost.megabytes - few[step].megabytes > 12:
            faults.append(line)
    assert not faults, "\n".join(faults)


MOVING = ("import config {folder}/ejabberd.yml", "account import {file} --dry-run", "account import {file}",
          "account import {file} --sync", "account verify {file}", "account export {folder}/again.xml")


def cost_of_a_move(make_server, kind, domains):
    """Seconds of CPU for each command, its own included. Every other tenant is disabled."""
    s = make_server(start=False)
    Site(s, database.shared(kind) if kind == "pgsql" else None, 1, 200)
    s.start()
    names, user = ["t%d.test" % k for k in range(domains)], "<user name='ann'>%s</user>" % scram("secret")
    with open(s.path("ejabberd.yml"), "w") as f:
        f.write("hosts: [ %s ]\n" % ", ".join(names))
    with open(s.path("tenants.xml"), "w") as f:
        f.write(HEAD)
        f.writelines("<domain xmlns='urn:meerkat:portable:domain' jid='%s' type='people' disabled='%s'/>"
                     % (name, "true" if k % 2 else "false") for k, name in enumerate(names))
        f.writelines("<host jid='%s'>%s</host>" % (name, user) for name in names)
        f.write("</server-data>")

    def seconds():
        return s.cpu_seconds() + sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    costs = {}
    for line in MOVING:
        before = seconds()
        s.ctl(*line.format(folder=s.folder, file=s.path("tenants.xml")).split())
        costs[line] = seconds() - before
    assert len(s.ctl_json("account", "list", names[-2])) == 1
    s.kill()
    return costs


@pytest.mark.heavy
def test_grown_to_many_domains_by_a_move(make_server, kind):
    few, many = (cost_of_a_move(make_server, kind, domains) for domains in (100, 1000))
    lines = {step: "%5.2f and %5.2f s of CPU: %s" % (few[step], many[step], step) for step in MOVING}
    print("\n".join(lines.values()))
    assert [lines[step] for step in MOVING if many[step] > 20 * few[step] + 0.5] == []

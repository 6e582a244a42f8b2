"""Which calls a plugin gets at an account's end (meerkat/removal.h), in its host type and in another."""

import contextlib
import os
import re

import pytest

import mk
from mk.backends import until
from mk.client import TIMEOUT
from mk.nodes import Nodes
from mk.server import DOMAIN

FAILS = "fails@" + DOMAIN
MEMORY = ["inline-hook", "forget"]
OWN = ["stored-hook", "version-1", "own-account"]
OTHER = ["version-1", "account"]


def config(**settings):
    folders = [os.path.join(mk.server.BUILD, d) for d in ("modules", "modules-test")]
    return {"server": {"plugin_dirs": folders},
            "host_types": {t: {"plugins": {"removals": dict(settings)}} for t in ("people", "strangers")}}


@pytest.fixture(scope="module")
def s():
    with contextlib.closing(mk.Server(config(fails=FAILS))) as s:
        yield s.start()


def calls(s, jid):
    found = re.findall(r"call=(\S+) instance=(\S+) about=%s(?!\S)" % re.escape(jid), s.log())
    return [[call for call, instance in found if instance == t] for t in ("people", "strangers")]


def expect(s, jid, own, other):
    """The log is written by another thread, so a later line shows that it is complete."""
    later = s.account().jid
    s.command("storage erase", jid=later)
    until(lambda: "forget" in calls(s, later)[0], TIMEOUT)
    assert calls(s, jid) == [own, other]


def test_a_removal(s):
    jid = s.account().jid
    s.command("account unregister", jid=jid)
    expect(s, jid, MEMORY + OWN + ["own-finished"], OTHER + ["finished"])


def test_an_erasure(s):
    jid = s.account().jid
    s.command("storage erase", jid=jid)
    expect(s, jid, ["own-data"] + MEMORY, ["data"])


def test_the_removal_of_a_domain(s):
    s.ctl("domain", "add", "gone.test", "people")
    jid = s.account(domain="gone.test").jid
    s.ctl("domain", "disable", "gone.test")
    s.ctl("storage", "drop-domain", "gone.test")
    expect(s, jid, MEMORY + OWN, OTHER)


@pytest.mark.parametrize("command, own, other", [
    ("account unregister", OWN, OTHER), ("storage erase", ["own-data"], ["data"])])
def test_a_plugin_that_was_off_is_also_told_to_search(s, command, own, other):
    jid = s.account().jid
    s.ctl("plugin", "stop", "removals")
    s.command(command, jid=jid)
    s.ctl("plugin", "start", "removals")
    expect(s, jid, own + ["search"], other + ["search"])


def test_a_failure_leaves_the_removal_unfinished_and_spares_no_other_handler(s):
    s.account("fails")
    assert s.ctl("account", "unregister", FAILS, check=False).returncode != 0
    expect(s, FAILS, MEMORY + OWN, OTHER)


def test_one_node_erases_and_all_forget():
    with contextlib.closing(Nodes(2, changes=config())) as nodes:
        nodes.start()
        jid = nodes[0].account().jid
        nodes[0].command("account unregister", jid=jid)
        wanted = [MEMORY, MEMORY + OWN + ["own-finished"]]
        until(lambda: sorted((calls(n, jid)[0] for n in nodes), key=len) == wanted, TIMEOUT)


@pytest.mark.parametrize("service", ["account-erasure", "account-erasure-missed", "account-removal-end",
                                     "account-removal-missed"])
def test_a_plugin_that_offers_a_deleted_service_does_not_start(service):
    with contextlib.closing(mk.Server(config(offers=service))) as s:
        with pytest.raises(AssertionError, match="'%s'.* mk_removal_handle" % service):
            s.start()
        s.process = None


@pytest.mark.parametrize("command", ["storage erase", "account unregister"])
def test_a_plugin_that_fails_is_named(make_server, command):
    s = make_server(config(fails=FAILS))
    s.account("fails")
    assert "storage or a plugin has failed" in s.ctl(*command.split(), FAILS, check=False).stderr
    s.wait_log("(?=.*data of a .* is left).*removals")

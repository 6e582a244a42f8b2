"""A plugin built with the headers of interface 1.72 loads and does what it did."""

import contextlib
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

import mk
from mk.server import BUILD
from support.releases import needs_old_plugins

pytestmark = [pytest.mark.simulated, needs_old_plugins]


@pytest.fixture(scope="module")
def server():
    s = mk.Server({"host_types": {"people": {"plugins": {"old-tally": {}}}}})
    s.config["server"]["plugin_dirs"].append(os.path.join(BUILD, "modules-test"))
    with contextlib.closing(s):
        yield s.start()


def add(server, account, amount):
    return server.ctl_json("old-tally", "add", account.jid, f'{{"amount": {amount}}}')[0]


def test_a_command_takes_an_object_and_defers_its_answer(server, connect):
    account = server.account()
    connect(account)
    assert add(server, account, 5) == {"sum": 5, "used": 1, "restored": 0}


def test_simultaneous_updates_all_count(server):
    account = server.account()
    with ThreadPoolExecutor(8) as pool:
        sums = pool.map(lambda _: add(server, account, 2)["sum"], range(16))
        assert sorted(sums) == list(range(2, 34, 2))

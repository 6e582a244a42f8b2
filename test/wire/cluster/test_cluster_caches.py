"""docs/develop/plugin-caches.md: each copy in memory follows its table, whoever writes it.

test/plugins/raw-rows.c makes the calls with which imports, moves and erasures write.
"""

import contextlib
import json
import re
import time

import pytest

from mk import database
from mk.nodes import Nodes
from mk.server import DOMAIN
from support.caches import CASES, SETTINGS, World, prepare, suspension, until

pytestmark = pytest.mark.simulated(only=True)


@pytest.fixture(scope="module")
def nodes():
    with contextlib.closing(database.of("pgsql")) as db, contextlib.closing(Nodes(2, SETTINGS, db=db)) as n:
        for s in n:
            s.allow_weak("pgsql")
            s.config["storage"] = {"default": "pgsql", "backends": {
                "pgsql": {**db.settings_for(n.schema), "plugin": "raw-rows"}}}
            prepare(s)
        n.start().agree()
        yield n


@pytest.fixture
def w(nodes, connect):
    world = World(nodes[1], nodes[0], connect)
    yield world
    for c in world.components:
        c.close()


def reads(server, op):
    metrics = server.ctl("metrics").stdout
    return int(re.search(r'storage_operations_total\{.*op="%s"\} (\d+)' % op, metrics)[1])


def test_each_declared_cache_has_a_case(nodes):
    assert set(re.findall(r'cache_invalidations_total\{plugin="(.*)",cache="(.*)",table="(.*)"\}',
                          nodes[0].ctl("metrics").stdout)) == set(CASES)


@pytest.mark.parametrize("cache", CASES, ids="-".join)
def test_a_copy_follows_the_writes_of_another_node(w, cache):
    question = CASES[cache](w)
    until(question, True, "at first")
    w.writer.command("raw-rows choose", table=cache[2])
    for how in "erase", "import", "delete", "put", "range", "append", "erase":
        # Bans have one partition. When they are read as a whole, a node stores those that only it has.
        w.writer.command("raw-rows write", how="delete" if (cache[1], how) == ("bans", "erase") else how)
        until(question, how in ("import", "put", "append"), how)


def test_changed_rows_are_read_without_their_table(w, nodes):
    """Only a read of the whole table would find the row that SQL has changed."""
    c = w.user()
    assert not w.is_refused(c, "first")
    owner = w.user(at=w.writer).account
    time.sleep(1)
    w.writer.command("raw-rows choose", table="muc_nick", rows=json.dumps([[DOMAIN, "old", "u@example.org"]]))
    w.writer.command("raw-rows write", how="import")
    time.sleep(1)
    nodes.db.sql("UPDATE muc_nick SET nick = 'unseen' WHERE nick = 'old'", schema=nodes.schema)
    gets = reads(w.reader, "get")
    w.writer.command("raw-rows choose", table="muc_nick", rows=json.dumps(
        [[DOMAIN, "nick%d" % k, owner.jid if k == 0 else "u%d@example.org" % k] for k in range(300)]))
    w.writer.command("raw-rows write", how="import")
    w.writer.command("account unregister", jid=owner.jid)
    time.sleep(1)
    assert 300 <= reads(w.reader, "get") - gets < 350
    assert w.is_refused(c, "nick299") and not w.is_refused(c, "nick0")
    assert not w.is_refused(c, "unseen")
    w.reader.command("domain refresh")
    until(lambda: w.is_refused(c, "unseen"), True, "after a refresh")


def test_a_right_is_gone_on_all_nodes_when_its_command_returns(w):
    jid = w.writer.account().jid
    for _ in range(5):
        for command in "admin grant", "admin revoke":
            w.writer.command(command, jid=jid)
            assert w.shows(jid, "admin grants")() == (command == "admin grant")


def test_a_copy_serves_during_an_outage_and_is_read_afterwards(nodes, w):
    is_suspended = suspension(w)
    nodes.db.stop()
    try:
        assert not w.reader.request("domain refresh")["ok"]
        w.reader.wait_log("can't be read from storage.*cache=suspended")
        assert is_suspended()
    finally:
        nodes.db.start()
    w.reader.wait_log("is read from storage again.*cache=suspended")
    assert is_suspended()

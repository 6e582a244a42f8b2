"""`last remove-old` removes only accounts whose records show that nobody has used them."""

import contextlib
import sqlite3
import time

import pytest

from mk import sim
from mk.nodes import Nodes
from support.rights_end import login, works

pytestmark = pytest.mark.simulated(only=True)
DAY = 86400


@pytest.fixture
def s(make_server):
    server = make_server({"storage": {"default": "sqlite"}, "host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "api-token": {}}}}}, start=False)
    server.http = server.add_http()
    return server.start()


def passes(days):
    time.sleep(3)
    sim.skip(days * DAY)
    time.sleep(3)


def old(s, *words, command="remove-old"):
    return {r["user"] for r in s.ctl_json("last", command, s.domain, 365, "--unused", *words)}


def sql(s, statement):
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db, db:
        return db.execute(statement).fetchall()


@pytest.mark.parametrize("then", ["nothing", "restart", "upgrade", "crash"])
def test_each_way_of_using_an_account_keeps_it(s, connect, then):
    never, gone, script, rest, bot, sender, writer, checked = (s.account() for _ in range(8))
    for a in gone, script:
        connect(a, server=s, presence="").close()
    token = s.ctl_json("api-token", "create", "t", "--user", bot.jid, "--days", 999)[0]["token"]
    passes(400)
    c = s.client(script)
    c.connect(port=s.port_plain)       # the certificate has expired
    c.open()
    c.scram()
    c.close()
    assert works(s, login(rest)) and works(s, "Bearer " + token)
    s.command("message send", **{"from": sender.jid, "to": gone.jid, "text": "Hello"})
    s.command("message write", **{"from": writer.jid, "to": gone.jid, "text": "Hello"})
    s.command("account check", jid=checked.jid, password=checked.password)
    assert not s.request("account check", jid=gone.jid, password="a wrong one")["ok"]
    s.account()
    if then == "upgrade":
        s.ctl("upgrade")
    elif then != "nothing":
        time.sleep(2 * (then == "crash"))
        s.restart(hard=then == "crash")
    assert [r["user"] for r in s.ctl_json("last", "old", s.domain, 365)] == [gone.jid]
    assert old(s, command="old") == old(s, "--dry-run") == old(s) == {never.jid, gone.jid}
    assert sql(s, "SELECT count(*) FROM account") == sql(s, "SELECT count(*) FROM account_activity") == [(7,)]


def test_an_open_session_counts_although_it_never_logs_out(s, connect):
    never, c = s.account(), connect(s.account(), server=s)
    passes(400)
    s.restart(hard=True)
    c.kill()
    assert old(s) == {never.jid}


def test_an_account_without_a_record_ages_from_the_upgrade(s):
    a = s.account()
    s.ctl("last", "set", a.jid, "2001-01-01T00:00:00Z")
    s.stop()
    sql(s, "DELETE FROM account_activity")
    s.start()
    assert "not recorded yet" in s.ctl("last", "old", s.domain, 365).stderr
    for days, expected in (0, set()), (300, set()), (100, {a.jid}):
        passes(days)
        assert old(s, "--dry-run") == expected


def test_a_wrong_clock_makes_no_account_old(make_server, connect):
    sim.set_clock(1, 0)
    with sim.machine(1):
        s = make_server()
    a = s.account()
    sim.set_clock(1, -800 * DAY)
    connect(a, server=s, presence="").close()
    for offset in 0, 800 * DAY:
        sim.set_clock(1, offset)
        assert old(s) == set()
    a_year_before = time.strftime("%FT%TZ", time.gmtime(time.time() + 435 * DAY))
    assert s.ctl_json("last", "remove-old", s.domain, "--time", a_year_before) == []


def test_a_use_is_written_once_a_day_and_not_after_a_removal(s, connect):
    a, rows = s.account(), []
    for days in 1, 0, 1:
        passes(days)
        s.restart()
        connect(a, server=s).close()
        passes(0)
        rows += sql(s, "SELECT created, used FROM account_activity")
    assert rows[0] == rows[1] and rows[2][0] == rows[0][0] < rows[0][1] < rows[2][1]
    passes(1)
    connect(a, server=s).close()
    s.ctl("account", "unregister", a.jid)
    passes(0)
    assert sql(s, "SELECT * FROM account_activity") == []


def test_a_use_on_another_node_counts_at_once():
    nodes = Nodes(2, {"host_types": {"people": {"plugins": {"http-api": {"accounts": True}}}}})
    try:
        nodes[1].http = nodes[1].add_http()
        nodes.start()
        used, unused = nodes[0].account(), nodes[0].account()
        for a in used, unused:
            nodes[0].ctl("last", "set", a.jid, "2001-01-01T00:00:00Z")
        nodes[1].restart()             # it would put off the first use of an account that it has created
        nodes.agree()
        assert works(nodes[1], login(used))
        assert old(nodes[0]) == {unused.jid}
    finally:
        nodes.close()

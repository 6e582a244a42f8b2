"""A message on which a plugin crashes does not keep the server down (docs/trouble/durability.md)."""

import contextlib
import glob
import os
import signal
import sqlite3

import pytest

import mk
from mk.backends import until
from mk.blocking import block
from mk.client import TIMEOUT
from mk.light import Light
from mk.muc import Room
from mk.nodes import Nodes, until_sees
from mk.sm import SmClient
from support.tombstones import retracts, say

FRAGILE = {"server": {"plugin_dirs": [os.path.join(mk.server.BUILD, d) for d in ("modules", "modules-test")]},
           "host_types": {"people": {"plugins": {"fragile": {}}}}}


def prepare(s):
    """ThreadSanitizer would report what the C library does for backtrace()."""
    s.env["TSAN_OPTIONS"] = os.environ.get("TSAN_OPTIONS", "") + ":report_signal_unsafe=0"
    return s


@pytest.fixture
def s(make_server):
    return prepare(make_server(FRAGILE, start=False))


def dies(s, by=signal.SIGABRT):
    assert s.process.wait(60) == -by
    s.process = None


def sm_client(s, account):
    c = SmClient(s, account)
    c.login(presence="")
    c.enable()
    return c


def leave_in_journal(s, *texts):
    """Kills a server that has acknowledged these messages, and whose recipient has not."""
    s.start().ctl("plugin", "stop", "fragile")
    ann, bob = s.account(), s.account()
    a, b = sm_client(s, ann), sm_client(s, bob)
    for k, text in enumerate(texts):
        a.message(bob.jid, text, id_="id-%d" % k)
        b.until(lambda e: mk.text(e, "body") == text)
    a.h(len(texts))
    s.kill()
    a.kill(), b.kill()
    return ann, bob


def quarantined(s):
    return s.command("quarantine list").get("rows") or []


def start_after(s, crashes, messages=1):
    for _ in range(crashes):
        dies(s.start(wait=False))
    s.start()
    until(lambda: len(quarantined(s)) == messages, TIMEOUT)


def bodies(c, n):
    return [mk.text(c.until(lambda e: mk.text(e, "body")), "body") for _ in range(n)]


@pytest.mark.parametrize("place,crashes", [("deliver", 2), ("job", 2), ("timer", 3), ("thread", 3)])
def test_only_the_guilty_message_is_quarantined(s, connect, place, crashes):
    ann, bob = leave_in_journal(s, "before", place, "after")
    start_after(s, crashes)
    row, = quarantined(s)
    assert (row["from"], row["to"], row["plugin"]) == (ann.jid, bob.jid, "fragile")
    s.wait_log("is quarantined.* id=%s .*plugin=fragile" % row["id"])
    b = connect(bob, server=s, presence="")
    assert bodies(b, 2) == ["before", "after"]
    b.expect_nothing()
    s.ctl("plugin", "stop", "fragile")
    s.command("quarantine retry", id=row["id"])
    assert bodies(b, 1) == [place]
    assert quarantined(s) == []


@mk.without("events", why="with it, each member's copy of the retraction looks into the quarantine, too")
def test_a_retraction_in_a_group_reaches_the_copy_for_a_member(s, connect):
    s.start().ctl("plugin", "stop", "fragile")
    ann, b = s.account(), sm_client(s, s.account())
    a = connect(ann, server=s, presence="")
    room = Light(s, s.account, connect).room(a, b)
    named = say(a, room.jid, "deliver")
    assert bodies(b, 1) == ["deliver"]
    a.close()
    s.kill()
    b.kill()
    start_after(s, 2)
    say(connect(ann, server=s, presence=""), room.jid, "undo", retracts(named))
    until(lambda: not quarantined(s), TIMEOUT)


def saved_files(s):
    return glob.glob(s.path("data", "crashes.*"))


@pytest.mark.parametrize("place", ["in", "deliver", "job", "out"])
def test_a_message_that_is_in_no_journal_is_quarantined(s, connect, place):
    ann, bob = s.start().account(), s.account()
    connect(bob, server=s, presence="").settle(bob.jid)
    nested = "<x xmlns='urn:test'>" * 62 + "&lt;" * 1000 + "</x>" * 62
    connect(ann, server=s).message(bob.jid, place, more=nested)
    dies(s)
    row, = quarantined(s.start())
    assert (row["from"], row["to"], row["plugin"]) == (ann.jid, bob.jid, "fragile")
    assert row["reason"] == ("crash in the sender's checks" if place == "in" else "crash")
    s.wait_log("is quarantined.* id=%s .*plugin=fragile" % row["id"])
    assert saved_files(s) == []
    s.ctl("plugin", "stop", "fragile")
    s.command("quarantine retry", id=row["id"])
    b = connect(bob, server=s, presence="")
    came = b.until(lambda e: mk.text(e, "body") == place)
    assert "<" * 1000 in came.itertext() and "meerkat-unchecked" not in came.attrib
    assert [len(s.ctl_json("mam", "messages", who.jid)) for who in (ann, bob)] == [1, 1]


def crash_on(s, connect, sender, to, words, by=signal.SIGABRT):
    if s.sanitized and words != "in":
        pytest.skip("sanitizers have handlers of their own")
    connect(sender, server=s).message(to.jid, words, id_="same")
    dies(s, by)
    s.start()


@pytest.mark.parametrize("fault,by", [("memory", signal.SIGABRT), ("disk", signal.SIGBUS)])
def test_a_fault_of_the_machine_is_blamed_on_a_message_only_the_third_time(s, connect, fault, by):
    ann, bob = s.start().account(), s.account()
    for blamed in 0, 0, 1:
        crash_on(s, connect, ann, bob, fault, by)
        assert len(quarantined(s)) == blamed


def test_a_retry_applies_the_rules_that_the_crash_has_cut_short(s, connect):
    ann, bob = s.start().account(), s.account()
    crash_on(s, connect, ann, bob, "in")
    s.ctl("quarantine", "retry", "all", check=False)
    dies(s)
    start_after(s, 0)
    s.ctl("plugin", "stop", "fragile")
    a, b = (connect(who, server=s, presence="") for who in (ann, bob))
    block(a, bob.jid)
    assert s.ctl_json("quarantine", "drop", "all", "--dry-run") == [{"messages": 1}]
    assert s.ctl_json("quarantine", "retry", "all") == [{"messages": 1}]
    s.wait_log("the sender's rules refuse a message from the quarantine")
    b.expect_nothing()
    assert s.ctl_json("mam", "messages", ann.jid) == []


def test_a_room_message_is_quarantined(s, connect):
    a, room = connect(s.start().account(), server=s), Room("fragile@conference." + s.domain)
    room.create(a, "ann", persistentroom=1)
    a.send("<message type='groupchat' id='1' to='%s'><body>out</body></message>" % room.jid)
    dies(s)
    assert [(row["from"], row["to"]) for row in quarantined(s.start())] == [(room.jid, a.bare)]
    s.ctl("plugin", "stop", "fragile")
    s.ctl("quarantine", "retry", "all")
    assert len(quarantined(s)) == 1
    a = connect(a.account, server=s, resource=a.jid.split("/")[1])
    assert "to or from a room: 1" in s.ctl("quarantine", "retry", "all").stderr
    assert bodies(a, 1) == ["out"]


def test_a_full_quarantine_loses_nothing(s, connect):
    s.config["storage"] = {"default": "sqlite", "backends": {"sqlite": {}}}
    ann, bob = leave_in_journal(s, "deliver", "deliver")

    def sql(statement):
        with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db, db:
            return db.execute(statement).fetchall()

    values = ["'*'" if name == "scope" else "'old' || k" if type_ == "TEXT" else "k"
              for _, name, type_, *_ in sql("PRAGMA table_info(quarantine)")]
    sql("WITH n(k) AS (SELECT 1 UNION ALL SELECT k + 1 FROM n WHERE k < 9999) "
        "INSERT INTO quarantine SELECT %s FROM n" % ", ".join(values))
    for _ in range(3):
        dies(s.start(wait=False))
    s.start().wait_log("the quarantine is full.*to=" + bob.jid)
    connect(bob, server=s).message(ann.jid, "deliver")
    dies(s)
    s.start().wait_log("the quarantine is full.*to=" + ann.jid)
    s.stop()
    assert sql("SELECT count(*) FROM quarantine") == [(10000,)]
    sql("DELETE FROM quarantine WHERE id LIKE 'old%'")
    start_after(s, 0, messages=3)


def test_check_names_it_and_a_retry_that_crashes_loses_nothing(s, connect):
    ann, bob = leave_in_journal(s, "deliver")
    start_after(s, 2)
    row, = quarantined(s)
    report = s.ctl("check", "--local", check=False).stdout
    assert row["id"] in report and "plugin: fragile" in report
    s.ctl("quarantine", "retry", "all", check=False)
    dies(s)
    start_after(s, 0)
    assert quarantined(s) == [row]
    s.command("quarantine drop", id=row["id"])
    assert not s.request("quarantine drop", id=row["id"])["ok"]
    a = connect(ann, server=s.restart())
    a.message(bob.jid, "deliver", id_="id-0")      # as a client does that has missed the ack
    assert a.expect("message").get("type") == "error"
    assert quarantined(s) == []


def test_a_retried_message_waits_for_a_recipient_who_is_offline(s, connect):
    _, bob = leave_in_journal(s, "deliver", "deliver", "after")
    start_after(s, 3, messages=2)
    with connect(bob, server=s, presence="") as b:
        assert bodies(b, 1) == ["after"]
        b.close()
    s.ctl("plugin", "stop", "fragile")
    s.command("quarantine retry", id="all")
    assert bodies(connect(bob, server=s, presence=""), 2) == ["deliver", "deliver"]


def test_kill_9_during_the_replay_quarantines_nothing(s, connect):
    _, bob = leave_in_journal(s, "kill")
    for _ in range(3):
        dies(s.start(wait=False), signal.SIGKILL)
    del s.config["host_types"]["people"]["plugins"]["fragile"]
    assert bodies(connect(bob, server=s.start(), presence=""), 1) == ["kill"]
    assert quarantined(s) == []


@pytest.mark.parametrize("command,party", [("account unregister", 0), ("storage erase", 1)])
def test_the_quarantine_obeys_erasure(s, command, party):
    accounts = leave_in_journal(s, "deliver")
    start_after(s, 2)
    s.command(command, jid=accounts[party].jid)
    assert quarantined(s) == []


def test_a_message_from_offline_storage_is_quarantined(s, connect):
    a, bob = connect(s.start().account(), server=s), s.account()
    a.message(bob.jid, "out")
    a.message(bob.jid, "after")
    a.settle(bob.jid)
    a.close()
    s.restart()
    for _ in range(2):
        connect(bob, server=s).send("<presence/>")
        dies(s)
        s.start()
    b = connect(bob, server=s, presence="")
    assert bodies(b, 1) == ["after"]
    until(lambda: quarantined(s), TIMEOUT)
    s.ctl("plugin", "stop", "fragile")
    s.command("quarantine retry", id="all")
    assert bodies(b, 1) == ["out"]


def test_failover_takes_no_second_node_down(connect):
    nodes = Nodes(2, FRAGILE)
    try:
        here, there = map(prepare, nodes.servers)
        nodes.start()
        bob = here.account()
        connect(bob, server=there, presence="")
        nodes.agree()
        with sm_client(here, here.account()) as a, nodes.detector():
            a.message(bob.jid, "deliver")
            dies(there)
            until(lambda: quarantined(here), TIMEOUT)
        until_sees(there.start(), a="alive")
        assert [row["plugin"] for row in quarantined(there)] == ["fragile"]
        b = connect(bob, server=there, presence="")
        for node in nodes.servers:
            node.request("plugin stop", name="fragile")
        here.command("quarantine retry", id="all")
        assert bodies(b, 1) == ["deliver"]
    finally:
        nodes.close()

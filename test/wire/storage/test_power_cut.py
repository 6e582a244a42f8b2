"""Single power cuts and flipped bits at chosen places. test/bench/power-cuts makes many at random ones."""

import contextlib
import re
import sqlite3

import pytest

from mk import text
from mk.disk import Kind, Recorder
from mk.sm import SmClient
from support.power_cut import damage, write_to_oneself


def recorded(server):
    if server.sanitized:
        pytest.skip("a sanitizer wants to be loaded first")
    server.config["storage"] = {"default": "sqlite", "append_wait": "1s"}
    recorder = Recorder(server)
    server.start()
    return recorder


def test_the_journal_of_the_first_start_survives(make_server, connect):
    """The name of its folder has to be synced, too."""
    server = make_server(start=False)
    recorder = recorded(server)
    alice, bob = server.account(), server.account()
    with SmClient(server, alice).login() as sender:
        sender.enable()
        sender.message(bob.jid, "the first")
        sender.h(at_least=1)
        recorder.power_cut()
    server.start()
    assert text(connect(bob, server=server, presence="").expect("message"), "body") == "the first"


def test_a_commit_that_a_killed_process_has_not_synced_is_synced_at_the_start(make_server):
    """Its rows are visible. The journal's replay would take them for durable, and retire their records."""
    server = make_server(start=False)
    recorder = recorded(server)
    server.account()
    recorder.kill()
    begin = recorder.position()
    server.start()
    recorder.kill()
    wal = recorder.inode("meerkat.db-wal")
    kinds = [e.kind for e in recorder.events() if e.position >= begin and e.inode == wal]
    assert kinds[:2] == [Kind.SYNC_BEGIN, Kind.SYNC_END]


# ---- damage in the database ---------------------------------------------------------------

LEAF_PAGE = 0x0a


def test_a_stored_stanza_that_is_no_xml_costs_only_itself(make_server, connect):
    server = make_server({"storage": {"default": "sqlite"}})
    alice = server.account()
    write_to_oneself(connect, server, alice, ["one", "two", "three"])
    with contextlib.closing(sqlite3.connect(server.path("data", "meerkat.db"), timeout=60)) as db:
        db.execute("PRAGMA user_version = 1")    # turns the checksums off, which would repair the bit

    def flip(database):
        assert b"<body>two" in database
        database[:] = database.replace(b"<body>two", b"<body>\xf4wo")
    damage(server, flip)
    assert write_to_oneself(connect, server, alice, ["four"]) == ["one", None, "three", "four"]
    server.wait_log("an archived message is damaged")


def test_a_damaged_page_stops_only_the_archive_that_it_belongs_to(make_server, connect):
    server = make_server({"storage": {"default": "sqlite"}})
    alice, bob, carol = (server.account(user) for user in ("alice", "bob", "carol"))
    # Rows are sorted by user. The pages around the end of alice's archive get damaged.
    doomed, filler = ["d" * 600] * 3, ["x" * 600] * 30
    for account, bodies in ((alice, doomed), (bob, doomed + filler), (carol, filler)):
        write_to_oneself(connect, server, account, bodies)

    def flip(database):
        size = int.from_bytes(database[16:18], "big")
        for at in range(0, len(database), size):
            if database[at] == LEAF_PAGE and database.count(doomed[0].encode(), at, at + size) > 1:
                database[at] ^= 0x60
    damage(server, flip)
    assert write_to_oneself(connect, server, alice, ["new"]) is None
    assert write_to_oneself(connect, server, carol, ["new"]) == [*filler, "new"]
    server.wait_log("the database is damaged; restore a backup")
    metrics = server.ctl("metrics", "--plain").stdout
    assert re.search(r"^meerkat_sqlite_damage_total\S* [1-9]", metrics, re.M)
    assert re.search(r"^meerkat_sqlite_rows_set_aside_total\S* [1-9]", metrics, re.M)

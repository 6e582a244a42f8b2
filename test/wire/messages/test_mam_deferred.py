"""Rows of archives wait in the journal (storage.archive_wait). Readers see them at once, and a crash neither
loses them nor has their messages delivered again."""

import contextlib
import sqlite3

import pytest

from mk import name, text
from mk.light import Light
from support.mam import form, query, until


@pytest.fixture
def serve(make_server):
    def make(storage=None, **mam):
        return make_server({"storage": {"default": "sqlite", **(storage or {"archive_wait": "10m"})},
                            "host_types": {"people": {"plugins": {"mam": mam, "muc-light": {}}}}})
    return make


@pytest.fixture
def acked(sm):
    """acked(server): an available client with stream management, whose messages the journal keeps."""
    def make(server):
        c = sm(server.account(), server)
        c.login(presence="")
        c.enable()
        return c
    return make


def say(a, b, body):
    """Returns when the server has b's acknowledgement."""
    a.message(b.bare, body)
    b.until(lambda e: name(e) == "message" and text(e, "body") == body)
    b.ack()
    b.h()


def owners(s):
    """Those who have rows in the file."""
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db:
        return {user for user, in db.execute("SELECT user FROM archive_box")}


def users(*clients):
    return {c.account.user for c in clients}


def pass_queue(s, connect):
    """Returns when all earlier rows are written or deferred: a query waits for rows that follow them."""
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    a.message(b.jid, "not in the journal")
    b.until(lambda e: name(e) == "message")
    assert query(b).bodies == ["not in the journal"]
    return users(a, b)


def test_a_query_writes_only_the_archives_that_it_needs(serve, acked, connect):
    s = serve(search=True)
    a, b, c, d = (acked(s) for _ in range(4))
    say(a, b, "first")
    say(c, d, "other")
    prompt = pass_queue(s, connect)
    assert owners(s) == prompt
    assert query(b).bodies == ["first"]
    assert owners(s) == prompt | users(a, b)
    say(a, b, "second")
    assert query(b, form(with_=a.bare)).bodies == ["first", "second"]
    assert owners(s) == prompt | users(a, b)
    s.stop()
    assert owners(s) == prompt | users(a, b, c, d)


@pytest.mark.parametrize("storage", [{"append_wait": "10ms"}, {"append_wait": "0", "archive_wait": "50ms"}],
                         ids=["append_wait alone limits all rows", "archive_wait"])
def test_rows_are_written_without_a_reader(serve, acked, storage):
    s = serve(storage)
    a, b = acked(s), acked(s)
    say(a, b, "soon")
    until(lambda: owners(s) == users(a, b), 30)


def test_a_crash_loses_no_row_and_repeats_no_delivery(serve, acked, connect):
    s = serve()
    a, b, absent = acked(s), acked(s), s.account()
    room = Light(s, s.account, connect).room(a)
    say(a, b, "delivered")
    a.message(absent.jid, "waits")
    room.say(a, "in the room")
    a.until(lambda e: name(e) == "message" and text(e, "body") == "in the room")
    a.h()
    prompt = pass_queue(s, connect)
    assert owners(s) == prompt
    s.restart(hard=True)
    a = connect(a.account, server=s)
    assert query(a).bodies == ["delivered", "waits"]
    for account, archived, undelivered in ((b.account, "delivered", []), (absent, "waits", ["waits"])):
        c = connect(account, server=s)
        assert query(c).bodies == [archived]
        a.message(account.jid, "last")
        a.settle(account.jid)
        c.send("<presence/>")
        for body in undelivered + ["last"]:
            assert text(c.until(lambda e: name(e) == "message" and text(e, "body")), "body") == body
    assert "in the room" in query(a, to=room.jid).bodies


def test_a_purge_leaves_the_text_to_the_recipient_and_survives_a_crash(serve, acked, connect):
    s = serve()
    a, b = acked(s), acked(s)
    say(a, b, "purged")
    s.ctl("mam", "purge", a.bare, "0")
    s.restart(hard=True)
    assert query(connect(a.account, server=s)).bodies == []
    assert query(connect(b.account, server=s)).bodies == ["purged"]


def test_a_start_without_mam_keeps_a_delivered_message_for_its_archives(serve, acked, connect):
    s = serve()
    a, b = acked(s), acked(s)
    say(a, b, "read")
    assert pass_queue(s, connect) == owners(s)
    s.kill()
    del s.config["host_types"]["people"]["plugins"]["mam"]
    s.start()
    until(lambda: len(s.command("quarantine list").get("rows") or []) == 2, 20)
    s.config["host_types"]["people"]["plugins"]["mam"] = {}
    s.restart()
    s.ctl("quarantine", "retry", "all")
    for c in a, b:
        assert query(connect(c.account, server=s)).bodies == ["read"]
    assert s.ctl_json("offline", "count", b.bare)[0]["messages"] == 0

"""A backend that is full (docs/operate/storage.md): dqlite, which has a reserve, and others without one."""

import contextlib
import os
import uuid

import pytest

import mk
from mk import database
from mk.dqlite import Cluster, eventually, storage
from mk.redis import Redis
from support.mam import query, talk
from support.storage_contract import fill, mapped, queued, weak_is  # noqa: F401


def waiting_rows(s):
    return sum(r["queued"] for r in s.ctl_json("storage", "status"))


def next_body(c):
    return mk.text(c.until(mk.client.is_message), "body")


@pytest.fixture
def full(make_server, connect):
    """A server whose dqlite is full of anna's messages to bert."""
    s = make_server(start=False)
    s.config["storage"] = {**storage(max_size="1MB"), "append_wait": "0"}
    s.config["storage"]["backends"]["sqlite"] = {}
    return fill_dqlite(s.start(), connect)


def fill_dqlite(s, connect):
    s.anna, s.bert, s.cleo, s.dora = (s.account() for _ in range(4))
    anna, bert = (connect(account, server=s, presence="") for account in (s.anna, s.bert))
    s.sent = 0
    # Three fill it, but up to six are sent before the log says so.
    while "a storage backend is full" not in s.log() or s.sent < 6:
        talk(anna, bert, 1, os.urandom(20000).hex())
        s.sent += 1
        assert s.sent < 2000
    anna.close()
    bert.close()
    return s


@pytest.mark.outside("starts dqlite")
def test_users_chat_and_operators_make_room(full, connect):
    s = full
    cleo = connect(s.cleo, server=s, presence="")
    for word in ("first", "second"):
        dora = connect(s.dora, server=s, presence="")
        cleo.message(s.dora.jid, word)
        assert next_body(dora) == word
        dora.close()
    block = "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % s.anna.jid
    assert cleo.iq("set", block).get("type") == "result"
    assert waiting_rows(s) > 0
    # The count includes the messages that had no room.
    assert s.ctl_json("mam", "purge", s.anna.jid, 0)[0]["removed"] == s.sent
    s.ctl("account", "unregister", s.bert.jid)
    s.ctl("storage", "erase", s.anna.jid)      # her inbox has the messages too
    dora = connect(s.dora, server=s, presence="")
    cleo.message(s.dora.jid, "third")
    assert next_body(dora) == "third"
    assert query(dora).bodies == ["first", "second", "third"]


@pytest.mark.outside("starts dqlite")
def test_a_purge_includes_the_queued_rows_that_fill_the_backend_during_the_command(make_server, connect):
    s = make_server(start=False)
    s.config["storage"] = {**storage(max_size="1MB"), "append_wait": "1s"}
    s.start()
    anna, bert = (connect(s.account(), server=s, presence="") for _ in range(2))
    sent = 60                                  # more than one batch of 2 MB
    for _ in range(sent):
        talk(anna, bert, 1, os.urandom(20000).hex())
    assert s.ctl_json("mam", "purge", anna.bare, 0)[0]["removed"] == sent
    assert "a command does not see" not in s.log()


@pytest.mark.outside("starts dqlite")
def test_backup_copy_upgrade_and_stop_include_the_rows_that_wait(full, connect):
    s = full
    cleo, dora = (connect(account, server=s, presence="") for account in (s.cleo, s.dora))
    said = []
    for words in (("backup", s.path("backup")), ("storage", "copy", "dqlite", "sqlite", "--only", "archive"),
                  ("upgrade",)):
        talk(cleo, dora, 1, words[0])
        said.append(words[0] + "0")
        assert waiting_rows(s) > 0
        s.ctl(*words)
        assert query(dora).bodies == said
    talk(cleo, dora, 1, "stop")
    cleo.close()
    dora.close()
    s.restart()
    assert query(connect(s.dora, server=s)).bodies == [*said, "stop0"]


def test_without_a_reserve_a_purge_goes_ahead_of_the_rows_that_wait(mapped, connect):  # noqa: F811
    s = mapped(archive="weak")
    a, b = fill(s, connect)
    assert len(query(b).results) == 3
    with weak_is(s, "full"):
        talk(a, b, 1, "later")
        s.wait_log("a storage backend is full")
        assert s.ctl_json("mam", "purge", b.bare, 0)[0]["removed"] == 3
        s.wait_log("a command does not see the rows that wait")
    eventually(lambda: queued(s) == 0)
    assert "word0" not in query(b).bodies
    assert query(a).bodies == ["word0", "word1", "word2", "later0"]


@pytest.mark.outside("starts dqlite")
@pytest.mark.heavy
def test_a_full_cluster_serves_logins_and_is_purged_from_another_node(connect):
    with contextlib.closing(Cluster({"storage": {"append_wait": "0"}}, max_size="1MB")) as cluster:
        s = fill_dqlite(cluster.grow(3)[0], connect)
        cleo = connect(s.cleo, server=cluster[1], presence="")
        for node in cluster.servers:
            with connect(s.dora, server=node, presence="") as dora:
                cleo.message(s.dora.jid, node.name)
                assert next_body(dora) == node.name
        cleo.close()
        cluster[1].ctl("upgrade")
        made = cluster[2].ctl("backup", s.path("backup"), check=False)
        assert made.returncode == 0 or "can be restored, but lacks new rows" in made.stderr
        for account in (s.bert, s.anna):
            assert cluster[2].ctl_json("mam", "purge", account.jid, 0)[0]["removed"] == s.sent


def test_redis_at_maxmemory_is_emptied(make_server, connect):
    with contextlib.closing(Redis()) as redis:
        s = make_server(start=False)
        s.config["host_types"]["people"]["plugins"]["mam"] = {}
        s.config["storage"] = {"default": "sqlite", "archive": "redis", "search": "sqlite",
                               "backends": {"sqlite": {}, "redis": redis.settings_for("a:")}}
        s.start()
        a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
        talk(a, b, 30, "x" * 50000)
        bodies = query(b).bodies
        used = int(redis.cli("info", "memory").partition("used_memory:")[2].split()[0])
        redis.cli("config", "set", "maxmemory", "1")
        a.close()
        s.ctl("account", "unregister", a.bare)
        assert query(b).bodies == bodies
        talk(connect(s.account(), server=s), b, 1, "later")
        s.wait_log("a storage backend is full")
        assert s.ctl_json("mam", "purge", b.bare, 0)[0]["removed"] == 30
        redis.cli("config", "set", "maxmemory", str(used))
        eventually(lambda: waiting_rows(s) == 0)
        s.stop(hang_up=True)


# Triggers that give the error of a full disk.
NO_ROOM = {
    "pgsql": "CREATE FUNCTION no_room() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END'; "
             "CREATE TRIGGER no_room BEFORE INSERT ON archive_box FOR EACH ROW EXECUTE FUNCTION no_room()",
    "mysql": "CREATE TRIGGER no_room BEFORE INSERT ON archive_box FOR EACH ROW "
             "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1114"}


@pytest.mark.outside("starts MariaDB")
@pytest.mark.heavy
@pytest.mark.parametrize("kind", NO_ROOM)
def test_a_database_server_with_a_full_disk_is_purged(make_server, connect, kind):
    db, schema = database.shared(kind), "full_" + uuid.uuid4().hex[:8]
    s = make_server(start=False)
    s.config["storage"] = {"default": kind, "backends": {kind: db.settings_for(schema)}}
    a, b = fill(s.start(), connect)
    assert len(query(b).results) == 3
    db.sql(NO_ROOM[kind], schema=schema)
    talk(a, b, 1, "later")
    s.wait_log("a storage backend is full")
    assert s.ctl_json("mam", "purge", b.bare, 0)[0]["removed"] == 3
    db.sql("DROP TRIGGER no_room" + (" ON archive_box" if kind == "pgsql" else ""), schema=schema)
    eventually(lambda: waiting_rows(s) == 0)
    assert query(a).bodies[-1] == "later0"

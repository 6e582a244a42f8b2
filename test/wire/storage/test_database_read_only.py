"""A database that refuses writes or connections, as hosted ones do when they are nearly full.

MEERKAT_TEST_STORAGE=mysql tries MariaDB.
"""

import contextlib
import itertools
import subprocess

import pytest

import mk
from mk import database, mariadb
from mk.backends import findings, until
from mk.database import KIND
from mk.nodes import Nodes

REFUSES = "error: refuses writes"
numbers = itertools.count()


@pytest.fixture(scope="module")
def pair():
    with contextlib.closing(database.of(KIND)) as first, contextlib.closing(database.of(KIND)) as second:
        yield first, second


@pytest.fixture
def db(pair):
    yield pair[0]
    for each in pair:
        if each.process is None:
            each.start()
        set_read_only(each, False)


def set_read_only(db, is_on):
    if KIND == "mysql":
        db.sql("SET GLOBAL read_only = %d" % is_on)
        # It does not bind root's open connections.
        for id_ in db.sql("SELECT id FROM information_schema.processlist WHERE db IS NOT NULL").split():
            db.sql("KILL " + id_, check=False)
        return
    db.sql("ALTER SYSTEM SET default_transaction_read_only = %d" % is_on)
    db.sql("SELECT pg_reload_conf()")
    until(lambda: (db.sql("SHOW transaction_read_only") == "on") == is_on, 30)


@pytest.fixture
def site(db, make_server):
    def make(*hosts, **more):
        schema = "read_only%d" % next(numbers)
        if hosts:
            more["host"] = ", ".join(each.socket_in(each.folder)[1] for each in hosts)
        s = make_server({"storage": {"default": KIND, "backends": {KIND: db.settings_for(schema, **more)}}})
        s.schema, s.anna = schema, s.account()
        return s
    return make


def writes(s):
    jid = "u%d@%s" % (next(numbers), s.domain)
    return s.request("account register", jid=jid, password="a long secret")["ok"]


def reads(s):
    return s.request("account list", domain=s.domain)["ok"]


def is_refused(s, reason):
    """A write comes first, since it makes the server notice."""
    until(lambda: not writes(s) and not reads(s) and reason in s.log(), 30)


def send_acknowledged(client, to, text):
    client.send("<enable xmlns='urn:xmpp:sm:3'/>")
    client.until(lambda e: mk.name(e) == "enabled")
    client.message(to, text)
    client.send("<r xmlns='urn:xmpp:sm:3'/>")
    client.until(lambda e: mk.name(e) == "a" and e.get("h") == "1")


def receives(client, text):
    client.until(lambda e: mk.name(e) == "message" and mk.text(e, "body") == text)


def test_logins_backups_and_messages_outlast_a_read_only_database(db, site, connect, make_server):
    s = site()
    bert, cleo = s.account(), s.account()
    set_read_only(db, True)
    until(lambda: not writes(s) and reads(s), 30)
    assert REFUSES in findings(s, KIND)
    with connect(bert, server=s, presence="") as b, connect(s.anna, server=s) as a:
        a.message(b.jid, "now")
        receives(b, "now")
    with connect(s.anna, server=s) as a:
        send_acknowledged(a, cleo.jid, "later")
    assert "new rows" in s.ctl("backup", s.path("backup"), check=False).stderr
    s.restart(hard=True)
    connect(bert, server=s).close()
    assert any(r["finding"].startswith("refuses writes") for r in s.command("check", local=True)["rows"])
    set_read_only(db, False)
    until(lambda: writes(s), 30)
    assert REFUSES not in findings(s, KIND)
    receives(connect(cleo, server=s, presence=""), "later")
    other = make_server()
    other.ctl("restore", s.path("backup.incomplete"))
    connect(bert, server=other)


def test_a_cluster_has_logins_and_backups(db, connect):
    with contextlib.closing(Nodes(2, db=db).start()) as nodes:
        nodes.agree()
        one, other = nodes
        anna, bert = one.account(), one.account()
        set_read_only(db, True)
        for s in nodes:
            until(lambda: not writes(s) and reads(s), 30)
        with connect(anna, server=one) as a:
            send_acknowledged(a, bert.jid, "later")
        for s in nodes:
            connect(anna, server=s).close()
            assert "lacks new rows" in s.ctl("backup", s.path("backup"), check=False).stderr
        set_read_only(db, False)
        for s in nodes:
            until(lambda: writes(s), 30)
        with connect(bert, server=other, presence="") as b:
            receives(b, "later")


def test_a_node_that_starts_meanwhile_waits(db):
    with contextlib.closing(Nodes(2, db=db).start()) as nodes:
        node = nodes[1]
        node.stop()
        set_read_only(db, True)
        node.start(wait=False)
        until(lambda: not node.alive() or "has to write" in node.ctl("status", check=False).stderr, 60)
        assert node.alive()
        set_read_only(db, False)
        node.wait_ready()
        nodes.meet()
        until(lambda: writes(node), 30)


def test_only_the_host_with_the_latest_writes_is_read(pair, site):
    old, new = pair
    s = site(old, new)
    s.stop()
    new.become_copy_of(old)
    set_read_only(new, True)
    set_read_only(old, True)
    assert reads(s.start()) and not writes(s)

    new.stop()
    is_refused(s, "which may have replaced it, does not answer")
    new.start()
    set_read_only(new, True)
    until(lambda: reads(s), 30)

    # Another node has failed over. This one stops first, or it could write to the new primary itself.
    s.stop()
    set_read_only(new, False)
    new.sql("UPDATE meerkat_generation SET generation = generation + 5", schema=s.schema)
    set_read_only(new, True)
    s.start(wait=False)
    until(lambda: "the server is read-only" in s.ctl("status", check=False).stderr, 60)
    set_read_only(new, False)
    s.wait_ready()
    until(lambda: writes(s), 30)

    # The former primary is no substitute for its successor.
    new.stop()
    is_refused(s, "can't be reached")


def test_the_search_for_a_writable_host_goes_on(pair, site):
    old, new = pair
    s = site(old, new)
    s.stop()
    new.become_copy_of(old)
    set_read_only(new, True)
    set_read_only(old, True)
    s.start()
    set_read_only(new, False)
    until(lambda: reads(s) and "another database host is used" in s.log(), 30)
    assert writes(s)


def test_the_last_primary_is_not_read_once_it_replicates(db, site):
    s = site()
    if KIND == "mysql":
        db.sql("CHANGE REPLICATION SOURCE TO source_host = '127.0.0.1'" if mariadb.MYSQL
               else "CHANGE MASTER TO master_host = '127.0.0.1'")
        db.sql("START REPLICA SQL_THREAD")  # which connects to nothing
        set_read_only(db, True)
        is_refused(s, "is a replica")
        db.sql("STOP REPLICA; RESET REPLICA ALL")
    else:
        db.stop()
        open(db.path("data", "standby.signal"), "w").close()
        db.start()
        is_refused(s, "is a standby")
        db.sql("SELECT pg_promote()")
    set_read_only(db, False)
    until(lambda: writes(s), 30)


@pytest.mark.outside("starts PostgreSQL")
@pytest.mark.parametrize("subscriber", ["elsewhere", "postgres"])
def test_only_a_subscription_of_its_own_database_makes_a_standby(make_server, subscriber):
    with contextlib.closing(database.of("pgsql", settings=["wal_level=logical"])) as db:
        def run(name, sql):
            subprocess.run([*db.psql_words("-c", sql)[:-1], name], check=True, capture_output=True)
        s = make_server({"storage": {"default": "pgsql", "backends": {"pgsql": db.settings_for("own")}}})
        s.account()
        for name in "source", "elsewhere":
            db.sql("CREATE DATABASE " + name)
        run("source", "CREATE PUBLICATION nothing")
        run("source", "SELECT pg_create_logical_replication_slot('copy', 'pgoutput')")
        source = "host=%s port=%d dbname=source user=%s" % (db.folder, db.port, db.sql("SELECT user"))
        run(subscriber, "CREATE SUBSCRIPTION copy CONNECTION '%s' PUBLICATION nothing "
                        "WITH (create_slot = false)" % source)
        until(lambda: db.sql("SELECT count(pid) FROM pg_stat_subscription") == "1", 30)
        db.sql("ALTER SYSTEM SET default_transaction_read_only = on")
        db.sql("SELECT pg_reload_conf()")
        if subscriber == "postgres":
            is_refused(s, "is a standby")
        else:
            until(lambda: not writes(s) and reads(s), 30)
            assert "is a standby" not in s.log()
        db.sql("ALTER SYSTEM RESET default_transaction_read_only")
        db.sql("SELECT pg_reload_conf()")
        until(lambda: writes(s), 30)
        s.stop()


@pytest.mark.outside("starts MariaDB")
def test_a_reader_of_aurora_is_not_used(make_server):
    with contextlib.closing(database.of("mysql")) as db:
        s = make_server({"storage": {"default": "mysql", "backends": {"mysql": db.settings_for("reader")}}})
        s.account()
        db.stop()
        db.settings.append("innodb-read-only")
        db.start()
        is_refused(s, "is a replica")
        s.kill()


def test_check_notices_missing_rights_and_connections(db, site):
    db.make_user("limited")
    limit = ("ALTER USER limited WITH MAX_USER_CONNECTIONS %d" if KIND == "mysql"
             else "ALTER ROLE limited CONNECTION LIMIT %d")
    db.sql(limit % 50)                  # MariaDB counts only the connections that began with a limit
    s = site(user="limited")
    assert "error" not in findings(s, KIND)
    if KIND == "mysql":
        take, give = 'REVOKE INSERT ON "%".* FROM limited', 'GRANT ALL ON "%".* TO limited'
    else:
        tables = "INSERT ON ALL TABLES IN SCHEMA " + s.schema
        take, give = "REVOKE %s FROM limited" % tables, "GRANT %s TO limited" % tables
    db.sql(take)
    assert REFUSES in findings(s, KIND)
    db.sql(give)
    until(lambda: writes(s), 30)
    db.sql(limit % 1)
    assert "error: refuses new connections" in findings(s, KIND)
    db.sql(limit % 50)

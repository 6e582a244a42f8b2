"""What an administrator does to PostgreSQL or, with MEERKAT_TEST_STORAGE=mysql, to MariaDB."""

import threading

import pytest

from mk import NS, database
from mk.backends import findings, refusal, until
from mk.database import KIND
from support.mam import query, talk


def config(settings):
    return {"storage": {"default": "db", "backends": {"db": settings}},
            "host_types": {"people": {"plugins": {"mam": {}}}}}


@pytest.fixture
def db():
    return database.shared(KIND)


def set_password(db, user, password):
    db.sql("ALTER USER %s %s '%s'" % (user, "PASSWORD" if KIND == "pgsql" else "IDENTIFIED BY", password))


def test_messages_wait_for_a_partition_that_cannot_be_created(make_server, connect):
    db = database.shared("pgsql")
    db.make_user("tenant")
    db.sql("ALTER ROLE tenant SET standard_conforming_strings = off")
    s = make_server(config(db.settings_for("rented", user="tenant")))
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    assert db.partitions("rented", "archive_box") == 2
    months = db.sql("SELECT string_agg(inhrelid::regclass::text, ',') FROM pg_inherits "
                    "WHERE inhparent = 'rented.archive_box'::regclass")
    db.sql("DROP TABLE %s; ALTER TABLE archive_box OWNER TO test; GRANT ALL ON archive_box TO tenant"
           % months, schema="rented")
    talk(a, b, 2)
    until(lambda: "no partition of relation" in db.log(), 30)
    assert "archive_box belongs to another role" in findings(s, "pgsql")
    db.sql("REVOKE CREATE ON SCHEMA rented FROM tenant; ALTER TABLE rented.archive_box OWNER TO tenant")
    assert "does not let Meerkat create tables" in findings(s, "pgsql")
    connect(s.account(), server=s)
    db.sql("GRANT CREATE ON SCHEMA rented TO tenant")
    until(lambda: db.sql("SELECT count(*) FROM rented.archive_box") == "4", 30)
    assert "later months" not in findings(s, "pgsql")
    assert query(b).bodies == ["n0", "n1"]


def test_a_dump_that_is_restored_in_part_is_refused(db, make_server):
    s = make_server(config(db.settings_for("partial")))
    s.stop()
    db.sql("DROP TABLE roster", schema="partial")
    if KIND == "pgsql":
        db.sql("ALTER TABLE partial.roster_version DROP CONSTRAINT roster_version_pkey")
    log = refusal(s)
    assert "table roster: is missing" in log
    assert KIND != "pgsql" or "table roster_version: has no index" in log


def test_open_connections_serve_while_new_ones_are_refused(db, make_server, connect):
    db.make_user("limited", "first")
    proxy, go_on = database.Proxy(db), threading.Event()
    s = make_server(config(db.settings_for("limited", host=proxy.host, user="limited", password="first",
                                           idle_timeout="10ms")))
    clients = [connect(s.account("slow%d" % k), server=s) for k in range(4)]
    until(lambda: len(proxy.pairs) <= 2)
    set_password(db, "limited", "second")
    proxy.when_sent = lambda data: b"slow" in data and go_on.wait(60)
    try:
        for c in clients:
            c.send("<iq type='set' id='add'><query xmlns='%s'><item jid='x@else.where'/></query></iq>"
                   % NS.ROSTER)
        s.wait_log("can't be reached")
    finally:
        go_on.set()
    assert [c.answer("add").get("type") for c in clients] == ["result"] * 4
    assert "error: refuses new connections" in findings(s, KIND)
    s.stop()
    proxy.close()


@pytest.mark.parametrize("first", ["file", "database"])
def test_a_new_password_in_the_same_file_is_used_once_the_old_one_is_refused(db, make_server, connect,
                                                                             tmp_path, first):
    user, file = "rotated_" + first, tmp_path / "password"
    db.make_user(user, "first")
    file.write_text("first")
    s = make_server(config(db.settings_for(user, user=user, password={"file": str(file)})))
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    if first == "file":
        file.write_text("sesame\n")
        assert "refuses" not in findings(s, KIND)
        set_password(db, user, "sesame")
    else:
        set_password(db, user, "sesame")
        file.write_text("")
        assert "refuses" in findings(s, KIND)
        file.write_text("sesame\n")
    assert "refuses" not in findings(s, KIND)
    talk(a, b, 1)
    assert query(b).bodies == ["n0"]
    assert "its file has a new secret" in s.log() and "sesame" not in s.log()

"""Storage in PostgreSQL or, with MEERKAT_TEST_STORAGE=mysql, in MariaDB: TLS, copies on a running
server, what an operator sees. What any backend does is tested by storage/suite, and by all other
tests here with MEERKAT_TEST_STORAGE=pgsql."""

import contextlib
import os
import socket
import sqlite3

import pytest

import mk
from mk import certs, database, name
from mk.backends import findings
from mk.database import KIND
from support.mam import check_counts, make_old, query, talk, until


@pytest.fixture(scope="module")
def db():
    d = database.of(KIND)
    yield d
    d.close()


@pytest.fixture(scope="module")
def db_tls(tmp_path_factory):
    folder = str(tmp_path_factory.mktemp("db-certs"))
    certs.make(folder, "localhost")
    d = database.of(KIND, tls=(os.path.join(folder, "fullchain.pem"),
                               os.path.join(folder, "privkey.pem")))
    d.root = os.path.join(folder, "fullchain.pem")
    yield d
    d.close()


def storage(**backends):
    return {"storage": {"default": next(iter(backends)), "backends": backends}}


def tls(db, **more):
    return storage(**{KIND: db.settings_for("tls", **{"host": "localhost", **more})})


def test_the_certificate_is_verified_by_default(db_tls, make_server):
    s = make_server(tls(db_tls, root_certificate=db_tls.root))
    s.account("alice")
    assert db_tls.is_encrypted()
    assert db_tls.sql('SELECT "user" FROM account', schema="tls") == "alice"


@pytest.mark.parametrize("changes", [
    {},                                                        # of the system's CAs, none
    {"host": "127.0.0.1"},                                     # another name
])
def test_a_certificate_of_others_is_refused(db_tls, make_server, changes):
    if changes:
        changes = {**changes, "root_certificate": db_tls.root}
    s = make_server(tls(db_tls, **changes), start=False)
    with pytest.raises(AssertionError) as e:
        s.start()
    assert "ertificate" in str(e.value)
    assert "waiting for storage" not in s.log()


def test_any_certificate_will_do_if_it_is_not_verified(db_tls, make_server):
    make_server(tls(db_tls, **{"tls" if KIND == "mysql" else "sslmode": "require"})).account()
    assert db_tls.is_encrypted()


@pytest.mark.skipif(KIND != "pgsql", reason="libpq's habits")
@pytest.mark.parametrize("mode", ["require", "prefer"])
@pytest.mark.parametrize("root", [True, False])
def test_only_verify_looks_at_certificates(db_tls, make_server, tmp_path, monkeypatch, mode, root):
    """libpq verifies in the other modes, too, or gives up TLS, if it finds a file of
    authorities: the one that is set, or one in the user's home."""
    certs.make(str(tmp_path / ".postgresql"), "somebody.else")
    others = str(tmp_path / ".postgresql" / "root.crt")
    os.rename(str(tmp_path / ".postgresql" / "fullchain.pem"), others)
    monkeypatch.setenv("HOME", str(tmp_path))
    s = make_server(tls(db_tls, sslmode=mode, **({"root_certificate": others} if root else {})))
    s.account()
    assert db_tls.is_encrypted()


@pytest.mark.parametrize("accepts", [True, False])
def test_the_next_host_is_tried_when_one_is_silent(db_tls, make_server, accepts):
    """One that accepts and says nothing; one that does not even accept."""
    with socket.socket() as silent, contextlib.ExitStack() as fillers:
        silent.bind(("127.0.0.2", db_tls.port))
        silent.listen(0 if not accepts else 64)
        for _ in range(0 if accepts else 8):           # then its queue is full
            c = fillers.enter_context(socket.socket())
            c.setblocking(False)
            c.connect_ex(("127.0.0.2", db_tls.port))
        s = make_server(tls(db_tls, host="127.0.0.2,localhost", connect_timeout="1s",
                            root_certificate=db_tls.root))
        s.account()


def test_a_password_is_taken_from_a_file_and_kept_to_ourselves(db, make_server):
    db.make_user("secretive", "open sesame 17")
    s = make_server(storage(**{KIND: db.settings_for("secret", user="secretive")}), start=False)
    password = s.path("password")
    with open(password, "w") as f:
        f.write("wrong sesame 18\n")
    os.chmod(password, 0o600)
    s.config["storage"]["backends"][KIND]["password"] = {"file": password}
    with pytest.raises(AssertionError) as e:
        s.start()
    assert {"pgsql": "password authentication failed",
            "mysql": "Access denied for user 'secretive'"}[KIND] in str(e.value)
    with open(password, "w") as f:
        f.write("open sesame 17\n")
    s.start()
    s.account("bob")
    assert "sesame" not in s.log()
    assert "sesame" not in s.ctl("config", check=False).stdout


def test_copies_in_both_directions_while_the_server_runs(db, make_server, connect):
    both = storage(sqlite={}, **{KIND: db.settings_for("copied")})
    s = make_server(both)
    alice, bob = s.account("alice"), s.account("bob")
    bodies = ["plain", "'; DROP TABLE account; --", "\u202e \U0001f9a1 e\u0301 \\x00 $1 %s"]
    x = connect(alice, server=s, presence="")
    for body in bodies:
        x.message(bob.jid, body)
    x.settle(bob.jid)
    x.iq("set", "<query xmlns='jabber:iq:roster'><item jid='carol@else.where' name='C'>"
                "<group>g</group></item></query>")
    s.ctl("storage", "copy", "sqlite", KIND)
    assert db.sql('SELECT "user" FROM account ORDER BY 1', schema="copied") == "alice\nbob"
    assert db.sql("SELECT count(*) FROM roster", schema="copied") == "1"
    assert db.sql("SELECT count(*) FROM archive_box WHERE \"user\" = 'bob'", schema="copied") == "3"

    # there, everything goes on
    s.stop()
    s.config["storage"]["default"] = KIND
    s.start()
    y = connect(bob, server=s, presence="")
    got = [mk.text(y.until(lambda e: name(e) == "message"), "body") for _ in bodies]
    assert got == bodies
    x = connect(alice, server=s)
    assert "carol@else.where" in mk.to_str(x.iq("get", "<query xmlns='jabber:iq:roster'/>"))
    dave = s.account("dave")

    # and back
    s.ctl("storage", "copy", KIND, "sqlite")
    s.stop()
    s.config["storage"]["default"] = "sqlite"
    s.start()
    connect(dave, server=s)
    connect(alice, server=s)


def test_what_an_operator_sees(db, make_server):
    s = make_server(storage(**{KIND: db.settings_for("seen")}))
    s.account("alice")
    assert KIND in s.ctl("storage", "status").stdout
    assert "is created" not in s.ctl("storage", "plan").stdout
    metrics = s.ctl("metrics").stdout
    assert "meerkat_%s_write_usec_count" % KIND in metrics
    assert "meerkat_%s_write_failures_total" % KIND in metrics
    count = [line for line in metrics.splitlines()
             if line.startswith("meerkat_%s_connects_total" % KIND)]
    assert float(count[0].split()[-1]) >= 1
    # The schema is named where tables and columns are.
    assert int(db.sql("SELECT count(*) FROM information_schema.tables "
                      "WHERE table_schema = 'seen'")) > 3


@pytest.mark.parametrize("changes, what", [
    *({"pgsql": [({"schema": "pg_own"}, "schema"), ({"sslmode": "maybe"}, "sslmode")],
       "mysql": [({"database": ""}, "database"), ({"tls": "maybe"}, "tls")]}[KIND]),
    ({"host": ""}, "host"), ({"port": 0}, "port"), ({"hots": "x"}, "host"),
])
def test_settings_are_checked(db, make_server, changes, what):
    s = make_server(storage(**{KIND: {**db.settings_for("x"), **changes}}), start=False)
    with pytest.raises(AssertionError) as e:
        s.start()
    assert what in str(e.value)


def test_old_messages_are_counted_once(db, make_server, connect):
    """As in SQLite (test_mam.py), from where they are copied: so each month has its place."""
    s = make_server({**storage(sqlite={}, **{KIND: db.settings_for("counted")}),
                     "host_types": {"people": {"plugins": {"mam": {}}}}})
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"), isolation_level=None,
                                            timeout=30)) as file:
        make_old(a, b, file.execute)
    s.ctl("storage", "copy", "sqlite", KIND)
    s.stop()
    s.config["storage"]["default"] = KIND
    s.start()
    a, b = (connect(c.account, server=s, presence="") for c in (a, b))

    def execute(sql):
        result = db.sql(sql, schema="counted")
        return int(result) if result.isdigit() else result

    check_counts(s, a, b, execute)


def test_archives_are_partitions_that_retention_drops(db, make_server, connect):
    """What is too old goes with its months, and to the day in the month of the limit; a
    copy from another backend makes the months that it needs."""
    def in_db(sql):
        return db.sql(sql, schema="months")

    s = make_server({**storage(sqlite={}, **{KIND: db.settings_for("months")}),
                     "host_types": {"people": {"plugins": {"mam": {"search": True}}}}})
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    talk(a, b, 3)
    assert len(query(a).results) == len(query(b).results) == 3
    a, b = a.account, b.account
    s.stop()
    file = sqlite3.connect(s.path("data", "meerkat.db"))
    for table in ("archive_box", "archive_text"):
        rest = [r[1] for r in file.execute("PRAGMA table_info(%s)" % table)
                if r[1] not in ("id", "_rowid")]
        names = ", ".join('"%s"' % n for n in rest)
        now = file.execute("SELECT max(id) FROM %s" % table).fetchone()[0]
        for days in (400, 100, 31, 29, 2):
            file.execute("INSERT INTO %s (%s, id) SELECT %s, id - ? FROM %s WHERE id > ?" % (
                table, names, names, table), ((days * 86400000) << 22, now - (3600000 << 22)))
    file.execute("INSERT INTO archive_days SELECT domain, \"user\", peer, day - 31, _version "
                 "FROM archive_days")
    file.commit()
    file.close()
    s.start()
    s.ctl("storage", "copy", "sqlite", KIND)
    s.stop()
    assert in_db("SELECT count(*) FROM archive_box") == "36"
    assert in_db("SELECT count(*) FROM archive_days") == "4"
    before = db.partitions("months", "archive_box")
    s.config["storage"]["default"] = KIND
    s.config["host_types"]["people"]["plugins"]["mam"]["retention"] = "30d"
    s.start()
    s.ctl("retention", "apply")
    until(lambda: in_db("SELECT count(*) FROM archive_box") == "18")
    until(lambda: in_db("SELECT count(*) FROM archive_days") == "2")
    assert in_db("SELECT count(*) FROM archive_text") == "18"
    # MariaDB has one for all that is older than the table.
    assert db.partitions("months", "archive_box") <= before - (2 if KIND == "pgsql" else 0)
    a, b = (connect(x, server=s, presence="") for x in (a, b))
    assert query(a).bodies == query(b).bodies == ["n0", "n1", "n2"] * 3
    talk(b, a, 2, "new")
    assert query(a).bodies[-2:] == ["new0", "new1"]
    # What else there is to be done with a user's rows.
    out = s.ctl("storage", "export", a.account.jid).stdout
    assert out.count("<body>n0</body>") >= 3
    s.ctl("account", "unregister", a.account.jid)
    assert in_db("SELECT count(*) FROM archive_box") == "11"
    assert query(b).bodies == ["n0", "n1", "n2"] * 3 + ["new0", "new1"]


def test_check_verifies_the_settings_of_the_database(db, make_server):
    if KIND == "pgsql":
        settings = db.settings_for("checked")
        s = make_server(storage(pgsql={**settings, "host": "%(host)s,%(host)s" % settings}))
        assert "warning: has fsync off" in findings(s, KIND) and "no standby" in findings(s, KIND)
        s = make_server(storage(pgsql=db.settings_for("hasty", synchronous_commit=False)))
        assert "synchronous_commit off" in findings(s, KIND) and "standby" not in findings(s, KIND)
        return
    s = make_server(storage(mysql=db.settings_for("checked")))
    db.sql("SET GLOBAL innodb_flush_log_at_trx_commit = 2")
    assert findings(s, KIND).startswith("warning: has innodb_flush_log_at_trx_commit 2")
    db.sql("SET GLOBAL innodb_flush_log_at_trx_commit = 1")
    assert findings(s, KIND).startswith("ok: ")

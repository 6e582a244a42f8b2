"""The source `sql`: users in tables of other programs, in SQLite, PostgreSQL and MariaDB."""

import ctypes
import hashlib
import re
import sqlite3
import warnings

import pytest

from mk import Account, AuthFailed, mariadb, postgres
from support.portable import scram

warnings.filterwarnings("ignore", category=DeprecationWarning)
DOMAIN = "meerkat.test"
ALICE = Account("alice", DOMAIN, "alice-secret")
BOB = Account("bob", DOMAIN, "bob-secret")
TABLE = "CREATE TABLE customers (login TEXT PRIMARY KEY, hash TEXT, active INTEGER)"
FIND = "SELECT hash FROM customers WHERE login = :user AND active = 1"
CHANGES = {"set_password": "UPDATE customers SET hash = :password WHERE login = :user",
           "register": "INSERT INTO customers VALUES (:user, :password, 1)",
           "remove": "DELETE FROM customers WHERE login = :user", "list": "SELECT login FROM customers"}


def bcrypt(password, salt="$2b$04$abcdefghijklmnopqrstuu"):
    crypt = ctypes.CDLL("libcrypt.so.1").crypt
    crypt.restype = ctypes.c_char_p
    return crypt(password.encode(), salt.encode()).decode()


class Sqlite:
    def __init__(self, tmp_path):
        self.file = str(tmp_path / "shop.db")
        self.settings = {"sqlite": self.file}
        self.run(TABLE)

    def run(self, text, *values):
        with sqlite3.connect(self.file) as db:
            rows = db.execute(text, values).fetchall()
        db.close()
        return rows


@pytest.fixture
def shop(tmp_path):
    d = Sqlite(tmp_path)
    for a in ALICE, BOB:
        d.run("INSERT INTO customers VALUES (?, ?, 1)", a.user, bcrypt(a.password))
    return d


@pytest.fixture
def serve(make_server):
    def make(database, /, auth=("sql",), **settings):
        return make_server({"host_types": {"people": {"auth": list(auth), "plugins": {
            "sql": {"find": FIND, **(database.settings if database else {}), **settings}}}}})
    return make


@pytest.fixture
def attempt(connect):
    def login(server, account, mechanism="PLAIN", **kw):
        c = connect(server=server, domain=account.domain)
        c.account = account
        c.start()
        try:
            c.plain(**kw) if mechanism == "PLAIN" else c.scram(mechanism, **kw)
        except AuthFailed as e:
            return e.condition
        finally:
            c.kill()
        return None
    return login


def test_login(shop, serve, attempt):
    server = serve(shop)
    for account in ALICE, BOB:
        assert attempt(server, account) is None
        assert attempt(server, account, password="wrong") == "not-authorized"
    assert attempt(server, Account("nobody", DOMAIN, "x")) == "not-authorized"
    # Names are values: nothing that a client sends is part of a query.
    for name in "alice' --", "' OR 1=1 --", "a\\' OR \\'1", "%", ":user":
        assert attempt(server, Account(name, DOMAIN, ALICE.password)) == "not-authorized"
    shop.run("UPDATE customers SET active = 0 WHERE login = 'alice'")
    server.restart()
    assert attempt(server, ALICE) == "not-authorized"


def test_accounts(shop, serve, attempt):
    server = serve(shop, **CHANGES, new_passwords="bcrypt")
    new = server.account()
    ((stored,),) = shop.run("SELECT hash FROM customers WHERE login = ?", new.user)
    assert stored == bcrypt(new.password, stored) and stored.startswith("$2b$12$")
    assert attempt(server, new) is None
    server.ctl("account", "password", new.jid, "another")
    assert attempt(server, new) == "not-authorized"
    assert attempt(server, new, password="another") is None
    listed = server.ctl("account", "list", DOMAIN).stdout
    assert "alice" in listed and new.user in listed
    server.ctl("account", "unregister", new.jid)
    assert shop.run("SELECT * FROM customers WHERE login = ?", new.user) == []


def test_without_statements_nothing_is_changed(shop, serve, attempt):
    server = serve(shop, auth=("sql", "internal"))
    own = server.account()
    assert len(shop.run("SELECT * FROM customers")) == 2
    assert attempt(server, own) is None
    assert server.ctl("account", "password", ALICE.jid, "x", check=False).returncode != 0
    assert server.ctl("account", "unregister", ALICE.jid, check=False).returncode != 0
    assert attempt(server, ALICE) is None


def test_the_table_of_an_ejabberd(shop, serve, attempt):
    """SCRAM keys in columns of their own."""
    import base64
    import hmac
    salt, n = b"0123456789abcdef", 4096
    salted = hashlib.pbkdf2_hmac("sha1", b"secret", salt, n)
    stored = hashlib.sha1(hmac.digest(salted, b"Client Key", "sha1")).digest()
    server_key = hmac.digest(salted, b"Server Key", "sha1")
    shop.run("CREATE TABLE users (username TEXT, server_host TEXT, password TEXT, serverkey TEXT, salt TEXT, "
             "iterationcount INTEGER)")
    shop.run("INSERT INTO users VALUES (?, ?, ?, ?, ?, ?)", "carol", DOMAIN,
             *(base64.b64encode(x).decode() for x in (stored, server_key, salt)), n)
    find = ("SELECT password AS stored_key, serverkey AS server_key, salt, iterationcount AS iterations "
            "FROM users WHERE username = :user AND server_host = :domain")
    server = serve(shop, hashes=["SHA-1"], find=find)
    carol = Account("carol", DOMAIN, "secret")
    for mechanism in "SCRAM-SHA-1", "PLAIN":
        assert attempt(server, carol, mechanism) is None
        assert attempt(server, carol, mechanism, password="wrong") == "not-authorized"


def test_passwords_in_clear_text(shop, serve, attempt):
    shop.run("UPDATE customers SET hash = 'alice-secret' WHERE login = 'alice'")
    server = serve(shop)
    assert attempt(server, ALICE) == "not-authorized"
    server.wait_log("no form that is known")
    server = serve(shop, plain_passwords=True, hashes=["SHA-1", "SHA-256"])
    for mechanism in "PLAIN", "SCRAM-SHA-1", "SCRAM-SHA-256":
        assert attempt(server, ALICE, mechanism) is None
        assert attempt(server, ALICE, mechanism, password="wrong") == "not-authorized"


def test_scram_asks_at_each_login_if_nothing_is_remembered(shop, serve, attempt):
    server = serve(shop, plain_passwords=True, hashes=["SHA-1"], remember=0)
    for password in "first", "first", "second":
        shop.run("UPDATE customers SET hash = ? WHERE login = 'alice'", password)
        assert attempt(server, ALICE, "SCRAM-SHA-1", password=password) is None
    shop.run("DELETE FROM customers")
    assert attempt(server, ALICE, "SCRAM-SHA-1", password="second") == "not-authorized"


def test_a_query_that_the_database_refuses(shop, serve, attempt):
    server = serve(shop, find="SELECT hash FROM customer WHERE login = :user")
    assert attempt(server, ALICE) == "temporary-auth-failure"
    server.wait_log("the database refuses a query.*no such table")


def test_postgresql(serve, attempt):
    d = postgres.shared()
    d.psql("DROP TABLE IF EXISTS customers; " + TABLE)
    for a in ALICE, BOB:
        d.psql("INSERT INTO customers VALUES ('%s', '%s', 1)" % (a.user, bcrypt(a.password)))
    where = "host=%s port=%d dbname=postgres user=test" % (d.folder, d.port)
    server = serve(None, pgsql=where, **CHANGES, remember=0)
    for _ in range(2):
        assert attempt(server, ALICE) is None
        assert attempt(server, ALICE, password="wrong") == "not-authorized"
        assert attempt(server, Account("nobody", DOMAIN, "x")) == "not-authorized"
    new = server.account()
    assert attempt(server, new) is None
    server.ctl("account", "unregister", new.jid)
    # Connections that were cut are made anew.
    d.psql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'meerkat users'")
    assert attempt(server, ALICE) is None


def test_postgresql_with_another_encoding(serve, attempt):
    d = postgres.shared()
    d.psql("CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0")
    d.make_user("latin", "secret")
    find = "SELECT '%s' AS hash WHERE :user = 'j' || chr(252) || 'rgen'" % bcrypt("secret")
    where = "host=%s port=%d dbname=latin user=latin password=secret" % (d.folder, d.port)
    server = serve(None, auth=("sql", "internal"), pgsql=where, find=find, password="")
    assert attempt(server, Account("jürgen", DOMAIN, "secret")) is None
    assert attempt(server, server.account("иван")) is None


@pytest.mark.outside("starts MariaDB")
def test_mariadb(serve, attempt):
    d = mariadb.shared()
    d.sql("CREATE DATABASE shop CHARACTER SET utf8mb4; CREATE USER shop IDENTIFIED BY 'secret'; "
          "GRANT ALL ON shop.* TO shop")
    d.sql(TABLE.replace("login TEXT", "login VARCHAR(100)"), schema="shop")
    keys = re.findall(r">([^<]+)<", scram(BOB.password, b"0123456789abcdef"))
    d.sql("INSERT INTO customers VALUES ('Alice', '%s', 1), ('bob', '%s', 4096), ('carol', NULL, 1)" % (
        bcrypt(ALICE.password), keys[3]), schema="shop")
    # A number, and texts that are no columns.
    find = ("SELECT hash AS stored_key, IF(login = 'bob', '%s', NULL) AS server_key, '%s' AS salt, active AS "
            "iterations FROM customers WHERE login = :user AND BINARY LOWER(login) = :user" % (
                keys[2], keys[1]))
    where = {"mysql": d.path("socket"), "database": "shop", "user": "shop", "password": "secret"}
    server = serve(None, **where, **CHANGES, find=find, remember=0, hashes=["SHA-1"])
    assert attempt(server, ALICE) is None
    assert attempt(server, BOB, "SCRAM-SHA-1") is None
    assert attempt(server, ALICE, password="wrong") == "not-authorized"
    for name in "nobody", "carol", "alic\u00e9", "%", "a\\":
        assert attempt(server, Account(name, DOMAIN, ALICE.password)) == "not-authorized"
    new = server.account("\u00e4\\")
    assert server.ctl("account", "register", new.jid, "again", check=False).returncode != 0
    server.ctl("account", "password", new.jid, "another")
    assert attempt(server, new, password="another") is None
    assert "carol" in server.ctl("account", "list", DOMAIN).stdout
    server.ctl("account", "unregister", new.jid)
    assert d.sql("SELECT count(*) FROM customers", schema="shop") == "3"
    # Connections that were cut are made anew.
    d.disconnect("shop")
    assert attempt(server, ALICE) is None
    d.sql("DROP TABLE customers", schema="shop")
    assert attempt(server, ALICE) == "temporary-auth-failure"
    server.wait_log("the database refuses a query.*customers")
    server = serve(None, **{**where, "password": "wrong"})
    assert attempt(server, ALICE) == "temporary-auth-failure"
    server.wait_log("does not answer.*Access denied")


def test_settings_that_can_not_work(make_server):
    server = make_server({})
    one = {"sqlite": "/x.db"}
    for settings, why in (({"find": FIND}, "one of sqlite, pgsql and mysql"),
                          ({**one, "find": "SELECT 1"}, "has neither :user"),
                          ({**one, "find": "SELECT :name"}, "none of :user"), (one, "find"),
                          ({**one, "find": FIND, "register": "INSERT INTO u VALUES (:user)"},
                           "does not store")):
        server.config["host_types"]["people"]["plugins"]["sql"] = settings
        server.write_config()
        r = server.ctl("reload", "--dry-run", check=False)
        assert r.returncode != 0 and why in r.stdout + r.stderr, (settings, r)

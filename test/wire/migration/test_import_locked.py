"""Who could not log in at the old server can't after an import, and the report says so."""

import contextlib

import pytest

from mk import Account, AuthFailed, to_str
from support.convert import DOMAIN, MONGOOSEIM, ROOMS, MySql, PgSql, database  # noqa: F401
from support.convert_dump import dump, jid, leaf, passwd, xmlel
from support.portable import HEAD, rows

SUSPENDED = ("suspensions", "stored")
BAN = "jabber:ejabberd:banned"


@pytest.fixture
def server(make_server):
    return make_server(ROOMS)


@pytest.fixture
def gets_in(server, connect):
    def gets_in(user, password="secret", at=server):
        try:
            connect(Account(user, DOMAIN, password), server=at).close()
        except AuthFailed:
            return False
        return True
    return gets_in


def suspended(server):
    return {r["jid"].split("@")[0]: r["reason"] for r in server.ctl_json("account", "suspended")}


def prosody(folder, **accounts):
    (folder / DOMAIN / "accounts").mkdir(parents=True, exist_ok=True)
    for user, table in accounts.items():
        (folder / DOMAIN / "accounts" / (user + ".dat")).write_text("return { %s };" % table)
    return folder


def document(path, users):
    path.write_text("%s<host jid='%s'>%s</host></server-data>" % (HEAD, DOMAIN, users))
    return path


def test_disabled_at_prosody(server, gets_in, tmp_path):
    folder = prosody(tmp_path / "data", ann='password = "secret", disabled = false',
                     bo='password = "secret", disabled = true, disabled_meta = { reason = "spam" }')
    assert rows(server.ctl_json("import", folder, "--dry-run"))["suspensions", "would be stored"] == 1
    assert suspended(server) == {}
    assert rows(server.ctl_json("import", folder))[SUSPENDED] == 1
    assert (gets_in("ann"), gets_in("bo"), suspended(server)) == (True, False, {"bo": "spam"})
    server.ctl("account", "resume", "bo@" + DOMAIN)
    assert gets_in("bo")
    prosody(folder, ann='password = "secret", disabled = true')
    server.ctl("import", folder, "ann@" + DOMAIN, "--update")
    assert (gets_in("ann"), gets_in("bo")) == (False, True)


def test_banned_at_ejabberd(server, gets_in, connect, tmp_path):
    """Older versions replace the password. Newer ones keep it, and note the ban in private storage."""
    def ban(user, *children):
        return "{private_storage,%s,%s}" % (jid(user, DOMAIN, BAN), xmlel("banned", *children, xmlns=BAN))
    replaced = "BANNED_ACCOUNT--20240102T03:04:05--123--flood"
    (tmp_path / "dump").write_bytes(dump(
        passwd("ann"), ban("ann"), passwd("cy", '<<"%s">>' % replaced),
        passwd("bo"), ban("bo", leaf("reason", "spam"), leaf("bandate", "2025-01-01T00:00:00Z"))))
    assert rows(server.ctl_json("import", tmp_path / "dump"))[SUSPENDED] == 2
    assert (gets_in("ann"), gets_in("bo"), suspended(server)) == (True, False, {"bo": "spam", "cy": "flood"})
    for user in "bo", "cy":
        server.ctl("account", "resume", user + "@" + DOMAIN)
    assert not gets_in("cy", replaced)
    bo = connect(Account("bo", DOMAIN, "secret"), server=server)
    assert "spam" not in to_str(bo.iq("get", "<query xmlns='jabber:iq:private'><banned xmlns='%s'/></query>"
                                      % BAN))


@pytest.mark.outside("starts MariaDB")
def test_on_the_blocklist_of_mongooseim(database, server, gets_in):  # noqa: F811
    database.run_sql(MONGOOSEIM.replace("BYTES", "bytea" if database.schema == "pg.sql" else "blob") + """
        CREATE TABLE blocklist (luser varchar(250), lserver varchar(250), reason text);
        INSERT INTO users (server, username, password) VALUES ('{0}', 'ann', 'secret'),
          ('{0}', 'bo', 'secret'), ('{0}', 'cy', 'secret');
        INSERT INTO blocklist VALUES ('bo', '{0}', 'spam'), ('cy', '{0}', NULL);""".format(DOMAIN))
    assert rows(server.ctl_json("import", database.address()))[SUSPENDED] == 2
    assert [gets_in(user) for user in ("ann", "bo", "cy")] == [True, False, False]


def test_a_table_that_the_role_may_not_read(server, gets_in):
    with contextlib.closing(PgSql()) as db:
        db.run_sql(MONGOOSEIM.replace("BYTES", "bytea") + """
            CREATE ROLE reader LOGIN; GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader;
            CREATE TABLE blocklist (luser varchar(250), lserver varchar(250), reason text);
            CREATE TABLE payroll (amount int);
            INSERT INTO users (server, username, password) VALUES ('{0}', 'ann', 'secret'),
              ('{0}', 'bo', 'secret');
            INSERT INTO blocklist VALUES ('bo', '{0}', 'spam');""".format(DOMAIN))
        source = db.address().replace("user=test", "user=reader")
        refused = server.ctl("import", source, check=False)
        assert refused.returncode == 1 and "blocklist" in refused.stderr
        assert not gets_in("bo")
        # Another program's table does not matter.
        db.run_sql("GRANT SELECT ON blocklist TO reader")
        assert rows(server.ctl_json("import", source))[SUSPENDED] == 1
        assert (gets_in("ann"), gets_in("bo")) == (True, False)


@pytest.mark.outside("starts MariaDB")
def test_a_user_of_mariadb_who_sees_only_some_tables(server, gets_in):
    with contextlib.closing(MySql()) as db:
        db.run_sql(MONGOOSEIM.replace("BYTES", "blob") + """
            CREATE TABLE blocklist (luser varchar(250), lserver varchar(250), reason text);
            INSERT INTO users (server, username, password) VALUES ('{0}', 'ann', 'secret'),
              ('{0}', 'bo', 'secret');
            INSERT INTO blocklist VALUES ('bo', '{0}', 'spam');
            CREATE USER reader@localhost; GRANT SELECT ON users TO reader@localhost;""".format(DOMAIN))
        source = db.address().replace("root@", "reader@")
        refused = server.ctl("import", source, check=False)
        assert refused.returncode == 1 and "SELECT on the whole database" in refused.stderr
        assert not gets_in("bo")
        db.run_sql("GRANT SELECT ON other.* TO reader@localhost")
        assert rows(server.ctl_json("import", source))[SUSPENDED] == 1
        assert (gets_in("ann"), gets_in("bo")) == (True, False)


@pytest.mark.parametrize("command", [["import"], ["account", "import"]])
def test_a_name_in_place_of_the_password(server, gets_in, tmp_path, command):
    """Openfire writes it for each account whose password it can't tell."""
    path = document(tmp_path / "users.xml", "<user name='admin' password='admin'/>"
                    "<user name='ann' password='secret'/>")
    told = rows(server.ctl_json(*command, path))
    assert [n for (what, result), n in told.items() if "account's name" in result] == [1]
    assert (gets_in("admin", "admin"), gets_in("ann")) == (False, True)


def test_a_name_that_is_known_to_be_the_password(server, gets_in, tmp_path):
    server.ctl("import", prosody(tmp_path / "data", ann='password = "ann"'))
    assert gets_in("ann", "ann")


def test_an_export_has_the_suspension(server, make_server, gets_in, tmp_path):
    server.account("bo", DOMAIN, "secret")
    server.ctl("account", "suspend", "bo@" + DOMAIN, "spam & <more>")
    server.ctl("account", "export", tmp_path / "all.xml")
    other = make_server(ROOMS)
    other.ctl("import", tmp_path / "all.xml")
    assert (gets_in("bo", at=other), suspended(other)) == (False, {"bo": "spam & <more>"})

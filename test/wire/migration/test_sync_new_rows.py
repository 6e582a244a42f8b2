"""`import --sync` and `import verify --quick` read only the new rows of the archives in an SQL database."""

import json
import os
import re
import subprocess
import time

import pytest

from mk import Account, postgres
from mk.backends import until
from support.convert import DOMAIN, EJABBERD_SQL, GARDEN, MONGOOSEIM, ROOMS, MySql, PgSql
from support.mam import query, rsm
from support.portable import rows

pytestmark = [pytest.mark.outside("starts PostgreSQL and MariaDB"),
              pytest.mark.real_time("marks depend on the converter's clock")]

JULIET = Account("juliet", DOMAIN, "secret")
HOUR, NOW = 3600, int(time.time())
OLD = NOW - 20 * 24 * HOUR
STORED = "archived messages", "stored"
TOMBSTONE = "<retracted xmlns='urn:xmpp:message-retract:0'/>"


@pytest.fixture(autouse=True)
def plain_psql(monkeypatch):
    """Debian's wrapper takes longer to start than most queries."""
    monkeypatch.setenv("PATH", "%s:%s" % (postgres.programs(), os.environ["PATH"]))


@pytest.fixture(scope="module")
def empty():
    """empty(kind): a database server of that kind, without tables."""
    started = {}

    def get(kind):
        if kind not in started:
            started[kind] = kind()
        started[kind].sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public" if kind is PgSql
                          else "DROP DATABASE IF EXISTS other")
        return started[kind]
    yield get
    for db in started.values():
        db.close()


@pytest.fixture(params=[PgSql, MySql], ids=["pgsql", "mariadb"])
def db(request, empty):
    return empty(request.param)


@pytest.fixture
def server(make_server):
    return make_server(ROOMS)


def said(text):
    return "<body>%s</body>" % text


def stanza(inside, kind="chat"):
    return '<message from="romeo@%s/r" type="%s">%s</message>' % (DOMAIN, kind, inside.replace("'", '"'))


class Source:
    """Juliet's archive is that of the owner "juliet", and the room's that of "garden"."""

    def __init__(self, db, server):
        self.db, self.server = db, server

    def run(self, *words):
        return rows(self.server.ctl_json("import", self.db.address(), *words))

    def sync(self, *words):
        return self.run(*words, "--sync").get(STORED, 0)

    def verify(self, *words):
        """The number of messages that were compared, and of those that differ."""
        found = json.loads(self.server.ctl("import", "verify", self.db.address(), *words, "--json",
                                           check=False).stdout)
        return tuple(sum(r["count"] for r in found if r["what"] == STORED[0] and r["result"] in results)
                     for results in (["compared"], ["missing", "different"]))

    def add(self, owner, *messages):
        """messages: pairs of a time and the content"""
        for k in range(0, len(messages), 200):
            self.db.run_sql("INSERT INTO %s VALUES %s" % (
                self.into(owner), ",".join(self.row(owner, *m) for m in messages[k:k + 200])))


class MongooseIM(Source):
    IDS = {"juliet": 1, "garden": 2, "romeo": 3, "nobody": 4}

    def create(self):
        self.db.run_sql(MONGOOSEIM.replace("BYTES", "bytea" if isinstance(self.db, PgSql) else "blob") + """
ALTER TABLE mam_message ADD origin_id varchar(250), ADD PRIMARY KEY (user_id, id);
ALTER TABLE mam_muc_message ADD origin_id varchar(250), ADD PRIMARY KEY (room_id, id);
ALTER TABLE mam_server_user ADD PRIMARY KEY (id);
CREATE INDEX by_origin ON mam_message (user_id, remote_bare_jid, origin_id);
INSERT INTO users VALUES ('{d}', 'juliet', 'secret', NULL), ('{d}', 'romeo', 'secret', NULL);
INSERT INTO mam_server_user VALUES (1, '{d}', 'juliet'), (2, 'conference.{d}', 'garden'), (3, '{d}', 'romeo'),
  (4, '{d}', 'nobody');
INSERT INTO muc_rooms VALUES (1, 'conference.{d}', 'garden', '{{"subject": "Roses"}}');
INSERT INTO muc_room_aff VALUES (1, 'juliet', '{d}', '', 1);""".format(d=DOMAIN))
        return self

    def into(self, owner):
        return "mam_muc_message" if owner == "garden" else "mam_message"

    def packet(self, inside):
        return self.db.bytes % stanza(inside).encode().hex()

    def row(self, owner, seconds, inside, origin="none"):
        shape = "(%d, %d, 3, 'Ro', %s, %s)" if owner == "garden" else (
            "(%d, %d, 'romeo/r', 'romeo', 'r', 'I', %s, false, %s)")
        return shape % (seconds * 10 ** 6 << 8, self.IDS[owner], self.packet(inside),
                        "'%s'" % origin.replace("'", "''"))

    def replace(self, owner, seconds, inside):
        self.db.run_sql("UPDATE %s SET message = %s WHERE id = %d" % (
            self.into(owner), self.packet(inside), seconds * 10 ** 6 << 8))


class Ejabberd(Source):
    def create(self):
        with open(os.path.join(EJABBERD_SQL, self.db.schema.replace(".sql", ".new.sql"))) as f:
            self.db.run_sql(f.read())
        self.db.run_sql("""
INSERT INTO users (username, server_host, password)
  VALUES ('juliet', '{d}', 'secret'), ('romeo', '{d}', 'secret');
INSERT INTO muc_room (name, host, server_host, opts) VALUES ('garden', 'conference.{d}', '{d}',
  '[{{mam,true}},{{affiliations,[{{{{<<"juliet">>,<<"{d}">>,<<>>}},owner}}]}}]');""".format(d=DOMAIN))
        return self

    def into(self, owner):
        return "archive (username, server_host, timestamp, peer, bare_peer, nick, xml)"

    def row(self, owner, seconds, inside):
        return "('%s', '%s', %d, 'romeo@%s/r', 'romeo@%s', 'Ro', '%s')" % (
            GARDEN.jid if owner == "garden" else owner, DOMAIN, seconds * 10 ** 6, DOMAIN, DOMAIN,
            stanza(inside))


class Prosody(Source):
    def create(self):
        self.n = 0
        self.db.run_sql("""
CREATE TABLE prosody ("host" TEXT, "user" TEXT, "store" TEXT, "key" TEXT, "type" TEXT, "value" TEXT);
CREATE TABLE prosodyarchive ("sort_id" INTEGER, "host" VARCHAR(99), "user" VARCHAR(99), "store" VARCHAR(99),
  "key" VARCHAR(99), "when" INTEGER, "with" TEXT, "type" TEXT, "value" TEXT);
CREATE INDEX by_time ON prosodyarchive ("host", "user", "store", "when");
CREATE INDEX by_key ON prosodyarchive ("host", "user", "store", "key");
INSERT INTO prosody VALUES ('{d}', 'juliet', 'accounts', 'password', 'string', 'secret'),
  ('{d}', 'romeo', 'accounts', 'password', 'string', 'secret'),
  ('conference.{d}', 'garden', 'config', '_jid', 'string', 'garden@conference.{d}'),
  ('conference.{d}', 'garden', 'config', '_data', 'json', '{{"persistent": true, "archiving": true}}'),
  ('conference.{d}', 'garden', 'config', 'juliet@{d}', 'string', 'owner');
INSERT INTO prosodyarchive VALUES (0, '{d}', 'romeo', 'offline', 'w', {t}, '', 'xml', '{m}');
""".format(d=DOMAIN, t=OLD, m=stanza(said("waits"))))
        return self

    def into(self, owner):
        return "prosodyarchive"

    def value(self, owner, inside):
        return stanza(inside, "groupchat").replace("romeo@" + DOMAIN, GARDEN.jid) if owner == "garden" else (
            stanza(inside))

    def row(self, owner, seconds, inside):
        self.n += 1
        host, store = ("conference." + DOMAIN, "muc_log") if owner == "garden" else (DOMAIN, "archive")
        return "(%d, '%s', '%s', '%s', 'k%d', %d, '', 'xml', '%s')" % (
            self.n, host, owner, store, seconds, seconds, self.value(owner, inside))

    def replace(self, owner, seconds, inside):
        self.db.run_sql("UPDATE prosodyarchive SET value = '%s' WHERE \"when\" = %d" % (
            self.value(owner, inside), seconds))


def series(first, n):
    return [(first + 60 * k, said("m%d" % k)) for k in range(n)]


def rows_read(db):
    if isinstance(db, MySql):
        return sum(map(int, re.findall(r"_(?:next|prev)\|(\d+)", db.sql(
            "SHOW GLOBAL STATUS LIKE 'Handler_read%'"))))
    until(lambda: db.sql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'psql'") == "0")
    return int(db.sql("SELECT (SELECT sum(seq_tup_read) FROM pg_stat_user_tables) + "
                      "(SELECT sum(idx_tup_read) FROM pg_stat_user_indexes)"))


def bodies(connect, server, owner="juliet"):
    c = connect(JULIET, server=server, presence="")
    return query(c, rsm(50), **({"to": GARDEN.jid} if owner == "garden" else {})).bodies


@pytest.mark.parametrize("kind", [MongooseIM, Ejabberd, Prosody])
def test_only_new_rows_are_read(db, server, kind):
    """Also not those of an archive without news, nor of one whose account is gone."""
    s = kind(db, server).create()
    for owner in "juliet", "garden", "romeo":
        s.add(owner, *series(OLD, 1000))
    s.add("nobody", *series(OLD, 3 if kind is Prosody else 1000))
    tables = {s.into(owner).split()[0] for owner in ("juliet", "garden")}
    db.run_sql(("ANALYZE " if isinstance(db, PgSql) else "ANALYZE TABLE ") + ", ".join(tables))
    assert s.run()[STORED] == 3000
    for owner in "juliet", "garden":
        s.add(owner, *series(NOW - 5 * HOUR, 3), (NOW - 60, said("recent")))
    before = rows_read(db)
    assert s.verify("--quick") == (2 + 8, 8)
    assert s.run("--sync", "--dry-run")[STORED[0], "would be stored"] == 8
    assert s.sync() == 8
    assert s.verify("--quick") == (2 + 2, 0)
    # MariaDB also counts the rows of its catalog, in each of the four runs.
    read = rows_read(db) - before
    assert read < (1000 if isinstance(db, PgSql) else 4000)
    assert s.verify() == (3008, 0)


def test_rows_out_of_order(empty, server, connect):
    """A row that is written late, a clock that was ahead, and one that is behind by more than the margin."""
    s = MongooseIM(empty(PgSql), server).create()
    s.add("juliet", (OLD, said("old")), (NOW - 60, said("recent")), (NOW + 50 * HOUR, said("future")))
    s.run()
    s.add("juliet", (NOW - HOUR // 2, said("late")), (NOW, said("now")), (OLD - HOUR, said("past")))
    assert s.sync() == 2
    assert s.verify() == (6, 1)
    assert s.sync("--full") == 1
    assert bodies(connect, server) == ["past", "old", "late", "recent", "now", "future"]


@pytest.mark.parametrize("owner", ["juliet", "garden"])
def test_old_messages_are_retracted(db, server, connect, owner):
    """By an origin id, which a user chooses, and by the id in the archive. The third is the marked one."""
    def retraction(id_, xmlns="urn:xmpp:message-retract:0"):
        return "<apply-to xmlns='urn:xmpp:fasten:0' id='%s'><retract xmlns='%s'/></apply-to>" % (id_, xmlns)
    s, key = MongooseIM(db, server).create(), (OLD + 1) * 10 ** 6 << 8
    s.add(owner, (OLD, said("a"), "') OR (\u00e4 = 1"), (OLD + 1, said("b")), (OLD + 2, said("c")),
          (OLD + 3, said("d"), "last"))
    s.run()
    for k in 0, 1, 3:
        s.replace(owner, OLD + k, TOMBSTONE)
    base32 = "".join("0123456789ABCDEFGHIJKLMNOPQRSTUV"[key >> k & 31] for k in range(55, -1, -5))
    s.add(owner, (NOW - 3 * HOUR, retraction("&apos;) OR (\u00e4 = 1")), (NOW - 2 * HOUR, retraction("last")),
          (NOW, retraction(base32, "urn:esl:message-retract-by-stanza-id:0")))
    assert s.verify("--quick") == (6, 6)
    assert s.sync() == 6
    assert bodies(connect, server, owner) == [None, None, "c", None, None, None, None]
    assert s.verify() == (7, 0)


def test_an_old_message_of_prosody_is_moderated(db, server, connect):
    s = Prosody(db, server).create()
    s.add("garden", *series(OLD, 3))
    s.run()
    s.replace("garden", OLD, TOMBSTONE)
    s.add("garden", (NOW, "<apply-to xmlns='urn:xmpp:fasten:0' id='k%d'/>" % OLD))
    assert s.sync() == 2
    assert bodies(connect, server, "garden") == [None, "m1", "m2", None]
    assert s.run("--sync") == {("accounts", "unchanged"): 2, ("rooms", "unchanged"): 1}


def test_ejabberd_deletes_what_is_retracted(empty, server, connect):
    """Versions that do so have the column origin_id."""
    s = Ejabberd(empty(PgSql), server).create()
    s.add("juliet", *series(OLD, 2))
    s.db.run_sql("ALTER TABLE archive ADD IF NOT EXISTS origin_id text; "
                 "UPDATE archive SET xml = replace(xml, '<message', '<message id=\"' || id || '\"')")
    s.run()
    s.db.run_sql("DELETE FROM archive WHERE id = 1")
    s.add("juliet", (NOW, "<retract xmlns='urn:xmpp:message-retract:1' id='1'/>"))
    assert s.sync() == 1
    assert bodies(connect, server) == [None, "m1", None]


@pytest.fixture
def imported(empty, make_server):
    """A MongooseIM on PostgreSQL, whose archives have three messages each."""
    s = MongooseIM(empty(PgSql), make_server(ROOMS)).create()
    for owner in "juliet", "garden", "romeo":
        s.add(owner, *series(OLD, 3))
    assert s.run()[STORED] == 9
    return s


def test_an_archive_without_its_marked_row_is_read_again(imported):
    """The source was restored from a backup, and has gone on with a clock that is behind."""
    imported.db.run_sql("DELETE FROM mam_message WHERE user_id = 1 AND id > %d" % (OLD * 10 ** 6 << 8))
    imported.add("juliet", (OLD + 1, said("behind")))
    assert imported.sync("--accept", "older-source") == 1
    imported.db.run_sql("DELETE FROM mam_message WHERE user_id = 1")
    imported.add("juliet", (OLD - 1, said("before")), (NOW, said("after")))
    assert imported.sync() == 2


def test_what_was_removed_here_comes_again_whole(imported):
    imported.server.ctl("account", "unregister", JULIET.jid)
    imported.server.ctl("muc", "destroy", GARDEN.jid)
    assert imported.sync() == 0
    imported.run()
    assert imported.verify() == (9, 0)


def test_a_restored_server_gets_what_it_has_lost(imported, tmp_path):
    imported.server.ctl("backup", tmp_path / "backup")
    imported.add("juliet", *series(OLD + HOUR, 2))
    assert imported.sync() == 2
    imported.server.ctl("restore", tmp_path / "backup", "--force", "--rows-only")
    assert imported.sync() == 2


def test_an_interrupted_sync_moves_no_mark(imported, tmp_path, monkeypatch):
    """The connection to the database breaks within an archive."""
    imported.add("juliet", *series(OLD + HOUR, 1500))
    (tmp_path / "psql").write_text("""#!/bin/sh
PATH=${PATH#*:}
# The session that shares its snapshot has to answer before its input ends.
[ -e %s/snapshot ] || case "$*" in *COPY*) ;; *) touch %s/snapshot; exec psql "$@";; esac
psql "$@" > %s/$$ || exit
if [ -e %s/again ] && [ $(wc -l < %s/$$) -gt 1400 ]; then head -1400 %s/$$; exit 1; fi
[ $(wc -l < %s/$$) -gt 1400 ] && touch %s/again
exec cat %s/$$
""".replace("%s", str(tmp_path)))
    (tmp_path / "psql").chmod(0o755)
    with monkeypatch.context() as m:
        m.setenv("PATH", "%s:%s" % (tmp_path, os.environ["PATH"]))
        assert imported.server.ctl("import", imported.db.address(), "--sync", check=False).returncode == 1
    assert imported.sync() > 0
    assert imported.verify() == (1509, 0)


def test_an_archive_that_no_plugin_took_gets_no_mark(imported, make_server):
    plugins = ROOMS["host_types"]["people"]["plugins"]
    t = imported.server = make_server({"host_types": {"people": {"plugins": dict(plugins, mam=False)}}})
    assert STORED not in imported.run()
    t.config["host_types"]["people"]["plugins"]["mam"] = {}
    t.write_config()
    t.ctl("reload")
    assert imported.sync() == 9


def test_each_source_has_its_own_marks(imported):
    """The other database has a row of the marked time too."""
    first = imported.db.address()
    imported.db.sql("CREATE DATABASE second TEMPLATE postgres")
    subprocess.run(["psql", "-qX", first.replace("/postgres?", "/second?"), "-c",
                    "INSERT INTO mam_message VALUES " + imported.row("juliet", OLD + 1, said("other"))],
                   check=True)
    assert rows(imported.server.ctl_json("import", first.replace("/postgres?", "/second?"), "--sync",
                                         "--accept", "other-source"))[STORED] == 1
    assert imported.verify("--quick") == (3, 0)


def test_an_import_without_marks_is_read_once_more(imported, make_server, tmp_path):
    """As one that an earlier version has made."""
    t = imported.server = make_server(ROOMS)
    (tmp_path / "site.xml").write_bytes(subprocess.run(
        [os.path.join(t.build, "meerkat-convert"), imported.db.address()], stdout=subprocess.PIPE).stdout)
    t.ctl("account", "import", tmp_path / "site.xml")
    assert imported.verify("--quick") == (9, 0)
    assert imported.sync() == 0
    assert imported.verify("--quick") == (0, 0)


def test_expired_messages_stay_away(imported):
    """A sync that has not seen them still knows that they were imported."""
    t = imported.server
    t.config["host_types"]["people"]["plugins"]["mam"] = {"retention": "1d"}
    t.write_config()
    t.ctl("reload")
    assert imported.sync("--full") == 0
    t.ctl("retention", "apply")
    until(lambda: imported.verify() == (9, 9))
    assert imported.sync() == imported.sync("--full") == 0


def test_an_import_tells_the_time_left(imported, tmp_path, monkeypatch):
    """The database gives its rows slowly."""
    imported.add("juliet", *series(OLD + HOUR, 4000))
    (tmp_path / "psql").write_text("""#!/bin/sh
PATH=${PATH#*:}
psql "$@" | awk 'NR % 1000 == 0 { fflush(); system("sleep 0.6") } { print }'
""")
    (tmp_path / "psql").chmod(0o755)
    monkeypatch.setenv("PATH", "%s:%s" % (tmp_path, os.environ["PATH"]))
    told = imported.server.ctl("import", imported.db.address(), "--update", "--progress", "1").stderr
    assert re.search(r"after \d+ s; \d+%, about \d+ s left", told), told

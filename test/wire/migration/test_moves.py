"""One lived-in site after each kind of move. What stays behind is named, and nothing closed has opened."""

import contextlib
import os
import shutil
import sqlite3
import re
import subprocess
import sys

import pytest

from mk import certs, others
from mk.backends import until
from mk.muc import Room
from mk.server import Ports
from support.convert import EJABBERD_SQL, NO_DNS, MySql, PgSql
from support.lived_in import ANNA, CARL, DOMAIN, DORA, LEAVER, USERS, Site
from support.openfire import OPENFIRE, Openfire, command
from support.portable import rows
from support.upload import with_upload

EXPORT_TO = os.path.join(os.path.dirname(__file__), "../../../etc/meerkat-export-to")
outside = pytest.mark.outside("starts another XMPP server")
needs_prosody = pytest.mark.skipif(not others.PROSODY, reason="no prosody, or no unshare")
needs_ejabberd = pytest.mark.skipif(not others.EJABBERD, reason="no ejabberd, or no unshare")


@pytest.fixture
def start(tmp_path):
    """start(): a running Meerkat. start(kind): another server, which does not run yet."""
    def make(kind=None):
        if kind is None:
            return stack.enter_context(contextlib.closing(with_upload())).start()
        certs.make(str(tmp_path), DOMAIN)
        s = kind(DOMAIN, "127.0.0.1", str(tmp_path), str(tmp_path / "fullchain.pem"))
        if kind is not Openfire:
            s.http, lock = Ports.take()
            s.locks.append(lock)
        return stack.enter_context(contextlib.closing(s))
    with contextlib.ExitStack() as stack:
        yield make


def stop(other):
    other.process.terminate()
    other.process.wait(60)


def bring(new, *source):
    """Returns what the converter has said. The server takes all of it."""
    done = new.ctl("import", *source)
    assert [line for line in done.stdout.splitlines() if "left out" in line and "no option" not in line
            and LEAVER not in line] == []
    new.ctl("import", "verify", *source)
    return done.stderr


@pytest.fixture
def exported(start, connect, tmp_path):
    old, site = start(), Site(connect)
    for user in USERS:
        old.account(user, DOMAIN, "secret")
    old.ctl("account", "suspend", LEAVER)
    old.ctl("group", "create", DOMAIN, "Staff")
    for member in CARL, DORA:
        old.ctl("group", "add", DOMAIN, "Staff", member)
    site.fill(old)
    assert rows(old.ctl_json("account", "export", tmp_path / "all.xml", DOMAIN)) == {
        ("accounts", "written"): 6, ("rooms", "written"): 3}
    return site


def test_meerkat_to_meerkat(exported, start, tmp_path):
    exported.check(exported.server)
    new = start()
    assert "left out" not in bring(new, tmp_path / "all.xml")
    assert {result for _, result in rows(new.ctl_json("import", tmp_path / "all.xml", "--sync"))} == {
        "unchanged"}
    exported.check(new)


def export_to(kind, folder):
    done = subprocess.run([sys.executable, EXPORT_TO, kind, folder / "all.xml", folder / "out"],
                          capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    for what in "uploaded files", "nodes of the PubSub service", "suspended":
        assert re.search("(?m)^left out: .*" + what, done.stderr)
    assert "converted: 2 memberships in shared groups" in done.stderr
    return done.stderr


@pytest.mark.parametrize("kind", ["prosody", "ejabberd"])
def test_the_report_tells_what_is_converted_from_what_is_left_out(exported, tmp_path, kind):
    assert not re.search("(?m)^left out: .*memberships", export_to(kind, tmp_path))


def test_members_come_from_groups_and_need_the_password(start, connect, tmp_path):
    old = start()
    anna, bert, carl = (old.account(user, DOMAIN, "secret") for user in USERS[:3])
    room, owner = Room("club@conference." + DOMAIN), connect(anna, server=old)
    room.create(owner, "anna", persistentroom=1, membersonly=1, passwordprotectedroom=1, roomsecret="old")
    room.set(owner, jid=bert.jid, affiliation="member")
    room.configure(owner, roomsecret="new", enablearchiving=1)
    old.ctl("group", "create", DOMAIN, "all", "--everybody")
    old.ctl("group", "create", DOMAIN, "club")
    old.ctl("group", "add", DOMAIN, "club", room.jid)
    old.ctl("group", "add", DOMAIN, "club", carl.jid)
    for stamp in "", "stamp='2026-12-31T23:59:00z'", "stamp='2026-12-31 23:59:00 +0000 UTC'":
        owner.message(bert.jid, "waits", more="<delay xmlns='urn:xmpp:delay' %s/>" % stamp)
    owner.settle(bert.jid)
    old.ctl("account", "export", tmp_path / "all.xml", DOMAIN)
    done = subprocess.run([sys.executable, EXPORT_TO, "prosody", tmp_path / "all.xml", tmp_path / "out"],
                          capture_output=True, text=True)
    assert done.returncode == 0 and "1 members who lack their room's password" in done.stderr, done.stderr
    assert re.findall(r"(?m)^(.*): (\d+) memberships in shared groups", done.stderr) == [("converted", "5")]
    config, = (path.read_text() for path in tmp_path.glob("out/*/config/club.dat"))
    assert '["%s"]="member"' % carl.jid in config and bert.jid not in config
    roster, = (path.read_text() for path in tmp_path.glob("out/*/roster/%s.dat" % anna.user))
    assert roster.count('["subscription"]="both"') == 2


@pytest.mark.parametrize("kind", ["prosody", "ejabberd"])
def test_odd_namespaces_of_one_message_do_not_stop_the_conversion(start, connect, tmp_path, kind):
    old, odd = start(), ["${namespace}", "}", "a b", "{"]
    sender, recipient = connect(old.account(), server=old), old.account().jid
    sender.message(recipient, "waits", more="".join("<build xmlns='%s'/>" % ns for ns in odd))
    sender.settle(recipient)
    old.ctl("account", "export", tmp_path / "all.xml")
    subprocess.run([sys.executable, EXPORT_TO, kind, tmp_path / "all.xml", tmp_path / "out"], check=True)
    files = [tmp_path / "out"] if kind == "ejabberd" else (tmp_path / "out").rglob("*.list")
    result = "".join(path.read_text() for path in files)
    assert [ns for ns in odd if '"%s"' % ns not in result] == []


class Prosody(others.Prosody):
    def configure(self, dns):
        self.auth, self.modules = "internal_hashed", ["pep", "private", "vcard", "blocklist", "bookmarks"]
        self.settings += 'http_interfaces = { "127.0.0.1" }\nhttps_ports = { }\n'
        self.settings += "http_ports = { %d }" % self.http
        if "groups_file" in self.settings:
            self.modules.append("groups")
        super().configure(dns)
        with open(self.path("prosody.cfg.lua"), "a") as f:
            f.write('Component "pubsub.%s" "pubsub"\nadmins = { "%s" }\n' % (DOMAIN, ANNA)
                    + 'Component "upload.%s" "http_file_share"\n' % DOMAIN)


@outside
@needs_prosody
def test_meerkat_to_prosody(exported, start, tmp_path):
    export_to("prosody", tmp_path)
    new = start(Prosody)
    shutil.copytree(tmp_path / "out", new.folder, dirs_exist_ok=True)
    exported.check(new.start(NO_DNS), stays_behind=["files", "nodes"])


@outside
@needs_prosody
def test_prosody_to_meerkat(start, connect):
    old, new, site = start(Prosody), start(), Site(connect, lacks=["locks"])
    old.settings = 'groups_file = "%s"\n' % old.write("groups", "[Staff]\n%s\n%s\n" % (CARL, DORA))
    for user in USERS:
        old.account(user)
    site.fill(old.start(NO_DNS))
    stop(old)
    bring(new, old.folder, "--groups", old.path("groups"))
    site.check(new)


class Ejabberd(others.Ejabberd):
    settings = ""
    archive = auth = "mnesia"

    def start(self, dns):
        self.modules = [
            "mod_offline", "mod_vcard", "mod_private", "mod_privacy", "mod_blocking", "mod_caps", "mod_last",
            "mod_shared_roster", "mod_pubsub: { plugins: [flat, pep] }",
            'mod_http_upload: { access: all, docroot: "%s", put_url: "http://@HOST@:%d/upload" }'
            % (self.path("docroot"), self.http)]
        self.write("log", "")
        return super().start(dns)

    def write(self, name, text):
        if name == "ejabberd.yml":
            text = "auth_password_format: scram\n" + self.settings + text.replace(
                "listen:\n", "listen:\n  - { port: %d, ip: 127.0.0.1, module: ejabberd_http, "
                "request_handlers: { /upload: mod_http_upload } }\n" % self.http).replace(
                "default: always", "default: always, db_type: " + self.archive).replace(
                "auth_method: internal", "auth_method: " + self.auth)
        return super().write(name, text)


@outside
@pytest.mark.heavy
@needs_ejabberd
def test_meerkat_to_ejabberd(exported, start, tmp_path):
    assert "personal nodes" in export_to("ejabberd", tmp_path)
    new = start(Ejabberd)
    new.setup = '{ok, _} = ejabberd_admin:load_mnesia("%s"),' % (tmp_path / "out")     # ejabberdctl load
    stop(new.start(NO_DNS))
    new.setup = ""
    exported.check(new.start(NO_DNS), stays_behind=["files", "nodes", "personal nodes", "archive: ids",
                                                    "room archive: ids"])


@outside
@pytest.mark.heavy
@needs_ejabberd
@pytest.mark.parametrize("in_sqlite", ["nothing", "archive", "all"])
def test_ejabberd_to_meerkat(start, connect, in_sqlite):
    old, new, site = start(Ejabberd), start(), Site(connect)
    database, uploads = old.path("ejabberd.db"), ("--uploads", old.path("docroot"))
    if in_sqlite != "nothing":
        with contextlib.closing(sqlite3.connect(database)) as db, open(EJABBERD_SQL + "/lite.sql") as schema:
            db.executescript("PRAGMA synchronous = OFF;" + schema.read())
        old.archive, old.settings = "sql", "sql_type: sqlite\nsql_database: %s\n" % database
    if in_sqlite == "all":
        old.auth, old.settings = "sql", old.settings + "default_db: sql\n"
    old.users = USERS
    old.setup = """H = <<"%s">>, G = <<"Staff">>, mod_admin_extra:ban_account(<<"leaver">>, H, <<"left">>),
        mod_shared_roster:create_group(H, G, [{label, G}, {displayed_groups, [G]}]),
        [mod_shared_roster:add_user_to_group(H, {U, H}, G) || U <- [<<"carl">>, <<"dora">>]],""" % DOMAIN
    site.fill(old.start(NO_DNS))
    old.export()
    stop(old)
    if in_sqlite != "all":
        assert ("import that too" in bring(new, old.path("dump.txt"), *uploads)) == (in_sqlite == "archive")
    if in_sqlite != "nothing":
        bring(new, database, DOMAIN, *uploads * (in_sqlite == "all"))
    site.check(new)


@outside
@pytest.mark.heavy
@pytest.mark.skipif(not OPENFIRE, reason="no Openfire: set OPENFIRE")
@pytest.mark.parametrize("kind", [None, PgSql, MySql], ids=["embedded", "pgsql", "mariadb"])
def test_openfire_to_meerkat(start, connect, kind, tmp_path, request):
    """Its plugins for archives and uploads are not installed."""
    old, site = start(Openfire), Site(connect, lacks=["archive", "room archive", "files"])
    source, database = old.path("embedded-db"), {}
    if kind is not None:
        db = kind(tls=(str(tmp_path / "fullchain.pem"), str(tmp_path / "privkey.pem")))
        request.addfinalizer(db.close)
        if kind is MySql:
            db.run_sql("ALTER DATABASE other CHARACTER SET utf8mb4")
        driver, url, user = {PgSql: ("org.postgresql.Driver", "postgresql://127.0.0.1:%d/postgres", "test"),
                             MySql: ("com.mysql.cj.jdbc.Driver", "mysql://127.0.0.1:%d/other", "root")}[kind]
        source, database = db.address(), dict(driver=driver, serverURL="jdbc:" + url % db.port, username=user)
    old.start(USERS, **database)
    site.fill(old)
    admin = site.login("admin")
    command(admin, "disable-user", accountjids=LEAVER)
    command(admin, "add-group", group="staff", members=[CARL, DORA], showInRoster="onlyGroup",
            displayName="Staff")
    new = start()
    # The embedded database writes its log within a second, and its script when it stops.
    until(lambda: "Staff" in subprocess.run([new.build + "/meerkat-convert", source], capture_output=True,
                                            text=True).stdout, 20)
    bring(new, source)
    stop(old)
    assert "OMEMO keys" in new.ctl("import", "verify", source).stderr
    site.check(new, stays_behind=["private", "personal nodes", "nodes"])

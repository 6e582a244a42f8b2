"""Prosody's data, from its files and from its databases: what comes, and what is reported.

test_convert.py has what all servers have in common, test_convert_files.py the syntax of Prosody's files.
"""

import base64
import hashlib
import os
import sqlite3
import subprocess
import xml.etree.ElementTree as ET

import pytest

import mk
from mk import Account, certs, child, others, text
from mk.client import AuthFailed
from mk.http import Http
from mk.muc import MUC, Room, config_var, is_subject, submit
from mk.pubsub import PUBSUB, ok
from mk.server import BUILD, Ports
from support.convert import DOMAIN, NO_DNS, ROOMS, MySql, PgSql, check, check_room, live, plant
from support.convert_prosody import FILE, upload
from support.portable import rows

needs_prosody = pytest.mark.skipif(not others.PROSODY, reason="no prosody, or no unshare")

PICTURE = b"\x89PNG\r\n\x1a\n" + bytes(range(256))
ENTRY = "<entry xmlns='urn:x' xmlns:y='urn:y' y:mood='good' mood='plain' xml:lang='en'>\u00e4\t\\n</entry>"
GONE = Room("gone@conference." + DOMAIN)


def convert(*words):
    """The document, and the lines of the report."""
    p = subprocess.run([os.path.join(BUILD, "meerkat-convert"), *words], capture_output=True, text=True,
                       timeout=60)
    assert p.returncode == 0, p.stderr
    return p.stdout, {line.removeprefix("left out: ") for line in p.stderr.splitlines()}


# ---- a real Prosody --------------------------------------------------------------------------------

class Prosody(others.Prosody):
    """With a PubSub service, and uploads at a host that Meerkat does not serve."""
    auth, storage = "internal_hashed", "internal"

    def configure(self, dns):
        self.http, lock = Ports.take()
        self.locks.append(lock)
        self.settings += """
            admins = { "juliet@%s" }
            http_interfaces = { "127.0.0.1" }
            http_ports = { %d }
            https_ports = { }""" % (DOMAIN, self.http)
        super().configure(dns)
        with open(self.path("prosody.cfg.lua")) as f:
            config = f.read().replace('storage = "internal"', 'storage = "%s"' % self.storage)
        self.write("prosody.cfg.lua", config + 'Component "pubsub.%s" "pubsub"\n' % DOMAIN
                   + 'Component "share.%s" "http_file_share"\n' % DOMAIN)


def publish(c, node, item, payload, to=None, options=""):
    ok(c.iq("set", "<pubsub xmlns='%s'><publish node='%s'><item id='%s'>%s</item></publish>%s</pubsub>" % (
        PUBSUB, node, item, payload, options), to=to))


def fill(s, connect):
    """Returns the URL of a file."""
    juliet, romeo = Account("juliet", DOMAIN, "secret"), Account("romeo", DOMAIN, "secret")
    for name in "juliet", "romeo", "tybalt":
        subprocess.run(["prosodyctl", "--config", s.path("prosody.cfg.lua"), "register", name, DOMAIN,
                        "secret"], check=True, capture_output=True)
    s.again()
    plant(connect, s, juliet, romeo, "enablearchiving")
    live(connect, s, juliet, romeo)
    c = connect(juliet, server=s)
    ok(c.iq("set", "<vCard xmlns='vcard-temp'><FN>Juliet Capulet</FN><PHOTO><TYPE>image/png</TYPE>"
            "<BINVAL>%s</BINVAL></PHOTO></vCard>" % base64.b64encode(PICTURE).decode()))
    ok(c.iq("set", "<pubsub xmlns='%s'><create node='news/today'/></pubsub>" % PUBSUB, to="pubsub." + DOMAIN))
    for k in "12":
        publish(c, "news/today", k, ENTRY, to="pubsub." + DOMAIN)
    GONE.send_join(c, "Ju")
    c.until(is_subject)
    for request in submit(MUC.CONFIG, {config_var("persistentroom"): 1}), "<destroy/>":
        ok(c.iq("set", "<query xmlns='%s'>%s</query>" % (MUC.OWNER, request), to=GONE.jid))
    url = upload(s, c)
    tybalt = connect(Account("tybalt", DOMAIN, "secret"), server=s)
    ok(tybalt.iq("set", "<query xmlns='jabber:iq:register'><remove/></query>"))
    c.ping()
    c.close()
    s.process.terminate()
    s.process.wait()
    return url


@pytest.fixture
def prosody(tmp_path):
    folder = str(tmp_path / "certificate")
    certs.make(folder, DOMAIN)
    s = Prosody(DOMAIN, "127.0.0.1", folder, os.path.join(folder, "fullchain.pem"))
    s.modules = "private", "vcard_legacy", "pep", "blocklist", "register", "tombstones"
    yield s
    s.close()


@pytest.fixture
def server():
    s = mk.Server(ROOMS)
    s.http = s.add_http()
    yield s.start()
    s.close()


def check_all(server, connect, url):
    juliet, romeo = Account("juliet", DOMAIN, "secret"), Account("romeo", DOMAIN, "secret")
    check(connect, server, juliet, romeo)
    check_room(connect, server, juliet, romeo)
    c = connect(romeo, server=server)
    card = ok(c.iq("get", "<vCard xmlns='vcard-temp'/>", to=juliet.jid))
    assert base64.b64decode(card.findtext(".//{*}BINVAL")) == PICTURE
    news = ok(c.iq("get", "<pubsub xmlns='%s'><items node='news/today'/></pubsub>" % PUBSUB,
                   to="pubsub." + DOMAIN))
    assert [(e.attrib, e.text) for e in news.iterfind(".//{urn:x}entry")] == [
        (ET.fromstring(ENTRY).attrib, "\u00e4\t\\n")] * 2
    assert server.ctl("muc", "info", GONE.jid, check=False).returncode != 0
    with Http(server.http) as h:
        assert h.get(url.path, host=url.netloc).body == FILE
    assert server.ctl("account", "register", "tybalt@" + DOMAIN, "other", check=False).returncode != 0


@pytest.mark.outside("starts another XMPP server")
@needs_prosody
@pytest.mark.parametrize("storage", ["internal", "sql"])
def test_a_real_prosody(prosody, server, connect, storage):
    prosody.storage = storage
    prosody.configure(NO_DNS)
    url = fill(prosody, connect)
    assert os.path.exists(prosody.path("prosody.sqlite")) == (storage == "sql")
    report = convert(prosody.folder)[1]
    assert {line for line in report if "only Prosody needs" not in line and "data folder" not in line} == {
        "1 rooms that were destroyed", "1 values of the room setting occupant_id_salt"}
    got = rows(server.ctl_json("import", prosody.folder))
    assert {k for k in got if k[1].startswith("left") and k[0] != "passwords"} == set()
    check_all(server, connect, url)


# ---- databases -------------------------------------------------------------------------------------

TABLES = """
CREATE TABLE prosody ("host" TEXT, "user" TEXT, "store" TEXT, "key" TEXT, "type" TEXT, "value" TEXT);
CREATE TABLE prosodyarchive ("sort_id" INTEGER, "host" TEXT, "user" TEXT, "store" TEXT, "key" TEXT,
  "when" INTEGER, "with" TEXT, "type" TEXT, "value" TEXT);
CREATE TABLE extra (n INTEGER);
"""
ROWS = """
INSERT INTO extra VALUES (1);
INSERT INTO prosody VALUES ('a.test', 'ann', 'accounts', 'password', 'string', 'secret'),
  ('a.test', 'ann', 'accounts', 'disabled', 'boolean', 'true'),
  ('a.test', 'ann', 'accounts', 'created', 'number', '1700000000'),
  ('a.test', 'ann', 'roster', '', 'json', '{"__hash":[false,{"version":3,"pending":{"cy@b.test":true}}]}'),
  ('a.test', 'ann', 'roster', 'bo@b.test', 'json', '{"subscription":"to","groups":{"\u00e4":true}}'),
  ('a.test', 'ann', 'roster', 'di@b.test', 'json', '{"subscr'),
  ('a.test', 'staff', 'groups', 'ann', 'boolean', 'true'),
  ('a.test', 'gone', 'vcard', 'name', 'string', 'vCard');
INSERT INTO prosodyarchive VALUES
  (10, 'a.test', 'ann', 'archive', 'id-b', 1700000000, 'bo@b.test', 'xml', '<message id="2"/>'),
  (9, 'a.test', 'ann', 'archive', 'id-a', 1700000000, 'bo@b.test', 'xml', '<message id="1"/>'),
  (11, 'share.a.test', '', 'uploads', 's', 1, 'ann@a.test', 'xml', '<request filename="a"/>');
"""


def check_rows(document, report):
    user, = ET.fromstring(document).iterfind(".//{*}user")
    assert user.attrib == {"name": "ann", "password": "secret"} and user.find("{*}suspended") is not None
    assert user.find("{*}presence").get("from") == "cy@b.test"
    assert [(i.get("jid"), i.findtext("{*}group")) for i in user.find("{jabber:iq:roster}query")] == [
        ("bo@b.test", "\u00e4")]
    assert [(r.get("id"), r.find(".//{jabber:client}message").get("id"))
            for r in user.find("{*}archive")] == [("id-a", "1"), ("id-b", "2")]
    assert report == {"1 rows of the table extra", "1 values of created in the store accounts",
                      "1 damaged rows of the store roster", "1 rows of the store groups",
                      "1 rows of the store vcard",
                      "1 uploaded files: name Prosody's data folder by --uploads"}


def write_sqlite(path, sql):
    db = sqlite3.connect(path)
    db.executescript(sql)
    db.close()


@pytest.mark.parametrize("journal", ["DELETE", "WAL"])
def test_a_file_of_sqlite(tmp_path, journal):
    """Its triggers don't run, and it stays as it is."""
    write_sqlite(tmp_path / "db", "PRAGMA journal_mode = %s;" % journal + TABLES + ROWS
                 + "CREATE TRIGGER t AFTER DELETE ON prosody BEGIN DELETE FROM prosodyarchive; END;")
    before = (tmp_path / "db").read_bytes()
    check_rows(*convert(tmp_path / "db"))
    assert (tmp_path / "db").read_bytes() == before


@pytest.mark.outside("starts MariaDB")
@pytest.mark.parametrize("kind", [PgSql, pytest.param(MySql, marks=pytest.mark.heavy)])
def test_a_database_server(kind):
    db = kind()
    try:
        db.run_sql((TABLES.replace('"', "`") if kind is MySql else TABLES) + ROWS)
        check_rows(*convert(db.address()))
    finally:
        db.close()


def write(folder, files):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(content)


ANN = {"a%2etest/accounts/ann.dat": 'return { password = "in a file" }'}


def test_files_that_the_migrator_has_left_are_not_read(tmp_path):
    write(tmp_path, {**ANN, "a%2etest/offline/ann.list": 'item({ name = "message" });'})
    write_sqlite(tmp_path / "prosody.sqlite", TABLES + ROWS)
    document, report = convert(tmp_path)
    assert "in a file" not in document and "offline-messages" not in document
    assert {"1 files of the store accounts", "1 files of the store offline"} <= report


def test_only_the_archives_are_in_the_database(tmp_path):
    write(tmp_path, ANN)
    write_sqlite(tmp_path / "prosody.sqlite", TABLES + ROWS + "DELETE FROM prosody;")
    user, = ET.fromstring(convert(tmp_path)[0]).iterfind(".//{*}user")
    assert (user.get("password"), len(user.find("{*}archive"))) == ("in a file", 2)


# ---- stores of modules that Debian's Prosody lacks -------------------------------------------------

def test_push_devices_last_activity_and_room_avatars(tmp_path):
    write(tmp_path, {
        **ANN,
        "a%2etest/cloud_notify/ann.dat": """return {
            ["p.test<old"] = { jid = "p.test", node = "old", timestamp = 1700000000 },
            ["p.test<new"] = { jid = "p.test", node = "new", timestamp = 1700000001, encryption = { k = 1 },
                options = { name = "x", attr = { xmlns = "jabber:x:data", type = "submit" },
                    { name = "field", attr = { var = "secret" }, { name = "value", "s3" } } } } }""",
        "a%2etest/lastlog2/ann.dat": """return { login = { timestamp = 1700000000 },
            logout = { timestamp = 1700000060, ip = "192.0.2.1" } }""",
        "c%2ea%2etest/config/pub.dat": """return { _jid = "pub@c.a.test", ["_x@a.test"] = "owner",
            _data = { persistent = true, mood = "good" }, ["t0ken"] = { 1 } }""",
        "c%2ea%2etest/vcard_muc/pub.dat": 'return { name = "vCard", { name = "PHOTO" } }'})
    document, report = convert(tmp_path)
    root = ET.fromstring(document)
    assert [(e.get("node"), e.findtext(".//{*}value")) for e in root.iterfind(".//{*}enable")] == [
        ("new", "s3"), ("old", None)]
    assert root.find(".//{jabber:iq:last}query").get("stamp").startswith("2023-11-14T22:14:20")
    assert root.find(".//{*}room/{vcard-temp}vCard/{*}PHOTO") is not None
    assert root.find(".//{*}item[@affiliation='owner']").get("jid") == "_x@a.test"
    assert report == {"1 values of encryption in the store cloud_notify",
                      "1 values of ip in the store lastlog2", "1 values of the room setting mood",
                      "1 values of other keys in the store config"}


# ---- its export (XEP-0227) -------------------------------------------------------------------------

def test_its_export(server, connect, tmp_path):
    """A disabled account stays so. An avatar reaches the vCard, also if its metadata stands first."""
    sha1 = hashlib.sha1(PICTURE).hexdigest()
    nodes = {"metadata": "<info id='%s' bytes='%d' type='image/png'/>" % (sha1, len(PICTURE)),
             "data": base64.b64encode(PICTURE).decode()}
    form = submit(PUBSUB + "#node_config", {"pubsub#access_model": "open"})
    (tmp_path / "all.xml").write_text(
        "<server-data xmlns='urn:xmpp:pie:0' xmlns:p='http://prosody.im/protocol/extended-xep0227'>"
        "<host jid='%s'><user name='bo' password='secret' p:disabled='true' p:created='1'/>"
        "<user name='ann' password='secret'><pubsub xmlns='%s#owner'>%s</pubsub>"
        "<pubsub xmlns='%s'>%s</pubsub></user></host></server-data>" % (
            DOMAIN, PUBSUB, "".join("<configure node='urn:xmpp:avatar:%s'>%s</configure>" % (n, form)
                                    for n in nodes),
            PUBSUB, "".join("<items node='urn:xmpp:avatar:{0}'><item id='{1}'><{0} xmlns='urn:xmpp:avatar:"
                            "{0}'>{2}</{0}></item></items>".format(n, sha1, v) for n, v in nodes.items())))
    assert "1 attributes created of accounts" in server.ctl("import", tmp_path / "all.xml").stderr
    with pytest.raises(AuthFailed):
        connect(Account("bo", DOMAIN, "secret"), server=server)
    ann = connect(Account("ann", DOMAIN, "secret"), server=server)
    card = ok(ann.iq("get", "<vCard xmlns='vcard-temp'/>"))
    assert text(child(card[0], "PHOTO", "vcard-temp"), "BINVAL", "vcard-temp") == nodes["data"]

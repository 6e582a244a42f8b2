"""`meerkatctl import`: people come from a real Prosody or ejabberd, log in with their old passwords and
find all.

The other server has stopped when its files are read. Files that no server is needed for are made here.
"""

import bz2
import gzip
import json
import lzma
import os
import re
import subprocess

import pytest

from mk import NS, Account, child, light, others, text, to_str
from mk.client import AuthFailed
from mk.muc import MUC, Room, config_var, submit
from mk.pubsub import PUBSUB, items, ok
from mk.xml import esc
import support.convert
from support.convert import (
    DOMAIN, EJABBERD_ROOM, EJABBERD_SQL, GARDEN, IN_GARDEN, MONGOOSEIM, NO_DNS, ROOMS, SAID, TIME, TUNE,
    bring, check, check_room, count, keys, live, packet, plant)
from support.mam import query
from support.portable import DOCUMENT, HEAD, PIE, rows, scram, users

# Fixtures that other files use too.
other = support.convert.other
database = support.convert.database


@pytest.fixture
def server(make_server):
    return make_server(ROOMS)


@pytest.mark.outside("starts another XMPP server")
@pytest.mark.skipif(not others.PROSODY, reason="no prosody, or no unshare")
@pytest.mark.parametrize("auth", ["internal_hashed", "internal_plain"])
def test_prosody(other, server, connect, auth):
    """Its data folder. With hashed passwords nobody knows them but their owners."""
    s, juliet, romeo = other(others.Prosody, "private", "vcard_legacy", "pep", "blocklist", "carbons")
    s.auth = auth
    s.start(NO_DNS)
    plant(connect, s, juliet, romeo, "enablearchiving")
    live(connect, s, juliet, romeo)
    s.process.terminate()
    s.process.wait()
    with open(s.path(DOMAIN.replace(".", "%2e"), "accounts", "juliet.dat")) as f:
        assert ("stored_key" in f.read()) == (auth == "internal_hashed")
    assert bring(server, s.folder)["rooms"] == 1
    check(connect, server, juliet, romeo)
    check_room(connect, server, juliet, romeo)


@pytest.mark.outside("starts another XMPP server")
@pytest.mark.skipif(not others.PROSODY or not others.MIGRATOR, reason="no prosody, or no unshare")
def test_what_prosody_exports(other, server, connect):
    """The files of prosody-migrator (XEP-0227)."""
    s, juliet, romeo = other(others.Prosody, "private", "vcard", "pep", "blocklist")
    s.auth = "internal_hashed"
    s.start(NO_DNS)
    live(connect, s, juliet, romeo)
    s.process.terminate()
    s.process.wait()
    folder = s.export()
    for who in juliet, romeo:
        got = rows(server.ctl_json("account", "import", os.path.join(folder, who.jid + ".xml")))
        assert {k[1] for k in got} == {"stored"}, got
    a = connect(juliet, server=server)
    assert a.roster()[romeo.jid].get("subscription") == "to"
    assert "Juliet Capulet" in to_str(a.iq("get", "<vCard xmlns='vcard-temp'/>"))
    assert ">Ju<" in to_str(a.iq("get", "<query xmlns='jabber:iq:private'><exodus xmlns='exodus:prefs'/>"
                                        "</query>"))
    got = ok(a.iq("get", "<pubsub xmlns='%s'><items node='%s'/></pubsub>" % (PUBSUB, TUNE)))
    assert [i[0] for i in items(got)] == ["now"]
    assert query(a).bodies == ["message %d \u00e4 <&" % k for k in range(3)] + ["waits"]
    a.send("<presence/>")
    assert a.until(lambda e: e.get("type") == "subscribe").get("from") == romeo.jid


@pytest.mark.outside("starts another XMPP server")
@pytest.mark.heavy
@pytest.mark.skipif(not others.EJABBERD, reason="no ejabberd, or no unshare")
def test_ejabberd(other, make_server, connect):
    """The files of export_piefxis: one for each domain, and one that leads to them. The file of dump has
    personal nodes, archives and rooms, too."""
    s, juliet, romeo = other(others.Ejabberd, "mod_vcard", "mod_private", "mod_privacy", "mod_blocking",
                             "mod_offline", "mod_caps", "mod_pubsub: { plugins: [flat, pep] }")
    s.start(NO_DNS)
    plant(connect, s, juliet, romeo, "mam")
    live(connect, s, juliet, romeo)
    folder = s.export()
    s.process.terminate()
    s.process.wait()
    assert len(os.listdir(folder)) == 2
    for path, rooms in (folder, 0), (s.path("dump.txt"), 1):
        server = make_server(ROOMS)
        assert bring(server, path).get("rooms", 0) == rooms
        check(connect, server, juliet, romeo, has_pep=rooms, has_archive=rooms)
        if rooms:
            check_room(connect, server, juliet, romeo)


def garden(name, people, jid="garden@conference.meerkat.test"):
    """A document with a room, as meerkat-convert writes it."""
    return ("%s<host jid='x'><room xmlns='urn:meerkat:portable:room' jid='%s'>%s%s</room></host>"
            "</server-data>") % (HEAD, jid, submit(MUC.CONFIG, {
                config_var("roomname"): name, config_var("maxusers"): "-1"}),
            "<query xmlns='%s'>%s</query>" % (MUC.ADMIN, "".join(
                "<item jid='%s@meerkat.test' affiliation='%s'/>" % p for p in people)))


def test_a_room_that_is_here(server, tmp_path):
    """It stays as it is; with --update it gets what the file has, too. What no room can have is told."""
    def take(document, *flags):
        (tmp_path / "x.xml").write_text(document)
        return rows(server.ctl_json("account", "import", tmp_path / "x.xml", *flags))

    got = take(garden("One", [("juliet", "owner"), ("romeo", "member"), ("", "member"), ("paris", "king")]))
    assert got == {("rooms", "stored"): 1, ("settings and people of rooms", "stored"): 3,
                   ("settings and people of rooms",
                    "left out: muc#roomconfig_maxusers: a number is out of range"): 1,
                   ("settings and people of rooms", "left out: this is nobody's address"): 1,
                   ("settings and people of rooms", "left out: there is no such affiliation for them"): 1}
    again = garden("Two", [("romeo", "admin"), ("tybalt", "outcast")])
    assert take(again) == {("rooms", "left out: they are here already"): 1}
    assert take(again, "--update")[("rooms", "changed")] == 1
    room = "garden@conference.meerkat.test"
    assert server.ctl_json("muc", "info", room)[0]["name"] == "Two"
    people = server.ctl_json("muc", "affiliation", room)
    assert {a["jid"].split("@")[0]: a["affiliation"] for a in people} == {
        "juliet": "owner", "romeo": "admin", "tybalt": "outcast"}
    assert take(garden("x", [], "a@rooms.elsewhere")) == {
        ("rooms", "left out: no plugin has rooms at rooms.elsewhere; set 'host' of muc or muc-light, "
                  "restart, and import again"): 1}


# ---- files -------------------------------------------------------------------------------------------------


def latin_1(document):
    return document.replace(b"UTF-8", b"ISO-8859-1").decode().encode("latin-1")


def zstd_frame(data):
    """RFC 8878 3.1.1: a frame with a window of 128 KB, and one raw block."""
    return b"\x28\xb5\x2f\xfd\x00\x38" + (len(data) << 3 | 1).to_bytes(3, "little") + data


@pytest.mark.parametrize("save", [
    gzip.compress, bz2.compress, lzma.compress, zstd_frame, lambda b: b"\xef\xbb\xbf" + b, latin_1,
    lambda b: gzip.compress(latin_1(b)), lambda b: gzip.compress(b[:99]) + gzip.compress(b[99:]),
    lambda b: latin_1(b + b"<!--" + "\u00fc".encode() * 200000 + b"-->"),
], ids=["gzip", "bzip2", "xz", "zstd", "mark", "latin-1", "both", "two parts", "long"])
def test_files_as_people_save_them(server, tmp_path, save):
    document = DOCUMENT.replace("Juliet Capulet", "J\u00fcliet Capulet")
    path = tmp_path / "accounts"
    path.write_bytes(save(document.encode()))
    assert rows(server.ctl_json("import", path))[("accounts", "stored")] == 2
    out = server.ctl("account", "export", "-", "juliet@meerkat.test").stdout
    assert "J\u00fcliet Capulet" in out and "Call me but love" in out


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "cp1252"])
def test_an_encoding_that_is_not_declared_is_refused(server, tmp_path, encoding):
    path = tmp_path / "saved.xml"
    path.write_bytes(DOCUMENT.replace("Juliet Capulet", "J\u00fcliet Capulet").encode(encoding))
    p = server.ctl("import", path, check=False)
    assert p.returncode == 1 and "saved.xml" in p.stderr and "save it as UTF-8" in p.stderr, p.stderr


@pytest.mark.parametrize("damage", [
    lambda b: gzip.compress(b, 0).replace(b"Juliet", b"Julius"), lambda b: gzip.compress(b)[:-4],
    lambda b: bz2.compress(b)[:-4], lambda b: lzma.compress(b)[:-4], lambda b: zstd_frame(b + b"\n")[:-1],
], ids=["gzip's checksum", "gzip", "bzip2", "xz", "zstd"])
def test_a_damaged_compressed_file_is_refused(server, tmp_path, damage):
    """All of the XML is there and well-formed, so only the unpacking can notice."""
    path = tmp_path / "damaged"
    path.write_bytes(damage(DOCUMENT.encode()))
    p = server.ctl("import", path, check=False)
    assert p.returncode == 1 and "damaged can't be" in p.stderr, p.stderr


def test_a_document_in_many_files(server, tmp_path):
    """XEP-0227 5.1: the examples, a file for each domain and each user."""
    include = "<xi:include xmlns:xi='http://www.w3.org/2001/XInclude' href='%s'/>"
    (tmp_path / "meerkat.test").mkdir()
    (tmp_path / "main.xml").write_text(HEAD + include % "meerkat.test.xml" + "</server-data>")
    (tmp_path / "meerkat.test.xml").write_text("<host xmlns='%s' jid='meerkat.test'>%s%s</host>" % (
        PIE, include % "meerkat.test/juliet.xml", include % "meerkat.test/mercutio%20x.xml"))
    (tmp_path / "meerkat.test" / "juliet.xml").write_text("<user xmlns='%s' name='juliet'>%s%s</user>" % (
        PIE, scram("x"), include % "vcard.xml"))
    (tmp_path / "meerkat.test" / "vcard.xml").write_text("<vCard xmlns='vcard-temp'><FN>Juliet</FN></vCard>")
    (tmp_path / "meerkat.test" / "mercutio x.xml").write_text(
        "<user xmlns='%s' name='mercutio' password='x'/>" % PIE)
    got = rows(server.ctl_json("import", tmp_path / "main.xml"))
    assert (got[("accounts", "stored")], got[("vCards", "stored")]) == (2, 1)


def test_a_file_leads_only_to_its_own_folder(server, tmp_path):
    (tmp_path / "x").mkdir()
    (tmp_path / "secret.xml").write_text("<user xmlns='%s' name='juliet' password='x'/>" % PIE)
    for href in "../secret.xml", str(tmp_path / "secret.xml"), "file:secret.xml", "main.xml":
        (tmp_path / "x" / "main.xml").write_text(
            HEAD + "<xi:include xmlns:xi='http://www.w3.org/2001/XInclude' href='%s'/></server-data>" % href)
        p = server.ctl("import", tmp_path / "x" / "main.xml", check=False)
        assert p.returncode == 1 and re.search("not in its folder|lead to each other", p.stderr), p.stderr
    assert count(server) == 0


def test_what_is_no_export_is_refused(server, tmp_path):
    (tmp_path / "empty").mkdir()
    (tmp_path / "cut.xml").write_text(users("<user name='a' password='x'/>")[:-20])
    (tmp_path / "cut.gz").write_bytes(gzip.compress(DOCUMENT.encode())[:-600])
    for what, why in ("empty", "neither"), ("nowhere", "No such file"), ("cut.xml", "ends"), ("cut.gz",
                                                                                              "gzip"):
        p = server.ctl("import", tmp_path / what, check=False)
        assert p.returncode == 1 and why in p.stderr, p.stderr
    assert server.ctl("import", check=False).returncode == 2


def test_damaged_tables_of_prosody(server, tmp_path):
    """What is before the damage is taken; nothing of a table is run."""
    accounts = tmp_path / "data" / "meerkat%2etest" / "accounts"
    roster = accounts.parent / "roster"
    accounts.mkdir(parents=True)
    roster.mkdir()
    (accounts / "a%5f1.dat").write_text('return {\n\t["password"] = "x\\228\\046\\065";\n};\n')
    (accounts / "b.dat").write_text('return { password = os.execute("touch %s") };' % (tmp_path / "run"))
    (roster / "a%5f1.dat").write_text(
        'return { ["c@d.e"] = { subscription = "both", groups = { G = true } }; [false] = {} }')
    p = subprocess.run([os.path.join(server.build, "meerkat-convert"), tmp_path / "data"],
                       capture_output=True)
    assert b"b.dat is damaged" in p.stderr and not (tmp_path / "run").exists()
    assert b"name='a_1'" in p.stdout and b"subscription='both'><group>G</group>" in p.stdout


OPENFIRE = """<?xml version="1.0" encoding="UTF-8"?>
<Openfire>
  <User><Username>juliet</Username><Password>secret</Password><Email>ju@example.com</Email>
    <Name>Juliet Capulet</Name><CreationDate>1125601449177</CreationDate>
    <ModifiedDate>1125601449177</ModifiedDate>
    <Roster>
      <Item jid="romeo@second.test" askstatus="-1" recvstatus="-1" substatus="3" name="Romeo">
        <Group>Friends</Group></Item>
      <Item jid="paris@second.test" askstatus="0" recvstatus="1" substatus="0"/>
      <Item jid="tybalt@second.test" askstatus="-1" recvstatus="-1" substatus="-1"/>
    </Roster></User>
  <User><Username>romeo</Username><Password>romeo</Password><Email></Email><Name></Name><Roster/></User>
</Openfire>
"""


def test_openfire(server, connect, tmp_path):
    """What its plugin User Import/Export writes. Where that does not know a password, it writes the name."""
    path = tmp_path / "users.xml"
    path.write_text(OPENFIRE)
    assert "name the domain" in server.ctl("import", path, check=False).stderr
    p = server.ctl("import", path, DOMAIN)
    assert "left out: 1 passwords that are the account's name" in p.stderr
    with pytest.raises(AuthFailed):
        connect(Account("romeo", DOMAIN, "romeo"), server=server)
    c = connect(Account("juliet", DOMAIN, "secret"), server=server)
    roster = child(c.iq("get", "<query xmlns='jabber:iq:roster'/>"), "query", NS.ROSTER)
    assert sorted((i.get("jid"), i.get("name"), i.get("subscription"), i.get("ask"),
                   text(i, "group", NS.ROSTER)) for i in roster) == [
        ("paris@second.test", None, "none", "subscribe", None),
        ("romeo@second.test", "Romeo", "both", None, "Friends")]
    assert "Juliet Capulet" in to_str(c.iq("get", "<vCard xmlns='vcard-temp'/>"))
    c.send("<presence/>")
    assert c.until(lambda e: e.get("type") == "subscribe").get("from") == "paris@second.test"


# ---- databases -----------------------------------------------------------------------------------


ITEM = "<tune xmlns=''%s''><title>Lark</title></tune>" % TUNE
MESSAGE = ("<message from=''juliet@second.test/r'' to=''romeo@second.test'' type=''chat''><body>%s</body>"
           "</message>")
COMMON = """
INSERT INTO rostergroups ({s}username, jid, grp) VALUES ({v}'juliet', 'romeo@second.test', 'Friends');
INSERT INTO vcard ({s}username, vcard)
  VALUES ({v}'juliet', '<vCard xmlns=''vcard-temp''><FN>Juliet Capulet</FN></vCard>');
INSERT INTO private_storage ({s}username, namespace, data)
  VALUES ({v}'juliet', 'exodus:prefs', '<exodus xmlns=''exodus:prefs''><nick>Ju</nick></exodus>');
INSERT INTO privacy_list ({s}username, name, id) VALUES ({v}'juliet', 'l', 7);
INSERT INTO privacy_default_list ({s}username, name) VALUES ({v}'juliet', 'l');
INSERT INTO privacy_list_data (id, t, value, action, ord, match_all, match_iq, match_message,
  match_presence_in, match_presence_out)
  VALUES (7, 'j', 'tybalt@example.com', 'd', 1, true, false, false, false, false);
"""


@pytest.mark.outside("starts MariaDB")
@pytest.mark.heavy
@pytest.mark.skipif(not os.path.exists(EJABBERD_SQL), reason="no schema of ejabberd")
def test_database_of_ejabberd(database, server, connect):
    """With its own schema. The archive is in the order of its times."""
    with open(os.path.join(EJABBERD_SQL, database.schema)) as f:
        database.run_sql(f.read())
    _, salt, server_key, stored = keys("secret")
    archived = [(who, TIME + k * 1000000, "", "", MESSAGE % esc(body), "chat")
                for k, body in enumerate(SAID) for who in ("juliet", "romeo")]
    archived += [(GARDEN.jid, TIME + k * 1000000, who + "@second.test/r", nick, (
        "<message from=''%s@second.test/r'' to=''%s'' type=''groupchat''><body>%s</body></message>" % (
            who, GARDEN.jid, esc(body))), "groupchat")
        for k, (who, (nick, body)) in enumerate(zip(("juliet", "romeo"), IN_GARDEN))]
    said = "".join("INSERT INTO archive (username, timestamp, peer, bare_peer, nick, xml, txt, kind) "
                   "VALUES ('%s', %d, '%s', '', '%s', '%s', '', '%s');\n" % row for row in archived)
    database.run_sql("""
INSERT INTO users (username, password, serverkey, salt, iterationcount)
  VALUES ('juliet', '%s', '%s', '%s', 4096), ('romeo', 'secret', '', '', 0);
INSERT INTO rosterusers (username, jid, nick, subscription, ask, askmessage, server, subscribe, type) VALUES
  ('juliet', 'romeo@second.test', 'Romeo & co', 'T', 'I', '', 'N', '', 'item'),
  ('nobody', 'romeo@second.test', '', 'T', 'N', '', 'N', '', 'item');
INSERT INTO spool (username, xml) VALUES ('romeo', '%s');
INSERT INTO pubsub_node (host, node, parent, plugin, nodeid)
  VALUES ('juliet@second.test', '%s', '', 'pep', 3);
INSERT INTO pubsub_node_option (nodeid, name, val) VALUES (3, 'access_model', 'open'), (3, 'max_items', '5'),
  (3, 'title', '<<"Tunes">>');
INSERT INTO pubsub_item (nodeid, itemid, publisher, creation, modification, payload)
  VALUES (3, 'now', '', '1', '1', '%s');
INSERT INTO muc_room (name, host, opts) VALUES ('garden', 'conference.second.test', '%s');
""" % (stored, server_key, salt, MESSAGE % "waits", TUNE, ITEM, EJABBERD_ROOM)
        + COMMON.format(s="", v="") + said)
    assert "name the domain" in server.ctl("import", database.address(), check=False).stderr
    assert bring(server, database.address(), DOMAIN)["archived messages"] == 10
    juliet = Account("juliet", DOMAIN, "secret")
    check(connect, server, juliet, Account("romeo", DOMAIN, "secret"))
    check_room(connect, server, juliet, Account("romeo", DOMAIN, "secret"))


MONGOOSEIM_ROOM = {"title": "The garden", "members_only": True, "anonymous": False, "persistent": True,
                   "password": "", "max_users": 200, "allow_private_messages": True, "maygetmemberlist": [],
                   "subject": "Roses & more", "subject_author": "Ju"}

NODE = """
INSERT INTO pubsub_nodes (nidx, p_key, name, type, owners, options)
  VALUES (3, 'juliet@second.test', '{0}', 'pep', '[]', '{{"access_model": "open", "max_items": 5}}');
INSERT INTO pubsub_items (nidx, itemid, created_luser, created_lserver, created_at, modified_luser,
  modified_lserver, modified_lresource, modified_at, payload)
  VALUES (3, 'now', '', '', 1, '', '', '', 1, '%s');
""".format(TUNE)
NEWER_NODE = """
INSERT INTO pubsub_node (service_domain, service_user, node_id, access_model, max_items)
  VALUES ('second.test', 'juliet', '{0}', 'open', 5);
INSERT INTO pubsub_item (service_domain, service_user, node_id, item_id, publisher_domain, publisher_user,
  publisher_resource, payload, published_at)
  VALUES ('second.test', 'juliet', '{0}', 'now', '', '', '', '%s', 1);
""".format(TUNE)


@pytest.mark.outside("starts MariaDB")
def test_database_of_mongooseim(database, server, connect):
    """Its archives hold terms; rooms of both kinds come, too."""
    folder = os.environ.get("MEERKAT_TEST_MONGOOSEIM")
    if folder:
        with open(os.path.join(folder, database.schema)) as f:
            database.run_sql(f.read())
    else:
        database.run_sql(MONGOOSEIM.replace("BYTES", "bytea" if database.schema == "pg.sql" else "blob"))
    _, salt, server_key, stored = keys("secret")
    _, salt2, server_key2, stored2 = keys("secret", "sha256")
    said = ""
    for k, body in enumerate(SAID):
        message = packet(body, k % 2 == 1, from_="juliet@second.test/r", to="romeo@second.test", type="chat")
        for who, other_one, way in (1, "romeo", "O"), (2, "juliet", "I"):
            said += ("INSERT INTO mam_message (id, user_id, from_jid, remote_bare_jid, remote_resource, "
                     "direction, message, is_groupchat) VALUES (%d, %d, '', '%s', '', '%s', %s, false);\n" % (
                         (TIME + k * 1000000) << 8, who, other_one, way, database.bytes % message))
    for k, (room, nick, body) in enumerate([(3, *said_there) for said_there in IN_GARDEN]
                                           + [(4, "juliet@second.test", "Light")]):
        said += ("INSERT INTO mam_muc_message (id, room_id, sender_id, nick_name, message) "
                 "VALUES (%d, %d, 1, '%s', %s);\n" % ((TIME + k * 1000000) << 8, room, nick,
                                                      database.bytes % packet(body, type="groupchat")))
    database.run_sql("""
INSERT INTO users (server, username, password, pass_details) VALUES
  ('second.test', 'juliet', '', '==MULTI_SCRAM==,4096,===SHA1===%s|%s|%s,==SHA256==%s|%s|%s'),
  ('second.test', 'romeo', '', '==SCRAM==,%s,%s,%s,4096');
INSERT INTO rosterusers (server, username, jid, nick, subscription, ask, askmessage) VALUES
  ('second.test', 'juliet', 'romeo@second.test', 'Romeo & co', 'T', 'I', '');
INSERT INTO offline_message (id, timestamp, server, username, from_jid, packet)
  VALUES (1, 1700000000000000, 'second.test', 'romeo', '', '%s');
%s
INSERT INTO mam_server_user (id, server, user_name) VALUES (1, 'second.test', 'juliet'),
  (2, 'second.test', 'romeo'), (3, 'conference.second.test', 'garden'), (4, 'muclight.second.test', 'pub');
INSERT INTO mam_config (user_id, remote_jid, behaviour) VALUES (1, '', 'A'), (1, 'tybalt@example.com', 'N');
INSERT INTO muc_rooms (id, muc_host, room_name, options) VALUES (1, 'conference.second.test', 'garden', '%s');
INSERT INTO muc_room_aff (room_id, luser, lserver, resource, aff) VALUES (1, 'juliet', 'second.test', '', 1),
  (1, 'romeo', 'second.test', '', 2), (1, 'tybalt', 'example.com', '', 4),
  (1, 'nobody', 'second.test', '', -3);
INSERT INTO event_pusher_push_subscription (owner_jid, node, pubsub_jid, form, created_at) VALUES
  ('juliet@second.test', 'iphone', 'pubsub.second.test', '{"service": "apns", "device_id": "ab"}', 1);
INSERT INTO muc_light_rooms (id, luser, lserver, version) VALUES (1, 'pub', 'muclight.second.test', '1');
INSERT INTO muc_light_occupants (room_id, luser, lserver, aff) VALUES (1, 'juliet', 'second.test', 1),
  (1, 'romeo', 'second.test', 2);
INSERT INTO muc_light_config (room_id, opt, val) VALUES (1, 'roomname', 'The pub'), (1, 'subject', 'Beer');
""" % (salt, stored, server_key, salt2, stored2, server_key2, stored, server_key, salt, MESSAGE % "waits",
       (NODE if database.schema == "pg.sql" else NEWER_NODE) % ITEM, json.dumps(MONGOOSEIM_ROOM))
        + COMMON.format(s="server, ", v="'second.test', ") + said)
    told = bring(server, database.address())
    assert (told["archived messages"], told["rooms"]) == (11, 2)
    juliet, romeo = (Account(name, DOMAIN, "secret") for name in ("juliet", "romeo"))
    connect(juliet, server=server, mechanism="SCRAM-SHA-256").close()
    # The device has its options: they show that it needs app-push.
    assert re.match("Device iphone at pubsub.second.test, imported .*\n.*app-push is not running",
                    server.ctl("push", "why", juliet.jid).stdout)
    check(connect, server, juliet, romeo)
    check_room(connect, server, juliet, romeo)
    c, pub = connect(juliet, server=server), light.Room("pub@muclight." + DOMAIN)
    assert light.users(pub.get(c, "affiliations")) == {juliet.jid: "owner", romeo.jid: "member"}
    assert text(pub.get(c, "configuration"), "roomname") == "The pub"
    assert [text(m, "body") for m in Room(pub.jid).archive(c).values()] == ["Light"]

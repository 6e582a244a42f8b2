"""Rare rows of Openfire's database, in each of its forms. test_moves.py runs Openfire itself."""

import base64
import os
import subprocess
import xml.etree.ElementTree as ET

import pytest

from mk.muc import config_var, fields
from mk.server import BUILD
from support.convert import database  # noqa: F401

COLUMNS = {
    "ofProperty": "name propValue", "ofUserFlag": "username name startTime endTime",
    "ofUser": "username storedKey serverKey salt iterations plainPassword encryptedPassword name email",
    "ofRoster": "rosterID username jid sub ask recv nick", "ofRosterGroups": "rosterID groupName",
    "ofVCard": "username vcard", "ofPrivacyList": "username name isDefault list",
    "ofOffline": "username messageID creationDate stanza", "ofGroup": "groupName",
    "ofGroupProp": "groupName name propValue", "ofGroupUser": "groupName username",
    "ofMucService": "serviceID subdomain isHidden", "ofMucAffiliation": "roomID jid affiliation",
    "ofMucMember": "roomID jid nickname", "ofMucRoomRetiree": "serviceID name", "ofPubsubItem": "id",
    "ofMucRoom": "serviceID roomID name lockedDate subject roomPassword naturalName description maxUsers "
    "canChangeSubject publicRoom moderated membersOnly canInvite canDiscoverJID logEnabled rolesToBroadcast "
    "useReservedNick canChangeNick canRegister allowpm"}
ROOM = "NULL,'',NULL,0,0,1,0,0,0,0,1,7,0,1,1,NULL"


def group(name):
    return base64.b32hexencode(name.encode()).decode().lower() + "@a.test/digest"


ROWS = {
    "ofProperty": ["'xmpp.domain','a.test'"], "ofPubsubItem": ["'x'"],
    "ofUser": ["'reset','a','b','c',4096,'it''s',NULL,NULL,NULL",
               "'back','a','b','c',4096,NULL,'00',NULL,NULL",
               "'old',NULL,NULL,NULL,NULL,NULL,'00',NULL,NULL"],
    "ofUserFlag": ["'back','lockout',NULL,'001000000000000'", "'old','lockout',NULL,'009000000000000'"],
    "ofGroup": ["'Sales team'"], "ofGroupUser": ["'Sales team','back'", "'Sales team','old'"],
    "ofMucService": ["1,'conference',0"], "ofMucRoomRetiree": ["1,'past'"],
    "ofMucRoom": ["1,1,'sales','000000000000000','<message><subject>Q3</subject></message>'," + ROOM,
                  "1,2,'locked','001000000000000',NULL," + ROOM, "1,3,'bans','000000000000000',NULL," + ROOM],
    "ofMucMember": ["1,'%s',NULL" % group("Sales team"), "2,'old@a.test',NULL"],
    "ofMucAffiliation": ["1,'old@a.test',40", "2,'back@a.test',10", "3,'%s',40" % group("in LDAP")]}
STATEMENTS = ["CREATE TABLE %s(%s)" % (table, ",".join(c + " VARCHAR(99)" for c in columns.split()))
              for table, columns in COLUMNS.items()] + [
    "INSERT INTO %s VALUES(%s)" % (table, row) for table, rows in ROWS.items() for row in rows]


def convert(*source):
    return subprocess.run([os.path.join(BUILD, "meerkat-convert"), *source], capture_output=True, text=True)


def embedded(folder, log=""):
    (folder / "openfire.script").write_text("\n".join(STATEMENTS) + "\n")
    (folder / "openfire.log").write_text(log)
    return convert(folder)


def accounts(done):
    assert done.returncode == 0, done.stderr
    return {user.get("name"): (user.get("password"), [e.tag.partition("}")[2] for e in user])
            for user in ET.fromstring(done.stdout).iterfind(".//{*}user")}


def check(done):
    assert accounts(done) == {"reset": ("it's", []), "back": (None, ["scram-credentials"]),
                              "old": (None, ["suspended"])}
    assert {room.get("jid").partition("@")[0]: (
        fields(room.find("{*}x"))[config_var("membersonly")], room.findtext(".//{*}subject"),
        {i.get("jid"): i.get("affiliation") for i in room.iterfind(".//{*}item")})
        for room in ET.fromstring(done.stdout).iterfind(".//{*}room")} == {
            "sales": (["0"], "Q3", {"back@a.test": "member", "old@a.test": "outcast"}),
            "locked": (["1"], None, {"back@a.test": "owner"}), "bans": (["1"], None, {})}
    assert "<destroyed jid='past@conference.a.test'/>" in done.stdout and "NULL" not in done.stdout
    for named in ("1 passwords that are only encrypted", "1 times at which locks", "2 locks of rooms",
                  "1 groups that are not displayed", "OMEMO keys"):
        assert named in done.stderr


def test_the_embedded_database(tmp_path):
    check(embedded(tmp_path))


@pytest.mark.outside("starts a database")
def test_a_database_server(database):  # noqa: F811
    database.run_sql(";\n".join(STATEMENTS))
    check(convert(database.address()))


def test_the_log_counts_up_to_its_last_commit(tmp_path):
    got = accounts(embedded(tmp_path, r"""/*C3*/SET SCHEMA PUBLIC
DELETE FROM OFUSER WHERE USERNAME='reset' AND EMAIL IS NULL
INSERT INTO OFUSER VALUES('reset',NULL,NULL,NULL,NULL,'\u00e4\u20ac\ud83e\udda6\u005cu0041',NULL,NULL,NULL)
COMMIT
/*C4*/DELETE FROM OFUSERFLAG WHERE USERNAME='old'
INSERT INTO OFUSERFL"""))
    assert got["reset"][0] == "ä€\U0001f9a6\\u0041" and got["old"][1] == ["suspended"]


@pytest.mark.parametrize("line", ["INSERT INTO OFGROUP VALUES('open", "ALTER TABLE OFUSER ADD X INT",
                                  "DELETE FROM OFUSERFLAG", "CREATE CACHED TABLE PUBLIC.X(A INT)"])
def test_a_line_that_is_not_understood_ends_the_import(tmp_path, line):
    done = embedded(tmp_path, line + "\n")
    assert (done.returncode, done.stdout) == (1, "") and "openfire.log" in done.stderr


@pytest.mark.parametrize("provider, names", [("auth", {"reset", "back", "old"}), ("user", {"old"})])
def test_passwords_that_a_directory_has_replaced_stay_behind(tmp_path, provider, names):
    done = embedded(tmp_path, "INSERT INTO OFPROPERTY VALUES('provider.%s.className','Ldap')\nCOMMIT\n"
                    % provider)
    assert accounts(done) == {name: (None, ["suspended"] * (name == "old")) for name in names}


def test_the_exported_file_warns_of_locked_accounts(tmp_path):
    (tmp_path / "users.xml").write_text("<Openfire/>")
    assert "locked out" in convert(tmp_path / "users.xml", "a.test").stderr

"""meerkat-convert on small files that are written here: Prosody's stores."""

import os
import subprocess
import xml.etree.ElementTree as ET

import pytest

from mk.server import BUILD


def run(*words):
    return subprocess.run([os.path.join(BUILD, "meerkat-convert"), *words], capture_output=True, text=True,
                          timeout=60)


def test_usage():
    assert (run("--help").returncode, run().returncode) == (0, 2)
    assert run("--help").stdout == run().stderr != ""
    assert run("--version").stdout.startswith("meerkat-convert ")


# ---- Prosody ---------------------------------------------------------------------------------------

@pytest.fixture
def prosody(tmp_path):
    """prosody(store=table...): the document for a data folder in which `ann` has these tables."""
    def convert(stderr="", **stores):
        for store, table in {"accounts": '{ password = "secret" }', **stores}.items():
            if table is not None:
                (tmp_path / "a%2etest" / store).mkdir(parents=True)
                (tmp_path / "a%2etest" / store / "ann.dat").write_text("return %s;\n" % table)
        p = run(tmp_path)
        assert (p.returncode, p.stderr) == (0, stderr)
        return ET.fromstring(p.stdout)
    return convert


def fields(element):
    return {f.get("var").split("#")[-1]: [v.text for v in f] for f in element.iterfind(".//{*}field")
            if f.get("var") != "FORM_TYPE"}


def test_strings_of_lua(prosody):
    user = prosody(accounts='-- a comment\n{ password = "\\x41\\195\\188\\t\\"\\\\" }').find(".//{*}user")
    assert user.get("password") == 'A\u00fc\t"\\'


def test_users_whose_passwords_are_elsewhere(prosody):
    """With LDAP, Prosody has no store of accounts. Older versions keep requests under `pending`."""
    user, = prosody(accounts=None, roster='''{ pending = { ["cy@b.test"] = true },
        ["bo@b.test"] = { subscription = "none", ask = "subscribe", groups = {} } }''')[0]
    assert user.attrib == {"name": "ann"}
    assert [i.attrib for i in user.find("{*}query")] == [
        {"jid": "bo@b.test", "subscription": "none", "ask": "subscribe"}]
    assert user.find("{*}presence").attrib == {"type": "subscribe", "from": "cy@b.test"}


def test_a_vcard(prosody):
    card = prosody(vcard='''{ name = "vCard", attr = { xmlns = "vcard-temp" },
        { name = "FN", attr = { ["xml:lang"] = "en" }, "Ann & co" } }''').find(".//{vcard-temp}vCard")
    assert [(e.tag, e.text, list(e.attrib.values())) for e in card] == [
        ("{vcard-temp}FN", "Ann & co", ["en"])]


PRIVACY = '''{ default = "quiet", lists = { quiet = { name = "quiet", items = {
    { type = "jid", value = "bo@b.test", action = "deny", order = 1, message = true, iq = false },
    { action = "allow", order = "2" } } } } }'''


def test_privacy_lists(prosody):
    quiet, default = prosody(privacy=PRIVACY).find(".//{jabber:iq:privacy}query")
    assert quiet.get("name") == default.get("name") == "quiet"
    assert [(i.attrib, [kind.tag for kind in i]) for i in quiet] == [
        ({"type": "jid", "value": "bo@b.test", "action": "deny", "order": "1"},
         ["{jabber:iq:privacy}message"]),
        ({"action": "allow", "order": "2"}, [])]


def test_a_block_list_replaces_the_older_privacy_lists(prosody):
    blocked, = prosody("left out: 1 files of the store privacy\n", privacy=PRIVACY,
                       blocklist='{ [false] = {}, ["cy@b.test"] = true }')[0][0]
    assert blocked.tag == "{urn:xmpp:blocking}blocklist" and [i.get("jid") for i in blocked] == ["cy@b.test"]


@pytest.mark.parametrize("stored, default", [("true", "always"), ("false", "never"), ('"roster"', "roster")])
def test_archive_preferences(prosody, stored, default):
    prefs = prosody(archive_prefs='{ [false] = %s, ["bo@b.test"] = true, ["cy@b.test"] = false }'
                    % stored).find(".//{urn:xmpp:mam:2}prefs")
    assert prefs.get("default") == default
    assert [prefs.findtext("{*}%s/{*}jid" % k) for k in ("always", "never")] == ["bo@b.test", "cy@b.test"]


def test_settings_and_affiliations_of_a_node(prosody):
    document = prosody(pep='''{ diary = { name = "diary", affiliations = { ["bo@b.test"] = "member" },
        config = { access_model = "whitelist", max_items = 20, include_payload = false } } }''')
    assert fields(document) == {"access_model": ["whitelist"], "max_items": ["20"], "deliver_payloads": ["0"],
                                "publish_model": ["publishers"]}
    assert [a.attrib for a in document.find(".//{*}affiliations[@node='diary']")] == [
        {"jid": "bo@b.test", "affiliation": "member"}]


def test_files_that_were_not_read_are_counted(prosody, tmp_path):
    for name in ("a%2etest/vcard/gone.dat", "a%2etest/groups/ann.dat", "a%2etest/groups/bo.dat",
                 "a%2etest/pep_x/ann.list", "a%2etest/pep_x/ann.lidx", "a%2etest/pep_y/ann.list",
                 "a%2etest/motd.dat", "share%2ea%2etest/http_file_share/1.bin", "notes", "prosody.pid"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("return {};")
    prosody("".join("left out: %s\n" % what for what in (
        "1 other files in Prosody's data folder", "2 files of the store groups", "1 files of the store motd",
        "2 files of the store pep_*", "1 files of the store vcard", "1 files of the store http_file_share")))


def test_a_destroyed_room_does_not_come_back(prosody):
    document = prosody("left out: 1 rooms that were destroyed\n",
                       config='{ _jid = "ann@a.test", _data = { persistent = true, destroyed = true } }')
    assert document.find(".//{*}room") is None


def test_attributes_of_a_payload(prosody, tmp_path):
    """The store puts its own time on each element."""
    (tmp_path / "a%2etest" / "pep_diary").mkdir(parents=True)
    (tmp_path / "a%2etest" / "pep_diary" / "ann.list").write_text(
        'item({ name = "entry", key = "1", when = 1700000000, attr = { xmlns = "urn:x", mood = "good", '
        'stamp = "2023-11-14T22:13:20Z", stamp_legacy = "20231114T22:13:20", ["urn:y\\001a"] = "b" } });')
    document = prosody(pep="{ diary = {} }")
    assert document.find(".//{urn:x}entry").attrib == {"mood": "good", "{urn:y}a": "b"}


def test_a_room_with_many_members(prosody):
    members = ["m%d@b.test" % k for k in range(1500)]
    document = prosody(accounts=None, config='''{ _jid = "ann@a.test", %s,
        _affiliation_data = { ["m7@b.test"] = { reserved_nickname = "Seven" } },
        _data = { persistent = true, hidden = true, history_length = 5,
                  presence_broadcast = { moderator = true, visitor = false, participant = true } } }''' % (
        ", ".join('["%s"] = "member"' % m for m in members)))
    assert fields(document) == {"roomconfig_publicroom": ["0"], "maxhistoryfetch": ["5"],
                                "roomconfig_presencebroadcast": ["moderator", "participant"],
                                "roomconfig_changesubject": ["0"], "roomconfig_membersonly": ["0"],
                                "roomconfig_moderatedroom": ["0"], "roomconfig_whois": ["moderators"]}
    assert [i.get("jid") for i in document.iterfind(".//{*}item[@affiliation='member']")] == members
    assert [i.get("jid") for i in document.iterfind(".//{*}item[@nick='Seven']")] == ["m7@b.test"]


def test_a_temporary_room_is_counted_and_left_out(prosody):
    document = prosody(config='{ _jid = "ann@a.test", _data = {} }',
                       stderr="left out: 1 rooms that end with their last occupant\n")
    assert document.find(".//{*}room") is None


# ---- ejabberd --------------------------------------------------------------------------------------

@pytest.mark.parametrize("prefix, warnings", [("20260102-015753_", 1), ("", 0)])
def test_an_export_of_ejabberd_is_reported_as_incomplete(tmp_path, prefix, warnings):
    for host in "ab":
        (tmp_path / f"{prefix}{host}_test.xml").write_text(
            f"<host xmlns='urn:xmpp:pie:0' jid='{host}.test'><user name='ann' password='secret'/></host>")
    (tmp_path / "main.xml").write_text(
        "<server-data xmlns='urn:xmpp:pie:0' xmlns:xi='http://www.w3.org/2001/XInclude'>"
        f"<xi:include href='{prefix}a_test.xml'/><xi:include href='{prefix}b_test.xml'/></server-data>")
    p = run(tmp_path)
    assert p.returncode == 0 and len(ET.fromstring(p.stdout).findall(".//{*}user")) == 2
    assert p.stderr.count("no archives, rooms or OMEMO keys") == warnings


@pytest.mark.parametrize("name", ["", "all.backup"])
def test_binary_files_of_mnesia_are_refused_with_advice(tmp_path, name):
    (tmp_path / "all.backup").write_bytes(b"\1\2\3\4cXM\x0b\0\0\0RbWLA\x83h\6d\0\nlog_header")
    p = run(tmp_path / name)
    assert p.returncode == 1 and "ejabberdctl dump" in p.stderr

"""`meerkatctl import`: shared roster groups. Nobody sees more people than on the old server."""

import os

import pytest

from mk import Account, off, others
import support.convert
from support.convert import DOMAIN, EJABBERD_SQL, NO_DNS
from support.convert_dump import binary, dump, passwd, us
from support.convert_services import convert, left_out
from support.portable import rows

database, other = support.convert.database, support.convert.other    # fixtures
PEOPLE = "juliet", "romeo", "tybalt"
STAFF = '[{label,<<"The staff">>},{displayed_groups,[<<"staff">>]}]'


def memberships(document):
    return {user.get("name"): [g.get("title") for g in user.findall("{*}groups/{*}group")]
            for user in document.findall(".//{*}user")}


def contacts(connect, server):
    return {name: {jid: [g.text for g in item] for jid, item in
                   connect(Account(name, DOMAIN, "secret"), server=server).roster().items()}
            for name in PEOPLE}


def group(name, options, *members):
    return ["{sr_user,%s,%s}" % (us(*m.split("@")), us(name)) for m in members] + [
        "{sr_group,%s,%s}" % (us(name), options)]


def test_without_the_plugin_the_report_says_what_to_do(make_server, connect, tmp_path):
    s = make_server({"host_types": {"people": {"plugins": {"groups": off("as in the shipped file")}}}})
    path = tmp_path / "dump"
    path.write_bytes(dump(*map(passwd, PEOPLE), *group("staff", STAFF, "juliet", "romeo")))
    assert rows(s.ctl_json("import", path))[
        "members of shared roster groups", "left out: enable the plugin groups, and repeat with --sync"] == 2
    s.config["host_types"]["people"]["plugins"]["groups"] = {}
    s.restart().ctl("import", path, "--sync")
    assert contacts(connect, s)["juliet"] == {"romeo@" + DOMAIN: ["The staff"]}


def test_what_ejabberd_showed_one_way_is_left_out(tmp_path):
    (tmp_path / "dump").write_bytes(dump(
        *map(passwd, PEOPLE), *group("staff", STAFF, "juliet", "romeo", "gone", "tybalt@far.example"),
        *group("customers", '[{all_users,true},{displayed_groups,[<<"staff">>]}]'),
        *group("off", '[disabled,{displayed_groups,[<<"off">>]}]', "juliet", "tybalt"),
        *group("here", '[{online_users,true},{displayed_groups,[<<"here">>]}]')))
    document, left = convert(tmp_path / "dump")
    assert memberships(document) == {"juliet": ["The staff"], "romeo": ["The staff"], "tybalt": []}
    assert left == [
        "1 displayed_groups that show one group to another", "1 groups that are disabled",
        "1 groups that are not displayed to their own members", "1 groups without accounts",
        "1 members of groups who are not accounts of the group's domain",
        "1 members of groups who have no account in the source",
        "1 values of the group option online_users", "2 members of groups that are not taken"]


def test_import_verify_and_sync(make_server, connect, tmp_path):
    def write(*staff):
        path.write_bytes(dump(
            *map(passwd, PEOPLE), *group("staff", STAFF, *staff),
            *group("a/b", '[{all_users,true},{displayed_groups,[<<"a/b">>]}]')))

    def members(name):
        return [row["jid"].split("@")[0] for row in s.ctl_json("group", "show", DOMAIN, name)]
    s, path = make_server({}), tmp_path / "dump"
    write("juliet", "romeo")
    s.ctl("import", path, "--dry-run")
    assert s.ctl_json("group", "list", DOMAIN) == []
    assert left_out(rows(s.ctl_json("import", path))) == {}
    assert sorted(contacts(connect, s)["juliet"]["romeo@" + DOMAIN]) == ["The staff", "a/b"]
    s.ctl("import", "verify", path)
    write("juliet", "tybalt")
    differs = s.ctl("import", "verify", path, check=False)
    assert differs.returncode != 0 and "staff" in differs.stdout + differs.stderr
    s.ctl("import", path, "--sync")
    s.ctl("import", "verify", path)
    assert members("staff") == ["juliet", "tybalt"]

    s.ctl("group", "create", DOMAIN, "board")
    (tmp_path / "groups").write_text("[board]\nromeo@%s\n" % DOMAIN)
    assert "a different group" in s.ctl("import", path, "--sync", "--groups", tmp_path / "groups").stdout
    assert members("board") == []


def test_prosody(tmp_path):
    files = {"accounts/" + name: '{["password"]="secret"}' for name in PEOPLE}
    files["group_info/x1"] = '{["name"]="Circle";["mucs"]={"r@groups.a.test"}}'
    files["groups/x1"] = '{["juliet"]={};["tybalt"]={}}'
    for name, value in files.items():
        path = tmp_path / "data/a%2etest" / (name + ".dat")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("return %s;" % value)
    (tmp_path / "groups").write_bytes(b"tybalt@a.test\r\n\n [+Help] \nJuliet@a.test=Ju\nromeo@a.test\n[\n")
    document, left = convert(tmp_path / "data", "--groups", tmp_path / "groups")
    assert memberships(document) == {
        "juliet": ["Help", "Circle"], "romeo": ["Help"], "tybalt": ["default", "Circle"]}
    assert left == [
        "1 display names of group members", "1 lines of the groups file that name no account",
        "1 links from groups to their rooms; restore them with 'group add'",
        "1 marks of public groups; only their members see them now"]


@pytest.mark.parametrize("name, text", [
    ("ejabberd.yml", "hosts: [a.test]\nmodules:\n  mod_shared_roster: {}\n"),
    ("prosody.cfg.lua", 'modules_enabled = { "groups" }\ngroups_file = "g.txt"\nVirtualHost "a.test"\n')])
def test_the_configuration(server, tmp_path, name, text):
    (tmp_path / name).write_text(text)
    made = server.ctl("import", "config", tmp_path / name).stdout
    assert " groups:" in made and ("--groups" in made) == ("groups_file" in text)


@pytest.mark.outside("starts MariaDB")
@pytest.mark.heavy
@pytest.mark.skipif(not os.path.exists(EJABBERD_SQL), reason="no schema of ejabberd")
def test_the_database_of_ejabberd(database):
    with open(os.path.join(EJABBERD_SQL, database.schema)) as f:
        database.run_sql(f.read())
    database.run_sql("INSERT INTO users (username, password) VALUES ('juliet', 'x'), ('romeo', 'x');"
                     "INSERT INTO sr_group (name, opts) VALUES ('staff', '%s');"
                     "INSERT INTO sr_user (jid, grp) VALUES ('juliet@%s', 'staff');" % (STAFF, DOMAIN))
    document, left = convert(database.address(), DOMAIN)
    assert (memberships(document), left) == ({"juliet": ["The staff"], "romeo": []}, [])


@pytest.mark.outside("starts another XMPP server")
@pytest.mark.heavy
@pytest.mark.skipif(not others.EJABBERD, reason="no ejabberd, or no unshare")
def test_a_real_ejabberd(other, make_server, connect):
    old, _, _ = other(others.Ejabberd, "mod_shared_roster")
    old.account("tybalt")
    for name, options, members in ("staff", STAFF, PEOPLE[:2]), ("all", "[]", ["@all@"]):
        old.setup += "mod_shared_roster:create_group(%s, %s, %s), " % (binary(DOMAIN), binary(name), options)
        old.setup += "".join("mod_shared_roster:add_user_to_group(%s, %s, %s), " % (
            binary(DOMAIN), us(m), binary(name)) for m in members)
    before = contacts(connect, old.start(NO_DNS))
    old.export()
    new = make_server({})
    new.ctl("import", old.path("dump.txt"))
    assert contacts(connect, new) == before and before["juliet"] and not before["tybalt"]

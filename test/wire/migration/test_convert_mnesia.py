"""meerkatctl import of MongooseIM's Mnesia dump. A real Mnesia holds the records, and Erlang prints them."""

import os
import shutil
import subprocess
import sys
import xml.etree.ElementTree as ET

import pytest

import mk.component
from mk import Account, child, light, text, to_str
from mk.muc import MUC, fields
from mk.push import SERVICE, node, start_app
from mk.server import BUILD
from support.convert import DOMAIN, ROOMS, TUNE, check, check_room, keys
from support.portable import rows

pytestmark = pytest.mark.outside("starts escript")

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)

JULIET, ROMEO, NURSE = (Account(name, DOMAIN, "secret") for name in ("juliet", "romeo", "nurse"))
# Its bytes in UTF-8 are printable in Latin-1, so Erlang prints them between quotes; those of the second
# text are not, so it prints numbers.
STATUS, ROOM_NAME = "Gr\u00fcn \"and\" \\ gone\n", "The pub \u20ac \U0001f37a"


def b(text):
    return "<<%s>>" % ",".join(map(str, text.encode()))


def us(user, domain=DOMAIN):
    return "{%s,%s}" % (b(user), b(domain))


def usr(user, domain=DOMAIN, resource=""):
    return "{%s,%s,%s}" % (b(user), b(domain), b(resource))


def jid(*parts):
    return "{jid," + usr(*parts)[1:]


def xmlel(name, *children, **attrs):
    """exml 4 has attributes in a map, and a style with each text."""
    return "{xmlel,%s,#{%s},[%s]}" % (b(name), ",".join("%s => %s" % (b(k), b(v)) for k, v in attrs.items()),
                                      ",".join(children))


def leaf(name, content):
    return xmlel(name, "{xmlcdata,%s,escaped}" % b(content))


def hashed(hash_):
    _, salt, server_key, stored = map(b, keys("secret", hash_))
    return "#{salt => %s,server_key => %s,stored_key => %s}" % (salt, server_key, stored)


def waiting(body, usec, expire="never"):
    return "{offline_msg,%s,%d,%s,%s,%s,%s,[]}" % (
        us("romeo"), usec, expire, jid("juliet", DOMAIN, "r"), jid("romeo"),
        xmlel("message", leaf("body", body), to=ROMEO.jid, type="chat"))


def contact(owner="juliet"):
    return "{roster,{%s,%s},%s,%s,%s,to,in,[%s],<<>>,[]}" % (
        us(owner), usr("romeo"), us(owner), usr("romeo"), b("Romeo & co"), b("Friends"))


def device(name, form, service=SERVICE):
    return "{push_subscription,%s,%s,%s,%s}" % (us("nurse"), jid("", service), b(name), form)


def everything():
    _, salt, server_key, stored = map(b, keys("secret"))
    pub = us("pub", "muclight." + DOMAIN)
    when = "{1700000000000000,%s}" % usr("juliet")
    return [
        "{passwd,%s,#{iteration_count => 4096,sha => %s,sha256 => %s}}" % (
            us("juliet"), hashed("sha1"), hashed("sha256")),
        "{passwd,%s,{scram,%s,%s,%s,4096}}" % (us("romeo"), stored, server_key, salt),
        "{passwd,%s,%s}" % (us("nurse"), b("secret")),
        contact(), contact("deleted"), "{roster_version,%s,%s}" % (us("juliet"), b("1")),
        "{vcard,%s,%s}" % (us("juliet"), xmlel("vCard", leaf("FN", "Juliet Capulet"), xmlns="vcard-temp")),
        "{private_storage,%s,%s}" % (usr("juliet", DOMAIN, "exodus:prefs"),
                                     xmlel("exodus", leaf("nick", "Ju"), xmlns="exodus:prefs")),
        "{privacy,%s,%s,[{%s,[{listitem,jid,%s,block,undefined,true,false,false,false,false}]}]}" % (
            us("juliet"), b("blocking"), b("blocking"), usr("tybalt", "example.com")),
        waiting("waits", 1700000001000000), waiting("stale", 1700000000000000, 1700000060000000),
        "{last_activity,%s,1700000000,%s}" % (us("romeo"), b(STATUS)),
        "{mam_prefs,{%s,%s},roster,[%s],[{%s,%s},{%s,%s,%s}]}" % tuple(map(b, (
            DOMAIN, "juliet", "romeo", "example.com", "tybalt", "example.com", "paris", "phone"))),
        "{muc_room,%s,[{title,%s},{members_only,true},{anonymous,false},{persistent,true},"
        "{password_protected,false},{password,<<>>},{max_users,200},{maygetmemberlist,[]},"
        "{affiliations,[{%s,{owner,<<>>}},{%s,member},{%s,{outcast,%s}}]},{subject,%s},{subject_author,%s}]}"
        % (us("garden", "conference." + DOMAIN), b("The garden"), usr("juliet"), usr("romeo"),
           usr("tybalt", "example.com"), b("Rude"), b("Roses & more"), b("Ju")),
        "{muc_registered,{%s,%s},%s}" % (us("juliet"), b("conference." + DOMAIN), b("Ju")),
        "{muc_light_room,%s,[{roomname,%s},{subject,%s}],[{%s,owner},{%s,member}],%s}" % (
            pub, b(ROOM_NAME), b("Beer"), us("juliet"), us("romeo"), b("1")),
        "{muc_light_user_room,%s,%s}" % (us("juliet"), pub),
        "{muc_light_blocking,%s,{user,%s}}" % (us("juliet"), us("paris")),
        device("phone", "#{%s => %s}" % (b("device_id"), b("abc"))), device("", "#{}"),
        "{pubsub_node,{%s,%s},3,[],%s,[%s],[{access_model,open},{max_items,5}]}" % (
            usr("juliet"), b(TUNE), b("pep"), usr("juliet")),
        "{pubsub_item,{%s,3},%s,%s,undefined,[%s]}" % (b("now"), when, when,
                                                       xmlel("tune", leaf("title", "Lark"), xmlns=TUNE))]


@pytest.fixture
def dump(tmp_path):
    """dump(records): the path of the file."""
    if shutil.which("escript") is None:
        pytest.skip("no Erlang: install the package erlang-mnesia")

    def make(records):
        (tmp_path / "records").write_text("".join(r + ".\n" for r in records))
        subprocess.run(["escript", os.path.join(HERE, "mnesia_dump.escript"), tmp_path], check=True,
                       timeout=300, stdin=subprocess.DEVNULL, env={"HOME": str(tmp_path), **os.environ})
        return tmp_path / "dump"
    return make


def test_users_find_all_that_they_had(dump, make_server, connect):
    path = dump(everything())
    server = make_server(ROOMS, start=False)
    mk.component.listen(server)
    server.config["host_types"]["people"]["plugins"]["component"]["secret"] = "shared"
    server.start()
    p = subprocess.run([os.path.join(BUILD, "meerkat-convert"), path], capture_output=True, text=True)
    assert sorted(p.stderr.splitlines()) == ["left out: 1 " + what for what in (
        "records that belong to no account", "waiting messages that have expired")]
    last = ET.fromstring(p.stdout).find(".//{jabber:iq:last}query")
    assert (last.get("stamp")[:19], last.text) == ("2023-11-14T22:13:20", STATUS)

    told = rows(server.ctl_json("import", path))
    assert {k: n for k, n in told.items() if k[1] != "stored"} == {
        ("push devices", "left out: jid and node are required"): 1}
    assert [told[what, "stored"] for what in ("accounts", "rooms", "push devices", "last activity")] == [
        3, 2, 1, 1]
    assert told["registered nicknames", "stored"] == told["blocks of MUC Light", "stored"] == 1
    connect(JULIET, server=server, mechanism="SCRAM-SHA-256").close()
    connect(NURSE, server=server).close()
    check(connect, server, JULIET, ROMEO, has_archive=False)
    check_room(connect, server, JULIET, ROMEO, said=0)

    c, pub = connect(JULIET, server=server), light.Room("pub@muclight." + DOMAIN)
    assert light.users(pub.get(c, "affiliations")) == {JULIET.jid: "owner", ROMEO.jid: "member"}
    assert text(pub.get(c, "configuration"), "roomname") == ROOM_NAME
    prefs = c.iq("get", "<prefs xmlns='urn:xmpp:mam:2'/>")[0]
    assert prefs.get("default") == "roster"
    assert [sorted(j.text for j in kind) for kind in prefs] == [
        [ROMEO.jid], ["paris@example.com/phone", "tybalt@example.com"]]

    app = start_app(server)
    try:
        c.message(NURSE.jid, "Wake up")
        published = app.published()
        assert node(published) == "phone", to_str(published)
        options = fields(child(child(published[0], "publish-options"), "x", MUC.DATA))
        assert options["device_id"] == ["abc"]
    finally:
        app.close()


def test_data_without_accounts_is_added_to_existing_ones(dump, make_server, connect):
    """As when the accounts were in LDAP or SQL. No account is created, and no password changes."""
    path = dump([contact(), contact("stranger")])
    server = make_server(ROOMS)
    juliet = server.account("juliet", DOMAIN, "her own")
    told = rows(server.ctl_json("import", path))
    assert {k[1].split(",")[0]: n for k, n in told.items() if k[0] == "accounts"} == {
        "changed": 1, "left out: they don't exist here": 1}
    assert "Romeo &amp; co" in to_str(connect(juliet, server=server).iq(
        "get", "<query xmlns='jabber:iq:roster'/>"))
    assert "stranger" not in server.ctl("account", "list", DOMAIN).stdout

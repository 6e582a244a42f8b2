"""`meerkatctl import`: PubSub services, avatars, nicknames, push devices, inboxes and block lists of
ejabberd and MongooseIM. What is not taken is reported, and nothing is more open than it was."""

import base64
import os
import re

import pytest

from mk import Account, child, inbox, light, others, text, to_str
from mk.muc import Room, error
from mk.pubsub import OWNER, PUBSUB, Node, items, ok, refused
import support.convert
from support.convert import DOMAIN, MONGOOSEIM, NO_DNS, TIME, packet
from support.convert_dump import archived, binary, chat, dump, jid, leaf, passwd, us, xmlel
from support.convert_services import convert, left_out
from support.portable import PLUGINS, rows

database, other = support.convert.database, support.convert.other    # fixtures

ALL = {"host_types": {"people": {"plugins": dict(
    PLUGINS["host_types"]["people"]["plugins"], muc={}, inbox={}, **{"muc-light": {}})}}}
PEOPLE = [Account(name, DOMAIN, "secret") for name in ("juliet", "romeo", "tybalt")]
JULIET, ROMEO, TYBALT = PEOPLE
SERVICE, ROOMS = "pubsub." + DOMAIN, "conference." + DOMAIN
NEWS, GARDEN = Node(SERVICE, "news"), Room("garden@" + ROOMS)
PHOTO = base64.b64encode(b"a picture").decode()
VCARD = "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>%s</BINVAL></PHOTO></vCard>" % PHOTO


def node(name, number, options):
    return '{pubsub_node,{%s,%s},%d,[],<<"flat">>,[%s],[%s]}' % (
        binary(SERVICE), binary(name), number, jid("juliet"), options)


def state(user, number, affiliation, subscriptions=""):
    return "{pubsub_state,{%s,%d},%d,[],%s,[%s]}" % (jid(user), number, number, affiliation, subscriptions)


def item(name, number, second):
    when = "{{1700,%d,0},%s}" % (second, jid("juliet", resource="r"))
    return "{pubsub_item,{%s,%d},%d,%s,%s,[%s]}" % (
        binary(name), number, number, when, when, xmlel("entry", "{xmlcdata,%s}" % binary(name), xmlns="x"))


def room(name, options):
    return "{muc_room,%s,[{affiliations,[{%s,owner}]},%s]}" % (us(name, ROOMS), jid("juliet"), options)


def field(var, value):
    return xmlel("field", leaf("value", value), var=var)


def check_news(juliet, romeo, tybalt):
    """Juliet owns it, Romeo is subscribed, and Tybalt is an outcast."""
    assert sorted(items(ok(NEWS.items(romeo)))) == [("first", "first"), ("last", "last")]
    assert items(ok(NEWS.items(romeo, "max_items='1'"))) == [("last", "last")]
    refused(NEWS.items(tybalt), "forbidden")
    refused(NEWS.publish(romeo, "his"), "forbidden")
    assert NEWS.config(juliet)["title"] == ["Verona"]
    people = ok(NEWS.do(juliet, "affiliations", type_="get", xmlns=OWNER))[0][0]
    assert sorted((a.get("jid"), a.get("affiliation")) for a in people) == [
        (JULIET.jid, "owner"), (TYBALT.jid, "outcast")]
    ok(NEWS.publish(juliet, "new"))
    assert items(NEWS.next(romeo)) == [("new", "new")]


def check_garden(juliet, romeo):
    """It has an avatar, and the nickname Ju is Juliet's."""
    assert PHOTO in to_str(ok(romeo.iq("get", "<vCard xmlns='vcard-temp'/>", to=GARDEN.jid)))
    assert error(GARDEN.refused(romeo, "Ju"))[1] == "conflict"
    GARDEN.join(juliet, "Ju")


def test_what_a_dump_has_beside_accounts(make_server, connect, tmp_path):
    form = xmlel("x", field("FORM_TYPE", PUBSUB + "#publish-options"), field("secret", "s3"),
                 xmlns="jabber:x:data", type="submit")
    (tmp_path / "dump").write_bytes(dump(
        *(passwd(a.user) for a in PEOPLE),
        node("news", 1, '{title,<<"Verona">>},{access_model,open},{max_items,9},{sql,true},{colour,red},'
             '{collection,[<<"papers">>]}'),
        node("papers", 2, "{node_type,collection},{access_model,open}"),
        node("odd", 3, "{access_model,friends}"), node("taken", 4, "{access_model,whitelist}"),
        state("juliet", 1, "owner"), state("tybalt", 1, "outcast"),
        state("romeo", 1, "none", '{subscribed,<<"a">>},{subscribed,<<"b">>}'),
        item("last", 1, 2), item("first", 1, 1), item("secret", 4, 1),
        room("garden", "{vcard,%s},{allow_query_users,false}" % binary(VCARD)),
        room("captcha", "{captcha_protected,true}"),
        room("long", "{password_protected,true},{password,%s}" % binary("x" * 5000)),
        "{muc_registered,{%s,%s},%s}" % (us("juliet"), binary(ROOMS), binary("Ju")),
        "{muc_registered,{%s,%s},%s}" % (us("romeo"), binary(GARDEN.jid), binary("Ro")),
        "{muc_light_blocking,%s,{user,%s}}" % (us("juliet"), us("tybalt")),
        "{last_activity,%s,1700000000,%s}" % (us("tybalt"), binary("Gone")),
        "{push_session,%s,{1700,0,0},%s,%s,%s}" % (us("tybalt"), jid("", "push.example"), binary("n"), form),
        "{sr_group,%s,[]}" % us("staff"), "{sr_user,%s,%s}" % (us("juliet"), us("staff"))))
    assert convert(tmp_path / "dump")[1] == [
        "1 CAPTCHAs of rooms; these rooms are for members only now",
        "1 groups that are not displayed to their own members",
        "1 members of groups that are not taken",
        "1 nicknames that are registered with one room",
        "1 values of the room setting allow_query_users"]
    server = make_server(ALL)
    local, taken = connect(server.account("nurse", DOMAIN), server=server), Node(SERVICE, "taken")
    ok(taken.create(local))
    trial = rows(server.ctl_json("import", tmp_path / "dump", "--dry-run"))
    refused(NEWS.items(local), "item-not-found")
    told = rows(server.ctl_json("import", tmp_path / "dump"))
    assert {(what, result.replace("would be ", "")): n for (what, result), n in trial.items()} == told
    assert sorted((result.removeprefix("left out: "), n) for (_, result), n in left_out(told).items()) == [
        ("a node of this name was created on this server", 1),
        ("a node of this name was created on this server", 1),
        ("a room lacks its password or a ban, so it is for members only now", 1),
        ("muc#roomconfig_roomsecret: a text is too long", 1),
        ("nodes have no option pubsub#colour here", 1),
        ("there is no such access_model here; it is whitelist now", 1)]
    server.ctl("import", tmp_path / "dump")            # doubles nothing

    exported = server.ctl("account", "export", "-", DOMAIN).stdout
    for part in ">Ju</nickname>", "<value>s3</value>", ">%s</user>" % TYBALT.jid, ">Gone</query>":
        assert exported.count(part) == 1, part
    juliet, romeo, tybalt = (connect(a, server=server, presence="") for a in PEOPLE)
    subscriptions = ok(NEWS.do(juliet, "subscriptions", type_="get", xmlns=OWNER))[0][0]
    assert sorted(s.get("subid") for s in subscriptions) == ["a", "b"]
    ok(NEWS.unsubscribe(romeo, more="subid='b'"))
    assert NEWS.config(juliet)["collection"] == ["papers"]
    check_news(juliet, romeo, tybalt)
    refused(Node(SERVICE, "odd").items(romeo), "not-allowed", "closed-node")
    assert items(ok(taken.items(romeo))) == []
    check_garden(juliet, romeo)
    for name in "captcha", "long":
        assert error(Room(name + "@" + ROOMS).refused(romeo, "Ro"))[1] == "registration-required"
    blocked = light.Room("muclight." + DOMAIN).get(juliet, "blocking")
    assert [(e.text, e.get("action")) for e in blocked] == [(TYBALT.jid, "deny")]


def test_messages_keep_their_ids_and_prefixes(tmp_path):
    marked = xmlel("message", xmlel("p:note", **{"xmlns:p": "urn:p", "p:by": "Ju"}), type="groupchat")
    (tmp_path / "dump").write_bytes(dump(
        passwd("juliet"), room("garden", "{mam,true}"), archived(us("juliet"), 1, jid("romeo"), chat("hi")),
        archived(us("garden", ROOMS), 2, jid("juliet"), marked, "Ju", "groupchat")))
    document, left = convert(tmp_path / "dump")
    assert [r.get("id") for r in document.iterfind(".//{*}result")] == [
        "1700000001000000", "1700000002000000"]
    assert document.find(".//{urn:p}note").attrib == {"{urn:p}by": "Ju"} and left == []


@pytest.mark.outside("starts MariaDB")
def test_databases(database, make_server, connect, tmp_path):
    """MongooseIM 6.8 with both generations of PubSub tables; then ejabberd's compress_xml."""
    blob = "bytea" if database.schema == "pg.sql" else "blob"
    folder = os.environ.get("MEERKAT_TEST_MONGOOSEIM")
    if folder:
        with open(os.path.join(folder, database.schema)) as f:
            database.run_sql(f.read())
    else:
        database.run_sql((MONGOOSEIM + MORE_TABLES).replace("BYTES", blob))
    message = "<message from='%s/r' to='%s' type='chat'><body>Hello</body></message>" % (
        ROMEO.jid, JULIET.jid)
    database.run_sql(MONGOOSEIM_ROWS.format(
        d=DOMAIN, t=TIME, id=TIME << 8 | 3, packet=database.bytes % packet("Hello", type="chat"),
        content=database.bytes % message.encode().hex()))
    document, left = convert(database.address())
    assert left == ["1 rows of the table mam_message that belong to no row of mam_server_user",
                    "1 rows of the table pubsub_nodes that the table pubsub_node has replaced"]
    archive_id = document.find(".//{urn:xmpp:mam:2}result").get("id")
    assert int(archive_id, 32) == TIME << 8 | 3 and archive_id == archive_id.upper()
    server = make_server(ALL)
    told = rows(server.ctl_json("import", database.address()))
    assert left_out(told) == {}
    assert {"option": "push", "value": "1"} in server.ctl_json("pubsub", "show", "pubsub." + DOMAIN, "phone")
    # Times before 2020 are not kept, only their order.
    compared = server.ctl("import", "verify", database.address(), check=False).stdout
    assert sorted(re.findall(r"(\w+)@\S+ +1 +(?:different|missing)", compared)) == ["nurse", "paris"]
    assert [told[what, "stored"] for what in (
        "last activity", "registered nicknames", "blocks of MUC Light", "items of personal nodes")] == [1] * 4

    def inbox_part():
        return re.search("<inbox .*</inbox>", server.ctl("account", "export", "-", JULIET.jid).stdout)[0]
    before = inbox_part()
    assert "muted-until='2100-01-01" in before
    server.ctl("account", "export", tmp_path / "export.xml")
    server.ctl("account", "import", tmp_path / "export.xml", "--update")
    assert inbox_part() == before
    juliet, romeo, tybalt = (connect(a, server=server, presence="") for a in PEOPLE)
    assert [(e.unread, e.box, e.words) for e in inbox.entries(juliet, box="all")] == [
        (3, "archive", "Hello"), (0, "inbox", "Hello"), (1, "bin", "Hello")]
    check_news(juliet, romeo, tybalt)

    database.run_sql(EJABBERD_ROWS.format(
        blob=blob, whole=database.bytes % COMPRESSED.hex(), cut=database.bytes % COMPRESSED[:-9].hex()))
    document, left = convert(database.address(), DOMAIN)
    assert "1 compressed messages that are damaged" in left
    said, = document.iterfind(".//{urn:xmpp:mam:2}result//{jabber:client}message")
    assert said.attrib == {"from": JULIET.jid + "/r", "to": ROMEO.jid, "type": "chat", "k": "'"}
    assert text(said, "body") == "<" * 5000 and child(said, "x", "urn:y")[0].tag == "{urn:y}z"
    assert child(said, "origin-id", "urn:xmpp:sid:0").get("id") == ""


MORE_TABLES = """
CREATE TABLE last (server varchar(250), username varchar(250), seconds integer, state text);
CREATE TABLE inbox (luser varchar(250), lserver varchar(250), remote_bare_jid varchar(250), box varchar(64),
  content BYTES, timestamp BIGINT, muted_until BIGINT, unread_count INT);
CREATE TABLE muc_registered (muc_host varchar(250), luser varchar(250), lserver varchar(250), nick text);
CREATE TABLE muc_light_blocking (luser varchar(250), lserver varchar(250), what SMALLINT, who text);
CREATE TABLE pubsub_affiliations (nidx BIGINT, luser varchar(250), lserver varchar(250), aff SMALLINT);
CREATE TABLE pubsub_subscriptions (nidx BIGINT, luser varchar(250), lserver varchar(250),
  lresource varchar(250), type SMALLINT, sub_id varchar(125), options JSON);
"""
MONGOOSEIM_ROWS = """
INSERT INTO users (server, username, password)
  VALUES ('{d}', 'juliet', 'secret'), ('{d}', 'romeo', 'secret'), ('{d}', 'tybalt', 'secret');
INSERT INTO last (server, username, seconds, state) VALUES ('{d}', 'tybalt', 1700000000, 'Gone');
INSERT INTO inbox (luser, lserver, remote_bare_jid, box, content, timestamp, muted_until, unread_count)
  VALUES ('juliet', '{d}', 'romeo@{d}', 'archive', {content}, {t}, 4102444800000000, 3),
  ('juliet', '{d}', 'nurse@{d}', 'inbox', {content}, 1500000001000000, 0, 0),
  ('juliet', '{d}', 'paris@{d}', 'bin', {content}, 1500000000000000, NULL, 1);
INSERT INTO muc_registered (muc_host, luser, lserver, nick) VALUES ('conference.{d}', 'juliet', '{d}', 'Ju');
INSERT INTO muc_light_blocking (luser, lserver, what, who) VALUES ('juliet', '{d}', 1, 'pub@muclight.{d}');
INSERT INTO mam_server_user (id, server, user_name) VALUES (1, '{d}', 'juliet');
INSERT INTO mam_message (id, user_id, from_jid, remote_bare_jid, remote_resource, direction, message,
  is_groupchat) VALUES ({id}, 1, '', 'romeo', '', 'I', {packet}, false),
  ({id}, 9, '', 'romeo', '', 'I', {packet}, false);
INSERT INTO pubsub_nodes (nidx, p_key, name, type, owners, options)
  VALUES (1, 'pubsub.{d}', 'news', 'flat', '[]', '{{"title": "Verona", "access_model": "open"}}'),
  (3, 'pubsub.{d}', 'phone', 'push', '[]', '{{}}'),
  (2, 'juliet@{d}', 'old', 'pep', '[]', '{{}}');
INSERT INTO pubsub_affiliations (nidx, luser, lserver, aff)
  VALUES (1, 'juliet', '{d}', 1), (1, 'tybalt', '{d}', 5);
INSERT INTO pubsub_subscriptions (nidx, luser, lserver, lresource, type, sub_id, options)
  VALUES (1, 'romeo', '{d}', '', 3, 'a', '{{}}');
INSERT INTO pubsub_items (nidx, itemid, created_luser, created_lserver, created_at, modified_luser,
  modified_lserver, modified_lresource, modified_at, payload)
  VALUES (1, 'last', '', '', 1, 'juliet', '{d}', 'r', {t} + 1, '<item><e xmlns=''x''>last</e></item>'),
  (1, 'first', '', '', 1, 'juliet', '{d}', 'r', {t}, '<item><e xmlns=''x''>first</e></item>');
INSERT INTO pubsub_node (service_domain, service_user, node_id, access_model, max_items)
  VALUES ('{d}', 'juliet', 'new', 'open', NULL);
INSERT INTO pubsub_item (service_domain, service_user, node_id, item_id, publisher_domain, publisher_user,
  publisher_resource, payload, published_at)
  VALUES ('{d}', 'juliet', 'new', 'now', '{d}', 'juliet', 'r', '<e xmlns=''x''/>', {t});
"""
# Known and other attributes, a length of three bytes, an empty text, and elements with and without a code.
COMPRESSED = (b"\1\6\4\2/r\x08\x0b\1\1k\1'\2" b"\x08\2\1\x48\x4e\1" + b"<" * 5000 + b"\4"
              b"\x0a\3\0\2\4" b"\3\5urn:y\1x\2\2\1z\2\4\4" b"\4")
EJABBERD_ROWS = """
DROP TABLE users, rosterusers, vcard, private_storage, privacy_list_data, last, muc_registered;
CREATE TABLE users (username text, password text, serverkey text, salt text, iterationcount integer);
CREATE TABLE archive (username text, timestamp BIGINT, peer text, xml {blob}, id BIGINT, nick text);
INSERT INTO users VALUES ('juliet', 'secret', '', '', 0);
INSERT INTO archive VALUES ('juliet', 1, 'romeo@second.test', {whole}, 1, ''),
  ('juliet', 2, 'romeo@second.test', {cut}, 2, '');
"""


def fill_ejabberd(connect, s):
    juliet, romeo, tybalt = (connect(a, server=s, presence="") for a in PEOPLE)
    ok(NEWS.create(juliet, title="Verona"))
    for name in "first", "last":
        ok(NEWS.publish(juliet, name))
    ok(NEWS.affiliate(juliet, a=(tybalt, "outcast")))
    ok(NEWS.subscribe(romeo))
    ok(juliet.iq("set", "<query xmlns='jabber:iq:register'><x xmlns='jabber:x:data' type='submit'>"
                 "<field var='muc#register_roomnick'><value>Ju</value></field></x></query>", to=ROOMS))
    GARDEN.send_join(juliet, "Ju")
    juliet.until(lambda e: child(e, "subject") is not None)
    ok(GARDEN.send_config(juliet, persistentroom=1))
    ok(juliet.iq("set", VCARD, to=GARDEN.jid))
    ok(tybalt.iq("set", "<enable xmlns='urn:xmpp:push:0' jid='push.%s' node='n'/>" % DOMAIN))
    juliet.message(ROMEO.jid, "Hello")
    seen = child(romeo.until(lambda e: text(e, "body") == "Hello"), "stanza-id", "urn:xmpp:sid:0").get("id")
    tybalt.send("<presence type='unavailable'><status>Gone</status></presence>")
    for c in juliet, romeo, tybalt:
        c.ping()
    return seen


def check_ejabberd(connect, server, seen, *source):
    assert convert(*source)[0].find(".//{*}user[@name='romeo']//{urn:xmpp:mam:2}result").get("id") == seen
    told = rows(server.ctl_json("import", *source))
    assert left_out(told) == {}
    assert told["push devices", "stored"] == 1
    server.ctl("import", "verify", *source)
    assert ">Gone</query>" in server.ctl("account", "export", "-", TYBALT.jid).stdout
    juliet, romeo, tybalt = (connect(a, server=server, presence="") for a in PEOPLE)
    check_news(juliet, romeo, tybalt)
    check_garden(juliet, romeo)


@pytest.mark.outside("starts another XMPP server")
@pytest.mark.heavy
@pytest.mark.skipif(not others.EJABBERD, reason="no ejabberd, or no unshare")
def test_a_real_ejabberd(other, make_server, connect):
    s, _, _ = other(others.Ejabberd, "mod_vcard", "mod_last", "mod_push", "mod_caps",
                    "mod_pubsub: { plugins: [flat, pep] }")
    s.account("tybalt")
    s.start(NO_DNS)
    seen = fill_ejabberd(connect, s)
    s.export()
    assert convert(s.path("dump.txt"))[1] == []
    check_ejabberd(connect, make_server(ALL), seen, s.path("dump.txt"))

"""What people had at the old server is the same after an import, or the report names it."""

import pytest

from mk import Account, child
from mk.pubsub import OWNER, PUBSUB
from support.convert import DOMAIN, MONGOOSEIM, ROOMS, TUNE, database  # noqa: F401
from support.convert_dump import dump, item, jid, node, passwd, us, xmlel
from support.portable import rows

JULIET = Account("juliet", DOMAIN, "secret")
ROMEO, TYBALT = Account("romeo", DOMAIN, "secret"), Account("tybalt", DOMAIN, "secret")
PAYLOAD = "<tune xmlns=''%s''/>" % TUNE


@pytest.fixture
def server(make_server):
    return make_server(ROOMS)


def read(client, name):
    """The ids of juliet's items, or None if it may not read them."""
    client.send("<iq type='get' id='read' to='%s'><pubsub xmlns='%s'><items node='%s'/></pubsub></iq>" % (
        JULIET.jid, PUBSUB, name))
    answer = client.until(lambda e: e.get("id") == "read")
    return sorted(i.get("id") for i in answer[0][0]) if answer.get("type") == "result" else None


def people(client, kind):
    answer = client.iq("get", "<pubsub xmlns='%s'><%ss node='diary'/></pubsub>" % (OWNER, kind))
    return {e.get("jid"): e.get(kind) for e in answer[0][0] if e.get("jid") != JULIET.jid}


def check_diary(connect, server):
    assert [read(connect(who, server=server), "diary") for who in (ROMEO, TYBALT)] == [["a"], None]
    juliet = connect(JULIET, server=server)
    assert people(juliet, "affiliation") == {TYBALT.jid: "outcast", "nurse@example.com": "publish-only"}
    assert people(juliet, "subscription") == {ROMEO.jid + "/r": "subscribed"}


def test_rules_with_the_same_order(server, connect, tmp_path):
    """ejabberd puts each blocked address in front of the default list, with the order 0."""
    rule = "{listitem,jid,%s,%s,%d,true,false,false,false,false}"
    (tmp_path / "dump").write_bytes(dump(passwd("juliet"), '{privacy,%s,<<"l">>,[{<<"l">>,[%s]}]}' % (
        us("juliet"), ",".join([rule % (jid("z"), "deny", 0), rule % (jid("", "spam.example"), "deny", 0),
                                rule % (jid("a"), "allow", 0), rule % (jid("b"), "allow", 1)]))))
    server.ctl("import", tmp_path / "dump")
    c = connect(JULIET, server=server)
    blocked = child(c.iq("get", "<blocklist xmlns='urn:xmpp:blocking'/>"), "blocklist", "urn:xmpp:blocking")
    assert sorted(i.get("jid") for i in blocked) == ["spam.example", "z@" + DOMAIN]
    rules = c.iq("get", "<query xmlns='jabber:iq:privacy'><list name='l'/></query>")[0][0]
    assert [i.get("value").split("@")[0] for i in rules] == ["z", "spam.example", "a", "b"]


def test_people_of_a_node_in_a_dump(server, connect, tmp_path):
    state = "{pubsub_state,{%s,1},1,[],%s,[%s]}"
    (tmp_path / "dump").write_bytes(dump(
        state % (jid("juliet"), "owner", ""), state % (jid("tybalt"), "outcast", ""),
        state % (jid("nurse", "example.com"), "publish_only", ""),
        state % (jid("romeo", DOMAIN, "r"), "none", '{subscribed,<<"5F">>}'),
        node("diary", 1, "{access_model,open}"), item("a", 1, 1, xmlel("tune", xmlns=TUNE)),
        *map(passwd, ("juliet", "romeo", "tybalt"))))
    assert {result for _, result in rows(server.ctl_json("import", tmp_path / "dump"))} == {"stored"}
    check_diary(connect, server)


def test_items_that_a_node_has_no_room_for_are_not_counted_as_stored(server, connect, tmp_path):
    (tmp_path / "dump").write_bytes(dump(passwd("juliet"), node("diary", 1, "{max_items,2}"), *(
        item(name, 1, k, xmlel("tune", xmlns=TUNE)) for k, name in enumerate("abcde"))))
    told = rows(server.ctl_json("import", tmp_path / "dump"))
    assert {result[:8]: n for (what, result), n in told.items() if "items" in what} == {
        "stored": 2, "left out": 3}
    assert read(connect(JULIET, server=server), "diary") == ["d", "e"]


def mongooseim(db, sql):
    db.run_sql(MONGOOSEIM.replace("BYTES", "bytea" if db.schema == "pg.sql" else "blob") + "".join(
        "INSERT INTO users (server, username, password) VALUES ('%s', '%s', 'secret');" % (DOMAIN, who.user)
        for who in (JULIET, ROMEO, TYBALT)) + sql.replace("DOMAIN", DOMAIN).replace("PAYLOAD", PAYLOAD))


@pytest.mark.outside("starts MariaDB")
def test_people_of_a_node_of_mongooseim(database, server, connect):  # noqa: F811
    mongooseim(database, """
        CREATE TABLE pubsub_affiliations (nidx BIGINT, luser text, lserver text, aff SMALLINT);
        CREATE TABLE pubsub_subscriptions (nidx BIGINT, luser text, lserver text, lresource text,
          type SMALLINT, sub_id text);
        INSERT INTO pubsub_nodes (nidx, p_key, name, options)
          VALUES (1, 'juliet@DOMAIN', 'diary', '{"access_model": "open"}');
        INSERT INTO pubsub_items (nidx, itemid, payload) VALUES (1, 'a', 'PAYLOAD');
        INSERT INTO pubsub_affiliations VALUES (1, 'juliet', 'DOMAIN', 1), (1, 'tybalt', 'DOMAIN', 5),
          (1, 'nurse', 'example.com', 3);
        INSERT INTO pubsub_subscriptions VALUES (1, 'romeo', 'DOMAIN', 'r', 3, '5F');""")
    server.ctl("import", database.address())
    check_diary(connect, server)


@pytest.mark.outside("starts MariaDB")
def test_people_of_a_node_in_the_database_of_ejabberd(database, server, connect):  # noqa: F811
    database.run_sql("""
        CREATE TABLE users (username text, password text, serverkey text, salt text, iterationcount integer);
        CREATE TABLE pubsub_node (host text, node text, nodeid bigint, parent text);
        CREATE TABLE pubsub_node_option (nodeid bigint, name text, val text);
        CREATE TABLE pubsub_item (nodeid bigint, itemid text, modification text, payload text,
          publisher text);
        CREATE TABLE pubsub_state (nodeid bigint, jid text, affiliation character(1), subscriptions text);
        INSERT INTO users VALUES ('juliet', 'secret', '', '', 0), ('romeo', 'secret', '', '', 0),
          ('tybalt', 'secret', '', '', 0);
        INSERT INTO pubsub_node VALUES ('juliet@{0}', 'diary', 1, '');
        INSERT INTO pubsub_node_option VALUES (1, 'access_model', 'open');
        INSERT INTO pubsub_item VALUES (1, 'a', '1', '{1}', 'juliet@{0}');
        INSERT INTO pubsub_state VALUES (1, 'juliet@{0}', 'o', ''), (1, 'tybalt@{0}', 'c', ''),
          (1, 'nurse@example.com', 'u', ''), (1, 'romeo@{0}/r', 'n', 's:5F');""".format(DOMAIN, PAYLOAD))
    server.ctl("import", database.address(), DOMAIN)
    check_diary(connect, server)


@pytest.mark.outside("starts MariaDB")
def test_rows_that_were_not_read_are_counted(database, server):  # noqa: F811
    mongooseim(database, """
        CREATE TABLE smart_markers (luser text);
        CREATE TABLE auth_token (owner text);
        CREATE TABLE broadcast_jobs (name text);
        CREATE TABLE vcard_search (username text);
        INSERT INTO smart_markers VALUES ('juliet');
        INSERT INTO auth_token VALUES ('juliet'), ('romeo');
        INSERT INTO vcard_search VALUES ('juliet');
        INSERT INTO pubsub_nodes (nidx, p_key, name, options) VALUES (2, 'juliet@DOMAIN', 'diary', '{}');
        INSERT INTO pubsub_items (nidx, itemid, payload) VALUES (1, 'a', 'PAYLOAD'), (1, 'b', 'PAYLOAD'),
          (2, 'a', 'PAYLOAD');""")
    assert sorted(server.ctl("import", database.address()).stderr.splitlines()) == [
        "left out: 1 rows of the table smart_markers",
        "left out: 2 rows of the table auth_token",
        "left out: 2 rows of the table pubsub_items that belong to no row of pubsub_nodes"]


@pytest.mark.outside("starts MariaDB")
def test_a_node_of_mongooseim_without_a_limit(database, server, connect):  # noqa: F811
    mongooseim(database, """
        CREATE TABLE pubsub_subscription (service_domain text, service_user text, node_id text,
          subscriber_domain text, subscriber_user text, subscriber_resource text);
        INSERT INTO pubsub_subscription VALUES ('DOMAIN', 'juliet', 'diary', 'DOMAIN', 'romeo', '');
        INSERT INTO pubsub_node VALUES ('DOMAIN', 'juliet', 'diary', 'open', NULL),
          ('DOMAIN', 'juliet', 'short', 'open', 2);""" + "".join(
        "INSERT INTO pubsub_item VALUES ('DOMAIN', 'juliet', '%s', '%s', '', '', '', 'PAYLOAD', %d);" % (
            name, id_, k) for name in ("diary", "short") for k, id_ in enumerate("abc")))
    server.ctl("import", database.address())
    c = connect(JULIET, server=server)
    assert (read(c, "diary"), read(c, "short")) == (["a", "b", "c"], ["b", "c"])
    assert people(c, "subscription") == {ROMEO.jid: "subscribed"}

"""meerkatctl import of MongooseIM's archives from a real Cassandra and a real OpenSearch.

The tests write the rows, in the layouts of MongooseIM's mod_mam.
"""

import os
import socket
import xml.etree.ElementTree as ET
from concurrent.futures import ThreadPoolExecutor

import pytest

from mk import cassandra, opensearch, text
from mk.muc import Room
from mk.server import Ports
from support.convert import ROOMS
from support.convert_remote import convert, mam_id, refusal, stanza
from support.mam import MAM, form, query, rsm
from support.portable import rows

JULIET, ROMEO, GARDEN = "juliet@meerkat.test", "romeo@meerkat.test", Room("garden@conference.meerkat.test")
SAID = "tab\t, line\n, \\ and \u00e4 \U0001f37a"
MANY = 1200                            # more than two pages of either reader
NAME = "mim%d" % os.getpid()


def as_term(body):
    """{xmlel, <<"message">>, [], [{xmlel, <<"body">>, [], [{xmlcdata, Body}]}]} in the external format."""
    def atom(name):
        return b"w" + bytes([len(name)]) + name

    def binary(data):
        return b"m" + len(data).to_bytes(4, "big") + data

    def element(name, inside):
        return b"h\4" + atom(b"xmlel") + binary(name) + b"j" + b"l\0\0\0\1" + inside + b"j"
    return b"\x83" + element(b"message", element(b"body", b"h\2" + atom(b"xmlcdata") + binary(body.encode())))


# (owner, id, sender, other party, stanza), not in the order of time
MESSAGES = [(JULIET, mam_id(2), ROMEO + "/phone", ROMEO + "/phone", stanza("answer")),
            (JULIET, mam_id(1), JULIET + "/desk", ROMEO, stanza(SAID)),
            (JULIET, mam_id(3), ROMEO + "/phone", ROMEO + "/phone", "<message><body>torn"),
            ("deleted@meerkat.test", mam_id(4), ROMEO + "/phone", ROMEO, stanza("for nobody")),
            *((ROMEO, mam_id(k), "far@example.net/r", "far@example.net/r", stanza("n%d" % k))
              for k in range(MANY))]
# (id, nickname, account, stanza)
SPEECHES = [(mam_id(6), "Ro/meo", ROMEO, stanza("second", "groupchat")),
            (mam_id(5), "Ju", JULIET, stanza("first", "groupchat"))]


def check_import(url, make_server, connect):
    """Imports twice into a server that has the accounts and the room; Juliet's client."""
    assert convert(url).stderr == "left out: 1 stored elements that are no XML\n"
    server = make_server(ROOMS)
    a, b = (connect(server.account(user), server=server) for user in ("juliet", "romeo"))
    a.nick = "Ju"
    server.ctl("muc", "create", GARDEN.jid, JULIET)
    for _ in range(2):
        told = rows(server.ctl_json("import", url))
        assert {k[1].split(",")[0]: n for k, n in told.items() if k[0] == "accounts"} == {
            "changed": 2, "left out: they don't exist here": 1}
        page = query(a, form(with_=ROMEO))
        assert [(r.body, r.message.get("from"), r.message.get("to")) for r in page.results] == [
            (SAID, JULIET + "/desk", ROMEO), ("answer", ROMEO + "/phone", JULIET)]
        assert page.results[0].stamp.startswith("2023-11-14T22:13:20.001")
        assert query(b, rsm(0)).count == MANY
        assert query(b, rsm(2, before="")).bodies == ["n%d" % (MANY - 2), "n%d" % (MANY - 1)]
        assert [(text(m, "body"), m.get("from")) for m in GARDEN.archive(a).values()] == [
            ("first", GARDEN.at("Ju")), ("second", GARDEN.at("Ro/meo"))]
    return a


@pytest.fixture
def closed_port():
    port, lock = Ports.take()
    with lock:
        yield "127.0.0.1:%d" % port


# ---- without a server ------------------------------------------------------------------------------

@pytest.mark.parametrize("url, why", [
    ("cassandra://ann:s3cret@HOST", "a password must not be in the URL"),
    ("elasticsearch://ann:s3cret/?@HOST", "a password must not be in the URL"),
    ("cassandra://ann@HOST", "the user needs a password"),
    ("cassandra://HOST?password_file=x", "password_file needs a user"),
    ("cassandra://ann@HOST?password_file=/nonexistent", "password_file /nonexistent"),
    ("cassandra://", "must name 1 to 64 hosts"), ("cassandra://HOST,:1", "must name 1 to 64 hosts"),
    ("cassandra://HOST?index=a", "has no option 'index'"), ("cassandra://HOST?tls", "has no value"),
    ("cassandra://HOST?tls=yes", "tls must be"), ("cassandra://HOST?timeout=0", "timeout must be"),
    ("cassandra://HOST?tls=verify&tls=verify", "twice"),
    ("cassandra://HOST?consistency=two", "consistency must be"),
    ("cassandra://HOST/a%22b", "the name of a keyspace"), ("elasticsearch://HOST/messages", "takes no path"),
    ("riak://db.meerkat.test", "tls=disable"),
    ("cassandra://HOST", "HOST"), ("elasticsearch://HOST", "HOST")])
def test_a_wrong_url_is_refused(closed_port, url, why):
    said = refusal(url.replace("HOST", closed_port))
    assert why.replace("HOST", closed_port) in said and "s3cret" not in said


@pytest.mark.parametrize("scheme", ["cassandra", "elasticsearch"])
@pytest.mark.parametrize("host, options, has_tls", [
    ("127.1", "", True), ("127.1", "&tls=disable", False), ("127.0.0.1", "", False)])
def test_another_machine_is_read_over_tls(scheme, host, options, has_tls):
    """The server takes 127.1 for a name, and so for another machine."""
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as pool:
        url = "%s://ann@%s:%d?timeout=1%s" % (scheme, host, listener.getsockname()[1], options)
        said = pool.submit(refusal, url, MEERKAT_IMPORT_PASSWORD="s3cret")
        listener.settimeout(60)
        with listener.accept()[0] as peer:
            assert (peer.recv(1) == b"\x16") == has_tls
        listener.close()
        assert ("tls=disable" in said.result()) == has_tls


# ---- Cassandra -------------------------------------------------------------------------------------

def make_keyspace(node, name, replicas=1):
    node.cql("CREATE KEYSPACE %s WITH replication = {'class': 'SimpleStrategy', 'replication_factor': %d}"
             % (name, replicas))
    node.cql("CREATE TABLE %s.mam_config (user_jid text, remote_jid text, behaviour text, "
             "PRIMARY KEY (user_jid, remote_jid))" % name)


@pytest.fixture(scope="module")
def node():
    n = cassandra.shared()
    n.url = "cassandra://%s:%d" % (n.address, n.port)
    yield n
    for name in NAME, NAME + "_few":
        n.cql("DROP KEYSPACE IF EXISTS " + name)


@pytest.mark.outside("starts Cassandra")
@pytest.mark.heavy
def test_cassandra(node, closed_port, make_server, connect):
    make_keyspace(node, NAME)
    with node.session() as s:
        def insert(table, columns, *values):
            s.query("INSERT INTO %s.%s (%s) VALUES (%s)" % (
                NAME, table, ", ".join(columns), ", ".join("?" * len(values))), *values)

        of_users = "user_jid", "with_jid", "id", "from_jid", "remote_jid", "message"
        of_rooms = "room_jid", "with_nick", "id", "from_jid", "nick_name", "message"
        for table, c in ("mam_message", of_users), ("mam_muc_message", of_rooms):
            s.query("CREATE TABLE %s.%s (%s text, %s text, %s bigint, %s text, %s text, %s blob, "
                    "PRIMARY KEY ((%s, %s), id)) WITH CLUSTERING ORDER BY (id DESC)"
                    % (NAME, table, *c, *c[:2]))
        for owner, id_, sender, other, xml in MESSAGES:
            for filter_ in {"", other, other.split("/")[0]} if owner == JULIET else {""}:
                insert("mam_message", of_users, owner, filter_, id_, sender, other,
                       as_term("answer") if "answer" in xml else xml)
        for id_, nick, account, xml in SPEECHES:
            insert("mam_muc_message", of_rooms, GARDEN.jid, "", id_, account, nick, xml)
            insert("mam_muc_message", of_rooms, GARDEN.jid, nick, id_, "", nick, xml)
        for address, behaviour in ("", "N"), (ROMEO, "A"), ("tybalt@example.com", "N"):
            insert("mam_config", ("user_jid", "remote_jid", "behaviour"), JULIET, address, behaviour)

    url = "%s/%s" % (node.url.replace("//", "//%s," % closed_port), NAME)
    juliet = check_import(url, make_server, connect)
    prefs = juliet.iq("get", "<prefs xmlns='%s'/>" % MAM)[0]
    assert prefs.get("default") == "never"
    assert [[j.text for j in kind] for kind in prefs] == [[ROMEO], ["tybalt@example.com"]]


@pytest.mark.outside("starts Cassandra")
@pytest.mark.heavy
def test_what_cassandra_lacks_is_told(node):
    assert "has no keyspace %s_none" % NAME in refusal("%s/%s_none" % (node.url, NAME))
    make_keyspace(node, NAME + "_few", replicas=3)
    url = "%s/%s_few" % (node.url, NAME)
    assert "read fewer replicas" in refusal(url)
    p = convert(url + "?consistency=one")
    assert p.returncode == 0 and "no table mam_message" in p.stderr and "no table mam_muc_message" in p.stderr


# ---- Elasticsearch ---------------------------------------------------------------------------------

@pytest.fixture
def search():
    s = opensearch.shared()
    s.users, s.rooms = opensearch.prefix_of(NAME) + "users", opensearch.prefix_of(NAME) + "rooms"
    s.url = "elasticsearch://%s?index=%s&room_index=%s" % (s.host, s.users, s.rooms)
    yield s
    s.drop(opensearch.prefix_of(NAME))


def fill(search, index, documents):
    """No refresh: the import has to ask for it."""
    search.call("PUT", "/" + index, {
        "settings": {"number_of_shards": 2, "number_of_replicas": 0, "refresh_interval": -1},
        "mappings": {"dynamic": False, "properties": {"mam_id": {"type": "long"}}}})
    lines = [line for d in documents for line in ({"index": {}}, d)]
    assert not search.call("POST", "/%s/_bulk?filter_path=errors" % index, lines)["errors"]


@pytest.mark.outside("starts OpenSearch")
@pytest.mark.heavy
def test_elasticsearch(search, closed_port, make_server, connect):
    fill(search, search.users, [
        {"owner": owner, "mam_id": id_, "source_jid": sender, "remote": other.split("/")[0], "message": xml,
         "body": "undefined"} for owner, id_, sender, other, xml in MESSAGES])
    fill(search, search.rooms, [
        {"room": GARDEN.jid, "mam_id": id_, "source_jid": GARDEN.at(nick), "from_jid": account,
         "message": xml} for id_, nick, account, xml in SPEECHES])
    check_import(search.url.replace("//", "//%s," % closed_port), make_server, connect)


@pytest.mark.outside("starts OpenSearch")
@pytest.mark.heavy
def test_what_elasticsearch_lacks_is_told(search):
    assert "has neither the index" in refusal(search.url)
    good = {"owner": JULIET, "mam_id": mam_id(1), "source_jid": ROMEO, "message": stanza("kept")}
    fill(search, search.users, [good, {**good, "mam_id": float(mam_id(2))}, {"mam_id": mam_id(3)}])
    p = convert(search.url)
    assert "no index %s" % search.rooms in p.stderr and "left out: 2 documents" in p.stderr
    assert [b.text for b in ET.fromstring(p.stdout).iterfind(".//{*}body")] == ["kept"]
    search.call("POST", "/%s/_close" % search.users)
    try:
        assert "reading the index %s failed" % search.users in refusal(search.url)
    finally:
        search.call("POST", "/%s/_open" % search.users)

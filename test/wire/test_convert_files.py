"""meerkat-convert on small files that are written here: Prosody's stores, and configurations."""

import json
import os
import subprocess
import xml.etree.ElementTree as ET

import pytest

from mk import certs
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


# ---- configurations --------------------------------------------------------------------------------

@pytest.fixture
def config(tmp_path):
    """config(file name, content): the finished converter."""
    def convert(name, content):
        (tmp_path / name).write_text(content)
        return run("--config", tmp_path / name)
    return convert


HOSTS = '[general]\nhosts = ["a.test"]\n'
LDAP = {
    "ejabberd.yml": """
hosts: [ a.test ]
certfiles: [ "%(folder)s/privkey.pem", "%(folder)s/fullchain.pem" ]
auth_method: ldap
ldap_servers: [ one.test, two.test ]
ldap_port: 6360
ldap_encrypt: tls
ldap_rootdn: "cn=chat,dc=test"
ldap_password: "a${b}\\tc"
ldap_base: "dc=test"
""",
    "mongooseim.toml": HOSTS + """
[[listen.c2s]]
  tls = { mode = "tls", certfile = "%(folder)s/fullchain.pem", keyfile = "%(folder)s/privkey.pem" }
[auth.ldap]
  base = "dc=test"
[outgoing_pools.ldap.default.connection]
  servers = ["one.test", "two.test"]
  port = 6360
  tls.verify_mode = "peer"
  %(dn)s = "cn=chat,dc=test"
  password = "a${b}\\tc"
"""}


@pytest.mark.parametrize("name, dn", [
    ("ejabberd.yml", ""), ("mongooseim.toml", "rootdn"), ("mongooseim.toml", "root_dn")])
def test_ldap(config, tmp_path, name, dn):
    """MongooseIM has renamed `rootdn` to `root_dn`."""
    made = config(name, LDAP[name] % {"folder": certs.make(str(tmp_path / "certs"), "a.test"), "dn": dn})
    assert "auth: [ ldap ]" in made.stdout
    assert ('ldap: { servers: [ "ldaps://one.test:6360", "ldaps://two.test:6360" ], '
            'bind_dn: "cn=chat,dc=test", bind_password: "a$${b}\\x09c", base: "dc=test" }') in made.stdout
    assert "ldap: attributes and filters" in made.stderr


@pytest.mark.parametrize("theirs, ours", [
    ("90", "90s"), ("2 hours", "2h"), ("5 min", "5m"), ("1500 ms", "1500ms"), ("1500 msec", "1500ms"),
    ("1500 milliseconds", "1500ms"), ("infinity", None)])
def test_times(config, theirs, ours):
    made = config("ejabberd.yml", "hosts: [ a.test ]\nmodules: { mod_ping: { ping_interval: %s } }" % theirs)
    assert ("ping: { interval: %s }" % ours if ours else "ping:\n") in made.stdout
    assert ("mod_ping: ping_interval" in made.stderr) == (ours is None)


def test_what_an_ejabberd_has_and_meerkat_lacks_is_named(config):
    made = config("ejabberd.yml", """
hosts: [ a.test ]
certfiles: [ "/certs/*.pem" ]
auth_method: [ mnesia, external ]
acl: { admin: { user: [ { ops: a.test }, anybody ] } }
listen:
  - { port: 5222, module: ejabberd_c2s }
  - { port: 5347, module: ejabberd_service, password: x }
modules: { mod_stun_disco: {} }
""")
    assert made.returncode == 0 and "administrators: [ ops@a.test ]" in made.stdout
    for note in ("certificates in /certs/*.pem", "a.test has no certificate", "authentication by 'external'",
                 "port 5222: clients without TLS", "port 5347: name the components",
                 "mod_stun_disco: the plugin extdisco"):
        assert note in made.stderr and note in made.stdout


def test_what_a_mongooseim_has_and_meerkat_lacks_is_named(config):
    made = config("mongooseim.toml", HOSTS + """
[[listen.c2s]]
  port = 5222
[[listen.component]]
  port = 8888
  ip_address = "127.0.0.1"
[[listen.http]]
  port = 5551
  [[listen.http.handlers.mongoose_graphql_handler]]
[auth]
  max_users_per_domain = 10
""")
    assert "{ kind: component, port: 8888, tls: none, address: 127.0.0.1 }" in made.stdout
    assert "kind: http" not in made.stdout
    for note in ("port 5222: clients without TLS", "port 8888: name the components",
                 "port 5551: mongoose_graphql_handler", "auth.max_users_per_domain"):
        assert note in made.stderr and note in made.stdout


DATABASES = {
    "cassandra": ("""
[outgoing_pools.cassandra.default.connection]
  servers = [{host = "db1.test", port = 9043}, {host = "::1"}]
  auth.plain = {username = "chat", password = "a: b"}
  tls = {verify_mode = "none", ciphers = "HIGH"}
[outgoing_pools.cassandra.spare.connection]
[modules.mod_mam]
  backend = "cassandra"
  pm = {}
  muc.backend = "rdbms"
""", ["  archive: cassandra\n", 'cassandra: { host: "db1.test:9043, [::1]", keyspace: mongooseim, '
      'user: chat, password: "a: b", tls: require }'],
        ["import cassandra://", "connection.tls.ciphers", "outgoing_pools.cassandra.spare", "not to rdbms"]),
    "elasticsearch": ("""
[outgoing_pools.elastic.default.connection]
  host = "es.test"
  port = 9201
[modules.mod_mam]
  pm.backend = "elasticsearch"
""", ["  archive: opensearch\n", "opensearch: { host: es.test, port: 9201 }", "mam: { search: true }"],
        ["import elasticsearch://"]),
    "riak": ("""
[outgoing_pools.riak.default.connection]
  address = "kv.test"
  port = 8087
  credentials = {user = "chat", password = "secret"}
[auth.riak]
[modules]
  mod_roster.backend = "riak"
  mod_vcard.backend = "riak"
  mod_private.backend = "riak"
  mod_privacy.backend = "riak"
  mod_blocking.backend = "riak"
  mod_offline.backend = "riak"
  mod_last.backend = "riak"
  mod_mam.backend = "riak"
""", ["auth: [ internal ]", "  accounts: riak\n", "  offline: riak\n",
      "riak: { host: kv.test, port: 8087, user: chat, password: secret, tls: verify }"],
        ["import riak://", "bucket type meerkat", "archives go to the default backend"]),
    "redis": ("""sm_backend = "redis"
[outgoing_pools.redis.default.connection]
  host = "cache.test"
  database = 2
[outgoing_pools.rdbms.default.connection]
  driver = "pgsql"
[modules.mod_vcard]
  backend = "ldap"
""", ["sessions-redis: { host: cache.test, database: 2 }"],
        ["JSON", "outgoing_pools.rdbms.default", "mod_vcard: backend ldap"]),
    "mnesia": ("[auth.internal]\n[modules.mod_mam]\n", ["  default: dqlite\n", "dqlite: { max_size: 1GB }"],
               ["mnesia dump", "in memory"])}


@pytest.mark.parametrize("database", DATABASES)
def test_databases_of_a_mongooseim(config, tmp_path, database):
    """The check contacts no database."""
    toml, parts, notes = DATABASES[database]
    made = config("mongooseim.toml", HOSTS + toml)
    for part in parts:
        assert made.stdout.count(part) == 1, made.stdout
    for note in notes:
        assert note in made.stderr and note in made.stdout
    (tmp_path / "meerkat.yml").write_text(made.stdout + "\nserver: " + json.dumps(
        {"data_dir": str(tmp_path), "plugin_dirs": [os.path.join(BUILD, "modules")]}))
    p = subprocess.run([os.path.join(BUILD, "meerkatd"), "--check", "-c", tmp_path / "meerkat.yml"],
                       capture_output=True, text=True, timeout=60)
    assert p.returncode == 0, p.stderr + made.stdout


@pytest.mark.parametrize("toml, yaml", [
    (r'"a\"b\\c"', r'"a\"b\\c"'), (r"'a\tb'", r'"a\\tb"'), ('"""\r\none\ntwo"""', r'"one\x0atwo"'),
    ('"""one \\\n    two"""', '"one two"'), ('"""say "hi""""', r'"say \"hi\""'), ("'''it's'''", '"it\'s"'),
], ids=["escapes", "literal", "lines", "continued", "quote-at-the-end", "long-literal"])
def test_strings_of_toml(config, toml, yaml):
    made = config("mongooseim.toml", HOSTS + '[modules."mod_muc"]\nname = %s\n' % toml)
    assert "muc: { name: %s }" % yaml in made.stdout, made.stderr


@pytest.mark.parametrize("line, why", [
    ('a = "open', "a text without its end"), (r'a = "\q"', "this escape sequence is not known"),
    ("= 1", "a name is missing"), ("a 1", "'=' is missing"), ("a =", "a value is missing"),
    ("a = [1 2]", "a list or a table without its end"), ("a = 1 2", "something stands behind a value"),
    ("a = " + "[" * 40, "values are nested too deeply"), ("[a", "']' is missing"),
    ("hosts = 1", "a name that has a value already"), ("hosts.a = 1", "a name that has a value already"),
    ("[[general]]", "a name that has a value already")])
def test_a_fault_in_toml_is_named_with_its_line(config, line, why):
    made = config("mongooseim.toml", HOSTS + line + "\n")
    assert (made.returncode, made.stdout) == (1, "") and "mongooseim.toml:3: " + why in made.stderr


@pytest.mark.parametrize("name, content, why", [
    ("a.yml", "modules: {}", "this is no ejabberd.yml"), ("a.toml", "[auth]", "this is no mongooseim.toml"),
    ("a.yml", "hosts: [", "a.yml:"), ("a.yml", "hosts: \0", "this is no text")])
def test_what_is_no_configuration_is_refused(config, name, content, why):
    made = config(name, content)
    assert (made.returncode, made.stdout) == (1, "") and why in made.stderr

"""`meerkatctl import config`: a meerkat.yml from the files of ejabberd, MongooseIM and Prosody."""

import itertools

import pytest
import yaml

from mk import AuthFailed, certs, name, others, text
from mk.dns import Dns
from mk.muc import Room, error
from support.convert_config import Made, serve

SUPPLY, CLOSED, CHANGED, LEFT = "You have to supply", "Closed", "Taken over, with", "Not taken over"


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """With a certificate for a.test and b.test."""
    return certs.make(str(tmp_path_factory.mktemp("certs")), "a.test", "b.test")


@pytest.fixture
def config(tmp_path, folder):
    """config(file name, content): CERTS in it stands for the folder of a certificate."""
    def convert(name, content, env=None):
        (tmp_path / name).write_text(content.replace("CERTS", folder))
        return Made(str(tmp_path / name), env)
    return convert


# ---- ejabberd --------------------------------------------------------------------------------------

C2S = "port: 5222, module: ejabberd_c2s, starttls_required: TRUE"


@pytest.fixture
def ejabberd(config):
    def convert(more="", listen=C2S, modules="mod_s2s_dialback: {}"):
        return config("ejabberd.yml", "hosts: [ a.test ]\ncertfiles: [ CERTS/*.pem ]\n"
                      "listen: [ { %s }, { port: 5269, module: ejabberd_s2s_in } ]\nmodules: { %s }\n%s" % (
                          listen, modules, more))
    return convert


def test_an_ejabberd_with_two_hosts(config, tmp_path):
    (tmp_path / "more.yml").write_text(
        "define_macro: { SECRET: 'a\"b#c' }\nmodules: { mod_last: {} }\nloglevel: debug\n")
    made = config("ejabberd.yml", """
hosts: [ a.test, B.test ]
certfiles: [ CERTS/privkey.pem, CERTS/fullchain.pem ]
loglevel: warning
define_macro: { PORT: 5333 }
include_config_file: { more.yml: { disallow: [ loglevel ] } }
listen:
  - { port: PORT, ip: "::", module: ejabberd_c2s, max_stanza_size: 262144, starttls_required: True,
      access: c2s, shaper: c2s_shaper, use_proxy_protocol: true }
  - port: 5443
    module: ejabberd_http
    tls: true
    request_handlers: { /ws: ejabberd_http_ws, /files: mod_http_upload, /api: mod_http_api }
  - { port: 8888, ip: 127.0.0.1, module: ejabberd_service, tls: true,
      hosts: { irc.a.test: { password: SECRET } } }
  - { port: 1883, module: mod_mqtt }
default_db: sql
sql_type: mysql
sql_password: hush
captcha_cmd: whisper
acl: { admin: { user: [ { ops: a.test } ] }, local: { user_regexp: "" } }
access_rules:
  c2s: { deny: blocked, allow: all }
  create: [ allow: local ]
  configure: { allow: { acl: admin, acl: all } }
shaper: { normal: { rate: 3000, burst_size: 20000 } }
shaper_rules: { c2s_shaper: { none: admin, normal: all }, max_user_sessions: 4 }
modules:
  mod_configure: {}
  mod_mam: {}
  mod_muc: { host: "rooms.@HOST@", access_create: create, min_message_interval: 1 }
  mod_http_upload: { host: up.a.test, access: all, put_url: "https://up.a.test:5443/files/" }
host_config:
  b.test: { auth_method: anonymous }
append_host_config:
  b.test: { modules: { mod_time: {} } }
""")
    made.has("level: warn", "stanza: 262144", "c2s-5333: { byte_rate: 3000, byte_burst: 20000 }",
             "{ kind: c2s, port: 5333, tls: starttls, proxy_protocol: true, shaper: c2s-5333 }",
             "port: 5443, tls: direct, address: 0.0.0.0, routes: [ websocket, upload ]",
             "kind: component, port: 8888, tls: direct", r'irc.a.test: { secret: "a\"b#c" }',
             "default: mysql", "max_resources: 4", "mam: { default: never }", "host: rooms.@HOST@",
             "create: users", "administrators: [ ops@a.test ]", "b.test: { type: people-2").passes_check()
    first, second = made.settings.split("people-2:")
    assert "host: up.@HOST@" in first and "upload: " not in second and "last:" in first
    assert 'url: "https://up.a.test:5443", old_paths: [ /files ]' in first
    assert "mechanisms: [ ANONYMOUS ]" in second and "time:" in second and "time:" not in first
    made.reports(LEFT, "mod_mqtt", "request_handlers./api", "mod_muc.min_message_interval", "captcha_cmd",
                 "shaper_rules.c2s_shaper.none").reports(SUPPLY, "proxy_from", "MySQL at localhost")
    assert not any(secret in made.stderr for secret in ("hush", "whisper", "b#c"))


@pytest.mark.parametrize("rules, is_open", [
    ("access_rules: { r: [ deny: blocked, allow ] }", True),
    ("access: { r: { blocked: deny, all: allow } }", True),
    ("acl: { x: { user: eve@else.test } }\naccess_rules: { r: { deny: x, allow: all } }", True),
    ("acl: { x: { server: a.test } }\naccess_rules: { r: { allow: x } }", True),
    ("acl: { x: { user_glob: 'e*' } }\naccess: { r: { x: deny, all: allow } }", False),
    ("acl: { x: { ip: 10.0.0.0/8 } }\naccess_rules: { r: { allow: x } }", False),
    ("", False)], ids=range(7))
def test_a_listener_that_kept_somebody_out_is_closed(ejabberd, rules, is_open):
    made = ejabberd(rules, C2S + ", access: r }, { port: 5280, module: ejabberd_http, http_bind: true")
    if is_open:
        made.has("port: 5222", "port: 5280")
    else:
        made.lacks("port: 5222", "port: 5280").reports(CLOSED, "port 5222", "access (r)")


def test_blocked_names_close_no_port_and_do_not_log_in(config, make_server, connect):
    s = make_server(start=False)
    serve(s, config("ejabberd.yml", """
hosts: [ %s, %s ]
certfiles: [ %s/*.pem ]
listen: [ { port: %d, ip: 127.0.0.1, module: ejabberd_c2s, starttls_required: true, access: c2s } ]
access_rules: { c2s: { deny: blocked, allow: all } }
host_config: { %s: { acl: { blocked: { user: [ Eve, root ] } } } }
""" % (s.domain, s.other, s.config["domains"][s.domain]["certificate"], s.port, s.domain)))
    for account in s.account("anna"), s.account("eve", s.other):
        assert connect(account, server=s).bare == account.jid
    with pytest.raises(AuthFailed, match="account-disabled"):
        connect(s.account("eve"), server=s)


def test_data_in_sqlite_is_named(ejabberd):
    ejabberd("sql_type: sqlite\nsql_database: /e.db", modules="mod_mam: { db_type: sql }").reports(
        SUPPLY, "meerkatctl import /e.db")


@pytest.mark.parametrize("module, rules, has, closed", [
    ("mod_register: {}", "", "registration: true", None),
    ("mod_register: { ip_access: r }", "{ allow: { ip: 10.0.0.0/8 } }", "allow_from: [ 10.0.0.0/8 ]", None),
    ("mod_register: { ip_access: r }", "[ deny: { ip: 10.0.0.1 }, allow ]", "deny_from: [ 10.0.0.1 ]", None),
    ("mod_register: { access: r }", "[ deny: { user_regexp: '^..$' }, allow ]", None, "registration"),
    ("mod_register: { captcha_protected: true }", "", None, "registration"),
    ("mod_muc: { access: r }", "{ allow: { server: a.test } }", None, "muc"),
    ("mod_muc: { access_create: r }", "{ allow: { user: ann } }", "create: admins", None),
    ("mod_http_upload: { access: r }", "{ allow: { user: ann } }", None, "upload"),
    ("mod_http_upload: {}", "", None, "upload"),
    ("mod_pubsub: { access_createnode: none }", "", "create: admins", None)], ids=range(10))
def test_rules_of_modules(ejabberd, module, rules, has, closed):
    made = ejabberd("access_rules: { r: %s }" % (rules or "[]"), modules=module).passes_check()
    if has:
        made.has(has)
    else:
        made.lacks(closed + ":").reports(CLOSED, closed)


def test_open_registration_is_reported(ejabberd):
    ejabberd(modules="mod_register: {}").reports(CHANGED, "open registration")


@pytest.mark.parametrize("rule, ours", [
    ("[ deny: { server: spam.test }, allow ]", "deny: [ spam.test ]"),
    ("[ allow: { server_glob: '*.friend.test' } ]", 'allow: [ "*.friend.test" ]'),
    ("[ deny: { server_regexp: spam }, allow ]", "federate: false"), ("none", "federate: false")])
def test_whom_an_ejabberd_federates_with(ejabberd, rule, ours):
    ejabberd("s2s_access: " + rule).has("host_types: { people: { %s } }" % ours, "names:").passes_check()


def test_logins_are_no_wider_than_before(ejabberd):
    ejabberd(listen=C2S + ", tls_verify: true, cafile: CERTS/fullchain.pem").has(
        "client_certificates: true", "client_ca: ").lacks("EXTERNAL").passes_check()
    ejabberd(listen=C2S + ", tls_verify: true").has("mechanisms: [ EXTERNAL ]").reports(CLOSED, "tls_verify")
    ejabberd("disable_sasl_mechanisms: [ digest-md5, plain ]").has("SCRAM-SHA-1").lacks(
        "PLAIN").passes_check()
    ejabberd("auth_method: ldap\nldap_base: dc=test\nldap_uids: { mail: '%u@a.test' }\n"
             "ldap_filter: (ou=chat)").has('filter: "(&(mail=%u@a.test)(ou=chat))"').passes_check()
    ejabberd("auth_method: ldap\nldap_base: dc=test\nldap_dn_filter: { x: [] }").lacks("ldap").reports(
        CLOSED, "ldap_dn_filter")


@pytest.mark.parametrize("theirs, ours", [
    ("90", "90s"), ("2 hours", "2h"), ("5 min", "5m"), ("1500 msec", "1500ms"), ("3 days", "1d"),
    ("infinity", None)])
def test_times(ejabberd, theirs, ours):
    made = ejabberd(modules="mod_ping: { ping_interval: %s }" % theirs)
    made.has("ping: { interval: %s }" % ours if ours else "ping:\n")
    assert ("mod_ping.ping_interval" in made.stderr) == (theirs in ("infinity", "3 days"))


EVE = "acl: { admin: { user: [ eve@a.test ] } }\n"
CONFIGURE = EVE + "access_rules: { configure: { allow: admin } }\n"


@pytest.mark.parametrize("rules, module, listen, administers", [
    (EVE, "mod_configure", C2S, False), (CONFIGURE, "mod_ping", C2S, False),
    (CONFIGURE, "mod_configure", C2S, True),
    (CONFIGURE, "mod_ping", "port: 5280, module: ejabberd_http, request_handlers: { /a: ejabberd_web_admin }",
     True)], ids=range(4))
def test_only_a_rule_in_use_makes_an_administrator(ejabberd, rules, module, listen, administers):
    made = ejabberd(rules, listen, module + ": {}, mod_announce: { access: { allow: admin } }")
    if administers:
        made.has("admin: { administrators: [ eve@a.test ] }")
    else:
        made.lacks("eve@").reports(LEFT, "eve@a.test does not administer").reports(CLOSED, "announcements by")


def test_an_administrator_of_some_hosts_does_not_get_all(config, prosody):
    config("ejabberd.yml", "hosts: [ a.test, b.test ]\nmodules: { mod_configure: {} }\n" + CONFIGURE +
           "host_config: { b.test: { access_rules: { configure: { deny: all } } } }").has(
        "admin: { domain_administrators: [ eve@a.test ] }").lacks(" administrators")
    prosody("", "admins = { 'eve@a.test' }", "modules_enabled = { 'admin_adhoc' } VirtualHost 'b.test'").has(
        "admin: { domain_administrators: [ eve@a.test ] }").lacks(" administrators")


def plugins(made):
    return yaml.safe_load(made.passes_check().stdout)["host_types"]["people"]["plugins"]


def test_ejabberds_quotas_block_list_and_defaults(ejabberd):
    made = ejabberd("shaper_rules: { soft_upload_quota: { 900: all }, hard_upload_quota: { 1000: all } }",
                    modules="mod_http_upload: { access: all }, mod_http_upload_quota: {}, mod_muc_rtbl: {}, "
                    "mod_muc: { default_room_options: [ mam: true, moderated: false ] }, mod_offline: {}, "
                    "mod_ping: ~, mod_stream_mgmt: {}, mod_avatar: {}, mod_pubsub: {}, mod_private: {}")
    ours = plugins(made)
    assert (ours["upload"]["quota"], ours["upload"]["per_day"]) == ("1000MB", 0)
    assert (ours["antispam"]["rtbl"], ours["antispam"]["rooms"]) == (["xmppbl.org/muc_bans_sha256"], ["all"])
    assert (ours["muc"]["is_moderated"], ours["muc"]["new_max_users"]) == (False, 200)
    assert ours["offline"]["max_messages"] == 1000000 and ours["sm"] == {"hibernate_timeout": 0}
    assert ours["ping"] == {"interval": "1m"}
    made.reports(CHANGED, "refuses new files", "a temporary room has an archive only")


def test_ejabberds_acme(config):
    source = """hosts: [ a.test, new.test ]
certfiles: [ CERTS/*.pem ]
listen:
  - { %s }
  - { port: 5280, module: ejabberd_http, request_handlers: { /.well-known/acme-challenge: ejabberd_acme } }
acme: { ca_url: "https://ca.test/", contact: "mailto:ops@a.test", auto: %%s }""" % C2S
    made = config("ejabberd.yml", source % "true").has("routes: [ acme ]")
    assert plugins(made)["acme"] == {"directory": "https://ca.test/", "challenge": "http-01",
                                     "email": "ops@a.test", "exclude": ["a.test"]}
    source = source.replace("certfiles", "#")
    assert "a certificate for" not in config("ejabberd.yml", source % "true").lacks("exclude").stderr
    config("ejabberd.yml", source % "false").lacks("acme:").reports(SUPPLY, "a certificate for new.test")


GATEWAY = {"secret": "s", "roster": "both", "presence": "roster", "message": True, "iq": ["urn:x set"],
           "delegate": ["urn:y node"]}


def test_ejabberds_privileges(ejabberd):
    made = ejabberd("acl: { gate: { server: [ gate.a.test, far.test ] } }\n"
                    "access_rules: { gate: { allow: gate }, others: { deny: gate, allow: all } }",
                    "port: 5347, module: ejabberd_service, hosts: { gate.a.test: { password: s }, "
                    "plain.a.test: { password: t } }",
                    "mod_privilege: { roster: { get: gate, set: gate }, message: { outgoing: gate }, "
                    "presence: { roster: gate, managed_entity: others }, iq: { 'urn:x': { set: gate } } }, "
                    "mod_delegation: { namespaces: { 'urn:y': { access: { allow: { server: gate.a.test } }, "
                    "filtering: [ node ] }, 'urn:z': { access: all }, 'urn:none': {} } }")
    assert plugins(made)["component"]["components"] == {
        "gate.a.test": GATEWAY, "plain.a.test": {"secret": "t", "presence": "managed_entity"}}
    made.reports(CLOSED, "far.test").reports(SUPPLY, "urn:z")


def test_prosodys_privileges_names_and_block_list(prosody):
    made = prosody("privilege delegation register tombstones block_registrations smacks uptime", """
allow_registration = true block_registrations_users = { "boss" } user_tombstone_expiry = 86400""", """
privileged_entities = { ["ann@a.test"] = { roster = "get" }, ["gate.a.test"] = {
    roster = "both", presence = "roster", message = "outgoing", iq = { ["urn:x"] = "set" } } }
delegations = { ["urn:y"] = { jid = "gate.a.test", filtering = { "node" } },
                ["urn:z"] = { jid = "gate.a.test", filtering = { "a", "b" } } }
Component "gate.a.test" component_secret = "s" modules_enabled = { "privilege", "delegation" }
Component "rooms.a.test" "muc" modules_enabled = { "muc_rtbl" } muc_rtbl_jid = "list.test"
    muc_tombstones = false muc_room_default_change_subject = true""")
    ours = plugins(made)
    assert ours["component"]["components"] == {"gate.a.test": GATEWAY}
    assert [ours["register"][k] for k in ("registration", "reserved", "reserve_removed")] == [
        True, ["boss"], "1d"]
    assert ours["antispam"]["rtbl"] == ["list.test/muc_bans_sha256"] and ours["sm"]["resume_timeout"] == "10m"
    made.has("keep_destroyed: 0, occupants_set_subject: yes").lacks("last:").reports(LEFT, "uptime")
    made.reports(CLOSED, "ann@a.test", "at most one attribute")
    prosody("register block_registrations", "allow_registration = true block_registrations_require = 'x'"
            ).lacks("registration:").reports(CLOSED, "block_registrations")
    prosody("invites").has("password_change: false, removal: false")


def test_missing_files_are_named(config):
    config("ejabberd.yml", "hosts: [ a.test ]\ncertfiles: [ none/*.pem ]\ninclude_config_file: gone.yml\n"
           "listen: [ { %s } ]" % C2S).reports(SUPPLY, "none/*.pem", "gone.yml", "a certificate for a.test")


# ---- MongooseIM ------------------------------------------------------------------------------------

HOSTS = '[general]\nhosts = ["a.test"]\n'


def test_limits_of_mongooseims_services(config):
    config("mongooseim.toml", HOSTS + """[[listen.c2s]]
  port = 5222
  tls = { certfile = "CERTS/fullchain.pem", verify_mode = "none" }
[modules.mod_mam]
  message_retraction = false
  enforce_simple_queries = true
  pm = {}
[modules.mod_muc]
  default_room.max_users = 50
[modules.mod_pubsub_old]
  max_subscriptions_node = 7
""").has("retraction: false", "counts: false", "new_max_users: 50", "max_subscribers: 7").passes_check()


def test_a_default_ban_on_private_messages(config):
    config("mongooseim.toml", HOSTS + """[modules.mod_muc]
  default_room.allow_private_messages = false
""").has("allow_pm: none").passes_check()


@pytest.mark.parametrize("option, who", [
    ("allow_private_messages: false", "none"), ("allowpm: moderators", "moderators"),
    ("allowpm: few", "none"), ("allow_private_messages_from_visitors: nobody", "participants")])
def test_ejabberds_defaults_for_private_messages(config, option, who):
    config("ejabberd.yml", "hosts: [ a.example ]\nmodules: { mod_muc: { default_room_options: { %s } } }\n"
           % option).has("allow_pm: " + who)


def test_domain_administrators_and_the_limit_of_accounts(config):
    config("mongooseim.toml", HOSTS + """[[listen.http]]
  port = 5541
  [[listen.http.handlers.mongoose_graphql_handler]]
    path = "/api/graphql"
    schema_endpoint = "domain_admin"
[auth]
  max_users_per_domain = 30
[auth.internal]
""").has(" admin:", "max_accounts: 30").passes_check()


def test_mongooseims_apps_may_make_short_passwords(config):
    made = config("mongooseim.toml", HOSTS + "[modules.mod_register]")
    made.has("password_min: 1").reports(CHANGED, "any length")


def test_the_report_says_that_removed_names_stay_taken(config):
    made = config("mongooseim.toml", HOSTS + """[modules.mod_register]
[modules.mod_auth_token]
[modules.mod_keystore]
  keys = [{ name = "provision_pre_shared", type = "file", path = "/etc/mongooseim/provision.key" }]
""")
    made.reports(CHANGED, "`reserve_removed: 0s`", "does not bring back a removed account")


def test_mongooseims_tokens(config):
    made = config("mongooseim.toml", """general.hosts = ["a.test"]
general.host_types = ["tenants"]
[auth.jwt]
  secret.value = "%s"
  algorithm = "HS256"
  username_key = "user"
""" % ("k" * 32))
    made.reports(CHANGED, "`audience: none`", "`lasting_credentials: yes`", "at each domain of 'tenants'")
    types = yaml.safe_load(made.passes_check().settings)["host_types"]
    assert [(t["plugins"]["jwt"]["audience"], t["plugins"]["jwt"]["bare_name_domains"])
            for t in types.values()] == [("none", ["a.test"]), ("none", ["*"])]


def test_mongooseims_defaults(config):
    made = config("mongooseim.toml", 'general.hosts = ["a.test"]\n[auth.internal]\n[modules]\n'
                  "mod_roster = {}\nmod_stream_management = {}\nmod_offline = {}\nmod_ping.ping_interval = 9")
    made.has("max_resources: 100\n", "roster: { versioning: false }", "sm: { resume_timeout: 10m }",
             "max_messages: 1000000", "ping: { interval: 9s, timeout: 32s }").lacks("csi").passes_check()


@pytest.mark.parametrize("modules, most", [
    ("mod_csi = {}", 20), ("mod_csi.buffer = {}", 20), ("mod_csi.buffer.max_size = 7", 7),
    ("mod_csi = {}\nmod_event_pusher.push.rules = []", 0)])
def test_mongooseims_csi_buffer(config, modules, most):
    made = config("mongooseim.toml", HOSTS + "[modules]\n" + modules)
    made.has("csi: { max: %d }" % most, "resource_conflict: replace_oldest").passes_check()
    assert ("mod_csi" in made.stderr) == (modules == "mod_csi = {}")


def test_mongooseims_push_rules(config):
    made = config("mongooseim.toml", HOSTS + """[modules.mod_event_pusher.push]
rules = [
  { conditions = [{ jingle = true, type = "chat" }, { moon = "full" }], action = "push", content = "jingle" },
  { conditions = [{ client_state = "active" }, { body = "empty" }], action = "skip" },
  { action = "push", content = "message" } ]
""").reports(SUPPLY, "rule-1-2").passes_check()
    only, = yaml.safe_load(made.stdout)["host_types"].values()
    assert list(only["plugins"]["push"]["rules"].values()) == [
        {"jingle": "present", "type": "chat", "action": "jingle"},
        {"client_state": "active", "action": "skip"}, {"body": "empty", "action": "skip"},
        {"action": "message"}]


def test_tls_early_data(config):
    made = config("mongooseim.toml", HOSTS + """[[listen.c2s]]
  port = 5223
  tls = { mode = "tls", certfile = "CERTS/fullchain.pem", early_data = true, session_tickets = "stateless" }
""")
    made.has("early_data: true").passes_check()
    assert "session_tickets" not in made.stderr


def test_push_events_and_components_of_mongooseim(config):
    made = config("mongooseim.toml", HOSTS + """[listen]
  component = [ { port = 8888, ip_address = "127.0.0.1", password = "one", conflict_behaviour = "kick_old" },
                { port = 8889, password = "two", hidden_components = true, check_from = false } ]
[auth.http]
[outgoing_pools.http]
  relay.connection = { host = "https://localhost:8443", tls.verify_mode = "none" }
  http_pool.connection = { host = "http://localhost:8000", path_prefix = "/hooks/" }
  auth.connection.host = "http://localhost:8001"
[modules]
  mod_inbox = {}
  mod_push_service_mongoosepush = { pool_name = "relay", api_version = "v2" }
  mod_pubsub_old = { plugins = ["push"], host = "nodes.@HOST@" }
[modules.mod_event_pusher]
  push.virtual_pubsub_hosts = ["my_push.a.test"]
  http.handlers = [ { callback_module = "mine" }, { path = "/chat" } ]
""")
    made.has("any_topic: true", "api: v2", "verify: false", "my_push.a.test", "count: unread", "remember: 0",
             "localhost:8000/hooks/chat", "format: form", "secret: one", "secret: two", "several: replace",
             "hidden: true", "check_from: false", "push_nodes: default", "detached: none")
    made.reports(CHANGED, "detached: none")
    made.reports(LEFT, "http.handlers").reports(CHANGED, "push nodes").passes_check()


def test_optional_certificates_of_mongooseim(config):
    config("mongooseim.toml", HOSTS + """[[listen.c2s]]
  port = 5222
  tls = { certfile = "CERTS/fullchain.pem", cacertfile = "CERTS/fullchain.pem" }
[auth]
  sasl_mechanisms = ["external", "plain"]
  sasl_external = ["common_name", "auth_id"]
  sasl_external_common_name.prefix = "device"
  internal = {}
""").has("client_certificates: true", "PLAIN", "common_name: true", "name_prefix: device").reports(
        LEFT, "sasl_external").passes_check()


def test_a_list_of_mechanisms_keeps_logins_by_token(config):
    def mechanisms(auth, modules):
        made = config("mongooseim.toml", HOSTS + "[auth]\ninternal = {}\n%s\n[modules]\n%s" % (auth, modules))
        return yaml.safe_load(made.stdout)["host_types"]["a.test"]["mechanisms"]
    tokens = "mod_auth_token = {}\nmod_sasl2 = {}\nmod_fast_auth_token = {}\n"
    theirs = 'sasl_mechanisms = ["oauth", "ht_sha256_none", "ht_sha3_512_expr", "plain"]'
    ours = ["X-OAUTH", "HT-SHA-256-NONE", "HT-SHA-3-512-EXPR", "PLAIN"]
    assert mechanisms(theirs, tokens) == ours
    assert mechanisms(theirs, "") == ["PLAIN"]
    assert mechanisms('sasl_mechanisms = ["plain"]', tokens) == ["PLAIN"]
    assert set(mechanisms("anonymous = {}", tokens)) > {"ANONYMOUS", *ours}


@pytest.mark.parametrize("service, archived", [("muclight", "muc-light"), ("conference", "muc")])
def test_room_archives_of_a_host_type_with_a_space(config, service, archived):
    made = config("mongooseim.toml", HOSTS + """host_types = ["my tenants"]
[modules]
  mod_muc = {}
  mod_muc_light = {}
  mod_mam.muc.host = "%s.@HOST@"
""" % service)
    plugins = yaml.safe_load(made.stdout)["host_types"]["my tenants"]["plugins"]
    assert [name for name in ("muc", "muc-light") if plugins[name].get("is_logged", True)] == [archived]


def test_a_mongooseim_with_host_types(config):
    made = config("mongooseim.toml", HOSTS + """host_types = ["test type"]
language = "en"
[[listen.c2s]]
  port = 5_222
  access = "c2s"
  shaper = "normal"
  tls = { mode = "starttls_required", certfile = "CERTS/fullchain.pem", verify_mode = "none" }
[[listen.s2s]]
  port = 5269
[[listen.service]]
  port = 8888
  password = "hush"
[[listen.http]]
  port = 5551
  [[listen.http.handlers.mongoose_graphql_handler]]
    path = "/api/graphql"
    schema_endpoint = "admin"
    username = "root"
    password = "whisper"
    allowed_categories = ["stat"]
[[listen.http]]
  port = 5286
  tls = { verify_mode = "selfsigned_peer", cacertfile = "CERTS/fullchain.pem" }
  handlers.mongoose_client_api = [{}]
[[listen.http]]
  port = 5285
  tls = { verify_mode = "peer" }
  [[listen.http.handlers.mod_websockets]]
    path = "/ws"
[auth.rdbms]
[shaper.normal]
  max_rate = 16_384
[acl]
  local = [{}]
[access]
  c2s = [{acl = "blocked", value = "deny"}, {acl = "all", value = "allow"}]
  create = [{acl = "local", value = "allow"}]
[s2s]
  default_policy = "deny"
  host_policy = [{host = "friend.test", policy = "allow"}]
[modules.mod_muc]
  access_create = "create"
[modules.mod_register]
  ip_access = [{address = "127.0.0.0/8", policy = "allow"}, {address = "0.0.0.0/0", policy = "deny"}]
[[host_config]]
  host_type = "test type"
  modules.mod_csi.buffer_max = 40
  modules.mod_blocklist = {}
  modules.mod_broadcast = {}
  s2s.default_policy = "deny"
""")
    made.has("a.test: { type: a.test,", "compatibility: mongooseim", "byte_rate: 16384", "create: users",
             "kind: c2s, port: 5222, tls: starttls,", "allow_from: [ 127.0.0.0/8 ]", "secret: hush",
             'host_types: { a.test: { allow: [ friend.test ] }, "test type": { federate: false } }',
             "routes: [ graphql-admin ], admin_user: root").lacks("5285").passes_check()
    made.has("allowed_categories: [ stat ]", "announce:", "client_ca: ", "unsafe_self_signed_clients: true",
             'a.test: { not_loaded: [ blocklist, roster ] }, "test type": { not_loaded: [ roster ] }')
    second = made.settings.split('  "test type":\n')[1]
    assert "csi: { max: 40 }" in second and "muc:" not in second
    made.reports(CHANGED, "who has an account").reports(CLOSED, "port 5285").reports(LEFT, "general.language")
    assert "hush" not in made.stderr and "whisper" not in made.stderr


@pytest.mark.parametrize("tls, demands", [
    ('verify_mode = "peer"', True), ("verify_peer = true", True),
    ('cacertfile = "CERTS/fullchain.pem"', True),
    ('verify_mode = "peer", verify_peer = false', False),
    ('verify_mode = "peer", disconnect_on_failure = false', False)], ids=range(5))
def test_certificates_of_clients(config, tls, demands):
    made = config("mongooseim.toml", HOSTS + '[auth.rdbms]\n[[listen.c2s]]\nport = 5223\n'
                  'tls = { mode = "tls", %s }' % tls).has("port: 5223")
    assert (("client_ca: " if "cacertfile" in tls else "[ EXTERNAL ]") in made.settings) == demands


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
def test_ldap(config, name, dn):
    """MongooseIM has renamed `rootdn` to `root_dn`."""
    config(name, LDAP[name] % {"folder": "CERTS", "dn": dn}).has(
        "auth: [ ldap ]", 'ldap: { servers: [ "ldaps://one.test:6360", "ldaps://two.test:6360" ], '
        'bind_dn: "cn=chat,dc=test", bind_password: "a$${b}\\x09c", base: "dc=test"').passes_check()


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
""", ["  archive: opensearch\n", "opensearch: { host: es.test, port: 9201, tls: disable }",
      "mam: { search: true,"],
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
""", ["sessions-redis: { host: cache.test, database: 2, tls: disable }"],
        ["JSON", "outgoing_pools.rdbms", "mod_vcard.backend"]),
    "pgsql": ("""
[auth.rdbms]
[outgoing_pools.rdbms.default.connection]
  driver = "pgsql"
  host = "db.test"
  database = "chat"
  username = "mim"
  password = "hush"
  tls.verify_mode = "none"
""", ["  default: pgsql\n",
      "pgsql: { host: db.test, user: mim, password: hush, database: chat, schema: meerkat, "
      "sslmode: require }"], ["PostgreSQL at db.test"]),
    "mnesia": ("[auth.internal]\n[modules.mod_mam]\n", ["  default: dqlite\n", "dqlite: { max_size: 1GB }"],
               ["mnesia dump", "in memory"])}


@pytest.mark.parametrize("database", DATABASES)
def test_databases_of_a_mongooseim(config, database):
    """The check contacts no database."""
    toml, parts, notes = DATABASES[database]
    config("mongooseim.toml", HOSTS + toml).has(*parts).reports("", *notes).passes_check()


ROOM_PASSWORDS = """mod_muc = { http_auth_pool = "doors", default_room = { password_protected = true } }
[outgoing_pools.http.doors.connection]
host = "%s"
path_prefix = "/rooms/"
"""


@pytest.mark.parametrize("modules, parts", [
    ("mod_offline_stub = {}\nmod_adhoc.report_commands_node = true\nmod_bosh.server_acks = true\n"
     "mod_extdisco = {}\nmod_caps.iq_response_timeout = 2000",
     ["when_offline: silence", "list_node: true", "always_ack: true", "valid: 1h", "timeout: 2s"]),
    ('mod_muc_light.config_schema = [{ field = "price", float_value = 0.5 },\n'
     '{ field = "open", boolean_value = true, internal_key = "all_can_invite" }]',
     ["type: number", "type: boolean", "means: all_can_invite"]),
    ('mod_register.access = "none"\n[auth.password]\nhash = ["sha", "sha384"]',
     ["removal: false", "hashes: [ SHA-1, SHA-384 ]"]),
    ("mod_mam.muc = {}\nmod_muc = {}\nmod_muc_light = {}",
     ["muc-light: { message_rate: 0, is_logged: false }"]),
    ('mod_extdisco.service = [{ type = "turn", host = "t.test", secret = "%s", ttl = 100 }]' % ("s" * 20),
     ["valid: 100s"]),
    ('mod_http_upload.s3 = { bucket_url = "https://b.test", access_key_id = "k", secret_access_key = "s", '
     'add_acl = true }', ["direct: true", "public_acl: true", "hide: all"]),
    ("mod_mam.pm = {}", ["search: true", "markers: false"]),
    ('mod_external_filter.pool_tag = "judge"\n[outgoing_pools.http.judge.connection]\n'
     'host = "https://judge.test"', ["away: deliver"]),
    ("mod_mam.muc.archive_chat_markers = true", ["markers: true", "preferences: false"]),
    ('mod_pubsub = { max_items_per_node = 7, default_node_config = { max_items = "infinity" } }',
     ["account_defaults", "max_items=max", "max_items: 7"]),
    ('mod_pubsub_old = { plugins = ["pep"], item_publisher = true, '
     'default_node_config = { access_model = "whitelist" } }',
     ["node_defaults", "access_model=whitelist", "itemreply=publisher", "max_items=1",
      "pep: mod_pubsub_old"]),
    ('mod_pubsub_old.plugins = ["hometree"]\nmod_mam.pm.no_stanzaid_element = true\n'
     "mod_muc = { min_message_interval = 2, hibernated_room_check_interval = 1, "
     "hibernated_room_timeout = 0 }",
     ["hometree: true", "pep: no", "hide: chat", "min_slow_mode: 2s", "idle_owner: 91s"]),
    (ROOM_PASSWORDS % "https://doors.test",
     ["https://doors.test/rooms/check_password", "is_protected: true", "http-client", "keep_destroyed: 0"])])
def test_options_of_mongooseims_modules(config, modules, parts):
    config("mongooseim.toml", HOSTS + "[auth.internal]\n[modules]\n" + modules).has(*parts).passes_check()


@pytest.mark.parametrize("service, types", [("", []), ('service_bosh.host_types = ["a.test"]', ["a.test"])])
def test_options_of_mongooseims_streams(config, service, types):
    made = config("mongooseim.toml", HOSTS + """hide_service_name = true
[[listen.c2s]]
  port = 5222
  max_stanza_size = 2048
  backwards_compatible_session = false
[[listen.http]]
  port = 5280
  handlers.mongoose_bosh_handler = [{ path = "/http-bind" }]
  handlers.mongoose_websocket_handler = [{ path = "/ws", max_stanza_size = 500 }]
[auth.internal]
[modules]
  mod_offline_chatmarkers = {}
  mod_disco.server_info = [{ name = "abuse-addresses", urls = ["abuse@a.test"] },
    { name = "sales-addresses", urls = ["sales@a.test"], modules = ["mod_muc"] }]
[services]
""" + service)
    made.has("hide_service: true", "stanza: 2048", "legacy_session: false", "max_stanza: 500",
             "SHA-224", "merge_markers: true", "abuse@a.test").lacks("sales@").passes_check()
    assert yaml.safe_load(made.stdout)["host_types"]["a.test"]["plugins"]["bosh"]["host_types"] == types


def test_bosh_without_a_listener_starts(ejabberd):
    ejabberd(modules="mod_bosh: {}").passes_check()


def test_the_service_for_room_passwords_keeps_its_plain_url(config):
    made = config("mongooseim.toml", HOSTS + "[modules]\n" + ROOM_PASSWORDS % "http://doors.test")
    made.has("http://doors.test/rooms/check_password").passes_check()


# ---- Prosody ---------------------------------------------------------------------------------------

def test_a_prosody_with_components(config, tmp_path):
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "conf.d" / "b.cfg.lua").write_text(
        'VirtualHost "b.test" { authentication = "anonymous" }\nVirtualHost "off.test"\nenabled = false\n')
    made = config("prosody.cfg.lua", """
local domain = "a" .. '.test' --[[ a long
comment ]]
admins = { "ops@" .. domain }
modules_enabled = { "mam"; "register", "dialback", "limits", "admin_adhoc", "s2s_blacklist", "motd", "ping" }
modules_disabled = { "ping" }
modules_enabled:append { "time" }
certificates = "CERTS"
limits = { c2s = { rate = "10kb/s" } }
c2s_direct_tls_ports = { 5223 }
interfaces = { "*", "::" }
s2s_blacklist = { "spam.test" }
allow_registration = true
whitelist_registration_only = true
registration_whitelist = { "10.0.0.1" }
if domain == "a.test" then archive_expires_after = "1m" else archive_expires_after = "1d" end
VirtualHost (domain)
  default_archive_policy = "roster"
Component ("rooms." .. domain) "muc"
  restrict_room_creation = "local"
Component "up.a.test" "http_file_share"
  http_file_share_size_limit = 2^20 * (3 + 1)
Component "irc.a.test"
  component_secret = [[hush]]
Component "proxy.a.test" "proxy65"
Include "conf.d/*.cfg.lua"
""")
    made.has("mam: { retention: 31d, max_page: 50, default: roster }", "host: rooms.@HOST@", "time:",
             "max_size: 4194304", 'url: "https://@HOST@:5281"', "irc.a.test: { secret: hush }",
             "allow_from: [ 10.0.0.1 ]", "administrators: [ ops@a.test ]", "byte_rate: 10000",
             "people: { deny: [ spam.test ] }, people-2: { federate: false }", "mechanisms: [ ANONYMOUS ]",
             "{ kind: c2s, port: 5223, tls: direct, shaper", "port: 5347, tls: none, address: 127.0.0.1")
    made.has("create: host_type")
    made.lacks("ping", "off.test", "0.0.0.0").reports(LEFT, "modules_enabled.motd", "off.test")
    assert "hush" not in made.passes_check().stderr


@pytest.fixture
def prosody(config):
    def convert(modules, options="", components=""):
        return config("prosody.cfg.lua", 'ssl = { certificate = "CERTS/fullchain.pem", key = '
                      '"CERTS/privkey.pem" }\nmodules_enabled = { %s }\n%s\nVirtualHost "a.test"\n%s' % (
                          ", ".join(map(repr, modules.split())), options, components))
    return convert


@pytest.mark.parametrize("options, tls, plain", [
    ("", "starttls-optional", 0), ("allow_unencrypted_plain_auth = true", "starttls-optional", 2),
    ("insecure_sasl_mechanisms = {}", "starttls-optional", 2),
    ("allow_unencrypted_plain_auth = true insecure_sasl_mechanisms = { 'PLAIN' }", "starttls-optional", 0),
    ("insecure_sasl_mechanisms = { 'SCRAM-SHA-1' }", "starttls", 0),
    ("insecure_sasl_mechanisms = f()", "starttls", 0)])
def test_prosodys_logins_without_tls(prosody, options, tls, plain):
    made = prosody("bosh websocket register", "c2s_require_encryption = false " + options).passes_check()
    assert yaml.safe_load(made.stdout)["listeners"][0]["tls"] == tls
    assert made.settings.count("unsafe_plain_without_tls") == plain
    if tls == "starttls":
        made.reports(CLOSED, "insecure_sasl_mechanisms")
    else:
        made.has(" without_tls: true }")


def test_prosodys_web_clients_that_needed_tls(prosody):
    public = "http_interfaces = { '::' } "
    prosody("bosh", public).lacks("5280").reports(CLOSED, "port 5280 (http): bosh")
    made = prosody("bosh websocket", public + "consider_websocket_secure = true")
    made.has("routes: [ websocket ], unsafe_plain").reports(CLOSED, "port 5280 (http): bosh")
    prosody("bosh").has("127.0.0.1, routes: [ bosh ] }").reports(CHANGED, "unsafe_plain_without_tls")


def test_a_component_counts_before_the_module_of_its_kind(prosody):
    made = prosody("http_upload proxy65", "http_file_share_size_limit = 7", """
Component "up.a.test" "http_upload" http_upload_file_size_limit = 5000 http_upload_expire_after = 86400
Component "socks.a.test" "proxy65" proxy65_address = "192.0.2.1" proxy65_acl = { "ann@a.test" }
Component "more.a.test" "proxy65" proxy65_acl = { "ann@a.test" }""").passes_check()
    made.has("max_size: 5000, keep: 1d", "allow: [ ann@a.test ], address: 192.0.2.1")
    made.reports(CHANGED, "Component up.a.test", "Component socks.a.test", "more.a.test")


@pytest.mark.parametrize("kind", ["'pubsub'", "component_secret = 'x'"])
@pytest.mark.parametrize("option, heading", [("enabled = false", LEFT),
                                             ("modules_disabled = { 's2s' }", CLOSED)])
def test_a_component_is_no_more_open_than_before(prosody, kind, option, heading):
    prosody("", "", "Component 'own.a.test' %s %s" % (kind, option)).lacks("own.").reports(heading, "own.")


def test_prosodys_defaults_still_limit(prosody):
    made = prosody("limits http_file_share register mam", """log = { debug = "/dev/null", warn = "log" }
http_file_share_size_limit = 300 allow_registration = true allowlist_registration_only = true
mam_smart_enable = true default_archive_policy = 'roster'""").passes_check()
    made.has("byte_rate: 10240", "byte_rate: 30720", "per_day: 3000", "level: warn", "default: never",
             'allow_from: [ 127.0.0.1, "::1" ]').reports(CLOSED, "mam_smart_enable")


def test_welcome_messages(prosody, ejabberd):
    made = prosody("register welcome", "welcome_message = 'Hi $username, $host costs $5 at $hosting'")
    made.has('welcome: "Hi, a.test costs $5 at $hosting"').reports(CHANGED, "$username")
    prosody("register welcome").reports(SUPPLY, "`welcome`")
    ejabberd(modules="mod_register: { welcome_message: { subject: Hi } }").reports(SUPPLY, "`welcome`")


def test_turn_without_a_secret_is_reported(prosody, ejabberd):
    prosody("turn_external").reports(SUPPLY, "TURN")
    ejabberd(modules="mod_stun_disco: { services: [ { host: t.test, type: turn } ] }").reports(SUPPLY, "TURN")


def test_the_url_of_uploads_leads_to_their_port(ejabberd):
    port = "port: 5443, module: ejabberd_http, tls: true, request_handlers: { /up: mod_http_upload }"
    module = "mod_http_upload: { put_url: 'https://@HOST@:5443/up', access: all }"
    assert "`url`" not in ejabberd("", port, module).stderr
    made = ejabberd("", port + ", tls_verify: true", module).passes_check()
    made.lacks("5281").reports(CLOSED, "upload: no files until port 5443")
    ejabberd("", C2S, module).reports(CHANGED, "`url`", "port 5281")


def test_uploads_of_several_host_types_without_a_listener(config):
    made = config("mongooseim.toml", """general.hosts = ["a.test", "b.test"]
modules.mod_caps.versions = ["v2"]
[modules.mod_http_upload.s3]
bucket_url = "https://s3.test/b"
region = "r"
access_key_id = "k"
secret_access_key = "s"
""")
    assert "TLS" not in made.passes_check().stderr


def test_guests_take_no_mechanism_away(config):
    made = config("mongooseim.toml", 'general.hosts = ["a.test"]\nauth.password.hash = ["sha384"]\n'
                  'auth.anonymous.protocol = "both"\n[auth.internal]')
    made.has("SCRAM-SHA-384,", "ANONYMOUS").reports(CHANGED, "login_anon").passes_check()


def test_code_is_reported_and_not_run(config, tmp_path):
    made = config("prosody.cfg.lua", """modules_enabled = { "register", "dialback", "mam" }
os.execute("touch %s")
allow_registration = true
for _, x in ipairs { 1 } do allow_registration = x == 1 end
if io.open("hush") then s2s_secure_auth = false end
archive_expires_after = require "hush".time
c2s_ports = { tonumber(os.getenv("NO_SUCH_PORT") or "5333") }
VirtualHost (ENV_CHAT_DOMAIN)
VirtualHost "b.test"
  authentication = choose()
""" % (tmp_path / "ran"), env={"CHAT_DOMAIN": "a.test"})
    assert not (tmp_path / "ran").exists() and "hush" not in made.stderr
    made.has("a.test: { type", "port: 5333", "require: certificate", "mechanisms: [ EXTERNAL ]")
    made.lacks("registration:", "retention").reports(LEFT, *["cfg.lua:%d: code" % n for n in (2, 4, 5, 6)])
    made.reports(SUPPLY, "allow_registration", "s2s_secure_auth", "NO_SUCH_PORT", "b.test.authentication")


@pytest.mark.parametrize("more, is_open", [
    ('modules_disabled = { "s2s" }', True), ("", False),
    ('modules_disabled = { "s2s" }\nVirtualHost "b.test"', False)])
def test_rooms_for_local_users_stay_open_if_there_are_no_others(config, more, is_open):
    made = config("prosody.cfg.lua", more + '\nVirtualHost "a.test"\nComponent "rooms.a.test" "muc"\n'
                  'modules_enabled = { "muc_local_only" }')
    assert ("muc:" in made.settings) == is_open


def test_a_file_that_is_driven_by_its_environment(config):
    source = """local name = Lua.assert(ENV_CHAT_DOMAIN, "it is missing")
modules_enabled = { "ping" }
archive_expires_after = ("%dd"):format(Lua.tonumber(ENV_CHAT_DAYS) or 9)
if ENV_CHAT_ARCHIVE ~= "0" then modules_enabled:append { "mam" } end
VirtualHost (name)
Component ("rooms." .. name) "muc"
"""
    config("prosody.cfg.lua", source).reports(SUPPLY, "variable CHAT_DOMAIN", "variable CHAT_ARCHIVE")
    config("prosody.cfg.lua", source, env={"CHAT_DOMAIN": "a.test"}).has(
        "a.test: { type", "retention: 9d", "rooms.@HOST@").reports(
        CHANGED, "CHAT_DAYS counts as unset", "CHAT_ARCHIVE counts as unset")


# ---- running the result ------------------------------------------------------------------------------


def test_two_converted_servers_federate_and_keep_their_restrictions(network, config, connect):
    a, b = network.server("a.example", "closed.example"), network.server("b.example")
    files = {s: s.config["domains"][s.domain]["certificate"] for s in (a, b)}
    of_ejabberd = config("ejabberd.yml", f"""
hosts: [ a.example, closed.example ]
certfiles: [ {files[a]}/*.pem ]
s2s_use_starttls: required
s2s_cafile: {network.trusted}
listen:
  - {{ port: {a.port}, ip: 127.0.0.1, module: ejabberd_c2s, starttls_required: true }}
  - {{ port: {a.s2s_port}, ip: {a.s2s_host}, module: ejabberd_s2s_in }}
acl: {{ local: {{ user_regexp: "" }} }}
access_rules: {{ local: {{ allow: local }} }}
modules: {{ mod_ping: {{}}, mod_mam: {{}}, mod_muc: {{ access_create: local }} }}
host_config: {{ closed.example: {{ auth_method: jwt }} }}
""")
    of_prosody = config("prosody.cfg.lua", f"""
modules_enabled = {{ "ping" }}
c2s_ports, c2s_interfaces = {{ {b.port} }}, {{ "127.0.0.1" }}
s2s_ports = {{ {b.s2s_port} }}
s2s_interfaces = {{ "{b.s2s_host}" }}
ssl = {{ cafile = "{network.trusted}", certificate = "{files[b]}/fullchain.pem" }}
VirtualHost "b.example"
Component "conference.b.example" "muc"
  restrict_room_creation = "local"
""")
    dns = Dns({"example": others.zone(a, b)}).start()
    try:
        serve(a, of_ejabberd, names=dns.settings())
        serve(b, of_prosody, names=dns.settings())
        romeo, juliet = (connect(s.account(), server=s, presence="") for s in (a, b))
        for sender, recipient in ((romeo, juliet), (juliet, romeo)):
            sender.message(recipient.jid, "Across")
            assert text(recipient.expect("message"), "body") == "Across"
        for here, there, domain in ((romeo, juliet, a.domain), (juliet, romeo, b.domain)):
            assert error(Room("new@conference." + domain).refused(there, "x"))[1] == "not-allowed"
            assert 201 in Room("new@conference." + domain).join(here, "x").codes
        assert connect(server=a, domain="closed.example").start().mechanisms == []
    finally:
        dns.close()


# ---- syntax ----------------------------------------------------------------------------------------

@pytest.mark.parametrize("toml, yaml", [
    (r'"a\"b\\c"', r'"a\"b\\c"'), (r"'a\tb'", r'"a\\tb"'), ('"""\r\none\ntwo"""', r'"one\x0atwo"'),
    ('"""one \\\n    two"""', '"one two"'), ('"""say "hi""""', r'"say \"hi\""'), ("'''it's'''", '"it\'s"'),
    (r'"\u00e9\U0001F600"', '"\u00e9\U0001F600"'),
], ids=["escapes", "literal", "lines", "continued", "quote-at-the-end", "long-literal", "unicode"])
def test_strings_of_toml(config, toml, yaml):
    made = config("mongooseim.toml", HOSTS + '[modules."mod_muc"]\nname = %s\n' % toml)
    assert "muc: { name: %s," % yaml in made.stdout, made.stderr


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
    ("a.yml", "hosts: [", "a.yml:"), ("a.yml", "hosts: \0", "save it as UTF-8"),
    ("a.yml", "hosts: [ A ]\ndefine_macro: { A: [ A ] }", "a macro contains itself"),
    ("a.yml", "include_config_file: a.yml", "includes are nested too deeply"),
    ("a.lua", 'Include "a.lua"', "nested too deeply"), ("a.lua", "\na = { 1", "a.lua:2: '}' is missing"),
    ("a.lua", 'a = "open', "a string has no end"),
    ("a.lua", 'local a = "x"\n' + "a = a .. a\n" * 40, "too much memory")], ids=range(10))
def test_what_is_no_configuration_is_refused(config, name, content, why):
    made = config(name, content)
    assert (made.returncode, made.stdout) == (1, "") and why in made.stderr


# ---- restrictions without a counterpart --------------------------------------------------------------

@pytest.mark.parametrize("users, rooms, kept", [
    ('"1w"', '"never"', "0"), ('"1w"', '"2w"', "14d"), ('"1d"', "nil", "7d")])
def test_the_longer_retention_of_users_and_rooms_holds(config, users, rooms, kept):
    config("prosody.cfg.lua", 'modules_enabled = { "mam" }\narchive_expires_after = %s\n'
           'VirtualHost "a.test"\nComponent "rooms.a.test" "muc"\nmodules_enabled = { "muc_mam" }\n'
           "muc_log_expires_after = %s" % (users, rooms)).has("retention: " + kept).reports(CHANGED, "longer")


@pytest.mark.parametrize("users, kept", [('"never"', "0"), ('"2w"', "14d")])
def test_rooms_keep_their_shorter_retention(config, users, kept):
    config("prosody.cfg.lua", 'modules_enabled = { "mam" }\narchive_expires_after = %s\n'
           'VirtualHost "a.test"\nComponent "rooms.a.test" "muc"\nmodules_enabled = { "muc_mam" }' % users
           ).has(" retention: " + kept, "room_retention: 7d")


def test_a_retention_that_now_covers_offline_messages_is_reported(config):
    source = 'modules_enabled = { "mam" }\n%s\nVirtualHost "a.test"'
    config("prosody.cfg.lua", source % "").reports(CHANGED, "undelivered messages", "after 7d")
    assert "undelivered" not in config("prosody.cfg.lua", source % 'archive_expires_after = "never"').stderr


@pytest.mark.parametrize("setting", ["darknet_only", "onions_only", "onions_tor_all"])
def test_a_server_that_hides_its_address_does_not_federate(config, setting):
    config("prosody.cfg.lua", '%s = true\nVirtualHost "a.test"' % setting).lacks("s2s:").reports(
        CLOSED, setting)


def test_unused_administrators_are_reported(config):
    config("prosody.cfg.lua", 'admins = { "ann@a.test" }\nVirtualHost "a.test"').reports(LEFT, "ann@a.test")


def test_restrictions_among_local_users_are_reported(ejabberd):
    ejabberd(modules="mod_block_strangers: { allow_local_users: false }").reports(CHANGED, "same domain")


def test_who_may_change_contacts(config, ejabberd, make_server, connect):
    ejabberd(modules="mod_roster: { access: all }").lacks("firewall")
    s, ids = make_server(), itertools.count()
    accounts = [(user, domain) for domain in (s.domain, s.other) for user in ("ann", "bob")]
    clients = [connect(s.account(*a), server=s, presence="") for a in accounts]
    for rule, allowed, heading in [
            ("{ deny: all }", "", CHANGED), ("{ allow: { user: ann } }", "02", CHANGED),
            ("{ deny: { user: ann@%s }, allow: all }" % s.other, "013", CHANGED),
            ("{ allow: { user: bob@%s } }" % s.other, "3", CHANGED),
            ("{ allow: { server: %s } }" % s.other, "23", CLOSED),
            ("{ deny: { user_glob: 'a*' }, allow: all }", "", CLOSED),
            ("{ allow: { user: 'a*' } }", "", CLOSED)]:
        made = config("ejabberd.yml", "hosts: [ %s, %s ]\naccess_rules: { edit: %s }\n"
                      "modules: { mod_roster: { access: edit } }" % (s.domain, s.other, rule))
        converted, = yaml.safe_load(made.reports(heading, "firewall").stdout)["host_types"].values()
        s.config["host_types"]["people"]["plugins"]["firewall"] = converted["plugins"]["firewall"]
        s.write_config()
        s.command("reload")
        for k, c in enumerate(clients):
            c.send("<presence type='subscribe' to='nobody%d@%s'/>" % (next(ids), s.domain))
            answer = c.iq("set", "<query xmlns='jabber:iq:roster'><item jid='x@%s'/></query>" % s.domain)
            assert (answer.get("type") == "result") == (str(k) in allowed), (rule, c.bare)
            if str(k) not in allowed:
                c.until(lambda e: name(e) == "presence" and e.get("type") == "error")


# ---- bans, the web client, files and the proxy -----------------------------------------------------

WEB = ("port: 5443, module: ejabberd_http, tls: true, request_handlers: "
       "{ /ws: ejabberd_http_ws, /talk: mod_conversejs, /pub/: mod_http_fileserver }")


def test_ejabberds_bans_web_client_files_and_proxy(ejabberd):
    made = ejabberd("acl: { office: { ip: [ 10.0.0.0/8 ] } }\naccess_rules: { safe: { allow: office } }", WEB,
                    "mod_fail2ban: { access: safe, c2s_max_auth_failures: 7, c2s_auth_ban_lifetime: 7200 }, "
                    "mod_conversejs: { default_domain: a.test }, mod_http_fileserver: { docroot: /srv }, "
                    "mod_proxy65: { ip: 192.0.2.1, max_connections: 5 }")
    made.has("allow: [ 10.0.0.0/8 ], names: 4, failures: 2, duration: 2h", "path: /talk, domain: a.test",
             'path: /pub, folder: /srv, index: ""', "[ websocket, webchat, static ]",
             "allow: [ a.test ], max_transfers: 5, address: 192.0.2.1", "kind: proxy65, port: 7777")
    made.reports(SUPPLY, "Converse").passes_check()


@pytest.mark.parametrize("proxy", ["auth_type: plain", "access: none"])
def test_ejabberds_restricted_files_and_proxy_stay_closed(ejabberd, proxy):
    made = ejabberd("", WEB, "mod_http_fileserver: { docroot: /srv, must_authenticate_with: [ 'a:b' ] }, "
                    "mod_fail2ban: {}, mod_proxy65: { %s }" % proxy)
    made.lacks("static", "proxy65").reports(CLOSED, "must_authenticate_with", "proxy65")
    made.has("allow: [], names: 4, failures: 6, duration: 1h").passes_check()


def test_prosodys_web_client_files_and_proxy(config):
    source = """modules_enabled = { "tls", "saslauth", "websocket", "conversejs", "http_files", %s }
ssl = { certificate = "CERTS/fullchain.pem", key = "CERTS/privkey.pem" }
http_files_dir = "/srv"
VirtualHost "a.test"
Component "socks.a.test" "proxy65"
  proxy65_acl = { "%s" }"""
    config("prosody.cfg.lua", source % ("", "ann@a.test")).has(
        "path: /files, folder: /srv, hosts: [ a.test ]", "path: /conversejs", "kind: proxy65, port: 5000",
        "allow: [ ann@a.test ], host: socks.@HOST@, address: socks.a.test").passes_check()
    made = config("prosody.cfg.lua", source % ('"http_authentication"', "ann@a.test/desk"))
    made.lacks("static", "proxy65").reports(CLOSED, "http_files", "proxy65")


@pytest.mark.parametrize("module", ["file_share", "upload"])
def test_the_path_of_prosodys_uploads_stays_valid(config, module):
    def with_path(path):
        return config("prosody.cfg.lua", 'VirtualHost "a.test" Component "up.a.test" "http_%s" '
                      'http_paths = { %s = "%s" }' % (module, module, path))

    with_path("/f/").has("old_paths: [ /f ]")
    for path in "/", "/$host":
        with_path(path).lacks("old_paths").reports(SUPPLY, "old_paths")


@pytest.mark.parametrize("more, mode", [('tls.verify_mode = "none"', "prefer"), ("", "verify-full")])
def test_optional_tls_to_postgresql_stays_optional_unless_it_verifies(config, more, mode):
    made = config("mongooseim.toml", """[general]
hosts = ["a.test"]
[auth.rdbms]
[outgoing_pools.rdbms.default.connection]
driver = "pgsql"
host = "db.test"
tls.required = false
""" + more)
    assert yaml.safe_load(made.stdout)["storage"]["backends"]["pgsql"].get("sslmode") == mode


def test_a_thousand_hosts_of_ejabberd(config):
    hosts = ["d%d.test" % k for k in range(1000)]
    made = config("ejabberd.yml", "hosts: [ %s ]\nmodules: { mod_muc: {}, mod_configure: {} }\n"
                  "acl: { admin: { user: root@d0.test } }\naccess_rules: { configure: { allow: admin } }\n"
                  % ", ".join(hosts))
    assert list(yaml.safe_load(made.stdout)["domains"]) == hosts


@pytest.mark.parametrize("line, creators", [("", None), ("restrict_room_creation = false", "anybody")])
def test_prosodys_rooms_stay_temporary_and_strangers_create_them_only_if_it_says_so(config, line, creators):
    made = config("prosody.cfg.lua", 'VirtualHost "a.test"\nComponent "conference.a.test" "muc"\n' + line)
    made.has("is_persistent: false")
    made.has("create: " + creators) if creators else made.lacks("create:")


# ---- modules that Meerkat does not know --------------------------------------------------------------

def test_an_unknown_module_that_may_restrict_closes_the_ports_of_clients(config, ejabberd, prosody):
    listen = """[[listen.c2s]]\nport = 5222\n[[listen.http]]\nport = 5280
                [[listen.http.handlers.mod_websockets]]\nhost = "_"\npath = "/ws"\n"""
    rules = '[[modules.mod_word_filter.rules]]\nsender.user_regexp = "^pupil"\naction = "deny"\n'
    config("mongooseim.toml", HOSTS + listen + rules).lacks("5222", "5280").reports(
        CLOSED, "port 5222 (c2s)", "port 5280 (http)", "mod_word_filter")
    for module in "mod_antispam", "mod_my_acl", "mod_block_nonroster":
        ejabberd(modules=module + ": {}").lacks("5222").has("5269").reports(CLOSED, module)
    prosody("block_outgoing").lacks("5222").reports(CLOSED, "block_outgoing")


def test_other_modules_close_nothing(config, ejabberd, prosody):
    config("mongooseim.toml", HOSTS + "[[listen.c2s]]\nport = 5222\n[modules]\nmod_blocklist = {}\n"
           "mod_auth_token = {}\nmod_blocking = {}\nmod_oracle = {}\nmod_authors = {}").has("5222")
    ejabberd(modules="mod_blocking: {}, mod_mqtt: {}",
             more="host_config: { a.test: { modules: { mod_last: {} } } }").has("5222")
    prosody("saslauth blocklist limit_auth log_auth spam_reporting watch_spam_reports http_oauth2 "
            "filter_chatstates s2s_auth_certs block_outgoing", 'modules_disabled = { "block_outgoing" }'
            ).has("5222")

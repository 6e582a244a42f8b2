"""What apps and tenants keep through a move from MongooseIM: senders, markers, domains and tokens."""

import base64
import contextlib
import hmac
import re
import time

import pytest

import support.convert
from mk import Account, AuthFailed, child
from mk.fast import Device
from support import auth_token
from support.convert import GARDEN, MONGOOSEIM, TIME, keys, packet
from support.mam import query, rsm
from support.mongooseim.servers import CLOSED, DOMAIN, PROVISION_KEY, TENANT, TOKEN_KEY, Converted
from support.portable import rows, scram, users

database = support.convert.database            # a fixture
JULIET, ROMEO = (Account(name, DOMAIN, "secret") for name in ("juliet", "romeo"))
AGENT, ROOM = "0b0d2a6e-3f0c-4d52-9a61-5f1e3c7b8a90", "team@muclight." + DOMAIN
TABLES = """
CREATE TABLE smart_markers (lserver text, luser text, to_jid text, thread text, type text, msg_id text,
  timestamp bigint);
CREATE TABLE domain_settings (domain text, host_type text, status smallint);
CREATE TABLE domain_admins (domain text, pass_details text);
CREATE TABLE auth_token (owner text, seq_no bigint);
CREATE TABLE fast_auth_token (server text, username text, user_agent_id text, current_token text,
  current_expire bigint, current_count int, current_mech_id smallint, new_token text, new_expire bigint,
  new_count int, new_mech_id smallint);
INSERT INTO users VALUES ('{d}', 'juliet', 'secret', NULL), ('{d}', 'romeo', 'secret', NULL),
  ('tenant.test', 'tess', 'secret', NULL), ('closed.test', 'carl', 'secret', NULL);
INSERT INTO domain_settings VALUES ('tenant.test', 'tenants', 1), ('closed.test', 'tenants', 0);
INSERT INTO domain_admins VALUES ('tenant.test', '==MULTI_SCRAM==,{0},==SHA512=={1}|{3}|{2}');
INSERT INTO auth_token VALUES ('juliet@{d}', 2);
INSERT INTO fast_auth_token VALUES ('{d}', 'juliet', '{agent}', NULL, NULL, NULL, NULL, 'old', {end}, 0, 1);
INSERT INTO muc_light_rooms VALUES (1, 'team', 'muclight.{d}', 'v');
INSERT INTO muc_light_occupants VALUES (1, 'juliet', '{d}', 1), (1, 'romeo', '{d}', 2);
INSERT INTO muc_rooms VALUES (1, 'conference.{d}', 'garden', '{{"subject": "Roses"}}');
INSERT INTO muc_room_aff VALUES (1, 'juliet', '{d}', '', 1);
INSERT INTO smart_markers VALUES ('{d}', 'romeo', 'juliet@{d}', '', 'D', 'm1', {time}),
  ('{d}', 'romeo', 'team@muclight.{d}', '', 'R', 'm2', {time});
INSERT INTO mam_server_user VALUES (1, '{d}', 'juliet');
INSERT INTO mam_message VALUES ({time} * 256, 1, '/a/b', 'romeo', '', 'O', {out}, false),
  ({time} * 256 + 999999, 1, 'far.test@tybalt/r', 'far.test:tybalt', 'r', 'I', {in_}, false);
"""


@pytest.fixture
def site(make_server, tmp_path):
    with contextlib.closing(Converted(tmp_path / "new", make_server(start=False))) as site:
        yield site


@pytest.fixture
def login(site, connect):
    return lambda account: connect(account, server=site, mechanism="PLAIN")


def bring(site, inside, *flags, verb="import"):
    path = site.folder / "accounts.xml"
    path.write_text(users("<user name='juliet' password='secret'>%s</user>" % inside, domain=DOMAIN))
    return site.server.ctl("account", verb, str(path), *flags, check=verb == "import")


def succeeds(action):
    try:
        action()
    except AuthFailed as e:
        assert e.condition == "not-authorized"
        return False
    return True


def refreshes(connect, site, number, key=TOKEN_KEY, left=3600):
    body = b"refresh\0%s/phone\0%d\0%d" % (JULIET.jid.encode(), time.time() + 62167219200 + left, number)
    token = base64.b64encode(body + b"\0" + hmac.new(key, body, "sha384").hexdigest().encode()).decode()
    return succeeds(lambda: auth_token.login(connect, site, token))


def comes_back(connect, site, token, **more):
    phone = Device(connect, JULIET, server=site)
    phone.id = AGENT
    return succeeds(lambda: phone.login(token, **more))


def tokens(number, fast):
    client = ("<client id='%s'><current expiry='2099-01-01T00:00:00Z' count='5' mechanism='HT-SHA-256-NONE'>"
              "%s</current></client>" % (AGENT, fast)) if fast else ""
    return ("<tokens xmlns='erlang-solutions.com:xmpp:token-auth:0' sequence='%d'/>"
            "<tokens xmlns='urn:xmpp:fast:0'>%s</tokens>" % (number, client))


@pytest.mark.outside("starts a database")
def test_the_state_of_apps_and_tenants_comes_from_the_database(site, database, login, connect):
    s, source = site.server, database.address()
    database.run_sql(MONGOOSEIM.replace("BYTES", "bytea" if database.kind == "pgsql" else "blob"))
    database.run_sql(TABLES.format(
        *keys("first", "sha512"), d=DOMAIN, agent=AGENT, end=int(time.time()) + 86400, time=TIME,
        out=database.bytes % packet("out", to=ROMEO.jid), in_=database.bytes % packet("in", to=JULIET.jid)))
    assert rows(s.ctl_json("import", source, "--dry-run"))["domains", "would be stored"] == 2
    assert site.ask("domain.domainDetails", "status", domain=TENANT) == "!not_found"
    assert rows(s.ctl_json("import", source))["accounts", "stored"] == 4
    s.ctl("import", "verify", source)

    juliet = login(JULIET)
    assert [r.message.get("from") for r in query(juliet).results] == [
        JULIET.jid + "/a/b", "tybalt@far.test/r"]
    for peer, marker in (ROMEO.jid, ("displayed", "m1")), (ROOM, ("received", "m2")):
        got = juliet.iq("get", "<query xmlns='esl:xmpp:smart-markers:0' peer='%s'/>" % peer)[0]
        assert [(m.get("from"), m.get("type"), m.get("id")) for m in got] == [(ROMEO.jid, *marker)]
    assert child(GARDEN.join(juliet, "Ju").subject, "delay").get("stamp") > "2020"
    assert refreshes(connect, site, 2) and comes_back(connect, site, "old")
    assert site.admits_tenant("first") and not site.admits_tenant("second")
    assert site.ask("domain.domainDetails", "status", domain=CLOSED) == {"status": "DISABLED"}

    s.ctl("domain", "enable", CLOSED)
    site.ask("domain.setDomainPassword", domain=TENANT, password="second")
    s.ctl("import", source, "--sync")
    assert site.admits_tenant("second") and not site.admits_tenant("first")
    assert login(Account("carl", CLOSED, "secret")).bare == "carl@" + CLOSED


def test_an_import_that_lacks_a_domain_fails(site):
    path = site.folder / "accounts.xml"
    path.write_text(users("<user name='tess' password='secret'/>", domain=TENANT))
    done = site.server.ctl("import", str(path), check=False)
    assert done.returncode == 1 and "1 account has no domain here" in done.stderr
    site.server.ctl("import", str(path), DOMAIN)


def test_a_disabled_domain_stays_so_if_its_import_breaks_off(site):
    path = site.folder / "accounts.xml"
    path.write_text("<server-data xmlns='urn:xmpp:pie:0'><domain xmlns='urn:meerkat:portable:domain' "
                    "jid='{0}' type='tenants' disabled='true'/><host jid='{0}'><user name='c'>"
                    .format(CLOSED))
    assert "ends in the middle" in site.server.ctl("account", "import", str(path), check=False).stderr
    assert site.ask("domain.domainDetails", "status", domain=CLOSED) == {"status": "DISABLED"}


def test_senders_are_added_and_nothing_else(site, login):
    def archive(count, sender):
        return "<archive xmlns='urn:xmpp:pie:0#mam'>%s</archive>" % "".join(
            "<result xmlns='urn:xmpp:mam:2' id='OLD{0}'><forwarded xmlns='urn:xmpp:forward:0'><delay "
            "xmlns='urn:xmpp:delay' stamp='2024-01-01T00:00:0{0}Z'/><message xmlns='jabber:client' {1} "
            "to='{2}'><body>{0}</body></message></forwarded></result>".format(k, sender, ROMEO.jid)
            for k in range(count))
    sender = "from='%s/phone'" % JULIET.jid
    bring(site, archive(2, sender), "--senders")
    assert site.ask("account.countUsers", domain=DOMAIN) == 0
    bring(site, archive(2, ""))
    bring(site, archive(2, sender), "--senders", "--dry-run")
    assert "2 differences" in bring(site, archive(2, sender), verb="verify").stderr
    site.server.ctl("account", "password", JULIET.jid, "a newer one")
    assert re.search(r"senders +2 +stored", bring(site, archive(3, sender), "--senders").stdout)
    got = query(login(Account("juliet", DOMAIN, "a newer one"))).results
    assert [(r.id, r.body, r.message.get("from")) for r in got] == [
        ("OLD" + k, k, JULIET.jid + "/phone") for k in "01"]


def test_imported_tokens_follow_the_source(site, connect):
    bring(site, tokens(2, "first"))
    assert refreshes(connect, site, 2) and not refreshes(connect, site, 1)
    assert not refreshes(connect, site, 2, key=b"binary") and not refreshes(connect, site, 2, left=-5)
    bring(site, tokens(3, None), "--sync")
    bring(site, tokens(2, None), "--update")
    assert not refreshes(connect, site, 2) and not comes_back(connect, site, "first")
    bring(site, tokens(3, "second"), "--sync")
    assert not comes_back(connect, site, "second", fast=" count='5'")
    assert refreshes(connect, site, 3) and comes_back(connect, site, "second", fast=" count='6'")
    token = auth_token.provision(ROMEO.jid, PROVISION_KEY)
    assert auth_token.login(connect, site, token)[0].bare == ROMEO.jid


def test_a_new_holder_does_not_inherit_the_imported_tokens(site, connect):
    def sync(created, *flags):
        path = site.folder / "site.xml"
        path.write_text(users("<user name='juliet' password='%s' meerkat-created='%s'>%s</user>" % (
            created, created, tokens(1, None)), domain=DOMAIN))
        return site.server.ctl("account", "import", str(path), *flags).stdout

    def logs_in(kind, issued, validity, *rest):
        body = "\0".join([kind, JULIET.jid, str(int(issued) + validity + 62167219200), *rest]).encode()
        token = base64.b64encode(body + b"\0" + hmac.new(TOKEN_KEY, body, "sha384").hexdigest().encode())
        return succeeds(lambda: auth_token.login(connect, site, token.decode()))

    def valid(issued):
        return [logs_in("access", issued, 3600), logs_in("refresh", issued, 25 * 86400, "1")]
    before = time.time()
    sync("first")
    assert valid(before) == [True, True]
    assert "set aside" in sync("second", "--sync", "--accept", "new-holders")
    assert valid(before) == [False, False] and valid(time.time() + 2) == [True, True]


@pytest.mark.parametrize("commands", [
    [("account", "password", JULIET.jid, "a newer one")], [("account", "logout", JULIET.jid)],
    [("auth-token", "revoke", JULIET.jid), ("fast", "revoke", JULIET.jid)]], ids=lambda c: c[0][1])
def test_no_import_brings_back_tokens_that_have_ended_here(site, connect, commands):
    bring(site, tokens(2, "first"))
    assert refreshes(connect, site, 2) and comes_back(connect, site, "first")
    for command in commands:
        site.server.ctl(*command)
    assert not refreshes(connect, site, 2) and not comes_back(connect, site, "first")
    for flag in "--sync", "--update":
        assert bring(site, tokens(3, "second"), flag).stdout.count("has had a new password") == 2
        assert not refreshes(connect, site, 3) and not comes_back(connect, site, "second")


def test_graphql_names_an_imported_message_as_xmpp_does(site, login):
    result = ("<result xmlns='urn:xmpp:mam:2' id='%s'><forwarded xmlns='urn:xmpp:forward:0'>"
              "<delay xmlns='urn:xmpp:delay' stamp='2026-01-0%dT10:00:00Z'/><message xmlns='jabber:client' "
              "type='chat' from='a@far.test/r' to='%s'><body>hi</body></message></forwarded></result>")
    bring(site, "<archive xmlns='urn:xmpp:pie:0#mam'>%s</archive>" % "".join(
        result % (id_, day, JULIET.jid) for day, id_ in ((1, "CA1"), (2, "CA2"))))
    juliet = login(JULIET)
    juliet.message("b@" + DOMAIN, "a new one")
    ids = [r.id for r in query(juliet).results]
    page = site.ask("stanza.getLastMessages", "stanzas { stanza_id }", caller=JULIET.jid)["stanzas"]
    assert [m["stanza_id"] for m in page] == ids and ids[:2] == ["CA1", "CA2"] and len(ids) == 3
    own = site.server.ctl_json("mam", "messages", JULIET.jid)[0]["id"]
    assert own != "CA1" and [r.id for r in query(juliet, rsm(after=own)).results] == ids[1:]


@pytest.mark.parametrize("keeps", [True, False])
def test_a_back_end_sets_a_new_password(site, login, connect, keeps):
    """`import config` writes keep_logins, which `compatibility` alone does not turn on."""
    if not keeps:
        for host_type in site.server.config["host_types"].values():
            host_type["plugins"].get("graphql", {}).pop("keep_logins", None)
        site.server.write_config()
        site.server.ctl("reload")
    bring(site, tokens(2, "old"))
    phone = login(JULIET)
    site.ask("account.changeUserPassword", "jid", user=JULIET.jid, newPassword="the next one")
    phone.ping() if keeps else phone.expect_closed()
    assert (refreshes(connect, site, 2), comes_back(connect, site, "old")) == (keeps, keeps)
    assert not succeeds(lambda: login(JULIET))
    phone = login(Account("juliet", DOMAIN, "the next one"))
    site.server.ctl("account", "password", JULIET.jid, "a reset by hand")
    phone.expect_closed()


@pytest.mark.parametrize("as_keys", [False, True])
def test_a_synced_password_ends_no_tokens(site, login, connect, as_keys):
    """`import config` writes keep_logins."""
    bring(site, tokens(2, "old"))
    path = site.folder / "next.xml"
    path.write_text(users("<user name='juliet'%s%s</user>" % (
        ">" + scram("next", hash_="sha256") if as_keys else " password='next'>", tokens(2, "old")),
        domain=DOMAIN))
    assert rows(site.server.ctl_json("import", path, "--sync"))["passwords", "changed"] == 1
    assert refreshes(connect, site, 2) and comes_back(connect, site, "old")
    assert not succeeds(lambda: login(JULIET))

"""A new password ends the older logins, wherever it is set (docs/security/security.md)."""

import base64
import contextlib
import sqlite3

import pytest

import mk
from mk.api import basic
from mk.graphql import GraphQL
from mk.nodes import Nodes
from mk.push import enable
from mk.scram import Scram, b64
from model.credential_kinds import scram_credentials
from support.device_passwords import add
from support.leavers import (
    EVERYTHING, PASSWORD, Person, Staff, minutes_pass, needs_slapd, serving, settings_for)

simulated = pytest.mark.simulated(only=True)
NEW = "river stone 88"
WITHOUT_TLS = {"without_tls": True}
FIND = "SELECT '{PLAIN}' || password FROM users WHERE name = :user"


def registered(s, jid):
    return {row["node"] for row in s.command("push list", user=jid).get("rows", [])}


def in_band(c, user):
    return c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username><password>%s</password>"
                "</query>" % (user, NEW)).get("type") == "result"


def in_an_app(p):
    with p.client() as c:
        return in_band(c.login(mechanism="PLAIN"), p.user)


def by_rest(p, **more):
    return p.http(basic(p.jid, p.password), "PUT", f"/accounts/{p.jid}/password",
                  {"password": NEW, **more})[0] == 204


def by_graphql(p):
    with GraphQL(p.server.http, (p.jid, p.password)) as g:
        return g.data('mutation { account { changePassword(newPassword: "%s") } }' % NEW)


def with_phone(s, name):
    p = Person(s, name).equip()
    enable(p.session, "phone")
    return p


def has_phone(p):
    return "phone" in registered(p.server, p.jid)


# ---- on this server --------------------------------------------------------------------------


@pytest.mark.parametrize("change", [in_an_app, by_rest, by_graphql])
def test_each_way_locks_the_lost_phone_out(change):
    with serving(["internal"], register=WITHOUT_TLS, **{"device-passwords": {"outlive_password": True}}) as s:
        accounts = [s.account(n, password=PASSWORD) for n in ("anna", "ben")]
        anna, ben = with_phone(s, "anna"), with_phone(s, "ben")
        tablet = Person(s, "anna", add(s, accounts[0]).password).connect()
        enable(tablet.session, "tablet")
        assert change(anna)
        assert (anna.access(), ben.access()) == ({"device"}, EVERYTHING)
        assert tablet.is_online() and registered(s, anna.jid) == {"tablet"} and has_phone(ben)
        again = Person(s, "anna", NEW).connect()
        enable(again.session, "phone")
        assert has_phone(again)


def test_a_user_keeps_her_logins_if_she_asks_for_it():
    with serving(["internal"]) as s:
        s.account("anna", password=PASSWORD)
        anna = with_phone(s, "anna")
        assert by_rest(anna, **{"keep-logins": True})
        assert anna.is_online() and has_phone(anna)


def test_graphql_keeps_her_logins_if_the_site_asks_for_it():
    """MongooseIM's changePassword has no argument for that."""
    with serving(["internal"], graphql={"keep_logins": True}) as s:
        s.account("anna", password=PASSWORD)
        anna = with_phone(s, "anna")
        assert by_graphql(anna)
        assert anna.is_online() and has_phone(anna)
        assert not anna.logs_in() and Person(s, "anna", NEW).logs_in()


@pytest.mark.parametrize("as_keys", [False, True])
def test_a_password_that_a_sync_brings_ends_the_sessions(make_server, tmp_path, as_keys):
    s, file = make_server(), tmp_path / "import.xml"

    def bring(password, *options):
        user = ("<user name='anna'>%s</user>" % scram_credentials(password) if as_keys
                else "<user name='anna' password='%s'/>" % password)
        file.write_text("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'>%s</host></server-data>" % (
            s.domain, user))
        s.ctl("import", file, *options)
    bring(PASSWORD)
    lost = Person(s, "anna").connect()
    bring(NEW, "--sync")
    assert not lost.is_online() and Person(s, "anna", NEW).logs_in()


@pytest.mark.parametrize("value", [True, False])
def test_only_the_safe_value_of_end_other_sessions_starts(make_server, value):
    s = make_server()
    s.config["host_types"]["people"]["plugins"]["register"] = {"end_other_sessions": value}
    s.write_config()
    answer = s.request("reload")
    assert answer["ok"] if value else "delete this setting" in answer["error"]


@simulated
def test_sessions_and_open_exchanges_end_on_other_nodes(connect):
    with contextlib.closing(Nodes(2, settings_for(["internal"]))) as nodes:
        for s in nodes:
            s.http = s.add_http()
        nodes.start()
        here, there = nodes
        here.account("anna", password=PASSWORD)
        lost = Person(there, "anna").connect()
        assert by_rest(Person(here, "anna"))
        lost.session.expect_stream_error("not-authorized")

        ben = here.account()
        own, thief = connect(ben, server=here), connect(server=there).start()
        exchange = Scram("SCRAM-SHA-256", ben.user, ben.password)
        thief.auth("SCRAM-SHA-256", exchange.first())
        proof = exchange.final(base64.b64decode(thief.expect("challenge", mk.NS.SASL).text))
        assert in_band(own, ben.user)
        thief.send(mk.element("response", mk.NS.SASL, b64(proof)))
        assert mk.name(thief.recv()) == "failure"
        own.ping()


# ---- in an outside source --------------------------------------------------------------------


class Shop:
    def __init__(self, file):
        self.file = str(file)
        self.run("CREATE TABLE users (name TEXT, password TEXT)")
        self.run("INSERT INTO users VALUES ('anna', ?1), ('ben', ?1)", PASSWORD)

    def run(self, statement, *values):
        with contextlib.closing(sqlite3.connect(self.file)) as db, db:
            db.execute(statement, values)

    def password(self, name, password):
        self.run("UPDATE users SET password = ? WHERE name = ?", password, name)

    def serve(self):
        return serving(["sql"], register=WITHOUT_TLS, sql={
            "sqlite": self.file, "find": FIND, "hashes": ["SHA-1"], "new_passwords": "plain",
            "set_password": "UPDATE users SET password = replace(:password, '{PLAIN}', '') "
                            "WHERE name = :user"})


@pytest.fixture
def shop(tmp_path):
    d = Shop(tmp_path / "shop.db")
    with d.serve() as s:
        yield d, s


@pytest.fixture
def directory():
    with contextlib.closing(Staff(["anna", "ben"])) as d, serving(["ldap"], ldap=d.start().settings()) as s:
        yield d, s


@simulated
@pytest.mark.parametrize("source, noticed_by", [
    ("shop", "round"), ("shop", "PLAIN"), ("shop", "SCRAM-SHA-1"),
    pytest.param("directory", "round", marks=needs_slapd),
    pytest.param("directory", "PLAIN", marks=needs_slapd)])
def test_a_change_in_the_source(request, source, noticed_by):
    """The login that brings the change to light succeeds, and lasts."""
    d, s = request.getfixturevalue(source)
    anna, ben = with_phone(s, "anna"), with_phone(s, "ben")
    d.password("anna", NEW)
    own = Person(s, "anna", NEW)
    if noticed_by == "round":
        minutes_pass(4, anna, ben)
    else:
        own.session = own.client().login(mechanism=noticed_by)
    assert anna.access() == set() and not has_phone(anna)
    if noticed_by == "round":
        own.connect()
    enable(own.session, "phone")
    minutes_pass(4, own, ben)
    assert own.is_online() and has_phone(own)
    assert ben.access() == EVERYTHING and has_phone(ben)


@simulated
def test_each_grant_notices_a_change_in_the_table_after_a_restart(shop):
    d, s = shop
    for kind in "fast", "oauth", "web", "api", "device":
        d.run("INSERT INTO users VALUES (?, ?)", kind, PASSWORD)
    people = [Person(s, kind).equip() for kind in ("fast", "oauth", "web", "api", "device")]
    d.run("UPDATE users SET password = ?", NEW)
    s.restart()
    assert [p.user for p in people if p.grants[p.user]()] == []


@simulated
def test_what_is_no_change_in_the_table(shop):
    """A password that this server has set, another query, and an outage."""
    d, s = shop
    anna, ben = with_phone(s, "anna"), with_phone(s, "ben")
    assert in_band(anna.session, "anna")
    s.command("account password", jid=ben.jid, password=NEW, **{"keep-tokens": True})
    ben.password = NEW
    minutes_pass(4, anna, ben)
    s.config["host_types"]["people"]["plugins"]["sql"].update(
        find="SELECT password FROM users WHERE name = :user", plain_passwords=True)
    s.write_config()
    s.command("reload")
    minutes_pass(4, anna, ben)
    d.run("ALTER TABLE users RENAME TO broken")
    minutes_pass(4, anna, ben)
    d.run("ALTER TABLE broken RENAME TO users")
    minutes_pass(4, anna, ben)
    assert anna.is_online() and has_phone(anna) and ben.access() == EVERYTHING
    d.password("ben", "a third secret")
    minutes_pass(4, ben)
    assert ben.access() == set()

"""A sync and `verify --quick` pass over unchanged accounts and rooms, and over nothing else. A sync can also
do without a part of its source."""

import json
import time
from contextlib import closing

import pytest

import support.convert
from mk import Account
from mk.backends import metric
from support.convert import DOMAIN, MONGOOSEIM, PgSql, packet
from support.portable import PIE, rows, scram

pytestmark = pytest.mark.real_time("the converter talks to the server")
database = support.convert.database  # a fixture
PLUGINS = {n: {} for n in ("blocking", "groups", "inbox", "last", "mam", "markers", "muc", "muc-light",
                           "private", "pubsub", "push", "vcard")}
BERT, STAMP, PUBSUB = "bert@" + DOMAIN, "2024-01-01T00:00:00Z", "http://jabber.org/protocol/pubsub"
DELAY = "<delay xmlns='urn:xmpp:delay' stamp='%s'/>" % STAMP
MESSAGE = "<message xmlns='jabber:client' type='chat' from='a@far.test/a'><body>x</body>%s</message>"
VCARD = "<vCard xmlns='vcard-temp'><FN>A</FN></vCard>"
PARTS = [
    "<query xmlns='jabber:iq:roster'><item jid='a@far.test' subscription='both'/></query>",
    "<offline-messages>%s</offline-messages>" % (MESSAGE % DELAY),
    VCARD,
    "<query xmlns='jabber:iq:private'><a xmlns='urn:x'>1</a></query>",
    "<query xmlns='jabber:iq:privacy'><list name='a'><item action='deny' order='1'/></list></query>",
    "<query xmlns='urn:xmpp:muclight:0#blocking'><user action='deny'>e@far.test</user></query>",
    "<query xmlns='jabber:iq:last' stamp='%s'/>" % STAMP,
    "<prefs xmlns='urn:xmpp:mam:2' default='never'/>",
    "<enable xmlns='urn:xmpp:push:0' jid='push.far.test' node='n'/>",
    "<markers xmlns='esl:xmpp:smart-markers:0'><displayed jid='a@far.test' thread='' id='m' stamp='%s'/>"
    "</markers>" % STAMP,
    "<pubsub xmlns='%s#owner'><configure node='n'/><affiliations node='n'><affiliation jid='a@far.test' "
    "affiliation='member'/></affiliations><subscriptions node='n'><subscription jid='a@far.test' "
    "subscription='subscribed'/></subscriptions></pubsub><pubsub xmlns='%s'><items node='n'><item id='i'>"
    "<x xmlns='urn:x'/></item></items></pubsub>" % (PUBSUB, PUBSUB),
    "<inbox xmlns='erlang-solutions.com:xmpp:inbox:0'><result jid='a@far.test' unread='1' box='inbox'>"
    "<forwarded xmlns='urn:xmpp:forward:0'>%s%s</forwarded></result></inbox>" % (DELAY, MESSAGE % ""),
]
ROOM = "<room xmlns='urn:meerkat:portable:room' jid='%s.%s'>%s</room>"
ROOMS = ROOM % ("hall@conference", DOMAIN, "<query xmlns='http://jabber.org/protocol/muc#admin'><item "
                "affiliation='owner' jid='%s'/></query>%s" % (BERT, VCARD)) + ROOM % (
    "team@muclight", DOMAIN, "<query xmlns='urn:xmpp:muclight:0#create'><occupants><user affiliation='owner'>"
    "%s</user><user affiliation='member'>a@far.test</user></occupants></query>" % BERT)


def user(name, *parts, password="secret"):
    return "<user name='%s'>%s%s</user>" % (name, scram(password), "".join(parts))


class Site:
    def __init__(self, server, path):
        self.server, self.path = server, path

    def write(self, *inside):
        self.path.write_text("<server-data xmlns='%s' meerkat-source='mnesia'><host jid='%s'>%s</host>"
                             "</server-data>" % (PIE, DOMAIN, "".join(inside)))
        return self

    def bring(self, *words):
        return rows(self.server.ctl_json("import", self.path, *words))

    def verify(self, *words):
        """The differences, and the kinds of data that were compared."""
        found = json.loads(self.server.ctl("import", "verify", self.path, *words, "--json",
                                           check=False).stdout)
        return ({(r["what"], r["result"]) for r in found if "compared" not in r["result"]},
                {r["what"] for r in found if r["result"] == "compared"})

    def is_passed_over(self):
        differences, compared = self.verify("--quick")
        return not differences and compared <= {"accounts", "rooms"}

    def export(self):
        return self.server.ctl("account", "export", "-").stdout


@pytest.fixture
def site(make_server, tmp_path):
    return Site(make_server({"host_types": {"people": {"plugins": PLUGINS}}}), tmp_path / "site.xml")


def test_an_unchanged_account_costs_no_storage_call(site):
    """The names are in another order as addresses than as local parts."""
    names = ["u%s%d" % (sign, k) for k in range(50) for sign in ("", ".", "\u00e4", "_")] + ["u", "bert"]
    site.write(*(user(name, *PARTS[:4], PARTS[5]) for name in names), ROOMS).bring()
    before = metric(site.server, "storage_operations_total")
    assert site.bring("--sync") == {("accounts", "unchanged"): 202, ("rooms", "unchanged"): 2}
    assert site.is_passed_over()
    assert metric(site.server, "storage_operations_total") - before < 202


def test_each_change_at_the_source_is_taken(site, connect):
    site.write(user("bert", *PARTS)).bring()
    for k in range(len(PARTS)):
        for parts in PARTS[:k] + PARTS[k + 1:], PARTS:
            assert site.is_passed_over(), k
            assert site.write(user("bert", *parts)).verify("--quick")[0], k
            assert ("accounts", "changed") in site.bring("--sync"), k
    site.write(user("bert", *PARTS, password="next")).bring("--sync")
    connect(Account("bert", DOMAIN, "next"), server=site.server)


@pytest.mark.outside("starts a database")
def test_the_quick_check_notices_each_table_that_has_changed_here(make_server, tmp_path):
    with closing(PgSql()) as db:
        server = make_server({"host_types": {"people": {"plugins": PLUGINS}}}, start=False)
        server.config["storage"] = {"default": "main", "backends": {"main": db.settings_for("public")}}
        site, noticed = Site(server.start(), tmp_path / "site.xml"), []
        site.write(user("anna"), user("bert", *PARTS), ROOMS).bring()
        assert site.is_passed_over() and not site.verify()[0]
        for table in db.sql("SELECT table_name FROM information_schema.columns WHERE table_schema = 'public' "
                            "AND ordinal_position = 1 AND column_name = 'domain' AND query_to_xml(format("
                            "'SELECT FROM %I', table_name), true, false, '')::text LIKE '%<row>%'").split():
            columns = db.sql("SELECT string_agg(quote_ident(attname), ',') FROM pg_attribute WHERE attrelid "
                             "= '%s'::regclass AND attnum > 0 AND attgenerated = ''" % table)
            db.sql('CREATE TABLE held AS SELECT {1} FROM "{0}"; DELETE FROM "{0}"'.format(table, columns))
            differences = site.verify()[0]
            assert site.verify("--quick")[0] == differences, table
            noticed += [table] * bool(differences)
            db.sql('INSERT INTO "%s" (%s) TABLE held ON CONFLICT DO NOTHING; DROP TABLE held' % (
                table, columns))
        assert len(noticed) >= 15, noticed
        server.stop()


@pytest.mark.parametrize("change", [
    ("account", "password", BERT, "another long secret"), ("account", "suspend", BERT),
    ("roster", "remove", BERT, "a@far.test"), ("roster", "add", BERT, "b@far.test")], ids=lambda c: c[1])
def test_no_sync_hides_a_change_that_was_made_here(site, change):
    site.write(user("bert", PARTS[0])).bring()
    site.server.ctl(*change)
    for more in "", VCARD:
        site.write(user("bert", PARTS[0], more)).bring("--sync")
        assert site.verify("--quick")[0] == site.verify()[0] != set()


def test_what_was_left_out_is_not_done(site):
    site.write(user("bert", "<unknown xmlns='urn:x'/>")).bring()
    for _ in range(2):
        assert "no plugin" in str(site.bring("--sync"))


def test_a_dry_run_and_an_interrupted_sync_leave_the_rest_to_do(site):
    site.write(user("anna"), user("bert")).bring()
    site.write(user("anna", VCARD), user("bert", VCARD, PARTS[0])).bring("--sync", "--dry-run")
    whole = site.path.read_text()
    site.path.write_text(whole[:whole.rindex("<item")])
    assert site.server.ctl("import", site.path, "--sync", "--accept", "unreadable", check=False).returncode
    assert site.export().count("<FN>") == 1 and site.server.ctl_json("account", "suspended") == []
    site.path.write_text(whole)
    assert site.bring("--sync")["accounts", "changed"] == 1 and site.is_passed_over()


def test_the_digest_of_a_plain_password_is_of_no_use_after_a_restart(site, connect):
    site.write("<user name='bert' password='first'/>").bring()
    assert site.is_passed_over()
    site.server.restart()
    assert not site.is_passed_over()
    site.bring("--sync")
    assert site.is_passed_over()
    site.write("<user name='bert' password='second'/>").bring("--sync")
    connect(Account("bert", DOMAIN, "second"), server=site.server)


def test_a_sync_goes_on_without_a_damaged_file(site, tmp_path):
    def write(name, inside):
        (tmp_path / name).write_text("<host xmlns='%s' jid='%s'>%s</host>" % (PIE, DOMAIN, inside))
    site.path.write_text("<server-data xmlns='%s' meerkat-source='mnesia'>%s</server-data>" % (PIE, "".join(
        "<include xmlns='http://www.w3.org/2001/XInclude' href='%s'/>" % name for name in "ab")))
    write("a", user("anna", VCARD))
    write("b", user("bert", PARTS[0]))
    site.bring()
    write("a", "<user")
    write("b", user("bert"))
    assert "--accept unreadable" in site.server.ctl("import", site.path, "--sync", check=False).stderr
    site.bring("--sync", "--close-gone", "--accept", "unreadable")
    assert "<FN>" in site.export() and "a@far.test" not in site.export()


@pytest.mark.outside("starts a database")
def test_a_sync_goes_on_without_a_table_that_cannot_be_read(site, database):
    def damage(table, condition):
        """The subquery has too many rows."""
        database.run_sql("ALTER TABLE {t} RENAME TO was_{t}; CREATE VIEW {t} AS SELECT * FROM was_{t} w "
                         "WHERE (SELECT 1 FROM users WHERE w.{c}) = 1".format(t=table, c=condition))

    def status(*words):
        return site.server.ctl("import", *words, check=False).returncode

    database.run_sql(MONGOOSEIM.replace("BYTES", "bytea" if database.kind == "pgsql" else "blob") + """
        CREATE TABLE blocklist (luser text, lserver text, reason text);
        INSERT INTO users VALUES ('{d}', 'anna', 'secret', NULL), ('{d}', 'bert', 'secret', NULL);
        INSERT INTO blocklist VALUES ('anna', '{d}', 'spam');
        INSERT INTO rosterusers VALUES ('{d}', 'bert', 'a@far.test', '', 'B', 'N', '');
        INSERT INTO vcard VALUES ('{d}', 'bert', '<vCard xmlns="vcard-temp"><FN>A</FN></vCard>');
        INSERT INTO muc_light_rooms VALUES (1, 'team', 'muclight.{d}', '1');
        INSERT INTO muc_light_occupants VALUES (1, 'bert', '{d}', 1);
        INSERT INTO mam_server_user VALUES (1, '{d}', 'bert');
        INSERT INTO mam_message VALUES ({t}, 1, 'anna/r', 'anna', 'r', 'I', {m}, false);
        """.format(d=DOMAIN, t=int(time.time() - 86400) * 10 ** 6 << 8, m=database.bytes % packet("old")))
    site.path = database.address()
    site.bring()
    assert site.is_passed_over()
    database.run_sql("DELETE FROM rosterusers; INSERT INTO users VALUES ('%s', 'cleo', 'x', NULL)" % DOMAIN)
    for table, where in (("vcard", "server <> ''"), ("blocklist", "luser <> ''"), ("mam_message", "id > 0"),
                         ("muc_light_occupants", "aff > 0")):
        damage(table, where)
    assert status(site.path, "--sync") == 1 and "a@far.test" in site.export()
    site.bring("--sync", "--close-gone", "--accept", "unreadable")
    found = site.export()
    assert [word for word in ("<FN>", "spam", ">old<", "team@", "a@far.test", "cleo") if word in found] == [
        "<FN>", "spam", ">old<", "team@"]
    assert status("verify", site.path) == status("verify", site.path, "--quick") == 1

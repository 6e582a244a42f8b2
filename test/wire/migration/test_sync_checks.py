"""An import or a sync checks its source first, and changes nothing if it has a doubt."""

import os
import re
import time

import pytest

import support.convert
from mk import Account, AuthFailed, postgres
from support.convert import DOMAIN, MONGOOSEIM, PgSql, packet
from support.portable import PIE, rows, scram

database = support.convert.database  # a fixture
DAY, NOW = 86400, int(time.time())
BERT, HALL = "bert@" + DOMAIN, "hall@conference." + DOMAIN
PLUGINS = {n: {} for n in ("blocking", "mam", "muc", "muc-light", "pubsub")}
JWT = {"auth": ["jwt"], "plugins": {"mam": {}, "jwt": {
    "secret": "s" * 32, "algorithm": "HS256", "audience": "none", "bare_name_domains": "*"}}}
REMOVED = "left out: they were removed here; to bring one back, import its address"


class Site:
    def __init__(self, server, path):
        self.server, self.path = server, path

    def write(self, *inside, source="sql:live", lacks=""):
        self.path.write_text("<server-data xmlns='%s' meerkat-source='%s' meerkat-lacks='%s'><host jid='%s'>"
                             "%s</host></server-data>" % (PIE, source, lacks, DOMAIN, "".join(inside)))
        return self

    def bring(self, *words):
        return rows(self.server.ctl_json("import", self.path, *words))

    def export(self):
        return self.server.ctl("account", "export", "-").stdout

    def refusal(self, *words):
        before = self.export()
        done = self.server.ctl("import", self.path, *words, check=False)
        assert done.returncode == 1 and self.export() == before, done.stdout
        return done.stderr

    def verifies(self):
        return self.server.ctl("import", "verify", self.path, check=False).returncode == 0

    def suspended(self):
        return sorted(r["jid"].partition("@")[0] for r in self.server.ctl_json("account", "suspended"))


@pytest.fixture
def site(make_server, tmp_path):
    return Site(make_server({"host_types": {"people": {"plugins": PLUGINS}}}), tmp_path / "site.xml")


def user(name, *parts, password="secret"):
    return "<user name='%s' password='%s'>%s</user>" % (name, password, "".join(parts))


def each(shape, n):
    return "".join(shape % k for k in range(n))


def delay(days):
    return "<delay xmlns='urn:xmpp:delay' stamp='%s'/>" % time.strftime(
        "%FT%TZ", time.gmtime(NOW - days * DAY))


def archive(*ages):
    return "<archive xmlns='%s#mam'>%s</archive>" % (PIE, "".join(
        "<result xmlns='urn:xmpp:mam:2' id='m%d'><forwarded xmlns='urn:xmpp:forward:0'>%s<message "
        "xmlns='jabber:client' type='chat' from='far@far.test/r'><body>x</body></message></forwarded>"
        "</result>" % (days, delay(days)) for days in ages))


def room(members, *parts):
    return ("<room xmlns='urn:meerkat:portable:room' jid='%s'><query xmlns='http://jabber.org/protocol/muc#"
            "admin'><item affiliation='owner' jid='%s'/>%s</query>%s</room>" % (
                HALL, BERT, each("<item affiliation='member' jid='m%d@far.test'/>", members), "".join(parts)))


def roster(n):
    return "<query xmlns='jabber:iq:roster'>%s</query>" % each("<item jid='m%d@far.test'/>", n)


KINDS = {
    "contacts": lambda n: user("bert", roster(n)),
    "block": lambda n: user("bert", "<blocklist xmlns='urn:xmpp:blocking'>%s</blocklist>" % each(
        "<item jid='m%d@far.test'/>", n)),
    "nodes": lambda n: user("bert", "<pubsub xmlns='http://jabber.org/protocol/pubsub'>%s</pubsub>" % each(
        "<items node='n%d'><item id='m20'><x xmlns='urn:x'/></item></items>", n).replace("m20", "m0", 1)),
    "members": lambda n: user("bert") + room(n),
}


@pytest.mark.parametrize("other", ["sql:staging", "mnesia"])
def test_a_sync_from_another_source_is_refused(site, connect, other):
    site.write(user("bert")).bring()
    site.write(user("bert", password="test"), user("tester"), source=other)
    assert "other-source" in site.refusal("--sync") and "other-source" in site.refusal(BERT, "--sync")
    assert "other-source" in site.refusal("--sync", "--accept", "removals,older-source")
    assert "--accept takes" in site.refusal("--sync", "--accept", "all")
    assert "other-source" in site.server.ctl("import", site.path, "--sync", "--dry-run").stderr
    assert not site.write(user("bert"), source=other).verifies()
    site.write(user("bert", password="next"), source=other).bring("--sync", "--accept", "other-source")
    site.bring("--sync")
    connect(Account("bert", DOMAIN, "next"), server=site.server)


def test_a_source_that_has_gone_back_in_time_is_refused(site):
    site.write(user("anna", archive(5)), user("bert", archive(4, 3))).bring()
    site.write(user("anna", archive(5)), user("bert", archive(4), password="former"))
    assert "older-source" in site.refusal("--sync")
    site.bring("--sync", "--accept", "older-source")
    site.bring("--sync")
    # Neither is a removal of the account with the newest message, nor retention.
    site.write(user("anna", archive(5))).bring("--sync")
    site.write(user("anna")).bring("--sync")


@pytest.mark.parametrize("kind", KINDS)
def test_a_mass_removal_needs_consent(site, kind):
    site.write(KINDS[kind](40)).bring()
    site.write(KINDS[kind](25)).bring("--sync")
    site.write(KINDS[kind](1), user("new"))
    assert kind in site.refusal("--sync") and "--accept removals" in site.refusal("--sync", "--close-gone")
    assert not site.verifies() and "'m20" in site.export()
    site.bring("--sync", "--accept", "removals")
    assert site.verifies() and "'m20" not in site.export()


def test_a_table_that_was_missing_and_comes_back_empty_is_guarded(site):
    site.write(user("bert", roster(20))).bring()
    site.write(user("bert"), lacks="jabber:iq:roster").bring("--sync")
    assert "20 of the 20 contacts" in site.write(user("bert")).refusal("--sync")


def test_waiting_messages_and_requests_turn_over(site):
    site.write(user("bert", each("<presence xmlns='jabber:client' type='subscribe' from='m%d@far.test'/>",
                                 20),
                    "<offline-messages>%s</offline-messages>" % each(
                        "<message xmlns='jabber:client' from='a@far.test'><body>%d</body></message>", 20)))
    site.bring()
    site.write(user("bert")).bring("--sync")
    assert "far.test" not in site.export()


def test_a_sync_from_a_damaged_source_changes_nothing(site):
    site.write(user("bert")).bring()
    site.write(*(user("u%d" % k, roster(200)) for k in range(20)))
    site.path.write_text(site.path.read_text()[:-100])
    assert "nothing was changed" in site.refusal("--sync")


def test_what_was_removed_here_stays_away(site):
    site.write(user("anna", archive(1)), user("bert"), room(1)).bring()
    site.server.ctl("account", "unregister", "anna@" + DOMAIN)
    site.server.ctl("muc", "destroy", HALL)
    before = site.export()
    for words in [], ["--close-gone"]:
        report = site.bring("--sync", *words)
        assert report["accounts", REMOVED] == report["rooms", REMOVED] == 1
    assert site.export() == before
    for address in "anna@" + DOMAIN, HALL:
        site.bring(address)
    assert {result for _, result in site.bring("--sync")} == {"unchanged"} and site.verifies()


def test_an_outside_user_who_was_erased_here_stays_away(make_server, tmp_path):
    site = Site(make_server({"host_types": {"people": JWT}}), tmp_path / "site.xml")
    site.write("<user name='bert' meerkat-existing='true'>%s</user>" % archive(1)).bring()
    site.server.ctl("storage", "erase", BERT)
    assert site.bring("--sync") == {("accounts", REMOVED): 1}


def test_an_unused_account_is_suspended_while_the_source_lacks_it(site, connect):
    everybody = [user(name, roster(1)) for name in ("anna", "bert", "cleo", "dora")]
    site.write(*everybody).bring()
    connect(Account("cleo", DOMAIN, "secret"), server=site.server).close()
    site.server.ctl("account", "suspend", "dora@" + DOMAIN, "spam")
    site.write(everybody[0]).bring("--sync", "--dry-run")
    assert site.suspended() == ["dora"]
    site.bring("--sync")
    assert site.suspended() == ["bert", "dora"]
    with pytest.raises(AuthFailed):
        connect(Account("bert", DOMAIN, "secret"), server=site.server)
    site.write(*everybody).bring("--sync")
    assert site.suspended() == ["dora"]
    assert list(connect(Account("bert", DOMAIN, "secret"), server=site.server).roster()) == ["m0@far.test"]


def test_a_source_that_has_lost_most_accounts_suspends_nobody(site):
    site.write(*(user("u%d" % k) for k in range(12))).bring()
    site.write(user("u0")).bring("--sync")
    assert site.suspended() == []
    site.bring("--sync", "--accept", "removals")
    assert len(site.suspended()) == 11


@pytest.mark.parametrize("history", [
    user("bert", archive(40, 1)), user("bert") + room(0, archive(40)),
    user("bert", "<offline-messages><message xmlns='jabber:client' from='a@far.test'><body>x</body>%s"
         "</message></offline-messages>" % delay(40))], ids=["account", "room", "waiting"])
def test_a_first_import_of_what_would_expire_stops(make_server, tmp_path, history):
    site = Site(make_server({"host_types": {"people": {"plugins": dict(PLUGINS, mam={"retention": "30d"})}}}),
                tmp_path / "site.xml")
    site.write(user("anna", archive(20)), history)
    assert "`retention`" in site.refusal()
    site.bring("anna@" + DOMAIN)
    assert "--accept expiry" in site.refusal()
    site.bring("--accept", "expiry")
    site.bring()
    site.write(user("anna"), history, user("cleo", archive(50))).bring("--sync")


def test_a_first_import_of_files_that_would_expire_stops(make_server, tmp_path):
    s = make_server({"host_types": {"people": {"plugins": {"upload": {"keep": "30d"}}}}})
    site = Site(s, tmp_path / "site.xml").write(user("bert"))
    file = tmp_path / "docroot" / "bert" / "slot" / "a.txt"
    file.parent.mkdir(parents=True)
    file.write_text("x")
    os.utime(file, (NOW - 40 * DAY,) * 2)
    assert "`keep` of upload" in site.refusal("--uploads", tmp_path / "docroot")
    report = site.bring("--uploads", tmp_path / "docroot", "--accept", "expiry")
    assert report["uploaded files", "stored"] == 1


def test_an_exported_domain_that_was_disabled_stays_disabled(make_server, tmp_path, connect):
    old, new, file = make_server(), make_server(), tmp_path / "off.xml"
    for s in old, new:
        s.ctl("domain", "add", "off.test", "people")
    old.ctl("account", "register", "tess@off.test", "a long secret")
    old.ctl("domain", "disable", "off.test")
    file.write_text(old.ctl("account", "export", "-", "off.test", check=False).stdout)
    assert rows(new.ctl_json("import", file))["accounts", "stored"] == 1
    assert [r["domain"] for r in new.ctl_json("domain", "list") if not r["enabled"]] == ["off.test"]


@pytest.fixture
def plain_psql(monkeypatch):
    """Debian's wrapper takes longer to start than most queries."""
    monkeypatch.setenv("PATH", "%s:%s" % (postgres.programs(), os.environ["PATH"]))


def mongooseim(database, sql):
    database.run_sql(MONGOOSEIM.replace("BYTES", "bytea" if database.kind == "pgsql" else "blob") + """
        ALTER TABLE users ADD created_at timestamp;
        INSERT INTO mam_server_user VALUES (1, '{d}', 'anna'), (2, '{d}', 'bert'), (3, '{d}', 'cleo');
        """.format(d=DOMAIN) + sql)


def account(name):
    return "INSERT INTO users VALUES ('%s', '%s', 'secret', NULL, '2020-01-01 00:00:00');" % (DOMAIN, name)


def letter(database, box, days, words):
    return "INSERT INTO mam_message VALUES (%d, %d, 'anna/r', 'anna', 'r', 'I', %s, false);" % (
        (NOW - days * DAY) * 10 ** 6 << 8, box, database.bytes % packet(words, to=BERT))


@pytest.mark.outside("starts a database")
def test_a_database_is_checked(site, database, plain_psql):
    contact = "INSERT INTO rosterusers VALUES ('%s', 'bert', 'm%%d@far.test', '', 'B', 'N', '');" % DOMAIN
    mongooseim(database, account("anna") + account("bert") + letter(database, 1, 9, "old")
               + letter(database, 2, 2, "new") + each(contact, 12))
    site.path = database.address()
    site.bring()
    database.run_sql("DELETE FROM rosterusers; DELETE FROM mam_message WHERE user_id = 2")
    said = site.refusal("--sync")
    assert "older-source" in said and "12 of the 12 contacts" in said


@pytest.mark.outside("starts a database")
@pytest.mark.parametrize("has_expired", [False, True])
def test_an_erased_outside_user_leaves_no_archive(make_server, database, plain_psql, has_expired):
    site = Site(make_server({"host_types": {"people": JWT}}), database.address())
    mongooseim(database, letter(database, 1, 9, "oldest") + letter(database, 2, 8, "door code")
               + letter(database, 3, 7, "door code"))
    site.bring()
    database.run_sql("DELETE FROM mam_message WHERE user_id > %d;" % (not has_expired)
                     + letter(database, 2, 1, "welcome"))
    site.bring("--sync")
    assert site.verifies() != has_expired
    if has_expired:
        site.bring("--sync", "--accept", "new-holders")
    said = "".join(site.server.ctl("mam", "messages", name).stdout for name in (BERT, "cleo@" + DOMAIN))
    assert "welcome" in said and "door code" not in said and site.verifies()


@pytest.mark.outside("starts a database")
def test_the_time_limits_of_the_source_do_not_apply(site, database, plain_psql):
    mongooseim(database, account("bert") + "ALTER TABLE vcard RENAME TO cards;"
               "INSERT INTO cards VALUES ('%s', 'bert', '<vCard xmlns=\"vcard-temp\"/>');" % DOMAIN + (
                   "CREATE VIEW vcard AS SELECT cards.* FROM cards, pg_sleep(0.6);"
                   "ALTER ROLE test SET statement_timeout = '300ms'" if isinstance(database, PgSql) else
                   "CREATE VIEW vcard AS SELECT * FROM cards WHERE sleep(0.6) = 0;"
                   "SET GLOBAL max_statement_time = 0.3"))
    site.path = database.address()
    assert site.bring()["accounts", "stored"] == 1
    site.bring("--sync")


def salted(name, password, salt, form="element"):
    keys = scram(password, salt.encode())
    if form == "element":
        return "<user name='%s'>%s</user>" % (name, keys)
    return user(name, password="scram:%s,4096" % ",".join(
        re.search("<%s>(.*?)<" % part, keys)[1] for part in ("stored-key", "server-key", "salt")))


@pytest.mark.parametrize("form", ["element", "attribute"])
def test_keys_that_were_replaced_show_an_older_source(site, connect, form):
    site.write(salted("bert", "first", "a", form)).bring()
    for password, salt in ("second", "b"), ("first", "c"), ("third", "d"):
        site.write(salted("bert", password, salt, form)).bring("--sync")
    for password, salt in ("first", "c"), ("first", "a"):
        said = site.write(salted("bert", password, salt, form)).refusal("--sync")
        assert "older-source" in said and BERT in said
    site.bring("--sync", "--accept", "older-source")
    site.bring("--sync", "--full")
    site.write(salted("bert", "third", "d", form)).bring("--sync")
    connect(Account("bert", DOMAIN, "third"), server=site.server)


def test_a_plain_password_and_the_keys_of_a_banned_user_may_come_back(site, connect):
    before = user("anna"), salted("bert", "first", "a")
    banned = salted("bert", "random", "b").replace(
        "</user>", "<suspended xmlns='urn:meerkat:portable:account'/></user>")
    site.write(*before).bring()
    site.write(user("anna", password="next"), banned).bring("--sync")
    site.write(*before).bring("--sync")
    for name, password in ("anna", "secret"), ("bert", "first"):
        connect(Account(name, DOMAIN, password), server=site.server)


def test_a_closed_account_that_is_back_with_its_keys_shows_an_older_source(site, connect):
    both = user("anna"), salted("bert", "first", "a")
    site.write(*both).bring()
    site.write(both[0]).bring("--sync")
    site.write(*both).bring("--sync")
    assert site.suspended() == []
    site.write(both[0]).bring("--sync", "--close-gone")
    said = site.write(*both).refusal("--sync")
    assert "older-source" in said and BERT in said
    site.write(both[0], salted("bert", "first", "b")).bring("--sync")
    connect(Account("bert", DOMAIN, "first"), server=site.server)


def test_an_older_last_activity_shows_an_older_source(site):
    def write(*ages):
        return site.write(*(user("u%d" % k, "<query xmlns='jabber:iq:last' stamp='%s'/>" % time.strftime(
            "%FT%TZ", time.gmtime(NOW - days * DAY))) for k, days in enumerate(ages)))
    write(5, 3).bring()
    assert "older-source" in write(5, 4).refusal("--sync")
    # An administrator has set one back while the site went on. Then the newest account is removed.
    write(9, 2).bring("--sync")
    write(9).bring("--sync")


def test_a_source_that_cannot_be_read_gets_no_useless_advice(site):
    site.write(user("bert")).bring()
    site.path.write_text(site.path.read_text()[:-10])
    said = site.refusal("--sync")
    assert "nothing was changed" in said and "--accept" not in said and "no XML" not in said

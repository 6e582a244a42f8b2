"""--sync when the source has given a name to somebody else, and --close-gone for what it no longer has."""

import contextlib
import time

import pytest

import support.convert
from mk import Account, AuthFailed, sim, text
from mk.muc import Room
from support.convert import MONGOOSEIM, packet
from support.mam import query
from support.mongooseim.servers import DOMAIN, TENANT, Converted
from support.portable import PIE, rows, users

database = support.convert.database  # a fixture
ANNA, BERT = (Account(name, DOMAIN, "secret") for name in ("anna", "bert"))
HALL, TEAM = Room("hall@conference." + DOMAIN), "team@muclight." + DOMAIN
DAY = 86400000
SMART = "esl:xmpp:smart-markers:0"
EARLIER = 1700000000000  # before any clock that tests run with
DOUBT = "they may have a new holder; sync with --accept same-holders or new-holders"
GONE = "left as they are: they are gone at the source; 'import verify' names them"
USED = "left open: they are gone at the source, but have been used here"


class Site:
    """A converted MongooseIM site, and documents as the converter writes them."""

    def __init__(self, converted, connect):
        self.converted, self.server, self.connect = converted, converted.server, connect
        self.path = converted.folder / "site.xml"

    def write(self, *inside, source="sql:one", tenants=()):
        self.path.write_text("<server-data xmlns='%s' meerkat-source='%s'>%s<host jid='%s'>%s</host>%s"
                             "</server-data>" % (PIE, source, "".join(
                                 "<domain xmlns='urn:meerkat:portable:domain' jid='%s' type='tenants'/>" % t
                                 for t in tenants), DOMAIN, "".join(inside), "".join(
                                 "<host jid='%s'>%s%s</host>" % (t, user("tess"), user("tom"))
                                 for t in tenants)))

    def bring(self, *flags):
        return rows(self.server.ctl_json("account", "import", str(self.path), *flags))

    def verify(self):
        return self.server.ctl("account", "verify", str(self.path), check=False)

    def login(self, account):
        return self.connect(account, server=self.converted, mechanism="PLAIN")

    def aside(self):
        return [r["address"] for r in self.server.ctl_json("aside", "list")]

    def exported(self, address):
        path = self.converted.folder / "aside.xml"
        path.unlink(missing_ok=True)
        self.server.ctl("aside", "export", str(path), address)
        return path

    def suspended(self):
        return sorted(r["jid"] for r in self.server.ctl_json("account", "suspended"))

    def is_enabled(self, domain):
        return self.converted.ask("domain.domainDetails", "status", domain=domain) == {"status": "ENABLED"}


@pytest.fixture
def site(make_server, tmp_path, connect):
    with contextlib.closing(Converted(tmp_path / "new", make_server(start=False))) as converted:
        yield Site(converted, connect)


def archive(sender, said, kind="chat"):
    """said: texts by their time"""
    return "<archive xmlns='urn:xmpp:pie:0#mam'>%s</archive>" % "".join(
        "<result xmlns='urn:xmpp:mam:2' id='m%d'><forwarded xmlns='urn:xmpp:forward:0'>"
        "<delay xmlns='urn:xmpp:delay' stamp='%s'/><message xmlns='jabber:client' type='%s' from='%s'>"
        "<body>%s</body></message></forwarded></result>" % (
            ms, time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(ms // 1000)), kind, sender, body)
        for ms, body in said.items())


def signs(said, **more):
    return "".join(" meerkat-%s='%s'" % (name.replace("_", "-"), value)
                   for name, value in dict(more, oldest=min(said, default=0)).items())


def user(name, said={}, inside="", password="secret", **more):
    return "<user name='%s' password='%s'%s>%s%s</user>" % (
        name, password, signs(said, **more), inside, archive(ANNA.jid + "/r", said))


def roster(*jids):
    return "<query xmlns='jabber:iq:roster'>%s</query>" % "".join(
        "<item jid='%s' subscription='both'/>" % jid for jid in jids)


def room(address, owner, said, **more):
    people = ("<query xmlns='urn:xmpp:muclight:0#create'><occupants><user affiliation='owner'>%s</user>"
              "</occupants></query>" if address == TEAM else
              "<query xmlns='http://jabber.org/protocol/muc#admin'>"
              "<item affiliation='owner' jid='%s'/></query>")
    return "<room xmlns='urn:meerkat:portable:room' jid='%s'%s>%s%s</room>" % (
        address, signs(said, **more), people % owner.jid, archive(address + "/x", said, "groupchat"))


OLD, NEW = {EARLIER: "door code"}, {EARLIER + DAY: "welcome"}
BLOCKS = "<query xmlns='urn:xmpp:muclight:0#blocking'><user action='deny'>rival@far.test</user></query>"


def reuse(site, said=OLD):
    """Both holders have Anna as a contact."""
    anna = user("anna", inside=roster(BERT.jid), created=1)
    site.write(anna, user("bert", said, roster(ANNA.jid, "doctor@far.test") + BLOCKS +
                          "<vCard xmlns='vcard-temp'><FN>Former</FN></vCard>", created=1))
    site.bring()
    site.write(anna, user("bert", NEW, roster(ANNA.jid), password="another", created=2))


def contacts(client):
    items = client.iq("get", "<query xmlns='jabber:iq:roster'/>")[0]
    return {i.get("jid"): i.get("subscription") for i in items}


def test_a_new_holder_gets_nothing_of_the_former_one(site):
    reuse(site)
    former = site.login(BERT)
    former.iq("set", "<query xmlns='jabber:iq:roster'><item jid='made.here@far.test'/></query>")
    assert site.bring("--sync", "--dry-run")["former holders of names", "would be set aside"] == 1
    assert ("accounts", "left out: they have a new holder; run --sync") in site.bring("--update")
    assert "holder" in site.verify().stdout and site.aside() == []
    site.bring("--sync")
    former.expect_stream_error("policy-violation")
    site.bring("--sync")
    assert site.verify().returncode == 0 and site.aside() == [BERT.jid]
    with pytest.raises(AuthFailed):
        site.login(BERT)
    new = site.login(Account("bert", DOMAIN, "another"))
    assert query(new).bodies == ["welcome"] and contacts(new) == {ANNA.jid: "both"}
    assert len(new.iq("get", "<query xmlns='urn:xmpp:muclight:0#blocking'/>", "muclight." + DOMAIN)[0]) == 0
    assert contacts(site.login(ANNA)) == {BERT.jid: "both"}
    assert "door code" not in site.server.ctl("storage", "export", BERT.jid).stdout

    path = site.exported(BERT.jid)
    assert all(word in path.read_text() for word in ("Former", "doctor@far.test", "made.here@far.test"))
    site.server.ctl("account", "import", str(path), "--update")
    assert query(site.login(Account("bert", DOMAIN, "another"))).bodies == ["door code", "welcome"]


def test_a_new_holder_is_not_shown_the_former_files(make_server, tmp_path):
    s = make_server({"host_types": {"people": {"plugins": {"mam": {}, "upload": {}}}}})
    path = tmp_path / "site.xml"
    files = ("<files xmlns='urn:meerkat:portable:upload'><chunk path='slot/old.txt' type='text/plain' "
             "size='1' offset='0'>eA==</chunk></files>")
    for inside, said, number, listed in (files, OLD, 1, ["old.txt"]), ("", NEW, 2, []):
        path.write_text(users(user("bert", said, inside, created=number), domain=s.domain))
        s.ctl("account", "import", str(path), "--sync")
        assert [f["name"] for f in s.ctl_json("upload", "files", "bert@" + s.domain)] == listed


@pytest.mark.parametrize("address, plugin", [(HALL.jid, "muc"), (TEAM, "muc-light")])
def test_the_operator_can_name_a_new_room(site, address, plugin):
    site.write(user("anna"), room(address, ANNA, OLD))
    site.bring()
    site.write(user("anna"), room(address, ANNA, NEW))
    site.bring("--sync")
    site.server.ctl(plugin, "destroy", address)
    site.bring(address, "--update")
    assert query(site.login(ANNA), to=address).bodies == ["welcome"]


def test_a_sync_keeps_the_order_of_messages_of_one_second(site):
    """The first message of the second changes, and the ids of the others begin with its hash."""
    for first in range(6):
        site.write(user("bert", {EARLIER + k * 371 % 1000: str(k) for k in range(first, first + 2)}))
        site.bring("--sync")
    assert query(site.login(BERT)).bodies == [str(k) for k in range(7)]


def test_the_operator_can_name_a_new_holder(site):
    site.write(user("bert", OLD))
    site.bring()
    site.write(user("bert", NEW))
    site.bring("--sync")
    site.server.ctl("storage", "erase", BERT.jid)
    site.bring(BERT.jid, "--update")
    assert query(site.login(BERT)).bodies == ["welcome"]


OUTSIDE = {"existing": "true"}


@pytest.mark.parametrize("before, after, is_reported", [
    ((OLD, {"created": 1}), ({**OLD, **NEW}, {"created": 2}), True),
    ((OLD, {"created": 1, "archive": 1}), ({**OLD, **NEW}, {"created": 2, "archive": 2}), True),
    ((OLD, {"created": 1, "archive": 1}), (NEW, {"created": 1, "archive": 2}), False),
    ((OLD, {"archive": 1}), (NEW, {"archive": 1}), True),
    ((OLD, {"archive": 1}), (NEW, {"archive": 2, **OUTSIDE}), False),
    ((OLD, {"archive": 1}), (NEW, {}), True),
    ((OLD, {"revision": 1}), ({**OLD, **NEW}, {"revision": 2}), False),
    ((OLD, {"revision": 1}), (NEW, {"revision": 2, "oldest_of_all": EARLIER + DAY}), True),
], ids=["rebuilt table", "rebuilt database", "deleted archive", "no time of creation", "another source's",
        "no archive", "new password", "new password and retention"])
def test_one_sign_alone_sets_nothing_aside(site, before, after, is_reported):
    site.write(user("bert", before[0], **before[1]))
    site.bring()
    site.write(user("bert", after[0], **after[1]))
    for _ in range(2):
        assert (("accounts", "left as they are: " + DOUBT) in site.bring("--sync")) == is_reported
    assert (DOUBT in site.verify().stdout) == is_reported
    assert query(site.login(BERT)).bodies == ["door code"] + ["welcome"] * (not is_reported)
    site.bring("--update")
    for _ in range(2):
        assert ("accounts", "left as they are: " + DOUBT) not in site.bring("--sync")
    assert query(site.login(BERT)).bodies == ["door code", "welcome"] and site.aside() == []


@pytest.mark.parametrize("answer, aside", [
    ("same-holders", []), ("new-holders", [BERT.jid, "cleo@" + DOMAIN])])
def test_doubts_hold_back_their_names_until_one_command_settles_them(site, answer, aside):
    site.write(*(user(name, OLD, created=1) for name in ("anna", "bert", "cleo")))
    site.bring()
    site.write(*(user(name, {**OLD, **NEW}, password="another", created=1 if name == "anna" else 2)
                 for name in ("anna", "bert", "cleo")))
    site.bring("--sync")
    site.login(Account("anna", DOMAIN, "another"))
    with pytest.raises(AuthFailed):
        site.login(Account("bert", DOMAIN, "another"))
    assert site.verify().returncode == 1
    site.bring("--sync", "--accept", answer)
    site.login(Account("bert", DOMAIN, "another"))
    assert site.verify().returncode == 0 and sorted(site.aside()) == aside


def test_a_name_that_changes_hands_during_a_sync_is_noticed_by_the_next(site):
    """The second run has the former holder's signs, and the new one's messages."""
    former = user("bert", OLD, created=1, newest=EARLIER)
    for document in (former, former.replace(archive(ANNA.jid + "/r", OLD), archive(ANNA.jid + "/r", NEW)),
                     user("bert", NEW, created=2, newest=EARLIER + DAY)):
        site.write(document)
        site.bring("--sync")
    assert query(site.login(BERT)).bodies == ["welcome"]


def test_an_account_of_an_outside_source_gets_a_new_archive(make_server, tmp_path):
    s = make_server({"host_types": {"people": {"auth": ["jwt"], "plugins": {
        "mam": {}, "jwt": {
            "secret": "s" * 32, "algorithm": "HS256", "audience": "none", "bare_name_domains": "*"}}}}})
    path = tmp_path / "site.xml"
    for said, number in (OLD, 1), (NEW, 2), (NEW, 2):
        path.write_text("<server-data xmlns='%s' meerkat-source='sql:one'><host jid='%s'>%s</host>"
                        "</server-data>" % (PIE, s.domain, user("bert", said, archive=number, **OUTSIDE)))
        s.ctl("account", "import", str(path), "--sync")
    has = s.ctl("mam", "messages", "bert@" + s.domain).stdout
    assert "welcome" in has and "door code" not in has
    assert len(s.ctl_json("aside", "list")) == 1 and s.ctl_json("account", "suspended") == []


def tenant(number, *inside):
    """A source that has only this dynamic domain."""
    return ("<server-data xmlns='%s' meerkat-source='sql:one'><domain xmlns='urn:meerkat:portable:domain' "
            "jid='%s' type='tenants' meerkat-created='%d'/><host jid='%s'>%s</host></server-data>" % (
                PIE, TENANT, number, TENANT, "".join(inside)))


@pytest.mark.parametrize("others", ["", "<user name='cleo' meerkat-existing='true'/>"],
                         ids=["empty", "one user"])
def test_outside_users_of_a_domain_that_was_added_again_get_no_old_archive(make_server, tmp_path, others):
    s = make_server({"host_types": {"tenants": {"auth": ["jwt"], "plugins": {
        "mam": {}, "stanza-id": {}, "jwt": {
            "secret": "s" * 32, "algorithm": "HS256", "audience": "none", "bare_name_domains": "*"}}}}})
    path, names = tmp_path / "site.xml", ["bert@" + TENANT, "cleo@" + TENANT]
    former = user("bert", OLD, archive=1, **OUTSIDE), user("cleo", OLD, archive=2, **OUTSIDE)
    for document, aside in (tenant(1, *former), []), (tenant(2, *former), []), (tenant(3, others), names):
        path.write_text(document)
        s.ctl("account", "import", str(path), "--sync")
        assert [r["address"] for r in s.ctl_json("aside", "list")] == aside
        assert all(("door code" in s.ctl("mam", "messages", name).stdout) != bool(aside) for name in names)


@pytest.mark.parametrize("number, closed", [(1, 0), (2, 24)], ids=["the same domain", "added again"])
def test_close_gone_closes_all_of_a_domain_that_was_added_again(site, number, closed):
    """A source that has lost so much may be incomplete, unless it has removed the domain."""
    owner = Account("u0", TENANT, "secret")
    rooms = [room("r%d@conference.%s" % (k, TENANT), owner, OLD) for k in range(12)]
    site.path.write_text(tenant(1, *(user("u%d" % k) for k in range(12)), *rooms))
    site.bring()
    site.path.write_text(tenant(number, user("new")))
    site.bring("--sync")
    site.bring("--sync", "--close-gone")
    assert len(site.aside()) == closed


@pytest.mark.parametrize("is_used", [False, True])
def test_close_gone_closes_the_last_accounts_of_a_tenant_unless_it_has_moved(site, is_used):
    site.path.write_text(tenant(1, user("tess"), user("tom")))
    site.bring()
    if is_used:
        site.login(Account("tess", TENANT, "secret")).close()
    site.path.write_text(tenant(1))
    assert ("tom@" + TENANT in site.verify().stdout) != is_used
    report = site.bring("--sync", "--close-gone")
    assert any("have been used here" in result for _, result in report) == is_used
    assert site.aside() == ["tess@" + TENANT, "tom@" + TENANT] * (not is_used)


def with_room(document, *inside):
    return document.replace("</server-data>", "<host jid='muclight.%s'>%s</host></server-data>" % (
        TENANT, "".join(inside)))


TESS, CREW = Account("tess", TENANT, "secret"), "crew@muclight." + TENANT
CREW_ROOM = room(TEAM, TESS, OLD).replace(TEAM, CREW)


def test_a_tenant_that_has_moved_is_left_out_unless_it_is_named(site):
    site.path.write_text(with_room(tenant(1, user("tess"), user("tom")), CREW_ROOM))
    site.bring(TENANT, "--sync", "--close-gone")
    # Until somebody logs in, it has not moved.
    site.path.write_text(with_room(tenant(1, user("tess", OLD), user("tom")), CREW_ROOM))
    site.bring("--sync")
    assert query(site.login(TESS)).bodies == ["door code"]
    site.server.ctl("muc-light", "destroy", CREW)

    later = with_room(tenant(1, user("tess", {**OLD, **NEW})), CREW_ROOM)
    site.path.write_text(later.replace("type='tenants'", "type='tenants' disabled='true'"))
    assert site.bring("--sync", "--close-gone") == {
        ("domains", "left out: they have moved here already; name one to include it"): 1}
    assert [r["result"][:13] for r in site.server.ctl_json("account", "verify", str(site.path))] == [
        "not compared:"]
    assert site.aside() == [] and query(site.login(TESS)).bodies == ["door code"]
    site.path.write_text(later)
    site.bring(TENANT, "--sync")
    assert query(site.login(TESS)).bodies == ["door code", "welcome"]


def test_a_run_for_one_domain_says_nothing_of_a_disabled_tenant(site):
    site.path.write_text(with_room(tenant(1, user("tess")), CREW_ROOM).replace(
        "type='tenants'", "type='tenants' disabled='true'").replace(
        "</server-data>", "<host jid='%s'>%s</host></server-data>" % (DOMAIN, user("anna"))))
    assert site.bring()["rooms", "stored"] == 1
    assert site.bring(DOMAIN, "--sync") == {("accounts", "unchanged"): 1}


@pytest.mark.parametrize("address, sign", [(HALL.jid, "revision"), (TEAM, "created")])
def test_a_new_room_gets_nothing_of_the_former_one(site, address, sign):
    people = user("anna"), user("bert")
    marker = (f"<markers xmlns='{SMART}'><displayed jid='{ANNA.jid}' thread='' id='m' "
              "stamp='2023-11-15T00:00:00Z'/></markers></room>")
    site.write(*people, room(address, ANNA, OLD, **{sign: 1}).replace("</room>", marker))
    site.bring()
    assert len(site.login(ANNA).iq("get", f"<query xmlns='{SMART}' peer='{address}'/>")[0]) == 1
    site.write(*people, room(address, BERT, NEW, **{sign: 2}, oldest_of_all=EARLIER - DAY))
    assert site.bring("--sync")["former rooms of these names", "set aside"] == 1
    site.write(*people, room(address, BERT, {**NEW, EARLIER + 2 * DAY: "later"}, **{sign: 2}))
    site.bring("--sync")
    assert query(site.login(BERT), to=address).bodies == ["welcome", "later"]
    assert len(site.login(BERT).iq("get", f"<query xmlns='{SMART}' peer='{address}'/>")[0]) == 0
    assert site.verify().returncode == 0
    kept = site.exported(address).read_text()
    assert "door code" in kept and ANNA.jid in kept


@pytest.mark.parametrize("command, stay", [
    (("mam", "purge", BERT.jid, "0", "--with", "other@far.test"), ["door code", "Former"]),
    (("mam", "purge", BERT.jid, "0", "--with", ANNA.jid), ["Former"]),
    (("mam", "purge", BERT.jid, "0"), ["Former"]),
    (("storage", "erase", BERT.jid), None),
    (("account", "unregister", BERT.jid), None),
    (("aside", "erase", BERT.jid), None),
], ids=lambda v: "-".join(v[:2] + v[4:]) if isinstance(v, tuple) else "")
def test_purges_and_erasures_reach_what_is_set_aside(site, command, stay):
    reuse(site)
    site.bring("--sync")
    site.server.ctl(*command)
    if stay is None:
        assert site.aside() == []
    else:
        kept = site.exported(BERT.jid).read_text()
        assert [word for word in ("door code", "Former") if word in kept] == stay


@pytest.mark.simulated(only=True)
def test_what_is_set_aside_expires(make_server, tmp_path):
    s = make_server({"host_types": {"people": {"plugins": {"mam": {"retention": "10d"}}}}})
    path, now = tmp_path / "site.xml", int(time.time()) * 1000
    for said, number in ({now - 9 * DAY: "older", now - DAY: "newer"}, 1), ({}, 2):
        path.write_text(users(user("bert", said, roster(ANNA.jid), created=number), domain=s.domain))
        s.ctl("account", "import", str(path), "--sync")
    sim.skip(3 * 86400)
    time.sleep(15)
    kept = s.ctl("aside", "export", "-", "bert@" + s.domain).stdout
    assert [word for word in ("older", "newer", ANNA.jid) if word in kept] == ["newer", ANNA.jid]
    sim.skip(9 * 86400)
    time.sleep(15)
    assert s.ctl_json("aside", "list") == []


def test_close_gone_closes_what_nobody_has_used_and_a_later_sync_opens_it(site):
    everything = (user("anna"), user("bert"), user("cleo", OLD), user("dora", OLD), room(HALL.jid, ANNA, OLD),
                  room(TEAM, ANNA, OLD))
    cleo, dora = (Account(name, DOMAIN, "secret") for name in ("cleo", "dora"))
    site.write(*everything, tenants=[TENANT])
    site.bring()
    site.login(BERT).close()
    site.write(user("anna"))
    assert site.bring("--sync")["accounts", "suspended: they are gone at the source"] == 2
    assert [site.bring("--sync")[what, GONE] for what in ("accounts", "rooms", "domains")] == [3, 2, 1]
    assert TENANT in site.verify().stdout
    assert site.bring("--sync", "--close-gone", "--dry-run")["domains", "would be disabled"] == 1
    assert site.is_enabled(TENANT) and site.suspended() == [cleo.jid, dora.jid] and site.aside() == []

    report = site.bring("--sync", "--close-gone")
    assert report["accounts", USED] == 1
    assert any(what == "domains" and "domain remove" in result for what, result in report)
    assert not site.is_enabled(TENANT) and site.suspended() == []
    assert sorted(site.aside()) == [cleo.jid, dora.jid, HALL.jid, TEAM]
    with pytest.raises(AuthFailed):
        site.login(cleo)
    differences = site.verify().stdout.splitlines()
    assert [line.split()[0] for line in differences if "only here" in line] == [BERT.jid]
    for address in HALL.jid, cleo.jid:
        site.server.ctl("account", "import", str(site.exported(address)))
    assert query(site.login(ANNA), to=HALL.jid).bodies == query(site.login(cleo)).bodies == ["door code"]

    site.write(*everything, tenants=[TENANT])
    site.bring("--sync")
    assert site.is_enabled(TENANT) and site.suspended() == []
    assert query(site.login(ANNA), to=TEAM).bodies == query(site.login(dora)).bodies == ["door code"]


def test_the_name_of_a_closed_account_can_be_registered(site):
    site.write(user("anna"), user("bert", OLD, roster(ANNA.jid)))
    site.bring()
    site.write(user("anna"))
    site.bring("--sync", "--close-gone")
    assert site.converted.ask("account.registerUser", "jid", domain=DOMAIN, username="bert",
                              password="another") == {"jid": BERT.jid}
    new = site.login(Account("bert", DOMAIN, "another"))
    assert query(new).bodies == [] and contacts(new) == {}
    assert "door code" in site.exported(BERT.jid).read_text()


def test_close_gone_leaves_a_tenant_and_rooms_that_are_in_use(site):
    site.write(user("anna"), room(HALL.jid, ANNA, OLD), room(TEAM, ANNA, OLD), tenants=[TENANT])
    site.bring()
    site.login(Account("tess", TENANT, "secret")).close()
    anna = site.login(ANNA)
    anna.nick = "anna"
    HALL.join(anna)
    anna.send("<message to='%s' type='groupchat'><body>here</body></message>" % TEAM)
    anna.until(lambda e: text(e, "body") == "here")
    site.write(user("anna"))
    answer = site.bring("--sync", "--close-gone")
    assert (answer["domains", USED], answer["rooms", USED]) == (1, 2)
    assert site.is_enabled(TENANT) and site.suspended() == [] and site.aside() == []


def test_close_gone_leaves_what_another_source_has_brought(site):
    site.write(user("anna"), tenants=[TENANT])
    site.bring()
    site.write(user("bert"), room(TEAM, BERT, OLD), source="prosody", tenants=[TENANT, "third.test"])
    site.bring()
    site.write(user("anna"))
    site.bring("--sync", "--close-gone")
    assert site.is_enabled(TENANT) and site.is_enabled("third.test")
    assert site.suspended() == [] and site.aside() == []


def test_close_gone_believes_no_source_that_has_lost_most(site):
    tenants = ["t%d.test" % k for k in range(12)]
    site.write(*(user("u%d" % k) for k in range(12)), tenants=tenants)
    site.bring()
    site.write(user("u0"), tenants=tenants[:1])
    assert sorted(n for (_, result), n in site.bring("--sync", "--close-gone").items()
                  if "may be incomplete" in result) == [11, 11]
    site.path.write_text(site.path.read_text()[:-len("</server-data>")])
    assert site.server.ctl("account", "import", str(site.path), "u1@" + DOMAIN, "--sync", "--close-gone",
                           check=False).returncode != 0
    assert site.aside() == [] and site.is_enabled("t1.test")
    site.write(user("u0"), tenants=tenants[:1])
    for address in "u0@" + DOMAIN, "u1@" + DOMAIN, "t1.test":
        site.bring(address, "--sync", "--close-gone")
    assert site.aside() == ["u1@" + DOMAIN]
    assert not site.is_enabled("t1.test") and site.is_enabled("t2.test")


@pytest.mark.outside("starts a database")
def test_the_signs_come_from_the_database(site, database):
    """MongooseIM deletes the messages of a removed account or room, and keeps the number of its archive."""
    def fill(n, words):
        message = database.bytes % packet(words, to=BERT.jid)
        database.run_sql("""
            INSERT INTO users VALUES ('{d}', 'bert', 'secret', NULL, '202{n}-01-01 00:00:00');
            INSERT INTO muc_light_rooms VALUES ({n}, 'team', 'muclight.{d}', 'v');
            INSERT INTO muc_light_occupants VALUES ({n}, 'bert', '{d}', 1);
            INSERT INTO mam_message VALUES ({id}, 1, 'anna/r', 'anna', 'r', 'I', {m}, false);
            INSERT INTO mam_muc_message (id, room_id, sender_id, nick_name, message)
              VALUES ({id}, 2, 1, 'bert', {m});""".format(
            d=DOMAIN, n=n, id=(EARLIER + n * DAY) * 256000, m=message))

    database.run_sql(MONGOOSEIM.replace("BYTES", "bytea" if database.kind == "pgsql" else "blob"))
    database.run_sql("ALTER TABLE users ADD created_at timestamp; INSERT INTO mam_server_user VALUES "
                     "(1, '{d}', 'bert'), (2, 'muclight.{d}', 'team');".format(d=DOMAIN))
    fill(1, "door code")
    site.server.ctl("import", database.address())
    database.run_sql("".join("DELETE FROM %s;" % table for table in (
        "users", "muc_light_rooms", "muc_light_occupants", "mam_message", "mam_muc_message")))
    fill(2, "welcome")
    site.server.ctl("import", "--close-gone", database.address(), "--sync")
    bert = site.login(BERT)
    assert query(bert).bodies == query(bert, to=TEAM).bodies == ["welcome"]
    assert sorted(site.aside()) == [BERT.jid, TEAM]


@pytest.mark.outside("starts a database")
@pytest.mark.parametrize("age, older_one_stays, is_new", [
    (30 * DAY, False, False), (30 * DAY, True, True), (DAY // 2, False, True),
], ids=["retention", "an older message stays", "too young to expire"])
def test_a_changed_room_whose_messages_may_have_expired_is_the_same(site, database, age, older_one_stays,
                                                                    is_new):
    """MongooseIM gives a room another number with each change."""
    at, message = (int(time.time()) * 1000 - age) * 256000, database.bytes % packet("door code", to=BERT.jid)
    database.run_sql(MONGOOSEIM.replace("BYTES", "bytea" if database.kind == "pgsql" else "blob") + """
        ALTER TABLE users ADD created_at timestamp;
        INSERT INTO users VALUES ('{d}', 'bert', 'secret', NULL, '2020-01-01 00:00:00');
        INSERT INTO mam_server_user VALUES (1, '{d}', 'bert'), (2, 'conference.{d}', 'hall');
        INSERT INTO muc_rooms VALUES (1, 'conference.{d}', 'hall', '{{"persistent": true}}');
        INSERT INTO mam_message VALUES ({at} - 256000, 1, 'anna/r', 'anna', 'r', 'I', {m}, false);
        INSERT INTO mam_muc_message VALUES ({at}, 2, 1, 'bert', {m});""".format(d=DOMAIN, at=at, m=message))
    site.server.ctl("import", database.address())
    database.run_sql("UPDATE muc_rooms SET id = 2; DELETE FROM mam_muc_message;"
                     + ("" if older_one_stays else "DELETE FROM mam_message;"))
    report = site.server.ctl("import", database.address(), "--sync").stdout
    assert (DOUBT in report) != is_new
    assert site.aside() == [HALL.jid] * is_new
    assert ("door code" in site.server.ctl("mam", "messages", HALL.jid).stdout) != is_new

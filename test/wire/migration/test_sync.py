"""`import --sync` ends where a first import would, and removes only what its own source has brought."""

import json
import pathlib
import re
import subprocess
import time

import mk
import pytest
import support.convert
from mk import Account
from mk.backends import until
from support.convert import MONGOOSEIM, TIME
from support.portable import PIE, rows, scram

database = support.convert.database            # a fixture
DOMAIN, OUTSIDE = "meerkat.test", "strange.test"
PUBSUB = "http://jabber.org/protocol/pubsub"
STAMP = "2024-01-01T00:00:00Z"
PLUGINS = {n: {} for n in ("admin", "auth-token", "blocking", "bookmarks", "fast", "groups", "inbox", "last",
                           "mam", "markers", "muc", "muc-light", "private", "pubsub", "push", "vcard")}
JWT = {"auth": ["jwt"],
       "plugins": dict(PLUGINS, jwt={"secret": "k" * 40, "algorithm": "HS256", "audience": "none"})}


def contacts(*names):
    return "<query xmlns='jabber:iq:roster'>%s</query>" % "".join(
        "<item jid='%s@far.test' subscription='both'/>" % n for n in names)


def field(var, value):
    return "<field var='%s'><value>%s</value></field>" % (var, value)


def device(token):
    return ("<enable xmlns='urn:xmpp:push:0' jid='push.far.test' node='n'><x xmlns='jabber:x:data' "
            "type='submit'>%s%s</x></enable>" % (field("FORM_TYPE", PUBSUB + "#publish-options"),
                                                 field("secret", token)))


def node(*fields):
    return ("<pubsub xmlns='%s#owner'><configure node='n'><x xmlns='jabber:x:data' type='form'>%s%s</x>"
            "</configure></pubsub>" % (PUBSUB, field("pubsub#access_model", "open"), "".join(fields)))


def conversation(body, more=""):
    return ("<inbox xmlns='erlang-solutions.com:xmpp:inbox:0'><result jid='a@far.test' unread='1' "
            "box='inbox' %s><forwarded xmlns='urn:xmpp:forward:0'><delay xmlns='urn:xmpp:delay' stamp='%s'/>"
            "<message xmlns='jabber:client' from='a@far.test/a'><body>%s</body></message></forwarded>"
            "</result></inbox>" % (more, STAMP, body))


def suspended(reason):
    return "<suspended xmlns='urn:meerkat:portable:account'>%s</suspended>" % reason


LISTS = ("<query xmlns='jabber:iq:privacy'><list name='a'><item type='jid' value='e@far.test' action='deny' "
         "order='1'/></list><list name='b'><item action='deny' order='1'/></list><default name='a'/></query>")
KINDS = {
    "contact": contacts("a"),
    "request": "<presence xmlns='jabber:client' type='subscribe' from='a@far.test'/>",
    "waiting": "<offline-messages><message xmlns='jabber:client' from='a@far.test/a' type='chat'><body>x"
               "</body><delay xmlns='urn:xmpp:delay' stamp='%s'/></message></offline-messages>" % STAMP,
    "vcard": "<vCard xmlns='vcard-temp'><FN>A</FN></vCard>",
    "private": "<query xmlns='jabber:iq:private'><a xmlns='urn:x'>1</a></query>",
    "lists": LISTS,
    "light": "<query xmlns='urn:xmpp:muclight:0#blocking'><user action='deny'>e@far.test</user></query>",
    "last": "<query xmlns='jabber:iq:last' stamp='%s'/>" % STAMP,
    "preferences": "<prefs xmlns='urn:xmpp:mam:2' default='never'/>",
    "device": device("a"),
    "conversation": conversation("x"),
    "node": node(),
    "nickname": "<nickname xmlns='urn:meerkat:portable:service'>Nick</nickname>",
    "suspension": suspended("spam"),
}


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": PLUGINS}, "strangers": JWT}}).start()
    yield server
    server.close()


@pytest.fixture
def run(s, tmp_path):
    def run_(inside, *words, source="sql:main", lacks="", domain=DOMAIN, verb="import", end="</server-data>"):
        path = tmp_path / "source.xml"
        path.write_text("<server-data xmlns='%s' %s meerkat-lacks='%s'><host jid='%s'>%s</host>%s" % (
            PIE, "meerkat-source='%s'" % source if source else "", lacks, domain, inside, end))
        done = s.ctl("account", verb, path, *words, "--json", check=verb == "import" and bool(end))
        if verb == "verify":
            return {(r["what"], r["result"]) for r in json.loads(done.stdout)
                    if "compared" not in r["result"] and r["what"] not in ("accounts", "rooms")}
        return rows(json.loads(done.stdout)) if end else None
    return run_


def user(name, *parts):
    return "<user name='%s'>%s%s</user>" % (name, scram("old"), "".join(parts))


def outsider(name, *parts):
    return "<user name='%s' meerkat-existing='true'>%s</user>" % (name, "".join(parts))


def exported(s, name, domain=DOMAIN):
    """What an account has, without its name and keys."""
    text = s.ctl("account", "export", "-", "%s@%s" % (name, domain)).stdout
    return re.sub("<scram-credentials.*</scram-credentials>| seconds='[0-9]+'", "", text).replace(name, "N")


def roster_of(s, name, domain=OUTSIDE):
    return sorted(r["contact"][0] for r in s.ctl_json("roster", "list", "%s@%s" % (name, domain)))


def test_each_kind_of_data_declares_how_it_is_compared_and_removed(make_server):
    t = make_server({"host_types": {"people": {"plugins": dict(PLUGINS, upload={}, parts={})}}}, start=False)
    t.config["server"]["plugin_dirs"].append(t.build + "/modules-test")
    t.add_http(unsafe_plain_without_tls=True)
    parts = t.start().ctl_json("parts", "list", DOMAIN)
    top = pathlib.Path(__file__).parents[3]
    assert {p["plugin"] for p in parts} == {
        f.parent.name for f in [*top.glob("plugins/*/*.c"), *top.glob("auth/*/*.c")]
        if 'mk_service_offer(i, "portable"' in f.read_text()}
    assert [p for p in parts if p["imports"] and (p["compares"], p["removes"]) != (1, 1)] == []


@pytest.mark.parametrize("kind", KINDS)
def test_what_the_source_has_lost_is_removed(s, run, kind):
    old, new = "old-" + kind, "new-" + kind
    run(user(old, KINDS[kind]))
    before = exported(s, old)
    assert run(user(old), verb="verify")
    run(user(old), "--sync", "--dry-run")
    assert exported(s, old) == before
    run(user(new) + user(old), "--sync")
    assert exported(s, old) == exported(s, new) != before
    assert run(user(old), verb="verify") == set()


@pytest.mark.parametrize("name, first, second", [
    ("token", device("a"), device("b")),
    ("option", node(field("pubsub#max_items", "7")), node()),
    ("default", LISTS, LISTS.replace("<default name='a'/>", "")),
    ("other", LISTS, LISTS.replace("<default name='a'/>", "<default name='b'/>")),
    ("reason", suspended("spam"), suspended("debts")),
], ids=lambda value: value if value.isalpha() else "")
def test_a_change_ends_where_a_first_import_would(s, run, name, first, second):
    run(user("old-" + name, first))
    run(user("old-" + name, second) + user("new-" + name, second), "--sync")
    assert exported(s, "old-" + name) == exported(s, "new-" + name)


def test_tokens_and_markers_go(s, run, connect):
    def has():
        c = connect(Account("app", DOMAIN, "old"), server=s)
        markers = c.iq("get", "<query xmlns='esl:xmpp:smart-markers:0' peer='peer@%s'/>" % DOMAIN)[0]
        return len(s.ctl_json("fast", "list", c.bare)), len(markers)
    run(user("peer") + user(
        "app", "<tokens xmlns='urn:xmpp:fast:0'><client id='c'><current expiry='2099-01-01T00:00:00Z' "
        "count='5' mechanism='HT-SHA-256-NONE'>t</current></client></tokens>",
        "<markers xmlns='esl:xmpp:smart-markers:0'><displayed jid='peer@%s' thread='' id='m' stamp='%s'/>"
        "</markers>" % (DOMAIN, STAMP)))
    run(user("app"), "--sync", lacks="markers urn:xmpp:fast:0")
    assert has() == (1, 1)
    run(user("app"), "--sync")
    assert has() == (0, 0)


def test_the_removal_of_a_contact_leaves_the_other_side_alone(s, run, connect):
    def knows(name):
        return contacts(name).replace("far.test", DOMAIN)
    run(user("one", knows("two")) + user("two", knows("one")))
    one, two = (connect(Account(name, DOMAIN, "old"), server=s) for name in ("one", "two"))
    one.roster()
    run(user("one") + user("two", knows("one")), "--sync")
    one.until(lambda e: any(item.get("subscription") == "remove" for item in e.iter()))
    one.message(two.jid, "behind what the removal has sent")
    two.until(lambda e: mk.name(e) == "message")
    assert two.roster()[one.bare].get("subscription") == "both"


def test_a_muting_that_has_run_out_is_no_change(s, run):
    end = int(time.time()) + 3
    run(user("quiet", conversation("first", time.strftime("muted-until='%FT%T.000Z'", time.gmtime(end)))))
    until(lambda: "muted-until" not in exported(s, "quiet"))
    run(user("quiet", conversation("second")), "--sync")
    assert "second" in exported(s, "quiet")


def test_bookmarks_go_with_their_copies(s, run):
    run(user("reader", "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'>"
             "<conference jid='a@rooms.test'/></storage></query>"))
    assert exported(s, "reader").count("a@rooms.test") == 3
    run(user("reader"), "--sync")
    assert "a@rooms.test" not in exported(s, "reader")


def test_what_was_done_here_stays(s, run, connect):
    run(user("busy", LISTS, device("a"), KINDS["vcard"]) + user("banned", suspended("spam")))
    c = connect(Account("busy", DOMAIN, "old"), server=s)
    for request in ("<block xmlns='urn:xmpp:blocking'><item jid='f@far.test'/></block>", device("a"),
                    "<vCard xmlns='vcard-temp'><FN>Mine</FN></vCard>"):
        assert c.iq("set", request).get("type") == "result"
    s.ctl("account", "suspend", "banned@" + DOMAIN, "for another reason")
    run(user("busy") + user("banned"), "--sync")
    assert len(c.iq("get", "<blocklist xmlns='urn:xmpp:blocking'/>")[0]) == 2
    assert "<enable" in exported(s, "busy") and "Mine" in exported(s, "busy")
    assert "another reason" in exported(s, "banned")


def room(name, *parts):
    return "<room xmlns='urn:meerkat:portable:room' jid='%s'>%s</room>" % (name, "".join(parts))


def test_a_room_loses_its_owner_options_subject_and_avatar(s, run):
    def muc(name, owner, fields, *parts):
        return room(name + "@conference." + DOMAIN, "<x xmlns='jabber:x:data' type='submit'>%s</x>" % fields,
                    "<query xmlns='http://jabber.org/protocol/muc#admin'>"
                    "<item jid='%s@far.test' affiliation='owner'/></query>" % owner, *parts)
    run(muc("first", "a", "".join(field("muc#roomconfig_" + k, v) for k, v in (
        ("membersonly", "1"), ("maxusers", "7"), ("roomname", "N"), ("presencebroadcast", "moderator"))),
        "<message xmlns='jabber:client'><subject>S</subject></message>", KINDS["vcard"]))
    run(muc("first", "b", "") + muc("fresh", "b", ""), "--sync")
    found = re.findall("<room [^>]*(?:first|fresh)@[^>]*><x [^>]*>"
                       "(.*?)(?:<message[^>]*><subject/>.*?)?</room>",
                       s.ctl("account", "export", "-", DOMAIN).stdout)
    assert len(found) == 2 and found[0] == found[1]


def test_a_light_room_loses_its_settings_and_its_last_member_with_her_markers(s, run, connect):
    def light(owner, settings, **marked):
        return room(jid, "<query xmlns='urn:xmpp:muclight:0#create'><configuration>%s</configuration>"
                    "<occupants><user affiliation='owner'>%s@%s</user></occupants></query>" % (
                        settings, owner, DOMAIN),
                    "<markers xmlns='esl:xmpp:smart-markers:0'>%s</markers>" % "".join(
                        "<displayed jid='%s@%s' thread='' id='m%d' stamp='2024-01-01T00:00:0%dZ'/>" % (
                            who, DOMAIN, n, n) for who, n in marked.items()))
    jid = "team@muclight." + DOMAIN
    run(user("ida") + light("gone", "<subject>Old</subject>", ida=1, gone=1))
    run(light("ida", "", ida=2), "--sync")
    assert run(light("ida", "", ida=2), verb="verify") == set()
    c = connect(Account("ida", DOMAIN, "old"), server=s)
    got = c.iq("get", "<query xmlns='esl:xmpp:smart-markers:0' peer='%s'/>" % jid)[0]
    assert [(m.get("from"), m.get("id")) for m in got] == [(c.bare, "m2")]
    assert not re.search(">Old<|>gone@", s.ctl("account", "export", "-", DOMAIN).stdout)


def test_a_service_that_has_nothing_left_is_emptied(s, run):
    service = "<service xmlns='urn:meerkat:portable:service' jid='%%s.%s'>%%s</service>" % DOMAIN
    run(service % ("pubsub", node()) + service % ("conference", KINDS["nickname"].replace(
        ">Nick", " jid='a@far.test'>Far")), source="mnesia")
    assert len(run(user("anybody"), verb="verify", source="mnesia")) == 2
    run(user("anybody"), "--sync", source="mnesia")
    assert "<service" not in s.ctl("account", "export", "-", DOMAIN).stdout


def test_outside_users_lose_what_their_own_source_has_lost(s, run):
    def bring(inside, *words, **more):
        return run(inside, *words, domain=OUTSIDE, **more)
    bring(outsider("ann", contacts("a", "b", "c")) + outsider("bob", contacts("a")))
    bring(outsider("ann", contacts("c", "d")), source="sql:second")
    bring(outsider("ann", contacts("e")), source=None)
    later = outsider("ann", contacts("a"))
    bring(later, "--sync", end="")
    assert roster_of(s, "bob") == ["a"] and roster_of(s, "ann") == list("acde")
    assert bring(later, verb="verify") == {("contacts", "only here")}
    bring(later + user("listed"), "--sync")
    assert roster_of(s, "bob") == ["a"]
    bring(later, "--sync")
    assert roster_of(s, "bob") == []
    assert "--source" in str(bring(outsider("ann"), "--sync", "--accept", "other-source",
                                   source="sql:renamed"))
    bring(outsider("ann"), "--sync", source=None)
    assert roster_of(s, "ann") == list("acde")
    bring(outsider("ann"), "--sync", "--source", "second", source="sql:renamed")
    assert roster_of(s, "ann") == list("ae")


def test_an_account_keeps_what_another_source_has_brought(s, run):
    run(user("both", contacts("a", "b")), source="sql:copy")
    run(user("both", contacts("c")), "--update", source="mnesia")
    run(outsider("both", contacts("d")), source="riak")
    run(user("both", contacts("a")), "--sync", "--accept", "other-source", source="sql:live")
    assert roster_of(s, "both", DOMAIN) == list("acd")
    assert run(user("both", contacts("a")), verb="verify", source="sql:live") == set()
    run(user("both"), "--update", source="mnesia")
    run(user("both"), "--sync", source="mnesia")
    assert roster_of(s, "both", DOMAIN) == list("ad")


@pytest.mark.outside("starts a database")
def test_a_database_is_recognised_and_a_missing_table_removes_nothing(s, database):
    def sync(sql):
        database.run_sql(sql)
        return rows(s.ctl_json("import", database.address(), "--sync", "--accept", "other-source"))
    name = "of-" + database.kind
    sync(MONGOOSEIM.replace("BYTES", "bytea" if database.kind == "pgsql" else "blob") + """
        CREATE TABLE mongoose_cluster_id (k varchar(50), v text);
        INSERT INTO mongoose_cluster_id VALUES ('cluster_id', '{n}');
        INSERT INTO rosterusers VALUES ('{d}', '{n}', 'a@far.test', '', 'B', 'N', '');
        INSERT INTO offline_message VALUES (1, {t}, NULL, '{d}', 'rest', 'a@far.test', '<message/>');
        """.format(d=OUTSIDE, n=name, t=TIME))
    assert "meerkat-source='sql:%s'" % name in subprocess.check_output(
        [s.build + "/meerkat-convert", database.address()], text=True)
    assert "lacks their table" in str(sync("ALTER TABLE rosterusers RENAME TO hidden"))
    assert roster_of(s, name) == ["a"]
    sync("ALTER TABLE hidden RENAME TO rosterusers; DELETE FROM rosterusers")
    assert roster_of(s, name) == []

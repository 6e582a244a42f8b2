"""After an import: old archive ids, `import verify`, `import --sync`, and reports of progress."""

import base64
import json
import os
import re
import select
import subprocess
import time

import mk
import pytest
from mk import NS, Account, child, name, text, to_str
from mk.backends import until
from mk.client import AuthFailed
from mk.light import Light
from mk.muc import Room
from support.mam import MAM, ask, form, query, refused, rsm
from support.portable import DOCUMENT, HEAD, PIE, rows, scram, users

DOMAIN = "meerkat.test"
ROOMS = "conference." + DOMAIN
PUBSUB = "http://jabber.org/protocol/pubsub"
SERVICE = "<service xmlns='urn:meerkat:portable:service' jid='pubsub.%s'>%%s</service>" % DOMAIN
RETRACT = "urn:xmpp:message-retract:1"
CONFLICT = "left out: they were changed here and at the source; 'import verify' names them"
GONE = "left as they are: they are gone at the source; 'import verify' names them"


@pytest.fixture(scope="module")
def s():
    plugins = {n: {} for n in ("mam", "vcard", "private", "pubsub", "bookmarks", "last", "muc", "muc-light")}
    server = mk.Server({"host_types": {"people": {"plugins": plugins}}}).start()
    yield server
    server.close()


@pytest.fixture
def run(s, tmp_path):
    def run_(document, *words):
        (tmp_path / "source.xml").write_text(document)
        return rows(s.ctl_json("account", "import", tmp_path / "source.xml", *words))
    return run_


@pytest.fixture
def verify(s, tmp_path):
    """The differences; the exit status says whether there are any."""
    def verify_(document, *words):
        (tmp_path / "source.xml").write_text(document)
        # meerkat-convert writes rooms, but reads none.
        p = s.ctl("account" if "<room" in document or "<service" in document else "import", "verify",
                  tmp_path / "source.xml", *words, "--json", check=False)
        found = {(r["what"], r.get("item"), r["result"]) for r in json.loads(p.stdout)
                 if "compared" not in r["result"]}
        assert p.returncode == (1 if found else 0), p.stderr
        return found
    return verify_


def result(id_, second, inside, attributes):
    return ("<result xmlns='%s' id='%s'><forwarded xmlns='urn:xmpp:forward:0'><delay xmlns='urn:xmpp:delay' "
            "stamp='2024-01-01T00:00:%02dZ'/><message xmlns='jabber:client' %s>%s</message></forwarded>"
            "</result>" % (MAM, id_, second, attributes, inside))


def archive(*results):
    return "<archive xmlns='%s#mam'>%s</archive>" % (PIE, "".join(results))


def sent(user, id_, second=0, inside=None):
    return result(id_, second, inside or "<body>%s</body>" % id_,
                  "from='%s@%s/a' to='far@second.test' type='chat' id='m-%s'" % (user, DOMAIN, id_))


def user(name_, *parts, password="old"):
    return "<user name='%s'>%s%s</user>" % (name_, scram(password), "".join(parts))


def roster(**names):
    return "<query xmlns='jabber:iq:roster'>%s</query>" % "".join(
        "<item jid='%s@far.test' name='%s' subscription='both'/>" % pair for pair in names.items())


def waiting(*bodies):
    return "<offline-messages>%s</offline-messages>" % "".join(
        "<message xmlns='jabber:client' from='a@far.test/a' type='chat'><body>%s</body><delay "
        "xmlns='urn:xmpp:delay' stamp='2024-01-01T00:00:0%dZ'/></message>" % (b, len(b)) for b in bodies)


def blocked(*names):
    return "<blocklist xmlns='urn:xmpp:blocking'>%s</blocklist>" % "".join(
        "<item jid='%s@far.test'/>" % n for n in names)


def room(name_, title, subject, people, *said):
    jid = "%s@%s" % (name_, ROOMS)
    return ("<room xmlns='urn:meerkat:portable:room' jid='%s'><x xmlns='jabber:x:data' type='submit'>"
            "<field var='muc#roomconfig_roomname'><value>%s</value></field>"
            "<field var='muc#roomconfig_enablelogging'><value>true</value></field></x>"
            "<query xmlns='http://jabber.org/protocol/muc#admin'>%s</query>"
            "<message xmlns='jabber:client' type='groupchat'><subject>%s</subject></message>%s</room>" % (
                jid, title, "".join("<item jid='%s@%s' affiliation='%s'/>" % (k, DOMAIN, v)
                                    for k, v in people.items()), subject,
                archive(*(result(id_, k, "<body>%s</body><x xmlns='http://jabber.org/protocol/muc#user'>"
                                 "<item jid='%s@%s'/></x>" % (id_, who, DOMAIN), "from='%s/%s'" % (jid, who))
                          for k, (id_, who) in enumerate(said)))))


def light_room(name_, title, **people):
    return ("<room xmlns='urn:meerkat:portable:room' jid='%s@muclight.%s'>"
            "<query xmlns='urn:xmpp:muclight:0#create'><configuration><roomname>%s</roomname></configuration>"
            "<occupants>%s</occupants></query></room>" % (name_, DOMAIN, title, "".join(
                "<user affiliation='%s'>%s@%s</user>" % (v, k, DOMAIN) for k, v in people.items())))


def tables_of(s, address):
    return {r["table"] for r in s.ctl_json("storage", "export", address)}


def condition(c, payload):
    return name(child(ask(c, payload)[1], "error", NS.CLIENT)[0])


# ---- old ids -------------------------------------------------------------------------------------------

def test_old_ids_name_the_same_messages(s, run, connect):
    """Text, counters, and numbers that look like ours; in one second, and in several pieces."""
    ids = ["a-b", "7", "1704067200000001", str(2 ** 60)] + ["k%d" % k for k in range(1500)]
    run(users(user("ida", archive(*(sent("ida", id_, k // 1000) for k, id_ in enumerate(ids))))))
    c = connect(Account("ida", DOMAIN, "old"), server=s)
    c.send("<message to='far@second.test' type='chat' meerkat-id='forged'><body>new</body></message>")
    for k in 0, 1, 2, 3, 1200:
        assert query(c, rsm(2, after=ids[k])).ids == ids[k + 1:k + 3]
    page = query(c, rsm(after="k1498"))
    assert page.bodies == ["k1499", "new"] and page.first == "k1499" and page.last.isdigit()
    assert "meerkat-id" not in to_str(page.results[0].message)
    assert query(c, rsm(2, before="k0")).bodies == ids[2:4]
    assert query(c, form(after_id="a-b", before_id="k0")).bodies == ids[1:4]
    assert query(c, form(**{"from-id": "7", "to-id": "k0"})).bodies == ids[1:5]
    assert query(c, form(ids=["k9", "7", page.last, "k9"])).bodies == ["7", "k9", "new"]
    assert query(c, form(ids=[ids[3], page.last])).bodies == [ids[3], "new"]
    for payload in rsm(after="unknown"), rsm(before="8"), form(ids=["7", "unknown"]):
        assert condition(c, payload) == "item-not-found"
    assert child(c.iq("get", "<metadata xmlns='%s'/>" % MAM)[0], "start", MAM).get("id") == "a-b"
    assert "<result xmlns='%s' id='a-b'>" % MAM in s.ctl("account", "export", "-", c.bare).stdout

    c.send("<message to='far@second.test' type='chat'><apply-to xmlns='urn:xmpp:fasten:0' id='k3'>"
           "<retract xmlns='urn:esl:message-retract-by-stanza-id:0'/></apply-to></message>")
    until(lambda: query(c, form(ids="k3")).bodies == [None])
    assert query(c, form(ids="k3")).ids == ["k3"]

    assert "archive_old_ids" in tables_of(s, c.bare)
    s.ctl("mam", "purge", c.bare, 0)
    assert "archive_old_ids" not in tables_of(s, c.bare)
    assert condition(c, rsm(after="k1499")) == "item-not-found"


def uid(seconds):
    """An id of ours from that time."""
    return str(int(seconds - 1577836800) * 1000 << 22)


def sent_at(user_, id_, seconds):
    return sent(user_, id_).replace("2024-01-01T00:00:00", time.strftime("%FT%T", time.gmtime(seconds)))


@pytest.mark.parametrize("source", ["meerkat", "other"])
def test_no_page_begins_before_the_imported_history(s, run, connect, source):
    """The source may have had messages between such an id and the first one of the export."""
    now, who = time.time(), "gap-" + source
    times = [now - 3000, now - 1000]
    ids = [uid(t) for t in times] if source == "meerkat" else ["a", "b"]
    for words in [], ["--update"]:
        run(users(user(who, archive(*(sent_at(who, *pair) for pair in zip(ids, times))))), *words)
    c = connect(Account(who, DOMAIN, "old"), server=s, presence="")
    refused(c, rsm(after=uid(now - 4000)), "item-not-found")
    refused(c, form(after_id=uid(now - 4000)), "item-not-found")
    if source == "meerkat":
        assert query(c, rsm(after=uid(now - 2000))).ids == ids[1:]
    else:
        refused(c, rsm(after=uid(now - 2000)), "item-not-found")
    assert query(c, rsm(after=ids[0])).ids == ids[1:]

    friend = connect(s.account(), server=s)
    friend.send("<message to='%s' type='chat'><body>seen</body>"
                "<no-permanent-store xmlns='urn:xmpp:hints'/></message>" % c.bare)
    seen = child(c.until(lambda e: name(e) == "message"), "stanza-id").get("id")
    friend.message(c.bare, "missed")
    c.until(lambda e: name(e) == "message")
    assert query(c, rsm(after=seen)).bodies == ["missed"]


def test_an_unknown_number_of_mongooseim_is_no_point_in_time(s, run, connect):
    """Read as one of ours, an id of 2022 is from 2023, and the page would skip a message."""
    times = [1640000000, 1650000000]
    run(users(user("mia", archive(*(sent_at("mia", str(t * 10 ** 6 << 8), t) for t in times)))))
    c = connect(Account("mia", DOMAIN, "old"), server=s)
    refused(c, rsm(after=1645000000 * 10 ** 6 << 8), "item-not-found")


def test_old_ids_expire_with_their_messages(make_server, tmp_path):
    t = make_server({"host_types": {"people": {"plugins": {"mam": {}}}}})
    (tmp_path / "a.xml").write_text(users(user("eve", archive(sent("eve", "x")))))
    t.ctl("import", tmp_path / "a.xml")
    assert {"archive_old_ids", "import_baseline"} <= tables_of(t, "eve@" + DOMAIN)
    t.config["host_types"]["people"]["plugins"]["mam"]["retention"] = "1d"
    t.write_config()
    t.ctl("reload")
    t.ctl("retention", "apply")
    until(lambda: "archive_old_ids" not in tables_of(t, "eve@" + DOMAIN))


def test_an_import_counts_the_messages_that_retention_will_delete(make_server, tmp_path):
    t = make_server({"storage": {"default": "sqlite"},
                     "host_types": {"people": {"plugins": {"mam": {"retention": "7d"}}}}})
    recent = sent("eve", "new").replace("2024-01-01", time.strftime("%Y-%m-%d", time.gmtime()))
    (tmp_path / "a.xml").write_text(users(user("eve", archive(sent("eve", "x"), recent), waiting("a", "bb"))))

    def not_kept(*words):
        report = rows(t.ctl_json("import", tmp_path / "a.xml", *words))
        return {what: n for (what, how), n in report.items() if "retention" in how}

    assert not_kept("--dry-run") == not_kept("--accept", "expiry") == {
        "archived messages": 1, "waiting messages": 2}
    t.ctl("retention", "apply")
    until(lambda: "offline_message" not in tables_of(t, "eve@" + DOMAIN))
    t.config["host_types"]["people"]["plugins"]["mam"]["retention"] = "0"
    t.write_config()
    t.ctl("reload")
    assert not_kept("--update") == {}
    t.ctl("import", "verify", tmp_path / "a.xml")


def test_old_ids_in_a_room(s, run, connect):
    """Paging, the history, moderation, and a retraction, which only the author may send."""
    run(users(user("owen"), user("ada"), room("old", "Old", "Hi", {"owen": "owner"}, ("one", "ada"),
                                              ("two", "ada"), ("three", "ada"), ("four", "owen"))))
    owen, ada = (connect(Account(n, DOMAIN, "old"), server=s) for n in ("owen", "ada"))
    r = Room("old@" + ROOMS)
    assert query(owen, rsm(after="two"), to=r.jid).ids == ["three", "four"]
    assert [r.stanza_id(m) for m in r.join(owen, "owen").history] == ["one", "two", "three", "four"]
    assert r.moderate(owen, "one").get("type") == "result"
    told = owen.until(lambda e: child(e, "retract", RETRACT) is not None)
    assert child(told, "retract", RETRACT).get("id") == "one"
    r.join(ada, "ada")
    for id_ in "four", "two":
        ada.send("<message to='%s' type='groupchat' id='r'><retract xmlns='%s' id='%s'/></message>" % (
            r.jid, RETRACT, id_))
    until(lambda: query(owen, rsm(4), to=r.jid).bodies == [None, None, "three", "four"])
    assert query(owen, rsm(4), to=r.jid).ids == ["one", "two", "three", "four"]


# ---- verify --------------------------------------------------------------------------------------------

def test_verify_names_each_difference(s, run, verify):
    source = DOCUMENT
    juliet, romeo = "juliet@" + DOMAIN, "romeo@second.test"
    assert verify(source, juliet) == {("accounts", None, "missing")}
    run(source)
    for who in juliet, romeo:
        assert verify(source, who) == set()
    for old, new in (("name='Romeo'", "name='R'"), ("Juliet Capulet", "J"), ("Hamlet", "H"), ("Romy", "R"),
                     ("Call me", "C"), ("5d398", "0"), ("tybalt@", "t@"), ("whitelist", "open"),
                     ("art thou'", "x'"), ("benvolio@", "b@"),
                     ("<vCard", "<x xmlns='urn:x'/><vCard")):
        source = source.replace(old, new)
    assert verify(source, juliet) == {
        ("contacts", "item romeo@second.test", "different"), ("vCards", "vCard", "different"),
        ("private data", "exodus exodus:prefs", "different"),
        ("archived messages", "28482-98726-73623", "different"),
        ("archived messages", "0-28273-f7382", "missing"),
        ("block and privacy lists", "list public", "different"),
        ("contacts", "presence xk3h1v69 b@second.test", "missing"),
        ("contacts", "presence xk3h1v69 benvolio@second.test", "only here"),
        ("<x xmlns='urn:x'>", None, "left out: no plugin of this domain takes it")}
    assert {(item, how) for _, item, how in verify(source, romeo)} == {
        ("http://jabber.org/protocol/nick item current", "different"), (None, "different"),
        ("urn:xmpp:bookmarks:1 field pubsub#access_model", "different")}


# ---- a second import -----------------------------------------------------------------------------------

def test_sync_takes_what_has_changed_at_the_source(s, run, verify, connect):
    """The source has also let its oldest message expire, which has the same second as the others."""
    first = users(user("sam", roster(a="A", b="B", c="C"), waiting("x", "yy"), blocked("p", "q"),
                       archive(*(sent("sam", id_) for id_ in ("m1", "m2", "m3")))), user("sue"))
    second = users(user("sam", roster(a="A", b="Bee", d="D"), waiting("yy", "zzz"), blocked("q", "r"),
                        archive(sent("sam", "m2", 0, "<retracted xmlns='%s'/>" % RETRACT), sent("sam", "m3"),
                                sent("sam", "m4", 1)), password="new"),
                   user("sue", "<suspended xmlns='urn:meerkat:portable:account'/>"), user("sid"))
    run(first)

    def sync(document, *words):
        return {k: n for k, n in run(document, "--sync", *words).items() if k[1] != GONE}
    assert sync(first) == {("accounts", "unchanged"): 2}
    trial = sync(second, "--dry-run")
    assert verify(first, "sam@" + DOMAIN) == set()
    assert sync(second) == {(w, r.replace("would be ", "")): n for (w, r), n in trial.items()} == {
        ("accounts", "changed"): 2, ("accounts", "stored"): 1, ("passwords", "changed"): 1,
        ("suspensions", "stored"): 1, ("contacts", "stored"): 2, ("contacts", "removed"): 1,
        ("waiting messages", "stored"): 1, ("waiting messages", "removed"): 1,
        ("block and privacy lists", "stored"): 1, ("block and privacy lists", "removed"): 1,
        ("archived messages", "stored"): 2}
    assert sync(second) == {("accounts", "unchanged"): 3}
    assert verify(second, "sam@" + DOMAIN) == verify(second, "sue@" + DOMAIN) == set()
    c = connect(Account("sam", DOMAIN, "new"), server=s)
    assert [(r.id, r.body) for r in query(c).results] == [
        ("m1", "m1"), ("m2", None), ("m3", "m3"), ("m4", "m4")]
    c.send("<presence/>")
    assert [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(2)] == ["yy", "zzz"]
    assert sync(second) == {("accounts", "unchanged"): 3}
    assert run(users(user("sue")), "--sync")["suspensions", GONE] == 1
    assert ("accounts", None, "only here") in verify(users(user("sue")))


def test_sync_keeps_what_has_changed_here(s, run, verify, connect):
    def source(password, **names):
        return users(user("kim", roster(**names), archive(sent("kim", "m")), password=password),
                     "<user name='pat' password='%s'/>" % password, user("own"))
    s.ctl("account", "register", "own@" + DOMAIN, "mine")
    run(source("old", a="A", b="B", c="C", d="D"))
    s.ctl("account", "password", "kim@" + DOMAIN, "mine")
    s.ctl("mam", "purge", "kim@" + DOMAIN, 0)
    c = connect(Account("kim", DOMAIN, "mine"), server=s)
    for item in ["jid='%s@far.test' name='Mine'" % n for n in "abd"] + [
            "jid='c@far.test' subscription='remove'"]:
        c.iq("set", "<query xmlns='jabber:iq:roster'><item %s/></query>" % item)
    later = source("new", a="A", b="Theirs", c="C")
    told = run(later, "--sync")
    assert told["contacts", CONFLICT] == told["passwords", CONFLICT] == told["contacts", GONE] == 1
    assert told["archived messages", "left out: they were deleted here"] == 1
    assert told["accounts", "left out: they are here already, and no import has made them; --update takes "
                "them over"] == 1
    assert run(later, "--sync")["contacts", CONFLICT] == 1
    got = child(c.iq("get", "<query xmlns='jabber:iq:roster'/>"), "query", NS.ROSTER)
    assert sorted((i.get("jid")[0], i.get("name")) for i in got) == [(n, "Mine") for n in "abd"]
    assert ("contacts", "item b@far.test", "different") in verify(later, "kim@" + DOMAIN)
    for who, password in ("kim", "mine"), ("own", "mine"), ("pat", "new"):
        connect(Account(who, DOMAIN, password), server=s).close()
    run(later, "own@" + DOMAIN, "--update")
    assert run(later, "own@" + DOMAIN, "--sync") == {("accounts", "unchanged"): 1}
    with pytest.raises(AuthFailed):
        connect(Account("own", DOMAIN, "mine"), server=s)


def test_sync_of_a_room(s, run, verify):
    jid = "moving@" + ROOMS
    first = users(room("moving", "One", "First", {"ann": "owner", "bob": "member"}, ("r1", "ann")))
    second = users(room("moving", "Two", "Second", {"ann": "owner", "cal": "outcast"}, ("r1", "ann"),
                        ("r2", "ann")))
    run(first)
    assert run(first, jid, "--sync") == {("rooms", "unchanged"): 1}
    assert len(verify(second, jid)) == 5
    assert run(second, jid, "--sync")["archived messages", "stored"] == 1
    assert verify(second, jid) == set()
    s.ctl("muc", "destroy", jid)
    s.ctl("muc", "create", jid, "other@" + DOMAIN, "--force")
    assert [r for _, r in run(second, jid, "--sync")] == [
        "left out: they are here already, and no import has made them; --update takes them over"]


def test_a_light_room_that_is_taken_over_has_the_sources_people(s, run, verify, connect):
    owner = connect(s.account(), server=s, presence="")
    here = Light(s, s.account, connect).room(owner, s.account())
    source = users(light_room(here.jid.split("@")[0], "Theirs", ann="owner", bob="member"))
    told = run(source, "--update")
    assert [n for (_, result), n in told.items() if result == "removed"] == [2]
    assert verify(source, here.jid) == set()


def test_sync_of_a_room_tells_nobody_and_extends_the_history(s, run, verify, connect):
    secret = "<field var='muc#roomconfig_roomsecret'><value>sesame</value></field></x>"
    jid, said = "quiet@" + ROOMS, [("q1", "ann"), ("q2", "ann")]
    run(users(user("quin"), room("quiet", "Q", "S", {"ann": "owner", "quin": "member"}, said[0]).replace(
        "</x>", secret, 1)))
    second = users(user("quin"), room("quiet", "Q", "S", {"ann": "owner"}, *said))
    run(second, jid, "--sync")
    assert verify(second, jid) == verify(second, "quin@" + DOMAIN) == set()
    r = Room(jid)
    history = r.join(connect(Account("quin", DOMAIN, "old"), server=s), "quin").history
    assert [r.stanza_id(m) for m in history] == ["q1", "q2"]


def closed_node(node, members, items):
    return ("<pubsub xmlns='{0}#owner'><configure node='{1}'><x xmlns='jabber:x:data' type='form'>"
            "<field var='pubsub#access_model'><value>whitelist</value></field>"
            "<field var='pubsub#max_items'><value>9</value></field></x></configure>"
            "<affiliations node='{1}'>{2}</affiliations><subscriptions node='{1}'>{3}</subscriptions>"
            "</pubsub><pubsub xmlns='{0}'><items node='{1}'>{4}</items></pubsub>").format(
                PUBSUB, node, "".join("<affiliation jid='%s' affiliation='publisher'/>" % m for m in members),
                "".join("<subscription jid='%s' subscription='subscribed'/>" % m for m in members),
                "".join("<item id='%s'><a xmlns='urn:x'/></item>" % id_ for id_ in items))


@pytest.mark.parametrize("place, around", [
    ("nora@" + DOMAIN, user("nora", "%s")),
    ("pubsub." + DOMAIN, SERVICE),
], ids=["account", "service"])
def test_sync_revokes_what_a_node_has_lost(s, run, verify, connect, place, around):
    """A deleted node stays only if somebody has published to it here."""
    def items(c, node):
        answer = c.iq("get", "<pubsub xmlns='%s'><items node='%s'/></pubsub>" % (PUBSUB, node), to=place)
        return None if answer.get("type") == "error" else [item.get("id") for item in answer[0][0]]
    kept, revoked = (connect(s.account(), server=s) for _ in range(2))
    run(users(around % "".join(closed_node(node, [kept.bare, revoked.bare], "ab")
                               for node in ("secret", "deleted", "used"))))
    assert items(revoked, "secret") == ["a", "b"]
    assert kept.iq("set", "<pubsub xmlns='%s'><publish node='used'><item><a xmlns='urn:x'/></item></publish>"
                   "</pubsub>" % PUBSUB, to=place).get("type") == "result"
    second = users(around % closed_node("secret", [kept.bare], "b"))
    assert {"secret affiliation " + revoked.bare, "secret item a"} <= {i for _, i, _ in verify(second, place)}
    run(second, place, "--sync", "--dry-run")
    assert items(revoked, "secret") == ["a", "b"]
    run(second, place, "--sync")
    assert items(revoked, "secret") is None and items(kept, "secret") == ["b"]
    assert {item.split()[0] for _, item, _ in verify(second, place)} == {"used"}


def test_sync_reports_a_full_node_only_if_an_item_is_lost(s, run, verify, connect):
    def source(items):
        return users(user("otto", closed_node("single", [], items).replace(">9<", ">1<")))

    def loses(items):
        return "node is full" in str(run(source(items), c.bare, "--sync"))
    run(source("a"))
    c = connect(Account("otto", DOMAIN, "old"), server=s)
    assert not loses("b") and verify(source("b"), c.bare) == set()
    assert loses("bc") and loses("de") and not loses("f")
    assert c.iq("set", "<pubsub xmlns='%s'><publish node='single'><item><a xmlns='urn:x'/></item></publish>"
                "</pubsub>" % PUBSUB).get("type") == "result"
    assert loses("g")


def test_keys_that_ejabberd_has_encoded_twice(s, run, connect):
    twice = re.sub("(<salt>|-key>)([^<]+)", lambda m: m[1] + base64.b64encode(m[2].encode()).decode(),
                   user("tom"))
    assert run(users(twice)) == {("accounts", "stored"): 1}
    connect(Account("tom", DOMAIN, "old"), server=s).ping()


def pep_items(c, node):
    return to_str(c.iq("get", "<pubsub xmlns='%s'><items node='%s'/></pubsub>" % (PUBSUB, node)))


def private_bookmarks(rooms):
    return "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'>%s</storage></query>" % (
        "".join("<conference jid='%s@rooms.test'/>" % room for room in rooms))


def test_sync_removes_a_bookmark_in_all_forms(s, run, verify, connect):
    run(users(user("uma", private_bookmarks("ab"))))
    second, c = users(user("uma", private_bookmarks("ac"))), connect(Account("uma", DOMAIN, "old"), server=s)
    run(second, c.bare, "--sync")
    assert verify(second, c.bare) == set()
    for node in "storage:bookmarks", "urn:xmpp:bookmarks:1":
        assert sorted(re.findall("(.)@rooms.test", pep_items(c, node))) == ["a", "c"]


def test_bookmarks_are_copied_to_a_node_that_kept_no_items(s, run, connect):
    run(users(user("vera", private_bookmarks("a"), "<pubsub xmlns='%s#owner'><configure "
                   "node='storage:bookmarks'><x xmlns='jabber:x:data' type='form'><field var='pubsub#"
                   "persist_items'><value>0</value></field></x></configure></pubsub>" % PUBSUB)))
    assert "a@rooms.test" in pep_items(connect(Account("vera", DOMAIN, "old"), server=s), "storage:bookmarks")


@pytest.mark.parametrize("who, rule", [("walt", ""), ("xena", "<item action='deny' order='1'/>")])
def test_sync_removes_a_privacy_list_that_was_emptied(run, verify, who, rule):
    run(users(user(who, "<query xmlns='jabber:iq:privacy'><list name='b'><item type='jid' action='deny' "
                   "value='e@far.test' order='0'/>%s</list><default name='b'/></query>" % rule)))
    second = users(user(who, "<query xmlns='jabber:iq:privacy'><default name='b'/><list name='b'/></query>"))
    jid = who + "@" + DOMAIN
    assert run(second, jid, "--sync")["block and privacy lists", "removed"] == 2
    assert verify(second, jid) == set()


def test_an_import_names_accounts_that_lack_the_data_of_the_source(s, run):
    run(users(user("moved")))
    s.ctl("account", "register", "founder@" + DOMAIN, "a long password")
    here = "left out: they are here already"
    assert run(users(user("moved"), user("founder"))) == {
        ("accounts", here): 1,
        ("accounts", here + ", and no import has made them; --update takes them over"): 1}


def test_an_import_keeps_an_item_beyond_max_payload(run, verify):
    document = users(user("painter", "<pubsub xmlns='%s'><items node='pictures'><item id='a'><data "
                          "xmlns='urn:example'>%s</data></item></items></pubsub>" % (PUBSUB, "A" * 240000)))
    run(document)
    assert verify(document, "painter@" + DOMAIN) == set()


def test_an_import_says_how_to_get_what_is_beyond_a_limit(make_server, tmp_path):
    t = make_server({"host_types": {"people": {"plugins": {"roster": {"max_items": 1}}}}})
    (tmp_path / "a.xml").write_text(users(user("eve", roster(a="A", b="B"))))
    assert "raise it and import with --update" in t.ctl("import", tmp_path / "a.xml").stderr
    t.config["host_types"]["people"]["plugins"]["roster"]["max_items"] = 2
    t.write_config()
    t.ctl("reload")
    assert "raise it" not in t.ctl("import", tmp_path / "a.xml", "--update").stderr
    t.ctl("import", "verify", tmp_path / "a.xml")


def test_options_may_precede_the_path(s, tmp_path):
    (tmp_path / "a.xml").write_text(users(user("yuri")))
    assert rows(s.ctl_json("import", "--sync", "--dry-run", tmp_path / "a.xml", "yuri@" + DOMAIN)) == {
        ("accounts", "would be stored"): 1}


def test_sync_makes_room_before_it_adds_items(run, verify):
    def source(items):
        return users(user("rolf", closed_node("three", [], items).replace(">9<", ">3<")))
    run(source("abc"))
    assert "node is full" not in str(run(source("acd"), "rolf@" + DOMAIN, "--sync"))
    assert verify(source("acd"), "rolf@" + DOMAIN) == set()


@pytest.mark.real_time("measures memory")
@pytest.mark.heavy
def test_a_comparison_does_not_keep_the_payloads_of_a_service(make_server, tmp_path):
    def peak_mb():
        with open("/proc/%d/status" % t.pid) as f:
            return int(f.read().split("VmHWM:")[1].split()[0]) // 1024
    t, path = make_server(), tmp_path / "large.xml"
    nodes = "".join(closed_node("n%d" % k, [], "abcdefghi") for k in range(200))
    path.write_text(users(SERVICE % nodes.replace("'urn:x'/>", "'urn:x'>%s</a>" % ("<b c='d'/>" * 1000))))
    t.ctl("account", "import", path)
    before = peak_mb()
    t.ctl("account", "verify", path)
    t.ctl("account", "import", path, "--sync")
    assert t.sanitized or peak_mb() - before < 60


def test_sync_of_a_light_room(run, verify):
    jid, second = "l@muclight." + DOMAIN, users(light_room("l", "Two", bob="owner", cal="member"))
    run(users(light_room("l", "One", ann="owner", bob="member")))
    assert {(item, how) for _, item, how in verify(second, jid)} == {
        ("roomname", "different"), ("user ann@" + DOMAIN, "only here"), ("user bob@" + DOMAIN, "different"),
        ("user cal@" + DOMAIN, "missing")}
    run(second, jid, "--sync")
    assert verify(second, jid) == set()


# ---- progress ------------------------------------------------------------------------------------------

def test_a_long_import_reports_progress(s):
    with subprocess.Popen([os.path.join(s.build, "meerkatctl"), "-s", s.path("ctl"), "account", "import", "-",
                           "--dry-run", "--progress", "1", "--json"], text=True, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as p:
        p.stdin.write("%s<host jid='%s'>" % (HEAD, DOMAIN))
        n, end = 0, time.monotonic() + 60
        while not select.select([p.stderr], [], [], 0.2)[0] and time.monotonic() < end:
            n += 1
            p.stdin.write("<user name='slow%d'/>%s" % (n, " " * 70000))
            p.stdin.flush()
        out, err = p.communicate("</host></server-data>", timeout=60)
    assert " accounts, " in err.splitlines()[0]
    assert rows(json.loads(out))["accounts", "would be stored"] == n

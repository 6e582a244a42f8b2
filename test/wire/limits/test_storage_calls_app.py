"""An app's requests about many groups or people take a few statements of PostgreSQL, not some for each."""

import contextlib
import time
import types

import pytest

import mk
from mk.api import Api, basic
from mk.light import Light
from mk.postgres import Postgres
from mk.server import DOMAIN
from support.chat import ROOT, App, changes, listen
from support.event_stream import Stream

pytestmark = pytest.mark.simulated(only=True)
MANY = 60
PASSWORD = "geheim12"
BUDGET = 20
KEYS = ("<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'>"
        "<iter-count>4096</iter-count><salt>{0}</salt><server-key>{0}</server-key>"
        "<stored-key>{0}</stored-key></scram-credentials>").format("A" * 27 + "=")
ANNA = mk.Account("anna", DOMAIN, PASSWORD)
PEOPLE = [mk.Account("p%02d" % k, DOMAIN, PASSWORD) for k in range(MANY)]
GROUPS = [types.SimpleNamespace(jid="g%02d@muclight.%s" % (k, DOMAIN)) for k in range(MANY)]
BLOCKER = PEOPLE[33]
TEAM = "team@muclight." + DOMAIN


def person(p):
    return ("<user name='{0}'>{1}<vCard xmlns='vcard-temp'><FN>{0}</FN></vCard>"
            "<query xmlns='jabber:iq:last' stamp='2026-01-01T00:00:{2}Z'/>"
            "<blocklist xmlns='urn:xmpp:blocking'><item jid='{3}'/></blocklist></user>"
            ).format(p.user, KEYS, p.user[1:], ANNA.jid if p is BLOCKER else "spam@example.org")


def room(jid, *members):
    return ("<room xmlns='urn:meerkat:portable:room' jid='%s'><query xmlns='urn:xmpp:muclight:0#create'>"
            "<occupants><user affiliation='owner'>%s</user>%s</occupants></query></room>"
            % (jid, ANNA.jid, "".join("<user affiliation='member'>%s</user>" % m.jid for m in members)))


@pytest.fixture(scope="module")
def s():
    settings = changes(mam={"search": True}, chat={"rate": 0, "online_members": True}, muc={},
                       **{"client-api": {}})
    with contextlib.closing(Postgres(settings=["shared_preload_libraries=pg_stat_statements"])) as db:
        db.psql("CREATE EXTENSION pg_stat_statements")
        settings["storage"] = {"default": "pgsql", "backends": {"pgsql": db.settings_for("app")}}
        with contextlib.closing(listen(mk.Server(settings))) as s:
            s.start()
            s.db = db
            with open(s.path("in.xml"), "w") as f:
                f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='anna' password='%s'/>"
                        "%s%s%s</host></server-data>" % (
                            DOMAIN, PASSWORD, "".join(map(person, PEOPLE)), room(TEAM, *PEOPLE),
                            "".join(room(g.jid, p) for g, p in zip(GROUPS, PEOPLE))))
            s.ctl("account", "import", s.path("in.xml"))
            time.sleep(20)      # the first walks over the tables, which would count too, end
            yield s


def app(s, account=ANNA):
    return App(s, account, basic(*ROOT))


def within(s, budget, step):
    """Returns the step's result. The budget includes the work that follows it."""
    time.sleep(3)
    s.db.psql("SELECT pg_stat_statements_reset()")
    result = step()
    time.sleep(1)
    others = "FROM pg_stat_statements WHERE query !~ 'pg_stat|event_waiting'"      # that is polled
    used = int(s.db.psql("SELECT coalesce(sum(calls), 0) " + others))
    print(used, "statements")
    assert used <= budget, s.db.psql("SELECT calls, right(query, 200) %s ORDER BY 1 DESC LIMIT 9" % others)
    return result


def test_a_search_in_all_chats(s):
    anna = app(s)
    # The oldest hits are in the groups that come first in her list.
    for text, groups in ("red bike", GROUPS), ("blue bike", GROUPS[::7]), ("other", GROUPS[::-1]):
        for g in groups:
            anna.send(g, "%s %s" % (text, g.jid[:3]))
    time.sleep(3)
    anna.chats()
    blue = ["blue bike " + g.jid[:3] for g in GROUPS[::7]][::-1]
    page = within(s, BUDGET, lambda: anna.ok("GET", "/search?text=blue"))
    assert [m["text"] for m in page["items"]] == blue
    page = within(s, BUDGET, lambda: anna.ok("GET", "/search?text=bike&limit=40"))
    found = page["items"] + anna.ok("GET", "/search?text=bike&after=" + page["next"])["items"]
    assert [m["text"] for m in found] == blue + ["red bike " + g.jid[:3] for g in GROUPS[::-1]]


def test_a_resumed_event_stream(s):
    time.sleep(90)
    with contextlib.closing(Stream(app(s)).ready()) as first:
        app(s, PEOPLE[5]).send(GROUPS[5], "new")
    time.sleep(5)

    def resume():
        with contextlib.closing(Stream(app(s), first.cursor)) as again:
            told = again.until("changed")[-1][1]
            time.sleep(1)
            return told["changed"]

    assert within(s, 2 * BUDGET, resume) == [GROUPS[5].jid]


def test_lists_of_people_who_have_block_lists(s):
    names = {p.jid: None if p is BLOCKER else p.user for p in PEOPLE}
    members = within(s, BUDGET, lambda: app(s).ok("GET", "/light-rooms/%s/members" % TEAM))["items"]
    assert {m["jid"]: m["name"] for m in members} == names | {ANNA.jid: None}
    reader = app(s, s.account())
    for p in PEOPLE:
        reader.send(p, "hello")
    time.sleep(3)
    app(s, PEOPLE[7]).ok("PUT", "/blocks/" + reader.jid)
    reader.chats()
    assert {jid: row["name"] for jid, row in within(s, BUDGET, reader.chats).items()} == {
        p.jid: None if p is PEOPLE[7] else p.user for p in PEOPLE}


def test_the_client_apis_list_of_rooms(s):
    app(s).ok("PATCH", "/light-rooms/%s/config" % GROUPS[3].jid, {"fields": 'subject=Tea "at" five'})
    s.restart()      # no room is in memory
    time.sleep(20)
    with Api(s.http, basic(ANNA.jid, PASSWORD)) as api:
        status, rooms = within(s, BUDGET, lambda: api("GET", "/api/rooms"))
    assert status == 200 and rooms[:MANY] == [
        {"id": g.jid[:3], "name": "Untitled", "subject": 'Tea "at" five' * (g is GROUPS[3])} for g in GROUPS]


def test_a_conversation_of_many_days_is_deleted(s):
    def entry(k):
        stamp = time.strftime("%FT%TZ", time.gmtime(time.time() - 3600 - (600 - k) * 7200))
        return ("<result xmlns='urn:xmpp:mam:2' id='h%d'><forwarded xmlns='urn:xmpp:forward:0'>"
                "<delay xmlns='urn:xmpp:delay' stamp='%s'/><message xmlns='jabber:client' type='chat' "
                "from='%s@example.org/r' to='old@%s'><body>text %d</body></message></forwarded></result>"
                % (k, stamp, "other" if k % 24 else "rare", DOMAIN, k))

    # So many that a read does not cross the days between those of the conversation.
    busy = [entry(k // 8 + 1).replace("id='h", "id='b%d-" % k) for k in range(4700) if (k // 8 + 1) % 24]
    with open(s.path("old.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='old'>%s"
                "<archive xmlns='urn:xmpp:pie:0#mam'>%s</archive></user></host></server-data>"
                % (DOMAIN, KEYS, "".join([entry(k) for k in range(0, 600, 24)] + busy)))
    s.ctl("account", "import", s.path("old.xml"))
    within(s, 100, lambda: s.command("mam delete", address="old@" + DOMAIN, **{"with": "rare@example.org"}))
    left = s.ctl("account", "export", "-", "old@" + DOMAIN).stdout
    assert left.count("<body>") == len(busy) and "<body>text 48<" not in left


def test_rooms_are_entered_together(s, connect):
    halls = ["hall%d@conference.%s" % (k, DOMAIN) for k in range(MANY)]
    for hall in halls:
        s.command("muc create", room=hall, owner=ANNA.jid)
    s.restart()
    time.sleep(20)
    anna = connect(ANNA, server=s, presence="")

    def enter(rooms):
        anna.send("".join("<presence to='%s/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % h
                          for h in rooms))
        owned = set()
        while len(owned) < len(rooms):
            e = anna.recv()
            assert e.find("{*}x/{*}status[@code='201']") is None
            if e.find("{*}x/{*}item[@affiliation='owner']") is not None:
                owned.add(e.get("from"))

    enter(halls[:1])      # the first entry has the registered nicknames read
    within(s, 2 * MANY, lambda: enter(halls[1:]))


def test_last_logins(s):
    some = PEOPLE[10:]
    rows = within(s, 5, lambda: s.ctl_json("last", "logins", DOMAIN, *(p.user for p in some)))
    assert [(r["user"], r["time"][17:19]) for r in rows] == [(p.jid, p.user[1:]) for p in some]


def test_a_new_group(s, connect):
    anna = connect(ANNA, server=s, presence="")
    made = within(s, MANY, lambda: Light(s, s.account, connect).room(anna, *PEOPLE))
    assert {m["jid"] for m in app(s).ok("GET", "/light-rooms/%s/members" % made.jid)["items"]} == {
        a.jid for a in (ANNA, *PEOPLE) if a is not BLOCKER}

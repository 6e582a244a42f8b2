"""The copies of a group's message share their storage calls (meerkat/batched.h), and each member's own
rows still decide."""

import contextlib
import time

import pytest

import mk
from mk import inbox, sim
from mk.backends import metric
from mk.blocking import block
from mk.light import Light
from mk.postgres import Postgres
from mk.pubsub import ok
from mk.server import DOMAIN
from support.tombstones import corrects, delivered_at_login, retracts

pytestmark = [pytest.mark.simulated(only=True),
              mk.without("events", why="it searches its queue for each member's copy of a retraction")]
MEMBERS = 200
PASSWORD = "geheim12"


class Team:
    def __init__(self, s, connect, db=None, members=MEMBERS):
        self.s, self.connect, self.db = s, connect, db
        self.members = [mk.Account("m%03d" % k, DOMAIN, PASSWORD) for k in range(members)]
        users = "".join("<user name='%s' password='%s'/>" % (m.user, PASSWORD) for m in self.members)
        with open(s.path("in.xml"), "w") as f:
            f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'>%s</host></server-data>"
                    % (DOMAIN, users))
        s.ctl("account", "import", s.path("in.xml"))
        self.anna = connect(s.account(), server=s, presence="")
        self.room = self.new_room(*self.members)
        time.sleep(20)      # the first walk over the inboxes, which would count too, ends

    def new_room(self, *members):
        return Light(self.s, self.s.account, self.connect).room(self.anna, *members)

    def say(self, body, more=""):
        """Returns the room's id for it, once all copies are stored."""
        self.anna.send("<message to='%s' type='groupchat' id='%s'><body>%s</body>%s</message>"
                       % (self.room.jid, body, body, more))
        echo = self.anna.until(lambda e: mk.text(e, "body") == body)
        time.sleep(3)
        return next(c.get("id") for c in mk.children(echo, "stanza-id") if c.get("by") == self.room.jid)

    def used(self):
        """Storage calls, or on PostgreSQL its statements."""
        if self.db is None:
            return metric(self.s, "storage_operations_total")
        return int(self.db.psql("SELECT sum(calls) FROM pg_stat_statements"))

    def cost(self, step):
        before = self.used()
        step()
        return self.used() - before

    def has(self, member, body):
        return ">%s<" % body in str(self.s.command("storage export", jid=member.jid)["rows"])

    def delivered(self, member):
        return delivered_at_login(self.connect, self.s, member)


@pytest.fixture(params=["sqlite", "pgsql"])
def team(request, make_server, connect):
    if request.param == "sqlite":
        yield Team(make_server({"storage": {"default": "sqlite"}}), connect)
        return
    with contextlib.closing(Postgres(settings=["shared_preload_libraries=pg_stat_statements"])) as db:
        db.psql("CREATE EXTENSION pg_stat_statements")
        s = make_server({"storage": {"default": "pgsql", "backends": {"pgsql": db.settings_for("team")}}})
        yield Team(s, connect, db)
        s.stop()


def test_a_message_after_a_pause(team):
    blocker, removed = team.members[100], team.members[101]
    with contextlib.closing(team.connect(blocker, server=team.s)) as c:
        block(c, team.room.jid)
    team.s.command("account unregister", jid=removed.jid)
    time.sleep(70)
    assert team.cost(lambda: team.say("hello")) < MEMBERS
    assert [team.has(m, "hello") for m in team.members[99:103]] == [True, False, False, True]


def test_a_deletion(team):
    team.say("stays")
    named = team.say("secret")
    # These differ from the others: one has merged her inbox, and one has nothing stored any more.
    team.s.command("inbox settle", user=team.members[50].jid)
    assert team.delivered(team.members[51]) == ["secret", "stays"]
    assert team.cost(lambda: team.say("undo", retracts(named))) < 3 * MEMBERS
    for member in team.members[49:53]:
        assert not team.has(member, "secret")
    assert team.delivered(team.members[52]) == ["stays", "undo"]
    [entry] = inbox.entries(team.connect(team.members[53], server=team.s))
    assert (entry.words, entry.unread) == ("stays", 1)


def test_the_hourly_walk_over_the_inboxes(make_server, connect):
    team = Team(make_server({"storage": {"default": "sqlite"}}), connect, members=90)
    team.say("hello")
    assert team.cost(lambda: (sim.skip(3600), time.sleep(15))) < 8 * 90
    for member in team.members[::20]:
        rows = str(team.s.command("storage export", jid=member.jid)["rows"])
        assert "inbox_entry" in rows and "inbox_news" not in rows


def test_a_destroyed_group_takes_its_markers_along(make_server, connect):
    team = Team(make_server({"storage": {"default": "sqlite"},
                             "host_types": {"people": {"plugins": {"markers": {}}}}}), connect)
    reader = connect(team.members[7], server=team.s, presence="")
    other, destroyed = team.new_room(team.members[7]), team.room

    def rooms_with_markers():
        rows = team.s.command("storage export", jid=reader.bare)["rows"]
        return [room for room in (other, destroyed)
                if any(room.jid in str(row) and "read-up-to-here" in str(row) for row in rows
                       if row["table"] == "marker")]

    def destroy():
        ok(team.anna.iq("set", "<query xmlns='urn:xmpp:muclight:0#destroy'/>", to=destroyed.jid))
        time.sleep(3)
    for room in other, destroyed:
        reader.send("<message to='%s' type='groupchat'><displayed xmlns='urn:xmpp:chat-markers:0' "
                    "id='read-up-to-here'/></message>" % room.jid)
    time.sleep(3)
    assert rooms_with_markers() == [other, destroyed]
    assert team.cost(destroy) < MEMBERS // 2
    assert rooms_with_markers() == [other]


def test_a_deletion_that_names_a_correction(team):
    team.say("first")
    named = team.say("second", corrects("first"))
    team.say("undo", retracts(named))
    assert team.delivered(team.members[7]) == ["undo"]


def test_two_deletions_at_once(team):
    """Their merges of the same inboxes conflict."""
    names = [team.say("one"), team.say("two")]
    team.anna.send("".join("<message to='%s' type='groupchat'><body>undo</body>%s</message>"
                           % (team.room.jid, retracts(named)) for named in names))
    time.sleep(5)
    for member in team.members[::40]:
        assert not team.has(member, "one") and not team.has(member, "two")
        assert [e.unread for e in inbox.entries(team.connect(member, server=team.s))] == [0]


def test_a_deletion_among_more_bytes_than_one_shared_read_holds(team):
    named = team.say("secret")
    team.say("long", "<x xmlns='urn:example'>%s</x>" % ("x" * 30000))
    team.say("undo", retracts(named))
    assert not any(team.has(member, "secret") for member in team.members[::9])
    assert team.delivered(team.members[-1]) == ["long", "undo"]


def test_the_purge_of_a_small_room(team):
    team.say("stays")
    former, present = team.members[10], team.members[150]
    team.room = team.new_room(former, present)
    team.say("secret")
    team.room.affect(team.anna, none=[former])
    time.sleep(3)
    assert team.has(former, "secret") and team.has(present, "secret")
    assert team.cost(lambda: team.s.ctl("mam", "purge", team.room.jid, 0)) < 2 * MEMBERS
    assert not team.has(former, "secret") and not team.has(present, "secret")
    assert team.has(former, "stays")


def test_a_purge_passes_a_long_queue_of_newer_messages(make_server, connect):
    team = Team(make_server({"storage": {"default": "sqlite"}}), connect, members=3)
    team.say("secret")
    team.anna.close()
    sim.skip(86400 + 3600)
    time.sleep(15)
    team.anna = connect(team.anna.account, server=team.s, presence="")
    for k in range(40):
        team.say("new%d" % k)
    team.s.ctl("mam", "purge", team.room.jid, 1)
    assert [(team.has(m, "secret"), team.has(m, "new39")) for m in team.members] == [(False, True)] * 3

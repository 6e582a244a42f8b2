"""A walk over many rows holds one page, ends at a stop, and takes a bounded time if a client starts it."""

import contextlib
import json
import socket
import sqlite3
import time

import pytest

import mk
from mk import database
from mk.backends import metric
from mk.muc import Room
from mk.pubsub import Node, items, ok, refused as is_refused
from support.mam import RETRACT, ask, form, query, rsm, until
from support.passing_time import take_peak

QUERIES = r'storage_operations_total\{\S*"query"\S*'
NUMBERS = "WITH RECURSIVE n(k) AS (SELECT 1 UNION ALL SELECT k + 1 FROM n WHERE k < %d) "


class Site:
    """A server that aborts if a job holds 3 MB, and its database."""

    def __init__(self, server, connect, sql, columns_query):
        server.env["MEERKAT_CHECK_JOBS"] = "3"
        self.s, self.sql, self.columns_query = server.start(), sql, columns_query
        self.login = lambda account, **kw: connect(account, server=server, presence="", **kw)
        self.ann, self.bobs = self.login(server.account("ann")), server.account("bob")

    def multiply(self, table, n, where="true", **changes):
        """Adds n copies of the rows; the changes are expressions of their number k."""
        columns = self.sql(self.columns_query % table)
        picked = ", ".join(changes.get(c, '"%s"' % c) for c in columns)
        self.sql(NUMBERS % n + 'INSERT INTO "%s" ("%s") SELECT %s FROM "%s", n WHERE %s'
                 % (table, '", "'.join(columns), picked, table, where))

    def say(self, sender, body):
        time.sleep(0.01)                # leaves room for the ids of copies
        sender.message(self.ann.jid, body)
        self.ann.expect("message")
        return query(self.ann, rsm(1, before="")).last

    def fill_archive(self, n, size):
        """Bob's phone writes the first and the last message, and his desk n + 1 between them."""
        phone, desk = self.login(self.bobs, resource="phone"), self.login(self.bobs, resource="desk")
        self.say(phone, "first")
        middle = self.say(desk, "x" * size)
        self.say(phone, "last")
        query(desk)                     # writes his rows
        self.multiply("archive_box", n, "id = " + middle, id="id + k")
        return phone

    def fill_last(self, n):
        self.s.command("last set", user=self.bobs.jid, time="2020-01-01T00:00:00Z")
        self.multiply("last", n, "name = 'bob'", name="'u' || k", user="'u' || k || '@%s'" % self.s.domain)
        return {"domain": self.s.domain, "time": "2019-01-01T00:00:00Z"}


@pytest.fixture
def local(make_server, connect):
    def make(**plugins):
        s = make_server({"host_types": {"people": {"plugins": plugins}}}, start=False)
        s.config["storage"] = {"default": "sqlite", "backends": {"sqlite": {"synchronous": "normal"}}}

        def sql(statement):
            with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"), timeout=60)) as db, db:
                return [row[0] for row in db.execute(statement)]
        return Site(s, connect, sql, "SELECT name FROM pragma_table_info('%s')")
    return make


@pytest.fixture
def remote(make_server, connect):
    """Its proxy can slow the database down."""
    s, db, schema = make_server(start=False), database.shared("pgsql"), "walks_%d" % time.time_ns()
    with contextlib.closing(database.Proxy(db)) as proxy:
        s.config["storage"] = {"default": "pgsql",
                               "backends": {"pgsql": db.settings_for(schema, host=proxy.host)}}
        site = Site(s, connect, lambda statement: db.sql(statement, schema=schema).split(),
                    "SELECT attname FROM pg_attribute WHERE attrelid = '%s'::regclass AND attnum > 0 "
                    "AND attgenerated = '' ORDER BY attnum")
        site.proxy = proxy
        yield site
        proxy.delay = 0
        s.stop(hang_up=True)


def test_a_command_over_a_domain(local):
    site = local()
    args = site.fill_last(40000)
    assert site.s.ctl_json("last", "count", args["domain"], "--time", args["time"])[0]["users"] >= 40001


def test_queries_of_a_large_archive(local):
    site = local()
    phone = site.fill_archive(400, 30000)
    for page in rsm(), rsm(before=""):
        found = query(site.ann, form(with_=phone.jid) + page)
        assert found.bodies == ["first", "last"] and found.complete
    for reader in site.ann, phone:      # her rows only point to his texts
        assert query(reader, rsm(5, index=402)).bodies == ["last"]


def test_commands_over_a_large_archive(local):
    site = local(mam={"quota": "1GB"})
    phone = site.fill_archive(400, 30000)
    usage = next(r for r in site.s.ctl_json("account", "usage", phone.bare) if "archive" in r.values())
    assert usage["bytes"] > 401 * 30000
    site.s.ctl("account", "export", site.s.path("export.xml"))
    assert site.s.ctl_json("mam", "purge", phone.bare, 0)[0]["removed"] == 403


def test_the_quota_of_a_large_archive(local):
    site = local(mam={"quota": "6MB"})
    phone = site.fill_archive(400, 30000)
    time.sleep(60)
    assert 190 < query(phone, rsm(0)).count < 215


def test_a_retraction_behind_large_offline_messages(local):
    site = local(mam=False)
    site.ann.send("<message type='chat' id='oops' to='%s'><body>secret</body></message>" % site.bobs.jid)
    site.ann.message(site.bobs.jid, "x" * 60000)

    def stored(word):
        return site.sql("SELECT count(*) FROM offline_message WHERE stanza LIKE '%%%s%%'" % word)[0]
    until(lambda: stored("body") == 2)
    site.multiply("offline_message", 90, "length(stanza) > 60000", uid="uid + k")
    site.ann.send("<message type='chat' to='%s'><retract xmlns='%s' id='oops'/></message>"
                  % (site.bobs.jid, RETRACT))
    until(lambda: stored("secret") == 0)
    assert stored("xxxxx") == 91


def test_a_node_with_large_items(local):
    site = local()
    node = Node(site.ann.bare, "pictures")
    ok(node.create(site.ann, max_items="max"))
    for k in range(70):
        ok(node.publish(site.ann, "p%d" % k, "<p xmlns='urn:example'>%s</p>" % ("x" * 60000)))
    assert len(items(node.items(site.ann))) == 8
    ok(node.configure(site.ann, max_items="1"))
    assert len(items(node.items(site.ann))) == 1


@pytest.mark.simulated(only=True)
def test_a_slow_archive_query_can_be_continued(remote):
    wanted = form(with_=remote.fill_archive(1500, 10).jid)
    remote.proxy.delay = 0.3
    page = query(remote.ann, wanted)
    assert page.bodies == ["first"] and not page.complete
    refusals = 0
    while not (answer := ask(remote.ann, wanted + rsm(after=page.last)))[0]:
        assert "resource-constraint" in mk.to_str(answer[1]) and refusals < 10
        refusals += 1
    assert refusals > 0 and [r.body for r in answer[0]] == ["last"]


@pytest.mark.simulated(only=True)
def test_a_slow_search_for_people_is_refused(remote):
    ok(remote.ann.iq("set", "<vCard xmlns='vcard-temp'><NICKNAME>Otter</NICKNAME></vCard>"))
    remote.multiply("vcard_person", 5000, name="'u' || k", user="'u' || k || '@%s'" % remote.s.domain)
    remote.proxy.delay = 0.3
    answer = remote.ann.iq("set", "<query xmlns='jabber:iq:search'><last>Otter</last></query>",
                           to="vjud." + remote.s.domain)
    assert "resource-constraint" in mk.to_str(answer)


@contextlib.contextmanager
def slow_count(site):
    """The connection of a command that has begun to read 35 pages."""
    args = site.fill_last(15000)
    site.proxy.delay = 0.3
    with socket.socket(socket.AF_UNIX) as caller:
        caller.connect(site.s.path("ctl"))
        caller.sendall(json.dumps({"command": "last count", "args": args}).encode() + b"\n")
        time.sleep(6)
        yield caller


@pytest.mark.simulated(only=True)
def test_a_stop_ends_a_walk_with_an_error(remote):
    with slow_count(remote) as caller:
        remote.s.stop(hang_up=True)
        assert json.loads(caller.recv(4096))["ok"] is False


@pytest.mark.simulated(only=True)
def test_a_walk_ends_when_its_caller_has_left(remote):
    with slow_count(remote):
        before = metric(remote.s, QUERIES)
    time.sleep(30)
    assert metric(remote.s, QUERIES) - before < 10


def test_a_full_address_is_not_taken_for_the_bare_one(local):
    site = local()
    phone = site.fill_archive(3, 10)
    counts = [query(site.ann, form(with_=jid) + rsm(0)).count for jid in (phone.bare, phone.jid)]
    assert counts == [6, None]
    refused = site.s.ctl("mam", "purge", site.ann.bare, 0, "--with", phone.jid, check=False)
    assert "without a resource" in refused.stderr and query(site.ann).bodies.count("x" * 10) == 4
    assert "is ignored" in site.s.ctl("mam", "messages", site.ann.bare, "--with", phone.jid).stderr


@pytest.mark.real_time("measures memory")
@pytest.mark.parametrize("kind", ["pgsql", "mysql"])
def test_large_rows_behind_small_ones(make_server, kind):
    s, db, schema = make_server(start=False), database.shared(kind), "walks_%d" % time.time_ns()
    s.config["storage"] = {"default": kind, "backends": {kind: db.settings_for(schema), "sqlite": {}}}
    s.config["limits"]["memory"] = "128MB"
    s.start().account("ann")
    db.sql("INSERT INTO private " + NUMBERS % 400 + "SELECT '%s', 'ann', concat('urn:', 1000 + k, ' x'), "
           "concat('<x xmlns=''urn:', 1000 + k, '''>', "
           "repeat('x', CASE WHEN k > 244 THEN 250000 ELSE 1 END), '</x>'), 1 FROM n" % s.domain,
           schema=schema)
    before = take_peak(s.pid)
    for words in (("backup", s.path("backup")), ("account", "export", s.path("export")),
                  ("storage", "copy", kind, "sqlite")):
        s.ctl(*words)
        grown = take_peak(s.pid) - before
        print(words[:2], round(grown), "MB")
        assert s.sanitized or grown < 25
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as copy:
        assert copy.execute("SELECT count(*) FROM private").fetchone() == (400,)


def test_a_node_with_many_subscribers(local):
    site = local()
    node = Node(site.ann.bare, "news")
    ok(node.create(site.ann, access_model="open"))
    ok(node.subscribe(site.login(site.bobs)))
    jid = "'u' || k || '@%s'" % site.s.domain
    site.multiply("pubsub_subscription", 8000, jid=jid, user=jid)
    assert site.s.ctl("account", "export", "-").stdout.count("<subscription ") == 8001


def test_the_affiliations_of_a_node_have_a_limit(local):
    """They are read as a whole."""
    site = local(pubsub={"max_affiliations": 2})
    node, bob, cy = Node(site.ann.bare, "news"), site.login(site.bobs), site.login(site.s.account())
    ok(node.create(site.ann))
    ok(node.affiliate(site.ann, bob=(bob, "member")))
    is_refused(node.affiliate(site.ann, cy=(cy, "member")), "resource-constraint")
    ok(node.affiliate(site.ann, bob=(bob, "publisher")))
    ok(node.affiliate(site.ann, bob=(bob, "none"), cy=(cy, "member")))


def test_a_room_for_a_large_group(local):
    site = local()
    group, room = {"domain": site.s.domain, "group": "staff"}, "hall@conference." + site.s.domain
    site.s.command("group create", **group)
    site.s.command("group add", **group, jid=site.bobs.jid)
    site.s.command("muc create", room=room, owner=site.ann.bare)
    site.s.stop(hang_up=True)
    jid = "'u' || k || '@%s'" % site.s.domain
    site.multiply("account", 200, "user = 'bob'", user="'u' || k")
    site.multiply("group_member", 200, address=jid, account=jid)
    site.s.start().command("group add", **group, jid=room)
    assert site.sql("SELECT count(*) FROM muc_affiliation") == [202]


def test_the_removal_of_a_member_of_many_rooms(local):
    site = local()
    site.s.command("muc-light create", room="team@muclight." + site.s.domain, owner=site.bobs.jid)
    for table in "muc_light_room", "muc_light_occupant":
        site.multiply(table, 150, room="k || room")
    site.s.command("account unregister", jid=site.bobs.jid)
    assert site.sql("SELECT count(*) FROM muc_light_occupant") == [0]


def test_the_removal_of_a_domain_copies_no_messages(local):
    """The removal of one account gives each recipient a copy of the text that they have shared."""
    site, writes = local(), r'storage_operations_total\{\S*"write"\S*'
    site.fill_archive(500, 10)
    site.s.command("domain add", domain="gone.test", type="people")
    for user in "bob", "zoe":
        site.s.account(user, "gone.test")
    site.multiply("archive_box", 1, domain="'gone.test'", user="replace(user, 'ann', 'zoe')",
                  peer="CASE user WHEN 'ann' THEN 'bob' ELSE 'zoe' END || '@gone.test'")
    before = metric(site.s, writes)
    site.s.command("domain remove", domain="gone.test")
    assert metric(site.s, writes) - before < 250
    assert site.sql("SELECT DISTINCT domain FROM archive_box") == [site.s.domain]


def test_old_history_is_no_lost_event(local):
    site = local()
    room = Room("hall@conference." + site.s.domain)
    room.create(site.ann, "ann", persistentroom="1")
    room.said(site.ann, "Long ago")
    site.s.stop(hang_up=True)
    site.sql("UPDATE archive_box SET id = id - %d" % (7 * 86400000 << 22))
    site.s.start()
    assert room.join(site.login(site.bobs), "bob").history
    time.sleep(5)
    assert "too old" not in site.s.log()

"""Archives, or only their search index, in a real OpenSearch.

The other tests of archives run on it with MEERKAT_TEST_STORAGE=sqlite,archive=opensearch or
sqlite,search=opensearch. MEERKAT_FAULT_SECONDS: how long the server is away, 60 by default.
"""

import itertools
import json
import os
import re
import shutil
import socket
import subprocess
import time

import pytest

from mk import certs, child, fence, opensearch, text
from mk.backends import AWAY, Ledger, check, findings, metric, refusal, until
from mk.nodes import Nodes
from mk.relay import Relay
from mk.server import BUILD, ROOT, Ports
from support.mam import RETRACT, all_bodies, ask, form, query, rsm, talk

pytestmark = pytest.mark.outside("starts OpenSearch")

HAPROXY = shutil.which("haproxy", path=os.environ["PATH"] + ":/usr/sbin")
FEATURES = pytest.mark.parametrize("feature", ["archive", "search"])
heavy = pytest.mark.heavy
_names = ("t%d" % k for k in itertools.count())


def changes(settings, feature="archive", **mam):
    return {"storage": {feature: "opensearch", "backends": {"opensearch": settings}},
            "host_types": {"people": {"plugins": {"mam": {"search": True, **mam}}}}}


def without(settings, *names):
    return {key: value for key, value in settings.items() if key not in names}


@pytest.fixture
def db():
    """The shared server. db.settings has a prefix of the test's own, db.prefix."""
    shared = opensearch.shared()
    db = opensearch.Client(shared.host)
    db.settings = db.settings_for(next(_names))
    db.prefix = db.settings["prefix"]
    yield db
    db.drop(db.prefix)


@pytest.fixture
def serve(db, make_server):
    return lambda feature="archive", **mam: make_server(changes(db.settings, feature, **mam))


# ---- without a server ------------------------------------------------------------------------------

@pytest.mark.parametrize("settings, why", [
    ({"prefix": "Chat"}, "prefix"), ({"prefix": "a*"}, "prefix"), ({"prefix": "_a"}, "prefix"),
    ({"api_key": "a", "user": "b"}, "api_key"), ({"host": "http://localhost"}, "host"),
    ({"password": "a"}, "user")])
def test_wrong_settings_are_refused(make_server, settings, why):
    p = check(make_server(changes({"plugin": "opensearch", **settings}), start=False))
    assert p.returncode != 0 and re.search(why + "'?:? must", p.stderr), p.stderr


def test_it_is_refused_as_the_default_backend(make_server):
    p = check(make_server({"storage": {"default": "opensearch"}}, start=False))
    assert p.returncode != 0 and "roster" in p.stderr, p.stderr


# ---- on one server ---------------------------------------------------------------------------------

@heavy
def test_storage_suite(db):
    """Indexes are slow to create, and a node allows only 1,000. So cases share them, unless they change
    tables or need a second database."""
    with open(os.path.join(ROOT, "storage", "suite", "suite.c")) as f:
        cases = re.findall(r"CASE\((test_\w+)", f.read())
    passed, failures = 0, []
    for case in cases:
        prefix = db.prefix + ("own-@NAME@-" if re.search("cop[yi]|backup|late|added|migrat", case) else "x-")
        settings = json.dumps({**without(db.settings, "plugin"), "prefix": prefix})
        p = subprocess.run([os.path.join(BUILD, "meerkat-storage-suite"), "--only", case,
                            os.path.join(BUILD, "modules", "opensearch.so"), settings],
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900)
        passed += "OK ] " + case in p.stdout
        failures += [p.stdout] * (p.returncode != 0)
        db.drop(db.prefix + "own-")
        db.call("POST", "/%sx-*/_refresh" % db.prefix)
        db.call("POST", "/%sx-*/_delete_by_query" % db.prefix, {"query": {"match_all": {}}})
    assert not failures and passed >= 50, "\n".join(failures)


@heavy
@FEATURES
def test_a_message_is_found_at_once(db, serve, online, feature):
    """The indexes never refresh by themselves here."""
    a, b = online(serve(feature), 2)
    db.call("PUT", "/%s*/_settings" % db.prefix, {"refresh_interval": -1})
    for k in range(10):
        talk(a, b, 1, "see foo_word%d at example.org " % k)
        for c in a, b:
            assert len(query(c, form(words="WORD%d org" % k)).bodies) == 1
            assert len(query(c).bodies) == k + 1
    assert len(db.rows(db.prefix + "archive_text")) == 20
    assert (db.count(db.prefix + "archive_box") == -1) == (feature == "search")


@heavy
def test_odd_words_block_nothing(serve, online):
    s = serve()
    a, b = online(s, 2)
    bodies = ["x" * 60000 + " long", "\U0001d400" * 9000, '"\\ {} * ? OR \u202e \U0001f9a1', "last"]
    for body in bodies:
        a.message(b.jid, body)
    fence(a, b)
    assert query(b).bodies == bodies
    many = " ".join(x + y for x in "abcdefghijklmnopqrs" for y in "abcdefghijklmnopq")
    for words, found in (("x" * 1000, 0), ("lo", 0), ("\U0001d400" * 200, 1), ("or*", 2), ("l la last", 3),
                         (many, None), ("a\u2026" * 250, None), (" ".join("x" * 512), 0)):
        assert query(b, form(words=words)).bodies == ([] if found is None else [bodies[found]]), words[:20]
    assert "a request to OpenSearch failed" not in s.log()


@heavy
@FEATURES
def test_an_erasure_leaves_nothing(db, serve, online, feature):
    """Also of rows that no refresh has shown yet. The other party keeps her archive."""
    s = serve(feature)
    a, b, c = online(s, 3)
    db.call("PUT", "/%s*/_settings" % db.prefix, {"refresh_interval": -1})
    talk(a, b, 30, "kept ")
    talk(a, c, 30, "secret ")
    assert "secret 29" in s.ctl("account", "export", "-", a.bare).stdout
    talk(c, a, 5, "secret ")
    for client in a, c:
        s.ctl("account", "unregister", client.bare)
    # The rows without a user say which backends have the rooms.
    until(lambda: {row["user"] for row in db.rows(db.prefix + "*") if "user" in row} == {b.account.user})
    assert "secret" not in json.dumps(db.rows(db.prefix + "*"))
    assert query(b, form(words="kept")).bodies == ["kept %d" % k for k in range(30)]


@heavy
@FEATURES
def test_a_retracted_text_stays_away_after_a_crash(db, serve, online, connect, feature):
    s = serve(feature)
    a, b = online(s, 2)
    a.message(b.jid, "regretted", id_="first")
    a.send("<message to='%s' type='chat' id='second'><retract xmlns='%s' id='first'/></message>" % (
        b.jid, RETRACT))
    fence(a, b)
    until(lambda: child(query(b).results[0].message, "retracted", RETRACT) is not None)
    s.restart(hard=True)
    b = connect(b.account, server=s)
    assert query(b, form(words="regretted")).bodies == [] and "regretted" not in query(b).bodies
    assert "regretted" not in json.dumps(db.rows(db.prefix + "*"))


@heavy
def test_a_large_archive_is_paged_through_gaps(db, serve, online):
    """Its pages are searched in windows of ids, which must not miss a message however they are spread."""
    s = serve(max_page=1000)
    a, = online(s, 1)
    now = int(time.time() * 1000)
    gaps = [1] * 3000 + [86400000] * 30 + [1000] * 2500 + [10 ** 10] + [2] * 1500
    times = [now - sum(gaps) - 10000 + at for at in itertools.accumulate(gaps)]
    db.fill_archive(db.prefix, a.account, times)
    expected = ["n%d" % k for k in range(len(times))]
    assert all_bodies(a, size=700) == expected
    bodies, before, is_complete = [], "", False
    while not is_complete:
        page = query(a, rsm(450, before=before))
        bodies, before, is_complete = page.bodies + bodies, page.first, page.complete
    assert bodies == expected
    talk(a, a, 1, "new")
    assert query(a, rsm(2, before="")).bodies == [expected[-1], "new0"]


@heavy
def test_retention(db, serve, connect):
    s = serve(retention="30d")
    account, now = s.account(), int(time.time() * 1000)
    db.fill_archive(db.prefix, account, [now - 40 * 86400000 + k for k in range(6000)] + [now - 1000])
    s.restart()
    until(lambda: len(db.rows(db.prefix + "archive_box")) == 1)
    assert query(connect(account, server=s)).bodies == ["n6000"]


@heavy
def test_archives_are_copied_there_and_back(db, make_server, online, connect):
    config = changes(db.settings)
    config["storage"]["archive"] = "sqlite"
    s = make_server(config)
    a, b = online(s, 2)
    expected = []
    for source, target in ("sqlite", "opensearch"), ("opensearch", "sqlite"):
        talk(a, b, 3, "in %s " % source)
        expected += ["in %s %d" % (source, k) for k in range(3)]
        s.ctl("storage", "copy", source, target, "--only", "archive,search")
        s.config["storage"]["archive"] = target
        s.restart()
        a, b = (connect(c.account, server=s, presence="") for c in (a, b))
        assert query(b).bodies == expected and query(a, form(words=source)).bodies == expected[-3:]


@heavy
def test_backup_and_restore(db, serve, make_server, online, connect, tmp_path):
    s = serve()
    a, b = online(s, 2)
    ids = talk(a, b, 5)
    s.ctl("backup", tmp_path / "backup")
    new = make_server(changes({**db.settings, "prefix": db.prefix + "new-"}))
    new.ctl("restore", tmp_path / "backup")
    assert query(connect(b.account, server=new), form(words="n")).ids == ids


@heavy
@pytest.mark.parametrize("begin, end", [
    (("POST", "_close", None), ("POST", "_open", None)),
    (("PUT", "_settings", {"blocks.write": True}), ("PUT", "_settings", {"blocks.write": False}))],
    ids=["closed", "read-only"])
def test_rows_wait_for_an_index_that_refuses_them(db, serve, online, begin, end):
    """The answer to such a bulk request has the status 200, and the other index takes its rows."""
    s = serve()
    a, b = online(s, 2)
    db.call(begin[0], "/%sarchive_text/%s" % (db.prefix, begin[1]), begin[2])
    ids = talk(a, b, 20)
    until(lambda: metric(s, "opensearch_rows_failed_total") >= 40)
    db.call(end[0], "/%sarchive_text/%s" % (db.prefix, end[1]), end[2])
    until(lambda: len(ask(b, form(words="n"))[0]) == 20)
    assert query(b).ids == ids


@heavy
def test_the_flood_stage_is_reported_and_is_no_outage(db, serve, connect):
    """Its block also refuses the deletion of documents. Retention goes on when it is lifted."""
    s = serve()
    assert re.fullmatch("ok: .*", findings(s, "opensearch"))
    account, now = s.account(), int(time.time() * 1000)
    db.fill_archive(db.prefix, account, [now - 40 * 86400000, now - 1000])
    settings = "/%s*/_settings" % db.prefix
    db.call("PUT", settings, {"translog.durability": "async"})
    assert re.fullmatch("warning: has index.translog.durability async, .*", findings(s, "opensearch"))
    db.call("PUT", settings, {"index.blocks.read_only_allow_delete": True})
    s.config["host_types"]["people"]["plugins"]["mam"]["retention"] = "30d"
    s.restart()
    s.ctl("retention", "apply")
    s.wait_log("a storage backend is full")
    assert "error: has a disk at its flood stage" in findings(s, "opensearch")
    assert query(connect(account, server=s)).bodies[-1] == "n1"
    assert metric(s, "storage_failures_total") == 0
    db.call("PUT", settings, {"index.blocks.read_only_allow_delete": None})
    until(lambda: len(db.rows(db.prefix + "archive_box")) == 1)


@heavy
@pytest.mark.parametrize("is_node", [False, True])
def test_a_lost_shard_leaves_the_other_archives_working(db, make_server, connect, request, is_node):
    """A node also reads archives while it writes them."""
    settings = changes({**db.settings, "shards": 2, "timeout": "20s"})
    if is_node:
        nodes = Nodes(1, settings)
        request.addfinalizer(nodes.close)
    s = nodes.start()[0] if is_node else make_server(settings)
    index, now, owners = db.prefix + "archive_box-1", int(time.time() * 1000), {}
    while len(owners) < 2:
        c = connect(s.account(), server=s)
        db.fill_archive(db.prefix, c.account, [now - 2000])
        row, = (r for r in db.rows(index) if r["user"] == c.account.user)
        (copy,), = db.call("GET", "/%s/_search_shards?routing=%.8s" % (index, row["PARTITION"]))["shards"]
        owners[copy["shard"]] = c

    def say(sender, to, body):
        owners[sender].message(owners[to].jid, body)
        owners[to].until(lambda e: text(e, "body") == body)
    db.call("PUT", "/%s/_settings" % index, {"refresh_interval": -1})
    # A primary that has its data on a node ignores the usual rules of allocation, but not this limit.
    limit = "cluster.routing.allocation.node_initial_primaries_recoveries"
    db.call("PUT", "/_cluster/settings", {"transient": {limit: 0}})
    try:
        db.call("POST", "/_cluster/reroute", {"commands": [
            {"cancel": {"index": index, "shard": 1, "node": copy["node"], "allow_primary": True}}]})
        db.fill_archive(db.prefix, owners[0].account, [now - 1000])
        assert len(query(owners[0]).ids) == 2
        assert ask(owners[1], rsm(1))[1].get("type") == "error"
        assert "error: has lost a shard" in findings(s, "opensearch")
        say(0, 1, "to lost")
        say(0, 0, "later")
        until(lambda: len(ask(owners[0], rsm(10))[0]) == 4, 30)
        # This row in the sound shard links to one in the lost shard. No reader may get past it.
        say(1, 0, "from lost")
        say(0, 0, "last")
        assert ask(owners[0], rsm(1, before=""))[1].get("type") == "error"
    finally:
        db.call("PUT", "/_cluster/settings", {"transient": {limit: None}})
    until(lambda: metric(s, "storage_append_queued") == 0)
    assert query(owners[1]).bodies[1:] == ["to lost", "from lost"]
    # A node puts a late row behind the others.
    assert query(owners[0]).bodies[4:] == (["last", "from lost"] if is_node else ["from lost", "last"])


@heavy
def test_check_tries_every_host(db, make_server):
    port, lock = Ports.take()
    with lock:
        s = make_server(changes({**db.settings, "host": "%s , 127.0.0.1:%d" % (db.host, port)}))
        assert re.fullmatch("warning: its host 127.0.0.1:%d fails, .*" % port, findings(s, "opensearch"))


# ---- TLS and login ---------------------------------------------------------------------------------

@pytest.fixture
def front(db, tmp_path):
    """HAProxy with TLS and a login, as conda-forge's OpenSearch has no security plugin: settings for it."""
    if not HAPROXY:
        pytest.skip("no haproxy")
    folder = certs.make(str(tmp_path / "certs"), "127.0.0.1")
    shutil.copy(os.path.join(folder, "privkey.pem"), os.path.join(folder, "fullchain.pem.key"))
    port, lock = Ports.take()
    (tmp_path / "cfg").write_text("\n".join([
        "global", " maxconn 100", "userlist users", " user meerkat insecure-password s3cret",
        "listen front", " mode http", *(" timeout %s 2m" % t for t in ("client", "server", "connect")),
        " bind 127.0.0.1:%d ssl crt %s/fullchain.pem" % (port, folder),
        " acl has_key req.hdr(Authorization) -m str 'ApiKey a2V5'",
        " http-request auth unless { http_auth(users) } or has_key", " server one " + db.host, ""]))

    def listens():
        with socket.socket() as s:
            return s.connect_ex(("127.0.0.1", port)) == 0
    with lock, subprocess.Popen([HAPROXY, "-db", "-f", tmp_path / "cfg"]) as haproxy:
        try:
            until(listens, 30)
            yield {**db.settings, "host": "127.0.0.1:%d" % port, "tls": "verify", "user": "meerkat",
                   "password": "s3cret", "root_certificate": os.path.join(folder, "fullchain.pem")}
        finally:
            haproxy.kill()


@heavy
def test_tls_and_login(front, make_server, online):
    with_key = {**without(front, "user", "password", "root_certificate"), "api_key": "a2V5", "tls": "require"}
    for settings in front, with_key:
        a, b = online(make_server(changes(settings)), 2)
        assert talk(a, b, 2) == query(b, form(words="n")).ids


@heavy
def test_a_wrong_login_or_certificate_ends_the_start(front, make_server):
    for settings, why in (({**front, "password": "wr0ng"}, "the login was refused"),
                          (without(front, "root_certificate"), "certificate"),
                          ({**front, "host": front["host"].replace("127.0.0.1", "localhost")}, "name")):
        log = refusal(make_server(changes(settings), start=False))
        assert re.search("OpenSearch at .*" + why, log) and settings["password"] not in log


# ---- failures --------------------------------------------------------------------------------------

def assert_archived(ledger):
    """Both archives and both indexes have each message once."""
    expected = ledger.stop()
    for c in ledger.sender, ledger.recipient:
        until(lambda c=c: len(ask(c, form(words=expected[-1]))[0]) == 1)
        assert all_bodies(c) == expected and all_bodies(c, form(words="entry")) == expected
        c.kill()


@heavy
def test_nothing_is_lost_while_the_server_is_away(db, make_server, connect):
    """One Meerkat has its archives there, and one only its search index."""
    address, port = db.host.rsplit(":", 1)
    relay = Relay(socket.create_server(("127.0.0.1", 0)), (address, int(port)))
    try:
        settings = {**db.settings, "host": "127.0.0.1:%d" % relay.listener.getsockname()[1]}
        whole, index = (make_server(changes({**settings, "prefix": db.prefix + f + "-"}, f))
                        for f in ("archive", "search"))
        ledgers = [Ledger(connect, s) for s in (whole, index)]
        ledgers[0].flow(3)
        relay.refuse = True
        relay.cut()
        a, b = (connect(index.account(), server=index, presence="") for _ in range(2))
        assert talk(a, b, 3) == query(b).ids
        assert ask(b, form(words="n"))[1].get("type") == "error"
        ledgers[0].flow(AWAY)
        relay.refuse = False
        for ledger in ledgers:
            ledger.flow(2)
            ledger.goes_on = False
        for ledger in ledgers:
            assert_archived(ledger)
    finally:
        relay.close()


@heavy
def test_nothing_is_lost_when_a_node_dies(make_server, connect):
    """Of three nodes, the one that has the archive's primary shard."""
    nodes = opensearch.cluster(3)
    try:
        settings = nodes[0].settings_for("three", host=",".join(n.host for n in nodes))
        s = make_server(changes(settings))
        nodes[0].call("GET", "/_cluster/health?wait_for_status=green&timeout=4m")
        ledger = Ledger(connect, s)
        ledger.flow(5)
        shards = nodes[0].call("GET", "/_cat/shards/%sarchive_box?format=json" % settings["prefix"])
        primary, = (shard["node"] for shard in shards if shard["prirep"] == "p")
        dead, = (n for n in nodes if n.settings["node.name"] == primary)
        dead.stop(dead.crashes)
        ledger.flow(15)
        assert_archived(ledger)
        assert metric(s, "opensearch_failovers_total") > 0
    finally:
        for n in nodes:
            n.close()

"""Storage in a real Cassandra; mk/cassandra.py says where that comes from.

The other wire tests run on it with MEERKAT_TEST_STORAGE=cassandra. MEERKAT_FAULT_SECONDS: how long the
server is away, 60 by default.
"""

import itertools
import json
import os
import re
import shutil
import ssl
import subprocess
import time

import pytest

from mk import cassandra, certs, child, database, name, off, text
from mk.backends import AWAY, Ledger, check, findings, metric, refusal, until
from mk.cassandra import owner_key
from mk.muc import Stage
from mk.nodes import Nodes
from mk.server import BUILD, Ports
from support.mam import RETRACT, all_bodies, ask, query, rsm, talk

pytestmark = pytest.mark.outside("starts Cassandra")

DAY_MS = 86400000
heavy = pytest.mark.heavy
_prefixes = ("test-%d-%d-%d" % (time.time(), os.getpid(), k) for k in itertools.count())


def storage(settings):
    return {"default": "cassandra", "backends": {"cassandra": settings}}


def changes(settings, **mam):
    return {"storage": storage(settings), "host_types": {"people": {"plugins": {"mam": mam}}}}


def written(server):
    until(lambda: metric(server, "storage_append_queued") == 0)


@pytest.fixture
def db():
    return database.shared("cassandra")


@pytest.fixture
def settings(db):
    return db.settings_for(next(_prefixes))


@pytest.fixture
def relay(db, settings):
    """The settings lead through it, and it drops warnings."""
    relay, settings["port"] = db.relay(cassandra.FrameRelay)
    settings["host"] = "127.0.0.1"
    yield relay
    relay.close()


def stored(db, settings, *clients):
    """All bytes of these users' archives."""
    return b"".join(cell for c in clients for table, cells in (
        ("archive_box", "c3"), ("archive_text", "c1")) for row in db.timed_rows(
            settings["prefix"], table, owner_key(c.account.domain, c.account.user), 0, cells) for cell in row)


# ---- without a server ------------------------------------------------------------------------------

@pytest.mark.parametrize("wrong, why", [
    ({"keyspace": "a.b"}, "keyspace"), ({"keyspace": 'a"'}, "keyspace"), ({"prefix": "a:b"}, "prefix"),
    ({"host": "cql://localhost"}, "host"), ({"password": "a"}, "user"), ({}, None)])
def test_settings_are_checked(make_server, wrong, why):
    """Without a fault, it can hold the tables of all plugins."""
    p = check(make_server(changes({"plugin": "cassandra", **wrong}), start=False))
    assert (p.returncode == 0) == (why is None), p.stderr
    assert why is None or re.search(why + "'?:? must", p.stderr), p.stderr


# ---- on one server ---------------------------------------------------------------------------------

@heavy
def test_storage_suite(settings):
    del settings["plugin"]
    p = subprocess.run([os.path.join(BUILD, "meerkat-storage-suite"),
                        os.path.join(BUILD, "modules", "cassandra.so"),
                        json.dumps({**settings, "prefix": "@NAME@"})],
                       stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=3600)
    assert p.returncode == 0 and "OK ] test_one_writer_wins_each_key" in p.stdout, p.stdout[-8000:]


@heavy
def test_a_missing_keyspace_ends_the_start(settings, make_server):
    s = make_server(changes({**settings, "keyspace": "missing"}), start=False)
    assert "CREATE KEYSPACE" in refusal(s)


@heavy
def test_a_keyspace_with_too_few_nodes_is_named(db, settings, make_server):
    db.make_keyspace("lonely", replicas=3)
    s = make_server(changes({**settings, "keyspace": "lonely"}), start=False)
    s.start(wait=False)
    s.wait_log("replication factor", timeout=240)
    s.kill()


@heavy
def test_a_message_needs_no_transaction(settings, make_server, online):
    s = make_server(changes(settings))
    a, b = online(s, 2)
    talk(a, b, 1)
    written(s)
    before = metric(s, "cassandra_transactions_total")
    talk(a, b, 200)
    written(s)
    # The inbox merges its changes from time to time.
    assert metric(s, "cassandra_transactions_total") - before < 10
    assert len(all_bodies(b)) == 201


@heavy
@pytest.mark.parametrize("how", ["retracted", "purged", "erased"])
def test_a_replay_revives_no_text(db, settings, relay, make_server, online, connect, sm, tmp_path, how):
    """The journal of a moment when the message was not written yet is replayed after its text has gone."""
    s = make_server(changes(settings, search=True))
    a, (b,) = sm(s.account(), s), online(s, 1)
    a.login()
    a.enable()
    a.message(b.jid, "before0")
    a.h(at_least=1)
    written(s)
    relay.refuse = True
    relay.cut()
    a.message(b.jid, "regretted", id_="first")
    a.h(at_least=2)
    s.kill()
    shutil.copytree(s.path("data"), tmp_path / "data")
    relay.refuse = False
    s.start()
    a, b = (connect(c.account, server=s, presence="") for c in (a, b))
    assert query(b).bodies == ["before0", "regretted"] and b"regretted" in stored(db, settings, a, b)

    if how == "retracted":
        a.send("<message to='%s' type='chat' id='second'><retract xmlns='%s' id='first'/></message>" % (
            b.jid, RETRACT))
        until(lambda: child(query(b).results[1].message, "retracted", RETRACT) is not None)
    for c in (a, b) if how != "retracted" else ():
        s.ctl(*("mam", "purge", c.bare, 0) if how == "purged" else ("account", "unregister", c.bare))
    until(lambda: b"regretted" not in stored(db, settings, a, b))
    for c in (a, b) if how == "erased" else ():
        until(lambda c=c: not s.ctl("account", "register", c.bare, c.account.password,
                                    check=False).returncode)
    s.stop()

    shutil.rmtree(s.path("data"))
    shutil.copytree(tmp_path / "data", s.path("data"))
    s.start()
    connect(a.account, server=s).settle(b.bare)      # behind the replayed message
    written(s)
    assert b"regretted" not in stored(db, settings, a, b)
    a, b = (connect(c.account, server=s, presence="") for c in (a, b))
    a.message(b.jid, "after0")
    b.until(lambda e: name(e) == "message" and text(e, "body") == "after0")    # the replay may come first
    bodies = query(b).bodies
    assert "regretted" not in bodies and bodies[-1] == "after0"


@heavy
def test_a_large_room_is_paged_after_its_oldest_half_was_purged(db, settings, make_server, connect):
    """More rows go than a read may meet tombstones. test/bench/levels measures the time of such pages."""
    s = make_server(changes(settings))
    stage = Stage(s, s.account, connect)
    room, n = stage.room(persistentroom=1, enablelogging=1), 210000
    middle = int(time.time() * 1000) - 10 * DAY_MS
    db.fill_room(settings["prefix"], s.domain, room.jid,
                 [middle - DAY_MS + k for k in range(n // 2)] + [middle + DAY_MS + k for k in range(n // 2)])
    assert query(stage.owner, rsm(2), to=room.jid).bodies == ["n0", "n1"]
    while s.ctl_json("mam", "purge", room.jid, 10)[0]["more"]:
        pass
    query(stage.owner, rsm(1), to=room.jid)            # counts the archive again
    before = metric(s, "cassandra_rows_read_total")
    page = query(stage.owner, rsm(50), to=room.jid)
    assert page.bodies == ["n%d" % k for k in range(n // 2, n // 2 + 50)]
    assert query(stage.owner, rsm(50, before=page.ids[2]), to=room.jid).bodies == page.bodies[:2]
    assert query(stage.owner, rsm(50, before=""), to=room.jid).bodies[-1] == "n%d" % (n - 1)
    assert metric(s, "cassandra_rows_read_total") - before < 500


@heavy
@pytest.mark.parametrize("n, ahead", [(2000, []), (101000, []), (101000, ["before them"])],
                         ids=["warning", "failure", "failure behind a row"])
def test_the_tombstones_of_a_queue_are_covered(db, settings, make_server, connect, request, n, ahead):
    """The server warns of 1,000 tombstones in a read, and fails it at 100,000."""
    if n > 100000:
        request.getfixturevalue("relay")
    s = make_server({"storage": storage(settings),
                     "host_types": {"people": {"plugins": {"mam": off("it would keep the message")}}}})
    a, away = connect(s.account(), server=s), s.account()
    place = settings["prefix"] + ":offline_message", owner_key(away.domain, away.user)
    where = "WHERE space = ? AND owner = ? AND period = 0"

    def store(body):
        before = metric(s, "offline_stored_total")
        a.message(away.jid, body)
        until(lambda: metric(s, "offline_stored_total") > before)
        written(s)
    for body in ahead:
        store(body)
    first = cassandra.uid_at(int(time.time() * 1000) + 1)
    with db.session() as session:
        for start in range(first, first + n, 1000):
            session.batch(f"DELETE FROM meerkat.meerkat_rows USING TIMESTAMP 1 {where} AND key = ?", place,
                          [session.encoded(cassandra.id_key(k)) for k in range(start, start + 1000)])
    store("behind them")
    b = connect(away, server=s)
    b.send("<presence/>")
    for body in ahead + ["behind them"]:
        assert text(b.until(lambda e: name(e) == "message", timeout=240), "body") == body
    with db.session() as session:
        session.query(f"SELECT key FROM meerkat.meerkat_rows {where}", *place)
        assert not session.warnings


@heavy
def test_deletions_cover_older_tombstones_without_a_warning(db, settings, relay, make_server, connect):
    """One of 64 deletions does so, and the chance that none of 900 does is below one in a million."""
    s = make_server({"storage": storage(settings), "host_types": {"people": {"plugins": {
        "mam": off("it would keep the message"), "offline": {"max_messages": 1000}}}}})
    a, away = connect(s.account(), server=s), s.account()
    place = settings["prefix"] + ":offline_message", owner_key(away.domain, away.user)
    where = "WHERE space = ? AND owner = ? AND period = 0"
    with db.session() as session:
        def warns():
            session.query(f"SELECT key FROM meerkat.meerkat_rows {where}", *place)
            return session.warnings
        session.batch(f"DELETE FROM meerkat.meerkat_rows USING TIMESTAMP 1 {where} AND key = ?", place,
                      [session.encoded(cassandra.id_key(k)) for k in range(1100)])
        assert warns()
        for k in range(900):
            a.message(away.jid, str(k))
        until(lambda: metric(s, "offline_stored_total") == 900)
        b = connect(away, server=s)
        b.send("<presence/>")
        for k in range(900):
            assert text(b.until(lambda e: name(e) == "message"), "body") == str(k)
        until(lambda: not warns(), 30)


@heavy
def test_large_rows_come_in_small_pages(settings, relay, make_server, online):
    s = make_server(changes(settings, max_page=1000))
    a, b = online(s, 2)
    small, large = talk(a, b, 70), talk(a, b, 200, "x" * 60000)
    assert query(a, rsm(1000, after=small[-1])).ids[0] == large[0]
    assert 1 << 20 < max(relay.sizes) < 5 << 20
    # Behind small rows, a page is too large once.
    relay.sizes, relay.max_size = [], 3 << 20
    assert query(a, rsm(1000)).ids[:71] == small + large[:1]
    assert max(relay.sizes) > relay.max_size


@heavy
def test_a_scan_reads_only_the_next_owners(db, settings, make_server, online):
    """The list of owners ends with more tombstones than a read may meet. So the walk for quotas gets to the
    first owner only if it does not read the whole list."""
    s = make_server(changes(settings))
    a, b = online(s, 2)
    talk(a, b, 3)
    written(s)
    where = "WHERE space = ? AND shard = 0 AND owner = ?"
    space = settings["prefix"] + ":archive_box"
    with db.session() as session:
        session.batch(f"UPDATE meerkat.meerkat_owners SET listed = {2 ** 62} {where}", [space],
                      [session.encoded(owner_key("zy", str(k))) for k in range(300)])
        for start in range(0, 101000, 1000):
            session.batch(f"DELETE FROM meerkat.meerkat_owners {where}", [space],
                          [session.encoded(owner_key("zz", str(k))) for k in range(start, start + 1000)])
    s.config["host_types"]["people"]["plugins"]["mam"]["quota_messages"] = 2
    s.restart()
    s.ctl("retention", "apply")
    until(lambda: metric(s, "mam_over_quota_total") >= 1, 30)


@heavy
def test_check_tries_every_host(settings, make_server):
    port, lock = Ports.take()
    with lock:
        absent = "127.0.0.1:%d" % port
        s = make_server(changes({**settings, "host": settings["host"] + ", " + absent}))
        found = findings(s, "cassandra")
        assert found.count("its host") == 1 and "its host %s fails" % absent in found


@heavy
def test_check_verifies_the_settings_of_cassandra(db, settings, make_server):
    db.cql("DROP KEYSPACE IF EXISTS checked")
    db.make_keyspace("checked")
    s = make_server(changes({**settings, "keyspace": "checked"}))
    assert re.fullmatch("warning: has commitlog_sync periodic, .*", findings(s, "cassandra"))
    db.cql("ALTER KEYSPACE checked WITH durable_writes = false")
    db.cql("ALTER TABLE checked.meerkat_rows WITH default_time_to_live = 9999 AND gc_grace_seconds = 0")
    assert set(re.findall(r"warning: has (\w+)", findings(s, "cassandra"))) == {
        "durable_writes", "commitlog_sync", "default_time_to_live", "gc_grace_seconds"}


@heavy
def test_a_copy_goes_there_and_back(settings, make_server, online, connect):
    """The second copy to Cassandra writes ids that a purge has deleted there."""
    config = changes(settings)
    config["storage"]["backends"]["sqlite"] = {}
    s = make_server(config)
    a, b = online(s, 2)
    ids = talk(a, b, 5)
    s.ctl("storage", "copy", "cassandra", "sqlite")
    backends = s.config["storage"]["backends"]

    def use(*names):
        s.config["storage"].update(default=names[0], backends={name: backends[name] for name in names})
        s.restart()
    use("cassandra")                             # gives up the move, so that the copy misses the purge
    for c in a, b:
        s.ctl("mam", "purge", c.bare, 0)
    assert query(connect(b.account, server=s)).ids == []
    use("sqlite")
    use("sqlite", "cassandra")
    assert query(connect(b.account, server=s)).ids == ids
    s.ctl("storage", "copy", "sqlite", "cassandra", "--replace")
    use("cassandra", "sqlite")
    assert query(connect(b.account, server=s)).ids == ids


@heavy
def test_backup_and_restore(db, settings, make_server, online, connect, tmp_path):
    s = make_server(changes(settings))
    a, b = online(s, 2)
    ids = talk(a, b, 5)
    s.ctl("backup", tmp_path / "backup")
    new = make_server(changes(db.settings_for(next(_prefixes))))
    new.ctl("restore", tmp_path / "backup")
    assert query(connect(b.account, server=new)).ids == ids


# ---- TLS and login ---------------------------------------------------------------------------------

@heavy
def test_tls_and_login(make_server, online, tmp_path):
    folder = certs.make(str(tmp_path / "certs"), "127.0.0.1")
    root, key = os.path.join(folder, "fullchain.pem"), os.path.join(folder, "privkey.pem")
    subprocess.run(["openssl", "pkcs12", "-export", "-in", root, "-inkey", key,
                    "-passout", "pass:secret", "-out", tmp_path / "keys.p12"], check=True)
    context = ssl.create_default_context(cafile=root)
    context.check_hostname = False
    context.load_cert_chain(root, key)
    db = cassandra.Cassandra(login=("cassandra", "cassandra"), tls=context, settings={
        "authenticator": "PasswordAuthenticator", "authorizer": "CassandraAuthorizer",
        "credentials_validity": "0ms", "roles_validity": "1h",
        "client_encryption_options": {
            "enabled": True, "optional": False, "require_client_auth": True, "store_type": "PKCS12",
            "keystore": str(tmp_path / "keys.p12"), "keystore_password": "secret",
            "truststore": str(tmp_path / "keys.p12"), "truststore_password": "secret"}})
    try:
        db.make_keyspace()
        db.cql("CREATE ROLE meerkat WITH PASSWORD = 's3cret' AND LOGIN = true")
        db.cql("CREATE ROLE stranger WITH PASSWORD = 's3cret' AND LOGIN = true")
        for right in "CREATE", "SELECT", "MODIFY":
            db.cql(f"GRANT {right} ON KEYSPACE meerkat TO meerkat")
        good = db.settings_for("tls", tls="verify", root_certificate=root, certificate=root, private_key=key,
                               user="meerkat", password="s3cret")
        s = make_server(changes(good))
        a, b = online(s, 2)
        assert talk(a, b, 2) == query(b).ids
        for wrong, why in (({"password": "wr0ng"}, "password"), ({"root_certificate": None}, "certificate"),
                           ({"user": None, "password": None}, "requires a login"),
                           ({"host": "localhost"}, "name"), ({"user": "stranger"}, "permission")):
            given = {item: value for item, value in {**good, **wrong}.items() if value is not None}
            log = refusal(make_server(changes(given), start=False))
            assert re.search("Cassandra at .*" + why, log) and "wr0ng" not in log and "s3cret" not in log, log
        assert findings(s, "cassandra") == "skipped: does not show commitlog_sync"
        s.stop()

        # A login that Cassandra can't verify now is not a wrong one.
        with db.session() as session:
            replicas = ("ALTER KEYSPACE system_auth WITH replication = "
                        "{'class': 'SimpleStrategy', 'replication_factor': %d}")
            session.query(replicas % 3)
            s.start(wait=False)
            s.wait_log("waiting for storage.*Unable to perform authentication")
            session.query(replicas % 1)
        s.wait_ready()
        s.stop()
    finally:
        db.close()


# ---- failures --------------------------------------------------------------------------------------

def assert_archived(ledger):
    """Both archives have each message once."""
    expected = ledger.stop()
    for c in ledger.sender, ledger.recipient:
        until(lambda c=c: ask(c, rsm(1))[1].get("type") == "result")
        assert all_bodies(c) == expected
        c.kill()


@heavy
def test_nothing_is_lost_while_the_server_is_away(make_server, connect):
    """It is killed, so it must sync its commit log before it answers."""
    db = cassandra.Cassandra(settings=cassandra.SYNC_ALWAYS)
    try:
        db.make_keyspace()
        s = make_server(changes(db.settings_for("away")))
        ledger = Ledger(connect, s, pause=0.1)
        ledger.flow(3)
        db.stop(db.crashes)
        ledger.flow(AWAY)
        db.start()
        ledger.flow(2)
        ledger.stop()
        written(s)
        assert_archived(ledger)
        s.stop()
    finally:
        db.close()


class NodesOnCassandra(Nodes):
    def storage(self):
        return storage(self.db[0].settings_for("three", host=",".join(node.address for node in self.db)))


@heavy
def test_three_nodes_lose_one_of_three_cassandra_nodes(connect, online):
    dbs = cassandra.cluster(3)
    nodes = NodesOnCassandra(3, {"host_types": {"people": {"plugins": {"mam": {}}}}}, db=dbs)
    try:
        nodes.start().agree()
        ledgers = [Ledger(connect, nodes[k], nodes[(k + 1) % 3], pause=0.1) for k in range(3)]
        ledgers[0].flow(5)
        dbs[1].stop(dbs[1].crashes)
        ledgers[0].flow(20)
        a, b = online(nodes[0], 1) + online(nodes[1], 1)       # transactions go on, too
        assert talk(a, b, 2) == query(b).ids
        for ledger in ledgers:
            ledger.stop()
        for s in nodes.servers:
            written(s)
        for ledger in ledgers:
            assert_archived(ledger)
        assert sum(metric(s, "cassandra_request_failures_total") for s in nodes.servers) > 0
    finally:
        nodes.close()
        for db in dbs:
            db.close()

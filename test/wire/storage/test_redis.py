"""Some tables in Redis, as storage.tables says. What any backend does is tested by storage/suite."""

import contextlib
import itertools
import re
import shutil
import socket
import time

import pytest

from mk import dqlite, name, text
from mk.api import Api
from mk.backends import findings, refusal
from mk.redis import Redis, RedisWithTls, Sentinel
from mk.server import Ports

# What is written together has to be together.
TABLES = ("account", "roster", "roster_version", "offline_message")


def storage(settings, tables=TABLES):
    return {"storage": {"default": "sqlite", "backends": {"sqlite": {}, "redis": settings},
                        "tables": {t: "redis" for t in tables}}}


@pytest.fixture
def redis():
    r = Redis()
    yield r
    r.close()


def test_people_use_tables_in_redis(redis, make_server, connect):
    s = make_server(storage(redis.settings_for("a:")))
    alice, bob = s.account(), s.account()
    a = connect(alice, server=s, presence="")
    a.iq("set", "<query xmlns='jabber:iq:roster'><item jid='carol@else.where' name='C'/></query>")
    a.message(bob.jid, "\u202e \U0001f9a1 ' \\ %s")
    a.settle(bob.jid)
    assert int(redis.cli("hlen", "a:tables")) == len(TABLES)
    s.stop()
    redis.stop()
    redis.start()                      # keeps a log of what was written
    s.start()
    b = connect(bob, server=s, presence="")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "\u202e \U0001f9a1 ' \\ %s"
    assert list(connect(alice, server=s).roster()) == ["carol@else.where"]


def test_a_table_that_needs_search_is_refused(redis, make_server):
    s = make_server(storage(redis.settings_for("a:"), ["vcard_person"]), start=False)
    s.config["host_types"]["people"]["plugins"]["vcard"] = {}
    with pytest.raises(AssertionError) as e:
        s.start()
    assert "vcard_person needs free text search, which backend redis" in str(e.value)


def roster_of(s, account, wanted):
    """Until it is so."""
    deadline = time.monotonic() + 30
    while True:
        p = s.ctl("roster", "list", account.jid, check=False)
        if p.returncode == 0 and ("friend" in p.stdout) == wanted:
            return
        assert time.monotonic() < deadline, p
        time.sleep(0.1)


@pytest.fixture
def forgetful(make_server):
    """A Redis that keeps only snapshots, and a server with an account that has a friend since the last."""
    with contextlib.closing(Redis(keeps=False)) as redis:
        s = make_server(storage(redis.settings_for("a:"), ["roster", "roster_version"]), start=False)
        s.http = s.add_http()
        a = s.start().account()
        s.ctl("roster", "add", a.jid, "earlier@else.where", "E")
        redis.cli("save")
        s.ctl("roster", "add", a.jid, "friend@else.where", "F")
        yield redis, s, a
        s.stop()


def crash(redis):
    redis.stop(redis.crashes)
    redis.start()


def reports_loss(s):
    return any("has lost data" in row["finding"] for row in s.command("check", local=True)["rows"])


def assert_down(s, account):
    assert s.ctl("roster", "list", account.jid, check=False).returncode == 1
    assert s.ctl("roster", "add", account.jid, "other@else.where", "O", check=False).returncode == 1
    assert reports_loss(s)


@pytest.mark.parametrize("lose", [crash, lambda redis: redis.cli("flushall")], ids=["snapshot", "emptied"])
def test_a_redis_that_has_lost_data_is_down_until_that_is_accepted(forgetful, lose):
    redis, s, a = forgetful
    lose(redis)
    assert_down(s, a)
    with Api(s.http) as api:
        until(lambda: not s.request("roster list", user=a.jid)["ok"] and
              api("GET", "/ready?storage=1")[0] == 503, s)
    assert s.ctl_json("storage", "accept-host") == [{"host": redis.path("socket")}]
    roster_of(s, a, False)
    s.ctl("roster", "add", a.jid, "friend@else.where", "F")
    assert not reports_loss(s) and redis.cli("hlen", "a:tables") == "2"
    roster_of(s.restart(), a, True)


def test_a_loss_while_the_server_is_stopped_delays_its_start(forgetful):
    redis, s, a = forgetful
    s.stop()
    crash(redis)
    s.start(wait=False).wait_log("it has lost data")
    dqlite.ctl(s, "storage", "accept-host")
    s.wait_ready()
    roster_of(s, a, False)


@pytest.mark.parametrize("source", ["redis", "meerkat"])
def test_a_restore_ends_the_refusal(forgetful, source):
    redis, s, a = forgetful
    s.ctl("backup", s.path("backup"))
    redis.cli("save")
    shutil.copy(redis.path("dump.rdb"), s.path("dump.rdb"))
    redis.cli("flushall")
    assert_down(s, a)
    if source == "redis":
        redis.stop(redis.crashes)
        shutil.copyfile(s.path("dump.rdb"), redis.path("dump.rdb"))
        redis.start()
    else:
        s.ctl("restore", "--force", s.path("backup"))
    roster_of(s, a, True)
    assert s.ctl_json("storage", "accept-host") == []


def test_a_server_that_has_not_seen_the_lost_writes_stops_too(forgetful, make_server):
    redis, s, a = forgetful
    crash(redis)
    assert_down(s, a)
    other = make_server(storage(redis.settings_for("a:"), ["roster", "roster_version"]), start=False)
    other.start(wait=False).wait_log("it has lost data")
    s.ctl("storage", "accept-host")
    roster_of(s, a, False)
    other.wait_ready()


def test_a_failover_to_a_replica_that_lags_is_no_outage(make_server):
    port, lock = Ports.take()
    with (lock, contextlib.closing(Redis("127.0.0.2", port, settings=["--repl-diskless-sync-delay", "0"]))
          as one, contextlib.closing(Redis("127.0.0.3", port)) as two):
        two.cli("replicaof", "127.0.0.2", str(port))
        s = make_server(storage({"host": "127.0.0.2,127.0.0.3", "port": port}, ["roster", "roster_version"]))
        a = s.account()
        until(lambda: two.cli("exists", "meerkat:writes") == "1" and
              int(re.search(r"uptime_in_seconds:(\d+)", two.cli("info", "server"))[1]) >= 3, two)
        two.cli("replicaof", "no", "one")
        s.ctl("roster", "add", a.jid, "friend@else.where", "F")
        one.stop(one.crashes)
        roster_of(s, a, False)
        assert "a failover of Redis has lost writes" in s.log()
        s.stop()


def test_the_new_master_is_used(make_server):
    port, lock = Ports.take()
    one = Redis("127.0.0.2", port)
    two = Redis("127.0.0.3", port, settings=["--replicaof", "127.0.0.2", str(port)])
    s = make_server(storage({"host": "127.0.0.3,127.0.0.2", "port": port},
                            ["roster", "roster_version"]))
    a = s.account()
    s.ctl("roster", "add", a.jid, "friend@else.where", "F")
    deadline = time.monotonic() + 30
    while two.cli("exists", "meerkat:proster") != "1":
        assert time.monotonic() < deadline, two.log()
        time.sleep(0.1)
    one.stop(one.crashes)
    two.cli("replicaof", "no", "one")
    roster_of(s, a, True)
    s.ctl("roster", "remove", a.jid, "friend@else.where")
    roster_of(s, a, False)
    s.stop()
    two.close()
    one.close()
    lock.close()


def until(condition, server):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, server.log()
        time.sleep(0.05)


def test_sentinel_tells_where_the_master_is(make_server):
    (first, second, port), locks = zip(*(Ports.take() for _ in range(3)))
    one = Redis("127.0.0.1", first, settings=["--repl-diskless-sync-delay", "0"])
    two = Redis("127.0.0.1", second, settings=["--replicaof", "127.0.0.1", str(first)])
    until(lambda: "master_link_status:up" in two.cli("info", "replication"), two)
    sentinel = Sentinel("chat", ("127.0.0.1", first), port, "watchful")
    # Nobody listens at the first address.
    settings = {"host": "127.0.0.2,127.0.0.1", "port": port, "sentinel_master": "chat",
                "sentinel_password": "watchful"}
    tables = ["roster", "roster_version"]
    for wrong, says in (({"sentinel_master": "other"}, "knows no master"),
                        ({"sentinel_password": "other"}, "WRONGPASS")):
        with pytest.raises(AssertionError, match=says):
            make_server(storage({**settings, **wrong}, tables), start=False).start()
    s = make_server(storage(settings, tables))
    a = s.account()
    s.ctl("roster", "add", a.jid, "friend@else.where", "F")
    until(lambda: two.cli("exists", "meerkat:proster") == "1", two)
    until(lambda: sentinel.cli("sentinel", "failover", "chat") == "OK", sentinel)
    until(lambda: str(second) in sentinel.cli("sentinel", "get-master-addr-by-name", "chat").split(),
          sentinel)
    one.stop(one.crashes)
    roster_of(s, a, True)
    s.ctl("roster", "remove", a.jid, "friend@else.where")
    roster_of(s, a, False)
    s.stop()
    for thing in (sentinel, two, one, *locks):
        thing.close()


@pytest.fixture
def watched(request):
    """A master, its replicas, and a Sentinel that knows them; and the backend's settings."""
    with contextlib.ExitStack() as stack:
        def port():
            number, lock = Ports.take()
            stack.callback(lock.close)
            return number

        def started(thing):
            return stack.enter_context(contextlib.closing(thing))
        first, at = port(), port()
        master = started(Redis("127.0.0.1", first, settings=["--repl-diskless-sync-delay", "0"]))
        replicas = [started(Redis("127.0.0.1", port(), settings=["--replicaof", "127.0.0.1", str(first)]))
                    for _ in range(request.param)]
        until(lambda: master.cli("info", "replication").count("state=online") == len(replicas), master)
        # A new replica gets no writes until it has acknowledged the first copy.
        master.cli("set", "other", "1")
        until(lambda: all(r.cli("get", "other") == "1" for r in replicas), master)
        sentinel = started(Sentinel("chat", ("127.0.0.1", first), at, "watchful"))
        until(lambda: sentinel.cli("sentinel", "replicas", "chat").count("master-link-status\nok") ==
              len(replicas), sentinel)
        yield master, replicas, sentinel, {"host": "127.0.0.1", "port": at, "sentinel_master": "chat",
                                           "sentinel_password": "watchful"}


def adds(client, contact):
    """Whether the server has acknowledged a new contact."""
    return client.iq("set", "<query xmlns='jabber:iq:roster'><item jid='%s'/></query>" % contact).get(
        "type") == "result"


@pytest.mark.parametrize("watched", [1, 2], indirect=True)
def test_a_planned_failover_loses_no_acknowledged_write(watched, make_server, connect):
    """Sentinel lets the old master take writes for ten more seconds, and then discards them."""
    master, replicas, sentinel, settings = watched
    s = make_server(storage(settings, ["roster", "roster_version"]))
    account = s.account()
    client, acknowledged, contacts = connect(account, server=s), [], ("c%d@else.where" % n
                                                                      for n in itertools.count())

    def add_one():
        contact = next(contacts)
        acknowledged.extend([contact] if adds(client, contact) else [])

    def has_switched():
        for _ in range(3):
            add_one()
        return "+promoted-slave" in sentinel.log()
    add_one()
    assert sentinel.cli("sentinel", "failover", "chat") == "OK"
    until(has_switched, sentinel)
    before = len(acknowledged)
    until(lambda: add_one() or len(acknowledged) == before + 3, s)
    s.stop(hang_up=True)
    master.stop(master.crashes)
    assert set(acknowledged) - set(connect(account, server=s.start()).roster()) == set()


@pytest.mark.parametrize("watched", [1], indirect=True)
def test_a_write_waits_for_a_replica_that_sentinel_could_promote(watched, make_server, connect):
    master, (replica,), sentinel, settings = watched
    s = make_server(storage({**settings, "timeout": "1s"}, ["roster", "roster_version"]))
    client = connect(s.account(), server=s)
    replica.freeze()
    assert not adds(client, "early@else.where")
    s.wait_log("a replica has not confirmed")
    replica.stop(replica.crashes)
    until(lambda: "disconnected" in sentinel.cli("sentinel", "replicas", "chat"), sentinel)
    until(lambda: adds(client, "alone@else.where"), s)
    sentinel.stop(sentinel.crashes)
    until(lambda: adds(client, "unwatched@else.where"), s)


def test_check_verifies_the_settings_of_redis(redis, make_server):
    safe = {"appendonly": "yes", "appendfsync": "always", "no-appendfsync-on-rewrite": "no",
            "maxmemory-policy": "volatile-lru"}
    redis.cli("config", "set", "appendfsync", "always")
    assert redis.cli("acl", "setuser", "chat", "on", ">secret", "~a:*", "+@all") == "OK"
    s = make_server(storage(redis.settings_for("a:", user="chat", password="secret")))
    assert re.fullmatch("ok: .*", findings(s, "redis"))
    unsafe = {"appendonly": "no", "appendfsync": "everysec", "no-appendfsync-on-rewrite": "yes"}
    for setting, value in unsafe.items():
        assert redis.cli("config", "set", setting, value) == "OK"
    assert re.findall(r"warning: has (\S+) (\S+),", findings(s, "redis")) == list(unsafe.items())
    # INFO shows two of them.
    redis.cli("acl", "setuser", "chat", "-config")
    assert re.findall(r"warning: has (\S+)", findings(s, "redis")) == ["appendonly"]
    redis.cli("config", "set", "maxmemory-policy", "allkeys-lru")
    assert re.fullmatch("error: .* maxmemory-policy allkeys-lru, .*", findings(s, "redis"))
    for setting, value in safe.items():
        assert redis.cli("config", "set", setting, value) == "OK"
    assert re.fullmatch("skipped: does not show appendfsync, no-appendfsync-on-rewrite", findings(s, "redis"))


def test_check_tries_every_host(redis, make_server):
    settings, absent = redis.settings_for("hosts:"), redis.path("absent")
    s = make_server(storage({**settings, "host": "%s , %s " % (absent, settings["host"])}))
    assert re.findall(r"its host (\S+) fails", findings(s, "redis")) == [absent]


@pytest.mark.parametrize("watched", [2], indirect=True)
def test_check_verifies_what_a_failover_needs(watched, make_server):
    master, replicas, sentinel, settings = watched
    s = make_server(storage(settings, ["roster", "roster_version"]))
    assert "min-replicas-to-write 0" in findings(s, "redis") and "Sentinel" not in findings(s, "redis")
    master.cli("config", "set", "min-replicas-to-write", "1")
    assert "min-replicas-to-write" not in findings(s, "redis")
    master.cli("config", "set", "min-replicas-to-write", "0")
    port, lock = Ports.take()
    address = sentinel.cli("sentinel", "get-master-addr-by-name", "chat").split()
    with lock, contextlib.closing(Sentinel("chat", address, port, "watchful")):
        until(lambda: "+sentinel" in sentinel.log(), sentinel)
        assert "only 1 of 2 Sentinels" in findings(s, "redis")
    for replica in replicas:
        replica.stop(replica.crashes)
    until(lambda: "no replica" in findings(s, "redis"), sentinel)


@pytest.mark.real_time("keeps Redis busy with a script")
def test_the_start_waits_for_a_busy_redis(redis, make_server):
    redis.cli("config", "set", "lua-time-limit", "1")
    with socket.socket(socket.AF_UNIX) as other:
        other.connect(redis.path("socket"))
        other.sendall(b'eval "local t = redis.call(\'time\')[1] + 60 '
                      b'while redis.call(\'time\')[1] + 0 < t do end" 0\r\n')
        until(lambda: "BUSY" in redis.cli("ping"), redis)
        s = make_server(storage(redis.settings_for("a:")), start=False).start(wait=False)
        s.wait_log("BUSY")
        redis.cli("script", "kill")
    s.wait_ready()
    s.account()


def test_the_start_does_not_wait_for_a_missing_permission(redis, make_server):
    assert redis.cli("acl", "setuser", "chat", "on", ">secret", "~a:*", "+@all", "-hset") == "OK"
    s = make_server(storage(redis.settings_for("a:", user="chat", password="secret")), start=False)
    with pytest.raises(AssertionError, match="ended with status"):
        s.start()


def test_a_full_redis_is_no_outage(redis, make_server, connect):
    s = make_server(storage(redis.settings_for("a:")))
    accounts = [s.account() for _ in range(8)]
    redis.cli("config", "set", "maxmemory", "1")
    for account in accounts:
        assert not adds(connect(account, server=s), "friend@else.where")
    assert "is full" in s.log() and "does not answer" not in s.log()
    redis.cli("config", "set", "maxmemory", "0")
    assert adds(connect(accounts[0], server=s), "friend@else.where")


def test_tls(make_server, connect, tmp_path):
    redis = RedisWithTls(tmp_path)
    settings = redis.settings_for("a:", host="localhost", port=redis.port, tls="verify",
                                  certificate=redis.certificate, private_key=redis.key)
    for wrong in {}, {"host": "127.0.0.1", "root_certificate": redis.certificate}:
        with pytest.raises(AssertionError, match="TLS: The certificate is NOT trusted"):
            make_server(storage({**settings, **wrong}))
    make_server(storage({**settings, "tls": "require", "prefix": "b:"})).account()
    s = make_server(storage({**settings, "root_certificate": redis.certificate}))
    alice, bob = connect(s.account(), server=s), s.account()
    redis.cli("client", "kill", "type", "normal")
    long = "several TLS records " * 3000
    alice.message(bob.jid, long)
    alice.settle(bob.jid)
    assert text(connect(bob, server=s, presence="").until(lambda e: name(e) == "message"), "body") == long
    redis.close()


def test_a_user_without_administrative_commands(redis, make_server):
    """Such a user may not call ROLE, INFO or CONFIG. A replica is recognized all the same."""
    replica = Redis(keeps=False, settings=["--replicaof", "127.0.0.1", "0"])
    for r in redis, replica:
        assert r.cli("acl", "setuser", "chat", "on", ">secret", "~a:*", "+@all", "-@admin", "-@dangerous",
                     "-role") == "OK"
    hosts = replica.path("socket") + "," + redis.path("socket")
    s = make_server(storage(redis.settings_for("a:", host=hosts, user="chat", password="secret")))
    s.account()
    assert int(redis.cli("hlen", "a:tables")) == len(TABLES)
    assert "Redis does not tell whether it evicts keys" in s.log()
    replica.close()


@pytest.mark.parametrize("hidden", ["-config", "-info"])
def test_a_redis_that_evicts_our_keys_is_refused(redis, make_server, hidden):
    assert redis.cli("acl", "setuser", "chat", "on", ">secret", "~a:*", "+@all", hidden) == "OK"
    s = make_server(storage(redis.settings_for("a:", user="chat", password="secret")), start=False)
    redis.cli("config", "set", "maxmemory-policy", "allkeys-lru")
    assert "maxmemory-policy allkeys-lru" in refusal(s)
    redis.cli("config", "set", "maxmemory-policy", "volatile-lru")
    s.start().account()


def test_a_damaged_key_of_one_user_is_no_outage(redis, make_server):
    s = make_server(storage(redis.settings_for("a:"), ["roster", "roster_version"]))
    a = s.account()
    s.ctl("roster", "add", a.jid, "friend@else.where", "F")
    damage = "for _, k in ipairs(redis.call('keys', 'a:[ro]roster:*')) do redis.call('set', k, 'x') end"
    redis.cli("eval", damage, "0")
    for _ in range(8):
        assert s.ctl("roster", "list", a.jid, check=False).returncode != 0
    assert "WRONGTYPE" in s.log() and "does not answer" not in s.log()


def test_an_evicted_key_does_not_stop_backups(redis, make_server):
    s = make_server(storage(redis.settings_for("a:")))
    for user in "alice", "bob":
        s.ctl("roster", "add", s.account(user).jid, "friend-of-%s@else.where" % user, "F")
    evict = "return redis.call('del', redis.call('keys', 'a:rroster:*alice*')[1])"
    assert redis.cli("eval", evict, "0") == "1"
    s.ctl("backup", s.path("backup"))
    with open(s.path("backup"), "rb") as f:
        assert b"friend-of-bob" in f.read()


def test_check_finds_a_changed_password(redis, make_server):
    redis.cli("acl", "setuser", "chat", "on", ">first", "~*", "+@all")
    s = make_server(storage(redis.settings_for("a:", user="chat", password="first")))
    redis.cli("acl", "setuser", "chat", "resetpass", ">second")
    assert "error: refuses new connections" in findings(s, "redis")


def test_a_new_password_in_the_same_file_is_used(redis, make_server, tmp_path):
    file = tmp_path / "password"
    file.write_text("first")
    redis.cli("acl", "setuser", "chat", "on", ">first", "~*", "+@all")
    s = make_server(storage(redis.settings_for("a:", user="chat", password={"file": str(file)})))
    redis.cli("acl", "setuser", "chat", "resetpass", ">second")
    file.write_text("second")
    redis.cli("client", "kill", "user", "chat")
    assert "refuses" not in findings(s, "redis")
    until(lambda: s.request("account register", jid="anna@" + s.domain, password="a long secret")["ok"], s)


def test_each_start_checks_the_settings_of_the_database(redis, make_server):
    def status():
        return [row["finding"] for row in s.ctl_json("check", "status") if row["check"] == "redis"]

    s = make_server(storage(redis.settings_for("a:")))
    s.wait_log("a health check has found a problem.*appendfsync everysec")
    until(lambda: any("appendfsync everysec" in finding for finding in status()), s)
    redis.cli("config", "set", "appendfsync", "always")
    s.config["check"] = {"interval": "100ms"}
    s.write_config()
    s.ctl("reload")
    until(lambda: not any("appendfsync" in finding for finding in status()), s)

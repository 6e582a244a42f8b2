"""Some tables in Redis, as storage.tables says. What any backend does is tested by storage/suite."""

import time

import pytest

from mk import name, text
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


def test_redis_forgets(make_server):
    """It is told, and all goes on with empty tables."""
    redis = Redis(keeps=False)
    s = make_server(storage(redis.settings_for("a:"), ["roster", "roster_version"]))
    a = s.account()
    s.ctl("roster", "add", a.jid, "friend@else.where", "F")
    roster_of(s, a, True)
    redis.stop(redis.crashes)
    redis.start()
    roster_of(s, a, False)
    s.wait_log("Redis has forgotten what it kept")
    s.ctl("roster", "add", a.jid, "friend@else.where", "F")
    roster_of(s, a, True)
    redis.close()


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


@pytest.mark.parametrize("policy, warns", [("allkeys-lru", 1), ("volatile-lru", 0)])
def test_a_policy_that_evicts_our_keys_is_logged_once(redis, make_server, policy, warns):
    redis.cli("config", "set", "maxmemory-policy", policy)
    s = make_server(storage(redis.settings_for("a:")))
    s.account()
    assert s.log().count("Redis evicts keys") == warns


def test_a_damaged_key_of_one_user_is_no_outage(redis, make_server):
    s = make_server(storage(redis.settings_for("a:"), ["roster", "roster_version"]))
    a = s.account()
    s.ctl("roster", "add", a.jid, "friend@else.where", "F")
    damage = "for _, k in ipairs(redis.call('keys', 'a:[ro]roster:*')) do redis.call('set', k, 'x') end"
    redis.cli("eval", damage, "0")
    for _ in range(8):
        assert s.ctl("roster", "list", a.jid, check=False).returncode != 0
    assert "WRONGTYPE" in s.log() and "does not answer" not in s.log()

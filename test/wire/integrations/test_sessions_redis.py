"""The plugin sessions-redis: sessions in MongooseIM's keys, on a real Redis."""

import json
import time

import pytest

from mk import name, text
from mk.nodes import Nodes, until_home, where
from mk.redis import Redis, RedisWithTls
from mk.server import Ports

# All sets of sessions at one moment, as one line of JSON.
DUMP = """local all = {}
for _, key in ipairs(redis.call('KEYS', ARGV[1] .. 's[23]:*')) do all[key] = redis.call('SMEMBERS', key) end
return cjson.encode(all)"""


@pytest.fixture
def redis():
    r = Redis(keeps=False)
    yield r
    r.close()


def config(redis, **settings):
    settings = {"host": redis.path("socket"), "timeout": "1m", "lease": "10m", **settings}
    return {"host_types": {"people": {"plugins": {"sessions-redis": settings}}}}


def change(server, **settings):
    server.config["host_types"]["people"]["plugins"]["sessions-redis"].update(settings)
    server.write_config()
    server.ctl("reload")


def until(read, wanted):
    deadline = time.monotonic() + 90
    while (got := read()) != wanted:
        assert time.monotonic() < deadline, (got, wanted)
        time.sleep(0.05)


def sets(redis, prefix=""):
    return {key: sorted((json.loads(m) for m in members), key=lambda m: m["resource"])
            for key, members in json.loads(redis.cli("eval", DUMP, "0", prefix)).items()}


def s2(client):
    return "s2:" + client.bare.replace("@", ":")


def s3(client):
    return "s3:%s:%s" % (client.bare.replace("@", ":"), client.resource)


def until_has(redis, *clients, prefix=""):
    """Until Redis has exactly these sessions, each once."""
    wanted = {}
    for c in sorted(clients, key=lambda c: c.resource):
        for key in s2(c), s3(c):
            wanted.setdefault(prefix + key, []).append(c.resource)
    until(lambda: {k: [m["resource"] for m in v] for k, v in sets(redis, prefix).items()}, wanted)


def values(redis, client, field):
    return [m[field] for m in sets(redis).get(s3(client), [])]


def metric(server, metric_name):
    return sum(int(line.split()[-1]) for line in server.ctl("metrics").stdout.splitlines()
               if line.startswith("meerkat_sessions_redis_" + metric_name))


def until_in_sync(server):
    until(lambda: metric(server, "in_sync"), 1)


def test_the_life_of_sessions(redis, make_server, connect, sm):
    s = make_server(config(redis, node="one"))
    until_in_sync(s)
    account = s.account()
    desk = connect(account, 'a:b "c" \\ /\u00e4', server=s)
    phone = sm(account, s).login("phone")
    until_has(redis, desk, phone)
    member, = sets(redis)[s3(desk)]
    assert (member["node"], member["priority"]) == ("one", None)
    assert abs(member["since"] / 1000 - time.time()) < 3600
    assert sorted(redis.cli("smembers", "n:one").split()) == [
        "s5:%s:%s:%s:%s" % (account.user, account.domain, c.resource.encode().hex(), member["epoch"])
        for c in (desk, phone)]

    for presence, priority in (("<presence/>", 0), ("<presence><priority>-5</priority></presence>", -5),
                               ("<presence type='unavailable'/>", None)):
        desk.send(presence)
        until(lambda: values(redis, desk, "priority"), [priority])

    # A session that waits to be resumed stays, and is the same one afterwards.
    phone.enable()
    before = sets(redis)[s3(phone)]
    phone.kill()
    desk.close()
    until_has(redis, phone)
    assert name(sm(account, s).authenticate().resume_of(phone)) == "resumed"
    other = connect(s.account(), server=s)
    until_has(redis, phone, other)
    assert sets(redis)[s3(phone)] == before

    # A login that takes over the resource replaces the member.
    again = connect(account, "phone", server=s, presence="<priority>7</priority>")
    until(lambda: values(redis, again, "priority"), [7])
    s.ctl("account", "unregister", account.jid)
    until_has(redis, other)
    assert (redis.cli("scard", "n:one"), metric(s, "snapshots_total")) == ("1", 1)

    s.stop()
    assert redis.cli("keys", "*") == ""


def test_clients_do_not_wait_for_redis_and_it_is_repaired(redis, make_server, connect):
    redis.stop()
    s = make_server(config(redis, max_queue=3))
    a, b = (connect(s.account(), server=s) for _ in range(2))
    s.wait_log("sessions can't be written to Redis")
    assert metric(s, "in_sync") == 0
    redis.start()
    until_has(redis, a, b)

    # It does not answer. One call is under way, and the queue behind it overflows.
    redis.freeze()
    try:
        account = s.account()
        more = []
        while metric(s, "overflows_total") == 0:
            more.append(connect(account, server=s, presence=""))
        b.close()
        a.message(more[0].jid, "no waiting")
        assert text(more[0].until(lambda e: name(e) == "message"), "body") == "no waiting"
    finally:
        redis.thaw()
    until_has(redis, a, *more)

    redis.cli("flushall")
    until_has(redis, a, *more)

    # It comes back with old data, which has sessions that have ended since.
    redis.cli("save")
    for c in more:
        c.close()
    until_has(redis, a)
    redis.stop(redis.crashes)
    redis.start()
    until_has(redis, a)
    until_in_sync(s)


def test_reload_and_upgrade_leave_no_gap(redis, make_server, connect):
    s = make_server(config(redis))
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    until_has(redis, a, b)
    for act in (lambda: change(s, max_queue=500)), (lambda: s.ctl("upgrade")):
        until_in_sync(s)
        before, = values(redis, a, "epoch")
        act()

        def epochs():
            now = sets(redis)
            assert set(now) == {s2(a), s3(a), s2(b), s3(b)}
            return {m["epoch"] == before for members in now.values() for m in members}
        until(epochs, {False})
    b.close()
    until_has(redis, a)

    change(s, prefix="x:")
    until_has(redis, a, prefix="x:")
    until_has(redis)


def test_a_lost_server_is_cleaned_up(redis, make_server, connect):
    """Two servers that are no cluster: the lease tells that one is gone. The last one leaves it to expiry."""
    one, two = (make_server(config(redis, node=n, lease="1s", expire="2s")) for n in ("one", "two"))
    a, b = connect(one.account(), server=one), connect(two.account(), server=two)
    until_has(redis, a, b)
    # Only a renewal gives this key an expiry again.
    redis.cli("persist", s2(b))
    until(lambda: int(redis.cli("pttl", s2(b))) > 0, True)
    change(one, expire=0)
    until(lambda: redis.cli("pttl", s2(a)), "-1")
    one.kill()
    until_has(redis, b)
    until(lambda: redis.cli("smembers", "meerkat-nodes"), "two")
    two.kill()
    until(lambda: redis.cli("keys", "*"), "")


def test_a_restart_after_a_crash_removes_the_old_sessions(redis, make_server, connect):
    s = make_server(config(redis))
    until_has(redis, connect(s.account(), server=s))
    s.restart(hard=True)
    until_has(redis, connect(s.account(), server=s))


def test_a_cluster(redis, connect, sm):
    nodes = Nodes(3, config(redis)).start()
    try:
        def client_at(node):
            account = next(a for a in iter(node.account, None) if where(node, a.jid) == node.name)
            return sm(account, node).login()
        a, b, c = (client_at(node) for node in nodes.servers)
        until_has(redis, a, b, c)
        assert [values(redis, x, "node") for x in (a, b, c)] == [["a"], ["b"], ["c"]]

        # The lease is ten minutes, so it is the cluster that tells of the loss.
        nodes[2].kill()
        until_has(redis, a, b)

        # A session that moves without its client gets the new node's name.
        b.enable()
        b.kill()
        nodes[1].ctl("cluster", "drain")
        until_home(nodes[0], b.bare, "a")
        until(lambda: values(redis, b, "node"), ["a"])
        until_has(redis, a, b)
    finally:
        nodes.close()


def test_tls_and_login(tmp_path, make_server, connect):
    redis = RedisWithTls(tmp_path)
    try:
        redis.cli("acl", "setuser", "chat", "on", ">rose", "~*", "+@all", "-@admin", "-@dangerous")
        s = make_server(config(
            redis, host="localhost", port=redis.port, tls="verify", root_certificate=redis.certificate,
            certificate=redis.certificate, private_key=redis.key, user="chat", password="thistle"))
        a = connect(s.account(), server=s)
        s.wait_log("WRONGPASS")
        change(s, password="rose")
        until_has(redis, a)
        assert "thistle" not in s.log()
    finally:
        redis.close()


def test_of_several_hosts_the_master_is_used(redis, make_server, connect):
    port, lock = Ports.take()
    second = Redis("127.0.0.1", port, keeps=False)
    try:
        redis.cli("replicaof", "127.0.0.1", str(port))
        s = make_server(config(redis, host=redis.path("socket") + "," + second.path("socket")))
        a = connect(s.account(), server=s)
        until_has(second, a)
        second.stop(second.crashes)
        redis.cli("replicaof", "no", "one")
        until_has(redis, a, connect(s.account(), server=s))
    finally:
        second.close()
        lock.close()

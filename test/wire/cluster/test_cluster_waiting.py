"""A server that waits says why; a node with a bad disk, a drain of all nodes, and rows that come late."""

import contextlib
import shutil
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from mk import certs, database, name, sim, text
from mk.http import Http
from mk.nodes import Nodes, until_home, where

pytestmark = pytest.mark.simulated(only=True)


def until(test, seconds=60):
    deadline = time.monotonic() + seconds
    while not test():
        assert time.monotonic() < deadline
        time.sleep(0.5)


def get(server, path, **fields):
    with Http(server.http) as h:
        a = h.get(path, **fields)
    return a.status, a.body.decode()


def is_ready(server):
    try:
        return get(server, "/ready")[0] == 200
    except ConnectionError:
        return False


def hear(server, *parts):
    """Until the service manager gets a message with these parts."""
    server.ready_socket.settimeout(30)
    for _ in range(40):
        state = server.ready_socket.recv(4096).decode()
        if all(part in state for part in parts):
            return
    pytest.fail(state)


def errors(server):
    rows = server.command("check", local=True)["rows"]
    return " ".join(r["finding"] for r in rows if r["status"] == "error")


def assert_says(server, reason, detail):
    for path, status in ("/health", 200), ("/ready", 503):
        own, public = get(server, path), get(server, path, X_Forwarded_For="192.0.2.1")
        assert own[0] == public[0] == status
        assert detail in own[1] and detail not in public[1] and reason in public[1]
    assert 'meerkat_waiting{reason="%s"} 1' % reason in get(server, "/metrics")[1]
    assert get(server, "/metrics", X_Forwarded_For="192.0.2.1")[0] == 403
    assert detail in errors(server)
    assert detail in str(server.request("status"))
    assert reason != "storage" or not server.request("status")["ok"]
    assert detail in server.request("account count")["error"]


def behind_proxy(stack, server, db, schema):
    server.proxy = stack.enter_context(contextlib.closing(database.Proxy(db)))
    server.config["storage"] = {"default": "pgsql", "backends": {"pgsql": {
        "threads": 2, **db.settings_for(schema, host=server.proxy.host)}}}
    server.http = server.add_http()
    return server


def cut_database(server):
    server.proxy.refuse = True
    server.proxy.cut()


@pytest.fixture
def single(make_server):
    with contextlib.ExitStack() as stack:
        s = behind_proxy(stack, make_server(start=False), database.shared("pgsql"), "waiting")
        yield s
        s.stop()


@pytest.fixture
def cluster():
    def make(count, detector=False, **plugins):
        nodes = Nodes(count, {"host_types": {"people": {"plugins": plugins}}}, db=database.shared("pgsql"),
                      detector=detector)
        for s in nodes:
            behind_proxy(stack, s, nodes.db, nodes.schema)
        stack.callback(nodes.close)
        for s in nodes:
            stack.callback(sim.repair_disk, s.path("data"))
        nodes.start().agree()
        return nodes

    with contextlib.ExitStack() as stack:
        yield make


def login(sm, server, account=None):
    c = sm(account or server.account(), server=server).login(presence="")
    c.enable()
    return c


def next_body(c):
    return text(c.until(lambda e: name(e) == "message"), "body")


def test_a_server_without_its_database_says_so(single, connect):
    s = single
    secure = s.add_http(tls="direct", xmpp=True)
    cut_database(s)
    hear(s.start(wait=False), "READY=1", "STATUS=Waiting for storage", s.proxy.host)
    assert_says(s, "storage", s.proxy.host)
    assert s.ctl("check", check=False).returncode == 1
    with Http(secure, s.cafile, s.domain) as h:
        assert h.get("/health").status == 200
        assert h.get("/").status == 503
    assert get(s, "/metrics", X_Forwarded_For="192.0.2.1", Authorization="Bearer unknown")[0] in (401, 503)
    s.proxy.refuse = False
    s.wait_ready()
    assert get(s, "/health") == (200, "alive\n") and get(s, "/ready") == (200, "ready\n")
    assert 'meerkat_waiting{reason="storage"} 0' in get(s, "/metrics")[1]
    connect(s.account(), server=s).ping()


def test_a_node_without_its_database_answers_with_the_certificate_of_another(cluster):
    one, two = cluster(2)
    # Either of their first certificates may win, but one that is installed later beats both.
    certs.make(one.certs, one.domain)
    one.ctl("certificate", "reload")
    time.sleep(2)
    two.stop()
    shutil.rmtree(two.certs)
    secure = two.add_http(tls="direct")
    two.start()
    until(lambda: is_ready(two))
    two.stop()
    cut_database(two)
    hear(two.start(wait=False), "READY=1", "STATUS=Waiting for storage")
    with Http(secure, one.cafile, one.domain) as h:
        assert h.get("/health").status == 200
    two.proxy.refuse = False
    two.wait_ready()
    with Http(secure, one.cafile, one.domain) as h:
        assert h.get("/ready").status == 200


def test_a_server_that_waits_obeys_the_command_to_stop(single):
    cut_database(single)
    hear(single.start(wait=False), "READY=1")
    single.ctl("stop")
    assert single.process.wait(10) == 0


def test_a_start_that_hangs_in_one_call_says_so(make_server):
    s = make_server({"storage": {"default": "sqlite", "backends": {"sqlite": {}}}}, start=False)
    s.http = s.add_http()
    sim.break_disk(s.path("data", "meerkat.db-wal"), sim.Disk.HANGS)
    try:
        hear(s.start(wait=False), "EXTEND_TIMEOUT_USEC", "connects to storage")
        assert_says(s, "start", "connects to storage")
        assert not s.request("status")["ok"]
    finally:
        sim.repair_disk(s.path("data"))
    s.wait_ready()
    assert is_ready(s)


@pytest.mark.parametrize("by", [signal.SIGTERM, signal.SIGINT, "command"])
def test_a_start_that_hangs_in_one_call_can_be_stopped(make_server, connect, by):
    s = make_server({"storage": {"default": "sqlite", "backends": {"sqlite": {}}}}, start=False)
    sim.break_disk(s.path("data", "meerkat.db-wal"), sim.Disk.HANGS)
    try:
        hear(s.start(wait=False), "EXTEND_TIMEOUT_USEC", "connects to storage")
        if by == "command":
            s.ctl("stop")
        else:
            s.process.send_signal(by)
        assert s.process.wait(5) == 0
    finally:
        sim.repair_disk(s.path("data"))
    connect(s.start().account(), server=s).ping()


def test_a_node_without_a_lease_names_the_missing_nodes(cluster):
    a, b, c = cluster(3, detector=True)
    b.kill()
    c.kill()
    hear(a, "STATUS=Not ready", "can't reach")
    time.sleep(3)
    assert_says(a, "lease", "can't reach")
    a.kill()
    a.start()
    assert_says(a, "lease", "can't reach")
    assert "b, c" in errors(a) or "c, b" in errors(a)

    a.kill()
    cut_database(a)
    hear(a.start(wait=False), "READY=1")
    assert "waiting for storage" in a.ctl("cluster", "status").stdout
    assert "needs its database first" in a.ctl("cluster", "takeover").stdout
    a.proxy.refuse = False
    a.wait_log("server is ready", 20)
    assert is_ready(a)


@pytest.mark.parametrize("fault", [sim.Disk.HANGS, pytest.param(sim.Disk.ERRORS, marks=pytest.mark.heavy)])
def test_a_node_with_a_bad_disk_hands_its_users_over_until_the_repair(cluster, sm, fault):
    a, b = nodes = cluster(2)
    anna, ben = login(sm, b), login(sm, a)
    sim.break_disk(b.path("data"), fault)
    anna.message(ben.bare, "from the bad node")
    anna.request()
    assert next_body(ben) == "from the bad node"
    ben.message(anna.bare, "to the bad node")
    until(lambda: not is_ready(b), 30)
    assert "can't be synced" in errors(b) and "journal" in b.command("status")["rows"][0]["not_ready"]
    until_home(a, anna.bare, "a")
    ben.h(at_least=1)
    ben.message(anna.bare, "after")
    back = sm(anna.account, server=a).authenticate()
    assert name(back.resume_of(anna)) == "resumed"
    assert [next_body(back), next_body(back)] == ["to the bad node", "after"]
    ben.h(at_least=2)

    sim.repair_disk(b.path("data"))
    until(lambda: is_ready(b))
    nodes.agree()
    carl = login(sm, b)
    carl.message(ben.bare, "repaired")
    carl.h(at_least=1)
    assert where(a, carl.bare) == "b" and "synced" not in errors(b)


def test_a_node_with_a_bad_disk_stays_ready_unless_another_is_healthy(cluster, sm):
    a, b = cluster(2)
    anna = login(sm, b)
    for s in a, b:                     # the journal of a is idle, and notices nothing
        sim.break_disk(s.path("data"), sim.Disk.HANGS)
    anna.message(anna.jid, "note")
    anna.request()
    time.sleep(30)
    assert is_ready(b) and "can't be synced" in errors(b)
    assert float(get(b, "/metrics")[1].split("\nmeerkat_journal_stalled_seconds ")[1].split()[0]) > 25
    sim.repair_disk(a.path("data"))
    until(lambda: not is_ready(b), 15)
    until_home(a, anna.bare, "a")
    a.stop()
    until(lambda: is_ready(b), 15)


@pytest.mark.parametrize("at_once", [True, pytest.param(False, marks=pytest.mark.heavy)])
def test_a_drain_of_all_nodes_leaves_the_messages_in_the_database(cluster, sm, at_once):
    nodes = cluster(3, muc={})
    clients = [login(sm, s) for s in nodes]
    clients[0].send("<presence to='room@conference.%s/me'><x xmlns='http://jabber.org/protocol/muc'/>"
                    "</presence>" % nodes[0].domain)
    clients[0].until(lambda e: e.get("type") == "groupchat")
    for c in clients:
        c.answers = False
    for k, c in enumerate(clients):
        before = c.h()
        c.message(clients[k - 1].bare, "waits")
        c.h(at_least=before + 1)
    if at_once:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda s: s.command("cluster drain", wait=15), nodes))
        for s in nodes:
            s.process.send_signal(signal.SIGTERM)
    for s in nodes:
        if not at_once:
            s.command("cluster drain", wait=15, force=True)
        s.stop(20)
    new = nodes.add()
    new.config["storage"] = nodes[0].config["storage"]
    new.start()
    for c in clients:
        again = sm(c.account, server=new).login()
        again.send("<presence/>")
        assert next_body(again) == "waits"


@pytest.mark.parametrize("mam", [{}, pytest.param(None, marks=pytest.mark.heavy)], ids=["mam", "offline"])
def test_a_message_that_is_stored_after_the_login_is_delivered(cluster, sm, mam):
    a, b = cluster(2, mam=mam)
    ben = next(x for x in (a.account() for _ in range(50)) if where(a, x.jid) == "b")
    anna = login(sm, a)
    anna.message(ben.jid, "early")
    time.sleep(2)
    cut_database(b)
    anna.message(ben.jid, "late")
    anna.h(at_least=2)
    time.sleep(6)
    c = sm(ben, server=a).login()
    c.send("<presence/>")
    assert next_body(c) == "early"
    time.sleep(2)
    b.proxy.refuse = False
    assert next_body(c) == "late"
    time.sleep(3)
    anna.message(ben.jid, "once")
    assert next_body(c) == "once"


def account_at(server, node):
    return next(x for x in (server.account() for _ in range(50)) if where(server, x.jid) == node)


def bodies(c, seconds=3):
    """All that come in this time. They are acknowledged."""
    time.sleep(seconds)
    got = [text(e, "body") for e in c.settle(c.bare) if text(e, "body")]
    c.ack()
    return got


@contextlib.contextmanager
def statements_held(server, containing=b""):
    is_released = threading.Event()
    server.proxy.when_sent = lambda data: containing in data and is_released.wait(60)
    try:
        yield
    finally:
        is_released.set()


def come_online(sm, server, account):
    c = sm(account, server=server).login()
    c.enable()
    c.send("<presence/>")
    return c


def assert_nothing_waits(sm, c, server):
    c.close()
    assert bodies(come_online(sm, server, c.account)) == []


@pytest.mark.parametrize("cursor_moves", ["before the write", "after the write"])
def test_a_slow_write_is_delivered_although_a_later_message_has_passed_it(cluster, sm, cursor_moves):
    a, b = cluster(2, mam={})
    ben, anna = account_at(a, "b"), login(sm, a)
    anna.message(ben.jid, "early")
    time.sleep(2)
    with contextlib.ExitStack() as reader, statements_held(b, b"slow words"):
        anna.message(ben.jid, "slow words")
        time.sleep(0.6)
        threading.Timer(1, anna.message, (ben.jid, "later")).start()
        c = sm(ben, server=a).login()
        c.enable()
        if cursor_moves == "after the write":          # a delivery first waits for the journal
            sim.break_disk(a.path("data"), sim.Disk.HANGS)
            reader.callback(sim.repair_disk, a.path("data"))
            reader.callback(time.sleep, 0.5)
        c.send("<presence/>")
        assert [next_body(c), next_body(c)] == ["early", "later"]
        time.sleep(0.3)
    assert bodies(c) == ["slow words"]
    assert_nothing_waits(sm, c, a)


@pytest.mark.parametrize("plugin", ["sm", "offline"])
def test_a_slow_write_behind_a_slow_client_is_delivered_and_blocks_no_reload(cluster, sm, plugin):
    a, b = cluster(2, mam={}, sm={"max_unacked": 10})
    ben, anna = account_at(a, "b"), login(sm, a)
    later, got = [str(k) for k in range(90)], []
    anna.message(ben.jid, "early")
    time.sleep(2)
    with statements_held(b, b"slow words"):
        anna.message(ben.jid, "slow words")
        time.sleep(0.6)
        c = sm(ben, server=a).login()
        c.enable()
        for body in later:
            anna.message(ben.jid, body)
        time.sleep(0.3)
        c.send("<presence/>")
        for _ in range(16):            # into the second page, so that the cursor has passed the slow one
            got += bodies(c, 0.3)
    assert 64 < len(got) < 85
    time.sleep(1)
    a.ctl("plugin", "reload", plugin)
    got += [body for _ in range(10) for body in bodies(c, 0.5)]
    got.remove("slow words")
    assert got == ["early", *later]
    assert_nothing_waits(sm, c, a)


@pytest.mark.parametrize("mam", [{}, None], ids=["mam", "offline"])
def test_a_message_that_has_waited_in_a_lookup_is_delivered(cluster, sm, mam):
    """Its write is quick, but begins after the login."""
    a, b = cluster(2, mam=mam)
    ben, anna = account_at(a, "b"), login(sm, a)
    with statements_held(b):
        anna.message(ben.jid, "late")
        time.sleep(0.2)
        c = come_online(sm, a, ben)
        assert bodies(c, 0.5) == []
    assert bodies(c) == ["late"]
    assert_nothing_waits(sm, c, a)


def test_a_message_whose_archiving_is_decided_late_is_delivered(cluster, sm):
    a, b = nodes = cluster(2, mam={})
    ben, anna = account_at(a, "b"), login(sm, a)
    with nodes.db.locked(nodes.schema, "archive_prefs"):
        anna.message(ben.jid, "late")
        time.sleep(15)
        c = come_online(sm, a, ben)
        assert bodies(c, 10) == []
    assert bodies(c, 10) == ["late"]
    assert_nothing_waits(sm, c, a)


def test_a_new_session_waits_for_one_write_of_what_the_old_one_left(cluster, sm):
    a, _ = cluster(2, mam=None)
    ben, anna = account_at(a, "a"), login(sm, a)
    old = sm(ben, server=a).login("phone", presence="")
    old.enable()
    old.answers = False
    anna.message(old.jid, "left words")
    assert next_body(old) == "left words"
    with statements_held(a, b"left words"):
        new, began = sm(ben, server=a), time.monotonic()
        new.login("phone")
        new.ping()
        assert time.monotonic() - began < 15
    new.enable()
    new.send("<presence/>")
    assert bodies(new, 10) == ["left words"]


@pytest.mark.parametrize("after_login", [0.05, 0.8])
def test_a_late_write_is_delivered_although_its_node_crashes_right_after_it(cluster, sm, after_login):
    a, b = cluster(2, detector=True, mam={})
    ben, anna = account_at(a, "b"), login(sm, a)
    with statements_held(b, b"slow words"):
        anna.message(ben.jid, "slow words")
        time.sleep(0.6)
        c = come_online(sm, a, ben)
        assert bodies(c, after_login) == []
    time.sleep(0.1)
    b.kill()
    assert bodies(c, 8) == ["slow words"]


@pytest.mark.parametrize("stored", ["before", "never"])
def test_a_crash_in_a_drain_for_a_bad_disk_loses_nothing_that_the_journal_has_refused(cluster, sm, stored):
    """Such a message has no replica, so offline storage or the sender's node must keep it."""
    a, b = cluster(2, detector=True, mam={}, inbox=None, events=None, push=None)
    anna, ben = login(sm, a), sm(a.account(), server=b).login()
    ben.enable()
    ben.answers = False
    anna.message(ben.bare, "0")
    time.sleep(1)
    sim.break_disk(b.path("data"), sim.Disk.ERRORS)
    for k in range(1, 10):
        anna.message(ben.bare, str(k))
        time.sleep(1)
    if stored == "before":
        ben.send("<presence/>")
    else:
        cut_database(b)
        anna.message(ben.bare, "10")
    b.wait_log("hands its users to other nodes")
    time.sleep(0.75)
    b.kill()
    time.sleep(5)
    again = sm(ben.account, server=a).login(resource=ben.jid.split("/")[1])
    again.enable()
    again.send("<presence/>")
    assert sorted(map(int, bodies(again))) == list(range(10 if stored == "before" else 11))


def test_a_node_without_its_database_keeps_unarchived_messages_up_to_the_limit(cluster, sm):
    a, b = cluster(2, mam=None, offline={"max_messages": 2})
    ben, anna = account_at(a, "b"), login(sm, a)
    time.sleep(3)
    cut_database(b)
    for body in "123":
        anna.message(ben.jid, body, id_=body)
    assert anna.until(lambda e: e.get("type") == "error").get("id") == "3"
    c = come_online(sm, a, ben)
    b.proxy.refuse = False
    assert bodies(c, 8) == ["1", "2"]


def test_only_the_first_reader_waits_for_rows_that_hang(cluster, sm):
    a, = cluster(1, mam={})
    anna, ben = login(sm, a), login(sm, a)

    def ask_archive():
        began = time.monotonic()
        ben.send("<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'/></iq>")
        return ben.answer("q").get("type"), time.monotonic() - began < 2
    with statements_held(a, b"slow words"):
        anna.message(ben.jid, "slow words")
        assert next_body(ben) == "slow words"
        assert [ask_archive(), ask_archive()] == [("error", False), ("error", True)]
    until(lambda: ask_archive() == ("result", True))


@pytest.mark.parametrize("table", ["cluster_node", "tombstone", "erasure_missed"])
def test_a_node_that_restarts_itself_outlasts_a_loss_of_the_database(cluster, sm, table):
    nodes = cluster(3)
    s, is_starting = nodes[2], threading.Event()

    def cut_once(data):
        if b"pg_catalog" in data:
            is_starting.set()
        if not is_starting.is_set() or ('FROM "%s"' % table).encode() not in data:
            return None
        s.proxy.when_sent = lambda data: None
        cut_database(s)
        threading.Timer(5, setattr, (s.proxy, "refuse", False)).start()
        return "cut before"
    with nodes.lost(s):
        s.proxy.when_sent = cut_once
    assert "storage was lost during the start" in s.log()
    anna = login(sm, s)
    anna.message(anna.jid, "served")
    assert next_body(anna) == "served"

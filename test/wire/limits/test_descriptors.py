"""The budget of file descriptors: the largest consumer gives way, and the reserve stays free."""

import contextlib
import os
import resource
import signal
import socket
import time

import pytest

from mk import component
from mk.api import basic
from mk.bosh import BoshClient
from mk.client import Client, StreamClosed
from mk.http import Http
from mk.inbox import until
from mk.process import cpu_of_tree
from support.upload import get, slot, upload, with_upload

ROOM = 96                              # descriptors beyond those of the idle server
FLOOD = ROOM + 16


def limit(s):
    resource.prlimit(s.pid, resource.RLIMIT_NOFILE, (s.descriptors() + ROOM,) * 2)


@pytest.fixture(scope="module")
def tight():
    s = with_upload()
    s.config["limits"].update(preauth_per_address=0, auth_timeout="10m")
    s.config["host_types"]["people"]["plugins"]["bosh"] = {}
    s.bosh_port = s.add_http(unsafe_plain_without_tls=True)
    s.shared_port = s.add_http(tls="direct", xmpp=True)
    s.proxied_port = s.add_http(trusted_proxies=["127.0.0.1"], trusted=["127.0.0.0/8"])
    component.listen(s)
    with contextlib.closing(s.start()):
        limit(s)
        yield s


@pytest.fixture
def keep(tight):
    """Keeps a socket open until the test ends."""
    with contextlib.ExitStack() as stack:
        yield stack.enter_context
    until(lambda: usage(tight)["total", "connections"] == 0)


def usage(s):
    return {(r["kind"], r["name"]): r["descriptors"] for r in s.ctl_json("descriptors")}


def ask(h, who, headers=""):
    body = '{"query": "{ __typename }"}'
    h.send("POST /api/graphql HTTP/1.1\r\nHost: meerkat.test\r\nAuthorization: %s\r\nContent-Length: %d\r\n"
           "Content-Type: application/json\r\n%s\r\n%s"
           % (basic(who.jid, who.password), len(body), headers, body))


def authenticated(s, who, keep):
    c = Client(s, who)
    c.connect(s.port_plain)
    keep(c.sock)
    c.open()
    c.plain()
    return c


def session(s, who, keep):
    c = authenticated(s, who, keep)
    c.bind()
    return c


def assert_has_given_way(s, keep, kind, name):
    s.wait_log("large consumer loses connections.* kind=%s name=%s " % (kind, name))
    clients = [session(s, s.account(), keep) for _ in range(3)]
    assert get(s, upload(s, clients[0], b"hello")).body == b"hello"
    assert 0 < usage(s)[kind, name] < ROOM


def test_idle_http_connections_of_an_account_give_way(tight, keep):
    greedy, modest = tight.account(), tight.account()
    phone, few = session(tight, greedy, keep), [keep(Http(tight.http)) for _ in range(11)]

    def use_few():
        for h in few:
            ask(h, modest)
            assert h.answer().status == 200

    use_few()
    for _ in range(FLOOD):
        h = keep(Http(tight.http))
        ask(h, greedy)
        h.more()
    assert_has_given_way(tight, keep, "account", greedy.jid)
    use_few()
    phone.ping()


def test_logins_that_never_bind_give_way(tight, keep):
    greedy = tight.account()
    for _ in range(FLOOD):
        with contextlib.suppress(StreamClosed, ConnectionError):
            authenticated(tight, greedy, keep)
    assert_has_given_way(tight, keep, "account", greedy.jid)


@pytest.mark.parametrize("k, port", list(enumerate(["port", "http", "shared_port", "component_port"])))
def test_silent_visitors_give_way(tight, keep, k, port):
    source = "127.0.0.%d" % (10 + k)
    for _ in range(FLOOD):
        keep(Http(getattr(tight, port), source=source))
    assert_has_given_way(tight, keep, "address", source)


def test_stalled_uploads_give_way_with_their_files(tight, keep):
    c = session(tight, tight.account(), keep)
    for _ in range(FLOOD // 2):
        path = slot(c)[0]
        keep(Http(tight.http, source="127.0.0.9")).send(
            "PUT %s HTTP/1.1\r\nHost: meerkat.test\r\nContent-Type: image/png\r\nContent-Length: 5\r\n\r\nx"
            % path)
    assert_has_given_way(tight, keep, "address", "127.0.0.9")


def test_bosh_connections_count_for_their_account(tight):
    with BoshClient(tight, tight.account()) as c:
        c.login().ping()
        assert usage(tight)["account", c.account.jid] > 0


def test_a_pooled_connection_of_a_proxy_does_not_stay_with_its_last_user(tight, keep):
    h = keep(Http(tight.proxied_port))
    ask(h, tight.account(), "X-Forwarded-For: 127.0.0.7\r\nX-Forwarded-Proto: https\r\n")
    assert h.answer().status == 200
    assert [k for k in usage(tight) if k[0] != "total"] == [("address", "127.0.0.1")]


def test_a_node_full_of_sessions_refuses_clients_and_keeps_its_reserve(tight, keep):
    accounts, clients = [tight.account() for _ in range(12)], []
    with pytest.raises((StreamClosed, ConnectionError)):
        for k in range(FLOOD):
            clients.append(session(tight, accounts[k % 12], keep))
    now = usage(tight)
    assert now["sessions", ""] == len(clients) and now["total", "free"] == 0 < now["total", "reserved"]
    tight.account()
    for c in clients:
        c.ping()


@pytest.mark.parametrize("kind, backlog", [("outgoing", 2 * FLOOD), ("connecting", 0)])
def test_connections_to_silent_servers_give_way(network, connect, kind, backlog):
    s, domains = network.server("a.test", connect_timeout="10m"), ["d%d.test" % k for k in range(FLOOD)]
    with socket.create_server(("127.0.0.1", 0), backlog=backlog) as silent:
        for d in domains:
            network.know(s, d, "127.0.0.1:%d" % silent.getsockname()[1])
        network.start()
        c = connect(s.account(), server=s)
        limit(s)
        for d in domains:
            c.message("nobody@" + d, "Hello")
        s.wait_log("large consumer loses connections.* kind=" + kind)
        connect(s.account(), server=s).ping()


def test_a_limit_below_the_open_descriptors_does_not_stop_the_server(make_server, connect):
    """poll(2) then fails, as it may when the kernel lacks memory."""
    s = make_server()
    c = connect(s.account(), server=s)
    before = resource.prlimit(s.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(s.pid, resource.RLIMIT_NOFILE, (1, before[1]))
    os.kill(s.pid, signal.SIGHUP)
    s.wait_log("the main thread can't wait for events|server has stopped")
    c.ping()
    resource.prlimit(s.pid, resource.RLIMIT_NOFILE, before)
    s.ctl("reload")
    assert s.log().count("the main thread can't wait for events") == 1


@pytest.mark.real_time
def test_no_thread_spins_while_poll_fails(make_server, connect):
    s = make_server()
    c, absent = connect(s.account(), server=s), s.account()
    c.message(absent.jid, "starts the thread that calls the web hook")
    time.sleep(1)
    with socket.socket(socket.AF_UNIX) as ctl:
        before = resource.prlimit(s.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(s.pid, resource.RLIMIT_NOFILE, (1, before[1]))
        ctl.connect(s.path("ctl"))
        c.message(absent.jid, "wakes it")
        cpu = cpu_of_tree(s.pid)
        time.sleep(3)
        cpu = cpu_of_tree(s.pid) - cpu
    resource.prlimit(s.pid, resource.RLIMIT_NOFILE, before)
    assert cpu < 0.5

"""The node's memory budget: limits.memory and limits.backlog_total (docs/install/memory.md)."""

import contextlib
import re
import time

import pytest

import mk
from mk.api import Api, basic
from mk.client import StreamError
from mk.component import Component, listen
from mk.graphql import GraphQL
from mk.sm import SmClient
from mk.ws import WsClient
from support import slow_readers
from support.slow_readers import ARCHIVE, TYPES, SlowReader, ask_graphql, log_in, memory_uses

MB = 1 << 20
LARGE = "x" * 100000
needs_real_sizes = pytest.mark.skipif(mk.server.is_sanitized(mk.server.BUILD),
                                      reason="a sanitizer changes the size of the process")


@pytest.fixture(scope="module")
def shared():
    server = mk.Server({"limits": {"account_share": 0, "preauth_per_address": 0},
                        "host_types": {"people": {"plugins": {"component": {"secret": "shared"}}}}})
    listen(server)
    slow_readers.prepare(server)
    yield server.start()
    server.close()


@pytest.fixture
def limited(shared):
    """Sets limits by a reload. After the test, all that was charged for its clients must be released."""
    def set_limits(**limits):
        shared.config["limits"] |= {"memory": "1GB", "backlog_total": "512MB", "preauth_total": 0, **limits}
        shared.write_config()
        shared.command("reload")
        return shared
    yield set_limits
    until(lambda: not any(memory_uses(shared)[use] for use in ("queues", "output", "logins", "sockets")))


def until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.25)


def flood(server, to, count, **kw):
    """Sends large messages, which the server has acknowledged on return."""
    with log_in(server, server.account(), "tcp+sm") as sender:
        ids = [sender.message(to.jid, LARGE, **kw) for _ in range(count)]
        assert sender.h(at_least=count) == count
        assert [e for e in sender.settle(to.jid) if e.get("type") == "error"] == []
        sender.close()
    return ids


def waiting(server):
    uses = memory_uses(server)
    return uses["queues"] + uses["output"]


def metric(server, name):
    return int(re.search(r"(?m)^%s (\d+)" % re.escape(name), server.ctl("metrics").stdout)[1])


def test_the_command_and_the_metrics_tell_the_uses(limited):
    s = limited(memory="3GB")
    with s.client() as visitor:
        visitor.connect(s.port_plain).open()
        uses = memory_uses(s)
        assert uses["logins"] == metric(s, 'meerkat_memory_charged_bytes{use="logins"}') > 0
    assert uses.pop("limit") == metric(s, "meerkat_memory_limit_bytes") == 3 << 30
    assert uses.pop("total") == sum(uses.values())


@pytest.mark.parametrize("kind", ["tcp", "tcp+sm", "unacknowledging", "websocket", "bosh"])
def test_messages_beyond_the_total_wait_in_storage(limited, kind):
    s = limited(backlog_total="1MB")
    reader = SlowReader(s, kind)
    ids = flood(s, reader.account, 45)
    assert MB < waiting(s) < 3 * MB
    assert reader.catch_up(len(ids)) == ids
    reader.close()


def test_acknowledged_messages_survive_a_crash_while_memory_is_full():
    s = mk.Server({"limits": {"account_share": 0, "memory": "8MB"}})
    slow_readers.prepare(s)
    with contextlib.closing(s.start()):
        connected, detached = readers = [SlowReader(s, "tcp+sm") for _ in range(2)]
        detached.close()
        sent = [flood(s, reader.account, 20) for reader in readers]
        s.kill()
        s.start()
        for reader, ids in zip(readers, sent):
            assert reader.catch_up(len(ids)) == ids
        connected.close()


def test_the_queue_of_a_component_counts_for_the_total(limited):
    s = limited(backlog_total="1MB")
    gateway = Component(s, s.component_port, "gateway." + s.domain).login("shared", rcvbuf=65536)
    with log_in(s, s.account()) as sender:
        for _ in range(45):
            sender.message(gateway.domain, LARGE)
        assert "resource-constraint" in mk.to_str(sender.expect("message", type="error"))
        assert MB < waiting(s) < 4 * MB
    gateway.kill()


def test_an_inactive_client_gets_what_exceeds_the_total(limited):
    s = limited(backlog_total="1MB")
    with log_in(s, s.account()) as phone, log_in(s, s.account()) as sender:
        phone.send("<inactive xmlns='urn:xmpp:csi:0'/>")
        phone.ping()
        for k in range(30):
            sender.send(f"<message to='{phone.jid}' id='{k}' type='headline'><event "
                        f"xmlns='http://jabber.org/protocol/pubsub#event'>{LARGE}</event></message>")
            if k == 0:
                until(lambda: waiting(s) > len(LARGE))
        phone.expect("message", id="0")


def test_a_stanza_in_several_queues_is_charged_once(limited):
    s = limited()
    account = s.account()
    clients = [log_in(s, account, "tcp+sm").available() for _ in range(4)]
    flood(s, account, 1, type_="headline")
    assert len(LARGE) < memory_uses(s)["queues"] < 3 * len(LARGE)
    for c in clients:
        c.close()


def test_unread_answers_stop_long_answers_but_not_short_ones(limited):
    s = limited(backlog_total="2MB")
    account = s.account()
    flood(s, account, 14)
    time.sleep(0.01)             # a page does not end within a millisecond
    flood(s, account, 1)
    answers = [ask_graphql(s, ARCHIVE, account) for _ in range(4)]
    assert (answers[0][0], answers[-1][0]) == (200, 503)
    assert waiting(s) < 4 * MB
    with Api(s.http, basic(account.jid, account.password)) as api:
        assert api.ask("GET", "/api/messages").status == 503
        assert api.ask("GET", "/api/messages?limit=1").status == 200
    for _, sock in answers:
        sock.close()
    until(lambda: waiting(s) == 0)
    with GraphQL(s.http, (account.jid, account.password)) as g:
        assert len(g.data(ARCHIVE)["stanza"]["getLastMessages"]["stanzas"]) == 15


def test_introspection_without_a_login_is_limited(limited):
    s = limited()
    account, small = s.account(), "{ __schema { description } }"
    with GraphQL(s.http) as guest, GraphQL(s.http, (account.jid, account.password)) as user:
        assert guest.error("{ a: %s b: %s }" % (TYPES, TYPES)) == (400, "too_complex")
        assert [guest.run(small)[0] for _ in range(31)] == [200] * 30 + [429]
        assert guest.data("{ __typename }") and user.data(small)


def test_a_shortage_resets_only_connections_that_lose_nothing(limited):
    s = limited()
    readers = [SlowReader(s, kind) for kind in ("tcp", "tcp+sm")]
    sent = [flood(s, reader.account, 20) for reader in readers]
    status, sock = ask_graphql(s, ARCHIVE, readers[0].account)
    assert status == 200
    limited(memory="8MB")
    with log_in(s, s.account()) as bystander:
        def are_reset():
            for _ in range(8):
                bystander.ping()
            return metric(s, "meerkat_memory_resets_total") == 2
        until(are_reset)
    for reader, ids in zip(readers, sent):
        assert reader.catch_up(len(ids)) == ids
        reader.close()
    sock.close()


def test_logins_go_on_slowly_if_nothing_can_be_freed(limited):
    """The idle server alone takes more than this limit."""
    s = limited(memory="8MB")
    account, began = s.account(), time.monotonic()
    crowd = [s.client(account).connect(s.port_plain) for _ in range(10)]
    for c in crowd:
        c.open()
    assert time.monotonic() - began >= 0.3          # two workers, each with a login in 100 ms
    for c in crowd:
        c.plain()
        c.bind()
        c.close()
    assert [f["status"] for f in s.ctl_json("check", "status") if f["subject"] == "memory"] == ["warning"]


def test_a_crowd_over_websocket_waits_after_its_authentication(limited):
    s = limited(memory="8MB", preauth_total=200)
    account = s.account()
    crowd = [WsClient(s, account) for _ in range(50)]
    for c in crowd:
        c.start()
    began = time.monotonic()
    for c in crowd[:10]:
        c.auth("PLAIN", f"\0{account.user}\0{account.password}".encode())
    crowd[0].kill()
    for c in crowd[1:10]:
        c.sasl_result()
        c.bind()
    assert time.monotonic() - began >= 0.8
    for c in crowd:
        c.kill()


def test_the_limit_bounds_connections_that_have_not_logged_in(limited):
    s = limited(memory="8MB")
    crowd = [WsClient(s) for _ in range(80)]
    for c in crowd:
        c.start()
    assert memory_uses(s)["logins"] <= 2 * MB
    for c in crowd:
        c.kill()


def test_a_full_server_refuses_only_additional_sessions(make_server):
    s = make_server({"server": {"workers": 1}, "limits": {"memory": "8MB"},
                     "host_types": {"people": {"max_resources": 100}}})
    account = s.account()
    first, second, third, *rest = [SmClient(s, account).login() for _ in range(16)]
    with s.client(account) as c, pytest.raises(StreamError, match="resource-constraint"):
        c.login()
    with s.client(account) as c, pytest.raises(StreamError, match="resource-constraint"):
        c.start().sasl2(inline="<bind xmlns='urn:xmpp:bind:0'/>")
    s.wait_log("memory is full")
    assert "further sessions are refused" in str(s.ctl_json("check", "status"))

    first.enable()
    first.kill()
    resumed = SmClient(s, account).authenticate()
    assert mk.name(resumed.resume_of(first)) == "resumed"
    replacing = s.client(account).login(second.resource)
    third.close()
    for c in (resumed, replacing, s.client(account).login(), *rest):
        c.ping()
        c.close()
    second.kill()


def test_a_stop_ends_more_sessions_than_one_batch_and_keeps_their_messages():
    s = mk.Server({"limits": {"account_share": 0}, "host_types": {"people": {"max_resources": 300}}})
    slow_readers.prepare(s)
    with contextlib.closing(s.start()):
        reader = SlowReader(s, "tcp+sm")
        ids = flood(s, reader.account, 10)
        crowd = [log_in(s, reader.account) for _ in range(270)]
        s.stop()
        for c in crowd:
            c.expect_stream_error("system-shutdown")
            c.kill()
        s.start()
        assert reader.catch_up(len(ids)) == ids
        reader.close()


def test_a_small_server_stops_in_small_batches(make_server):
    """Only sessions that end in batches are spared the presence of those that end before them."""
    s = make_server({"limits": {"memory": "20MB"}})
    account = s.account()
    crowd = [log_in(s, account).available() for _ in range(8)]
    for c in crowd:
        c.settle(account.jid)
    s.stop()
    for c in crowd:
        with pytest.raises(StreamError, match="system-shutdown"):
            c.recv()
        c.kill()


def test_a_plugin_that_stops_releases_its_queues(limited):
    s = limited()
    with log_in(s, s.account(), "tcp+sm").available() as c:
        flood(s, c.account, 2, type_="headline")
        assert waiting(s) > 2 * len(LARGE)
        s.ctl("plugin", "stop", "sm")
        until(lambda: waiting(s) == 0)
    s.ctl("plugin", "start", "sm")


@needs_real_sizes
@pytest.mark.simulated(only=True)
def test_a_reload_warns_of_an_unsuitable_limit(limited):
    def warning(limit):
        s.config["limits"]["memory"] = limit
        s.write_config()
        return s.ctl("reload").stderr
    s = limited()
    assert warning("128MB") == ""
    assert "memory is short already" in warning("8MB")
    assert "the kernel may kill the server" in warning("1000TB")
    assert "the kernel may kill the server" in s.ctl("check", "--local", check=False).stdout
    s.wait_log("the kernel may kill the server")


@pytest.mark.simulated(only=True)
def test_a_lasting_shortage_is_logged_once(make_server):
    s = make_server({"limits": {"memory": "8MB"}})
    with log_in(s, s.account()) as c:
        for limit in ("8200KB", "8600KB", "9000KB"):        # so that the percentage changes
            s.config["limits"]["memory"] = limit
            s.write_config()
            s.command("reload")
            s.ctl_json("check", "status")
            time.sleep(400)
            for _ in range(8):
                c.ping()
    assert s.log().count("memory is short") == s.log().count("subject=memory") == 1


@needs_real_sizes
@pytest.mark.simulated(only=True)
def test_an_upgrade_is_refused_if_two_processes_do_not_fit(limited):
    s = limited(memory="16MB")
    with log_in(s, s.account()) as c:
        for words in (["--dry-run"], []):
            refusal = s.ctl("upgrade", *words, check=False).stderr
            assert "the memory limit is 16 MB" in refusal
        limited(memory=int(re.search(r"to (\d+) MB", refusal)[1]) * MB).ctl("upgrade", "--strict")
        c.ping()


@needs_real_sizes
@pytest.mark.simulated(only=True)
def test_an_upgrade_is_given_up_if_the_copies_of_shared_stanzas_do_not_fit(limited):
    s = limited()
    account = s.account()
    clients = [log_in(s, account, "tcp+sm").available() for _ in range(8)]
    ids = flood(s, account, 5, type_="headline")
    refusal = limited(memory="18MB").ctl("upgrade", "--dry-run", check=False).stderr
    limited(memory=(int(re.search(r"at least (\d+) MB", refusal)[1]) + 1) * MB)
    assert "no room for a copy of the sessions" in s.ctl("upgrade", check=False).stderr
    limited().ctl("upgrade", "--strict")
    for c in clients:
        c.until(lambda e: e.get("id") == ids[-1])
        c.ping()
        c.close()

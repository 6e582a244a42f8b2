"""The node's memory budget: limits.memory and limits.backlog_total (docs/memory.md)."""

import re
import time

import pytest

import mk
from mk.api import Api, basic
from mk.graphql import GraphQL
from support import slow_readers
from support.slow_readers import ARCHIVE, TYPES, SlowReader, ask_graphql, log_in, memory_uses

pytestmark = pytest.mark.simulated

MB = 1 << 20
LARGE = "x" * 100000


@pytest.fixture(scope="module")
def shared():
    server = mk.Server({"limits": {"account_share": 0}})
    slow_readers.prepare(server)
    yield server.start()
    server.close()


@pytest.fixture
def limited(shared):
    """Sets limits by a reload. After the test, all that was charged for its clients must be released."""
    def set_limits(**limits):
        shared.config["limits"].update({"memory": "1GB", "backlog_total": "512MB", **limits})
        shared.write_config()
        shared.command("reload")
        return shared
    yield set_limits
    until(lambda: not any(memory_uses(shared)[use] for use in ("queues", "output", "logins", "sockets")))


def until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def flood(server, to, count, **kw):
    with log_in(server, server.account()) as sender:
        ids = [sender.message(to.jid, LARGE, **kw) for _ in range(count)]
        assert [e for e in sender.settle(to.jid) if e.get("type") == "error"] == []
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


@pytest.mark.parametrize("kind", ["tcp", "tcp+sm", "websocket", "bosh"])
def test_messages_beyond_the_total_wait_in_storage(limited, kind):
    s = limited(backlog_total="1MB")
    reader = SlowReader(s, kind)
    ids = flood(s, reader.account, 45)
    assert MB < waiting(s) < 3 * MB
    assert reader.catch_up(len(ids)) == ids
    reader.close()


def test_unacknowledged_stanzas_count_for_the_total(limited):
    s = limited(backlog_total="1MB")
    reader = SlowReader(s, "unacknowledging")
    ids = flood(s, reader.account, 45)
    assert MB < waiting(s) < 3 * MB
    assert reader.catch_up(len(ids)) == ids
    reader.close()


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
    flood(s, account, 15)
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

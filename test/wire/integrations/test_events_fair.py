"""Users take turns at a slow receiver of events, and each one's events stay in order. In simulated time."""

import collections
import json
import time

import pytest

from mk.hook import Hook, Take
from mk.server import OTHER

pytestmark = pytest.mark.simulated(only=True)


class SlowTake(Take):
    def do_POST(self):
        time.sleep(self.server.delay)
        super().do_POST()


@pytest.fixture
def hook():
    h = Hook()
    h.RequestHandlerClass, h.delay = SlowTake, 0.05
    h.socket.listen(64)
    yield h
    h.shutdown()
    h.server_close()


@pytest.fixture
def s(make_server, hook):
    return make_server({"host_types": {"people": {"plugins": {
        "events": {"url": hook.url, "tell": ["sent"]}}}}})


def flood(clients, count):
    """Returns the texts of each sender."""
    words = [str(n) for n in range(count)]
    for c in clients:
        for w in words:
            c.message("nobody@meerkat.test", w)
    for c in clients:
        c.iq("get", "<ping xmlns='urn:xmpp:ping'/>")
    return {c.bare: words for c in clients}


def delay(hook, client):
    before, began = len(hook.got), time.monotonic()
    client.message("nobody@meerkat.test", "quiet")
    hook.wait(lambda got: any(b"quiet" in body for _, body in got[before:]), timeout=120)
    return time.monotonic() - began


def assert_all_arrive_in_order(hook, sent, others):
    count = sum(map(len, sent.values())) + others
    texts = collections.defaultdict(list)
    for _, body in hook.wait(lambda got: len(got) >= count, timeout=120):
        event = json.loads(body)
        texts[event["from_user_id"].split("/")[0]].append(event["message"])
    assert {user: texts[user] for user in sent} == sent


@pytest.mark.parametrize("busy_domain, quiet_domain", [(None, None), (None, OTHER), (OTHER, None)])
def test_one_users_burst_delays_no_other(s, hook, connect, busy_domain, quiet_domain):
    busy, quiet = (connect(s.account(domain=d or s.domain), server=s) for d in (busy_domain, quiet_domain))
    began = time.monotonic()
    sent = flood([busy], 600)
    for count in 1, 150, 300:
        hook.wait(lambda got: len(got) >= count)
        assert delay(hook, quiet) < 2
    assert_all_arrive_in_order(hook, sent, 3)
    assert time.monotonic() - began < 45           # the receiver needs 30 s


def test_a_very_slow_receiver_gets_only_two_events_of_a_burst_first(s, hook, connect):
    busy, quiet = (connect(s.account(), server=s) for _ in range(2))
    hook.delay = 1
    flood([busy], 30)
    hook.wait(lambda got: got)
    assert delay(hook, quiet) < 4


def test_a_round_of_many_users_goes_on_in_the_next_turn(s, hook, connect):
    quiet, *busy = (connect(s.account(), server=s) for _ in range(21))
    hook.status = 503
    sent = {}
    for c in busy:
        sent |= flood([c], 40)
    hook.wait(lambda tries: len(tries) > 3, "tries")
    hook.status, hook.delay = 200, 1
    hook.wait(len, timeout=60)
    delay(hook, quiet)
    assert len(hook.got) < 200
    hook.delay = 0.01
    assert_all_arrive_in_order(hook, sent, 1)


@pytest.mark.parametrize("status", [503, 500])
def test_users_take_turns_after_an_outage(s, hook, connect, status):
    busy, quiet = (connect(s.account(), server=s) for _ in range(2))
    sent = flood([busy], 300)
    hook.wait(lambda got: len(got) >= 30)
    hook.status = status
    s.wait_log("events have to wait")
    sent |= flood([quiet], 3)
    before = len(hook.got)
    hook.status = 200
    got = hook.wait(lambda got: sum(quiet.bare.encode() in body for _, body in got) == 3, timeout=60)
    assert len(got) < before + 50
    assert_all_arrive_in_order(hook, sent, 0)


def test_another_users_declined_event_does_not_reorder_a_burst(s, hook, connect):
    busy, other = (connect(s.account(), server=s) for _ in range(2))
    hook.status_for = lambda body: 500 if b"poison" in body else None
    sent = flood([busy], 200)
    other.message("nobody@meerkat.test", "poison")
    other.iq("get", "<ping xmlns='urn:xmpp:ping'/>")
    sent[busy.bare] = sent[busy.bare] + flood([busy], 20)[busy.bare]
    assert delay(hook, other) < 15
    s.wait_log("an event is postponed")
    assert_all_arrive_in_order(hook, sent, 1)


def test_a_fast_receiver_gets_one_users_backlog_at_its_own_speed(s, hook, connect):
    hook.status, hook.delay = 503, 0.001
    sent = flood([connect(s.account(), server=s)], 2000)
    hook.status = 200
    hook.wait(len, timeout=60)
    began = time.monotonic()
    assert_all_arrive_in_order(hook, sent, 0)
    assert time.monotonic() - began < 5

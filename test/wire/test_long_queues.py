"""A client that comes back to a long queue must not wait for a job, or a round trip, for each part of it."""

import re

import pytest

from mk import name, off
from mk.client import is_message
from mk.inbox import until

pytestmark = pytest.mark.simulated


def total(server, metric):
    return sum(map(int, re.findall(r"^%s\S* (\d+)$" % metric, server.ctl("metrics").stdout, re.M)))


def settings(**plugins):
    return {"host_types": {"people": {"plugins": {"sm": {"max_unacked": 100}, **plugins}}}}


def stop_reading(count, server, sm, connect):
    """Returns the client, and the ids of the messages that it has not read."""
    c, sender = sm(server.account(), server).login("old"), connect(server.account(), server=server)
    c.enable()
    c.available()
    ids = [sender.message(c.bare, "Hello") for _ in range(count)]
    sender.settle(c.bare)
    return c, ids


def lose_connection(c):
    c.reset()
    until(lambda: total(c.server, "meerkat_sm_detached") > 0)


def assert_gets(c, ids):
    assert [c.until(is_message).get("id") for _ in ids] == ids


def test_a_full_queue_goes_to_a_new_session_in_few_jobs(make_server, sm, connect):
    """The new session's presence ends the old one, just when the delivery of stored messages begins."""
    s = make_server(settings())
    old, ids = stop_reading(200, s, sm, connect)
    lose_connection(old)
    new = connect(old.account, server=s)
    jobs = total(s, r"meerkat_job_wait\w*_count")
    new.send("<presence/>")
    assert_gets(new, ids)
    assert 0 < total(s, r"meerkat_job_wait\w*_count") - jobs < 50


@pytest.mark.parametrize("resource", ["old", "new"])
def test_a_user_who_is_back_gets_a_queue_beyond_max_messages(make_server, sm, connect, resource):
    s = make_server(settings(mam=off("the archive has another limit"), offline={"max_messages": 10}))
    old, ids = stop_reading(200, s, sm, connect)
    lose_connection(old)
    assert_gets(connect(old.account, resource, server=s, presence=""), ids)


def test_only_one_queue_is_stored_beyond_max_messages(make_server, sm, connect):
    s = make_server(settings(mam=off("the archive has another limit"), offline={"max_messages": 10}))
    user, sender, ids = s.account(), connect(s.account(), server=s), []
    silent = connect(user, server=s)
    for _ in range(2):
        c = sm(user, s).login()
        c.enable(resume=False)
        ids += [sender.message(c.jid, "Hello") for _ in range(20)]
        assert not sender.settle(c.bare)
        c.answers = False
        c.close()
    assert [sender.expect("message", type_="error").get("id") for _ in range(20)] == ids[20:]
    assert_gets(silent.available(), ids[:20])


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("is_lost", [True, False])
def test_a_resumption_does_not_wait_for_acknowledgements(make_server, sm, connect, is_lost):
    s = make_server(settings())
    old, ids = stop_reading(700, s, sm, connect)
    if is_lost:
        lose_connection(old)
    new = sm(old.account, s).authenticate()
    new.answers = False
    assert name(new.resume_of(old)) == "resumed"
    new.ping()
    assert_gets(new, ids)
    new.expect_stream_error("resource-constraint", timeout=70)


def test_a_login_that_breaks_after_binding_takes_no_messages_along(make_server, sm, connect):
    """XEP-0198 3: a client can enable acknowledgements only after it has bound, here the same resource."""
    s = make_server()
    old, ids = stop_reading(1, s, sm, connect)
    sender = connect(s.account(), server=s)
    ids += [sender.message(to, "Hello") for to in (old.jid, old.bare, old.jid)]
    sender.settle(old.bare)
    lose_connection(old)
    broken = connect(old.account, "old", server=s)
    broken.settle(old.bare)
    broken.kill()
    assert_gets(connect(old.account, "old", server=s, presence=""), ids)

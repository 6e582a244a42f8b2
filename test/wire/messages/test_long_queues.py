"""A client that comes back to a long queue must not wait for a job, or a round trip, for each part of it."""

import re
import time

import pytest

from mk import Timeout, name, off
from mk.client import is_message
from mk.inbox import until


def total(server, metric):
    return sum(map(int, re.findall(r"^%s\S* (\d+)$" % metric, server.ctl("metrics").stdout, re.M)))


def settings(**plugins):
    return {"host_types": {"people": {"plugins": {"sm": {"max_unacked": 100}, **plugins}}}}


def stop_reading(count, server, sm, connect, to_resource=False):
    """Returns the client, and the ids of the messages that it has not read."""
    c, sender = sm(server.account(), server).login("old"), connect(server.account(), server=server)
    c.enable()
    c.available()
    ids = [sender.message(c.jid if to_resource else c.bare, "Hello") for _ in range(count)]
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


@pytest.fixture
def replaced(account, sm, connect):
    """A phone's second login, just bound; a desktop; the ids of what the first login has not acknowledged."""
    desktop, sender = connect(account(), presence=""), connect(account())
    old = sm(desktop.account).login("phone", presence="")
    old.enable()
    ids = [sender.message(old.jid, "Hello") for _ in range(3)]
    sender.settle(old.bare)
    new = sm(old.account).login("phone")
    new.ping()
    ids.append(sender.message(new.jid, "Later"))
    sender.settle(old.bare)
    return new, desktop, ids


def test_another_client_gets_the_messages_of_a_login_that_breaks(replaced):
    phone, desktop, ids = replaced
    phone.kill()
    assert_gets(desktop, ids)


@pytest.mark.simulated(only=True)
def test_the_messages_of_a_silent_login_wait_for_the_next_one(replaced, sm):
    silent, _, ids = replaced
    time.sleep(20)
    phone = sm(silent.account).login("phone")
    phone.send("<enable xmlns='urn:xmpp:sm:3'/>")
    phone.expect("enabled")
    assert_gets(phone, ids)


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("pause, stanza", [
    (0, "<presence/>"), (11, "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>")])
def test_a_login_without_acknowledgements_gets_the_messages_too(replaced, pause, stanza):
    phone, _, ids = replaced
    assert not any(map(is_message, phone.barrier()))
    time.sleep(pause)
    phone.send(stanza)
    assert_gets(phone, ids)


def read_with_ping(c, count, delay):
    """Answers each <r/> after the delay. Returns the ids of the messages, and the seconds of the ping."""
    c.shows, ids, acks, seconds, begin = True, [], [], None, time.monotonic()
    c.send("<iq type='get' id='first'><ping xmlns='urn:xmpp:ping'/></iq>")
    while len(ids) < count or seconds is None:
        while acks and acks[0][0] <= time.monotonic():
            c.ack(acks.pop(0)[1])
        try:
            el = c.recv(0.05) if acks else c.recv()
        except Timeout:
            assert acks, "%d messages came" % len(ids)
            continue
        if is_message(el):
            ids.append(el.get("id"))
        elif name(el) == "r":
            acks.append((time.monotonic() + delay, c.handled))
        elif el.get("id") == "first":
            seconds = time.monotonic() - begin
    return ids, seconds


@pytest.mark.heavy
@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("way, delay", [("resume", 2), ("old", 2), ("new", 0), ("beside", 2)])
def test_12000_messages_do_not_hold_up_the_first_ping(make_server, sm, connect, way, delay):
    """The client resumes, binds the old or a new resource, or the old one beside another client."""
    s = make_server()
    old, ids = stop_reading(12000, s, sm, connect, to_resource=way == "beside")
    if way == "beside":
        connect(old.account, server=s, presence="")
    lose_connection(old)
    new = sm(old.account, s).authenticate()
    if way == "resume":
        assert name(new.resume_of(old)) == "resumed"
    else:
        new.bind("new" if way == "new" else "old")
        new.enable()
        new.send("<presence/>")
    got, virtual_seconds = read_with_ping(new, len(ids), delay)
    assert got == ids
    assert virtual_seconds < 10


@pytest.mark.simulated(only=True)
def test_a_new_session_that_never_acknowledges_loses_nothing(make_server, sm, connect):
    s = make_server(settings())
    old, ids = stop_reading(200, s, sm, connect)
    new = sm(old.account, s).login("old")
    new.enable()
    new.answers = False
    new.available().ping()
    new.expect_stream_error("connection-timeout", timeout=300)
    assert_gets(connect(old.account, "old", server=s, presence=""), ids)

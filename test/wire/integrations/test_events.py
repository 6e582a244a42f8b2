"""Events to another system (plugin events): in order, signed, and not lost."""

import base64
import collections
import hashlib
import hmac
import json
import time
import urllib.parse

import mk
import pytest
from mk.hook import Hook
from mk.server import OTHER
from mk.sm import SmClient

KEY = b"a key that only two know"


@pytest.fixture
def hook():
    h = Hook()
    yield h
    h.shutdown()
    h.server_close()


@pytest.fixture
def start(hook):
    servers = []

    def begin(**settings):
        s = mk.Server({"host_types": {"people": {"plugins": {"events": dict(
            {"url": hook.url, "secret": "whsec_" + base64.b64encode(KEY).decode()}, **settings)}}}})
        servers.append(s)
        s.start()
        return s
    yield begin
    for s in servers:
        s.close()


def told(got):
    return [json.loads(body) for _, body in got]


def texts(got, event="sent"):
    return [e["message"] for e in told(got) if e["event"] == event]


def say(client, to, *words):
    for w in words:
        client.send("<message type='chat' to='%s'><body>%s</body></message>" % (to, w))


def test_who_comes_and_goes_and_what_is_written(start, hook, connect):
    s = start()
    a, b = s.account(), s.account()
    alice, bob = connect(a, server=s, presence=""), connect(b, server=s, presence="")
    say(alice, b.jid, "Hello &amp; good day")
    alice.send("<message type='chat' to='%s'><composing "
               "xmlns='http://jabber.org/protocol/chatstates'/></message>" % b.jid)
    bob.expect("message")
    alice.close()
    got = hook.wait(lambda g: len(g) >= 5)
    events = {(e["event"], e.get("user_id", e.get("to_user_id")).split("/")[0]): e for e in told(got)}
    assert set(events) == {("online", a.jid), ("online", b.jid), ("sent", b.jid),
                           ("received", b.jid), ("offline", a.jid)}
    sent = events["sent", b.jid]
    assert sent["message"] == "Hello & good day" and sent["type"] == "chat"
    assert sent["from_user_id"].startswith(a.jid + "/") and sent["to_user_id"] == b.jid
    assert sent["id"] == events["received", b.jid]["id"]
    assert events["online", a.jid]["present"] is True
    assert events["offline", a.jid]["present"] is False
    for headers, body in got:
        text = ("%s.%s." % (headers["webhook-id"], headers["webhook-timestamp"])).encode() + body
        mac = base64.b64encode(hmac.new(KEY, text, hashlib.sha256).digest()).decode()
        assert headers["webhook-signature"] == "v1," + mac
        assert headers["Content-Type"] == "application/json"
        assert abs(int(headers["webhook-timestamp"]) - time.time()) < 60


def test_what_a_client_has_not_acknowledged(start, hook):
    s = start(tell=["unacknowledged"])
    a, b = s.account(), s.account()
    alice, bob = SmClient(s, a).login(presence=""), SmClient(s, b).login(presence="")
    bob.enable()
    say(alice, b.jid, "one")
    bob.expect("message")
    bob.ack()
    bob.ping()
    bob.answers = False
    say(alice, b.jid, "two", "three")
    for _ in range(2):
        bob.expect("message")
    bob.kill()
    got = told(hook.wait(lambda g: len(g) >= 2))
    assert sorted(e["message"] for e in got) == ["three", "two"]
    assert got[0]["to_user_id"] == str(bob.jid) and got[0]["from_user_id"] == str(alice.jid)


def test_all_wait_for_the_other_system_in_order_also_over_a_crash(start, hook, connect):
    s = start(tell=["sent"])
    people = [s.account() for _ in range(4)]
    hook.status = 503
    words = ["%d" % n for n in range(60)]
    for a in people[1:]:
        c = connect(a, server=s, presence="")
        say(c, people[0].jid, *words[:30])
        c.iq("get", "<query xmlns='jabber:iq:roster'/>")
    first = hook.wait(lambda t: len(t) > 0, "tries")[0]
    s.wait_log('msg="?events have to wait"? .*reason="?the answer is 503')
    # Nothing was acknowledged to the senders, so only what is in storage is sure to outlive the crash.
    deadline = time.monotonic() + mk.client.TIMEOUT
    for a in people[1:]:
        while [r["table"] for r in s.ctl_json("storage", "export", a.jid)].count("event_waiting") < 30:
            assert time.monotonic() < deadline
            time.sleep(0.05)
    s.restart(hard=True)
    for a in people[1:]:
        say(connect(a, server=s, presence=""), people[0].jid, *words[30:])
    hook.status = 200
    got = hook.wait(lambda g: len({h["webhook-id"] for h, _ in g}) == 180)
    by = collections.defaultdict(list)
    for event in told(got):
        if event["message"] not in by[event["from_user_id"].split("/")[0]]:
            by[event["from_user_id"].split("/")[0]].append(event["message"])
    assert dict(by) == {a.jid: words for a in people[1:]}
    assert first[0]["webhook-id"] in {h["webhook-id"] for h, _ in got}


def test_what_is_refused_for_what_it_is_holds_nobody_up(start, hook, connect):
    s = start(tell=["sent"])
    a, b = s.account(), s.account()
    alice = connect(a, server=s, presence="")
    hook.status = 422
    say(alice, b.jid, "bad")
    s.wait_log('msg="?events were refused, or too old"? .*n=1')
    hook.status = 200
    say(alice, b.jid, "good")
    assert texts(hook.wait(lambda g: len(g) > 0)) == ["good"]


def test_status_400_drops_an_event_only_if_others_are_accepted(start, hook, connect):
    """Many receivers answer a wrong signature with 400."""
    s = start(tell=["sent"])
    hook.status = 400
    hook.status_for = lambda body: 400 if b"invalid" in body else None
    say(connect(s.account(), server=s), s.account().jid, "one", "invalid", "two")
    s.wait_log("the answer is 400")
    hook.status = 200
    assert "given up" not in s.log()
    assert texts(hook.wait(lambda g: len(g) == 2, timeout=60)) == ["one", "two"]
    s.wait_log("an event was given up.*400")


def test_an_event_does_not_wait_behind_many_with_status_400(start, hook, connect):
    s = start(tell=["sent"])
    hook.status_for = lambda body: 400 if b"unwanted" in body else None
    a, b = (connect(s.account(domain=d), server=s) for d in (s.domain, OTHER))
    for c in a, b:
        say(c, "nobody@" + s.domain, *["unwanted"] * 50)
    hook.wait(lambda t: len({headers["webhook-id"] for headers, _ in t}) == 100, "tries", 90)
    assert "given up" not in s.log()
    say(b, a.bare, "one", "two")
    assert texts(hook.wait(lambda g: len(g) == 2, timeout=90)) == ["one", "two"]


@pytest.mark.heavy
@pytest.mark.parametrize("keep", ["1d", "1m"])
def test_events_that_cannot_be_postponed_wait_for_half_of_keep(start, hook, connect, keep):
    """A receiver whose database is down still accepts the events that it ignores."""
    s = start(tell=["sent"], keep=keep)
    hook.status = 503
    hook.status_for = lambda body: 500 if hook.status == 200 and b"stored" in body else None
    words = ["stored %d %s" % (n, '"' * 100000) for n in range(45)]    # over 8 MB as JSON
    alice = connect(s.account(), server=s)
    say(alice, s.account().jid, words[0], "ignored", *words[1:], "last")
    alice.iq("get", "<ping xmlns='urn:xmpp:ping'/>")
    hook.status = 200
    if keep == "1m":
        s.wait_log("too many events are postponed", timeout=90)
        return
    hook.wait(lambda t: sum(b"stored 42" in body for _, body in t) > 5 or "given up" in s.log(), "tries", 90)
    assert texts(hook.wait(lambda g: len(g) == 2, timeout=90)) == ["ignored", "last"]
    assert "given up" not in s.log()
    hook.status_for = lambda body: None
    assert len(set(texts(hook.wait(lambda g: len(g) == 47, timeout=180)))) == 47


def test_an_event_that_is_given_up_is_named_in_the_log(start, hook, connect):
    s = start(tell=["sent"])
    a = s.account()
    hook.status = 413
    say(connect(a, server=s, presence=""), s.account().jid, "long")
    id_ = hook.wait(len, "tries")[0][0]["webhook-id"]
    s.wait_log('an event was given up"? .*id=%s user=%s reason="?the answer is 413' % (id_, a.jid))


def test_events_that_are_always_declined_are_postponed_and_not_lost(start, hook, connect):
    """A receiver that fails on one text. Some of the later events are of another domain."""
    s = start(tell=["sent"])
    a, b = s.account(), s.account(domain=OTHER)
    hook.status_for = lambda body: 500 if b"poison" in body else None
    say(connect(a, server=s, presence=""), b.jid, "poison 1", "poison 2", "one", "poison 3", "two")
    say(connect(b, server=s, presence=""), a.jid, "three")
    got = texts(hook.wait(lambda g: len(g) == 3, timeout=60))
    assert [w for w in got if w != "three"] == ["one", "two"]
    s.wait_log('an event is postponed.* user=%s reason="?the answer is 500' % a.jid)
    hook.status_for = lambda body: None
    got = texts(hook.wait(lambda g: len(g) == 6, timeout=60))
    assert sorted(got[3:]) == ["poison 1", "poison 2", "poison 3"]
    assert "given up" not in s.log()


@pytest.mark.heavy
def test_events_stay_in_order_while_all_are_declined(start, hook, connect):
    s = start(tell=["sent"])
    words = [str(n) for n in range(5)]
    hook.status = 500
    say(connect(s.account(), server=s, presence=""), s.account().jid, *words)
    hook.wait(lambda t: words[-1] in texts(t), "tries", timeout=60)    # the last probe
    hook.status = 200
    assert texts(hook.wait(lambda g: len(g) == len(words), timeout=60)) == words
    assert "postponed" not in s.log()


def test_the_status_of_an_answer_says_it_all(start, hook, connect):
    """However long the page is that comes with it."""
    hook.content = b"<p>Thank you!</p>" * 20000
    s = start(tell=["sent"])
    a, b = s.account(), s.account()
    say(connect(a, server=s, presence=""), b.jid, "one", "two")
    assert texts(hook.wait(lambda g: len(g) > 1)) == ["one", "two"]


def test_as_mongooseim_does_it(start, hook, connect):
    s = start(format="form")
    a, b = s.account(), s.account()
    say(connect(a, server=s, presence=""), b.jid, "50 % &amp; \u00fc=ue")
    headers, body = hook.wait(lambda g: len(g) > 0)[0]
    assert headers["Content-Type"] == "application/x-www-form-urlencoded"
    assert urllib.parse.parse_qsl(body.decode()) == [
        ("author", a.user), ("server", s.domain), ("receiver", b.user), ("message", "50 % & \u00fc=ue")]


def test_the_plugin_stops_while_the_other_system_is_silent(start, hook, connect):
    s = start(tell=["online"], timeout="1m")
    hook.status = None
    connect(s.account(), server=s, presence="")
    hook.wait(lambda t: len(t) > 0, "tries")
    s.config["host_types"]["people"]["plugins"].pop("events")
    s.write_config()
    s.ctl("reload")
    s.wait_log("the request was cancelled")
    assert "a plugin still works while it stops" not in s.log()
    hook.answer(200)
    connect(s.account(), server=s, presence="")
    s.stop()


@pytest.mark.parametrize("settings, why", [
    ({"url": "ftp://example.org/"}, "https://"),
    ({"url": "https://example.org/", "secret": "whsec_%"}, "base64")])
def test_settings_that_can_t_be_right(settings, why):
    s = mk.Server({"host_types": {"people": {"plugins": {"events": settings}}}})
    try:
        s.write_config()
        r = s.ctl("check-config", s.path("meerkat.yml"), check=False)
        assert r.returncode != 0 and why in r.stdout + r.stderr
    finally:
        s.close()

"""Calls (XEP-0353) for phones that sleep, as Monal, Conversations, Siskin and their app servers expect them.

Conversations and Monal are only woken, and then read the messages. Conversations' app server uses high
priority only if the summary has a body. Monal ignores a proposal whose delay is above a minute. Siskin rings
from the notification itself, which must be encrypted, of type voip, and have a list of media.
"""

import base64
import time

import pytest

import mk
import mk.component
from mk import child, name
from mk.push import NS, SERVICE, enable, node, start_app, summary
from mk.sm import stamp
from support.push_calls import (
    CALL, ENCRYPT, ENCRYPTED, JINGLE, KEY, PRIORITY, SISKIN, decrypt, notification, propose, say)


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {
        "push": {"text": "", "retries": 0}, "component": {"secret": "shared"}}}}})
    mk.component.listen(s)
    yield s.start()
    s.close()


@pytest.fixture
def app(s):
    a = start_app(s)
    yield a
    a.close()
    mk.component.wait_until_gone(s)


@pytest.fixture
def romeo(s, connect):
    return connect(s.account(), server=s, presence="")


@pytest.fixture
def juliet(s, connect):
    """juliet(inner): an account whose phone has enabled notifications, and has closed its stream."""
    def make(inner=""):
        c = connect(s.account(), "phone", server=s, presence="")
        enable(c, inner=inner)
        c.close()
        return c.account
    return make


def nothing_more(app, c, account):
    c.settle(account.jid)
    app.has_nothing(c)


def test_siskin_finds_the_features_it_needs(romeo):
    assert {ENCRYPT, "tigase:push:encrypt:aes-128-gcm", JINGLE, PRIORITY, "tigase:push:filter:muted:0",
            "tigase:push:filter:groupchat:0"} <= set(romeo.disco(romeo.bare))


@pytest.mark.parametrize("alg,key", [("aes-128-gcm", "YWJj"), ("rot13", base64.b64encode(KEY).decode())])
def test_an_unusable_key_is_refused(romeo, alg, key):
    a = romeo.iq("set", "<enable xmlns='%s' jid='%s' node='n'><encrypt xmlns='%s' alg='%s'>%s</encrypt>"
                 "</enable>" % (NS, SERVICE, ENCRYPT, alg, key))
    assert name(child(a, "error")[0]) == "bad-request"


def test_siskin_rings_until_the_caller_hangs_up(app, romeo, juliet):
    """Siskin crashes on an unknown medium. iOS punishes a VoIP notification without a call."""
    user = juliet(SISKIN)
    say(romeo, user.jid, "retract")
    propose(romeo, user.jid, "audio", "smell", "video")
    iq = app.published()
    call = {"unread": 1, "type": "call", "sender": romeo.jid, "sid": "call-1"}
    assert decrypt(iq) == ("voip", dict(call, media=["audio", "video"]))
    assert child(notification(iq), "priority", PRIORITY).text == "high"
    assert child(notification(iq), "jingle", JINGLE).attrib == {"action": "propose", "sid": "call-1"}
    for _ in range(2):
        say(romeo, user.jid, "retract")
    assert decrypt(app.published()) == ("voip", call)
    nothing_more(app, romeo, user)


@pytest.mark.parametrize("answer", ["proceed", "reject", "accept"])
def test_siskin_stops_when_another_client_answers(s, app, romeo, juliet, connect, answer):
    """It looks the call up by the caller's address."""
    user = juliet(SISKIN)
    desk = connect(user, server=s, presence="")
    propose(romeo, user.jid)
    assert "media" in decrypt(app.published())[1]
    say(desk, romeo.jid, "ringing")
    nothing_more(app, desk, user)
    say(desk, user.jid if answer == "accept" else romeo.jid, answer)
    assert decrypt(app.published()) == (
        "voip", {"unread": 1, "type": "call", "sender": romeo.jid, "sid": "call-1"})
    say(romeo, user.jid, "finish")
    nothing_more(app, romeo, user)


@pytest.mark.simulated(seed=1)
def test_a_connected_siskin_learns_the_end_from_the_message(s, app, romeo, juliet, connect):
    """Also if it disconnects at once, while the server is still reading its devices."""
    for _ in range(8):
        user = juliet(SISKIN)
        propose(romeo, user.jid)
        app.published()
        phone = connect(user, "phone", server=s, presence="")
        phone.send("<inactive xmlns='urn:xmpp:csi:0'/>")
        phone.ping()
        say(romeo, user.jid, "retract")
        phone.until(lambda e: child(e, "retract", CALL) is not None)
        phone.kill()
        time.sleep(0.2)
        nothing_more(app, romeo, user)


def test_only_the_caller_can_retract(s, app, romeo, juliet, connect):
    user, tybalt = juliet(SISKIN), connect(s.account(), server=s)
    propose(romeo, user.jid)
    app.published()
    say(tybalt, user.jid, "retract")
    nothing_more(app, tybalt, user)


def test_an_old_proposal_does_not_ring(app, romeo, juliet):
    user = juliet(SISKIN)
    propose(romeo, user.jid, more="<delay xmlns='urn:xmpp:delay' stamp='2020-01-01T00:00:00Z'/>")
    assert decrypt(app.published()) == (None, {"unread": 1, "type": "chat", "sender": romeo.bare})


def test_encrypted_notifications_for_messages(app, romeo, juliet):
    user = juliet(ENCRYPTED)
    romeo.message(user.jid, "Hello")
    assert decrypt(app.published()) == (
        None, {"unread": 1, "type": "chat", "sender": romeo.bare, "message": "Hello"})
    long = 'ä"' * 1000
    romeo.message(user.jid, long)
    shown = decrypt(app.published())[1]["message"]
    assert len(shown) > 100 and long.startswith(shown)
    romeo.message(user.jid, "You can't read this", more="<encrypted xmlns='urn:xmpp:omemo:2'/>")
    assert "message" not in decrypt(app.published())[1]
    propose(romeo, user.jid)
    assert decrypt(app.published())[0] is None
    say(romeo, user.jid, "retract")
    nothing_more(app, romeo, user)


def test_monal_and_conversations_are_woken_for_both_steps(s, app, romeo, juliet, connect):
    user = juliet()
    propose(romeo, user.jid)
    assert summary(app.published())["last-message-body"] == "Incoming call"
    say(romeo, user.jid, "retract")
    assert "last-message-body" not in summary(app.published())
    phone = connect(user, "phone", server=s)
    phone.available(wait=False)
    got = [phone.until(lambda e: name(e) == "message") for _ in range(2)]
    assert [name(child(m, None, CALL)) for m in got] == ["propose", "retract"] and stamp(got[0])


def test_a_phone_that_rings_gets_the_answer_of_another_client(s, romeo, connect):
    """As a carbon copy, whatever the type of the message."""
    user = s.account()
    phone, desk = (connect(user, server=s, presence="") for _ in range(2))
    phone.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    say(desk, romeo.jid, "proceed", type_="normal")
    phone.until(lambda e: e.find(".//{%s}proceed" % CALL) is not None)


def test_a_call_rings_when_the_connection_turns_out_to_be_dead(s, sm, app, romeo):
    c = sm(s.account(), server=s).login(presence="")
    c.enable()
    enable(c, inner=SISKIN)
    c.answers = False
    propose(romeo, c.bare)
    romeo.message(c.bare, "Are you there?")
    romeo.settle(c.bare)
    c.reset()
    both = [app.published() for _ in range(2)]
    assert {node(iq) for iq in both} == {"n"}
    assert {decrypt(iq)[1]["type"] for iq in both} == {"call", "chat"}

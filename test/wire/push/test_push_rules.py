"""The operator's `rules` choose the messages that notify (plugins/push/README.md)."""

import pytest

import mk
import mk.component
from mk.push import enable, start_app, summary

CALL = "<%s xmlns='urn:xmpp:jingle-message:0' id='c'/>"
RULES = {"a": {"hint": "no_store", "action": "skip"},
         "b": {"jingle": "present", "action": "jingle"},
         "c": {"type": "chat", "body": "non_empty", "user_status": "offline"},
         "d": {"event": "msg", "client_state": "inactive"},
         "e": {"event": "unack_msg"}}


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {
        "push": {"rules": RULES, "body": True, "sender": True}, "component": {"secret": "shared"}}}}})
    mk.component.listen(s)
    yield s.start()
    s.close()


@pytest.fixture(scope="module")
def app(s):
    return start_app(s)


@pytest.fixture
def romeo(s, connect):
    return connect(s.account(), server=s, presence="")


@pytest.fixture
def phone(s, sm):
    c = sm(s.account(), s).login()
    c.enable()
    c.available()
    enable(c)
    return c


def send(c, to, inner, type_="chat"):
    c.send("<message type='%s' to='%s'>%s</message>" % (type_, to.bare, inner))
    c.ping()


def told(app):
    return summary(app.published())["last-message-body"]


def test_the_first_rule_that_matches_decides(app, romeo, phone):
    phone.close()
    send(romeo, phone, "<body>skipped</body><no-store xmlns='urn:xmpp:hints'/>")
    send(romeo, phone, "<body>no rule</body>", "normal")
    send(romeo, phone, "<body/>")
    send(romeo, phone, "<body>this</body>")
    assert told(app) == "this"
    app.has_nothing(romeo)


def test_only_a_proposal_rings(app, romeo, phone):
    send(romeo, phone, CALL % "propose")
    assert summary(app.published()) == {"FORM_TYPE": "urn:xmpp:push:summary", "type": "jmi", "jmi-sid": "c",
                                        "jmi-from": romeo.jid}
    send(romeo, phone, CALL % "retract")
    app.has_nothing(romeo)


@pytest.mark.parametrize("state", ["active", "inactive"])
def test_an_unacknowledged_message_notifies_once(app, romeo, phone, state):
    phone.send("<%s xmlns='urn:xmpp:csi:0'/>" % state)
    phone.ping()
    phone.answers = False
    send(romeo, phone, "<body>first</body>", "normal")
    phone.until(mk.client.is_message)
    if state == "inactive":
        assert told(app) == "first"
    app.has_nothing(romeo)
    phone.reset()
    if state == "active":
        assert told(app) == "first"
    send(romeo, phone, "<body>second</body>", "normal")
    assert told(app) == "second"
    app.has_nothing(romeo)


def test_an_encrypted_message_needs_no_body(app, romeo, phone):
    phone.send("<inactive xmlns='urn:xmpp:csi:0'/>")
    phone.ping()
    for inner in "<header><keys/></header>", "<header><keys/></header><payload>AA==</payload>":
        send(romeo, phone, "<encrypted xmlns='urn:xmpp:omemo:2'>%s</encrypted>" % inner)
    assert app.published() is not None
    app.has_nothing(romeo)

"""XEP-0480 0.2.0 (SASL upgrade tasks): keys for SCRAM that an account does not have yet."""

import base64
import hashlib

import pytest

from mk import AuthFailed, NS, child, children, name, text
from mk.scram import Scram

UPGRADE, SCRAM = "urn:xmpp:sasl:upgrade:0", "urn:xmpp:scram-upgrade:0"
ASKS = "".join("<upgrade xmlns='%s'>UPGR-SCRAM-%s</upgrade>" % (UPGRADE, h)
               for h in ("SHA-256", "SHA-512", "SHA-999"))


@pytest.fixture
def old(make_server):
    """A server, and an account from a time when it kept keys of SHA-1 only."""
    s = make_server({"host_types": {"people": {"plugins": {"internal": {"hashes": ["SHA-1"]}}}}})
    account = s.account()
    s.config["host_types"]["people"]["plugins"]["internal"] = {"hashes": ["SHA-1", "SHA-256", "SHA-512"]}
    s.write_config()
    s.ctl("reload")
    return s, account


def begin(connect, s, account, mechanism="SCRAM-SHA-1", inline=ASKS):
    """Up to the first answer after the mechanism's last message: (the client, it)."""
    c = connect(server=s)
    c.account = account
    c.start()
    x = Scram(mechanism, account.user, account.password)
    c.send("<authenticate xmlns='%s' mechanism='%s'><initial-response>%s</initial-response>%s"
           "</authenticate>" % (NS.SASL2, mechanism, base64.b64encode(x.first()).decode(), inline))
    challenge = c.expect("challenge", NS.SASL2)
    c.send("<response xmlns='%s'>%s</response>" % (NS.SASL2, base64.b64encode(
        x.final(base64.b64decode(challenge.text))).decode()))
    el = c.recv()
    if name(el) in ("success", "continue"):
        x.check(base64.b64decode(text(el, "additional-data", NS.SASL2)))
    return c, el


def task_of(el):
    return text(child(el, "tasks", NS.SASL2), "task", NS.SASL2)


def do(c, task):
    """Examples of section 3: the answer to the client's hash."""
    c.send("<next xmlns='%s' task='%s'/>" % (NS.SASL2, task))
    salt = child(c.expect("task-data", NS.SASL2), "salt", SCRAM)
    assert int(salt.get("iterations")) >= 4096
    salted = hashlib.pbkdf2_hmac(task[len("UPGR-SCRAM-"):].replace("-", "").lower(),
                                 c.account.password.encode(), base64.b64decode(salt.text),
                                 int(salt.get("iterations")))
    c.send("<task-data xmlns='%s'><hash xmlns='%s'>%s</hash></task-data>" % (
        NS.SASL2, SCRAM, base64.b64encode(salted).decode()))
    return c.recv()


def test_offer(old, connect):
    """2.1: beside the mechanisms, and without -PLUS."""
    c = connect(server=old[0])
    c.start()
    offer = children(child(c.features, "authentication", NS.SASL2), "upgrade", UPGRADE)
    assert {e.text for e in offer} == {"UPGR-SCRAM-SHA-1", "UPGR-SCRAM-SHA-256", "UPGR-SCRAM-SHA-512"}


def test_two_upgrades(old, connect):
    """2.2, 2.3 and 3: one task after the other, then <success/>; the new keys work, the old ones, too."""
    s, account = old
    with pytest.raises(AuthFailed):
        c = connect(server=s)
        c.account = account
        c.start()
        c.sasl2("SCRAM-SHA-256")
    c, el = begin(connect, s, account)
    done = []
    while name(el) == "continue":
        done.append(task_of(el))
        el = do(c, done[-1])
    assert sorted(done) == ["UPGR-SCRAM-SHA-256", "UPGR-SCRAM-SHA-512"]
    c.is_(el, "success", NS.SASL2)
    assert text(el, "authorization-identifier", NS.SASL2) == account.jid
    assert child(el, "additional-data", NS.SASL2) is None
    c.expect("features", NS.STREAM)
    for mechanism in ("SCRAM-SHA-1", "SCRAM-SHA-256", "SCRAM-SHA-512"):
        # There is nothing left to do for who asks again.
        _, el = begin(connect, s, account, mechanism)
        assert name(el) == "success"


def test_who_does_not_ask_is_not_asked(old, connect):
    _, el = begin(connect, *old, inline="")
    assert name(el) == "success"


def test_a_password_in_clear_text_proves_less(old, connect):
    """Keys are taken only from who has logged in by SCRAM."""
    s, account = old
    c = connect(server=s)
    c.account = account
    c.start()
    c.sasl2("PLAIN", inline=ASKS)


@pytest.mark.parametrize("wrong", [
    "<next xmlns='%s' task='UPGR-SCRAM-SHA-1'/>", "<next xmlns='%s'/>", "<abort xmlns='%s'/>",
    "<task-data xmlns='%s'><hash xmlns='urn:xmpp:scram-upgrade:0'>AAAA</hash></task-data>",
    "<authenticate xmlns='%s' mechanism='PLAIN'/>"])
def test_something_else(old, connect, wrong):
    c, el = begin(connect, *old)
    assert name(el) == "continue"
    c.send(wrong % NS.SASL2)
    c.expect_stream_error("policy-violation")


def test_a_hash_that_is_none(old, connect):
    c, el = begin(connect, *old)
    c.send("<next xmlns='%s' task='%s'/>" % (NS.SASL2, task_of(el)))
    c.expect("task-data", NS.SASL2)
    c.send("<task-data xmlns='%s'><hash xmlns='%s'>AAAA</hash></task-data>" % (NS.SASL2, SCRAM))
    c.expect_stream_error("policy-violation")
    _, el = begin(connect, *old)
    assert name(el) == "continue"

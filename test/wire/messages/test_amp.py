"""XEP-0079 1.2: rules of the sender for what becomes of a message."""

import datetime

import pytest

from mk import NS, child, children, name, text
from mk.light import error

AMP = "http://jabber.org/protocol/amp"
ERRORS = AMP + "#errors"


def stamp(seconds):
    at = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=seconds)
    return at.strftime("%Y-%m-%dT%H:%M:%SZ")


@pytest.fixture(scope="module")
def _amp():
    import mk
    s = mk.Server({"host_types": {"people": {"plugins": {"amp": {"tells": "all"}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def server(_amp):
    yield _amp
    assert _amp.alive()


@pytest.fixture
def alice(server, connect):
    return connect(server.account(), server=server, presence="")


def send(c, to, *rules, id_="a1", type_="chat"):
    all_ = "".join("<rule action='%s' condition='%s' value='%s'/>" % r for r in rules)
    c.send("<message to='%s' type='%s' id='%s'><body>Who's there?</body>"
           "<amp xmlns='%s'>%s</amp></message>" % (to, type_, id_, AMP, all_))


def told(m, status, rule, to):
    """m tells of what this rule has done."""
    amp = child(m, "amp", AMP)
    assert (amp.get("status"), amp.get("to"), amp.get("from")) == (status, to, m.get("to"))
    r, = children(amp, "rule")
    assert (r.get("action"), r.get("condition"), r.get("value")) == rule
    assert child(m, "body") is None and m.get("id") == "a1" and m.get("from") == m.get("to").split(
        "@")[1].split("/")[0]


def test_it_is_announced(alice, server):
    """3.1.1, 8: feature, node, stream feature"""
    assert AMP in alice.disco()
    a = alice.iq("get", "<query xmlns='%s' node='%s'/>" % (NS.DISCO_INFO, AMP), to=server.domain)
    found = {f.get("var") for f in children(child(a, "query"), "feature")}
    assert found == {AMP} | {"%s?%s" % (AMP, x) for x in (
        "action=alert", "action=drop", "action=error", "action=notify", "condition=deliver",
        "condition=expire-at", "condition=match-resource")}
    assert child(alice.features, "amp", "http://jabber.org/features/amp") is not None


@pytest.mark.parametrize("rule,condition,detail", [
    (("explode", "deliver", "stored"), "bad-request", "unsupported-actions"),
    (("drop", "moon", "full"), "bad-request", "unsupported-conditions"),
    (("drop", "deliver", "pigeon"), "not-acceptable", "invalid-rules"),
    (("drop", "match-resource", ""), "not-acceptable", "invalid-rules"),
    (("drop", "expire-at", "soon"), "not-acceptable", "invalid-rules"),
    (("alert", "expire-at", "2100-01-01T00:00:00Z"), "not-acceptable", "invalid-rules")])
def test_rules_that_are_none(alice, server, rule, condition, detail):
    """6.1: all rules come back, and those that are the cause in the error."""
    send(alice, server.account().jid, ("notify", "deliver", "direct"), rule)
    m = alice.expect("message", type_="error", id="a1", from_=server.domain)
    assert error(m) == ("modify", condition)
    wrong, = children(child(child(m, "error"), detail, AMP), "rule")
    assert wrong.get("value") == rule[2]
    assert len(child(m, "amp", AMP)) == 2


def test_rules_need_an_id(alice, server):
    """1.3"""
    alice.send("<message to='%s'><body>x</body><amp xmlns='%s'><rule action='drop' "
               "condition='deliver' value='stored'/></amp></message>" % (server.account().jid, AMP))
    assert error(alice.expect("message")) == ("modify", "bad-request")


def test_who_is_away(alice, server, connect):
    """3.3.1, 3.4: a notice, an alert, an error, or silence."""
    bob = server.account()
    for action in ("notify", "alert", "error", "drop"):
        rule = (action, "deliver", "stored")
        send(alice, bob.jid, ("drop", "deliver", "direct"), rule)
        if action == "drop":
            alice.settle(bob.jid)
            alice.expect_nothing()
            continue
        m = alice.expect("message", type_="error" if action == "error" else None)
        told(m, action, rule, bob.jid)
        if action == "error":
            assert error(m) == ("modify", "undefined-condition")
            assert child(child(m, "error"), "failed-rules", ERRORS)[0].get("action") == "error"
    # Only the notice let the message go on; it tells whom it was for.
    c = connect(bob, server=server, presence="")
    m = c.expect("message")
    assert text(m, "body") == "Who's there?"
    assert child(m, "amp", AMP).get("from") == alice.jid and child(m, "amp", AMP).get("to") == bob.jid
    c.expect_nothing()


def test_who_is_there(alice, server, connect):
    """3.3.3: the client that is named, another one, or any."""
    bob = connect(server.account(), "work", server=server, presence="")
    home = bob.bare + "/home"
    for to, value, is_met in ((bob.jid, "exact", True), (bob.jid, "other", False), (bob.jid, "any", True),
                              (home, "exact", False), (home, "other", True), (home, "any", True),
                              (bob.bare, "exact", False), (bob.bare, "other", True)):
        rule = ("notify", "match-resource", value)
        send(alice, to, rule)
        assert text(bob.expect("message"), "body") == "Who's there?"
        if is_met:
            told(alice.expect("message"), "notify", rule, to)
        alice.expect_nothing()
    send(alice, bob.jid, ("notify", "deliver", "direct"), ("error", "match-resource", "any"))
    told(alice.expect("message"), "notify", ("notify", "deliver", "direct"), bob.jid)
    assert name(bob.expect("message")) == "message"


def test_nobody_can_take_it(alice, server):
    """A message for a client that is not there (RFC 6121 8.5.3.2.1)."""
    to = server.account().jid + "/home"
    send(alice, to, ("alert", "deliver", "none"), type_="normal")
    told(alice.expect("message"), "alert", ("alert", "deliver", "none"), to)


def test_messages_run_out(alice, server, connect):
    """3.3.2: what is too late is not delivered, now or later."""
    bob = server.account()
    send(alice, bob.jid, ("drop", "expire-at", stamp(-5)), id_="late")
    send(alice, bob.jid, ("drop", "expire-at", stamp(3600)), id_="early")
    alice.settle(bob.jid)
    c = connect(bob, server=server, presence="")
    assert c.expect("message").get("id") == "early"
    c.expect_nothing()


def test_strangers_learn_nothing(make_server, connect):
    """9: unless they may see the recipient's presence."""
    s = make_server({"host_types": {"people": {"plugins": {"amp": {}}}}})
    alice, account = connect(s.account(), server=s, presence=""), s.account()
    send(alice, account.jid, ("error", "deliver", "stored"))
    alice.settle(account.jid)
    alice.expect_nothing()
    bob = connect(account, server=s, presence="")
    assert text(bob.expect("message"), "body") == "Who's there?"
    send(alice, account.jid, ("error", "deliver", "direct"))
    assert text(bob.expect("message"), "body") == "Who's there?"
    alice.expect_nothing()
    alice.send("<presence type='subscribe' to='%s'/>" % bob.bare)
    bob.until(lambda e: e.get("type") == "subscribe")
    bob.send("<presence type='subscribed' to='%s'/>" % alice.bare)
    alice.until(lambda e: e.get("from") == bob.jid)
    alice.barrier()
    send(alice, account.jid, ("error", "deliver", "direct"))
    m = alice.until(lambda e: name(e) == "message")
    told(m, "error", ("error", "deliver", "direct"), account.jid)

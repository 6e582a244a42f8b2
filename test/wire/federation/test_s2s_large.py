"""Servers and components may send larger stanzas than clients, and one that can't pass takes no others with
it."""

import pytest

from mk import NS, child, name, text
from mk.component import Component, listen

HERE, THERE = "capulet.example", "montague.example"
ROMEO = "romeo@" + THERE
LIMITS = "urn:xmpp:stream-limits:0"
PUBSUB = "http://jabber.org/protocol/pubsub"
BAD = {"bytes": "<body>%s</body>" % ("x" * 1100000), "elements": "<a xmlns='urn:x'>%s</a>" % ("<b/>" * 70000),
       "depth": "<a xmlns='urn:x'>" + "<a>" * 300 + "</a>" * 301,
       "attributes": "<a xmlns='urn:x'%s/>" % "".join(" a%d=''" % k for k in range(100)), "prefix": "<x:a/>"}


@pytest.fixture
def stage(request, network, connect):
    return network.stage(connect, HERE, THERE, **getattr(request, "param", {}))


def message(from_, to, content, id_="m"):
    return "<message type='chat' id='%s' from='%s' to='%s'>%s</message>" % (id_, from_, to, content)


def next_message(c):
    return c.until(lambda e: name(e) == "message")


def condition(e):
    assert e.get("type") == "error"
    return name(child(e, "error")[0])


def end_stream(c, error, words=""):
    c.send("<stream:error><{0} xmlns='{1}'/><text xmlns='{1}'>{2}</text></stream:error></stream:stream>"
           .format(error, "urn:ietf:params:xml:ns:xmpp-streams", words))


def why(s):
    return " ".join(s.ctl("s2s", "why", THERE).stdout.split())


# ---- incoming --------------------------------------------------------------------------------

def test_what_comes(stage):
    """Each bad stanza is counted (XEP-0198) and answered; the limit is announced (XEP-0478)."""
    s, juliet, there = stage
    c = there.log_in(s, counts=True)
    assert text(child(c.features, "limits", LIMITS), "max-bytes") == str(1 << 20)
    c.send(message(ROMEO, juliet.jid, "<body>%s</body><a xmlns='urn:x'>%s</a>" % (
        "x" * 400000, "<b/>" * 9000)))
    assert len(text(next_message(juliet), "body")) == 400000
    c.send(message(ROMEO, "a b@" + HERE, "", "address") + message("a b@" + THERE, juliet.jid, ""))
    for kind, content in reversed(BAD.items()):
        c.send(message(ROMEO, juliet.jid, content, kind) + message(ROMEO, juliet.jid, "<body>next</body>"))
        assert text(next_message(juliet), "body") == "next"
    c.send("<r xmlns='%s'/>" % NS.SM)
    c.expect("a", NS.SM, h=str(3 + 2 * len(BAD)))
    back = there.accept_dialback()
    errors = [next_message(back) for _ in range(1 + len(BAD))]
    assert {e.get("id"): condition(e) for e in errors} == dict(
        dict.fromkeys(BAD, "policy-violation"), address="jid-malformed")
    assert "limit of 1048576 bytes" in why(s) and "max_stanza_in" in why(s)
    c.send("<iq type='result' id='q' from='%s' to='%s'>%s</iq>" % (ROMEO, juliet.jid, BAD["bytes"]))
    assert condition(juliet.until(lambda e: e.get("id") == "q")) == "policy-violation"


def test_a_stream_that_has_proved_nothing(stage):
    """It has the limits of clients, and a bad stanza is no way to write for another domain."""
    s, juliet, there = stage
    c = there.connect(s)
    c.send(message(ROMEO, juliet.jid, BAD["depth"]))
    c.expect_stream_error("policy-violation")
    c = there.log_in(s)
    c.send("<iq type='result' id='q' from='tybalt.example' to='%s'>%s</iq>" % (juliet.jid, BAD["depth"]))
    c.expect_stream_error("invalid-from")
    juliet.expect_nothing()


def test_a_component(make_server, connect):
    s = make_server(start=False)
    listen(s)
    gateway = "irc." + s.domain
    s.config["host_types"]["people"]["plugins"]["component"].setdefault("components", {})[gateway] = {
        "secret": "x"}
    juliet = connect(s.start().account(), server=s, presence="")
    c = Component(s, s.component_port, gateway).login("x")
    for kind, content in BAD.items():
        c.send(message(gateway, juliet.jid, content, kind))
        assert condition(c.until(lambda e: e.get("id") == kind)) == "policy-violation"
    c.send("<iq type='result' id='q' from='%s' to='%s'>%s</iq>" % (gateway, juliet.jid, BAD["bytes"]))
    assert condition(juliet.until(lambda e: e.get("id") == "q")) == "policy-violation"
    c.send(message(gateway, juliet.jid, "<body>%s</body>" % ("x" * 400000)))
    assert len(text(next_message(juliet), "body")) == 400000
    c.kill()


# ---- outgoing --------------------------------------------------------------------------------

@pytest.mark.parametrize("stage", [{"max_stanza_out": "20KB"}], indirect=True)
def test_what_is_too_large_for_the_other_server(stage):
    """It is not sent. The one who waits for an answer gets an error."""
    s, juliet, there = stage
    large = juliet.message(ROMEO, "x" * 30000)
    juliet.send("<iq type='result' id='q' to='%s/r'><a xmlns='urn:x'>%s</a></iq>" % (ROMEO, "x" * 30000))
    juliet.message(ROMEO, "next")
    c = there.accept_dialback()
    got = {name(e): e for e in (c.recv(), c.recv())}
    assert text(got["message"], "body") == "next" and condition(got["iq"]) == "policy-violation"
    assert condition(juliet.until(lambda e: e.get("id") == large)) == "policy-violation"
    assert "too large for the other server" in why(s) and "max_stanza_out" in why(s)


@pytest.mark.parametrize("counts", [False, True])
def test_a_server_with_a_lower_limit(stage, counts):
    """It ends the stream, and reads nothing behind that stanza."""
    s, juliet, there = stage
    sent = [juliet.message(ROMEO, body) for body in ("before", "x" * 30000, "behind")]
    juliet.settle(juliet.bare)
    c = there.accept_dialback(counts=counts)
    assert text(next_message(c), "body") == "before"
    if counts:
        c.expect("r", NS.SM)
        c.send("<a xmlns='%s' h='1'/>" % NS.SM)
    next_message(c)
    end_stream(c, "policy-violation", "That is a lot")
    assert text(next_message(there.accept_dialback()), "body") == "behind"
    assert condition(juliet.until(lambda e: e.get("id") == sent[1])) == "policy-violation"
    assert "That is a lot" in why(s)


def test_a_server_that_resets_the_connection_over_a_large_stanza(stage):
    _, juliet, there = stage
    sent = [juliet.message(ROMEO, body) for body in ("x" * 30000, "behind")]
    for _ in range(3):
        c = there.accept_dialback(counts=True)
        next_message(c)
        c.reset()
    assert text(next_message(there.accept_dialback()), "body") == "behind"
    assert condition(juliet.until(lambda e: e.get("id") == sent[0])) == "policy-violation"


def test_a_stanza_that_ends_every_stream(stage):
    """Stanzas go one at a time until it is found."""
    s, juliet, there = stage
    sent = [juliet.message(ROMEO, body) for body in ("bad", "behind")]
    juliet.settle(juliet.bare)
    for _ in range(2):
        c = there.accept_dialback(counts=True)
        assert text(next_message(c), "body") == "bad"
        end_stream(c, "invalid-xml")
    assert text(next_message(there.accept_dialback()), "body") == "behind"
    assert condition(juliet.until(lambda e: e.get("id") == sent[0])) == "policy-violation"


def test_a_full_page_of_items(network, connect):
    """The largest answer of our PubSub passes in both directions of a stream."""
    a, b = (network.server(d) for d in ("a.test", "b.test"))
    network.start()
    anna, carl = (connect(s.account(), server=s, presence="") for s in (a, b))
    options = "".join("<field var='%s'><value>%s</value></field>" % f for f in (
        ("FORM_TYPE", PUBSUB + "#publish-options"), ("pubsub#access_model", "open"),
        ("pubsub#max_items", 20)))
    for _ in range(17):
        assert anna.iq("set", "<pubsub xmlns='%s'><publish node='blog'><item><x xmlns='urn:x'>%s</x></item>"
                       "</publish><publish-options><x xmlns='jabber:x:data' type='submit'>%s</x>"
                       "</publish-options></pubsub>" % (PUBSUB, "x" * 32740, options)).get("type") == "result"
    answer = carl.iq("get", "<pubsub xmlns='%s'><items node='blog'/></pubsub>" % PUBSUB, to=anna.bare)
    assert answer.get("type") == "result" and len(child(answer[0], "items")) >= 15

"""XEP-0288: one connection for both directions. The other server is played by the tests."""

import socket

import pytest

from mk import NS, child, name, text
from mk.federation import DIALBACK, SERVER

CAPULET, MONTAGUE = "capulet.lit", "montague.lit"
BIDI = "<bidi xmlns='urn:xmpp:features:bidi'/>"
EXTERNAL = "<mechanisms xmlns='%s'><mechanism>EXTERNAL</mechanism></mechanisms>" % NS.SASL
ERRORS = "<dialback xmlns='urn:xmpp:features:dialback'><errors/></dialback>"


@pytest.fixture
def stage(network, connect):
    return network.stage(connect, CAPULET, MONTAGUE)


def by_certificate(montague):
    """Example 3."""
    c = montague.accept(features=EXTERNAL + BIDI)
    c.expect("bidi", "urn:xmpp:bidi")
    c.expect("auth", NS.SASL, mechanism="EXTERNAL")
    c.send("<success xmlns='%s'/>" % NS.SASL)
    c.reader = type(c.reader)()
    c.read_header()
    c.write_header(CAPULET, id_="b5cd769b1dc292c6f6557fe76cabc4d112333f9a")
    c.send("<stream:features><sm xmlns='%s'/></stream:features>" % NS.SM)
    return c


def by_dialback(montague, more="<sm xmlns='%s'/>" % NS.SM):
    """Example 4."""
    c = montague.accept(features=ERRORS + BIDI + more)
    c.expect("bidi", "urn:xmpp:bidi")
    c.expect("result", DIALBACK)
    c.send("<db:result from='%s' to='%s' type='valid'/>" % (MONTAGUE, CAPULET))
    return c


@pytest.mark.parametrize("begin", [by_certificate, by_dialback])
def test_the_other_server_answers_by_the_same_stream(stage, begin):
    s, juliet, montague = stage
    juliet.send("<iq to='%s' type='get' id='8dfc70af'><ping xmlns='urn:xmpp:ping'/></iq>" % MONTAGUE)
    c = begin(montague)
    c.expect("enable", NS.SM)
    c.expect("iq", SERVER, from_=juliet.jid, id="8dfc70af")
    c.send("<enabled xmlns='%s'/><iq from='%s' to='%s' type='result' id='8dfc70af'/><r xmlns='%s'/>" % (
        NS.SM, MONTAGUE, juliet.jid, NS.SM))
    juliet.expect("iq", type="result", id="8dfc70af")
    c.until(lambda e: name(e) == "a" and e.get("h") == "1")
    assert s.ctl_json("s2s", "list") == [{"domain": MONTAGUE, "to": "open", "from": 0, "waiting": 0}]


def test_the_shaper_holds_for_what_it_answers(network, connect):
    """The long message takes it six minutes."""
    s, montague = network.server(CAPULET), network.play(MONTAGUE)
    network.know(s, MONTAGUE, montague.place)
    s.config["shapers"] = {"servers": {"byte_rate": 256, "byte_burst": "8KB"}}
    s.config["listeners"][-1]["shaper"] = "servers"
    juliet = connect(s.start().account("juliet"), server=s, presence="")
    juliet.message("romeo@" + MONTAGUE, "hello")
    c = by_dialback(montague, more="")
    c.expect("message", SERVER)
    c.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
    for body in "short", 100000 * "x":
        c.send("<message from='romeo@%s' to='%s'><body>%s</body></message>" % (MONTAGUE, juliet.jid, body))
    assert text(juliet.expect("message"), "body") == "short"
    for _ in range(10):
        juliet.expect_nothing()


def test_another_domain_needs_a_stream_of_its_own(stage):
    """XEP-0220 2.5: resource-constraint."""
    _, juliet, montague = stage
    juliet.message("romeo@" + MONTAGUE, "hello")
    c = by_dialback(montague)
    c.send("<db:result from='conference.%s' to='%s'>1bac3ef5</db:result>" % (MONTAGUE, CAPULET))
    e = c.until(lambda e: name(e) == "result")
    assert (e.get("to"), e.get("type")) == ("conference." + MONTAGUE, "error")
    c.send("<message from='romeo@%s' to='%s'><body>hi</body></message>" % (MONTAGUE, juliet.jid))
    assert text(juliet.until(lambda e: name(e) == "message"), "body") == "hi"


@pytest.mark.parametrize("from_, to", [("romeo@verona.lit", "juliet@" + CAPULET),
                                       ("romeo@" + MONTAGUE, "juliet@conference." + CAPULET)])
def test_what_was_not_proved(stage, from_, to):
    _, juliet, montague = stage
    juliet.message("romeo@" + MONTAGUE, "hello")
    c = by_dialback(montague)
    c.send("<message from='%s' to='%s'><body>hi</body></message>" % (from_, to))
    c.expect_stream_error("invalid-from")


def write(c, juliet, body):
    c.send("<message from='romeo@%s' to='%s'><body>%s</body></message>" % (MONTAGUE, juliet.jid, body))


def test_what_comes_behind_our_end_of_the_stream(stage):
    """RFC 6120 4.4: it counts until the other side has closed the stream, too."""
    s, juliet, montague = stage
    juliet.message("romeo@" + MONTAGUE, "hello")
    c = by_dialback(montague, more="")
    c.expect("message", SERVER)
    s.ctl("s2s", "reset", MONTAGUE)
    assert c.event()[0] == "close"
    write(c, juliet, "late")
    assert text(juliet.expect("message"), "body") == "late"
    c.send("</stream:stream>")
    assert c.event()[0] == "end"


def test_the_last_acknowledgement(stage):
    """XEP-0198 4: what came is told before our end of the stream, and what comes behind it is not taken:
    the other side sends that again."""
    s, juliet, montague = stage
    juliet.message("romeo@" + MONTAGUE, "hello")
    c = by_dialback(montague)
    c.expect("enable", NS.SM)
    c.expect("message", SERVER)
    c.send("<enabled xmlns='%s'/><a xmlns='%s' h='1'/>" % (NS.SM, NS.SM))
    write(c, juliet, "in time")
    assert text(juliet.expect("message"), "body") == "in time"
    s.ctl("s2s", "reset", MONTAGUE)
    c.until(lambda e: name(e) == "a" and e.get("h") == "1")
    assert c.event()[0] == "close"
    write(c, juliet, "late")
    c.send("</stream:stream>")
    assert c.event()[0] == "end"
    juliet.expect_nothing()


def test_nobody_may_answer_who_does_not_offer_it(stage):
    _, juliet, montague = stage
    juliet.message("romeo@" + MONTAGUE, "hello")
    c = montague.accept(features=ERRORS)
    c.expect("result", DIALBACK)
    c.send("<db:result from='%s' to='%s' type='valid'/>" % (MONTAGUE, CAPULET))
    c.expect("message", SERVER)
    write(c, juliet, "forged")
    c.send("<r xmlns='%s'/>" % NS.SM)
    c.until(lambda e: name(e) == "a")      # it has read that
    juliet.expect_nothing()


# ---- streams that the other server opens -------------------------------------------------

def log_in(montague, s, network):
    """Example 3."""
    c = montague.connect(s, certificate=network.certificate(MONTAGUE))
    assert child(c.features, "bidi", "urn:xmpp:features:bidi") is not None
    c.send("<bidi xmlns='urn:xmpp:bidi'/>"
           "<auth xmlns='%s' mechanism='EXTERNAL'>bW9udGFndWUubGl0</auth>" % NS.SASL)
    c.expect("success", NS.SASL)
    c.reader = type(c.reader)()
    c.write_header(CAPULET)
    c.read_header()
    c.expect("features")
    return c


def show_key(montague, s, network):
    """Example 4; the certificate says that the key is right."""
    c = montague.connect(s, certificate=network.certificate(MONTAGUE))
    c.send("<bidi xmlns='urn:xmpp:bidi'/><db:result from='%s' to='%s'>key</db:result>" % (MONTAGUE, CAPULET))
    c.expect("result", DIALBACK, type="valid")
    return c


def hear(c, n):
    return [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(n)]


@pytest.mark.parametrize("begin", [log_in, show_key])
def test_this_server_answers_by_the_same_stream(stage, network, begin):
    s, juliet, montague = stage
    c = begin(montague, s, network)
    c.send("<iq from='romeo@%s/x' to='%s' type='get' id='8dfc70af'><ping xmlns='urn:xmpp:ping'/></iq>" % (
        MONTAGUE, CAPULET))
    c.expect("iq", SERVER, from_=CAPULET, id="8dfc70af", type="result")
    for k in range(20):
        juliet.message("romeo@" + MONTAGUE, str(k))
    assert hear(c, 20) == [str(k) for k in range(20)]
    assert s.ctl_json("s2s", "list") == [{"domain": MONTAGUE, "to": "open", "from": 1, "waiting": 0}]
    assert "by a stream that the domain's server has opened" in s.ctl("s2s", "why", MONTAGUE).stdout


@pytest.mark.parametrize("is_orderly", [True, False])
def test_what_is_left_goes_by_another_stream(stage, network, is_orderly):
    """XEP-0198 in both directions; what the other server has not acknowledged comes again."""
    s, juliet, montague = stage
    c = log_in(montague, s, network)
    juliet.message("romeo@" + MONTAGUE, "not counted")
    assert hear(c, 1) == ["not counted"]
    c.send("<enable xmlns='%s' resume='true'/>" % NS.SM)
    c.until(lambda e: name(e) == "enabled")
    for k in range(4):
        juliet.message("romeo@" + MONTAGUE, str(k))
    assert hear(c, 4) == ["0", "1", "2", "3"]
    c.until(lambda e: name(e) == "r")
    c.send("<a xmlns='%s' h='3'/><r xmlns='%s'/>" % (NS.SM, NS.SM))
    c.until(lambda e: name(e) == "a")      # it has read that
    if is_orderly:
        c.send("</stream:stream>")
        c.until(lambda e: name(e) == "a")
        assert c.event()[0] == "close"
    c.reset()
    juliet.message("romeo@" + MONTAGUE, "4")
    c = by_dialback(montague)
    assert hear(c, 2) == ["3", "4"]


def test_the_other_server_resumes_its_stream(stage, network):
    """XEP-0198 5: it tells what it has had, so that nothing comes twice."""
    s, juliet, montague = stage
    c = log_in(montague, s, network)
    c.send("<enable xmlns='%s' resume='true'/>" % NS.SM)
    id_ = c.until(lambda e: name(e) == "enabled").get("id")
    for k in range(4):
        juliet.message("romeo@" + MONTAGUE, str(k))
    assert hear(c, 4) == ["0", "1", "2", "3"]
    c.send("<a xmlns='%s' h='1'/><r xmlns='%s'/>" % (NS.SM, NS.SM))
    c.until(lambda e: name(e) == "a")      # it has read that
    c.reset()
    juliet.message("romeo@" + MONTAGUE, "4")
    c = log_in(montague, s, network)
    c.send("<resume xmlns='%s' previd='%s' h='3'/>" % (NS.SM, id_))
    c.until(lambda e: name(e) == "resumed")
    assert hear(c, 2) == ["3", "4"]
    c.until(lambda e: name(e) == "r")
    c.send("<a xmlns='%s' h='5'/>" % NS.SM)
    juliet.message("romeo@" + MONTAGUE, "5")
    assert hear(c, 1) == ["5"]


def test_an_upgrade_while_a_stream_waits_to_be_resumed(stage, network):
    """The new process waits on, and does not send again what the other server has had."""
    s, juliet, montague = stage
    c = log_in(montague, s, network)
    c.send("<enable xmlns='%s' resume='true'/>" % NS.SM)
    id_ = c.until(lambda e: name(e) == "enabled").get("id")
    for k in range(2):
        juliet.message("romeo@" + MONTAGUE, str(k))
    assert hear(c, 2) == ["0", "1"]
    c.reset()
    s.ctl("upgrade")
    c = log_in(montague, s, network)
    c.send("<resume xmlns='%s' previd='%s' h='1'/>" % (NS.SM, id_))
    c.until(lambda e: name(e) == "resumed")
    assert hear(c, 1) == ["1"]


def test_an_upgrade_keeps_the_count_of_a_server_that_was_never_written_to(stage, network):
    s, juliet, montague = stage
    c = log_in(montague, s, network)
    c.send("<enable xmlns='%s' resume='true'/>" % NS.SM)
    id_ = c.until(lambda e: name(e) == "enabled").get("id")
    write(c, juliet, "hello")
    assert hear(juliet, 1) == ["hello"]
    s.ctl("upgrade")
    c = log_in(montague, s, network)
    c.send("<resume xmlns='%s' previd='%s' h='0'/>" % (NS.SM, id_))
    c.expect("resumed", NS.SM, h="1")


def test_only_domains_that_were_named(stage, network):
    """2.2: another domain of this server opens a stream of its own; and so does this one after a reset."""
    s, juliet, montague = stage
    c = log_in(montague, s, network)
    room = "hall@conference." + CAPULET
    juliet.send("<presence to='%s/j'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % room)
    juliet.until(lambda e: name(e) == "message" and child(e, "subject") is not None)
    juliet.send("<message to='%s'><x xmlns='http://jabber.org/protocol/muc#user'>"
                "<invite to='romeo@%s'/></x></message>" % (room, MONTAGUE))
    own = montague.accept()
    own.expect("result", DIALBACK, from_="conference." + CAPULET)
    juliet.message("romeo@" + MONTAGUE, "hello")
    assert hear(c, 1) == ["hello"]
    s.ctl("s2s", "reset", MONTAGUE)
    assert c.event()[0] == "close"
    c.send("</stream:stream>")
    juliet.message("romeo@" + MONTAGUE, "hello again")
    assert hear(by_dialback(montague), 1) == ["hello again"]


def test_nobody_has_asked_for_it(stage, network):
    s, juliet, montague = stage
    c = montague.connect(s, certificate=network.certificate(MONTAGUE))
    c.send("<db:result from='%s' to='%s'>key</db:result><bidi xmlns='urn:xmpp:bidi'/>" % (MONTAGUE, CAPULET))
    c.expect("result", DIALBACK, type="valid")
    juliet.message("romeo@" + MONTAGUE, "hello")
    assert hear(by_dialback(montague), 1) == ["hello"]


def test_white_space(network, connect):
    """RFC 6120 4.6.1: on streams of both sides."""
    s, juliet, p = network.stage(connect, CAPULET, MONTAGUE, ping="1s")
    juliet.message("romeo@" + MONTAGUE, "hello")
    c = by_dialback(p)
    c.expect("enable", NS.SM)
    c.send("<enabled xmlns='%s'/>" % NS.SM)
    c.until(lambda e: name(e) == "r")
    c.send("<a xmlns='%s' h='1'/>" % NS.SM)
    assert c.sock.recv(100) == b" "
    c = p.connect(s, certificate=p.certificate)
    c.send("<db:result from='%s' to='%s'>key</db:result>" % (MONTAGUE, CAPULET))
    c.expect("result", DIALBACK, type="valid")
    assert c.sock.recv(100) == b" "


def test_the_new_program_counts_on(stage):
    """XEP-0198 5: after `meerkatctl upgrade` the stream is resumed, and what comes by it is acknowledged."""
    s, juliet, montague = stage
    juliet.message("romeo@" + MONTAGUE, "hello")
    c = by_dialback(montague)
    c.expect("enable", NS.SM)
    c.expect("message", SERVER)
    c.send("<enabled xmlns='%s' id='some-long-sm-id' resume='true'/>" % NS.SM)
    write(c, juliet, "before")
    assert text(juliet.expect("message"), "body") == "before"
    s.ctl("upgrade")
    c = by_dialback(montague)
    c.expect("resume", NS.SM, previd="some-long-sm-id", h="1")
    c.send("<resumed xmlns='%s' h='1' previd='some-long-sm-id'/>" % NS.SM)
    write(c, juliet, "after")
    assert text(juliet.expect("message"), "body") == "after"
    c.send("<r xmlns='%s'/>" % NS.SM)
    assert c.until(lambda e: name(e) == "a").get("h") == "2"

"""XEP-0220 2.6: several domains of both servers by one stream. The other server is played by the tests."""

import re

import pytest

from mk import NS, child, name, ns, text
from mk.federation import DIALBACK, SERVER, Played, dialback_key

CAPULET, MONTAGUE, CHAT = "capulet.example", "montague.example", "chat.montague.example"
SECRET, ID = "s3cr3tf0rd14lb4ck", "D60000229F"
ERRORS = "<dialback xmlns='urn:xmpp:features:dialback'><errors/></dialback>"
BIDI = "<bidi xmlns='urn:xmpp:features:bidi'/>"


@pytest.fixture
def stage(network, connect):
    """stage(names of the other server's certificate): a Meerkat, a user there, the other server, which has
    montague.example and chat.montague.example, and its stream to the first, which has a message."""
    def stage(*names, known=False, features=ERRORS, **settings):
        s = network.server(CAPULET, secret=SECRET, **settings)
        s.config["server"]["workers"] = 1      # each has streams of its own
        p = Played(MONTAGUE, network.certificate(*names or (MONTAGUE,), known=known))
        network.played.append(p)
        for domain in MONTAGUE, CHAT:
            network.know(s, domain, p.place)
        juliet = connect(s.start().account("juliet"), server=s, presence="")
        juliet.message("romeo@" + MONTAGUE, "hello")
        c = p.accept(features=features)
        if BIDI in features:
            c.expect("bidi", "urn:xmpp:bidi")
        believe(c, MONTAGUE)
        assert next_message(c).get("to") == "romeo@" + MONTAGUE
        return s, juliet, p, c
    return stage


def next_message(c):
    return c.until(lambda e: name(e) == "message")


def believe(c, domain, type_="valid", more=""):
    """It wants to write to this domain; with a key of that one and this stream."""
    e = c.until(lambda e: ns(e) != NS.SM)
    c.is_(e, "result", DIALBACK, from_=CAPULET, to=domain)
    assert "".join(e.itertext()).strip() == dialback_key(SECRET, domain, CAPULET, ID)
    c.send("<db:result from='%s' to='%s' type='%s'>%s</db:result>" % (domain, CAPULET, type_, more))


def test_another_domain_of_the_server(stage):
    """2.6.2: nothing is written to it before the server has taken the key for that pair, too."""
    s, juliet, _, c = stage()
    for k in range(3):
        juliet.message("hall@" + CHAT, str(k))
    believe(c, CHAT)
    for k in range(3):
        assert text(c.expect("message", SERVER, to="hall@" + CHAT), "body") == str(k)
    juliet.message("romeo@" + MONTAGUE, "still here")
    c.expect("message", SERVER, to="romeo@" + MONTAGUE)
    assert {r["domain"]: r["to"] for r in s.ctl_json("s2s", "list")} == {MONTAGUE: "open", CHAT: "open"}
    assert "Its server is that of %s" % MONTAGUE in s.ctl("s2s", "why", CHAT).stdout


def needs_its_own(juliet, p):
    juliet.message("hall@" + CHAT, "hello")
    c = p.accept()
    believe(c, CHAT)
    c.expect("message", SERVER, to="hall@" + CHAT)


def test_a_server_that_does_not_tell_errors(stage):
    """2.6.2: such a server might close the stream."""
    _, juliet, p, _ = stage(features="<dialback xmlns='urn:xmpp:features:dialback'/>")
    needs_its_own(juliet, p)


@pytest.mark.parametrize("names", [(MONTAGUE,), (MONTAGUE, CHAT)])
def test_a_certificate_is_required(stage, names):
    """S-05: it has to name each domain that is written to."""
    _, juliet, p, c = stage(*names, known=True, require="certificate")
    juliet.message("hall@" + CHAT, "hello")
    if CHAT in names:
        believe(c, CHAT)
        c.expect("message", SERVER, to="hall@" + CHAT)
    else:                              # nor is it believed on a stream of its own
        p.accept().expect_closed()
        e = juliet.until(lambda e: e.get("type") == "error")
        assert child(child(e, "error"), "remote-server-timeout") is not None


@pytest.mark.parametrize("type_", ["invalid", "error"])
def test_the_server_does_not_take_it(stage, type_):
    """Then it gets a stream of its own, and the first one goes on."""
    _, juliet, p, c = stage()
    juliet.message("hall@" + CHAT, "hello")
    believe(c, CHAT, type_, "" if type_ == "invalid" else
            "<error type='cancel'><not-acceptable xmlns='%s'/></error>" % NS.STANZAS)
    own = p.accept()
    believe(own, CHAT)
    own.expect("message", SERVER, to="hall@" + CHAT)
    juliet.message("romeo@" + MONTAGUE, "still here")
    c.expect("message", SERVER, to="romeo@" + MONTAGUE)


def test_the_server_closes_the_stream_instead(stage):
    """From then on each domain has a stream of its own."""
    _, juliet, p, c = stage()
    juliet.message("hall@" + CHAT, "hello")
    c.expect("result", DIALBACK, to=CHAT)
    c.reset()
    own = p.accept()
    believe(own, CHAT)
    own.expect("message", SERVER, to="hall@" + CHAT)
    juliet.message("romeo@" + MONTAGUE, "again")
    own = p.accept()
    believe(own, MONTAGUE)
    own.expect("message", SERVER, to="romeo@" + MONTAGUE)


def test_the_stream_breaks(stage):
    """XEP-0198 5: it is resumed, with what was written to both domains; each is proved anew."""
    features = ERRORS + "<sm xmlns='%s'/>" % NS.SM
    _, juliet, p, c = stage(features=features)
    c.send("<enabled xmlns='%s' id='some-long-sm-id' resume='true'/>" % NS.SM)
    juliet.message("hall@" + CHAT, "1")
    believe(c, CHAT)
    next_message(c)
    juliet.message("hall@" + CHAT, "2")
    next_message(c)
    c.reset()
    juliet.message("hall@" + CHAT, "3")
    c = p.accept(features=features)
    believe(c, MONTAGUE)
    c.expect("resume", NS.SM, previd="some-long-sm-id")
    c.send("<resumed xmlns='%s' h='2' previd='some-long-sm-id'/>" % NS.SM)
    believe(c, CHAT)
    assert [text(next_message(c), "body") for _ in range(2)] == ["2", "3"]


def test_a_new_program_goes_on(stage):
    """The same after `meerkatctl upgrade`."""
    features = ERRORS + "<sm xmlns='%s'/>" % NS.SM
    s, juliet, p, c = stage(features=features)
    c.send("<enabled xmlns='%s' id='some-long-sm-id' resume='true'/>" % NS.SM)
    juliet.message("hall@" + CHAT, "1")
    believe(c, CHAT)
    next_message(c)
    s.ctl("upgrade")
    juliet.message("hall@" + CHAT, "2")
    c = p.accept(features=features)
    believe(c, MONTAGUE)
    c.expect("resume", NS.SM, previd="some-long-sm-id")
    c.send("<resumed xmlns='%s' h='1' previd='some-long-sm-id'/>" % NS.SM)
    believe(c, CHAT)
    assert [text(next_message(c), "body") for _ in range(2)] == ["1", "2"]


def test_who_may_answer_by_it(stage):
    """XEP-0288 2.2: the inverse of the pairs that were proved, and nobody else."""
    _, juliet, _, c = stage(features=ERRORS + BIDI)
    juliet.message("hall@" + CHAT, "hello")
    believe(c, CHAT)
    c.expect("message", SERVER, to="hall@" + CHAT)

    def write(domain):
        c.send("<message from='x@%s' to='%s'><body>from %s</body></message>" % (domain, juliet.jid, domain))
    for domain in CHAT, MONTAGUE:
        write(domain)
        assert text(juliet.until(lambda e: name(e) == "message"), "body") == "from " + domain
    write("verona.example")
    c.expect_stream_error("invalid-from")


def test_an_answer_that_nobody_asked_for(stage):
    """S-05: a server can't make itself the one of other domains."""
    _, juliet, _, c = stage(features=ERRORS + BIDI)
    c.send("<db:result from='%s' to='%s' type='valid'/>" % (CHAT, CAPULET))
    c.send("<message from='x@%s' to='%s'><body>forged</body></message>" % (CHAT, juliet.jid))
    c.expect_stream_error("invalid-from")
    juliet.expect_nothing()


def test_reset(stage):
    """It ends the stream, whoever shares it."""
    s, juliet, p, c = stage()
    juliet.message("hall@" + CHAT, "hello")
    believe(c, CHAT)
    c.expect("message", SERVER)
    s.ctl("s2s", "reset", CHAT)
    assert c.event()[0] == "close"
    c.send("</stream:stream>")
    needs_its_own(juliet, p)


def test_two_servers(network, connect):
    """Both have several domains: all pairs use one stream in each direction."""
    a, b = (network.server(*["%s.%s" % (d, t) for d in ("one", "two", "three")], require="certificate")
            for t in ("here", "there"))
    for s in a, b:
        s.config["server"]["workers"] = 1
    network.start()
    here, there = ([connect(s.account("user", domain=d), server=s, presence="") for d in s.config["domains"]]
                   for s in (a, b))
    for x in here:
        for y in there:
            x.message(y.jid, x.jid)
            assert text(y.until(lambda e: name(e) == "message"), "body") == x.jid
            y.message(x.jid, y.jid)
            assert text(x.until(lambda e: name(e) == "message"), "body") == y.jid
    for s in a, b:
        assert len([r for r in s.ctl_json("s2s", "list") if r["to"] == "open"]) == 3
    assert sum(int(n) for s in (a, b) for n in re.findall(r"meerkat_s2s_streams_out\S* (\d+)", s.ctl(
        "metrics").stdout)) in (1, 2)

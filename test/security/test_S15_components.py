"""S-15: components are let in by a secret, and trusted no further than their own address.

UnrealIRCd CVE-2026-114713, where a server that was let in spoke for all others; FreeSWITCH
GHSA-mjcm and GHSA-g7xg, which took messages from anybody. Servers as peers: test_S05_dialback.py.
"""

import pytest

import mk
from mk import NS, child, fence, name, to_str
from mk.component import Component, listen, wait_until_gone

OWN, OTHER, MANAGER = ("%s.%s" % (x, mk.server.DOMAIN) for x in ("own", "other", "manager"))
PRIVILEGE, DELEGATION, FORWARD = "urn:xmpp:privilege:2", "urn:xmpp:delegation:2", "urn:xmpp:forward:0"


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"component": {"queue": "64KB", "components": {
        OWN: {"secret": "own"}, OTHER: {"secret": "other"},
        MANAGER: {"secret": "manager", "delegate": ["urn:x"]}}}}}}})
    listen(server)
    yield server.start()
    server.close()


@pytest.fixture
def component(s):
    made = []

    def component(host, secret):
        made.append(Component(s, s.component_port, host))
        return made[-1].login(secret)
    yield component
    for c in made:
        c.kill()
    wait_until_gone(s)


@pytest.fixture
def people(s, connect):
    both = [connect(s.account(), server=s, presence="") for _ in range(2)]
    for c in both:
        c.barrier()
    return both


def nothing_came(a, b):
    got, _ = fence(a, b)
    assert not got, [to_str(e) for e in got]


@pytest.mark.parametrize("stanza", [
    "<message from='{from_}' to='{to}' id='f'><body>x</body></message>",
    "<presence from='{from_}' to='{to}'/>",
    "<presence type='subscribed' from='{from_}' to='{to}'/>",
    "<iq type='set' from='{from_}' to='{to}' id='f'><query xmlns='jabber:iq:roster'/></iq>"])
@pytest.mark.parametrize("who", [
    "user", "user/full", "domain", "another component", "below its own", "its own as a part", "elsewhere"])
def test_it_speaks_for_its_own_address(s, component, people, stanza, who):
    """Whoever else it claims to be: nobody hears it, and its stream goes on."""
    a, b = people
    c = component(OWN, "own")
    from_ = {"user": a.account.jid, "user/full": a.jid, "domain": s.domain,
             "another component": "x@" + OTHER, "below its own": "x@sub." + OWN,
             "its own as a part": "x@not" + OWN, "elsewhere": "x@there.test"}[who]
    c.send(stanza.format(from_=from_, to=b.jid))
    nothing_came(a, b)
    c.say("x@" + OWN, b.jid, "true")
    assert b.expect("message").get("from") == "x@" + OWN


FORGED = {
    "carbons": "<received xmlns='urn:xmpp:carbons:2'>%s</received>",
    "archive": "<result xmlns='urn:xmpp:mam:2' id='1'>%s</result>",
    "privilege": "<privilege xmlns='" + PRIVILEGE + "'>%s</privilege>",
    "delegation": "<delegation xmlns='" + DELEGATION + "'>%s</delegation>"}


@pytest.mark.parametrize("what", FORGED)
def test_what_it_forwards_is_not_taken_for_somebody_elses(s, component, people, what):
    """To the server, which must not send what is in it, and to a user, who must not believe it."""
    a, b = people
    c = component(OWN, "own")
    inner = ("<forwarded xmlns='%s'><message xmlns='jabber:client' from='%s' to='%s' type='chat'>"
             "<body>pay me</body></message></forwarded>" % (FORWARD, a.account.jid, b.jid))
    c.send("<message id='f' from='%s' to='%s'>%s</message>" % (OWN, s.domain, FORGED[what] % inner))
    e = c.until(lambda e: e.get("id") == "f")
    assert e.get("type") == "error"
    nothing_came(a, b)
    if what == "carbons":
        c.send("<message id='f' from='%s' to='%s'>%s</message>" % (OWN, b.jid, FORGED[what] % inner))
        c.say("x@" + OWN, b.jid, "end")
        while True:
            m = b.expect("message")
            assert child(m, "received", NS.CARBONS) is None
            if child(m, "body") is not None:
                break


@pytest.mark.parametrize("payload, type_", [
    ("<query xmlns='jabber:iq:roster'/>", "get"),
    ("<query xmlns='jabber:iq:roster'><item jid='evil@there.test'/></query>", "set"),
    ("<privileged_iq xmlns='%s'><iq xmlns='jabber:client' type='get' id='x'><ping xmlns='urn:xmpp:ping'/>"
     "</iq></privileged_iq>" % PRIVILEGE, "get")])
def test_privileges_are_granted(component, people, payload, type_):
    """For users who are there and for those who are not, the answer is the same."""
    a, _ = people
    c = component(OWN, "own")
    for to in a.account.jid, "nobody@" + mk.server.DOMAIN:
        c.send("<iq type='%s' id='r' from='%s' to='%s'>%s</iq>" % (type_, OWN, to, payload))
        e = c.until(lambda e: e.get("id") == "r")
        assert child(child(e, "error"), "forbidden", NS.STANZAS) is not None, to_str(e)


def test_who_answers_a_delegated_request(s, component, people):
    """Another component knows the id, and answers first."""
    a, _ = people
    manager, thief = component(MANAGER, "manager"), component(OWN, "own")
    a.send("<iq type='get' id='q1' to='%s'><x xmlns='urn:x'/></iq>" % s.domain)
    q = manager.until(lambda e: name(e) == "iq" and child(e, "delegation", DELEGATION) is not None)
    answer = ("<iq type='result' id='%s' from='%%s' to='%s'><delegation xmlns='%s'><forwarded xmlns='%s'>"
              "<iq xmlns='jabber:client' type='result' id='q1' to='%s'><x xmlns='urn:x' by='%%s'/></iq>"
              "</forwarded></delegation></iq>" % (q.get("id"), s.domain, DELEGATION, FORWARD, a.jid))
    thief.send(answer % (OWN, "thief"))
    thief.send("<iq type='get' id='p' from='%s' to='%s'><ping xmlns='urn:xmpp:ping'/></iq>" % (OWN, s.domain))
    thief.expect("iq", id="p")
    manager.send(answer % (MANAGER, "manager"))
    assert a.expect("iq", id="q1")[0].get("by") == "manager"


@pytest.mark.real_time("measures memory")
def test_a_flood_of_presence(s, component, people):
    """It costs the one who is flooded, not the others, and no memory afterwards."""
    a, b = people
    c = component(OWN, "own")
    before = s.rss()
    for k in range(50):
        c.send("".join("<presence from='u%d-%d@%s/x' to='%s'/>" % (k, n, OWN, a.account.jid)
                       for n in range(200)))
        b.iq("get", "<ping xmlns='urn:xmpp:ping'/>", to=s.domain)
        a.until(lambda e: e.get("from") == "u%d-199@%s/x" % (k, OWN))
    if not s.sanitized:
        assert s.rss() - before < 16 * 1024 * 1024


def test_guessing_a_secret_takes_time(make_server):
    """Who was wrong often is refused even with the right one, for a while."""
    s = make_server({"host_types": {"people": {"plugins": {"component": {"components": {
        OWN: {"secret": "own"}}}}}}}, start=False)
    listen(s)
    s.start()
    for secret in 30 * ["guess"] + ["own"]:
        c = Component(s, s.component_port, OWN).begin()
        c.handshake(secret)
        c.expect_stream_error("not-authorized")
        c.kill()

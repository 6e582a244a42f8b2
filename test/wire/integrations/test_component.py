"""Components: gateways and services that connect to the server (XEP-0114, XEP-0225, XEP-0356)."""

import contextlib
import re
import time

import pytest

import mk
from mk import NS, child, name, text
from mk.component import ACCEPT, Component, listen, wait_until_gone

pytestmark = mk.without("pubsub", why="a component has its address, as in the examples of XEP-0356")

PLAYS, IRC, QUIET, BOTH, SHARED, LATEST, PUBSUB, HALL = ("%s.%s" % (x, mk.server.DOMAIN) for x in (
    "plays", "irc", "quiet", "both", "shared", "latest", "pubsub", "hall"))
SECRETS = {PLAYS: {"secret": "test"}, IRC: {}, QUIET: {"hidden": True},
           BOTH: {"several": "failover"}, SHARED: {"several": "balance"},
           LATEST: {"several": "replace"}, PUBSUB: {
               "roster": "both", "message": True, "iq": ["urn:xmpp:ping get", "urn:x both"],
               "presence": "roster"},
           "hall.@HOST@": {"host_type": "people"},
           "shakespeare.lit": {}, mk.server.DOMAIN: {}}
ITEMS = "http://jabber.org/protocol/disco#items"


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"component": {
        "secret": "shared", "components": SECRETS, "queue": "64KB"}}}}})
    listen(server)
    server.sasl_port = server.new_port()
    server.config["listeners"].append({"kind": "component", "address": "127.0.0.1", "login": "sasl",
                                       "port": server.sasl_port, "tls": "starttls"})
    yield server.start()
    server.close()


@pytest.fixture
def component(s):
    made = []

    def make(host, secret="shared", **kw):
        made.append(Component(s, s.component_port, host))
        return made[-1].login(secret, **kw) if secret else made[-1]
    yield make
    for c in made:
        c.kill()
    wait_until_gone(s)


@pytest.fixture
def alice(s, connect):
    return connect(s.account(), server=s)


def say(c, to, body, id_="m1"):
    c.send("<message to='%s' id='%s' type='chat'><body>%s</body></message>" % (to, id_, body))


def expect_error(c, condition, **attrs):
    m = c.until(lambda e: e.get("type") == "error")
    c.is_(m, name(m), **attrs)
    assert child(child(m, "error"), condition, NS.STANZAS) is not None, mk.to_str(m)


@contextlib.contextmanager
def disconnecting(s, host):
    """Waits at its end for one more such line in the log, which has those of earlier tests, too."""
    line = 'msg="component disconnected".* host=%s ' % host
    before = len(re.findall(line, s.log()))
    yield
    deadline = time.monotonic() + mk.client.TIMEOUT
    while len(re.findall(line, s.log())) == before:
        assert time.monotonic() < deadline
        time.sleep(0.02)


# ---- 3: the stream -----------------------------------------------------------------------------

def test_example_1_to_4(component):
    """The server's header names the component; its empty <handshake/> says that the secret is right."""
    c = component(PLAYS, None).begin()
    assert c.header["from"] == PLAYS and len(c.header["id"]) >= 16 and "version" not in c.header
    c.handshake("test")
    c.expect("handshake", ACCEPT)


def test_a_wrong_secret(component):
    """The secret of one component is not another's."""
    for secret in "wrong", "shared":
        c = component(PLAYS, None).begin()
        c.handshake(secret)
        c.expect_stream_error("not-authorized")
    c = component(PLAYS, None).begin()
    c.send("<message from='a@%s' to='b@%s'/>" % (PLAYS, mk.server.DOMAIN))
    c.expect_stream_error("not-authorized")


def test_headers_that_are_refused(s, component):
    """Errors come after a header of the server's (RFC 6120 4.9.1.2)."""
    for to in "user@" + IRC, "", "a b":
        c = component(IRC, None).connect(s.component_port)
        c.open(features=False, to=to, version=None, xmlns=ACCEPT)
        assert c.event()[0] == "open"
        c.expect_stream_error("host-unknown")
    c = component(IRC, None).connect(s.component_port)
    c.open(features=False, version=None, xmlns="jabber:component:connect")
    c.expect_stream_error("invalid-namespace")


def test_an_address_that_somebody_has(component):
    """The server's own, or another connection's."""
    component(IRC)
    for host in IRC, mk.server.DOMAIN:
        c = component(host, None).begin()
        c.handshake("shared")
        c.expect_stream_error("conflict")


# ---- stanzas ------------------------------------------------------------------------------------

def test_stanzas_to_and_from_a_component(s, component, alice):
    c = component(PLAYS, "test")
    say(alice, "romeo@" + PLAYS, "hi")
    m = c.expect("message", ACCEPT, from_=alice.jid, to="romeo@" + PLAYS, id="m1")
    assert text(m, "body", ACCEPT) == "hi"
    c.say("romeo@%s/balcony" % PLAYS, alice.jid, "ho")
    m = alice.expect("message", NS.CLIENT, from_="romeo@%s/balcony" % PLAYS)
    assert text(m, "body") == "ho"
    alice.send("<iq type='get' id='q1' to='%s'><query xmlns='%s'/></iq>" % (PLAYS, ITEMS))
    c.expect("iq", from_=alice.jid, to=PLAYS, id="q1")
    c.send("<iq type='result' id='q1' from='%s' to='%s'><query xmlns='%s'/></iq>" % (
        PLAYS, alice.jid, ITEMS))
    alice.expect("iq", type="result", id="q1", from_=PLAYS)
    c.send("<iq type='get' id='p1' from='%s' to='%s'><ping xmlns='urn:xmpp:ping'/></iq>" % (
        PLAYS, s.domain))
    c.expect("iq", ACCEPT, type="result", id="p1", from_=s.domain, to=PLAYS)


def test_any_domain_that_is_not_the_servers(component, alice):
    c = component("shakespeare.lit")
    say(alice, "romeo@shakespeare.lit", "hi")
    c.expect("message", to="romeo@shakespeare.lit")


@pytest.mark.parametrize("attrs", [
    "from='romeo@{other}' to='{alice}'", "from='{alice}' to='{alice}'", "from='{domain}' to='{alice}'",
    "from='x.{own}' to='{alice}'", "to='{alice}'", "from='{own}'", "from='@' to='{alice}'"])
def test_a_from_that_is_not_the_components(s, component, alice, attrs):
    """It never passes. The stream goes on, since others use it, too."""
    c = component(IRC)
    attrs = attrs.format(own=IRC, other=PLAYS, alice=alice.jid, domain=s.domain)
    c.send("<message id='f1' %s><body>forged</body></message>" % attrs)
    expect_error(c, "bad-request", id="f1")
    c.send("<unknown id='u1' from='%s' to='%s'/>" % (IRC, alice.jid))
    expect_error(c, "bad-request", id="u1")
    c.say(IRC, alice.jid, "true")
    assert text(alice.expect("message"), "body") == "true"


def test_what_a_component_sends_in_vain_comes_back(s, component):
    c = component(IRC)
    c.send("<iq type='get' id='q1' from='romeo@%s' to='nobody@%s'><x xmlns='urn:x'/></iq>" % (
        IRC, s.domain))
    expect_error(c, "service-unavailable", from_="nobody@" + s.domain, to="romeo@" + IRC, id="q1")


def test_a_component_that_is_gone(s, component, alice):
    with disconnecting(s, IRC):
        component(IRC).close()
    say(alice, "romeo@" + IRC, "hi")
    m = alice.until(lambda e: e.get("type") == "error")
    alice.is_(m, "message", from_="romeo@" + IRC, id="m1")


def test_what_a_component_has_does_not_come_back(s, component, alice):
    """Nor does another connection get it."""
    first, second = component(BOTH), component(BOTH)
    for k in range(3):
        say(alice, "bot@" + BOTH, k)
        first.expect("message")
    with disconnecting(s, BOTH):
        first.close()
    say(alice, "bot@" + BOTH, "next")
    assert text(second.expect("message"), "body") == "next"
    second.close()
    alice.expect_nothing()


def test_service_discovery(s, component, alice):
    """XEP-0030 4.1: but not those that are hidden, or somebody else's."""
    component(IRC), component(QUIET), component("shakespeare.lit")

    def items(domain):
        a = alice.iq("get", "<query xmlns='%s'/>" % ITEMS, to=domain)
        return {i.get("jid") for i in child(a, "query", ITEMS)}
    found = items(s.domain)
    assert {IRC, "shakespeare.lit"} <= found and QUIET not in found


def test_one_component_below_each_domain(s, component, connect, alice):
    """It connects with one of its addresses, and has all of them then."""
    bob = connect(s.account(domain=s.other), server=s)
    c = component("hall." + s.other)
    for user, domain in ((alice, s.domain), (bob, s.other)):
        say(user, "bot@hall." + domain, "hi")
        c.expect("message", from_=user.jid, to="bot@hall." + domain)
        c.say("bot@hall." + domain, user.jid, "ho")
        user.expect("message", from_="bot@hall." + domain)
        items = child(user.iq("get", "<query xmlns='%s'/>" % ITEMS, to=domain), "query", ITEMS)
        assert "hall." + domain in {i.get("jid") for i in items}
    say(alice, "bot@hall." + s.strange, "hi")        # a domain of another host type
    alice.until(lambda e: e.get("type") == "error")
    for wrong in "hall." + s.strange, "hall.elsewhere.test", "hall", "x.hall." + s.domain:
        c.send("<message id='f1' from='a@%s' to='%s'><body>forged</body></message>" % (wrong, alice.jid))
        expect_error(c, "bad-request", id="f1")
    second = component(HALL, None).begin()
    second.handshake("shared")
    second.expect_stream_error("conflict")


# ---- several connections ----------------------------------------------------------------------

def test_failover(s, component, alice):
    """The oldest connection gets all, until it ends."""
    a, b = component(BOTH), component(BOTH)
    for k in range(3):
        say(alice, "x%d@%s" % (k, BOTH), "hi")
        a.expect("message")
    with disconnecting(s, BOTH):
        a.kill()
    say(alice, BOTH, "still there?")
    b.expect("message")


def test_balance(s, connect, component):
    """Each connection gets some senders, and all that these send, in order."""
    both = component(SHARED), component(SHARED)
    senders = [connect(s.account(), server=s) for _ in range(12)]
    for k in range(3):
        for c in senders:
            say(c, "bot@" + SHARED, k)
    got = [{}, {}]
    while sum(len(bodies) for of in got for bodies in of.values()) < 3 * len(senders):
        for c, of in zip(both, got):
            try:
                m = c.recv(0.05)
            except mk.client.Timeout:
                continue
            of.setdefault(m.get("from"), []).append(text(m, "body"))
    assert got[0] and got[1] and not set(got[0]) & set(got[1])
    assert all(bodies == ["0", "1", "2"] for of in got for bodies in of.values())


def test_the_latest_replaces_the_others(component, alice):
    a, b = component(LATEST), component(LATEST)
    a.expect_stream_error("conflict")
    say(alice, LATEST, "hi")
    b.expect("message")


def test_a_component_that_does_not_read(s, component, alice):
    """What waits for it is bounded. Each stanza arrives, or comes back with an error."""
    c = component(IRC, rcvbuf=65536)
    body, sent = "x" * 20000, 400
    for k in range(sent):
        say(alice, "bot@" + IRC, body, k)
    returned = set()
    alice.send("<iq type='get' id='last' to='%s'><ping xmlns='urn:xmpp:ping'/></iq>" % s.domain)
    while True:
        e = alice.recv()
        if e.get("id") == "last":
            break
        assert child(child(e, "error"), "resource-constraint", NS.STANZAS) is not None
        returned.add(e.get("id"))
    arrived = set()
    deadline = time.monotonic() + mk.client.TIMEOUT
    while len(arrived) + len(returned) < sent:
        for x, ids in (c, arrived), (alice, returned):     # what comes back may come late
            try:
                while True:
                    ids.add(x.recv(0.05).get("id"))
            except mk.client.Timeout:
                assert time.monotonic() < deadline
    assert returned and not arrived & returned


def test_what_a_lost_connection_has_not_taken_comes_back(component, alice):
    c = component(IRC, rcvbuf=4096)
    for k in range(400):
        say(alice, "bot@" + IRC, "x" * 20000, k)
    alice.until(lambda e: e.get("type") == "error")
    c.reset()
    alice.until(lambda e: e.get("type") == "error" and
                child(child(e, "error"), "service-unavailable", NS.STANZAS) is not None)


# ---- XEP-0225 -------------------------------------------------------------------------------------

BIND = "urn:xmpp:component:0"


@pytest.fixture
def chat(s, connect):
    """One that logs in by SASL, up to the features under TLS."""
    def make(user=IRC, secret="shared"):
        c = connect(server=s).connect(s.sasl_port)
        c.open(from_=user)
        c.starttls()
        assert c.mechanisms == ["PLAIN"]
        c.plain(user, secret)
        assert child(child(c.features, "bind", BIND), "required") is not None
        made.append(c)
        return c
    made = []
    yield make
    for c in made:
        c.kill()
    wait_until_gone(s)


def bind(c, host, what="bind"):
    return c.iq("set", "<%s xmlns='%s'><hostname>%s</hostname></%s>" % (what, BIND, host, what))


def test_a_connection_with_several_addresses(chat, alice):
    """4: bind, another bind, unbind."""
    c = chat()
    for host in IRC, QUIET:
        a = bind(c, host)
        assert a.get("type") == "result" and text(child(a, "bind", BIND), "hostname") == host
        say(alice, "bot@" + host, "hi")
        c.expect("message", NS.CLIENT, to="bot@" + host)
        c.send("<message from='bot@%s' to='%s'><body>ho</body></message>" % (host, alice.jid))
        alice.expect("message", from_="bot@" + host)
    assert bind(c, QUIET, "unbind").get("type") == "result"
    say(alice, "bot@" + QUIET, "hi")
    alice.until(lambda e: e.get("type") == "error")
    c.send("<message id='f1' from='bot@%s' to='%s'><body>ho</body></message>" % (QUIET, alice.jid))
    expect_error(c, "bad-request", id="f1")


@pytest.mark.parametrize("host, what, condition", [
    (IRC, "bind", "conflict"), (mk.server.DOMAIN, "bind", "conflict"), (PLAYS, "bind", "not-allowed"),
    ("a@" + QUIET, "bind", "bad-request"), ("", "bind", "bad-request"), (QUIET, "unbind", "item-not-found")])
def test_binds_that_are_refused(chat, host, what, condition):
    """An address whose secret is another is another's."""
    c = chat()
    assert bind(c, IRC).get("type") == "result"
    a = bind(c, host, what)
    assert child(child(a, "error"), condition, NS.STANZAS) is not None


def test_a_wrong_secret_by_sasl(s, chat, connect):
    with pytest.raises(mk.AuthFailed, match="not-authorized"):
        chat(PLAYS, "shared")
    c = connect(server=s).connect(s.sasl_port)
    c.open()
    c.auth("PLAIN", b"\0" + IRC.encode() + b"\0shared")
    c.expect_stream_error("policy-violation")


# ---- XEP-0356 -------------------------------------------------------------------------------------

PRIVILEGE, FORWARD = "urn:xmpp:privilege:2", "urn:xmpp:forward:0"


@pytest.fixture
def pubsub(s, component):
    """It is told what it may do."""
    c = component(PUBSUB)
    m = c.expect("message", from_=s.domain, to=PUBSUB)
    assert [(p.get("access"), p.get("type"), p.get("push")) for p in child(m, "privilege", PRIVILEGE)] == [
        ("roster", "both", "true"), ("message", "outgoing", None), ("iq", None, None),
        ("presence", "roster", None)]
    assert [(n.get("ns"), n.get("type")) for n in child(m, "privilege", PRIVILEGE)[2]] == [
        ("urn:xmpp:ping", "get"), ("urn:x", "both")]
    return c


def ask(c, to, payload, type_="get"):
    c.send("<iq type='%s' id='r1' from='%s' to='%s'>%s</iq>" % (type_, c.domain, to, payload))
    a = c.until(lambda e: e.get("id") == "r1")
    c.is_(a, "iq", from_=to, to=c.domain)
    return a


def refused(e, condition):
    return child(child(e, "error"), condition, NS.STANZAS) is not None


def test_rosters_of_users(s, pubsub, alice, component):
    """4.3: the server answers as it would answer the user, and no change goes past the user."""
    alice.iq("get", "<query xmlns='jabber:iq:roster'/>")
    bare = alice.account.jid
    item = "<query xmlns='jabber:iq:roster'><item jid='romeo@%s' name='Romeo'/></query>" % PUBSUB
    assert ask(pubsub, bare, item, "set").get("type") == "result"
    push = alice.until(lambda e: e.get("type") == "set")
    assert child(push, "query", "jabber:iq:roster")[0].get("name") == "Romeo"
    a = ask(pubsub, bare, "<query xmlns='jabber:iq:roster'/>")
    assert [i.get("jid") for i in child(a, "query", "jabber:iq:roster")] == ["romeo@" + PUBSUB]
    assert refused(ask(pubsub, "nobody@" + s.domain, "<query xmlns='jabber:iq:roster'/>"), "item-not-found")
    assert refused(ask(component(IRC), bare, "<query xmlns='jabber:iq:roster'/>"), "forbidden")
    assert refused(ask(pubsub, "a@" + s.other, "<query xmlns='jabber:iq:roster'/>"), "service-unavailable")


def test_roster_pushes(s, pubsub, alice):
    """4.4: also if no client of the user wants to hear of it."""
    alice.iq("set", "<query xmlns='jabber:iq:roster'><item jid='nurse@%s'/></query>" % s.domain)
    push = pubsub.expect("iq", type="set", from_=alice.account.jid, to=PUBSUB)
    assert child(push, "query", "jabber:iq:roster")[0].get("jid") == "nurse@" + s.domain
    pubsub.send("<iq type='result' id='%s' from='%s' to='%s'/>" % (
        push.get("id"), PUBSUB, alice.account.jid))
    ask(pubsub, alice.account.jid, "<query xmlns='jabber:iq:roster'><item jid='nurse@%s' "
        "subscription='remove'/></query>" % s.domain, "set")


def test_presence_of_users(s, component, connect):
    """7.3, and 8: those who were there first, and each one's first presence and last."""
    early = connect(s.account(), server=s, presence="<show>chat</show>")
    early.barrier()
    c = component(PUBSUB)
    p = c.until(lambda e: e.get("from") == early.jid)
    c.is_(p, "presence", to=PUBSUB)
    assert text(p, "show", ACCEPT) == "chat"
    late = connect(s.account(), server=s)
    late.send("<presence><priority>high</priority></presence>")          # which is refused
    late.until(lambda e: e.get("type") == "error")
    late.send("<presence id='presence1'><status>Staying on the balcony</status></presence>")
    p = c.until(lambda e: e.get("from") == late.jid)
    assert text(p, "status", ACCEPT) == "Staying on the balcony"
    late.send("<presence><show>away</show></presence>")
    late.barrier()
    for client in late, early:
        client.close()
        p = c.until(lambda e: name(e) == "presence")
        c.is_(p, "presence", from_=client.jid, type="unavailable")


def test_presence_of_contacts(s, pubsub, component, connect):
    """7.6: what a contact tells a user who is not there, and once what it tells several (8)."""
    users = [s.account(), s.account()]
    romeo = component("shakespeare.lit")
    for show in "chat", "away", "chat":
        for u in users:
            romeo.send("<presence from='romeo@shakespeare.lit/orchard' to='%s'><show>%s</show></presence>"
                       % (u.jid, show))
        p = pubsub.expect("presence", from_="romeo@shakespeare.lit/orchard", to=PUBSUB)
        assert text(p, "show", ACCEPT) == show


def forward(c, to, message):
    c.send("<message id='n1' from='%s' to='%s'><privilege xmlns='%s'><forwarded xmlns='%s'>%s"
           "</forwarded></privilege></message>" % (c.domain, to, PRIVILEGE, FORWARD, message))


def test_messages_for_users(s, pubsub, alice, connect, component):
    """5.3, and its rule: from a bare address of the server."""
    bob = connect(s.account(), server=s)
    bare = alice.account.jid
    inner = "<message xmlns='jabber:client' id='foo' from='%%s' to='%s'><body>tune</body></message>" % bob.jid
    forward(pubsub, s.domain, inner % bare)
    assert text(bob.expect("message", from_=bare, id="foo"), "body") == "tune"
    for from_ in alice.jid, "a@" + s.other, "romeo@elsewhere.test":
        forward(pubsub, s.domain, inner % from_)
        expect_error(pubsub, "forbidden", id="n1", from_=s.domain)
    forward(pubsub, s.domain, "<body/>")
    expect_error(pubsub, "bad-request", id="n1")
    c = component(IRC)
    forward(c, s.domain, inner % bare)
    expect_error(c, "forbidden", id="n1")


def test_iqs_for_users(s, pubsub, alice, connect):
    """6.3: what the user would hear is forwarded, errors, too."""
    bob = connect(s.account(), server=s)
    bare = alice.account.jid

    def privileged(to, payload, type_="get", inner="get", more=""):
        return ask(pubsub, bare, "<privileged_iq xmlns='%s'><iq xmlns='jabber:client' type='%s' id='x' "
                   "to='%s'%s>%s</iq></privileged_iq>" % (PRIVILEGE, inner, to, more, payload), type_)

    def answer(a):
        assert a.get("type") == "result", mk.to_str(a)
        return child(child(child(a, "privilege", PRIVILEGE), "forwarded", FORWARD), "iq", NS.CLIENT)
    ping, x = "<ping xmlns='urn:xmpp:ping'/>", "<x xmlns='urn:x'/>"
    a = answer(privileged(s.domain, ping))
    assert (a.get("type"), a.get("id"), a.get("from"), a.get("to")) == ("result", "x", s.domain, bare)
    assert answer(privileged(s.domain, x, "set", "set", " from='%s'" % bare)).get("type") == "error"
    pubsub.send("<iq type='set' id='r2' from='%s' to='%s'><privileged_iq xmlns='%s'><iq "
                "xmlns='jabber:client' type='set' id='x' to='%s'>%s</iq></privileged_iq></iq>" % (
                    PUBSUB, bare, PRIVILEGE, bob.jid, x))
    q = bob.expect("iq", from_=bare, type="set")
    bob.send("<iq type='result' id='%s' to='%s'/>" % (q.get("id"), bare))
    assert answer(pubsub.expect("iq", id="r2")).get("from") == bob.jid
    for wrong in (privileged(s.domain, ping, "set", "set"), privileged(s.domain, x, "get", "set"),
                  privileged(s.domain, "<query xmlns='jabber:iq:version'/>"),
                  privileged(s.domain, ping, more=" from='%s'" % bob.account.jid)):
        assert refused(wrong, "forbidden")


@pytest.mark.parametrize("settings, why", [
    ({"components": {"a@b.test": {"secret": "x"}}}, "'a@b.test' is not a domain"),
    ({"components": {"irc.test": {}}}, "irc.test needs a secret"),
    ({"secret": "x", "components": {"irc.test": {"host_type": "people"}}}, "host_type"),
    ({"secret": "x", "components": {"irc.test": {"presence": "roster"}}}, "needs to get rosters"),
    ({"secret": "x", "components": {"irc.test": {"delegate": ["urn:xmpp:delegation:2"]}}},
     "can't be delegated"),
    ({"secret": "x", "components": {"irc.test": {"iq": ["urn:x all"]}}}, "'urn:x all' is not a namespace")])
def test_settings_that_are_refused(make_server, settings, why):
    s = make_server({"host_types": {"people": {"plugins": {"component": settings}}}}, start=False)
    with pytest.raises(AssertionError, match=why):
        s.start()

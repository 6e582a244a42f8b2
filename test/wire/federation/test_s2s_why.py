"""meerkatctl s2s why: what it says of servers that can't be reached, each really broken in its way."""

import os
import socket

import pytest

from mk import NS, child, name, oddcerts
from mk.client import Client
from mk.dns import HAS_TOOLS, Dns, Stub
from mk.federation import DIALBACK, NOBODY, NOBODY_PORT, Played
from mk.inbox import until

HERE, THERE = "here.test", "there.test"


def refused(user, to="juliet@" + THERE):
    sent = user.message(to, "hello")
    e = user.until(lambda e: e.get("id") == sent)
    assert e.get("type") == "error"
    return {name(c) for c in child(e, "error")}


def why(s, *words, domain=THERE):
    """What the operator reads: each of these words is in it."""
    text = " ".join(s.ctl("s2s", "why", domain).stdout.split())
    for w in words:
        assert w in text, text
    return text


@pytest.fixture
def here(network, connect):
    """here(place=None, **settings): a user of a server that knows where there.test is."""
    def here(place=None, plugins=None, **settings):
        s = network.server(HERE, plugins=plugins, retry="1h", **settings)
        if place:
            network.know(s, THERE, place)
        return connect(s.start().account("romeo"), server=s, presence="")
    return here


@pytest.fixture
def there(network):
    """there(certificate=None): a server that a test plays."""
    made = []

    def there(certificate=None):
        made.append(Played(THERE, certificate or network.certificate(THERE)))
        return made[-1]
    yield there
    for p in made:
        p.close()


# ---- names ---------------------------------------------------------------------------------------

@pytest.mark.skipif(not HAS_TOOLS, reason="no nsd")
@pytest.mark.parametrize("domain, words", [
    ("nowhere.example", ("does not exist", "Check how the domain is written")),
    ("closed.example", ("offers no such service", "Nothing can be done here")),
    ("empty.example", ("neither SRV records nor an address", "Its owner has to add")),
    ("half.example", ("names nobody.example, which has no address", "Its owner has to correct")),
    ("outside.test", ("No DNS server tells", "resolver"))])
def test_names(here, domain, words):
    dns = Dns({"example": "_xmpp-server._tcp.closed SRV 0 0 0 .\n_xmpps-server._tcp.closed SRV 0 0 0 .\n"
               "empty TXT x\n_xmpp-server._tcp.half SRV 0 0 5269 nobody\n"}).start()
    try:
        user = here(plugins={"names": dns.settings()})
        refused(user, "juliet@" + domain)
        why(user.server, *words, domain=domain)
    finally:
        dns.close()


@pytest.mark.skipif(not HAS_TOOLS, reason="no nsd")
def test_a_domain_here_that_dns_lacks(here, there):
    """And `s2s reset` forgets what DNS has said."""
    p = there()
    before = Dns({"test": ""}).start()
    after = Dns({"test": "_xmpp-server._tcp.there SRV 0 0 %s ns" % p.place.partition(":")[2]}).start()
    stub = Stub(before)
    try:
        user = here(plugins={"names": before.settings(resolver=[stub.place])}, connect_timeout="4s")
        assert "remote-server-not-found" in refused(user)
        stub.dns = after
        user.server.ctl("s2s", "reset", THERE)
        sent = user.message("juliet@" + THERE, "hello")
        c = p.accept()
        user.until(lambda e: e.get("id") == sent)
        c.kill()
        why(user.server, "has not checked the key", "here.test does not exist", "Add an SRV record")
    finally:
        for x in stub, before, after:
            x.close()


def test_no_names(here):
    user = here()
    assert "remote-server-not-found" in refused(user)
    why(user.server, "No place is known", "plugins:")


# ---- connections ---------------------------------------------------------------------------------

def test_nobody_listens(here):
    user = here(NOBODY)
    refused(user)
    why(user.server, "Trying 127.0.0.1, port %d" % NOBODY_PORT, "Connection refused",
        "no server listens on that port")
    user.server.wait_log("level=info .*connection to another server failed.*domain=there.test.*refused")


@pytest.mark.parametrize("port, direct, words", [
    ("port", False, "the one for clients"), ("port", True, "probably wrong"),
    ("s2s_port", False, "probably wrong")], ids=["clients", "no-direct-tls", "direct-tls"])
def test_the_wrong_port(network, connect, port, direct, words):
    other, s = network.server(THERE, direct=True, start=True), network.server(HERE)
    host = other.s2s_host if port == "s2s_port" else "127.0.0.1"
    network.know(s, THERE, "%s:%d" % (host, getattr(other, port)), direct_tls=direct)
    refused(connect(s.start().account("romeo"), server=s, presence=""))
    why(s, "What to do", words)


def test_silence(here):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        user = here("127.0.0.1:%d" % silent.getsockname()[1], connect_timeout="300ms")
        refused(user)
        why(user.server, "does not answer", "firewall")


# ---- TLS -----------------------------------------------------------------------------------------

def test_no_tls(here, there):
    p = there()
    user = here(p.place)
    sent = user.message("juliet@" + THERE, "hello")
    p.accept(tls=False)
    user.until(lambda e: e.get("id") == sent)
    why(user.server, "offers no TLS", "require: none")


@pytest.mark.parametrize("kind, words", [
    ("expired", ("has expired", "renew", "clock")), ("early", ("is not valid yet", "clock")),
    ("other", ("is for another name", "needs a certificate that names the domain")),
    ("self", ("is self-signed", "require: dialback")),
    ("stranger", ("no trusted authority has signed", "intermediate certificate", "trusted"))])
def test_certificates(network, here, there, kind, words):
    folder = os.path.join(network.folder, kind)
    certificate = {
        "expired": lambda: oddcerts.make(folder, network.authority, THERE, first=-9, last=-1),
        "early": lambda: oddcerts.make(folder, network.authority, THERE, first=1),
        "other": lambda: network.certificate("elsewhere.test"),
        "self": lambda: network.certificate(THERE, known=False),
        "stranger": lambda: oddcerts.make(folder, network.certificate("An authority", known=False),
                                          THERE)}[kind]()
    p = there(certificate)
    user = here(p.place, require="certificate")
    sent = user.message("juliet@" + THERE, "hello")
    p.accept()
    user.until(lambda e: e.get("id") == sent)
    why(user.server, *words)


def test_direct_tls_with_the_certificate_of_another_domain(network, connect):
    other, s = network.server(THERE, direct=True), network.server(HERE, require="certificate")
    other.config["domains"][THERE]["certificate"] = network.certificate("first.test")
    network.start()
    refused(connect(s.account("romeo"), server=s, presence=""))
    why(s, "has shown the certificate of first.test", "SNI", "ejabberd")


@pytest.mark.skipif(not HAS_TOOLS, reason="no nsd")
def test_a_record_of_another_certificate(network, here, there):
    """DANE"""
    p = Played("there.example", network.certificate("there.example"))
    port = int(p.place.rsplit(":", 1)[1])
    dns = Dns({"example": "host A 127.0.0.1\n_xmpp-server._tcp.there SRV 0 0 %d host\n"
               "_%d._tcp.host TLSA 3 1 1 %s\n" % (port, port, "ab" * 32)}, signed=["example"]).start()
    try:
        user = here(plugins={"names": dns.settings()})
        sent = user.message("juliet@there.example", "hello")
        p.accept()
        user.until(lambda e: e.get("id") == sent)
        why(user.server, "(TLSA)", "publish the record of the new one", domain="there.example")
    finally:
        dns.close()
        p.close()


# ---- logging in ----------------------------------------------------------------------------------

def test_dialback_that_is_not_answered_yet(here, there):
    p = there()
    user = here(p.place)
    user.message("juliet@" + THERE, "hello")
    s = p.accept()
    s.expect("result", DIALBACK)
    until(lambda: "has sent its key" in why(user.server))
    why(user.server, "is connecting", "What to do", "can't connect back", "firewall")


@pytest.mark.parametrize("condition, words", [
    (None, ("was told that this one is not", "SRV records", "secret")),
    ("remote-server-not-found", ("could not reach this server", "DNS")),
    ("remote-server-timeout", ("could not reach this server", "firewall")),
    ("policy-violation", ("Ask its operator",))])
def test_dialback(here, there, condition, words):
    p = there()
    user = here(p.place)
    sent = user.message("juliet@" + THERE, "hello")
    s = p.accept()
    s.expect("result", DIALBACK)
    s.send("<db:result from='%s' to='%s' type='%s'>%s</db:result>" % (
        THERE, HERE, "error" if condition else "invalid",
        "<error type='cancel'><%s xmlns='%s'/></error>" % (condition, NS.STANZAS) if condition else ""))
    user.until(lambda e: e.get("id") == sent)
    why(user.server, condition or "Dialback", *words)


@pytest.mark.parametrize("condition, words", [
    ("policy-violation", ("Ask its operator",)), ("host-unknown", ("does not know the domain",)),
    ("system-shutdown", ("s2s reset",))])
def test_streams_that_are_refused(here, there, condition, words):
    """By the other side's policy, or because it is the wrong server."""
    p = there()
    user = here(p.place)
    sent = user.message("juliet@" + THERE, "hello")
    s = p.accept()
    s.expect("result", DIALBACK)
    s.send("<stream:error><%s xmlns='urn:ietf:params:xml:ns:xmpp-streams'/></stream:error>"
           "</stream:stream>" % condition)
    user.until(lambda e: e.get("id") == sent)
    why(user.server, condition, *words)


def test_a_certificate_of_ours_that_is_refused(here, there):
    p = there()
    user = here(p.place)
    sent = user.message("juliet@" + THERE, "hello")
    s = p.accept(features="<mechanisms xmlns='%s'><mechanism>EXTERNAL</mechanism></mechanisms>" % NS.SASL)
    s.expect("auth")
    s.send("<failure xmlns='%s'><not-authorized/></failure>" % NS.SASL)
    s.expect("result", DIALBACK)
    s.send("<db:result from='%s' to='%s' type='error'><error type='auth'><not-authorized xmlns='%s'/></error>"
           "</db:result>" % (THERE, HERE, NS.STANZAS))
    user.until(lambda e: e.get("id") == sent)
    why(user.server, "refuses this server's certificate", "Check the certificate here")


@pytest.mark.parametrize("answer", [
    None, "<failure xmlns='%s'><not-authorized/></failure>" % NS.SASL,
    "<failure xmlns='%s'><not-authorized/><text>unsupported certificate purpose</text></failure>" % NS.SASL],
    ids=["no-mechanism", "failure", "failure-with-text"])
def test_a_server_without_dialback_that_wants_a_client_certificate(here, there, answer):
    """A server may offer EXTERNAL only for a certificate that it accepts."""
    p = there()
    p.has_dialback = False
    user = here(p.place)
    sent = user.message("juliet@" + THERE, "hello")
    s = p.accept(features="<mechanisms xmlns='%s'><mechanism>EXTERNAL</mechanism></mechanisms>" % NS.SASL
                 if answer else "")
    if answer:
        s.expect("auth")
        s.send(answer)
    user.until(lambda e: e.get("id") == sent)
    why(user.server, "clientAuth", "turn on dialback")


# ---- from the other side -------------------------------------------------------------------------

def test_policy_of_this_side(here):
    user = here(NOBODY, deny=[THERE])
    assert "not-allowed" in refused(user)
    why(user.server, "The settings forbid", "allow, deny", "meerkatctl reload")


def test_a_stream_to_here_that_is_refused(here, there):
    """It has a certificate that proves nothing, and does not know of dialback."""
    p = there()
    user = here(NOBODY, require="certificate")
    s = p.connect(user.server)
    s.send("<db:result from='%s' to='%s'>key</db:result>" % (THERE, HERE))
    s.expect("result", DIALBACK, type="error")
    s.send("<message from='a@%s' to='%s'/>" % (THERE, user.jid))
    s.expect_stream_error("not-authorized")
    why(user.server, "From it", "was refused", "It has to show a certificate")


def test_a_certificate_that_has_expired_on_both_sides(network, connect):
    """The server that refuses it tells its operator, and the other one."""
    a, b = network.server(HERE), network.server(THERE, require="certificate")
    a.config["domains"][HERE]["certificate"] = oddcerts.make(
        os.path.join(network.folder, "old"), network.authority, HERE, first=-9, last=-1)
    network.start()
    romeo = Client(a, a.account("romeo"))
    romeo.connect(a.port_plain).open()
    romeo.scram()
    romeo.bind("r")
    refused(romeo)
    romeo.kill()
    why(b, "From it", "has expired", "Its owner has to renew", domain=HERE)
    why(a, "The other server says", "has expired", "objects to the certificate here")


@pytest.mark.parametrize("require, asks", [("certificate", False), ("certificate", True),
                                           ("dialback", False)])
def test_a_server_with_an_expired_certificate_that_blames_this_one(network, here, there, require, asks):
    p = there()
    p.has_dialback = asks
    user = here(NOBODY, require=require)
    s = p.connect(user.server, certificate=oddcerts.make(
        os.path.join(network.folder, "old"), network.authority, THERE, first=-9, last=-1))
    if asks:
        s.send("<db:result from='%s' to='%s'>key</db:result>" % (THERE, HERE))
        s.expect("result", DIALBACK, type="error")
    s.send("<stream:error><not-authorized xmlns='{0}'/><text xmlns='{0}'>No way to log in by certificate"
           "</text></stream:error></stream:stream>".format("urn:ietf:params:xml:ns:xmpp-streams"))
    until(lambda: "Its stream ended" in why(user.server))
    assert "certificate here" not in why(user.server, "has expired", "Its owner has to renew")


def test_the_words_of_the_other_server(here, there):
    """They are shown on one line, and are not taken for ours."""
    p = there()
    user = here(p.place)
    sent = user.message("juliet@" + THERE, "hello")
    s = p.accept()
    s.send("<stream:error><forbidden xmlns='{0}'/><text xmlns='{0}'>Your account\nhas expired</text>"
           "</stream:error></stream:stream>".format("urn:ietf:params:xml:ns:xmpp-streams"))
    user.until(lambda e: e.get("id") == sent)
    assert '"Your account has expired"' in user.server.ctl("s2s", "why", THERE).stdout
    why(user.server, "Ask its operator")


def test_all_is_well_or_nothing_is_known(here, there):
    p = there()
    user = here(p.place)
    why(user.server, "nobody here has written to it lately")
    user.message("juliet@" + THERE, "hello")
    s = p.accept()
    s.expect("result", DIALBACK)
    s.send("<db:result from='%s' to='%s' type='valid'/>" % (THERE, HERE))
    s.expect("message")
    assert "What to do" not in why(user.server, "is connected to it")

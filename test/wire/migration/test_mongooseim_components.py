"""Components and other servers with `compatibility: mongooseim`, and the settings of components' ports."""

import base64

import pytest

import mk
from mk import NS, child, text
from mk.component import ACCEPT, Component, wait_until_gone
from mk.federation import Stream
from mk.server import DOMAIN, OTHER

LISTENERS = {"usual": {"secret": "usual"}, "bare": {},
             "trusted": {"secret": "trusted", "several": "replace", "hidden": True, "check_from": False}}


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"compatibility": "mongooseim", "plugins": {"component": {
        "components": {"Named_One." + mk.server.STRANGE: {"secret": "own"}}}}}}})
    server.ports = {name: server.new_port() for name in (*LISTENERS, "s2s")}
    server.config["listeners"] += [
        dict(LISTENERS.get(name, {}), kind="component" if name in LISTENERS else name, address="127.0.0.1",
             port=port, tls="none")
        for name, port in server.ports.items()]
    yield server.start()
    server.close()


@pytest.fixture
def component(s):
    made = []

    def make(listener, host):
        made.append(Component(s, s.ports[listener], host))
        return made[-1]
    yield make
    for c in made:
        c.kill()
    wait_until_gone(s)


@pytest.fixture
def alice(s, connect):
    return connect(s.account(), server=s)


def services(c):
    answer = c.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>", to=DOMAIN)
    return [item.get("jid") for item in answer[0]]


def test_an_address_may_have_underscores(component, alice):
    c = component("usual", "my_bot." + DOMAIN).login("usual")
    alice.message("My_Bot." + DOMAIN, "hi")
    assert text(c.expect("message"), "body") == "hi"
    assert c.domain in services(alice)


def test_a_listeners_secret_counts_only_there_and_not_for_named_components(s, component):
    for host, secret in ("bot." + DOMAIN, "trusted"), ("named_one." + s.strange, "usual"):
        c = component("usual", host).begin()
        c.handshake(secret)
        c.expect_stream_error("not-authorized")
    component("bare", "bot." + DOMAIN).begin().expect_stream_error("host-unknown")
    component("bare", "named_one." + s.strange).login("own")


def test_a_listener_replaces_hides_and_trusts_its_components(component, alice):
    old, new = (component("trusted", "bot." + DOMAIN).login("trusted") for _ in range(2))
    old.expect_stream_error("conflict")
    assert new.domain not in services(alice)
    for sender in "somebody@elsewhere.test", "somebody@" + DOMAIN:
        new.say(sender, alice.jid, "hi")
        alice.expect("message", from_=sender)


@pytest.mark.workaround("component.subdomains")
def test_a_label_is_served_below_all_domains(component, alice):
    c = component("usual", "hall").login("usual", is_subdomain="true")
    for domain in DOMAIN, OTHER:
        alice.message("hall." + domain, "hi")
        c.expect("message", ACCEPT, to="hall." + domain)
        c.say("hall." + domain, alice.jid, "ho")
        alice.expect("message", from_="hall." + domain)
    c.say("other." + DOMAIN, alice.jid, "ho")
    assert child(child(c.expect("message"), "error"), "bad-request", NS.STANZAS) is not None


def test_a_label_takes_no_address_of_others(component):
    component("usual", "named_one").begin(is_subdomain="true").expect_stream_error("host-unknown")
    c = component("usual", "pubsub").begin(is_subdomain="true")
    c.handshake("usual")
    c.expect_stream_error("conflict")


@pytest.mark.parametrize("to,version,condition", [
    (None, "1.0", "improper-addressing"), (DOMAIN, None, "invalid-xml"), (DOMAIN, "2.0", "invalid-xml")])
@pytest.mark.workaround("s2s.strict-header")
def test_the_header_of_another_server(s, to, version, condition):
    with Stream("elsewhere.test") as c:
        c.connect(s.ports["s2s"])
        c.write_header(to, version=version)
        c.read_header()
        c.expect_stream_error(condition)


def test_a_port_without_tls_offers_none_to_other_servers(s):
    with Stream("elsewhere.test") as c:
        c.connect(s.ports["s2s"])
        c.write_header(DOMAIN)
        c.read_header()
        assert child(c.expect("features", NS.STREAM), "starttls") is None


@pytest.mark.workaround("s2s.second-domain")
def test_another_server_logs_in_as_a_second_domain_of_its_certificate(network, connect):
    here, there = network.server("here.example"), network.play("one.example")
    certificate = network.certificate("one.example", "two.example", "here.example")

    def log_in(name, result):
        c = there.connect(here, certificate=certificate)
        c.send("<auth xmlns='%s' mechanism='EXTERNAL'>%s</auth>" % (NS.SASL, base64.b64encode(name).decode()))
        c.expect(result, NS.SASL)
        return c
    juliet = connect(here.start().account(), server=here, presence="")
    log_in(b"two.example", "failure").close()
    here.config["host_types"]["people"]["compatibility"] = "mongooseim"
    here.write_config()
    here.ctl("reload")
    for name in b"three.example", b"here.example":
        log_in(name, "failure").close()
    with log_in(b"two.example", "success") as c:
        c.reader = type(c.reader)()
        c.write_header(here.domain)
        c.read_header()
        c.expect("features")
        for sender in "a@two.example", "a@three.example":
            c.send("<message from='%s' to='%s'><body>hi</body></message>" % (sender, juliet.jid))
        juliet.expect("message", from_="a@two.example")
        c.expect_stream_error("invalid-from")

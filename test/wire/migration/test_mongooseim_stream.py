"""`compatibility: mongooseim`: streams, logins and stanzas between two users, as its clients expect them."""

import base64
import contextlib
import hashlib
import hmac
import socket
import sqlite3

import pytest

import mk
from mk import NS, AuthFailed, child, name, text
from mk.backends import until
from mk.bosh import BoshClient
from mk.client import StreamError
from mk.fast import FAST, Device
from mk.http import Http
from mk.server import DOMAIN, STRANGE
from mk.ws import WsClient
from mk.xml import ns

AMP = "http://jabber.org/protocol/amp"
BLOCKING = "urn:xmpp:blocking"
COMMANDS = "http://jabber.org/protocol/commands"
CSI = "urn:xmpp:csi:0"
SESSION = "<session xmlns='urn:ietf:params:xml:ns:xmpp-session'/>"
IF_UNDELIVERED = "<amp xmlns='%s'><rule condition='deliver' value='none' action='notify'/></amp>" % AMP


@pytest.fixture(scope="module")
def module_server():
    """The host type `strangers` does not have the setting."""
    contact = {"abuse_addresses": ["abuse@meerkat.test"]}
    s = mk.Server({"limits": {"stanza": "6KB"}, "host_types": {
        "people": {"compatibility": "mongooseim", "plugins": {
            "bosh": {"always_ack": True, "host_types": ["people"]},
            "register": {"deny_from": ["127.0.0.0/8"], "per_address": 1, "welcome": "Hello"},
            "disco": contact, "offline": {"merge_markers": True},
            "sm": {"request_every": 1, "max_unacked": 10, "max_unacked_bytes": "64KB"},
            "csi": {"max": 5}, "s2s": mk.off("other domains are unknown")}},
        "strangers": {"legacy_session": False,
                      "plugins": {"amp": {"tells": "all"}, "disco": dict(contact, name="Elsewhere")}}}})
    s.hidden_port = s.new_port()
    s.config["listeners"].append(
        {"kind": "c2s", "address": "127.0.0.1", "port": s.hidden_port, "hide_service": True})
    s.add_websocket(plain=True, max_stanza=1000)
    s.bosh_port = s.ws_port
    s.start()
    yield s
    s.close()


@pytest.fixture
def s(module_server):
    yield module_server
    assert module_server.alive()


@pytest.fixture
def people(s, connect):
    return lambda n, **kw: [connect(s.account(**kw), server=s, presence="") for _ in range(n)]


def bodies(got):
    return [text(m, "body") for m in got if name(m) == "message"]


def error_of(stanza):
    error = child(stanza, "error")
    return name(error[0]), error.get("code")


def arrived(sender, c):
    """What c has got of all that sender has sent."""
    sender.settle(c.bare)
    return c.barrier()


# ---- streams ----------------------------------------------------------------------------------

@pytest.mark.workaround("sm.early-feature", "csi.early-feature", "amp.early-feature", "caps.features")
def test_features_before_the_login(s, connect):
    def offered(domain):
        return {name(f) for f in connect(server=s, domain=domain).start().features}
    assert {"sm", "csi", "c", "amp"} <= offered(DOMAIN)
    assert not {"sm", "csi"} & offered(STRANGE)


@pytest.mark.workaround("websocket.plain-features")
def test_websocket_features_have_no_prefix(s):
    with WsClient(s, s.account()) as c:
        seen = []
        c.connect()
        feed = c.reader.feed
        c.reader.feed = lambda data: (seen.append(data), feed(data))
        c.open()
        assert b"<features xmlns=" in b"".join(seen) and ns(c.features) == NS.STREAM
        c.scram()
        c.bind()
        c.ping()


@pytest.mark.workaround("bosh.answers")
def test_bosh_restart_says_who_answers(s):
    with BoshClient(s, s.account()) as c:
        c.login()
        restart = [b for b in c.answers[1:] if child(b, "features", NS.STREAM) is not None][0]
        assert restart.get("from") == c.domain and restart.get("{urn:xmpp:xbosh}version") == "1.0"


def test_bosh_answers_name_the_session_and_can_acknowledge(s):
    with BoshClient(s, s.account()) as c:
        c.login()
        assert len({b.get("sid") for b in c.answers}) == 1
        assert int(c.answers[0].get("ack")) < int(c.answers[-1].get("ack"))


@pytest.mark.workaround("bosh.preflight")
def test_bosh_preflight_names_the_origin(s):
    with Http(s.bosh_port) as h:
        a = h.get("/http-bind", method="OPTIONS", Origin="https://web.test")
    assert a["access-control-allow-origin"] == "https://web.test"
    assert a["access-control-max-age"] == "1728000"


@pytest.mark.workaround("caps.hashes")
def test_a_hash_of_capabilities_counts_under_any_node(people):
    c, = people(1)
    ver = base64.b64encode(hashlib.sha1(b"client/pc//<mk:any-node<").digest()).decode()
    caps = "<presence><c xmlns='http://jabber.org/protocol/caps' hash='%s' node='%s' ver='%s'/></presence>"
    c.send(caps % ("sha-1", "mk:first", ver))
    question = c.until(lambda e: name(e) == "iq")
    assert question[0].get("node") == "mk:first#" + ver
    c.send("<iq type='result' to='%s' id='%s'><query xmlns='%s'><identity category='client' type='pc'/>"
           "<feature var='mk:any-node'/></query></iq>" % (c.domain, question.get("id"), ns(question[0])))
    c.send(caps % ("sha-1", "mk:second", ver) + caps % ("unknown", "mk:third", ver))
    assert "iq" not in map(name, c.barrier() + c.barrier())


def test_a_new_session_gets_its_echo_first_and_nothing_of_absent_contacts(s, connect, people):
    first, absent = people(2)
    for c, to, type_ in ((first, absent, "subscribe"), (absent, first, "subscribed")):
        c.send("<presence to='%s' type='%s'/>" % (to.bare, type_))
        to.until(lambda e: e.get("type") == type_)
    absent.close()
    first.until(lambda e: e.get("type") == "unavailable")
    second = connect(first.account, server=s)
    second.send("<presence/>")
    assert [second.expect("presence").get("from") for _ in range(2)] == [second.jid, first.jid]
    second.settle(absent.bare)
    second.expect_nothing()


def test_last_activity_needs_no_initial_presence(s, connect):
    c = connect(s.account(), server=s)
    c.send("<presence type='unavailable'><status>gone fishing</status></presence>")
    c.barrier()
    until(lambda: "gone fishing" in str(s.request("last get", user=c.bare)))


@pytest.mark.workaround("core.stream-errors")
def test_a_login_without_the_required_tls(s, connect):
    c = connect(server=s).start(tls=None)
    c.auth("SCRAM-SHA-1")
    c.expect_stream_error("encryption-required")


@pytest.mark.workaround("blocking.pushes")
def test_the_result_of_blocking_comes_before_its_push(people):
    c, = people(1)
    c.send("<iq type='set' id='b'><block xmlns='%s'><item jid='pest.test'/></block></iq>" % BLOCKING)
    assert [c.expect("iq").get("type") for _ in range(2)] == ["result", "set"]


@pytest.mark.workaround("bosh.requests")
def test_bosh_does_not_poll(s):
    with BoshClient(s, s.account()) as c:
        assert c.connect().open(hold=0).get("type") == "terminate"


@pytest.mark.parametrize("junk", [b"<<", "<stream".encode("utf-16")])
def test_bad_xml_has_the_old_condition_before_a_domain_is_known(s, connect, junk):
    c = connect(server=s)
    c.connect()
    c.send(junk)
    assert c.event()[0] == "open"
    c.expect_stream_error("xml-not-well-formed")


def test_a_hidden_listener_answers_only_stream_headers(s, connect):
    with socket.create_connection(("127.0.0.1", s.hidden_port), timeout=60) as scanner:
        scanner.sendall(b"GET / HTTP/1.0\r\n\r\n")
        assert scanner.recv(100) == b""
    c = connect(server=s, domain="unknown.test")
    c.connect(s.hidden_port)
    c.open(features=False)
    c.expect_stream_error("host-unknown")


def test_the_session_feature_can_be_hidden(people):
    assert "session" in map(name, people(1)[0].features)
    assert "session" not in map(name, people(1, domain=STRANGE)[0].features)


def test_a_low_limit_on_stanzas_holds_for_the_header(s, connect):
    c = connect(server=s)
    c.connect()
    c.open(features=False, lang="x" * 7000)
    c.expect_stream_error("xml-not-well-formed")


def test_websocket_has_its_own_limit(s):
    with WsClient(s, s.account()) as c:
        c.login()
        c.message(c.jid, "x" * 1000)
        c.expect_stream_error("policy-violation")


def test_bosh_serves_only_its_host_types(s):
    with BoshClient(s, domain=STRANGE) as c:
        assert c.connect().open().get("condition") == "host-unknown"


@pytest.mark.parametrize("domain, called, scheme",
                         [(DOMAIN, "Meerkat", ""), (STRANGE, "Elsewhere", "mailto:")])
@pytest.mark.workaround("disco.answers")
def test_name_and_contact_address(people, domain, called, scheme):
    c, = people(1, domain=domain)
    info, = c.iq("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>", to=domain)
    assert [e.get("name") for e in info if e.get("category") == "server"] == [called]
    assert scheme + "abuse@meerkat.test" in info.itertext()


def test_wrong_capabilities_are_asked_for_again(people):
    c, = people(1)
    for _ in range(2):
        c.send("<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='n' ver='AAAA'/>"
               "</presence>")
        question = c.until(lambda e: name(e) == "iq")
        c.send("<iq type='result' to='%s' id='%s'><query xmlns='%s'><feature var='mk:wrong'/></query></iq>"
               % (c.domain, question.get("id"), ns(question[0])))
        assert "iq" not in map(name, c.barrier())


@pytest.mark.workaround("core.unknown-elements")
def test_unknown_elements_are_ignored(people):
    c, = people(1)
    c.send("<hello xmlns='mk:unknown'/><a xmlns='%s' h='1'/><r xmlns='%s'/>" % (NS.SM, NS.SM))
    c.expect_nothing()


def test_a_session_that_replaces_another_gets_its_answer_first(s, connect, people, sm):
    a, = people(1)
    old = sm(s.account(), server=s).login("phone", presence="")
    old.enable(resume=False)
    old.answers = False
    a.message(old.jid, "not acknowledged")
    old.expect("message")
    new = connect(old.account, "phone", server=s)
    new.send("<iq type='set' id='s'>%s</iq>" % SESSION)
    got = [new.recv(), new.recv()]
    assert {name(e) for e in got} == {"iq", "message"} and bodies(got) == ["not acknowledged"]
    assert not bodies(new.available().barrier())


# ---- logins -----------------------------------------------------------------------------------

@pytest.mark.workaround("register.closed-form")
def test_closed_registration_shows_its_form_and_counts_attempts(s, connect):
    c = connect(server=s).start()
    query = "<query xmlns='jabber:iq:register'>%s</query>"
    assert c.iq("get", query % "").get("type") == "result"
    for condition in "forbidden", "resource-constraint":
        answer = c.iq("set", query % "<username>new</username><password>long enough 17</password>")
        assert error_of(answer)[0] == condition


@pytest.mark.workaround("scram.unknown-name")
def test_scram_refuses_an_unknown_name_at_once(s, connect):
    c = connect(server=s).start()
    c.auth("SCRAM-SHA-1", b"n,,n=nobody,r=abcdefghijklmnop")
    assert name(c.expect("failure")[0]) == "not-authorized"


@pytest.mark.parametrize("spelled, hash_", [("SHA-3-512", "sha3_512"), ("SHA-3-384", "sha3_384"),
                                            ("SHA-3-256", "sha3_256"), ("SHA-384", "sha384")])
@pytest.mark.workaround("fast.logins", "core.extra-mechanisms")
def test_fast_with_its_hashes_and_without_the_fast_element(s, connect, spelled, hash_):
    d = Device(connect, s.account(), "HT-%s-NONE" % spelled, s)
    _, success = d.password()
    assert child(success, "token", FAST).get("expire") == d.expiry[:19] + "Z"

    def login(token):
        c = d.open()
        assert d.mechanism in [m.text for m in c.features.iter("{%s}mechanism" % FAST)]
        first = d.account.user.encode() + b"\0" + hmac.digest(token.encode(), b"Initiator", hash_)
        c.send("<authenticate xmlns='%s' mechanism='%s'><initial-response>%s</initial-response>%s"
               "</authenticate>" % (NS.SASL2, d.mechanism, base64.b64encode(first).decode(), d.agent))
        return c.recv()
    assert name(login("wrong")) == "failure"
    proof = base64.b64decode(text(login(d.token), "additional-data", NS.SASL2))
    assert proof == hmac.digest(d.token.encode(), b"Responder", hash_)


def test_its_hashes_are_not_announced_without_the_setting(s, connect):
    c = connect(server=s, domain=STRANGE).start()
    assert not [m for m in c.features.iter("{%s}mechanism" % FAST) if "SHA-3" in m.text]


@pytest.mark.workaround("core.strict-sasl2")
def test_a_user_agent_needs_a_random_uuid(s, connect):
    d = Device(connect, s.account(), server=s)
    d.id = "my phone"
    with pytest.raises((AuthFailed, StreamError)):
        d.password()


# ---- stanzas ----------------------------------------------------------------------------------

@pytest.mark.workaround("core.error-codes", "core.error-payload", "core.unknown-requests")
def test_errors_have_a_code_and_quote_the_request(people):
    c, = people(1)
    answer = c.iq("get", "<what xmlns='mk:unknown'/>", to=c.domain)
    assert [name(e) for e in answer] == ["what", "error"]
    assert error_of(answer) == ("feature-not-implemented", "501")


def test_errors_stay_short_without_the_setting(people):
    c, = people(1, domain=STRANGE)
    answer = c.iq("get", "<what xmlns='mk:unknown'/>", to=c.domain)
    assert len(answer) == 1 and error_of(answer) == ("service-unavailable", None)


@pytest.mark.workaround("core.lenient-stanzas", "roster.push-to-all")
def test_an_iq_needs_no_id_and_a_push_no_request(people):
    c, = people(1)
    c.send("<iq type='set'><query xmlns='%s'><item jid='x@%s'/></query></iq>" % (NS.ROSTER, c.domain))
    assert {c.recv().get("type"), c.recv().get("type")} == {"set", "result"}


@pytest.mark.workaround("presence.push-first")
def test_a_subscription_is_pushed_before_its_presence(people):
    a, b = people(2)
    a.send("<presence type='subscribe' to='%s'/>" % b.bare)
    a.expect("iq", type="set")
    b.expect("presence", type="subscribe")
    b.send("<presence type='subscribed' to='%s'/>" % a.bare)
    a.expect("iq", type="set")
    a.expect("presence", type="subscribed")
    a.expect("presence", **{"from": b.jid})
    assert a.roster()[b.bare].get("subscription") == "to"


@pytest.mark.workaround("core.before-presence")
def test_a_session_without_presence_gets_messages_once(s, connect, people):
    a, = people(1)
    b = connect(s.account(), server=s)
    a.message(b.bare, "bare")
    a.message(b.bare + "/gone", "absent", type_="normal")
    assert bodies(arrived(a, b)) == ["bare", "absent"]
    assert not bodies(b.available().barrier())


@pytest.mark.workaround("presence.echo")
def test_stored_messages_come_before_the_own_presence(s, connect, people):
    a, b = people(2)
    b.send("<presence type='unavailable'/>")
    b.expect_nothing()
    a.message(b.bare, "stored")
    assert not arrived(a, b)
    b.send("<presence type='available'/>")
    assert text(b.expect("message"), "body") == "stored"
    b.expect("presence", **{"from": b.jid})


@pytest.mark.workaround("message.unknown-account")
def test_a_message_to_an_unknown_account_comes_back(people):
    a, = people(1)
    a.message("nobody@" + a.domain, "hello")
    error = a.expect("message", type="error")
    assert error_of(error) == ("service-unavailable", "503") and text(error, "body") == "hello"
    stranger, = people(1, domain=STRANGE)
    stranger.message("nobody@" + a.domain, "hello")
    assert error_of(stranger.expect("message", type="error"))[0] == "service-unavailable"


@pytest.mark.parametrize("domain", [DOMAIN, STRANGE])
def test_amp_tells_of_blocked_and_undeliverable_messages(people, domain):
    a, b = people(2, domain=domain)
    block = "<block xmlns='%s'><item jid='%s'/></block>" % (BLOCKING, a.bare)
    assert b.iq("set", block).get("type") == "result"
    # Without the setting nobody learns which accounts exist.
    for to in [b.bare, "somebody@unknown.invalid"] + (["nobody@" + domain] if domain == DOMAIN else []):
        a.message(to, "hello", more=IF_UNDELIVERED)
        notices = [child(m, "amp", AMP) for m in a.settle(to) + a.barrier() if m.get("type") != "error"]
        assert [n.get("status") for n in notices] == ["notify"], to
    assert not bodies(b.barrier())


@pytest.mark.parametrize("action", ["notify", "error"])
@pytest.mark.parametrize("domain", [DOMAIN, STRANGE])
@pytest.mark.workaround("amp.spelled-recipient", "amp.tell-all")
def test_amp_repeats_the_recipient_as_it_was_spelled(s, people, domain, action):
    a, b = people(2, domain=domain)
    rule = "<rule condition='deliver' value='direct' action='%s'/>" % action
    a.message(b.bare.title(), "hello", more="<amp xmlns='%s'>%s</amp>" % (AMP, rule))
    amp = child(a.expect("message"), "amp", AMP)
    assert amp.get("to") == (b.bare.title() if domain == DOMAIN else b.bare)


@pytest.mark.workaround("message.as-chat")
def test_a_headline_goes_to_the_account_or_comes_back(s, people):
    a, b = people(2)
    a.message(b.bare + "/gone", "news", type_="headline")
    assert bodies(arrived(a, b)) == ["news"]
    a.message(s.account().jid, "news", type_="headline")
    assert error_of(a.expect("message", type="error")) == ("service-unavailable", "503")


def test_only_the_last_stored_marker_of_its_kind_is_delivered(s, connect, people):
    a, b = people(2)
    absent = s.account()
    sent = [(a, "received", ""), (a, "received", "<body>hi</body>"), (a, "received", "<thread>t</thread>"),
            (a, "displayed", ""), (b, "received", ""), (a, "received", "")]
    for n, (c, kind, more) in enumerate(sent):
        c.send("<message type='chat' to='%s' id='%d'><%s xmlns='urn:xmpp:chat-markers:0' id='m%d'/>%s"
               "</message>" % (absent.jid, n, kind, n, more))
        c.settle(absent.jid)
    c = connect(absent, server=s)
    c.send("<presence/>")
    assert [c.until(lambda e: name(e) == "message").get("id") for _ in range(5)] == list("12345")
    until(lambda: s.command("offline count", user=absent.jid)["rows"][0]["messages"] == 0)


@pytest.mark.workaround("blocking.privacy-lists")
def test_an_active_list_stops_the_servers_empty_results(people):
    c, = people(1)
    query = "<query xmlns='jabber:iq:privacy'>%s</query>"
    c.iq("set", query % "<list name='deaf'><item action='deny' order='1'><iq/></item></list>")
    c.barrier()
    c.send("<iq type='set' id='on'>%s</iq>" % query % "<active name='deaf'/>")
    assert child(c.iq("get", query % "")[0], "active").get("name") == "deaf"
    assert c.iq("set", query % "<active/>").get("type") == "result"
    c.expect_nothing()


@pytest.mark.workaround("adhoc.ping")
def test_the_command_ping(people):
    c, = people(1)
    answer = c.iq("set", "<command xmlns='%s' node='ping' action='execute'/>" % COMMANDS, to=c.domain)
    assert answer[0].get("status") == "completed" and text(answer[0], "note", COMMANDS) == "Pong"
    assert COMMANDS in c.disco()


@pytest.mark.workaround("roster.requests")
def test_the_roster_of_another_is_forbidden(people):
    a, b = people(2)
    assert error_of(a.iq("get", "<query xmlns='%s'/>" % NS.ROSTER, to=b.bare)) == ("forbidden", "403")


# ---- stream management --------------------------------------------------------------------------

def three_with_an_unacknowledged_message(s, sm, sender):
    account = s.account()
    clients = [sm(account, server=s).login(resource) for resource in "abc"]
    for c in clients:
        c.enable(resume=False)
        c.answers = False
    sender.message(clients[0].bare, "once")
    for c in clients:
        c.until(lambda e: name(e) == "message")
    return clients


def test_a_replaced_session_gives_its_messages_to_its_successor_only(s, connect, people, sm):
    a, = people(1)
    for old, resource in zip(three_with_an_unacknowledged_message(s, sm, a), "abc"):
        new = connect(old.account, resource, server=s)
        assert bodies(new.barrier() + arrived(a, new)) == ["once"]


@pytest.mark.workaround("sm.await-successor")
def test_a_lost_session_waits_for_its_successor_without_resumption(s, connect, people, sm):
    a, = people(1)
    old = sm(s.account(), server=s).login("phone")
    old.enable(resume=False)
    old.kill()
    until(lambda: not s.command("session info", jid=old.jid)["rows"][0]["connected"])
    a.message(old.jid, "meanwhile")
    a.settle(old.bare)
    new = connect(old.account, "phone", server=s)
    assert bodies(new.barrier() + arrived(a, new)) == ["meanwhile"]


@pytest.mark.parametrize("event", ["upgrade", "restart"])
def test_a_lost_session_without_resumption_loses_no_message(s, connect, people, sm, event):
    a, = people(1)
    old = sm(s.account(), server=s).login("phone", presence="")
    old.enable(resume=False)
    old.kill()
    until(lambda: not s.command("session info", jid=old.jid)["rows"][0]["connected"])
    a.message(old.jid, "meanwhile")
    a.settle(old.bare)
    a.kill()
    s.ctl("upgrade") if event == "upgrade" else s.restart()
    assert next_bodies(connect(old.account, "phone", server=s, presence=""), 1) == ["meanwhile"]


def test_an_ended_session_gives_a_message_back_once(s, people, sm):
    a, = people(1)
    *others, last = three_with_an_unacknowledged_message(s, sm, a)
    for c in others:
        c.send("</stream:stream>")
        last.until(lambda e: name(e) == "message")
        assert bodies(arrived(a, last)) == []


@pytest.mark.workaround("sm.prompt-request")
def test_a_request_follows_each_stanza(s, people, sm):
    a, = people(1)
    b = sm(s.account(), server=s).login(presence="")
    b.enable()
    b.shows = True
    for _ in range(2):
        a.message(b.jid, "hello")
        b.expect("message")
        b.expect("r", NS.SM)


@pytest.mark.parametrize("size, pauses", [(1, False), (5000, True)])
@pytest.mark.workaround("sm.long-queue")
def test_only_the_bytes_of_a_full_queue_pause_delivery(s, connect, people, sm, size, pauses):
    a, = people(1)
    b = sm(s.account(), server=s).login("phone")
    b.enable()
    b.answers = False
    for _ in range(15):
        a.message(b.jid, "x" * size)
    a.settle(b.bare)
    b.shows = True
    b.send("<r xmlns='%s'/>" % NS.SM)
    got = list(iter(lambda: name(b.recv()), "a"))
    assert (got.count("message") < 15) == pauses
    assert next_bodies(connect(b.account, "phone", server=s, presence=""), 15) == ["x" * size] * 15


@pytest.mark.workaround("sm.errors")
def test_an_acknowledgement_without_a_number_ends_the_stream(s, sm):
    c = sm(s.account(), server=s).login()
    c.enable()
    c.send("<a xmlns='%s'/>" % NS.SM)
    c.expect_stream_error("policy-violation")


def test_enabling_twice_ends_the_stream(s, sm):
    c = sm(s.account(), server=s).login()
    c.enable()
    c.send("<enable xmlns='%s'/>" % NS.SM)
    c.expect("failed", NS.SM)
    c.expect_end()


# ---- inactive clients ---------------------------------------------------------------------------

def hold(a, b, words):
    """b becomes inactive, and a's messages wait for it."""
    b.send("<inactive xmlns='%s'/>" % CSI)
    b.ping()
    before = held(a.server)
    for word in words:
        a.message(b.jid, word)
    a.settle(b.bare)
    assert held(a.server) == before + len(words)


def held(s):
    lines = s.ctl("metrics").stdout.splitlines()
    return sum(int(line.split()[-1]) for line in lines if line.startswith("meerkat_csi_held_total"))


def next_bodies(c, n):
    return [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(n)]


@pytest.mark.workaround("csi.hold-messages")
def test_messages_wait_until_the_client_is_active(people):
    a, b = people(2)
    hold(a, b, "abc")
    b.send("<active xmlns='%s'/>" % CSI)
    assert bodies(b.barrier()) == list("abc")


def test_one_message_too_many_sends_all(people):
    a, b = people(2)
    hold(a, b, "abcdef")
    assert next_bodies(b, 6) == list("abcdef")


@pytest.mark.parametrize("end", ["close", "kill"])
def test_messages_that_wait_outlive_the_stream(s, connect, people, end):
    a, b = people(2)
    hold(a, b, "abc")
    got = bodies(getattr(b, end)() or [])
    until(lambda: b.jid not in s.ctl("session", "list").stdout)
    again = connect(b.account, server=s, presence="")
    assert got + next_bodies(again, 3 - len(got)) == list("abc")
    assert not bodies(again.barrier())


def test_a_login_while_waiting_messages_are_stored_keeps_their_order(s, connect, people):
    if s.backend_of("archive") != "sqlite":
        pytest.skip("locks the SQLite file")
    a, b = people(2)
    hold(a, b, "abc")
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"), timeout=60)) as db:
        db.execute("BEGIN IMMEDIATE")
        b.kill()
        until(lambda: b.jid not in s.ctl("session", "list").stdout)
        again = connect(b.account, server=s)
    again.send("<presence/>")
    assert next_bodies(again, 3) == list("abc")
    assert not bodies(again.barrier())


def test_messages_that_wait_go_to_the_session_that_replaces_theirs(s, connect, people):
    a, b = people(2)
    hold(a, b, "a")
    a.message(b.bare, "b")
    a.message(b.jid, "c")
    a.settle(b.bare)
    again = connect(b.account, server=s, resource=b.jid.partition("/")[2])
    assert next_bodies(again, 3) == list("abc")


def test_messages_that_wait_outlive_a_resumption(s, people, sm):
    a, = people(1)
    b = sm(s.account(), server=s).login(presence="")
    b.enable()
    hold(a, b, "abc")
    b.kill()
    a.message(b.jid, "d")
    again = sm(b.account, server=s).authenticate()
    assert name(again.resume_of(b)) == "resumed"
    assert next_bodies(again, 4) == list("abcd")
    assert not bodies(again.barrier())


def test_messages_that_wait_outlive_the_plugin(s, people):
    a, b = people(2)
    hold(a, b, "abc")
    s.ctl("plugin", "stop", "csi", "--type", "people")
    s.ctl("plugin", "start", "csi", "--type", "people")
    assert next_bodies(b, 3) == list("abc")


@pytest.mark.parametrize("command", ["upgrade", "plugin reload csi"])
def test_messages_that_wait_outlive_an_upgrade(s, people, command):
    a, b = people(2)
    hold(a, b, "abc")
    s.ctl(*command.split())
    b.send("<active xmlns='%s'/>" % CSI)
    assert bodies(b.barrier()) == list("abc")


def test_messages_that_wait_outlive_a_restart(s, connect, people):
    a, b = people(2)
    hold(a, b, "abc")
    s.restart()
    assert next_bodies(connect(b.account, server=s, presence=""), 3) == list("abc")


@pytest.mark.workaround("core.strict-streams")
def test_from_with_another_resource_ends_the_stream(module_server, connect):
    c = connect(module_server.account(), server=module_server)
    c.send("<message from='%s/other' to='%s'><body>x</body></message>" % (c.bare, c.jid))
    c.expect_stream_error("invalid-from")


@pytest.mark.workaround("core.channel-binding")
def test_the_only_channel_binding_is_the_exporter(s, connect):
    assert list(connect(server=s).start().bindings) == ["tls-exporter"]


@pytest.mark.workaround("scram.bad-proof")
def test_a_proof_that_is_too_short_counts_as_wrong(s, connect):
    c = connect(server=s).start()
    c.auth("SCRAM-SHA-1", b"n,,n=%s,r=abcdefghijklmnop" % s.account().user.encode())
    nonce = base64.b64decode(c.expect("challenge").text).split(b",")[0]
    c.respond(b"c=biws,%s,p=AAAA" % nonce)
    assert name(c.expect("failure")[0]) == "not-authorized"


@pytest.mark.workaround("amp.rules")
def test_amp_refuses_alerts(people):
    a, b = people(2)
    a.message(b.bare, "hello", more=IF_UNDELIVERED.replace("notify", "alert"))
    assert [error_of(m)[0] for m in a.barrier()] == ["bad-request"]


@pytest.mark.workaround("blocking.lenient")
def test_a_blocked_sender_gets_no_error_while_the_user_is_offline(s, people):
    a, b = people(2)
    b.iq("set", "<block xmlns='%s'><item jid='%s'/></block>" % (BLOCKING, a.bare))
    b.close()
    until(lambda: b.jid not in s.ctl("session", "list").stdout)
    a.message(b.bare, "hello")
    assert a.settle(b.bare) + a.barrier() == []


def test_a_strangers_blocking_request_does_not_reach_the_client(people):
    a, b = people(2)
    a.send("<iq type='set' id='b' to='%s'><unblock xmlns='%s'/></iq>" % (b.jid, BLOCKING))
    assert a.expect("iq", id="b").get("type") == "error"
    assert arrived(a, b) == []


@pytest.mark.workaround("ping.refusal")
def test_a_refused_ping_counts_as_unanswered(make_server, connect):
    s = make_server({"host_types": {"people": {"compatibility": "mongooseim", "plugins": {
        "ping": {"send_pings": True, "interval": "1s", "timeout_action": "kill"}}}}})
    c = connect(s.account(), server=s)
    c.send("<iq type='error' id='%s' to='%s'><error type='cancel'><service-unavailable xmlns='%s'/></error>"
           "</iq>" % (c.expect("iq", type="get").get("id"), c.domain, NS.STANZAS))
    with pytest.raises(StreamError):
        c.recv()


@pytest.mark.workaround("register.greetings")
def test_an_account_that_an_administrator_registers_gets_no_welcome(s, connect, people):
    a, = people(1)
    new = s.account()
    a.message(new.jid, "first")
    a.settle(new.jid)
    assert next_bodies(connect(new, server=s, presence=""), 1) == ["first"]


@pytest.mark.workaround("core.nfkc-resources")
def test_a_space_that_resourceprep_refuses_becomes_a_plain_one(s, connect):
    assert connect(s.account(), "my\u1680phone", server=s).resource == "my phone"


@pytest.mark.workaround("core.underscores")
def test_a_domain_with_an_underscore_is_well_formed(people):
    a, = people(1)
    a.message("somebody@not_here.invalid", "hello")
    assert error_of(a.expect("message"))[0] == "remote-server-not-found"


@pytest.mark.workaround("presence.skip-offline")
def test_a_first_login_brings_no_presence_of_an_offline_contact(s, connect):
    user, absent = s.account(), s.account()
    s.ctl("roster", "subscription", user.jid, absent.jid, "both")
    c = connect(user, server=s)
    assert absent.jid in c.roster()
    c.send("<presence/>")
    assert absent.jid not in [e.get("from") for e in c.barrier() + c.settle(absent.jid) + c.barrier()]

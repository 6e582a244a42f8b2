"""The hooks about services, other servers, accounts, logins and rooms, seen by test/plugins/observer.c."""

import base64
import os
import time

import pytest

from mk import NS, child, children, name, text
from mk.api import Api, basic
from mk.client import TIMEOUT, AuthFailed
from mk.component import Component, listen
from mk.light import Light
from mk.muc import Room
from mk.nodes import Nodes, until_home, where
from mk.server import BUILD, Account, Server

OBSERVER = "urn:example:observer"


class Observer:
    """The calls that the plugin has recorded, on all servers where it is installed."""

    def __init__(self, folder):
        self.file, self.gate = os.path.join(folder, "calls"), os.path.join(folder, "gate")
        open(self.file, "w").close()

    def install(self, s, **plugins):
        s.config["server"]["plugin_dirs"].append(os.path.join(BUILD, "modules-test"))
        s.config["host_types"]["people"]["plugins"].update(
            plugins, observer={"file": self.file, "gate": self.gate})
        return s

    def calls(self, *begin):
        """The other fields of the calls that begin so."""
        with open(self.file) as f:
            rows = [tuple(line[:-1].split("\t")) for line in f if line.endswith("\n")]
        return [r[len(begin):] for r in rows if r[:len(begin)] == begin]

    def calls_about(self, *addresses):
        """The calls that name one of these bare addresses. Clients of earlier tests may cause others."""
        return [r for r in self.calls() if any(field.split("/")[0] in addresses for field in r)]

    def wait(self, count, *begin):
        deadline = time.monotonic() + TIMEOUT
        while len(found := self.calls(*begin)) < count:
            assert time.monotonic() < deadline, (begin, self.calls())
            time.sleep(0.01)
        return found

    def close_gate(self):
        open(self.gate, "w").close()

    def open_gate(self):
        os.remove(self.gate)


@pytest.fixture(scope="module")
def _observed(tmp_path_factory):
    o = Observer(tmp_path_factory.mktemp("observer"))
    s = o.install(Server({"limits": {"auth_attempts": 20}}), **{
        "muc-light": {}, "pubsub": {"create": "anybody"}, "invite": {},
        "register": {"registration": True, "per_address": 0},
        "adhoc": {}, "http-api": {},
        "component": {"secret": "shared", "components": {"irc.meerkat.test": {}}}})
    listen(s)
    s.http_port = s.add_http(admin_user="root", admin_password="a long password")
    s.observer = o
    yield s.start()
    s.close()


@pytest.fixture
def s(_observed):
    open(_observed.observer.file, "w").close()
    return _observed


@pytest.fixture
def o(s):
    return s.observer


@pytest.fixture
def observer(tmp_path):
    """For a test with servers of its own."""
    return Observer(tmp_path)


def person(s, connect):
    return connect(s.account(), server=s, presence="")


def new_room(s, owner, local=None, **config):
    room = Room("%s@conference.%s" % (local or "room-" + owner.account.user, s.domain))
    room.create(owner, "owner", **config)
    return room


def next_body(c):
    """The body of the next message that has one, and the hooks that have marked it."""
    m = c.until(lambda e: name(e) == "message" and child(e, "body") is not None)
    return text(m, "body"), [e.get("by") for e in children(m, "seen", OBSERVER)]


def refusal(el):
    """Condition and text of an error."""
    e = child(el, "error")
    return name(e[0]), e[1].text


def next_refusal(c):
    return refusal(c.until(lambda e: e.get("type") == "error"))


def try_actions(hook, sender, to, type_, receiver):
    """Each thing that a filter can do."""
    for action in "refuse", "drop", "edit", "job", "replace":
        sender.message(to, "%s:%s" % (hook, action), type_)
    sender.message(to, "plain", type_)
    assert next_refusal(sender) == ("policy-violation", hook)
    assert [next_body(receiver) for _ in range(4)] == [
        (hook + ":edit", [hook]), (hook + ":job", [hook]), ("replaced", [hook]), ("plain", [])]


# ---- stanza_service ----------------------------------------------------------------------------


def test_a_filter_before_a_room(s, connect):
    alice, bob = person(s, connect), person(s, connect)
    room = new_room(s, alice)
    room.join(bob, "bob")
    try_actions("stanza_service", bob, room.jid, "groupchat", alice)


def test_a_filter_before_a_light_room(s, connect):
    light = Light(s, s.account, connect)
    alice, bob = light.people(2)
    room = light.room(alice, bob)
    try_actions("stanza_service", bob, room.jid, "groupchat", alice)


@pytest.mark.parametrize("to", ["irc.meerkat.test", "nick@irc.meerkat.test"])
def test_a_filter_before_a_component(s, connect, to):
    alice = person(s, connect)
    with Component(s, s.component_port, "irc.meerkat.test").login("shared") as irc:
        try_actions("stanza_service", alice, to, "chat", irc)
        irc.close()


def test_requests_and_presence_can_be_refused(s, o, connect):
    alice = person(s, connect)
    refuse = "<refuse xmlns='%s'/>" % OBSERVER
    assert refusal(alice.iq("get", refuse, to="pubsub." + s.domain)) == ("policy-violation", "stanza_service")
    create = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><create node='n'/></pubsub>"
    assert alice.iq("set", create, to="pubsub." + s.domain).get("type") == "result"
    assert o.calls("stanza_service", "iq") == [(alice.jid, "pubsub." + s.domain, "")] * 2
    room = Room("never@conference." + s.domain)
    room.send_join(alice, "alice", payload=refuse)
    assert next_refusal(alice) == ("policy-violation", "stanza_service")
    assert [c for c in o.calls_about(alice.bare, room.jid) if c[0] == "room"] == []


def test_a_job_for_the_service_itself_delays_only_its_sender(s, o, connect):
    alice, bob = person(s, connect), person(s, connect)
    with Component(s, s.component_port, "irc.meerkat.test").login("shared") as irc:
        o.close_gate()
        alice.message(irc.domain, "stanza_service:job")
        alice.message(irc.domain, "second")
        alice.ping()
        bob.message(irc.domain, "of bob")
        assert next_body(irc)[0] == "of bob"
        o.open_gate()
        assert [next_body(irc)[0] for _ in range(2)] == ["stanza_service:job", "second"]
        irc.close()


def test_what_waits_behind_a_job_is_limited(s, o, connect):
    alice = person(s, connect)
    with Component(s, s.component_port, "irc.meerkat.test").login("shared") as irc:
        o.close_gate()
        alice.message(irc.domain, "stanza_service:job")
        for k in range(1, 1001):
            alice.message(irc.domain, str(k), id_="m%d" % k)
        error = alice.until(lambda e: e.get("type") == "error")
        o.open_gate()
        assert (error.get("id"), name(child(error, "error")[0])) == ("m1000", "resource-constraint")
        assert [next_body(irc)[0] for _ in range(1000)][1:] == [str(k) for k in range(1, 1000)]
        irc.close()


def test_other_host_types_and_accounts_are_not_filtered(s, o, connect):
    alice, stranger = person(s, connect), connect(s.account(domain=s.strange), server=s, presence="")
    room = Room("theirs@conference." + s.strange)
    room.create(alice, "alice")
    stranger.message(alice.jid, "stanza_service:refuse")
    assert next_body(alice) == ("stanza_service:refuse", [])
    assert [c for c in o.calls_about(alice.bare, stranger.bare, room.jid) if c[0] != "account_created"] == []


# ---- s2s_in, s2s_out ---------------------------------------------------------------------------


@pytest.fixture
def federation(network, observer, connect):
    """Juliet on a server with the plugin, and Romeo on another one."""
    here, there = observer.install(network.server("a.test")), network.server("b.test")
    network.start()
    return person(here, connect), person(there, connect)


def test_filters_between_servers(federation, observer):
    juliet, romeo = federation
    try_actions("s2s_in", romeo, juliet.jid, "chat", juliet)
    try_actions("s2s_out", juliet, romeo.jid, "chat", romeo)
    assert observer.calls("s2s_in", "message")[0] == (romeo.jid, juliet.jid, "s2s_in:refuse")
    assert observer.calls("stanza_service") == []
    # A stored handler.
    romeo.send("<presence type='subscribe' to='nobody@a.test'/>")
    assert next_refusal(romeo) == ("item-not-found", "no such account")


def test_a_remote_user_in_a_room(federation, observer):
    juliet, romeo = federation
    room = new_room(juliet.server, juliet)
    room.join(romeo, "romeo")
    try_actions("stanza_service", romeo, room.jid, "groupchat", juliet)
    # What the room sends to all is one stanza: an edit for another server must not show here.
    juliet.message(room.jid, "s2s_out:edit", "groupchat")
    assert next_body(juliet) == ("s2s_out:edit", [])
    while (got := next_body(romeo))[0] != "s2s_out:edit":
        pass
    assert got[1] == ["s2s_out"]
    assert ("entered", romeo.jid, "romeo", "-") in observer.calls("room", room.jid)


def test_a_job_for_one_remote_sender_delays_no_other(federation, observer, connect):
    juliet, romeo = federation
    mercutio = person(romeo.server, connect)
    observer.close_gate()
    romeo.message(juliet.jid, "s2s_in:job")
    romeo.message(juliet.jid, "second")
    romeo.ping()
    observer.wait(1, "job")
    mercutio.message(juliet.jid, "of mercutio")
    assert next_body(juliet)[0] == "of mercutio"
    observer.open_gate()
    assert [next_body(juliet)[0] for _ in range(2)] == ["s2s_in:job", "second"]


def test_a_crash_during_the_job_neither_loses_nor_skips_the_filter(federation, observer, connect):
    juliet, romeo = federation
    here = juliet.server
    romeo.message(juliet.jid, "first")
    assert next_body(juliet)[0] == "first"
    observer.close_gate()
    romeo.message(juliet.account.jid, "s2s_in:job")
    observer.wait(1, "job")
    # Stanzas of one stream are journaled in order, so when this one has arrived the first is there.
    person(romeo.server, connect).message(juliet.jid, "behind it")
    assert next_body(juliet)[0] == "behind it"
    here.kill()
    observer.open_gate()
    here.start()
    juliet = connect(juliet.account, server=here, presence="")
    while (got := next_body(juliet))[0] != "s2s_in:job":
        pass
    assert got[1] == ["s2s_in"]


def test_an_edit_outlasts_a_crash(network, observer, connect, sm):
    """The message has reached Juliet's session, but only the journal has it."""
    here, there = observer.install(network.server("a.test")), network.server("b.test")
    del here.config["host_types"]["people"]["plugins"]["mam"]
    network.start()
    juliet, romeo = sm(here.account(), server=here).login(presence=""), person(there, connect)
    juliet.enable()
    juliet.answers = False
    romeo.message(juliet.account.jid, "first")
    assert next_body(juliet)[0] == "first"
    for body in "s2s_in:replace", "last":
        romeo.message(juliet.account.jid, body)
    assert [next_body(juliet)[0] for _ in range(2)] == ["replaced", "last"]
    here.restart(hard=True)
    juliet = connect(juliet.account, server=here, presence="")
    bodies = [next_body(juliet)[0]]
    while bodies[-1] != "last":
        bodies.append(next_body(juliet)[0])
    assert set(bodies) - {"first"} == {"replaced", "last"}


def test_a_plugin_raises_the_hooks_itself(s, o, connect):
    alice, room = person(s, connect), "hall@own." + s.domain
    alice.send("<presence to='%s'/><presence to='%s' type='unavailable'/>" % (room, room))
    alice.message(room, "s2s_in:job")
    assert next_body(alice) == ("s2s_in:job", ["s2s_in"])
    assert o.calls("room", room) == [("entered", alice.jid, "-", "-"), ("self", alice.jid, "-", "-")]


# ---- account_created ---------------------------------------------------------------------------


def register(c, user):
    return c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username>"
                "<password>correct horse</password></query>" % user).get("type")


def test_each_way_to_create_an_account(s, o, connect, tmp_path):
    s.account("command")
    assert register(connect(server=s).start(), "inband") == "result"
    guest = connect(server=s).start()
    token = s.ctl_json("invite", "create", s.domain)[0]["token"]
    assert guest.iq("set", "<preauth xmlns='urn:xmpp:pars:0' token='%s'/>" % token).get("type") == "result"
    assert register(guest, "invited") == "result"
    with Api(s.http_port, basic("root", "a long password")) as api:
        assert api("POST", "/api/v1/accounts", {"jid": "api@" + s.domain, "password": "secret"})[0] == 204
    document = tmp_path / "accounts.xml"
    document.write_text("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='password' "
                        "password='correct horse'/><user name='keyless'/></host></server-data>" % s.domain)
    s.ctl("account", "import", document)
    created = [(user + "@" + s.domain, "exists") for user in (
        "api", "command", "inband", "invited", "keyless", "password")]
    assert sorted(o.calls("account_created")) == created

    # None of these creates one.
    assert s.ctl("account", "register", "command@" + s.domain, "correct horse", check=False).returncode != 0
    s.ctl("account", "password", "command@" + s.domain, "another password")
    s.ctl("account", "import", document, check=False)
    s.ctl("account", "import", document, "--merge", check=False)
    assert sorted(o.calls("account_created")) == created


# ---- login_failed ------------------------------------------------------------------------------


@pytest.mark.parametrize("protocol", ["sasl", "sasl2"])
@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256"])
def test_failed_logins(s, o, connect, protocol, mechanism):
    def log_in(account):
        c = connect(server=s)
        c.account = account
        c.start()
        if protocol == "sasl2":
            return c.sasl2(mechanism)
        return c.plain() if mechanism == "PLAIN" else c.scram(mechanism)

    def failure(account):
        with pytest.raises(AuthFailed):
            log_in(account)
        return o.calls("login_failed", protocol, mechanism, account.jid)[-1]

    a = s.account()
    log_in(a)
    assert o.calls("login_failed") == []
    assert failure(Account(a.user, a.domain, "wrong")) == ("credentials", "not-authorized", "127.0.0.1")
    # The second attempt is answered from a cache.
    for _ in range(2):
        assert failure(Account("x" + a.user, a.domain, "x")) == ("no-account", "not-authorized", "127.0.0.1")
    s.ctl("account", "suspend", a.jid)
    assert failure(a) == ("suspended", "account-disabled", "127.0.0.1")
    assert len(o.calls("login_failed")) == 4


def test_logins_that_fail_before_a_password(s, o, connect):
    c = connect(server=s).start()
    c.auth("NO-SUCH-THING")
    c.expect("failure", NS.SASL)
    c.auth("SCRAM-SHA-256", b"n,,n=somebody,r=fyko+d2lbbFgONRv9qkxdawL")
    c.expect("challenge", NS.SASL)
    c.send("<abort xmlns='%s'/>" % NS.SASL)
    c.expect("failure", NS.SASL)
    assert o.calls("login_failed", "sasl") == [
        ("NO-SUCH-THING", "-", "protocol", "invalid-mechanism", "127.0.0.1"),
        ("SCRAM-SHA-256", "somebody@" + s.domain, "aborted", "aborted", "127.0.0.1")]


@pytest.mark.parametrize("mechanism, first, user, kind, condition, reason", [
    ("SCRAM-SHA-256-PLUS", b"p=tls-unique,,n=ben,r=abc", "ben@%s", "protocol", "malformed-request",
     "unsupported channel binding type"),
    ("SCRAM-SHA-256", b"y,,n=ben,r=abc", "ben@%s", "protocol", "not-authorized",
     "the client claims that channel binding was not offered"),
    ("SCRAM-SHA-256-PLUS", b"n,,n=ben,r=abc", "ben@%s", "protocol", "malformed-request",
     "the channel binding flag does not match the mechanism"),
    ("SCRAM-SHA-256", b"n,,n=ben,x=abc", "ben@%s", "protocol", "malformed-request", "malformed message"),
    ("SCRAM-SHA-256", b"n,a=ann@x,n=ben,r=abc", "ben@%s", "credentials", "invalid-authzid",
     "the client asks for another identity than its own"),
    ("SCRAM-SHA-256", b"n,,n=ben@%s,r=abc", "ben@%s", "no-account", "not-authorized", "invalid user name"),
    ("PLAIN", b"\0ben@%s\0secret", "ben@%s", "no-account", "not-authorized", "invalid user name"),
])
def test_a_refused_first_message_has_a_name_and_a_reason(s, o, connect, mechanism, first, user, kind,
                                                         condition, reason):
    c = connect(server=s).start()
    c.auth(mechanism, first.replace(b"%s", s.domain.encode()))
    assert [name(e) for e in c.expect("failure", NS.SASL)] == [condition]
    assert o.calls("login_failed", "sasl") == [(mechanism, user % s.domain, kind, condition, "127.0.0.1")]
    s.wait_log('msg="authentication failed" condition=%s .* user=%s reason="%s"$'
               % (condition, user % s.domain, reason))


@pytest.mark.parametrize("binding, nonce, reason", [(b"biws", b"x", "wrong nonce"),
                                                    (b"eSws", b"", "wrong channel binding")])
def test_a_refused_last_message_has_a_reason(s, o, connect, binding, nonce, reason):
    c = connect(server=s).start()
    c.auth("SCRAM-SHA-256", b"n,,n=ben,r=abc")
    both = base64.b64decode(c.expect("challenge", NS.SASL).text).split(b",")[0]
    last = b"c=%s,%s%s,p=%s" % (binding, both, nonce, base64.b64encode(bytes(32)))
    c.send("<response xmlns='%s'>%s</response>" % (NS.SASL, base64.b64encode(last).decode()))
    c.expect("failure", NS.SASL)
    assert o.calls("login_failed", "sasl") == [
        ("SCRAM-SHA-256", "ben@" + s.domain, "protocol", "not-authorized", "127.0.0.1")]
    s.wait_log('user=ben@%s reason="%s"$' % (s.domain, reason))


def test_an_invalid_name_is_escaped_and_shortened_in_the_log(s, connect):
    c = connect(server=s).start()
    c.auth("SCRAM-SHA-256", ('n,,n=a"\nb' + "\u00e4" * 1500 + ",r=abc").encode())
    c.expect("failure", NS.SASL)
    s.wait_log(r'user="a\\"\\nb\u00e4{126}\.\.\." reason="invalid user name"$')


def test_the_name_is_told_whatever_the_log_level(make_server, observer, connect):
    s = observer.install(make_server({"log": {"level": "error"}}, start=False)).start()
    with pytest.raises(AuthFailed):
        connect(server=s).start().plain("nobody", "wrong")
    assert [c[2] for c in observer.calls("login_failed")] == ["nobody@" + s.domain]


def test_failed_logins_over_http(make_server, observer):
    s = observer.install(make_server(start=False), **{"http-api": {"accounts": True}})
    port = s.add_http(trusted=["127.0.0.1"])
    a = s.start().account()
    for user, password, status in (a.jid, a.password, 200), (a.jid, "x", 401), ("x@" + s.domain, "y", 401):
        with Api(port, basic(user, password)) as api:
            assert api("GET", "/api/v1/accounts/%s/usage" % user)[0] == status
    assert observer.calls("login_failed", "http", "Basic") == [
        (a.jid, "credentials", "401", "127.0.0.1"), ("x@" + s.domain, "no-account", "401", "127.0.0.1")]


def test_a_wrong_token(make_server, observer, connect):
    s = observer.install(make_server(start=False), fast={})
    a = s.start().account()
    c = connect(server=s).start()
    response = base64.b64encode(a.user.encode() + b"\0" + bytes(32)).decode()
    c.send("<authenticate xmlns='%s' mechanism='HT-SHA-256-NONE'><initial-response>%s</initial-response>"
           "<user-agent id='d4565fa7-4d72-4749-b3d3-740edbf87770'/>"
           "<fast xmlns='urn:xmpp:fast:0'/></authenticate>"
           % (NS.SASL2, response))
    c.expect("failure", NS.SASL2)
    assert observer.calls("login_failed") == [
        ("sasl2", "HT-SHA-256-NONE", a.jid, "credentials", "not-authorized", "127.0.0.1")]


def test_a_global_plugin_hears_of_logins_without_a_domain(make_server, observer):
    s = make_server({"host_types": {"people": {"plugins": {
        "http-api": {}, "api-token": {}, "component": {"secret": "shared", "components": {"irc.test": {}}},
        "observer-global": {"file": observer.file}}}}}, start=False)
    s.config["server"]["plugin_dirs"].append(os.path.join(BUILD, "modules-test"))
    listen(s)
    port = s.add_http(admin_user="root", admin_password="a long password")
    s.start()
    for who in basic("root", "wrong"), "Bearer wrong":
        with Api(port, who) as api:
            assert api("GET", "/api/v1/domains")[0] == 401
    with Component(s, s.component_port, "irc.test").begin() as irc:
        irc.handshake("wrong")
        irc.expect_stream_error("not-authorized")
    assert observer.calls("login_failed") == [
        ("http", "Basic", "root", "credentials", "401", "127.0.0.1"),
        ("http", "Bearer", "-", "credentials", "401", "127.0.0.1"),
        ("component", "handshake", "irc.test", "credentials", "not-authorized", "127.0.0.1")]


# ---- room_entered, room_left -------------------------------------------------------------------


def test_each_way_to_leave_a_room(s, o, connect):
    owner, bob = person(s, connect), person(s, connect)
    room = new_room(s, owner)
    expected = [("entered", owner.jid, "owner", "-")]

    def enter_and(leave, reason, actor="-", c=bob):
        room.join(c, "guest")
        leave()
        expected.extend([("entered", c.jid, "guest", "-"), (reason, c.jid, "guest", actor)])
        assert o.wait(len(expected), "room", room.jid) == expected
        if c is bob:
            room.settled(bob, owner)

    enter_and(lambda: room.leave(bob), "self")
    enter_and(lambda: room.role(owner, "guest", "none"), "kicked", owner.jid)
    enter_and(lambda: room.affiliation(owner, bob.bare, "outcast"), "banned", owner.jid)
    room.affiliation(owner, bob.bare, "none")
    enter_and(lambda: bob.send("<message type='error' to='%s'><error type='cancel'><gone xmlns='%s'/></error>"
                               "</message>" % (room.jid, NS.STANZAS)), "lost")
    cut_off, removed = person(s, connect), person(s, connect)
    enter_and(cut_off.kill, "self", c=cut_off)
    enter_and(lambda: s.ctl("account", "unregister", removed.bare), "self", c=removed)
    enter_and(lambda: room.configure(owner, membersonly=1), "membership")
    room.affiliation(owner, bob.bare, "member")
    enter_and(lambda: room.affiliation(owner, bob.bare, "none"), "membership", owner.jid)
    room.destroy(owner)
    assert o.calls("room", room.jid) == expected + [("destroyed", owner.jid, "owner", "-")]


def test_each_client_enters_once_whatever_its_nickname(s, o, connect):
    phone = person(s, connect)
    laptop = connect(phone.account, server=s, presence="")
    room = new_room(s, phone)
    room.join(phone, "owner")
    room.join(laptop, "owner")
    room.presence(laptop, nick_="other")
    room.settled(laptop)
    assert o.calls("room", room.jid) == [("entered", c.jid, "owner", "-") for c in (phone, laptop)]


def test_each_way_to_leave_a_light_room(s, o, connect):
    light = Light(s, s.account, connect)
    owner, leaves, kicked, removed, added = light.people(5)
    room = light.room(owner, leaves, kicked, removed)
    assert sorted(o.calls("room", room.jid)) == [("entered", owner.bare, "-", "-")] + [
        ("entered", c.bare, "-", owner.bare) for c in (leaves, kicked, removed)]
    assert room.affect(leaves, none=[leaves]) is None
    assert room.affect(owner, none=[kicked]) is None
    s.ctl("account", "unregister", removed.bare)
    o.wait(7, "room", room.jid)
    assert room.affect(owner, member=[added]) is None
    assert room.affect(owner, owner=[added]) is None
    assert room.set(added, "destroy") is None
    assert o.calls("room", room.jid)[4:] == [
        ("self", leaves.bare, "-", "-"), ("kicked", kicked.bare, "-", owner.bare),
        ("account-removed", removed.bare, "-", "-"), ("entered", added.bare, "-", owner.bare),
        ("destroyed", owner.bare, "-", added.bare), ("destroyed", added.bare, "-", "-")]


def test_an_upgrade_is_silent_and_a_stop_is_not(make_server, observer, connect):
    s = observer.install(make_server(start=False), **{"muc-light": {}}).start()
    alice = person(s, connect)
    room = new_room(s, alice)
    Light(s, s.account, connect).room(alice)
    before = observer.calls("room")
    s.ctl("upgrade")
    alice.message(room.jid, "stanza_service:job", "groupchat")
    assert next_body(alice) == ("stanza_service:job", ["stanza_service"])
    assert observer.calls("room") == before and len(before) == 2
    s.ctl("plugin", "stop", "muc", "--type", "people")
    assert observer.calls("room") == before + [(room.jid, "shutdown", alice.jid, "owner", "-")]


# ---- in a cluster ------------------------------------------------------------------------------


def test_in_a_cluster(observer, connect):
    nodes = Nodes(2)
    try:
        for s in nodes:
            observer.install(s)
        nodes.start().agree()
        a, b = nodes
        alice, bob = person(a, connect), person(a, connect)
        assert [c[0] for c in observer.calls("account_created")] == [alice.bare, bob.bare]
        local = next(n for n in map(str, range(100)) if where(a, "%s@conference.%s" % (n, a.domain)) == "b")
        room = new_room(b, alice, local)
        room.join(bob, "bob")
        try_actions("stanza_service", bob, room.jid, "groupchat", alice)
        assert len(observer.calls("stanza_service", "message")) == 6
        entered = observer.calls("room")
        assert len(entered) == 2

        assert where(a, room.jid) == "b"
        b.ctl("cluster", "drain")
        until_home(a, room.jid, "a")
        b.stop()
        bob.message(room.jid, "after the move", "groupchat")
        assert next_body(alice)[0] == "after the move"
        assert observer.calls("room") == entered
        room.leave(bob)
        assert observer.calls("room") == entered + [(room.jid, "self", bob.jid, "bob", "-")]
    finally:
        nodes.close()

"""Clients behind a balancer that sends each connection to another node."""

import itertools
import socket
import time

import pytest

import mk.component
from mk import child, text
from mk.api import Events
from mk.bosh import BoshClient, post, read, wrapper
from mk.client import TIMEOUT
from mk.http import Http
from mk.nodes import Nodes, until_home, until_ids_are_later, until_sees, where
from mk.push import NS, SERVICE, enable, node, start_app
from support.push_calls import SISKIN, decrypt, propose, say


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3, {"host_types": {"people": {"plugins": {
        "bosh": {}, "client-api": {}, "push": {"text": ""}, "component": {"secret": "shared"}}}}})
    for s in n.servers:
        s.http = s.bosh_port = s.add_http(unsafe_plain_without_tls=True)
        s.https = s.add_http(tls="direct")
        mk.component.listen(s)
    n.start()
    n.agree()
    yield n
    n.close()


def until(condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def metric(server, name):
    return sum(int(line.split()[-1]) for line in server.ctl("metrics").stdout.splitlines()
               if line.startswith(name))


def homes(nodes, account):
    """The node that is the home of an account without sessions, and another one."""
    name = where(nodes[0], account.jid)
    return sorted(nodes.servers, key=lambda s: s.name != name)[:2]


def login_at(nodes, connect, server, account, resource):
    c = connect(account, resource, server=server, presence="")
    for s in nodes.servers:
        until_home(s, account.jid, server.name)
    return c


def logout(nodes, client):
    client.close()
    for s in nodes.servers:
        until(lambda: s.ctl("cluster", "where", "--open", client.account.jid, check=False).returncode != 0)


# ---- push ----

@pytest.fixture(scope="module")
def app(nodes):
    """It is connected to the node of the senders."""
    a = start_app(nodes[0])
    for s in nodes.servers:
        until_home(s, SERVICE, nodes[0].name)
    yield a
    a.kill()


def test_devices_that_changed_at_another_node(nodes, connect, app):
    user, sender = nodes[0].account(), connect(nodes[0].account(), server=nodes[0])
    _, other = homes(nodes, user)
    for name in ("first", "second", "third"):
        phone = login_at(nodes, connect, other, user, "phone")
        phone.iq("set", "<disable xmlns='%s' jid='%s'/>" % (NS, SERVICE))
        enable(phone, name)
        logout(nodes, phone)
        sender.message(user.jid, "hello")
        assert node(app.published()) == name


def test_a_phone_stops_ringing_when_the_call_is_answered_at_another_node(nodes, connect, app):
    user, caller = nodes[0].account(), connect(nodes[0].account(), server=nodes[0], presence="")
    _, other = homes(nodes, user)
    phone = login_at(nodes, connect, other, user, "phone")
    enable(phone, inner=SISKIN)
    logout(nodes, phone)
    propose(caller, user.jid)
    assert "media" in decrypt(app.published())[1]
    say(login_at(nodes, connect, other, user, "desk"), caller.jid, "proceed")
    assert decrypt(app.published()) == (
        "voip", {"unread": 1, "type": "call", "sender": caller.jid, "sid": "call-1"})


def test_a_retry_follows_the_account(nodes, connect, app):
    user, sender = nodes[0].account(), connect(nodes[0].account(), server=nodes[0])
    home, other = homes(nodes, user)
    phone = login_at(nodes, connect, other, user, "phone")
    enable(phone, "late")
    logout(nodes, phone)
    sender.message(user.jid, "hello")
    failed = metric(home, "meerkat_push_failed_total")
    app.refuses("wait", "resource-constraint")
    until(lambda: metric(home, "meerkat_push_failed_total") > failed)
    login_at(nodes, connect, other, user, "desk")
    assert node(app.published()) == "late"


# ---- Server-Sent Events ----

def test_events_come_wherever_the_account_is_at_home(nodes, connect):
    """Without notice from the home, a stream finds a message only after its next keep-alive comment."""
    user, sender = nodes[0].account(), connect(nodes[0].account(), server=nodes[0])
    for s in nodes.servers:
        stream = Events(nodes[0].http, user)
        stream.text = ""
        phone = login_at(nodes, connect, s, user, "phone")
        sender.message(user.jid, s.name)
        stream.more()
        assert not stream.text.startswith(":")
        assert stream.next()[2]["body"] == s.name
        stream.close()
        logout(nodes, phone)
        until_ids_are_later()


# ---- BOSH ----

class Balanced(BoshClient):
    """Each request goes to the next of these nodes. The first one gets the session."""

    def over(self, *servers):
        self.ports = itertools.cycle([s.http for s in servers])
        return self

    def connection(self):
        while self.free:
            self.free.pop().close()
        return Http(next(self.ports), None, "meerkat.test")


@pytest.fixture
def page(nodes):
    """page(node): a client whose session is there, and whose requests go to all nodes in turn."""
    made = []

    def make(first):
        c = Balanced(first, nodes[0].account()).over(first, *(s for s in nodes.servers if s is not first))
        made.append(c)
        return c.login("page", presence="")
    yield make
    for c in made:
        c.kill()


def body(c):
    return text(c.until(lambda e: child(e, "body") is not None), "body")


def wait_at(c, entry):
    """Leaves a request waiting that has come through that node."""
    c.over(entry)
    for _ in range(2):
        c.post()
        while len(c.waiting) > 1:
            c.reader.events += [("element", x) for x in c.take()]


def test_bosh_requests_reach_their_session(nodes, connect, page):
    c, friend = page(nodes[1]), connect(nodes[0].account(), server=nodes[2], presence="")
    for k in range(6):
        c.message(friend.jid, "out %d" % k)
        assert body(friend) == "out %d" % k
        friend.message(c.jid, "in %d" % k)
        assert body(c) == "in %d" % k
    assert metric(nodes[0], "meerkat_http_forwarded_total") > 0
    c.close()
    for s in nodes.servers:
        assert read(post(s.http, wrapper(rid=c.rid + 1, sid=c.sid))).get("condition") == "item-not-found"


@pytest.mark.parametrize("returns", [False, True])
def test_messages_wait_for_a_closed_page_at_another_node(nodes, connect, returns):
    desk = connect(nodes[0].account(), server=nodes[0])
    until_home(nodes[1], desk.bare, nodes[0].name)
    friend = connect(nodes[0].account(), server=nodes[1])
    with BoshClient(nodes[1], desk.account) as c:
        c.login("page", presence="")
        c.ping()
        c.message(friend.jid, "bye")
        assert body(friend) == "bye"
        held = c.waiting[-1][1].sock
        held.shutdown(socket.SHUT_WR)
        while held.recv(4096):
            pass
        for to in desk.jid, c.bare:
            friend.message(to, "are you there?")
            friend.iq("get", "<ping xmlns='urn:xmpp:ping'/>", to=c.bare)
        if returns:
            c.waiting.clear()
            again = c
        else:
            again = connect(c.account, "page", server=nodes[0])
        again.send("<presence/>")
        assert body(again) == "are you there?"


@pytest.mark.parametrize("acks", [False, True])
def test_unfetched_stanzas_at_another_node_go_back_once(nodes, connect, acks):
    desk = connect(nodes[0].account(), server=nodes[0])
    until_home(nodes[1], desk.bare, nodes[0].name)
    friend = connect(nodes[0].account(), server=nodes[1])
    with BoshClient(nodes[1], desk.account) as c:
        c.login("page")
        if acks:
            c.send("<enable xmlns='urn:xmpp:sm:3'/>")
            c.until(lambda e: e.tag.endswith("enabled"))
        c.ping()
        assert not c.waiting
        friend.message(c.jid, "are you there?")
        friend.send("<iq type='get' id='asked' to='%s'><ping xmlns='urn:xmpp:ping'/></iq>" % c.jid)
        friend.settle(c.bare)
        c.away(1)
        assert friend.until(lambda e: e.get("id") == "asked").get("type") == "error"
        assert friend.settle(c.bare) == []
        desk.send("<presence/>")
        assert body(desk) == "are you there?"


def test_a_forwarded_request_is_answered_after_wait(nodes):
    sid = read(post(nodes[0].http, wrapper(rid=1, to="meerkat.test", ver="1.6", wait=1, hold=1))).get("sid")
    for rid in (2, 3):
        answer = post(nodes[1].http, wrapper(rid=rid, sid=sid), Origin="https://web.example")
        assert read(answer).get("type") is None
        assert answer.get("access-control-allow-origin") == "*"


def test_a_session_that_began_over_tls_goes_on_over_tls_only(nodes):
    a, b = nodes[0], nodes[1]
    sid = read(post(a.https, wrapper(rid=1, to="meerkat.test", ver="1.6", hold=0), a.cafile)).get("sid")
    assert read(post(b.http, wrapper(rid=2, sid=sid))).get("condition") == "item-not-found"
    assert read(post(b.https, wrapper(rid=2, sid=sid), b.cafile)).get("type") is None


def test_a_request_comes_again_through_another_node(nodes, connect, page):
    c, friend = page(nodes[0]), connect(nodes[0].account(), server=nodes[0])
    wait_at(c, nodes[1])
    c.waiting[0][1].close()
    friend.message(c.jid, "meanwhile")
    c.over(nodes[2]).repeat()
    assert body(c) == "meanwhile"


@pytest.mark.heavy
@pytest.mark.parametrize("upgraded", ["session", "entry"])
def test_bosh_through_an_upgrade(nodes, connect, page, upgraded):
    """The waiting request loses its connection, as without forwarding."""
    c, friend = page(nodes[0]), connect(nodes[0].account(), server=nodes[2])
    wait_at(c, nodes[1])
    nodes[0 if upgraded == "session" else 1].ctl("upgrade")
    assert c.waiting[0][1].sock.recv(1) == b""
    c.repeat()
    friend.message(c.jid, "still there")
    assert body(c) == "still there"


def test_bosh_when_a_node_is_lost(nodes, connect, page):
    """Sessions of other nodes go on."""
    lost = nodes[2]
    ends, stays = page(lost), page(nodes[0])
    wait_at(ends, nodes[1])
    wait_at(stays, lost)
    lost.kill()
    try:
        until_sees(nodes[1], c="unreachable")
        while (event := ends.event())[0] == "element":
            pass
        assert event[1].attrib == {"type": "terminate", "condition": "item-not-found"}
        stays.over(nodes[1]).repeat()
        stays.message(stays.jid, "still there")
        assert body(stays) == "still there"
    finally:
        lost.start()
        nodes.meet()
        nodes.agree()

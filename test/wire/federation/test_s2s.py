"""Servers that talk with each other: plugin s2s (RFC 6120, XEP-0178, XEP-0368)."""

import socket

import pytest

from mk import child, name, text
from mk.client import TIMEOUT
from mk.dns import HAS_TOOLS, Dns, tlsa_record
from mk.federation import NOBODY, NOBODY_PORT


@pytest.fixture
def two(network, connect):
    """two(**settings of both): a user on each of two servers."""
    def two(first=None, second=None, **both):
        a = network.server("a.test", **dict(both, **first or {}))
        b = network.server("b.test", **dict(both, **second or {}))
        network.start()
        return (connect(a.account("romeo"), server=a, presence=""),
                connect(b.account("juliet"), server=b, presence=""))
    return two


def bodies(c, n):
    return [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(n)]


def chat(a, b):
    """The first messages to a new domain wait for the connection, in order."""
    for x, y in ((a, b), (b, a)):
        for k in range(20):
            x.message(y.jid, "message %d" % k)
        assert bodies(y, 20) == ["message %d" % k for k in range(20)]


@pytest.mark.parametrize("direct", [False, True], ids=["starttls", "direct"])
def test_messages_by_certificate(two, direct):
    """RFC 6120 9.2: TLS, SASL EXTERNAL, and messages in both directions."""
    romeo, juliet = two(direct=direct, require="certificate")
    chat(romeo, juliet)
    for c, other, is_from in ((romeo, "b.test", 0), (juliet, "a.test", 1)):
        rows = c.server.ctl_json("s2s", "list")
        assert rows == [{"domain": other, "to": "open", "from": is_from, "waiting": 0}]
    assert "The server takes this server's certificate." in romeo.server.ctl("s2s", "why", "b.test").stdout
    assert "by its certificate" in juliet.server.ctl("s2s", "why", "a.test").stdout


def test_requests_to_users_and_servers(two):
    romeo, juliet = two()
    assert name(child(romeo.iq("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>",
                               to="b.test"), "query")) == "query"
    romeo.send("<iq type='get' id='r1' to='%s'><ping xmlns='urn:xmpp:ping'/></iq>" % juliet.jid)
    got = juliet.until(lambda e: name(e) == "iq")
    assert got.get("from") == romeo.jid
    juliet.send("<iq type='result' id='r1' to='%s'/>" % romeo.jid)
    romeo.is_(romeo.until(lambda e: e.get("id") == "r1"), "iq", type="result", from_=juliet.jid)


def test_nobody_is_there(two):
    """Errors of the other server come back."""
    romeo, _ = two()
    e = romeo.iq("get", "<ping xmlns='urn:xmpp:ping'/>", to="nobody@b.test")
    assert e.get("from") == "nobody@b.test"
    assert child(child(e, "error"), "service-unavailable") is not None


def presence(c, from_, type_=None):
    return c.until(lambda e: name(e) == "presence" and e.get("type") == type_ and
                   e.get("from").startswith(from_))


def test_subscriptions_and_presence(two, connect):
    """RFC 6121 3 and 4, with a contact on another server."""
    romeo, juliet = two()
    for c in (romeo, juliet):  # what changes a roster is told to who has asked for it
        c.iq("get", "<query xmlns='jabber:iq:roster'/>")
    for c, other in ((romeo, juliet), (juliet, romeo)):
        c.send("<presence type='subscribe' to='%s'/>" % other.account.jid)
        presence(other, c.account.jid, "subscribe")
        other.send("<presence type='subscribed' to='%s'/>" % c.account.jid)
        presence(c, other.account.jid, "subscribed")
        presence(c, other.jid)
    for c in (romeo, juliet):
        item = c.iq("get", "<query xmlns='jabber:iq:roster'/>")[0][0]
        assert item.get("subscription") == "both"
    juliet.send("<presence><show>away</show></presence>")
    assert text(presence(romeo, juliet.jid), "show") == "away"
    juliet.close()
    presence(romeo, juliet.jid, "unavailable")
    # Who comes back asks by probes (4.3), and is told.
    juliet = connect(juliet.account, server=juliet.server, presence="")
    presence(romeo, juliet.jid)
    presence(juliet, romeo.jid)
    juliet.send("<presence type='unsubscribed' to='%s'/>" % romeo.account.jid)
    presence(romeo, juliet.account.jid, "unsubscribed")


def test_a_room(two):
    """XEP-0045, with an occupant from another server."""
    romeo, juliet = two()
    room = "hall@conference.a.test"
    for c, nick in ((romeo, "romeo"), (juliet, "juliet")):
        c.send("<presence to='%s/%s'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % (room, nick))
        c.until(lambda e: name(e) == "message" and child(e, "subject") is not None)
        if c is romeo:         # the room is open to others from now on
            c.iq("set", "<query xmlns='http://jabber.org/protocol/muc#owner'>"
                 "<x xmlns='jabber:x:data' type='submit'/></query>", to=room)
    presence(romeo, room + "/juliet")
    for c, other, nick in ((romeo, juliet, "romeo"), (juliet, romeo, "juliet")):
        c.send("<message type='groupchat' to='%s'><body>from %s</body></message>" % (room, nick))
        for x in (c, other):
            m = x.until(lambda e: name(e) == "message")
            assert (m.get("from"), text(m, "body")) == (room + "/" + nick, "from " + nick)
    juliet.kill()              # her server tells the room
    presence(romeo, room + "/juliet", "unavailable")


# ---- what can't be delivered ------------------------------------------------------------

def refused(c, to, condition):
    """A message, a request and presence: the first two come back, each with this error."""
    sent = c.message(to, "hello")
    c.send("<presence to='%s'/>" % to)
    e = c.until(lambda e: e.get("id") == sent)
    assert e.get("type") == "error" and e.get("from") == to
    assert child(child(e, "error"), condition) is not None
    e = c.iq("get", "<ping xmlns='urn:xmpp:ping'/>", to=to)
    assert child(child(e, "error"), condition) is not None


@pytest.fixture
def romeo(network, connect):
    """romeo(**settings): a user of a server that knows some places."""
    def romeo(places, **settings):
        s = network.server("a.test", **settings)
        for domain, place in places.items():
            network.know(s, domain, place)
        return connect(s.start().account("romeo"), server=s, presence="")
    return romeo


def test_nobody_listens_there(romeo):
    """And the next stanzas don't make the server try again at once."""
    c = romeo({"b.test": NOBODY}, retry="1h")
    refused(c, "juliet@b.test", "remote-server-timeout")
    refused(c, "juliet@b.test", "remote-server-timeout")
    why = c.server.ctl("s2s", "why", "b.test").stdout
    assert "b.test: this server could not connect to it." in why
    assert why.count("Trying 127.0.0.1, port %d" % NOBODY_PORT) == 1 and "Connection refused" in why


def test_a_server_that_connects_is_tried_again_at_once(network, connect):
    """The pause after a failure ends when the other server proves its domain."""
    s, juliet, there = network.stage(connect, "a.test", "b.test", retry="1h")
    juliet.message("romeo@b.test", "0")
    there.listener.accept()[0].close()
    juliet.until(lambda e: e.get("type") == "error")
    theirs = there.log_in(s)
    theirs.send("<iq type='get' id='1' from='b.test' to='a.test'><ping xmlns='urn:xmpp:ping'/></iq>")
    there.accept_dialback().expect("iq", id="1")


def test_nobody_knows_the_place(romeo):
    c = romeo({})
    refused(c, "juliet@nowhere.test", "remote-server-not-found")


def test_a_server_that_does_not_answer(romeo):
    """What waited longer than queue_time goes back, though there is still hope."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        c = romeo({"b.test": "127.0.0.1:%d" % silent.getsockname()[1]}, queue_time="300ms")
        refused(c, "juliet@b.test", "remote-server-timeout")
        silent.settimeout(TIMEOUT)
        silent.accept()[0].close()


def test_one_of_its_addresses_is_dead(network, connect):
    """RFC 8305: nobody waits until the time for that one is over."""
    a, b = network.server("a.test", connect_timeout="10m"), network.server("b.test")
    network.start()
    with socket.create_server(("127.0.0.1", 0)) as silent:
        a.s2s["domains"]["b.test"]["connect"].insert(0, "127.0.0.1:%d" % silent.getsockname()[1])
        a.restart()
        juliet = connect(b.account("juliet"), server=b, presence="")
        connect(a.account("romeo"), server=a).message(juliet.jid, "hello")
        assert bodies(juliet, 1) == ["hello"]


def test_ipv6_does_not_work(network, connect):
    """RFC 8305 5: nothing comes back from the first address, so the next one is tried beside it."""
    a, b = network.server("a.test", connect_timeout="10m"), network.server("b.test")
    network.start()
    with socket.socket(socket.AF_INET6) as hole, socket.socket(socket.AF_INET6) as first:
        hole.bind(("::1", b.s2s_port))
        hole.listen(0)                 # for one, and the kernel answers nobody else
        first.connect(("::1", b.s2s_port))
        a.s2s["domains"]["b.test"]["connect"].insert(0, "[::1]:%d" % b.s2s_port)
        a.restart()
        juliet = connect(b.account("juliet"), server=b, presence="")
        connect(a.account("romeo"), server=a).message(juliet.jid, "hello")
        assert bodies(juliet, 1) == ["hello"]
        assert "%s answers." % b.s2s_host in a.ctl("s2s", "why", "b.test").stdout


def test_the_queue_is_full(romeo):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        c = romeo({"b.test": "127.0.0.1:%d" % silent.getsockname()[1]}, queue="4KB")
        for k in range(50):
            c.message("juliet@b.test", "x" * 1000, id_="big%d" % k)
        e = c.until(lambda e: child(child(e, "error"), "resource-constraint") is not None)
        assert e.get("id") == "big%d" % int(e.get("id")[3:]) != "big0"


def test_the_queue_counts_for_the_memory_budget(romeo):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        c = romeo({"b.test": "127.0.0.1:%d" % silent.getsockname()[1]})
        c.server.config.setdefault("limits", {})["backlog_total"] = "1MB"
        c.server.write_config()
        c.server.ctl("reload")
        for k in range(25):
            c.message("juliet@b.test", "x" * 100000, id_=str(k))
        e = c.until(lambda e: child(child(e, "error"), "resource-constraint") is not None)
        assert int(e.get("id")) > 3


@pytest.mark.parametrize("settings", [
    {"deny": ["*.test"]}, {"allow": ["c.test"]}, {"host_types": {"people": {"federate": False}}},
    {"host_types": {"people": {"deny": ["B.test"]}}}])
def test_policies_change_live(two, settings):
    """In both directions, also on streams that are open."""
    romeo, juliet = two()
    chat(romeo, juliet)
    before = dict(romeo.server.s2s)
    romeo.server.s2s.update(settings)
    romeo.server.write_config()
    romeo.server.ctl("reload")
    refused(romeo, juliet.jid, "not-allowed")
    juliet.message(romeo.jid, "hello?")
    romeo.server.wait_log("a server's stream was refused.*domain=b.test.*policy-violation")
    assert "forbid" in romeo.server.ctl("s2s", "why", "b.test").stdout
    romeo.server.s2s.clear()
    romeo.server.s2s.update(before)
    romeo.server.write_config()
    romeo.server.ctl("reload")
    juliet.server.ctl("s2s", "reset", "a.test")
    chat(romeo, juliet)


def test_streams_that_nobody_uses_end(two):
    romeo, juliet = two(first={"idle_timeout": "1s"})
    romeo.message(juliet.jid, "hello")
    assert bodies(juliet, 1) == ["hello"]
    while romeo.server.ctl_json("s2s", "list")[0]["to"] == "open":
        pass
    assert "Nobody has used the stream" in romeo.server.ctl("s2s", "why", "b.test").stdout
    romeo.message(juliet.jid, "hello again")
    assert bodies(juliet, 1) == ["hello again"]


def test_the_other_server_starts_anew(two):
    romeo, juliet = two()
    chat(romeo, juliet)
    juliet.server.restart()
    juliet.login(None, presence="")
    chat(romeo, juliet)


# ---- names and certificates by DNS ------------------------------------------------------------

def tlsa(server, other):
    """The record of a server for the certificate of the other one."""
    folder = other.config["domains"][other.domain]["certificate"]
    return tlsa_record("host-" + server.domain[0], server.s2s_port, folder + "/fullchain.pem")


@pytest.mark.skipif(not HAS_TOOLS, reason="no nsd")
@pytest.mark.parametrize("is_right", [True, False])
def test_certificates_that_dns_knows(network, connect, is_right):
    """RFC 7673: no authority has signed them, but DNSSEC proves them, in both directions."""
    servers = [network.server(d + ".example", known=False, require="certificate") for d in "ab"]
    zone = ""
    for s in servers:
        d = s.domain[0]
        zone += "host-%s A %s\n_xmpp-server._tcp.%s SRV 0 0 %d host-%s\n" % (d, s.s2s_host, d, s.s2s_port, d)
        zone += tlsa(s, s if is_right else servers[0])
    dns = Dns({"example": zone}, signed=["example"]).start()
    try:
        for s in servers:
            s.config["host_types"]["people"]["plugins"]["names"] = dns.settings()
        a, b = (connect(s.start().account("user"), server=s, presence="") for s in servers)
        if is_right:
            chat(a, b)
            assert "by its certificate" in b.server.ctl("s2s", "why", "a.example").stdout
        else:
            refused(a, b.jid, "remote-server-timeout")
            assert "(TLSA)" in a.server.ctl("s2s", "why", "b.example").stdout
    finally:
        dns.close()


def test_each_domain_shows_its_own_certificate_where_dialback_is_refused(network, connect):
    a, b = network.server("a.test", "c.test"), network.server("b.test", require="certificate")
    for domain, settings in a.config["domains"].items():
        settings["certificate"] = network.certificate(domain)
    network.start()
    juliet = connect(b.account(), server=b, presence="")
    for domain in "a.test", "c.test":
        connect(a.account(domain=domain), server=a).message(juliet.jid, domain)
        assert text(juliet.until(lambda e: name(e) == "message"), "body") == domain

"""What one node of a cluster changes while it runs holds on all of them."""

import shutil
import time

import pytest

import mk
from mk import certs, child, name
from mk.client import StreamError, Timeout
from mk.component import Component, answer, forwarded, listen, wait_until_gone
from mk.nodes import Nodes, until_home, until_ids_are_later, until_sees

IRC, MANAGER, LATEST, TWIN = ("%s.%s" % (x, mk.server.DOMAIN) for x in ("irc", "manager", "latest", "twin"))
MOOD = "urn:test:mood"
AGENT = "<user-agent id='d4565fa7-4d72-4749-b3d3-740edbf87770'/>"


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3, {"host_types": {"people": {"plugins": {"component": {"components": {
        IRC: {"secret": "irc"}, LATEST: {"secret": "x", "several": "replace"}, TWIN: {"secret": "x"},
        MANAGER: {"secret": "x", "delegate": [MOOD], "roster": "both", "presence": "managed_entity"}}}}}}})
    for s in n.servers:
        listen(s)
    n.start()
    n.agree()
    yield n
    n.close()


def body(c):
    return child(c.until(lambda e: child(e, "body") is not None), "body").text


def test_a_domain_is_served_by_all_nodes_at_once(nodes, connect):
    def login(server, resource=None):
        """No certificate names that domain."""
        c = connect(server=server, domain=name)
        c.account = user
        c.connect(server.port_plain)
        c.open()
        c.plain()
        c.bind(resource)
        return c

    name = "new.test"
    nodes[0].ctl("domain", "add", name, "people")
    user = nodes[2].account(domain=name)
    clients = [login(s, "r%d" % k) for k, s in enumerate(nodes.servers)]
    assert all(name in [r["domain"] for r in s.ctl_json("domain", "list")] for s in nodes.servers)
    nodes[1].ctl("domain", "disable", name)
    for c in clients:
        c.expect_stream_error("host-gone")
    nodes[2].ctl("domain", "enable", name)
    login(nodes[1])
    nodes[0].ctl("domain", "remove", name)
    assert not any(name in [r["domain"] for r in s.ctl_json("domain", "list")]
                   for s in nodes.servers)


def test_nodes_that_meet_learn_what_was_changed_before(connect):
    """Until then, b is paused, and nobody can tell it. A certificate that is gone keeps no domain back."""
    def domains(server):
        return {r["domain"] for r in server.ctl_json("domain", "list") if not r["static"]}

    n = Nodes(1)
    try:
        n.add(seeds=[])
        n[0].start()
        folder = certs.make(n[0].path("broken"), "broken.test")
        n[0].ctl("domain", "add", "broken.test", "people", "--certificate", folder)
        n[0].ctl("domain", "add", "old.test", "people")
        resumed, suspended = n[0].account(), n[0].account()
        n[0].ctl("account", "suspend", str(resumed.jid))
        n[1].start()
        assert n[1].request("domain list")["code"] == "try-again"
        n[0].ctl("account", "suspend", str(suspended.jid))
        n[0].ctl("account", "resume", str(resumed.jid))
        shutil.rmtree(folder)
        n[0].ctl("domain", "remove", "old.test")
        n[0].ctl("domain", "add", "new.test", "people")
        n.add(seeds=[s.config["cluster"]["address"] for s in n.servers]).start()
        until_sees(n[1], a="alive")
        deadline = time.monotonic() + 60
        while not n[1].request("domain list")["ok"] or domains(n[1]) != {"broken.test", "new.test"}:
            assert time.monotonic() < deadline, domains(n[1])
            time.sleep(0.05)
        while n[1].ctl_json("account", "suspended") != n[0].ctl_json("account", "suspended"):
            assert time.monotonic() < deadline
            time.sleep(0.05)
        connect(resumed, server=n[1])
    finally:
        n.close()


def test_a_component_is_reached_from_all_nodes(nodes, connect):
    """XEP-0114: it is connected to one of them."""
    people = [connect(nodes[0].account(), server=s, presence="") for s in nodes.servers]
    irc = Component(nodes[1], nodes[1].component_port, IRC).login("irc")
    # A node that does not know of it yet names each address's default owner, which may be b too.
    for s in nodes.servers:
        for k in range(20):
            until_home(s, "room%d@%s" % (k, IRC), "b")
    for c in people:
        found = c.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>",
                     to=c.account.domain)
        assert [e.get("jid") for e in found[0]].count(IRC) == 1
    for k, c in enumerate(people):
        c.message("room%d@%s" % (k, IRC), "hello %d" % k)
        assert body(irc) == "hello %d" % k
        irc.say("room@" + IRC, c.account.jid, "back %d" % k)
        assert body(c) == "back %d" % k
    irc.kill()
    wait_until_gone(nodes[1])


def test_a_component_is_connected_to_one_node_only(nodes):
    """Whether the first or the latest connection stays is a setting."""
    def on(k, host):
        return Component(nodes[k], nodes[k].component_port, host)

    first, second = on(1, IRC).login("irc"), on(0, IRC)
    deadline = time.monotonic() + 60
    # Who does not know it yet spreads its users over all nodes.
    while any(s.ctl("cluster", "where", "%d@%s" % (k, IRC)).stdout.strip() != "b"
              for s in nodes.servers for k in range(8)):
        assert time.monotonic() < deadline
        time.sleep(0.05)
    second.begin().handshake("irc")
    second.expect_stream_error("conflict")
    first.kill()
    # Neither node knows of the other one's yet.
    both = [on(k, TWIN).begin() for k in (0, 1)]
    for c in both:
        c.handshake("x")
    ended, accepted = [], []
    while not ended:
        for c in both:
            try:
                c.expect("handshake", timeout=0.1)
                accepted.append(c)
            except Timeout:
                pass
            except StreamError as e:
                assert e.condition == "conflict"
                ended.append(c)
    assert len(ended) == 1
    both.remove(ended[0])
    if both[0] not in accepted:
        both[0].expect("handshake")
    with pytest.raises(Timeout):
        both[0].recv(0.5)
    both[0].kill()
    old = on(0, LATEST).login("x")
    until_ids_are_later()
    new = on(1, LATEST).login("x")
    old.expect_stream_error("conflict")
    new.kill()


def test_a_component_works_for_the_users_of_all_nodes(nodes, connect):
    """XEP-0355 4.3, XEP-0356 4 and 7: it is connected to one of them."""
    people = [connect(nodes[0].account(), server=s, presence="") for s in nodes.servers]
    c = Component(nodes[1], nodes[1].component_port, MANAGER).login("x")
    waits = {p.jid for p in people}
    while waits:                       # who was there before it
        e = c.until(lambda e: name(e) == "presence")
        waits.discard(e.get("from"))
    for p in people:
        p.send("<iq id='mood' type='set'><mood xmlns='%s'/></iq>" % MOOD)
        q, iq = forwarded(c)
        assert (iq.get("from"), iq.get("id"), iq.get("to")) == (p.jid, "mood", None)
        answer(c, q, "<calm xmlns='%s'/>" % MOOD, to=p.jid, id="mood", type="result")
        assert child(p.expect("iq", type="result", id="mood"), "calm", MOOD) is not None
        bare = p.account.jid
        c.send("<iq to='%s' from='%s' id='r1' type='set'><query xmlns='jabber:iq:roster'><item "
               "jid='romeo@montaigu.lit'/></query></iq>" % (bare, MANAGER))
        assert c.until(lambda e: e.get("id") == "r1").get("type") == "result"
        assert "romeo@montaigu.lit" in p.roster()
        # It is told what others change.
        p.iq("set", "<query xmlns='jabber:iq:roster'><item jid='mercutio@montaigu.lit'/></query>")
        push = c.until(lambda e: e.get("type") == "set" and e.get("from") == bare and
                       e[0][0].get("jid") == "mercutio@montaigu.lit")
        assert name(push) == "iq"
    late = connect(nodes[0].account(), server=nodes[2], presence="")
    c.until(lambda e: name(e) == "presence" and e.get("from") == late.jid)
    c.kill()
    nodes[1].wait_log("component disconnected.*" + MANAGER)      # a request that it gets is never answered
    deadline = time.monotonic() + 60
    while people[0].iq("set", "<mood xmlns='%s'/>" % MOOD).get("type") != "error":
        assert time.monotonic() < deadline


def test_a_client_has_one_resource_on_all_nodes(nodes, connect):
    """XEP-0386 3.2: the session that it had on another node ends."""
    user = nodes[0].account()
    found = []
    for s in nodes.servers:
        c = connect(server=s)
        c.account = user
        c.start()
        success = c.sasl2("PLAIN", user_agent=AGENT, inline="<bind xmlns='urn:xmpp:bind:0'/>")
        found.append(child(success, "authorization-identifier").text)
    assert len(set(found)) == 1
    assert len(nodes[0].ctl_json("session", "info", str(user.jid))) == 1


def test_the_status_tells_what_runs_on_one_node_alone(nodes):
    assert "node b" not in nodes[0].ctl("cluster", "status").stdout
    nodes[1].ctl("plugin", "stop", "ping")
    said = "node b does not run, as this one does: ping"
    deadline = time.monotonic() + 60
    while said not in nodes[0].ctl("cluster", "status").stdout:
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert "node a runs, and this one does not: ping" in nodes[1].ctl("cluster", "status").stdout
    nodes[1].ctl("plugin", "start", "ping")

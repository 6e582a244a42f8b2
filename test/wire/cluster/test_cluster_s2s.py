"""A cluster talks with another server: one node has the stream to it, and order holds."""

import contextlib
import re
import time

import pytest

from mk import fence, name, text
from mk.contacts import presences, subscribe
from mk.federation import NOBODY
from mk.nodes import Nodes


@pytest.fixture
def cluster(network):
    """cluster(known): three nodes with a.test, and a server with b.test, which connects to one of them."""
    nodes = Nodes(3)

    def start(known, plugins=None):
        there = network.server("b.test")
        certificate = network.certificate("a.test", known=known)
        for s in nodes:
            s.domain, s.cafile = "a.test", network.trusted if known else certificate + "/fullchain.pem"
            s.s2s_port = s.new_port()
            s.config["domains"] = {"a.test": {"type": "people", "certificate": certificate}}
            s.config["host_types"] = {"people": s.config["host_types"]["people"]}
            s.config["host_types"]["people"]["plugins"].update(plugins or {})
            s.s2s = s.config["host_types"]["people"]["plugins"]["s2s"] = {
                "trusted": network.trusted, "domains": {}}
            s.config["listeners"].append({"kind": "s2s", "address": "127.0.0.1", "port": s.s2s_port,
                                          "tls": "starttls"})
            network.know(s, "b.test", "%s:%d" % (there.s2s_host, there.s2s_port))
        nodes.start().agree()
        # Not the node that writes to it: that one's dialback keys have to hold on the others.
        home = nodes[0].ctl("cluster", "where", "b.test").stdout.strip()
        network.know(there, "a.test", "127.0.0.1:%d" % next(s for s in nodes if s.name != home).s2s_port)
        return nodes, there.start()
    yield start
    nodes.close()


def streams_out(s):
    return sum(map(int, re.findall(r"(?m)^meerkat_s2s_streams_out\S* (\d+)", s.ctl("metrics").stdout)))


@pytest.mark.parametrize("known", [True, False], ids=["certificate", "dialback"])
def test_users_of_all_nodes_write_by_one_stream(cluster, connect, known):
    nodes, there = cluster(known)
    juliet = connect(there.account("juliet"), server=there, presence="")
    users = [connect(nodes[0].account(), server=s, presence="") for s in nodes]
    numbers = [str(k) for k in range(50)]
    for k in numbers:
        for c in users:
            c.message(juliet.jid, k)
    got = {c.jid: [] for c in users}
    for _ in range(len(users) * len(numbers)):
        e = juliet.until(lambda e: name(e) == "message")
        got[e.get("from")].append(text(e, "body"))
        juliet.message(e.get("from"), text(e, "body"))
    for c in users:
        assert got[c.jid] == numbers
        assert [text(c.until(lambda e: name(e) == "message"), "body") for _ in numbers] == numbers
    assert sorted(streams_out(s) for s in nodes) == [0, 0, 1]


def test_an_upgraded_node_keeps_a_stream(cluster, network, connect):
    """One that the other server can't resume."""
    nodes, _ = cluster(True)
    node = nodes[0]
    node.s2s_host = "127.0.0.1"
    users = [connect(node.account(), server=s, presence="") for s in nodes]
    c = network.play("c.test").log_in(node, counts=True)
    for body in "before", "after":
        for user in users:
            c.send("<message from='x@c.test' to='%s'><body>%s</body></message>" % (user.jid, body))
            assert text(user.until(lambda e: name(e) == "message"), "body") == body
        if body == "before":
            node.ctl("upgrade")
    c.send("<r xmlns='urn:xmpp:sm:3'/>")
    c.expect("a", "urn:xmpp:sm:3", h="6")


def until_wills(nodes, wanted):
    """Until these nodes keep so many for others."""
    deadline = time.monotonic() + 60
    while wanted != sum(int(n) for s in nodes for n in
                        re.findall(r"(?m)^meerkat_presence_wills\S* (\d+)", s.ctl("metrics").stdout)):
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_people_elsewhere_hear_of_clients_whose_node_is_lost(cluster, connect):
    """RFC 6121 4.5.2, 4.6.3: contacts and who had directed presence, once, and nobody else. First the node
    only stands still, then it is killed."""
    nodes, there = cluster(True, {"presence": {"grace": "1s"}, "blocking": {}})
    # Neither the node with the stream to the other server, nor the one with the stream from there.
    home = nodes[0].ctl("cluster", "where", "b.test").stdout.strip()
    doomed = [s for s in nodes if s.name != home][1]
    others = [s for s in nodes if s is not doomed]
    juliet = connect(there.account("juliet"), server=there, presence="")
    juliet.roster()
    contact, left, blocker, removed, stranger = (
        connect(nodes[0].account(), server=doomed, presence="") for _ in range(5))
    safe = connect(nodes[0].account(), server=others[0], presence="")
    for c in (contact, left, blocker, removed, safe):
        c.roster()
        subscribe(juliet, c)
    for to in (juliet, safe):
        stranger.send("<presence to='%s'/>" % to.jid)
        to.until(lambda e: e.get("from") == stranger.jid)
    until_wills(nodes, 6)
    left.close()
    blocker.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % juliet.bare)
    removed.iq("set", "<query xmlns='jabber:iq:roster'><item jid='%s' subscription='remove'/></query>" %
               juliet.bare)
    until_told(juliet, "unavailable", left, blocker, removed)
    until_wills(nodes, 3)
    safe.send("<presence type='unavailable'/>")
    until_told(juliet, "unavailable", safe)
    for s in others:
        s.ctl("upgrade")
    until_wills(others, 2)

    with nodes.lost(doomed):
        until_told(juliet, "unavailable", contact, stranger)
        until_told(safe, "unavailable", stranger)
    nodes.agree()
    contact, stranger = (connect(c.account, server=doomed, presence="") for c in (contact, stranger))
    for to in (juliet, safe):
        stranger.send("<presence to='%s'/>" % to.jid)
    until_told(juliet, None, contact, stranger)
    until_told(safe, None, stranger)
    until_wills(others, 2)
    doomed.kill()
    until_told(juliet, "unavailable", contact, stranger)
    until_told(safe, "unavailable", stranger)
    assert not presences(e for got in fence(safe, juliet) for e in got)


@pytest.mark.parametrize("event", ["upgrade", "reload", "stop"])
def test_the_backup_node_is_interrupted_during_grace(connect, event):
    settings = {"host_types": {"people": {"plugins": {"presence": {"grace": "15s"}}}}}
    with contextlib.closing(Nodes(3, settings).start()) as nodes:
        nodes.agree()
        watchers = [connect(nodes[0].account(), server=s, presence="") for s in nodes[:2]]
        lost = connect(nodes[0].account(), server=nodes[2], presence="")
        for c in watchers:
            lost.send("<presence to='%s'/>" % c.jid)
            until_told(c, None, lost)
        until_wills(nodes[:2], 1)
        k = 0 if re.search(r"(?m)^meerkat_presence_wills\S* 1", nodes[0].ctl("metrics").stdout) else 1
        backup, watcher = nodes[k], watchers[1 - k]
        nodes[2].kill()
        until_wills([backup], 0)
        if event == "stop":
            backup.stop()
        else:
            backup.config["server"]["workers"] += event == "upgrade"
            backup.write_config()
            backup.ctl(*["upgrade"] if event == "upgrade" else ["plugin", "reload", "presence"])
            assert not presences(watcher.barrier())
        until_told(watcher, "unavailable", lost)
        time.sleep(1)
        assert not presences(watcher.barrier())


def until_told(watcher, type_, *clients):
    """The next presences that it gets are of this type, one from each of these."""
    got = [watcher.until(lambda e: name(e) == "presence" and e.get("type") in (None, "unavailable") and
                         e.get("from") != watcher.jid) for _ in clients]
    assert sorted(presences(got)) == sorted((c.jid, type_) for c in clients)


def test_check_reaches_the_other_server_from_each_node(cluster):
    nodes, _ = cluster(False)
    for s in nodes:
        s.config["check"] = {"resolver": NOBODY, "timeout": "20s"}
        s.write_config()
        s.ctl("reload")
        assert [r["status"] for r in s.command("check")["rows"] if r["check"] == "federation"] == ["ok"]

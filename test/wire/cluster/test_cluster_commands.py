"""Commands speak for the whole cluster, whichever node is asked; and so do traces."""

import threading

import pytest

from mk.graphql import GraphQL
from mk.nodes import Nodes, count_starts, until_rejoined
from mk.otlp import Collector, spans
from mk.process import freeze, thaw


@pytest.fixture(scope="module")
def collector():
    c = Collector()
    yield c
    c.close()


@pytest.fixture(scope="module")
def nodes(collector):
    changes = collector.plugin()
    changes["host_types"]["people"]["plugins"]["graphql"] = {}
    n = Nodes(3, changes)
    n.http, *_ = [s.add_http(admin_user="root", admin_password="geheim") for s in n.servers]
    n.start()
    n.agree()
    yield n
    n.close()


def test_sessions_of_all_nodes_are_listed(nodes, connect):
    users = [nodes[0].account() for _ in range(3)]
    clients = [connect(u, server=s) for u, s in zip(users, nodes.servers)]
    for s in nodes.servers:
        rows = {r["jid"]: r["node"] for r in s.ctl_json("session", "list")}
        assert rows == {str(c.jid): n for c, n in zip(clients, "abc")}
        assert s.ctl_json("session", "count") == [{"count": 3}]
        assert len(s.ctl_json("session", "list", "--limit", "2")) == 2
        assert [r["jid"] for r in s.ctl_json("session", "list", "--user", str(users[1].jid))] == [
            str(clients[1].jid)]


def test_mongooseims_names_for_the_cluster(nodes):
    with GraphQL(nodes.http, ("root", "geheim")) as g:
        got = g.data("""{ cets { systemInfo { availableNodes unavailableNodes joinedNodes discoveryWorks }
            tableInfo { tableName nodes size } } }""")["cets"]
        assert {k: v if v is True else sorted(v) for k, v in got["systemInfo"].items()} == {
            "availableNodes": list("abc"), "unavailableNodes": [], "joinedNodes": list("abc"),
            "discoveryWorks": True}
        table, = got["tableInfo"]
        assert table["tableName"] == "sessions" and sorted(table["nodes"]) == list("abc")
        remove = 'mutation { server { removeFromCluster(node: "%s") } }'
        assert g.error(remove % "b") == (200, "node_is_alive")
        assert g.error(remove % "nobody") == (200, "not_found")


def test_a_command_about_an_account_runs_at_its_home(nodes, connect):
    user, friend = nodes[0].account(), nodes[0].account()
    c = connect(user, server=nodes[2], presence="")
    c.roster()
    assert nodes[0].ctl_json("session", "info", str(user.jid))[0]["connected"]
    nodes[0].ctl("roster", "add", str(user.jid), str(friend.jid), "--name", "Friend")
    push = c.expect("iq", type="set")
    assert push[0][0].get("jid") == str(friend.jid)
    assert [r["contact"] for r in nodes[1].ctl_json("roster", "list", str(user.jid))] == [str(friend.jid)]
    assert nodes[1].ctl_json("session", "kick", str(user.jid)) == [{"ended": 1}]
    c.expect_stream_error("policy-violation")
    gone = nodes[1].ctl("session", "kick", str(user.jid), check=False)
    assert gone.returncode != 0 and "has no session" in gone.stderr


def test_top_tells_of_all_nodes(nodes, connect):
    c = connect(nodes[0].account(), server=nodes[0], presence="")
    done = threading.Event()

    def talk():
        # At full speed its spans would fill the queue of `otel`, which the next test needs.
        while not done.wait(0.1):
            c.message(c.jid, "Hello")
            c.expect("message")
    thread = threading.Thread(target=talk)
    thread.start()
    try:
        rows = nodes[1].ctl_json("top", "--count", "100")
    finally:
        done.set()
        thread.join()
    assert str(c.jid).split("/")[0] in {r["name"] for r in rows if r["kind"] == "user"}
    assert {r["node"] for r in rows} <= set("abc")


def test_a_trace_goes_on_at_the_next_node(nodes, connect, collector):
    """Both nodes know the stanza by its uid, and the first span by that."""
    home = {}
    while not {"a", "b"} <= set(home):
        a = nodes[0].account()
        home[nodes[0].ctl("cluster", "where", a.jid).stdout.strip()] = a
    alice, bob = (connect(home[x], server=s, presence="") for x, s in zip("ab", nodes.servers))
    alice.message(bob.jid, "Hello")
    bob.expect("message")

    def both(got):
        return [t for t in spans(got).values() if {"a", "b"} <= {x["node"] for x in t} and
                t[0]["about"]["xmpp.stanza"] == "message" and
                {"stanza_in", "stanza_deliver"} <= {x["name"] for x in t}]
    trace, = both(collector.wait(both))
    first, = (x for x in trace if x["name"] == "stanza_in")
    there, = (x for x in trace if x["name"] == "stanza_deliver")
    assert (first["node"], there["node"]) == ("a", "b")
    assert there["parentSpanId"] == first["spanId"]
    assert {x["about"]["xmpp.to"] for x in trace} == {nodes[0].domain}      # nobody is named


def test_a_node_that_does_not_answer_is_named(connect):
    n = Nodes(2, detector=True).start()
    try:
        n.agree()
        connect(n[0].account(), server=n[0])
        freeze(n[1].pid)
        told = n[0].ctl("session", "count")
        assert "1" in told.stdout and "node b: it can't be reached" in told.stderr
        thaw(n[1].pid)
    finally:
        n.close()


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("patience", [1, 3])
def test_the_wait_for_a_slow_node_grows_with_patience(patience):
    """A command waits 10 s. The harness lets a node stall for two minutes before it counts as lost."""
    n = Nodes(2, {"cluster": {"patience": patience}}).start()
    try:
        n.agree()
        freeze(n[1].pid)
        later = threading.Timer(15, thaw, [n[1].pid])
        later.start()
        told = n[0].ctl("session", "count")
        later.join()
        assert ("node b" in told.stderr) == (patience == 1)
    finally:
        n.close()


def test_a_list_of_rooms_names_nodes_that_did_not_answer():
    n = Nodes(2, detector=True).start()
    try:
        n.agree()
        assert "no answer" not in n[0].ctl("muc", "list", n[0].domain).stdout
        for asked, away in ((n[0], n[1]), (n[1], n[0])):
            starts = count_starts(away)
            freeze(away.pid)
            assert "no answer from %s" % away.name in asked.ctl("muc", "list", asked.domain).stdout
            thaw(away.pid)
            until_rejoined(away, starts)
            n.meet()
            n.agree()
    finally:
        n.close()

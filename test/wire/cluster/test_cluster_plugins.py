"""What plugins tell and ask themselves on other nodes (meerkat/cluster.h); test/plugins/nodes.c asks
what a client asks of it."""

import time

import pytest

from mk.nodes import Nodes, until_sees, where
from mk.process import freeze, thaw
from mk.xml import children
from support.cluster_plugins import CHANGES, ask, nodes_with_plugin, tell, with_plugin


@pytest.fixture(scope="module")
def nodes():
    yield from nodes_with_plugin(workers=2)


def notes(client, to="ALL", **wanted):
    """Until the notes of these nodes end so."""
    deadline = time.monotonic() + 60
    while True:
        got = ask(client, "notes", to=to)
        if all(str(got.get(node)).endswith(end) for node, end in wanted.items()):
            return got
        assert time.monotonic() < deadline, got
        time.sleep(0.05)


def until_noted(client, node, note):
    """Workers hear of other nodes a little later than `cluster status` shows them."""
    deadline = time.monotonic() + 60
    while note not in (got := ask(client, "notes", to="HERE")[node]).split():
        assert time.monotonic() < deadline, got
        time.sleep(0.05)


def test_a_server_alone_is_all_nodes(make_server, connect):
    s = with_plugin(make_server(CHANGES, start=False))
    s.start()
    c = connect(s.account(), server=s)
    me = c.account.jid
    assert ask(c, "say", "hello") == {"": "hello from  about nobody, not open"}
    assert ask(c, "say", "hello", to="HOME", about=me) == {"": "hello from  about %s, open" % me}
    assert ask(c, "say", "hello", to="nobody") == {"": -12}
    assert ask(c, "say", version=2) == {"": -13}
    assert ask(c, "late", limit=10) == {"": -14}
    tell(c, "forget", "x")
    notes(c, **{"": "drop:x drop:x"})


def test_all_nodes_answer(nodes, connect):
    c = connect(nodes[0].account(), server=nodes[1])
    assert ask(c, "say", "hello") == {k: "hello from b about nobody, not open" for k in "abc"}
    assert ask(c, "say", "hello", to="c") == {"c": "hello from b about nobody, not open"}


def test_the_home_of_an_address_answers(nodes, connect):
    user = nodes[0].account()
    c, other = connect(nodes[0].account(), server=nodes[0]), connect(user, server=nodes[2])
    assert ask(c, "say", "hello", to="HOME", about=user.jid) == {
        "c": "hello from a about %s, open" % user.jid}
    assert ask(other, "say", "hello", to="HOME", about=user.jid) == {
        "c": "hello from c about %s, open" % user.jid}
    nobody = nodes[0].account()
    assert ask(c, "say", "hello", to="HOME", about=nobody.jid) == {
        where(nodes[1], nobody.jid): "hello from a about %s, not open" % nobody.jid}


def test_messages_keep_their_place_among_stanzas(nodes, connect):
    c, other = connect(nodes[0].account(), server=nodes[0]), connect(nodes[0].account(),
                                                                     server=nodes[1], presence="")
    for k in range(50):
        c.message(other.account.jid, str(k))
        tell(c, "note", str(k), to="HOME", about=other.account.jid)
    got = notes(c, b="told:49")["b"]
    assert got.endswith(" ".join("came:%d told:%d" % (k, k) for k in range(50)))


def test_who_does_not_answer_is_named(nodes, connect):
    c = connect(nodes[0].account(), server=nodes[0])
    assert ask(c, "late", limit=10) == {k: -14 for k in "abc"}
    assert ask(c, "say", version=2) == {k: -13 for k in "abc"}


def test_all_workers_of_all_nodes_drop_what_has_changed(nodes, connect):
    c = connect(nodes[0].account(), server=nodes[0])
    tell(c, "forget", "x")
    notes(c, **{k: "drop:x drop:x" for k in "abc"})


def test_what_waits_for_a_node_has_a_limit(nodes, connect):
    """Who asks hears it; more may wait for a home; and who told the rest may tell it again."""
    c, there = connect(nodes[0].account(), server=nodes[0]), connect(nodes[0].account(), server=nodes[1])
    before = len(ask(c, "notes", to="b")["b"])
    assert ask(c, "flood", "for the home", to="b", about=there.account.jid) == {"b": -5}
    deadline = time.monotonic() + 60
    # Until it has read most of that, it can't be asked either.
    while "told:for the home" not in str(ask(c, "notes", to="b")["b"]):
        assert time.monotonic() < deadline
        time.sleep(0.1)
    until_noted(c, "a", "missed:b")
    # Nor does it know what it was not told: its caches forget all.
    while ask(c, "notes", to="b")["b"][before:].count("drop:") < 2:
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert ask(c, "say", to="b")["b"].startswith(" from a")
    log = nodes[0].log()
    assert "messages from plugins are dropped" in log and "its accounts and rooms are dropped" in log


def test_one_node_works_for_all(nodes, connect):
    c = connect(nodes[0].account(), server=nodes[0])
    before = ask(c, "ticks")
    deadline = time.monotonic() + 60
    while (after := ask(c, "ticks")) == before:
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert len([k for k in "abc" if after[k] != before[k]]) == 1


def test_nobody_waits_for_what_an_upgrade_ends(nodes, connect):
    """Neither a client of that node, whose question another one has, nor who has asked it."""
    clients = [connect(nodes[0].account(), server=s) for s in (nodes[2], nodes[1])]
    for c, to in zip(clients, "bc"):
        c.send("<iq type='get' id='late' to='%s'><ask xmlns='urn:test:nodes' name='late' to='%s'>before the "
               "upgrade</ask></iq>" % (nodes[0].domain, to))
    notes(connect(nodes[0].account(), server=nodes[0]), b="late:before the upgrade",
          c="late:before the upgrade")
    pid = nodes[2].pid
    nodes[2].ctl("upgrade")
    assert nodes[2].pid != pid
    for c, to in zip(clients, "bc"):
        late = c.answer("late")
        assert [(r.get("node"), r.get("err")) for r in children(late[0])] == [(to, "-12")]
        assert ask(c, "say", "hello", to=to)[to].startswith("hello from")


def test_a_node_stops_while_somebody_waits(nodes, connect):
    """Its client has asked it, and it has asked another node."""
    c = connect(nodes[0].account(), server=nodes[2])
    c.send("<iq type='get' id='late' to='%s'><ask xmlns='urn:test:nodes' name='late' to='b'>at-the-end"
           "</ask></iq>" % nodes[0].domain)
    # Other notes may follow it, since the upgrade of c makes b empty its caches a moment later.
    until_noted(connect(nodes[0].account(), server=nodes[1]), "b", "late:at-the-end")
    nodes[2].stop()


def test_a_node_that_goes_is_told_of(connect):
    n = Nodes(2, changes=CHANGES)
    for s in n.servers:
        with_plugin(s)
    try:
        n.start()
        n.agree()
        c = connect(n[0].account(), server=n[0])
        until_noted(c, "a", "up:b")
        c.send("<iq type='get' id='late' to='%s'><ask xmlns='urn:test:nodes' name='late' to='b'/></iq>"
               % n[0].domain)
        n[1].kill()
        late = c.answer("late")
        assert [(r.get("node"), r.get("err")) for r in children(late[0])] == [("b", "-12")]
        until_sees(n[0], b="unreachable")
        until_noted(c, "a", "lost:b")
    finally:
        n.close()


def test_nothing_overtakes_what_comes_back_from_a_lost_node(connect):
    n = Nodes(2, changes=CHANGES, detector=True)
    for s in n.servers:
        with_plugin(s)
    try:
        n.start()
        n.agree()
        c = connect(n[0].account(), server=n[0])
        other = connect(n[0].account(), server=n[1], presence="").account.jid
        freeze(n[1].pid)
        sent, last = 0, None
        while last is None or sent < last:
            c.message(other, str(sent))
            tell(c, "note", str(sent), to="HOME", about=other)
            sent += 1
            time.sleep(0.01)                           # what waits for a node has limits
            if last is None and "lost:b" in ask(c, "notes", to="HERE")["a"]:
                last = sent + 200
        got = notes(c, to="HERE", a="told:%d" % (sent - 1))["a"].split()
        assert [x for x in got if x.startswith(("came:", "told:"))] == [
            "%s:%d" % (what, k) for k in range(sent) for what in ("came", "told")]
        # Nor does that node hear later what was said when it was taken for lost.
        thaw(n[1].pid)
        until_sees(n[0], b="alive")
        there = notes(c, to="b", b="")["b"].split()
        assert not {"told:%d" % k for k in range(sent - 200, sent)} & set(there)
    finally:
        thaw(n[1].pid)
        n.close()


def test_nor_does_what_a_job_sends(connect):
    n = Nodes(2, changes=CHANGES, detector=True)
    for s in n.servers:
        with_plugin(s)
    try:
        n.start()
        n.agree()
        c = connect(n[0].account(), server=n[0])
        other = connect(n[0].account(), server=n[1], presence="").account.jid
        freeze(n[1].pid)
        sent, last = 0, None
        while last is None or sent < last:
            tell(c, "job", str(sent), about=other)
            sent += 1
            time.sleep(0.01)                           # the plugin keeps no more than so many notes
            if last is None and "lost:b" in ask(c, "notes", to="HERE")["a"]:
                last = sent + 200
        got = notes(c, to="HERE", a="came:%d" % (sent - 1))["a"].split()
        assert [x for x in got if x.startswith("came:")] == ["came:%d" % k for k in range(sent)]
    finally:
        thaw(n[1].pid)
        n.close()

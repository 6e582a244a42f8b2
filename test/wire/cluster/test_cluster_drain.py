"""A node gives everything to the others before it is stopped (meerkatctl cluster drain)."""

import os
import threading
import time

import pytest

from mk import NS, StreamClosed, child, element, name, ns
from mk.muc import Room, bodies
from mk.nodes import Nodes, until_home, until_sees, where


@pytest.fixture
def nodes(request):
    """The third one is about to go. All may be "sluggish" (test/plugins/sluggish.c)."""
    n = Nodes(3, {"host_types": {"people": {"plugins": {"mam": {}, "muc": {"message_rate": 0}}}}})
    if getattr(request, "param", None) == "sluggish":
        if n[0].sanitized:
            n.close()
            pytest.skip("a sanitizer wants to be loaded first")
        for s in n:
            s.env = {"LD_PRELOAD": os.path.join(s.build, "modules-test", "sluggish.so")}
    n.start().agree()
    yield n
    n.close()


def body(el):
    return child(el, "body").text


def test_sessions_go_on_elsewhere(nodes, sm, connect):
    """XEP-0198 5: a client resumes its session on another node, and nobody sees it leave. What it had not
    acknowledged, and what came meanwhile, is there."""
    third = nodes[2]
    friend = connect(nodes[0].account(), server=nodes[0], presence="")
    c = sm(nodes[0].account(), server=third).login(presence="")
    assert c.enable().get("location") is None
    c.send("<presence to='%s'/>" % friend.jid)
    friend.until(lambda e: name(e) == "presence" and e.get("from") == str(c.jid))
    c.answers = False
    friend.message(c.jid, "one")
    assert body(c.until(lambda e: name(e) == "message")) == "one"
    c.handled -= 1                     # as if the client had not got it
    # Of another who can't resume, others see the end.
    plain = connect(nodes[0].account(), server=third, presence="")
    until_home(nodes[0], c.account.jid, "c")

    row, = third.ctl_json("cluster", "drain")
    assert (row["accounts"], row["lost_sessions"]) == (1, 0)
    c.expect_stream_error("system-shutdown")
    plain.expect_stream_error("system-shutdown")
    until_home(nodes[0], c.account.jid, "a", "b")
    friend.message(c.jid, "two")
    friend.message(c.account.jid, "three")
    friend.settle(c.account.jid)
    third.stop()
    until_sees(nodes[0], c="left")
    friend.message(c.jid, "four")
    back = sm(c.account, server=nodes[1]).authenticate()
    assert name(back.resume_of(c)) == "resumed"
    got = [body(back.until(lambda e: name(e) == "message")) for _ in range(4)]
    assert got == ["one", "two", "three", "four"]
    assert not [e for e in friend.barrier() if name(e) == "presence" and e.get("type")]


def test_clients_are_sent_to_the_node_of_their_account(sm):
    """RFC 6120 4.9.3.19, XEP-0198 5: with public addresses. Direct TLS has another port."""
    hosts = {"a": "a.example.org", "b": "[2001:db8::b]", "c": "192.0.2.3"}
    nodes = Nodes(0)
    for node, host in hosts.items():
        nodes.add(public_address=host + ":5222")

    def address(node, tls):
        return hosts[node] + ("" if tls == "direct" else ":5222")
    try:
        nodes.start().agree()
        people = []
        for tls in ("starttls", "direct"):
            for home in (2, 0):
                # The account is at home where its first client is.
                first = sm(nodes[0].account(), server=nodes[home]).login(tls=tls)
                second = sm(first.account, server=nodes[2 - home]).login(tls=tls)
                for c in (first, second):
                    assert c.enable().get("location") == address(nodes[home].name, tls)
                people += [(c, tls) for c in (first, second) if home == 2 or c is second]
        nodes[2].ctl_json("cluster", "drain")
        for c, tls in people:
            told = child(c.expect_stream_error("see-other-host").element, "see-other-host", NS.STREAMS).text
            to, = (s for s in nodes[:2] if address(s.name, tls) == told)
            until_home(to, c.account.jid, to.name)
            assert name(sm(c.account, server=to).authenticate().resume_of(c)) == "resumed"
    finally:
        nodes.close()


def test_clients_come_to_other_nodes(nodes, connect):
    """Nothing new is at home on the node, and its listener for clients has ended."""
    third = nodes[2]
    third.ctl_json("cluster", "drain")
    with pytest.raises(OSError):
        connect(nodes[0].account(), server=third)
    for _ in range(20):
        assert where(nodes[0], nodes[0].account().jid) != "c"
    assert third.ctl_json("cluster", "drain")          # once more does no harm
    third.stop()
    third.start()
    until_sees(nodes[0], c="alive")
    nodes.agree()
    connect(nodes[0].account(), server=third).ping()


def test_a_room_moves_while_people_talk(nodes, connect):
    """XEP-0045 7.4: each message comes once, in order, and nobody leaves or enters."""
    third = nodes[2]
    room = next(r for r in (Room("cave%d@conference.%s" % (k, third.domain)) for k in range(100))
                if where(third, r.jid) == "c")
    people = []
    for k in (0, 1):
        c = connect(nodes[0].account(), server=nodes[k], presence="")
        c.nick = "witch %d" % k
        people.append(c)
    room.create(people[0])
    room.enter(people[1])
    room.settled(*people)
    draining = threading.Thread(target=third.ctl_json, args=("cluster", "drain"))
    draining.start()
    count = 0
    while draining.is_alive() or count < 100:
        for c in people:
            room.say(c, "%s-%d" % (c.nick, count))
        for c in people:
            got = []
            while len(bodies(got)) < 2:
                el = c.recv()
                if room.is_mine(el):
                    got.append(el)
            assert len(got) == 2
            assert sorted(bodies(got)) == ["%s-%d" % (p.nick, count) for p in people]
        count += 1
    draining.join()
    until_home(nodes[0], room.jid, "a", "b")


@pytest.mark.parametrize("nodes", ["quick", "sluggish"], indirect=True)
def test_a_ledger_of_a_drain(nodes, sm):
    """Somebody writes without a pause to clients of the node: each gets everything, once and in order.
    Sluggish nodes send messages back and forth, while they disagree on where an account is."""
    third = nodes[2]
    speaker = sm(nodes[0].account(), server=nodes[0]).login(presence="")
    speaker.enable()
    people = [sm(nodes[0].account(), server=third).login(presence="") for _ in range(20)]
    for c in people:
        c.enable()
        # For each message of a stranger, antispam would ask the database.
        c.message(speaker.jid, "hello")
        speaker.until(lambda e: name(e) == "message")
    draining = threading.Thread(target=third.ctl_json, args=("cluster", "drain"))
    draining.start()
    count = 0
    while draining.is_alive() or count < 200:
        for c in people:
            speaker.send(element("message", None, "<body>%d</body>" % count, type_="chat", to=c.jid))
        time.sleep(0.01)                               # what a client has not acknowledged has limits
        count += 1
    draining.join()
    speaker.h(at_least=count * len(people))
    for c in people:
        got = []
        c.answers = False
        with pytest.raises(StreamClosed):
            while True:
                el = c.recv()
                if name(el) == "message" and ns(el) == NS.CLIENT:
                    got.append(int(body(el)))
        back = sm(c.account, server=nodes[1]).authenticate()
        assert name(back.resume_of(c)) == "resumed"
        while len(got) < count:
            got.append(int(body(back.until(lambda e: name(e) == "message"))))
        breaks = [(a, b) for a, b in zip(got, got[1:]) if b != a + 1]
        assert not breaks and got[0] == 0, (len(got), breaks, sorted(set(range(count)) - set(got)))


def test_clients_that_come_back_at_once_find_their_sessions(nodes, sm):
    """XEP-0198 5: their logins are over in the very moment in which their accounts move."""
    people = [sm(nodes[0].account(), server=nodes[2]).login() for _ in range(30)]
    answers = []

    def come_back(c, back, delay):
        c.expect_stream_error("system-shutdown")
        time.sleep(delay)
        back.plain()
        answers.append(name(back.resume_of(c)))
    threads = []
    for k, c in enumerate(people):
        c.enable()
        back = sm(c.account, server=nodes[k % 2])
        back.start()
        threads.append(threading.Thread(target=come_back, args=(c, back, k % 5 / 1000)))
    for t in threads:
        t.start()
    row, = nodes[2].ctl_json("cluster", "drain")
    for t in threads:
        t.join()
    assert (row["lost_sessions"], answers) == (0, ["resumed"] * len(people))


def test_a_server_that_is_alone_has_nobody_to_give_to(make_server):
    server = make_server()
    got = server.ctl("cluster", "drain", check=False)
    assert got.returncode == 1 and "no other node" in got.stderr

"""With cluster.session_copies a session is resumed after its node has crashed (XEP-0198 5)."""

import threading
import time

import pytest

from mk import NS, StreamClosed, name, ns, text
from mk.muc import Room, bodies
from mk.nodes import Nodes, until_sees
from mk.process import freeze, thaw
from mk.sm import failed


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3, {"cluster": {"session_copies": True},
                  "host_types": {"people": {"plugins": {"mam": {}, "muc": {"message_rate": 0}}}}}).start()
    n.agree()
    yield n
    n.close()


@pytest.fixture
def third(nodes):
    """The node that a test may kill."""
    if not nodes[2].alive():
        nodes[2].start()
        nodes.meet()
        nodes.agree()
    return nodes[2]


@pytest.fixture
def phone(nodes, sm):
    """phone(k): a client of that node whose session can be resumed."""
    def make(k, account=None):
        c = sm(account or nodes[0].account(), server=nodes[k]).login(presence="")
        c.enable()
        return c
    return make


def until_copies(nodes, wanted):
    """Until the first two nodes have copies of so many accounts."""
    deadline = time.monotonic() + 60
    while wanted != sum(int(line.split()[1]) for s in nodes[:2]
                        for line in s.ctl("metrics").stdout.splitlines()
                        if line.startswith("meerkat_cluster_session_copies ")):
        assert time.monotonic() < deadline


def is_chat(el):
    return name(el) == "message" and ns(el) == NS.CLIENT and text(el, "body") is not None


def take(c, last):
    """Texts of messages, up to this one."""
    got = []
    while last not in got:
        got.append(text(c.until(is_chat), "body"))
    return got


def resume(sm, old, server, h):
    """h: what the server has to say that it had handled."""
    back = sm(old.account, server=server).authenticate()
    answer = back.resume_of(old)
    assert (name(answer), answer.get("h")) == ("resumed", str(h))
    return back


@pytest.mark.usefixtures("detector")
def test_a_node_that_only_stood_still_keeps_its_sessions(nodes, third, phone, connect):
    """Nobody sees the client leave, and it gets what its copy got meanwhile."""
    c, friend = phone(2), connect(nodes[0].account(), server=nodes[0], presence="")
    c.send("<presence to='%s'/>" % friend.jid)
    c.h(at_least=1)
    friend.until(lambda e: name(e) == "presence" and e.get("from") == str(c.jid))
    until_copies(nodes, 1)
    freeze(third.pid)
    try:
        for s in nodes[:2]:
            until_sees(s, c="unreachable")
        friend.message(c.jid, "meanwhile")
        friend.settle(c.account.jid)
    finally:
        thaw(third.pid)
    assert take(c, "meanwhile") == ["meanwhile"]
    c.message(friend.jid, "still here")
    assert is_chat(friend.recv())
    c.close()
    until_copies(nodes, 0)


def test_a_session_goes_on_as_it_was(nodes, third, phone, sm, connect):
    """Counts, presence, carbons and its room are kept. What it had not acknowledged comes once, also after
    its old node is back. A session that had ended stays so."""
    friend = connect(nodes[0].account(), server=nodes[0], presence="")
    c, gone = phone(2), phone(2)
    gone.close()
    c.nick, friend.nick = "c", "friend"
    room = Room("cave@conference." + third.domain)
    room.create(friend)
    room.enter(c)
    room.settled(friend, c)
    assert c.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>").get("type") == "result"
    c.send("<presence to='%s'/>" % friend.jid)
    friend.until(lambda e: name(e) == "presence" and e.get("from") == str(c.jid))
    c.answers = False
    for body in ("seen", "unseen"):
        friend.message(c.jid, body)
    take(c, "unseen")
    c.handled -= 1
    h = c.h()

    third.kill()
    friend.message(c.account.jid, "meanwhile")
    back = resume(sm, c, nodes[1], h)
    assert take(back, "meanwhile") == ["unseen", "meanwhile"]
    failed(sm(gone.account, server=nodes[1]).authenticate().resume_of(gone), "item-not-found")
    third.start()
    nodes.meet()
    nodes.agree()
    room.say(friend, "in the room")
    assert take(back, "in the room") == ["in the room"]
    assert bodies([friend.recv()]) == ["in the room"]
    connect(c.account, server=nodes[0]).message(friend.jid, "from the desk")
    assert is_chat(friend.recv())
    back.until(lambda e: e.find("{urn:xmpp:carbons:2}sent") is not None)
    back.close()
    friend.until(lambda e: (e.get("from"), e.get("type")) == (str(c.jid), "unavailable"))
    until_copies(nodes, 0)


def test_a_ledger_of_a_crash(nodes, third, phone, sm, connect):
    """Somebody writes without a pause: each client gets everything, once and in order. Before, the nodes that
    have the copies were upgraded, and got new ones."""
    people = [phone(2) for _ in range(8)]
    for s in nodes[:2]:
        s.ctl("upgrade")
    until_copies(nodes, len(people))
    speaker = connect(nodes[0].account(), server=nodes[0])
    killing = threading.Thread(target=third.kill)
    got = {c: [] for c in people}
    for count in range(200):
        for c in people:
            speaker.message(c.jid, str(count))
        if count == 50:
            for c in people:
                got[c] += take(c, "40")
            killing.start()
        time.sleep(0.001)
    killing.join()
    for k, c in enumerate(people):
        c.answers = False
        with pytest.raises((StreamClosed, OSError)):
            while True:
                got[c].append(text(c.until(is_chat), "body"))
        back = resume(sm, c, nodes[k % 2], 0)
        speaker.message(c.jid, "end")
        assert got[c] + take(back, "end") == [*map(str, range(200)), "end"]
        back.close()
    until_copies(nodes, 0)

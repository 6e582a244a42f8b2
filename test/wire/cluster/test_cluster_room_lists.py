"""What the rooms' service tells is the same on each node: which rooms there are (XEP-0045 6.3,
XEP-0059), and which nicknames are registered."""

import pytest

from mk import NS, child, children, element, text, to_str
from mk.muc import MUC, Stage, is_error, nick
from mk.nodes import Nodes

RSM = "http://jabber.org/protocol/rsm"


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(3).start()
    n.agree()
    yield n
    n.close()


@pytest.fixture
def stages(nodes, connect):
    """One for each node: its people are connected there."""
    return [Stage(s, s.account, connect) for s in nodes.servers]


def page(stage, **wanted):
    """(addresses, index of the first, count)"""
    a = stage.owner.iq("get", element("query", NS.DISCO_ITEMS, element("set", RSM, "".join(
        "<%s>%s</%s>" % (k, v, k) for k, v in wanted.items()))), to=stage.service)
    assert a.get("type") == "result", to_str(a)
    q = child(a, "query", NS.DISCO_ITEMS)
    s = child(q, "set", RSM)
    first = child(s, "first", RSM)
    return ([i.get("jid") for i in children(q, "item")],
            None if first is None else int(first.get("index")), int(text(s, "count", RSM)))


def test_all_rooms_are_one_list(nodes, stages):
    made = sorted(stages[k % 3].room("r%02d" % k, publicroom=1, persistentroom=int(k % 4 == 0)).jid
                  for k in range(14))
    hidden = stages[1].room("r99", publicroom=0)
    homes = {nodes[0].ctl("cluster", "where", jid).stdout.strip() for jid in made}
    assert len(homes) > 1, "they are all at home on one node"
    for s in stages:
        for k in range(0, 14, 5):
            after = {"after": made[k - 1]} if k else {}
            assert page(s, max=5, **after) == (made[k:k + 5], k, 14)
            assert page(s, max=5, index=k) == (made[k:k + 5], k, 14)
        assert page(s, max=4, before="") == (made[10:], 10, 14)
        assert page(s, max=4, before=made[6]) == (made[2:6], 2, 14)
        assert page(s, max=0) == ([], None, 14)
        listed = s.server.ctl_json("muc", "list", s.server.domain)
        assert [r["room"] for r in listed] == made + [hidden.jid]
        assert [r["persistent"] for r in listed] == [k % 4 == 0 for k in range(14)] + [False]


def rename(room, who, to):
    """What the room answers to a new nickname: an error, or the presence of who has it now."""
    room.presence(who, nick_=to)
    return who.until(lambda e: e.get("type") == "error" or
                     (e.get("from") == "%s/%s" % (room.jid, to) and e.get("type") is None))


def test_a_registered_nickname_is_taken_on_all_nodes(stages):
    rooms = [stages[0].room() for _ in range(6)]       # at home here and there
    guest, other = stages[1].person("guest"), stages[2].person("other")
    for room in rooms:                                 # all nodes have read which are taken
        room.join(guest)
    register = element("query", MUC.IQ_REGISTER, "<nick>mine</nick>")
    assert other.iq("set", register, to=stages[2].service).get("type") == "result"
    for room in rooms:
        while (p := rename(room, guest, "mine")).get("type") != "error":
            rename(room, guest, "guest")               # the room's node hears of it soon
        is_error(p, "cancel", "conflict", by=room.jid)
        assert nick(room.join(other, "mine").self) == "mine"

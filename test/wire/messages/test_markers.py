"""MongooseIM's smart markers (esl:xmpp:smart-markers:0), with the markers of XEP-0333."""

import pytest

import mk
from mk import child, children, name, text

SMART = "esl:xmpp:smart-markers:0"
MARKERS = "urn:xmpp:chat-markers:0"


@pytest.fixture(scope="module", params=[False, True], ids=["open", "private"])
def _house(request):
    plugins = {"mam": {}, "markers": {"keep_private": request.param}}
    with mk.nodes.one_or_all(lambda s: None, {"host_types": {"people": {"plugins": plugins}}}) as s:
        s.is_private = request.param
        yield s


@pytest.fixture
def house(_house):
    _house.accounts.clear()
    yield _house
    assert _house.alive(), _house.log()[-4000:]


@pytest.fixture
def new(house, connect):
    def make(**kw):
        kw.setdefault("presence", "")
        return connect(house.account(), server=house, **kw)
    return make


@pytest.fixture
def alice(new):
    return new()


@pytest.fixture
def bob(new):
    return new()


def bare(client):
    return client.jid.split("/")[0]


def mark(client, to, id_, marker="displayed", thread=None, type_="chat"):
    client.send("<message to='%s' type='%s'><%s xmlns='%s' id='%s'/>%s</message>" % (
        getattr(to, "jid", to), type_, marker, MARKERS, id_,
        "<thread>%s</thread>" % thread if thread else ""))


def markers(client, peer, attrs=""):
    """[(whose, type, id)], and the elements."""
    peer = getattr(peer, "jid", peer).split("/")[0]
    q = child(client.iq("get", "<query xmlns='%s' peer='%s'%s/>" % (SMART, peer, attrs)), "query")
    assert q.get("peer") == peer
    found = children(q, "marker")
    return sorted((m.get("from"), m.get("type"), m.get("id")) for m in found), found


def test_the_last_markers_of_both(alice, bob, house):
    """Example: 1:1."""
    for id_ in ("a1", "a2"):
        mark(alice, bob, id_)
    mark(alice, bob, "a2", "received")
    mark(bob, alice, "b1")
    mk.fence(alice, bob)
    mine = [(bare(alice), "displayed", "a2"), (bare(alice), "received", "a2")]
    theirs = [(bare(bob), "displayed", "b1")]
    found, elements = markers(alice, bob)
    assert found == (mine if house.is_private else sorted(mine + theirs))
    assert all(m.get("timestamp").endswith("Z") and m.get("thread") is None for m in elements)
    assert markers(bob, alice)[0] == (theirs if house.is_private else sorted(mine + theirs))


def test_nobody_gets_private_markers(alice, bob, house):
    mark(alice, bob, "a1")
    alice.message(bob.jid, "Did you see that?")
    got = bob.until(lambda e: name(e) == "message")
    assert (text(got, "body") is not None) == house.is_private


def test_the_one_that_came_last_counts(alice, bob):
    """Also if its message is older."""
    mark(alice, bob, "m2")
    assert markers(alice, bob)[0] == [(bare(alice), "displayed", "m2")]
    mark(alice, bob, "m1")
    mark(alice, bob, "m1")
    assert markers(alice, bob)[0] == [(bare(alice), "displayed", "m1")]


def test_threads(alice, bob):
    mark(alice, bob, "m1")
    mark(alice, bob, "m2", thread="t1")
    found, elements = markers(alice, bob, " thread='t1'")
    assert found == [(bare(alice), "displayed", "m2")] and elements[0].get("thread") == "t1"
    assert markers(alice, bob)[0] == [(bare(alice), "displayed", "m1")]
    assert markers(alice, bob, " thread='t'")[0] == []


def test_after_a_time(alice, bob):
    mark(alice, bob, "m1")
    stamp = markers(alice, bob)[1][0].get("timestamp")
    assert len(markers(alice, bob, " after='%s'" % stamp)[0]) == 1
    assert markers(alice, bob, " after='2100-01-01T00:00:00Z'")[0] == []


def test_many_markers_leave_one(alice, bob):
    for n in range(200):
        mark(alice, bob, "m%d" % n)
    assert markers(alice, bob)[0] == [(bare(alice), "displayed", "m199")]


@pytest.mark.parametrize("type_, attrs, wrong", [
    ("get", "", ("bad-request", "invalid-peer")),
    ("get", " peer='$@/'", ("bad-request", "invalid-peer")),
    ("get", " peer='bob@localhost' after='baddate'", ("bad-request", "invalid-timestamp")),
    ("set", " peer='bob@localhost'", ("not-allowed", None)),
])
def test_requests_that_are_wrong(alice, type_, attrs, wrong):
    error = child(alice.iq(type_, "<query xmlns='%s'%s/>" % (SMART, attrs)), "error")
    assert (name(children(error)[0]), text(error, "text")) == wrong


def test_markers_go_with_the_account(alice, bob, house):
    mark(bob, alice, "b1")
    assert len(markers(bob, alice)[0]) == 1
    house.ctl("account", "unregister", bare(bob))
    assert markers(alice, bob)[0] == []


def enter(client, room, nick):
    client.send("<presence to='%s/%s'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % (
        room, nick))
    return client.until(lambda e: name(e) == "message" and child(e, "subject") is not None)


def test_rooms(alice, bob, new, house):
    """Example: groupchats. Who may not enter sees nothing, and a room takes its markers along."""
    room = "r%s@conference.%s" % (bare(alice).split("@")[0], house.domain)
    carol = new()
    house.ctl("muc", "create", room, bare(alice))
    enter(alice, room, "alice")
    enter(bob, room, "bob")
    mark(alice, room, "m1", type_="groupchat")
    mark(bob, room, "m2", type_="groupchat")
    for c in (alice, bob):
        c.disco(room)          # behind the marker
    mine, theirs = (bare(alice), "displayed", "m1"), (bare(bob), "displayed", "m2")
    assert markers(alice, room)[0] == ([mine] if house.is_private else sorted([mine, theirs]))
    assert markers(bob, room)[0] == [theirs], "the room hides addresses from him"
    house.ctl("muc", "config", room, "membersonly=1")
    assert markers(carol, room)[0] == []
    house.ctl("muc", "destroy", room)
    assert markers(alice, room)[0] == []


def test_a_room_that_shows_addresses_shows_markers_to_all(alice, bob, house):
    room = "r%s@conference.%s" % (bare(alice).split("@")[0], house.domain)
    house.ctl("muc", "create", room, bare(alice), "whois=anyone")
    enter(alice, room, "alice")
    mark(alice, room, "m1", type_="groupchat")
    alice.disco(room)
    assert markers(bob, room)[0] == ([] if house.is_private else [(bare(alice), "displayed", "m1")])

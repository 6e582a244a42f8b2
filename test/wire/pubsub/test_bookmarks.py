"""XEP-0402 and XEP-0048: the same bookmarks in PEP and in private storage."""

import pytest

import mk
from mk import child, children, name, text, to_str
from mk.muc import submit
from mk.pubsub import Node

NEW, OLD, PRIVATE = "urn:xmpp:bookmarks:1", "storage:bookmarks", "jabber:iq:private"
PUBSUB = "http://jabber.org/protocol/pubsub"
PLAY = "theplay@conference.shakespeare.lit"
CONFERENCE = ("<conference xmlns='%s' name='The Play&apos;s the Thing' autojoin='true'><nick>JC</nick>"
              "<extensions><state xmlns='urn:example' minimized='true'/></extensions></conference>" % NEW)


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {
        "caps": {}, "pubsub": {}, "private": {}, "bookmarks": {}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def c(s, connect):
    return connect(s.account(), server=s, presence="")


def ok(a):
    assert a.get("type") == "result", to_str(a)
    return a


def publish(c, node, id_, payload):
    ok(c.iq("set", "<pubsub xmlns='%s'><publish node='%s'><item id='%s'>%s</item></publish></pubsub>" % (
        PUBSUB, node, id_, payload)))


def retract(c, node, id_):
    ok(c.iq("set", "<pubsub xmlns='%s'><retract node='%s' notify='true'><item id='%s'/></retract></pubsub>"
            % (PUBSUB, node, id_)))


def items(c, node):
    a = ok(c.iq("get", "<pubsub xmlns='%s'><items node='%s'/></pubsub>" % (PUBSUB, node)))
    return {i.get("id"): i[0] for i in a[0][0]}


def private(c):
    a = ok(c.iq("get", "<query xmlns='%s'><storage xmlns='%s'/></query>" % (PRIVATE, OLD)))
    return a[0][0]


def store(c, content):
    ok(c.iq("set", "<query xmlns='%s'><storage xmlns='%s'>%s</storage></query>" % (PRIVATE, OLD, content)))


def rooms(storage):
    return {r.get("jid"): (r.get("name"), r.get("autojoin"), text(r, "nick"))
            for r in children(storage, "conference", OLD)}


def test_from_the_new_to_the_old(c):
    """0402 5: a new item is among those of XEP-0048, in both of their places."""
    publish(c, NEW, PLAY, CONFERENCE)
    expected = {PLAY: ("The Play's the Thing", "true", "JC")}
    assert rooms(private(c)) == expected
    assert rooms(items(c, OLD)["current"]) == expected
    publish(c, NEW, "orchard@conference.shakespeare.lit", "<conference xmlns='%s'/>" % NEW)
    assert len(rooms(private(c))) == 2
    retract(c, NEW, PLAY)
    assert list(rooms(private(c))) == ["orchard@conference.shakespeare.lit"]
    assert list(rooms(items(c, OLD)["current"])) == ["orchard@conference.shakespeare.lit"]


def test_from_private_storage_to_the_new(c):
    store(c, "<conference jid='ThePlay@conference.shakespeare.lit' autojoin='1' name='Play'><nick>JC</nick>"
             "</conference><conference jid='orchard@conference.shakespeare.lit'/>"
             "<url name='Works' url='http://the-tech.mit.edu/Shakespeare/'/>")
    new = items(c, NEW)
    assert set(new) == {PLAY, "orchard@conference.shakespeare.lit"}
    assert new[PLAY].get("autojoin") == "true" and text(new[PLAY], "nick") == "JC"
    store(c, "<conference jid='%s' name='Play'/>" % PLAY)
    assert set(items(c, NEW)) == {PLAY}


def test_from_one_item_to_the_others(c):
    """0048 4.1."""
    publish(c, OLD, "current", "<storage xmlns='%s'><conference jid='%s' name='Play'/></storage>" % (
        OLD, PLAY))
    assert set(items(c, NEW)) == {PLAY}
    assert rooms(private(c)) == {PLAY: ("Play", None, None)}


def test_what_the_other_side_has_no_word_for_stays(c):
    """0402 3.4: extensions; 0048 3.2: web pages."""
    publish(c, NEW, PLAY, CONFERENCE)
    store(c, "<conference jid='%s' name='Another name'/><url url='http://x.example/'/>" % PLAY)
    new = items(c, NEW)[PLAY]
    assert new.get("name") == "Another name"
    assert child(child(new, "extensions", NEW), "state", "urn:example").get("minimized") == "true"
    publish(c, NEW, "orchard@conference.shakespeare.lit", "<conference xmlns='%s'/>" % NEW)
    assert [name(e) for e in private(c)].count("url") == 1


def test_nobody_else_sees_them(s, c, connect):
    publish(c, NEW, PLAY, CONFERENCE)
    other = connect(s.account(), server=s)
    for node in NEW, OLD:
        a = other.iq("get", "<pubsub xmlns='%s'><items node='%s'/></pubsub>" % (PUBSUB, node), to=c.bare)
        assert a.get("type") == "error", to_str(a)


def test_features(c):
    """0402 5."""
    assert {NEW + "#compat", NEW + "#compat-pep"} <= c.disco(c.bare)


def test_what_was_stored_without_the_plugin(make_server, connect):
    plugins = {"caps": {}, "pubsub": {}, "private": {}}
    s = make_server({"host_types": {"people": {"plugins": plugins}}})
    a = s.account()
    c = connect(a, server=s)
    store(c, "<conference jid='%s' name='Play'/>" % PLAY)
    c.close()
    s.config["host_types"]["people"]["plugins"]["bookmarks"] = {}
    s.restart()
    s.ctl("bookmarks", "convert", a.jid)
    assert set(items(connect(a, server=s), NEW)) == {PLAY}


ORCHARD, TOMB = "orchard@conference.shakespeare.lit", "tomb@conference.shakespeare.lit"


def test_what_older_clients_add_to_a_room_stays(c):
    store(c, "<conference jid='%s' minimize='1'><print_status>all</print_status></conference>"
          "<conference jid='irc.shakespeare.lit'/>" % PLAY)
    publish(c, NEW, PLAY, CONFERENCE)
    for storage in (private(c), items(c, OLD)["current"]):
        play, gateway = storage
        assert (play.get("minimize"), text(play, "print_status"), text(play, "nick")) == ("1", "all", "JC")
        assert gateway.get("jid") == "irc.shakespeare.lit"


def test_an_id_in_capitals_is_the_same_room(c):
    publish(c, NEW, PLAY.upper(), CONFERENCE)
    store(c, "<conference jid='%s' name='Renamed'/>" % PLAY)
    new, = items(c, NEW).values()
    assert new.get("name") == "Renamed" and child(new, "extensions", NEW) is not None
    store(c, "")
    assert items(c, NEW) == {}


def test_a_small_node_loses_no_room(c):
    ok(Node(c.bare, NEW).publish(c, PLAY, CONFERENCE, max_items=2))
    store(c, "".join("<conference jid='%s'/>" % room for room in (PLAY, ORCHARD, TOMB)))
    assert set(items(c, NEW)) == {PLAY, ORCHARD, TOMB}
    assert child(items(c, NEW)[PLAY], "extensions", NEW) is not None


@mk.without("bookmarks", why="the three places have to differ first")
def test_a_client_removes_no_room_that_it_could_not_see(make_server, connect):
    s = make_server()
    places = {
        "new": lambda c, room: publish(c, NEW, room, "<conference xmlns='%s'/>" % NEW),
        "private": lambda c, room: store(c, "<conference jid='%s'/>" % room),
        "item": lambda c, room: publish(c, OLD, "current", "<storage xmlns='%s'><conference jid='%s'/>"
                                        "</storage>" % (OLD, room))}
    cases = [(s.account(), first, then) for first in places for then in places if first != then]
    for account, first, _ in cases:
        places[first](connect(account, server=s), PLAY)
    imported = s.account()                     # has the room at two places
    for place in ("new", "private"):
        places[place](connect(imported, server=s), PLAY)
    cases.append((imported, "both", "item"))
    s.config["host_types"]["people"]["plugins"]["bookmarks"] = {}
    s.restart()
    for account, first, then in cases:
        c = connect(account, server=s)
        places[then](c, ORCHARD)
        for storage in (private(c), items(c, OLD)["current"]):
            assert set(rooms(storage)) == {PLAY, ORCHARD}, (first, then)
        assert then == "new" or set(items(c, NEW)) == {PLAY, ORCHARD}, (first, then)


@pytest.mark.parametrize("node, payload", [(OLD, "<storage xmlns='%s'/>" % OLD), (NEW, CONFERENCE)],
                         ids=["old", "new"])
def test_private_bookmarks_are_not_copied_to_an_open_node(s, c, connect, node, payload):
    """XEP-0411: its feature, and its security considerations."""
    assert "urn:xmpp:bookmarks-conversion:0" in to_str(
        c.iq("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>", to=c.bare))
    publish(c, node, PLAY, payload)
    ok(c.iq("set", "<pubsub xmlns='%s#owner'><configure node='%s'>%s</configure></pubsub>" % (
        PUBSUB, node, submit(PUBSUB + "#node_config", {"pubsub#access_model": "open"}))))
    other = connect(s.account(), server=s)
    request = "<pubsub xmlns='%s'><items node='%s'/></pubsub>" % (PUBSUB, node)
    ok(other.iq("get", request, to=c.bare))
    store(c, "<conference jid='secret@conference.shakespeare.lit'/>")
    assert "secret@" in to_str(c.iq("get", request))
    assert other.iq("get", request, to=c.bare).get("type") == "error"

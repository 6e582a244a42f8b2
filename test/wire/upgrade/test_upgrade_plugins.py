"""An upgrade with the shipped plugins in use disconnects nobody and loses no state."""

import pytest

from mk import child, messages, name, text
from mk.contacts import befriend
from mk.light import Light
from mk.pubsub import Stage, ok
from mk.sm import failed

PLUGINS = ["muc-light", "pubsub", "mam", "inbox", "markers", "push", "csi", "blocking", "vcard", "caps"]
UPDATE = "vcard-temp:x:update"


@pytest.fixture
def s(make_server):
    plugins = {**{p: {} for p in PLUGINS}, "antispam": {"messages": "hold"}, "announce": {"rate": 10}}
    return make_server({"host_types": {"people": {"plugins": plugins}}})


@pytest.fixture
def people(s, connect):
    return lambda n: [connect(s.account(), server=s, presence="") for _ in range(n)]


def upgrade(s):
    s.ctl("upgrade", "--strict")


def hears(c, body):
    return c.until(lambda e: name(e) == "message" and text(e, "body") == body)


def test_rooms_nodes_and_held_messages_go_on(s, connect, people):
    alice, bob, stranger = people(3)
    befriend(alice, bob)
    room = Light(s, s.account, connect).room(alice, bob)
    node = Stage(s, connect).node(alice)
    ok(node.subscribe(bob))
    stranger.message(bob.bare, "held")
    stranger.settle(bob.bare)
    for word in "before", "after":
        room.say(alice, word)
        hears(bob, word)
        ok(node.publish(alice, word))
        bob.until(lambda e: e.get("from") == node.at and child(e, "event") is not None)
        upgrade(s)
    bob.message(stranger.bare, "Yes?")
    hears(bob, "held")


def test_blocking_a_contact_hides_presence(s, people):
    """XEP-0191 3.3. It needs the roster in memory."""
    alice, bob = people(2)
    befriend(alice, bob)
    upgrade(s)
    ok(alice.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % bob.bare))
    bob.until(lambda e: e.get("from") == alice.jid and e.get("type") == "unavailable")


def test_a_block_holds(s, people):
    alice, bob = people(2)
    befriend(alice, bob)
    ok(alice.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % bob.bare))
    upgrade(s)
    bob.message(alice.jid, "blocked")
    bob.until(lambda e: name(e) == "message" and e.get("type") == "error")
    assert messages(alice.barrier()) == []


def test_contacts_hear_that_the_picture_is_gone(s, people):
    """XEP-0153 3.1."""
    def photo():
        p = bob.until(lambda e: name(e) == "presence" and child(e, "x", UPDATE) is not None
                      and e.get("from") == alice.jid)
        return text(child(p, "x", UPDATE), "photo")
    alice, bob = people(2)
    befriend(alice, bob)
    ok(alice.iq("set", "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>AAAA</BINVAL></PHOTO>"
                       "</vCard>"))
    assert photo()
    upgrade(s)
    ok(alice.iq("set", "<vCard xmlns='vcard-temp'/>"))
    assert not photo()


@pytest.mark.parametrize("workers", [2, 1, 3])
def test_announcements_that_wait_come_once(s, people, workers):
    """At 10 a second, some of them still wait when the upgrade comes."""
    both, words = people(2), [str(k) for k in range(5)]
    s.config["server"]["workers"] = workers
    s.write_config()
    for word in words:
        s.ctl("announce", "online", s.domain, word)
    upgrade(s)
    for c in both:
        assert [text(c.until(lambda e: name(e) == "message"), "body") for _ in words] == words
    s.ctl("announce", "online", s.domain, "last")
    for c in both:
        assert text(c.until(lambda e: name(e) == "message"), "body") == "last"


@pytest.mark.parametrize("workers", [2, 3])
def test_a_client_that_is_too_late_learns_its_count(s, sm, people, workers):
    """XEP-0198 5: h in <failed/> spares it from sending again what has arrived."""
    bob, = people(1)
    c = sm(s.account(), s).login(presence="")
    befriend(c, bob)
    c.enable(max=1)
    c.message(bob.jid, "arrived")
    c.request()
    h = c.h(1)
    c.kill()
    bob.until(lambda e: e.get("from") == c.jid and e.get("type") == "unavailable")
    s.config["server"]["workers"] = workers
    s.write_config()
    upgrade(s)
    assert failed(sm(c.account, s).authenticate().resume_of(c), "item-not-found").get("h") == str(h)

"""What is kept for long takes little more memory than its text, and is delivered unchanged."""

import re
from typing import Any

from mk import child, name, text, to_str
from mk.muc import Stage, bodies, nick
from mk.pubsub import EVENT, Node, ok

NODE = "urn:example:devices"
PAYLOAD = "<list xmlns='%s'>%s</list>" % (NODE, "".join("<device id='%d'/>" % k for k in range(200)))


def test_a_last_item_is_cached_as_text(make_server: Any, pubsub: Any) -> None:
    """As a tree, these 200 elements take ten times their text."""
    pubsub.server = server = make_server({})
    juliet, romeo = server.account(), server.account()
    server.ctl("roster", "subscription", juliet.jid, romeo.jid, "both")
    ok(Node(juliet.jid, NODE).publish(pubsub.client(juliet), "1", PAYLOAD))
    events = []
    for resource in "first", "second":
        message = pubsub.client(romeo, NODE, resource=resource).until(
            lambda e: child(e, "event", EVENT) is not None)
        events.append(to_str(child(message, "event", EVENT)))
    assert events[0] == events[1] and events[0].count("device id=") == 200
    sizes = re.findall(r'(?m)^meerkat_cache_bytes\{.*cache="last".*\} (\d+)$', server.ctl("metrics").stdout)
    assert len(PAYLOAD) < sum(map(int, sizes)) < len(PAYLOAD) + 1500


def test_what_waits_of_a_room_survives_an_upgrade(make_server: Any, connect: Any, sm: Any) -> None:
    """The history, the occupants' presence, and the queue of a client that is disconnected."""
    server = make_server({})
    owner, late = (connect(server.account(), server=server, presence="") for _ in range(2))
    room = Stage(server, server.account, connect).address()
    room.create(owner, "owner")
    phone = sm(server.account(), server=server).authenticate()
    phone.bind("phone")
    phone.enable()
    room.join(phone, "phone")
    phone.kill()
    room.presence(owner, "<status>a &lt; b</status>")
    room.said(owner, "before")
    server.ctl("upgrade", "--strict")
    room.said(owner, "after")

    back = sm(phone.account, server=server).authenticate()
    assert name(back.resume_of(phone)) == "resumed"
    presence, *messages = (back.until(lambda e: name(e) in ("presence", "message")) for _ in range(3))
    assert (nick(presence), text(presence, "status")) == ("owner", "a < b")
    assert bodies(messages) == ["before", "after"]
    assert {e.get("to") for e in (presence, *messages)} == {phone.jid}
    joined = room.join(late, "late")
    assert bodies(joined.history) == ["before", "after"]
    assert [text(p, "status") for p in joined.others if nick(p) == "owner"] == ["a < b"]

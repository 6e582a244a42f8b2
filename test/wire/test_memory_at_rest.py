"""What is kept for long takes little more memory than its text, and is delivered unchanged."""

import re
from typing import Any

from mk import child, to_str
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

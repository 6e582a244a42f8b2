"""What a gateway publishes in a user's name (XEP-0356) is converted for older clients, too."""

import mk
from mk.component import Component, listen
from mk.pubsub import PUBSUB, ok


def test_bookmarks(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"component": {"components": {
        "gw.meerkat.test": {"secret": "x", "iq": [PUBSUB + " both"]}}}}}}}, start=False)
    listen(s)
    c = connect(s.start().account(), server=s)
    with Component(s, s.component_port, "gw.meerkat.test").login("x") as gateway:
        gateway.send(
            f"<iq type='set' id='p' from='gw.meerkat.test' to='{c.bare}'><privileged_iq "
            f"xmlns='urn:xmpp:privilege:2'><iq xmlns='jabber:client' type='set' id='i' to='{c.bare}'>"
            f"<pubsub xmlns='{PUBSUB}'><publish node='urn:xmpp:bookmarks:1'><item id='club@gw.meerkat.test'>"
            "<conference xmlns='urn:xmpp:bookmarks:1'/></item></publish></pubsub></iq></privileged_iq></iq>")
        ok(gateway.until(lambda e: e.get("id") == "p"))
    stored = c.iq("get", "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>")
    assert "club@gw.meerkat.test" in mk.to_str(stored)

"""Without a setting, the links that plugins give out lead to a listener that serves them."""

import pytest

from mk import child
from mk.muc import Room

REGISTER = "<register xmlns='http://gultsch.de/xmpp/drafts/unified-push' application='%s' instance='%s'/>"
HASH = "A" * 43 + "="


def links(s, connect):
    c = connect(s.account(), server=s)
    room = Room("alerts@conference." + s.domain)
    room.create(c, "alice", persistentroom=1)
    return [s.ctl_json("webhook", "create", room.jid, "CI")[0]["url"],
            s.ctl_json("upload", "slot", s.domain, "a.txt", "1")[0]["put"],
            child(c.iq("set", REGISTER % (HASH, HASH), to=s.domain), "registered").get("endpoint")]


def origins(s, connect):
    return ["/".join(link.split("/")[:3]) for link in links(s, connect)]


def test_links_have_the_port_of_the_listener_with_their_route(make_server, connect):
    s = make_server(start=False)
    s.add_http()
    s.add_http(tls="direct", routes=["metrics"])
    ports = [s.add_http(tls="direct", routes=[route]) for route in ("webhook", "upload", "unified-push")]
    assert origins(s.start(), connect) == ["https://%s:%d" % (s.domain, port) for port in ports]


@pytest.mark.parametrize("setting, expected", [({}, "https://chat.test"),
                                               ({"url": "https://own.test"}, "https://own.test")])
def test_a_setting_wins_and_then_a_public_url(make_server, connect, setting, expected):
    plugins = dict.fromkeys(("webhook", "upload", "unified-push"), setting)
    s = make_server({"host_types": {"people": {"plugins": plugins}}}, start=False)
    s.add_http(tls="direct")
    s.add_http(public_url="https://chat.test")
    assert origins(s.start(), connect) == [expected] * 3

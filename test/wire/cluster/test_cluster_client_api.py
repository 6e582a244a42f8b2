"""Apps and other systems at a cluster: it does not matter which node they talk to."""

import json

import pytest
from mk import text
from mk.api import Api, Events, basic
from mk.hook import Hook
from mk.nodes import Nodes


@pytest.fixture(scope="module")
def hook():
    h = Hook()
    yield h
    h.shutdown()
    h.server_close()


@pytest.fixture(scope="module")
def nodes(hook):
    n = Nodes(2, changes={"host_types": {"people": {"plugins": {
        "client-api": {}, "mam": {}, "events": {"url": hook.url, "tell": ["sent", "received"]}}}}})
    for s in n.servers:
        s.http = s.add_http()
    n.start()
    n.agree()
    yield n
    n.close()


def test_a_stream_at_another_node_than_the_account_s_home(nodes, connect, hook):
    a, b = nodes[0].account(), nodes[0].account()
    phone = connect(a, server=nodes[0], presence="")
    stream = Events(nodes[1].http, a)
    with Api(nodes[1].http, basic(b.jid, b.password)) as bob:
        assert bob("POST", "/api/messages", {"to": a.jid, "body": "one"})[0] == 200
        assert text(phone.expect("message"), "body") == "one"
        id_, kind, data = stream.next()
        assert (kind, data["body"], data["from"]) == ("message", "one", b.jid)
        stream.close()
        assert bob("POST", "/api/messages", {"to": a.jid, "body": "two"})[0] == 200
    stream = Events(nodes[0].http, a, id_)
    assert stream.next()[2]["body"] == "two"
    stream.close()
    got = hook.wait(lambda g: len(g) >= 4)
    told = [json.loads(body) for _, body in got]
    for event in ("sent", "received"):
        assert [e["message"] for e in told if e["event"] == event] == ["one", "two"]


def test_a_room_s_message_reaches_the_streams_of_all_nodes(nodes):
    """The account's archive does not have it, so its text travels."""
    a = nodes[0].account()
    with Api(nodes[0].http, basic(a.jid, a.password)) as api:
        room = api("POST", "/api/rooms", {"name": "N", "subject": "S"})[1]["id"]
        streams = [Events(s.http, a) for s in nodes.servers]
        # Once a stream has had an archived message, the account's home knows of it.
        api("POST", "/api/messages", {"to": a.jid, "body": "ready"})
        for stream in streams:
            while stream.next()[2].get("body") != "ready":
                pass
        assert api("POST", "/api/rooms/%s/messages" % room, {"body": "to all"})[0] == 200
    for stream in streams:
        while (event := stream.next())[2].get("body") != "to all":
            pass
        assert (event[1], event[2]["room"]) == ("room.message", room)
        stream.close()

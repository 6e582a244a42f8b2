"""For apps: MongooseIM's client REST API (its suite rest_client_SUITE), and streams of events."""

import json
import time

import mk
import pytest
from mk import child, text
from mk.api import Api, Events, basic


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "client-api": {}, "api-token": {}, "mam": {}, "muc-light": {}}}}})
    server.http = server.add_http()
    server.start()
    yield server
    server.close()


@pytest.fixture
def people(s):
    """People with an API each."""
    made = []

    def make(n):
        for _ in range(n):
            a = s.account()
            a.api = Api(s.http, basic(a.jid, a.password))
            made.append(a)
        return made[-n:]
    yield make
    for a in made:
        a.api.http.close()


def test_messages(s, people, connect):
    alice, bob, kate = people(3)
    phone = connect(bob, server=s, presence="")
    status, m = alice.api("POST", "/api/messages", {"to": bob.jid, "body": "hello"})
    assert status == 200
    got = phone.expect("message")
    assert (got.get("id"), text(got, "body"), got.get("from")) == (m["id"], "hello", alice.jid)
    # The answer to a POST does not say that the message has arrived.
    laptop = connect(alice, server=s, presence="")
    for sender, body in (kate, "one"), (bob, "two"):
        time.sleep(0.002)  # a page has all messages of a millisecond
        sender.api("POST", "/api/messages", {"to": alice.jid, "body": body})
        laptop.until(lambda e: text(e, "body") == body)
    status, all_ = alice.api("GET", "/api/messages/")
    assert status == 200 and [x["body"] for x in all_] == ["hello", "one", "two"]
    assert all_[0]["id"] == m["id"] and all_[0]["from"] == alice.jid and all_[0]["to"] == bob.jid
    assert [x["body"] for x in alice.api("GET", "/api/messages/" + bob.jid)[1]] == ["hello", "two"]
    assert [x["body"] for x in alice.api("GET", "/api/messages?limit=1")[1]] == ["two"]
    before = "/api/messages?before=%d" % all_[0]["timestamp"]
    assert alice.api("GET", before)[1] == []
    for bad in ({"to": bob.jid}, {"body": "x"}, {"to": "a@b@c", "body": "x"}, {"to": 1, "body": "x"}):
        assert alice.api("POST", "/api/messages", bad)[0] == 400


def test_a_user_s_clients_see_what_he_sends_and_his_block_list_holds(s, people, connect):
    """It goes the way of a client's message."""
    alice, bob = people(2)
    phone = connect(alice, server=s, presence="")
    phone.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    alice.api("POST", "/api/messages", {"to": bob.jid, "body": "from the web"})
    assert child(phone.expect("message"), "sent", "urn:xmpp:carbons:2") is not None
    phone.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % bob.jid)
    assert alice.api("POST", "/api/messages", {"to": bob.jid, "body": "x"})[0] == 403
    assert len(alice.api("GET", "/api/messages")[1]) == 1


@pytest.mark.parametrize("api", ["client-api", "graphql"])
def test_no_request_reaches_a_room_that_the_user_blocks(s, people, connect, api):
    """XEP-0191 3.3"""
    def may_ask():
        if api == "client-api":
            return alice.api("GET", "/api/rooms/" + id_)[0] == 200
        iq = "<iq type='get' from='%s' to='%s'><query xmlns='urn:xmpp:muclight:0#info'/></iq>"
        query = 'mutation { stanza { sendStanza(stanza: "%s") { id } } }' % (iq % (alice.jid, room))
        return "errors" not in alice.api("POST", "/api/graphql", {"query": query})[1]
    alice, = people(1)
    id_ = alice.api("POST", "/api/rooms", {"name": "Tea", "subject": "Green"})[1]["id"]
    room = "%s@muclight.%s" % (id_, s.domain)
    assert may_ask()
    connect(alice, server=s).iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % room)
    assert not may_ask()


def test_rooms(s, people, connect):
    alice, bob, eve = people(3)
    status, room = alice.api("POST", "/api/rooms", {"name": "Tea", "subject": "Green"})
    assert status == 200
    at = "/api/rooms/" + room["id"]
    assert alice.api("POST", at + "/users", {"user": bob.jid}) == (204, "")
    assert alice.api("GET", at) == (200, {"name": "Tea", "subject": "Green", "participants": [
        {"user": alice.jid, "role": "owner"}, {"user": bob.jid, "role": "member"}]})
    assert bob.api("GET", "/api/rooms") == (200, [{"id": room["id"], "name": "Tea", "subject": "Green"}])
    assert eve.api("GET", "/api/rooms") == (200, [])
    # Not even that there is such a room (S-16).
    assert eve.api("GET", at)[0] == eve.api("GET", "/api/rooms/nothing")[0] == 404
    assert eve.api("GET", at + "/messages")[0] == 404
    assert eve.api("POST", at + "/messages", {"body": "x"})[0] == 404
    assert bob.api("POST", at + "/users", {"user": eve.jid})[0] == 403
    phone = connect(alice, server=s, presence="")
    status, m = bob.api("POST", at + "/messages", {"body": "Hi all!", "markable": True})
    assert status == 200
    phone.until(lambda x: text(x, "body") == "Hi all!" and x.get("id") == m["id"])
    assert bob.api("POST", at + "/messages", {"chat_marker": {"type": "displayed", "id": "x"}})[0] == 200
    change, said, marker = alice.api("GET", at + "/messages")[1][-3:]
    assert (change["type"], change["user"], change["affiliation"]) == ("affiliation", bob.jid, "member")
    assert (said["type"], said["from"], said["body"], said["id"], said["markable"]) == (
        "message", bob.jid, "Hi all!", m["id"], True)
    assert marker["chat_marker"] == {"type": "displayed", "id": "x"}
    assert bob.api("PUT", at + "/config", {"name": "Coffee", "subject": "x"})[0] == 403
    assert alice.api("PUT", at + "/config", {"name": "Coffee", "subject": "x"}) == (204, "")
    assert alice.api("GET", at)[1]["name"] == "Coffee"
    assert bob.api("DELETE", "%s/users/%s" % (at, alice.jid))[0] == 403
    assert bob.api("DELETE", "%s/users/%s" % (at, bob.jid)) == (204, "")
    assert bob.api("GET", at)[0] == 404


def test_a_room_with_a_given_id(s, people):
    alice, = people(1)
    body = {"name": "N", "subject": "S"}
    host = "muclight." + s.domain
    assert alice.api("PUT", "/api/rooms/some_id@" + host, body) == (201, {"id": "some_id"})
    assert alice.api("GET", "/api/rooms/some_id")[1]["name"] == "N"
    assert alice.api("PUT", "/api/rooms/other@muclight.wrong.test", body) == (400, "invalid_room_id")
    at = "/api/rooms/some_id/messages"
    for bad, why in (({"body": {"a": 1}}, "'body' takes a string"),
                     ({"no_body": "x"}, "The message needs a body or a marker"),
                     ({"markable": True}, "The message needs a body or a marker"),
                     (b"This is not", "The body must be a JSON object")):
        assert alice.api("POST", at, bad) == (400, why)


def test_contacts(s, people, connect):
    alice, bob, kate = people(3)
    a = connect(alice, server=s, presence="")
    b = connect(bob, server=s, presence="")
    b.iq("get", "<query xmlns='jabber:iq:roster'/>")
    assert bob.api("GET", "/api/contacts") == (200, [])
    assert bob.api("POST", "/api/contacts", {"jid": alice.jid}) == (204, "")
    b.expect("iq")                     # the push
    one = {"jid": alice.jid, "subscription": "none", "ask": "none"}
    assert bob.api("GET", "/api/contacts") == (200, [one])
    at = "/api/contacts/" + alice.jid
    assert bob.api("PUT", at, {"action": "invite"}) == (204, "")
    assert a.until(lambda p: p.get("type") == "subscribe").get("from") == bob.jid
    assert bob.api("GET", "/api/contacts")[1] == [dict(one, ask="out")]
    assert alice.api("POST", "/api/contacts", {"jid": bob.jid})[0] == 204
    assert alice.api("PUT", "/api/contacts/" + bob.jid, {"action": "accept"}) == (204, "")
    b.until(lambda p: p.get("type") == "subscribed")
    assert bob.api("GET", "/api/contacts")[1] == [dict(one, subscription="to")]
    assert bob.api("PUT", "/api/contacts/" + kate.jid, {"action": "invite"})[0] == 404
    bob.api("POST", "/api/contacts", {"jid": kate.jid})
    assert bob.api("DELETE", "/api/contacts", {"to_delete": [alice.jid, "no@where.test"]}) == (
        200, {"not_deleted": ["no@where.test"]})
    assert bob.api("DELETE", "/api/contacts/" + kate.jid) == (204, "")
    assert bob.api("GET", "/api/contacts") == (200, [])


def test_who_may(s, people):
    alice, = people(1)
    with Api(s.http) as api:
        assert api("GET", "/api/messages")[0] == 401
    with Api(s.http, basic(alice.jid, "wrong")) as api:
        assert api("GET", "/api/messages")[0] == 401
    token = s.ctl_json("api-token", "create", "app", "--user", alice.jid, "--read-only")
    token = (token[0] if isinstance(token, list) else token)["token"]
    with Api(s.http, "Bearer " + token) as api:
        assert api("GET", "/api/messages")[0] == 200
        assert api("POST", "/api/messages", {"to": alice.jid, "body": "x"})[0] == 403
    assert alice.api("POST", "/api/messages", b"{}", Content_Type="text/plain")[0] == 415


def test_events(s, people):
    alice, bob = people(2)
    e = Events(s.http, alice)
    _, m = bob.api("POST", "/api/messages", {"to": alice.jid, "body": "first"})
    id_, kind, data = e.next()
    assert kind == "message" and data["timestamp"] > 1e15
    assert (data["id"], data["from"], data["to"], data["body"]) == (m["id"], bob.jid, alice.jid, "first")
    alice.api("POST", "/api/messages", {"to": bob.jid, "body": "her own"})
    _, room = bob.api("POST", "/api/rooms", {"name": "R", "subject": ""})
    bob.api("POST", "/api/rooms/%s/users" % room["id"], {"user": alice.jid})
    none, kind, data = e.next()
    assert none is None                # the archive does not have it
    assert (kind, data["type"], data["room"], data["user"], data["from"]) == (
        "room.message", "affiliation", room["id"], alice.jid, "%s@muclight.%s" % (room["id"], s.domain))
    e.close()
    # Nothing is missed, and nothing comes twice.
    for k in range(250):
        bob.api("POST", "/api/messages", {"to": alice.jid, "body": str(k)})
    e = Events(s.http, alice, id_)
    assert [e.next()[2]["body"] for _ in range(250)] == [str(k) for k in range(250)]
    bob.api("POST", "/api/messages", {"to": alice.jid, "body": "live"})
    assert e.next()[2]["body"] == "live"
    e.close()


def test_many_write_at_once_to_one_stream(s, people):
    """What overtakes another message on its way is told all the same, once."""
    alice, *others = people(9)
    e = Events(s.http, alice)
    for k in range(20):
        for o in others:
            o.api.http.send("POST /api/messages HTTP/1.1\r\nHost: a\r\nAuthorization: %s\r\n"
                            "Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s" % (
                                o.api.who, *(lambda t: (len(t), t))(json.dumps(
                                    {"to": alice.jid, "body": "%s %d" % (o.user, k)}))))
        for o in others:
            assert o.api.http.answer().status == 200
    seen = [e.next()[2]["body"] for _ in range(160)]
    assert sorted(seen) == sorted("%s %d" % (o.user, k) for o in others for k in range(20))
    e.close()

"""What accounts do by MongooseIM's GraphQL API, in its schema for users."""

import time

import mk
import pytest
from mk import child, text
from mk.graphql import GraphQL, subscribe


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "graphql": {}, "last": {}, "vcard": {}, "private": {}, "mam": {}, "muc-light": {},
        "inbox": {}, "auth-token": {}}}}})
    server.http = server.add_http()
    server.start()
    yield server
    server.close()


@pytest.fixture
def people(s):
    """Accounts with an API each."""
    made = []

    def make(n):
        for _ in range(n):
            a = s.account()
            a.api = GraphQL(s.http, (a.jid, a.password))
            made.append(a)
        return made[-n:]
    yield make
    for a in made:
        a.api.http.close()


def test_messages(s, people, connect):
    alice, bob = people(2)
    phone = connect(bob, server=s, presence="")
    own = connect(alice, server=s, presence="", resource="own")
    own.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    id_ = alice.api.data('mutation S($t: JID!, $b: String!) { stanza { sendMessage(to: $t, body: $b) { id '
                         '} } }',
                         t=bob.jid, b="a < b & 'c'")["stanza"]["sendMessage"]["id"]
    m = phone.expect("message")
    assert (m.get("id"), m.get("from"), text(m, "body")) == (id_, alice.jid, "a < b & 'c'")
    time.sleep(0.002)  # a page has all messages of a millisecond
    stanza = "<message to='%s' id='x1' type='chat' from='%s'><body>two</body></message>"
    send = "mutation S($s: XmlElement) { stanza { sendStanza(stanza: $s) { id } } }"
    assert alice.api.error(send, s=stanza % (bob.jid, "eve@" + s.domain)) == (200, "invalid_sender")
    assert alice.api.data(send, s=stanza % (bob.jid, alice.jid)) == {"stanza": {"sendStanza": {"id": "x1"}}}
    m = phone.expect("message")
    assert (m.get("from"), text(m, "body")) == (alice.jid, "two")
    page = bob.api.data("query L($w: JID) { stanza { getLastMessages(with: $w, limit: 1) { limit stanzas "
                        "{ sender stanza } } } }", w=alice.jid)["stanza"]["getLastMessages"]
    assert page["limit"] == 1 and [x["sender"] for x in page["stanzas"]] == [alice.jid]
    assert ">two<" in page["stanzas"][0]["stanza"]


def test_contacts(s, people, connect):
    alice, bob = people(2)
    phone = connect(bob, server=s, presence="")
    add = 'mutation A($c: JID!) { roster { addContact(contact: $c, name: "Bob \\"B\\"", groups: ["A & B", ' \
        '"C"]) } }'
    assert alice.api.data(add, c=bob.jid)["roster"]["addContact"] == "The contact is in the list now"
    listed = alice.api.data("{ roster { listContacts { jid name groups subscription } } }")["roster"]
    assert listed["listContacts"] == [
        {"jid": bob.jid, "name": 'Bob "B"', "groups": ["A & B", "C"], "subscription": "NONE"}]
    ask = "mutation S($c: JID!, $a: SubAction!) { roster { subscription(contact: $c, action: $a) } }"
    alice.api.data(ask, c=bob.jid, a="INVITE")
    p = phone.expect("presence")
    assert (p.get("type"), p.get("from")) == ("subscribe", alice.jid)
    own = connect(alice, server=s, presence="")
    own.iq("get", "<query xmlns='jabber:iq:roster'/>")
    bob.api.data(ask, c=alice.jid, a="ACCEPT")
    own.until(lambda p: p.get("type") == "subscribed")
    contact = "query G($c: JID!) { roster { getContact(contact: $c) { subscription } } }"
    assert alice.api.data(contact, c=bob.jid)["roster"]["getContact"]["subscription"] == "TO"
    remove = "mutation D($c: [JID!]!) { roster { deleteContacts(contacts: $c) } }"
    assert alice.api.run(remove, {"c": [bob.jid, "x@y.example"]})[1]["data"]["roster"]["deleteContacts"] == [
        "Removed %s from the contact list" % bob.jid, None]


def test_light_rooms(s, people, connect):
    alice, bob = people(2)
    phone = connect(bob, server=s, presence="")
    service = "muclight." + s.domain
    room = alice.api.data('mutation C($d: DomainName!) { muc_light { createRoom(mucDomain: $d, name: "Tea '
                          '<3", '
                          'subject: "x") { jid participants { jid affiliation } } } }',
                          d=service)["muc_light"]["createRoom"]
    assert room["participants"] == [{"jid": alice.jid, "affiliation": "OWNER"}]
    r = room["jid"]
    alice.api.data("mutation I($r: BareJID!, $u: JID!) { muc_light { inviteUser(room: $r, recipient: $u) } }",
                   r=r, u=bob.jid)
    got = bob.api.data("query G($r: BareJID!) { muc_light { listRooms getRoomConfig(room: $r) { name subject "
                       "participants { jid affiliation } } } }", r=r)["muc_light"]
    assert got["listRooms"] == [r] and got["getRoomConfig"]["name"] == "Tea <3"
    assert {"jid": bob.jid, "affiliation": "MEMBER"} in got["getRoomConfig"]["participants"]
    time.sleep(0.002)  # a page has all messages of a millisecond
    alice.api.data('mutation S($r: BareJID!) { muc_light { sendMessageToRoom(room: $r, body: "hello") } '
                   '}', r=r)
    while True:
        m = phone.expect("message")
        if text(m, "body") == "hello":
            break
    read = "query M($r: BareJID!) { muc_light { getRoomMessages(room: $r, pageSize: 1) { " \
        "stanzas { stanza } } } }"
    assert ">hello<" in bob.api.data(read, r=r)["muc_light"]["getRoomMessages"]["stanzas"][0]["stanza"]
    eve, = people(1)
    assert eve.api.error(read, r=r) == (200, "room_not_found")
    delete = "mutation D($r: BareJID!) { muc_light { deleteRoom(room: $r) } }"
    assert bob.api.error(delete, r=r)[0] == 200
    alice.api.data(delete, r=r)
    block = "mutation B($i: [BlockingInput!]!) { muc_light { setBlockingList(items: $i) } }"
    bob.api.data(block, i=[{"entityType": "USER", "action": "DENY", "entity": alice.jid}])
    assert bob.api.data("{ muc_light { getBlockingList { entityType action entity } } }")["muc_light"][
        "getBlockingList"] == [{"entityType": "USER", "action": "DENY", "entity": alice.jid}]


def test_rooms(s, people, connect):
    alice, bob = people(2)
    room = "green@conference." + s.domain
    s.ctl("muc", "create", room, alice.jid)
    config = "query G($r: BareJID!) { muc { getRoomConfig(room: $r) { persistent title } } }"
    assert alice.api.data(config, r=room)["muc"]["getRoomConfig"]["persistent"] is True
    assert bob.api.error(config, r=room) == (200, "not_allowed")
    rooms = "query L($d: DomainName!) { muc { listRooms(mucDomain: $d) { rooms { jid title } } } }"
    assert room in [x["jid"] for x in bob.api.data(rooms,
                                                   d="conference." + s.domain)["muc"]["listRooms"]["rooms"]]
    phone = connect(bob, server=s, presence="")
    alice.api.data("mutation I($r: BareJID!, $u: JID!) { muc { inviteUser(room: $r, recipient: $u, "
                   "reason: \"tea\") } }",
                   r=room, u=bob.jid)
    x = child(phone.expect("message"), "x", "jabber:x:conference")
    assert (x.get("jid"), x.get("reason")) == (room, "tea")
    alice.api.data("mutation D($r: BareJID!) { muc { deleteRoom(room: $r) } }", r=room)


def test_in_a_room(s, people, connect):
    """By a client that is connected: the room answers to that."""
    alice, bob, eve = people(3)
    room = "blue@conference." + s.domain
    phone = connect(alice, server=s, presence="", resource="phone")
    tablet = connect(bob, server=s, presence="", resource="tablet")
    make = 'mutation C($r: BareJID!) { muc { createInstantRoom(room: $r, nick: "x") { jid title } } }'
    assert alice.api.data(make, r=room)["muc"]["createInstantRoom"] == {"jid": room, "title": "blue"}
    assert bob.api.error(make, r=room) == (200, "already_exists")
    enter = "mutation E($r: BareJID!, $n: ResourceName!, $c: ResourceName!) { muc { enterRoom(room: $r, " \
        "nick: $n, resource: $c) } }"
    say = "mutation S($r: BareJID!, $b: String!) { muc { sendMessageToRoom(room: $r, body: $b) } }"
    assert alice.api.error(enter, r=room, n="al", c="other") == (200, "no_session")
    assert alice.api.error(say, r=room, b="x") == (200, "not_room_member")
    assert alice.api.data(enter, r=room, n="al", c="phone")["muc"] == {
        "enterRoom": "Sent the request to join the room"}
    phone.until(lambda p: p.get("from") == room + "/al")
    bob.api.data(enter, r=room, n="bo", c="tablet")
    phone.until(lambda p: p.get("from") == room + "/bo")
    who = "query W($r: BareJID!) { muc { listRoomUsers(room: $r) { jid nick role } } }"
    assert {"jid": bob.jid + "/tablet", "nick": "bo", "role": "PARTICIPANT"} in \
        alice.api.data(who, r=room)["muc"]["listRoomUsers"]
    assert {"jid": None, "nick": "al", "role": "MODERATOR"} in \
        bob.api.data(who, r=room)["muc"]["listRoomUsers"]
    assert eve.api.error(who, r=room) == (200, "not_allowed")
    alice.api.data(say, r=room, b="a < b")
    assert tablet.until(lambda m: text(m, "body") == "a < b").get("from") == room + "/al"
    whisper = 'mutation P($r: BareJID!) { muc { sendPrivateMessage(room: $r, toNick: "al", body: "psst") } }'
    bob.api.data(whisper, r=room)
    s.wait_log('command="?muc say"? by=%s .* result=done' % bob.jid)
    assert "psst" not in s.log()
    m = phone.until(lambda m: text(m, "body") == "psst")
    assert (m.get("from"), m.get("type")) == (room + "/bo", "chat")
    read = "query M($r: BareJID!) { muc { getRoomMessages(room: $r) { stanzas { stanza } } } }"
    said, = alice.api.data(read, r=room)["muc"]["getRoomMessages"]["stanzas"]
    assert "a &lt; b" in said["stanza"] and alice.jid in said["stanza"]
    assert alice.jid not in bob.api.data(read, r=room)["muc"]["getRoomMessages"]["stanzas"][0]["stanza"]
    members = "query A($r: BareJID!) { muc { listRoomAffiliations(room: $r) { jid affiliation } } }"
    assert alice.api.data(members, r=room)["muc"]["listRoomAffiliations"] == [
        {"jid": alice.jid, "affiliation": "OWNER"}]
    assert bob.api.error(members, r=room) == (200, "not_allowed")
    leave = 'mutation L($r: BareJID!) { muc { exitRoom(room: $r, nick: "al", resource: "phone") } }'
    alice.api.data(leave, r=room)
    tablet.until(lambda p: p.get("type") == "unavailable" and p.get("from") == room + "/al")
    assert alice.api.error(leave, r=room) == (200, "not_room_member")


def test_subscriptions(s, people):
    alice, bob = people(2)
    document = "subscription { stanza { it: subscribeForMessages { sender id: stanza_id stanza } } }"
    e = subscribe(s.http, alice, document)
    send = "mutation S($t: JID!, $b: String!) { stanza { sendMessage(to: $t, body: $b) { id } } }"
    bob.api.data(send, t=alice.jid, b="one")
    id_, _, answer = e.next()
    it = answer["data"]["stanza"]["it"]
    assert (it["sender"], it["id"]) == (bob.jid, id_) and ">one<" in it["stanza"]
    e.close()
    bob.api.data(send, t=alice.jid, b="two")
    e = subscribe(s.http, alice, document, id_)
    assert ">two<" in e.next()[2]["data"]["stanza"]["it"]["stanza"]
    e.close()
    status, answer = alice.api("GET", "/api/graphql/sse?query=%7BcheckAuth%7BauthStatus%7D%7D")
    assert (status, answer["errors"][0]["extensions"]["code"]) == (400, "unsupported_operation")


def test_what_is_his_own(s, people, connect):
    a, = people(1)
    connect(a, server=s, presence="", resource="phone")
    got = a.api.data("{ session { listResources countResources listSessions { user } } }")["session"]
    assert got == {"listResources": ["phone"], "countResources": 1,
                   "listSessions": [{"user": a.jid + "/phone"}]}
    a.api.data("mutation { vcard { setVcard(vcard: {formattedName: \"A\", nameComponents: {}}) { "
               "formattedName } } }")
    card = a.api.data("{ vcard { getVcard { formattedName } } }")["vcard"]
    assert card["getVcard"] == {"formattedName": "A"}
    token = a.api.data("mutation { token { requestToken { access refresh } } }")["token"]["requestToken"]
    assert token["access"].startswith("YWNjZXNz") and token["refresh"].startswith("cmVmcmVz")  # in base64
    assert a.api.data("mutation { token { revokeToken } }") == {
        "token": {"revokeToken": "The account's tokens are no longer valid"}}
    assert a.api.data("mutation { inbox { flushBin } }") == {"inbox": {"flushBin": 0}}
    gone = a.api.data("mutation { account { unregister } }")["account"]["unregister"]
    assert "Deleted the account" in gone
    assert a.api.run("{ checkAuth { username } }")[0] == 401

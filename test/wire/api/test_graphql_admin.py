"""What administrators do by MongooseIM's GraphQL API, with documents as its users write them."""

import types
import urllib.parse

import mk
import pytest
from mk import text
from mk.graphql import PATH, GraphQL, subscribe

ROOT = ("root", "geheim")


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "graphql": {"traffic": "yes"}, "last": {}, "vcard": {}, "private": {}, "mam": {}, "muc-light": {},
        "inbox": {}, "auth-token": {}, "adhoc": {}, "admin": {}, "announce": {}, "upload": {}, "extdisco": {
            "services": {"turn": {"type": "turn", "host": "turn.test", "port": 3478, "secret": "s"}}}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.start()
    yield server
    server.close()


@pytest.fixture
def g(s):
    with GraphQL(s.http, ROOT) as api:
        yield api


def test_accounts(s, g):
    register = """mutation M1($domain: DomainName!, $username: UserName, $password: String!) {
        account { registerUser(domain: $domain, username: $username, password: $password) {
            jid message } } }"""
    jid = "maria@" + s.domain
    assert g.data(register, domain=s.domain, username="maria", password="a")["account"]["registerUser"] == {
        "jid": jid, "message": "Created the account %s" % jid}
    assert g.error(register, domain=s.domain, username="maria", password="a") == (200, "exists")
    made = g.data(register, domain=s.domain, password="a")["account"]["registerUser"]["jid"]
    assert made.endswith("@" + s.domain) and made != jid
    ask = "query Q($u: JID!) { account { checkUser(user: $u) { exist message } } }"
    assert g.data(ask, u=jid)["account"]["checkUser"]["exist"] is True
    assert g.data(ask, u="nobody@" + s.domain) == {"account": {"checkUser": {
        "exist": False, "message": "There is no account nobody@%s" % s.domain}}}
    check = "query Q($u: JID!, $p: String!) { account { checkPassword(user: $u, password: $p) { correct } } }"
    assert g.data(check, u=jid, p="a")["account"]["checkPassword"]["correct"] is True
    assert g.data(check, u=jid, p="b")["account"]["checkPassword"]["correct"] is False
    assert g.error(check, u="nobody@" + s.domain, p="b") == (200, "user_does_not_exist")
    change = "mutation M($u: JID!) { account { changeUserPassword(user: $u, newPassword: \"b\") { message " \
        "} } }"
    assert g.data(change, u=jid)["account"]["changeUserPassword"]["message"] == (
        "The new password is in effect")
    assert g.data(check, u=jid, p="b")["account"]["checkPassword"]["correct"] is True
    users = "query L($d: DomainName!, $l: PosInt, $i: NonNegInt) { account { countUsers(domain: $d) " \
        "listUsers(domain: $d, limit: $l, index: $i) } }"
    all_ = g.data(users, d=s.domain)["account"]
    assert all_["countUsers"] == len(all_["listUsers"]) and jid in all_["listUsers"]
    assert g.data(users, d=s.domain, l=1, i=1)["account"]["listUsers"] == all_["listUsers"][1:2]
    remove = "mutation R($u: JID!) { account { removeUser(user: $u) { jid message } } }"
    assert g.data(remove, u=jid)["account"]["removeUser"]["jid"] == jid
    assert g.error(remove, u=jid) == (200, "not_allowed")
    s.wait_log('msg=command .*command="?account unregister"? by=root')


def test_accounts_from_a_table(s, g):
    load = """mutation I($f: NonEmptyString!) { account { importUsers(filename: $f) { status created existing
        notAllowed invalidJID emptyPassword invalidRecord } } }"""
    there = s.account()
    table = "john,{d},smith\r\n{u},{d},smith\nelise,{d},\n,{d},password\nelise,elise,{d},esile\n" \
        'quoted,{d},"a ""b"", c"\nfar,elsewhere.test,x'.format(d=s.domain, u=there.user)
    path = s.path("users.csv")
    with open(path, "w", encoding="utf-8-sig") as f:
        f.write(table)
    assert g.data(load, f=path)["account"]["importUsers"] == {
        "status": "Completed", "created": ["john@" + s.domain, "quoted@" + s.domain],
        "existing": [there.jid], "notAllowed": ["far@elsewhere.test"],
        "invalidJID": [",%s,password" % s.domain], "emptyPassword": ["elise@" + s.domain],
        "invalidRecord": ["elise,elise,%s,esile" % s.domain]}
    check = "query Q($u: JID!, $p: String!) { account { checkPassword(user: $u, password: $p) { correct } } }"
    assert g.data(check, u="quoted@" + s.domain, p='a "b", c')["account"]["checkPassword"]["correct"] is True
    assert g.error(load, f="missing.csv") == g.error(load, f="missing.csv.1") == (200, "file_not_found")
    assert g.error(load, f="a.csv.d/key") == (200, "bad_file_format")
    assert g.error(load, f="/etc/passwd") == (200, "bad_file_format")


def test_traffic(s, connect):
    root = types.SimpleNamespace(jid="root", password="geheim")
    a = s.account()
    client = connect(a, server=s, presence="")
    e = subscribe(s.http, root, """subscription { stanza { subscribeForTraffic(limit: 2) {
        jid dir stanza pid } } }""")
    client.send("<message to='%s'><body>over</body></message>" % a.jid)
    got = [e.next()[2]["data"]["stanza"]["subscribeForTraffic"] for _ in range(2)]
    assert [(m["jid"], m["dir"]) for m in got] == [(str(client.jid), "client_to_server"),
                                                   (a.jid, "server_to_client")]
    assert all(">over<" in m["stanza"] for m in got)
    assert e.api.http.line() == "0"    # its end
    e.close()


def test_presence(s, g, connect):
    a = s.account()
    phone = connect(a, server=s, presence="", resource="phone")
    change = "mutation P($u: JID!, $t: PresenceType!) { session { setPresence(user: $u, type: $t, " \
        'show: DND, status: "in a cave") { message } } }'
    assert g.error(change, u=a.jid, t="AVAILABLE") == (200, "empty_resource")
    assert g.error(change, u=a.jid + "/other", t="AVAILABLE") == (200, "no_session")
    assert g.error(change, u=a.jid + "/phone", t="PROBE") == (200, "not_supported")
    g.data(change, u=a.jid + "/phone", t="AVAILABLE")
    assert text(phone.until(lambda p: text(p, "show") == "dnd"), "status") == "in a cave"
    who = "query W($d: DomainName, $s: NonEmptyString!) { session { listUsersWithStatus(domain: $d, " \
        "status: $s) { user text } countUsersWithStatus(domain: $d, status: $s) } }"
    me = {"user": a.jid + "/phone", "text": "in a cave"}
    assert g.data(who, d=s.domain, s="dnd")["session"] == {
        "listUsersWithStatus": [me], "countUsersWithStatus": 1}
    assert g.data(who, s="dnd")["session"]["listUsersWithStatus"] == [me]
    assert g.data(who, d=s.domain, s="xa")["session"]["countUsersWithStatus"] == 0
    assert g.data(who, d=s.domain, s="bored")["session"]["countUsersWithStatus"] == 0


def test_occupants(s, g, connect):
    a, b = s.account(), s.account()
    phone, tablet = (connect(x, server=s, presence="", resource="r") for x in (a, b))
    room = "cave@conference." + s.domain
    s.ctl("muc", "create", room, a.jid)
    enter = "mutation E($r: BareJID!, $u: FullJID!, $n: ResourceName!) { muc { enterRoom(room: $r, " \
        "user: $u, nick: $n) } }"
    g.data(enter, r=room, u=a.jid + "/r", n="al")
    g.data(enter, r=room, u=b.jid + "/r", n="bo")
    phone.until(lambda p: p.get("from") == room + "/bo")
    say = 'mutation S($r: BareJID!, $f: FullJID!) { muc { sendMessageToRoom(room: $r, from: $f, ' \
        'body: "hi") sendPrivateMessage(room: $r, from: $f, toNick: "bo", body: "psst") } }'
    g.data(say, r=room, f=a.jid + "/r")
    tablet.until(lambda m: text(m, "body") == "hi")
    assert tablet.until(lambda m: text(m, "body") == "psst").get("from") == room + "/al"
    leave = 'mutation L($r: BareJID!, $u: FullJID!) { muc { exitRoom(room: $r, user: $u, nick: "al") } }'
    g.data(leave, r=room, u=a.jid + "/r")
    tablet.until(lambda p: p.get("type") == "unavailable")
    assert g.error(say, r=room, f=a.jid + "/r") == (200, "not_room_member")
    assert g.error(enter, r=room, u="nobody@%s/r" % s.domain, n="x") == (200, "user_not_found")
    s.ctl("muc", "destroy", room)


def test_old_users(s, g, connect):
    gone, here = s.account(), s.account()
    for a in gone, here:
        s.ctl("last", "set", a.jid, "2020-01-01T00:00:00Z")
    connect(here, server=s, presence="")
    remove = 'mutation R($d: DomainName) { last { removeOldUsers(domain: $d, ' \
        'timestamp: "2020-01-02T00:00:00Z") { jid } } }'
    assert g.data(remove, d=s.domain)["last"]["removeOldUsers"] == [{"jid": gone.jid}]
    exists = "query E($u: JID!) { account { checkUser(user: $u) { exist } } }"
    assert [g.data(exists, u=a.jid)["account"]["checkUser"]["exist"] for a in (gone, here)] == [False, True]


def test_everybody_knows_everybody(s, g):
    people = [{"jid": s.account().jid, "name": n, "groups": ["G"]} for n in "abc"]
    all_ = "mutation A($c: [ContactInput!]!) { roster { subscribeAllToAll(contacts: $c) } }"
    assert len(g.data(all_, c=people)["roster"]["subscribeAllToAll"]) == 3
    contacts = "query L($u: JID!) { roster { listContacts(user: $u) { jid name groups subscription } } }"
    for one in people:
        known = g.data(contacts, u=one["jid"])["roster"]["listContacts"]
        assert sorted(known, key=lambda c: c["name"]) == [
            dict(c, subscription="BOTH") for c in people if c != one]


def test_broadcasts(s, g, connect):
    a = s.account()
    phone = connect(a, server=s, presence="")
    start = """mutation B($d: DomainName!, $f: BareJID!) { broadcast { startBroadcast(name: "n", domain: $d,
        messageSubject: "S", messageBody: "to all", senderJid: $f, messageRate: 1000, recipientGroup:
        ALL_USERS_IN_DOMAIN) { ids } } }"""
    id_, = g.data(start, d=s.domain, f=a.jid)["broadcast"]["startBroadcast"]["ids"]
    m = phone.until(lambda m: text(m, "body") == "to all")
    assert (m.get("from"), text(m, "subject")) == (a.jid, "S")
    show = "query G($d: DomainName!, $i: Int!) { broadcast { getBroadcast(domain: $d, id: $i) { " \
        "executionState recipientCount recipientsProcessed } } }"
    s.wait_log('msg="a broadcast has ended" .*state=finished')
    job = g.data(show, d=s.domain, i=id_)["broadcast"]["getBroadcast"]
    assert job["executionState"] == "FINISHED" and job["recipientsProcessed"] == job["recipientCount"] > 0
    end = "mutation A($d: DomainName!, $i: Int!) { broadcast { abortBroadcast(domain: $d, id: $i) { ids } } }"
    assert g.error(end, d=s.domain, i=id_) == (200, "not_running")
    assert g.error(end, d=s.domain, i=99) == (200, "broadcast_not_found")
    remove = "mutation D($d: DomainName!, $i: [Int!]!) { broadcast { deleteInactiveBroadcastsByIds(" \
        "domain: $d, ids: $i) { ids } } }"
    assert g.data(remove, d=s.domain, i=[id_, 7])["broadcast"] == {
        "deleteInactiveBroadcastsByIds": {"ids": [id_]}}


def test_a_domains_password(s, g):
    """admin@DOMAIN needs no account."""
    change = "mutation P($d: DomainName!) { domain { setDomainPassword(domain: $d, password: \"cave\") } }"
    g.data(change, d=s.domain)
    with GraphQL(s.http, ("admin@" + s.domain, "cave")) as anna:
        assert anna.data("{ checkAuth { authType domain } }") == {
            "checkAuth": {"authType": "DOMAIN_ADMIN", "domain": s.domain}}
        count = "query C($d: DomainName!) { account { countUsers(domain: $d) } }"
        assert anna.data(count, d=s.domain)
        assert anna.error(count, d=mk.server.OTHER) == (401, "no_permissions")
        hear = 'subscription { stanza { subscribeForMessages(caller: "nobody@%s") { stanza } } }'
        for domain, status, code in ((mk.server.OTHER, 401, "no_permissions"),
                                     (s.domain, 200, "unknown_user")):
            got = anna("GET", PATH + "/sse?query=" + urllib.parse.quote(hear % domain))
            assert (got[0], got[1]["errors"][0]["extensions"]["code"]) == (status, code)
    with GraphQL(s.http, ("admin@" + s.domain, "wrong")) as anna:
        assert anna.run("{ checkAuth { authType } }")[0] == 401
    remove = "mutation D($d: DomainName!) { domain { deleteDomainPassword(domain: $d) } }"
    g.data(remove, d=s.domain)
    assert g.error(remove, d=s.domain) == (200, "not_found")
    with GraphQL(s.http, ("admin@" + s.domain, "cave")) as anna:
        assert anna.run("{ checkAuth { authType } }")[0] == 401


def test_what_belongs_to_a_domain(s, g):
    got = g.data("""mutation D($d: DomainName!, $t: String!) {
        offline { deleteExpiredMessages(domain: $d) deleteOldMessages(domain: $d, days: 9) }
        inbox { flushGlobalBin(hostType: $t) }
        externalServices { getServices(domain: $d) { host type port username password expires } }
        httpUpload { getUrl(domain: $d, filename: "a b.txt", size: 3, contentType: "text/plain",
            timeout: 60) { putUrl getUrl } } }""", d=s.domain, t="people")
    assert set(got["offline"].values()) == {"Waiting messages deleted: 0"}
    assert got["inbox"] == {"flushGlobalBin": 0}
    turn, = got["externalServices"]["getServices"]
    assert (turn["host"], turn["port"], turn["expires"]) == ("turn.test", 3478, 12 * 3600)
    assert turn["password"]
    urls = got["httpUpload"]["getUrl"]
    put, get = ("/upload/" + urls[u].split("/upload/")[1] for u in ("putUrl", "getUrl"))
    assert g.ask("PUT", put, b"abc", Content_Type="text/plain").status == 201
    assert g.ask("GET", get).body == b"abc"
    assert g.error('mutation { inbox { flushGlobalBin(hostType: "x") } }') == (200, "host_type_not_found")
    person = s.account()
    data = "query G($u: UserName!, $d: DomainName!) { gdpr { retrievePersonalData(username: $u, " \
        'domain: $d, resultFilepath: "x") } }'
    assert g.data(data, u=person.user, d=s.domain)["gdpr"]["retrievePersonalData"] is not None
    assert g.error(data, u="nobody", d=s.domain) == (200, "user_does_not_exist_error")


def test_sessions(s, g, connect):
    a = s.account()
    phone = connect(a, server=s, presence="", resource="phone")
    seen = g.data("""query S($u: JID!, $d: DomainName) { session {
        listUserSessions(user: $u) { user ip priority uptime } countUserResources(user: $u)
        getUserResource(user: $u, number: 1) countSessions(domain: $d)
        listSessions(domain: $d) { user } } }""",
                  u=a.jid, d=s.domain)["session"]
    me = seen["listUserSessions"][0]
    assert (me["user"], me["ip"], me["priority"]) == (a.jid + "/phone", "127.0.0.1", 0) and me["uptime"] >= 0
    assert (seen["countUserResources"], seen["getUserResource"]) == (1, "phone")
    assert {"user": a.jid + "/phone"} in seen["listSessions"]
    assert seen["countSessions"] == len(seen["listSessions"])
    nth = "query S($u: JID!) { session { getUserResource(user: $u, number: 2) } }"
    assert g.error(nth, u=a.jid) == (200, "wrong_res_number")
    assert g.error(nth, u="nobody@" + s.domain) == (200, "user_not_found")
    kick = 'mutation K($u: FullJID!) { session { kickUserSession(user: $u, reason: "x") { jid kicked ' \
        'message } } }'
    assert g.data(kick, u=a.jid + "/phone")["session"]["kickUserSession"] == {
        "jid": a.jid + "/phone", "kicked": True, "message": "Disconnected the client"}
    phone.expect_stream_error("policy-violation")
    assert g.error(kick, u=a.jid + "/phone") == (200, "no_session")
    connect(a, server=s, presence="", resource="tablet")
    kick = "mutation K($u: BareJID!) { session { kickUser(user: $u) { jid kicked } } }"
    assert g.data(kick, u=a.jid)["session"]["kickUser"] == [{"jid": a.jid + "/tablet", "kicked": True}]
    assert g.data(kick, u=a.jid)["session"]["kickUser"] == []


def test_messages(s, g, connect):
    a, b = s.account(), s.account()
    phone = connect(b, server=s, presence="")
    send = """mutation M($f: JID!, $t: JID!) { stanza {
        sendMessage(from: $f, to: $t, body: "Hi <all>!") { id } } }"""
    id_ = g.data(send, f=a.jid, t=b.jid)["stanza"]["sendMessage"]["id"]
    m = phone.expect("message")
    assert (m.get("id"), m.get("from"), text(m, "body")) == (id_, a.jid, "Hi <all>!")
    assert g.error(send, f="nobody@" + s.domain, t=b.jid) == (200, "unknown_user")
    last = "query L($c: JID!, $w: JID) { stanza { getLastMessages(caller: $c, with: $w) { limit stanzas " \
        "{ sender stanza stanza_id timestamp } } } }"
    page = g.data(last, c=b.jid, w=a.jid)["stanza"]["getLastMessages"]
    assert page["limit"] == 50 and [x["sender"] for x in page["stanzas"]] == [a.jid]
    assert "Hi &lt;all&gt;!" in page["stanzas"][0]["stanza"]
    assert g.data(last, c=b.jid, w="x@y.example")["stanza"]["getLastMessages"]["stanzas"] == []


def test_contacts(s, g):
    a, b, c = (s.account().jid for _ in range(3))
    assert g.data("""mutation A($a: JID!, $b: JID!) { roster { addContact(user: $a, contact: $b, name: "Bob",
        groups: ["Friends", "Work"]) } }""", a=a, b=b) == {
        "roster": {"addContact": "The contact is in the list now"}}
    status, answer = g.run("""mutation A($a: JID!, $l: [ContactInput!]!) { roster {
        addContacts(user: $a, contacts: $l) } }""",
                           {"a": a, "l": [{"jid": c, "name": "Kate"}, {"jid": "nobody@" + s.domain,
                                                                       "name": "N"}]})
    assert status == 200 and answer["data"]["roster"]["addContacts"] == [
        "The contact is in the list now", None]
    assert answer["errors"][0]["path"] == ["roster", "addContacts", 1]
    assert answer["errors"][0]["extensions"]["code"] == "user_not_exist"
    get = "query G($a: JID!, $b: JID!) { roster { getContact(user: $a, contact: $b) { jid name groups " \
        "subscription ask } } }"
    assert g.data(get, a=a, b=b)["roster"]["getContact"] == {
        "jid": b, "name": "Bob", "groups": ["Friends", "Work"], "subscription": "NONE", "ask": "NONE"}
    assert g.error(get, a=b, b=a) == (200, "contact_not_found")
    both = "mutation M($a: JID!, $b: JID!, $x: MutualSubAction!) { roster { setMutualSubscription(userA: " \
        "$a, " \
        "userB: $b, action: $x) } }"
    assert "now see each other" in g.data(both, a=a, b=b, x="CONNECT")["roster"]["setMutualSubscription"]
    assert g.data(get, a=b, b=a)["roster"]["getContact"]["subscription"] == "BOTH"
    g.data(both, a=a, b=b, x="DISCONNECT")
    people = g.data("query L($a: JID!) { roster { listContacts(user: $a) { jid } } }", a=a)
    assert people["roster"]["listContacts"] == [{"jid": c}]


def test_vcards(s, g):
    """Unions, lists and enums, both ways."""
    a = s.account()
    card = {"formattedName": "Alice & Co", "nameComponents": {"givenName": "Alice", "family": "Liddell"},
            "nickname": ["al"], "telephone": [{"tags": ["HOME", "VOICE"], "number": "123"}],
            "photo": [{"type": "image/png", "binValue": "iVBO"}, {"extValue": "https://x.example/a.png"}],
            "org": [{"orgname": "W", "orgunit": ["1", "2"]}], "class": [{"tags": ["PUBLIC"]}],
            "agent": [{"vcard": {"formattedName": "B", "nameComponents": {}}}]}
    fields = """{ formattedName nameComponents { givenName family prefix } nickname telephone { tags number }
        photo { __typename ... on ImageData { type binValue } ... on External { extValue } }
        org { orgname orgunit } class { tags }
        agent { ... on AgentVcard { vcard { formattedName } } } title }"""
    change = "mutation V($u: JID!, $v: VcardInput!) { vcard { setVcard(user: $u, vcard: $v) %s } }" % fields
    got = g.data(change, u=a.jid, v=card)["vcard"]["setVcard"]
    assert got == dict(card, nameComponents={"givenName": "Alice", "family": "Liddell", "prefix": None},
                       photo=[
        {"__typename": "ImageData", "type": "image/png", "binValue": "iVBO"},
        {"__typename": "External", "extValue": "https://x.example/a.png"}],
        agent=[{"vcard": {"formattedName": "B"}}], title=None)
    ask = "query V($u: JID!) { vcard { getVcard(user: $u) %s } }" % fields
    assert g.data(ask, u=a.jid)["vcard"]["getVcard"] == got
    assert g.error(ask, u=s.account().jid) == (200, "vcard_not_found")


def test_private_data_and_last_activity(s, g):
    a = s.account()
    element = "<my_element xmlns='my_ns'>DATA</my_element>"
    g.data("mutation P($u: JID!, $e: XmlElement!) { private { setPrivate(user: $u, elementString: $e) } }",
           u=a.jid, e=element)
    got = g.data('query P($u: JID!) { private { getPrivate(user: $u, element: "my_element", nameSpace: '
                 '"my_ns") } }',
                 u=a.jid)["private"]["getPrivate"]
    assert ">DATA</my_element>" in got
    last = "query L($u: JID!) { last { getLast(user: $u) { user timestamp status } } }"
    assert g.error(last, u=a.jid) == (200, "last_not_found")
    then = "2025-01-02T03:04:05.000Z"
    g.data("mutation L($u: JID!, $t: DateTime) { last { setLast(user: $u, timestamp: $t, status: \"bye\") "
           "{ status } } }",
           u=a.jid, t=then)
    assert g.data(last, u=a.jid)["last"]["getLast"] == {"user": a.jid, "timestamp": then, "status": "bye"}
    old = g.data("query O($d: DomainName, $t: DateTime!) { last { listOldUsers(domain: $d, timestamp: $t) "
                 "{ jid } } }",
                 d=s.domain, t="2025-02-01T00:00:00Z")
    assert old["last"]["listOldUsers"] == [{"jid": a.jid}]
    assert g.data("query C($d: DomainName!, $t: DateTime) { last { countActiveUsers(domain: $d, "
                  "timestamp: $t) } }",
                  d=s.domain, t="2025-01-01T00:00:00Z")["last"]["countActiveUsers"] >= 1


def test_domains(s, g):
    add = 'mutation D($h: String!) { domain { addDomain(domain: "new.example", hostType: $h) { domain ' \
        'hostType status } } }'
    is_ = {"domain": "new.example", "hostType": "people", "status": "ENABLED"}
    assert g.data(add, h="people")["domain"]["addDomain"] == is_
    assert g.error(add, h="people") == (200, "duplicate")
    for what, status in ("disableDomain", "DISABLED"), ("enableDomain", "ENABLED"):
        change = 'mutation { domain { %s(domain: "new.example") { status } } }' % what
        assert g.data(change)["domain"][what] == {"status": status}
    details = '{ domain { domainDetails(domain: "new.example") { domain hostType status type } } }'
    assert g.data(details)["domain"]["domainDetails"] == dict(is_, type="DYNAMIC")
    of_type = g.data('{ domain { domainsByHostType(hostType: "people") } }')["domain"]["domainsByHostType"]
    assert "new.example" in of_type
    assert g.error('{ domain { domainsByHostType(hostType: "none") } }') == (200, "unknown_host_type")
    remove = 'mutation D($h: String!) { domain { removeDomain(domain: "new.example", hostType: $h) { ' \
        'status } } }'
    assert g.error(remove, h="other") == (200, "wrong_host_type")
    assert g.data(remove, h="people")["domain"]["removeDomain"] == {"status": "DELETED"}
    assert g.error(details) == (200, "not_found")
    assert g.error('mutation { domain { disableDomain(domain: "%s") { status } } }' % s.domain) == (200,
                                                                                                    "static")


def test_rooms(s, g):
    a, b = s.account().jid, s.account().jid
    room = "tea@conference." + s.domain
    make = "mutation C($r: BareJID!, $o: JID!) { muc { createInstantRoom(room: $r, owner: $o, nick: " \
        "\"x\") { jid title } } }"
    assert g.data(make, r=room, o=a)["muc"]["createInstantRoom"] == {"jid": room, "title": "tea"}
    config = "{ title description public persistent moderated membersOnly maxUsers mayGetMemberList }"
    changed = g.data("mutation C($r: BareJID!) { muc { changeRoomConfiguration(room: $r, config: {title: "
                     "\"Tea\", "
                     "moderated: true, public: false}) %s } }" % config,
                     r=room)["muc"]["changeRoomConfiguration"]
    assert (changed["title"], changed["moderated"], changed["public"]) == ("Tea", True, False)
    assert g.data("query C($r: BareJID!) { muc { getRoomConfig(room: $r) %s } }" % config,
                  r=room)["muc"]["getRoomConfig"] == changed
    g.data("mutation A($r: BareJID!, $u: JID!) { muc { setUserAffiliation(room: $r, user: $u, "
           "affiliation: ADMIN) } }",
           r=room, u=b)
    who = "query A($r: BareJID!, $a: MUCAffiliation) { muc { listRoomAffiliations(room: $r, affiliation: " \
        "$a) " \
        "{ jid affiliation } } }"
    assert len(g.data(who, r=room)["muc"]["listRoomAffiliations"]) == 2
    assert g.data(who, r=room, a="ADMIN")["muc"]["listRoomAffiliations"] == [{"jid": b,
                                                                              "affiliation": "ADMIN"}]
    change = "mutation C($r: BareJID!, $c: MUCRoomConfigInput!) { muc { changeRoomConfiguration(room: $r, " \
        "config: $c) { publicList } } }"
    assert g.data(change, r=room, c={"publicList": False, "allowQueryUsers": True})
    for setting in {"publicList": True}, {"allowQueryUsers": False}:
        assert g.error(change, r=room, c=setting) == (200, "not_supported")
    rooms = "query L($d: DomainName!, $f: JID!) { muc { listRooms(mucDomain: $d, from: $f) { count rooms " \
        "{ jid private } } } }"
    assert g.data(rooms, d="conference." + s.domain, f=a)["muc"]["listRooms"] == {
        "count": 1, "rooms": [{"jid": room, "private": True}]}
    nothing = rooms.replace("from: $f", "from: $f, index: 1")
    assert g.data(nothing, d="conference." + s.domain, f=a)["muc"]["listRooms"] == {"count": 1, "rooms": []}
    delete = "mutation D($r: BareJID!) { muc { deleteRoom(room: $r) } }"
    assert g.data(delete, r=room) == {"muc": {"deleteRoom": "Destroyed the room"}}
    assert g.error(delete, r=room) == (200, "room_not_found")


def test_light_rooms(s, g):
    a, b = s.account().jid, s.account().jid
    service = "muclight." + s.domain
    made = g.data("mutation C($d: DomainName!, $o: JID!) { muc_light { createRoom(mucDomain: $d, owner: "
                  "$o, id: \"den\", "
                  "name: \"Den\", subject: \"Foxes\") { jid name participants { jid affiliation } } } }",
                  d=service, o=a)["muc_light"]["createRoom"]
    room = "den@" + service
    assert made == {"jid": room, "name": "Den", "participants": [{"jid": a, "affiliation": "OWNER"}]}
    g.data("mutation I($r: BareJID!, $a: JID!, $b: JID!) { muc_light { inviteUser(room: $r, sender: $a, "
           "recipient: $b) } }",
           r=room, a=a, b=b)
    got = g.data("query G($r: BareJID!, $b: JID!) { muc_light { getRoomConfig(room: $r) { name subject "
                 "participants { jid } "
                 "options { key value } } listUserRooms(user: $b) } }", r=room, b=b)["muc_light"]
    assert got["listUserRooms"] == [room]
    assert {p["jid"] for p in got["getRoomConfig"]["participants"]} == {a, b}
    assert {"key": "subject", "value": "Foxes"} in got["getRoomConfig"]["options"]


def test_the_server(s, g):
    got = g.data("{ server { status { statusCode version } getLoglevel } stat { globalStats { "
                 "uptimeSeconds onlineUsers } } }")
    assert got["server"]["status"]["statusCode"] == "RUNNING" and got["server"]["getLoglevel"] == "INFO"
    assert got["stat"]["globalStats"]["onlineUsers"] >= 0
    assert g.data("mutation { server { setLoglevel(level: NOTICE) } }") == {
        "server": {"setLoglevel": "The log uses the new level"}}
    assert g.data("{ server { getLoglevel } }")["server"]["getLoglevel"] == "NOTICE"
    g.data("mutation { server { setLoglevel(level: INFO) } }")
    stats = g.data("query S($d: DomainName!) { stat { domainStats(domain: $d) { registeredUsers "
                   "onlineUsers } } }",
                   d=s.domain)["stat"]["domainStats"]
    assert stats["registeredUsers"] >= stats["onlineUsers"] >= 0


def test_a_server_that_is_alone_has_no_cluster(g):
    assert g.error("{ cets { systemInfo { joinedNodes } } }") == (200, "deps_not_loaded")
    assert g.error("{ cets { tableInfo { tableName } } }") == (200, "deps_not_loaded")
    assert g.error("mutation { server { leaveCluster } }") == (200, "not_in_cluster_error")
    assert g.error('mutation { server { joinCluster(node: "no token") } }') == (200, "invalid")


def test_what_runs(s, g):
    got = g.data("""{ server { hostTypes { name authMethods modules { name options { key } } }
        globalInfo { services { name } internalDatabases } } stat { globalStats { registeredUsers incomingS2S
        outgoingS2S } } }""")
    people, = [t for t in got["server"]["hostTypes"] if t["name"] == "people"]
    assert {"name": "muc", "options": []} in people["modules"] and people["authMethods"] == ["internal"]
    assert {"name": "graphql"} in got["server"]["globalInfo"]["services"]
    assert got["server"]["globalInfo"]["internalDatabases"]
    stats = got["stat"]["globalStats"]
    assert stats["registeredUsers"] >= len(s.ctl_json("account", "list", s.domain))
    assert (stats["incomingS2S"], stats["outgoingS2S"]) == (0, 0)
    node, = g.data("""{ metric { getClusterMetricsAsDicts(name: ["meerkat_build_info"]) { node result {
        dict { key value } } } } }""")["metric"]["getClusterMetricsAsDicts"]
    assert node["result"] == [{"dict": [{"key": "value", "value": 1}]}]


def test_metrics(s, g):
    got = g.data("""{ metric { getMetrics { ... on GaugeMetric { name type value }
            ... on CounterMetric { name type value } }
        getMetricsAsDicts(name: ["meerkat_login_failures_total", "tls", "other"]) {
            name dict { key value } } } }""")["metric"]
    assert {m["type"] for m in got["getMetrics"]} == {"gauge", "counter"}
    assert got["getMetricsAsDicts"] == [{"name": ["meerkat_login_failures_total", "tls", "other"],
                                         "dict": [{"key": "value", "value": 0}]}]


def test_suspended_accounts_come_in_pages(s, g):
    for _ in range(3):
        s.ctl("account", "suspend", s.account(domain=s.other).jid)
    jids = [row["jid"] for row in s.ctl_json("account", "suspended", s.other)]
    page = g.data("query($d: DomainName!) { blocklist { listBlockedUsers(domain: $d, limit: 1, index: 1) "
                  "{ jid } } }", d=s.other)
    assert page == {"blocklist": {"listBlockedUsers": [{"jid": jids[1]}]}}

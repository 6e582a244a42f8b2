"""GraphQL's operations under `compatibility: mongooseim`: what MongooseIM's scripts count on."""

import base64
import csv
import io
import json
import os
import pathlib
import time
import zipfile

import mk
import pytest
from mk import child
from mk.graphql import GraphQL
from support import auth_token


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"compatibility": "mongooseim", "plugins": {
        "muc-light": {"host": "groups.@HOST@", "fields": {"roomname": {}, "subject": {}, "colour": {}}},
        "upload": {"host": "files.@HOST@"}, "extdisco": {"services": {
            "a": {"type": "stun", "host": "stun.test"},
            "b": {"type": "turn", "host": "turn.test", "port": 3478, "secret": "s"}}}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.start()
    yield server
    server.close()


class Enum(str):
    pass


def literal(v):
    if isinstance(v, dict):
        return "{%s}" % ", ".join("%s: %s" % (k, literal(x)) for k, x in v.items())
    if isinstance(v, list):
        return "[%s]" % ", ".join(map(literal, v))
    return v if isinstance(v, Enum) else json.dumps(v)


class Script:
    """ask("muc.getRoomConfig", "title", room=...): the value, or "!CODE". Names in `get`, `list` ... are
    queries. A trailing _ of an argument is dropped."""

    def __init__(self, s, who):
        self.s, self.who = s, who

    def __call__(self, operation, fields="", /, **args):
        group, name = operation.split(".")
        is_query = name.startswith(("get", "list", "count", "check", "userCount", "retrieve")) and \
            name not in ("getUrl", "getServices")
        given = ", ".join("%s: %s" % (k.rstrip("_"), literal(v)) for k, v in args.items())
        with GraphQL(self.s.http, self.who) as g:
            status, answer = g.run("%s { %s { %s%s %s } }" % (
                "query" if is_query else "mutation", group, name, given and "(%s)" % given,
                fields and "{ %s }" % fields))
        assert status == 200, answer
        if "errors" in answer:
            return "!" + answer["errors"][0]["extensions"]["code"]
        return answer["data"][group][name]


@pytest.fixture
def root(s):
    return Script(s, ("root", "geheim"))


@pytest.fixture
def people(s):
    def make(n, **more):
        made = [s.account(**more) for _ in range(n)]
        for a in made:
            a.ask = Script(s, (a.jid, a.password))
        return made
    return make


def is_done(answer):
    return isinstance(answer, str) and not answer.startswith("!")


@pytest.mark.workaround("graphql.answers")
def test_messages_are_the_senders_own(s, root, people, connect):
    anna, ben = people(2)
    phone = connect(ben, server=s, presence="")
    assert root("stanza.sendMessage", "id", from_=anna.jid + "/away", to=ben.jid, body="one")["id"]
    assert phone.expect("message").get("from") == anna.jid + "/away"
    sent = anna.ask("stanza.sendStanza", "id", stanza="<message from='%s/desk' to='%s' type='chat'><body>two"
                    "</body></message>" % (anna.jid, ben.jid))
    m = phone.expect("message")
    assert (m.get("id"), m.get("from")) == (sent["id"], anna.jid + "/desk")
    page = root("stanza.getLastMessages", "limit stanzas { sender timestamp }", caller=anna.jid, limit=1000)
    assert page["limit"] == 50
    assert [m["sender"] for m in page["stanzas"]] == [anna.jid + "/away", anna.jid + "/desk"]
    last = page["stanzas"][1]["timestamp"]
    assert len(last) == len("2020-02-02T02:02:02.000000Z")
    assert len(anna.ask("stanza.getLastMessages", "stanzas { sender }", before=last)["stanzas"]) == 2
    for operation in "stanza.sendMessage", "stanza.sendMessageHeadLine":
        assert anna.ask(operation, "id", from_=ben.jid, to=ben.jid, body="x") == "!invalid_sender"


@pytest.mark.workaround("muc-light.existence", "graphql.rooms")
def test_light_rooms(s, root, people):
    anna, ben, cleo = people(3)
    service = "groups." + s.domain
    room = "fruit-a@" + service
    assert anna.ask("muc_light.createRoom", "options { key value }", mucDomain=service, id="fruit-a",
                    subject="two\nlines", options=[{"key": "colour", "value": "<red>"}]) == {
        "options": [{"key": "colour", "value": "<red>"}, {"key": "subject", "value": "two\nlines"}]}
    for key in "size", "a/><b":
        assert anna.ask("muc_light.createRoom", "jid", mucDomain=service,
                        options=[{"key": key, "value": "1"}]) == "!validation_error"
    assert root("muc_light.inviteUser", room=room, sender=cleo.jid, recipient=anna.jid) == "!not_room_member"
    for recipient in ben.jid, anna.jid:
        assert is_done(root("muc_light.inviteUser", room=room, sender=anna.jid, recipient=recipient))
    assert root("muc_light.inviteUser", room=room, sender=ben.jid, recipient=cleo.jid) == "!not_allowed"
    assert {u["jid"]: u["affiliation"] for u in ben.ask("muc_light.listRoomUsers", "jid affiliation",
                                                        room=room)} == {anna.jid: "OWNER", ben.jid: "MEMBER"}
    assert [root("muc_light.changeRoomConfiguration", "name", room=room, owner=owner, name="N")
            for owner in ("nobody@" + s.domain, cleo.jid, ben.jid, anna.jid)] == [
        "!user_not_found", "!not_room_member", "!not_allowed", {"name": "N"}]
    assert [cleo.ask("muc_light.sendMessageToRoom", room=r, body="x")
            for r in (room, "none@" + service, "a@nowhere." + s.domain)] == [
        "!not_room_member", "!room_not_found", "!muc_server_not_found"]
    assert ben.ask("muc_light.listRooms") == [room]
    assert is_done(ben.ask("muc_light.setBlockingList",
                           items=[{"entityType": Enum("USER"), "action": None, "entity": cleo.jid + "/r"}]))
    assert root("muc_light.getBlockingList", "action entity", user=ben.jid) == [
        {"action": "DENY", "entity": cleo.jid}]
    for id_, name in ("b", "More FRUIT"), ("c", "Tea"):
        root("muc_light.createRoom", "jid", mucDomain=service, id=id_, name=name, subject="a\nb",
             owner=ben.jid)

    def page(**args):
        got = root("muc_light.listRooms", "count nextPage rooms { jid subject usersNumber }",
                   mucDomain=service, **args)
        return got["count"], got["nextPage"], [tuple(r.values()) for r in got["rooms"]]
    assert page(limit=1) == (3, True, [("b@" + service, "a\nb", 1)])
    assert page(filter="fruit", limit=1) == (2, True, [("b@" + service, "a\nb", 1)])
    assert page(filter="fruit", after="b@" + service) == (2, False, [(room, "two\nlines", 2)])


@pytest.mark.workaround("muc.new-rooms")
def test_a_new_room_takes_200_occupants(s, people):
    anna, = people(1)
    room = "hall@conference." + s.domain
    anna.ask("muc.createInstantRoom", "jid", room=room, nick="Ann")
    assert anna.ask("muc.getRoomConfig", "maxUsers", room=room) == {"maxUsers": 200}


@pytest.mark.parametrize("bound", ["TM", "\u2122"])
def test_resources_are_normalized_by_nfkc(s, people, connect, bound):
    anna, = people(1)
    room = "%s@conference.%s" % (anna.jid.split("@")[0], s.domain)
    anna.ask("muc.createInstantRoom", "jid", room=room, nick="Ann")
    client = connect(anna, server=s, presence="", resource=bound)
    assert client.jid == anna.jid + "/TM"
    assert is_done(anna.ask("muc.enterRoom", room=room, nick="Ann", resource="\u2122"))
    client.until(lambda p: p.get("from") == room + "/Ann")


def test_rooms(s, root, people, connect):
    anna, ben, cleo = people(3, domain=s.other)
    service = "conference." + s.other
    tea, milk = "tea@" + service, "milk@" + service

    def rooms(who, **args):
        return root("muc.listRooms", "count index first last rooms { usersNumber }", mucDomain=service,
                    from_=who.jid, **args)
    assert rooms(anna) == {"count": 0, "index": None, "first": None, "last": None, "rooms": []}
    root("muc.createInstantRoom", "jid", room=tea, owner=anna.jid, nick="Anna")
    anna.ask("muc.createInstantRoom", "jid", room=milk, nick="Ann")
    assert [s.ctl_json("muc", "affiliation", r)[0]["nick"] for r in (tea, milk)] == ["Anna", "Ann"]
    for ask, roles in (root, ["participant", "visitor"]), (anna.ask, ["moderator", "visitor"]), (root, []):
        config = {"description": "a\nb", "public": False, "password": "pw", "mayGetMemberList": roles}
        assert ask("muc.changeRoomConfiguration", " ".join(config), room=milk, config=config) == config
    clients = {a.jid: connect(a, server=s, presence="", resource="r") for a in (anna, ben, cleo)}
    for sender, password in (anna, "pw"), (ben, None):
        assert is_done(sender.ask("muc.inviteUser", room=milk, recipient=cleo.jid))
        invitation = child(clients[cleo.jid].expect("message"), "x", "jabber:x:conference")
        assert invitation.get("password") == password
    assert root("muc.inviteUser", room="none@" + service, sender=anna.jid, recipient=ben.jid) == \
        "!room_not_found"
    for a, nick in (ben, "bo"), (cleo, "cl"):
        a.ask("muc.enterRoom", room=tea, nick=nick, resource="r")
        clients[a.jid].until(lambda p, nick=nick: p.get("from") == tea + "/" + nick)
    assert rooms(anna) == {"count": 2, "index": 0, "first": "milk", "last": "tea",
                           "rooms": [{"usersNumber": 0}, {"usersNumber": 2}]}
    assert rooms(ben)["rooms"] == [{"usersNumber": 2}] == ben.ask(
        "muc.listRooms", "rooms { usersNumber }", mucDomain=service)["rooms"]
    assert root("muc.kickUser", room=tea, nick="cl") == "!moderator_not_found"
    s.ctl("muc", "role", tea, "bo", "moderator")
    assert ben.ask("muc.setUserRole", room=tea, nick="none", role=Enum("VISITOR")) == "!cannot_modify"
    assert {u["jid"] for u in ben.ask("muc.listRoomUsers", "jid", room=tea)} == {None}
    # He is a moderator without an affiliation.
    assert is_done(ben.ask("muc.kickUser", room=tea, nick="cl", reason="loud"))
    assert root("muc.listRoomUsers", "nick", room=tea) == [{"nick": "bo"}]
    ben.ask("muc.exitRoom", room=tea, nick="other", resource="r")
    clients[ben.jid].until(lambda p: p.get("from") == tea + "/bo" and p.get("type") == "unavailable")


@pytest.mark.workaround("graphql.existence")
def test_contacts(s, root, people):
    anna, ben = people(2)
    cards = [{"jid": anna.jid, "name": "Anna", "groups": ["[1]"]},
             {"jid": ben.jid, "name": "Ben", "groups": ["Sales, north", "B"]}]
    root("roster.subscribeToAll", user=cards[0], contacts=cards[1:])
    for a, card in (ben, cards[0]), (anna, cards[1]):
        got, = a.ask("roster.listContacts", "jid name groups")
        assert dict(got, groups=sorted(got["groups"])) == dict(card, groups=sorted(card["groups"]))
    assert anna.ask("roster.addContact", contact="nobody@" + s.domain) == "!user_not_exist"
    assert root("roster.listContacts", "jid", user="a@nowhere.test") == "!unknown_domain"


@pytest.mark.workaround("graphql.last-activity")
def test_other_peoples_data_is_read_as_by_xmpp(s, root, people, connect):
    anna, ben = people(2)
    assert anna.ask("vcard.getVcard", "formattedName", user=ben.jid) == "!vcard_not_found"
    assert anna.ask("vcard.getVcard", "formattedName", user="nobody@" + s.domain) == "!user_not_found"
    ben.ask("vcard.setVcard", "formattedName", vcard={"formattedName": "Ben", "nameComponents": {}})
    ben.ask("last.setLast", "status", status="Out")

    def seen():
        return anna.ask("vcard.getVcard", "formattedName", user=ben.jid), \
            anna.ask("last.getLast", "status", user=ben.jid)
    assert people(1, domain=s.other)[0].ask("last.getLast", "status", user=ben.jid) == "!not_allowed"
    assert seen() == ({"formattedName": "Ben"}, {"status": "Out"})
    for who, whom, codes in ((ben, anna, ("!vcard_not_found", "!not_allowed")),
                             (anna, ben, ("!not_acceptable", "!not_acceptable"))):
        client = connect(who, server=s)
        client.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % whom.jid)
        assert seen() == codes


@pytest.mark.workaround("graphql.old-users")
def test_old_users(s, root, people, connect):
    domain = "old.test"
    assert root("domain.addDomain", "status", domain=domain, hostType="people") == {"status": None}
    assert root("domain.addDomain", "status", domain=s.domain, hostType="people") == "!static"
    old, new, never = ("%s@%s" % (n, domain) for n in ("old", "new", "never"))
    for jid, when in (old, "2001-01-01T00:00:00Z"), (new, "2021-01-01T00:00:00Z"), (never, None):
        s.ctl("account", "register", jid, "pw")
        if when:
            s.ctl("last", "set", jid, when)
    online, = people(1)
    connect(online, server=s)
    expected = {old: "2001-01-01T00:00:00.000000Z"}
    everywhere = {u["jid"]: u["timestamp"] for u in root("last.listOldUsers", "jid timestamp",
                                                         timestamp="2002-01-01T00:00:00Z")}
    assert expected.items() <= everywhere.items() and not {new, never, online.jid} & set(everywhere)
    assert {"jid": never, "timestamp": None} in root("last.listOldUsers", "jid timestamp", domain=domain,
                                                     timestamp="2100-01-01T00:00:00Z")
    assert {u["jid"] for u in root("last.removeOldUsers", "jid", domain=domain,
                                   timestamp="2002-01-01T00:00:00Z")} == set(expected)
    assert root("account.listUsers", domain=domain) == [never, new]
    assert root("domain.requestRemoveDomain", "status", domain=domain, hostType="people") == {
        "status": "DELETING"}
    for operation in "last.countActiveUsers", "blocklist.userCount":
        assert root(operation, domain=domain) == "!domain_not_found"


@pytest.mark.workaround("graphql.ban", "core.kick-conflict")
def test_a_new_password_ends_a_ban(s, root, people, connect):
    anna, = people(1)
    phone = connect(anna, server=s, presence="")
    assert root("session.listUserSessions", "port", user=anna.jid)[0]["port"] > 1023
    root("account.banUser", "jid", user=anna.jid, reason="Spam")
    assert phone.expect_stream_error("conflict").text == "Spam"
    assert root("account.checkPassword", "correct", user=anna.jid, password=anna.password) == {
        "correct": False}
    root("account.changeUserPassword", "jid", user=anna.jid, newPassword=anna.password)
    connect(anna, server=s)


@pytest.mark.workaround("graphql.raw-tokens")
def test_an_app_encodes_the_tokens_itself(s, root, people, connect):
    anna, = people(1)
    printed = s.ctl("mongooseim", "token", "requestToken", "--user", anna.jid).stdout
    for tokens in (root("token.requestToken", "access refresh", user=anna.jid),
                   anna.ask("token.requestToken", "access refresh"),
                   json.loads(printed)["data"]["token"]["requestToken"]):
        for kind in "access", "refresh":
            assert tokens[kind].split("\0")[:2] == [kind, anna.jid]
            assert auth_token.login(connect, s, base64.b64encode(tokens[kind].encode()).decode())


@pytest.mark.workaround("auth-token.strict-revoke", "auth-token.domain-admins", "upload.requests")
def test_small_things(s, root, people):
    anna, = people(1)
    assert anna.ask("token.revokeToken") == "!not_found"
    root("domain.setDomainPassword", domain=s.domain, password="pw")
    assert Script(s, ("admin@" + s.domain, "pw"))("token.requestToken", "access", user=anna.jid)["access"]
    assert is_done(anna.ask("token.revokeToken"))
    slot = anna.ask("httpUpload.getUrl", "putUrl", filename="a", size=1, contentType="Any", timeout=9)
    assert slot["putUrl"].endswith("/a") or "/a?" in slot["putUrl"]
    assert anna.ask("private.getPrivate", element="a", nameSpace="b:c") == "<a xmlns='b:c'/>"
    stun, turn = root("externalServices.getServices", "port expires", domain=s.domain)
    assert stun == {"port": None, "expires": None} and turn["expires"] > time.time()
    memory = ["global", "system_memory", "total"]
    assert root("metric.getMetricsAsDicts", "name dict { key }", name=["_", "system_memory"],
                keys=["none"]) == [{"name": memory, "dict": []}]
    assert root("metric.getClusterMetricsAsDicts", "result { name }", nodes=["none"]) == [
        {"result": [{"name": ["error", "nodedown"]}]}]
    with GraphQL(s.http) as guest:
        assert guest.data("{ checkAuth { authType } }") == {"checkAuth": {"authType": None}}


@pytest.mark.workaround("graphql.export")
def test_personal_data_goes_to_a_file(s, root, people):
    anna, = people(1)
    anna.ask("private.setPrivate", elementString="<a xmlns='b:c'>mine</a>")

    def export(path):
        return root("gdpr.retrievePersonalData", username=anna.user, domain=s.domain, resultFilepath=path)
    assert is_done(export("anna.zip"))
    path, = (os.path.join(d, "anna.zip") for d, _, files in os.walk(s.path("")) if "anna.zip" in files)
    with zipfile.ZipFile(path) as z:
        assert any(">mine<" in str(row) for row in json.loads(z.read("personal-data.json")))
    assert [export(p) for p in ("anna.zip", "", "./", "../anna.zip")] == [
        "!file_already_exist_error", "!wrong_filename_error", "!location_is_a_directory_error",
        "!file_creation_permission_denied_error"]


@pytest.fixture(scope="module")
def lean():
    """Without an archive or names of rooms. Strangers have few accounts, and no last activity."""
    server = mk.Server({"host_types": {
        "people": {"compatibility": "mongooseim", "plugins": {
            "graphql": {"host_types": {"strangers": {"not_loaded": ["blocklist", "roster"]}}},
            "mam": mk.off("its absence is tested"), "muc-light": {"fields": {"subject": {}}}}},
        "guests": {"compatibility": "mongooseim", "mechanisms": ["ANONYMOUS"], "plugins": {"anonymous": {}}},
        "staff": {"compatibility": "mongooseim", "plugins": {
            "inbox": {}, "message": {}, "stanza-id": {}, "mam": {}, "muc-light": {"is_logged": False}}},
        "strangers": {"plugins": {"last": mk.off("its absence is tested"),
                                  "internal": {"max_accounts": 2}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.ask = Script(server, ("root", "geheim"))
    server.start()
    yield server
    server.close()


def test_old_users_of_all_domains_that_record_activity(lean):
    anna = lean.account()
    assert {"jid": anna.jid} in lean.ask("last.listOldUsers", "jid", timestamp="2100-01-01T00:00:00Z")


def test_a_missing_archive_is_reported_before_a_missing_service(lean):
    for group in "muc", "muc_light":
        assert lean.ask(group + ".getRoomMessages", "limit", room="a@" + lean.domain) == "!deps_not_loaded"


def test_a_light_room_without_a_name(lean):
    service = "muclight." + lean.domain
    room = lean.ask("muc_light.createRoom", "jid", mucDomain=service, owner=lean.account().jid, subject="S")
    assert lean.ask("muc_light.listRooms", "rooms { jid name }", mucDomain=service) == {
        "rooms": [dict(room, name=None)]}


def test_a_host_type_without_a_blocklist_keeps_its_suspensions(lean, connect):
    anna = lean.account(domain=lean.strange)
    lean.ctl("account", "suspend", anna.jid)
    for operation in "blocklist.addUser", "blocklist.removeUser":
        assert lean.ask(operation, user=anna.jid) == "!deps_not_loaded"
    assert lean.ask("blocklist.listBlockedUsers", "jid", domain=lean.strange) == "!deps_not_loaded"
    assert lean.ask("blocklist.userCount", domain=lean.strange) == "!deps_not_loaded"
    assert lean.ask("blocklist.userCount", domain=lean.domain) == 0
    assert lean.ask("roster.listContacts", "jid", user=anna.jid) == "!deps_not_loaded"
    with pytest.raises(mk.AuthFailed, match="account-disabled"):
        connect(anna, server=lean)
    lean.ask("account.removeUser", "jid", user=anna.jid)


@pytest.mark.workaround("core.anonymous-domains")
def test_an_anonymous_domain_gets_no_accounts(lean):
    lean.ask("domain.addDomain", "status", domain="guests.test", hostType="guests")
    assert lean.ask("account.registerUser", "jid", domain="guests.test", password="x") == "!not_allowed"


def test_an_address_is_an_unknown_domain(s, root):
    assert root("blocklist.userCount", domain="a@b") == "!domain_not_found"
    assert root("domain.addDomain", "status", domain="a@b", hostType="people").startswith("!")
    with GraphQL(s.http, ("root", "geheim")) as g:
        assert g.error('{ blocklist { userCount(domain: "a@%s") } }' % s.domain) == (400, "input_coercion")


def test_all_log_levels_are_kept(lean):
    for level in "NONE", "CRITICAL", "WARNING", "ALL", "INFO":
        lean.ask("server.setLoglevel", level=Enum(level))
        assert lean.ask("server.getLoglevel") == level


def test_the_clients_of_its_owner_enter_an_instant_room(s, root, people, connect):
    anna, = people(1)
    clients = [connect(anna, server=s, presence="") for _ in range(2)]
    for name, ask, args in ("first", root, {"owner": anna.jid}), ("second", anna.ask, {}):
        room = "%s@conference.%s" % (name, s.domain)
        assert ask("muc.createInstantRoom", "jid", room=room, nick="Ann", **args) == {"jid": room}
        for client in clients:
            client.until(lambda p, room=room: p.get("from") == room + "/Ann")


def test_a_full_domain_gets_no_accounts(lean):
    def register():
        return lean.ask("account.registerUser", "jid", domain=lean.strange, username="third", password="x")
    first, second = (lean.account(domain=lean.strange) for _ in range(2))
    assert register() == "!limit_per_domain_exceeded"
    lean.command("account password", jid=first.jid, password="another")
    lean.command("account unregister", jid=second.jid)
    assert register() == {"jid": "third@" + lean.strange}


@pytest.mark.workaround("graphql.metrics", "core.traffic-metrics")
def test_metrics_of_stanzas_and_sessions(lean, connect):
    def read(*name):
        (metric,) = lean.ask("metric.getMetricsAsDicts", "dict { key value }", name=list(name))
        (node,) = lean.ask("metric.getClusterMetricsAsDicts", "result { name }", name=list(name))
        assert node["result"] == [{"name": list(name)}]
        return {point["key"]: point["value"] for point in metric["dict"]}
    assert read("people", "xmpp_element_in", "c2s", "stanza_count") == {"count": 0, "one": 0}
    anna = lean.account()
    phone, desk = connect(anna, server=lean), connect(anna, server=lean)
    phone.message(desk.jid, "x" * 5000)
    desk.expect("message")
    for direction in "xmpp_element_in", "xmpp_element_out":
        stanzas, sizes = (read("people", direction, "c2s", n) for n in ("stanza_count", "byte_size"))
        assert 0 < stanzas["one"] <= stanzas["count"] <= sizes["n"]
        assert sizes["min"] < sizes["mean"] < sizes["max"] == 8192
    assert read("global", "sm_total_sessions", "count") == {"value": 2}
    assert read("global", "sm_unique_sessions", "count") == {"value": 1}
    assert lean.ask("metric.getMetricsAsDicts", "name", name=["strangers"]) == []


@pytest.mark.workaround("graphql.documents")
def test_documents_that_mongooseim_accepts(s, root):
    assert root("muc.deleteRoom", room="a@no_rooms.test") == "!room_not_found"
    assert root("last.countActiveUsers", domain="no_users.test") == "!domain_not_found"
    with GraphQL(s.http, ("root", "geheim")) as g:
        for code, document in (
                ("input_coercion", '{ account { countUsers(domain: "a_b@%s") } }' % s.domain),
                ("input_coercion", '{ stanza { getLastMessages(caller: "a@b", limit: "5") { limit } } }'),
                ("deps_not_loaded", "{ mnesia { systemInfo { ... on MnesiaIntResponse { result } "
                                    "... on MnesiaListResponse { result } } } }")):
            assert g.run(document)[1]["errors"][0]["extensions"]["code"] == code


@pytest.mark.workaround("graphql.contacts")
def test_a_declined_contact_without_a_subscription_is_removed(s, people, connect):
    anna, ben, cleo = people(3)
    phone = connect(anna, server=s, presence="")
    for other in ben, cleo:
        assert is_done(anna.ask("roster.addContact", contact=other.jid))
    assert is_done(ben.ask("roster.subscription", contact=anna.jid, action=Enum("INVITE")))
    phone.until(lambda e: e.get("type") == "subscribe")
    for other in ben, cleo:
        assert is_done(anna.ask("roster.subscription", contact=other.jid, action=Enum("DECLINE")))
    assert anna.ask("roster.listContacts", "jid") == [{"jid": cleo.jid}]


def test_a_mutual_subscription_is_pushed_after_its_contact(s, root, people, connect):
    anna, ben = people(2)
    phone = connect(ben, server=s)
    assert is_done(root("roster.setMutualSubscription", userA=anna.jid, userB=ben.jid,
                        action=Enum("CONNECT")))
    pushed = [child(child(phone.expect("iq"), "query"), "item").get("subscription") for _ in range(2)]
    assert pushed == ["none", "both"]


def test_a_broadcast_that_has_not_failed_has_no_reason(lean):
    started = lean.ask("broadcast.startBroadcast", "ids", domain=lean.other, name="N", messageSubject="S",
                       messageBody="B", senderJid=lean.account(domain=lean.other).jid, messageRate=10,
                       recipientGroup=Enum("ALL_USERS_IN_DOMAIN"))
    assert lean.ask("broadcast.getBroadcast", "abortionReason", domain=lean.other, id=started["ids"][0]) == {
        "abortionReason": None}


@pytest.mark.workaround("announce.chat")
def test_a_broadcast_is_a_chat_message(lean, connect):
    sender = lean.account()
    phone = connect(lean.account(), server=lean, presence="")
    lean.ask("broadcast.startBroadcast", "ids", domain=lean.domain, name="N", messageSubject="S",
             messageBody="news", senderJid=sender.jid, messageRate=1000,
             recipientGroup=Enum("ALL_USERS_IN_DOMAIN"))
    assert phone.until(lambda m: mk.text(m, "body") == "news").get("type") == "chat"
    lean.ctl("announce", "all", lean.domain, "notice")
    assert phone.until(lambda m: mk.text(m, "body") == "notice").get("type") is None


@pytest.mark.workaround("graphql.global-bin")
def test_the_global_bin_covers_the_host_types_that_emulate(lean, connect):
    anna, ben = (connect(lean.account(), server=lean, presence="") for _ in range(2))
    anna.send("<message type='chat' to='%s'><body>x</body></message>" % ben.jid)
    ben.expect("message")
    anna.iq("set", "<query xmlns='erlang-solutions.com:xmpp:inbox:0#conversation' jid='%s'><box>bin</box>"
            "</query>" % ben.jid.split("/")[0])
    assert [lean.ask("inbox.flushGlobalBin", hostType=t) for t in ("strangers", "staff")] == [0, 1]


def test_personal_data_has_csv_files(s, root, people, connect):
    anna, ben = people(2)
    phone, desk = (connect(a, server=s, presence="") for a in (anna, ben))
    for body in "one", 'a "b",\nc':
        desk.message(phone.jid, body)
        phone.expect("message")
    anna.ask("roster.addContact", contact=ben.jid, name='="Ben"', groups=["+49", "B"])
    anna.ask("vcard.setVcard", "formattedName", vcard={"formattedName": "Anna", "nameComponents": {}})
    anna.ask("private.setPrivate", elementString="<x xmlns='urn:x'/>")
    phone.iq("set", "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='n'><item id='i'>"
             "<x xmlns='urn:x'/></item></publish><publish-options><x xmlns='jabber:x:data' type='submit'>"
             "<field var='FORM_TYPE'><value>http://jabber.org/protocol/pubsub#publish-options</value></field>"
             "<field var='pubsub#access_model'><value>open</value></field></x></publish-options></pubsub>")
    root("gdpr.retrievePersonalData", username=anna.user, domain=s.domain, resultFilepath="csv.zip")
    with zipfile.ZipFile(next(pathlib.Path(s.path("")).rglob("csv.zip"))) as z:
        files = {n[:-4]: list(csv.reader(io.StringIO(z.read(n).decode())))[1:] for n in z.namelist()[1:]}
    assert files["roster"] == [[ben.jid, '\'="Ben"', "none", "none", "+49, B", "", ""]]
    assert [row[1] for row in files["mam_pm"]] == [desk.jid] * 2
    assert [(row[0], ",\nc" in row[1], row[2]) for row in files["inbox"]] == [(ben.jid, True, "2")]
    assert (files["vcard"][0][0], files["private"][0][0]) == (anna.jid, "urn:x")
    assert ["n", "open"] in files["pubsub_nodes"]
    assert ["n", "i"] in [row[:2] for row in files["pubsub_items"]]
    assert "offline" not in files


def test_personal_data_at_rooms_and_the_pubsub_service(make_server, connect):
    s = make_server({"host_types": {"people": {"compatibility": "mongooseim", "plugins": {
        "muc-light": {"host": "groups.@HOST@", "message_rate": 0},
        "pubsub": {"pep": "mod_pubsub_old", "push_nodes": "yes"}}}}}, start=False)
    s.http = s.add_http(admin_user="root", admin_password="geheim")
    root = Script(s.start(), ("root", "geheim"))
    anna, ben = s.account("anna"), s.account("ben")
    phone, desk = (connect(a, server=s) for a in (anna, ben))

    def pubsub(c, xml, ns=""):
        c.iq("set", "<pubsub xmlns='http://jabber.org/protocol/pubsub%s'>%s</pubsub>" % (ns, xml),
             to="pubsub." + s.domain)

    def files(name):
        root("gdpr.retrievePersonalData", username="anna", domain=s.domain, resultFilepath=name)
        with zipfile.ZipFile(next(pathlib.Path(s.path("")).rglob(name))) as z:
            return {n[:-4]: list(csv.reader(io.StringIO(z.read(n).decode())))[1:] for n in z.namelist()[1:]}
    pubsub(phone, "<create node='hers'/>")
    pubsub(phone, "<create node='phone' type='push'/>")
    pubsub(desk, "<create node='his'/>")
    pubsub(desk, "<affiliations node='his'><affiliation jid='%s' affiliation='publisher'/></affiliations>"
           % anna.jid, "#owner")
    for c, item in (phone, "a"), (desk, "b"):
        pubsub(c, "<publish node='his'><item id='%s'><x xmlns='urn:x'/></item></publish>" % item)
    pubsub(phone, "<subscribe node='hers' jid='%s'/>" % anna.jid)
    phone.message(desk.jid, "private")
    for domain, n in (s.domain, 70), (mk.server.OTHER, 1):    # more than a page
        room = "tea@groups." + domain
        owner = ben.jid if domain == s.domain else s.account(domain=domain).jid
        root("muc_light.createRoom", "jid", mucDomain="groups." + domain, owner=owner, id="tea")
        root("muc_light.inviteUser", room=room, sender=owner, recipient=anna.jid)
        root("muc_light.sendMessageToRoom", room=room, from_=owner, body="not hers")
        for k in range(n):
            phone.send("<message type='groupchat' to='%s'><body>%d</body></message>" % (room, k))
        phone.until(lambda e, last=str(n - 1): mk.text(e, "body") == last)
    found = files("first.zip")
    assert [row[1].split("body>")[1] for row in found["mam_muc"]] == ["%d</" % k for k in range(70)]
    assert len(found["mam_pm"]) == 1
    assert [row[:2] for row in found["pubsub_payloads"]] == [["his", "a"]]
    assert found["pubsub_nodes"] == [["hers", "flat"], ["phone", "push"]]
    assert found["pubsub_subscriptions"] == [["hers"]]
    root("account.removeUser", "jid", user=anna.jid)
    s.account("anna")
    assert not files("next-owner-of-the-name.zip")


def test_light_rooms_that_are_not_logged(lean, connect):
    lean.ask("domain.addDomain", "status", domain="quiet.test", hostType="staff")
    owner, room = "anna@quiet.test", "tea@muclight.quiet.test"
    lean.command("account register", jid=owner, password="secret")
    lean.ask("muc_light.createRoom", "jid", mucDomain="muclight.quiet.test", owner=owner, id="tea")
    ben = connect(lean.account(), server=lean, presence="")
    lean.ask("muc_light.inviteUser", room=room, sender=owner, recipient=ben.bare)
    lean.ask("muc_light.sendMessageToRoom", room=room, from_=owner, body="hi")
    ben.until(lambda e: mk.text(e, "body") == "hi")
    assert lean.ask("muc_light.getRoomMessages", "stanzas { sender }", room=room) == {"stanzas": []}


def test_the_last_activity_of_somebody_who_is_online(s, root, people, connect):
    anna, ben = people(2)
    ben.ask("last.setLast", "status", status="Out")
    c = connect(ben, server=s)
    assert root("last.getLast", "status", user=ben.jid) == {"status": "Out"}
    c.available()
    for ask in root, anna.ask:
        assert ask("last.getLast", "status", user=ben.jid) == {"status": "Online"}

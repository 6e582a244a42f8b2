"""What the schemas of MongooseIM 6.13 have added: PEP, affiliations in MUC Light, scalars, non-null types."""

import pytest

import mk
from mk import to_str
from mk.graphql import GraphQL

PUBSUB = "http://jabber.org/protocol/pubsub"


@pytest.fixture(scope="module", params=["none", "mongooseim"])
def s(request):
    server = mk.Server({"host_types": {"people": {"compatibility": request.param}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.start()
    yield server
    server.close()


def ask(s, who, group, field):
    """The value of a field, or "!CODE". who: an account, or None for the administrator."""
    with GraphQL(s.http, (who.jid, who.password) if who else ("root", "geheim")) as g:
        is_query = field.startswith(("get", "list"))
        _, answer = g.run("%s { %s { value: %s } }" % ("query" if is_query else "mutation", group, field))
    return "!" + answer["errors"][0]["extensions"]["code"] if "errors" in answer else (
        answer["data"][group]["value"])


@pytest.fixture(params=["admin", "user"])
def pep(request, s):
    """pep(operation, arguments, selection) for the nodes of pep.owner."""
    def run(operation, args="", fields=""):
        is_admin = request.param == "admin"
        args += ' owner: "%s"' % run.owner.jid if is_admin else ""
        return ask(s, None if is_admin else run.owner, "pep", "%s%s %s" % (
            operation, args and "(%s)" % args, fields and "{ %s }" % fields))
    run.owner = s.account()
    return run


def publish(pep, id_, more="", content=""):
    return pep("publishItem", """node: "n'<", itemId: "%s", payload: "<a xmlns='x'>%s</a>" %s""" % (
        id_, content, more))


def ids(pep, more=""):
    items = pep("getItems", 'node: "n\'<" ' + more, "itemId")
    return items if isinstance(items, str) else [item["itemId"] for item in items]


def test_nodes(pep):
    def settings():
        return pep("getConfiguration", 'node: "n"', "accessModel maxItems")

    assert pep("getNodes") == [] and settings() == "!item_not_found"
    assert pep("createNode", 'node: "n", config: {accessModel: OPEN, maxItems: 5}') is True
    assert pep("createNode", 'node: "n"') == "!conflict" and pep("createNode", 'node: "m"') is True
    assert settings() == {"accessModel": "OPEN", "maxItems": 5} and pep("getNodes") == ["m", "n"]
    for config, most in ('{maxItems: "max"}', "max"), ("{}", "max"), ("{maxItems: 0}", 0):
        assert pep("configure", 'node: "n", config: ' + config) is True
        assert settings() == {"accessModel": "OPEN", "maxItems": most}
    for wrong in "-1", '"5"', "true":
        assert pep("configure", 'node: "n", config: {maxItems: %s}' % wrong) == "!input_coercion"
    assert pep("deleteNode", 'node: "n"') is True and pep("getNodes") == ["m"]
    assert pep("deleteNode", 'node: "n"') == pep("configure", 'node: "n", config: {}') == "!item_not_found"


def test_items(s, pep, connect):
    assert ids(pep) == ids(pep, "itemIds: []") == "!item_not_found"
    assert publish(pep, "a", "publishOptions: {maxItems: 10}", "1 &lt; 2") == "a"
    assert publish(pep, "x", "publishOptions: {accessModel: OPEN}") == "!conflict"
    phone = connect(pep.owner, server=s, presence="")
    assert phone.iq("set", """<pubsub xmlns='%s'><subscribe node="n'&lt;" jid='%s'/></pubsub>""" % (
        PUBSUB, phone.jid)).get("type") == "result"
    assert [publish(pep, id_) for id_ in ("b'&", "c")] == ["b'&", "c"]
    phone.until(lambda e: e.find(".//{*}item[@id='c']/{x}a") is not None)
    assert pep("getItems", 'node: "n\'<", itemIds: ["a"]', "payload") == [
        {"payload": "<a xmlns='x'>1 &lt; 2</a>"}]
    assert ids(pep) == ids(pep, "maxItems: 9") == ["a", "b'&", "c"]
    assert ids(pep, "maxItems: 2") == ids(pep, 'itemIds: ["b\'&", "none", "c"]') == ["b'&", "c"]
    assert ids(pep, "itemIds: []") == [] and ids(pep, 'itemIds: ["a"], maxItems: 1') == "!bad_request"
    assert pep("retractItem", 'node: "n\'<", itemId: "c", notify: true') is True
    assert "retract" in to_str(phone.until(lambda e: e.find(".//{*}retract") is not None))
    assert pep("retractItem", 'node: "n\'<", itemId: "c"') == "!item_not_found"
    assert ids(pep) == ["a", "b'&"]


def test_items_of_several_pages_come_whole(pep):
    names = ["i%02d" % k for k in range(24)]
    for id_ in names:
        assert publish(pep, id_, 'publishOptions: {maxItems: "max"}', "x" * 50000) == id_
    assert ids(pep) == names and ids(pep, "maxItems: 15") == names[-15:]


def test_a_private_node_is_not_shown_as_one_for_contacts(s, pep):
    pep("createNode", 'node: "n", config: {maxItems: 3}')
    s.ctl("pubsub", "set", pep.owner.jid, "n", "access_model", "whitelist")
    assert pep("getConfiguration", 'node: "n"', "accessModel") == "!not_supported"
    assert pep("getConfiguration", 'node: "n"', "maxItems") == {"maxItems": 3}


def test_an_owner_who_is_not_there(s):
    assert [ask(s, None, "pep", 'createNode(owner: "ghost@%s", node: "n")' % domain)
            for domain in (s.domain, "far.invalid")] == ["!user_not_found", "!domain_not_found"]


@pytest.mark.parametrize("is_admin", [True, False])
def test_affiliations_in_muc_light(s, is_admin):
    anna, bert, cleo, dora = (s.account() for _ in range(4))
    room = ask(s, anna, "muc_light", 'createRoom(mucDomain: "muclight.%s") { jid }' % s.domain)["jid"]
    for guest in bert, cleo:
        ask(s, anna, "muc_light", 'inviteUser(room: "%s", recipient: "%s")' % (room, guest.jid))

    def change(by, user, affiliation):
        answer = ask(s, None if is_admin else by, "muc_light",
                     'setUserAffiliation(room: "%s", user: "%s", affiliation: %s) { jid affiliation }' % (
                         room, user.jid, affiliation))
        return answer if isinstance(answer, str) else {u["jid"]: u["affiliation"] for u in answer}

    assert change(anna, dora, "MEMBER") == "!not_room_member" and change(anna, bert, "MEMBER") == {}
    if not is_admin:
        assert change(bert, bert, "OWNER") == change(bert, cleo, "NONE") == "!not_allowed"
        assert change(dora, bert, "NONE") in ("!not_room_member", "!room_not_found")
    assert change(anna, bert, "OWNER") == {anna.jid: "MEMBER", bert.jid: "OWNER"}
    assert change(cleo, cleo, "NONE") == {cleo.jid: "NONE"}
    assert change(bert, bert, "NONE") == {anna.jid: "OWNER", bert.jid: "NONE"}
    assert change(anna, anna, "NONE") == {anna.jid: "NONE"}
    assert change(anna, anna, "NONE") == "!room_not_found"


def test_variables_of_the_new_and_of_the_former_types(s):
    metrics = "query M($n: %s) { metric { getClusterMetricsAsDicts(nodes: $n, name: %s) { result { " \
        "dict { value } } } } }"
    anna = s.account()
    with GraphQL(s.http, ("root", "geheim")) as g:
        for type_ in "[ClusterNodeName!]", "[String]":
            own, = g.data(metrics % (type_, '["process_open_fds"]'), n=["self"])["metric"][
                "getClusterMetricsAsDicts"]
            assert own["result"][0]["dict"][0]["value"] > 0
        assert g.data("query B($b: Bool!) { checkAuth { authStatus @include(if: $b) } }", b=True) == {
            "checkAuth": {"authStatus": "AUTHORIZED"}}
        assert g.data('mutation { vcard { setVcard(user: "%s", vcard: {formattedName: "A"}) { '
                      'formattedName } } }' % anna.jid)["vcard"]["setVcard"] == {"formattedName": "A"}
        fields = g.data('{ __type(name: "GaugeMetric") { fields { name type { kind ofType { name } } } } }')
        assert {"name": "value", "type": {"kind": "NON_NULL", "ofType": {"name": "SafeInt"}}} in (
            fields["__type"]["fields"])


def test_non_null_fields_have_values(s, connect):
    anna, bert = s.account(), s.account()
    connect(anna, server=s, presence="")
    s.ctl("roster", "add", anna.jid, bert.jid)
    assert ask(s, anna, "roster", "listContacts { name groups ask subscription }") == [
        {"name": "", "groups": [], "ask": "NONE", "subscription": "NONE"}]
    session, = ask(s, anna, "session", "listSessions { node uptime }")
    assert session["node"] and session["uptime"] >= 0
    assert {"text": ""} in ask(s, None, "session", 'listUsersWithStatus(status: "available") { text }')


def test_a_failure_of_a_non_null_field_voids_its_category(s):
    with GraphQL(s.http, ("root", "geheim")) as g:
        _, answer = g.run('{ stat { domainStats(domain: "far.invalid") { onlineUsers } } '
                          'server { status { version } } }')
    assert answer["data"]["stat"] is None and answer["data"]["server"]["status"]["version"]
    assert [e["extensions"]["code"] for e in answer["errors"]] == ["domain_not_found"]

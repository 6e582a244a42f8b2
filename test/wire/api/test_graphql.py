"""MongooseIM's GraphQL API: who is let in, what is refused, and how (October 2021 edition).

What MongooseIM answers was recorded from version 6.8."""

import json
import urllib.parse

import mk
import pytest
from mk.graphql import PATH, GraphQL

pytestmark = mk.without("auth-token", why="one test asks for an operation whose plugin does not run")

ROOT = ("root", "geheim")
COUNT = '{ account { countUsers(domain: "%s") } }'


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "graphql": {}, "api-token": {}, "last": {}, "vcard": {}, "private": {}, "mam": {}, "muc-light": {},
        "inbox": {}, "adhoc": {}, "admin": {"domain_administrators": ["anna@" + mk.server.OTHER]}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.for_users = server.add_http(admin_user="root", admin_password="geheim", routes=["graphql-user"])
    server.start()
    server.ctl("account", "register", "anna@" + mk.server.OTHER, "pw")
    yield server
    server.close()


@pytest.fixture
def root(s):
    with GraphQL(s.http, ROOT) as g:
        yield g


def raw(g, *args, **headers):
    a = g.ask(*args, **headers)
    return a.status, json.loads(a.body) if a.body else None


def test_who_asks(s, root):
    assert root.run("{ checkAuth { authStatus authType } }") == (
        200, {"data": {"checkAuth": {"authStatus": "AUTHORIZED", "authType": "ADMIN"}}})
    with GraphQL(s.http) as guest:
        assert guest.run("{checkAuth{authStatus}}") == (
            200, {"data": {"checkAuth": {"authStatus": "UNAUTHORIZED"}}})
        status, answer = guest.run(COUNT % s.domain)
        assert status == 401 and answer == {"errors": [{
            "extensions": {"code": "no_permissions"}, "path": ["ROOT"],
            "message": "Operation ROOT was refused: it needs a login"}]}
        # A name changes nothing.
        assert guest.run("query Q " + COUNT % s.domain, name="Q")[0] == 401
        assert guest.run("{ checkAuth { authStatus } ...F } fragment F on AdminQuery " +
                         COUNT % s.domain)[0] == 401
    with GraphQL(s.http, ("root", "wrong")) as g:
        assert g.run("{checkAuth{authStatus}}") == (401, {"errors": [{
            "extensions": {"code": "wrong_credentials"},
            "message": "The password or token was not accepted"}]})
    a = s.account()
    for port in s.http, s.for_users:
        with GraphQL(port, (a.jid, a.password)) as g:
            assert g.data("{ checkAuth { username authStatus } }") == {
                "checkAuth": {"username": a.jid, "authStatus": "AUTHORIZED"}}
            assert g.error("{ account { countUsers } }") == (400, "unknown_field")
    with GraphQL(s.for_users, ROOT) as g:
        assert g.error("{ checkAuth { username } }") == (401, "wrong_credentials")


def test_requests(s, root):
    query = "{checkAuth{authStatus}}"
    good = {"data": {"checkAuth": {"authStatus": "AUTHORIZED"}}}
    assert raw(root, "POST", PATH, b"{") == (400, {"errors": [{
        "extensions": {"code": "invalid_json_body"}, "message": "The body must be a JSON object"}]})
    assert raw(root, "POST", PATH, {})[1]["errors"][0]["extensions"]["code"] == "no_query_supplied"
    assert raw(root, "GET", PATH)[1]["errors"][0]["extensions"]["code"] == "no_query_supplied"
    assert raw(root, "POST", PATH, b"x", Content_Type="text/plain")[0] == 415
    assert raw(root, "GET", PATH + "?query=" + urllib.parse.quote_plus(query)) == (200, good)
    more = urllib.parse.urlencode({
        "query": "query A { checkAuth { authStatus } } query B($d: DomainName!) { account { "
        "countUsers(domain: $d) } }",
        "operationName": "B", "variables": json.dumps({"d": s.domain})})
    assert raw(root, "GET", PATH + "?" + more)[0] == 200
    change = urllib.parse.quote_plus('mutation { account { removeUser(user: "a@b") { jid } } }')
    assert raw(root, "GET", PATH + "?query=" + change)[1]["errors"][0]["extensions"]["code"] == \
        "unsupported_operation"
    assert raw(root, "POST", PATH, {"query": query, "variables": None, "operationName": None}) == (200, good)
    assert raw(root, "POST", PATH, {"query": query, "variables": "{}"}) == (200, good)
    assert raw(root, "POST", PATH, {"query": query, "variables": "["})[0] == 400


@pytest.mark.parametrize("document,code,path", [
    ("{", "parser_error", []), ("{ a(b: 01) }", "scanner_error", []),
    ("{ foo }", "unknown_field", ["ROOT", "foo"]),
    ('{ account { checkUser(user: "@") { exist } } }', "input_coercion", ["ROOT", "account", "checkUser",
                                                                          "user"]),
    ("{ account { checkUser { exist } } }", "missing_non_null_param", ["ROOT", "account", "checkUser"]),
    ("query N { session { listSessions { status } } }", "unknown_field", ["N", "session", "listSessions",
                                                                          "status"]),
    ("subscription { stanza { subscribeForMessages(caller: \"a@b\") { stanza } } }",
        "unsupported_operation", []),
])
def test_bad_documents(root, document, code, path):
    status, answer = root.run(document)
    e = answer["errors"][0]
    assert (status, e["extensions"]["code"], e["path"]) == (400, code, path) and e["message"]


def test_errors_of_operations_are_no_errors_of_the_request(s, root):
    assert root.run(COUNT % "nope") == (200, {
        "errors": [{"path": ["account", "countUsers"], "message": "This server has no such domain",
                    "extensions": {"domain": "nope", "code": "domain_not_found"}}],
        "data": {"account": {"countUsers": None}}})
    document = ('{ account { here: countUsers(domain: "%s") countUsers(domain: "nope") } server { status '
                "{ statusCode } } }" % mk.server.OTHER)
    status, answer = root.run(document)
    assert status == 200 and answer["data"] == {
        "account": {"here": 1, "countUsers": None}, "server": {"status": {"statusCode": "RUNNING"}}}
    assert root.error("{ mnesia { systemInfo { __typename } } }") == (200, "deps_not_loaded")
    # No plugin of it runs.
    assert root.error('mutation { token { revokeToken(user: "a@%s") } }' % s.domain) == (200,
                                                                                         "deps_not_loaded")


def test_introspection(s):
    """What GraphiQL asks for, also before somebody logs in."""
    types = "kind name " + "ofType { kind name " * 7 + "}" * 7
    query = """query IntrospectionQuery { __schema { queryType { name } mutationType { name }
        subscriptionType { name } types { ...FullType } directives { name description locations
        args { ...InputValue } } } }
        fragment FullType on __Type { kind name description fields(includeDeprecated: true) { name description
            args { ...InputValue } type { ...TypeRef } isDeprecated deprecationReason }
            inputFields { ...InputValue } interfaces { ...TypeRef }
            enumValues(includeDeprecated: true) { name description isDeprecated deprecationReason }
            possibleTypes { ...TypeRef } }
        fragment InputValue on __InputValue { name description type { ...TypeRef } defaultValue }
        fragment TypeRef on __Type { %s }""" % types
    with GraphQL(s.http) as guest:
        schema = guest.data(query)["__schema"]
        a_type = guest.data('{ __type(name: "MUCRole") { enumValues { name } } no: __type(name: "x") { '
                            'name } }')
    assert a_type == {"__type": {"enumValues": [{"name": n} for n in ("VISITOR", "PARTICIPANT",
                                                                      "MODERATOR")]},
                      "no": None}
    named = {t["name"]: t for t in schema["types"]}
    assert schema["queryType"] == {"name": "AdminQuery"} and len(named) == len(schema["types"]) > 180
    assert {f["name"] for f in named["AdminQuery"]["fields"]} >= {"account", "muc_light", "stat", "checkAuth"}
    list_users = [f for f in named["AccountAdminQuery"]["fields"] if f["name"] == "listUsers"][0]
    assert [a["name"] for a in list_users["args"]] == ["domain", "limit", "index"]
    assert list_users["type"]["ofType"]["ofType"]["name"] == "String"
    assert {t["name"] for t in named["Image"]["possibleTypes"]} == {"ImageData", "External"}
    assert [a["defaultValue"] for f in named["MUCLightAdminQuery"]["fields"] if f["name"] == "listRooms"
            for a in f["args"]] == [None, None, None, "50"]


@pytest.mark.parametrize("who", ["administrator", "user"])
def test_everything_in_the_schema_has_a_description(s, root, who):
    query = """{ __schema { description directives { name description args { name description } }
        types { name description enumValues(includeDeprecated: true) { name description }
            inputFields { name description }
            fields(includeDeprecated: true) { name description args { name description } } } } }"""

    def walk(path, thing):
        yield path, thing["description"]
        for parts in thing.values():
            for part in parts if isinstance(parts, list) else []:
                yield from walk("%s.%s" % (path, part["name"]), part)

    account = s.account()
    with GraphQL(s.http, (account.jid, account.password)) as user:
        described = dict(walk("schema", (user if who == "user" else root).data(query)["__schema"]))
    assert "schema.MUC%sQuery.getRoomConfig.room" % ("User" if who == "user" else "Admin") in described
    assert [path for path, description in described.items() if not description] == []


def test_limits(s, root):
    many = " ".join('a%d: countUsers(domain: "%s")' % (k, s.domain) for k in range(60))
    assert root.error("{ account { %s } }" % many) == (400, "too_complex")
    deep = "{ __schema { types { " + "ofType { " * 30 + "name" + " }" * 33
    assert root.error(deep) == (400, "too_complex")
    wide = "{ %s }" % " ".join("a%d: __schema { types { fields { name args { name type { name } } type { "
                               "kind name "
                               "ofType { kind name ofType { name } } } } } }" % k for k in range(45))
    with GraphQL(s.http) as guest:
        assert guest.error(wide) == (400, "too_complex")

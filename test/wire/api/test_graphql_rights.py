"""Who may do what by GraphQL: each operation x each kind of caller (S-13), as the schema tells them."""

import urllib.parse

import mk
import pytest
from mk.graphql import PATH, GraphQL

OWN, FOREIGN = mk.server.OTHER, mk.server.DOMAIN
# Only for administrators of the whole server; all others are for those of a domain, too.
GLOBAL = """
domainsByHostType allDomains getMetrics getMetricsAsDicts getClusterMetricsAsDicts globalStats systemInfo
tableInfo status getLoglevel getCookie hostTypes globalInfo importUsers addDomain removeDomain
requestRemoveDomain enableDomain disableDomain deleteDomainPassword flushGlobalBin sendStanza setMaster
changeNodename backup restore dump dumpTable load installFallback joinCluster leaveCluster
removeFromCluster restart stop removeNode setLoglevel
""".split()
# The command is for the account itself.
COMMAND_REFUSES = {"requestToken"}
TYPE = "type { kind name ofType { kind name ofType { kind name ofType { kind name } } } }"
SCHEMA = """{ __schema { queryType { name } mutationType { name } types { kind name enumValues { name }
    inputFields { name %s } fields { name %s args { name %s } } } } }""" % (TYPE, TYPE, TYPE)


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": dict(
        {name: {} for name in ("graphql", "api-token", "last", "vcard", "private", "mam", "muc-light",
                               "adhoc",
                               "inbox", "auth-token")},
        graphql={"traffic": True}, admin={"domain_administrators": ["anna@" + OWN]})}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.for_users = server.add_http(routes=["graphql-user"])
    server.start()
    for jid in ("anna@" + OWN, "bob@" + OWN, "eve@" + FOREIGN):
        server.ctl("account", "register", jid, "pw")
    yield server
    server.close()


class Schema:
    """Documents for each operation, with addresses of a domain."""

    def __init__(self, port):
        with GraphQL(port) as guest:
            self.schema = guest.data(SCHEMA)["__schema"]
        self.types = {t["name"]: t for t in self.schema["types"]}

    def value(self, type_, name, domain):
        if type_["kind"] == "NON_NULL":
            return self.value(type_["ofType"], name, domain)
        if type_["kind"] == "LIST":
            return "[%s]" % self.value(type_["ofType"], name, domain)
        t = self.types[type_["name"]]
        if t["kind"] == "ENUM":
            return t["enumValues"][0]["name"]
        if t["kind"] == "INPUT_OBJECT":
            return "{%s}" % ", ".join("%s: %s" % (f["name"], self.value(f["type"], f["name"], domain))
                                      for f in t["inputFields"] if f["type"]["kind"] == "NON_NULL")
        at = "conference." + domain if name in ("room", "mucDomain") else domain
        known = {"JID": "ghost@" + at, "BareJID": "ghost@" + at, "FullJID": "ghost@%s/x" % at,
                 "DomainName": at,
                 "DateTime": "2025-01-02T03:04:05Z", "XmlElement": "<a xmlns='b'/>", "NodeName": "a@b"}
        if t["name"] in ("Int", "PosInt", "NonNegInt", "Boolean"):
            return "true" if t["name"] == "Boolean" else "1"
        return '"%s"' % known.get(t["name"], "x")

    def operations(self, domain):
        """(name, document)"""
        for kind in ("query", "mutation"):
            for group in self.types[self.schema[kind + "Type"]["name"]]["fields"]:
                if group["name"] == "checkAuth":
                    continue
                for f in self.types[group["type"]["name"]]["fields"]:
                    args = ", ".join("%s: %s" % (a["name"], self.value(a["type"], a["name"], domain))
                                     for a in f["args"])
                    inner = f["type"]
                    while inner.get("ofType"):
                        inner = inner["ofType"]
                    yield f["name"], "%s { %s { %s%s%s } }" % (
                        kind, group["name"], f["name"], "(%s)" % args if args else "",
                        " { __typename }" if inner["kind"] in ("OBJECT", "UNION") else "")


def code(answer):
    return answer[0], answer[1]["errors"][0]["extensions"]["code"] if "errors" in answer[1] else None


def test_administrators_of_a_domain(s):
    schema = Schema(s.http)
    with GraphQL(s.http, ("anna@" + OWN, "pw")) as anna:
        assert anna.data("{ checkAuth { domain authType } }")["checkAuth"] == {
            "domain": OWN, "authType": "DOMAIN_ADMIN"}
        seen = set()
        for name, document in schema.operations(FOREIGN):
            assert code(anna.run(document)) == (401, "no_permissions"), document
            seen.add(name)
        assert len(seen) > 100 and set(GLOBAL) <= seen
        for name, document in schema.operations(OWN):
            got = anna.run(document)
            if name in GLOBAL:
                assert code(got) == (401, "no_permissions"), document
            else:
                # What the schema allows, the command allows, too.
                refused = code(got)[1] == "not_allowed" and "administrators" in got[1]["errors"][0]["message"]
                assert got[0] == 200 and refused == (name in COMMAND_REFUSES), (document, got)


def test_nothing_is_done_if_one_field_is_refused(s):
    make = 'mutation { account { registerUser(domain: "%s", username: "%s", password: "x") { jid } %s } }'
    with GraphQL(s.http, ("anna@" + OWN, "pw")) as anna:
        other = 'other: registerUser(domain: "%s", username: "x", password: "x") { jid }' % FOREIGN
        assert anna.error(make % (OWN, "first", other)) == (401, "no_permissions")
        ask = '{ account { checkUser(user: "first@%s") { exist } } }' % OWN
        assert anna.data(ask)["account"]["checkUser"]["exist"] is False


def test_all_stanzas_are_for_administrators_of_the_server(s):
    watch = "subscription { stanza { subscribeForTraffic { stanza } } }"
    for who in ("anna@" + OWN, "pw"), ("bob@" + OWN, "pw"), None:
        with GraphQL(s.http, who) as g:
            status, answer = g("GET", PATH + "/sse?query=" + urllib.parse.quote(watch))
            assert status in (400, 401) and "errors" in answer, (who, status, answer)


def test_who_has_not_logged_in(s):
    for port in s.http, s.for_users:
        schema = Schema(port)
        with GraphQL(port) as guest:
            for _, document in schema.operations(OWN):
                assert code(guest.run(document)) == (401, "no_permissions"), document


def test_tokens(s):
    """A token does by this way no more than by others."""
    reads, few, user = (s.ctl_json("api-token", "create", "t", *more)[0] for more in (
        ["--read-only"], ["--commands", "session"], ["--user", "bob@" + OWN]))
    count = '{ account { countUsers(domain: "%s") } session { countSessions } }' % OWN
    change = 'mutation { account { banUser(user: "eve@%s", reason: "x") { jid } } }' % FOREIGN
    send = 'mutation { stanza { sendMessage(to: "eve@%s", body: "x") { id } } }' % FOREIGN

    def by(token):
        g = GraphQL(s.http)
        g.who = "Bearer " + token["token"]
        return g

    with by(reads) as g:
        assert g.data(count)["account"]["countUsers"] >= 2
        assert g.error(change) == (200, "not_allowed")
    with by(few) as g:
        status, answer = g.run(count)
        assert status == 200 and answer["data"]["account"]["countUsers"] is None
        assert answer["data"]["session"]["countSessions"] == 0
    with by(user) as g:
        assert g.data("{ checkAuth { username } }")["checkAuth"]["username"] == "bob@" + OWN
        assert g.data(send)["stanza"]["sendMessage"]["id"]
        # Its thief does not get the account.
        assert g.error('mutation { account { changePassword(newPassword: "z") } }') == (200, "not_allowed")

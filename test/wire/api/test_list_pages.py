"""A list is whole, or says that it is not and where it goes on."""

import base64

import pytest

import mk
from mk import child, children
from mk.api import Api, basic
from mk.graphql import GraphQL
from mk.light import Light
from mk.nodes import Nodes

ROOT = ("root", "geheim")
RSM = "http://jabber.org/protocol/rsm"
PUBSUB = "http://jabber.org/protocol/pubsub"
ITEMS = "http://jabber.org/protocol/disco#items"


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"search": {"matches": 2}}}}})
    server.http = server.add_http(admin_user=ROOT[0], admin_password=ROOT[1], trusted=["127.0.0.1"])
    server.start()
    yield server
    server.close()


def pages(server, command, key, limit, **args):
    """The values under key, page by page."""
    found = []
    while True:
        answer = server.command(command, limit=limit, **args)
        found.append([row[key] for row in answer.get("rows", [])])
        if not answer.get("more"):
            return found
        args["after"] = answer["next"]


def test_commands_give_all_rows_in_pages(s, connect):
    light = Light(s, s.account, connect)
    people = light.people(5)
    me = people[0]
    for k, c in enumerate(people):
        c.barrier()
        light.room(me)
        s.command("muc create", room="r%d@conference.%s" % (k, s.domain), owner=me.bare)
        me.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='spam%d.test'>"
              "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/></item></block>" % k)
        people[1].message(people[2].jid, "m%d" % k)
    mk.fence(people[1], people[2])
    here = {"domain": s.domain}
    for command, key, args in (
            ("account list", "jid", here), ("session list", "jid", here), ("presence list", "jid", here),
            ("domain list", "domain", {}), ("muc list", "room", here), ("muc-light list", "room", here),
            ("muc-light list", "room", {**here, "user": me.bare}), ("blocking reports", "about", here),
            ("mam messages", "id", {"address": people[1].bare})):
        whole, = pages(s, command, key, 1000, **args)
        assert len(whole) >= 2, command
        assert pages(s, command, key, len(whole), **args) == [whole], command
        for limit in (1, 2):
            parts = pages(s, command, key, limit, **args)
            assert all(0 < len(part) <= limit for part in parts), command
            assert sum(parts[::-1] if command == "mam messages" else parts, []) == whole, command

    first, second = sorted(c.jid for c in people)[:2]
    assert '--after "%s"' % first in s.ctl("session", "list", "--limit", 1).stderr
    assert s.ctl("session", "list").stderr == ""
    with Api(s.http, basic(*ROOT)) as api:
        page = api("GET", "/api/v1/sessions?limit=1")[1]
        assert (page["more"], page["next"]) == (True, first)
        assert api("POST", "/api/session/list", {"limit": 1, "after": first})[1]["next"] == second
        page = api("GET", "/api/v1/log?limit=1")[1]
        older = api("GET", "/api/v1/log?limit=1&after=" + page["next"])[1]
        assert page["more"] and older["items"][0]["number"] == page["items"][0]["number"] - 1
        first_lines = api("GET", "/api/v1/log?limit=2&after=3")[1]
        assert [x["number"] for x in first_lines.pop("items")] == [1, 2] and first_lines == {}
        assert api("GET", "/api/v1/log?after=x")[0] == 400
    assert sum(pages(s, "log show", "number", 3, after="9")[::-1], []) == list(range(1, 9))
    assert "--after" in s.ctl("log", "show", "--limit", 1).stderr


def test_pages_of_a_cluster_are_merged(connect):
    nodes = Nodes(2)
    try:
        nodes.start().agree()
        clients = [connect(n.account(), server=n) for n in nodes.servers * 3]
        for limit in (1, 2, 4):
            assert sum(pages(nodes[0], "session list", "jid", limit), []) == sorted(c.jid for c in clients)
    finally:
        nodes.close()


def test_graphql_reads_all_pages(s, connect):
    user = s.account(domain=mk.server.OTHER)
    service = "conference." + user.domain
    rooms = ["r%03d@%s" % (k, service) for k in range(105)]
    for room in rooms:
        s.command("muc create", room=room, owner=user.jid)
    for who, more in ((ROOT, ', from: "%s"' % user.jid), ((user.jid, user.password), "")):
        document = '{ muc { listRooms(mucDomain: "%s"%s) { rooms { jid } } } }' % (service, more)
        with GraphQL(s.http, who) as g:
            assert [r["jid"] for r in g.data(document)["muc"]["listRooms"]["rooms"]] == rooms, who


def test_a_search_says_that_there_are_more(s, connect):
    clients = [connect(s.account(), server=s) for _ in range(3)]
    for c in clients:
        c.iq("set", "<vCard xmlns='vcard-temp'><NICKNAME>Triplet</NICKNAME></vCard>")
    query = child(clients[0].iq("set", "<query xmlns='jabber:iq:search'><nick>Triplet</nick></query>",
                                to="vjud." + s.domain), "query")
    assert len(children(query, "item")) == 2 and child(child(query, "set"), "last") is not None


def test_items_of_pubsub(s, connect):
    c, service = connect(s.account(), server=s), "pubsub." + s.domain

    def ask(type_, request):
        return c.iq(type_, "<pubsub xmlns='%s'>%s</pubsub>" % (PUBSUB, request), to=service)

    def names(page):
        query = child(c.iq("get", "<query xmlns='%s' node='n'><set xmlns='%s'><max>2</max>%s</set></query>"
                           % (ITEMS, RSM, page), to=service), "query")
        return [item.get("name") for item in children(query, "item")]

    ask("set", "<create node='n'/>")
    for id_ in "abc":
        assert ask("set", "<publish node='n'><item id='%s'><x xmlns='urn:x'>%s</x></item></publish>" % (
            id_, "x" * 190000)).get("type") == "result"
    assert [names(page) for page in ("", "<after>b</after>", "<before/>")] == [["a", "b"], ["c"], ["b", "c"]]
    # Two of them fill an answer.
    answer = child(ask("get", "<items node='n' max_items='3'/>"), "pubsub")
    assert len(child(answer, "items")) == 2 and mk.text(child(answer, "set"), "count") == "3"
    by_id = ask("get", "<items node='n'><item id='a'/><item id='b'/><item id='c'/></items>")
    assert child(child(by_id, "error"), "resource-constraint") is not None


@pytest.mark.heavy
def test_more_accounts_than_one_query_gives(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {
        "admin": {"administrators": ["boss@" + mk.server.DOMAIN]}}}}}, start=False)
    port = s.add_http(admin_user=ROOT[0], admin_password=ROOT[1])
    boss = connect(s.start().account("boss"), server=s)
    keys = ("<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'>"
            "<iter-count>4096</iter-count><salt>c2FsdHNhbHQ=</salt><server-key>{0}</server-key>"
            "<stored-key>{0}</stored-key></scram-credentials>").format(base64.b64encode(bytes(20)).decode())
    with open(s.path("accounts.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'>%s</host></server-data>" % (
            s.domain, "".join("<user name='u%05d'>%s</user>" % (k, keys) for k in range(10100))))
    s.ctl("account", "import", s.path("accounts.xml"))
    assert [len(page) for page in pages(s, "account list", "jid", 20000, domain=s.domain)] == [10101]
    with GraphQL(port, ROOT) as g:
        assert len(g.data('{ account { listUsers(domain: "%s") } }' % s.domain)["account"]["listUsers"]) \
            == 10101
    answer = boss.iq("set", "<command xmlns='http://jabber.org/protocol/commands' node="
                     "'http://jabber.org/protocol/admin#get-registered-users-list'/>", to=s.domain)
    assert len(children(child(child(answer, "command"), "x"), "field")[-1]) == 10101

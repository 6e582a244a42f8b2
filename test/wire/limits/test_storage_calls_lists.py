"""A page of a list, one entry or a total does not read all that there is."""

import pytest

import mk
from mk.backends import metric
from mk.graphql import GraphQL
from mk.server import DOMAIN

ROOT = ("root", "geheim")


@pytest.fixture
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"graphql": {}}}}})
    server.http = server.add_http(admin_user=ROOT[0], admin_password=ROOT[1])
    server.start()
    with GraphQL(server.http, ROOT) as server.api:
        yield server
    server.close()


def load(s, hosts):
    with open(s.path("in.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'>%s</server-data>"
                % "".join("<host jid='%s'>%s</host>" % host for host in hosts.items()))
    s.ctl("account", "import", s.path("in.xml"))


def users(n):
    return "".join("<user name='u%04d'/>" % k for k in range(n))


def with_calls(s, step):
    before = metric(s, "storage_operations_total")
    return step(), metric(s, "storage_operations_total") - before


def test_the_accounts_of_many_domains_are_counted_together(s):
    sizes = {"d%d.test" % k: k % 3 for k in range(100)}
    sizes.update({"a.test": 32, "d1.test.x": 1, "d50.test": 700, "d50.test-x": 33, "z.test": 1100})
    for domain in sizes:
        s.command("domain add", domain=domain, type="people")
    load(s, {DOMAIN: users(1), **{domain: users(n) for domain, n in sizes.items() if n}})
    stats, calls = with_calls(s, lambda: s.api.data("{ stat { globalStats { registeredUsers } } }"))
    assert stats["stat"]["globalStats"]["registeredUsers"] == 1 + sum(sizes.values())
    assert calls <= 40


def test_pages_of_accounts(s):
    load(s, {DOMAIN: users(2050)})
    everybody = ["u%04d@%s" % (k, DOMAIN) for k in range(2050)]
    query = "query Q($d: DomainName!, $l: PosInt, $i: NonNegInt) { account { " \
        "listUsers(domain: $d, limit: $l, index: $i) } }"
    for index, limit in (0, 3), (1999, 3), (2000, 50), (2040, None), (2049, 5), (2050, 5), (9000, 5):
        assert s.api.data(query, d=DOMAIN, l=limit, i=index)["account"]["listUsers"] == (
            everybody[index:][:limit])
    assert s.ctl_json("account", "list", DOMAIN, "--skip", 2049) == [{"jid": everybody[-1]}]


def test_a_page_of_rooms(s):
    load(s, {DOMAIN: users(1) + "".join(
        "<room xmlns='urn:meerkat:portable:room' jid='r%04d@conference.%s'><x xmlns='jabber:x:data' "
        "type='submit'><field var='muc#roomconfig_persistentroom'><value>1</value></field></x></room>"
        % (k, DOMAIN) for k in range(700))})

    def page(fields):
        return s.api.data('{ muc { listRooms(mucDomain: "conference.%s", from: "u0000@%s", limit: 3, '
                          'index: 5) { first last %s } } }' % (DOMAIN, DOMAIN, fields))["muc"]["listRooms"]

    assert page("count") == {"first": "r0005", "last": "r0007", "count": 700}
    found, calls = with_calls(s, lambda: page("index"))
    assert found == {"first": "r0005", "last": "r0007", "index": 5}
    assert calls <= 10


def test_one_contact(s):
    load(s, {DOMAIN: "<user name='anna'><query xmlns='jabber:iq:roster'>%s</query></user>" % "".join(
        "<item jid='c%d@example.org' name='n%d'/>" % (k, k) for k in range(3))})
    anna = "anna@" + DOMAIN
    rows = s.ctl_json("roster", "list", anna, "--contact", "c1@example.org")
    assert [row["name"] for row in rows] == ["n1"]
    query = "query Q($u: JID!, $c: JID!) { roster { getContact(user: $u, contact: $c) { name } } }"
    found, calls = with_calls(s, lambda: s.api.data(query, u=anna, c="c2@example.org/phone"))
    assert found == {"roster": {"getContact": {"name": "n2"}}} and calls <= 3
    error, calls = with_calls(s, lambda: s.api.error(query, u=anna, c="c3@example.org"))
    assert error == (200, "contact_not_found") and calls <= 3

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

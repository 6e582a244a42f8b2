"""A request over HTTP or the control socket takes little memory, however much its user has stored."""

import http.client
import json
import socket

import pytest

import mk
from mk.api import Api, basic
from mk.graphql import GraphQL
from mk.inbox import until

ROOT = ("root", "geheim")
NOTES, SIZE = 40, 190000


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"http-api": {"accounts": True}}}}})
    server.http = server.add_http(admin_user=ROOT[0], admin_password=ROOT[1], trusted=["127.0.0.1"])
    server.start()
    server.user = server.account()
    c = server.client(server.user).login()
    for k in range(NOTES):
        c.message("nobody@" + server.domain, "%02d" % k + "x" * SIZE)
        c.barrier()
    c.kill()
    server.command("mam messages", address=server.user.jid, limit=1)
    yield server
    server.close()


class Peak:
    """How much the server's memory grows at most while the block runs."""

    def __init__(self, server, most):
        self.server, self.most = server, most

    def read(self):
        with open("/proc/%d/status" % self.server.pid) as f:
            return next(int(line.split()[1]) << 10 for line in f if line.startswith("VmHWM"))

    def __enter__(self):
        self.before = self.read()

    def __exit__(self, *exc):
        assert self.server.sanitized or self.read() - self.before < self.most


def fetch(s, method, path, body=None):
    """A large answer, which the harness's own client is slow to read."""
    c = http.client.HTTPConnection("127.0.0.1", s.http, timeout=60)
    try:
        c.request(method, path, body and json.dumps(body), {
            "Authorization": basic(s.user.jid, s.user.password), "Content-Type": "application/json"})
        return json.load(c.getresponse())
    finally:
        c.close()


def notes_in(rows):
    return sum(row["table"].startswith("archive") and len(json.dumps(row)) > SIZE for row in rows)


@pytest.mark.real_time("measures memory")
def test_an_export_is_sent_in_pieces(s):
    path = "/api/v1/accounts/%s/data" % s.user.jid
    # Each thread that has served an export keeps a page cache of the database.
    with Peak(s, 3 * (NOTES * SIZE + (4 << 20))):
        assert notes_in(fetch(s, "GET", path)["items"]) == NOTES
        assert notes_in(fetch(s, "POST", "/api/storage/export", {"jid": s.user.jid})["rows"]) == NOTES
        assert notes_in(s.command("storage export", jid=s.user.jid)["rows"]) == NOTES
        with Api(s.http, basic(s.user.jid, s.user.password)) as api:
            assert api.ask("HEAD", path).status == 200
            assert api("GET", "/api/v1/accounts/%s/usage" % s.user.jid)[0] == 200


def test_users_have_the_whole_domain_searched_only_so_often(s):
    user = s.account()
    path = "/api/v1/accounts/%s/data?services=true" % user.jid
    with Api(s.http, basic(user.jid, user.password)) as api:
        assert [api.ask("HEAD", path).status for _ in range(30)] == [200] * 30
        assert "too many exports" in str(api("GET", path))
    with Api(s.http, basic(*ROOT)) as api:
        assert api.ask("HEAD", path).status == 200


def test_unread_exports_are_limited_and_freed(s):
    path, who = "/api/v1/accounts/%s/data" % s.user.jid, basic(s.user.jid, s.user.password)

    def begin():
        api = Api(s.http, who)
        waiting.append(api)
        api.http.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        api.http.send("GET %s HTTP/1.1\r\nHost: meerkat.test\r\nAuthorization: %s\r\n\r\n" % (path, who))
        return int(api.http.line().split()[1])

    waiting = []
    try:
        assert 503 in [begin() for _ in range(5)][1:]
        with Api(s.http, basic(*ROOT)) as root:
            assert root.ask("HEAD", path).status == 200
    finally:
        for api in waiting:
            api.http.close()
    with Api(s.http, who) as api:
        until(lambda: api.ask("HEAD", path).status == 200)


def times(n):
    return "{ stanza { %s } }" % " ".join("a%d: getLastMessages { stanzas { stanza_id } }" % k
                                          for k in range(n))


def test_graphql_holds_the_rows_of_one_operation_at_a_time(s):
    """Three times the archive is more than max_answer."""
    with GraphQL(s.http, (s.user.jid, s.user.password)) as g:
        assert [len(a["stanzas"]) for a in g.data(times(3))["stanza"].values()] == [NOTES] * 3


@pytest.mark.real_time("measures memory")
@pytest.mark.heavy
def test_graphql_stops_reading(s):
    with GraphQL(s.http, (s.user.jid, s.user.password)) as g:
        whole = g.data("{ stanza { getLastMessages { stanzas { stanza } } } }")
        assert len(whole["stanza"]["getLastMessages"]["stanzas"]) == NOTES
        with Peak(s, 100 << 20):
            assert g.error(times(50)) == (400, "too_complex")


@pytest.mark.real_time("measures memory")
def test_graphql_refuses_what_multiplies(s):
    with GraphQL(s.http, (s.user.jid, s.user.password)) as g, Peak(s, 100 << 20):
        copies = " ".join("a%d: stanza" % k for k in range(45))
        assert g.error("{ stanza { getLastMessages { stanzas { %s } } } }" % copies) == (400, "too_complex")
        assert g.error("{ __schema { types { fields { %s: name } } } }" % ("a" * 500000)) == (
            400, "too_complex")
        assert g.error('mutation ($g: String!) { roster { addContact(contact: "a@b.test", groups: [%s]) } }'
                       % ("$g " * 1000), g="x" * 500000) == (400, "too_complex")

"""The plugin unified-push, with a client that acts as Conversations does, and an app's server."""

import base64
import contextlib
import hashlib
import json
import time

import pytest

import mk
from mk import child, name, nodes, push, to_str
from mk.backends import until
from mk.component import listen
from mk.http import Http

NS = "http://gultsch.de/xmpp/drafts/unified-push"
DOMAIN = mk.server.DOMAIN


def hashed(word):
    return base64.b64encode(hashlib.sha256(word.encode()).digest()).decode()


def config(**settings):
    return {"host_types": {"people": {"plugins": {"unified-push": settings}}}}


def with_http(server):
    server.http = server.add_http()
    return server


@pytest.fixture(scope="module")
def s():
    server = with_http(mk.Server(config(max_endpoints=3, max_messages=6, rate=10))).start()
    yield server
    server.close()


@pytest.fixture
def phone(s, connect):
    return connect(s.account(), "Conversations.1", server=s)


def ask(c, app="tusky", to=DOMAIN):
    return c.iq("set", "<register xmlns='%s' application='%s' instance='%s'/>" % (
        NS, hashed(app), hashed("first")), to=to)


def register(c, app="tusky"):
    """The path of the endpoint."""
    a = ask(c, app)
    assert a.get("type") == "result", to_str(a)
    origin, path = child(a, "registered", NS).get("endpoint").split(":5281")
    assert origin == "https://" + DOMAIN and child(a, "registered").get("expiration").endswith("Z")
    return path


def post(s, path, body=b"hello", **headers):
    with Http(s.http) as h:
        h.sock.sendall(("POST %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n%s\r\n" % (
            path, DOMAIN, len(body), "".join("%s: %s\r\n" % kv for kv in headers.items()))).encode() + body)
        return h.answer()


def take(c, condition=None, app="tusky"):
    """The body of the next message, which c answers."""
    iq = c.until(lambda e: name(e) == "iq" and child(e, "push", NS) is not None)
    assert (iq.get("from"), iq[0].get("application"), iq[0].get("instance")) == (
        DOMAIN, hashed(app), hashed("first"))
    c.send("<iq type='%s' id='%s' to='%s'>%s</iq>" % (
        "error" if condition else "result", iq.get("id"), DOMAIN,
        "<error type='cancel'><%s xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>" % condition
        if condition else ""))
    c.ping()
    return base64.b64decode(iq[0].text or "")


def come_back(s, connect, c):
    c = connect(c.account, c.resource, server=s)
    c.send("<presence to='%s'/>" % DOMAIN)
    return c


def waiting(s, c):
    return [r["count"] for r in s.ctl_json("account", "usage", c.bare)
            if (r["plugin"], r["quota"]) == ("unified-push", "messages")][0]


def test_a_message_reaches_the_phone(s, phone):
    path = register(phone)
    assert phone.account.user not in path and register(phone) == path != register(phone, "other")
    assert json.loads(Http(s.http).get(path).body) == {"unifiedpush": {"version": 1}}
    for body in bytes(range(256)) * 16, b"":
        a = post(s, path, body, TTL="9" * 30)
        assert (a.status, a["TTL"]) == (201, str(3 * 86400))
        assert a["Location"].startswith("https://%s:5281/unified-push/" % DOMAIN)
        assert take(phone) == body
    assert waiting(s, phone) == 0


def test_the_default_url_has_the_port_that_setup_gives_to_uploads(make_server, connect):
    s = make_server(config())
    c = connect(s.account(), server=s)
    for uploads, own, expected in (("https://@HOST@", {}, DOMAIN),
                                   ("https://@HOST@:8443", {}, DOMAIN + ":8443"),
                                   ("https://files.@HOST@", {}, DOMAIN + ":5281"),
                                   ("https://@HOST@/files", {}, DOMAIN + ":5281"),
                                   ("https://@HOST@", {"url": "https://@HOST@:5281"}, DOMAIN + ":5281")):
        s.config["host_types"]["people"]["plugins"].update({"upload": {"url": uploads}, "unified-push": own})
        s.write_config()
        s.command("reload")
        assert child(ask(c), "registered").get("endpoint").startswith("https://%s/unified-push/" % expected)


def test_messages_wait_for_their_phone(s, phone, connect):
    path = register(phone)
    phone.close()
    for body, headers in ((b"now or never", {"TTL": 0}), (b"old", {"Topic": "score"}), (b"first", {}),
                          (b"new", {"Topic": "score"}), (b"brief", {"TTL": 1})):
        assert post(s, path, body, **headers).status == 201
    time.sleep(1.1)
    laptop = connect(phone.account, "laptop", server=s)
    laptop.expect_nothing()
    c = come_back(s, connect, phone)
    assert [take(c, "service-unavailable"), take(c)] == [b"first", b"new"]
    c.close()
    c = come_back(s, connect, phone)
    assert take(c) == b"first"
    c.expect_nothing()


def test_a_renewal_moves_the_endpoint_to_the_new_resource(s, phone, connect):
    path = register(phone)
    again = connect(phone.account, "Conversations.2", server=s)
    assert register(again) == path
    post(s, path)
    assert take(again) == b"hello"


@pytest.mark.parametrize("is_waiting", [True, False])
def test_an_endpoint_follows_its_phone_to_a_new_resource(s, phone, connect, is_waiting):
    """Conversations sends presence to the domain at each login, but renews only on the last day."""
    path = register(phone)
    phone.close()
    if is_waiting:
        post(s, path)
    tablet, again = (connect(phone.account, r, server=s) for r in ("tablet", "Conversations.2"))
    for c in tablet, again:
        c.send("<presence to='%s'/>" % DOMAIN)
        if is_waiting:
            take(c, "item-not-found" if c is tablet else None)
        c.ping()
    if not is_waiting:
        post(s, path)
        assert take(tablet, "item-not-found") == take(again) == b"hello"
    assert post(s, path, b"moved").status == 201 and take(again) == b"moved" and waiting(s, again) == 0
    tablet.expect_nothing()


def test_a_phone_without_a_connection_is_woken(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"component": {
        "secret": "shared", "components": {push.SERVICE: {}}}}}}}, start=False)
    listen(with_http(s))
    s.start()
    phone, tablet = (connect(account, r, server=s) for account in [s.account()] for r in ("phone", "tablet"))
    with push.start_app(s) as app:
        path = register(phone)
        push.enable(tablet, "tablet")
        push.enable(phone, "phone")
        phone.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>")
        phone.until(lambda e: name(e) == "enabled")
        post(s, path, b"unacknowledged")
        phone.until(lambda e: child(e, "push", NS) is not None)
        app.has_nothing(tablet)
        phone.kill()
        assert push.node(app.published()) == "phone"
        post(s, path, b"detached")
        assert push.node(app.published()) == "phone"
        app.has_nothing(tablet)
        app.close()


@pytest.mark.parametrize("condition", ["item-not-found", "feature-not-implemented"])
def test_an_uninstalled_app_loses_its_endpoint(s, phone, condition):
    path = register(phone)
    post(s, path)
    take(phone, condition)
    assert post(s, path).status == 404 and waiting(s, phone) == 0
    assert register(phone) != path


def test_wrong_requests(s, phone):
    path = register(phone)
    changed = path[:-9] + ("A" if path[-9] != "A" else "B") + path[-8:]
    for wrong in (changed, path[:-40], path + "/x", "/unified-push/", "/unified-push/%s/" % DOMAIN,
                  path.replace(DOMAIN, mk.server.OTHER)):
        assert post(s, wrong).status == 404, wrong
    assert [post(s, path, TTL="-1").status, post(s, path, Topic="t" * 33).status,
            post(s, path, b"x" * 4097).status] == [400, 400, 413]
    assert child(child(ask(phone, to=mk.server.OTHER), "error"), "forbidden") is not None
    assert child(child(phone.iq("set", "<register xmlns='%s'/>" % NS, to=DOMAIN), "error"),
                 "bad-request") is not None


def test_limits(s, phone):
    paths = [register(phone, app) for app in "abc"]
    assert child(child(ask(phone, "d"), "error"), "resource-constraint") is not None
    assert register(phone, "a") == paths[0]
    phone.close()
    assert [post(s, paths[0]).status for _ in range(4)] == [201, 201, 201, 429]
    assert [post(s, paths[1]).status for _ in range(3)] + [post(s, paths[2]).status] == [201, 201, 201, 429]
    assert [post(s, paths[2], TTL=0).status for _ in range(10)] == [201] * 9 + [429]


def test_suspension_and_removal(s, phone):
    path = register(phone)
    post(s, path)
    s.ctl("account", "suspend", phone.bare)
    assert post(s, path).status == 503
    s.ctl("account", "unregister", phone.bare)
    s.account(phone.account.user)
    assert post(s, path).status == 404 and waiting(s, phone) == 0


def test_an_endpoint_expires(make_server, connect):
    s = with_http(make_server(config(lifetime="1s", max_endpoints=1), start=False)).start()
    c = connect(s.account(), server=s)
    path = register(c)
    time.sleep(1.1)
    assert post(s, path).status == 404
    register(c, "other")


def test_a_message_survives_a_crash_and_a_restore(make_server, connect, tmp_path):
    s, new = (with_http(make_server(start=False)).start() for _ in range(2))
    c = connect(s.account(), "phone", server=s)
    path = register(c)
    assert post(s, path, b"before").status == 201
    s.restart(hard=True)
    s.ctl("backup", tmp_path / "backup")
    new.ctl("restore", tmp_path / "backup")
    assert post(new, path, b"after").status == 201
    c = come_back(new, connect, c)
    assert [take(c), take(c)] == [b"before", b"after"]


def test_any_node_serves_an_endpoint(connect):
    cluster = nodes.Nodes(2, config(rate=2))
    for server in cluster:
        with_http(server)
    try:
        cluster.start()
        c = connect(cluster[0].account(), "phone", server=cluster[0])
        path = register(c)
        for server in cluster:
            assert post(server, path, server.name.encode()).status == 201
            assert take(c) == server.name.encode()
        assert waiting(cluster[1], c) == 0
        assert [post(server, path).status for server in cluster] == [429, 429]
    finally:
        cluster.close()


def test_a_password_reset_ends_an_endpoint_and_its_waiting_messages(s, connect):
    ann = s.account()
    old = register(connect(ann, "Conversations.1", server=s))
    s.ctl("account", "password", ann.jid, ann.password, "--keep-logins")
    assert post(s, old).status == 201
    s.ctl("account", "password", ann.jid, ann.password)
    assert post(s, old).status == 404
    phone = connect(ann, "Conversations.1", server=s)
    phone.send("<presence to='%s'/>" % DOMAIN)
    phone.expect_nothing()
    assert (post(s, register(phone)).status, post(s, old).status) == (201, 404)


def test_a_password_reset_ends_an_endpoint_on_all_nodes(connect):
    with contextlib.closing(nodes.Nodes(2, config())) as cluster:
        one, two = map(with_http, cluster.servers)
        cluster.start().agree()
        ann = one.account()
        url = register(connect(ann, server=one))
        assert [post(node, url).status for node in (one, two)] == [201, 201]
        one.ctl("account", "password", ann.jid, "another one")
        until(lambda: [post(node, url).status for node in (one, two)] == [404, 404], 30)

        # Older versions have stored no generation, but only the row in session_ended.
        run_sql = cluster.db.psql if nodes.KIND == "pgsql" else cluster.db.sql
        run_sql("DELETE FROM account_generation", schema=cluster.schema)
        two.restart()
        assert post(two, url).status == 404

"""Limits on logins hold for a whole cluster, and a node that may have missed changes refuses logins."""

import itertools
import os
import subprocess
import time

import pytest

from mk import database
from mk.api import Api, basic, code_of
from mk.client import TIMEOUT, AuthFailed
from mk.nodes import Nodes, until_sees

SECRET = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
PLUGINS = {"host_types": {"people": {"plugins": {"http-api": {}, "api-token": {}, "client-api": {}}}}}
ADDRESSES = itertools.count(100)
REFUSES = "may have missed changes to accounts"


def until(condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def status(server, who, port=None, **headers):
    with Api(port or server.http, who) as api:
        return api("GET", "/api/v1/status", **headers)[0]


def ready(server):
    with Api(server.http) as api:
        return api("GET", "/ready")


def login(connect, server, account):
    """Returns "ok", or the condition of the failure."""
    c = connect(server=server)
    c.account = account
    c.connect(server.port_plain)
    c.open()
    try:
        c.plain()
        return "ok"
    except AuthFailed as e:
        return e.condition
    finally:
        c.kill()


@pytest.fixture(scope="module")
def nodes():
    """Two nodes on a database of their own."""
    db = database.of(database.KIND)
    n = Nodes(2, PLUGINS, db=db)
    for s in n.servers:
        s.config["limits"]["wrong_passwords"] = 1
        s.config["host_types"]["people"]["plugins"]["register"] = {"per_account": 2, "per_address": 0}
        s.http = s.add_http(admin_user="root", admin_password="secret")
        s.with_code = s.add_http(admin_user="root", admin_password="secret", admin_code=SECRET)
    try:
        n.start().agree()
        yield n
    finally:
        n.close()
        db.close()


def heard(a, b):
    """Returns when b has handled what a counted before: a wrong password from a new address follows it."""
    address = "192.0.2.%d" % next(ADDRESSES)
    assert status(a, basic("root", "wrong"), X_Forwarded_For=address) == 401
    until(lambda: status(b, basic("root", "secret"), X_Forwarded_For=address) == 429)


def test_wrong_passwords_count_on_all_nodes(nodes):
    a, b = nodes.servers
    heard(a, b)
    heard(b, a)
    for s in a, b:
        assert status(s, basic("root", "secret"), X_Forwarded_For="192.0.2.1") == 200


def test_password_changes_count_on_all_nodes(nodes, connect):
    a, b = nodes.servers
    user = a.account()

    def change(server):
        for s in a, b:
            until(lambda: s.ctl("cluster", "where", "--open", user.jid, check=False).returncode != 0)
        c = connect(user, server=server)
        answer = c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username>"
                      "<password>%s</password></query>" % (user.user, user.password))
        c.close()
        return answer.get("type")
    assert [change(a), change(a)] == ["result", "result"]
    heard(a, b)
    assert change(b) == "error"


def test_a_code_is_accepted_by_one_node_only(nodes):
    a, b = nodes.servers
    code = code_of(SECRET, time.time())

    def ask(server, address):
        return status(server, basic("root", "secret"), server.with_code, Meerkat_Code=code,
                      X_Forwarded_For=address)
    assert ask(a, "192.0.2.2") == 200
    heard(a, b)
    a.ctl("session", "list")           # passes through every worker of both nodes
    assert ask(b, "192.0.2.3") == 401


def set_limit(server, limit):
    server.config["cluster"]["max_isolation"] = limit
    server.write_config()
    server.ctl("reload")


def test_a_node_without_peer_and_database_refuses_logins(nodes, connect):
    a, b = nodes.servers
    user, token = a.account(), "Bearer " + a.ctl_json("api-token", "create", "program")[0]["token"]
    stays = connect(a.account(), server=a)
    set_limit(a, "2s")
    until(lambda: login(connect, a, user) == "ok" and status(a, token) == 200)
    b.kill()                           # first: the log names only a node that is gone when refusals begin
    nodes.db.stop()
    try:
        until(lambda: REFUSES in ready(a)[1])
        assert ready(a)[0] == 503
        assert login(connect, a, user) == "temporary-auth-failure"
        assert status(a, token) == 503
        with Api(a.http, basic(user.jid, user.password)) as api:
            assert api("GET", "/api/messages")[0] == 503
        assert status(a, basic("root", "secret")) == 200
        assert "not ready: this node " + REFUSES in a.ctl("cluster", "status").stdout
        a.wait_log(REFUSES + ".*unreachable=b")
        a.ready_socket.settimeout(TIMEOUT)
        while REFUSES not in a.ready_socket.recv(4096).decode():
            pass
        stays.ping()
    finally:
        nodes.db.start()
    until(lambda: ready(a)[0] == 200 and login(connect, a, user) == "ok")
    a.wait_log("accepts logins again")
    b.start()
    nodes.meet()


@pytest.mark.heavy
@pytest.mark.parametrize("has_left", [False, True])
def test_a_node_that_misses_no_peer_needs_no_database(nodes, connect, has_left):
    a, b = nodes.servers
    user = a.account()
    set_limit(a, "1h")
    if has_left:
        b.stop()
        until_sees(a, b="left")
    a.ctl("domain", "refresh")
    assert login(connect, a, user) == "ok"
    set_limit(a, "10s")
    nodes.db.stop()
    try:
        end = time.monotonic() + 12
        while time.monotonic() < end:
            assert REFUSES not in ready(a)[1]
            time.sleep(0.2)
    finally:
        nodes.db.start()
    until(lambda: ready(a) == (200, "ready\n"))
    if has_left:
        b.start()
        nodes.meet()


@pytest.mark.heavy
def test_a_node_with_only_the_database_finds_changes_there(connect, make_server):
    """A node may crash before it has told of its last changes. Here they come from a single server that is
    forced onto the database."""
    n = Nodes(0)
    a, b = (n.add(changes=PLUGINS, max_isolation="2s") for _ in range(2))
    a.http = a.add_http()
    writer, forced = make_server({"storage": n.storage()}, start=False), None
    try:
        a.start()
        b.start()
        n.meet()
        changed, suspended = a.account(), a.account()
        token = a.ctl_json("api-token", "create", "program")[0]
        until(lambda: login(connect, a, changed) == "ok" and status(a, "Bearer " + token["token"]) == 200)
        until(lambda: login(connect, a, suspended) == "ok")
        writer.write_config()
        forced = subprocess.Popen([os.path.join(writer.build, "meerkatd"), "--force", "-c",
                                   writer.path("meerkat.yml")], stderr=subprocess.DEVNULL)
        until(lambda: writer.ctl("account", "password", changed.jid, "another", check=False).returncode == 0)
        writer.ctl("account", "suspend", suspended.jid)
        writer.ctl("api-token", "revoke", token["id"])
        b.kill()
        until(lambda: login(connect, a, changed) == "not-authorized")
        until(lambda: login(connect, a, suspended) == "account-disabled")
        until(lambda: status(a, "Bearer " + token["token"]) == 401)
    finally:
        if forced is not None:
            forced.terminate()
            forced.wait(TIMEOUT)
        n.close()

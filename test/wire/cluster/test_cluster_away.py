"""A node that stood still accepts, when it is back, nothing that the others have ended meanwhile."""

import pytest

from mk import certs
from mk.api import Api
from mk.client import AuthFailed
from mk.nodes import Nodes
from support.certificates import append, named


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(2, {"host_types": {"people": {"plugins": {
        "http-api": {}, "api-token": {}, "certificates": {}}}}})
    for s in n.servers:
        s.config["listeners"][0]["client_certificates"] = True
        s.http = s.add_http()
    n.start()
    n.agree()
    yield n
    n.close()


@pytest.mark.parametrize("others_restart", [False, True])
def test_what_was_ended_while_a_node_stood_still(nodes, connect, others_restart, tmp_path):
    """Also if nobody who did it remembers it."""
    def login(account, server=nodes[1]):
        c = connect(server=server, domain=account.domain)
        c.account = account
        c.connect(server.port_plain)
        c.open()
        c.plain()
        c.bind()
        return c

    def login_by_certificate(account, folder):
        c = connect(server=nodes[1])
        c.certificate = folder
        c.start()
        c.auth("EXTERNAL", account.jid.encode())
        c.sasl_result()
        c.bind()
        return c

    def logs_in(how, *args):
        try:
            how(*args)
        except AuthFailed:
            return False
        return True

    def may_ask():
        with Api(nodes[1].http, "Bearer " + token["token"]) as api:
            return api("GET", "/api/v1/status")[0] != 401

    here, away = nodes.servers
    domain = "%s.test" % ("later" if others_restart else "again")
    here.ctl("domain", "add", domain, "people")
    removed, kicked, suspended, changed, stays = (here.account() for _ in range(5))
    clients = [login(a) for a in (removed, kicked, suspended, changed, stays)]
    of_domain = login(here.account(domain=domain))
    owner, phone = here.account(), certs.make(str(tmp_path / "phone"), "phone")
    assert append(connect(owner, server=away), "phone", phone).get("type") == "result"
    by_certificate = login_by_certificate(owner, phone)
    token = here.ctl_json("api-token", "create", "program")[0]
    assert may_ask()
    with nodes.lost(away):
        here.ctl("account", "unregister", removed.jid)
        here.ctl("session", "kick", kicked.jid)
        here.ctl("account", "suspend", suspended.jid)
        here.ctl("account", "password", changed.jid, "another")
        here.ctl("api-token", "revoke", token["id"])
        here.ctl("domain", "disable", domain)
        here.ctl("domain", "enable", domain)
        assert named(connect(owner, server=here), "revoke", "phone").get("type") == "result"
        if others_restart:
            here.restart()
    for c in *clients, of_domain, by_certificate:
        c.expect_closed()
    assert [logs_in(login, a) for a in (removed, suspended, changed)] == [False] * 3
    assert not logs_in(login_by_certificate, owner, phone)
    assert not may_ask()
    # Clients that log in again are not sent away for what happened before.
    back = [login(a) for a in (kicked, stays, of_domain.account)]
    away.ctl("domain", "refresh")
    for c in back:
        c.ping()

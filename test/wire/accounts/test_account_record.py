"""The record of an account (meerkat/account.h): an ending also holds for whoever missed its event."""

import base64
import contextlib

import pytest

import mk
from mk.api import Api, basic
from mk.backends import until
from mk.nodes import Nodes
from mk.scram import Scram, b64
from model import Story
from model.credential_kinds import KINDS, REVOCABLE, scram_credentials

DOMAIN = mk.server.DOMAIN
ENDINGS = {"reset": [("reset_password", "ann", "command")],
           "keep-logins": [("reset_password", "ann", "keep-logins")],
           "own change": [("change_password", "ann/phone")],
           "import": [("reset_password", "ann", "import")],
           "import of keys": [("reset_password", "ann", "import-keys")],
           "removal": [("remove", "ann"), ("register", "ann")]}


@pytest.mark.parametrize("ending", ENDINGS)
def test_credentials_end_while_their_plugins_are_off(ending):
    """The model tries each credential whenever something has changed for it."""
    plugins = [KINDS[kind].plugin for kind in REVOCABLE if KINDS[kind].plugin] + ["push"]
    with Story() as s:
        s.login("ann/phone")
        s.issue("ann/phone", *REVOCABLE)
        s.enable_push("ann/phone")
        for plugin in plugins:
            s.stop_plugin(plugin, "command")
        for step, *args in ENDINGS[ending]:
            getattr(s, step)(*args)
        for plugin in plugins:
            s.start_plugin(plugin)
        s.kill()
        s.login("bob/phone")
        s.chat("bob/phone", "ann", "settle")
        s.login("ann/phone")
        s.issue("ann/phone", *REVOCABLE)


def test_an_erasure_lifts_no_suspension():
    with Story() as s:
        s.suspend("cat")
        s.erase("cat")
        s.kill()
        s.reset_password("cat", "command")


def test_an_open_exchange_does_not_outlast_a_reset(server, account, connect):
    ann, thief = account(), connect().start()
    exchange = Scram("SCRAM-SHA-256", ann.user, ann.password)
    thief.auth("SCRAM-SHA-256", exchange.first())
    proof = exchange.final(base64.b64decode(thief.expect("challenge", mk.NS.SASL).text))
    server.ctl("account", "password", ann.jid, "another one")
    thief.send(mk.element("response", mk.NS.SASL, b64(proof)))
    assert mk.name(thief.recv()) == "failure"


@pytest.mark.parametrize("as_keys", [False, True])
def test_an_import_of_the_same_password_ends_nothing(make_server, connect, tmp_path, as_keys):
    server = make_server()
    ann, path = server.account(), tmp_path / "import.xml"
    user = (mk.element("user", None, scram_credentials(ann.password)) if as_keys
            else mk.element("user", password=ann.password)).replace("<user", "<user name='%s'" % ann.user)
    path.write_text(mk.element("server-data", "urn:xmpp:pie:0", mk.element("host", None, user, jid=DOMAIN)))
    server.ctl("account", "import", path, "--update")
    client = connect(ann, server=server, mechanism="SCRAM-SHA-256")
    server.ctl("api-token", "create", "script", "--user", ann.jid)
    server.ctl("account", "import", path, "--update")
    assert client.roster() == {} and len(server.ctl_json("api-token", "list", "--user", ann.jid)) == 1


# ---- administrators -----------------------------------------------------------

def with_administrators(*jids):
    return {"host_types": {"people": {"plugins": {
        "admin": {"administrators": list(jids)}, "http-api": {"accounts": True}}}}}


def status(server, who, command, **args):
    with Api(server.http, who) as api:
        return api("POST", "/api/" + command.replace(" ", "/"), args)[0]


def new_token(server):
    return "Bearer " + server.ctl_json("api-token", "create", "script")[0]["token"]


def test_a_token_takes_no_administrator_whose_rights_are_off(make_server):
    configured, granted, user = ("%s@tenant.example" % name for name in ("ops", "boss", "ann"))
    s = make_server(with_administrators(configured), start=False)
    s.http = s.add_http()
    s.start().ctl("domain", "add", "tenant.example", "people")
    for jid in configured, granted, user:
        s.ctl("account", "register", jid, "password")
    s.ctl("admin", "grant", granted)
    token = new_token(s)

    def attempts():
        return {status(s, token, command, jid=jid, **args) for jid in (configured, granted)
                for command, args in (("account password", {"password": "mine"}), ("storage erase", {}),
                                      ("account unregister", {}))}

    s.ctl("domain", "disable", "tenant.example")
    assert attempts() == {403}
    s.ctl("domain", "enable", "tenant.example")
    s.ctl("plugin", "stop", "admin")
    assert attempts() == {403}
    del s.config["host_types"]["people"]["plugins"]["admin"]
    s.restart()
    assert attempts() == {403}
    assert status(s, token, "account password", jid=user, password="another") == 200
    assert status(s, basic(configured, "password"), "status") in (401, 403)


def test_decisions_about_an_administrator(make_server):
    s = make_server(with_administrators(), start=False)
    s.http = s.add_http()
    ops, tenant = s.start().account(), basic("admin@" + DOMAIN, "of the tenant")
    login = basic(ops.jid, ops.password)
    s.ctl("admin", "grant", ops.jid)
    assert status(s, login, "admin password", domain=DOMAIN, password="of the tenant") == 200
    s.ctl("admin", "code", ops.jid)
    s.ctl("storage", "erase", ops.jid)
    s.restart()
    assert [row["jid"] for row in s.ctl_json("admin", "grants")] == [ops.jid]
    assert status(s, login, "status") == 401, "the second factor is gone"
    assert status(s, tenant, "account list", domain=DOMAIN) == 200

    s.ctl("plugin", "stop", "admin")
    s.ctl("account", "password", ops.jid, "after a theft")
    s.ctl("plugin", "start", "admin")
    assert status(s, tenant, "account list", domain=DOMAIN) in (401, 503)
    assert status(s, tenant, "account list", domain=DOMAIN) == 401


def test_a_node_without_the_plugin_admin_protects_a_new_administrator():
    with contextlib.closing(Nodes(2)) as cluster:
        one, two = cluster.servers
        two.http = two.add_http()
        cluster.start().agree()
        two.ctl("plugin", "stop", "admin")
        ops, token = one.account(), new_token(one)
        assert status(two, token, "storage erase", jid=ops.jid) == 200
        one.ctl("admin", "grant", ops.jid)
        until(lambda: status(two, token, "storage erase", jid=ops.jid) == 403, 30)

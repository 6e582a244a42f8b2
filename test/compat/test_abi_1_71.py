"""A plugin built with the headers of interface 1.71 loads and does what it did."""

import contextlib
import os

import pytest

import mk
from mk.server import BUILD, DOMAIN
from support.device_passwords import attempt
from support.releases import needs_old_plugins

ACCOUNT, UNUSED = 1, 6                 # of enum mk_address_state

pytestmark = [pytest.mark.simulated, needs_old_plugins]


@pytest.fixture(scope="module")
def server():
    s = mk.Server({"host_types": {"people": {"plugins": {"old-door": {"denied": "mallory"}}}}})
    s.config["server"]["plugin_dirs"].append(os.path.join(BUILD, "modules-test"))
    with contextlib.closing(s):
        yield s.start()


def show(server, jid):
    return server.ctl_json("old-door", "show", jid)[0]


def test_an_account_guard(server):
    assert [attempt(server, server.account(user)) for user in ("alice", "mallory")] == [
        "ok", "account-disabled"]


def test_the_class_of_a_message(server, connect):
    c = connect(server.account())
    c.send("<message to='%s' type='chat'><move xmlns='urn:example:game'/></message>" % c.jid)
    assert mk.name(mk.child(c.until(lambda e: mk.name(e) == "message"), "error")[0]) == "not-acceptable"
    c.message(c.jid, "hello")
    assert c.until(lambda e: mk.name(e) == "message").get("type") == "chat"


def test_the_state_and_the_record_of_an_address(server):
    bob = server.account()
    assert [show(server, jid)["state"] for jid in (bob.jid, "nobody@" + DOMAIN)] == [ACCOUNT, UNUSED]
    before = show(server, bob.jid)["clients"]
    server.ctl("account", "password", bob.jid, "another one")
    assert show(server, bob.jid)["clients"] > before


def test_a_setting_that_deletes_is_lowered_late(server):
    server.config["host_types"]["people"]["plugins"]["old-door"]["keep"] = 5
    server.write_config()
    server.ctl("reload")
    assert show(server, "nobody@" + DOMAIN)["keep"] == 100
    server.ctl("retention", "apply")
    assert show(server, "nobody@" + DOMAIN)["keep"] == 5

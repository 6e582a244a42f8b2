"""Plugins built with the headers of interface 1.67 load and do what they did. Their sources are in
abi/1.67/."""

import contextlib
import json
import os

import pytest

import mk
from mk import NS, child, text
from mk.dqlite import eventually
from support.releases import needs_old_plugins

pytestmark = needs_old_plugins

MEMOS = "urn:test:memos"


def server_with(plugin, **settings):
    server = mk.Server({"host_types": {"people": {"plugins": {plugin: settings}}}})
    server.config["server"]["plugin_dirs"].append(os.path.join(mk.server.BUILD, "modules-test"))
    return contextlib.closing(server)


@pytest.fixture(scope="module")
def old():
    with server_with("old-memos") as server:
        yield server.start()


def last(client):
    return child(client.iq("get", "<last xmlns='%s'/>" % MEMOS), "last").get("text")


def test_a_table_a_quota_and_the_hook_for_new_accounts(old, online):
    (a,) = online(old, 1)
    stored, refused = (a.iq("set", "<memo xmlns='%s'>buy %s</memo>" % (MEMOS, x)) for x in ("tea", "jam"))
    assert stored.get("type") == "result"
    assert child(child(refused, "error"), "policy-violation", NS.STANZAS) is not None
    rows = old.ctl("storage", "export", a.bare).stdout
    assert "the first memo" in rows and "buy tea" in rows and "buy jam" not in rows
    assert "a memo of somebody else" in old.ctl("storage", "addresses").stdout


def test_a_cache_of_accepted_messages_forgets_a_removed_account(old, online, connect):
    a, b = online(old, 2)
    a.message(b.jid, "hello")
    b.expect("message")
    assert (last(a), last(b)) == (None, "hello")
    old.ctl("account", "unregister", b.bare)
    next_owner = connect(old.account(b.account.user), server=old)
    eventually(lambda: last(next_owner) is None, 30)


def test_a_command_a_requirement_and_a_health_check(old):
    assert old.ctl_json("old-memos", "limit") == [{"memos": 2}]
    assert "memos are not traced" in old.log()
    assert "only 2 memos fit" in old.ctl("check", "--local", check=False).stdout


def test_the_http_client(online, web_service):
    with server_with("old-moderate", url=web_service.url) as server:
        a, b = online(server.start(), 2)
        a.message(b.jid, "Lunch?")
        assert text(b.expect("message"), "body") == "Lunch?"
        assert json.loads(web_service.requests[0].body) == {"from": a.bare, "to": b.bare, "text": "Lunch?"}
        web_service.answer(403)
        a.message(b.jid, "Buy now!")
        assert child(child(a.expect("message"), "error"), "policy-violation") is not None

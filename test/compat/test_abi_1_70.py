"""A plugin built with the headers of interface 1.70 loads and does what it did."""

import contextlib
import os
import time

import pytest

import mk
from mk.server import BUILD, DOMAIN, OTHER
from support.device_passwords import attempt
from support.releases import needs_old_plugins

NS = "urn:example:clips"
BODY = "<body xmlns='jabber:client'>milk</body>"

pytestmark = [pytest.mark.simulated, needs_old_plugins]


@pytest.fixture(scope="module")
def server():
    s = mk.Server({"host_types": {"people": {"plugins": {"old-clips": {"domain": DOMAIN.upper()}}}}})
    s.config["server"]["plugin_dirs"].append(os.path.join(BUILD, "modules-test"))
    with contextlib.closing(s):
        yield s.start()


def save(c, content=BODY):
    error = mk.child(c.iq("set", "<clip xmlns='%s'>%s</clip>" % (NS, content)), "error")
    return "ok" if error is None else mk.name(error[0])


def count(c):
    answer = c.iq("get", mk.element("count", NS))[0]
    return int(answer.get("clips")), "cached" if answer.get("cached") == "1" else "read"


def test_kinds_of_content_and_the_spelling_of_a_setting(server, connect):
    c = connect(server.account())
    assert save(c) == save(c, "<x xmlns='jabber:x:oob'><url>https://meerkat.test/a</url></x>") == "ok"
    assert save(c, "<received xmlns='urn:xmpp:receipts' id='1'/>") == "not-acceptable"
    assert save(connect(server.account(domain=OTHER))) == "not-allowed"


def test_a_cursor_a_cache_that_follows_its_table_and_a_purge(server, connect):
    alice, bob = connect(server.account()), connect(server.account())
    assert [count(alice), count(alice)] == [(0, "read"), (0, "cached")]
    assert {save(c) for c in [bob] + 7 * [alice]} == {"ok"}
    assert count(alice) == (7, "read")
    assert server.ctl_json("mam", "purge", alice.bare, "1")[0]["copies"] == 0
    assert server.ctl_json("mam", "purge", alice.bare, "0", "--dry-run")[0]["copies"] == 7
    assert server.ctl_json("mam", "purge", alice.bare, "0")[0]["copies"] == 7
    assert [count(alice), count(bob)] == [(0, "read"), (1, "read")]


def test_a_further_password_in_a_table_cache(server, connect):
    alice = server.account()

    def new_kiosk():
        row, = server.request("old-clips kiosk", user=alice.jid)["rows"]
        return mk.Account(alice.user, alice.domain, row["password"])

    first = new_kiosk()
    server.ctl("plugin", "reload", "old-clips")
    c = connect(first)
    assert save(c) == "forbidden"
    second = new_kiosk()
    c.expect_stream_error("not-authorized")
    assert [attempt(server, a) for a in (first, second, alice)] == ["not-authorized", "ok", "ok"]


def test_an_accounts_age_by_the_retention_clock(server):
    alice = server.account()
    time.sleep(3)
    assert 2 <= server.ctl_json("old-clips", "age", alice.jid)[0]["seconds"] < 60

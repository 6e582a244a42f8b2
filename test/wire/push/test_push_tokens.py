"""A device's token belongs to the account that has last registered it by the chat commands."""

import contextlib
import sqlite3
import time
from collections.abc import Iterator
from typing import Any

import pytest

from mk import component, push
from support.chat import App, changes, listen

EXCLUSIVE = "<exclusive xmlns='urn:meerkat:push:0'/>"
FORM = ("<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>%s</value></field>"
        "<field var='device_id'><value>one</value></field></x>" % push.OPTIONS)


@pytest.fixture
def s(make_server: Any) -> Iterator[Any]:
    server = listen(make_server(changes(
        component={"secret": "shared", "components": {push.SERVICE: {}}}, push={"max_devices": 2}),
        start=False))
    component.listen(server)
    with contextlib.closing(push.start_app(server.start())) as server.service:
        yield server


def register(app: App, node: str, token: str | None, **more: bool) -> None:
    app.ok("POST", "/push", {"service": push.SERVICE, "node": node,
                             "options": {"device_id": token} if token else {}, **more})


def nodes(app: App) -> set[str]:
    return {row["node"] for row in app.ok("GET", "/push")["items"] if row["service"] == push.SERVICE}


def test_the_next_user_of_a_phone_gets_no_texts_of_the_first(s: Any) -> None:
    alice, bob, carol = App(s), App(s), App(s)
    register(alice, "hers", "one")
    carol.send(alice, "before")
    assert push.node(s.service.published()) == "hers"
    register(bob, "his", "one")
    alice.entry(carol, carol.send(alice, "after"))
    carol.send(bob, "hello")
    assert push.node(s.service.published()) == "his"
    register(alice, "hers", "one")
    assert (nodes(alice), nodes(bob)) == ({"hers"}, set())


def test_only_that_token_of_that_domain_is_taken(s: Any) -> None:
    alice, bob, carol, far = App(s), App(s), App(s), App(s, s.account(domain=s.other))
    for app, node, token in [(alice, "phone", "one"), (alice, "tablet", "two"), (carol, "phone", None),
                             (far, "phone", "one"), (bob, "tablet", None), (bob, "phone", "one")]:
        register(app, node, token)
    assert [nodes(app) for app in (alice, carol, far, bob)] == [
        {"tablet"}, {"phone"}, {"phone"}, {"phone", "tablet"}]


def test_the_endpoint_of_a_browser_is_taken(s: Any) -> None:
    alice, bob = App(s), App(s)
    for app in alice, bob:
        app.ok("POST", "/push", {"service": push.SERVICE, "node": "browser",
                                 "options": {"endpoint": "https://push.example/1"}})
    assert (nodes(alice), nodes(bob)) == (set(), {"browser"})


def test_a_token_that_was_replaced_takes_nothing_along(s: Any) -> None:
    alice, bob = App(s), App(s)
    register(alice, "phone", "one")
    register(alice, "phone", "two")
    register(bob, "phone", "one")
    assert nodes(alice) == {"phone"}


def test_shared_and_xmpp_registrations_take_nothing_unless_they_ask(s: Any, connect: Any) -> None:
    alice, bob, carol, dave = apps = [App(s) for _ in range(4)]
    register(alice, "n", "one")
    register(bob, "n", "one", shared=True)
    push.enable(connect(carol.account, server=s), inner=FORM)
    assert [nodes(app) for app in apps] == [{"n"}, {"n"}, {"n"}, set()]
    push.enable(connect(dave.account, server=s), inner=FORM + EXCLUSIVE)
    assert [nodes(app) for app in apps] == [set(), set(), set(), {"n"}]


def test_old_tokens_are_forgotten(s: Any) -> None:
    alice = App(s)
    for k in range(10):
        register(alice, "n%d" % k, "token%d" % k)
    rows = s.command("storage export", jid=alice.jid)["rows"]
    assert sum(row["table"] == "push_token" for row in rows) == 3


@pytest.mark.simulated(only=True)
def test_a_token_that_an_older_release_has_stored_is_taken(make_server: Any) -> None:
    s = listen(make_server(changes(), start=False)).start()
    alice, bob = App(s), App(s)
    register(alice, "phone", "one")
    register(alice, "tablet", "two")
    s.stop()
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db, db:
        assert db.execute("DELETE FROM push_token").rowcount == 2
    s.start()
    time.sleep(70)
    register(bob, "phone", "one")
    assert nodes(alice) == {"tablet"}

"""Run with `make check`."""

import json

from mk import child, text


def test_the_web_service_refuses_a_message(start_plugin, online, web_service):
    web_service.answer(403)
    alice, bob = online(start_plugin("moderate", url=web_service.url), 2)
    alice.message(bob.jid, "Buy now!")
    assert child(child(alice.expect("message"), "error"), "policy-violation") is not None


def test_an_accepted_message_arrives(start_plugin, online, web_service):
    alice, bob = online(start_plugin("moderate", url=web_service.url), 2)
    alice.message(bob.jid, "Lunch?")
    assert text(bob.expect("message"), "body") == "Lunch?"
    assert json.loads(web_service.requests[0].body) == {"from": alice.bare, "to": bob.bare, "text": "Lunch?"}


def test_the_sender_learns_that_the_service_is_silent(start_plugin, online, web_service):
    web_service.answer(None)
    alice, bob = online(start_plugin("moderate", url=web_service.url, timeout="200ms"), 2)
    alice.message(bob.jid, "Lunch?")
    assert child(child(alice.expect("message"), "error"), "resource-constraint") is not None
    bob.expect_nothing()

"""Run with `make check`."""

import pytest

from mk import child, text

CARD = "4111 1111 1111 1111"


def is_refused(client):
    return child(child(client.expect("message"), "error"), "policy-violation") is not None


def test_a_card_number_is_refused_and_reported(start_plugin, online, web_service):
    alice, bob = online(start_plugin("card-numbers", report_url=web_service.url), 2)
    alice.message(bob.jid, f"Take {CARD}, please.")
    assert is_refused(alice)
    bob.expect_nothing()
    web_service.wait(len, "requests")
    assert web_service.requests[0].body == alice.bare.encode()


def test_other_numbers_arrive(start_plugin, online):
    alice, bob = online(start_plugin("card-numbers"), 2)
    for words in "Order 4111 1111 1111 1112", "Call 555-0100":
        alice.message(bob.jid, words)
        assert text(bob.expect("message"), "body") == words


@pytest.mark.parametrize("command", ["plugin reload card-numbers", "upgrade"])
def test_it_works_after_a_reload_and_an_upgrade(start_plugin, online, command):
    server = start_plugin("card-numbers")
    alice, bob = online(server, 2)
    server.ctl(*command.split())
    alice.message(bob.jid, CARD)
    assert is_refused(alice)

"""Run with `make check`."""

import pytest

from mk import text


@pytest.fixture
def shop(start_plugin):
    server = start_plugin("auto-reply", accounts=["help@meerkat.test"], text="We open at nine.")
    server.account("help")
    return server


def test_each_sender_gets_one_answer(shop, online):
    for customer in online(shop, 2):
        customer.message("help@meerkat.test", "Hello?")
        answer = customer.expect("message")
        assert (answer.get("from"), text(answer, "body")) == ("help@meerkat.test", "We open at nine.")
        customer.message("help@meerkat.test", "Anybody?")
        customer.settle("help@meerkat.test")
        customer.expect_nothing()


def test_other_accounts_do_not_answer(shop, online):
    alice, bob = online(shop, 2)
    alice.message(bob.jid, "Lunch?")
    assert text(bob.expect("message"), "body") == "Lunch?"
    alice.expect_nothing()


@pytest.mark.parametrize("command", ["plugin reload auto-reply", "upgrade"])
def test_it_works_after_a_reload_and_an_upgrade(shop, online, command):
    customer, = online(shop, 1)
    shop.ctl(*command.split())
    customer.message("help@meerkat.test", "Hello?")
    assert text(customer.expect("message"), "body") == "We open at nine."

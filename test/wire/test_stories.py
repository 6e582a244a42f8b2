"""Faults that the model-based test has found (test/model/README.md), each as a short story."""

from model import Story


def test_a_blocked_contact_that_is_removed_loses_its_subscriptions():
    """Otherwise the next owner of the name would get the user's presence after an unblock."""
    with Story() as s:
        s.login("ann/phone")
        s.login("bob/phone")
        s.befriend("ann/phone", "bob/phone")
        s.block("ann/phone", "bob")
        s.remove("bob")
        s.register("bob")
        s.unblock("ann/phone", "bob")

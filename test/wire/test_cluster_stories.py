"""Faults that the model-based test has found on three nodes (test/model/README.md)."""

import pytest

from model import ClusterStory
from model.cluster import why_not_possible

pytestmark = [pytest.mark.simulated,
              pytest.mark.skipif(bool(why_not_possible()), reason=why_not_possible() or "")]


def test_a_message_that_a_failover_replays_is_unread_once():
    with ClusterStory() as s:
        s.login("ann/phone", "legacy", True, "a")
        s.login("bob/phone", "legacy", True, "b")
        s.login("bob/laptop", "legacy", True, "b")
        s.lose_connection("bob/phone", False)        # so the message stays in the journal
        s.chat("ann/phone", "bob", "ack")
        s.check()
        s.kill_node("b")


@pytest.mark.heavy
def test_components_of_a_node_that_stalled_are_reached_again():
    """The story's probes are components, and it waits for the answers to their requests."""
    with ClusterStory() as s:
        s.login("ann/phone", "legacy", True, "a")
        s.pause("c")
        s.chat("ann/phone", "bob", "settle")
        s.heal()
        s.upgrade("a")


@pytest.mark.heavy
def test_a_light_room_learns_of_members_that_the_other_side_has_added():
    with ClusterStory() as s:
        s.login("ann/phone", "legacy", True, "a")
        s.login("bob/phone", "legacy", True, "b")
        s.add_members("ann/phone", "team", "bob")
        s.say("ann/phone", "team", "settle")
        home = s.deployment.home_of("team", "a")
        s.split(home)
        s.add_members("bob/phone" if home == "a" else "ann/phone", "team", "cat")
        s.heal()
        s.login("cat/phone", "legacy", True, "c")
        s.say("cat/phone", "team", "settle")


@pytest.mark.heavy
def test_a_light_message_that_a_session_replica_took_reaches_newer_sessions():
    with ClusterStory(session_copies=True) as s:
        s.login("cat/phone", "legacy", True, "a")
        home = s.deployment.home_of("cat", "a")
        s.logout("cat/phone")
        s.login("cat/phone", "legacy", True, home)
        s.add_members("cat/phone", "team", "ann")
        s.check()
        s.split(home)
        s.login("cat/laptop", "legacy", True, home)
        s.login("ann/phone", "legacy", True, "b" if home == "a" else "a")
        s.say("ann/phone", "team", "settle")
        s.heal()

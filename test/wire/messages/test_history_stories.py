"""Users' deletions and retentions, with all checks of the model."""

import pytest

from model import Story

pytestmark = pytest.mark.simulated(only=True)


def test_each_deletion_and_retention():
    with Story() as s:
        s.login("ann/phone")
        s.login("bob/phone")
        s.join("ann/phone", "club")
        s.say("ann/phone", "club")
        s.chat("ann/phone", "bob")
        s.chat("bob/phone", "cat")
        s.set_retention("ann/phone", 4, "bob")
        s.set_room_retention(4)
        s.pass_weeks(1)
        s.set_retention("bob/phone", 4)
        s.share("ann/phone")
        s.share("ann/phone")
        s.delete_file("ann/phone")
        s.chat("ann/phone", "cat")
        s.chat("ann/phone", "bob")
        s.delete_history("ann/phone", "cat")
        s.delete_history("bob/phone")
        s.say("ann/phone", "club")
        s.delete_room_history("club", True)


def test_a_message_that_expires_unread_comes_back():
    with Story() as s:
        s.login("ann/phone")
        s.chat("ann/phone", "bob")
        s.share("ann/phone")
        s.pass_weeks(14)
        s.chat("ann/phone", "bob")
        assert s.seen.bounced == {"msg-1": "service-unavailable"}

"""Faults that the model-based test has found on three nodes (test/model/README.md)."""

import threading
import time

import pytest

from mk import sim
from model import ClusterStory
from model.availability import TEXT
from model.cast import ADDRESS, MUC_ROOMS, NODES
from model.cluster import why_not_possible
from model.cluster_operations import FullClusterStory
from model.device import PEP_NODE
from model.failure import Failure
from model.story import MUC, PUBSUB

pytestmark = [pytest.mark.simulated,
              pytest.mark.skipif(bool(why_not_possible()), reason=why_not_possible() or "")]


def splits(*always):
    """Into two parts, and into three. The others run only with CI_FULL=1."""
    return pytest.mark.parametrize("parts", [
        pytest.param(n, marks=() if n in always else pytest.mark.heavy) for n in (2, 3)])


def cut_off_b(s, parts):
    """Of three parts, the first to write to the database goes on. That must not be b."""
    if parts == 2:
        s.split("b")
    else:
        s.split_all()
        s.deployment.database_away(["b"])


def texts_at(s, device):
    return {text for text, sightings in s.seen.sightings.items()
            if any(x.device == device and x.where in ("live", "archive") for x in sightings)}


@splits(3)
def test_a_subscription_that_is_made_during_a_split_stays(parts):
    with ClusterStory() as s:
        s.login("bob/phone", "bind2", True, "b")
        cut_off_b(s, parts)
        s.login("bob/laptop", "bind2", True, "a")
        s.login("cat/laptop", "bind2", True, "a")
        s.befriend("cat/laptop", "bob/laptop")
        s.login("cat/phone", "bind2", True, "b")
        s.heal()
        for device, contact in ("bob/laptop", "cat"), ("cat/phone", "bob"):
            s.devices[device].fetch_lists()
            assert s.devices[device].roster[contact] == "both"


@splits(2)
@pytest.mark.parametrize("patience", [1, 3])
def test_a_session_that_resumes_beyond_a_split_misses_no_acknowledged_message(parts, patience):
    """Until its lease ends, b must send the device nothing that the replica lacks."""
    with ClusterStory(session_copies=True, cluster={"patience": patience}) as s:
        for device, node in ("bob/phone", "b"), ("cat/phone", "b"), ("ann/phone", "a"):
            s.login(device, "legacy", True, node)
        s.check()
        session = s.devices["bob/phone"].sm_id
        cut_off_b(s, parts)
        for _ in range(5):
            s.chat("cat/phone", "bob", None)
        s.resume("bob/phone", "a")
        assert parts == 3 or s.devices["bob/phone"].sm_id == session
        s.chat("ann/phone", "bob", "ack")
        s.heal()
        assert "msg-6" in s.seen.acked and s.seen.acked <= texts_at(s, "bob/phone")


@splits(2)
def test_devices_on_both_sides_of_a_split_end_with_the_same_messages(parts):
    with ClusterStory() as s:
        for device, node in ("bob/laptop", "b"), ("cat/phone", "b"), ("ann/phone", "a"):
            s.login(device, "legacy", True, node)
        cut_off_b(s, parts)
        s.chat("cat/phone", "bob", None)             # b still has its lease
        s.login("bob/phone", "legacy", True, "a")
        s.chat("ann/phone", "bob", "settle")
        s.heal()
        s.resume("bob/laptop")
        assert texts_at(s, "bob/laptop") == texts_at(s, "bob/phone") == {"msg-1", "msg-2"}


@splits(2)
def test_both_sides_of_a_split_can_be_upgraded(parts):
    with ClusterStory() as s:
        s.login("bob/laptop", "legacy", True, "b")
        s.login("ann/phone", "legacy", True, "a")
        if parts == 2:
            s.split("b")
        else:
            s.split_all()
        s.deployment.request("upgrade", "b")         # refused if its lease ends first
        s.broken_at = time.monotonic()               # nobody has tried to chat during the command
        s.login("bob/phone", "legacy", True, "a")
        s.chat("ann/phone", "bob", "settle")
        s.befriend("ann/phone", "bob/phone")
        s.upgrade()
        s.logout("bob/phone")
        s.heal()
        s.resume("bob/laptop")
        assert "msg-1" in texts_at(s, "bob/laptop") and s.devices["bob/laptop"].roster["ann"] == "both"


@splits()
def test_a_message_for_a_device_on_a_stalled_node_reaches_that_device(parts):
    """The phone has no stream management, so only the laptop's session has a replica."""
    with ClusterStory(session_copies=True) as s:
        s.login("bob/phone", "legacy", False, "b")
        s.login("bob/laptop", "legacy", True, "b")
        s.login("ann/phone", "bind2", True, "c")
        s.check()
        s.pause("b")
        if parts == 3:
            s.model.split_all()
            for way in sorted(s.model.network.cuts):
                s.deployment.set_way(*way, False)
        s.chat("ann/phone", "bob/phone", "settle")
        s.heal()
        s.resume("bob/phone")
        assert "msg-1" in texts_at(s, "bob/phone")


@splits()
def test_a_message_whose_acknowledgement_a_split_swallows_is_unread_once(parts):
    with ClusterStory() as s:
        s.login("bob/phone", "bind2", True, "a")
        s.login("ann/phone", "bind2", True, "b")
        s.chat("bob/phone", "ann", "settle")
        s.deployment.set_way("b", "a", False)
        s.chat("bob/phone", "ann", None)
        time.sleep(0.7)          # for the inbox's row; the nodes notice the cut later
        cut_off_b(s, parts)
        s.notice_faults()
        s.heal()
        s.resume("ann/phone")
        s.devices["ann/phone"].read_inbox()
        assert s.devices["ann/phone"].inbox["bob"] == 2


@splits(2)
def test_occupants_that_leave_during_a_split_are_gone_after_it(parts):
    with ClusterStory() as s:
        for device, node in ("bob/phone", "b"), ("ann/phone", "a"), ("cat/phone", "c"):
            s.login(device, "legacy", True, node)
            for room in MUC_ROOMS:
                s.join(device, room)
        cut_off_b(s, parts)
        for device in "bob/phone", "cat/phone":
            s.logout(device)
        s.heal()
        s.resume("ann/phone")
        for room in MUC_ROOMS:
            s.join("ann/phone", room)
            assert s.devices["ann/phone"].occupants[room] == {"ann"}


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
def test_a_light_room_keeps_members_that_were_added_while_its_home_was_cut_off():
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


def test_a_node_that_starts_knows_who_is_online_before_it_serves():
    """Otherwise it takes itself for the home of every account."""
    with ClusterStory() as s:
        s.login("bob/phone", "legacy", True, "c")
        s.drain("a")
        if sim.is_active():
            sim.set_delay(5290, 0.02)
        s.start_node("a")
        assert s.deployment.home_of("bob", "a") == "c"
        if sim.is_active():
            sim.set_delay(5290, 0)


@pytest.mark.heavy
def test_an_earlier_loss_does_not_make_occupants_absent_in_a_drain():
    """An absent client would be removed when its user's other client leaves."""
    with ClusterStory(session_copies=True) as s:
        s.login("ann/laptop", "bind2", True, "b")
        s.check()
        s.kill_node("b")
        s.heal()
        s.login("ann/phone", "legacy", True, "a")
        for device in "ann/laptop", "ann/phone":
            s.join(device, "club")
        s.drain("b")
        s.leave("ann/phone", "club")
        s.say("ann/laptop", "club", "settle")


@pytest.mark.heavy
def test_a_lifted_suspension_ends_no_later_session():
    """b has not heard the clock of a, so it dates the suspension up to a heartbeat ahead."""
    with ClusterStory() as s:
        s.upgrade("a")
        s.upgrade("b")
        s.kill_node("a")
        s.suspend("bob")
        s.unsuspend("bob")
        time.sleep(0.01)
        s.login("bob/laptop", "bind2", True, "b")
        s.start_node("a")
        time.sleep(3)            # b reads the stored endings again
        s.devices["bob/laptop"].catch_up()


@pytest.mark.heavy
@pytest.mark.parametrize("ends", [False, True])
def test_contacts_follow_a_restored_session_whose_roster_is_unreadable(ends):
    """Its node can't answer their probes then, nor tell them of its end."""
    plugins = {"sm": {"resume_timeout": "12s" if ends else "1h", "hibernate_timeout": 0}}
    with ClusterStory(session_copies=True, plugins=plugins, patience=10) as s:
        s.login("bob/phone", "bind2", True, "c")
        s.login("cat/phone", "legacy", False, "a")
        s.befriend("bob/phone", "cat/phone")
        s.check()
        s.database_away()
        s.kill_node("c")
        time.sleep(12)           # for the takeover, `grace`, and the wait for an answer
        if ends:
            time.sleep(10)
            s.broken_at = time.monotonic()           # nobody has tried to chat meanwhile
            s.notice_faults()
            s.model.session_lost("bob/phone")
        s.heal()


@pytest.mark.heavy
def test_a_restored_session_learns_that_its_users_other_client_is_gone():
    with ClusterStory(session_copies=True) as s:
        s.login("cat/phone", "legacy", False, "b")
        s.login("cat/laptop", "bind2", True, "b")
        s.check()
        s.kill_node("b")
        s.heal()


@pytest.mark.parametrize("session_copies", [False, True])
def test_messages_that_a_killed_node_has_not_acknowledged_count_and_come_once(session_copies):
    """They come again from the node's replica, and from their sender's node."""
    with ClusterStory(session_copies=session_copies) as s:
        s.login("bob/phone", "bind2", True, "a")
        s.login("ann/phone", "bind2", True, "b")
        s.check()
        source, home = (s.deployment.home_of(account, "a") for account in ("bob", "ann"))
        assert source != home
        s.deployment.set_way(home, source, False)
        for _ in range(3):
            s.chat("bob/phone", "ann", None)
        time.sleep(0.7)          # for the inbox's row; the nodes notice the cut later
        s.kill_node(home)
        s.deployment.set_way(home, source, True)
        s.resume("ann/phone")
        s.check()
        s.devices["ann/phone"].read_inbox()
        assert s.devices["ann/phone"].inbox["bob"] == 3


def test_a_drained_session_knows_the_copies_that_it_got():
    with ClusterStory() as s:
        s.login("ann/phone", "legacy", True, "a")
        s.login("bob/phone", "legacy", True, "b")
        s.presence("bob/phone", None)
        s.chat("ann/phone", "bob", "settle")
        s.drain(s.deployment.home_of("bob", "a"))
        s.presence("bob/phone", "online")


def test_a_failover_brings_no_pep_event_of_a_blocked_contact():
    with ClusterStory(session_copies=True) as s:
        s.login("ann/phone", "legacy", True, "a")
        s.login("bob/phone", "legacy", True, "b")
        s.befriend("ann/phone", "bob/phone")
        s.block("ann/phone", "bob")
        s.publish("bob/phone")
        s.check()
        s.kill_node("a")
        time.sleep(5)            # until the restored account is reconciled


@pytest.mark.heavy
def test_presence_that_is_lost_with_a_node_is_asked_for_again():
    """Bob's node has acknowledged it, but has not replicated it."""
    with ClusterStory(session_copies=True, patience=10) as s:
        s.login("ann/phone", "legacy", True, "a")
        s.login("bob/phone", "legacy", True, "b")
        s.befriend("ann/phone", "bob/phone")
        s.check()
        s.deployment.set_way("b", "c", False)
        for status in "away", "busy":
            s.model.presence("ann/phone", status)
            s.devices["ann/phone"].send("<presence><status>%s</status></presence>" % status)
            time.sleep(0.05)
        s.kill_node("b")
        s.deployment.set_way("b", "c", True)
        s.check()


def test_a_pep_event_that_is_lost_with_a_node_is_sent_again():
    """The first change of Bob's session is not confirmed in time, so his replica lacks the second event."""
    with ClusterStory(session_copies=True, patience=10) as s:
        s.login("ann/phone", "legacy", True, "a")
        s.login("bob/phone", "legacy", True, "b")
        s.login("cat/phone", "legacy", True, "c")        # so that his backup node knows the capabilities
        s.befriend("ann/phone", "bob/phone")
        s.check()
        s.deployment.set_way("b", "c", False)
        for _ in range(2):
            item = "<item id='current'><mood xmlns='%s'>%s</mood></item>" % (
                PEP_NODE, s.model.publish("ann/phone"))
            s.devices["ann/phone"].result("set", "<pubsub xmlns='%s'><publish node='%s'>%s</publish></pubsub>"
                                          % (PUBSUB, PEP_NODE, item))
            time.sleep(0.05)
        s.kill_node("b")
        s.deployment.set_way("b", "c", True)
        s.check()


@pytest.mark.simulated(only=True)
def test_a_story_fails_if_a_takeover_is_slower_than_the_manual_says():
    with pytest.raises(Failure, match="but the manual has 3 s"):
        with ClusterStory(cluster={"failover_delay": "5s"}) as s:
            s.kill_node("c")
            s.check()


@pytest.mark.heavy
@pytest.mark.parametrize("restart", [None, "lost", "all"])
def test_a_long_outage_of_a_node_and_the_database_loses_no_message(restart):
    with ClusterStory() as s:
        for device, node in ("ann/phone", "c"), ("bob/phone", "a"), ("cat/phone", "b"):
            s.login(device, "bind2", True, node)
        s.chat("ann/phone", "bob", "settle")
        s.database_away()
        s.chat("ann/phone", "bob", "ack")
        s.kill_node("c")
        s.outage(restart)
    assert "msg-2" in texts_at(s, "bob/phone")


@pytest.mark.heavy
def test_chat_counts_as_working_although_a_message_to_a_lost_node_comes_back():
    with ClusterStory() as s:
        users = s.availability.users
        s.pause("c")
        users["a"].message(users["c"].jid, TEXT + "0", more="<no-store xmlns='urn:xmpp:hints'/>")
        s.check()


@pytest.mark.heavy
def test_a_message_survives_a_lost_disk_and_then_the_node_that_has_replayed_it():
    with ClusterStory() as s:
        s.login("bob/phone", "bind2", True, "c")
        s.login("cat/phone", "bind2", True, "c")
        s.chat("cat/phone", "bob", "ack")
        s.lose_disk("c")
        s.kill_node("a")


@pytest.mark.heavy
@pytest.mark.parametrize("lost", "abc")
def test_a_replay_that_has_waited_for_the_database_repeats_nothing_in_a_session(lost):
    with ClusterStory() as s:
        s.login("cat/phone", "legacy", True, "b")
        s.login("dan/phone", "bind2", True, "a")
        s.add_members("dan/phone", "team", "bob", "cat")
        s.say("cat/phone", "team", "ack")
        s.heal()
        s.database_away()
        s.say("cat/phone", "team", None)
        s.pause(lost)
        s.say("cat/phone", "team", "ack")
        s.outage("lost")


@pytest.mark.heavy
@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("how", ["hangs", "holds messages"])
def test_an_account_that_never_pages_gets_what_another_node_stores_late(how):
    with ClusterStory(never_page=("cat",), patience=10) as s:
        slow = s.deployment.home_of("cat", "a")
        other = "b" if slow == "a" else "a"
        s.login("ann/phone", "legacy", True, other)
        s.database_away(slow, how)
        s.chat("ann/phone", "cat", "ack")
        if how == "holds messages":      # the cursor passes the first message
            threading.Timer(1, s.chat, ("ann/phone", "cat", None)).start()
        s.login("cat/phone", "legacy", True, other)
        time.sleep(0.5)
        s.heal()


@pytest.mark.heavy
@pytest.mark.simulated(only=True)
def test_a_replica_outlasts_the_wait_of_the_only_node_that_is_left():
    with ClusterStory(default_wait=True) as s:
        s.login("ann/phone", "legacy", True, "b")
        s.login("bob/phone", "legacy", True, "b")
        s.lose_connection("bob/phone", False)
        s.chat("ann/phone", "bob", "ack")
        s.lose_majority("b")
        s.notice_faults()


@pytest.mark.heavy
@pytest.mark.simulated(only=True)
def test_a_zone_that_was_cut_off_with_the_former_primary_rejoins():
    with ClusterStory(standby=True) as s:
        s.cut_zone("c")


@pytest.mark.heavy
def test_a_replay_after_a_power_cut_meets_a_later_block():
    with ClusterStory(power_cuts=True) as s:
        s.login("ann/phone", "legacy", True, "b")
        s.login("dan/phone", "legacy", True, "c")
        s.chat("ann/phone", "dan", "ack")
        time.sleep(1.3)
        s.power_cut("b")
        s.check()
        s.block("dan/phone", "ann")
        s.heal()


def test_a_power_cut_after_a_failover_keeps_the_senders_rows():
    """The sender's node replays the recipient's journal, and then has two records of the message."""
    with ClusterStory(power_cuts=True) as s:
        s.login("bob/phone", "legacy", True, "a")
        s.login("dan/phone", "legacy", True, "c")
        s.database_away()
        s.chat("bob/phone", "dan", "ack")
        s.kill_node("c")
        s.outage("power")
        s.resume("bob/phone")
        assert "msg-1" in s.devices["bob/phone"].read_archive("bob", from_start=True)


@pytest.mark.parametrize("change", ["leave", pytest.param("join", marks=pytest.mark.heavy)])
def test_a_restored_session_learns_of_occupants_although_the_rooms_node_is_lost_too(change):
    with ClusterStory(session_copies=True, default_grace=True) as s:
        s.login("cat/phone", "legacy", True, "a")
        s.join("cat/phone", "club")
        first = NODES.index(s.deployment.home_of("club", "a"))
        room, paused, last = (NODES[(first + k) % 3] for k in range(3))
        s.logout("cat/phone")
        s.login("ann/phone", "legacy", True, paused)
        s.login("bob/phone", "legacy", True, last)
        s.join("ann/phone", "club")
        if change == "leave":
            s.join("bob/phone", "club")
        assert s.deployment.home_of("club", "a") == room
        s.pause(paused)
        getattr(s.model, change)("bob/phone", "club")
        s.devices["bob/phone"].send(
            "<presence to='%s/bob' type='unavailable'/>" % ADDRESS["club"] if change == "leave" else
            "<presence to='%s/bob'><x xmlns='%s'/></presence>" % (ADDRESS["club"], MUC))
        s.notice_faults()
        s.kill_node(room)
        s.notice_faults()
        s.resume("ann/phone")
        assert "club" in s.model.sessions["ann/phone"].rooms


@pytest.mark.heavy
@pytest.mark.simulated(only=True)
def test_a_new_password_during_a_failover_returns_a_held_room_message():
    with FullClusterStory(session_copies=True) as s:
        s.login("ann/phone", "legacy", True, "a")
        s.join("ann/phone", "club")
        s.login("cat/laptop", "legacy", True, "c")
        s.join("cat/laptop", "club")
        s.kill_node("c")
        s.notice_faults()
        s.say("cat/laptop", "club", None)
        time.sleep(0.02)                 # the server reads it
        s.reset_password("cat", "command")
        s.login("cat/phone", "legacy", True, "a")
    assert s.seen.bounced == {"msg-1": "not-acceptable"} and "msg-1" not in s.seen.acked


@pytest.mark.simulated(only=True)
def test_a_login_right_after_an_erasure_outlasts_the_start_of_a_node():
    """After an upgrade, the id of the stored end of her sessions is seconds ahead of the clocks."""
    with FullClusterStory() as s:
        s.login("cat/laptop", "legacy", True, "c")
        s.upgrade("c")
        s.erase("cat")
        s.login("cat/phone", "legacy", True, "c")
        s.stop_node("b")
        s.start_node("b")
        s.check()
    assert not s.left_out

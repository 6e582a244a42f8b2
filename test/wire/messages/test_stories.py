"""Faults that the model-based test has found (test/model/README.md), each as a short story."""

import time

import pytest

from model import Story
from model.cast import ADDRESS, PERSISTENT


def test_a_crash_brings_no_error_for_a_private_message_that_was_delivered():
    """The journal still has the message for its sender's archive, and replays it to the empty room."""
    with Story(mongooseim=True) as s:
        s.login("bob/laptop", "legacy", True)
        s.join("bob/laptop", "club")
        s.login("dan/phone", "bind2", True)
        s.join("dan/phone", "club")
        s.whisper("dan/phone", "club", "bob", "settle")
        s.kill()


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


@pytest.mark.parametrize("has_lists", [False, True])
def test_requests_are_answered_while_the_database_is_away_after_an_upgrade(has_lists):
    """The new process has not read Bob's lists. The fence behind the message is a request to Dan."""
    with Story("pgsql") as s:
        s.login("dan/laptop")
        s.login("bob/laptop")
        if has_lists:
            s.block("bob/laptop", "cat")
        s.upgrade()
        s.database_away()
        s.chat("bob/laptop", "dan", "settle")


def test_a_message_to_a_client_that_is_catching_up_is_copied_to_the_others():
    """The phone has not acknowledged enough of what waited for it, so its delivery is still under way."""
    with Story(plugins={"sm": {"max_unacked": 40}}) as s:
        s.login("ann/phone")
        for _ in range(30):
            s.chat("ann/phone", "bob")
        s.settle()
        phone = s.devices["bob/phone"]
        phone.acknowledge = lambda: None
        phone.read_archive = lambda archive: None
        s.login("bob/phone")
        s.login("bob/laptop")
        s.chat("ann/phone", "bob/phone", "settle")
        del phone.acknowledge, phone.read_archive
        phone.read_archive("bob")


def test_bind_2_leaves_a_client_that_is_catching_up_its_new_messages():
    with Story(plugins={"sm": {"max_unacked": 40}}) as s:
        s.login("ann/phone")
        for _ in range(30):
            s.chat("ann/phone", "bob")
        s.settle()
        phone = s.devices["bob/phone"]
        phone.acknowledge = lambda: None
        phone.read_archive = lambda archive: None
        s.login("bob/phone")
        s.chat("ann/phone", "bob", "settle")
        s.login("bob/laptop", "bind2")
        del phone.acknowledge, phone.read_archive
        phone.read_archive("bob")


def test_a_crash_does_not_bring_back_the_conversation_of_a_room_that_was_left():
    """The resumption acknowledges the room's notice before the inbox has written its row."""
    with Story() as s:
        s.login("dan/laptop")
        s.add_members("dan/laptop", "crew", "bob")
        s.upgrade()
        s.leave("dan/laptop", "crew")
        s.lose_connection("dan/laptop")
        s.resume("dan/laptop")
        s.kill()


@pytest.mark.parametrize("steps", ["kill", "register kill", "register restart", "register upgrade kill"])
def test_a_replay_does_not_restore_the_archive_of_a_removed_sender(steps):
    """The message stays in the journal, because Bob has not acknowledged it. He must still get it."""
    with Story() as s:
        s.login("ann/phone")
        s.login("bob/phone")
        s.lose_connection("bob/phone")
        s.chat("ann/phone", "bob", "ack")
        s.remove("ann")
        for step in steps.split():
            getattr(s, step)(*["ann"] * (step == "register"))
        if "register" not in steps:
            s.register("ann")


def test_a_replay_gives_the_next_owner_of_a_name_no_message_of_the_former_one():
    """Neither the message nor its carbon copy has been acknowledged when Bob is removed."""
    with Story() as s:
        s.login("ann/phone")
        s.login("ann/laptop")
        s.login("bob/phone")
        s.lose_connection("ann/laptop")
        s.lose_connection("bob/phone")
        s.chat("ann/phone", "bob", "ack")
        s.remove("bob")
        s.register("bob")
        s.kill()


@pytest.mark.parametrize("attempt", range(3))
def test_an_item_published_just_after_an_upgrade_reaches_the_clients(attempt):
    """A race: the new process may still be reading the clients' capabilities from storage."""
    with Story() as s:
        s.login("dan/laptop", "legacy", True)
        s.login("cat/phone", "bind2", False)
        s.upgrade()
        s.publish("dan/laptop")


def test_a_contact_on_another_server_gets_the_last_item_of_an_offline_user():
    """After the restart, the publisher's server does not know the contact's capabilities."""
    with Story(federated=True) as s:
        s.login("ann/phone")
        s.login("dan/phone")
        s.befriend("ann/phone", "dan/phone")
        s.publish("dan/phone")
        s.restart()
        s.login("ann/laptop")
        s.check()


@pytest.mark.parametrize("attempt", range(2))
def test_upgrades_of_both_servers_do_not_double_a_message(attempt):
    """Cat's server has sent nothing to Dan's, and has not acknowledged the message yet."""
    with Story(federated=True) as s:
        s.login("dan/laptop", "bind2")
        s.chat("dan/laptop", "cat/laptop", "ack")
        s.upgrade()


def test_an_item_reaches_a_contact_on_another_server_who_was_online_first():
    """Dan's server learns of Ann's client only from the answer to Dan's probe."""
    with Story(federated=True) as s:
        s.login("ann/phone")
        s.login("dan/phone")
        s.befriend("ann/phone", "dan/phone")
        s.logout("dan/phone")
        s.login("dan/laptop")
        s.publish("dan/laptop")


def test_a_private_message_from_a_remote_room_has_one_id_for_all_clients():
    """The room sends a copy to each of Dan's clients."""
    with Story(federated=True) as s:
        for device in "dan/phone", "dan/laptop", "bob/laptop":
            s.login(device)
            s.join(device, "club")
        s.whisper("bob/laptop", "club", "dan")


def test_a_crash_does_not_lose_what_a_remote_occupant_has_said():
    """The room has sent it out, but the rows of its archive and of the inboxes are not written yet."""
    with Story(federated=True) as s:
        s.login("dan/phone")
        s.join("dan/phone", "club")
        s.say("dan/phone", "club", "settle")
        s.kill()


@pytest.mark.parametrize("attempt", range(3))
def test_messages_under_way_at_a_removal_do_not_keep_the_archive_open(attempt):
    """A race: their look-up of the archive's preferences ends after the removal, and was cached."""
    with Story("pgsql") as s:
        s.login("ann/laptop", "legacy", False)
        s.login("ann/phone", "bind2", False)
        s.chat("ann/laptop", "dan")
        s.remove("dan")
        s.chat("ann/phone", "dan", "settle")


@pytest.mark.parametrize("step", ["check", "retract"])
def test_a_reloaded_archive_has_the_rows_that_were_queued(step):
    with Story() as s:
        s.login("ann/phone")
        s.chat("ann/phone", "bob", "ack")
        s.reload_plugin("mam")
        getattr(s, step)(*["ann/phone", "bob"] * (step == "retract"))


def test_a_restore_does_not_archive_an_unacknowledged_message_again():
    with Story() as s:
        s.login("ann/phone")
        s.login("bob/phone")
        s.lose_connection("bob/phone")
        s.chat("ann/phone", "bob", "ack")
        s.remove("ann")
        s.register("ann")
        s.backup()
        s.restore()


def test_a_purge_finds_the_messages_that_met_read_errors():
    with Story() as s:
        s.login("ann/phone")
        s.chat_on_broken_disk("ann/phone", "bob", "READ_ERRORS")
        s.purge("ann", "bob")


def test_a_start_and_a_restore_continue_after_short_writes():
    with Story(short_writes=True) as s:
        s.login("ann/phone")
        s.issue("ann/phone", "fast")     # it depends on the restored secret
        for _ in range(3):
            s.backup()
            s.restore()
        assert "can't be stored" not in s.deployment.nodes()[0].log()


def test_an_archive_that_was_off_keeps_nothing_of_a_removed_account():
    with Story() as s:
        s.login("ann/phone")
        s.chat("ann/phone", "bob", "ack")
        s.stop_plugin("mam", "restart")
        s.remove("ann")
        s.register("ann")


def test_an_erased_account_leaves_an_open_room_and_stays_in_its_group():
    with Story() as s:
        s.login("ann/phone")
        s.add_members("ann/phone", "team", "cat")
        s.add_to_group("cat", "friends")
        s.erase("cat")
        s.say("ann/phone", "team")


def test_messages_after_an_erasure_are_found_by_their_peer():
    """The archive remembered that it had indexed this day for Bob, but that row was erased."""
    with Story() as s:
        s.login("bob/phone")
        s.chat("bob/phone", "cat")
        s.erase("cat")
        s.chat("bob/phone", "cat")
        s.purge("cat", "bob")


def test_a_crash_does_not_store_an_erased_sender_s_message_again():
    with Story() as s:
        s.login("cat/phone")
        s.login("bob/phone")
        s.lose_connection("bob/phone")
        s.chat("cat/phone", "bob", "ack")
        s.erase("cat")
        s.kill()


def test_a_retraction_covers_corrections_also_if_the_archive_is_not_loaded():
    with Story() as s:
        s.login("ann/phone")
        s.chat("ann/phone", "bob", "ack")
        s.correct("ann/phone", "bob")
        s.stop_plugin("mam", "restart")
        s.login("ann/phone")
        s.retract("ann/phone", "bob")


def test_a_purge_covers_the_history_of_a_room():
    with Story() as s:
        s.login("ann/phone")
        s.join("ann/phone", PERSISTENT)
        s.say("ann/phone", PERSISTENT, "ack")
        s.purge(PERSISTENT)
        s.kill()


def test_a_second_crash_of_a_region_does_not_revive_erased_text():
    with Story(regions="home") as s:
        s.login("ann/phone")
        s.login("cat/phone")
        s.lose_connection("cat/phone")
        s.chat("ann/phone", "cat", "ack")
        s.kill()
        s.erase("cat")
        s.kill()


def test_a_reset_link_does_not_return_after_a_suspension():
    with Story() as s:
        s.login("ann/phone")
        s.issue("ann/phone", "link")
        s.suspend("ann")
        s.unsuspend("ann")


@pytest.mark.parametrize("mongooseim", [False, True])
def test_an_inbox_that_was_off_drops_a_room_that_its_user_has_left(mongooseim):
    with Story(mongooseim=mongooseim) as s:
        s.login("ann/phone")
        s.add_members("ann/phone", "team", "cat")
        s.say("ann/phone", "team")
        s.stop_plugin("inbox", "command")
        s.login("cat/phone")
        s.leave("cat/phone", "team")


def test_a_retraction_finds_an_original_that_only_the_recipient_still_has():
    with Story() as s:
        s.login("ann/phone")
        s.login("bob/phone")
        s.chat("ann/phone", "bob", "settle")
        s.purge("ann")
        s.correct("ann/phone", "bob", "ack")
        s.retract("ann/phone", "bob")


def test_an_erasure_reaches_the_rooms_of_another_region():
    with Story(regions="home") as s:
        s.login("ann/phone")
        s.add_members("ann/phone", "team", "bob")
        s.erase("bob")


def test_a_group_takes_a_member_of_another_region():
    with Story(regions="home") as s:
        s.login("ann/phone")
        s.login("bob/phone")
        s.add_to_group("bob", "friends")
        s.add_to_group("ann", "friends")


def test_a_group_takes_the_next_owner_of_a_name_that_a_fast_clock_has_removed():
    """First the account's own region is ahead of the group's home, then the third one."""
    with Story(regions="home") as s:
        for account, seconds in ("bob", 90), ("cat", 600):
            s.set_clock(account, seconds)
            s.remove("bob")
            s.register("bob")
            s.add_to_group("bob", "family")
            for server in s.deployment.nodes():
                rows = server.command("group show", domain=server.domain, group="family")["rows"]
                assert ADDRESS["bob"] in {row["jid"] for row in rows}


def test_an_inactive_client_reads_its_held_messages_before_a_block():
    with Story(mongooseim=True) as s:
        s.login("ann/laptop", "legacy", False)
        s.login("dan/phone")
        s.csi("ann/laptop", "inactive")
        s.chat("dan/phone", "ann/laptop", "settle")
        s.block("ann/laptop", "dan")


def test_a_new_contact_of_a_group_brings_its_last_pep_item():
    with Story() as s:
        s.login("ann/phone")
        s.login("bob/phone")
        s.publish("ann/phone")
        s.add_to_group("ann", "friends")
        s.add_to_group("bob", "friends")
        s.check()


def test_a_fetched_roster_loses_the_contact_of_a_short_membership():
    """The roster in memory follows a group 50 ms late, and the laptop fetches its own meanwhile."""
    with Story() as s:
        s.login("ann/phone")
        s.lose_connection("ann/phone")
        s.add_to_group("ann", "family")
        s.add_to_group("cat", "family")
        s.login("ann/laptop")
        s.delete_group("family")


def test_a_session_that_got_the_copy_of_a_waiting_message_does_not_get_the_message():
    with Story() as s:
        s.login("ann/phone")
        s.login("bob/phone")
        s.presence("bob/phone", None)
        s.chat("ann/phone", "bob", "ack")


def test_a_replayed_room_message_is_unread_once_in_another_region():
    with Story(regions="home") as s:
        s.login("ann/phone")
        s.join("ann/phone", PERSISTENT)
        s.say("ann/phone", PERSISTENT, "ack")
        s.kill()


@pytest.mark.parametrize("case", ["friends", "request", "blocked", "regions"])
def test_an_erasure_ends_the_subscriptions_that_a_group_hides(case):
    with Story(regions="home" if case == "regions" else None) as s:
        s.login("ann/phone")
        s.login("bob/phone")
        s.subscribe("bob/phone", "ann") if case == "request" else s.befriend("bob/phone", "ann/phone")
        s.add_to_group("ann", "family")
        s.add_to_group("bob", "family")
        s.change_in_group("bob/phone", "ann", "unsubscribe")
        if case == "blocked":
            s.block("bob/phone", "ann")
        s.erase("ann")
        s.delete_group("family")


@pytest.mark.simulated(only=True)
def test_postgresql_is_used_with_a_clock_before_the_first_id():
    with Story("pgsql") as s:
        s.wrong_clock(-50 * 365, "boot")


@pytest.mark.parametrize("room, end", [
    ("team", "database_back"), (PERSISTENT, "database_back"), ("team", "kill")])
def test_a_room_message_waits_for_a_block_list_that_cannot_be_read(room, end):
    with Story("pgsql") as s:
        s.login("ann/phone")
        s.login("bob/phone")
        if room == PERSISTENT:
            s.join("ann/phone", room)
        else:
            s.add_members("ann/phone", room, "bob")
        s.block("bob/phone", "cat")
        s.logout("bob/phone")
        s.upgrade()     # empties the cache of block lists
        s.devices["ann/phone"].read_archive(room)     # loads the room
        time.sleep(1)
        s.database_away()
        for _ in range(3):
            s.say("ann/phone", room, "ack")
            time.sleep(1.5)
        getattr(s, end)()
        time.sleep(3)
    assert not s.seen.bounced


def test_an_imported_copy_of_rooms_and_files_leaves_the_first_site_alone():
    with Story(bucket=True) as s:
        s.login("ann/phone")
        s.join("ann/phone", "club")
        s.share("ann/phone")
        s.export_and_import()
        s.remove("ann")


def test_what_a_session_leaves_unacknowledged_reaches_a_newer_one_behind_later_messages():
    with Story() as s:
        s.login("ann/phone")
        s.login("bob/phone", "bind2", True)
        s.lose_connection("bob/phone", False)
        s.chat("ann/phone", "bob", "settle")
        s.login("bob/laptop", "legacy", True)
        s.chat("ann/phone", "bob", "settle")
        s.login("bob/phone", "bind2", False)
    for text in "msg-1", "msg-2":
        assert [x.where for x in s.seen.sightings[text] if x.device == "bob/laptop"].count("live") == 1

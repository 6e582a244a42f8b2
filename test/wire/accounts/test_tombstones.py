"""Retracted, purged and erased messages stay so, in all their copies (docs/chat/messages.md)."""

import contextlib
import os
import shutil
import sqlite3
import time

import pytest

import mk
from mk import element, to_str
from mk.light import Light
from mk.muc import Stage, bodies
from support.mam import MAM, form, query, until
from support.tombstones import (
    SETTINGS, UNARCHIVED, archive, corrects, delivered_at_login, forgetful, has_secret, quarantined,
    received_until, retracts, say, send, stopped, texts)


@pytest.fixture(scope="module")
def s():
    server = mk.Server(SETTINGS).start()
    yield server
    server.close()


@pytest.fixture
def user(s, connect):
    return lambda account=None: connect(account or s.account(), server=s, presence="")


# ---- corrections ------------------------------------------------------------------------------

@pytest.mark.parametrize("retraction", [
    retracts("secret1"), retracts("secret2"), retracts("secret1") + UNARCHIVED,
    "<apply-to xmlns='urn:xmpp:fasten:0' id='o'><retract xmlns='urn:xmpp:message-retract:0'/></apply-to>"],
    ids=["original", "correction", "unarchived", "origin-id"])
def test_a_retraction_covers_all_versions_by_its_author(user, retraction):
    a, b = user(), user()
    send(a, b.bare, "secret1", element("origin-id", "urn:xmpp:sid:0", id="o"))
    send(a, b.bare, "secret2", corrects("secret1"))
    send(a, b.bare, "other")
    send(b, a.bare, "forged", corrects("secret1"))
    send(a, b.bare, "secret3", corrects("secret2"))
    send(a, b.bare, "undo", retraction)
    for c in a, b:
        assert [body for body in archive(c) if body != "undo"] == ["other", "forged"]
        assert not query(c, form(words="secret")).results


@pytest.mark.parametrize("how", ["author", "moderator", "archive off"])
def test_a_room_forgets_all_versions(s, connect, how):
    stage = Stage(s, s.account, connect)
    room, a = stage.room(persistentroom=1, enablelogging=1), stage.person("a")
    room.join(a)
    first = say(a, room.jid, "secret1")
    say(stage.owner, room.jid, "forged", corrects("secret1"))
    say(a, room.jid, "secret2", corrects("secret1"))
    with stopped(s, *["mam"] * (how == "archive off")):
        if how == "author":
            say(a, room.jid, "undo", retracts(first))
        else:
            assert room.moderate(stage.owner, first).get("type") == "result"
    left = ["forged"] + ["undo"] * (how == "author")
    until(lambda: archive(a, room.jid) == left and not has_secret(s, stage.owner.bare), 20)
    assert bodies(room.join(stage.person("late")).history) == left


def test_a_light_room_takes_the_current_form_from_the_author_only(s, user, connect):
    a, b = user(), user()
    room = Light(s, s.account, connect).room(a, b)
    first = say(a, room.jid, "secret1")
    say(a, room.jid, "secret2", corrects("secret1"))
    say(b, room.jid, "forged", retracts(first))
    assert archive(a, room.jid) == ["secret1", "secret2", "forged"]
    say(a, room.jid, "undo", retracts(first))
    assert archive(a, room.jid) == ["forged", "undo"]


# ---- copies -----------------------------------------------------------------------------------


def test_offline_storage_drops_a_retracted_message(s, user):
    a, other, b = user(), user(), s.account()
    send(a, b.jid, "secret1", UNARCHIVED)
    send(a, b.jid, "secret2", corrects("secret1") + UNARCHIVED)
    send(other, b.jid, "stays", UNARCHIVED)
    send(a, b.jid, "forged", retracts("stays"))
    send(a, b.jid, "undo", retracts("secret1"))
    assert texts(received_until(user(b), "undo")) == ["stays", "forged", "undo"]


def test_a_retraction_that_is_delivered_at_once_reaches_offline_storage(s, user, connect):
    a, b = user(), connect(s.account(), server=s)
    send(a, b.bare, "secret", UNARCHIVED)
    send(a, b.bare, "stays", UNARCHIVED)
    send(a, b.jid, "undo", retracts("secret"))
    assert texts(received_until(user(b.account), "stays")) == ["stays"]


@pytest.mark.parametrize("then", ["resumes", "logs in", "ends"])
def test_an_unacknowledged_message_is_not_sent_again_with_its_text(s, user, sm, then):
    a, b = user(), forgetful(sm, s)
    send(a, b.jid, "secret", UNARCHIVED)
    send(a, b.jid, "undo", retracts("secret") + UNARCHIVED)
    if then == "resumes":
        again = sm(b.account, s)
        again.authenticate()
        again.resume_of(b, h=0)
    else:
        again = user(b.account) if then == "logs in" else None
        s.ctl("session", "kick", b.jid)
        again = again or user(b.account)
    assert texts(received_until(again, "undo")) == ["undo"]


def test_plugins_that_were_off_catch_up(s, user):
    a, b = user(), user()
    send(a, b.bare, "secret")
    with stopped(s, "mam", "inbox"):
        send(a, b.bare, "undo", retracts("secret"))
    for c in a, b:
        assert archive(c) == [] and not has_secret(s, c.bare)


def test_a_room_that_is_destroyed_while_the_archive_is_off_leaves_nothing(s, connect):
    stage = Stage(s, s.account, connect)
    room = stage.room(persistentroom=1, enablelogging=1)
    say(stage.owner, room.jid, "secret")
    with stopped(s, "mam"):
        s.ctl("muc", "destroy", room.jid)
        s.ctl("muc", "create", room.jid, stage.owner.bare)
    assert archive(stage.owner, room.jid) == []


def stored_offline(server):
    return [x for x in server.ctl("metrics").stdout.splitlines() if x.startswith("meerkat_offline_stored")]


@pytest.mark.parametrize("command", ["storage erase", "account unregister"])
def test_an_erased_account_s_session_gives_nothing_back(s, user, sm, command):
    a, b = user(), forgetful(sm, s)
    for k in range(20):
        send(a, b.bare, "secret%d" % k, UNARCHIVED)
    before = stored_offline(s)
    s.command(command, jid=b.bare)
    a.settle(b.bare)
    assert before and stored_offline(s) == before    # the erasure would catch them only by chance
    assert ">secret" not in str(s.command("storage export", jid=b.bare)["rows"])


# ---- replays ----------------------------------------------------------------------------------

@pytest.fixture
def own(make_server):
    server = make_server(SETTINGS, start=False)
    server.config["storage"] = {"default": "sqlite", "append_wait": "1s",
                                "backends": {"sqlite": {"file": "main.db"}}}
    return server


@contextlib.contextmanager
def journal_is_away(server):
    """As that of a node that has crashed, and returns later."""
    server.kill()
    os.rename(server.path("data", "journal"), server.path("away"))
    server.start()
    yield
    server.stop()
    shutil.rmtree(server.path("data", "journal"))
    os.rename(server.path("away"), server.path("data", "journal"))
    server.start()


def test_a_late_replay_obeys_what_happened_meanwhile(own, connect, sm):
    stage = Stage(own.start(), own.account, connect)
    a = forgetful(sm, own)
    peers = [forgetful(sm, own) for _ in range(6)]
    retracted, purged, purged_with, erased, removed, untouched = peers
    rooms = [stage.room(persistentroom=1, enablelogging=1) for _ in range(4)]
    for room in rooms:
        room.join(a, "a")
    # The lock keeps these messages out of the database.
    with contextlib.closing(sqlite3.connect(own.path("main.db"))) as db:
        db.execute("BEGIN IMMEDIATE")
        for c in peers:
            send(a, c.bare, "secret")
        send(a, retracted.bare, "secret2", corrects("secret"))
        ids = [say(a, room.jid, "secret") for room in rooms]
        own.kill()
    with journal_is_away(own):
        a = connect(a.account, server=own)
        assert archive(a, rooms[0].jid) == []
        send(a, retracted.bare, "undo", retracts("secret"))
        own.command("mam purge", address=purged.bare, days=0)
        own.command("mam purge", address=purged_with.bare, days=0, **{"with": a.bare})
        own.command("storage erase", jid=erased.bare)
        own.command("account unregister", jid=removed.bare)
        own.command("account register", jid=removed.bare, password=removed.account.password)
        rooms[0].join(a, "a")
        say(a, rooms[0].jid, "undo", retracts(ids[0]))
        own.command("mam purge", address=rooms[1].jid, days=0)
        own.ctl("muc", "destroy", rooms[2].jid)
        own.ctl("muc", "create", rooms[2].jid, a.bare)
    a = connect(a.account, server=own)
    assert [archive(connect(c.account, server=own)) for c in peers] == [["undo"], [], [], [], [], ["secret"]]
    assert [has_secret(own, c.bare) for c in (retracted, erased, removed, untouched)] == [False] * 3 + [True]
    assert [archive(a, room.jid) for room in rooms] == [["undo"], [], [], ["secret"]]
    assert archive(a) == ["secret"] * 5 + ["undo"]


def test_a_late_replay_obeys_a_purge_of_offline_storage(own, connect, sm):
    a, online = forgetful(sm, own.start()), forgetful(sm, own)
    purged, untouched = forgetful(sm, own).account, forgetful(sm, own).account
    for account in purged, untouched, online.account:
        send(a, account.jid, "archived")
        send(a, account.jid, "stored", UNARCHIVED)
    assert own.ctl_json("offline", "purge", online.bare)[0]["removed"] == 0
    with journal_is_away(own):
        own.ctl("offline", "purge", purged.jid)
        send(connect(a.account, server=own), purged.jid, "later")
    assert delivered_at_login(connect, own, purged) == ["later"]
    assert archive(connect(purged, server=own)) == ["archived", "later"]
    for account in untouched, online.account:
        assert delivered_at_login(connect, own, account) == ["archived", "stored"]


@mk.without("events", why="an event's row is written at once, and with it the archive's")
def test_a_replay_without_mam_keeps_messages_for_their_archives(own, connect, sm):
    stage = Stage(own.start(), own.account, connect)
    room = stage.room(persistentroom=1, enablelogging=1)
    a, never = forgetful(sm, own), forgetful(sm, own)
    away = own.account()
    assert never.iq("set", element("prefs", MAM, default="never")).get("type") == "result"
    room.join(a, "a")
    for to in away.jid, never.bare:
        send(a, to, "unread")
    say(a, room.jid, "said")
    own.kill()
    plugins = own.config["host_types"]["people"]["plugins"]
    mam = plugins.pop("mam")
    own.start()
    assert delivered_at_login(connect, own, away) == ["unread"]
    until(lambda: len(quarantined(own)) == 5, 20)
    own.ctl("quarantine", "retry", "all")          # too early
    until(lambda: len(quarantined(own)) == 5, 20)
    plugins["mam"] = mam
    own.restart()
    own.ctl("quarantine", "retry", "all")
    clients = [connect(x, server=own) for x in (a.account, away, never.account)]
    assert [archive(c) for c in clients] == [["unread", "unread"], ["unread"], []]
    assert archive(clients[0], room.jid) == ["said"] and not quarantined(own)
    assert delivered_at_login(connect, own, away) == []


def test_nothing_is_kept_for_an_archive_that_was_turned_off_in_order(own, connect, sm):
    a, b = forgetful(sm, own.start()), forgetful(sm, own)
    send(a, b.bare, "before")
    del own.config["host_types"]["people"]["plugins"]["mam"]
    own.restart()
    send(forgetful(sm, own), b.bare, "after")
    own.kill()
    assert delivered_at_login(connect, own.start(), b.account) == ["after", "before"]
    assert not quarantined(own)


@pytest.mark.simulated(only=True)
def test_a_record_that_is_older_than_the_tombstones_is_quarantined(own, connect, sm):
    with mk.sim.machine(1):
        a, b = forgetful(sm, own.start()), forgetful(sm, own)
        send(a, b.bare, "secret")
        with journal_is_away(own):
            send(connect(a.account, server=own), b.bare, "undo", retracts("secret"))
            own.stop()
            mk.sim.set_clock(1, 31 * 86400)
            own.start()
            mk.sim.skip(86400)       # until retention believes the clock
            own.command("mam purge", address=own.account().jid, days=0)
    mk.sim.set_clock(1, 0)
    own.wait_log("older than the tombstones")
    for c in a, b:
        assert ">secret" not in own.ctl("mam", "messages", c.bare).stdout


@pytest.mark.simulated(only=True)
def test_a_message_that_has_waited_in_storage_is_not_older_than_the_tombstones(own, connect, sm):
    try:
        with mk.sim.machine(1):
            a, absent, other = connect(own.start().account(), server=own), own.account(), own.account()
            a.available()
            say(a, Light(own, own.account, connect).room(a, absent).jid, "waited")
            for days in 20, 40, 60:
                a = connect(a.account, server=own)
                send(a, other.jid, "typo%d" % days)
                send(a, other.jid, "undo%d" % days, retracts("typo%d" % days))
                own.stop()
                mk.sim.set_clock(1, days * 86400)
                own.start()
                mk.sim.skip(86400)
                own.command("mam purge", address=own.account().jid, days=0)
            received_until(forgetful(sm, own, absent), "waited")
            time.sleep(1)
            own.restart()
            time.sleep(3)
            assert "waited" in delivered_at_login(connect, own, absent)
            assert "are not written" not in own.log()
    finally:
        mk.sim.set_clock(1, 0)


# ---- lookups that fail ------------------------------------------------------------------------

def test_preferences_that_can_t_be_read_are_not_guessed(own, connect):
    own.config["storage"]["tables"] = {"archive_prefs": "weak"}
    own.config["storage"]["backends"]["weak"] = {"file": "weak.db"}
    own.allow_weak()
    sender, never, always = (own.account() if k else own.start().account() for k in range(3))
    answer = connect(never, server=own).iq("set", element("prefs", MAM, default="never"))
    assert answer.get("type") == "result", to_str(answer)
    own.restart()
    with open(own.path("data", "weak.away"), "w"):
        a = connect(sender, server=own)
        for account in never, always:
            send(a, account.jid, "hello")
    os.unlink(own.path("data", "weak.away"))
    for account, kept in (never, []), (always, ["hello"]):
        c = connect(account, server=own, presence="")
        assert texts(received_until(c, "hello")) == ["hello"] and archive(c) == kept
    assert archive(a) == ["hello", "hello"]


def test_a_replay_waits_for_a_block_list_that_can_t_be_read(own, connect, sm):
    own.config["storage"]["tables"] = {"privacy_lists": "weak"}
    own.config["storage"]["backends"]["weak"] = {"file": "weak.db"}
    own.allow_weak()
    b, blocked = own.start().account(), own.account()
    c = connect(b, server=own)
    c.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % blocked.jid)
    own.restart()
    senders = {"blocked": forgetful(sm, own, blocked), "allowed": forgetful(sm, own)}
    stuck, unreadable = own.path("data", "weak.stuck"), own.path("data", "weak.unreadable.privacy_lists")
    with open(stuck, "w"):
        for body, c in senders.items():
            c.message(b.jid, body)
            c.ping()
    own.kill()
    os.rename(stuck, unreadable)
    own.start()
    until(lambda: os.path.getsize(unreadable), 20)
    time.sleep(5)                # virtual: several attempts fail
    os.unlink(unreadable)
    until(lambda: "allowed" in own.ctl("mam", "messages", b.jid).stdout, 60)
    assert archive(connect(b, server=own)) == ["allowed"]

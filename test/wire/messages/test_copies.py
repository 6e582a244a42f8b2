"""Retention, a purge and a retraction reach every copy of a text, and no other (docs/chat/messages.md)."""

import contextlib
import json
import shutil
import sqlite3
import time

import pytest

from mk import element, inbox, sim
from mk.hook import Hook
from mk.light import Light
from mk.muc import Stage, bodies
from mk.server import STRANGE
from support.mam import MAM, form, query
from support.tombstones import (
    UNARCHIVED, archive, corrects, delivered_at_login, forgetful, quarantined, retracts, say, send, stopped)

pytestmark = pytest.mark.simulated(only=True)
DAY = 86400                      # the tests share a clock, and certificates that last 30 days
OFF = pytest.mark.parametrize("off", [[], ["inbox", "offline"]], ids=["running", "stopped"])


@pytest.fixture
def hook():
    h = Hook()
    h.status = 503
    yield h
    h.shutdown()
    h.server_close()


@pytest.fixture
def s(make_server, hook):
    return make_server({
        "storage": {"default": "sqlite"},
        "host_types": {"people": {"plugins": {
            "mam": {"search": True, "retention": "3d"}, "muc": {"message_rate": 0, "hibernate": "30d"},
            "inbox": {"groupchat": ["muc", "muclight"], "aff_changes": False, "remove_on_kicked": False},
            "events": {"url": hook.url, "keep": "100d"}}}}})


@pytest.fixture
def user(s, connect):
    return lambda account=None: connect(account or s.account(), server=s, presence="")


def places(server, jid, body):
    """The first words of the account's tables that have the text."""
    server.command("inbox settle", user=jid)
    return {r["table"].split("_")[0] for r in server.command("storage export", jid=jid)["rows"]
            if ">%s<" % body in str(r) or '"message":"%s"' % body in str(r)}


def room_of(kind, server, connect, owner, *members):
    if kind == "light":
        return Light(server, server.account, connect).room(owner, *members)
    stage = Stage(server, server.account, connect)
    room = stage.room(persistentroom=1, enablelogging=int(kind == "muc"))
    room.affiliation(stage.owner, owner.bare, "owner")
    for member in members:
        room.affiliation(stage.owner, member.jid, "member")
    room.join(owner, "a")
    return room


def wait(seconds):
    sim.skip(seconds)
    time.sleep(15)


@OFF
def test_a_purge_of_one_conversation(s, user, off):
    a, other, b = user(), user(), s.account()
    for c, body in (a, "secret"), (other, "stays"):
        send(c, b.jid, body, UNARCHIVED)
        send(c, b.jid, body)
    everywhere = {"archive", "inbox", "offline", "event"}
    purge = "mam", "purge", b.jid, 0, a.bare
    assert s.ctl_json(*purge, "--dry-run") == [{"removed": 1, "copies": 4, "more": False}]
    assert s.ctl_json("mam", "purge", b.jid, 1) == [{"removed": 0, "copies": 0, "more": False}]
    assert places(s, b.jid, "secret") == everywhere
    with stopped(s, *off):
        s.ctl(*purge)
    time.sleep(3)
    assert places(s, b.jid, "secret") == set()
    assert places(s, b.jid, "stays") == everywhere
    assert places(s, a.bare, "secret") == everywhere - {"offline"}


@pytest.mark.parametrize("kind", ["muc", "unlogged", "light"])
def test_a_purge_of_a_room(s, user, connect, kind):
    a, b = user(), s.account()
    room, other = (room_of(kind, s, connect, a, b) for _ in range(2))
    say(a, room.jid, "secret")
    say(a, other.jid, "stays")
    time.sleep(1)
    before = places(s, b.jid, "stays")
    s.ctl("mam", "purge", room.jid, 0, b.jid)
    assert "inbox" in before and places(s, b.jid, "secret") == before
    s.ctl("mam", "purge", room.jid, 0, *[a.bare] * (kind == "light"))
    assert places(s, b.jid, "secret") == places(s, a.bare, "secret") == set()
    assert places(s, b.jid, "stays") == before
    if kind != "light":
        assert [bodies(r.join(user(), "late").history) for r in (room, other)] == [[], ["stays"]]


def test_retention(s, user, connect):
    a, b = user(), s.account()
    rooms = [room_of(kind, s, connect, a, b) for kind in ("muc", "light")]
    for room in rooms:
        say(a, room.jid, "secret")
    send(a, b.jid, "secret", UNARCHIVED)
    a.close()
    wait(2 * DAY)
    assert places(s, b.jid, "secret") == {"inbox", "offline", "event"}
    c = user()
    assert bodies(rooms[0].join(c, "c").history) == ["secret"]
    send(c, b.jid, "stays", UNARCHIVED)
    c.close()
    wait(2 * DAY)
    assert places(s, b.jid, "secret") == places(s, a.bare, "secret") == set()
    assert bodies(rooms[0].join(user(), "late").history) == []
    assert delivered_at_login(connect, s, b) == ["stays"]


def test_a_waiting_event_loses_a_retracted_text(s, user, hook):
    a, b = user(), user()
    send(a, b.bare, "secret", UNARCHIVED)
    send(a, b.bare, "secret2", corrects("secret"))
    send(b, a.bare, "stays")
    send(a, b.bare, "forged", retracts("stays"))
    send(a, b.bare, "undo", retracts("secret"))
    time.sleep(3)
    hook.status = 200
    events = [json.loads(body) for _, body in hook.wait(lambda got: len(got) >= 12)]
    assert sorted(e["message"] for e in events if "message" in e) == sorted(
        ["", "", "stays", "forged", "undo"] * 2)


@OFF
@pytest.mark.parametrize("kind", ["muc", "moderated", "light"])
def test_a_retraction_reaches_a_former_member(s, user, connect, kind, off):
    a, b = user(), s.account()
    room = room_of("light" if kind == "light" else "muc", s, connect, a, b)
    first, id_ = say(a, room.jid, "first"), say(a, room.jid, "secret")
    if kind == "light":
        room.set(a, "affiliations", element("user", None, b.jid, affiliation="none"))
    else:
        room.affiliation(a, b.jid, "none")
    say(a, room.jid, "other", retracts(first))
    time.sleep(3)
    assert "inbox" in places(s, b.jid, "secret")
    with stopped(s, *off):
        if kind == "moderated":
            room.moderate(a, id_)
        else:
            say(a, room.jid, "undo", retracts(id_))
        time.sleep(3)
    time.sleep(3)
    assert places(s, b.jid, "secret") == places(s, b.jid, "undo") == places(s, a.bare, "secret") == set()


@pytest.mark.parametrize("command", ["offline expire", "mam purge"])
def test_a_replay_does_not_undo_a_command(s, user, connect, sm, command):
    """The copy of the journal stands for that of a node that returns later."""
    a, b = forgetful(sm, s), forgetful(sm, s)
    b.iq("set", element("prefs", MAM, default="never"))
    send(a, b.bare, "secret")
    s.kill()
    shutil.copytree(s.path("data", "journal"), s.path("old"))
    s.start()
    time.sleep(3)
    wait(2 * DAY)
    send(user(), b.bare, "stays")
    s.ctl(*command.split(), *([s.domain, 1] if command == "offline expire" else [b.bare, 1, a.bare]))
    s.stop()
    shutil.rmtree(s.path("data", "journal"))
    shutil.move(s.path("old"), s.path("data", "journal"))
    s.start()
    time.sleep(3)
    assert ("inbox" in places(s, b.bare, "secret")) == (command == "offline expire")
    assert delivered_at_login(connect, s, b.account) == ["stays"]


def test_quarantined_messages(s, user, sm):
    a, peers = forgetful(sm, s), [s.account().jid for _ in range(3)]
    for peer in peers:
        send(a, peer, "secret")
    s.kill()
    plugins = s.config["host_types"]["people"]["plugins"]
    mam = plugins.pop("mam")
    s.start()
    time.sleep(3)
    plugins["mam"] = mam
    s.restart()
    assert len(quarantined(s)) == 6      # a copy for each archive
    s.ctl("mam", "purge", peers[0], 0)
    send(user(a.account), peers[1], "undo", retracts("secret"))
    time.sleep(3)
    assert [peer in str(quarantined(s)) for peer in peers] == [False, False, True]
    wait(4 * DAY)
    assert not quarantined(s)


def test_held_messages(s, user):
    s.config["host_types"]["people"]["plugins"]["antispam"] = {"messages": "hold"}
    s.restart()
    a, peers = user(s.account(domain=STRANGE)), [s.account().jid for _ in range(2)]
    for peer in peers:
        send(a, peer, "secret")
    s.ctl("mam", "purge", peers[0], 0)
    assert [places(s, peer, "secret") for peer in peers] == [set(), {"antispam"}]
    wait(4 * DAY)
    assert places(s, peers[1], "secret") == set()


def test_a_dry_run_counts_and_removes_nothing(s, user):
    a, b = user(), s.account()
    send(a, b.jid, "one")
    send(a, b.jid, "two", UNARCHIVED)
    inbox.change(a, b.jid, "<box>bin</box>")
    a.close()
    wait(2 * DAY)
    counts = {("offline", "purge", b.jid): 2, ("offline", "expire", s.domain, 1): 1,
              ("inbox", "empty-bin", a.bare): 1, ("inbox", "empty-bin", s.domain): 1,
              ("inbox", "empty-bins", "people"): 1, ("mam", "purge", b.jid, 0): 1}
    for _ in range(2):
        assert {words: s.ctl_json(*words, "--dry-run")[0]["removed"] for words in counts} == counts


def test_an_import_restores_purged_messages_but_not_retracted_ones(s, user):
    a, b, c = user(), user(), user()
    send(a, b.bare, "contract")
    send(a, c.bare, "secret")
    s.ctl("account", "export", s.path("a.xml"), "--address", a.bare)
    send(a, c.bare, "undo", retracts("secret"))
    s.ctl("mam", "purge", a.bare, 0, b.bare)
    report = s.ctl("account", "import", s.path("a.xml"), "--update", check=False).stdout
    a = user(a.account)
    assert archive(a) == ["contract", "undo"] and "retracted here" in report
    assert query(a, form(words="contract")).bodies == ["contract"]


@pytest.mark.parametrize("removed", ["never", "afterwards", "between"])
def test_an_import_brings_back_no_copy_of_a_retracted_message(s, user, connect, removed):
    a, b = user(), s.account()
    room = room_of("light", s, connect, a, b)
    a.send("<message type='chat' to='%s' id='secret'><body>same id</body></message>" % b.jid)
    send(a, b.jid, "secret")
    send(a, b.jid, "secret2", corrects("secret"))
    say(a, room.jid, "stays")
    id_ = say(a, room.jid, "secret3")
    time.sleep(1)
    s.ctl("account", "export", s.path("b.xml"), "--address", b.jid)
    send(a, b.jid, "undo", retracts("secret"))
    if removed == "between":
        s.ctl("account", "unregister", b.jid)
    say(a, room.jid, "undo", retracts(id_))
    time.sleep(3)
    if removed == "afterwards":
        s.ctl("account", "unregister", b.jid)
    assert "retracted here" in s.ctl("account", "import", s.path("b.xml"), "--update", check=False).stdout
    assert [places(s, b.jid, body) for body in ("secret", "secret2", "secret3")] == [set()] * 3
    assert "archive" in places(s, b.jid, "same id")
    assert set(delivered_at_login(connect, s, b)) - {"undo", "", None} == {"same id", "stays"}


@pytest.mark.parametrize("kind, command", [("muc", "muc"), ("light", "muc-light")])
def test_the_copies_of_a_destroyed_room_stay_until_a_purge(s, user, connect, kind, command):
    a, b = user(), s.account()
    room = room_of(kind, s, connect, a, b)
    say(a, room.jid, "secret")
    time.sleep(1)
    s.ctl(command, "destroy", room.jid)
    assert ("offline" if kind == "light" else "inbox") in places(s, b.jid, "secret")
    s.ctl("mam", "purge", room.jid, 0)
    assert places(s, b.jid, "secret") == places(s, a.bare, "secret") == set()


@pytest.mark.parametrize("how", ["purge", "retraction", "retention"])
def test_deleted_words_leave_the_search_index_after_a_day(s, user, how):
    def is_indexed():
        s.stop()
        with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db:
            blocks = db.execute('SELECT block FROM "archive_text.fts_data"').fetchall()
        s.start()
        return any(b"quagga" in block for block, in blocks)
    if how == "retention":
        s.config["host_types"]["people"]["plugins"]["mam"]["retention"] = "1d"
        s.restart()
        s.ctl("retention", "apply")
    a, b = user(), s.account()
    send(a, b.jid, "zquagga")
    assert query(a, form(words="zquagga")).bodies == ["zquagga"]
    if how == "retraction":
        send(a, b.jid, "undo", retracts("zquagga"))
    a.close()
    if how == "purge":
        for jid in a.bare, b.jid:
            s.ctl("mam", "purge", jid, 0)
    wait(2 * DAY if how == "retention" else 7200)
    if how == "purge":
        assert is_indexed()
    wait(DAY + 3600)
    assert not is_indexed()


@pytest.mark.heavy
def test_a_purge_finishes_a_large_archive(s):
    result = ("<result xmlns='urn:xmpp:mam:2' id='m%d'><forwarded xmlns='urn:xmpp:forward:0'><delay xmlns="
              "'urn:xmpp:delay' stamp='%s'/><message xmlns='jabber:client' from='a@example.org'/></forwarded>"
              "</result>")
    with open(s.path("big.xml"), "w") as f:
        f.write("<host xmlns='urn:xmpp:pie:0' jid='%s'><user name='big' password='a long secret'><archive "
                "xmlns='urn:xmpp:pie:0#mam'>" % s.domain)
        start = time.time() - DAY
        f.writelines(result % (k, time.strftime("%FT%TZ", time.gmtime(start + k))) for k in range(20500))
        f.write("</archive></user></host>")
    s.ctl("account", "import", s.path("big.xml"))
    assert s.ctl_json("mam", "purge", "big@" + s.domain, 0)[0]["removed"] == 20500


def test_a_former_member_is_forgotten(s, user, connect):
    """The last test, because the certificates expire meanwhile."""
    a, b = user(), s.account()
    room_of("muc", s, connect, a, b).affiliation(a, b.jid, "none")
    time.sleep(3)
    for days, is_known in (89, True), (2, False):
        wait(days * DAY)
        assert ("former_member" in str(s.command("storage export", jid=b.jid))) == is_known

"""Last message, unread count, order and badge follow the rules of docs/develop/chat.md.

MEERKAT_TEST_SEEDS=1-200 chooses the stories.
"""

import contextlib
import os
import time
import types

import pytest

import mk
import mk.component
from mk import inbox, push, sim
from mk.api import Api, basic
from support.chat import ROOT, App, Group, changes, listen
from support.chat_story import UNREADING, Story
from support.tombstones import retracts

FIRST, LAST = map(int, os.environ.get("MEERKAT_TEST_SEEDS", "1-4").split("-"))
STEPS = 70
pytestmark = pytest.mark.simulated(only=True)
UNLIMITED = {"muc-light": {"message_rate": 0}, "chat": {"rate": 0}}


@pytest.fixture(scope="module")
def s():
    server = listen(mk.Server(changes(push={"count": "total", "retries": 0, "body": True},
                                      component={"secret": "shared"}, **UNLIMITED)))
    mk.component.listen(server)
    with contextlib.closing(server):
        yield server.start()


@pytest.fixture
def site(make_server):
    def make(compatibility=None, **plugins):
        config = changes(**UNLIMITED | plugins)
        if compatibility:
            config["host_types"]["people"]["compatibility"] = compatibility
        return listen(make_server(config, start=False)).start()
    return make


@pytest.fixture
def app_server(s):
    app = push.start_app(s)
    yield app
    app.close()
    mk.component.wait_until_gone(s)


def say(person, chat, text):
    return person.ok("POST", "/chats/%s/messages" % chat.jid, {"text": text})["id"]


def delete(person, chat, id_):
    person.ok("DELETE", "/chats/%s/messages/%s" % (chat.jid, id_))


def shown(person, chat):
    time.sleep(1)        # simulated; the inbox first looks up an account without a session
    row = person.chats()[chat.jid]
    return row["unread"], row["last"] and row["last"].get("text", row["last"]["kind"])


@pytest.mark.parametrize("seed", range(FIRST, LAST + 1))
def test_a_story(s, app_server, connect, seed):
    """Reading a list merges its deltas, so the seeds differ in how often that happens."""
    people = [App(s) for _ in range(3)]
    story = Story(s, seed, people, more=UNREADING)
    watched = people[1]
    with connect(watched.account, server=s) as phone:
        push.enable(phone, node=watched.jid)
    for _ in range(STEPS):
        what, chat, user = story.step()
        if what == "send" and user != watched.jid and \
                watched.jid in story.oracle.chats[chat].positions and seed % 2:
            assert badge(app_server, watched, story) == story.oracle.total(watched.jid), "\n".join(story.told)
        if story.random.random() < (0.03, 0.2, 1)[seed % 3]:
            story.check(story.random.choice(people).jid)
        time.sleep(story.random.choice([0, 0, 0, 1]))
    for person in people:
        story.check(person.jid)


def badge(app_server, person, story):
    """Of the notification for the story's last step."""
    while True:
        iq = app_server.published()
        summary = push.summary(iq)
        if push.node(iq) == person.jid and story.told[-1].endswith(": %s" % summary.get("last-message-body")):
            return int(summary["message-count"])


def test_the_message_of_a_removed_account_can_be_read(s):
    alice, bob = App(s), App(s)
    id_ = say(alice, bob, "Goodbye")
    s.command("account unregister", jid=alice.jid)
    s.ctl("chat", "read", bob.jid, alice.jid, id_)
    assert shown(bob, alice) == (0, "Goodbye")


@pytest.mark.parametrize("is_group", [False, True])
def test_an_automatic_message_leaves_her_unread_ones_also_when_it_is_deleted(s, is_group):
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob) if is_group else None
    say(bob, group or alice, "Is it sold?")
    id_ = alice.post(group or bob, text="I am away", automatic=True)[1]["id"]
    assert (shown(alice, group or bob), shown(bob, group or alice)) == ((1, "I am away"), (1, "I am away"))
    delete(alice, group or bob, id_)
    assert shown(alice, group or bob) == (1, "Is it sold?")


@pytest.mark.parametrize("count", [1, 40])
def test_refused_messages_leave_unread_what_she_has_not_marked(s, connect, count):
    alice, bob = App(s), App(s)
    first, _, _ = (say(bob, alice, text) for text in "abc")
    assert shown(alice, bob) == (3, "c")
    bob.ok("PUT", "/blocks/" + alice.jid)
    phone = connect(alice.account, server=s)
    inside = ["<displayed xmlns='urn:xmpp:chat-markers:0' id='%s'/>" % first] + ["<body>no</body>"] * count
    phone.send("".join("<message type='chat' to='%s' id='r%d'>%s</message>" % (bob.jid, k, xml)
                       for k, xml in enumerate(inside)))
    phone.until(lambda e: e.get("id") == "r%d" % count)
    assert shown(alice, bob) == (2, "c")
    inbox.change(phone, bob.jid, "<read>true</read>")
    say(alice, bob, "again")
    assert shown(alice, bob) == (0, "c")


@pytest.mark.parametrize("cause", ["no account", "he blocks", "she blocks", "full"])
def test_a_refused_message_makes_no_chat(site, connect, cause):
    s = site(offline={"max_messages": 1})
    alice, bob = App(s), App(s)
    if cause == "no account":
        bob = types.SimpleNamespace(jid="nobody@" + s.domain)
    elif cause == "full":
        with connect(bob.account, server=s) as phone:
            phone.iq("set", "<prefs xmlns='urn:xmpp:mam:2' default='never'><always/><never/></prefs>")
        App(s).send(bob, "waits")
        time.sleep(1)
    else:
        blocker, blocked = (bob, alice) if cause == "he blocks" else (alice, bob)
        blocker.ok("PUT", "/blocks/" + blocked.jid)
    for _ in range(2):
        alice.post(bob, text="Hi", client_id="c1")
        time.sleep(1)
        assert alice.chats() == {}
    alice("PUT", "/chats/%s/messages/c1" % bob.jid, {"text": "Hello"})
    time.sleep(1)
    assert alice.chats() == {}


def test_a_refused_message_is_not_the_last_until_it_passes(s):
    alice, bob, carol = App(s), App(s), App(s)
    say(alice, bob, "first")
    say(alice, carol, "later")
    bob.ok("PUT", "/blocks/" + alice.jid)
    for id_ in "c1", "c2":
        alice.send(bob, "refused", client_id=id_)
    assert (shown(alice, bob), list(alice.chats())) == ((0, "first"), [carol.jid, bob.jid])
    bob.ok("DELETE", "/blocks/" + alice.jid)
    delete(alice, bob, say(alice, bob, "deleted"))
    assert shown(alice, bob) == (0, "first")
    alice.send(bob, "passes", client_id="c1")
    delete(alice, bob, say(alice, bob, "deleted"))
    assert (shown(alice, bob), list(alice.chats())) == ((0, "passes"), [bob.jid, carol.jid])


def test_a_refused_edit_does_not_change_the_last(s):
    alice, bob = App(s), App(s)
    say(alice, bob, "earlier")
    at = "/chats/%s/messages/%s" % (bob.jid, say(alice, bob, "first"))
    for text in "first", "edited":
        bob.ok("PUT", "/blocks/" + alice.jid)
        for _ in range(2):
            alice("PUT", at, {"text": "refused"})
        assert shown(alice, bob) == (0, text)
        bob.ok("DELETE", "/blocks/" + alice.jid)
        delete(alice, bob, say(alice, bob, "deleted"))
        assert shown(alice, bob) == (0, text)
        alice.ok("PUT", at, {"text": "edited"})
        assert shown(alice, bob) == (0, "edited")


@pytest.mark.parametrize("by_backend", [False, True])
def test_deleting_her_history_takes_a_chat_from_her_list(site, by_backend):
    s = site(mam={"user_deletion": not by_backend})
    alice, bob = App(s), App(s)
    say(alice, bob, "Hi")
    assert shown(bob, alice) == (1, "Hi")
    with Api(s.http, basic(*ROOT) if by_backend else bob.who) as api:
        assert api("DELETE", "/api/v1/archives/%s?with=%s" % (bob.jid, alice.jid))[0] == 200
    assert (shown(alice, bob), bob.chats()) == ((0, "Hi"), {})


def test_an_edit_does_not_bring_back_a_purged_chat(s):
    alice, bob = App(s), App(s)
    id_ = say(alice, bob, "old")
    assert shown(bob, alice) == (1, "old")
    s.ctl("mam", "purge", bob.jid, "0", "--with", alice.jid)
    alice.ok("PUT", "/chats/%s/messages/%s" % (bob.jid, id_), {"text": "edited"})
    time.sleep(1)
    assert bob.chats() == {}
    say(alice, bob, "new")
    assert shown(bob, alice) == (1, "new")


def test_a_group_without_a_message_shows_its_notice(s):
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob)
    assert shown(bob, group) == (0, "members")
    id_ = say(alice, group, "oops")
    assert shown(bob, group) == (1, "oops")
    delete(alice, group, id_)
    assert shown(bob, group) == (0, "members")
    say(alice, group, "stays")
    s.command("muc-light affiliation", room=group.jid, jid=bob.jid, affiliation="owner")
    assert shown(bob, group) == (1, "stays")


def test_a_chat_that_she_has_marked_as_unread_outlasts_a_deletion(s, connect):
    alice, bob = App(s), App(s)
    old = say(alice, bob, "old")
    say(bob, alice, "his own")
    inbox.change(connect(bob.account, server=s), alice.jid, "<read>false</read>")
    delete(alice, bob, old)
    assert shown(bob, alice) == (1, "his own")


def test_a_count_is_found_behind_pages_of_other_entries(s):
    alice, bob = App(s), App(s)
    first, second, third = (say(alice, bob, text) for text in ("first", "second", "third"))
    for k in range(120):
        alice.ok("PUT", "/chats/%s/messages/%s" % (bob.jid, second), {"text": "second %d" % k})
    bob.ok("PUT", "/chats/%s/read" % alice.jid, {"id": first})
    delete(alice, bob, third)
    assert shown(bob, alice) == (1, "second 119")


def test_a_former_member_gets_no_earlier_message_from_the_archive(site):
    s = site(inbox={"remove_on_kicked": False})
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob)
    first, second = say(alice, group, "first"), say(alice, group, "second")
    s.command("muc-light affiliation", room=group.jid, jid=bob.jid, affiliation="none")
    alice.ok("PUT", "/chats/%s/messages/%s" % (group.jid, first), {"text": "not for him"})
    delete(alice, group, second)
    inbox.until(lambda: shown(bob, group) != (2, "second"))
    assert shown(bob, group) == (1, None)


def test_without_an_archive_only_the_last_message_is_known(make_server, connect):
    s = make_server(changes(), start=False)
    del s.config["host_types"]["people"]["plugins"]["mam"]
    s.start()
    alice, bob = (connect(s.account(), server=s, presence="") for _ in range(2))
    for id_ in "m1", "m2", "m3":
        inbox.say(alice, bob, id_, id_)
    for id_ in "m1", "m3":
        inbox.say(alice, bob, "undo", "undo-" + id_, retracts(id_))
    assert (inbox.one(bob).unread, inbox.one(bob).words) == (2, None)


@pytest.mark.workaround("inbox.counts")
def test_mongooseim_counts_notices_and_deletions(site):
    s = site("mongooseim")
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob)
    first, second = say(alice, group, "first"), say(alice, group, "second")
    bob.ok("PUT", "/chats/%s/read" % group.jid, {"id": first})
    delete(alice, group, second)
    assert shown(bob, group) == (4, "delete")


# These come last, because the shared server's certificate expires meanwhile.
@pytest.mark.simulated(only=True, part="months")
def test_a_quiet_group_stays_in_the_list_while_she_is_a_member(site):
    s = site(mam={"retention": "90d"})
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob)
    say(alice, group, "old")
    say(alice, bob, "old")
    time.sleep(5)
    sim.skip(100 * 86400)
    time.sleep(15)
    assert (list(bob.chats()), shown(bob, group)) == ([group.jid], (0, None))
    assert ">old<" not in str(s.command("storage export", jid=bob.jid))
    say(alice, group, "new")
    assert shown(bob, group) == (1, "new")
    s.command("muc-light affiliation", room=group.jid, jid=bob.jid, affiliation="none")
    assert bob.chats() == {}


@pytest.mark.simulated(only=True, part="months")
def test_a_purge_by_age_leaves_the_later_messages_unread(site):
    s = site()
    alice, bob = App(s), App(s)
    say(alice, bob, "old")
    time.sleep(5)
    sim.skip(3 * 86400)
    time.sleep(15)
    say(alice, bob, "new")
    assert shown(bob, alice) == (2, "new")
    s.ctl("mam", "purge", bob.jid, "2")
    assert shown(bob, alice) == (1, "new")

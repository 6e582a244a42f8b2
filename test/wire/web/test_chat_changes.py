"""In the web chat, an edit, reaction or deletion is no message, and nothing looks done that the server has
not done."""

import base64

import pytest

import mk
from mk import axe, browser
from mk.backends import until
from mk.muc import Room
from mk.pubsub import Node, items
from support import upload
from support.chat_window import (BOOKMARKS, DELETED, HAS_STARTED, ChatWindow, chat_site, post, reacts,
                                 shared_room)
from support.mam import all_bodies, query
from support.tombstones import corrects, retracts

pytestmark = [pytest.mark.outside("starts a browser"), pytest.mark.heavy]

TIMES = "[...document.querySelectorAll('.chat-msg__time')].map((e) => e.getAttribute('timestamp'))"
OFFERED = """return [...document.querySelectorAll('.unsent button')].filter((e) => e.checkVisibility())
    .map((e) => e.textContent)"""
QUESTION = "document.querySelector('.modal form.confirm strong')?.textContent ?? null"
PNG = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8DwHwAFBQIAX8jx0gAAAABJRU5ErkJggg=="
BOTH = pytest.mark.parametrize("kind", ["direct", "room"])


@pytest.fixture(scope="module")
def s(tmp_path_factory):
    if browser.missing():
        pytest.skip("not installed: " + browser.missing())
    with chat_site(str(tmp_path_factory.mktemp("converse")), mam={"search": True},
                   groups={"admin_as_owner": True}, muc={"message_rate": 0}) as site:
        yield site


@pytest.fixture
def b(s):
    with ChatWindow() as window:
        window.emulate(1280, 800)
        yield window
    s.signal.restore()


class Pair:
    """Ann's phone and Bob. She knows their chat as `jid`, and he as `to`."""

    def __init__(self, s, b, online, kind="room"):
        self.s, self.b, (self.ann, self.bob) = s, b, online(s, 2)
        self.room = shared_room(self.bob, self.ann) if kind == "room" else None
        self.jid, self.to = [self.room.jid] * 2 if self.room else (self.bob.bare, self.ann.bare)
        self.by_bob, self.by_ann = ("Bob: ", self.ann.account.user + ": ") if self.room else ("", "")

    def post(self, body="", payload=""):
        return post(self.bob, self.to, body, payload)

    def open(self):
        self.b.log_in(self.s, self.ann.account)
        self.b.choose(self.jid)
        self.b.until(HAS_STARTED)

    def archive(self):
        return list(self.room.archive(self.bob).values()) if self.room else [
            result.message for result in query(self.bob).results]

    def bodies(self):
        return [mk.text(m, "body") for m in self.archive() if mk.text(m, "body")]

    def end_session(self):
        self.s.command("session kick", jid=self.ann.bare)
        self.s.signal.restore()


def search(b, words, n):
    b.press("Search messages")
    b.submit("dialog", words=words)
    b.says(f"Messages found: {n}")


def test_a_message_whose_element_has_moved_still_shows_new_reactions(s, b, online):
    """Converse moves elements when it sorts its list."""
    p = Pair(s, b, online, "direct")
    p.post("Lunch")
    p.open()
    b.folds(p.jid, "Lunch")
    b.run("const e = document.querySelector('converse-chat-message');"
          "e.parentNode.insertBefore(e, e.nextSibling)")
    p.post(payload=reacts("Lunch", "👍"))
    b.folds(p.jid, "Lunch 👍1")


@BOTH
def test_a_reaction_or_an_edit_leaves_its_message_in_place(s, b, online, kind):
    p = Pair(s, b, online, kind)
    p.post("Lunch")
    p.open()
    b.write("Yes")
    b.react("Lunch", "👍")
    b.folds(p.jid, "Lunch 👍1", "Yes")
    asked = b.run("return " + TIMES)[0]
    p.post("Dinner", corrects("Lunch"))
    b.folds(p.jid, "Dinner 👍1", "Yes")
    b.reload()
    b.until(HAS_STARTED)
    b.folds(p.jid, "Dinner 👍1", "Yes")
    b.lists((p.jid, 0, p.by_ann + "Yes"))
    assert b.run("return " + TIMES)[0] == asked


@BOTH
def test_only_messages_are_unread(s, b, online, kind):
    p = Pair(s, b, online, kind)
    if p.room:
        p.room.join(p.ann, p.ann.account.user)
    hers = post(p.ann, p.jid, "Hello")
    p.post("one")
    two = p.post("two")
    p.post(payload=reacts(hers, "🎉"))
    p.post("first", corrects("one"))
    b.emulate(360, 740)         # where a room does not open by itself
    b.log_in(s, p.ann.account)
    b.lists((p.jid, 2, p.by_bob + "two"))
    p.post("fallback", retracts(two))
    b.lists((p.jid, 1, p.by_bob + "first"))


def test_an_edit_in_a_group_outlasts_a_reload(s, b, online):
    p = Pair(s, b, online)
    p.open()
    b.write("Monday")
    b.folds(p.jid, "Monday")
    b.edit("Monday", "Tuesday")
    b.folds(p.jid, "Tuesday")
    b.reload()
    b.until(HAS_STARTED)
    b.folds(p.jid, "Tuesday")


@BOTH
def test_a_deleted_message_is_gone_from_the_server_and_the_search(s, b, online, kind):
    p = Pair(s, b, online, kind)
    p.post("Hello")
    p.open()
    b.write("secret")
    b.folds(p.jid, "Hello", "secret")
    b.edit("secret", "secrets")
    b.folds(p.jid, "Hello", "secrets")
    b.delete("secrets")
    b.folds(p.jid, "Hello", DELETED)
    until(lambda: "secret" not in str(p.bodies()))
    search(b, "secret", 0)


@pytest.mark.parametrize("kind,later", [("direct", 0), ("room", 60)])
def test_the_search_leads_to_an_edited_message_in_older_history(s, b, online, kind, later):
    p = Pair(s, b, online, kind)
    p.post("plum-jam")
    for n in range(120 + later):
        p.post(f"n{n}")
        if n == 119:
            p.post("plum-cake", corrects("plum-jam"))
    p.open()
    search(b, "plum", 1)
    assert b.texts("dialog li .text") == [(p.by_bob or p.bob.bare + ": ") + "plum-cake"]
    b.click("document.querySelector('dialog li button')")
    b.until("document.querySelector('.found .chat-msg__text')?.innerText === 'plum-cake'")
    assert b.shown(p.jid)[:2] == ["plum-cake", "n0"]
    b.until(f"document.querySelector('#recent .preview').textContent === '{p.by_bob}n{119 + later}'")


def test_an_edit_without_its_message_is_shown_and_nobody_changes_anothers(s, b, online):
    p, (eve,) = Pair(s, b, online), online(s, 1)
    p.room.affiliation(p.bob, eve.bare, "member")
    p.room.join(eve, "Eve")
    his = p.post("Hello")
    p.open()
    post(eve, p.jid, "fallback", retracts(his))
    post(eve, p.jid, "forged", corrects("Hello"))
    b.folds(p.jid, "Hello", "forged")


@BOTH
def test_a_deletion_and_a_reaction_on_a_dead_link_are_marked(s, b, online, kind):
    p = Pair(s, b, online, kind)
    p.post("Hello")
    p.open()
    b.write("oops")
    b.folds(p.jid, "Hello", "oops")
    s.signal.loses = "all"
    b.react("Hello", "👍")
    b.folds(p.jid, "Hello (waiting)", "oops")      # a reaction first loads the emojis
    b.delete("oops")
    b.folds(p.jid, "Hello (waiting)", "oops (waiting)")
    p.end_session()
    b.folds(p.jid, "Hello (not sent)", "oops (not sent)")
    b.reload()
    b.folds(p.jid, "Hello (not sent)", "oops (not sent)")
    b.lists((p.jid, 0, "Not sent: Deletion"))
    axe.check(b)
    b.press("Send again")
    b.folds(p.jid, "Hello 👍1", "oops (not sent)")
    b.press("Send again")
    b.folds(p.jid, "Hello 👍1", DELETED)
    until(lambda: "oops" not in p.bodies())
    assert sum(mk.child(m, "reactions", "urn:xmpp:reactions:0") is not None for m in p.archive()) == 1


def test_a_moderator_sees_a_message_until_the_room_has_removed_it(s, b, online):
    p = Pair(s, b, online)
    p.room.affiliation(p.bob, p.ann.bare, "owner")
    p.post("spam")
    p.open()
    s.signal.loses = "all"
    b.delete("spam")
    b.folds(p.jid, "spam")
    s.signal.restore()
    b.says("A timeout occurred")


def test_an_encrypted_chat_has_reactions_and_edits(s, b, online):
    p = Pair(s, b, online, "direct")
    with ChatWindow() as his:
        his.log_in(s, p.bob.account)
        bundles = Node(p.bob.bare, "urn:xmpp:omemo:2:bundles")
        until(lambda: (answer := bundles.items(p.ann)).get("type") == "result" and items(answer), 90)
        p.post("Hello")
        p.open()
        b.click("document.querySelector('.toggle-omemo[data-disabled=false]')")
        b.until("!!document.querySelector('.toggle-omemo .fa-lock')")
        b.write("first")
        b.folds(p.jid, "Hello", "first")
        b.edit("first", "second")
        b.react("Hello", "👍")
        b.attach("plan.txt")
        for window, jid in (b, p.jid), (his, p.to):
            window.choose(jid)
            window.folds(jid, "Hello 👍1", "second", "plan.txt")
            window.reload()
            window.until(HAS_STARTED)
            window.folds(jid, "Hello 👍1", "second", "plan.txt")
    assert not any(word in mk.to_str(m) for m in p.archive() for word in ("👍", "second", "plan.txt"))


def test_a_file_that_has_not_arrived_is_marked(s, b, online):
    p = Pair(s, b, online, "direct")
    p.post("Hello")
    p.open()
    b.devtools("Network.enable")
    b.devtools("Network.setBlockedURLs", urls=["*/upload/*"])
    b.attach("failed.txt")
    b.folds(p.jid, "Hello", "failed.txt (not sent)")
    b.devtools("Network.setBlockedURLs", urls=[])
    b.press("Send again")
    b.folds(p.jid, "Hello", "failed.txt")
    b.attach("large.txt", 2 << 20)
    b.says("larger than")
    assert b.run(OFFERED) == ["Delete"]
    b.press("Delete")
    s.signal.refuse = True
    s.signal.cut()
    b.says("The chat can't connect")
    b.attach("offline.txt")
    b.folds(p.jid, "Hello", "failed.txt", "offline.txt (not sent)")
    s.signal.restore()
    b.reload()
    b.until(HAS_STARTED)
    b.folds(p.jid, "Hello", "failed.txt", "offline.txt (not sent)")
    axe.check(b)
    b.press("Choose the file again")
    b.attach("offline.txt", chooser="body > input[type=file]")
    b.folds(p.jid, "Hello", "failed.txt", "offline.txt")
    links = all_bodies(p.bob)[1:]
    assert [upload.get(s, link.removeprefix(s.url)).body for link in links] == [b"xxxxx"] * 2


def test_who_leaves_is_no_member(s, b, online):
    p = Pair(s, b, online)
    p.open()
    b.ask_to_leave()
    b.says("new invitation")
    axe.check(b)
    s.signal.loses = "all"
    b.submit("dialog")
    p.end_session()
    b.until("!!document.querySelector('dialog [role=alert]').textContent")
    assert p.room.jids(p.bob, "member") == [p.ann.bare]
    b.choose(p.jid)
    b.submit("dialog")
    b.lists()
    assert p.room.jids(p.bob, "member") == []
    b.reload()
    b.until(HAS_STARTED)
    assert b.texts("#recent li, .modal.show") == []


def test_leave_tells_the_last_owner_and_a_groups_member_why_they_cant(s, b, online):
    p = Pair(s, b, online)
    group = {"domain": s.domain, "group": p.ann.account.user}
    s.command("group create", **group, title="Family")
    for jid in p.jid, p.ann.bare, p.bob.bare:
        s.command("group add", **group, jid=jid)
    p.open()
    b.ask_to_leave()
    b.says("Everybody in “Family” is a member")
    b.click("document.querySelector('dialog button')")
    s.command("group delete", **group)
    p.room.affiliation(p.bob, p.ann.bare, "owner")
    p.room.affiliation(p.bob, p.bob.bare, "member")
    b.says("is now an owner")
    b.ask_to_leave()
    b.says("You are the only owner")
    assert b.texts("dialog button") == ["Close"]
    axe.check(b)
    b.click("document.querySelector('dialog button')")
    p.room.affiliation(p.ann, p.bob.bare, "owner")
    b.ask_to_leave()
    b.says("new invitation")
    p.room.affiliation(p.ann, p.bob.bare, "member")
    b.submit("dialog")
    b.says("You are the only owner")
    p.room.affiliation(p.ann, p.bob.bare, "owner")
    b.submit("dialog")
    b.lists()
    assert p.room.jids(p.bob, "owner") == [p.bob.bare]


def test_an_owner_removes_a_member_on_her_card(s, b, online):
    p, (carol, dave) = Pair(s, b, online), online(s, 2)
    p.room.affiliation(p.bob, p.ann.bare, "owner")
    for c in carol, dave:
        p.room.affiliation(p.bob, c.bare, "member")
    p.room.join(carol, "Carol")
    post(carol, p.jid, "Roses")
    p.open()
    b.show_members("Bob", "Carol", dave.bare, p.ann.account.user)
    p.room.affiliation(p.bob, dave.bare, "none")
    b.show_members("Bob", "Carol", p.ann.account.user)
    b.click("[...document.querySelectorAll('.occupant-nick')].find((e) => e.textContent.includes('Carol'))")
    b.says("Remove")
    axe.check(b)
    b.show_members()            # Converse has hidden the card on the narrow screen
    b.press("Remove")
    b.submit("dialog")
    for _ in range(2):
        b.show_members("Bob", p.ann.account.user)
        b.says("Members: 2")
        b.reload()
        b.folds(p.jid, "Roses")
    assert p.room.jids(p.bob, "member") == []


@pytest.mark.parametrize("is_away", [False, True])
def test_a_removed_member_loses_the_group_and_gets_a_new_invitation(s, b, online, connect, is_away):
    p = Pair(s, b, online)
    p.post("Hello")
    p.open()
    for change, seen in ("none", "You are no longer a member of Garden"), ("member", "has invited you"):
        if is_away:
            b.open("about:blank")
            s.command("session kick", jid=p.ann.bare)
            p.ann = connect(p.ann.account, server=s, presence="")
        p.room.affiliation(p.bob, p.ann.bare, change)
        if is_away:
            b.open(s.url + "/chat/")
        b.says(seen)
        b.lists()
        if change == "none":
            until(lambda: "false" in mk.to_str(Node(p.ann.bare, BOOKMARKS).items(p.ann)))
            axe.check(b)
    b.agree()
    b.folds(p.jid, "Hello")


def test_a_lost_room_opens_no_other_conversation(s, b, online):
    p = Pair(s, b, online)
    p.open()
    post(p.bob, p.ann.bare, "Sorry")
    b.says("Sorry")
    p.room.affiliation(p.bob, p.ann.bare, "none")
    b.says("You are no longer a member of Garden")
    post(p.bob, p.ann.bare, "Really")
    b.lists((p.bob.bare, 2, "Really"))


def test_members_who_came_while_the_page_was_closed_are_listed(s, b, online):
    p, carol = Pair(s, b, online), s.account().jid
    p.open()
    b.show_members("Bob", p.ann.account.user)
    b.open("about:blank")
    p.room.affiliation(p.bob, carol, "member")
    b.open(s.url + "/chat/")
    b.until(HAS_STARTED)
    b.show_members("Bob", carol, p.ann.account.user)


def test_an_invitation_ends_with_its_membership(s, b, online):
    ann, (bob,) = s.account(), online(s, 1)
    lost, kept = (Room(f"{name}-{ann.user}@conference.{s.domain}") for name in ("lost", "kept"))
    for room, name in (lost, "Lost"), (kept, "Kept"):
        room.create(bob, "Bob", membersonly=1, persistentroom=1, roomname=name)
    lost.affiliation(bob, ann.jid, "member")
    bob.send(f"<message to='{ann.jid}' id='i'><x xmlns='jabber:x:conference' jid='{lost.jid}'/></message>")
    lost.affiliation(bob, ann.jid, "none")
    post(bob, ann.jid, "Hello")
    b.log_in(s, ann)
    b.lists((bob.bare, 1, "Hello"))
    s.command("muc affiliation", room=kept.jid, jid=ann.jid, affiliation="member")
    b.sees(QUESTION, 'Your administrator has invited you to join the groupchat "Kept"')
    s.command("muc affiliation", room=kept.jid, jid=ann.jid, affiliation="none")
    b.sees(QUESTION, None)
    b.until("!document.querySelector('.modal-backdrop')")


def test_the_first_administrator_enters_a_groups_room(s, b, online):
    ann, (bob,) = s.account(), online(s, 1)
    room, group = Room(f"{ann.user}@conference.{s.domain}"), {"domain": s.domain, "group": ann.user}
    s.command("admin grant", jid=ann.jid)
    s.command("muc create", room=room.jid, owner=room.jid, fields="membersonly=1\nwhois=anyone")
    s.command("group create", **group)
    for jid in room.jid, bob.bare:
        s.command("group add", **group, jid=jid)
    room.join(bob, "Bob")
    post(bob, room.jid, "before")
    s.command("group add", **group, jid=ann.jid)
    post(bob, room.jid, "after")
    b.emulate(360, 740)         # where a room does not open by itself
    b.log_in(s, ann)
    b.lists((room.jid, 1, "Bob: after"))
    b.choose(room.jid)
    b.folds(room.jid, "before", "after")
    b.emulate(1280, 800)
    b.show_members("Bob", ann.user)
    assert "no longer" not in b.texts("converse-muc")[0]


def test_a_reply_has_no_quote_in_the_list_and_can_be_edited(s, b, online):
    p = Pair(s, b, online, "direct")
    p.post("Lunch")
    p.open()
    b.act("Lunch", "reply")
    b.write("Yes")
    b.lists((p.jid, 0, "Yes"))
    b.edit("Yes", "Gladly")
    b.folds(p.jid, "Lunch", "Gladly")


def test_a_group_needs_a_name(s, b, online):
    b.log_in(s, s.account())
    b.press("Start a group")
    b.until("""[...document.querySelectorAll('dialog input, .modal[aria-hidden=false] [name=reason]')]
        .some((e) => (e.value = '  ') && !e.form.requestSubmit())""")
    b.says("Give the group a name")
    axe.check(b)


def test_the_picture_viewer_shows_the_files_name(s, b, online):
    p, name = Pair(s, b, online, "direct"), "Tom & Léa, #1.png"
    slot = mk.child(upload.ask(p.bob, name, len(png := base64.b64decode(PNG))), "slot", upload.NS)
    put, get = (mk.child(slot, verb, upload.NS).get("url") for verb in ("put", "get"))
    assert upload.put(s, put.removeprefix(s.url), png).status == 201
    p.post(get, f"<x xmlns='jabber:x:oob'><url>{get}</url></x>")
    p.open()
    b.click("document.querySelector('.chat-msg img.chat-image')")
    b.sees("document.querySelector('.modal-title a')?.textContent", name)

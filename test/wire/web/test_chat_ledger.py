"""Ann uses the web chat, with Bob and in a room, through lost signals, reloads, tabs and restarts.

In one story, messages cross, and each is shown once and in order, or is marked as not sent. The other also
has edits, deletions, reactions, files and changes of members, and follows the oracle.
MEERKAT_TEST_SEEDS=1-30 chooses the seeds.
"""

import os
import random

import pytest

import mk
from mk import browser
from mk.backends import until
from support.chat_oracle import Entry, Oracle
from support.chat_window import DELETED, HAS_STARTED, ChatWindow, chat_site, post, reacts, shared_room
from support.mam import all_bodies, query
from support.tombstones import corrects, retracts, say, send

pytestmark = [pytest.mark.outside("starts a browser"), pytest.mark.heavy]

FIRST, _, LAST = os.environ.get("MEERKAT_TEST_SEEDS", "1").partition("-")
SEEDS = range(int(FIRST), int(LAST or FIRST) + 1)
STEPS, NOT_SENT = 8, " (not sent)"
OUTBOX = "Object.entries(localStorage).filter(([key]) => key.startsWith('meerkat-outbox'))"
SEND_AGAIN = "document.querySelectorAll('.unsent button:first-of-type').forEach((e) => e.click())"
AGREES_OR_IS_BACK = """[document.querySelector('.modal[aria-hidden=false] form.confirm [type=submit]')].some(
    (e) => e ? !e.click() : !!document.querySelector('#recent [data-jid="%s"]'))"""
IS_READ = """[document.querySelector('converse-chat, converse-muc').model].some((chat) =>
    chat.get('read_id') === chat.messages.models.findLast((m) => chat.isChatMessage(m)).id)"""


@pytest.fixture(scope="module")
def s(tmp_path_factory):
    if browser.missing():
        pytest.skip("not installed: " + browser.missing())
    with chat_site(str(tmp_path_factory.mktemp("converse")), muc={"message_rate": 0}) as site:
        yield site


class Story:
    def __init__(self, s, b, connect, seed):
        self.s, self.b, self.connect, self.random = s, b, connect, random.Random(seed)
        phone, self.bob = (connect(s.account(), server=s, presence="") for _ in range(2))
        self.ann, self.room = phone.account, shared_room(self.bob, phone)
        self.ledger = {self.bob.bare: [], self.room.jid: []}
        self.tabs, self.count = 1, 0
        phone.close()
        for jid in self.ledger:
            self.bob_writes(jid)
        b.log_in(s, self.ann)

    def pick(self):
        return self.random.choice(list(self.ledger))

    def text(self, author):
        self.count += 1
        return f"{author}{self.count}"

    def ann_writes(self, jid=None):
        if jid is None:
            self.b.choose(jid := self.pick())
        for _ in range(self.random.randint(1, 2)):
            if self.b.write(text := self.text("ann")):
                self.ledger[jid].append(text)

    def bob_writes(self, jid=None):
        jid = jid or self.pick()
        for _ in range(self.random.randint(1, 3)):
            self.ledger[jid].append(text := self.text("bob"))
            if jid == self.room.jid:
                say(self.bob, jid, text)
            else:
                send(self.bob, self.ann.jid, text)

    def loses_signal(self):
        self.b.choose(jid := self.pick())
        self.s.signal.loses = self.random.choice(["all", "answers"])
        self.bob_writes(jid)
        self.ann_writes(jid)
        event = self.random.choice(["nothing", "restart", "leaves"])
        print("  and", event, self.s.signal.loses)
        if event == "restart":
            self.restart()
        elif event == "leaves":
            self.b.open("about:blank")
        self.s.signal.restore()
        if event == "leaves":
            self.b.open(self.s.url + "/chat/")

    def cut(self):
        self.ann_writes()
        self.s.signal.restore()

    def reload(self):
        self.ann_writes()
        self.b.reload()

    def other_tab(self):
        if self.tabs == 1:
            self.tabs = 2
            self.b.window()
            self.b.open(self.s.url + "/chat/")
        else:
            self.b.window(self.random.randrange(2))

    def restart(self):
        self.s.restart(hard=self.random.random() < 0.5)
        self.bob = self.connect(self.bob.account, server=self.s, presence="")
        self.room.join(self.bob, "Bob")

    def archive(self, jid):
        if jid == self.room.jid:
            return [mk.text(m, "body") for m in self.room.archive(self.bob).values() if mk.text(m, "body")]
        return [body for body in all_bodies(self.bob) if body]

    def expect(self, jid, is_right):
        """is_right(shown, archive) must come true."""
        def look():
            self.b.choose(jid)
            seen[:] = self.b.shown(jid), self.archive(jid)
            return is_right(*seen)
        seen = []
        try:
            until(look, 3 * mk.client.TIMEOUT)
        except AssertionError as e:
            print("outbox:", self.b.run("return " + OUTBOX))
            print("archives:", *map(self.archive, self.ledger))
            print(*(entry["message"] for entry in self.b.console()), sep="\n")
            raise AssertionError(f"{jid}: shown and archived: {seen}; written: {self.ledger[jid]}") from e

    def check(self, jid):
        def in_order(shown, archive):
            """Her message and his may have crossed."""
            return all([m for m in shown if m.startswith(author) and not m.endswith(NOT_SENT)] ==
                       [m for m in archive if m.startswith(author)] for author in ("ann", "bob"))

        def is_complete(shown, archive):
            return in_order(shown, archive) and sorted(
                m.removesuffix(NOT_SENT) for m in shown) == sorted(self.ledger[jid])
        # A tab learns of another's unsent messages when it connects.
        for tab in range(self.tabs):
            self.b.window(tab)
            self.expect(jid, in_order)
        self.b.reload()
        self.expect(jid, is_complete)
        self.b.run(SEND_AGAIN)
        for tab in reversed(range(self.tabs)):
            self.b.window(tab)
            self.expect(jid, lambda shown, archive: is_complete(shown, archive) and
                        len(shown) == len(archive))
        self.b.reload()
        self.expect(jid, lambda shown, archive: shown == archive)


@pytest.mark.parametrize("seed", SEEDS)
def test_each_message_is_shown_once_and_in_order_or_as_not_sent(s, connect, seed):
    s.signal.restore()
    with ChatWindow() as b:
        b.emulate(1280, 800)
        story = Story(s, b, connect, seed)
        steps = [story.ann_writes, story.bob_writes, story.cut, story.reload, story.other_tab, story.restart,
                 story.loses_signal, story.loses_signal]
        interrupting = story.cut, story.restart, story.loses_signal
        for step in story.random.choices(steps, k=STEPS):
            print(step.__name__)
            b.run("window.isCutOff = " + str(step in interrupting).lower())
            step()
            # The next step may interrupt the chat's start, but not the loading of its scripts. A page whose
            # start this step has interrupted is about to load them again.
            b.until("""(window.seen = document.body?.innerText, !!document.querySelector('#site-bar')) &&
                (!window.isCutOff || !!document.documentElement.dataset.started)""", 3 * mk.client.TIMEOUT)
        for jid in story.ledger:
            story.check(jid)


class ChangingStory:
    """One thing happens at a time, so the oracle knows the order. Ann goes to Eve's chat to read no other."""

    def __init__(self, s, b, connect, seed):
        self.s, self.b, self.random, self.oracle = s, b, random.Random(seed), Oracle()
        phone, self.bob, eve = (connect(s.account(), server=s, presence="") for _ in range(3))
        self.ann, self.room, self.eve = phone.account, shared_room(self.bob, phone), eve.bare
        self.carol, self.members = s.account().jid, {"Bob", self.ann.user}
        self.messages, self.reactions, self.count, self.open = set(), {}, 0, None
        self.chats = [self.room.jid, self.bob.bare]     # the room opens by itself
        phone.close()
        for jid in [self.eve, *self.chats]:
            self.oracle.join(jid, "ann")
            self.oracle.join(jid, "bob")
        self.note(self.eve, "bob", post(eve, self.ann.jid, "Hello"))
        for jid in self.chats * 2:
            self.bob_writes(jid)
        b.log_in(s, self.ann)
        for jid in self.chats:
            self.choose(jid)
            self.ann_writes(jid)
            self.check()

    def text(self, kind="m"):
        self.count += 1
        return f"{kind}{self.count}"

    def note(self, jid, author, text):
        self.messages.add(self.oracle.add(jid, Entry(author, text, text)))

    def pick(self, jid, author=None, with_files=True):
        """The place of a message that has not been deleted. Each author keeps one text in each chat."""
        entries = self.oracle.entries
        return self.random.choice([place for place in self.oracle.messages(jid, "ann")
                                   if author in (None, entries[place].author) and
                                   (with_files or not entries[place].text.endswith(".txt"))])

    def archive(self, jid):
        return self.room.archive(self.bob) if jid == self.room.jid else {
            result.id: result.message for result in query(self.bob).results}

    def name_of(self, jid, place):
        """As reactions and retractions have it."""
        key, message = next((key, m) for key, m in self.archive(jid).items()
                            if (mk.text(m, "body") or "").rpartition("/")[2] == self.oracle.entries[place].id)
        return key if jid == self.room.jid else message.get("id")

    def post(self, jid, body="", payload=""):
        post(self.bob, jid if jid == self.room.jid else self.ann.jid, body, payload)

    def toggle(self, place, author):
        emoji = self.random.choice("👍🎉")
        self.reactions[place, author] = self.reactions.get((place, author), set()) ^ {emoji}
        return emoji

    def bob_writes(self, jid):
        self.post(jid, text := self.text())
        self.note(jid, "bob", text)

    def bob_attaches(self, jid):
        url = f"https://files.test/{(name := self.text('f') + '.txt')}"
        self.post(jid, url, f"<x xmlns='jabber:x:oob'><url>{url}</url></x>")
        self.note(jid, "bob", name)

    def bob_edits(self, jid):
        place = self.pick(jid, "bob", with_files=False)
        self.post(jid, text := self.text(), corrects(self.oracle.entries[place].id))
        self.oracle.change(place, text)

    def bob_deletes(self, jid):
        place = self.pick(jid, "bob")
        self.bob_writes(jid)
        place = self.random.choice([place, max(self.messages)])
        self.post(jid, self.text("fallback"), retracts(self.name_of(jid, place)))
        self.oracle.change(place, None)

    def bob_reacts(self, jid):
        self.toggle(place := self.pick(jid), "bob")
        self.post(jid, payload=reacts(self.name_of(jid, place), *self.reactions[place, "bob"]))

    def bob_changes_members(self, _):
        self.members ^= {self.carol}
        self.room.affiliation(self.bob, self.carol, "member" if self.carol in self.members else "none")

    def bob_removes_ann(self, _):
        self.room.affiliation(self.bob, self.ann.jid, "none")
        self.oracle.leave(self.room.jid, "ann")
        self.open = None if self.open == self.room.jid else self.open

    def bob_invites_ann(self, _):
        self.bob_writes(self.room.jid)
        self.room.affiliation(self.bob, self.ann.jid, "member")

    def ann_writes(self, jid):
        assert self.b.write(text := self.text())
        self.note(jid, "ann", text)

    def ann_attaches(self, jid):
        self.b.attach(name := self.text("f") + ".txt")
        self.b.says(name)
        self.note(jid, "ann", name)

    def ann_edits(self, jid):
        place = self.pick(jid, "ann", with_files=False)
        self.b.edit(self.oracle.entries[place].text, text := self.text())
        self.oracle.change(place, text)

    def ann_deletes(self, jid):
        self.b.delete(self.oracle.entries[place := self.pick(jid, "ann")].text)
        self.oracle.change(place, None)

    def ann_reacts(self, jid):
        self.b.react(self.oracle.entries[place := self.pick(jid)].text, self.toggle(place, "ann"))

    def choose(self, jid):
        self.b.choose(jid)
        self.open = jid
        self.check()

    def disturbed(self, step, jid):
        is_hers = step.__name__.startswith("ann")
        trouble = self.random.choice(["none", "reload", "cut", "all", "answers",
                                      "reload" if is_hers else "away"])
        ends_session = trouble in ("all", "answers", "away") and self.random.random() < 0.5
        print(step.__name__, jid, trouble, "kick" * ends_session)
        self.b.until(HAS_STARTED)
        if trouble == "away":
            self.b.open("about:blank")
        self.s.signal.loses = trouble if trouble in ("all", "answers") else ""
        step(jid)
        if ends_session:
            self.s.request("session kick", jid=self.ann.jid)
        if trouble in ("cut", "all", "answers"):
            self.s.signal.restore()
        elif trouble != "none":
            self.b.open(self.s.url + "/chat/")
        if is_hers:
            self.deliver(self.oracle.entries[-1].text)

    def row(self, place):
        text = self.oracle.entries[place].text
        emojis = [emoji for author in ("ann", "bob") for emoji in self.reactions.get((place, author), ())]
        return " ".join([text, *sorted({f"{e}{emojis.count(e)}" for e in emojis})]) if text else DELETED

    def deliver(self, file):
        """She sends again what is marked as not sent. After a reload, she has to choose a file again."""
        def is_done():
            self.b.run(SEND_AGAIN)
            if self.b.run("return !!document.querySelector('body > input[type=file]')"):
                self.b.attach(file, chooser="body > input[type=file]")
            return self.b.run(f"return {OUTBOX}.length === 0 && {HAS_STARTED}")
        until(is_done, 3 * mk.client.TIMEOUT)

    def preview(self, jid, text):
        author = self.oracle.entries[self.oracle.messages(jid, "ann")[-1]].author
        return (f"{self.ann.user if author == 'ann' else 'Bob'}: " if jid == self.room.jid else "") + (
            "File" if text.endswith(".txt") else text)

    def check(self):
        if self.open:
            places = [place for place in self.oracle.kept(self.open, "ann") if place in self.messages]
            self.b.folds(self.open, *map(self.row, places))
            self.b.until(IS_READ)
            self.oracle.mark(self.open, "ann", places[-1])
        if self.open == self.room.jid:
            self.b.show_members(*self.members)
        self.b.lists(*[(jid, unread, self.preview(jid, text))
                       for jid, unread, text, _ in self.oracle.list_of("ann")])

    def play(self, step):
        jid = self.random.choice(self.chats)
        if step.__name__.startswith("ann"):
            self.choose(jid)
        else:
            self.choose(self.random.choice([jid, self.eve, self.eve]))
        if step == self.ann_deletes:
            self.ann_writes(jid)
            self.deliver(None)
            self.check()
        self.disturbed(step, jid)
        self.check()
        if step == self.bob_removes_ann:
            self.disturbed(self.bob_invites_ann, jid)
            # If the page could not change her bookmark, that leads her back without a question.
            self.b.until(AGREES_OR_IS_BACK % self.room.jid)
            self.b.until("!document.querySelector('.modal form.confirm')")
            self.oracle.join(self.room.jid, "ann")
            self.choose(self.room.jid)


@pytest.mark.parametrize("seed", SEEDS)
def test_order_preview_and_count_follow_the_oracle(s, connect, seed):
    s.signal.restore()
    with ChatWindow() as b:
        b.emulate(1280, 800)
        story = ChangingStory(s, b, connect, seed)
        steps = [getattr(story, name) for name in dir(story) if name.startswith(("ann_", "bob_"))
                 and name != "bob_invites_ann"]
        for step in story.random.sample(steps, STEPS):
            story.play(step)
        # The browser's copy is right, and so is what a new login makes of the archive alone.
        for start in b.reload, lambda: (b.press("Log out"), b.says("Stay logged in"), b.log_in(s, story.ann)):
            start()
            for jid in story.chats:
                story.choose(jid)

"""Ann uses the web chat, with Bob and in a room, through lost signals, reloads, tabs and restarts.

Each message is shown once and in order, or is marked as not sent. MEERKAT_TEST_SEEDS=1-30 chooses the seeds.
"""

import os
import random

import pytest

import mk
from mk import browser
from mk.backends import until
from support.chat_window import ChatWindow, chat_site, shared_room
from support.mam import all_bodies
from support.tombstones import say, send

pytestmark = [pytest.mark.outside("starts a browser"), pytest.mark.heavy]

FIRST, _, LAST = os.environ.get("MEERKAT_TEST_SEEDS", "1").partition("-")
STEPS, NOT_SENT = 8, " (not sent)"
OUTBOX = "Object.entries(localStorage).filter(([key]) => key.startsWith('meerkat-outbox'))"


@pytest.fixture(scope="module")
def s(tmp_path_factory):
    if browser.missing():
        pytest.skip("not installed: " + browser.missing())
    with chat_site(str(tmp_path_factory.mktemp("converse"))) as site:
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
        self.b.run("document.querySelectorAll('.unsent button:first-of-type').forEach((e) => e.click())")
        for tab in reversed(range(self.tabs)):
            self.b.window(tab)
            self.expect(jid, lambda shown, archive: is_complete(shown, archive) and
                        len(shown) == len(archive))
        self.b.reload()
        self.expect(jid, lambda shown, archive: shown == archive)


@pytest.mark.parametrize("seed", range(int(FIRST), int(LAST or FIRST) + 1))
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

"""The web chat shows each message once and in order, and none as sent that is not."""

import pytest

import mk
from mk import axe, browser
from mk.backends import until
from mk.pubsub import Node, items
from support.chat_window import ChatWindow, chat_site, shared_room
from support.mam import all_bodies
from support.tombstones import say, send

pytestmark = [pytest.mark.outside("starts a browser"), pytest.mark.heavy]

ENTRIES = "Object.keys(%s).filter((key) => key.startsWith('meerkat-outbox')).length"
MESSAGES = "document.querySelector('converse-chat')?.model?.messages"
# A connection that is lost before that can't be resumed.
HAS_STARTED = "!!document.documentElement.dataset.started"


@pytest.fixture(scope="module")
def s(tmp_path_factory):
    with chat_site(str(tmp_path_factory.mktemp("converse"))) as site:
        yield site


@pytest.fixture
def b(s):
    if browser.missing():
        pytest.skip("not installed: " + browser.missing())
    with ChatWindow() as window:
        window.emulate(1280, 800)
        yield window
    s.signal.restore()


def begin(s, b, phone, bob, **login):
    send(bob, phone.bare, "Hello")
    b.log_in(s, phone.account, **login)
    b.choose(bob.bare)
    b.shows(bob.bare, "Hello")
    b.until(HAS_STARTED)


def end_session(s, account):
    """So that the browser can't resume it, and has its connection back."""
    s.command("session kick", jid=account.jid)
    s.signal.restore()


def test_a_message_waits_and_is_sent_or_marked(s, b, online):
    phone, bob = online(s, 2)
    begin(s, b, phone, bob)
    s.signal.loses = "all"
    b.write("resumed")
    b.shows(bob.bare, "Hello", "resumed (waiting)")
    s.signal.restore()
    b.shows(bob.bare, "Hello", "resumed")

    s.signal.loses = "answers"
    b.write("arrived")
    bob.until(lambda e: mk.text(e, "body") == "arrived")
    s.signal.loses = "all"
    send(bob, phone.bare, "missed")
    b.write("lost")
    b.write("regretted")
    end_session(s, phone.account)
    before = "Hello", "resumed", "arrived", "missed"
    b.shows(bob.bare, *before, "lost (not sent)", "regretted (not sent)")
    b.reload()
    b.shows(bob.bare, *before, "lost (not sent)", "regretted (not sent)")
    b.until("document.querySelector('#recent .preview')?.innerText === 'Not sent: regretted'")
    axe.check(b)
    b.press("Send again")
    b.shows(bob.bare, *before, "regretted (not sent)", "lost")
    b.press("Delete")
    b.shows(bob.bare, *before, "lost")
    assert all_bodies(bob) == [*before, "lost"]
    b.until(ENTRIES % "localStorage" + " === 0")

    # Written while the chat knows that it has no connection.
    b.until(HAS_STARTED)
    s.signal.refuse = True
    s.signal.cut()
    b.says("The chat can't connect")
    assert b.write("later")
    b.shows(bob.bare, *before, "lost", "later (waiting)")
    s.signal.restore()
    b.shows(bob.bare, *before, "lost", "later")
    assert all_bodies(bob) == [*before, "lost", "later"]


def test_a_resumption_does_not_confirm_what_the_archive_lacks(s, b, online):
    """Converse drops stanzas from its queue if it has counted fewer than the server."""
    phone, bob = online(s, 2)
    begin(s, b, phone, bob)
    s.signal.loses = "all"
    b.write("dropped")
    b.until("JSON.stringify(sessionStorage).includes('<body>dropped')")
    b.run("""addEventListener('pagehide', () => Object.entries(sessionStorage)
        .filter(([, text]) => text.includes('unacked_stanzas')).forEach(([key, text]) =>
            sessionStorage[key] = JSON.stringify({ ...JSON.parse(text), unacked_stanzas: [] })))""")
    b.open("about:blank")
    s.signal.restore()
    b.open(s.url + "/chat/")
    b.shows(bob.bare, "Hello", "dropped (not sent)")


def test_a_message_that_another_tab_has_stored_as_waiting_stays_if_it_has_arrived(s, b, online):
    phone, bob = online(s, 2)
    begin(s, b, phone, bob)
    b.write("arrived")
    b.shows(bob.bare, "Hello", "arrived")
    send(bob, phone.bare, "later")
    b.reload()
    b.until(MESSAGES + "?.filter((m) => m.get('is_archived')).length === 3")
    b.run(f"""const model = {MESSAGES}.findWhere({{ message: 'arrived' }});
        {MESSAGES}.create({{ ...model.attributes, id: 'other', origin_id: 'other', msgid: 'other',
            message: 'given up', body: 'given up', delivery: 'unsent', is_archived: false }});
        return new Promise((done) => model.save({{ delivery: 'waiting' }}, {{ success: () => done() }}))""")
    b.reload()
    b.until(HAS_STARTED)
    b.shows(bob.bare, "Hello", "arrived", "later")


@pytest.mark.parametrize("stays,place,other", [
    (True, "localStorage", "sessionStorage"), (False, "sessionStorage", "localStorage")])
def test_unsent_messages_end_with_the_logout(s, b, online, stays, place, other):
    phone, bob = online(s, 2)
    begin(s, b, phone, bob, stay=stays)
    s.signal.loses = "all"
    b.write("lost")
    end_session(s, phone.account)
    b.shows(bob.bare, "Hello", "lost (not sent)")
    assert b.run(f"return [{ENTRIES % place}, {ENTRIES % other}]") == [1, 0]
    b.press("Log out")
    b.says("Messages not sent yet: 1.")
    b.press("Cancel")
    b.shows(bob.bare, "Hello", "lost (not sent)")
    b.press("Log out")
    b.submit("dialog[open]")
    b.says("Stay logged in")
    assert b.run("return " + ENTRIES % place) == 0
    b.log_in(s, phone.account)
    b.choose(bob.bare)
    b.shows(bob.bare, "Hello")


def test_the_account_page_asks_before_it_deletes_unsent_messages(s, b, online):
    phone, bob = online(s, 2)
    begin(s, b, phone, bob)
    s.signal.loses = "all"
    b.write("lost")
    end_session(s, phone.account)
    b.shows(bob.bare, "Hello", "lost (not sent)")
    b.open(s.url + "/account/")
    b.press("Log out")
    b.says("Messages not sent yet: 1.")
    b.press("Cancel")
    assert b.run("return " + ENTRIES % "localStorage") == 1
    b.press("Log out")
    b.submit("dialog[open]")
    b.says("Stay logged in")
    assert b.run("return " + ENTRIES % "localStorage") == 0


def test_a_message_is_sent_again_with_its_encryption(s, b, online):
    phone, bob = online(s, 2)
    with ChatWindow() as his:
        his.log_in(s, bob.account)
        bundles = Node(bob.bare, "urn:xmpp:omemo:2:bundles")
        until(lambda: (answer := bundles.items(phone)).get("type") == "result" and items(answer), 90)
        begin(s, b, phone, bob)
        b.until("[...document.querySelectorAll('.toggle-omemo[data-disabled=false]')]"
                ".some((e) => !e.click())")
        b.until("!!document.querySelector('.toggle-omemo .fa-lock')")
        b.write("first")
        b.shows(bob.bare, "Hello", "first")
        his.choose(phone.bare)
        his.shows(phone.bare, "Hello", "first")
        s.signal.loses = "all"
        b.write("secret")
        b.open("about:blank")
        end_session(s, phone.account)
        b.open(s.url + "/chat/")
        b.shows(bob.bare, "Hello", "first", "secret (not sent)")
        b.press("Send again")
        his.choose(phone.bare)
        his.shows(phone.bare, "Hello", "first", "secret")
    assert ["OMEMO" in body for body in all_bodies(bob) if body] == [False, True, True]


def test_messages_of_one_millisecond_keep_their_order(s, b, online):
    phone, bob = online(s, 2)
    room, steps = shared_room(bob, phone), [f"step {n}" for n in range(12)]
    for to, kind in (phone.bare, "chat"), (room.jid, "groupchat"):
        bob.send("".join(f"<message to='{to}' type='{kind}' id='m{n}'><body>{step}</body></message>"
                         for n, step in enumerate(steps)))
    bob.settle(phone.bare)
    say(bob, room.jid, "end")
    b.log_in(s, phone.account)
    for _ in range(2):
        for jid, last in (bob.bare, []), (room.jid, ["end"]):
            b.choose(jid)
            b.shows(jid, *steps, *last)
        b.until(f"document.querySelector('[data-jid=\"{bob.bare}\"] .preview')?.innerText === 'step 11'")
        b.reload()

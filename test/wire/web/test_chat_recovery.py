"""What the web chat shows after a reload, a lost connection or a restart, and what a logout leaves."""

import pytest

import mk
from mk import axe, browser
from mk.backends import until
from mk.pubsub import Node, items, ok
from support.chat_window import ChatWindow, chat_site, shared_room
from support.tombstones import say, send

pytestmark = [pytest.mark.outside("starts a browser"), pytest.mark.heavy]

CLOCK = """{ const Real = Date, now = () => Real.now() + %d;
    window.Date = new Proxy(Real, { construct: (_, args) => new Real(...args.length ? args : [now()]),
        get: (_, name) => name === 'now' ? now : Real[name] }); }"""
# Otherwise the history that is in sight is fetched again, which hides a wrong order.
NO_SCROLLING_BACK = "IntersectionObserver.prototype.observe = () => {};"
STORED = """new Promise((done) => indexedDB.open('converse-persistent').onsuccess = async ({ target }) => {
    const db = target.result, read = (name) => new Promise((got) =>
        db.transaction(name).objectStore(name).getAll().onsuccess = (e) => got(e.target.result));
    done(JSON.stringify(await Promise.all([...db.objectStoreNames].map(read))));
    db.close(); })"""
# Reloads at the first answer with this text, before the browser's database has what it says.
RELOAD_AT = """window.WebSocket = class extends WebSocket { constructor(...args) {
    super(...args);
    this.addEventListener('message', ({ data }) => {
        if (localStorage.hasReloaded || !data.includes(%r)) return;
        localStorage.hasReloaded = true;
        IDBObjectStore.prototype.put = () => ({});
        setTimeout(() => location.reload(), 200);
    }); } }"""
CHAT = "document.querySelector('converse-chat')?.model"
GAPS = CHAT + "?.messages.filter((m) => m.fetchMissingMessages && m.get('start'))"
MEMBERS = "[...document.querySelectorAll('.occupant-nick')].map((e) => e.textContent.trim()).sort()"


@pytest.fixture(scope="module")
def s(tmp_path_factory):
    if browser.missing():
        pytest.skip("not installed: " + browser.missing())
    with chat_site(str(tmp_path_factory.mktemp("converse")), mam={"search": True},
                   muc={"message_rate": 0}, **{"account-page": {}}) as site:
        yield site


@pytest.fixture
def b(s):
    with ChatWindow() as window:
        window.emulate(1280, 800)
        yield window
    s.signal.restore()


def stored(b, *texts):
    records = b.run("return " + STORED)
    return [text for text in texts if text in records]


@pytest.mark.parametrize("kind", ["groupchat", "chat"])
def test_a_reload_keeps_the_order_although_the_clock_is_fast(s, b, online, kind):
    phone, bob = online(s, 2)
    jid = shared_room(bob, phone).jid if kind == "groupchat" else bob.bare
    steps = [f"step {n}" for n in range(56)]

    def write(*texts):
        for text in texts:
            if kind == "groupchat":
                s.command("muc say", user=bob.bare, room=jid, text=text)
            else:
                send(bob, phone.bare, text)
    b.devtools("Page.addScriptToEvaluateOnNewDocument", source=CLOCK % 120000 + NO_SCROLLING_BACK)
    write("Hello")
    b.log_in(s, phone.account)
    b.choose(jid)
    b.shows(jid, "Hello")
    b.write("mine")
    b.shows(jid, "Hello", "mine")
    write(*steps)
    b.shows(jid, "Hello", "mine", *steps)
    until(lambda: stored(b, steps[-1]))
    b.open("about:blank")
    write("missed")
    b.open(s.url + "/chat/")
    until(lambda: b.run("return " + STORED).count('"is_archived":true') >= 50, 60)
    b.shows(jid, "Hello", "mine", *steps, "missed")


def reload_with_gap(b, jid):
    until(lambda: stored(b, '"gap_start":"'))
    b.reload()
    b.choose(jid)
    b.until(GAPS + ".length > 0 && !!document.documentElement.dataset.started", 3 * mk.client.TIMEOUT)


def test_a_gap_in_the_history_stays_until_it_is_filled(s, b, online):
    phone, bob = online(s, 2)
    steps = [f"step {n}" for n in range(56)]
    b.devtools("Page.addScriptToEvaluateOnNewDocument", source=NO_SCROLLING_BACK)
    send(bob, phone.bare, "Hello")
    b.log_in(s, phone.account)
    until(lambda: stored(b, '"is_archived":true'), 60)
    b.open(s.url + "/chat/config.json")
    b.run("sessionStorage.clear()")                    # so that the session is not resumed
    for text in steps:
        send(phone, bob.bare, text)
    b.open(s.url + "/chat/")
    b.choose(bob.bare)
    b.shows(bob.bare, "Hello", *steps[6:])
    reload_with_gap(b, bob.bare)

    # Its query fails.
    assert b.run(f"""return Promise.all({GAPS}.map((gap) => (gap.set('before', 'unknown'), gap)
        .fetchMissingMessages())).then(() => [{GAPS}.length, !!{CHAT}.get('gap_start')])""") == [0, True]
    reload_with_gap(b, bob.bare)
    b.run(GAPS + ".forEach((gap) => gap.fetchMissingMessages())")
    b.shows(bob.bare, "Hello", *steps)
    b.until(f"!{CHAT}.get('gap_start')")


def test_the_gap_after_a_search_result_outlasts_a_reload(s, b, online):
    phone, bob = online(s, 2)
    b.devtools("Page.addScriptToEvaluateOnNewDocument", source=NO_SCROLLING_BACK)
    for text in "Roses", *map(str, range(105)):
        send(phone, bob.bare, text)
    b.log_in(s, phone.account)
    b.choose(bob.bare)
    b.until(CHAT + ".messages.length > 50")
    b.press("Search messages")
    b.submit("#history-search", words="Roses")
    b.until("[...document.querySelectorAll('#history-search li button')].some((e) => !e.click())")
    until(lambda: stored(b, "Roses"))
    reload_with_gap(b, bob.bare)


def test_a_room_and_the_list_stay_readable_without_a_connection(s, b, online):
    phone, bob = online(s, 2)
    room = shared_room(bob, phone)
    say(bob, room.jid, "Roses")
    send(bob, phone.bare, "Hello")
    b.log_in(s, phone.account)
    b.choose(bob.bare)
    b.choose(room.jid)
    b.shows(room.jid, "Roses")
    b.until("new Promise((done) => setTimeout(done, 2000, true))")    # the start ends
    s.signal.refuse = True
    s.signal.cut()
    b.says("The chat can't connect")
    assert (b.shown(room.jid), len(b.texts("#recent li"))) == (["Roses"], 2)
    assert "I am online" not in b.run("return document.body.innerText")
    b.choose(bob.bare)
    b.run(f"document.querySelector('#recent [data-jid=\"{room.jid}\"]').click()")
    b.shows(room.jid, "Roses")
    assert b.run("""const { x, y } = document.querySelector('converse-muc .chat-msg').getBoundingClientRect();
        return !!document.elementFromPoint(x + 5, y + 5)?.closest('converse-muc')""")

    b.emulate(360, 740)
    b.until("""(window.seen = ['#site-notice', 'converse-muc-heading', 'converse-muc .box-flyout']
        .map((name) => document.querySelector(name).getBoundingClientRect())) &&
        seen[0].bottom <= seen[1].top + 1 && seen[2].bottom <= innerHeight + 1""")
    assert not b.texts("#site-notice a")
    s.signal.restore()
    b.choose(room.jid)
    assert b.write("Tulips")
    b.shows(room.jid, "Roses", "Tulips")


@pytest.mark.parametrize("is_in_room", [False, True])
def test_a_reload_shows_this_tabs_conversation_although_another_is_stored_as_open(s, b, online, is_in_room):
    """All tabs write to one storage."""
    phone, bob = online(s, 2)
    room = shared_room(bob, phone)
    send(bob, phone.bare, "Hello")
    b.log_in(s, phone.account)
    other, own = (bob.bare, room.jid) if is_in_room else (room.jid, bob.bare)
    b.choose(other)
    b.choose(own)
    b.until("!!document.documentElement.dataset.started")
    b.run("""const chat = document.querySelector('.chatbox[jid]').model.collection.get(arguments[0]);
        return new Promise((success) => chat.save({ hidden: false }, { success, silent: true }))
            .then(() => true)""", other)
    b.reload()
    b.until("!!document.documentElement.dataset.started")
    assert b.run("return [...document.querySelectorAll('.chatbox[jid]')].map((e) => e.model.id)") == [own]


@pytest.mark.parametrize("answer", ["jabber:iq:roster", "<conference"])
def test_a_reload_during_the_start_loses_no_room_and_no_contact(s, b, online, answer):
    ann, bob = online(s, 2)
    room = shared_room(bob, ann)
    ok(ann.iq("set", f"<query xmlns='jabber:iq:roster'><item jid='{bob.bare}' name='Robert'/></query>"))
    b.devtools("Page.addScriptToEvaluateOnNewDocument", source=RELOAD_AT % answer)
    b.log_in(s, ann.account)
    b.until("performance.getEntriesByType('navigation')[0].type === 'reload'")
    b.until(f"document.querySelector('#recent [data-jid=\"{room.jid}\"] .name')?.textContent === 'Garden'")
    b.says("Robert")


def test_after_an_interrupted_start_the_page_reloads_only_while_the_server_answers(s, b):
    """Without a signal, the browser would show its error page. Here it lasts for one login."""
    b.log_in(s, s.account())
    b.until("!!document.documentElement.dataset.started")
    b.run("""const real = fetch;
        Object.defineProperty(document.documentElement, 'dataset', { value: {} });
        window.requests = 0;
        window.fetch = (...args) => ++requests === 1 || window.hasSignal ? real(...args)
            : Promise.reject(new TypeError('no signal'));""")
    s.signal.cut()
    b.until("window.requests > 1", 3 * mk.client.TIMEOUT)
    b.run("window.hasSignal = true")
    b.until("!window.hasSignal && !!document.querySelector('#recent')", 3 * mk.client.TIMEOUT)


def test_logins_that_are_cut_off_are_repeated_with_growing_pauses(s, b, online):
    phone, bob = online(s, 2)
    send(bob, phone.bare, "Hello")
    b.devtools("Page.addScriptToEvaluateOnNewDocument", source="""window.logins = [];
        WebSocket.prototype.send = new Proxy(WebSocket.prototype.send, { apply: (send, socket, [text]) =>
            text.startsWith('<auth') && logins.push(Date.now()) <= (localStorage.cuts ?? 2)
                ? socket.close() : send.call(socket, text) });""")
    b.log_in(s, phone.account)
    b.choose(bob.bare)
    b.write("Hi")
    b.shows(bob.bare, "Hello", "Hi")
    _, second, third = b.run("return logins")
    assert third - second >= 2000

    # Converse has also scheduled a reconnection, three seconds after the cut. It must not end this login.
    b.run("localStorage.cuts = 1")
    b.reload()
    b.until("logins.length > 1 && new Promise((done) => setTimeout(done, 5000, true))")
    assert b.run("return [logins.length, !!document.documentElement.dataset.started]") == [2, True]


def test_the_pause_also_grows_if_connections_end_right_after_their_login(s, b):
    b.log_in(s, s.account())
    b.until("!!document.documentElement.dataset.started")
    b.run("""window.logins = [];
        WebSocket.prototype.send = new Proxy(WebSocket.prototype.send, { apply(send, socket, [text]) {
            if (text.startsWith('<auth') && logins.push(Date.now()))
                socket.addEventListener('message', ({ data }) => /^<(resumed|enabled)/.test(data) &&
                    setTimeout(() => socket.close(), 100));
            return send.call(socket, text);
        } });""")
    s.signal.cut()
    b.until("logins.length > 3", 3 * mk.client.TIMEOUT)
    assert b.run("return logins[3] - logins[2]") >= 2000
    b.says("The chat can't connect")


def test_members_and_contacts_are_right_after_a_restart(s, b, online, connect):
    phone, bob, carol = online(s, 3)
    room, ann = shared_room(bob, phone), phone.account
    room.affiliation(bob, carol.bare, "member")
    room.join(carol, "Carol")
    say(carol, room.jid, "Roses")
    ok(phone.iq("set", f"<query xmlns='jabber:iq:roster'><item jid='{bob.bare}'/></query>"))
    phone.send(f"<presence type='subscribe' to='{bob.bare}'/>")
    bob.until(lambda e: e.get("type") == "subscribe")
    bob.send(f"<presence type='subscribed' to='{ann.jid}'/>")
    send(bob, ann.jid, "Hello")
    b.log_in(s, ann)
    b.choose(room.jid)
    b.write("Tulips")
    b.shows(room.jid, "Roses", "Tulips")
    b.run("document.querySelector('converse-muc').model.save({ hidden_occupants: false })")

    def look():
        b.choose(room.jid)
        b.shows(room.jid, *said)
        return b.run(f"""return [{MEMBERS}, [...document.querySelectorAll('converse-roster-contact')]
            .find((e) => e.model.id === '{bob.bare}')?.model.getStatus()]""")

    def is_right():
        seen = []
        try:
            until(lambda: seen.append(look()) or seen[-1] == [["Bob", "Carol", ann.user], "online"],
                  3 * mk.client.TIMEOUT)
        except AssertionError as e:
            raise AssertionError(seen[-1:]) from e
    said = ["Roses", "Tulips"]
    is_right()
    b.choose(bob.bare)
    s.signal.loses = "all"
    b.write("lost")
    s.restart()
    s.signal.restore()
    bob = connect(bob.account, server=s, presence="")
    room.join(bob, "Bob")
    say(bob, room.jid, "Again")
    said.append("Again")
    is_right()
    b.reload()
    is_right()
    # A new tab knows Carol only from the room's list and from her message.
    b.open("about:blank")
    b.window()
    b.open(s.url + "/chat/")
    is_right()


def test_an_owner_adds_a_member_to_a_group_with_an_emoji(s, b, online):
    phone, bob, carol = online(s, 3)
    room = shared_room(bob, phone)
    room.affiliation(bob, phone.bare, "owner")
    b.log_in(s, phone.account)
    b.choose(room.jid)
    assert b.run("return document.querySelector('converse-avatar').getInitials('Oma 🎉')") == "O"
    b.run("document.querySelector('converse-muc').model.save({ hidden_occupants: false })")
    b.until("[...document.querySelectorAll('converse-muc-occupants .dropdown-item')]"
            ".some((e) => e.textContent.includes('Invite someone') && !e.click())")
    b.until("!!document.querySelector('.modal.show [name=invitee_jids]')")
    b.run("""const field = document.querySelector('.modal.show [name=invitee_jids]:is(input)');
        field.value = arguments[0];
        field.form.requestSubmit()""", carol.bare)
    b.until(f"{MEMBERS}.includes('{carol.bare}')")
    room.affiliation(bob, carol.bare, "owner")
    b.says(f"{carol.bare} is now an owner")
    b.press("Search messages")
    b.submit("#history-search", words='"')
    b.says("Messages found: 0")


@pytest.mark.parametrize("page", ["chat", "account"])
def test_a_logout_deletes_the_messages(s, b, online, page):
    phone, bob = online(s, 2)
    room = shared_room(bob, phone)
    say(bob, room.jid, "Roses")
    send(bob, phone.bare, "Lunch")
    b.log_in(s, phone.account)
    until(lambda: len(stored(b, "Roses", "Lunch")) == 2, 60)
    if page == "account":
        b.open(s.url + "/account/")
        b.says("Log out")
    b.press("Log out")
    b.says("Stay logged in")
    assert stored(b, "Roses", "Lunch") == []
    b.log_in(s, phone.account)
    for jid, text in (room.jid, "Roses"), (bob.bare, "Lunch"):
        b.choose(jid)
        b.shows(jid, text)


def leave_unsent(s, b, phone, bob, **login):
    send(bob, phone.bare, "Lunch")
    b.log_in(s, phone.account, **login)
    b.choose(bob.bare)
    b.shows(bob.bare, "Lunch")
    b.until("!!document.documentElement.dataset.started")
    s.signal.loses = "all"
    b.write("Dinner")
    b.shows(bob.bare, "Lunch", "Dinner (waiting)")


def anywhere(b, *texts):
    records = b.run(f"return {STORED}.then((all) => all + JSON.stringify([localStorage, sessionStorage]))")
    return [text for text in texts if text in records]


@pytest.mark.parametrize("stays", [True, False])
def test_a_logout_on_the_account_page_deletes_unsent_messages(s, b, online, stays):
    phone, bob = online(s, 2)
    leave_unsent(s, b, phone, bob, stay=stays)
    s.command("session kick", jid=phone.bare)
    s.signal.restore()
    b.shows(bob.bare, "Lunch", "Dinner (not sent)")
    b.open(s.url + "/account/")
    b.press("Log out")
    b.says("Stay logged in")
    assert anywhere(b, "Lunch", "Dinner") == []


@pytest.mark.parametrize("comes", ["herself", "another"])
def test_messages_outlast_an_ended_login_only_for_their_owner(s, b, online, comes):
    phone, bob = online(s, 2)
    ann = phone.account
    leave_unsent(s, b, phone, bob)
    until(lambda: stored(b, "Lunch"))
    # Another tab notices the end first.
    b.run("window.fetch = () => new Promise(() => {})")
    s.command("account password", jid=ann.jid, password=ann.password)
    s.signal.restore()
    b.window()
    b.open(s.url + "/account/")
    b.says("Your login has ended.")
    b.window(0)
    b.says("Stay logged in")
    assert anywhere(b, "Lunch", "Dinner") == ["Lunch", "Dinner"]
    if comes == "another":
        b.log_in(s, s.account())
    else:
        b.log_in(s, ann, stay=False)
        b.press("Log out")
        b.says("Messages not sent yet: 1.")
        b.submit("dialog[open]")
        b.says("Stay logged in")
    assert anywhere(b, "Lunch", "Dinner") == []


def test_a_logout_deletes_encrypted_messages_only_if_asked_to(s, b, online):
    phone, bob = online(s, 2)
    with ChatWindow() as his:
        his.log_in(s, bob.account)
        bundles = Node(bob.bare, "urn:xmpp:omemo:2:bundles")
        until(lambda: (answer := bundles.items(phone)).get("type") == "result" and items(answer), 90)
    send(bob, phone.bare, "Lunch")
    b.log_in(s, phone.account)
    b.choose(bob.bare)
    b.until("[...document.querySelectorAll('.toggle-omemo[data-disabled=false]')].some((e) => !e.click())")
    b.until("!!document.querySelector('.toggle-omemo .fa-lock')")
    b.write("Surprise")
    b.shows(bob.bare, "Lunch", "Surprise")
    b.until("!Object.keys(localStorage).some((key) => key.startsWith('meerkat-outbox'))")
    for deletes, left in (False, ["Surprise"]), (True, []):
        b.choose(bob.bare)
        b.shows(bob.bare, "Lunch", "Surprise")
        b.press("Log out")
        b.says("Encrypted messages in this browser: 1")
        axe.check(b)
        b.run("""document.querySelector('dialog input').checked = arguments[0];
            document.querySelector('dialog form').requestSubmit()""", deletes)
        b.says("Stay logged in")
        assert stored(b, "Lunch", "Surprise", "identity_keypair") == [*left, "identity_keypair"]
        if left:
            b.log_in(s, phone.account)

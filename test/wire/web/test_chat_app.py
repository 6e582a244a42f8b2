"""The web chat as an everyday app: missed messages, next steps, installation and notifications."""

import contextlib
import json

import pytest

import mk
from mk import axe, browser, keyboard
from mk.backends import until
from mk.muc import Room
from mk.pubsub import Node, items, ok
from support.chat_window import BOOKMARKS, ChatWindow, chat_site, shared_room
from support.tombstones import say, send
from support.webpush import Browser, PushService, b64

pytestmark = [pytest.mark.outside("starts a browser"), pytest.mark.heavy]

MDS = "urn:xmpp:mds:displayed:0"
# Notices disappear after some seconds.
RECORD_NOTICES = """window.notices = new Set();
    new MutationObserver(() => document.querySelectorAll('.chat-info__message').forEach((e) =>
        e.textContent.trim() && notices.add(e.textContent.trim())))
        .observe(document, { subtree: true, childList: true })"""
# A browser subscribes only at its maker's push service, which a test can't reach.
SUBSCRIBE = """const subscription = { toJSON: () => arguments[0] };
    PushManager.prototype.subscribe = async function () {
        window.isCurrent = this === (await navigator.serviceWorker.getRegistration('/chat/'))?.pushManager;
        return subscription;
    }"""
IS_IN_VIEW = """[...document.querySelectorAll('.found .chat-msg__text')].some((e) => e.innerText === %r &&
    e.contains(document.elementFromPoint(e.getClientRects()[0].x + 5, e.getClientRects()[0].y + 5)))"""
# From the end of the login on, a transaction keeps Converse from its stored conversations for three seconds.
BUSY_STORAGE = """indexedDB.open('converse-persistent').onsuccess = ({ target: { result: db } }) => {
    WebSocket.prototype.send = new Proxy(WebSocket.prototype.send, { apply(send, socket, [text]) {
        if (text.startsWith('<enable')) {
            const names = [...db.objectStoreNames], end = Date.now() + 3000;
            const store = db.transaction(names, 'readwrite').objectStore(names[0]);
            (function hold() { if (Date.now() < end) store.get(0).onsuccess = hold; })();
        }
        return send.call(socket, text);
    } });
}"""
SHOWN = "navigator.serviceWorker.getRegistration('/chat/').then((r) => r.getNotifications())"
CLICK = """registration.getNotifications().then((all) =>
    dispatchEvent(new NotificationEvent('notificationclick', { notification: all.find((n) => n.data) })))"""


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    with contextlib.closing(PushService(str(tmp_path_factory.mktemp("push") / "certs"))) as made:
        yield made


@pytest.fixture(scope="module")
def s(tmp_path_factory, service):
    with chat_site(str(tmp_path_factory.mktemp("converse")), invite={"accounts": True}, mam={"search": True},
                   webpush={"ca_file": service.cafile, "unsafe_private_addresses": True}) as site:
        yield site


@pytest.fixture
def b():
    if browser.missing():
        pytest.skip("not installed: " + browser.missing())
    with ChatWindow() as window:
        window.emulate(1280, 800)
        yield window


def workers(b):
    return [t for t in b.devtools("Target.getTargets")["targetInfos"] if t["url"].endswith("/worker.js")]


def in_worker(b, s, script):
    # The browser stops a worker that has been idle for 30 seconds.
    b.devtools("ServiceWorker.startWorker", scopeURL=s.url + "/chat/")
    until(lambda: workers(b))
    worker, = workers(b)
    b.devtools("Target.sendMessageToTarget",
               **b.devtools("Target.attachToTarget", targetId=worker["targetId"]),
               message=json.dumps({"id": 1, "method": "Runtime.evaluate", "params": {"expression": script}}))


def notifies(b, cause, title, body):
    """Chromium may forget a notification that is listed while it appears, so cause() is repeated."""
    def is_shown():
        if [title, body] in b.run(f"return {SHOWN}.then((all) => all.map((n) => [n.title, n.body]))"):
            return True
        cause()
    until(is_shown, 3 * mk.client.TIMEOUT)


def lists(b, *rows):
    """Waits for these rows, each a client and its count of unread messages."""
    b.until("""(window.seen = [...document.querySelectorAll('#recent li button')].map((e) =>
        e.dataset.jid + ' ' + (e.querySelector('.count')?.textContent ?? 0)).join()) === %r"""
            % ",".join("%s %d" % (c.bare, n) for c, n in rows))


def test_what_the_phone_has_got_is_listed_until_it_is_read_anywhere(s, b, online):
    phone, answered, read, waiting = online(s, 4)
    positions, ids = Node(phone.bare, MDS), {}

    def read_on_phone(c, text):
        ok(positions.publish(phone, c.bare, "<displayed xmlns='%s'><stanza-id xmlns='urn:xmpp:sid:0' by='%s' "
                             "id='%s'/></displayed>" % (MDS, phone.bare, ids[text])))
    send(answered, phone.bare, "Lunch?")
    send(phone, answered.bare, "Yes")
    for c, text in (read, "one"), (read, "two"), (waiting, "three"), (waiting, "four"):
        c.message(phone.bare, text, "chat")
        ids[text] = mk.child(phone.until(lambda e: mk.text(e, "body") == text), "stanza-id").get("id")
    read_on_phone(read, "one")
    b.log_in(s, phone.account)
    lists(b, (waiting, 2), (read, 1), (answered, 0))
    read_on_phone(read, "two")
    b.run("document.querySelector('#recent li button').click()")
    lists(b, (waiting, 0), (read, 0), (answered, 0))
    until(lambda: waiting.bare in dict(items(positions.items(phone))))
    b.open("about:blank")
    send(answered, phone.bare, "Where?")
    b.window()
    b.open(s.url + "/chat/")
    lists(b, (answered, 1), (waiting, 0), (read, 0))
    axe.check(b)


def test_the_empty_pane_leads_to_a_private_group(s, b, online):
    phone, bob, eve = online(s, 3)
    for c, name in (bob, "Bartholomew Featherstone"), (eve, "Eve"):
        ok(phone.iq("set", f"<query xmlns='jabber:iq:roster'><item jid='{c.bare}' name='{name}'/></query>"))
    b.log_in(s, phone.account)
    b.until("!!document.querySelector('#welcome a[href=\"/account/#/invitations\"]')?.checkVisibility()")
    axe.check(b)
    b.says("Eve")
    b.press("Start a group")
    b.click("[...document.querySelectorAll('dialog label')].find((e) => /^Bart/.test(e.innerText))")
    b.submit("dialog", name="Garden")
    b.until("!!document.querySelector('converse-muc .chat-textarea')")
    room = Room(b.until("document.querySelector('#recent li button')?.dataset.jid"))
    until(lambda: {"muc_membersonly", "muc_nonanonymous", "muc_persistent"} <= set(room.disco(phone)[1]))
    bob.until(lambda e: mk.child(e, "x", "jabber:x:conference") is not None)
    room.join(bob, "Bob")
    assert room.jids(bob, "member") == [bob.bare]
    b.run("document.querySelector('converse-muc').model.save({ hidden_occupants: false })")
    b.says("Members: 2")
    b.until("""[...document.querySelectorAll('.occupant-badges .badge')].filter((e) => e.checkVisibility())
        .map((e) => getComputedStyle(e, '::after').content).join() === '"Owner"'""")
    axe.check(b)


@pytest.mark.parametrize("is_phone_online", [False, True])
def test_an_invitation_is_shown_once_and_with_names(s, b, online, is_phone_online):
    phone, rose = online(s, 2)
    room = Room(f"{phone.account.user}@conference.{s.domain}")
    room.create(rose, "Rose", membersonly=1, persistentroom=1, publicroom=0, roomname="Summer holiday")
    room.affiliation(rose, phone.bare, "member")
    ok(rose.iq("set", "<vCard xmlns='vcard-temp'><FN>Grandma Rose</FN></vCard>"))
    if not is_phone_online:
        phone.close()
    rose.send(f"<message to='{phone.bare}' id='i'>"
              f"<x xmlns='jabber:x:conference' jid='{room.jid}'/></message>")
    send(rose, phone.bare, "Hello")
    b.log_in(s, phone.account)
    lists(b, (rose, 1))
    b.until("!!document.querySelector('.modal[aria-hidden=false] form.confirm')")
    assert b.texts(".modal form strong") == [
        'Grandma Rose has invited you to join the groupchat "Summer holiday"']
    for kind in "mousePressed", "mouseReleased":
        b.devtools("Input.dispatchMouseEvent", type=kind, x=5, y=500, button="left", clickCount=1)
    assert b.run("return !!document.querySelector('.modal.show form.confirm')")
    b.run("document.querySelector('.modal form').requestSubmit()")
    rose.until(lambda e: e.get("from") == room.at(phone.account.user))


def test_back_leads_to_the_list_on_a_phone(s, b, online):
    phone, bob = online(s, 2)
    send(bob, phone.bare, "Hello")
    b.emulate(360, 740)
    b.log_in(s, phone.account)
    lengths = set()
    for leave in ["history.back()", "document.querySelector('converse-controlbox-navback > *').click()"] * 2:
        b.choose(bob.bare)
        b.run(leave)
        b.until("!document.querySelector('converse-chat') && !history.state && "
                "document.querySelector('#recent').checkVisibility()")
        lengths.add(b.run("return history.length"))
    assert len(lengths) == 1


def test_a_stored_count_is_corrected_although_the_browsers_storage_is_slow(s, b, online):
    phone, bob = online(s, 2)
    bob.message(phone.bare, "one", "chat")
    id_ = mk.child(phone.until(lambda e: mk.text(e, "body")), "stanza-id").get("id")
    b.log_in(s, phone.account)
    lists(b, (bob, 1))
    b.until("!!document.documentElement.dataset.started")
    b.open("about:blank")
    ok(Node(phone.bare, MDS).publish(phone, bob.bare, f"""<displayed xmlns='{MDS}'>
        <stanza-id xmlns='urn:xmpp:sid:0' by='{phone.bare}' id='{id_}'/></displayed>"""))
    b.window()
    b.devtools("Page.addScriptToEvaluateOnNewDocument", source=BUSY_STORAGE)
    b.open(s.url + "/chat/")
    lists(b, (bob, 0))


def test_a_search_result_stays_in_view_while_older_messages_arrive(s, b, online):
    phone, bob = online(s, 2)
    for n in range(160):
        bob.message(phone.bare, "Where is the plum jam?" if n == 9 else f"n{n}", "chat")
    bob.settle(phone.bare)
    b.log_in(s, phone.account)
    b.choose(bob.bare)
    b.run("""const { ui, messages } = document.querySelector('converse-chat').model;
        ui.once('change:scrolled', () => requestAnimationFrame(() =>
            messages.trigger('add', messages.first(), messages, {})))""")
    b.press("Search messages")
    b.submit("dialog", words="plum")
    b.says("Messages found: 1")
    b.run("document.querySelector('dialog li button').click()")
    b.until(IS_IN_VIEW % "Where is the plum jam?")
    b.write("In the cellar")
    b.until(IS_IN_VIEW.replace(".found ", "") % "In the cellar")


def test_missed_messages_are_counted_and_a_search_leads_to_an_old_one(s, b, online):
    phone, bob, eve = online(s, 3)
    room = shared_room(bob, phone)
    say(bob, room.jid, "Plums are ripe")
    for c, count in (bob, 70), (eve, 260):
        for n in range(count):
            c.message(phone.bare, "Where is the plum jam?" if n == 9 and c is eve else f"n{n}", "chat")
        c.settle(phone.bare)
    b.log_in(s, phone.account)
    b.until("(window.seen = [...document.querySelectorAll('#recent .count')].map((e) => e.innerText).join())"
            ".startsWith('99+,70')", 3 * mk.client.TIMEOUT)
    for words, found in ("plum jam", "Where is the plum jam?"), ("ripe", "Plums are ripe"):
        b.press("Search messages")
        b.says("Encrypted messages are not found")
        b.submit("dialog", words="plum")
        b.says("Messages found: 2")
        if words != "ripe":
            axe.check(b)
        b.submit("dialog", words=words)
        b.says("Messages found: 1")
        b.run("document.querySelector('dialog li button').click()")
        b.until(IS_IN_VIEW % found)
    assert b.texts(f"#recent [data-jid='{room.jid}'] time") == b.texts("converse-muc .chat-msg__time")


@pytest.mark.parametrize("name,nick,is_private", [
    ("Hélène 🌻", "Hélène 🌻", True), ("Bob", "Bob-2", False), ("", None, True)])
def test_a_bookmarked_room_shows_her_name_and_no_routine_notices(s, b, online, name, nick, is_private):
    phone, bob = online(s, 2)
    room = Room(f"{phone.account.user}@conference.{s.domain}")
    room.create(bob, "Bob", membersonly=int(is_private), whois="anyone", persistentroom=1)
    room.affiliation(bob, phone.bare, "member")
    room.send_subject(bob, "Sunday")
    room.said(bob, "Welcome home")
    ok(phone.iq("set", f"<vCard xmlns='vcard-temp'><NICKNAME>{name}</NICKNAME></vCard>"))
    ok(Node(phone.bare, BOOKMARKS).publish(phone, room.jid,
                                           f"<conference xmlns='{BOOKMARKS}' autojoin='true'/>"))
    b.devtools("Page.addScriptToEvaluateOnNewDocument", source=RECORD_NOTICES)
    b.log_in(s, phone.account)
    bob.until(lambda e: e.get("from") == room.at(nick or phone.account.user))
    b.until("document.querySelector('converse-muc')?.innerText.includes('Welcome home')")
    assert b.run("return [...notices]") == ([] if is_private else ["This groupchat is not anonymous"])


def test_the_open_conversation_is_still_listed_after_a_logout(s, b, online):
    phone, bob = online(s, 2)
    send(bob, phone.bare, "Lunch?")
    b.log_in(s, phone.account)
    lists(b, (bob, 1))
    b.run("document.querySelector('#recent li button').click()")
    lists(b, (bob, 0))
    b.press("Log out")
    b.says("Stay logged in")
    b.log_in(s, phone.account)
    lists(b, (bob, 0))


def test_a_family_finds_contacts_by_name_and_the_way_to_invite(s, b, make_server, online, connect):
    site = make_server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "webchat": s.config["host_types"]["people"]["plugins"]["webchat"],
        "invite": {"accounts": False}, "search": mk.off("setup gives a family none")}}}}, start=False)
    site.url = "http://localhost:%d" % site.add_http(unsafe_plain_without_tls=True)
    site.config["host_types"]["people"]["plugins"]["admin"] = {"administrators": [f"ann@{site.domain}"]}
    helene, tom = online(site.start(), 2)
    phone = connect(site.account("ann"), server=site, presence="")
    for c, name in (helene, "Hélène Dupont"), (tom, "Tom Dupont"):
        ok(phone.iq("set", f"<query xmlns='jabber:iq:roster'><item jid='{c.bare}' name='{name}'/></query>"))
    b.log_in(site, phone.account)
    b.says("Tom Dupont")
    b.press("Find somebody")
    b.until("document.activeElement.name === 'jid'")
    keyboard.fill(b, "Search by name", "dup helene")
    b.says("People found: 1")
    keyboard.write(b, keyboard.TAB + keyboard.ENTER + keyboard.ENTER)
    lists(b, (helene, 0))
    # The common room opens by itself, so a family does not see the empty pane with its link.
    b.until("document.querySelector('#recent a[href^=\"/console/\"]')?.checkVisibility()")
    assert [site.command("account features", jid=c.bare)["rows"][0]["administrator"]
            for c in (phone, tom)] == [True, False]


def test_the_french_header_of_the_account_page_has_two_rows_on_a_phone(s, b):
    ann = s.account()
    b.emulate(360, 640)
    b.devtools("Emulation.setUserAgentOverride", userAgent="test", acceptLanguage="fr")
    b.open(s.url + "/account/")
    b.submit("main", name=ann.jid, password=ann.password)
    b.says("Déconnexion")
    b.until("!!document.querySelector('header a[href=\"/chat/\"]')")
    assert b.run("return document.querySelector('header').offsetHeight") < 105


def test_it_is_installable_and_notifies_while_closed_until_the_logout(s, b, service, online):
    ann, (bob,), subscription = s.account(), online(s, 1), Browser(service)
    b.log_in(s, ann)
    assert b.devtools("Page.getInstallabilityErrors") == {"installabilityErrors": []}
    b.says("Turn on notifications")
    assert b.run("return Notification.permission") == "default"
    b.devtools("Browser.grantPermissions", origin=s.url, permissions=["notifications"])
    b.run(SUBSCRIBE, {"endpoint": subscription.endpoint,
                      "keys": {"p256dh": b64(subscription.public), "auth": b64(subscription.secret)}})
    b.press("Turn on notifications")
    b.press("Turn off notifications")
    b.press("Turn on notifications")
    b.says("Turn off notifications")
    assert b.run("return isCurrent")

    b.open(s.url + "/account/")
    b.devtools("ServiceWorker.enable")
    notifies(b, lambda: in_worker(b, s, "dispatchEvent(new ExtendableEvent('pushsubscriptionchange'))"),
             "localhost", "Open the chat to keep getting notifications.")
    ok(bob.iq("set", "<vCard xmlns='vcard-temp'><FN>Uncle Bob</FN></vCard>"))
    link = f"https://{s.domain}/upload/{s.domain}/{32 * 'c'}/IMG_2041.jpg"
    for body, shown in (link, "Picture"), ("Call me", "Call me"):
        bob.message(ann.jid, body, "chat")
        data = json.dumps(subscription.read(service.take()[2]))
        notifies(b, lambda: b.devtools("ServiceWorker.deliverPushMessage", origin=s.url, registrationId="0",
                                       data=data), "Uncle Bob", shown)
    assert b.run("return Promise.all([navigator.serviceWorker.controller, caches.keys()])") == [None, []]

    # Only a person's click lets the worker open a window, so this one finds the chat open.
    b.open(s.url + "/chat/")
    lists(b, (bob, 2))
    in_worker(b, s, CLICK)
    b.until("document.querySelector('converse-chat')?.innerText.includes('Call me')")
    b.window()
    b.open(s.url + "/chat/#chat=eve%40" + s.domain)
    b.until("!!document.querySelector('converse-chat[jid^=eve]')")

    keyboard.press(b, "Log out")
    b.says("Stay logged in")
    assert not s.command("push list", user=ann.jid).get("rows")
    b.until("navigator.serviceWorker.getRegistrations().then((all) => all.length === 0)")

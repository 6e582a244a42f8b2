"""What becomes of a message: a table of type, content, hint, address and the recipient's state."""

import contextlib
import itertools
import time
from types import SimpleNamespace

import pytest

import mk
from mk import certs, child, inbox, others, push
from support.mam import ask, query, refused, rsm, talk

ORDER = "<order xmlns='urn:example:shop'/>"
TYPING = "<composing xmlns='http://jabber.org/protocol/chatstates'/>"
CONTENT = {"body": "<body>a</body>", "reaction": "<reactions xmlns='urn:xmpp:reactions:0' id='m'/>"}
PAYLOADS = {"own": ORDER, "json": "<json xmlns='urn:xmpp:json:0'>1</json>", "own+state": TYPING + ORDER,
            "form": "<x xmlns='jabber:x:data' type='form'/>",
            "contact": "<x xmlns='http://jabber.org/protocol/rosterx'><item jid='a@b.test'/></x>"}
TRANSIENT = {"state": TYPING + "<thread>t</thread>", "empty": "",
             "data": "<data xmlns='http://jabber.org/protocol/ibb' seq='0' sid='s'>eA==</data>"}
CHILDREN = {**CONTENT, **PAYLOADS, **TRANSIENT}
ADDRESSES = {"bare": "", "full": "/phone", "gone": "/gone"}
CELLS = list(itertools.product(("chat", "normal", "headline", "groupchat"), CHILDREN,
                               ("none", "store", "no-store", "no-permanent-store"), ADDRESSES))
STATES = {"online": "", "negative": "<priority>-1</priority>", "offline": None}


def expected(state, type_, content, hint, address):
    """When it arrives, and whether her archive has it. RFC 6121 8.5, XEP-0160, XEP-0334."""
    for_session = address == "full" and state != "offline"
    is_answer = type_ == "normal" and content == "reaction"        # apps send it to the author's resource
    for_account = type_ == "chat" or is_answer or (address == "bare" and type_ != "groupchat")
    is_personal = type_ in ("chat", "normal") and hint != "no-store"
    waits = is_personal and for_account and (content not in TRANSIENT or hint == "store")
    when = "now" if for_session or (for_account and state == "online") else "later" if waits else "never"
    if type_ == "headline":
        return when, hint == "store"
    is_history = hint == "store" or (content in CONTENT and hint == "none")
    return when, is_personal and is_history and when != "never"


def children_of(content, hint):
    return CHILDREN[content] + (f"<{hint} xmlns='urn:xmpp:hints'/>" if hint != "none" else "")


def send(c, to, id_, children, type_="chat"):
    c.send(f"<message to='{to}' type='{type_}' id='{id_}'>{children}</message>")


def messages(elements):
    return [e for e in elements if mk.name(e) == "message"]


def ids(elements):
    return [e.get("id") for e in messages(elements)]


def read_all(sender, c):
    """What has come before a new message, which waits behind stored ones."""
    sender.message(c.jid, "end", id_="end")
    return messages(itertools.takewhile(lambda e: e.get("id") != "end", iter(c.recv, None)))


def come_online(connect, server, sender, user):
    c = connect(user, server=server, resource="desk")
    c.send("<presence/>")
    time.sleep(2)                      # not every server keeps new messages behind stored ones
    return c, read_all(sender, c)


def play(connect, server, sender, user, state):
    """Returns each cell's outcome, her last client, and all messages that she got."""
    if state != "offline":
        phone = connect(user, server=server, resource="phone", presence=STATES[state])
    for k, (type_, content, hint, address) in enumerate(CELLS):
        send(sender, user.jid + ADDRESSES[address], k, children_of(content, hint), type_)
    sender.settle(user.jid)
    now = read_all(sender, phone) if state != "offline" else []
    desk, later = come_online(connect, server, sender, user)
    archived, after = [], None
    while results := ask(desk, rsm(50, after=after))[0]:
        archived += [r.message.get("id") for r in results]
        after = results[-1].id
    first, second = ids(now), ids(later)
    return {cell: ("now" * first.count(str(k)) + "later" * second.count(str(k)) or "never",
                   str(k) in archived) for k, cell in enumerate(CELLS)}, desk, now + later


@pytest.mark.parametrize("state", STATES)
def test_the_table(server, account, connect, state):
    found, desk, got = play(connect, server, connect(account()), account(), state)
    assert {cell: found[cell] for cell in CELLS if found[cell] != expected(state, *cell)} == {}
    given = [child(m, "stanza-id").get("id") for m in got if child(m, "stanza-id") is not None]
    last = query(desk, rsm(1, before="")).ids
    assert len(given) > 50
    for id_ in given:
        assert int(id_) < int(query(desk, rsm(1, after=id_)).ids[0]) <= int(last[0])


def is_intended(type_, content, hint, address):
    """The cells in which both peers agree, and Meerkat does not follow them."""
    return (type_ == "normal" and address != "bare" or     # RFC 6121 8.5.3.2.1: only for that resource
            content == "reaction" and hint == "none" or    # her other devices need it from the archive
            type_ == "headline" and hint == "store" or     # archived even if its resource is gone
            content in TRANSIENT and hint != "store")      # of no use later


@pytest.mark.heavy
@pytest.mark.outside("starts another XMPP server")
@pytest.mark.skipif(not others.PROSODY or not others.EJABBERD, reason="no nsd, or no prosody")
def test_the_table_agrees_with_the_peers(connect, tmp_path):
    folder, tables = certs.make(str(tmp_path / "certs"), "b.example"), []
    for peer, modules in (others.Prosody, []), (others.Ejabberd, ["mod_offline"]):
        with contextlib.closing(peer("b.example", "127.0.0.1", folder, folder + "/fullchain.pem")) as s:
            s.modules = modules
            users = {name: s.account(name) for name in ("sender", *STATES)}
            port, lock = mk.server.Ports.take()
            s.locks.append(lock)
            s.start(SimpleNamespace(port=port, zones={"example": ""}))     # nothing asks the DNS
            sender = connect(users["sender"], server=s)
            tables.append({state: play(connect, s, sender, users[state], state)[0] for state in STATES})
    for state, cell in itertools.product(STATES, CELLS):
        for one, other, ours in zip(*(t[state][cell] for t in tables), expected(state, *cell)):
            assert one != other or one == ours or is_intended(*cell), (state, cell)


@pytest.mark.simulated(only=True)
def test_copies_and_notifications_follow_the_class(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"component": {"secret": "shared"}}}}}, start=False)
    mk.component.listen(s)
    app, alice, wrong = push.start_app(s.start()), connect(s.account(), server=s), []
    laptop = connect(alice.account, server=s, presence="")
    laptop.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    with connect(s.account(), server=s) as bob:
        push.enable(bob)
    for type_, content, hint, _ in (cell for cell in CELLS if cell[-1] == "bare"):
        send(alice, bob.bare, "m", children_of(content, hint), type_)
        time.sleep(1)
        alice.message(app.domain, "end", "headline")
        is_pushed = False
        while mk.name(e := app.recv()) == "iq":
            is_pushed = True
            app.answer_to(e, "result", "")
        is_copied = any(child(m, "sent") is not None for m in laptop.barrier())
        waits = expected("offline", type_, content, hint, "bare")[0] == "later"
        copy_is_due = (type_ == "chat" or "state" in content and type_ != "groupchat" or      # XEP-0280 6.1
                       type_ == "normal" and (content in CONTENT or hint == "store"))
        if (is_pushed, is_copied) != (waits and content == "body", copy_is_due):
            wrong.append((type_, content, hint, is_pushed, is_copied))
    app.close()
    assert wrong == []


def test_a_payload_in_a_light_room_waits_only_if_it_asks_to(light, account, connect):
    alice, user = light.person(), account()
    room = light.room(alice, user)
    for hint in "none", "store":
        send(alice, room.jid, hint, children_of("own", hint), "groupchat")
    alice.until(lambda e: e.get("id") == "store")
    assert {"none", "store"} & set(ids(come_online(connect, light.server, alice, user)[1])) == {"store"}


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("loss", ["purge", "age"])
def test_a_page_begins_at_the_first_id_until_later_messages_are_gone(make_server, connect, loss):
    s = make_server({"host_types": {"people": {"plugins": {"mam": {"retention": "2d", "quota": "1MB"}}}}})
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    send(a, b.bare, "m", children_of("body", "no-permanent-store"))
    page = rsm(5, after=child(b.until(lambda e: e.get("id") == "m"), "stanza-id").get("id"))
    assert query(b, page).ids == []
    assert talk(a, b, 2) == query(b, page).ids
    mk.sim.skip(3 * 86400 if loss == "age" else 1)
    if loss == "purge":
        s.ctl("mam", "purge", b.bare, "0")
    refused(connect(b.account, server=s), page, "item-not-found")


def test_a_payload_is_not_unread_and_has_no_id(server, account, connect):
    alice, user = connect(account()), account()
    alice.message(user.jid, "Hello", id_="text")
    send(alice, user.jid, "order", ORDER)
    alice.settle(user.jid)
    bob, got = come_online(connect, server, alice, user)
    assert {m.get("id"): child(m, "stanza-id") is not None for m in got} == {"text": True, "order": False}
    assert inbox.one(bob).unread == 2          # with "end"


@pytest.mark.parametrize("order", ["pppttt", "tttppp", "ptptpt"])
def test_payloads_and_texts_do_not_take_each_others_room(make_server, connect, order):
    s = make_server({"host_types": {"people": {"plugins": {"offline": {"max_messages": 2}}}}})
    alice, user = connect(s.account(), server=s), s.account()
    children = {"p": ORDER, "t": "<body>a</body><no-permanent-store xmlns='urn:xmpp:hints'/>"}
    for k, kind in enumerate(order):
        send(alice, user.jid, f"{kind}{order[:k].count(kind)}", children[kind])
    assert sorted(ids(alice.settle(user.jid))) == ["p2", "t2"]
    assert sorted(ids(come_online(connect, s, alice, user)[1])) == ["p0", "p1", "t0", "t1"]


@pytest.mark.parametrize("end", ["session", "server"])
def test_an_acknowledged_payload_survives_the_end_of(make_server, connect, end):
    s = make_server()
    alice, bob = (connect(s.account(), server=s, presence="") for _ in range(2))
    for c in alice, bob:
        c.send("<enable xmlns='urn:xmpp:sm:3'/>")
        c.until(lambda e: mk.name(e) == "enabled")
    send(alice, bob.jid, "order", ORDER)
    alice.send("<r xmlns='urn:xmpp:sm:3'/>")
    alice.until(lambda e: mk.name(e) == "a" and e.get("h") == "1")
    if end == "server":
        s.restart(hard=True)
    bob.kill()
    assert ids(come_online(connect, s, connect(alice.account, server=s), bob.account)[1]) == ["order"]


def test_no_page_begins_at_an_id_of_the_future(account, connect):
    a, b = (connect(account(), presence="") for _ in range(2))
    refused(b, rsm(1, after=2 * int(talk(a, b, 1)[0])), "item-not-found")

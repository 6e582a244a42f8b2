"""A session whose client has enabled push notifications outlives resume_timeout (plugins/sm/README.md)."""

import contextlib
import re
import sqlite3

import pytest

import mk
import mk.component
from mk import NS, child, name, text
from mk.muc import Room, bodies, error
from mk.nodes import Nodes, until_home, until_sees
from mk.push import NS as PUSH
from mk.push import SERVICE, enable, node, start_app
from mk.sm import failed, stamp

MAX_UNACKED, MAX_SPOOLED = 30, 700


def settings(people=None, **plugins):
    return {"host_types": {"people": dict(people or {}, plugins=dict({
        "sm": {"resume_timeout": "1s", "max_unacked": MAX_UNACKED, "max_spooled": MAX_SPOOLED},
        "muc": {"message_rate": 0}, "push": {"retries": 0}, "component": {"secret": "shared"}}, **plugins))}}


def start(changes):
    s = mk.Server(changes)
    mk.component.listen(s)
    return s.start()


@pytest.fixture(scope="module")
def s():
    s = start(settings({"resource_conflict": "refuse", "max_resources": 2}))
    yield s
    s.close()


@pytest.fixture
def romeo(s, connect):
    return connect(s.account(), server=s, presence="")


@pytest.fixture
def phone(sm):
    """phone(server): a resumable client with a push device."""
    def make(s, account=None, device=True, **attrs):
        c = sm(account or s.account(), server=s).login()
        c.enable(**attrs)
        c.available()
        if device:
            enable(c)
        return c
    return make


def room_of(owner, *others, **config):
    room = Room("%s@conference.%s" % (owner.account.user, owner.account.domain))
    room.create(owner, "owner", **config)
    for k, c in enumerate(others):
        room.join(c, "phone%d" % k)
    room.settled(owner, *others)
    return room


def hibernates(c):
    c.server.wait_log("session hibernates.*%s" % re.escape(c.jid))


def sleep(*phones):
    for c in phones:
        c.ack()
        c.ping()
        c.reset()
    for c in phones:
        hibernates(c)


def resume(sm, c, server=None):
    back = sm(c.account, server=server or c.server).authenticate()
    assert name(back.resume_of(c)) == "resumed"
    return back


def until_end(c, sender):
    """All that c gets before a new message, which comes behind what offline storage has."""
    got = c.settle(c.bare)
    sender.message(c.jid, "end")
    while text(last := c.recv(), "body") != "end":
        got.append(last)
    return got


def has_left(owner, nick="phone0"):
    owner.until(lambda e: e.get("type") == "unavailable" and e.get("from").endswith("/" + nick))


def waiting(s, c):
    return s.ctl_json("offline", "count", c.bare)[0]["messages"]


def test_the_phone_is_notified_and_gets_everything_once(s, sm, phone, romeo):
    c = phone(s)
    room = room_of(romeo, c)
    c.answers = False
    romeo.message(c.bare, "seen")
    c.until(lambda e: text(e, "body") == "seen")
    romeo.message(c.bare, "sent, but lost")
    romeo.settle(c.bare)
    c.reset()
    hibernates(c)
    app = start_app(s)
    room.said(romeo, "in the room")
    assert node(app.published()) == "n"
    app.close()
    mk.component.wait_until_gone(s)
    romeo.message(c.jid, "to the phone")
    romeo.message(c.bare, "to the account")
    romeo.settle(c.bare)
    assert waiting(s, c) == 4
    back = resume(sm, c)
    got = mk.messages(until_end(back, romeo))
    assert bodies(got) == ["sent, but lost", "in the room", "to the phone", "to the account"]
    assert all(stamp(m) for m in got)
    assert waiting(s, c) == 0
    room.said(back, "I am still here", romeo)


@pytest.mark.parametrize("resumes", [True, False])
def test_an_unread_error_comes_once(s, sm, phone, romeo, resumes):
    c, room = phone(s), room_of(romeo)
    c.ack()
    c.answers = False
    id_ = c.message(room.jid, "not in the room", "groupchat")
    c.until(lambda e: e.get("id") == id_)
    c.handled -= 1
    c.reset()
    hibernates(c)
    if resumes:
        back = resume(sm, c)
    else:
        back = sm(c.account, server=s).login(c.resource)
        back.send("<presence/>")
    assert [e.get("id") for e in mk.messages(until_end(back, romeo))] == [id_]


def test_the_stored_queue_keeps_no_retracted_text(make_server, sm, phone, connect):
    s = make_server(settings(), start=False)
    s.config["storage"] = {"default": "sqlite", "backends": {"sqlite": {}}}
    c, romeo = phone(s.start()), connect(s.account(), server=s)
    sleep(c)
    id_ = romeo.message(c.bare, "a secret")
    romeo.send("<message type='chat' to='%s'><body>undo</body>"
               "<retract xmlns='urn:xmpp:message-retract:1' id='%s'/></message>" % (c.bare, id_))
    romeo.settle(c.bare)
    assert waiting(s, c) == 2
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db:
        rows = [line for line in db.iterdump() if re.match(r'INSERT INTO "\w*sm_spool"', line)]
    assert len(rows) >= 2 and "a secret" not in str(rows)
    assert bodies(until_end(resume(sm, c), romeo)) == ["undo"]


@pytest.mark.parametrize("command, left", [
    ("mam purge-sender {spammer}", ["wanted", "later"]),
    ("mam purge {user} 0 --with {spammer}", ["wanted", "later"]),
    ("mam purge {user} 0", ["later"]),
    ("mam purge-sender {spammer} --dry-run", ["pills", "wanted", "later"])])
def test_a_sleeping_phone_gets_nothing_that_was_purged(make_server, sm, phone, connect, command, left):
    s = make_server(settings(mam={}))
    c, spammer, romeo = phone(s), connect(s.account(), server=s), connect(s.account(), server=s)
    sleep(c)
    for sender, body in (spammer, "pills"), (romeo, "wanted"):
        sender.message(c.bare, body)
        sender.settle(c.bare)
    s.ctl(*command.format(user=c.bare, spammer=spammer.bare).split())
    spammer.message(c.bare, "later")
    spammer.settle(c.bare)
    assert bodies(until_end(resume(sm, c), romeo)) == left


@pytest.mark.parametrize("command, left", [
    ("mam purge-sender {spammer}", ["wanted", "wanted by all", "later"]),
    ("mam purge {user} 0 --with {spammer}", ["pills for all", "wanted", "wanted by all", "later"]),
    ("mam purge {room} 0 --with {spammer}", ["pills", "wanted", "wanted by all", "later"])])
@pytest.mark.parametrize("state", ["detached", "sleeps", "falls asleep"])
def test_a_resumed_session_gets_nothing_purged(make_server, sm, phone, connect, state, command, left):
    timeout = {"detached": "5m", "sleeps": "1s", "falls asleep": "4s"}[state]
    s = make_server(settings(mam={}, sm={"resume_timeout": timeout}))
    c, spammer, romeo = phone(s), connect(s.account(), server=s), connect(s.account(), server=s)
    room = room_of(romeo, c, spammer, persistentroom=1)
    if state == "sleeps":
        sleep(c)
    else:
        c.ack()
        c.ping()
        c.reset()
    for sender, body in (spammer, "pills"), (romeo, "wanted"):
        sender.message(c.bare, body)
        sender.settle(c.bare)
        room.say(sender, body + (" for all" if sender is spammer else " by all"))
        sender.settle(room.jid)
    s.ctl(*command.format(user=c.bare, spammer=spammer.bare, room=room.jid).split())
    spammer.message(c.bare, "later")
    spammer.settle(c.bare)
    if state == "falls asleep":
        hibernates(c)
    assert bodies(until_end(resume(sm, c), romeo)) == left


def test_the_purge_of_an_account_reaches_its_detached_session(make_server, sm, phone, connect):
    s = make_server(settings(mam={}, sm={}))
    c, romeo = phone(s), connect(s.account(), server=s)
    c.reset()
    romeo.message(c.bare, "purged")
    romeo.settle(c.bare)
    s.ctl("mam", "purge", c.bare, 0)
    romeo.message(c.bare, "later")
    romeo.settle(c.bare)
    assert bodies(until_end(resume(sm, c), romeo)) == ["later"]


def test_a_long_queue_goes_to_storage_at_once(s, sm, phone, romeo):
    """More than max_unacked, and more than one page of rows; resumed by SASL 2."""
    c = phone(s)
    room = room_of(romeo, c)
    c.reset()
    words = [str(k) for k in range(600)]
    for word in words[:-1]:
        room.say(romeo, word)
    room.said(romeo, words[-1])
    hibernates(c)
    back = sm(c.account, server=s).start()
    back.take_over(c)
    success = back.sasl2(inline="<resume xmlns='%s' h='%d' previd='%s'/>" % (NS.SM, c.handled, c.id))
    assert child(success, "resumed", NS.SM) is not None
    assert bodies(until_end(back, romeo)) == words


@pytest.mark.parametrize("takes_over", [False, True])
def test_a_session_with_a_backlog_hibernates(s, sm, phone, romeo, takes_over):
    c = phone(s)
    words = [str(k) for k in range(3 * MAX_UNACKED)]
    for word in words:
        romeo.message(c.bare, word)
    romeo.settle(c.bare)
    if takes_over:
        c = resume(sm, c)
    c.reset()
    hibernates(c)
    romeo.message(c.bare, "later")
    romeo.settle(c.bare)
    assert bodies(until_end(resume(sm, c), romeo)) == words + ["later"]


def test_it_hibernates_again_before_offline_storage_had_its_turn(s, sm, phone, romeo):
    """What the client has acknowledged meanwhile does not come again from there."""
    c = phone(s)
    sleep(c)
    words = [str(k) for k in range(500)]
    for word in words:
        romeo.message(c.bare, word)
    romeo.settle(c.bare)
    c = resume(sm, c)
    c.until(lambda e: text(e, "body") == "200")
    c.reset()
    s.wait_log("(?s)(session hibernates[^\\n]*%s.*){2}" % re.escape(c.jid))
    assert bodies(until_end(resume(sm, c), romeo)) == words[201:]


def test_beyond_the_limit_it_stays_in_the_room_but_is_not_resumed(s, sm, phone, romeo):
    c = phone(s)
    room = room_of(romeo, c)
    sleep(c)
    romeo.message(c.bare, "before")
    for k in range(MAX_SPOOLED):
        room.say(romeo, str(k))
    s.wait_log("too many stanzas wait for a hibernating session.*%s" % c.bare)
    romeo.message(c.bare, "after")
    assert not [e for e in room.got(romeo) if e.get("type") == "unavailable"]
    back = sm(c.account, server=s).authenticate()
    assert failed(back.resume_of(c), "item-not-found").get("h")
    has_left(romeo)
    back.bind()
    back.available(wait=False)
    assert bodies(until_end(back, romeo)) == ["before", "after"]


def test_other_clients_do_not_wait_for_the_phone(s, sm, phone, romeo, connect):
    c = phone(s)
    sleep(c)
    romeo.message(c.bare, "a")
    romeo.settle(c.bare)
    desk = connect(c.account, server=s)
    desk.available(wait=False)
    assert bodies(until_end(desk, romeo)) == ["a"]
    romeo.message(c.bare, "b")
    romeo.message(c.jid, "c")
    assert bodies(until_end(desk, romeo)) == ["b", "c"]
    assert waiting(s, c) == 0
    assert bodies(until_end(resume(sm, c), romeo)) == ["a", "b", "c"]


def test_what_can_not_wait_is_answered(s, sm, phone, romeo, connect):
    """Requests and <no-store/> get an error; a roster push waits."""
    c = phone(s)
    c.roster()
    sleep(c)
    assert error(romeo.iq("get", "<ping xmlns='urn:xmpp:ping'/>", to=c.jid))[1] == "service-unavailable"
    romeo.message(c.jid, "secret", more="<no-store xmlns='urn:xmpp:hints'/>")
    assert error(romeo.until(lambda e: name(e) == "message"))[1] == "service-unavailable"
    desk = connect(c.account, server=s)
    desk.iq("set", "<query xmlns='jabber:iq:roster'><item jid='nurse@example.org'/></query>")
    got = until_end(resume(sm, c), romeo)
    assert bodies(got) == []
    assert [e[0][0].get("jid") for e in got if e.get("type") == "set"] == ["nurse@example.org"]


def test_sessions_that_do_not_hibernate(s, phone, romeo):
    """One without a device, and one whose client asked for a short time."""
    plain, brief = phone(s, device=False), phone(s, max=1)
    room_of(romeo, plain, brief)
    for k, c in enumerate((plain, brief)):
        c.reset()
        has_left(romeo, "phone%d" % k)


def test_what_ends_it(s, phone, romeo, connect):
    phones = same_device, disabled, same_resource, crowded, suspended, removed = [phone(s) for _ in range(6)]
    room = room_of(romeo, *phones)
    sleep(*phones)
    room.said(romeo, "a")
    for k, end in enumerate((
            lambda: phone(s, same_device.account),
            lambda: connect(disabled.account, server=s).iq(
                "set", "<disable xmlns='%s' jid='%s'/>" % (PUSH, SERVICE)),
            lambda: connect(same_resource.account, same_resource.resource, server=s),
            lambda: [connect(crowded.account, server=s) for _ in range(2)],
            lambda: s.ctl("account", "suspend", suspended.bare),
            lambda: s.ctl("account", "unregister", removed.bare))):
        end()
        has_left(romeo, "phone%d" % k)


def test_the_limits_of_time_and_of_offline_storage(phone, connect):
    s = start(settings(sm={"resume_timeout": "1s", "hibernate_timeout": "3s"},
                       offline={"max_messages": 1}))
    try:
        romeo, c = connect(s.account(), server=s, presence=""), phone(s)
        room_of(romeo, c)
        sleep(c)
        unarchived = ("<message type='chat' to='%s' id='%%s'><body>Hi</body>"
                      "<no-permanent-store xmlns='urn:xmpp:hints'/></message>" % c.bare)
        romeo.send(unarchived % "a")
        got = [e for e in romeo.settle(c.bare) if e.get("type") == "unavailable"]
        romeo.send(unarchived % "b")
        while len(got) < 2:
            got.append(romeo.until(lambda e: e.get("type") in ("error", "unavailable")))
        assert {(name(e), e.get("type")) for e in got} == {("message", "error"), ("presence", "unavailable")}
        assert waiting(s, c) == 1
    finally:
        s.close()


@pytest.mark.parametrize("command", ["upgrade --strict", "plugin reload sm"])
def test_upgrade_and_crash(sm, phone, connect, command):
    s = start(settings())
    try:
        romeo, c, other = sm(s.account(), server=s).login(presence=""), phone(s), phone(s)
        romeo.enable()
        room = room_of(romeo, c)
        sleep(c, other)
        room.said(romeo, "a")
        romeo.message(c.bare, "b")
        romeo.settle(c.bare)
        s.ctl(*command.split())
        room.said(romeo, "c")
        assert bodies(until_end(resume(sm, c), romeo)) == ["a", "b", "c"]
        romeo.message(other.bare, "d")
        romeo.settle(other.bare)
        romeo.h(romeo.h())
        assert waiting(s, other) == 1
        s.restart(hard=True)
        again = connect(other.account, server=s)
        again.available(wait=False)
        assert bodies(until_end(again, connect(romeo.account, server=s))) == ["d"]
    finally:
        s.close()


@pytest.mark.heavy
def test_the_session_moves_to_another_node(sm, phone, connect):
    nodes = Nodes(3, settings())
    try:
        nodes.start().agree()
        romeo, c = connect(nodes[0].account(), server=nodes[0], presence=""), phone(
            nodes[2], nodes[0].account())
        room = room_of(romeo, c)
        sleep(c)
        room.said(romeo, "a")
        romeo.message(c.bare, "b")
        romeo.settle(c.bare)
        assert nodes[2].ctl_json("cluster", "drain")[0]["lost_sessions"] == 0
        until_home(nodes[0], c.bare, "a", "b")
        room.said(romeo, "c")
        assert bodies(until_end(resume(sm, c, nodes[1]), romeo)) == ["a", "b", "c"]
    finally:
        nodes.close()


@pytest.mark.heavy
@pytest.mark.parametrize("copies", [False, True])
def test_its_node_is_lost(sm, phone, connect, copies):
    """Only with cluster.session_copies does the session go on. The message is not lost either way."""
    nodes = Nodes(3, dict(settings(), cluster={"session_copies": copies}))
    try:
        nodes.start().agree()
        romeo, c = connect(nodes[0].account(), server=nodes[0], presence=""), phone(
            nodes[2], nodes[0].account())
        sleep(c)
        romeo.message(c.bare, "a")
        romeo.settle(c.bare)
        assert waiting(nodes[2], c) == 1
        with nodes.detector():
            nodes[2].kill()
            for s in nodes[:2]:
                until_sees(s, c="unreachable")
        until_home(nodes[0], c.bare, "a", "b")
        if copies:
            back = resume(sm, c, nodes[1])
        else:
            back = connect(c.account, server=nodes[1])
            back.available(wait=False)
        assert bodies(until_end(back, romeo)) == ["a"]
    finally:
        nodes.close()

"""An acknowledgement is a promise in rooms, too (XEP-0198 4): kill -9 in the middle of a
conversation, and what the server had acknowledged is in the room's archive, once, in order,
under the id that those inside have seen; private messages and invitations arrive.

MEERKAT_KILL_ROUNDS: rounds per durability mode, 5 by default.
MEERKAT_KILL_SEED: to have the same again (printed when it fails).
"""

import os
import random
import time

import pytest

from mk import NS, StreamClosed, Timeout, child, children, element, name, ns, text, to_str
from mk.muc import MUC, Room, Stage, bodies, nick
from mk.sm import SmClient

ROUNDS = int(os.environ.get("MEERKAT_KILL_ROUNDS", "5"))
SEED = int(os.environ.get("MEERKAT_KILL_SEED", "0")) or random.SystemRandom().randrange(1, 2 ** 32)

pytestmark = pytest.mark.skipif(os.environ.get("MEERKAT_TEST_STORAGE") == "memory",
                                reason="the memory backend keeps nothing")


def person(server, nick_, account=None, sm=True):
    c = SmClient(server, account or server.account())
    c.login()
    c.nick = nick_
    if sm:
        c.enable()
    return c


def drained(c):
    """What had reached it when the server was killed."""
    got, c.answers = [], False
    try:
        while True:
            got.append(c.recv(2))
    except (StreamClosed, Timeout):
        pass
    c.kill()
    return got


@pytest.fixture
def server(make_server):
    def make(durability="wal"):
        return make_server({"host_types": {"people": {"durability": durability, "plugins": {
            "mam": {}, "muc": {"message_rate": 0}}}}})
    return make


def talk(rng, room, people):
    """All write until the server is killed: [(ids sent, how many were acknowledged)], and the
    ids that the room gave to messages, as people saw them."""
    sent, acked, seen = [[] for _ in people], [0] * len(people), {}
    before = [c.h() for c in people]

    def take(k, el):
        if ns(el) == NS.SM and name(el) == "a":
            acked[k] = int(el.get("h")) - before[k]
        elif name(el) == "message" and el.get("id") and bodies([el]):
            sid, = [s.get("id") for s in children(el, "stanza-id", NS.SID)
                    if s.get("by") == room.jid]
            assert seen.setdefault(el.get("id"), sid) == sid

    until = time.monotonic() + rng.uniform(0, 0.5)
    while time.monotonic() < until or not any(sent):
        for k, c in enumerate(people):
            xml = ""
            for _ in range(rng.randint(1, 10)):
                sent[k].append("%s-%d" % (c.nick, len(sent[k])))
                xml += element("message", None, "<body>%s</body>" % sent[k][-1],
                               type_="groupchat", to=room.jid, id=sent[k][-1])
            c.send(xml + "<r xmlns='%s'/>" % NS.SM)
            try:
                while True:
                    take(k, c.recv(0.001))
            except Timeout:
                pass
    c.server.kill()
    for k, c in enumerate(people):
        for el in drained(c):
            take(k, el)
    return list(zip(sent, acked)), seen


@pytest.mark.parametrize("durability", ["async", "wal", "commit"])
def test_what_was_said_is_in_the_archive(server, durability):
    rng = random.Random(SEED)
    print("seed", SEED)
    s = server(durability)
    total = 0
    for number in range(ROUNDS):
        room = Room("round%d@conference.%s" % (number, s.domain))
        people = [person(s, "p%d" % k) for k in range(3)]
        room.create(people[0], persistentroom=1, maxhistoryfetch=20)
        for c in people[1:]:
            room.join(c)
        said, seen = talk(rng, room, people)
        s.start()
        reader = person(s, "reader")
        rows = room.archive(reader)
        ids = [m.get("id") for m in rows.values()]
        for sent, acked in said:
            missing = set(sent[:acked]) - set(ids)
            assert not missing, "round %d: %d of %d acknowledged are lost: %s" % (
                number, len(missing), acked, sorted(missing)[:5])
            assert [i for i in ids if i in sent] == [i for i in sent if i in ids]
            total += acked
        assert len(ids) == len(set(ids)), "round %d: twice" % number
        for sid, m in rows.items():
            assert seen.get(m.get("id"), sid) == sid, "round %d: another id" % number
        # Who enters gets the end of it.
        assert bodies(room.join(reader).history) == ids[-20:]
        reader.kill()
    assert total > 0, "nothing was acknowledged: the test is none"


def test_a_second_crash_changes_nothing(server):
    """What the journal handed back is not in the database at once either."""
    s = server()
    room, x = Room("twice@conference." + s.domain), person(s, "x")
    room.create(x, persistentroom=1)
    before = x.h()
    for k in range(30):
        room.say(x, "m%d" % k)
    x.h(at_least=before + 30)
    for _ in range(3):
        s.restart(hard=True)
    y = person(s, "y")
    assert [text(m, "body") for m in room.archive(y).values()] == ["m%d" % k for k in range(30)]
    assert bodies(room.join(y).history) == ["m%d" % k for k in range(10, 30)]
    for c in (x, y):
        c.kill()


def test_the_subject(server):
    """8.1: it is the room's, and in its archive."""
    s = server()
    room, x = Room("subject@conference." + s.domain), person(s, "x")
    room.create(x, persistentroom=1)
    before = x.h()
    room.send_subject(x, "Fire & Cauldron")
    x.h(at_least=before + 1)
    s.restart(hard=True)
    y = person(s, "y")
    subject = room.join(y).subject
    assert text(subject, "subject") == "Fire & Cauldron" and nick(subject) == "x"
    assert [text(m, "subject") for m in room.archive(y).values()] == ["Fire & Cauldron"]
    for c in (x, y):
        c.kill()


def test_private_messages(server):
    """7.5: nobody is in the room any more, but the user gets what had not arrived."""
    s = server()
    room, x, y = Room("private@conference." + s.domain), person(s, "x"), person(s, "y")
    room.create(x, persistentroom=1)
    room.join(y)
    y.answers = False
    before = x.h()
    x.message(room.at("y"), "psst", "chat")
    x.h(at_least=before + 1)
    s.restart(hard=True)
    y.kill()
    y = person(s, "y", y.account)
    y.send("<presence/>")
    assert y.until(lambda e: bodies([e]) == ["psst"]).get("from") == room.at("x")
    for c in (x, y):
        c.kill()


def test_invitations(server):
    """7.8.2: who was away finds it at the next login."""
    s = server()
    room, x, away = Room("invited@conference." + s.domain), person(s, "x"), s.account()
    room.create(x, persistentroom=1)
    before = x.h()
    x.send(element("message", None, element("x", MUC.USER, "<invite to='%s'/>" % away.jid),
                   to=room.jid))
    x.h(at_least=before + 1)
    s.restart(hard=True)
    y = person(s, "y", away, sm=False)
    y.send("<presence/>")
    got = y.until(lambda e: name(e) == "message")
    assert got.get("from") == room.jid
    assert child(child(got, "x", MUC.USER), "invite", MUC.USER) is not None
    for c in (x, y):
        c.kill()


def test_messages_taken_back(server, connect):
    """XEP-0425: who was away learns of it from the archive, too."""
    s = server()
    muc = Stage(s, s.account, connect)
    room, x = muc.populated("x", persistentroom=1)
    sid = room.said(x, "bad")
    a = room.moderate(muc.owner, sid)
    assert a.get("type") == "result", to_str(a)
    s.restart(hard=True)
    y = person(s, "y")
    last = list(room.archive(y).values())[-1]
    assert child(last, "retract", "urn:xmpp:message-retract:1").get("id") == sid
    y.kill()

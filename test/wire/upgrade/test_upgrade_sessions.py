"""meerkatctl upgrade: clients stay connected, and notice nothing."""

import threading

import pytest

from mk import name, text
from mk.muc import Room
from mk.xml import child


@pytest.fixture(scope="module")
def own():
    """A server for all tests here, which goes through many upgrades."""
    import mk
    s = mk.Server().start()
    yield s
    s.close()


@pytest.fixture
def people(own, connect):
    """people(n): clients of n new accounts, with initial presence."""
    return lambda n, **kw: [connect(own.account(), server=own, presence="", **kw) for _ in range(n)]


def says(a, b, body):
    a.message(b.jid, body)
    assert text(b.until(lambda e: name(e) == "message"), "body") == body


def plain(own, connect):
    c = connect(server=own)
    c.account = own.account()
    c.connect(own.port_plain)
    c.open()
    c.scram()
    c.bind()
    return c.available()


@pytest.mark.parametrize("tls", ["none", "starttls", "direct"])
def test_chat_goes_on_over_the_same_connection(own, connect, people, tls):
    a, b = [plain(own, connect) for _ in range(2)] if tls == "none" else people(2, tls=tls)
    for n in range(3):
        says(a, b, "hello %d" % n)
        own.ctl("upgrade")
        says(b, a, "and hello to you %d" % n)


def test_nothing_is_lost_or_doubled_while_people_write(own, people):
    """Each message arrives once, and in order, whatever moment it was sent at."""
    pairs = [people(2) for _ in range(4)]
    is_over = threading.Event()
    sent = [0] * len(pairs)

    def write(k):
        a, b = pairs[k]
        while not is_over.is_set():
            a.message(b.jid, str(sent[k]))
            sent[k] += 1
            a.ping()
    writers = [threading.Thread(target=write, args=(k,)) for k in range(len(pairs))]
    for w in writers:
        w.start()
    try:
        for _ in range(3):
            own.ctl("upgrade")
    finally:
        is_over.set()
        for w in writers:
            w.join()
    for (a, b), n in zip(pairs, sent):
        assert n > 0
        got = [text(b.until(lambda e: name(e) == "message"), "body") for _ in range(n)]
        assert got == [str(k) for k in range(n)]
        assert not [e for e in b.settle(b.bare) if name(e) == "message"]


def test_half_an_element_is_completed_later(own, people):
    a, b = people(2)
    a.send("<message to='%s' type='chat'><body>first ha" % b.jid)
    a.sock.settimeout(30)
    own.ctl("upgrade")
    a.send("lf</body></message>")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "first half"


def test_what_a_client_has_not_acknowledged_comes_once(own, sm):
    """XEP-0198 5: it resumes after the upgrade, what it had not handled is sent again, and nobody else
    gets it."""
    a, b = (sm(own.account(), own).login() for _ in range(2))
    b.answers = False
    b.enable()
    b.available()
    for n in range(5):
        a.message(b.jid, str(n))
    got = [text(b.until(lambda e: name(e) == "message"), "body") for _ in range(5)]
    own.ctl("upgrade")
    b.kill()
    b.handled -= 3
    c = sm(b.account, own).authenticate()
    assert name(c.resume_of(b)) == "resumed"
    again = [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(3)]
    assert again == got[2:]
    assert not [e for e in c.settle(c.bare) if name(e) == "message"]


def test_who_is_away_may_still_resume(own, sm):
    """A session that waits for its client goes along, too."""
    b = sm(own.account(), own).login()
    b.enable()
    b.available()
    b.kill()
    own.ctl("upgrade")
    c = sm(b.account, own).authenticate()
    assert name(c.resume_of(b)) == "resumed"


def test_presence_stays(own, people, connect):
    """RFC 6121 4.3: who asks later still learns that a contact is online."""
    a, b = people(2)
    own.ctl("roster", "add", a.bare, b.bare)
    own.ctl("roster", "subscription", a.bare, b.bare, "both")
    own.ctl("roster", "subscription", b.bare, a.bare, "both")
    b.send("<presence><status>here</status></presence>")
    b.ping()
    own.ctl("upgrade")
    again = connect(a.account, server=own, presence="")
    seen = again.until(lambda e: name(e) == "presence" and e.get("from") == b.jid)
    assert text(seen, "status") == "here"
    again.close()
    b.close()
    a.until(lambda e: name(e) == "presence" and e.get("type") == "unavailable"
            and e.get("from") == b.jid)


def test_rooms_and_who_is_in_them_stay(own, people):
    """XEP-0045: also of a room that is only in memory."""
    a, b = people(2)
    a.nick, b.nick = "a", "b"
    room = Room("upgraded@conference.%s" % own.domain)
    room.create(a, "a")
    room.enter(b)
    own.ctl("upgrade")
    room.say(a, "still here?")
    said = b.until(lambda e: name(e) == "message" and child(e, "body") is not None)
    assert text(said, "body") == "still here?"
    room.leave(b)


def test_a_login_under_way_ends_cleanly(own, connect):
    """RFC 6120 4.9.3.21: it has nothing yet that could be kept."""
    c = connect(server=own)
    c.connect()
    c.open()
    own.ctl("upgrade")
    c.expect_stream_error("system-shutdown")


def test_tls_1_2_ends_cleanly_and_resumes(own, sm):
    """Its keys can't go along. XEP-0198 brings the client back."""
    from ssl import TLSVersion
    b = sm(own.account(), own)
    b.connect()
    b.open()
    b.starttls(maximum=TLSVersion.TLSv1_2)
    b.scram()
    b.bind()
    b.enable()
    own.ctl("upgrade")
    b.expect_stream_error("system-shutdown")
    c = sm(b.account, own).authenticate()
    assert name(c.resume_of(b)) == "resumed"

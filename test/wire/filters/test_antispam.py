"""docs/security/spam.md: what becomes of strangers' messages and requests."""

import re

import pytest

from mk import NS, child, messages, name, server as mk_server, settled, text
from mk.blocking import block, condition
from mk.contacts import befriend
from mk.light import Light, users
from mk.muc import MUC, Room
from mk.nodes import Nodes, where


@pytest.fixture
def people(make_server, connect):
    """people(messages="hold", ...): a server with such settings, and two users who are strangers."""
    def make(**settings):
        s = make_server({"host_types": {"people": {"plugins": {"antispam": settings}}}})
        return s, connect(s.account(), server=s, presence=""), connect(s.account(), server=s, presence="")
    return make


def bodies(elements):
    return [text(m, "body") for m in messages(elements) if m.get("type") != "error"]


def test_refuse(people):
    """Strangers' messages come back, their requests are dropped; contacts' messages pass."""
    _, a, b = people(messages="refuse", requests="refuse")
    a.message(b.bare, "Buy!")
    assert condition(a.until(lambda e: name(e) == "message")) == "policy-violation"
    a.message("nobody@%s" % b.server.domain, "Buy!")
    assert condition(a.until(lambda e: name(e) == "message")) == "policy-violation"
    a.send("<presence type='subscribe' to='%s'/>" % b.bare)
    assert [e for e in settled(a, b)[1] if e.get("from", "").startswith(a.bare)] == []
    # Whom the user writes to may answer.
    b.message(a.bare, "Who are you?")
    b.settle(a.bare)
    a.message(b.bare, "A friend")
    assert "A friend" in bodies(settled(a, b)[1])


def invite(c, room, guest):
    c.send("<message to='%s'><x xmlns='%s'><invite to='%s'/></x></message>" % (
        room.jid, MUC.USER, guest.bare))


def invitations(*clients):
    """The senders of those that the last client has got."""
    return [m.get("from") for m in messages(settled(*clients)[-1]) if m.find("{*}x/{*}invite") is not None]


@pytest.mark.parametrize("policy", ["hold", "refuse"])
def test_a_room_does_not_hide_a_stranger(people, connect, policy):
    """Nor does a request for a call get past the policy."""
    def approach():
        invite(a, room, b)
        room.got(a)
        light = Light(s, s.account, connect).room(a)
        assert light.affect(a, member=[b]) is None
        return invitations(a, b), b.bare in users(light.get(a, "affiliations"))
    s, a, b = people(messages=policy)
    room = Room("den@conference." + s.domain)
    room.create(a, "a", membersonly=1)
    call = "<jingle xmlns='urn:xmpp:jingle:1' action='session-initiate' sid='1'/>"
    assert approach() == ([], False)
    assert room.jids(a, "member") == []
    a.send("<iq type='set' id='call' to='%s'>%s</iq>" % (b.jid, call))
    assert [condition(e) for e in settled(a, b)[0] if e.get("id") == "call"] == ["service-unavailable"]
    b.message(a.bare, "Who are you?")
    if policy == "hold":
        assert b.until(lambda e: e.find("{*}x/{*}invite") is not None).get("from") == room.jid
        assert room.jids(a, "member") == [b.bare]
    settled(b, a)
    assert approach() == ([room.jid], True) and room.jids(a, "member") == [b.bare]
    a.send("<iq type='set' id='call' to='%s'>%s</iq>" % (b.jid, call))
    b.until(lambda e: e.get("id") == "call")


def test_a_held_affiliation_is_checked_when_it_is_released(people):
    s, a, b = people(messages="hold")
    demoted, banning, kept = rooms = [Room("r%d@conference.%s" % (k, s.domain)) for k in range(3)]

    def affiliations():
        return [[r["affiliation"] for r in s.command("muc affiliation", room=room.jid)["rows"]
                 if r["jid"] == b.bare] for room in rooms]
    for room in rooms:
        room.create(a, "a", membersonly=1, persistentroom=1, passwordprotectedroom=1, roomsecret="open")
        room.affiliation(a, b.bare, "admin")
    # She can't release it by writing to the room.
    b.send("<message to='%s'><x xmlns='%s'><invite from='%s'/></x><held xmlns='urn:meerkat:held-invitation:0'"
           " jid='%s' affiliation='admin'/></message>" % (kept.jid, MUC.USER, a.jid, b.bare))
    assert condition(b.until(lambda e: e.get("from") == kept.jid)) == "forbidden"
    assert (invitations(a, b), affiliations()) == ([], [[], [], []])
    banning.affiliation(a, b.bare, "outcast")
    for jid, affiliation in ("heir@" + s.domain, "owner"), (a.bare, "admin"):
        s.command("muc affiliation", room=demoted.jid, jid=jid, affiliation=affiliation, force=True)
    b.message(a.bare, "Who are you?")
    e = b.until(lambda e: e.find("{*}x/{*}invite") is not None)
    assert (e.get("from"), e.find("{*}x/{*}invite").get("from"), e.findtext("{*}x/{*}password"),
            child(e, "held")) == (kept.jid, a.jid, "open", None)
    assert affiliations() == [[], ["outcast"], ["admin"]]


def test_a_stranger_cannot_name_a_contact_as_the_inviter(people, connect):
    s, a, b = people(messages="refuse")
    friend = connect(s.account(), server=s, presence="")
    befriend(friend, b)
    a.send("<message to='%s'><x xmlns='%s'><invite from='%s'/></x></message>" % (
        b.bare, MUC.USER, friend.jid))
    assert invitations(a, b) == []


def test_contacts_pass(people, connect):
    _, a, b = people(messages="refuse")
    befriend(a, b)
    a.message(b.jid, "Good morrow")
    assert bodies(settled(a, b)[1]) == ["Good morrow"]
    account = b.account
    b.close()
    a.message(account.jid, "Where are you?")
    assert messages(settled(a)[0]) == []


@pytest.mark.parametrize("answer", ["<message to='%s'><body>Yes?</body></message>",
                                    "<presence to='%s' type='subscribe'/>"])
def test_hold(people, answer):
    """The user is told once, and gets all in its order when he writes to the stranger or adds him."""
    _, a, b = people(messages="hold")
    for body in ("1", "2"):
        a.message(b.bare, body)
    got_a, got_b = settled(a, b)
    assert messages(got_a) == []
    (notice,) = messages(got_b)
    assert notice.get("from") == b.server.domain and a.bare in text(notice, "body")
    b.send(answer % a.bare)
    got = [b.until(lambda e: name(e) == "message") for _ in range(2)]
    assert bodies(got) == ["1", "2"]
    assert all(m.get("from") == a.jid and child(m, "delay", NS.DELAY) is not None for m in got)


def test_a_new_contact_is_released_whoever_adds_him(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"antispam": {"messages": "hold"}, "groups": {}}}}})
    a, other = (connect(s.account(), server=s, presence="") for _ in range(2))
    for way in "client", "command", "group", "offline":
        b = connect(s.account(), server=s, presence="")
        for c, body in (other, "spam"), (a, "1"), (a, "2"):
            c.message(b.bare, body)
            settled(c, b)
        if way == "offline":
            b.close()
        if way == "client":
            b.send("<iq type='set' id='add'><query xmlns='%s'><item jid='%s'/></query></iq>" % (
                NS.ROSTER, a.bare))
        elif way == "command":
            s.ctl("roster", "add", b.bare, a.bare)
        else:
            s.ctl("group", "create", s.domain, way)
            for c in a, b:
                s.ctl("group", "add", s.domain, way, c.bare)
        if way == "offline":
            a.until(lambda e: e.find("{*}query/{*}item[@jid='%s']" % b.bare) is not None)
            b = connect(b.account, server=s)
            b.send("<presence/>")
        got = [b.until(lambda e: name(e) == "message") for _ in range(2)]
        assert bodies(got + settled(b)[0]) == ["1", "2"], way
        a.roster()


def test_a_request_does_not_make_a_contact(people):
    _, a, b = people(messages="refuse")
    a.send("<presence type='subscribe' to='%s'/>" % b.bare)
    b.until(lambda e: e.get("type") == "subscribe")
    a.message(b.bare, "Buy!")
    assert bodies(settled(a, b)[1]) == []


def test_groupchat_passes_only_from_a_room_that_the_client_has_entered(network, connect):
    home = network.server("home.example", plugins={"antispam": {"messages": "hold"}})
    there = network.server("there.example", plugins={})
    network.start()
    b, local, remote = (connect(s.account(), server=s, presence="") for s in (home, home, there))
    for c in local, remote:
        for to in b.jid, b.bare + "/gone":
            c.message(to, "Buy!", "groupchat")
            assert condition(c.until(lambda e: name(e) == "message")) == "service-unavailable"
    assert messages(settled(b)[0]) == []
    b.send("<presence to='%s/nick'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % remote.bare)
    settled(b)
    remote.message(b.jid, "Welcome", "groupchat")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "Welcome"
    remote.message(b.jid, "In private")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "In private"


def test_a_stranger_bans_without_a_notice(people):
    s, a, b = people(messages="hold")
    room = Room("den@conference." + s.domain)
    room.create(a, "a")
    for affiliation in "outcast", "none", "outcast":
        room.affiliation(a, b.bare, affiliation)
    assert (room.jids(a, "outcast"), room.settled(a, b)[1]) == ([b.bare], [])
    befriend(a, b)
    room.affiliation(a, b.bare, "none")
    b.until(lambda e: e.get("from") == room.jid)


def test_a_held_message_can_be_retracted(people):
    s, a, b = people(messages="hold")
    for id_, more in ("secret", ""), ("stays", ""), (
            "undo", "<retract xmlns='urn:xmpp:message-retract:1' id='secret'/>"):
        a.send("<message type='chat' to='%s' id='%s'><body>%s</body>%s</message>" % (b.bare, id_, id_, more))
    settled(a, b)
    assert ">secret" not in str(s.command("storage export", jid=b.bare)["rows"])
    b.message(a.bare, "Yes?")
    assert bodies([b.until(lambda e: name(e) == "message") for _ in range(3)]) == [None, "stays", "undo"]


def test_challenge(people):
    """A wrong answer waits with the rest; the right one lets everything in, for good."""
    _, a, b = people(messages="challenge", requests="challenge")
    a.message(b.bare, "Romeo, is it you?")
    question = a.until(lambda e: name(e) == "message")
    assert question.get("from") == b.bare
    x, y = re.search(r"(\d+) \+ (\d+) = \?", text(question, "body")).groups()
    a.message(b.bare, "Why?")
    got_a, got_b = settled(a, b)
    assert messages(got_a) == [] and messages(got_b) == []
    a.message(b.bare, "%d" % (int(x) + int(y)))
    released = [b.until(lambda e: name(e) == "message") for _ in range(2)]
    assert bodies(released) == ["Romeo, is it you?", "Why?"]
    a.message(b.bare, "At last")
    a.send("<presence type='subscribe' to='%s'/>" % b.bare)
    got = settled(a, b)[1]
    assert bodies(got) == ["At last"]
    assert [e.get("type") for e in got if name(e) == "presence"] == ["subscribe"]


def test_too_much_waits(people):
    _, a, b = people(messages="hold", max_held=1)
    a.message(b.bare, "1")
    a.message(b.bare, "2")
    assert condition(a.until(lambda e: name(e) == "message")) == "resource-constraint"


def test_spam_does_not_keep_other_strangers_out(people, connect):
    def is_held(c):
        c.message(b.bare, c.bare)
        return messages(settled(c, b)[0]) == []
    s, a, b = people(messages="hold", max_held=3)
    blocked, suspended, second, third = (connect(s.account(), server=s, presence="") for _ in range(4))
    assert [is_held(c) for c in (a, blocked, blocked, suspended, second)] == [True, True, False, True, False]
    block(b, blocked.bare)
    assert [is_held(second), is_held(third)] == [True, False]
    s.ctl("account", "suspend", suspended.bare)
    assert is_held(third)
    for c in a, second, third:
        b.message(c.bare, "Yes?")
        b.until(lambda e: text(e, "body") == c.bare)


def test_nothing_is_held_for_the_next_owner_of_a_name(people, connect):
    s, a, _ = people(messages="hold")
    a.message("ann@" + s.domain, "old")
    assert messages(a.settle("ann@" + s.domain)) == []
    ann = connect(s.account("ann"), server=s, presence="")
    a.message(ann.bare, "new")
    assert [m.get("from") for m in messages(settled(a, ann)[1])] == [s.domain]
    ann.message(a.bare, "Yes?")
    assert text(ann.until(lambda e: name(e) == "message"), "body") == "new"


@pytest.mark.parametrize("exists", [True, False])
def test_a_repeated_request_is_held_once(people, exists):
    s, a, b = people(messages="hold", requests="hold", max_held=8)
    to = b.bare if exists else "nobody@" + s.domain
    a.send("<presence type='subscribe' to='%s'/>" % to * 3)
    for id_ in "fits", "too-many":
        a.message(to, "Hello", id_=id_)
    assert a.until(lambda e: e.get("type") == "error").get("id") == "too-many"


def test_the_requests_that_a_login_repeats_do_not_use_up_the_rate(network, connect):
    here, there = network.server("a.test"), network.server("b.test", plugins={"antispam": {"rate": 10}})
    for s, other in (here, there), (there, here):
        network.know(s, other.domain, "%s:%d" % (other.s2s_host, other.s2s_port))
        s.start()
    a, b = (connect(s.account(), server=s, presence="") for s in (here, there))
    silent = [there.account().jid for _ in range(6)]
    a.send("".join("<presence type='subscribe' to='%s'/>" % to for to in silent))
    a.ping()
    again = connect(a.account, server=here, presence="")
    for to in silent:
        again.iq("get", "<ping xmlns='%s'/>" % NS.PING, to=to)
    again.message(b.bare, "Hello")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "Hello"


TYPING = "<message type='chat' to='%s'><composing xmlns='http://jabber.org/protocol/chatstates'/></message>"


@pytest.mark.parametrize("policy", ["allow", "hold"])
def test_what_apps_send_by_themselves_is_not_writing(people, policy):
    _, a, b = people(messages=policy, rate=1)
    a.send(TYPING % b.bare * 2)
    got_a, got_b = settled(a, b)
    assert (messages(got_a), bodies(got_b)) == ([], [None, None] if policy == "allow" else [])
    a.message(b.bare, "1")
    b.until(lambda e: text(e, "body"))
    b.send(TYPING % a.bare + "<message to='%s'><received xmlns='urn:xmpp:receipts' id='1'/>"
           "<store xmlns='urn:xmpp:hints'/></message>" % a.bare)
    settled(b, a)
    a.message(b.bare, "2")
    assert condition(a.until(lambda e: name(e) == "message")) == "resource-constraint"


def test_requests_and_invitations_above_the_rate_are_reported(people):
    s, a, b = people(rate=1)
    room = Room("den@conference." + s.domain)
    room.create(a, "a")
    a.message(b.bare, "1")
    a.send("<presence type='subscribe' to='%s'/>" % b.bare)
    assert "contact request to " + b.bare in text(a.until(lambda e: e.get("type") == "headline"), "body")
    assert condition(a.until(lambda e: e.get("type") == "error")) == "resource-constraint"
    invite(a, room, b)
    assert "invitation to " + b.bare in text(a.until(lambda e: e.get("type") == "headline"), "body")


def test_rate(people):
    _, a, b = people(rate=2)
    for k in range(3):
        a.message(b.bare, "%d" % k)
    assert condition(a.until(lambda e: name(e) == "message")) == "resource-constraint"
    assert bodies(settled(a, b)[1]) == ["0", "1"]


@pytest.mark.parametrize("is_online", [True, False])
def test_a_command_fails_if_its_message_is_refused(people, connect, is_online):
    s, a, b = people(rate=2)
    to = b.account if is_online else s.account()
    runs = [s.ctl("message", "send", to.jid, k, "--from", a.bare, check=False) for k in range(3)]
    assert [r.returncode == 0 for r in runs] == [True, True, False]
    assert "resource-constraint: Too many messages in a minute" in runs[2].stderr
    s.ctl("message", "send", to.jid, "from the server")
    c = b if is_online else connect(to, server=s, presence="")
    assert [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(3)] == [
        "0", "1", "from the server"]


def test_blocked_for_all(people, connect):
    s, a, b = people(blocked=["second.test"])
    other = connect(s.account(domain="second.test"), server=s, domain="second.test", presence="")
    other.message(b.bare, "Buy!")
    assert condition(other.until(lambda e: name(e) == "message")) == "service-unavailable"
    a.message(b.bare, "Good morrow")
    assert bodies(settled(a, b)[1]) == ["Good morrow"]


@pytest.mark.parametrize("wrong", ["second test", "a@b/c", "@"])
def test_settings(make_server, wrong):
    s = make_server({"host_types": {"people": {"plugins": {"antispam": {"blocked": [wrong]}}}}},
                    start=False)
    s.write_config()
    p = s.ctl("check-config", s.path("meerkat.yml"), check=False)
    assert p.returncode != 0 and "blocked" in p.stderr + p.stdout


@pytest.mark.parametrize("domain", [mk_server.DOMAIN, mk_server.STRANGE])
def test_the_next_owner_of_a_name_is_a_stranger(make_server, connect, domain):
    """Ben has written to Ann, and her message to Dan waits. Neither counts once her account is removed."""
    s = make_server({"host_types": {t: {"plugins": {"antispam": {"messages": "hold"}}}
                                    for t in ("people", "strangers")}})
    ann, eve = (connect(s.account(n), server=s, presence="") for n in ("ann", "eve"))
    ben, dan = (connect(s.account(n, domain), server=s, presence="") for n in ("ben", "dan"))
    for c in ann, eve:
        ben.message(c.bare, "Hello")
        c.message(dan.bare, "old, of " + c.bare)
        for told, sender in (c, ben), (dan, c):
            told.until(lambda e: sender.bare + ", whom you don't know" in (text(e, "body") or ""))
    s.ctl("account", "unregister", ann.bare)

    ann = connect(s.account("ann"), server=s, presence="")
    ann.message(ben.bare, "new")
    assert ben.until(lambda e: name(e) == "message").get("from") == domain     # the notice
    ann.message(dan.bare, "new")
    assert dan.until(lambda e: name(e) == "message").get("from") == domain
    dan.message(ann.bare, "Yes?")
    assert text(dan.until(lambda e: name(e) == "message"), "body") == "new"
    # The rows that name somebody else stay.
    eve.message(ben.bare, "known")
    assert text(ben.until(lambda e: name(e) == "message"), "body") == "known"
    dan.message(eve.bare, "Yes?")
    assert text(dan.until(lambda e: name(e) == "message"), "body") == "old, of " + eve.bare


def test_a_removal_reaches_the_memory_of_another_node(connect):
    nodes = Nodes(2, {"host_types": {"people": {"plugins": {"antispam": {"messages": "hold"}}}}})
    try:
        nodes.start().agree()
        a, b = nodes
        ann, ben = (connect(a.account(n), server=a, presence="") for n in ("ann", "ben"))
        ben.message(ann.bare, "Hello")
        ann.until(lambda e: name(e) == "message")
        ann.message(ben.bare, "known")
        assert text(ben.until(lambda e: name(e) == "message"), "body") == "known"
        other = b if where(a, ben.bare) == "a" else a
        other.ctl("account", "unregister", ann.bare)
        connect(other.account("ann"), server=other, presence="").message(ben.bare, "new")
        assert ben.until(lambda e: name(e) == "message").get("from") == a.domain
    finally:
        nodes.close()

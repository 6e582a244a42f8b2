"""MongooseIM's inbox (erlang-solutions.com:xmpp:inbox:0).

Each example of the extension's description, and what MongooseIM does beyond it.
"""

import base64
import time

import pytest

import mk
from mk import child, children, name, text
from mk.inbox import (CONVERSATION, INBOX, MARKERS, change, conversation, entries, one, query, say, until,
                      words)
from mk.muc import Room
from mk.nodes import until_ids_are_later

HINTS = "urn:xmpp:hints"


def settings(**inbox):
    return {"host_types": {"people": {"plugins": {"inbox": inbox}}}}


@pytest.fixture(scope="module")
def _house():
    with mk.nodes.one_or_all(lambda s: None, settings(
            boxes=["other"], groupchat=["muc", "muclight"])) as s:
        yield s


@pytest.fixture
def house(_house):
    _house.accounts.clear()
    yield _house
    assert _house.alive(), _house.log()[-4000:]


@pytest.fixture
def new(house, connect):
    def make(**kw):
        kw.setdefault("presence", "")
        return connect(house.account(), server=house, **kw)
    return make


@pytest.fixture
def alice(new):
    return new()


@pytest.fixture
def bob(new):
    return new()


# ---- helpers ------------------------------------------------------------------------------


def why(error):
    return name(children(error)[0]), text(error, "text")


# ---- discovery, the form -------------------------------------------------------------------


def test_discovery(alice, house):
    answer = alice.iq("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>", to=house.domain)
    assert INBOX in [f.get("var") for f in children(child(answer, "query"), "feature")]


def form_of(x):
    return {f.get("var"): (f.get("type"), text(f, "value"),
                           [text(o, "value") for o in children(f, "option")])
            for f in children(x, "field")}


@pytest.mark.parametrize("element", ["query", "inbox"])
def test_the_form_of_a_query(alice, element):
    answer = alice.iq("get", "<%s xmlns='%s'/>" % (element, INBOX))
    assert name(children(answer)[0]) == element
    assert form_of(child(children(answer)[0], "x")) == {
        "FORM_TYPE": ("hidden", INBOX, []),
        "start": ("text-single", None, []), "end": ("text-single", None, []),
        "hidden_read": ("text-single", "false", []),
        "order": ("list-single", "desc", ["asc", "desc"]),
        "box": ("list-single", "all", ["all", "inbox", "archive", "bin", "other"]),
        "archive": ("boolean", "false", [])}


# ---- messages -------------------------------------------------------------------------------


def test_an_empty_inbox(alice):
    found, fin = query(alice)
    assert found == []
    assert children(child(fin, "set")) == []
    assert [text(fin, k) for k in ("count", "unread-messages", "active-conversations")] == ["0"] * 3


def test_a_message_is_in_both_inboxes(alice, bob):
    """The example request of the description."""
    say(alice, bob, "Hello", "123")
    found, fin = query(alice, {"order": "asc"}, attrs=" queryid='b6'")
    assert len(found) == 1
    e = found[0]
    assert (e.queryid, e.unread, e.read, e.box, e.archive, e.mute) == (
        "b6", 0, "true", "inbox", "false", "0")
    assert (e.message.get("from"), e.message.get("to"), e.message.get("id"), e.words) == (
        alice.jid, bob.jid, "123", "Hello")
    assert e.id and e.stamp.endswith("Z")
    assert [text(fin, k) for k in ("count", "unread-messages", "active-conversations")] == [
        "1", "0", "0"]
    found, fin = query(bob)
    assert (found[0].queryid, found[0].unread, found[0].read, found[0].words) == (
        "q1", 1, "false", "Hello")
    assert [text(fin, k) for k in ("count", "unread-messages", "active-conversations")] == [
        "1", "1", "1"]


def test_unread_messages_are_counted_until_the_user_writes(alice, bob):
    for n in range(5):
        say(alice, bob, "Hello %d" % n, "m%d" % n)
    assert (one(bob).unread, one(bob).words) == (5, "Hello 4")
    say(alice, bob, "Hello 5")
    assert one(bob).unread == 6
    say(bob, alice, "Hi")
    assert (one(bob).unread, one(alice).unread) == (0, 1)
    say(alice, bob, "Again")
    assert (one(bob).unread, one(alice).unread) == (1, 0)


def test_the_newest_conversation_comes_first(alice, bob, new):
    carol = new()
    say(alice, bob, "to Bob")
    say(alice, carol, "to Carol")
    assert words(alice) == ["to Carol", "to Bob"]
    say(bob, alice, "from Bob")
    assert words(alice) == ["from Bob", "to Carol"]
    assert words(alice, order="asc") == ["to Carol", "from Bob"]


def test_messages_for_who_is_away(alice, house, connect):
    dave = house.account()
    alice.send("<message to='%s' type='chat'><body>One</body></message>" % dave.jid)
    alice.send("<message to='%s' type='chat'><body>Two</body></message>" % dave.jid)
    alice.settle(dave.jid)
    late = connect(dave, server=house)
    until(lambda: sum(e.unread for e in entries(late)) >= 2)
    assert (one(late).unread, one(late).words) == (2, "Two")


def test_the_last_of_many_for_who_is_away(alice, house, connect):
    """Each asks in a job whether the account exists, and jobs end in any order."""
    for _ in range(15):
        dave = house.account()
        alice.send("".join("<message to='%s' type='chat'><body>%d</body></message>" % (dave.jid, k)
                           for k in range(1, 9)))
        alice.settle(dave.jid)
        late, deadline = connect(dave, server=house), time.monotonic() + 30
        while sum(e.unread for e in entries(late)) < 8:
            assert time.monotonic() < deadline
        assert (one(late).unread, one(late).words) == (8, "8")


def test_nobody_has_an_inbox_before_the_account_is_there(alice, house, connect):
    """The sender has an entry all the same."""
    alice.send("<message to='late.%s' type='chat'><body>Anybody there?</body></message>" %
               house.account().jid)
    assert one(alice).words == "Anybody there?"


@pytest.mark.parametrize("payload, stays", [
    ("<body>x</body><no-store xmlns='%s'/>" % HINTS, False),
    ("<store xmlns='%s'/>" % HINTS, True),
    ("<store xmlns='%s'/><no-store xmlns='%s'/>" % (HINTS, HINTS), False),
    ("<composing xmlns='http://jabber.org/protocol/chatstates'/>", False),
    ("<received xmlns='urn:xmpp:receipts' id='m1'/>", False),
    ("<received xmlns='%s' id='m1'/>" % MARKERS, False),
    ("<encrypted xmlns='eu.siacs.conversations.axolotl'/><store xmlns='%s'/>" % HINTS, True),
])
def test_what_makes_an_entry(alice, bob, payload, stays):
    alice.send("<message to='%s' type='chat'>%s</message>" % (bob.jid, payload))
    mk.fence(alice, bob)
    assert [e.unread for e in entries(bob)] == [1] * stays
    assert [e.unread for e in entries(alice)] == [0] * stays


def test_carbons_change_nothing(alice, bob, house, connect):
    other = connect(house.accounts[-1], "other", server=house, presence="")
    other.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    say(alice, bob)
    assert (one(other).unread, one(bob).unread) == (1, 1)


def test_notes_to_oneself_are_read(alice):
    alice.send("<message to='%s' type='chat'><body>Milk</body></message>" % alice.jid.split("/")[0])
    alice.barrier()
    assert (one(alice).unread, one(alice).words) == (0, "Milk")


# ---- reading ----------------------------------------------------------------------------------


def mark(client, to, id_, marker="displayed"):
    client.send("<message to='%s' type='chat'><%s xmlns='%s' id='%s'/></message>" % (
        to.jid, marker, MARKERS, id_))


@pytest.mark.parametrize("is_written", [True, False])
@pytest.mark.parametrize("id_, marker, left", [
    ("m2", "displayed", 0), ("m1", "displayed", 1), ("other", "displayed", 2),
    ("m2", "received", 2), ("m2", "acknowledged", 2)])
def test_markers(alice, bob, id_, marker, left, is_written):
    """Only `displayed` counts."""
    say(alice, bob, id_="m1")
    say(alice, bob, id_="m2")
    if is_written:
        assert one(bob).unread == 2
    mark(bob, alice, id_, marker)
    assert one(bob).unread == left


def test_a_marker_is_for_what_was_said_before(alice, bob):
    say(alice, bob, id_="m1")
    assert one(bob).unread == 1
    mark(bob, alice, "m1")
    mk.fence(bob, alice)
    say(alice, bob, id_="m2")
    assert one(bob).unread == 1


def test_reset(alice, bob):
    """The deprecated request; nobody else hears of it."""
    say(alice, bob)
    answer, before = conversation(bob, "<reset xmlns='%s' jid='%s'/>" % (CONVERSATION, alice.jid))
    assert answer.get("type") == "result" and child(answer, "reset") is not None and before == []
    assert (one(bob).unread, one(bob).words) == (0, "Hello")
    alice.expect_nothing()


@pytest.mark.parametrize("attrs, wrong", [("", "jid-required"), (" jid='$@/'", "invalid-jid")])
def test_reset_without_an_address(alice, attrs, wrong):
    answer, _ = conversation(alice, "<reset xmlns='%s'%s/>" % (CONVERSATION, attrs))
    assert why(child(answer, "error")) == ("bad-request", wrong)


# ---- filters ------------------------------------------------------------------------------------


@pytest.fixture
def busy(alice, new):
    """Alice, who heard from three people in this order: (she, they, their messages' times)."""
    people = [new() for _ in range(3)]
    for n, p in enumerate(people):
        say(p, alice, "from %d" % n)
        until_ids_are_later()
    return alice, people, [e.stamp for e in entries(alice, order="asc")]


def test_by_time(busy):
    alice, _, stamps = busy
    assert words(alice, start=stamps[1]) == ["from 2", "from 1"]
    assert words(alice, end=stamps[1]) == ["from 1", "from 0"]
    assert words(alice, start=stamps[1], end=stamps[1]) == ["from 1"]


def test_only_unread(busy):
    alice, people, _ = busy
    say(alice, people[1], "to 1")
    found, fin = query(alice, {"hidden_read": "true"})
    assert [e.words for e in found] == ["from 2", "from 0"]
    assert [text(fin, k) for k in ("count", "unread-messages", "active-conversations")] == ["2"] * 3
    assert len(entries(alice, hidden_read="false")) == 3


@pytest.mark.parametrize("form, wrong", [
    ({"start": "invalid"}, "The field 'start' can't have the value 'invalid'"),
    ({"end": "invalid"}, "The field 'end' can't have the value 'invalid'"),
    ({"order": "invalid"}, "The field 'order' can't have the value 'invalid'"),
    ({"hidden_read": "invalid"}, "The field 'hidden_read' can't have the value 'invalid'"),
    ({"archive": "invalid"}, "The field 'archive' can't have the value 'invalid'"),
    ({"box": "invalid"}, "The field 'box' can't have the value 'invalid'"),
    ({"start": "invalid", "end": "no"}, "The field 'end' can't have the value 'no'"),
    ({"unknown": "x"}, "The form has no field 'unknown' (its value was 'x')"),
])
def test_fields_that_are_wrong(alice, form, wrong):
    """The example error response of the description; of several the first by name."""
    assert why(query(alice, form)[1]) == ("bad-request", wrong)


# ---- pages --------------------------------------------------------------------------------------


def place(fin, which):
    return text(child(fin, "set"), which)


def test_pages(busy):
    alice, people, _ = busy
    found, fin = query(alice, None, "<max>1</max>")
    assert [e.words for e in found] == ["from 2"]
    us, jid = place(fin, "last").split("/")
    assert int(us) > 10 ** 15 and base64.b64decode(jid).decode() == people[2].jid.split("/")[0]
    found, fin = query(alice, None, "<max>2</max><after>%s</after>" % place(fin, "last"))
    assert [e.words for e in found] == ["from 1", "from 0"]
    found, fin = query(alice, None, "<before>%s</before>" % place(fin, "last"))
    assert [e.words for e in found] == ["from 2", "from 1"]
    found, fin = query(alice, None, "<max>1</max><before/>")
    assert [e.words for e in found] == ["from 0"]
    found, fin = query(alice, None, "<max>1</max><before>%s</before>" % place(fin, "first"))
    assert [e.words for e in found] == ["from 1"]


def test_pages_go_before_times(busy):
    alice, _, stamps = busy
    form = {"start": stamps[1], "end": stamps[1]}
    assert [e.words for e in query(alice, form, "<before/>")[0]] == ["from 1", "from 0"]
    assert [e.words for e in query(alice, form, "<after/>")[0]] == ["from 2", "from 1"]


def test_a_page_of_a_list_in_the_order_of_time(busy):
    alice, _, _ = busy
    found, fin = query(alice, {"order": "asc"}, "<max>2</max>")
    assert [e.words for e in found] == ["from 0", "from 1"]
    found, _ = query(alice, {"order": "asc"}, "<max>2</max><after>%s</after>" % place(fin, "last"))
    assert [e.words for e in found] == ["from 2"]


@pytest.mark.parametrize("set_, wrong", [
    ("<max>NaN</max>", ("bad-request", "bad-request")),
    ("<after>1234YWxpY2U=</after>", ("bad-request", "bad-request")),
    ("<after>-10/YWxpY2U=</after>", ("bad-request", "bad-request")),
    ("<after>10/%%</after>", ("bad-request", "bad-request")),
    ("<index>10</index>", ("feature-not-implemented",
                           "Conversations can't be paged by index")),
])
def test_pages_that_are_wrong(alice, set_, wrong):
    assert why(query(alice, {}, set_)[1]) == wrong


def test_a_long_list(alice, house):
    """More than is read at once, and than a connection takes at once."""
    big = "x" * 5000
    for n in range(130):
        alice.send("<message to='nobody%d@%s' type='chat'><body>%d %s</body></message>" % (
            n, house.domain, n, big))
    alice.barrier()
    found, fin = query(alice)
    assert [int(e.words.split()[0]) for e in found] == list(reversed(range(130)))
    assert text(fin, "count") == "130"


# ---- properties ---------------------------------------------------------------------------------


def test_the_form_of_properties(alice):
    answer, _ = conversation(alice, "<query xmlns='%s'/>" % CONVERSATION, "get")
    assert form_of(child(child(answer, "query"), "x")) == {
        "FORM_TYPE": ("hidden", CONVERSATION, []),
        "box": ("list-single", "all", ["all", "inbox", "archive", "bin", "other"]),
        "archive": ("boolean", "false", []), "read": ("boolean", "false", []),
        "mute": ("text-single", "0", [])}


def properties(e):
    return {k: text(e, k) for k in ("box", "archive", "read", "mute")}


PLAIN = {"box": "inbox", "archive": "false", "read": "true", "mute": "0"}


def get(client, with_, attrs=""):
    return conversation(client, "<query xmlns='%s' jid='%s'%s/>" % (
        CONVERSATION, with_.jid.split("/")[0], attrs), "get")[0]


def test_properties_are_shown(alice, bob):
    say(alice, bob)
    q = child(get(alice, bob), "query")
    assert q.get("jid") == bob.jid.split("/")[0] and properties(q) == PLAIN
    assert child(q, "forwarded") is None
    q = child(get(bob, alice, " complete='true'"), "query")
    assert q.get("unread") == "1" and text(child(child(q, "forwarded"), "message"), "body") == "Hello"
    assert child(child(q, "forwarded"), "delay") is not None


def test_properties_of_no_conversation(alice, bob):
    assert why(child(get(alice, bob), "error")) == (
        "item-not-found", "There is no conversation with that address")
    answer, _ = change(alice, bob, "<read>true</read>")
    assert why(child(answer, "error")) == ("item-not-found", "item-not-found")


def test_a_change_is_told_to_all_clients(alice, bob, house, connect):
    """Archiving an entry: the message comes before the result."""
    say(alice, bob)
    other = connect(house.accounts[0], "other", server=house, presence="")
    answer, before = change(alice, bob, "<box>archive</box>", " queryid='b6'")
    assert answer.get("type") == "result" and children(answer) == []
    told = [m for m in before if name(m) == "message"]
    told.append(other.until(lambda e: name(e) == "message"))
    assert len(told) == 2
    for m in told:
        x = child(m, "x")
        assert m.get("from") == m.get("to") == alice.jid.split("/")[0]
        assert (x.get("jid"), x.get("queryid")) == (bob.jid.split("/")[0], "b6")
        assert properties(x) == dict(PLAIN, box="archive", archive="true")


def test_muting(alice, bob):
    """For a day, and no longer."""
    say(alice, bob)
    _, before = change(alice, bob, "<mute>86400</mute>")
    x = child(before[-1], "x")
    assert x.get("queryid") == "c1" and text(x, "mute").endswith("Z")
    assert one(alice).mute == text(x, "mute")
    _, before = change(alice, bob, "<mute>0</mute>")
    assert properties(child(before[-1], "x")) == PLAIN
    assert one(alice).mute == "0"


def test_read_and_unread(alice, bob):
    """Unread makes 1 of 0, and leaves the rest alone."""
    say(alice, bob)
    say(alice, bob)
    stamp = one(bob).stamp
    change(bob, alice, "<read>false</read>")
    assert one(bob).unread == 2
    _, before = change(bob, alice, "<read>true</read>")
    assert properties(child(before[-1], "x")) == PLAIN and one(bob).unread == 0
    change(bob, alice, "<read>false</read>")
    assert (one(bob).unread, one(bob).stamp) == (1, stamp)


def test_many_properties_at_once(alice, bob):
    say(alice, bob)
    _, before = change(bob, alice, "<archive>true</archive><mute>3600</mute><read>true</read>")
    x = properties(child(before[-1], "x"))
    assert x.pop("mute") != "0" and x == {"box": "archive", "archive": "true", "read": "true"}


@pytest.mark.parametrize("attrs, payload, wrong", [
    ("", "<read>true</read>", "jid-required"),
    (" jid='$@/'", "<read>true</read>", "invalid-jid"),
    (" jid='mike@localhost'", "", "no-property"),
    (" jid='mike@localhost'", "<read>invalid</read>", "bad-request"),
    (" jid='mike@localhost'", "<box>invalid</box>", "invalid-box"),
    (" jid='mike@localhost'", "<archive>invalid</archive>", "bad-request"),
    (" jid='mike@localhost'", "<mute>invalid</mute>", "bad-request"),
    (" jid='mike@localhost'", "<mute>-3600</mute>", "bad-request"),
    (" jid='mike@localhost'", "<colour>true</colour>", "bad-request"),
])
def test_changes_that_are_wrong(alice, attrs, payload, wrong):
    answer, _ = conversation(alice, "<query xmlns='%s'%s>%s</query>" % (CONVERSATION, attrs, payload))
    assert why(child(answer, "error")) == ("bad-request", wrong)


# ---- boxes --------------------------------------------------------------------------------------


@pytest.mark.parametrize("box, shown", [
    ("inbox", {"inbox", "all"}), ("archive", {"archive", "all"}), ("other", {"other", "all"}),
    ("bin", {"bin", "all"})])
def test_boxes(alice, bob, box, shown):
    """No box in the query: all but the bin."""
    say(alice, bob)
    change(alice, bob, "<box>%s</box>" % box)
    for b in ("inbox", "archive", "other", "bin", "all"):
        assert len(entries(alice, box=b)) == (b in shown)
    assert len(entries(alice)) == (box != "bin")
    assert len(entries(alice, archive="true")) == (box == "archive")
    assert len(entries(alice, archive="true", box=box)) == 1


def is_told(client, with_):
    x = child(client.until(lambda e: child(e, "x") is not None), "x")
    assert x.get("jid") == with_.jid.split("/")[0] and x.get("queryid") is None
    return properties(x)


@pytest.mark.parametrize("was_quiet", [True, False])
def test_a_message_takes_a_conversation_out_of_the_archive(alice, bob, was_quiet):
    """For sender and receiver; their clients are told."""
    say(alice, bob)
    change(alice, bob, "<box>archive</box>")
    change(bob, alice, "<box>archive</box>")
    assert one(bob).box == "archive"
    if not was_quiet:
        for c in (alice, bob):
            assert len(entries(c)) == 1
    alice.send("<message to='%s' type='chat'><body>Still there?</body></message>" % bob.jid)
    assert is_told(alice, bob) == PLAIN
    assert is_told(bob, alice) == dict(PLAIN, read="false")
    assert (one(alice).box, one(bob).box, one(bob).unread) == ("inbox", "inbox", 2)


@pytest.mark.parametrize("box", ["other", "bin"])
def test_conversations_stay_in_other_boxes(alice, bob, box):
    say(alice, bob)
    change(alice, bob, "<box>%s</box>" % box)
    say(alice, bob, "Again")
    assert [e.words for e in entries(alice, box=box)] == ["Again"]
    assert len(entries(alice, box="all")) == 1


def test_emptying_the_bin(alice, bob, new):
    for friend in (bob, new()):
        say(alice, friend)
        change(alice, friend, "<box>bin</box>")
    answer = alice.iq("set", "<empty-bin xmlns='%s'/>" % INBOX)
    assert text(child(answer, "empty-bin"), "num") == "2"
    assert entries(alice, box="all") == []


def test_operators_empty_bins(house, new, alice, bob):
    for friend in (bob, new()):
        say(alice, friend)
        change(alice, friend, "<box>bin</box>")
    jid = alice.jid.split("/")[0]

    def empty(*args):
        return house.ctl_json("inbox", "empty-bin", *args)[0]["removed"]

    assert (empty(jid, 1), empty(jid)) == (0, 2)
    say(alice, bob)
    change(alice, bob, "<box>bin</box>")
    assert empty(house.domain) >= 1
    assert entries(alice, box="all") == []


# ---- rooms (XEP-0045) ---------------------------------------------------------------------------


@pytest.fixture
def room(alice, bob, new, house):
    """A room of Alice's to which Bob belongs, but where he isn't; Carol visits it."""
    jid = "r%s@conference.%s" % (alice.jid.split("@")[0], house.domain)
    house.ctl("muc", "create", jid, alice.jid.split("/")[0])
    house.ctl("muc", "affiliation", jid, bob.jid.split("/")[0], "member")
    carol = new()
    for client, nick in ((alice, "alice"), (carol, "carol")):
        client.send("<presence to='%s/%s'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % (
            jid, nick))
        client.until(lambda e: name(e) == "message" and child(e, "subject") is not None)
    return jid, carol


def say_to_all(client, jid, payload, id_="g1"):
    client.send("<message to='%s' type='groupchat' id='%s'>%s</message>" % (jid, id_, payload))
    client.until(lambda e: name(e) == "message" and e.get("id") == id_)


def until_unread(client, n):
    """In a cluster, news from the room's node may come a little later."""
    until(lambda: [e.unread for e in entries(client)] == [n])
    return one(client)


def test_what_is_said_in_a_room(alice, bob, room):
    """Everybody with an affiliation has it, present or not."""
    jid, carol = room
    say_to_all(carol, jid, "<body>Hello, room</body>")
    for c in (alice, bob):
        e = until_unread(c, 1)
        assert (e.message.get("from"), e.message.get("to"), e.words) == (
            jid + "/carol", c.jid.split("/")[0], "Hello, room")
    assert entries(carol) == []
    say_to_all(alice, jid, "<body>Hello, Carol</body>", "g2")
    assert until_unread(bob, 2).words == "Hello, Carol"
    assert until_unread(alice, 0).words == "Hello, Carol"


def test_reading_a_room(alice, bob, room):
    """By a marker, or by a request of which nobody else hears."""
    jid, carol = room
    say_to_all(carol, jid, "<body>Hello, room</body>")
    until_unread(alice, 1)
    say_to_all(alice, jid, "<displayed xmlns='%s' id='g1'/>" % MARKERS, "g2")
    assert (until_unread(alice, 0).words, until_unread(bob, 1).words) == ("Hello, room",) * 2
    conversation(bob, "<reset xmlns='%s' jid='%s'/>" % (CONVERSATION, jid))
    assert until_unread(bob, 0).words == "Hello, room"


def test_what_is_said_in_private(alice, bob, room):
    """A conversation of its own, under the occupant's address."""
    jid, carol = room
    say_to_all(carol, jid, "<body>Hello, room</body>")
    until_unread(alice, 1)
    carol.send("<message to='%s/alice' type='chat'><body>psst</body></message>" % jid)
    alice.until(lambda e: text(e, "body") == "psst")
    found = entries(alice)
    assert [(e.words, e.unread) for e in found] == [("psst", 1), ("Hello, room", 1)]
    change(alice, jid, "<read>true</read>")
    assert [e.unread for e in entries(alice)] == [1, 0]
    answer, _ = conversation(alice, "<query xmlns='%s' jid='%s/carol'><read>true</read></query>" % (
        CONVERSATION, jid))
    assert answer.get("type") == "result"
    assert [e.unread for e in entries(alice)] == [0, 0]
    assert [(e.words, e.unread) for e in entries(carol)] == [("psst", 0)]


# ---- ends ----------------------------------------------------------------------------------------


def test_bins_are_cleaned(make_server, connect):
    s = make_server(settings(bin_ttl="0", bin_clean_after="1s"))
    alice, bob = (connect(s.account(), server=s, presence="") for _ in range(2))
    say(alice, bob)
    change(alice, bob, "<box>bin</box>")
    until(lambda: not entries(alice, box="all"))
    assert len(entries(bob)) == 1


@pytest.mark.parametrize("hard", [False, True], ids=["stop", "kill"])
def test_nothing_is_lost_and_nothing_counted_twice(make_server, connect, sm, hard):
    """What was acknowledged (XEP-0198) before the server went is in both inboxes."""
    s = make_server(settings())
    romeo, juliet = s.account(), s.account()
    sender = sm(romeo, s)
    sender.login()
    sender.enable()
    for part in range(2):
        for n in range(3):
            sender.message(juliet.jid, "%d.%d" % (part, n))
        sender.h(at_least=3 * part + 3)
        if part == 0:
            assert one(connect(juliet, server=s)).unread == 3
    s.kill() if hard else s.stop()
    s.start()
    a, b = connect(romeo, server=s), connect(juliet, server=s)
    b.barrier()
    until(lambda: one(b).unread >= 6)
    assert (one(b).unread, one(b).words, one(a).unread, one(a).words) == (6, "1.2", 0, "1.2")


def test_an_upgrade_keeps_news(make_server, connect):
    s = make_server(settings())
    alice, bob = (connect(s.account(), server=s, presence="") for _ in range(2))
    say(alice, bob)
    s.ctl("upgrade")
    say(alice, bob, "Still there?")
    assert (one(bob).unread, one(bob).words) == (2, "Still there?")
    bob.expect_nothing()


def test_accounts_take_their_inbox_along(house, alice, connect):
    gone = house.account()
    bob = connect(gone, server=house, presence="")
    say(alice, bob)
    say(bob, alice)
    house.ctl("account", "unregister", gone.jid)
    house.ctl("account", "register", gone.jid, gone.password)
    assert entries(connect(gone, server=house)) == []
    assert len(entries(alice)) == 1


@pytest.mark.parametrize("kind", ["chat", "groupchat"])
def test_reactions_and_corrections_are_not_unread(alice, bob, house, kind):
    """A correction replaces the last message if it is about that one. A marker may name any version."""
    def send(id_, more, c=alice):
        c.send("<message to='%s' type='%s' id='%s'><body>%s</body>%s</message>" % (
            room.jid if kind == "groupchat" else (bob if c is alice else alice).jid, kind, id_, id_, more))
        return [x.until(lambda e: e.get("id") == id_) for x in (
            (alice, bob) if kind == "groupchat" else (bob if c is alice else alice,))][-1]

    def corrects(id_):
        return "<replace xmlns='urn:xmpp:message-correct:0' id='%s'/>" % id_

    def state():
        e = one(bob)
        assert "meerkat:inbox" not in mk.to_str(e.message)
        return e.words, e.unread
    room = Room("corrections@conference." + house.domain)
    if kind == "groupchat":
        room.create(alice, "alice", persistentroom=1)
        room.set(alice, jid=bob.bare, affiliation="member")
        room.join(bob, "bob")
    send("first", "")
    original = send("second", "")
    send("like", "<reactions xmlns='urn:xmpp:reactions:0' id='first'><reaction>x</reaction></reactions>")
    send("first2", corrects("first"))
    send("forged", corrects("second"), bob)
    assert state() == ("second", 2)
    for id_ in "second2", "second3":
        send(id_, corrects("second"))
    assert state() == ("second3", 2)
    bob.send("<message to='%s' type='%s'><displayed xmlns='%s' id='%s'/></message>" % (
        (room.jid, kind, MARKERS, room.stanza_id(original)) if kind == "groupchat"
        else (alice.jid, kind, MARKERS, "second")))
    assert state() == ("second3", 0)


def test_a_correction_can_begin_a_conversation(alice, bob):
    alice.send("<message to='%s' type='chat' id='new'><body>orphan</body>"
               "<replace xmlns='urn:xmpp:message-correct:0' id='unknown'/></message>" % bob.jid)
    bob.until(lambda e: e.get("id") == "new")
    assert [(e.words, e.unread) for e in (one(alice), one(bob))] == [("orphan", 0), ("orphan", 1)]

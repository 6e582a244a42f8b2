"""Everyday requests read and write only what they need, and give the same results as if they read all."""

import base64
import hashlib
import random

import pytest

import mk
from mk import child, name, to_str
from mk.blocking import block, blocked, command

PUBSUB, ROSTER = "http://jabber.org/protocol/pubsub", "jabber:iq:roster"
NEW, OLD = "urn:xmpp:bookmarks:1", "storage:bookmarks"
PRIVATE = "<query xmlns='jabber:iq:private'><storage xmlns='%s'/></query>" % OLD


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        p: {} for p in ("pubsub", "private", "bookmarks", "vcard", "vcard4", "avatar")}}}}).start()
    yield server
    server.close()


@pytest.fixture
def c(s, connect):
    return connect(s.account(), server=s, presence="")


def ok(answer):
    assert answer.get("type") == "result", to_str(answer)
    return answer


def calls(s, step):
    """The storage calls of a step by their kind: the fewest of three, since periodic work adds some."""
    def now():
        lines = [x for x in s.ctl("metrics").stdout.splitlines()
                 if x.startswith("meerkat_storage_operations_total")]
        return {op: sum(int(x.split()[-1]) for x in lines if 'op="%s"' % op in x)
                for op in ("get", "query", "write")}

    runs = []
    for k in range(3):
        before = now()
        step(k)
        runs.append({op: n - before[op] for op, n in now().items()})
    return {op: min(run[op] for run in runs) for op in runs[0]}


# ---- bookmarks ----

def bookmark(c, room, title):
    ok(c.iq("set", "<pubsub xmlns='%s'><publish node='%s'><item id='%s@rooms.lit'><conference xmlns='%s' "
            "name='%s'/></item></publish><publish-options><x xmlns='jabber:x:data' type='submit'>"
            "<field var='pubsub#max_items'><value>max</value></field></x></publish-options></pubsub>"
            % (PUBSUB, NEW, room, NEW, title)))


def payload(c, node):
    return ok(c.iq("get", "<pubsub xmlns='%s'><items node='%s'/></pubsub>" % (PUBSUB, node)))[0][0][0][0]


def old_places(c):
    return [{room.get("jid").split("@")[0]: room.get("name") for room in storage}
            for storage in (ok(c.iq("get", PRIVATE))[0][0], payload(c, OLD))]


def test_a_changed_bookmark_is_copied_without_reading_the_others(s, c):
    rooms = {"r%d" % k: "A room" for k in range(120)}
    for room, title in rooms.items():
        bookmark(c, room, title)
    used = calls(s, lambda k: bookmark(c, "r7", "n%d" % k))
    assert used["write"] <= 3          # one for each place
    assert used["query"] <= 2          # the subscribers of the two nodes
    assert old_places(c) == [dict(rooms, r7="n2")] * 2


def test_the_next_change_copies_what_was_bookmarked_without_the_plugin(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"pubsub": {}, "private": {}, "bookmarks": {}}}}})
    account, plugins = s.account(), s.config["host_types"]["people"]["plugins"]
    for room, setting in ("first", {}), ("second", False), ("third", {}):
        if plugins["bookmarks"] != setting:
            plugins["bookmarks"] = setting
            s.restart()
        c = connect(account, server=s)
        bookmark(c, room, room)
        if setting is False:
            assert old_places(c) == [{"first": "first"}] * 2
        c.close()
    assert old_places(connect(account, server=s)) == [{x: x for x in ("first", "second", "third")}] * 2


# ---- vCards ----

def set_photo(c, text):
    ok(c.iq("set", "<vCard xmlns='vcard-temp'><FN>Anna</FN><PHOTO><BINVAL>%s</BINVAL></PHOTO></vCard>"
            % text))


def test_a_new_photo_is_not_read_back(s, c):
    set_photo(c, "AAAA")
    used = calls(s, lambda k: set_photo(c, base64.b64encode(b"picture %d" % k).decode()))
    assert used["write"] <= 2          # the vCard, and both items of PEP
    assert used["get"] <= 14


@pytest.mark.parametrize("data, kind", [
    (b"x", "application/octet-stream"), (b"GIF8", "image/gif"), (b"RIFF1234WEBP", "image/webp"),
    *((b"1234ftypavif" + b"x" * n, "image/avif") for n in (1, 200, 201, 202))], ids=len)
def test_the_copy_of_a_photo_has_its_size_and_type(c, data, kind):
    set_photo(c, "AAAA")
    text = base64.b64encode(data).decode()
    set_photo(c, "\n " + "\n\t".join(text[k:k + 7] for k in range(0, len(text), 7)) + " \n")
    assert payload(c, "urn:xmpp:avatar:data").text == text
    assert payload(c, "urn:xmpp:avatar:metadata")[0].attrib == {
        "bytes": str(len(data)), "type": kind, "id": hashlib.sha1(data).hexdigest()}


# ---- block lists ----

def test_a_block_list_that_is_in_force_is_not_read_again(s, c, connect):
    assert blocked(c) == []
    assert calls(s, lambda k: blocked(c))["get"] == 0
    other = connect(s.account(), server=s)
    block(c, "b@x.lit", "x.lit/r", "A@X.lit")
    stored = blocked(c)
    assert stored == ["b@x.lit", "x.lit/r", "a@x.lit"]
    other.message(c.jid, "This has the list loaded.")
    c.until(lambda e: name(e) == "message")
    assert calls(s, lambda k: blocked(c))["get"] == 0
    assert blocked(c) == stored
    ok(command(connect(c.account, server=s), "unblock", "x.lit/r"))
    assert blocked(c) == ["b@x.lit", "a@x.lit"]


def test_a_block_wakes_only_the_worker_of_its_account(make_server, connect):
    s = make_server({"server": {"workers": 8}})
    c = connect(s.account(), server=s)

    def turns():
        return sum(int(x.split()[-1]) for x in s.ctl("metrics").stdout.splitlines()
                   if x.startswith("meerkat_turn_usec_count"))

    before = turns()
    for k in range(100):
        block(c, "u%d@x.lit" % k)
    assert 100 <= turns() - before < 600       # timers add some


# ---- rosters ----

def set_item(c, number, attributes):
    ok(c.iq("set", "<query xmlns='%s'><item jid='u%d@x.lit' %s/></query>" % (ROSTER, number, attributes)))


def whole(c):
    query = child(ok(c.iq("get", "<query xmlns='%s'/>" % ROSTER)), "query", ROSTER)
    return query.get("ver"), {item.get("jid"): item.get("name") for item in query}


def catch_up(c, version, items):
    """The roster of a client that had these items at that version, and the number of pushes that it gets."""
    c.barrier()
    c.send("<iq type='get' id='roster'><query xmlns='%s' ver='%s'/></iq>"
           "<iq type='get' id='end'><query xmlns='%s'/></iq>" % (ROSTER, version, ROSTER))
    answer, pushes = ok(c.until(lambda e: e.get("id") == "roster")), 0
    if len(answer):
        version, items = answer[0].get("ver"), {item.get("jid"): item.get("name") for item in answer[0]}
    while (e := c.until(lambda e: name(e) == "iq")).get("id") != "end":
        assert int(e[0].get("ver")) > int(version)
        version, pushes = e[0].get("ver"), pushes + 1
        items = {**items, e[0][0].get("jid"): e[0][0].get("name")}
    return (version, items), pushes


def test_a_client_that_is_one_change_behind_causes_no_read_of_the_roster(s, connect):
    c = connect(s.account(), server=s)
    for number in range(10):
        set_item(c, number, "")
    before = whole(c)
    set_item(c, 3, "name='Three'")
    request = "<query xmlns='%s' ver='%s'/>" % (ROSTER, before[0])
    assert calls(s, lambda k: ok(c.iq("get", request)))["query"] == 0
    assert catch_up(c, *before) == (whole(c), 1)


def test_a_client_catches_up_from_every_earlier_version(s, connect):
    c, choose = connect(s.account(), server=s), random.Random(1).randrange
    for number in range(12):
        set_item(c, number, "")
    states = [whole(c)]
    for step in range(16):
        set_item(c, *((0, "subscription='remove'") if step == 4 else (1 + choose(14), "name='n%d'" % step)))
        states.append(whole(c))
        for state in states:
            assert catch_up(c, *state)[0] == states[-1]

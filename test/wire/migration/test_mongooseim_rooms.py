"""Rooms, archives, PubSub, vCards and the inbox with `compatibility: mongooseim`."""

import re
from datetime import datetime, timedelta, timezone

import pytest

import mk
import mk.inbox
import mk.light
import mk.muc
import mk.pubsub
from mk import name, text, to_str
from mk.muc import admin_item, submit
from mk.server import ANON, STRANGE

INFO = "http://jabber.org/protocol/disco#info"
ITEMS = "http://jabber.org/protocol/disco#items"
CONFIG = "http://jabber.org/protocol/muc#roomconfig"
ALLOW_PM = "muc#roomconfig_allowpm"
RSM = "http://jabber.org/protocol/rsm"
MAM = "urn:xmpp:mam:2"
RETRACT_0 = "urn:xmpp:message-retract:0"
BY_STANZA_ID = "urn:esl:message-retract-by-stanza-id:0"


@pytest.fixture(scope="module")
def house():
    plugins = {"muc": {}, "muc-light": {}, "mam": {"markers": False}, "vcard": {}, "search": {},
               "pubsub": {"max_subscribers": 2}, "push": {}, "inbox": {"groupchat": ["muclight"]},
               "extdisco": {"services": {"a": {"type": "turn", "host": "example.org", "secret": "s" * 20}}}}
    options = {"muc": {"min_slow_mode": "1h"}, "mam": {}, "stanza-id": {"hide": "groupchat"},
               "pubsub": {"hometree": True, "pep": "mod_pubsub_old"}}
    sparse = {"muc": {"idle_owner": "1s", "is_persistent": True, "is_locked": False}, "pubsub": {"pep": "no"},
              "stanza-id": {"hide": "chat"}}
    s = mk.Server({"host_types": {"people": {"compatibility": "mongooseim", "plugins": plugins},
                                  "strangers": {"compatibility": "mongooseim", "plugins": options},
                                  "anonymous": {"mechanisms": None, "plugins": sparse}}}).start()
    yield s
    s.close()


@pytest.fixture
def stage(house, connect):
    return mk.muc.Stage(house, house.account, lambda *a, **kw: connect(*a, **{"server": house, **kw}))


@pytest.fixture
def light(house, connect):
    return mk.light.Light(house, house.account, connect)


@pytest.fixture
def user_at(house, connect):
    return lambda domain: connect(house.account(domain=domain), server=house, presence="")


def every(el, local):
    return [e for e in el.iter() if name(e) == local]


def condition(el):
    assert el.get("type") == "error", to_str(el)
    return name(every(el, "error")[0][0])


def ask(c, to, xmlns, inner="", type_="get", element="query"):
    return c.iq(type_, "<%s xmlns='%s'>%s</%s>" % (element, xmlns, inner, element), to=to)


def features(c, to):
    return [f.get("var") for f in every(ask(c, to, INFO), "feature")]


def page(inner):
    return "<set xmlns='%s'>%s</set>" % (RSM, inner)


def inside(stage, room, nick):
    c = stage.person(nick)
    room.join(c, nick)
    return c


def results(c, to, inner=""):
    """The answer to a query of an archive, and its <forwarded/> elements."""
    c.send("<iq type='set' id='mam' to='%s'><query xmlns='%s'>%s</query></iq>" % (to, MAM, inner))
    got = []
    while (el := c.recv()).get("id") != "mam":
        got += every(el, "forwarded")
    return el, got


# ---- MUC

@pytest.mark.workaround("muc.presence")
def test_a_removed_occupant_gets_the_reason_as_the_first_code(stage):
    room = stage.room()
    bob = inside(stage, room, "bob")
    room.role(stage.owner, "bob", "none")
    gone = bob.until(lambda e: e.get("type") == "unavailable")
    assert [s.get("code") for s in every(gone, "status")] == ["307", "110"]


@pytest.mark.workaround("muc.errors")
def test_conditions_of_refused_changes(stage):
    room = stage.room()
    bob = inside(stage, room, "bob")
    for who, item, expected in [
            (bob, dict(nick="owner", role="none"), "not-allowed"),
            (bob, dict(jid=stage.owner.bare, affiliation="outcast"), "not-allowed"),
            (bob, dict(jid=bob.bare, affiliation="member"), "forbidden"),
            (stage.owner, dict(jid=bob.bare, affiliation="king"), "not-acceptable"),
            (stage.owner, dict(jid="@wrong", affiliation="admin"), "not-acceptable"),
            (stage.owner, dict(nick="nobody", role="visitor"), "not-acceptable")]:
        assert condition(room.admin(who, admin_item(**item))) == expected, item


@pytest.mark.workaround("carbons.room-messages", "muc.addressee")
def test_a_private_message_is_copied_to_other_clients(stage):
    room = stage.room()
    bob = inside(stage, room, "bob")
    other = stage.person(account=bob.account, resource="other")
    other.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    stage.owner.message(room.at("bob"), "psst")
    assert text(every(other.until(lambda e: every(e, "received")), "body")[0]) == "psst"
    assert mk.inbox.one(bob).message.get("to") == room.at("bob")


@pytest.mark.workaround("muc.request-ids")
def test_a_request_between_occupants_keeps_its_id_and_hides_addresses(stage):
    room = stage.room()
    bob, outsider = inside(stage, room, "bob"), stage.person()
    stage.owner.send("<iq type='get' id='mine' to='%s'><query xmlns='%s'/></iq>" % (room.at("bob"), INFO))
    request = bob.until(lambda e: name(e) == "iq")
    assert (request.get("id"), request.get("from")) == ("mine", room.at("owner"))
    outsider.send("<iq type='result' id='mine' to='%s'/>" % room.at("owner"))
    room.got(outsider)
    bob.send("<iq type='error' id='mine' to='%s'><error type='cancel' by='%s'><gone xmlns='%s'/></error></iq>"
             % (room.at("owner"), bob.jid, mk.NS.STANZAS))
    answer = stage.owner.until(lambda e: e.get("id") == "mine")
    assert (condition(answer), answer.get("from")) == ("gone", room.at("bob"))
    assert bob.bare not in to_str(answer)


@pytest.mark.workaround("muc.reserved-nicks")
def test_a_room_reserves_a_registered_nickname_only_for_its_holder(stage):
    room = stage.room()
    holder, other = stage.person(), stage.person()
    ask(holder, room.jid.split("@")[1], "jabber:iq:register", "<nick>held</nick>", "set")
    item = admin_item(jid=other.bare, affiliation="member", nick="held")
    assert condition(room.admin(stage.owner, item)) == "conflict"
    room.affiliation(stage.owner, holder.bare, "member", nick="held")


def test_slow_mode_for_all_rooms(user_at):
    owner, bob = user_at(STRANGE), user_at(STRANGE)
    room = mk.muc.Room("slow@conference." + STRANGE)
    room.create(owner, "owner")
    room.join(bob, "bob")
    for c in (owner, bob):
        room.say(c, "one")
        room.say(c, "two")
        got = room.got(c)
    assert condition(got[-1]) == "resource-constraint"
    assert archived(owner, room.jid) == ["one", "two", "one"]


def test_only_an_owner_is_removed_from_an_idle_room(house, user_at):
    owner, guest = user_at(ANON), user_at(ANON)
    visited, own = (mk.muc.Room("%s@conference.%s" % (local, ANON)) for local in ("visited", "own"))
    house.ctl("muc", "create", visited.jid, owner.bare)
    visited.join(guest, "guest")
    own.join(owner, "owner")
    assert 333 in mk.muc.codes(owner.until(lambda e: e.get("type") == "unavailable"))
    visited.said(guest, "still here")
    assert 201 not in own.join(owner, "owner").codes


@pytest.mark.parametrize("domain, shown", [(STRANGE, "chat"), (ANON, "groupchat")])
def test_stanza_ids_can_be_hidden(user_at, domain, shown):
    a, b = user_at(domain), user_at(domain)
    room = mk.muc.Room("ids@conference." + domain)
    room.create(a, "a", persistentroom=0)
    room.join(b, "b")
    room.say(a, "to all")
    a.message(b.bare, "to one")
    got = [b.until(lambda e: every(e, "body")) for _ in range(2)]
    assert [e.get("type") for e in got if every(e, "stanza-id")] == [shown]


def test_the_log_names_a_room_that_has_lost_its_only_owner(house):
    leaver, other = house.account(), house.account()
    alone, shared = ("%s@conference.%s" % (local, house.domain) for local in ("orphaned", "co-owned"))
    for room in (alone, shared):
        house.ctl("muc", "create", room, leaver.jid)
    house.ctl("muc", "affiliation", shared, other.jid, "owner")
    house.ctl("account", "unregister", leaver.jid)
    house.wait_log("only owner.*muc affiliation.*" + alone)
    assert not re.search("only owner.*" + shared, house.log())
    house.ctl("muc", "affiliation", alone, other.jid, "owner")


@pytest.mark.workaround("muc.fewer-notices")
def test_changes_bring_no_notices(stage):
    room = stage.room()
    bob = stage.person()
    room.configure(stage.owner, roomname="Another")
    room.affiliation(stage.owner, bob.bare, "member")
    assert room.got(stage.owner) == [] and room.got(bob) == []


def test_the_member_list_is_for_the_roles_that_the_owner_names(stage):
    room = stage.room()
    bob = inside(stage, room, "bob")
    members = admin_item(affiliation="member")
    assert condition(room.admin(bob, members, type_="get")) == "forbidden"
    room.configure(stage.owner, getmemberlist=["participant"])
    assert room.admin(bob, members, type_="get").get("type") == "result"


@pytest.mark.workaround("muc.form", "muc.public-list")
def test_mongooseims_own_options_are_enforced_and_stored(house, stage, connect):
    room = stage.room(persistentroom="1")
    bob, outsider = inside(stage, room, "bob"), stage.person()
    assert len(every(ask(outsider, room.jid, ITEMS), "item")) == 2
    form = submit(CONFIG, dict(public_list="0", allow_query_users="0", allow_private_messages="0"))
    assert room.owner_iq(stage.owner, "set", form).get("type") == "result"
    assert condition(ask(outsider, room.jid, ITEMS)) == "forbidden"
    assert condition(ask(bob, room.at("owner"), "jabber:iq:version")) == "not-allowed"
    bob.send("<message type='chat' to='%s'><body>psst</body></message>" % room.at("owner"))
    assert condition(room.got(bob)[-1]) == "forbidden"
    assert room.owner_iq(stage.owner, "set", submit(CONFIG, dict(public_list="1"))).get("type") == "result"
    house.restart()
    again = room.owner_iq(connect(stage.owner.account, server=house), "get")
    values = {f.get("var"): text(f[0]) for f in every(again, "field") if f.get("type") == "boolean"}
    assert [values[k] for k in ("public_list", "allow_query_users", "allow_private_messages")] == list("100")


@pytest.mark.workaround("muc.form")
@pytest.mark.parametrize("before,changes,after", [
    ("anyone", {"allow_private_messages": "0"}, "none"), ("none", {"allow_private_messages": "1"}, "anyone"),
    ("anyone", {ALLOW_PM: "none"}, "none"), ("none", {ALLOW_PM: "moderators"}, "moderators"),
    ("none", {ALLOW_PM: "moderators", "allow_private_messages": "1"}, "moderators")])
def test_a_form_with_both_fields_for_private_messages_can_be_sent_twice(stage, before, changes, after):
    room = stage.room(allowpm=before)
    values = {var: value for var, value in room.config(stage.owner).items() if var != "FORM_TYPE"}
    for _ in range(2):
        answer = room.owner_iq(stage.owner, "set", submit(CONFIG, {**values, **changes}))
        assert answer.get("type") == "result"
        assert room.config(stage.owner)[ALLOW_PM] == [after]


@pytest.mark.workaround("muc.discovery")
def test_the_service(stage):
    room = stage.room("aaa")
    c, service = stage.owner, room.jid.split("@")[1]
    assert {"urn:xmpp:mam:1", RETRACT_0, "jabber:x:conference"} <= set(features(c, service))
    assert [f for f in features(c, room.jid) if "hats" in f or "occupant-id" in f] == []
    answer = ask(c, service, ITEMS, page("<max>1</max><index>0</index><after/>"))
    assert text(every(answer, "first")[0]) == "aaa"
    assert every(ask(c, service, ITEMS, page("<index>-1</index>")), "item") == []
    assert condition(ask(c, service, "urn:example:unknown")) == "feature-not-implemented"
    assert condition(ask(c, service, "jabber:iq:register", submit("jabber:iq:register", {}), "set")) == \
        "not-acceptable"


# ---- archives

@pytest.mark.workaround("muc.temporary-archives", "muc.archive-view", "mam.results")
def test_a_temporary_room_has_an_archive_that_shows_readers_their_own_address(stage):
    room = stage.room()
    bob = inside(stage, room, "bob")
    room.said(stage.owner, "one", bob)
    room.said(bob, "two", stage.owner)
    one, two = results(bob, room.jid)[1]
    assert every(one, "item") == [] and every(two, "item")[0].get("jid") == bob.jid
    assert two[0].get("from") == room.at("bob") and re.search(r"\.\d{6}Z$", two[0].get("stamp"))
    _, got = results(bob, room.jid, submit(MAM, {"with": room.at("owner")}))
    assert [text(every(f, "body")[0]) for f in got] == ["one"]
    answer, _ = results(bob, room.jid, submit(MAM, {"simple": "true"}))
    assert every(answer, "count") == [] and every(answer, "first")[0].get("index") is None
    assert condition(results(bob, room.jid, page("<after>not-an-id</after>"))[0]) == "not-acceptable"


def prefs(c, room, default=None, **lists):
    inner = "".join("<%s><jid>%s</jid></%s>" % (k, room.at(nick), k) for k, nick in lists.items())
    if default is None:
        return ask(c, room.jid, MAM, element="prefs")
    return c.iq("set", "<prefs xmlns='%s' default='%s'>%s</prefs>" % (MAM, default, inner), to=room.jid)


def archived(c, to):
    return [text(b) for f in results(c, to)[1] for b in every(f, "body")]


@pytest.mark.workaround("mam.room-preferences")
def test_an_owner_chooses_whose_messages_the_room_archives(stage):
    room = stage.room(persistentroom=1)
    bob = inside(stage, room, "bob")
    assert condition(prefs(bob, room, "never")) == "not-allowed"
    assert condition(prefs(stage.owner, room, "sometimes")) == "bad-request"
    for default, lists in [("roster", {"never": "bob"}), ("never", {"always": "bob"})]:
        assert to_str(prefs(stage.owner, room, default, **lists)[0]) == to_str(prefs(stage.owner, room)[0])
        room.said(stage.owner, "owner " + default, bob)
        room.said(bob, "bob " + default, stage.owner)
    assert archived(bob, room.jid) == ["owner roster", "bob never"]
    room.destroy(stage.owner)
    room.got(stage.owner)
    room.create(stage.owner, "owner")
    room.said(stage.owner, "anew")
    assert archived(stage.owner, room.jid) == ["anew"]


def test_preferences_of_a_room_outlive_a_restart(house, stage, light):
    owner, member = light.people(2)
    small = light.room(owner, member)
    assert condition(prefs(member, small, "never")) == "not-allowed"
    small.say(owner, "kept")
    prefs(owner, small, "never")
    room = stage.room(persistentroom=1)
    prefs(stage.owner, room, "always", never="bob")
    house.restart()
    for nick in ("bob", "carl"):
        c = inside(stage, room, nick)
        room.said(c, nick)
    assert archived(c, room.jid) == ["carl"]
    member = stage.person(account=member.account)
    small.say(member, "not kept")
    member.until(lambda e: text(e, "body") == "not kept")
    assert archived(member, small.jid)[-1] == "kept"


@pytest.mark.workaround("mam.skip-messages")
def test_metadata_has_microseconds_and_a_fastening_needs_an_id(stage):
    a, b = stage.person(), stage.person()
    a.message(b.bare, "one")
    a.send("<message type='chat' to='%s'><apply-to xmlns='urn:xmpp:fasten:0'><retract xmlns='%s'/></apply-to>"
           "</message>" % (b.bare, RETRACT_0))
    a.settle(b.bare)
    only, = results(a, a.bare)[1]
    ends = ask(a, a.bare, MAM, element="metadata")[0]
    assert [e.get("timestamp") for e in ends] == [only[0].get("stamp")] * 2


def test_an_unknown_archive_id_is_explained(stage):
    answer = results(stage.owner, stage.owner.bare, page("<after>12345</after>"))[0]
    assert condition(answer) == "item-not-found" and every(answer, "text")


def test_an_archive_without_retraction_and_counts(connect):
    s = mk.Server({"host_types": {"people": {"plugins": {
        "mam": {"retraction": False, "counts": False}}}}}).start()
    try:
        a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
        a.send("<message type='chat' id='1' to='%s'><body>stays</body></message><message type='chat' id='2' "
               "to='%s'><retract xmlns='urn:xmpp:message-retract:1' id='1'/></message>" % (b.bare, b.bare))
        b.until(lambda e: e.get("id") == "2")
        assert archived(a, a.bare) == archived(b, b.bare) == ["stays"]
        assert every(results(a, a.bare)[0], "count") == []
        assert RETRACT_0 + "#tombstone" not in features(a, a.bare)
    finally:
        s.close()


def retract(c, room, xmlns, id_):
    c.send("<message type='groupchat' to='%s'><apply-to xmlns='urn:xmpp:fasten:0' id='%s'>"
           "<retract xmlns='%s'/></apply-to></message>" % (room.jid, id_, xmlns))
    c.barrier()


@pytest.mark.parametrize("xmlns", [RETRACT_0, BY_STANZA_ID])
def test_only_its_author_retracts_a_message_by_a_fastening(stage, xmlns):
    room = stage.room()
    bob = inside(stage, room, "bob")
    bob.send("<message type='groupchat' to='%s'><body>oops</body><origin-id xmlns='urn:xmpp:sid:0' id='o1'/>"
             "</message>" % room.jid)
    said = room.got(bob)[-1]
    id_ = "o1" if xmlns == RETRACT_0 else room.stanza_id(said)
    retract(stage.owner, room, xmlns, id_)
    room.settled(stage.owner)
    assert every(results(bob, room.jid)[1][0], "body") != []
    retract(bob, room, xmlns, id_)
    room.settled(bob)
    got = results(bob, room.jid)[1]
    assert len(got) == 3 and every(got[0], "body") == [] and every(got[0], "retracted") != []
    late = stage.person()
    room.send_join(late, "late")
    assert mk.muc.bodies(room.got(late)) == []


def test_a_light_room_archives_no_markers_if_mam_does_not(light):
    alice = light.person()
    room = light.room(alice)
    alice.send("<message type='groupchat' to='%s'><displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>"
               "</message>" % room.jid)
    room.say(alice, "hello")
    mk.light.got(alice, room)
    assert [every(f, "displayed") for f in results(alice, room.jid)[1]] == [[], []]


# ---- inbox

@pytest.mark.workaround("inbox.microseconds")
def test_the_inbox_compares_microseconds(stage):
    a, b = stage.person(), stage.person()
    before = datetime.now(timezone.utc)
    mk.inbox.say(a, b)
    stamp, tick = datetime.fromisoformat(mk.inbox.one(a).stamp), timedelta(microseconds=1)
    assert before <= stamp
    for start, end, found in [(stamp, stamp, 1), (stamp + tick, stamp + 5000 * tick, 0),
                              (before, stamp - tick, 0)]:
        assert len(mk.inbox.entries(a, start=start.isoformat(), end=end.isoformat())) == found


@pytest.mark.workaround("inbox.bin-rooms")
def test_a_room_that_one_leaves_is_in_the_bin_until_one_is_back(light):
    alice, bob = light.people(2)
    room = light.room(alice, bob)

    def boxes():
        bob.send("<iq type='set' id='inbox'><inbox xmlns='%s'>%s</inbox></iq>" % (
            mk.inbox.INBOX, submit(mk.inbox.INBOX, {"box": "all"})))
        got = []
        while name(el := bob.recv()) != "iq":
            got += [text(b) for b in every(el, "box")]
        return got

    for affiliation, box in [("none", "bin"), ("member", "inbox")]:
        room.set(alice, "affiliations", "<user affiliation='%s'>%s</user>" % (affiliation, bob.bare))
        bob.until(lambda e: e.get("from") == room.jid)
        assert boxes() == [box]


# ---- PubSub

def discover(c, node, xmlns=ITEMS):
    return c.iq("get", "<query xmlns='%s' node='%s'/>" % (xmlns, node.node), to=node.at)


def nodes(answer):
    return [e.get("node") for e in every(mk.pubsub.ok(answer), "item")]


def test_a_hometree(user_at):
    c, other, at = user_at(STRANGE), user_at(STRANGE), "pubsub." + STRANGE
    path = "/home/%s/%s" % (STRANGE, c.account.user)
    home, a, deep, ab = (mk.pubsub.Node(at, path + rest) for rest in ("", "/a", "/a/deep", "/a-b"))
    assert condition(a.create(c)) == condition(home.create(other)) == "forbidden"
    for node in (home, a, deep, ab):
        mk.pubsub.ok(node.create(c))
    for wrong in ("flat", "/home", path + "x", path + "/", path + "//a", path + "/no/parent"):
        assert condition(mk.pubsub.Node(at, wrong).publish(c, "1")) == "forbidden", wrong
    assert nodes(ask(other, at, ITEMS)) == [path]
    assert nodes(discover(other, home)) == [a.node, ab.node]
    assert condition(a.do(other, "delete", xmlns=mk.pubsub.OWNER)) == "forbidden"
    mk.pubsub.ok(a.do(c, "delete", xmlns=mk.pubsub.OWNER))
    assert condition(discover(c, deep)) == "item-not-found"
    assert nodes(discover(other, home)) == [ab.node]


def test_personal_nodes_of_the_older_module(user_at):
    c, stranger = user_at(STRANGE), user_at(STRANGE)
    node = mk.pubsub.Node(c.bare, "old")
    assert "pep" in [e.get("type") for e in every(discover(c, node, INFO), "identity")]
    node.publish(c, "1")
    assert nodes(discover(c, node)) == ["old"]
    assert nodes(discover(stranger, node)) == []
    assert condition(discover(stranger, node, INFO)) == "service-unavailable"
    node.configure(c, access_model="open", send_last_published_item="never")
    assert every(node.subscribe(stranger), "subscription")[0].get("subid")
    node.configure(c, access_model="presence")
    node.publish(c, "2")
    node.silent(stranger)


@pytest.mark.workaround("pubsub.strict-pep", "pubsub.errors")
def test_wrong_requests_about_personal_nodes(stage):
    c = stage.person()
    node = mk.pubsub.Node(c.bare, "wrong")
    for option in ({"colour": "red"}, {"max_items": "many"}):
        mk.pubsub.refused(node.create(c, **option), "bad-request")
        mk.pubsub.refused(node.publish(c, "1", **option), "conflict", "precondition-not-met")
    mk.pubsub.refused(node.create(c, access_model="authorize"), "not-acceptable", "unsupported-access-model")
    assert condition(ask(c, c.bare, mk.pubsub.PUBSUB, type_="set")) == "bad-request"


def test_a_service_without_personal_nodes(user_at):
    c = user_at(ANON)
    assert not [f for f in features(c, c.bare) if f.startswith(mk.pubsub.PUBSUB)]
    assert condition(mk.pubsub.Node(c.bare, "n").publish(c, "1")) == "service-unavailable"
    mk.pubsub.ok(mk.pubsub.Node("pubsub." + ANON, "n").publish(c, "1"))


@pytest.mark.workaround("pubsub.collections")
def test_a_subscriber_of_a_leaf_and_its_collection_gets_the_collections_event(house, stage):
    owner, both, one = (stage.person() for _ in range(3))
    tree, leaf = (mk.pubsub.Node("pubsub." + house.domain, n) for n in ("tree", "leaf"))
    tree.create(owner, node_type="collection")
    leaf.create(owner, collection="tree")
    for node, c in [(tree, both), (leaf, both), (leaf, one)]:
        node.subscribe(c)
    for id_ in "12":
        leaf.publish(owner, id_)
        for c, headers in [(both, ["tree"]), (one, [])]:
            event = c.until(lambda e: every(e, "event"))
            assert mk.pubsub.items(event)[0][0] == id_
            assert [text(h) for h in every(event, "header")] == headers


@pytest.mark.workaround("pubsub.items")
def test_items_of_the_service_come_newest_first_and_an_account_keeps_all(house, stage):
    c = stage.person()
    for at, order in [("pubsub." + house.domain, "cba"), (c.bare, "abc")]:
        node = mk.pubsub.Node(at, "order")
        for id_ in "abc":
            node.publish(c, id_)
        answer = ask(c, at, mk.pubsub.PUBSUB, "<items node='order'/>", element="pubsub")
        assert "".join(i.get("id") for i in every(answer, "item")) == order


@pytest.mark.workaround("pubsub.defaults", "pubsub.forms", "pubsub.discovery")
def test_the_defaults_of_the_service(house, stage):
    c = stage.person()
    answer = ask(c, "pubsub." + house.domain, mk.pubsub.PUBSUB + "#owner", "<default/>", element="pubsub")
    values = {f.get("var"): [text(v) for v in f if name(v) == "value"] for f in every(answer, "field")}
    assert len(values) == 20
    assert (values["pubsub#notify_delete"], values["pubsub#max_payload_size"]) == (["0"], ["60000"])
    assert mk.pubsub.PUBSUB in features(c, house.domain)
    assert mk.pubsub.PUBSUB + "#access-open" in features(c, c.bare)


def test_the_last_owner_is_named_in_the_refusal(house, stage):
    c = stage.person()
    node = mk.pubsub.Node("pubsub." + house.domain, "owned")
    node.create(c)
    answer = node.do(c, "affiliations", inside="<affiliation jid='%s' affiliation='member'/>" % c.bare,
                     xmlns=mk.pubsub.PUBSUB + "#owner")
    assert condition(answer) == "not-acceptable"
    assert [dict(a.attrib) for a in every(answer, "affiliation")] == [{"jid": c.bare, "affiliation": "owner"}]


@pytest.mark.workaround("adhoc.early-form")
def test_pending_subscriptions_in_one_step_and_their_limit(house, stage):
    owner, *others = (stage.person() for _ in range(4))
    at = "pubsub." + house.domain
    node = mk.pubsub.Node(at, "pending")
    node.create(owner, access_model="authorize")
    for c in others[:2]:
        node.subscribe(c)
        owner.until(lambda e: name(e) == "message")
    mk.pubsub.refused(node.do(others[2], "subscribe", " jid='%s'" % others[2].bare),
                      "not-allowed", "closed-node")
    command = ("<command xmlns='http://jabber.org/protocol/commands' node='%s#get-pending'>"
               "<x xmlns='jabber:x:data'"
               "%%s><field var='pubsub#node'><value>pending</value></field></x></command>" % mk.pubsub.PUBSUB)
    assert condition(owner.iq("set", command % "", to=at)) == "bad-request"
    owner.send("<iq type='set' id='p' to='%s'>%s</iq>" % (at, command % " type='submit'"))
    got = [owner.recv() for _ in range(3)]
    assert [name(e) for e in got] == ["message", "message", "iq"]


def test_items_of_a_personal_node_are_not_listed(stage):
    a, stranger = stage.person(), stage.person()
    mk.pubsub.Node(a.bare, "mine").publish(a, "1")
    for c, expected in [(a, "item-not-found"), (stranger, "service-unavailable")]:
        assert condition(c.iq("get", "<query xmlns='%s' node='mine'/>" % ITEMS, to=a.bare)) == expected


# ---- vCards and external services

@pytest.mark.workaround("vcard.answers", "search.form")
def test_vcards(house, stage):
    for service in ("conference.", "vjud."):
        assert every(ask(stage.owner, service + house.domain, "vcard-temp", element="vCard"), "DESC")
    alice, bob = stage.person(), stage.person()
    assert condition(ask(alice, bob.bare, "vcard-temp", element="vCard")) == "item-not-found"
    assert condition(ask(alice, bob.bare, "vcard-temp", "", "set", "vCard")) == "not-allowed"
    answer = ask(alice, alice.bare, "vcard-temp", "<FN>\U000ffffe</FN>", "set", "vCard")
    assert condition(answer) == "bad-request"
    for to in (house.domain, "vjud." + house.domain):
        assert every(ask(alice, to, "vcard-temp", element="vCard"), "FN") != []


@pytest.mark.workaround("search.paging")
def test_a_search_is_counted_and_paged_by_index(house, stage):
    people = [stage.person() for _ in range(3)]
    for c in people:
        ask(c, c.bare, "vcard-temp", "<FN>Paged Person</FN>", "set", "vCard")
    jids = sorted((c.bare for c in people), key=lambda j: j.split("@")[0])

    def search(inner):
        answer = ask(people[0], "vjud." + house.domain, "jabber:iq:search",
                     submit("jabber:iq:search", {"fn": "Paged*"}) + page(inner), "set")
        assert text(every(answer, "count")[0]) == "3"
        return [text(i[0][0]) for i in every(answer, "item")]

    assert search("<max>0</max>") == []
    assert search("<max>1</max><index>1</index>") == jids[1:2]
    assert search("<max>2</max><before/>") == jids[1:]
    assert search("<after>%s</after>" % jids[0].split("@")[0]) == jids[1:]


@pytest.mark.workaround("extdisco.addresses", "extdisco.unknown-type")
def test_external_services(house, stage):
    c = stage.person()
    service, = every(ask(c, house.domain, "urn:xmpp:extdisco:2", element="services"), "service")
    assert service.get("username").endswith(":" + c.bare)
    assert condition(c.iq("get", "<services xmlns='urn:xmpp:extdisco:2' type='ftp'/>", to=house.domain)) == \
        "item-not-found"


@pytest.mark.workaround("push.strict-form")
def test_push_refuses_a_field_without_a_value(stage):
    form = submit("http://jabber.org/protocol/pubsub#publish-options", {"secret": []})
    answer = stage.person().iq(
        "set", "<enable xmlns='urn:xmpp:push:0' jid='push.example.org' node='n'>%s</enable>" % form)
    assert condition(answer) == "bad-request"


def test_the_service_looks_only_at_the_namespace(stage):
    for xmlns, answer in (("http://jabber.org/protocol/muc#unique", "unique"), ("vcard-temp", "vCard")):
        assert name(ask(stage.owner, stage.service, xmlns)[0]) == answer


@pytest.mark.heavy
def test_the_list_of_rooms_goes_beyond_the_usual_page(house, stage):
    owner, service = house.account(domain=house.other), "conference." + house.other
    for n in range(101):
        house.command("muc create", room="many%d@%s" % (n, service), owner=owner.jid)
    assert len(every(ask(stage.owner, service, ITEMS), "item")) == 101


def test_light_rooms_are_sorted_by_localpart(house, light):
    anna = light.person()
    rooms = ["%s@%s" % (local, light.service) for local in ("tea", "tea2")]
    for room in rooms:
        house.command("muc-light create", room=room, owner=anna.bare)
    assert [item.get("jid") for item in every(ask(anna, light.service, ITEMS), "item")] == rooms


@pytest.mark.workaround("muc-light.service")
def test_the_light_service_refuses_messages(light):
    anna = light.person()
    anna.message(light.service, "hello")
    assert condition(anna.expect("message")) == "bad-request"


@pytest.mark.workaround("muc.member-lists")
def test_a_role_with_the_member_list_also_gets_the_outcasts(stage):
    room = stage.room()
    bob = inside(stage, room, "bob")
    room.configure(stage.owner, getmemberlist=["participant"])
    assert room.admin(bob, admin_item(affiliation="outcast"), type_="get").get("type") == "result"


@pytest.mark.workaround("inbox.form-errors")
def test_a_wrong_inbox_form_names_field_and_value(stage):
    c = stage.person()
    answer = ask(c, None, mk.inbox.INBOX, submit(mk.inbox.INBOX, {"order": "any"}), "set", "inbox")
    assert text(every(answer, "text")[0]).endswith("(field=order, value=any)")


@pytest.mark.workaround("pubsub.notices")
def test_a_new_affiliation_at_a_node_brings_no_notice(house, stage):
    owner, member = stage.person(), stage.person()
    node = mk.pubsub.Node("pubsub." + house.domain, "quiet")
    node.create(owner)
    mk.pubsub.ok(node.do(owner, "affiliations", xmlns=mk.pubsub.OWNER,
                         inside="<affiliation jid='%s' affiliation='member'/>" % member.bare))
    assert [e for e in member.settle(member.bare) if every(e, "affiliation")] == []


@pytest.mark.workaround("caps.forget")
def test_a_presence_without_a_hash_ends_notifications(house, connect):
    people = mk.pubsub.Stage(house, lambda *a, **kw: connect(*a, **{"server": house, **kw}))
    c = people.client(house.account(), "mk:mood")
    node = mk.pubsub.Node(c.bare, "mk:mood")
    node.publish(c, "1")
    c.until(lambda e: every(e, "event"))
    c.available()
    node.publish(c, "2")
    node.silent(c)

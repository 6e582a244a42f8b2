"""XEP-0191: a blocked user does not reach the blocker through rooms, nodes, markers or search."""

import pytest

import mk
from mk import NS, child, children, messages, name, text
from mk import inbox
from mk.blocking import block, condition, unblock
from mk.contacts import befriend
from mk.muc import MUC, Stage, admin_item, error
from mk.pubsub import EVENT, OWNER, Node, ok, refused
from mk.pubsub import Stage as Nodes

VCARD = "<vCard xmlns='vcard-temp'/>"


@pytest.fixture(scope="module")
def s():
    plugins = {"inbox": {"groupchat": ["muc", "muclight"]}}
    with mk.nodes.one_or_all(lambda s: None, {"host_types": {"people": {"plugins": plugins}}}) as s:
        yield s


@pytest.fixture
def muc(s, connect):
    return Stage(s, s.account, connect)


@pytest.fixture
def anna(muc):
    """She blocks the owner of the rooms."""
    c = muc.person("anna")
    block(c, muc.owner.bare)
    return c


def received(c):
    return messages(c.settle(c.bare))


# ---- rooms ------------------------------------------------------------------------------------


def test_her_join_ends_without_his_subject(muc):
    room, anna = muc.room(), muc.person("anna")
    room.send_subject(muc.owner, "An insult")
    room.settled(muc.owner)
    block(anna, room.at(muc.owner.nick))
    subject = room.join(anna).subject
    assert subject.get("from") == room.jid and not text(subject, "subject")


@pytest.mark.parametrize("persistent", [0, 1])
def test_he_gives_her_no_affiliation(muc, anna, persistent):
    troll, bert = muc.owner, muc.person("bert")
    room = muc.room(persistentroom=persistent, membersonly=1)
    for affiliation in ("member", "admin", "owner"):
        ok(room.admin(troll, admin_item(jid=anna.bare, affiliation=affiliation),
                      admin_item(jid=bert.bare, affiliation=affiliation)))
        assert set(room.jids(troll, affiliation)) - {troll.bare} == {bert.bare}
    room.configure(troll, roomadmins=[anna.bare])
    troll.send("<message to='%s'><x xmlns='%s'><invite to='%s'/></x></message>" % (
        room.jid, MUC.USER, anna.bare))
    room.said(troll, "Hello")
    assert room.jids(troll, "member") == room.jids(troll, "admin") == []
    room.set(troll, jid=anna.bare, affiliation="outcast")
    assert room.jids(troll, "outcast") == [anna.bare]
    assert received(anna) == [] and inbox.entries(anna) == []


def test_the_room_keeps_an_owner_and_operators_are_not_bound(muc, anna):
    room = muc.room(persistentroom=1)
    a = room.admin(muc.owner, admin_item(jid=anna.bare, affiliation="owner"),
                   admin_item(jid=muc.owner.bare, affiliation="none"))
    assert error(a) == ("cancel", "conflict")
    muc.server.ctl("muc", "affiliation", room.jid, anna.bare, "member")
    assert room.jids(muc.owner, "member") == [anna.bare]


def test_his_messages_in_a_non_anonymous_room_miss_her_inbox(muc):
    room, anna, bert = muc.populated("anna", "bert", persistentroom=1, whois="anyone")
    room.set(muc.owner, jid=anna.bare, affiliation="member")
    block(anna, muc.owner.bare)
    room.said(bert, "From Bert", anna)
    room.said(muc.owner, "From the troll", anna)
    assert inbox.words(anna) == ["From Bert"]


def test_his_message_does_not_take_the_place_of_a_moderated_one(muc):
    room, anna, bert = muc.populated("anna", "bert", persistentroom=1, whois="anyone", enablelogging=1)
    room.set(muc.owner, jid=anna.bare, affiliation="member")
    block(anna, muc.owner.bare)
    room.said(bert, "From Bert", anna)
    room.said(muc.owner, "From the troll", anna)
    room.moderate(muc.owner, room.said(bert, "Regretted", anna))
    inbox.until(lambda: inbox.words(anna) not in (["Regretted"], [None]))
    assert inbox.words(anna) == ["From Bert"]


def test_he_reads_no_vcard_and_declines_nothing_through_a_room(muc):
    room, anna, bert = muc.populated("anna", "bert")
    ok(anna.iq("set", "<vCard xmlns='vcard-temp'><FN>Anna</FN></vCard>"))
    block(anna, muc.owner.bare)
    assert text(ok(bert.iq("get", VCARD, to=room.at("anna")))[0], "FN") == "Anna"
    assert condition(muc.owner.iq("get", VCARD, to=room.at("anna"))) == "service-unavailable"
    muc.owner.send("<message to='%s'><x xmlns='%s'><decline to='%s'><reason>Boo</reason></decline></x>"
                   "</message>" % (room.jid, MUC.USER, anna.bare))
    assert messages(room.settled(muc.owner, anna)[1]) == []


def test_a_stored_invitation_from_before_the_block(muc, connect):
    room, anna = muc.room(), muc.person("anna", presence=None)
    muc.owner.send("<message to='%s'><x xmlns='%s'><invite to='%s'/></x></message>" % (
        room.jid, MUC.USER, anna.bare))
    room.settled(muc.owner)
    anna.settle(anna.bare)
    block(anna, muc.owner.bare)
    anna.available()
    muc.person("bert").message(anna.bare, "Later")
    assert text(anna.until(lambda e: name(e) == "message"), "body") == "Later"


def test_the_lists_of_her_own_host_type_count(make_server, connect):
    s = make_server({"host_types": {"bare": {"plugins": {"muc": {"is_persistent": False}, "muc-light": {}}}}})
    s.ctl("domain", "add", "bare.lit", "bare")
    stage = Stage(s, s.account, connect)
    troll, anna = stage.owner, stage.person("anna")
    block(anna, troll.bare)
    stage.service = "conference.bare.lit"
    room = stage.room()
    room.set(troll, jid=anna.bare, affiliation="member")
    assert room.jids(troll, "member") == []
    ok(troll.iq("set", "<query xmlns='urn:xmpp:muclight:0#create'><occupants><user affiliation='member'>%s"
                "</user></occupants></query>" % anna.bare, to="club@muclight.bare.lit"))
    a = ok(anna.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to="muclight.bare.lit"))
    assert children(a[0], "item") == []


# ---- nodes ------------------------------------------------------------------------------------


def subscribe_others(node, owner, *jids):
    return node.do(owner, "subscriptions", xmlns=OWNER, inside="".join(
        "<subscription jid='%s' subscription='subscribed'/>" % j for j in jids))


def listed(node, owner, what):
    return {e.get("jid") for e in ok(node.do(owner, what, type_="get", xmlns=OWNER))[0][0]}


@pytest.mark.parametrize("where", ["service", "account"])
def test_he_neither_subscribes_nor_affiliates_her(pubsub, where):
    troll, anna, bert = pubsub.person(), pubsub.person(), pubsub.person()
    block(anna, troll.bare)
    node = pubsub.node() if where == "service" else Node(troll.bare, "urn:example:spam")
    ok(node.create(troll, access_model="open"))
    ok(subscribe_others(node, troll, anna.bare, anna.jid, bert.bare))
    ok(node.affiliate(troll, a=(anna, "owner"), b=(bert, "member")))
    assert listed(node, troll, "subscriptions") == {bert.bare}
    assert listed(node, troll, "affiliations") == {troll.bare, bert.bare}
    ok(node.affiliate(troll, a=(anna, "outcast")))
    assert anna.bare in listed(node, troll, "affiliations") and received(anna) == []


def test_she_gets_no_request_for_approval_from_him(pubsub):
    troll, anna, bert = pubsub.person(), pubsub.person(), pubsub.person()
    block(anna, troll.bare)
    node = pubsub.node(anna, access_model="authorize")
    ok(node.subscribe(troll))
    ok(node.subscribe(bert))
    assert text(anna.until(lambda e: name(e) == "message"), "body").startswith(bert.bare)


def test_owners_leave_her_half_of_her_subscriptions(start_plugin, connect):
    nodes = Nodes(start_plugin("pubsub", create="anybody", max_subscriptions=4), connect)
    stranger, anna = nodes.person(), nodes.person()
    node = nodes.node(stranger)
    three = [anna.bare + "/" + r for r in "abc"]
    refused(subscribe_others(node, stranger, *three), "policy-violation", "too-many-subscriptions")
    ok(subscribe_others(node, stranger, *three[:2]))
    refused(subscribe_others(node, stranger, three[2]), "policy-violation", "too-many-subscriptions")
    ok(nodes.node(anna).subscribe(anna))


def test_her_events_do_not_reach_him_while_she_is_offline(pubsub):
    anna, troll, bert = pubsub.person(), pubsub.person(), pubsub.person()
    node = Node(anna.bare, "urn:xmpp:vcard4")
    ok(node.create(anna, access_model="open"))
    ok(node.subscribe(troll))
    ok(node.subscribe(bert))
    block(anna, troll.bare)
    anna.close()
    pubsub.server.ctl("vcard", "set", anna.bare, "<vCard xmlns='vcard-temp'><FN>Anna</FN></vCard>")
    node.next(bert)
    assert [e for e in troll.settle(troll.bare) if child(e, "event", EVENT) is not None] == []


def test_her_lists_are_read_once_for_all_subscribers(pubsub):
    """A read for each of them took a gigabyte, with a long list and 1,000 contacts."""
    def loads():
        return sum(int(line.split()[-1]) for line in pubsub.server.ctl("metrics").stdout.splitlines()
                   if line.startswith("meerkat_blocking_loads_total"))

    anna, *others = (pubsub.person() for _ in range(9))
    node = Node(anna.bare, "urn:xmpp:vcard4")
    ok(node.create(anna, access_model="open"))
    for other in others:
        ok(node.subscribe(other))
    block(anna, others[0].bare)
    anna.close()
    before = loads()
    pubsub.server.ctl("vcard", "set", anna.bare, "<vCard xmlns='vcard-temp'><FN>Anna</FN></vCard>")
    for other in others[1:]:
        node.next(other)
    assert 0 < before <= loads() <= before + 3


# ---- what he can read, and what she is shown --------------------------------------------------


def test_his_markers_are_not_listed(pair):
    anna, troll = pair
    query = "<query xmlns='esl:xmpp:smart-markers:0' peer='%s'/>"
    block(anna, troll.bare)
    troll.send("<message to='%s' type='chat'><displayed xmlns='urn:xmpp:chat-markers:0' id='Boo'/></message>"
               % anna.bare)
    troll.barrier()
    assert [m.get("id") for m in ok(troll.iq("get", query % anna.bare))[0]] == ["Boo"]
    assert len(ok(anna.iq("get", query % troll.bare))[0]) == 0


def test_search_does_not_find_her(pair):
    anna, troll = pair
    word = "x" + "".join(filter(str.isalnum, anna.bare))
    ok(anna.iq("set", "<vCard xmlns='vcard-temp'><NICKNAME>%s</NICKNAME></vCard>" % word))

    def found(more=""):
        return ok(troll.iq("set", "<query xmlns='jabber:iq:search'><nick>%s</nick>%s</query>" % (word, more),
                           to="vjud." + anna.domain))[0]

    block(anna, troll.bare)
    assert len(found()) == 0
    assert text(found("<set xmlns='http://jabber.org/protocol/rsm'><max>0</max></set>")[0], "count") == "0"
    unblock(anna)
    assert [i.get("jid") for i in found()] == [anna.bare]


def test_her_account_answers_none_of_his_requests(pair):
    anna, troll = pair
    befriend(anna, troll)
    ok(anna.iq("set", "<vCard xmlns='vcard-temp'><FN>Anna</FN></vCard>"))
    requests = [VCARD, "<query xmlns='jabber:iq:last'/>", "<query xmlns='%s'/>" % NS.DISCO_INFO,
                "<query xmlns='%s'/>" % NS.DISCO_ITEMS,
                "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:vcard4'/></pubsub>"]
    for request in requests:
        ok(troll.iq("get", request, to=anna.bare))
    block(anna, troll.bare)
    for request in requests:
        assert condition(troll.iq("get", request, to=anna.bare)) == "service-unavailable", request

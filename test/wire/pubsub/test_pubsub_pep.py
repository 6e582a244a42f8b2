"""XEP-0163: each account is a service; XEP-0060 9: whom it tells."""

import pytest

from mk import NS, child, children, to_str
from mk.blocking import block, unblock
from mk.pubsub import ENTRY, EVENT, OWNER, PUBSUB, Node, fields, hears, items, ok, refused
from mk.server import STRANGE

TUNE = "http://jabber.org/protocol/tune"
MOOD = "http://jabber.org/protocol/mood"
DEVICES, BUNDLES = "urn:xmpp:omemo:2:devices", "urn:xmpp:omemo:2:bundles"


@pytest.fixture
def accounts(pubsub):
    """Two accounts that see each other's presence."""
    a, b = pubsub.server.account(), pubsub.server.account()
    pubsub.server.ctl("roster", "subscription", a.jid, b.jid, "both")
    return a, b


def events(c):
    """Those that a client has got by now, as (sender, node, items)."""
    found = [e for e in c.settle(c.bare) if child(e, "event", EVENT) is not None]
    return [(e.get("from"), child(e, "event")[0].get("node"), items(e)) for e in found]


def last(c, account, node):
    """The event of a last item that comes next."""
    m = c.until(lambda e: child(e, "event", EVENT) is not None)
    assert (m.get("from"), child(m, "event")[0].get("node")) == (account.jid, node), to_str(m)
    assert child(m, "delay", NS.DELAY) is not None, to_str(m)
    return items(m)


# ---- 3, 4: publishing, and who is told -----------------------------------------------------------

def test_clients_that_want_it_are_told(pubsub, accounts):
    """3, 4.3: by a headline from the bare JID; also the account's own clients."""
    juliet, romeo = accounts
    balcony, chamber = (pubsub.client(juliet, TUNE, resource=r) for r in ("balcony", "chamber"))
    orchard = pubsub.client(romeo, TUNE, MOOD, resource="orchard")
    deaf = pubsub.client(romeo, MOOD, resource="deaf")
    stranger = pubsub.client(pubsub.server.account(), TUNE)
    ok(balcony.iq("set", "<pubsub xmlns='%s'><publish node='%s'><item id='1'>%s</item></publish></pubsub>"
                  % (PUBSUB, TUNE, ENTRY % "Gerald Finzi")))
    for c in balcony, chamber, orchard:
        m = c.until(lambda e: child(e, "event", EVENT) is not None)
        assert (m.get("from"), m.get("type")) == (juliet.jid, "headline"), to_str(m)
        assert items(m) == [("1", "Gerald Finzi")]
    # What comes later for the same people has come, so the rest has not got it.
    node = Node(juliet.jid, MOOD)
    ok(node.publish(balcony, "2"))
    assert items(deaf.until(lambda e: child(e, "event", EVENT) is not None)) == [("2", "2")]
    assert events(deaf) == events(stranger) == []


def test_whom_the_account_blocks(pubsub, accounts):
    """XEP-0191 3.3: he hears of it as little as of its presence."""
    juliet, romeo = accounts
    balcony, orchard = (pubsub.client(a, TUNE) for a in accounts)
    node = Node(juliet.jid, TUNE)
    block(balcony, romeo.jid)
    ok(node.publish(balcony, "1"))
    balcony.until(lambda e: child(e, "event", EVENT) is not None)
    assert events(orchard) == []
    unblock(balcony, romeo.jid)
    ok(node.publish(balcony, "2"))
    orchard.until(lambda e: child(e, "event", EVENT) is not None and items(e) == [("2", "2")])


def test_last_items_for_who_comes(pubsub, accounts):
    """4.3.4: once, whether the account is there or not; again for what else a client wants."""
    juliet, romeo = accounts
    c = pubsub.client(juliet)
    there = pubsub.client(romeo, TUNE, resource="there")
    for id_ in "1", "2":                       # of one item, no retraction
        ok(Node(juliet.jid, TUNE).publish(c, id_))
        assert items(there.until(lambda e: child(e, "event", EVENT) is not None)) == [(id_, id_)]
    ok(Node(juliet.jid, MOOD).publish(c, "3"))
    orchard = pubsub.client(romeo, TUNE)
    assert last(orchard, juliet, TUNE) == [("2", "2")]
    orchard.send("<presence><show>away</show></presence>")
    assert events(orchard) == []
    c.close()
    other = pubsub.client(romeo, TUNE, resource="other")
    assert last(other, juliet, TUNE) == [("2", "2")]
    pubsub.announce(other, MOOD)
    assert last(other, juliet, MOOD) == [("3", "3")]
    back = pubsub.client(juliet, TUNE)
    assert last(back, juliet, TUNE) == [("2", "2")]


def test_last_item_is_the_last(pubsub, accounts):
    """What is kept in memory is forgotten with each change."""
    juliet, romeo = accounts
    node = Node(juliet.jid, TUNE)
    c = pubsub.client(juliet)
    ok(node.publish(c, "0", max_items=5))
    for k in range(1, 6):
        orchard = pubsub.client(romeo, TUNE, resource="r%d" % k)
        assert last(orchard, juliet, TUNE) == [(str(k - 1), str(k - 1))]
        orchard.close()
        ok(node.publish(c, str(k)))
    ok(node.retract(c, "5"))
    assert last(pubsub.client(romeo, TUNE), juliet, TUNE) == [("4", "4")]


def test_last_item_is_the_last_for_a_contact_of_another_host_type(pubsub):
    """Each host type has its own cache, and a change empties only that of the account's type."""
    juliet, romeo = pubsub.server.account(), pubsub.server.account(domain=STRANGE)
    pubsub.server.ctl("roster", "subscription", juliet.jid, romeo.jid, "both")
    c = pubsub.client(juliet)
    for id_ in "1", "2":
        ok(Node(juliet.jid, TUNE).publish(c, id_))
        orchard = pubsub.client(romeo, TUNE, resource="r" + id_)
        assert last(orchard, juliet, TUNE) == [(id_, id_)]
        orchard.close()


def test_last_items_for_a_new_contact(pubsub):
    """XEP-0060 12.2: who gains access gets them."""
    s = pubsub.server
    juliet, romeo = s.account(), s.account()
    balcony, orchard = pubsub.client(juliet), pubsub.client(romeo, TUNE)
    ok(Node(juliet.jid, TUNE).publish(balcony, "1"))
    orchard.send("<presence type='subscribe' to='%s'/>" % juliet.jid)
    balcony.until(lambda e: e.get("type") == "subscribe")
    balcony.send("<presence type='subscribed' to='%s'/>" % romeo.jid)
    assert last(orchard, juliet, TUNE) == [("1", "1")]


# ---- access --------------------------------------------------------------------------------------

def test_access(pubsub, accounts):
    """5: contacts see what the account publishes, strangers do not; only the owner publishes."""
    juliet, romeo = accounts
    c, friend, stranger = pubsub.client(juliet), pubsub.client(romeo, TUNE), pubsub.person()
    node = Node(juliet.jid, TUNE)
    ok(node.publish(c, "1"))
    assert items(ok(node.items(friend))) == [("1", "1")]
    refused(node.items(stranger), "not-authorized", "presence-subscription-required")
    refused(node.publish(friend, "2"), "forbidden")
    refused(Node(juliet.jid, MOOD).publish(friend, "2"), "forbidden")
    refused(node.do(friend, "delete", xmlns=OWNER), "forbidden")
    assert items(node.next(friend)) == [("1", "1")]
    ok(node.configure(c, access_model="whitelist"))
    ok(node.publish(c, "2"))
    refused(node.items(friend), "not-allowed", "closed-node")
    assert events(friend) == []
    ok(node.affiliate(c, f=(friend, "member")))
    assert items(ok(node.items(friend))) == [("2", "2")]
    refused(node.affiliate(c, c=(c, "none")), "not-acceptable")


def test_roster_groups(pubsub, accounts):
    """XEP-0060 4.5, 9.1.2"""
    juliet, romeo = accounts
    nurse = pubsub.server.account()
    pubsub.server.ctl("roster", "subscription", juliet.jid, nurse.jid, "both")
    c = pubsub.client(juliet)
    ok(c.iq("set", "<query xmlns='%s'><item jid='%s'><group>Friends</group></item></query>"
            % (NS.ROSTER, romeo.jid)))
    friend, servant = pubsub.client(romeo, TUNE, MOOD), pubsub.client(nurse, TUNE, MOOD)
    node = Node(juliet.jid, TUNE)
    ok(node.create(c, access_model="roster", roster_groups_allowed=["Friends", "Lovers"]))
    ok(node.publish(c, "1"))
    ok(Node(juliet.jid, MOOD).publish(c, "2"))
    assert items(node.next(friend)) == [("1", "1")]
    assert items(node.next(servant)) == [("2", "2")]
    ok(node.items(friend))
    refused(node.items(servant), "not-authorized", "not-in-roster-group")
    assert last(pubsub.client(romeo, TUNE, resource="new"), juliet, TUNE) == [("1", "1")]


def test_subscription_of_a_stranger(pubsub, accounts):
    """4: an open node can be subscribed to. Who also wants it by capabilities gets it once."""
    juliet, romeo = accounts
    c = pubsub.client(juliet)
    node = Node(juliet.jid, TUNE)
    ok(node.create(c, access_model="open"))
    stranger, friend = pubsub.person(), pubsub.client(romeo, TUNE)
    ok(node.subscribe(stranger))
    ok(node.subscribe(friend))
    ok(node.publish(c, "1"))
    assert items(node.next(stranger)) == [("1", "1")]
    assert items(node.next(friend)) == [("1", "1")]
    assert events(friend) == []


def test_lost_contact_loses_the_subscription(pubsub, accounts):
    """7.1"""
    juliet, romeo = accounts
    c, friend = pubsub.client(juliet), pubsub.person()
    friend = pubsub.connect(romeo, server=pubsub.server, presence="")
    node = Node(juliet.jid, TUNE)
    ok(node.create(c))
    ok(node.subscribe(friend))
    pubsub.server.ctl("roster", "subscription", juliet.jid, romeo.jid, "none")
    ok(node.publish(c, "1"))
    assert node.next(friend).get("subscription") == "none"
    assert events(friend) == []
    a = friend.iq("get", "<pubsub xmlns='%s'><subscriptions/></pubsub>" % PUBSUB, to=juliet.jid)
    assert not children(ok(a)[0][0])


def test_omemo_between_strangers(pubsub):
    """XEP-0384: bundles can be read by who never met the account, without any option."""
    c, stranger = pubsub.person(), pubsub.person()
    for n in (DEVICES, BUNDLES, "eu.siacs.conversations.axolotl.devicelist",
              "eu.siacs.conversations.axolotl.bundles:31415"):
        node = Node(c.bare, n)
        for id_ in "1", "2":
            ok(node.publish(c, id_))
        assert items(ok(node.items(stranger)))[-1] == ("2", "2")
    assert len(items(ok(Node(c.bare, BUNDLES).items(stranger)))) == 2


def test_wrong_access_model_is_mended(pubsub):
    """XEP-0060 7.1.5: by the client, or by an operator."""
    c, stranger = pubsub.person(), pubsub.person()
    node = Node(c.bare, DEVICES)
    ok(node.create(c, access_model="whitelist"))
    refused(node.publish(c, "1", access_model="open"), "conflict", "precondition-not-met")
    ok(node.configure(c, access_model="open"))
    ok(node.publish(c, "1", access_model="open"))
    ok(node.configure(c, access_model="whitelist"))
    refused(node.items(stranger), "not-allowed", "closed-node")
    pubsub.server.ctl("pubsub", "set", c.bare, DEVICES, "access_model", "open")
    assert items(ok(node.items(stranger))) == [("1", "1")]
    assert DEVICES in pubsub.server.ctl("pubsub", "list", c.bare).stdout
    assert "open" in pubsub.server.ctl("pubsub", "show", c.bare, DEVICES).stdout
    pubsub.server.ctl("pubsub", "delete", c.bare, DEVICES)
    refused(node.items(stranger), "item-not-found")


# ---- 6: discovery --------------------------------------------------------------------------------

def test_discovery_of_an_account(pubsub, accounts):
    juliet, romeo = accounts
    c, friend, stranger = pubsub.client(juliet), pubsub.client(romeo), pubsub.person()
    a = ok(c.iq("get", "<query xmlns='%s'/>" % NS.DISCO_INFO))
    assert ("pubsub", "pep") in {(i.get("category"), i.get("type")) for i in a[0]}
    assert {PUBSUB + "#" + f for f in (
        "access-presence", "auto-create", "auto-subscribe", "config-node", "create-and-configure",
        "create-nodes", "filtered-notifications", "persistent-items", "publish", "retrieve-items",
        "subscribe", "publish-options", "pubsub-on-a-jid")} <= {f.get("var") for f in a[0]}
    ok(Node(juliet.jid, TUNE).publish(c, "1"))
    ok(Node(juliet.jid, DEVICES).publish(c, "1"))

    def nodes(who):
        a = who.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=juliet.jid)
        return {i.get("node") for i in ok(a)[0]}
    assert nodes(c) == nodes(friend) == {None, TUNE, DEVICES}
    assert nodes(stranger) == {DEVICES}

    def info(who, node, xmlns=NS.DISCO_INFO):
        return who.iq("get", "<query xmlns='%s' node='%s'/>" % (xmlns, node), to=juliet.jid)
    assert fields(ok(info(friend, TUNE)))["access_model"] == ["presence"]
    assert [i.get("name") for i in ok(info(friend, TUNE, NS.DISCO_ITEMS))[0]] == ["1"]
    refused(info(friend, "no"), "item-not-found")
    refused(info(stranger, TUNE), "service-unavailable")
    refused(info(stranger, "no"), "service-unavailable")


def test_discovery_of_the_service(pubsub):
    """XEP-0060 5.1 to 5.5"""
    owner, other = pubsub.person(), pubsub.person()
    a = ok(other.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=pubsub.server.domain))
    assert pubsub.service in {i.get("jid") for i in a[0]}
    a = ok(other.iq("get", "<query xmlns='%s'/>" % NS.DISCO_INFO, to=pubsub.service))
    assert ("pubsub", "service") in {(i.get("category"), i.get("type")) for i in a[0]}
    node = pubsub.node(owner, title="Letters to my Beloved", description="Private")
    hidden = pubsub.node(owner, access_model="whitelist")
    ok(node.publish(owner, "1"))
    a = ok(other.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=pubsub.service))
    shown = {i.get("node"): i.get("name") for i in a[0]}
    assert shown[node.node] == "Letters to my Beloved" and hidden.node not in shown
    a = ok(other.iq("get", "<query xmlns='%s' node='%s'/>" % (NS.DISCO_INFO, node.node),
                    to=pubsub.service))
    assert (a[0][0].get("category"), a[0][0].get("type")) == ("pubsub", "leaf")
    meta = fields(a)
    assert meta["creator"] == meta["owner"] == [owner.bare] and meta["description"] == ["Private"]
    a = ok(other.iq("get", "<query xmlns='%s' node='%s'/>" % (NS.DISCO_ITEMS, node.node),
                    to=pubsub.service))
    assert [(i.get("name"), i.get("node")) for i in a[0]] == [("1", None)]


def test_removed_account_leaves_nothing(pubsub):
    s = pubsub.server
    first = s.account("leaver")
    c, other = pubsub.connect(first, server=s, presence=""), pubsub.person()
    ok(Node(first.jid, DEVICES).publish(c, "1"))
    ok(Node(first.jid, DEVICES).subscribe(other))
    assert last(other, first, DEVICES) == [("1", "1")]
    s.ctl("account", "unregister", first.jid)
    c = pubsub.connect(s.account("leaver"), server=s, presence="")
    refused(Node(first.jid, DEVICES).items(c), "item-not-found")
    ok(Node(first.jid, DEVICES).publish(c, "2"))
    assert events(other) == []


def test_a_client_that_wants_a_node_again_gets_what_it_missed(pubsub, accounts):
    juliet, romeo = pubsub.client(accounts[0]), pubsub.client(accounts[1], MOOD)
    node = Node(juliet.bare, MOOD)
    ok(node.publish(juliet, "first"))
    assert items(node.next(romeo)) == [("first", "first")]
    wanting = romeo.caps, romeo.info
    pubsub.announce(romeo)
    romeo.settle(romeo.bare)
    ok(node.publish(juliet, "second"))
    romeo.settle(juliet.bare)
    romeo.caps, romeo.info = wanting
    romeo.available(romeo.caps)
    assert items(node.next(romeo)) == [("second", "second")]


@pytest.mark.parametrize("node, page", [("", ""), (MOOD, ""), (TUNE, ""), ("", "<max>1</max>")])
def test_disco_items_do_not_tell_a_stranger_who_has_an_account(pubsub, node, page):
    """XEP-0030 8."""
    juliet, stranger = pubsub.person(), pubsub.person()
    ok(Node(juliet.bare, MOOD).publish(juliet, "now"))
    query = "<query xmlns='%s'%s>%s</query>" % (
        NS.DISCO_ITEMS, node and " node='%s'" % node,
        page and "<set xmlns='http://jabber.org/protocol/rsm'>%s</set>" % page)
    real, unknown = (ok(stranger.iq("get", query, to=to))[0]
                     for to in (juliet.bare, "nobody@" + juliet.domain))
    assert children(real, "item") == [] and to_str(real) == to_str(unknown)


def test_a_ban_stops_a_contacts_events_and_the_cached_last_item(pubsub, accounts):
    balcony = pubsub.client(accounts[0])
    node = Node(balcony.bare, TUNE)
    ok(node.publish(balcony, "1"))
    orchard = pubsub.client(accounts[1], TUNE)
    assert items(hears(orchard))[0][0] == "1"
    ok(node.affiliate(balcony, romeo=(orchard, "outcast")))
    phone = pubsub.client(accounts[1], TUNE)
    ok(node.publish(balcony, "2"))
    ok(node.affiliate(balcony, romeo=(orchard, "none")))
    ok(node.publish(balcony, "3"))
    assert [items(hears(c))[0][0] for c in (orchard, phone)] == ["3", "3"]

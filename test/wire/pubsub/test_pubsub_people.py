"""XEP-0060 5.6, 5.7, 6.1 to 6.4, 8.6 to 8.9: subscriptions and affiliations."""

import pytest

from mk import child, children, name, to_str
from mk.pubsub import OWNER, PUBSUB, fields, form, items, ok, refused

OPTIONS = "<options>%s</options>"


@pytest.fixture
def hamlet(pubsub):
    return pubsub.person()


@pytest.fixture
def francisco(pubsub):
    return pubsub.person()


def mine(who, pubsub, what, node=None):
    """Own subscriptions or affiliations: {node: (state, ...)}"""
    a = ok(who.iq("get", "<pubsub xmlns='%s'><%s%s/></pubsub>" % (
        PUBSUB, what, " node='%s'" % node.node if node else ""), to=pubsub.service))
    return {e.get("node"): e.get("subscription") or e.get("affiliation") for e in a[0][0]}


def listed(answer, attribute):
    return {e.get("jid"): e.get(attribute) for e in ok(answer)[0][0]}


# ---- 6.1, 6.2: subscribing ----------------------------------------------------------------------

def test_subscribe_and_unsubscribe(pubsub, hamlet, francisco):
    """6.1.2, 6.1.6, 6.2: a second request gets what there is."""
    node = pubsub.node(hamlet)
    a = ok(node.subscribe(francisco))[0][0]
    assert (a.get("node"), a.get("jid"), a.get("subscription")) == (
        node.node, francisco.bare, "subscribed")
    again = ok(node.subscribe(francisco))[0][0]
    assert again.get("subid") == a.get("subid") is not None
    refused(node.unsubscribe(francisco, more="subid='other'"), "not-acceptable", "invalid-subid")
    e = ok(node.unsubscribe(francisco))[0][0]
    assert e.get("subscription") == "none" and e.get("subid") == a.get("subid")
    a = node.unsubscribe(francisco)
    refused(a, "unexpected-request", "not-subscribed")
    assert child(a, "error").get("type") == "cancel"
    ok(node.publish(hamlet, "1"))
    node.silent(francisco)


def test_subscribing_for_others(pubsub, hamlet, francisco):
    """6.1.3.1, 6.2.3.3"""
    node = pubsub.node(hamlet)
    refused(node.subscribe(francisco, hamlet.bare), "bad-request", "invalid-jid")
    refused(node.do(francisco, "subscribe"), "bad-request", "invalid-jid")
    ok(node.subscribe(hamlet))
    refused(node.unsubscribe(francisco, hamlet.bare), "forbidden")


def test_subscribing_is_refused(pubsub, hamlet, francisco):
    """6.1.3.8, 6.1.3.10, 6.1.3.12"""
    refused(pubsub.node().subscribe(francisco), "item-not-found")
    refused(pubsub.node(hamlet, subscribe=0).subscribe(francisco), "feature-not-implemented",
            "unsupported", "subscribe")
    node = pubsub.node(hamlet)
    ok(node.affiliate(hamlet, f=(francisco, "outcast")))
    refused(node.subscribe(francisco), "forbidden")


def test_one_client_subscribes(pubsub, hamlet, francisco):
    """6.1.1: a full JID is told alone."""
    node = pubsub.node(hamlet)
    ok(node.subscribe(francisco, francisco.jid))
    ok(node.publish(hamlet, "1"))
    m = francisco.until(lambda e: child(e, "event") is not None)
    assert m.get("to") == francisco.jid and items(m) == [("1", "1")]
    assert mine(francisco, pubsub, "subscriptions") == {node.node: "subscribed"}


def test_last_item(pubsub, hamlet, francisco):
    """6.1.7: with the time at which it was published."""
    node = pubsub.node(hamlet, send_last_published_item="on_sub")
    for id_ in "1", "2":
        ok(node.publish(hamlet, id_))
    ok(node.subscribe(francisco))
    m = francisco.until(lambda e: child(e, "event") is not None)
    assert items(m) == [("2", "2")] and child(m, "delay") is not None
    ok(node.subscribe(francisco))
    node.silent(francisco)


# ---- 6.3, 6.4: options ---------------------------------------------------------------------------

def test_options(pubsub, hamlet, francisco):
    node = pubsub.node(hamlet)
    jid = "jid='%s'" % francisco.bare
    a = node.do(francisco, "options", jid, type_="get")
    refused(a, "unexpected-request", "not-subscribed")
    assert child(a, "error").get("type") == "modify"
    a = ok(node.subscribe(francisco, after=OPTIONS % form("subscribe_options", {"deliver": 0})))
    assert fields(a)["deliver"] == ["0"]
    ok(node.publish(hamlet, "1"))
    node.silent(francisco)
    refused(node.do(francisco, "options", type_="get"), "bad-request", "jid-required")
    refused(node.do(hamlet, "options", jid, type_="get"), "forbidden")
    assert fields(ok(node.do(francisco, "options", jid, type_="get")))["deliver"] == ["0"]
    refused(node.do(francisco, "options", jid, form("subscribe_options", {"deliver": "x"})),
            "bad-request", "invalid-options")
    ok(node.do(francisco, "options", jid, form("subscribe_options", {"deliver": 1})))
    ok(node.publish(hamlet, "2"))
    assert items(node.next(francisco)) == [("2", "2")]
    assert fields(ok(node.do(francisco, "default", type_="get")))["deliver"] == ["1"]


def test_lease(pubsub, hamlet, francisco):
    """12.18"""
    node = pubsub.node(hamlet)
    lease = OPTIONS % form("subscribe_options", {"expire": "%s-02-28T11:59:59Z"})
    refused(node.subscribe(francisco, after=lease % "2006"), "bad-request", "invalid-options")
    a = ok(node.subscribe(francisco, after=lease % "2099"))
    assert fields(a)["expire"][0].startswith("2099-02-28T11:59:59")


# ---- 5.6, 5.7: own ones --------------------------------------------------------------------------

def test_what_i_have(pubsub, hamlet, francisco):
    a, b = pubsub.node(hamlet), pubsub.node(hamlet, access_model="authorize")
    assert mine(francisco, pubsub, "subscriptions") == mine(francisco, pubsub, "affiliations") == {}
    ok(a.subscribe(francisco))
    ok(b.subscribe(francisco))
    assert mine(francisco, pubsub, "subscriptions") == {a.node: "subscribed", b.node: "pending"}
    assert mine(francisco, pubsub, "subscriptions", a) == {a.node: "subscribed"}
    ok(a.affiliate(hamlet, f=(francisco, "publisher")))
    assert mine(francisco, pubsub, "affiliations") == {a.node: "publisher"}
    assert mine(hamlet, pubsub, "affiliations") == {a.node: "owner", b.node: "owner"}
    assert mine(hamlet, pubsub, "affiliations", b) == {b.node: "owner"}


# ---- 8.6: approval -------------------------------------------------------------------------------

def request_for(node, owner):
    m = owner.until(lambda e: name(e) == "message" and child(e, "x") is not None)
    asked = fields(m)
    assert asked["node"] == [node.node] and asked["allow"] == ["0"], to_str(m)
    return m


def answer_to(owner, m, allow):
    wanted = {k: v for k, v in fields(m).items() if k not in ("FORM_TYPE", "allow")}
    owner.send("<message to='%s' id='%s'>%s</message>" % (
        m.get("from"), m.get("id"), form("subscribe_authorization", dict(wanted, allow=allow))))


def test_approval(pubsub, hamlet, francisco):
    """6.1.4, 8.6: pending until an owner has decided."""
    node = pubsub.node(hamlet, access_model="authorize")
    assert ok(node.subscribe(francisco))[0][0].get("subscription") == "pending"
    m = request_for(node, hamlet)
    refused(node.subscribe(francisco), "not-authorized", "pending-subscription")
    ok(node.publish(hamlet, "1"))
    node.silent(francisco)
    answer_to(francisco, m, "true")                # is no owner
    hamlet.send("<message to='%s' id='%s'><x xmlns='jabber:x:data' type='cancel'>"
                "<field var='FORM_TYPE' type='hidden'><value>%s#subscribe_authorization</value></field>"
                "</x></message>" % (pubsub.service, m.get("id"), PUBSUB))
    answer_to(hamlet, m, "true")
    e = node.next(francisco)
    assert (e.get("subscription"), e.get("jid")) == ("subscribed", francisco.bare)
    ok(node.publish(hamlet, "2"))
    assert items(ok(node.items(francisco))) == [("1", "1"), ("2", "2")]


def test_denial(pubsub, hamlet, francisco):
    node = pubsub.node(hamlet, access_model="authorize")
    ok(node.subscribe(francisco))
    answer_to(hamlet, request_for(node, hamlet), "0")
    assert node.next(francisco).get("subscription") == "none"
    assert mine(francisco, pubsub, "subscriptions") == {}


# ---- 8.8: owners and subscriptions ---------------------------------------------------------------

def test_owner_manages_subscriptions(pubsub, hamlet, francisco):
    node = pubsub.node(hamlet)
    get = dict(type_="get", xmlns=OWNER)

    def change(state, who=hamlet):
        return node.do(who, "subscriptions", inside="<subscription jid='%s' subscription='%s'/>"
                       % (francisco.bare, state), xmlns=OWNER)
    refused(node.do(francisco, "subscriptions", **get), "forbidden")
    refused(change("subscribed", francisco), "forbidden")
    refused(pubsub.node().do(hamlet, "subscriptions", **get), "item-not-found")
    ok(change("subscribed"))
    assert node.next(francisco).get("subscription") == "subscribed"
    assert listed(node.do(hamlet, "subscriptions", **get), "subscription") == {
        francisco.bare: "subscribed"}
    refused(change("mad"), "not-acceptable")
    ok(change("none"))
    assert node.next(francisco).get("subscription") == "none"
    assert listed(node.do(hamlet, "subscriptions", **get), "subscription") == {}


def test_owners_hear_of_subscribers(pubsub, hamlet, francisco):
    """pubsub#notify_sub"""
    node = pubsub.node(hamlet, notify_sub=1)
    ok(node.subscribe(francisco))
    e = node.next(hamlet)
    assert (e.get("jid"), e.get("subscription")) == (francisco.bare, "subscribed")
    ok(node.unsubscribe(francisco))
    assert node.next(hamlet).get("subscription") == "none"


# ---- 8.9: affiliations ---------------------------------------------------------------------------

def test_affiliations(pubsub, hamlet, francisco):
    node = pubsub.node(hamlet)
    get = dict(type_="get", xmlns=OWNER)
    refused(node.do(francisco, "affiliations", **get), "forbidden")
    ok(node.affiliate(hamlet, f=(francisco, "publisher")))
    m = francisco.until(lambda e: name(e) == "message")
    assert m[0][0][0].get("affiliation") == "publisher"
    assert listed(node.do(hamlet, "affiliations", **get), "affiliation") == {
        hamlet.bare: "owner", francisco.bare: "publisher"}
    ok(node.publish(francisco, "1"))
    ok(node.publish(hamlet, "2"))
    refused(node.retract(francisco, "2"), "forbidden")
    ok(node.retract(francisco, "1"))
    refused(node.affiliate(hamlet, f=(francisco, "king")), "not-acceptable")


def test_somebody_stays_an_owner(pubsub, hamlet, francisco):
    """8.9.2.4: nothing of such a request is done."""
    node = pubsub.node(hamlet)
    refused(node.affiliate(hamlet, h=(hamlet, "none"), f=(francisco, "publisher")), "not-acceptable")
    refused(node.publish(francisco, "1"), "forbidden")
    refused(node.affiliate(hamlet, a=(francisco, "member"), b=(francisco, "owner")), "bad-request")
    ok(node.affiliate(hamlet, h=(hamlet, "none"), f=(francisco, "owner")))
    refused(node.publish(hamlet, "1"), "forbidden")
    assert mine(hamlet, pubsub, "affiliations") == {}
    assert mine(francisco, pubsub, "affiliations") == {node.node: "owner"}


def test_outcast_loses_the_subscription(pubsub, hamlet, francisco):
    """4.1, 8.7.3: and who waits for approval gets it with an affiliation."""
    node = pubsub.node(hamlet, access_model="authorize")
    ok(node.subscribe(francisco))
    ok(node.affiliate(hamlet, f=(francisco, "member")))
    assert node.next(francisco).get("subscription") == "subscribed"
    ok(node.affiliate(hamlet, f=(francisco, "outcast")))
    assert node.next(francisco).get("subscription") == "none"
    refused(node.items(francisco), "forbidden")


@pytest.mark.parametrize("model, stays", [("whitelist", False), ("presence", False), ("authorize", True),
                                          ("open", True)])
@pytest.mark.parametrize("last", ["affiliation", "model"])
def test_a_subscription_ends_with_the_right_to_read(pubsub, hamlet, francisco, model, stays, last):
    """4.5: the access model also binds those who have subscribed before."""
    node, member = pubsub.node(hamlet), pubsub.person()
    ok(node.affiliate(hamlet, f=(francisco, "member"), m=(member, "member")))
    ok(node.subscribe(francisco))
    ok(node.subscribe(member))
    if last == "affiliation":
        ok(node.configure(hamlet, access_model=model))
    ok(node.affiliate(hamlet, f=(francisco, "none")))
    if last == "model":
        ok(node.configure(hamlet, access_model=model))
    assert mine(francisco, pubsub, "subscriptions", node) == ({node.node: "subscribed"} if stays else {})
    ok(node.publish(hamlet, "1"))
    assert name(node.next(member)) == "items"
    assert name(node.next(francisco)) == ("items" if stays else "subscription")


def test_a_former_contact_of_the_owner_gets_no_more_items(pubsub, hamlet, francisco):
    pubsub.friends(hamlet, francisco)
    node = pubsub.node(hamlet, access_model="presence")
    ok(node.subscribe(francisco))
    ok(node.publish(hamlet, "1"))
    assert name(node.next(francisco)) == "items"
    ok(hamlet.iq("set", "<query xmlns='jabber:iq:roster'><item jid='%s' subscription='remove'/></query>"
                 % francisco.bare))
    ok(node.publish(hamlet, "2"))
    assert name(node.next(francisco)) == "subscription"


def test_subscriptions_outlast_the_creator_and_his_roster(pubsub, hamlet, francisco):
    pubsub.friends(hamlet, francisco)
    node, heir = pubsub.node(hamlet, access_model="presence"), pubsub.person()
    ok(node.affiliate(hamlet, h=(heir, "owner")))
    ok(node.subscribe(francisco))
    pubsub.server.ctl("account", "unregister", hamlet.bare)
    ok(node.publish(heir, "1"))
    assert name(node.next(francisco)) == "items"


def test_a_subscription_ends_with_the_right_of_its_roster_group(pubsub, hamlet, francisco):
    pubsub.server.ctl("roster", "add", hamlet.bare, francisco.bare, "--groups", "Guards")
    pubsub.friends(hamlet, francisco)
    node = pubsub.node(hamlet, access_model="roster", roster_groups_allowed="Guards")
    ok(node.subscribe(francisco))
    ok(node.configure(hamlet, roster_groups_allowed="Friends"))
    assert mine(francisco, pubsub, "subscriptions", node) == {}


def test_publish_models(pubsub, hamlet, francisco):
    node = pubsub.node(hamlet, publish_model="subscribers")
    refused(node.publish(francisco, "1"), "forbidden")
    ok(node.subscribe(francisco))
    ok(node.publish(francisco, "1"))
    ok(node.unsubscribe(francisco))
    ok(node.configure(hamlet, publish_model="open"))
    ok(node.publish(francisco, "2"))
    ok(node.affiliate(hamlet, f=(francisco, "publish-only")))
    ok(node.publish(francisco, "3"))
    refused(node.items(francisco), "forbidden")


# ---- who is gone ---------------------------------------------------------------------------------

def test_removed_account(pubsub, hamlet):
    """Its subscriptions and affiliations go along, and nodes that nobody else owns."""
    s = pubsub.server
    gone = s.account("gone")
    c = pubsub.connect(gone, server=s, presence="")
    kept, lost = pubsub.node(c), pubsub.node(c)
    ok(kept.affiliate(c, h=(hamlet, "owner")))
    other = pubsub.node(hamlet, access_model="whitelist")
    ok(other.affiliate(hamlet, g=(c, "member")))
    ok(other.subscribe(c))
    s.ctl("account", "unregister", gone.jid)
    refused(lost.items(hamlet), "item-not-found")
    assert set(listed(kept.do(hamlet, "affiliations", type_="get", xmlns=OWNER), "affiliation")) == {
        hamlet.bare}
    again = pubsub.connect(s.account("gone"), server=s, presence="")
    assert mine(again, pubsub, "affiliations") == mine(again, pubsub, "subscriptions") == {}
    refused(other.items(again), "not-allowed", "closed-node")
    assert not children(ok(other.do(hamlet, "subscriptions", type_="get", xmlns=OWNER))[0][0])


# ---- 8.7: who waits ------------------------------------------------------------------------------

def test_owner_asks_who_waits(pubsub, hamlet, francisco):
    node = pubsub.node(hamlet, access_model="authorize")
    ok(node.subscribe(francisco))
    first = request_for(node, hamlet)
    command = "<command xmlns='http://jabber.org/protocol/commands' node='%s#get-pending'" % PUBSUB
    a = ok(hamlet.iq("set", command + " action='execute'/>", to=pubsub.service))
    assert node.node in [e.text for e in a.iter("{jabber:x:data}value")], to_str(a)
    ok(hamlet.iq("set", command + " sessionid='%s'><x xmlns='jabber:x:data' type='submit'>"
                 "<field var='pubsub#node'><value>%s</value></field></x></command>"
                 % (a[0].get("sessionid"), node.node), to=pubsub.service))
    assert fields(request_for(node, hamlet)) == fields(first)

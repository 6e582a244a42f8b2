"""S-16: what errors, presence and lists tell about somebody who has not allowed it.
CVE-2021-37601 (affiliation lists), Prosody #1162 (occupants by service discovery); enumeration by
different errors (RFC 6121 8.5).

A stranger asks after a user who is online, one who is offline, and one who does not exist: the
answers are the same, to the byte.
"""

import re

import pytest

import mk
from mk import NS, child, name, to_str
from mk.component import Component, listen
from mk.muc import MUC, error


@pytest.fixture
def three(account, connect):
    """(the stranger, {kind: bare JID}), each name as long as the others."""
    online, offline = account(), account()
    missing = "zz" + online.user[2:]
    target = connect(online, "res", presence="")
    stranger = connect(account(), presence="")
    return stranger, {"online": online.jid, "offline": offline.jid,
                      "missing": missing + "@meerkat.test"}, target


def normal(text, jid):
    """An answer without what must differ."""
    return re.sub(r"(\bid=\"?)[^\" ]*", r"\1", text.replace(jid, "JID"))


NAMESPACES = [
    ("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>"),
    ("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>"),
    ("get", "<query xmlns='http://jabber.org/protocol/disco#info' node='x'/>"),
    ("get", "<query xmlns='jabber:iq:roster'/>"),
    ("set", "<query xmlns='jabber:iq:roster'><item jid='a@b.test'/></query>"),
    ("get", "<query xmlns='jabber:iq:version'/>"), ("get", "<time xmlns='urn:xmpp:time'/>"),
    ("get", "<ping xmlns='urn:xmpp:ping'/>"), ("get", "<query xmlns='jabber:iq:last'/>"),
    ("get", "<vCard xmlns='vcard-temp'/>"), ("get", "<query xmlns='jabber:iq:register'/>"),
    ("get", "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:avatar:metadata'/></pubsub>"),
    ("get", "<query xmlns='jabber:iq:private'><x xmlns='y'/></query>"),
    ("set", "<enable xmlns='urn:xmpp:carbons:2'/>"), ("get", "<query xmlns='urn:xmpp:mam:2'/>"),
    ("get", "<blocklist xmlns='urn:xmpp:blocking'/>"), ("get", "<query xmlns='mk:unknown'/>"),
    ("set", "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>"),
]


@pytest.mark.parametrize("full", [False, True], ids=["bare", "full"])
@pytest.mark.parametrize("type_,payload", NAMESPACES, ids=range(len(NAMESPACES)))
def test_iq(three, type_, payload, full):
    stranger, users, _ = three
    answers = {}
    for kind, jid in users.items():
        a = stranger.iq(type_, payload, to=jid + ("/nothere" if full else ""))
        answers[kind] = normal(to_str(a), jid)
    assert answers["online"] == answers["offline"] == answers["missing"]


@pytest.mark.parametrize("type_", ["headline", "groupchat", "error"])
@pytest.mark.parametrize("full", [False, True], ids=["bare", "full"])
def test_message(three, type_, full):
    """A chat message tells nothing either: it is delivered, kept, or lost in silence."""
    stranger, users, _ = three
    answers = {}
    for kind, jid in users.items():
        stranger.send("<message type='%s' id='x' to='%s'><body>x</body></message>" % (
            type_, jid + ("/nothere" if full else "")))
        answers[kind] = [normal(to_str(e), jid) for e in stranger.settle(jid)]
    assert answers["online"] == answers["offline"] == answers["missing"]


@pytest.mark.parametrize("type_", ["chat", "normal"])
def test_message_that_may_be_kept(three, type_, account, connect):
    """One who is offline gets it later, so silence; for another domain, nobody must not differ."""
    stranger, users = connect(account(domain=mk.server.OTHER), presence=""), three[1]
    answers = {}
    for kind, jid in users.items():
        stranger.send("<message type='%s' id='x' to='%s'><body>x</body></message>" % (type_, jid))
        answers[kind] = [normal(to_str(e), jid) for e in stranger.settle(jid)]
    assert answers["online"] == answers["offline"] == answers["missing"] == []


@pytest.mark.parametrize("type_", [None, "unavailable", "probe", "unsubscribe", "unsubscribed",
                                   "subscribed"])
def test_presence(three, type_):
    stranger, users, target = three
    answers = {}
    for kind, jid in users.items():
        stranger.send("<presence%s to='%s'/>" % (" type='%s'" % type_ if type_ else "", jid))
        answers[kind] = [normal(to_str(e), jid) for e in stranger.settle(jid)]
    assert answers["online"] == answers["offline"] == answers["missing"]


def test_subscription_is_asked_in_silence(three):
    stranger, users, target = three
    answers = {}
    for kind, jid in users.items():
        stranger.send("<presence type='subscribe' to='%s'/>" % jid)
        got = [e for e in stranger.settle(jid) if name(e) == "presence"]
        answers[kind] = [normal(to_str(e), jid) for e in got]
    # RFC 6121 8.5.1
    assert answers["online"] == answers["offline"] == answers["missing"]


def test_presence_of_a_stranger_is_not_shown(three, connect, account):
    stranger, users, target = three
    target.send("<presence><status>secret</status></presence>")
    target.barrier()
    assert not [e for e in stranger.barrier() if name(e) == "presence"]


def test_the_servers_lists_name_nobody(three):
    """Disco items of the server hold no users."""
    stranger, users, _ = three
    a = stranger.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to="meerkat.test")
    if a.get("type") == "result":
        items = [i.get("jid") for i in child(a, "query", NS.DISCO_ITEMS)]
        assert not [i for i in items if i and "@" in i], items


# ---- strangers from elsewhere: a component, a user of another server ------------------------------

PRESENCE = ["", " type='unavailable'", " type='probe'", " type='subscribe'", " type='unsubscribe'",
            " type='subscribed'", " type='unsubscribed'"]


def kinds(s, connect):
    """{kind: bare JID} of one who is online, one who is not, and nobody; each as long as the others."""
    online, offline = s.account(), s.account()
    connect(online, "res", server=s, presence="").barrier()
    return {"online": online.jid, "offline": offline.jid, "missing": "zz" + online.jid[2:]}


def answers(stranger, address, s, jid):
    """To all that can be asked about somebody, in order, up to that of the last question."""
    for k, (type_, payload) in enumerate(NAMESPACES):
        for to in jid, jid + "/nothere":
            stranger.send("<iq type='%s' id='q%d' from='%s' to='%s'>%s</iq>" % (
                type_, k, address, to, payload))
    for type_ in "headline", "chat", "groupchat":
        stranger.send("<message type='%s' id='m' from='%s' to='%s'><body>x</body></message>" % (
            type_, address, jid))
    for attrs in PRESENCE:
        stranger.send("<presence%s from='%s' to='%s'/>" % (attrs, address, jid))
    # The account's home sees to that last; answers to requests may take longer.
    stranger.send("<iq type='get' id='last' from='%s' to='%s'><x xmlns='mk:last'/></iq>" % (address, jid))
    got, requests = [], 2 * len(NAMESPACES) + 1
    while requests > 0:
        e = stranger.recv()
        requests -= name(e) == "iq"
        got.append(normal(to_str(e), jid))
    return sorted(got)


def compare(stranger, address, s, users):
    told = {kind: answers(stranger, address, s, jid) for kind, jid in users.items()}
    assert len(told["missing"]) >= 2 * len(NAMESPACES)
    assert told["online"] == told["missing"]
    assert told["offline"] == told["missing"]


def test_a_component(make_server, connect):
    host = "gateway." + mk.server.DOMAIN
    s = make_server({"host_types": {"people": {"plugins": {"component": {
        "secret": "x", "components": {host: {}}}}}}}, start=False)
    listen(s)
    s.start()
    c = Component(s, s.component_port, host).login("x")
    compare(c, "x@" + host, s, kinds(s, connect))
    c.kill()


def test_a_user_of_another_server(network, connect):
    a, b = network.server("a.test"), network.server("b.test")
    network.start()
    stranger = connect(a.account(), server=a, presence="")
    compare(stranger, stranger.jid, b, kinds(b, connect))


# ---- rooms -------------------------------------------------------------------------------------

@pytest.mark.parametrize("settings", [{"membersonly": 1}, {"publicroom": 0}, {"passwordprotectedroom": 1,
                                                                              "roomsecret": "x"}])
def test_who_is_in_a_room(muc, settings):
    """Nobody outside learns who belongs to it, or who is there."""
    room = muc.room(**settings)
    stranger = muc.person("stranger")
    for affiliation in "owner", "admin", "member", "outcast":
        a = stranger.iq("get", "<query xmlns='%s'><item affiliation='%s'/></query>" % (
            MUC.ADMIN, affiliation), to=room.jid)
        assert error(a)[1] == "forbidden"
    for role in "moderator", "participant", "visitor":
        a = stranger.iq("get", "<query xmlns='%s'><item role='%s'/></query>" % (MUC.ADMIN, role), to=room.jid)
        assert error(a)[1] == "forbidden"
    for node in "", " node='http://jabber.org/protocol/muc#traffic'", " node='x-roomuser-item'":
        a = stranger.iq("get", "<query xmlns='%s'%s/>" % (mk.NS.DISCO_ITEMS, node), to=room.jid)
        assert "owner" not in to_str(child(a, "query")) if a.get("type") == "result" else error(a)
    for payload in "<ping xmlns='urn:xmpp:ping'/>", "<query xmlns='jabber:iq:version'/>":
        here, gone = (stranger.iq("get", payload, to=room.jid + nick) for nick in ("/owner", "/nobody"))
        assert error(here) == error(gone)

"""A change has the same effects, whoever makes it: each way to cause it, against each effect."""

import contextlib
import re
import sqlite3

import pytest

import mk
from mk import NS, blocking, child, inbox, name, text
from mk.api import Api, basic
from mk.component import Component, listen, wait_until_gone
from mk.graphql import GraphQL
from mk.pubsub import Node, Stage, hears, ok

GATEWAY = "gateway." + mk.server.DOMAIN
WATCHER = "watcher." + mk.server.DOMAIN
ROOT = ("root", "geheim")
NICK = "http://jabber.org/protocol/nick"
TOO_LONG = "x" * 21000


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"limits": {"stanza": "20KB"}, "host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "register": {"per_account": 3},
        "component": {"max_stanza": "20KB", "components": {
            WATCHER: {"secret": "secret", "roster": "both", "roster_push": True},
            GATEWAY: {"secret": "secret", "roster": "both", "roster_push": False, "message": True}}}}}}})
    listen(server)
    server.http = server.add_http(admin_user=ROOT[0], admin_password=ROOT[1])
    yield server.start()
    server.close()


@pytest.fixture
def gateway(s):
    c = Component(s, s.component_port, GATEWAY).login("secret")
    c.expect("message")        # its privileges
    yield c
    c.kill()
    wait_until_gone(s)


def http(s, login, method, path, body=None):
    """Whether the request succeeded."""
    with Api(s.http, basic(*login)) as api:
        return api(method, path, body)[0] < 300


def graphql(s, login, document, **variables):
    with GraphQL(s.http, login) as g:
        return "errors" not in g.run(document, variables)[1]


def login_of(account):
    return account.jid, account.password


def gateway_roster(gateway, user, type_, item=""):
    """What the gateway gets up to the answer, which is the last."""
    gateway.send("<iq type='%s' id='r' from='%s' to='%s'><query xmlns='%s'>%s</query></iq>" % (
        type_, GATEWAY, user, NS.ROSTER, item))
    got = [gateway.recv()]
    while got[-1].get("id") != "r":
        got.append(gateway.recv())
    return got


# ---- a user sends a message; each way tells whether it was accepted ---------------------------------

def by_client(s, gateway, account, to, words):
    with s.client(account).login() as c:
        c.message(to, words)
        try:
            return all(e.get("type") != "error" for e in c.barrier())
        except mk.StreamError:
            return False


def by_gateway(s, gateway, account, to, words):
    gateway.send("<message id='m' from='%s' to='%s'><privilege xmlns='urn:xmpp:privilege:2'>"
                 "<forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client' from='%s' to='%s' "
                 "type='chat'><body>%s</body></message></forwarded></privilege></message>" % (
                     GATEWAY, s.domain, account.jid, to, words))
    # The request goes by the domain's worker to the account's, and an error comes back the same way.
    way = s.domain, account.jid, s.domain
    return "m" not in [e.get("id") for stop in way for e in gateway_roster(gateway, stop, "get")]


SENDERS = {
    "client": by_client,
    "gateway": by_gateway,
    "command": lambda s, _, a, to, words: s.request(
        "message write", to=to, text=words, **{"from": a.jid})["ok"],
    "rest": lambda s, _, a, to, words: http(
        s, ROOT, "POST", "/api/v1/accounts/%s/messages" % a.jid, {"to": to, "text": words}),
    "client-api": lambda s, _, a, to, words: http(
        s, login_of(a), "POST", "/api/messages", {"to": to, "body": words}),
    "graphql-user": lambda s, _, a, to, words: graphql(
        s, login_of(a), "mutation S($t: JID!, $b: String!) { stanza { sendMessage(to: $t, body: $b) "
        "{ id } } }", t=to, b=words),
    "graphql-admin": lambda s, _, a, to, words: graphql(
        s, ROOT, "mutation S($f: JID!, $t: JID!, $b: String!) { stanza { sendMessage(from: $f, to: $t, "
        "body: $b) { id } } }", f=a.jid, t=to, b=words),
}


def bodies(element):
    return [e.text for e in element.iter("{%s}body" % NS.CLIENT)]


def archive(c):
    c.send("<iq type='set' id='mam'><query xmlns='urn:xmpp:mam:2'/></iq>")
    c.until(lambda e: e.get("id") == "mam", keeps=lambda e: child(e, "result") is not None)
    return [words for e in c.barrier() for words in bodies(e)]


@pytest.mark.parametrize("way", SENDERS)
def test_a_user_sends_a_message(s, connect, gateway, way):
    anna, bert, cleo = (connect(s.account(), server=s, presence="") for _ in range(3))
    ok(anna.iq("set", "<enable xmlns='%s'/>" % NS.CARBONS))
    blocking.block(anna, cleo.bare)

    def send(to, words):
        return SENDERS[way](s, gateway, anna.account, to.bare, words)
    accepted = {"too long": send(bert, TOO_LONG), "blocked": send(cleo, "secret"), "plain": send(bert, "hi")}
    assert accepted == {"too long": False, "blocked": False, "plain": True}
    assert text(bert.expect("message"), "body") == "hi"
    effects = {"carbons": [bodies(e) for e in anna.barrier() if child(e, "sent", NS.CARBONS) is not None],
               "archive": archive(anna), "inbox": inbox.words(anna), "blocked": cleo.barrier()}
    assert effects == {"carbons": [["hi"]], "archive": ["hi"], "inbox": ["hi"], "blocked": []}


def test_a_gateway_writes_for_users_who_are_offline_or_do_not_exist(s, connect, gateway):
    anna, bert = s.account(), connect(s.account(), server=s, presence="")
    for account in anna, mk.Account("later", s.domain, None):
        assert by_gateway(s, gateway, account, bert.bare, "hi")
        bert.expect("message", from_=account.jid)
    assert archive(connect(anna, server=s)) == ["hi"]
    assert archive(connect(s.account("later"), server=s)) == []


def test_a_crash_loses_no_archive_entry_of_the_sender(s, connect, gateway):
    """`message send` only routes a message, so its replay must not archive it for the sender either."""
    if s.backend_of("archive") != "sqlite":
        pytest.skip("locks the SQLite file")
    anna, bert = (connect(s.account(), server=s, presence="") for _ in range(2))
    for a, b in (anna, bert), (bert, anna):
        a.message(b.bare, "before")
        b.expect("message")
    assert archive(anna) == archive(bert) == ["before"] * 2
    ways = [way for way in SENDERS if way != "client"]
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"), timeout=30)) as db:
        db.execute("BEGIN IMMEDIATE")
        s.command("message send", to=bert.bare, text="routed", **{"from": anna.bare})
        for way in ways:
            assert SENDERS[way](s, gateway, anna.account, bert.bare, way)
            bert.until(lambda e: text(e, "body") == way)
        gateway.kill()
        wait_until_gone(s)
        s.kill()
    s.start()
    anna = connect(anna.account, server=s)
    assert (archive(anna), inbox.words(anna)) == (["before"] * 2 + ways, ways[-1:])


# ---- Anna gains the contact Bert, and loses him ------------------------------------------------------

def presence(c, type_, to, inside=""):
    c.send("<presence type='%s' to='%s'>%s</presence>" % (type_, to.bare, inside))


def by_stanzas(s, anna, bert):
    presence(anna, "subscribe", bert)
    bert.until(lambda e: e.get("type") == "subscribe")
    presence(bert, "subscribed", anna)
    yield
    presence(bert, "unsubscribed", anna)


def by_approval_in_advance(s, anna, bert):
    presence(bert, "subscribed", anna)
    bert.barrier()
    presence(anna, "subscribe", bert)
    yield
    presence(anna, "unsubscribe", bert)


def by_invitation(s, anna, bert):
    answer = bert.iq("set", "<command xmlns='http://jabber.org/protocol/commands' "
                     "node='urn:xmpp:invite#invite'/>", to=s.domain)
    token = re.search(r"preauth=(\w+)", mk.to_str(answer)).group(1)
    presence(anna, "subscribe", bert, "<preauth xmlns='urn:xmpp:pars:0' token='%s'/>" % token)
    yield
    ok(bert.iq("set", "<query xmlns='%s'><item jid='%s' subscription='remove'/></query>" % (
        NS.ROSTER, anna.bare)))


def by_group(s, anna, bert):
    group = {"domain": s.domain, "group": anna.account.user}
    s.command("group create", **group)
    for c in anna, bert:
        s.command("group add", jid=c.bare, **group)
    yield
    s.command("group remove", jid=bert.bare, **group)


def by_command(s, anna, bert):
    s.command("roster subscription", user=anna.bare, contact=bert.bare, subscription="to")
    yield
    s.command("roster subscription", user=bert.bare, contact=anna.bare, subscription="none")


def by_rest(s, anna, bert):
    path = "/api/v1/accounts/%s/contacts/%s" % (bert.bare, anna.bare)
    assert http(s, ROOT, "PUT", path, {"subscription": "both"})
    yield
    assert http(s, ROOT, "DELETE", path)


def by_client_api(s, anna, bert):
    assert http(s, login_of(anna.account), "POST", "/api/contacts", {"jid": bert.bare})
    assert http(s, login_of(anna.account), "PUT", "/api/contacts/" + bert.bare, {"action": "invite"})
    bert.until(lambda e: e.get("type") == "subscribe")
    assert http(s, login_of(bert.account), "PUT", "/api/contacts/" + anna.bare, {"action": "accept"})
    yield
    assert http(s, login_of(anna.account), "DELETE", "/api/contacts/" + bert.bare)


def by_graphql(s, anna, bert):
    document = 'mutation { roster { setMutualSubscription(userA: "%s", userB: "%s", action: %s) } }'
    assert graphql(s, ROOT, document % (anna.bare, bert.bare, "CONNECT"))
    yield
    assert graphql(s, ROOT, document % (bert.bare, anna.bare, "DISCONNECT"))


def pushed(e, contact):
    """The contact's subscription, if e is a roster push for it."""
    query = child(e, "query", NS.ROSTER) if e.get("type") == "set" else None
    return query[0].get("subscription") if query is not None and query[0].get("jid") == contact else None


def comes(c, wanted):
    c.until(wanted, keeps=lambda e: True)


@pytest.mark.parametrize("way", [by_stanzas, by_approval_in_advance, by_invitation, by_group, by_command,
                                 by_rest, by_client_api, by_graphql])
def test_a_contact_is_gained_and_lost(s, connect, way):
    """RFC 6121 3.1.5, 3.2.1, 3.3.3; XEP-0163 4.3.4."""
    bert = connect(s.account(), server=s, presence="")
    ok(Node(bert.bare, NICK).publish(bert, "current", "<nick xmlns='%s'>Bert</nick>" % NICK))
    anna = Stage(s, connect).client(s.account(), NICK)
    steps = way(s, anna, bert)
    next(steps)
    comes(anna, lambda e: pushed(e, bert.bare) in ("to", "both"))
    comes(anna, lambda e: (name(e), e.get("from"), e.get("type")) == ("presence", bert.jid, None))
    assert hears(anna).findtext(".//{%s}nick" % NICK) == "Bert"
    anna.barrier()
    next(steps, None)
    comes(anna, lambda e: pushed(e, bert.bare) in ("none", "remove"))
    comes(anna, lambda e: (e.get("from"), e.get("type")) == (bert.jid, "unavailable"))


def test_a_gateway_sets_the_subscriptions_of_its_own_contacts(s, connect, gateway):
    anna, bert, pal = connect(s.account(), server=s, presence=""), s.account(), "pal@" + GATEWAY
    anna.roster()
    for subscription, type_ in ("both", None), ("to", "unavailable"):
        got = gateway_roster(gateway, anna.bare, "set",
                             "<item jid='%s' subscription='%s'/>" % (pal, subscription))
        assert pushed(anna.expect("iq"), pal) == subscription
        shown = got[0] if len(got) > 1 else gateway.recv()
        gateway.is_(shown, "presence", from_=anna.jid, to=pal, type=type_)
    # Bert has not agreed, and neither a client nor an API speaks for the gateway.
    gateway_roster(gateway, anna.bare, "set", "<item jid='%s' subscription='both'/>" % bert.jid)
    item = "<query xmlns='%s'><item jid='%s' subscription='both'/></query>" % (NS.ROSTER, pal)
    ok(anna.iq("set", item))
    assert graphql(s, ROOT, "mutation S($x: XmlElement!) { stanza { sendStanza(stanza: $x) { id } } }",
                   x="<iq type='set' from='%s' to='%s' meerkat-actor='%s'>%s</iq>" % (
                       anna.bare, anna.bare, GATEWAY, item))
    assert {jid: i.get("subscription") for jid, i in anna.roster().items()} == {pal: "to", bert.jid: "none"}


@pytest.mark.parametrize("get, change", [
    ("<query xmlns='jabber:iq:roster'/>", "<presence type='subscribe' to='nobody@%s'/>" % mk.server.DOMAIN),
    ("<blocklist xmlns='urn:xmpp:blocking'/>",
     "<iq type='set' id='set'><block xmlns='urn:xmpp:blocking'><item jid='b.test'/></block></iq>"),
], ids=["roster", "block list"])
def test_a_push_does_not_overtake_an_older_result(s, connect, get, change):
    anna = connect(s.account(), server=s)
    anna.send("<iq type='get' id='get'>%s</iq>%s" % (get, change))
    got = [anna.until(lambda e: e.get("id") != "set") for _ in range(2)]
    assert [(e.get("type"), len(e[0])) for e in got] == [("result", 0), ("set", 1)]


def test_presence_does_not_overtake_an_older_result(s, connect):
    """RFC 6120 10.1."""
    anna = connect(s.account(), server=s)
    anna.send("<iq type='get' id='get'><query xmlns='%s'/></iq><presence/>" % NS.ROSTER)
    assert [name(anna.recv()) for _ in range(2)] == ["iq", "presence"]
    anna.send("<iq type='get' id='get' to='%s'><query xmlns='%s'/></iq><presence/>" % (
        s.domain, NS.DISCO_INFO))
    assert [name(anna.recv()) for _ in range(2)] == ["iq", "presence"]


def test_a_push_to_a_component_does_not_overtake_an_older_roster(s, connect):
    """Each roster has the contacts that were set before it was requested, and all that were pushed."""
    anna, watcher = connect(s.account(), server=s), Component(s, s.component_port, WATCHER).login("secret")
    watcher.expect("message")
    known = set()
    request = "<iq type='%%s' id='%%s' from='%s' to='%s'><query xmlns='%s'>%%s</query></iq>" % (
        WATCHER, anna.bare, NS.ROSTER)
    watcher.send("".join(request % ("get", k, "") + request % ("set", "set", "<item jid='%d@b.test'/>" % k)
                         for k in range(10)))
    for _ in range(20):
        e = watcher.until(lambda e: e.get("id") != "set")
        contacts = {item.get("jid") for item in e[0]}
        if e.get("type") == "set":
            known |= contacts
        else:
            assert known <= contacts == {"%d@b.test" % k for k in range(int(e.get("id")))}
    assert len(known) == 10
    watcher.kill()
    wait_until_gone(s)


# ---- limits --------------------------------------------------------------------------------------

@pytest.mark.parametrize("is_admin", [False, True])
def test_http_has_the_limits_of_a_stanza(s, connect, is_admin):
    anna = connect(s.account(), server=s, presence="")
    login = ROOT if is_admin else login_of(anna.account)

    def accepts(words):
        return {
            "presence": http(s, login, "PUT", "/api/v1/accounts/%s/presence" % anna.bare,
                             {"client": anna.resource, "show": "away", "status": words}),
            "vcard": http(s, login, "PUT", "/api/v1/accounts/%s/vcard" % anna.bare,
                          {"vcard": "<vCard xmlns='vcard-temp'><DESC>%s</DESC></vCard>" % words}),
            "request": graphql(s, login, "mutation S($x: XmlElement!) { stanza { sendStanza(stanza: $x) "
                               "{ id } } }", x="<iq type='set' from='%s' to='%s'><query "
                               "xmlns='jabber:iq:private'><x xmlns='urn:x'>%s</x></query></iq>" % (
                                   anna.bare, anna.bare, words))}
    assert accepts("short") == {"presence": True, "vcard": True, "request": True}
    assert accepts(TOO_LONG) == {"presence": False, "vcard": False, "request": False}
    assert accepts("<a>" * 70 + "</a>" * 70) == {"presence": True, "vcard": False, "request": False}


def test_password_changes_count_together(s, connect):
    anna = connect(s.account(), server=s)
    password = anna.account.password

    def by_xmpp():
        return connect(anna.account, server=s).iq(
            "set", "<query xmlns='jabber:iq:register'><username>%s</username><password>%s"
            "</password></query>" % (anna.account.user, password)).get("type") == "result"

    def by_http(login):
        return http(s, login, "PUT", "/api/v1/accounts/%s/password" % anna.bare, {"password": password})

    def by_graphql():
        return graphql(s, own, 'mutation { account { changePassword(newPassword: "%s") } }' % password)
    own = login_of(anna.account)
    assert [by_xmpp(), by_http(own), by_graphql()] == [True] * 3
    assert [by_xmpp(), by_http(own), by_graphql()] == [False] * 3
    with Api(s.http, basic(*own)) as api:
        assert api("PUT", "/api/v1/accounts/%s/password" % anna.bare, {"password": password})[0] == 429
    assert by_http(ROOT)

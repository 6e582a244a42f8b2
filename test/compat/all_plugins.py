"""The data in test/compat/releases: fill() puts rows into every table, check() finds them through the
protocol and meerkatctl.

fill() returns the secrets and ids that the server chose. They are stored beside the data, and check()
gets them back.
"""

import base64
import contextlib
import os
import time

import pytest

import mk
from mk import NS, certs, child, children, name, text, to_str
from mk.api import Api, basic, code_of
from mk.component import DELEGATION, Component, forwarded, listen
from mk.fast import Device
from mk.http import Http
from mk.light import Room as LightRoom, users
from mk.muc import Room, bodies, fields, submit
from mk.pubsub import Node, Stage, items, ok
from mk.sm import SmClient

import story

DOMAIN = mk.server.DOMAIN
GATEWAY, LISTS, ADDED = "gateway." + DOMAIN, "lists." + DOMAIN, "added.test"
PUBSUB = "http://jabber.org/protocol/pubsub"
INBOX = "erlang-solutions.com:xmpp:inbox:0"
UPLOAD, SASLCERT = "urn:xmpp:http:upload:0", "urn:xmpp:saslcert:1"
# Nothing may expire while the files are in use.
LONG = "36500d"
OLD_MESSAGES = 260                     # the count of an archive is stored from 256 old messages on

ROOM = Room("workshop@conference." + DOMAIN)
LIGHT = LightRoom("family@muclight." + DOMAIN)
SHELF, BOOKS = Node("pubsub." + DOMAIN, "shelf"), Node("pubsub." + DOMAIN, "books")
LIVE = Node("pubsub." + DOMAIN, "live")
DIARY = Node("alice@" + DOMAIN, "urn:test:diary")


def configure(server, ldap=None, events=None):
    """Enables every plugin that declares a table. The other systems are at a port where nobody listens,
    unless ldap (settings) or events (a URL) names one, so events stay in their tables."""
    port = server.new_port()
    closed = {"host": "127.0.0.1", "port": port}
    url = "http://127.0.0.1:%d/" % port
    basics = {p: {} for p in ("disco", "roster", "presence", "message", "offline", "ping", "sm")}
    plugins = {p: {} for p in (
        "adhoc", "admin", "announce", "api-token", "caps", "certificates", "last", "markers",
        "muc", "muc-light", "private", "push", "stanza-id", "vcard")}
    plugins.update(basics, **{
        "antispam": {"messages": "hold", "keep_held": LONG, "subscriber": "antispam@" + DOMAIN,
                     "rtbl": [LISTS + "/spam"]},
        "blocking": {"keep_reports": LONG},
        "component": {"secret": "x", "components": {GATEWAY: {}, LISTS: {}}, "users_delegate": [PUBSUB]},
        "events": {"url": events or url, "keep": LONG, "tell": ["sent"]},
        "events-nats": closed, "events-rabbitmq": closed, "events-redis": closed,
        "events-sns": {"url": url, "region": "eu-west-1", "account": "123456789012", "key": "key",
                       "secret": "secret", "chat": "chats"},
        "fast": {"lifetime": "365d"},
        "http-api": {"accounts": True},
        "inbox": {"bin_ttl": LONG},
        "invite": {"keep": "3650d", "accounts": True},
        "mam": {"search": True},
        "pubsub": {"create": "anybody"},
        "upload": {"keep": 0},
        "auth-token": {"refresh": "3650d"}})
    directory = dict(ldap or {"servers": ["ldap://127.0.0.1:%d" % port], "base": "dc=test"},
                     capture_keys=True, keys_max_age="365d")
    types = server.config["host_types"]
    types["people"]["plugins"] = plugins
    types["strangers"] = {"auth": ["internal", "ldap"], "plugins": dict(basics, ldap=directory)}
    types["anonymous"]["plugins"] = basics
    server.http = server.add_http(unsafe_plain_without_tls=True)
    listen(server)
    return server


def result(answer):
    assert answer.get("type") == "result", to_str(answer)
    return answer


def online(server, user, domain=None):
    c = SmClient(server, story.account(server, user, domain)).login()
    c.enable()
    c.roster()
    c.available()
    return c


def device(server):
    return Device(lambda server: server.client(), story.account(server, "alice"), server=server)


def chat(sender, recipient, body):
    sender.message(recipient.bare, body)
    return recipient.until(lambda e: text(e, "body") == body)


def send_acknowledged(sender, to, body):
    before = sender.h()
    sender.message(to, body)
    sender.h(at_least=before + 1)


def upload_hello(server, owner):
    """Returns the path of the file."""
    slot = child(result(owner.iq("get", "<request xmlns='%s' filename='a.txt' size='5' content-type="
                                 "'text/plain'/>" % UPLOAD, to="upload." + DOMAIN)), "slot")
    put, get = ("/" + child(slot, n).get("url").split("/", 3)[3] for n in ("put", "get"))
    with Http(server.http) as h:
        h.send("PUT %s HTTP/1.1\r\nHost: %s\r\nContent-Type: text/plain\r\nContent-Length: 5\r\n\r\nhello" % (
            put, DOMAIN))
        assert h.answer().status == 201
    return get


def inbox(c, box):
    """The texts of the conversations in a box."""
    c.send("<iq type='set' id='inbox'><inbox xmlns='%s'>%s</inbox></iq>" % (
        INBOX, submit(INBOX, {"box": box})))
    found = []
    while (el := c.recv()).get("id") != "inbox":
        found += [text(b) for r in children(el, "result", INBOX) for b in r.iter("{%s}body" % NS.CLIENT)]
    result(el)
    return found


def archive_count(c):
    answer = c.iq("set", "<query xmlns='%s'><set xmlns='http://jabber.org/protocol/rsm'><max>1</max></set>"
                  "</query>" % story.MAM)
    return int(text(child(child(result(answer), "fin"), "set"), "count"))


# ---- what is written ---------------------------------------------------------------------

def fill(server):
    """Leaves the clients connected, and returns (notes for check(), the clients)."""
    notes = {"written": int(time.time())}
    for user in "alice", "bob", "carol", "dave", "erin", "mallory", "pia", "suspended":
        server.account(user)
    for user in "eve", "frank":
        server.account(user, server.strange)
    fill_administration(server, notes)
    fill_logins(server, notes)
    alice, bob = online(server, "alice"), online(server, "bob")
    story.befriend(alice, bob)
    story.befriend(bob, alice)
    fill_profile(server, alice, notes)
    fill_rooms(alice, bob)
    fill_pubsub(alice, bob)
    fill_components(server)
    fill_old_archive(server)
    fill_messages(server, alice, bob)
    return notes, [alice, bob]


def fill_administration(server, notes):
    folder = certs.make(server.path("added"), ADDED, days=36500)
    server.ctl("domain", "add", ADDED, "people", "--certificate", folder)
    server.ctl("account", "suspend", "suspended@" + DOMAIN, "--reason", "unpaid")
    server.ctl("admin", "password", ADDED, "secret-admin")
    notes["totp"] = server.ctl_json("admin", "code", "admin@" + ADDED)[0]["secret"]
    notes["api_token"] = server.ctl_json("api-token", "create", "monitoring")[0]["token"]
    notes["invitation"] = server.ctl_json("invite", "create", DOMAIN)[0]["token"]
    server.account("hans", server.other)
    server.ctl("announce", "broadcast", server.other, "move", "We move in May.")
    server.ctl("announce", "motd-set", server.other, "Welcome back.")
    hans = story.client(server, "hans", server.other)
    hans.send("<presence/>")
    hans.until(lambda e: text(e, "body") == "Welcome back.")
    hans.close()
    while server.ctl_json("announce", "broadcasts", server.other)[0]["state"].lower() == "running":
        time.sleep(0.1)


def fill_logins(server, notes):
    notes["refresh_token"] = server.ctl_json("auth-token", "request", "alice@" + DOMAIN)[0]["refresh"]
    phone = device(server)
    phone.password()[0].kill()
    notes["fast"] = {"id": phone.id, "token": phone.token}
    story.client(server, "lena", server.strange).kill()        # of the directory


def fill_profile(server, alice, notes):
    with open(os.path.join(certs.make(server.path("laptop"), "alice", days=36500), "fullchain.pem")) as f:
        der = "".join(f.read().splitlines()[1:-1])
    for payload in (
            "<append xmlns='%s'><name>laptop</name><x509cert>%s</x509cert></append>" % (SASLCERT, der),
            "<vCard xmlns='vcard-temp'><FN>Alice Ames</FN></vCard>",
            "<query xmlns='jabber:iq:private'><theme xmlns='urn:test:theme'>dark</theme></query>",
            "<block xmlns='urn:xmpp:blocking'><item jid='spammer@%s'><report xmlns='urn:xmpp:reporting:1' "
            "reason='urn:xmpp:reporting:spam'/></item></block>" % DOMAIN,
            "<prefs xmlns='%s' default='always'><always/><never><jid>x@y.test</jid></never></prefs>"
            % story.MAM):
        result(alice.iq("set", payload))
    with story.client(server, "pia") as pia:
        result(pia.iq("set", "<enable xmlns='urn:xmpp:push:0' jid='%s' node='phone'/>" % GATEWAY))
    server.ctl("last", "set", "dave@" + DOMAIN, "2026-01-02T03:04:05Z", "On holiday")
    notes["upload"] = upload_hello(server, alice)


def fill_rooms(alice, bob):
    ROOM.create(alice, "owner", persistentroom=1, roomname="Workshop")
    ROOM.set(alice, affiliation="member", jid=bob.bare)
    result(alice.iq("set", "<vCard xmlns='vcard-temp'><FN>The workshop</FN></vCard>", to=ROOM.jid))
    ROOM.say(alice, "in the room")
    ROOM.settled(alice)
    result(bob.iq("set", "<query xmlns='jabber:iq:register'>%s</query>" % submit(
        "jabber:iq:register", {"nick": "Bobby"}), to="conference." + DOMAIN))
    assert LIGHT.set(alice, "create", "<configuration><roomname>Family</roomname></configuration><occupants>"
                     "<user affiliation='member'>%s</user></occupants>" % bob.bare) is None
    LIGHT.say(alice, "in the family")
    bob.until(lambda e: text(e, "body") == "in the family")
    result(bob.iq("set", "<query xmlns='urn:xmpp:muclight:0#blocking'><user action='deny'>mallory@%s</user>"
                  "</query>" % DOMAIN, to="muclight." + DOMAIN))


def fill_pubsub(alice, bob):
    Stage.announce(bob, DIARY.node)
    ok(DIARY.publish(alice, "monday"))
    ok(SHELF.create(alice, node_type="collection"))
    ok(BOOKS.create(alice, collection=SHELF.node))
    ok(BOOKS.publish(alice, "atlas"))
    ok(BOOKS.subscribe(bob))
    ok(BOOKS.affiliate(alice, bob=(bob, "publisher")))
    ok(LIVE.create(alice, tempsub=1))


def fill_components(server):
    """A published block list, a namespace that erin delegates to the gateway, and a subscription that
    lasts while a user of the gateway is online."""
    lists = Component(server, server.component_port, LISTS).login("x")
    server.ctl("antispam", "read", DOMAIN)
    published = "<pubsub xmlns='%s'><items node='spam'><item id='spam.test'/></items></pubsub>" % PUBSUB
    for payload in "", published:
        q = lists.until(lambda e: name(e) == "iq")
        lists.send("<iq type='result' id='%s' from='%s' to='%s'>%s</iq>" % (
            q.get("id"), LISTS, q.get("from"), payload))
    while server.ctl_json("antispam", "lists", DOMAIN)[0]["items"] != 1:
        time.sleep(0.1)

    gateway, erin = Component(server, server.component_port, GATEWAY).login("x"), online(server, "erin")
    gateway.send("<iq from='%s' to='%s' type='get' id='d'><query xmlns='%s' to='%s'>"
                 "<delegate namespace='%s'/></query></iq>" % (GATEWAY, DOMAIN, DELEGATION, erin.bare, PUBSUB))
    form = fields(child(erin.until(lambda e: child(e, "x") is not None), "x"))
    erin.send("<message to='%s'>%s</message>" % (DOMAIN, submit(
        DELEGATION, {"challenge": form["challenge"][0], PUBSUB: 1})))
    gateway.until(lambda e: name(e) == "message" and child(e, "delegation") is not None)
    guest = "guest@%s/irc" % GATEWAY
    gateway.send("<presence from='%s' to='%s'/><iq type='set' id='live' from='%s' to='%s'><pubsub xmlns='%s'>"
                 "<subscribe node='live' jid='%s'/></pubsub></iq>" % (
                     guest, LIVE.at, guest, LIVE.at, PUBSUB, guest))
    result(gateway.until(lambda e: e.get("id") == "live"))
    for c in lists, gateway, erin:
        c.kill()


def fill_old_archive(server):
    results = "".join(
        "<result xmlns='%s' id='%d'><forwarded xmlns='urn:xmpp:forward:0'><delay xmlns='urn:xmpp:delay' "
        "stamp='2024-01-01T10:%02d:%02dZ'/><message xmlns='jabber:client' type='chat' to='olga@%s' "
        "from='x@y.test'><body>old</body></message></forwarded></result>" % (
            story.MAM, k, *divmod(k, 60), DOMAIN)
        for k in range(OLD_MESSAGES))
    with open(server.path("olga.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='olga' password='secret-olga'>"
                "<archive xmlns='urn:xmpp:pie:0#mam'>%s</archive></user></host></server-data>" % (
                    DOMAIN, results))
    server.ctl("account", "import", server.path("olga.xml"))
    olga = story.client(server, "olga")
    assert archive_count(olga) == OLD_MESSAGES
    olga.kill()


def fill_messages(server, alice, bob):
    got = chat(alice, bob, "first letter")
    bob.send("<message to='%s' type='chat'><displayed xmlns='urn:xmpp:chat-markers:0' id='%s'/></message>" % (
        alice.bare, got.get("id") or "first"))
    alice.until(lambda e: child(e, "displayed") is not None)
    assert "first letter" in inbox(bob, "inbox")
    result(bob.iq("set", "<query xmlns='%s#conversation' jid='%s'><box>bin</box></query>" % (
        INBOX, LIGHT.jid)))

    # Carol writes first, so that antispam lets the answers through. One of them is delivered.
    carol = online(server, "carol")
    send_acknowledged(carol, alice.bare, "from a stranger")
    carol.close()
    send_acknowledged(alice, carol.bare, "delivered later")
    carol = story.client(server, "carol")
    assert story.waiting(carol, 1) == ["delivered later"]
    carol.close()
    carol = story.client(server, "carol")          # has a session, which takes no messages
    send_acknowledged(alice, carol.bare, "waits in the list")
    carol.close()
    send_acknowledged(alice, carol.bare, "waits in the archive")

    mallory, eve = online(server, "mallory"), online(server, "eve", server.strange)
    for c, to, body in (mallory, "dave@" + DOMAIN, "held"), (eve, "frank@" + server.strange, "waits offline"):
        send_acknowledged(c, to, body)
        c.kill()


# ---- what must be there --------------------------------------------------------------------

def is_valid(notes, days):
    """Tokens have a longest lifetime. After it, the right result is that they are refused."""
    return time.time() < notes["written"] + days * 86400


def accepted_for(notes, days):
    return contextlib.nullcontext() if is_valid(notes, days) else pytest.raises(mk.AuthFailed)


def check(server, notes):
    check_administration(server, notes)
    check_logins(server, notes)
    alice, bob = online(server, "alice"), online(server, "bob")
    assert alice.roster()[bob.bare].get("subscription") == "both"
    check_profile(server, alice, notes)
    check_messages(server, alice, bob)
    check_rooms(alice, bob)
    check_pubsub(alice, bob)
    check_components(server)
    for c in alice, bob:
        c.kill()


def check_administration(server, notes):
    assert server.ctl_json("domain", "info", ADDED)[0]["enabled"]
    assert [(r["jid"], r["reason"]) for r in server.ctl_json("account", "suspended", DOMAIN)] == [
        ("suspended@" + DOMAIN, "unpaid")]
    with Api(server.http, "Bearer " + notes["api_token"]) as api:
        assert api("GET", "/api/v1/domains/" + ADDED)[0] == 200
    with Api(server.http, basic("admin@" + ADDED, "secret-admin")) as api:
        path = "/api/v1/domains/" + ADDED
        assert api.ask("GET", path).get("Meerkat-Code") == "needed"
        assert api.ask("GET", path, Meerkat_Code=code_of(notes["totp"], time.time())).status == 200
    invitations = server.ctl("invite", "list", DOMAIN).stdout
    assert notes["invitation"] in invitations or not is_valid(notes, days=3650)
    assert [b["name"] for b in server.ctl_json("announce", "broadcasts", server.other)] == ["move"]
    # The message of the day comes to a new account, and not again to hans.
    server.account("ida", server.other)
    for user, expected in ("ida", 1), ("hans", 0):
        c = story.client(server, user, server.other)
        c.send("<presence/>")
        if expected:
            c.until(lambda e: text(e, "body") == "Welcome back.")
        assert "Welcome back." not in bodies(c.barrier())
        c.kill()


def check_logins(server, notes):
    with server.client(story.account(server, "alice")) as c, accepted_for(notes, days=3650):
        c.start()
        c.auth("X-OAUTH", base64.b64decode(notes["refresh_token"]))
        c.sasl_result()
    phone = device(server)
    phone.id, phone.token = notes["fast"]["id"], notes["fast"]["token"]
    with accepted_for(notes, days=365):
        phone.login()[0].kill()
    # The directory is not there, so only the captured keys can let her in.
    with server.client(story.account(server, "lena", server.strange)) as c, accepted_for(notes, days=365):
        c.login(mechanism="SCRAM-SHA-256")


def check_profile(server, alice, notes):
    def get(payload):
        return result(alice.iq("get", payload))[0]

    assert [text(i, "name") for i in get("<items xmlns='%s'/>" % SASLCERT)] == ["laptop"]
    assert text(get("<vCard xmlns='vcard-temp'/>"), "FN") == "Alice Ames"
    assert text(get("<query xmlns='jabber:iq:private'><theme xmlns='urn:test:theme'/></query>")[0]) == "dark"
    assert [i.get("jid") for i in get("<blocklist xmlns='urn:xmpp:blocking'/>")] == ["spammer@" + DOMAIN]
    assert text(child(get("<prefs xmlns='%s'/>" % story.MAM), "never"), "jid") == "x@y.test"
    assert "spammer@" + DOMAIN in server.ctl("blocking", "reports", DOMAIN).stdout
    assert [d["node"] for d in server.ctl_json("push", "list", "pia@" + DOMAIN)] == ["phone"]
    assert server.ctl_json("last", "get", "dave@" + DOMAIN)[0]["status"] == "On holiday"
    assert server.ctl_json("upload", "usage", alice.bare)[0]["bytes"] == 5
    with Http(server.http) as h:
        assert h.get(notes["upload"]).body == b"hello"


def check_messages(server, alice, bob):
    assert "first letter" in story.archive(bob)
    assert "first letter" in inbox(bob, "inbox") and inbox(bob, "bin") == ["in the family"]
    markers = result(bob.iq("get", "<query xmlns='esl:xmpp:smart-markers:0' peer='%s'/>" % alice.bare))[0]
    assert [m.get("type") for m in markers] == ["displayed"]
    olga, carol = story.client(server, "olga"), story.client(server, "carol")
    frank, dave = story.client(server, "frank", server.strange), online(server, "dave")
    assert archive_count(olga) == OLD_MESSAGES
    assert story.waiting(carol, 2) == ["waits in the list", "waits in the archive"]
    assert story.waiting(frank, 1) == ["waits offline"]
    dave.message("mallory@" + DOMAIN, "Who are you?")
    dave.until(lambda e: text(e, "body") == "held")
    for c in olga, carol, frank, dave:
        c.kill()


def check_rooms(alice, bob):
    assert ROOM.config(alice)["muc#roomconfig_roomname"] == ["Workshop"]
    assert ROOM.jids(alice, "member") == [bob.bare]
    vcard = result(alice.iq("get", "<vCard xmlns='vcard-temp'/>", to=ROOM.jid))[0]
    assert text(vcard, "FN") == "The workshop"
    assert story.archive(alice, ROOM.jid) == ["in the room"]
    registered = result(bob.iq("get", "<query xmlns='jabber:iq:register'/>", to="conference." + DOMAIN))
    assert text(registered[0], "username") == "Bobby"
    assert text(LIGHT.get(bob, "configuration"), "roomname") == "Family"
    assert users(LIGHT.get(bob, "affiliations")) == {alice.bare: "owner", bob.bare: "member"}
    blocked = result(bob.iq("get", "<query xmlns='urn:xmpp:muclight:0#blocking'/>", to="muclight." + DOMAIN))
    assert [text(u) for u in blocked[0]] == ["mallory@" + DOMAIN]


def check_pubsub(alice, bob):
    assert list(dict(items(DIARY.items(bob)))) == ["monday"]
    assert list(dict(items(BOOKS.items(bob)))) == ["atlas"]
    assert BOOKS.config(alice)["collection"] == [SHELF.node]
    ok(BOOKS.publish(bob, "novel"))
    bob.until(lambda e: e.get("from") == BOOKS.at and "novel" in to_str(e))


def check_components(server):
    assert server.ctl_json("antispam", "lists", DOMAIN)[0]["items"] == 1
    gateway, erin = Component(server, server.component_port, GATEWAY).login("x"), story.client(server, "erin")
    erin.send("<iq type='get' id='delegated'><pubsub xmlns='%s'><subscriptions/></pubsub></iq>" % PUBSUB)
    assert forwarded(gateway)[1].get("id") == "delegated"
    for c in gateway, erin:
        c.kill()

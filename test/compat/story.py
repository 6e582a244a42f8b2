"""What is in the data folders of test/compat: tell() puts it there, check() finds it.

Only what clients and operators see counts, so the same check holds for each later
version of the formats. Uses the oldest ways of the protocol and of meerkatctl.
"""

import mk
from mk import NS, child, children, name, text, to_str
from mk.muc import Room, bodies, codes, status
from mk.sm import SmClient

MAM = "urn:xmpp:mam:2"
SID = "urn:xmpp:sid:0"
# Its name was stored as "strasse.test" (IDNA2003).
STREET = "stra\u00dfe.test"
ADDED, CLOSED = "added.test", "closed.test"

PEOPLE = ("alice", "bob", "carol", "dave")


def settings():
    """Host type `people` has archives, `strangers` has offline messages alone."""
    return {"host_types": {"people": {"plugins": {"mam": {"search": True}}},
                           "strangers": {"plugins": {"mam": mk.off("the data was written without it")}}},
            "domains": {STREET: {"type": "people"}}}


def account(server, user, domain=None):
    return mk.Account(user, domain or server.domain, "secret-" + user)


def client(server, user, domain=None):
    """Without TLS: no certificate has the names of all domains."""
    c = SmClient(server, account(server, user, domain))
    c.connect(server.port_plain)
    c.open()
    c.plain()
    c.bind()
    return c


def room_of(server):
    return Room("heath@conference." + server.domain)


# ---- what is written ---------------------------------------------------------------------

def befriend(a, b):
    a.send("<presence type='subscribe' to='%s'/>" % b.bare)
    b.until(lambda e: name(e) == "presence" and e.get("type") == "subscribe")
    b.send("<presence type='subscribed' to='%s'/>" % a.bare)
    a.until(lambda e: name(e) == "presence" and e.get("type") == "subscribed")


def tell(server):
    """The whole story, with everything acknowledged at its end."""
    for user in PEOPLE:
        server.ctl("account", "register", account(server, user).jid, "secret-" + user)
    server.ctl("account", "register", "eve@" + server.strange, "secret-eve")
    server.ctl("account", "register", "frank@" + server.strange, "secret-frank")
    server.ctl("account", "register", "gina@" + STREET, "secret-gina")
    server.ctl("domain", "add", ADDED, "people")
    server.ctl("account", "register", "hans@" + ADDED, "secret-hans")
    server.ctl("domain", "add", CLOSED, "people")
    server.ctl("domain", "disable", CLOSED)

    alice, bob = (client(server, u) for u in ("alice", "bob"))
    for c in (alice, bob):
        c.enable()               # what is acknowledged survives kill -9
        c.roster()               # only who has asked for it hears of changes
        c.available()
    befriend(alice, bob)
    befriend(bob, alice)
    item = ("<query xmlns='%s'><item jid='%s' name='Bob \u2665 &amp; co'><group>Friends</group>"
            "<group>Work</group></item></query>" % (NS.ROSTER, bob.bare))
    assert alice.iq("set", item).get("type") == "result"
    alice.send("<presence type='subscribe' to='dave@%s'><status>Let me in</status></presence>"
               % server.domain)
    for k in range(5):
        alice.message(bob.jid, "live %d" % k)
        bob.until(lambda e: name(e) == "message")
    prefs = "<prefs xmlns='%s' default='roster'><always><jid>x@y.test</jid></always><never/></prefs>" % MAM
    assert bob.iq("set", prefs).get("type") == "result"

    room = room_of(server)
    room.create(alice, "owner", persistentroom=1, roomname="Heath", membersonly=1, whois="anyone")
    room.set(alice, affiliation="member", jid=bob.bare, nick="Witch")
    room.set(alice, affiliation="outcast", jid="bad@" + server.domain)

    room.send_subject(alice, "Fire & Cauldron")
    for k in range(3):
        room.say(alice, "in the room %d" % k)
    room.settled(alice)

    gina = client(server, "gina", STREET)
    assert gina.iq("set", "<query xmlns='%s'><item jid='alice@%s' name='A'/></query>" % (
        NS.ROSTER, server.domain)).get("type") == "result"

    away(server, alice)
    for c in (alice, bob, gina):
        c.kill()


def away(server, alice):
    """Messages to people who have not been there yet: with archives and without."""
    eve = client(server, "eve", server.strange)
    eve.enable()
    for c, to, n in ((alice, "carol@" + server.domain, 4), (eve, "frank@" + server.strange, 3)):
        before = c.h()
        for k in range(n):
            c.message(to, "waits %d" % k)
        c.h(at_least=before + n)
    eve.kill()


# ---- what must be there --------------------------------------------------------------------

def archive(c, to=None):
    """The bodies of the whole archive, oldest first."""
    c.send("<iq type='set' id='archive'%s><query xmlns='%s'/></iq>" % (
        " to='%s'" % to if to else "", MAM))
    found = []
    while True:
        el = c.recv()
        if name(el) == "iq" and el.get("id") == "archive":
            assert el.get("type") == "result", to_str(el)
            return found
        if name(el) == "message" and child(el, "result", MAM) is not None:
            message = child(child(child(el, "result", MAM), "forwarded", "urn:xmpp:forward:0"),
                            "message", NS.CLIENT)
            if child(message, "body", NS.CLIENT) is not None:
                found.append(text(message, "body"))


def waiting(c, n):
    """What comes at the first login, once each, in order."""
    c.send("<presence/>")
    got = []
    while len(got) < n:
        el = c.recv()
        if name(el) == "message":
            got.append(text(el, "body"))
    return got + bodies(c.barrier())


def check(server):
    domain = server.domain
    alice = client(server, "alice")
    alice.available()
    bob = alice.roster()["bob@" + domain]
    assert (bob.get("name"), bob.get("subscription")) == ("Bob \u2665 & co", "both")
    assert {text(g) for g in children(bob, "group")} == {"Friends", "Work"}
    assert alice.roster()["dave@" + domain].get("ask") == "subscribe"
    live = ["live %d" % k for k in range(5)]
    found = archive(alice)
    assert found == live + ["waits %d" % k for k in range(4)], found
    check_waiting(server)
    check_room(server, alice)

    bob = client(server, "bob")
    prefs = child(bob.iq("get", "<prefs xmlns='%s'/>" % MAM), "prefs", MAM)
    assert prefs.get("default") == "roster" and text(child(prefs, "always", MAM), "jid") == "x@y.test"
    assert archive(bob) == live

    domains = {d["domain"]: d for d in server.ctl_json("domain", "list")}
    assert domains[ADDED]["enabled"] and not domains[CLOSED]["enabled"]
    client(server, "hans", ADDED).kill()
    gina = client(server, "gina", STREET)
    assert gina.roster()["alice@" + domain].get("name") == "A"
    gina.kill()
    for c in (alice, bob):
        c.kill()


def check_again(server):
    """After check(): what waited has been delivered, the rest is as it was."""
    carol = client(server, "carol")
    carol.available()
    assert archive(carol) == ["waits %d" % k for k in range(4)] + ["new"]
    assert not bodies(carol.barrier())
    alice = client(server, "alice")
    check_room(server, alice)
    for c in (carol, alice):
        c.kill()


def check_waiting(server):
    carol, frank = client(server, "carol"), client(server, "frank", server.strange)
    assert waiting(carol, 4) == ["waits %d" % k for k in range(4)]
    assert waiting(frank, 3) == ["waits %d" % k for k in range(3)]
    # What is new comes behind it, in the archive too.
    carol.message(carol.bare, "new")
    carol.barrier()
    assert archive(carol) == ["waits %d" % k for k in range(4)] + ["new"]
    dave = client(server, "dave")
    dave.send("<presence/>")
    asks = dave.until(lambda e: name(e) == "presence" and e.get("type") == "subscribe")
    assert asks.get("from") == "alice@" + server.domain
    for c in (carol, frank, dave):
        c.kill()


def check_room(server, alice):
    room = room_of(server)
    config = room.config(alice)
    assert config["muc#roomconfig_roomname"] == ["Heath"]
    assert config["muc#roomconfig_membersonly"] == ["1"]
    assert room.jids(alice, "member") == ["bob@" + server.domain]
    assert room.jids(alice, "outcast") == ["bad@" + server.domain]
    joined = room.join(alice, "owner")
    assert status(joined.self) == ("owner", "moderator") and 201 not in codes(joined.self)
    assert text(joined.subject, "subject") == "Fire & Cauldron"


def check_room_archive(server):
    alice = client(server, "alice")
    found = archive(alice, room_of(server).jid)
    assert found == ["in the room %d" % k for k in range(3)], found
    alice.kill()

"""Chat, presence and rooms with other people's servers, in both directions (RFC 6120, XEP-0220)."""

import concurrent.futures
import re
import threading

import pytest

from mk import child, name, others, text, to_str
from mk.dns import HAS_TOOLS, Dns, tlsa_record
from mk.process import freeze

pytestmark = [pytest.mark.outside("starts another XMPP server"),
              pytest.mark.skipif(not HAS_TOOLS or not others.PROSODY, reason="no nsd, or no prosody")]
BOTH = pytest.mark.parametrize("kind", [others.Prosody, pytest.param(others.Ejabberd, marks=[
    pytest.mark.heavy, pytest.mark.skipif(not others.EJABBERD, reason="no ejabberd, or no unshare")])])
MAM = "urn:xmpp:mam:2"
WITH_ARCHIVE = "".join("<field var='%s'><value>%s</value></field>" % f for f in (
    ("FORM_TYPE", "http://jabber.org/protocol/muc#roomconfig"), ("muc#roomconfig_persistentroom", 1),
    ("muc#roomconfig_enablelogging", 1)))


@pytest.fixture
def meet(network, connect):
    """meet(kind, known, modules...): Romeo here, and Juliet on a server of that kind; they find each other by
    DNS. known: all trust the certificates; else they go on by dialback. by_dns: nobody trusts them, but this
    server takes nothing less than a certificate, and DNSSEC proves them. more: other domains that this server
    has; then it has one worker, as each has streams of its own."""
    made = []

    def meet(kind, known, *modules, by_dns=False, more=(), settings=""):
        domain = kind.__name__.lower() + ".example"
        s = network.server("a.example", *more, known=known, plugins={"names": {}, "mam": {}},
                           require="certificate" if known or by_dns else "dialback")
        other = kind(domain, "127.0.0.1", network.certificate(domain, "conference." + domain, known=known),
                     network.trusted)
        other.modules, other.settings = modules, settings
        if more:
            s.config["server"]["workers"] = 1
        made.append(other)
        zone = others.zone(s, other)
        for d in more:
            zone += "_xmpp-server._tcp.%s SRV 0 0 %d host-a\n" % (d.partition(".")[0], s.s2s_port)
        if by_dns:
            zone += tlsa_record("host-a", s.s2s_port, s.config["domains"][s.domain]["certificate"] +
                                "/fullchain.pem")
            zone += tlsa_record("host-" + kind.__name__.lower(), other.s2s_port, other.pem)
        dns = Dns({"example": zone}, signed=["example"] if by_dns else []).start()
        made.append(dns)
        s.config["host_types"]["people"]["plugins"]["names"] = dns.settings()
        juliet = other.account("juliet")
        other.start(dns)
        return (connect(s.start().account("romeo"), server=s, presence=""),
                connect(juliet, server=other, presence=""), other)
    yield meet
    for x in reversed(made):
        x.close()


def archived(c, room=None):
    """What the user's archive has, or the room's."""
    c.send("<iq type='set' id='a1'%s><query xmlns='%s' queryid='q'/></iq>" % (
        " to='%s'" % room if room else "", MAM))
    bodies = []
    while True:
        e = c.recv()
        result = child(e, "result", MAM)
        if result is not None:
            bodies.append(text(child(child(result, "forwarded"), "message"), "body"))
        elif e.get("id") == "a1":
            assert e.get("type") == "result", to_str(e)
            return [b for b in bodies if b]


def presence(c, from_, type_=None):
    return c.until(lambda e: name(e) == "presence" and e.get("type") == type_ and
                   e.get("from").startswith(from_))


@pytest.mark.parametrize("proof", ["certificate", "dialback", "dane"])
@BOTH
def test_people_meet(meet, kind, proof):
    """Both servers open a stream; who is there first does not matter."""
    romeo, juliet, other = meet(kind, proof == "certificate", by_dns=proof == "dane")
    for x, y in ((romeo, juliet), (juliet, romeo)):
        for k in range(5):
            x.message(y.jid, "message %d" % k)
        for k in range(5):
            assert text(y.until(lambda e: name(e) == "message"), "body") == "message %d" % k
    for c in (romeo, juliet):
        assert sorted(archived(c)) == sorted(2 * ["message %d" % k for k in range(5)])
        c.iq("get", "<query xmlns='jabber:iq:roster'/>")
    for c, to in ((romeo, juliet), (juliet, romeo)):
        c.send("<presence type='subscribe' to='%s'/>" % to.account.jid)
        presence(to, c.account.jid, "subscribe")
        to.send("<presence type='subscribed' to='%s'/>" % c.account.jid)
        presence(c, to.jid)
    for domain in ("a.example", other.domain):
        room = "hall@conference." + domain
        first, second = (romeo, juliet) if domain == "a.example" else (juliet, romeo)
        for c in (first, second):
            c.send("<presence to='%s/%s'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % (
                room, c.account.user))
            c.until(lambda e: name(e) == "message" and child(e, "subject") is not None)
            if c is first:
                c.iq("set", "<query xmlns='http://jabber.org/protocol/muc#owner'>"
                     "<x xmlns='jabber:x:data' type='submit'>%s</x></query>" % (
                         WITH_ARCHIVE if domain == "a.example" else ""), to=room)
        second.send("<message type='groupchat' to='%s'><body>in %s</body></message>" % (room, domain))
        for c in (first, second):
            assert text(c.until(lambda e: child(e, "body") is not None), "body") == "in " + domain
        for c in (first, second):
            assert archived(c, room) == ["in " + domain]
    why = romeo.server.ctl("s2s", "why", other.domain).stdout
    assert ("by dialback" if proof == "dialback" else "by its certificate") in why


def test_prosody_is_killed(meet, connect):
    """XEP-0198: what it had not taken comes when it is back."""
    romeo, juliet, other = meet(others.Prosody, True)
    romeo.message(juliet.bare, "first")
    juliet.until(lambda e: name(e) == "message")
    freeze(other.process.pid)
    for k in range(5):
        romeo.message(juliet.bare, str(k))
    romeo.barrier()
    other.kill()
    other.again()
    juliet = connect(juliet.account, server=other, presence="")
    got = []
    while "4" not in got:
        got.append(text(juliet.until(lambda e: name(e) == "message"), "body"))
    assert [b for b in got if b != "first"] == [str(k) for k in range(5)]


def enter(c, seat):
    c.send("<presence to='%s'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % seat)
    c.until(lambda e: name(e) == "message" and child(e, "subject") is not None)


def next_body(c):
    return text(c.until(lambda e: child(e, "body") is not None), "body")


def test_prosody_stays_in_a_room_until_it_stops(meet, connect):
    """It refuses the nickname of another occupant: stringprep forbids such a mix of directions."""
    romeo, juliet, _ = meet(others.Prosody, True)
    room = "hall@conference.a.example"
    enter(romeo, room + "/romeo")
    romeo.iq("set", "<query xmlns='http://jabber.org/protocol/muc#owner'>"
             "<x xmlns='jabber:x:data' type='submit'/></query>", to=room)
    enter(juliet, room + "/juliet")
    ali = connect(romeo.server.account("ali"), server=romeo.server)
    enter(ali, room + "/\u0639\u0644\u064a 99")
    for c in romeo, juliet:    # Prosody's error reaches the room before Juliet's message
        c.send("<message type='groupchat' to='%s'><body>%s</body></message>" % (room, c.jid))
        assert next_body(romeo) == next_body(juliet) == c.jid
    romeo.server.stop()
    assert "332" in to_str(presence(juliet, room + "/juliet", "unavailable"))


def test_prosody_takes_less_than_we_send(meet):
    """Its stream error may be lost, as it resets the connection."""
    romeo, juliet, _ = meet(others.Prosody, True, settings="s2s_stanza_size_limit = 20000")
    sent = [romeo.message(juliet.jid, body) for body in ("x" * 200000, "behind")]
    assert next_body(juliet) == "behind"
    assert romeo.until(lambda e: e.get("id") == sent[0]).get("type") == "error"
    assert "too large for the other server" in romeo.server.ctl("s2s", "why", "prosody.example").stdout


@pytest.mark.parametrize("modules", [(), ("s2s_bidi",)], ids=["two-streams", "one-stream"])
def test_an_upgrade_in_a_conversation_with_prosody(meet, modules):
    """Each message arrives once, and in order."""
    romeo, juliet, _ = meet(others.Prosody, True, *modules)
    upgrade, n = threading.Thread(target=romeo.server.ctl, args=("upgrade",)), 0
    while n < 5 or upgrade.is_alive():
        for x, y in (romeo, juliet), (juliet, romeo):
            x.message(y.jid, str(n))
            assert next_body(y) == str(n)
        n += 1
        if n == 3:
            upgrade.start()
    for x, y in (romeo, juliet), (juliet, romeo):
        x.message(y.jid, "end")
        assert next_body(y) == "end"


@pytest.mark.heavy
@pytest.mark.parametrize("modules", [(), ("s2s_bidi",)], ids=["two-streams", "one-stream"])
def test_upgrades_in_a_busy_room_of_prosody(meet, modules):
    """A message is always under way. If Prosody got one back, its room would remove Romeo."""
    romeo, juliet, other = meet(others.Prosody, True, *modules)
    room = "hall@conference." + other.domain
    enter(juliet, room + "/juliet")
    juliet.iq("set", "<query xmlns='http://jabber.org/protocol/muc#owner'>"
              "<x xmlns='jabber:x:data' type='submit'/></query>", to=room)
    enter(romeo, room + "/romeo")
    n = 0
    with concurrent.futures.ThreadPoolExecutor() as pool:
        upgrades = pool.submit(lambda: [romeo.server.ctl("upgrade") for _ in range(5)])
        while not upgrades.done():
            juliet.send("<message type='groupchat' to='%s'><body>%d</body></message>" % (room, n))
            assert next_body(juliet) == str(n)
            n += 1
        upgrades.result()
    assert [next_body(romeo) for _ in range(n)] == [str(k) for k in range(n)]
    romeo.send("<message type='groupchat' to='%s'><body>still here</body></message>" % room)
    assert next_body(romeo) == next_body(juliet) == "still here"


def test_prosody_answers_by_the_same_connection(meet):
    """XEP-0288"""
    romeo, juliet, _ = meet(others.Prosody, True, "s2s_bidi")
    for k in range(3):
        for x, y in ((romeo, juliet), (juliet, romeo)):
            x.message(y.jid, "message %d" % k)
            assert text(y.until(lambda e: name(e) == "message"), "body") == "message %d" % k
    rows = romeo.server.ctl_json("s2s", "list")
    assert [(r["to"], r["from"]) for r in rows] == [("open", 0)]


@BOTH
def test_several_domains_by_one_stream(meet, connect, kind):
    """XEP-0220 2.6: two domains here, and two there. Prosody does not offer to tell errors, so it gets a
    stream for each of its own."""
    romeo, juliet, other = meet(kind, False, more=["b.example"])
    mercutio = connect(romeo.server.account("mercutio", domain="b.example"), server=romeo.server, presence="")
    for x in romeo, mercutio:
        for a, b in (x, juliet), (juliet, x):
            a.message(b.jid, "from " + a.jid)
            assert text(b.until(lambda e: name(e) == "message"), "body") == "from " + a.jid
        assert x.iq("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>",
                    to="conference." + other.domain).get("type") == "result"
    opened = re.findall(r"meerkat_s2s_streams_out\S* (\d+)", romeo.server.ctl("metrics").stdout)
    assert sum(map(int, opened)) == (2 if kind is others.Prosody else 1)

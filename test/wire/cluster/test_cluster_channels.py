"""Frames that are cut, huge, of another version, replayed or forged end their channel, and are counted. The
node goes on. A member sends them, with its certificate and the secret."""

import itertools
import re

import pytest

from mk import name, text
from mk.database import KIND
from mk.member import (ACK, BEGIN, CRITICAL, FANOUT, HELLO, INVALIDATE, MESSAGE, PROXY, REPLICA,
                       REPLICA_BATCH, STANZA, Channel, frame, node_hash, number, string, u64)
from mk.nodes import Nodes, states

pytestmark = pytest.mark.skipif(KIND != "pgsql", reason="reads the cluster's id with psql")
workers = itertools.count(100)         # which no real worker of the member has
BEGUN = frame(BEGIN, number(1))


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(2, {"cluster": {"session_copies": True}}).start()
    n.agree()
    yield n
    n.close()


@pytest.fixture(scope="module")
def people(nodes):
    """One on each node."""
    with nodes[0].client(nodes[0].account()) as one, nodes[1].client(nodes[0].account()) as other:
        yield one.login(presence=""), other.login(presence="")


@pytest.fixture
def channel(nodes, people):
    """channel(): a new one from b to a. Afterwards both are as well as before."""
    yield lambda: Channel(nodes, of=nodes[1], to=nodes[0])
    assert states(nodes[0]) == {"a": "here", "b": "alive"}
    for one, other in people, people[::-1]:
        one.message(other.jid, "still there")
        assert text(other.until(lambda e: name(e) == "message"), "body") == "still there"


def metric(server, what):
    return sum(map(int, re.findall(r"(?m)^meerkat_cluster_%s (\d+)" % what, server.ctl("metrics").stdout)))


def broken(server):
    return metric(server, "broken_total")


def stanza(to="a@meerkat.test", xml="<message xmlns='jabber:client'/>", errand=0, uid=1):
    return number(errand) + bytes(3) + u64(uid) + number(1) + string(to) + u64(len(xml)) + xml.encode()


def chat(to, body, uid):
    xml = "<message xmlns='jabber:client' from='x@meerkat.test/x' to='%s'><body>%s</body></message>"
    return stanza(to, xml % (to, body), uid=uid)


SHARED, OWN_COPY, NEXT_STANZA = 16, 17, 18


def recipient(tag, jid):
    return number(tag) + string(jid)


def summarised(xml="<presence xmlns='jabber:client' from='r@x.test/n'/>", sender="r@x.test/n", tag=9):
    return (stanza(xml=xml) + number(8) + number(8) + u64(1024 << 32) + number(tag) + string(sender) +
            number(10) + string(""))


def message(kind=1, is_for_home=0, worker=0, origin="", about="", plugin="", type_="", handler="",
            payload=""):
    return (b"".join(map(number, (kind, is_for_home, 0, worker, 7, 1, 0))) +
            b"".join(map(string, (origin, about, plugin, type_, handler, payload))))


def far(kind, worker=0, id_=2, n=0, words=""):
    return number(kind) + number(worker) + number(id_) + number(n) + string(words)


def news(kind=1, user="a@meerkat.test", last=""):
    return number(kind) + string(user) + string("") + string("") + number(0) + string(last)


PUT, APPEND, DROP, RESEND, PAUSE = range(1, 6)


def replica(op=PUT, generation=0, set_=0, about="", key="", payload=""):
    return number(op) + u64(generation) + u64(set_) + b"".join(map(string, (about, key, payload)))


WHOLE = {"stanza": (STANZA, stanza()), "stream": (PROXY, far(3)), "news": (INVALIDATE, news()),
         "message": (MESSAGE, message()), "replica": (REPLICA, replica()),
         "presence with a summary": (STANZA, summarised()),
         "stanza with a clock": (STANZA, stanza() + number(1) + number(8) + u64(2 ** 64 - 1))}
BAD = {
    "a bad recipient": BEGUN + frame(FANOUT, stanza() + recipient(SHARED, "@"), 1),
    **{"cut " + what: BEGUN + frame(kind, body[:-1], 1) for what, (kind, body) in WHOLE.items()},
    "cut beginning": frame(BEGIN, b""),
    "huge": BEGUN + frame(STANZA, b"", 1, length=2 ** 32 - 1),
    "huge text in a frame": BEGUN + frame(STANZA, stanza(xml="")[:-8] + u64(2 ** 64 - 1), 1),
    "newer, and critical": BEGUN + frame(200, b"", 1, flags=CRITICAL),
    "replayed": BEGUN + 2 * frame(PROXY, far(3), 1),
    "replayed beginning": 2 * BEGUN,
    "no beginning": frame(PROXY, far(3), 1),
    "an answer from who speaks": BEGUN + frame(ACK, number(1) + number(1)),
    "no errand": BEGUN + frame(STANZA, stanza(errand=99), 1),
    "no recipient": BEGUN + frame(STANZA, stanza(to="@"), 1),
    "no XML": BEGUN + frame(STANZA, stanza(xml="<message"), 1),
    "no stanza": BEGUN + frame(STANZA, stanza(xml="<a xmlns='b'/>"), 1),
    "no sender": BEGUN + frame(STANZA, stanza(xml="<presence xmlns='jabber:client' type='probe'/>"), 1),
    "a summary of a request": BEGUN + frame(STANZA, summarised("<iq xmlns='jabber:client'/>"), 1),
    "a summary with a bad sender": BEGUN + frame(STANZA, summarised(sender="@"), 1),
    "a summary without a sender": BEGUN + frame(STANZA, summarised(tag=10), 1),
    "for nobody's home": BEGUN + frame(MESSAGE, message(is_for_home=1), 1),
    "a replica of nobody": BEGUN + frame(REPLICA, replica(about="@"), 1),
    "a replica without a generation": BEGUN + frame(REPLICA, number(RESEND), 1),
    "an empty replica in a batch": BEGUN + frame(REPLICA_BATCH, number(0) + number(0), 1),
    "a batch that begins with a difference": BEGUN + frame(REPLICA_BATCH, number(0) + number(9), 1),
    "news of nobody": BEGUN + frame(INVALIDATE, news(user="@"), 1),
}


@pytest.mark.parametrize("what", BAD)
def test_a_bad_frame_ends_its_channel(nodes, channel, what):
    before, x = broken(nodes[0]), channel().greet(next(workers))
    x.send(BAD[what])
    x.until_ended()
    assert broken(nodes[0]) == before + 1


@pytest.mark.parametrize("what", ["cut", "huge", "major", "minor", "older", "another's name", "hasty"])
def test_a_bad_handshake_ends_its_channel(nodes, channel, what):
    before, x, k = broken(nodes[0]), channel(), next(workers)
    x.send({"cut": frame(HELLO, x.hello(k)[:-1]), "huge": frame(HELLO, b"", length=2 ** 20),
            "major": frame(HELLO, x.hello(k, major=2)), "minor": frame(HELLO, x.hello(k, minor=99)),
            "older": frame(HELLO, x.hello(k, minor=6)),
            "another's name": frame(HELLO, x.hello(k, who=nodes[0])),
            "hasty": frame(HELLO, x.hello(k)) + BEGUN}[what])
    x.until_ended()
    assert broken(nodes[0]) == before + 1


def test_what_a_newer_node_may_say_is_no_fault(nodes, channel):
    """Also that each frame which is cut above is good when it is whole."""
    before, x = broken(nodes[0]), channel().greet(next(workers))
    frames = [*WHOLE.values(), (200, b"newer"),
              (STANZA, stanza() + number(9) + string("a newer field"))]
    x.send(BEGUN + b"".join(frame(kind, body, k + 1) for k, (kind, body) in enumerate(frames)))
    x.until_acked(len(frames))
    assert broken(nodes[0]) == before


def test_a_new_link_repeats_and_nothing_comes_twice(nodes, channel, people):
    """The first link ends in the middle of a frame, as a crash would leave it."""
    reader, worker, before = people[0], next(workers), broken(nodes[0])
    one, two, three = (frame(STANZA, chat(reader.jid, str(k), k), k) for k in (1, 2, 3))
    x = channel().greet(worker)
    x.send(BEGUN + one + two[:30])
    x.until_acked(1)
    x.sock.close()
    channel().greet(worker).send(BEGUN + one + two + three)
    assert [text(reader.until(lambda e: name(e) == "message"), "body") for _ in range(3)] == ["1", "2", "3"]
    assert broken(nodes[0]) == before


def test_a_fanout_frame_reaches_each_recipient(nodes, channel, people):
    """One of them is at home on the other node, so the stanza is forwarded."""
    one, other = people
    more = recipient(SHARED, str(other.jid)) + recipient(99, "of a newer version")
    channel().greet(next(workers)).send(
        BEGUN + frame(FANOUT, chat(one.jid, "all", 11) + more, 1) +
        frame(FANOUT, chat(one.jid, "next", 12) + recipient(OWN_COPY, str(other.jid)), 2))
    for c in people:
        got = [c.until(lambda e: name(e) == "message") for _ in range(2)]
        assert [(text(e, "body"), e.get("to")) for e in got] == [("all", str(c.jid)), ("next", str(c.jid))]


def next_stanza(body):
    return number(NEXT_STANZA) + number(len(body)) + body


def test_each_stanza_of_a_shared_frame_reaches_only_its_own_recipients(channel, people):
    one, other = people
    channel().greet(next(workers)).send(BEGUN + frame(
        FANOUT, chat(one.jid, "first", 21) + next_stanza(chat(other.jid, "second", 22)) +
        next_stanza(chat(one.jid, "both", 23)) + recipient(OWN_COPY, str(other.jid)), 1))
    for c, bodies in (one, ["first", "both"]), (other, ["second", "both"]):
        assert [text(c.until(lambda e: name(e) == "message"), "body") for _ in bodies] == bodies


def test_a_malformed_stanza_takes_no_other_of_its_frame_along(nodes, channel, people):
    one, other = people
    before, x = broken(nodes[0]), channel().greet(next(workers))
    x.send(BEGUN + frame(
        FANOUT, chat(one.jid, "first", 31) + next_stanza(stanza(xml="<message")) +
        recipient(SHARED, str(other.jid)) + next_stanza(chat(one.jid, "last", 32)), 1))
    x.until_ended()
    assert [text(one.until(lambda e: name(e) == "message"), "body") for _ in range(2)] == ["first", "last"]
    assert broken(nodes[0]) == before + 1


def test_frames_that_make_no_sense_do_not_end_the_node(nodes, channel, connect):
    """Each is well formed, but names what is not there, or leaves out what always is."""
    client = connect(nodes[0].account(), server=nodes[0], presence="")
    domain = nodes[0].domain
    places = [client.jid, client.bare, "nobody@" + domain, domain, "room@conference." + domain, "no.test"]
    kinds = [("message", "chat"), ("message", "groupchat"), ("presence", "subscribe"), ("presence", "probe"),
             ("presence", "error"), ("iq", "get"), ("iq", "result")]
    frames = [(STANZA, stanza(to, "<%s xmlns='jabber:client' type='%s' %s/>" % (kind, type_, said), errand))
              for to in places for errand in range(4) for kind, type_ in kinds
              for said in ("", "to='%s'" % to, "from='%s'" % client.jid, "from='%s' to='%s'" % (domain, to))
              if "from" in said or kind == "message" or type_ in ("error", "result")]
    logins = ["%s\n%s" % (p, x) for p in places for x in ("", "<client/>")]
    frames += [(PROXY, far(kind, worker, id_, 2 ** 63, words)) for kind in range(9) for worker in (0, 999)
               for id_ in (2, 3) for words in ["", *logins]]
    frames += [(INVALIDATE, news(kind, who, last)) for kind in range(6) for who in places[2:]
               for last in ("", "<")]
    handlers = [("", "", h) for h in ("entity-comes", "entity-given", "entity-mark", "entity-all",
                                      "public-address", "journal-replayed", "failover-is-done", "missed",
                                      "settled", "reconcile", "counts", "credentials.offer",
                                      "credentials.certificate", "no-such-handler")]
    handlers += [("presence", "people", h) for h in ("will-due", "digest")]
    frames += [(MESSAGE, message(kind, bool(about), 999, origin, about, *handler, payload))
               for kind in range(4) for origin in ("", "a", "nobody") for about in ("", *places[2:4])
               for handler in handlers for payload in ("", "no such thing")]
    x = channel().greet(next(workers))
    x.send(BEGUN + b"".join(frame(kind, body, k + 1) for k, (kind, body) in enumerate(frames)))
    x.until_acked(len(frames))


def test_replicas_that_make_no_sense_do_not_end_the_node(nodes, channel, people):
    """Each is put, extended and dropped, and then gets bytes that are late."""
    x, domain = channel().greet(next(workers)), nodes[0].domain
    names = ["//journal/1", "//sessions/1", "presence/people/presence/1", "muc/people/room/1"]
    places = [str(people[0].jid), "nobody@" + domain, domain, "room@conference." + domain, "no.test"]
    frames = [replica(op, 2 ** 63, node_hash(nodes.id, set_), about, key, payload)
              for set_ in names for about in places for key in ("", "key")
              for payload in ("", "no such thing") for op in (PUT, PUT, APPEND, DROP, DROP, APPEND)]
    frames += [replica(op) for op in (0, RESEND, PAUSE, 255)]
    # Only these are refused, which also shows that the node knows the sets above.
    refused = [replica(set_=node_hash(nodes.id, set_)) for set_ in names[2:] + ["no such set"]]
    before = broken(nodes[0]), metric(nodes[0], "replicas_refused_total") + len(refused)
    x.send(BEGUN + b"".join(frame(REPLICA, body, k + 1) for k, body in enumerate(frames + refused)))
    x.until_acked(len(frames + refused))
    assert (broken(nodes[0]), metric(nodes[0], "replicas_refused_total")) == before

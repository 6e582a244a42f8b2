"""XEP-0115 and XEP-0390: what the server can do, and that it asks a client for each hash once."""

import base64
import contextlib
import hashlib
import re
import sqlite3

import pytest

import mk.pubsub
from mk import NS, child, children, fence, name, to_str

CAPS, CAPS2, HASHES = "http://jabber.org/protocol/caps", "urn:xmpp:caps", "urn:xmpp:hashes:2"
# The example of XEP-0115 5.2.
NODE, VER = "http://code.google.com/p/exodus", "QgayPKawpkPSDYmwT/WM94uAlu0="
C = "<c xmlns='%s' hash='sha-1' node='%s' ver='%s'/>" % (CAPS, NODE, VER)
EXODUS = ("<identity category='client' name='Exodus 0.9.1' type='pc'/><feature var='%s'/>"
          "<feature var='http://jabber.org/protocol/disco#info'/>"
          "<feature var='http://jabber.org/protocol/disco#items'/>"
          "<feature var='http://jabber.org/protocol/muc'/>" % CAPS)


@pytest.fixture
def s(make_server):
    return make_server({"host_types": {"people": {"plugins": {"caps": {}}}}})


def asked(c):
    """The server's question to a client."""
    q = c.until(lambda e: name(e) == "iq" and e.get("type") == "get")
    assert child(q, "query", NS.DISCO_INFO) is not None, to_str(q)
    return q


def answer(c, q, info):
    c.send("<iq type='result' id='%s' to='%s'><query xmlns='%s'>%s</query></iq>" % (
        q.get("id"), q.get("from"), NS.DISCO_INFO, info))


def count(s, what):
    found = re.search(r"^meerkat_caps_%s_total\{[^}]*type=\"people\"[^}]*\} (\d+)" % what,
                      s.ctl("metrics").stdout, re.M)
    return int(found.group(1)) if found else 0


def counted(s, c, what, n):
    """The answer has been looked at, some time after the client sent it."""
    for _ in range(1000):
        if count(s, what) == n:
            return
        c.ping()
    raise AssertionError("%s is %d" % (what, count(s, what)))


def b64(algo, text):
    return base64.b64encode(hashlib.new(algo, text).digest()).decode()


def test_an_answer_about_the_server_s_hash_can_wait(s, connect):
    """0115 6.2: it stands behind the jobs that a first presence begins, for longer than a turn.
    AddressSanitizer tells if it is made of memory of that turn."""
    c = connect(s.account(), server=s)
    told = child(c.features, "c", CAPS)
    query = "<query xmlns='%s' node='%s#%s'/>" % (NS.DISCO_INFO, told.get("node"), told.get("ver"))
    wanted = to_str(c.iq("get", query, to=s.domain)[0])
    for _ in range(5):
        c.send("<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq><presence/>" +
               "".join("<iq type='get' id='%d' to='%s'>%s</iq>" % (k, s.domain, query) for k in range(3)) +
               "<iq type='get' id='last'><query xmlns='jabber:iq:roster'/></iq>"
               "<presence type='unavailable'/>")
        for k in range(3):
            assert to_str(c.answer(str(k))[0]) == wanted


def test_stream_features(s, connect):
    """0115 6.3, 0390 5.2: after login the server tells its own hashes, which are right."""
    c = connect(s.account(), server=s)
    old, new = child(c.features, "c", CAPS), child(c.features, "c", CAPS2)
    ver = old.get("ver")
    assert old.get("hash") == "sha-1"
    hashes = {h.get("algo"): h.text for h in children(new, "hash", HASHES)}
    assert set(hashes) == {"sha-256", "sha3-256"}
    info = c.iq("get", "<query xmlns='%s'/>" % NS.DISCO_INFO, to=s.domain)[0]
    one = sorted("%s/%s//%s<" % (i.get("category"), i.get("type"), i.get("name", ""))
                 for i in children(info, "identity"))
    features = sorted(f.get("var") for f in children(info, "feature"))
    assert ver == b64("sha1", "".join(one + [f + "<" for f in features]).encode())
    # Identities inherit the language of the stream.
    two = "".join(f + "\x1f" for f in features) + "\x1c" + "".join(sorted(
        "%s\x1f%s\x1fen\x1f%s\x1f\x1e" % (i.get("category"), i.get("type"), i.get("name", ""))
        for i in children(info, "identity"))) + "\x1c\x1c"
    assert hashes["sha-256"] == b64("sha256", two.encode())
    assert hashes["sha3-256"] == b64("sha3_256", two.encode())
    for node in ("%s#%s" % (old.get("node"), ver), "urn:xmpp:caps#sha-256." + hashes["sha-256"],
                 "urn:xmpp:caps#sha3-256." + hashes["sha3-256"]):
        a = c.iq("get", "<query xmlns='%s' node='%s'/>" % (NS.DISCO_INFO, node), to=s.domain)
        assert a.get("type") == "result", to_str(a)
        assert [to_str(e) for e in a[0]] == [to_str(e) for e in info]
        assert a[0].get("node") == node
    a = c.iq("get", "<query xmlns='%s' node='%s#no'/>" % (NS.DISCO_INFO, old.get("node")), to=s.domain)
    assert name(child(a, "error")[0]) == "item-not-found"


def test_support(s, connect):
    """0115 7, 0390 5.1."""
    assert {CAPS, CAPS2, "urn:xmpp:caps:gratuitous"} <= connect(s.account(), server=s).disco()


def test_a_hash_is_asked_for_once(s, connect):
    """0115 6.2: at the client's full JID, for its node; then nobody else is asked, and not after a
    restart either."""
    a = connect(s.account(), server=s, presence=C)
    q = asked(a)
    assert q.get("from") == s.domain and q.get("to") == a.jid
    assert child(q, "query").get("node") == "%s#%s" % (NODE, VER)
    answer(a, q, EXODUS)
    counted(s, a, "verified", 1)
    b = connect(s.account(), server=s, presence=C)
    b.expect_nothing()
    b.available(C + "<show>away</show>")
    b.expect_nothing()
    b.close()
    s.restart()
    c = connect(s.accounts[0], server=s, presence=C)
    counted(s, c, "stored", 1)
    c.expect_nothing()
    assert count(s, "asked") == 0


def test_an_upgrade(s, connect):
    """meerkatctl upgrade: what is known stays known, and what is not is asked for again."""
    a, b = connect(s.account(), server=s, presence=C), connect(s.account(), server=s, presence=C.replace(
        VER, "q07IKJEyjvHSyhy//CH0CxmKi8w="))
    asked(b)
    answer(a, asked(a), EXODUS)
    counted(s, a, "verified", 1)
    s.ctl("upgrade")
    counted(s, a, "stored", 1)
    a.available(C)
    a.expect_nothing()
    assert child(asked(b), "query").get("node") == NODE + "#q07IKJEyjvHSyhy//CH0CxmKi8w="


def test_an_answer_that_does_not_fit(s, connect):
    """0115 5.4: it does not count for others; the next client with this hash is asked."""
    a = connect(s.account(), server=s, presence=C)
    q = asked(a)
    b = connect(s.account(), server=s, presence=C)
    b.expect_nothing()
    answer(a, q, "<feature var='urn:example:forged'/>")
    answer(b, asked(b), EXODUS)
    counted(s, b, "verified", 1)
    assert count(s, "wrong") == 1
    connect(s.account(), server=s, presence=C).expect_nothing()


def test_a_client_that_does_not_answer(s, connect):
    a = connect(s.account(), server=s, presence=C)
    q = asked(a)
    b = connect(s.account(), server=s, presence=C)
    a.send("<iq type='error' id='%s' to='%s'><error type='cancel'><service-unavailable xmlns='%s'/>"
           "</error></iq>" % (q.get("id"), q.get("from"), NS.STANZAS))
    answer(b, asked(b), EXODUS)
    counted(s, b, "verified", 1)
    assert count(s, "unanswered") == 1


def test_entity_capabilities_2(s, connect):
    """0390 5.4, 5.5: the node is made of the hash. It goes before that of XEP-0115."""
    hash_ = b64("sha256", b"urn:example:a\x1f\x1cclient\x1fpc\x1f\x1f\x1f\x1e\x1c\x1c")
    new = "<c xmlns='%s'><hash xmlns='%s' algo='sha-256'>%s</hash></c>" % (CAPS2, HASHES, hash_)
    a = connect(s.account(), server=s, presence=C + new)
    q = asked(a)
    assert child(q, "query").get("node") == "urn:xmpp:caps#sha-256." + hash_
    answer(a, q, "<identity category='client' type='pc'/><feature var='urn:example:a'/>")
    counted(s, a, "verified", 1)


def test_gratuitous_capabilities(s, connect):
    """0390 5.6: before the first presence."""
    hash_ = b64("sha256", b"\x1c\x1c\x1c")
    a = connect(s.account(), server=s)
    r = a.iq("set", "<c xmlns='%s'><hash xmlns='%s' algo='sha-256'>%s</hash></c>" % (
        CAPS2, HASHES, hash_), to=s.domain)
    assert r.get("type") == "result" and len(r) == 0
    answer(a, asked(a), "")
    counted(s, a, "verified", 1)


@pytest.mark.parametrize("c", [
    "<c xmlns='%s' node='http://exodus.jabberstudio.org/caps' ver='0.9' ext='x'/>" % CAPS,
    "<c xmlns='%s' hash='md5' node='http://example.org' ver='x'/>" % CAPS])
def test_without_a_hash_that_proves_it(s, connect, c):
    """0115 5.4: the answer counts for that client alone; another one is asked, too."""
    for n in (1, 2):
        a = connect(s.account(), server=s, presence=c)
        q = asked(a)
        assert child(q, "query").get("node") is None
        answer(a, q, EXODUS)
        a.expect_nothing()
        assert count(s, "asked") == n


@pytest.mark.parametrize("c", [
    "<c xmlns='%s'/>" % CAPS, "<c xmlns='%s' hash='sha-1' node='' ver=''/>" % CAPS,
    "<c xmlns='%s'/>" % CAPS2, "<c xmlns='%s'><hash xmlns='%s'/></c>" % (CAPS2, HASHES),
    "<c xmlns='%s' hash='sha-1' node='http://example.org/%s' ver='x'/>" % (CAPS, "x" * 2000)])
def test_what_makes_no_sense_is_passed_on(s, connect, c):
    a = connect(s.account(), server=s, presence=c)
    b = connect(s.accounts[0], server=s, presence="")
    fence(a, b)
    assert s.alive()


def test_made_up_capabilities_do_not_fill_the_database(make_server, connect):
    """XEP-0390, Security Considerations"""
    s = make_server({"storage": {"default": "sqlite"}})
    c = connect(s.account(), server=s)
    for _ in range(300):
        mk.pubsub.Stage.announce(c, *("urn:%d:" % k + "x" * 1000 for k in range(15)))
        c.barrier()
    s.stop(hang_up=True)
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db:
        assert 250 < db.execute("SELECT count(*) FROM caps").fetchone()[0] < 280

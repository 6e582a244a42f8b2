"""S-20: one user, logged in, who uses all that is given.
MongooseIM #2444, #2445 and others.
"""

import time

import pytest

import mk
from mk import NS, StreamClosed, child, name, text
from mk.process import freeze, thaw


def pings(n):
    return "".join("<iq type='get' id='n%d'><ping xmlns='urn:xmpp:ping'/></iq>" % i for i in range(n))


def test_rate_limit_slows_only_the_abuser(make_server, connect):
    """Behind the abuser's stanzas, the other one would wait for minutes."""
    s = make_server({"limits": {"stanza_rate": 1, "stanza_burst": 100}, "server": {"workers": 1}})
    noisy, other = connect(s.account(), server=s), connect(s.account(), server=s)
    noisy.send(pings(300))
    noisy.expect("iq", id="n0")
    for _ in range(50):
        other.ping()


def test_stanza_rate(make_server, connect):
    s = make_server({"limits": {"stanza_rate": 100, "stanza_burst": 100}})
    noisy = connect(s.account(), server=s)
    begun = time.monotonic()
    noisy.send(pings(300))
    for i in range(300):
        noisy.expect("iq", id="n%d" % i)
    assert time.monotonic() - begun > 1, "300 stanzas at 100 a second, the first 100 at once"


@pytest.mark.parametrize("limits,most", [({"turn_stanzas": 50}, 150), ({"turn_bytes": "1KB"}, 80)])
def test_nobody_has_more_than_a_turn_at_once(make_server, connect, limits, most):
    """Whoever sent much at once is interrupted for those who sent little meanwhile."""
    s = make_server({"limits": limits, "server": {"workers": 1}})
    to = connect(s.account(), server=s)
    noisy = [connect(server=s).connect(s.port_plain) for _ in range(2)]
    for c in noisy:
        c.account = s.account()
        c.open()
        c.plain()
        c.bind()
        c.message(to.jid, "first")                     # now plugins know the account
        to.expect("message")
    n, one = 500, "<message to='%s' id='%s'><x xmlns='mk:x' a='%s'/></message>"
    for k in range(2):
        # They are all there before the server looks; in either order.
        freeze(s.pid)
        noisy[k].send("".join(one % (to.jid, "n%d" % i, "x" * 40) for i in range(n)))
        noisy[1 - k].send(one % (to.jid, "other", ""))
        thaw(s.pid)
        ids = [to.expect("message").get("id") for _ in range(n + 1)]
        assert ids.index("other") < most
        ids.remove("other")
        assert ids == ["n%d" % i for i in range(n)]


def test_byte_rate(make_server, connect):
    s = make_server({"limits": {"byte_rate": "100KB", "byte_burst": "100KB"}})
    noisy = connect(s.account(), server=s)
    begun = time.monotonic()
    for _ in range(10):
        noisy.message(noisy.jid, "x" * 40000)
    for _ in range(10):
        noisy.expect("message", timeout=20)
    assert time.monotonic() - begun > 1.5, "400 KB at 100 KB a second, the first 100 at once"


def test_a_listener_has_rates_of_its_own(make_server, connect):
    """Its shaper's instead of those of limits; other listeners keep these."""
    s = make_server(start=False)
    s.config["limits"].update({"byte_rate": "1KB", "stanza_rate": 1000})
    s.config["shapers"] = {"slow": {"stanza_rate": 20}, "bytes": {"byte_rate": "50KB"}}
    s.config["listeners"][0]["shaper"] = "slow"
    s.config["listeners"][1]["shaper"] = "bytes"
    s.start()
    slow = connect(s.account(), server=s)
    begun = time.monotonic()
    slow.send(pings(60))
    for i in range(60):
        slow.expect("iq", id="n%d" % i)
    assert time.monotonic() - begun > 1, "60 stanzas at 20 a second, the first 20 at once"
    # No limit of bytes is left for it: at 1 KB a second, a single message would not come in time.
    for _ in range(10):
        slow.message(slow.jid, "x" * 40000)
    for _ in range(10):
        slow.expect("message", timeout=20)
    thin = connect(s.account(), server=s, tls="direct")
    begun = time.monotonic()
    for _ in range(5):
        thin.message(thin.jid, "x" * 40000)
    for _ in range(5):
        thin.expect("message", timeout=20)
    assert time.monotonic() - begun > 2, "200 KB at 50 KB a second, the first 50 at once"
    # Other rates: for those who come from now on.
    s.config["shapers"] = {"slow": {}, "bytes": {}}
    s.write_config()
    s.ctl("reload")
    quick = connect(s.account(), server=s)
    quick.send(pings(2000))                            # 100 s at the old rate
    quick.until(lambda e: e.get("id") == "n1999")
    slow.ping()


@mk.without("mam", why="with it, another limit applies")
def test_offline_messages_have_a_limit(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"offline": {"max_messages": 10}}}}})
    a = s.account()
    sender = connect(s.account(), server=s)
    for i in range(15):
        sender.message(a.jid, str(i))
    errors = [e for e in sender.settle(a.jid) if e.get("type") == "error"]
    assert len(errors) == 5
    assert {name(child(e, "error")[0]) for e in errors} <= {"service-unavailable",
                                                            "resource-constraint"}
    c = connect(a, server=s)
    c.available(wait=False)
    got = [c.until(lambda e: name(e) == "message") for _ in range(10)]
    assert [text(m, "body") for m in got] == [str(i) for i in range(10)]


def test_roster_has_a_limit(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"roster": {"max_items": 20}}}}})
    c = connect(s.account(), server=s)
    results = [c.iq("set", "<query xmlns='jabber:iq:roster'><item jid='c%d@meerkat.test'/></query>" % i)
               .get("type") for i in range(25)]
    assert results == ["result"] * 20 + ["error"] * 5
    assert len(c.roster()) == 20


@pytest.mark.real_time("measures memory")
def test_nothing_is_interned_for_ever(make_server, connect):
    """Names that never come again leave nothing behind."""
    s = make_server()
    c = connect(s.account(), server=s)

    def many(round_):
        for i in range(2000):
            n = "%d-%d" % (round_, i)
            c.send("<message to='u%s@meerkat.test/r%s' type='headline'><x%s xmlns='mk:%s' a%s='1'/>"
                   "</message>" % (n, n, n, n, n))
            # Stanzas that wait for a slow worker take memory, too: let no more than 50 wait.
            if i % 50 == 49:
                for k in range(i - 7, i + 1):
                    c.settle("u%d-%d@meerkat.test" % (round_, k))
    for i in range(3):
        many(i)
    before = s.rss()
    for i in range(3, 8):
        many(i)
    assert s.rss() - before < 3 << 20 or s.sanitized, s.rss() - before

"""Services that plugins claim and give a name (meerkat/claim.h): `disco` and `adhoc` answer for
them (XEP-0030 3.1, 4.1; XEP-0050 2)."""

import os

import pytest

import mk
from mk import child, children

INFO, ITEMS = "http://jabber.org/protocol/disco#info", "http://jabber.org/protocol/disco#items"
COMMANDS = "http://jabber.org/protocol/commands"


@pytest.fixture(scope="module")
def s():
    build = mk.server.BUILD
    server = mk.Server({
        "server": {"plugin_dirs": [os.path.join(build, d) for d in ("modules-test", "modules")]},
        "host_types": {"people": {"plugins": {"desk": {}, "adhoc": {}}}}}).start()
    yield server
    server.close()


@pytest.fixture
def c(s, connect):
    return connect(s.account(), server=s, presence="")


def ask(c, to, xmlns, node=None):
    a = c.iq("get", "<query xmlns='%s'%s/>" % (xmlns, " node='%s'" % node if node else ""), to=to)
    return a, child(a, "query", xmlns)


def test_it_is_among_the_domains_items(s, c):
    _, query = ask(c, s.domain, ITEMS)
    found = {i.get("jid"): i.get("name") for i in query}
    assert found["desk." + s.domain] == "Help desk" and "back." + s.domain not in found


def test_it_tells_what_it_is(s, c):
    _, query = ask(c, "desk." + s.domain, INFO)
    identity, = children(query, "identity")
    assert dict(identity.attrib) == {"category": "component", "type": "generic",
                                     "name": "Help desk"}
    assert {f.get("var") for f in children(query, "feature")} == {
        INFO, ITEMS, COMMANDS, "urn:example:desk"}
    _, query = ask(c, "desk." + s.domain, ITEMS)
    assert list(query) == []
    a, _ = ask(c, "desk." + s.domain, INFO, "nothing")
    assert a.get("type") == "error"
    # One without a name answers for itself, or not at all.
    assert ask(c, "back." + s.domain, INFO)[0].get("type") == "error"


def test_its_commands(s, c, connect):
    desk = "desk." + s.domain
    _, query = ask(c, desk, ITEMS, COMMANDS)
    assert [dict(i.attrib) for i in query] == [{"jid": desk, "node": "ring",
                                                "name": "Ring the bell"}]
    run = "<command xmlns='%s' node='ring' action='execute'/>" % COMMANDS
    a = child(c.iq("set", run, to=desk), "command", COMMANDS)
    assert a.get("status") == "completed"
    assert a.findtext("{%s}note" % COMMANDS) == "Somebody comes to %s." % c.jid
    # They are not the domain's, nor for users of others.
    assert c.iq("set", run, to=s.domain).get("type") == "error"
    other = connect(s.account(domain=s.other), server=s, presence="")
    assert other.iq("set", run, to=desk).get("type") == "error"
    assert ask(other, desk, ITEMS, COMMANDS)[0].get("type") == "error"

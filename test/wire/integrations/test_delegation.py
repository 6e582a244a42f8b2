"""XEP-0355: requests to the server that a component answers, played by its examples."""

import pytest

import mk
from mk import NS, child, name
from mk.component import DELEGATION, Component, answer, forwarded, listen, wait_until_gone

pytestmark = mk.without("pubsub", "mam",
                        why="components take over their namespaces, and one has the address of pubsub")

PUBSUB_NS = "http://jabber.org/protocol/pubsub"
INFO, ITEMS, MAM, ROSTER = ("http://jabber.org/protocol/disco#info", "http://jabber.org/protocol/disco#items",
                            "urn:xmpp:mam:2", "jabber:iq:roster")
PUBSUB, FILTER, REST = ("%s.%s" % (x, mk.server.DOMAIN) for x in ("pubsub", "filter", "rest"))
OTHER_INFO, OTHER_ITEMS = ("%s:bare:disco#%s:*" % (DELEGATION, x) for x in ("info", "items"))


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"component": {"secret": "x", "components": {
        PUBSUB: {"delegate": [MAM + " node", PUBSUB_NS]},
        FILTER: {"delegate": [ROSTER], "roster": "both", "roster_push": False},
        REST: {"delegate": [OTHER_INFO, OTHER_ITEMS, "urn:xmpp:ping node"]}}}}}}})
    listen(server)
    yield server.start()
    server.close()


@pytest.fixture
def manager(s):
    """manager(host): connected, and told what is delegated."""
    made = []

    def manager(host):
        c = Component(s, s.component_port, host)
        made.append(c)
        c.login("x")
        c.told = c.until(lambda e: child(e, "delegation", DELEGATION) is not None)
        return c
    yield manager
    for c in made:
        c.kill()
    wait_until_gone(s)


@pytest.fixture
def juliet(s, connect):
    return connect(s.account(), server=s)


def is_refused(c, id_, condition="service-unavailable"):
    e = c.until(lambda e: e.get("id") == id_)
    return e.get("type") == "error" and child(child(e, "error"), condition, NS.STANZAS) is not None


MOOD = ("<pubsub xmlns='%s'><publish node='http://jabber.org/protocol/mood'><item><mood "
        "xmlns='http://jabber.org/protocol/mood'><annoyed/></mood></item></publish></pubsub>" % PUBSUB_NS)


def test_example_1(manager):
    """4.2: the component is told what is delegated."""
    told = child(manager(PUBSUB).told, "delegation", DELEGATION)
    assert [(d.get("namespace"), [a.get("name") for a in d]) for d in told] == [
        (MAM, ["node"]), (PUBSUB_NS, [])]


def test_examples_2_to_5(manager, juliet):
    """4.3: a request without 'to' is forwarded, answered, and comes back as the server's own answer."""
    c = manager(PUBSUB)
    juliet.send("<iq id='pep1' type='set'>%s</iq>" % MOOD)
    q, iq = forwarded(c)
    assert (iq.get("from"), iq.get("id"), iq.get("type"), iq.get("to")) == (juliet.jid, "pep1", "set", None)
    assert iq[0].tag == "{%s}pubsub" % PUBSUB_NS and iq[0][0].get("node").endswith("mood")
    answer(c, q, "<pubsub xmlns='%s'/>" % PUBSUB_NS, to=juliet.jid, id="pep1", type="result")
    a = juliet.expect("iq", type="result", id="pep1", to=juliet.jid)
    assert child(a, "pubsub", PUBSUB_NS) is not None


def test_requests_of_others(s, manager, juliet, connect):
    """4.3: to the server, and to the bare address of anybody here, by anybody; not to clients."""
    romeo, c = connect(s.account(), server=s), manager(PUBSUB)
    for to in s.domain, romeo.account.jid, "nobody@" + s.domain:
        juliet.send("<iq id='r1' type='get' to='%s'><pubsub xmlns='%s'/></iq>" % (to, PUBSUB_NS))
        q, iq = forwarded(c)
        assert iq.get("to") == to
        answer(c, q, "<error type='cancel'><item-not-found xmlns='%s'/></error>" % NS.STANZAS,
               to=juliet.jid, id="r1", type="error", **{"from": to})
        assert is_refused(juliet, "r1", "item-not-found")
    juliet.send("<iq id='r2' type='get' to='%s'><pubsub xmlns='%s'/></iq>" % (romeo.jid, PUBSUB_NS))
    romeo.expect("iq", id="r2", from_=juliet.jid)


@pytest.mark.parametrize("wrong", [{"id": "x"}, {"to": "a@b.test"}, {"type": "set"}, {"from": "a@b.test"},
                                   None])
def test_answers_that_are_none(manager, juliet, wrong):
    """4.3: also if the component itself answers with an error."""
    c = manager(PUBSUB)
    juliet.send("<iq id='pep1' type='get' to='%s'>%s</iq>" % (juliet.account.jid, MOOD))
    q, _ = forwarded(c)
    if wrong:
        answer(c, q, "", **dict({"to": juliet.jid, "id": "pep1", "type": "result"}, **wrong))
    else:
        c.send("<iq type='error' id='%s' from='%s' to='%s'><error type='cancel'><conflict xmlns='%s'/>"
               "</error></iq>" % (q.get("id"), c.domain, q.get("from"), NS.STANZAS))
    assert is_refused(juliet, "pep1")


def test_the_component_is_away(juliet):
    juliet.send("<iq id='pep1' type='set'>%s</iq>" % MOOD)
    assert is_refused(juliet, "pep1")


def test_the_attribute_decides(s, manager, juliet):
    """4.3, the third note: without it the server does what it does."""
    c = manager(REST)
    assert juliet.iq("get", "<ping xmlns='urn:xmpp:ping'/>", to=s.domain).get("type") == "result"
    juliet.send("<iq id='p2' type='get' to='%s'><ping xmlns='urn:xmpp:ping' node='x'/></iq>" % s.domain)
    q, iq = forwarded(c)
    assert iq.get("id") == "p2"
    answer(c, q, to=juliet.jid, id="p2", type="result")
    juliet.expect("iq", type="result", id="p2")


def test_examples_6_to_11(s, manager, juliet):
    """4.3.1: a filter for rosters takes a request, and makes the change itself (XEP-0356)."""
    c = manager(FILTER)
    juliet.send("<iq id='roster1' type='set'><query xmlns='%s'><item jid='romeo@montaigu.lit' name='My "
                "Romeo'/></query></iq>" % ROSTER)
    q, iq = forwarded(c)
    assert iq[0][0].get("name") == "My Romeo"
    answer(c, q, to=juliet.jid, id="roster1", type="result")
    assert len(juliet.expect("iq", type="result", id="roster1")) == 0
    bare = juliet.account.jid
    c.send("<iq to='%s' from='%s' id='roster2' type='set'><query xmlns='%s'><item jid='romeo@montaigu.lit' "
           "name='My Romeo'><group>Rivals</group></item></query></iq>" % (bare, FILTER, ROSTER))
    # The server's questions about the component's features (7.2) can come at any time.
    c.is_(c.answer("roster2"), "iq", type="result", from_=bare)
    c.send("<iq to='%s' from='%s' id='roster3' type='get'><query xmlns='%s'/></iq>" % (bare, FILTER, ROSTER))
    item = c.answer("roster3")[0][0]
    assert (item.get("jid"), item[0].text) == ("romeo@montaigu.lit", "Rivals")


FEATURES = [PUBSUB_NS + x for x in ("", "#publish", "#publish-options")]


def test_examples_of_service_discovery(s, manager, juliet):
    """7.1 and 7.2: what the component can do is what the server can do, and accounts."""
    c = manager(PUBSUB)
    for _ in range(4):
        q = c.until(lambda e: child(e, "query", INFO) is not None)
        c.is_(q, "iq", type="get", from_=s.domain, to=PUBSUB)
        node = child(q, "query", INFO).get("node")
        features = {"%s::%s" % (DELEGATION, PUBSUB_NS): FEATURES,
                    "%s:bare:%s" % (DELEGATION, PUBSUB_NS): FEATURES[:1]}.get(node, [])
        c.send("<iq type='result' id='%s' from='%s' to='%s'><query xmlns='%s' node='%s'>"
               "<identity category='pubsub' type='pep'/>%s</query></iq>" % (
                   q.get("id"), PUBSUB, s.domain, INFO, node,
                   "".join("<feature var='%s'/>" % f for f in features)))
    c.send("<iq type='get' id='disco1' from='%s' to='%s'><query xmlns='%s'/></iq>" % (PUBSUB, s.domain, INFO))
    c.until(lambda e: e.get("id") == "disco1")
    for to, has in ((s.domain, FEATURES), (juliet.account.jid, FEATURES[:1])):
        q = child(juliet.iq("get", "<query xmlns='%s'/>" % INFO, to=to), "query", INFO)
        got = [f.get("var") for f in q if name(f) == "feature"]
        assert [f for f in got if f.startswith(PUBSUB_NS)] == has
        assert not [f for f in got if f.startswith(MAM)]         # its own do not count
        assert [i.get("type") for i in q if name(i) == "identity"].count("pep") == 1
        assert (DELEGATION in got) == (to == s.domain)


def test_examples_of_nodes_that_the_server_does_not_know(manager, juliet):
    """7.2.4 and 7.2.5"""
    c = manager(REST)
    bare = juliet.account.jid
    for xmlns, attrs in ((INFO, " node='urn:xmpp:microblog:0'"), (ITEMS, ""), (ITEMS, " node='x'")):
        juliet.send("<iq id='disco1' type='get' to='%s'><query xmlns='%s'%s/></iq>" % (bare, xmlns, attrs))
        q, iq = forwarded(c)
        assert (iq.get("to"), iq[0].tag) == (bare, "{%s}query" % xmlns)
        answer(c, q, "<query xmlns='%s'%s/>" % (xmlns, attrs), to=juliet.jid, id="disco1", type="result")
        juliet.expect("iq", type="result", id="disco1", from_=bare)
    a = juliet.iq("get", "<query xmlns='%s'/>" % INFO, to=bare)
    assert "registered" in [i.get("type") for i in a[0] if name(i) == "identity"]


def test_delegations_that_change(connect):
    """9: the component is told, and asked what it can do there."""
    host = "late." + mk.server.DOMAIN
    settings = {"secret": "x", "delegate": []}
    s = mk.Server({"host_types": {"people": {"plugins": {"component": {"components": {host: settings}}}}}})
    listen(s)
    s.start()
    try:
        c = Component(s, s.component_port, host)
        c.login("x")
        juliet = connect(s.account(), server=s)
        for delegated in [PUBSUB_NS], [PUBSUB_NS, MAM], []:
            plugins = s.config["host_types"]["people"]["plugins"]
            plugins["component"]["components"][host]["delegate"] = delegated
            s.write_config()
            s.ctl("reload")
            told = child(c.until(lambda e: child(e, "delegation", DELEGATION) is not None), "delegation")
            assert [d.get("namespace") for d in told] == delegated
            for _ in range(2 * len(delegated)):
                c.until(lambda e: child(e, "query", INFO) is not None)
        juliet.send("<iq id='pep1' type='set'>%s</iq>" % MOOD)
        assert is_refused(juliet, "pep1")
        c.kill()
    finally:
        s.close()

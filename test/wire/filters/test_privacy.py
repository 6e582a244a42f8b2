"""XEP-0016 1.7: privacy lists; XEP-0191 5: with the block list over the same rules."""

import pytest

from mk import NS, child, children, messages, name, settled, text, to_str
from mk.blocking import block, blocked, condition, pushes, unblock
from mk.contacts import befriend, presences

PRIVACY = "jabber:iq:privacy"


def ask(c, type_, payload=""):
    return c.iq(type_, "<query xmlns='%s'>%s</query>" % (PRIVACY, payload))


def change(c, payload):
    a = ask(c, "set", payload)
    assert a.get("type") == "result" and len(a) == 0, to_str(a)


def put(c, name_, items):
    change(c, "<list name='%s'>%s</list>" % (name_, items))


def use(c, name_, items):
    """A default list with these items."""
    put(c, name_, items)
    change(c, "<default name='%s'/>" % name_)


def all_names(c):
    return [(name(e), e.get("name")) for e in child(ask(c, "get"), "query", PRIVACY)]


def items(c, name_):
    a = child(ask(c, "get", "<list name='%s'/>" % name_), "query", PRIVACY)
    return [dict(i.attrib) for i in child(a, "list")]


TYBALT = "<item type='jid' value='tybalt@example.com' action='deny' order='1'/>"
PUBLIC = TYBALT + "<item action='allow' order='2'/>"
PRIVATE = "<item type='subscription' value='both' action='allow' order='10'/>" \
          "<item action='deny' order='15'/>"


# ---- 2.3 to 2.8: the requests ------------------------------------------------------------


def test_retrieving(pair):
    """Examples 1 to 8."""
    romeo, _ = pair
    assert all_names(romeo) == []
    use(romeo, "public", PUBLIC)
    put(romeo, "private", PRIVATE)
    change(romeo, "<active name='private'/>")
    assert all_names(romeo) == [("active", "private"), ("default", "public"), ("list", "public"),
                                ("list", "private")]
    assert items(romeo, "public") == [
        {"type": "jid", "value": "tybalt@example.com", "action": "deny", "order": "1"},
        {"action": "allow", "order": "2"}]
    assert items(romeo, "private")[0] == {
        "type": "subscription", "value": "both", "action": "allow", "order": "10"}


def test_what_is_not_there_and_too_much(pair):
    """Examples 9, 10, 13, 19; 2.1: one thing at a time."""
    romeo, _ = pair
    put(romeo, "public", PUBLIC)
    put(romeo, "private", PRIVATE)
    none = "name='The Empty Set'"
    assert condition(ask(romeo, "get", "<list %s/>" % none)) == "item-not-found"
    for word in ("active", "default", "list"):
        assert condition(ask(romeo, "set", "<%s %s/>" % (word, none))) == "item-not-found"
    two = "<list name='public'/><list name='private'/>"
    assert condition(ask(romeo, "get", two)) == "bad-request"
    assert condition(ask(romeo, "set", two)) == "bad-request"
    assert condition(ask(romeo, "set")) == "bad-request"
    assert condition(ask(romeo, "set", "<list name='x'><item action='deny' order='1'/>"
                                       "<item action='allow' order='1'/></list>")) == "bad-request"
    assert [n for w, n in all_names(romeo) if w == "list"] == ["public", "private"]


def test_active_lists(pair):
    """Examples 11, 12, 14, 15: for this session, at once, and no longer."""
    romeo, juliet = pair
    put(romeo, "special", "<item action='deny' order='1'/>")
    change(romeo, "<active name='special'/>")
    juliet.message(romeo.jid, "1")
    assert condition(juliet.until(lambda e: name(e) == "message")) == "service-unavailable"
    change(romeo, "<active/>")
    juliet.message(romeo.jid, "2")
    assert text(romeo.until(lambda e: name(e) == "message"), "body") == "2"


def test_default_list_and_conflicts(account, connect):
    """Examples 16 to 18, 20 to 22, and 2.8: a list that another client goes by."""
    me = account()
    orchard, home = connect(me, "orchard"), connect(me, "home")
    use(orchard, "public", PUBLIC)
    put(orchard, "special", PRIVATE)
    for payload in ("<default name='special'/>", "<default/>", "<list name='public'/>"):
        assert condition(ask(orchard, "set", payload)) == "conflict"
    change(home, "<active name='special'/>")
    assert condition(ask(orchard, "set", "<list name='special'/>")) == "conflict"
    change(orchard, "<default/>")
    assert ("default", "public") not in all_names(orchard)
    change(orchard, "<list name='public'/>")
    assert all_names(orchard) == [("list", "special")]


def test_pushes(account, connect):
    """Examples 23 to 26: only the name goes to all clients."""
    me = account()
    clients = [connect(me, r) for r in ("orchard", "home")]
    put(clients[0], "public", PUBLIC)
    for c in clients:
        (p,) = [e for e in c.barrier() if name(e) == "iq" and e.get("type") == "set"]
        (q,) = children(p, "query", PRIVACY)
        assert [(name(x), x.get("name"), len(x)) for x in q] == [("list", "public", 0)]
        c.send("<iq type='result' id='%s'/>" % p.get("id"))
        c.ping()


# ---- 2.9 to 2.13: what lists stop -------------------------------------------------------------


def sent(a, b):
    """Which kinds of stanzas of a reach b: message, IQ, presence."""
    a.send("<message to='%s' type='chat'><body>x</body></message>" % b.jid)
    a.send("<iq to='%s' type='get' id='v'><query xmlns='jabber:iq:version'/></iq>" % b.jid)
    a.send("<presence to='%s'/>" % b.jid)
    a.settle(b.bare)
    return {name(e) for e in b.barrier() if e.get("from") == a.jid}


@pytest.mark.parametrize("kind, stopped", [
    ("message", {"message"}), ("iq", {"iq"}), ("presence-in", {"presence"}), ("presence-out", set()),
    (None, {"message", "iq", "presence"})])
@pytest.mark.parametrize("by", ["jid", "group", "subscription", None])
def test_each_kind_by_each_rule(account, connect, kind, stopped, by):
    """Examples 29 to 48."""
    romeo, tybalt = connect(account(), presence=""), connect(account(), presence="")
    if by == "group":
        romeo.iq("set", "<query xmlns='%s'><item jid='%s'><group>Enemies</group></item></query>" % (
            NS.ROSTER, tybalt.bare))
    value = {"jid": tybalt.bare, "group": "Enemies", "subscription": "none"}.get(by)
    use(romeo, "example", "<item %s action='deny' order='3'>%s</item>" % (
        "type='%s' value='%s'" % (by, value) if by else "", "<%s/>" % kind if kind else ""))
    romeo.barrier()
    assert sent(tybalt, romeo) == {"message", "iq", "presence"} - stopped


def test_outgoing_presence(account, connect):
    """2.11: the contact sees the user go, while the user still sees the contact."""
    a, b = connect(account()), connect(account())
    befriend(a, b)
    use(a, "hidden", "<item type='jid' value='%s' action='deny' order='13'><presence-out/></item>"
        % b.bare)
    got_a, got_b = settled(a, b)
    assert presences(got_b) == [(a.jid, "unavailable")] and presences(got_a) == []
    a.available("<show>dnd</show>", wait=False)
    b.available("<show>dnd</show>", wait=False)
    got_a, got_b = settled(a, b)
    assert (a.jid, None) not in presences(got_b) and (b.jid, None) in presences(got_a)
    b.message(a.jid, "I know that you are there")
    assert text(a.until(lambda e: name(e) == "message"), "body") == "I know that you are there"


def test_a_contact_who_changes_groups(account, connect):
    """2.2, rule 9."""
    romeo, tybalt = connect(account(), presence=""), connect(account(), presence="")
    item = "<query xmlns='%s'><item jid='%s'><group>%s</group></item></query>"
    use(romeo, "example", "<item type='group' value='Enemies' action='deny' order='4'/>")
    romeo.iq("set", item % (NS.ROSTER, tybalt.bare, "Enemies"))
    tybalt.message(romeo.jid, "1")
    assert condition(tybalt.until(lambda e: name(e) == "message")) == "service-unavailable"
    romeo.iq("set", item % (NS.ROSTER, tybalt.bare, "Friends"))
    tybalt.message(romeo.jid, "2")
    assert text(romeo.until(lambda e: name(e) == "message"), "body") == "2"


def test_a_message_to_all_reaches_whose_list_allows_it(account, connect):
    """2.2, rules 1 and 2: an active list is in force for its session alone."""
    me, juliet = account(), connect(account(), presence="")
    open_, closed = connect(me, "open", presence=""), connect(me, "closed", presence="")
    put(closed, "nobody", "<item action='deny' order='1'/>")
    change(closed, "<active name='nobody'/>")
    juliet.message(me.jid, "who is there?")
    assert text(open_.until(lambda e: name(e) == "message"), "body") == "who is there?"
    assert messages(settled(juliet, closed)[1]) == []


# ---- XEP-0191 5: both at once ------------------------------------------------------------------


def test_the_block_list_is_the_default_list(pair):
    """Implications 1 to 4."""
    a, _ = pair
    block(a, "romeo@montague.net")
    assert all_names(a) == [("default", "blocking"), ("list", "blocking")]
    use_items = PUBLIC + "<item type='jid' value='iago@x.lit' action='deny' order='3'><iq/></item>"
    a.barrier()
    put(a, "blocking", use_items)
    got = a.barrier()
    assert pushes(got, "block") == [["tybalt@example.com"]]
    assert pushes(got, "unblock") == [["romeo@montague.net"]]
    assert blocked(a) == ["tybalt@example.com"]
    block(a, "iago@x.lit")
    assert [i.get("value") for i in items(a, "blocking")] == [
        "iago@x.lit", "tybalt@example.com", None, "iago@x.lit"]
    unblock(a)
    assert blocked(a) == [] and len(items(a, "blocking")) == 2


def test_lists_stay_in_force_over_an_upgrade(server, pair):
    romeo, juliet = pair
    use(romeo, "public", PUBLIC)
    put(romeo, "special", "<item action='deny' order='1'/>")
    change(romeo, "<active name='special'/>")
    server.ctl("upgrade")
    juliet.message(romeo.jid, "1")
    assert condition(juliet.until(lambda e: name(e) == "message")) == "service-unavailable"
    assert all_names(romeo)[:2] == [("active", "special"), ("default", "public")]


@pytest.mark.parametrize("kind, answer", [("active", "item-not-found"), ("default", "forbidden")])
def test_the_server_does_not_reveal_an_invisible_client(pair, kind, answer):
    romeo, juliet = pair
    befriend(romeo, juliet)
    put(romeo, "invisible", "<item action='deny' order='1'><presence-out/></item>")
    change(romeo, "<%s name='invisible'/>" % kind)
    listed = juliet.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>", to=romeo.bare)
    assert romeo.jid not in [i.get("jid") for i in listed[0]]
    assert condition(juliet.iq("get", "<query xmlns='jabber:iq:last'/>", to=romeo.bare)) == answer

"""XEP-0049: private XML storage."""

import pytest

import mk
from mk import child, name, text, to_str

PRIVATE = "jabber:iq:private"


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {"private": {"max_elements": 3}}}}}).start()
    yield s
    s.close()


def ask(c, type_, content, **kw):
    return c.iq(type_, "<query xmlns='%s'>%s</query>" % (PRIVATE, content), **kw)


def condition(a):
    assert a.get("type") == "error", to_str(a)
    return name(child(a, "error")[0])


HAMLET = "<exodus xmlns='exodus:prefs'><defaultnick>Hamlet</defaultnick></exodus>"


def test_store_and_retrieve(s, connect):
    """Examples 1 and 2; another client of the user sees it, too."""
    account = s.account()
    c = connect(account, server=s)
    a = ask(c, "set", HAMLET)
    assert a.get("type") == "result" and len(a) == 0
    a = ask(connect(account, server=s), "get", "<exodus xmlns='exodus:prefs'/>")
    assert text(child(child(a, "query", PRIVATE), "exodus", "exodus:prefs"), "defaultnick") == "Hamlet"


def test_what_was_never_stored_is_empty(s, connect):
    a = ask(connect(s.account(), server=s), "get", "<exodus xmlns='exodus:prefs'/>")
    assert len(child(a, "query", PRIVATE)[0]) == 0


def test_somebody_elses_data(s, connect):
    """Example 3: the same for an account that does not exist."""
    c, other = connect(s.account(), server=s), s.account()
    for to in other.jid, "nobody@" + s.domain:
        assert condition(ask(c, "set", HAMLET, to=to)) == "forbidden"
        assert condition(ask(c, "get", "<exodus xmlns='exodus:prefs'/>", to=to)) == "forbidden"


@pytest.mark.parametrize("type_,content,error", [
    ("get", "", "bad-request"), ("set", "", "not-acceptable"),
    ("set", "<x/>", "not-acceptable"),
    ("get", "<a xmlns='a:1'/><b xmlns='b:1'/>", "not-acceptable")])
def test_bad_requests(s, connect, type_, content, error):
    """2.2 and example 4."""
    assert condition(ask(connect(s.account(), server=s), type_, content)) == error


def test_several_at_once_and_no_more_than_allowed(s, connect):
    """2.2: a set may have several elements."""
    c = connect(s.account(), server=s)
    assert ask(c, "set", "<a xmlns='a:1'/><b xmlns='a:1'/>").get("type") == "result"
    assert condition(ask(c, "set", "<c xmlns='a:1'/><d xmlns='a:1'/>")) == "resource-constraint"
    assert ask(c, "set", "<a xmlns='a:1'>again</a>").get("type") == "result"
    assert ask(c, "get", "<a xmlns='a:1'/>")[0][0].text == "again"


def test_commands(s):
    account = s.account()
    s.ctl("private", "set", account.jid, HAMLET)
    assert "Hamlet" in s.ctl("private", "get", account.jid, "exodus", "exodus:prefs").stdout
    assert "no such element" in s.ctl("private", "get", account.jid, "x", "y", check=False).stderr
    assert "no XML element" in s.ctl("private", "set", account.jid, "<x", check=False).stderr


def test_nothing_is_left_of_an_account(s, connect):
    account = s.account()
    assert ask(connect(account, server=s), "set", HAMLET).get("type") == "result"
    assert "private" in [r["table"] for r in s.ctl_json("storage", "export", account.jid)]
    s.ctl("account", "unregister", account.jid)
    assert s.ctl_json("storage", "export", account.jid) == []


def test_support(s, connect):
    assert PRIVATE in connect(s.account(), server=s).disco()

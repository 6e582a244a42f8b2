"""XEP-0401 0.6.0, XEP-0379 0.3.3, XEP-0445 0.2.0: invitations to an account and to contacts."""

import re
import time

import pytest

import mk
from mk import child, children, name, settled, text, to_str
from mk.blocking import condition
from mk.http import Http

COMMANDS = "http://jabber.org/protocol/commands"
ITEMS = "http://jabber.org/protocol/disco#items"
FORM = "jabber:x:data"
PARS = "urn:xmpp:pars:0"
REGISTER = "jabber:iq:register"
INVITE, CREATE = "urn:xmpp:invite#invite", "urn:xmpp:invite#create-account"


@pytest.fixture
def house(make_server):
    """house(accounts=True, ...): a server with such settings of the plugin."""
    def make(start=True, **settings):
        return make_server({"host_types": {"people": {"plugins": {
            "invite": settings, "register": {"per_address": 1}, "adhoc": {}}}}}, start=start)
    return make


# ---- commands --------------------------------------------------------------------------------


def command(c, node, fields=None, session=None):
    """The answer to a step of a command."""
    form = "" if fields is None else "<x xmlns='%s' type='submit'>%s</x>" % (FORM, "".join(
        "<field var='%s'><value>%s</value></field>" % f for f in fields.items()))
    a = c.iq("set", "<command xmlns='%s' node='%s'%s>%s</command>" % (
        COMMANDS, node, " sessionid='%s'" % session if session else "", form), to=c.server.domain)
    return child(a, "command", COMMANDS) if a.get("type") == "result" else a


def fields_of(answer):
    assert answer.get("status") == "completed", to_str(answer)
    return {f.get("var"): text(f, "value") for f in children(child(answer, "x", FORM), "field")}


def submit(c, **fields):
    first = command(c, CREATE)
    assert first.get("status") == "executing"
    assert [f.get("var") for f in children(child(first, "x", FORM), "field")][-2:] == [
        "username", "roster-subscription"]
    return command(c, CREATE, {k.replace("_", "-"): v for k, v in fields.items()},
                   first.get("sessionid"))


def token_of(uri):
    return re.search(r"preauth=([a-z0-9]+)", uri).group(1)


def test_who_sees_the_commands(house, connect):
    """0401 3: all users see the first, operators also the second."""
    s = house(operators=["boss@meerkat.test"])
    romeo, boss = connect(s.account(), server=s), connect(s.account("boss"), server=s)
    for c, nodes in ((romeo, {INVITE}), (boss, {INVITE, CREATE})):
        a = c.iq("get", "<query xmlns='%s' node='%s'/>" % (ITEMS, COMMANDS), to=s.domain)
        assert {i.get("node") for i in a[0]} & {INVITE, CREATE} == nodes
    assert command(romeo, CREATE).get("type") == "error"


@pytest.mark.parametrize("accounts", [False, True])
def test_a_users_invitation(house, connect, accounts):
    """0401 5.1: the link says whether an account can be made with it."""
    s = house(accounts=accounts, page="https://@HOST@/invite/")
    romeo = connect(s.account(), server=s)
    f = fields_of(command(romeo, INVITE))
    assert f["FORM_TYPE"] == "urn:xmpp:invite#invitation"
    assert re.fullmatch(r"xmpp:%s\?roster;preauth=[a-z0-9]{26}%s" % (
        re.escape(romeo.bare), ";ibr=y" if accounts else ""), f["uri"])
    assert f["landing-url"] == "https://%s/invite/%s" % (s.domain, token_of(f["uri"]))
    assert f["expire"].endswith("Z")


def test_too_many_invitations(house, connect):
    s = house(per_user=1)
    romeo = connect(s.account(), server=s)
    fields_of(command(romeo, INVITE))
    assert condition(command(romeo, INVITE)) == "resource-constraint"


def test_an_operators_invitation(house, connect):
    """0401 5.4: with a username, and without."""
    s = house(operators=["boss@meerkat.test"])
    boss = connect(s.account("boss"), server=s)
    assert re.fullmatch(r"xmpp:juliet@meerkat\.test\?register;preauth=[a-z0-9]+",
                        fields_of(submit(boss, username="Juliet"))["uri"])
    assert re.fullmatch(r"xmpp:meerkat\.test\?register;preauth=[a-z0-9]+",
                        fields_of(submit(boss))["uri"])
    assert condition(submit(boss, username="juliet")) == "conflict"
    assert condition(submit(boss, username="boss")) == "conflict"
    assert condition(submit(boss, username="a@b")) == "bad-request"


# ---- 0445: accounts ----------------------------------------------------------------------------


def show(c, token):
    c.send("<iq type='set' to='%s' id='pa1'><preauth xmlns='%s' token='%s'/></iq>" % (
        c.server.domain, PARS, token))
    a = c.answer("pa1")
    assert a.get("from") == c.server.domain
    return a.get("type") if a.get("type") == "result" else condition(a)


def register(c, user, password="correct horse"):
    a = c.iq("set", "<query xmlns='%s'><username>%s</username><password>%s</password></query>" % (
        REGISTER, user, password))
    return a.get("type") if a.get("type") == "result" else condition(a)


@pytest.fixture
def guest(connect):
    """guest(server): a client that has not logged in."""
    return lambda s: connect(server=s).start()


def test_an_account_by_invitation(house, connect, guest):
    """0445 3, 4; 0401 5.5: the inviter hears of the new contact by a push."""
    s = house(accounts=True)
    romeo = connect(s.account(), server=s, presence="")
    romeo.roster()
    token = token_of(fields_of(command(romeo, INVITE))["uri"])
    c = guest(s)
    assert child(c.features, "register", "urn:xmpp:ibr-token:0") is not None
    assert child(c.features, "register", "http://jabber.org/features/iq-register") is not None
    assert register(c, "juliet") == "not-allowed"
    assert show(c, "nonsense") == "item-not-found"
    assert show(c, token) == "result"
    # It is used when the account is there.
    assert register(c, "juliet", "short") == "not-acceptable"
    assert register(c, "juliet") == "result"
    push = romeo.until(lambda e: child(e, "query", "jabber:iq:roster") is not None)
    (item,) = child(push, "query")
    assert (item.get("jid"), item.get("subscription")) == ("juliet@" + s.domain, "both")
    juliet = connect(mk.Account("juliet", s.domain, "correct horse"), server=s)
    assert juliet.roster()[romeo.bare].get("subscription") == "both"
    juliet.available(wait=False)
    juliet.until(lambda e: name(e) == "presence" and e.get("from") == romeo.jid)
    assert show(guest(s), token) == "item-not-found"


def test_a_name_that_is_kept(house, guest):
    """0401 6.2: nobody else gets it, and its owner gets no other."""
    s = house()
    one = s.ctl_json("invite", "create", s.domain, "--username", "juliet")[0]
    other = s.ctl_json("invite", "create", s.domain, "--uses", 2)[0]
    assert one["uri"] == "xmpp:juliet@%s?register;preauth=%s" % (s.domain, one["token"])
    a, b = guest(s), guest(s)
    assert show(a, other["token"]) == show(b, one["token"]) == "result"
    assert register(a, "juliet") == "conflict"
    assert register(b, "rosaline") == "not-allowed"
    assert register(b, "juliet") == "result"
    assert register(a, "rosaline") == "result"
    (left,) = s.ctl_json("invite", "list", s.domain)
    assert (left["token"], left["uses"]) == (other["token"], 1)


def test_the_end_of_an_invitation(house, guest):
    """0445 4: only the moment at which it is shown counts."""
    s = house(keep="4s")
    c = guest(s)
    token = s.ctl_json("invite", "create", s.domain)[0]["token"]
    assert show(c, token) == "result"
    while show(guest(s), token) == "result":
        time.sleep(0.2)
    assert register(c, "juliet") == "result"


def test_for_operators(house, guest):
    s = house()
    juliet = s.account()
    rows = s.ctl_json("invite", "create", s.domain, "--inviter", juliet.jid, "--days", 0)
    assert rows[0]["inviter"] == juliet.jid and rows[0]["expires"] == ""
    for words in (("--username", "a@b"), ("--username", juliet.user), ("--uses", 0),
                  ("--inviter", "nobody@" + s.domain)):
        assert s.ctl("invite", "create", s.domain, *words, check=False).returncode != 0
    s.ctl("invite", "revoke", s.domain, rows[0]["token"])
    assert s.ctl("invite", "revoke", s.domain, rows[0]["token"], check=False).returncode != 0
    assert show(guest(s), rows[0]["token"]) == "item-not-found"


# ---- 0379: contacts ------------------------------------------------------------------------------


def ask(c, bare, token):
    c.send("<presence to='%s' type='subscribe'><preauth xmlns='%s' token='%s'/></presence>" % (
        bare, PARS, token))


def test_a_request_with_a_token(house, connect):
    """3.4 to 3.6: approved for the user, who asks for the other direction; once."""
    s = house()
    romeo = connect(s.account(), server=s, presence="")
    juliet, nurse = (connect(s.account(domain=s.other), server=s, domain=s.other, presence="")
                     for _ in range(2))
    romeo.roster()
    juliet.roster()
    token = token_of(fields_of(command(romeo, INVITE))["uri"])
    ask(juliet, romeo.bare, token)
    got = [juliet.until(lambda e: name(e) == "presence" and e.get("type") is not None).get("type")
           for _ in range(2)]
    assert got == ["subscribed", "subscribe"]
    juliet.send("<presence to='%s' type='subscribed'/>" % romeo.bare)
    romeo.until(lambda e: name(e) == "presence" and e.get("from") == juliet.jid)
    assert romeo.roster()[juliet.bare].get("subscription") == "both"
    # Others, and those who come later, ask as usual: the token may be of another client.
    ask(nurse, romeo.bare, token)
    request = romeo.until(lambda e: e.get("type") == "subscribe")
    assert request.get("from") == nurse.bare and child(request, "preauth", PARS).get("token") == token
    assert [e for e in settled(romeo, nurse)[1] if e.get("type") == "subscribed"] == []


# ---- the page ------------------------------------------------------------------------------------


def get(port, path, host):
    with Http(port) as h:
        h.send("GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: X (Android 14)\r\n\r\n" % (path, host))
        return h.answer()


def test_the_page(house, connect):
    """0379 3.3, 0401 5.2: who invites, the link, and an app to get."""
    s = house(start=False)
    port = s.add_http()
    s.start()
    romeo = connect(s.account(), server=s)
    uri = fields_of(command(romeo, INVITE))["uri"]
    a = get(port, "/invite/" + token_of(uri), s.domain)
    page = a.body.decode()
    assert a.status == 200 and a["cache-control"] == "no-store"
    assert romeo.bare in page and "Conversations" in page and "<script" not in page
    assert 'href="%s"' % uri in page
    assert get(port, "/invite/%s/%s" % (s.domain, token_of(uri)), "chat.example.org").body == a.body
    assert get(port, "/invite/%s/%s" % (s.other, token_of(uri)), s.domain).status == 404
    for path, host in (("/invite/x", s.domain), ("/invite/" + token_of(uri), s.other)):
        assert get(port, path, host).status == 404

"""meerkatctl roster, message and offline: what operators do for users."""

import pytest

import mk
from mk import child, name

ROSTER = "{jabber:iq:roster}"
CLIENT = "{jabber:client}"


def fails(s, *words):
    p = s.ctl(*words, check=False)
    assert p.returncode == 1, (words, p.stdout, p.stderr)
    return p.stderr


def push(client):
    """The next roster push: the item's attributes and groups."""
    e = client.until(lambda e: child(e, "query", "jabber:iq:roster") is not None,
                     keeps=lambda e: name(e) == "presence")
    item = e.find(f"{ROSTER}query/{ROSTER}item")
    return dict(item.attrib), [g.text for g in item]


def presence(client, who, type_=None):
    return client.until(lambda e: name(e) == "presence" and e.get("type") == type_ and
                        e.get("from", "").startswith(who.jid))


@pytest.fixture
def pair(server, connect):
    """Two users with a client each, which have asked for their rosters."""
    people = server.account(), server.account()
    clients = [connect(p, presence="") for p in people]
    for c in clients:
        c.roster()
    return (*people, *clients)


# ---- roster ------------------------------------------------------------------------


def test_both_see_each_other_at_once(server, pair):
    alice, bob, a, b = pair
    server.ctl("roster", "add", alice.jid, bob.jid, "Bob", "--groups", "Work,Friends,Work",
               "--subscription", "both")
    assert push(a) == ({"jid": bob.jid, "name": "Bob", "subscription": "both"},
                       ["Work", "Friends"])
    assert push(b) == ({"jid": alice.jid, "subscription": "both"}, [])
    presence(a, bob)
    presence(b, alice)
    assert server.ctl_json("roster", "list", alice.jid) == [
        {"contact": bob.jid, "subscription": "both", "waits_for": None, "name": "Bob",
         "groups": "Work,Friends"}]
    server.ctl("roster", "subscription", alice.jid, bob.jid, "to")
    assert push(a)[0]["subscription"] == "to"
    assert push(b)[0]["subscription"] == "from"
    presence(b, alice, "unavailable")
    a.send("<presence><status>still here</status></presence>")
    mk.fence(a, b)
    server.ctl("roster", "remove", alice.jid, bob.jid)
    assert push(a)[0]["subscription"] == "remove"
    presence(a, bob, "unavailable")
    assert server.ctl("roster", "list", alice.jid).stdout == ""
    assert fails(server, "roster", "remove", alice.jid, bob.jid).endswith(
        f"{bob.jid} is not a contact of {alice.jid}\n")


def test_an_entry_without_a_subscription_and_a_change_of_its_name(server, pair):
    alice, bob, a, b = pair
    server.ctl("roster", "add", alice.jid, bob.jid)
    assert push(a) == ({"jid": bob.jid, "subscription": "none"}, [])
    server.ctl("roster", "add", alice.jid, bob.jid, "--name", "Robert", "--groups", "G")
    assert push(a) == ({"jid": bob.jid, "name": "Robert", "subscription": "none"}, ["G"])
    server.ctl("roster", "subscription", alice.jid, bob.jid, "both")
    assert push(a) == ({"jid": bob.jid, "name": "Robert", "subscription": "both"}, ["G"])


def test_what_a_roster_command_refuses(server):
    alice = server.account()
    nobody = "nobody@" + server.domain
    assert "no such account" in fails(server, "roster", "list", nobody)
    assert "expected user@domain" in fails(server, "roster", "list", alice.jid + "/x")
    assert "their own contact" in fails(server, "roster", "add", alice.jid, alice.jid)
    assert "none, to, from, both" in fails(server, "roster", "subscription", alice.jid, nobody, "all")
    assert "bytes at most" in fails(server, "roster", "add", alice.jid, nobody, "x" * 1024)


# ---- message -----------------------------------------------------------------------


def test_a_message(server, connect):
    alice, bob = server.account(), server.account()
    a = connect(alice, presence="")
    server.ctl("message", "send", alice.jid, "the server restarts at 3 <o'clock>", "--subject", "News")
    m = a.until(lambda e: name(e) == "message")
    assert (m.get("from"), m.get("type")) == (server.domain, "chat")
    assert m.findtext(CLIENT + "body") == "the server restarts at 3 <o'clock>"
    assert m.findtext(CLIENT + "subject") == "News"
    server.ctl("message", "send", a.jid, "hi", "--from", bob.jid, "--type", "headline")
    m = a.until(lambda e: name(e) == "message")
    assert (m.get("from"), m.get("type"), m.get("to")) == (bob.jid, "headline", a.jid)
    assert "no such account" in fails(server, "message", "send", "nobody@" + server.domain, "hi")
    assert "is not a valid type" in fails(server, "message", "send", alice.jid, "hi", "--type", "loud")
    refusal = fails(server, "message", "send", alice.jid, "hi", "--from", "elsewhere.example")
    assert "must have a domain of this server" in refusal


# ---- offline -----------------------------------------------------------------------


@pytest.mark.parametrize("plugins", [{}, {"mam": {}}], ids=["", "mam"])
def test_messages_that_wait_are_counted_and_purged(make_server, connect, plugins):
    """With an archive they wait there, and stay in it."""
    s = make_server({"host_types": {"people": {"plugins": plugins}}})
    alice, bob = s.account(), connect(s.account(), server=s)

    def leave(n):
        for _ in range(n):
            bob.message(alice.jid, "x")
        bob.settle(alice.jid)

    def fetched():
        with connect(alice, server=s, presence="") as a:
            return sum(name(e) == "message" for e in a.barrier() + a.barrier())

    def waiting():
        return s.ctl_json("offline", "count", alice.jid)[0]["messages"]
    assert waiting() == 0
    leave(3)
    assert (waiting(), fetched(), waiting()) == (3, 3, 0)
    leave(2)
    assert waiting() == 2
    assert s.ctl_json("offline", "purge", alice.jid) == [{"removed": 2, "more": False}]
    assert waiting() == 0
    leave(1)
    assert (waiting(), fetched()) == (1, 1)
    if plugins:
        assert s.ctl_json("mam", "info", alice.jid)[0]["messages"] == 6
    assert "no such account" in fails(s, "offline", "purge", "nobody@" + s.domain)

"""The plugin groups, and default bookmarks."""

import itertools
import re
import time

import pytest

import mk
from mk import NS, child, database, name
from mk.api import Api, basic
from mk.backends import metric
from mk.muc import Room
from mk.nodes import Nodes
from mk.pubsub import Node, ok
from mk.server import DOMAIN

BOOKMARKS = "urn:xmpp:bookmarks:1"
numbers = itertools.count()


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "groups": {"max_members": 3, "max_rooms": 1}, "http-api": {"accounts": True},
        "admin": {"domain_administrators": ["anna@" + DOMAIN]}}}}})
    server.http = server.add_http()
    yield server.start()
    server.close()


class Group:
    def __init__(self, server, *members, domain=DOMAIN, **settings):
        self.server, self.name = server, "g%d" % next(numbers)
        self.args = {"domain": domain, "group": self.name}
        self.do("create", **settings)
        for jid in members:
            self.do("add", jid=jid)

    def do(self, verb, **args):
        return self.server.command("group " + verb, **self.args, **args).get("rows", [])

    def error(self, verb, **args):
        return self.server.request("group " + verb, **{**self.args, **args})["error"]

    def addresses(self):
        return [row["jid"] for row in self.do("show")]


def online(connect, s, account=None):
    c = connect(account or s.account(), server=s, presence="")
    c.roster()
    return c


def sees(c, other, does=True):
    """Waits for the roster push and the presence, in any order. Returns the push's query."""
    push = c.until(lambda e: e.get("type") == "set" and child(e, "query", NS.ROSTER) is not None and (
        e[0][0].get("jid"), e[0][0].get("subscription")) == (other.bare, "both" if does else "remove"),
        keeps=lambda e: True)
    c.until(lambda e: (name(e), e.get("from"), e.get("type")) == (
        "presence", other.jid, None if does else "unavailable"))
    return push[0]


def eventually(check):
    deadline = time.monotonic() + 30
    while not check():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def private_room(s):
    room = Room("r%d@conference.%s" % (next(numbers), DOMAIN))
    s.command("muc create", room=room.jid, owner="owner@" + DOMAIN, fields="membersonly=1", force=True)
    return room


def affiliation(s, room, jid):
    return {r["jid"]: r["affiliation"] for r in s.command("muc affiliation", room=room.jid)["rows"]}.get(jid)


def bookmarks(c):
    """{room: autojoin}, on which new and old clients agree."""
    new = {e.get("id"): e[0].get("autojoin") in ("1", "true")
           for e in Node(c.bare, BOOKMARKS).items(c).findall(".//{*}item")}
    old = c.iq("get", "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>")
    assert {e.get("jid") for e in old[0][0]} == set(new)
    return new


# ---- contacts ---------------------------------------------------------------------------------

def test_members_see_each_other_while_they_share_a_group(s, connect):
    a, b, outsider = (online(connect, s) for _ in range(3))
    first = Group(s, a.bare, b.bare, title="R&D <ü>")
    assert mk.text(sees(a, b)[0], "group") == mk.text(sees(b, a)[0], "group") == "R&D <ü>"
    second = Group(s, a.bare, b.bare)
    (item,) = a.iq("get", "<query xmlns='%s'/>" % NS.ROSTER)[0]
    assert {g.text for g in item} == {"R&D <ü>", second.name} and outsider.roster() == {}
    first.do("delete")
    assert s.ctl_json("group", "list", DOMAIN, "--member", a.bare) == [
        {"group": second.name, "title": second.name, "everybody": False, "members": 2, "rooms": 0,
         "left_out": 0}]
    second.do("remove", jid=b.bare)
    sees(a, b, False)
    sees(b, a, False)


def test_a_new_title(s, connect):
    a, b = s.account(), s.account()
    group = Group(s, a.jid, b.jid, title="Old")
    assert "control" in group.error("retitle", title="a\nb")
    assert "no group" in group.error("retitle", group="x", title="New")
    c = online(connect, s, b)
    for title in "Interim", "New":
        group.do("retitle", title=title)
        item = c.until(lambda e: e.get("type") == "set" and child(e, "query", NS.ROSTER) is not None)[0][0]
        assert (item.get("jid"), item.get("subscription"), mk.text(item, "group")) == (a.jid, "both", title)
    assert mk.text(connect(a, server=s).roster()[b.jid], "group") == "New"
    assert group.addresses() == sorted([a.jid, b.jid])


def test_members_share_the_pushes_of_a_new_title_only_where_their_items_agree(make_server, connect):
    s = make_server({"server": {"workers": 1}, "host_types": {"people": {"plugins": {"groups": {}}}}})
    accounts = [s.account() for _ in range(6)]
    group = Group(s, *(account.jid for account in accounts), title="Old")
    Group(s, accounts[0].jid, accounts[1].jid, title="Chess")
    silent = connect(accounts[0], server=s, presence="")
    clients = [online(connect, s, account) for account in accounts]
    ok(clients[2].iq("set", "<query xmlns='%s'><item jid='%s' name='Dad'/></query>" % (
        NS.ROSTER, accounts[0].jid)))
    ids = set()
    for title in "New", "Old":
        group.do("retitle", title=title)
        for c in clients:
            pushed = {}
            while len(pushed) < 5:
                push = c.until(lambda e: e.get("type") == "set" and title in [g.text for g in e[0][0]])
                assert push.get("to") == c.jid and push.get("from") in (None, c.bare)
                pushed[push[0][0].get("jid")] = push[0][0]
                ids.add(push.get("id"))
            for jid, item in c.roster().items():
                assert pushed[jid].attrib == item.attrib
                assert sorted(g.text for g in pushed[jid]) == sorted(g.text for g in item)
    assert len(ids) < 2 * 6 * 5
    silent.send("<message to='%s'><body>end</body></message>" % silent.jid)
    assert silent.until(lambda e: e.get("type") == "set" or mk.text(e, "body")).get("type") != "set"


def test_a_member_names_a_contact_for_herself(s, connect):
    def change(attributes, groups=""):
        return a.iq("set", "<query xmlns='%s'><item jid='%s' %s>%s</item></query>" % (
            NS.ROSTER, b.bare, attributes, groups))

    def shown(item):
        return item.get("name"), item.get("subscription"), {g.text for g in item}

    def pushed():
        return shown(laptop.until(lambda e: child(e, "query", NS.ROSTER) is not None)[0][0])
    accounts = [s.account() for _ in range(3)]
    group = Group(s, *(account.jid for account in accounts), title="Family")
    a, b, c, laptop = (online(connect, s, account) for account in (*accounts, accounts[0]))
    ok(change("name='Dad'", "<group>Family</group><group>Chess</group>"))
    assert pushed() == shown(a.roster()[b.bare]) == ("Dad", "both", {"Family", "Chess"})
    assert shown(c.roster()[b.bare]) == (None, "both", {"Family"})
    a.send("<presence><status>still visible</status></presence>")
    b.until(lambda e: mk.text(e, "status") == "still visible")
    assert change("subscription='remove'").find(".//{*}not-allowed") is not None
    group.do("remove", jid=b.bare)
    assert pushed() == ("Dad", "none", {"Chess"})
    b.until(lambda e: (e.get("from"), e.get("type")) == (a.jid, "unavailable"))
    ok(change("subscription='remove'"))


def test_a_cached_roster_is_never_taken_for_current(s, connect):
    def fetch(version):
        return child(a.iq("get", "<query xmlns='%s' ver='%s'/>" % (NS.ROSTER, version)), "query")
    a, b = online(connect, s), online(connect, s)
    before = fetch("").get("ver")
    group = Group(s, b.bare)
    assert fetch(before) is None
    group.do("add", jid=a.bare)
    pushed = sees(a, b).get("ver")
    assert len(fetch(before)) == 1 and fetch(before).get("ver") == pushed
    group.do("delete")
    assert len(fetch(pushed)) == 0


def test_a_block_holds_within_a_group(s, connect):
    a, b, c = (online(connect, s) for _ in range(3))
    ok(a.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % b.bare))
    Group(s, a.bare, b.bare, c.bare)
    sees(c, a)
    assert [e for e in mk.settled(a, b)[1] if e.get("from") == a.jid and e.get("type") is None] == []


def test_the_next_owner_of_a_name_inherits_nothing(s, connect):
    a, b = s.account(), s.account()
    for user, contact in (a, b), (b, a):
        s.ctl("roster", "add", user.jid, contact.jid, "--subscription", "both")
    group = Group(s, a.jid, b.jid)
    s.command("account unregister", jid=b.jid)
    assert connect(s.account(b.user), server=s).roster() == {} and group.addresses() == [a.jid]
    c = connect(a, server=s)
    eventually(lambda: all(item.get("subscription") == "none" for item in c.roster().values()))


def test_everybody_and_the_removal_of_a_domain(s):
    s.ctl("domain", "add", "club.test", "people")
    old = s.account(domain="club.test")
    group = Group(s, domain="club.test", everybody=True)
    new = [s.account(domain="club.test").jid for _ in range(3)]
    assert group.addresses() == [old.jid, *new[:2]]
    s.wait_log("could not join the group of everybody")
    assert "all accounts" in group.error("remove", jid=old.jid)
    assert "max_members" in group.error("create", group="more", everybody=True)
    s.ctl("domain", "remove", "club.test")
    s.ctl("domain", "add", "club.test", "people")
    eventually(lambda: s.ctl_json("group", "list", "club.test") == [])


def test_bad_input(s):
    group = Group(s, private_room(s).jid, *(s.account().jid for _ in range(3)))
    before = group.addresses()
    for words, verb, args in (
            ("exists", "create", {}), ("no '/'", "create", {"group": "a/b"}),
            ("control", "create", {"group": "x", "title": "a\nb"}), ("200", "create", {"group": "x" * 201}),
            ("not served", "create", {"domain": "nowhere.test"}), ("no group", "show", {"group": "x"}),
            ("nobody@", "add", {"jid": "nobody@" + DOMAIN}), ("not in", "remove", {"jid": "x@" + DOMAIN}),
            ("neither", "add", {"jid": s.account(domain=s.other).jid}),
            ("max_members", "add", {"jid": s.account().jid}),
            ("max_rooms", "add", {"jid": private_room(s).jid})):
        assert words in group.error(verb, **args)
    assert group.addresses() == before
    assert "persistent" in Group(s).error("add", jid="missing@conference." + DOMAIN)


def test_a_domain_administrator_does_not_enrol_the_servers(s):
    anna, boss = s.account("anna"), s.account()
    s.command("admin grant", jid=boss.jid)
    path = "/api/v1/domains/%s/groups/%s/members/" % (DOMAIN, Group(s).name)
    with Api(s.http, basic(anna.jid, anna.password)) as api:
        assert api("PUT", path + anna.jid, {})[0] < 300 and api("PUT", path + boss.jid, {})[0] == 403


# ---- rooms ------------------------------------------------------------------------------------

def test_rooms_come_and_go_with_the_group(s, connect):
    room, a, b = private_room(s), online(connect, s), online(connect, s)
    first, second = Group(s, a.bare, room.jid, b.bare), Group(s, room.jid, b.bare)
    assert bookmarks(a) == bookmarks(b) == {room.jid: True}
    room.join(a, "a")
    first.do("delete")
    a.until(lambda e: e.get("from") == room.at("a") and e.get("type") == "unavailable")
    assert (bookmarks(a), affiliation(s, room, a.bare)) == ({}, None)
    assert (bookmarks(b), affiliation(s, room, b.bare)) == ({room.jid: True}, "member")
    s.command("muc destroy", room=room.jid)
    eventually(lambda: Node(b.bare, BOOKMARKS).items(b).find(".//{*}item") is None)
    assert second.addresses() == [b.bare]


@pytest.mark.parametrize("settings,expected", [({}, "member"), ({"admin_as_owner": True}, "owner")])
def test_an_administrator_gets_only_a_room_without_an_owner(make_server, settings, expected):
    s = make_server({"host_types": {"people": {"plugins": {"groups": settings}}}})
    owned, ownerless = private_room(s), Room("ownerless@conference." + DOMAIN)
    user, admin = s.account(), s.account()
    s.command("muc create", room=ownerless.jid, owner=ownerless.jid)
    s.command("admin grant", jid=admin.jid)
    Group(s, owned.jid, ownerless.jid, user.jid, admin.jid)
    assert affiliation(s, owned, admin.jid) == affiliation(s, ownerless, user.jid) == "member"
    assert affiliation(s, ownerless, admin.jid) == expected


def test_a_lost_membership_comes_back(s, connect):
    """Some apps end their registration with a room to turn off its notifications."""
    room, a = private_room(s), online(connect, s)
    group = Group(s, a.bare, room.jid)
    for repair in lambda: group.do("add", jid=a.bare), lambda: online(connect, s, a.account):
        ok(a.iq("set", "<query xmlns='jabber:iq:register'><remove/></query>", to=room.jid))
        assert affiliation(s, room, a.bare) is None
        repair()
        assert affiliation(s, room, a.bare) == "member"


def test_a_member_learns_which_of_her_groups_gives_a_room(s, connect):
    room, other, a, b, stranger = private_room(s), private_room(s), *(online(connect, s) for _ in range(3))
    Group(s, a.bare, b.bare, room.jid, title="Family")

    def ask(c, room, jid):
        return c.iq("get", f"<membership xmlns='urn:meerkat:groups' room='{room}' jid='{jid}'/>")
    assert [ok(ask(c, r.jid, of.bare))[0].get("group") for c, r, of in (
        (a, room, a), (a, room, b), (a, other, a), (a, room, stranger), (stranger, room, a))
    ] == ["Family", "Family", None, None, None]
    assert child(child(ask(a, room.jid, "@"), "error"), "bad-request", NS.STANZAS) is not None


def test_a_bookmark_has_the_name_and_the_password(s, connect):
    room, a = private_room(s), online(connect, s)
    s.command("muc config", room=room.jid, fields="roomname=R&D\npasswordprotectedroom=1\nroomsecret=<open>")
    Group(s, a.bare, room.jid)
    old = a.iq("get", "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>")
    for answer in Node(a.bare, BOOKMARKS).items(a), old:
        conference = answer.find(".//{*}conference")
        assert (conference.get("name"), conference.findtext("{*}password")) == ("R&D", "<open>")


def test_bookmarks_follow_their_room(s, connect):
    """A name that the user has chosen stays, and so does her deletion of the bookmark."""
    def described(c):
        old = c.iq("get", "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>")
        return [(e.get("name"), e.findtext("{*}password"))
                for answer in (Node(c.bare, BOOKMARKS).items(c), old)
                for e in answer.findall(".//{*}conference")]
    room, (deleter, a, namer) = private_room(s), (online(connect, s) for _ in range(3))
    Group(s, deleter.bare, a.bare, namer.bare, room.jid)
    ok(Node(namer.bare, BOOKMARKS).publish(namer, room.jid,
                                           "<conference xmlns='%s' name='Mine'/>" % BOOKMARKS))
    ok(Node(deleter.bare, BOOKMARKS).retract(deleter, room.jid))
    for word in "first", "second":
        s.command("muc config", room=room.jid,
                  fields="roomname=%s\npasswordprotectedroom=1\nroomsecret=%s" % (word, word))
        eventually(lambda: described(a) + described(namer) == [(word, word)] * 2 + [("Mine", word)] * 2)
    s.command("muc config", room=room.jid, fields="passwordprotectedroom=0")
    eventually(lambda: described(a) == [("second", None)] * 2)
    assert described(deleter) == []


def test_the_inviter_is_not_the_room_itself(s, connect):
    """Gajim 1.7 fails on such an invitation."""
    room, a = private_room(s), online(connect, s)
    Group(s, a.bare, room.jid)
    message = a.until(lambda e: e.find("{*}x/{*}invite") is not None)
    assert message.get("from") == room.jid
    assert message.find("{*}x/{*}invite").get("from") == "conference." + DOMAIN


def test_a_room_that_becomes_temporary_leaves_its_groups(s, connect):
    """Also if it keeps its archive. Anybody can take its name once it is empty."""
    owner, member = online(connect, s), online(connect, s)
    room = Room("r%d@conference.%s" % (next(numbers), DOMAIN))
    room.create(owner, "owner", persistentroom=1)
    group = Group(s, room.jid, member.bare)
    room.configure(owner, persistentroom=0, enablelogging=1)
    assert (group.addresses(), bookmarks(member)) == ([member.bare], {})


def test_what_the_group_did_not_give_stays(s, connect):
    room = private_room(s)
    member, banned, promoted = people = [online(connect, s) for _ in range(3)]
    s.command("muc affiliation", room=room.jid, jid=member.bare, affiliation="member")
    s.command("muc affiliation", room=room.jid, jid=banned.bare, affiliation="outcast")
    ok(Node(member.bare, BOOKMARKS).publish(member, room.jid, "<conference xmlns='%s'/>" % BOOKMARKS))
    group = Group(s, room.jid, *(c.bare for c in people))
    s.command("muc affiliation", room=room.jid, jid=promoted.bare, affiliation="admin")
    ok(Node(promoted.bare, BOOKMARKS).retract(promoted, room.jid))
    assert bookmarks(banned) == bookmarks(connect(promoted.account, server=s)) == {}
    group.do("remove", jid=room.jid)
    assert [affiliation(s, room, c.bare) for c in people] == ["member", "outcast", "admin"]
    assert bookmarks(member) == {room.jid: False}


def test_an_invitation_into_a_group(s, connect):
    def accept(user):
        c = connect(server=s).start()
        ok(c.iq("set", "<preauth xmlns='urn:xmpp:pars:0' token='%s'/>" % token))
        ok(c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username>"
                "<password>correct horse</password></query>" % user))
        return mk.Account(user, DOMAIN, "correct horse")
    room, friend = private_room(s), s.account()
    group = Group(s, room.jid, friend.jid)
    assert "no group" in s.request("invite create", domain=DOMAIN, group="x")["error"]
    token = s.ctl_json("invite", "create", DOMAIN, "--group", group.name, "--uses", 2)[0]["token"]
    guest = accept("guest")
    eventually(lambda: affiliation(s, room, guest.jid) == "member")
    c = connect(guest, server=s)
    room.join(c, "guest")
    assert list(c.roster()) == [friend.jid] and bookmarks(c) == {room.jid: True}
    group.do("delete")
    group.do("create")
    connect(accept("latecomer"), server=s)
    assert group.addresses() == []


def test_the_contact_of_an_invitation_outlasts_a_group(make_server, connect):
    s = make_server({})
    host, guest = s.account(), mk.Account("guest", DOMAIN, "correct horse")
    group = Group(s, everybody=True)
    token = s.ctl_json("invite", "create", DOMAIN, "--inviter", host.jid)[0]["token"]
    c = connect(server=s).start()
    ok(c.iq("set", "<preauth xmlns='urn:xmpp:pars:0' token='%s'/>" % token))
    ok(c.iq("set", "<query xmlns='jabber:iq:register'><username>guest</username>"
            "<password>correct horse</password></query>"))
    group.do("delete")
    for user, contact in ((host, guest), (guest, host)):
        roster = connect(user, server=s).roster()
        assert {jid: item.get("subscription") for jid, item in roster.items()} == {contact.jid: "both"}


def test_default_bookmarks(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {
        "bookmarks": {"defaults": ["lobby@conference.@HOST@", "help@rooms.example"]}}}}})
    room, lobby = private_room(s), "lobby@conference." + DOMAIN
    Group(s, room.jid, everybody=True)
    c = connect(server=s).start()
    c.account = s.account()
    c.jid = mk.text(c.sasl2(inline="<bind xmlns='urn:xmpp:bind:0'/>"), "authorization-identifier")
    assert bookmarks(c) == {lobby: True, "help@rooms.example": True, room.jid: True}
    for node, nicks in ("storage:bookmarks", [c.bare.split("@")[0]] * 3), (BOOKMARKS, []):
        assert [e.text for e in Node(c.bare, node).items(c).findall(".//{*}nick")] == nicks
    ok(Node(c.bare, BOOKMARKS).retract(c, lobby))
    assert lobby not in bookmarks(connect(c.account, server=s))


# ---- other processes --------------------------------------------------------------------------

def test_a_change_reaches_more_members_than_are_renewed_at_once(make_server, connect):
    s = make_server()
    first, *others = (online(connect, s) for _ in range(20))
    group = Group(s, *(c.bare for c in others), first.bare)
    for c in others:
        sees(c, first)
    group.do("delete")
    for c in others:
        sees(c, first, False)


def test_a_member_who_joins_or_leaves_costs_each_other_one_contact(make_server, connect):
    s = make_server()
    accounts = [s.account() for _ in range(12)]
    group = Group(s, *(a.jid for a in accounts))
    members = [online(connect, s, a) for a in accounts]
    newcomer = online(connect, s)

    def join_and_leave():
        for verb in "add", "remove":
            group.do(verb, jid=newcomer.bare)
            for c in members:
                sees(c, newcomer, verb == "add")
        return metric(s, "roster_renewed_total")

    before = join_and_leave()                  # the renewals for the first members are over by then
    assert len(members) <= join_and_leave() - before <= 3 * len(members)


def test_groups_survive_reloads_and_an_upgrade(make_server, connect):
    s = make_server({})
    a, b = online(connect, s), online(connect, s)
    group = Group(s, a.bare, b.bare)
    for words in ["reload"], ["plugin", "reload", "groups"], ["upgrade"]:
        sees(a, b)
        sees(b, a)
        s.ctl(*words)
        assert list(a.roster()) == [b.bare]
        group.do("remove", jid=b.bare)
        sees(a, b, False)
        sees(b, a, False)
        group.do("add", jid=b.bare)


@pytest.mark.heavy
def test_the_plugins_start_during_a_database_outage_and_catch_up():
    db = database.of("pgsql")
    nodes = Nodes(1, db=db)
    try:
        s = nodes[0].start()
        member = s.account().jid
        Group(s, member)
        s.command("admin grant", jid=member)
        db.stop()
        for plugin in "admin", "groups":
            s.ctl("plugin", "reload", plugin)
        db.start()
        eventually(lambda: len(re.findall("read from storage again.*cache=mirror", s.log())) >= 2)
        assert [row["jid"] for row in s.ctl_json("admin", "grants")] == [member]
        assert [row["members"] for row in s.ctl_json("group", "list", DOMAIN)] == [1]
    finally:
        nodes.close()
        db.close()


def test_changes_reach_all_nodes(connect):
    nodes = Nodes(2)
    try:
        nodes.start().agree()
        a, b = (online(connect, node) for node in nodes)
        room = private_room(nodes[0])
        group = Group(nodes[0], a.bare, b.bare, room.jid)
        sees(a, b)
        sees(b, a)
        assert bookmarks(b) == {room.jid: True}
        nodes[1].command("group remove", jid=a.bare, **group.args)
        sees(a, b, False)
        sees(b, a, False)
        assert affiliation(nodes[0], room, a.bare) is None
        nodes[0].command("admin grant", jid=a.bare)
        eventually(lambda: nodes[1].command("admin grants").get("rows"))
        nodes[1].command("admin revoke", jid=a.bare)
        eventually(lambda: not nodes[0].command("admin grants").get("rows"))
    finally:
        nodes.close()

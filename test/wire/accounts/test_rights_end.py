"""A right ends when its reason ends (meerkat/rights.h): event streams, tokens, sessions, push, upload slots.
Nobody acts on an account with more rights, and a name's next owner inherits no grant."""

import contextlib
import json
import sqlite3

import pytest

import mk
import mk.component
from mk import child, children, name
from mk.api import Api, basic
from mk.contacts import befriend
from mk.graphql import GraphQL
from mk.muc import Room
from mk.nodes import Nodes
from mk.push import enable, node, start_app
from support import admin as adhoc, muc_hats as hats, upload
from support.rights_end import (
    DOMAIN, OTHER, ROOT, TRAFFIC, Stream, admins, login, of, register, reloaded, run, subscription, token,
    works)

OPS, BOSS = basic("ops@" + DOMAIN, "secret-ops"), basic("boss@" + DOMAIN, "secret-boss")
ADMINS = {"administrators": ["ops@" + DOMAIN, "chief@" + DOMAIN, "absent@" + DOMAIN],
          "domain_administrators": ["boss@" + DOMAIN, "deputy@" + DOMAIN]}
PUBSUB, PRIVACY = "http://jabber.org/protocol/pubsub", "jabber:iq:privacy"


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "client-api": {"max_streams": 3}, "admin": dict(ADMINS),
        "graphql": {"traffic": True, "max_streams": 3}, "component": {"secret": "shared"},
        "upload": {"url": "https://@HOST@:5281"}, "pubsub": {"create": "anybody"},
        "register": {"registration": True, "per_address": 0},
        "extdisco": {"services": {"t": {"type": "turn", "host": "turn.test", "secret": "with-turn"}}}}}}})
    # These tests try many revoked passwords from one address.
    server.config["limits"]["wrong_passwords"] = 10000
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    mk.component.listen(server)
    server.start()
    server.ops, server.boss = server.account("ops"), server.account("boss")
    yield server
    server.close()


@pytest.fixture
def sender(s, connect):
    return connect(s.account(), server=s)


# ---- event streams ----------------------------------------------------------------------------


PATHS = ["/api/sse", subscription("subscribeForMessages")]


def delivered(sender, to, streams, word):
    sender.message(to.jid, word)
    return [x.has(word) for x in streams]


def remove_and_register(s, a):
    s.command("account unregister", jid=a.jid)
    return s.account(a.user, a.domain, a.password)


ENDS = {
    "suspension": lambda s, a: s.command("account suspend", jid=a.jid),
    "reset": lambda s, a: s.command("account password", jid=a.jid, password="another"),
    "logout": lambda s, a: s.command("account logout", jid=a.jid),
    "own password": lambda s, a: run(s, login(a), "account password", jid=a.jid, password="another one"),
    "removal": remove_and_register,
}


@pytest.mark.parametrize("end", ENDS)
def test_streams_end_with_their_account(s, sender, end):
    a, bystander = s.account(), s.account()
    bearer = token(s, login(a), user=a.jid)[0]
    streams = [Stream(s, who, path) for who in (login(a), bearer) for path in PATHS]
    with Stream(s, login(bystander), PATHS[0]) as other:
        assert all(delivered(sender, a, streams, "first"))
        ENDS[end](s, a)
        assert not any(delivered(sender, a, streams, "second"))
        assert not works(s, bearer)
        assert all(delivered(sender, bystander, [other], "third"))


def test_a_stream_ends_with_its_own_token_only(s, sender):
    a = s.account()
    (first, id_), (second, _) = token(s, user=a.jid), token(s, user=a.jid)
    with Stream(s, first, PATHS[0]) as x, Stream(s, second, PATHS[0]) as y, \
            Stream(s, login(a), PATHS[0]) as z:
        s.command("api-token revoke", id=id_)
        s.ctl("reload")
        assert delivered(sender, a, [x, y, z], "first") == [False, True, True]
        s.ctl("account", "password", a.jid, "another", "--keep-logins")
        assert delivered(sender, a, [y, z], "second") == [True, False]


def test_streams_of_administrators(s, sender):
    a, deputy = s.account(), s.account("deputy")
    whole, id_ = token(s)
    traffic, watcher = Stream(s, whole, TRAFFIC), Stream(s, login(deputy), of(a))
    assert all(delivered(sender, a, [traffic, watcher], "first"))
    s.command("api-token revoke", id=id_)
    with reloaded(s, admins(s), domain_administrators=[s.boss.jid]):
        assert not any(delivered(sender, a, [traffic, watcher], "second"))
    watcher = Stream(s, BOSS, of(a))
    with reloaded(s, admins(s), administrators=[a.jid]):
        assert not any(delivered(sender, a, [watcher], "to a new administrator"))
    watcher = Stream(s, BOSS, of(a))
    remove_and_register(s, a)
    assert not any(delivered(sender, a, [watcher], "to the next owner"))


def test_the_password_of_a_listener_or_a_domain(s, sender):
    a = s.account()
    s.command("admin password", domain=DOMAIN, password="one")
    tenant = basic("admin@" + DOMAIN, "one")
    streams, made = [Stream(s, who, of(a)) for who in (ROOT, tenant)], token(s, tenant, domain=DOMAIN)[0]
    s.command("admin password", domain=DOMAIN, password="two")
    assert delivered(sender, a, streams, "first") == [True, False] and not works(s, made)
    with Api(s.http, ROOT) as kept_alive:
        assert kept_alive("GET", "/api/v1/domains")[0] == 200
        listener, = (x for x in s.config["listeners"] if x["port"] == s.http)
        with reloaded(s, listener, admin_password="another"):
            assert kept_alive("GET", "/api/v1/domains")[0] == 401
            assert delivered(sender, a, streams[:1], "second") == [False]


def test_streams_and_tokens_end_with_their_domain(s):
    s.ctl("domain", "add", "tenant.test", "people")
    a = s.account(domain="tenant.test")
    tokens = [token(s, domain=a.domain)[0], token(s, user=a.jid)[0]]
    streams = [Stream(s, login(a), PATHS[0]), Stream(s, tokens[0], of(a)), Stream(s, ROOT, of(a))]
    s.ctl("domain", "disable", a.domain)
    assert not any(x.has("anything") for x in streams)
    s.ctl("domain", "enable", a.domain)
    assert all(works(s, t) for t in tokens)
    s.ctl("domain", "remove", a.domain, "--keep-data")
    s.ctl("domain", "add", a.domain, "people")
    assert not any(works(s, t) for t in tokens)


@pytest.mark.parametrize("path", PATHS, ids=["client-api", "graphql"])
def test_the_limit_of_streams(s, path):
    a = s.account()
    with contextlib.ExitStack() as stack, Api(s.http, login(a)) as api:
        assert stack.enter_context(Stream(s, BOSS, of(a))).status == 200       # counted apart
        streams = [stack.enter_context(Stream(s, login(a), path)) for _ in range(3)]
        assert [x.status for x in streams] == [200] * 3
        status, answer = api("GET", path)
        assert status == 429 and "event streams of an account is 3" in str(answer)
        streams[0].close()
        assert any(stack.enter_context(Stream(s, login(a), path)).status == 200 for _ in range(200))


def test_on_every_node(connect):
    nodes = Nodes(2)
    for server in nodes.servers:
        server.http = server.add_http(admin_user="root", admin_password="geheim")
    nodes.start()
    try:
        nodes.agree()
        here, there = nodes.servers
        accounts = {end: here.account() for end in ("suspension", "reset", "removal", "revocation")}
        tokens = {end: token(here, user=a.jid) for end, a in accounts.items()}
        streams = [Stream(there, tokens[end][0], PATHS[0]) for end in accounts]
        streams.append(Stream(there, login(accounts["reset"]), PATHS[1]))
        assert [x.status for x in streams] == [200] * 5
        phone = connect(accounts["reset"], server=there)
        here.command("api-token revoke", id=tokens["revocation"][1])
        for end in ("suspension", "reset", "removal"):
            ENDS[end](here, accounts[end])
        assert not any(x.has("anything") for x in streams)
        phone.expect_stream_error("not-authorized")
    finally:
        nodes.close()


# ---- tokens, sessions, push, slots --------------------------------------------------------------

def test_a_token_rests_on_its_maker(s):
    chief, user = s.account("chief"), s.account(domain=OTHER)

    def make():
        return [token(s, login(chief), **whose)[0] for whose in ({}, {"domain": OTHER}, {"user": user.jid})]
    made, unrelated = make(), token(s, OPS)[0]
    s.command("account suspend", jid=chief.jid)
    assert not any(works(s, t) for t in made)
    s.command("account resume", jid=chief.jid)
    assert all(works(s, t) for t in made)
    with reloaded(s, admins(s), administrators=[s.ops.jid], domain_administrators=[chief.jid]):
        assert not works(s, made[0]) and not works(s, made[2])
    for end in (lambda: s.command("account password", jid=chief.jid, password=chief.password),
                lambda: remove_and_register(s, chief)):
        made = make()
        end()
        assert s.ctl_json("api-token", "list", "--domain", OTHER) == []
        assert not works(s, made[0])
    assert works(s, unrelated)


def test_a_demotion_holds_when_the_reload_returns(s):
    """The job of the first reload waits for storage, so that of the second cannot have run."""
    if s.backend_of("accounts") != "sqlite":
        pytest.skip("locks the SQLite file")
    anna = s.account()
    with reloaded(s, admins(s), administrators=[s.ops.jid, anna.jid]):
        made = token(s, login(anna))[0]
        with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"), timeout=30)) as db:
            db.execute("BEGIN IMMEDIATE")
            with reloaded(s, admins(s), administrators=[anna.jid]), reloaded(s, admins(s), administrators=[]):
                assert not works(s, made)


def test_a_token_takes_over_no_administrator(s):
    user, whole, tenant = s.account(), token(s)[0], token(s, BOSS, domain=DOMAIN)[0]
    for who, jid in ((tenant, s.boss.jid), (whole, s.boss.jid), (whole, s.ops.jid)):
        assert run(s, who, "account password", jid=jid, password="mine")[0] == 403
        assert run(s, who, "account unregister", jid=jid)[0] == 403
        assert run(s, who, "storage erase", jid=jid)[0] == 403
        assert run(s, who, "account usage", jid=jid)[0] == 200
        assert run(s, who, "account password", jid=user.jid, password="new")[0] == 200
    change = ("<iq type='set' from='%s' to='%s'><query xmlns='jabber:iq:register'><username>ops</username>"
              "<password>long enough</password></query></iq>" % (s.ops.jid, DOMAIN))
    with GraphQL(s.http) as g:
        g.who = whole
        assert g.error('mutation { stanza { sendStanza(stanza: "%s") { id } } }' % change)[1] == "not_allowed"
        g.who = token(s, user=user.jid)[0]
        own = change.replace(s.ops.jid, user.jid).replace(">ops<", ">%s<" % user.user)
        assert g.error('mutation { stanza { sendStanza(stanza: "%s") { id } } }' % own)[1] == "not_allowed"
    assert works(s, OPS) and works(s, BOSS)
    hired = "hired@" + DOMAIN
    with reloaded(s, admins(s), domain_administrators=[s.boss.jid, hired]):
        assert run(s, tenant, "account put", jid=hired)[0] == 403
        assert [run(s, who, "account register", jid=hired, password="first")[0]
                for who in (tenant, whole)] == [403, 200]


def test_the_password_of_a_domain_rests_on_who_set_it(s, sender):
    a, anna = s.account(), s.account()
    tenant = basic("admin@" + DOMAIN, "two")

    def set_password():
        assert run(s, login(anna), "admin password", domain=DOMAIN, password="one")[0] == 200
        assert run(s, basic("admin@" + DOMAIN, "one"), "admin password", domain=DOMAIN,
                   password="two")[0] == 200
        made = [tenant, token(s, tenant, domain=DOMAIN)[0]]
        assert all(works(s, who) for who in made)
        return made
    with reloaded(s, admins(s), domain_administrators=[anna.jid]):
        made = set_password()
        streams = [Stream(s, who, of(a)) for who in made]
        with reloaded(s, admins(s), domain_administrators=[]):
            assert not any(works(s, who) for who in made)
            assert not any(delivered(sender, a, streams, "demoted"))
        streams = [Stream(s, who, of(a)) for who in made]
        assert all(delivered(sender, a, streams, "promoted"))
        s.command("account suspend", jid=anna.jid)
        assert not any(delivered(sender, a, streams, "suspended"))
        s.command("account resume", jid=anna.jid)
        for end in (lambda: s.command("account password", jid=anna.jid, password=anna.password),
                    lambda: remove_and_register(s, anna)):
            made = set_password()
            end()
            assert not any(works(s, who) for who in made)
        set_password()
        s.command("admin password", domain=DOMAIN, password="two")
    assert works(s, tenant)


def test_a_read_only_token_gets_no_secrets(s, connect):
    owner = connect(s.account(), server=s)
    invitation = s.ctl_json("invite", "create", DOMAIN)[0]["token"]
    reader = token(s, read_only=True)[0]
    assert invitation in str(run(s, BOSS, "invite list", domain=DOMAIN))
    status, answer = run(s, reader, "invite list", domain=DOMAIN)
    assert status == 200 and answer["rows"] and invitation not in str(answer)
    assert [bool(run(s, who, "extdisco list", address=owner.bare)[1]["rows"][0]["password"])
            for who in (ROOT, reader)] == [True, False]
    room = Room("locked@conference." + DOMAIN)
    room.create(owner, "o", passwordprotectedroom=1, roomsecret="sesame")
    for only_reads in (False, True):
        with GraphQL(s.http) as g:
            g.who = token(s, user=owner.bare, read_only=only_reads)[0]
            config = g.data('{ muc { getRoomConfig(room: "%s") { title password } } }' % room.jid)
        assert ("sesame" in str(config)) != only_reads


def test_a_new_password_ends_sessions_unless_they_are_to_be_kept(s, connect):
    a = s.account()
    first = connect(a, server=s)
    assert run(s, login(a), "account password", jid=a.jid, password="second one")[0] == 200
    first.expect_stream_error("not-authorized")
    c = connect(mk.Account(a.user, a.domain, "second one"), server=s)
    s.ctl("account", "password", a.jid, "third", "--keep-logins")
    c.ping()
    assert run(s, BOSS, "account password", jid=a.jid, password="fourth")[0] == 200
    c.expect_stream_error("not-authorized")


@pytest.mark.parametrize("end", ["suspension", "reset", "removal"])
def test_push_ends(s, connect, sender, end):
    app = start_app(s)
    a, b = s.account(), s.account()
    for account, device in ((a, "ended"), (b, "other")):
        c = connect(account, server=s, presence="")
        enable(c, device)
        c.close()
    sender.message(a.jid, "first")
    assert node(app.published()) == "ended"
    ENDS[end](s, a)
    sender.message(a.jid, "second")
    sender.settle(a.jid)
    sender.message(b.jid, "third")
    assert node(app.published()) == "other"
    app.close()
    mk.component.wait_until_gone(s)


@pytest.mark.parametrize("end", ["suspension", "reset", "removal"])
def test_upload_slots_end(s, connect, end):
    a = s.account()
    path = upload.slot(connect(a, server=s))[0]
    ENDS[end](s, a)
    assert upload.put(s, path, b"12345").status == 403
    if end == "suspension":
        s.command("account resume", jid=a.jid)
    if end == "reset":
        s.command("account password", jid=a.jid, password=a.password)
    assert upload.put(s, upload.slot(connect(a, server=s))[0], b"12345").status == 201


# ---- accounts with more rights ----------------------------------------------------------------

def test_no_command_reaches_a_higher_account(s):
    value = {"jid": s.ops.jid, "domain": DOMAIN, "integer": "1", "flag": True}
    tried = 0
    for who in (BOSS, token(s, domain=DOMAIN)[0]):
        with Api(s.http, who) as api:
            for c in s.ctl_json("commands"):
                named = {a["name"] for a in c["args"] if a["type"] == "jid"}
                if not c["for_domain"] or not named & {"jid", "user", "address", "from", "inviter", "room"}:
                    continue
                args = {a["name"]: value.get(a["type"], "x") for a in c["args"]
                        if not a["optional"] or a["name"] in named}
                assert api("POST", "/api/" + c["name"].replace(" ", "/"), args)[0] == 403, c["name"]
                tried += 1
    assert tried > 100
    assert run(s, BOSS, "account register", jid="absent@" + DOMAIN, password="mine")[0] == 403
    limited = token(s, commands="account")[0]
    assert run(s, limited, "account password", jid=s.ops.jid, password="mine")[0] == 403
    assert run(s, limited, "account check", jid=s.ops.jid)[0] == 200


def test_an_administrator_does_not_outrank_the_token_of_his_own_account(s):
    own, _ = token(s, user=s.ops.jid)
    assert [run(s, own, "roster list", user=a.jid)[0] for a in (s.ops, s.boss)] == [200, 403]


def test_nor_do_menus_and_graphql(s, connect):
    boss = connect(s.boss, server=s)
    answer = adhoc.Run(boss, "change-user-password").fills(accountjid=s.ops.jid, password="mine")
    assert answer.error == "forbidden"
    send = 'mutation { stanza { sendMessage(from: "%s", to: "%s", body: "x") { id } } }'
    with GraphQL(s.http, (s.boss.jid, s.boss.password)) as g:
        g.data(send % (s.boss.jid, s.ops.jid))
        assert g.error(send % (s.ops.jid, s.boss.jid))[1] == "not_allowed"
        assert g.error('mutation { roster { subscription(user: "%s", contact: "%s", action: ACCEPT) } }' % (
            s.ops.jid, s.boss.jid))[1] == "not_allowed"
        assert "errors" in g("GET", of(s.ops))[1]


def test_commands_for_a_whole_domain_skip_a_higher_account(s):
    user = s.account()
    for a in (user, s.ops):
        s.command("last set", user=a.jid, time="2001-01-01T00:00:00Z")
    removed = run(s, BOSS, "last remove-old", domain=DOMAIN, time="2002-01-01T00:00:00Z")[1]["rows"]
    assert [r["user"] for r in removed] == [user.jid]
    bearer, id_ = token(s, user=s.ops.jid)
    assert id_ not in str(run(s, BOSS, "api-token list", domain=DOMAIN))
    assert run(s, BOSS, "api-token revoke", id=id_, domain=DOMAIN)[0] == 404 and works(s, bearer)
    assert run(s, BOSS, "inbox empty-bin", address=DOMAIN)[0] == 200


# ---- the next owner of a name -----------------------------------------------------------------


def test_reserved_names(s):
    a = s.account()
    s.command("account unregister", jid=a.jid)
    invitation = s.ctl_json("invite", "create", DOMAIN)[0]["token"]
    assert [register(s, user, t) for user in (a.user, "absent") for t in (None, invitation)] == [
        "conflict"] * 4
    for user in (a.user, "absent", "abuse"):
        assert "is reserved" in s.ctl("invite", "create", DOMAIN, "--username", user, check=False).stderr
    assert register(s, "newcomer", invitation) == "result"
    with reloaded(s, s.config["host_types"]["people"]["plugins"]["register"], reserve_removed="0s"):
        assert register(s, a.user) == "result"
    remove_and_register(s, a)


@pytest.mark.simulated(seed=1)
def test_a_name_is_reserved_as_soon_as_its_removal_is_confirmed(s, connect):
    """The owner gets the result before the data is erased."""
    for _ in range(5):
        a, stranger = s.account(), connect(server=s, domain=DOMAIN).start()
        assert connect(a, server=s).iq(
            "set", "<query xmlns='jabber:iq:register'><remove/></query>").get("type") == "result"
        answer = stranger.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username>"
                             "<password>long enough</password></query>" % a.user)
        assert answer.get("type") == "error" and name(child(answer, "error")[0]) == "conflict"


def pubsub(c, inner):
    return c.iq("set", "<pubsub xmlns='%s'>%s</pubsub>" % (PUBSUB, inner), to="pubsub." + OTHER).get("type")


def enter(s, connect, a):
    """Without TLS: a domain that was added at run time has no certificate."""
    c = connect(server=s, domain=a.domain)
    c.connect(s.port_plain).open()
    c.plain(a.user, a.password)
    c.bind()
    c.available()
    return c


@pytest.mark.parametrize("removed", ["account", "domain"])
def test_the_next_owner_inherits_no_grant(s, connect, removed):
    domain = "gone.test" if removed == "domain" else DOMAIN
    if removed == "domain":
        s.ctl("domain", "add", domain, "people")
    a = s.account(domain=domain)
    first = enter(s, connect, a)
    host, friend = (connect(s.account(domain=OTHER), server=s, presence="") for _ in range(2))
    befriend(first, friend)
    s.ctl("roster", "add", friend.bare, a.jid, "--groups", "Trusted,Work", "--subscription", "both")
    assert friend.iq("set", "<query xmlns='%s'><list name='l'><item type='group' value='Trusted' "
                     "action='allow' order='1'/></list></query>" % PRIVACY).get("type") == "result"
    host.send("<presence type='subscribed' to='%s'/>" % a.jid)
    assert host.iq("set", "<query xmlns='%s'><list name='l'><item type='jid' value='%s' action='allow' "
                   "order='1'/><item action='deny' order='2'/></list></query>" % (PRIVACY, a.jid)
                   ).get("type") == "result"
    rooms = [Room("%s-%s@conference.%s" % (removed, kind, OTHER)) for kind in ("open", "stored")]
    for is_persistent, room in enumerate(rooms):
        room.create(host, "host", persistentroom=is_persistent)
        hats.done(hats.command(room, host, "create", {"uri": hats.HOST, "title": "Host"}))
        for jid in (a.jid, friend.bare):
            hats.done(hats.command(room, host, "assign", {"uri": hats.HOST, "jid": jid}))
    rooms[1].affiliation(host, a.jid, "owner")
    assert pubsub(host, "<create node='%s'/>" % removed) == "result"
    s.ctl("pubsub", "set", "pubsub." + OTHER, removed, "publish_model", "open")
    publish = "<publish node='" + removed + "'><item id='%s'><x xmlns='urn:x'/></item></publish>"
    assert pubsub(first, publish % "old") == "result"

    if removed == "domain":
        s.ctl("domain", "remove", domain)
        s.ctl("domain", "add", domain, "people")
    else:
        s.command("account unregister", jid=a.jid)
    second = enter(s, connect, s.account(a.user, domain))

    second.send("<presence type='subscribe' to='%s'/>" % host.bare)
    host.until(lambda p: p.get("type") == "subscribe")
    friend.settle(friend.bare)
    assert [r["subscription"] for c in (host, friend) for r in s.ctl_json("roster", "list", c.bare)] == [
        "none", "none"]
    assert [r["groups"] for r in s.ctl_json("roster", "list", friend.bare)] == ["Work"]
    rules = host.iq("get", "<query xmlns='%s'><list name='l'/></query>" % PRIVACY)[0][0]
    assert [i.get("action") for i in children(rules, "item")] == ["deny"]
    for room in rooms + rooms[1:]:
        assert [h["hats#jid"] for h in hats.listed(room, host, "list-assigned")] == [friend.bare]
        if room is rooms[1]:
            s.ctl("plugin", "stop", "muc")         # the room is read from storage again
            s.ctl("plugin", "start", "muc")
    assert rooms[1].jids(host, "owner") == [host.bare]
    retract = "<retract node='" + removed + "'><item id='%s'/></retract>"
    assert [pubsub(second, r) for r in (retract % "old", publish % "new", retract % "new")] == [
        "error", "result", "result"]


def test_nor_a_node_at_a_domain_that_was_disabled(s, connect):
    s.ctl("domain", "add", "asleep.test", "people")
    a = s.account()

    def ask(xmlns, what):
        return connect(a, server=s).iq("set", "<pubsub xmlns='%s'><%s node='n'/></pubsub>" % (xmlns, what),
                                       to="pubsub.asleep.test").get("type")
    assert ask(PUBSUB, "create") == ask(PUBSUB + "#owner", "purge") == "result"
    s.ctl("domain", "disable", "asleep.test")
    remove_and_register(s, a)
    s.ctl("domain", "enable", "asleep.test")
    assert ask(PUBSUB + "#owner", "purge") == "error"


def test_an_invitation_rests_on_its_inviter(s):
    a = s.account()
    invitation = s.ctl_json("invite", "create", DOMAIN, "--inviter", a.jid)[0]["token"]
    s.command("account suspend", jid=a.jid)
    assert register(s, "guest", invitation) == "item-not-found"
    s.command("account resume", jid=a.jid)
    assert register(s, "guest", invitation) == "result"


# ---- what operators see -------------------------------------------------------------------------

def test_a_domain_that_hides_a_service(s):
    assert "address of a service" in s.ctl("domain", "add", "conference.next.test", "people").stderr + \
        s.ctl("domain", "add", "next.test", "people").stderr
    assert "pubsub.next.test is the address" in s.ctl("domain", "add", "pubsub.next.test", "people").stderr
    assert "upload.next.test is" in s.ctl("domain", "import", "people", "upload.next.test").stderr
    assert s.ctl("domain", "add", "plain.next.test", "people").stderr == ""


def test_control_characters_do_not_reach_the_terminal(s):
    a, words = s.account(), "a\x1b[2J\x9b2J\x7f\u202e\u2028\nb"
    raw = set(words) - set("a[2Jb\n")
    token(s, login(a), user=a.jid)
    assert run(s, login(a), "api-token create", name=words, user=a.jid)[0] == 200
    table = s.ctl("api-token", "list", "--user", a.jid).stdout
    assert r"a\x1b[2J\u009b2J\x7f\u202e\u2028\nb" in table and table.count("\n") == 3
    as_json = s.ctl("api-token", "list", "--user", a.jid, "--json").stdout
    assert words in [r["name"] for r in json.loads(as_json)]
    s.command("vcard set", user=a.jid, vcard="<vCard xmlns='vcard-temp'><FN>a\x9b2J</FN></vCard>")
    error = s.ctl("api-token", "create", "t", "--user", words, check=False).stderr
    for output in (table, as_json, s.ctl("vcard", "get", a.jid).stdout, error, s.log()):
        assert output and not raw & set(output)


def test_a_reload_hides_only_secrets(s):
    plugins = s.config["host_types"]["people"]["plugins"]
    plugins["register"]["password_min"], plugins["component"]["secret"] = 9, "another"
    s.write_config()
    rows = {r["setting"].split(".")[-1]: r["to"] for r in s.ctl_json("reload", "--dry-run")}
    del plugins["register"]["password_min"]
    plugins["component"]["secret"] = "shared"
    assert rows == {"password_min": "9", "secret": "(changed)"}


def test_the_last_login_of_who_has_never_logged_out(s, connect):
    online, never = connect(s.account(), server=s), s.account()
    answer = adhoc.Run(connect(s.boss, server=s), "get-user-lastlogin").fills(
        accountjids=[online.bare, never.jid])
    stamp, word = adhoc.done(answer).values("lastlogin")
    assert stamp.startswith("20") and word == "never"

"""Regions: rooms, groups, rights and quotas each have a home, and outlast a move, a cut and a restore."""

import concurrent.futures
import json
import os
import subprocess
import time

import pytest

from mk import NS, AuthFailed, child, children, text
from mk.blocking import block, condition, unblock
from mk.contacts import befriend
from mk.dqlite import eventually
from mk.federation import NOBODY
from mk.http import Http
from mk.muc import Room, bodies, submit
from mk.regions import Regions
from mk.server import DOMAIN, OTHER
from support.auth_token import SECRET, login, provision
from support.cluster_rooms import heard

SERVICE = "conference." + DOMAIN
RSM, CHANNELS = "http://jabber.org/protocol/rsm", "urn:xmpp:channel-search:0:search"


def prepare(s):
    s.config["check"] = {"resolver": NOBODY}
    s.http = s.add_http(unsafe_plain_without_tls=True)
    s.config["host_types"]["people"]["plugins"].update({
        "groups": {}, "invite": {}, "admin": {}, "bookmarks": {},
        "auth-token": {"provision_secret": SECRET},
        "upload": {"url": "https://%s.meerkat.test" % s.region, "quota": "1KB"},
        "register": {"registration": True, "per_address": 1000, "without_tls": True}})


@pytest.fixture(scope="module")
def shared():
    with Regions(2, prepare=prepare) as made:
        yield made


@pytest.fixture
def regions(shared):
    yield shared
    heal(shared)


@pytest.fixture
def person(regions, connect):
    def log_in(region, account=None):
        c = connect(account or regions[region].account(), server=regions[region], presence="")
        c.nick = c.account.user
        return c
    return log_in


def cut(regions):
    regions.cut("eu", "us")
    regions.until_cut("eu", "us")


def heal(regions):
    regions.heal()
    regions.until_linked()


def where(regions, address):
    home, = {s.command("region where", address=address)["rows"][0]["region"] for s in regions.servers}
    return home


def group(server, verb, name, domain=DOMAIN, **args):
    return server.command("group " + verb, domain=domain, group=name, **args).get("rows", [])


def shown(server, name, domain=DOMAIN):
    return {row["jid"] for row in group(server, "show", name, domain)}


def affiliated(server, room):
    return {row["jid"] for row in server.command("muc affiliation", room=room)["rows"]}


def test_each_table_declares_its_home(make_server):
    """`meerkatd --describe` loads all shipped plugins. See meerkat/table_home.h."""
    s = make_server(start=False)
    s.write_config()
    p = subprocess.run([os.path.join(s.build, "meerkatd"), "--describe", "-c", s.path("meerkat.yml")],
                       input='{"command": "storage tables"}\n', capture_output=True, text=True, timeout=60,
                       check=True)
    homes = {row["table"]: row["home"] for row in json.loads(p.stdout)["rows"]}
    assert [table for table, home in homes.items() if home == "undeclared"] == []
    assert [homes[t] for t in ("roster", "admin_grant", "muc_room", "group_member", "upload_file")] == [
        "account", "account", "room", "domain", "region"]


# ---- rooms ----------------------------------------------------------------------------------------------

def test_people_talk_in_their_regions_room_during_a_cut(regions, person):
    ann, bob, eve = person("us"), person("us"), person("eu")
    room = Room("office@" + SERVICE)
    room.create(ann, persistentroom="1")
    room.join(bob)
    assert 201 not in room.join(eve).codes and where(regions, room.jid) == "us"
    room.said(eve, "from abroad", ann, bob)
    cut(regions)
    room.said(ann, "at home", bob)
    heal(regions)
    eve.until(lambda e: text(e, "body") == "at home")
    assert room.destroy(ann).get("type") == "result"
    assert condition(room.refused(person("eu"))) == "gone"


def test_a_room_is_created_once_if_two_regions_try_at_the_same_moment(regions, person):
    people = person("eu"), person("us")

    def creates(room, c):
        room.send_join(c)
        answer = c.until(lambda e: e.get("from") == room.at(c.nick))
        return any(e.get("code") == "201" for e in answer.iter())

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for n in range(10):
            room = Room("raced%d@%s" % (n, SERVICE))
            regions.delay(0.002 * (n % 2))
            created = list(pool.map(creates, [room] * 2, people))
            assert created.count(True) == 1 and where(regions, room.jid) == ("eu", "us")[created.index(True)]
    regions.delay(0)


@pytest.mark.parametrize("nodes", [1, pytest.param(2, marks=pytest.mark.heavy)])
def test_stanzas_keep_their_order_while_a_new_room_is_placed(connect, nodes):
    """Nobody waits for the answer to a join. The messages are spread over all round trips of a placement."""
    muc = {"host_types": {"people": {"plugins": {"muc": {"message_rate": 0, "old_join": True}}}}}
    with Regions(2, muc, {"eu": nodes, "us": nodes}) as regions:
        eve, ann = (connect(regions[r].account(), server=regions[r], presence="") for r in ("eu", "us"))
        room, sent = Room("hasty@" + SERVICE), {ann: [], eve: []}
        ann.settle(eve.bare)
        regions.delay(0.05)
        for k in range(50):
            for c, first in (ann, 0), (eve, 8):
                if k == first:
                    room.send_join(c, c.account.user, x=False)
                if k >= first:
                    sent[c].append("%s %d" % (c.account.user, k))
                    room.say(c, sent[c][-1])
            time.sleep(0.02)
        for c, texts in sent.items():
            assert [b for b in bodies(heard(room, c, texts[-1])) if b in texts] == texts
        assert where(regions, room.jid) == "us"

        # The request that ends the wait is lost.
        room = Room("stranded@" + SERVICE)
        room.join(ann, "ann", x=False)
        cut(regions)
        room.said(ann, "at home")


def test_existing_rooms_stay_and_a_placed_service_decides(regions, person):
    eu, us = regions.servers
    ann, old, made, placed = person("us"), "old@" + SERVICE, "made@" + SERVICE, "placed@conference." + OTHER
    eu.command("muc create", room=old, owner=eu.account().jid)
    eu.command("muc create", room=made, owner=ann.bare, fields="membersonly=1")
    assert 201 not in Room(old).join(ann).codes
    assert "conflict" in us.request("muc create", room=old, owner=ann.bare)["error"]
    eu.ctl("region", "place", "conference." + OTHER, "eu")
    Room(placed).create(ann)
    eu.ctl("region", "place", "conference." + OTHER)
    assert [where(regions, room) for room in (old, made, placed)] == ["eu", "us", "eu"]
    assert eu.command("muc info", room=made)["rows"][0]["members_only"]


def test_lists_and_searches_have_the_rooms_of_all_regions(regions, person):
    ann, eve = person("us"), person("eu")
    rooms = ["zoo%d@%s" % (n, SERVICE) for n in range(6)]
    for n, room in enumerate(rooms):
        Room(room).create((ann, eve)[n % 2], roomname="zoo", persistentroom=str(int(n < 4)))

    def page(bounds):
        query, = eve.iq("get", "<query xmlns='%s'><set xmlns='%s'>%s</set></query>" % (
            NS.DISCO_ITEMS, RSM, bounds), to=SERVICE)
        found = child(query, "set", RSM)
        from_end = int(text(found, "count")) - int(child(found, "first").get("index"))
        return [item.get("jid") for item in children(query, "item")], from_end

    assert page("<max>3</max><after>%s</after>" % rooms[0]) == (rooms[1:4], 5)
    assert page("<max>2</max><before/>") == (rooms[4:], 2)
    listed = regions["us"].command("muc list", domain=DOMAIN)["rows"][-6:]
    assert [(row["room"], row["persistent"]) for row in listed] == [(r, n < 4) for n, r in enumerate(rooms)]
    result, = ann.iq("get", "<search xmlns='%s'>%s</search>" % (
        CHANNELS, submit(CHANNELS + "-params", {"q": "zoo"})), to=SERVICE)
    assert [(e.get("address"), text(e, "nusers")) for e in children(result, "item")] == [
        (room, "1") for room in rooms]
    cut(regions)
    assert page("<max>2</max><before/>")[0] == [rooms[3], rooms[5]]


# ---- groups ---------------------------------------------------------------------------------------------

def test_a_group_has_members_and_rooms_in_all_regions(regions, person):
    eu, us = regions.servers
    ann, bob, cat, room = eu.account(), eu.account(), us.account(), "team@" + SERVICE
    us.command("muc create", room=room, owner=us.account().jid, fields="membersonly=1")
    group(us, "create", "team")
    for server, jid in (us, ann.jid), (eu, room), (eu, bob.jid), (eu, cat.jid):
        group(server, "add", "team", jid=jid)
    assert {ann.jid, bob.jid, cat.jid} <= affiliated(eu, room)
    eu.ctl("region", "move", bob.jid, "us")
    cut(regions)
    assert set(person("eu", ann).roster()) == {bob.jid, cat.jid}
    assert set(person("us", bob).roster()) == {ann.jid, cat.jid}
    assert us.request("group remove", domain=DOMAIN, group="team", jid=ann.jid)["code"] == "try-again"
    heal(regions)
    group(us, "remove", "team", jid=ann.jid)
    us.ctl("account", "unregister", cat.jid)
    assert shown(eu, "team") == shown(us, "team") == {room, bob.jid}
    assert not {ann.jid, cat.jid} & affiliated(eu, room)
    group(eu, "delete", "team")
    assert bob.jid not in affiliated(eu, room)
    assert us.request("group show", domain=DOMAIN, group="team")["code"] == "not-found"


def test_a_removal_ends_the_subscriptions_that_a_group_had_covered(regions, person):
    """Otherwise the next owner of the name would get her presence."""
    eu, us = regions.servers
    ann, bob = person("eu"), person("us")
    befriend(ann, bob)
    group(eu, "create", "friends")
    for c in ann, bob:
        group(eu, "add", "friends", jid=c.bare)
    us.ctl("account", "unregister", bob.bare)
    eventually(lambda: ann.roster()[bob.bare].get("subscription") == "none", 10)


@pytest.mark.parametrize("hers, his", [("eu", "us"), ("us", "eu")])
def test_a_removal_ends_the_subscriptions_of_a_contact_who_blocks_the_account(regions, person, hers, his):
    """Her block list drops the stanzas that cancel them."""
    ann, bob = person(hers), person(his)
    befriend(ann, bob)
    block(ann, bob.bare)
    assert ann.roster()[bob.bare].get("subscription") == "both"
    regions[his].ctl("account", "unregister", bob.bare)
    eventually(lambda: regions[his].request("account register", jid=bob.bare,
                                            password=bob.account.password)["ok"], 10)
    assert ann.roster()[bob.bare].get("subscription") == "none"
    next_owner = person(his, bob.account)
    unblock(ann, bob.bare)
    ann.send("<presence><status>for friends</status></presence>")
    ann.message(next_owner.jid, "Who are you?")
    assert next_owner.until(lambda e: e.get("from") == ann.jid).get("type") == "chat"
    assert next_owner.roster() == {}


def test_regions_catch_up_on_a_groups_changes_after_a_cut(regions):
    eu, us = regions.servers
    ann, bob, room = eu.account(), us.account(), "ended@" + SERVICE
    us.command("muc create", room=room, owner=us.account().jid)
    for name in "stays", "goes", "grows":
        group(eu, "create", name)
    group(eu, "add", "stays", jid=room)
    group(eu, "add", "stays", jid=bob.jid)
    cut(regions)
    us.command("muc destroy", room=room)
    group(eu, "add", "grows", jid=ann.jid)
    group(eu, "delete", "goes")
    heal(regions)
    eventually(lambda: shown(eu, "stays") == shown(us, "stays") == {bob.jid} and
               shown(us, "grows") == {ann.jid}, 30)
    assert us.request("group show", domain=DOMAIN, group="goes")["code"] == "not-found"


def test_a_group_of_everybody_has_all_regions_accounts_and_follows_its_domain(regions):
    eu, us = regions.servers
    members = {eu.account(domain=OTHER).jid, us.account(domain=OTHER).jid}
    for server, name in (eu, "first"), (us, "second"):
        group(server, "create", name, OTHER, everybody=True)
        members.add(us.account(domain=OTHER).jid)
        assert shown(eu, name, OTHER) == shown(us, name, OTHER) == members
    eu.ctl("region", "place", OTHER, "us", "--force")
    group(eu, "delete", "first", OTHER)
    cut(regions)
    assert shown(us, "second", OTHER) == members
    group(us, "delete", "second", OTHER)
    heal(regions)
    eu.ctl("region", "place", OTHER, "--force")


def test_an_invitation_is_revoked_from_any_region(regions):
    eu, us = regions.servers
    token = eu.command("invite create", domain=DOMAIN)["rows"][0]["token"]
    cut(regions)
    assert us.request("invite revoke", domain=DOMAIN, token=token)["code"] == "try-again"
    heal(regions)
    us.command("invite revoke", domain=DOMAIN, token=token)
    for server in eu, us:
        assert server.request("invite revoke", domain=DOMAIN, token=token)["code"] == "not-found"


# ---- moves ----------------------------------------------------------------------------------------------

def test_an_administrator_keeps_her_rights_when_she_moves(regions, person):
    eu, us = regions.servers
    boss = eu.account()
    eu.ctl("admin", "grant", boss.jid)
    eu.ctl("region", "move", boss.jid, "us")
    eventually(lambda: [[row["jid"] for row in s.command("admin grants").get("rows", [])]
                        for s in (eu, us)] == [[], [boss.jid]], 10)
    answer = person("us", boss).iq("set", "<command xmlns='http://jabber.org/protocol/commands' "
                                   "node='http://jabber.org/protocol/admin#add-user'/>", to=DOMAIN)
    assert answer.get("type") == "result"


def test_uploads_count_towards_the_quota_after_a_move(regions, person):
    def slot(c, size):
        return c.iq("get", "<request xmlns='urn:xmpp:http:upload:0' filename='a' size='%d'/>" % size,
                    to="upload." + DOMAIN)

    def upload(region, size):
        url = child(slot(person(region, ann), size)[0], "put").get("url")
        host, path = url.removeprefix("https://").split("/", 1)
        with Http(regions[region].http) as h:
            h.send("PUT /%s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s" % (
                path, host, size, "x" * size))
            assert h.answer().status == 201

    eu = regions["eu"]
    ann = eu.account()
    upload("eu", 600)
    eu.ctl("region", "move", ann.jid, "us")
    cut(regions)
    assert slot(person("us", ann), 600).get("type") == "error"
    upload("us", 300)
    heal(regions)
    eu.ctl("region", "move", ann.jid, "eu")
    assert eu.ctl_json("upload", "usage", ann.jid) == [{"bytes": 900, "today": 900}]


# ---- a restore ------------------------------------------------------------------------------------------

@pytest.mark.heavy
@pytest.mark.parametrize("lost", ["eu", "us"])
def test_only_an_operator_can_register_a_name_that_a_restore_has_lost(connect, tmp_path, lost):
    def register(server, user):
        a = connect(server=server).start().iq("set", "<query xmlns='jabber:iq:register'><username>%s"
                                              "</username><password>correct horse</password></query>" % user)
        return a.get("type") if a.get("type") == "result" else condition(a)

    with Regions(2, prepare=prepare) as regions:
        server = regions[lost]
        server.account()
        server.ctl("backup", tmp_path / "backup")
        assert register(server, "ann") == "result"
        server.ctl("restore", tmp_path / "backup", "--force")
        regions.until_linked()
        assert register(server, "ann") == "conflict"
        assert {row["outcome"]: row["accounts"] for row in server.command("region replace")["rows"]}[
            "missing"] == 1
        assert [register(s, "ann") for s in regions.servers] == ["conflict"] * 2
        for s in regions.servers:
            with pytest.raises(AuthFailed, match="not-authorized"):
                login(connect, s, provision("ann@" + DOMAIN))
        for s in (server, *regions.servers):
            login(connect, s, provision("cat@" + DOMAIN))
        assert register(server, "bob") == "result"
        server.ctl("account", "unregister", server.account("ann").jid)
        assert register(server, "ann") == "conflict"
        server.account("ann")


@pytest.mark.heavy
def test_a_region_that_joins_later_does_not_give_out_a_removed_name(connect):
    with Regions(1, prepare=prepare) as regions:
        regions["eu"].ctl("account", "unregister", regions["eu"].account("ann").jid)
        regions.add("us")
        regions.until_linked()
        answers = [connect(server=regions["us"]).start().iq(
            "set", "<query xmlns='jabber:iq:register'><username>%s</username>"
            "<password>correct horse</password></query>" % user) for user in ("ann", "bob")]
        assert [a.get("type") for a in answers] == ["error", "result"] and condition(answers[0]) == "conflict"
        with pytest.raises(AuthFailed, match="not-authorized"):
            login(connect, regions["us"], provision("ann@" + DOMAIN))
        regions["us"].account("ann")


def problems(server, check, **args):
    return " ".join("%(finding)s: %(advice)s" % row for row in server.command("check", **args)["rows"]
                    if row["check"] == check and row["status"] in ("warning", "error"))


def test_a_restored_region_asks_for_region_replace(regions, person, tmp_path):
    eu, us = regions.servers
    removed, stays = eu.account(), eu.account()
    eu.ctl("backup", tmp_path / "backup")
    eu.ctl("account", "unregister", removed.jid)
    assert "region replace" in eu.ctl("restore", tmp_path / "backup", "--force").stderr
    eventually(lambda: "region replace" in eu.log())
    assert "region replace" in problems(eu, "region", local=True)
    with pytest.raises(AuthFailed, match="account-disabled"):
        person("eu", removed)
    person("eu", stays)
    regions.until_linked()
    eu.ctl("region", "replace")
    person("eu", eu.account(removed.user))
    assert problems(eu, "region", local=True) == problems(us, "region", local=True) == ""


def test_a_queued_message_for_a_lost_account_comes_back(regions, person, tmp_path):
    us = regions["us"]
    us.ctl("backup", tmp_path / "backup")
    lost, sender = us.account(), person("eu")
    cut(regions)
    mistyped = sender.message("nobody@" + DOMAIN, "hello")
    sent = sender.message(lost.jid, "hello")
    us.ctl("restore", tmp_path / "backup", "--force")
    heal(regions)
    errors = [sender.until(lambda e: e.get("type") == "error") for _ in range(2)]
    assert {(e.get("id"), condition(e)) for e in errors} == {
        (mistyped, "service-unavailable"), (sent, "service-unavailable")}


def test_the_removal_of_a_lost_account_ends_its_subscriptions(regions, person, tmp_path):
    eu, us = regions.servers
    former = us.account()
    us.ctl("backup", tmp_path / "backup")
    us.ctl("account", "unregister", former.jid)
    lost, successor, contact = person("us"), person("us", us.account(former.user)), person("eu")
    befriend(lost, contact)
    befriend(successor, contact)
    us.ctl("restore", tmp_path / "backup", "--force")
    regions.until_linked()
    us.ctl("region", "replace")
    cut(regions)
    assert us.request("account unregister", jid=lost.bare)["code"] == "try-again"
    heal(regions)
    eu.ctl("account", "unregister", lost.bare)
    assert [contact.roster()[c.bare].get("subscription") for c in (lost, successor)] == ["none"] * 2
    assert eu.request("account unregister", jid=lost.bare)["code"] == "not-found"


def test_check_finds_regions_with_the_same_upload_url(regions):
    eu, us = regions.servers
    settings = us.config["host_types"]["people"]["plugins"]["upload"]
    for region in "eu", "us":
        settings["url"] = "https://%s.meerkat.test" % region
        us.write_config()
        us.ctl("reload")
        found = problems(eu, "upload", domain=DOMAIN)
        assert ("region us has the same upload.url" in found) == (region == "eu"), found

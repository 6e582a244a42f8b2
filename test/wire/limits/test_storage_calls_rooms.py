"""A room and a group take a few storage calls, and not some for each member or table."""

import contextlib
import re
import sqlite3
import time

import pytest

import mk
from mk.muc import Room
from mk.pubsub import Node, ok
from mk.server import DOMAIN

PASSWORD = "geheim12"
KEYS = ("<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'>"
        "<iter-count>4096</iter-count><salt>{0}</salt><server-key>{0}</server-key>"
        "<stored-key>{0}</stored-key></scram-credentials>").format("A" * 27 + "=")
HALL = Room("hall@conference." + DOMAIN)
ALL = {"domain": DOMAIN, "group": "all"}


def users(n):
    return ["u%03d@%s" % (k, DOMAIN) for k in range(n)]


def with_accounts(make_server, n, **plugins):
    """Only the first can log in."""
    s = make_server({"host_types": {"people": {"plugins": {"groups": {}, **plugins}}}})
    others = "".join("<user name='u%03d'>%s</user>" % (k, KEYS) for k in range(1, n))
    with open(s.path("in.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='u000' password='%s'/>%s"
                "</host></server-data>" % (DOMAIN, PASSWORD, others))
    s.ctl("account", "import", s.path("in.xml"))
    return s


def calls(s, step, op=r"\w+"):
    def so_far():
        return sum(map(int, re.findall(r'storage_operations_total{.*op="(?:%s)".*} (\d+)' % op,
                                       s.ctl("metrics").stdout)))
    time.sleep(5)
    before = so_far()
    step()
    time.sleep(1)
    return so_far() - before


def affiliations(s):
    return {r["jid"]: r["affiliation"] for r in s.command("muc affiliation", room=HALL.jid)["rows"]}


@pytest.mark.simulated(only=True)
def test_a_room_that_is_added_to_a_group(make_server, connect):
    """Without the message to each new member, which costs what any message does."""
    s = with_accounts(make_server, 230, muc={"tells_affiliations": False})
    everybody = users(230)
    s.command("group create", **ALL, everybody=True)
    s.command("muc create", room=HALL.jid, owner=everybody[1])
    s.command("muc affiliation", room=HALL.jid, jid=everybody[100], affiliation="outcast")
    s.command("muc affiliation", room=HALL.jid, jid=everybody[229], affiliation="member")
    others = {everybody[1]: "owner", everybody[100]: "outcast", everybody[229]: "member"}
    assert calls(s, lambda: s.command("group add", **ALL, jid=HALL.jid)) <= 40
    assert affiliations(s) == {**dict.fromkeys(everybody, "member"), **others}
    c = connect(mk.Account("u000", DOMAIN, PASSWORD), server=s)
    bookmarks = Node(c.bare, "urn:xmpp:bookmarks:1").items(c)
    assert [e.get("id") for e in bookmarks.iterfind(".//{*}item")] == [HALL.jid]
    assert calls(s, lambda: s.command("group remove", **ALL, jid=HALL.jid)) <= 60
    assert affiliations(s) == others
    assert not list(Node(c.bare, "urn:xmpp:bookmarks:1").items(c).iterfind(".//{*}item"))
    assert "group_given" not in str(s.command("storage export", jid=everybody[7])["rows"])


@pytest.mark.simulated(only=True)
def test_the_messages_to_a_rooms_new_members(make_server):
    s = with_accounts(make_server, 230)
    s.command("group create", **ALL, everybody=True)
    s.command("muc create", room=HALL.jid, owner=users(2)[1])
    assert calls(s, lambda: s.command("group add", **ALL, jid=HALL.jid)) <= 150
    assert HALL.jid in str(s.command("storage export", jid=users(8)[7])["rows"])


@pytest.mark.simulated(only=True)
def test_the_removal_of_an_account_whose_texts_others_share(make_server, connect):
    s = with_accounts(make_server, 230)
    sender, *recipients = users(230)
    c = connect(mk.Account("u000", DOMAIN, PASSWORD), server=s)
    c.send("".join("<message type='chat' to='%s'><body>for %s</body></message>" % (r, r) for r in recipients))
    time.sleep(70)
    assert calls(s, lambda: s.command("account unregister", jid=sender), "get|write") <= 100
    for r in recipients[::38]:
        assert "for " + r in str(s.ctl_json("mam", "messages", r))


def test_a_room_that_has_no_place_for_the_whole_group(make_server):
    s = with_accounts(make_server, 12, muc={"max_affiliations": 10})
    s.command("group create", **ALL, everybody=True)
    s.command("muc create", room=HALL.jid, owner=users(1)[0])
    assert "full" in s.request("group add", **ALL, jid=HALL.jid)["error"]
    assert sorted(affiliations(s)) == users(10)


@pytest.mark.simulated(only=True)
def test_adding_an_account_to_a_group_does_not_read_the_others(make_server):
    s = with_accounts(make_server, 12)
    s.command("group create", **ALL)
    outsider, *members = users(12)
    # Each reads the group's rooms, and what the account was given.
    assert calls(s, lambda: [s.command("group add", **ALL, jid=jid) for jid in members], "query") <= 27
    assert "is not in" in s.request("group remove", **ALL, jid=outsider)["error"]
    s.command("group remove", **ALL, jid=members[0])
    assert [row["jid"] for row in s.command("group show", **ALL)["rows"]] == members[1:]


def destroy(owner):
    ok(owner.iq("set", "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query>", to=HALL.jid))


@pytest.mark.simulated(only=True)
def test_a_room_that_is_made_and_destroyed(make_server, connect):
    s = make_server({})
    owner = connect(s.account(), server=s)
    assert calls(s, lambda: HALL.create(owner, "owner", persistentroom=1), "write|delete_range") <= 4
    assert calls(s, lambda: destroy(owner), "write|delete_range") <= 7


@pytest.mark.parametrize("members", [7, 8, 30])
def test_a_destroyed_room_leaves_no_affiliation(make_server, connect, members):
    s = make_server({})
    owner = connect(s.account(), server=s)
    HALL.create(owner, "owner", persistentroom=1)
    for jid in users(members):
        HALL.affiliation(owner, jid, "member")
    destroy(owner)
    s.stop()
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db:
        assert [db.execute("SELECT count(*) FROM muc_" + table).fetchone()[0]
                for table in ("room", "affiliation", "tombstone")] == [0, 0, 2]

"""The operator learns of rooms that have lost their last owner."""

import re

import pytest

from mk.api import Api, basic


@pytest.fixture
def s(make_server):
    server = make_server({"check": {"resolver": "127.0.0.1:1"}}, start=False)
    server.http = server.add_http(admin_user="root", admin_password="a long secret")
    return server.start()


def create(s, name, owner, domain=None):
    room = "%s@conference.%s" % (name, domain or s.domain)
    s.ctl("muc", "create", room, owner.jid)
    return room


def ownerless(s, **args):
    return sorted(r["subject"] for r in s.command("check", **args)["rows"] if "has no owner" in r["finding"])


@pytest.mark.parametrize("removal", ["account unregister", "storage erase"])
def test_the_removal_and_check_name_the_rooms(s, removal):
    leaves, stays = s.account(), s.account()
    s.ctl("domain", "add", "other.test", "people")
    first, shared, last = (create(s, name, leaves) for name in "abd")
    elsewhere = create(s, "e", leaves, "other.test")
    create(s, "c", stays)
    s.ctl("muc", "affiliation", shared, stays.jid, "owner")
    s.ctl("muc", "affiliation", first, stays.jid, "admin")
    said = s.ctl(*removal.split(), leaves.jid).stderr
    assert sorted(re.findall(r"(\S+) has lost its only owner", said)) == [first, last, elsewhere]
    assert ownerless(s) == [first, last, elsewhere]
    s.ctl("muc", "affiliation", first, stays.jid, "owner")
    assert ownerless(s, domain=s.domain) == [last]


def test_both_lists_are_limited(s):
    leaves = s.account()
    for k in range(25):
        create(s, "room%d" % k, leaves)
    said = s.ctl("account", "unregister", leaves.jid).stderr
    assert said.count("only owner") == 20 and said.count("the log has further warnings") == 1
    assert len(ownerless(s)) == 21


def test_a_removal_over_http_keeps_its_status(s):
    leaves = s.account()
    room = create(s, "a", leaves)
    with Api(s.http, basic("root", "a long secret")) as api:
        assert api("DELETE", "/api/v1/accounts/" + leaves.jid)[0] == 204
    assert ownerless(s) == [room]


def test_a_private_room_is_named_only_once_it_has_members(s):
    room = "family@conference." + s.domain
    s.ctl("muc", "create", room, room, "membersonly=1")
    assert ownerless(s) == []
    s.ctl("muc", "affiliation", room, s.account().jid, "member")
    assert ownerless(s) == [room]

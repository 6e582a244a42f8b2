"""Nicknames that are registered with the service, for all its rooms, as clients of ejabberd and
MongooseIM do it (XEP-0077; XEP-0045 7.10 for one room, 7.12)."""

import pytest

from mk import child, element, name, text, to_str
from mk.muc import MUC, Stage, error, fields, is_error, nick


def register(c, service, inner):
    return c.iq("set", "<query xmlns='%s'>%s</query>" % (MUC.IQ_REGISTER, inner), to=service)


def by_form(nick_, var="nick"):
    return element("x", MUC.DATA, "<field var='%s'><value>%s</value></field>" % (var, nick_),
                   type_="submit")


def registered(c, service):
    """The nickname, or None."""
    a = c.iq("get", "<query xmlns='%s'/>" % MUC.IQ_REGISTER, to=service)
    q = child(a, "query", MUC.IQ_REGISTER)
    assert a.get("type") == "result" and "nick" in fields(child(q, "x", MUC.DATA)), to_str(a)
    if child(q, "registered", MUC.IQ_REGISTER) is None:
        return None
    assert fields(child(q, "x", MUC.DATA))["nick"] == [text(q, "username", MUC.IQ_REGISTER)]
    return text(q, "username", MUC.IQ_REGISTER)


@pytest.mark.parametrize("how", [
    by_form, lambda n: by_form(n, "muc#register_roomnick"), lambda n: "<nick>%s</nick>" % n,
    lambda n: "<username>%s</username>" % n], ids=["form", "room-form", "nick", "username"])
def test_nobody_else_has_it(muc, how):
    mine = "nobody-else-%d" % id(how)
    x, y = muc.people("x", "y")
    assert registered(x, muc.service) is None
    assert register(x, muc.service, how(mine)).get("type") == "result"
    assert registered(x, muc.service) == mine and registered(y, muc.service) is None
    for room in (muc.room(), muc.room(persistentroom=1)):
        is_error(room.refused(y, mine), "cancel", "conflict", by=room.jid)
        room.join(y, "y")
        room.presence(y, nick_=mine)
        p = y.until(lambda e: name(e) == "presence" and e.get("type") == "error")
        is_error(p, "cancel", "conflict", by=room.jid)
        assert nick(room.join(x, mine).self) == mine
    is_error(muc.address().refused(y, mine), "cancel", "conflict")
    assert error(register(y, muc.service, how(mine))) == ("cancel", "conflict")


def test_another_one_takes_its_place(muc):
    x, y = muc.people("x", "y")
    room = muc.room()
    for n in ("first-of-x", "second-of-x", "second-of-x"):
        assert register(x, muc.service, by_form(n)).get("type") == "result"
    assert registered(x, muc.service) == "second-of-x"
    assert nick(room.join(y, "first-of-x").self) == "first-of-x"
    assert register(x, muc.service, "<remove/>").get("type") == "result"
    assert registered(x, muc.service) is None
    room.presence(y, nick_="second-of-x")
    assert nick(y.until(lambda e: name(e) == "presence" and e.get("type") is None)) == \
        "second-of-x"


def test_a_room_s_own_reservation_goes_first(muc):
    """7.10: who has it there by the room's list has it there, and the other one does not."""
    x, member = muc.people("x", "m")
    room = muc.room()
    room.set(muc.owner, affiliation="member", jid=member.bare, nick="twice")
    register(x, muc.service, by_form("twice"))
    is_error(room.refused(x, "twice"), "cancel", "conflict")
    assert nick(room.join(member, "twice").self) == "twice"


def test_it_is_discovered(muc):
    """7.12: also where the room itself has none for the user."""
    x = muc.person("x")
    room = muc.room()
    assert room.disco(x, "x-roomuser-item")[0] == []
    register(x, muc.service, by_form("discovered"))
    assert room.disco(x, "x-roomuser-item")[0] == [("conference", "text", "discovered")]


@pytest.mark.parametrize("inner,condition", [
    ("", "bad-request"), (by_form(""), "bad-request"), (by_form("  "), "not-acceptable"),
    (by_form("n" * 1000), "not-acceptable"), (by_form("n" * 2000), "jid-malformed")],
    ids=["nothing", "empty", "blank", "long", "too-long"])
def test_what_is_no_nickname(muc, inner, condition):
    assert error(register(muc.owner, muc.service, inner))[1] == condition


def test_it_lasts_as_long_as_the_account(make_server, connect):
    """Over a restart; when the account goes, it is free again."""
    s = make_server()
    account = s.account()
    muc = Stage(s, s.account, connect)
    x = muc.person("x", account)
    register(x, muc.service, by_form("lasting"))
    s.restart()
    muc = Stage(s, s.account, connect)
    room, y = muc.room(), muc.person("y")
    is_error(room.refused(y, "lasting"), "cancel", "conflict")
    s.ctl("account", "unregister", account.jid)
    assert nick(room.join(y, "lasting").self) == "lasting"


def test_the_service_has_a_vcard(muc):
    a = muc.owner.iq("get", "<vCard xmlns='vcard-temp'/>", to=muc.service)
    assert text(child(a, "vCard", "vcard-temp"), "FN", "vcard-temp")

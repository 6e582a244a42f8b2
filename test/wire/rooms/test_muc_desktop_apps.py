"""What Gajim, Dino, Movim and Conversations demand of rooms beyond the specifications."""

import time

import pytest

from mk import child, children, element, text, to_str
from mk.muc import MUC, Room, config_var, error, is_subject, item, submit

MAV = "urn:xmpp:muc:affiliations:1"


def ask_for_versions(room, c, since=None):
    """The stanzas of the join that have a version or are errors."""
    c.send(element("presence", None, element("x", MUC.JOIN, element("mav", MAV, since=since)),
                   to=room.at(c.nick)))
    got = [c.recv()]
    while not is_subject(got[-1]):
        got.append(c.recv())
    return [e for e in got if MAV in to_str(e) or e.get("type") == "error"]


def test_by_default_only_whole_lists_have_versions(muc):
    """Dino and Movim always ask. Dino forgets members if the feature is advertised, Movim at a difference."""
    room, c = muc.room(whois="anyone", membersonly=1), muc.person("dino")
    room.set(muc.owner, jid=c.bare, affiliation="member")
    assert MAV not in room.disco(c)[1]
    listed, own = (child(child(e, "x"), "mav").attrib for e in ask_for_versions(room, c))
    assert listed == own and list(own) == ["until"]
    room.set(muc.owner, jid="absent@" + muc.server.domain, affiliation="member")
    room.set(muc.owner, jid=c.bare, affiliation="admin")
    changes = room.got(c)
    assert [item(e).get("affiliation") for e in changes] == ["member", "admin"]
    assert MAV not in "".join(map(to_str, changes))
    room.leave(c)
    version, *people = child(ask_for_versions(room, c, own["until"])[0], "x")
    assert version.get("since") is None and len(people) == 3
    assert ask_for_versions(muc.room(whois="moderators"), c) == []


@pytest.mark.parametrize("private", [0, 1])
@pytest.mark.parametrize("before", [0, 1])
@pytest.mark.workaround("muc.private-archive")
def test_the_changed_name_of_the_archives_setting_counts(muc, private, before):
    room, names = muc.room(persistentroom=1, membersonly=private), ("enablelogging", "enablearchiving")
    for changed in names:
        for rest in {}, dict.fromkeys((*names, "{urn:meerkat:muc}shows_archiving"), before):
            room.configure(muc.owner, enablearchiving=before)
            room.configure(muc.owner, **{**rest, changed: 1 - before})
            is_monal = private and rest and changed == "enablelogging"
            shown = room.config(muc.owner)
            assert {int(shown["muc#roomconfig_" + n][0]) for n in names} == {1 if is_monal else 1 - before}


@pytest.mark.parametrize("field", ["enablelogging", "enablearchiving"])
@pytest.mark.parametrize("wanted", [0, 1])
def test_a_form_that_is_sent_twice_keeps_its_effect(muc, field, wanted):
    room = muc.room(persistentroom=1, enablearchiving=1 - wanted)
    values = {var: value for var, value in room.config(muc.owner).items() if var != "FORM_TYPE"}
    for _ in range(2):
        answer = room.owner_iq(muc.owner, "set", submit(MUC.CONFIG, {**values, config_var(field): wanted}))
        assert answer.get("type") == "result"
        assert room.config(muc.owner)[config_var("enablearchiving")] == [str(wanted)]


@pytest.mark.parametrize("wanted", [0, 1])
def test_enablearchiving_decides_in_a_form_without_hidden_fields(muc, wanted):
    room = muc.room(persistentroom=1, enablearchiving=1 - wanted)
    for _ in range(2):
        room.configure(muc.owner, enablearchiving=wanted, enablelogging=1 - wanted)
        assert room.config(muc.owner)[config_var("enablearchiving")] == [str(wanted)]


def test_a_form_that_removes_the_password_can_be_sent_twice(muc):
    room = muc.room(persistentroom=1, passwordprotectedroom=1, roomsecret="old")
    values = {var: value for var, value in room.config(muc.owner).items() if var != "FORM_TYPE"}
    values[config_var("passwordprotectedroom")] = 0
    for _ in range(2):
        room.owner_iq(muc.owner, "set", submit(MUC.CONFIG, values))
        assert "muc_unsecured" in room.disco(muc.owner)[1]


def after_each_of_two_submissions(muc, room, changes):
    """The owner changes these fields of the whole form. Returns the room's form, which must not differ."""
    values = {var: value for var, value in room.config(muc.owner).items() if var != "FORM_TYPE"}
    results = []
    for _ in range(2):
        answer = room.owner_iq(muc.owner, "set", submit(MUC.CONFIG, {**values, **changes}))
        assert answer.get("type") == "result", to_str(answer)
        results.append(room.config(muc.owner))
    assert results[1] == results[0]
    return results[1]


@pytest.mark.workaround("muc.password-checkbox")
@pytest.mark.parametrize("checkbox", [0, 1])
def test_a_form_that_sets_a_password_can_be_sent_twice(muc, checkbox):
    room = muc.room()
    after_each_of_two_submissions(muc, room, {config_var("passwordprotectedroom"): checkbox,
                                              config_var("roomsecret"): "sesame"})
    assert "not-authorized" in to_str(room.refused(muc.person()))
    room.join(muc.person(), password="sesame")


@pytest.mark.parametrize("members_only", [0, 1])
def test_a_form_that_demotes_an_owner_can_be_sent_twice(muc, members_only):
    room = muc.room(membersonly=members_only)
    stays, goes, admin = ("%s@%s" % (user, muc.server.domain) for user in ("stays", "goes", "es"))
    room.configure(muc.owner, roomowners=[muc.owner.bare, stays, goes], roomadmins=[admin])
    now = after_each_of_two_submissions(muc, room, {config_var("roomowners"): [muc.owner.bare, stays],
                                                    config_var("roomadmins"): []})
    assert now[config_var("roomadmins")] == [goes]
    now = after_each_of_two_submissions(muc, room, {config_var("roomadmins"): []})
    assert now[config_var("roomadmins")] == []


@pytest.mark.parametrize("persistent", [0, 1])
def test_a_form_with_any_one_change_can_be_sent_twice(muc, persistent):
    form = muc.room(persistentroom=persistent).form(muc.owner)
    others = {"text-single": ["7", ""], "text-private": ["sesame"], "boolean": ["0", "1"],
              "jid-multi": [[muc.owner.bare, "other@" + muc.server.domain]]}
    for field in children(form, "field"):
        options = [text(o, "value", MUC.DATA) for o in children(field, "option")]
        for value in options or others.get(field.get("type"), []):
            room = muc.room(persistentroom=persistent)
            whole = {var: v for var, v in room.config(muc.owner).items() if var != "FORM_TYPE"}
            filled = submit(MUC.CONFIG, {**whole, field.get("var"): value})
            first, second = [(room.owner_iq(muc.owner, "set", filled).get("type"), room.config(muc.owner))
                             for _ in range(2)]
            assert second == first, (field.get("var"), value)
            room.destroy(muc.owner)


def test_a_notice_of_a_new_member_is_not_stored(muc):
    """Apps would apply the archived notice after the member's removal."""
    room, c = muc.populated("dino", whois="anyone")
    room.set(muc.owner, jid="absent@" + muc.server.domain, affiliation="member")
    (notice,) = room.got(c)
    assert child(notice, "no-store", "urn:xmpp:hints") is not None and child(notice, "stanza-id") is None


@pytest.mark.workaround("muc.cut-lists")
@pytest.mark.parametrize("resource", ["movim8fK2", "Movim.Xq3a9b/0123"])
def test_a_form_with_one_value_in_each_field_demotes_nobody(muc, resource):
    """Movim submits the last address of each list."""
    room, movim = muc.room(), muc.person(account=muc.owner.account, resource=resource)
    people = {a: ["%s%d@%s" % (a, k, muc.server.domain) for k in (1, 2)] for a in ("admin", "owner")}
    room.configure(muc.owner, roomadmins=people["admin"], roomowners=people["owner"] + [muc.owner.bare])
    room.configure(movim, **{var.split("_")[1]: values[-1:]
                             for var, values in room.config(muc.owner).items() if "config_room" in var})
    assert room.jids(muc.owner, "admin") == people["admin"]
    assert room.jids(muc.owner, "owner") == sorted(people["owner"] + [muc.owner.bare])
    assert "keep their rank" in "".join(map(to_str, room.got(movim)))
    room.configure(movim, roomadmins=people["admin"][:1])
    assert room.jids(muc.owner, "admin") == people["admin"][:1]


@pytest.mark.workaround("muc.cut-lists")
def test_an_owner_inside_the_room_learns_that_nobody_was_demoted(muc):
    room, movim = muc.room(), muc.person(resource="movim1")
    room.join(movim)
    room.configure(muc.owner, roomowners=[muc.owner.bare, movim.bare])
    room.configure(movim, roomadmins=[], roomowners=[movim.bare])
    assert "keep their rank" in "".join(map(to_str, room.got(movim)))


@pytest.mark.parametrize("rank", ["admin", "owner"])
def test_the_form_of_any_other_app_demotes_down_to_one_address(muc, rank):
    """XEP-0045 10.2"""
    room, (stays, goes) = muc.room(), ("%s@%s" % (user, muc.server.domain) for user in ("stays", "goes"))
    lists = {"roomadmins": [stays], "roomowners": [muc.owner.bare]}
    room.configure(muc.owner, **{**lists, "room%ss" % rank: lists["room%ss" % rank] + [goes]})
    room.configure(muc.owner, **lists)
    assert goes not in room.jids(muc.owner, rank)


@pytest.mark.parametrize("type_", ["groupchat", "chat"])
def test_an_occupant_can_not_date_a_message_in_the_name_of_the_server(muc, type_):
    room, c = muc.populated("reader")
    delay = "<delay xmlns='urn:xmpp:delay' from='%s' stamp='%d-01-01T00:00:00Z'/>"
    muc.owner.message(room.jid if type_ == "groupchat" else room.at("reader"), "old", type_,
                      more=delay % (muc.server.domain, 2001) + delay % (muc.owner.bare, 2002))
    got = to_str(c.until(lambda e: child(e, "body") is not None))
    assert "2001-" not in got and "2002-" in got


@pytest.mark.workaround("muc.password-checkbox")
def test_a_new_password_counts_without_its_checkbox(muc):
    room, c = muc.room(), muc.person()
    room.configure(muc.owner, passwordprotectedroom=0, roomsecret="sesame")
    assert "not-authorized" in to_str(room.refused(c))
    room.configure(muc.owner, passwordprotectedroom=0, roomsecret="sesame")
    assert 110 in room.join(c).codes


def test_members_learn_whether_they_may_invite_and_write_privately(muc):
    """Conversations offers both only as the room's information says."""
    info = muc.room(membersonly=1, allowinvites=1, allowpm="none").disco(muc.owner)[2]
    assert (info["muc#roomconfig_allowinvites"], info["muc#roomconfig_allowpm"]) == (["1"], ["none"])


@pytest.mark.parametrize("has_form", [False, True])
def test_an_invitation_unlocks_a_new_room(muc, has_form):
    """Dino configures no room. An owner who has the form may be about to make it private."""
    room, guest = muc.address(), muc.person()
    room.join(muc.owner)
    if has_form:
        room.form(muc.owner)
    muc.owner.send(element("message", None, element("x", MUC.USER, element("invite", None, to=guest.bare)),
                           to=room.jid))
    guest.until(room.is_mine)
    assert 110 in room.join(guest).codes
    assert ({"muc_membersonly", "muc_hidden"} if has_form else {"muc_open"}) <= set(room.disco(guest)[1])


@pytest.mark.simulated(only=True)
def test_a_new_room_opens_unless_it_is_being_configured(muc):
    untouched, asked, refused = rooms = [muc.address() for _ in range(3)]
    for room in rooms:
        room.join(muc.owner)
    asked.form(muc.owner)
    assert refused.send_config(muc.owner, membersonly=1, whois="none").get("type") == "error"
    for _ in range(6):
        time.sleep(51)
        muc.owner.ping()
    guest = muc.person()
    assert item(untouched.join(guest).self).get("affiliation") == "none"
    assert all("item-not-found" in to_str(room.refused(guest)) for room in (asked, refused))


def test_the_rooms_of_a_disabled_domain_are_refused_only_temporarily(muc):
    """Otherwise Monal deletes their bookmarks."""
    muc.server.ctl("domain", "add", "off.test", "people")
    for command, kind in ("disable", "wait"), ("remove", "cancel"):
        muc.server.command("domain " + command, domain="off.test")
        assert error(Room("a@conference.off.test").refused(muc.owner)) == (kind, "remote-server-not-found")


def test_a_difference_takes_a_banned_member_off_the_list(versioned_muc):
    """Otherwise apps would go on encrypting for him."""
    room, owner, c = versioned_muc.room(whois="anyone"), versioned_muc.owner, versioned_muc.person()
    room.set(owner, jid="eve@" + c.domain, affiliation="member")
    version = child(child(ask_for_versions(room, c)[0], "x"), "mav").get("until")
    room.leave(c)
    room.set(owner, jid="eve@" + c.domain, affiliation="outcast")
    room.set(owner, jid="bob@" + c.domain, affiliation="member")
    _, *people = child(ask_for_versions(room, c, version)[0], "x")
    assert [e.get("affiliation") for e in people] == ["none", "member"]

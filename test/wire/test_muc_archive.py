"""Archives of rooms (XEP-0313 5.1.4, 6.1.2): one id for all, who may read, whose address is
seen, history after the room was read from storage again, the end of it. And affiliations
of accounts that are no more."""

import time

import pytest

import mk
from mk import child, name, text
from mk.muc import MUC, Stage, bodies, codes, error, item, user

MAM = "urn:xmpp:mam:2"
RSM = "http://jabber.org/protocol/rsm"


@pytest.fixture(scope="module")
def _mam():
    s = mk.Server({"host_types": {"people": {"plugins": {
        "mam": {}, "muc": {"hibernate": "1s"}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def stage(_mam, connect):
    yield Stage(_mam, _mam.account, connect)
    assert _mam.alive(), _mam.log()[-4000:]


def with_(jid):
    return ("<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>%s</value>"
            "</field><field var='with'><value>%s</value></field></x>" % (MAM, jid))


def archived(stage, *nicks, **config):
    config.setdefault("persistentroom", 1)
    config.setdefault("enablelogging", 1)
    return stage.populated(*nicks, **config)


def test_ids_are_those_of_the_archive(stage):
    room, x = archived(stage, "x")
    room.say(x, "one")
    room.say(x, "two")
    seen = room.got(x)
    room.send_subject(stage.owner, "three")
    seen += room.settled(x, stage.owner)[0]
    seen = [m for m in seen if name(m) == "message"]
    a, got = room.query(x)
    assert a.get("type") == "result"
    assert [room.stanza_id(m) for m in seen] == list(got)
    assert [text(m, "body") or text(m, "subject") for m in got.values()] == \
        ["one", "two", "three"]
    for m in got.values():
        assert m.get("to") is None and m.get("type") == "groupchat"
    assert [m.get("from") for m in got.values()] == \
        [room.at("x"), room.at("x"), room.at("owner")]


def test_it_is_announced(stage):
    room, x = archived(stage, "x")
    assert MAM in room.disco(x)[1]
    y = stage.person()
    assert 170 in room.join(y).codes
    temporary = stage.room(persistentroom=0)
    assert MAM not in temporary.disco(x)[1]
    assert 170 not in temporary.join(stage.person()).codes


def test_real_addresses_are_for_those_who_see_them(stage):
    room, x = archived(stage, "x", whois="moderators")
    room.say(x, "hello")
    room.settled(x, stage.owner)
    for c, sees in ((stage.owner, True), (x, False), (stage.person(), False)):
        m, = room.query(c)[1].values()
        assert (user(m) is not None) == sees
        assert not sees or item(m).get("jid") == x.jid
        a, got = room.query(c, with_(x.bare))
        assert len(got) == 1 if sees else error(a) == ("auth", "forbidden")


def test_earlier_authors_stay_anonymous(stage):
    room, x = archived(stage, "x")
    room.said(x, "anonymous")
    room.configure(stage.owner, whois="anyone")
    room.said(x, "in the open")
    assert [item(m).get("jid") for m in room.archive(stage.owner).values()] == [x.jid] * 2
    stage.server.restart()
    reader = stage.person()
    before, after = room.archive(reader).values()
    assert user(before) is None and item(after).get("jid") == x.jid and not codes(after)
    assert error(room.query(reader, with_(x.bare))[0]) == ("auth", "forbidden")
    assert x.bare not in stage.server.ctl("mam", "room", room.jid, reader.bare).stdout
    assert [user(m) for m in room.join(reader).history] == [None] * 2


def test_a_room_that_shows_addresses_before_its_first_message_hides_none(stage):
    room, x = archived(stage, "x")
    room.configure(stage.owner, whois="anyone")
    room.said(x, "hello")
    m, = room.query(x, with_(x.bare))[1].values()
    assert item(m).get("jid") == x.jid


def test_an_address_that_somebody_claims_is_not_kept(stage):
    room, x = archived(stage, "x", whois="anyone")
    x.send("<message type='groupchat' to='%s'><body>hello</body><x xmlns='%s'>"
           "<item jid='boss@meerkat.test'/></x></message>" % (room.jid, MUC.USER))
    room.settled(x)
    m, = room.query(x)[1].values()
    assert item(m).get("jid") == x.jid


def test_who_may_enter_may_read(stage):
    room, x = archived(stage, "x")
    room.say(x, "hello")
    room.settled(x)
    stranger, banned = stage.people("s", "b")
    room.set(stage.owner, affiliation="outcast", jid=banned.bare)
    assert len(room.query(stranger)[1]) == 1
    assert error(room.query(banned)[0]) == ("auth", "forbidden")
    room.set(stage.owner, affiliation="member", jid=x.bare)
    room.configure(stage.owner, membersonly=1)
    assert error(room.query(stranger)[0]) == ("auth", "forbidden")
    room.leave(x)
    assert len(room.query(x)[1]) == 1
    room.configure(stage.owner, membersonly=0, passwordprotectedroom=1, roomsecret="secret")
    assert error(room.query(stranger)[0]) == ("auth", "forbidden")
    room.join(stranger, password="secret")
    assert len(room.query(stranger)[1]) == 1


def test_no_private_messages_and_nothing_that_was_refused(stage):
    room, x, y = archived(stage, "x", "y", moderatedroom=1)
    room.say(x, "no voice")
    x.message(room.at("y"), "psst", "chat")
    room.settled(x, y, stage.owner)
    assert room.query(stage.owner)[1] == {}


def test_pages(stage):
    room, x = archived(stage, "x")
    for k in range(5):
        room.say(x, "m%d" % k)
    room.settled(x)
    a, got = room.query(x, "<set xmlns='%s'><max>2</max><before/></set>" % RSM)
    assert [text(m, "body") for m in got.values()] == ["m3", "m4"]
    fin = child(a, "fin", MAM)
    first = text(child(fin, "set", RSM), "first", RSM)
    got = room.query(x, "<set xmlns='%s'><max>2</max><before>%s</before></set>" % (
        RSM, first))[1]
    assert [text(m, "body") for m in got.values()] == ["m1", "m2"]


def test_history_after_the_room_was_asleep(stage):
    """The room has left memory when its gauge says so; who enters gets the end of the
    archive, each with its time and its id."""
    room, x = archived(stage, "x", maxhistoryfetch=3)
    for k in range(5):
        room.say(x, "m%d" % k)
    ids = list(room.query(x)[1])
    room.settled(x)
    room.leave(x)
    room.leave(stage.owner)

    def loaded():
        out = stage.server.ctl("metrics").stdout
        return float(next(line for line in out.splitlines()
                          if line.startswith("meerkat_muc_loaded_total")
                          and "people" in line).split()[-1])
    before = loaded()
    y = stage.person()
    while True:
        j = room.join(y)
        assert bodies(j.history) == ["m2", "m3", "m4"]
        assert [room.stanza_id(m) for m in j.history] == ids[2:]
        room.leave(y)
        if loaded() > before:
            break
        time.sleep(1.2)                # longer than `hibernate`: try again


def test_nothing_is_left_when_the_room_ends(stage):
    room, x = archived(stage, "x")
    room.say(x, "hello")
    room.settled(x)
    assert room.destroy(stage.owner).get("type") == "result"
    x.until(lambda e: name(e) == "presence" and e.get("type") == "unavailable")
    stage.owner.until(lambda e: name(e) == "presence" and e.get("type") == "unavailable")
    room.create(stage.owner, "owner", persistentroom=1, enablelogging=1)
    room.join(x, "x")
    assert room.query(x)[1] == {}
    # A room that becomes temporary has not ended yet.
    room.say(x, "again")
    room.settled(x)
    room.configure(stage.owner, persistentroom=0)
    room.configure(stage.owner, persistentroom=1)
    assert [text(m, "body") for m in room.query(x)[1].values()] == ["again"]


def test_a_room_that_has_stopped_archiving_keeps_its_archive_until_it_ends(stage):
    room = stage.room(persistentroom=1, enablelogging=1)
    room.said(stage.owner, "old")
    room.configure(stage.owner, persistentroom=0, enablelogging=0)
    room.said(stage.owner, "not archived")
    room.configure(stage.owner, persistentroom=1)
    assert [text(m, "body") for m in room.archive(stage.owner).values()] == ["old"]


def test_none_without_logging(stage):
    room, x = archived(stage, "x", enablelogging=0)
    assert MAM not in room.disco(x)[1]
    room.say(x, "hello")
    room.settled(x)
    assert room.query(x)[1] == {}
    room.configure(stage.owner, enablelogging=1)
    got, = room.settled(x)
    assert any(170 in codes(m) for m in got if name(m) == "message")
    room.say(x, "from now on")
    room.settled(x)
    assert [text(m, "body") for m in room.query(x)[1].values()] == ["from now on"]


@pytest.mark.parametrize("wishes", [{"enablelogging": 0}, {"enablelogging": 0, "enablearchiving": 1}],
                         ids=["Monal", "Conversations"])
def test_a_private_group_of_an_app_has_an_archive(stage, wishes):
    """They return the whole form, in which they turn off a public log if it offers one."""
    room, owner = stage.address(), stage.owner
    room.join(owner, "owner")
    wishes = dict(wishes, persistentroom=1, membersonly=1, whois="anyone")
    room.configure(owner, **{var: wishes.get(var.removeprefix("muc#roomconfig_"), values)
                             for var, values in room.config(owner).items() if var and "#" in var})
    room.said(owner, "for the absent")
    assert [text(m, "body") for m in room.archive(owner).values()] == ["for the absent"]


def test_owners_and_commands_switch_the_archive_by_both_names(stage, _mam):
    room = stage.room(persistentroom=1)
    for field in ("enablearchiving", "enablelogging"):
        room.configure(stage.owner, **{field: 0})
        assert MAM not in room.disco(stage.owner)[1]
        _mam.ctl("muc", "config", room.jid, field + "=1")
        assert MAM in room.disco(stage.owner)[1]
    assert "muc#roomconfig_enablelogging" in _mam.ctl("muc", "config", room.jid).stdout


def test_a_chat_state_has_no_id_that_the_archive_would_refuse(stage):
    room, x = archived(stage, "x")
    x.send("<message to='%s' type='groupchat' id='typing'>"
           "<composing xmlns='http://jabber.org/protocol/chatstates'/></message>" % room.jid)
    assert child(x.until(lambda e: e.get("id") == "typing"), "stanza-id", mk.NS.SID) is None


def test_a_temporary_room_archives_if_its_owner_enables_logging(stage):
    room = stage.room()
    owner = stage.owner
    assert room.config(owner)["muc#roomconfig_enablearchiving"] == ["0"] and MAM not in room.disco(owner)[1]
    room.said(owner, "before")
    room.configure(owner, enablelogging=1)
    assert room.config(owner)["muc#roomconfig_enablearchiving"] == ["1"] and MAM in room.disco(owner)[1]
    room.said(owner, "temporary")
    room.configure(owner, persistentroom=1)
    room.said(owner, "persistent")
    room.configure(owner, persistentroom=0, enablelogging=1)
    assert [text(m, "body") for m in room.archive(owner).values()] == ["temporary", "persistent"]
    room.leave(owner)
    room.create(owner, "owner", enablelogging=1)
    assert room.archive(owner) == {}


def test_the_archive_of_a_temporary_room_outlives_an_upgrade_but_no_crash(make_server, connect):
    s = make_server()
    stage = Stage(s, s.account, connect)
    room = stage.room(enablelogging=1)
    room.said(stage.owner, "before")
    s.ctl("upgrade", "--strict")
    room.said(stage.owner, "after")
    assert [text(m, "body") for m in room.archive(stage.owner).values()] == ["before", "after"]
    s.restart(hard=True)
    stranger = stage.person("stranger")
    room.create(stranger, enablelogging=1)
    assert room.archive(stranger) == {}


def status_messages(got):
    return [codes(m) for m in got if name(m) == "message" and not bodies([m]) and codes(m)]


def test_occupants_hear_when_archiving_starts_and_ends(stage):
    """10.2.1: 170 and 171 when what is said is archived from now on, or no longer, whatever
    change has led to it."""
    room, x = stage.populated("x", persistentroom=0, enablelogging=0)
    for config, told in (
            (dict(enablelogging=1), {170}),
            (dict(persistentroom=1), {104}),
            (dict(enablelogging=0), {171}),
            (dict(enablelogging=1), {170}),
            (dict(persistentroom=0), {104})):
        room.configure(stage.owner, **config)
        assert set().union(*status_messages(room.got(x))) == told, config


def test_the_maker_hears_that_a_new_room_is_archived(stage):
    """7.2.12: it entered before there was an archive."""
    room = stage.address()
    assert 170 not in room.join(stage.owner, "owner").codes
    room.configure(stage.owner, persistentroom=1, enablelogging=1)
    assert {170} in status_messages(room.got(stage.owner))


def test_archives_come_and_go_while_people_are_inside(make_server, connect):
    """An operator stops the plugin that keeps them, and starts it again."""
    s = make_server({"host_types": {"people": {"plugins": {"mam": {}}}}})
    muc = Stage(s, s.account, connect)
    room, x = muc.populated("x", persistentroom=1, enablelogging=1)
    for command, code in (("stop", 171), ("start", 170)):
        s.ctl("plugin", command, "mam")
        room.say(x, command)
        got = room.settled(x)[0]
        assert status_messages(got) == [{code}] and bodies(got) == [command]
        assert got.index([m for m in got if codes(m) == {code}][0]) == 0


def test_there_is_no_such_room(stage):
    a, got = stage.address().query(stage.person())
    assert error(a) == ("cancel", "item-not-found") and not got


# ---- accounts that are no more -----------------------------------------------------------------

def test_affiliations_go_with_their_account(stage):
    account = stage.server.account()
    gone = stage.person("gone", account)
    rooms = [stage.room(persistentroom=1) for _ in range(3)]
    for r in rooms:
        r.set(stage.owner, affiliation="admin", jid=gone.bare)
    stage.server.ctl("account", "unregister", account.jid)
    for r in rooms:
        while gone.bare in r.jids(stage.owner, "admin"):
            pass
        assert r.jids(stage.owner, "owner") == [stage.owner.bare]


def test_the_namespace_before(stage):
    """Clients of MongooseIM ask by urn:xmpp:mam:1, and are answered in kind."""
    room, x = archived(stage, "x")
    room.say(x, "one")
    room.settled(x, stage.owner)
    old = "urn:xmpp:mam:1"
    assert old in room.disco(x)[1]
    x.send("<iq type='set' id='old' to='%s'><query xmlns='%s'/></iq>" % (room.jid, old))
    result = child(x.until(lambda e: name(e) == "message"), "result", old)
    assert text(child(child(result, "forwarded"), "message"), "body") == "one"
    assert child(x.until(lambda e: e.get("id") == "old"), "fin", old) is not None

"""Users and room owners delete their own history and files, and nobody else's (docs/chat/self-service.md)."""

import time

import pytest

import mk
from mk import child, children, sim, text
from mk.backends import metric
from mk.light import Light
from mk.muc import Stage, bodies
from support import device_passwords, upload
from support.admin import Run, done
from support.history import DELETE, DELETE_FILE, RETENTION, SETTINGS, api, items, until_deleted
from support.tombstones import UNARCHIVED, archive, has_secret, say, send, stopped

pytestmark = pytest.mark.simulated(only=True)
HOUR = 3600
KINDS = pytest.mark.parametrize("kind", ["muc", "light"])


@pytest.fixture
def s():
    server = mk.Server(SETTINGS)
    server.http = server.add_http()
    yield server.start()
    server.close()


@pytest.fixture
def user(s, connect):
    return lambda account=None: connect(account or s.account(), server=s, presence="")


@pytest.fixture
def room_of(s, connect):
    def make(kind, owner, member):
        if kind == "light":
            return Light(s, s.account, connect).room(owner, member)
        stage = Stage(s, s.account, connect)
        room = stage.room(persistentroom=int(kind == "muc"), enablelogging=1)
        room.affiliation(stage.owner, owner.bare, "owner")
        room.affiliation(stage.owner, member.bare, "admin")
        room.join(owner, "a")
        return room
    return make


def configure(s, plugin, **settings):
    plugins = s.config["host_types"]["people"]["plugins"]
    plugins[plugin] = {k: v for k, v in {**plugins.get(plugin, {}), **settings}.items() if v is not None}
    s.write_config()
    s.command("reload")


def wait(hours):
    time.sleep(3)
    sim.skip(hours * HOUR)
    time.sleep(5)


def keep(s, c, address, days, **more):
    return api(s, c, "PUT", "/archives/%s/retention" % address, {"days": days, **more})[0]


def stored(s, address):
    rows = s.command("mam messages", address=address).get("rows", [])
    return [r["message"].split("<body>")[1].split("<")[0] for r in rows if "<body>" in r["message"]]


def test_it_is_off_by_default(s, user):
    a, b = user(), user()
    send(a, b.bare, "record")
    path, files = upload.upload(s, a, b"12345"), "/accounts/%s/files" % a.bare
    assert keep(s, a, a.bare, 1) == 204
    configure(s, "mam", user_deletion=None)
    assert api(s, a, "GET", "/accounts/%s/features" % a.bare)[1]["deletion"] is False
    assert api(s, a, "DELETE", "/archives/" + a.bare)[0] == keep(s, a, a.bare, 2) == 403
    assert api(s, a, "DELETE", "%s/%s" % (files, *items(s, a, files, "id")))[0] == 403
    assert [Run(a, node).error for node in (DELETE, RETENTION, DELETE_FILE)] == ["forbidden"] * 3
    wait(26)
    assert stored(s, a.bare) == ["record"] and upload.get(s, path).status == 200


@KINDS
def test_nobody_reads_or_deletes_what_is_anothers(s, user, room_of, kind):
    a, b = user(), user()
    room = room_of(kind, a, b)
    say(a, room.jid, "ours")
    send(a, b.bare, "hers")
    path, hers, his = upload.upload(s, a, b"12345"), "/accounts/" + a.bare, "/accounts/" + b.bare
    things = ("/files/" + items(s, a, hers + "/files", "id")[0],
              "/invitations/" + api(s, a, "POST", hers + "/invitations", {})[1]["token"])
    for address in a.bare, room.jid, "no" + room.jid:
        assert keep(s, b, address, 1) == 403
        for method, rest in (("DELETE", ""), ("DELETE", "?with=" + b.bare), ("DELETE", "?dry-run=true"),
                             ("DELETE", "/messages?days=0"), ("GET", "/retention"), ("GET", "/deletions")):
            assert api(s, b, method, "/archives/" + address + rest)[0] == 403
    for rest in "/conversations", "/owned-rooms", "/files", "/invitations":
        assert api(s, b, "GET", hers + rest)[0] == 403
        assert rest == "/conversations" or items(s, b, his + rest, "any") == []
    assert [api(s, b, "DELETE", whose + x)[0] for x in things for whose in (hers, his)] == [403, 404] * 2
    assert api(s, b, "POST", hers + "/invitations", {})[0] == 403
    assert Run(b, DELETE).fills(scope="room", address=room.jid).fills(confirm="1").error == "forbidden"
    assert Run(b, DELETE).fills(scope="room", address=a.bare).error == "bad-request"
    time.sleep(5)
    assert archive(a) == ["hers"] and archive(a, room.jid) == ["ours"] and upload.get(s, path).status == 200
    assert len(items(s, a, hers + "/invitations", "link")) == 1


def test_bad_input_deletes_nothing(s, user, room_of):
    a, b = user(), user()
    send(a, b.bare, "stays")
    for rest in "?with=", "?with=" + b.jid, "?whith=" + b.bare, "?with=@", "?days=3":
        assert api(s, a, "DELETE", "/archives/" + a.bare + rest)[0] == 400, rest
    assert keep(s, a, a.bare, -1) == keep(s, a, a.bare, 91) == keep(s, a, a.bare, 2 ** 62) == 400
    assert keep(s, a, room_of("temporary", a, b).jid, 1) == 400
    for fields in {}, {"scope": "conversation"}, {"scope": "all", "address": b.bare}:
        assert Run(a, DELETE).fills(**fields).error == "bad-request"
    done(Run(a, DELETE).fills(scope="all").fills(confirm="0"))
    done(Run(a, DELETE).fills(scope="all", confirm="0").fills())
    for node in DELETE, RETENTION:
        for address in b.bare, b.account.user:
            form = Run(a, node).fills(scope="conversation", address=address).x
            assert ("Check the address" in text(form, "instructions")) == (address != b.bare)
    assert Run(a, RETENTION).fills(scope="all").fills(days="91").error == "bad-request"
    assert archive(a) == ["stays"]


@KINDS
def test_the_menus_of_an_app(s, user, room_of, kind):
    a, b, c = user(), user(), user()
    room = room_of(kind, a, b)
    assert items(s, a, "/accounts/%s/owned-rooms" % a.bare, "room") == [room.jid]
    say(a, room.jid, "secret")
    send(a, b.bare, "one")
    send(a, c.bare, "two")
    done(Run(a, DELETE).fills(scope="room", address=room.jid).fills(confirm="1"))
    say(a, room.jid, "later")
    until_deleted(s, room.jid)
    assert archive(a, room.jid) == ["later"] and not has_secret(s, b.bare)
    assert kind == "light" or bodies(room.join(user(), "late").history) == ["later"]
    done(Run(a, DELETE).fills(scope="conversation", address=b.bare).fills(confirm="1"))
    assert archive(a) == ["two"]
    done(Run(a, DELETE).fills(scope="all").fills(confirm="1"))
    assert archive(a) == [] and archive(c) == ["two"]
    done(Run(a, RETENTION).fills(scope="room", address=room.jid).fills(days="7"))
    assert Run(a, RETENTION).fills(scope="room", address=room.jid).values("days") == ["7"]


def test_an_app_with_a_device_password_may_delete(s, user):
    configure(s, "device-passwords")
    a = user(device_passwords.add(s, s.account()))
    send(a, user().bare, "secret")
    done(Run(a, DELETE).fills(scope="all").fills(confirm="1"))
    assert archive(a) == []


def test_a_shorter_retention(s, user, room_of):
    a, b, c, d = user(), user(), user(), user()
    rooms = [room_of(kind, a, b) for kind in ("muc", "light")]
    for room in rooms:
        say(a, room.jid, "secret")
        assert keep(s, a, room.jid, 1) == 204
    send(a, b.bare, "old")
    send(c, a.bare, "other")
    d.close()
    send(c, d.bare, "secret", UNARCHIVED)
    assert keep(s, a, a.bare, 1, **{"with": b.bare}) == keep(s, d, d.bare, 1) == 204
    assert keep(s, b, b.bare, 1) == keep(s, b, b.bare, 0) == 204
    s.restart()
    wait(20)
    assert has_secret(s, b.bare) and has_secret(s, d.bare) and stored(s, a.bare) == ["old", "other"]
    send(user(a.account), b.bare, "new")
    wait(6)
    assert stored(s, a.bare) == ["other", "new"] and stored(s, b.bare) == ["old", "new"]
    assert [stored(s, room.jid) for room in rooms] == [[], []]
    assert not has_secret(s, b.bare) and not has_secret(s, d.bare)
    assert keep(s, c, c.bare, 1) == 204
    assert stored(s, c.bare) == [] and stored(s, a.bare) == ["other", "new"]


def test_a_leap_of_the_clock_deletes_nothing(s, user):
    a = user()
    send(a, user().bare, "stays")
    assert keep(s, a, a.bare, 1) == 204
    sim.set_clock(1, 100 * HOUR)
    try:
        wait(2)
        assert keep(s, a, a.bare, 1) == 204 and stored(s, a.bare) == ["stays"]
    finally:
        sim.set_clock(1, 0)


def test_a_new_room_or_account_inherits_no_retention(s, user, room_of):
    a, b = user(), user()
    room = room_of("light", a, b)
    assert keep(s, a, room.jid, 1) == keep(s, a, a.bare, 1) == 204
    with stopped(s, "mam"):
        s.ctl("muc-light", "destroy", room.jid)
    s.ctl("muc-light", "create", room.jid, b.bare)
    say(b, room.jid, "stays")
    s.ctl("account", "unregister", a.bare)
    send(user(s.account(a.account.user)), b.bare, "stays")
    assert items(s, b, "/archives/%s/retention" % room.jid, "days") == [0]
    wait(26)
    assert stored(s, room.jid) == stored(s, a.bare) == ["stays"]


def test_a_room_that_has_become_temporary_leaves_no_retention(s, user, connect):
    a, b = user(), user()
    room = Stage(s, s.account, connect).address()
    room.create(a, "a", persistentroom=1, enablelogging=1)
    assert keep(s, a, room.jid, 1) == 204
    room.configure(a, persistentroom=0)
    room.leave(a)
    time.sleep(5)
    room.create(b, "b", persistentroom=1, enablelogging=1)
    assert items(s, b, "/archives/%s/retention" % room.jid, "days") == [0]


@pytest.mark.parametrize("how", ["delete", "retention"])
def test_rooms_share_one_search_of_the_inboxes(s, user, room_of, how):
    def queries():
        return metric(s, r'storage_operations_total\{\S*"query"\S*')
    a, b = user(), user()
    others = [s.account().jid for _ in range(60)]
    for jid in others:
        send(a, jid, "hello")
        s.command("inbox settle", user=jid)
    spared, *rooms = [room_of("light", a, b) for _ in range(21)]
    say(a, spared.jid, "spared")
    for room in rooms:
        say(a, room.jid, "secret")
    assert has_secret(s, b.bare)
    if how == "retention":
        for room in spared, *rooms:
            s.command("mam retention-set", address=room.jid, days=2 if room is spared else 1)
        until_deleted(s, rooms[-1].jid)
        configure(s, "mam", user_deletion=False)
        wait(26)
    before = queries()
    if how == "retention":
        configure(s, "mam", user_deletion=True)
    else:
        for room in rooms:
            s.command("mam delete", address=room.jid)
    time.sleep(20)
    assert queries() - before < len(rooms) * len(others) * 2 / 3
    assert not has_secret(s, b.bare) and ">spared" in str(s.command("storage export", jid=b.bare))
    assert not any(s.command("mam deletions", address=room.jid).get("rows") for room in rooms)


def test_an_idle_archive_starts_no_job_for_deletions(s):
    def jobs():
        time.sleep(10)
        before = metric(s, "job_wait_usec_count")
        time.sleep(40)
        return metric(s, "job_wait_usec_count") - before
    with stopped(s, "mam"):
        without = jobs()
    # Each host type has the jobs of retractions and of the site's retention.
    assert (jobs() - without) / len(s.config["host_types"]) < 40 / 2 + 40 / 5 + 10


def test_the_limit_of_retention_settings(s):
    jid = s.account().jid
    answers = [s.request("mam retention-set", address=jid, days=5, **{"with": "p%d@example.org" % k})
               for k in [*range(201), 0]]
    assert [a.get("code") for a in answers] == [None] * 200 + ["limit", None]


def test_a_deleted_file_frees_space_but_neither_its_slot_nor_the_days_quota(s, user):
    a = user()
    files = "/accounts/%s/files" % a.bare
    put, first = upload.slot(a, "first.png")
    assert upload.put(s, put, b"12345").status == 201
    second = upload.upload(s, a, b"123", "second.png")
    assert items(s, a, files, "name") == ["second.png", "first.png"]
    assert api(s, a, "DELETE", files + "/" + items(s, a, files, "id")[1])[0] == 204
    assert [upload.get(s, path).status for path in (first, second)] == [404, 200]
    assert upload.put(s, put, b"other").status == 409
    assert api(s, a, "GET", "/accounts/%s/uploads" % a.bare)[1] == {"bytes": 3, "today": 8}


def test_an_app_reaches_older_files(s, user):
    def options():
        return [text(o, "value") for o in children(child(run.x, "field"), "option")]
    a = user()
    paths = [upload.upload(s, a, b"1") for _ in range(101)]
    run = Run(a, DELETE_FILE)
    run.fills(file=options()[-1])
    oldest, = options()
    done(run.fills(file1=oldest))
    assert [upload.get(s, path).status for path in paths[:2]] == [404, 200]


def test_a_users_invitations(s, user):
    a = user()
    path = "/accounts/%s/invitations" % a.bare
    configure(s, "invite", per_user=2)
    given = s.command("invite create", domain=s.domain, inviter=a.bare, admin=True)["rows"][0]["token"]
    token = api(s, a, "POST", path, {})[1]["token"]
    assert api(s, a, "POST", path, {})[1]["code"] == "limit" and items(s, a, path, "token") == [token]
    assert [api(s, a, "DELETE", path + "/" + t)[0] for t in (given, token)] == [404, 204]
    configure(s, "invite", accounts=False)
    assert api(s, a, "POST", path, {})[0] == 403 and items(s, a, path, "token") == []

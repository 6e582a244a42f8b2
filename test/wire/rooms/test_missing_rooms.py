"""A room that storage lacks may be in another backend, so its archive stays (docs/security/retention.md)."""

import contextlib
import glob
import os

import pytest

from mk import child, text
from mk.muc import Room, bodies, error
from mk.nodes import Nodes

LIGHT = "urn:xmpp:muclight:0"
SECOND = {"second": {"plugin": "sqlite", "file": "second.db"}, "sqlite": {}}
PLAIN = {"default": "sqlite", "backends": SECOND}
OWN = {**PLAIN, "rooms": "second"}
DOUBT = "storage.rooms"


def use(s, storage):
    s.config["storage"] = storage
    s.restart()
    return s


def pending(s):
    return [row["subject"] for row in s.ctl_json("retention", "pending")]


def archived(s, room):
    return len(s.command("mam messages", address=room.jid).get("rows", []))


@pytest.fixture
def olga(connect):
    """Logs in, after creating the account if the database lacks it."""
    def run(s):
        s.request("account register", jid=s.olga.jid, password=s.olga.password)
        return connect(s.olga, server=s, presence="")
    return run


@pytest.fixture
def site(make_server, olga):
    def start(storage):
        s = make_server(start=False)
        s.config["storage"] = storage
        s.config["host_types"]["people"]["plugins"]["muc-light"] = {"host": "light.@HOST@"}
        s.olga = s.start().account("olga")
        s.room, s.light = Room("club@conference." + s.domain), Room("club@light." + s.domain)
        with olga(s) as c:
            s.room.create(c, "olga", persistentroom=1, enablelogging=1)
            s.room.said(c, "the minutes")
            assert create_light(c, s.light).get("type") == "result"
            s.light.say(c, "the minutes")
            c.until(lambda e: text(e, "body") == "the minutes")
        assert pending(s) == []
        return s
    return start


def create_light(c, room):
    return c.iq("set", "<query xmlns='%s#create'/>" % LIGHT, to=room.jid)


def remove_database(s, name):
    s.stop()
    for path in glob.glob(s.path(name + "*")):
        os.unlink(path)


def test_no_way_creates_such_a_room_or_shows_its_archive(site, olga):
    s = site(OWN)
    s.ctl("account", "export", s.path("all.xml"))
    before = archived(s, s.room), archived(s, s.light)
    c = olga(use(s, PLAIN))
    for refusal in s.room.refused(c, "olga"), create_light(c, s.light):
        assert error(refusal) == ("wait", "resource-constraint")
        assert "operator" in text(child(refusal, "error"), "text")
    for room in s.room, s.light:
        answer, messages = room.query(c)
        assert error(answer)[1] == "item-not-found" and not messages
    for words in ("muc", "create", s.room.jid, s.olga.jid), ("muc-light", "create", s.light.jid, s.olga.jid):
        assert "can't find at present" in s.ctl(*words, check=False).stderr
    report = s.ctl_json("account", "import", s.path("all.xml"), "--update")
    assert [row["count"] for row in report if "only be missing" in row["result"]] == [2]
    c = olga(use(s, OWN))
    assert (archived(s, s.room), archived(s, s.light)) == before and pending(s) == []
    assert bodies(s.room.archive(c).values()) == ["the minutes"]


def test_the_operator_learns_of_it_and_has_to_name_it(site, olga):
    s = use(site(OWN), PLAIN)
    advice = "retention apply " + DOUBT
    assert advice in s.log() and advice in " ".join(s.ctl("check", "--local", check=False).stdout.split())
    s.ctl("retention", "apply")
    s.ctl("retention", "apply", DOUBT, "--dry-run")
    s.restart()
    assert pending(s) == [DOUBT]
    s.ctl("retention", "apply", DOUBT)
    s.restart()
    assert pending(s) == [] and archived(s, s.room) == 1
    c = olga(s)
    s.room.create(c, "olga", persistentroom=1, enablelogging=1)
    assert not s.room.archive(c)


def test_other_rooms_are_created_and_then_missing_in_turn(site, olga):
    s = use(site(OWN), PLAIN)
    new = Room("new@conference." + s.domain)
    with olga(s) as c:
        new.create(c, "olga", enablelogging=1)
        new.said(c, "news")
        new.configure(c, persistentroom=1)
    c = olga(use(s, OWN))
    assert pending(s) == [DOUBT] and error(new.refused(c, "olga"))[0] == "wait"
    assert archived(s, new) == 1 and bodies(s.room.join(c, "olga").history) == ["the minutes"]


@pytest.mark.parametrize("loss", ["file of the rooms", "main database", "tables"])
def test_other_losses(site, olga, loss):
    if loss == "file of the rooms":
        remove_database(s := site(OWN), "second.db")
        s.start()
    elif loss == "main database":
        remove_database(s := site({**PLAIN, "archive": "second"}), "data/meerkat.db")
        os.rename(s.path("data", "journal"), s.path("former journal"))
        s.start()
    else:
        tables = dict.fromkeys(("muc_room", "muc_affiliation", "muc_vcard"), "second")
        s = use(site({**PLAIN, "tables": tables}), PLAIN)
    assert DOUBT in pending(s) and error(s.room.refused(olga(s), "olga"))[0] == "wait"
    assert archived(s, s.room) == 1


@pytest.mark.parametrize("feature", ["rooms", "archive"])
def test_a_copy_raises_no_doubt(site, feature):
    s = site(PLAIN)
    s.ctl("storage", "copy", "sqlite", "second", "--only", feature)
    assert pending(use(s, {**PLAIN, feature: "second"})) == [] and archived(s, s.room) == 1


@pytest.mark.parametrize("feature", ["rooms", "archive"])
def test_a_backend_that_was_named_too_early_takes_a_copy(site, feature):
    s = use(use(site(PLAIN), {**PLAIN, feature: "second"}), PLAIN)
    s.ctl("storage", "copy", "sqlite", "second", "--only", feature)
    assert pending(use(s, {**PLAIN, feature: "second"})) == [] and archived(s, s.room) == 1


def test_a_restore_ends_it(site):
    s = site(OWN)
    s.ctl("backup", s.path("backup"))
    remove_database(s, "second.db")
    assert pending(s.start()) == [DOUBT]
    s.ctl("restore", "--force", s.path("backup"))
    assert pending(s) == [] and archived(s, s.room) == 1


def test_rooms_in_memory_end_with_each_run(site, olga):
    s = site({"default": "sqlite", "rooms": "memory"})
    s.restart()
    s.room.create(olga(s), "olga")
    assert pending(s) == [] and archived(s, s.room) == 0


def test_all_nodes_refuse_until_one_is_told(connect):
    with contextlib.closing(Nodes(2)) as nodes:
        a, b = nodes.start()
        account, rooms = a.account(), [Room("club%d@conference.%s" % (k, a.domain)) for k in range(6)]
        with connect(account, server=a) as c:
            for room in rooms:
                room.create(c, "olga", persistentroom=1, enablelogging=1)
                room.said(c, "the minutes")
        for s in nodes:
            s.stop()
            storage = s.config["storage"]
            storage["rooms"] = "second"
            storage["backends"]["second"] = {"plugin": storage["default"], "threads": 2,
                                             **nodes.db.settings_for(nodes.schema + "-second")}
        nodes.start()
        with connect(account, server=a) as c:
            assert {error(room.refused(c, "olga"))[0] for room in rooms} == {"wait"}
            b.ctl("retention", "apply", DOUBT)
            for room in rooms:
                room.create(c, "olga")

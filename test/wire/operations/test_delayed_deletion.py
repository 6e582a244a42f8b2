"""A setting that keeps less applies after seven days (docs/security/retention.md)."""

import contextlib
import sqlite3
import time

import pytest

from mk import sim
from mk.muc import Room, Stage, bodies
from mk.nodes import Nodes
from support.mam import query, refused, rsm
from support.tombstones import UNARCHIVED, say, send

pytestmark = pytest.mark.simulated(only=True)
HOUR, DAY = 3600, 86400
SQLITE = {"storage": {"default": "sqlite"}}


@pytest.fixture(autouse=True)
def same_date():
    """The tests share a clock, and certificates that last 30 days."""
    began = time.time()
    yield
    set_date(began)


def set_date(seconds):
    sim.set_clock(0, 0)
    sim.set_clock(0, seconds - time.time())


def plugins(s, type_="people"):
    return s.config["host_types"][type_]["plugins"]


def reload(s, **mam):
    plugins(s)["mam"] = mam
    s.write_config()
    done = s.ctl("reload")
    time.sleep(2)
    return done.stdout + done.stderr


def wait(seconds):
    sim.skip(seconds)
    time.sleep(15)


def pending(s):
    return [row["subject"] for row in s.ctl_json("retention", "pending")]


def import_history(s, domain=None, ages=(200, 50, 10), now=None, words=()):
    """Messages that are so many days old."""
    domain = domain or s.domain
    results = "".join(
        "<result xmlns='urn:xmpp:mam:2' id='%d'><forwarded xmlns='urn:xmpp:forward:0'><delay xmlns="
        "'urn:xmpp:delay' stamp='%s'/><message xmlns='jabber:client' type='chat' to='olga@%s' "
        "from='x@y.test'><body>old</body></message></forwarded></result>" % (
            days, time.strftime("%FT%TZ", time.gmtime((now or time.time()) - days * DAY)), domain)
        for days in ages)
    with open(s.path("olga.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='olga' password='a secret'>"
                "<archive xmlns='urn:xmpp:pie:0#mam'>%s</archive></user></host></server-data>" % (
                    domain, results))
    return s.ctl("account", "import", s.path("olga.xml"), *words).stdout


def kept(s, after=0, domain=None):
    wait(after)
    return len(s.command("mam messages", address="olga@" + (domain or s.domain)).get("rows", []))


@pytest.fixture
def site(make_server):
    def start(**mam):
        s = make_server(SQLITE, start=False)
        plugins(s)["mam"] = mam
        return s.start()
    return start


@pytest.fixture
def s(site):
    s = site(retention="365d")
    import_history(s)
    assert pending(s) == []
    return s


def test_everything_says_what_goes_and_when(s):
    date = time.strftime("%F", time.gmtime(time.time() + 7 * DAY))
    told = "365d stays in force until %s; then data is deleted at an age of 90d" % date
    plugins(s)["mam"] = {"retention": "90d"}
    s.write_config()
    done = s.ctl("reload", "--dry-run")
    assert told in done.stdout + done.stderr and pending(s) == []
    assert "mam.retention: warning: " + told in reload(s, retention="90d")
    assert told in s.log() and told in " ".join(s.ctl("check", "--local", check=False).stdout.split())
    due, = (float(line.split()[-1]) for line in s.ctl("metrics").stdout.splitlines()
            if line.startswith("meerkat_deletion_due_timestamp_seconds{"))
    assert abs(due - time.time() - 7 * DAY) < 60
    shown = s.ctl_json("retention", "apply", "--dry-run")
    assert [row["subject"] for row in shown] == pending(s) == ["host_types.people.plugins.mam.retention"]
    assert kept(s, 2 * HOUR) == 3
    assert s.ctl_json("retention", "apply") == shown
    assert kept(s) == 2 and pending(s) == []


def test_a_reload_works_while_storage_fails(s):
    sim.break_disk(s.path("data"), sim.Disk.ERRORS)
    assert "365d stays in force" in reload(s, retention="90d")
    s.kill()
    sim.repair_disk(s.path("data"))
    assert kept(s.start(), 2 * HOUR) == 3


def test_each_value_has_its_own_seven_days(s):
    reload(s, retention="90d")
    assert kept(s, 6 * DAY) == 3
    reload(s, retention="30d")
    s.restart(hard=True)
    assert [kept(s, days * DAY) for days in (0, 2, 4, 2)] == [3, 2, 2, 1]


def test_a_correction_ends_the_days(s):
    for _ in range(2):
        reload(s, retention="36m")
        assert kept(s, 6 * DAY) == 3
        assert "warning" not in reload(s, retention="365d")


@pytest.mark.parametrize("off", ["server", "plugin"])
def test_no_days_pass_while_it_is_off(s, off):
    s.stop() if off == "server" else s.ctl("plugin", "stop", "mam")
    wait(10 * DAY)
    plugins(s)["mam"] = {"retention": "90d"}
    s.write_config()
    s.start() if off == "server" else s.restart()
    assert [kept(s, days * DAY) for days in (0, 2, 4, 2)] == [3, 3, 3, 2]


def test_a_clock_that_was_ahead_neither_shortens_nor_lengthens_the_days(s):
    s.stop()
    began = time.time()
    set_date(began + 365 * DAY)
    plugins(s)["mam"] = {"retention": "90d"}
    s.start()
    assert kept(s, HOUR) == 3
    set_date(began + HOUR)
    assert [kept(s, hours * HOUR) for hours in (1, 25, 9 * 24)] == [3, 3, 2]


def test_a_restore_begins_the_days_anew(s):
    reload(s, retention="90d")
    wait(6 * DAY)
    s.ctl("backup", s.path("backup"))
    assert kept(s, 2 * DAY) == 2
    s.ctl("restore", "--force", s.path("backup"))
    assert [kept(s, days * DAY) for days in (0, 2, 4, 2)] == [3, 3, 3, 2]


@pytest.mark.parametrize("limit", [{"retention": "90d"}, {"quota_messages": 2}], ids=["age", "quota"])
def test_imported_history_gets_seven_days(site, limit):
    s = site(**limit)
    assert pending(s) == []
    import_history(s)
    s.restart()
    assert [kept(s, days * DAY) for days in (0, 6, 2)] == [3, 3, 2]


@pytest.mark.parametrize("limit", [{"retention": "90d"}, {"quota_messages": 2}], ids=["age", "quota"])
def test_a_sync_that_brings_nothing_renews_no_pause(site, limit):
    s, now = site(**limit), time.time()
    import_history(s, now=now)
    for days, expected in (5, 3), (3, 2), (1, 2):
        wait(days * DAY)
        report = import_history(s, now=now, words=["--sync"])
        assert kept(s) == expected and "seven days" not in report
    assert "deleted here" in report and pending(s) == []


def test_a_sync_does_not_bring_back_an_archive_that_has_expired_as_a_whole(site):
    s, now = site(retention="5d"), time.time()
    import_history(s, now=now)
    assert kept(s, 8 * DAY) == 0
    assert "deleted here" in import_history(s, now=now, words=["--sync"])
    assert kept(s) == 0 and pending(s) == []


def test_a_sync_pauses_only_for_new_messages_that_would_be_deleted(site):
    s, now = site(retention="90d"), time.time()
    import_history(s, now=now)
    assert kept(s, 8 * DAY) == 2
    import_history(s, ages=(200, 50, 10, -7), now=now, words=["--sync"])
    assert kept(s) == 3 and pending(s) == []
    assert "seven days" in import_history(s, ages=(300, 200, 50, 10, -7), now=now, words=["--sync"])
    assert [kept(s, days * DAY) for days in (0, 6, 2)] == [4, 4, 3]
    reload(s, retention="365d")
    import_history(s, ages=(300, 200, 50, 10, -7), now=now, words=["--update"])
    assert kept(s) == 5


@pytest.mark.parametrize("limit", [{"retention": "90d"}, {"quota_messages": 2}], ids=["age", "quota"])
def test_history_that_comes_while_a_lower_limit_waits_has_its_own_seven_days(site, limit):
    s = site()
    reload(s, **limit)
    wait(6 * DAY)
    import_history(s)
    assert [kept(s, days * DAY) for days in (2, 4, 2)] == [3, 3, 2]


def test_so_have_other_things_that_are_imported_then(site):
    s = site()
    plugins(s)["pubsub"] = {"max_items": 1}
    reload(s)
    with open(s.path("a.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='olga' password='a secret'>"
                "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='notes'><item id='a'>"
                "<note xmlns='urn:example'/></item></items></pubsub></user></host></server-data>" % s.domain)
    s.ctl("account", "import", s.path("a.xml"))
    assert [subject.split()[0] for subject in pending(s)] == [
        "host_types.people.plugins.pubsub.max_items", s.domain]


def test_the_limits_of_rooms_give_accounts_no_pause(site):
    s = site(room_retention="3d")
    import_history(s)
    assert pending(s) == []


def test_apply_takes_a_setting_or_a_domain(make_server):
    s = make_server(SQLITE, start=False)
    plugins(s)["mam"] = {"retention": "90d"}
    s.config["domains"][s.other]["type"] = "people"
    s.start()
    for domain in s.domain, s.other:
        import_history(s, domain)
    reload(s, retention="30d", quota_messages=100)

    def apply(*words):
        return [row["subject"].split()[0] for row in s.ctl_json("retention", "apply", *words)]

    before = pending(s)
    for wrong in "mam.retentoin", "mam.search", "nowhere.test", "":
        assert "is neither" in s.ctl("retention", "apply", wrong, check=False).stderr
    assert apply(s.domain, "--dry-run") == [s.domain] and apply("inbox.bin_ttl") == []
    assert pending(s) == before
    assert apply(s.domain.upper()) == [s.domain]
    assert (kept(s), kept(s, domain=s.other)) == (2, 3)
    assert apply("mam.retention") == ["host_types.people.plugins.mam.retention"]
    assert (kept(s), kept(s, domain=s.other)) == (1, 3)
    assert [apply(subject) for subject in pending(s)] == [
        ["host_types.people.plugins.mam.quota_messages"], [s.other]]
    assert pending(s) == [] and kept(s, domain=s.other) == 1


def test_data_without_stored_values_gets_seven_days(site):
    """As a release up to 0.2.0 leaves it, with a longer retention than the next start has."""
    s = site()
    import_history(s)
    s.stop()
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db, db:
        db.execute("DELETE FROM retention_value")
    plugins(s)["mam"] = {"retention": "90d"}
    s.start()
    assert [subject.split(" (")[0] for subject in pending(s)] == ["all domains"]
    assert "only end for all" in s.ctl("retention", "apply", s.domain, check=False).stderr
    assert len(s.ctl_json("retention", "apply", "all domains", "--dry-run")) == 1
    assert kept(s, 3 * DAY) == 3
    s.restart()
    assert [kept(s, days * DAY) for days in (3, 2)] == [3, 2]
    s.restart()
    assert pending(s) == []


def test_rooms_can_keep_less_than_accounts(site, connect):
    s = site(room_retention="3d")
    with connect(s.account("olga"), server=s, presence="") as olga:
        room = Room("club@conference." + s.domain)
        room.create(olga, "olga", persistentroom=1, enablelogging=1)
        room.said(olga, "old")
        send(olga, s.account().jid, "old")
    assert [(kept(s, 2 * DAY), len(s.command("mam messages", address=room.jid).get("rows", [])))
            for _ in range(2)] == [(1, 1), (1, 0)]


@pytest.mark.parametrize("is_lifted", [False, True])
def test_a_page_from_an_expired_message_of_a_room_is_refused(site, connect, is_lifted):
    s = site(room_retention="3d")
    account, room = s.account("olga"), Room("club@conference." + s.domain)
    with connect(account, server=s, presence="") as olga:
        room.create(olga, "olga", persistentroom=1, enablelogging=1)
        room.said(olga, "seen")
        room.said(olga, "missed")
        page = rsm(5, after=query(olga, to=room.jid).ids[-2])
    wait(4 * DAY)
    if is_lifted:
        reload(s)
    olga = connect(account, server=s)
    assert query(olga, to=room.jid).ids == []
    refused(olga, page, "item-not-found", to=room.jid)


@pytest.mark.parametrize("how", ["reload", "rename", "command", "command again"])
def test_another_host_type_delays_only_that_domain(make_server, how):
    s = make_server(SQLITE, start=False)
    plugins(s)["mam"] = {"retention": "203d"}
    s.config["host_types"]["long"] = {"plugins": dict(plugins(s), mam={})}
    moved = "added.test" if "command" in how else s.other
    if "command" not in how:
        s.config["domains"][moved]["type"] = "long"
    s.start()
    if "command" in how:
        s.ctl("domain", "add", moved, "long")
    for domain in s.domain, moved:
        import_history(s, domain)
    wait(HOUR)
    s.config["domains"].setdefault(moved, {})["type"] = "people"
    if how == "command again":
        s.ctl("domain", "remove", moved, "--keep-data")
        s.ctl("domain", "add", moved, "people")
    elif how != "rename":
        assert moved + " (had host type long): warning" in reload(s, retention="203d")
    else:
        del s.config["host_types"]["long"]
        s.restart()
    wait(HOUR)
    assert (kept(s, 6 * DAY), kept(s, domain=moved)) == (2, 3)
    assert kept(s, 2 * DAY, moved) == 2


def test_the_history_of_a_room_without_an_archive(s, connect):
    stage = Stage(s, s.account, connect)
    room = stage.room()
    say(stage.owner, room.jid, "old")
    plugins(s)["muc"]["history"] = 1
    reload(s, retention="365d")
    for expected in ["old", "new"], ["newer"]:
        say(stage.owner, room.jid, expected[-1])
        assert bodies(room.join(connect(s.account(), server=s), expected[-1]).history) == expected
        s.ctl("retention", "apply")


def waiting(s, account, after):
    wait(after)
    return sum(r["table"] == "offline_message" for r in s.command("storage export", jid=account.jid)["rows"])


def with_waiting_message(s, connect):
    """It is three days old."""
    absent = s.account()
    with connect(s.account(), server=s) as c:
        send(c, absent.jid, "waits", UNARCHIVED)
    assert waiting(s, absent, 3 * DAY) == 1
    return absent


def test_an_archive_that_is_turned_on_does_not_delete_waiting_messages_at_once(make_server, connect):
    s = make_server(SQLITE, start=False)
    s.config["host_types"]["people"]["plugins"] = {p: {} for p in ("disco", "message", "offline", "ping")}
    absent = with_waiting_message(s.start(), connect)
    plugins(s)["stanza-id"] = {}
    reload(s, retention="1d")
    assert [waiting(s, absent, days * DAY) for days in (6, 2)] == [1, 0]


def test_nodes_keep_the_most_that_one_of_them_keeps():
    with contextlib.closing(Nodes(2)) as nodes:
        old, new = nodes
        plugins(old)["mam"], plugins(new)["mam"] = {"retention": "365d"}, {"retention": "90d"}
        old.start()
        import_history(old)
        new.start()
        nodes.meet()
        assert "another node still has" in new.ctl("retention", "apply", check=False).stderr
        assert [kept(new, 3 * DAY) for _ in range(3)] == [3, 3, 3]
        old.stop()
        assert kept(new, 2 * HOUR) == 3
        plugins(old)["mam"] = {"retention": "90d"}
        old.start()
        nodes.meet()
        new.ctl("retention", "apply")
        assert "stays in force" not in old.ctl("check", "--local", check=False).stdout
        assert kept(new) == 2

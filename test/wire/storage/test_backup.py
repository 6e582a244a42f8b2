"""meerkatctl backup and restore: all that a server keeps, in one file, while it runs."""

import os
import shutil
import threading

import pytest

from mk import database, name, text
from mk.api import Api
from mk.backends import until
import support.backup
from support.mam import all_bodies, query

# Fixtures that other files use too.
small_disk = support.backup.small_disk

PLUGINS = {"host_types": {"people": {"plugins": {"mam": {}}}}}


@pytest.fixture
def full(make_server, connect):
    """A server with accounts, a roster, a domain of run time, an archive and messages that
    wait; bodies: those that bob is to have."""
    def make(changes=None):
        s = make_server({**PLUGINS, **(changes or {})})
        s.people = alice, bob, carol = [s.account(u) for u in ("alice", "bob", "carol")]
        s.ctl("domain", "add", "later.test", "people")
        s.dave = s.account("dave", "later.test")
        x = connect(alice, server=s, presence="")
        x.iq("set", "<query xmlns='jabber:iq:roster'><item jid='friend@else.where' name='F'/></query>")
        for n in range(3):
            x.message(carol.jid, "waits %d" % n)
        x.settle(carol.jid)
        return s
    return make


def ctl_lines(s, *words):
    return s.ctl_json(*words)[0]


def check_people(s, connect, bodies):
    alice, bob, carol = s.people
    x = connect(alice, server=s, presence="")
    assert list(x.roster()) == ["friend@else.where"]
    y = connect(carol, server=s, presence="")
    assert [text(y.until(lambda e: name(e) == "message"), "body") for _ in range(3)] == [
        "waits 0", "waits 1", "waits 2"]
    d = connect(server=s, domain=s.dave.domain)            # which has no certificate
    d.account = s.dave
    d.connect(s.port_plain)
    d.open()
    d.plain()
    z = connect(bob, server=s)
    got, after = [], None
    while True:
        page = query(z, "<set xmlns='http://jabber.org/protocol/rsm'><max>100</max>%s</set>" % (
            "<after>%s</after>" % after if after else ""))
        got += page.bodies
        if page.complete:
            break
        after = page.last
    assert got[:len(bodies)] == bodies
    return x, z


def test_chat_goes_on_while_a_backup_is_made(full, make_server, connect, tmp_path):
    """The server is lost; another one gets the backup, and everything is there that was
    acknowledged before it was made."""
    s = full()
    alice, bob, carol = s.people
    a, b = connect(alice, server=s, presence=""), connect(bob, server=s, presence="")
    bodies = ["before %d" % n for n in range(200)]
    for body in bodies:
        a.message(bob.jid, body)
    a.settle(bob.jid)
    made = {}
    file = str(tmp_path / "backup")

    def run():
        made.update(ctl_lines(s, "backup", file))
    job = threading.Thread(target=run)
    job.start()
    n = 0
    while job.is_alive() or n == 0:
        a.message(bob.jid, "meanwhile %d" % n)
        b.until(lambda e: name(e) == "message" and text(e, "body") == "meanwhile %d" % n)
        n += 1
    job.join()
    assert made["one_moment"] is True and made["rows"] > 200
    assert os.stat(file).st_mode & 0o777 == 0o600
    assert os.listdir(tmp_path) == ["backup"]
    assert made["bytes"] == os.path.getsize(file)
    listed = s.ctl("backup", "check", file).stdout
    assert s.path("meerkat.yml") in listed and s.certs in listed
    with open(s.path("data", "secret.key"), "rb") as f:
        secret = f.read()
    s.kill()

    new = make_server(PLUGINS)
    new.people, new.dave = s.people, s.dave
    pid = new.pid
    restored = ctl_lines(new, "restore", file)
    assert restored["rows"] == made["rows"]
    assert new.alive() and new.pid == pid
    with open(new.path("data", "secret.key"), "rb") as f:
        assert f.read() == secret
    x, z = check_people(new, connect, bodies)
    # It is a server like any other: it archives behind what it has, and restarts.
    z.available()
    x.message(bob.jid, "after")
    z.until(lambda e: name(e) == "message" and text(e, "body") == "after")
    new.restart()
    connect(alice, server=new)


def turn_off_mam(s):
    for host_type in s.config["host_types"].values():
        del host_type["plugins"]["mam"]


def test_the_tables_of_a_disabled_plugin_are_restored_with_their_erasures(full, make_server, connect):
    s = full()
    alice, _, carol = s.people
    turn_off_mam(s)
    s.restart().ctl("storage", "erase", alice.jid)
    assert ctl_lines(s, "backup", s.path("backup"))["left_out"] == []
    new = make_server(PLUGINS)
    new.ctl("restore", s.path("backup"))
    assert all_bodies(connect(carol, server=new)) == ["waits 0", "waits 1", "waits 2"]
    assert all_bodies(connect(alice, server=new)) == []


def test_the_tables_of_a_plugin_that_is_not_installed_are_named(full):
    s = full()
    file = s.path("backup")
    assert "not in the backup" not in s.ctl("backup", file).stdout
    turn_off_mam(s)
    shutil.copytree(os.path.join(s.build, "modules"), s.path("modules"), ignore=lambda *_: ["mam.so"])
    s.config["server"]["plugin_dirs"] = [s.path("modules")]
    s.restart()
    for words in ("backup", file), ("backup", "check", file):
        assert "not available:\narchive" in s.ctl(*words).stdout
        assert "archive_box" in ctl_lines(s, *words)["left_out"]


def test_a_backup_needs_an_empty_server_or_force(full, connect, tmp_path):
    s = full()
    file = str(tmp_path / "backup")
    s.ctl("backup", file)
    later = s.account("later")
    p = s.ctl("restore", file, check=False)
    assert p.returncode == 1 and "--force" in p.stderr
    connect(later, server=s)
    c = connect(s.people[0], server=s, presence="")
    s.ctl("restore", file, "--force")
    c.expect_stream_error("system-shutdown")
    check_people(s, connect, [])
    assert s.ctl("account", "check", later.jid, check=False).returncode == 1


def test_what_is_no_whole_backup_changes_nothing(full, make_server, connect, tmp_path):
    s, new = full(), make_server(PLUGINS)
    file = str(tmp_path / "backup")
    s.ctl("backup", file)
    with open(file, "rb") as f:
        whole = f.read()
    pid, half = new.pid, len(whole) // 2
    cases = {"empty": b"", "foreign": b"SQLite format 3\0" + bytes(5000), "cut off": whole[:-1],
             "half": whole[:half], "more": whole + b"x",
             "a bit": whole[:half] + bytes([whole[half] ^ 1]) + whole[half + 1:],
             "wrong version": whole[:8] + b"\2" + whole[9:], "newer": whole[:8] + b"\3" + whole[9:]}
    for what, data in cases.items():
        bad = str(tmp_path / "bad")
        with open(bad, "wb") as f:
            f.write(data)
        for words in ("restore", bad, "--force"), ("backup", "check", bad):
            p = new.ctl(*words, check=False)
            assert p.returncode == 1 and "backup" in p.stderr, (what, p.stderr)
    with open(file, "rb") as f:
        assert f.read() == whole
    assert new.pid == pid and new.ctl_json("status")[0]["pid"] == pid
    assert "a backup" not in new.log()
    # A backup that can't be written leaves no file, and not the old one's ruin.
    assert s.ctl("backup", str(tmp_path / "none" / "x"), check=False).returncode == 1
    with open("/dev/full", "w") as full_disk:
        p = s.ctl("backup", "/dev/full", check=False)
        assert p.returncode == 1 and "No space" in p.stderr, (p.stderr, full_disk)
    assert sorted(os.listdir(tmp_path)) == ["backup", "bad"]


@pytest.mark.outside("starts MariaDB")
@pytest.mark.parametrize("from_, to", [("sqlite", "pgsql"), ("pgsql", "sqlite"),
                                       ("mysql", "pgsql"), ("pgsql", "mysql"),
                                       ("memory", "sqlite"), ("sqlite", "memory")])
def test_from_one_backend_into_another(full, make_server, connect, tmp_path, from_, to):
    def storage(which, schema):
        return {"storage": {"default": which, "backends": {
            which: database.shared(which).settings_for(schema) if which.endswith("sql") else {}}}}
    s = full(storage(from_, "from_" + to))
    file = str(tmp_path / "backup")
    s.ctl("backup", file)
    new = make_server({**PLUGINS, **storage(to, "to_" + from_)})
    new.people, new.dave = s.people, s.dave
    new.ctl("restore", file)
    check_people(new, connect, [])


@pytest.mark.real_time("mounts a file system")
@pytest.mark.parametrize("left", [1, 36])
def test_a_full_disk_loses_nothing(small_disk, full, make_server, connect, tmp_path, left):
    """It is full before anything happens, or when a part of the backup is in storage."""
    big = make_server(PLUGINS)
    small = full({"server": {"data_dir": small_disk.folder + "/data"},
                  # A database server would have another disk.
                  "storage": {"default": "sqlite", "backends": {"sqlite": {}},
                              "journal": {"segment": "64KB", "max": "256KB"}}})
    a, b = connect(big.account("alice"), server=big), big.account("bob")
    for n in range(400):
        a.message(b.jid, "%d %s" % (n, "x" * 20000))
    a.settle(b.jid)
    file = str(tmp_path / "backup")
    big.ctl("backup", file)
    small_disk(left)
    p = small.ctl("restore", file, "--force", check=False)
    assert p.returncode == 1 and p.stderr, p.stdout
    assert small.alive(), small.log()[-4000:]
    assert not [f for f in os.listdir(small_disk.folder + "/data") if "restore" in f]
    os.unlink(small_disk.folder + "/filler")
    check_people(small, connect, [])


def test_a_restore_that_was_cut_off_is_undone(full, make_server, connect, tmp_path):
    """A machine that stops meanwhile leaves the file with what the server had."""
    s, other = full(), make_server(PLUGINS)
    s.ctl("backup", str(tmp_path / "backup"))
    other.account("stranger")
    other.stop()
    shutil.copy(str(tmp_path / "backup"), other.path("data", "before-restore"))
    other.start()
    assert not os.path.exists(other.path("data", "before-restore"))
    other.people, other.dave = s.people, s.dave
    check_people(other, connect, [])


def test_messages_on_their_way_are_in_it(make_server, connect, tmp_path):
    """Without an archive, what a client has not acknowledged is in the journal alone
    (XEP-0198)."""
    s = make_server()
    alice, bob = s.account("alice"), s.account("bob")
    b = connect(bob, server=s, presence="")
    b.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>")
    b.until(lambda e: name(e) == "enabled")
    a = connect(alice, server=s)
    for n in range(5):
        a.message(bob.jid, "on its way %d" % n)
    a.settle(bob.jid)
    file = str(tmp_path / "backup")
    assert ctl_lines(s, "backup", file)["stanzas"] >= 5
    s.kill()
    new = make_server()
    new.ctl("restore", file)
    z = connect(bob, server=new, presence="")
    got = [text(z.until(lambda e: name(e) == "message"), "body") for _ in range(5)]
    assert got == ["on its way %d" % n for n in range(5)]


def test_tables_of_plugins_that_are_not_here_are_kept(full, make_server, connect, tmp_path):
    s = full()
    file = str(tmp_path / "backup")
    s.ctl("backup", file)
    new = make_server(start=False)
    host_types = new.config["host_types"]
    new.config["host_types"] = {name: dict(t, plugins={"message": {}}) for name, t in host_types.items()}
    new.start()
    new.ctl("restore", file)
    new.stop()
    new.config["host_types"] = host_types
    new.start()
    new.people, new.dave = s.people, s.dave
    check_people(new, connect, [])


def test_groups_grants_invitations_webhooks_and_bans_are_restored(make_server, connect, tmp_path):
    def state(s):
        return [s.ctl_json(*words) for words in (
            ("group", "list", s.domain), ("group", "show", s.domain, "staff"), ("admin", "grants"),
            ("invite", "list", s.domain), ("webhook", "list", s.domain), ("login-bans", "list"))]
    old, new = make_server({}), make_server({}, start=False)
    alice, bob, room = old.account(), old.account(), "hall@conference." + old.domain
    old.command("muc create", room=room, owner=alice.jid)
    old.command("group create", domain=old.domain, group="staff")
    for jid in alice.jid, bob.jid, room:
        old.command("group add", domain=old.domain, group="staff", jid=jid)
    old.command("admin grant", jid=alice.jid)
    old.command("invite create", domain=old.domain, group="staff", admin=True)
    old.command("invite reset", jid=bob.jid)
    old.command("login-bans add", address="192.0.2.0/24", reason="scans")
    url = old.ctl_json("webhook", "create", room, "CI")[0]["url"]
    before = state(old)
    assert [len(rows) for rows in before] == [1, 3, 1, 2, 1, 1]
    old.ctl("backup", tmp_path / "backup")

    port = new.add_http()
    new.start().ctl("restore", tmp_path / "backup")
    until(lambda: new.command("login-bans list").get("rows"), 60)       # they are read after the start
    assert state(new) == before
    assert list(connect(alice, server=new).roster()) == [bob.jid]
    with Api(port) as api:
        assert api("POST", url.removeprefix("https://" + old.domain), {"text": "hello"})[0] == 200

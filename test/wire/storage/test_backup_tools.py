"""meerkat-backup(8) with its timer, meerkat-restore-account(8), and the manual's recipe for restic."""

import contextlib
import os
import pathlib
import re
import shutil
import sqlite3
import subprocess

import pytest

from mk.backends import until
from support import history, oidc
from support.bucket import Bucket
from support.leavers import Person, Staff, needs_slapd, serving
from support.mam import all_bodies, talk
from support.upload import get, share

pytestmark = pytest.mark.real_time("runs shell scripts")
TOP = pathlib.Path(__file__).parents[3]


@pytest.fixture
def s(make_server):
    return make_server()


def run(s, *words, **env):
    path = "%s:%s:%s" % (s.path("bin"), s.build, os.environ["PATH"])
    return subprocess.run(words, env={**os.environ, "PATH": path, **env}, text=True, capture_output=True,
                          timeout=200, stdin=subprocess.DEVNULL, cwd=s.folder)


def nightly(s, folder, **settings):
    settings = {"DIR": str(folder), "KEEP": "2", "RESERVE_MB": "0", **settings}
    return run(s, TOP / "etc/meerkat-backup", "-c", s.path("meerkat.yml"),
               **{"MEERKAT_BACKUP_" + key: value for key, value in settings.items()})


def test_rotation_deletes_only_its_own_backups_after_a_success(s, tmp_path):
    def numbers():
        return sorted(int(p.name[8:14]) for p in tmp_path.glob("nightly-0*[0-9].backup"))
    foreign = ["mine.backup", "nightly-000001-2020-01-01.backup.gpg", "nightly-000002-keep.backup"]
    for name in *foreign, "nightly-000008-2999-01-01.backup":
        (tmp_path / name).touch()
    for kept in [8, 9], [9, 10]:
        done = nightly(s, tmp_path)
        assert done.returncode == 0 and numbers() == kept, done.stderr
    assert s.ctl_json("backup", "check", done.stdout.split()[-1])[0]["files"] > 0
    assert "from 1 on" in nightly(s, tmp_path, KEEP="0").stderr
    assert "MB free" in nightly(s, tmp_path, RESERVE_MB="9999999999").stderr
    os.truncate(s.path("data", "secret.key"), 5)
    assert "lacks data" in nightly(s, tmp_path, KEEP="1").stderr
    s.stop()
    assert nightly(s, tmp_path, KEEP="1").returncode == 1 and numbers() == [9, 10]
    assert all((tmp_path / name).exists() for name in (*foreign, "nightly-incomplete.backup"))


def test_setup_enables_the_timer(s):
    """In a mount namespace, where this server is the installed one, and systemctl only prints."""
    if run(s, "unshare", "-rm", "true").returncode != 0:
        pytest.skip("no mount namespace")
    installed = pathlib.Path(re.search(r"\((/.*meerkat.yml)\)", run(s, "meerkatd", "--help").stdout)[1])
    stub = pathlib.Path(s.path("bin", "systemctl"))
    stub.parent.mkdir()
    stub.write_text('#!/bin/sh\necho "called $*"\n[ "$2" != is-enabled ]\n')
    stub.chmod(0o755)
    script = """mount -t tmpfs none /run; mkdir -p /run/systemd/system
        mount -t tmpfs none "$1"; ln -s "$PWD" "$1/meerkat"; shift; meerkatctl setup "$@" """
    for options in [], ["--no-backups"], ["--backups"]:
        done = run(s, "unshare", "-rm", "sh", "-ec", script, "sh", installed.parents[1], s.domain, *options)
        assert done.returncode == 0, done.stderr
        assert ("enable meerkat-backup.timer --now" in done.stdout) == (options == ["--backups"])
        assert ("For nightly backups" in done.stdout) == (options == [])
    refused = run(s, "meerkatctl", "-c", "meerkat.yml", "setup", s.domain, "--backups")
    assert "needs the systemd service" in refused.stderr


def restore(s, jid, *options):
    return run(s, TOP / "etc/meerkat-restore-account", "-c", "meerkat.yml", *options, "backup", jid)


def test_one_account_is_restored_beside_the_running_server(s, connect):
    s.ctl("domain", "add", "later.test", "people")
    anna, bert, cleo = s.account("anna"), s.account("bert"), s.account("cleo", "later.test")
    a, b = (connect(x, server=s, presence="") for x in (anna, bert))
    talk(b, a, 3)
    a.iq("set", "<query xmlns='jabber:iq:roster'><item jid='friend@else.where'/></query>")
    archive = all_bodies(a)
    s.ctl("backup", "--all", s.path("backup"))
    assert "exists; --update" in restore(s, anna.jid).stderr
    for account in anna, cleo:
        s.ctl("account", "unregister", account.jid)
    assert "has no account" in restore(s, "nobody@" + s.domain).stderr
    assert restore(s, anna.jid, "--dry-run").returncode == 0
    for account in anna, cleo:
        assert not s.request("account check", jid=account.jid)["ok"]
        done = restore(s, account.jid)
        assert done.returncode == 0 and "not in the file" not in done.stderr, done.stderr
        s.command("account check", jid=account.jid, password=account.password)
    a = connect(anna, server=s)
    assert list(a.roster()) == ["friend@else.where"]
    assert len(archive) == 3 and all_bodies(a) == all_bodies(b) == archive
    assert not os.path.exists(s.path("data", "saved-backups", "account"))


@pytest.fixture
def site(make_server, tmp_path):
    """Its rooms and files are not where the defaults have them."""
    s = make_server(start=False)
    s.http = s.add_http()
    s.config["host_types"]["people"]["plugins"].update({
        "upload": {"dir": str(tmp_path / "files")}, "groups": {}, "muc": {"host": "rooms.@HOST@"},
        "muc-light": {"host": "light.@HOST@", "fields": {"roomname": {}, "colour": {"default": "red"}}}})
    s.start()
    s.accounts = [s.account(name) for name in ("anna", "bert", "cleo", "dirk")]
    s.people = [account.jid for account in s.accounts]
    return s


def affiliations(s, room):
    kind = "muc" if "@rooms." in room else "muc-light"
    return {r["jid"].split("@")[0]: r["affiliation"] for r in s.ctl_json(kind, "affiliation", room)}


def subscriptions(s, jid):
    return {r["contact"].split("@")[0]: r["subscription"] for r in s.ctl_json("roster", "list", jid)}


def test_an_account_returns_with_her_files_and_on_confirmation_with_her_ties(site, connect):
    s, (anna, bert, cleo, dirk) = site, site.people
    hall, other, chat = "hall@rooms." + s.domain, "other@rooms." + s.domain, "chat@light." + s.domain
    link, content = share(s, b"photo" * 50000, anna), b"photo" * 50000
    for contact, subscription in (bert, "both"), (cleo, "from"), (dirk, "to"):
        s.ctl("roster", "subscription", anna, contact, subscription)
    s.ctl("roster", "add", anna, bert, "--name", "<item subscription='both'/> & more")
    for kind, room, affiliation in [("muc", hall, "admin"), ("muc", other, "member"),
                                    ("muc-light", chat, "member")]:
        s.ctl(kind, "create", room, bert)
        s.ctl(kind, "affiliation", room, anna, affiliation)
    s.ctl("group", "create", s.domain, "staff")
    s.ctl("group", "add", s.domain, "staff", anna)
    s.ctl("admin", "grant", anna)
    c = connect(s.accounts[0], server=s)
    c.iq("set", "<enable xmlns='urn:xmpp:push:0' jid='push.else.where' node='n'/>")
    assert "push.else.where" in s.ctl("storage", "export", anna).stdout
    s.ctl("backup", "--all", s.path("backup"))
    for jid in anna, cleo:
        s.ctl("account", "unregister", jid)
    s.account("cleo")
    s.ctl("muc", "destroy", other)
    s.ctl("muc", "create", other, bert)

    done = restore(s, anna)
    assert done.returncode == 0, done.stderr
    assert all(name in done.stdout for name in (bert, hall, chat, "staff", "--yes")), done.stdout
    assert get(s, link).body == content and len(s.ctl_json("upload", "files", anna)) == 1
    assert set(subscriptions(s, anna).values()) == {"none"} and subscriptions(s, bert).get("anna") != "both"
    assert "& more" in s.ctl("roster", "list", anna).stdout
    assert affiliations(s, hall) == affiliations(s, chat) == {"bert": "owner"}
    assert s.ctl_json("group", "show", s.domain, "staff") == []

    done = restore(s, anna, "--yes", "--except", dirk)
    assert done.returncode == 0, done.stderr
    assert subscriptions(s, anna) == {"bert": "both", "cleo": "none", "dirk": "none"}
    assert subscriptions(s, bert) == {"anna": "both"}
    assert [affiliations(s, room).get("anna") for room in (hall, other, chat)] == ["admin", None, "member"]
    assert anna in s.ctl("group", "show", s.domain, "staff").stdout
    assert anna not in s.ctl("admin", "grants").stdout
    assert "push.else.where" not in s.ctl("storage", "export", anna).stdout

    assert restore(s, anna, "--update").returncode == 0 and subscriptions(s, anna)["bert"] == "both"
    assert "new holder" in restore(s, cleo, "--update").stderr and subscriptions(s, cleo) == {}
    assert restore(s, cleo, "--update", "--same-holder").returncode == 0 and "anna" in subscriptions(s, cleo)


@pytest.mark.parametrize("removal", ["account unregister", "storage erase"])
def test_restored_files_are_missed_and_removed_like_others(site, tmp_path, removal):
    s, anna = site, site.people[0]
    links = [share(s, b"%d" % k, anna) for k in range(3)]
    s.ctl("backup", "--all", s.path("backup"))
    for _ in range(2):
        s.ctl(*removal.split(), anna)
        until(lambda: not list(tmp_path.glob("files/*/*/*")))
        assert restore(s, anna, "--update").returncode == 0
        s.ctl("upload", "clean")
        assert [get(s, link).body for link in links] == [b"0", b"1", b"2"]
    shutil.rmtree(tmp_path / "files")
    assert "3 uploaded files missing" in s.ctl("backup", "--all", s.path("next"), check=False).stderr
    assert len(s.ctl_json("upload", "remove-missing")) == 3
    s.ctl("backup", "--all", s.path("next"))


@pytest.mark.parametrize("direct", [False, True])
def test_an_account_returns_with_those_of_her_files_that_are_in_the_bucket(make_server, direct):
    with Bucket() as bucket:
        s = make_server(start=False)
        s.http = s.add_http()
        s.config["host_types"]["people"]["plugins"].update(upload={"direct": direct}, s3=bucket.settings)
        anna = s.start().account().jid

        def send(content):
            if not direct:
                return share(s, content, anna)
            link = s.ctl_json("upload", "slot", anna, "photo", len(content))[0]["get"]
            bucket.objects[link.removeprefix(bucket.settings["url"] + "/")] = content
            return link

        link, _ = send(b"kept"), send(b"lost")
        saved = {name: body for name, body in bucket.objects.items() if body == b"kept"}
        s.ctl("backup", s.path("backup"))
        s.ctl("account", "unregister", anna)
        until(lambda: not bucket.contents())
        bucket.objects.update(saved)
        done = restore(s, anna)
        assert done.returncode == 0 and "lacks some data" not in done.stderr, done.stderr
        assert "nor a bucket" in done.stdout + done.stderr
        s.ctl("upload", "clean")
        file, = s.ctl_json("upload", "list", s.domain)
        assert file["url"].endswith(link)
        assert bucket.contents() == [b"kept"] and (direct or get(s, link).body == b"kept")


def test_a_removal_that_is_repeated_late_spares_restored_files(make_server):
    """The core repeats its call to a plugin that was off, or has failed, while it has a note of that."""
    s = make_server({"storage": {"default": "sqlite"}}, start=False)
    s.http = s.add_http()
    s.config["host_types"]["people"]["plugins"]["upload"] = {}
    anna = s.start().account().jid
    link = share(s, b"photo", anna)
    s.ctl("backup", "--all", s.path("backup"))
    s.ctl("account", "unregister", anna)
    assert restore(s, anna).returncode == 0
    s.stop()
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"), isolation_level=None)) as db:
        db.execute("INSERT INTO erasure_missed (scope, step, target, address, kind, erased, _version) "
                   "VALUES ('*', 2, 'upload_file', ?, 1, 1, 1)", [anna])
        s.start()
        until(lambda: not db.execute("SELECT * FROM erasure_missed").fetchall())
    s.ctl("upload", "clean")
    assert get(s, link).body == b"photo"


def test_an_account_that_exists_is_told_of_update_and_of_no_loss(site):
    anna = site.people[0]
    link = share(site, b"photo", anna)
    site.ctl("backup", "--all", site.path("backup"))
    site.ctl("upload", "remove", link)
    done = restore(site, anna, "--yes")
    assert (done.returncode, done.stderr) == (0, "") and "--update" in done.stdout
    assert get(site, link).status == 404
    done = restore(site, anna, "--yes", "--update")
    assert (done.returncode, done.stderr) == (0, "") and "--update" not in done.stdout
    assert get(site, link).body == b"photo"


@pytest.mark.parametrize("kind, host", [("muc", "rooms."), ("muc-light", "light.")])
def test_a_room_that_exists_gets_its_purged_history_back(site, connect, kind, host):
    def say(text):
        c.send(f"<message type='groupchat' id='{text[0]}' to='{room}'><body>{text}</body></message>")
        c.until(lambda e: e.get("id") == text[0])
    s, (anna, bert, cleo, _) = site, site.people
    room = "hall@" + host + s.domain
    s.ctl(kind, "create", room, anna, "roomname=blue")
    s.ctl(kind, "affiliation", room, bert, "member")
    c = connect(s.accounts[0], server=s, presence="")
    if kind == "muc":
        c.send("<presence to='%s/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % room)
    say("older")
    s.ctl("backup", s.path("backup"))
    s.ctl(kind, "config", room, "roomname=green")
    s.ctl(kind, "affiliation", room, bert, "none")
    s.ctl(kind, "affiliation", room, cleo, "member")
    s.ctl("mam", "purge", room, "0")
    say("newer")
    assert "--update" in restore(s, room).stderr
    for options in ["--dry-run"], [], []:
        done = restore(s, room, "--update", *options)
        assert done.returncode == 0, done.stderr
        texts = re.findall("older|newer", " ".join(map(str, s.ctl_json("mam", "messages", room))))
        assert sorted(texts) == ["newer", "older"][:1 if options else 2], done.stdout
    assert affiliations(s, room) == {"anna": "owner", "cleo": "member"}
    assert "green" in s.ctl(kind, "config", room).stdout


def test_a_backup_without_files_still_restores_the_account(site):
    anna = site.people[0]
    link = share(site, b"photo", anna)
    site.ctl("backup", site.path("backup"))
    site.ctl("account", "unregister", anna)
    done = restore(site, anna)
    assert done.returncode == 0 and "backup --all" in done.stderr, done.stderr
    assert get(site, link).status == 404


@pytest.mark.parametrize("kind, host", [("muc", "rooms."), ("muc-light", "light.")])
def test_one_room_is_restored(site, connect, kind, host):
    s, (anna, bert, cleo, dirk) = site, site.people
    room = "hall@" + host + s.domain
    s.ctl(kind, "create", room, anna, "colour=blue" if kind == "muc-light" else "roomname=blue")
    for member in bert, cleo, dirk:
        s.ctl(kind, "affiliation", room, member, "member")
    bans = {"troll": "outcast"} if kind == "muc" else {}
    if bans:
        s.ctl("muc", "affiliation", room, "troll@else.where", "outcast")
    c = connect(s.accounts[0], server=s, presence="")
    if kind == "muc":
        c.send("<presence to='%s/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % room)
    c.send("<message type='groupchat' id='m' to='%s'><body>the minutes</body></message>" % room)
    c.until(lambda e: e.get("id") == "m")
    s.ctl("backup", s.path("backup"))
    assert "exists" in restore(s, room).stderr and "has no room" in restore(s, "no" + room).stderr
    s.ctl(kind, "destroy", room)
    s.ctl("account", "unregister", cleo)
    s.account("cleo")

    done = restore(s, room)
    assert bert in done.stdout and done.returncode == (0 if kind == "muc" else 1), done.stderr
    if kind == "muc":
        assert affiliations(s, room) == bans
    done = restore(s, room, "--yes", "--except", dirk)
    assert done.returncode == 0, done.stderr
    assert affiliations(s, room) == {"anna": "owner", "bert": "member", **bans}
    assert "blue" in s.ctl(kind, "config", room).stdout
    assert "the minutes" in s.ctl("mam", "messages", room).stdout

    s.ctl(kind, "destroy", room)
    s.ctl(kind, "create", room, dirk)
    assert "new holder" in restore(s, room, "--yes").stderr and affiliations(s, room) == {"dirk": "owner"}


def test_a_users_retention_returns_only_with_a_new_account(make_server):
    def kept():
        return {r["with"]: r["days"] for r in s.command("mam retention", address=anna)["rows"] if r["days"]}
    s = make_server(history.SETTINGS)
    anna = s.account("anna").jid
    s.ctl("mam", "retention-set", anna, "7")
    s.ctl("mam", "retention-set", anna, "1", "--with", "friend@else.where")
    s.ctl("backup", s.path("backup"))
    s.ctl("account", "unregister", anna)
    assert restore(s, anna).returncode == 0 and kept() == {None: 7, "friend@else.where": 1}
    s.ctl("mam", "retention-set", anna, "0", "--with", "friend@else.where")
    assert "could delete newer" in restore(s, anna, "--update").stdout and kept() == {None: 7}


@needs_slapd
def test_the_data_of_a_person_from_a_directory_is_restored_and_outlasts_her_entry():
    """Carl stays, because a directory that shows nobody counts as failing."""
    with contextlib.closing(Staff(["anna", "carl"])) as d, \
            serving(["ldap", "internal"], ldap=d.start().settings()) as s:
        anna, bert = Person(s, "anna").connect(), s.account("bert").jid
        anna.session.iq("set", "<query xmlns='jabber:iq:roster'><item jid='%s'/></query>" % bert)
        anna.session.message(bert, "the contract")
        assert all_bodies(anna.session) == ["the contract"]
        anna.disconnect()
        s.ctl("backup", s.path("backup"))
        s.ctl("storage", "erase", anna.jid)
        done = restore(s, anna.jid, "--update")
        assert done.returncode == 0 and anna.logs_in(), done.stderr
        d.remove("anna")
        s.ctl("domain", "confirm", s.domain, "--leavers")
        assert "the contract" in s.ctl("account", "export", "-", anna.jid).stdout
        assert bert in s.ctl("roster", "list", anna.jid).stdout
        whole = s.ctl("account", "export", s.path("all.xml"), check=False)
        assert whole.returncode == 1 and "no longer has them" in whole.stdout
        assert s.ctl_json("mam", "purge", anna.jid, "0")[0]["removed"] == 1
        assert not s.request("account confirm", jid=anna.jid)["ok"] and not anna.logs_in()
        s.ctl("account", "unregister", anna.jid)
        assert "Bring her entry back" in restore(s, anna.jid).stderr
        assert "no such account" in s.ctl("roster", "list", anna.jid, check=False).stderr


def test_an_account_of_single_sign_on_is_restored_when_she_has_her_address_again(make_server):
    with contextlib.closing(oidc.Provider()) as p:
        s = make_server(oidc.config(p.settings()), start=False)
        s.http = s.add_http()
        s.config["host_types"]["people"]["plugins"]["oidc"]["redirect_url"] = (
            "http://127.0.0.1:%d/oidc/callback" % s.http)
        subject = p.person("anna")
        anna = oidc.Visitor(s.start(), p).log_in(subject).name
        s.ctl("roster", "add", anna, "friend@else.where")
        s.ctl("backup", s.path("backup"))
        s.ctl("account", "unregister", anna)
        assert "oidc link" in restore(s, anna).stderr
        s.ctl("oidc", "link", anna, subject)
        assert "new holder" in restore(s, anna, "--update").stderr
        assert restore(s, anna, "--update", "--same-holder").returncode == 0
        assert "friend@else.where" in s.ctl("roster", "list", anna).stdout


@pytest.mark.heavy
@pytest.mark.skipif(not shutil.which("restic"), reason="no restic")
def test_the_recipe_for_restic(s, tmp_path):
    """The manual's lines, with other paths and a local repository. A shell stands in for systemd."""
    def shell(lines):
        done = run(s, "sh", "-ec", 'meerkatctl() { command meerkatctl -c meerkat.yml "$@"; }\n' + lines)
        assert done.returncode == 0, done.stderr
    page = (TOP / "docs/operate/backup.md").read_text().split("with restic\n")[1].split("\n## ")[0]
    page = re.sub(r"sftp:\S+:|(?<=[ =>])(?=/root/|/var/)|(?<=restored)(?=/var/)", str(tmp_path), page)
    settings, init, unit, recovery = re.findall(r"```\w+\n(.*?)```", page, re.S)
    file = pathlib.Path(re.search("EnvironmentFile=(.*)", unit)[1])
    file.parent.mkdir()
    file.write_text(settings)
    shell(init)
    folder = tmp_path / "var/backups/meerkat"
    for user in "anna", "bert":
        account = s.account(user)
        assert nightly(s, folder).returncode == 0
    shell("set -a; . %s\n" % file + "\n".join(re.findall("ExecStart=(.*)", unit)))
    shutil.rmtree(folder)
    s.ctl("account", "unregister", account.jid)
    shell(recovery)
    s.command("account check", jid=account.jid, password=account.password)

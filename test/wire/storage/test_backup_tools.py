"""meerkat-backup(8) with its timer, meerkat-restore-account(8), and the manual's recipe for restic."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from support import history, oidc
from support.leavers import Person, Staff, needs_slapd, serving
from support.mam import all_bodies, talk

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


def test_an_account_of_single_sign_on_is_restored_after_her_next_login(make_server):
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
        assert "let her log in" in restore(s, anna).stderr
        oidc.Visitor(s, p).log_in(subject)
        assert restore(s, anna, "--update").returncode == 0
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

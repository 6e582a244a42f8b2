"""A container generates its settings once, and keeps them with the site's data."""

import contextlib
import os
import re
import shutil

import pytest

from mk.installed import DOMAIN, machines
from mk.postgres import Postgres
from support.container import PASSWORD, USER, Container
from support.releases import LAST, RELEASES

pytestmark = pytest.mark.real_time("runs the entry point in namespaces")

COMPANY = "serve", "--kind", "company"
MOUNTED = "host_types: { people: { plugins: { register: { per_account: 5 }, s2s: { deny: [ a.test ] } } } }\n"
WITH_DATABASE = {"MEERKAT_DB_HOST": "/run/database", "MEERKAT_DB_SSLMODE": "disable"}


@pytest.fixture
def containers():
    with machines(1) as net, contextlib.ExitStack() as stack:
        def make(mounted=None, database=None):
            c = stack.enter_context(contextlib.closing(Container(net)))
            if mounted:
                c.mount("meerkat/conf.d/site.yml", mounted)
            if database:
                c.use_database(database)
                c.mount("meerkat/secrets/db-password", PASSWORD)
            return c
        yield make


@pytest.fixture
def database():
    with contextlib.closing(Postgres()) as postgres:
        postgres.make_user("meerkat", PASSWORD)
        postgres.psql("CREATE DATABASE meerkat OWNER meerkat")
        yield postgres


def values(c):
    return {name: c.rows("plugin", "values", name) for name in ("register", "s2s", "offline", "invite")}


def checked(c, status=0, **kw):
    """What the entry point's `check` prints."""
    assert c.start("check", **kw).process.wait(60) == status, c.log()
    return c.log()


def generated(c):
    return {p.name: p.read_text() for p in (c.volume / "config" / "conf.d").glob("00-*.yml")}


def test_a_reload_a_restart_and_a_first_start_read_the_same_files_alike(containers):
    c = containers().start(*COMPANY).ready()
    c.mount("meerkat/conf.d/site.yml", MOUNTED)
    c.ctl("reload")
    reloaded = values(c)
    assert "p2.siacs.eu" in str(reloaded["s2s"]) and "a.test" in str(reloaded["s2s"])
    c.stop()
    assert values(c.start(*COMPANY).ready()) == reloaded
    c.stop()
    new = containers(MOUNTED).start(*COMPANY).ready()
    assert values(new) == reloaded


@pytest.mark.parametrize("file, options", [
    ("ldap-password", "--logins ldaps://127.0.0.1:1 --bind-dn cn=chat,dc=test --base dc=test"),
    ("oidc-secret", "--logins https://127.0.0.1:1 --client-id chat")])
def test_a_companys_secret_for_logins_may_be_mounted(containers, file, options):
    c = containers()
    c.mount("meerkat/secrets/" + file, "a mounted secret")
    c.start(*COMPANY, *options.split()).ready()
    assert file in generated(c)["00-logins.yml"]


def test_a_new_site_leaves_off_what_is_turned_off(containers):
    c = containers("host_types: { people: { plugins: { s2s: no } } }\n").start(*COMPANY).ready()
    assert "s2s" not in generated(c)["00-setup.yml"]


def test_a_mounted_file_may_change_a_listener_of_the_kind(containers):
    c = containers("listeners: [ { port: 443, enabled: no } ]\n").start(*COMPANY).ready()
    assert c.get("/", port=443) is None and "port: 443" in generated(c)["00-setup.yml"]


def test_only_the_file_whose_options_change_is_generated_again(containers):
    c = containers().start("serve", "--kind", "team").ready()
    family = generated(c)
    c.stop()
    c.start("serve", "--acme-directory", "https://127.0.0.1:1/", "--kind=family").ready()
    assert generated(c).keys() == {"00-setup.yml", "00-acme.yml", "00-archive.yml"}
    assert generated(c)["00-setup.yml"] == family["00-setup.yml"]
    c.stop()
    c.start("serve", "--kind", "app", "--open", "rooms").ready()
    assert generated(c).keys() == {"00-setup.yml", "00-archive.yml"}
    text = generated(c)["00-setup.yml"]
    assert "muc-light" in text and "removal: yes" not in text


def test_setup_completes_the_running_server_and_its_changes_stay(containers):
    c = containers().start("serve", "--kind", "family").ready()
    assert "--kind family" not in c.ctl("setup", DOMAIN)
    assert [r["group"] for r in c.rows("group", "list", DOMAIN)] == ["everybody"]
    c.ctl("setup", "second.test")
    c.stop()
    c.start("serve", "--kind", "family", env={"MEERKAT_DOMAIN": "third.test"}).ready()
    assert {r["domain"] for r in c.rows("domain", "list")} == {"second.test", "third.test"}


def test_a_new_node_takes_the_settings_of_its_site(containers, database):
    first = containers(database=database).start(*COMPANY, env=WITH_DATABASE).ready()
    first.stop()
    # As if another version had generated it.
    file = first.volume / "config" / "conf.d" / "00-setup.yml"
    file.write_text(file.read_text().replace("p2.siacs.eu", "push.test"))
    before = values(first.start(*COMPANY, env=WITH_DATABASE).ready())
    first.stop()
    database.stop()
    new = containers(database=database).start(*COMPANY, env=WITH_DATABASE)
    new.wait_until(lambda: "/run/database" in new.log())
    database.start()
    assert values(new.ready()) == before and "push.test" in str(before)
    assert generated(new) == generated(first)


def test_a_backup_is_restored_beside_mounted_files(containers):
    old = containers(MOUNTED).start(*COMPANY).ready()
    old.mount("meerkat/conf.d/gone.yml", "log: { level: info }\n")
    old.ctl("reload")
    old.ctl("account", "register", "anna@" + DOMAIN, PASSWORD)
    old.ctl("backup", "--all", "/var/lib/meerkat/all.backup")
    certificate = old.certificate()
    old.stop()
    new = containers(MOUNTED.replace("5", "6")).start(*COMPANY).ready()
    os.chown(shutil.copy(old.volume / "all.backup", new.volume), USER, USER)
    said = new.ctl("restore", "--force", "/var/lib/meerkat/all.backup")
    assert "site.yml differs" in said and "gone.yml is not restored" in said and "test.yml" not in said
    assert "anna@" in new.ready().ctl("account", "list", DOMAIN) and new.certificate() == certificate


def test_root_becomes_the_owner_of_a_volume_that_is_a_file_system(containers):
    c = containers()
    for folder in "lost+found", "config":
        (c.volume / folder).mkdir(mode=0o700)
    assert c.start().process.wait(60) == 1 and "one start as root" in c.log()
    c.start(user=0).ready()
    c.stop()
    assert [p.name for p in c.volume.rglob("*") if p.stat().st_uid != USER] == ["lost+found"]
    c.start().ready()


def test_check_names_a_refused_setting_and_changes_nothing(containers):
    c = containers()
    assert "mount the volume" in checked(c, status=1)
    c.start(*COMPANY).ready().stop()
    before = {p: p.stat().st_mtime_ns for p in c.volume.rglob("*")}
    assert "the configuration is" in checked(c)
    c.mount("meerkat/conf.d/site.yml", "log: { level: loud }\n")
    assert "/etc/meerkat/conf.d/site.yml:1:" in checked(c, status=1)
    assert {p: p.stat().st_mtime_ns for p in c.volume.rglob("*")} == before


@pytest.mark.parametrize("decision", [None, 'register: { removal: yes }, s2s: { allow: [ "*" ] }'])
def test_a_company_without_its_policy_stops_with_the_lines_to_write(containers, decision):
    c = containers(MOUNTED).start(*COMPANY).ready()
    complete = values(c)
    c.stop()
    # As version 0.3.0 generated it, if a mounted file had these plugins.
    file = c.volume / "config" / "conf.d" / "00-setup.yml"
    file.write_text(re.sub(r"(?m)^ +(register|s2s):.*\n", "", file.read_text()))
    said = checked(c, status=1)
    assert c.start(*COMPANY).process.wait(60) == 1 and c.log() == said
    lines = "host_types: { people: { plugins: { %s } } }" % decision if decision else said.split("\n", 1)[1]
    c.mount("meerkat/conf.d/company.yml", lines)
    checked(c)
    assert (values(c.start(*COMPANY).ready()) == complete) == (decision is None)


@pytest.mark.heavy
@pytest.mark.skipif(not RELEASES, reason="no build of an older release")
@pytest.mark.parametrize("kind", ["basic", "family", "company", "app"])
def test_a_site_of_the_last_release_needs_no_step(containers, kind):
    old = {"source": os.path.join(RELEASES, LAST), "build": os.path.join(RELEASES, LAST, "build")}
    c = containers().start("serve", "--kind", kind, **old).ready()
    c.ctl("account", "register", "anna@" + DOMAIN, PASSWORD)
    c.ctl("backup", "--all", "/var/lib/meerkat/all.backup")
    before = generated(c)
    c.stop()
    checked(c)
    assert "anna@" in c.start("serve", "--kind", kind).ready().ctl("account", "list", DOMAIN)
    assert generated(c) == before
    c.ctl("restore", "--force", "/var/lib/meerkat/all.backup")
    assert "anna@" in c.ready().ctl("account", "list", DOMAIN)

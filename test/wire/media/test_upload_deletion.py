"""Files are deleted only for a stored expiry or removal, and in a bucket only by the site that owns it."""

import contextlib
import glob
import os
import shutil
import sqlite3
import time

import pytest

import mk
import mk.dqlite
from mk.backends import until
from mk.nodes import Nodes
from mk.regions import Regions
from support.bucket import Bucket
from support.upload import ask, files_of, get, put, slot, upload

pytestmark = pytest.mark.skipif(not os.path.exists(os.path.join(mk.server.BUILD, "modules", "s3.so")),
                                reason="built without libcurl")
waits = pytest.mark.simulated(only=True)
DAY_MS = 86400000


@pytest.fixture
def bucket():
    with Bucket() as made:
        yield made


def configure(s, bucket=None, **settings):
    s.http = s.add_http()
    plugins = s.config["host_types"]["people"]["plugins"]
    plugins["upload"] = {"url": "https://@HOST@:5281", **settings}
    if bucket:
        plugins["s3"] = bucket.settings
    return s


@pytest.fixture
def site(make_server):
    def make(bucket=None, **settings):
        s = make_server(start=False)
        s.config["storage"] = {"default": "sqlite"}
        return configure(s, bucket, **settings)
    return make


@pytest.fixture
def share(connect):
    def run(s, user):
        c = connect(s.account(user), server=s)
        link = upload(s, c, user.encode())
        c.close()
        return link
    return run


def findings(s):
    return " ".join(r["finding"] for r in s.command("check", local=True)["rows"] if r["check"] == "upload")


def clean(s, *words):
    return s.ctl_json("upload", "clean", *words)[0]["removed"]


def sql(s, statement):
    s.stop()
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db, db:
        rows = db.execute(statement).fetchall()
    s.start()
    return rows


def test_files_in_the_bucket_are_not_missing(site, share, bucket):
    s = site(bucket).start()
    link = share(s, "anna")
    s.ctl("backup", "--all", s.path("backup"))
    assert s.ctl_json("upload", "remove-missing") == [] and get(s, link).body == b"anna"
    s.stop()
    mk.dqlite.ctl(s, "backups", "create", "--all")


def test_an_empty_database_leaves_files_to_the_command(site, share):
    s = site().start()
    share(s, "anna")
    s.stop()
    for name in glob.glob(s.path("data", "meerkat.db*")):
        os.unlink(name)
    unknown, = glob.glob(s.path("data", "upload", "*", "*", "*"))
    shutil.copy(unknown, unknown + ".part")
    known = share(s.start(), "bert")
    for name in glob.glob(s.path("data", "upload", "*", "*", "*")):
        os.utime(name, (1, 1))
    assert clean(s, "--dry-run") == clean(s) == 1 and not os.path.exists(unknown + ".part")
    assert [r["file"] for r in s.ctl_json("upload", "remove-unknown", "--dry-run")] == [unknown]
    assert os.path.exists(unknown) and "does not know 1 of" in findings(s)
    s.ctl("upload", "remove-unknown")
    assert not os.path.exists(unknown) and get(s, known).body == b"bert" and "not know" not in findings(s)


def test_a_copy_does_not_claim_a_bucket_that_is_still_empty(bucket, site, share):
    real, copy = site(bucket).start(), site(bucket).start()
    copy.ctl("account", "unregister", copy.account().jid)
    clean(copy)
    real.ctl("upload", "remove", share(real, "anna"))
    assert bucket.contents() == []


@pytest.mark.parametrize("how", ["backup", "folder"])
def test_a_copy_deletes_nothing_in_the_bucket(bucket, site, share, how):
    real, copy = site(bucket, keep="2s").start(), site(bucket)
    links = [share(real, user) for user in ("anna", "bert", "cleo", "dora")]
    if how == "backup":
        real.ctl("backup", real.path("backup"))
        copy.start().ctl("restore", "--force", real.path("backup"))
    else:
        real.stop()
        shutil.copytree(real.path("data"), copy.path("data"), dirs_exist_ok=True)
        copy.start()
        real.start()
    share(real, "emil")
    time.sleep(3)
    copy.ctl("account", "unregister", "anna@" + copy.domain)
    copy.ctl("storage", "erase", "bert@" + copy.domain)
    copy.ctl("upload", "remove", links[2])
    assert clean(copy) == 0 and len(bucket.contents()) == 5
    assert "another server" in copy.ctl("upload", "remove-unknown").stderr and len(bucket.contents()) == 5
    copy.ctl("upload", "claim")
    assert clean(real) == 0 and "belongs to another server" in findings(real)
    assert clean(copy) == 4 and bucket.contents() == [b"emil"]


@waits
@pytest.mark.heavy
def test_a_restored_site_takes_over_only_from_a_silent_one(bucket, site, share):
    real, new = site(bucket).start(), site(bucket).start()
    share(real, "anna")
    real.ctl("backup", real.path("backup"))
    new.ctl("restore", "--force", real.path("backup"))
    new.ctl("storage", "erase", "anna@" + new.domain)

    def removed_after(days):
        clean(new)
        sql(new, "UPDATE upload_owner SET since = since - %d" % (days * DAY_MS))
        clean(new)
        time.sleep(16 * 60)
        clean(new)
        return not bucket.contents()
    assert not removed_after(8) and "erased files stay" in findings(new)
    real.stop()
    assert not removed_after(6)
    assert removed_after(1) and "erased files stay" not in findings(new)


@waits
@pytest.mark.heavy
def test_the_owner_returns_after_a_reboot(bucket, site, share):
    s = site(bucket, keep="1s").start()
    share(s, "anna")
    counter, folder, _ = bucket.objects["upload/owner-0"].split()
    bucket.objects["upload/owner-0"] = b"%s %s 0" % (counter, folder)
    time.sleep(2)
    assert clean(s.restart()) == 0
    time.sleep(16 * 60)
    clean(s)
    assert bucket.contents() == []


def test_removals_outlast_a_failing_bucket_and_a_restart(bucket, site, share):
    s = site(bucket).start()
    links = [share(s, user) for user in ("anna", "bert", "cleo")]
    bucket.refuses = True
    s.ctl("account", "unregister", "anna@" + s.domain)
    assert "removal is stored" in s.ctl("upload", "remove", links[1]).stderr
    assert s.ctl("upload", "clean", check=False).returncode == 1
    s.restart()
    bucket.refuses = False
    namesake = share(s, "anna")
    assert clean(s) == 2 and bucket.contents() == [b"anna", b"cleo"] and get(s, namesake).status == 200
    assert sql(s, "SELECT COUNT(*) FROM upload_removal") == [(1,)]


def test_a_direct_upload_that_ends_after_the_erasure(bucket, site, connect):
    s = site(bucket, direct=True).start()
    names = [ask(connect(s.account(user), server=s))[0][1].get("url").split("/b/")[1] for user in "ab"]
    s.ctl("storage", "erase", "a@" + s.domain)
    bucket.objects.update(zip(names, (b"a", b"b")))
    assert clean(s) == 1 and bucket.contents() == [b"b"]


def test_the_files_of_a_disabled_domain_are_kept_but_not_served(site):
    s = site().start()
    s.ctl("domain", "add", "off.test", "people")
    path = s.ctl_json("upload", "slot", "off.test", "a", "1")[0]["put"].split(":5281")[1]
    assert put(s, path, b"x").status == 201
    for state, status in ("disable", 404), ("enable", 200):
        s.ctl("domain", state, "off.test")
        assert get(s, path.split("?")[0]).status == status


@pytest.mark.parametrize("flags", [[], ["--moved"]])
def test_files_without_an_account_go_with_their_domain(site, flags):
    s = site().start()
    s.ctl("domain", "add", "gone.test", "people")
    url = s.ctl_json("upload", "slot", "gone.test", "a", "1")[0]["put"]
    assert put(s, url.split(":5281")[1], b"x").status == 201
    s.ctl("domain", "disable", "gone.test")
    s.ctl("storage", "drop-domain", "gone.test", *flags)
    assert clean(s) == 1 and files_of(s) == []


@pytest.mark.simulated(only=True, seed=1)          # a simulation of its own, because it takes long
@pytest.mark.heavy
def test_an_expired_file_on_a_lost_disk_frees_its_quota_and_goes_when_found(site, share):
    s = site().start()
    share(s, "anna")
    os.rename(s.path("data", "upload"), s.path("away"))
    sql(s, "UPDATE upload_file SET expires = 1")
    time.sleep(81 * 60)
    assert s.ctl_json("upload", "usage", "anna@" + s.domain)[0]["bytes"] == 0
    os.rename(s.path("away"), s.path("data", "upload"))
    assert clean(s) == 1


def test_a_node_that_was_away_obeys(connect):
    with contextlib.closing(Nodes(3)) as nodes:
        one, _, away = map(configure, nodes.servers)
        nodes.start().agree()
        slots = [slot(connect(one.account(user), server=one)) for user in "abc"]
        assert [put(away, to, b"12345").status for to, _ in slots] == [201] * 3
        away.stop()
        one.ctl("account", "unregister", "a@" + one.domain)
        one.ctl("upload", "remove", slots[1][1])
        away.start()
        nodes.agree()
        assert clean(away) == 2 and get(away, slots[2][1]).status == 200


@waits
@pytest.mark.heavy
def test_all_nodes_own_the_bucket(bucket, share):
    with contextlib.closing(Nodes(2)) as nodes:
        one, other = (configure(s, bucket) for s in nodes.servers)
        nodes.start().agree()
        links = share(one, "anna"), share(other, "bert")
        time.sleep(310)
        for s, link in zip(nodes, links):
            s.ctl("upload", "remove", link)
        assert bucket.contents() == []


def test_regions_share_a_bucket(bucket, site, share):
    with Regions(2, prepare=lambda s: configure(s, bucket)) as regions:
        eu, us = regions["eu"], regions["us"]
        share(eu, "anna")
        share(us, "bert")
        assert clean(eu) == clean(us) == 0 and "not know" not in findings(eu)
        assert "another region" in eu.ctl("upload", "remove-unknown").stderr
        eu.ctl("backup", eu.path("backup"))
        copy = site(bucket).start()
        copy.ctl("restore", "--force", eu.path("backup"))
        copy.ctl("storage", "erase", "anna@" + eu.domain)
        assert bucket.contents() == [b"anna", b"bert"]
        eu.ctl("region", "move", "anna@" + eu.domain, "us")
        for user in "anna", "bert":
            us.ctl("account", "unregister", "%s@%s" % (user, us.domain))
        until(lambda: bucket.contents() == [])


@waits
def test_a_long_outage_of_the_bucket_does_not_give_it_to_a_copy(bucket, site, share):
    real, copy = site(bucket).start(), site(bucket).start()
    share(real, "anna")
    real.ctl("backup", real.path("backup"))
    copy.ctl("restore", "--force", real.path("backup"))
    copy.ctl("storage", "erase", "anna@" + copy.domain)
    bucket.refuses = True
    mk.sim.skip(8 * 86400)
    time.sleep(5)
    bucket.refuses = False
    assert clean(copy) == 0 and bucket.contents() == [b"anna"]


@waits
def test_a_file_outlasts_the_correction_of_a_clock_that_was_behind(site, share):
    with mk.sim.machine(1):
        s = site().start()
    mk.sim.set_clock(1, -40 * 86400)
    try:
        link = share(s, "anna")
    finally:
        mk.sim.set_clock(1, 0)
    assert clean(s) == 0 and get(s, link).body == b"anna"


def test_an_empty_page_does_not_end_a_listing(site, share, bucket):
    s = site(bucket).start()
    share(s, "anna")
    share(s, "bert")
    bucket.empty_pages = 2
    s.ctl("account", "unregister", "anna@" + s.domain)
    until(lambda: bucket.contents() == [b"bert"], 30)
    bucket.has_tokens = False
    assert "could not be examined" in s.ctl("upload", "clean", check=False).stderr

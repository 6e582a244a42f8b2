"""The expiry of files that are uploaded while a lower `keep` waits (docs/chat/files.md)."""

import contextlib
import os
import time

import pytest

import mk
from mk import sim
from mk.nodes import Nodes
from support.bucket import Bucket
from support.upload import ask, files_of, get, upload

pytestmark = pytest.mark.simulated(only=True)
DAY = 86400
PROFILE = "<profile xmlns='urn:xmpp:http:upload:purpose:0'/>"


@pytest.fixture(autouse=True)
def same_date():
    """The tests share a clock, and certificates that last 30 days."""
    began = time.time()
    yield
    sim.set_clock(0, 0)
    sim.set_clock(0, began - time.time())


def configure(s, keep, **settings):
    s.http = s.add_http()
    s.upload = {"url": "https://@HOST@:5281", "keep": keep, **settings}
    s.config["host_types"]["people"]["plugins"]["upload"] = s.upload
    return s


@pytest.fixture
def site(make_server):
    return lambda keep, **settings: configure(
        make_server({"storage": {"default": "sqlite"}}, start=False), keep, **settings)


@pytest.fixture
def share(connect):
    def run(s, filename, **kw):
        with connect(s.account(), server=s) as c:
            return upload(s, c, b"bytes", filename, **kw)
    return run


def set_keep(s, keep):
    s.upload["keep"] = keep
    s.write_config()
    s.ctl("reload")
    time.sleep(2)


def wait(days):
    """The wait ends at one round of timers, and the files follow at the next."""
    for seconds in days * DAY, 600:
        sim.skip(seconds)
        time.sleep(15)


def lifetimes(s):
    """In days, by the name of the file."""
    def seconds(stamp):
        return time.mktime(time.strptime(stamp[:19], "%Y-%m-%dT%H:%M:%S"))

    return {row["name"]: row["expires"] and round((seconds(row["expires"]) - seconds(row["time"])) / DAY)
            for row in s.ctl_json("upload", "list", s.domain)}


@pytest.mark.parametrize("former", [0, 60])
def test_only_the_files_of_the_seven_days_get_the_lower_value(site, share, former):
    s = site("%dd" % former).start()
    share(s, "before")
    set_keep(s, "1d")
    wait(1)
    link = share(s, "during")
    share(s, "avatar", inner=PROFILE)
    s.restart(hard=True)
    wait(5)
    assert lifetimes(s) == {"before": former or None, "during": former or None, "avatar": None}
    assert get(s, link).status == 200
    wait(2)
    assert get(s, link).status == 404
    share(s, "after")
    s.ctl("upload", "clean")
    assert lifetimes(s) == {"before": former or None, "avatar": None, "after": 1} and len(files_of(s)) == 3


@pytest.mark.parametrize("former", [0, 60])
def test_a_correction_leaves_them_the_former_value_for_good(site, share, former):
    s = site("%dd" % former).start()
    set_keep(s, "1d")
    share(s, "during")
    set_keep(s, "%dd" % former)
    wait(0)
    set_keep(s, "2d")
    s.ctl("retention", "apply")
    wait(3)
    assert lifetimes(s) == {"during": former or None}


def test_each_file_follows_the_wait_in_which_it_came(site, share):
    s = site("90d").start()
    set_keep(s, "4d")
    share(s, "mistyped")
    set_keep(s, "40d")
    share(s, "first")
    wait(4)
    set_keep(s, "20d")
    share(s, "later")
    wait(4)
    assert lifetimes(s) == {"mistyped": 90, "first": 40, "later": 90}
    wait(4)
    assert lifetimes(s) == {"mistyped": 20, "first": 40, "later": 20}


def test_a_restore_begins_their_wait_anew(site, share):
    s = site("60d").start()
    set_keep(s, "20d")
    share(s, "during")
    s.ctl("backup", s.path("backup"))
    wait(8)
    assert lifetimes(s) == {"during": 20}
    s.ctl("restore", "--force", s.path("backup"))
    wait(2)
    assert lifetimes(s) == {"during": 60}
    wait(8)
    assert lifetimes(s) == {"during": 20}


@pytest.mark.skipif(not os.path.exists(os.path.join(mk.server.BUILD, "modules", "s3.so")),
                    reason="built without libcurl")
@pytest.mark.parametrize("direct", [False, True])
def test_in_a_bucket(site, share, connect, direct):
    with Bucket() as bucket:
        s = site("0", direct=direct)
        s.config["host_types"]["people"]["plugins"]["s3"] = bucket.settings
        set_keep(s.start(), "2d")
        ask(connect(s.account(), server=s), "during") if direct else share(s, "during")
        assert lifetimes(s) == {"during": None}
        s.ctl("retention", "apply", "upload.keep")
        s.ctl("upload", "clean")
        assert lifetimes(s) == {"during": 2}
        s.stop()


def test_another_node_applies_it(share):
    with contextlib.closing(Nodes(2)) as nodes:
        a, b = (configure(s, "60d") for s in nodes)
        for s in nodes.start():
            set_keep(s, "20d")
        share(b, "during")
        a.ctl("upload", "clean")
        assert lifetimes(b) == {"during": 60}
        a.ctl("retention", "apply", "upload.keep")
        a.ctl("upload", "clean")
        assert lifetimes(b) == {"during": 20}


def without_keep(site, mam, **plugins):
    s = site(None)
    del s.upload["keep"]
    s.config["host_types"]["people"]["plugins"].update(mam=mam, **plugins)
    return s


@pytest.mark.parametrize("retention, days", [("90d", 90), ("2d", 30), (0, None)])
def test_without_keep_a_file_lasts_as_long_as_messages(site, share, retention, days):
    s = without_keep(site, {"retention": retention}).start()
    share(s, "file")
    assert lifetimes(s) == {"file": days} and s.ctl_json("retention", "pending") == []


def test_without_an_archive_a_file_lasts_while_messages_wait(site, share):
    s = without_keep(site, {}).start()
    s.ctl("plugin", "stop", "mam")
    share(s, "offline")
    s.ctl("plugin", "stop", "offline")
    share(s, "neither")
    assert lifetimes(s) == {"offline": None, "neither": 30}


def test_setting_and_removing_keep(site, share):
    s = without_keep(site, {"retention": "90d"}).start()
    set_keep(s, "1d")
    share(s, "mistyped")
    set_keep(s, "30d")
    share(s, "set")
    s.ctl("upload", "clean")
    assert lifetimes(s) == {"mistyped": 30, "set": 30}
    set_keep(s, "200d")
    del s.upload["keep"]
    s.write_config()
    s.ctl("reload")
    share(s, "removed")
    assert lifetimes(s)["removed"] == 200
    wait(8)
    assert lifetimes(s)["removed"] == 90


def test_numbers_that_are_not_set_show_no_value(site):
    s = without_keep(site, {}).start()
    for command, column in ("settings", "default"), ("values", "value"):
        shown = {row["setting"]: row[column] for row in s.ctl_json("plugin", command, "upload")}
        assert (shown["keep"], shown["keep_free"], shown["total_quota"]) == (None, None, "0")

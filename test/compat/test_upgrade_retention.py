"""An upgrade deletes nothing that the older version would have kept."""

import os
import pathlib
import time

import pytest

from mk import sim
from mk.server import BUILD
from support.releases import RELEASES, install
from support.tombstones import UNARCHIVED, send

pytestmark = [pytest.mark.heavy, pytest.mark.simulated(only=True),
              pytest.mark.skipif(not RELEASES, reason="no build of an older release")]
DAY = 86400


@pytest.fixture
def old(make_server, connect):
    """A release from before 0.2.0, with an archived and an unarchived message for an absent user."""
    s = make_server({"storage": {"default": "sqlite"}}, start=False)
    for host_type in s.config["host_types"].values():
        host_type["plugins"] = {p: {} for p in ("disco", "message", "offline", "ping", "stanza-id")}
    s.mam = s.config["host_types"]["people"]["plugins"]["mam"] = {"retention": "3d"}
    install(s, os.path.join(RELEASES, "0.1.0-4", "build"))
    s.absent = s.start().account()
    with connect(s.account(), server=s) as c:
        send(c, s.absent.jid, "waits", UNARCHIVED)
        send(c, s.absent.jid, "archived")
    return s


def stored_after(s, days):
    sim.skip(days * DAY)
    time.sleep(15)
    rows = str(s.command("storage export", jid=s.absent.jid).get("rows"))
    return [body for body in ("waits", "archived") if ">%s<" % body in rows]


@pytest.mark.parametrize("how", ["restart", "upgrade"])
def test_waiting_messages_age_from_the_upgrade(old, how):
    assert stored_after(old, 2) == ["waits", "archived"]
    install(old, BUILD)
    old.restart() if how == "restart" else old.ctl("upgrade")
    assert stored_after(old, 2) == ["waits", "archived"]
    old.ctl("retention", "apply")
    assert stored_after(old, 0) == ["waits"]
    old.restart()
    assert [stored_after(old, days) for days in (0, 2)] == [["waits"], []]


@pytest.mark.parametrize("how", ["same machine", "new machine", "restore"])
def test_data_without_its_settings_gets_seven_days(old, how):
    old.ctl("backup", old.path("backup"))
    old.stop()
    if how == "new machine":
        os.unlink(old.path("data", "clock"))
        os.rename(old.path("data", "journal"), old.path("former journal"))
    old.mam["retention"] = "1h"
    install(old, BUILD)
    old.start()
    if how == "restore":
        old.ctl("restore", "--force", old.path("backup"))
    assert [stored_after(old, days) for days in (6, 2)] == [["waits", "archived"], []]


def test_a_file_that_is_overwritten_during_the_upgrade(old):
    file = pathlib.Path(old.path("conf.d", "site.yml"))
    file.parent.mkdir(exist_ok=True)
    for build, retention in (os.path.join(RELEASES, "0.2.0", "build"), "365d"), (BUILD, "1h"):
        old.stop()
        file.write_text("host_types: { people: { plugins: { mam: { retention: %s } } } }\n" % retention)
        install(old, build)
        assert stored_after(old.start(), 1) == ["waits", "archived"]

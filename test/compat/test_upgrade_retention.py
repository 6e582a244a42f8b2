"""An upgrade deletes nothing that the older version would have kept."""

import os
import sys
import time

import pytest

from mk import sim

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import write_older  # noqa: E402

pytestmark = pytest.mark.simulated(only=True, seed=4)          # they set the clock
DAY = 86400


@pytest.fixture
def old(make_server):
    """old(release, days): a server with the messages of write_older.py, so many days after they were sent."""
    def unpack(release, days=0):
        s = write_older.with_archive(make_server(write_older.SQLITE, start=False))
        written = write_older.unpack(release, "waiting", s)
        sim.set_clock(0, 0)
        sim.set_clock(0, written + 60 + days * DAY - time.time())
        return s
    return unpack


def stored_after(s, days):
    sim.skip(days * DAY)
    time.sleep(15)
    rows = str(s.command("storage export", jid=write_older.ABSENT).get("rows"))
    return [body for body in ("waits", "archived") if ">%s<" % body in rows]


def test_waiting_messages_age_from_the_upgrade(old):
    s = old("0.1.0-4", days=2).start()
    assert stored_after(s, 2) == ["waits", "archived"]
    s.ctl("retention", "apply")
    assert stored_after(s, 0) == ["waits"]
    s.restart()
    assert [stored_after(s, days) for days in (0, 2)] == [["waits"], []]


@pytest.mark.parametrize("how", ["same machine", "new machine", "restore"])
def test_data_without_its_settings_gets_seven_days(old, how):
    s = old("0.1.0-4")
    if how == "new machine":
        os.unlink(s.path("data", "clock"))
        os.rename(s.path("data", "journal"), s.path("former journal"))
    s.config["host_types"]["people"]["plugins"]["mam"]["retention"] = "1h"
    s.start()
    if how == "restore":
        s.ctl("restore", "--force", s.path("backup"))
    assert [stored_after(s, days) for days in (6, 2)] == [["waits", "archived"], []]


def test_a_file_that_is_overwritten_during_the_upgrade(old):
    s = old("0.2.0")
    write_older.set_retention(s, "1h")
    assert stored_after(s.start(), 1) == ["waits", "archived"]

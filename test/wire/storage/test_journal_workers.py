"""All workers share one journal (core/store/README.md)."""

import os
import subprocess

import pytest

from mk import text
from mk.backends import metric
from mk.disk import Recorder
from support.backup import small_disk  # noqa: F401
from support.journal import assert_received, senders_on, send_to_silent_reader

MB = 1 << 20


def configured(make_server, workers, **journal):
    server = make_server({"server": {"workers": workers}}, start=False)
    server.config["storage"] = {"default": "sqlite", "journal": journal}
    return server


def test_space_does_not_grow_with_the_workers(make_server):
    server = configured(make_server, 32).start()
    reserve = server.path("data", "journal.reserve")
    assert metric(server, "journal_bytes") == 16 * MB
    assert 3 * MB <= os.stat(reserve).st_blocks * 512 < 4 * MB


@pytest.mark.real_time("runs fallocate")
def test_a_reserve_for_each_worker_shrinks(make_server):
    server = configured(make_server, 8).start()
    reserve = server.path("data", "journal.reserve")
    server.stop()
    subprocess.run(["fallocate", "--keep-size", "--length", "24M", reserve], check=True)
    server.start()
    assert 3 * MB <= os.stat(reserve).st_blocks * 512 < 4 * MB


@pytest.mark.simulated(only=True)
def test_one_sync_acknowledges_the_senders_of_all_workers(make_server, sm):
    server = configured(make_server, 16).start()
    senders, to = senders_on(server, sm, 16), server.account()
    before = metric(server, "journal_syncs_total")
    for c in senders:
        c.message(to.jid, "hello")
        c.send("<r xmlns='urn:xmpp:sm:3'/>")
    for c in senders:
        c.until(lambda e: e.get("h"))
    assert 0 < metric(server, "journal_syncs_total") - before <= 2


@pytest.mark.parametrize("before, after", [(16, 1), (1, 16)])
def test_another_number_of_workers_replays_a_killed_server(make_server, sm, before, after):
    server = configured(make_server, before, segment="64KB").start()
    reader, bodies = send_to_silent_reader(server, sm)
    server.kill()
    server.config["server"]["workers"] = after
    assert_received(server.start(), sm, reader, bodies)
    assert metric(server, "journal_errors_total") == 0


def test_what_many_workers_have_acknowledged_survives_a_power_cut(make_server, sm):
    server = configured(make_server, 16, segment="64KB")
    if server.sanitized:
        pytest.skip("a sanitizer wants to be loaded first")
    recorder = Recorder(server)
    reader, bodies = send_to_silent_reader(server.start(), sm)
    recorder.power_cut()
    assert_received(server.start(), sm, reader, bodies)


@pytest.mark.real_time("mounts a file system")
def test_every_worker_writes_on_a_full_disk(make_server, sm, small_disk):  # noqa: F811
    server = configured(make_server, 24)
    server.config["server"]["data_dir"] = small_disk.folder + "/data"
    server.start()
    accounts = [server.account() for _ in range(24)]
    server.stop()
    small_disk(0)
    server.start()
    assert metric(server, "journal_bytes") == MB
    for account in accounts:
        c = sm(account, server=server).login("phone")
        c.enable()
        before = c.h()
        c.message(c.jid, "to myself")
        c.send("<r xmlns='urn:xmpp:sm:3'/>")
        assert c.until(lambda e: text(e, "body")).get("type") != "error"
        c.h(at_least=before + 1)

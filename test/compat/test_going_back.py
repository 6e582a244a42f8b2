"""The last releases go on with this version's database and journals (docs/operate/upgrading.md).

If one of these fails, a format has changed too early: see "Versions of the format" in storage/README.md.
"""

import contextlib
import json
import os
import shutil
import sys
import time

import pytest

from mk import text
from mk.backends import metric
from mk.light import Light
from mk.server import BUILD
from support.journal import assert_received, send_to_silent_reader
from support.releases import (BEFORE_0_2, BEFORE_0_3, BEFORE_0_4, LAST, RELEASES, Cluster, install,
                              send_acknowledged)

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)
import newer_plugins  # noqa: E402

SQLITE = {"storage": {"default": "sqlite", "backends": None}}

pytestmark = [pytest.mark.heavy, pytest.mark.skipif(not RELEASES, reason="no build of an older release")]


@pytest.fixture(params=[BEFORE_0_2, BEFORE_0_3, BEFORE_0_4, LAST])
def release(request):
    return request.param


@pytest.fixture
def old_build(release):
    return os.path.join(RELEASES, release, "build")


@pytest.fixture
def w(sm):
    with contextlib.ExitStack() as stack:
        yield Cluster(stack, sm, "", LAST)


def fill_journals(server, sender, readers):
    """With a chat and a room's message for each reader, which it does not acknowledge."""
    room = Light(server, server.account, None).room(sender, *readers)
    for c in readers:
        c.ack()
        c.answers = False
    send_acknowledged(sender, [c.bare for c in readers], "chat")
    room.say(sender, "room")
    for c in readers:
        c.until(lambda e: text(e, "body") == "room")
    time.sleep(1)


def assert_delivered(clients):
    for c in clients:
        assert {text(c.until(lambda e: text(e, "body")), "body") for _ in range(2)} == {"chat", "room"}


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_server_with_rows_in_every_table(make_server, sm, release, old_build, end):
    server = newer_plugins.configure(make_server(SQLITE, start=False))
    shutil.unpack_archive(os.path.join(HERE, "releases", release, "stopped.tar.xz"), server.folder)
    with open(server.path("notes.json")) as f:
        notes = json.load(f)

    def login(account):
        c = sm(account, server=server).login("phone")
        c.enable()
        c.available(wait=False)
        return c
    server.start()
    sender, reader = login(server.account()), login(server.account())
    reader.message(sender.bare, "so that antispam lets the answers pass")
    reader.barrier()
    fill_journals(server, sender, [reader])
    getattr(server, end)()
    install(server, old_build)
    server.start()
    assert_delivered([login(reader.account)])
    newer_plugins.check(server, notes)


@pytest.mark.parametrize("is_back, before, after", [(True, 16, 3), (False, 16, 3), (False, 1, 16)])
def test_a_killed_server_with_another_number_of_workers(make_server, sm, is_back, before, after):
    """Version 0.3.0 has files for each worker, and this version has one for all."""
    builds = [BUILD, os.path.join(RELEASES, BEFORE_0_4, "build")][::1 if is_back else -1]
    server = make_server({"storage": {**SQLITE["storage"], "journal": {"segment": "64KB"}},
                          "server": {"workers": before}}, start=False)
    install(server, builds[0])
    reader, bodies = send_to_silent_reader(server.start(), sm)
    server.kill()
    install(server, builds[1])
    server.config["server"]["workers"] = after
    assert_received(server.start(), sm, reader, bodies)
    assert metric(server, "journal_errors_total") == 0


@pytest.mark.simulated(only=True)
def test_a_cluster_node_by_node(w, old_build):
    sender, *readers = (w.login(k, w.nodes[0].account()) for k in (0, 0, 1, 2))
    fill_journals(w.nodes[0], sender, readers)
    for s in w.nodes:
        install(s, old_build)
        s.ctl("upgrade")
        time.sleep(3)
    for c in readers:
        c.ping()
    assert_delivered([w.login(0, c.account) for c in readers])


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("is_restored", [False, True])
def test_a_cluster_whose_nodes_were_all_down(w, old_build, is_restored):
    sender, *readers = (w.login(k, w.nodes[0].account()) for k in range(3))
    w.nodes[0].ctl("backup", w.nodes[0].path("backup"))
    fill_journals(w.nodes[0], sender, readers)
    if is_restored:
        for s in w.nodes[1:]:
            s.stop()
        w.nodes[0].ctl("restore", w.nodes[0].path("backup"), "--force")
    for s in w.nodes:
        s.kill()
    for k, s in enumerate(w.nodes):
        install(s, old_build)
        with w.machines.inside(k):
            s.start(wait=False)
    for s in w.nodes:
        s.wait_ready()
    w.nodes.meet()
    assert_delivered([w.login(0, c.account) for c in readers])

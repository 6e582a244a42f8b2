"""The last release goes on with this version's database and journals (docs/operate/upgrading.md).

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
from mk.light import Light
from support.releases import LAST, LAST_BUILD, RELEASES, Cluster, install, send_acknowledged

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)
import newer_plugins  # noqa: E402

SQLITE = {"storage": {"default": "sqlite", "backends": None}}

pytestmark = [pytest.mark.heavy, pytest.mark.skipif(not RELEASES, reason="no build of an older release")]


@pytest.fixture
def w(sm):
    with contextlib.ExitStack() as stack:
        yield Cluster(stack, sm, "")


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
def test_a_server_with_rows_in_every_table(make_server, sm, end):
    server = newer_plugins.configure(make_server(SQLITE, start=False))
    shutil.unpack_archive(os.path.join(HERE, "releases", LAST, "stopped.tar.xz"), server.folder)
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
    install(server, LAST_BUILD)
    server.start()
    assert_delivered([login(reader.account)])
    newer_plugins.check(server, notes)


@pytest.mark.simulated(only=True)
def test_a_cluster_node_by_node(w):
    sender, *readers = (w.login(k, w.nodes[0].account()) for k in (0, 0, 1, 2))
    fill_journals(w.nodes[0], sender, readers)
    for s in w.nodes:
        install(s, LAST_BUILD)
        s.ctl("upgrade")
        time.sleep(3)
    for c in readers:
        c.ping()
    assert_delivered([w.login(0, c.account) for c in readers])


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("is_restored", [False, True])
def test_a_cluster_whose_nodes_were_all_down(w, is_restored):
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
        install(s, LAST_BUILD)
        with w.machines.inside(k):
            s.start(wait=False)
    for s in w.nodes:
        s.wait_ready()
    w.nodes.meet()
    assert_delivered([w.login(0, c.account) for c in readers])

"""Users' deletions in a cluster and in regions (docs/chat/self-service.md)."""

import contextlib

import pytest

from mk.light import Light
from mk.muc import Stage
from mk.nodes import Nodes
from mk.regions import Regions
from support import upload
from support.admin import Run, done
from support.history import DELETE, SETTINGS, until_deleted
from support.tombstones import archive, say, send

pytestmark = pytest.mark.simulated(only=True)


@pytest.mark.heavy
def test_the_other_nodes_finish_the_deletions_of_a_lost_one(connect):
    with contextlib.closing(Nodes(3, SETTINGS)) as nodes:
        nodes.start()
        s = nodes[0]
        a, b = (connect(s.account(), server=nodes[k], presence="") for k in (0, 1))
        stage = Stage(s, s.account, connect)
        rooms = [stage.room(persistentroom=1, enablelogging=1) for _ in range(6)]
        for room in rooms:
            room.affiliation(stage.owner, a.bare, "owner")
            room.join(a, "a")
        rooms += [Light(s, s.account, connect).room(a) for _ in range(6)]
        for room in rooms:
            say(a, room.jid, "secret")
            assert archive(a, room.jid) == ["secret"]
        send(a, b.bare, "his")
        done(Run(a, DELETE).fills(scope="all").fills(confirm="1"))
        send(b, a.bare, "later")
        assert archive(a) == ["later"] and archive(b) == ["his", "later"]
        for room in rooms:
            his = Run(b, DELETE).fills(scope="room", address=room.jid)
            assert his.fills(confirm="1").error == "forbidden"
            done(Run(a, DELETE).fills(scope="room", address=room.jid).fills(confirm="1"))
        nodes[2].kill()
        for room in rooms:
            until_deleted(s, room.jid)
            assert s.command("mam info", address=room.jid)["rows"][0]["messages"] == 0


def test_after_a_move_she_has_her_retention_and_reaches_her_files(connect):
    def prepare(server):
        server.http = server.add_http()
    with Regions(2, SETTINGS, prepare=prepare) as regions:
        old, new = regions[0], regions[1]
        a = old.account()
        path = upload.upload(old, connect(a, server=old), b"12345", "old.png")
        old.command("mam retention-set", address=a.jid, days=7)
        old.ctl("region", "move", a.jid, regions.name(1))
        upload.upload(new, connect(a, server=new), b"123", "new.png")
        assert new.command("mam retention", address=a.jid)["rows"][0]["days"] == 7
        files = new.command("upload files", user=a.jid)["rows"]
        assert [f["name"] for f in files] == ["new.png", "old.png"] and upload.get(old, path).status == 200
        new.command("upload delete-file", user=a.jid, id=files[1]["id"])
        assert upload.get(old, path).status == 404
        assert new.command("upload files", user=a.jid)["rows"] == files[:1]

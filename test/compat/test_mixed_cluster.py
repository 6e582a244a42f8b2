"""Nodes of this version beside nodes of the last release (docs/cluster/cluster-upgrade.md)."""

import contextlib
import time

import pytest

from mk import StreamClosed, name, text
from mk.backends import metric, until
from mk.light import Light
from mk.muc import Room
from mk.nodes import Nodes, until_sees, where
from mk.server import BUILD
from support.releases import LAST_BUILD, RELEASES, Cluster, install
from support.upload import files_of, get, upload

pytestmark = [pytest.mark.heavy, pytest.mark.simulated(only=True),
              pytest.mark.skipif(not RELEASES, reason="no build of an older release")]


@pytest.fixture
def cluster(sm):
    with contextlib.ExitStack() as stack:
        yield lambda old: Cluster(stack, sm, old)


def read_bodies(c):
    """What has come so far, even if the stream has ended since."""
    got = []
    with contextlib.suppress(OSError):
        c.send("<iq type='get' id='end'><ping xmlns='urn:xmpp:ping'/></iq>")
    with contextlib.suppress(StreamClosed, OSError):
        while (el := c.recv()).get("id") != "end":
            if name(el) == "message" and el.get("type") != "error" and text(el, "body"):
                got.append(text(el, "body"))
    return got


def test_a_rolling_upgrade_disconnects_nobody(cluster):
    w = cluster("abc")
    clients = [w.login(k, w.nodes[0].account()) for k in range(3)]
    room = Room("cave@conference." + w.nodes[0].domain)
    for c in clients:
        c.nick = c.account.user
        c.barrier()
    room.create(clients[0])
    room.enter(*clients[1:])
    room.settled(*clients)

    def talk(when):
        for c in clients:
            room.say(c, "%s in the room %s" % (c.nick, when))
            for other in clients:
                c.message(other.jid, "%s %s" % (c.nick, when))
        return [form % (c.nick, when) for c in clients for form in ("%s in the room %s", "%s %s")]

    for s in w.nodes:
        install(s, BUILD)
        said = talk("before")
        s.ctl("upgrade")
        said += talk("after")
        time.sleep(5)
        assert [sorted(read_bodies(c)) for c in clients] == 3 * [sorted(said)]
    w.machines.link(0, False)
    until_sees(w.nodes[1], a="unreachable")
    w.nodes[0].wait_log("has no lease")
    clients[1].ping()


@pytest.mark.parametrize("old", ["a", "c"])
def test_the_copies_of_a_light_message_have_replicas_across_versions(cluster, old):
    """Node a backs up the journal of c."""
    w = cluster(old)
    owner, *members = (w.login(k, w.nodes[0].account()) for k in (1, 2, 2, 2))
    room = Light(w.nodes[0], w.nodes[0].account, None).room(owner, *members)
    for c in members:
        c.ack()
        c.answers = False
    room.say(owner, "to all")
    for c in members:
        c.until(lambda e: text(e, "body") == "to all")
    time.sleep(5)
    assert metric(w.nodes[0], "cluster_copies") >= len(members)
    w.nodes[2].kill()
    until_sees(w.nodes[0], c="unreachable")
    time.sleep(10)
    for c in members:
        w.login(1, c.account).until(lambda e: text(e, "body") == "to all")


def test_a_node_that_restarts_at_once_into_this_version_stays_up(cluster):
    """The others notice the end of the former process only when they meet the new one."""
    w = cluster("abc")
    c = w.nodes[2]
    for end in c.kill, c.stop, c.kill:
        end()
        install(c, BUILD)
        with w.machines.inside(2):
            c.start()
        time.sleep(5)
        assert "restarts to rejoin" not in c.log()
    w.login(2, c.account()).ping()


def test_both_versions_make_device_passwords():
    """Version 0.4.0 first asks whether all nodes know them."""
    with contextlib.closing(Nodes(2, {"host_types": {"people": {"plugins": {"device-passwords": {}}}}})) as n:
        install(n[0], LAST_BUILD)
        n.start().agree()
        for s in n:
            account = next(x for x in iter(s.account, None) if where(s, x.jid) == s.name)
            s.ctl("device-password", "create", account.jid, "phone")


def test_files_beside_an_older_node(connect):
    """That node would neither delete a copy, nor note that a file is used again."""
    with contextlib.closing(Nodes(2)) as nodes:
        new, old = nodes
        for s in nodes:
            s.http = s.add_http()
            s.config["host_types"]["people"]["plugins"]["upload"] = {"url": "https://@HOST@:5281"}
        install(old, LAST_BUILD)
        nodes.start().agree()
        time.sleep(5)
        ann, bob = new.account(), new.account()

        def attach(id_):
            with contextlib.closing(connect(ann, server=new)) as c:
                link = upload(new, c, b"photo")
                c.send("<message type='chat' id='%s' to='%s'><body>.</body><x xmlns='jabber:x:oob'>"
                       "<url>https://a.test%s</url></x></message>" % (id_, bob.jid, link))
                c.ping()
            return link

        during = attach("during")
        assert get(old, during).body == b"photo" and files_of(old) == []
        install(old, BUILD)
        old.ctl("upgrade")
        until(lambda: len(files_of(old)) == 1, 30)
        time.sleep(61)
        after = attach("after")
        c = connect(ann, server=new)
        for id_ in "during", "after":
            c.send("<message type='chat' id='r%s' to='%s'>"
                   "<retract xmlns='urn:xmpp:message-retract:1' id='%s'/></message>" % (id_, bob.jid, id_))
        until(lambda: get(new, after).status == 404, 30)
        assert get(new, during).status == 200

"""Bursts to a large MUC Light group or PubSub node (core/route/README.md, "Messages to a large group")."""

import contextlib
import threading
import time
from typing import Any

import pytest

from mk import text
from mk.light import Light
from mk.pubsub import ENTRY, PUBSUB, Node, Stage, items, ok

LIMIT_MB = 128
OTHERS = 200


class Group:
    """Its copies go to `first`, then to the others, and then to `last` and `away`."""

    def __init__(self, server: Any, connect: Any, sm: Any) -> None:
        self.server, self.light = server, Light(server, server.account, connect)
        self.first, self.last, self.away = (server.account(n) for n in ("a", "y", "z"))
        self.sender = sm(server.account("b"), server=server).login("x")
        self.sender.enable()
        self.room = self.light.address()
        others = [server.account("m%d" % k).jid for k in range(OTHERS)]
        users = [self.first.jid, *others, self.last.jid, self.away.jid]
        occupants = "".join("<user affiliation='member'>%s</user>" % u for u in users)
        assert self.room.set(self.sender, "create", "<occupants>%s</occupants>" % occupants) is None

    def say(self, count: int, size: int) -> list[str]:
        """Returns the labels of the messages once they are acknowledged. Long and short ones alternate."""
        labels = ["n%d" % k for k in range(count)]
        for k, label in enumerate(labels):
            self.room.say(self.sender, "%s %s" % (label, "" if k % 2 else "x" * size))
        self.sender.request()
        self.sender.h(at_least=count + 1)
        return labels


def read(client: Any, count: int) -> list[str]:
    labels: list[str] = []
    while len(labels) < count:
        labels += (text(client.recv(), "body") or "").split()[:1]
    return labels


@pytest.fixture
def group(make_server: Any, connect: Any, sm: Any) -> Group:
    plugins = {"mam": {}, "inbox": {}, "muc-light": {}}
    config = {"limits": {"memory": "%dMB" % LIMIT_MB}, "host_types": {"people": {"plugins": plugins}}}
    return Group(make_server(config), connect, sm)


def peak_megabytes(pid: int) -> int:
    with open("/proc/%d/status" % pid) as f:
        return next(int(line.split()[1]) for line in f if line.startswith("VmHWM")) // 1024


@pytest.mark.real_time("measures memory")
def test_a_burst_stays_within_the_memory_limit_and_in_order(group: Group, connect: Any) -> None:
    last = connect(group.last, server=group.server, presence="")
    sent = group.say(4, 200000)
    assert read(last, len(sent)) == sent
    if not group.server.sanitized:
        assert peak_megabytes(group.server.pid) < LIMIT_MB


@pytest.mark.parametrize("how", ["kill", "stop", "upgrade"])
def test_copies_that_wait_survive_a_restart(group: Group, connect: Any, how: str) -> None:
    sent = group.say(2, 40000)
    if how == "upgrade":
        group.server.ctl("upgrade", "--strict")
    else:
        group.server.restart(hard=how == "kill")
    for account in group.first, group.away:
        assert read(connect(account, server=group.server, presence=""), len(sent)) == sent


@pytest.mark.real_time("measures memory")
@pytest.mark.parametrize("how", ["kill", "stop"])
def test_a_restart_stays_within_the_memory_limit(group: Group, connect: Any, how: str) -> None:
    sent, peaks = group.say(8, 200000), [0]

    def watch(pid: int) -> None:
        with contextlib.suppress(OSError, StopIteration):
            while True:
                peaks.append(peak_megabytes(pid))
                time.sleep(0.02)

    threading.Thread(target=watch, args=[group.server.pid], daemon=True).start()
    group.server.restart(hard=how == "kill")
    assert read(connect(group.away, server=group.server, presence=""), len(sent)) == sent
    if not group.server.sanitized:
        assert max(*peaks, peak_megabytes(group.server.pid)) < LIMIT_MB


@pytest.mark.real_time("measures memory")
def test_events_for_many_subscribers(make_server: Any, connect: Any) -> None:
    s = make_server({"limits": {"memory": "%dMB" % LIMIT_MB}})
    ann = connect(s.account(), server=s)
    node = Node("pubsub." + s.domain, "news")
    ok(node.create(ann, notification_type="normal"))
    for _ in range(OTHERS):
        last = connect(s.account(), server=s)
        ok(node.subscribe(last))
        last.close()
    for k in range(6):
        ok(node.publish(ann, str(k), ENTRY % ("x" * 200000)))
    last = connect(last.account, server=s, presence="")
    assert [items(last.until(items))[0][0] for _ in range(6)] == list("012345")
    if not s.sanitized:
        assert peak_megabytes(s.pid) < LIMIT_MB


@pytest.mark.real_time("measures memory")
def test_personal_events_for_contacts_who_do_not_read(make_server: Any, connect: Any) -> None:
    limit = 64
    s = make_server({"limits": {"memory": "%dMB" % limit}}, start=False)
    if s.sanitized:  # which needs more than that for the logins alone
        s.config["limits"]["memory"] = "4GB"
    stage, node = Stage(s.start(), connect), Node(None, "urn:example:news")
    ann, contacts = stage.person(), [stage.client(s.account(), node.node) for _ in range(OTHERS)]
    for c in contacts:
        stage.friends(ann, c)
    ok(node.create(ann))
    request = "<iq type='set' id='p'><pubsub xmlns='%s'><publish node='%s'><item id='%d'>%s</item></publish>"
    ann.sock.settimeout(120)
    burst = "".join(request % (PUBSUB, node.node, k, ENTRY % ("x" * 200000)) + "</pubsub></iq>"
                    for k in range(4))
    threading.Thread(target=ann.sock.sendall, args=[burst.encode()], daemon=True).start()
    time.sleep(3)
    assert s.sanitized or peak_megabytes(s.pid) < limit
    for c in contacts[1:]:
        c.hang_up()
    assert [items(contacts[0].until(items))[0][0] for _ in range(4)] == list("0123")

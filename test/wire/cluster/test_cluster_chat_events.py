"""The event stream of the plugin chat on any node, and when a node goes."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

from mk.dqlite import eventually
from mk.nodes import Nodes, where
from mk.regions import Regions
from support.chat import App, Group, changes, listen
from support.event_stream import Stream, account_at, befriend, data_of, texts_of


@pytest.fixture
def nodes() -> Iterator[Nodes]:
    with contextlib.closing(Nodes(3, changes())) as made:
        for node in made:
            listen(node)
        made.start().agree()
        yield made


def resumed(app: App, cursor: str | None) -> Stream:
    tries: list[Stream] = []
    eventually(lambda: tries.append(Stream(app, cursor)) or tries[-1].status == 200)
    return tries[-1]


@pytest.mark.parametrize("fault", ["home is lost", "home drains", "home stops chat", "entry node is lost"])
def test_she_resumes_on_another_node_and_misses_nothing(nodes: Nodes, connect: Any, fault: str) -> None:
    a, b, c = nodes
    alice, bob = App(a, account_at(a, "b", "alice")), App(c, account_at(a, "c", "bob"))
    group = Group(c, bob, alice)
    befriend(alice, bob)
    with contextlib.closing(Stream(alice)) as hers, contextlib.closing(Stream(bob)) as his:
        his.until("online", jid=alice.jid, online=True)
        # A login elsewhere does not move her home away from the stream.
        phone = connect(alice.account, server=c)
        phone.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>")
        phone.expect("enabled")
        assert where(c, alice.jid) == "b"
        bob.send(alice, "1")
        got = hers.until("entry", text="1")
        if fault == "home drains":
            assert b.command("cluster drain")["rows"][0]["lost_sessions"] == 0
            assert phone.jid in a.ctl("session", "list").stdout
        elif fault == "home stops chat":
            b.ctl("plugin", "stop", "chat")
            b.ctl("plugin", "start", "chat")
        else:
            (b if fault == "home is lost" else a).kill()
        got += hers.rest()
        if fault != "home is lost":
            his.until("online", jid=alice.jid, online=False)
        for chat, text in (alice, "2"), (group, "in the group"), (alice, "3"):
            eventually(lambda: bob.post(chat, text=text, client_id=text)[0] == 200)
    with contextlib.closing(resumed(App(c, alice.account), hers.cursor)) as again:
        got += again.until("ready")
        bob.send(alice, "4")
        got += again.until("entry", text="4")
    assert [text for text in texts_of(got) if text != "in the group"] == ["1", "2", "3", "4"]
    assert data_of(got, "changed") == [{"changed": [group.jid], "groups": [group.jid]}]


def test_only_her_home_region_has_her_stream() -> None:
    with Regions(2, changes(), prepare=listen) as regions:
        alice, bob = App(regions["eu"]), App(regions["us"])
        group = Group(regions["us"], bob, alice)
        assert Stream(App(regions["us"], alice.account)).status == 409
        with contextlib.closing(Stream(alice).ready()) as hers:
            for chat in alice, group:
                bob.send(chat, "from afar")
                hers.until("entry", text="from afar")

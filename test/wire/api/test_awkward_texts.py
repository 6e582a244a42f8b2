"""The APIs pass a command's rows on as text. Whatever looks like JSON within a value must stay that value."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

import mk
from mk.api import Api
from mk.graphql import GraphQL
from support.chat import ROOT, App, changes, listen
from support.event_stream import Stream, texts_of

TEXTS = ["plain", "\\", "\\\\", '"', '\\"', 'a\\\\"},{"contact":"x","rows":[', "]}:,{[", "two\nlines\tä😀"]


@pytest.fixture(scope="module")
def s() -> Iterator[Any]:
    with contextlib.closing(listen(mk.Server(changes(**{"client-api": {}, "graphql": {}})))) as server:
        yield server.start()


def test_contacts(s: Any) -> None:
    alice = App(s)
    names = {f"c\\5c{k}@example.net": name for k, name in enumerate(TEXTS)}
    for jid, name in names.items():
        s.ctl("roster", "add", alice.jid, jid, "--name", name)
    with GraphQL(s.http, ROOT) as g, Api(s.http, alice.who) as api:
        listed = g.data("query($u: JID!) { roster { listContacts(user: $u) { jid name ask } } }", u=alice.jid)
        assert listed["roster"]["listContacts"] == [{"jid": jid, "name": name, "ask": "NONE"}
                                                    for jid, name in names.items()]
        assert api("GET", "/api/contacts") == (200, [{"jid": jid, "subscription": "none", "ask": "none"}
                                                     for jid in names])


def test_messages(s: Any) -> None:
    alice, bob = App(s), App(s)
    with contextlib.closing(Stream(bob).ready()) as first:
        cursor = first.cursor
    for text in TEXTS:
        last = alice.send(bob, text, data={"rows": [text, {"cursor": text}]})
    bob.entry(alice, last)
    assert [(m["text"], m["data"]["rows"][0]) for m in bob.history(alice)] == list(zip(TEXTS, TEXTS))
    by_ctl = s.request("chat history", user=bob.jid, order="oldest", **{"with": alice.jid})["rows"]
    assert [m["text"] for m in by_ctl] == TEXTS
    with contextlib.closing(Stream(bob, cursor)) as resumed:
        assert texts_of(resumed.until("ready")) == TEXTS

"""A deleted message takes along the files that its author has uploaded, and has attached to no other."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

import mk
from support.chat import App, Group, changes, listen
from support.upload import get, upload

PROFILE = "<profile xmlns='urn:xmpp:http:upload:purpose:0'/>"


@pytest.fixture(scope="module")
def s() -> Iterator[Any]:
    plugins = {"muc-light": {"message_rate": 0}, "upload": {"url": "https://@HOST@:5281"}}
    with contextlib.closing(listen(mk.Server(changes(**plugins)))) as server:
        yield server.start()


class Talk:
    def __init__(self, s: Any, connect: Any, is_group: bool) -> None:
        self.s, self.alice, self.bob = s, App(s), App(s)
        self.client = connect(self.alice.account, server=s)
        group = Group(s, self.alice, self.bob) if is_group else None
        self.chat_of = {self.alice: group or self.bob, self.bob: group or self.alice}

    def upload(self, inner: str = "") -> str:
        return str(upload(self.s, self.client, b"photo", inner=inner))

    def body(self, *paths: str) -> dict[str, Any]:
        return {"files": [{"url": "https://%s:5281%s" % (self.s.domain, path)} for path in paths]}

    def send(self, who: App, *paths: str) -> str:
        """The path of the new message."""
        messages = "/chats/%s/messages" % self.chat_of[who].jid
        return "%s/%s" % (messages, who.ok("POST", messages, self.body(*paths))["id"])

    def delete(self, who: App, message: str) -> None:
        id_ = who.ok("DELETE", message)["client_id"]
        for app, chat in self.chat_of.items():
            app.entry(chat, id_)

    def statuses(self, *paths: str) -> list[int]:
        return [get(self.s, path).status for path in paths]


@pytest.fixture(params=[False, True], ids=["direct", "group"])
def t(request: Any, s: Any, connect: Any) -> Talk:
    return Talk(s, connect, request.param)


def test_the_files_of_all_versions_go(t: Talk) -> None:
    kept, replaced, added, unsent = files = [t.upload() for _ in range(4)]
    message = t.send(t.alice, kept, replaced)
    t.alice.ok("PUT", message, t.body(kept, added))
    assert t.statuses(*files) == [200] * 4
    t.delete(t.alice, message)
    assert t.statuses(*files) == [404, 404, 404, 200]
    assert len(t.alice.ok("GET", "/files")["items"]) == 1


def test_a_file_of_two_messages_and_a_profile_picture_stay(t: Talk) -> None:
    twice, elsewhere, picture, once = files = [t.upload(), t.upload(), t.upload(PROFILE), t.upload()]
    t.send(t.alice, twice)
    message = t.send(t.alice, *files)
    t.alice.ok("POST", "/chats/%s/messages" % App(t.s).jid, t.body(elsewhere))
    t.delete(t.alice, message)
    assert t.statuses(*files) == [200, 200, 200, 404]


def test_only_its_owner_deletes_a_file(t: Talk) -> None:
    file = t.upload()
    t.delete(t.bob, t.send(t.bob, file))
    message = t.send(t.alice, file)
    t.delete(t.bob, t.send(t.bob, file))
    assert t.statuses(file) == [200]
    t.delete(t.alice, message)
    assert t.statuses(file) == [404]

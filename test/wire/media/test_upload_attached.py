"""A deleted message takes along the files that its author has uploaded, and has attached to no other."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

import mk
import mk.postgres
from mk.backends import until
from support.chat import App, Group, changes, listen
from support.upload import files_of, get, put, slot, upload, with_upload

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


def test_the_purge_of_a_sender_takes_his_attached_files(t: Talk, connect: Any) -> None:
    with connect(t.bob.account, server=t.s) as client:
        foreign = str(upload(t.s, client, b"photo"))
    files = [t.upload(), t.upload(), t.upload(), t.upload(), foreign]
    once, twice, answered = files[:3]
    t.send(t.alice, once, twice, foreign)
    t.send(t.alice, twice)
    t.send(t.bob, answered)
    for options, statuses in ((["--dry-run"], [200] * 5), (["--domain", mk.server.OTHER], [200] * 5),
                              ([], [404, 404, 200, 200, 200])):
        t.s.ctl("mam", "purge-sender", t.alice.jid, *options)
        assert t.statuses(*files) == statuses


def test_a_purge_in_one_domain_leaves_a_file_that_another_message_has(t: Talk) -> None:
    once, twice = files = [t.upload(), t.upload()]
    t.send(t.alice, once, twice)
    abroad = App(t.s, t.s.account(domain=mk.server.OTHER))
    t.alice.ok("POST", "/chats/%s/messages" % abroad.jid, t.body(twice))
    t.s.ctl("mam", "purge-sender", t.alice.jid, "--domain", t.s.domain)
    assert t.statuses(*files) == [404, 200]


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


@pytest.mark.parametrize("form", ["%s", "Look (%s).", "https://other.test/upload/a/b/c and\n<%s>"])
def test_a_link_that_its_owner_pastes_is_a_use(t: Talk, form: str) -> None:
    before, after, by_bob, once = files = [t.upload() for _ in range(4)]
    url = {path: t.body(path)["files"][0]["url"] for path in files}
    other = App(t.s)
    t.alice.send(other, form % url[before])
    message = t.send(t.alice, *files)
    t.alice.send(other, form % url[after])
    t.bob.send(other, form % url[by_bob])
    t.delete(t.alice, message)
    assert t.statuses(*files) == [200, 200, 404, 404]


def test_a_link_that_is_sent_before_its_file_is_a_use(t: Talk) -> None:
    to, file = slot(t.client)
    t.alice.entry(t.chat_of[t.alice], t.alice.ok(
        "POST", "/chats/%s/messages" % t.chat_of[t.alice].jid, t.body(file))["client_id"])
    assert put(t.s, to, b"photo").status == 201
    t.delete(t.alice, t.send(t.alice, file))
    assert t.statuses(file) == [200]


@pytest.mark.parametrize("crashes", [False, True])
def test_a_use_while_storage_fails_outlasts_a_restart(connect: Any, sm: Any, crashes: bool) -> None:
    with contextlib.closing(mk.postgres.Postgres()) as db, contextlib.closing(with_upload()) as s:
        db.make_user("site")
        backend = db.settings_for("site", user="site")
        s.config["storage"] = {"default": "pgsql", "backends": {"pgsql": backend}}
        ann, bob = s.start().account(), s.account()
        a, b = sm(ann, server=s).login("phone"), connect(bob, server=s, presence="")
        twice, once = upload(s, laptop := connect(ann, server=s), b"twice"), upload(s, laptop, b"once")
        a.enable()

        def attach(id_: str, *paths: str) -> None:
            links = ["<x xmlns='jabber:x:oob'><url>https://a.test%s</url></x>" % p for p in paths]
            before = a.h()
            a.send("<message type='chat' id='%s' to='%s'><body>.</body>%s</message>" % (
                id_, b.jid, "".join(links)))
            a.h(at_least=before + 1)

        attach("first", twice)
        attach("only", once)
        repair = db.revoke("site", "site")[1]
        attach("second", twice)
        if crashes:
            s.kill()
        repair()
        a = connect(ann, server=s.restart())
        for id_ in "first", "only":
            a.send("<message type='chat' id='r%s' to='%s'>"
                   "<retract xmlns='urn:xmpp:message-retract:1' id='%s'/></message>" % (id_, bob.jid, id_))
        until(lambda: get(s, once).status == 404, 60)
        assert get(s, twice).body == b"twice" and len(files_of(s)) == 1

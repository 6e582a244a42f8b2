"""XEP-0431: a search finds what a conversation says now."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

import mk
from mk import light, muc
from mk.backends import until
import support.storage_contract
from support.mam import form, query, refused
from support.storage_contract import weak_is

mapped = support.storage_contract.mapped

EDIT = "<replace xmlns='urn:xmpp:message-correct:0' id='%s'/>"
RETRACT = "<retract xmlns='urn:xmpp:message-retract:1' id='%s'/>"


@pytest.fixture(scope="module")
def s() -> Iterator[Any]:
    plugins = {"mam": {"search": True, "groupchat": True}, "muc-light": {"message_rate": 0}}
    with contextlib.closing(mk.Server({"host_types": {"people": {"plugins": plugins}}})) as server:
        yield server.start()


class Chat:
    def __init__(self, s: Any, kind: str, alice: Any, bob: Any) -> None:
        self.people, self.room = (alice, bob), None
        if kind == "muc":
            room = muc.Room("%s@conference.%s" % (alice.account.user, s.domain))
            room.create(alice, "alice", persistentroom=1)
            room.join(bob, "bob")
            self.room = room.jid
        elif kind == "light":
            self.room = "%s@muclight.%s" % (alice.account.user, s.domain)
            assert light.Room(self.room).set(
                alice, "create", "<occupants><user affiliation='member'>%s</user></occupants>" % bob.bare
            ) is None

    def say(self, who: Any, id_: str, body: str, more: str = "") -> str:
        """Returns the id by which it is retracted."""
        other = next(c for c in self.people if c is not who)
        who.send("<message to='%s' type='%s' id='%s'><body>%s</body>%s</message>" % (
            self.room or other.bare, "groupchat" if self.room else "chat", id_, body, more))
        for c in self.people if self.room else [other]:
            got = c.until(lambda e: mk.text(e, "body") == body)
        return str(got.find("{*}stanza-id[@by='%s']" % self.room).get("id")) if self.room else id_

    def finds(self, words: str, *bodies: str) -> None:
        for c in self.people:
            for archive in {None, self.room}:
                until(lambda: query(c, form(words=words), to=archive).bodies == list(bodies))


@pytest.fixture(params=["direct", "muc", "light"])
def chat(request: Any, s: Any, online: Any) -> Chat:
    return Chat(s, request.param, *online(s, 2))


def test_only_the_newest_version_is_found(chat: Chat) -> None:
    alice, _ = chat.people
    chat.say(alice, "m", "price ten")
    chat.say(alice, "other", "price list")
    chat.say(alice, "e1", "price eleven", EDIT % "m")
    chat.finds("price", "price list", "price eleven")
    chat.say(alice, "e2", "price twelve", EDIT % "m")
    chat.say(alice, "e3", "price thirteen", EDIT % "e2")
    chat.finds("price", "price list", "price thirteen")
    chat.finds("ten")
    assert "price ten" in query(alice, to=chat.room).bodies


def test_nobody_hides_the_message_of_another(chat: Chat) -> None:
    alice, bob = chat.people
    chat.say(alice, "m", "word hers")
    chat.say(bob, "e", "word his", EDIT % "m")
    chat.finds("word", "word hers", "word his")


def test_a_deleted_message_is_not_found_nor_its_deletion(chat: Chat) -> None:
    alice, _ = chat.people
    target = chat.say(alice, "m", "word first")
    chat.say(alice, "e", "word second", EDIT % "m")
    chat.say(alice, "other", "word stays")
    chat.say(alice, "d", "word was deleted", RETRACT % target)
    chat.finds("word", "word stays")


def test_a_group_that_she_has_left_is_not_searched(s: Any, online: Any) -> None:
    alice, bob = online(s, 2)
    left, stays = Chat(s, "light", alice, bob), Chat(s, "light", bob, alice)
    for k in range(3):
        left.say(alice, "l%d" % k, "word left %d" % k)
    stays.say(alice, "s", "word stays")
    Chat(s, "direct", alice, bob).say(alice, "d", "word direct")
    assert light.Room(left.room).affect(bob, none=[bob]) is None
    page = query(bob, form(words="word"))
    assert (page.bodies, page.count) == (["word stays", "word direct"], 2)
    refused(bob, form(words="word"), "item-not-found", to=left.room)
    assert len(query(alice, form(words="word")).bodies) == 5
    assert "word left 0" in query(bob).bodies


@pytest.mark.parametrize("kind", ["direct", "muc", "light"])
def test_a_correction_during_an_outage_reaches_the_search(mapped: Any, online: Any, kind: str) -> None:
    s = mapped(search="weak")
    s.config["host_types"]["people"]["plugins"]["mam"]["groupchat"] = True
    s.config["host_types"]["people"]["plugins"]["muc-light"] = {}
    s.restart()
    alice, bob = online(s, 2)
    chat = Chat(s, kind, alice, bob)
    chat.say(alice, "m", "price ten")
    chat.finds("price", "price ten")
    with weak_is(s, "away"):
        chat.say(alice, "e", "price eleven", EDIT % "m")
        until(lambda: not all(r["healthy"] for r in s.ctl_json("storage", "status")))
    until(lambda: all(r["healthy"] for r in s.ctl_json("storage", "status")))
    chat.finds("price", "price eleven")

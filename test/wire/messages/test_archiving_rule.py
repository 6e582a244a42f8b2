"""Accounts and rooms archive the same kinds of message (XEP-0313 7.1, XEP-0334)."""

import itertools

import pytest

import mk
from mk import child
from mk.muc import Stage
from support.mam import ask, rsm

ORDER = "<order xmlns='urn:example:shop'/>"
MARKABLE = "<markable xmlns='urn:xmpp:chat-markers:0'/>"
SHOWN = {"body": "<body>a</body>",
         "file": "<x xmlns='jabber:x:oob'><url>https://files.example/a</url></x>",
         "omemo": "<encrypted xmlns='urn:xmpp:omemo:2'><header sid='1'/><payload>eA==</payload></encrypted>"}
ARCHIVED = {**SHOWN, "reaction": "<reactions xmlns='urn:xmpp:reactions:0' id='m'/>",
            "cipher": "<encrypted xmlns='urn:example:cipher'>eA==</encrypted>",
            "markable": MARKABLE, "markable-order": ORDER + MARKABLE}
KINDS = {**ARCHIVED, "receipt": "<received xmlns='urn:xmpp:receipts' id='m'/>", "order": ORDER,
         "state": "<composing xmlns='http://jabber.org/protocol/chatstates'/>"}
CELLS = list(itertools.product(KINDS, ("none", "store", "no-store", "no-permanent-store")))


def send_all(sender, to, type_):
    for kind, hint in CELLS:
        more = f"<{hint} xmlns='urn:xmpp:hints'/>" if hint != "none" else ""
        sender.send(f"<message to='{to}' type='{type_}' id='{kind} {hint}'>{KINDS[kind]}{more}</message>")
    sender.settle(to)


def expected(kinds):
    return [f"{kind} {hint}" for kind, hint in CELLS if hint == "store" or (hint == "none" and kind in kinds)]


@pytest.mark.parametrize("type_", ["chat", "normal"])
def test_an_account_archives_copies_and_numbers_them(account, connect, type_):
    alice, bob = connect(account()), connect(account(), presence="")
    laptop = connect(alice.account, presence="")
    laptop.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    send_all(alice, bob.bare, type_)
    given = {m.get("id"): child(m, "stanza-id") for m in bob.barrier() if mk.name(m) == "message"}
    copied = [child(child(child(m, "sent"), "forwarded"), "message").get("id")
              for m in laptop.barrier() if child(m, "sent") is not None]
    results = ask(bob, rsm(50))[0]
    assert [r.message.get("id") for r in results] == expected([*ARCHIVED, "receipt"])
    assert [r.message.get("id") for r in ask(alice, rsm(50))[0]] == expected([*ARCHIVED, "receipt"])
    assert [given[r.message.get("id")].get("id") for r in results] == [r.id for r in results]
    assert set(expected(ARCHIVED)) <= set(copied)


@pytest.mark.parametrize("kind", ARCHIVED)
def test_what_is_archived_waits_for_an_offline_account_and_does_not_bounce(account, connect, kind):
    alice, bob = connect(account()), account()
    alice.send(f"<message to='{bob.jid}' type='chat' id='{kind}'>{ARCHIVED[kind]}</message>")
    assert not alice.settle(bob.jid) + alice.barrier()
    assert connect(bob, presence="").until(lambda e: mk.name(e) == "message").get("id") == kind


def test_a_light_room_archives_them(light):
    alice = light.person()
    room = light.room(alice)
    send_all(alice, room.jid, "groupchat")
    archived = [m.get("id") for m in mk.muc.Room(room.jid).archive(alice).values()]
    assert archived[1:] == expected([*ARCHIVED, "receipt"])          # after the room's creation


@pytest.mark.simulated(only=True)
def test_a_room_archives_them_and_shows_files_in_its_history(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"muc": {"message_rate": 0}}}}})
    stage = Stage(s, s.account, connect)
    room = stage.room(persistentroom=1, enablelogging=1)
    send_all(stage.owner, room.jid, "groupchat")
    assert [m.get("id") for m in room.archive(stage.owner).values()] == expected(ARCHIVED)
    shown = [f"{kind} {hint}" for kind in SHOWN for hint in ("none", "store")]
    assert [m.get("id") for m in room.join(stage.person()).history] == shown
    s.restart()
    assert [m.get("id") for m in room.join(stage.person()).history] == shown

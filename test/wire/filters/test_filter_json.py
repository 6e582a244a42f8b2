"""The plugin filter with `format: json`."""

import json
from typing import Any

import pytest

from mk import child, children, text
from mk.light import Light, error

FILE = "<x xmlns='jabber:x:oob'><url>https://files.example.org/a.jpg</url></x>"
OMEMO = "<encrypted xmlns='urn:xmpp:omemo:2'><header sid='1'/><payload>AAAA</payload></encrypted>"
TYPING = "<composing xmlns='http://jabber.org/protocol/chatstates'/>"


@pytest.fixture
def s(start_plugin: Any, web_service: Any) -> Any:
    web_service.answer(200, '{"action": "allow"}')
    return start_plugin("filter", url=web_service.url, format="json", blocked="error", away="refuse")


def send(c: Any, to: str, content: str, kind: str = "chat") -> None:
    c.send("<message to='%s' type='%s' id='m'>%s</message>" % (to, kind, content))


def asked(service: Any) -> Any:
    return json.loads(service.requests[-1].body)


@pytest.mark.parametrize("content", [
    FILE, OMEMO, "<payload xmlns='urn:xmpp:json-msg:0'><json xmlns='urn:xmpp:json:0'>{}</json></payload>",
    "<reactions xmlns='urn:xmpp:reactions:0' id='1'><reaction>x</reaction></reactions>"])
def test_content_without_a_body_is_checked(s: Any, web_service: Any, online: Any, content: str) -> None:
    alice, bob = online(s, 2)
    web_service.answer(200, '{"action": "block"}')
    send(alice, bob.bare, content)
    assert error(alice.expect("message"))[1] == "policy-violation"
    send(alice, bob.bare, TYPING)
    assert child(bob.expect("message"), "composing") is not None and len(web_service.requests) == 1


def test_the_older_format_still_skips_files(start_plugin: Any, web_service: Any, online: Any) -> None:
    alice, bob = online(start_plugin("filter", url=web_service.url), 2)
    send(alice, bob.bare, FILE)
    assert child(bob.expect("message"), "x") is not None and not web_service.requests


def test_the_question(s: Any, web_service: Any, online: Any) -> None:
    alice, bob = online(s, 2)
    send(alice, bob.bare, "<body>hidden</body>" + FILE +
         "<fallback xmlns='urn:xmpp:fallback:0' for='jabber:x:oob'/>")
    bob.expect("message")
    q = asked(web_service)
    assert web_service.requests[0].headers["Content-Type"] == "application/json"
    assert (q["sender"], q["recipient"], q["contact"], q["member"]) == (alice.jid, bob.bare, False, None)
    assert (q["data"]["from"], q["data"]["chat"], q["data"]["text"]) == (alice.bare, bob.bare, None)
    assert q["data"]["files"][0]["url"] == "https://files.example.org/a.jpg"
    assert q["body"] == "hidden" and "<fallback" in q["stanza"]


def test_a_contact_needs_the_recipients_approval(s: Any, web_service: Any, online: Any) -> None:
    alice, bob = online(s, 2)
    for c, kind, to, is_contact in (alice, "subscribe", bob, False), (bob, "subscribed", alice, True):
        c.send("<presence to='%s' type='%s'/>" % (to.bare, kind))
        c.settle(c.bare)
        to.settle(to.bare)
        alice.message(bob.bare, kind)
        bob.until(lambda e: text(e, "body") == kind)
        assert asked(web_service)["contact"] is is_contact


def test_members(s: Any, web_service: Any, online: Any, connect: Any) -> None:
    alice, stranger = online(s, 2)
    room = Light(s, s.account, connect).room(alice)
    for c in alice, stranger:
        room.say(c, "Hello")
        c.expect("message")
        assert (asked(web_service)["member"], asked(web_service)["contact"]) == (c is alice, None)


def test_the_text_is_replaced_everywhere(s: Any, web_service: Any, online: Any) -> None:
    alice, bob = online(s, 2)
    web_service.answer(200, json.dumps({"action": "replace", "text": "Call <***>\x01"}))
    send(alice, bob.bare, "<body>Call 555-X</body><body xml:lang='de'>555-X</body>" + FILE +
         "<html xmlns='http://jabber.org/protocol/xhtml-im'>555-X</html>"
         "<fallback xmlns='urn:xmpp:fallback:0' for='jabber:x:oob'/>")
    m = bob.expect("message")
    assert [b.text[:10] for b in children(m, "body")] == ["Call <***>"]
    assert child(m, "x") is not None and child(m, "html") is None and child(m, "fallback") is None
    for c in alice, bob:
        stored = str(s.command("storage export", jid=c.bare)["rows"])
        assert "***" in stored and "555-X" not in stored


def test_a_mark_of_encryption_protects_no_readable_text(s: Any, web_service: Any, online: Any) -> None:
    alice, bob = online(s, 2)
    web_service.answer(200, '{"action": "replace", "text": "Call ***"}')
    send(alice, bob.bare, "<body>Call 555</body>" + OMEMO)
    got = bob.expect("message")
    assert text(got, "body") == "Call ***" and asked(web_service)["data"]["encrypted"]
    assert got.find("{*}encrypted") is not None


@pytest.mark.parametrize("answer", ['{"action": "replace"}', '{"action": "ALLOW"}', "[]", "allow"])
def test_another_answer_is_no_decision(s: Any, web_service: Any, online: Any, answer: str) -> None:
    alice, bob = online(s, 2)
    web_service.answer(200, answer)
    alice.message(bob.bare, "Hello")
    assert error(alice.expect("message"))[1] == "resource-constraint"


def test_a_long_text_is_replaced(s: Any, web_service: Any, online: Any) -> None:
    """Some JSON libraries write six bytes for each of these characters."""
    alice, bob = online(s, 2)
    web_service.answer(200, '{"action": "replace", "text": "***%s"}' % ("\\u00e9" * 70000))
    alice.message(bob.bare, "555" + "\u00e9" * 70000)
    assert text(bob.expect("message"), "body") == "***" + "\u00e9" * 70000

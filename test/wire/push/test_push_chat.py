"""Which entries of a chat notify, and with which text."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

from mk import component, push
from support.chat import App, Group, changes, listen

URL = "https://files.example/secret/bike.jpg"
EDIT = "<body>edited</body><replace xmlns='urn:xmpp:message-correct:0' id='m1'/>"
REACTION = "<body>likes it</body><reactions xmlns='urn:xmpp:reactions:0' id='m1'/>"
ENCRYPTED = "<encrypted xmlns='urn:xmpp:omemo:2'><header><keys/></header><payload/></encrypted>"
LINK = "<x xmlns='jabber:x:oob'><url>%s</url></x>" % URL


@pytest.fixture
def s(make_server: Any, request: Any) -> Iterator[Any]:
    kind = getattr(request, "param", None)
    rules = {"rules": {"all": {"action": "message"}}} if kind == "rules" else {}
    config = changes(component={"secret": "shared", "components": {push.SERVICE: {}}},
                     push={"body": True, "text": "Generic", **rules})
    if kind == "mongooseim":
        config["host_types"]["people"]["compatibility"] = kind
    server = listen(make_server(config, start=False))
    component.listen(server)
    with contextlib.closing(push.start_app(server.start())) as server.service:
        yield server


def with_phone(s: Any) -> App:
    app = App(s)
    app.ok("POST", "/push", {"service": push.SERVICE, "node": "phone"})
    return app


def shown(s: Any) -> str:
    return str(push.summary(s.service.published())["last-message-body"])


def shown_for(s: Any, sender: Any, *contents: str) -> list[str]:
    to = with_phone(s).jid
    for content in *contents, "<body>end</body>":
        sender.send("<message type='chat' to='%s'>%s</message>" % (to, content))
    return list(iter(lambda: shown(s), "end"))


@pytest.mark.parametrize("is_group", [False, True])
def test_edits_reactions_and_deletions_do_not_notify(s: Any, is_group: bool) -> None:
    alice, bob = App(s), App(s)
    chat = Group(s, alice, bob) if is_group else bob
    message = "/chats/%s/messages/%s" % (chat.jid, alice.post(chat, text="first")[1]["id"])
    bob.entry(chat if is_group else alice, alice.send(chat, "second"))
    bob.ok("POST", "/push", {"service": push.SERVICE, "node": "phone"})
    alice.ok("PUT", message, {"text": "edited"})
    alice.ok("PUT", message + "/reactions", {"reactions": ["👍"]})
    alice.ok("DELETE", message)
    alice.send(chat, "end")
    assert shown(s) == "end"


def test_the_text_has_no_fallback_and_no_url_of_a_file(s: Any, connect: Any) -> None:
    alice, bob = App(s), with_phone(s)
    named = [{"url": URL, "name": "bike.jpg"}]
    for body, text in [({"data": {"order": 17}}, "Generic"), ({"files": named}, "bike.jpg"),
                       ({"files": [{"url": URL}]}, "Generic"), ({"text": "Grüße", "files": named}, "Grüße")]:
        assert alice.post(bob, **body)[0] == 200
        assert shown(s) == text
    links = ["<body>%s</body>%s" % (body, LINK) for body in (URL, "See " + URL, "Look")]
    assert shown_for(s, connect(alice.account, server=s), *links) == ["Generic", "Generic", "Look"]


def test_of_an_xmpp_app_only_encrypted_changes_notify(s: Any, connect: Any) -> None:
    sealed = EDIT.replace("edited", "sealed") + ENCRYPTED
    assert shown_for(s, connect(s.account(), server=s), EDIT, REACTION, sealed) == ["sealed"]


@pytest.mark.parametrize("s", ["rules"], indirect=True)
def test_rules_can_choose_edits(s: Any, connect: Any) -> None:
    assert shown_for(s, connect(s.account(), server=s), EDIT) == ["edited"]


@pytest.mark.workaround("push.every-body")
@pytest.mark.parametrize("s", ["mongooseim"], indirect=True)
def test_an_app_for_mongooseim_gets_every_body(s: Any, connect: Any) -> None:
    contents = EDIT, REACTION, "<body>%s</body>%s" % (URL, LINK)
    assert shown_for(s, connect(s.account(), server=s), *contents) == ["edited", "likes it", URL]

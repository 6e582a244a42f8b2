"""The kinds chat, members, account and report of the plugin events."""

import json
import pathlib
import re
import urllib.parse
from typing import Any, Callable

import pytest

import support
from mk.backends import until
from mk.light import Room

EXAMPLES = json.loads(pathlib.Path(support.__file__).with_name("chat_examples.json").read_text())
ROOM = "market@muclight.meerkat.test"
FILE = "<x xmlns='jabber:x:oob'><url>https://files.example.org/secret</url></x>"
REPORT = ("<block xmlns='urn:xmpp:blocking'><item jid='%s'><report xmlns='urn:xmpp:reporting:1' "
          "reason='urn:xmpp:reporting:spam'><text>Ads</text></report></item></block>")
Start = Callable[..., Any]


@pytest.fixture
def start(make_server: Any, web_service: Any) -> Start:
    def make(*tell: str, **plugins: Any) -> Any:
        return make_server({"host_types": {"people": {"plugins": {
            "events": {"url": web_service.url, "tell": list(tell)}, **plugins}}}})
    return make


def events(hook: Any, n: int, to: str | None = None) -> list[dict[str, Any]]:
    """The first n or more, to this user if one is named."""
    def of(got: Any) -> list[dict[str, Any]]:
        return [e for _, body in got if (e := json.loads(body)) and to in (None, e.get("to_user_id"))]
    return of(hook.wait(lambda got: len(of(got)) >= n))


def create(owner: Any, *members: str) -> Room:
    room = Room(ROOM)
    assert room.set(owner, "create", "<occupants>%s</occupants>" % "".join(
        "<user affiliation='member'>%s</user>" % m for m in members)) is None
    return room


def test_the_examples_pass_unchanged(start: Start, web_service: Any, connect: Any) -> None:
    s = start("chat")
    alice, bob = connect(s.account("alice"), server=s, presence=""), s.account("bob")
    create(alice, bob.jid)
    ids: dict[str, str] = {}
    sent: list[Any] = []

    def live(text: str) -> str:
        return re.sub(r"\b9\d{3}\b", lambda m: ids.get(m[0], m[0]), text)

    def await_events() -> list[dict[str, Any]]:
        got = events(web_service, len(sent), bob.jid)
        ids.update((form["cursor"], e["id"]) for form, e in zip(sent, got))
        return got
    for example in EXAMPLES:
        form = example["json"]
        if form is not None and (form["kind"], form["type"]) in (("members", "group"), ("read", "group")):
            continue
        stanza = re.sub(r"<stanza-id [^>]*/>| from='[^']*'", "", example["stanza"])
        # A deletion would empty events that still wait.
        if "<retract " in stanza or re.search(r"'9\d{3}'", live(stanza)):
            await_events()
        to = ROOM if "'groupchat'" in stanza else bob.jid
        alice.send(live(stanza).replace("to='%s'" % bob.jid, "to='%s'" % to))
        if to == ROOM:
            alice.until(lambda e: e.get("id") == form["client_id"])
        alice.settle(bob.jid)
        sent += [form] * (form is not None)
    got = await_events()
    assert [e["data"] for e in got] == [
        dict(json.loads(live(json.dumps(form))), time=e["time"]) for form, e in zip(sent, got)]
    assert len(sent) > 25


def test_an_event_says_whether_its_recipient_was_online(
        start: Start, web_service: Any, online: Any, sm: Any) -> None:
    s = start("chat")
    alice, bob = online(s, 2)
    absent, asleep = s.account(), sm(s.account(), server=s)
    asleep.login(presence="")
    asleep.enable()
    asleep.kill()
    until(lambda: not all(row["connected"] for row in s.command("session list")["rows"]))
    create(alice, bob.bare, absent.jid, asleep.bare).say(alice, "Hello")
    alice.message(absent.jid, "Hello")
    assert {(e["event"], e["type"], e["to_user_id"], e["online"]) for e in events(web_service, 5)} == {
        ("chat", "groupchat", alice.bare, True), ("chat", "groupchat", bob.bare, True),
        ("chat", "groupchat", absent.jid, False), ("chat", "groupchat", asleep.bare, False),
        ("chat", "chat", absent.jid, False)}


def test_a_read_mark_in_a_group_is_one_event(start: Start, web_service: Any, online: Any) -> None:
    s = start("chat")
    people = online(s, 3)
    room = create(people[0], *(c.bare for c in people[1:]))
    for c in people:
        c.send("<message to='%s' type='groupchat' id='%s'><displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>"
               "</message>" % (ROOM, c.bare))
        c.until(lambda e: e.get("id") == c.bare)
    room.say(people[0], "end")
    for c in people:
        assert [(e["data"]["kind"], e["data"]["from"]) for e in events(web_service, 2, c.bare)] == [
            ("read", c.bare), ("message", people[0].bare)]


def test_each_change_of_a_member_is_one_event(start: Start, web_service: Any, online: Any) -> None:
    s = start("members")
    alice, bob = online(s, 2)
    carol = s.account()
    room = create(alice, bob.bare)
    room.say(alice, "no such event")
    assert room.affect(alice, member=[carol]) is None and room.affect(alice, none=[bob]) is None
    assert room.affect(alice, none=[carol]) is None and room.set(alice, "destroy") is None
    got = events(web_service, 6)
    assert {(e["event"], e["data"]["kind"], e["data"]["chat"]) for e in got} == {("members", "members", ROOM)}
    for user, first in (alice.bare, "owner"), (bob.bare, "member"), (carol.jid, "member"):
        assert [e["data"]["members"] for e in got if e["to_user_id"] == user] == [
            [{"jid": user, "role": role}] for role in (first, "none")]


def test_accounts_and_reports(start: Start, web_service: Any, online: Any) -> None:
    s = start("account", "report")
    web_service.answer(503, headers={"Retry-After": "1"})
    alice, bob = online(s, 2)
    assert alice.iq("set", REPORT % bob.bare).get("type") == "result"
    s.command("account unregister", jid=bob.bare)
    web_service.answer(200)
    got = events(web_service, 4)
    assert [e["data"] for e in got if e["event"] == "account"] == [
        {"kind": "created", "jid": alice.bare}, {"kind": "created", "jid": bob.bare},
        {"kind": "removed", "jid": bob.bare}]
    assert [e["data"] for e in got if e["event"] == "report"] == [{
        "reporter": alice.bare, "about": bob.bare, "reason": "urn:xmpp:reporting:spam", "text": "Ads",
        "messages": ""}]


@pytest.mark.parametrize("is_group", [False, True])
def test_a_waiting_event_loses_what_is_retracted(
        start: Start, web_service: Any, online: Any, is_group: bool) -> None:
    s = start("chat")
    web_service.answer(503, headers={"Retry-After": "1"})
    alice, bob = online(s, 2)
    to, kind = (create(alice, bob.bare).jid, "groupchat") if is_group else (bob.bare, "chat")
    alice.send("<message to='%s' type='%s' id='1'>%s<payload xmlns='urn:xmpp:json-msg:0'><json "
               "xmlns='urn:xmpp:json:0'>{\"secret\": 1}</json></payload></message>" % (to, kind, FILE))
    first = bob.until(lambda e: e.get("id") == "1")
    target = first.find("{*}stanza-id[@by='%s']" % ROOM).get("id") if is_group else "1"
    alice.message(to, "secret", kind, more="<replace xmlns='urn:xmpp:message-correct:0' id='1'/>")
    alice.message(to, "stays", kind)
    alice.message(to, "undo", kind, more="<retract xmlns='urn:xmpp:message-retract:1' id='%s'/>" % target)
    until(lambda: not any("secret" in str(row) for user in (alice, bob) for row in s.command(
        "storage export", jid=user.bare)["rows"] if row["table"] == "event_waiting"))
    web_service.answer(200)
    got = [e["data"] for e in events(web_service, 4, bob.bare)]
    assert [(d["kind"], d.get("deleted"), d.get("text")) for d in got] == [
        ("message", True, None), ("edit", True, None), ("message", False, "stays"), ("delete", None, None)]
    assert "secret" not in str(web_service.got)


def test_sns_gets_the_whole_event(start: Start, web_service: Any, online: Any) -> None:
    s = start(**{"events": {"tell": ["chat"]}, "events-sns": {
        "region": "eu-west-1", "account": "123456789012", "key": "id", "secret": "s", "chat": "chats",
        "url": web_service.url}})
    alice, bob = online(s, 2)
    alice.message(bob.bare, "Hello")
    event = json.loads(dict(urllib.parse.parse_qsl(web_service.wait(len)[0][1].decode()))["Message"])
    assert (event["event"], event["online"], event["data"]["text"]) == ("chat", True, "Hello")

"""OpenAPI has the exact types of entries, chats and webhooks, and a document of only the chat routes."""

import base64
import contextlib
import json
import re

import pytest

import mk
from mk.api import Api, basic
from support.chat import EXAMPLES, ROOT, App, Group, changes, listen
from support.event_stream import Stream, befriend

jsonschema = pytest.importorskip("jsonschema", reason="no openapi-spec-validator")
SECRET = "whsec_" + base64.b64encode(bytes(range(224, 256))).decode()
KINDS = ["online", "offline", "sent", "received", "chat", "members", "account", "report"]


@pytest.fixture(scope="module")
def shared():
    with contextlib.closing(listen(mk.Server(changes()))) as server:
        yield server.start()


@pytest.fixture
def s(make_server, web_service):
    events = {"url": web_service.url, "tell": KINDS, "secret": SECRET}
    return listen(make_server(changes(events=events), start=False)).start()


def root(s, *request):
    with Api(s.http, basic(*ROOT)) as api:
        return api(*request)


def closed(schema):
    """The document allows further fields, for later releases. This one must have none."""
    if not isinstance(schema, dict):
        return schema
    is_record = schema.get("type") == "object" and "properties" in schema
    more = {"additionalProperties": False} if is_record else {}
    return more | {key: closed(value) for key, value in schema.items()}


class Document:
    def __init__(self, s, name="openapi-chat.json"):
        status, self.json = root(s, "GET", "/api/v1/" + name)
        assert status == 200
        self.operations = {op["operationId"]: op for at in self.json["paths"].values() for op in at.values()}
        self.components = closed(self.json["components"])

    def faults(self, schema, value):
        whole = {**schema, "components": self.components}
        checker = jsonschema.Draft202012Validator
        return [e.message for e in checker(whole, format_checker=checker.FORMAT_CHECKER).iter_errors(value)]

    def entry_faults(self, value):
        return self.faults({"$ref": "#/components/schemas/Entry"}, value)

    def check(self, operation, answer):
        content = self.operations[operation]["responses"]["200"]["content"]
        assert self.faults(content["application/json"]["schema"], answer) == [], answer
        return answer


def test_each_example_needs_all_its_fields_with_their_types(shared):
    document = Document(shared)
    send = document.operations["chat_send"]["requestBody"]["content"]["application/json"]["schema"]
    for example in EXAMPLES:
        form, request = example["json"], example["request"]
        if request and request["method"] == "POST":
            assert document.faults(closed(send), request["body"]) == [], example["name"]
        if form is not None:
            assert document.entry_faults(form) == [], example["name"]
        for key in form or ():
            assert document.entry_faults({k: v for k, v in form.items() if k != key}), (example["name"], key)
            assert document.entry_faults(form | {key: 1.5}), (example["name"], key)
            assert bool(document.entry_faults(form | {key: None})) == (
                key not in ("from", "text", "reply_to", "data")), (example["name"], key)
    for wrong in {"files": [{"url": "https://a.example/"}]}, {"kind": "x"}, {"time": "x"}, {"type": "x"}:
        assert document.entry_faults(EXAMPLES[0]["json"] | wrong), wrong
    assert document.faults(send, {"files": [{"name": "no URL"}]})


def test_real_answers_and_webhooks_have_their_types(s, web_service, connect):
    document = Document(s)
    alice, bob, carol = App(s), App(s), App(s)
    group = Group(s, alice, bob)
    connect(alice.account, server=s).close()
    for chat, his in (bob, alice), (group, group):
        at = "/chats/%s/messages" % chat.jid
        body = {"text": "a", "files": [{"url": "https://a.example/", "size": 1 << 40}], "data": {"k": []}}
        first, second = (document.check("chat_send", alice.ok("POST", at, body))["id"] for _ in "ab")
        document.check("chat_edit", alice.ok("PUT", at + "/" + first, {"text": "b"}))
        document.check("chat_react", alice.ok("PUT", "%s/%s/reactions" % (at, first), {"reactions": ["+"]}))
        document.check("chat_delete", alice.ok("DELETE", at + "/" + second))
        document.check("chat_read", bob.ok("PUT", "/chats/%s/read" % his.jid, {"id": first}))
        assert document.check("chat_positions", bob.ok("GET", "/chats/%s/read" % his.jid))["items"]
    alice.ok("PATCH", "/chats/" + bob.jid, {"mute": 600})
    carol.ok("PUT", "/blocks/" + alice.jid, {"report": "spam"})
    alice.send(carol, "refused")
    pages = [alice.ok("GET", "/chats/%s/messages" % chat.jid) for chat in (bob, carol, group)]
    kinds = {entry["kind"] for page in pages for entry in document.check("chat_history", page)["items"]}
    assert kinds == set(document.json["components"]["schemas"]["Entry"]["properties"]["kind"]["enum"])
    s.ctl("mam", "purge", group.jid, "0")
    chats = document.check("chat_list", alice.ok("GET", "/chats"))["items"]
    assert {row["last"] is None for row in chats} == {True, False}
    document.check("chat_list", carol.ok("GET", "/chats"))
    document.check("chat_unread", bob.ok("GET", "/unread"))

    schemas = [hook["post"]["requestBody"]["content"]["application/json"]["schema"]
               for hook in document.json["webhooks"].values()]
    for _, body in web_service.wait(lambda got: {json.loads(body)["event"] for _, body in got} == set(KINDS)):
        assert [document.faults(schema, json.loads(body)) for schema in schemas].count([]) == 1, body


def test_streamed_events_have_their_types(shared):
    document, alice, bob = Document(shared), App(shared), App(shared)
    befriend(alice, bob)
    group = Group(shared, alice, bob)
    with contextlib.closing(Stream(bob).ready()) as his, \
            contextlib.closing(Stream(alice, his.cursor)) as hers:
        got = hers.until("online")
        bob.ok("PUT", "/chats/%s/typing" % group.jid)
        alice.ok("PATCH", "/light-rooms/" + group.jid, {"name": "New"})
        got += hers.until("chat")
        bob.send(group, "a")
        got += hers.until("entry", kind="message")
    answer = document.operations["chat_events"]["responses"]["200"]
    types = dict(re.findall(r"(\w+) \((\w+)\)", answer["description"]))
    assert list(answer["content"]) == ["text/event-stream"] and {*types, "ready"} == set(dict(got))
    for name, type_ in types.items():
        assert document.faults({"$ref": "#/components/schemas/" + type_}, dict(got)[name]) == []


def test_the_chat_document_has_what_an_account_may_call_below_its_own_path(shared):
    whole, chat = Document(shared, "openapi.json"), Document(shared)
    assert {"chat_send", "muc_light_joined", "push_remove", "upload_slot"} <= set(chat.operations)
    assert not {"account_register", "muc_light_create", "push_test"} & set(chat.operations)
    assert {id_ for id_, op in whole.operations.items()
            if op["tags"] == ["chat"] and "account" in op["x-meerkat-for"]} <= set(chat.operations)
    assert all(op == whole.operations[id_] for id_, op in chat.operations.items())
    assert set(re.findall(r'"#/components/schemas/(\w+)"', json.dumps(chat.json))) <= set(
        chat.json["components"]["schemas"])
    pytest.importorskip("openapi_spec_validator", reason="no openapi-spec-validator").validate(chat.json)


@pytest.mark.real_time("the library compares the timestamp with its own clock")
def test_the_library_of_standard_webhooks_takes_the_secret(s, web_service):
    library = pytest.importorskip("standardwebhooks", reason="no standardwebhooks")
    account = s.account()
    headers, body = web_service.wait(lambda got: any(account.jid.encode() in body for _, body in got))[-1]
    assert library.Webhook(SECRET).verify(body, dict(headers))["data"]["jid"] == account.jid


@pytest.mark.parametrize("path", ["/api/v1/accounts", "/api/account/register"])
@pytest.mark.parametrize("body,said", [
    (b'{"jid": "a",\n "password" "b"}', "line 2, column 15: ':' expected"),
    (b'{"jid": "\xff"}', "line 1, column 9"), (b'{"jid": 1, "jid": 2}', "line 1, column 16: duplicate"),
    (b'{"jid": "a"', "line 1, column 11"), (b"[]", "must be a JSON object")])
def test_broken_json_is_refused_with_its_place(shared, path, body, said):
    status, answer = root(shared, "POST", path, body)
    assert status == 400 and said in answer.get("detail", answer.get("error"))


def test_profiles_and_groups_have_their_types(shared):
    document, alice, bob = Document(shared), App(shared), App(shared)
    document.check("vcard_profile", alice.ok("GET", "/profile"))
    profile = {"name": "Alice", "picture": "https://a.example/", "data": {"k": []}}
    document.check("vcard_update", alice.ok("PATCH", "/profile", profile))
    for person in alice, bob:
        document.check("vcard_lookup", bob.ok("GET", "/profiles/" + person.jid))
    made = document.check("muc_light_start", alice.ok("POST", "/light-rooms", {"members": [bob.jid]}))
    document.check("muc_light_member", bob.ok("GET", "/light-rooms/" + made["room"]))
    document.check("muc_light_members", bob.ok("GET", "/light-rooms/%s/members" % made["room"]))
    start = document.operations["muc_light_start"]["requestBody"]["content"]["application/json"]["schema"]
    assert document.faults(start, {"members": [7]}) and not document.faults(start, {"members": [bob.jid]})

"""The chat commands: what an app or its backend does over HTTP is what a client would do."""

import contextlib
import json
import re
import xml.etree.ElementTree as ET
from concurrent.futures import ThreadPoolExecutor

import pytest

import mk
from mk import child, component, push, text
from mk.api import Api, basic
from mk.dqlite import eventually
from support.chat import EXAMPLES, ROOT, App, Group, changes, listen, with_live_ids
from support.filter import judge  # noqa: F401

FILE = {"url": "https://files.example.org/a.jpg"}


@pytest.fixture(scope="module")
def s():
    with contextlib.closing(listen(mk.Server(changes(**{"muc-light": {"message_rate": 0}})))) as server:
        yield server.start()


@pytest.fixture
def site(make_server):
    return lambda **plugins: listen(make_server(changes(**plugins), start=False)).start()


@pytest.fixture
def two(s):
    return App(s), App(s)


@pytest.fixture(params=["direct", "group"])
def talk(request, s, two):
    """Alice, Bob, and what each of them calls the chat."""
    alice, bob = two
    group = Group(s, alice, bob) if request.param == "group" else None
    return alice, bob, group or bob, group or alice


# ---- the form ----

def shape(e):
    inside = [shape(c) for c in e if mk.name(c) != "stanza-id"]
    return e.tag, dict(e.attrib), e.text, inside


@pytest.mark.parametrize("way", ["commands", "xmpp"])
def test_the_examples(site, connect, way):
    s = site()
    alice, bob = App(s, s.account("alice")), App(s, s.account("bob"))
    group = Group(s, alice, bob, name="market")
    writer, reader = (connect(x.account, server=s, presence="") for x in (alice, bob))
    ids = {}
    for written in EXAMPLES:
        example = with_live_ids(written, ids)
        stanza, request, expected = ET.fromstring(example["stanza"]), example["request"], example["json"]
        is_group, id_ = stanza.get("type") == "groupchat", stanza.get("id")
        to = group if is_group else bob
        if expected and expected["kind"] == "members":
            carol = s.account("carol")
            s.command("muc-light affiliation", room=group.jid, jid=carol.jid, affiliation="member")
            got = reader.until(lambda e: "carol@" in mk.to_str(e))
            expected["client_id"] = id_ = got.get("id")
        else:
            if request and way == "commands":
                path, body = "/chats/" + to.jid + request["path"], request["body"]
                answer = alice.ok(request["method"], path, body)
                assert answer == {"client_id": id_, "id": bob.entry(group if is_group else alice, id_)["id"]}
            else:
                inside = re.fullmatch(r"<message [^>]*>(.*)<stanza-id .*", example["stanza"], re.S)[1]
                writer.send("<message type='%s' to='%s' id='%s'>%s</message>" % (
                    stanza.get("type"), to.jid, id_, inside))
            got = reader.until(lambda e: e.get("id") == id_)
            assert shape(got)[3] == shape(stanza)[3], example["name"]
        shown = [m for m in bob.history(group if is_group else alice) if m["client_id"] == id_]
        if expected is None:
            assert shown == [], example["name"]
            continue
        cursor = child(got, "stanza-id").get("id") if expected["kind"] != "members" else shown[0]["cursor"]
        ids[expected["cursor"]] = cursor
        assert shown == [with_live_ids(expected, ids) | {"time": shown[0]["time"]}], example["name"]
        assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", shown[0]["time"])
    assert {e["json"]["kind"] for e in EXAMPLES if e["json"]} == {
        "message", "edit", "delete", "reactions", "read", "members"}


@pytest.mark.parametrize("body", [
    {"text": " a\r\n\tb <&> \"' "}, {"text": FILE["url"], "files": [FILE]},
    {"data": {"a": [1.5, None, "", "\x01 ]]> é"], "": {}}}, {"data": {}},
    {"files": [FILE | {"name": "<a>.jpg", "type": "image/jpeg", "size": 0}] * 10, "data": {"k": 1}}])
def test_content_comes_back_as_it_was_sent(talk, body):
    alice, bob, hers, his = talk
    id_ = alice.post(hers, **body)[1]["client_id"]
    files = [{"name": None, "type": None, "size": None} | f for f in body.get("files", [])]
    for app, chat in (alice, hers), (bob, his):
        m = app.entry(chat, id_)
        assert (m["text"], m["data"], m["files"]) == (body.get("text"), body.get("data"), files)
        assert (m["chat"], m["from"]) == (chat.jid, alice.jid)


@pytest.mark.parametrize("body,status,said", [
    ({"text": "a", "colour": "red"}, 400, "colour"), ({"files": [FILE | {"width": 3}]}, 400, "width"),
    ({}, 400, "needs text"), ({"text": ""}, 400, "needs text"), ({"text": 7}, 400, "text"),
    ({"text": "a\x07"}, 400, "control"), ({"data": {"a": "\uffff"}}, 400, "control"),
    ({"files": [FILE | {"name": "\x1b"}]}, 400, "control"), ({"text": "a", "reply_to": ""}, 400, "reply_to"),
    ({"data": [1]}, 400, "object"), ({"data": "{}"}, 400, "object"), ({"files": FILE}, 400, "array"),
    ({"files": [FILE["url"]]}, 400, "url"), ({"files": [{"url": "javascript:alert(1)"}]}, 400, "url"),
    ({"files": [FILE | {"size": -1}]}, 400, "size"), ({"files": [FILE | {"name": 1}]}, 400, "name"),
    ({"text": "a\x00"}, 400, "U+0000"),
    ({"files": [FILE] * 11}, 413, "10 files"), ({"text": "a", "client_id": "a/b"}, 400, "client_id"),
    ({"text": "a", "client_id": "x" * 129}, 400, "client_id"), ({"text": "<" * 100000}, 413, "stanza")])
def test_bad_input_is_refused(two, body, status, said):
    alice, bob = two
    answer = alice.post(bob, **body)
    assert answer[0] == status and said in answer[1]["detail"]
    assert alice.history(bob) == []


def test_other_bad_requests(s, two):
    alice, bob = two
    chat = "/chats/" + bob.jid
    for method, path, body, status in [
            ("GET", chat + "/messages?limit=101", None, 400), ("GET", chat + "/messages?after=x", None, 400),
            ("GET", "/chats?before=1", None, 400), ("PATCH", chat, {}, 400),
            ("PATCH", chat, {"mute": -1}, 400),
            ("PATCH", chat, {"mute": 1}, 404), ("PUT", chat + "/read", {"id": ""}, 400),
            ("PUT", chat + "/messages/x/reactions", {"reactions": [""]}, 400),
            ("PUT", chat + "/messages/x/reactions", {"reactions": list("abcdefghijklmnopqrstu")}, 413),
            ("PUT", "/blocks/" + bob.jid, {"text": "why"}, 400),
            ("POST", "/push", {"service": "push.test", "node": "n", "options": {"a": 1}}, 400),
            ("POST", "/push", {"service": "fcm", "node": "n", "options": {"device_id": "1"}}, 400),
            ("POST", "/push", {"service": s.domain, "node": "n", "options": {"device_id": "1"}}, 400),
            ("POST", "/chats/%s/messages" % s.domain, {"text": "a"}, 400),
            ("GET", "/chats/hall@conference.%s/messages" % s.domain, None, 400)]:
        assert alice(method, path, body)[0] == status, (method, path, body)


# ---- reading ----

@pytest.mark.parametrize("order", ["newest", "oldest"])
def test_history_has_pages(talk, order):
    alice, bob, hers, his = talk
    sent = [alice.send(hers, "x" * (60000 if k % 20 == 0 else 1)) for k in range(61)]
    bob.entry(his, sent[-1])
    for limit in 1, 7, 50, 100:
        seen, after = [], ""
        while after is not None:
            page = bob.ok("GET", "/chats/%s/messages?order=%s&limit=%d%s" % (his.jid, order, limit, after))
            assert len(page["items"]) <= limit and len(json.dumps(page)) < 200000
            seen += [m["client_id"] for m in page["items"] if m["kind"] == "message"]
            after = "&after=" + page["next"] if page.get("more") else None
        assert seen == (sent if order == "oldest" else sent[::-1])


def test_the_list_counts_what_is_unread(talk):
    alice, bob, hers, his = talk
    alice.send(hers, "one")
    last = bob.entry(his, alice.send(hers, "two"))
    eventually(lambda: bob.ok("GET", "/unread") == {"chats": 1, "messages": 2})
    assert bob.chats() == {his.jid: {"chat": his.jid, "type": last["type"], "unread": 2, "last": last,
                                     "muted_until": None, "archived": False, "picture": None,
                                     "name": "Untitled" if last["type"] == "group" else None}}
    assert alice.chats()[hers.jid]["unread"] == 0
    bob.ok("PUT", "/chats/%s/read" % his.jid, {"id": last["id"]})
    assert bob.ok("GET", "/unread") == {"chats": 0, "messages": 0}
    eventually(lambda: alice.positions(hers) == {bob.jid: last["id"]})
    bob.ok("PATCH", "/chats/" + his.jid, {"mute": 3600, "box": "archive"})
    row = bob.chats()[his.jid]
    assert row["archived"] and row["muted_until"] > last["time"]
    bob.ok("PATCH", "/chats/" + his.jid, {"mute": 0, "box": "inbox"})
    row = bob.chats()[his.jid]
    assert not row["archived"] and row["muted_until"] is None


def test_the_list_has_pages(s):
    alice, others = App(s), [s.account("p%d" % k).jid for k in range(53)]
    for jid in others:
        alice.ok("POST", "/chats/%s/messages" % jid, {"text": "hello"})
    assert list(alice.chats()) == others[::-1]
    first = alice.ok("GET", "/chats?limit=51")
    rest = alice.ok("GET", "/chats?after=" + first["next"])
    assert [row["chat"] for row in first["items"] + rest["items"]] == others[::-1] and "more" not in rest


# ---- changes ----

def test_only_the_author_edits_and_deletes(talk):
    alice, bob, hers, his = talk
    m = bob.entry(his, alice.send(hers, "secret"))
    path = "/chats/%s/messages/" + m["id"]
    assert bob("PUT", path % his.jid, {"text": "forged"})[0] == bob("DELETE", path % his.jid)[0] == 404
    assert alice("DELETE", "/chats/%s/messages/1234" % hers.jid)[0] == 404
    edit = bob.entry(his, alice.ok("PUT", path % hers.jid, {"text": "secret, too"})["client_id"])
    assert (edit["kind"], edit["target"]) == ("edit", m["client_id"])
    assert alice("PUT", "/chats/%s/messages/%s" % (hers.jid, edit["id"]), {"text": "a"})[0] == 404
    bob.entry(his, alice.ok("DELETE", path % hers.jid)["client_id"])
    for app, chat in (alice, hers), (bob, his):
        eventually(lambda: "secret" not in json.dumps([app.history(chat), app.chats()]))
        assert [(x["kind"], x.get("deleted")) for x in app.history(chat)[-3:]] == [
            ("message", True), ("edit", True), ("delete", None)]
    assert alice("PUT", path % hers.jid, {"text": "back"})[0] == 404


def test_a_group_is_closed_to_others(s, two):
    alice, eve = two
    group = Group(s, alice)
    alice.send(group, "inside")
    assert eve.post(group, text="hello")[0] == eve.post(group, text="hello", client_id="a")[0] == 404
    assert eve("GET", "/chats/%s/messages" % group.jid)[0] == 404
    assert alice("POST", "/chats/none@muclight.%s/messages" % s.domain, {"text": "a"})[0] == 404
    assert alice.texts(group) == ["inside"]


def test_a_refusal_by_the_room_is_the_answer(site):
    s = site(**{"muc-light": {"message_rate": 1}})
    alice = App(s)
    group, answers = Group(s, alice), []
    while len(answers) < 100 and all(status == 200 for status, _ in answers):
        answers.append(alice.post(group, text="a", client_id="c%d" % len(answers)))
    assert answers[-1][0] == 403 and "too many" in answers[-1][1]["detail"]
    eventually(lambda: alice.post(group, text="a", client_id="c%d" % (len(answers) - 1))[0] == 200)
    assert len(alice.texts(group)) == len(answers)


# ---- repeats and limits ----

def test_a_repeat_makes_one_message(talk):
    alice, bob, hers, his = talk
    with ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(lambda _: alice.post(hers, text="once", client_id="c1"), range(8)))
    answers.append(alice.post(hers, text="another text", client_id="c1"))
    assert answers == [answers[0]] * 9 and answers[0][0] == 200
    bob.entry(his, "c1")
    bob.send(his, "his own", client_id="c1")
    alice.entry(hers, bob.send(his, "end"))
    assert alice.texts(hers) == ["once", "his own", "end"]


@pytest.mark.parametrize("attempt", range(4))       # the room's worker varies
def test_a_crash_loses_and_doubles_nothing(site, attempt):
    s = site()
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob)
    first = {chat: alice.post(chat, text="once", client_id="c1") for chat in (bob, group)}
    s.restart(hard=True)
    for hers, his in (bob, alice), (group, group):
        bob.entry(his, "c1")
        assert alice.post(hers, text="once", client_id="c1") == first[hers]
        bob.entry(his, alice.send(hers, "end"))
        assert bob.texts(his) == ["once", "end"]


def test_a_client_id_is_free_after_the_window(site):
    s = site(chat={"repeat_window": "1s", "rate": 0})
    alice, bob = App(s), App(s)
    eventually(lambda: alice.send(bob, "again", client_id="c1") and len(alice.history(bob)) == 2)


def test_each_account_has_a_rate(site):
    s = site(chat={"rate": 3})
    alice, bob = App(s), App(s)
    assert [alice.post(bob, text="a")[0] for _ in range(4)] == [200, 200, 200, 429]
    with Api(s.http, alice.who) as api:
        refusal = api.ask("PUT", "/api/v1/accounts/%s/blocks/%s" % (alice.jid, bob.jid))
    assert (refusal.status, refusal.get("retry-after")) == (429, "5")
    assert len(alice.history(bob)) == 3 and bob.post(alice, text="b")[0] == 200


# ---- as for a client ----

def test_her_clients_get_copies_and_absent_ones_get_it_later(s, two, connect):
    alice, bob = two
    laptop = connect(alice.account, server=s, presence="")
    assert laptop.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>").get("type") == "result"
    alice.send(bob, "hello")
    assert "hello" in mk.to_str(laptop.until(lambda e: child(e, "sent") is not None))
    phone = connect(bob.account, server=s)
    phone.send("<presence/>")
    assert phone.until(lambda e: text(e, "body") == "hello").get("from") == alice.jid


def test_a_wrong_login_has_a_code(s):
    status, problem = App(s, who="Bearer expired")("GET", "/chats")
    assert (status, problem["code"]) == (401, "unauthorized")


def test_block_lists(s, two, connect):
    alice, bob = two
    phone = connect(bob.account, server=s, presence="")
    phone.iq("get", "<blocklist xmlns='urn:xmpp:blocking'/>")
    assert bob("PUT", "/blocks/" + alice.jid, {"report": "spam", "text": "pills"}) == (204, "")
    phone.until(lambda e: child(e, "block") is not None)
    assert bob.ok("GET", "/blocks") == {"items": [{"jid": alice.jid}]}
    assert "pills" in s.ctl("blocking", "reports", s.domain).stdout
    status, problem = bob.post(alice, text="out", client_id="c1")
    assert status == 403 and "the sender blocks this address" in problem["detail"]
    alice.send(bob, "in")
    bob.ok("DELETE", "/blocks/" + alice.jid)
    assert bob.ok("GET", "/blocks") == {"items": []}
    bob.send(alice, "out", client_id="c1")
    assert bob.texts(alice) == ["out"]


def test_a_refused_message_is_marked_and_can_be_sent_again(two):
    alice, bob = two
    bob.ok("PUT", "/blocks/" + alice.jid, {})
    alice.send(bob, "Hi", client_id="c1")
    eventually(lambda: len(alice.history(bob)) == 2)
    failed = alice.history(bob)[1]
    assert [failed[key] for key in ("kind", "target", "reason", "chat", "from")] == [
        "failed", "c1", "service-unavailable", bob.jid, bob.jid]
    bob.ok("DELETE", "/blocks/" + alice.jid)
    for _ in range(2):
        alice.send(bob, "Hi", client_id="c1")
    bob.entry(alice, alice.send(bob, "Bye"))
    assert bob.texts(alice) == ["Hi", "Bye"]
    assert [m["kind"] for m in alice.history(bob)] == ["message", "failed", "message", "message"]


def test_a_recipient_cannot_mark_what_he_got_as_failed(s, two, connect):
    alice, bob = two
    phone = connect(bob.account, server=s, presence="")
    bob.entry(alice, alice.send(bob, "Hi", client_id="c1"))
    phone.send(f"<message type='error' id='c1' to='{alice.jid}'><error type='cancel'><service-unavailable "
               "xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>"
               f"<message type='chat' id='c2' to='{alice.jid}'><body>No</body></message>")
    alice.entry(bob, "c2")
    assert [m["kind"] for m in alice.history(bob)] == ["message", "message"]


def test_the_filter_judges_and_no_thread_waits_for_it(site, judge):  # noqa: F811
    s = site(filter={"url": judge.url, "timeout": "60s"})
    people = [App(s) for _ in range(12)]       # more than there are threads for commands
    alice, bob = people[:2]
    assert alice.post(bob, text="spam")[0] == 403
    assert alice("PUT", "/chats/%s/messages/%s" % (bob.jid, alice.send(bob, "a")), {"text": "spam"})[0] == 403
    with ThreadPoolExecutor(len(people)) as pool:
        sends = [pool.submit(app.send, bob, "wait") for app in people]
        try:
            eventually(lambda: len(judge.asked) == 3 + len(people))
            s.command("account count")
            assert not any(send.done() for send in sends)
        finally:
            judge.go_on.set()
        assert all(send.result() for send in sends)


def test_the_firewall_applies(site):
    wall = {"direction": ["from-client"], "to": ["muclight." + mk.server.DOMAIN], "action": "bounce"}
    s = site(firewall={"rules": {"wall": wall}})
    alice = App(s)
    group = Group(s, alice)
    assert alice.post(group, text="a")[0] == alice("GET", "/chats/%s/messages" % group.jid)[0] == 403


def test_push_and_mute(make_server):
    settings = {"secret": "shared", "components": {push.SERVICE: {}}}
    s = listen(make_server(changes(component=settings), start=False))
    component.listen(s)
    with contextlib.closing(push.start_app(s.start())) as service:
        alice, bob, carol = App(s), App(s), App(s)
        bob.ok("POST", "/push", {"service": push.SERVICE, "node": "phone", "options": {"secret": "s3"}})
        alice.send(bob, "wake up")
        first = service.published()
        assert push.node(first) == "phone" and ">s3<" in mk.to_str(first)
        eventually(bob.chats)
        bob.ok("PATCH", "/chats/" + alice.jid, {"mute": 3600})
        bob.entry(alice, alice.send(bob, "muted"))
        carol.ok("POST", "/push", {"service": push.SERVICE, "node": "tablet"})
        alice.send(carol, "wake up")
        assert push.node(service.published()) == "tablet"


# ---- who may ----

def test_rights(s, two):
    alice, bob = two

    def token(**limits):
        return "Bearer " + s.request("api-token create", name="t", **limits)["rows"][0]["token"]

    for who, expected in [
            (bob.who, [403, 403]), (token(commands="message, mam, inbox, push, account"), [403, 403]),
            (token(domain=s.other), [403, 403]), (token(**{"read-only": True}), [200, 403]),
            (token(commands="chat"), [200, 200]), (token(domain=s.domain), [200, 200])]:
        app = App(s, alice.account, who)
        assert [app("GET", "/chats/%s/messages" % bob.jid)[0], app.post(bob, text="a")[0]] == expected
    commands = [c for c in s.command("commands")["rows"] if c["plugin"] == "chat"]
    assert len(commands) == 19 and all(c["name"].startswith("chat ") for c in commands)


def test_only_administrators_learn_who_exists_in_another_domain(s):
    alice, path = App(s), "/chats/nobody@%s/messages" % s.other
    assert alice("POST", path, {"text": "a"})[0] == 200
    assert App(s, alice.account, basic(*ROOT))("POST", path, {"text": "a"})[0] == 404
    assert s.request("chat list", user="nobody@" + s.domain)["code"] == "not-found"


def test_the_log_has_only_what_administrators_do(s, two):
    alice, bob = two
    alice.send(bob, "her words", client_id="by-herself")
    App(s, alice.account, basic(*ROOT)).send(bob, "her words", client_id="by-root", data={"k": "her data"})
    s.wait_log("chat send.*by=root.*result=done.*by-root")
    assert not re.search("by-herself|her words|her data", s.log())


def test_meerkatctl_and_openapi(s, two):
    alice, bob = two
    s.ctl("chat", "send", alice.jid, bob.jid, "Sold?", "--data", '{"order": 17}')
    assert s.ctl_json("chat", "history", alice.jid, bob.jid)[0]["data"] == {"order": 17}
    s.ctl("chat", "send", alice.jid, bob.jid, "Sold?", "--data", '{"price": 19.99}')
    assert re.search(r"19\.99\b", s.ctl("chat", "history", alice.jid, bob.jid, "--json").stdout)
    assert "Sold?" in s.ctl("chat", "list", alice.jid).stdout
    with Api(s.http, alice.who) as api:
        document = api("GET", "/api/v1/openapi.json")[1]
    send = document["paths"]["/accounts/{user}/chats/{with}/messages"]["post"]
    fields = send["requestBody"]["content"]["application/json"]["schema"]["properties"]
    assert (fields["data"]["type"], fields["files"]["type"]) == ("object", "array")
    # Without this, generators make the type of an empty object.
    assert fields["data"]["additionalProperties"] is True
    answers = document["components"]["schemas"]
    assert answers["Entry"]["properties"]["data"]["additionalProperties"] is True


def test_a_missing_plugin_is_named(site):
    off = mk.off("the commands must say that it is missing")
    s = site(mam=off, inbox=off, markers=off)
    alice, bob = App(s), App(s)
    alice.send(bob, "a", client_id="c1")
    for path, plugin in ("", "inbox"), ("/%s/messages" % bob.jid, "mam"), ("/%s/read" % bob.jid, "markers"):
        assert alice("GET", "/chats" + path)[1]["detail"] == "this needs the plugin " + plugin


def test_the_plugin_stops_while_a_send_waits(site, judge):  # noqa: F811
    s = site(filter={"url": judge.url, "timeout": "60s"})
    alice, bob = App(s), App(s)
    with ThreadPoolExecutor(2) as pool:
        send = pool.submit(alice.post, bob, text="wait", client_id="c1")
        assert judge.waits.wait(30)
        stop = pool.submit(s.ctl, "plugin", "stop", "chat")
        assert send.result()[0] == 503
        judge.go_on.set()
        stop.result()
    s.ctl("plugin", "start", "chat")
    eventually(lambda: alice.post(bob, text="after")[0] == 200)

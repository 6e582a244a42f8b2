"""The library meerkat-chat in Node, as `npm pack` makes it, against a real server."""
# flake8: noqa: F811

import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import xml.etree.ElementTree as ET

import pytest

from mk.nodes import Nodes, where
from support import chat, javascript
from support.chat_story import UNREADING, Story
from support.filter import judge  # noqa: F401
from support.javascript import token
from support.library import SEND, app, both, js, numbers, project, server  # noqa: F401

pytestmark = [pytest.mark.outside("starts Node"),
              pytest.mark.skipif(not shutil.which("npm"), reason="not installed: npm")]

EXAMPLES = json.loads(pathlib.Path(javascript.__file__).with_name("chat_examples.json").read_text())
FIRST, LAST = map(int, os.environ.get("MEERKAT_TEST_SEEDS", "1-2").split("-"))


# ---- chatting ---------------------------------------------------------------------------------------

@both
def test_a_message_is_shown_at_once_and_arrives(js, type_):
    alice, _ = js.pair(type_)
    assert js("""globalThis.sent = a.send({ text: "Grüße <&> 🚲", data: { order: 17 } });
              a.messages.map((message) => message.status)""") == ["sending"]
    sent = js("sent")
    got, = js("await until(() => b.messages.length);\n b.messages")
    assert (got["id"], got["from"], got["type"]) == (sent["id"], alice.jid, type_)
    assert (got["text"], got["data"], sent["status"]) == ("Grüße <&> 🚲", {"order": 17}, "sent")
    assert js("[bob.got, alice.got, bob.chats[0] === b, b.unread, bob.unread, a.unread, b.last.text]") == [
        [got["text"]], [], True, 1, 1, 0, got["text"]]


@both
def test_changes_look_the_same_live_and_in_the_history(js, type_):
    alice, bob = js.pair(type_)
    # Nothing is awaited in between, so in a group these name messages that have no id yet.
    js("""const all = [a.send({ text: "one", data: { n: 1 } }), a.send("two")];
       const [one, two] = a.messages;
       all.push(a.send({ text: "three", reply_to: one.id }), a.edit(one, "One"), a.react(one, ["👍"]));
       all.push(a.edit(two, "Two"), a.delete(two));
       await Promise.all(all);
       await until(() => b.messages[1]?.deleted);
       await b.react(b.messages[0], ["❤️"]);
       await b.react(b.messages[0].id, ["👍", "__proto__"]);
       await b.markRead();
       await until(() => a.messages[2].read_by.length);
       void (globalThis.view = (chat) => chat.messages.map(({ time, cursor, chat, ...rest }) => rest))""")
    one, two, three = live = js("view(a)")
    assert (one["text"], one["data"], one["edited"]) == ("One", {"n": 1}, True)
    assert one["reactions"] == {"👍": [alice.jid, bob.jid], "__proto__": [bob.jid]}
    assert (two["text"], two["deleted"], three["reply_to"]) == (None, True, one["id"])
    assert [message["read_by"] for message in live] == [[bob.jid]] * 3
    assert js("view(b)") == live
    js.add("tablet", bob)
    assert js("const [chat] = tablet.chats; await chat.load();\n [view(chat), chat.unread, b.unread]") == [
        live, 0, 0]


def test_an_answer_that_overtakes_the_acknowledgement_stands_below_its_question(js):
    _, bob = js.pair("direct")
    js.networks["alice"].swallows_acknowledgements = True
    js("""a.send("question");
       await until(() => b.messages.length);
       await Promise.all([b.markRead(), b.react(b.last, ["👍"]), b.send("answer")]);
       until(() => a.messages.length === 2)""")
    seen = "a.messages.map(({ text, reactions, read_by }) => [text, reactions, read_by]).slice(0, 2)"
    right = [["question", {"👍": [bob.jid]}, [bob.jid]], ["answer", {}, []]]
    assert js(seen) == right
    js.networks["alice"].up()
    js("a.send('thanks')")
    assert js(seen) == right


def test_messages_that_cross_get_the_order_of_the_archive(js):
    js.pair("direct")
    js("Promise.all([a.load(), b.load()])")
    # Node reads nothing while it waits, so she writes before his message has arrived.
    js("""const first = b.send("first");
       await Promise.resolve();
       Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
       Promise.all([first, a.send("second")])""")
    js.add("tablet", js.accounts["alice"])
    right = js("const chat = tablet.chat(bob.user);\n await chat.load();\n texts(chat)")
    assert sorted(right) == ["first", "second"]
    js("until(() => String(texts(a)) === String(right) && a.unread === tablet.unread)", right=right)


def test_a_member_who_returns_sees_what_was_said_meanwhile(js, server):
    _, bob = js.pair("group")
    js("await b.load();\n a.send('before')")
    for role, text in ("none", "meanwhile"), ("member", "after"):
        server.ctl("muc-light", "affiliation", js("a.address"), "--jid", bob.jid, "--affiliation", role)
        js("a.send(text)", text=text)
    js("until(() => String(texts(b)) === 'before,meanwhile,after')")
    js.add("tablet", bob)
    assert js("[bob.got, b.unread]") == [["before", "after"], js("tablet.unread")]


def test_a_group_that_was_opened_before_she_joined_is_read_again(js, server):
    js.add("alice")
    bob = js.add("bob")
    room = js.group("alice")
    js("await bob.chat(room).load();\n alice.chat(room).send('before')")
    server.ctl("muc-light", "affiliation", room, "--jid", bob.jid, "--affiliation", "member")
    js("until(() => String(texts(bob.chat(room))) === 'before')")


@both
def test_the_list_loses_the_edit_of_a_message_that_is_deleted(js, type_):
    _, bob = js.pair(type_)
    js("""globalThis.sent = await a.send("result");
       await a.edit(sent, "another's result");
       until(() => b.last?.edited)""")
    js("bob.disconnect()")
    js.add("tablet", bob)
    assert js("tablet.chats[0].last.text") == "another's result"
    js("await a.delete(sent);\n until(() => !tablet.chats[0].last?.text)")


def test_line_ends_arrive_as_they_were_written(js):
    js.pair("direct")
    text = "one\r\ntwo\r\nthree\rfour\n"
    assert js("""await a.send({ text, files: [{ url: "https://example.org/a.pdf" }] });
              await until(() => b.last);
              b.last.text""", text=text) == text


def test_data_with_half_a_character_is_refused(js):
    js.pair("direct")
    for data in "{ preview: half }", "{ [half]: 1 }", "{ list: [{ half }] }":
        got = js("const half = '😀'[0];\n failure(() => a.send({ data: %s }))" % data)
        assert (got["code"], "U+D83D" in got["message"]) == ("invalid", True)
    assert js("(await a.send({ data })).data", data={"path": "\\ud83d 😀\1"}) == {"path": "\\ud83d 😀\1"}


@both
def test_history_comes_in_pages_between_live_messages(js, type_):
    _, bob = js.pair(type_)
    js(SEND, all=numbers(0, 130))
    js("await until(() => b.messages.length === 130);\n b.markRead()")
    js.add("tablet", bob)
    assert js("globalThis.c = tablet.chats[0];\n [c.last.text, texts(c), c.hasOlder]") == ["129", [], True]
    first = js("await Promise.all([a.send('130'), c.load(), c.load()]);\n"
               "await until(() => c.last.text === '130');\n texts(c)")
    assert 30 <= len(first) < 130 and first == numbers(131 - len(first), 131)
    assert js("while (c.hasOlder) await c.loadOlder();\n [texts(c), tablet.got]") == [
        numbers(0, 131), ["130"]]


@both
def test_messages_that_have_waited_are_reported_and_counted_once(js, type_):
    _, bob = js.pair(type_)
    js("bob.disconnect()")
    js(SEND, all=numbers(0, 80))
    js.add("later", bob)
    assert js("await a.send('80'); await until(() => later.got.includes('80'));\n"
              "[later.got, later.unread]") == [numbers(0, 81), 81]
    assert js("await later.chats[0].load(100);\n texts(later.chats[0])") == numbers(0, 81)


def test_the_list_has_the_newest_chat_first_and_the_counts_of_the_server(js):
    alice, bob = js.pair("direct")
    carol = js.add("carol")
    room = js.group("alice", "bob")
    js("""await a.send("one"); const two = await a.send("two"); await a.edit(two, "Two");
       await until(() => b.last?.text === "Two");
       await carol.chat(bob.user).delete(await carol.chat(bob.user).send("oops"));
       until(() => bob.chats[0].messages[0]?.deleted && bob.unread === 2)""")
    view = "%s.chats.map((c) => [c.address, c.name, c.unread, c.last?.text, c.last?.deleted])"
    assert js(view % "bob") == [[carol.jid, None, 0, None, None], [alice.jid, None, 2, "Two", False],
                                [room, "Bikes", 0, None, None]]
    js.add("tablet", bob)
    assert js(view % "tablet") == js(view % "bob")
    js("await Promise.all(tablet.chats.map((chat) => chat.markRead()));\n until(() => bob.unread === 0)")
    js.add("phone", bob)
    assert js("[phone.chats.length, phone.unread]") == [3, 0]


def test_reading_on_another_device_leaves_a_later_message_unread(js):
    _, bob = js.pair("direct")
    js.add("tablet", bob)
    js("await a.send('one');\n until(() => tablet.unread)")
    js.networks["tablet"].swallows_answers = True
    js("await a.send('two'); tablet.chats[0].markRead().catch(() => {});\n"
       "until(() => b.messages[0]?.read_by.length && b.messages.length === 2)")
    js.add("phone", bob)
    assert js("await until(() => bob.unread < 2);\n [bob.unread, phone.unread]") == [1, 1]


def start_with_http(make_server):
    s = make_server(javascript.SETTINGS, start=False)
    javascript.add_web(s)
    s.config["host_types"]["people"]["plugins"].update(
        {"chat": {}, "http-api": {"accounts": True}, "muc-light": {"message_rate": 0}})
    chat.listen(s).start()
    return s


@pytest.mark.parametrize("hers", ["automatic", "refused by HTTP", "refused in the library"])
def test_a_message_of_hers_that_reads_nothing_leaves_the_count(project, make_server, hers):
    s = start_with_http(make_server)
    alice, bob = chat.App(s), chat.App(s)
    with app(project, s) as js:
        js.add("phone", bob.account)
        js.add("tablet", bob.account)
        alice.send(bob, "one")
        alice.send(bob, "two")
        js("until(() => phone.unread === 2 && tablet.unread === 2)")
        if hers != "automatic":
            alice.ok("PUT", "/blocks/" + bob.jid)
        if hers == "refused in the library":
            js("phone.chats[0].send('away').catch(() => {})")
        else:
            bob.send(alice, "away", **({"automatic": True} if hers == "automatic" else {}))
        lasts = ["two" if hers == "refused by HTTP" else "away", "away" if hers == "automatic" else "two"]
        js("until(() => [phone, tablet].every((c, k) => c.chats[0].messages.length === 3 && "
           "c.chats[0].last.text === lasts[k] && c.unread === 2))", lasts=lasts)
        alice.ok("DELETE", "/blocks/" + bob.jid)
        js("await phone.chats[0].markRead();\n until(() => phone.unread + tablet.unread === 0)")


@pytest.mark.parametrize("cause", ["no account", "he blocks", "she blocks"])
def test_a_discarded_message_leaves_no_chat(js, server, cause):
    alice, bob = js.pair("direct")
    if cause != "no account":
        server.ctl("chat", "block", *[alice.jid, bob.jid][::1 if cause == "she blocks" else -1])
    js("const chat = alice.chat(to); await chat.send('Hi').catch(() => {});\n"
       "await until(() => chat.last.status === 'failed'); await chat.delete(chat.last);\n"
       "until(() => alice.chats.length === 0)",
       to="nobody@" + server.domain if cause == "no account" else bob.jid)


def test_a_message_that_her_own_server_refuses_leaves_the_count(js):
    js.pair("direct")
    js("await a.send('Hi'); await until(() => bob.unread === 1); await bob.block(alice.user);\n"
       "await b.send('Go away').catch(() => {});\n"
       "until(() => b.messages.at(-1).status === 'failed' && bob.unread === 1)")


@pytest.mark.parametrize("seed", range(FIRST, LAST + 1))
def test_a_live_and_a_fresh_client_follow_the_oracle(project, make_server, seed):
    """Nobody tells a client of a purge, so these stories have none."""
    s = start_with_http(make_server)
    people = [chat.App(s) for _ in range(3)]
    watched = people[seed % 2]
    with app(project, s) as js:
        js.add("live", watched.account)
        js("void (globalThis.view = (client) => JSON.stringify([client.unread, client.chats.filter("
           "(c) => c.last).map((c) => [c.address, c.unread, c.last.text, c.last.id])]))")
        story = Story(s, seed, people, purges=False, more=UNREADING)
        for step in range(1, 61):
            story.step()
            if step % 4:
                continue
            expected = [story.oracle.total(watched.jid), story.expected(watched.jid)]
            clients = ["live"] + ["fresh%d" % step] * (step % 20 == 0)
            for client in clients:
                if client != "live":
                    js.add(client, watched.account)
                seen = js(f"await Promise.race([until(() => view({client}) === JSON.stringify(all)),\n"
                          "    new Promise((end) => setTimeout(end, 20000).unref())]);\n"
                          f"view({client})", all=expected)
                assert json.loads(seen) == expected, "\n".join([*story.told, client])


def test_a_second_device_sees_what_the_first_one_sends(js):
    alice, _ = js.pair("direct")
    js.add("tablet", alice)
    assert js("await b.send('Hi'); await until(() => a.unread); await a.send('Hello');\n"
              "await until(() => tablet.chats[0]?.messages.length === 2);\n"
              "[texts(tablet.chats[0]), tablet.got, tablet.unread]") == [["Hi", "Hello"], ["Hi"], 0]


def test_a_group_follows_its_members(js, server):
    alice, bob = js.pair("group")
    room = js("a.address")
    assert {member["jid"]: member["role"] for member in js("a.members")} == {
        alice.jid: "owner", bob.jid: "member"}
    server.ctl("muc-light", "affiliation", room, "--jid", bob.jid, "--affiliation", "none")
    js("until(() => a.members.length === 1 && b.members.length === 0 && bob.chats.length === 0)")
    assert js("failure(() => b.send('Still here?'))")["reason"] == "item-not-found"
    assert js("bob.chats.length") == 0
    js.cut("bob")
    js.mend("bob")
    assert js("[bob.errors, b.messages.map((message) => message.status)]") == [[], ["failed"]]


@both
def test_typing_ends_with_the_message(js, type_):
    alice, _ = js.pair(type_)
    assert js("a.typing(); await until(() => b.typists.length);\n [b.typists, a.typists]") == [
        [alice.jid], []]
    js("await a.send('Hi'); await until(() => b.last && !b.typists.length);\n"
       "a.typing();\n until(() => b.typists.length)")
    js("until(() => !b.typists.length)")           # after her pause


def test_a_contact_is_online_until_her_last_device_is_gone(js, server):
    alice, bob = js.pair("direct")
    assert js("b.online") is False
    server.ctl("roster", "subscription", alice.jid, bob.jid, "both")
    js("until(() => b.online && alice.isOnline(bob.user))")
    js.add("tablet", alice)
    js("await alice.disconnect(); await tablet.chat(bob.user).send('Hi');\n until(() => b.last)")
    assert js("b.online") is True
    js.cut("tablet")
    js("until(() => !b.online)")


def test_a_file_is_uploaded_and_sent(js):
    js.pair("direct")
    file, = js("""const file = await alice.upload(new File(["Grüße"], "a b.txt", { type: "text/plain" }));
               await a.send({ files: [file] }); await until(() => b.last);
               b.last.files""")
    assert (file["name"], file["type"], file["size"]) == ("a b.txt", "text/plain", 7)
    assert js("(await fetch(file.url)).text()", file=file) == "Grüße"
    error = js("failure(() => alice.upload(new Blob([new Uint8Array(200000)]), 'big.bin'))")
    assert error["code"] == "refused" and "big.bin" in error["message"]
    error = js("failure(() => alice.upload(new File([], 'none.txt')))")
    assert error["code"] == "invalid" and "none.txt is empty" in error["message"]


def test_a_chat_that_is_never_loaded_forgets_old_messages_until_it_is(js):
    js.pair("direct")
    for start in (0, 600):
        js(SEND, all=numbers(start, start + 600))
    js("until(() => bob.got.length === 1200 && b.messages.length <= 1000 && a.messages.length <= 1000)")
    assert js("await b.load(2000);\n [texts(b), bob.got, b.unread]") == [numbers(0, 1200)] * 2 + [1200]


# ---- the file of examples ---------------------------------------------------------------------------

def test_the_examples_are_read_and_written_unchanged(js, project):
    js("void (globalThis.form = await import(path), globalThis.ltx = await import('ltx'))",
       path=str(project / "node_modules/meerkat-chat/dist/form.js"))
    for example in EXAMPLES:
        assert js("form.readItem(ltx.parse(e.stanza), e.account, { stamp: Date.parse(e.json?.time ?? 1) })"
                  "?.entry", e=example) == example["json"], example["name"]
        if example["request"]:
            written = ET.fromstring(js("String(form.writeEntry(e.json).attr('xmlns', 'jabber:client'))"))
            assert [ET.tostring(child) for child in written] == [
                ET.tostring(child) for child in ET.fromstring(example["stanza"])[:-1]], example["name"]


@both
def test_the_examples_pass_through_the_server(js, server, connect, type_):
    """An XMPP app sends them; the library gets them live, and again when it catches up."""
    alice, bob = js.pair(type_)
    js.add("tablet", bob)
    js.cut("tablet")
    xmpp, to = connect(alice, server=server), js("a.address")
    examples = [e for e in EXAMPLES if e["json"] and e["json"]["type"] == type_ and e["json"]["from"] and
                not e["json"].get("deleted") and e["json"]["kind"] != "delete"]
    js("void (bob.entries = [], tablet.entries = [])")
    for example in examples:
        stanza = ET.fromstring(example["stanza"])
        stanza.attrib = {"type": stanza.get("type"), "id": stanza.get("id"), "to": to}
        stanza.remove(stanza[-1])
        xmpp.send(ET.tostring(stanza, encoding="unicode"))
    js("globalThis.sent = (client) => client.entries.filter((entry) => /^[dgx]-/.test(entry.client_id));\n"
       "until(() => sent(bob).length === count)", count=len(examples))
    js.mend("tablet")
    differing = dict.fromkeys(("cursor", "time", "chat", "from", *["id"] * (type_ == "group")))
    for client in ("bob", "tablet"):
        assert [entry | differing for entry in js(f"sent({client})")] == [
            e["json"] | differing for e in examples]


@both
def test_the_library_and_the_rest_api_share_their_chats(js, server, type_):
    """Alice's backend makes the examples' requests. Bob's library gets what the API has as his history."""
    alice, bob = js.pair(type_)
    js("""globalThis.api = async (token, path, { method, body } = {}) => {
           const authorization = `Basic ${btoa(`${path.split("/")[0]}:${token}`)}`;
           const headers = { authorization, "content-type": "application/json" };
           const response = await fetch(base + path, { method, headers, body: JSON.stringify(body) });
           if (!response.ok) throw new Error(await response.text());
           return response.status === 204 ? null : response.json();
       };
       void (bob.entries = [])""", base=f"http://127.0.0.1:{server.ws_port}/api/v1/accounts/")
    examples = [e for e in EXAMPLES if e["request"] and e["json"]["type"] == type_]
    requests = [json.dumps(e["request"]) for e in examples]
    for example in examples:
        got = js("await api(token, `${alice.user}/chats/${a.address}${request.path}`, request);\n"
                 "const find = () => bob.entries.find((e) => e.client_id === request.body.client_id);\n"
                 "await until(find);\n find()", token=token(alice.jid), request=json.loads(requests.pop(0)))
        requests = [re.sub(r"\b%s\b" % example["json"]["id"], got["id"], request) for request in requests]
        newest, = js("(await api(token, `${bob.user}/chats/${b.address}/messages?limit=1`)).items",
                     token=token(bob.jid))
        assert got | {"time": None} == newest | {"time": None}, example["name"]
    first, second, *_ = js("b.messages")
    assert (first["text"], first["edited"], second["deleted"]) == ("Is the red bike for sale?", True, True)


# ---- breaks -----------------------------------------------------------------------------------------

@both
def test_both_sides_write_during_a_break(js, type_):
    _, bob = js.pair(type_)
    js("globalThis.first = await a.send('first'); globalThis.gone = await a.send('gone');\n"
       "until(() => b.messages.length === 2)")
    js.add("tablet", bob)                          # It takes the messages, so that none waits for bob.
    js.cut("bob")
    js("void (globalThis.queued = Promise.all([b.send('mine'), b.send('mine too')]))")
    js(SEND, all=numbers(0, 120))
    js("await a.edit(first, 'First'); await a.edit(gone, 'Gone');\n a.delete(gone)")
    js.mend("bob")
    js("await queued;\n until(() => a.last.text === 'mine too')")
    assert js("[texts(a), texts(b)]") == [["First", None, *numbers(0, 120), "mine", "mine too"]] * 2
    assert js("[bob.got, a.unread, b.unread]") == [["first", "gone", *numbers(0, 120)], 2, 0]


@both
def test_a_chat_that_began_during_a_break_is_found(js, type_):
    alice, bob = js.add("alice"), js.add("bob")
    js.add("tablet", bob)
    js.cut("bob")
    to = js.group("alice", "tablet") if type_ == "group" else bob.jid
    js("await alice.chat(to).send('Hi');\n until(() => tablet.got.length)", to=to)
    js.mend("bob")
    assert js("[bob.got, bob.chats.map((chat) => chat.address), bob.unread]") == [
        ["Hi"], [to if type_ == "group" else alice.jid], js("tablet.unread")]


@both
@pytest.mark.parametrize("lost", ["requests", "answers"])
def test_a_send_without_an_answer_makes_one_message(js, type_, lost):
    _, bob = js.pair(type_)
    setattr(js.networks["alice"], "swallows_" + lost, True)
    js("void (globalThis.sent = Promise.all([a.send('one'), a.send('two')]))")
    if lost == "answers":
        js("until(() => bob.got.length)")
    js.cut("alice")
    js.mend("alice")
    js("await sent; await a.send('three');\n until(() => bob.got.includes('three'))")
    assert js("[texts(a), texts(b), bob.got]") == [["one", "two", "three"]] * 3
    js.add("tablet", bob)
    assert js("tablet.unread") == 3                # The server would count a repeat.


def test_a_connection_that_has_fallen_silent_is_replaced(js):
    js.add("bob")
    js.add("alice", connect=False, timeout=3000)
    js("for (;;) try { await alice.connect(); break; } catch (e) { if (e.code !== 'timeout') throw e; }\n 0")
    js.networks["alice"].swallows_requests = js.networks["alice"].swallows_answers = True
    js("globalThis.sent = alice.chat(bob.user).send('Hi');\n until(() => alice.error?.code === 'timeout')")
    js.mend("alice")
    assert js("await sent; await until(() => bob.got.length);\n bob.got") == ["Hi"]


def test_a_silently_blocked_message_holds_up_no_later_one(project, make_server, judge):  # noqa: F811
    s = make_server(javascript.SETTINGS, start=False)
    javascript.add_web(s)
    s.config["host_types"]["people"]["plugins"]["filter"] = {"url": judge.url}
    with app(project, s.start()) as js:
        js.pair("group")
        js("a.send('spam').catch(() => {}); await a.send('next');\n until(() => bob.got.length)")
        assert js("[bob.got, a.messages.find((m) => m.text === 'spam').status]") == [["next"], "sending"]


def test_history_that_is_asked_for_during_a_break_comes_after_it(js):
    _, bob = js.pair("direct")
    js("await a.send('Hi');\n until(() => b.last)")
    js.add("tablet", bob)
    js.networks["tablet"].swallows_answers = True
    js("void (globalThis.loaded = tablet.chats[0].load())")
    js.cut("tablet")
    js.mend("tablet")
    assert js("await loaded;\n texts(tablet.chats[0])") == ["Hi"]


def test_catching_up_goes_on_after_a_purge(js, server):
    _, bob = js.pair("direct")
    js.add("tablet", bob)
    for text in ("one", "two"):
        js.cut("bob")
        server.ctl("mam", "purge", bob.jid, "0")
        js("await a.send(text);\n until(() => tablet.got.includes(text))", text=text)
        js.mend("bob")
    assert js("[bob.got, bob.errors]") == [["one", "two"], []]


def write_through(js, fault):
    """Alice writes to Bob, directly and in a group, from before the fault until after her return."""
    js("""globalThis.d = alice.chat(bob.user);
       globalThis.count = 0;
       const write = async () => {
           for (let after = 0; after < 5; after += alice.connections > 1, count++)
               await Promise.all([a.send(`${count}`), d.send(`${count}`)]);
       };
       void (globalThis.sent = write())""")
    js("until(() => b.messages.length > 3)")
    fault()
    count = js("await sent; await until(() => bob.got.length >= 2 * count);\n count")
    assert js("[a, d, ...bob.chats].map(texts)") == [numbers(0, count)] * 4
    assert js("[bob.got.length, alice.errors, bob.errors]") == [2 * count, [], []]


@pytest.mark.parametrize("hard", [False, True], ids=["stop", "kill"])
def test_a_restart_loses_and_repeats_nothing(js, server, hard):
    js.pair("group")
    write_through(js, lambda: server.restart(hard))


@pytest.mark.parametrize("home_of", ["alice.user", "bob.user", "a.address"])
def test_a_lost_node_loses_and_repeats_nothing(project, home_of):
    def lose():
        js.networks["alice"].target = "127.0.0.1", other.ws_port
        lost.kill()

    with contextlib.closing(Nodes(3, javascript.SETTINGS)) as nodes:
        for node in nodes.servers:
            javascript.add_web(node)
        nodes.start().agree()
        with app(project, nodes[0]) as js:
            js.pair("group")
            name = where(nodes[0], js(home_of))
            lost, other, _ = sorted(nodes.servers, key=lambda node: node.name != name)
            for user, node in ("alice", lost), ("bob", other):
                js.networks[user].target = "127.0.0.1", node.ws_port
                js.cut(user)
                js.mend(user)
            js("alice.connections = 1")
            write_through(js, lose)


# ---- tokens and errors ------------------------------------------------------------------------------

def test_an_expired_token_and_a_failing_backend_only_delay_the_connection(js):
    alice, _ = js.pair("direct")
    js("""alice.tokens = [old, new Error("down")];
       globalThis.causes = new Set(); alice.on("change", () => causes.add(alice.error?.code));
       void (globalThis.sent = until(() => alice.error).then(() => a.send("Hi")))""",
       old=token(alice.user, lifetime=-3600))
    js.networks["alice"].cut()
    assert js("await sent;\n [[...causes].filter(Boolean), alice.errors, alice.error]") == [
        ["unreachable", "unauthorized", "token"], [], None]


def test_an_error_page_is_not_taken_for_a_token(js):
    js.pair("direct")
    js("void alice.tokens.push('<h1>502</h1>', 'Bad Gateway', '{\"error\":503}')")
    js.networks["alice"].cut()
    js("await until(() => alice.connections === 5 && alice.status === 'online');\n a.send('still there')")


def test_a_suspended_user_stays_offline_and_is_told(js, server):
    alice, _ = js.pair("direct")
    js.cut("alice")
    server.ctl("account", "suspend", alice.jid)
    js("void (globalThis.sent = failure(() => a.send('Hi')))")
    js.networks["alice"].up()
    assert js("sent")["code"] == "unauthorized"
    assert js("[alice.status, alice.errors.length, a.last.status]") == ["offline", 1, "failed"]
    assert "was refused" in js("failure(() => a.load())")["message"]


def test_the_first_connection_fails_with_its_cause_and_can_be_repeated(js):
    alice = js.add("alice", connect=False)
    assert js("failure(() => alice.chat(alice.user).send('Hi'))")["message"] == "Call connect() first."
    js("alice.tokens = [wrong, wrong]", wrong=token(alice.user, secret="another secret"))
    assert js("failure(() => alice.connect())")["code"] == "unauthorized"
    js("alice.tokens = [{ token: 'x' }]")
    assert js("failure(() => alice.connect())")["code"] == "token"
    js.networks["alice"].down()
    error = js("failure(() => alice.connect({ retry: false }))")
    assert error["code"] == "unreachable" and js.networks["alice"].url in error["message"]
    js.networks["alice"].up()
    assert js("const early = failure(() => alice.connect()); await alice.disconnect();\n"
              "early")["code"] == "offline"
    assert js("await Promise.all([alice.connect(), alice.connect()]);\n alice.status") == "online"


def test_the_first_connection_outlasts_a_server_and_a_backend_that_are_away(js):
    js.add("alice", connect=False)
    js.add("bob")
    js.networks["alice"].down()
    js("""globalThis.connected = alice.connect();
       globalThis.sent = alice.chat(bob.user).send("Hi");
       await until(() => alice.error?.code === "unreachable");
       alice.tokens.push(new Error("down"));
       until(() => alice.error.code === "token")""")
    js.networks["alice"].up()
    got, errors = js("await connected; await sent; await until(() => bob.got.length);\n"
                     "[bob.got, alice.errors]")
    assert got == ["Hi"] and len(errors) == 1 and js.networks["alice"].url in errors[0]


def test_a_domain_that_the_server_does_not_have_is_not_tried_again(js):
    js.add("alice", connect=False, user="alice@unknown.test")
    assert js("failure(() => alice.connect())")["reason"] == "host-unknown"


def test_a_server_that_lacks_something_is_named(project, make_server):
    s = make_server(javascript.SETTINGS, start=False)
    javascript.add_web(s)
    del s.config["host_types"]["people"]["plugins"]["inbox"]
    without_tls = s.add_http()
    with app(project, s.start()) as js:
        js.add("alice", connect=False)
        assert js("failure(() => alice.connect())")["message"] == "The server needs the plugin inbox."
        js.networks["alice"].target = "127.0.0.1", without_tls
        assert "Use wss://" in js("failure(() => alice.connect())")["message"]


def test_a_name_may_have_any_letters(js, server):
    zoe = js.add("zoe", server.account("zoë-зоя"))
    js.add("bob")
    assert js("await bob.chat(zoe.user.toUpperCase()).send('Hi'); await until(() => zoe.got.length);\n"
              "bob.chats.map((chat) => chat.address)") == [zoe.jid]


def test_wrong_arguments_are_refused_before_anything_is_sent(js):
    js.pair("direct")
    js("await b.send('his');\n until(() => a.last)")
    for call, words in {
            "a.send('')": "needs text", "a.send({ text: 'x', replyTo: '1' })": '"replyTo"',
            "a.send('a\\0b')": "U+0000", "a.send('\\ud83d')": "U+D83D", "a.send({ text: 5 })": "a string",
            "a.send({ data: [1] })": "an object", "a.send({ data: { n: 1n } })": "JSON",
            "a.send()": "an object",
            "a.send({ files: [new File([], 'a')] })": "upload()", "a.react(a.last, '👍')": "array",
            "a.edit(a.last, 'mine')": "author", "a.delete(a.last)": "author", "a.delete('x')": "no message",
            "alice.chat('bob')": "not an address", "alice.on('messages', () => {})": "no event",
            "alice.upload('a.txt')": "File", "new ChatClient({ user: alice.user, token: 'x' })": "function",
            "new ChatClient({ user: alice.user, token() {}, url: 'https://x' })": "wss://"}.items():
        error = js(f"failure(() => {call})")
        assert error["code"] == "invalid" and words in error["message"], call
    assert js("[texts(a), alice.connections]") == [["his"], 1]


@both
def test_a_message_that_is_too_long_fails_alone(js, type_):
    js.pair(type_)
    error = js("""const all = [a.send("one"), failure(() => a.send("x".repeat(300000))), a.send("two")];
               const [, error] = await Promise.all(all); await until(() => bob.got.includes("two"));
               error""")
    assert error["code"] == "refused" and "more than the server allows" in error["message"]
    assert js("await a.delete(a.messages.find((message) => message.error));\n [texts(a), bob.got]") == [
        ["one", "two"]] * 2


def test_a_refused_message_can_be_sent_again_with_its_id(js, server, connect):
    alice, bob = js.pair("direct")
    xmpp = connect(bob, server=server)
    xmpp.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % alice.jid)
    # The refusal can come before or after the server's acknowledgement.
    js("globalThis.draft = { text: 'Hi', client_id: 'mine' }; await a.send(draft).catch(() => {});\n"
       "until(() => a.last.status === 'failed')")
    assert js("a.last.error.code") == "refused"
    xmpp.iq("set", "<unblock xmlns='urn:xmpp:blocking'/>")
    js("await Promise.all([a.send(draft), a.send(draft)]); await a.send(draft); await a.send('Bye');\n"
       "until(() => bob.got.includes('Bye'))")
    assert js("[a.messages.map((message) => message.status), bob.got]") == [["sent"] * 2, ["Hi", "Bye"]]


@pytest.mark.parametrize("loads", [True, False])
def test_a_refused_message_stays_failed_in_a_new_client_until_it_is_sent_again(js, server, loads):
    alice, bob = js.pair("direct")
    server.ctl("chat", "block", bob.jid, alice.jid)
    js("globalThis.draft = { text: 'Hi', client_id: 'mine' }; await a.send(draft).catch(() => {});\n"
       "globalThis.states = async (client) => { const chat = client.chat(bob.user); await chat.load();\n"
       "  return chat.messages.map((message) => [message.text, message.status, message.error?.reason]); };\n"
       "await until(() => a.last.status === 'failed');\n alice.disconnect()")
    server.ctl("chat", "unblock", bob.jid, alice.jid)
    js.add("reloaded", alice)
    if loads:
        assert js("states(reloaded)") == [["Hi", "failed", "service-unavailable"]]
    assert js("(await reloaded.chat(bob.user).send(draft)).status") == "sent"
    js("await reloaded.chat(bob.user).send('Bye');\n until(() => bob.got.includes('Bye'))")
    assert js("bob.got") == ["Hi", "Bye"]
    js.add("later", alice)
    for client in ("reloaded", "later"):
        assert js(f"states({client})") == [["Hi", "sent", None], ["Bye", "sent", None]]


@both
def test_a_new_client_finds_a_client_id_in_the_history_before_it_sends(js, server, type_):
    alice, bob = js.pair(type_)
    first = js("a.send({ text: 'Hi', client_id: 'saved' })")
    for start in (0, 40):                          # More than a page.
        js(SEND, all=numbers(start, start + 40))
    js.add("reloaded", alice)
    again = js("""const chat = reloaded.chat(a.address);
               const [again] = await Promise.all([chat.send({ text: "Other", client_id: "saved" }),
                   chat.send({ text: "New", client_id: "new" }), chat.send("Bye")]);
               await until(() => bob.got.includes("Bye"));
               again""")
    assert (again["id"], again["text"], again["status"]) == (first["id"], "Hi", "sent")
    history = server.ctl_json("chat", "history", bob.jid, js("b.address"))
    assert [m["text"] for m in reversed(history) if m["kind"] == "message"] == [
        "Hi", *numbers(0, 80), "New", "Bye"]


def test_messages_without_an_id_have_the_same_ids_as_in_the_rest_api(js, server, connect):
    alice, bob = js.pair("direct")
    xmpp = connect(alice, server=server)
    xmpp.send(f"<message type='chat' to='{bob.jid}'><body>Hi</body></message>" * 2)
    live = js("await until(() => b.messages.length === 2);\n b.messages")
    history = server.ctl_json("chat", "history", bob.jid, alice.jid, "--order", "oldest")
    assert [(m["id"], m["client_id"]) for m in history] == [(m["id"], m["client_id"]) for m in live]


def test_nobody_changes_or_forges_the_messages_of_another(js, server, connect):
    alice, bob = js.pair("group")
    carol = js.add("carol")
    room = js("a.address")
    server.ctl("muc-light", "affiliation", room, "--jid", carol.jid, "--affiliation", "member")
    sent = js("await alice.chat(bob.user).send('direct');\n a.send('mine')")
    xmpp = connect(carol, server=server)
    forged = f"<forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client' type='chat' id='f' " \
             f"from='{alice.jid}' to='{bob.jid}'><body>forged</body></message></forwarded>"
    xmpp.send(f"<message to='{bob.jid}' type='chat'><received xmlns='urn:xmpp:carbons:2'>{forged}</received>"
              f"</message><message to='{bob.jid}' type='chat' id='end'><body>end</body></message>")
    for k, child in enumerate((
            f"<body>hers</body><replace xmlns='urn:xmpp:message-correct:0' id='{sent['client_id']}'/>",
            f"<retract xmlns='urn:xmpp:message-retract:1' id='{sent['id']}'/>", "<body>last</body>")):
        xmpp.send(f"<message to='{room}' type='groupchat' id='{k}'>{child}</message>")
    js("until(() => bob.got.includes('last') && bob.got.includes('end'))")
    assert js("[texts(b), texts(bob.chat(alice.user))]") == [["mine", "last"], ["direct"]]


# ---- the package ------------------------------------------------------------------------------------

def test_the_types_work_in_an_app_that_has_only_the_package(project):
    (project / "app.ts").write_text("""import { ChatClient, ChatError, type Message } from "meerkat-chat";
        const client = new ChatClient({ user: "alice@example.org", token: async () => "x" });
        client.on("message", (message, chat) => chat.react(message, ["👍"]));
        const sent: Message = await client.chat("bob@example.org").send({ text: "Hi" });
        console.log(sent.status, client.error instanceof ChatError);
        // @ts-expect-error
        client.chat("bob@example.org").send({ replyTo: "1" });""")
    with javascript.workshop() as tools:
        subprocess.run([tools / "node_modules/.bin/tsc", "--noEmit", "--strict",
                        "--module", "nodenext", "app.ts"], cwd=project, check=True)

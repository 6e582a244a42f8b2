"""The library meerkat-chat: a user's list, read positions, blocks, devices and profile."""
# flake8: noqa: F811

import shutil

import pytest

import mk
from support import javascript
from support.library import SEND, app, both, js, numbers, project, server  # noqa: F401

pytestmark = [pytest.mark.outside("starts Node"),
              pytest.mark.skipif(not shutil.which("npm"), reason="not installed: npm")]

PIXEL = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="


def listed(js, name):
    return js.server.ctl_json("chat", "list", js.accounts[name].jid)


@both
def test_muting_and_archiving_reach_her_other_devices(js, type_):
    _, bob = js.pair(type_)
    js("await a.send('Hi');\n until(() => b.unread)")
    js.add("tablet", bob)
    js("await b.mute(3600);\n b.archive()")
    row, = listed(js, "bob")
    assert row["archived"] and row["muted_until"]
    assert js("[b.mutedUntil, b.archived, b.unread]") == [row["muted_until"], True, 1]
    js("globalThis.c = tablet.chats[0];\n until(() => c.archived && c.mutedUntil === b.mutedUntil)")
    js.add("phone", bob)
    assert js("[phone.chats[0].mutedUntil, phone.chats[0].archived]") == [row["muted_until"], True]
    js("await a.send('Again');\n until(() => !b.archived && !c.archived && b.unread === 2)")
    assert js("await b.mute();\n new Date(b.mutedUntil).getFullYear() - new Date().getFullYear()") >= 99
    js("await c.mute(0);\n until(() => b.mutedUntil === null)")
    assert "needs a message" in js("failure(() => bob.chat('nobody@example.org').mute())")["message"]


@both
def test_a_deletion_reads_only_its_chat_again(js, type_):
    _, bob = js.pair(type_)
    js.add("carol")
    js.add("dave")
    js("""globalThis.say = async (chat, text) => {
           const sent = await chat.send(text);
           await until(() => bob.got.includes(text));
           for (const now = Date.now(); Date.now() < now + 2;);
           return sent;
       };
       [globalThis.c, globalThis.d] = [carol.chat(bob.user), dave.chat(bob.user)];
       await say(a, "a1"); await say(c, "c1");
       void (globalThis.all = [await say(a, "a2")])""")
    js("bob.disconnect()")
    js.add("bob", bob)
    js("await say(d, 'd1'); all.push(await say(a, 'a3')); await say(d, 'd2');\n all.push(await say(a, 'a4'))")
    js.networks["bob"].answers.clear()
    for expected in ([["d2", 2], ["a3", 3], ["c1", 1]], [["d2", 2], ["a2", 2], ["c1", 1]],
                     [["d2", 2], ["c1", 1], ["a1", 1]]):
        js("await a.delete(all.pop());\n until(() => JSON.stringify(expected) === "
           "JSON.stringify(bob.chats.map((chat) => [chat.last?.text, chat.unread])))", expected=expected)
        assert [[row["last"]["text"], row["unread"]] for row in listed(js, "bob")] == expected
    answers = bytes(js.networks["bob"].answers)
    assert b"inbox:0#conversation" in answers and b"<unread-messages" not in answers


@both
def test_each_person_has_a_read_position(js, type_):
    alice, bob = js.pair(type_)
    js(SEND, all=numbers(0, 3))
    ids = js("await until(() => b.unread === 3);\n a.messages.map((message) => message.id)")
    js("await b.markRead(b.messages[1]); await b.markRead(b.messages[0].id);\n"
       "until(() => b.unread === 1 && a.messages[1].read_by.length)")
    assert js("[a.readPositions[bob.user], a.messages[2].read_by]") == [ids[1], []]
    assert listed(js, "bob")[0]["unread"] == 1
    js(SEND, all=numbers(3, 120))
    js.add("tablet", alice)
    assert js("const [chat] = tablet.chats; await chat.load();\n"
              "[chat.readPositions[bob.user], chat.hasOlder]") == [ids[1], True]
    js("await until(() => b.last.text === '119'); await b.markRead();\n"
       "until(() => tablet.chats[0].readPositions[bob.user] === a.last.id)")


def test_a_block_holds_on_all_her_devices_until_it_ends(js):
    alice, bob = js.pair("direct")
    js.add("tablet", bob)
    assert js("await bob.block(alice.user.toUpperCase());\n bob.blocked") == [alice.jid]
    js("await until(() => tablet.blocked.length); await a.send('one').catch(() => {});\n"
       "until(() => a.last.status === 'failed')")
    js.add("phone", bob)
    assert js("phone.blocked") == [alice.jid]
    js.server.ctl("chat", "unblock", bob.jid, alice.jid)
    js("await until(() => !bob.blocked.length); await bob.block(alice.user);\n bob.unblock(alice.user)")
    assert js("await a.send('two'); await until(() => bob.got.length);\n [bob.got, bob.blocked]") == [
        ["two"], []]


@both
@pytest.mark.parametrize("client", ["bob", "tablet"], ids=["live", "listed"])
def test_a_report_names_its_message_and_blocks_nobody(js, server, type_, client):
    alice, bob = js.pair(type_)
    js("await a.send('harmless'); await a.send('insult');\n until(() => b.unread === 2)")
    if client == "tablet":
        js("bob.disconnect()")
    js.add("tablet", bob)
    js(f"const [chat] = {client}.chats;\n chat.report(chat.last, {{ reason: 'abuse', text: '<why>' }})")
    row, = [row for row in server.ctl_json("blocking", "reports", server.domain)
            if row["reporter"] == bob.jid]
    assert (row["about"], row["reason"], row["text"], row["message"]["text"]) == (
        alice.jid, "urn:xmpp:reporting:abuse", "<why>", "insult")
    assert server.ctl_json("chat", "blocks", bob.jid) == []


def test_a_push_token_goes_to_its_last_user_unless_it_is_shared(js, server):
    accounts = [js.add(name) for name in ("alice", "bob", "carol")]

    def registered():
        return [any(row["node"] == "phone" for row in server.ctl_json("push", "list", account.jid))
                for account in accounts]

    js("await alice.enablePush(device);\n bob.enablePush({ ...device, shared: true })",
       device={"service": "push.client.example", "node": "phone", "options": {"device_id": accounts[0].user}})
    assert registered() == [True, True, False]
    js("carol.enablePush(device)")
    assert registered() == [False, False, True]
    js("carol.disablePush(device)")
    assert registered() == [False, False, False]
    # An uncompressed point of P-256.
    assert js("Buffer.from(await alice.webPushKey(), 'base64url').length") == 65


def test_chats_and_members_carry_names_and_pictures(js):
    alice, bob = js.pair("group")
    picture = "https://example.org/a.png?a=1&b=2"
    js("await alice.setProfile({ name: 'Alice <A>', picture, data: { plan: 'pro' } });\n"
       "alice.chat(bob.user).send('Hi')", picture=picture)
    js.add("tablet", bob)
    assert js("const [chat, group] = tablet.chats;\n"
              "[chat.name, chat.picture, group.members.find(({ role }) => role === 'owner')]") == [
        "Alice <A>", picture, {"jid": alice.jid, "role": "owner", "name": "Alice <A>", "picture": picture}]
    assert js("Promise.all([bob.loadProfile(alice.user), alice.loadProfile()])") == [
        {"name": "Alice <A>", "picture": picture, "data": data} for data in (None, {"plan": "pro"})]
    js.add("carol")
    js("until(() => carol.profile(alice.user).name === 'Alice <A>')")
    assert js("bob.loadProfile('nobody@' + domain)", domain=js.server.domain) == dict.fromkeys(
        ("name", "picture", "data"))


def test_a_change_keeps_the_other_fields_of_the_vcard(js, server, connect):
    xmpp = connect(js.add("alice"), server=server)
    xmpp.iq("set", "<vCard xmlns='vcard-temp'><FN>Old</FN><TEL><NUMBER>17</NUMBER></TEL><PHOTO><TYPE>text/html"
                   f"</TYPE><BINVAL>{PIXEL[:40]}\n{PIXEL[40:]}</BINVAL></PHOTO></vCard>")
    js("Promise.all([alice.setProfile({ name: 'New' }), alice.setProfile({ data: { n: 1 } })])")
    assert js("alice.profile()") == {"name": "New", "picture": "data:image/png;base64," + PIXEL}
    js("Promise.all([alice.setProfile({ name: 'Newer' }), alice.setProfile({ picture: null, data: null })])")
    assert js("alice.loadProfile()") == {"name": "Newer", "picture": None, "data": None}
    card, = xmpp.iq("get", "<vCard xmlns='vcard-temp'/>")
    assert [(mk.name(field), "".join(field.itertext())) for field in card] == [("FN", "Newer"), ("TEL", "17")]
    xmpp.iq("set", "<vCard xmlns='vcard-temp'><PHOTO><EXTVAL>javascript:alert(1)</EXTVAL></PHOTO></vCard>")
    assert js("(await alice.loadProfile()).picture") is None


def test_a_picture_is_uploaded_for_the_profile(js):
    js.add("alice")
    assert js("await alice.setProfile({ picture: new Blob(['mine'], { type: 'image/png' }) });\n"
              "(await fetch(alice.profile().picture)).text()") == "mine"


def test_a_site_keeps_names_and_groups_to_its_backend(project, make_server):
    s = make_server(javascript.SETTINGS, start=False)
    javascript.add_web(s)
    s.config["host_types"]["people"]["plugins"].update(
        {"vcard": {"name_change": False}, "muc-light": {"self_service": False}})
    with app(project, s.start()) as js:
        alice, _ = js.pair("group")
        js.add("carol")
        s.ctl("account", "put", alice.jid, "--name", "Alice", "--data", '{"plan": "pro"}')
        for call in "alice.setProfile({ name: 'Doctor' })", "alice.createGroup()", "a.add(carol.user)":
            error = js(f"failure(() => {call})")
            assert error["reason"] == "not-allowed" and "backend" in error["message"], call
        assert js("await alice.setProfile({ name: 'Alice', picture: url });\n alice.loadProfile()",
                  url="https://example.org/a") == {
            "name": "Alice", "picture": "https://example.org/a", "data": {"plan": "pro"}}


def test_wrong_arguments_are_refused_before_anything_is_sent(js):
    js.pair("direct")
    js("await a.send('mine');\n 0")
    for call, words in {
            "a.mute('1h')": "seconds", "a.mute(-1)": "seconds", "a.archive(1)": "true or false",
            "a.add(bob.user)": "no group", "a.leave()": "no group", "a.setRole(bob.user, 'none')": "role",
            "a.update({})": "name or data", "a.search(' ')": "words", "alice.search('a', 'b')": "count",
            "a.jumpTo('x')": "result", "a.markRead('x')": "no message", "a.report(a.last)": "her own",
            "a.report(a.last, { reason: 'x' })": "spam", "alice.block('bob')": "not an address",
            "alice.createGroup({ members: 'x' })": "array", "alice.createGroup({ name: '\\0' })": "U+0000",
            "alice.setProfile({ picture: 'data:,' })": "https", "alice.setProfile({ nick: 'x' })": '"nick"',
            "alice.enablePush({})": "node", "alice.enablePush({ node: 'n', options: { a: 1 } })": "string",
            "new ChatClient({ user: alice.user, token() {}, storage: {} })": "localStorage"}.items():
        error = js(f"failure(() => {call})")
        assert error["code"] == "invalid" and words in error["message"], call
    assert js("alice.connections") == 1

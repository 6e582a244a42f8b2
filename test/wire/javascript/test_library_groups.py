"""The library meerkat-chat: groups that users manage, and searches."""
# flake8: noqa: F811

import shutil

import pytest

from mk.backends import until
from support import javascript
from support.library import SEND, app, both, js, numbers, project, server  # noqa: F401

pytestmark = [pytest.mark.outside("starts Node"),
              pytest.mark.skipif(not shutil.which("npm"), reason="not installed: npm")]

ROLES = "Object.fromEntries(%s.members.map(({ jid, role }) => [jid, role]))"


def test_a_user_creates_a_group_and_manages_its_members(js):
    alice, bob, carol = (js.add(name) for name in ("alice", "bob", "carol"))
    assert js("""globalThis.a = await alice.createGroup({ name: "<Bikes>", members: [bob.user, alice.user] });
              [a.name, a.type, alice.chats[0] === a]""") == ["<Bikes>", "group", True]
    assert js(ROLES % "a") == {alice.jid: "owner", bob.jid: "member"}
    js("await until(() => bob.chats[0]?.name === '<Bikes>');\n void (globalThis.b = bob.chats[0])")
    for call in "b.add(carol.user)", "b.remove(alice.user)", "b.update({ name: 'His' })":
        error = js(f"failure(() => {call})")
        assert error["reason"] == "not-allowed" and "owner" in error["message"]
    js("await a.add(carol.user); await a.add(carol.user); await a.add(alice.user);\n a.remove(bob.user)")
    assert js(ROLES % "a") == {alice.jid: "owner", carol.jid: "member"}
    js("await a.update({ name: 'Cars' }); await a.setRole(carol.user, 'owner'); await a.leave();\n a.leave()")
    assert js("[alice.chats.length, a.members]") == [0, []]
    js("until(() => !bob.chats.length && carol.chats[0]?.members.length === 1)")
    assert js(f"[carol.chats[0].name, {ROLES % 'carol.chats[0]'}]") == ["Cars", {carol.jid: "owner"}]
    assert js("failure(() => a.add(bob.user))")["reason"] == "item-not-found"
    assert js("[alice, bob, carol].flatMap((client) => client.errors)") == []


def test_a_group_has_data(js):
    js.add("alice")
    js.add("bob")
    assert js("globalThis.a = await alice.createGroup({ data, members: [bob.user] });\n a.data",
              data={"order": "<17>"}) == {"order": "<17>"}
    js("until(() => bob.chats[0]?.data?.order === '<17>')")
    js("await a.update({ data: { order: 18 } }); await a.update({ name: 'Cars' });\n"
       "until(() => bob.chats[0].data.order === 18 && bob.chats[0].name === 'Cars')")
    assert js("failure(() => a.update({ data: { long: 'x'.repeat(5000) } }))")["reason"] == "bad-request"
    js("await a.update({ data: null });\n until(() => bob.chats[0].data === null)")


def test_somebody_who_is_left_out_is_not_taken_for_added(js):
    js.add("alice")
    js.add("bob")
    js("await bob.block(alice.user);\n void (globalThis.a = await alice.createGroup({ members: [bob.user] }))")
    assert "was not added" in js("failure(() => a.add(bob.user))")["message"]
    assert js("a.members.length") == 1


def test_a_creation_whose_answer_is_lost_makes_one_group(js):
    js.add("alice")
    js.add("bob")
    js.networks["alice"].swallows_answers = True
    js("globalThis.made = alice.createGroup({ members: [bob.user] });\n until(() => bob.chats.length)")
    js.cut("alice")
    js.mend("alice")
    assert js("[(await made).address === bob.chats[0].address, alice.chats.length]") == [True, 1]


def test_an_owner_deletes_the_message_of_another(js):
    js.pair("group")
    js("await a.send('stays'); await b.send('spam');\n until(() => a.messages.length === 2)")
    assert js("failure(() => b.delete(b.messages[0]))")["code"] == "invalid"
    assert js("await a.delete(a.last);\n texts(a)") == ["stays", None]
    js("await until(() => b.messages[1].deleted && a.unread === 0);\n a.delete(a.messages[1])")


def test_members_see_who_is_online_where_the_site_allows_it(project, make_server):
    s = make_server(javascript.SETTINGS, start=False)
    javascript.add_web(s)
    s.config["host_types"]["people"]["plugins"]["chat"] = {"online_members": True}
    with app(project, s.start()) as js:
        js.add("carol")
        js.pair("group")
        js("until(() => alice.isOnline(bob.user) && bob.isOnline(alice.user))")
        js.cut("bob")
        js("until(() => !alice.isOnline(bob.user))")
        js.mend("bob")
        js("until(() => alice.isOnline(bob.user) && bob.isOnline(alice.user))")
        assert js("[alice.isOnline(carol.user), carol.isOnline(alice.user)]") == [False, False]
        js("await b.leave();\n until(() => !alice.isOnline(bob.user) && !bob.isOnline(alice.user))")


def found(js, words, *expected, where="bob"):
    """The server's index is written a moment after the message."""
    seen = []

    def agrees():
        seen[:] = js(f"(globalThis.found = await {where}.search(words)).results.map((r) => r.text)",
                     words=words)
        return seen == list(expected)
    until(agrees)


@both
def test_a_search_finds_what_the_chat_says_now_and_jumps_there(js, type_):
    _, bob = js.pair(type_)
    js("""globalThis.first = await a.send("price ten");
       const [gone, edited] = [await a.send("price gone"), await a.send("price edited")];
       await a.send("price list"); await a.send({ data: { price: 1 } });
       await a.edit(edited, "price again"); await a.delete(gone);
       a.delete(edited)""")
    js(SEND, all=numbers(0, 300))
    js("await a.edit(first, 'price eleven');\n a.edit(first, 'price twelve')")
    js.add("tablet", bob)
    for words in "ten", "eleven", "gone", "again", "deleted", "cannot", "?!":
        found(js, words, where="tablet")
    found(js, "pric", "price twelve", "price list", where="tablet")
    assert js("""const [result] = found.results, chat = tablet.chat(result.chat);
              const message = await chat.jumpTo(result);
              [message.id === first.id, message.text, chat.messages.includes(message), texts(chat).slice(5)]
              """) == [True, "price twelve", True, numbers(0, 300)]
    assert js("[found.results[0].time, found.results[0].edited]") == [
        js("tablet.chats[0].messages[0].time"), True]
    # At once, whatever the index has.
    assert js("await a.delete(first);\n (await a.search('twelve')).results") == []
    assert js("const [chat] = tablet.chats; await until(() => chat.messages[0].deleted);\n"
              "chat.jumpTo(found.results[0])") is None


def test_the_results_of_all_her_chats_come_in_pages_newest_first(js):
    js.pair("group")
    js.add("carol")
    js("""globalThis.chats = [a, alice.chat(bob.user), carol.chat(bob.user)];
       await alice.chat(carol.user).send("word of others");
       for (let n = 0; n < 120; n++) {
           await chats[n % 3].send(`word ${n}`);
           await until(() => bob.got.length > n);
           for (const now = Date.now(); Date.now() < now + 2;);
       }
       0""")
    texts = ["word %d" % n for n in reversed(range(120))]
    found(js, "word", *texts[:30])
    assert js("await Promise.all([found.loadMore(40), found.loadMore(100)]);\n"
              "[found.results.map((r) => r.text), found.hasMore]") == [texts, False]
    found(js, "word", *texts[::3][:30], where="bob.chat(carol.user)")
    js("b.leave()")
    found(js, "word", *[text for text in texts if int(text[5:]) % 3][:30])


def test_a_server_without_search_or_the_rest_api_is_named(project, make_server):
    s = make_server(javascript.SETTINGS, start=False)
    javascript.add_web(s)
    s.config["host_types"]["people"]["plugins"]["mam"]["search"] = False
    with app(project, s.start()) as js:
        js.pair("group")
        error = js("failure(() => alice.search('word'))")
        assert error["code"] == "unsupported" and "search: yes" in error["message"]
        error = js("await b.send('spam'); await until(() => a.last);\n failure(() => a.delete(a.last))")
        assert error["code"] == "refused" and "accounts: yes" in error["message"]

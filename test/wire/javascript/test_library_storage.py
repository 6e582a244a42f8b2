"""The library meerkat-chat: unsent messages in the app's storage."""
# flake8: noqa: F811

import shutil

import pytest

from support.library import SEND, both, js, numbers, project, server  # noqa: F401

pytestmark = [pytest.mark.outside("starts Node"),
              pytest.mark.skipif(not shutil.which("npm"), reason="not installed: npm")]


@pytest.fixture(autouse=True)
def storage(js):
    js("void (globalThis.storage = makeStorage())")


def stored(js):
    """The texts in the server's history, which has each repeat."""
    words, history = ("chat", "history", js("bob.user"), js("b.address"), "--order", "oldest"), []
    while page := js.server.ctl_json(*words, *["--after", history[-1]["cursor"]] if history else []):
        history += page
    return [m["text"] for m in history if m["kind"] == "message"]


def write_offline(js, *texts):
    js.cut("alice")
    js("all.forEach((text) => a.send(text).catch(() => {}))", all=texts)


@both
def test_unsent_entries_outlast_a_reload_in_their_order(js, type_):
    alice, _ = js.pair(type_, storage="storage")
    write_offline(js, "one", "two")
    js("""const [one, two] = a.messages;
       const all = [a.edit(one, "One"), a.delete(two), a.send({ text: "three", reply_to: one.id })];
       Promise.allSettled([...all, alice.disconnect()]).then(() => {})""")
    js.add("reloaded", alice, storage="storage", is_down=True)
    assert js("""globalThis.c = reloaded.chat(a.address);
              globalThis.sent = c.send("four");
              await until(() => c.messages.length === 4);
              [reloaded.chats[0] === c, c.messages.map((m) => [m.text, m.status])]""") == [
        True, [[text, "sending"] for text in ("One", None, "three", "four")]]
    js.mend("reloaded")
    js("await sent;\n until(() => bob.got.includes('four'))")
    assert js("[texts(b), texts(c)]") == [["One", None, "three", "four"]] * 2
    assert js("[b.messages[2].reply_to === b.messages[0].id, storage.length]") == [True, 0]


@both
@pytest.mark.parametrize("later", [0, 260])
def test_a_message_that_the_server_has_is_not_sent_again(js, type_, later):
    """Its confirmation is lost, and the chat goes on for longer than a `client_id` is looked for."""
    alice, _ = js.pair(type_, storage="storage")
    js.networks["alice"].swallows_answers = True
    js("a.send('once').catch(() => {});\n until(() => bob.got.length)")
    js.cut("alice")
    js("await alice.disconnect();\n void (globalThis.a = b)")
    js(SEND, all=numbers(0, later))
    js.add("reloaded", alice, storage="storage")
    js("await reloaded.chat(to).send('end');\n until(() => bob.got.includes('end'))",
       to=js("b.type === 'group' ? b.address : bob.user"))
    assert [text for text in stored(js) if not text.isdigit()] == ["once", "end"]
    assert js("[storage.length, reloaded.errors]") == [0, []]


@both
@pytest.mark.parametrize("closes", [False, True], ids=["stays", "closes"])
def test_of_several_tabs_only_one_sends_a_message(js, type_, closes):
    alice, _ = js.pair(type_, storage="storage")
    write_offline(js, "one", "two")
    tabs = ["second", "third"]
    for tab in tabs:
        js.add(tab, alice, storage="storage")
    js("second.chat(a.address).send('before')")
    js("alice.disconnect()") if closes else js.mend("alice")
    js("""await until(() => bob.got.includes("two"));
       await Promise.all([second, third].map((tab) => tab.chat(a.address).send("end")));
       await second.disconnect(); await third.chat(a.address).send("last");
       until(() => bob.got.includes("last"))""")
    assert stored(js) == ["before", "one", "two", "end", "end", "last"]
    assert js("storage.length") == 0


def test_another_user_of_the_browser_neither_sees_nor_sends_them(js):
    js.pair("direct", storage="storage")
    write_offline(js, "hers")
    js("alice.disconnect()")
    js.add("carol", storage="storage")
    assert js("await carol.chat(bob.user).send('his'); await until(() => bob.got.length);\n"
              "[bob.got, texts(carol.chats[0]), storage.length]") == [["his"], ["his"], 1]
    js.networks["alice"].up()
    assert js("await alice.connect(); await until(() => bob.got.length === 2 && a.last.status === 'sent');\n"
              "[bob.got, texts(a), storage.length]") == [["his", "hers"], ["hers"], 0]


def test_a_discarded_or_refused_message_is_not_kept(js):
    alice, bob = js.pair("group", storage="storage")
    write_offline(js, "discarded", "refused")
    assert js("await alice.disconnect(); await a.delete(a.messages[0]);\n storage.length") == 1
    js.server.ctl("muc-light", "affiliation", js("a.address"), "--jid", alice.jid, "--affiliation", "none")
    js.add("reloaded", alice, storage="storage")
    assert js("""const chat = reloaded.chat(a.address);
              await until(() => chat.last?.status === "failed");
              [texts(chat), storage.length]""") == [["refused"], 0]


def test_a_full_storage_and_foreign_items_stop_no_message(js):
    alice = js.server.account()
    js("""for (const text of ["{", "null", '{"owner":"x","entry":{"kind":"later"}}'])
           storage.setItem(`meerkat-chat ${user} bob@example.org ${text}`, text);
       void (storage.setItem = () => { throw new Error("full"); })""", user=alice.jid)
    js.pair("direct", account=alice, storage="storage")
    got, errors, count = js("await a.send('Hi'); await until(() => bob.got.length);\n"
                            "[bob.got, alice.errors, storage.length]")
    assert (got, count) == (["Hi"], 3) and "full" in errors[0]

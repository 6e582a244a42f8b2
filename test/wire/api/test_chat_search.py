"""Search in an account's chats by HTTP."""

import contextlib
import urllib.parse

import pytest

import mk
from mk.backends import until
from support.chat import App, Group, changes, listen

pytestmark = pytest.mark.simulated(only=True)
SETTINGS = {"mam": {"search": True, "groupchat": True}, "muc-light": {"message_rate": 0}, "chat": {"rate": 0}}


@pytest.fixture(scope="module")
def s():
    with contextlib.closing(listen(mk.Server(changes(**SETTINGS)))) as server:
        yield server.start()


def ask(app, text, **more):
    return app("GET", "/search?" + urllib.parse.urlencode({"text": text, **more}))


def search(app, text, **more):
    """All pages."""
    status, page = ask(app, text, **more)
    assert status == 200 and len(page["items"]) <= more.get("limit", 100), page
    return page["items"] + (search(app, text, **more | {"after": page["next"]}) if "next" in page else [])


def texts(app, text, **more):
    return [m["text"] for m in search(app, text, **more)]


@pytest.mark.parametrize("limit", [1, 2, 5, 100])
def test_pages_have_each_hit_of_all_chats_once_the_newest_first(s, limit):
    alice, bob, carol = App(s), App(s), App(s)
    one, two = Group(s, alice, bob), Group(s, bob, alice, carol)
    hits = []
    for k, (author, to, hers) in enumerate([(bob, alice, bob), (bob, one, one), (alice, carol, carol),
                                            (carol, two, two), (alice, one, one), (alice, one, one)] * 2):
        author.send(to, "nothing")
        hits.insert(0, alice.entry(hers, author.send(to, "Café number %d" % k)))
    bob.send(carol, "Café without her")
    bob.send(Group(s, carol, bob), "Café without her")
    assert search(alice, "cafe NUM", limit=limit) == hits
    assert len(search(alice, "café")) == len(hits)
    for chat in bob, one:
        assert search(alice, "café", limit=limit, **{"with": chat.jid}) == [
            m for m in hits if m["chat"] == chat.jid]


@pytest.mark.parametrize("is_group", [False, True])
def test_only_the_newest_version_is_found_and_the_history_pages_from_it(s, is_group):
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob) if is_group else None
    hers, his = group or bob, group or alice
    ids = [alice.entry(hers, bob.send(his, text))["id"]
           for text in ("before", "red bike", "red car", "after")]
    at = "/chats/%s/messages/" % his.jid
    original = next(m for m in alice.history(hers) if m["id"] == ids[1])
    for text in "green bike", "blue bike":
        bob.ok("PUT", at + ids[1], {"text": text})
    bob.post(his, data={"only": "data"})
    alice.entry(hers, bob.ok("DELETE", at + ids[2])["client_id"])
    for app in alice, bob:
        assert [texts(app, word) for word in ("red", "green", "car", "deleted", "cannot")] == [[]] * 5
    hit, = search(alice, "bike")
    assert hit == original | {"text": "blue bike"}
    for order, next_to_it in ("newest", ids[0]), ("oldest", ids[2]):
        page = alice.ok("GET", "/chats/%s/messages?order=%s&after=%s" % (hit["chat"], order, hit["cursor"]))
        assert page["items"][0]["id"] == next_to_it
    alice.entry(hers, bob.ok("DELETE", at + ids[1])["client_id"])
    assert search(alice, "bike") == []


def test_an_edit_of_another_persons_message_is_no_result(s, connect):
    alice, bob = App(s), App(s)
    id_ = alice.send(bob, "true words")
    connect(bob.account, server=s).send(
        "<message type='chat' to='%s' id='forged'><body>false words</body>"
        "<replace xmlns='urn:xmpp:message-correct:0' id='%s'/></message>" % (alice.jid, id_))
    alice.entry(bob, "forged")
    assert texts(alice, "words") == ["true words"]


@pytest.mark.parametrize("has_copies", [False, True])
def test_a_group_that_she_has_left_is_not_searched(make_server, has_copies):
    config = changes(mam={"search": True, "groupchat": has_copies}, inbox={"remove_on_kicked": False})
    s = listen(make_server(config, start=False)).start()
    alice, bob = App(s), App(s)
    group = Group(s, bob)
    bob.send(group, "plans from before")
    s.command("muc-light affiliation", room=group.jid, jid=alice.jid, affiliation="member")
    alice.send(group, "her plans")
    assert texts(alice, "plans") == ["her plans", "plans from before"]
    s.command("muc-light affiliation", room=group.jid, jid=alice.jid, affiliation="none")
    bob.send(group, "later plans")
    assert group.jid in alice.chats()
    assert search(alice, "plans", limit=1) == []
    assert ask(alice, "later", limit=1) == (200, {"items": []})
    assert ask(alice, "plans", **{"with": group.jid})[0] == 404


def test_bad_input_and_a_missing_index_are_named(s, make_server):
    alice = App(s)
    assert [ask(alice, text)[0] for text in ("", "?!", "a" * 257, "a\x01")] == [400] * 4
    assert search(alice, '" OR * NEAR(') == []
    assert ask(alice, "a", after="x")[0] == 400
    assert App(s, alice.account, App(s).who)("GET", "/search?text=a")[0] == 403
    status, answer = ask(App(listen(make_server(changes(mam={"search": False}), start=False)).start()), "a")
    assert status == 404 and "search: yes" in answer["detail"]


def test_a_refused_edit_is_not_found(s):
    alice, bob = App(s), App(s)
    alice.send(bob, "price ten", client_id="m")
    until(lambda: texts(bob, "price") == ["price ten"])
    bob.ok("PUT", "/blocks/" + alice.jid)
    alice("PUT", "/chats/%s/messages/m" % bob.jid, {"text": "price refused"})
    until(lambda: texts(alice, "refused") == [])
    assert texts(bob, "price") == ["price ten"]
    bob.ok("DELETE", "/blocks/" + alice.jid)
    alice.ok("PUT", "/chats/%s/messages/m" % bob.jid, {"text": "price eleven"})
    assert texts(alice, "price") == ["price eleven"]

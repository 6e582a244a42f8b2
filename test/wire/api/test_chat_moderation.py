"""Reports that name a message, the backend's deletion in a direct chat, and the purge of a spammer."""

import contextlib
import json
import time

import pytest

import mk
from mk import child
from mk.api import Api, basic
from support.chat import ROOT, App, Group, changes, listen
from support.event_stream import Stream

pytestmark = pytest.mark.simulated(only=True)
SETTINGS = {"mam": {"search": True}, "muc-light": {"message_rate": 0}, "chat": {"rate": 0}}
UNARCHIVED = "<no-permanent-store xmlns='urn:xmpp:hints'/>"


@pytest.fixture(scope="module")
def s():
    with contextlib.closing(listen(mk.Server(changes(**SETTINGS)))) as server:
        yield server.start()


@pytest.fixture
def site(make_server):
    return lambda **plugins: listen(make_server(changes(**SETTINGS | plugins), start=False)).start()


def backend(s, *request, **token):
    who = token and "Bearer " + backend(s, "POST", "/tokens", {"name": "t", **token})[1]["token"]
    with Api(s.http, who or basic(*ROOT)) as api:
        return api(request[0], "/api/v1" + request[1], *request[2:])


def reports_by(app):
    rows = backend(app.server, "GET", "/domains/%s/reports" % app.server.domain)[1]["items"]
    return [row for row in rows if row["reporter"] == app.jid]


def report_iq(client, domain, author, archive, cursor):
    answer = client.iq("set", (
        "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'><jid xmlns='urn:xmpp:jid:0'>%s"
        "</jid><stanza-id xmlns='urn:xmpp:sid:0' by='%s' id='%s'/><text>why</text></report>"
    ) % (author, archive, cursor), to=domain)
    return mk.name(child(answer, "error")[0]) if answer.get("type") == "error" else None


def shown(app):
    time.sleep(1)        # simulated; the inbox first looks up an account without a session
    return {chat: (row["unread"], row["last"] and row["last"].get("text"))
            for chat, row in app.chats().items()}


def found(app, word):
    return [m["text"] for m in app.ok("GET", "/search?text=" + word)["items"]]


def stored(app):
    return str(app.server.command("storage export", jid=app.jid))


# ---- reports ----

@pytest.mark.parametrize("way", ["http", "xmpp"])
@pytest.mark.parametrize("is_group", [False, True])
def test_a_report_shows_the_message_as_she_saw_it_until_it_is_deleted(s, connect, way, is_group):
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob) if is_group else None
    hers, his = group or bob, group or alice
    message = alice.entry(hers, bob.send(his, "harmless"))
    at = "/chats/%s/messages/%s" % (his.jid, message["id"])
    alice.entry(hers, bob.ok("PUT", at, {"text": "an insult"})["client_id"])
    if way == "http":
        assert alice("POST", "/chats/%s/reports" % hers.jid,
                     {"cursor": message["cursor"], "reason": "spam", "text": "why"}) == (204, "")
    else:
        with connect(alice.account, server=s) as client:
            assert report_iq(client, s.domain, bob.jid, (group or alice).jid, message["cursor"]) is None
    alice.entry(hers, bob.ok("PUT", at, {"text": "harmless again"})["client_id"])
    row, = reports_by(alice)
    assert (row["about"], row["reason"], row["text"]) == (bob.jid, "urn:xmpp:reporting:spam", "why")
    assert row["message"] == message | {"text": "an insult"}
    assert "an insult" in s.ctl("blocking", "reports", s.domain).stdout
    assert alice.ok("GET", "/blocks")["items"] == []
    alice.entry(hers, bob.ok("DELETE", at)["client_id"])
    assert reports_by(alice)[0]["message"] == message | {"text": None, "deleted": True}


def test_a_report_names_only_what_she_may_read_and_its_true_author(s, connect):
    alice, bob, carol = App(s), App(s), App(s)
    theirs, left = Group(s, bob, carol), Group(s, carol, alice, bob)
    private = carol.entry(bob, bob.send(carol, "private"))["cursor"]
    closed, earlier = (bob.entry(group, bob.send(group, "private"))["cursor"] for group in (theirs, left))
    own, got = alice.entry(bob, alice.send(bob, "own")), alice.entry(bob, bob.send(alice, "got"))
    s.command("muc-light affiliation", room=left.jid, jid=alice.jid, affiliation="none")
    client = connect(alice.account, server=s)
    for author, archive, cursor in (
            (bob, carol, private), (bob, bob, private), (bob, alice, private), (bob, theirs, closed),
            (bob, left, earlier), (bob, alice, own["cursor"]), (carol, alice, got["cursor"]),
            (bob, alice, "x")):
        assert report_iq(client, s.domain, author.jid, archive.jid, cursor) == "item-not-found"
    for chat, cursor in (theirs, closed), (bob, private), (carol, got["cursor"]):
        assert alice("POST", "/chats/%s/reports" % chat.jid, {"cursor": cursor, "reason": "abuse"})[0] == 404
    assert report_iq(client, s.domain, "a@b@c", alice.jid, got["cursor"]) == "jid-malformed"
    assert report_iq(client, mk.server.OTHER, bob.jid, alice.jid, got["cursor"]) == "forbidden"
    assert reports_by(alice) == []
    # A block holds whatever its report names, and another server's archive can't be read.
    for by, cursor in (alice.jid, got["cursor"]), (carol.jid, private):
        assert client.iq("set", (
            "<block xmlns='urn:xmpp:blocking'><item jid='%s'><report xmlns='urn:xmpp:reporting:1' reason='r'>"
            "<stanza-id xmlns='urn:xmpp:sid:0' by='%s' id='%s'/></report></item></block>"
        ) % (bob.jid, by, cursor)).get("type") == "result"
    assert report_iq(client, s.domain, bob.jid, "room@far.example", private) is None
    assert [row["message"] for row in reports_by(alice)] == [None, None, got]


def test_the_webhook_has_the_place_of_the_message_and_reports_have_a_limit(site, web_service):
    s = site(events={"url": web_service.url, "tell": ["report"]}, blocking={"max_reports": 1})
    alice, bob = App(s), App(s)
    body = {"cursor": alice.entry(bob, bob.send(alice, "pills"))["cursor"], "reason": "spam"}
    assert [alice("POST", "/chats/%s/reports" % bob.jid, body)[0] for _ in "ab"] == [204, 413]
    (_, event), = web_service.wait(lambda got: got)
    data = json.loads(event)["data"]
    assert (data["chat"], data["cursor"], b"pills" in event) == (bob.jid, body["cursor"], False)


# ---- one message ----

def received(app, author, entry):
    return "/accounts/%s/chats/%s/received/%s" % (app.jid, author.jid, entry["cursor"])


@pytest.mark.parametrize("author", ["present", "blocked", "removed"])
def test_the_backend_deletes_a_message_of_a_direct_chat(s, connect, author):
    alice, bob = App(s), App(s)
    alice.entry(bob, bob.send(alice, "stays"))
    message = alice.entry(bob, bob.send(alice, "insult"))
    alice.entry(bob, bob.ok("PUT", "/chats/%s/messages/%s" % (alice.jid, message["id"]),
                            {"text": "insults"})["client_id"])
    if author == "blocked":
        alice.ok("PUT", "/blocks/" + bob.jid)
    elif author == "removed":
        s.command("account unregister", jid=bob.jid)
    phone = connect(alice.account, server=s, presence="")
    assert alice("DELETE", received(alice, bob, message).split(alice.jid, 1)[1])[0] == 403
    assert backend(s, "DELETE", received(alice, bob, message), commands="chat") == (204, "")
    for app, chat, unread in [(alice, bob, 1), (bob, alice, 0)][:1 if author == "removed" else 2]:
        assert shown(app) == {chat.jid: (unread, "stays")}
        last = app.history(chat)[-1]
        assert (last["kind"], last["from"], last["target"]) == ("delete", bob.jid, message["id"])
        assert (app.texts(chat), found(app, "insult")) == (["stays", None], [])
        assert ">insult" not in stored(app)
    if author != "blocked":
        told = phone.until(lambda e: child(e, "retract") is not None)
        assert (told.get("from"), child(told, "retract").get("id")) == (bob.jid, message["id"])


def test_her_event_stream_has_the_deletion_as_her_history_has_it(s):
    alice, bob = App(s), App(s)
    message = alice.entry(bob, bob.send(alice, "insult"))
    with contextlib.closing(Stream(alice).ready()) as stream:
        backend(s, "DELETE", received(alice, bob, message))
        assert stream.until("entry", kind="delete")[-1][1] == alice.history(bob)[-1]


def test_a_deletion_finds_a_message_whatever_its_id_is(s, connect):
    alice, bob, carol = App(s), App(s), App(s)
    writer = connect(bob.account, server=s)
    for attribute, text in ("id='same'", "a"), ("id='same'", "b"), ("", "c"), ("id='last'", "d"):
        writer.send("<message type='chat' to='%s' %s><body>%s</body></message>" % (
            alice.jid, attribute, text))
    alice.entry(bob, "last")
    own = alice.entry(bob, alice.send(bob, "own"))
    a, b, c = alice.history(bob)[:3]
    assert [backend(s, "DELETE", received(alice, bob, entry))[0]
            for entry in (a, c, own, {"cursor": "x"})] == [204, 204, 404, 404]
    assert backend(s, "DELETE", received(alice, carol, b))[0] == 404
    assert alice.texts(bob) == [None, "b", None, "d", "own"]


# ---- all of a sender ----

@pytest.mark.parametrize("is_removed", [False, True])
def test_one_command_removes_what_a_spammer_has_sent_and_nothing_else(s, connect, is_removed):
    spammer, silent, answers, friend, away = (App(s) for _ in range(5))
    group = Group(s, friend, spammer, silent)
    friend.send(group, "pills are bad")
    friend.send(silent, "hello")
    answers.entry(spammer, spammer.send(answers, "pills"))
    answers.send(spammer, "stop it")
    for chat in silent, answers, group, group:
        spammer.send(chat, "cheap pills")
    with connect(spammer.account, server=s) as client:
        client.send("<message type='chat' to='%s'><body>cheap pills</body>%s</message>" % (
            away.jid, UNARCHIVED))
        mk.settled(client)
    before = shown(silent)
    assert "cheap" in stored(away) and before[group.jid] == (3, "cheap pills")
    if is_removed:
        s.command("account unregister", jid=spammer.jid)
        before = shown(silent)
    at = "/senders/%s/messages" % spammer.jid
    assert backend(s, "DELETE", at, commands="chat, muc-light, account")[0] == 403
    counted = backend(s, "DELETE", at + "?dry-run")[1]
    assert (counted["removed"], counted["archives"], shown(silent)) == (5, 3, before)
    status, answer = backend(s, "DELETE", at)
    assert (status, answer["removed"], answer["archives"]) == (200, 5, 3)
    assert "not reached: what apps have fetched, other servers" in answer["warning"]
    assert shown(silent) == {friend.jid: (1, "hello"), group.jid: (1, "pills are bad")}
    assert shown(answers) == {spammer.jid: (0, "stop it")}
    assert (answers.texts(spammer), silent.texts(group)) == (["stop it"], ["pills are bad"])
    assert (found(silent, "pills"), found(answers, "pills")) == (["pills are bad"], [])
    for app in silent, answers, friend, away:
        assert "cheap" not in stored(app)
    phone = connect(silent.account, server=s, presence="")
    friend.send(silent, "end")
    assert mk.text(phone.until(lambda e: mk.text(e, "body") in ("end", "cheap pills")), "body") == "end"
    assert backend(s, "DELETE", at)[1]["removed"] == 0


def test_held_messages_go_too_and_a_domain_reaches_only_its_own(site, connect):
    s = site(antispam={"messages": "hold"})
    spammer, other, here = App(s), App(s), App(s)
    there = App(s, s.account(domain=mk.server.OTHER))
    for app in here, there:
        spammer.send(app, "cheap pills")
        other.send(app, "a question")
    time.sleep(1)
    at = "/senders/%s/messages" % spammer.jid
    assert [backend(s, "DELETE", at + query, domain=s.domain)[0]
            for query in ("", "?domain=" + mk.server.OTHER, "?domain=" + s.domain)] == [403, 403, 200]
    assert ["cheap" in stored(app) for app in (here, there)] == [False, True]
    assert backend(s, "DELETE", at)[1]["copies"] == 1
    for app in here, there:
        assert "cheap" not in stored(app) and "a question" in stored(app)
    assert backend(s, "DELETE", "/senders/%s/messages" % s.domain)[0] == 400

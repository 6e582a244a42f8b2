"""The event stream of the plugin chat (docs/develop/chat-events.md)."""

import contextlib
import socket
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

import mk
from mk import push
from mk.api import Api, basic
from mk.backends import metric
from mk.dqlite import eventually
from support import javascript
from support.chat import ROOT, App, Group, changes, listen
from support.event_stream import IDLE, Stream, befriend, data_of, texts_of

STATES = "http://jabber.org/protocol/chatstates"
Open = Callable[..., Stream]


@contextlib.contextmanager
def site(host_type: dict[str, Any] | None = None, **plugins: Any) -> Iterator[Any]:
    settings = changes(**{"muc-light": {"message_rate": 0}, **plugins})
    settings["host_types"]["people"].update(host_type or {})
    with contextlib.closing(listen(mk.Server(settings))) as server:
        mk.component.listen(server)
        yield server.start()


@pytest.fixture(scope="module")
def s() -> Iterator[Any]:
    jwt = javascript.SETTINGS["host_types"]["people"]["plugins"]["jwt"]
    with site({"auth": ["jwt", "internal"]}, jwt={**jwt, "leeway": 0}, chat={"max_streams": 3, "rate": 0},
              component={"secret": "shared"}, push={"when": "account"}) as server:
        yield server


@pytest.fixture
def stream() -> Iterator[Open]:
    with contextlib.ExitStack() as stack:
        yield lambda *args, **more: stack.enter_context(contextlib.closing(Stream(*args, **more)))


def backend(app: App) -> App:
    return App(app.server, app.account, basic(*ROOT))


def with_token(app: App, **options: Any) -> tuple[App, str]:
    row = app.server.request("api-token create", name="test", **options)["rows"][0]
    return App(app.server, app.account, "Bearer " + row["token"]), row["id"]


def with_login_token(app: App, seconds: int) -> App:
    return App(app.server, app.account, "Bearer " + javascript.token(app.account.user, seconds))


def so_far(hers: Stream, app: App) -> list[tuple[str, Any]]:
    """The events before a note to herself."""
    return hers.until("entry", client_id=app.send(app, "end"))[:-1]


def is_listed(s: Any, app: App) -> bool:
    return app.jid in s.ctl("session", "list").stdout


# ---- entries ------------------------------------------------------------------------------------

@pytest.mark.parametrize("type_", ["direct", "group"])
def test_each_side_gets_the_entries_of_its_history(s: Any, stream: Open, type_: str) -> None:
    alice, bob = App(s), App(s)
    hers, his = stream(alice).ready(), stream(bob).ready()
    group = Group(s, alice, bob) if type_ == "group" else None
    to_him, to_her = group or bob, group or alice
    first = alice.entry(to_him, alice.send(to_him, "two\nlines", data={"n": 1.5}))["id"]
    second = alice.entry(to_him, alice.send(to_him, "Grüße"))["id"]
    bob.entry(to_her, alice.ok("PUT", f"/chats/{to_him.jid}/messages/{second}", {"text": "b"})["client_id"])
    bob.ok("PUT", f"/chats/{to_her.jid}/messages/{first}/reactions", {"reactions": ["👍"]})
    last = bob.ok("PUT", f"/chats/{to_her.jid}/read", {"id": second})["client_id"]
    for app, events, chat in (alice, hers, to_him), (bob, his, to_her):
        got = [e for e in data_of(events.until("entry", client_id=last)) if e["kind"] != "members"]
        assert [e["kind"] for e in got] == ["message", "message", "edit", "reactions", "read"]
        assert got == app.history(chat)[-5:]
    alice.ok("DELETE", f"/chats/{to_him.jid}/messages/{first}")
    assert his.until("entry", kind="delete")[-1][1] == bob.history(to_her)[-1]


def test_what_she_writes_in_an_app_and_to_herself_comes_once(s: Any, stream: Open, connect: Any) -> None:
    alice, bob = App(s), App(s)
    hers, phone = stream(alice).ready(), connect(alice.account, server=s, presence="")
    phone.message(bob.jid, "by XMPP")
    phone.ping()
    alice.send(alice, "note")
    assert texts_of(so_far(hers, alice)) == ["by XMPP", "note"]


def test_a_blocked_sender_learns_it_and_reaches_nobody(s: Any, stream: Open) -> None:
    alice, bob = App(s), App(s)
    bob.ok("PUT", "/blocks/" + alice.jid)
    hers, his = stream(alice).ready(), stream(bob).ready()
    before = hers.cursor
    alice.ok("PUT", f"/chats/{bob.jid}/typing")
    alice.send(bob, "hello")
    live = data_of(hers.until("entry", kind="failed"))
    assert live == alice.history(bob) == data_of(stream(alice, before).until("ready")) and len(live) == 2
    assert so_far(his, bob) == []


def test_typing(s: Any, stream: Open, connect: Any) -> None:
    alice, bob, stranger = App(s), App(s), App(s)
    group = Group(s, alice, bob)
    hers, his = stream(alice).ready(), stream(bob).ready()
    phone = connect(bob.account, server=s, presence="")
    stranger.ok("PUT", f"/chats/{group.jid}/typing")
    for chat, name, type_ in (bob, alice.jid, "direct"), (group, group.jid, "group"):
        alice.ok("PUT", f"/chats/{chat.jid}/typing")
        alice.ok("PUT", f"/chats/{chat.jid}/typing", {"stopped": True})
        assert data_of(his.until("typing", typing=False), "typing") == [
            {"chat": name, "type": type_, "from": alice.jid, "typing": is_on} for is_on in (True, False)]
        phone.until(lambda e: mk.child(e, "paused") is not None)
    phone.send(f"<message type='chat' to='{alice.jid}'><composing xmlns='{STATES}'/></message>")
    assert [e["from"] for e in data_of(hers.until("typing"), "typing")] == [bob.jid]
    assert alice.history(bob) == [] and [e["kind"] for e in alice.history(group)] == ["members"] * 2


def test_a_new_title_or_new_data_is_told_to_the_members(s: Any, stream: Open) -> None:
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob)
    streams = [stream(app).ready() for app in (alice, bob, backend(bob))]
    for change in {"name": "Hike"}, {"data": {"km": 12}}:
        alice.ok("PATCH", "/light-rooms/" + group.jid, change)
        for one in streams:
            assert one.until("chat")[-1][1] == {"chat": group.jid, "type": "group"}
        assert bob.ok("GET", "/light-rooms/" + group.jid).items() >= change.items()
    assert so_far(streams[1], bob) == []
    alice.ok("PATCH", "/light-rooms/" + group.jid, {"name": "Missed"})
    streams[0].until("chat")
    assert data_of(stream(bob, streams[1].cursor).until("ready"), "changed")[0]["changed"] == [group.jid]


def test_muting_and_archiving_are_told_to_her_alone(s: Any, stream: Open, connect: Any) -> None:
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob)
    alice.entry(bob, bob.send(alice, "hello"))
    hers, his = stream(alice).ready(), stream(bob).ready()
    for chat, type_, change in (bob, "direct", {"mute": 60}), (group, "group", {"box": "archive"}):
        alice.ok("PATCH", "/chats/" + chat.jid, change)
        assert hers.until("chat")[-1][1] == {"chat": chat.jid, "type": type_}
    phone = connect(bob.account, server=s)
    for to in alice.jid, alice.jid + "/event-stream", group.jid:
        phone.send(f"<message to='{to}' type='{'groupchat' if to == group.jid else 'normal'}'>"
                   f"<x xmlns='erlang-solutions.com:xmpp:inbox:0#conversation' jid='{bob.jid}'/>"
                   "<x xmlns='urn:xmpp:muclight:0#configuration'/></message>")
    phone.ping()
    assert data_of(so_far(hers, alice) + so_far(his, bob), "chat") == []


# ---- resuming -----------------------------------------------------------------------------------

@pytest.mark.parametrize("by", ["header", "query"])
def test_a_resumed_stream_has_each_entry_once_and_in_order(s: Any, stream: Open, by: str) -> None:
    alice, bob = App(s), App(s)
    bob.send(alice, "old")
    alice.entry(bob, bob.send(alice, "older"))
    first = stream(alice).ready()
    first.close()
    texts = [str(n) for n in range(260)]
    for text in texts[:230]:
        alice.entry(bob, alice.send(bob, text)) if text == "0" else bob.send(alice, text)
    again = stream(alice, first.cursor) if by == "header" else stream(alice, query=f"?after={first.cursor}")
    got = again.until("entry", text="7")
    again.close()
    third = stream(alice, again.cursor)
    for text in texts[230:]:
        bob.send(alice, text)
    assert texts_of(got + third.until("entry", text=texts[-1])) == texts
    assert texts_of(so_far(third, alice)) == []


def test_the_groups_that_have_changed_are_named(s: Any, stream: Open) -> None:
    alice, bob = App(s), App(s)
    quiet, written, edited, left = (Group(s, bob, alice, name=f"{n}-{bob.account.user}") for n in "abcd")
    id_ = bob.entry(edited, bob.send(edited, "draft"))["id"]
    time.sleep(90)
    first = stream(alice).ready()
    first.close()
    bob.send(written, "new")
    bob.ok("PUT", f"/chats/{edited.jid}/messages/{id_}", {"text": "final"})
    s.command("muc-light affiliation", room=left.jid, jid=alice.jid, affiliation="none")
    added = Group(s, bob, alice, name=f"e-{bob.account.user}")
    time.sleep(90)
    again = stream(alice, first.cursor)
    told = ("changed", {"changed": [g.jid for g in (written, edited, added)],
                        "groups": [g.jid for g in (quiet, written, edited, added)]})
    assert again.until("changed") == [told]
    assert stream(alice, again.cursor).until("changed") == [told]
    again.until("ready")
    assert stream(alice, again.cursor).until("changed")[0][1]["changed"] == []


@pytest.mark.parametrize("had_entries", [True, False])
def test_a_cursor_expires_with_the_archive(stream: Open, had_entries: bool) -> None:
    with site(mam={"retention": "5m"}) as s:
        alice, bob = App(s), App(s)
        if had_entries:
            alice.entry(bob, bob.send(alice, "seen"))
        first = stream(alice).ready()
        first.close()
        alice.entry(bob, bob.send(alice, "missed"))
        assert texts_of(stream(alice, first.cursor).until("ready")) == ["missed"]
        time.sleep(400)
        s.ctl("mam", "purge", alice.jid, "0")
        again = stream(alice, first.cursor)
        assert again.until("ready") == [("reset", {}), ("ready", {})]
        bob.send(alice, "new")
        assert texts_of(stream(alice, again.cursor).until("entry")) == ["new"]


@pytest.mark.parametrize("cursor", ["7", "a-b", "1-0", "-1-5", "1-2-3", "99999999999999999999-1"])
def test_a_malformed_cursor(s: Any, stream: Open, cursor: str) -> None:
    refused = stream(App(s), cursor)
    assert (refused.status, refused.problem["code"]) == (400, "invalid")


# ---- online state -------------------------------------------------------------------------------

def test_contacts_see_each_other(s: Any, stream: Open, connect: Any) -> None:
    alice, bob, stranger = App(s), App(s), App(s)
    befriend(alice, bob)
    Group(s, alice, stranger)
    phone, hers = connect(bob.account, server=s, presence=""), stream(alice)
    assert hers.until("online")[-1][1] == {"jid": bob.jid, "online": True}
    client = phone.until(lambda e: e.get("from", "").startswith(alice.jid + "/")).get("from")
    assert phone.iq("get", "<ping xmlns='urn:xmpp:ping'/>", to=client).get("type") == "error"
    second = stream(alice)
    assert second.until("online")[-1][1]["jid"] == bob.jid
    other = connect(stranger.account, server=s, presence="")
    other.send(f"<presence to='{alice.jid}'/>")
    other.ping()

    his = stream(bob)
    his.until("online", jid=alice.jid, online=True)
    phone.close()
    eventually(lambda: s.ctl("session", "list").stdout.count(bob.jid) == 1)
    assert data_of(so_far(hers, alice), "online") == []
    his.close()
    assert data_of(hers.until("online"), "online") == [{"jid": bob.jid, "online": False}]


def test_she_stays_online_while_she_renews_her_token(s: Any, stream: Open) -> None:
    alice, bob = App(s), App(s)
    befriend(alice, bob)
    hers, his = stream(alice).ready(), stream(bob)
    his.until("online")
    hers.close()
    time.sleep(1)
    stream(alice).ready()
    time.sleep(10)
    assert so_far(his, bob) == []


def test_the_backend_learns_when_she_was_last_online(stream: Open) -> None:
    with site(last={}) as server:
        alice, bob = App(server), App(server)
        stream(alice).ready().close()
        time.sleep(10)
        assert backend(alice).ok("GET", "/last")["time"]
        assert App(server, alice.account, bob.who)("GET", "/last")[0] == 403


@pytest.mark.parametrize("who", ["administrator", "token", "her read-only token"])
def test_a_backend_reads_but_does_not_make_her_online(s: Any, stream: Open, who: str) -> None:
    alice, bob = App(s), App(s)
    befriend(alice, bob)
    his = stream(bob).ready()
    options = {"commands": "chat"} if who == "token" else {"user": alice.jid, "read-only": True}
    theirs = stream(backend(alice) if who == "administrator" else with_token(alice, **options)[0]).ready()
    bob.send(alice, "hello")
    assert [name for name, _ in theirs.until("entry")] == ["entry"]
    assert data_of(so_far(his, bob), "online") == [] and not is_listed(s, alice)


def test_a_stream_takes_nothing_from_push_or_offline_storage(s: Any, stream: Open, connect: Any) -> None:
    alice, bob = App(s), App(s)
    with contextlib.closing(push.start_app(s)) as service:
        alice.ok("POST", "/push", {"service": push.SERVICE, "node": "phone"})
        hers = stream(alice).ready()
        eventually(lambda: is_listed(s, alice))
        other = connect(bob.account, server=s)
        for to in alice.jid, alice.jid + "/event-stream":
            other.message(to, "hello")
            assert texts_of(hers.until("entry")) == ["hello"] and push.node(service.published()) == "phone"
    phone = connect(alice.account, server=s)
    phone.send("<presence/>")
    for _ in range(2):
        phone.until(lambda e: mk.text(e, "body") == "hello")


def test_push_rules_do_not_take_a_stream_for_a_lost_phone(stream: Open, connect: Any) -> None:
    with site(push={"rules": {"lost": {"event": "unack_msg"}}}, component={"secret": "shared"}) as s, \
            contextlib.closing(push.start_app(s)) as service:
        alice, other = App(s), connect(s.account(), server=s)
        phone = connect(alice.account, server=s, presence="")
        push.enable(phone)
        stream(alice).ready()
        phone.until(lambda e: e.get("from") == alice.jid + "/event-stream")
        other.message(alice.jid, "seen")
        phone.until(lambda e: mk.text(e, "body") == "seen")
        time.sleep(1)
        service.has_nothing(other)


def test_the_message_of_the_day_waits_for_an_app_that_shows_it(stream: Open, connect: Any) -> None:
    with site() as s:
        early, late = App(s), App(s)
        stream(early).ready()
        time.sleep(1)
        s.command("announce motd-set", domain=s.domain, text="of the day")
        stream(late).ready()
        time.sleep(1)
        for app in early, late:
            phone = connect(app.account, server=s)
            phone.send("<presence/>")
            phone.until(lambda e: mk.text(e, "body") == "of the day")


def test_a_stream_never_takes_the_place_of_her_only_device(stream: Open, connect: Any) -> None:
    with site({"max_resources": 1, "resource_conflict": "replace_oldest"}) as s:
        alice = App(s)
        hers = stream(alice).ready()
        eventually(lambda: is_listed(s, alice))
        phone = connect(alice.account, server=s)
        assert hers.rest() == []
        assert texts_of(so_far(stream(alice).ready(), alice)) == []
        phone.ping()


def test_members_see_each_other_where_the_site_allows_it(stream: Open, connect: Any) -> None:
    with site(chat={"online_members": True}) as s:
        alice, bob, carol, blocker, stranger = (App(s) for _ in range(5))
        group = Group(s, alice, bob, blocker)
        blocker.ok("PUT", "/blocks/" + alice.jid)
        phone = connect(bob.account, server=s, presence="")
        theirs = {app: stream(app).ready() for app in (carol, blocker, stranger)}
        theirs[blocker].until("online", jid=bob.jid)
        hers = stream(alice)
        assert data_of(hers.until("online"), "online") == [{"jid": bob.jid, "online": True}]
        phone.until(lambda e: mk.name(e) == "presence" and e.get("from").startswith(alice.jid))
        for role in "member", "none":
            s.command("muc-light affiliation", room=group.jid, jid=carol.jid, affiliation=role)
            state = {"jid": carol.jid, "online": role == "member"}
            assert data_of(hers.until("online"), "online") == [state]
            theirs[carol].until("online", jid=alice.jid, online=role == "member")
        phone.close()
        assert data_of(hers.until("online"), "online") == [{"jid": bob.jid, "online": False}]
        assert so_far(theirs[stranger], stranger) == []
        assert alice.jid not in str(data_of(so_far(theirs[blocker], blocker), "online"))


# ---- rights and limits --------------------------------------------------------------------------

def test_who_may_open_it(s: Any, stream: Open) -> None:
    alice, bob = App(s), App(s)
    with Api(s.http, alice.who) as api:
        session = basic(alice.jid, api("POST", "/api/v1/login", {})[1]["session"]).replace("Basic", "Session")
        assert api.ask("HEAD", f"/api/v1/accounts/{alice.jid}/events")["content-type"] == "text/event-stream"
    assert [stream(App(s, alice.account, who)).status for who in (
        basic(alice.jid, "wrong"), bob.who, with_token(alice, commands="roster")[0].who, session)
    ] == [401, 403, 403, 403]
    assert stream(backend(App(s, mk.server.Account("nobody", s.domain, "")))).status == 404
    assert not is_listed(s, alice)


@pytest.mark.parametrize("reason", ["expiry", "revocation", "suspension", "password", "removal", "kick"])
def test_a_stream_ends_with_its_right(s: Any, stream: Open, reason: str) -> None:
    alice = App(s)
    by_token, token_id = with_token(alice, user=alice.jid)
    hers = stream({"expiry": with_login_token(alice, 4), "revocation": by_token}.get(reason, alice)).ready()
    theirs = stream(backend(alice)).ready()
    eventually(lambda: reason == "expiry" or is_listed(s, alice))
    words = {"revocation": ("api-token", "revoke", token_id, "--user", alice.jid),
             "suspension": ("account", "suspend", alice.jid), "removal": ("account", "unregister", alice.jid),
             "kick": ("session", "kick", alice.jid)}
    if reason == "password":
        s.command("account password", jid=alice.jid, password="another long password")
    elif reason != "expiry":
        s.ctl(*words[reason])
    assert hers.rest() == []
    eventually(lambda: not is_listed(s, alice))
    if reason in ("suspension", "removal"):
        assert theirs.rest() == [] and stream(backend(alice)).status == (404 if reason == "removal" else 403)
    else:
        assert so_far(theirs, backend(alice)) == []


def test_the_number_of_streams_is_limited(s: Any, stream: Open) -> None:
    alice = App(s)
    hers = [stream(alice) for _ in range(4)]
    assert [x.status for x in hers + [stream(backend(alice)) for _ in range(4)]] == [200, 200, 200, 429] * 2
    assert hers[-1].problem["detail"] == "an account can have 3 event streams"
    hers[0].close()
    eventually(lambda: stream(alice).status == 200)


@pytest.mark.real_time("the buffers of real sockets")
def test_a_reader_who_does_not_read_is_dropped_and_resumes(stream: Open) -> None:
    with site(chat={"rate": 0, "max_streams": 1}) as s:
        alice, bob = App(s), App(s)
        hers = stream(alice).ready()
        hers.http.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        texts = []
        while (again := stream(alice, hers.cursor)).status == 429:
            texts += [f"{len(texts) + n} {'x' * 50_000}" for n in range(10)]
            assert len(texts) < 400
            for text in texts[-10:]:
                backend(bob).send(alice, text)
        assert texts_of(again.until("entry", text=texts[-1])) == texts


def test_idle_streams_cost_no_storage_calls(stream: Open) -> None:
    jwt = javascript.SETTINGS["host_types"]["people"]["plugins"]["jwt"]
    with site({"auth": ["jwt", "internal"]}, jwt=jwt) as s:
        def calls_in_five_minutes(streams: list[Stream]) -> float:
            time.sleep(120)
            before = metric(s, "storage_operations_total")
            time.sleep(300)
            assert all(x.block() == IDLE for x in streams for _ in range(13))
            return metric(s, "storage_operations_total") - before

        apps = [App(s) for _ in range(30)]
        logins = [*apps[:10], *(with_login_token(app, 3600) for app in apps[10:20]),
                  *(with_token(app, user=app.jid, days=1)[0] for app in apps[20:])]
        without = calls_in_five_minutes([])
        assert calls_in_five_minutes([stream(app).ready() for app in logins]) < without + 10


@pytest.mark.parametrize("plugin", ["chat", "http-api"])
def test_a_stream_ends_with_its_plugins(stream: Open, plugin: str) -> None:
    with site(**{"account-page": mk.off("it needs http-api"), "console": mk.off("so does this")}) as s:
        alice, bob = App(s), App(s)
        hers = stream(alice).ready()
        eventually(lambda: is_listed(s, alice))
        s.ctl("plugin", "stop", plugin)
        assert hers.rest() == []
        eventually(lambda: not is_listed(s, alice))
        s.ctl("plugin", "start", plugin)
        alice.entry(bob, bob.send(alice, "later"))
        assert texts_of(stream(alice, hers.cursor).until("ready")) == ["later"]


@pytest.mark.real_time("an upgrade starts a new process")
def test_an_upgrade_leaves_nobody_online(stream: Open) -> None:
    with site() as s:
        alice = App(s)
        hers = stream(alice).ready()
        eventually(lambda: is_listed(s, alice))
        s.ctl("upgrade")
        assert hers.rest() == []
        eventually(lambda: not is_listed(s, alice))
        assert [name for name, _ in stream(alice, hers.cursor).until("ready")] == ["changed", "ready"]

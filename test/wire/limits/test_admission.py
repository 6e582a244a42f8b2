"""Every way in waits for the write-behind queue, or is refused (core/store/README.md, "Admission")."""

import contextlib
import itertools
import os
import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest

from mk import database, name, text
from mk.api import Api, basic
from mk.backends import metric
from mk.component import Component, listen
from mk.dqlite import eventually
from mk.light import Room as Group
from mk.muc import Room
from mk.pubsub import ENTRY, PUBSUB, Stage, ok
from support.chat import ROOT, App, changes
from support.chat import listen as listen_http
from support.mam import all_bodies

MEMORY = 1 << 20
LONG = "x" * 20000
_schemas = itertools.count()


@pytest.fixture
def site(make_server: Any) -> Any:
    def make(server: Any = None, **storage: Any) -> Any:
        db, schema = database.shared("pgsql"), "admission%d" % next(_schemas)
        config = changes(component={"secret": "secret"}, echo={}, heap={})
        config["host_types"]["people"]["plugins"]["muc-light"] = {"message_rate": 0}
        config["server"] = server or {}
        config["storage"] = {"default": "pgsql", "backends": {"pgsql": db.settings_for(schema)}, **storage}
        s = listen_http(make_server(config, start=False))
        listen(s)
        s.config["server"]["plugin_dirs"] = [os.path.join(s.build, d) for d in ("modules-test", "modules")]
        s.db, s.schema = db, schema
        return s.start()

    return make


def locked(s: Any) -> Any:
    return s.db.locked(s.schema, "archive_box")


def read_only(s: Any, table: str = "archive_box") -> Any:
    return s.db.locked(s.schema, table + " IN SHARE MODE")


def slow_down(s: Any, seconds: float, table: str = "archive_box") -> None:
    s.db.psql(
        """CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN PERFORM pg_sleep(%f * (SELECT count(*) FROM added)); RETURN NULL; END $$;
        CREATE TRIGGER slow AFTER INSERT ON %s REFERENCING NEW TABLE AS added
            FOR EACH STATEMENT EXECUTE FUNCTION slow()"""
        % (seconds, table),
        schema=s.schema,
    )


def queued(s: Any, what: str = "bytes") -> int:
    return int(s.request("stats")["rows"][0][what + "_to_be_written"])


def next_text(c: Any) -> str:
    return str(text(c.until(lambda e: name(e) == "message" and text(e, "body")), "body"))


@contextlib.contextmanager
def writing(c: Any, data: str) -> Iterator[None]:
    """In a thread, because the server may stop reading."""
    c.sock.settimeout(120)
    thread = threading.Thread(target=c.sock.sendall, args=[data.encode()], daemon=True)
    thread.start()
    yield
    thread.join()


@contextlib.contextmanager
def full(s: Any, connect: Any) -> Iterator[Any]:
    """One account has filled the queue behind a locked table."""
    filler, reader = connect(s.account(), server=s), connect(s.account(), server=s, presence="")
    stanza = "<message type='chat' to='%s'><body>%s</body></message>" % (reader.bare, "x" * 2000)
    filler.message(reader.bare, "first")
    assert next_text(reader) == "first"
    with contextlib.ExitStack() as stack, read_only(s):
        stack.enter_context(writing(filler, stanza * 700))
        eventually(lambda: queued(s) >= MEMORY)
        yield filler.account


def until_refused(post: Any) -> Any:
    """The first answer other than 200 or 204. The posts before it must fit into the reserve of the queue."""
    answers = (post() for _ in range(100))
    return next(answer for answer in answers if answer.status not in (200, 204))


@pytest.mark.parametrize("way", ["chat", "message write", "message send", "webhook", "graphql",
                                 "graphql as a user", "admin-rest", "announce online", "announce all"])
def test_http_is_refused_while_the_queue_is_full(site: Any, connect: Any, way: str) -> None:
    s = site(append_memory=MEMORY)
    ann, bob = App(s), connect(s.account(), server=s, presence="")
    who, path = basic(*ROOT), "/api/" + way.replace(" ", "/")
    body: dict[str, str] = {"from": ann.jid, "to": bob.bare}
    if way == "chat":
        who, path, body = ann.who, "/api/v1/accounts/%s/chats/%s/messages" % (ann.jid, bob.bare), {}
    elif way == "webhook":
        room = Room("news@conference." + s.domain)
        room.create(bob, "bob", persistentroom=1)
        who, body = "", {}
        path = s.ctl_json("webhook", "create", room.jid, "CI")[0]["url"].removeprefix("https://" + s.domain)
    elif way.startswith("announce"):
        body = {"domain": s.domain}
    elif way == "graphql as a user":
        who = ann.who

    def post(words: str) -> Any:
        with Api(s.http, who or None) as api:
            if way == "admin-rest":
                stanza = "<message from='%s' to='%s'><body>%s</body></message>" % (ann.jid, bob.bare, words)
                return api.ask("POST", "/api/stanzas", {"stanza": stanza})
            if way.startswith("graphql"):
                send = 'mutation { stanza { sendMessage(from: "%s", to: "%s", body: "%s") { id } } }'
                return api.ask("POST", "/api/graphql", {"query": send % (ann.jid, bob.bare, words)})
            return api.ask("POST", path, {**body, "text": words})

    assert post("before").status in (200, 204)
    assert next_text(bob) == "before"
    with full(s, connect):
        answer = until_refused(lambda: post("y" * 4000))
        assert (answer.status, answer["retry-after"]) == (503, "5")
        assert post("refused " * 500).status == 503
    eventually(lambda: post("after").status in (200, 204))
    assert next(words for words in iter(lambda: next_text(bob), None) if words[0] != "y") == "after"


@pytest.mark.parametrize("method", ["POST", "GET"])
@pytest.mark.parametrize("path", ["/echo/send", "/echo/job/send"])
def test_a_plugin_that_knows_nothing_of_admission(site: Any, connect: Any, method: str, path: str) -> None:
    s = site(append_memory=MEMORY)
    bob, ann = connect(s.account(), server=s, presence=""), App(s)

    def ask(method: str, path: str, body: Any = None, who: Any = None) -> Any:
        with Api(s.http, who) as api:
            return api.ask(method, path, body)

    def send() -> Any:
        answer = ask(method, "%s?to=%s&bytes=40000" % (path, bob.bare))
        assert answer.status != 200 or len(next_text(bob)) == 40000
        return answer

    assert send().status == 200
    with locked(s):
        answer = until_refused(send)
        assert (answer.status, answer["retry-after"]) == (503, "5")
        assert queued(s) < 1.5 * MEMORY
        for reading in "/echo", "/health", "/metrics", "/api/v1/accounts/%s/blocks" % ann.jid:
            assert ask("GET", reading, who=basic(*ROOT)).status == 200
        count = {"query": '{ account { countUsers(domain: "%s") } }' % s.domain}
        assert ask("POST", "/api/graphql", count, basic(*ROOT)).status == 200
        assert ask("POST", "/api/session/kick", {"jid": bob.jid}, basic(*ROOT)).status == 200
    eventually(lambda: ask(method, "%s?to=%s&bytes=1" % (path, bob.bare)).status == 200)


@pytest.mark.simulated(only=True)
def test_a_full_queue_stalls_neither_logins_nor_quiet_users(site: Any, connect: Any) -> None:
    s = site({"workers": 1}, append_memory=MEMORY)
    accounts, app = [s.account(), s.account()], App(s)

    def log_in(account: Any) -> Any:
        c = connect(account, server=s, presence="")
        for request in "<query xmlns='jabber:iq:roster'/>", "<blocklist xmlns='urn:xmpp:blocking'/>":
            assert c.iq("get", request).get("type") == "result"
        return c

    with full(s, connect) as filler:
        time.sleep(3)
        began = time.monotonic()
        ann, bob = map(log_in, accounts)
        for words in "abc":
            ann.message(bob.bare, words)
            assert next_text(bob) == words
        app.ok("POST", "/chats/%s/messages" % bob.bare, {"text": "by HTTP"})
        assert next_text(bob) == "by HTTP"
        for account in bob.account, filler:     # their own rows are queued
            log_in(account)
        assert time.monotonic() - began < 2


@pytest.mark.simulated(only=True)
def test_requests_that_add_rows_wait(site: Any, connect: Any) -> None:
    s = site(append_memory=MEMORY)
    pubsub = Stage(s, connect)
    ann, bob = pubsub.person(), pubsub.person()
    node = pubsub.node(ann, notification_type="normal", persist_items=0)
    ok(node.subscribe(bob))
    bob.close()
    ok(node.publish(ann, "first", ENTRY % "first"))
    request = ("<iq type='set' id='p' to='%s'><pubsub xmlns='%s'><publish node='%s'><item>%s</item></publish>"
               "</pubsub></iq>" % (node.at, PUBSUB, node.node, ENTRY % LONG))
    with contextlib.ExitStack() as stack, read_only(s, "offline_message"):
        stack.enter_context(writing(ann, request * 150))
        eventually(lambda: queued(s) >= MEMORY / 2)
        time.sleep(5)
        assert queued(s) < 1.5 * MEMORY


@pytest.mark.simulated(only=True)
def test_a_broadcast_waits_and_reaches_everybody(site: Any, connect: Any) -> None:
    s = site(append_memory=MEMORY)
    accounts = [s.account() for _ in range(60)]
    with read_only(s), read_only(s, "offline_message"):
        s.ctl("announce", "broadcast", s.domain, "news", "x" * 50000)
        eventually(lambda: queued(s) >= MEMORY / 2)
        time.sleep(3)
        assert queued(s) < 1.5 * MEMORY
    eventually(lambda: s.ctl_json("announce", "broadcasts", s.domain)[0]["state"] == "finished")
    for account in accounts:
        assert len(next_text(connect(account, server=s, presence=""))) == 50000


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("command", ["online", "all"])
def test_waiting_announcements_are_limited(make_server: Any, connect: Any, command: str) -> None:
    s = make_server(changes(announce={"rate": 1}))
    for _ in range(5):
        connect(s.account(), server=s, presence="")
    results = (s.ctl("announce", command, s.domain, "x" * 60000, check=False) for _ in range(100))
    assert "try again later" in next(r for r in results if r.returncode != 0).stderr


@pytest.mark.simulated(only=True)
def test_a_component_waits_and_loses_nothing(site: Any, connect: Any) -> None:
    s = site({"workers": 1}, append_memory=MEMORY)  # so that rows are queued as fast as they are read
    bob = connect(s.account(), server=s, presence="")
    texts = ["%d %s" % (k, LONG) for k in range(150)]
    with Component(s, s.component_port, "irc." + s.domain).login("secret") as gateway:
        stanza = "<message from='a@irc.%s' to='%s' type='chat'><body>%%s</body></message>"
        stanza %= s.domain, bob.bare
        gateway.send(stanza % "first")
        assert next_text(bob) == "first"
        with contextlib.ExitStack() as stack:
            with locked(s):
                stack.enter_context(writing(gateway, "".join(stanza % words for words in texts)))
                eventually(lambda: queued(s) >= MEMORY)
                time.sleep(2)
                assert queued(s) < 1.5 * MEMORY
            assert [next_text(bob) for _ in texts] == texts


def heap(s: Any) -> int:
    row = s.command("heap")["rows"][0]
    return int(row["peak_of_arenas"] + row["mapped"])


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("way, size", [("client", 20000), ("component", 4000), ("chat", 20000)])
def test_messages_for_a_held_recipient_count(site: Any, connect: Any, way: str, size: int) -> None:
    """They have no rows yet. The first one holds the account until its block list can be read."""
    s = site(append_memory=MEMORY)
    bob, ann, cleo = s.account(), App(s), connect(s.account(), server=s, presence="")
    texts = ["%d %s" % (k, "x" * size) for k in range(10 * MEMORY // size)]
    with contextlib.ExitStack() as stack:
        sender, name_ = connect(ann.account, server=s), ""
        if way == "component":
            sender = stack.enter_context(Component(s, s.component_port, "irc." + s.domain).login("secret"))
            name_ = " from='a@irc.%s'" % s.domain
        stanza = "<message%s to='%s' type='chat'><body>%%s</body></message>" % (name_, bob.jid)
        ann.send(cleo.account, "first")
        assert next_text(cleo) == "first"
        before = heap(s)
        with s.db.locked(s.schema, "privacy_lists"):
            if way == "chat":
                statuses = (ann.post(bob, text=words)[0] for words in texts)
                texts = texts[:len(list(itertools.takewhile(lambda status: status == 200, statuses)))]
                assert ann.post(bob, text="refused")[0] == 503
            else:
                stack.enter_context(writing(sender, "".join(stanza % words for words in texts)))
                time.sleep(3)
            assert s.sanitized or heap(s) - before < 6 * MEMORY
            cleo.message(cleo.jid, "quiet")
            assert next_text(cleo) == "quiet"
    reader = connect(bob, server=s, presence="")
    assert [next_text(reader) for _ in texts[:100]] == texts[:100]


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("way", ["configure", "operator", "chat"])
def test_requests_wait_for_the_copies_of_earlier_ones(site: Any, connect: Any, way: str) -> None:
    """The queue of rows has room here, because the copies wait in the room's queue."""
    s = site(append_memory=16 * MEMORY)
    ann, group = App(s), Group("all@muclight." + s.domain)
    members = [s.account() for _ in range(100)]
    users = "".join("<user affiliation='member'>%s</user>" % m.jid for m in members)
    owner = connect(ann.account, server=s, presence="")  # or else storing her own copy would hold her up
    assert group.set(owner, "create", "<occupants>%s</occupants>" % users) is None
    slow_down(s, 0.002, "offline_message")

    def change(k: int) -> int:
        fields = {"fields": "subject=%d" % k}
        if way == "chat":
            return ann.post(group, text=str(k))[0]
        if way == "configure":
            return ann("PATCH", "/light-rooms/%s/config" % group.jid, fields)[0]
        with Api(s.http, basic(*ROOT)) as api:
            return int(api("PATCH", "/api/v1/light-rooms/%s/config" % group.jid, fields)[0])

    assert next((status for status in map(change, range(400)) if status not in (200, 204)), None) == 503
    s.ctl("muc-light", "affiliation", group.jid, members[0].jid, "none")
    App(s).send(members[1], "quiet")
    s.db.psql("DROP TRIGGER slow ON offline_message", schema=s.schema)
    eventually(lambda: change(400) in (200, 204))


def bulk(s: Any, connect: Any, count: int) -> Any:
    """Connects a client, which sends so many messages to an account without presence."""
    c = connect(s.account(), server=s)
    stanza = "<message type='chat' to='%s'><body>b</body></message>" % connect(s.account(), server=s).bare
    return writing(c, stanza * count)


@pytest.mark.simulated(only=True)
def test_a_bulk_sender_leaves_the_history_to_the_others(site: Any, connect: Any) -> None:
    s = site()
    ann, bob = (connect(s.account(), server=s, presence="") for _ in range(2))
    slow_down(s, 0.004)
    with bulk(s, connect, 2500):
        for k in range(5):
            began = time.monotonic()
            ann.message(bob.bare, str(k))
            assert next_text(bob) == str(k)
            assert time.monotonic() - began < 0.5
            assert all_bodies(ann) == [str(n) for n in range(k + 1)]
            assert time.monotonic() - began < 6
    eventually(lambda: metric(s, "storage_append_held_back_total") > 0)


@pytest.mark.simulated(only=True)
def test_a_bulk_sender_goes_on_while_the_database_takes_nothing(site: Any, connect: Any) -> None:
    s = site()
    sending = bulk(s, connect, 1500)
    with locked(s), sending:
        eventually(lambda: queued(s, "rows") >= 3000)


@pytest.mark.simulated(only=True)
def test_a_refusal_does_not_wait_for_the_archive(site: Any, connect: Any) -> None:
    s = site()
    ann, bob, eve = App(s), App(s), App(s)
    phone, bobs = (connect(app.account, server=s, presence="") for app in (ann, bob))
    eve.ok("PUT", "/blocks/" + ann.jid, {})
    bobs.message(ann.jid, "first")
    assert next_text(phone) == "first"
    with locked(s):
        phone.message(eve.jid, "Hi", id_="c1")
        phone.until(lambda e: e.get("type") == "error", timeout=3)
        bobs.message(ann.jid, "second")
        phone.until(lambda e: text(e, "body") == "second", timeout=3)
    assert [m["kind"] for m in ann.history(eve)] == ["message", "failed"]

"""Every way in waits for the write-behind queue, or is refused (core/store/README.md, "Admission")."""

import contextlib
import itertools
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
from mk.muc import Room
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
        config = changes(component={"secret": "secret"})
        config["server"] = server or {}
        config["storage"] = {"default": "pgsql", "backends": {"pgsql": db.settings_for(schema)}, **storage}
        s = listen_http(make_server(config, start=False))
        listen(s)
        s.db, s.schema = db, schema
        return s.start()

    return make


def locked(s: Any) -> Any:
    return s.db.locked(s.schema, "archive_box")


def slow_down(s: Any, seconds: float) -> None:
    s.db.psql(
        """CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN PERFORM pg_sleep(%f * (SELECT count(*) FROM added)); RETURN NULL; END $$;
        CREATE TRIGGER slow AFTER INSERT ON archive_box REFERENCING NEW TABLE AS added
            FOR EACH STATEMENT EXECUTE FUNCTION slow()"""
        % seconds,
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


@pytest.mark.parametrize("way", ["chat", "message write", "message send", "webhook"])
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
    filler = connect(s.account(), server=s)

    def post(words: str) -> Any:
        with Api(s.http, who or None) as api:
            return api.ask("POST", path, {**body, "text": words})

    assert post("before").status == 200
    assert next_text(bob) == "before"
    flood = "<message type='chat' to='%s'><body>%s</body></message>" % (ann.jid, LONG) * 70
    with writing(filler, flood), locked(s):
        eventually(lambda: queued(s) >= MEMORY)
        answer = post("refused")
        assert (answer.status, answer["retry-after"]) == (503, "5")
    eventually(lambda: post("after").status == 200)
    assert next_text(bob) == "after"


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

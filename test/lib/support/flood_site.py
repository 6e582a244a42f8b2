"""The servers and people of one cell of wire/limits/test_floods.py, and what can be short there."""

import collections
import contextlib
import copy
import itertools
import os
import re
import socket
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import mk
from mk import component, database, name, text
from mk.dqlite import eventually
from mk.hook import Hook
from mk.light import Room
from mk.nodes import Nodes, where
from mk.regions import Regions
from mk.server import DOMAIN, merge
from support.chat import ROOT
from support.slow_readers import log_in

MEMORY = 32 << 20
MEMBERS = 1000
GATEWAY = "gateway." + DOMAIN
LABEL = re.compile(r"\b(?:flood|quiet)\d+\b")
SETTINGS = {
    "limits": {"memory": MEMORY},
    "storage": {"append_queue": 2000, "journal": {"segment": "1MB"}},
    # No rate stops the flood before it reaches the queues.
    "host_types": {"people": {"plugins": {
        "heap": {}, "http-api": {"accounts": True}, "chat": {"rate": 0}, "muc": {"message_rate": 0},
        "muc-light": {"message_rate": 0}, "webhook": {"rate": 1000000, "max_text": "40KB"},
        "component": {"components": {GATEWAY: {"secret": "secret", "message": True}}}}}},
}
_schemas = itertools.count()


def in_background(work: Callable[[], object]) -> threading.Thread:
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread


def happens(condition: Callable[[], object], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.1)
    return bool(condition())


class Reader:
    """Reads a stream in the background, while `may_read` is set. It counts the labels in the texts of
    messages, and keeps the ids of errors."""

    def __init__(self, keeps_all: bool = False) -> None:
        self.keeps_all = keeps_all
        self.elements: list[Any] = []
        self.got: collections.Counter[str] = collections.Counter()
        self.errors: set[str] = set()
        self.end: Exception | None = None
        self.may_read = threading.Event()
        self.may_read.set()

    def start(self, client: Any) -> "Reader":
        in_background(lambda: self.read(client))
        return self

    def read(self, client: Any) -> None:
        try:
            while self.may_read.wait():
                el = client.recv(3600)
                if self.keeps_all:
                    self.elements.append(el)
                if name(el) != "message":
                    continue
                if el.get("type") == "error":
                    self.errors.add(el.get("id"))
                elif label := LABEL.match(text(el, "body") or ""):
                    self.got[label[0]] += 1
        except Exception as e:
            self.end = e


class Site:
    """`home` has the recipient and the quiet users, and keeps its data in PostgreSQL. The sender comes to
    `entry`, which is the same server, another node or another region."""

    def __init__(self, stack: contextlib.ExitStack, layout: str, *changes: dict[str, Any],
                 prepare: Callable[["Site", Any], None]) -> None:
        self.stack, self.layout = stack, layout
        self.db, self.schema = database.shared("pgsql"), "flood%d" % next(_schemas)
        self.told: set[str] = set()
        self.hook_seconds = 0.0
        self.heap = 0
        stack.callback(self.db.psql, "DROP SCHEMA IF EXISTS %s CASCADE" % self.schema)
        if layout == "regions":
            made: Any = Regions(2)
        else:
            made = Nodes(2, db=self.db) if layout == "nodes" else mk.Server()
        stack.callback(made.close)
        self.servers = getattr(made, "servers", [made])
        self.home, self.entry = self.servers[0], self.servers[-1]
        for s in self.servers:
            self.configure(s, changes)
            prepare(self, s)
        made.start()
        self.reserved = [s.command("heap")["rows"][0]["mapped"] for s in self.servers]
        if layout == "nodes":
            made.agree()
        self.sender, self.recipient = self.account("sender", self.entry), self.account("zoe", self.home)
        self.client = self.log_in(self.home, self.recipient).available()
        self.reader = Reader()

    def configure(self, s: Any, changes: tuple[dict[str, Any], ...]) -> None:
        config = s.config
        config["server"]["plugin_dirs"].append(os.path.join(s.build, "modules-test"))
        config["host_types"] = {"people": config["host_types"]["people"]}
        config["domains"] = {d: config["domains"][d] for d in (s.domain, s.other)}
        backend = self.db.settings_for(self.schema)
        config["storage"] = ({"default": "sqlite"} if self.layout == "regions" and s is self.entry
                             else {"default": "pgsql", "backends": {"pgsql": backend}})
        for change in SETTINGS, *changes:
            merge(config, copy.deepcopy(change))
        s.http = s.ws_port = s.bosh_port = s.add_http(
            unsafe_plain_without_tls=True, admin_user=ROOT[0], admin_password=ROOT[1])
        s.admin_rest = s.add_http(admin_user=ROOT[0], admin_password=ROOT[1], routes=["admin-rest"])
        component.listen(s)

    def address(self, prefix: str, host: str, server: Any) -> str:
        """One whose home is that server."""
        addresses = ("%s%d@%s" % (prefix, k, host) for k in itertools.count())
        return next(a for a in addresses if self.layout != "nodes" or where(server, a) == server.name)

    def account(self, prefix: str, server: Any, domain: str = DOMAIN) -> Any:
        return server.account(self.address(prefix, domain, server).partition("@")[0], domain)

    def keep(self, client: Any) -> Any:
        """Its connection ends before the servers stop."""
        self.stack.callback(client.hang_up)
        return client

    def log_in(self, server: Any, account: Any, kind: str = "tcp") -> Any:
        return self.keep(log_in(server, account, kind))

    def add_members(self) -> list[str]:
        """The accounts of a large group, but for sender and recipient. They stay offline."""
        self.home.account("user0")
        self.db.copy_account(self.schema, MEMBERS - 3)
        return ["user%d@%s" % (k, DOMAIN) for k in range(MEMBERS - 2)]

    def make_group(self, sender: str) -> str:
        room = Room(self.address("all", "muclight." + DOMAIN, self.home))
        users = "".join("<user affiliation='member'>%s</user>" % u for u in (sender, *self.add_members()))
        assert room.set(self.client, "create", "<occupants>%s</occupants>" % users) is None
        return str(room.jid)

    def stats(self, field: str) -> int:
        return sum(s.request("stats")["rows"][0][field] for s in self.servers)

    def until_written(self) -> None:
        """A second without rows, because a fan-out comes in parts."""
        eventually(lambda: not happens(lambda: self.stats("rows_to_be_written"), 1))

    def measure_heap(self) -> None:
        """The large blocks of the start are left out, since few of their pages are ever touched. The rest is
        within a few megabytes of what the kernel counts."""
        for s, reserved in zip(self.servers, self.reserved):
            row = s.command("heap")["rows"][0]
            self.heap = max(self.heap, row["peak_of_arenas"] + row["mapped"] - reserved)


# ---- what is short ------------------------------------------------------------------------------


class Shortage:
    has_events = False

    def prepare(self, site: Site, server: Any) -> None:
        """Before the server starts."""

    def lasting(self, site: Site) -> contextlib.AbstractContextManager[None]:
        raise NotImplementedError


class SlowDatabase(Shortage):
    """An archive's row takes 4 ms."""

    FUNCTION = """CREATE OR REPLACE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN PERFORM pg_sleep(%f * (SELECT count(*) FROM added)); RETURN NULL; END $$;"""
    TRIGGER = """CREATE OR REPLACE TRIGGER slow AFTER INSERT ON archive_box REFERENCING NEW TABLE AS added
        FOR EACH STATEMENT EXECUTE FUNCTION slow()"""

    @contextlib.contextmanager
    def lasting(self, site: Site) -> Iterator[None]:
        site.db.psql(self.FUNCTION % 0.004 + self.TRIGGER, schema=site.schema)
        yield
        site.db.psql(self.FUNCTION % 0, schema=site.schema)


class LockedTable(Shortage):
    """No archive can be read or written."""

    def lasting(self, site: Site) -> Any:
        return site.db.locked(site.schema, "archive_box")


class FullJournal(Shortage):
    """Somebody else has filled the journal, which can't shrink while the archives are locked."""

    def prepare(self, site: Site, server: Any) -> None:
        if server is site.home:
            server.config["storage"]["journal"] = {"max": "512KB", "segment": "128KB"}

    @contextlib.contextmanager
    def lasting(self, site: Site) -> Iterator[None]:
        account = site.account("filler%d-" % len(site.home.accounts), site.home, site.home.other)
        filler = site.log_in(site.home, account, "tcp+sm").available()
        time.sleep(1)  # His login reads the archive, and must not meet the lock.
        reader = Reader().start(filler)
        with site.db.locked(site.schema, "archive_box"):
            for k in range(100):
                filler.message(filler.jid, "flood%d %s" % (k, "x" * 20000))
                assert happens(lambda: len(reader.got) > k or reader.errors, 5)
                if reader.errors:
                    break
            else:
                raise AssertionError("the journal does not fill")
            yield


class SlowWebhook(Shortage):
    """The receiver of events needs 50 ms for a request."""

    has_events = True

    def prepare(self, site: Site, server: Any) -> None:
        def take(body: bytes) -> None:
            time.sleep(site.hook_seconds)
            site.told.update(re.findall(r"quiet\d+", body[:2000].decode(errors="replace")))

        hook = site.stack.enter_context(Hook())
        site.stack.callback(hook.shutdown)
        hook.status_for = take
        server.config["host_types"]["people"]["plugins"]["events"] = {"url": hook.url}

    @contextlib.contextmanager
    def lasting(self, site: Site) -> Iterator[None]:
        site.hook_seconds = 0.05
        yield


class RecipientDoesNotRead(Shortage):
    @contextlib.contextmanager
    def lasting(self, site: Site) -> Iterator[None]:
        site.reader.may_read.clear()
        yield
        site.reader.may_read.set()


SHORTAGES = {"slow-database": SlowDatabase(), "locked-table": LockedTable(), "full-journal": FullJournal(),
             "slow-webhook": SlowWebhook(), "unread": RecipientDoesNotRead()}


def limit_send_buffer(client: Any) -> Any:
    """Loopback would take megabytes that the server has not asked for."""
    client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 65536)
    return client

"""The faults of test/bench/soak. Each method of Faults causes one, and undoes it before it returns."""

import contextlib
import itertools
import os
import resource
import signal
import socket
import sqlite3
import threading
import time
from collections.abc import Iterator

from mk import Account, AuthFailed, Client, Server, contacts, muc, pubsub
from mk.relay import Relay
from mk.server import DOMAIN


class Network(Relay):
    """The way from the phones to the server. While `is_up` is cleared, it carries no bytes."""

    def __init__(self, server: Server) -> None:
        self.port = server.new_port()
        self.is_up = threading.Event()
        self.is_up.set()
        super().__init__(socket.create_server(("127.0.0.1", self.port)), ("127.0.0.1", server.port_tls))

    def alter(self, data: bytes, sends: bool) -> bytes:
        self.is_up.wait()
        return data


class Faults:
    # The process survives these, so whatever they leak adds up.
    SURVIVED = ("cut_connections", "lose_packets", "stop_reading", "bad_logins", "freeze", "reload",
                "lock_database", "backup", "fill_disk", "exhaust_descriptors", "remove_accounts")
    RESTARTS = ("upgrade", "kill")

    def __init__(self, server: Server, network: Network, seconds: float) -> None:
        """seconds: how long a fault lasts, if it has a duration."""
        self.server, self.network, self.seconds = server, network, seconds
        self.numbers = itertools.count()

    @contextlib.contextmanager
    def visitor(self) -> Iterator[Client]:
        """A new account that is logged in, and removed at the end while it still is."""
        account = self.server.account(f"visitor{next(self.numbers)}")
        with self.server.client(account).login(tls="direct") as client:
            yield client
            self.server.ctl("account", "unregister", account.jid)

    @contextlib.contextmanager
    def lowered(self, limit: int, value: int) -> Iterator[None]:
        before = resource.prlimit(self.server.pid, limit)
        resource.prlimit(self.server.pid, limit, (value, before[1]))
        try:
            yield
        finally:
            resource.prlimit(self.server.pid, limit, before)

    def cut_connections(self) -> None:
        """every connection breaks, and the phones resume"""
        self.network.cut()

    def lose_packets(self) -> None:
        """the network swallows what both sides send, then the connections break"""
        self.network.is_up.clear()
        time.sleep(self.seconds)
        self.network.cut()
        self.network.is_up.set()

    def stop_reading(self) -> None:
        """a client stops reading, is sent more than its socket takes, and resets its connection"""
        with self.visitor() as sender, self.visitor() as reader:
            reader.available()
            reader.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            for _ in range(120):
                sender.message(reader.jid, "x" * 50000, "headline")
            sender.message(reader.jid, "a message that ends in offline storage")
            sender.settle(reader.bare)
            time.sleep(self.seconds)
            reader.reset()

    def bad_logins(self) -> None:
        """logins end in each of their stages: before TLS, in bad XML, in SASL, with a wrong password"""
        for _ in range(5):
            with self.server.client().connect(self.server.port_tls) as c:
                c.send("this is not TLS")
            with self.server.client().start("direct") as c:
                c.send("<a></b>")
                c.expect_closed()
            with self.server.client().start("direct") as c:
                c.auth("SCRAM-SHA-1", b"n,,n=nobody,r=0123456789abcdef")
                c.reset()
            with self.server.client(Account("nobody", DOMAIN, "wrong")) as c, contextlib.suppress(AuthFailed):
                c.login(tls="direct")

    def freeze(self) -> None:
        """the server is stopped by SIGSTOP"""
        pid = self.server.pid
        os.kill(pid, signal.SIGSTOP)
        try:
            time.sleep(self.seconds)
        finally:
            os.kill(pid, signal.SIGCONT)

    def reload(self) -> None:
        """one reload stops a plugin, and another starts it again"""
        plugins = self.server.config["host_types"]["people"]["plugins"]
        settings = plugins.pop("vcard4")
        self.server.write_config()
        self.server.ctl("reload")
        plugins["vcard4"] = settings
        self.server.write_config()
        self.server.ctl("reload")

    def lock_database(self) -> None:
        """another program holds the database's write lock"""
        with contextlib.closing(sqlite3.connect(self.server.path("data", "meerkat.db"), timeout=60)) as db:
            db.execute("BEGIN IMMEDIATE")
            time.sleep(self.seconds)

    def backup(self) -> None:
        """a backup is made"""
        self.server.ctl("backup", self.server.path("backup"))
        os.unlink(self.server.path("backup"))

    def fill_disk(self) -> None:
        """every write to a file fails, the journal's and the database's"""
        with self.lowered(resource.RLIMIT_FSIZE, 0):
            time.sleep(self.seconds)

    def exhaust_descriptors(self) -> None:
        """every connection breaks while the server can open no descriptor"""
        with self.lowered(resource.RLIMIT_NOFILE, 3):
            self.network.cut()
            time.sleep(self.seconds)

    def remove_accounts(self) -> None:
        """two new accounts become contacts, publish, chat and open a room, and are removed while online"""
        with self.visitor() as a, self.visitor() as b:
            contacts.befriend(a, b)
            pubsub.ok(pubsub.Node(a.bare, "urn:example:soak").publish(a, "current"))
            a.message(b.bare, "hello")
            room = muc.Room(f"{a.account.user}@conference.{DOMAIN}")
            room.create(a, "a")
            room.join(b, "b")
            room.say(b, "hello")
            room.settled(b, a)

    def upgrade(self) -> None:
        """`meerkatctl upgrade` hands the connections to a new process"""
        self.server.ctl("upgrade")

    def kill(self) -> None:
        """kill -9, and a start"""
        self.server.restart(hard=True)

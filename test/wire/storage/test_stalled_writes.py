"""A write stalls on its way to the database until the server has given it up. When it arrives after all, it
must not undo what was written since."""

import contextlib
import os
import socket
import threading
import uuid

import pytest

from mk import database, riak
from mk.backends import until
from mk.redis import Redis
from mk.relay import Relay

WAIT = 60


class Stall(Relay):
    """Holds back the next request that contains `mark`, also if its sender closes the connection."""

    def __init__(self, listener, target, family):
        self.mark, self.released, self.answered = None, threading.Event(), threading.Event()
        super().__init__(listener, target, family)

    def pump(self, pair, a, b, sends):
        with contextlib.suppress(OSError):
            while data := a.recv(1 << 20):
                if sends and self.mark and self.mark in data:
                    self.mark, self.held = None, pair
                    self.released.wait(10 * WAIT)
                    return b.sendall(data)
                if self.released.is_set() and pair == self.held:
                    a.shutdown(socket.SHUT_WR)     # the database finishes the request, and then closes
                    while a.recv(1 << 20):
                        pass
                    break
                b.sendall(data)
        if self.released.is_set() and pair == self.held:
            self.answered.set()
        self.end(pair)

    def release(self):
        assert not self.mark, "no request has stalled"
        self.released.set()
        assert self.answered.wait(WAIT)
        self.released.clear()
        self.answered.clear()


@contextlib.contextmanager
def backend(kind, prefix):
    """Its settings, and the address at which it listens."""
    if kind == "redis":
        with contextlib.closing(Redis()) as db:
            yield db.settings_for(prefix, timeout="2s"), db.path("socket")
    elif kind == "riak":
        settings = riak.shared().settings_for(prefix, timeout="2s")
        host, _, port = settings["host"].split(",")[0].partition(":")
        yield settings, (host, int(port or settings["port"]))
    elif kind == "cassandra":
        db = database.shared(kind)
        yield db.settings_for(prefix, timeout="10s"), (db.address, db.port)
    else:
        db = database.shared(kind)
        plain = {"sslmode" if kind == "pgsql" else "tls": "disable"}
        yield db.settings_for(prefix, statement_timeout="1s", **plain), db.socket_in(db.folder)[0]


@pytest.fixture
def stalling(kind, make_server):
    """A server that has private XML in this backend, and the relay in between."""
    with backend(kind, "stall_%d_%s" % (os.getpid(), uuid.uuid4().hex[:8])) as (settings, target):
        listener = socket.create_server(("127.0.0.1", 0))
        settings.update(host="127.0.0.1", port=listener.getsockname()[1])
        family = socket.AF_UNIX if isinstance(target, str) else socket.AF_INET
        with contextlib.closing(Stall(listener, target, family)) as stall:
            server = make_server(start=False)
            server.config["storage"] = {"default": "sqlite", "private": kind,
                                        "backends": {"sqlite": {}, kind: settings}}
            yield server.start(), stall
            server.stop()


@pytest.mark.outside("starts MariaDB")
@pytest.mark.parametrize("kind", ["pgsql", "mysql", "redis", "riak",
                                  pytest.param("cassandra", marks=pytest.mark.heavy)])
def test_a_stalled_write_undoes_nothing(stalling, kind):
    server, stall = stalling
    user = server.account().jid

    def put(text):
        return server.request("private set", user=user, element="<n xmlns='urn:example'>%s</n>" % text)["ok"]

    def erase():
        return server.ctl("storage", "erase", user, check=False).returncode == 0

    def stored():
        return server.request("private get", user=user, name="n", namespace="urn:example")

    until(lambda: put("first"), WAIT)
    stall.mark = b"second"
    put("second")
    until(lambda: put("third"), WAIT)
    stall.release()
    assert "third" in str(stored())

    stall.mark = b"fourth"
    put("fourth")
    until(erase, WAIT)
    stall.release()
    assert stored().get("code") == "not-found"

    if kind == "mysql":                # it has another check for the deletion of a range
        stall.mark = b"DELETE FROM"
        erase()
        until(lambda: put("fifth"), WAIT)
        stall.release()
        assert "fifth" in str(stored())

"""A Redis server that tests start and stop. Without redis-server such tests are skipped.

MEERKAT_VALKEY_BIN names the folder of a Valkey to take in its place.
"""

import os
import shutil
import signal
import subprocess

from . import certs
from .database import Database
from .server import Ports


def program(name):
    """The path of "server" or "cli", or None."""
    folder = os.environ.get("MEERKAT_VALKEY_BIN")
    return os.path.join(folder, "valkey-" + name) if folder else shutil.which("redis-" + name)


class Redis(Database):
    """
    Listens on a socket in its folder; address, port: there, too. keeps: what it has outlives it.
    """

    kind, user, ends, crashes = "redis", "redis", signal.SIGTERM, signal.SIGKILL

    def __init__(self, address=None, port=0, keeps=True, settings=()):
        if not program("server") or not program("cli"):
            import pytest              # not needed by what is no test
            pytest.skip("no Redis server: install the package redis-server")
        super().__init__("mk-redis-")
        self.settings = ["--port", str(port), *(["--bind", address] if address else []), "--save", "",
                         "--appendonly", "yes" if keeps else "no", *settings]
        self.start()

    def run(self):
        return self.spawn(program("server"), "--dir", self.folder, "--unixsocket",
                          self.path("socket"), *self.settings)

    def cli(self, *words):
        return subprocess.run([program("cli"), "-s", self.path("socket"), *words], capture_output=True,
                              text=True, timeout=60, stdin=subprocess.DEVNULL).stdout.strip()

    def answers(self):
        return self.cli("ping") == "PONG"

    def settings_for(self, prefix, **more):
        return {"plugin": "redis", "host": self.path("socket"), "prefix": prefix, **more}


class RedisWithTls(Redis):
    """Takes TLS at `port`, and asks for a client certificate. `certificate` and `key`, for localhost and
    self-signed, serve both sides."""

    def __init__(self, folder):
        certs.make(str(folder), "localhost")
        self.certificate, self.key = str(folder / "fullchain.pem"), str(folder / "privkey.pem")
        self.port, self.lock = Ports.take()
        super().__init__("127.0.0.1", keeps=False, settings=[
            "--tls-port", str(self.port), "--tls-cert-file", "fullchain.pem", "--tls-key-file", "privkey.pem",
            "--tls-ca-cert-file", "fullchain.pem"])

    def run(self):
        for file in self.certificate, self.key:
            shutil.copy(file, self.folder)
        self.own(self.folder)
        return super().run()

    def close(self):
        super().close()
        self.lock.close()


class Sentinel(Redis):
    """Watches the master at `master`, an address and a port, under a name. It decides alone."""

    def __init__(self, name, master, port, password):
        self.name, self.password = name, password
        super().__init__("127.0.0.1", port, keeps=False, settings=[
            "--requirepass", password, "--sentinel", "monitor", name, *map(str, master), "1"])

    def run(self):
        with open(self.path("conf"), "w"):     # it keeps there what it learns
            self.own(self.folder)
        return self.spawn(program("server"), self.path("conf"), "--sentinel", "--dir", self.folder,
                          "--unixsocket", self.path("socket"), *self.settings)

    def cli(self, *words):
        return super().cli("--no-auth-warning", "-a", self.password, *words)

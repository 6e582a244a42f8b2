"""A NATS server with JetStream that tests start and stop, on loopback. Without nats-server such tests are
skipped."""

import json
import shutil
import signal
import socket

from .database import Database
from .server import Ports


class Nats(Database):
    kind, user, ends, crashes = "nats", "nats", signal.SIGTERM, signal.SIGKILL

    def __init__(self, *settings, config=""):
        if not shutil.which("nats-server"):
            import pytest              # not needed by what is no test
            pytest.skip("no NATS: install nats-server")
        super().__init__("mk-nats-")
        self.port, self.lock = Ports.take()
        self.settings = settings
        if config:
            with open(self.path("conf"), "w") as f:
                f.write(config)
            self.own(self.folder)
            self.settings += ("--config", self.path("conf"))
        self.start()

    def run(self):
        return self.spawn(shutil.which("nats-server"), "--addr", "127.0.0.1", "--port", str(self.port),
                          "--jetstream", "--store_dir", self.path("data"), *self.settings)

    def connect(self):
        s = socket.create_connection(("127.0.0.1", self.port), 60)
        return s, s.makefile("rb")

    def answers(self):
        try:
            s, lines = self.connect()
        except OSError:
            return False
        with s, lines:
            return lines.readline().startswith(b"INFO")

    def ask(self, subject, body=None):
        """A request to JetStream's own API, and its answer."""
        text = json.dumps(body or {}).encode()
        s, lines = self.connect()
        with s, lines:
            lines.readline()
            s.sendall(b'CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\nSUB answer 1\r\n'
                      b"PUB %s answer %d\r\n%s\r\n" % (subject.encode(), len(text), text))
            while not (head := lines.readline().split())[0].endswith(b"MSG"):
                assert head != [b"-ERR"], head
            return json.loads(lines.read(int(head[-1])) or "{}")

    def messages(self, stream):
        """What the stream has: (subject, headers, body) of each."""
        import base64
        state = self.ask("$JS.API.STREAM.INFO." + stream).get("state", {})
        got = []
        for n in range(state.get("first_seq", 0) or 1, state.get("last_seq", 0) + 1):
            m = self.ask("$JS.API.STREAM.MSG.GET." + stream, {"seq": n})["message"]
            got.append((m["subject"], base64.b64decode(m.get("hdrs", "")).decode(),
                        base64.b64decode(m["data"]).decode()))
        return got

    def close(self):
        super().close()
        self.lock.close()

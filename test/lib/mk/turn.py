"""A real TURN server (coturn) on loopback."""

import os
import shutil
import socket
import subprocess
import tempfile
import time

from .server import Ports

PROGRAM = shutil.which("turnserver")


class Coturn:
    """Runs within `with`. It takes UDP, TCP and, given a certificate, TLS on its one port."""

    def __init__(self, *options: str, port: int = 0) -> None:
        self.port, self.lock = Ports.take()
        self.port = port or self.port  # a fixed one is for a test with a network of its own
        self.folder = tempfile.mkdtemp(prefix="mk-turn-")
        with open(os.path.join(self.folder, "log"), "w") as log:
            self.process = subprocess.Popen(
                ["turnserver", "-n", "--listening-ip=127.0.0.1", "--relay-ip=127.0.0.1", "--relay-threads=1",
                 "--listening-port=%d" % self.port, "--tls-listening-port=%d" % self.port, "--no-dtls",
                 "--realm=meerkat.test", "--no-cli", "--log-file=stdout", "--simple-log",
                 "--userdb=%s/db" % self.folder, "--pidfile=%s/pid" % self.folder, *options],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def log(self) -> str:
        with open(os.path.join(self.folder, "log"), errors="replace") as f:
            return f.read()

    def _answers(self, kind: int) -> bool:
        with socket.socket(socket.AF_INET, kind) as s:
            s.settimeout(1)
            try:
                s.connect(("127.0.0.1", self.port))
                s.send(bytes.fromhex("000100002112a442") + os.urandom(12))
                return bool(s.recv(1000))
            except OSError:
                return False

    def __enter__(self) -> "Coturn":
        deadline = time.monotonic() + 60
        while not (self._answers(socket.SOCK_DGRAM) and self._answers(socket.SOCK_STREAM)):
            assert self.process.poll() is None and time.monotonic() < deadline, self.log()
            time.sleep(0.02)
        return self

    def __exit__(self, *exception: object) -> None:
        self.process.kill()
        self.process.wait()
        self.lock.close()
        shutil.rmtree(self.folder, ignore_errors=True)

"""The library in etc/javascript: its package, and a Node process in which tests use it.

As a program, it lints and type-checks the library and the example. Nothing is installed in the checkout.
"""

import base64
import contextlib
import fcntl
import hashlib
import hmac
import json
import pathlib
import re
import select
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from mk.client import TIMEOUT, Timeout
from mk.relay import Relay
from mk.server import BUILD, ROOT, Server

SOURCE = pathlib.Path(ROOT, "etc", "javascript")
SECRET = "a secret that the backend shares with the server"
SETTINGS = {"host_types": {"people": {"auth": ["jwt", "internal"], "plugins": {"jwt": {
    "algorithm": "HS256", "secret": SECRET, "audience": "chat", "users": "existing",
    "bare_name_domains": "*"}}}}}


def npm(folder: pathlib.Path, *words: str) -> str:
    p = subprocess.run(["npm", "--no-audit", "--no-fund", "--prefer-offline", *words], cwd=folder, text=True,
                       stdin=subprocess.DEVNULL, capture_output=True, timeout=600)
    assert p.returncode == 0, p.stdout + p.stderr
    return p.stdout


@contextlib.contextmanager
def workshop() -> Iterator[pathlib.Path]:
    """A fresh copy of the library with its tools, which stay in the build folder."""
    folder = pathlib.Path(BUILD, "npm", "meerkat-chat")
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for old in ("src", "dist", "marketplace"):
            shutil.rmtree(folder / old, ignore_errors=True)
        shutil.copytree(SOURCE / "meerkat-chat", folder, dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns("node_modules", "dist", "*.tgz"))
        installed, wanted = folder / "node_modules" / "wanted", (folder / "package.json").read_text()
        if not installed.exists() or installed.read_text() != wanted:
            npm(folder, "install", "--ignore-scripts", "--no-package-lock")
            installed.write_text(wanted)
        yield folder


def package() -> pathlib.Path:
    """What `npm pack` makes of the sources."""
    sources = sorted([*SOURCE.glob("meerkat-chat/*.*"), *SOURCE.glob("meerkat-chat/src/*")])
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in sources)).hexdigest()
    with workshop() as folder:
        archive = folder / f"{digest[:16]}.tgz"
        if not archive.exists():
            (folder / npm(folder, "pack").split()[-1]).rename(archive)
        return archive


@contextlib.contextmanager
def project() -> Iterator[pathlib.Path]:
    """An app's folder outside the checkout, with the package installed."""
    with tempfile.TemporaryDirectory(prefix="mk-app-") as name:
        folder = pathlib.Path(name)
        (folder / "package.json").write_text('{"type": "module"}')
        npm(folder, "install", "--ignore-scripts", str(package()))
        yield folder


def token(user: str, lifetime: int = 3600, secret: str = SECRET) -> str:
    def encode(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    claims = {"sub": user, "aud": "chat", "exp": int(time.time()) + lifetime}
    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256", "typ": "JWT"}, claims))
    return signed + "." + encode(hmac.digest(secret.encode(), signed.encode(), "sha256"))


def add_web(s: Server) -> None:
    """One listener for WebSocket, files and the REST API. Before start."""
    s.add_websocket(plain=True)
    s.config["host_types"]["people"]["plugins"]["upload"]["url"] = f"http://127.0.0.1:{s.ws_port}"


class Network(Relay):
    """The way from one app to the server. It keeps the `answers`, and can swallow what either side sends."""

    def __init__(self, port: int) -> None:
        self.swallows_requests = self.swallows_answers = self.swallows_acknowledgements = False
        self.answers = bytearray()
        super().__init__(socket.create_server(("127.0.0.1", 0)), ("127.0.0.1", port))
        self.url = "ws://127.0.0.1:%d/xmpp-websocket" % self.listener.getsockname()[1]

    def alter(self, data: bytes, sends: bool) -> bytes:
        if not sends:
            self.answers += data
        if self.swallows_acknowledgements and not sends:
            data = re.sub(rb"(?s)\x81.<a [^>]*/>", b"", data)
        return b"" if (self.swallows_requests if sends else self.swallows_answers) else data

    def down(self) -> None:
        self.refuse = True
        self.cut()

    def up(self) -> None:
        self.swallows_requests = self.swallows_answers = self.swallows_acknowledgements = self.refuse = False


class Node:
    """Runs JavaScript in an app's folder; javascript.mjs has the names that it can use."""

    def __init__(self, folder: pathlib.Path) -> None:
        shutil.copy(pathlib.Path(__file__).with_suffix(".mjs"), folder)
        self.process = subprocess.Popen(["node", "javascript.mjs"], cwd=folder, text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def __call__(self, code: str, **values: Any) -> Any:
        """Sets the values as globals, runs the statements, and returns the last line's awaited value."""
        *statements, last = code.strip().splitlines()
        body = "\n".join([*statements, f"return ({last});"])
        print(json.dumps({"body": body, "values": values, "timeout": 2 * TIMEOUT}), file=self.process.stdin,
              flush=True)
        if not select.select([self.process.stdout], [], [], 3 * TIMEOUT)[0]:
            raise Timeout("Node does not answer")
        answer = json.loads(self.process.stdout.readline())
        if answer.get("error", "").startswith("Error: timed out"):
            raise Timeout(answer["error"])
        assert "error" not in answer, answer["error"]
        return answer.get("value")

    def close(self) -> None:
        """Node must end by itself once its clients are disconnected."""
        try:
            self.process.communicate(timeout=TIMEOUT)
        finally:
            self.process.kill()
        assert self.process.wait() == 0


def check() -> None:
    with workshop() as folder:
        shutil.copytree(SOURCE / "marketplace", folder / "marketplace")
        print(npm(folder, "run", "check"))


if __name__ == "__main__":
    check()

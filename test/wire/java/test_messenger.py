"""The example in etc/java, on a client that is generated from the server's OpenAPI document."""

import contextlib
import http.server
import os
import pathlib
import queue
import shutil
import subprocess
import threading
from collections.abc import Iterator
from typing import Any

import pytest

from mk.api import Api
from mk.client import TIMEOUT, Timeout
from mk.dqlite import eventually
from mk.nodes import Nodes, where
from mk.server import ROOT, merge
from support import chat, javascript
from support.event_stream import account_at, befriend

pytestmark = [pytest.mark.outside("starts Maven, Java and Node"),
              pytest.mark.skipif(not shutil.which("npm"), reason="not installed: npm"),
              pytest.mark.skipif(not shutil.which("mvn"), reason="no Maven")]

CACHE = pathlib.Path(os.environ.get("MEERKAT_CACHE") or pathlib.Path.home() / ".cache" / "meerkat")


class Backend(http.server.ThreadingHTTPServer):
    """Answers with a login token of so many seconds, or refuses while that is None."""

    def __init__(self, user: str) -> None:
        super().__init__(("127.0.0.1", 0), TokenHandler)
        self.user, self.seconds, self.has_refused = user, 4, False
        self.url = f"http://127.0.0.1:{self.server_port}/token"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class TokenHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        backend: Any = self.server
        seconds = backend.seconds
        backend.has_refused |= seconds is None
        self.send_response(200 if seconds else 503)
        self.end_headers()
        self.wfile.write(javascript.token(backend.user, seconds).encode() if seconds else b"")

    def log_message(self, *_: Any) -> None:
        pass


class Messenger:
    def __init__(self, folder: pathlib.Path, domain: str, *args: str) -> None:
        (folder / "hosts").write_text(f"127.0.0.1 {domain}\n")
        self.process = subprocess.Popen(
            ["java", "-Djdk.net.hosts.file=hosts", "-jar", "target/messenger.jar", *args], cwd=folder,
            encoding="utf-8", env={**os.environ, "LC_ALL": "C.UTF-8"}, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE)
        self.lines: list[str] = []
        self.unread: queue.Queue[str] = queue.Queue()
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self) -> None:
        for line in self.process.stdout:
            self.unread.put(line.rstrip("\n"))

    def send(self, to: str, text: str) -> None:
        print(to, text, file=self.process.stdin, flush=True)

    def until(self, line: str) -> None:
        try:
            while line not in self.lines:
                self.lines.append(self.unread.get(timeout=3 * TIMEOUT))
        except queue.Empty:
            raise Timeout(f"no line {line!r} in {self.lines}") from None

    def texts(self, chat_: str) -> list[str]:
        return [line.split(": ", 1)[1] for line in self.lines if line.startswith(f"[{chat_}] ")]

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        self.reader.join()
        self.process.stdin.close()
        self.process.stdout.close()


@pytest.fixture
def nodes() -> Iterator[Nodes]:
    settings = chat.changes(jwt={"leeway": 0})
    merge(settings, javascript.SETTINGS)
    with contextlib.closing(Nodes(3, settings)) as made:
        for node in made:
            javascript.add_web(chat.listen(node))
        made.start().agree()
        yield made


def build(folder: pathlib.Path, app: chat.App) -> None:
    shutil.copytree(pathlib.Path(ROOT, "etc", "java", "messenger"), folder, dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns("target"))
    with Api(app.server.http, app.who) as api:
        (folder / "openapi-chat.json").write_bytes(api.ask("GET", "/api/v1/openapi-chat.json").body)
    p = subprocess.run(["mvn", "-B", "-q", f"-Dmaven.repo.local={CACHE / 'maven'}", "package"], cwd=folder,
                       env={**os.environ, "MAVEN_OPTS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"},
                       stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=600)
    assert p.returncode == 0, p.stdout[-5000:] + p.stderr


def test_each_message_comes_once_and_in_order(nodes: Nodes, tmp_path: pathlib.Path) -> None:
    """Alice uses the messenger and is at home on node a, which is lost. Bob uses the JavaScript library."""
    a, b, c = nodes
    alice, bob = chat.App(c, account_at(c, "a", "alice")), chat.App(c, account_at(c, "c", "bob"))
    group = chat.Group(c, bob, alice).jid
    befriend(alice, bob)
    build(tmp_path, alice)
    with contextlib.ExitStack() as stack:
        def opened(thing: Any) -> Any:
            return stack.enter_context(contextlib.closing(thing))

        js = opened(javascript.Node(stack.enter_context(javascript.project())))
        js("globalThis.bob = makeClient(options, token);\n bob.connect()",
           token=javascript.token(bob.account.user),
           options={"user": bob.jid, "url": f"ws://127.0.0.1:{c.ws_port}/xmpp-websocket"})
        backend = opened(Backend(alice.account.user))
        to_a, to_b = (opened(javascript.Network(node.http)) for node in (a, b))
        to_b.down()
        java = opened(Messenger(tmp_path, a.domain, alice.jid, backend.url, *(
            f"http://{a.domain}:{network.listener.getsockname()[1]}" for network in (to_a, to_b))))
        chats = {bob.jid: alice.jid, group: group}
        sent: list[str] = []

        def both_write(step: str) -> None:
            texts = [f"{step} {n} <ü>" for n in range(3)]
            sent.extend(texts)
            for text in texts:
                for hers in chats:
                    java.send(hers, "alice " + text)
            js("for (const text of all) for (const to of chats) bob.chat(to).send('bob ' + text);\n null",
               all=texts, chats=list(chats.values()))

        def all_arrives() -> None:
            for hers, his in chats.items():
                for name, app in ("alice", alice), ("bob", bob):
                    java.until(f"[{hers}] {app.jid}: {name} {sent[-1]}")
                js("until(() => texts(bob.chat(his)).includes(last))", his=his, last="alice " + sent[-1])

        java.until(f"* {bob.jid} is online")
        both_write("at first")
        all_arrives()

        backend.seconds = None
        eventually(lambda: backend.has_refused)
        both_write("with an expired token")
        eventually(lambda: len(bob.texts(alice)) == 9)
        backend.seconds = 3600
        all_arrives()

        # The server takes her first message, but its answer is lost.
        to_a.swallows_answers = True
        both_write("over a cut connection")
        eventually(lambda: len(bob.texts(alice)) == 16)
        to_a.down()
        to_a.up()
        all_arrives()

        assert where(c, alice.jid) == "a"
        to_b.up()
        both_write("as the node goes")
        a.kill()
        both_write("after it")
        all_arrives()

        for hers, his in chats.items():
            for got in java.texts(hers), js("texts(bob.chat(his))", his=his):
                for name in "alice ", "bob ":
                    assert [text for text in got if text.startswith(name)] == [name + text for text in sent]
        assert java.lines.count("* loading") == 1 and not [line for line in java.lines if "refused" in line]
        java.process.stdin.close()
        assert java.process.wait(TIMEOUT) == 0

"""Fixtures for the tests of the library meerkat-chat: a server, and an app in Node that has its users."""

import contextlib
import pathlib
from collections.abc import Iterator
from typing import Any

import pytest

import mk
from support import javascript
from support.javascript import Network, Node, token

SEND = "Promise.all(all.map((text) => a.send(text))).then(() => {})"

both = pytest.mark.parametrize("type_", ["direct", "group"])


def numbers(start: int, end: int) -> list[str]:
    return [str(n) for n in range(start, end)]


class App(Node):
    """Each client is a global of JavaScript, and has its own entry in `networks`."""

    def __init__(self, folder: pathlib.Path, server: Any) -> None:
        super().__init__(folder)
        self.server = server
        self.networks: dict[str, Network] = {}
        self.accounts: dict[str, Any] = {}

    def add(self, name: str, account: Any = None, connect: bool = True, storage: str = "undefined",
            is_down: bool = False, **options: Any) -> Any:
        """`storage` is JavaScript."""
        account = self.accounts[name] = account or self.server.account()
        network = self.networks[name] = Network(self.server.ws_port)
        network.refuse = is_down
        self(f"void (globalThis.{name} = makeClient({{ ...options, storage: {storage} }}, token))",
             token=token(account.user), options={"user": account.jid, "url": network.url, **options})
        if connect:
            self(f"void {name}.connect().catch(() => {{}})" if is_down else f"{name}.connect()")
        return account

    def group(self, owner: str, *members: str) -> str:
        room = "of-%s@muclight.%s" % (self.accounts[owner].user, self.server.domain)
        self.server.ctl("muc-light", "create", room, self.accounts[owner].jid, "--fields", "roomname=Bikes")
        for name in members:
            self.server.ctl("muc-light", "affiliation", room, "--jid", self.accounts[name].jid,
                            "--affiliation", "member")
        self(f"until(() => [{', '.join((owner, *members))}].every((client) => "
             f"client.chat(room).members.length === {len(members) + 1}))", room=room)
        return room

    def pair(self, type_: str, **options: Any) -> tuple[Any, Any]:
        """alice and bob, whose sides of one chat are a and b, with nothing unread."""
        alice, bob = self.add("alice", **options), self.add("bob")
        room = self.group("alice", "bob") if type_ == "group" else None
        self("[globalThis.a, globalThis.b] = [alice.chat(ofAlice), bob.chat(ofBob)];\n"
             "Promise.all([a.markRead(), b.markRead()])", ofAlice=room or bob.jid, ofBob=room or alice.jid)
        return alice, bob

    def cut(self, name: str) -> None:
        self.networks[name].down()
        self(f"until(() => {name}.status === 'connecting')")

    def mend(self, name: str) -> None:
        self.networks[name].up()
        self(f"until(() => {name}.status === 'online')")


@contextlib.contextmanager
def app(project: pathlib.Path, server: Any) -> Iterator[App]:
    js = App(project, server)
    try:
        yield js
        js.close()
    finally:
        js.process.kill()
        for network in js.networks.values():
            network.close()


@pytest.fixture(scope="module")
def project() -> Iterator[pathlib.Path]:
    with javascript.project() as folder:
        yield folder


@pytest.fixture(scope="module")
def server() -> Iterator[Any]:
    s = mk.Server(javascript.SETTINGS)
    javascript.add_web(s)
    plugins = s.config["host_types"]["people"]["plugins"]
    plugins["upload"]["max_size"] = "100KB"
    plugins["mam"]["search"] = True
    plugins.update({"chat": {}, "http-api": {"accounts": True}})
    s.start()
    yield s
    s.close()


@pytest.fixture
def js(project: pathlib.Path, server: Any) -> Iterator[App]:
    with app(project, server) as made:
        yield made

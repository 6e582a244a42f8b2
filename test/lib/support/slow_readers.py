"""Clients of each transport that log in and then stop reading, or stop acknowledging."""

import contextlib
import json
import socket
import threading

import mk
from mk.api import Events, basic
from mk.bosh import BoshClient
from mk.sm import SmClient
from mk.ws import WsClient

CLIENTS = {"tcp": mk.Client, "tcp+sm": SmClient, "unacknowledging": SmClient, "websocket": WsClient,
           "bosh": BoshClient}
KINDS = (*CLIENTS, "events")
TYPES = "__schema { types { name description fields { name description args { name description } } } }"
ARCHIVE = "{ stanza { getLastMessages { stanzas { stanza } } } }"


def prepare(server: mk.Server) -> None:
    """Before its start."""
    server.http = server.bosh_port = server.ws_port = server.add_http(
        unsafe_plain_without_tls=True, trusted=["127.0.0.1"])
    mk.server.merge(server.config, {"limits": {"write_timeout": "1h"}, "host_types": {"people": {"plugins": {
        "bosh": {"inactivity": "1h"}, "websocket": {}, "graphql": {}, "client-api": {}}}}})


def log_in(server: mk.Server, account: mk.Account, kind: str = "tcp") -> mk.Client:
    client = CLIENTS[kind](server, account)
    if kind in ("websocket", "bosh"):
        return client.login()
    client.connect(server.port_plain, rcvbuf=65536).open()
    client.plain()
    client.bind()
    if kind != "tcp":
        client.enable()
    return client


def discard_input(sock: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while sock.recv(1 << 20):
            pass


class SlowReader:
    def __init__(self, server: mk.Server, kind: str) -> None:
        self.server, self.kind, self.account = server, kind, server.account()
        if kind == "events":
            self.close = Events(server.http, self.account).api.http.close
            return
        self.client = log_in(server, self.account, kind).available()
        self.close = self.client.kill
        if kind == "unacknowledging":
            threading.Thread(target=discard_input, args=[self.client.sock], daemon=True).start()

    def catch_up(self, count: int) -> list[str]:
        """The ids of so many chat messages. With stream management, a new session replaces the old one."""
        client = self.client
        if isinstance(client, SmClient):
            client = mk.Client(self.server, self.account)
            client.connect(self.server.port_plain).open()
            client.plain()
            client.bind(self.client.jid.split("/", 1)[1])
            client.available(wait=False)
        elif isinstance(client, BoshClient):
            client.repeat()         # the server may have closed its connections
        try:
            return [client.until(lambda e: e.get("type") == "chat").get("id") for _ in range(count)]
        finally:
            client.kill()


def ask_graphql(server: mk.Server, query: str,
                account: mk.Account | None = None) -> tuple[int, socket.socket]:
    """The status of the answer, and a connection that has read nothing else."""
    body = json.dumps({"query": query})
    login = f"Authorization: {basic(account.jid, account.password)}\r\n" if account else ""
    sock = socket.socket()
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    # With the large segments of loopback, the server's kernel would take megabytes.
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
    sock.settimeout(300)
    sock.connect(("127.0.0.1", server.http))
    sock.sendall(f"POST /api/graphql HTTP/1.1\r\nHost: {server.domain}\r\n{login}Content-Type: "
                 f"application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    return int(sock.recv(len("HTTP/1.1 200")).split()[1]), sock


def memory_uses(server: mk.Server) -> dict[str, int]:
    return {row["use"]: row["bytes"] for row in server.command("memory")["rows"]}

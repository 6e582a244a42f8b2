"""A client of GET /api/v1/accounts/{user}/events."""

import json
from typing import Any

from mk.http import Http
from mk.nodes import where
from support.chat import App

IDLE = ": idle"


class Stream:
    """After a status other than 200 it is closed, and has `problem`."""

    def __init__(self, app: App, after: str | None = None, query: str = "") -> None:
        self.http, self.text, self.cursor = Http(app.server.http), b"", after
        fields = [f"Host: {app.server.domain}", f"Authorization: {app.who}",
                  *([f"Last-Event-ID: {after}"] if after else [])]
        request = f"GET /api/v1/accounts/{app.jid}/events{query} HTTP/1.1"
        self.http.send("\r\n".join([request, *fields, "\r\n"]))
        self.status = int(self.http.line().split()[1])
        self.headers = dict(line.lower().split(": ", 1) for line in iter(self.http.line, ""))
        if self.status != 200:
            self.problem = json.loads(self.http.take(int(self.headers["content-length"])))
            self.close()

    def close(self) -> None:
        self.http.close()

    def block(self) -> str | None:
        """The next event or comment as text; None at the stream's end."""
        while b"\n\n" not in self.text:
            if not (self.http.data or self.http.more()) or not (n := int(self.http.line(), 16)):
                return None
            self.text += self.http.take(n + 2)[:-2]
        block, self.text = self.text.split(b"\n\n", 1)
        return block.decode()

    def next(self) -> tuple[str, Any] | None:
        while (block := self.block()) == IDLE:
            pass
        if block is None:
            return None
        fields = dict(line.split(": ", 1) for line in block.split("\n"))
        self.cursor = fields.get("id", self.cursor)
        return fields["event"], json.loads(fields["data"])

    def until(self, name: str, **fields: Any) -> list[tuple[str, Any]]:
        """All events up to the first one with this name and these fields."""
        got: list[tuple[str, Any]] = []
        while not got or got[-1][0] != name or not fields.items() <= got[-1][1].items():
            assert (event := self.next()), f"the stream ended after {got}"
            got.append(event)
        return got

    def ready(self) -> "Stream":
        assert self.status == 200, self.problem
        assert self.until("ready") == [("ready", {})]
        return self

    def rest(self) -> list[tuple[str, Any]]:
        """Waits for the stream's end."""
        return list(iter(self.next, None))


def data_of(events: list[tuple[str, Any]], name: str = "entry") -> list[Any]:
    return [data for found, data in events if found == name]


def texts_of(events: list[tuple[str, Any]]) -> list[str]:
    return [entry["text"] for entry in data_of(events) if entry["kind"] == "message"]


def befriend(a: App, b: App) -> None:
    a.server.command("roster subscription", user=a.jid, contact=b.jid, subscription="both")


def account_at(server: Any, node: str, name: str) -> Any:
    return server.account(next(user for user in (f"{name}{k}" for k in range(100))
                               if where(server, f"{user}@{server.domain}") == node))

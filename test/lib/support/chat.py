"""The commands of the plugin chat as an app uses them, and the file of examples."""

import json
import pathlib
import re
from typing import Any

from mk.api import Api, basic
from mk.dqlite import eventually

EXAMPLES = json.loads(pathlib.Path(__file__).with_name("chat_examples.json").read_text(encoding="utf-8"))
ROOT = ("root", "geheim")


def changes(**plugins: Any) -> dict[str, Any]:
    return {"host_types": {"people": {"plugins": {"chat": {}, "http-api": {"accounts": True}, **plugins}}}}


def listen(server: Any) -> Any:
    server.http = server.add_http(admin_user=ROOT[0], admin_password=ROOT[1])
    return server


class App:
    """Acts for an account. who: an Authorization field; by default the account's own password."""

    def __init__(self, server: Any, account: Any = None, who: str | None = None) -> None:
        self.server, self.account = server, account or server.account()
        self.jid, self.who = self.account.jid, who or basic(self.account.jid, self.account.password)

    def __call__(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        with Api(self.server.http, self.who) as api:
            return api(method, "/api/v1/accounts/" + self.jid + path, body)

    def ok(self, method: str, path: str, body: Any = None) -> Any:
        status, answer = self(method, path, body)
        assert status in (200, 204), answer
        return answer

    def post(self, to: Any, **body: Any) -> tuple[int, Any]:
        return self("POST", "/chats/%s/messages" % to.jid, body)

    def send(self, to: Any, text: str, **more: Any) -> str:
        return str(self.ok("POST", "/chats/%s/messages" % to.jid, {"text": text, **more})["client_id"])

    def history(self, chat: Any) -> list[Any]:
        """The newest 100 entries, oldest first."""
        return list(reversed(self.ok("GET", "/chats/%s/messages" % chat.jid)["items"]))

    def texts(self, chat: Any) -> list[str]:
        return [m["text"] for m in self.history(chat) if m["kind"] == "message"]

    def entry(self, chat: Any, client_id: str) -> Any:
        """Waits for it, because a send is only accepted."""
        def found() -> list[Any]:
            return [m for m in self.history(chat) if m["client_id"] == client_id]
        eventually(found)
        return found()[0]

    def positions(self, chat: Any) -> dict[str, str]:
        return {row["from"]: row["target"] for row in self.ok("GET", "/chats/%s/read" % chat.jid)["items"]}

    def chats(self) -> dict[str, Any]:
        return {row["chat"]: row for row in self.ok("GET", "/chats")["items"]}


class Group:
    def __init__(self, server: Any, owner: Any, *members: Any, name: str | None = None) -> None:
        self.jid = "%s@muclight.%s" % (name or "of-" + owner.jid.partition("@")[0], server.domain)
        server.command("muc-light create", room=self.jid, owner=owner.jid)
        for member in members:
            server.command("muc-light affiliation", room=self.jid, jid=member.jid, affiliation="member")


def with_live_ids(example: Any, ids: dict[str, str]) -> Any:
    """The examples number their archive ids from 9001."""
    return json.loads(re.sub(r"\b9\d{3}\b", lambda m: ids.get(m[0], m[0]), json.dumps(example)))

"""Deletes history and files as a user does (docs/chat/self-service.md)."""

import time
from typing import Any

from mk.api import Api, basic

DELETE, RETENTION = "urn:meerkat:history#delete", "urn:meerkat:history#retention"
DELETE_FILE = "urn:meerkat:files#delete"
SETTINGS = {"host_types": {"people": {"plugins": {
    "mam": {"user_deletion": True, "search": True, "retention": "90d"}, "http-api": {"accounts": True},
    "muc": {"message_rate": 0}, "inbox": {"groupchat": ["muc", "muclight"]}, "invite": {"accounts": True},
    "upload": {"url": "https://@HOST@:5281"}}}}}


def api(server: Any, client: Any, method: str, path: str, body: Any = None) -> Any:
    with Api(server.http, basic(client.account.jid, client.account.password)) as ask:
        return ask(method, "/api/v1" + path, body)


def items(server: Any, client: Any, path: str, key: str) -> list[Any]:
    status, page = api(server, client, "GET", path)
    assert status == 200, page
    return [item[key] for item in page["items"]]


def until_deleted(server: Any, address: str, seconds: float = 120) -> None:
    deadline = time.monotonic() + seconds
    while server.command("mam deletions", address=address).get("rows"):
        assert time.monotonic() < deadline, server.log()[-2000:]
        time.sleep(0.5)

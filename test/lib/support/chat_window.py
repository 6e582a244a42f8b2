"""The web chat in a browser, behind a network that fails when the test says so."""

import contextlib
import json
import socket
from collections.abc import Iterator
from typing import Any

import mk
from mk import npm
from mk.console import Console
from mk.muc import Room
from mk.pubsub import Node, ok
from mk.relay import Relay

BOOKMARKS = "urn:xmpp:bookmarks:1"
SHOWN = """[...document.querySelectorAll('.chatbox[jid=%s] .chat-msg')].map((e) =>
    e.querySelector('.chat-msg__text')?.textContent.trim() +
    (e.querySelector('.unsent') ? ' (not sent)' : e.querySelector('.waiting') ? ' (waiting)' : ''))"""


class Signal(Relay):
    """loses: "", "answers" or "all". A connection that has lost something is useless until restore()."""

    loses = ""

    def alter(self, data: bytes, sends: bool) -> bytes:
        return b"" if self.loses == "all" or (self.loses == "answers" and not sends) else data

    def restore(self) -> None:
        self.refuse = True
        self.cut()
        self.loses, self.refuse = "", False


@contextlib.contextmanager
def chat_site(folder: str, **plugins: Any) -> Iterator[Any]:
    """A server with Converse. Its `url` leads through its `signal`."""
    s: Any = mk.Server({"host_types": {"people": {"plugins": {
        "http-api": {"accounts": True}, "webchat": {"folder": folder}, **plugins}}}})
    port = s.add_http(unsafe_plain_without_tls=True)
    s.signal = Signal(socket.create_server(("127.0.0.1", 0)), ("127.0.0.1", port))
    # A browser installs nothing from a site whose certificate it doubts, but trusts this name without one.
    s.url = "http://localhost:%d" % s.signal.listener.getsockname()[1]
    with contextlib.closing(s.start()), contextlib.closing(s.signal):
        s.ctl("webchat", "install", npm.pack(mk.server.BUILD, "converse.js", "14.0.0"), "--folder", folder)
        yield s


def shared_room(owner: mk.Client, member: mk.Client) -> Room:
    """A private group that the member has bookmarked."""
    room = Room(f"{member.account.user}@conference.{member.account.domain}")
    room.create(owner, "Bob", membersonly=1, whois="anyone", persistentroom=1, roomname="Garden")
    room.affiliation(owner, member.bare, "member")
    ok(Node(member.bare, BOOKMARKS).publish(member, room.jid,
                                            f"<conference xmlns='{BOOKMARKS}' autojoin='true'/>"))
    return room


class ChatWindow(Console):
    def devtools(self, command: str, **params: Any) -> Any:
        return self.call("POST", self.session + "/goog/cdp/execute", {"cmd": command, "params": params})

    def log_in(self, s: Any, account: mk.Account, **more: bool) -> None:
        self.open(s.url + "/chat/")
        self.submit("main", name=account.jid, password=account.password, **more)
        self.until("!!document.querySelector('#recent')")

    def choose(self, jid: str) -> None:
        """Opens a conversation of the list, and waits for its form."""
        self.until(f"""(window.seen = document.body?.innerText,
            !!document.querySelector('.chatbox[jid="{jid}"] .chat-textarea')) ||
            document.querySelector('#recent [data-jid="{jid}"]')?.click()""", 3 * mk.client.TIMEOUT)

    def write(self, text: str) -> bool:
        """Into the open conversation. False: it has no form, as a room that has lost its connection."""
        return bool(self.run("""const field = document.querySelector('.chat-textarea');
            if (field) field.value = arguments[0];
            return field?.closest('form').parentElement.onFormSubmitted().then(() => field.value === '')""",
                             text))

    def shown(self, jid: str) -> list[str]:
        return list(self.run("return " + SHOWN % json.dumps(jid)))

    def shows(self, jid: str, *messages: str) -> None:
        self.until(f"(window.seen = {SHOWN % json.dumps(jid)}).join() === {json.dumps(','.join(messages))}",
                   3 * mk.client.TIMEOUT)

"""The web chat in a browser, behind a network that fails when the test says so."""

import contextlib
import json
import socket
import uuid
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
DELETED = "(deleted)"
# A file is shown by its name, and a message with its reactions.
FOLDED = r"""[...document.querySelectorAll('.chatbox[jid=%s] .chat-msg')].map((e) => [
    e.querySelector('.retraction') ? '(deleted)'
        : e.querySelector('.chat-msg__text')?.textContent.trim().replace(/.*\b(\w+\.txt).*/s, '$1'),
    ...[...e.querySelectorAll('.chat-msg__reaction')].map((r) => r.textContent.replace(/\s/g, '')).sort(),
    ...e.querySelector('.unsent') ? ['(not sent)'] : e.querySelector('.waiting') ? ['(waiting)'] : []
    ].join(' '))"""
LISTED = """[...document.querySelectorAll('#recent li button')].map((e) => [e.dataset.jid,
    Number(e.querySelector('.count')?.textContent ?? 0), e.querySelector('.preview').textContent])"""
MEMBERS = """[...document.querySelectorAll('.occupant-nick')].filter((e) => e.checkVisibility())
    .map((e) => e.textContent.trim()).sort()"""
MESSAGE = """[...document.querySelectorAll('.chat-msg')].find((e) =>
    new RegExp('\\\\b' + %r + '\\\\b').test(e.querySelector('.chat-msg__text')?.textContent))"""
HAS_STARTED = "!!document.documentElement.dataset.started"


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
    port = s.http = s.add_http(unsafe_plain_without_tls=True)
    s.signal = Signal(socket.create_server(("127.0.0.1", 0)), ("127.0.0.1", port))
    # A browser installs nothing from a site whose certificate it doubts, but trusts this name without one.
    s.url = "http://localhost:%d" % s.signal.listener.getsockname()[1]
    s.config["host_types"]["people"]["plugins"]["upload"] = {"url": s.url, "max_size": "1MB"}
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


def reacts(id_: str, *emojis: str) -> str:
    return mk.element("reactions", "urn:xmpp:reactions:0",
                      "".join(f"<reaction>{emoji}</reaction>" for emoji in emojis), id=id_)


def post(c: mk.Client, to: str, body: str = "", payload: str = "") -> str:
    """Gives the id by which reactions and retractions name the message. Its own id is its body."""
    kind, id_ = "groupchat" if "@conference." in to else "chat", body or uuid.uuid4().hex
    c.send(f"<message type='{kind}' to='{to}' id='{id_}'>{body and f'<body>{body}</body>'}{payload}"
           "<store xmlns='urn:xmpp:hints'/></message>")
    if kind == "chat":
        c.settle(to)
        return id_
    return str(mk.child(c.until(lambda e: e.get("id") == id_), "stanza-id").get("id"))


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

    def sees(self, script: str, expected: Any) -> None:
        wanted = json.dumps(expected, ensure_ascii=False, separators=(",", ":"))
        self.until(f"JSON.stringify(window.seen = {script}) === {json.dumps(wanted)}", mk.client.TIMEOUT)

    def folds(self, jid: str, *messages: str) -> None:
        self.sees(FOLDED % json.dumps(jid), messages)

    def lists(self, *rows: tuple[str, int, str]) -> None:
        """Each row has an address, the number of unread messages, and the preview."""
        self.sees(LISTED, rows)

    def click(self, element: str) -> None:
        self.until(f"[{element}].some((e) => e && !e.click())")

    def act(self, text: str, action: str) -> None:
        """Chooses from the menu of the message that has this text."""
        self.click(f"{MESSAGE % text}?.querySelector('.chat-msg__action-{action}')")

    def agree(self) -> None:
        """To a question of Converse. A dialog that is still fading in would not close."""
        self.click("document.querySelector('.modal[aria-hidden=false] form.confirm [type=submit]')")
        self.until("!document.querySelector('.modal form.confirm')")

    def edit(self, text: str, new: str) -> None:
        self.act(text, "edit")
        self.until("!!document.querySelector('.chat-msg.correcting')")
        assert self.write(new)

    def delete(self, text: str) -> None:
        self.act(text, "retract")
        self.agree()

    def react(self, text: str, emoji: str) -> None:
        self.until(f"[{MESSAGE % text}?.querySelector('converse-reaction-picker')]"
                   f".some((e) => e && (e.onEmojiSelected({emoji!r}), true))")

    def attach(self, name: str, size: int = 5, chooser: str = ".chatbox input[type=file]") -> None:
        self.until(f"!!document.querySelector('{chooser}')")
        self.run("""const input = document.querySelector(arguments[0]), data = new DataTransfer();
            data.items.add(new File(['x'.repeat(arguments[2])], arguments[1], { type: 'text/plain' }));
            input.files = data.files;
            input.dispatchEvent(new Event('change'))""", chooser, name, size)

    def show_members(self, *names: str) -> None:
        self.run("document.querySelector('converse-muc').model.save({ hidden_occupants: false })")
        self.sees(MEMBERS, sorted(names))

    def ask_to_leave(self) -> None:
        self.click("document.querySelector('converse-muc-heading .close-chatbox-button')")

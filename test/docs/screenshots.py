#!/usr/bin/env python3
"""screenshots.py [FOLDER]: makes the README's pictures, by default in docs/images.

It runs ./quickstart on the finished build, and does in Chromium what the README promises.
"""

import contextlib
import pathlib
import re
import struct
import subprocess
import sys
import tempfile
import zlib
from base64 import b64decode

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "lib"), str(TESTS)]

from mk import npm                                             # noqa: E402
from mk.console import Console                                 # noqa: E402
from mk.server import BUILD                                    # noqa: E402
from support.quickstart import Quickstart, take_ports  # noqa: E402

ENTER = "\ue007"


def sunset() -> bytes:
    """A PNG file to share."""
    def pixel(x: int, y: int) -> bytes:
        if y > 72 + (x - 50) ** 2 // 1200:
            return bytes((110, 66, 45))
        return bytes((255, 236, 170) if (x - 140) ** 2 + (y - 62) ** 2 < 700 else (240, 120 + y, 90))

    def chunk(data: bytes) -> bytes:
        return struct.pack(">I", len(data) - 4) + data + struct.pack(">I", zlib.crc32(data))

    rows = b"".join(b"\0" + b"".join(pixel(x, y) for x in range(220)) for y in range(110))
    return (b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR" + struct.pack(">II5B", 220, 110, 8, 2, 0, 0, 0)) +
            chunk(b"IDAT" + zlib.compress(rows)) + chunk(b"IEND"))


class Visitor(Console):
    def act(self, selector: str, action: str, text: str = "") -> None:
        element, = self.until("document.querySelector(%r)" % selector).values()
        self.call("POST", "%s/element/%s/%s" % (self.session, element, action), {"text": text})

    def follow(self, home: str, page: str) -> None:
        self.open(home)
        self.act("a[href$='%s/']" % page, "click")

    def log_in(self, home: str, user: str, password: str) -> None:
        self.emulate(1000, 622)
        self.follow(home, "chat")
        self.act(".login [name=name]", "value", user)
        self.act(".login [name=password]", "value", password + ENTER)
        self.until("!!document.querySelector('converse-muc .chat-textarea')")

    def write(self, chat: str, text: str) -> None:
        self.act(chat + " .chat-textarea", "value", text + ENTER)

    def save(self, path: pathlib.Path) -> None:
        self.run("document.documentElement.style.overflow = 'hidden'")
        path.write_bytes(b64decode(self.call("GET", self.session + "/screenshot")))


def chat(alice: Visitor, bob: Visitor, picture: pathlib.Path) -> None:
    alice.act("converse-roster .open-chat[data-jid^=bob]", "click")
    alice.write("converse-chat", "Are you back?")
    bob.act("#recent [data-jid^=alice]", "click")
    bob.says("Are you back?")
    bob.write("converse-chat", "Since this morning.")
    alice.says("Since this morning.")
    for visitor in alice, bob:
        visitor.act("#recent [data-jid*='@conference.']", "click")
    alice.write("converse-muc", "How was the Kalahari?")
    bob.says("How was the Kalahari?")
    bob.write("converse-muc", "Hot! This was our last evening:")
    bob.act("converse-muc input[type=file]", "value", str(picture))
    alice.until("document.querySelector('converse-muc img.chat-image')?.naturalWidth == 220")


def take(folder: pathlib.Path) -> None:
    with contextlib.ExitStack() as stack:
        run = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (run / "sunset.png").write_bytes(sunset())
        subprocess.run([BUILD + "/meerkatctl", "webchat", "install", npm.pack(BUILD, "converse.js", "14.0.0"),
                        "--folder", run / "converse"], check=True)
        base, _locks = take_ports()
        quickstart = Quickstart(str(run), base, "--no-install")
        stack.callback(quickstart.interrupt)
        home, = re.findall(r"Open (\S+)", quickstart.ready().out)
        passwords = quickstart.accounts()
        alice, bob = stack.enter_context(Visitor()), stack.enter_context(Visitor())
        alice.log_in(home, "alice", passwords["alice@localhost"])
        bob.log_in(home, "bob", passwords["bob@localhost"])
        chat(alice, bob, run / "sunset.png")
        alice.save(folder / "chat.png")
        alice.window()
        alice.emulate(1125, 700)
        alice.follow(home, "console")
        alice.submit("main", name="alice", password=passwords["alice@localhost"])
        alice.visit("people")
        alice.says("bob")
        alice.save(folder / "console.png")


if __name__ == "__main__":
    take(pathlib.Path(sys.argv[1]) if sys.argv[1:] else TESTS.parent / "docs/images")

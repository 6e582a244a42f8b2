"""Finds the texts of a story in what the server has stored, without the help of a device."""

import base64
import binascii
import contextlib
import re

from mk import element, text
from mk.server import DOMAIN

from .cast import ACCOUNTS, ADDRESS, PERSISTENT
from .deployment import ctl
from .federation import Probe
from .story import MUC

TEXT = re.compile(r"(?<=>)(?:msg|item|profile)-\d+(?=<)")


def texts_in(row):
    """Only the content of elements counts, because a tombstone keeps the id of its message."""
    found = set()
    for value in map(str, row.values()):
        with contextlib.suppress(binascii.Error, ValueError):      # a binary column
            value = base64.b64decode(value, validate=True).decode("latin-1")
        found.update(TEXT.findall(value))
    return found


def in_export(story, account):
    """{(text, place)}. The place is "archive", "inbox" or, for all other tables, "export"."""
    server, found = story.deployment.home_server(account), set()
    for row in ctl(server, "storage export", jid=ADDRESS[account]):
        feature = row["table"].split("_")[0]
        found |= {(t, feature if feature in ("archive", "inbox") else "export") for t in texts_in(row)}
    return found


def archive_rows(story, name):
    if "mam" in story.model.stopped:
        return []
    return ctl(story.deployment.home_server(name), "mam messages", address=ADDRESS[name], limit=250)


class Visitor(Probe):
    """The owner of the persistent room, who enters it to get its history or to moderate."""

    @contextlib.contextmanager
    def _inside(self):
        self.texts, room = set(), ADDRESS[PERSISTENT]
        with contextlib.closing(self):
            self.connect()
            self.send(element("presence", None, element("x", MUC), to=room + "/host"))
            self.read_until(lambda: None in self.texts)      # the subject comes last
            yield room
            self.send(element("presence", type_="unavailable", to=room + "/host"))
            self.fence([room])

    def history(self):
        with self._inside():
            return self.texts - {None}

    def moderate(self, id_):
        retract = element("retract", "urn:xmpp:message-retract:1")
        with self._inside() as room:
            self.result("set", element("moderate", "urn:xmpp:message-moderate:1", retract, id=id_), room)

    def handle(self, el):
        if el.get("type") == "groupchat" and (text(el, "body") or el.find("{*}subject") is not None):
            self.texts.add(text(el, "body") or None)


def of(story, holder):
    """{(text, place)} of an account or a room."""
    if holder in ACCOUNTS:
        return in_export(story, holder)
    found = {(t, "room archive") for row in archive_rows(story, holder) for t in texts_in(row)}
    if holder == PERSISTENT:
        visitor = Visitor(story.deployment.home_server(holder), DOMAIN, "host")
        found |= {(t, "room history") for t in visitor.history()}
    return found

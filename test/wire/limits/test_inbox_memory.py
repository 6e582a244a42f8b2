"""The inbox reads few rows at once if their messages are large."""

import os

import pytest

from mk.inbox import change, entries, say
from mk.server import BUILD

pytestmark = pytest.mark.simulated(only=True)

CHATS, SIZE = 48, 200000


def heap(s):
    row = s.command("heap")["rows"][0]
    return row["peak_of_arenas"] + row["mapped"]


def test_a_list_of_long_messages_is_read_in_parts(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"heap": {}}}}}, start=False)
    s.config["server"]["plugin_dirs"].append(os.path.join(BUILD, "modules-test"))
    s.start()
    reader = connect(s.account(), server=s, presence="")
    for k in range(CHATS):
        sender = connect(s.account(), server=s)
        say(sender, reader, "%d %s" % (k, "x" * SIZE))
        # The bin is another table, and this also merges the delta.
        change(reader, sender, "<box>%s</box>" % ("bin" if k % 7 == 3 else "inbox"))
        sender.close()
    before = heap(s)
    for order, numbers in ("asc", range(CHATS)), ("desc", reversed(range(CHATS))):
        assert [int(e.words.split()[0]) for e in entries(reader, box="all", order=order)] == list(numbers)
    assert heap(s) - before < CHATS * SIZE

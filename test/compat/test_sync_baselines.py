"""`import --sync` with the baselines that version 0.3.0 has stored."""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import write_older  # noqa: E402


def test_a_move_goes_on_across_an_upgrade(make_server):
    s = make_server(write_older.WITH_STRANGERS, start=False)
    write_older.unpack("0.3.0", "synced", s)
    s.start()
    # That release did not record the source of an outside user's contact.
    assert write_older.sync(s, "bcd") == (["bcd", "abcd"], True)
    assert write_older.sync(s, "cd") == (["cd", "acd"], True)

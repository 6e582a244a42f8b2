"""A plugin built with the headers of interface 1.68 loads and does what it did."""

import os
import pathlib
import re
import subprocess

import pytest

from mk import element
from mk.server import BUILD
from support.releases import HEADERS, needs_old_plugins

NS = "urn:example:notes"

pytestmark = [pytest.mark.simulated, needs_old_plugins]


def test_a_cache_at_home_a_quota_and_a_reload(make_server, online):
    server = make_server({"host_types": {"people": {"plugins": {"old-jotter": {"max_notes": 2}}}}},
                         start=False)
    server.config["server"]["plugin_dirs"].append(os.path.join(BUILD, "modules-test"))
    alice, bob = online(server.start(), 2)

    def read(client):
        return [note.text for note in client.iq("get", element("notes", NS), to=alice.bare)[0]]

    assert read(alice) == []
    answers = [alice.iq("set", element("note", NS, words)) for words in ("milk", "tea", "jam")]
    assert [answer.get("type") for answer in answers] == ["result", "result", "error"]
    assert read(alice) == ["milk", "tea"]
    server.ctl("old-jotter", "share", alice.bare, bob.bare)
    server.ctl("plugin", "reload", "old-jotter")
    assert read(alice) == read(bob) == ["milk", "tea"]


def test_the_daemon_exports_every_released_function():
    released = {name for header in pathlib.Path(HEADERS).glob("*/meerkat/*.h")
                for name in re.findall(r"(?m)^MK_API [^;(]*?\b(mk_\w+)\(", header.read_text())}
    exported = subprocess.check_output(["nm", "-D", "--defined-only", BUILD + "/meerkatd"], text=True).split()
    assert len(released) > 700 and released - set(exported) == set()

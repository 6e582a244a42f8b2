"""Single power cuts at chosen moments. test/bench/power-cuts makes many at random ones."""

import pytest

from mk import text
from mk.disk import Recorder
from mk.sm import SmClient


def recorded(server):
    if server.sanitized:
        pytest.skip("a sanitizer wants to be loaded first")
    server.config["storage"] = {"default": "sqlite", "append_wait": "1s"}
    recorder = Recorder(server)
    server.start()
    return recorder


def test_the_journal_of_the_first_start_survives(make_server, connect):
    """The name of its folder has to be synced, too."""
    server = make_server(start=False)
    recorder = recorded(server)
    alice, bob = server.account(), server.account()
    with SmClient(server, alice).login() as sender:
        sender.enable()
        sender.message(bob.jid, "the first")
        sender.h(at_least=1)
        recorder.power_cut()
    server.start()
    assert text(connect(bob, server=server, presence="").expect("message"), "body") == "the first"

"""meerkatctl upgrade: another program takes over, and nobody is sent away for it."""

import contextlib
import os
import shutil
import signal
import socket
import threading

import pytest

from mk import name, server as mk_server, text
from mk.process import freeze, thaw


@pytest.fixture
def installed(make_server, tmp_path):
    """installed(changes): a server whose program is its own copy, which a test may replace."""
    def make(changes=None):
        for what in ("meerkatctl", "modules"):
            os.symlink(os.path.join(mk_server.BUILD, what), str(tmp_path / what))
        install(tmp_path)
        s = make_server(changes, build=str(tmp_path))
        s.program = tmp_path
        return s
    return make


def install(folder, script=None):
    """As a package manager does it: the old file stays with who runs it."""
    new = str(folder / "meerkatd.new")
    if script is None:
        shutil.copy(os.path.join(mk_server.BUILD, "meerkatd"), new)
    else:
        with open(new, "w") as f:
            f.write("#!/bin/sh\n" + script)
        os.chmod(new, 0o755)
    os.rename(new, str(folder / "meerkatd"))


def upgrade(s, *words):
    before = s.pid
    row = s.ctl_json("upgrade", *words)[0]
    assert row["from"] == row["to"]
    assert s.pid != before
    return row


class Crowd(threading.Thread):
    """Somebody who connects, gets a stream header, and goes, again and again."""

    def __init__(self, s):
        super().__init__()
        self.server, self.n, self.failed, self.is_over = s, 0, None, False
        self.start()

    def run(self):
        try:
            while not self.is_over:
                with socket.create_connection(("127.0.0.1", self.server.port), 30) as c:
                    c.sendall(b"<?xml version='1.0'?><stream:stream to='meerkat.test' version='1.0' "
                              b"xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>")
                    assert c.recv(4096), "closed without a word"
                self.n += 1
        except (OSError, AssertionError) as e:
            self.failed = e

    def end(self):
        self.is_over = True
        self.join()
        assert self.failed is None, "after %d connections: %r" % (self.n, self.failed)
        return self.n


def test_who_connects_is_served_at_any_moment(installed):
    """Three upgrades, one after the other, while people come."""
    s = installed()
    first = s.pid
    crowd = Crowd(s)
    for _ in range(3):
        upgrade(s)
    assert crowd.end() > 0
    # Whoever started the server still has the process that it knows, which passes signals on.
    assert s.alive() and s.process.pid == first != s.pid


def test_what_waits_for_somebody_is_there_afterwards(installed, connect):
    s = installed()
    alice, bob = s.account("alice"), s.account("bob")
    a = connect(alice, server=s, presence="")
    a.message(bob.jid, "before")
    a.settle(bob.jid)
    upgrade(s)
    b = connect(bob, server=s, presence="")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "before"


BROKEN = {
    "it ends": ("exit 3", "status 3"),
    "it hangs": ("exec sleep 60", "not ready in time"),
    "it crashes": ("kill -SEGV $$", "signal 11"),
}


@pytest.mark.parametrize("script, reason", BROKEN.values(), ids=BROKEN.keys())
def test_the_old_program_goes_on_if_the_new_one_is_broken(installed, connect, script, reason):
    s = installed()
    a, b = (connect(s.account(u), server=s, presence="") for u in ("alice", "bob"))
    pid = s.pid
    install(s.program, script)
    r = s.ctl("upgrade", "--wait", 2 if "sleep" in script else 30, check=False)
    assert r.returncode != 0 and reason in r.stderr, r.stderr
    assert s.pid == pid
    a.message(b.jid, "still here")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "still here"
    install(s.program)
    upgrade(s)


def test_the_old_program_goes_on_if_its_settings_are_wrong(installed, connect):
    """The new one reads them anew; what is wrong is told to who asked."""
    s = installed()
    a = connect(s.account("alice"), server=s, presence="")
    plugins = s.config["host_types"]["people"]["plugins"]
    plugins["no-such-plugin"] = {}
    s.write_config()
    r = s.ctl("upgrade", check=False)
    assert r.returncode != 0 and "no-such-plugin" in r.stderr, r.stderr
    a.iq("get", "<ping xmlns='urn:xmpp:ping'/>")
    del plugins["no-such-plugin"]
    s.write_config()
    upgrade(s)


def test_the_old_program_takes_everything_back(installed, connect):
    """The new one fails when it has the journal and the listeners already."""
    s = installed()
    alice, bob = s.account("alice"), s.account("bob")
    a = connect(alice, server=s, presence="")
    a.message(bob.jid, "before")
    a.settle(bob.jid)
    pid = s.pid
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        other.listen()
        s.config["listeners"].append({"kind": "c2s", "address": "127.0.0.1", "tls": "starttls",
                                      "port": other.getsockname()[1]})
        s.write_config()
        for _ in range(2):
            r = s.ctl("upgrade", check=False)
            assert r.returncode != 0 and "in use" in r.stderr, r.stderr
    assert s.pid == pid
    a.message(bob.jid, "after")
    a.settle(bob.jid)
    s.config["listeners"].pop()
    s.restart(hard=True)
    b = connect(bob, server=s, presence="")
    assert [text(b.until(lambda e: name(e) == "message"), "body") for _ in range(2)] == [
        "before", "after"]


def test_an_upgrade_overtakes_the_end_of_the_one_before(installed, connect):
    """An old process waits up to a second for connections that could not go along. The first process must
    know the newest server all the same: it passes signals on, and the server ends with it."""
    s = installed()
    upgrade(s)
    old = s.pid
    connect(server=s).start()
    s.ctl("upgrade")
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):       # it has ended already
        freeze(old)
    try:
        upgrade(s)
        s.process.send_signal(signal.SIGHUP)
        s.wait_log("settings reloaded")
    finally:
        with contextlib.suppress(ProcessLookupError):
            thaw(old)


def test_the_same_program_is_only_reloaded_if_asked_so(installed):
    """As the systemd unit does it."""
    s = installed()
    pid = s.pid
    assert "nothing changed" in s.ctl("upgrade", "--or-reload").stdout
    assert s.pid == pid
    install(s.program)
    upgrade(s, "--or-reload")


@pytest.mark.real_time("measures memory")
def test_a_reload_applies_the_settings_although_the_upgrade_is_refused(installed):
    s = installed({"limits": {"memory": "8MB"}})
    install(s.program)
    for limit in 8, 9:
        s.config["limits"]["memory"] = "%dMB" % limit
        s.write_config()
        assert "the memory limit is %d MB" % limit in s.ctl("upgrade", "--or-reload", check=False).stderr
    s.config["limits"]["memory"] = "4GB"
    s.write_config()
    upgrade(s, "--or-reload")


def test_what_is_only_in_memory_is_not_thrown_away(installed):
    s = installed({"storage": {"default": "memory"}})
    r = s.ctl("upgrade", check=False)
    assert r.returncode != 0 and "memory" in r.stderr

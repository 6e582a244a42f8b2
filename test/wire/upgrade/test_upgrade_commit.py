"""The new program of an upgrade writes nothing until the old one has confirmed that it never will.

Both have the TLS keys of all connections (RFC 8446 5.3). The test plays the old program
(core/main/handover.h), so it decides exactly when that one gives up."""

import os
import socket
import struct
import subprocess
import time

import pytest

from mk.server import START_TIMEOUT

READY, YOURS, TAKEN, COMMIT = 1, 6, 7, 12
HEADER = (b"<stream:stream to='meerkat.test' version='1.0' xmlns='jabber:client' "
          b"xmlns:stream='http://etherx.jabber.org/streams'>")


def say(old, word):
    old.send(struct.pack("=IIq", word, 0, 0))


def hear(old, flags=0):
    return struct.unpack_from("=I", old.recv(8192, flags))[0]


@pytest.fixture
def taken(make_server, request):
    """A new program that has said TAKEN, which is still unread, and a client that waits for it."""
    s = make_server()
    s.stop()
    old, new = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with new, open(s.log_path, "ab") as log:
        s.process = subprocess.Popen(
            [os.path.join(s.build, "meerkatd"), "-c", s.path("meerkat.yml")], stdout=log, stderr=log,
            pass_fds=[new.fileno()],
            env=dict(os.environ, MEERKAT_ALLOW_CORE="1",
                     MEERKAT_TAKEOVER="%d %d" % (new.fileno(), os.getpid())))
    with old:
        old.settimeout(START_TIMEOUT)
        while hear(old) != READY:
            pass
        time.sleep(getattr(request, "param", 0))       # the old program packs
        say(old, YOURS)
        assert hear(old, socket.MSG_PEEK) == TAKEN
        with socket.create_connection(("127.0.0.1", s.port), START_TIMEOUT) as client:
            client.sendall(HEADER)
            yield s, old, client


def test_it_ends_silently_if_the_old_program_gives_up(taken):
    s, old, client = taken
    old.close()
    assert s.process.wait(START_TIMEOUT) == 1
    s.process = None
    with pytest.raises(ConnectionResetError):
        client.recv(1)


@pytest.mark.parametrize("says_commit", [True, False], ids=["commit", "crash"])
def test_it_serves_once_the_old_program_has_confirmed(taken, says_commit):
    s, old, client = taken
    assert hear(old) == TAKEN
    if says_commit:
        say(old, COMMIT)
    else:
        old.close()
    assert client.recv(1) == b"<"
    s.wait_log("server is ready(.|\n)*server is ready")


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("taken", [130], indirect=True)
def test_it_waits_for_an_old_program_that_packs_for_minutes(taken):
    s, old, client = taken
    say(old, COMMIT)
    assert client.recv(1) == b"<"
    s.wait_log("server is ready(.|\n)*server is ready")

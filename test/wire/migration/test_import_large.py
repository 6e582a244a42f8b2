"""The import of one large archive."""

import os
import pathlib
import re
import threading
import time

import pytest

from mk import sim
from mk.server import DOMAIN

START = ("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='ann' password='secret-ann'>"
         "<archive xmlns='urn:xmpp:pie:0#mam'>" % DOMAIN)
RESULT = ("<result xmlns='urn:xmpp:mam:2' id='m%d'><forwarded xmlns='urn:xmpp:forward:0'>"
          "<delay xmlns='urn:xmpp:delay' stamp='2026-01-01T00:00:00Z'/>"
          "<message xmlns='jabber:client' type='chat' from='bob@example.org/a' to='ann@%s'><body>%s</body>"
          "</message></forwarded></result>")
END = "</archive></user></host></server-data>"


def run_import(server, count, end=END):
    file = pathlib.Path(server.path("ann.xml"))
    file.write_text(START + "".join(RESULT % (k, DOMAIN, "word " * 4000) for k in range(count)) + end)
    return server.ctl("account", "import", file, check=False)


@pytest.mark.real_time("measures memory")
def test_large_messages_stay_within_the_memory_limit(make_server):
    s = make_server({"limits": {"memory": "128MB"},
                     "host_types": {"people": {"plugins": {"mam": {"search": True}}}}})

    def peak_mb():
        return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path("/proc/%d/status" % s.pid).read_text())[1]) >> 10
    before = peak_mb()
    done = run_import(s, 3000)
    assert done.returncode == 0, done.stderr
    assert peak_mb() - before < 50 or s.sanitized
    assert s.ctl_json("mam", "info", "ann@" + DOMAIN)[0]["messages"] == 3000


def archived(server):
    return server.ctl_json("mam", "info", "ann@" + DOMAIN)[0]["messages"]


def test_a_failed_import_can_be_repeated(make_server):
    s = make_server()
    assert run_import(s, 50, end="").returncode != 0
    s.wait_log("an import has left data.*name=ann@")
    assert run_import(s, 50).returncode == 0
    assert archived(s) == 50


def test_the_next_owner_of_the_name_gets_nothing_of_a_failed_import(make_server):
    s = make_server()
    assert run_import(s, 50, end="").returncode != 0
    s.account("ann")
    assert archived(s) == 0


@pytest.mark.simulated(only=True)
def test_a_name_is_reserved_for_an_import_that_may_still_run(make_server):
    s = make_server({"storage": {"default": "sqlite"}})
    os.mkfifo(s.path("pipe"))
    importing = threading.Thread(target=lambda: s.ctl("account", "import", s.path("pipe"), check=False))
    with open(s.path("pipe"), "r+b", buffering=0) as pipe:
        importing.start()
        pipe.write(START.encode())
        for k in range(200):
            pipe.write((RESULT % (k, DOMAIN, "word " * 600)).encode())
        time.sleep(5)
        assert "word" in str(s.command("storage export", jid="ann@" + DOMAIN))
        assert not s.request("account register", jid="ann@" + DOMAIN, password="a long secret")["ok"]
        s.kill()
    importing.join()
    s.start()
    sim.skip(3700)
    s.account("ann")
    assert archived(s) == 0

"""The import of one large archive."""

import pathlib
import re

import pytest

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


def test_a_failed_import_warns_of_what_it_has_left(make_server):
    s = make_server()
    assert "repeat the import before anybody registers" in run_import(s, 50, end="").stderr
    s.wait_log("a failed import may have left data.*name=ann@")
    assert run_import(s, 50).returncode == 0
    assert s.ctl_json("mam", "info", "ann@" + DOMAIN)[0]["messages"] == 50

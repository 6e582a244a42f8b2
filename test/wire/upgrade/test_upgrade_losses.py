"""What an upgrade can't take along: `meerkatctl upgrade`, --dry-run and --strict tell it, and
`meerkatd --check` names the slots that cause it."""

import glob
import os
import ssl
import subprocess

import pytest

from mk import name, server as mk_server, text
from mk.contacts import befriend
from mk.muc import Stage

MODULES_TEST = os.path.join(mk_server.BUILD, "modules-test")
UNDECLARED = "neither pack nor MK_SLOT_REBUILT"


def with_stateful(make_server, folder=MODULES_TEST, start=True):
    s = make_server({"host_types": {"people": {"plugins": {"stateful": {}}}}}, start=False)
    s.config["server"]["plugin_dirs"].append(folder)
    return s.start() if start else s


@pytest.fixture
def s(make_server):
    return with_stateful(make_server)


def counts(row):
    return row["disconnected"], row["can_resume"], row["rooms_lost"]


def take(c, what):
    assert c.iq("set", "<take xmlns='urn:test:stateful' what='%s'/>" % what,
                to=c.server.domain).get("type") == "result"


def refused(s, reason, *words):
    before = s.pid
    r = s.ctl("upgrade", "--strict", *words, check=False)
    assert r.returncode == 1 and reason in r.stderr, r.stderr
    assert s.pid == before


def with_tls_1_2(s, sm):
    c = sm(s.account(), s)
    c.connect()
    c.open()
    c.starttls(maximum=ssl.TLSVersion.TLSv1_2)
    c.scram()
    c.bind()
    return c.available()


def test_nobody_is_lost(s, connect):
    c = connect(s.account(), server=s, presence="")
    before = s.pid
    for words in ("--dry-run",), ("--dry-run", "--strict"):
        assert s.ctl_json("upgrade", *words) == [
            {"disconnected": 0, "can_resume": 0, "rooms_lost": 0, "reasons": ""}]
    assert s.pid == before
    assert counts(s.ctl_json("upgrade", "--strict")[0]) == (0, 0, 0)
    assert s.pid != before
    c.ping()


def test_an_unknown_flag_is_never_taken_for_a_plain_upgrade(s):
    """So it goes with the flags of a newer meerkatctl, too."""
    before = s.pid
    assert s.ctl("upgrade", "--of-tomorrow", check=False).returncode != 0
    assert s.pid == before


def test_tls_1_2(s, sm):
    resumable, other = with_tls_1_2(s, sm), with_tls_1_2(s, sm)
    resumable.enable()
    told = s.ctl_json("upgrade", "--dry-run")[0]
    assert counts(told) == (2, 1, 0) and "2 clients with TLS 1.2" in told["reasons"]
    assert told["reasons"] in s.ctl("upgrade", "--dry-run").stdout
    refused(s, told["reasons"], "--dry-run")
    refused(s, told["reasons"])
    resumable.ping(), other.ping()
    assert told.items() <= s.ctl_json("upgrade")[0].items()
    s.wait_log("disconnected=2 can_resume=1 .*TLS 1.2")
    other.expect_stream_error("system-shutdown")


def test_a_login_is_found_at_the_last_moment(s, connect):
    """--strict has paused the server by then, and lets it go on."""
    online, c = connect(s.account(), server=s, presence=""), connect(server=s)
    c.account = s.account()
    c.start("starttls")
    refused(s, "1 client in the middle of a login")
    online.message(online.jid, "still here")
    online.until(lambda e: text(e, "body") == "still here")
    c.scram()
    assert counts(s.ctl_json("upgrade", "--dry-run")[0]) == (1, 0, 0)
    c.bind()
    assert counts(s.ctl_json("upgrade", "--strict")[0]) == (0, 0, 0)
    c.ping()


@pytest.mark.parametrize("is_logging_in", [False, True])
def test_a_disconnected_client_resumes_unnoticed(s, sm, connect, is_logging_in):
    """XEP-0198 5. It has TLS 1.2, and may already be on its way back when the upgrade comes."""
    stage = Stage(s, s.account, connect)
    room, friend, c = stage.room(), stage.owner, with_tls_1_2(s, sm)
    befriend(c, friend)
    room.join(c, "leaver")
    room.settled(friend, c)
    c.enable()
    c.answers = False
    friend.message(c.jid, "unread")
    friend.settle(c.bare)
    if is_logging_in:
        c.kill()
        back = sm(c.account, s).authenticate()
    s.ctl("upgrade")
    if is_logging_in:
        back.expect_stream_error("system-shutdown")
    friend.message(c.jid, "meanwhile")
    seen = friend.settle(c.bare)
    room.say(friend, "in the room")
    again = sm(c.account, s).authenticate()
    assert name(again.resume_of(c)) == "resumed"
    assert [text(again.until(lambda e: name(e) == "message"), "body") for _ in range(3)] == [
        "unread", "meanwhile", "in the room"]
    seen += room.settled(friend, again)[0]
    assert [e for e in seen if name(e) == "presence"] == []


def test_a_room_that_is_not_packed_disconnects_nobody(s, connect):
    c = connect(s.account(), server=s, presence="")
    take(c, "room")
    refused(s, "1 room whose state is not packed by plugin stateful")
    assert counts(s.ctl_json("upgrade")[0]) == (0, 0, 1)
    c.ping()


def test_a_busy_session_is_waited_for(s, connect):
    c = connect(s.account(), server=s, presence="")
    take(c, "late")
    assert counts(s.ctl_json("upgrade")[0]) == (0, 0, 0)
    c.ping()


def test_a_session_that_stays_busy_ends_alone(s, connect):
    account = s.account()
    c, other = (connect(account, server=s, presence="") for _ in range(2))
    take(c, "busy")
    refused(s, "1 client with a request that did not finish")
    c.ping()
    assert counts(s.ctl_json("upgrade")[0]) == (1, 0, 0)
    c.expect_stream_error("system-shutdown")
    other.until(lambda e: e.get("from") == c.jid and e.get("type") == "unavailable")


# ---- slots that say nothing about upgrades -------------------------------------------------

def meerkatd(*words):
    p = subprocess.run([os.path.join(mk_server.BUILD, "meerkatd"), *words], capture_output=True, text=True,
                       timeout=60)
    assert p.returncode == 0, p.stderr
    return [line for line in p.stderr.splitlines() if UNDECLARED in line]


@pytest.mark.parametrize("folder, n", [(MODULES_TEST, 2), (os.path.join(MODULES_TEST, "abi-59"), 0)],
                         ids=["ABI of today", "ABI 1.59"])
def test_check_and_log_report_the_slots(make_server, folder, n):
    s = with_stateful(make_server, folder)
    for lines in meerkatd("--check", "-c", s.path("meerkat.yml")), s.log().splitlines():
        lines = [line for line in lines if UNDECLARED in line]
        assert len(lines) == n and all("plugin=stateful" in line for line in lines)
        assert any("slot=room" in line for line in lines) == (n != 0)


def test_no_shipped_plugin_has_such_a_slot():
    """`meerkatd --settings FILE` loads a plugin, and needs none of its outside services."""
    assert meerkatd("--settings", os.path.join(MODULES_TEST, "stateful.so")) != []
    shipped = glob.glob(os.path.join(mk_server.BUILD, "modules", "*.so"))
    assert len(shipped) > 50
    assert [line for plugin in shipped for line in meerkatd("--settings", plugin)] == []

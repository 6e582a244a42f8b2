"""What operators see of a server at work: `meerkatctl top`, how long handlers take, probes."""

import os
import re
import shutil
import subprocess
import threading

import mk
import pytest
from mk.api import Api, basic
from mk.muc import Stage
from mk.terminal import Terminal


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"http-api": {}, "muc": {}}}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.start()
    yield server
    server.close()


@pytest.fixture
def talk(s, connect):
    """Alice and Bob, who talk in a room until the test ends."""
    stage = Stage(s, s.account, connect)
    room = stage.room()
    joined = stage.person("bob")
    room.join(joined)
    over = threading.Event()

    def talk_on():
        while not over.is_set():
            room.say(joined, "Hello")
            room.settled(joined)
    thread = threading.Thread(target=talk_on)
    thread.start()
    yield room, joined
    over.set()
    thread.join()


def test_top_names_who_is_busy(s, talk):
    room, bob = talk
    rows = {(r["kind"], r["name"]): r for r in s.ctl_json("top", "--count", "50")}
    for key in (("user", str(bob.jid).split("/")[0]), ("room", room.jid), ("domain", s.domain),
                ("plugin", "muc")):
        assert key in rows, rows
        assert all(rows[key][f] > 0 for f in ("cpu_usec", "memory_bytes", "stanzas")), rows[key]
    with Api(s.http, basic("root", "geheim")) as api:
        status, answer = api("GET", "/api/v1/top?by=stanzas&count=1")[:2]
    got = [(r["kind"], r["name"]) for r in answer["items"]]
    assert status == 200 and ("room", room.jid) in got and len(got) == len({k for k, _ in got}) == 4
    assert "is a number from 1" in s.ctl("top", "--count", "0", check=False).stderr
    assert "kind" in s.ctl("top", "--once").stdout


def test_top_counts_the_messages_of_an_api_for_their_sender(s):
    sender, recipients, over = s.account().jid, [s.account().jid for _ in range(4)], threading.Event()

    def send_on():
        while not over.is_set():
            for to in recipients:
                s.command("message write", **{"from": sender, "to": to, "text": "Hello"})
    thread = threading.Thread(target=send_on)
    thread.start()
    try:
        rows = s.ctl_json("top", "--by", "stanzas", "--count", "1")
    finally:
        over.set()
        thread.join()
    assert [r["name"] for r in rows if r["kind"] == "user" and r["stanzas"] > 0] == [sender]


@pytest.mark.real_time("uses a terminal")
def test_top_is_live_in_a_terminal(s, talk):
    room, _ = talk
    ctl = os.path.join(s.build, "meerkatctl")
    with Terminal(ctl, "-s", s.path("ctl"), "top", env={}) as t:
        t.until(room.jid)
        os.write(t.fd, b"s")
        t.until("by stanzas")
        os.write(t.fd, b"q")
        t.reader.join(mk.client.TIMEOUT)
        assert t.seen.endswith(b"\x1b[?1049l")


def measured(server):
    """{(hook, plugin): calls}"""
    return {(h, p): int(n) for h, p, n in re.findall(
        r'^meerkat_handler_seconds_count\{hook="(.*?)",plugin="(.*?)"\} (\d+)',
        server.ctl("metrics").stdout, re.M)}


def test_handlers_are_measured_if_that_is_wanted(make_server, connect):
    server = make_server({})
    a, b = connect(server.account(), server=server, presence=""), server.account()
    assert not measured(server)
    server.config["server"]["measure"] = 1
    server.write_config()
    server.ctl("reload")
    bob = connect(b, server=server, presence="")
    for _ in range(10):
        a.message(bob.jid, "Hello")
        bob.expect("message")
    bob.iq("get", "<ping xmlns='urn:xmpp:ping'/>")
    before = measured(server)
    assert before["stanza_in", "stanza-id"] >= 10 and before["stanza_deliver", "message"] >= 10
    assert {hook for hook, _ in before} >= {"stanza_in", "stanza_deliver", "session_open", "iq"}, before
    server.config["server"]["measure"] = 0
    server.write_config()
    server.ctl("reload")
    last = measured(server)
    a.message(bob.jid, "Hello")
    bob.expect("message")
    assert measured(server) == last


@pytest.mark.skipif(not shutil.which("readelf"), reason="no readelf")
def test_probes_are_there():
    with open(os.path.join(mk.server.BUILD, "Makefile")) as f:
        if "PROBE_CPPFLAGS = -D" not in f.read():
            pytest.skip("built without probes")
    notes = subprocess.run(["readelf", "-n", os.path.join(mk.server.BUILD, "meerkatd")], check=True,
                           capture_output=True, text=True).stdout
    found = set(re.findall(r"Provider: meerkat\n\s+Name: (\w+)", notes))
    assert found == {"stanza_routed", "stanza_delivered", "stanza_stored", "session_opened",
                     "session_closed"}

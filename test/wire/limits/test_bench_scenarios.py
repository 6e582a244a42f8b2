"""`meerkat-bench scenario` against a real server: the shipped scenarios, and what its ledger reports."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import subprocess

import pytest

import mk

pytestmark = pytest.mark.outside("starts meerkat-bench")

SCENARIOS = pathlib.Path(__file__).parents[2] / "bench" / "scenarios"
OPEN_REGISTRATION = {"host_types": {"people": {"plugins": {"register": {
    "registration": True, "password_min": 1, "per_address": 1000, "total": 1000}}}}}
TINY = {"users": 4, "circle": 2, "arrival_rate": 1000, "domains": 2, "wait": 0, "repeats": 2,
        "interval": "10ms", "max_latency": "1h"}


@pytest.fixture(scope="module")
def open_server():
    server = mk.Server(OPEN_REGISTRATION).start()
    yield server
    server.close()


def ctl(server):
    return "%s/meerkatctl -s %s" % (server.build, server.path("ctl"))


def command(server, scenario, *options, **variables):
    """The users are named after the test, so that tests can share a server."""
    test = os.environ["PYTEST_CURRENT_TEST"].split("::")[-1].split()[0]
    name = "".join(c for c in test if c.isalnum())[-30:]
    return [os.path.join(server.build, "meerkat-bench"), "scenario", str(scenario), "--json",
            "--connect", "127.0.0.1:%d" % server.port_tls, "--direct-tls", "--user-format", name + "%d",
            "--timeout", "120", *("--set=%s=%s" % v for v in variables.items()), *map(str, options)]


def run(words, status=0):
    p = subprocess.run(words, capture_output=True, text=True, timeout=300)
    assert p.returncode == status, p.stdout + p.stderr
    return json.loads(p.stdout)


def broken(summary):
    return [limit for limit in summary["limits"] if not limit["held"]]


def test_phones(open_server):
    """After a run with --setup-only, a second one needs no set-up."""
    words = command(open_server, SCENARIOS / "phones.yml", "--domain", open_server.domain,
                    "--server-pid", open_server.pid, users=6, circle=3, rate=50, duration="200ms", settle=0,
                    max_latency="1h")
    assert run(words + ["--setup-only"])["counters"]["prepared"] == 6
    roster = open_server.ctl("roster", "list", "testphones1@" + open_server.domain).stdout
    assert roster.count("both") == 2
    summary = run(words + ["--skip-setup"])
    counters = summary["counters"]
    # 8 chat messages, each with a receipt and a marker, and 2 messages to rooms of 3
    assert (counters["messages"], counters["sent"], counters["received"]) == (10, 26, 30)
    assert summary["latencies"]["acknowledged"]["count"] == 26
    assert (summary["latencies"]["resume"]["count"], counters["sessions_lost"]) == (3, 0)
    assert {"cpu_per_login", "memory_per_login"} <= set(summary["phases"]["login"]["results"])
    assert "cpu_per_messages" in summary["phases"]["messages"]["results"]


@pytest.mark.parametrize("name, variables, counter, least", [
    ("chat", {}, "received", 4 * 2),
    ("muc", {"rooms": 2}, "received", 4 * 2 * 2),
    ("muc-light", {"rooms": 2}, "received", 4 * 2 * 2),
    ("archive", {"history": 3, "page": 2}, "archive_results", 4 * 2 * 6),
    ("room-archive", {"history": 3, "page": 2, "rooms": 2}, "archive_results", 4 * 2 * 6),
    ("inbox", {"history": 1, "rooms": 1}, "inbox_results", 4 * 2 * 2),
])
def test_shipped(open_server, name, variables, counter, least):
    """4 users do their step twice, on domains that the run creates."""
    add = "%s domain add $BENCH_DOMAIN people %s" % (ctl(open_server), open_server.certs)
    counters = run(command(open_server, SCENARIOS / (name + ".yml"), "--domain-command", add,
                           "--domain", name + "%d.example", **TINY | variables))["counters"]
    assert counters[counter] >= least
    assert counters["received"] == counters["expected"] and counters["skipped"] == 0
    assert name + "2.example" in open_server.ctl("domain", "list").stdout


def test_a_broken_limit_fails_the_run(open_server):
    summary = run(command(open_server, SCENARIOS / "muc-light.yml", "--domain", open_server.domain,
                          **TINY | {"domains": 1, "max_latency": 0}), status=1)
    assert len(broken(summary)) == 1 and "delivery" in str(broken(summary))


def test_parts_share_the_users(open_server, tmp_path):
    """With accounts that a command creates."""
    register = ctl(open_server) + " account register $BENCH_USER@$BENCH_DOMAIN $BENCH_PASSWORD"
    parts = [command(open_server, SCENARIOS / "chat.yml", "--domain", open_server.strange,
                     "--account-command", register, "--part", "%d/2" % k, "--series", tmp_path / str(k),
                     **TINY | {"domains": 1, "users": 6}) for k in (1, 2)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert [summary["counters"]["prepared"] for summary in pool.map(run, parts)] == [4, 2]
    merged = run([parts[0][0], "merge", "--json", tmp_path / "1", tmp_path / "2"])
    assert merged["latencies"]["delivery"]["count"] == 6 * 2


def test_accounts_and_rosters_are_imported(open_server):
    """This domain has no in-band registration."""
    run(command(open_server, SCENARIOS / "phones.yml", "--domain", open_server.strange, "--setup-only",
                "--user-format", "imported%d", "--import-command", ctl(open_server) + " account import -",
                users=3))
    assert open_server.ctl("roster", "list", "imported3@" + open_server.strange).stdout.count("both") == 2


@pytest.mark.parametrize("options, status, words", [
    ([], 1, "allow in-band registration"),
    (["--skip-setup"], 1, "nobody could log in"),
    (["--set", "user=1"], 2, "there is no variable 'user'"),
    (["--rate", "1"], 2, "--set NAME=VALUE"),
    (["--part", "2/2"], 2, "use fewer parts"),
])
def test_a_run_that_cannot_work_says_why(open_server, options, status, words):
    p = subprocess.run(command(open_server, SCENARIOS / "phones.yml", "--domain", open_server.strange,
                               *options, users=2, duration=0, settle=0),
                       capture_output=True, text=True, timeout=300)
    assert p.returncode == status and words in p.stderr, p.stderr


# The test acts during the phase `hold`, and ends it with SIGUSR1.
HELD = """
variables: { drain: 2m }
stream_management: resume
drain: $drain
groups:
  - { name: all, users: 3, circle: 3, muc_rooms: 1, reconnect_delay: 50ms, on_login: [ presence, join ] }
phases:
  - name: before
    activities:
      - { group: all, users: 1, steps: [ login, chat: { to: anyone, partners: 1 } ] }
  - name: hold
    activities:
      - { group: all, users: 1, steps: [ pause: 1h ] }
  - name: after
    activities:
      - { group: all, skip: 1, steps: [ login ] }
      - { group: all, users: 1, steps: [ muc_message, chat: { to: anyone, partners: 1 }, ping ] }
limits:
  - { count: lost, max: 0 }
"""


@contextlib.contextmanager
def held(server, tmp_path, **variables):
    """Yields a dict, which afterwards has the summary and the exit status."""
    (tmp_path / "held.yml").write_text(HELD)
    words = command(server, tmp_path / "held.yml", "--domain", server.domain, "--user-format", "held%d",
                    "--series", "-", "--quiet", **variables)
    result = {}
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as p:
        try:
            assert any(json.loads(line).get("phase") == "hold" for line in p.stdout), p.stderr.read()
            yield result
            p.send_signal(signal.SIGUSR1)
            text = p.communicate(timeout=300)[1]
        finally:
            p.kill()
    result.update(json.loads(text[text.index("{"):]), status=p.returncode, text=text)


def test_a_lost_message_fails_the_run(open_server, tmp_path):
    """The message waits for its recipient, whose account is removed and created again."""
    with held(open_server, tmp_path, drain="500ms") as result:
        open_server.ctl("account", "unregister", "held2@" + open_server.domain)
        open_server.account("held2", password="pass2")
    assert result["status"] == 1 and result["counters"]["lost"] >= 1
    assert "lost: chat message" in result["text"]


def test_users_come_back_after_the_server_was_killed(make_server, tmp_path):
    server = make_server(OPEN_REGISTRATION)
    with held(server, tmp_path) as result:
        server.restart(hard=True)
    counters = result["counters"]
    assert (result["status"], counters["disconnects"], counters["messages"]) == (0, 1, 3), result["text"]
    assert counters["received"] == counters["expected"] >= 3

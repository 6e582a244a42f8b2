"""The harness itself: the shared server runs every plugin, and a skip fails unless it is listed, and a
Server follows its process through upgrades."""

import os
import select
import shutil
import signal
import subprocess
import sys
import time

import pytest

import mk
import selection
from mk import peers, plugins
from mk.client import TIMEOUT
from mk.process import freeze, pidfd_open, thaw
from mk.server import BUILD, ROOT


def until(condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def running(server):
    return {row["plugin"] for row in server.ctl_json("plugin", "list")}


def test_every_shipped_plugin_runs_or_has_a_reason(server):
    shipped = {file[:-3] for file in os.listdir(os.path.join(BUILD, "modules")) if file.endswith(".so")}
    assert shipped - running(server) - set(plugins.NOT_RUN) == set()


def test_an_account_has_a_device_and_its_events_are_sent(server, account, connect):
    alice, bob = connect(account()), account()
    before = peers.event_sink().requests
    alice.message(bob.jid, "Are you there?")
    until(lambda: server.app_server.notified.get(bob.user) == 1)
    until(lambda: peers.event_sink().requests > before)


@mk.without("inbox", why="this is the test of the marker")
def test_a_marker_turns_a_plugin_off(server, make_server):
    assert "inbox" not in running(server) | running(make_server())
    assert "mam" in running(server)


def test_a_plugin_is_not_turned_off_without_a_reason():
    with pytest.raises(AssertionError, match="mk.off"):
        mk.Server({"host_types": {"people": {"plugins": {"mam": None}}}})


def test_a_failed_write_does_not_end_another_clients_connection(account, connect):
    broken, other = connect(account()), connect(account())
    broken.hang_up()
    with pytest.raises(OSError):
        broken.send(" ")
    with pytest.raises(mk.Timeout):
        other.recv(0.2)


@pytest.mark.parametrize("upgrades", [1, 2])
def test_a_hard_restart_after_an_upgrade_is_a_crash(make_server, online, upgrades):
    s = make_server()
    online(s, 1)
    for _ in range(upgrades):
        s.ctl("upgrade")
    serving = pidfd_open(s.ctl_json("status")[0]["pid"])
    s.kill()
    has_ended = select.select([serving], [], [], 0)[0]
    os.close(serving)
    assert has_ended and not s.alive()
    online(s.start(), 1)


@pytest.mark.real_time("measures memory")
def test_the_serving_process_is_measured_after_an_upgrade(make_server):
    s = make_server()
    for _ in range(2):
        s.ctl("upgrade")
        assert s.pid == s.ctl_json("status")[0]["pid"] != s.process.pid
    assert s.alive() and s.descriptors() > 10 and s.rss() > 1 << 20
    pid = s.pid
    freeze(pid)
    try:
        assert s.pid == pid
    finally:
        thaw(pid)
    os.kill(pid, signal.SIGKILL)
    until(lambda: not s.alive())
    s.kill()


@pytest.mark.real_time("starts pytest")
@pytest.mark.parametrize("source, passes", [
    ("def test_it(): pytest.skip('no IPv6 here')", True),
    ("def test_it(): pytest.skip('the feature is missing')", False),
    ("@pytest.mark.skipif(True, reason='the feature is missing')\ndef test_it(): pass", False),
    ("@pytest.mark.xfail\ndef test_it(): assert False", False),
    ("pytest.importorskip('no_such_module')\ndef test_it(): pass", False),
])
def test_a_skip_fails_unless_it_is_listed(tmp_path, source, passes):
    for file in "conftest.py", "allowed-skips.txt", "pytest.ini":
        shutil.copy(os.path.join(ROOT, "test", file), tmp_path)
    for name in "lib", "sim", "selection.py", "timeouts.py", "quick.txt":
        (tmp_path / name).symlink_to(os.path.join(ROOT, "test", name))
    (tmp_path / "test_one.py").write_text("import pytest\n%s\n" % source)
    env = dict(os.environ, MEERKAT_BUILD=BUILD, MEERKAT_TEST_PART="1/1")
    p = subprocess.run([sys.executable, "-m", "pytest", "test_one.py"], cwd=tmp_path, env=env,
                       capture_output=True, text=True, timeout=120)
    assert (p.returncode == 0) == passes, p.stdout
    assert ("allowed-skips.txt does not allow" in p.stdout) != passes


@pytest.mark.parametrize("length,piece", [(40000, 16384), (40000, 1000), (100, 1)])
def test_an_element_is_read_as_soon_as_its_last_byte_has_come(length, piece):
    """Newer versions of expat would wait for more input, if a tag came in several pieces."""
    reader = mk.xml.StreamReader()
    reader.feed(b"<stream>")
    data = b"<iq><response body='%s'/></iq>" % (b"x" * length)
    for at in range(0, len(data), piece):
        reader.feed(data[at:at + piece])
    assert [kind for kind, _ in reader.events] == ["open", "element"]


@pytest.mark.real_time("starts pytest")
@pytest.mark.parametrize("suite,chosen", [("quick", "aac"), ("rest", "b"), ("all", "aabc")])
def test_the_quick_tests_and_the_rest_are_all_tests(tmp_path, suite, chosen):
    shutil.copy(selection.__file__, tmp_path / "conftest.py")
    (tmp_path / "quick.txt").write_text("# A comment\ntest_1.py::test_a\ntest_2*.py\n")
    (tmp_path / "test_1.py").write_text(
        "import pytest\n@pytest.mark.parametrize('x', [1, 2])\ndef test_a(x): pass\ndef test_b(): pass\n")
    (tmp_path / "test_2.py").write_text("def test_c(): pass\n")
    listed = subprocess.check_output([sys.executable, "-m", "pytest", "--co", "-q", "--suite=" + suite],
                                     cwd=tmp_path, env=dict(os.environ, MEERKAT_TEST_PART="1/1"), text=True)
    assert "".join(part[0] for part in listed.split("::test_")[1:]) == chosen


@pytest.mark.simulated(only=True)
def test_a_simulation_refuses_to_measure(server):
    for measure in server.rss, server.cpu_seconds:
        with pytest.raises(AssertionError, match="real_time"):
            measure()


def test_quick_txt_names_only_tests_that_exist():
    def exists(line):
        pattern, *names = line.split("::")
        texts = [file.read_text() for file in selection.TEST.glob(pattern)]
        return any(all(name.rstrip("*") in text for name in names) or "import *" in text for text in texts)

    assert [line for line in selection.QUICK if not exists(line)] == []


@pytest.mark.real_time("measures CPU time")
def test_the_cpu_time_of_a_child_that_ends_during_the_reading_counts(monkeypatch):
    before = mk.process.cpu_of_tree(os.getpid())
    child = subprocess.Popen([sys.executable, "-c", "import time\nwhile time.process_time() < 0.2: pass"])
    ticks = mk.process._ticks

    def ticks_after_its_end(pid):
        if pid == child.pid:
            child.wait()
        return ticks(pid)
    monkeypatch.setattr(mk.process, "_ticks", ticks_after_its_end)
    assert mk.process.cpu_of_tree(os.getpid()) - before > 0.15

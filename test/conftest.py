"""Fixtures of all tests against a running server.

server       shared by a worker of the test run: for tests that need nothing
             special, with accounts of their own
make_server  servers of a test's own: make_server({...changes of the settings})
account      new accounts on the shared server
connect      clients: connect() is a connection, connect(account) one that logs
             in; they are closed at the end
sm           clients that count stanzas as XEP-0198 asks (mk/sm.py)
muc          rooms on the shared server, and people in them (mk/muc.py)
pubsub       nodes on a server that has the plugin pubsub, and people who use them (mk/pubsub.py)
network      servers that talk with each other (mk/federation.py)
light        rooms of MUC Light, on the shared server (mk/light.py)
play         examples of XEP-0045 and its relatives, played by their people (mk/coven.py)

With MEERKAT_TEST_NODES=3 the shared server is three nodes of a cluster, and each client comes
to the next one. With MEERKAT_TEST_PART=1/2 only every other test runs, the same ones each time.
Tests marked `heavy` run only with CI_FULL=1.
"""

import contextlib
import fnmatch
import functools
import os
import sys
import zlib

import pytest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))

import mk  # noqa: E402
import mk.coven  # noqa: E402
import mk.federation  # noqa: E402
import mk.light  # noqa: E402
import mk.muc  # noqa: E402
import mk.nodes  # noqa: E402
import mk.peers  # noqa: E402
import mk.plugins  # noqa: E402
import mk.pubsub  # noqa: E402
import mk.sm  # noqa: E402


def pytest_collection_modifyitems(config, items):
    k, n = map(int, os.environ.get("MEERKAT_TEST_PART", "1/1").split("/"))
    with_heavy = os.environ.get("CI_FULL") == "1"
    keep, drop = [], []
    for item in items:
        is_ours = zlib.crc32(item.nodeid.encode()) % n == k - 1
        (keep if is_ours and (with_heavy or not item.get_closest_marker("heavy")) else drop).append(item)
    config.hook.pytest_deselected(items=drop)
    items[:] = keep


@functools.cache
def allowed_skips():
    """The patterns of allowed-skips.txt whose condition holds in this run."""
    holds = {"always": True, "unit": False, "outside-ci": "MEERKAT_CI" not in os.environ,
             "other-backend": "MEERKAT_TEST_STORAGE" in os.environ,
             "sanitizer": mk.server.is_sanitized(mk.server.BUILD)}
    with open(os.path.join(os.path.dirname(os.path.abspath(__file__)), "allowed-skips.txt")) as f:
        rows = [line.strip().split(None, 1) for line in f if line.strip() and not line.startswith("#")]
    return [pattern for condition, pattern in rows if holds[condition]]


def fail_unless_allowed(report):
    """A skipped test fails unless allowed-skips.txt has its reason."""
    if not report.skipped:
        return
    reason = report.longrepr[2].removeprefix("Skipped: ") if isinstance(report.longrepr, tuple) else "xfail"
    if not any(fnmatch.fnmatchcase(reason, pattern) for pattern in allowed_skips()):
        report.outcome = "failed"
        report.longrepr = "E   skipped, and test/allowed-skips.txt does not allow that: " + reason


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport():
    fail_unless_allowed((yield).get_result())


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report():
    fail_unless_allowed((yield).get_result())


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    """Applies mk.without to the servers that the test makes or shares."""
    mk.plugins.turned_off = tuple(sorted({n for mark in item.iter_markers("without") for n in mark.args}))


def complete(server):
    """What a shared server has beyond the default settings."""
    server.http_port = server.add_http()
    server.config["host_types"]["isolated"] = {
        "auth": ["internal"], "plugins": dict(mk.plugins.defaults(first=False), isolation={})}
    server.config["domains"]["isolated.test"] = {"type": "isolated", "certificate": server.certs}
    if not {"push", "component"} & set(mk.plugins.turned_off):
        mk.peers.AppServer.configure(server)


@pytest.fixture(scope="session")
def _shared():
    """The shared servers of this process, by the plugins that they lack."""
    if not os.path.exists(os.path.join(mk.server.BUILD, "meerkatd")):
        pytest.fail("no meerkatd in %s: ./quickstart build" % mk.server.BUILD)
    with contextlib.ExitStack() as stack:
        @functools.cache
        def get(turned_off):
            s = stack.enter_context(mk.nodes.one_or_all(complete))
            if hasattr(s, "component_port"):
                s.app_server = mk.peers.AppServer(s)
            return s
        yield get


@pytest.fixture
def server(_shared):
    s = _shared(mk.plugins.turned_off)
    s.accounts.clear()
    yield s
    assert s.alive(), "the server ended:\n" + s.log()[-4000:]


@pytest.fixture
def make_server():
    made = []

    def make(changes=None, start=True, **kw):
        s = mk.Server(changes, **kw)
        made.append(s)
        return s.start() if start else s
    yield make
    failures = []
    for s in made:
        try:
            s.close()
        except AssertionError as e:
            failures.append(str(e))
    assert not failures, "\n".join(failures)


@pytest.fixture
def account(server):
    return server.account


@pytest.fixture
def connect(request):
    """connect(account=None, resource=None, server=, domain=, tls=, mechanism=,
    presence=): a bound client, or without an account one that is not connected."""
    made = []

    def make(account=None, resource=None, server=None, domain=None, **kw):
        server = server or request.getfixturevalue("server")
        c = mk.Client(server, account, domain)
        made.append(c)
        return c.login(resource, **kw) if account else c
    yield make
    for c in made:
        c.kill()


@pytest.fixture
def sm(request):
    """sm(account): a client with stream management, not connected yet."""
    made = []

    def make(account, server=None):
        c = mk.sm.SmClient(server or request.getfixturevalue("server"), account)
        made.append(c)
        return c
    yield make
    for c in made:
        c.kill()


@pytest.fixture
def pair(account, connect):
    """Two users who do not know each other, online, with initial presence."""
    return connect(account(), presence=""), connect(account(), presence="")


@pytest.fixture
def detector(nodes):
    """The cluster of the file's fixture `nodes` runs the failure detector with its production timing."""
    with nodes.detector():
        yield


@pytest.fixture
def network(make_server, tmp_path):
    n = mk.federation.Network(make_server, str(tmp_path))
    yield n
    n.close()


@pytest.fixture
def muc(server, account, connect):
    return mk.muc.Stage(server, account, connect)


@pytest.fixture(scope="session")
def _pubsub():
    plugins = {"pubsub": {"create": "anybody"}}
    with mk.nodes.one_or_all(lambda s: None, {"host_types": {"people": {"plugins": plugins}}}) as s:
        yield s


@pytest.fixture
def pubsub(_pubsub, connect):
    yield mk.pubsub.Stage(_pubsub, connect)
    assert _pubsub.alive(), "the server ended:\n" + _pubsub.log()[-4000:]


@pytest.fixture
def light(server, account, connect):
    return mk.light.Light(server, account, connect)


@pytest.fixture
def play(muc):
    return mk.coven.Coven(muc)


@pytest.fixture
def healthy(pair):
    """Two users who chat undisturbed, whatever a test does to the server: they are
    tried after it."""
    a, b = pair
    yield a, b
    for x, y in ((a, b), (b, a)):
        x.message(y.jid, "still here")
        assert mk.text(y.until(lambda e: mk.name(e) == "message"), "body") == "still here"


def pytest_make_parametrize_id(config, val, argname):
    """Short names, in ASCII, for the texts that tests are made of."""
    if isinstance(val, (str, bytes)):
        text = ascii(val)[1:-1] if isinstance(val, str) else ascii(val)[2:-1]
        return text if len(text) <= 48 else text[:40] + "...%d" % len(val)
    return None

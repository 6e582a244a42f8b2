"""What only the tests of this tree need. Most fixtures are in lib/mk/fixtures.py.

network      servers that talk with each other (mk/federation.py)
play         examples of XEP-0045 and its relatives, played by their people (mk/coven.py)

With MEERKAT_TEST_NODES=3 the shared server is three nodes of a cluster, and each client comes
to the next one. selection.py chooses the tests that run.
"""

import fnmatch
import functools
import gc
import os
import sys

import pytest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))

import mk  # noqa: E402
import mk.coven  # noqa: E402
import mk.federation  # noqa: E402

pytest.register_assert_rewrite("support")
pytest_plugins = ["mk.fixtures", "selection", "sim.plugin", "timeouts"]


@pytest.hookimpl(hookwrapper=True)
def pytest_collection():
    """The collected tests live to the end. Frozen, they cause no long garbage collections during tests."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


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
        vars(report).pop("wasxfail", None)         # with it, pytest would still exit with 0
        report.longrepr = "E   skipped, and test/allowed-skips.txt does not allow that: " + reason


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport():
    fail_unless_allowed((yield).get_result())


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report():
    fail_unless_allowed((yield).get_result())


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

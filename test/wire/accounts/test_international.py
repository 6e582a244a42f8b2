"""The model and the browser tests once more, on international domains and with non-Latin user names."""

import os
import subprocess
import sys

import pytest

from mk.server import ROOT

pytestmark = pytest.mark.outside("starts other tests")


def run(*words):
    env = {name: value for name, value in os.environ.items()
           if not name.startswith(("PYTEST_", "MEERKAT_TEST_"))}
    done = subprocess.run([sys.executable, *words], cwd=ROOT, text=True, capture_output=True,
                          env={**env, "MEERKAT_TEST_INTERNATIONAL": "1", "CI_FULL": "1"})
    assert done.returncode == 0, done.stdout[-5000:] + done.stderr[-5000:]


@pytest.mark.parametrize("words", ["2", *(pytest.param(words, marks=pytest.mark.heavy) for words in (
    "3-8", "1 --federated", "8 --cluster", "1 --regions"))])
def test_the_model(words):
    run("test/model/run", *words.split(), "--shrink", "0")


# xmpp.js is left out, because it cannot encode such a name for SASL.
@pytest.mark.heavy
@pytest.mark.parametrize("file,chosen", [
    ("test_browser.py", "not room_with_history"), ("web/test_invite_web.py", "a_browser_submits"),
    ("web/test_account_page.py", ""), ("web/test_webchat.py", "chats and websocket"),
    ("web/test_console_views.py", "test_accounts or invitation or its_members or uploads")])
def test_in_a_browser(file, chosen):
    run("-m", "pytest", "-c", "test/pytest.ini", "--rootdir", "test", "-q", "test/wire/" + file, "-k", chosen)

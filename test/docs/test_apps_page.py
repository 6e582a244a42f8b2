"""The page for app builders, from its first command to its last output."""

import contextlib
import os
import re
import select
import subprocess
import sys

from mk.client import TIMEOUT
from mk.installed import Installed, own_network

from docs import manual

pytestmark = manual.needs_all_plugins

PAGE = "docs/develop/apps.md"
FUNCTIONS = """
meerkatctl() { "$BUILD/meerkatctl" -c meerkat.yml "$@"; }
curl() { command curl --noproxy '*' --cacert "$SSL_CERT_FILE" --connect-to ::127.0.0.1: "$@"; }
python3() { "$PYTHON" "$@"; }
"""
# In place of DNS. slixmpp 1.10 takes host and port as two arguments.
CONNECT = """address = "127.0.0.1", %d
client.connect(*address) if hasattr(client, "enable_direct_tls") else client.connect(address)"""


def test_from_setup_to_the_inbox_and_the_webhook():
    def blocks(language):
        return [b.text.replace("/etc/meerkat", s.folder) for b in manual.blocks(language, [PAGE])]

    def run(script):
        env = dict(os.environ, BUILD=manual.BUILD, PYTHON=sys.executable, SSL_CERT_FILE=s.cafile)
        p = subprocess.run(["bash", "-eo", "pipefail", "-c", FUNCTIONS + script], cwd=s.folder, env=env,
                           input="", capture_output=True, text=True, timeout=4 * TIMEOUT)
        assert p.returncode == 0, p.stdout + p.stderr
        return p.stdout

    with own_network(), contextlib.closing(Installed("example.org")) as s:
        setup, *backend, chat = blocks("sh")
        inbox, event = blocks("text")
        run(setup.replace("-g meerkat", "").replace("--kind app", "--kind app --resolver 127.0.0.1"))
        s.start()
        s.write(*blocks("yaml"), "conf.d", "app.yml")
        for name, source in zip(re.findall(r"this as `(\w+\.py)`", manual.text(PAGE)), blocks("python")):
            s.write(source.replace("client.connect()", CONNECT % s.port), name)
        with subprocess.Popen([sys.executable, s.path("hook.py")], stdout=subprocess.PIPE, text=True) as hook:
            try:
                run("".join(backend))
                assert run(chat) == inbox
                assert select.select([hook.stdout], [], [], TIMEOUT)[0], s.log()
                assert hook.stdout.readline() == event
            finally:
                hook.kill()

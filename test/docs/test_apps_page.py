"""The pages for app builders, from their first command to their last output."""

import contextlib
import os
import re
import select
import shutil
import subprocess
import sys

import pytest

from mk.client import TIMEOUT
from mk.installed import Installed, own_network

from docs import manual
from support import javascript

pytestmark = manual.needs_all_plugins

PAGE, XMPP_PAGE = "docs/develop/apps.md", "docs/develop/apps-xmpp.md"
FUNCTIONS = """
meerkatctl() { "$BUILD/meerkatctl" -c meerkat.yml "$@"; }
curl() { command curl --noproxy '*' --cacert "$SSL_CERT_FILE" --connect-to ::127.0.0.1: "$@"; }
python3() { "$PYTHON" "$@"; }
"""
# In place of DNS. slixmpp 1.10 takes host and port as two arguments.
CONNECT = """address = "127.0.0.1", %d
client.connect(*address) if hasattr(client, "enable_direct_tls") else client.connect(address)"""
LOOKUP = """const dns = require("node:dns"), lookup = dns.lookup;
dns.lookup = (name, ...rest) => lookup("127.0.0.1", ...rest);"""


def blocks(s, language, page=PAGE):
    return [b.text.replace("/etc/meerkat", s.folder) for b in manual.blocks(language, [page])]


def run(s, script):
    env = dict(os.environ, BUILD=manual.BUILD, PYTHON=sys.executable, SSL_CERT_FILE=s.cafile,
               NODE_EXTRA_CA_CERTS=s.cafile, NODE_OPTIONS="--require ./lookup.cjs",
               PATH=os.path.dirname(sys.executable) + ":" + os.environ["PATH"])
    p = subprocess.run(["bash", "-eo", "pipefail", "-c", FUNCTIONS + script], cwd=s.folder, env=env,
                       input="", capture_output=True, text=True, timeout=4 * TIMEOUT)
    assert p.returncode == 0, p.stdout + p.stderr
    return p.stdout


@contextlib.contextmanager
def site():
    """The server, the backend and the webhook of the page. Yields a function for the webhook's next line."""
    def event():
        assert select.select([hook.stdout], [], [], TIMEOUT)[0], s.log()
        return hook.stdout.readline()

    with own_network(), contextlib.closing(Installed("example.org")) as s:
        _example, setup, *backend, _chat = blocks(s, "sh")
        run(s, setup.replace("-g meerkat", "").replace("--kind app", "--kind app --resolver 127.0.0.1"))
        s.start()
        s.write(*blocks(s, "yaml"), "conf.d", "app.yml")
        for page in PAGE, XMPP_PAGE:
            names = re.findall(r"this as `(\w+\.py)`", manual.text(page))
            for name, source in zip(names, blocks(s, "python", page)):
                s.write(source.replace("client.connect()", CONNECT % s.port), name)
        with subprocess.Popen([sys.executable, s.path("hook.py")], stdout=subprocess.PIPE, text=True) as hook:
            try:
                run(s, "".join(backend))
                yield s, event
            finally:
                hook.kill()


def test_from_setup_to_the_inbox_and_the_webhook():
    with site() as (s, event):
        assert [run(s, *blocks(s, "sh", XMPP_PAGE)), event()] == blocks(s, "text", XMPP_PAGE)


def test_only_the_backend_makes_groups_and_adds_members():
    def status(user, method, path, body):
        return run(s, f"""curl -s -o /dev/null -w '%{{http_code}}' -X {method} --json '{body}' \
            -H "Authorization: Bearer $(python3 sign.py {user})" https://example.org/api/{path}""")

    def invites(user):
        return status(user, "POST", f"v1/accounts/{user}@example.org/light-rooms/{team}/members",
                      '{"guest": "carol@example.org"}')

    team = "team@muclight.example.org"
    with site() as (s, _):
        run(s, f"meerkatctl muc-light affiliation {team} --jid alice@example.org --affiliation none")
        assert [invites("bob"), status("bob", "PUT", "rooms/next", '{"name": "a", "subject": "b"}')] == [
            "403", "403"]


@pytest.mark.outside("starts Node")
@pytest.mark.skipif(not shutil.which("npm"), reason="not installed: npm")
def test_from_setup_to_a_chat_with_the_library():
    with javascript.project() as project, site() as (s, event):
        os.symlink(project / "node_modules", s.path("node_modules"))
        s.write(LOOKUP, "lookup.cjs")
        s.write(blocks(s, "js")[0], "chat.mjs")
        assert run(s, blocks(s, "sh")[-1]) == blocks(s, "text")[0]
        assert event().endswith(" to team@muclight.example.org: Hello, team!\n")

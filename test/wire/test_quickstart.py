"""The promise of the README: one command, and two people can chat."""

import json
import os
import re
import subprocess

import pytest

import mk
from mk.api import Api, basic
from mk.browser import Pages
from mk.http import Http
from mk.server import BUILD, ROOT
from support.quickstart import Quickstart, take_ports

pytestmark = pytest.mark.real_time("runs a shell script that starts many programs")


@pytest.fixture
def run(tmp_path):
    made = []
    base, _locks = take_ports()
    folder = str(tmp_path / "r")

    def start(*more, dir=folder, install=False):
        q = Quickstart(dir, base, *more, *([] if install else ["--no-install"]))
        made.append(q)
        return q
    yield start
    for q in made:
        q.stop()


def chat(q, domain="localhost"):
    (a_jid, a_pass), (b_jid, b_pass) = q.accounts().items()
    with q.client(a_jid, a_pass, domain) as a, q.client(b_jid, b_pass, domain) as b:
        a.login(presence="")
        b.login(tls="direct", presence="")
        a.message(b.bare, "hello")
        assert mk.text(b.until(lambda e: mk.name(e) == "message"), "body") == "hello"


def test_from_nothing_to_a_chat(run):
    q = run().ready()
    assert set(q.accounts()) == {"alice@localhost", "bob@localhost"}
    assert re.search(r"/connect alice@localhost server 127\.0\.0\.1 port \d+ tls trust", q.out)
    chat(q)
    assert q.interrupt() == 0
    assert "stopped" in q.out


def test_one_address_leads_to_the_pages_also_if_the_download_fails(run, tmp_path, monkeypatch):
    with Pages({}) as registry:
        monkeypatch.setenv("npm_config_registry", registry.origin)
        monkeypatch.setenv("no_proxy", "*")
        q = run(install=True).ready()
    assert registry.origin in q.out and "Converse is missing" in q.out and "going on without" not in q.out
    port = int(re.search(r"Open http://localhost:(\d+)/\n", q.out).group(1))
    with Http(port) as h:
        assert [h.get(page, host="localhost").status for page in ("/", "/console/", "/account/")] == [200] * 3
    for jid, password in q.accounts().items():
        with Api(port, basic(jid, password)) as api:
            assert (api.ask("GET", "/api/v1/status").status == 200) == jid.startswith("alice")
            if jid.startswith("alice"):
                running = {c["plugin"] for c in api("GET", "/api/v1/commands")[1]["items"]}
    assert {"announce", "login-bans", "webhook"} <= running and "s2s" not in running
    metrics = subprocess.check_output([BUILD + "/meerkatctl", "-s", tmp_path / "r/meerkat.sock", "metrics"])
    assert (b"webpush_sent_total" in metrics) == os.path.exists(BUILD + "/modules/webpush.so")
    p = subprocess.run([BUILD + "/meerkatctl", "-s", tmp_path / "r/meerkat.sock", "check", "--json"],
                       capture_output=True, text=True, timeout=120)
    found = {(row["check"], row["status"]) for row in json.loads(p.stdout)}
    assert {("upload", "ok"), ("invite", "ok"), ("certificate", "ok")} <= found, p.stdout
    assert {check for check, status in found if status == "error"} <= {"disk"}, p.stdout
    q.interrupt()


def test_second_run_takes_over_what_is_there(run):
    first = run().ready()
    accounts = first.accounts()
    first.interrupt()
    second = run().ready()
    assert second.accounts() == accounts
    chat(second)
    assert "making a certificate" in first.out and "making a certificate" not in second.out
    second.interrupt()


def test_other_domain(run):
    q = run("--domain", "chat.example").ready()
    assert set(q.accounts()) == {"alice@chat.example", "bob@chat.example"}
    chat(q, "chat.example")
    q.interrupt()
    # Another domain on the same directory would leave the accounts behind.
    again = run("--domain", "else.example")
    out, _ = again.p.communicate(timeout=60)
    assert again.p.returncode != 0 and "chat.example" in out


def test_two_servers_in_one_directory(run):
    q = run().ready()
    other = run()
    out, _ = other.p.communicate(timeout=60)
    assert other.p.returncode != 0 and "already" in out
    chat(q)
    q.interrupt()


def test_two_servers_on_one_port(run, tmp_path):
    """They would share it, and people could log in every other time."""
    q = run().ready()
    other = run(dir=str(tmp_path / "other"))
    out, _ = other.p.communicate(timeout=60)
    assert other.p.returncode != 0 and re.search(r"port \d+: Address already in use", out), out
    chat(q)
    q.interrupt()


def test_passwords_are_private(run, tmp_path):
    q = run().ready()
    q.interrupt()
    for name in ("accounts", os.path.join("certs", "localhost", "privkey.pem")):
        assert os.stat(tmp_path / "r" / name).st_mode & 0o077 == 0, name
    assert os.stat(tmp_path / "r" / "data").st_mode & 0o077 == 0


@pytest.mark.parametrize("arguments", [
    ["--port-base", "x"], ["--port-base", "70000"], ["--port-base", "1"], ["--port-base"],
    ["--domain", "a b"], ["--domain", "-x"], ["--nonsense"], ["nonsense"],
])
def test_wrong_arguments(arguments):
    p = subprocess.run([os.path.join(ROOT, "quickstart"), "--no-build", *arguments],
                       capture_output=True, text=True, timeout=60)
    assert p.returncode in (1, 2)
    assert p.stderr


def test_help():
    p = subprocess.run([os.path.join(ROOT, "quickstart"), "--help"], capture_output=True,
                       text=True, timeout=60)
    assert p.returncode == 0 and "--port-base" in p.stdout

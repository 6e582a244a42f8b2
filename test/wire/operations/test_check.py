"""`meerkatd --check`: what would keep a server from starting, or people from connecting,
is told before anything starts."""

import os
import pwd
import re
import shutil
import subprocess

import pytest

from mk import certs

only_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can be another user")


@pytest.fixture
def s(make_server):
    return make_server(start=False)


def run(s):
    return subprocess.run([os.path.join(s.build, "meerkatd"), "--check", "-c",
                           s.path("meerkat.yml")], capture_output=True, text=True, timeout=60)


def check(s, **changes):
    """The lines of what is wrong; test_requirements.py has the warnings."""
    s.config.update(changes)
    s.write_config()
    p = run(s)
    errors = [line for line in p.stderr.splitlines() if ": warning: " not in line]
    assert p.returncode == (1 if errors else 0), p.stderr
    assert (p.stdout == "") == bool(errors)
    return errors


def test_a_good_one(s):
    assert check(s) == []


@pytest.mark.parametrize("setting", [
    "archive: nosuch", "archive: ping", "tables: { vcard: nosuch }", "backends: { nosuch: }",
    "backends: { other: { plugin: nosuch } }"])
def test_an_unknown_backend_is_told_with_the_file_that_names_it(s, setting):
    os.mkdir(s.path("conf.d"))
    with open(s.path("conf.d", "more.yml"), "w") as f:
        f.write("storage:\n  %s\n" % setting)
    assert check(s)[0].startswith(s.path("conf.d", "more.yml") + ":2:")


def test_an_expired_certificate(s):
    certs.make(s.path("old"), s.domain)
    file = s.path("old", "fullchain.pem")
    subprocess.run(["openssl", "x509", "-in", file, "-out", file, "-days", "-1",
                    "-signkey", s.path("old", "privkey.pem")], check=True, capture_output=True)
    s.config["domains"][s.domain]["certificate"] = s.path("old")
    line, = check(s)
    assert "meerkat.yml:" in line and "the certificate of %s has expired on 20" % s.domain in line


def test_listeners_without_a_certificate(s):
    for domain in s.config["domains"].values():
        del domain["certificate"]
    assert [line.split(": ", 1)[1] for line in check(s)] == [
        "the listener on port %d has TLS, but no domain has a certificate" % port
        for port in (s.port, s.port_tls)]
    # Domains that were added at run time may have some.
    assert check(s, domains={}) == []


def test_a_domain_that_no_certificate_names(s):
    """A proxy may do TLS for it: so this is no mistake."""
    s.config["domains"]["other.test"] = {"type": "people"}
    s.write_config()
    p = run(s)
    assert p.returncode == 0 and "the configuration is valid" in p.stdout
    assert re.search('level=warn msg="a domain has no certificate, .*" domain=other.test$',
                     p.stderr, re.M)


@pytest.fixture
def other(s):
    """The server's user is another one than who checks."""
    user = pwd.getpwnam("nobody")
    os.chmod(s.folder, 0o755)
    s.write_config()
    for path in (s.path("data"), s.certs, *(os.path.join(s.certs, f) for f in os.listdir(s.certs))):
        os.chown(path, user.pw_uid, user.pw_gid)
    return user


@only_root
def test_what_the_servers_user_cant_read(s, other):
    assert check(s) == []
    key = os.path.join(s.certs, "privkey.pem")
    os.chown(key, 0, 0)
    lines = check(s)
    assert "%s: Permission denied" % key in lines[0]
    assert lines[-1] == "(checked as user 'nobody', who runs the server)"
    os.chown(key, other.pw_uid, 0)
    for mode in (0o600, 0o711):
        # A folder that can't be entered; one whose key has a name of its own.
        os.chown(s.certs, 0, 0)
        os.chmod(s.certs, mode)
        if mode == 0o711:
            os.rename(key, os.path.join(s.certs, "secret.pem"))
        assert "%s: Permission denied" % s.certs in check(s)[0]


@only_root
def test_what_a_start_as_root_left_behind(s, other):
    with open(s.path("data", "meerkat.db"), "w"):
        os.chmod(s.path("data", "meerkat.db"), 0o600)
    line, _ = check(s)
    assert "setting 'server.data_dir': %s/meerkat.db: Permission denied" % s.path("data") in line
    shutil.rmtree(s.path("data"))
    os.mkdir(s.path("data"))
    os.chown(s.path("data"), other.pw_uid, 0)
    assert check(s) == []
    os.mkdir(s.path("log"), 0o700)
    line, _ = check(s, log={"file": s.path("log", "meerkat.log")})
    assert "setting 'log.file'" in line and "Permission denied" in line

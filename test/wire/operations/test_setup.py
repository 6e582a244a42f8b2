"""meerkatctl setup: from the installed configuration to people who log in."""

import os
import pty
import re
import subprocess

import pytest

import mk
from mk import Account
from mk.installed import DOMAIN, Installed

NO_SERVER, USAGE, FAILED = 3, 2, 1


@pytest.fixture
def s():
    server = Installed()
    yield server
    server.close()


def test_from_an_installation_to_a_chat(s, connect):
    said = s.setup(DOMAIN, "alice", status=NO_SERVER)
    assert "self-signed" in said and "certbot certonly --standalone -d home.test" in said
    assert "the configuration is fine" in said
    assert "meerkatctl account register alice@home.test" in said
    s.start()
    assert "alice@home.test: made\n" in s.setup(DOMAIN, "alice", input="secret one\n")
    said = s.setup(DOMAIN, "bob")                       # no password: it makes one
    password, = re.findall(r"bob@home\.test: made, with the password ([a-z2-9]{16})\n", said)
    alice = connect(Account("alice", DOMAIN, "secret one"), server=s, presence="")
    bob = connect(Account("bob", DOMAIN, password), server=s, presence="")
    alice.message(bob.jid, "hello")
    assert mk.text(bob.expect("message"), "body") == "hello"


def test_it_can_be_repeated(s, connect):
    s.setup(DOMAIN)
    s.start()
    s.setup(DOMAIN, "alice", input="first")
    before = s.files()
    assert len(before) == 5
    assert "alice@home.test: there already" in s.setup(DOMAIN, "alice", input="second")
    s.stop()
    s.setup(DOMAIN)
    assert s.files() == before
    s.start()
    connect(Account("alice", DOMAIN, "first"), server=s)


def test_a_second_domain_while_the_server_runs(s, connect):
    s.setup(DOMAIN)
    s.start()
    assert "domains.other.test" in s.setup("other.test", "carol", input="x")
    s.cafile = s.path("certs", "other.test", "fullchain.pem")
    connect(Account("carol", "other.test", "x"), server=s)
    # One that was added by a command has its place in storage.
    subprocess.run([os.path.join(s.build, "meerkatctl"), "-s", s.path("meerkat.sock"), "domain", "add",
                    "third.test", "people"], check=True)
    before = s.files()
    assert "dave@third.test: made" in s.setup("third.test", "dave", input="x")
    assert s.files() == before


def test_what_an_operator_wrote_stays(s):
    s.write("domains: { home.test: { certificate: %s } }\n" % s.path("own"), "conf.d", "mine.yml")
    s.write("", "own", "keep")
    before = s.read("conf.d", "mine.yml")
    # There is something in the folder, so setup makes no certificate; the check tells of it.
    assert s.path("own") in s.setup(DOMAIN, status=FAILED)
    assert os.listdir(s.path("own")) == ["keep"] and s.read("conf.d", "mine.yml") == before
    assert os.listdir(s.path("conf.d")) == ["mine.yml"]
    # A file of the name that setup would take.
    s.write("log: { level: info }\n", "conf.d", "other.test.yml")
    assert "other.test.yml is there" in s.setup("other.test", status=FAILED)
    assert s.read("conf.d", "other.test.yml") == "log: { level: info }\n"


@pytest.mark.parametrize("type_,stays", [("people", False), ("others", True)])
def test_the_example_of_older_files(s, type_, stays):
    """The line that nobody has touched would keep the server from starting: there is no such
    certificate."""
    line = "\n  example.org: { type: %s, certificate: %s/certs/example.org }\n" % (type_, s.folder)
    old = s.read("meerkat.yml").replace("\nlisteners:", line + "\nlisteners:")
    s.write(old.replace("host_types:\n", "host_types:\n  others:\n"), "meerkat.yml")
    said = s.setup(DOMAIN, status=FAILED if stays else 0)
    assert ("certs/example.org" in said) == stays
    assert (line in s.read("meerkat.yml")) == stays
    assert (line.replace("\n  ", "\n# ") in s.read("meerkat.yml")) != stays


@pytest.mark.real_time("uses a terminal")
def test_it_asks_at_a_terminal(s):
    s.setup(DOMAIN)
    s.start()
    child, fd = pty.fork()
    if child == 0:
        os.execv(os.path.join(s.build, "meerkatctl"),
                 ["meerkatctl", "-c", s.path("meerkat.yml"), "setup"])
    seen = b""
    for question, answer in ((b"domain, for example", DOMAIN), (b"first account", "erin"),
                             (b"password", "")):
        while question not in seen:
            seen += os.read(fd, 1024)
        seen = b""
        os.write(fd, answer.encode() + b"\n")
    while b"erin@home.test: made, with the password" not in seen:
        seen += os.read(fd, 1024)
    assert os.waitpid(child, 0)[1] == 0
    os.close(fd)


@pytest.mark.parametrize("words,status,complaint", [
    ((), USAGE, "needs a domain"),
    (("a b",), FAILED, "'a b' is not a domain"),
    (("../x",), FAILED, "'../x' is not a domain"),
    (("home.test", "a", "b", "c"), USAGE, "too many arguments"),
])
def test_refusals(s, words, status, complaint):
    assert complaint in s.setup(*words, status=status)
    assert not os.path.exists(s.path("conf.d"))


def test_certificates_name_the_services_as_dns_does(s):
    name = "xn--mller-kva.test"
    said = s.setup("müller.test", "alice", status=NO_SERVER)
    assert {name, "conference." + name, "pubsub." + name} <= set(re.findall(r" -d (\S+)", said))
    folder = re.search(r"(\S+): made, a self-signed", said)[1]
    assert "DNS:%s, DNS:*.%s\n" % (name, name) in subprocess.check_output(
        ["openssl", "x509", "-noout", "-ext", "subjectAltName", "-in", folder + "/fullchain.pem"], text=True)

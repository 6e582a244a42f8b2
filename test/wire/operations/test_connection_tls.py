"""A connection to another machine has verified TLS, unless the operator has written otherwise.

Each test has a network with no way out. Its second address stands for the other machine.
"""

import contextlib
import re
import socket
import subprocess
import threading

import mk
import pytest
from mk import certs
from mk.backends import until
from mk.installed import ADDRESS, add_address, own_network
from mk.nats import Nats
from mk.postgres import Postgres
from mk.redis import Redis, Sentinel
from mk.relay import Relay
from support.oidc import Provider

pytestmark = pytest.mark.outside("has a network namespace")

PRIVATE = "10.9.8.7"
HANDSHAKE = b"\x16\x03"
BACKENDS = {"redis": "roster", "cassandra": "archive", "opensearch": "archive", "riak": "roster"}
# The line that does without TLS. Earlier releases must accept it too, since it is written before an upgrade.
PLAIN = {**dict.fromkeys([*BACKENDS, "sessions-redis"], "tls: disable"), "sql": "sslmode=disable",
         **dict.fromkeys(["events-redis", "events-nats", "events-rabbitmq"], "tls: no")}
FIND = "SELECT '{PLAIN}secret' WHERE :user = 'anna'"


@pytest.fixture
def stack():
    """Enters the network, and closes what the test adds."""
    with own_network(), contextlib.ExitStack() as s:
        yield s


@pytest.fixture
def site(stack, make_server):
    def make(plugin, host, port, line=None, **more):
        """A server that is not started. line: as the messages name it."""
        s = make_server({"storage": {"default": "sqlite"}}, start=False)
        people = s.config["host_types"]["people"]
        settings = {"host": host, "port": port, **more}
        if plugin == "sql":
            people["auth"] = ["sql"]
            settings = {"pgsql": "host=%s port=%d user=test dbname=postgres %s" % (host, port, line or ""),
                        "find": FIND, **more}
        elif line:
            settings.update([line.split(": ")])
        if plugin in BACKENDS:
            s.config["storage"] = {"default": "sqlite", BACKENDS[plugin]: plugin, "start_wait": 0,
                                   "backends": {"sqlite": {}, plugin: settings}}
        else:
            people["plugins"][plugin] = settings
        return s
    return make


class Listener:
    """Has no TLS: it notes how each connection begins, and closes it."""

    def __init__(self, address=ADDRESS):
        self.socket = socket.create_server((address, 0))
        self.port, self.beginnings = self.socket.getsockname()[1], []
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        with contextlib.suppress(OSError):
            while True:
                with self.socket.accept()[0] as c, contextlib.suppress(OSError):
                    c.sendall(b"No TLS\n")
                    self.beginnings.append(c.recv(2, socket.MSG_WAITALL))

    def close(self):
        self.socket.shutdown(socket.SHUT_RDWR)
        self.thread.join()
        self.socket.close()


def kept(stack, thing):
    return stack.enter_context(contextlib.closing(thing))


def elsewhere(stack, port):
    """A port of the other machine that leads to this port of loopback."""
    relay = kept(stack, Relay(socket.create_server((ADDRESS, 0)), ("127.0.0.1", port)))
    return relay.listener.getsockname()[1]


def check(s):
    s.write_config()
    return subprocess.run([s.build + "/meerkatd", "--check", "-c", s.path("meerkat.yml")],
                          capture_output=True, text=True, timeout=60)


def assert_names(s, text, line):
    """text has the place of the host in the file, and the line to add."""
    found = re.search(re.escape(s.path("meerkat.yml")) + r":(\d+)\b.*add '" + re.escape(line), text)
    assert found, text
    with open(s.path("meerkat.yml")) as f:
        assert re.search(r'"(host|pgsql)"', f.readlines()[int(found[1]) - 1])


def assert_refused(s, line):
    p = check(s)
    assert p.returncode == 1, p.stdout + p.stderr
    assert_names(s, p.stderr, line)


def assert_needs_nothing(s):
    p = check(s)
    assert p.returncode == 0 and "another machine" not in p.stderr, p.stderr


@pytest.mark.parametrize("plugin", PLAIN)
def test_the_check_names_the_line_for_a_service_without_tls(stack, site, plugin):
    far, near = kept(stack, Listener()), kept(stack, Listener("127.0.0.2"))
    assert_refused(site(plugin, ADDRESS, far.port), PLAIN[plugin])
    assert_needs_nothing(site(plugin, ADDRESS, far.port, PLAIN[plugin]))
    assert_needs_nothing(site(plugin, "127.0.0.2", near.port))
    assert near.beginnings == []


@pytest.mark.parametrize("plugin", ["redis", "sql", "events-nats"])
def test_a_service_that_is_down_is_only_a_warning(site, plugin):
    s = site(plugin, ADDRESS, 9)
    p = check(s)
    assert p.returncode == 0 and "warning" in p.stderr
    assert_names(s, p.stderr, PLAIN[plugin])


@pytest.mark.parametrize("plugin", ["redis", "opensearch", "sql"])
def test_each_host_of_a_list_counts(stack, site, plugin):
    assert_refused(site(plugin, "localhost," + ADDRESS, kept(stack, Listener()).port), PLAIN[plugin])


@pytest.mark.parametrize("plugin", ["redis", "cassandra", "opensearch"])
def test_a_backend_sends_only_a_handshake_and_the_start_names_the_line(stack, site, plugin):
    far = kept(stack, Listener())
    s = site(plugin, ADDRESS, far.port)
    with pytest.raises(AssertionError, match="meerkatd ended"):
        s.start()
    assert_names(s, s.log().splitlines()[-1], PLAIN[plugin])
    until(lambda: len(far.beginnings) > 1)
    assert set(far.beginnings) == {HANDSHAKE}


@pytest.mark.parametrize("plugin", ["sessions-redis", "events-redis", "events-rabbitmq"])
def test_a_server_starts_without_its_broker_and_sends_only_a_handshake(stack, site, connect, plugin):
    far = kept(stack, Listener())
    s = site(plugin, ADDRESS, far.port).start()
    assert_names(s, s.log(), PLAIN[plugin])
    connect(s.account(), server=s)
    until(lambda: len(far.beginnings) > 1)
    assert set(far.beginnings) == {HANDSHAKE}
    assert any(PLAIN[plugin] in r["advice"] for r in findings(s, "error"))


def test_the_old_process_serves_on_if_an_upgrade_finds_no_tls(stack, site, connect):
    s = site("events-redis", ADDRESS, kept(stack, Listener()).port).start()
    alice, pid = connect(s.account(), server=s), s.pid
    p = s.ctl("upgrade", check=False)
    assert p.returncode != 0 and s.pid == pid
    assert_names(s, p.stdout + p.stderr, "tls: no")
    alice.message(alice.jid, "still there")
    assert mk.text(alice.expect("message"), "body") == "still there"


def test_a_sentinel_on_this_machine_leads_to_a_master_on_another(stack, site):
    kept(stack, Redis(ADDRESS, 6379, keeps=False, settings=["--protected-mode", "no"]))
    kept(stack, Sentinel("chat", (ADDRESS, 6379), 26379, "watch"))
    assert_refused(site("redis", "127.0.0.1", 26379, sentinel_master="chat", sentinel_password="watch"),
                   "tls: disable")


@pytest.fixture
def pem(stack):
    """The other machine's certificate, which is self-signed, and its key. Each service may read them."""
    holder = kept(stack, mk.Server())
    certs.make(holder.path("far"), ADDRESS)
    subprocess.run(["chmod", "-R", "a+rX", holder.folder], check=True)
    return holder.path("far", "fullchain.pem"), holder.path("far", "privkey.pem")


def test_redis_with_tls_needs_only_its_ca(stack, site, pem, connect):
    redis = kept(stack, Redis(ADDRESS, keeps=False, settings=[
        "--protected-mode", "no", "--tls-port", "6380", "--tls-cert-file", pem[0], "--tls-key-file", pem[1],
        "--tls-auth-clients", "no"]))
    assert_refused(site("sessions-redis", ADDRESS, 6380), "tls: verify' and 'root_certificate")
    s = site("sessions-redis", ADDRESS, 6380, root_certificate=pem[0])
    assert_needs_nothing(s)
    alice = connect(s.start().account("alice"), server=s)
    until(lambda: str(alice.account.user) in redis.cli("keys", "*"))


def test_the_plugin_itself_refuses_a_certificate_that_is_not_trusted(stack, site, pem, connect):
    kept(stack, Redis(ADDRESS, keeps=False, settings=[
        "--tls-port", "6380", "--tls-cert-file", pem[0], "--tls-key-file", pem[1],
        "--tls-auth-clients", "no"]))
    s = site("events-redis", ADDRESS, 6380).start()
    connect(s.account(), server=s)
    s.wait_log("events have to wait.*NOT trusted")


def test_nats_is_tried_after_its_greeting(stack, site, pem):
    plain = kept(stack, Nats())
    secure = kept(stack, Nats("--tls", "--tlscert", pem[0], "--tlskey", pem[1]))
    assert_refused(site("events-nats", ADDRESS, elsewhere(stack, plain.port)), "tls: no")
    port = elsewhere(stack, secure.port)
    assert_refused(site("events-nats", ADDRESS, port), "tls: yes' and 'trusted")
    assert_needs_nothing(site("events-nats", ADDRESS, port, trusted=pem[0]))


def test_the_source_sql_verifies_postgresql(stack, site, pem):
    def has_database(s):
        return not any(r["check"] == "sql" for r in findings(s.start(), "error"))

    port = elsewhere(stack, kept(stack, Postgres(tls=pem)).port)
    s = site("sql", ADDRESS, port)
    assert_refused(s, "sslmode=verify-full sslrootcert")
    assert not has_database(s)
    by_environment = site("sql", ADDRESS, port)
    by_environment.env["PGSSLMODE"] = "require"
    assert has_database(by_environment)
    for s in (site("sql", ADDRESS, port, root_certificate=pem[0]),
              site("sql", ADDRESS, port, "sslmode=prefer"),
              site("sql", ADDRESS, port, "sslrootcert=" + pem[0])):
        assert_needs_nothing(s)
        assert has_database(s)
    s = site("sql", "localhost", port, "hostaddr=" + ADDRESS, root_certificate=pem[0])
    assert_refused(s, "sslmode=verify-full")
    s.config["host_types"]["people"]["plugins"]["sql"] = {
        "pgsql": "postgresql://test@%s:%d/postgres" % (ADDRESS, port), "find": FIND}
    assert_refused(s, "sslmode=verify-full")


def test_ldap_in_capitals_does_not_lose_starttls(stack, make_server):
    def directory(**more):
        return check(make_server({"host_types": {"people": {"plugins": {"shared-roster": {
            "servers": ["LDAP://" + ADDRESS], "base": "dc=example", **more}}}}}, start=False))

    refusal = directory()
    assert refusal.returncode == 1 and "starttls: no" in refusal.stderr
    assert directory(starttls=False).returncode == 0


@pytest.mark.parametrize("plugin", ["events", "filter"])
def test_a_plain_url_on_a_private_network_is_called(stack, make_server, connect, plugin):
    add_address(PRIVATE)
    far = kept(stack, Listener(PRIVATE))
    s = make_server({"host_types": {"people": {"plugins": {
        plugin: {"url": "http://%s:%d/" % (PRIVATE, far.port)}}}}})
    connect(s.account(), server=s).message(s.account().jid, "hello")
    until(lambda: far.beginnings)
    assert far.beginnings[0] == b"PO"


def test_a_plain_issuer_may_name_plain_endpoints_only_on_its_own_host(stack, make_server):
    provider = kept(stack, Provider())
    provider.issuer = "http://%s:%d" % (ADDRESS, elsewhere(stack, provider.server_port))
    s = make_server({"host_types": {"people": {"plugins": {"oidc": provider.settings()}}}})
    assert any(r["subject"] == provider.issuer for r in findings(s, "ok"))
    provider.metadata = {"token_endpoint": "http://%s/token" % PRIVATE}
    assert any("must begin with https" in r["finding"] for r in findings(s, "error"))


def findings(s, status):
    return [r for r in s.command("check")["rows"] if r["status"] == status]


@pytest.mark.parametrize("host", [ADDRESS, PRIVATE])
def test_check_warns_of_plain_connections_to_a_public_address(stack, make_server, host):
    add_address(PRIVATE)
    url, place = "http://%s:9/" % host, {"host": host, "port": 9}
    plain = {
        "events": {"url": url}, "filter": {"url": url}, "muc": {"password_url": url},
        "otel": {"url": url, "header": "Authorization: x"},
        "oidc": {"issuer": url, "client_id": "chat", "client_secret": "s"},
        "events-redis": {**place, "tls": "disable"}, "events-nats": {**place, "tls": False},
        "sessions-redis": {**place, "tls": "disable"},
        "shared-roster": {"servers": ["ldap://%s:9" % host], "base": "dc=example", "starttls": False},
        "sql": {"mysql": host, "port": 9, "tls": "disable", "find": FIND}}
    secure = {"events-rabbitmq": {**place, "tls": True},
              "ldap-profiles": {"servers": ["ldap://%s:9" % host], "base": "dc=example"}}
    s = make_server({"host_types": {"people": {"plugins": {**plain, **secure}}}})
    warned = {re.search(r"' of (\S+)", r["finding"])[1]
              for r in findings(s, "warning") if r["check"] == "tls"}
    assert warned == (set(plain) if host == ADDRESS else set())

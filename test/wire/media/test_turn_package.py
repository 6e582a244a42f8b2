"""meerkat-turn with a real coturn, in a network namespace. Every peer is a socket of the test."""

import contextlib
import os
import re
import shutil

import pytest

from mk import Account
from mk.installed import ADDRESS, DOMAIN, Installed, add_address, own_network
from mk.turn_client import Turn, offered

pytestmark = pytest.mark.real_time("uses network namespaces")

needs_coturn = pytest.mark.skipif(not shutil.which("turnserver"), reason="no coturn")
UNAUTHORIZED, FORBIDDEN = 401, 403


@pytest.fixture
def s():
    with own_network(), contextlib.closing(Installed()) as server:
        yield server


def log_in(s, connect):
    s.setup(DOMAIN)
    s.start()
    s.setup(DOMAIN, "alice", input="her own secret")
    return connect(Account("alice", DOMAIN, "her own secret"), server=s)


@needs_coturn
@pytest.mark.parametrize("public,private", [
    ("198.51.100.2", ["127.0.0.2", "10.9.8.7", "172.31.8.7", "192.168.8.7", "100.64.8.7"]),
    ("2001:db8::2", ["fd12:3456::7", "64:ff9b::a09:807", "2002:a09:807::1"]),
])
def test_it_relays_for_users_and_not_into_private_networks(s, connect, public, private):
    ipv6 = ":" in public
    if ipv6 and not os.path.exists("/proc/net/if_inet6"):
        pytest.skip("no IPv6 here")
    add_address(public)
    s.turn("enable")                                    # the package comes before the domain
    s.turn("run")
    service = offered(log_in(s, connect))["turn", "udp"]
    assert service["host"] == DOMAIN
    with Turn(ADDRESS, dict(service, password="wrong")) as turn:
        assert turn.allocate(ipv6) == UNAUTHORIZED
    with Turn(ADDRESS, service) as turn:
        assert turn.allocate(ipv6) == 0
        assert turn.relay_to(public) == 0
        for address in private:
            add_address(address)
            assert turn.relay_to(address) == FORBIDDEN, address
        assert turn.relay_to("::ffff:" + ADDRESS) != 0


def test_a_running_server_follows_the_package(s, connect):
    alice = log_in(s, connect)
    s.turn("enable")
    assert set(offered(alice)) == {("stun", "udp"), ("turn", "udp"), ("turn", "tcp")}
    secret = s.read("turn", "secret")
    assert len(secret) == 64 and os.stat(s.path("turn", "secret")).st_mode & 0o777 == 0o640
    s.turn("disable")
    assert not offered(alice)
    s.turn("enable")
    s.turn("enable")
    assert offered(alice) and s.read("turn", "secret") == secret


def test_an_operators_own_services_stay(s):
    s.write("host_types: { people: { plugins: { extdisco: {} } } }\n", "conf.d", "mine.yml")
    s.turn("enable")
    assert "extdisco: enabled already" in s.setup(DOMAIN)
    assert not os.path.exists(s.path("conf.d", "00-turn.yml"))


def test_the_offer_follows_a_corrected_domain(s, connect):
    s.turn("enable")
    s.setup("hmoe.test", "--kind", "family", "--resolver", "127.0.0.1")
    s.start()
    os.remove(s.path("conf.d", "hmoe.test.yml"))
    s.setup(DOMAIN, "--kind", "family")
    s.setup(DOMAIN, "alice", input="her own secret")
    alice = connect(Account("alice", DOMAIN, "her own secret"), server=s)
    assert {service["host"] for service in offered(alice).values()} == {DOMAIN}
    assert not any("hmoe" in text for _, text in s.files().values())


def test_the_offer_keeps_a_domain_that_exists_and_a_host_that_was_edited(s):
    def hosts():
        s.setup("--refresh")
        return re.findall('host: "(.*?)",', s.read("conf.d", "00-turn.yml"))
    s.turn("enable")
    s.setup(DOMAIN)
    s.setup("a.test")
    s.write(s.read("conf.d", "00-turn.yml").replace(DOMAIN + '",', 'stun.test",', 1), "conf.d", "00-turn.yml")
    assert hosts() == ["stun.test", DOMAIN, DOMAIN]
    os.remove(s.path("conf.d", DOMAIN + ".yml"))
    assert hosts() == ["stun.test", "a.test", "a.test"]

"""The plugin login-bans, and the filter for fail2ban."""

import contextlib
import datetime
import itertools
import os
import re
import shutil
import subprocess

import jwt
import pytest

import mk
from mk import database
from mk.api import Api, basic
from mk.backends import until
from mk.bosh import BoshClient
from mk.component import Component, listen
from mk.fast import Device
from mk.http import Http
from mk.nodes import Nodes
from mk.server import ROOT
from mk.ws import WsClient
from support import device_passwords

FAIL2BAN = os.path.join(ROOT, "etc", "fail2ban")
OK, WRONG, BANNED = "ok", "not-authorized", "temporary-auth-failure"
numbers = itertools.count(1)


def prepare(s, **settings):
    s.config["host_types"]["people"]["plugins"].update({
        "login-bans": {"failures": 2, "names": 3, "allow": ["127.0.0.1", "198.51.100.7"], **settings},
        "register": {"without_tls": True},
        "component": {"secret": "shared", "components": {"irc.meerkat.test": {}}}})
    listen(s)
    s.http = s.ws_port = s.bosh_port = s.add_http(
        unsafe_plain_without_tls=True, admin_user="root", admin_password="a long password")
    return s


@pytest.fixture(scope="module")
def s():
    s = prepare(mk.Server())
    yield s.start()
    s.close()


@pytest.fixture
def ip():
    """A private address, from which a client can also connect by TCP."""
    return "127.0.9.%d" % next(numbers)


@pytest.fixture
def public():
    """Only a proxy can name it."""
    return "203.0.113.%d" % next(numbers)


def request(s, ip, authorization):
    with Api(s.http, authorization) as api:
        return {200: OK, 401: WRONG, 429: BANNED, 503: "outage"}[
            api("GET", "/api/contacts", X_Forwarded_For=ip)[0]]


def login(s, ip, account, password=None, way="http"):
    account = mk.Account(account.user, account.domain, password or account.password)
    if way == "http":
        return request(s, ip, basic(account.jid, account.password))
    is_local = ip.startswith("127.")
    c = {"websocket": WsClient, "bosh": BoshClient}.get(way, mk.Client if is_local else WsClient)(s, account)
    c.source_address, c.forwarded_for = ip if is_local else None, ip
    try:
        c.start()
        {"scram": c.scram, "sasl2": lambda: c.sasl2(user_agent="<user-agent/>")}.get(way, c.plain)()
        return OK
    except mk.AuthFailed as e:
        return e.condition
    finally:
        c.kill()


def component_connects(s, ip, secret):
    with Component(s, s.component_port, "irc.meerkat.test") as c:
        c.source_address = ip
        try:
            c.login(secret)
        except mk.StreamError:
            return False
        c.close()
        return True


def guess_names(s, *ips):
    for k in range(3):
        assert login(s, ips[k % len(ips)], mk.Account("nobody%d" % k, s.domain, "guess")) == WRONG


def bans(s, address):
    return [b for b in s.command("login-bans list").get("rows", []) if b["address"] == address]


@pytest.mark.parametrize("way", ["plain", "scram", "sasl2", "websocket", "bosh", "http"])
def test_a_stale_password_bans_only_that_name_at_that_address(s, ip, way):
    alice, bob = s.account(), s.account()
    assert [login(s, ip, alice, "stale", way) for _ in range(3)] == [WRONG, WRONG, BANNED]
    assert login(s, ip, alice, way=way) == BANNED
    assert login(s, ip, mk.Account(alice.user.upper(), alice.domain, alice.password)) == BANNED
    assert login(s, ip, bob, way=way) == login(s, "127.0.8.1", alice, way=way) == OK
    assert [b["name"] for b in bans(s, ip)] == [alice.jid]
    assert s.ctl_json("login-bans", "lift", ip) == [{"lifted": 1}]
    assert login(s, ip, alice, way=way) == OK


@pytest.mark.parametrize("is_off", [False, True])
def test_a_removal_takes_the_bans_of_the_name_along(s, ip, is_off):
    gone, stays = s.account(), s.account()
    for account in gone, stays:
        assert [login(s, ip, account, "wrong") for _ in range(3)] == [WRONG, WRONG, BANNED]
    if is_off:
        s.ctl("plugin", "stop", "login-bans")
    s.ctl("account", "unregister", gone.jid)
    assert is_off or gone.jid not in str(bans(s, ip))
    s.ctl("plugin", "start" if is_off else "reload", "login-bans")
    until(lambda: stays.jid in str(bans(s, ip)))
    assert gone.jid not in str(bans(s, ip))
    assert login(s, ip, s.account(gone.user)) == OK


def test_a_component(s, ip):
    assert not any(component_connects(s, ip, secret) for secret in ("one", "two", "shared"))
    assert component_connects(s, "127.0.8.1", "shared")


def test_many_names_ban_an_ipv6_prefix(s):
    alice = s.account()
    guess_names(s, "2001:db8:1::1", "2001:db8:1::2")
    assert [login(s, a, alice) for a in ("2001:db8:1::3", "2001:db8:1:1::1")] == [BANNED, OK]
    (ban,) = bans(s, "2001:db8:1::/64")
    since, end = (datetime.datetime.fromisoformat(ban[key][:-1]) for key in ("since", "until"))
    assert (ban["name"], (end - since).seconds) == (None, 600)
    s.command("login-bans lift", address="2001:db8:1::9")
    assert login(s, "2001:db8:1::3", alice) == OK


@pytest.mark.parametrize("way", ["plain", "scram", "sasl2", "http"])
def test_the_ban_of_an_address_spares_those_who_have_logged_in_there(s, public, way):
    ip = public
    teacher, stranger, *pupils = (s.account() for _ in range(5))
    assert {login(s, ip, a, way=way) for a in (teacher, *pupils)} == {login(s, "127.0.8.1", stranger)} == {OK}
    guess_names(s, ip)
    assert login(s, ip, stranger, way=way) == BANNED
    for pupil in pupils:
        assert login(s, ip, teacher, way=way) == OK
        assert [login(s, ip, pupil, "guess", way), login(s, ip, pupil, way=way)] == [WRONG, BANNED]
    assert login(s, ip, teacher, way=way) == BANNED
    s.command("login-bans add", address=ip)
    assert login(s, ip, teacher, way=way) == BANNED


def test_a_success_clears_only_its_own_name(s, ip):
    alice, bob = s.account(), s.account()
    for _ in range(2):
        assert [login(s, ip, bob, "guess"), login(s, ip, alice, "typo"),
                login(s, ip, alice, way="scram")] == [WRONG, WRONG, OK]
    assert login(s, ip, bob) == BANNED


def test_tokens_neither_cause_nor_suffer_automatic_bans(s, public):
    def from_ip(server):
        c = WsClient(server)
        c.forwarded_for = ip
        return c
    ip = public
    phone = Device(from_ip, s.account(), server=s)
    phone.password()
    for _ in range(3):
        assert request(s, ip, "Bearer expired") == WRONG
        with pytest.raises(mk.AuthFailed):
            phone.login("expired")
    assert bans(s, ip) == []
    guess_names(s, ip)
    assert len(bans(s, ip)) == 1
    phone.login()
    s.command("login-bans add", address=ip)
    with pytest.raises(mk.AuthFailed, match=BANNED):
        phone.login()


def test_commands_and_the_allow_list(s):
    alice = s.account()
    s.ctl("login-bans", "add", "198.51.100.9/24", "--reason", "scans")
    (ban,) = [b for b in s.ctl_json("login-bans", "list") if b["address"] == "198.51.100.0/24"]
    assert (ban["until"], ban["manual"], ban["reason"]) == (None, True, "scans")
    guess_names(s, "198.51.100.7")
    assert [login(s, "198.51.100.%d" % k, alice) for k in (7, 8)] == [OK, BANNED]
    for words, error in (("add 198.51.100.7", "allow"), ("add host", "not an IP address"),
                         ("add 192.0.2.1 --minutes 0", "from 1"), ("lift 198.51.100.8", "198.51.100.0/24")):
        assert error in s.ctl("login-bans", *words.split(), check=False).stderr
    with Api(s.http, basic("root", "a long password")) as api:
        assert api("DELETE", "/api/v1/login-bans?address=198.51.100.0/24") == (200, {"lifted": 1})
    assert login(s, "198.51.100.8", alice) == OK


def test_bans_end_and_grow(make_server, public):
    ip = public
    s = prepare(make_server(start=False), duration="300ms", max_duration="1s").start()
    for _ in range(3):
        alice = s.account()
        until(lambda: login(s, ip, alice) == OK)
        guess_names(s, ip)
    assert re.findall(r"address banned.* seconds=(\d+)", s.log()) == ["0", "0", "1"]


def test_bans_and_lifts_outlast_an_upgrade_and_a_restart(s, public):
    ip = public
    if s.config["storage"]["default"] == "memory":
        pytest.skip("memory is not durable")
    alice = s.account()
    guess_names(s, ip)
    for command in "login-bans add", "login-bans lift":
        s.command(command, address="100.64.0.1")
    for renew in lambda: s.ctl("upgrade"), s.restart:
        renew()
        until(lambda: bans(s, ip))
        assert [login(s, a, alice) for a in (ip, "100.64.0.1")] == [BANNED, OK]


def test_nodes_count_and_ban_together(ip):
    def one_guess_at_each_bans():
        """Repeated, because the second guess can overtake the notification of the first."""
        address = "2001:db8:%x::" % next(prefixes)
        return [login(s, address, alice, "guess") for s in (a, b, b)] == [WRONG, WRONG, BANNED]
    nodes, prefixes = Nodes(2), itertools.count()
    try:
        a, b = (prepare(s) for s in nodes)
        nodes.start()
        alice = a.account()
        until(one_guess_at_each_bans)
        assert login(a, ip, alice, "guess") == WRONG
        assert login(a, ip, alice, "guess") == WRONG
        until(lambda: bans(b, ip))
        assert login(b, ip, alice, way="scram") == BANNED
        b.command("login-bans lift", address=ip)
        until(lambda: login(a, ip, alice) == OK)
    finally:
        nodes.close()


@pytest.mark.heavy
def test_a_database_outage_bans_nobody(ip):
    db = database.of("pgsql")
    nodes = Nodes(1, db=db)
    try:
        s = prepare(nodes[0]).start()
        alice = s.account()
        db.stop()
        assert [login(s, ip, alice) for _ in range(3)] == ["outage"] * 3
        assert [login(s, ip, alice, way="scram") for _ in range(2)] == ["temporary-auth-failure"] * 2
        assert "in force" in s.request("login-bans add", address="192.0.2.1")["error"]
        assert bans(s, ip) == [] and login(s, "192.0.2.1", alice) == BANNED
        db.start()
        until(lambda: login(s, ip, alice) == OK)
    finally:
        nodes.close()
        db.close()


@pytest.mark.parametrize("log_format", ["logfmt", "json"])
def test_fail2ban_finds_the_clients_address_and_no_other(make_server, tmp_path, log_format):
    if not shutil.which("fail2ban-regex"):
        pytest.skip("no fail2ban")
    s = prepare(make_server({"log": {"format": log_format, "level": "info"}}, start=False), failures=1)
    s.start()
    alice = s.account()
    guess_names(s, "2001:db8::1")
    assert login(s, "127.0.7.1", alice, "guess", "scram") == request(s, "127.0.7.9", "Bearer old") == WRONG
    assert login(s, "127.0.7.1", alice, way="scram") == BANNED
    assert not component_connects(s, "127.0.7.2", "guess")
    real = next(line for line in s.log().splitlines() if "address banned" in line)
    forged = real.replace("2001:db8::/64", "192.0.2.66")
    for k, user in enumerate(("\n" + forged, " h meerkatd[1]: " + forged, 'x" remote=192.0.2.66 domain=',
                              'x","remote":"192.0.2.66","domain', "2001-01-01T00:00:00.000Z"), 3):
        assert login(s, "127.0.7.%d" % k, mk.Account(user, s.domain, "guess"), way="plain") == WRONG
    # Each line twice: as in a file, and as journalctl prints it.
    lines = s.log().splitlines(keepends=True)
    (tmp_path / "log").write_text("".join(lines + ["Jan 02 03:04:05 host meerkatd[7]: " + x for x in lines]))
    for mode, wanted in (("failures", ["2001:db8::1"] * 3 + ["127.0.7.%d" % k for k in range(1, 8)]),
                         ("bans", ["2001:db8::/64"])):
        found = subprocess.check_output(["fail2ban-regex", "--usedns=no", "-o", "ip", tmp_path / "log",
                                         "%s/filter.d/meerkat.conf[mode=%s]" % (FAIL2BAN, mode)], text=True)
        assert found.split() == wanted * 2


@pytest.mark.parametrize("by_link", [False, True])
def test_a_new_password_lifts_only_the_bans_of_its_name(s, ip, public, by_link):
    alice, bob, guesser, new = s.account(), s.account(), public, "quite-another-phrase"
    for account in alice, bob:
        assert [login(s, ip, account, "wrong", "scram") for _ in range(3)] == [WRONG, WRONG, BANNED]
    guess_names(s, guesser)
    if by_link:
        token = s.command("invite reset", jid=alice.jid)["rows"][0]["token"]
        body = "password=%s&repeat=%s" % (new, new)
        with Http(s.http) as h:
            h.send("POST /invite/%s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s" % (
                token, s.domain, len(body), body))
            assert h.answer().status == 200
    else:
        s.ctl("account", "password", alice.jid, new)
    assert [login(s, ip, alice, new), login(s, ip, bob), login(s, guesser, alice, new)] == [
        OK, BANNED, BANNED]


@pytest.mark.parametrize("way", ["plain", "bosh", "websocket", "http"])
def test_a_well_signed_token_is_no_guess(make_server, public, way):
    ip, secret = public, "s" * 32
    s = prepare(make_server({"limits": {"wrong_passwords": 5}, "host_types": {"people": {
        "auth": ["jwt", "internal"], "plugins": {"jwt": {
            "algorithm": "HS256", "secret": secret, "audience": "none", "bare_name_domains": "*"}}}}},
        start=False)).start()

    def tries(user, key=secret, **claims):
        token = jwt.encode({"sub": user, **claims}, key, "HS256")
        return login(s, ip, mk.Account(user, s.domain, token), way=way)
    for k in range(6):
        assert [tries("u%d" % k, exp=1), tries("u%d" % k, sub="another")] == [WRONG, WRONG]
    assert tries("u0") == OK and not s.ctl_json("login-bans", "list")
    assert [tries("v%d" % k, "x" * 32) for k in range(4)] == [WRONG, WRONG, WRONG, BANNED]
    assert tries("u1") == OK


# ---- without settings, and behind a balancer ---------------------------------------------------


@pytest.fixture(scope="module")
def plain_site():
    """Its configuration does not name the plugin."""
    s = prepare(mk.Server(device_passwords.config(more={"http-api": {"accounts": True}})))
    del s.config["host_types"]["people"]["plugins"]["login-bans"]
    yield s.start()
    s.close()


@pytest.mark.parametrize("way", ["plain", "scram", "sasl2", "websocket", "bosh", "http"])
@pytest.mark.parametrize("address", ["127.0.0.1", "10.0.0.1", "192.0.2.%d"])
def test_every_server_limits_guesses(plain_site, way, address):
    s, alice, address = plain_site, plain_site.account(), address.replace("%d", str(next(numbers)))
    assert [login(s, address, alice, "guess", way) for _ in range(11)] == [WRONG] * 10 + [BANNED]
    assert [login(s, address, a, way=way) for a in (alice, s.account())] == [BANNED, OK]


@pytest.mark.parametrize("address", ["127.0.0.2", "172.16.0.1", "100.64.0.9", "fd00::1", "::1"])
def test_a_private_address_is_limited_only_by_name(plain_site, address):
    """There are more names than the table holds for one address, and than limits.wrong_passwords allows."""
    s, alice = plain_site, plain_site.account()
    others = (mk.Account("nobody%d" % k, s.domain, "guess") for k in itertools.count())
    assert {login(s, address, next(others)) for _ in range(100)} == {WRONG}
    for _ in range(10):
        assert [login(s, address, alice, "guess"), login(s, address, next(others))] == [WRONG, WRONG]
    assert [login(s, address, a) for a in (alice, s.account())] == [BANNED, OK]


def test_the_owners_logins_do_not_renew_the_guesses_without_end(plain_site, ip):
    s, alice = plain_site, plain_site.account()
    answers = [login(s, ip, alice, password) for _ in range(6) for password in ["guess"] * 6 + [None]]
    assert answers.count(WRONG) == 30 and answers[-1] == BANNED


@pytest.mark.parametrize("way", ["plain", "scram", "sasl2"])
def test_a_device_password_works_during_a_ban_and_renews_no_guesses(plain_site, ip, way):
    s, alice = plain_site, plain_site.account()
    phone = device_passwords.add(s, alice)
    for _ in range(10):
        assert [login(s, ip, alice, "guess", way), login(s, ip, phone, way=way)] == [WRONG, OK]
    assert [login(s, ip, alice, "guess", way), login(s, ip, alice, way=way)] == [BANNED, BANNED]
    s.command("login-bans add", address=ip)
    assert login(s, ip, phone, way=way) == BANNED


@pytest.mark.parametrize("address", ["10.0.0.2", "192.0.2.250"])
def test_sessions_and_api_tokens_work_while_an_address_guesses(plain_site, address):
    s, alice = plain_site, plain_site.account()
    token = "Bearer " + s.request("api-token create", name=alice.user)["rows"][0]["token"]
    with Api(s.http, basic(alice.jid, alice.password)) as api:
        session = basic(alice.jid, api("POST", "/account/session")[1]["session"]).replace("Basic", "Session")
    for _ in range(25):
        assert request(s, address, "Bearer guess") in (WRONG, BANNED)
    for k in range(12):
        assert login(s, address, alice, "guess", "plain") == (WRONG if k < 10 else BANNED)
    for authorization, path in (token, "/status"), (session, "/accounts/%s/features" % alice.jid):
        with Api(s.http, authorization) as api:
            assert api("GET", "/api/v1" + path, X_Forwarded_For=address)[0] == 200


def test_an_address_with_many_accounts_is_not_banned_even_after_a_restart(s, public):
    if s.config["storage"]["default"] == "memory":
        pytest.skip("memory is not durable")
    assert {login(s, public, s.account()) for _ in range(5)} == {OK}
    for renew in lambda: None, lambda: s.ctl("upgrade"), s.restart:
        renew()
        alice = s.account()
        for k in range(4):
            assert login(s, public, mk.Account("%s-%d" % (alice.user, k), s.domain, "guess")) == WRONG
        assert [login(s, public, alice, "guess") for _ in range(3)] == [WRONG, WRONG, BANNED]
        assert login(s, public, s.account()) == OK
    assert "address banned after failed logins plugin=login-bans remote=%s " % public not in s.log()
    assert None not in [b["name"] for b in bans(s, public)]


@pytest.mark.simulated(only=True)
def test_sessions_from_before_the_start_show_that_an_address_is_shared(s, public):
    s.ctl("plugin", "stop", "login-bans")
    with contextlib.ExitStack() as stack:
        for _ in range(5):
            c = stack.enter_context(WsClient(s, s.account()))
            c.forwarded_for = public
            c.start().plain()
            c.bind()
        s.ctl("plugin", "start", "login-bans")
        guess_names(s, public)
        assert login(s, public, s.account()) == OK
    assert "address banned after failed logins plugin=login-bans remote=%s " % public not in s.log()

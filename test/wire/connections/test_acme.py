"""RFC 8555, RFC 8737, RFC 9773: certificates by ACME, from Pebble."""

import base64
import contextlib
import datetime
import re
import socket
import ssl
import subprocess
import sys
import threading
import time

import pytest
from cryptography import x509

from mk import certs, oddcerts, text
from mk.client import TIMEOUT
from mk.dns import Dns, Stub
from mk.http import Http
from mk.installed import ADDRESS, own_network
from mk.nodes import Nodes
from mk.pebble import EAB, Pebble
from support import clock

pytestmark = pytest.mark.outside("starts Pebble")

NO_SERVICES = ["*.@HOST@"]
ELSEWHERE = "127.0.0.9"                # nobody listens there on the CA's ports
PAST = {"suggestedWindow": {"start": "2020-01-01T00:00:00Z", "end": "2020-01-02T00:00:00.5Z"}}


@pytest.fixture(scope="module")
def pebble():
    with contextlib.closing(Pebble()) as p:
        yield p.start()


@pytest.fixture
def ca(pebble):
    pebble.reset()
    return pebble


def use(s, ca, domain, address="127.0.0.1", **settings):
    """s serves this domain, without a certificate file."""
    s.domain, s.cafile = domain, ca.root
    s.config["domains"] = {domain: {"type": "people"}}
    s.config["host_types"] = {"people": s.config["host_types"]["people"]}
    s.plugins = s.config["host_types"]["people"]["plugins"]
    s.plugins.update(ca.plugins(**{"exclude": NO_SERVICES, **settings}))
    s.config["listeners"] += [
        {"kind": "http", "address": address, "port": ca.tls_port, "xmpp": True},
        {"kind": "http", "address": address, "port": ca.http_port, "tls": "none", "routes": ["acme"]}]
    return s


@pytest.fixture
def site(ca, make_server):
    return lambda domain, **settings: use(make_server(start=False), ca, domain, **settings)


def change(s, **settings):
    s.plugins["acme"].update(settings)
    s.write_config()
    s.ctl("reload")


def until(s, condition):
    deadline = time.monotonic() + 3 * TIMEOUT
    while not (result := condition()):
        assert time.monotonic() < deadline, "%s\n%s" % (rows(s), s.log()[-3000:])
        time.sleep(0.05)
    return result


def rows(s, command="acme status"):
    return {row["domain"]: row for row in s.command(command).get("rows", [])}


def status(s, state, domain=None, problem=""):
    """Waits until the domain's row says so."""
    def found():
        row = rows(s).get(domain or s.domain)
        return row and row["state"] == state and problem in row["problem"] and row
    return until(s, found)


def shown(s, name=None, port=None):
    """The certificate that a client gets for the name, verified. With "" it sends no name."""
    c = ssl.create_default_context(cafile=s.cafile)
    c.check_hostname = name != ""
    with c.wrap_socket(socket.create_connection(("127.0.0.1", port or s.port_tls), TIMEOUT),
                       server_hostname=s.domain if name is None else name or None) as tls:
        return x509.load_der_x509_certificate(tls.getpeercert(True))


def names_in(certificate):
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    return {n.value for n in names}


def ari_id(certificate):
    authority = certificate.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value
    serial = certificate.serial_number.to_bytes(certificate.serial_number.bit_length() // 8 + 1, "big")
    return ".".join(base64.urlsafe_b64encode(p).decode().rstrip("=")
                    for p in (authority.key_identifier, serial))


def when(stamp):
    return datetime.datetime.fromisoformat(stamp.replace("Z", "+00:00")).timestamp()


def problem(code, kind, detail="", **headers):
    return code, {k.replace("_", "-"): v for k, v in headers.items()}, {
        "type": "urn:ietf:params:acme:error:" + kind, "detail": detail}


def ordered(ca, name):
    return [o for o in ca.orders if {"type": "dns", "value": name} in o["identifiers"]]


def add_domain(s, ca, domain):
    """It also shows that the server has passed over its other domains."""
    ca.point(domain)
    s.ctl("domain", "add", domain, "people")
    until(s, lambda: rows(s).get(domain, {}).get("not_after"))


def findings(s, **args):
    return [r for r in s.request("check", local=True, **args)["rows"] if r["check"] == "acme"]


def check_config(s):
    s.write_config()
    p = subprocess.run([s.build + "/meerkatd", "--check", "-c", s.path("meerkat.yml")], text=True,
                       stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert p.returncode == 0, p.stdout
    return p.stdout


def test_the_first_day(site, ca, connect):
    """The server starts with a self-signed certificate, and the DNS records come later, one by one."""
    s = site("first.test", exclude=[], names=["www.@HOST@"], email="admin@first.test")
    self_signed = certs.make(s.path("own"), s.domain, "*.first.test", days=3650)
    s.config["domains"][s.domain]["certificate"] = self_signed
    s.plugins["component"] = {"components": {"irc.first.test": {"secret": "a long enough secret"}}}
    wanted = set(status(s.start(), "pending", problem="no address in DNS")["missing"].split())
    assert wanted >= {"first.test", *(n + ".first.test" for n in ("conference", "upload", "irc", "www"))}
    assert ca.paths == []
    assert rows(s, "certificate list")[s.domain]["source"] == "file"

    ca.point(*wanted - {"upload.first.test"})
    until(s, lambda: rows(s)[s.domain]["missing"] == "upload.first.test")
    assert names_in(shown(s)) == wanted - {"upload.first.test"}
    [finding] = findings(s)
    assert finding["status"] == "warning" and "no address in DNS for upload.first.test" in finding["finding"]

    ca.point("upload.first.test")
    row = status(s, "valid")
    certificate = shown(s, "upload.first.test", ca.tls_port)
    assert names_in(certificate) == wanted and shown(s, "") == certificate
    assert round((when(row["not_after"]) - when(row["renew_at"])) / 86400) == 30
    assert [r["source"] for r in s.ctl_json("certificate", "list")] == ["acme"]
    assert [f["status"] for f in findings(s)] == ["ok"]
    assert "order has failed" not in s.log()
    connect(s.account(), server=s)

    s.ctl("plugin", "stop", "acme")
    assert rows(s, "certificate list")[s.domain]["source"] == "file"


def test_the_check_of_a_domain_leaves_out_the_others(site):
    s = site("one.test").start()
    s.ctl("domain", "add", "two.test", "people")
    until(s, lambda: {f["subject"] for f in findings(s)} == {"one.test", "two.test"})
    assert [f["subject"] for f in findings(s, domain="two.test")] == ["two.test"]


def test_new_records_count_before_the_negative_ttl_is_over_and_check_accepts_the_result(site, ca):
    s = site("late.test", exclude=["upload.@HOST@"])
    s.config["check"] = {"ca_file": ca.root, "timeout": "20s"}
    s.plugins["upload"] = {"url": "https://@HOST@:%d" % ca.tls_port}
    s.plugins["webhook"] = dict(s.plugins["upload"])

    def checked():
        return {(r["check"], r["status"]) for r in s.command("check")["rows"]
                if r["check"] in ("acme", "certificate", "chain", "dns", "connect", "resolver", "upload")}
    with contextlib.closing(Dns({"test": ""}, changed=[(" 60\n", " 3600\n")])) as empty, \
            contextlib.closing(Stub(empty.start())) as resolver:
        s.plugins["names"]["resolver"] = [resolver.place]
        ca.point(*status(s.start(), "pending", problem="no address in DNS")["missing"].split())
        assert checked() >= {("acme", "error"), ("dns", "error")}
        with contextlib.closing(Dns({"test": s.ctl("dns", "records", s.domain).stdout})) as published:
            resolver.dns = published.start()
            assert ("dns", "error") not in checked()
            status(s, "valid")
            assert checked() == {(check, "ok") for check in (
                "acme", "certificate", "chain", "connect", "resolver", "upload")}
            resolver.dns = empty               # it outlasts the stub
            assert any(r["check"] == "dns" and "conference.late.test (acme)" in r["finding"]
                       for r in s.command("check")["rows"])
            s.stop()


def test_it_stays_through_reload_upgrade_restart_and_restore(site, ca):
    ca.point("kept.test")
    s = site("kept.test", challenge="http-01").start()
    status(s, "valid")
    certificate = shown(s)
    for step in (lambda: s.ctl("reload"), lambda: s.ctl("plugin", "reload", "acme"),
                 lambda: s.ctl("upgrade"), s.restart):
        step()
        assert shown(s) == certificate
    with Http(ca.http_port) as http:
        assert http.get("/.well-known/acme-challenge/unknown", host=s.domain).status == 404
    s.ctl("backup", s.path("backup"))
    s.stop()
    other = site("localhost").start()
    other.ctl("restore", s.path("backup"))
    other.domain = s.domain
    other.config["domains"] = s.config["domains"]
    assert shown(other.restart()) == certificate
    add_domain(other, ca, "after-restore.test")
    assert len(ordered(ca, "kept.test")) == ca.paths.count("/sign-me-up") == 1


def test_other_servers_accept_it_in_both_directions(network, ca, connect):
    here = use(network.server("federated.test", require="certificate"), ca, "federated.test")
    there = network.server("there.test", require="certificate", trusted=ca.root)
    ca.point(here.domain)
    network.start()
    status(here, "valid")
    a, b = connect(here.account(), server=here), connect(there.account(), server=there)
    for sender, recipient in (a, b), (b, a):
        sender.message(recipient.jid, "hello")
        assert text(recipient.expect("message"), "body") == "hello"


def test_a_name_that_fails_is_left_out_and_backs_off_across_a_restart(site, ca):
    ca.point("partial.test")
    ca.point("www.partial.test", to=ELSEWHERE)
    s = site("partial.test", exclude=[], names=["www.partial.test"], retry_delay="1h").start()
    row = status(s, "incomplete", problem="www.partial.test: ")
    assert row["failures"] == 1 and names_in(shown(s)) == {"partial.test"}
    add_domain(s.restart(), ca, "other-than-partial.test")
    assert rows(s)[s.domain] == row and len(ordered(ca, "www.partial.test")) == 1

    ca.point("www.partial.test")
    s.ctl("acme", "renew", s.domain)
    until(s, lambda: "www.partial.test" in names_in(shown(s)))


@pytest.mark.parametrize("details", [
    {"detail": 'not for "bank.policy.test"'},
    {"subproblems": [{"type": "urn:ietf:params:acme:error:rejectedIdentifier",
                      "identifier": {"type": "dns", "value": "bank.policy.test"}}]}])
def test_a_name_that_the_ca_refuses_is_left_out(site, ca, details):
    """The proxy refuses it: Pebble 2.4 can't certify the parent of a name on its block list."""
    once = {"/order-plz": problem(400, "rejectedIdentifier")}
    once["/order-plz"][2].update(details)
    ca.intercept = lambda path: once.pop(path, None)
    ca.point("policy.test", "bank.policy.test")
    s = site("policy.test", exclude=[], names=["bank.policy.test"]).start()
    status(s, "incomplete", problem="rejectedIdentifier")
    assert names_in(shown(s)) == {"policy.test"}


HOOK = """#!%s
import http.client, json, sys
action, name, value = sys.argv[1:]
print(action, name, file=open(sys.argv[0] + ".log", "a"))
c = http.client.HTTPConnection("127.0.0.1", %d)
c.request("POST", "/set-txt" if action == "add" else "/clear-txt", json.dumps({"host": name, "value": value}))
sys.exit(c.getresponse().status != 200)
"""


def test_a_dns_hook_gets_a_wildcard(site, ca, tmp_path):
    s = site("hook.test", challenge="dns-01", dns_hook="/bin/false", names=["*.@HOST@"], exclude=[]).start()
    status(s, "failed", problem="dns_hook exited with status 1")
    hook = tmp_path / "hook"
    hook.write_text(HOOK % (sys.executable, ca.dns_admin_port))
    hook.chmod(0o755)
    change(s, dns_hook=str(hook))
    status(s, "valid")
    assert names_in(shown(s, "conference.hook.test")) == {"hook.test", "*.hook.test"}
    assert (tmp_path / "hook.log").read_text().splitlines() == [
        action + " _acme-challenge.hook.test." for action in ("add", "add", "remove", "remove")]


def test_the_ca_decides_when_to_renew_and_a_failure_is_reported(site, ca):
    start = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0) + datetime.timedelta(days=10)
    window = {"suggestedWindow": {"start": start.isoformat(),
                                  "end": (start + datetime.timedelta(1)).isoformat()}}
    answers = {}
    ca.has_ari = True
    ca.intercept = lambda path: answers.get(path) or (
        (200, {"Retry-After": "1"}, window) if path.startswith("/ari/") else None)
    ca.point("renew.test")
    s = site("renew.test", retry_delay="10ms").start()
    until(s, lambda: 0 <= when(status(s, "valid")["renew_at"]) - start.timestamp() < 86400)
    old = shown(s)

    answers["/order-plz"] = problem(500, "serverInternal", "out of \x1b order")
    answers["/ari/" + ari_id(old)] = 200, {}, PAST
    status(s, "overdue", problem="out of ? order")
    assert [f["status"] for f in findings(s)] == ["error"] and shown(s) == old
    until(s, lambda: 'meerkat_acme_domains{state="overdue"} 1' in s.ctl("metrics").stdout)
    assert ca.orders[1]["replaces"] == ari_id(old)

    del answers["/order-plz"]
    status(s, "valid")
    assert shown(s) != old


def renewed(s):
    """Orders a certificate, and returns its public key."""
    old = shown(s)
    s.command("acme renew", domain=s.domain)
    until(s, lambda: shown(s) != old)
    return shown(s).public_key().public_numbers()


@pytest.mark.skipif(not clock.FAKETIME, reason="needs libfaketime")
@pytest.mark.parametrize("ahead,reason", [("+3h", "serverInternal"), ("+20y", "no answer from the CA")])
def test_a_clock_that_was_ahead_does_not_delay_orders(site, ca, ahead, reason):
    ca.point("clock.test")
    ca.intercept = {"/order-plz": problem(503, "serverInternal", Retry_After="600")}.get
    s = site("clock.test")
    clock.run(s, ahead)
    status(s, "failed", problem=reason)
    ca.reset()
    clock.run(s, None)
    status(s, "valid")
    assert renewed(s) and len(ca.orders) == 2


def test_the_key_stays_unless_the_operator_or_the_ca_objects(site, ca):
    """A TLSA record 3 1 1 names the key."""
    ca.point("key.test")
    s = site("key.test", retry_delay="1h").start()
    status(s, "valid")
    first = shown(s).public_key().public_numbers()
    assert renewed(s) == first
    once = [problem(400, "badCSR", "public key is forbidden")]
    ca.intercept = lambda path: once.pop() if once and path.startswith("/finalize") else None
    second = renewed(s)
    change(s, reuse_key=False)
    assert len({first, second, renewed(s)}) == 3


@pytest.mark.parametrize("step", ["/certZ", "/my-order"])
def test_an_issued_certificate_is_fetched_after_an_outage_and_a_restart(site, ca, step):
    """Let's Encrypt issues only five in a week for the same names."""
    domain = step[1:].lower() + ".test"
    ca.faults = {}
    ca.intercept = lambda path: problem(429, "rateLimited", "too busy", Retry_After="1") \
        if path.startswith(step) and ca.asked["finalize-order"] else None
    ca.point(domain)
    s = site(domain, retry_delay="10ms").start()
    status(s, "failed", problem="too busy")
    s.stop()
    ca.intercept = {}.get
    status(s.start(), "valid")
    assert names_in(shown(s)) == {domain} and len(ca.orders) == ca.asked["finalize-order"] == 1


def test_a_stored_order_that_has_failed_is_replaced(site, ca):
    answers = [(200, {}, {"status": "invalid"}), problem(403, "caa", "not now")]
    ca.faults = {}
    ca.intercept = lambda path: answers.pop() if path.startswith(
        {2: "/finalize", 1: "/my-order", 0: "none"}[len(answers)]) else None
    ca.point("invalid.test")
    status(site("invalid.test", retry_delay="10ms").start(), "valid")
    assert (answers, len(ca.orders)) == ([], 2)


def test_only_a_deactivated_account_is_replaced(site, ca):
    """RFC 8555 7.3.6"""
    ca.point("account.test")
    s = site("account.test", retry_delay="1h").start()
    status(s, "valid")
    ca.intercept = {"/order-plz": problem(403, "unauthorized", "not for you")}.get
    s.command("acme renew", domain=s.domain)
    status(s, "valid", problem="not for you")
    assert ca.paths.count("/sign-me-up") == 1
    first, = {path for path in ca.paths if path.startswith("/my-account")}

    ca.intercept = lambda path: problem(403, "unauthorized", "deactivated") \
        if ca.paths.count("/sign-me-up") == 1 and path in ("/order-plz", first) else None
    renewed(s)
    change(s, email="admin@account.test")
    renewed(s)
    assert len({path for path in ca.paths if path.startswith("/my-account")}) == 2


def test_a_rate_limit_holds_only_its_domain_also_across_a_restart(site, ca):
    ca.intercept = {"/order-plz": problem(429, "rateLimited", "too many", Retry_After="7200")}.get
    ca.point("limited.test")
    s = site("limited.test", retry_delay="1h").start()
    assert when(status(s, "failed", problem="too many")["retry_at"]) > time.time() + 3600
    ca.intercept = {}.get
    add_domain(s.restart(), ca, "unlimited.test")
    assert "asked to wait" in s.ctl("acme", "renew", s.domain, check=False).stderr
    assert len(ordered(ca, s.domain)) == 1


def test_added_domains_share_a_budget_and_take_their_keys_along(site, ca):
    domains = ["tenant.test", "bücher.test", "third.test"]
    ca.point("budget.test", "tenant.test", "xn--bcher-kva.test", "third.test", "host.provider.test")
    s = site("budget.test", orders_per_hour=2, exclude=[*NO_SERVICES, "*.own.test"]).start()
    status(s, "valid")
    for domain in *domains, "a.own.test":
        s.ctl("domain", "add", domain, "people")
    until(s, lambda: sorted(r["state"] for r in rows(s).values()) == ["pending", "pending", "valid", "valid"])
    assert "excluded" in s.ctl("acme", "renew", "a.own.test", check=False).stderr
    s.restart()
    until(s, lambda: 'meerkat_acme_domains{state="pending"} 2' in s.ctl("metrics").stdout)
    assert len(ca.orders) == 2

    change(s, orders_per_hour=100000, names=["host.provider.test"])
    for domain in *domains, "host.provider.test":
        status(s, "valid", domain)
        assert names_in(shown(s, domain)) == {domain.encode("idna").decode()}
    old = shown(s, "tenant.test")
    s.ctl("domain", "remove", "tenant.test")
    until(s, lambda: "tenant.test" not in rows(s) and "tenant.test" not in rows(s, "certificate list"))
    add_domain(s, ca, "tenant.test")
    assert shown(s, "tenant.test") != old


def test_wrong_answers_of_the_ca_cost_only_a_retry(site, ca):
    ca.point("faults.test")
    s = site("faults.test", retry_delay="1h", **EAB).start()
    status(s, "valid")
    old = shown(s)
    with open(ca.root, "rb") as f:
        unrelated = f.read()
    for prefix, answer, said in (
            ("/dir", (200, {}, b"<html>"), "does not lead to an ACME directory"),
            ("/order-plz", (201, {}, []), "is not an order"),
            ("/authZ", (200, {}, {"status": "pending", "identifier": {"value": "x.test"}}), "not ordered"),
            ("/my-order", (200, {}, {"status": "ready", "finalize": 7}), "https URL is missing"),
            ("/certZ", (200, {}, unrelated), "does not match the order"),
            ("/order-plz", problem(400, "accountDoesNotExist"), "accountDoesNotExist")):
        ca.intercept = lambda path: answer if path.startswith(prefix) else None
        s.command("acme renew", domain=s.domain)
        status(s, "valid", problem=said)
        assert shown(s) == old
    assert any("the last order has failed" in f["finding"] for f in findings(s))
    once = {"/order-plz": problem(400, "badNonce", Replay_Nonce="stale")}
    ca.intercept = lambda path: once.pop(path, None)
    s.command("acme renew", domain=s.domain)
    until(s, lambda: shown(s) != old)
    assert ca.paths.count("/sign-me-up") == 3
    until(s, lambda: rows(s)[s.domain]["failures"] == 0)
    old = shown(s)
    once["/order-plz"] = problem(400, "accountDoesNotExist")
    s.command("acme renew", domain=s.domain)
    until(s, lambda: shown(s) != old)
    assert ca.paths.count("/sign-me-up") == 4

    for settings, said in (({"directory": "http://127.0.0.1:%d/" % ca.port}, "https://"),
                           ({"names": ["*.faults.test"]}, "wildcard needs"),
                           ({"names": ["a b"]}, "host name"),
                           ({"challenge": "dns-01"}, "set together"), ({"directory": None}, "directory")):
        s.plugins["acme"] = {k: v for k, v in ca.plugins(**settings)["acme"].items() if v is not None}
        s.write_config()
        assert said in s.ctl("reload", check=False).stderr


def test_an_upgrade_interrupts_an_order_and_the_new_process_repeats_it(site, ca):
    waits = threading.Event()

    def never_ready(path):
        if path.startswith("/my-order"):
            waits.set()
            return 200, {"Retry-After": "200"}, {"status": "processing"}
    ca.intercept = never_ready
    ca.point("slow.test")
    s = site("slow.test", retry_delay="1h").start()
    until(s, waits.is_set)
    ca.intercept = {}.get
    s.ctl("upgrade")
    status(s, "valid")


@pytest.mark.parametrize("settings, warning", [
    ({}, "no listener has direct TLS"), ({"challenge": "http-01"}, "no listener of kind http, so the CA"),
    ({"challenge": "dns-01", "dns_hook": "missing"}, "missing can't be run")])
def test_a_challenge_that_cannot_work_is_a_warning(site, settings, warning):
    s = site("unreachable.test", **settings)
    del s.config["listeners"][1:]
    assert warning in check_config(s)


@pytest.mark.parametrize("challenge, port, tls", [("http-01", 80, "none"), ("tls-alpn-01", 443, "direct")])
def test_no_listener_has_the_port_of_the_challenge(site, challenge, port, tls):
    s = site("portless.test", challenge=challenge)
    warning = "on port %d, so the CA" % port
    assert warning not in check_config(s), "these listeners look like the targets of port forwarding"
    s.config["listeners"][1:] = [{"kind": "http", "port": 5281}]
    assert warning in check_config(s)
    s.config["listeners"].append({"kind": "http", "port": port, "tls": tls})
    assert warning not in check_config(s)
    s.config["listeners"].pop()
    s.config["check"] = {"addresses": [ADDRESS]}
    assert warning not in check_config(s)


def probed(s, zone, **settings):
    """What a check with probes says beyond the state of the certificate, if DNS has these records."""
    with contextlib.closing(Dns({"test": zone})) as dns:
        s.config["check"] = {"resolver": "127.0.0.1:%d" % dns.start().port, "timeout": "20s"}
        change(s, **settings)
        return "\n".join("%(status)s %(subject)s: %(finding)s -> %(advice)s" % r
                         for r in s.command("check")["rows"]
                         if r["check"] == "acme" and not re.match("there is no|no certificate", r["finding"]))


@pytest.fixture
def isolated(make_server):
    """A server and its CA, in a network where they may use all ports."""
    with own_network(), contextlib.closing(Pebble()) as ca:
        s = use(make_server(start=False), ca.start(), "chat.own.test")
        yield s.start(), ca
        s.stop()


def test_check_tries_the_port_of_the_challenge(isolated):
    s, ca = isolated
    s.plugins["webhook"] = {"url": "https://@HOST@:%d" % ca.tls_port}      # or it reports port 443 first
    zone = "chat.own A " + ADDRESS
    assert re.match("warning .*port 443.*refused -> .*port: 443", probed(s, zone))
    assert re.match("warning .*port 80.*refused -> .*port: 80", probed(s, zone, challenge="http-01"))
    assert probed(s, "chat.own A 198.51.100.1").startswith("skipped"), "a router without hairpin NAT"
    s.config["listeners"] += [{"kind": "http", "port": 443},
                              {"kind": "http", "port": 80, "tls": "none", "routes": ["health"],
                               "public_url": "https://chat.own.test"}]         # so it does not redirect
    assert re.match("warning .*port 80.*something else answers", probed(s, zone))
    s.config["listeners"][-1]["routes"] = ["acme"]
    assert probed(s, zone) == probed(s, zone, challenge="tls-alpn-01") == ""


def test_check_reads_caa_records(isolated):
    """RFC 8659 3, 4.2 and 4.3."""
    s, ca = isolated
    other = 'own CAA 0 issue "other.example"\n'
    assert probed(s, 'own CAA 0 issuewild ";"') == "" and ca.paths == []
    assert probed(s, other).startswith("skipped"), "Pebble names no identity"
    ca.intercept = lambda path: (200, {}, {"meta": {"caaIdentities": ["ca.example", "Old.example"]}})
    for zone in other, 'own CAA 0 issue ";"', 'own CAA 0 issue "ca.example x"':
        assert re.match('warning chat.own.test: .* -> .* own.test. CAA 0 issue "ca.example"', probed(s, zone))
    for more in 'own CAA 0 issue " OLD.example ; a=b"', 'chat.own CAA 0 iodef "mailto:a@own.test"':
        assert probed(s, other + more) == ""
    assert re.match(r"warning \*.chat.own.test: .*issuewild", probed(
        s, 'own CAA 0 issue "ca.example"\nown CAA 0 issuewild ";"', challenge="dns-01", dns_hook="/bin/false",
        names=["*.@HOST@"], exclude=[]))


def test_the_file_that_was_used_before_may_expire(site, ca):
    s = site("moved.test")
    s.config["domains"][s.domain]["certificate"] = oddcerts.make(s.path("old"), s.certs, s.domain,
                                                                 first=-9, last=-1)
    assert "warning: the certificate file of moved.test has expired" in check_config(s)
    ca.point(s.domain)
    status(s.start(), "valid")
    s.ctl("reload")
    assert [r["status"] for r in s.command("check", local=True)["rows"]
            if (r["check"], r["subject"]) == ("certificate", s.domain)] == ["ok"]


def test_one_node_orders_any_answers_and_all_use_it(ca):
    with contextlib.closing(Nodes(2)) as nodes:
        for k, s in enumerate(nodes):
            use(s, ca, "localhost", address="127.0.0.%d" % (k + 2))
        nodes.start().agree()
        for challenge in "tls-alpn-01", "http-01":
            domains = ["%s-at-%s.test" % (challenge, s.name) for s in nodes]
            for s in nodes:
                change(s, challenge=challenge)
            for k, domain in enumerate(domains):
                ca.point(domain, to="127.0.0.%d" % (k + 2))
                nodes[k].ctl("domain", "add", domain, "people")
            for domain in domains:
                assert all(status(s, "valid", domain) for s in nodes)
                assert shown(nodes[0], domain) == shown(nodes[1], domain)
        assert len(ca.orders) == 4

        other, ordering = sorted(nodes, key=lambda s: "names=http-01-at" in s.log())
        domain = "http-01-at-%s.test" % other.name
        old = shown(other, domain)
        ordering.kill()
        other.ctl("acme", "renew", domain)
        until(other, lambda: shown(other, domain) != old)
        assert shown(ordering.start(), domain) == shown(other, domain)


@pytest.mark.heavy
def test_without_renewal_information_it_renews_by_the_lifetime(make_server):
    with contextlib.closing(Pebble(certificateValidityPeriod=15, externalAccountBindingRequired=True)) as ca:
        ca.start().point("short.test")
        s = use(make_server(start=False), ca, "short.test", retry_delay="100ms", **EAB).start()
        first = status(s, "valid")
        until(s, lambda: rows(s)[s.domain]["not_after"] > first["not_after"])
        assert "replaces" not in ca.orders[1]
        s.stop()


@pytest.mark.heavy
def test_more_domains_than_one_job_reads(site, ca):
    domains = ["tenant%d.test" % k for k in range(550)]
    ca.point(*domains)
    ca.faults = {}
    s = site("localhost", orders_per_hour=550, check_interval="1m").start()
    for domain in domains:
        s.command("domain add", domain=domain, type="people")
    for count in range(50, 551, 50):
        until(s, lambda: s.log().count("new certificate") >= count)
    until(s, lambda: len(rows(s, "certificate list")) == 550)
    s.restart()
    assert all(names_in(shown(s, domain)) == {domain} for domain in domains)
    assert len(ca.orders) == 550


def test_a_new_domain_goes_before_those_that_were_looked_up_already(ca, site):
    s = site("waiting.test", orders_per_hour=1).start()
    waiting = ["waiting%d.test" % k for k in range(20)]
    s.command("domain import", type="people", domains=" ".join(waiting))
    until(s, lambda: sum("no address" in row["problem"] for row in rows(s).values()) == 21)
    s.stop()
    ca.point("newcomer.test", *waiting)
    s.config["domains"]["newcomer.test"] = {"type": "people"}
    s.start()
    assert until(s, lambda: ca.orders)[0] in ordered(ca, "newcomer.test")

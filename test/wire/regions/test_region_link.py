"""Links between regions: setting them up, heartbeats, certificates and frames."""

import base64
import contextlib
import os
import re
import socket
import ssl
import struct
import time

import pytest

import mk
from mk import certs, federation
from mk.regions import Regions

GREETING, DATA, BEAT, FAREWELL = 1, 2, 3, 4
PING, PONG, MEMBERS = b"\1", b"\2", b"\3"
EVERSION = 13


def until(look, what):
    deadline = time.monotonic() + 90
    while not (found := look()):
        assert time.monotonic() < deadline, what
        time.sleep(0.05)
    return found


def gauge(server, name, region):
    found = re.search(r'^meerkat_region_%s\{region="%s"\} (\S+)$' % (name, region),
                      server.command("metrics")["text"], re.M)
    return found and float(found[1])


def refusal(server, *words):
    p = server.ctl("region", *words, check=False)
    assert p.returncode != 0 and not p.stdout
    return p.stderr


# ---- real regions -----------------------------------------------------------------------

def add_s2s(server):
    server.s2s_host, server.s2s_port = "127.0.0.1", server.new_port()
    server.config["listeners"].append(
        {"kind": "s2s", "address": server.s2s_host, "port": server.s2s_port, "tls": "starttls"})


@pytest.fixture(scope="module")
def three():
    with Regions(3, prepare=add_s2s) as made:
        yield made


@pytest.fixture
def regions(three):
    yield three
    three.heal()
    three.delay(0)
    three.until_linked()


def test_each_region_knows_and_reaches_all_others(regions):
    for here in ("eu", "us", "asia"):
        rows = regions.status(regions[here])
        assert {name: (row["state"], row["primary"], row["addresses"]) for name, row in rows.items()} == {
            name: ("here" if name == here else "up", name == "eu", regions[name].door.address)
            for name in ("eu", "us", "asia")}


def test_a_cut_concerns_only_its_two_regions(regions):
    regions.cut("us", "asia")
    regions.until_cut("us", "asia")
    assert regions.status(regions["us"])["asia"]["error"]
    assert [regions.status(regions[name])["eu"]["state"] for name in ("us", "asia")] == ["up", "up"]
    until(lambda: [gauge(regions["us"], "link_up", name) for name in ("eu", "asia")] == [1, 0], "gauges")


def test_the_backlog_is_shown_until_it_is_delivered(regions, connect):
    eu = regions["eu"]
    ann, bob = connect(eu.account(), server=eu), regions["us"].account()
    regions.cut("eu", "us")
    for k in range(3):
        ann.message(bob.jid, "%d" % k + "x" * 1000)
    until(lambda: gauge(eu, "backlog_stanzas", "us") == 3 and gauge(eu, "lag_seconds", "us") > 0, "gauges")
    row = regions.status(eu)["us"]
    assert row["backlog"] == 3 and row["lag_ms"] > 0
    assert row["backlog_bytes"] > 3000 and gauge(eu, "backlog_bytes", "us") > 3000
    regions.heal()
    until(lambda: [regions.status(eu)["us"][key] for key in ("backlog", "lag_ms")] == [0, 0], "delivery")


def test_the_round_trip_is_measured(regions):
    regions.delay(0.05, "eu", "us")
    until(lambda: regions.status(regions["eu"])["us"]["round_trip_ms"] >= 100, "status")
    until(lambda: 0.1 <= gauge(regions["eu"], "round_trip_seconds", "us") < 20, "the gauge")


def test_a_new_address_reaches_a_region_that_was_away_by_way_of_another(regions):
    by_name = "localhost:%d" % regions["us"].door.port
    regions.kill("asia")
    regions["eu"].ctl("region", "address", "us", by_name)
    regions.cut("eu", "asia")
    regions.revive("asia")
    until(lambda: regions.status(regions["asia"])["us"]["addresses"] == by_name, "the new address")
    regions["asia"].ctl("plugin", "reload", "region")      # so it has only the name
    regions.until_sees(regions["asia"], us="up", eu="down")
    regions["eu"].ctl("region", "address", "us", regions["us"].door.address)


def test_a_new_token_cuts_a_region_off_until_it_joins_again(regions):
    older, newer = (regions.token(regions.nodes_of("asia")) for _ in range(2))
    for other in ("eu", "us"):
        regions.until_cut("asia", other)
    until(lambda: "a newer token" in regions.status(regions["asia"])["us"]["error"], "the reason")
    assert "is region 'us' already" in refusal(regions["us"], "join", newer)
    regions["asia"].ctl("region", "join", newer)
    assert "a newer token has replaced" in refusal(regions["asia"], "join", older)


def test_the_primary_can_replace_its_own_certificate(regions):
    assert "needs no token" in regions.token(regions.nodes_of("eu"))
    regions.cut("eu")
    regions.until_cut("eu", "us")
    regions.heal()
    regions.until_linked()


def test_only_the_primary_admits_regions(regions):
    for command in ("ca", "address"):
        assert "run it in 'eu'" in refusal(regions["us"], command, "asia", regions["asia"].door.address)


def test_any_region_confirms_the_dialback_key_of_another(regions, connect, tmp_path):
    with contextlib.closing(federation.Played("far.test", certs.make(str(tmp_path), "far.test"))) as far:
        eu = regions["eu"]
        eu.config["host_types"]["people"]["plugins"]["s2s"] = {
            "domains": {"far.test": {"connect": [far.place]}}}
        eu.write_config()
        eu.ctl("reload")
        connect(eu.account(), server=eu).message("someone@far.test", "Hello")
        stream = far.accept(id_="stream-1")
        key = stream.expect("result", federation.DIALBACK).text
        asking = far.connect(regions["us"])
        for sent, verdict in ((key, "valid"), (key[::-1], "invalid")):
            asking.send("<db:verify from='far.test' to='%s' id='%s'>%s</db:verify>" % (
                eu.domain, "stream-1", sent))
            assert asking.expect("verify", federation.DIALBACK).get("type") == verdict
        asking.kill()
        stream.kill()


@pytest.mark.heavy
def test_silence_is_noticed_and_healed():
    with Regions(2, settings={"timeout": "3s"}) as regions:
        for k in range(2):
            regions.cut("eu", "us", how="silence")
            # This waits for the primary.
            refused = regions["us"].ctl("account", "register", "u%d@meerkat.test" % k, "pw", check=False)
            assert "try again" in refused.stderr
            regions.until_cut("eu", "us")
            assert regions.status(regions["eu"])["us"]["error"] == "it does not answer"
            regions.heal()
            regions.until_linked()
            regions["us"].account("u%d" % k)


@pytest.mark.heavy
def test_all_nodes_of_a_cluster_are_the_region():
    with Regions(2, nodes={"eu": 2, "us": 2}) as regions:
        assert len(regions["us"].ctl_json("region", "status")) == 4
        asia = regions.make("asia")
        regions.launch(asia)
        token = regions.nodes_of("eu")[1].ctl("region", "ca", "asia", asia[0].door.address).stdout
        regions.join(asia, token)
        regions.until_linked()
        for node in regions.nodes_of("us"):
            node.kill()
            regions.cut("us")
            regions.until_cut("us", "asia")
            regions.heal()
            regions.until_linked()
            regions.revive("us")
            regions.until_linked()


@pytest.mark.heavy
def test_a_region_stays_one_through_an_upgrade_and_in_its_backup(tmp_path):
    with Regions(2) as regions:
        regions["us"].ctl("upgrade")
        regions.until_linked()
        regions["us"].ctl("backup", tmp_path / "us")
        regions.kill("us")
        new = regions.make("us")
        regions.launch(new)
        new[0].ctl("region", "listen", *regions.listen(new[0]))
        new[0].ctl("restore", tmp_path / "us")
        regions["eu"].ctl("region", "address", "us", new[0].door.address)
        regions.members["us"] = new
        regions.until_linked()


# ---- one real primary, and regions that the test plays ------------------------------------

def string(b):
    return struct.pack(">I", len(b)) + b


def frame(kind, body=b""):
    return bytes([kind]) + string(body)


def greeting(service=b"heartbeat", oldest=1, newest=1, silence_ms=60000):
    return frame(GREETING, struct.pack(">III", oldest, newest, silence_ms) + string(service))


def pem_of(token, path):
    """A file with the region's certificate and key; they follow the CA's certificate."""
    blocks = re.findall(rb"-----BEGIN.*?-----END[A-Z ]*-----\n", base64.b64decode(token.split(".")[1]), re.S)
    assert len(blocks) == 3, "a token must not have the CA's key"
    with open(path, "wb") as f:
        f.write(blocks[1] + blocks[2])
    return (str(path),)


def files_of(folder):
    return os.path.join(folder, "fullchain.pem"), os.path.join(folder, "privkey.pem")


class Peer(contextlib.AbstractContextManager):
    def __init__(self, sock, certificate, server_side=False):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server_side else ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        if certificate:
            context.load_cert_chain(*certificate)
        sock.settimeout(60)
        self.sock = context.wrap_socket(sock, server_side=server_side)
        self.file = self.sock.makefile("rb")

    def read(self):
        """The next frame that is no beat, as (kind, body); None at the end."""
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
            while head := self.file.read(5):
                kind, n = struct.unpack(">BI", head)
                if kind != BEAT:
                    return kind, self.file.read(n)

    def __exit__(self, *exception):
        self.file.close()
        self.sock.close()


@contextlib.contextmanager
def plain_server():
    """It has neither the plugin nor a listener for it."""
    with contextlib.closing(mk.Server()) as s:
        s.region_port = s.new_port()
        s.listen = "--listen", "127.0.0.1:%d" % s.region_port
        yield s.start()


def issue(primary, name, address):
    return primary.ctl("region", "ca", name, address, *primary.listen,
                       "--primary-address", primary.listen[1]).stdout.strip()


@pytest.fixture(scope="module")
def primary():
    with plain_server() as s:
        s.nowhere = "127.0.0.1:%d" % s.new_port()
        s.played = pem_of(issue(s, "played", s.nowhere), s.path("played.pem"))
        s.config["host_types"]["people"]["plugins"]["region"] = {"timeout": "1m"}
        s.write_config()
        s.ctl("reload")
        yield s


@pytest.fixture(scope="module")
def spare():
    with plain_server() as s:
        yield s


def visit(primary, certificate):
    return Peer(socket.create_connection(("127.0.0.1", primary.region_port)), certificate)


def test_the_first_command_enables_the_plugin_for_good(primary):
    with open(primary.path("conf.d", "region.yml")) as f:
        assert f.read() == 'listeners:\n  - { kind: region, port: %d, address: "127.0.0.1" }\n' % (
            primary.region_port)
    primary.restart()
    assert [(row["region"], row["state"]) for row in primary.ctl_json("region", "status")][:2] == [
        ("primary", "here"), ("played", "down")]


def test_a_refused_command_changes_nothing(primary, spare):
    token, own = issue(primary, "refused", primary.nowhere), ("--primary-address", spare.listen[1])
    with socket.create_server(("127.0.0.1", spare.region_port)):
        assert "in use" in refusal(spare, "join", token, *spare.listen)
    spare.account()
    for words, reason in (
            (("join", token), "this server has accounts (1)"),
            (("join", token[:-40]), "that is no token"),
            (("ca", "us", primary.nowhere), "needs --primary-address"),
            (("ca", "US", primary.nowhere, *own), "a region's name begins with"),
            (("ca", "primary", primary.nowhere, *own), "needs another name"),
            (("ca", "us", "127.0.0.1:70000", *own), "an address is HOST")):
        assert reason in refusal(spare, *words, *spare.listen)
    assert "port: %d" % spare.region_port in spare.ctl("region", "listen", *spare.listen, "--dry-run").stdout
    assert os.listdir(spare.path("conf.d")) == []
    assert "there is no command" in refusal(spare, "status")


def test_a_regions_certificate_does_not_expire(primary):
    with visit(primary, primary.played) as peer:
        assert b"99991231235959Z" in peer.sock.getpeercert(binary_form=True)


@pytest.fixture(scope="module")
def foreign(primary, tmp_path_factory):
    """Certificates that must not count. Most name region 2, with a generation that is newer than any."""
    folder = tmp_path_factory.mktemp("foreign")
    name = "%d.2.region.invalid" % 2**60
    with plain_server() as other:
        return {"none": None, "the domain's": files_of(primary.certs),
                "self-signed": files_of(certs.make(str(folder / "a"), name)),
                "signed by the domain's": files_of(certs.make(str(folder / "b"), name, issuer=primary.certs)),
                "of other regions": pem_of(issue(other, "played", primary.nowhere), folder / "other.pem")}


def test_a_foreign_certificate_is_refused(primary, foreign):
    for which, certificate in foreign.items():
        with visit(primary, certificate) as peer:
            kind, reason = peer.read()
            assert (kind, peer.read()) == (FAREWELL, None) and b"certificate" in reason, which


def test_nothing_is_sent_to_a_stranger_at_a_regions_address(primary, foreign):
    port = primary.new_port()
    with socket.create_server(("127.0.0.1", port)) as listener:
        listener.settimeout(60)
        right = pem_of(issue(primary, "awaited", "127.0.0.1:%d" % port), primary.path("awaited.pem"))

        def answer(certificate):
            """The kind of the first frame, if any. The server may have given up this attempt already."""
            with contextlib.suppress(ConnectionError, ssl.SSLError):
                with Peer(listener.accept()[0], certificate, server_side=True) as peer:
                    return (peer.read() or [None])[0]

        for certificate, reason in ((foreign["of other regions"], "certificate"),
                                    (primary.played, "another region answers")):
            def is_refused():
                assert answer(certificate) is None
                return reason in (primary.ctl_json("region", "status")[-1]["error"] or "")
            until(is_refused, reason)
        until(lambda: answer(right) == GREETING, "a greeting")


def test_frames_may_come_in_pieces(primary):
    with visit(primary, primary.played) as peer:
        for byte in greeting() + frame(BEAT) + frame(DATA, PING + b"12345678"):
            peer.sock.sendall(bytes([byte]))
        assert peer.read()[0] == GREETING
        assert peer.read() == (DATA, PONG + b"12345678")


def test_a_request_of_a_later_version_gets_an_error(primary):
    with visit(primary, primary.played) as peer:
        request = struct.pack(">QBI", 7, 0, 1000) + string(b"invented-later") + bytes(15 << 20)
        peer.sock.sendall(greeting(b"rpc", newest=9) + frame(DATA, request))
        assert peer.read()[0] == GREETING
        assert peer.read() == (DATA, struct.pack(">QB", 7, EVERSION))


def member(number=9, name=b"x", addresses=b"127.0.0.1:9"):
    return frame(DATA, MEMBERS + b"\1" + string(
        struct.pack(">BQQ", number, 1, 1) + string(name) + string(addresses)))


@pytest.mark.parametrize("sent, reason", [
    (b"GET / HTTP/1.1\r\n\r\n", "a frame is malformed"),
    (frame(DATA, PING + bytes(8)), "the greeting is missing"),
    (frame(GREETING, b"\0"), "the greeting is malformed"),
    (greeting(silence_ms=0), "the greeting is malformed"),
    (greeting(oldest=2, newest=3), "versions that can't work together"),
    (greeting(b"unknown"), "no such service"),
    (greeting() * 2, "repeated"),
    (greeting() + struct.pack(">BI", DATA, (16 << 20) + 1), "a frame is malformed"),
    (greeting() + frame(BEAT, b"x"), "a frame is malformed"),
    (greeting() + frame(DATA), "a heartbeat is malformed"),
    (greeting() + frame(DATA, PING), "a heartbeat is malformed"),
    (greeting() + member(number=64), "a heartbeat is malformed"),
    (greeting() + member(name=b'"'), "a heartbeat is malformed"),
    (greeting() + member(addresses=b"a b"), "a heartbeat is malformed"),
    (greeting(b"rpc") + frame(DATA, bytes(13) + b"\xff" * 4), "a request is malformed"),
], ids=lambda value: value if isinstance(value, str) else "")
def test_a_malformed_frame_ends_only_its_connection(primary, sent, reason):
    with visit(primary, primary.played) as good, visit(primary, primary.played) as bad:
        good.sock.sendall(greeting())
        bad.sock.sendall(sent)
        kind, body = list(iter(bad.read, None))[-1]
        assert kind == FAREWELL and reason in body.decode()
        good.sock.sendall(frame(DATA, PING + bytes(8)))
        assert [good.read()[0], good.read()[0]] == [GREETING, DATA]


def carried(kind, text=b"", number=0):
    """A frame of core/stream/carry.h."""
    return frame(DATA, struct.pack(">BQ", kind, number) + text)


def client_of(account=b"ann@meerkat.test", more=b""):
    return carried(1, account + b"\n<client domain='meerkat.test' address='192.0.2.1' %s/>" % more)


@pytest.mark.parametrize("sent", [
    frame(DATA, b"\1"), carried(7, b"<a/>"), carried(1, b"no line"), carried(1, b"\n<client/>"),
    client_of(b"ann@elsewhere.test"), client_of(b"meerkat.test"), client_of() + carried(7, b"<message/>"),
    client_of() + carried(99), client_of() + carried(2, b"<"), client_of(b"") + carried(4, b"<verified/>"),
    client_of(more=b"seed='&lt;/x' lang='%s' hops='x'" % (b"e" * 300)) + carried(3, b"<a:b/>"),
    carried(13, b"<link/>"), carried(13, b"<link kind='none' address='192.0.2.1' port='1' note=''/>"),
], ids=lambda sent: str(len(sent)))
def test_a_malformed_frame_of_a_carried_client_ends_only_its_connection(primary, sent):
    with visit(primary, primary.played) as bad:
        bad.sock.sendall(greeting(b"stream") + sent)
        kind, body = list(iter(bad.read, None))[-1]
        assert kind == FAREWELL or body[0] == 12       # the stream has failed, and closes
    assert primary.alive()


@pytest.mark.heavy
def test_a_login_is_passed_on_if_the_entry_does_not_know_the_home_yet():
    with Regions(2) as regions:
        eu, a = regions["eu"], regions["us"].account()
        played = pem_of(eu.ctl("region", "ca", "played", "127.0.0.1:%d" % eu.new_port()).stdout.strip(),
                        eu.path("played.pem"))
        auth = b"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>%s</auth>" % (
            base64.b64encode(("\0%s\0%s" % (a.user, a.password)).encode()))

        def log_in(entry, hops):
            """What the client gets."""
            entry.sock.sendall(greeting(b"stream") + client_of(a.jid.encode(), b"plain='1' hops='%d'" % hops)
                               + carried(2, b"<attempt/>") + carried(3, auth))
            return [entry.read() for _ in range(3)][1][1]
        with visit(eu, played) as entry:
            assert b"<success" in log_in(entry, 1)
            entry.sock.sendall(carried(7, b"<stream:stream to='meerkat.test' version='1.0' "
                                       b"xmlns='jabber:client' "
                                       b"xmlns:stream='http://etherx.jabber.org/streams'>"))
            assert b"<bind" in [entry.read() for _ in range(2)][1][1]
        with visit(eu, played) as entry:
            assert b"temporary-auth-failure" in log_in(entry, 2)

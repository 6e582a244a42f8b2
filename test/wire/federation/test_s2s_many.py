"""Many new domains at once: they stand in line, and their TLS handshakes run on other threads."""

import contextlib
import glob
import os
import re
import socket
import time

import pytest

from mk import NS, child, name, text
from mk.client import TIMEOUT
from mk.federation import DIALBACK, Stream
from mk.process import freeze, thaw
from mk.tlsbind import client_hello


def until(is_so):
    deadline = time.monotonic() + TIMEOUT
    while not is_so():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def sockets(s):
    """Those that the server has open."""
    found = set()
    for fd in glob.glob("/proc/%d/fd/*" % s.pid):
        with contextlib.suppress(FileNotFoundError):
            found.add(os.readlink(fd))
    return {f for f in found if f.startswith("socket:")}


def metric(s, name_):
    return sum(int(x.split()[-1]) for x in s.ctl("metrics").stdout.splitlines()
               if re.match(re.escape(name_) + "[ {]", x))


def test_all_are_served_in_order(network, connect):
    """More than go on without waiting. The other server has half of them."""
    domains = ["d%d.b.test" % k for k in range(100)]
    a, b = network.server("a.test", require="certificate"), network.server("b.test", require="certificate")
    b.config["domains"].update({d: b.config["domains"]["b.test"] for d in domains[::2]})
    network.start()
    romeo = connect(a.account("romeo"), server=a)
    romeo.send("".join("<iq type='get' id='%d' to='%s'><ping xmlns='urn:xmpp:ping'/></iq>" % (k, d)
                       for k in range(2) for d in domains))
    got = {d: [] for d in domains}
    for _ in range(2 * len(domains)):
        e = romeo.expect("iq")
        got[e.get("from")].append((e.get("id"), e.get("type")))
    for k, d in enumerate(domains):
        assert got[d] == [(id_, "error" if k % 2 else "result") for id_ in "01"]


def test_the_plugin_stops_while_they_stand_in_line(network, connect):
    """Nothing is lost silently."""
    s, silent = network.server("a.test", connect_timeout="10m", queue_time="10m"), network.play("b.test")
    network.know(s, "*.b.test", silent.place)
    romeo = connect(s.start().account("romeo"), server=s)
    romeo.send("".join("<message to='x@d%d.b.test' id='%d'><body/></message>" % (k, k) for k in range(1000)))
    until(lambda: len(s.ctl_json("s2s", "list")) == 1000)
    s.ctl("plugin", "reload", "s2s")
    back = [romeo.expect("message", type="error").get("id") for _ in range(1000)]
    assert sorted(map(int, back)) == list(range(1000))


def test_silent_dns_does_not_hold_up_the_line(network, connect):
    """More domains than a worker looks up at a time; the next one does not wait until their time is over."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as dns:
        dns.bind(("127.0.0.1", 0))
        s, montague = network.server("a.test", plugins={"names": {
            "resolver": ["127.0.0.1:%d" % dns.getsockname()[1]], "dnssec": False, "timeout": "2m",
            "max_lookups": 1}}), network.play("b.test")
        network.know(s, "b.test", montague.place)
        s.config["server"]["workers"] = 1
        juliet = connect(s.start().account("juliet"), server=s)
        juliet.send("".join("<message to='x@d%d.test'><body/></message>" % k for k in range(250)))
        juliet.message("romeo@b.test", "hello")
        assert montague.accept().to == "a.test"


@pytest.mark.parametrize("when", ["with proceed", "after the hello"])
def test_handshakes_that_are_cut_off(network, connect, when):
    """The connection ends while another thread has its handshake. No socket stays, and the next one works."""
    s, montague = network.server("a.test"), network.play("b.test")
    network.know(s, "*.b.test", montague.place)
    s.config["host_types"]["people"]["plugins"].pop("events")     # it opens sockets for its first event
    juliet = connect(s.start().account("juliet"), server=s, presence="")
    juliet.barrier()
    before = sockets(s)
    for k in range(10):
        juliet.message("romeo@d%d.b.test" % k, "hello")
        with Stream("d%d.b.test" % k, montague.listener.accept()[0]) as c:
            c.write_header(c.read_header()["from"], id_="clear")
            c.send("<stream:features><starttls xmlns='%s'/></stream:features>" % NS.TLS)
            c.expect("starttls", NS.TLS)
            c.send("<proceed xmlns='%s'/>%s" % (NS.TLS, "<in-clear/>" if when == "with proceed" else ""))
            if when == "after the hello":
                assert c.sock.recv(1) == b"\x16"
                c.sock.shutdown(socket.SHUT_WR)
            e = juliet.expect("message", type="error")
            assert child(child(e, "error"), "remote-server-timeout") is not None
            c.kill()
    until(lambda: sockets(s) <= before)
    juliet.message("romeo@last.b.test", "hello")
    montague.domain = "last.b.test"
    c = montague.accept()
    c.until(lambda e: name(e) == "result")
    c.send("<db:result from='last.b.test' to='a.test' type='valid'/>")
    assert text(c.until(lambda e: name(e) == "message"), "body") == "hello"


def log_in(c):
    c.send("<db:result from='%s' to='a.test'>key</db:result>" % c.domain)
    c.expect("result", DIALBACK, type="valid")
    c.kill()


def test_handshakes_of_servers_that_come(network):
    """They run on the threads. More than those take at once stand in line, and some of them leave it."""
    s, montague = network.server("a.test", direct=True), network.play("b.test")
    s.config["server"]["workers"] = 1
    before = sockets(s.start())
    freeze(s.pid)
    many = [socket.create_connection((s.s2s_host, s.s2s_port), timeout=TIMEOUT) for _ in range(30)]
    for x in many:
        x.sendall(client_hello("a.test"))
    for x in many[::2]:
        x.close()
    thaw(s.pid)
    for x in many[1::2]:
        with x:
            assert x.recv(1) == b"\x16"
    assert metric(s, 'meerkat_job_wait_usec_count{pool="tls"}') >= 15
    until(lambda: len(sockets(s) - before) <= 1)       # that of meerkatctl may linger
    c = Stream("b.test").connect(s.s2s_port, host=s.s2s_host)
    c.starttls(montague.certificate, to="a.test")
    c.write_header("a.test")
    c.read_header()
    c.expect("features")
    log_in(c)


def test_a_handshake_behind_starttls_runs_on_the_threads_too(network):
    s, montague = network.server("a.test", start=True), network.play("b.test")
    log_in(montague.connect(s, certificate=montague.certificate))
    assert metric(s, 'meerkat_job_wait_usec_count{pool="tls"}') >= 2


def test_domains_are_forgotten_when_nobody_uses_them(network, connect):
    """The list has each domain that the plugin keeps anything for. A few lines stay of the last thousand, for
    `why`."""
    s, montague = network.server("a.test"), network.play("d0.b.test")
    network.know(s, "*.b.test", montague.place)
    s.config["server"]["workers"] = 1
    juliet = connect(s.start().account("juliet"), server=s)
    c, n = None, 1200
    for part in range(1), range(1, n):
        juliet.send("".join("<message to='x@d%d.b.test'/>" % k for k in part))
        c = c or montague.accept()
        for _ in range(2 * len(part)):
            e = c.recv()
            if name(e) == "result":
                c.send("<db:result from='%s' to='a.test' type='valid'/>" % e.get("to"))
    assert [d["to"] for d in s.ctl_json("s2s", "list")] == n * ["open"]
    assert metric(s, "meerkat_s2s_streams_out") == 1
    c.send("</stream:stream>")
    c.expect_closed()
    assert [d["to"] for d in s.ctl_json("s2s", "list")] == 1000 * ["idle"]
    assert metric(s, "meerkat_s2s_streams_out") == 0

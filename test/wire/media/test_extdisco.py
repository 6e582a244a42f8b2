"""XEP-0215: External Service Discovery, and credentials that a TURN server takes."""

import base64
import datetime
import hashlib
import hmac
import re
import shutil
import subprocess
import time

import pytest

import mk
from mk import child, name
from mk.component import Component, listen
from mk.play import is_as
from mk.xml import to_str

NS = "urn:xmpp:extdisco:2"
SERVICES = {
    "stun": {"type": "stun", "host": "stun.shakespeare.lit", "port": 9998, "transport": "udp"},
    "relay": {"type": "turn", "host": "relay.shakespeare.lit", "port": 9999, "transport": "udp",
              "secret": "north"},
    "files": {"type": "ftp", "host": "ftp.shakespeare.lit", "name": "Shakespearean File Server", "port": 20,
              "transport": "tcp", "username": "guest", "password": "guest"},
}


def with_services(services, **kw):
    return mk.Server({"host_types": {"people": {"plugins": {"extdisco": dict(services=services, **kw)}}}})


@pytest.fixture(scope="module")
def s():
    s = with_services(SERVICES).start()
    yield s
    s.close()


@pytest.fixture
def bard(s, connect):
    return connect(s.account(), server=s)


def services(c, attrs="", ns=NS):
    a = c.iq("get", "<services xmlns='%s'%s/>" % (ns, attrs), to=c.account.domain)
    assert a.get("type") == "result", to_str(a)
    return child(a, "services", ns)


def check(service, secret="north", valid=12 * 3600):
    """draft-uberti-behave-turn-rest-00 2.2"""
    until, user = service.get("username").split(":")
    assert user and abs(int(until) - time.time() - valid) < 60
    digest = hmac.new(secret.encode(), service.get("username").encode(), hashlib.sha1).digest()
    assert service.get("password") == base64.b64encode(digest).decode()
    expires = datetime.datetime.fromisoformat(service.get("expires").replace("Z", "+00:00"))
    assert int(expires.timestamp()) == int(until)


def test_examples_1_and_2_all_services(bard):
    all_ = services(bard)
    is_as(all_, """
  <services xmlns='urn:xmpp:extdisco:2'>
    <service host='stun.shakespeare.lit' port='9998' transport='udp' type='stun'/>
    <service host='relay.shakespeare.lit' password='*' port='9999' transport='udp' type='turn' username='*'/>
    <service host='ftp.shakespeare.lit' name='Shakespearean File Server' password='guest' port='20'
             transport='tcp' type='ftp' username='guest'/>
  </services>""")
    check(all_[1])
    assert NS in bard.disco()


def test_examples_3_and_4_selected_services(bard):
    turn = services(bard, " type='turn'")
    assert turn.get("type") == "turn" and [e.get("host") for e in turn] == ["relay.shakespeare.lit"]
    assert len(services(bard, " type='sip'")) == 0


def test_examples_6_and_7_credentials(bard):
    def ask(inner):
        return bard.iq("get", "<credentials xmlns='%s'>%s</credentials>" % (NS, inner), to="meerkat.test")
    a = ask("<service host='relay.shakespeare.lit' type='turn'/>")
    service, = child(a, "credentials", NS)
    check(service)
    a = ask("<service host='relay.shakespeare.lit' type='turn' port='9999'/>")
    assert len(child(a, "credentials", NS)) == 1
    for inner, condition in (
            ("<service host='turn.example' type='turn'/>", "item-not-found"),
            ("<service host='relay.shakespeare.lit' type='turn' port='1'/>", "item-not-found"),
            ("<service host='stun.shakespeare.lit' type='stun'/>", "item-not-found"),
            ("<service type='turn'/>", "bad-request"), ("", "bad-request")):
        assert name(child(ask(inner), "error")[0]) == condition


def test_one_user_has_one_name(s, bard, connect):
    """So that the TURN server can limit what one user does."""
    names = [services(c)[1].get("username").split(":")[1] for c in
             (bard, connect(bard.account, server=s), connect(s.account(), server=s))]
    assert names[0] == names[1] != names[2] and bard.account.user not in names[0]


def test_older_clients(bard):
    assert len(services(bard, ns="urn:xmpp:extdisco:1")) == 3


def test_example_5_push(make_server, connect):
    """3.2: who has asked for a type is told what has changed about it."""
    s = with_services(SERVICES, valid="1h")
    s.start()
    c, everything, nobody = [connect(s.account(), server=s) for _ in range(3)]
    services(c, " type='turn'")
    services(everything)
    changed = {"stun": SERVICES["stun"], "files": dict(SERVICES["files"], name="Files"),
               "new": {"type": "turn", "host": "192.0.2.2", "port": 7778, "transport": "udp", "secret": "x"}}
    s.config["host_types"]["people"]["plugins"]["extdisco"]["services"] = changed
    s.write_config()
    s.ctl("reload")
    push = c.expect("iq", type="set", from_="meerkat.test")
    is_as(push, """
<iq from='meerkat.test' type='set' id='*'>
  <services xmlns='urn:xmpp:extdisco:2' type='turn'>
    <service action='add' host='192.0.2.2' port='7778' transport='udp' type='turn' username='*' password='*'/>
    <service action='delete' host='relay.shakespeare.lit' port='9999' type='turn'/>
  </services>
</iq>""")
    c.send("<iq type='result' id='%s' to='meerkat.test'/>" % push.get("id"))
    push = everything.expect("iq", type="set")
    assert sorted((e.get("action"), e.get("type")) for e in push[0]) == [
        ("add", "turn"), ("delete", "turn"), ("modify", "ftp")]
    c.expect_nothing()
    nobody.expect_nothing()
    check(services(c, " type='turn'")[0], "x", 3600)
    s.close()


def test_the_command_gives_the_same_credentials(s, bard):
    listed = s.ctl_json("extdisco", "list", bard.account.jid)
    assert [(r["type"], r["port"], r["valid_s"]) for r in listed] == [
        ("stun", 9998, 0), ("turn", 9999, 12 * 3600), ("ftp", 20, 0)]
    turn, = s.ctl_json("extdisco", "list", bard.account.jid, "turn")
    assert turn["username"].split(":")[1] == services(bard)[1].get("username").split(":")[1]
    digest = hmac.new(b"north", turn["username"].encode(), hashlib.sha1).digest()
    assert turn["password"] == base64.b64encode(digest).decode()
    assert s.ctl("extdisco", "list", "elsewhere.test", check=False).returncode == 1


def test_only_users_of_this_server_get_an_answer(make_server):
    s = make_server({"host_types": {"people": {"plugins": {
        "extdisco": {"services": SERVICES},
        "component": {"components": {"irc.meerkat.test": {"secret": "x"}}}}}}}, start=False)
    listen(s)
    c = Component(s.start(), s.component_port, "irc.meerkat.test").login("x")
    for request in ("<services xmlns='%s'/>", "<credentials xmlns='%s'>"
                    "<service host='relay.shakespeare.lit' type='turn'/></credentials>"):
        c.send("<iq type='get' id='q' from='irc.meerkat.test' to='meerkat.test'>%s</iq>" % (request % NS))
        answer = c.until(lambda e: e.get("id") == "q")
        assert name(child(answer, "error")[0]) == "forbidden" and "password" not in to_str(answer)
    c.kill()


def test_a_client_is_told_of_changes_once_also_after_an_upgrade(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"extdisco": {"services": dict(SERVICES)}}}}})
    c = connect(s.account(), server=s)
    services(c, " type='stun'")
    services(c, " type='stun'")
    s.ctl("upgrade")
    configured = s.config["host_types"]["people"]["plugins"]["extdisco"]["services"]
    del configured["stun"], configured["files"]
    s.write_config()
    s.ctl("reload")
    push = c.expect("iq", type="set", from_="meerkat.test")
    assert [(e.get("action"), e.get("host")) for e in push[0]] == [("delete", "stun.shakespeare.lit")]
    c.expect_nothing()


@pytest.mark.parametrize("credentials", [
    {"username": "a"}, {"password": "b"}, {"username": "a", "password": "b", "secret": "c"}])
def test_credentials_that_can_not_work_are_refused(make_server, credentials):
    s = make_server({"host_types": {"people": {"plugins": {"extdisco": {"services": {
        "relay": dict(SERVICES["stun"], **credentials)}}}}}}, start=False)
    s.write_config()
    p = subprocess.run([s.build + "/meerkatd", "--check", "-c", s.path("meerkat.yml")], capture_output=True,
                       text=True, timeout=60)
    assert p.returncode != 0 and "relay: either a secret, or username and password" in p.stderr


@pytest.mark.heavy
@pytest.mark.skipif(not shutil.which("turnserver"), reason="no coturn")
def test_coturn_takes_the_credentials(connect, tmp_path):
    """A real TURN server relays for who has them, and for nobody else."""
    port, lock = mk.server.Ports.take()
    turn = subprocess.Popen(
        ["turnserver", "-n", "--listening-ip=127.0.0.1", "--relay-ip=127.0.0.1",
         "--listening-port=%d" % port, "--use-auth-secret", "--static-auth-secret=north",
         "--realm=meerkat.test", "--no-tls", "--no-dtls", "--no-cli", "--allow-loopback-peers",
         "--log-file=stdout", "--simple-log", "--userdb=%s" % (tmp_path / "db"),
         "--pidfile=%s" % (tmp_path / "pid")],
        stdout=open(tmp_path / "log", "w"), stderr=subprocess.STDOUT)
    s = with_services({"turn": {"type": "turn", "host": "127.0.0.1", "port": port,
                                "secret": "north"}}).start()
    try:
        service, = services(connect(s.account(), server=s))

        def relays(password):
            p = subprocess.run(
                ["turnutils_uclient", "-y", "-n", "2", "-m", "1", "-L", "127.0.0.1", "-p", str(port),
                 "-u", service.get("username"), "-w", password, "127.0.0.1"],
                capture_output=True, text=True, timeout=60)
            return p.returncode == 0 and re.search(r"tot_recv_msgs=[1-9]", p.stdout)
        assert relays(service.get("password")), (tmp_path / "log").read_text()
        assert not relays("wrong")
    finally:
        turn.terminate()
        turn.wait(20)
        lock.close()
        s.close()

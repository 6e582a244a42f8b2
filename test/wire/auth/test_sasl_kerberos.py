"""The plugin `sasl`: GSSAPI (RFC 4752) with a real KDC, and PLAIN with a real saslauthd."""

import base64
import os
import shutil
import socketserver
import subprocess
import threading
import time

import pytest

from mk import Account, AuthFailed, kdc, name, text

DOMAIN, HOST = "meerkat.test", "chat.meerkat.test"
ALICE = Account("alice", DOMAIN, "alice-secret")


@pytest.fixture(scope="module")
def realm(tmp_path_factory):
    if not kdc.available():
        pytest.skip("no KDC, or no GSSAPI for libsasl2")
    r = kdc.Realm(str(tmp_path_factory.mktemp("kdc")), {"alice": "alice-secret", "bob": "bob-secret"}, HOST)
    yield r
    r.close()


@pytest.fixture
def serve(make_server):
    def make(env=None, auth=("sasl",), **settings):
        return make_server({"host_types": {"people": {"auth": list(auth), "plugins": {
            "sasl": settings}}}}, env=env)
    return make


@pytest.fixture
def kerberos(connect, realm):
    """kerberos(server, user, authzid=): a bound client with that user's ticket, or AuthFailed."""
    def login(server, user, authzid="", host=HOST):
        c = connect(server=server, domain=DOMAIN)
        c.start()
        assert "GSSAPI" in c.mechanisms
        x = kdc.Exchange(realm.ticket(user, user + "-secret"), host, authzid)
        try:
            c.auth("GSSAPI", x.hear())
            while True:
                el = c.recv()
                if name(el) != "challenge":
                    break
                x.say(base64.b64decode(text(el) or ""))
                answer = x.hear()
                c.send("<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>%s</response>" % (
                    base64.b64encode(answer).decode() or "="))
        finally:
            x.close()
        c.reader.events.insert(0, ("element", el))
        c.sasl_result()
        c.bind()
        return c
    return login


def refused(login, *args, **kw):
    with pytest.raises(AuthFailed) as e:
        login(*args, **kw)
    return e.value.condition


def test_a_ticket(serve, kerberos, realm):
    server = serve(realm.env, host=HOST, keytab=realm.keytab)
    for user in "alice", "bob":
        assert kerberos(server, user).bare == "%s@%s" % (user, DOMAIN)
    assert kerberos(server, "alice", ALICE.jid).bare == ALICE.jid
    assert refused(kerberos, server, "alice", "bob@" + DOMAIN) == "invalid-authzid"


def test_an_account_of_another_source(serve, kerberos, realm):
    server = serve(realm.env, auth=("internal",), host=HOST, keytab=realm.keytab, users="existing")
    assert refused(kerberos, server, "alice") == "not-authorized"
    server.account("alice")
    assert kerberos(server, "alice").bare == ALICE.jid


def test_what_is_no_ticket(serve, connect, realm):
    server = serve(realm.env, host=HOST, keytab=realm.keytab)
    for data in b"\0", b"x" * 2000, base64.b64decode("YIIBAA=="):
        c = connect(server=server, domain=DOMAIN)
        c.start()
        c.auth("GSSAPI", data)
        with pytest.raises(AuthFailed) as e:
            c.sasl_result()
        assert e.value.condition == "not-authorized"
    # One who gives up in the middle leaves nothing behind.
    c = connect(server=server, domain=DOMAIN)
    c.start()
    c.auth("GSSAPI")
    assert name(c.recv()) == "challenge"
    c.kill()


class Imap(socketserver.StreamRequestHandler):
    """As much of IMAP as saslauthd's "rimap" asks for."""

    def handle(self):
        self.wfile.write(b"* OK ready\r\n")
        for line in self.rfile:
            words = line.decode().replace('"', "").split()
            if words[1].upper() == "LOGIN":
                right = words[2:] == [ALICE.user, ALICE.password]
                self.wfile.write(("%s %s LOGIN\r\n" % (words[0], "OK" if right else "NO")).encode())
            else:
                self.wfile.write(("%s OK\r\n" % words[0]).encode())
                return


@pytest.fixture
def saslauthd(tmp_path):
    program = shutil.which("saslauthd", path="/usr/sbin:/usr/bin")
    if not program:
        pytest.skip("no saslauthd")
    imap = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Imap)
    threading.Thread(target=imap.serve_forever, args=(0.05,), daemon=True).start()
    os.chmod(str(tmp_path), 0o711)
    p = subprocess.Popen([program, "-d", "-a", "rimap", "-O", "127.0.0.1/%d" % imap.server_address[1], "-m",
                          str(tmp_path), "-n", "1"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                         start_new_session=True)       # it ends its whole group
    deadline = time.monotonic() + 20
    while not os.path.exists(str(tmp_path / "mux")):
        assert p.poll() is None and time.monotonic() < deadline
        time.sleep(0.02)
    yield str(tmp_path / "mux")
    p.terminate()
    p.wait(20)
    imap.shutdown()
    imap.server_close()


def test_saslauthd(serve, connect, saslauthd):
    server = serve(mechanisms=[], saslauthd=saslauthd, remember=0)

    def attempt(account):
        c = connect(server=server, domain=DOMAIN)
        c.account = account
        c.start()
        assert "GSSAPI" not in c.mechanisms
        try:
            c.plain()
        except AuthFailed as e:
            return e.condition
        return None
    for _ in range(2):
        assert attempt(ALICE) is None
        assert attempt(Account("alice", DOMAIN, "wrong")) == "not-authorized"
        assert attempt(Account("nobody", DOMAIN, "alice-secret")) == "not-authorized"


def test_saslauthd_is_away(serve, connect, tmp_path):
    server = serve(mechanisms=[], saslauthd=str(tmp_path / "mux"))
    with pytest.raises(AuthFailed) as e:
        connect(ALICE, server=server, mechanism="PLAIN")
    assert e.value.condition == "temporary-auth-failure"
    server.wait_log("saslauthd can't be asked.*can't be reached")

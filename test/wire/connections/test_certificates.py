"""XEP-0178 2 and XEP-0257: clients log in by certificates."""

import base64
import contextlib
import datetime
import os
import pathlib
import socket
import ssl

import pytest

from mk import AuthFailed, Server, StreamClosed, StreamError, bosh, certs, child, children, fast, name, text
from mk.http import Http
from support.certificates import NS, append, named, x509

from cryptography.hazmat.primitives import hashes, serialization  # noqa: E402
from cryptography.x509.oid import ExtendedKeyUsageOID  # noqa: E402

from mk import oddcerts  # noqa: E402
from mk.ws import WsClient  # noqa: E402

DOMAIN = "meerkat.test"
CLIENT = ExtendedKeyUsageOID.CLIENT_AUTH


def address(jid):
    """id-on-xmppAddr: a UTF8String in an otherName."""
    raw = jid.encode()
    return x509.OtherName(x509.ObjectIdentifier("1.3.6.1.5.5.7.8.5"), b"\x0c" + bytes([len(raw)]) + raw)


class Authority:
    def __init__(self, folder):
        self.folder, self.n = str(folder), 0
        certs.make(self.path("ca"), "authority.test")
        self.ca_file, self.crl_file = self.path("ca", "fullchain.pem"), self.path("crl.pem")
        self.revoke()

    def path(self, *parts):
        return os.path.join(self.folder, *parts)

    def sign(self, *jids, **kw):
        """The folder of a new certificate for these addresses."""
        self.n += 1
        return oddcerts.make(self.path("client%d" % self.n), self.path("ca"), *map(address, jids),
                             **{"usage": CLIENT, **kw})

    def revoke(self, *folders):
        with open(self.ca_file, "rb") as f:
            ca = x509.load_pem_x509_certificate(f.read())
        with open(self.path("ca", "privkey.pem"), "rb") as f:
            key = serialization.load_pem_private_key(f.read(), None)
        now = datetime.datetime.now(datetime.timezone.utc)
        b = x509.CertificateRevocationListBuilder().issuer_name(ca.subject).last_update(now)
        b = b.next_update(now + datetime.timedelta(days=7))
        for folder in folders:
            with open(os.path.join(folder, "fullchain.pem"), "rb") as f:
                serial = x509.load_pem_x509_certificate(f.read()).serial_number
            revoked = x509.RevokedCertificateBuilder().serial_number(serial).revocation_date(now)
            b = b.add_revoked_certificate(revoked.build())
        with open(self.crl_file + ".new", "wb") as f:
            f.write(b.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM))
        os.rename(self.crl_file + ".new", self.crl_file)


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path)


@pytest.fixture
def serve(make_server):
    def make(auth=("internal",), auth_token=None, **settings):
        s = make_server({"host_types": {"people": {"auth": list(auth), "plugins": {
            "certificates": settings}}}}, start=False)
        for host_type in s.config["host_types"].values() if auth_token else ():
            host_type["plugins"]["auth-token"] = dict(auth_token)
        for listener in s.config["listeners"][:2]:
            listener["client_certificates"] = True
        return s.start()
    return make


@pytest.fixture
def external(connect):
    """external(server, folder, authzid=): a bound client, or AuthFailed."""
    def login(server, folder, authzid="", presence=None, tls="starttls"):
        c = connect(server=server, domain=DOMAIN)
        c.certificate = folder
        c.start(tls)
        assert "EXTERNAL" in c.mechanisms
        c.auth("EXTERNAL", authzid.encode() if authzid else "=")
        c.sasl_result()
        c.bind()
        return c
    return login


def refused(login, *args, **kw):
    with pytest.raises(AuthFailed) as e:
        login(*args, **kw)
    return e.value.condition


def test_one_address(serve, external, authority):
    """XEP-0178 2: the client need not say who it is."""
    server = serve(ca_file=authority.ca_file)
    alice = server.account()
    for tls in "starttls", "direct":
        assert external(server, authority.sign(alice.jid), tls=tls).bare == alice.jid
    assert external(server, authority.sign(alice.jid), alice.jid).bare == alice.jid


def test_over_bosh(make_server, authority):
    """Scripts of other sites can't use the certificate of a browser."""
    s = make_server({"host_types": {"people": {"plugins": {
        "certificates": {"ca_file": authority.ca_file},
        "bosh": {"origins": ["*", "https://ours.test"]}}}}}, start=False)
    port = s.add_http(tls="direct", client_certificates=True)
    folder = authority.sign(s.start().account().jid)
    tls = ssl.create_default_context(cafile=s.cafile)
    tls.load_cert_chain(folder + "/fullchain.pem", folder + "/privkey.pem")

    def post(headers, content="", **attrs):
        with Http(port) as h:
            h.sock = tls.wrap_socket(h.sock, server_hostname=DOMAIN)
            h.send(bosh.request(bosh.wrapper(content, **attrs), **headers))
            return bosh.read(h.answer())

    def logs_in(**headers):
        sid = post(headers, rid=1, to=DOMAIN, ver="1.11", wait=5, hold=1, xmpp__version="1.0").get("sid")
        auth = "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>"
        return post(headers, auth, rid=2, sid=sid)[0].tag.endswith("success")
    assert logs_in() and logs_in(Origin="https://ours.test")
    assert not logs_in(Origin="https://theirs.test")


def test_other_sites_get_no_certificate_login_over_websocket(make_server, authority):
    s = make_server({"host_types": {"people": {"plugins": {
        "certificates": {"ca_file": authority.ca_file},
        "websocket": {"origins": ["*", "https://ours.test"]}}}}}, start=False)
    port = s.add_http(tls="direct", client_certificates=True)
    folder = authority.sign(s.start().account().jid)
    tls = ssl.create_default_context(cafile=s.cafile)
    tls.load_cert_chain(folder + "/fullchain.pem", folder + "/privkey.pem")

    class Browser(WsClient):
        def raw(self, port=None):
            super().raw(port)
            self.sock = tls.wrap_socket(self.sock, server_hostname=DOMAIN)

    def logs_in(origin):
        with Browser(s) as c:
            c.origin = origin
            c.connect(port).open()
            c.send("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>")
            return c.recv().tag.endswith("success")
    assert logs_in(None) and logs_in("https://ours.test") and logs_in("https://" + DOMAIN)
    assert not logs_in("https://theirs.test")


@pytest.mark.workaround("certificates.authzid")
def test_several_addresses(serve, external, authority):
    server = serve(ca_file=authority.ca_file)
    alice, bob = server.account(), server.account()
    both = authority.sign(alice.jid, bob.jid, "alice@elsewhere.test")
    for who in alice, bob:
        assert external(server, both, who.jid).bare == who.jid
    assert refused(external, server, both) == "invalid-authzid"
    assert refused(external, server, both, server.account().jid) == "not-authorized"
    # Those of other domains don't count.
    assert external(server, authority.sign("alice@elsewhere.test", bob.jid)).bare == bob.jid
    server.config["host_types"]["people"]["compatibility"] = "mongooseim"
    server.write_config()
    server.ctl("reload")
    assert external(server, both, bob.jid).bare == bob.jid
    assert refused(external, server, authority.sign("alice@elsewhere.test", bob.jid)) == "invalid-authzid"
    assert refused(external, server, authority.sign(bob.jid), bob.jid) == "invalid-authzid"


def test_who_has_shown_none_is_offered_other_mechanisms(serve, connect):
    server = serve()
    c = connect(server=server, domain=DOMAIN)
    c.start()
    assert "EXTERNAL" not in c.mechanisms
    c.auth("EXTERNAL", "=")
    with pytest.raises(AuthFailed) as e:
        c.sasl_result()
    assert e.value.condition == "invalid-mechanism"
    assert connect(server.account(), server=server)


def test_what_is_not_trusted(serve, external, authority, tmp_path):
    server = serve(ca_file=authority.ca_file, crl_file=authority.crl_file)
    alice = server.account()
    os.mkdir(str(tmp_path / "other"))
    stranger = Authority(tmp_path / "other")
    for folder in (stranger.sign(alice.jid), authority.sign(alice.jid, first=-9, last=-1),
                   authority.sign(alice.jid, first=1),
                   authority.sign(alice.jid, usage=ExtendedKeyUsageOID.SERVER_AUTH),
                   authority.sign("nobody@" + DOMAIN)):
        assert refused(external, server, folder) == "not-authorized"
    assert refused(external, server, authority.sign(common_name=alice.user)) == "not-authorized"
    assert refused(external, server, authority.sign(common_name=alice.user), alice.jid) == "not-authorized"


def test_revoked_by_the_authority(serve, external, authority):
    server = serve(ca_file=authority.ca_file, crl_file=authority.crl_file)
    alice = server.account()
    stolen, other = authority.sign(alice.jid), authority.sign(alice.jid)
    assert external(server, stolen)
    authority.revoke(stolen)
    assert refused(external, server, stolen) == "not-authorized"
    server.wait_log("a certificate is refused.*revoked")
    assert external(server, other)
    os.unlink(authority.crl_file)
    assert refused(external, server, other) == "not-authorized"
    server.wait_log("no certificate is trusted until")


def test_common_names(serve, external, authority):
    server = serve(ca_file=authority.ca_file, common_name=True)
    alice, bob = server.account(), server.account()
    assert external(server, authority.sign(common_name=alice.user)).bare == alice.jid
    assert external(server, authority.sign(common_name=alice.user), alice.jid).bare == alice.jid
    assert refused(external, server, authority.sign(common_name=alice.user), bob.jid) == "not-authorized"
    # Whoever has addresses is called by these.
    assert external(server, authority.sign(bob.jid, common_name=alice.user)).bare == bob.jid
    server.config["host_types"]["people"]["plugins"]["certificates"].update(name_prefix="x", name_suffix="y")
    server.write_config()
    server.ctl("reload")
    device, folder = server.account("x%sy" % alice.user), authority.sign(common_name=alice.user)
    for authzid in "", alice.jid, device.jid:
        assert external(server, folder, authzid).bare == device.jid


def test_everybody_with_a_certificate(serve, external, authority):
    server = serve(auth=("certificates",), users="everybody", ca_file=authority.ca_file)
    assert external(server, authority.sign("somebody@" + DOMAIN)).bare == "somebody@" + DOMAIN


def listed(client):
    items = child(client.iq("get", "<items xmlns='%s'/>" % NS), "items")
    return [text(i, "name") for i in children(items)]


def test_users_add_their_own(serve, connect, external, tmp_path):
    """XEP-0257 2.1 to 2.4; signed by nobody but themselves."""
    server = serve()
    alice, bob = server.account(), server.account()
    phone, laptop = certs.make(str(tmp_path / "a"), "phone"), certs.make(str(tmp_path / "b"), "laptop")
    assert refused(external, server, phone, alice.jid) == "not-authorized"
    a = connect(alice, server=server)
    assert append(a, "Mobile Client", phone).get("type") == "result"
    assert append(a, "Laptop", laptop).get("type") == "result"
    third = certs.make(str(tmp_path / "c"), "x")
    assert child(child(append(a, "Laptop", third), "error"), "conflict") is not None
    assert listed(a) == ["Laptop", "Mobile Client"]
    on_phone = external(server, phone, alice.jid)
    assert refused(external, server, phone, bob.jid) == "not-authorized"
    on_laptop = external(server, laptop, alice.jid)
    # 2.3: no more logins, but who is here stays.
    assert named(a, "disable", "Laptop").get("type") == "result"
    assert refused(external, server, laptop, alice.jid) == "not-authorized"
    on_laptop.expect_nothing()
    # 2.4: it is over.
    assert named(a, "revoke", "Mobile Client").get("type") == "result"
    with pytest.raises(StreamError, match="not-authorized"):
        on_phone.recv()
    assert refused(external, server, phone, alice.jid) == "not-authorized"
    assert listed(a) == []
    assert child(child(named(a, "revoke", "Mobile Client"), "error"), "item-not-found") is not None
    assert append(a, "Again", phone).get("type") == "error"
    a.expect_nothing()


def test_a_revoked_one_does_not_count_whoever_has_signed_it(serve, connect, external, authority):
    server = serve(ca_file=authority.ca_file)
    alice = server.account()
    folder = authority.sign(alice.jid)
    a = external(server, folder)
    append(a, "stolen", folder)
    b = connect(alice, server=server)
    named(b, "revoke", "stolen")
    assert refused(external, server, folder) == "not-authorized"


def test_a_certificate_does_not_change_the_password(serve, connect, external, tmp_path):
    """XEP-0257, Security Considerations"""
    server = serve()
    alice, bot = server.account(), certs.make(str(tmp_path / "a"), "bot")
    own = connect(alice, server=server)
    append(own, "Simple Bot", bot)
    change = ("<query xmlns='jabber:iq:register'><username>%s</username><password>another long secret"
              "</password></query>" % alice.user)
    for to in None, server.domain:
        answer = external(server, bot, alice.jid).iq("set", change, to=to)
        assert child(child(answer, "error"), "not-authorized") is not None
    assert own.iq("set", change).get("type") == "result"


def test_a_certificate_gets_no_token(serve, connect, tmp_path):
    """The token would have none of the certificate's limits, and outlive its revocation."""
    server = serve()
    alice, bot = server.account(), certs.make(str(tmp_path / "a"), "bot")
    append(connect(alice, server=server), "Simple Bot", bot)
    device, c = fast.Device(connect, alice, server=server), connect(server=server, domain=alice.domain)
    c.certificate = bot
    c.start().send("<authenticate xmlns='urn:xmpp:sasl:2' mechanism='EXTERNAL'><initial-response>%s"
                   "</initial-response>%s%s</authenticate>"
                   % (base64.b64encode(alice.jid.encode()).decode(), device.agent, device.request()))
    assert child(c.expect("success"), "token") is None


def ask_for_auth_tokens(c, to=None):
    """Returns "result", or the condition of the error."""
    answer = c.iq("get", "<query xmlns='erlang-solutions.com:xmpp:token-auth:0'/>", to=to)
    return "result" if answer.get("type") == "result" else name(child(answer, "error")[0])


@pytest.mark.parametrize("additions", [True, False])
def test_auth_tokens_are_refused_to_a_certificate(serve, connect, external, authority, additions):
    server = serve(ca_file=authority.ca_file, additions=additions)
    alice = server.account()
    bot, own = external(server, authority.sign(alice.jid)), connect(alice, server=server)
    assert ask_for_auth_tokens(bot) == ask_for_auth_tokens(bot, alice.jid) == "forbidden"
    assert ask_for_auth_tokens(own) == "result"


def test_a_certificate_gets_auth_tokens_until_they_are_refused(serve, connect, external, tmp_path):
    server = serve(auth_token={"for_certificates": "yes"})
    alice, folder = server.account(), certs.make(str(tmp_path / "a"), "bot")
    append(connect(alice, server=server), "Simple Bot", folder)
    bot = external(server, folder, alice.jid)
    assert ask_for_auth_tokens(bot) == "result"

    server.config["host_types"]["people"]["plugins"]["auth-token"] = {"for_certificates": "no"}
    server.write_config()
    server.ctl("reload")
    assert ask_for_auth_tokens(bot) == "forbidden"
    server.ctl("plugin", "stop", "auth-token")
    server.ctl("plugin", "start", "auth-token")
    assert ask_for_auth_tokens(bot) == "forbidden"
    server.ctl("plugin", "reload", "certificates")
    assert ask_for_auth_tokens(bot) == "forbidden"


def resume(sm, server, old, folder=None, inline=False):
    """With the certificate in folder, or else with the password."""
    c = sm(old.account, server)
    c.certificate = folder
    c.start()
    if inline:
        c.send("<authenticate xmlns='urn:xmpp:sasl:2' mechanism='EXTERNAL'><initial-response>%s"
               "</initial-response><resume xmlns='urn:xmpp:sm:3' h='%d' previd='%s'/></authenticate>"
               % (base64.b64encode(old.bare.encode()).decode(), old.handled, old.id))
        assert child(c.expect("success"), "resumed") is not None
        c.take_over(old)
        return c
    if folder:
        c.auth("EXTERNAL", old.bare.encode())
        c.sasl_result()
    else:
        c.scram()
    assert name(c.resume_of(old)) == "resumed"
    return c


@pytest.mark.parametrize("inline", [False, True])
def test_a_resumed_session_has_the_limits_of_its_new_login(serve, sm, tmp_path, inline):
    server = serve(auth_token={"for_certificates": "no"})
    alice, folder = server.account(), certs.make(str(tmp_path / "a"), "bot")
    first = sm(alice, server).login()
    append(first, "Simple Bot", folder, "<no-cert-management/>")
    first.enable()

    def rights(c):
        password = c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username><password>%s"
                        "</password></query>" % (alice.user, "x"))
        return (ask_for_auth_tokens(c), name(child(password, "error")[0]),
                name(child(named(c, "disable", "no such one"), "error")[0]))
    by_password = rights(first)
    assert by_password[0] == "result"
    bot = resume(sm, server, first, folder, inline)
    assert rights(bot) == ("forbidden", "not-authorized", "forbidden")
    again = resume(sm, server, bot)
    assert rights(again) == by_password
    bot = resume(sm, server, again, folder, inline)
    named(sm(alice, server).login(), "revoke", "Simple Bot")
    bot.expect_stream_error("not-authorized")


def test_auth_tokens_stay_refused_while_the_plugin_for_certificates_is_off(serve, external, authority):
    server = serve(auth_token={"for_certificates": "no"}, ca_file=authority.ca_file)
    bot = external(server, authority.sign(server.account().jid))
    server.ctl("plugin", "stop", "auth-token")
    server.ctl("plugin", "stop", "certificates")
    server.ctl("plugin", "start", "auth-token")
    assert ask_for_auth_tokens(bot) == "forbidden"
    server.ctl("upgrade")
    assert ask_for_auth_tokens(bot) == "forbidden"


@pytest.mark.parametrize("lacks", ["plugin", "listener"])
def test_auth_tokens_where_no_certificate_can_log_in(make_server, connect, lacks):
    server = make_server({"host_types": {"people": {"plugins": {"auth-token": {"for_certificates": "no"}}}}},
                         start=False)
    if lacks == "plugin":
        server.config["listeners"][0]["client_certificates"] = True
        for host_type in server.config["host_types"].values():
            host_type["plugins"].pop("certificates", None)
    server.start()
    assert ask_for_auth_tokens(connect(server.account(), server=server)) == "result"


def test_no_cert_management(serve, connect, external, tmp_path):
    """XEP-0257 2.1: a bot that logs in and can't add others."""
    server = serve()
    alice, bot = server.account(), certs.make(str(tmp_path / "a"), "bot")
    append(connect(alice, server=server), "Simple Bot", bot, "<no-cert-management/>")
    b = external(server, bot, alice.jid)
    assert listed(b) == ["Simple Bot"]
    for answer in (append(b, "more", certs.make(str(tmp_path / "b"), "x")), named(b, "disable", "Simple Bot"),
                   named(b, "revoke", "Simple Bot")):
        assert child(child(answer, "error"), "forbidden") is not None
    assert listed(b) == ["Simple Bot"]


def test_what_is_no_certificate(serve, connect):
    server = serve()
    a = connect(server.account(), server=server)
    for payload in ("", "<name>x</name>", "<name>x</name><x509cert>AAAA</x509cert>",
                    "<name>x</name><x509cert>?</x509cert>"):
        answer = a.iq("set", "<append xmlns='%s'>%s</append>" % (NS, payload))
        assert child(child(answer, "error"), "bad-request") is not None


def health(port, folder, version=ssl.TLSVersion.TLSv1_3):
    """The status of a request with the certificate in folder, or the server's alert."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
    if folder:
        context.load_cert_chain(os.path.join(folder, "fullchain.pem"), os.path.join(folder, "privkey.pem"))
    try:
        with context.wrap_socket(socket.create_connection(("127.0.0.1", port), 30),
                                 server_hostname=DOMAIN) as c:
            with contextlib.suppress(OSError):
                c.sendall(b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n")
            return int(c.recv(100).split()[1])
    except ssl.SSLError as e:
        return e.reason.split("ALERT_")[1]


def test_a_listener_with_client_ca(authority, tmp_path):
    good, own = authority.sign("a@b"), certs.make(authority.path("own"), "own.test")
    foreign = Authority(tmp_path / "foreign").sign("a@b")
    file = tmp_path / "clients.pem"
    file.write_text(pathlib.Path(authority.ca_file).read_text())
    with contextlib.closing(Server({})) as s:
        strict = s.add_http(tls="direct", client_ca=str(file))
        lax = s.add_http(tls="direct", client_ca=str(file), unsafe_self_signed_clients=True)
        s.config["listeners"][0]["client_ca"] = str(file)
        s.start()
        with s.client(s.account()) as c, pytest.raises((ssl.SSLError, ConnectionError, StreamClosed)):
            c.login()
        with s.client(s.account()) as c:
            c.certificate = good
            c.login()
        for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
            assert health(strict, good, version) == health(lax, own, version) == 200
            assert health(strict, own, version) == "BAD_CERTIFICATE"
            assert 200 not in (health(lax, foreign, version), health(lax, None, version))
        assert health(strict, authority.sign("a@b", first=-5, last=-2)) == "CERTIFICATE_EXPIRED"
        assert health(strict, authority.sign("a@b", usage=ExtendedKeyUsageOID.SERVER_AUTH)) != 200
        authority.revoke(good)
        file.write_text(file.read_text() + pathlib.Path(authority.crl_file).read_text())
        s.ctl("reload")
        assert health(strict, good) == "CERTIFICATE_REVOKED"
        file.write_text("nothing")
        assert "client_ca" in s.ctl("reload", check=False).stderr
        assert health(strict, authority.sign("a@b")) == 200

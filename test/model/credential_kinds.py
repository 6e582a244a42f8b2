"""How each kind of credential is issued, tried and revoked. Trying one opens no session."""

import contextlib
import hashlib
import hmac
import pathlib
import ssl
import urllib.parse
import uuid

from mk import NS, Account, AuthFailed, Client, certs, child, element, name, text
from mk.api import Api, basic
from mk.fast import FAST
from mk.scram import b64

from .cast import ACCOUNTS, ADDRESS, LOCAL
from .deployment import ctl
from .failure import Failure

SASLCERT = "urn:xmpp:saslcert:1"


def scram_credentials(password):
    """As XEP-0227 has them."""
    salt, iterations = b"sixteen bytes ..", 4096
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, iterations)
    client_key, server_key = (hmac.digest(salted, word, "sha256") for word in (b"Client Key", b"Server Key"))
    fields = {"iter-count": str(iterations), "salt": b64(salt), "server-key": b64(server_key),
              "stored-key": b64(hashlib.sha256(client_key).digest())}
    inner = "".join(element(key, None, value) for key, value in fields.items())
    return element("scram-credentials", "urn:xmpp:pie:0#scram", inner, mechanism="SCRAM-SHA-256")


class Kind:
    """One credential. Subclasses have issue(device) and works(), and most have revoke(device)."""

    plugin = None

    def __init__(self, story, account, label):
        self.model, self.name, self.label, self.jid = story.model, account, label, ADDRESS[account]
        self.user = LOCAL[account]
        self.domain, self.server = ACCOUNTS[account], story.deployment.home_server(account)

    @property
    def password(self):
        return self.model.accounts[self.name].password

    @contextlib.contextmanager
    def stream(self, tls=False, certificate=None):
        with Client(self.server, Account(self.user, self.domain, self.password)) as client:
            client.certificate = certificate
            if tls:
                client.start()
            else:
                client.connect(self.server.port_plain).open()
            yield client

    def sasl(self, mechanism, data, **how):
        with self.stream(**how) as client:
            client.auth(mechanism, data)
            return name(client.recv()) == "success"

    def http(self, who, method, path, body=None, **headers):
        with Api(self.server.http_port, who) as api:
            return api(method, path, body, **headers)

    def opens_api(self, who):
        status, answer = self.http(who, "GET", "/api/v1/accounts/%s/offline" % self.jid)
        if status not in (200, 401, 403):
            raise Failure("request refused", "%s of %s: %s" % (self.label, self.name, answer))
        return status == 200


class Password(Kind):
    def works(self):
        with self.stream() as client, contextlib.suppress(AuthFailed):
            return client.plain(password=self.label, restart=False) is not None
        return self.opens_api(basic(self.jid, self.label))


class Resumption(Kind):
    """Of a session that an operator has ended. It is tried with the current password."""

    def issue(self, device):
        self.request = element("resume", NS.SM, h=str(device.received), previd=device.sm_id)

    def works(self):
        with self.stream() as client, contextlib.suppress(AuthFailed):
            client.plain()
            client.send(self.request)
            return name(client.recv()) == "resumed"
        return False


class FastToken(Kind):
    plugin, mechanism = "fast", "HT-SHA-256-NONE"

    def issue(self, device):
        self.agent = element("user-agent", id=str(uuid.uuid4()))
        with self.stream(tls=True) as client:
            request = element("request-token", FAST, mechanism=self.mechanism)
            self.token = child(client.sasl2("PLAIN", request, self.agent), "token", FAST).get("token")

    def works(self):
        proof = self.user.encode() + b"\0" + hmac.digest(self.token.encode(), b"Initiator", "sha256")
        inner = element("initial-response", None, b64(proof)) + self.agent + element("fast", FAST)
        with self.stream(tls=True) as client:
            client.send(element("authenticate", NS.SASL2, inner, mechanism=self.mechanism))
            return name(client.recv()) == "success"

    def revoke(self, device):
        ctl(self.server, "fast revoke", user=self.jid)


class OAuthTokens(Kind):
    """An access token and a refresh token, which end together."""

    plugin, xmlns = "auth-token", "erlang-solutions.com:xmpp:token-auth:0"

    def issue(self, device):
        items = child(device.result("get", element("query", self.xmlns), self.jid), "items", self.xmlns)
        self.tokens = [text(items, kind, self.xmlns) for kind in ("access_token", "refresh_token")]

    def works(self):
        access, refresh = (self.sasl("X-OAUTH", token) for token in self.tokens)
        if access != refresh:
            raise Failure("let in", "only one of the tokens %s of %s has ended" % (self.label, self.name))
        return access

    def revoke(self, device):
        ctl(self.server, "auth-token revoke", user=self.jid)


class ApiToken(Kind):
    plugin = "api-token"

    def issue(self, device):
        self.row, = ctl(self.server, "api-token create", name=self.label, user=self.jid)

    def works(self):
        return self.opens_api("Bearer " + self.row["token"])

    def revoke(self, device):
        ctl(self.server, "api-token revoke", id=self.row["id"], user=self.jid)


class WebSession(Kind):
    def issue(self, device):
        status, answer = self.http(basic(self.jid, self.password), "POST", "/api/v1/login", {})
        if status != 200:
            raise Failure("locked out", "%s gets no web session: %s" % (self.name, answer))
        self.header = "Session " + b64(("%s:%s" % (self.jid, answer["session"])).encode())

    def works(self):
        return self.opens_api(self.header)

    def revoke(self, device):
        self.http(self.header, "DELETE", "/api/v1/login")


class Certificate(Kind):
    plugin = "certificates"

    def issue(self, device):
        self.folder = certs.make(self.server.path(self.label), self.label)
        der = ssl.PEM_cert_to_DER_cert(pathlib.Path(self.folder, "fullchain.pem").read_text())
        device.result("set", element("append", SASLCERT, element("name", None, self.label)
                                     + element("x509cert", None, b64(der))))

    def works(self):
        return self.sasl("EXTERNAL", self.jid.encode(), tls=True, certificate=self.folder)

    def revoke(self, device):
        device.result("set", element("revoke", SASLCERT, element("name", None, self.label)))


class Link(Kind):
    """An invitation or a reset link."""

    plugin, token = "invite", None

    def works(self):
        return self.http(None, "GET", "/invite/%s/%s" % (self.domain, self.token))[0] == 200

    def submit(self):
        """Sends its form with the model's password. Yields a Failure if that is refused."""
        form = urllib.parse.urlencode(dict(username=self.user, password=self.password, repeat=self.password))
        status, _ = self.http(None, "POST", "/invite/%s/%s" % (self.domain, self.token), form.encode(),
                              Content_Type="application/x-www-form-urlencoded")
        if status != 200:
            yield Failure("locked out", "%s of %s gets status %d" % (self.label, self.name, status))

    def revoke(self, device):
        ctl(self.server, "invite revoke", domain=self.domain, token=self.token)


class ResetLink(Link):
    def issue(self, device):
        self.token = ctl(self.server, "invite reset", jid=self.jid)[0]["token"]


KINDS = {"password": Password, "resumption": Resumption, "fast": FastToken, "oauth": OAuthTokens,
         "api": ApiToken, "web": WebSession, "certificate": Certificate, "link": ResetLink,
         "invitation": Link}
TOKENS = ["fast", "oauth", "api", "web", "link"]
REVOCABLE = TOKENS + ["certificate"]

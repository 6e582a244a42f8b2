"""A mock OpenID provider whose answers a test can spoil, and a visitor who logs in without a browser."""

import base64
import hashlib
import http.server
import json
import secrets
import threading
import time
from urllib.parse import parse_qsl, unquote, urlencode, urlsplit

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

from mk.api import Api, basic

CLIENT, SECRET = "meerkat", "a secret: with & and %"
GOOGLE = {"scopes_supported": ["openid", "email", "profile"], "claims_supported": ["sub", "email", "hd"]}


def b64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def present(fields):
    return {key: value for key, value in fields.items() if value is not None}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()))
        credentials = self.headers.get("Authorization", " ").split(" ")[1]
        status, body = self.server.answer(self.path, form, credentials)
        self.send_response_only(status)
        for field in self.server.headers.items():
            self.send_header(*field)
        self.end_headers()
        self.wfile.write(json.dumps(present(body)).encode())
    do_POST = do_GET


class Provider(http.server.ThreadingHTTPServer):
    """Each code and each refresh token counts once. `people` has the claims by subject."""

    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.issuer = "http://127.0.0.1:%d" % self.server_port
        self.people, self.grants, self.authenticated = {}, {}, {}
        self.answers = {}              # by subject, to her refresh tokens
        self.rotate()
        self.repair()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def repair(self):
        """The dictionaries override members of the answers; None leaves one out."""
        self.metadata, self.tokens, self.claims, self.userinfo = {}, {}, {}, {}
        self.failure, self.requests, self.headers, self.userinfo_status = None, [], {}, 200
        self.sign = lambda claims: jwt.encode(claims, self.key, "ES256", {"kid": self.kid})

    def rotate(self):
        self.key, self.kid = ec.generate_private_key(ec.SECP256R1()), secrets.token_hex(4)

    def settings(self, **more):
        return {"issuer": self.issuer, "client_id": CLIENT, "client_secret": SECRET, **more}

    def person(self, user=None, **claims):
        subject = secrets.token_hex(8)
        self.people[subject] = {"sub": subject, "preferred_username": user or "u" + subject, **claims}
        return subject

    def authorize(self, subject, query):
        """The query of the redirect back. The person types her password only if she has to."""
        assert (query["client_id"], query["code_challenge_method"]) == (CLIENT, "S256")
        if query.get("max_age") == "0" or subject not in self.authenticated:
            time.sleep(1)
            self.authenticated[subject] = int(time.time())
        return {"code": self.grant(subject, query), "state": query["state"], "iss": self.issuer}

    def grant(self, subject, query):
        self.grants[name := secrets.token_hex(8) + "+/"] = subject, query
        return name

    def answer(self, path, form, credentials):
        if path == "/token":
            self.requests.append(form)
            subject, _ = self.grants.get(form.get("refresh_token"), (None, {}))
            return self.failure or self.answers.get(subject) or self.token(form, credentials)
        if path == "/userinfo":
            return self.userinfo_status, {**self.people[credentials], **self.userinfo}
        if path == "/keys":
            point = self.key.public_key().public_numbers()
            return 200, {"keys": [{"kty": "EC", "crv": "P-256", "kid": self.kid,
                                   **{c: b64url(getattr(point, c).to_bytes(32, "big")) for c in "xy"}}]}
        if not path.startswith("/.well-known/"):
            return 404, {"error": "not found"}
        return 200, {"issuer": self.issuer, "jwks_uri": self.issuer + "/keys",
                     **{e + "_endpoint": f"{self.issuer}/{e}"
                        for e in ("authorization", "token", "userinfo")},
                     "authorization_response_iss_parameter_supported": True, **self.metadata}

    def token(self, form, credentials):
        in_header = [unquote(part) for part in base64.b64decode(credentials).decode().split(":")]
        if [CLIENT, SECRET] not in (in_header, [form.get("client_id"), form.get("client_secret")]):
            return 401, {"error": "unauthorized_client"}
        if "code" in form and not form.get("redirect_uri", "").endswith("/oidc/callback"):
            return 400, {"error": "invalid_client"}            # as Authentik does
        subject, query = self.grants.pop(form.get("code") or form["refresh_token"], (None, {}))
        challenge = b64url(hashlib.sha256(form.get("code_verifier", "").encode()).digest())
        if subject not in self.people or query and (
                (query["code_challenge"], query["redirect_uri"]) != (challenge, form["redirect_uri"])):
            return 400, {"error": "invalid_grant"}
        now = int(time.time())
        claims = {"iss": self.issuer, "aud": CLIENT, "iat": now, "exp": now + 300,
                  "nonce": query.get("nonce"), "auth_time": self.authenticated[subject],
                  **self.people[subject], **self.claims}
        return 200, {"id_token": self.sign(present(claims)), "access_token": subject,
                     "refresh_token": self.grant(subject, {}), **self.tokens}


def config(settings, **plugins):
    return {"host_types": {"people": {"auth": ["oidc", "internal"], "plugins": {
        "oidc": settings, "http-api": {"accounts": True}, **plugins}}}}


class Refused(Exception):
    """Has the code for the page, or else the status."""


class Visitor:
    """The steps that a browser and our page take."""

    def __init__(self, server, provider):
        self.server, self.provider, self.cookie = server, provider, ""

    def ask(self, method, path, body=None, **headers):
        with Api(self.server.http) as api:
            self.answer = api.ask(method, path, body, Cookie="other=1; " + self.cookie, **headers)
        self.cookie = (self.answer.get("set-cookie") or self.cookie).split(";")[0]
        return self.answer

    def follow(self, path, query, headers):
        answer = self.ask("GET", path + "?" + urlencode(present(query)), **headers)
        if answer.status != 303 or "#provider-error=" in answer["location"]:
            raise Refused(answer.get("location") or answer.status)
        return urlsplit(answer["location"])

    def begin(self, session="limited", page="/account/", **headers):
        return dict(parse_qsl(self.follow("/oidc/login", {"page": page, "session": session}, headers).query))

    def come_back(self, query, **headers):
        return self.follow("/oidc/callback", query, headers).fragment.split("=")[1]

    def finish(self, code):
        answer = self.ask("POST", "/oidc/%s/finish" % self.server.domain, b"code=" + code.encode(),
                          Content_Type="application/x-www-form-urlencoded")
        said = json.loads(answer.body)
        if answer.status != 200:
            assert "session" not in said
            raise Refused(said["code"])
        self.name, self.session = said["name"], said["session"]
        return self

    def log_in(self, subject, session="limited", **changes):
        """changes: to the request on its way to the provider."""
        response = self.provider.authorize(subject, {**self.begin(session), **changes})
        return self.finish(self.come_back(response))

    def api(self, method, path, body=None):
        with Api(self.server.http, basic(self.name, self.session).replace("Basic", "Session", 1)) as api:
            return api(method, "/api/v1" + path.replace("ME", self.name), body)

    def has_access(self):
        return {200: True, 401: False}[self.api("GET", "/accounts/ME/usage")[0]]

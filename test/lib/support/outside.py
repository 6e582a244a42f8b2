"""Login sources and other outside services that fail on demand. All listen on loopback."""

import base64
import contextlib
import json
import os
import socket
import sqlite3
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from mk import push_services, to_str
from mk.hook import Hook
from mk.pubsub import ok
from mk.redis import Redis
from mk.relay import Relay
from mk.server import BUILD
from mk.slapd import BASE, group, person_dn
from support import upload
from support.bucket import Bucket
from support.leavers import DOMAIN, PASSWORD, Person, Staff

DEVICE = "ab" * 32
FAULTS = "refusing", "hanging", "empty"


class Line(Relay):
    """With the fault "empty", it hangs up after a request."""

    fault: str | None = None

    def set(self, fault: str | None) -> None:
        self.fault, self.refuse = fault, fault == "refusing"
        self.when_sent = lambda data: "cut before" if fault == "empty" else None
        self.cut()

    def alter(self, data: bytes, sends: bool) -> bytes:
        return b"" if self.fault == "hanging" else data


class Service(contextlib.ExitStack):
    """auth: the login source that it is, if any. plugins: the settings that use it."""

    auth: tuple[str, ...] = ()
    user, password = "anna", PASSWORD

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder = folder
        self.lines: list[Line] = []
        self.hooks: dict[Hook, str] = {}
        self.plugins = self.start()

    def start(self) -> dict[str, Any]:
        raise NotImplementedError

    def own(self, thing: Any) -> Any:
        return self.enter_context(contextlib.closing(thing))

    def line_to(self, url: str) -> str:
        start, _, port = url.rstrip("/").rpartition(":")
        listener = socket.create_server(("127.0.0.1", 0))
        self.lines.append(self.own(Line(listener, ("127.0.0.1", int(port)))))
        return "%s:%d" % (start, listener.getsockname()[1])

    def line_to_socket(self, path: str) -> str:
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(path + "2")
        self.lines.append(self.own(Line(listener, path)))
        return path + "2"

    def web(self, answer: Any) -> Any:
        hook = self.enter_context(Hook())
        self.callback(hook.shutdown)
        self.hooks[hook] = json.dumps(answer)
        hook.answer(200, self.hooks[hook])
        return hook

    def set(self, fault: str | None) -> None:
        for line in self.lines:
            line.set(fault)
        for hook, content in self.hooks.items():
            hook.answer(None if fault == "hanging" else 403 if fault == "refusing" else 200,
                        "" if fault else content)

    def prepare(self, person: Person) -> None:
        """Gives her what depends on this service."""

    def check(self, person: Person, word: str) -> None:
        """She still has that, after an outage during which this word was sent to her."""


class Ldap(Service):
    auth = ("ldap",)

    def start(self) -> dict[str, Any]:
        d = self.own(Staff(["anna", "ben"], group("Team", person_dn("anna"), person_dn("ben")))).start()
        settings = d.settings(servers=[self.line_to(d.url)])
        shared = {key: value for key, value in settings.items() if key != "capture_keys"}
        return {"ldap": settings, "ldap-profiles": shared,
                "shared-roster": {**shared, "base": BASE, "refresh": "1m"}}

    def check(self, person: Person, word: str) -> None:
        with person.connect().session as c:
            assert "ben@" + DOMAIN in c.roster()
            assert "anna" in to_str(c.iq("get", "<vCard xmlns='vcard-temp'/>")[0])


class Sql(Service):
    auth = ("sql",)

    def start(self) -> dict[str, Any]:
        self.file = self.folder / "users.db"
        with contextlib.closing(sqlite3.connect(self.file)) as db:
            db.execute("CREATE TABLE users AS SELECT 'anna' AS name")
        self.content, self.lock = self.file.read_bytes(), self.enter_context(contextlib.ExitStack())
        return {"sql": {"sqlite": str(self.file),
                        "find": "SELECT '{PLAIN}%s' FROM users WHERE name = :user" % PASSWORD}}

    def set(self, fault: str | None) -> None:
        self.lock.close()
        self.file.write_bytes({"refusing": b"damaged" * 200, "empty": b""}.get(fault or "", self.content))
        if fault == "hanging":
            self.lock.enter_context(contextlib.closing(sqlite3.connect(self.file))).execute("BEGIN EXCLUSIVE")


class HttpUsers(Service):
    auth = ("http-users",)

    def start(self) -> dict[str, Any]:
        return {"http-users": {"url": self.web(True).url, "passwords": "check"}}


class External(Service):
    auth = ("external",)
    PROGRAM = """import os, sys
while request := os.read(0, 4096):
    fault = open(sys.argv[1]).read()
    if fault == "refusing":
        break
    os.write(1, {"hanging": b"", "empty": bytes(2)}.get(fault, bytes([0, 2, 0, b":anna:" in request])))
"""

    def start(self) -> dict[str, Any]:
        (self.folder / "check").write_text(self.PROGRAM)
        self.set(None)
        return {"external": {"program": f"{sys.executable} -S {self.folder}/check {self.folder}/fault"}}

    def set(self, fault: str | None) -> None:
        (self.folder / "fault").write_text(fault or "")


class Pam(Service):
    auth, user = ("pam",), "nobody"

    def start(self) -> dict[str, Any]:
        (self.folder / "meerkat").write_text("auth required pam_permit.so\naccount required pam_permit.so\n")
        path = str(self.folder / "s")
        helper = self.enter_context(subprocess.Popen(
            [os.path.join(BUILD, "meerkat-pam"), "--socket", path, "--pam-folder", self.folder]))
        self.callback(helper.terminate)
        time.sleep(1)
        return {"pam": {"socket": self.line_to_socket(path)}}


class Introspection(Service):
    auth = ("oauthbearer",)

    def start(self) -> dict[str, Any]:
        hook = self.web({"active": True, "username": "anna"})
        return {"oauthbearer": {"introspection_url": hook.url, "plain": True, "audience": "none",
                                "bare_name_domains": "*", "lasting_credentials": True}}


class Jwks(Service):
    auth = ("jwt",)

    def start(self) -> dict[str, Any]:
        key = ec.derive_private_key(7, ec.SECP256R1())
        self.password = jwt.encode({"sub": "anna"}, push_services.pem(key), "ES256")
        hook = self.web({"keys": [json.loads(jwt.algorithms.ECAlgorithm.to_jwk(key.public_key()))]})
        return {"jwt": {"algorithm": "ES256", "jwks_url": hook.url, "audience": "none",
                        "bare_name_domains": "*", "lasting_credentials": True}}


class Filter(Service):
    def start(self) -> dict[str, Any]:
        return {"filter": {"url": self.web({"data": {"verifyMessage": {"action": "ALLOW"}}}).url}}


class Events(Service):
    def start(self) -> dict[str, Any]:
        self.receiver, self.redis = self.web({}), self.own(Redis())
        redis = {"host": self.line_to_socket(self.redis.path("socket"))}
        return {"events": {"url": self.receiver.url, "tell": ["sent"]}, "events-redis": redis,
                "sessions-redis": redis}

    def check(self, person: Person, word: str) -> None:
        assert any(word.encode() in body for _, body in self.receiver.got)
        assert word in self.redis.cli("xrange", "meerkat:events", "-", "+")


class S3(Service):
    def start(self) -> dict[str, Any]:
        settings = self.enter_context(Bucket()).settings
        return {"s3": {**settings, "url": self.line_to(settings["url"].removesuffix("/b")) + "/b"},
                "upload": {"url": "https://@HOST@:5281"}}

    def prepare(self, person: Person) -> None:
        with person.connect().session as c:
            self.path = upload.upload(person.server, c, b"a file")

    def check(self, person: Person, word: str) -> None:
        assert upload.get(person.server, self.path).body == b"a file"


class PushServices(Service):
    def start(self) -> dict[str, Any]:
        apps = {"apns": push_services.Apns(self.folder / "a", "apns"),
                "fcm": push_services.Fcm(self.folder / "f"),
                "mongoosepush": push_services.MongoosePush(self.folder / "m")}
        settings = {kind: {kind: {**self.own(app).settings(), "url": self.line_to(app.url)}}
                    for kind, app in apps.items()}
        browsers = self.own(Browsers(self.folder / "b"))
        self.endpoint, self.services = self.line_to(browsers.url), [*apps.values(), browsers]
        return {"app-push": settings, "push": {},
                "webpush": {"ca_file": browsers.cafile, "unsafe_private_addresses": True}}

    def prepare(self, person: Person) -> None:
        key = ec.derive_private_key(7, ec.SECP256R1()).public_key()
        keys = {"p256dh": key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint), "auth": b"a" * 16}
        browser = {name: base64.urlsafe_b64encode(value).decode().rstrip("=") for name, value in keys.items()}
        with person.connect().session as c:
            ok(c.iq("set", push_services.enable({**browser, "endpoint": self.endpoint + "/" + DEVICE},
                                                "push." + DOMAIN)))
            for topic, service in ("apns", "apns"), ("fcm", "fcm"), ("mongoosepush", "apns"):
                ok(c.iq("set", push_services.enable(
                    {"service": service, "topic": topic, "device_id": DEVICE}, node=topic)))

    def check(self, person: Person, word: str) -> None:
        for service in self.services:
            service.requests.clear()
        person.server.command("message send", to=person.jid, text="afterwards")
        for service in self.services:
            service.take(DEVICE)


class Browsers(push_services.Service):
    success = push_services.Answer(201)

    def check(self, request: Any) -> None:
        request.token = request.path[1:]


KINDS = Service.__subclasses__()

"""The server's API over HTTP, as programs use it: one connection, JSON both ways."""

import base64
import hmac
import json
import struct
import urllib.parse

from .certs import dns_name
from .http import Http
from .server import DOMAIN


def basic(user, password):
    return "Basic " + base64.b64encode(("%s:%s" % (user, password)).encode()).decode()


def code_of(secret, when):
    """RFC 6238"""
    mac = hmac.digest(base64.b32decode(secret), struct.pack(">Q", int(when) // 30), "sha1")
    return "%06d" % ((struct.unpack_from(">I", mac, mac[19] & 15)[0] & 0x7fffffff) % 10 ** 6)


class Api:
    """who: an Authorization field, or None."""

    def __init__(self, port, who=None, **http):
        self.http, self.who = Http(port, **http), who

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.http.close()

    def ask(self, method, path, body=None, **headers):
        """The whole answer."""
        if self.who:
            headers["Authorization"] = self.who
        text = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
        if body is not None:
            headers.setdefault("Content_Type", "application/json")
        fields = "".join("%s: %s\r\n" % (k.replace("_", "-"), v) for k, v in headers.items())
        path = "".join(c if c.isascii() else urllib.parse.quote(c) for c in path)
        self.http.send("%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n%s\r\n" % (
            method, path, dns_name(DOMAIN), len(text), fields))
        self.http.send(text)
        return self.http.answer(method == "HEAD")

    def __call__(self, method, path, body=None, **headers):
        """Its status, and what it says."""
        a = self.ask(method, path, body, **headers)
        text = a.body.decode()
        return a.status, json.loads(text) if "json" in (a.get("content-type") or "") else text


class Events:
    """A stream of events for an account. last: the id of the last one that it knows."""

    def __init__(self, port, a, last=None, path="/api/sse"):
        self.api = Api(port, basic(a.jid, a.password))
        h = self.api.http
        h.send("GET %s HTTP/1.1\r\nHost: meerkat.test\r\nAuthorization: %s\r\n%s\r\n" % (
            path, self.api.who, "Last-Event-ID: %s\r\n" % last if last else ""))
        assert h.line() == "HTTP/1.1 200 OK"
        while h.line():
            pass
        self.text = ""
        self.more()                    # the first comment: it is open

    def more(self):
        h = self.api.http
        n = int(h.line(), 16)
        self.text += h.take(n + 2)[:-2].decode()

    def next(self):
        """(id, kind, data)"""
        while True:
            while "\n\n" not in self.text:
                self.more()
            event, self.text = self.text.split("\n\n", 1)
            if event != ":":
                f = dict(line.split(": ", 1) for line in event.split("\n"))
                return f.get("id"), f.get("event"), json.loads(f["data"])

    def close(self):
        self.api.http.close()

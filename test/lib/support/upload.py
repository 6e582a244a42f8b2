"""Requests slots, and transfers files (XEP-0363)."""

import os
import re

import mk
from mk import child, name
from mk.http import Http
from mk.xml import esc, to_str

NS = "urn:xmpp:http:upload:0"


def with_upload(**settings):
    s = mk.Server()
    s.http = s.add_http(body_timeout="20s")
    s.config["host_types"]["people"]["plugins"]["upload"] = dict({"url": "https://@HOST@:5281"}, **settings)
    return s


def ask(c, filename="a.png", size=5, type_="image/png", inner="", to=None):
    return c.iq("get", "<request xmlns='%s' filename='%s' size='%s'%s>%s</request>" % (
        NS, esc(filename), size, " content-type='%s'" % type_ if type_ else "", inner),
        to=to or "upload." + c.account.domain)


def slot(c, *args, **kw):
    """The paths to put a file to, and to get it from."""
    a = ask(c, *args, **kw)
    assert a.get("type") == "result", to_str(a)
    e = child(a, "slot", NS)
    put, get = (child(e, n, NS).get("url") for n in ("put", "get"))
    start = "https://%s:5281" % c.account.domain
    assert put.startswith(get + "?") and get.startswith(start + "/upload/")
    assert re.fullmatch(r"[!-~]+", put)                       # RFC 3986
    return put[len(start):], get[len(start):]


def put(s, path, body, type_="image/png", length=None, host="meerkat.test", **headers):
    with Http(s.http) as h:
        h.send("PUT %s HTTP/1.1\r\nHost: %s\r\n%s%s%s\r\n" % (
            path, host, "Content-Type: %s\r\n" % type_ if type_ else "",
            "Content-Length: %d\r\n" % (len(body) if length is None else length),
            "".join("%s: %s\r\n" % (k.replace("_", "-"), v) for k, v in headers.items())))
        h.send(body)
        return h.answer()


def get(s, path, method="GET", **headers):
    with Http(s.http) as h:
        return h.get(path, method=method, **headers)


def upload(s, c, body, filename="a.png", type_="image/png", **kw):
    to, from_ = slot(c, filename, len(body), type_, **kw)
    assert put(s, to, body, type_).status == 201
    return from_


def condition(a):
    return name(child(a, "error")[0])


def files_of(s):
    return [f for _, _, names in os.walk(s.path("data", "upload")) for f in names]


def share(s, content, owner=None):
    """Uploads a file of an account or of the domain to this server, and returns its path."""
    given = s.command("upload slot", address=owner or s.domain, filename="a.png", size=len(content))
    to, link = ("/" + given["rows"][0][n].split("/", 3)[3] for n in ("put", "get"))
    assert put(s, to, content).status == 201
    return link

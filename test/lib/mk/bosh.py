"""A client over BOSH (XEP-0124, XEP-0206): each request is there to be seen, and answers are
read strictly, in the order of their requests."""

import hashlib
import random
import time
import xml.etree.ElementTree as ET

from .client import TIMEOUT, Client, Timeout
from .http import Answer, Http
from .sm import SmClient
from .xml import esc

BOSH = "http://jabber.org/protocol/httpbind"
XBOSH = "urn:xmpp:xbosh"
PATH = "/http-bind"


def wrapper(content="", **attrs):
    """<body/>; `xmpp__restart` is an attribute of XEP-0206."""
    more = "".join(" %s='%s'" % (k.rstrip("_").replace("__", ":"), esc(str(v)))
                   for k, v in attrs.items() if v is not None)
    if "xmpp:" in more:
        more += " xmlns:xmpp='%s'" % XBOSH
    return "<body xmlns='%s'%s>%s</body>" % (BOSH, more, content)


def request(text, path=PATH, host="meerkat.test", **headers):
    """A POST as bytes."""
    data = text.encode() if isinstance(text, str) else text
    return ("POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: text/xml; charset=utf-8\r\n"
            "Content-Length: %d\r\n%s\r\n" % (path, host, len(data), "".join(
                "%s: %s\r\n" % (k.replace("_", "-"), v) for k, v in headers.items()))).encode() + data


def read(answer: Answer):
    """The <body/> of an answer."""
    assert answer.status == 200, answer
    el = ET.fromstring(answer.body)
    assert el.tag == "{%s}body" % BOSH, answer
    return el


def post(port, text, cafile=None, **headers):
    """One request on a connection of its own, and its answer."""
    with Http(port, cafile, "meerkat.test") as h:
        h.send(request(text, **headers))
        return h.answer()


def keys(seed: str, n: int) -> list[str]:
    """A key sequence (XEP-0124 15.3); a client uses it from its end."""
    k = [seed]
    for _ in range(n):
        k.append(hashlib.sha1(k[-1].encode()).hexdigest())
    return k[1:]


class Reader:
    def __init__(self):
        self.events = []

    def pop(self):
        return self.events.pop(0) if self.events else None


class BoshMixin:
    """Of a Client: what is sent goes out in a request at once. event() keeps one waiting."""

    path = PATH
    bosh_port = None             # else server.bosh_port
    secure = False
    forwarded_for = None         # the client's address, as a proxy would name it
    origin = None                # as a browser would send it

    def connect(self, port=None, host="127.0.0.1", rcvbuf=None):
        self.bosh_port = port or self.bosh_port or self.server.bosh_port
        self.reader = Reader()
        self.closed = False
        self.sid = None
        self.rid = random.randrange(1, 2 ** 40)      # the last one sent
        self.free = []           # connections
        self.waiting = []        # (rid, connection), in order
        self.answers = []        # every <body/> that came
        return self

    def connection(self):
        return self.free.pop() if self.free else Http(
            self.bosh_port, self.server.cafile if self.secure else None, "meerkat.test")

    def post(self, content="", rid=None, **attrs):
        """A request of the session; returns its rid."""
        if rid is None:
            self.rid += 1
            rid = self.rid
        h = self.connection()
        headers = {"X-Forwarded-For": self.forwarded_for} if self.forwarded_for else {}
        if self.origin:
            headers["Origin"] = self.origin
        h.last = request(wrapper(content, rid=rid, sid=self.sid, **attrs), self.path, **headers)
        h.send(h.last)
        self.waiting.append((rid, h))
        return rid

    def repeat(self):
        """All connections are lost: the open requests go again (XEP-0124 14.3)."""
        again = [(rid, h.last) for rid, h in self.waiting]
        self.kill()
        for rid, sent in again:
            h = self.connection()
            h.last = sent
            h.send(sent)
            self.waiting.append((rid, h))

    def take(self, timeout=TIMEOUT):
        """The <body/> that answers the oldest request."""
        rid, h = self.waiting[0]
        h.sock.settimeout(timeout)
        try:
            el = read(h.answer())
        except TimeoutError:
            raise Timeout("no answer to request %d" % rid) from None
        self.waiting.pop(0)
        self.free.append(h)
        self.answers.append(el)
        return el

    def away(self, pause=60):
        """No request waits any more, for so many seconds at most."""
        self.post(pause=pause)
        while self.waiting:
            self.reader.events += [("element", x) for x in self.take()]

    def send(self, data):
        self.post(data.decode() if isinstance(data, bytes) else data)

    def event(self, timeout=TIMEOUT):
        deadline = time.monotonic() + timeout
        while True:
            e = self.reader.pop()
            if e:
                return e
            if self.closed:
                return ("end", None)
            if not self.waiting:
                self.post()
            body = self.take(max(0.001, deadline - time.monotonic()))
            self.reader.events += [("element", x) for x in body]
            if body.get("type") == "terminate":
                self.reader.events.append(("close", body))
                self.closed = True

    def open(self, features=True, lang=None, **kw):
        """Begins the session, or the stream anew."""
        if self.sid:
            self.post(to=self.domain, xml__lang=lang, xmpp__restart="true")
            self.reader.events.append(("open", {}))
        else:
            attrs = dict(ver="1.6", wait=60, hold=1, xmpp__version="1.0", to=self.domain)
            attrs.update(kw)
            self.post(xml__lang=lang, **attrs)
            body = self.take()
            if body.get("type") == "terminate":
                self.closed = True
                self.reader.events.append(("close", body))
                return body
            self.sid = body.get("sid")
            self.session = body
            self.reader.events += [("open", dict(body.attrib))] + [("element", x) for x in body]
        return self.opened() if features else None

    def start(self, tls=None, **kw):
        self.connect()
        self.open(**kw)
        return self

    def close(self):
        """Ends the session; returns the stanzas that came before its end."""
        self.post(type_="terminate")
        got = []
        while True:
            kind, value = self.event()
            if kind != "element":
                assert kind == "close" and value.get("condition") is None, value
                self.kill()
                return got
            got.append(value)

    def kill(self):
        for h in self.free + [h for _, h in self.waiting]:
            h.close()
        self.free, self.waiting = [], []


class BoshClient(BoshMixin, Client):
    def __init__(self, *args, **kw):
        super().__init__(*args, **kw)
        self.free, self.waiting = [], []


class BoshSmClient(BoshMixin, SmClient):
    def __init__(self, *args, **kw):
        super().__init__(*args, **kw)
        self.free, self.waiting = [], []

"""S-11: web clients, by WebSocket and BOSH: lengths that lie, fragments without end, sessions of
others, answers that a browser takes for something else.

ws CVE-2026-48779 and -62389 (tiny fragments), InspIRCd 2020-02 (double free), ejabberd 26.07 (tokens
that can be guessed, headers by upload). The requests themselves: test_S11_http.py.
"""

import re

import pytest

import mk
from mk.bosh import BoshClient, post, read, wrapper
from mk.http import Http
from mk.ws import CLOSE, TEXT, WsClient, frame


@pytest.fixture(scope="module")
def module_server():
    s = mk.Server()
    s.ws_port = s.bosh_port = s.add_http(unsafe_plain_without_tls=True)
    s.config["host_types"]["people"]["plugins"].update({
        "bosh": {"origins": ["https://chat.test"]}, "websocket": {"origins": ["https://chat.test"]}})
    s.start()
    yield s
    s.close()


@pytest.fixture
def server(module_server):
    assert module_server.alive()
    yield module_server
    assert module_server.alive(), module_server.log()[-4000:]


@pytest.fixture
def ws(server):
    made = []

    def ws(account=None):
        c = WsClient(server, account)
        c.origin = "https://chat.test"
        made.append(c)
        return c
    yield ws
    for c in made:
        c.kill()


def ends(c):
    """The code that the server closes the connection with, whatever it says before."""
    while c.reader.code is None:
        data = c.sock.recv(65536)
        assert data, "no close frame"
        c.reader.feed(data)
    return c.reader.code


# ---- WebSocket -------------------------------------------------------------------------------

@pytest.mark.real_time("measures memory")
@pytest.mark.parametrize("length", [2 ** 63 - 1, 2 ** 63, 2 ** 64 - 1, 2 ** 32, 2 ** 31])
def test_a_length_that_lies(server, ws, length):
    """Refused by its length, before there is memory for it."""
    before = server.rss()
    c = ws()
    c.connect()
    c.frames(frame(b"x" * 1000, length=length))
    assert ends(c) == (1002 if length >= 2 ** 63 else 1009)
    if not server.sanitized:
        assert server.rss() - before < 8 * 1024 * 1024


@pytest.mark.parametrize("fragment", [b"", b"<"])
def test_fragments_without_end(ws, fragment):
    c = ws()
    c.connect()
    c.frames(frame(fragment, fin=False), *[frame(fragment, opcode=0, fin=False)] * 200)
    assert ends(c) == 1008


def test_half_a_character_in_each_fragment(ws):
    """What two readers might put together in two ways."""
    c = ws()
    c.connect()
    c.frames(frame(b"<a b='\xc3", fin=False), frame(b"(' />", opcode=0))
    assert ends(c) == 1007


def test_behind_the_close_frame(ws):
    """Nothing is read there, nor answered."""
    c = ws()
    c.connect()
    c.frames(frame(b"\x03\xe8", CLOSE), frame(c.stream_header(), TEXT))
    assert ends(c) == 1000
    assert not c.reader.messages


@pytest.mark.parametrize("origin, status", [
    ("https://chat.test", 101), ("https://evil.test", 403), ("https://chat.test.evil.test", 403),
    ("null", 403), ("http://chat.test", 403)])
def test_pages_of_others(server, origin, status):
    """A page elsewhere must not use what the browser of a visitor may reach."""
    with Http(server.ws_port) as h:
        h.send("GET /xmpp-websocket HTTP/1.1\r\nHost: meerkat.test\r\nUpgrade: websocket\r\n"
               "Connection: Upgrade\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
               "Sec-WebSocket-Protocol: xmpp\r\n"
               "Sec-WebSocket-Version: 13\r\nOrigin: %s\r\n\r\n" % origin)
        assert h.answer().status == status


# ---- BOSH ------------------------------------------------------------------------------------

@pytest.fixture
def bosh(server):
    c = BoshClient(server, server.account()).login()
    yield c
    c.kill()


def is_over(body):
    return body.get("type") == "terminate"


def test_sessions_of_others(server, bosh):
    """Their names can't be guessed, nor found by what is answered."""
    names = {BoshClient(server).start().sid for _ in range(50)}
    assert len(names) == 50 and all(re.fullmatch(r"[0-9a-z]{32}", n) for n in names)
    other = "y" if bosh.sid.endswith("x") else "x"
    for sid in bosh.sid[:-1] + other, bosh.sid[:-1], bosh.sid.upper(), bosh.sid + "x", "", "'", "0":
        assert is_over(read(post(server.bosh_port, wrapper(rid=bosh.rid + 1, sid=sid))))
    bosh.iq("get", "<ping xmlns='urn:xmpp:ping'/>")


@pytest.mark.parametrize("rid", [-1, 2 ** 63, 2 ** 64 + 1, "1e3", "0x10", " 7"])
def test_numbers_that_are_none(server, rid):
    answer = post(server.bosh_port, wrapper(rid=rid, to="meerkat.test", ver="1.6", wait=60, hold=1))
    assert answer.status == 400 or is_over(read(answer))


def test_requests_far_ahead(server, bosh):
    """They would wait for others that never come, and take memory."""
    assert is_over(read(post(server.bosh_port, wrapper("x" * 1000, rid=bosh.rid + 1000, sid=bosh.sid))))


@pytest.mark.parametrize("content", [
    "text/html", "text/html; charset=utf-8\r\nSet-Cookie: a=b", "text/plain&#13;&#10;X-Evil: 1", "a\nb",
    "x" * 5000])
def test_the_type_that_a_client_wants_of_answers(server, content):
    """It adds no field, and a page made of an answer can do nothing."""
    text = wrapper(rid=1, to="meerkat.test", ver="1.6", wait=60, hold=1)
    with Http(server.bosh_port, None, "meerkat.test") as h:
        body = text.replace(" rid=", " content='%s' rid=" % content).encode()
        h.send(b"POST /http-bind HTTP/1.1\r\nHost: meerkat.test\r\nContent-Length: %d\r\n\r\n%s" % (
            len(body), body))
        a = h.answer()
    assert a.get("set-cookie") is None and a.get("x-evil") is None
    assert a["content-security-policy"] == "sandbox"


@pytest.mark.parametrize("origin", ["https://evil.test", "null", "https://chat.test.evil.test"])
def test_pages_of_others_by_bosh(server, origin):
    assert post(server.bosh_port, wrapper(rid=1, to="meerkat.test"), Origin=origin).status == 403

"""XMPP over BOSH: the examples of XEP-0124 and XEP-0206, and who breaks their rules."""

import contextlib
import json
import pathlib
import re
import select
import socket
import time

import pytest

import mk
from mk import NS, child, name, text
from mk.backends import until
from mk.bosh import BOSH, XBOSH, BoshClient, BoshSmClient, keys, post, read, request, wrapper
from mk.client import TIMEOUT
from mk.http import Http
from mk.nodes import one_or_all


@pytest.fixture(scope="module")
def module_server():
    def prepare(s):
        s.bosh_port = s.add_http(unsafe_plain_without_tls=True,
                                 public_url="https://chat.meerkat.test/x")
        s.tls_port = s.add_http(tls="direct")
        s.plain_port = s.add_http()
        s.config["host_types"]["people"]["plugins"]["bosh"] = {}
    with one_or_all(prepare, {"server": {"workers": 4}}) as s:
        yield s


@pytest.fixture
def server(module_server):
    assert module_server.alive()
    yield module_server
    assert module_server.alive(), module_server.log()[-4000:]


@pytest.fixture
def bosh(server):
    made = []

    def make(account=None, cls=BoshClient, **kw):
        c = cls(kw.pop("on", server), account, **kw)
        made.append(c)
        return c
    yield make
    for c in made:
        c.kill()


@pytest.fixture
def c(bosh, server):
    return bosh(server.account()).login()


@pytest.fixture
def own():
    """A server with other settings of the plugin."""
    with contextlib.ExitStack() as made:
        def make(changes=None, **settings):
            def prepare(s):
                s.bosh_port = s.add_http(unsafe_plain_without_tls=True)
                s.config["host_types"]["people"]["plugins"]["bosh"] = settings
            return made.enter_context(one_or_all(prepare, changes))
        yield make


def ended(body, condition=None):
    """Whether it is the end of a session."""
    return body.get("type") == "terminate" and body.get("condition") == condition


# ---- XEP-0124 7: initiating a session ------------------------------------------------

def begin(server, port=None, **attrs):
    """The answer to a first request, by default that of example 1."""
    first = dict(content_="text/xml; charset=utf-8", from_="user@meerkat.test", hold=1,
                 rid=1573741820, to="meerkat.test", route="xmpp:meerkat.test:9999", ver="1.6",
                 wait=60, ack=1, xml__lang="en")
    first.update(attrs)
    return post(port or server.bosh_port, wrapper(**first))


def test_7_2_session_creation_response(server):
    a = begin(server)
    assert a["content-type"] == "text/xml; charset=utf-8"
    body = read(a)
    want = dict(wait="45", inactivity="30", requests="2", hold="1", ack="1573741820",
                maxpause="120", ver="1.6")
    want["from"] = "meerkat.test"
    assert want.items() <= dict(body.attrib).items(), body.attrib
    assert len(body.get("sid")) >= 32
    assert body.get("{%s}version" % XBOSH) == "1.0"
    assert body.get("{%s}restartlogic" % XBOSH) == "true"
    mechanisms = child(child(body, "features", NS.STREAM), "mechanisms", NS.SASL)
    assert "SCRAM-SHA-1" in [m.text for m in mechanisms]
    assert a.body.startswith(b"<body ") and b" xmlns:stream='" in a.body.split(b">")[0]


def test_7_1_no_session_is_like_another(server):
    assert len({read(begin(server)).get("sid") for _ in range(8)}) == 8


def test_7_2_no_more_than_was_asked_for(server):
    body = read(begin(server, wait=5, hold=3, ver="1.9"))
    assert (body.get("wait"), body.get("hold"), body.get("requests")) == ("5", "1", "2")
    assert body.get("ver") == "1.9"
    body = read(begin(server, wait=100000, ver="2.0", ack=None))
    assert body.get("wait") == "45" and body.get("ver") == "1.11" and body.get("ack") is None


def test_7_1_the_type_of_all_answers(server):
    a = begin(server, content_="text/html")
    assert a["content-type"] == "text/html" and a["x-content-type-options"] == "nosniff"
    # What others wrote doesn't run as a page of the server's.
    assert a["content-security-policy"] == "sandbox"
    body = read(a)
    a = post(server.bosh_port, wrapper(rid=1573741821, sid=body.get("sid"), type_="terminate"))
    assert a["content-type"] == "text/html" and ended(read(a))
    assert begin(server, content_="a\nb", to=None).get("content-type")


@pytest.mark.parametrize("attrs,condition", [
    ({"to": None}, "improper-addressing"),
    ({"to": "elsewhere.test"}, "host-unknown"),
    ({"to": "@"}, "host-unknown"),
])
def test_17_2_who_is_not_served(server, attrs, condition):
    assert ended(read(begin(server, **attrs)), condition)


def test_17_2_see_other_uri(own):
    s = own(see_other_uri="https://secure.meerkat.test/xmppcm?a&b")
    body = read(begin(s))
    assert ended(body, "see-other-uri")
    assert text(body, "uri", BOSH) == "https://secure.meerkat.test/xmppcm?a&b"


# ---- 8: payloads ---------------------------------------------------------------------

def test_8_transmitting_payloads(c, bosh, server):
    """Several stanzas of a request, and several in an answer."""
    d, e = (bosh(server.account()).login() for _ in range(2))
    c.post("<message to='%s' xmlns='jabber:client'><body>Good morning!</body></message>\n"
           "<message to='%s' xmlns='jabber:client'><body>Hey, what&apos;s up?</body></message>"
           % (d.jid, e.jid))
    assert text(d.expect("message", NS.CLIENT, from_=c.jid), "body") == "Good morning!"
    assert text(e.expect("message", NS.CLIENT, from_=c.jid), "body") == "Hey, what's up?"
    c.away()
    before = len(c.answers)
    d.post("".join("<message to='%s'><body>%d</body></message>" % (c.jid, n) for n in range(20)))
    assert [text(c.expect("message"), "body") for _ in range(20)] == [str(n) for n in range(20)]
    assert max(len(a) for a in c.answers[before:]) > 1


def test_8_an_empty_answer_when_the_time_is_over(bosh, server):
    c = bosh(server.account())
    c.start(wait=1)
    c.post()
    body = c.take()
    assert len(body) == 0 and body.get("type") is None


def test_8_order_is_that_of_the_requests(c, bosh, server):
    d = bosh(server.account()).login()
    for n in range(50):
        c.message(d.jid, str(n))
        if len(c.waiting) > 1:
            c.take()
    assert [text(d.expect("message"), "body") for _ in range(50)] == [str(n) for n in range(50)]


def test_a_second_request_frees_the_first(c):
    """4: the connections change their roles."""
    first = c.post()
    c.post()
    assert len(c.take()) == 0
    assert [rid for rid, _ in c.waiting] == [first + 1]


# ---- 9: acknowledgements -------------------------------------------------------------

def test_9_1_request_acknowledgements(bosh, server):
    c = bosh(server.account()).connect()
    c.open(ack=1)
    assert c.session.get("ack") == str(c.rid)
    first = c.post()
    c.post()
    assert c.take().get("ack") == str(first + 1)
    c.post()
    c.take()
    c.post(type_="terminate")
    assert c.take().get("ack") == str(first + 3)


def test_9_2_the_answer_that_a_client_lacks(bosh, server):
    c = bosh(server.account()).connect()
    c.open(ack=1)
    first = c.post()
    c.post(ack=first - 1)
    c.take()
    c.post(ack=first - 1)
    body = c.take()
    assert body.get("report") == str(first) and int(body.get("time")) >= 0, body.attrib
    # It is still there, until it is acknowledged.
    assert len(read(post(c.server.bosh_port, wrapper(rid=first, sid=c.sid)))) == 0
    c.post()
    c.post()
    c.take()
    assert ended(read(post(c.server.bosh_port, wrapper(rid=first, sid=c.sid))), "item-not-found")


# ---- 10: inactivity ------------------------------------------------------------------

def test_10_who_stays_away_is_gone(own, bosh):
    s = own(inactivity="1s")
    watcher, c = s.client(s.account()), bosh(s.account(), on=s)
    with watcher:
        watcher.login(presence="")
        c.login()
        c.send("<presence to='%s'/>" % watcher.jid)
        watcher.until(lambda e: name(e) == "presence" and e.get("from") == c.jid)
        c.away(1)
        left = watcher.until(lambda e: name(e) == "presence" and e.get("from") == c.jid)
        assert left.get("type") == "unavailable"
        c.post()
        assert ended(c.take(), "item-not-found")


@pytest.mark.parametrize("pauses", [1, 2])
def test_10_a_message_outlasts_a_pause_that_runs_out(own, bosh, pauses):
    s = own()
    c = bosh(s.account(), on=s).login(presence="")
    with s.client(s.account()) as sender, s.client(c.account) as later:
        sender.login()
        c.away(2)
        sender.message(c.bare, "waits")
        sender.settle(c.bare)
        if pauses == 2:
            c.away(2)
        until(lambda: not s.request("session info", jid=c.bare)["ok"])
        later.login().send("<presence/>")
        assert text(later.until(lambda e: name(e) == "message"), "body") == "waits"


def between_requests(c):
    """Returns when the server holds no request of c, which has not paused."""
    c.ping()
    while c.waiting:
        c.post("<iq type='get' id='last'><ping xmlns='urn:xmpp:ping'/></iq>")
        while c.waiting:
            c.take()


def bodies_at_login(s, account):
    with s.client(account) as c:
        c.login().send("<presence/>")
        got = [c.until(lambda e: name(e) == "message")]
        return [text(m, "body") for m in got + c.barrier() if name(m) == "message"]


@pytest.mark.parametrize("end", ["silence", "pause", "kick", "bad rid", "login"])
def test_10_messages_between_two_requests_outlast_the_session(own, bosh, end):
    s = own(inactivity="5s")
    c = bosh(s.account(), on=s).login("page", presence="")
    with s.client(s.account()) as sender:
        sender.login().message(c.bare, "fetched")
        c.until(lambda e: name(e) == "message")
        between_requests(c)
        sender.message(c.bare, "one")
        sender.send("<message to='%s' type='chat'><body>two</body><x xmlns='urn:example' a='/>'/>"
                    "<no-permanent-store xmlns='urn:xmpp:hints'/></message>" % c.jid)
        sender.send("<iq type='get' id='asked' to='%s'><ping xmlns='urn:xmpp:ping'/></iq>" % c.jid)
        sender.settle(c.bare)
        if end == "pause":
            c.away(2)
        elif end == "kick":
            s.ctl("session", "kick", c.jid)
        elif end == "bad rid":
            c.post(rid=c.rid + 100)
        elif end == "login":
            again = bosh(c.account, on=s).login("page", presence="")
            got = [text(again.until(lambda e: name(e) == "message"), "body") for _ in range(2)]
            assert sorted(got) == ["one", "two"]
            return
        else:
            time.sleep(3.5)
            sender.message(c.bare, "three")
        assert sender.until(lambda e: e.get("id") == "asked").get("type") == "error"
        sender.settle(c.bare)
    assert bodies_at_login(s, c.account) == ["one", "two"] + ["three"] * (end == "silence")


def test_10_another_session_gets_unfetched_messages_once(own, bosh):
    s = own(inactivity="2s")
    c = bosh(s.account(), on=s).login(presence="")
    with s.client(s.account()) as sender, s.client(c.account) as desk:
        sender.login()
        desk.login(presence="")
        between_requests(c)
        sender.message(c.bare, "both")
        sender.message(c.jid, "page")
        assert text(desk.until(lambda e: name(e) == "message"), "body") == "both"
        late = desk.until(lambda e: name(e) == "message")
        if s.nodes and text(late, "body") == "both":       # the session may be at another node
            late = desk.until(lambda e: name(e) == "message")
        assert text(late, "body") == "page" and child(late, "delay") is not None


def test_10_stream_management_alone_answers_for_unfetched_messages(own, bosh):
    s = own(inactivity="2s")
    c = bosh(s.account(), on=s).login(presence="")
    c.send("<enable xmlns='urn:xmpp:sm:3'/>")
    c.until(lambda e: name(e) == "enabled")
    with s.client(s.account()) as sender:
        sender.login()
        between_requests(c)
        sender.send("<iq type='get' id='asked' to='%s'><ping xmlns='urn:xmpp:ping'/></iq>" % c.jid)
        assert sender.until(lambda e: e.get("id") == "asked").get("type") == "error"
        assert sender.settle(c.bare) == []


def test_10_who_hangs_up_is_gone(own, bosh):
    """The end of a connection is heard while a request waits; nobody waits for its time to pass."""
    s = own(inactivity="1s")
    with s.client(s.account()) as watcher:
        watcher.login(presence="")
        c = bosh(s.account(), on=s).login()
        c.send("<presence to='%s'/>" % watcher.jid)
        watcher.until(lambda e: name(e) == "presence" and e.get("from") == c.jid)
        c.post()
        c.kill()
        left = watcher.until(lambda e: name(e) == "presence" and e.get("from") == c.jid)
        assert left.get("type") == "unavailable"


def test_10_who_hangs_up_misses_nothing(c, bosh, server):
    d = bosh(server.account()).login()
    c.post()
    rid = c.rid
    c.kill()
    d.message(c.jid, "still there")
    d.ping()
    # The same request again, or the next one.
    c.post(rid=rid)
    c.post()
    assert text(c.expect("message"), "body") == "still there"


@pytest.mark.parametrize("end", ["inactivity", "login"])
def test_10_messages_for_a_closed_page_wait_for_the_next_login(make_server, bosh, connect, end):
    settings = {"inactivity": "2s"} if end == "inactivity" else {}
    s = make_server({"server": {"workers": 1}, "host_types": {"people": {"plugins": {"bosh": settings}}}},
                    start=False)
    s.bosh_port = s.add_http(unsafe_plain_without_tls=True)
    friend = connect(s.start().account(), server=s, presence="")
    c = bosh(s.account(), on=s).login("page", presence="")
    c.ping()
    c.send("<presence to='%s'/>" % friend.jid)
    friend.until(lambda e: e.get("from") == c.jid)
    held = c.waiting[-1][1].sock
    held.shutdown(socket.SHUT_WR)
    while held.recv(4096):
        pass
    friend.ping()
    friend.message(c.bare, "are you there?")
    if end == "inactivity":
        friend.until(lambda e: e.get("type") == "unavailable")
    else:
        friend.ping()
    again = connect(c.account, "page", server=s)
    again.send("<presence/>")
    assert text(again.until(lambda e: name(e) == "message"), "body") == "are you there?"


def test_10_pause(c, bosh, server):
    """All requests are answered, the pause without what waits; it comes later."""
    d = bosh(server.account()).login()
    c.post()
    c.post(pause=60)
    assert len(c.take()) == 0 and len(c.take()) == 0
    d.message(c.jid, "while you were away")
    d.ping()
    assert text(c.expect("message"), "body") == "while you were away"


def test_10_a_pause_can_be_one_request_more(c):
    c.post()
    c.post()
    c.take()
    c.post(pause=120)
    assert len(c.take()) == 0 and len(c.take()) == 0
    c.ping()


def test_10_a_pause_that_is_too_long(c):
    c.post(pause=121)
    assert ended(c.take(), "policy-violation")


# ---- 11, 12: overactivity, polling ---------------------------------------------------

def test_11_too_many_simultaneous_requests(c):
    """The third comes before any answer: its content waits for that of the first."""
    with Http(c.bosh_port) as h:
        rid = c.rid
        h.send(b"".join(request(wrapper(rid=rid + n, sid=c.sid)) for n in (4, 1)))
        assert ended(read(h.answer()), "item-not-found")


def test_12_polling(bosh, server):
    c = bosh(server.account()).connect()
    c.open(hold=0)
    assert c.session.get("hold") == "0" and c.session.get("requests") == "1"
    assert int(c.session.get("polling")) == 5
    assert int(c.session.get("inactivity")) > 30 + 5
    c.scram()                        # each answer has what its request led to
    c.bind()
    c.ping()
    c.post()
    assert len(c.take()) == 0
    c.post()
    assert ended(c.take(), "policy-violation")


def test_12_polling_by_no_wait(bosh, server):
    c = bosh(server.account()).connect()
    c.open(wait=0)
    assert c.session.get("wait") == "0" and c.session.get("polling")
    c.plain()
    c.bind()


# ---- 13: terminating -----------------------------------------------------------------

def test_13_termination_with_a_payload(c, server):
    with server.client(server.account()) as watcher:
        watcher.login(presence="")
        c.send("<presence to='%s'/>" % watcher.jid)
        watcher.until(lambda e: name(e) == "presence" and e.get("from") == c.jid)
        c.post("<presence type='unavailable' to='%s' xmlns='jabber:client'><status>bye</status>"
               "</presence>" % watcher.jid, type_="terminate")
        # On the oldest connection; the other gets an empty one.
        assert ended(c.take())
        assert len(c.take()) == 0 and c.answers[-1].get("type") is None
        left = watcher.until(lambda e: name(e) == "presence" and e.get("from") == c.jid)
        assert text(left, "status") == "bye"
        c.post()
        assert ended(c.take(), "item-not-found")


# ---- 14: request ids -----------------------------------------------------------------

def test_14_2_requests_in_another_order(c, bosh, server):
    d = bosh(server.account()).login()
    c.away()
    rid = c.rid
    c.post("<message to='%s'><body>two</body></message>" % d.jid, rid=rid + 2)
    c.post("<message to='%s'><body>one</body></message>" % d.jid, rid=rid + 1)
    assert [text(d.expect("message"), "body") for _ in range(2)] == ["one", "two"]


def test_14_2_an_unexpected_rid(c, server):
    body = read(post(c.server.bosh_port, wrapper(rid=c.rid + 100, sid=c.sid)))
    assert ended(body, "item-not-found")
    c.post()
    while c.waiting:
        assert c.take().get("type") == "terminate"


def test_14_3_an_answer_again(c, bosh, server):
    """The connection broke before the answer came: the same request gets the same answer."""
    d = bosh(server.account()).login()
    d.message(c.jid, "once")
    rid = c.post()
    while rid in [r for r, _ in c.waiting]:
        c.take()
    before = mk.to_str([a for a in c.answers if len(a)][-1])
    for _ in range(2):
        again = read(post(c.server.bosh_port, wrapper(rid=rid, sid=c.sid)))
        assert mk.to_str(again) in (before, mk.to_str(c.answers[-1]))
    c.ping()


def test_14_3_a_request_that_waits_comes_again(c, bosh, server):
    d = bosh(server.account()).login()
    while len(c.waiting) > 1:
        c.take()
    if not c.waiting:
        c.post()
    rid, old = c.waiting[0]
    with Http(c.server.bosh_port) as h:
        h.send(request(wrapper(rid=rid, sid=c.sid)))
        # Of two connections nobody knows which request comes first.
        came = select.select([old.sock, h.sock], [], [], TIMEOUT)[0]
        first, latest = (old, h) if old.sock in came else (h, old)
        assert read(first.answer()).get("type") == "error"
        d.message(c.jid, "to the latest")
        assert text(read(latest.answer())[0], "body") == "to the latest"
    c.waiting.pop(0)
    c.ping()


def test_14_3_an_answer_that_is_not_kept_any_more(c, server):
    for _ in range(3):
        c.ping()
    body = read(post(c.server.bosh_port, wrapper(rid=c.rid - 4, sid=c.sid)))
    assert ended(body, "item-not-found")


# ---- 15: keys ------------------------------------------------------------------------

def test_15_key_sequence(bosh, server):
    old, new = keys("seed", 3), keys("another", 3)
    c = bosh(server.account()).connect()
    c.open(newkey=old.pop())
    c.post(key=old.pop().upper())
    c.post(key=old.pop(), newkey=new.pop())
    c.take()
    c.post(key=new.pop())
    c.take()
    c.post(key="0" * 40)
    while not ended(c.take(), "item-not-found"):
        pass


def test_15_no_key(bosh, server):
    c = bosh(server.account()).connect()
    c.open(newkey=keys("seed", 3)[-1])
    c.post()
    assert ended(c.take(), "item-not-found")


# ---- 17: errors ----------------------------------------------------------------------

def test_17_1_clients_that_know_statuses_only(server):
    """Those that named no version."""
    sid = read(begin(server, ver=None)).get("sid")
    assert post(server.bosh_port, wrapper(rid=1573741900, sid=sid)).status == 404
    sid = read(begin(server, ver=None)).get("sid")
    assert post(server.bosh_port, wrapper(rid=1573741821, sid=sid, pause=999)).status == 403


@pytest.mark.parametrize("bad", [
    "<body/>", "<body xmlns='%s'/>" % BOSH, "<body rid='1' xmlns='%s'>" % BOSH, "no XML", "<", "<>",
    "<body rid='-1' xmlns='%s'/>" % BOSH, "<body rid='9007199254740993' xmlns='%s'/>" % BOSH,
    "<body rid='1' rid='2' xmlns='%s'/>" % BOSH, "<a rid='1' xmlns='%s'/>" % BOSH,
    "<body rid='1' xmlns='%s'></bodi>" % BOSH, "<body rid='1' xmlns='%s'/><x/>" % BOSH,
    "<body rid='1' a='<' xmlns='%s'/>" % BOSH, "<body rid='&x;' xmlns='%s'/>" % BOSH,
    "<body rid='1' xmlns='%s'></ body>" % BOSH, "<body rid='1' xmlns='%s'>body>" % BOSH,
])
def test_17_2_bad_request(server, bad):
    assert ended(read(post(server.bosh_port, bad)), "bad-request")


def test_a_declaration_and_another_prefix(server):
    text_ = ("\n<?xml version='1.0' encoding='utf-8'?>\n<b:body rid=\"7\" to='meerkat.test' "
             "xmlns:b='%s'>\n</b:body >\n" % BOSH)
    assert read(post(server.bosh_port, text_)).get("sid")


def test_17_2_remote_stream_error(c, bosh, server):
    """XEP-0206 6: what came before it, then the error itself."""
    c.post("<presence/><bad/>")
    body = c.take()
    while not ended(body, "remote-stream-error"):
        body = c.take()
    error = child(body, "error", NS.STREAM)
    assert error is body[-1] and child(error, None, NS.STREAMS) is not None
    assert [name(x) for x in body][:-1] in ([], ["presence"])


@pytest.mark.parametrize("bad,condition", [
    ("text", "not-well-formed"), ("</body><body>", "not-well-formed"), ("<a", "not-well-formed"),
    ("<!-- a comment -->", "restricted-xml"), ("<?a b?>", "restricted-xml"),
    ("<?xml version='1.0'?><message/>", "restricted-xml"),
    ("<message>&entity;</message>", "restricted-xml"),
])
def test_6_what_may_not_be_in_a_body(c, bad, condition):
    c.post(bad)
    while not ended(c.take(), "remote-stream-error"):
        pass
    assert child(child(c.answers[-1], "error"), condition, NS.STREAMS) is not None


def test_a_client_hears_later_why_it_is_over(bosh, server):
    """No request waited when the stream ended."""
    c = bosh(server.account()).login()
    c.away()
    with server.client(c.account) as other:
        other.login(resource=c.resource)
        c.post()
        assert ended(c.take(), "remote-stream-error")
        assert child(c.answers[-1][-1], "conflict", NS.STREAMS) is not None
        other.ping()


def test_17_2_system_shutdown(own, bosh):
    s = own({"server": {"workers": 4}})
    clients = [bosh(s.account(), on=s).login() for _ in range(6)]
    for c in clients:
        c.post()
        while len(c.waiting) > 1:
            c.take()
    for node in s.nodes or [s]:
        node.stop()
    for c in clients:
        assert ended(c.take(), "system-shutdown")


# ---- 18, 19: HTTP, security ----------------------------------------------------------

def test_other_methods(server):
    with Http(server.bosh_port) as h:
        a = h.get("/http-bind")
        assert a.status == 200 and b"BOSH" in a.body
        assert h.get("/http-bind", method="PUT").status == 405
        a = h.get("/http-bind", method="OPTIONS", Origin="http://x.example",
                  Access_Control_Request_Method="POST",
                  Access_Control_Request_Headers="content-type")
        assert a.status == 200 and a.body == b""
        assert a["access-control-allow-origin"] == "*"
        assert "POST" in a["access-control-allow-methods"]
        assert a["access-control-allow-headers"] == "content-type"
        h.send(request(""))
        assert h.answer().status == 400


def test_only_some_sites(own):
    s = own(origins=["https://web.example.org"])
    first = wrapper(rid=1, to="meerkat.test")
    a = post(s.bosh_port, first, Origin="https://web.example.org")
    assert read(a).get("sid") and a["access-control-allow-origin"] == "*"
    assert post(s.bosh_port, first, Origin="https://evil.example").status == 403
    assert post(s.bosh_port, first).status == 200


def test_host_meta(server):
    """XEP-0156."""
    with Http(server.bosh_port) as h:
        links = json.loads(h.get("/.well-known/host-meta.json").body)["links"]
    assert {"rel": "urn:xmpp:alt-connections:xbosh",
            "href": "https://chat.meerkat.test/x/http-bind"} in links


def test_19_1_what_began_encrypted_goes_on_so(bosh, server):
    c = bosh(server.account())
    c.secure = True
    c.bosh_port = c.server.tls_port
    c.login(mechanism="PLAIN")
    assert not any(m.endswith("-PLUS") for m in c.mechanisms)    # connections come and go
    body = read(post(c.server.bosh_port, wrapper(rid=c.rid + 1, sid=c.sid, type_="terminate")))
    assert ended(body, "item-not-found")
    c.ping()                         # it did no harm


def test_no_passwords_in_clear(bosh, server):
    c = bosh(server.account())
    c.bosh_port = server.plain_port
    c.start()
    assert "PLAIN" not in c.mechanisms and "SCRAM-SHA-256" in c.mechanisms
    c.scram()
    c.bind()


# ---- XEP-0206 5: login ---------------------------------------------------------------

def test_5_login_of_each_kind(bosh, server):
    account = server.account()
    for mechanism in "PLAIN", "SCRAM-SHA-1", "SCRAM-SHA-256":
        bosh(account).login(mechanism=mechanism).ping()
    c = bosh(account).start()
    el = c.sasl2(inline="<bind xmlns='%s'/>" % NS.BIND2)
    assert child(el, "bound", NS.BIND2) is not None
    assert c.recv().tag == "{%s}features" % NS.STREAM
    c.ping()


def test_5_wrong_password(bosh, server):
    c = bosh(server.account()).start()
    with pytest.raises(mk.AuthFailed):
        c.plain(password="wrong")
    c.plain()
    c.bind()
    c.ping()


def test_5_a_restart_request_with_content(bosh, server):
    """The content is ignored, and so is a missing `to`."""
    c = bosh(server.account()).start()
    c.plain(restart=False)
    c.post("<message to='nobody@meerkat.test'/>", xmpp__restart="1")
    c.reader.events.append(("open", {}))
    assert child(c.opened(), "bind", NS.BIND) is not None
    c.bind()


# ---- with the rest of the server -----------------------------------------------------

def test_between_tcp_and_bosh(bosh, server):
    with server.client(server.account()) as t:
        t.login(presence="")
        b = bosh(server.account()).login(presence="")
        b.message(t.jid, "one")
        assert text(t.expect("message"), "body") == "one"
        t.message(b.jid, "two")
        assert text(b.expect("message"), "body") == "two"


def test_a_session_is_resumed(bosh, server):
    """XEP-0198: what BOSH lost comes again, over BOSH or TCP."""
    a, b = bosh(server.account(), BoshSmClient).login(presence=""), bosh(server.account()).login()
    a.enable()
    a.answers_r = a.answers
    b.message(a.jid, "one")
    b.ping()
    kept, handled = a.id, a.handled
    a.kill()                         # never to come back
    c = bosh(a.account, BoshSmClient).start()
    c.plain()
    c.send("<resume xmlns='%s' h='%d' previd='%s'/>" % (NS.SM, handled, kept))
    c.until(lambda e: name(e) == "resumed")
    assert text(c.until(lambda e: name(e) == "message"), "body") == "one"


def test_the_session_list_names_the_client(c, server):
    line = [x for x in server.ctl("session", "list").stdout.splitlines() if c.jid in x]
    assert len(line) == 1 and "127.0.0.1" in line[0]


def test_who_does_not_fetch_is_slow(own, bosh):
    """limits.write_timeout, from when the output is congested."""
    s = own({"limits": {"output": "64KB", "write_timeout": "1s"}})
    a, b = bosh(s.account(), on=s).login(), s.client(s.account())
    with b:
        b.login(presence="")
        a.send("<presence to='%s'/>" % b.jid)
        b.until(lambda e: name(e) == "presence" and e.get("from") == a.jid)
        while a.waiting:
            b.message(a.jid, "takes the request")
            a.take()
        for _ in range(20):
            b.message(a.jid, "x" * 8000)
        left = b.until(lambda e: name(e) == "presence" and e.get("from") == a.jid)
        assert left.get("type") == "unavailable"
        a.post()
        assert ended(a.take(), "item-not-found")


def test_an_answer_larger_than_the_limit(own, bosh):
    s = own({"limits": {"output": "64KB"}})
    a, b = (bosh(s.account(), on=s).login() for _ in range(2))
    b.message(a.jid, "x" * 100000)
    assert len(text(a.expect("message"), "body")) == 100000


def test_who_has_logged_in_is_not_counted(own, bosh):
    """limits.preauth_per_address: connections of sessions that have logged in, and those."""
    s = own({"limits": {"preauth_per_address": 4}})
    clients = [bosh(s.account(), on=s).login() for _ in range(8)]
    for c in clients:
        c.ping()
    with Http(s.bosh_port) as h:
        answers = []
        for _ in range(5):
            h.send(request(wrapper(rid=1, to="meerkat.test", ver="1.6")))
            answers.append(read(h.answer()))
    assert answers[0].get("sid") and ended(answers[-1], "policy-violation")


def test_the_plugin_stops(own, bosh):
    s = own()
    c = bosh(s.account(), on=s).login()
    c.post()
    while len(c.waiting) > 1:
        c.take()
    s.ctl("plugin", "stop", "bosh")
    assert ended(c.take(), "system-shutdown")
    assert post(s.bosh_port, wrapper(rid=1, to="meerkat.test")).status == 404
    s.ctl("plugin", "start", "bosh", "people")
    bosh(c.account, on=s).login().ping()


@pytest.mark.parametrize("has_ended", [False, True])
def test_a_request_out_of_order_is_answered_when_the_plugin_stops(own, bosh, has_ended):
    s = own()
    c = bosh(s.account(), on=s).login()
    c.away()
    if has_ended:
        s.ctl("session", "kick", c.jid)
    c.post(rid=c.rid + 2)
    assert post(s.bosh_port, wrapper(rid=1, sid="none")).status == 200       # the request has arrived
    s.ctl("plugin", "stop", "bosh")
    assert ended(c.take(), "system-shutdown")


def watched(s):
    """The inodes that workers wait for, each with its worker's epoll descriptor."""
    found = {}
    for path in pathlib.Path("/proc/%d/fdinfo" % s.pid).iterdir():
        with contextlib.suppress(FileNotFoundError):
            found.update(dict.fromkeys(re.findall(r"(?m)^tfd:.* ino:(\w+) ", path.read_text()), path.name))
    return found


@mk.without("events", why="it opens a socket for its first event")
@pytest.mark.parametrize("secure", [False, True])
def test_connections_follow_their_session(make_server, bosh, secure):
    """Each of ten connections comes to any of four workers. Its second request is read by the session's."""
    s = make_server({"server": {"workers": 4}, "host_types": {"people": {"plugins": {"bosh": {}}}}},
                    start=False)
    s.bosh_port = s.add_http(tls="direct") if secure else s.add_http()
    c = bosh(s.start().account(), on=s)
    c.secure = secure
    c.login()
    c.away()
    before, used = watched(s), []
    for _ in range(10):
        used += c.free
        c.free = []
        c.away()
        c.away()
    c.free += used
    workers = [worker for inode, worker in watched(s).items() if inode not in before]
    assert workers == 10 * workers[:1] != []
    c.ping()


def test_metrics(c, server):
    with Http(server.bosh_port) as h:
        found = re.search(rb'meerkat_bosh_sessions\{[^}]*\} (\d+)', h.get("/metrics").body)
    assert found and int(found[1]) >= 1

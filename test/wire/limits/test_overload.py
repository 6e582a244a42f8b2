"""A server that has more to do than it can: clients wait, and are not turned away or disconnected."""

import select

from mk import NS
from mk.process import freeze, thaw
from mk.tlsbind import client_hello

TLS_HANDSHAKE = b"\x16"
PING = "<iq type='get' id='%s'><ping xmlns='urn:xmpp:ping'/></iq>"
UNANSWERED = "<iq type='result' id='nothing'/>"


def test_a_crowd_waits_instead_of_pushing_out_those_who_came_first(make_server, connect):
    """More clients than limits.preauth_total come at once. None is closed before it has had an answer."""
    s = make_server({"limits": {"preauth_total": 150, "preauth_per_address": 0}, "server": {"workers": 1}})
    hello = client_hello(s.domain)
    freeze(s.pid)
    try:
        crowd = [connect(server=s).connect(s.port_tls) for _ in range(500)]
        for c in crowd:
            c.send(hello)
    finally:
        thaw(s.pid)
    assert [c.sock.recv(1) for c in crowd] == [TLS_HANDSHAKE] * len(crowd)
    assert "\nmeerkat_clients_waiting 0\n" in s.ctl("metrics").stdout


def test_a_login_that_makes_progress_is_not_closed_for_a_new_client(make_server, connect):
    """Otherwise a crowd that is larger than limits.preauth_total would never get in."""
    s = make_server({"limits": {"preauth_total": 2}, "server": {"workers": 1}})
    accounts, established = [s.account() for _ in range(3)], connect(s.account(), server=s)
    first, second, late = (connect(server=s) for _ in accounts)
    first.account, second.account, late.account = accounts
    first.connect(s.port_plain).open()
    second.connect(s.port_plain).open()
    late.connect(s.port_plain).send(late.stream_header())
    for _ in range(3):
        established.ping()
    assert not select.select([late.sock], [], [], 0)[0]
    first.plain()
    first.bind()
    assert late.sock.recv(1)
    second.plain()
    second.bind()


def test_an_acknowledgement_that_the_server_has_not_read_is_not_overdue(make_server, sm):
    """The limit of stanzas stands for an overload here: the server reads the <a/> after 3 seconds. The queue
    is full meanwhile, and the time for an acknowledgement passes."""
    s = make_server({"limits": {"stanza_rate": 2, "stanza_burst": 2}, "host_types": {"people": {"plugins": {
        "sm": {"max_unacked": 1, "ack_timeout": "1s"}}}}})
    c = sm(s.account(), server=s).login()
    c.enable()
    c.answers = False
    c.send(PING % "a" + PING % "b" + UNANSWERED * 7 + "<a xmlns='%s' h='2'/>" % NS.SM + PING % "c")
    assert [c.answer(id_).get("type") for id_ in "abc"] == ["result"] * 3

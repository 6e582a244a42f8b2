"""Traces for OpenTelemetry (plugin otel): the one of a message, across plugins. test_cluster_commands.py
has one across nodes."""

import os
import subprocess

import mk
import pytest
from mk.otlp import Collector, spans


@pytest.fixture
def collector():
    c = Collector()
    yield c
    c.close()


def trace_of(got, to, **steps):
    """That of a message to this address, once it has spans with these names."""
    for trace in spans(got).values():
        names = {s["name"] for s in trace}
        if any(s["about"]["xmpp.stanza"] == "message" and s["about"]["xmpp.to"] == to for s in trace) and \
                set(steps) <= names:
            return trace
    return None


def test_a_message_has_a_trace_across_plugins(make_server, connect, collector):
    s = make_server(collector.plugin(addresses=True))
    alice, bob = connect(s.account(), server=s, presence=""), connect(s.account(), server=s, presence="")
    collector.status = 503                     # and is tried again
    alice.message(bob.jid, "Hello")
    bob.expect("message")
    collector.wait(lambda t: len(t) > 0, "tries")
    collector.status = 200
    wanted = {"stanza_in": 1, "stanza_deliver": 1, "stanza_out": 1}
    trace = trace_of(collector.wait(lambda g: trace_of(g, str(bob.jid), **wanted)), str(bob.jid), **wanted)
    by_name = {x["name"]: x for x in trace}
    first = by_name["stanza_in"]
    assert "parentSpanId" not in first and first["kind"] == 2
    assert first["about"]["xmpp.from"] == str(alice.jid)
    assert by_name["stanza_deliver"]["parentSpanId"] == first["spanId"]
    assert by_name["stanza_in stanza-id"]["parentSpanId"] == first["spanId"]
    assert by_name["stanza_deliver message"]["parentSpanId"] == by_name["stanza_deliver"]["spanId"]
    assert len({x["spanId"] for x in trace}) == len(trace)
    assert "Hello" not in b"".join(body for _, body in collector.got).decode()


@pytest.mark.parametrize("settings, why", [
    ({"url": "ftp://localhost/"}, "no address"),
    ({"url": "http://127.0.0.1:1/", "header": "x"}, "NAME: VALUE")])
def test_settings_that_can_not_be(settings, why):
    s = mk.Server({"host_types": {"people": {"plugins": {"otel": settings}}}})
    try:
        s.write_config()
        p = subprocess.run([os.path.join(s.build, "meerkatd"), "--check", "-c", s.path("meerkat.yml")],
                           capture_output=True, text=True, timeout=60)
        assert p.returncode != 0 and why in p.stdout + p.stderr
    finally:
        s.close()

"""One account sends at line rate: the short form of test/bench/abuse, and the back-pressure behind it."""

import os
import contextlib
import select
import sqlite3
import subprocess
import sys
import time

import pytest

from mk import name
from mk.api import basic
from mk.http import Http
from mk.server import BUILD, ROOT, Server

pytestmark = pytest.mark.real_time("runs a benchmark")


@pytest.mark.heavy
def test_others_lose_nothing_in_any_way_of_abuse():
    run = subprocess.run([sys.executable, os.path.join(ROOT, "test", "bench", "abuse"), "--short", "--build",
                          BUILD], capture_output=True, text=True)
    assert run.returncode == 0, run.stdout + run.stderr


def test_more_requests_than_the_window_are_all_answered_in_order(account, connect):
    """Each needs a job, so reading pauses again and again."""
    me = account()
    sessions = [connect(me, resource="r%d" % k) for k in range(2)]
    for c in sessions:
        c.send("".join("<iq type='get' id='%d'><query xmlns='jabber:iq:private'><x xmlns='urn:example'/>"
                       "</query></iq>" % k for k in range(300)))
    for c in sessions:
        answers = [c.until(lambda e: name(e) == "iq") for _ in range(300)]
        assert [(a.get("id"), a.get("type")) for a in answers] == [(str(k), "result") for k in range(300)]


STORE = "<iq type='set' id='%d'><query xmlns='jabber:iq:private'><x xmlns='urn:example'>%d</x></query></iq>"


class Rivals:
    """A busy account, whose 40 writes exceed what it can have saved, and another one."""

    WRITES = 40

    def __init__(self, make_server, connect, share):
        self.server = make_server({"limits": {"account_share": share}, "storage": {"default": "sqlite"}})
        self.busy, self.other = (connect(self.server.account(), server=self.server) for _ in range(2))

    def make_other_wait(self):
        time.sleep(0.2)                # until its earlier work is paid for
        with contextlib.closing(sqlite3.connect(self.server.path("data", "meerkat.db"))) as db:
            db.execute("BEGIN IMMEDIATE")
            self.other.send(STORE % (0, time.monotonic_ns()))
            time.sleep(0.05)
        assert self.other.answer("0").get("type") == "result"

    def begin_writes(self):
        self.busy.send("".join(STORE % (k, time.monotonic_ns()) for k in range(self.WRITES)))

    def end_writes(self):
        answers = [self.busy.until(lambda e: name(e) == "iq") for _ in range(self.WRITES)]
        assert [(a.get("id"), a.get("type")) for a in answers] == [
            (str(k), "result") for k in range(self.WRITES)]

    def is_delayed(self):
        return "\nmeerkat_account_delays_total " in self.server.ctl("metrics").stdout

    def until_delayed(self, meanwhile=lambda: None):
        """Several times, since on a slow machine the other account may count as busy, too."""
        for _ in range(20):
            self.make_other_wait()
            self.begin_writes()
            is_delayed = self.is_delayed()
            if is_delayed:
                meanwhile()
            self.end_writes()
            if is_delayed:
                return
        pytest.fail("the account was never delayed")


def test_an_account_beyond_its_share_is_delayed_and_loses_nothing(make_server, connect):
    r = Rivals(make_server, connect, 5)
    r.until_delayed(lambda: connect(r.busy.account, server=r.server).ping())


@pytest.mark.simulated(only=True)
def test_stanzas_that_were_read_before_the_debt_run_with_rests(make_server, connect):
    """All are read at once, and wait for the account. Without rests they take no virtual time."""
    r = Rivals(make_server, connect, 2)
    r.make_other_wait()
    began = time.monotonic()
    r.busy.send("".join("<iq type='set' id='%d'><query xmlns='jabber:iq:roster'>"
                        "<item jid='u%d@meerkat.test'/></query></iq>" % (k, k) for k in range(10)))
    assert [r.busy.answer(str(k)).get("type") for k in range(10)] == ["result"] * 10
    assert 0.1 < time.monotonic() - began < 0.6


@pytest.mark.simulated(only=True)
def test_the_events_of_those_stanzas_are_sent_with_rests_too(make_server, connect):
    """The events wait behind all the requests, and sending them is most of the work."""
    r = Rivals(make_server, connect, 2)
    pubsub = "<pubsub xmlns='http://jabber.org/protocol/pubsub'>%s</pubsub>"
    r.server.command("roster subscription", user=r.busy.bare, contact=r.other.bare, subscription="both")
    create = "<create node='n'/>"
    for c, request in (r.busy, create), (r.other, "<subscribe node='n' jid='%s'/>" % r.other.jid):
        assert c.iq("set", pubsub % request, r.busy.bare).get("type") == "result"
    time.sleep(1)
    r.make_other_wait()
    publish = pubsub % "<publish node='n'><item><x xmlns='urn:example'/></item></publish>"
    r.busy.send("".join("<iq type='set' id='%d'>%s</iq>" % (k, publish) for k in range(10)))
    times = []
    for _ in range(10):
        r.other.until(lambda e: name(e) == "message")
        times.append(time.monotonic())
    assert 0.05 < times[-1] - times[0] < 0.6


def test_without_a_share_nobody_is_delayed(make_server, connect):
    r = Rivals(make_server, connect, 0)
    r.make_other_wait()
    r.begin_writes()
    r.end_writes()
    assert not r.is_delayed()


def test_a_delayed_account_stays_connected_in_an_upgrade(make_server, connect):
    r = Rivals(make_server, connect, 5)
    r.until_delayed(lambda: r.server.ctl("upgrade"))


def test_http_requests_of_an_account_wait_for_those_in_progress():
    """`100 Continue` shows that a request is in progress: it stays so until its body has come."""
    body = '{"query": "{ __typename }"}'
    s = Server({"server": {"workers": 1}})
    port = s.add_http()

    def begin(who):
        h = Http(port)
        h.send("POST /api/graphql HTTP/1.1\r\nHost: meerkat.test\r\nAuthorization: %s\r\n"
               "Content-Type: application/json\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n" % (
                   basic(who.jid, who.password), len(body)))
        return h

    def admitted(h):
        assert h.answer().status == 100
        return h

    def finish(h):
        with h:
            h.send(body)
            assert h.answer().status == 200

    try:
        busy, other = s.start().account(), s.account()
        first = [admitted(begin(busy)) for _ in range(8)]
        gone, ninth = begin(busy), begin(busy)
        finish(admitted(begin(other)))
        assert not select.select([gone.sock, ninth.sock], [], [], 0)[0]
        gone.close()
        finish(first.pop())
        finish(admitted(ninth))
        waiting = [admitted(begin(busy)), begin(busy)]
        s.stop()                       # with requests in progress, and one that waits
        for h in first + waiting:
            h.close()
    finally:
        s.close()

"""One account sends at line rate: the short form of test/bench/abuse, and the back-pressure behind it."""

import os
import select
import subprocess
import sys

import pytest

from mk import name
from mk.api import basic
from mk.http import Http
from mk.server import BUILD, ROOT, Server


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

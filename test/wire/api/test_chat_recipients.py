"""A send by the chat commands to a name without an account, and what a send to an account costs."""

import contextlib
import itertools
import re
import types

import pytest

from mk import text
from mk.api import Api
from mk.backends import metric
from mk.dqlite import eventually
from mk.nodes import Nodes
from support.chat import App, changes, listen
from support.filter import judge  # noqa: F401

PLUGINS = {"default": {}, "silent": {"offline": {"report_unknown": False, "report_removed": False}},
           "only-removed": {"offline": {"report_unknown": False}},
           "antispam": {"antispam": {"messages": "hold"}}}


def named(local, domain):
    return types.SimpleNamespace(jid="%s@%s" % (local, domain))


def is_told_by_xmpp(client, to):
    sent = client.message(to.jid, "Are you there?", "chat")
    errors = [e for e in client.settle(to.jid) + client.barrier() if e.get("id") == sent]
    return any("no such account" in "".join(e.itertext()) for e in errors)


@pytest.mark.parametrize("plugins", PLUGINS)
def test_a_user_learns_what_xmpp_tells_her(make_server, connect, plugins):
    s = listen(make_server(changes(**PLUGINS[plugins]), start=False)).start()
    apps = {"own": App(s), "stranger": App(s, s.account(domain=s.other))}
    names = {"account": s.account(), "removed": s.account(), "unused": named("nobody", s.domain)}
    for app in apps.values():
        app.send(names["removed"], "while he is there")
    s.ctl("account", "unregister", names["removed"].jid)
    told = set()
    for (who, app), (state, to) in itertools.product(apps.items(), names.items()):
        answers = [app.post(to, text="a"), app.post(to, text="b", client_id="c1"),
                   app.post(to, text="b", client_id="c1")]
        if is_told_by_xmpp(connect(app.account, server=s), to):
            told.add((who, state))
        expected = (404, "not-found") if (who, state) in told else (200, None)
        assert [(status, answer.get("code")) for status, answer in answers] == [expected] * 3, (who, state)
    assert plugins != "default" or told == {("own", "removed"), ("own", "unused"), ("stranger", "removed")}
    assert plugins != "silent" or not told


def test_the_same_send_passes_once_the_account_exists(make_server):
    s = listen(make_server(changes(), start=False)).start()
    alice = App(s)
    assert alice.post(named("bob", s.domain), text="hello", client_id="c1")[0] == 404
    bob = App(s, s.account("bob"))
    alice.send(bob, "hello", client_id="c1")
    assert bob.entry(alice, "c1")["text"] == "hello"


def test_a_filtered_message_makes_no_chat(make_server, judge):  # noqa: F811
    s = listen(make_server(changes(filter={"url": judge.url}), start=False)).start()
    alice, bob, carol = App(s), App(s), App(s)
    alice.post(bob, text="spam")
    alice.send(carol, "hello")
    eventually(lambda: carol.jid in alice.chats())
    assert list(alice.chats()) == [carol.jid]


def test_each_node_reports_the_names_of_all_nodes():
    with contextlib.closing(Nodes(3, changes())) as nodes:
        servers = list(map(listen, nodes))
        nodes.start().agree()
        for s, k in itertools.product(servers, range(4)):
            alice, bob = App(s), s.account()
            assert alice.post(named("nobody%d" % k, s.domain), text="a")[0] == 404
            alice.send(bob, "a")
        servers[0].ctl("account", "unregister", bob.jid)
        eventually(lambda: alice.post(bob, text="a")[0] == 404)


def test_sends_to_an_account_take_no_storage_call_and_no_job_of_their_own(make_server, connect):
    """The same messages by POST /api/messages show what the other plugins do with them."""
    s = listen(make_server(changes(**{"client-api": {}}), start=False)).start()
    alice, bob = App(s), connect(s.account(), server=s, presence="")

    def counts():
        jobs = re.search(r'job_wait_usec_count\{pool="ctl"\} (\d+)', s.ctl("metrics").stdout)
        return metric(s, "storage_operations_total"), int(jobs[1])

    def costs(path, **body):
        before = counts()
        with Api(s.http, alice.who) as api:
            for _ in range(40):
                assert api("POST", path, body)[0] == 200
                bob.until(lambda e: text(e, "body"))
        return [a - b for a, b in zip(counts(), before)]

    alice.send(bob.account, "the first")
    bob.until(lambda e: text(e, "body"))
    # Periodic work may fall into a round.
    usual_calls, _ = min(costs("/api/messages", to=bob.bare, body="a") for _ in range(3))
    path = "/api/v1/accounts/%s/chats/%s/messages" % (alice.jid, bob.bare)
    calls, jobs = min(costs(path, text="a") for _ in range(3))
    assert calls < usual_calls + 30 and jobs < 20

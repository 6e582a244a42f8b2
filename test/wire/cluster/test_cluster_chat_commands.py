"""The chat commands on any node or region, and while the database is away."""

import contextlib

from mk import database
from mk.dqlite import eventually
from mk.nodes import Nodes, where
from mk.regions import Regions
from support.chat import App, Group, changes, listen


def converse(servers, alice, bob, group):
    """Each step asks the next server."""
    for hers, his in (bob, alice), (group, group):
        for server in servers:
            App(server, alice.account).send(hers, "once", client_id="c1")
        for k, server in enumerate(servers):
            her, him = App(server, alice.account), App(server, bob.account)
            m = him.entry(his, her.send(hers, "draft"))
            path = "/chats/%s/messages/%s" % (hers.jid, m["id"])
            him.entry(his, her.ok("PUT", path, {"text": "final %d" % k})["client_id"])
            eventually(lambda: him.chats()[his.jid]["last"]["text"] == "final %d" % k)
            him.ok("PUT", "/chats/%s/read" % his.jid, {"id": m["id"]})
            eventually(lambda: him.chats()[his.jid]["unread"] == 0)
            eventually(lambda: her.positions(hers) == {bob.jid: m["id"]})
        assert bob.texts(his) == ["once"] + ["draft"] * len(servers)


def account_at(server, node):
    return server.account(next(name for name in ("%s%d" % (node, k) for k in range(100))
                               if where(server, "%s@%s" % (name, server.domain)) == node))


def test_any_node_serves_any_account():
    # With dqlite, the database outlasts the loss of a node only if there are three.
    with contextlib.closing(Nodes(3, changes())) as nodes:
        a, b, _ = map(listen, nodes)
        nodes.start().agree()
        alice, bob = App(a, account_at(a, "a")), App(a, account_at(a, "b"))
        converse([a, b], alice, bob, Group(a, alice, bob))

        b.ctl("plugin", "stop", "chat")
        assert bob.post(alice, text="a")[0] == bob("GET", "/chats")[0] == 503
        b.ctl("plugin", "start", "chat")

        alice.entry(bob, bob.send(alice, "before the loss", client_id="c2"))
        bob.entry(alice, "c2")
        b.kill()
        eventually(lambda: bob.post(alice, text="before the loss", client_id="c2")[0] == 200)
        alice.entry(bob, bob.send(alice, "end"))
        assert alice.texts(bob)[-3:] == ["draft", "before the loss", "end"]


def test_any_node_searches_reports_and_removes():
    with contextlib.closing(Nodes(2, changes(mam={"search": True}))) as nodes:
        a, b = map(listen, nodes)
        nodes.start().agree()
        alice, bob = App(a, account_at(a, "a")), App(a, account_at(a, "b"))
        names = ("g%d" % k for k in range(100))
        group = Group(a, alice, bob, name=next(
            name for name in names if where(a, "%s@muclight.%s" % (name, a.domain)) == "b"))

        def found():
            return [m["text"] for m in alice.ok("GET", "/search?text=pills")["items"]]

        for hers, his, text in (group, group, "pills 1"), (bob, alice, "pills 2"), (bob, alice, "pills 3"):
            cursor = alice.entry(hers, bob.send(his, text))["cursor"]
            alice.ok("POST", "/chats/%s/reports" % hers.jid, {"cursor": cursor, "reason": "spam"})
        assert found() == ["pills 3", "pills 2", "pills 1"]
        for server in a, b:
            rows = server.command("blocking reports", domain=a.domain)["rows"]
            assert [row["message"]["text"] for row in rows] == found()
        b.ctl("chat", "remove", alice.jid, bob.jid, cursor)
        assert (alice.texts(bob), bob.texts(alice)) == (["pills 2", None], ["pills 2", None])
        bob.send(group, "pills 4")
        a.ctl("mam", "purge-sender", bob.jid)
        assert (found(), alice.texts(group), list(alice.chats())) == ([], [], [group.jid])
        assert alice.ok("GET", "/unread")["messages"] == 0


def test_a_group_and_a_person_in_another_region():
    with Regions(2, changes(), prepare=listen) as regions:
        eu, us = regions["eu"], regions["us"]
        alice, bob = App(eu), App(us)
        group = Group(us, bob, alice)
        eventually(lambda: alice("GET", "/chats/%s/messages" % group.jid)[0] == 200)
        for hers, his in (bob, alice), (group, group):
            for _ in range(2):
                m = alice.entry(hers, alice.send(hers, "once", client_id="c1"))
            edit = alice.ok("PUT", "/chats/%s/messages/%s" % (hers.jid, m["id"]), {"text": "b"})
            bob.entry(his, edit["client_id"])
            assert bob.texts(his) == ["once"]
        assert eu.command("chat history", user=bob.jid, **{"with": alice.jid})["rows"][0]["text"] == "b"


def test_the_database_is_away(make_server):
    db = database.shared("pgsql")
    with contextlib.closing(database.Proxy(db)) as proxy:
        s = listen(make_server(changes(), start=False))
        settings = db.settings_for("chat", host=proxy.host)
        s.config["storage"] = {"default": "pgsql", "backends": {"pgsql": settings}}
        s.start()
        alice, bob = App(s), App(s)
        bob.entry(alice, alice.send(bob, "before"))
        proxy.refuse = True
        proxy.cut()
        assert alice("GET", "/chats")[0] == alice("GET", "/chats/%s/messages" % bob.jid)[0] == 503
        # Only the archive could tell whether this is a repeat.
        assert alice.post(bob, text="refused", client_id="c1")[0] == 503
        alice.send(bob, "meanwhile")
        proxy.refuse = False
        eventually(lambda: alice.post(bob, text="repeated", client_id="c1")[0] == 200, 60)
        bob.entry(alice, "c1")
        assert bob.texts(alice) == ["before", "meanwhile", "repeated"]

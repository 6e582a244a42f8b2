"""What a node knows of block lists that were made at another node (plugins/blocking/owners.c)."""

from contextlib import closing

from mk import database, name
from mk.blocking import block, condition, unblock
from mk.nodes import KIND, Nodes, until_sees, where


def accounts_at(node, node_name, prefix):
    for k in range(1000):
        if where(node, "%s%d@%s" % (prefix, k, node.domain)) == node_name:
            yield node.account(prefix + str(k), password="secret")


def test_a_block_holds_at_the_last_node_without_the_database(connect):
    """An account's successor hears of a change at once. Where that is c, only a batch tells b."""
    with closing(database.of(KIND)) as db, closing(Nodes(3, {"log": {"level": "debug"}}, db)) as nodes:
        nodes.start()
        a, b, c = nodes.servers
        eve = connect(next(accounts_at(b, "b", "eve")), server=b, presence="")
        b.wait_log("accounts with lists are known")
        # A batch is sent after a minute, or when its addresses fill a megabyte.
        long_named = accounts_at(a, "a", "x" * 1000)
        blockers, other = [connect(next(long_named), server=a) for _ in range(8)], next(long_named)
        for client in blockers:
            block(client, eve.bare)
        for _ in range(520):
            unblock(blockers[0], eve.bare)
            block(blockers[0], eve.bare)
        for client in blockers:
            client.close()
        db.stop()
        try:
            a.stop()
            c.stop()
            until_sees(b, a="left", c="left")
            for to in *(client.bare for client in blockers), other.jid:
                eve.message(to, "hello")
                assert not [e for e in eve.settle(to) if name(e) == "message"]
        finally:
            db.start()
        errors = [eve.until(lambda e: name(e) == "message") for _ in blockers]
        assert {e.get("from"): condition(e) for e in errors} == {
            client.bare: "service-unavailable" for client in blockers}
        assert not [e for e in eve.settle(other.jid) if name(e) == "message"]

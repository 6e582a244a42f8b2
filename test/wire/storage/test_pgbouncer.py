"""PostgreSQL behind PgBouncer in transaction mode: storage, backups, a cluster, and the source `sql`."""

import pytest

from mk import name, postgres, text
from mk.database import KIND
from mk.nodes import Nodes
from mk.pgbouncer import PgBouncer


@pytest.fixture(scope="module")
def pool():
    p = PgBouncer(postgres.shared())
    yield p
    p.close()


def storage(settings):
    return {"storage": {"default": "pgsql", "backends": {"pgsql": settings}}}


def next_text(client):
    return text(client.until(lambda e: name(e) == "message"), "body")


def test_two_servers_share_the_pool_and_leave_nothing_in_its_sessions(pool, make_server, connect, tmp_path):
    first, second = (make_server(storage(pool.settings_for(schema))) for schema in ("pool one", "pool two"))
    assert "through a connection pooler" in first.log()
    alice, bob = first.account("alice"), first.account("bob")
    second.account("carol")
    a = connect(alice, server=first, presence="")
    a.iq("set", "<query xmlns='jabber:iq:roster'><item jid='friend@else.where'/></query>")
    a.message(bob.jid, "through the pool")
    a.settle(bob.jid)
    assert pool.sql('SELECT "user" FROM "pool two".account') == "carol"

    first.ctl("backup", str(tmp_path / "backup"))
    second.ctl("restore", str(tmp_path / "backup"), "--force")
    assert list(connect(alice, server=second).roster()) == ["friend@else.where"]
    assert next_text(connect(bob, server=second, presence="")) == "through the pool"
    for _ in range(6):
        assert pool.sql("SELECT (SELECT count(*) FROM pg_prepared_statements), count(*) FROM pg_settings "
                        "WHERE source = 'session' AND name NOT IN ('application_name', 'client_encoding')"
                        ) == "0|0"
    assert "PostgreSQL refused" not in first.log() + second.log()


@pytest.mark.parametrize("database, reason", [("statements", "statement pooling"),
                                              ("missing", "no such database")])
def test_a_pool_that_can_not_work_is_no_reason_to_wait(pool, make_server, database, reason):
    s = make_server(storage(pool.settings_for("refused", database=database)), start=False)
    with pytest.raises(AssertionError, match=reason):
        s.start()
    assert "waiting for storage" not in s.log()


@pytest.mark.heavy
@pytest.mark.skipif(KIND != "pgsql", reason="libpq's habits")
def test_nodes_that_start_together(pool, connect):
    nodes = Nodes(2, db=pool)
    try:
        nodes.start()
        alice, bob = (connect(nodes[0].account(), server=node, presence="") for node in (nodes[0], nodes[1]))
        alice.message(bob.jid, "from node to node")
        assert next_text(bob) == "from node to node"
    finally:
        nodes.close()


def test_the_source_sql(pool, make_server, connect):
    pool.sql("CREATE TABLE pooled_users (login text, hash text)")
    s = make_server({"host_types": {"people": {"auth": ["sql"], "plugins": {"sql": {
        "pgsql": "host=%s port=%d dbname=postgres user=test" % (pool.folder, pool.port), "remember": 0,
        "find": "SELECT hash FROM pooled_users WHERE login = :user",
        "register": "INSERT INTO pooled_users VALUES (:user, :password)"}}}}})
    account = s.account()
    for _ in range(3):
        c = connect(server=s, domain=account.domain)
        c.account = account
        c.start()
        c.plain()

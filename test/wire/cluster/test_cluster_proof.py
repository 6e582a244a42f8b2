"""A process proves that it shares the live database before it gets a link."""

import contextlib
import shutil
import time

import pytest

from mk import database
from mk.nodes import Nodes, count_starts, states, until_rejoined, until_sees

pytestmark = pytest.mark.simulated(only=True)

WAIT = 10                              # takeover_wait, in seconds


@pytest.fixture
def nodes():
    """Three nodes. Each has its own `proxy` before the database."""
    with contextlib.ExitStack() as stack:
        db = stack.enter_context(contextlib.closing(database.of("pgsql")))
        proxies = [stack.enter_context(contextlib.closing(database.Proxy(db))) for _ in range(3)]
        made = stack.enter_context(contextlib.closing(
            Nodes(3, {"cluster": {"takeover_wait": "%ds" % WAIT}}, db=db, detector=True)))
        for s, proxy in zip(made, proxies):
            s.proxy = proxy
            use(s, db.settings_for(made.schema, host=proxy.host))
        yield made.start()


def use(server, settings):
    server.config["storage"].update(default="pgsql", backends={"pgsql": settings})


def set_database(is_there, *servers):
    for s in servers:
        s.proxy.refuse = not is_there
        s.proxy.cut()


@pytest.fixture
def copy(nodes):
    """A copy of node b's machine and of the database, at another address and without seeds."""
    with contextlib.closing(database.of("pgsql")) as staging:
        staging.become_copy_of(nodes.db)
        s = nodes.add("b", seeds=[], takeover_wait="%ds" % WAIT)
        shutil.copytree(nodes[1].path("data", "cluster"), s.path("data", "cluster"))
        use(s, staging.settings_for(nodes.schema))
        yield s
        s.stop()


def test_a_staging_copy_and_production_leave_each_other_alone(nodes, copy):
    a, b, c = nodes[:3]
    until_rejoined(copy.start(), 0)
    copy.restart().restart()           # its epochs are now above those of production
    assert count_starts(b) == 1
    b.stop()
    time.sleep(WAIT)
    assert states(copy) == {"b": "here"}
    b.start().account()
    until_sees(b, a="alive", c="alive")
    assert count_starts(a) == count_starts(c) == 1
    assert copy.config["cluster"]["address"] not in a.ctl("cluster", "status").stdout
    assert "uses another database" in a.log() and "it uses other storage" in copy.log()


def test_a_staging_copy_can_be_a_single_server(copy):
    del copy.config["cluster"]
    assert "refuses to serve" not in copy.start().ctl("status").stdout


def test_a_node_joins_while_a_member_has_lost_the_database(nodes):
    set_database(False, nodes[0])
    d = nodes.add(seeds=[nodes[1].config["cluster"]["address"]]).start()
    until_sees(d, a="alive", b="alive", c="alive")
    set_database(True, nodes[0])


def test_a_newcomer_does_not_take_over_from_members_that_cannot_verify_it(nodes):
    members = nodes[:3]
    set_database(False, *members)
    d = nodes.add(takeover_wait="%ds" % WAIT).start(wait=False)
    time.sleep(3 * WAIT)
    assert count_starts(d) == 0
    nodes.db.sql("DELETE FROM cluster_node WHERE scope = '*process'", schema=nodes.schema)     # lost commits
    set_database(True, *members)
    until_rejoined(d, 0)
    nodes.meet()
    assert [count_starts(s) for s in nodes] == [1] * 4

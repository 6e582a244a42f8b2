"""A process proves that it shares the live database before it gets a link."""

import contextlib
import shutil
import signal
import time

import pytest

from mk import AuthFailed, database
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


@pytest.fixture
def failed_over(request):
    """The last node has missed a failover, and its `proxy` before the new primary is closed."""
    with contextlib.ExitStack() as stack:
        old, new = (stack.enter_context(contextlib.closing(database.of("pgsql"))) for _ in range(2))
        proxies = [stack.enter_context(contextlib.closing(database.Proxy(new))) for _ in range(request.param)]
        made = stack.enter_context(contextlib.closing(
            Nodes(request.param, {"cluster": {"takeover_wait": "%ds" % (3 * WAIT)}}, db=old, detector=True)))
        for s, proxy in zip(made, proxies):
            s.proxy, proxy.refuse = proxy, True
            use(s, old.settings_for(made.schema, host="%s, %s" % (old.socket_in(old.folder)[1], proxy.host)))
        made.start()
        new.become_copy_of(old)
        old.stop()
        made[-1].kill()
        set_database(True, *made[:-1])
        time.sleep(2 * WAIT)
        made.late = made[0].account()
        old.start()
        yield made


@pytest.mark.parametrize("failed_over", [2, 3], indirect=True)
def test_a_node_on_the_former_primary_joins_when_the_new_one_is_back(failed_over):
    *members, last = failed_over
    set_database(False, *members)
    last.start(wait=False)
    time.sleep(4)
    set_database(True, last, *members)
    until_rejoined(last, 1)
    assert last.request("account check", jid=failed_over.late.jid)["ok"]
    failed_over.meet()
    assert count_starts(last) == 2 and all(count_starts(s) == 1 for s in members)


@pytest.mark.parametrize("failed_over", [3], indirect=True)
def test_a_node_serves_from_the_former_primary_only_by_command_and_then_leaves_it(failed_over):
    a, b, c = failed_over
    c.start(wait=False)
    time.sleep(10 * WAIT)
    assert count_starts(c) == 1
    assert "former primary" in c.ctl("status", check=False).stdout
    for s in a, b:
        s.process.send_signal(signal.SIGSTOP)
    time.sleep(WAIT)
    c.ctl("cluster", "takeover")
    until_rejoined(c, 1)
    for s in a, b:
        s.process.send_signal(signal.SIGCONT)
    time.sleep(WAIT)
    assert "refuses this" not in a.log() + a.ctl("cluster", "status").stdout
    set_database(True, c)
    until_rejoined(c, 2)
    failed_over.meet()
    assert c.request("account check", jid=failed_over.late.jid)["ok"]
    assert count_starts(a) == count_starts(b) == 1


def test_a_reload_without_the_database_keeps_cached_logins(nodes, connect):
    a = nodes[0]
    time.sleep(2 * WAIT)
    ann = a.account()
    connect(ann, server=a)
    set_database(False, *nodes)
    time.sleep(3)
    a.ctl("reload")
    connect(ann, server=a)
    plugins = a.config["host_types"]["people"]["plugins"]
    plugins["sm"] = {"request_every": 7}
    a.config["limits"]["wrong_passwords"] = 77
    a.write_config()
    assert "request_every" in a.ctl("reload").stdout
    connect(ann, server=a)
    plugins["internal"] = {**plugins.get("internal", {}), "iterations": 5000}
    a.write_config()
    a.ctl("reload")
    with pytest.raises(AuthFailed):
        connect(ann, server=a)
    set_database(True, *nodes)


def test_a_paused_majority_names_the_database_too(nodes):
    a, _, c = nodes
    set_database(False, *nodes)
    c.kill()
    time.sleep(WAIT + 3)
    for command in (["status"], ["cluster", "status"]):
        assert "it can't reach c, or the database" in a.ctl(*command, check=False).stdout


def test_the_closed_port_of_a_drained_node_is_no_error(nodes):
    nodes[0].ctl("cluster", "drain")
    said = nodes[0].ctl("check", "--local", check=False).stdout
    assert "go to other nodes" in said and "but not open" not in said

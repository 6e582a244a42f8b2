"""This version never serves beside a node from before 0.4.0 (docs/operate/upgrading-older.md).

The test plays such a node by what tells it apart: the wire version of its HELLO, or a heartbeat without a
clock.
"""

import contextlib
import pathlib
import re

import pytest

from mk.backends import metric, until
from mk.database import KIND
from mk.member import CONTROL_LINK, HELLO, HELLO_ACK, Channel, frame
from mk.nodes import Nodes
from mk.server import BUILD
from support.releases import install

STEP = "upgrade all nodes to 0.4.0 first, or stop all of them"
WITHOUT_LEASES, WITH_LEASES = 3, 6             # the wire versions of 0.1.0-3 and 0.2.0
uses_psql = pytest.mark.skipif(KIND != "pgsql", reason="reads the cluster's id with psql")


@pytest.fixture
def nodes():
    with contextlib.closing(Nodes(3, detector=True)) as n:
        n.start().agree()
        yield n


def greet(nodes, minor):
    """As node c, to node a, which closes the link after its answer."""
    link = Channel(nodes, of=nodes[2], to=nodes[0], link=CONTROL_LINK)
    link.send(frame(HELLO, link.hello(0, minor=minor)))
    assert link.take()[0] == HELLO_ACK
    link.until_ended()


def sql(nodes, statement):
    return nodes.db.psql(statement, schema=nodes.schema)


def fails_to_start(s, meanwhile):
    """Returns the log of that start."""
    def has_ended():
        with contextlib.suppress(OSError):
            meanwhile()
        return s.process.poll() is not None

    s.start(wait=False)
    until(has_ended, 60)
    assert s.process.returncode == 1
    s.process = None
    log = s.log()[s.log_start:]
    assert "server is ready" not in log
    return log


@uses_psql
def test_a_node_pauses_while_one_without_leases_serves(nodes):
    nodes[2].stop()
    greet(nodes, WITHOUT_LEASES)
    until(lambda: "node c runs a version before 0.4.0; " + STEP in nodes[0].request("status")["rows"][0].get(
        "not_serving", ""))
    assert metric(nodes[0], "cluster_paused") == 1
    nodes[0].wait_log("has a lease again", 60)
    with nodes[0].client(nodes[0].account()) as c:
        c.login().ping()


@uses_psql
def test_a_node_goes_on_beside_an_older_one_that_needs_a_lease(nodes):
    nodes[2].stop()
    greet(nodes, WITH_LEASES)
    nodes[0].wait_log(STEP + ".*node=c")
    with nodes[0].client(nodes[0].account()) as c:
        c.login().ping()
    assert "has no lease" not in nodes[0].log()


@uses_psql
def test_a_node_does_not_start_beside_older_members(nodes):
    for s in nodes:
        s.process.kill()
    for s in nodes:
        s.process.wait()
        s.process = None
    log = fails_to_start(nodes[0], lambda: greet(nodes, WITH_LEASES))
    assert re.search("can't start beside a node that runs a version before 0.4.0; %s.*node=c" % STEP, log)


@uses_psql
def test_a_node_starts_only_after_one_without_leases_has_ended(nodes):
    """The two have no link, so only the database can tell."""
    for s in nodes:
        s.stop()
    sql(nodes, "INSERT INTO cluster_node VALUES ('*heartbeat', -9, '1000 old', 1)")
    assert "node old runs a version before 0.4.0; " + STEP in fails_to_start(nodes[0], lambda: sql(
        nodes, "UPDATE cluster_node SET _version = _version + 1 WHERE scope = '*heartbeat' AND number = -9"))
    nodes[0].start()


def test_an_older_server_is_not_upgraded_in_place(make_server, connect):
    """The older program is this one, with another version in its file."""
    s = make_server(start=False)
    version = make_server().command("status")["rows"][0]["version"].encode()
    install(s, BUILD)
    program = pathlib.Path(s.build, "meerkatd")
    older = b"0.3.0".ljust(len(version), b"\0")
    program.write_bytes(program.read_bytes().replace(version + b"\0", older + b"\0"))
    c, pid = connect(s.start().account(), server=s), s.pid
    install(s, BUILD)
    assert "0.3.0 can't hand over to this one; upgrade to 0.4.0 first" in s.request("upgrade")["error"]
    c.ping()
    assert s.pid == pid
    assert s.restart().command("status")["rows"][0]["version"] == version.decode()

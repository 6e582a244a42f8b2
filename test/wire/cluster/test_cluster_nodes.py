"""Nodes of a cluster, as processes: they find each other, and see who is gone."""

import base64
import contextlib
import os
import shutil
import socket
import subprocess
import time

import pytest

from mk.database import KIND
from mk.nodes import CA, Nodes, states, until_sees
from mk.process import freeze, thaw
from mk.server import Server


@pytest.fixture(scope="module")
def three():
    n = Nodes(3, detector=True)
    try:
        yield n.start()
    finally:
        n.close()


@pytest.fixture
def some():
    """some(count, **changes): nodes of a test's own, not started."""
    made = []

    def make(count):
        made.append(Nodes(count))
        return made[-1]
    yield make
    for n in made:
        n.close()


def test_three_nodes_find_each_other(three):
    assert states(three[2]) == {"a": "alive", "b": "alive", "c": "here"}
    assert not [s.name for s in three if "can't be saved" in s.log()]
    deadline = time.monotonic() + 60
    while not all(row["in_step"] for row in three[1].ctl_json("cluster", "status")):
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_each_node_gets_a_number_of_its_own(three):
    rows = three.db.sql("SELECT number, name FROM cluster_node WHERE number >= 0 ORDER BY name",
                        schema=three.schema)
    numbers = {row.split("|")[0] for row in rows.splitlines()}
    assert [row.split("|")[1] for row in rows.splitlines()] == ["a", "b", "c"]
    assert numbers == {"0", "1", "2"}


def test_all_agree_on_where_an_account_is_at_home(three):
    jids = ["user%d@meerkat.test" % k for k in range(10)]
    deadline = time.monotonic() + 60
    while True:                        # new nodes listen for a while first
        said = [[s.ctl("cluster", "where", jid).stdout.strip() for jid in jids] for s in three]
        if said[0] == said[1] == said[2]:
            break
        assert time.monotonic() < deadline, said
    assert set(said[0]) <= {"a", "b", "c"} and len(set(said[0])) > 1


def test_a_killed_node_is_seen_and_comes_back_without_a_seed(three):
    three[0].kill()
    until_sees(three[1], a="unreachable")
    until_sees(three[2], a="unreachable", b="alive")
    # It had no seed. It remembers the others, and they it.
    three[0].start()
    for s in three[1], three[2]:
        until_sees(s, a="alive")
    until_sees(three[0], b="alive", c="alive")


def test_a_forgotten_node_is_no_alarm_on_any_node():
    def alarms(s):
        return [r["subject"] for r in s.command("check", local=True)["rows"]
                if r["check"] == "cluster" and r["status"] == "error"]
    with contextlib.closing(Nodes(3, detector=True)) as n:
        a, b, c = n.start()
        c.kill()
        for s in a, b:
            until_sees(s, c="unreachable")
            assert alarms(s) == ["c"]
        a.ctl("cluster", "forget", "c")
        assert alarms(a) == alarms(b) == []


def test_a_node_that_stands_still_is_taken_over_and_rejoins(three):
    pid = three[1].pid
    with three.lost(three[1]):
        assert states(three[0]) == {"a": "here", "b": "unreachable", "c": "alive"}
    assert three[1].pid == pid and "this node restarts to rejoin the cluster" in three[1].log()


def test_an_orderly_stop_is_a_goodbye(three):
    three[2].stop()
    until_sees(three[0], c="left")
    three[2].start()
    until_sees(three[0], c="alive")


def test_a_reload_leaves_a_node_as_it_is(three):
    """Also without its section: then it is a node until it stops, and says goodbye."""
    section = three[1].config.pop("cluster")
    three[1].write_config()
    three[1].ctl("reload")
    assert states(three[1]) == {"a": "alive", "b": "here", "c": "alive"}
    three[1].stop()
    until_sees(three[0], b="left")
    three[1].config["cluster"] = section
    three[1].start()
    until_sees(three[0], b="alive")


def test_certificate_and_secret_change_without_a_restart(some):
    """The new secret on one node after the other; the old one stays good until all have it."""
    n = some(2).start()
    for s in n:
        s.config["cluster"].update(secret="another secret of all", secret_before=n.secret,
                                   certificate=n.ca.give(s.name))
        s.write_config()
        s.ctl("reload")
        s.wait_log("new links to other nodes use another certificate or secret")
    for s in n:
        del s.config["cluster"]["secret_before"]
        s.write_config()
        s.ctl("reload")
    # Links that are there stay, and new ones are made.
    assert states(n[0]) == {"a": "here", "b": "alive"}
    n[1].restart()
    until_sees(n[0], b="alive")

    n[0].config["cluster"]["secret"] = "short"
    n[0].write_config()
    assert "16 characters" in n[0].ctl("reload", check=False).stderr
    assert states(n[0]) == {"a": "here", "b": "alive"}


def test_a_copy_of_a_machine_is_refused(some):
    """A virtual machine was copied: two processes have the same name and the same data."""
    n = some(2).start()
    copy = n.add("b", certificate=n[1].config["cluster"]["certificate"])
    freeze(n[1].pid)                   # as for a snapshot: a running node replaces files in that folder
    try:
        shutil.copytree(n[1].path("data", "cluster"), copy.path("data", "cluster"))
    finally:
        thaw(n[1].pid)
    copy.start()
    copy.wait_log("another process has the name of this node")
    said = copy.ctl("cluster", "status").stdout
    assert "refuses this node: another process has the name of this node, and is alive" in said
    assert states(n[0]) == {"a": "here", "b": "alive"}
    assert states(n[1]) == {"a": "alive", "b": "here"}


def test_a_connection_that_is_closed_early_is_not_blamed_on_credentials(three):
    host, port = three[0].config["cluster"]["address"].split(":")
    socket.create_connection((host, int(port))).close()
    three[0].wait_log("a cluster connection was closed before authentication.*reason=closed")


def test_strangers_are_refused(some):
    """Another secret, another CA: neither gets to say anything, and both logs tell why."""
    n = some(1).start()
    n.add("wrong-secret", secret="the secret of others")
    other = CA()
    n.add("wrong-ca", ca=other.file, certificate=other.give("wrong-ca"))
    for s in n[1], n[2]:
        s.start()
        s.wait_log("another node is not of this cluster")
        assert list(states(s)) == [s.name]
    for s, reason in (n[1], "it has another secret"), (n[2], "is not from this cluster's CA"):
        assert reason in s.ctl("cluster", "status").stdout
        assert reason in s.ctl("check", "--local", check=False).stdout
    assert "authentication" not in n[0].ctl("cluster", "status").stdout
    n[0].wait_log("a connection to the cluster's port was refused.*it has another secret")
    assert states(n[0]) == {"a": "here"}
    assert "meerkat_cluster_refused_total" in n[0].ctl("metrics").stdout
    other.close()


def test_nodes_with_other_storage_are_another_cluster(some):
    n = some(1).start()
    s = n.add()
    s.config["storage"]["backends"][KIND].update(n.db.settings_for(n.schema + "-other"))
    s.start()
    s.wait_log("it uses other storage")
    assert states(n[0]) == {"a": "here"}


def test_a_server_that_has_the_clusters_secret_is_no_node_until_it_joins(make_server):
    s = make_server({"cluster": {"secret": "the secret after a rotation", "secret_before": "b" * 16}})
    assert "no node of a cluster" in s.ctl("cluster", "status", check=False).stderr


def test_a_token_makes_a_node(some):
    """With servers that run, and with the output redirected into the file that `cluster join` writes."""
    n = some(0)
    first, second = (Server({"storage": n.storage()}) for _ in range(2))
    n.servers += [first, second]
    for k, (s, name) in enumerate([(first, "one"), (second, "two")]):
        s.name = name
        s.start()
        token = first.ctl("cluster", "ca", name, "127.0.0.%d:%d" % (k + 2, s.new_port())).stdout
        os.makedirs(s.path("conf.d"), exist_ok=True)
        with open(s.path("conf.d", "cluster.yml"), "w") as settings:
            subprocess.run([os.path.join(s.build, "meerkatctl"), "-s", s.path("ctl"), "cluster",
                            "join", "-"], input=token, text=True, stdout=settings, check=True)
    first.restart()
    second.restart()
    until_sees(first, two="alive")
    until_sees(second, one="alive")
    assert os.stat(second.path("data", "cluster", "secret")).st_mode & 0o77 == 0
    second.wait_log("key of the cluster's CA received")
    # A node whose clock has fallen back to 1970 still accepts the others.
    subprocess.run(["openssl", "verify", "-attime", "60", "-CAfile", second.path("data", "cluster", "ca.pem"),
                    second.path("data", "cluster", "node.pem")], check=True)

    # It leaves for good; its name, and its number, may go to others.
    assert "is there" in first.ctl("cluster", "forget", "two", check=False).stderr
    second.ctl("cluster", "leave")
    assert second.process.wait(60) == 0
    second.process = None
    assert os.listdir(second.path("data", "cluster", "certificates")) == ["index"]
    assert not os.path.exists(second.path("data", "cluster", "ca.key"))
    until_sees(first, two="left")
    first.ctl("cluster", "forget", "two")
    assert "there was no node two" in first.ctl("cluster", "forget", "two", check=False).stderr


def test_commands_of_a_server_that_is_alone(make_server):
    server = make_server()
    for words in ["status"], ["where", "a@meerkat.test"], ["leave"], ["forget", "b"]:
        assert "no section 'cluster'" in server.ctl("cluster", *words, check=False).stderr
    refused = server.ctl("cluster", "join", "meerkat1.AAAA", check=False).stderr
    assert "that is no token" in refused


@pytest.fixture(scope="module")
def single():
    s = Server().start()
    yield s
    s.close()


@pytest.mark.parametrize("given, address", [
    ("10.0.0.1", "10.0.0.1:5290"), ("node.example:1", "node.example:1"),
    ("2001:db8::1", "[2001:db8::1]:5290"), ("[::1]", "[::1]:5290"), ("[::1]:7", "[::1]:7"),
    ("x:y", None), (":1", None), ("a b", None), ("", None)])
def test_an_address_gets_a_port(single, given, address):
    answer = single.ctl("cluster", "ca", "z", given, check=False)
    if address is None:
        assert "that is no address" in answer.stderr
    else:
        assert address.encode() in base64.b64decode(answer.stdout.split(".")[1])


def check(server):
    server.write_config()
    p = server.ctl("check-config", server.path("meerkat.yml"), check=False)
    return p.stderr if p.returncode != 0 else ""


def test_storage_of_one_node_is_no_storage_of_a_cluster(some):
    s = some(1)[0]
    assert check(s) == ""
    s.config["storage"]["tables"] = {"roster": "sqlite"}
    assert "only this node sees backend sqlite, which keeps table roster" in check(s)
    s.config["storage"] = {"default": "sqlite"}
    said = check(s)
    assert "a cluster needs storage that all nodes share, such as pgsql or mysql" in said
    assert said.count("only this node sees") == 1


def test_settings_of_the_cluster_are_checked(some):
    s = some(1)[0]
    s.config["cluster"].update(name="a b", address="nowhere", seeds=["x:1", "y"], public_address="::1")
    said = check(s)
    for what in "cluster.name", "cluster.address", "cluster.seeds", "found 'y'", "cluster.public_address":
        assert what in said


def test_a_node_that_can_not_start_says_why(some):
    n = some(2)
    n[0].config["cluster"]["address"] = "192.0.2.1:5290"
    with pytest.raises(AssertionError, match="this node can't listen at 192.0.2.1:5290: this "
                                             "machine has no such address"):
        n[0].start()
    n[0].config["cluster"] = {"name": "a", "address": "127.0.0.2:5290"}
    with pytest.raises(AssertionError, match="the cluster's secret: .*cluster/secret"):
        n[0].start()
    n[1].config["cluster"]["name"] = "z"
    with pytest.raises(AssertionError, match="is no certificate of the node 'z'"):
        n[1].start()

"""The nodes leave half of the database's connections to others (docs/cluster/cluster-database.md)."""

import contextlib
import re

import pytest

from mk import database
from mk.backends import until
from mk.nodes import Nodes


def limit(server):
    return int(re.search(r"meerkat_storage_connections_limit\S* (\d+)",
                         server.ctl("metrics", "--plain").stdout)[1])


@pytest.mark.parametrize("jobs, settings, expected", [
    (None, {}, 6), (1, {}, 6), (16, {}, 18), (40, {}, 25), (40, {"connections": 60}, 60)])
def test_one_server_takes_a_quarter_of_100(make_server, jobs, settings, expected):
    """Its second process in an upgrade takes another."""
    backend = database.shared("pgsql").settings_for("share", **settings)
    assert limit(make_server({"server": {"jobs": jobs},
                              "storage": {"default": "pgsql", "backends": {"pgsql": backend}}})) == expected


@pytest.mark.parametrize("allowed, expected", [(40, 10), (16, 6)])
def test_the_limit_of_the_role_counts_too(make_server, allowed, expected):
    db, role = database.shared("pgsql"), "limited%d" % allowed
    db.make_user(role)
    db.psql("ALTER ROLE %s CONNECTION LIMIT %d" % (role, allowed))
    assert limit(make_server({"server": {"jobs": 40}, "storage": {
        "default": "pgsql", "backends": {"pgsql": db.settings_for(role, user=role)}}})) == expected


@pytest.mark.outside("starts MariaDB")
def test_mariadb_tells_its_limit(make_server):
    backend = database.shared("mysql").settings_for("share")
    assert 6 < limit(make_server({"server": {"jobs": 200},
                                  "storage": {"default": "mysql", "backends": {"mysql": backend}}})) < 200


def test_nodes_divide_the_half():
    with contextlib.closing(Nodes(2, db=database.shared("pgsql"))) as nodes:
        for node in nodes:
            node.config["storage"]["backends"]["pgsql"]["threads"] = 40
        for node in nodes.start():
            until(lambda: node.account() and limit(node) == 100 // 2 // 3, 30)

"""The caches of plugins (meerkat/cache.h) on a cluster, by the example of api-token."""

import time

import pytest

from mk.api import Api
from mk.nodes import Nodes

LABELS = '{plugin="api-token",cache="tokens",type="*"}'


@pytest.fixture(scope="module")
def nodes():
    n = Nodes(2, {"host_types": {"people": {"plugins": {"http-api": {}, "api-token": {}}}}})
    for s in n.servers:
        s.http = s.add_http()
    n.start()
    n.agree()
    yield n
    n.close()


def metric(server, name):
    lines = server.ctl("metrics").stdout.splitlines()
    [value] = [line.split()[-1] for line in lines if line.startswith("meerkat_cache_" + name + LABELS)]
    return int(value)


def status(server, token):
    with Api(server.http, "Bearer " + token["token"]) as api:
        return api("GET", "/api/v1/status")[0]


def cache_token(server, token):
    """Repeats the request, as a cache is emptied when the other node comes up."""
    deadline = time.monotonic() + 60
    hits = metric(server, "hits_total")
    while metric(server, "hits_total") == hits:
        assert status(server, token) == 200
        assert time.monotonic() < deadline


def test_a_change_on_one_node_empties_the_cache_of_another(nodes):
    a, b = nodes.servers
    token = a.ctl_json("api-token", "create", "program")[0]
    for server in (a, b):
        cache_token(server, token)
    assert metric(b, "misses_total") > 0
    assert metric(b, "entries") == 1 and metric(b, "bytes") > 0

    a.ctl("api-token", "revoke", token["id"])
    assert status(a, token) == 401
    # Expiry does not lower the gauge while the cache is idle, so only the invalidation can.
    deadline = time.monotonic() + 60
    while metric(b, "entries") != 0:
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert metric(b, "bytes") == 0
    assert status(b, token) == 401
    assert metric(b, "evictions_total") == 0

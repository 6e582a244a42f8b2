"""One server or a cluster on PostgreSQL, with the prepared people of phone_load.py."""

import contextlib
import string
from collections.abc import Callable, Iterator, Sequence

import phone_load as load
from mk.nodes import Nodes
from phone_database import Database
from phone_servers import Meerkat

# As many as meerkat-bench can connect to.
MAX_NODES = 16
# It is the key of the hash that gives rooms and offline accounts their home nodes, so it must not be random.
CLUSTER_ID = "AAECAwQFBgcICQoLDA0ODw=="


def add_server(nodes: Nodes, build: str, is_node: bool) -> Meerkat:
    """With the long leases of the tests, a node is not taken over when it waits for a busy machine."""
    server, k = Meerkat(nodes.db.meerkat_settings(), build=build), len(nodes)
    if is_node:
        server.name = string.ascii_lowercase[k]
        server.config["cluster"] = {
            "name": server.name, "address": f"127.0.0.{k + 2}:{server.new_port()}", "secret": nodes.secret,
            "ca": nodes.ca.file, "certificate": nodes.ca.give(server.name),
            "seeds": [first.config["cluster"]["address"] for first in nodes.servers[:1]],
            "failover_delay": nodes.failover_delay}
    nodes.servers.append(server)
    return server


@contextlib.contextmanager
def prepared_database(build: str, people: int) -> Iterator[Database]:
    with contextlib.closing(Database()) as database:
        with contextlib.closing(Nodes(0, db=database)) as nodes:
            load.populate(add_server(nodes, build, is_node=True), people)
        # Of that cluster, only the secret stays, and the row of the id.
        database.psql("DELETE FROM cluster_node WHERE scope <> '*' OR number >= 0; "
                      f"UPDATE cluster_node SET name = '{CLUSTER_ID}' WHERE number = -1", schema="meerkat")
        database.save()
        yield database


@contextlib.contextmanager
def running(build: str, database: Database, count: int,
            configure: Callable[[Meerkat], None]) -> Iterator[list[Meerkat]]:
    """Servers that have just started on a copy of the prepared data. A single one is no cluster."""
    database.restore()
    with contextlib.closing(Nodes(0, db=database)) as nodes:
        try:
            for _ in range(count):
                configure(add_server(nodes, build, is_node=count > 1))
            if count > 1:
                nodes.start().agree()
            else:
                nodes[0].start()
            yield nodes.servers
        finally:
            # In an orderly stop, each node would hand its people on to the next.
            for server in nodes.servers:
                server.kill()
            database.stop()


def phones(servers: Sequence[Meerkat], people: int, *phases: load.Json) -> load.Generator:
    """A stepwise scenario whose connections go to the servers in turn, as from a load balancer."""
    others = [word for server in servers[1:] for word in ("--connect", f"127.0.0.1:{server.port_tls}")]
    return load.Generator(servers[0], load.scenario(people, *load.stepwise(*phases)), "--skip-setup", *others)

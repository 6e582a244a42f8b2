"""One server or a cluster on PostgreSQL, with the prepared people of phone_load.py."""

import contextlib
import glob
import os
import secrets
import string
import subprocess
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

import phone_load as load
from mk.nodes import Nodes
from mk.server import DOMAIN, Ports
from phone_database import Database
from phone_servers import Meerkat, MongooseIM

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


# ---- MongooseIM ----

@contextlib.contextmanager
def mongooseim_nodes(release: str, database: Database, count: int) -> Iterator[list[MongooseIM]]:
    """They find each other by the database, and by an Erlang port mapper of their own on loopback."""
    with contextlib.ExitStack() as stack:
        port, lock = Ports.take()
        stack.enter_context(lock)
        program = os.path.join(release, glob.glob("erts-*/bin/epmd", root_dir=release)[0])
        epmd = stack.enter_context(subprocess.Popen([program, "-address", "127.0.0.1", "-port", str(port)]))
        stack.callback(epmd.kill)
        cookie = secrets.token_hex(16)
        nodes = [stack.enter_context(contextlib.closing(MongooseIM(release, database, count, port, cookie)))
                 for _ in range(count)]
        with ThreadPoolExecutor(count) as pool:
            list(pool.map(MongooseIM.start, nodes))
        yield nodes


@contextlib.contextmanager
def prepared_mongooseim_database(release: str, build: str, people: int) -> Iterator[Database]:
    with contextlib.closing(Database()) as database:
        with open(f"{release}/{MongooseIM.find(release)}") as schema:
            database.psql(schema.read())
        # Inserting the contacts is far quicker than 39 subscriptions of each person.
        plan = load.scenario(people, load.login_phase())
        plan["groups"][0]["contacts"] = False
        with mongooseim_nodes(release, database, 1) as [node], \
                load.Generator(node, plan, "--setup-only", build=build) as setup:
            setup.summary()
        database.psql(f"""
            INSERT INTO rosterusers (server, username, jid, nick, subscription, ask, askmessage)
                SELECT '{DOMAIN}', 'user' || a, 'user' || b || '@{DOMAIN}', '', 'B', 'N', ''
                FROM generate_series(1, {people}) a, generate_series(1, {people}) b
                WHERE a <> b AND (a - 1) / {load.CIRCLE} = (b - 1) / {load.CIRCLE} ORDER BY a, b;
            INSERT INTO roster_version (server, username, version)
                SELECT server, username, md5(username) FROM users;
            DELETE FROM discovery_nodes""")
        database.save()
        yield database


@contextlib.contextmanager
def running_mongooseim(release: str, database: Database, count: int) -> Iterator[list[MongooseIM]]:
    """Nodes that have just started on a copy of the prepared data."""
    database.restore()
    with mongooseim_nodes(release, database, count) as nodes:
        yield nodes
        for node in nodes:
            node.kill()
    database.stop()

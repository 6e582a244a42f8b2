"""One server or a cluster on PostgreSQL, with the prepared people of phone_load.py."""

import contextlib
import string
from collections.abc import Callable, Iterator, Sequence

import phone_load as load
from mk.nodes import Nodes
from mk.server import merge
from phone_database import Database
from phone_servers import Meerkat


@contextlib.contextmanager
def prepared_database(build: str, people: int) -> Iterator[Database]:
    with contextlib.closing(Database()) as database:
        with contextlib.closing(Meerkat(database.meerkat_settings(), build=build)) as server:
            load.populate(server, people)
        database.save()
        yield database


@contextlib.contextmanager
def running(build: str, database: Database, count: int,
            configure: Callable[[Meerkat], None]) -> Iterator[list[Meerkat]]:
    """Servers that have just started on a copy of the prepared data. A single one is no cluster."""
    database.restore()
    with contextlib.closing(Nodes(0, db=database)) as nodes:
        try:
            for k in range(count):
                server = Meerkat(database.meerkat_settings(), build=build)
                if count > 1:
                    server.name = string.ascii_lowercase[k]
                    merge(server.config, {"cluster": {
                        "name": server.name, "address": f"127.0.0.{k + 2}:{server.new_port()}",
                        "secret": nodes.secret, "ca": nodes.ca.file, "failover_delay": nodes.failover_delay,
                        "certificate": nodes.ca.give(server.name),
                        "seeds": [first.config["cluster"]["address"] for first in nodes.servers[:1]]}})
                nodes.servers.append(server)
                configure(server)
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

"""Servers that are regions of the same domains, set up by `region ca` and `region join`.

All connections between them pass a relay on loopback, which a test can cut and slow down."""

import collections
import contextlib
import queue
import re
import shutil
import socket
import struct
import threading
import time

from .nodes import Nodes
from .server import Ports, Server

NAMES = ("eu", "us", "asia", "africa", "oceania")
WAIT = 90


class Wire:
    """The network between two regions, in both directions."""

    def __init__(self):
        self.delay = 0                  # seconds, one way
        self.fault = None               # "reset" or "silence"
        self.passes = threading.Event()
        self.passes.set()
        self.pairs = set()

    def cut(self, how):
        assert how in ("reset", "silence")
        self.fault = how
        if how == "silence":
            self.passes.clear()
            return
        for pair in list(self.pairs):
            self.reset(pair)
        self.passes.set()

    def heal(self):
        self.fault = None
        self.passes.set()

    def reset(self, pair):
        self.pairs.discard(pair)
        for s in pair:
            with contextlib.suppress(OSError):
                s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                s.shutdown(socket.SHUT_RDWR)

    def carry(self, client, hello, target):
        """Returns when the connection is over. One that begins during a silence never gets an answer."""
        if self.fault == "silence":
            while client.recv(65536):
                pass
            return
        with socket.create_connection(target) as server:
            server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            pair = (client, server)
            self.pairs.add(pair)
            if self.fault != "reset":
                back = threading.Thread(target=self.pump, args=(pair, server, client, b""), daemon=True)
                back.start()
                self.pump(pair, client, server, hello)
                back.join()
            self.pairs.discard(pair)

    def pump(self, pair, source, sink, first):
        """Reads while another thread writes, so that the delay does not limit the throughput."""
        pieces = queue.Queue(256)
        writer = threading.Thread(target=self.write, args=(pair, pieces, sink), daemon=True)
        writer.start()
        with contextlib.suppress(OSError):
            data = first or source.recv(65536)
            while data:
                pieces.put((time.monotonic() + self.delay, data))
                data = source.recv(65536)
        pieces.put((time.monotonic() + self.delay, b""))
        writer.join()

    def write(self, pair, pieces, sink):
        data = True
        while data:
            due, data = pieces.get()
            if (left := due - time.monotonic()) > 0:
                time.sleep(left)
            self.passes.wait()
            try:
                sink.sendall(data) if data else sink.shutdown(socket.SHUT_WR)
            except OSError:
                self.reset(pair)


class Door:
    """The address at which the other regions reach one node."""

    def __init__(self, target, wires):
        self.target, self.wires = target, wires
        self.port, self.lock = Ports.take()
        self.address = "127.0.0.1:%d" % self.port
        self.listener = socket.create_server(("127.0.0.1", self.port), backlog=256)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client):
        with client, contextlib.suppress(OSError):
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            hello = b""
            # The server name in the ClientHello has the numbers of both regions.
            while not (named := re.search(rb"(\d+)-(\d+)\.region\.invalid", hello)):
                if not (more := client.recv(65536)):
                    return
                hello += more
            self.wires[frozenset(map(int, named.groups()))].carry(client, hello, self.target)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        self.lock.close()


class Regions:
    """
    with Regions(3) as regions: ... They are named eu (the primary), us, asia; regions["us"] and regions[1]
    are a Server, whose `region` is its name. Methods take a name, an index or a Server.

    changes: for each server's configuration. nodes: {"us": 2} makes that region a cluster, and
    regions.nodes_of("us") lists its servers. prepare(server) may complete the settings of each.
    settings: of the plugin. On a loaded machine a server can stall for longer than the default `timeout`, so
    that is 20s here; tests of a silent cut give {"timeout": "3s"} or so. A reset is noticed at once.
    """

    def __init__(self, count=2, changes=None, nodes=None, prepare=None, settings=None):
        self.changes, self.prepare = changes, prepare
        self.settings = {"timeout": "20s", **(settings or {})}
        self.wires = collections.defaultdict(Wire)
        self.members = {}               # name: its servers
        self.owned = []                 # what has to be closed
        self.certs = None
        for name in NAMES[:count]:
            self.members[name] = self.make(name, (nodes or {}).get(name, 1))

    def make(self, name, count=1):
        """Servers for a region, each with a `door` and a `region_port`; not started, and no members."""
        made = Nodes(count, self.changes) if count > 1 else Server(self.changes)
        self.owned.append(made)
        servers = made.servers if count > 1 else [made]
        for s in servers:
            s.region, s.cluster = name, made if count > 1 else None
            s.region_port = s.new_port()
            s.door = Door(("127.0.0.1", s.region_port), self.wires)
            self.owned.append(s.door)
            self.certs = self.certs or s.certs
            if s.certs != self.certs:
                shutil.copytree(self.certs, s.certs, dirs_exist_ok=True)
            plugins = s.config["host_types"]["people"]["plugins"]
            plugins["region"] = {**self.settings, **plugins.get("region", {})}
            if self.prepare:
                self.prepare(s)
        return servers

    # ---- setting up ---------------------------------------------------------

    @staticmethod
    def launch(servers):
        for s in servers:
            s.start(wait=False)
        for s in servers:
            s.wait_ready()
        for cluster in {s.cluster for s in servers} - {None}:
            cluster.meet()
            cluster.agree()

    @staticmethod
    def listen(server):
        return "--listen", "127.0.0.1:%d" % server.region_port

    def token(self, servers):
        """Runs `region ca` for the region of these servers."""
        primary = self.nodes_of(0)
        return primary[0].ctl(
            "region", "ca", servers[0].region, *(s.door.address for s in servers), *self.listen(primary[0]),
            "--primary-name", primary[0].region,
            "--primary-address", ",".join(s.door.address for s in primary)).stdout.strip()

    def join(self, servers, token=None):
        """Makes running servers a region, or puts them in the place of the region of the same name."""
        for s in servers[1:]:
            s.ctl("region", "listen", *self.listen(s))
        servers[0].ctl("region", "join", token or self.token(servers), *self.listen(servers[0]))
        self.members[servers[0].region] = servers

    def add(self, name, count=1):
        """One more region, started and joined; its first server."""
        servers = self.make(name, count)
        self.launch(servers)
        self.join(servers)
        return servers[0]

    def start(self):
        self.launch(self.servers)
        for s in self.nodes_of(0)[1:]:
            s.ctl("region", "listen", *self.listen(s))
        for servers in list(self.members.values())[1:]:
            self.join(servers)
        self.until_linked()
        return self

    def close(self):
        for wire in list(self.wires.values()):
            wire.heal()
        with contextlib.ExitStack() as stack:
            for thing in self.owned:
                stack.callback(thing.close)

    def __enter__(self):
        try:
            return self.start()
        except BaseException:
            self.close()
            raise

    def __exit__(self, *exception):
        self.close()

    # ---- who is who ---------------------------------------------------------

    def name(self, region):
        return list(self.members)[region] if isinstance(region, int) else getattr(region, "region", region)

    def nodes_of(self, region):
        return self.members[self.name(region)]

    def __getitem__(self, region):
        return self.nodes_of(region)[0]

    def __len__(self):
        return len(self.members)

    @property
    def servers(self):
        return [s for servers in self.members.values() for s in servers]

    # ---- faults -------------------------------------------------------------

    def between(self, a, b=None):
        """The wires between two regions; without b, between a and all others."""
        number = {name: k for k, name in enumerate(self.members, 1)}
        others = [self.name(b)] if b is not None else set(number) - {self.name(a)}
        return [self.wires[frozenset((number[self.name(a)], number[other]))] for other in others]

    def cut(self, a, b=None, how="reset"):
        """how="reset": connections end at once. "silence": nothing passes, not even their end."""
        for wire in self.between(a, b):
            wire.cut(how)

    def heal(self, a=None, b=None):
        """Without arguments, everything."""
        for wire in self.between(a, b) if a is not None else list(self.wires.values()):
            wire.heal()

    def delay(self, seconds, a=None, b=None):
        """One way, so a round trip takes twice as long. Without a, between all regions."""
        for name in [a] if a is not None else self.members:
            for wire in self.between(name, b):
                wire.delay = seconds

    def kill(self, region):
        """kill -9 for all its nodes."""
        for s in self.nodes_of(region):
            s.kill()

    def revive(self, region):
        """Starts its nodes that don't run. It does not wait for links."""
        self.launch([s for s in self.nodes_of(region) if not s.alive()])

    # ---- looking at it ------------------------------------------------------

    @staticmethod
    def status(server):
        """That server's rows of `region status`, by region."""
        rows = server.command("region status")["rows"]
        return {row["region"]: row for row in rows if not server.cluster or row["node"] == server.name}

    @classmethod
    def until_sees(cls, server, **wanted):
        """Until that server has links in these states: until_sees(eu, us="down")."""
        deadline = time.monotonic() + WAIT
        while True:
            try:
                rows = cls.status(server)
            except AssertionError as e:     # a node that has not heard of the join yet
                rows = {"": {"state": str(e)}}
            if all(rows.get(name, {}).get("state") == state for name, state in wanted.items()):
                return rows
            assert time.monotonic() < deadline, "%s: %s instead of %s\n%s" % (
                server.region, rows, wanted, server.log()[-3000:])
            time.sleep(0.03)

    def until_cut(self, a, b):
        """Until all running nodes of both have noticed."""
        for here, there in ((a, b), (b, a)):
            for s in self.nodes_of(here):
                if s.alive():
                    self.until_sees(s, **{self.name(there): "down"})

    def until_linked(self):
        """Until all running nodes reach all regions that run."""
        running = [s for s in self.servers if s.alive()]
        for s in running:
            self.until_sees(s, **{other.region: "up" for other in running if other.region != s.region})

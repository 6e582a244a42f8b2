"""Cassandra nodes that tests start, from the jars of org.apache.cassandra:cassandra-all.

    python3 -m mk.cassandra install FOLDER [VERSION]   fetches the jars with Maven
    python3 -m mk.cassandra run COMMAND...             runs a command with MEERKAT_CASSANDRA set to a new node

MEERKAT_CASSANDRA_JARS names that folder; without it, tests that need a node of their own are skipped.
MEERKAT_CASSANDRA=ADDRESS:PORT names a running node for the other tests, which saves its start.
"""

import concurrent.futures
import glob
import itertools
import json
import os
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import threading

from .backends import uid_at, until
from .database import JavaDatabase, start_all
from .relay import Relay
from .server import Ports

VERSION = "5.0.9"
KEYSPACE = "meerkat"
# The packages of the JDK whose internals Cassandra uses.
OPENS = ["java.base/" + p for p in (
    "java.io", "java.lang", "java.lang.module", "java.lang.reflect", "java.math", "java.net", "java.nio",
    "java.util", "java.util.concurrent", "java.util.concurrent.atomic", "jdk.internal.loader",
    "jdk.internal.math", "jdk.internal.misc", "jdk.internal.module", "jdk.internal.ref",
    "jdk.internal.reflect", "jdk.internal.util.jar", "sun.nio.ch")] + [
    "jdk.management/com.sun.management.internal", "java.rmi/sun.rmi.registry", "java.rmi/sun.rmi.server",
    "java.management.rmi/com.sun.jmx.remote.internal.rmi"]
SYNC_ALWAYS = {"commitlog_sync": "batch", "commitlog_sync_period": "0ms"}
LOGGING = """<configuration><appender name="out" class="ch.qos.logback.core.ConsoleAppender">
<encoder><pattern>%level %date %msg%n</pattern></encoder></appender>
<root level="INFO"><appender-ref ref="out"/></root></configuration>"""


def java() -> str:
    """Cassandra 5 needs the security manager, which Java 24 has removed. Debian's Java still has it."""
    debian = shutil.which("/usr/lib/jvm/default-java/bin/java")
    return os.environ.get("MEERKAT_CASSANDRA_JAVA") or debian or "java"


class CqlError(Exception):
    """The server's answer was an error."""


class Session:
    """Enough of CQL v4 to prepare and inspect a database. It shares no code with the backend."""

    def __init__(self, address, port, login=None, tls=None):
        self.socket = socket.create_connection((address, port), 120)
        if tls:
            self.socket = tls.wrap_socket(self.socket)
        self.file = self.socket.makefile("rb")
        opcode, _ = self.request(1, b"\0\1\0\x0bCQL_VERSION\0\x053.0.0")
        if opcode == 3:
            self.request(15, self.sized("\0{}\0{}".format(*login).encode()))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.file.close()
        self.socket.close()

    @staticmethod
    def sized(data):
        return struct.pack(">i", len(data)) + data

    def request(self, opcode, body):
        self.socket.sendall(struct.pack(">BBhB", 4, 0, 0, opcode) + self.sized(body))
        header = self.file.read(9)
        if len(header) < 9:
            raise ConnectionResetError
        _, flags, _, opcode, size = struct.unpack(">BBhBi", header)
        self.rest = memoryview(self.file.read(size))
        self.warnings = [self.take(self.number(2)) for _ in range(self.number(2) if flags & 8 else 0)]
        if opcode == 0:
            raise CqlError(self.number(4), self.take(self.number(2)).decode())
        return opcode, flags

    def take(self, n):
        data, self.rest = self.rest[:n], self.rest[n:]
        return bytes(data)

    def number(self, n):
        return int.from_bytes(self.take(n), "big", signed=n == 4)

    def cell(self):
        n = self.number(4)
        return self.take(n) if n >= 0 else None

    @classmethod
    def encoded(cls, *values):
        """Values are bytes, text or bigint."""
        return b"".join(cls.sized(
            v.encode() if isinstance(v, str) else struct.pack(">q", v) if isinstance(v, int) else v)
            for v in values)

    def batch(self, text, first, rows):
        """Runs a statement for each row, in one request.

        Rows are encoded, and follow the values `first`."""
        self.request(9, self.sized(text.encode()))
        self.number(4)
        id_ = self.take(self.number(2))
        start = (struct.pack(">BH", 1, len(id_)) + id_ + struct.pack(">H", text.count("?")) +
                 self.encoded(*first))
        self.request(13, struct.pack(">BH", 1, len(rows)) + start + start.join(rows) + b"\0\4\0")

    def query(self, text, *values):
        """Runs a statement at QUORUM; the result is rows of bytes."""
        self.request(7, self.sized(text.encode()) + struct.pack(">HBH", 4, 3, len(values)) +
                     self.encoded(*values))
        if self.number(4) != 2:
            return []
        flags, columns = self.number(4), self.number(4)
        assert flags & 6 == 4, "no metadata and no paging were asked for"
        return [[self.cell() for _ in range(columns)] for _ in range(self.number(4))]


def owner_key(*texts):
    return b"".join(text.encode() + b"\0\1" for text in texts)


def id_key(id_):
    return b"\0" + (id_ + 2 ** 63).to_bytes(8, "big")


def integer(cell):
    return int.from_bytes(cell, "big", signed=True)


class FrameRelay(Relay):
    """Passes on the server's replies without their warnings, as a coordinator does that holds no replica.

    sizes: those of all replies so far. max_size: a larger one ends its connection."""

    def __init__(self, *args):
        self.sizes, self.max_size, self.own = [], 2 ** 31, threading.local()
        super().__init__(*args)

    def alter(self, data, sends):
        if sends:
            return data
        pending, out = vars(self.own).setdefault("pending", bytearray()), b""
        pending += data
        while len(pending) >= (end := 9 + integer(pending[5:9].ljust(4, b"\0"))):
            self.sizes.append(end)
            if end > self.max_size:
                raise ConnectionResetError
            at = 11 if pending[1] & 8 else 9
            for _ in range(integer(pending[9:at])):
                at += 2 + integer(pending[at:at + 2])
            pending[1] &= ~8
            out += pending[:5] + Session.sized(pending[at:end])
            del pending[:end]
        return out


class Endpoint:
    """A running node, whoever started it."""

    kind = "cassandra"

    def __init__(self, address, port, login=None, tls=None):
        self.address, self.port, self.login, self.tls = address, port, login, tls

    def session(self):
        return Session(self.address, self.port, self.login, self.tls)

    def cql(self, text, *values):
        with self.session() as session:
            return session.query(text, *values)

    def make_keyspace(self, name=KEYSPACE, replicas=1):
        self.cql(f"CREATE KEYSPACE IF NOT EXISTS {name} WITH replication = "
                 f"{{'class': 'NetworkTopologyStrategy', 'replication_factor': {replicas}}}")

    def settings_for(self, prefix, **more):
        return {"plugin": "cassandra", "host": self.address, "port": self.port, "prefix": prefix,
                "timeout": "20s", **more}

    # These know the stored format (storage/cassandra/README.md).

    def owners(self, prefix, table):
        return [owner for owner, in self.cql(
            f"SELECT owner FROM {KEYSPACE}.meerkat_owners WHERE space = ? AND shard IN {tuple(range(16))}",
            f"{prefix}:{table}")]

    def timed_rows(self, prefix, table, owner, after=0, columns="c0, c1, c2, c3"):
        """The key and these cells of each row with a higher id."""
        where = "WHERE space = ? AND owner = ?"
        with self.session() as s:
            periods = s.query(f"SELECT period FROM {KEYSPACE}.meerkat_periods {where}",
                              f"{prefix}:{table}", owner)
            return [row for period, in periods for row in s.query(
                f"SELECT key, {columns} FROM {KEYSPACE}.meerkat_timed_rows {where} AND period = ? "
                "AND key > ?", f"{prefix}:{table}", owner, period, id_key(after))]

    def fill_room(self, prefix, domain, room, times):
        """Writes the messages n0, n1 ... at these times (ms) straight into a room's archive."""
        space, owner = prefix + ":archive_box", owner_key(domain, room)
        message = (f"\1<message xmlns='jabber:client' type='groupchat' from='{room}/far'><body>n%d</body>"
                   "</message>").encode()

        def write(share):
            with self.session() as s:
                for (period, _), part in itertools.groupby(
                        ((k, uid_at(times[k])) for k in share), lambda pair: (pair[1] >> 51, pair[0] // 500)):
                    s.query(f"UPDATE {KEYSPACE}.meerkat_periods SET listed = 1 WHERE space = ? AND owner = ? "
                            "AND period = ?", space, owner, period)
                    place = s.encoded(space, owner, period)
                    s.batch(f"UPDATE {KEYSPACE}.meerkat_timed_rows USING TIMESTAMP 1 SET version = 1, "
                            "c0 = ?, c1 = ?, c2 = ?, c3 = ? WHERE space = ? AND owner = ? AND period = ? "
                            "AND key = ?", (b"\1far@example.net", 0, len(message)),
                            [s.sized(message % k) + place + s.sized(id_key(id_)) for k, id_ in part])
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(write, (range(len(times) * k // 3, len(times) * (k + 1) // 3) for k in range(3))))

    def archive_texts(self, prefix, after):
        """For each id above `after`, whether each of its rows has the text."""
        found = {}
        for owner in self.owners(prefix, "archive_box"):
            for key, stanza in self.timed_rows(prefix, "archive_box", owner, after, "c3"):
                found.setdefault(int.from_bytes(key, "big") - 2 ** 63, []).append(bool(stanza))
        return found

    def relay(self, kind=Relay):
        """A Relay in front of the node, and its port."""
        listener = socket.create_server(("127.0.0.1", 0))
        return kind(listener, (self.address, self.port), socket.AF_INET), listener.getsockname()[1]


class Cassandra(JavaDatabase, Endpoint):
    """One node. seed: the first node of the cluster that it joins as 127.0.0.`number`. settings: of
    cassandra.yaml. login, tls: what session() needs with these settings. is_tuned: Java compiles for speed,
    which makes the start slow."""

    kind = "cassandra"

    def __init__(self, seed=None, number=1, settings=None, login=None, tls=None, heap="512m", starts=True,
                 is_tuned=False):
        self.jars = sorted(glob.glob(os.environ.get("MEERKAT_CASSANDRA_JARS", "/nonexistent") + "/*.jar"))
        if not self.jars:
            import pytest              # not needed by what is no test
            pytest.skip("no Cassandra: set MEERKAT_CASSANDRA_JARS")
        JavaDatabase.__init__(self, "mk-cassandra-")
        self.ports = seed.ports if seed else [Ports.take(), Ports.take()]
        Endpoint.__init__(self, f"127.0.0.{number}", self.ports[0][0], login, tls)
        self.heap, self.is_tuned = heap, is_tuned
        with open(self.path("logback.xml"), "w") as f:
            f.write(LOGGING)
        with open(self.path("cassandra.yaml"), "w") as f:
            json.dump({
                "cluster_name": "test", "num_tokens": 1, "initial_token": str((number - 2) * 2**64 // 3),
                "partitioner": "org.apache.cassandra.dht.Murmur3Partitioner", "auto_bootstrap": False,
                "endpoint_snitch": "SimpleSnitch", "listen_address": self.address,
                "rpc_address": self.address, "native_transport_port": self.port,
                "storage_port": self.ports[1][0], "commitlog_sync": "periodic",
                "commitlog_sync_period": "10s", "commitlog_total_space": "1GiB", "paxos_variant": "v2",
                "auto_snapshot": False, "seed_provider": [{
                    "class_name": "org.apache.cassandra.locator.SimpleSeedProvider",
                    "parameters": [{"seeds": (seed or self).address}]}],
                # The machine may be busy with other tests.
                **{f"{what}_timeout": "15s" for what in (
                    "read_request", "range_request", "write_request", "cas_contention", "request")},
                **(settings or {})}, f)
        if starts:
            self.start()

    @classmethod
    def other_user(cls):
        return None                    # the jars may be in root's home

    def run(self):
        jamm, = (jar for jar in self.jars if os.path.basename(jar).startswith("jamm"))
        properties = {
            "cassandra.config": "file://" + self.path("cassandra.yaml"), "cassandra.storagedir": self.folder,
            "cassandra-foreground": "yes", "logback.configurationFile": self.path("logback.xml"),
            "cassandra.skip_wait_for_gossip_to_settle": 0,
            "cassandra.superuser_setup_delay_ms": 0, "cassandra.auth_bcrypt_gensalt_log2_rounds": 4,
            # Otherwise a node that starts before its seed may give up.
            "cassandra.allow_unsafe_join": "true",
            "jdk.attach.allowAttachSelf": "true", "java.io.tmpdir": self.folder}
        return self.spawn(
            java(), "-Xms" + self.heap, "-Xmx" + self.heap,
            "-XX:+UseSerialGC", "-XX:-UsePerfData", "-XX:TieredStopAtLevel=%d" % (4 if self.is_tuned else 1),
            "-javaagent:" + jamm, *(f"--add-opens={p}=ALL-UNNAMED" for p in OPENS),
            *(f"-D{name}={value}" for name, value in properties.items()), "-cp", ":".join(self.jars),
            "org.apache.cassandra.service.CassandraDaemon")

    def answers(self):
        try:
            return bool(self.cql("SELECT key FROM system.local"))
        except (OSError, CqlError):
            return False


def cluster(count):
    """Nodes that each have all rows of the keyspace."""
    nodes = [Cassandra(starts=False)]
    nodes += [Cassandra(nodes[0], number, starts=False) for number in range(2, count + 1)]
    start_all(nodes)

    def until_each_has(text, rows):
        until(lambda: all(len(node.cql(text)) >= rows for node in nodes), Cassandra.start_timeout)
    until_each_has("SELECT peer FROM system.peers", count - 1)
    nodes[0].make_keyspace(replicas=count)
    until_each_has(f"SELECT keyspace_name FROM system_schema.keyspaces WHERE keyspace_name = '{KEYSPACE}'", 1)
    return nodes


def shared():
    """The node in MEERKAT_CASSANDRA, or a new one; it has the keyspace."""
    address, _, port = os.environ.get("MEERKAT_CASSANDRA", "").rpartition(":")
    node = Endpoint(address, int(port)) if address else Cassandra(heap="1g")
    node.make_keyspace()
    return node


def install(folder, version=VERSION):
    with tempfile.TemporaryDirectory() as project:
        with open(os.path.join(project, "pom.xml"), "w") as f:
            f.write("<project><modelVersion>4.0.0</modelVersion><groupId>meerkat</groupId>"
                    "<artifactId>cassandra</artifactId><version>1</version><dependencies><dependency>"
                    "<groupId>org.apache.cassandra</groupId><artifactId>cassandra-all</artifactId>"
                    f"<version>{version}</version></dependency></dependencies></project>")
        return subprocess.call(["mvn", "-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime",
                                "-DoutputDirectory=" + os.path.abspath(folder)], cwd=project)


def run(*command):
    node = shared()
    return subprocess.call(command, env={**os.environ, "MEERKAT_CASSANDRA": f"{node.address}:{node.port}"})


if __name__ == "__main__":
    sys.exit({"install": install, "run": run}[sys.argv[1]](*sys.argv[2:]))

"""OpenSearch servers for tests.

MEERKAT_OPENSEARCH_DIR names conda-forge's installation, from which servers are started. MEERKAT_OPENSEARCH
is the HOST:PORT of a running OpenSearch or Elasticsearch, which shared() then takes instead. Without them
such tests are skipped.
"""

import atexit
import concurrent.futures
import functools
import hashlib
import http.client
import json
import os
import shutil

from .backends import uid_at
from .database import JavaDatabase, start_all
from .server import Ports


def skip():
    import pytest                      # not needed by what is no test
    pytest.skip("no OpenSearch, see test/README.md")


def archive_id(ms):
    """What clients call the message that fill_archive has written for this time."""
    return "%d" % uid_at(ms)


class Client:
    """Asks the server at `host`, which is HOST:PORT."""

    kind = "opensearch"

    def __init__(self, host):
        self.host = host

    def request(self, method, path, body=None):
        """The status, and the answer's JSON. A list as body is sent as lines."""
        connection = http.client.HTTPConnection(self.host, timeout=300)
        if body is not None:
            body = "".join(json.dumps(x) + "\n" for x in (body if isinstance(body, list) else [body]))
        try:
            connection.request(method, path, body, {"Content-Type": "application/json"})
            answer = connection.getresponse()
            return answer.status, json.loads(answer.read())
        finally:
            connection.close()

    def call(self, method, path, body=None):
        status, answer = self.request(method, path, body)
        assert status < 300, answer
        return answer

    def rows(self, index):
        """The documents of an index, up to 10,000."""
        self.call("POST", "/%s/_refresh" % index)
        return [hit["_source"] for hit in self.call("GET", "/%s/_search?size=10000" % index)["hits"]["hits"]]

    def count(self, index):
        """The documents that searches see; -1 if the server can't tell."""
        return self.request("GET", "/%s/_count" % index)[1].get("count", -1)

    def fill_archive(self, prefix, account, times):
        """Writes the messages n0, n1 ... at these times (ms) straight into an account's archive, in the
        stored format of storage/opensearch/document.c."""
        partition = hashlib.sha256(b"".join((len(x) + 2 ** 63).to_bytes(8, "big") + x for x in (
            account.domain.encode(), account.user.encode()))).hexdigest()[:32]

        def write(start):
            lines = []
            for k, ms in enumerate(times[start:start + 5000], start):
                id_ = uid_at(ms)
                stanza = ("<message xmlns='jabber:client' type='chat' from='far@example.net/r' to='%s'>"
                          "<body>n%d</body></message>" % (account.jid, k))
                address = {"_id": "%s%016x" % (partition, id_ + 2 ** 63), "routing": partition[:8]}
                lines += [{"create": address},
                          {"PARTITION": partition, "domain": account.domain, "user": account.user, "id": id_,
                           "peer": "far@example.net", "flags": 0, "size": len(stanza), "stanza": stanza}]
            assert not self.call("POST", "/%sarchive_box/_bulk?filter_path=errors" % prefix, lines)["errors"]
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            list(pool.map(write, range(0, len(times), 5000)))

    def archive_rows(self, prefix, order, after, size):
        return [hit["_source"] for hit in self.call("POST", "/%sarchive_box/_search" % prefix, {
            "query": {"range": {"id": {"gt": after}}}, "sort": {"id": order}, "size": size,
            "_source": ["id", "stanza"]})["hits"]["hits"]]

    def newest_id(self, prefix):
        self.call("POST", "/%sarchive_box/_refresh" % prefix)
        return max((row["id"] for row in self.archive_rows(prefix, "desc", 0, 1)), default=0)

    def archived_since(self, prefix, after):
        """How many ids above `after` there are, and how many of them have two rows and a text."""
        newest, has_text = self.newest_id(prefix), {}
        while after < newest:
            rows = self.archive_rows(prefix, "asc", after, 10000)
            # The last id of a full page may have another row.
            after = rows[-1]["id"] - (len(rows) == 10000)
            for row in rows:
                if row["id"] <= after:
                    has_text.setdefault(row["id"], []).append(row["stanza"] is not None)
        return len(has_text), sum(len(rows) == 2 and any(rows) for rows in has_text.values())

    def drop(self, prefix):
        names = list(self.call("GET", "/%s*/_alias" % prefix))
        if names:
            self.call("DELETE", "/" + ",".join(names))

    def settings_for(self, name, **more):
        return {"plugin": "opensearch", "host": self.host, "prefix": prefix_of(name), "timeout": "2m", **more}


def prefix_of(name):
    return "mk%d-%s-" % (os.getpid(), name.lower())


def link_or_copy(source, target):
    try:
        os.link(source, target)
    except OSError:
        shutil.copy2(source, target)


class OpenSearch(Client, JavaDatabase):
    """One node. settings: more lines for opensearch.yml. is_tuned: with Java's optimising compiler, which
    is for measurements, as it costs much CPU time at first."""

    user = "opensearch"

    def __init__(self, settings=None, heap="512m", is_tuned=False, start=True):
        installed = os.environ.get("MEERKAT_OPENSEARCH_DIR") or skip()
        JavaDatabase.__init__(self, "mk-opensearch-")
        (port, self.lock), (self.transport_port, self.transport_lock) = Ports.take(), Ports.take()
        Client.__init__(self, "127.0.0.1:%d" % port)
        self.java = "-Xms%s -Xmx%s" % (heap, heap) + ("" if is_tuned else " -XX:TieredStopAtLevel=1")
        self.settings = {
            "network.host": "127.0.0.1", "http.port": port, "transport.port": self.transport_port,
            "path.data": self.path("own", "data"), "path.logs": self.path("own", "logs"),
            "cluster.routing.allocation.disk.threshold_enabled": False,
            **({"discovery.type": "single-node"} if settings is None else settings)}
        # OpenSearch refuses to run as root, and another user may not be able to reach the installation.
        shutil.copytree(installed, self.path("program"), symlinks=True, copy_function=link_or_copy)
        self.home = self.path("program", "libexec", "opensearch")
        os.makedirs(os.path.join(self.home, "plugins"), exist_ok=True)
        shutil.copytree(os.path.join(self.home, "config"), self.path("own", "config"))
        os.mkdir(self.path("own", "tmp"))
        with open(self.path("own", "config", "jvm.options"), "r+") as f:
            kept = [line for line in f if "logs/" not in line and "HeapDump" not in line]
            f.seek(0)
            f.truncate()
            f.writelines(kept)
        if start:
            self.start()

    def run(self):
        with open(self.path("own", "config", "opensearch.yml"), "w") as f:
            f.writelines("%s: %s\n" % (key, json.dumps(value)) for key, value in self.settings.items())
        self.own(self.path("own"))
        return self.spawn(
            "env", "OPENSEARCH_JAVA_HOME=" + self.path("program", "lib", "jvm"),
            "OPENSEARCH_PATH_CONF=" + self.path("own", "config"),
            "OPENSEARCH_TMPDIR=" + self.path("own", "tmp"), "OPENSEARCH_JAVA_OPTS=" + self.java,
            os.path.join(self.home, "bin", "opensearch"))

    def answers(self):
        try:
            return self.request("GET", "/_cluster/health?wait_for_status=yellow&timeout=1s")[0] == 200
        except OSError:
            return False

    def close(self):
        super().close()
        self.lock.close()
        self.transport_lock.close()


def cluster(n):
    """A list of n running nodes that are one cluster."""
    nodes = [OpenSearch({"node.name": "n%d" % k}, heap="256m", start=False) for k in range(n)]
    for node in nodes:
        node.settings.update({
            "discovery.seed_hosts": ["127.0.0.1:%d" % x.transport_port for x in nodes],
            "cluster.initial_cluster_manager_nodes": [x.settings["node.name"] for x in nodes]})
    start_all(nodes)
    nodes[0].call("GET", "/_cluster/health?wait_for_nodes=%d&timeout=4m" % n)
    return nodes


@functools.cache
def shared():
    """The server of this process."""
    if "MEERKAT_OPENSEARCH" not in os.environ:
        return OpenSearch()
    client = Client(os.environ["MEERKAT_OPENSEARCH"])
    atexit.register(client.drop, "mk%d-" % os.getpid())
    return client

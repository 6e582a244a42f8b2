"""Two or three nodes on PostgreSQL. Each has its own network namespace, and relays to the database."""

import atexit
import contextlib
import functools
import os
import re
import random
import shutil
import socket
import time

from mk import sim
from mk.client import TIMEOUT
from mk.disk import Recorder
from mk.nodes import CA, Nodes, where
from mk.process import freeze, thaw
from mk.relay import Relay
from mk.plugins import OPEN_ROOMS
from mk.server import DOMAIN, OTHER
from mk.split import Machines

from .availability import DEFAULT_WAIT
from .cast import ADDRESS, NODES
from .cluster_database import ClusterDatabase
from .deployment import PLUGINS, OneServer, change_a_setting, request
from .failure import Failure

RESTARTS, READY = "this node restarts to rejoin the cluster", "server is ready"
STARTS = "this server is a node of a cluster"
SHORT_WAIT = 30          # seconds of takeover_wait in the other stories, as idle nodes take CPU time too
PAUSE_LIMIT = 60         # then a paused node restarts
# A loaded machine can stall a node for longer than a lease.
REAL_TIME_PATIENCE = 3

CLUSTER_PLUGINS = {
    # The push service connects to every node.
    "component": {**PLUGINS["component"], "several": "failover"},
}
SHORT_GRACE = {"muc": {**OPEN_ROOMS, "grace": "1s"}, "presence": {"grace": "1s"}}
DEFAULT_GRACE = 60       # seconds


def wait_for(what, condition, takeover_wait=SHORT_WAIT):
    """Returns the first true value of the condition, which may not hold any more."""
    began = time.monotonic()
    deadline = began + takeover_wait + 2 * TIMEOUT
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise Failure("cluster", "waited in vain until " + what)
        time.sleep(0.1 if time.monotonic() - began < 10 else 1)
    return result


@functools.lru_cache(None)
def why_not_possible():
    """None if this user can make network namespaces."""
    try:
        Machines(0).close()
    except OSError as e:
        return "no network namespaces: %s" % e
    return None


@functools.lru_cache(None)
def node_certificates():
    """The file of the CA, and that of each node."""
    ca = CA()
    atexit.register(ca.close)
    return ca.file, {name: ca.give(name) for name in NODES}


class Cluster(OneServer):
    """model: a ClusterModel, whose Network says what is broken. Nodes are named as in cast.NODES.
    cluster: further settings of that section."""

    DOMAINS = []

    def __init__(self, model, plugins, cluster, default_wait, default_grace):
        self.takeover_wait = DEFAULT_WAIT if default_wait else SHORT_WAIT
        self.timeout_factor = cluster.get("patience", 1)
        if not default_wait:
            cluster = {**dict.fromkeys(["takeover_wait", "max_isolation"], "%ds" % SHORT_WAIT), **cluster}
        self.network, self.names = model.network, model.network.nodes
        self.machines = Machines(len(self.names))
        self.database = ClusterDatabase(self.names, model.has_standby)
        self.power_cuts, self.rng = model.power_cuts, random.Random(0)
        super().__init__("pgsql", plugins)
        self.members, self.recorders, self.sink_relays, self.via = {}, {}, [], {}
        self.restarts = dict.fromkeys(NODES, 0)      # how often each node must have restarted itself
        grace = {} if default_grace else SHORT_GRACE
        for name in self.names:
            self._add_node(name, {**CLUSTER_PLUGINS, **grace, **plugins}, cluster)

    def _add_node(self, name, plugins, cluster):
        k = NODES.index(name)
        server = self.members[name] = self._configure((DOMAIN, OTHER), "sqlite", plugins)
        server.name, server.inside = name, functools.partial(self.machines.inside, k)
        schema = self.schema = os.path.basename(self.members[NODES[0]].folder)
        server.config["storage"].update(default="pgsql", backends={
            "pgsql": {"threads": 2, **self.database.settings_for(name, schema)}})
        addresses = ["%s:5290" % self.machines.address(n) for n in range(len(self.names))]
        ca, certificates = node_certificates()
        server.config["cluster"] = {
            "name": name, "address": addresses.pop(k), "seeds": addresses, "secret": Nodes.secret, "ca": ca,
            "certificate": certificates[name], **cluster}
        if sim.is_active():            # its machines share 127.0.0.1, where the event sink listens
            return
        server.config["cluster"]["patience"] = REAL_TIME_PATIENCE
        sink = self.sink.socket.getsockname()
        with server.inside():
            listener = socket.create_server(sink)
        self.sink_relays.append(Relay(listener, sink))

    def nodes(self, name=None):
        return [self.members[n] for n in self.network.serving() if name in (None, n)]

    def node_for(self, device):
        return self.members[self.network.next_serving(self.via.get(device, NODES[0]))]

    def server_for(self, name, account=None):
        """Commands go to the named node, or else to any that serves."""
        return self.members.get(name) or self.nodes()[0]

    def machine_of(self, server):
        return NODES.index(server.name) + 1

    def addresses_at(self, server):
        return list(ADDRESS.values())

    def home_of(self, name, node):
        """The home node of an account or a room, in the view of that node."""
        return where(self.members[node], ADDRESS[name])

    def _start_servers(self):
        for name, server in self.members.items() if self.power_cuts else ():
            server.write_config()        # makes the data folder
            self.recorders[name] = Recorder(server)
        self.start_nodes(self.names)
        self.until_faults_are_noticed()
        self.until_nodes_agree()

    def members_in_database(self):
        view = self.database.primary.sql(
            "SELECT name FROM cluster_node WHERE scope = '*view' AND number = -1", schema=self.schema)
        return set(str(view).split()) & set(NODES)

    def start_nodes(self, names, wait=True):
        """Those that run already are left alone."""
        names = [name for name in names if not self.members[name].alive()]
        for server in (self.members[n] for n in names):
            with server.inside():
                server.start(wait=False)
        for name in names if wait else ():
            self.members[name].wait_ready()

    # ---- waiting ------------------------------------------------------------

    def _serves(self, name):
        """A node that restarts has no control socket for a moment."""
        try:
            answer = request(self.members[name], "status")
        except OSError:
            return False
        return answer["ok"] and not answer["rows"][0].get("not_serving")

    def _members_if_ready(self, name):
        """After a pause that is longer than max_isolation, a node reads the accounts again before it accepts
        logins. After a start, it replays its journal before it opens its listeners."""
        try:
            answer = request(self.members[name], "cluster status")
        except OSError:
            return None
        if not answer["ok"] or "not ready" in answer.get("text", ""):
            return None
        log = self.members[name].log()
        if log.rfind(READY) < log.rfind(STARTS):
            return None
        return {row["node"] for row in answer["rows"] if row["state"] in ("here", "alive", "silent")}

    def is_ready(self, name):
        return self._members_if_ready(name) is not None

    def _has_won(self, part):
        """Whether these nodes have taken over all others, and are ready."""
        return all(self._members_if_ready(name) == set(part) for name in part)

    def first_ready(self, names):
        return wait_for("one of %s is ready" % names, lambda: next(filter(self.is_ready, names), None),
                        self.takeover_wait)

    def until_faults_are_noticed(self):
        """Returns the part that goes on. If none can, it is empty, and all nodes have paused."""
        parts, running = self.network.possible_winners(), self.network.running()
        if not parts:
            wait_for("all nodes pause", lambda: not any(map(self._serves, running)))
            return ()
        winner = wait_for("one of %s serves alone" % parts, lambda: next(filter(self._has_won, parts), None),
                          self.takeover_wait)
        for name in running:
            if name not in winner and self._serves(name):
                raise Failure("two owners", "%s serves, although %s have taken over" % (name, winner))
        return winner

    def until_rejoined(self, names):
        """Until these nodes, which were taken over, have restarted and opened their listeners."""
        def is_back(name):
            log = self.members[name].log()
            return log.count(RESTARTS) >= self.restarts[name] and log.rfind(READY) > log.rfind(RESTARTS)

        for name in names:
            self.restarts[name] += 1
            wait_for("%s has rejoined" % name, functools.partial(is_back, name))

    def has_restarted(self, name):
        return self.members[name].log().count(RESTARTS) > self.restarts[name]

    def count_restarts(self, names=None):
        for name in names or self.names:
            self.restarts[name] = self.members[name].log().count(RESTARTS)

    def check_restarts(self):
        for server in self.nodes():
            if (count := server.log().count(RESTARTS)) != self.restarts[server.name]:
                raise Failure("restart", "%s has restarted %d times, not %d" % (
                    server.name, count, self.restarts[server.name]))

    def until_nodes_agree(self):
        """On the home node of each account and room, and on who takes part in choosing new ones."""
        def agree():
            homes = [[self.home_of(name, node) for name in ADDRESS] for node in self.network.serving()]
            return all(h == homes[0] for h in homes)

        def counts_on_all(server):
            missing = set(self.network.serving())
            for k in range(60):
                missing.discard(where(server, "nobody%d@%s" % (k, DOMAIN)))
                if not missing:
                    return True
            return False

        for server in self.nodes():
            wait_for("%s counts on all nodes" % server.name, functools.partial(counts_on_all, server))
        wait_for("the nodes agree on all homes", agree)

    def until_replicated(self):
        def is_replicated(server):
            return not re.search(r"^meerkat_cluster_unreplicated_items(\{.*\})? [1-9]",
                                 server.command("metrics")["text"], re.M)

        for server in self.nodes() if len(self.nodes()) > 1 else ():
            wait_for("%s has replicated everything" % server.name, functools.partial(is_replicated, server))

    # ---- the operator, and faults -------------------------------------------

    def reload(self, name):
        for server in self.nodes(name):
            change_a_setting(server)
            self.ctl("reload", server.name)

    def upgrade(self, name):
        """One node after the other."""
        for server in self.nodes(name):
            self.ctl("upgrade", server.name)
            self.until_faults_are_noticed()
            self.until_replicated()

    def drain(self, name):
        self.ctl("cluster drain", name)
        self.stop_node(name)

    def stop_node(self, name):
        self.recorders.get(name, self.members[name]).stop()

    def kill_node(self, name):
        if name in self.recorders and name in self.network.paused and self.members[name].alive():
            self.go_on(name)             # it may hold the lock of the recorder
        self.recorders.get(name, self.members[name]).kill()

    def power_cut(self, name):
        self.kill_node(name)
        self.recorders[name].power_cut(self.rng)

    def lose_disk(self, name):
        self.kill_node(name)
        shutil.rmtree(self.members[name].path("data"))
        if name in self.recorders:
            self.recorders[name].boot({})

    def pause(self, name):
        freeze(self.members[name].pid)

    def go_on(self, name):
        thaw(self.members[name].pid)

    def set_way(self, source, target, up):
        self.machines.way(NODES.index(source), NODES.index(target), up)

    def database_away(self, names, how="refuses"):
        self.database.take_away(names, how)

    def database_back(self, names):
        self.database.give_back(names)

    def until_database_is_used(self):
        for server in self.nodes():
            wait_for("%s uses the database" % server.name,
                     lambda: self.request("account count", server.name)["ok"])
        if (left := self.database.writes_repeated_at - time.monotonic()) > 0:
            time.sleep(left)

    def close(self):
        """After a failure, some nodes are paused or cut off. Those could not stop in order."""
        with contextlib.ExitStack() as stack:
            stack.callback(self._close_sink)
            for thing in [self.machines, self.database, *self.sink_relays, *self.members.values()]:
                stack.callback(thing.close)
            if self.network.cuts or self.network.paused or self.network.without_database:
                for server in self.members.values():
                    server.kill()

"""A story on a cluster: its fault steps, and what devices do when a fault ends their connection.

    with ClusterStory() as s:
        s.login("ann/phone", "bind2", True, "a")
        s.split("a")
        s.heal()

The model does not know the home node of an account, so it can't tell which connections a fault ends. The
story asks the cluster for the homes, allows exactly these devices to be disconnected, and tells the model.
"""

import contextlib
import functools
import time

from mk import NS, StreamClosed, Timeout, sim
from mk.client import TIMEOUT

from . import availability, checks
from .cast import ADDRESS, DEVICES, NODES, owner
from .cluster import DEFAULT_GRACE, PAUSE_LIMIT, Cluster, wait_for
from .cluster_model import ClusterModel
from .cluster_outage import Outage
from .deployment import set_workers
from .device import Device
from .failure import Failure
from .model import NotNow, need
from .outside import NodeProbe
from .story import BaseStory, overlapping

BAD_DISK_SECONDS = 26            # until a node with a bad disk drains itself, at most
FAILOVER_SECONDS = 0.5           # from a takeover until the lost journal is replayed and replicated


def if_possible(step):
    """A step that is left out if a fault has made it impossible, such as speaking in a room after the session
    was lost. A device that a fault has disconnected connects again first.

    Only messages that nobody waits for are sent before the nodes have noticed the last fault."""
    @functools.wraps(step)
    def wrapper(self, *args):
        name, device = step.__name__, args[0] if args else None
        if name not in ("chat", "say", "whisper") or args[-1] in ("ack", "settle") or device in self.dropped:
            self.notice_faults()
        try:
            need(self.model.network.has_leases or name == "database_back")
            if device in self.dropped and name not in ("login", "resume"):
                self._come_back(device)
            self._note_removals()
            step(self, *args)
        except NotNow:
            self.left_out.append((name, *args))
        except Failure as e:
            if self.is_noticed or e.kind != "disconnected":
                raise
            self.notice_faults()
    return wrapper


class ClusterStory(BaseStory):
    """default_wait, default_grace: takeover_wait and max_isolation, or `grace`, are not shortened.
    site: the arguments of ClusterModel."""

    MODEL, PLUGINS = ClusterModel, {}

    def __init__(self, session_copies=False, plugins=None, patience=TIMEOUT, cluster=None,
                 default_wait=False, default_grace=False, workers=(), **site):
        model, cluster = self.MODEL(**site), {"session_copies": session_copies, **(cluster or {})}
        deployment = Cluster(model, {**self.PLUGINS, **(plugins or {})}, cluster, default_wait, default_grace)
        set_workers(deployment.members.values(), workers)
        super().__init__(model, deployment, patience + DEFAULT_GRACE * default_grace)
        self.nodes = model.network.nodes
        self.without_lists = set()                   # devices that have logged in during a database outage
        self.availability = availability.Availability(self.deployment)
        self.broken_at = self.unconfirmed_since = 0  # the last fault; the last one that cost a node
        self.push_services += map(NodeProbe, self.deployment.nodes())
        self.session_copies, self.left_out = session_copies, []
        self.is_noticed = True   # the nodes have noticed all faults so far
        self.noticed_at = 0
        self.has_late_rows = False                   # the last disturbance included a database outage
        self.dropped = set()     # devices that a fault has disconnected, and that have not connected since
        self.stranded = []       # (device, its former connection to a node that was taken over)
        self._new_disturbance()

    def __enter__(self):
        super().__enter__()
        try:
            self.availability.expect_chat(self.nodes)
        except BaseException:
            self.close()
            raise
        return self

    def _new_disturbance(self):
        self.exposed = set()     # devices that may lose their connection
        self.fragile = set()     # devices that may lose their session, too
        self.homes = {}          # device -> the home node of its session, at the last fault
        self.has_replicas = False                    # every session had one then

    def close(self):
        for _, client in self.stranded:
            client.kill()
        self.availability.forget(NODES)
        super().close()

    # ---- settling and checking ----------------------------------------------

    def _fence_everything(self):
        """Each worker has its own channel to each node. A device's requests take those of its account."""
        services = [s for s in self.push_services if s.node in self.deployment.nodes()]
        probes = [s for s in services if isinstance(s, NodeProbe)]
        for connection in probes + self.connected() + probes:
            connection.fence(ADDRESS.values())
        for service in services:
            service.read_available()

    def _observe(self):
        super()._observe()
        self._note_removals()

    def _note_removals(self):
        """A room may remove an occupant whose node it has missed for `grace`, if it tells the occupant."""
        for device in self.connected() if self.model.lost_nodes else ():
            for room in device.removed_from & self.model.sessions[device.name].rooms:
                self.model.removed_from_room(device.name, room)
                device.synced.discard(room)

    def verify(self, progress):
        self.pause_between_tries = 0.3
        super().verify(progress)

    def _try_again(self):
        """Rows from a lost node, or from one without the database, reach the archive late."""
        time.sleep(self.pause_between_tries)
        self.pause_between_tries = min(5, 1.3 * self.pause_between_tries)
        if self.model.faults or self.has_late_rows:
            self._page_all()

    def _page_all(self):
        for device in self.connected() if "mam" not in self.model.stopped else ():
            for archive in list(device.synced):
                device.read_archive(archive)

    def _converge(self):
        """Ends a disturbance: devices find out what is left of their sessions, and all checks run."""
        deployment = self.deployment
        deployment.until_faults_are_noticed()
        deployment.check_restarts()
        deployment.until_database_is_used()
        deployment.until_nodes_agree()
        self.is_noticed = True
        self.availability.expect_chat(self.model.network.serving(), None, availability.LINK)
        self._find_disconnected()
        self._restore_sessions()
        self._sync_all()
        self._page_all()
        self.verify(checks.PROGRESS)
        deployment.until_replicated()
        self.has_late_rows = "database" in self.model.faults
        self._new_disturbance()
        self.model.disturbance_ended()
        self.is_settled = False
        self.settle()

    def _restore_sessions(self):
        """If a room has removed a detached device, or is lost, it learns that only when it resumes."""
        in_rooms = {name for name, s in self.model.sessions.items() if s.rooms and self.model.lost_nodes}
        for name in sorted(self.exposed | in_rooms):
            if name in self.model.sessions and not self.model.is_connected(name):
                self._resume(name, self.deployment.via[name])

    def _check_stranded(self):
        """A node that was taken over has closed its connections, and has not answered on them again."""
        while self.stranded:
            name, client = self.stranded.pop()
            try:
                while client.recv().get("id") != "stranded":
                    pass
                raise Failure("two owners", "%s got an answer from a node that was taken over" % name)
            except StreamClosed:
                pass
            except Timeout:
                raise Failure("two owners", "%s keeps its connection to a former process" % name) from None
            finally:
                client.kill()

    def check(self):
        self.model.need_agreement()
        self.settle()
        self._converge()

    def heal(self):
        """A fault that no step has waited for is shorter than a lease, so only a killed node is lost."""
        if not self.model.can_heal():
            return
        self._take_over(self.model.network.members - self.model.network.down)
        self._repair()

    def outage(self, restart=None):
        if not self.model.can_heal():
            return
        self.notice_faults(waits_for_relay=True)
        outage = Outage(self)
        outage.last(restart)
        self._repair(is_all_down=not outage.serving)

    def _repair(self, is_all_down=False):
        network, deployment, since = self.model.network, self.deployment, time.monotonic()
        needs_wait = 2 * len(network.without_disk) > len(self.nodes)
        down, fenced = sorted(network.down), sorted(network.fenced())
        paused, cuts = network.paused, network.cuts
        self.model.repair()
        deployment.database_back(self.nodes)
        for source, target in sorted(cuts):
            deployment.set_way(source, target, True)
        for node in sorted(paused):
            deployment.go_on(node)
        deployment.start_nodes(down, wait=False)
        if is_all_down:
            self.availability.expect_chat([deployment.first_ready(self.nodes)], since,
                                          availability.NO_HALF if needs_wait else availability.DATABASE_BACK)
        wait_for("%s serve" % down, lambda: all(map(deployment.is_ready, down)))
        deployment.until_rejoined(fenced)
        self._check_stranded()
        for node in down + fenced:
            self._connect_push_services(node)
        self._converge()

    def finish(self):
        self.heal()
        super().finish()

    # ---- what a fault does to devices ---------------------------------------

    def _expose(self, nodes, keeps_sessions):
        """These nodes are gone."""
        self.availability.forget(nodes)
        for device, home in self.homes.items():
            if nodes & {home, self.deployment.via[device]}:
                self.exposed.add(device)
            if home in nodes and not keeps_sessions:
                self.fragile.add(device)

    def _take_over(self, winner):
        is_idle = not self.model.in_flight()
        lost = self.model.take_over(winner)
        self._expose(lost, self.has_replicas and is_idle and len(lost) == 1)
        if lost:
            self.unconfirmed_since = self.broken_at
        for device in self.connected():
            if self.deployment.via[device.name] in lost:
                self._strand(device)

    def lose_all_sessions(self):
        """No process that has served is left."""
        self.model.lose_processes(len(NODES))
        self.availability.forget(NODES)
        for device in self.connected():
            with contextlib.suppress(Failure):
                device.read_available()
            self._drop(device)
        for name in list(self.model.sessions):
            self.model.session_lost(name)
            self.dropped.add(name)

    def expect_restart_of_members(self):
        """They have been paused for too long, and will join like nodes that were taken over."""
        network = self.model.network
        for node in network.running():
            if not self.deployment.has_restarted(node):
                raise Failure("restart", "%s has not released its clients" % node)
        network.members = set()

    def _strand(self, device):
        """The device gives up its connection without closing it, since a stalled node would never do so."""
        with contextlib.suppress(Failure):
            device.read_available()
            device.send("<iq type='get' id='stranded'><ping xmlns='%s'/></iq>" % NS.PING)
            self.stranded.append((device.name, device.client))
            device.client = None
        self._drop(device)

    def _rows_of_the_manual(self, winner):
        """Those that tell how long it may take until this part has taken over."""
        network = self.model.network
        rows = [availability.DATABASE_BACK] * (not network.has_leases)
        rows += [availability.LINK] * any(set(way) <= set(winner) for way in network.cuts)
        if set(winner) == network.members:
            return rows + [availability.DATABASE if network.without_database else availability.STOP]
        if 2 * len(winner) > len(network.members):
            is_away = network.members <= network.without_database
            return rows + [availability.NODE_AND_DATABASE if is_away else availability.MINORITY]
        return rows + [availability.HALF if 2 * len(winner) == len(network.members) else availability.NO_HALF]

    def notice_faults(self, waits_for_relay=False):
        """Waits until one part of the cluster goes on, or all nodes have paused. Most steps are to meet a
        broken link before it has a relay."""
        if self.is_noticed:
            return
        self.is_noticed = True
        winner = self.deployment.until_faults_are_noticed()
        rows = self._rows_of_the_manual(winner)
        self._take_over(winner)
        self.noticed_at = time.monotonic()
        if not winner:
            return
        if availability.NO_HALF in rows and self.deployment.takeover_wait > PAUSE_LIMIT:
            self.lose_all_sessions()
            self.deployment.until_rejoined(winner)
            self._connect_push_services(*winner)
        if waits_for_relay or availability.LINK not in rows:
            self.availability.expect_chat(winner, self.broken_at, *rows)
        self._find_disconnected()

    def _find_disconnected(self):
        for device in (d for d in self.connected() if d.name in self.exposed):
            try:
                device.catch_up()
            except Failure as e:
                if e.kind != "disconnected":
                    raise
                self._drop(device)

    def _drop(self, device):
        device.close()
        self.dropped.add(device.name)
        if self.model.sessions[device.name].sm:
            self.model.sessions[device.name].connected = False
        else:
            self.model.session_lost(device.name)
        self.is_settled = False

    def _come_back(self, name, node=None):
        """Resumes the session, or else logs in."""
        node = node or self.deployment.via[name]
        if name not in self.model.sessions or not self._resume(name, node):
            self.login(name, self.model.protocol[name], True, node)

    def _connects(self, name, node):
        self.deployment.via[name] = self.model.network.next_serving(node)
        self.dropped.discard(name)

    def _resume(self, name, node):
        self.model.resume(name)
        self._connects(name, node)
        device, unhandled = self.devices[name], set(self.seen.unhandled)
        device.password = self.model.accounts[device.account].password
        try:
            device.resume(self.deployment.node_for(name))
        except (Failure, StreamClosed):
            if name not in self.fragile:
                raise
            device.close()
            self.model.session_lost(name)
            self.dropped.add(name)
            return False
        finally:
            self.is_settled = False
        if name in self.exposed and self.model.lost_nodes:
            self.seen.unhandled = unhandled      # the replica may not know what the lost node had handled
        self._sync(name)
        return True

    # ---- sessions and rooms -------------------------------------------------

    def login(self, name, protocol="legacy", sm=True, node=None):
        """node, here and below: where the device connects, if that node serves."""
        node = node or NODES[DEVICES.index(name) % len(NODES)]
        need(self.model.database_up or self._is_let_in(name, node))
        self.model.login(name, protocol, sm)
        self._connects(name, node)
        if self.model.database_up:
            self._log_in(name, protocol, sm)
            return
        device = self.devices[name]
        device.password = self.model.accounts[device.account].password
        device.login(self.deployment.node_for(name), protocol, sm)
        device.send_presence("online")
        self.without_lists.add(name)
        self.is_settled = False

    def _is_let_in(self, name, node):
        """A node without the database needs the password in its cache."""
        node, device = self.model.network.next_serving(node), Device(name, self.seen)
        device.password = self.model.accounts[device.account].password
        return (node not in self.model.network.without_database
                or not device.is_refused(self.deployment.members[node]))

    def _sync(self, name):
        if not self.model.database_up:
            return
        if name in self.without_lists:
            self.without_lists.remove(name)
            self.devices[name].fetch_lists()
        super()._sync(name)

    def resume(self, name, node=None):
        """A device whose session was lost in a fault logs in instead."""
        if name not in self.model.sessions and name not in self.dropped:
            raise NotNow
        self._come_back(name, node)

    def _is_new_room(self, device, room):
        """Users of a lost node stay occupants for a while."""
        device.fence([ADDRESS[room]])
        return room in device.created

    # ---- the operator, and faults -------------------------------------------

    def _every_session_has_a_replica(self):
        """An account has no replica while a job runs for it, so only idle ones are sure to have one."""
        if not self.session_copies or self.model.faults or self.model.network.down:
            return False
        self.deployment.until_replicated()
        return self.is_settled

    def _break(self, step, *args):
        """Takes the step in the model, and cuts what it has cut there."""
        network, deployment = self.model.network, self.deployment
        # Until the last failover has ended, a second fault and a lost disk may take both copies of a message.
        if self.model.lost_nodes and step != "drain" and (step == "lose_disk" or network.without_disk):
            time.sleep(max(0, self.noticed_at + FAILOVER_SECONDS - time.monotonic()))
        homes = {d: deployment.home_of(owner(d), deployment.node_for(d).name) for d in self.model.sessions}
        has_replicas, cuts = self._every_session_has_a_replica(), set(network.cuts)
        self.expected = getattr(self.model, step)(*args)
        self.homes, self.has_replicas = homes, has_replicas
        for source, target in sorted(network.cuts - cuts):
            deployment.set_way(source, target, False)
        self.is_noticed = self.is_settled = False
        self.broken_at = time.monotonic()

    def drain(self, node):
        self._break("drain", node)
        self._expose({node}, True)
        self.deployment.drain(node)
        self.broken_at = time.monotonic()
        self.notice_faults()

    def stop_node(self, node):
        self._break("stop_node", node)
        self._expose({node}, False)
        self.deployment.stop_node(node)
        self.broken_at = time.monotonic()
        self.notice_faults()

    def power_cut(self, node):
        self._break("power_cut", node)
        self.deployment.power_cut(node)

    def lose_majority(self, node):
        self._break("lose_majority", node)
        self.deployment.lose_disk(node)
        self.deployment.kill_node(self.expected)

    def crash_on_bad_disk(self, node, name, to, seconds):
        """The node's syncs hang while the device sends a message. It is killed so long after it has begun to
        drain itself, or would have if its journal were not idle."""
        self.model.need_bad_disk(node, name, to)
        folder, end = self.deployment.members[node].path("data"), time.monotonic() + BAD_DISK_SECONDS
        sim.break_disk(folder, sim.Disk.HANGS)
        try:
            self.chat(name, to, None)
            self._break("kill_node", node)
            while self.deployment.is_ready(node) and time.monotonic() < end:
                time.sleep(0.25)
            time.sleep(seconds)
            self.deployment.kill_node(node)
        finally:
            sim.repair_disk(folder)
        self.broken_at = time.monotonic()
        self.notice_faults()

    def kill_node(self, node):
        self._break("kill_node", node)
        self.deployment.kill_node(node)

    def lose_disk(self, node):
        self._break("lose_disk", node)
        self.deployment.lose_disk(node)

    @overlapping
    def start_node(self, node):
        self.deployment.start_nodes([node])
        wait_for("%s serves" % node, lambda: self.deployment.is_ready(node))
        self.broken_at = time.monotonic()
        self._connect_push_services(node)
        self.is_noticed = self.is_settled = False

    def pause(self, node):
        self._break("pause", node)
        self.deployment.pause(node)

    def split(self, node):
        self._break("split", node)

    def split_all(self):
        self._break("split_all")

    def cut(self, source, target):
        self._break("cut", source, target)

    @overlapping
    def database_away(self, node=None, how="refuses"):
        """how: see ClusterDatabase.take_away."""
        self.deployment.database_away([node] if node else self.nodes, how)

    @overlapping
    def promote_standby(self):
        self.deployment.database_away(self.nodes)
        self.deployment.database.promote_standby()

    def cut_zone(self, node):
        """The node is cut off together with the primary, which nobody stops, and the others get the standby.
        The network returns when the node has had the time to take over."""
        deployment = self.deployment
        self.model.need_zone(node)
        self.model.promote_standby()
        deployment.database_away(self.nodes)
        deployment.database.promote_standby(stops_primary=False)
        self.split(node)
        self.notice_faults()
        while self.stranded:                     # with the former primary, the node may serve them again
            self.stranded.pop()[1].kill()
        deployment.database.divide(node)
        time.sleep(deployment.takeover_wait + 15)
        deployment.count_restarts([node])
        self.heal()

    @overlapping
    def database_back(self):
        self.deployment.database_back(self.nodes)
        self.is_noticed, self.broken_at = self.model.network.has_leases, time.monotonic()
        self.notice_faults()
        self.deployment.until_database_is_used()
        self._sync_all()


# `heal` does not wait until a fault is noticed, so a short fault can end before that.
for _name in ("login logout lose_connection resume csi presence enable_push chat say whisper read publish "
              "join leave add_members block unblock subscribe approve befriend cancel suspend unsuspend "
              "remove register reload upgrade drain start_node kill_node lose_disk pause split split_all "
              "cut database_away database_back check stop_node power_cut lose_majority crash_on_bad_disk "
              "promote_standby cut_zone").split():
    setattr(ClusterStory, _name, if_possible(getattr(ClusterStory, _name)))

"""A story on three nodes: its fault steps, and what devices do when a fault ends their connection.

    with ClusterStory() as s:
        s.login("ann/phone", "bind2", True, "a")
        s.split("a")
        s.heal()

The model does not know the home node of an account, so it can't tell which connections a fault ends. The
story asks the cluster for the homes, allows exactly these devices to be disconnected, and tells the model.
"""

import collections
import functools
import time

from mk import StreamClosed
from mk.client import TIMEOUT

from . import checks
from .cast import ADDRESS, DEVICES, NODES, devices_of, owner
from .cluster import ThreeNodes
from .cluster_model import ClusterModel
from .failure import Failure
from .model import NotNow
from .outside import NodeProbe
from .story import BaseStory, overlapping


def if_possible(step):
    """A step that is left out if a fault has made it impossible, such as speaking in a room after the session
    was lost. A device that a fault has disconnected connects again first.

    Only messages that nobody waits for are sent before the nodes have noticed the last fault."""
    @functools.wraps(step)
    def wrapper(self, *args):
        name, device = step.__name__, args[0] if args else None
        if name not in ("chat", "say", "whisper") or args[-1] in ("ack", "settle") or device in self.dropped:
            self._notice_faults()
        try:
            if device in self.dropped and name not in ("login", "resume"):
                self._come_back(device)
            self._note_removals()
            step(self, *args)
        except NotNow:
            self.left_out.append((name, *args))
        except Failure as e:
            if self.is_noticed or e.kind != "disconnected":
                raise
            self._notice_faults()
    return wrapper


class ClusterStory(BaseStory):
    def __init__(self, session_copies=False, plugins=None, patience=TIMEOUT):
        model = ClusterModel()
        super().__init__(model, ThreeNodes(model.network, plugins or {}, session_copies), patience)
        self.push_services += map(NodeProbe, self.deployment.nodes())
        self.session_copies, self.left_out = session_copies, []
        self.is_noticed = True   # the nodes have noticed all faults so far
        self.dropped = set()     # devices that a fault has disconnected, and that have not connected since
        self._new_disturbance()

    def _new_disturbance(self):
        self.exposed = set()     # devices that may lose their connection
        self.fragile = set()     # devices that may lose their session, too
        self.ghosts = set()      # devices whose former session may live on at another side of a split
        self.split_accounts = set()                      # those with places on two sides of a split
        self.places = collections.defaultdict(set)       # account -> nodes with its home or its connections

    # ---- settling and checking ----------------------------------------------

    def connected(self):
        paused = self.model.network.paused
        return [d for d in super().connected() if self.deployment.via[d.name] not in paused]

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
        for device in self.connected() if self.model.lost_nodes() else ():
            for room in device.removed_from & self.model.sessions[device.name].rooms:
                self.model.removed_from_room(device.name, room)
                device.synced.discard(room)

    def _try_again(self):
        """Rows from a lost node, or from one without the database, reach the archive late."""
        time.sleep(0.3)
        if self.model.faults:
            self._page_all()

    def _page_all(self):
        for device in self.connected():
            for archive in list(device.synced):
                device.read_archive(archive)

    def _converge(self, cut_off=None):
        """Ends a disturbance: devices find out what is left of their sessions, and all checks run."""
        model = self.model
        self.deployment.until_faults_are_noticed()
        self.deployment.until_database_is_used()
        self.deployment.until_reconciled(cut_off or {})
        self.deployment.until_nodes_agree()
        self.is_noticed = True
        for _ in range(len(DEVICES)):
            try:
                self._find_disconnected()
                self._restore_sessions()
                for account in self.split_accounts:
                    model.was_on_both_sides(account)
                self._sync_all()
                self._page_all()
                self.verify(checks.PROGRESS)
                break
            except Failure as e:
                # The node that gives up an account after a split disconnects its clients a little later.
                if e.kind != "disconnected" or not model.was_split() or not self._find_disconnected():
                    raise
        else:
            raise Failure("disconnected", "devices are disconnected again and again")
        self.deployment.until_replicated()
        self._new_disturbance()
        model.disturbance_ended()
        self.is_settled = False
        self.settle()

    def _restore_sessions(self):
        for name in sorted(self.exposed):
            node = self.model.network.next_usable(self.deployment.via[name])
            if name in self.model.sessions and not self.model.is_connected(name):
                self._resume(name, node)
            if name in self.ghosts and name not in self.model.sessions:
                self._come_back(name)

    def check(self):
        self.model.need_agreement()
        self.settle()
        self._converge()

    def heal(self):
        if not self.model.can_heal():
            return
        network, deployment = self.model.network, self.deployment
        down, paused, cuts = sorted(network.down), network.paused, network.cuts
        cut_off = deployment.cut_off_nodes()
        self.model.repair()
        deployment.database_back(NODES)
        for source, target in cuts:
            deployment.set_way(source, target, True)
        for node in paused:
            deployment.go_on(node)
        deployment.start_nodes(down)
        for node in down:
            self._connect_push_services(node)
        self._converge(cut_off)

    def finish(self):
        self.heal()
        super().finish()

    # ---- what a fault does to devices ---------------------------------------

    def _homes(self):
        """Of each device with a session: the home node of its account, as its own node sees it."""
        running, via = self.model.network.running(), self.deployment.via
        return {d: self.deployment.home_of(owner(d), via[d] if via[d] in running else running[0])
                for d in self.model.sessions}

    def _note_places(self):
        homes = self._homes()
        for device, home in homes.items():
            self.places[owner(device)].add(home)
            if self.devices[device].client:
                self.places[owner(device)].add(self.deployment.via[device])
        return homes

    def _expose_split_accounts(self):
        network = self.model.network
        for account, nodes in self.places.items():
            if len({network.side_of(n) for n in nodes - network.down}) > 1:
                devices = set(devices_of(account)) & set(self.deployment.via)
                self.split_accounts.add(account)
                self.exposed |= devices
                self.fragile |= devices
                self.ghosts |= devices & set(self.model.sessions)

    def _expose_node(self, node, homes, keeps_sessions):
        for device, home in homes.items():
            if node in (home, self.deployment.via[device]):
                self.exposed.add(device)
            if node == home and not keeps_sessions:
                self.fragile.add(device)

    def _notice_faults(self):
        if not self.is_noticed:
            self.is_noticed = True
            self.deployment.until_faults_are_noticed()
            self._find_disconnected()

    def _find_disconnected(self):
        """Returns whether there were any."""
        found = False
        for device in (d for d in self.connected() if d.name in self.exposed):
            try:
                device.catch_up()
            except Failure as e:
                if e.kind != "disconnected":
                    raise
                found = True
                self._drop(device)
        return found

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
        node = node or self.model.network.next_usable(self.deployment.via[name])
        if name not in self.model.sessions or not self._resume(name, node):
            self.login(name, self.model.protocol[name], True, node)

    def _connects(self, name, node):
        self.deployment.via[name] = node
        self.dropped.discard(name)
        if self.model.network.is_split():
            self.places[owner(name)].add(node)
            self._expose_split_accounts()

    def _resume(self, name, node):
        self.model.resume(name, node)
        self._connects(name, node)
        device, unhandled = self.devices[name], set(self.seen.unhandled)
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
        if name in self.exposed and self.model.lost_nodes():
            self.seen.unhandled = unhandled      # the replica may not know what the lost node had handled
        self._sync(name)
        return True

    # ---- sessions and rooms -------------------------------------------------

    def _usual_node(self, name):
        return self.model.network.next_usable(NODES[DEVICES.index(name) % len(NODES)])

    def login(self, name, protocol="legacy", sm=True, node=None):
        node = node or self._usual_node(name)
        self.model.login(name, protocol, sm, node)
        self._connects(name, node)
        self._log_in(name, protocol, sm)

    def resume(self, name, node=None):
        """A device whose session was lost in a fault logs in instead."""
        if name not in self.model.sessions and name not in self.dropped:
            raise NotNow
        self._come_back(name, node)

    def _check_block_list(self, name):
        if not self.model.faults:
            super()._check_block_list(name)

    def _is_new_room(self, device, room):
        """Users of a lost node stay occupants for a while, and a side of a split may not know the room."""
        device.fence([ADDRESS[room]])
        return room in device.created

    # ---- the operator, and faults -------------------------------------------

    def _lose_node(self, step, node, keeps_sessions):
        homes = self._note_places()
        getattr(self.model, step)(node)
        self._expose_node(node, homes, keeps_sessions)
        self._expose_split_accounts()
        getattr(self.deployment, step)(node)
        self.is_noticed = self.is_settled = False
        self._notice_faults()

    def _has_replicas(self):
        """An account has no replica while a job runs for it, so only idle ones are sure to have one."""
        model = self.model
        if not self.session_copies or model.faults or model.network.down:
            return False
        self.deployment.until_replicated()
        return self.is_settled and not model.in_flight()

    def drain(self, node):
        self._lose_node("drain", node, True)

    def kill_node(self, node):
        self._lose_node("kill_node", node, self._has_replicas())

    def lose_disk(self, node):
        self._lose_node("lose_disk", node, self._has_replicas())

    @overlapping
    def start_node(self, node):
        self.deployment.start_nodes([node])
        self._connect_push_services(node)
        self.is_noticed = self.is_settled = False

    def _break_network(self, step, *args):
        network = self.model.network
        self._note_places()
        cuts = set(network.cuts)
        getattr(self.model, step)(*args)
        self._expose_split_accounts()
        for source, target in sorted(network.cuts - cuts):
            self.deployment.set_way(source, target, False)
        self.is_noticed = self.is_settled = False

    def pause(self, node):
        self._break_network("pause", node)
        self.deployment.pause(node)

    def split(self, node):
        self._break_network("split", node)

    def cut(self, source, target):
        self._break_network("cut", source, target)

    @overlapping
    def database_away(self, node=None):
        self.deployment.database_away(self.model.network.without_database)

    @overlapping
    def database_back(self):
        self.deployment.database_back(NODES)
        self.deployment.until_database_is_used()


# `heal` does not wait until a fault is noticed, so a short fault can end before that.
for _name in ("login logout lose_connection resume csi presence enable_push chat say whisper read publish "
              "join leave add_members block unblock subscribe approve befriend cancel suspend unsuspend "
              "remove register reload upgrade drain start_node kill_node lose_disk pause split cut "
              "database_away database_back check").split():
    setattr(ClusterStory, _name, if_possible(getattr(ClusterStory, _name)))

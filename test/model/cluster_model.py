"""The model of a cluster: what is broken, and which promises of model.py are weaker meanwhile. No I/O.

README.md lists these exceptions under "What no design can give". Keep the two in step.
"""

from .cast import ACCOUNTS, LIGHT_ROOMS, NODES, devices_of, owner
from .model import Model, need


class Network:
    """Which nodes run, and which of them reach each other and the database."""

    def __init__(self):
        self.repair()

    def repair(self):
        self.down, self.paused, self.without_database = set(), set(), set()
        self.cuts = set()        # (source, target): packets are lost in that direction

    def running(self):
        return [n for n in NODES if n not in self.down | self.paused]

    def side_of(self, node):
        """The nodes that this one reaches, directly or through a third one."""
        side = {node}
        for _ in NODES if node in self.running() else ():
            side |= {b for a in side for b in self.running() if not {(a, b), (b, a)} & self.cuts}
        return frozenset(side)

    def is_split(self):
        """A paused node is a side of its own."""
        return len({self.side_of(n) for n in NODES if n not in self.down}) > 1

    def has_storage(self, node):
        """Any node of a side may be the home of an account, so all of them need the database."""
        return node in self.running() and not self.side_of(node) & self.without_database

    def usable(self):
        return [n for n in NODES if self.has_storage(n)]

    def next_usable(self, node):
        """That node if a client can log in there, or else the next one; None if there is none."""
        k = NODES.index(node)
        return next((n for n in NODES[k:] + NODES[:k] if self.has_storage(n)), None)


class ClusterModel(Model):
    """A disturbance lasts from a fault to the next `check` or `heal`. It is one epoch: all its messages count
    as in flight, because a paused, killed or cut off node may still hold them."""

    def __init__(self):
        super().__init__("pgsql")
        self.network = Network()
        self.node_of = {}        # device -> the node of its last connection
        self.faults = []         # of this disturbance
        self.changed_on = {}     # during a split: what was changed -> the side that changed it
        self.orphans = set()     # texts whose sender's session has ended

    # ---- questions ----------------------------------------------------------

    def is_connected(self, device):
        """A device on a paused node keeps its connection, but can't use it."""
        return super().is_connected(device) and self.node_of[device] not in self.network.paused

    def lost_nodes(self):
        """How often a node was lost to the others in this disturbance."""
        return sum(f in ("kill", "disk", "split") for f in self.faults)

    def was_split(self):
        return "split" in self.faults

    def _side(self, device):
        return self.network.side_of(self.node_of[device])

    def _is_stale(self, device, *key):
        """Whether another side has changed that, so that the device's side may not know."""
        return self.changed_on.get(frozenset(key), self._side(device)) != self._side(device)

    def readable_rooms(self, device):
        return [room for room in super().readable_rooms(device)
                if self.network.has_storage(self.node_of[device])
                and not self._is_stale(device, room) and not self._is_stale(device, owner(device), room)]

    def _need_storage(self, device):
        need(self.is_connected(device) and self.network.has_storage(self.node_of[device]))
        return owner(device), self.accounts[owner(device)]

    def _need_calm(self):
        need(not self.faults and not self.network.down)

    # ---- bookkeeping --------------------------------------------------------

    def settled(self):
        if not self.faults:
            super().settled()

    def _may_bounce(self, m):
        m.may_bounce = True
        m.may_vanish |= m.text in self.orphans

    def _end_session(self, device, clean=False):
        self.orphans.update(m.text for m in self.messages if m.sender == device)
        super()._end_session(device, clean and not self.faults)

    def session_lost(self, device):
        """A fault has ended the session. The story calls this, since it depends on where homes were."""
        self._end_session(device)

    def _forget_rooms_left(self):
        """A device that leaves a room before the nodes meet again does not get the other side's messages."""
        for m in self.in_flight() if self.faults else ():
            if m.kind == "muc":
                m.live &= self.occupants(m.to)

    def was_on_both_sides(self, account):
        """A message counts as delivered when a device on its side has it. The others have to page."""
        for m in self.in_flight():
            if m.kind != "muc":
                m.live.difference_update(devices_of(account))

    def removed_from_room(self, device, room):
        self.sessions[device].rooms.discard(room)
        self._forget_rooms_left()

    def _doubt(self, m, account):
        """The account may or may not get the message."""
        m.excuse(account)
        m.forbidden.discard(account)
        m.has_event = False
        peer = m.to if m.kind in ("muc", "light") else owner(m.sender)
        self._doubt_inbox(account, peer, m)
        self._note(account, peer, "maybe in")
        if m.kind == "chat":
            self._may_bounce(m)
            self._doubt_inbox(peer, account, m)
            self._note(peer, account, "maybe read")

    def _doubt_inbox(self, account, peer, m):
        history = self.accounts[account].inbox[peer]
        history[:] = [("maybe " + what, None, epoch) if other is m else (what, other, epoch)
                      for what, other, epoch in history]

    def _weaken(self, m):
        """What the faults so far mean for a message that is in flight."""
        m.pushes.clear()
        m.may_repeat |= self.lost_nodes() > 0
        if m.kind == "private" and self.lost_nodes():
            self._may_bounce(m)
        if m.kind in ("muc", "private") and (self.was_split() or self.lost_nodes() > 1):
            self._may_bounce(m)
            m.may_vanish |= self.lost_nodes() > 1

    def _change(self, action, device, key, *args):
        """Takes a step that changes `key`. During a split, only one side may change each thing."""
        need(self.is_connected(device) and not self._is_stale(device, *key))
        result = action(device, *args)
        if self.network.is_split():
            self.changed_on[frozenset(key)] = self._side(device)
        self._forget_rooms_left()
        return result

    # ---- sessions -----------------------------------------------------------

    def _is_on_paused_node(self, device):
        return Model.is_connected(self, device) and not self.is_connected(device)

    def login(self, device, protocol="legacy", sm=True, node=NODES[0]):
        need(self.network.has_storage(node) and not self._is_on_paused_node(device))
        super().login(device, protocol, sm)
        self.database_up = not self.network.without_database
        self.node_of[device] = node
        session = self.sessions[device]
        session.muted = {other for other in session.muted if not self._is_stale(device, owner(device), other)}

    def resume(self, device, node=NODES[0]):
        need(device in self.sessions and not self.sessions[device].connected)
        need(self.network.has_storage(node))
        self.sessions[device].connected, self.node_of[device] = True, node

    def presence(self, device, status):
        was_available = super().presence(device, status)
        for m in self.in_flight() if self.faults and not status else ():
            m.live.discard(device)
        return was_available

    # ---- messages -----------------------------------------------------------

    def chat(self, device, to, wait=None):
        m = super().chat(device, to, wait)
        if self._is_stale(device, owner(device), m.to):
            self._doubt(m, m.to)
        return self._sent(m)

    def say(self, device, room, wait=None):
        need(self.is_connected(device))
        need(not self._is_stale(device, room) and not self._is_stale(device, owner(device), room))
        m = super().say(device, room, wait)
        for account in ACCOUNTS:
            if self._is_stale(device, account, room):
                self._doubt(m, account)
        return self._sent(m)

    def whisper(self, device, room, to, wait=None):
        return self._sent(super().whisper(device, room, to, wait))

    def _sent(self, m):
        if self.faults:
            self._weaken(m)
        return m

    def read(self, device, peer, how):
        """A device can only mark a message that has reached its side."""
        history = self.accounts[owner(device)].inbox[peer]
        need(how == "reset" or not self.faults or all(epoch < self.epoch for _, _, epoch in history))
        return self._change(super().read, device, (owner(device), peer), peer, how)

    def publish(self, device):
        me = owner(device)
        item = self._change(super().publish, device, (me, "pep"))
        self.hidden_items -= {(other, me, item) for other in ACCOUNTS if self._is_stale(device, me, other)}
        return item

    # ---- rooms and contacts -------------------------------------------------

    def join(self, device, room):
        need(self.is_connected(device) and not self._is_stale(device, owner(device), room))
        super().join(device, room)

    def leave(self, device, room):
        need(self.is_connected(device) and not self._is_stale(device, owner(device), room))
        if room in LIGHT_ROOMS:
            return self._change(super().leave, device, (room,), room)
        super().leave(device, room)
        self._forget_rooms_left()
        for m in self.in_flight() if self.faults else ():
            if m.kind == "private":
                m.live.discard(device)

    def add_members(self, device, room, *others):
        me = owner(device)
        need(self.is_connected(device))
        need(not any(self._is_stale(device, a, b) for a in (me, *others) for b in (me, room)))
        creates = self._change(super().add_members, device, (room,), room, *others)
        for m in self.in_flight() if self.faults else ():
            for account in m.forbidden & self.light[room] if m.to == room else ():
                self._doubt(m, account)
        return creates

    def _block_changed(self, me, other):
        for m in self.in_flight() if self.faults else ():
            if m.kind == "chat" and {m.to, owner(m.sender)} == {me, other}:
                self._doubt(m, m.to)
            elif m.to == other and other not in ACCOUNTS:
                self._doubt(m, me)

    def block(self, device, other):
        self._change(super().block, device, (owner(device), other), other)
        self._block_changed(owner(device), other)

    def unblock(self, device, other):
        self._change(super().unblock, device, (owner(device), other), other)
        self._block_changed(owner(device), other)

    def subscribe(self, device, other):
        self._change(super().subscribe, device, (owner(device), other), other)

    def approve(self, device, other):
        self._change(super().approve, device, (owner(device), other), other)

    def befriend(self, device, other_device):
        need(self.is_connected(device) and self.is_connected(other_device))
        need(self._side(device) == self._side(other_device))
        self._change(super().befriend, device, (owner(device), owner(other_device)), other_device)

    def cancel(self, device, other, how):
        self._change(super().cancel, device, (owner(device), other), other, how)

    # ---- the operator -------------------------------------------------------

    def suspend(self, name):
        need(not self.faults)
        super().suspend(name)

    def unsuspend(self, name):
        need(not self.faults)
        super().unsuspend(name)

    def remove(self, name):
        self._need_calm()
        super().remove(name)

    def register(self, name):
        self._need_calm()
        super().register(name)

    def reload(self, node=None):
        need(node is None or node in self.network.running())
        super().reload()

    def upgrade(self, node=None):
        need(node is None or node in self.network.running())
        need(not self.network.cuts and not self.network.paused)
        super().upgrade()

    def drain(self, node):
        """The node is drained, and then stopped."""
        network = self.network
        need(node in network.running() and len(network.running()) > 1)
        need(self.database_up and not network.cuts and not network.paused)
        network.down.add(node)
        self._fault("drain")
        self._clients_leave(node)

    def start_node(self, node):
        network = self.network
        need(node in network.down and node not in network.without_database and not network.cuts)
        need(not network.paused)
        network.down.remove(node)
        self._fault("start")

    # ---- faults -------------------------------------------------------------

    def _fault(self, kind):
        self.faults.append(kind)
        if self.network.is_split() and not self.was_split():
            self.faults.append("split")
        self._push_service_reconnects()
        for m in self.messages if self.lost_nodes() else ():
            m.may_repeat = True
        for m in self.in_flight():
            self._weaken(m)

    def _clients_leave(self, node):
        """For the generator. In a story, the device connects again before its next step."""
        for device, at in self.node_of.items():
            if at == node:
                self.node_of[device] = self.network.next_usable(node) or self.network.running()[0]

    def _need_another_node(self, node):
        need(node in self.network.running() and len(self.network.running()) > 1)

    def kill_node(self, node):
        self._need_another_node(node)
        self.network.down.add(node)
        self._crash("kill", node)

    def lose_disk(self, node):
        self._need_another_node(node)
        is_second_fault = set(self.faults) - {"database"} or self.network.down
        self.network.down.add(node)
        self._crash("disk", node)
        for m in self.messages:
            m.has_event = False
        for m in self.in_flight() if is_second_fault else ():
            m.may_vanish = True

    def _crash(self, kind, node):
        self._fault(kind)
        self._clients_leave(node)
        for m in self.messages:
            m.crashed = True
            self._may_reach_next_owner(m)

    def pause(self, node):
        self._need_another_node(node)
        self.network.paused.add(node)
        self._fault("split")

    def split(self, node):
        """Cuts the node off from both others, in both directions."""
        self._need_another_node(node)
        cuts = {way for other in NODES if other != node for way in ((node, other), (other, node))}
        need(cuts - self.network.cuts)
        self.network.cuts |= cuts
        self._fault("split")

    def cut(self, source, target):
        """In one direction. The third node relays, if it reaches both."""
        network = self.network
        need(source != target and {source, target} <= set(network.running()))
        need((source, target) not in network.cuts)
        sides = network.side_of(source)
        network.cuts.add((source, target))
        self._fault("cut" if network.side_of(source) == sides else "split")

    def database_away(self, node=None):
        """For one node, or for all."""
        nodes = {node} if node else set(NODES)
        need(nodes - self.network.without_database)
        self.network.without_database |= nodes
        self.database_up = True
        super().database_away()
        for m in self.in_flight():
            self._may_bounce(m)
        self._fault("database")

    def database_back(self):
        super().database_back()
        self.network.without_database.clear()

    def can_heal(self):
        return bool(self.faults or self.network.down)

    def repair(self):
        self.network.repair()
        self.changed_on = {}
        self.database_up = True
        self._fault("start")

    def need_agreement(self):
        """With one node down, the other two must agree with the model."""
        network = self.network
        need(self.database_up and not network.cuts and not network.paused)
        need(not network.down or len(network.down) == 1 and self.lost_nodes() <= 1)

    def disturbance_ended(self):
        self.faults = []
        self.settled()

    # A story takes the parts of these two steps itself, and waits for the nodes between them.

    def heal(self):
        need(self.can_heal())
        self.repair()
        self.disturbance_ended()

    def check(self):
        self.need_agreement()
        self.disturbance_ended()

"""The model of a cluster: what is broken, and which promises of model.py are weaker meanwhile. No I/O.

At most one part of a cluster serves, so a node that is taken over after a split or a stall is the same to the
model as one that was killed. README.md lists the exceptions under "What a cluster avoids or forgives".
Keep the two in step.
"""

import itertools

from .cast import ACCOUNTS, NODES, devices_of, owner
from .model import Model, need


class Network:
    """Which nodes run, which of them reach each other and the database, and which serve."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.repair()

    def repair(self):
        self.down, self.paused, self.without_database = set(), set(), set()
        self.without_lease_row = set()       # those of the last for which more than messages hang
        self.left, self.without_disk = set(), set()      # of the nodes that are down
        self.cuts = set()                    # (source, target): packets are lost in that direction
        self.members = set(self.nodes)       # the nodes that have neither stopped nor been taken over
        self.recorded = set()                # the nodes that members with the database have taken over
        self.has_hanging_database = False
        self.has_leases = True               # False: no part can go on, so all members wait

    def running(self):
        return [n for n in self.nodes if n not in self.down | self.paused]

    def serving(self):
        return [n for n in self.running() if n in self.members and self.has_leases]

    def fenced(self):
        """The nodes that were taken over although their process exists."""
        return set(self.nodes) - self.members - self.down

    def _part_of(self, node):
        """The members that this one reaches, directly or through a third one."""
        part, others = {node}, self.members & set(self.running())
        for _ in NODES:
            part |= {b for a in part for b in others if not {(a, b), (b, a)} & self.cuts}
        return tuple(sorted(part))

    def possible_winners(self):
        """The parts of which one must go on: the majority, or else any that can write its lease."""
        parts = sorted({self._part_of(n) for n in self.running() if n in self.members})
        return ([p for p in parts if 2 * len(p) > len(self.members)] or
                [p for p in parts if set(p) - self.without_lease_row])

    def has_storage(self):
        """Any serving node may be the home of an account, so all of them need the database."""
        return self.has_leases and not self.members & self.without_database

    def next_serving(self, node):
        """That node if it serves, or else the next one, as a load balancer would choose."""
        k = NODES.index(node)
        return next((n for n in NODES[k:] + NODES[:k] if n in self.serving()), None)


class ClusterModel(Model):
    """A disturbance lasts from a fault to the next `check` or `heal`. It is one epoch, because a lost node
    may deliver messages from its journal when it rejoins."""

    def __init__(self, two_nodes=False, standby=False, power_cuts=False, never_page=()):
        super().__init__("pgsql")
        self.network = Network(NODES[:2] if two_nodes else NODES)
        self.has_standby, self.power_cuts, self.never_page = standby, power_cuts, never_page
        self.protocol.update({d: "legacy" for account in never_page for d in devices_of(account)})
        self.faults = []         # of this disturbance
        self.lost_nodes = 0      # how many were taken over in this disturbance
        self.delayed = []        # messages that a fault has met in flight; they may arrive until it ends
        self.unsynced = []       # finished messages that a node may replay when it returns from a power cut
        self.left_rooms = []     # (account, MUC Light room), for each entry of a conversation that has ended
        self.orphans = set()     # texts whose sender's session has ended
        self.unawaited = set()   # texts for whose handling their sender has not waited

    # ---- questions ----------------------------------------------------------

    def is_connected(self, device):
        """While no node serves, a device keeps its connection, but can't use it."""
        return super().is_connected(device) and self.network.has_leases

    def readable_rooms(self, device):
        return super().readable_rooms(device) if self.database_up else []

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

    def _forget_rooms_left(self, messages):
        for m in messages:
            if m.kind == "muc":
                m.live &= self.occupants(m.to)

    def removed_from_room(self, device, room):
        self.sessions[device].rooms.discard(room)
        self._forget_rooms_left(self.in_flight())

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
        m.may_be_overtaken = True
        m.may_repeat |= self.lost_nodes > 0
        if m.kind == "private" and self.lost_nodes:
            self._may_bounce(m)
        if m.kind in ("muc", "private") and self.lost_nodes > 1:
            m.may_bounce = m.may_vanish = True
        if self.lost_nodes > 1:
            for name, account in self.accounts.items():
                for peer in account.inbox:
                    self._doubt_inbox(name, peer, m)

    # ---- sessions -----------------------------------------------------------

    def login(self, device, protocol="legacy", sm=True, node=None):
        need(self.network.has_leases and (sm or owner(device) not in self.never_page))
        super().login(device, protocol, sm)
        self.database_up = self.network.has_storage()
        if not self.database_up:
            self.sessions[device].pep.clear()
            for m in self.messages:
                m.may_be_overtaken |= m.to == owner(device)       # it may wait in storage

    def resume(self, device, node=None):
        super().resume(device)

    def presence(self, device, status):
        was_available = super().presence(device, status)
        for m in self.delayed if not status else ():
            m.live.discard(device)
        return was_available

    # ---- messages -----------------------------------------------------------

    def chat(self, device, to, wait=None):
        return self._meets_faults(super().chat(device, to, wait))

    def say(self, device, room, wait=None):
        return self._to_room(super().say(device, room, wait), wait)

    def whisper(self, device, room, to, wait=None):
        return self._to_room(super().whisper(device, room, to, wait), wait)

    def _to_room(self, m, wait):
        if wait is None:
            self.unawaited.add(m.text)
        return self._meets_faults(m)

    def _meets_faults(self, m):
        if self.faults:
            self._weaken(m)
        if not self.database_up:
            self.delayed.append(m)
        return m

    def read(self, device, peer, how):
        """A device can only mark a message that has arrived."""
        history = self.accounts[owner(device)].inbox[peer]
        need(how == "reset" or not any(m in self.delayed for _, m, _ in history))
        return super().read(device, peer, how)

    # ---- rooms and contacts -------------------------------------------------

    def leave(self, device, room):
        super().leave(device, room)
        self._forget_rooms_left(self.delayed)
        for m in self.delayed:
            if m.kind == "private":
                m.live.discard(device)

    def _leave_light_room(self, account, room):
        self.left_rooms += [(account, room)] * len(self.accounts[account].inbox[room])
        super()._leave_light_room(account, room)

    def add_members(self, device, room, *others):
        creates = super().add_members(device, room, *others)
        for m in self.delayed:
            for account in m.forbidden & self.light[room] if m.to == room else ():
                self._doubt(m, account)
        return creates

    def _replays_meet_blocks(self):
        """A takeover replays what waits in a detached session, and a replay obeys today's block list."""
        detached = {owner(d) for d, s in self.sessions.items() if not s.connected}
        for m in self.messages if self.lost_nodes else ():
            if m.kind == "chat" and m.to in detached and self.blocks(m.to, owner(m.sender)):
                self._may_bounce(m)

    def _block_changed(self, me, other):
        self._replays_meet_blocks()
        self._forget_rooms_left(self.delayed)
        for m in self.delayed:
            if m.kind == "chat" and {m.to, owner(m.sender)} == {me, other}:
                self._doubt(m, m.to)
            elif m.to == other and other not in ACCOUNTS:
                self._doubt(m, me)
        for m in self.unsynced:
            if m.kind == "chat" and {m.to, owner(m.sender)} == {me, other}:
                self._may_bounce(m)
                if m.to in m.forbidden:
                    self._doubt(m, m.to)

    def block(self, device, other):
        super().block(device, other)
        self._block_changed(owner(device), other)

    def unblock(self, device, other):
        super().unblock(device, other)
        self._block_changed(owner(device), other)

    # ---- the operator -------------------------------------------------------

    def _end_sessions(self, name):
        """An operator does not wait for the input that a failover holds, so a room may refuse that."""
        for m in self.in_flight() if self.faults else ():
            m.may_bounce |= m.kind != "light" and m.text in self.unawaited and owner(m.sender) == name
        super()._end_sessions(name)

    def remove(self, name):
        self._need_calm()
        super().remove(name)

    def register(self, name):
        self._need_calm()
        super().register(name)

    def reload(self, node=None):
        need(node is None or node in self.network.serving())
        super().reload()

    def upgrade(self, node=None):
        need(node is None or node in self.network.serving())
        super().upgrade()

    def drain(self, node):
        """The node is drained, and then stopped."""
        network = self.network
        self._need_another_node(node)
        need(self.database_up and not any(set(way) <= network.members for way in network.cuts))
        network.down.add(node)
        network.left.add(node)
        network.members.remove(node)
        self._fault("drain")

    def stop_node(self, node):
        """In order, but without a drain."""
        network = self.network
        self._need_another_node(node)
        need(not any(set(way) <= network.members for way in network.cuts))
        need(self.database_up or len(network.members) == len(NODES))
        network.down.add(node)
        network.left.add(node)
        network.members.remove(node)
        self.lose_processes(1)

    def start_node(self, node):
        """A node joins only if it reaches all members."""
        network = self.network
        need(node in network.down and not network.without_database and not network.cuts)
        for nodes in network.down, network.left, network.without_disk:
            nodes.discard(node)
        network.members.add(node)
        self._fault("start")

    # ---- faults -------------------------------------------------------------

    def _fault(self, kind):
        self.faults.append(kind)
        self._push_service_reconnects()
        self.delayed = self.in_flight()
        for m in self.delayed:
            self._weaken(m)

    def take_over(self, winner):
        """The nodes have noticed the last fault. winner: the part that goes on; empty if none can.
        Returns the nodes that it has taken over."""
        network = self.network
        lost = network.members - set(winner) if winner else set()
        network.members -= lost
        if set(winner) - network.without_lease_row:
            network.recorded |= lost
        network.has_leases = bool(winner)
        self.database_up = network.has_storage()
        if lost:
            self.lose_processes(len(lost))
        return lost

    def lose_processes(self, count):
        self.lost_nodes += count
        self._fault("takeover")
        self._replays_meet_blocks()
        for account, room in self.left_rooms:
            self._note(account, room, "maybe in")
        for m in self.messages:
            m.crashed = m.may_repeat = True
            # A replay passes the room again, which the sender may have left.
            m.may_bounce |= m.kind == "private" and m.text in self.orphans
            self._may_reach_next_owner(m)

    def guess_takeover(self):
        """For the generator. A story asks the cluster which part has won."""
        self.take_over(next(iter(self.network.possible_winners()), ()))

    def _need_another_node(self, node):
        need(node in self.network.serving() and len(self.network.serving()) > 1)

    def kill_node(self, node):
        self._need_another_node(node)
        self.network.down.add(node)
        self._fault("kill")

    def lose_disk(self, node):
        is_second_fault = bool(set(self.faults) - {"database"} or self.network.down)
        self.kill_node(node)
        self.network.without_disk.add(node)
        for m in self.messages:
            m.has_event = False
        for m in self.in_flight() if is_second_fault else ():
            m.may_vanish = True

    def power_cut(self, node):
        need(self.power_cuts)
        self.kill_node(node)
        self.unsynced = list(self.messages)
        for m in self.unsynced:
            m.may_bounce |= m.kind == "private"

    def lose_majority(self, node):
        """The node loses its disk, and only its backup node goes on running. Returns the third node."""
        self._need_calm()
        need(self.network.nodes == NODES)
        third = NODES[NODES.index(node) - 1]
        self.lose_disk(node)
        self.kill_node(third)
        return third

    def crash_on_bad_disk(self, node, device, to, seconds):
        """A story takes these parts itself."""
        self.need_bad_disk(node, device, to)
        self.chat(device, to)
        self.kill_node(node)

    def need_bad_disk(self, node, device, to):
        self._need_calm()
        self._need_another_node(node)
        need(self.is_connected(device) and owner(device) != to)

    def pause(self, node):
        self._need_another_node(node)
        self.network.paused.add(node)
        self._fault("pause")

    def _cut(self, ways):
        need(set(ways) - self.network.cuts)
        self.network.cuts.update(ways)
        self._fault("cut")

    def split(self, node):
        """Cuts the node off from both others, in both directions."""
        self._need_another_node(node)
        self._cut([way for way in itertools.permutations(self.network.nodes, 2) if node in way])

    def split_all(self):
        """No node reaches another one."""
        need(len(self.network.serving()) > 1)
        self._cut(list(itertools.permutations(self.network.nodes, 2)))

    def cut(self, source, target):
        """In one direction. The third node relays, if it reaches both."""
        need(source != target and {source, target} <= set(self.network.serving()))
        self._cut([(source, target)])

    def database_away(self, node=None, how="refuses"):
        """For one node, or for all."""
        nodes = {node} if node else set(self.network.nodes)
        need(nodes - self.network.without_database and nodes & set(self.network.serving()))
        self.network.without_database |= nodes
        if how != "holds messages":
            self.network.without_lease_row |= nodes
        self.network.has_hanging_database |= how != "refuses"
        self._storage_fails()
        for m in self.in_flight():
            m.error_waits |= m.text in self.orphans
        self._fault("database")

    def database_back(self):
        need(self.network.without_database)
        self.network.without_database.clear()
        self.network.without_lease_row.clear()
        self.network.has_hanging_database = False
        self.database_up = self.network.has_storage()

    def promote_standby(self):
        """The nodes reach the new primary with the next `database_back` or `heal`."""
        need(self.has_standby and not self.network.without_database)
        self.database_away()
        self.has_standby = False

    def cut_zone(self, node):
        """A story takes these parts itself."""
        self.need_zone(node)
        self.promote_standby()
        self.split(node)
        self.guess_takeover()
        self.heal()

    def need_zone(self, node):
        self._need_calm()
        need(self.has_standby and self.network.nodes == NODES)

    def can_heal(self):
        return bool(self.faults or self.network.down or self.network.cuts)

    def repair(self):
        self.network.repair()
        self.database_up = True
        self._fault("start")

    def need_agreement(self):
        """With one node lost, the others must agree with the model."""
        missing = len(self.network.nodes) - len(self.network.members)
        need(self.database_up and (missing == 0 or missing == 1 and self.lost_nodes <= 1))

    def disturbance_ended(self):
        """It goes on while a fenced node may have messages that it got after the fault."""
        if not self.network.fenced() and not self.network.without_database:
            self.faults, self.delayed, self.lost_nodes = [], [], 0
            if not self.network.down:
                self.unsynced = []
        self.settled()

    # A story takes the parts of these steps itself, and waits for the nodes between them.

    def heal(self):
        need(self.can_heal())
        self.repair()
        self.disturbance_ended()

    def outage(self, restart=None):
        network = self.network
        need(restart in (None, "lost", "all", *network.nodes) or restart == "power" and self.power_cuts)
        need(restart != "lost" or network.has_leases)
        is_broken = network.cuts or network.without_database
        need(network.down or network.paused or restart != "lost" and is_broken)
        need(restart or network.has_leases or not network.paused & network.members)
        newcomers = network.recorded - network.members - network.without_lease_row
        need(not (network.cuts and newcomers and network.members <= network.without_lease_row))
        self.heal()

    def check(self):
        self.need_agreement()
        self.disturbance_ended()

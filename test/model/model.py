"""What must be true after a sequence of steps. This module does no I/O and never looks at a server.

Each step of a story is a method of Model. It raises NotNow, before it changes anything, if the step makes
no sense in the current state. The generator and the shrinker rely on that.
"""

import collections
from dataclasses import dataclass, field

from mk.server import DOMAIN

from .cast import ACCOUNTS, HOMES, LIGHT_ROOMS, MEMBERS, MUC_ROOMS, PERSISTENT, SECRET, devices_of, owner


class NotNow(Exception):
    """The precondition of a step does not hold."""


def need(condition):
    if not condition:
        raise NotNow


@dataclass
class Message:
    text: str
    kind: str                    # chat, muc, private (to an occupant) or light
    sender: str                  # a device
    to: str                      # an account or a room
    epoch: int                   # messages of one epoch may overtake each other
    recipients: set = field(default_factory=set)  # accounts that must get it
    devices: set = field(default_factory=set)     # devices that must get it, live or from an archive
    live: set = field(default_factory=set)        # devices whose current session must get it live
    pushes: set = field(default_factory=set)      # devices that must be woken for it
    may_wake: set = field(default_factory=set)    # devices with push, when it was sent or later
    forbidden: set = field(default_factory=set)   # accounts that must never see it
    previews: set = field(default_factory=set)    # accounts whose inbox may take it from a room's archive
    gone: set = field(default_factory=set)        # removed accounts: their next owner must never see it
    day: int = 0
    uncertain_days: int = 0      # retention may come that much later
    may_have_expired: bool = False
    is_archived: bool = True
    has_event: bool = True       # the event stream must report it as sent
    to_nobody: bool = False      # no account had the address
    may_bounce: bool = False
    may_stop_waiting: bool = False  # too many have waited, so it may be only in the archive
    may_fail: bool = False       # it may bounce because storage fails, and that error is kept for its sender
    error_waits: bool = False    # such an error may wait until her account has an available session
    may_vanish: bool = False     # it may have bounced, with an error that its sender has not read yet
    may_repeat: bool = False     # in a new session: one ended without acknowledging it, or the server crashed
    may_repeat_in_session: bool = False
    may_be_overtaken: bool = False  # by its sender's later ones: it was under way during a fault
    late_for: set = field(default_factory=set)    # devices that may get it only when another session ends
    may_be_resent: bool = False  # it went to another server, and its own was killed: it may get a second id
    crashed: bool = False        # the server was killed later, so only an XEP-0198 ack is a promise

    @property
    def may_return(self):
        return self.may_bounce or self.may_fail

    def excuse(self, account):
        self.recipients.discard(account)
        for owed in (self.devices, self.live, self.pushes):
            owed.difference_update(devices_of(account))


@dataclass
class Session:
    sm: bool
    muted: set                   # accounts that have been blocked during the whole session
    connected: bool = True
    status: str = "online"       # None: unavailable
    rooms: set = field(default_factory=set)
    pep: dict = field(default_factory=dict)       # publisher -> the item that it must have got last


@dataclass
class Contact:
    """One side of a subscription (RFC 6121 appendix A)."""
    to: bool = False
    from_: bool = False
    asked: bool = False
    pending: bool = False
    approved: bool = False
    # A pre-approval for the name's former owner is void, but the roster may show it until the next change.
    may_show_approved: bool = field(default=False, compare=False)


@dataclass
class Account:
    exists: bool = True
    password: str = SECRET
    suspended: bool = False
    is_member: bool = False      # of the persistent room
    pep: str = None
    blocks: set = field(default_factory=set)
    push: set = field(default_factory=set)
    roster: dict = field(default_factory=lambda: collections.defaultdict(Contact))
    # peer -> [(what, message or None, epoch)]; what is "in", "maybe in", "read" or "maybe read"
    inbox: dict = field(default_factory=lambda: collections.defaultdict(list))


class Model:
    def __init__(self, database="sqlite", federated=False, regions=None, mongooseim=False):
        self.database, self.database_up, self.federated = database, True, federated
        self.regions, self.mongooseim = regions, mongooseim
        self.never_page = ()     # accounts whose devices do not read their archive
        self.stopped = set()     # plugins
        self.accounts = {a: Account(is_member=a in MEMBERS) for a in ACCOUNTS}
        self.sessions = {}       # device -> Session
        self.protocol = {}       # device -> "legacy" or "bind2"; a device keeps to one
        self.light = {r: set() for r in LIGHT_ROOMS}
        self.messages = []
        self.hidden_items = set()  # (account, publisher, item): published while blocked, and still blocked
        self.were_blocked = set()  # pairs of which one has ever blocked the other
        self.epoch = self.counter = 0

    # ---- questions ----------------------------------------------------------

    def is_connected(self, device):
        return device in self.sessions and self.sessions[device].connected

    def are_apart(self, a, b):
        """Whether two accounts or rooms are on different servers."""
        return self.federated and ACCOUNTS.get(a, DOMAIN) != ACCOUNTS.get(b, DOMAIN)

    def blocks(self, account, other):
        return other in self.accounts[account].blocks

    def either_blocks(self, a, b):
        return self.blocks(a, b) or self.blocks(b, a)

    def contact(self, account, other):
        """What the account's roster shows."""
        return self.accounts[account].roster[other]

    def sees(self, account, other):
        """Whether the account gets the presence and the PEP items of the other."""
        return account == other or (self.contact(account, other).to
                                    and not self.either_blocks(account, other))

    def gets_items(self, account, other):
        """Of PEP. Another server learns what a client wants only from its presence (XEP-0163 4.2), and
        tells a new session from an old one only if no block has hidden its presence."""
        return self.sees(account, other) and (not self.are_apart(account, other) or (
            self.sees(other, account) and frozenset((account, other)) not in self.were_blocked))

    def available(self, account):
        return {d for d in devices_of(account) if d in self.sessions and self.sessions[d].status}

    def occupants(self, room):
        return {d for d, s in self.sessions.items() if room in s.rooms}

    def readable_rooms(self, device):
        """The MUC Light rooms whose archives the device can read."""
        me = owner(device)
        return [r for r in LIGHT_ROOMS if me in self.light[r] and not self.blocks(me, r)]

    def in_flight(self):
        return [m for m in self.messages if m.epoch == self.epoch]

    # ---- bookkeeping --------------------------------------------------------

    def settled(self):
        """Everything that was sent so far has been handled."""
        self.epoch += 1

    def _new_text(self, prefix):
        self.counter += 1
        return "%s-%d" % (prefix, self.counter)

    def _need_storage(self, device):
        need(self.is_connected(device) and self.database_up)
        return owner(device), self.accounts[owner(device)]

    def _need_plugin(self, name):
        need(name not in self.stopped and self.database_up)

    def _need_whole_site(self):
        """One server, with its database and all plugins."""
        need(self.database_up and not self.stopped and not self.federated and not self.regions)

    def _end_session(self, device, clean=False):
        session = self.sessions.pop(device, None)
        if session is None:
            return
        for m in self.messages:
            m.live.discard(device)
            if not (clean and session.connected):
                m.may_repeat = True
                m.may_repeat_in_session |= self.mongooseim       # to a session without presence
                # What it has not acknowledged goes to the other device, whose session may be newer.
                if session.sm:
                    m.late_for |= (self.sessions.keys() & devices_of(owner(device))) - m.live
            if m.sender == device and m.may_bounce:
                m.may_vanish = True
            if m.may_fail and (m.sender == device or (m.error_waits and owner(m.sender) == owner(device))):
                m.error_waits = True
                # Without acknowledgements, an error that was written to the connection counts as read.
                m.may_vanish |= not session.sm and not clean
        for m in self.in_flight():
            if m.kind == "private" and m.to == owner(device):
                m.may_bounce = m.may_vanish = True

    def expect_kept_errors(self):
        """Such an error is due once all sessions of its account are connected, and one is available."""
        for m in self.messages if self.database_up and not self.stopped else ():
            devices = [d for d in devices_of(owner(m.sender)) if d in self.sessions]
            if self.available(owner(m.sender)) and all(map(self.is_connected, devices)):
                m.error_waits = False

    def _drop_kept_errors(self, account):
        for m in self.messages:
            m.may_vanish |= m.error_waits and owner(m.sender) == account

    def _update_pep(self):
        for device, session in self.sessions.items():
            session.pep = {p: item for p, item in session.pep.items()
                           if session.status and self.gets_items(owner(device), p)}

    def _send_last_items(self, device):
        self.sessions[device].pep = {p: a.pep for p, a in self.accounts.items()
                                     if a.pep and self.gets_items(owner(device), p)}

    def _note(self, account, peer, what, message=None):
        self.accounts[account].inbox[peer].append((what, message, self.epoch))

    # ---- sessions -----------------------------------------------------------

    def login(self, device, protocol="legacy", sm=True):
        account = self.accounts[owner(device)]
        need(account.exists and not account.suspended and not self.is_connected(device))
        need(self.protocol.get(device, protocol) == protocol)
        self.protocol[device] = protocol
        self._end_session(device)
        self.sessions[device] = Session(sm, set(account.blocks))
        self._send_last_items(device)
        for m in self.in_flight():
            m.pushes.discard(device)
            m.may_repeat_in_session |= self.mongooseim and m.to == owner(device)     # before its presence
        self.database_up = True

    def logout(self, device):
        need(self.is_connected(device))
        self._end_session(device, clean=True)

    def lose_connection(self, device, silently=False):
        need(self.is_connected(device) and (self.sessions[device].sm or not silently))
        if self.sessions[device].sm:
            self.sessions[device].connected = False
        else:
            self._end_session(device)

    def resume(self, device):
        need(device in self.sessions and not self.is_connected(device) and self.database_up)
        self.sessions[device].connected = True

    def csi(self, device, state):
        need(self.is_connected(device))

    def presence(self, device, status):
        self._need_storage(device)
        session = self.sessions[device]
        need(status != session.status)
        was_available = bool(session.status)
        if status and not was_available:
            self._send_last_items(device)
        session.status = status
        if not status:
            session.rooms.clear()
        self._update_pep()
        return was_available

    def enable_push(self, device):
        _, account = self._need_storage(device)
        need(device not in account.push)
        self._need_plugin("push")
        account.push.add(device)
        for m in self.messages:
            m.may_wake.add(device)

    # ---- messages -----------------------------------------------------------

    def _message(self, kind, device, to):
        m = Message(self._new_text("msg"), kind, device, to, self.epoch, may_fail=not self.database_up,
                    may_be_overtaken=not self.database_up)
        m.may_wake = {d for account in self.accounts.values() for d in account.push}
        self.messages.append(m)
        return m

    def _may_reach_next_owner(self, m):
        """A message to a free name is kept while the database can't tell that it is free. After a crash,
        the journal routes it again, and the name may have an owner by then."""
        if m.to_nobody and m.to in m.gone:
            m.gone.remove(m.to)
            self._note(m.to, owner(m.sender), "maybe in")

    def chat(self, device, to, wait=None):
        me, peer = owner(device), owner(to)
        need(self.is_connected(device) and me != peer)
        m, account = self._message("chat", device, peer), self.accounts[peer]
        if self.blocks(me, peer):
            m.has_event = False
        else:
            self._note(me, peer, "read", m)
        if self.either_blocks(me, peer) or not account.exists:
            (m.forbidden if account.exists else m.gone).add(peer)
            m.may_bounce, m.to_nobody = True, not account.exists
            if not self.database_up:
                self._may_reach_next_owner(m)
            return m
        m.recipients, m.devices, m.live = {peer}, set(devices_of(peer)), self.available(peer)
        if self.database_up and not account.suspended:
            m.pushes = account.push - set(self.sessions)
        self._note(peer, me, "in", m)
        return m

    def say(self, device, room, wait=None):
        me = owner(device)
        need(self.is_connected(device) and not self.blocks(me, room))
        if room in MUC_ROOMS:
            need(room in self.sessions[device].rooms)
            m = self._message("muc", device, room)
            m.live = self.occupants(room)
            m.devices = set(m.live) if room == PERSISTENT else set()
            members = {a for a in ACCOUNTS if self.accounts[a].is_member and room == PERSISTENT}
        else:
            members = self.light[room]
            need(me in members)
            m = self._message("light", device, room)
            m.recipients = {a for a in members if not self.blocks(a, room)}
            m.devices = {d for a in m.recipients for d in devices_of(a)}
            m.live = {d for a in m.recipients for d in self.available(a)}
        m.forbidden = {a for a in ACCOUNTS
                       if self.blocks(a, room) or (m.kind == "light" and a not in members)}
        m.gone = {a for a in ACCOUNTS if not self.accounts[a].exists}
        for a in members - m.forbidden:
            self._note(a, room, "read" if a == me else "in", m)
        return m

    def whisper(self, device, room, to, wait=None):
        targets = self.occupants(room) & set(devices_of(to))
        need(self.is_connected(device) and device in self.occupants(room) and targets and to != owner(device))
        m = self._message("private", device, to)
        m.live, m.forbidden = targets, set(ACCOUNTS) - {to, owner(device)}
        m.may_repeat_in_session = self.mongooseim and len(targets) > 1    # each also gets a carbon copy
        return m

    def read(self, device, peer, how):
        """Returns the last message of the conversation, which a marker names."""
        me, account = self._need_storage(device)
        self._need_plugin("inbox")
        history = [m for _, m, _ in account.inbox[peer] if m]
        need(history and not self.blocks(me, peer) and (how == "reset" or peer in ACCOUNTS))
        last = history[-1]
        need(how == "reset" or owner(last.sender) != me)
        # A marker that does not name the last message leaves the later ones, and needs the archive.
        may_be_gone = any(m is last and what != "in" for what, m, _ in account.inbox[peer]) and any(
            what == "change" for what, _, _ in account.inbox[peer])
        may_have_later = any(what.endswith("in") and m is None and epoch >= last.epoch
                             for what, m, epoch in account.inbox[peer])
        if how == "reset":
            self._note(me, peer, "read")
        elif (not self.sessions[device].sm or may_have_later or may_be_gone
              or any(m.epoch == last.epoch for m in history[:-1])):
            self._note(me, peer, "maybe read")
        else:
            self._note(me, peer, "read", last)
        return last

    def publish(self, device):
        me, account = self._need_storage(device)
        account.pep = self._new_text("item")
        for other in ACCOUNTS:
            if self.blocks(other, me):
                self.hidden_items.add((other, me, account.pep))
            for d in self.available(other) if self.gets_items(other, me) else ():
                self.sessions[d].pep[me] = account.pep
        return account.pep

    # ---- rooms --------------------------------------------------------------

    def join(self, device, room):
        me, _ = self._need_storage(device)
        session = self.sessions[device]
        need(session.status and room not in session.rooms and not self.blocks(me, room))
        session.rooms.add(room)

    def leave(self, device, room):
        me, _ = self._need_storage(device)
        if room in MUC_ROOMS:
            need(room in self.sessions[device].rooms)
            self.sessions[device].rooms.remove(room)
            return
        need(me in self.light[room] and not self.blocks(me, room))
        self._leave_light_room(me, room)

    def _leave_light_room(self, account, room):
        self.light[room].remove(account)
        self.accounts[account].inbox[room].clear()
        self._lose_access(account, room)
        for other in self.light[room]:
            self._note(other, room, "maybe in")      # the notice for a new owner

    def _lose_access(self, account, room):
        for m in self.messages:
            if m.to == room:
                m.excuse(account)

    def add_members(self, device, room, *others):
        """Creates the MUC Light room if it has no members. Returns whether it does."""
        me, _ = self._need_storage(device)
        members, creates = self.light[room], not self.light[room]
        need((creates or me in members) and not self.blocks(me, room) and me not in others)
        need(all(self.accounts[a].exists and a not in members for a in others))
        # Another server refuses the messages of a MUC Light room to its users (RFC 6121 8.5.2.1.1).
        need(not any(self.are_apart(a, room) for a in (me, *others)))
        added = {a for a in others if not self.blocks(a, room) and not self.blocks(a, me)} | {me}
        for m in self.messages if not self.mongooseim else ():
            if m.to == room:
                m.previews |= added - members      # her inbox takes the last message from the room's archive
        members |= added
        for a in members:
            self._note(a, room, "maybe in")
            self._note(a, room, "maybe read" if a in added else "maybe in")
        return creates

    # ---- contacts -----------------------------------------------------------

    def block(self, device, other):
        me, account = self._need_storage(device)
        need(other != me and other not in account.blocks)
        account.blocks.add(other)
        self.were_blocked.add(frozenset((me, other)))
        if other not in ACCOUNTS:
            self._lose_access(me, other)
        for d in set(devices_of(me)) & set(self.sessions):
            self.sessions[d].rooms.discard(other)
        for m in self.messages:
            if owner(m.sender) == other or m.kind == "private":
                m.live.difference_update(devices_of(me))
        self._update_pep()

    def unblock(self, device, other):
        me, account = self._need_storage(device)
        need(other in account.blocks)
        account.blocks.remove(other)
        self.hidden_items = {h for h in self.hidden_items if h[:2] != (me, other)}
        for d in set(devices_of(me)) & set(self.sessions):
            self.sessions[d].muted.discard(other)

    def _sides(self, device, other):
        me, account = self._need_storage(device)
        need(other != me and self.accounts[other].exists and not self.blocks(me, other))
        return account.roster[other], self.accounts[other].roster[me]

    @staticmethod
    def _grant(watcher, watched):
        watcher.to = watched.from_ = True
        watcher.asked = watched.pending = watched.approved = False

    @staticmethod
    def _revoke(watcher, watched):
        watcher.to = watcher.asked = watched.from_ = watched.pending = False

    def subscribe(self, device, other):
        mine, theirs = self._sides(device, other)
        need(not mine.to)
        mine.asked = True
        if not self.blocks(other, owner(device)):
            theirs.pending = True
            if theirs.approved:
                self._grant(mine, theirs)

    def approve(self, device, other):
        mine, theirs = self._sides(device, other)
        need(not mine.from_ and not mine.approved and not self.blocks(other, owner(device)))
        if mine.pending:
            self._grant(theirs, mine)
        else:
            mine.approved = True

    def befriend(self, device, other_device):
        """Both subscribe, and both approve."""
        a, b = owner(device), owner(other_device)
        mine, theirs = self._sides(device, b)
        self._sides(other_device, a)
        need(mine == theirs == Contact())
        self._grant(mine, theirs)
        self._grant(theirs, mine)

    def cancel(self, device, other, how):
        """how: unsubscribe, unsubscribed, or remove (the roster item)."""
        mine, theirs = self._sides(device, other)
        outgoing, incoming = mine.to or mine.asked, mine.from_ or mine.pending
        need(not self.blocks(other, owner(device)))
        need({"unsubscribe": outgoing, "unsubscribed": incoming, "remove": outgoing or mine.from_}[how])
        if how != "unsubscribed":
            self._revoke(mine, theirs)
        if how != "unsubscribe":
            if incoming:
                self._revoke(theirs, mine)
            mine.approved = False
        self._update_pep()

    # ---- the operator -------------------------------------------------------

    def _end_sessions(self, name):
        for device in devices_of(name):
            self._end_session(device)
        for m in self.in_flight():
            m.pushes.difference_update(devices_of(name))

    def suspend(self, name):
        account = self.accounts[name]
        need(account.exists and not account.suspended and self.database_up)
        account.suspended = True
        self._end_sessions(name)

    def unsuspend(self, name):
        need(self.accounts[name].suspended and self.database_up)
        self.accounts[name].suspended = False

    def _end_subscriptions(self, name):
        # Another server learns of a removal by presence stanzas, which a block would stop.
        need(not any(self.are_apart(name, a) and self.either_blocks(name, a) for a in ACCOUNTS))
        # With regions, whoever has a block list may also lose a pre-approval or a request that was dropped.
        for other, account in self.accounts.items() if self.regions else ():
            theirs = account.roster[name]
            need(not theirs.approved and theirs.asked == self.accounts[name].roster[other].pending)
        for other, mine in self.accounts[name].roster.items():
            theirs = self.accounts[other].roster[name]
            if mine.to or mine.asked:
                self._revoke(mine, theirs)
            if mine.from_ or mine.pending:
                self._revoke(theirs, mine)
        self.accounts[name].roster.clear()

    def remove(self, name):
        need(self.accounts[name].exists and self.database_up)
        self._end_subscriptions(name)
        # What its sessions have not acknowledged goes back to the senders.
        if any(session.sm for device, session in self.sessions.items() if owner(device) == name):
            for m in self.messages:
                m.may_bounce |= m.to == name
        self._end_sessions(name)
        for other, account in self.accounts.items():
            theirs = account.roster[name]
            if theirs.approved and not self.are_apart(name, other):
                theirs.approved, theirs.may_show_approved = False, True
        for room, members in self.light.items():
            if name in members:
                self._leave_light_room(name, room)
        self._data_erased(name)
        self.accounts[name] = Account(exists=False, password=self.accounts[name].password)
        self.hidden_items = {h for h in self.hidden_items if h[0] != name}
        for other in ACCOUNTS:
            self._note(other, name, "maybe read")
        for m in self.messages:
            m.excuse(name)
            m.gone.add(name)
            if owner(m.sender) == name:
                m.has_event = False
        for m in self.in_flight():
            if name in (m.to, owner(m.sender)):
                m.may_bounce = True
                m.may_vanish |= m.kind == "light"
        self._update_pep()

    def _data_erased(self, name):
        """`storage erase` or a removal has erased what is stored about the account."""
        self._drop_kept_errors(name)

    def register(self, name):
        need(not self.accounts[name].exists and self.database_up)
        self.accounts[name].exists = True
        self.accounts[name].password = self._new_text("password")

    def reload(self, domain=None):
        need(self.database_up)

    def _push_service_reconnects(self):
        for m in self.messages:
            m.pushes.clear()

    def upgrade(self, domain=None):
        need(self.database_up and self.regions != "carried")
        self._push_service_reconnects()

    def restart(self, domain=None, clean=True):
        need(self.database_up)
        for device, session in list(self.sessions.items()):
            if not self.federated or domain in (None, ACCOUNTS[owner(device)]):
                self._end_session(device, clean)
            elif domain == DOMAIN:
                session.rooms.clear()
        self._push_service_reconnects()

    def kill(self):
        self.database_up = True
        for m in self.in_flight():
            # The server that dies last may find the other one down.
            m.may_bounce |= self.are_apart(owner(m.sender), PERSISTENT if m.kind == "private" else m.to)
            m.may_vanish |= m.kind in ("muc", "private") and (
                self.are_apart(owner(m.sender), PERSISTENT) or bool(self.regions and HOMES[owner(m.sender)]))
        self.restart(clean=False)
        for m in self.messages:
            m.crashed = m.may_repeat = True
            self._may_reach_next_owner(m)
            self._may_be_resent(m)

    def _may_be_resent(self, m):
        """A restarted server can't resume its streams, so it sends again what it has no ack for on disk."""
        parties = {owner(m.sender), m.to} | ({PERSISTENT} if m.kind == "private" else set())
        parties |= set(ACCOUNTS) if m.kind == "muc" else set()
        if any(self.are_apart(a, b) for a in parties for b in parties):
            self._allow_second_id(m)
            m.may_bounce = True      # the other server may not have started yet

    def _allow_second_id(self, m):
        m.may_be_resent = True
        for account in self.accounts.values():
            for history in account.inbox.values():
                if any(what == "in" and other is m for what, other, _ in history):
                    history.append(("maybe in", None, self.epoch))

    def database_away(self):
        need(self.database != "sqlite" and self.database_up)
        self._storage_fails()

    def _storage_fails(self):
        self.database_up = False
        for m in self.in_flight():
            m.may_fail = m.may_be_overtaken = True
            m.error_waits |= m.sender not in self.sessions
            self._may_reach_next_owner(m)
        for m in self.messages:
            m.pushes.clear()

    def database_back(self):
        need(not self.database_up)
        self.database_up = True

    def check(self):
        need(self.database_up)

"""Stories with tiny limits. A full queue returns a message to its sender or leaves its oldest one to the
archive, and a quota takes the oldest."""

import collections

from .cast import ACCOUNTS, ADDRESS, MEMBERS, owner
from .erasure import ErasureModel
from .groups import GroupModel
from .model import need
from .story import BaseStory, overlapping

QUEUE, ARCHIVE, FILES, BURST = 4, 12, 2, 6
PLUGINS = {"offline": {"max_messages": QUEUE, "max_waiting": QUEUE}, "mam": {"quota_messages": ARCHIVE},
           "upload": {"max_files": FILES}}


class TightModel(ErasureModel, GroupModel):
    tight = False

    def __init__(self, *args):
        super().__init__(*args)
        # All that may take room, for each account or room. None stands for a marker or a notice.
        self.queued, self.archived = collections.Counter(), collections.defaultdict(list)
        self._notices_for(MEMBERS)

    def _notices_for(self, names):
        """A room tells its members of each change of their affiliation."""
        for name in names:
            self.queued[name] += 2
            self.archived[name] += [None] * 2

    def add_to_group(self, name, group):
        result = super().add_to_group(name, group)
        self._notices_for([name] * 2)    # also for the end of the membership
        return result

    def _edit(self, device, peer):
        need(not self.tight or peer not in ACCOUNTS or self.queued[peer] < QUEUE)
        return super()._edit(device, peer)

    def _takes_room(self, holders, m=None):
        for entries in (self.archived[holder] for holder in holders if self.tight):
            entries.append(m)
            # Messages in flight may get their ids in another order.
            too_old = {old.epoch for old in entries[:-ARCHIVE] if old}
            for old in (old for old in entries if old and old.epoch in too_old):
                self._may_be_trimmed(old)

    def _may_be_trimmed(self, m):
        m.is_archived = False
        m.devices.clear()
        self._stop_editing(m)

    def _message(self, kind, device, to):
        m = super()._message(kind, device, to)
        if self.tight and to in ACCOUNTS:
            self.queued[to] += 1
            for other in self.in_flight():
                other.may_bounce |= other.to == to and self.queued[to] > QUEUE
            for other in self.messages if self.queued[to] > QUEUE else ():
                other.may_stop_waiting |= other.to == to and (not other.live or other in self.in_flight())
            m.may_bounce |= kind == "private" or "mam" in self.stopped
        self._takes_room({owner(device), to} if to in ACCOUNTS else [to], m)
        return m

    def settled(self):
        for m in self.in_flight():
            if not m.is_archived:
                m.devices.clear()
        super().settled()

    def read(self, device, peer, how):
        last = super().read(device, peer, how)
        self.queued[peer] += 1
        self._takes_room([owner(device), peer])
        return last

    def _note(self, account, peer, what, message=None):
        super()._note(account, peer, what, message)
        if peer not in ACCOUNTS and not message:
            self._takes_room([peer])

    def burst(self, device, to):
        need(self.tight)
        return [(self.chat if to in ACCOUNTS else self.say)(device, to) for _ in range(BURST)]


class TightSteps(BaseStory):
    @overlapping
    def burst(self, name, to):
        """More messages than a queue holds. to: an account or a room."""
        for m in self.expected:
            self.devices[name].message(ADDRESS[to], "chat" if to in ACCOUNTS else "groupchat", m.text)

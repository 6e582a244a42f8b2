"""Steps that correct, retract, moderate, purge and erase. Erased text goes away, and never reappears."""

import collections
import contextlib

from mk import element
from mk.server import DOMAIN

from . import checks, stored
from .cast import ACCOUNTS, ADDRESS, GROUPS, LIGHT_ROOMS, PERSISTENT, TEMPORARY, devices_of, owner
from .deployment import ctl
from .device import Device
from .failure import Failure
from .model import Model, need
from .story import BaseStory, overlapping, settling

# holder: an account or a room. place: as in Sighting.where, or "room history".
Copy = collections.namedtuple("Copy", "text holder place")
OF_AN_ACCOUNT = ["archive", "inbox", "export", "live"]
OF_A_ROOM = ["room archive", "room history"]
KEPT_BY = {"archive": "mam", "inbox": "inbox"}     # they catch up when they start again
BY_STANZA_ID = "urn:esl:message-retract-by-stanza-id:0"


class ErasureModel(Model):
    def __init__(self, *args):
        super().__init__(*args)
        self.erased = {}         # Copy -> the step that erased it
        self.editable = collections.defaultdict(list)    # (account, peer) -> [[message, its corrections...]]
        self.unfound = set()     # corrected texts and retractions, which a search need not find
        self.waiting = collections.defaultdict(set)      # account -> texts that no session has been sent

    def _erase(self, text, holder, places, step):
        self.erased.update({Copy(text, holder, place): step for place in places})

    def _erase_from_archive(self, m, holder, step):
        m.has_event = False      # one that still waits loses its text
        if holder in ACCOUNTS:
            self._erase(m.text, holder, ["archive"] + ["live"] * (m.text in self.waiting[holder]), step)
            m.excuse(holder)
        else:
            self._erase(m.text, holder, OF_A_ROOM, step)
            m.devices.clear()

    def _data_erased(self, name):
        super()._data_erased(name)
        for pair in [pair for pair in self.editable if name in pair]:
            del self.editable[pair]
        for m in self.messages:
            if not m.to_nobody or m.to != name:
                self._erase(m.text, name, OF_AN_ACCOUNT, "erase")
        if self.accounts[name].pep:
            self._erase(self.accounts[name].pep, name, ["export"], "erase")

    def _leave_light_room(self, account, room):
        super()._leave_light_room(account, room)
        self.editable.pop((account, room), None)
        for m in self.messages if not self.light[room] else ():
            m.is_archived &= m.to != room

    def _stop_editing(self, m):
        histories = self.editable[owner(m.sender), m.to]
        histories[:] = [versions for versions in histories if m not in versions]

    def login(self, device, *args, **kw):
        super().login(device, *args, **kw)
        self.waiting.pop(owner(device), None)

    def _sent(self, m):
        if m.is_archived and not m.may_return and m.to != TEMPORARY:
            self.editable[owner(m.sender), m.to].append([m])
            if m.kind == "chat" and not self.sessions.keys() & devices_of(m.to):
                self.waiting[m.to].add(m.text)
        return m

    def chat(self, device, to, wait=None):
        return self._sent(super().chat(device, to, wait))

    def say(self, device, room, wait=None):
        return self._sent(super().say(device, room, wait))

    def kill(self):
        super().kill()
        resent = {m.text for m in self.messages if m.may_be_resent}
        self.erased = {copy: step for copy, step in self.erased.items() if copy.text not in resent}
        if self.regions:         # a message from another region can arrive twice (plugins/region/README.md)
            self.erased = {copy: step for copy, step in self.erased.items() if step != "purge_offline"}

    def last_versions(self, device, peer):
        """The account's last message to the peer that is not retracted, and its corrections."""
        return (self.editable[owner(device), peer] or [[]])[-1]

    def _edit(self, device, peer):
        me, versions = owner(device), self.last_versions(device, peer)
        need(versions and not versions[0].may_be_resent and self.database_up)
        need(peer not in ACCOUNTS or not self.either_blocks(me, peer))
        return (super().chat if peer in ACCOUNTS else super().say)(device, peer), versions

    def correct(self, device, peer, wait=None):
        """Returns the new message and the original, as does retract()."""
        # In a room, only the stored original links a correction to the id that a retraction names.
        need(peer in ACCOUNTS or all(m.is_archived and Copy(m.text, peer, "room archive") not in self.erased
                                     for m in self.last_versions(device, peer)[:1]))
        # A correction would begin a purged conversation anew, and count as a message.
        purged = {account for m in self.last_versions(device, peer) for account in ACCOUNTS
                  if self.erased.get(Copy(m.text, account, "inbox")) == "purge"}
        need(purged <= {owner(device)})
        m, versions = self._edit(device, peer)
        for account in purged:
            self._note(account, peer, "maybe read")
        self.unfound.update(version.text for version in versions)
        versions.append(m)
        # A correction changes no count of unread messages.
        for history in (h for account in self.accounts.values() for h in account.inbox.values()):
            history[:] = [entry for entry in history if entry[1] is not m]
        return m, versions[0]

    def _may_preview(self, room, accounts):
        """Their inboxes look for the last message in the room's archive, which an account's end spares."""
        for m in self.messages if not self.mongooseim else ():
            if m.to == room and m.kind in ("muc", "light"):
                m.previews |= accounts
                is_kept = Copy(m.text, room, "room archive") not in self.erased
                for copy in (Copy(m.text, account, "inbox") for account in accounts):
                    if self.erased.get(copy) == "erase" and is_kept:
                        del self.erased[copy]

    def add_members(self, device, room, *others):
        before = set(self.light[room])
        creates = super().add_members(device, room, *others)
        self._may_preview(room, self.light[room] - before)
        return creates

    def _recount(self, gone, retraction=None):
        """The inbox asks the archive, if that runs, and then also drops what the archive lacks."""
        def now(what, m):
            if m is not None and m is retraction:
                return "change"
            return "maybe in" if what == "in" and (m is gone or not m.is_archived) else what

        self._may_preview(gone.to, {name for name, a in self.accounts.items() if a.inbox.get(gone.to)})
        for history in (h for account in self.accounts.values() for h in account.inbox.values()):
            if not self.mongooseim and any(m in (gone, retraction) for _, m, _ in history if m):
                history[:] = [(now(what, m), m, epoch) for what, m, epoch in history]

    def retract(self, device, peer):
        m, versions = self._edit(device, peer)
        self._stop_editing(versions[0])
        m.pushes.clear()         # a retraction wakes nobody
        self.unfound.add(m.text)
        self._recount(versions[0], m)
        for version in versions:
            version.live.clear()         # a session that resumes gets it without content
            for holder in [owner(device), peer] if peer in ACCOUNTS else [peer]:
                self._erase_from_archive(version, holder, "retract")
            for account in {owner(device)} | m.recipients if peer != PERSISTENT else ():
                self._erase(version.text, account, ["inbox"], "retract")
        return m, versions[0]

    def moderate(self, author):
        """The persistent room's owner removes the author's last message there. Returns that message."""
        self._need_plugin("mam")
        versions = self.last_versions(author, PERSISTENT)
        need(versions and not versions[0].may_be_resent)
        need(Copy(versions[0].text, PERSISTENT, "room archive") not in self.erased)
        self.editable[author, PERSISTENT].pop()
        self._recount(versions[0])
        for version in versions:
            version.live.clear()
            self._erase_from_archive(version, PERSISTENT, "moderate")
        return versions[0]

    def purge(self, holder, peer=None):
        self._need_plugin("mam")
        if holder in ACCOUNTS:
            need(self.accounts[holder].exists and peer != holder)
            kinds = ["chat"] if peer else ["chat", "private"]
            purged = [m for m in self.messages
                      if m.kind in kinds and {holder, peer or holder} <= {m.to, owner(m.sender)}]
        else:
            need(holder not in LIGHT_ROOMS or self.light[holder])
            purged = [m for m in self.messages if m.to == holder]
        need(purged)
        for m in purged:
            if not (m.to_nobody and m.to == holder):
                self._erase_from_archive(m, holder, "purge")
                # The purge of a room does not reach other regions, nor private messages.
                if holder in ACCOUNTS or not (self.regions or m.kind == "private"):
                    for account in [holder] if holder in ACCOUNTS else ACCOUNTS:
                        self._erase(m.text, account, ["inbox"], "purge")
        if holder in ACCOUNTS:
            self._purge_conversations(holder, peer)
        elif not self.mongooseim:
            for account in ACCOUNTS:
                self._note(account, holder, "maybe read")

    def _purge_conversations(self, account, peer):
        for other in [peer] if peer else list(self.accounts[account].inbox):
            self._note(account, other, "maybe read")
        for m in self.messages:
            if not peer and m.kind in ("muc", "light"):
                self._erase(m.text, account, ["inbox"], "purge")
                m.has_event &= owner(m.sender) != account
                if not m.is_archived:
                    m.excuse(account)

    def purge_offline(self, name):
        self._need_plugin("mam")
        need(self.accounts[name].exists and self.waiting[name])
        self._drop_kept_errors(name)
        for text in self.waiting[name]:
            self._erase(text, name, ["live"], "purge_offline")

    def erase(self, name):
        """Returns whether a group gives the account its room back at the next login."""
        account = self.accounts[name]
        need(account.exists and self.database_up)
        gets_room_back = name in self.groups.get(GROUPS[0], ())
        need(not (gets_room_back and account.suspended))
        self._end_subscriptions(name)
        self._end_sessions(name)
        self._data_erased(name)
        for room in (room for room, members in self.light.items() if name in members):
            self._leave_light_room(name, room)
        account.pep, account.is_member = None, gets_room_back
        if gets_room_back:
            self.members_by_group.add(name)
        for data in account.blocks, account.push, account.inbox:
            data.clear()
        self.hidden_items = {h for h in self.hidden_items if h[0] != name}
        for m in self.messages:
            m.excuse(name)
            m.has_event &= owner(m.sender) != name
        for session in self.sessions.values():
            session.pep.pop(name, None)
        return gets_room_back


class ErasureSteps(BaseStory):
    def __init__(self, *args):
        super().__init__(*args)
        self.erased_at = {}      # Copy -> the time of Seen at which it was gone

    def _stored_copies(self, holders):
        for holder in sorted(holders):
            for text, place in sorted(stored.of(self, holder)):
                step = self.model.erased.get(Copy(text, holder, place))
                if step in ("retract", "purge") and KEPT_BY.get(place) in self.model.stopped:
                    continue
                if (step, place) == ("purge", "inbox"):      # a replayed delta stays until it is merged
                    ctl(self.deployment.home_server(holder), "inbox settle", user=ADDRESS[holder])
                    step = (text, place) in stored.of(self, holder) and step
                if step:
                    yield Failure("not erased", "%s is in the %s of %s after %s" % (
                        text, place, holder, step))

    def _seen_copies(self):
        for copy, since in self.erased_at.items():
            for s in self.seen.sightings[copy.text]:
                if s.time > since and s.where == copy.place and copy.holder in (s.account, s.by):
                    yield Failure("not erased", "%s reached %s after %s: %s" % (
                        copy.text, s.device, self.model.erased[copy], s.where))

    def _wrong_search_results(self):
        """Searches each archive for the messages that it has lost, and for one that it must have."""
        for account in ACCOUNTS:
            device = self.devices[devices_of(account)[0]]
            for m in self.model.messages:
                if (Copy(m.text, account, "archive") in self.model.erased
                        and account in (m.to, owner(m.sender)) and device.finds(m.text)):
                    yield Failure("not erased", "a search of %s finds %s" % (account, m.text))
            for m in [m for m in checks.promised(self) if m.is_archived and m.recipients == {account}
                      and m.kind == "chat" and m.text not in self.model.unfound][:1]:
                if not device.finds(m.text):
                    yield Failure("not archived", "a search of %s does not find %s" % (account, m.text))

    def _after_step(self):
        super()._after_step()
        if new := self.model.erased.keys() - self.erased_at.keys():
            self.wait_for(lambda: self._stored_copies({copy.holder for copy in new}))
        self.erased_at = {copy: self.erased_at.get(copy, self.seen.time) for copy in self.model.erased}
        for failure in self._seen_copies():
            raise failure

    def _last_checks(self):
        super()._last_checks()
        holders = {copy.holder for copy in self.model.erased}
        for failure in *self._wrong_search_results(), *self._stored_copies(holders), *self._seen_copies():
            raise failure

    def _send_edit(self, name, peer, wait, payload):
        self.expected = self.expected[0]
        self._send(name, ADDRESS[peer], "chat" if peer in ACCOUNTS else "groupchat", wait, payload)

    @overlapping
    def correct(self, name, peer, wait=None):
        """XEP-0308. Another device can know the original only after the server has handled it."""
        author = self.devices[self.expected[1].sender]
        if author is not self.devices[name] and author in self.connected():
            author.fence_messages()
        replace = element("replace", "urn:xmpp:message-correct:0", id=self.expected[1].text)
        self._send_edit(name, peer, wait, replace)

    @settling
    def retract(self, name, peer):
        """XEP-0424. In a room, it names the id that the room gave the message."""
        text = self.expected[1].text
        rows = [] if peer in ACCOUNTS else stored.archive_rows(self, peer)
        ids = [row["id"] for row in rows if text in stored.texts_in(row)]
        ids += [s.id for s in self.seen.sightings[text] if s.by == peer and s.id and peer not in ACCOUNTS]
        id_ = (ids + [text])[0]
        payload = element("retract", "urn:xmpp:message-retract:1", id=id_)
        if peer in LIGHT_ROOMS:      # as MongooseIM's clients do
            payload = element("apply-to", "urn:xmpp:fasten:0", element("retract", BY_STANZA_ID), id=id_)
        self._send_edit(name, peer, None, payload)

    @settling
    def moderate(self, author):
        """XEP-0425. A crash may have lost the message before it was acknowledged."""
        for row in stored.archive_rows(self, PERSISTENT):
            if self.expected.text in stored.texts_in(row):
                stored.Visitor(self.deployment.home_server(PERSISTENT), DOMAIN, "host").moderate(row["id"])

    @settling
    def purge(self, holder, peer=None):
        ctl(self.deployment.home_server(holder), "mam purge", address=ADDRESS[holder], days=0,
            **{"with": ADDRESS[peer]} if peer else {})

    @settling
    def purge_offline(self, account):
        ctl(self.deployment.home_server(account), "offline purge", user=ADDRESS[account])

    @settling
    def erase(self, account):
        self._command("storage erase", account)
        self._sessions_ended(devices_of(account))
        if self.expected:
            with contextlib.closing(Device(devices_of(account)[0], self.seen)) as device:
                device.password = self.model.accounts[account].password
                device.login(self.deployment.node_for(device.name), "legacy", False)
                self.wait_for(self._wrong_members)
                device.logout()
        self.verify([checks.rosters, checks.presence])

"""Steps that change groups. Members are each other's contacts, and members of the group's room."""

from mk import NS, element
from mk.blocking import condition
from mk.server import DOMAIN

from . import checks
from .cast import ACCOUNTS, ADDRESS, GROUPS, PERSISTENT, name_of, owner
from .deployment import ctl
from .failure import Failure
from .model import Contact, Model, need
from .story import BaseStory, settling


class GroupModel(Model):
    """A group hides the subscriptions that its members have of their own, and leaves them as they are."""

    def __init__(self, *args):
        super().__init__(*args)
        self.groups = {}         # name -> accounts
        self.members_by_group = set()    # of the persistent room

    def share_a_group(self, a, b):
        return a != b and any({a, b} <= members for members in self.groups.values())

    def contact(self, account, other):
        own = super().contact(account, other)
        if not self.share_a_group(account, other):
            return own
        return Contact(to=True, from_=True, may_show_approved=own.approved or own.may_show_approved)

    def _sides(self, device, other):
        need(not self.share_a_group(owner(device), other))
        return super()._sides(device, other)

    def remove(self, name):
        super().remove(name)
        for members in *self.groups.values(), self.members_by_group:
            members.discard(name)

    def _create_group(self, group):
        """Returns whether it is new."""
        is_new = group not in self.groups
        self.groups.setdefault(group, set())
        return is_new

    def change_in_group(self, device, other, how):
        need(self.share_a_group(owner(device), other))
        super()._sides(device, other)

    def items_for_new_contacts(self, name, group):
        """(device, publisher) for each last PEP item that is due if the account joins the group."""
        return [(device, b) for other in self.groups.get(group, ()) for a, b in ((name, other), (other, name))
                if self.accounts[b].pep and not self.sees(a, b) and not self.either_blocks(a, b)
                for device in self.available(a)]

    def add_to_group(self, name, group):
        account = self.accounts[name]
        need(account.exists and ACCOUNTS[name] == DOMAIN and self.database_up)
        need(name not in self.groups.get(group, ()))
        for device, publisher in self.items_for_new_contacts(name, group):
            self.sessions[device].pep[publisher] = self.accounts[publisher].pep
        is_new = self._create_group(group)
        self.groups[group].add(name)
        if group == GROUPS[0] and not account.is_member:
            account.is_member = True
            self.members_by_group.add(name)
        return is_new

    def remove_from_group(self, name, group):
        need(name in self.groups.get(group, ()) and self.database_up)
        self.groups[group].remove(name)
        if group == GROUPS[0] and name in self.members_by_group:
            self.members_by_group.remove(name)
            self.accounts[name].is_member = False
        self._update_pep()

    def delete_group(self, group):
        need(group in self.groups and self.database_up)
        for name in sorted(self.groups[group]):
            self.remove_from_group(name, group)
        del self.groups[group]


class GroupSteps(BaseStory):
    def _group(self, verb, group, **args):
        return ctl(self.deployment.server_for(DOMAIN), "group " + verb, domain=DOMAIN, group=group, **args)

    def _wrong_members(self):
        lists = [(group, self._group("show", group), wanted) for group, wanted in self.model.groups.items()]
        lists.append((PERSISTENT, self.deployment.ctl("muc affiliation", room=ADDRESS[PERSISTENT]),
                      {name for name, account in self.model.accounts.items() if account.is_member}))
        for name, rows, wanted in lists:
            got = {name_of(row["jid"]) for row in rows} & set(ACCOUNTS)
            if got != wanted:
                yield Failure("members", "%s has %s, not %s" % (name, sorted(got), sorted(wanted)))

    def _check_groups(self):
        self.wait_for(self._wrong_members)
        self.verify([checks.rosters, checks.presence])

    def _last_checks(self):
        super()._last_checks()
        self.wait_for(self._wrong_members)

    @settling
    def add_to_group(self, account, group):
        """Creates the group if necessary."""
        if self.expected:
            self._group("create", group)
            if group == GROUPS[0]:
                self._group("add", group, jid=ADDRESS[PERSISTENT])
        self._group("add", group, jid=ADDRESS[account])
        self._check_groups()

    @settling
    def change_in_group(self, name, other, how):
        """how: the type of a presence, or "remove" for the roster item."""
        if how == "remove":
            item = element("item", jid=ADDRESS[other], subscription="remove")
            answer = self.devices[name].iq("set", element("query", NS.ROSTER, item))
            if answer.get("type") != "error" or condition(answer) != "not-allowed":
                raise Failure("roster", "%s may remove %s, who is in the same group" % (name, other))
        else:
            self._subscription(name, other, how)
        self._check_groups()

    @settling
    def remove_from_group(self, account, group):
        self._group("remove", group, jid=ADDRESS[account])
        self._check_groups()

    @settling
    def delete_group(self, group):
        self._group("delete", group)
        self._check_groups()

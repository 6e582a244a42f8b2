"""Steps with invitations, by which a removed name gets its next owner. An invitation is a credential."""

import collections

from mk.server import DOMAIN

from .cast import ACCOUNTS, ADDRESS, HOMES
from .credentials import ENDED, UNKNOWN, CredentialModel, CredentialSteps
from .deployment import ctl
from .groups import GroupModel, GroupSteps
from .model import Contact, need
from .story import overlapping, settling

Terms = collections.namedtuple("Terms", "inviter group")


class InvitationModel(CredentialModel, GroupModel):
    def __init__(self, *args):
        super().__init__(*args)
        self.invitations = {}    # Credential -> Terms

    def invitations_with(self, inviter_or_group):
        return [c for c, terms in self.invitations.items()
                if inviter_or_group in terms and self.credentials[c] != ENDED]

    def _data_erased(self, name):
        super()._data_erased(name)
        self.credentials.update(dict.fromkeys(self.invitations_with(name), ENDED))

    def must_work(self, c):
        inviter = c in self.invitations and self.invitations[c].inviter
        return False if inviter and self.accounts[inviter].suspended else super().must_work(c)

    def delete_group(self, group):
        super().delete_group(group)
        self.credentials.update(dict.fromkeys(self.invitations_with(group), UNKNOWN))

    def _invitation_for(self, guest):
        self._need_plugin("invite")
        usable = [c for c in self.held(guest, ["invitation"]) if self.must_work(c)]
        need(usable)
        return usable[0]

    def invite(self, guest, inviter=None, group=None):
        """Returns the invitation, and whether the group is new."""
        self._need_plugin("invite")
        need(not group or ACCOUNTS[guest] == DOMAIN)
        if inviter:
            need(inviter != guest and self.accounts[inviter].exists and not self.accounts[inviter].suspended)
            need(ACCOUNTS[inviter] == ACCOUNTS[guest])
            need(not self.regions or HOMES[inviter] == HOMES[guest])
        c = self._add_credential("invitation", guest)
        self.invitations[c] = Terms(inviter, group)
        return c, group and self._create_group(group)

    def accept_invitation(self, guest):
        c = self._invitation_for(guest)
        inviter, group = self.invitations[c]
        need(not inviter or self.contact(inviter, guest) == Contact() and not self.blocks(inviter, guest))
        self.register(guest)
        self.credentials[c] = ENDED
        if inviter:
            mine, theirs = self.accounts[guest].roster[inviter], self.accounts[inviter].roster[guest]
            self._grant(mine, theirs)
            self._grant(theirs, mine)
        if group:
            self.add_to_group(guest, group)
        return c

    def revoke_invitation(self, guest):
        c = self._invitation_for(guest)
        self.credentials[c] = ENDED
        return c


class InvitationSteps(CredentialSteps, GroupSteps):
    @overlapping
    def invite(self, guest, inviter=None, group=None):
        """guest: the name that will be chosen with it, once that is free."""
        c, is_new_group = self.expected
        if is_new_group:
            self._group("create", group)
        self._issue_new_credentials()
        link = self.issued[c]
        terms = {key: value for key, value in Terms(ADDRESS.get(inviter), group)._asdict().items() if value}
        link.token = ctl(link.server, "invite create", domain=link.domain, **terms)[0]["token"]

    @settling
    def accept_invitation(self, guest):
        """With regions, the name is free only when all have erased it."""
        self.wait_for(self.issued[self.expected].submit)
        self._check_groups()

    @overlapping
    def revoke_invitation(self, guest):
        self.issued[self.expected].revoke(None)

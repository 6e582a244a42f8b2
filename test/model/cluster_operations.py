"""A cluster that also takes the steps of credentials, erasure, groups and plugins. It needs the simulation,
whose machines share their loopback addresses."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from mk import sim

from .cast import ACCOUNTS, NODES, devices_of, owner
from .cluster_model import ClusterModel
from .cluster_story import ClusterStory, if_possible
from .full_story import PLUGINS, FullModel
from .history import HistorySteps
from .invitations import InvitationSteps
from .model import Message, need
from .plugins import PluginSteps
from .profiles import ProfileSteps
from .story import overlapping

DURING_FAULTS = "reload_plugin issue revoke reset_password change_password correct set_profile invite " \
                "revoke_invitation set_clock".split()
# The model can't tell on which side of these a message or presence is that a fault has delayed.
BETWEEN_FAULTS = "restart_plugin stop_plugin start_plugin retract moderate purge purge_offline erase " \
                 "delete_history delete_room_history add_to_group change_in_group remove_from_group " \
                 "delete_group accept_invitation".split()
OPERATION_NAMES = DURING_FAULTS + BETWEEN_FAULTS


class FullClusterModel(ClusterModel, FullModel):
    def _need_whole_site(self) -> None:
        need(False)

    def _edit(self, device: str, peer: str) -> Any:
        m, versions = super()._edit(device, peer)
        return self._meets_faults(m), versions

    def _weaken(self, m: Message) -> None:
        """It may never arrive, and then there is nothing to correct or to retract."""
        super()._weaken(m)
        self._stop_editing(m)

    def change_password(self, device: str) -> Any:
        """The model can't tell which input of an ended session a fault has held back."""
        need(not self.faults or self.sessions.keys() & devices_of(owner(device)) <= {device})
        return super().change_password(device)

    def stop_plugin(self, name: str, how: str = "command") -> None:
        need(how != "restart")
        super().stop_plugin(name, how)

    def purge_offline(self, name: str) -> None:
        super().purge_offline(name)
        for m in self.messages if name in self.never_page else ():
            if m.to == name:
                m.excuse(name)


class FullClusterStory(ClusterStory, InvitationSteps, ProfileSteps, HistorySteps, PluginSteps):
    MODEL, PLUGINS = FullClusterModel, PLUGINS

    def _use_credentials_at(self, index: int) -> None:
        for credential in self.issued.values():
            credential.server = self.deployment.nodes()[index]

    def _try_credentials(self) -> None:
        """Commands go to the first node that serves, so the last one has to have learned of them."""
        if self.is_noticed and self.model.database_up:
            self._use_credentials_at(-1)
            super()._try_credentials()
            self._use_credentials_at(0)

    def notice_faults(self, waits_for_relay: bool = False) -> None:
        super().notice_faults(waits_for_relay)
        if self.deployment.nodes():
            self._use_credentials_at(0)

    def close(self) -> None:
        try:
            super().close()
        finally:
            for server in self.deployment.members.values():
                sim.set_clock(self.deployment.machine_of(server), 0)

    @overlapping
    def set_clock(self, account: str, seconds: int) -> None:
        """The account only chooses one of the nodes."""
        node = NODES[list(ACCOUNTS).index(account) % len(self.nodes)]
        sim.set_clock(self.deployment.machine_of(self.deployment.members[node]), seconds)


def between_faults(step: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(step)
    def wrapper(self: FullClusterModel, *args: Any) -> Any:
        self._need_calm()
        return step(self, *args)
    return wrapper


for _name in BETWEEN_FAULTS:
    setattr(FullClusterModel, _name, between_faults(getattr(FullClusterModel, _name)))
for _name in OPERATION_NAMES:
    setattr(FullClusterStory, _name, if_possible(getattr(FullClusterStory, _name)))

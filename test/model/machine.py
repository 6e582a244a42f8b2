"""Faults of the servers' machines: disks, clocks and network delay. They need the simulation."""

import time

from mk import sim

from .cast import ADDRESS
from .deployment import request
from .failure import Failure
from .model import Model, need
from .story import BaseStory, overlapping, settling

MESSAGES_ON_A_BROKEN_DISK = 3
# Seconds: after each of them, so that queued rows meet the fault; the longest pause between two retries.
WRITE_BEHIND, BACKOFF = 0.7, 11
S2S_RESUMPTION = 2


class MachineModel(Model):
    def chat_on_broken_disk(self, device, to, fault, one_in=1, then="repair"):
        need(self._need_storage(device)[0] != to)
        self._storage_fails()
        messages = [self.chat(device, to) for _ in range(MESSAGES_ON_A_BROKEN_DISK)]
        if then == "kill":
            self.kill()
            # For a region, lost writes and a crash are a loss of power (plugins/region/README.md).
            for m in messages if self.regions else ():
                self._allow_second_id(m)
        else:
            self.database_back()
        return messages

    def set_clock(self, name, seconds):
        need(seconds >= 0)       # the certificates were made just now


class MachineSteps(BaseStory):
    short_writes = False         # every second write to the data folder takes only a part
    delay = 0                    # seconds at most, on the connections of clients and to the database

    def __init__(self, *args):
        super().__init__(*args)
        for server in self.deployment.nodes():
            server.write_config()        # makes the data folder
        self._repair_disks()
        if self.delay:
            self._set_delay(self.delay)

    def close(self):
        try:
            super().close()
        finally:
            self.short_writes = False
            self._repair_disks()
            if self.delay:
                self._set_delay(0)

    def _simulated_servers(self):
        return self.deployment.nodes() if sim.is_active() else []

    def _set_delay(self, seconds):
        for server in self._simulated_servers():
            sim.set_delay(server.port_tls, seconds)
            sim.set_delay(server.port_plain, seconds)
            if self.deployment.proxy:
                self.deployment.proxy.delay = seconds / 10

    def _repair_disks(self):
        for server in self._simulated_servers():
            sim.repair_disk(server.path("data"))
            if self.short_writes:
                sim.break_disk(server.path("data"), sim.Disk.SHORT_WRITES, 2)

    def _storage_failures(self):
        for server in self.deployment.nodes():
            if not request(server, "account count")["ok"]:
                yield Failure("database", "the server does not use its repaired disk")

    @settling
    def chat_on_broken_disk(self, name, to, fault, one_in=1, then="repair"):
        """fault: a member of mk.sim.Disk, for all servers. then: "kill" kills them before the repair."""
        device, pause = self.devices[name], time.sleep if sim.is_active() else lambda seconds: None
        if self.model.federated:
            # After an upgrade, a stream that cannot resume in time is sent again (plugins/s2s/README.md).
            pause(S2S_RESUMPTION)
        for server in self._simulated_servers():
            sim.break_disk(server.path("data"), sim.Disk[fault], one_in)
        for m in self.expected:
            device.message(ADDRESS[to], "chat", m.text)
            pause(WRITE_BEHIND)
        if then == "kill":
            self.deployment.kill()
            self._repair_disks()
            self.deployment.start_after_kill()
            self._started_again(None)
        else:
            self._repair_disks()
            pause(BACKOFF)
            self.wait_for(self._storage_failures)
            device.wait_for_acks()

    @overlapping
    def set_clock(self, account, seconds):
        """The clock of the account's server is that far ahead from now on, so it may jump back."""
        if sim.is_active():
            sim.set_clock(self.deployment.machine_of(self.deployment.home_server(account)), seconds)

"""Steps that back up one server and restore it. It then has all that it had, and nothing newer."""

import copy

from .aging import EXPIRING
from .cast import ACCOUNTS, ADDRESS, DEVICES
from .credentials import ENDED, UNKNOWN
from .device import Device
from .erasure import OF_A_ROOM, OF_AN_ACCOUNT, ErasureSteps
from .files import FileModel
from .model import need
from .story import settling


class BackupModel(FileModel):
    saved = None                 # the model's attributes at the last backup

    def backup(self, device=None, to=None):
        """Another server or region would keep its newer half of each relation."""
        self._need_whole_site()
        m = device and self.chat(device, to)
        self.saved = copy.deepcopy({key: value for key, value in vars(self).items()
                                    if key not in ("saved", "epoch", "counter", "protocol", "has_aged",
                                                   "was_ahead")})
        return m

    def restore(self):
        need(self.saved and self.database_up and not self.stopped)
        newer, credentials = self.messages[len(self.saved["messages"]):], self.credentials
        files, day = self.files, self.day
        vars(self).update(self.saved)
        self._credentials_age(EXPIRING if day != self.saved.get("day", 0) else ["oauth"] * self.has_aged)
        for m in self.messages if self.was_ahead else ():
            m.uncertain_days += day - m.day
        # A backup has the rows of files, but not their contents.
        for content, file in files.items():
            if file != self.files.get(content):
                file.exists = None
        self.files, self.day = files, day
        self.saved = None
        self.kill()              # the backup has the journal, which is replayed
        for m in newer:
            for account in ACCOUNTS:
                self._erase(m.text, account, OF_AN_ACCOUNT, "restore")
            if m.to not in ACCOUNTS:
                self._erase(m.text, m.to, OF_A_ROOM, "restore")
        for c in credentials:
            if c.label != self.accounts[c.account].password:
                # OAuth tokens are signed, and not stored.
                self.credentials.setdefault(c, UNKNOWN if c.kind == "oauth" else ENDED)


class BackupSteps(ErasureSteps):
    @settling
    def backup(self, name=None, to=None):
        """name, to: of a chat message whose rows are still queued when the backup begins."""
        server, = self.deployment.nodes()
        if name:
            self._send(name, ADDRESS[to], "chat", "settle")
        server.ctl("backup", server.path("backup"))

    @settling
    def restore(self):
        """The devices start afresh, so they must find every message in the archives again."""
        server, = self.deployment.nodes()
        server.ctl("restore", "--force", server.path("backup"))
        self._started_again(None)
        for account in ACCOUNTS:
            self.seen.forget(account)
        self.devices = {name: Device(name, self.seen) for name in DEVICES}

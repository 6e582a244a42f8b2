"""Steps in which users delete their history or files, or set a shorter retention. Others keep theirs."""

from mk import child, element
from support.admin import COMMANDS, form
from support.history import DELETE, DELETE_FILE, RETENTION, until_deleted

from . import kept
from .backup import BackupModel
from .cast import ACCOUNTS, ADDRESS, PERSISTENT, owner
from .deployment import ctl
from .files import FileSteps
from .model import need
from .story import settling


class HistoryModel(BackupModel):
    is_behind = False            # a restore has set the retention clock back

    def __init__(self, *args):
        super().__init__(*args)
        self.retentions = {}     # (holder, peer or None) -> days

    def _data_erased(self, name):
        super()._data_erased(name)
        self.retentions = {key: days for key, days in self.retentions.items() if key[0] != name}

    def delete_history(self, device, peer=None):
        self.purge(self._need_storage(device)[0], peer)

    def delete_room_history(self, room, restarts=False):
        if restarts:
            self._need_whole_site()
        self.purge(room)
        if restarts:
            self.restart()

    def delete_file(self, device):
        """Returns the content of the account's oldest file."""
        self._need_whole_site()
        me, _ = self._need_storage(device)
        own = [content for content, file in self.files.items() if file.account == me and file.exists]
        need(own)
        self.files[own[0]].exists = False
        return own[0]

    def _outlived(self, m, holder, days):
        self._stop_editing(m)
        m.has_event = False
        for name in [holder] if holder in ACCOUNTS else ACCOUNTS:
            m.excuse(name)
            for history in self.accounts[name].inbox.values():
                history[:] = [("maybe " + what.removeprefix("maybe "), None, epoch) if message is m
                              else (what, message, epoch) for what, message, epoch in history]
        if self.is_behind or self.day - m.day - m.uncertain_days <= days:
            m.may_have_expired = True
        else:
            self._erase_from_archive(m, holder, "retention")

    def _apply_retentions(self):
        for (holder, peer), days in self.retentions.items():
            for m in self.messages:
                is_covered = (m.to == holder if holder not in ACCOUNTS
                              else not peer or m.kind == "chat" and {holder, peer} == {m.to, owner(m.sender)})
                if is_covered and self.day - m.day > days:
                    self._outlived(m, holder, days)

    def _set_retention(self, holder, peer, days):
        self._need_whole_site()
        need(holder != peer and days != self.retentions.get((holder, peer), 0))
        self.retentions = {key: n for key, n in {**self.retentions, (holder, peer): days}.items() if n}
        self._apply_retentions()

    def set_retention(self, device, days, peer=None):
        self._set_retention(self._need_storage(device)[0], peer, days)

    def set_room_retention(self, days):
        self._set_retention(PERSISTENT, None, days)

    def pass_weeks(self, *args):
        super().pass_weeks(*args)
        self.is_behind = False
        self._apply_retentions()

    def restore(self):
        super().restore()
        self.is_behind = True
        self._apply_retentions()


class HistorySteps(FileSteps):
    def _run_in_menu(self, name, node, *forms):
        session = {}
        for x in "", *forms:
            answer = self.devices[name].result(
                "set", element("command", COMMANDS, x, node=node, **session), ACCOUNTS[owner(name)])
            session = {"sessionid": child(answer, "command").get("sessionid")}

    def _manage(self, name, node, peer, last_form):
        scope = form(scope="conversation", address=ADDRESS[peer]) if peer else form(scope="all")
        self._run_in_menu(name, node, scope, last_form)
        self._until_deleted(owner(name))

    def _until_deleted(self, holder):
        until_deleted(self.deployment.home_server(holder), ADDRESS[holder])
        self.wait_for(lambda: kept.missing_messages(self))

    @settling
    def delete_history(self, name, peer=None):
        self._manage(name, DELETE, peer, form(confirm="1"))

    @settling
    def delete_room_history(self, room, restarts=False):
        """restarts: the server stops as soon as it has stored the request."""
        ctl(self.deployment.home_server(room), "mam delete", address=ADDRESS[room])
        if restarts:
            self._while_stopped(lambda: None)
        self._until_deleted(room)

    @settling
    def set_retention(self, name, days, peer=None):
        self._manage(name, RETENTION, peer, form(days=str(days)))

    @settling
    def set_room_retention(self, days):
        server = self.deployment.home_server(PERSISTENT)
        ctl(server, "mam retention-set", address=ADDRESS[PERSISTENT], days=days)
        self._until_deleted(PERSISTENT)

    @settling
    def delete_file(self, name):
        """A quota may have refused the file."""
        for file in ctl(self.deployment.nodes()[0], "upload files", user=ADDRESS[owner(name)]):
            if file["url"].partition(":5281")[2] == self.links.get(self.expected):
                self._run_in_menu(name, DELETE_FILE, form(file=file["id"]))
        self.wait_for(self._wrong_files)

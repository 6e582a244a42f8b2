"""A step that uploads a file to one server. It opens until it expires or is erased, and is then deleted."""

import pathlib
import types
from dataclasses import dataclass

from mk import child
from support import upload

from .aging import AgingModel, AgingSteps
from .cast import ACCOUNTS
from .failure import Failure
from .story import overlapping
from .tight import FILES, TightModel

KEEP_DAYS = 30


@dataclass
class File:
    account: str
    day: int
    exists: bool = True          # None: either is right


class FileModel(AgingModel, TightModel):
    def __init__(self, *args):
        super().__init__(*args)
        self.files = {}          # content -> File

    def _data_erased(self, name):
        super()._data_erased(name)
        for file in self.files.values():
            if file.account == name and file.exists:
                file.exists = False

    def pass_weeks(self, *args):
        super().pass_weeks(*args)
        for file in self.files.values():
            if self.day - file.day > KEEP_DAYS and file.exists:
                file.exists = False

    def share(self, device):
        """Returns the content, and whether the quota may refuse it."""
        self._need_whole_site()
        me, _ = self._need_storage(device)
        content = self._new_text("file").encode()
        self.files[content] = File(me, self.day)
        owned = sum(file.account == me and file.exists is not False for file in self.files.values())
        return content, self.tight and owned > FILES


class FileSteps(AgingSteps):
    bucket = None

    def __init__(self, *args):
        super().__init__(*args)
        self.links = {}          # content -> path

    def close(self):
        try:
            super().close()
        finally:
            if self.bucket:
                self.bucket.__exit__()

    def _web(self):
        return types.SimpleNamespace(http=self.deployment.nodes()[0].http_port)

    def _wrong_files(self):
        folder = pathlib.Path(self.deployment.nodes()[0].path("data", "upload"))
        stored = self.bucket.contents() if self.bucket else {
            path.read_bytes() for path in folder.rglob("*") if path.is_file()}
        for content, path in self.links.items():
            exists, opens = self.model.files[content].exists, upload.get(self._web(), path).body == content
            if exists and not opens:
                yield Failure("deleted", "%s does not open" % content.decode())
            if exists is False and (opens or content in stored):
                yield Failure("not erased", "%s is still stored" % content.decode())

    def _has_aged(self):
        self.wait_for(self._wrong_files)

    def _last_checks(self):
        super()._last_checks()
        self.wait_for(self._wrong_files)

    @overlapping
    def share(self, name):
        (content, may_be_refused), device = self.expected, self.devices[name]
        answer = upload.ask(device, size=len(content), to="upload." + ACCOUNTS[device.account])
        if answer.get("type") == "error" and may_be_refused:
            return
        put, get = (child(child(answer, "slot"), n).get("url").partition(":5281")[2] for n in ("put", "get"))
        if upload.put(self._web(), put, content).status != 201:
            raise Failure("request refused", "%s can't upload" % name)
        self.links[content] = get

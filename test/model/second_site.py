"""Steps that bring one server's data to a second one. That has all of it, and never harms the first."""

import contextlib
import copy
import shutil

import mk
from mk import sim

from . import kept, stored
from .cast import ACCOUNTS, ADDRESS
from .deployment import ctl, plugins_of, request
from .failure import Failure
from .files import FileSteps
from .model import Model, need
from .story import settling


class SecondSiteModel(Model):
    def export_and_import(self):
        self._need_whole_site()

    def start_copy(self, how="backup", removes=False):
        self._need_whole_site()
        if how == "folder":
            need(self.database == "sqlite")
            self.restart()


def contents(server, name):
    """What an export must carry."""
    archive = ctl(server, "mam messages", address=ADDRESS[name], limit=250)
    others = [row for row in ctl(server, "storage export", jid=ADDRESS[name])
              if row["table"].startswith(("pubsub", "private", "vcard"))]
    return (sorted(t for row in archive for t in stored.texts_in(row)),
            sorted({t for row in others for t in stored.texts_in(row)}))


class SecondSiteSteps(FileSteps):
    site_copy = None

    def close(self):
        try:
            self._close_copy()
        finally:
            super().close()

    def _close_copy(self):
        server, self.site_copy = self.site_copy, None
        if server:
            server.close()

    def _second_server(self):
        """With the same plugins and bucket, but with a database and ports of its own."""
        first, second = self.deployment.nodes()[0], mk.Server()
        second.config.update(copy.deepcopy({key: first.config[key] for key in ("host_types", "domains")}),
                             storage={"default": "sqlite", "journal": {"segment": "1MB"}})
        del plugins_of(second)["events"], plugins_of(second)["component"]
        second.add_http()
        return first, second

    @settling
    def export_and_import(self):
        """The second import must add nothing."""
        first, second = self._second_server()
        plugins_of(second).pop("s3", None)     # its copies of the files are not the first one's to erase
        with contextlib.closing(second), kept.watching(self):
            first.ctl("account", "export", second.path("all.xml"))
            second.start()
            for again in [], ["--update"]:
                second.ctl("account", "import", second.path("all.xml"), *again, check=not self.model.tight)
            for name in (name for name in ACCOUNTS if self.model.accounts[name].exists):
                wanted, got = contents(first, name), contents(second, name)
                if wanted[self.model.tight:] != got[self.model.tight:]:    # a quota may trim either archive
                    raise Failure("import", "%s has %s, not %s" % (name, got, wanted))

    @settling
    def start_copy(self, how="backup", removes=False):
        """The copy runs until the story ends. removes: its operator removes all accounts there."""
        self._close_copy()
        first, second = self._second_server()
        self.site_copy = second
        if how == "folder":
            self._while_stopped(lambda: shutil.copytree(first.path("data"), second.path("data")))
        with sim.machine(2):
            second.start()
        if how == "backup":
            first.ctl("backup", second.path("backup"))
            second.ctl("restore", "--force", second.path("backup"))
        for name in ACCOUNTS if removes else ():
            request(second, "account unregister", jid=ADDRESS[name])
        request(second, "upload clean")
        self.wait_for(self._wrong_files)

"""A backup of version 2, which contains files, can still be restored."""

import os

from mk import Account

BACKUP = os.path.join(os.path.dirname(__file__), "backup-2")


def test_rows_and_files_come_back(make_server, connect):
    server = make_server()
    server.ctl("restore", BACKUP)
    with open(server.path("data", "notes", "today")) as f:
        assert f.read() == "of a plugin\n"
    anna = Account("anna", server.domain, "secret-anna")
    assert connect(anna, server=server).bare == anna.jid

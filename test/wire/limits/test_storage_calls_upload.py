"""A slot does not read all files of its owner, and is still refused exactly at the quota."""

import contextlib

from mk.backends import metric
from support.upload import ask, condition, slot, upload, with_upload


def test_a_slot_after_many_files(connect):
    with contextlib.closing(with_upload(quota=1000).start()) as s:
        c = connect(s.account(), server=s)
        for _ in range(110):
            upload(s, c, b"12345")
        before = metric(s, "storage_operations_total")
        for _ in range(10):
            slot(c, size=450)
        assert metric(s, "storage_operations_total") - before <= 6
        assert condition(ask(c, size=451)) == "resource-constraint"
        upload(s, c, bytes(400))
        assert condition(ask(c, size=51)) == "resource-constraint"
        slot(c, size=50)


def test_a_slot_after_an_import(connect):
    with contextlib.closing(with_upload(quota=1000).start()) as s, \
            contextlib.closing(with_upload().start()) as source:
        c = connect(s.account("anna"), server=s)
        anna = source.account("anna")
        upload(source, connect(anna, server=source), bytes(400))
        source.ctl("account", "export", s.path("anna.xml"))
        for _ in range(110):
            upload(s, c, b"12345")
        slot(c, size=450)
        s.ctl("account", "import", s.path("anna.xml"), "--update")
        c = connect(anna, server=s)
        assert condition(ask(c, size=51)) == "resource-constraint"

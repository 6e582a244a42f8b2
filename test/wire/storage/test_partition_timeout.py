"""PostgreSQL has a partition for each month. The first rows that a process appends in a month make it look
for missing ones, which must not hold up write-behind for long if the network stalls."""

import contextlib
import time

import pytest

from mk import database, without
from mk.backends import until


@without("events", why="the rows of logins would start the search")
@pytest.mark.simulated(only=True)
def test_the_search_for_partitions_times_out_like_other_statements(make_server, connect):
    db, schema, stalled = database.shared("pgsql"), "partition_timeout", []

    def stall_once(data):
        if b"BEGIN\0" in data and not stalled:
            stalled.append(data)
            time.sleep(600)

    with contextlib.closing(database.Proxy(db)) as proxy:
        server = make_server({
            "storage": {"default": "pgsql", "backends": {"pgsql": db.settings_for(schema, host=proxy.host)}},
            "host_types": {"people": {"plugins": {"mam": {}}}}})
        alice, bob = (connect(server.account(), server=server, presence="") for _ in range(2))
        proxy.when_sent = stall_once
        alice.message(bob.jid, "hello")
        until(lambda: int(db.sql("SELECT count(*) FROM archive_box", schema=schema)) > 0, 30)
        assert stalled
        server.stop()

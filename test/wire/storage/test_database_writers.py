"""Write-behind on a slow PostgreSQL, and threads that follow the workers (docs/operate/storage.md)."""

import itertools
import time

import pytest

from mk import database, name
from mk.backends import metric
from support.mam import all_bodies

_schemas = itertools.count()


def on_postgres(make_server, server=None, **backend):
    db, schema = database.shared("pgsql"), "writers%d" % next(_schemas)
    s = make_server({"server": server or {}, "storage": {
        "default": "pgsql", "backends": {"pgsql": db.settings_for(schema, **backend)}}})
    s.sql = lambda statement: db.psql(statement, schema=schema)
    s.schema = schema
    return s


def slow_down(s, seconds):
    """Each archive row takes so long. The table `calls` records the statements that have succeeded."""
    s.sql("""CREATE TABLE calls (during tstzrange, pid int);
        CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$
        DECLARE began timestamptz = clock_timestamp();
        BEGIN
            PERFORM pg_sleep(%f * (SELECT count(*) FROM added));
            INSERT INTO %s.calls VALUES (tstzrange(began, clock_timestamp()), pg_backend_pid());
            RETURN NULL;
        END $$;
        CREATE TRIGGER slow AFTER INSERT ON archive_box REFERENCING NEW TABLE AS added
            FOR EACH STATEMENT EXECUTE FUNCTION slow()""" % (seconds, s.schema))


def send(sender, recipients, count):
    for n in range(count):
        for to in recipients:
            sender.message(to.bare, str(n))
    for to in recipients:
        sender.settle(to.bare)


def await_rows(s):
    deadline = time.monotonic() + 90
    while s.request("stats")["rows"][0]["rows_to_be_written"]:
        assert time.monotonic() < deadline
        time.sleep(0.1)


def limits(s):
    return [row for row in s.request("check", local=True)["rows"]
            if row["check"] == "storage" and row["advice"]]


def test_several_connections_write_and_each_archive_is_whole_and_in_order(make_server, connect):
    s = on_postgres(make_server)
    sender, *others = (connect(s.account(), server=s, presence="") for _ in range(13))
    slow_down(s, 0.002)
    for count in 5, 45:         # from the first round, the server learns how slow the database is
        send(sender, others, count)
        await_rows(s)
    assert int(s.sql("SELECT count(*) FROM calls a, calls b WHERE a.pid < b.pid AND a.during && b.during"))
    for other in others:
        assert all_bodies(other) == [str(n) for n in (*range(5), *range(45))]


def test_a_crash_between_the_commits_of_a_batch_loses_nothing(make_server, connect):
    s = on_postgres(make_server)
    accounts = [s.account() for _ in range(13)]
    sender, *others = (connect(a, server=s, presence="") for a in accounts)
    slow_down(s, 0.004)
    send(sender, others, 5)
    await_rows(s)
    sender.send("<enable xmlns='urn:xmpp:sm:3'/>")
    send(sender, others, 45)
    sender.send("<r xmlns='urn:xmpp:sm:3'/>")
    sender.until(lambda e: name(e) == "a")
    # The sender's own part is the largest, so the others have rows that it lacks.
    ahead = ("SELECT count(*) FROM archive_box WHERE id NOT IN "
             "(SELECT id FROM archive_box WHERE \"user\" = '%s')" % accounts[0].user)
    while s.sql(ahead) == "0":
        assert s.request("stats")["rows"][0]["rows_to_be_written"]
        time.sleep(0.05)
    s.kill()
    s.sql("DROP TRIGGER slow ON archive_box")
    s.start()
    texts = [str(n) for n in (*range(5), *range(45))]
    assert all_bodies(connect(accounts[0], server=s)) == [text for text in texts for _ in others]
    for account in accounts[1:]:
        assert all_bodies(connect(account, server=s)) == texts


def test_a_batch_that_outlasts_the_time_limit_is_written_in_parts(make_server, connect):
    s = on_postgres(make_server, connections=2, statement_timeout="1s")
    sender, *others = (connect(s.account(), server=s, presence="") for _ in range(5))
    slow_down(s, 0.005)
    send(sender, others, 50)
    await_rows(s)
    assert all_bodies(others[0]) == [str(n) for n in range(50)]


def test_check_does_not_wait_for_the_end_of_a_very_slow_batch(make_server, connect):
    s = on_postgres(make_server, statement_timeout="1m")
    sender, other = (connect(s.account(), server=s, presence="") for _ in range(2))
    send(sender, [other], 1)
    await_rows(s)
    slow_down(s, 1)
    send(sender, [other], 10)
    time.sleep(12)
    assert ["messages wait" in row["finding"] for row in limits(s)] == [True]
    await_rows(s)


def test_check_the_log_and_a_metric_say_when_storage_is_the_limit(make_server, connect):
    s = on_postgres(make_server, connections=2)
    sender, other = (connect(s.account(), server=s, presence="") for _ in range(2))
    assert limits(s) == []
    slow_down(s, 0.003)
    send(sender, [other], 2500)
    s.wait_log("writes more slowly than messages arrive", timeout=60)
    finding, = limits(s)
    assert finding["status"] == "warning" and "storage.backends.pgsql.connections" in finding["advice"]
    assert metric(s, "storage_append_lag_seconds") >= 5
    s.sql("DROP TRIGGER slow ON archive_box")
    s.wait_log("has caught up", timeout=60)
    assert limits(s) == []


@pytest.mark.parametrize("server, backend, threads, is_advised", [
    ({"workers": 7, "jobs": None}, {}, 7, False),
    ({"workers": 7, "jobs": 4}, {}, 4, True),
    ({"workers": 7, "jobs": 16}, {}, 16, False),
    ({"workers": 7}, {"threads": 0}, 7, False),
    ({"workers": 7, "jobs": 0}, {}, 7, False),
    ({"workers": 7, "jobs": 0}, {"threads": 9}, 9, False),
    ({"workers": 1}, {"threads": 0}, 4, False),
    ({"workers": 40}, {"threads": 0}, 32, False),
])
def test_threads_follow_the_workers_by_default(make_server, server, backend, threads, is_advised):
    s = on_postgres(make_server, server, **backend)
    assert [row["threads"] for row in s.ctl_json("storage", "status")] == [threads]
    assert ["threads to 0" in row["advice"] for row in limits(s)] == [True] * is_advised

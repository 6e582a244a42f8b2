"""What the last `import --sync` and `import verify --quick` cost, if few of many accounts have changed.

    MEERKAT_BUILD=build python3 test/bench/unchanged_accounts.py [--accounts 10000] [--before BUILD]

One PostgreSQL server has MongooseIM's tables and Meerkat's. Each account has 10 contacts, 10 messages, 3
conversations in its inbox, a vCard and its last activity, and there is a MUC Light room for every 20. After
the import, 100 accounts get a new message. The CPU time is that of the server, meerkatctl, the programs that
it starts, and PostgreSQL. With --before, the exit status is 1 unless that build takes 20 times as much.
"""

import argparse
import os
import pathlib
import re
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import mk  # noqa: E402
from mk.backends import metric  # noqa: E402
from mk.server import BUILD, DOMAIN  # noqa: E402
from support.convert import MONGOOSEIM, PgSql, keys  # noqa: E402

from last_sync import NEW, SITE, add_messages, timed  # noqa: E402

LEVEL = 20
PLUGINS = ("blocking", "inbox", "last", "mam", "markers", "muc", "muc-light", "offline", "private", "pubsub",
           "push", "roster", "vcard")
MORE = """
CREATE TABLE last (server text, username text, seconds int, state text, PRIMARY KEY (server, username));
CREATE TABLE inbox (luser text, lserver text, remote_bare_jid text, content bytea, unread_count int,
  timestamp bigint, box text, muted_until bigint, PRIMARY KEY (lserver, luser, remote_bare_jid));
ALTER TABLE rosterusers ADD PRIMARY KEY (server, username, jid);
ALTER TABLE rostergroups ADD PRIMARY KEY (server, username, jid, grp);
INSERT INTO rosterusers SELECT server, username, 'friend' || k || '@{domain}', 'Friend', 'B', 'N', ''
  FROM users, generate_series(1, 10) k;
INSERT INTO vcard SELECT server, username, '<vCard xmlns="vcard-temp"><FN>' || username || '</FN></vCard>'
  FROM users;
INSERT INTO last SELECT server, username, {then}, '' FROM users;
INSERT INTO inbox SELECT username, server, 'user' || k || '@{domain}', ('<message from="user' || k ||
  '@{domain}/r" type="chat" id="m"><body>Good night, good night!</body></message>')::bytea, 1,
  ({then}::bigint + k) * 1000000, 'inbox', 0 FROM users, generate_series(1, 3) k;
INSERT INTO muc_light_rooms SELECT n, 'room' || n, 'muclight.{domain}', '1'
  FROM generate_series(1, {accounts} / 20) n;
INSERT INTO muc_light_occupants SELECT id, 'user' || id * 20 - k, '{domain}', least(k, 2)
  FROM muc_light_rooms, generate_series(1, 5) k;
"""


def peak_kib(pid: int | str) -> int:
    return int(re.findall(r"VmHWM:\s*(\d+)", pathlib.Path("/proc/%s/status" % pid).read_text())[0])


def converter_peaks(pid: int | str) -> Iterator[int]:
    with suppress(OSError, IndexError):
        if pathlib.Path("/proc/%s/comm" % pid).read_text() == "meerkat-convert\n":
            yield peak_kib(pid)
        for child in pathlib.Path("/proc/%s/task/%s/children" % (pid, pid)).read_text().split():
            yield from converter_peaks(child)


@contextmanager
def watched(s: mk.Server) -> Iterator[None]:
    """Prints the storage calls and the memory of the block."""
    def watch() -> None:
        while not is_over.wait(0.05):
            peaks.extend(converter_peaks(os.getpid()))

    is_over, peaks, thread = threading.Event(), [0], threading.Thread(target=watch)
    calls = metric(s, "storage_operations_total")
    pathlib.Path("/proc/%d/clear_refs" % s.pid).write_text("5")
    before = peak_kib(s.pid)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
    print("  %d storage calls; the server grew by %.1f MiB, the converter had %.1f MiB" % (
        metric(s, "storage_operations_total") - calls, (peak_kib(s.pid) - before) / 1024, max(peaks) / 1024))


def measure(build: str, accounts: int) -> float:
    print("%d accounts, %s" % (accounts, build), flush=True)
    with closing(PgSql(settings=["autovacuum=off"])) as db, closing(mk.Server({
            "log": {"level": "notice"}, "host_types": {"people": {"plugins": {p: {} for p in PLUGINS}}}},
            build=build)) as s:
        s.config["storage"] = {"default": "main", "backends": {"main": db.settings_for("meerkat")}}
        then = int(time.time()) - 86400
        db.run_sql(MONGOOSEIM.replace("BYTES", "bytea") + (SITE + MORE).format(
            *keys("secret"), domain=DOMAIN, accounts=accounts, then=then))
        add_messages(db, then, 10, accounts)
        db.run_sql("ANALYZE")
        s.start()
        timed(s, db, "import", db.address())
        add_messages(db, time.time(), 1, NEW)
        db.run_sql("VACUUM ANALYZE")
        s.restart()
        with watched(s):
            sync, stored = timed(s, db, "--sync", db.address(), "--sync")
            quick = timed(s, db, "verify --quick", "verify", db.address(), "--quick")[0]
        if stored != NEW:
            sys.exit("unchanged_accounts: the sync has stored %d messages" % stored)
    print("  the sync and the quick check: %.1f s of CPU" % (sync + quick), flush=True)
    return sync + quick


def main() -> bool:
    p = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    p.add_argument("--accounts", type=int, default=10_000)
    p.add_argument("--before", metavar="BUILD", help="the build of an earlier version to compare with")
    p.add_argument("--short", action="store_true", help="a small run")
    o = p.parse_args()
    accounts = 2 * NEW if o.short else o.accounts
    now = measure(BUILD, accounts)
    if o.before is None:
        return True
    ratio = measure(o.before, accounts) / now
    print("the earlier build takes %.1f times as much (level: %d)" % (ratio, LEVEL))
    return ratio >= LEVEL


if __name__ == "__main__":
    sys.exit(not main())

"""What the last `import --sync` and `import verify --quick` cost, with an archive and with ten times as much.

    MEERKAT_BUILD=build python3 test/bench/last_sync.py [--accounts 10000] [--messages 10 100] [--complete]

The source is a PostgreSQL database with MongooseIM's tables and indexes. After the import it gets 100 new
messages. The CPU time is that of the server, meerkatctl, the programs that it starts, and PostgreSQL.
--complete also times `import verify`. The exit status is 1 if the larger archive costs more than 1.5 times as
much.
"""

import argparse
import json
import os
import resource
import subprocess
import sys
import time
from contextlib import closing, suppress

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import mk  # noqa: E402
from mk.server import DOMAIN  # noqa: E402
from support.convert import MONGOOSEIM, PgSql, keys, packet  # noqa: E402

mk.plugins.basic_only()

LEVEL, NEW = 1.5, 100
SITE = """
ALTER TABLE mam_message ADD origin_id varchar, ADD PRIMARY KEY (user_id, id);
ALTER TABLE mam_muc_message ADD origin_id varchar, ADD PRIMARY KEY (room_id, id);
ALTER TABLE mam_server_user ADD PRIMARY KEY (id), ADD UNIQUE (server, user_name);
ALTER TABLE users ADD created_at timestamp DEFAULT now(), ADD PRIMARY KEY (server, username);
INSERT INTO users SELECT '{domain}', 'user' || n, '', '==MULTI_SCRAM==,{0},===SHA1==={1}|{3}|{2}'
  FROM generate_series(1, {accounts}) n;
INSERT INTO mam_server_user SELECT n, '{domain}', 'user' || n FROM generate_series(1, {accounts}) n;
"""
MESSAGES = """
INSERT INTO mam_message SELECT (%d::bigint - k * 60) * 256000000 + n * 256, n, 'user1/r', 'user1', 'r', 'I',
  decode('%s', 'hex'), false FROM generate_series(1, %d) k, generate_series(1, %d) n;
"""


def add_messages(db: PgSql, before: float, each: int, accounts: int) -> None:
    message = packet("Shall I hear more, or shall I speak at this?", True, type="chat", id="m")
    subprocess.run(db.psql_words("-c", MESSAGES % (before, message, each, accounts)), check=True)


def cpu_of_database(db: PgSql) -> float:
    """With that of its processes, also those that have ended."""
    def ticks(pid: int | str) -> int:
        with suppress(OSError), open("/proc/%s/stat" % pid) as f:
            return sum(map(int, f.read().rpartition(")")[2].split()[11:15]))
        return 0

    with open("/proc/%d/task/%d/children" % (db.process.pid, db.process.pid)) as f:
        return sum(map(ticks, [db.process.pid, *f.read().split()])) / os.sysconf("SC_CLK_TCK")


def timed(s: mk.Server, db: PgSql, what: str, *words: str) -> tuple[float, int]:
    """The CPU time, and the number of archived messages in the report."""
    def used() -> list[float]:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return [s.cpu_seconds(), children.ru_utime + children.ru_stime, cpu_of_database(db)]

    begin, before = time.monotonic(), used()
    done = subprocess.run([os.path.join(s.build, "meerkatctl"), "-s", s.path("ctl"), "import", *words,
                           "--json"], stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.exit("%s has failed: %s" % (what, done.stdout[:2000]))
    cpu = [after - was for was, after in zip(before, used())]
    print("  %-14s %6.1f s; CPU: %.1f s (server %.1f, converter %.1f, PostgreSQL %.1f)" % (
        what, time.monotonic() - begin, sum(cpu), *cpu), flush=True)
    rows = json.loads(done.stdout)
    return sum(cpu), sum(row["count"] for row in rows if row["what"] == "archived messages")


def measure(o: argparse.Namespace, messages: int) -> list[float]:
    print("%d accounts, %d messages" % (o.accounts, o.accounts * messages), flush=True)
    config = {"log": {"level": "notice"}, "host_types": {"people": {"plugins": {"mam": {}}}}}
    with closing(PgSql(settings=["autovacuum=off"])) as db, closing(mk.Server(config)) as s:
        s.start()
        db.run_sql(MONGOOSEIM.replace("BYTES", "bytea") + SITE.format(
            *keys("secret"), domain=DOMAIN, accounts=o.accounts))
        add_messages(db, time.time() - 86400, messages, o.accounts)
        db.run_sql("ANALYZE")
        imported = timed(s, db, "import", db.address())[1]
        add_messages(db, time.time(), 1, NEW)
        sync, stored = timed(s, db, "--sync", db.address(), "--sync")
        if (imported, stored) != (o.accounts * messages, NEW):
            sys.exit("last_sync: the import has stored %d messages, and the sync %d" % (imported, stored))
        quick = timed(s, db, "verify --quick", "verify", db.address(), "--quick")[0]
        if o.complete:
            timed(s, db, "verify", "verify", db.address())
        return [sync, quick]


def main() -> bool:
    p = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    p.add_argument("--accounts", type=int, default=10_000)
    p.add_argument("--messages", type=int, nargs=2, default=[10, 100], help="of each account, in each run")
    p.add_argument("--complete", action="store_true", help="also run a complete comparison")
    p.add_argument("--short", action="store_true", help="a small run, whose figures are not judged")
    if p.parse_args().short:
        p.set_defaults(accounts=NEW, messages=[1, 10])
    o = p.parse_args()
    ratios = [large / small for small, large in zip(*(measure(o, n) for n in o.messages))]
    print("the larger archive costs %.2f times as much in the sync, and %.2f in the quick check "
          "(level: %.1f)" % (*ratios, LEVEL))
    return o.short or max(ratios) <= LEVEL


if __name__ == "__main__":
    sys.exit(not main())

"""Large rosters and large nodes: how long requests take, and what other people notice of them.

    MEERKAT_BUILD=build python3 test/bench/crowds.py [roster] [subscribers] [items]

Starts a server, and fills its database by copying rows. Meanwhile two bystanders chat: their slowest
message tells whether somebody else's crowd stalls them.
"""

import contextlib
import os
import sqlite3
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import mk  # noqa: E402
from mk import Account, child, name  # noqa: E402
from mk.pubsub import ENTRY, OWNER, PUBSUB, ok  # noqa: E402

CONTACTS, SUBSCRIBERS, ITEMS = 10_000, 100_000, 1_000_000
DOMAIN = mk.server.DOMAIN
NODE = "large"


def copy(db, table, n, where, **changes):
    """n copies of the rows that fit where; changes: SQL in which k is the number of the copy."""
    columns = [row[1] for row in db.execute("PRAGMA table_info(%s)" % table)]
    assert set(changes) <= set(columns), columns
    # If a statement reads the table that it fills, SQLite writes all its rows to a temporary file first.
    db.execute("CREATE TEMP TABLE originals AS SELECT * FROM %s WHERE %s" % (table, where))
    db.execute("WITH RECURSIVE n(k) AS (SELECT 1 UNION ALL SELECT k + 1 FROM n WHERE k < %d) "
               "INSERT INTO %s SELECT %s FROM n CROSS JOIN originals" % (
                   n, table, ", ".join(changes.get(c, '"%s"' % c) for c in columns)))
    db.execute("DROP TABLE originals")


class Bystanders:
    """Two people who chat; `with`. worst: their slowest message in milliseconds."""

    def __init__(self, server):
        self.pair = [mk.Client(server, server.account()).login(presence="") for _ in range(2)]
        self.worst, self.count, self.stops = 0, 0, False
        self.thread = threading.Thread(target=self.chat)

    def chat(self):
        a, b = self.pair
        while not self.stops:
            start = time.monotonic()
            a.message(b.jid, "Hi")
            b.until(lambda e: name(e) == "message")
            self.worst = max(self.worst, 1000 * (time.monotonic() - start))
            self.count += 1
            time.sleep(0.001)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *exc):
        self.stops = True
        self.thread.join()
        for c in self.pair:
            c.kill()


@contextlib.contextmanager
def step(server, what):
    """Prints how long it took, and what the bystanders noticed until all was handled."""
    cpu = server.cpu_seconds()
    with Bystanders(server) as others:
        time.sleep(0.2)
        quiet, others.worst = others.worst, 0
        start = time.monotonic()
        yield
        took = 1000 * (time.monotonic() - start)
        busy = server.cpu_seconds()
        while True:                                    # until the server has nothing left to do
            time.sleep(0.5)
            now = server.cpu_seconds()
            if now - busy < 0.2:
                break
            busy = now
    print("%-44s %8.1f ms   others: %7.1f ms (%.1f before)   cpu %.2f s" % (
        what, took, others.worst, quiet, server.cpu_seconds() - cpu), flush=True)


def database(server):
    return contextlib.closing(sqlite3.connect(server.path("data", "meerkat.db")))


def roster(server):
    """Somebody with 10,000 contacts, who are all offline."""
    me, first = server.account(), server.account()
    server.ctl("roster", "subscription", me.jid, first.jid, "both")
    server.stop()
    with database(server) as db, db:
        contact = "'c' || k"
        copy(db, "roster", CONTACTS, "user = '%s'" % me.user, contact=contact + " || '@%s'" % DOMAIN)
        copy(db, "roster", CONTACTS, "user = '%s'" % first.user, user=contact)
        copy(db, "roster_version", CONTACTS, "user = '%s'" % first.user, user=contact)
        db.execute("UPDATE roster_version SET items = ? WHERE user = ?", (CONTACTS + 1, me.user))
    server.start()
    for _ in range(2):
        c = mk.Client(server, me).login()
        with step(server, "roster of %d contacts" % CONTACTS):
            assert len(c.roster()) == CONTACTS + 1
        with step(server, "initial presence"):
            c.available()
        with step(server, "logout"):
            c.close()


def request(client, payload, type_="set", ns=PUBSUB):
    return ok(client.iq(type_, "<pubsub xmlns='%s'>%s</pubsub>" % (ns, payload), to="pubsub." + DOMAIN,
                        timeout=600))


def publish(client, id_):
    request(client, "<publish node='%s'><item id='%s'>%s</item></publish>" % (NODE, id_, ENTRY % "x"))


def new_node(server, me, **settings):
    c = mk.Client(server, me).login(presence="")
    request(c, "<create node='%s'/><configure><x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'>"
            "<value>%s#node_config</value></field>%s</x></configure>" % (NODE, PUBSUB, "".join(
                "<field var='pubsub#%s'><value>%s</value></field>" % kv for kv in settings.items())))
    return c


def subscribers(server):
    """A node with 100,000 subscribers; the last one of them is here."""
    me, last = server.account(), Account("zoe", DOMAIN, "secret-zoe")
    server.ctl("account", "register", last.jid, last.password)
    c = new_node(server, me)
    z = mk.Client(server, last).login(presence="")
    request(z, "<subscribe node='%s' jid='%s'/>" % (NODE, last.jid))
    c.close()
    z.close()
    server.stop()
    with database(server) as db, db:
        jid = "'s' || k || '@%s'" % DOMAIN
        copy(db, "pubsub_subscription", SUBSCRIBERS, "jid = '%s'" % last.jid, jid=jid, user=jid,
             subid="'i' || k")
    server.start()
    c, z = (mk.Client(server, x).login(presence="") for x in (me, last))
    with step(server, "publish to %d subscribers" % SUBSCRIBERS):
        publish(c, "one")
    with step(server, "until the last one has it"):
        publish(c, "two")
        z.until(lambda e: name(e) == "message" and "two" in mk.to_str(e), timeout=600)
    with step(server, "one more subscribes"):
        request(c, "<subscribe node='%s' jid='%s'/>" % (NODE, me.jid))
    with step(server, "one leaves"):
        request(c, "<unsubscribe node='%s' jid='%s'/>" % (NODE, me.jid))
    with step(server, "the node is deleted"):
        request(c, "<delete node='%s'/>" % NODE, ns=OWNER)


def items(server):
    """A node with 1,000,000 items."""
    me = server.account()
    c = new_node(server, me, max_items="max", persist_items="1")
    publish(c, "first")
    c.close()
    server.stop()
    with database(server) as db, db:
        seq, id_ = "seq - k * 4096", "'i' || k"
        copy(db, "pubsub_item", ITEMS, "node = '%s'" % NODE, seq=seq, item=id_)
        copy(db, "pubsub_place", ITEMS, "node = '%s'" % NODE, seq=seq, item=id_)
        db.execute("UPDATE pubsub_node SET items = ? WHERE node = ?", (ITEMS + 1, NODE))
    server.start()
    c = mk.Client(server, me).login(presence="")
    rsm = "<set xmlns='http://jabber.org/protocol/rsm'><max>50</max><after>i%d</after></set>" % (ITEMS // 2)
    with step(server, "publish into %d items" % ITEMS):
        publish(c, "new")
    with step(server, "the last 10"):
        a = request(c, "<items node='%s' max_items='10'/>" % NODE, "get")
        assert len(child(child(a, "pubsub"), "items")) == 10
    with step(server, "one by its id"):
        request(c, "<items node='%s'><item id='i777'/></items>" % NODE, "get")
    with step(server, "50 in the middle"):
        request(c, "<items node='%s'/>%s" % (NODE, rsm), "get")
    with step(server, "all, as far as the server gives them"):
        request(c, "<items node='%s'/>" % NODE, "get")
    with step(server, "retract"):
        request(c, "<retract node='%s'><item id='i888'/></retract>" % NODE)
    with step(server, "purge"):
        request(c, "<purge node='%s'/>" % NODE, ns=OWNER)


def main():
    mk.plugins.basic_only()
    wanted = sys.argv[1:] or ["roster", "subscribers", "items"]
    for part in (roster, subscribers, items):
        if part.__name__ not in wanted:
            continue
        s = mk.Server({"host_types": {"people": {"plugins": {
            "roster": {"max_items": 100000}, "pubsub": {"max_items": 2 * ITEMS}}}}}).start()
        try:
            print(part.__doc__, flush=True)
            part(s)
        finally:
            s.close()


if __name__ == "__main__":
    main()

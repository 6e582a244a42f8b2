"""Work on one domain or account does not grow with the number of other domains."""

import contextlib
import pathlib
import socket
import sqlite3
import ssl
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from mk import certs, database
from mk.backends import metric, until
from mk.nodes import Nodes

pytestmark = pytest.mark.simulated(only=True)


def calls(s, command, **args):
    before = metric(s, "storage_operations_total")
    s.command(command, **args)
    return metric(s, "storage_operations_total") - before


def start_on(make_server, kind):
    """Returns the server, and a function that runs SQL in its database."""
    s, schema = make_server(start=False), "domains_%d" % time.time_ns()
    settings = database.shared(kind).settings_for(schema) if kind == "pgsql" else {}
    s.config["storage"] = {"default": kind, "backends": {kind: settings}}

    def sql(statement):
        if kind == "pgsql":
            return database.shared(kind).sql(statement, schema=schema).split()
        with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"), timeout=60)) as db, db:
            return [str(row[0]) for row in db.execute(statement)]
    return s.start(), sql


@pytest.mark.parametrize("kind, members", [("sqlite", 1), ("sqlite", 40), ("pgsql", 40)])
def test_a_removal_visits_only_the_domains_that_name_the_account(make_server, kind, members):
    """Small domains share a page. Larger ones need an index, which SQLite builds at its next start."""
    s, sql = start_on(make_server, kind)
    s.command("domain import", type="people", domains=" ".join("d%d.test" % k for k in range(100, 400)))
    s.command("domain disable", domain="d251.test")

    def add_members(count, jid, where="true"):
        sql(f"WITH RECURSIVE n(k) AS (SELECT 1 UNION ALL SELECT k + 1 FROM n WHERE k < {count}) "
            'INSERT INTO muc_affiliation (domain, room, jid, "user", affiliation, _version) '
            f"SELECT domain, 'room@conference.' || domain, {jid}, {jid}, 2, 1 FROM domain, n WHERE {where}")

    def remove(command):
        jid = s.account().jid
        add_members(1, f"'{jid}'", "domain IN ('d100.test', 'd250.test', 'd251.test', 'd399.test')")
        n = calls(s, command, jid=jid)
        assert sql(f"SELECT domain FROM muc_affiliation WHERE jid = '{jid}'") == []
        return n

    alone = remove("account unregister")
    add_members(members, "'member' || k || '@' || domain")
    remove("account unregister")
    s.restart()
    assert remove("account unregister") < alone + 200
    remove("storage erase")
    assert sql("SELECT count(*) FROM muc_affiliation") == [str(300 * members)]


def test_domains_change_while_one_is_erased(make_server):
    s, sql = start_on(make_server, "pgsql")
    s.command("domain add", domain="old.test", type="people")
    s.account(domain="old.test")
    sql("CREATE TABLE go_on (x int); CREATE FUNCTION hold() RETURNS trigger AS 'BEGIN "
        "WHILE NOT EXISTS (SELECT FROM go_on) LOOP PERFORM pg_sleep(0.05); END LOOP; RETURN NULL; END' "
        "LANGUAGE plpgsql; CREATE TRIGGER hold BEFORE DELETE ON muc_room EXECUTE FUNCTION hold()")
    with ThreadPoolExecutor(2) as pool:
        removal = pool.submit(s.command, "domain remove", domain="old.test")
        until(lambda: sql("SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))
        enabling = pool.submit(s.request, "domain enable", domain="old.test")
        s.command("domain add", domain="new.test", type="people")
        s.command("domain refresh")
        assert not removal.done()
        sql("INSERT INTO go_on VALUES (1)")
        removal.result()
        assert not enabling.result()["ok"]


def shows(s, domain, folder):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    wanted = ssl.PEM_cert_to_DER_cert(pathlib.Path(folder, "fullchain.pem").read_text())
    with socket.create_connection(("127.0.0.1", s.port_tls)) as plain:
        with context.wrap_socket(plain, server_hostname=domain) as c:
            return c.getpeercert(True) == wanted


def readings(s):
    """The certificate of kept.test has another name, which the server logs whenever it reads it."""
    time.sleep(1)                      # a write of its row is followed by a read in the background
    return sum("does not name the domain" in line and "kept.test" in line for line in s.log().splitlines())


def test_a_refresh_reads_only_changed_certificates(make_server):
    s, sql = start_on(make_server, "sqlite")
    first, second = (certs.make(s.path(name), name) for name in ("first", "second"))
    for domain in "gone.test", "kept.test", "changed.test", "broken.test":
        s.command("domain add", domain=domain, type="people", certificate=first)
    s.command("domain import", type="people", domains=" ".join("d%d.test" % k for k in range(200)))
    before = readings(s)
    sql("INSERT INTO domain_certificate (domain, certificate, key, _version) "
        f"SELECT domain, '{second}', '', 1 FROM domain WHERE domain LIKE 'd%'")
    sql(f"UPDATE domain_certificate SET certificate = '{second}' WHERE domain = 'changed.test'")
    sql("DELETE FROM domain WHERE domain = 'gone.test'")
    assert calls(s, "domain refresh") < 200
    assert shows(s, "changed.test", second) and shows(s, "d199.test", second)
    assert shows(s, "gone.test", s.certs)

    sql("UPDATE domain_certificate SET certificate = '/nowhere' WHERE domain = 'broken.test'")
    assert "broken.test" in s.request("domain refresh", domains="broken.test kept.test")["error"]
    assert shows(s, "broken.test", first) and shows(s, "kept.test", first)
    assert readings(s) == before > 0


def test_nodes_read_only_the_renewed_certificate(tmp_path):
    with contextlib.closing(Nodes(2)) as nodes:
        a, b = nodes.servers
        for s in a, b:
            s.config["cluster"]["share_certificates"] = True
        nodes.start()
        kept = certs.make(str(tmp_path / "kept"), "other.test")
        a.command("domain add", domain="kept.test", type="people", certificate=kept)
        before = readings(a), readings(b)
        certs.make(a.certs, *a.config["domains"])
        until(lambda: shows(a, a.domain, a.certs) and shows(b, a.domain, a.certs))
        assert shows(a, "kept.test", kept) and shows(b, "kept.test", kept)
        assert (readings(a), readings(b)) == before and 0 not in before

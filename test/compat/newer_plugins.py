"""Extends all_plugins.py with the tables that came after release 0.1.0-2."""

import base64
import contextlib
import hashlib
import hmac
import ssl
import time
import urllib.parse
from typing import Any

import mk
from mk import child, database, text, to_str
from mk.api import Api, basic
from mk.dqlite import eventually
from mk.muc import Room
from mk.nodes import Nodes, until_home, until_sees, where
from mk.pubsub import Node, items, ok

import all_plugins
import faults
import story
from all_plugins import DOMAIN, GATEWAY, LONG, chat, is_valid, online, result

Notes = dict[str, Any]
ACME = "acme.test"
UNIFIED_PUSH = "http://gultsch.de/xmpp/drafts/unified-push"
TEAM, CLOSED, LOBBY = (Room("%s@conference.%s" % (n, DOMAIN)) for n in ("team", "closed", "lobby"))
NEWS = Node("nina@" + DOMAIN, "urn:test:news")


def configure(server: mk.Server, ca: Any = None, **others: Any) -> mk.Server:
    """ca: a Pebble. Without one, the CA and the resolver are at a port where nobody listens."""
    all_plugins.configure(server, **others)
    closed = "127.0.0.1:%d" % server.new_port()
    plugins = server.config["host_types"]["people"]["plugins"]
    plugins.update({
        "acme": {"directory": "https://%s/dir" % closed}, "names": {"resolver": [closed], "dnssec": False},
        "bookmarks": {"defaults": [LOBBY.jid]},
        "groups": {}, "login-bans": {}, "register": {}, "webhook": {},
        "muc": {"keep_destroyed": LONG},
        "sm": {"resume_timeout": "1s", "hibernate_timeout": "30d"},
        "unified-push": {"lifetime": "365d", "ttl": "4w"}})
    server.config["domains"][ACME] = {"type": "people"}
    if ca:
        ca.point(ACME)
        plugins.update(ca.plugins())
        server.config["listeners"].append(
            {"kind": "http", "address": "127.0.0.1", "port": ca.tls_port, "xmpp": True})
    plugins["acme"]["exclude"] = ["*.@HOST@", all_plugins.ADDED, *set(server.config["domains"]) - {ACME}]
    return server


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def call(server: mk.Server, who: str | None, method: str, path: str, body: Any = None, **headers: str) -> Any:
    with Api(server.http, who) as api:
        status, answer = api(method, path, body, **headers)
    assert 200 <= status < 300, (path, status, answer)
    return answer


def served_certificate(server: mk.Server) -> str:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with server.client().connect(server.port_tls) as c:
        with context.wrap_socket(c.sock, server_hostname=ACME) as tls:
            return hashlib.sha256(tls.getpeercert(binary_form=True)).hexdigest()


def exported(server: mk.Server, user: str) -> str:
    return server.ctl("storage", "export", "%s@%s" % (user, DOMAIN), check=False).stdout


def import_ivan(server: mk.Server, contacts: str, *options: str) -> None:
    """He has keys for SCRAM-SHA-1 only."""
    salted = hashlib.pbkdf2_hmac("sha1", b"secret-ivan", b"salt" * 4, 4096)
    with open(server.path("ivan.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='ivan'><scram-credentials "
                "xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'><iter-count>4096</iter-count><salt>%s"
                "</salt><server-key>%s</server-key><stored-key>%s</stored-key></scram-credentials>"
                "<query xmlns='jabber:iq:roster'>%s</query></user></host></server-data>" % (
                    server.other, b64(b"salt" * 4), b64(hmac.digest(salted, b"Server Key", "sha1")),
                    b64(hashlib.sha1(hmac.digest(salted, b"Client Key", "sha1")).digest()),
                    "".join("<item jid='%s' subscription='none'/>" % jid for jid in contacts.split())))
    server.ctl("account", "import", server.path("ivan.xml"), *options)


# ---- what is written ---------------------------------------------------------------------

def fill(server: mk.Server) -> tuple[Notes, list[mk.Client]]:
    """As all_plugins.fill(). It leaves faults in the database, for faults.remove()."""
    late = write_cluster_backup(server.path("cluster.backup"))
    server.ctl("restore", "--force", server.path("cluster.backup"))
    time.sleep(6)                      # five seconds after that restart, the inbox merges its rows
    notes, clients = all_plugins.fill(server)
    notes["late"] = late
    for user in "root", "gina", "gus", "uma", "sleeper", "rita", "ralf", "half":
        server.account(user)
    fill_administration(server, notes)
    fill_rooms(server, notes)
    fill_phones(server, notes)
    fill_unfinished_work(server)
    return notes, clients


def write_cluster_backup(file: str) -> str:
    """Five tables get rows only in a cluster. Returns the user in whose archive a row came late."""
    with contextlib.closing(Nodes(2)) as nodes, contextlib.closing(database.Proxy(nodes.db)) as proxy:
        a, b = nodes.servers
        for node in a, b:
            for host_type in node.config["host_types"].values():
                host_type["plugins"] = {p: {} for p in (
                    "caps", "disco", "mam", "message", "offline", "ping", "presence", "pubsub", "roster",
                    "sm", "stanza-id")}
        b.config["storage"]["backends"]["pgsql"].update(nodes.db.settings_for(nodes.schema, host=proxy.host))
        nodes.start().agree()
        users = ("late%d" % k for k in range(100))
        late = a.account(next(u for u in users if where(a, u + "@" + DOMAIN) == "b"))
        nina, noah = (online(a, a.account(user).user) for user in ("nina", "noah"))
        ok(NEWS.publish(nina, "wrong"))
        ok(NEWS.retract(nina, "wrong"))
        ok(NEWS.publish(nina, "right"))
        nina.message(late.jid, "first")
        eventually(lambda: "first" in exported(a, late.user))
        proxy.refuse = True
        proxy.cut()
        nina.message(late.jid, "late")
        nina.settle(late.jid)
        reader = story.client(a, late.user)
        until_home(a, late.jid, "a")
        noah.message(reader.jid, "newer")
        eventually(lambda: "newer" in story.archive(reader))
        proxy.refuse = False
        eventually(lambda: "archive_moved" in exported(a, late.user))
        order = story.archive(reader)
        assert [body for body in order if body != "first"] == ["newer", "late"], order
        a.ctl("account", "unregister", a.account("gone").jid)
        b.kill()
        until_sees(a, b="unreachable")
        chat(nina, noah, "while b is lost")
        eventually(lambda: "while b is lost" in story.archive(noah))
        a.ctl("backup", file)
        return late.user


def fill_administration(server: mk.Server, notes: Notes) -> None:
    server.ctl("admin", "grant", "root@" + DOMAIN)
    root = basic("root@" + DOMAIN, "secret-root")
    call(server, root, "PUT", "/api/v1/domains/%s/admin-password" % server.other, {"password": "set-by-root"})
    notes["made_token"] = call(server, root, "POST", "/api/v1/tokens", {"name": "by root"})["token"]
    notes["session"] = call(server, root, "POST", "/api/v1/login", {})["session"]
    server.ctl("login-bans", "add", "192.0.2.7", "--reason", "guesses")
    server.ctl("register", "welcome-set", server.other, "Hello, newcomer.")
    server.ctl("account", "password", "gus@" + DOMAIN, "secret-gus")
    import_ivan(server, "kept@y.test dropped@y.test")
    eventually(lambda: (ACME, "valid") in [
        (row["domain"], row["state"]) for row in server.command("acme status")["rows"]], 30)
    first = served_certificate(server)
    faults.refuse(server, "DELETE", "acme_order")
    server.ctl("acme", "renew", ACME)
    eventually(lambda: served_certificate(server) != first, 60)
    notes["certificate"] = served_certificate(server)


def fill_rooms(server: mk.Server, notes: Notes) -> None:
    for room in TEAM, CLOSED:
        server.ctl("muc", "create", room.jid, "root@" + DOMAIN)
    server.ctl("muc", "destroy", CLOSED.jid)
    server.ctl("group", "create", DOMAIN, "team")
    for jid in TEAM.jid, "gina@" + DOMAIN, "gus@" + DOMAIN:
        server.ctl("group", "add", DOMAIN, "team", jid)
    notes["group_invitation"] = server.ctl_json(
        "invite", "create", DOMAIN, "--group", "team", "--days", 0)[0]["token"]
    url = server.ctl_json("webhook", "create", TEAM.jid, "CI")[0]["url"]
    notes["webhook"] = urllib.parse.urlsplit(url).path
    with online(server, "gina") as gina, online(server, "gus") as gus:
        chat(gina, gus, "purged")
        assert story.archive(gina) == ["purged"]
    server.ctl("mam", "purge", "gina@" + DOMAIN, 0)


def fill_phones(server: mk.Server, notes: Notes) -> None:
    uma = server.client(story.account(server, "uma")).login("phone")
    answer = result(uma.iq("set", "<register xmlns='%s' application='%s' instance='%s'/>" % (
        UNIFIED_PUSH, b64(b"a" * 32), b64(b"i" * 32)), to=DOMAIN))
    notes["endpoint"] = urllib.parse.urlsplit(answer[0].get("endpoint")).path
    uma.close()
    server.ctl("fast", "revoke", uma.bare)
    call(server, None, "POST", notes["endpoint"], b"waited", TTL="2419200")

    sleeper = online(server, "sleeper")
    result(sleeper.iq("set", "<enable xmlns='urn:xmpp:push:0' jid='%s' node='phone'/>" % GATEWAY))
    chat(sleeper, sleeper, "not acknowledged")
    sleeper.reset()
    eventually(lambda: faults.has_rows(server, "sm_spool"), 30)


def fill_unfinished_work(server: mk.Server) -> None:
    with online(server, "half") as half:
        result(half.iq("set", "<query xmlns='jabber:iq:private'><x xmlns='urn:test'>left over</x></query>"))
        half.close()
    faults.refuse(server, "DELETE", "private")
    assert server.ctl("account", "unregister", "half@" + DOMAIN, check=False).returncode != 0

    with online(server, "rita") as rita, online(server, "ralf") as ralf:
        story.befriend(rita, ralf)
        story.befriend(ralf, rita)
        sent = chat(rita, ralf, "regretted").get("id")
        assert story.archive(rita) == story.archive(ralf) == ["regretted"]
        faults.refuse(server, "UPDATE", "archive_box", "old.user = 'rita'")
        rita.message(ralf.bare, "retracted",
                     more="<retract xmlns='urn:xmpp:message-retract:1' id='%s'/>" % sent)
        eventually(lambda: faults.has_rows(server, "archive_retracting"), 30)


# ---- what must be there --------------------------------------------------------------------

def check(server: mk.Server, notes: Notes) -> None:
    all_plugins.check(server, notes)
    check_administration(server, notes)
    check_import(server)
    check_rooms(server, notes)
    check_phones(server, notes)
    check_unfinished_work(server)
    with story.client(server, notes["late"]) as late, story.client(server, "nina") as nina:
        assert story.archive(late) == ["first", "late", "newer"]       # a single server orders by id
        assert list(dict(items(NEWS.items(nina)))) == ["right"]


def check_administration(server: mk.Server, notes: Notes) -> None:
    def status(who: str) -> int:
        with Api(server.http, who) as api:
            return api("GET", "/api/v1/domains/" + server.other)[0]

    session = basic("root@" + DOMAIN, notes["session"]).replace("Basic", "Session")
    assert status(session) == (200 if is_valid(notes, days=0.5) else 401)
    # What root has made ends with his rights.
    of_root = (basic("root@" + DOMAIN, "secret-root"), basic("admin@" + server.other, "set-by-root"),
               "Bearer " + notes["made_token"])
    assert [status(who) for who in of_root] == [200, 200, 200]
    server.ctl("admin", "revoke", "root@" + DOMAIN)
    assert [status(who) for who in of_root] == [403, 401, 401]
    assert "192.0.2.7" in server.ctl("login-bans", "list").stdout
    assert "Hello, newcomer." in server.ctl("register", "welcome", server.other).stdout
    assert served_certificate(server) == notes["certificate"]


def check_import(server: mk.Server) -> None:
    import_ivan(server, "kept@y.test added@y.test", "--sync")
    with server.client(story.account(server, "ivan", server.other)).start() as ivan:
        assert "SCRAM-SHA-256" not in ivan.mechanisms
        ivan.scram()
        ivan.bind()
        assert set(ivan.roster()) == {"kept@y.test", "added@y.test"}


def check_rooms(server: mk.Server, notes: Notes) -> None:
    with server.client().start() as guest:
        result(guest.iq("set", "<preauth xmlns='urn:xmpp:pars:0' token='%s'/>" % notes["group_invitation"]))
        result(guest.iq("set", "<query xmlns='jabber:iq:register'><username>greta</username>"
                        "<password>A long secret, 1234.</password></query>"))
    with online(server, "gina") as gina:
        assert set(gina.roster()) == {"gus@" + DOMAIN, "greta@" + DOMAIN}
        assert "purged" not in story.archive(gina)
        assert set(dict(items(Node(gina.bare, "urn:xmpp:bookmarks:1").items(gina)))) == {TEAM.jid, LOBBY.jid}
        for room, expected in (CLOSED, "gone"), (TEAM, 'affiliation="member"'):
            gina.send("<presence to='%s'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
                      % room.at("g"))
            assert expected in to_str(gina.until(lambda e: e.get("from") == room.at("g")))
        call(server, None, "POST", notes["webhook"], b"built", Content_Type="text/plain")
        assert gina.until(lambda e: text(e, "body") == "built").get("from") == TEAM.at("CI")


def check_phones(server: mk.Server, notes: Notes) -> None:
    with Api(server.http) as api:
        assert api("POST", notes["endpoint"], b"new", TTL="600")[0] == (201 if is_valid(notes, 365) else 404)
    with server.client(story.account(server, "uma")).login("phone") as uma:
        uma.send("<presence/><presence to='%s'/>" % DOMAIN)
        if is_valid(notes, days=365):
            first = uma.until(lambda e: child(e, "push", UNIFIED_PUSH) is not None)
            assert text(first, "push") == b64(b"waited" if is_valid(notes, days=28) else b"new")
    with story.client(server, "sleeper") as sleeper:
        assert "not acknowledged" in story.archive(sleeper)


def check_unfinished_work(server: mk.Server) -> None:
    assert "left over" in exported(server, "half")
    server.account("half")
    assert "left over" not in server.ctl("storage", "export", "half@" + DOMAIN).stdout
    with story.client(server, "ralf") as ralf:
        eventually(lambda: story.archive(ralf) == ["retracted"], 30)

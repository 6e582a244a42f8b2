"""Real servers to move from. Each can manage accounts, and tells how Meerkat reads its data."""

import base64
import contextlib
import hmac
import http.server
import json
import os
import random
import shutil
import sqlite3
import threading
import time
import urllib.parse
from pathlib import Path
from typing import Any

from mk import Account, Client, certs, others
from mk.client import StreamClosed
from mk.pubsub import ok
from mk.xml import element
from support.clock import FAKETIME
from support.convert import EJABBERD_SQL, NO_DNS, PgSql
from support.mongooseim import servers
from .life import DOMAIN

JWT_KEY = b"k" * 40


def account(user: str, password: str) -> Account:
    return Account(user.partition("@")[0], DOMAIN, password)


def login(server: Any, user: str, password: str) -> Client:
    with contextlib.ExitStack() as stack:
        c = stack.enter_context(Client(server, account(user, password))).login("phone", mechanism="PLAIN")
        stack.pop_all()
    return c


def registration(user: str, password: str) -> str:
    return element("query", "jabber:iq:register", element("username", None, user.partition("@")[0])
                   + element("password", None, password))


def staging(path: Path, users: list[str]) -> list[str]:
    """Another site with the same names."""
    path.write_text("<server-data xmlns='urn:xmpp:pie:0' meerkat-source='sql:staging'>"
                    "<host jid='%s'>%s</host></server-data>" % (DOMAIN, "".join(
                        element("user", name=user.partition("@")[0], password="test") for user in users)))
    return [str(path)]


class InBand(others.Other):
    """A server whose users manage their accounts by XEP-0077."""

    has_light_rooms, removes_accounts = False, True
    lacks = {"inbox"}
    login = staticmethod(login)

    def __init__(self, folder: Path) -> None:
        certs.make(str(folder), DOMAIN)
        super().__init__(DOMAIN, "127.0.0.1", str(folder), str(folder / "fullchain.pem"))

    def register(self, user: str, password: str) -> None:
        with Client(self).start() as c:
            ok(c.iq("set", registration(user, password)))

    def set_password(self, c: Client, password: str) -> None:
        ok(c.iq("set", registration(c.bare, password), DOMAIN))

    def remove(self, c: Client) -> None:
        with c, contextlib.suppress(StreamClosed):
            ok(c.iq("set", element("query", "jabber:iq:register", "<remove/>")))
            c.expect_closed()

    def tells_holders_apart(self, address: str) -> bool:
        return False

    def halt(self) -> None:
        self.process.terminate()
        self.process.wait(60)


class Prosody(InBand, others.Prosody):
    auth, lacks = "internal_hashed", {"inbox", "push devices"}
    settings = "allow_registration = true\ndefault_iteration_count = 4096"

    def begin(self) -> None:
        self.modules = ["register", "pep", "private", "vcard", "blocklist", "bookmarks"]
        self.start(NO_DNS)

    def data(self) -> list[str]:
        return [self.folder]

    def copy(self, to: Path) -> list[str]:
        """As data(), of a backup that is made now."""
        shutil.copytree(self.folder, to, ignore=lambda folder, names: [
            n for n in names if Path(folder, n).is_socket() or n.endswith("~")])
        return [str(to)]

    def damaged(self, to: Path, chance: random.Random) -> list[str]:
        """As data(), of a source of which a part can't be read."""
        data = self.copy(to)
        files = sorted(to.glob("**/roster/*.dat")) + sorted(to.glob("**/vcard/*.dat"))
        for file in chance.sample(files, min(3, len(files))):
            os.truncate(file, file.stat().st_size // 2)
        return data


class Ejabberd(InBand, others.Ejabberd):
    """With Mnesia, of which it writes a dump whenever there is a file `dump`."""

    storage = ""

    def begin(self) -> None:
        self.modules = ["mod_register", "mod_offline", "mod_vcard", "mod_private", "mod_privacy",
                        "mod_blocking", "mod_caps", "mod_last", "mod_push", "mod_stream_mgmt",
                        "mod_pubsub: { plugins: [flat, pep] }"]
        self.setup = """spawn(fun Dump() -> case filelib:is_file("dump") of
            true -> ejabberd_admin:dump_mnesia("dump.txt"), file:delete("dump"); false -> timer:sleep(50) end,
            Dump() end),"""
        self.start(NO_DNS)

    def write(self, name: str, text: str) -> str:
        if name == "ejabberd.yml":
            text = "auth_password_format: scram\nregistration_timeout: infinity\n" + text
            if self.storage:
                text = self.storage + text.replace("auth_method: internal", "auth_method: sql")
        return super().write(name, text)

    def data(self) -> list[str]:
        if self.process.poll() is None:
            request, deadline = Path(self.write("dump", "")), time.monotonic() + 60
            while request.exists():
                assert time.monotonic() < deadline, self.log()
                time.sleep(0.05)
        return [self.path("dump.txt")]

    def copy(self, to: Path) -> list[str]:
        return [str(shutil.copy(self.data()[0], to))]

    def damaged(self, to: Path, chance: random.Random) -> list[str]:
        """It ends within a record, or within a page of SQLite."""
        data = self.copy(to)
        half = chance.randrange(to.stat().st_size // 4, to.stat().st_size // 2)
        os.truncate(to, half if self.storage else to.read_bytes().rindex(b"\n{", 0, half) + 3)
        return data

    def halt(self) -> None:
        self.data()
        self.kill()


class EjabberdSql(Ejabberd):
    def begin(self) -> None:
        with contextlib.closing(sqlite3.connect(self.path("ejabberd.db"))) as db:
            db.executescript("PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL;"
                             + Path(EJABBERD_SQL, "lite.sql").read_text())
        self.storage = "sql_type: sqlite\nsql_database: %s\ndefault_db: sql\n" % self.path("ejabberd.db")
        super().begin()

    def data(self) -> list[str]:
        return [self.path("ejabberd.db"), DOMAIN]

    def copy(self, to: Path) -> list[str]:
        with contextlib.closing(sqlite3.connect(self.data()[0])) as db:
            db.execute("VACUUM INTO ?", (str(to),))
        return [str(to), DOMAIN]


class MongooseIM(servers.MongooseIM):
    """Its database has the passwords."""

    has_light_rooms = removes_accounts = True
    lacks: set[str] = set()
    # A sync reads the last hour of an archive again, and skips only older rows.
    clock = "-3h"
    auth = 'password = { format = "scram", hash = ["sha256"], scram_iterations = 4096 }\n[auth.rdbms]\n'

    def __init__(self, folder: Path) -> None:
        assert MongooseIM.auth in servers.TOML
        self.template = servers.TOML.replace(MongooseIM.auth, self.auth).replace(
            "mod_mam = { ", 'mod_pubsub = {}\nmod_caps = {}\nmod_mam = { user_prefs_store = "rdbms", ')
        super().__init__(folder, PgSql, self.template)

    def begin(self) -> None:
        self.start(LD_PRELOAD=FAKETIME or "", FAKETIME=self.clock, FAKETIME_DONT_FAKE_MONOTONIC="1")

    def login(self, server: Any, user: str, password: str) -> Client:
        return login(server, user, password)

    def manage(self, operation: str, fields: str, **args: str) -> None:
        result = self.ask("account." + operation, fields, **args)
        assert isinstance(result, dict), result

    def register(self, user: str, password: str) -> None:
        self.manage("registerUser", "jid", domain=DOMAIN, username=user.partition("@")[0], password=password)

    def set_password(self, c: Client, password: str) -> None:
        self.manage("changeUserPassword", "jid", user=c.bare, newPassword=password)

    def remove(self, c: Client) -> None:
        c.close()
        self.manage("removeUser", "jid", user=c.bare)

    def tells_holders_apart(self, address: str) -> bool:
        return True

    def data(self) -> list[str]:
        return [self.database.address()]

    def copy(self, to: Path) -> list[str]:
        """PostgreSQL copies no database that is in use."""
        return []

    def damaged(self, to: Path, chance: random.Random) -> list[str]:
        role = to.name.replace("-", "_")
        table = chance.choice(["rosterusers", "vcard", "mam_message", "muc_light_occupants", "inbox"])
        self.database.run_sql(f"CREATE ROLE {role} LOGIN; GRANT SELECT ON ALL TABLES IN SCHEMA public TO "
                              f"{role}; REVOKE SELECT ON {table} FROM {role}")
        return [self.database.address().replace("user=test", "user=" + role)]

    def halt(self) -> None:
        assert self.process
        self.process.kill()
        self.process.wait()


class MongooseIMJwt(MongooseIM):
    """Each name is an account, which has no password, and can't be removed."""

    removes_accounts = False
    auth = '[auth.jwt]\nsecret.value = "%s"\nalgorithm = "HS256"\nusername_key = "user"\n' % JWT_KEY.decode()

    def login(self, server: Any, user: str, password: str) -> Client:
        def encode(part: bytes) -> bytes:
            return base64.urlsafe_b64encode(part).rstrip(b"=")
        claims = {"user": user.partition("@")[0], "exp": int(time.time()) + 600}
        signed = b".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256"}, claims))
        return login(server, user, (signed + b"." + encode(hmac.digest(JWT_KEY, signed, "sha256"))).decode())

    def register(self, user: str, password: str) -> None:
        pass

    def set_password(self, c: Client, password: str) -> None:
        pass


class Users(http.server.ThreadingHTTPServer):
    """The web service that knows the users of a site, before and after its move."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), UsersHandler)
        self.passwords: dict[str, str] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()


class UsersHandler(http.server.BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1
    server: Users

    def do_GET(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        args, passwords = dict(urllib.parse.parse_qsl(url.query or body, True)), self.server.passwords
        what, known = url.path.rpartition("/")[2], passwords.get(args["user"])
        status, content = 201 if what == "register" else 200, ""
        if what in ("register", "set_password"):
            passwords[args["user"]] = args["pass"]
        elif what == "remove_user":
            del passwords[args["user"]]
        elif what == "get_password":
            status, content = (200, known) if known else (404, "")
        else:
            content = json.dumps(known is not None if what == "user_exists" else known == args["pass"])
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content.encode())

    do_POST = do_GET

    def log_message(self, *args: Any) -> None:
        pass


class MongooseIMHttp(MongooseIM):
    """A web service has the passwords."""

    clock = "+0"

    def __init__(self, folder: Path) -> None:
        self.users = Users()
        self.auth = ('password.format = "plain"\n[auth.http]\n[outgoing_pools.http.auth.connection]\n'
                     'host = "http://127.0.0.1:%d"\n' % self.users.server_port)
        super().__init__(folder)

    def tells_holders_apart(self, address: str) -> bool:
        return not address.endswith("@" + DOMAIN)

    def close(self) -> None:
        super().close()
        self.users.shutdown()
        self.users.server_close()

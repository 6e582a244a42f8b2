"""The MongooseIM of $MONGOOSEIM, and a Meerkat with the same configuration, converted."""

import glob
import json
import os
import secrets
import shutil
import socket
import subprocess
import time
from pathlib import Path
from typing import Any

import yaml

from mk import certs, workarounds
from mk.graphql import GraphQL
from mk.hook import Hook
from mk.server import Ports
from support.convert_config import Made

RELEASE = os.environ.get("MONGOOSEIM")
DOMAIN, TENANT, CLOSED = "second.test", "tenant.test", "closed.test"
TOKEN_KEY, PROVISION_KEY = b"binary\0key\nof two lines\n", "ends with a line end\n"
# Without service_mongoose_system_metrics, it reports to nobody.
TOML = """
[general]
loglevel = "error"
hosts = ["second.test"]
host_types = ["tenants"]
default_server_domain = "second.test"
sm_backend = "cets"
component_backend = "cets"
s2s_backend = "cets"
[internal_databases.cets]
[internal_databases.mnesia]
[instrumentation.prometheus]
[s2s]
default_policy = "deny"
[services.service_domain_db]
[[listen.c2s]]
ip_address = "127.0.0.1"
port = %(port)d
backwards_compatible_session = false
tls = { verify_mode = "none", certfile = "%(folder)s/fullchain.pem", keyfile = "%(folder)s/privkey.pem" }
[[listen.http]]
ip_address = "127.0.0.1"
port = %(admin_port)d
[[listen.http.handlers.mongoose_graphql_handler]]
host = "_"
path = "/api/graphql"
schema_endpoint = "admin"
username = "admin"
password = "secret"
[[listen.http]]
ip_address = "127.0.0.1"
port = %(tenant_port)d
handlers.mongoose_graphql_handler = [{ host = "_", path = "/api/graphql", schema_endpoint = "domain_admin" }]
handlers.mongoose_prometheus_handler = [{ host = "_", path = "/metrics" }]
[auth]
password = { format = "scram", hash = ["sha256"], scram_iterations = 4096 }
[auth.rdbms]
[outgoing_pools.http.web.connection]
host = "http://127.0.0.1:%(web_port)d"
[modules]
mod_keystore = { keys = [
    { name = "token_secret", type = "file", path = "%(folder)s/token.key" },
    { name = "provision_pre_shared", type = "file", path = "%(folder)s/provision.key" }] }
mod_mam = { async_writer = { enabled = false }, pm = {}, muc = { host = "muclight.@HOST@" } }
mod_muc = { backend = "rdbms", online_backend = "cets", default_room = { persistent = true } }
mod_cache_users = {}
mod_stream_management = { backend = "cets" }
mod_push_service_mongoosepush = { pool_name = "web" }
mod_event_pusher.push = { backend = "rdbms", virtual_pubsub_hosts = ["push.@HOST@"] }
mod_event_pusher.http.handlers = [{ pool_name = "web", path = "/events" }]
"""
for module in "auth_token bind2 blocklist carboncopy disco fast_auth_token ping presence sasl2".split():
    TOML += "mod_%s = {}\n" % module
for module in "blocking inbox last muc_light offline privacy private roster smart_markers vcard".split():
    TOML += 'mod_%s = { backend = "rdbms" }\n' % module
POOL = """[outgoing_pools.rdbms.default]
workers = 3
[outgoing_pools.rdbms.default.connection]
driver = "%s"
host = "127.0.0.1"
port = %d
database = "%s"
username = "test"
password = "secret"
"""


class Site:
    """The ports and files of one configuration. mk.Client takes it for a server."""

    domain = DOMAIN

    def __init__(self, folder: Path, toml: str) -> None:
        self.folder, self.web = folder, Hook()
        self.web_port = self.web.server_port
        self.locks = [Ports.take() for _ in range(3)]
        self.port, self.admin_port, self.tenant_port = (port for port, _ in self.locks)
        certs.make(str(folder), DOMAIN, TENANT, CLOSED)
        self.cafile = str(folder / "fullchain.pem")
        (folder / "token.key").write_bytes(TOKEN_KEY)
        (folder / "provision.key").write_text(PROVISION_KEY)
        self.toml = toml % vars(self)

    def ask(self, path: str, fields: str = "", /, **args: Any) -> Any:
        """The result of an administrator's operation, or "!" and the code of its error."""
        api = GraphQL(self.admin_port, ("admin", "secret"))
        with api.http:
            answer = api.run(operation(path, fields, **args))[1]
        if "errors" in answer:
            return "!%s" % answer["errors"][0].get("extensions", {}).get("code")
        category, name = path.split(".")
        return answer["data"][category][name]

    def admits_tenant(self, password: str) -> bool:
        api = GraphQL(self.tenant_port, ("admin@" + TENANT, password))
        with api.http:
            return "errors" not in api.run(operation("account.countUsers", domain=TENANT))[1]

    def close(self) -> None:
        self.web.shutdown()
        self.web.server_close()


class Converted(Site):
    """server: a mk.Server that has not started. It keeps its own storage."""

    def __init__(self, folder: Path, server: Any, toml: str = TOML) -> None:
        super().__init__(folder, toml)
        (folder / "mongooseim.toml").write_text(self.toml)
        made = Made(str(folder / "mongooseim.toml"))
        assert made.returncode == 0, made.stderr
        own = {key: server.config[key] for key in ("server", "storage")}
        server.config, server.app_server = {**yaml.safe_load(made.stdout), **own}, None
        workarounds.apply_environment(server.config, server.build)
        self.server = server.start()


class MongooseIM(Site):
    """kind: PgSql or MySql of support.convert."""

    def __init__(self, folder: Path, kind: Any, toml: str = TOML) -> None:
        super().__init__(folder, toml)
        self.database = kind(tls=(self.cafile, str(folder / "privkey.pem")))
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, **environment: str) -> None:
        db, etc = self.database, self.folder / "etc"
        schema, = glob.glob("%s/lib/mongooseim-*/priv/%s" % (RELEASE, db.schema))
        db.run_sql(Path(schema).read_text())
        for part in Path(RELEASE or "").iterdir():
            if part.name in ("bin", "etc"):
                shutil.copytree(part, self.folder / part.name)
            elif part.name.startswith(("lib", "releases", "erts-")):
                (self.folder / part.name).symlink_to(part.resolve())
        (etc / "vm.args").write_text(
            "-sname test@localhost\n-setcookie c%s\n-start_epmd false\n-dist_listen false\n"
            "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none\n" % secrets.token_hex(16))
        if db.kind == "mysql":
            db.run_sql("CREATE USER test@localhost IDENTIFIED BY 'secret'; "
                       "GRANT ALL ON *.* TO test@localhost")
        name = "postgres" if db.kind == "pgsql" else "other"
        (etc / "mongooseim.toml").write_text(self.toml + POOL % (db.kind, db.port, name))
        with open(self.folder / "output", "w") as output:
            self.process = subprocess.Popen([self.folder / "bin/mongooseim", "foreground"], stdout=output,
                                            stderr=output, stdin=subprocess.DEVNULL,
                                            env=dict(os.environ, **environment))
        deadline = time.monotonic() + 120
        while not self.is_listening():
            assert self.process.poll() is None and time.monotonic() < deadline, (
                self.folder / "output").read_text()[-3000:]
            time.sleep(0.1)

    def is_listening(self) -> bool:
        try:
            for port, _ in self.locks:
                socket.create_connection(("127.0.0.1", port)).close()
        except ConnectionError:
            return False
        return True

    def close(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
        self.database.close()
        super().close()


def operation(path: str, fields: str = "", /, **args: Any) -> str:
    """A GraphQL document for "category.name". Values in capitals are those of enums."""
    category, name = path.split(".")
    is_query = name.startswith(("get", "list", "count", "check", "all", "domain", "system", "retrieve"))
    given = ", ".join("%s: %s" % (k.rstrip("_"), v if str(v).isupper() and v.isalpha() else json.dumps(v))
                      for k, v in args.items() if v is not None)
    return "%s { %s { %s%s%s } }" % ("query" if is_query else "mutation", category, name,
                                     given and "(%s)" % given, fields and " { %s }" % fields)

"""Meerkat, Prosody, ejabberd and MongooseIM with the settings that the phone scenario needs.

Each serves DOMAIN by direct TLS on loopback, with one worker or scheduler, and has stream management,
carbons, block lists, PEP, archives and archived rooms. Anybody may register, and no rate limit applies: all
phones come from one machine. Each class has start(), stop(), close(), pid and port_tls, and keeps its data
in path("data"), or in the database that it is given.
"""

import glob
import json
import os
import shutil
import tempfile
from collections.abc import Mapping
from typing import Any

from mk import Server, certs, others
from mk.server import DOMAIN
from phone_database import Database

SCENARIO = os.path.join(os.path.dirname(os.path.realpath(__file__)), "scenarios", "phones.yml")
# Idle Erlang schedulers spin by default, which would count as CPU time.
NO_BUSY_WAIT = ("+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none")


def scenario_command(build: str, port: int, variables: Mapping[str, object]) -> list[str]:
    """The command that runs the phone scenario on such a server."""
    return [os.path.join(build, "meerkat-bench"), "scenario", SCENARIO, "--connect", f"127.0.0.1:{port}",
            "--domain", DOMAIN, *(f"--set={name}={value}" for name, value in variables.items())]


class Meerkat(Server):
    PLUGINS = ("avatar blocking bookmarks caps carbons csi disco fast last mam mds message offline ping "
               "presence private pubsub push roster sm stanza-id time vcard vcard4 version").split()

    def default_config(self) -> dict[str, Any]:
        plugins: dict[str, Any] = {name: {} for name in self.PLUGINS}
        plugins["muc"] = {"message_rate": 0, "presence_rate": 0, "is_public": True, "is_persistent": False}
        plugins["register"] = {"registration": True, "password_min": 1, "per_address": 1000000,
                               "total": 1000000}
        return {
            "server": {"workers": 1, "data_dir": self.path("data"), "run_dir": self.folder,
                       "control_socket": self.path("ctl"),
                       "plugin_dirs": [os.path.join(self.build, "modules")]},
            "log": {"level": "notice"},
            "limits": {"preauth_per_address": 0, "password_hashes": 100000},
            "host_types": {"people": {"auth": ["internal"], "plugins": plugins}},
            "domains": {DOMAIN: {"type": "people", "certificate": self.certs}},
            "listeners": [{"kind": "c2s", "address": "127.0.0.1", "port": self.port_tls, "tls": "direct"}],
        }


class Peer(others.Other):
    """Another server, which runs in the system that is installed under `root`."""

    # The mounts end with the server's namespace.
    CHROOT = """
        mount -t tmpfs tmpfs "$0/tmp"
        mkdir -p "$0$PWD"
        for path in /dev /proc /etc/hosts /etc/nsswitch.conf "$PWD"; do mount --rbind "$path" "$0$path"; done
        exec unshare --root "$0" --wd "$PWD" "$@"
    """
    # The pattern of a file that it needs.
    NEEDS: str

    def __init__(self, root: str = "/", database: Database | None = None) -> None:
        self.root, self.database = root, database
        with tempfile.TemporaryDirectory(prefix="mk-certs-") as folder:
            made = os.path.join(folder, "certs")
            certs.make(made, DOMAIN, "*." + DOMAIN)
            super().__init__(DOMAIN, "127.0.0.1", made, os.path.join(made, "fullchain.pem"))
        self.port_tls = self.port
        os.mkdir(self.path("data"))

    @property
    def pid(self) -> int:
        return int(self.process.pid)

    @classmethod
    def find(cls, root: str) -> str | None:
        return next(glob.iglob(cls.NEEDS, root_dir=root), None)

    def run(self, *words: str, **environment: str) -> None:
        chroot = () if self.root == "/" else ("sh", "-ec", self.CHROOT, self.root)
        super().run(*chroot, *words, **environment)

    def start(self) -> None:
        raise NotImplementedError

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()


class Prosody(Peer):
    NEEDS = "usr/bin/prosody"
    MODULES = ("blocklist bookmarks carbons csi_simple disco mam pep ping private register roster "
               "saslauth smacks tls vcard4 vcard_legacy").split()
    # More lines of its configuration.
    GLOBAL_SETTINGS = COMPONENTS = ""

    def start(self) -> None:
        tls = f'{{ certificate = "{self.pem}", key = "{self.pem}" }}'
        storage = f"""
storage = "sql"
sql = {{ driver = "PostgreSQL", host = "127.0.0.1", port = {self.database.port}, database = "postgres",
        username = "test" }}""" if self.database else ""
        config = self.write("prosody.cfg.lua", f"""{storage}
run_as_root = true
data_path = "{self.path("data")}"
certificates = "{self.folder}"
log = {{ warn = "*console" }}
network_backend = "epoll"
gc = {{ mode = "generational" }}
interfaces = {{ "127.0.0.1" }}
c2s_ports = {{}}
c2s_direct_tls_ports = {{ {self.port} }}
ssl = {tls}
c2s_direct_tls_ssl = {tls}
modules_enabled = {{ {", ".join(map(json.dumps, self.MODULES))} }}
modules_disabled = {{ "s2s" }}
authentication = "internal_hashed"
allow_registration = true
default_archive_policy = true
smacks_max_queue_size = 10000
{self.GLOBAL_SETTINGS}
VirtualHost "{DOMAIN}"
Component "conference.{DOMAIN}" "muc"
    modules_enabled = {{ "muc_mam" }}
{self.COMPONENTS}
""")
        self.run("prosody", "--config", config, "-F")


class Ejabberd(Peer):
    NEEDS = "usr/lib/*/ejabberd-*/ebin/ejabberd.app"
    MODULES: dict[str, dict[str, Any]] = {
        **{name: {} for name in ("adhoc blocking caps carboncopy client_state disco last offline ping "
                                 "privacy private push vcard vcard_xupdate").split()},
        "mam": {"default": "always", "assume_mam_usage": True},
        "muc": {"access_create": "all", "access_persistent": "all", "default_room_options": {"mam": True}},
        "pubsub": {"plugins": ["flat", "pep"]},
        "register": {"access": "all", "ip_access": "all"},
        "roster": {"versioning": True},
        "stream_mgmt": {"max_ack_queue": 100000},
    }

    def storage(self) -> dict[str, Any]:
        if not self.database:
            return {}
        if not self.database.psql("SELECT to_regclass('users')"):
            with open(os.path.join(self.root, "usr/share/ejabberd/sql/pg.sql")) as schema:
                self.database.psql(schema.read())
        return {"sql_type": "pgsql", "sql_server": "127.0.0.1", "sql_port": self.database.port,
                "sql_database": "postgres", "sql_username": "test", "default_db": "sql", "auth_method": "sql"}

    def start(self) -> None:
        libraries = f"/{self.find(self.root)}".partition("/ejabberd-")[0]
        config = self.write("ejabberd.yml", json.dumps({
            **self.storage(),
            "hosts": [DOMAIN], "loglevel": "warning", "certfiles": [self.pem], "acme": {"auto": False},
            "s2s_access": "none", "auth_password_format": "scram", "registration_timeout": "infinity",
            "listen": [{"module": "ejabberd_c2s", "ip": "127.0.0.1", "port": self.port, "tls": True,
                        "shaper": "none", "backlog": 4096}],
            "modules": {"mod_" + name: settings for name, settings in self.MODULES.items()}}, indent=1))
        self.write("log", "")
        self.run("erl", "-noinput", "+S", "1", *NO_BUSY_WAIT, "-mnesia", "dir", f'"{self.path("data")}"',
                 "-s", "ejabberd", "-eval", 'io:format("ejabberd is ready~n").', HOME=self.folder,
                 ERL_LIBS=libraries, ERL_CRASH_DUMP="/dev/null", EJABBERD_CONFIG_PATH=config,
                 EJABBERD_LOG_PATH=self.path("ejabberd.log"))
        self.wait("ejabberd is ready")


class MongooseIM(Peer):
    """A node of a release that includes Erlang. The release's folder is only read.

    To save it work, it has no block lists, for which it would query the database at each stanza, and no
    search in archives. Its connections hibernate after two seconds of silence, not after each stanza. It has
    rules for push notifications, without which it would query the database for each recipient who is online.
    """

    NEEDS = "lib/mongooseim-*/priv/pg.sql"
    PUSH_CONDITIONS = ", ".join(f'{{ body = "non_empty", {condition} }}' for condition in (
        'event = "msg", user_status = "offline"',
        'event = "msg", user_status = "online", client_state = "inactive"',
        'event = "unack_msg"'))
    MODULES = {
        **dict.fromkeys("adhoc cache_users caps carboncopy csi disco ping presence register time "
                        "version".split(), ""),
        **dict.fromkeys("last offline private pubsub vcard".split(), 'backend = "rdbms"'),
        "event_pusher": 'push.backend = "rdbms", push.rules = '
                        f'[{{ action = "push", content = "message", conditions = [{PUSH_CONDITIONS}] }}]',
        "mam": "full_text_search = false, async_writer = { enabled = true }, pm = {}, muc = {}",
        "muc": 'backend = "rdbms", online_backend = "cets"',
        "roster": 'backend = "rdbms", versioning = true, store_current_id = true',
        "stream_management": 'backend = "cets", buffer_max = 100000, ack_freq = 10',
    }
    # Waits until each replicated table is on this number of nodes.
    AWAIT_NODES = """spawn(fun Wait() ->
        case lists:usort([length(N) || #{nodes := N} <- cets_discovery:info(mongoose_cets_discovery)]) of
            [%d] -> io:format("all nodes have ~s~n", [joined]);
            _ -> timer:sleep(100), Wait()
        end end)."""

    def __init__(self, release: str, database: Database, cluster_size: int, epmd_port: int,
                 cookie: str) -> None:
        super().__init__(database=database)
        self.cluster_size, self.epmd_port = cluster_size, epmd_port
        for folder in "bin", "etc":
            shutil.copytree(os.path.join(release, folder), self.path("release", folder))
        for folder in "lib", "releases", *glob.glob("erts-*", root_dir=release):
            os.symlink(os.path.join(release, folder), self.path("release", folder))
        self.write("release/etc/vm.dist.args",
                   "-start_epmd false\n-kernel inet_dist_use_interface {127,0,0,1}\n")
        # The frequent full garbage collections are from the release's own vm.args, and save it much memory.
        self.write("release/etc/vm.args", f"-sname node{self.port}@localhost\n-setcookie {cookie}\n"
                                          f"+S 1 {' '.join(NO_BUSY_WAIT)}\n-env ERL_FULLSWEEP_AFTER 2\n")
        self.write("release/etc/mongooseim.toml", f"""
[general]
loglevel = "error"
hosts = ["{DOMAIN}"]
default_server_domain = "{DOMAIN}"
registration_timeout = "infinity"
sm_backend = "cets"
component_backend = "cets"
s2s_backend = "cets"
[internal_databases.cets]
[s2s]
default_policy = "deny"
[[listen.c2s]]
ip_address = "127.0.0.1"
port = {self.port}
backlog = 4096
state_timeout = 300000
backwards_compatible_session = false
hibernate_after = 2000
tls = {{ mode = "tls", verify_mode = "none", certfile = "{self.pem}", keyfile = "{self.pem}" }}
[auth]
password = {{ format = "scram", hash = ["sha"], scram_iterations = 4096 }}
[auth.rdbms]
[outgoing_pools.rdbms.default]
workers = 5
[outgoing_pools.rdbms.default.connection]
driver = "pgsql"
host = "127.0.0.1"
port = {database.port}
database = "postgres"
username = "test"
password = "none"
[modules]
""" + "".join(f"mod_{name} = {{{settings}}}\n" for name, settings in self.MODULES.items()))

    def start(self) -> None:
        """Returns when the cluster is complete, so all nodes must be started at the same time."""
        self.run(self.path("release/bin/mongooseim"), "foreground", "-eval",
                 self.AWAIT_NODES % self.cluster_size, HOME=self.folder, ERL_EPMD_PORT=str(self.epmd_port))
        self.wait("all nodes have joined")

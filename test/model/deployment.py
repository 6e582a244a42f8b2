"""The server under test and what surrounds it. Only this module knows how many processes there are."""

import atexit
import concurrent.futures
import contextlib
import functools
import json
import os
import shutil
import socket
import tempfile
import time

import mk
import mk.plugins
from mk import certs, component, database, sim
from mk.client import TIMEOUT
from mk.hook import Hook
from mk.server import DOMAIN, OTHER

from .cast import ACCOUNTS, ADDRESS, MEMBERS, PERSISTENT, SECRET, owner
from .failure import Failure

# What differs from the plugins of the default test server.
PLUGINS = {
    "component": {"secret": SECRET},
    "inbox": {"groupchat": ["muc", "muclight"]},
    "internal": {"iterations": 4096, "hashes": ["SHA-256"]},      # the cheapest passwords
    "muc-light": {"all_can_invite": True},
    "push": {"body": True, "sender": True},
    # No step waits for a timeout, so none may fire on a slow machine.
    "sm": {"resume_timeout": "1h", "ack_timeout": "1h"},
}


@functools.lru_cache(None)
def certificate():
    folder = tempfile.mkdtemp(prefix="mk-model-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return certs.make(folder, DOMAIN, OTHER, "*." + DOMAIN, "*." + OTHER, days=3650)


def request(server, command, /, **args):
    try:
        return server.request(command, **args)
    except json.JSONDecodeError:
        return {"ok": False, "error": "no answer"}


def ctl(server, command, /, **args):
    """The rows of a command that must succeed."""
    answer = request(server, command, **args)
    if not answer["ok"]:
        raise Failure("command", "%s %s: %s" % (command, args, answer["error"]))
    return answer.get("rows", [])


def plugins_of(server):
    return server.config["host_types"]["people"]["plugins"]


def change_a_setting(server):
    """One that no story depends on, so that a reload reconfigures a plugin."""
    sm = plugins_of(server)["sm"]
    plugins_of(server)["sm"] = dict(sm, request_every=13 - sm.get("request_every", 10))
    server.write_config()


def set_workers(servers, workers):
    """Also lets storage's threads and connections follow them. Servers beyond `workers` stay as they are."""
    for server, n in zip(servers, workers):
        server.config["server"].update(workers=n, jobs=0)


class OneServer:
    """plugins: {name: settings} that replace the usual ones; None leaves a plugin out.

    Methods with the argument `domain` act on the server of that domain; with None, on all servers."""

    DOMAINS = [(DOMAIN, OTHER)]  # of each server

    def __init__(self, storage, plugins):
        self.sink, self.proxy, self.servers = Hook(), None, {}
        for domains in self.DOMAINS:
            self.servers.update(dict.fromkeys(domains, self._configure(domains, storage, plugins)))

    def _configure(self, domains, storage, plugins):
        folder = tempfile.mkdtemp(prefix="mk-")
        shutil.copytree(certificate(), os.path.join(folder, "certs"))
        server = mk.Server(folder=folder)
        server.own_folder = True
        server.inside = contextlib.nullcontext       # clients connect within this context
        component.listen(server)
        wanted = {**mk.plugins.defaults(first=True), **PLUGINS, "events": {"url": self.sink.url}, **plugins}
        config = server.config
        config["host_types"] = {"people": {
            "auth": ["internal"], "plugins": {k: v for k, v in wanted.items() if v is not None}}}
        config["domains"] = {d: config["domains"][d] for d in domains}
        config["storage"] = {"default": storage, "journal": {"segment": "1MB"}}
        chosen = os.environ.get("MEERKAT_TEST_STORAGE", "")
        if storage == "sqlite" and chosen.startswith(("cassandra", "dqlite", "sqlite,")):
            config["storage"].update(server.storage())
        elif storage != "sqlite":
            db = database.shared(storage)
            self.proxy = database.Proxy(db)
            config["storage"]["backends"] = {
                storage: db.settings_for(os.path.basename(folder), host=self.proxy.host)}
        return server

    def nodes(self, domain=None):
        return [self.servers[domain]] if domain else list(dict.fromkeys(self.servers.values()))

    def machine_of(self, server):
        """Its number in a simulation."""
        return self.nodes().index(server) + 1

    def _start_server(self, server):
        with sim.machine(self.machine_of(server)) if sim.is_active() else contextlib.nullcontext():
            server.start()

    def _start_servers(self):
        for server in self.nodes():
            self._start_server(server)

    def start(self):
        self._start_servers()
        self.ctl("account register", jid="host@" + DOMAIN, password=SECRET)
        self.ctl("muc create", room=ADDRESS[PERSISTENT], owner="host@" + DOMAIN)

    def add_members(self):
        for name in MEMBERS:
            self.ctl("muc affiliation", room=ADDRESS[PERSISTENT], jid=ADDRESS[name], affiliation="member")

    def node_for(self, device):
        """The mk.Server to which a device connects next."""
        return self.servers[ACCOUNTS[owner(device)]]

    def server_for(self, domain, account=None):
        """The mk.Server that takes commands about a domain, or about an account there."""
        return self.servers[domain]

    def home_server(self, name):
        """The mk.Server that stores an account or a room."""
        return self.server_for(ACCOUNTS.get(name, DOMAIN), ADDRESS[name])

    def addresses_at(self, server):
        """The accounts and rooms of a server."""
        return [a for name, a in ADDRESS.items() if self.servers[ACCOUNTS.get(name, DOMAIN)] is server]

    def fence_links(self, addresses):
        """Returns when what the servers have sent to each other has arrived at these addresses."""

    def request(self, command, domain=DOMAIN, **args):
        return request(self.server_for(domain, args.get("jid")), command, **args)

    def ctl(self, command, domain=DOMAIN, **args):
        return ctl(self.server_for(domain, args.get("jid")), command, **args)

    def reload(self, domain):
        for server in self.nodes(domain):
            change_a_setting(server)
            self.ctl("reload", next(iter(server.config["domains"])))

    def upgrade(self, domain):
        """Several servers do it at the same time."""
        domains = [next(iter(server.config["domains"])) for server in self.nodes(domain)]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(functools.partial(self.ctl, "upgrade"), domains))

    def restart(self, domain):
        for server in self.nodes(domain):
            server.stop()
            self._start_server(server)

    def kill(self):
        for server in self.nodes():
            server.kill()

    def start_after_kill(self):
        if self.proxy:
            self.proxy.refuse = False
        self._start_servers()

    def database_away(self):
        self.proxy.refuse = True
        self.proxy.cut()

    def database_back(self):
        """Returns when the server uses the database again."""
        self.proxy.refuse = False
        deadline = time.monotonic() + TIMEOUT
        while not self.request("account count")["ok"]:
            if time.monotonic() > deadline:
                raise Failure("database", "the server does not use the database again")
            time.sleep(0.02)

    def _close_sink(self):
        self.sink.socket.shutdown(socket.SHUT_RDWR)      # ends the poll that shutdown() waits for
        self.sink.shutdown()
        self.sink.server_close()

    def close(self):
        try:
            if self.proxy:
                self.proxy.refuse = False
            with contextlib.ExitStack() as stack:
                for server in self.nodes():
                    stack.callback(server.close)
        finally:
            self._close_sink()
            if self.proxy:
                self.proxy.close()

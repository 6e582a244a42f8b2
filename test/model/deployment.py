"""The server under test and what surrounds it. Only this module knows how many processes there are."""

import atexit
import functools
import json
import os
import shutil
import socket
import tempfile
import time

import mk
import mk.plugins
from mk import certs, component, database
from mk.client import TIMEOUT
from mk.hook import Hook
from mk.server import DOMAIN, OTHER

from .cast import ADDRESS, MEMBERS, PERSISTENT
from .failure import Failure

SECRET = "secret"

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
    return certs.make(folder, DOMAIN, OTHER)


class OneServer:
    """plugins: {name: settings} that replace the usual ones; None leaves a plugin out."""

    scope = "server"             # which entries of known_faults.py apply

    def __init__(self, storage, plugins):
        folder = tempfile.mkdtemp(prefix="mk-")
        shutil.copytree(certificate(), os.path.join(folder, "certs"))
        self.server = mk.Server(folder=folder)
        self.server.own_folder = True
        self.sink, self.proxy = Hook(), None
        component.listen(self.server)
        wanted = {**mk.plugins.defaults(first=True), **PLUGINS, "events": {"url": self.sink.url}, **plugins}
        config = self.server.config
        config["host_types"] = {"people": {
            "auth": ["internal"], "plugins": {k: v for k, v in wanted.items() if v is not None}}}
        config["domains"] = {d: config["domains"][d] for d in (DOMAIN, OTHER)}
        config["storage"] = {"default": storage, "journal": {"segment": "1MB"}}
        if storage != "sqlite":
            db = database.shared(storage)
            self.proxy = database.Proxy(db)
            config["storage"]["backends"] = {
                storage: db.settings_for(os.path.basename(folder), host=self.proxy.host)}

    def start(self):
        self.server.start()
        self.ctl("account register", jid="host@" + DOMAIN, password=SECRET)
        self.ctl("muc create", room=ADDRESS[PERSISTENT], owner="host@" + DOMAIN)

    def add_members(self):
        for name in MEMBERS:
            self.ctl("muc affiliation", room=ADDRESS[PERSISTENT], jid=ADDRESS[name], affiliation="member")

    def node_for(self, name):
        """The mk.Server to which a device or the push service connects next."""
        return self.server

    def request(self, command, **args):
        """Speaks meerkatctl's protocol, which saves a process for each command."""
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(2 * TIMEOUT)
            s.connect(self.server.path("ctl"))
            s.sendall(json.dumps({"command": command, "args": args}).encode() + b"\n")
            with s.makefile() as f:
                return json.loads(f.readline() or '{"ok": false, "error": "no answer"}')

    def ctl(self, command, **args):
        answer = self.request(command, **args)
        if not answer["ok"]:
            raise Failure("command", "%s %s: %s" % (command, args, answer["error"]))
        return answer.get("rows", [])

    def reload(self):
        """With a changed setting that no story depends on, so that a plugin is reconfigured."""
        sm = self.server.config["host_types"]["people"]["plugins"]["sm"]
        self.server.config["host_types"]["people"]["plugins"]["sm"] = dict(
            sm, request_every=13 - sm.get("request_every", 10))
        self.server.write_config()
        self.ctl("reload")

    def upgrade(self):
        self.ctl("upgrade")

    def restart(self):
        self.server.restart()

    def kill(self):
        """kill -9, and a new start."""
        self.server.kill()
        if self.proxy:
            self.proxy.refuse = False
        self.server.start()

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

    def close(self):
        try:
            if self.proxy:
                self.proxy.refuse = False
            self.server.close()
        finally:
            self.sink.socket.shutdown(socket.SHUT_RDWR)      # ends the poll that shutdown() waits for
            self.sink.shutdown()
            self.sink.server_close()
            if self.proxy:
                self.proxy.close()

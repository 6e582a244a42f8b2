"""Three regions that serve both domains. The rooms are in the first."""

import concurrent.futures
import contextlib
import time

import mk.plugins
from mk import component
from mk.client import TIMEOUT
from mk.hook import Hook
from mk.regions import Regions
from mk.server import DOMAIN

from .cast import ADDRESS, HOMES, PERSISTENT, SECRET, name_of, owner
from .deployment import PLUGINS, OneServer, change_a_setting, plugins_of
from .failure import Failure
from .federation import Probe


class ThreeRegions(OneServer):
    """carried: each laptop connects to another region than its account's home."""

    def __init__(self, plugins, carried):
        self.sink, self.proxy, self.carried = Hook(), None, carried
        wanted = {**mk.plugins.defaults(first=True), **PLUGINS, "events": {"url": self.sink.url}, **plugins}

        def prepare(server):
            server.inside = contextlib.nullcontext
            component.listen(server)
            on = {name: settings for name, settings in wanted.items() if settings is not None}
            server.config["host_types"] = {"people": {
                "auth": ["internal"], "plugins": {"region": plugins_of(server)["region"], **on}}}
            server.config["domains"] = {d: settings for d, settings in server.config["domains"].items()
                                        if d in self.DOMAINS[0]}
            server.config["storage"] = {"default": "sqlite", "journal": {"segment": "1MB"}}

        self.regions = Regions(3, prepare=prepare)
        self.probes = [Probe(server, DOMAIN, "probe-" + server.region) for server in self.nodes()]

    def nodes(self, domain=None):
        return self.regions.servers

    def start(self):
        self._start_servers()
        for server in self.nodes()[1:]:
            self.regions.join([server])
        self.regions.until_linked()
        for probe in self.probes:
            probe.server.command("account register", jid=probe.account.jid, password=SECRET)
            probe.connect()
        self.ctl("account register", jid="host@" + DOMAIN, password=SECRET)
        self.ctl("muc create", room=ADDRESS[PERSISTENT], owner="host@" + DOMAIN)

    def node_for(self, device):
        home = HOMES[owner(device)]
        return self.regions[(home + 1) % 3 if self.carried and device.endswith("/laptop") else home]

    def server_for(self, domain, account=None):
        return self.regions[HOMES.get(name_of(account), 0)]

    def ctl(self, command, domain=DOMAIN, **args):
        """The name of a removed account is free only when all regions have erased it."""
        deadline = time.monotonic() + TIMEOUT
        while command == "account register":
            answer = self.request(command, domain, **args)
            if answer["ok"]:
                return []
            if time.monotonic() > deadline:
                raise Failure("command", "%s %s: %s" % (command, args, answer["error"]))
            time.sleep(0.05)
        return super().ctl(command, domain, **args)

    def addresses_at(self, server):
        return [a for name, a in ADDRESS.items() if self.regions[HOMES.get(name, 0)] is server]

    def fence_links(self, addresses):
        for probe in self.probes:
            probe.fence(sorted(addresses.difference(self.addresses_at(probe.server))))

    def _link(self):
        self.regions.until_linked()
        for probe in self.probes:
            probe.connect()

    def reload(self, domain):
        for server in self.nodes():
            change_a_setting(server)
            server.command("reload")

    def upgrade(self, domain):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda server: server.command("upgrade"), self.nodes()))
        self._link()

    def restart(self, domain):
        super().restart(domain)
        self._link()

    def start_after_kill(self):
        super().start_after_kill()
        self._link()

    def close(self):
        for probe in self.probes:
            probe.close()
        try:
            self.regions.close()
        finally:
            self._close_sink()

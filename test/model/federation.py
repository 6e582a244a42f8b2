"""Two servers with one domain each, which talk to each other by s2s."""

import os
import time

from mk import NS, Account, Client
from mk.client import TIMEOUT
from mk.server import DOMAIN, OTHER

from .cast import SECRET
from .connection import Connection
from .deployment import OneServer, certificate, plugins_of
from .failure import Failure


class Probe(Connection):
    """A client without presence. Its requests to the other server, and their answers, take the same streams
    as the stanzas of the story."""

    def __init__(self, server, domain, user="probe"):
        super().__init__()
        self.name, self.account = "%s at %s" % (user, domain), Account(user, domain, SECRET)
        self.server = server

    def connect(self):
        self.close()
        self.client = Client(self.server, self.account)
        self.client.connect(self.server.port_plain)
        self.client.open()
        self.client.plain()
        self.client.bind("probe")

    def close(self):
        if self.client:
            self.client.kill()

    def handle(self, el):
        pass


class TwoServers(OneServer):
    DOMAINS = [(DOMAIN,), (OTHER,)]

    def __init__(self, storage, plugins):
        super().__init__(storage, plugins)
        self.probes = [Probe(server, domain) for domain, server in self.servers.items()]
        places = {}
        for domain, server in self.servers.items():
            port = server.new_port()
            server.config["listeners"].append(
                {"kind": "s2s", "address": "127.0.0.1", "port": port, "tls": "starttls"})
            places[domain] = {"connect": ["127.0.0.1:%d" % port]}
        for domain, other in (DOMAIN, OTHER), (OTHER, DOMAIN):
            plugins_of(self.servers[domain])["s2s"] = {
                "trusted": os.path.join(certificate(), "fullchain.pem"), "retry": "1s", "queue_time": "1h",
                "domains": {other: places[other], "*." + other: places[other]}}

    def start(self):
        super().start()
        for probe in self.probes:
            self.ctl("account register", probe.account.domain, jid=probe.account.jid, password=SECRET)
            probe.connect()

    def _link(self):
        """A server that has found the other one down refuses stanzas for it until its next attempt."""
        deadline = time.monotonic() + TIMEOUT
        for probe, other in zip(self.probes, (OTHER, DOMAIN)):
            probe.connect()
            while probe.iq("get", "<ping xmlns='%s'/>" % NS.PING, other).get("type") != "result":
                if time.monotonic() > deadline:
                    raise Failure("no link", "%s does not reach %s" % (probe.name, other))
                time.sleep(0.05)

    def fence_links(self, addresses):
        for probe, other in zip(self.probes, reversed(self.nodes())):
            probe.fence(sorted(addresses.intersection(self.addresses_at(other))))

    def restart(self, domain):
        super().restart(domain)
        self._link()

    def start_after_kill(self):
        super().start_after_kill()
        self._link()

    def close(self):
        for probe in self.probes:
            probe.close()
        super().close()

"""Requests that succeed one after the other also succeed together.

Each writing request and command x 40 at once that share something x SQLite, PostgreSQL and three nodes. Two
domains get the same requests: one in turn, and the other at once. The whole table runs with CI_FULL=1.
"""

import contextlib
import itertools
import os
import re
import zlib
from concurrent.futures import ThreadPoolExecutor

import pytest

import mk
from mk import database, to_str
from mk.nodes import Nodes
from mk.pubsub import ENTRY, PUBSUB, Node, items, ok
from support.burst_steps import VALUES, Command, families

pytestmark = pytest.mark.real_time("needs threads that run at the same time, and a database server")
N, PARTS, THREADS = 40, 8, 16
SHARED = ("owner", "contact", "room", "domain")
QUICK = {"pubsub": ["owner"], "roster": ["owner", "contact"], "muc-light": ["room"], "chat": ["owner"]}
PLUGINS = {"s2s": mk.off("all traffic stays on this server"), "invite": {"accounts": True, "per_user": N},
           "mam": {"user_deletion": True}, "register": {"without_tls": True}}
numbers = itertools.count()


@contextlib.contextmanager
def servers_of(kind, **plugins):
    changes = {"server": {"jobs": THREADS, "workers": 4, "watchdog": "60s"},
               "host_types": {"people": {"plugins": PLUGINS | plugins}}}
    if kind == "nodes":
        with contextlib.closing(Nodes(3, changes, db=database.shared("pgsql"))) as nodes:
            for s in nodes:
                s.config["storage"]["backends"]["pgsql"]["threads"] = THREADS
                s.add_http()
            yield list(nodes.start())
        return
    with contextlib.closing(mk.Server(changes)) as s:
        main = (database.shared(kind).settings_for(os.path.basename(s.folder)) if kind == "pgsql"
                else {"plugin": "sqlite", "synchronous": "normal"})
        s.config["storage"] = {"default": "main", "backends": {"main": main | {"threads": THREADS}}}
        s.add_http()
        yield [s.start()]


class Site:
    """A new domain, whose accounts are made and logged in when a request needs them."""

    def __init__(self, servers, descriptors, shared):
        self.servers, self.shared, self.number = servers, shared, next(numbers)
        self.domain, self.args = "d%d.test" % self.number, {c["name"]: c["args"] for c in descriptors}
        self.accounts, self.clients = {}, {}
        self.fields = [dict(id=1, token="-", url="-", cursor="1") for _ in range(N)]
        servers[0].command("domain add", domain=self.domain, type="people")
        for s in servers[1:]:
            s.command("domain refresh")

    def names(self, k):
        user = "u%d@%s" % (0 if self.shared == "owner" else k + 1, self.domain)
        other = "u%d@%s" % (0 if self.shared == "contact" else (k + 1) % N + 1, self.domain)
        thing, owner = (0, "u0@" + self.domain) if self.shared == "room" else (k, user)
        return dict(self.fields[k], k=k, domain=self.domain, user=user, local=user.partition("@")[0],
                    other=other, room="r%d@conference.%s" % (thing, self.domain), room_owner=owner,
                    light="r%d@muclight.%s" % (thing, self.domain), node="n%d" % thing, node_owner=owner,
                    group="g%d" % thing, ip="2001:db8:%x:%x::1" % (self.number, k))

    def fill(self, text, k):
        text = text.format_map(self.names(k)) if isinstance(text, str) else text
        for local in re.findall(r"\b(u\d+)@", str(text)):
            if local not in self.accounts:
                self.accounts[local] = self.servers[0].account(local, self.domain, "a long secret")
        return text

    def client(self, jid):
        if jid not in self.clients:
            s = self.servers[len(self.clients) % len(self.servers)]
            c = self.clients[jid] = s.client(self.accounts[jid.partition("@")[0]])
            c.connect(s.port_plain).open()
            c.plain()
            c.bind("desk")
        return self.clients[jid]

    def command(self, step, k):
        args = {a["name"]: VALUES.get(a["name"], "1" if a["type"] == "integer" else "word{k}")
                for a in self.args[step.name] if not a["optional"]} | step.args
        args = {name: self.fill(value, k) for name, value in args.items()}

        def call():
            answer = self.servers[k % len(self.servers)].request(step.name, **args)
            for row in answer.get("rows", [])[:1]:
                self.fields[k].update({key: row[key] for key in self.fields[k] if key in row})
            return answer.get("error")
        return call

    def errors(self, step, together):
        """Makes the N calls."""
        if isinstance(step, Command):
            calls = [self.command(step, k) for k in range(N)]
            with ThreadPoolExecutor(N if together else 1) as pool:
                return list(filter(None, pool.map(lambda call: call(), calls)))
        requests = [(self.client(self.fill(step.by, k)), "b%d" % next(numbers), self.fill(step.to, k),
                     self.fill(step.payload, k)) for k in range(N)]
        answers = []
        for batch in [requests] if together else [[r] for r in requests]:
            for c, id_, to, payload in batch:
                c.send("<iq type='set' id='%s'%s>%s</iq>" % (id_, " to='%s'" % to if to else "", payload))
            answers += [c.answer(id_) for c, id_, _, _ in batch]
        return [to_str(mk.child(a, "error")) for a in answers if a.get("type") == "error"]

    def close(self):
        for c in self.clients.values():
            c.kill()


def check_table(kind, sharings_of):
    faults = []
    with servers_of(kind, chat={}) as servers:
        descriptors = servers[0].command("commands")["rows"]
        for family, steps in families(descriptors).items():
            never = {step.name: None for step in steps if sharings_of(family) == SHARED}
            for shared in sharings_of(family):
                one, other = (Site(servers, descriptors, shared) for _ in range(2))
                with contextlib.closing(one), contextlib.closing(other):
                    for step in steps:
                        in_turn, together = one.errors(step, False), other.errors(step, True)
                        if len(together) > len(in_turn):
                            faults.append("%s, one %s: %d errors, but %d in turn: %s" % (
                                step.name, shared, len(together), len(in_turn), sorted(set(together))[:3]))
                        if len(in_turn) < N:
                            never.pop(step.name, None)
                        elif step.name in never:
                            never[step.name] = in_turn[0]
            faults += ["%s never succeeds; see support/burst_steps.py: %s" % x for x in never.items()]
    assert not faults, "\n".join(faults)


@pytest.mark.parametrize("kind", ["sqlite", "pgsql"])
def test_a_share_of_the_table(kind):
    check_table(kind, lambda family: QUICK.get(family, []))


@pytest.mark.heavy
@pytest.mark.parametrize("part", range(PARTS))
@pytest.mark.parametrize("kind", ["sqlite", "pgsql", "nodes"])
def test_the_whole_table(kind, part):
    check_table(kind, lambda family: SHARED if zlib.crc32(family.encode()) % PARTS == part else ())


def check_quota(servers):
    """Publishes 120 items to 40 nodes of one creator, who has room for 100. Returns the errors."""
    c = servers[0].client(servers[0].account()).login()
    nodes, ids = [Node("pubsub." + servers[0].domain, "n%d" % k) for k in range(N)], range(3 * N)
    for node in nodes:
        ok(node.create(c))
    for k in ids:
        c.send("<iq type='set' id='p%d' to='%s'><pubsub xmlns='%s'><publish node='n%d'><item>%s</item>"
               "</publish></pubsub></iq>" % (k, nodes[0].at, PUBSUB, k % N, ENTRY % ("x" * 985)))
    errors = [mk.child(a, "error") for a in (c.answer("p%d" % k) for k in ids) if a.get("type") == "error"]
    assert sum(len(items(node.items(c))) for node in nodes) == len(ids) - len(errors) <= 100
    c.close()
    return [mk.name(e[0]) for e in errors]


@pytest.mark.parametrize("kind", ["sqlite", "nodes"])
def test_a_burst_fills_the_quota_exactly(kind):
    with servers_of(kind, pubsub={"service_quota": "100KB"}) as servers:
        assert check_quota(servers) == ["resource-constraint"] * 20

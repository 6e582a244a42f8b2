"""What a client has sent before its stream ends takes effect, in order.

Pairs of stanzas x the way of ending x one node or three. A pair that is written at once with the end must
show others the same as that pair with a wait after each stanza. The whole table runs with CI_FULL=1.
"""

import collections
import contextlib
import itertools
import re
import time

import pytest

import mk
from mk import NS, name, text
from mk.bosh import BoshClient
from mk.muc import Room
from mk.nodes import Nodes
from mk.pubsub import PUBSUB, options
from mk.sm import SmClient
from mk.ws import CLOSE, FRAMING, WsClient, frame

pytestmark = pytest.mark.simulated(only=True)

# `mark` differs between the two stanzas of a pair.
KINDS = {
    "chat": "<message to='{stranger}' type='chat'><body>{mark}</body></message>",
    "room": "<message to='{room}' type='groupchat'><body>{mark}</body></message>",
    "private": "<message to='{room}/friend' type='chat'><body>{mark}</body></message>",
    "nick": "<presence to='{room}/{mark}'/>",
    "status": "<presence><status>{mark}</status></presence>",
    "directed": "<presence to='{stranger}'><status>{mark}</status></presence>",
    "request": "<presence to='{stranger}' type='subscribe'/>",
    "profile": "<iq type='set' id='{mark}'><vCard xmlns='vcard-temp'><FN>{mark}</FN></vCard></iq>",
    "publish": "<iq type='set' id='{mark}'><pubsub xmlns='%s'><publish node='notes'><item id='only'>"
               "<note xmlns='mk:test'>{mark}</note></item></publish>%s</pubsub></iq>"
               % (PUBSUB, options(access_model="open")),
    "block": "<iq type='set' id='{mark}'><block xmlns='urn:xmpp:blocking'>"
             "<item jid='{stranger}'/></block></iq>",
}
STORED = {"FN": "<vCard xmlns='vcard-temp'/>",
          "note": "<pubsub xmlns='%s'><items node='notes'/></pubsub>" % PUBSUB}
PAIRS = list(itertools.product(KINDS, KINDS))
AGENT = "<user-agent id='d4565fa7-4d72-4749-b3d3-740edbf87770'/>"
BIND2 = "<bind xmlns='urn:xmpp:bind:0'/>"


def wait():
    """In a simulation, the servers are idle afterwards."""
    time.sleep(1)


class Script:
    """A client over TCP. Each subclass has an end(), which writes the stanzas and ends the stream."""
    client = mk.Client

    def __init__(self, node, account, is_proxied):
        self.is_proxied = is_proxied
        self.c, self.next = self.client(node, account), self.client(node, account)
        self.login()

    def login(self):
        self.c.login("script", mechanism="PLAIN", tls="direct")

    def close(self):
        self.c.kill()
        self.next.kill()


class EndTag(Script):
    def end(self, stanzas):
        self.c.send("".join(stanzas) + "</stream:stream>")


class Fin(Script):
    def end(self, stanzas):
        self.c.send("".join(stanzas))
        self.c.hang_up()


class EndTagAndFin(Fin):
    def end(self, stanzas):
        super().end(stanzas + ["</stream:stream>"])


class ManagedFin(EndTagAndFin):
    """The pings use up the stream's turn, so the rest is unread when the connection ends."""
    client = SmClient

    def login(self):
        super().login()
        self.c.enable()

    def end(self, stanzas):
        super().end(["<iq type='get' id='p'><ping xmlns='%s'/></iq>" % NS.PING] * 40 + stanzas)


class BadXml(Script):
    def end(self, stanzas):
        self.c.send("".join(stanzas) + "<a></b>")


class WebSocketClose(Script):
    client, last = WsClient, frame("<close xmlns='%s'/>" % FRAMING)

    def end(self, stanzas):
        self.c.frames(*map(frame, stanzas), self.last)


class WebSocketCloseFrame(WebSocketClose):
    last = frame(b"\x03\xe8", CLOSE)


class BoshTerminate(Script):
    client = BoshClient

    def end(self, stanzas):
        self.c.post("".join(stanzas), type_="terminate")


class Replaced(Script):
    def write(self, stanzas):
        """Over a proxy, the login could reach the home node first. The answer to <r/> rules that out."""
        self.c.send("<r xmlns='%s'/>" % NS.SM * self.is_proxied + "".join(stanzas))
        if self.is_proxied:
            self.c.until(lambda e: name(e) == "failed")

    def end(self, stanzas):
        self.next.start("direct").plain()
        self.write(stanzas)
        self.next.bind("script")


class ReplacedByBind2(Replaced):
    def login(self):
        self.c.start("direct").sasl2("PLAIN", BIND2, AGENT)

    def end(self, stanzas):
        self.next.start("direct")
        self.write(stanzas)
        self.next.sasl2("PLAIN", BIND2, AGENT)


WAYS = [EndTag, Fin, EndTagAndFin, ManagedFin, BadXml, WebSocketClose, WebSocketCloseFrame, BoshTerminate,
        Replaced, ReplacedByBind2]


class Site:
    def __init__(self, servers):
        self.servers, self.numbers, self.expected = servers, itertools.count(), {}

    def play(self, way, pairs, is_patient=False):
        """What others see of each pair. In a cluster, every second script is not at its account's home."""
        with contextlib.ExitStack() as stack:
            def login(node, account, **kw):
                c = stack.enter_context(mk.Client(node, account))
                return c.login(mechanism="PLAIN", tls="direct", **kw)
            first, last = self.servers[0], self.servers[-1]
            friend, stranger = (login(last, last.account(), presence="") for _ in range(2))
            cells = []
            for pair in pairs:
                number = next(self.numbers)
                account = first.account("s%d" % number)
                room = Room("%s@conference.%s" % (account.user, first.domain))
                is_proxied = first is not last and (number + WAYS.index(way)) % 2 == 1
                if is_proxied:
                    login(self.servers[1], account)
                script = stack.enter_context(contextlib.closing(way(first, account, is_proxied)))
                room.create(friend, "friend")
                friend.send("<presence to='%s' type='subscribe'/>" % account.jid)
                friend.settle(account.jid)
                script.c.send("<presence to='%s' type='subscribed'/>" % friend.bare)
                room.join(script.c, "script")
                cells.append((script, [
                    re.sub(r"^<\w+", r"\g<0> xmlns='jabber:client'", KINDS[kind]).format(
                        stranger=stranger.bare, room=room.jid, mark=mark)
                    for kind, mark in zip(pair, ("one", "two"))]))
            wait()
            friend.barrier()
            if is_patient:
                for k in range(2):
                    for script, stanzas in cells:
                        script.c.send(stanzas[k])
                    wait()
            for script, stanzas in cells:
                script.end([] if is_patient else stanzas)
            wait()
            return dict(zip(pairs, self.seen(friend, stranger, [script.c.account for script, _ in cells])))

    @staticmethod
    def seen(friend, stranger, accounts):
        """For each account, what came from it and from its room, each in order, and what it has stored."""
        seen = collections.defaultdict(lambda: collections.defaultdict(list))
        for who, c in ("friend", friend), ("stranger", stranger):
            for e in c.barrier():
                user, _, rest = e.get("from", "").partition("@")
                domain, _, resource = rest.partition("/")
                nick = resource if domain.startswith("conference.") else None
                seen[user][who, domain].append(
                    (name(e), e.get("type"), nick, text(e, "body"), text(e, "status")))
        for a in accounts:
            for field, query in STORED.items():
                seen[a.user][field] = friend.iq("get", query, to=a.jid).findtext(".//{*}" + field)
        return [dict(seen[a.user]) for a in accounts]

    def check(self, way, pairs):
        if missing := [pair for pair in pairs if pair not in self.expected]:
            self.expected.update(self.play(EndTag, missing, is_patient=True))
        for pair in pairs:
            assert "room" not in pair or "groupchat" in str(self.expected[pair])
        wrong = {pair: (got, self.expected[pair]) for pair, got in self.play(way, pairs).items()
                 if got != self.expected[pair]}
        assert not wrong, "\n".join("%s:\n  got    %s\n  wanted %s" % (p, *both) for p, both in wrong.items())


@pytest.fixture(scope="module", params=[1, 3], ids=["one_node", "three_nodes"])
def site(request):
    changes = {"server": {"workers": 2}}
    with contextlib.closing(Nodes(3, changes) if request.param == 3 else mk.Server(changes)) as made:
        servers = made.servers if request.param == 3 else [made]
        for s in servers:
            s.add_websocket(plain=True)
            s.bosh_port = s.ws_port
        made.start()
        if request.param == 3:
            made.agree()
        yield Site(servers)


@pytest.mark.parametrize("way", WAYS)
def test_share(site, way):
    site.check(way, [("chat", "room"), ("profile", "private"), ("publish", "status"), ("request", "nick")])


@pytest.mark.heavy
@pytest.mark.parametrize("way", WAYS)
def test_all_pairs(site, way):
    for first in KINDS:
        site.check(way, [pair for pair in PAIRS if pair[0] == first])

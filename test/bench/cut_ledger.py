"""The workload of power-cuts, its ledger, and the check of a restarted server against that ledger."""

import collections
import dataclasses
import itertools
import random
import selectors
import time
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple
from xml.etree.ElementTree import Element
from xml.parsers.expat import ExpatError

from mk import NS, Account, AuthFailed, Client, Server, StreamClosed, light, muc, pubsub
from mk.xml import child, element, name, ns, text, to_str
from mk.server import DOMAIN

USERS = ("ann", "ben", "cat", "dan", "eve")
ACCOUNTS = {a.jid: a for a in (Account(user, DOMAIN, "secret") for user in USERS)}
ROOM, LIGHT_ROOM = "hall@conference." + DOMAIN, "team@muclight." + DOMAIN
NODE = "urn:example:notes"
MAM = "urn:xmpp:mam:2"


class Item(NamedTuple):
    """Something that the server has to keep. kind: account, room, roster, pep, archive or delivery."""
    kind: str
    owner: str
    id: str


@dataclasses.dataclass
class Ledger:
    """Numbers are positions in the trace: a client knew this before the event at that position."""
    promised: dict[Item, int] = dataclasses.field(default_factory=dict)
    # Deliveries that the recipient has acknowledged, and which the server may therefore forget.
    confirmed: dict[Item, int] = dataclasses.field(default_factory=dict)
    # Each arrival of a message, with its stanza-id.
    arrivals: list[tuple[int, Item, str | None]] = dataclasses.field(default_factory=list)
    # The payload of each message, roster item and PEP item, by its id.
    texts: dict[str, str] = dataclasses.field(default_factory=dict)

    def due(self, position: int) -> set[Item]:
        return {item for item, at in self.promised.items()
                if at <= position < self.confirmed.get(item, position + 1)}


def log_in(server: Server, jid: str) -> Client:
    client = Client(server, ACCOUNTS[jid]).connect(server.port_plain)
    client.open()
    client.plain()
    client.bind()
    return client


def stanza_id(message: Element) -> str | None:
    """The id that the room gave to its message, or else the recipient's account."""
    by = message.get("from" if message.get("type") == "groupchat" else "to", "").split("/")[0]
    return next((e.get("id") for e in message.iter("{%s}stanza-id" % NS.SID) if e.get("by") == by), None)


# ---- the workload -------------------------------------------------------------------------

class Session:
    """A client with stream management that writes into the ledger what it is promised and what it gets."""

    def __init__(self, workload: "Workload", jid: str, acknowledges: bool) -> None:
        self.ledger, self.position = workload.ledger, workload.position
        self.jid, self.acknowledges = jid, acknowledges
        self.client = log_in(workload.server, jid)
        self.client.send("<enable xmlns='%s' resume='true'/>" % NS.SM)
        self.client.expect("enabled", NS.SM)
        self.sent: list[list[Item]] = []             # for each stanza: what its acknowledgement promises
        self.requests: dict[str, Item] = {}          # what the result of an IQ promises
        self.unconfirmed: list[Item] = []
        self.acknowledged = self.received = 0
        self.is_in_room = False
        self.send("<presence/>")

    def send(self, stanza: str, promises: Iterable[Item] = ()) -> None:
        self.sent.append(list(promises))
        self.client.send(stanza + "<r xmlns='%s'/>" % NS.SM)

    def request(self, payload: str, item: Item) -> None:
        self.requests[item.id] = item
        self.send(element("iq", None, payload, type_="set", id=item.id))

    def read(self) -> None:
        data = self.client.sock.recv(1 << 18)
        assert data, "the server has closed the connection of " + self.jid
        position = self.position()
        self.client.reader.feed(data)
        while event := self.client.reader.pop():
            assert event[0] == "element" and "error" not in (event[1].get("type"), name(event[1])), \
                "%s got %s" % (self.jid, to_str(event[1]) if event[0] == "element" else event[0])
            self.handle(event[1], position)

    def handle(self, el: Element, position: int) -> None:
        self.received += ns(el) == NS.CLIENT
        if (name(el), ns(el)) == ("a", NS.SM):
            h = int(el.attrib["h"])
            for items in self.sent[self.acknowledged:h]:
                self.ledger.promised.update(dict.fromkeys(items, position))
            self.acknowledged = h
        elif (name(el), ns(el)) == ("r", NS.SM) and self.acknowledges:
            for item in self.unconfirmed:
                self.ledger.confirmed.setdefault(item, position)
            self.unconfirmed.clear()
            self.client.send("<a xmlns='%s' h='%d'/>" % (NS.SM, self.received))
        elif name(el) == "iq" and el.get("id") in self.requests:
            self.ledger.promised[self.requests.pop(el.attrib["id"])] = position
        elif name(el) == "message" and el.get("id") in self.ledger.texts:
            self.unconfirmed.append(Item("delivery", self.jid, el.attrib["id"]))
            self.ledger.arrivals.append((position, self.unconfirmed[-1], stanza_id(el)))
        elif name(el) == "message" and child(el, "subject") is not None:
            self.is_in_room = True


class Workload:
    def __init__(self, server: Server, position: Callable[[], int], rng: random.Random) -> None:
        self.server, self.position, self.rng = server, position, rng
        self.ledger = Ledger()
        self.sessions: list[Session] = []

    def set_up(self) -> None:
        for jid, account in ACCOUNTS.items():
            self.server.account(account.user, password=account.password)
            self.ledger.promised[Item("account", jid, "")] = self.position()
        first, *others = ACCOUNTS
        with log_in(self.server, first) as owner:
            muc.Room(ROOM).create(owner, "owner", persistentroom="1")
            self.ledger.promised[Item("room", ROOM, "")] = self.position()
            assert light.Room(LIGHT_ROOM).set(owner, "create", "<occupants>%s</occupants>" % "".join(
                "<user affiliation='member'>%s</user>" % jid for jid in others)) is None
            self.ledger.promised[Item("room", LIGHT_ROOM, "")] = self.position()
            owner.close()

    def run(self, steps: int) -> None:
        """Two people write, one does not acknowledge, one is detached and one is offline; the roles are drawn
        anew each time. Returns in the middle of the traffic."""
        first, second, silent, detached, _ = self.rng.sample(list(ACCOUNTS), len(ACCOUNTS))
        self.sessions = [Session(self, jid, jid != silent) for jid in (first, second, silent, detached)]
        writers = self.sessions[:2]
        for s in writers:
            s.send(element("presence", None, element("x", muc.MUC.JOIN, "<history maxstanzas='0'/>"),
                           to="%s/%s" % (ROOM, s.client.account.user)))
        self.read_until(lambda: all(s.is_in_room for s in writers) and
                        all(s.acknowledged for s in self.sessions))
        self.sessions.pop().client.reset()
        for _ in range(steps):
            self.read_until(lambda: all(len(s.sent) - s.acknowledged < 6 for s in writers))
            pause = time.monotonic() + self.rng.choice((0, 0.002, 0.01, 0.03))
            self.read_until(lambda: time.monotonic() >= pause)
            self.step(self.rng.choice(writers))

    def disconnect(self) -> None:
        for s in self.sessions:
            s.client.kill()

    def read_until(self, is_done: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 60
        with selectors.DefaultSelector() as selector:
            for s in self.sessions:
                selector.register(s.client.sock, selectors.EVENT_READ, s)
            while not is_done():
                assert time.monotonic() < deadline, "no answer; sent and acknowledged: %s" % [
                    (s.jid, len(s.sent), s.acknowledged) for s in self.sessions]
                for key, _ in selector.select(0.001):
                    key.data.read()

    def step(self, s: Session) -> None:
        what = self.rng.choices(("chat", "room", "light", "roster", "pep"), (12, 2, 2, 1, 1))[0]
        id_ = "%s-%04d" % (what, len(self.ledger.texts))
        # Long messages fill journal segments, and span sectors and database pages.
        size = self.rng.choice((10, 100, 700, 6000)) if what != "roster" else 10
        payload = self.ledger.texts[id_] = self.rng.randbytes(size).hex()
        others = [jid for jid in ACCOUNTS if jid != s.jid]
        if what == "roster":
            s.request(element("query", NS.ROSTER, element("item", jid=id_ + "@" + DOMAIN, name=payload)),
                      Item(what, s.jid, id_))
        elif what == "pep":
            s.request("<pubsub xmlns='%s'><publish node='%s'><item id='%s'><note xmlns='%s'>%s</note></item>"
                      "</publish><publish-options>%s</publish-options></pubsub>" % (
                          pubsub.PUBSUB, NODE, id_, NODE, payload,
                          pubsub.form("publish-options", {"max_items": "max"})), Item(what, s.jid, id_))
        else:
            to = {"chat": self.rng.choice(others), "room": ROOM, "light": LIGHT_ROOM}[what]
            archives = [s.jid, to] if what == "chat" else [to]
            recipients = {"chat": [to], "room": [], "light": others}[what]
            s.send(element("message", None, "<body>%s</body>" % payload, to=to, id=id_,
                           type_="chat" if what == "chat" else "groupchat"),
                   [Item("archive", jid, id_) for jid in archives] +
                   [Item("delivery", jid, id_) for jid in recipients])


# ---- the check ----------------------------------------------------------------------------

class Problem(NamedTuple):
    what: str
    item: Item

    def __str__(self) -> str:
        return "%s: %s" % (self.what, " ".join(self.item))


class Check:
    """Reads from a restarted server all that the ledger says it has promised before `position`."""

    def __init__(self, server: Server, ledger: Ledger, position: int) -> None:
        self.server, self.ledger = server, ledger
        self.due = ledger.due(position)
        self.acknowledged = {item.id for item, at in ledger.promised.items() if at <= position}
        self.found: set[Item] = set()
        self.problems: set[Problem] = set()
        self.clients: dict[str, Client] = {}
        # By archive and message: all ids that were seen, and the one in the archive.
        self.stanza_ids: dict[Item, set[str | None]] = collections.defaultdict(set)
        self.archive_ids: dict[Item, str] = {}
        self.first_ids_again = 0
        for at, item, id_ in ledger.arrivals:
            if at <= position:
                self.see_id(item, id_)

    def run(self, patience: float) -> list[Problem]:
        """The journal is replayed while clients log in, so this waits up to `patience` seconds."""
        try:
            self.each(("account",), self.read_account)
            deadline = time.monotonic() + patience
            for attempt in itertools.count():
                self.each(("account",), self.read_deliveries)
                self.each(("account", "room"), self.read_archive)
                if self.due <= self.found or (attempt > 0 and time.monotonic() > deadline):
                    break
                time.sleep(min(0.01 * 2 ** attempt, 0.5))
            self.each(("account",), self.read_deliveries)
        finally:
            for client in self.clients.values():
                client.kill()
        self.compare_ids()
        return sorted(self.problems | {Problem("lost", item) for item in self.due - self.found})

    def each(self, kinds: tuple[str, ...], read: Callable[[str], None]) -> None:
        for item in sorted(item for item in self.due if item.kind in kinds):
            try:
                read(item.owner)
            except (AuthFailed, Refused):
                pass                                 # shows as lost items
            except (StreamClosed, OSError, ExpatError) as e:
                self.problems.add(Problem("broken stream (%s)" % e, item))
                self.clients.pop(item.owner, None)

    def see(self, item: Item, payload: str | None) -> None:
        self.found.add(item)
        if payload != self.ledger.texts.get(item.id):
            self.problems.add(Problem("altered", item))

    def see_id(self, item: Item, id_: str | None) -> None:
        owner = {"room": ROOM, "light": LIGHT_ROOM}.get(item.id.split("-")[0], item.owner)
        self.stanza_ids[Item("archive", owner, item.id)].add(id_)

    def compare_ids(self) -> None:
        """A message has one id for its recipient, however often it is delivered, and in the archive. The one
        exception is in cluster/FAILOVER.md: a cut has undone the new id of an overtaken message."""
        for item, ids in self.stanza_ids.items():
            if len(ids) == 1 or item.id not in self.acknowledged:
                continue
            archived = [self.archive_ids.get(Item("archive", jid, item.id)) for jid in ACCOUNTS]
            kept = self.archive_ids.get(item)
            if len(ids) == 2 and kept and archived.count(kept) == 2 and kept == min(map(str, ids)):
                self.first_ids_again += 1
            else:
                self.problems.add(Problem("another stanza-id", item))

    def read_account(self, jid: str) -> None:
        client = self.clients[jid] = log_in(self.server, jid)
        self.found.add(Item("account", jid, ""))
        client.send("<presence/>")
        for entry in child(client.iq("get", element("query", NS.ROSTER)), "query", NS.ROSTER) or ():
            if entry.get("jid") != LIGHT_ROOM:
                self.see(Item("roster", jid, entry.get("jid").split("@")[0]), entry.get("name"))
        for id_, payload in pubsub.items(pubsub.Node(jid, NODE).items(client)):
            self.see(Item("pep", jid, id_), payload)

    def read_deliveries(self, jid: str) -> None:
        for el in self.clients[jid].barrier() if jid in self.clients else ():
            if name(el) == "message" and text(el, "body"):
                item = Item("delivery", jid, el.get("id", ""))
                self.see(item, text(el, "body"))
                self.see_id(item, stanza_id(el))

    def read_archive(self, owner: str) -> None:
        client = self.clients.get(owner) if owner in ACCOUNTS else next(iter(self.clients.values()), None)
        if client is None:
            return
        seen = set()
        for archive_id, message in archive(client, owner):
            item = Item("archive", owner, message.get("id", ""))
            if text(message, "body"):
                self.see(item, text(message, "body"))
                self.see_id(item, archive_id)
                self.archive_ids[item] = archive_id
                if item in seen:
                    self.problems.add(Problem("twice", item))
                seen.add(item)
        if owner not in ACCOUNTS:
            self.found.add(Item("room", owner, ""))


class Refused(Exception):
    """The server has answered a query with an error."""


def archive(client: Client, owner: str) -> Iterator[tuple[str, Element]]:
    """Ids and messages, page by page. Other stanzas stay for the client's recv."""
    after = ""
    while True:
        page = element("set", muc.MUC.RSM, "<max>250</max>" + after)
        answer = client.iq("set", element("query", MAM, page), to=owner)
        events, client.reader.events = client.reader.events, []
        for event in events:
            result = child(event[1], "result", MAM) if event[0] == "element" else None
            if result is None:
                client.reader.events.append(event)
            elif (message := result.find("*/{%s}message" % NS.CLIENT)) is not None:
                yield result.get("id"), message
        fin = child(answer, "fin", MAM)
        if fin is None:
            raise Refused(to_str(answer))
        last = fin.findtext("*/{%s}last" % muc.MUC.RSM)
        if fin.get("complete") == "true" or element("after", None, last or "") == after:
            return
        after = element("after", None, last or "")

"""A device: a client that keeps what real clients keep, and reports what it sees to a Seen."""

import base64
import hashlib
import socket
import uuid

from mk import NS, Account, AuthFailed, Client, StreamClosed, child, element, name, ns, text, to_str
from mk.blocking import BLOCKING, condition
from mk.client import TIMEOUT

from .cast import ACCOUNTS, ADDRESS, LIGHT_ROOMS, LOCAL, MUC_ROOMS, SECRET, name_of, owner
from .connection import Connection
from .failure import Failure

MAM, RSM = "urn:xmpp:mam:2", "http://jabber.org/protocol/rsm"
INBOX = "erlang-solutions.com:xmpp:inbox:0"
PEP_NODE = "urn:example:mood"

INFO = "<identity category='client' type='phone'/><feature var='%s+notify'/>" % PEP_NODE
CAPS = "<c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='urn:example:model' ver='%s'/>" % (
    base64.b64encode(hashlib.sha1(("client/phone//<%s+notify<" % PEP_NODE).encode()).digest()).decode())


def subscription(item):
    """A roster item as text, such as "from ask"."""
    return " ".join([item.get("subscription", "none")] + ["ask"] * (item.get("ask") is not None)
                    + ["approved"] * (item.get("approved") in ("true", "1")))


class Device(Connection):
    """Phones use TLS, laptops don't. Every device asks for carbons."""

    def __init__(self, device, seen):
        super().__init__()
        self.name, self.account, self.seen = device, owner(device), seen
        self.jid = self.protocol = None
        self.password, self.uses_tls = SECRET, device.endswith("phone")
        self.last_id = {}        # archive (account or room) -> the last id that the device knows
        self.results = 0         # of all archive queries
        self.logins = 0
        self.abandoned = []      # connections that the server still takes for alive
        self._new_session()

    def _new_session(self):
        self.sm_id, self.sm = None, False
        self.is_inactive = False
        self.received = self.sent = self.acked = 0
        self.unacked = {}        # number of the stanza -> text
        self.unfenced = []       # (address, text) of the messages since the last fence
        self.synced = set()      # archives that were read to their end; live ids count only for these
        self.roster, self.presence, self.pep, self.inbox = {}, {}, {}, {}
        self.blocked = set()
        self.occupants = {room: set() for room in MUC_ROOMS}
        self.created = set()     # rooms that have answered its last join with status 201
        self.removed_from = set()  # rooms that have removed it for a technical reason

    # ---- logging in and out ---------------------------------------------------

    def _connect(self, node):
        self.client = Client(node, Account(LOCAL[self.account], ACCOUNTS[self.account], self.password))
        with node.inside():
            if self.uses_tls:
                self.client.connect_tls()
            else:
                self.client.connect(node.port_plain)
        self.client.open()
        return self.client

    def _sasl2(self, inline):
        agent = "<user-agent id='%s'/>" % uuid.UUID(bytes=hashlib.sha1(self.name.encode()).digest()[:16],
                                                    version=4)
        return self.client.sasl2("PLAIN", inline=inline, user_agent=agent)

    def is_refused(self, node):
        try:
            self._connect(node).plain()
        except AuthFailed:
            return True
        finally:
            self.client.kill()
        return False

    def login(self, node, protocol, sm):
        """Up to a bound session with carbons."""
        self._new_session()
        self.logins += 1
        self.protocol, client = protocol, self._connect(node)
        enable = "<enable xmlns='%s' resume='true'/>" % NS.SM if sm else ""
        carbons = "<enable xmlns='%s'/>" % NS.CARBONS
        if protocol == "bind2":
            success = self._sasl2("<bind xmlns='%s'><tag>model</tag>%s</bind>" % (NS.BIND2, carbons + enable))
            self.jid = text(success, "authorization-identifier")
            if sm:
                self.handle(success.find(".//{%s}enabled" % NS.SM))
            return
        client.plain()
        self.jid = client.bind(self.name.split("/")[1])
        if sm:
            self.write(enable)
            self.sent = 0        # XEP-0198: what the device answers before <enabled/> counts too
            self.read_until(lambda: self.sm)
        self.result("set", carbons)

    def resume(self, node):
        """Stanzas that the server has not handled are given up, not sent again."""
        client = self._connect(node)
        request = "<resume xmlns='%s' h='%d' previd='%s'/>" % (NS.SM, self.received, self.sm_id)
        if self.protocol == "bind2":
            answer = child(self._sasl2(request), None, NS.SM)
        else:
            client.plain()
            client.send(request)
            answer = client.recv()
        if answer is None or name(answer) != "resumed":
            raise Failure("not resumed", "%s: %s" % (self.name, answer is not None and to_str(answer)))
        self._acked(int(answer.get("h")))
        self.sent = self.acked
        self.seen.unhandled.update(self.unacked.values())
        self.unacked, self.unfenced = {}, []

    def acknowledge(self):
        if self.sm:
            self.write("<a xmlns='%s' h='%d'/>" % (NS.SM, self.received))

    def logout(self):
        self.catch_up()
        self.write("</stream:stream>")
        self._discard_until(None)
        self.client.kill()

    def lose_connection(self, silently):
        """What the server has sent and the device has not read is lost. Returns when the server has read
        what the device sent, so that the next step does not race with it."""
        if silently:
            self._discard_until(self.request("get", "<ping xmlns='%s'/>" % NS.PING))
            self.abandoned.append(self.client)
        else:
            socket.socket.shutdown(self.client.sock, socket.SHUT_WR)
            self._discard_until(None, raw=True)
            self.client.kill()
        self.client = None

    def _discard_until(self, id_, raw=False):
        """Reads up to the answer with that id, or to the end of the connection, and handles nothing."""
        if raw:
            self.client.sock.settimeout(TIMEOUT)
            try:
                while socket.socket.recv(self.client.sock, 65536):
                    pass
            except ConnectionError:
                pass
            return
        try:
            while self.client.recv().get("id") != id_ or id_ is None:
                pass
        except StreamClosed:
            if id_:
                raise

    def read_to_end(self):
        """The server has ended the session: takes what it had sent before."""
        self.write = lambda xml: None
        try:
            self.read_until(lambda: False)
        except Failure as e:
            if e.kind != "disconnected":
                raise
        finally:
            del self.write
            self.close()

    def close(self):
        for client in filter(None, self.abandoned + [self.client]):
            client.kill()
        self.client, self.abandoned = None, []

    # ---- sending --------------------------------------------------------------

    def send(self, stanza):
        self.sent += 1
        self.write(stanza)

    def message(self, to, type_, body, more=""):
        self.send(element("message", None, "<body>%s</body>%s" % (body, more), type_=type_, id=body, to=to))
        self.unfenced.append((to.split("/")[0], body))
        if self.sm:
            self.unacked[self.sent] = body
            self.write("<r xmlns='%s'/>" % NS.SM)

    def wait_for_acks(self):
        if self.sm:
            sent = self.sent
            self.write("<r xmlns='%s'/>" % NS.SM)
            self.read_until(lambda: self.acked >= sent)

    def fence_messages(self):
        if self.unfenced:
            self.fence(sorted({to for to, _ in self.unfenced}))
            self.seen.handled.update(body for _, body in self.unfenced)
            self.unfenced = []

    def catch_up(self):
        """Reads and acknowledges all that the server has for this session."""
        self.fence([ADDRESS[self.account]])
        self.acknowledge()

    def send_presence(self, status):
        if status:
            self.send("<presence><status>%s</status>%s</presence>" % (status, CAPS))
        else:
            self.send("<presence type='unavailable'/>")
            self.synced.clear()
        self.fence([ADDRESS[self.account]])

    def indicate(self, state):
        """XEP-0352: "active" or "inactive"."""
        self.is_inactive = state == "inactive"
        self.write("<%s xmlns='urn:xmpp:csi:0'/>" % state)

    def fetch_block_list(self):
        self.blocked = set()
        self.result("get", "<blocklist xmlns='%s'/>" % BLOCKING)

    def fetch_lists(self):
        """The roster and the block list. Pushes keep them up to date."""
        self.fetch_block_list()
        self.result("get", "<query xmlns='%s'/>" % NS.ROSTER)

    def read_archive(self, archive, from_start=False):
        """Pages from the last id that the device knows. Returns the texts."""
        self.synced.discard(archive)
        self.page, after = [], None if from_start else self.last_id.get(archive)
        while True:
            page = element("set", RSM, "<max>7</max>" + ("<after>%s</after>" % after if after else ""))
            answer = self.iq("set", element("query", MAM, page, queryid=str(self.logins)), ADDRESS[archive])
            if answer.get("type") == "error":
                # A crash may lose a message that nobody was promised, and a room may be a new one.
                if not after or condition(answer) != "item-not-found":
                    raise Failure("request refused", "%s: archive: %s" % (self.name, to_str(answer)))
                after = None
                continue
            after = answer.findtext(".//{%s}last" % RSM) or after
            if child(answer, "fin").get("complete") == "true":
                break
        if not from_start:
            self.last_id[archive] = after
        self.synced.add(archive)
        self.seen.listings.append((self.name, archive, list(self.page)))
        return self.page

    def finds(self, body):
        """XEP-0431. Whether a search finds that message, or a tombstone. Longer words may match, too."""
        self.page = []
        form = "<x xmlns='jabber:x:data' type='submit'>%s</x>" % "".join(
            element("field", None, element("value", None, value), var=var)
            for var, value in (("FORM_TYPE", MAM), ("{urn:xmpp:fulltext:0}fulltext", body)))
        before = self.results
        self.result("set", element("query", MAM, form, queryid=str(self.logins)))
        return body in self.page or self.results - before > len(self.page)

    def read_inbox(self):
        self.inbox = {}
        self.result("set", "<inbox xmlns='%s'/>" % INBOX)

    # ---- receiving ------------------------------------------------------------

    def _acked(self, h):
        if h > self.sent:
            raise Failure("wrong count", "%s has sent %d stanzas, not %d" % (self.name, self.sent, h))
        self.acked = h
        self.seen.acked.update(self.unacked.pop(n) for n in list(self.unacked) if n <= h)

    def handle(self, el):
        if ns(el) == NS.CLIENT:
            self.received += self.sm
            getattr(self, "_on_" + name(el))(el)
        elif el.tag == "{%s}r" % NS.SM:
            self.acknowledge()
        elif el.tag == "{%s}a" % NS.SM:
            self._acked(int(el.get("h")))
        elif el.tag == "{%s}enabled" % NS.SM:
            self.sm, self.sm_id = True, el.get("id")

    def _on_iq(self, el):
        if el.get("type") == "error":      # it may quote the request
            return
        for item in el.iterfind("{%s}query/{%s}item" % (NS.ROSTER, NS.ROSTER)):
            self.roster[name_of(item.get("jid"))] = subscription(item)
        for command in el.iterfind("{%s}*" % BLOCKING):
            names = {name_of(item.get("jid")) for item in command}
            if name(command) == "unblock":
                self.blocked -= names or set(self.blocked)
            else:
                self.blocked |= names
        if el.get("type") in ("get", "set"):
            query = child(el, "query", NS.DISCO_INFO)
            info = "" if query is None else element("query", NS.DISCO_INFO, INFO, node=query.get("node"))
            self.send(element("iq", None, info, type_="result", id=el.get("id"), to=el.get("from")))

    def _on_presence(self, el):
        address, type_ = el.get("from", ""), el.get("type")
        peer, resource = name_of(address), address.partition("/")[2]
        if type_ not in (None, "unavailable"):
            return
        if peer in MUC_ROOMS:
            (self.occupants[peer].discard if type_ else self.occupants[peer].add)(resource)
            codes = {status.get("code") for status in el.iterfind("{*}x/{*}status")}
            if "201" in codes:
                self.created.add(peer)
            if type_ and "110" in codes and codes & {"332", "333"}:
                self.removed_from.add(peer)
        elif not type_:
            self.presence[address] = text(el, "status")
        else:
            self.presence = {a: s for a, s in self.presence.items()
                             if address not in (a, a.split("/")[0])}

    def _on_message(self, el):
        peer, inner = name_of(el.get("from")), el.find("{*}*/{%s}forwarded/{*}message" % NS.FORWARD)
        if el.get("type") == "error":
            if (el.get("id") or "").startswith("msg-"):
                self.seen.bounced[el.get("id")] = condition(el)
        elif child(el, "result", MAM) is not None:
            if child(el, "result").get("queryid") != str(self.logins):
                return           # MongooseIM's rules pass on what an earlier session has left unacknowledged
            archive, body = peer or self.account, inner is not None and text(inner, "body")
            self.results += 1
            if body:
                self.page.append(body)
                self.seen.add(body, self.account, self.name, "archive" if archive == self.account
                              else "room archive", archive, child(el, "result").get("id"))
        elif child(el, "result", INBOX) is not None:
            ends = [inner.get("from"), inner.get("to")]
            other = next(a for a in ends if a and name_of(a) != self.account)
            is_private = name_of(other) in MUC_ROOMS and inner.get("type") != "groupchat"
            self.inbox[other if is_private else name_of(other)] = int(child(el, "result").get("unread"))
            self.seen.add(text(inner, "body"), self.account, self.name, "inbox")
        elif child(el, "event") is not None:
            for item in el.iterfind(".//{%s}mood" % PEP_NODE):
                self.pep[peer or self.account] = item.text
        else:
            self._on_live(el if inner is None else inner)

    def _on_live(self, el):
        room, body = name_of(el.get("from")), text(el, "body")
        archive = room if el.get("type") == "groupchat" and room in MUC_ROOMS + LIGHT_ROOMS else self.account
        ids = [e.get("id") for e in el.iterfind("{%s}stanza-id" % NS.SID) if e.get("by") == ADDRESS[archive]]
        if ids and archive in self.synced:
            self.last_id[archive] = ids[0]
        if body:
            self.seen.add(body, self.account, self.name, "live", archive, ids[0] if ids else None,
                          self.logins)

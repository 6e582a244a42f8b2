"""For each cache and table: how to get rows into it, and a question that the copy in memory answers."""

import itertools
import json
import socket
import ssl
import time

from mk import child, name, text
from mk.api import Api
from mk.client import TIMEOUT
from mk.component import Component, listen
from mk.muc import Room
from mk.nodes import openssl
from mk.pubsub import EVENT, Node, Stage, ok
from mk.push import enable
from mk.server import DOMAIN, STRANGE

from .mam import all_bodies, prefs

SERVICE, LIST, MOOD = "service." + DOMAIN, "lists.%s/spam" % DOMAIN, "http://jabber.org/protocol/mood"
SETTINGS = {"host_types": {
    "people": {"plugins": {
        "antispam": {"rooms": "all", "rtbl": [LIST], "subscriber": "antispam@" + DOMAIN},
        "component": {"secret": "x", "components": {SERVICE: {}}, "users_delegate": ["urn:example:diary"]}}},
    "strangers": {"plugins": {"antispam": {"messages": "refuse"}}}}}
# (plugin, cache, table): a function of a World, which returns the question.
CASES = {}
numbers = itertools.count(1)


def prepare(server):
    server.http = server.add_http()
    listen(server)


def until(question, wanted, what):
    deadline = time.monotonic() + min(TIMEOUT, 20)     # before entries expire by their age
    while bool(question()) != wanted:
        assert time.monotonic() < deadline, what
        time.sleep(0.2)


class World:
    """Rows are written at one node, and questions go to another."""

    def __init__(self, writer, reader, connect):
        self.writer, self.reader, self.connect = writer, reader, connect
        self.word, self.components = "w%d" % next(numbers), []

    def user(self, domain=None, at=None):
        return self.connect(self.writer.account(domain=domain), server=at or self.reader, presence="")

    def shows(self, word, command, **args):
        return lambda: word in json.dumps(self.reader.request(command, **args).get("rows"))

    def put(self, table, *row):
        self.writer.command("raw-rows choose", table=table, rows=json.dumps([row]))
        self.writer.command("raw-rows write", how="put")

    def record(self, account, field):
        return lambda: self.reader.request("raw-rows record", jid=account.jid)["rows"][0][field]

    def service(self):
        self.components.append(Component(self.reader, self.reader.component_port, SERVICE).login("x"))
        return self.components[-1]

    def is_refused(self, c, nick):
        """By a room at the reader's node."""
        rooms = (Room("%s-%d@conference.%s" % (self.word, k, DOMAIN)) for k in numbers)
        room = next(r for r in rooms if self.reader.command("cluster where", jid=r.jid)["text"].strip()
                    == self.reader.name)
        room.send_join(c, nick)
        return c.until(lambda e: e.get("from") == room.at(nick)).get("type") == "error"


def case(plugin, cache, *tables):
    return lambda fn: CASES.update({(plugin, cache, table): fn for table in tables}) or fn


def received(sender, recipient, **kw):
    """The message, or None if it does not arrive."""
    id_ = sender.message(recipient.bare, "Hello", **kw)
    sender.settle(recipient.bare)
    return next((e for e in recipient.barrier() if e.get("id") == id_), None)


# ---- the core's ---------------------------------------------------------------------------------

@case("core", "suspended", "account_suspended")
def suspension(w):
    jid = w.writer.account().jid
    w.writer.command("account suspend", jid=jid)
    return w.shows(jid, "account suspended")


@case("core", "missing-keys", "account_missing_keys")
def missing_keys(w):
    def count():
        with w.reader.client() as c:
            return len(c.start().mechanisms)
    before = count()
    w.put("account_missing_keys", DOMAIN, 1, 0)
    return lambda: count() < before


@case("core", "ranks", "account_rank")
def rank(w):
    account = w.writer.account()
    w.writer.command("admin grant", jid=account.jid)
    w.writer.command("raw-rows choose", table="account_rank")
    w.writer.command("admin revoke", jid=account.jid)
    w.writer.command("raw-rows write", how="put")
    return w.record(account, "rank")


@case("core", "records", "account_generation")
def generation(w):
    account = w.writer.account()
    w.writer.command("account password", jid=account.jid, password="another one")
    return w.record(account, "generation")


@case("core", "records", "account_removed")
def removal(w):
    account = w.writer.account()
    w.writer.command("account unregister", jid=account.jid)
    return w.record(account, "generation")


@case("core", "domains", "domain")
def domain(w):
    w.writer.command("domain add", domain=w.word + ".test", type="people")
    return w.shows(w.word + ".test", "domain list")


@case("core", "domains", "domain_certificate")
def certificate(w):
    host, file = w.word + ".test", w.writer.path(w.word + ".pem")
    openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
            "/CN=" + host, "-addext", "subjectAltName=DNS:" + host, "-keyout", file + ".key", "-out", file)
    w.writer.command("domain add", domain=host, type="people", certificate=file, key=file + ".key")
    context = ssl.create_default_context(cafile=file)

    def is_shown():
        try:
            with socket.create_connection(("127.0.0.1", w.reader.port_tls)) as s:
                context.wrap_socket(s, server_hostname=host).close()
        except ssl.SSLError:
            return False
        return True
    return is_shown


def fingerprint(*parts):
    """As in core/quarantine/crashes.c."""
    h, prime = 0xcbf29ce484222325, 0x100000001b3
    for part in map(str.encode, parts):
        h = (h ^ len(part)) * prime % 2**64
        while len(part) >= 8:
            h = (h ^ int.from_bytes(part[:8], "little")) * 0x9e3779b97f4a7c15 % 2**64
            h, part = h ^ h >> 32, part[8:]
        for byte in part:
            h = (h ^ byte) * prime % 2**64
    return ((h | 1) + 2**63) % 2**64 - 2**63


@case("core", "crashes", "quarantine_crash")
def crash(w):
    a, b = w.user(), w.user()
    w.put("quarantine_crash", "*", fingerprint(a.bare, b.bare, "fatal", "Hello"), int(time.time() * 1000), "")
    return lambda: received(a, b, id_="fatal") is None


# ---- whole tables of plugins --------------------------------------------------------------------

@case("admin", "mirror", "admin_grant")
def administrator(w):
    jid = w.writer.account().jid
    w.writer.command("admin grant", jid=jid)
    return w.shows(jid, "admin grants")


def group_with(w, jid, field):
    w.writer.command("group create", domain=DOMAIN, group=w.word)
    w.writer.command("group add", domain=DOMAIN, group=w.word, jid=jid)
    return lambda: any(row["group"] == w.word and row[field]
                       for row in w.reader.command("group list", domain=DOMAIN).get("rows") or ())


@case("groups", "mirror", "group_info", "group_member")
def group_member(w):
    return group_with(w, w.writer.account().jid, "members")


@case("groups", "mirror", "group_room")
def group_room(w):
    room = Room("%s@conference.%s" % (w.word, DOMAIN))
    room.create(w.user(), "owner", persistentroom="1")
    return group_with(w, room.jid, "rooms")


@case("component", "delegations", "delegation")
def delegation(w):
    c, service = w.user(), w.service()
    w.put("delegation", DOMAIN, c.account.user, SERVICE, "urn:example:diary")

    def is_delegated():
        c.send("<iq type='get' id='diary'><diary xmlns='urn:example:diary'/></iq>")
        c.message(SERVICE, "end")
        return len(list(itertools.takewhile(lambda e: text(e, "body") != "end", iter(service.recv, None))))
    return is_delegated


@case("login-bans", "bans", "login_ban")
def ban(w):
    w.writer.command("login-bans add", address="192.0.2.%d" % (next(numbers) % 250), reason=w.word + ".")
    return w.shows(w.word + ".", "login-bans list")


@case("s2s", "blocked", "s2s_blocked")
def blocked_server(w):
    domain = next(d for d in ("%s-%d.test" % (w.word, k) for k in numbers)
                  if w.reader.command("cluster where", jid=d)["text"].strip() == w.reader.name)
    w.writer.command("s2s block", domain=domain)
    return lambda: "has blocked it" in w.reader.command("s2s why", domain=domain)["text"]


@case("muc", "nicks", "muc_nick")
def nick(w):
    other = w.user()
    assert not w.is_refused(other, w.word)
    ok(w.user(at=w.writer).iq("set", "<query xmlns='jabber:iq:register'><nick>%s</nick></query>" % w.word,
                              to="conference." + DOMAIN))
    return lambda: w.is_refused(other, w.word)


@case("announce", "motd", "announce_motd")
def motd(w):
    def is_greeted():
        c = w.connect(w.writer.account(), server=w.reader)
        c.available(wait=False)
        time.sleep(1)
        return any(text(e, "body") == w.word for e in c.barrier())
    assert not is_greeted()
    w.writer.command("announce motd-set", domain=DOMAIN, text=w.word)
    return is_greeted


# ---- bounded caches and slots -------------------------------------------------------------------

@case("api-token", "tokens", "api_token")
def token(w):
    bearer = "Bearer " + w.writer.ctl_json("api-token", "create", w.word)[0]["token"]

    def is_valid():
        with Api(w.reader.http, bearer) as api:
            return api("GET", "/api/v1/status")[0] == 200
    return is_valid


@case("antispam", "rtbl", "antispam_rtbl")
def listed(w):
    c = w.user()
    w.put("antispam_rtbl", LIST.split("/")[0], LIST, c.bare, 0)
    return lambda: w.is_refused(c, "spammer")


@case("antispam", "known", "antispam_known")
def acquaintance(w):
    c, stranger = w.user(STRANGE), w.user()
    assert received(c, stranger) is not None
    until(w.shows("antispam_known", "storage export", jid=c.bare), True, "stored")
    return lambda: received(stranger, c) is not None


@case("blocking", "lists", "privacy_lists")
def block(w):
    c, other = w.user(), w.user()
    ok(c.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % other.bare))
    return lambda: received(other, c) is None


@case("mam", "prefs", "archive_prefs")
def preferences(w):
    c, other = w.user(), w.user()
    prefs(c, "never")

    def is_unarchived():
        before = len(all_bodies(c))
        return received(other, c) is not None and len(all_bodies(c)) == before
    return is_unarchived


@case("vcard", "photos", "vcard_person")
def photo(w):
    c = w.user()
    ok(c.iq("set", "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>AAAA</BINVAL></PHOTO>"
            "</vCard>"))

    def has_hash():
        c.barrier()
        c.available(wait=False)
        return c.until(lambda e: name(e) == "presence").findtext(".//{vcard-temp:x:update}photo")
    return has_hash


@case("roster", "rosters", "roster", "roster_version")
def contact(w):
    c, other = w.user(), w.user()
    w.writer.command("roster add", user=c.bare, contact=other.bare, subscription="both")

    def sends_presence():
        status = str(next(numbers))
        c.available("<status>%s</status>" % status)
        c.settle(other.bare)
        return any(text(e, "status") == status for e in other.barrier())
    return sends_presence


@case("push", "devices", "push_device")
def device(w):
    c, other, service = w.user(), w.user(), w.service()
    enable(c, service=SERVICE)
    c.unavailable()

    def is_notified():
        other.message(c.bare, "Hello")
        time.sleep(1)
        other.message(SERVICE, "end")
        return len(list(itertools.takewhile(lambda e: name(e) == "iq", iter(service.recv, None))))
    return is_notified


@case("pubsub", "last", "pubsub_node")
def last_item(w):
    c = w.user()
    ok(Node(c.bare, MOOD).publish(c, "happy"))

    def is_sent():
        with w.connect(c.account, server=w.reader) as second:
            Stage.announce(second, MOOD)
            time.sleep(1)
            return any(child(e, "event", EVENT) is not None for e in second.barrier())
    return is_sent

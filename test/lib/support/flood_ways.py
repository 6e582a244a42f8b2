"""The ways in of wire/limits/test_floods.py: how a sender comes, and what counts as accepted there."""

import contextlib
import json
import tempfile
import threading
import time
from collections.abc import Callable
from typing import Any

from mk import muc
from mk.api import Api, basic
from mk.component import Component
from mk.federation import Network
from mk.server import DOMAIN
from mk.ws import TEXT, frame
from support.chat import ROOT
from support.flood_site import GATEWAY, Reader, Site, in_background, limit_send_buffer

FAR = "far.test"


def stanza(sender: str, to: str, label: str, words: str) -> str:
    return "<message xmlns='jabber:client' from='%s' to='%s' type='%s' id='%s'><body>%s</body></message>" % (
        sender, to, "groupchat" if "@muclight." in to else "chat", label, words)


class Sender:
    """One use of a way in. `accepted` has the labels for which the server has to answer."""

    connections, batch = 1, 50

    def __init__(self, site: Site) -> None:
        self.site, self.address, self.to = site, site.sender.jid, site.recipient.jid
        self.accepted: set[str] = set()
        self.bad_refusals: set[str] = set()
        self.reader = Reader()

    def aim(self, is_group: bool) -> None:
        if is_group:
            self.to = self.site.make_group(self.address)

    def offer(self, texts: dict[str, str]) -> None:
        """Sends the texts under their labels. It may block."""
        raise NotImplementedError

    def finish(self) -> None:
        """Nothing more is offered."""


class Way:
    """plugin: the one that takes the message. sends: the descriptors' names that the row stands for."""

    layout, largest, most = "one", 60000, 1500
    reaches_group = True
    is_for_all = False                 # all accounts of the domain get it
    is_headline = False                # it is not kept for a recipient who can't take it

    def __init__(self, make: Callable[[Site], Sender], plugin: str = "", *sends: str, **traits: Any) -> None:
        self.make, self.plugin, self.sends = make, plugin, sends
        vars(self).update(traits)

    def prepare(self, site: Site, server: Any) -> None:
        """Before the server starts."""


# ---- streams ------------------------------------------------------------------------------------


class Stream(Sender):
    """A stream must stay open, so all that is written counts as accepted, with or without an <a/>."""

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.client = self.open()

    def open(self) -> Any:
        client = limit_send_buffer(self.site.log_in(self.site.entry, self.site.sender).available())
        self.reader.start(client)
        return client

    def stanza(self, label: str, words: str) -> str:
        return stanza(self.client.jid or self.address, self.to, label, words)

    def offer(self, texts: dict[str, str]) -> None:
        self.accepted.update(texts)
        self.write([self.stanza(*pair) for pair in texts.items()])

    def write(self, stanzas: list[str]) -> None:
        self.client.sock.settimeout(3600)
        self.client.send("".join(stanzas).replace(" xmlns='jabber:client' from", " from"))


class WebSocket(Stream):
    def open(self) -> Any:
        client = self.site.log_in(self.site.entry, self.site.sender, "websocket").available()
        self.reader.start(limit_send_buffer(client))
        return client

    def write(self, stanzas: list[str]) -> None:
        """With a mask of zeros, which saves the work of masking."""
        self.client.frames(*(frame("", TEXT, length=len(s))[:-4] + bytes(4) + s.encode() for s in stanzas))


class Bosh(Stream):
    def open(self) -> Any:
        client = self.site.log_in(self.site.entry, self.site.sender, "bosh").available()
        self.site.stack.callback(client.kill)
        return client

    def write(self, stanzas: list[str]) -> None:
        self.client.send("".join(stanzas))
        while len(self.client.waiting) > 1:
            answer = self.client.take(3600)
            assert answer.get("type") != "terminate", answer.attrib
            self.client.reader.events += [("element", el) for el in answer]

    def finish(self) -> None:
        self.reader.start(self.client)


class Gateway(Stream):
    def open(self) -> Any:
        self.address, s = "bot@" + GATEWAY, self.site.entry
        client = self.site.keep(Component(s, s.component_port, GATEWAY).login("secret"))
        self.reader.start(limit_send_buffer(client))
        return client


class PrivilegedGateway(Gateway):
    """It writes in the name of an account (XEP-0356)."""

    def open(self) -> Any:
        client = super().open()
        self.address = self.site.sender.jid
        return client

    def write(self, stanzas: list[str]) -> None:
        self.client.send("".join(stanzas))

    def stanza(self, label: str, words: str) -> str:
        return ("<message id='%s' from='%s' to='%s'><privilege xmlns='urn:xmpp:privilege:2'><forwarded xmlns="
                "'urn:xmpp:forward:0'>%s</forwarded></privilege></message>" % (
                    label, GATEWAY, DOMAIN, super().stanza(label, words)))


class FarServer(Stream):
    def open(self) -> Any:
        self.address, far = "bot@" + FAR, self.site.entry.far
        far.listener.settimeout(None)
        in_background(lambda: self.read_answers(far))
        return limit_send_buffer(self.site.keep(far.log_in(self.site.entry)))

    def read_answers(self, far: Any) -> None:
        with contextlib.suppress(OSError):
            self.reader.read(self.site.keep(far.accept_dialback()))


class Federation(Way):
    def prepare(self, site: Site, server: Any) -> None:
        network = Network(None, site.stack.enter_context(tempfile.TemporaryDirectory()))
        site.stack.callback(network.close)
        server.far, server.s2s_host, server.s2s_port = network.play(FAR), "127.0.0.1", server.new_port()
        server.config["host_types"]["people"]["plugins"]["s2s"] = {
            "trusted": network.trusted, "domains": {FAR: {"connect": [server.far.place]}}}
        server.config["listeners"].append(
            {"kind": "s2s", "address": server.s2s_host, "port": server.s2s_port, "tls": "starttls"})


# ---- requests -----------------------------------------------------------------------------------


class Requests(Sender):
    """Each message is a POST. A refusal must have status 429 or 503, and Retry-After.

    one, group: the path and the body for a single recipient, and for a group. In these, {from}, {to},
    {room}, {label}, {text} and {stanza} stand for what is sent."""

    connections, batch = 4, 1

    def __init__(self, site: Site, one: Any, group: Any = None, as_user: bool = False) -> None:
        super().__init__(site)
        self.request, self.group_request = one, group or one
        self.who: str | None = basic(site.sender.jid, site.sender.password) if as_user else basic(*ROOT)
        self.client = site.log_in(site.entry, site.sender).available()
        self.names = {"from": self.address, "full": self.client.jid}
        self.own, self.port = threading.local(), site.entry.http

    def aim(self, is_group: bool) -> None:
        self.choose_target(is_group)
        self.request = self.group_request if is_group else self.request
        self.reader.start(self.client)

    def choose_target(self, is_group: bool) -> None:
        super().aim(is_group)

    def filled(self, label: str, words: str) -> tuple[str, Any]:
        names = {**self.names, "to": self.to, "room": self.to.partition("@")[0], "label": label,
                 "stanza": stanza(self.address, self.to, label, "{text}"), "text": words}
        request = json.dumps(self.request)
        for key, value in names.items():
            request = request.replace("{%s}" % key, value)
        path, body = json.loads(request)
        return path, body

    def ask(self, label: str, words: str, method: str = "POST") -> Any:
        if not hasattr(self.own, "api"):
            self.own.api = Api(self.port, self.who)
            self.own.api.http.sock.settimeout(3600)
        answer = self.own.api.ask(method, *self.filled(label, words))
        if answer.get("connection") == "close":
            del self.own.api
        return answer

    def offer(self, texts: dict[str, str]) -> None:
        for label, words in texts.items():
            answer = self.ask(label, words)
            if answer.status < 300 and b'"errors"' not in answer.body:
                self.accepted.add(label)
                continue
            if answer.status not in (429, 503) or not answer.get("retry-after"):
                self.bad_refusals.add("%d %s" % (answer.status, answer.body[:200].decode()))
            time.sleep(0.2)


class AdminRest(Requests):
    """On the common listener, client-api would take /api/messages."""

    def choose_target(self, is_group: bool) -> None:
        super().choose_target(is_group)
        self.port = self.site.entry.admin_rest


class Corrections(Requests):
    """All texts replace that of one message."""

    def aim(self, is_group: bool) -> None:
        super().aim(is_group)
        with Api(self.port, self.who) as api:
            path = "/api/v1/accounts/%s/chats/%s/messages" % (self.address, self.to)
            self.names["id"] = api("POST", path, {"text": "first", "client_id": "first"})[1]["id"]

    def ask(self, label: str, words: str, method: str = "PUT") -> Any:
        return super().ask(label, words, method)


class InRoom(Requests):
    """Sender and recipient are the occupants of a MUC room."""

    def choose_target(self, is_group: bool) -> None:
        if is_group:
            return super().choose_target(is_group)
        room = muc.Room("talk@conference." + DOMAIN)
        room.create(self.site.client, "zoe", persistentroom=1)
        room.join(self.client, "sender")
        self.to = room.jid


class Webhook(InRoom):
    def choose_target(self, is_group: bool) -> None:
        super().choose_target(is_group)
        url = self.site.home.request("webhook create", room=self.to, name="CI")["rows"][0]["url"]
        self.names["path"], self.who = "/" + url.split("/", 3)[3], None


class Announcements(Requests):
    """The group is the domain."""

    def choose_target(self, is_group: bool) -> None:
        if is_group:
            self.site.add_members()


class ControlSocket(Requests):
    def offer(self, texts: dict[str, str]) -> None:
        for label, words in texts.items():
            command, args = self.filled(label, words)
            if self.site.entry.request(command, **args)["ok"]:
                self.accepted.add(label)
            else:
                time.sleep(0.2)


def by_request(plugin: str, sends: str, one: Any, group: Any = None, kind: Any = Requests,
               as_user: bool = False, **traits: Any) -> Way:
    return Way(lambda site: kind(site, one, group, as_user), plugin, *filter(None, sends.split(", ")),
               reaches_group=group is not None, **traits)


def command(plugin: str, sends: str, path: str, body: Any, for_group: bool = False, **more: Any) -> Way:
    request = "/api/v1" + path, body
    return by_request(plugin, sends, request, request if for_group else None, **more)


def announcement(sends: str, path: str, body: Any = None, **traits: Any) -> Way:
    return command("announce", sends, "/domains/%s/%s" % (DOMAIN, path), {"text": "{text}", **(body or {})},
                   True, kind=Announcements, is_for_all=True, **traits)


def graphql(role: str, *mutations: str, **more: Any) -> Way:
    """A mutation is CATEGORY.FIELD(ARGUMENTS), and may have a selection. A second one is for groups."""
    sends = ", ".join("%s %s" % (role, m.partition("(")[0]) for m in mutations)
    requests = [("/api/graphql", {"query": "mutation { %s { %s } }" % tuple(m.split(".", 1))})
                for m in mutations]
    return by_request("graphql", sends, *requests, as_user=role == "user", **more)


def graphql_ways(role: str, sender: str, occupant: str) -> dict[str, Way]:
    whole, body = 'stanza.sendStanza(stanza: "{stanza}") { id }', 'body: "{text}"'
    return {f"graphql-{role}-{name}": way for name, way in {
        "message": graphql(role, f'stanza.sendMessage({sender} to: "{{to}}" {body}) {{ id }}',
                           f'muc_light.sendMessageToRoom({sender} room: "{{to}}" {body})'),
        "headline": graphql(role, f'stanza.sendMessageHeadLine({sender} to: "{{to}}" {body}) {{ id }}',
                            is_headline=True),
        "stanza": graphql(role, whole, whole),
        "room": graphql(role, f'muc.sendMessageToRoom({occupant} room: "{{to}}" {body})', kind=InRoom),
        "private": graphql(role, f'muc.sendPrivateMessage({occupant} room: "{{to}}" toNick: "zoe" {body})',
                           kind=InRoom),
    }.items()}


CHAT = "/accounts/{from}/chats/{to}/messages"
WORDS, IN_NAME = {"text": "{text}", "client_id": "{label}"}, {"from": "{from}", "body": "{text}"}
MESSAGE = {"to": "{to}", "text": "{text}", "id": "{label}"}
STANZA, POST = ("/api/stanzas", {"stanza": "{stanza}"}), ("{path}", {"text": "{text}"})
WAYS = {
    "tcp": Way(Stream),
    "websocket": Way(WebSocket, "websocket"),
    "bosh": Way(Bosh, "bosh"),
    "component": Way(Gateway, "component"),
    "component-as-user": Way(PrivilegedGateway, "component"),
    "server": Federation(FarServer, "s2s"),
    "node": Way(Stream, layout="nodes"),
    "region": Way(Stream, "region", layout="regions"),
    "chat-send": command("chat", "chat send", CHAT, WORDS, True, as_user=True),
    "chat-edit": command("chat", "chat edit", CHAT + "/{id}", WORDS, True, as_user=True, kind=Corrections,
                         most=900),  # its target must be among the last 1,000 entries
    "message-send": command("message", "message send", "/messages", {**MESSAGE, "from": "{from}"}),
    "message-write": command("message", "message write", "/accounts/{from}/messages", MESSAGE),
    "control-socket": by_request("message", "message write", ("message write", {**MESSAGE, "from": "{from}"}),
                                 kind=ControlSocket),
    "muc-say": command("muc", "muc say", "/accounts/{from}/rooms/{to}/messages", {"text": "{text}"},
                       kind=InRoom, as_user=True),
    "announce-all": announcement("announce all", "announcements/all"),
    "announce-online": announcement("announce online", "announcements/online", is_headline=True),
    "announce-broadcast": announcement("announce broadcast", "broadcasts", {"name": "{label}"},
                                       most=900),  # a domain keeps 1,000 until they are removed
    "webhook": by_request("webhook", "", POST, POST, kind=Webhook, largest=40000),
    "client-api": by_request("client-api", "", ("/api/messages", {"to": "{to}", "body": "{text}"}),
                             ("/api/rooms/{room}/messages", {"body": "{text}"}), as_user=True),
    **graphql_ways("admin", 'from: "{from}"', 'from: "{full}"'),
    **graphql_ways("user", "", ""),
    "admin-rest-message": by_request(
        "graphql", "rest messages, rest muc-lights/{domain}/{id}/messages",
        ("/api/messages", {"caller": "{from}", "to": "{to}", "body": "{text}"}),
        ("/api/muc-lights/muclight.%s/{room}/messages" % DOMAIN, IN_NAME), kind=AdminRest),
    "admin-rest-stanza": by_request("graphql", "rest stanzas", STANZA, STANZA),
    "admin-rest-room": by_request("graphql", "rest mucs/{domain}/{name}/messages",
                                  ("/api/mucs/%s/{room}/messages" % DOMAIN, IN_NAME), kind=InRoom),
}

# What looks like a way in to the test of the descriptors, and why it has no row.
NO_ROW = {
    "its text is no message": ("account search", "blocking reports", "chat block", "chat report",
                               "chat search"),
    "it replaces one stored text, which each user gets once": ("announce motd-set", "register welcome-set"),
    "it runs the commands, which have rows": ("http-api",),
    "it sends only notices of changes, whose flood is in test_admission.py": ("muc-light",),
    "it sends only presence": ("presence",),
    "its POST sends no message": ("http", "invite", "oidc", "webchat"),
    "it stores a post before it answers, and an endpoint holds only a few": ("unified-push",),
}

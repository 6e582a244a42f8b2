"""What a user can do, with each way in that offers it. A way returns whether the server has done it."""

import itertools
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

import mk
from mk import NS, child, light, muc
from mk.api import Api, basic
from mk.graphql import GraphQL
from support import history, upload, web_login
from support.admin import Run

# The plugins that each way needs.
WAYS = {"xmpp": set(), "adhoc": {"adhoc"}, "rest": {"http-api"}, "graphql": {"graphql"},
        "client-api": {"client-api"}, "page": {"http-api", "account-page"}}
NUMBERS = itertools.count()
NAMED = "<vCard xmlns='vcard-temp'><FN>%s</FN></vCard>"
REGISTER = "<query xmlns='jabber:iq:register'>%s</query>"


def new(prefix: str, domain: str = "") -> str:
    return "%s%d%s" % (prefix, next(NUMBERS), domain and "@" + domain)


class User:
    """A new account with a client. `it` is what she acts on, such as a room."""

    it: Any = None

    def __init__(self, server: Any, domain: str | None = None) -> None:
        self.server, self.account = server, server.account(domain=domain)
        self.jid, self.domain = self.account.jid, self.account.domain
        self.login = self.jid, self.account.password
        self.client = server.client(self.account).login()

    def iq(self, payload: str, to: str | None = None, type_: str = "set") -> bool:
        return bool(self.client.iq(type_, payload, to=to).get("type") == "result")

    def command(self, way: str, method: str, path: str, body: Any = None) -> bool:
        """By REST, or as the account page does it: with its session, and with the password if need be."""
        path, password = "/api/v1" + path.replace("ME", self.jid), basic(*self.login)
        who = web_login.log_in(self.server, self.account) if way == "page" else password
        status, answer = web_login.call(self.server, who, method, path, body)
        if status == 403 and answer["code"] == "password-needed":
            status, answer = web_login.call(self.server, password, method, path, body)
        return bool(status < 300)

    def graphql(self, document: str, *values: Any) -> bool:
        with GraphQL(self.server.http, self.login) as g:
            return "errors" not in g.run(document % values)[1]

    def client_api(self, method: str, path: str, body: Any = None) -> bool:
        with Api(self.server.http, basic(*self.login)) as api:
            return bool(api(method, "/api/" + path, body)[0] < 300)

    def adhoc(self, node: str, *forms: dict[str, str]) -> bool:
        run = Run(self.client, node)
        for fields in forms:
            if run.answer.get("type") == "result":
                run.fills(**fields)
        return bool(run.answer.get("type") == "result" and run.status == "completed")


@dataclass
class Act:
    """needs: plugins. commands: those that can do it. prepare(user) returns her `it`."""

    needs: str
    commands: str
    ways: dict[str, Callable[[User], bool]]
    prepare: Callable[[User], Any] = lambda user: None
    needs_for_xmpp: str = ""
    uses_up_user: bool = False

    def open_ways(self, running: set[str]) -> list[str]:
        return [way for way in self.ways if running >= WAYS[way] | set(self.needs.split()) and
                (way != "xmpp" or running >= set(self.needs_for_xmpp.split()))]


def by_command(method: str, path: str, body: Callable[[User], Any] = lambda u: None) -> dict[str, Any]:
    """The ways "rest" and "page". In path, ME stands for the user, IT for `it`, and NEW for a new name."""
    def way(name: str) -> Callable[[User], bool]:
        return lambda u: u.command(name, method, path.replace("IT", str(u.it)).replace("NEW", new("name")),
                                   body(u))
    return {name: way(name) for name in ("rest", "page")}


def renames(send: Callable[[User, str], bool]) -> Callable[[User], bool]:
    """A whole vCard is accepted even if its name is not."""
    def way(u: User) -> bool:
        send(u, name := new("name"))
        return bool(u.server.command("vcard profile", user=u.jid)["rows"][0]["name"] == name)
    return way


# ---- what she needs beforehand ----

def a_file(u: User) -> str:
    assert upload.put(u.server, upload.slot(u.client)[0], b"12345").status == 201
    return str(u.server.command("upload files", user=u.jid)["rows"][0]["id"])


def an_own_room(u: User) -> None:
    u.server.command("muc open", user=u.jid, room=new("own", "conference." + u.domain), force=True)


def a_public_room(u: User) -> str:
    """In the second domain."""
    owner, room = u.server.account(domain=u.server.other), new("public", "conference." + u.server.other)
    u.server.command("muc open", user=owner.jid, room=room, force=True)
    return room


def a_light_room(u: User, *others: str) -> str:
    """With others, the first one owns it, and she is a member."""
    room = new("light", "muclight." + u.domain)
    u.server.command("muc-light create", room=room, owner=(*others, u.jid)[0])
    if others:
        u.server.command("muc-light affiliation", room=room, jid=u.jid, affiliation="member")
    return room


def as_a_member(u: User) -> str:
    return a_light_room(u, u.server.account().jid)


def a_seat(u: User) -> str:
    room = new("seat", "conference." + u.domain)
    u.server.command("muc open", user=u.server.account().jid, room=room, force=True)
    muc.Room(room).join(u.client, "me")
    return room


def add_contact(u: User) -> bool:
    return u.iq("<query xmlns='%s'><item jid='%s'/></query>" % (NS.ROSTER, new("contact", u.domain)))


def an_element() -> str:
    return "<note xmlns='urn:example:%s'/>" % new("note")


def store_element(u: User) -> bool:
    return u.iq("<query xmlns='jabber:iq:private'>%s</query>" % an_element())


# ---- ways that need more than a line ----

def invites_to_account(u: User) -> bool:
    run = Run(u.client, "urn:xmpp:invite#invite")
    return run.answer.get("type") == "result" and "ibr=y" in run.values("uri")[0]


def creates_room(u: User, domain: str) -> bool:
    room = muc.Room(new("room", "conference." + domain))
    try:
        room.join(u.client, "me")
    except muc.Refused:
        return False
    return bool(room.send_config(u.client, persistentroom="1").get("type") == "result")


def says(u: User, to: str, type_: str) -> bool:
    id_ = new("said")
    u.client.message(to, WORDS, type_, id_=id_)
    u.client.send("<iq type='get' id='end' to='%s'><query xmlns='%s'/></iq>" % (to, NS.DISCO_INFO))
    got = [u.client.recv()]
    while got[-1].get("id") != "end":
        got.append(u.client.recv())
    return not any(e.get("id") == id_ and child(e, "error") is not None for e in got)


def reaches_room(send: Callable[[User], bool]) -> Callable[[User], bool]:
    """For a way that answers before the room has judged the message."""
    def way(u: User) -> bool:
        if not send(u):
            return False
        answer = u.client.until(lambda e: e.get("type") == "error" or mk.text(e, "body") == WORDS)
        return bool(answer.get("type") != "error")
    return way


def creating(domain: Callable[[User], str]) -> Act:
    def room(u: User) -> str:
        return new("room", "conference." + domain(u))

    def command(way: str) -> Callable[[User], bool]:
        return lambda u: u.command(way, "PUT", "/accounts/ME/rooms/" + room(u), {})
    return Act("muc", "muc open", {
        "xmpp": lambda u: creates_room(u, domain(u)), "rest": command("rest"), "page": command("page"),
        "graphql": lambda u: u.graphql(
            'mutation { muc { createInstantRoom(room: "%s", nick: "me") { jid } } }', room(u))}, an_own_room)


def writing(domain: Callable[[User], str]) -> Act:
    return Act("message offline", "", {
        "xmpp": lambda u: says(u, u.it, "chat"),
        "graphql": lambda u: u.graphql('mutation { stanza { sendMessage(to: "%s", body: "%s") { id } } }',
                                       u.it, WORDS),
        "client-api": lambda u: u.client_api("POST", "messages", {"to": u.it, "body": WORDS})},
        lambda u: u.server.account(domain=domain(u)).jid)


def guest(u: User) -> str:
    return str(u.server.account().jid)


WORDS = "the password is swordfish" + "." * 1100
ALL_HISTORY = {"scope": "all"}

ACTS = {
    "change the password": Act("", "account password", {
        "xmpp": lambda u: u.iq(REGISTER % "<username>%s</username><password>%s</password>" % u.login),
        **by_command("PUT", "/accounts/ME/password", lambda u: {"password": u.login[1]}),
        "graphql": lambda u: u.graphql('mutation { account { changePassword(newPassword: "%s") } }',
                                       u.login[1])}, needs_for_xmpp="register", uses_up_user=True),
    "remove the account": Act("", "account unregister", {
        "xmpp": lambda u: u.iq(REGISTER % "<remove/>"), **by_command("DELETE", "/accounts/ME"),
        "graphql": lambda u: u.graphql("mutation { account { unregister } }")},
        needs_for_xmpp="register", uses_up_user=True),
    "delete history": Act("mam", "mam delete", {
        "adhoc": lambda u: u.adhoc(history.DELETE, ALL_HISTORY, {"confirm": "1"}),
        **by_command("DELETE", "/archives/ME")}),
    "shorten retention": Act("mam", "mam retention-set", {
        "adhoc": lambda u: u.adhoc(history.RETENTION, ALL_HISTORY, {"days": "30"}),
        **by_command("PUT", "/archives/ME/retention", lambda u: {"days": 30})}),
    "delete a file": Act("mam upload", "upload delete-file", {
        "adhoc": lambda u: u.adhoc(history.DELETE_FILE, {"file": u.it}),
        **by_command("DELETE", "/accounts/ME/files/IT")}, a_file, uses_up_user=True),
    "invite to an account": Act("invite", "invite own-create", {
        "adhoc": invites_to_account, **by_command("POST", "/accounts/ME/invitations", lambda u: {})}),
    "upload": Act("upload", "upload slot", {
        "xmpp": lambda u: upload.ask(u.client, size=5000).get("type") == "result",
        **by_command("POST", "/uploads", lambda u: {"address": u.jid, "filename": "a.png", "size": 5000,
                                                    "type": "image/png"}),
        "graphql": lambda u: u.graphql('mutation { httpUpload { getUrl(filename: "a.png", size: 5000, '
                                       'contentType: "image/png", timeout: 60) { putUrl } } }')}),
    "upload a picture": Act("upload vcard", "vcard picture", by_command(
        "POST", "/accounts/ME/profile/picture",
        lambda u: {"filename": "a.png", "size": 5000, "type": "image/png"})),
    "change the name": Act("vcard", "vcard update", {way: renames(send) for way, send in {
        "xmpp": lambda u, name: u.iq(NAMED % name),
        "rest": lambda u, name: u.command("rest", "PATCH", "/accounts/ME/profile", {"name": name}),
        "page": lambda u, name: u.command("page", "PUT", "/accounts/ME/vcard", {"vcard": NAMED % name}),
        "graphql": lambda u, name: u.graphql(
            'mutation { vcard { setVcard(vcard: {formattedName: "%s"}) { formattedName } } }', name),
    }.items()}),
    "create a second room": creating(lambda u: u.domain),
    "create a room in another domain": creating(lambda u: u.server.other),
    "read a room of another domain": Act("muc mam", "mam room", {
        "xmpp": lambda u: u.iq("<query xmlns='urn:xmpp:mam:2'/>", u.it),
        **by_command("GET", "/accounts/ME/rooms/IT/messages"),
        "graphql": lambda u: u.graphql('{ muc { getRoomMessages(room: "%s") { limit } } }', u.it)},
        a_public_room),
    "find a room of another domain": Act("muc", "muc listed", {
        "xmpp": lambda u: u.iq("<query xmlns='%s'/>" % NS.DISCO_INFO, u.it, "get"),
        **by_command("GET", "/accounts/ME/rooms/IT")}, a_public_room),
    "create a group in another domain": Act("muc-light", "", {
        "xmpp": lambda u: light.Room(new("light", "muclight." + u.server.other)).set(
            u.client, "create", "") is None,
        "graphql": lambda u: u.graphql('mutation { muc_light { createRoom(mucDomain: "muclight.%s", '
                                       'name: "n", subject: "s") { jid } } }', u.server.other)}),
    "speak in a room": Act("muc", "muc say", {way: reaches_room(send) for way, send in {
        "xmpp": lambda u: bool(muc.Room(u.it).say(u.client, WORDS)),
        **by_command("POST", "/accounts/ME/rooms/IT/messages", lambda u: {"text": WORDS}),
        "graphql": lambda u: u.graphql('mutation { muc { sendMessageToRoom(room: "%s", body: "%s") } }',
                                       u.it, WORDS)}.items()}, a_seat),
    "create a second group": Act("muc-light", "muc-light start", {
        "xmpp": lambda u: light.Room(new("light", "muclight." + u.domain)).set(
            u.client, "create", "") is None,
        **by_command("POST", "/accounts/ME/light-rooms", lambda u: {}),
        "graphql": lambda u: u.graphql('mutation { muc_light { createRoom(mucDomain: "muclight.%s", '
                                       'name: "n", subject: "s") { jid } } }', u.domain),
        "client-api": lambda u: u.client_api("POST", "rooms", {"name": "n", "subject": "s"})}, a_light_room),
    "add to a group": Act("muc-light", "muc-light invite", {
        "xmpp": lambda u: light.Room(u.it).affect(u.client, member=[u.server.account()]) is None,
        **by_command("POST", "/accounts/ME/light-rooms/IT/members", lambda u: {"guest": guest(u)}),
        "graphql": lambda u: u.graphql('mutation { muc_light { inviteUser(room: "%s", recipient: "%s") } }',
                                       u.it, guest(u)),
        "client-api": lambda u: u.client_api("POST", "rooms/%s/users" % quote(u.it), {"user": guest(u)})},
        as_a_member),
    "rename a group": Act("muc-light", "muc-light configure", {
        "xmpp": lambda u: light.Room(u.it).set(
            u.client, "configuration", "<roomname>%s</roomname>" % new("name")) is None,
        **by_command("PATCH", "/accounts/ME/light-rooms/IT/config",
                     lambda u: {"fields": "roomname=" + new("name")}),
        "graphql": lambda u: u.graphql('mutation { muc_light { changeRoomConfiguration(room: "%s", '
                                       'name: "%s", subject: "s") { jid } } }', u.it, new("name")),
        "client-api": lambda u: u.client_api("PUT", "rooms/%s/config" % quote(u.it),
                                             {"name": new("name"), "subject": "s"})}, as_a_member),
    "change a group's data": Act("muc-light", "muc-light change", {
        "xmpp": lambda u: light.Room(u.it).set(u.client, "configuration", "<data>{}</data>") is None,
        **by_command("PATCH", "/accounts/ME/light-rooms/IT", lambda u: {"data": {"a": 1}})}, as_a_member),
    "add a second contact": Act("roster", "", {
        "xmpp": add_contact,
        "graphql": lambda u: u.graphql('mutation { roster { addContact(contact: "%s") } }', guest(u)),
        "client-api": lambda u: u.client_api("POST", "contacts", {"jid": guest(u)})}, add_contact),
    "store a second element": Act("private", "private set", {
        "xmpp": store_element,
        **by_command("PUT", "/accounts/ME/private", lambda u: {"element": an_element()}),
        "graphql": lambda u: u.graphql('mutation { private { setPrivate(elementString: "%s") } }',
                                       an_element())}, store_element),
    "write": writing(lambda u: u.domain),
    "write to another domain": writing(lambda u: u.server.other),
}

"""The writing requests of the table in wire/limits/test_bursts.py.

Commands come from the server's descriptors, and those with the same first word form a family. A command gets
its required arguments by their names, from VALUES. So a new command needs an entry here only if those values
don't suit it, or if it needs the work of another. Requests by XMPP have no descriptors, and are all listed.

Words in braces are the names that Site.names gives to call number k, or fields of its earlier answers.
"""

import fnmatch
from typing import Any, NamedTuple

from mk.light import LIGHT
from mk.muc import submit
from mk.pubsub import ENTRY, OWNER, PUBSUB, form

MUC = "http://jabber.org/protocol/muc"
VALUES = {
    **dict.fromkeys(("jid", "user", "address", "owner", "from"), "{user}"),
    **dict.fromkeys(("to", "contact", "guest", "with", "blocked"), "{other}"),
    "domain": "{domain}", "room": "{room}", "node": "{node}", "id": "{id}", "token": "{token}",
    "cursor": "{cursor}", "sender": "{user}",
    "url": "{url}", "password": "a long secret {k}", "group": "{group}", "client": "desk", "nick": "nick{k}",
    "name": "n{k}.{domain}", "role": "visitor", "show": "away", "subscription": "both", "option": "title",
    "time": "2020-01-01T00:00:00Z", "element": "<x{k} xmlns='urn:example:{k}'/>",
    "vcard": "<vCard xmlns='vcard-temp'><FN>{k}</FN></vCard>",
}
LEFT_OUT = {
    "they work on the whole server, which runs one at a time": (
        "stop", "reload", "restart", "upgrade", "plugin *", "storage copy", "storage add-checksums",
        "backups *", "retention apply", "account import-*"),
    "they store nothing": (
        "log *", "certificate reload", "trace", "check", "graphql run", "domain refresh"),
    "the site lacks what they work on": (
        "cluster *", "quarantine *", "storage accept-host", "http logout", "domain certificate",
        "upload adopt", "upload claim", "upload remove", "upload delete-file", "push test", "aside *"),
}


class Command(NamedTuple):
    name: str
    args: dict[str, Any] = {}


class Iq(NamedTuple):
    """A request of type `set`."""
    to: str | None
    payload: str
    by: str = "{user}"

    @property
    def name(self) -> str:
        return f"{self.payload[:130]} to {self.to}"


def pubsub(at: str, request: str, inside: str = "", more: str = "", xmlns: str = PUBSUB,
           by: str = "{user}") -> Iq:
    return Iq(at, f"<pubsub xmlns='{xmlns}'><{request} node='{{node}}'{more}>{inside}</{request}></pubsub>",
              by)


def node_requests(at: str) -> list[Iq]:
    def item(id_: str) -> str:
        return f"<item id='{id_}{{k}}'>{ENTRY % '{user}'}</item>"

    owner = "{node_owner}"
    settings = form("node_config", {"max_items": "max", "access_model": "open", "publish_model": "open"})
    return [
        pubsub(at, "create", by=owner), pubsub(at, "configure", settings, xmlns=OWNER, by=owner),
        *(pubsub(at, "publish", item(id_)) for id_ in "abcde"),
        pubsub(at, "subscribe", more=" jid='{user}'"), pubsub(at, "unsubscribe", more=" jid='{user}'"),
        pubsub(at, "affiliations", "<affiliation jid='m{k}@{domain}' affiliation='member'/>", xmlns=OWNER,
               by=owner),
        pubsub(at, "subscriptions", "<subscription jid='{other}' subscription='subscribed'/>", xmlns=OWNER,
               by=owner),
        pubsub(at, "retract", "<item id='a{k}'/>"), pubsub(at, "purge", xmlns=OWNER, by=owner)]


def query(to: str | None, xmlns: str, inside: str, by: str = "{user}") -> Iq:
    return Iq(to, f"<query xmlns='{xmlns}'>{inside}</query>", by)


def commands(*names: str, **args: Any) -> list[Command]:
    return [Command(name, args) for name in names]


Step = Command | Iq
SERVICE, PEP, IN_LIGHT = "pubsub.{domain}", "{node_owner}", {"room": "{light}"}
MAKE_ROOM = Command("muc create", {"owner": "{room_owner}"})
WRITE = Command("message write", {"text": "word", "type": "chat"})
SEND = Command("chat send", {"text": "word"})
RECIPIENT = {"user": "{other}", "with": "{user}"}
SEND_TO_GROUP = Command("chat send", {"user": "{room_owner}", "with": "{light}", "text": "word"})
ADD_CONTACT = query(None, "jabber:iq:roster", "<item jid='{other}'/>")  # this also logs the user in
ENABLE_PUSH = Iq(None, "<enable xmlns='urn:xmpp:push:0' jid='push.{domain}' node='{node}'/>")
# The steps of a family, in their order. Its other commands take the place of the dots, or else come last.
FAMILIES: dict[str, list[Any]] = {
    "account": [Command("account register", {"jid": "new{k}@{domain}"}),
                Command("account put", {"jid": "put{k}@{domain}", "name": "n{k}"}),
                query("{domain}", "jabber:iq:register",
                      "<username>{local}</username><password>a long secret</password>"),
                ..., Command("account unregister")],
    "admin": [Command("admin code"), ...],
    "announce": [WRITE, Command("announce broadcast", {"rate": "1"}), Command("announce broadcast-end"),
                 ...],
    "api-token": [Command("api-token create", {"domain": "{domain}"}), ...],
    "blocking": [*(Iq(None, f"<{what} xmlns='urn:xmpp:blocking'><item jid='{{other}}'/></{what}>")
                   for what in ("block", "unblock")),
                 query(None, "jabber:iq:privacy",
                       "<list name='l{k}'><item action='deny' order='1'/></list>")],
    "bookmarks": [query(None, "jabber:iq:private",
                        "<storage xmlns='storage:bookmarks'><conference jid='{room}'/></storage>"), ...],
    "chat": [SEND, Command("chat edit", {"text": "words"}), SEND, Command("chat delete"),
             Command("chat react", {"reactions": "[]"}), Command("chat set", {"mute": "1"}),
             Command("chat push", {"service": "push.{domain}"}), SEND, Command("chat history", RECIPIENT),
             Command("chat report", RECIPIENT | {"reason": "spam"}), Command("chat remove", RECIPIENT), ...,
             *commands("chat block", "chat unblock")],
    "domain": [Command("domain add", {"domain": "a{k}.{domain}", "type": "people"}),
               Command("domain import", {"domains": "b{k}.{domain}", "type": "people"}),
               Command("domain confirm", {"leavers": True}), ...,
               *commands("domain disable", "domain enable"),
               Command("domain remove", {"domain": "a{k}.{domain}"})],
    "group": [Command("group create"), ..., Command("group delete")],
    "inbox": [WRITE, Command("inbox settle"),
              Iq(None, "<query xmlns='erlang-solutions.com:xmpp:inbox:0#conversation' jid='{other}'>"
                       "<box>bin</box></query>"),
              Iq(None, "<empty-bin xmlns='erlang-solutions.com:xmpp:inbox:0'/>"),
              Command("inbox empty-bins", {"type": "people"}), ...],
    "invite": [*commands("invite create", "invite revoke", "invite own-create", "invite own-revoke"), ...],
    "last": [..., Command("last remove-old", {"days": "1"})],
    "login-bans": commands("login-bans add", "login-bans lift", address="{ip}"),
    "mam": [WRITE, Iq(None, "<prefs xmlns='urn:xmpp:mam:2' default='always'><always><jid>{other}</jid>"
                            "</always><never/></prefs>"), Command("mam purge-sender", {"domain": "{domain}"}),
            WRITE, ...],
    "muc": [ADD_CONTACT, MAKE_ROOM, Command("muc enter"), Command("muc open", {"room": "open{room}"}),
            Command("muc affiliation", {"jid": "{other}", "affiliation": "member"}),
            Command("muc config", {"fields": "roomdesc=a{k}"}),
            query("{room}", MUC + "#admin", "<item jid='m{k}@{domain}' affiliation='member'/>",
                  "{room_owner}"),
            query("{room}", MUC + "#owner", submit(MUC + "#roomconfig", {"muc#roomconfig_roomname": "{k}"}),
                  "{room_owner}"),
            query("conference.{domain}", "jabber:iq:register",
                  submit(MUC + "#register", {"muc#register_roomnick": "nick{k}"})),
            Command("muc say"), Command("muc invite", {"user": "{room_owner}"}), ...,
            Command("muc leave", {"nick": "nick{k}"}), *commands("muc enter", "muc kick", "muc destroy")],
    "muc-light": [Command("muc-light create", IN_LIGHT | {"owner": "{room_owner}"}),
                  Command("muc-light invite", IN_LIGHT | {"user": "{room_owner}"}),
                  Command("muc-light affiliation",
                          IN_LIGHT | {"jid": "u9{k}@{domain}", "affiliation": "member"}),
                  Command("muc-light leave", IN_LIGHT | {"user": "u9{k}@{domain}"}),
                  Command("muc-light affiliation",
                          IN_LIGHT | {"jid": "u9{k}@{domain}", "affiliation": "member"}),
                  Command("muc-light kick", IN_LIGHT | {"user": "{room_owner}", "member": "u9{k}@{domain}"}),
                  SEND_TO_GROUP, Command("muc-light delete-message", IN_LIGHT),
                  SEND_TO_GROUP, Command("muc-light moderate", IN_LIGHT | {"user": "{room_owner}"}),
                  Command("muc-light config", IN_LIGHT | {"fields": "roomname=a{k}"}),
                  Command("muc-light configure",
                          IN_LIGHT | {"user": "{room_owner}", "fields": "roomname=b{k}"}),
                  Command("muc-light set", IN_LIGHT | {"name": "c{k}"}),
                  Command("muc-light change", IN_LIGHT | {"user": "{room_owner}", "name": "d{k}"}),
                  query("{light}", LIGHT + "#configuration", "<roomname>{k}</roomname>", "{room_owner}"),
                  query("{light}", LIGHT + "#affiliations", "<user affiliation='none'>{other}</user>",
                        "{room_owner}"),
                  query("muclight.{domain}", LIGHT + "#blocking", "<user action='deny'>m{k}@{domain}</user>"),
                  ..., Command("muc-light destroy", IN_LIGHT), query("{light}", LIGHT + "#create", ""),
                  query("{light}", LIGHT + "#destroy", "", "{room_owner}")],
    "offline": [WRITE, Command("offline expire", {"days": "0"}), WRITE, ...],
    "pep": [*node_requests(PEP), *commands("pubsub set", "pubsub delete", address=PEP)],
    "presence": [ADD_CONTACT, ...],
    "private": [query(None, "jabber:iq:private", VALUES["element"]), ...],
    "pubsub": [*node_requests(SERVICE), *commands("pubsub set", "pubsub delete", address=SERVICE),
               pubsub(SERVICE, "publish", f"<item>{ENTRY}</item>", by="{node_owner}"),
               pubsub(SERVICE, "delete", xmlns=OWNER, by="{node_owner}")],
    "push": [ENABLE_PUSH, Command("push remove", {"service": "push.{domain}", "node": "{node}"}), ENABLE_PUSH,
             Iq(None, "<disable xmlns='urn:xmpp:push:0' jid='push.{domain}' node='{node}'/>"), ...],
    "roster": [ADD_CONTACT, ..., Command("roster remove"),
               *(Command("roster subscription", {"subscription": s}) for s in ("to", "from", "none"))],
    "session": [ADD_CONTACT, ...],
    "storage": [WRITE, ..., Command("domain disable"), Command("storage drop-domain")],
    "vcard": [Iq(None, VALUES["vcard"]), Command("vcard update", {"name": "n{k}"}), ...],
    "webhook": [MAKE_ROOM, ...],
}


def families(descriptors: list[dict[str, Any]]) -> dict[str, list[Step]]:
    """The steps of each family, with all commands that HTTP would not offer by GET alone."""
    listed = {step.name for steps in FAMILIES.values() for step in steps if isinstance(step, Command)}
    others: dict[str, list[Step]] = {family: [] for family in FAMILIES}
    for command in descriptors:
        name, routes = command["name"], (command.get("rest") or "GET").split("; ")
        if name not in listed and any(not route.startswith("GET") for route in routes) and not any(
                fnmatch.fnmatch(name, pattern) for patterns in LEFT_OUT.values() for pattern in patterns):
            others.setdefault(name.split()[0], []).append(Command(name))
    result = {}
    for family, rest in others.items():
        steps = FAMILIES.get(family, [])
        at = steps.index(...) if ... in steps else len(steps)
        result[family] = steps[:at] + rest + steps[at + 1:]
    return result
